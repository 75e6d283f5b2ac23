//! Measures the processor time per log entry in a cluster of three nodes, without disks, network or
//! encoding.
//!
//! Run with `cargo bench -p ordeal-raft --bench throughput`.

use std::time::Instant;

use bytes::Bytes;
use raft::{Config, Configuration, Raft, Restored};

const NODES: u64 = 3;
const ENTRIES: u64 = 1_000_000;
/// Entries between two compactions of a node's log.
const COMPACT_INTERVAL: u64 = 10_000;

/// Does all the work that the nodes ask for, until there is none left.
fn process_ready(nodes: &mut [Raft]) {
    let mut busy = true;
    while busy {
        busy = false;
        for at in 0..nodes.len() {
            let ready = nodes[at].ready();
            if ready.is_empty() {
                continue;
            }
            busy = true;
            let mut messages = ready.messages;
            if let Some(write) = ready.write {
                nodes[at].persisted(write.tag);
                messages.extend(write.messages);
            }
            if let Some(last) = ready.apply.last() {
                nodes[at].applied(last.index);
            }
            for envelope in messages {
                let receiver = &mut nodes[envelope.to as usize - 1];
                let valid = receiver.step(at as u64 + 1, envelope.message);
                valid.expect("a valid message");
            }
        }
    }
}

fn compact(node: &mut Raft) {
    let applied = node.status().applied;
    let snapshot = node.snapshot_meta(applied).expect("in the log");
    let keep_from = node.tail_start(applied, COMPACT_INTERVAL / 10, usize::MAX);
    node.compact(snapshot, keep_from);
}

/// Proposes `batch` entries at a time. Returns the microseconds per entry, on all nodes together.
fn measure(batch: u64) -> f64 {
    let members = Configuration::of_voters(1..=NODES);
    let start = |id| Raft::new(Config::new(id, members.clone()), Restored::default());
    let mut nodes: Vec<Raft> = (1..=NODES)
        .map(|id| start(id).expect("a valid configuration"))
        .collect();
    nodes[0].campaign();
    process_ready(&mut nodes);

    let value = Bytes::from(vec![7; 256]);
    let started = Instant::now();
    for proposed in (0..ENTRIES).step_by(batch as usize) {
        for _ in 0..batch {
            nodes[0].propose(value.clone()).expect("node 1 leads");
        }
        process_ready(&mut nodes);
        if proposed % COMPACT_INTERVAL < batch {
            nodes.iter_mut().for_each(compact);
        }
    }
    started.elapsed().as_secs_f64() * 1e6 / ENTRIES as f64
}

fn main() {
    for batch in [1, 16, 64, 256] {
        println!("batches of {batch:3}: {:.2} µs per entry", measure(batch));
    }
}
