//! Decides when each fault starts and ends. The crate `ordeal-nemesis` implements the faults.
//!
//! Each time that a fault strikes is a *turn*. The [`timetable`], the entry's `from` or the user's [`program`] begins it,
//! and all turns have the same [`life_cycle`].

mod ballast;
pub(super) mod board;
mod conditions;
pub(crate) mod effects;
mod events;
pub(super) mod injection;
pub(super) mod launchers;
mod life_cycle;
mod manual_steps;
pub(super) mod program;
pub(super) mod timetable;
pub(super) mod turns;

use ordeal_nemesis::NemesisError;

/// Formats an error with its context and causes on one line.
fn chain(what: &str, error: &NemesisError) -> String {
    let causes = anyhow::Chain::new(error);
    causes.fold(what.to_owned(), |all, cause| format!("{all}: {cause}"))
}
