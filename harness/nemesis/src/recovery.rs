//! Healing without the harness that installed the faults, from its journal.

use futures::future::join_all;
use ordeal_agent::requests::faults::HealAll;
use ordeal_control::journal::{Entry, Journal, Outstanding};
use ordeal_control::{Control, ControlError};

use super::NemesisError;

/// The result of healing from a journal.
#[derive(Debug, Default)]
pub struct HealReport {
    /// Healed faults, now removed from the journal.
    pub healed: Vec<Entry>,
    /// Faults that were still active, as `HOST FAULT`. A watchdog may have healed others before.
    pub undone: Vec<String>,
    pub errors: Vec<ControlError>,
}

/// Heals the outstanding faults of a journal and records which are gone. Faults on unreachable
/// hosts stay in the journal.
pub async fn heal_outstanding(
    control: &Control,
    journal: &mut Journal,
    outstanding: Outstanding,
) -> Result<HealReport, NemesisError> {
    let mut report = heal_tag(control, &outstanding.tag).await;
    let unhealed = |host: &String| {
        control.get(host).is_none() || report.errors.iter().any(|error| error.host() == Some(host))
    };
    let mut gone = outstanding.faults;
    gone.retain(|fault| !fault.hosts.iter().any(unhealed));
    for fault in &gone {
        journal.healed(fault.id)?;
    }
    report.healed = gone;
    Ok(report)
}

/// Heals all faults of one harness on all reachable hosts. The tag `all` means every harness.
pub async fn heal_tag(control: &Control, tag: &str) -> HealReport {
    let mut report = HealReport::default();
    let healing = control.sessions().map(async |session| {
        let undone = session.ask(HealAll { tag: tag.into() }).await?;
        let name = |fault| format!("{} {fault}", session.name());
        Ok(undone.into_iter().map(name).collect::<Vec<_>>())
    });
    for result in join_all(healing).await {
        match result {
            Ok(undone) => report.undone.extend(undone),
            Err(error) => report.errors.push(error),
        }
    }
    report
}
