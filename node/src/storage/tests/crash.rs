//! Crashes: each disk sector written since the last sync has either its old or its new contents.

use super::*;
use parking_lot::Mutex;
use rand::RngExt;
use std::collections::HashMap;
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::{FileExt, MetadataExt};

const SECTOR_LEN: usize = 512;
const SEGMENT_LEN: u64 = 16 << 10;

/// A disk that records what was synced, and loses power after a number of operations.
struct CrashDisk {
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    operations_left: u32,
    /// Synced contents by inode.
    synced: HashMap<u64, Vec<u8>>,
}

impl CrashDisk {
    fn new(operations_left: u32) -> CrashDisk {
        let state = State {
            operations_left,
            synced: HashMap::new(),
        };
        CrashDisk {
            state: Mutex::new(state),
        }
    }

    /// Counts an operation. Returns the inode and the contents of the file.
    fn operate(&self, file: &File) -> io::Result<(u64, Vec<u8>)> {
        let mut state = self.state.lock();
        let inode = file.metadata()?.ino();
        let mut bytes = vec![0; file.metadata()?.len() as usize];
        file.read_exact_at(&mut bytes, 0)?;
        if state.operations_left == 0 {
            return Err(io::Error::other("no power"));
        }
        state.operations_left -= 1;
        state.synced.entry(inode).or_insert_with(|| bytes.clone());
        Ok((inode, bytes))
    }

    /// Reverts a random half of the sectors that differ from the synced contents.
    fn crash(&self, dir: &Path, random: &mut StdRng) {
        let state = self.state.lock();
        assert_eq!(state.operations_left, 0, "a write failed before the crash");
        for file in fs::read_dir(dir).expect("a folder") {
            let path = file.expect("an entry").path();
            let inode = fs::metadata(&path).expect("a file").ino();
            let Some(synced) = state.synced.get(&inode) else {
                continue;
            };
            let mut bytes = fs::read(&path).expect("readable");
            for (new, old) in bytes.chunks_mut(SECTOR_LEN).zip(synced.chunks(SECTOR_LEN)) {
                if random.random_bool(0.5) {
                    new.copy_from_slice(old);
                }
            }
            fs::write(&path, &bytes).expect("writable");
        }
    }
}

impl Disk for CrashDisk {
    fn write(&self, file: &File, bytes: &[u8], offset: u64) -> io::Result<()> {
        self.operate(file)?;
        file.write_all_at(bytes, offset)
    }

    fn sync(&self, file: &File) -> io::Result<()> {
        let (inode, bytes) = self.operate(file)?;
        self.state.lock().synced.insert(inode, bytes);
        Ok(())
    }

    fn mark_synced(&self, file: &File, mark: &[u8]) -> io::Result<()> {
        self.write(file, mark, 0)
    }

    fn prepare(
        &self,
        dir: &Path,
        sequence: u64,
        len: u64,
        spare: Option<&Path>,
        allocation: segment::Allocation,
    ) -> Result<File, StorageError> {
        let file = RealDisk.prepare(dir, sequence, len, spare, allocation)?;
        // Preparing a segment syncs it, even when a spare is recycled.
        let inode = file.metadata().expect("just made").ino();
        self.state.lock().synced.remove(&inode);
        Ok(file)
    }
}

/// A record that a group might write next.
fn random_record(random: &mut StdRng, last: &mut [u64; 4], group: usize) -> Record {
    let len = random.random_range(0..1500);
    match random.random_range(0..20) {
        0 => Record::HardState(voted(random.random_range(1..1000), 1)),
        1 if last[group] > 2 => Record::Snapshot(meta(last[group] - 1, 1)),
        2 if last[group] > 0 => {
            // A conflicting entry replaces the last one.
            Record::Entries(vec![entry(last[group], random.random(), len)])
        }
        _ => {
            let first = last[group] + 1;
            last[group] += random.random_range(1..4);
            Record::Entries((first..=last[group]).map(|i| entry(i, 1, len)).collect())
        }
    }
}

#[test]
fn a_crash_at_any_point_loses_nothing_that_was_synced() {
    let mut random = seeded();
    for _ in 0..30 {
        crash_and_recover_repeatedly(&mut random);
    }
}

fn crash_and_recover_repeatedly(random: &mut StdRng) {
    let dir = tempfile::tempdir().expect("a folder");
    let mut synced = LiveRecords::default();
    let mut last = [0; 4];
    for _ in 0..6 {
        let disk = Arc::new(CrashDisk::new(random.random_range(1..80)));
        let recovered = recover(dir.path()).expect("valid");
        assert_eq!(Ok(&recovered.restored), synced.restored().as_ref());
        let opened = Writer::open(
            dir.path(),
            disk.clone(),
            SEGMENT_LEN,
            &recovered.end,
            recovered.records,
        );
        // After a failed write, any prefix of its records may have been written.
        let mut possible = vec![synced.clone()];
        if let Ok(mut writer) = opened {
            loop {
                let mut records = Vec::new();
                let mut after = synced.clone();
                possible = vec![synced.clone()];
                for _ in 0..random.random_range(1..6) {
                    let group = random.random_range(0..4);
                    let record = random_record(random, &mut last, group);
                    after.add(group as GroupId, &record, 0);
                    possible.push(after.clone());
                    records.push((group as GroupId, record));
                }
                if writer.write(records).is_err() {
                    break;
                }
                synced = after;
                possible = vec![synced.clone()];
                if writer.clean().is_err() {
                    break;
                }
            }
        }
        disk.crash(dir.path(), random);
        let found = recover(dir.path()).expect("a crash is not damage").restored;
        synced = possible
            .into_iter()
            .find(|records| records.restored().as_ref() == Ok(&found))
            .expect("synced records are kept, and others in order");
        for (group, last) in last.iter_mut().enumerate() {
            let restored = found.get(&(group as GroupId));
            let snapshot = restored.and_then(|restored| restored.snapshot.as_ref());
            let entries = restored.and_then(|restored| restored.entries.last());
            *last = entries
                .map(|entry| entry.index)
                .or(snapshot.map(|meta| meta.index))
                .unwrap_or(0);
        }
    }
}
