//! Tests of the data directory on real files.

mod crash;
mod faults;
mod identity;
mod recycling;
mod snapshots;
mod tail;

use super::error::StorageError;
use super::wal::disk::{Disk, RealDisk};
use super::wal::live_records::LiveRecords;
use super::wal::record::Record;
use super::wal::recovery::{self, Recovered};
use super::wal::writer::Writer;
use super::*;
use bytes::Bytes;
use raft::{Configuration, Entry, HardState, Payload, SnapshotMeta};
use rand::SeedableRng;
use rand::rngs::StdRng;
use std::sync::{Arc, mpsc};

/// A random generator whose seed is printed, and can be set with `ORDEAL_SEED`.
fn seeded() -> StdRng {
    let seed = match std::env::var("ORDEAL_SEED") {
        Ok(seed) => seed.parse().expect("ORDEAL_SEED is a number"),
        Err(_) => std::env::var_os("ORDEAL_LONG").map_or(1, |_| rand::random()),
    };
    println!("ORDEAL_SEED={seed}");
    StdRng::seed_from_u64(seed)
}

fn options(segment_len: u64) -> WalOptions {
    let on_failure = Box::new(|error: &StorageError| panic!("the disk failed: {error}"));
    WalOptions {
        disk: Arc::new(RealDisk),
        segment_len,
        on_failure,
    }
}

fn open(dir: &Path) -> Result<Storage, StorageError> {
    Storage::open(dir, "test", 1, options(64 << 10))
}

fn reopen(storage: Storage, dir: &Path) -> Storage {
    storage.wal.close();
    drop(storage);
    open(dir).expect("opens again")
}

fn entry(index: u64, term: u64, len: usize) -> Entry {
    let payload = Payload::Command(Bytes::from(vec![index as u8; len]));
    Entry {
        index,
        term,
        payload,
    }
}

fn entries(entries: Vec<Entry>) -> Append {
    Append {
        entries,
        ..Append::default()
    }
}

fn voted(term: u64, node: u64) -> HardState {
    let vote = Some(node);
    HardState { term, vote }
}

fn meta(index: u64, term: u64) -> SnapshotMeta {
    let configuration = Configuration::of_voters([1, 2, 3]);
    SnapshotMeta {
        index,
        term,
        configuration,
    }
}

fn append(wal: &Wal, group: GroupId, append: Append) {
    let (done, stable) = mpsc::channel();
    wal.append(group, append, move || {
        done.send(()).expect("the test waits");
    });
    stable.recv().expect("the write becomes stable");
}

/// Writes a file, with the bits of `mask` flipped in one byte.
fn write_flipped(path: &Path, bytes: &[u8], at: usize, mask: u8) {
    let mut flipped = bytes.to_vec();
    flipped[at] ^= mask;
    fs::write(path, flipped).expect("writable");
}

fn recover(dir: &Path) -> Result<Recovered, StorageError> {
    recovery::recover(dir, |_, _, _| {})
}

fn writer(dir: &Path, segment_len: u64, disk: Arc<dyn Disk>) -> Writer {
    let recovered = recover(dir).expect("valid");
    let (end, records) = (recovered.end, recovered.records);
    Writer::open(dir, disk, segment_len, &end, records).expect("opens")
}

#[test]
fn synced_writes_survive_a_restart() {
    let dir = tempfile::tempdir().expect("a folder");
    let storage = open(dir.path()).expect("opens");
    let hard_state = voted(3, 2);
    let first = Append {
        hard_state: Some(hard_state),
        entries: vec![entry(1, 3, 10), entry(2, 3, 10)],
        wiped: Some(true),
        ..Append::default()
    };
    append(&storage.wal, 7, first);
    append(&storage.wal, 7, entries(vec![entry(2, 4, 5)]));
    let storage = reopen(storage, dir.path());
    let restored = &storage.restored[&7];
    assert_eq!(restored.hard_state, hard_state);
    assert_eq!(restored.entries, [entry(1, 3, 10), entry(2, 4, 5)]);
    assert!(restored.wiped && storage.report.closed);
    storage.wal.close();
}

