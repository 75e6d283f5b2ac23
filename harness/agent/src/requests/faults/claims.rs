//! Decides what a fault may do on a host that has other faults.
//!
//! Several harnesses can act on one host, such as a run and `ordeal fault`. So the claims come from the undo steps of all faults.
//!
//! If two kills or two pauses of a node overlap, its daemon runs again when the last one is healed. A restart or an upgrade
//! does not start a daemon that another fault keeps down. Both end a pause, as a kill does; `slow` does not.

use anyhow::{Result, bail};

use super::undo::{UndoLog, UndoStep, lease};
use crate::requests::daemons::{DaemonSignal, Pidfile, State};
use crate::requests::{busy, layers};

impl UndoLog {
    fn others_with(&self, is_wanted: &dyn Fn(&UndoStep) -> bool) -> Result<Vec<Self>> {
        let mut found = Vec::new();
        for other in Self::all()? {
            if other.id != self.id && other.steps()?.iter().flatten().any(is_wanted) {
                found.push(other);
            }
        }
        Ok(found)
    }

    /// A claim on a daemon only counts if its fault will be healed. The daemon would stay down otherwise.
    fn holders(&self, step: &UndoStep) -> Result<Vec<Self>> {
        let mut others = self.others_with(&|it| it == step)?;
        others.retain(|it| lease(it.tag()).exists());
        Ok(others)
    }

    /// Fails if another fault has something that only one can have at a time.
    pub(super) fn require_sole(&self, kind: &str, is_of_kind: fn(&UndoStep) -> bool) -> Result<()> {
        if !self.is_trial() && !self.others_with(&is_of_kind)?.is_empty() {
            bail!(busy(format!("another {kind} fault is active")));
        }
        Ok(())
    }

    /// Returns false if another fault keeps the daemon down. Healing that fault starts it then.
    pub(super) fn start_unless_held(&self, daemon: &Pidfile) -> Result<bool> {
        if !self.holders(&UndoStep::Down(daemon.clone()))?.is_empty() {
            return Ok(false);
        }
        daemon.finish_stopping()?;
        if daemon.running().is_none() {
            // A pause ends with its process, so that it does not keep the next one paused.
            self.holders(&UndoStep::Resume(daemon.clone()))?
                .iter()
                .try_for_each(|it| it.release_pause(daemon))?;
        }
        daemon.start_again().map(|_| true)
    }

    pub(super) fn release_pause(&self, daemon: &Pidfile) -> Result<()> {
        let parts = daemon.parts()?;
        self.amend(&|step| match step {
            UndoStep::Resume(part) if parts.contains(&part) => Some(UndoStep::Wake(part)),
            step => Some(step),
        })
    }

    pub(super) fn resume_unless_held(&self, daemon: &Pidfile) -> Result<()> {
        let has_fired =
            |it: &Self| layers::ask(&["wait", &it.id, "0"]).is_ok_and(|event| !event.is_empty());
        for part in daemon.parts()? {
            if self.holders(&UndoStep::Resume(part.clone()))?.is_empty()
                && !self
                    .holders(&UndoStep::Thaw(part.clone()))?
                    .iter()
                    .any(has_fired)
            {
                part.signal(DaemonSignal::Resume)?;
            }
        }
        Ok(())
    }
}

pub(super) fn require_running(daemon: &Pidfile) -> Result<()> {
    match daemon.status()? {
        State::Running(_) => Ok(()),
        _ => bail!(busy("its daemon is stopped or paused")),
    }
}
