//! The state that a node restores from its disk, and its recovery after the permanent loss of a
//! majority: one surviving node becomes the only voter.

use crate::entry::{Configuration, Entry, HardState, Index, NUMBER_MAX, NodeId, Payload, Term};
use crate::snapshot::SnapshotMeta;

/// The state that a node reads from its disk when it starts. Empty for a new node.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Restored {
    /// The last hard state written.
    pub hard_state: HardState,
    /// The latest snapshot. The caller has already loaded the state machine from it.
    pub snapshot: Option<SnapshotMeta>,
    /// The log, without gaps after the snapshot. Entries that the snapshot covers are ignored.
    pub entries: Vec<Entry>,
    /// The node was a member before but lost its disk. It neither votes nor campaigns until
    /// [`Raft::readmit`](crate::Raft::readmit) is called.
    pub wiped: bool,
}

impl Restored {
    /// True if the node is new, or crashed before its first write was complete.
    pub fn is_fresh(&self) -> bool {
        self.hard_state.term <= 1
            && self.hard_state.vote.is_none()
            && self.snapshot.is_none()
            && self.entries.is_empty()
            && !self.wiped
    }

    /// The latest configuration in the log or the snapshot, with its index.
    pub fn configuration(&self) -> Option<(Index, &Configuration)> {
        let snapshot = self.snapshot.as_ref();
        let mut entries = self.entries.iter().rev();
        entries
            .find_map(|entry| match &entry.payload {
                Payload::Configuration(configuration) => {
                    Some((entry.index, configuration.as_ref()))
                }
                _ => None,
            })
            .or(snapshot.map(|meta| (meta.index, &meta.configuration)))
    }
}

/// Makes `id` the only voter of its cluster, after a majority of the voters was lost for good.
///
/// Returns a hard state and a log entry. Write both to the disk of the surviving node while it is
/// stopped. When it starts again, it elects itself and commits its whole log.
///
/// If the node's term is invalid, the new term follows that of the last log entry.
///
/// **This is unsafe.** Committed entries that never reached the survivor are lost, and entries on
/// the survivor that were never committed take effect. Other members that still exist must never
/// contact the survivor again: delete their data and add them as new nodes.
///
/// # Examples
/// ```
/// use raft::{Restored, sole_voter};
///
/// let mut disk = Restored::default();
/// let (hard_state, entry) = sole_voter(2, &disk);
/// disk.hard_state = hard_state;
/// disk.entries.push(entry);
/// let (_, configuration) = disk.configuration().expect("the entry is a configuration");
/// assert!(configuration.voters.iter().eq(&[2]));
/// ```
pub fn sole_voter(id: NodeId, restored: &Restored) -> (HardState, Entry) {
    let snapshot = restored.snapshot.as_ref();
    let last = restored
        .entries
        .last()
        .map(Entry::position)
        .max(snapshot.map(SnapshotMeta::position))
        .unwrap_or_default();
    let possible = |term: &Term| *term < NUMBER_MAX;
    let term = Some(restored.hard_state.term).filter(possible);
    let term = term.unwrap_or(last.term) + 1;
    let current = restored.configuration();
    let mut configuration = Configuration::of_voters([id]);
    if let Some(context) = current.and_then(|(_, current)| current.context.get(&id)) {
        configuration.context.insert(id, context.clone());
    }
    let hard_state = HardState {
        term,
        vote: Some(id),
    };
    let entry = Entry {
        index: last.index + 1,
        term,
        payload: Payload::Configuration(Box::new(configuration)),
    };
    (hard_state, entry)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Config, ConfigError, Raft};

    /// A disk with the voters 1 to 3, and a command of term 4.
    fn disk(term: Term, vote: Option<NodeId>) -> Restored {
        let entry = |index, term, payload| Entry {
            index,
            term,
            payload,
        };
        let voters = Box::new(Configuration::of_voters([1, 2, 3]));
        Restored {
            hard_state: HardState { term, vote },
            entries: vec![
                entry(1, 1, Payload::Configuration(voters)),
                entry(2, 4, Payload::Command("command".into())),
            ],
            ..Restored::default()
        }
    }

    fn recover(mut disk: Restored) -> Restored {
        let (hard_state, entry) = sole_voter(1, &disk);
        disk.hard_state = hard_state;
        disk.entries.push(entry);
        disk
    }

    fn start(disk: Restored) -> Result<Raft, ConfigError> {
        Raft::new(Config::new(1, Configuration::default()), disk)
    }

    #[test]
    fn a_sole_voter_elects_itself_and_commits_its_whole_log() {
        let mut raft = start(recover(disk(5, Some(2)))).unwrap();
        raft.campaign();
        for _ in 0..4 {
            if let Some(write) = raft.ready().write {
                raft.persisted(write.tag);
            }
        }
        assert!(raft.is_leader());
        assert_eq!(
            raft.commit(),
            4,
            "configuration, command, new configuration and no-op"
        );
    }

    #[test]
    fn a_node_with_an_impossible_term_does_not_start_but_can_be_recovered() {
        let error = start(disk(u64::MAX, None)).unwrap_err();
        assert_eq!(error, ConfigError::ImpossibleTerm { term: u64::MAX });
        let recovered = recover(disk(u64::MAX, None));
        assert_eq!(recovered.hard_state.term, 5);
        assert_eq!(recovered.entries[2].term, 5);
        start(recovered).unwrap();
    }
}
