//! The file that identifies a data directory.

use super::*;
use crate::lineage::Lineage;

#[test]
fn a_flipped_bit_in_the_identity_is_reported_or_harmless() {
    let dir = tempfile::tempdir().expect("a folder");
    let mut identity = Identity::claim(dir.path(), "test", 1).expect("new");
    identity.lineage = Some(Lineage(7));
    identity.write(dir.path()).expect("writable");
    let path = dir.path().join("identity.json");
    let bytes = fs::read(&path).expect("readable");
    let mut reported = 0;
    for bit in 0..8 * bytes.len() {
        write_flipped(&path, &bytes, bit / 8, 1 << (bit % 8));
        match Identity::read(dir.path()) {
            Ok(found) => assert_eq!(found.as_ref(), Some(&identity), "bit {bit}"),
            Err(_) => reported += 1,
        }
    }
    assert!(reported > 4 * bytes.len());
}

#[test]
fn a_data_directory_of_the_first_format_is_upgraded_and_keeps_its_history() {
    let dir = tempfile::tempdir().expect("a folder");
    let path = dir.path().join("identity.json");
    let first = r#"{"version": 1, "cluster": "test", "node": 1, "incarnation": 5}"#;
    fs::write(&path, first).expect("writable");
    let identity = Identity::claim(dir.path(), "test", 1).expect("valid");
    assert_eq!(identity.incarnation, 5);
    assert_eq!(identity.lineage, Some(Lineage::FIRST));
    let upgraded = fs::read_to_string(&path).expect("readable");
    assert!(upgraded.contains(r#""version": 2"#), "{upgraded}");
    assert_eq!(Identity::read(dir.path()).expect("valid"), Some(identity));
}
