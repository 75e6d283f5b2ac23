//! Validation of incoming messages.
//!
//! The peers of a node are trusted, but a bug, a wrong build or memory corruption can still produce
//! invalid messages. They must not reach the log, from where they would be replicated.

use crate::entry::{Configuration, Entry, NUMBER_MAX, Payload, Position};
use crate::error::InvalidMessage;
use crate::message::{Body, Message};

impl Message {
    /// Checks that a correct node could have sent the message.
    pub(crate) fn check(&self) -> Result<(), InvalidMessage> {
        let highest = match &self.body {
            Body::VoteRequest { last, .. } => highest(*last),
            Body::Append {
                previous,
                entries,
                commit,
            } => {
                check_entries(*previous, entries, self.term)?;
                highest(*previous).max(*commit)
            }
            Body::Accepted { matched } | Body::AcceptedUncounted { matched } => *matched,
            Body::Rejected { at, hint } => highest(*hint).max(*at),
            Body::Heartbeat { commit, .. } => *commit,
            Body::Snapshot { meta } => {
                check_configuration(&meta.configuration)?;
                highest(meta.position())
            }
            Body::ReadReply { index, commit, .. } => *index.max(commit),
            Body::VoteReply { .. }
            | Body::HeartbeatReply { .. }
            | Body::TimeoutNow
            | Body::ReadRequest { .. } => 0,
        };
        ensure(
            self.term.max(highest) <= NUMBER_MAX,
            "impossible term or index",
        )
    }
}

fn ensure(condition: bool, otherwise: &'static str) -> Result<(), InvalidMessage> {
    if condition {
        Ok(())
    } else {
        Err(InvalidMessage(otherwise))
    }
}

fn highest(position: Position) -> u64 {
    position.index.max(position.term)
}

/// Checks that the entries follow `previous` without gaps, and that their terms neither decrease
/// nor exceed the leader's.
fn check_entries(
    previous: Position,
    entries: &[Entry],
    leader_term: u64,
) -> Result<(), InvalidMessage> {
    let mut last = previous;
    for entry in entries {
        let follows = last.index.checked_add(1) == Some(entry.index);
        ensure(follows, "entries with a gap")?;
        let in_order = (last.term..=leader_term).contains(&entry.term) && entry.term > 0;
        ensure(in_order, "entries of an impossible term")?;
        if let Payload::Configuration(configuration) = &entry.payload {
            check_configuration(configuration)?;
        }
        last = entry.position();
    }
    Ok(())
}

fn check_configuration(configuration: &Configuration) -> Result<(), InvalidMessage> {
    let Configuration {
        voters,
        outgoing,
        learners,
        learners_next,
        joining,
        ..
    } = configuration;
    ensure(!voters.is_empty(), "a configuration without voters")?;
    let valid = !configuration.members().any(|id| id == 0)
        && learners.is_disjoint(voters)
        && learners.is_disjoint(outgoing)
        && learners_next.is_subset(outgoing)
        && learners_next.is_disjoint(voters)
        && joining
            .iter()
            .all(|id| learners.contains(id) || learners_next.contains(id));
    ensure(valid, "a configuration that contradicts itself")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Config, Raft, Restored, SnapshotMeta};

    /// A message of term 2 with an entry for each index and term.
    fn append(positions: &[(u64, u64)], payload: &Payload) -> Message {
        let entry = |&(index, term): &(u64, u64)| Entry {
            index,
            term,
            payload: payload.clone(),
        };
        let body = Body::Append {
            previous: Position::default(),
            entries: positions.iter().map(entry).collect(),
            commit: 0,
        };
        Message { term: 2, body }
    }

    fn append_configuration(change: impl FnOnce(&mut Configuration)) -> Message {
        let mut configuration = Configuration::of_voters([1, 2, 3]);
        change(&mut configuration);
        append(&[(1, 2)], &Payload::Configuration(Box::new(configuration)))
    }

    #[test]
    fn invalid_messages_are_refused_and_change_nothing() {
        let heartbeat = |commit| Body::Heartbeat {
            commit,
            round: 1,
            sleep: false,
        };
        let nobody = Box::new(SnapshotMeta {
            index: 5,
            term: 1,
            configuration: Configuration::default(),
        });
        let in_term = |term, body| Message { term, body };
        let messages = [
            in_term(u64::MAX, heartbeat(0)),
            in_term(1, heartbeat(u64::MAX)),
            in_term(1, Body::Snapshot { meta: nobody }),
            append(&[(2, 2)], &Payload::Empty),
            append(&[(1, 3)], &Payload::Empty),
            append(&[(1, 2), (2, 1)], &Payload::Empty),
            append_configuration(|it| it.voters.clear()),
            append_configuration(|it| it.learners = [3].into()),
            append_configuration(|it| it.joining = [9].into()),
            append_configuration(|it| it.voters = [0, 1].into()),
        ];
        let config = Config::new(1, Configuration::default());
        let mut raft = Raft::new(config, Restored::default()).unwrap();
        for message in messages {
            let text = format!("{message:?}");
            assert!(raft.step(2, message).is_err(), "{text}");
            assert_eq!((raft.term(), raft.status().last), (0, 0), "{text}");
        }
        assert_eq!(raft.step(2, append_configuration(|_| {})), Ok(()));
        assert_eq!(raft.status().last, 1);
    }

    #[test]
    fn one_message_cannot_use_up_the_terms_and_several_reach_any_term() {
        let config = Config::new(1, Configuration::of_voters([1, 2, 3]));
        let mut raft = Raft::new(config, Restored::default()).unwrap();
        let reply = |term| Message {
            term,
            body: Body::HeartbeatReply { round: 0 },
        };
        raft.step(2, reply(NUMBER_MAX)).unwrap();
        assert!(raft.term() < NUMBER_MAX / 2);
        let far = 10 * raft.term();
        for _ in 0..10 {
            raft.step(2, reply(far)).unwrap();
        }
        assert_eq!(raft.term(), far);
    }
}
