//! Exit codes.

use std::process::ExitCode;

use ordeal_control::cluster::ClusterError;
use ordeal_control::lock::LockError;

use crate::version::NewerFormat;

/// The exit code. An unknown verdict is not a success, and a harness failure is not a verdict.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Deserialize, schemars::JsonSchema)]
#[repr(u8)]
pub enum Exit {
    /// The properties held with enough coverage, or the command succeeded.
    Valid = 0,
    /// A property was violated, or a command was refused without changing anything.
    Invalid = 1,
    /// No verdict, or less coverage than the playbook requires, or a command with an unknown or
    /// partial result.
    Unknown = 2,
    /// The harness failed, for example because of an unreachable host.
    Harness = 3,
    /// The command line, a playbook or another input is invalid. Nothing was started.
    Usage = 64,
}

impl Exit {
    /// The code for an error: `Harness`, unless one of its causes says otherwise.
    pub fn of_error(error: &anyhow::Error) -> Self {
        let of_cause = |cause: &(dyn std::error::Error + 'static)| {
            let cluster = cause.downcast_ref::<ClusterError>();
            if cause.is::<UsageError>()
                || cause.is::<NewerFormat>()
                || cluster.is_some_and(ClusterError::is_usage_error)
            {
                Some(Self::Usage)
            } else if cause.is::<Refused>() || is_in_use(cause) {
                Some(Self::Invalid)
            } else if cause.is::<Unfinished>() {
                Some(Self::Unknown)
            } else {
                None
            }
        };
        error.chain().find_map(of_cause).unwrap_or(Self::Harness)
    }
}

fn is_in_use(cause: &(dyn std::error::Error + 'static)) -> bool {
    matches!(cause.downcast_ref(), Some(LockError::InUse { .. }))
}

impl From<Exit> for ExitCode {
    fn from(exit: Exit) -> Self {
        Self::from(exit as u8)
    }
}

/// Invalid user input. The exit code is 64.
#[derive(Clone, Debug, thiserror::Error)]
#[error("{0}")]
pub struct UsageError(pub String);

impl UsageError {
    /// Converts an error caused by invalid input, keeping the messages of all its causes.
    pub fn wrap(error: impl Into<anyhow::Error>) -> anyhow::Error {
        Self(format!("{:#}", error.into())).into()
    }
}

/// A refused command, or one with a negative result. Nothing was changed. The exit code is 1.
#[derive(Clone, Debug, thiserror::Error)]
#[error("{0}")]
pub struct Refused(pub String);

/// A command that was interrupted halfway, or whose outcome is unknown. The exit code is 2.
#[derive(Clone, Debug, thiserror::Error)]
#[error("{0}")]
pub struct Unfinished(pub String);

#[cfg(test)]
mod tests {
    use anyhow::Context as _;

    use super::*;

    #[test]
    fn a_usage_error_keeps_its_code_under_context() {
        let error = Err::<(), _>(anyhow::Error::from(UsageError("no such key".into())))
            .context("reading the playbook")
            .unwrap_err();
        assert_eq!(Exit::of_error(&error), Exit::Usage);
        assert_eq!(
            Exit::of_error(&anyhow::anyhow!("host n1 is gone")),
            Exit::Harness
        );
        assert_eq!(Exit::of_error(&Refused("no".into()).into()), Exit::Invalid);
    }
}
