//! Faults triggered by an event on a node. Each waits in its own task, so that nothing delays it.

use std::time::Instant;

use ordeal_nemesis::{Installed, NemesisError};
use ordeal_system::generator::PlannedFault;
use tokio::sync::oneshot;
use tokio::task::JoinHandle;

use super::conditions::{Condition, Conditions};
use super::events::Event;
use crate::playbook::FaultEntry;

/// A fault that waits for the event in its `after`.
#[derive(Debug)]
pub(super) struct Triggered {
    pub(super) planned: PlannedFault,
    cancel: oneshot::Sender<()>,
    task: JoinHandle<Ended>,
}

#[derive(Debug)]
pub(super) struct Ended {
    /// None if the event never happened.
    pub(super) attempt: Option<Attempt>,
    pub(super) disarmed: Result<(), NemesisError>,
}

#[derive(Debug)]
pub(super) struct Attempt {
    pub(super) began: Instant,
    pub(super) until: Option<Condition>,
    pub(super) result: Result<Installed, NemesisError>,
}

impl Triggered {
    /// Returns when the nodes are being watched, so that the event cannot be missed if the next fault
    /// causes it.
    pub(super) async fn arm(
        conditions: Conditions,
        entry: FaultEntry,
        planned: PlannedFault,
    ) -> Triggered {
        let (when, seed) = (&entry.when, planned.seed);
        let after = when.after.as_ref().expect("the fault has an event");
        let (nodes, freeze) = (when.watch.as_ref(), entry.freezes_at_event());
        let watch = conditions.events.watch(after, nodes, seed, freeze).await;
        let (cancel, cancelled) = oneshot::channel();
        let task = tokio::spawn(async move {
            let mut watch = match watch {
                Ok(watch) => watch,
                Err(error) => {
                    return Ended {
                        attempt: Some(Attempt::failed(error)),
                        disarmed: Ok(()),
                    };
                }
            };
            let attempt = tokio::select! {
                event = &mut watch.event => Some(match event {
                    Ok(event) => Attempt::install(&conditions, &entry, seed, event).await,
                    Err(error) => Attempt::failed(error),
                }),
                _ = cancelled => None,
            };
            Ended {
                attempt,
                disarmed: conditions.events.end(watch).await,
            }
        });
        Triggered {
            planned,
            cancel,
            task,
        }
    }

    pub(super) fn has_ended(&self) -> bool {
        self.task.is_finished()
    }

    /// Stops waiting for the event. An installation in progress is completed.
    pub(super) async fn end(self) -> (PlannedFault, Ended) {
        drop(self.cancel);
        (
            self.planned,
            self.task.await.expect("the task does not panic"),
        )
    }
}

impl Attempt {
    fn failed(error: NemesisError) -> Attempt {
        Attempt {
            began: Instant::now(),
            until: None,
            result: Err(error),
        }
    }

    async fn install(
        conditions: &Conditions,
        entry: &FaultEntry,
        seed: u64,
        event: Event,
    ) -> Attempt {
        let began = Instant::now();
        let until = conditions.until(&entry.when, seed).await;
        let result = conditions
            .events
            .install(&entry.fault, Some(event), seed)
            .await;
        Attempt {
            began,
            until,
            result,
        }
    }
}