#[test]
fn concurrent_writes_complete_in_order_within_each_group() {
    let dir = tempfile::tempdir().expect("a folder");
    let storage = open(dir.path()).expect("opens");
    let (done, stable) = mpsc::channel();
    std::thread::scope(|scope| {
        for group in 0..8 {
            let (wal, done) = (storage.wal.clone(), done.clone());
            scope.spawn(move || {
                for index in 1..=100 {
                    let done = done.clone();
                    wal.append(group, entries(vec![entry(index, 1, 50)]), move || {
                        done.send((group, index)).expect("the test waits");
                    });
                }
            });
        }
    });
    let mut next = [1; 8];
    for (group, index) in stable.iter().take(800) {
        assert_eq!(index, next[group as usize]);
        next[group as usize] += 1;
    }
    let storage = reopen(storage, dir.path());
    assert!((0..8).all(|group| storage.restored[&group].entries.len() == 100));
    storage.wal.close();
}

#[test]
fn the_hook_runs_after_the_last_callback_of_a_batch() {
    let dir = tempfile::tempdir().expect("a folder");
    let wal = open(dir.path()).expect("opens").wal;
    let (called, calls) = mpsc::channel();
    let callback = |name| {
        let called = called.clone();
        move || called.send(name).expect("the test waits")
    };
    wal.after_each_batch(callback("hook"));
    wal.append(0, entries(vec![entry(1, 1, 10)]), callback("entry"));
    wal.append(0, Append::compacted(meta(1, 1)), callback("snapshot"));
    wal.close();
    let calls: Vec<_> = calls.try_iter().collect();
    assert!(calls.ends_with(&["snapshot", "hook"]), "{calls:?}");
}

#[test]
fn a_directory_belongs_to_one_process_and_one_node() {
    let dir = tempfile::tempdir().expect("a folder");
    let storage = open(dir.path()).expect("opens");
    let second = open(dir.path()).expect_err("locked");
    assert!(matches!(second, StorageError::Locked { .. }), "{second}");
    storage.wal.close();
    drop(storage);
    let other = Storage::open(dir.path(), "test", 2, options(64 << 10)).expect_err("other node");
    assert!(matches!(other, StorageError::Foreign { .. }), "{other}");
    let other = Storage::open(dir.path(), "prod", 1, options(64 << 10)).expect_err("other cluster");
    assert!(matches!(other, StorageError::Foreign { .. }), "{other}");
}

#[test]
fn an_entry_of_the_maximum_size_is_kept() {
    let dir = tempfile::tempdir().expect("a folder");
    let storage = open(dir.path()).expect("opens");
    let len = storage.wal.command_len_max();
    for index in 1..=5 {
        append(&storage.wal, 0, entries(vec![entry(index, 1, len)]));
    }
    let storage = reopen(storage, dir.path());
    assert_eq!(storage.restored[&0].entries.len(), 5);
    assert_eq!(storage.restored[&0].entries[4], entry(5, 1, len));
    storage.wal.close();
}

#[test]
fn inspection_lists_the_records_of_a_valid_directory() {
    let dir = tempfile::tempdir().expect("a folder");
    let storage = open(dir.path()).expect("opens");
    append(&storage.wal, 3, entries(vec![entry(1, 1, 10)]));
    storage.wal.close();
    drop(storage);
    let mut kinds = Vec::new();
    let inspection = inspect(dir.path(), |_, group, record| {
        kinds.push((group, std::mem::discriminant(record)));
    });
    let inspection = inspection.expect("readable");
    assert!(inspection.is_valid());
    assert_eq!(inspection.identity.expect("has one").node, 1);
    let records = [
        (0, Record::Opened(String::new())),
        (3, Record::Entries(Vec::new())),
        (0, Record::Closed),
    ];
    let expected = records.map(|(group, record)| (group, std::mem::discriminant(&record)));
    assert_eq!(kinds, expected);
}
