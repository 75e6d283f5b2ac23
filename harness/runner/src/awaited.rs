//! Ends a repetition as soon as a server dies with the error that it is about.

use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use ordeal_nemesis::Strain;
use ordeal_store::verdict::{CRASHES, DaemonExit};

use super::checks::crashes::{describe, former_title};
use super::ending::{Cause, Ending};
use super::plan::Plan;

#[derive(Debug)]
pub(super) struct Awaited {
    error: Option<String>,
    /// Set if one such exit is a violation. Otherwise the node must keep exiting in a recovery.
    ending: Option<Ending>,
    has_shown: AtomicBool,
}

impl Awaited {
    pub(super) fn new(plan: &Plan, ending: &Ending) -> Awaited {
        // A run that ends at an undecided exit could not show that the node stays down.
        let failure = plan.awaits.as_ref().filter(|it| !it.is_undecided());
        let has_no_excuse = plan
            .loaded
            .playbook
            .faults
            .iter()
            .all(|it| it.fault.strain() == Strain::Ordinary);
        Awaited {
            error: failure.and_then(|it| it.error()).map(str::to_owned),
            ending: failure
                .filter(|it| it.property() == CRASHES && has_no_excuse)
                .map(|_| ending.clone()),
            has_shown: AtomicBool::new(false),
        }
    }

    pub(super) fn notice(&self, exit: &DaemonExit) {
        let title = exit
            .error
            .as_ref()
            .map_or_else(|| describe(exit.code), |it| it.title.clone());
        if self
            .error
            .as_ref()
            .is_some_and(|it| *it == title || *it == former_title(exit))
            && !self.has_shown.swap(true, Relaxed)
            && let Some(ending) = &self.ending
        {
            ending.add(Cause::Suspicion(format!("{} crashed: {title}", exit.node)));
        }
    }

    pub(super) fn has_shown(&self) -> bool {
        self.has_shown.load(Relaxed)
    }
}
