//! Ends a run early.

use std::time::Duration;

use tokio::sync::watch;

/// Why a run ends early.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Cause {
    /// The user interrupted the run with this signal.
    Signal(&'static str),
    /// Another command, described here, took the cluster over.
    TakenOver(String),
    /// The live check found this violation.
    Violation(String),
    /// The live check found this sign of a violation, which only the final reads can prove.
    Suspicion(String),
    /// The history cannot be written.
    NotRecorded,
    /// A client or a command does not work.
    ClientFailed,
}

/// Ends a run at the first cause. All clones belong to the same run.
#[derive(Clone, Debug, Default)]
pub struct Ending(watch::Sender<Vec<Cause>>);

impl Ending {
    pub fn add(&self, cause: Cause) {
        self.0.send_modify(|causes| causes.push(cause));
    }

    /// The causes so far. Empty if the run goes on.
    pub fn causes(&self) -> Vec<Cause> {
        self.0.borrow().clone()
    }

    pub fn is_requested(&self) -> bool {
        !self.0.borrow().is_empty()
    }

    /// Waits for the first cause.
    pub async fn wait(&self) {
        let mut causes = self.0.subscribe();
        // Never fails, because `self` is a sender.
        let _ = causes.wait_for(|causes| !causes.is_empty()).await;
    }

    /// Runs something, unless there is a cause first.
    pub(super) async fn unless<T>(&self, work: impl Future<Output = T>) -> Option<T> {
        tokio::select! {
            done = work => Some(done),
            () = self.wait() => None,
        }
    }

    /// Sleeps, but not longer than until the first cause.
    pub async fn sleep(&self, time: Duration) {
        let _ = tokio::time::timeout(time, self.wait()).await;
    }
}
