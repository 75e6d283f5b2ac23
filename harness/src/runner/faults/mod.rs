//! Decides when each fault starts and ends. The crate `ordeal-nemesis` implements the faults.

mod conditions;
mod effects;
mod events;
pub(super) mod injection;
pub(super) mod launchers;
mod manual_steps;
pub(super) mod scheduler;
pub(super) mod single_turns;
mod triggered;

use ordeal_nemesis::NemesisError;

/// Formats an error with its context and causes on one line.
fn chain(what: &str, error: &NemesisError) -> String {
    let causes = anyhow::Chain::new(error);
    causes.fold(what.to_owned(), |all, cause| format!("{all}: {cause}"))
}
