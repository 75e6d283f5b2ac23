//! Cuts and flipped bits in every byte: a torn write at the end is removed, damage before it is
//! reported.

use super::*;
use std::fs;

const SEGMENT_LEN: u64 = 8 << 10;

/// Writes six batches to one segment. Returns the file's contents, the end of each batch, and the
/// restored groups after each. The first batch only records that the log was opened.
fn six_batches(dir: &Path) -> (Vec<u8>, Vec<usize>, Vec<BTreeMap<GroupId, raft::Restored>>) {
    let mut writer = writer(dir, SEGMENT_LEN, Arc::new(RealDisk));
    let mut ends = vec![segment::HEADER_LEN as usize];
    let mut states = vec![BTreeMap::new()];
    ends.push(recover(dir).expect("valid").end.offset as usize);
    states.push(BTreeMap::new());
    for index in 1..=5 {
        let entries = Record::Entries(vec![entry(index, 1, 20 + index as usize)]);
        let records = [(1, entries), (2, Record::HardState(voted(index, 1)))];
        writer.write(records).expect("written");
        let recovered = recover(dir).expect("valid");
        ends.push(recovered.end.offset as usize);
        states.push(recovered.restored);
    }
    let bytes = fs::read(segment::path(dir, 1)).expect("readable");
    (bytes, ends, states)
}

/// Loses the record of how far the log was synced, as a power failure may do.
fn forget_sync(dir: &Path) {
    fs::remove_file(dir.join("synced")).expect("deletable");
}

#[test]
fn a_log_cut_at_any_byte_keeps_the_complete_batches() {
    let dir = tempfile::tempdir().expect("a folder");
    let (bytes, ends, states) = six_batches(dir.path());
    forget_sync(dir.path());
    let path = segment::path(dir.path(), 1);
    for cut in ends[0]..ends[6] {
        // Unwritten space in a segment is zeros.
        let mut torn = bytes.clone();
        torn[cut..].fill(0);
        fs::write(&path, &torn).expect("writable");
        let recovered = recover(dir.path()).expect("a torn write is not damage");
        let whole = ends
            .iter()
            .rposition(|&end| end <= cut)
            .expect("the header is complete");
        // The cut may only remove zeros from the batch.
        let zeros = bytes[cut..ends[whole + 1]].iter().all(|&byte| byte == 0);
        let state = &states[whole + usize::from(zeros)];
        assert_eq!(&recovered.restored, state, "cut at {cut}");
    }
}

#[test]
fn after_a_power_failure_a_flipped_bit_is_reported_except_in_the_last_batch() {
    let dir = tempfile::tempdir().expect("a folder");
    let (bytes, ends, states) = six_batches(dir.path());
    forget_sync(dir.path());
    let path = segment::path(dir.path(), 1);
    for at in ends[0]..ends[6] {
        for bit in [0, 3, 7] {
            write_flipped(&path, &bytes, at, 1 << bit);
            match recover(dir.path()) {
                Ok(recovered) => {
                    assert!(at >= ends[5], "a flip at {at} was not detected");
                    assert_eq!(recovered.restored, states[5]);
                    assert!(recovered.report.torn.is_some());
                }
                Err(StorageError::Damaged {
                    path: named,
                    offset,
                    ..
                }) => {
                    assert!(at < ends[5], "a torn write at {at} was reported as damage");
                    assert!((offset as usize) <= at && named == path);
                }
                Err(other) => panic!("flip at {at}: {other}"),
            }
        }
    }
}

#[test]
fn after_a_crash_of_the_process_a_flipped_bit_is_always_reported() {
    let dir = tempfile::tempdir().expect("a folder");
    let (bytes, ends, _) = six_batches(dir.path());
    let path = segment::path(dir.path(), 1);
    for at in ends[0]..ends[6] {
        write_flipped(&path, &bytes, at, 0x10);
        let error = recover(dir.path()).expect_err("damaged");
        assert!(matches!(error, StorageError::Damaged { .. }), "{error}");
    }
    // The whole batch is gone, as if the disk had never written it.
    let mut lost = bytes.clone();
    lost[ends[5]..].fill(0);
    fs::write(&path, &lost).expect("writable");
    let error = recover(dir.path()).expect_err("damaged").to_string();
    assert!(error.contains("a synced write is missing"), "{error}");
    fs::remove_file(&path).expect("deletable");
    recover(dir.path()).expect_err("the log is missing");
}

