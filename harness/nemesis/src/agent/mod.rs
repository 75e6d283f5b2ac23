//! The requests about faults to the agent of a host, and the [`watchdog`]s that heal the faults of a harness that has died.

mod boots;
mod watchdog;

use ordeal_agent::requests::faults::{
    Ability, AwaitTrigger, Counters, Heal, HostFault, Install, Remarks, Require,
};
use ordeal_control::{ControlError, Session};

use super::NemesisError;
pub(crate) use boots::Boots;
pub(crate) use watchdog::Watchdogs;

/// The agent on one host. `tag` identifies the harness that owns the faults.
#[derive(Clone, Copy, Debug)]
pub(super) struct Agent<'a> {
    pub(super) session: &'a Session,
    pub(super) tag: &'a str,
}

impl Agent<'_> {
    /// The ID of a fault on the hosts.
    pub(super) fn fault(&self, id: u64) -> String {
        format!("{}-{id}", self.tag)
    }

    pub(super) async fn install(&self, id: u64, fault: HostFault) -> Result<Remarks, NemesisError> {
        Ok(self
            .session
            .ask(Install {
                id: self.fault(id),
                fault,
            })
            .await?)
    }

    /// Returns an error with the reason if this host lacks an ability.
    pub(super) async fn check_support(&self, ability: Ability) -> Result<(), NemesisError> {
        Ok(self.session.ask(Require { ability }).await?)
    }

    /// Records that a fault is active, and that there is nothing to undo.
    pub(super) async fn clear_undo_steps(&self, id: u64) -> Result<(), NemesisError> {
        self.install(id, HostFault::Nothing).await.map(drop)
    }

    /// Undoes a fault on this host and verifies that it is gone.
    pub(super) async fn heal(&self, id: u64) -> Result<Counters, ControlError> {
        self.session
            .ask(Heal {
                id: self.fault(id),
                is_temporary: false,
            })
            .await
    }

    /// The same, for a fault that will be installed again.
    pub(super) async fn lift(&self, id: u64) -> Result<Counters, ControlError> {
        self.session
            .ask(Heal {
                id: self.fault(id),
                is_temporary: true,
            })
            .await
    }

    /// Waits until a trigger fires on this host, and describes the event.
    pub(super) async fn wait_for_trigger(
        &self,
        id: u64,
    ) -> Result<Vec<ordeal_agent::Matched>, NemesisError> {
        loop {
            if let Some(event) = self
                .session
                .ask(AwaitTrigger { id: self.fault(id) })
                .await?
            {
                return Ok(event);
            }
        }
    }
}
