//! Recycling of segments, even if some groups rarely write. Nothing crashes, so syncs are skipped.

use super::*;
use raft::Restored;
use std::sync::atomic::Ordering;

const SEGMENT_LEN: u64 = 16 << 10;

fn count(dir: &Path) -> usize {
    let (segments, spares) = segment::list(dir).expect("a folder");
    segments.len() + spares.len()
}

#[test]
fn a_compacted_log_stays_short_and_reuses_its_files() {
    let dir = tempfile::tempdir().expect("a folder");
    let mut writer = writer(dir.path(), SEGMENT_LEN, Arc::new(SkipSync));
    for index in 1..=1000 {
        let record = Record::Entries(vec![entry(index, 1, 200)]);
        writer.write([(1, record)]).expect("written");
        if index % 20 == 0 {
            let marker = Record::Snapshot(meta(index, 1));
            writer.write([(1, marker)]).expect("written");
        }
        writer.clean().expect("cleaned");
        assert!(writer.segments() <= 4);
    }
    drop(writer);
    assert!(count(dir.path()) <= 7);
    let recovered = recover(dir.path()).expect("valid");
    assert!(recovered.report.torn.is_none());
    let restored = &recovered.restored[&1];
    assert_eq!(restored.snapshot, Some(meta(1000, 1)));
}

/// Groups that wrote once, long ago, must not prevent the recycling of all later segments.
#[test]
fn a_thousand_idle_groups_do_not_prevent_recycling() {
    let dir = tempfile::tempdir().expect("a folder");
    let mut log = writer(dir.path(), SEGMENT_LEN, Arc::new(SkipSync));
    let idle = |group: GroupId| Restored {
        hard_state: voted(u64::from(group), 1),
        snapshot: (group.is_multiple_of(3)).then(|| meta(4, 1)),
        entries: (5..8)
            .map(|i| entry(i, 1, 1))
            .filter(|_| group.is_multiple_of(3))
            .collect(),
        wiped: group.is_multiple_of(7),
    };
    for group in 1..=1000 {
        let state = idle(group);
        let append = Append {
            hard_state: Some(state.hard_state),
            snapshot: state.snapshot,
            truncate_from: None,
            entries: state.entries,
            wiped: state.wiped.then_some(true),
        };
        let mut records = Vec::new();
        append.records(group, &mut records);
        log.write(records).expect("written");
    }
    let mut segments_max = 0;
    for index in 1..=4000 {
        let records = [
            (0, Record::Entries(vec![entry(index, 1, 200)])),
            (0, Record::Snapshot(meta(index, 1))),
        ];
        log.write(records).expect("written");
        while log.clean().expect("cleaned") {}
        segments_max = segments_max.max(log.segments());
        if index % 1000 == 0 {
            // A restart finds all records, wherever they were copied to.
            drop(log);
            let restored = recover(dir.path()).expect("valid").restored;
            assert!((1..=1000).all(|group| restored[&group] == idle(group)));
            assert_eq!(restored[&0].snapshot, Some(meta(index, 1)));
            log = writer(dir.path(), SEGMENT_LEN, Arc::new(SkipSync));
        }
    }
    // The records of the idle groups need about ten segments.
    assert!(segments_max <= 36, "{segments_max} segments");
}

#[test]
fn the_segments_that_a_snapshot_replaces_are_removed_in_steps_without_further_writes() {
    let dir = tempfile::tempdir().expect("a folder");
    let mut log = writer(dir.path(), SEGMENT_LEN, Arc::new(SkipSync));
    let hard_state = voted(1, 1);
    let mut records = vec![(0, Record::HardState(hard_state))];
    // Each entry needs a segment of its own.
    records.extend((1..=50).map(|index| (0, Record::Entries(vec![entry(index, 1, 11_000)]))));
    records.push((0, Record::Snapshot(meta(20, 1))));
    log.write(records).expect("written");
    let mut segments = Vec::new();
    while log.clean().expect("cleaned") {
        segments.push(log.segments());
    }
    assert_eq!(segments, [50, 42, 34]);
    assert_eq!(log.segments(), 30);
    drop(log);
    let restored = recover(dir.path()).expect("valid").restored;
    assert_eq!(restored[&0].hard_state, hard_state);
    assert_eq!(restored[&0].entries.len(), 30);
}

#[test]
fn a_nearly_full_disk_gets_back_the_segments_that_an_earlier_snapshot_has_replaced() {
    let dir = tempfile::tempdir().expect("a folder");
    let mut log = writer(dir.path(), SEGMENT_LEN, Arc::new(SkipSync));
    let mut records = vec![(0, Record::HardState(voted(1, 1)))];
    records.extend((1..=3).map(|index| (0, Record::Entries(vec![entry(index, 1, 11_000)]))));
    records.push((0, Record::Snapshot(meta(3, 1))));
    log.write(records).expect("written");
    while log.clean().expect("cleaned") {}
    assert_eq!(log.segments(), 3, "a short log is not worth cleaning");

    log.flags.frugal.store(true, Ordering::Relaxed);
    while log.clean().expect("cleaned") {}
    drop(log);
    assert_eq!(count(dir.path()), 2, "the active segment and the next");
    let restored = recover(dir.path()).expect("valid").restored;
    assert_eq!(restored[&0].hard_state, voted(1, 1));
}

#[test]
fn a_large_entry_survives_changes_of_the_segment_length() {
    let dir = tempfile::tempdir().expect("a folder");
    let open = |len| writer(dir.path(), len, Arc::new(SkipSync));
    drop(open(SEGMENT_LEN));
    let large = vec![entry(1, 1, 2 * SEGMENT_LEN as usize)];
    open(8 * SEGMENT_LEN)
        .write([(2, Record::Entries(large.clone()))])
        .expect("written");
    let mut log = open(SEGMENT_LEN);
    for index in 1..=500 {
        let records = [
            Record::Entries(vec![entry(index, 1, 4000)]),
            Record::Snapshot(meta(index, 1)),
        ];
        log.write(records.map(|it| (1, it))).expect("written");
        log.clean().expect("cleaned");
    }
    drop(log);
    assert!(count(dir.path()) <= 8);
    assert_eq!(
        recover(dir.path()).expect("valid").restored[&2].entries,
        large
    );
}

#[test]
fn a_log_of_large_batches_reserves_its_segments_reuses_them_all_and_is_recovered() {
    const LARGE_SEGMENT_LEN: u64 = 256 << 10;
    let dir = tempfile::tempdir().expect("a folder");
    let mut log = writer(dir.path(), LARGE_SEGMENT_LEN, Arc::new(SkipSync));
    let append = |log: &mut Writer, index| {
        let record = Record::Entries(vec![entry(index, 1, 100_000)]);
        log.write([(0, record)]).expect("written");
    };

    (1..=20).for_each(|index| append(&mut log, index));
    let marker = Record::Snapshot(meta(20, 1));
    log.write([(0, marker)]).expect("written");
    while log.clean().expect("cleaned") {}
    let (_, spares) = segment::list(dir.path()).expect("a folder");
    assert!(spares.len() >= 8, "{spares:?}");

    // These fill the spares, and then new segments.
    (21..=50).for_each(|index| append(&mut log, index));
    drop(log);
    let recovered = recover(dir.path()).expect("valid");
    let expected: Vec<_> = (21..=50).map(|index| entry(index, 1, 100_000)).collect();
    assert!(recovered.report.torn.is_none());
    assert!(recovered.restored[&0].entries == expected);
}