#[test]
fn the_error_names_the_segment_the_offset_and_what_to_do() {
    let dir = tempfile::tempdir().expect("a folder");
    let (mut bytes, ends, _) = six_batches(dir.path());
    bytes[ends[2] + 30] ^= 1;
    let path = segment::path(dir.path(), 1);
    fs::write(&path, &bytes).expect("writable");
    let text = recover(dir.path()).expect_err("damaged").to_string();
    let offset = format!("at offset {}", ends[2]);
    for part in [
        path.to_str().expect("plain"),
        &offset,
        "ordeal-node rebuild",
    ] {
        assert!(text.contains(part), "{part:?} is not in {text:?}");
    }
}

#[test]
fn a_damaged_or_missing_segment_in_the_middle_is_reported() {
    let dir = tempfile::tempdir().expect("a folder");
    let mut writer = writer(dir.path(), SEGMENT_LEN, Arc::new(RealDisk));
    for index in 1..=40 {
        let record = Record::Entries(vec![entry(index, 1, 500)]);
        writer.write([(1, record)]).expect("written");
    }
    drop(writer);
    let path = segment::path(dir.path(), 2);
    let bytes = fs::read(&path).expect("readable");
    for at in [
        0,
        9,
        13,
        21,
        segment::HEADER_LEN as usize + 3,
        bytes.len() / 2,
    ] {
        write_flipped(&path, &bytes, at, 1);
        let error = recover(dir.path()).expect_err("damaged");
        let named = matches!(&error, StorageError::Damaged { path: named, .. } if *named == path);
        assert!(
            named || matches!(error, StorageError::Newer { .. }),
            "{at}: {error}"
        );
    }
    fs::remove_file(&path).expect("deletable");
    let error = recover(dir.path()).expect_err("missing");
    assert!(matches!(error, StorageError::Missing { path: missing } if missing == path));
}

#[test]
fn a_newer_format_is_rejected() {
    let dir = tempfile::tempdir().expect("a folder");
    let (mut bytes, ..) = six_batches(dir.path());
    bytes[8..12].copy_from_slice(&(segment::FORMAT_VERSION + 1).to_le_bytes());
    fs::write(segment::path(dir.path(), 1), &bytes).expect("writable");
    let error = recover(dir.path()).expect_err("newer").to_string();
    let expected = "format version 2, but this program supports versions up to 1;";
    assert!(error.contains(expected), "{error}");
}

/// Reads a segment of format version 1, which all later versions must be able to read.
#[test]
fn format_version_1_is_read() {
    let mut bytes = include_bytes!("format_1.wal").to_vec();
    bytes.resize(16 << 10, 0);
    let dir = tempfile::tempdir().expect("a folder");
    fs::write(segment::path(dir.path(), 1), &bytes).expect("writable");
    let restored = &recover(dir.path()).expect("valid").restored[&9];
    assert_eq!(restored.hard_state, voted(5, 2));
    assert_eq!(restored.snapshot, Some(meta(10, 4)));
    assert_eq!(restored.entries, fixture_entries());
    assert!(restored.wiped);
}

fn fixture_entries() -> Vec<Entry> {
    let mut configuration = Configuration::of_voters([1, 2]);
    configuration.outgoing = [1, 2, 3].into();
    configuration.learners = [4].into();
    configuration.learners_next = [3].into();
    configuration.joining = [4].into();
    configuration.auto_leave = true;
    configuration.context = BTreeMap::from([(4, Bytes::from_static(b"address"))]);
    vec![
        Entry {
            index: 11,
            term: 4,
            payload: Payload::Empty,
        },
        Entry {
            index: 12,
            term: 5,
            payload: Payload::Configuration(Box::new(configuration)),
        },
        entry(13, 5, 40),
    ]
}

/// Writes the file for the test above. To be run once for each format version.
#[test]
#[ignore = "writes the fixture of the current format version"]
fn write_fixture() {
    let dir = tempfile::tempdir().expect("a folder");
    let mut writer = writer(dir.path(), 16 << 10, Arc::new(RealDisk));
    let all = fixture_entries();
    let records = [
        Record::HardState(voted(5, 2)),
        Record::Snapshot(meta(10, 4)),
        Record::Entries(vec![entry(11, 3, 10), entry(12, 3, 10)]),
        Record::Truncate(11),
        Record::Entries(all.clone()),
        Record::CopiedEntries(all),
        Record::Wiped(true),
        Record::Closed,
    ];
    for record in records {
        writer.write([(9, record)]).expect("written");
    }
    let end = recover(dir.path()).expect("valid").end.offset as usize;
    let bytes = fs::read(segment::path(dir.path(), 1)).expect("readable");
    let fixture = Path::new(env!("CARGO_MANIFEST_DIR")).join("src/storage/tests/format_1.wal");
    fs::write(fixture, &bytes[..end]).expect("writable");
}
