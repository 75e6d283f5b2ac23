//! Applies committed entries to the state machines, in a task separate from the engine.
//!
//! One task serves all groups, in the order in which their entries were committed. It answers the
//! clients whose proposals it applied. While it has no work for a group, the engine may call
//! [`perform`] itself.

use raft::{Entry, Payload};
use tokio::sync::mpsc;

use super::event::{Event, EventSender};
use super::peer_request::Waiter;
use super::{Failure, GroupId, Groups, SharedGroup};
use crate::bugs::failpoint::Failpoint;
use crate::state_machine::{Answer, State};

#[derive(Debug)]
pub(super) enum Work {
    /// Apply entries, each with the client that waits for it.
    Entries {
        entries: Vec<Entry>,
        waiters: Vec<Option<Waiter<Answer>>>,
    },
    /// Replace the state by that of a snapshot.
    Install(Box<State>),
}

/// Runs until the engine stops.
pub(super) async fn run(
    mut work_queue: mpsc::UnboundedReceiver<(GroupId, Work)>,
    groups: Groups,
    events: EventSender,
) {
    while let Some((group, work)) = work_queue.recv().await {
        Failpoint::Apply.pass().await;
        let event = perform(work, group, &groups[group as usize]);
        if events.send((group, event)).is_err() {
            return;
        }
        // On a single thread, a backlog would delay the heartbeats.
        if !work_queue.is_empty() {
            tokio::task::yield_now().await;
        }
    }
}

pub(super) fn perform(work: Work, group: GroupId, shared: &SharedGroup) -> Event {
    match work {
        Work::Entries { entries, waiters } => {
            let mut answers = Vec::with_capacity(entries.len());
            let mut state = shared.state.write();
            for entry in &entries {
                answers.push(apply_entry(&mut state, entry, group));
            }
            let (index, clock_ms) = (state.applied(), state.clock_ms());
            drop(state);
            for (waiter, answer) in waiters.into_iter().zip(answers) {
                if let Some(waiter) = waiter {
                    waiter.answer(answer);
                }
            }
            Event::Applied { index, clock_ms }
        }
        Work::Install(state) => {
            let (index, clock_ms) = (state.applied(), state.clock_ms());
            // Dropped after the lock is released, as that can be slow.
            let previous = shared.state.write().install(*state);
            drop(previous);
            Event::Installed { index, clock_ms }
        }
    }
}

/// Applies the next entry, and returns the answer to the client that has proposed it.
pub(crate) fn apply_entry(
    state: &mut State,
    entry: &Entry,
    group: GroupId,
) -> Result<Answer, Failure> {
    match &entry.payload {
        Payload::Command(command) => {
            state
                .apply(entry.index, entry.term, command)
                .map_err(|error| {
                    // Every replica fails in the same way. Only a peer that forwards garbage can
                    // cause this.
                    tracing::error!(group, index = entry.index, %error, "cannot decode a command");
                    Failure::Refused("the command cannot be decoded".into())
                })
        }
        Payload::Empty => {
            state.advance(entry.index);
            Err(Failure::Lost)
        }
        Payload::Configuration(configuration) => {
            state.configure(entry.index, |node| configuration.is_member(node));
            Err(Failure::Lost)
        }
    }
}
