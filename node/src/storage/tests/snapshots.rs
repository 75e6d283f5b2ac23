//! Snapshot files are complete or do not exist.

use super::snapshot::Snapshot;
use super::*;
use std::fs;
use std::io::{Read, Write};

fn directory() -> (tempfile::TempDir, Snapshots) {
    let dir = tempfile::tempdir().expect("a folder");
    let snapshots = Snapshots::open(dir.path()).expect("opens");
    (dir, snapshots)
}

fn content(len: usize) -> Vec<u8> {
    (0..len).map(|i| (i * 7 + i / 251) as u8).collect()
}

fn write(snapshots: &Snapshots, group: GroupId, index: u64, content: &[u8]) -> Snapshot {
    let mut writer = snapshots.create(group, &meta(index, 1)).expect("created");
    writer.write_all(content).expect("written");
    writer.finish().expect("finished")
}

fn read(snapshot: &Snapshot) -> Vec<u8> {
    let mut content = Vec::new();
    let mut reader = snapshot.read().expect("opens");
    reader.read_to_end(&mut content).expect("verifies");
    content
}

#[test]
fn a_snapshot_is_read_as_it_was_written() {
    let (_dir, snapshots) = directory();
    for len in [0, 1, 1000, 256 << 10, (256 << 10) + 1, 1 << 20] {
        let snapshot = write(&snapshots, 5, len as u64 + 1, &content(len));
        assert_eq!(
            (snapshot.group, &snapshot.meta),
            (5, &meta(len as u64 + 1, 1))
        );
        assert!(read(&snapshot) == content(len));
    }
    let newest = snapshots.newest(5).expect("readable").expect("there");
    assert_eq!(newest.meta.index, (1 << 20) + 1);
    assert_eq!(snapshots.newest(4).expect("readable"), None);
    snapshots.prune(5, newest.meta.index).expect("deletable");
    assert_eq!(snapshots.paths().expect("a folder"), [newest.path]);
}

#[test]
fn an_incomplete_snapshot_is_never_visible() {
    let (dir, snapshots) = directory();
    let mut writer = snapshots.create(1, &meta(9, 1)).expect("created");
    writer.write_all(&content(1 << 20)).expect("written");
    assert_eq!(snapshots.newest(1).expect("readable"), None);
    // A crash would not clean up.
    std::mem::forget(writer);
    let snapshots = Snapshots::open(dir.path()).expect("opens");
    assert_eq!(fs::read_dir(dir.path()).expect("a folder").count(), 0);
    assert_eq!(snapshots.newest(1).expect("readable"), None);
    drop(snapshots.create(1, &meta(9, 1)).expect("created"));
    assert_eq!(fs::read_dir(dir.path()).expect("a folder").count(), 0);
}

#[test]
fn a_flipped_bit_in_any_byte_is_detected() {
    let (_dir, snapshots) = directory();
    let snapshot = write(&snapshots, 1, 1, &content(300));
    let bytes = fs::read(&snapshot.path).expect("readable");
    for at in 0..bytes.len() {
        write_flipped(&snapshot.path, &bytes, at, 4);
        assert!(
            snapshot.verify().is_err(),
            "a flip at {at} was not detected"
        );
    }
    for len in 0..bytes.len() {
        fs::write(&snapshot.path, &bytes[..len]).expect("writable");
        assert!(
            snapshot.verify().is_err(),
            "a cut at {len} was not detected"
        );
    }
}

#[test]
fn an_interrupted_transfer_is_resumed() {
    let ((_here, sender), (there, _)) = (directory(), directory());
    let snapshot = write(&sender, 3, 50, &content(1 << 20));
    let outgoing = snapshot.send().expect("opens");
    // As when the sender writes a newer snapshot during the transfer.
    sender.prune(3, 51).expect("deletes");
    let mut interruptions = 0;
    let received = loop {
        // As after a restart.
        let receiver = Snapshots::open(there.path()).expect("opens");
        let incoming = receiver.receive(3, 50, 1, snapshot.len, snapshot.digest);
        let mut incoming = incoming.expect("created");
        assert_eq!(incoming.offset(), interruptions * 200_000);
        let piece = outgoing.piece(incoming.offset(), 200_000);
        let piece = piece.expect("readable");
        incoming.write(7_777_777, &piece).expect("ignored");
        incoming.write(incoming.offset(), &piece).expect("written");
        incoming.write(0, &piece).expect("ignored");
        if incoming.is_complete() {
            break incoming.finish().expect("verifies");
        }
        interruptions += 1;
    };
    assert!(interruptions > 3);
    assert!(read(&received) == content(1 << 20));
    assert_eq!(received.meta, snapshot.meta);
}

#[test]
fn a_corrupted_transfer_starts_from_the_beginning() {
    let ((_here, sender), (_there, receiver)) = (directory(), directory());
    let snapshot = write(&sender, 3, 50, &content(5000));
    let begin = || {
        let incoming = receiver.receive(3, 50, 1, snapshot.len, snapshot.digest);
        incoming.expect("created")
    };
    let mut incoming = begin();
    let outgoing = snapshot.send().expect("opens");
    let mut piece = outgoing.piece(0, 1 << 20).expect("readable").to_vec();
    piece[2000] ^= 1;
    incoming.write(0, &piece).expect("written");
    let error = incoming.finish().expect_err("corrupted");
    assert!(error.to_string().contains("verify"), "{error}");
    assert_eq!(begin().offset(), 0);
    assert_eq!(receiver.newest(3).expect("readable"), None);
}

#[test]
fn a_log_without_its_snapshot_is_rejected() {
    let dir = tempfile::tempdir().expect("a folder");
    let storage = open(dir.path()).expect("opens");
    let snapshot = write(&storage.snapshots, 1, 3, &content(10));
    append(
        &storage.wal,
        1,
        entries((1..=5).map(|i| entry(i, 1, 10)).collect()),
    );
    append(&storage.wal, 1, Append::compacted(meta(3, 1)));
    let storage = reopen(storage, dir.path());
    assert_eq!(storage.restored[&1].snapshot, Some(meta(3, 1)));
    assert_eq!(
        storage.restored[&1].entries,
        [entry(4, 1, 10), entry(5, 1, 10)]
    );
    storage.wal.close();
    drop(storage);
    fs::remove_file(&snapshot.path).expect("deletable");
    let inspection = inspect(dir.path(), |_, _, _| {}).expect("readable");
    assert!(!inspection.is_valid());
    let error = open(dir.path()).expect_err("rejected");
    assert!(matches!(error, StorageError::Damaged { .. }), "{error}");
}
