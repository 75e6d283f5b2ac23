//! The final reads of each node.
//!
//! The *final read* of a node is its last one with Jepsen's flag `final?`. In a history without that
//! flag, it is the node's last read if that began after all writes. Reads are numbered among those
//! that succeeded.

use hashbrown::{HashMap, HashSet};

use crate::history::ValueId;
use crate::history::entry::Entry;
use crate::one_pass::Tally;

/// The last reads of one node, or of one process if the history names no nodes.
pub(super) struct Replica {
    /// The number of its last successful read.
    pub(super) last: usize,
    /// The number of its final read.
    pub(super) final_read: Option<usize>,
    /// True if it was asked again after that, without success. It may have caught up.
    pub(super) is_in_doubt: bool,
}

pub(super) fn replicas(tally: &Tally, entries: &[Entry]) -> Vec<Replica> {
    let is_flagged = |entry: &Entry| is_flagged(tally, entry);
    let reads = || entries.iter().filter(|entry| entry.f == "read");
    let has_flags = reads().any(is_flagged);
    let writes = entries.iter().filter(|entry| entry.f != "read");
    let last_write = writes.flat_map(Entry::rows).max();
    let mut replicas: Vec<Replica> = Vec::new();
    let mut places: HashMap<Result<ValueId, u32>, usize> = HashMap::new();
    let mut number = 0;
    for read in reads() {
        let node = node_of(tally, read);
        let is_final = if has_flags {
            is_flagged(read)
        } else {
            node.is_some() && Some(read.invoked) > last_write
        };
        let name = node.ok_or(if is_final { read.process } else { u32::MAX });
        if !read.is_ok() {
            if let Some(&place) = places.get(&name) {
                replicas[place].is_in_doubt = !has_flags;
            }
            continue;
        }
        let place = *places.entry(name).or_insert(replicas.len());
        let earlier = replicas.get(place).and_then(|it| it.final_read);
        let replica = Replica {
            last: number,
            final_read: is_final.then_some(number).or(earlier),
            is_in_doubt: false,
        };
        match replicas.get_mut(place) {
            Some(known) => *known = replica,
            None => replicas.push(replica),
        }
        number += 1;
    }
    replicas
}

/// The reads that began together with the last one, and so may have been later. Only a read through the same
/// node can take the place of a final read.
pub(super) fn rivals(tally: &Tally, reads: &[Entry], last: usize, is_final: bool) -> Vec<usize> {
    let (read, time) = (&reads[last], |it: &Entry| tally.time_ns(it.invoked));
    let replica = |it: &Entry| (node_of(tally, it).ok_or(it.process), is_flagged(tally, it));
    let recent = (0..last).rev();
    recent
        .take_while(|&it| time(&reads[it]) == time(read))
        .filter(|&it| tally.began_together(&reads[it], read))
        .filter(|&it| !is_final || replica(&reads[it]) == replica(read))
        .collect()
}

/// Withholds a valid verdict if a replica that was asked has none of these final reads, which then do not
/// show that all replicas agree. Without nodes, a process stands for a replica if it makes a flagged read.
pub(super) fn require_final_reads(tally: &mut Tally, entries: &[Entry], finals: &[Entry]) {
    let name = |read: &Entry| node_of(tally, read).ok_or(read.process);
    let done: HashSet<_> = finals.iter().map(name).collect();
    let mut reads = entries.iter().filter(|it| it.f == "read");
    let missing =
        reads.find(|it| !done.contains(&name(it)) && (name(it).is_ok() || is_flagged(tally, it)));
    if let Some(read) = missing {
        let replica = replica_name(tally, read);
        tally.undecided(format!("{replica} has no final read that began after the last write and succeeded, so it may differ from the others"));
    }
}

pub(super) fn is_flagged(tally: &Tally, read: &Entry) -> bool {
    let has = |name| {
        read.rows()
            .any(|row| tally.history.has_ignored_field(name, row))
    };
    has("final?") || has("final")
}

pub(super) fn node_of(tally: &Tally, entry: &Entry) -> Option<ValueId> {
    let mut rows = entry.rows();
    rows.find_map(|row| tally.history.node(row as usize))
}

/// The node of a read, or else its process.
pub(super) fn replica_name(tally: &Tally, read: &Entry) -> String {
    match node_of(tally, read) {
        Some(node) => crate::history::name(tally.value(node)),
        None => format!("process {}", read.process),
    }
}
