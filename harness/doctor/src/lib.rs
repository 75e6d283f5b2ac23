//! Checks the requirements for a run. Each problem is reported with a fix.
//!
//! Typical problems are missing tools, rejected SSH keys, and faults that the kernel does not
//! support. [`machine`] checks this machine and [`hosts`] the hosts of a cluster. Faults are tested
//! by injecting them in isolation and undoing them. A run on real hosts begins with the same checks of
//! [`requirements`] and [`ports`] as `ordeal doctor`.
//!
//! This crate is internal to `ordeal`: any release may change its API.

#![warn(
    clippy::print_stdout,
    clippy::print_stderr,
    reason = "they panic if the output is closed"
)]

pub mod consent;
mod distribution;
mod fitness;
mod hosts;
mod injector;
mod machine;
mod needs;
mod network;
mod ports;
mod program;
mod requirements;
mod services;

use serde::Serialize;

pub use hosts::{admit_system, examine_hosts, require_hosts, require_ports};
pub use machine::{examine_machine, fix_machine};
pub use needs::Needs;
pub use services::examine_services;

/// The result of one check.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Finding {
    /// `this machine`, or the name of a host.
    pub place: String,
    pub subject: String,
    pub grade: Grade,
    pub found: String,
    /// A command that fixes the problem, or an explanation if there is none.
    #[serde(rename = "mend", skip_serializing_if = "Option::is_none")]
    pub fix: Option<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Grade {
    Good,
    /// Some faults are not available.
    Limited,
    /// Runs will fail.
    Bad,
}

impl Finding {
    fn good(place: &str, subject: &str, found: impl Into<String>) -> Self {
        Self {
            place: place.into(),
            subject: subject.into(),
            grade: Grade::Good,
            found: found.into(),
            fix: None,
        }
    }

    fn limited(
        place: &str,
        subject: &str,
        found: impl Into<String>,
        fix: impl Into<String>,
    ) -> Self {
        Self {
            grade: Grade::Limited,
            fix: Some(fix.into()),
            ..Self::good(place, subject, found)
        }
    }

    fn bad(place: &str, subject: &str, found: impl Into<String>, fix: impl Into<String>) -> Self {
        Self {
            grade: Grade::Bad,
            ..Self::limited(place, subject, found, fix)
        }
    }

    fn graded(self, grade: Grade) -> Self {
        Self { grade, ..self }
    }

    /// Keeps the grade and the fix if there is a problem. Otherwise the finding is good.
    fn only_if(mut self, is_problem: bool) -> Self {
        if !is_problem {
            (self.grade, self.fix) = (Grade::Good, None);
        }
        self
    }
}

impl std::fmt::Display for Finding {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}: {}: {}", self.place, self.subject, self.found)?;
        let mut fix = self.fix.iter();
        fix.try_for_each(|fix| write!(f, "\n          -> {fix}"))
    }
}
