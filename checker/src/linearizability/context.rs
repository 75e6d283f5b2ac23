//! The inputs and the budget that all steps of a check share.

use crate::budget::{BudgetTracker, Exhausted};
use crate::history::{Calls, History};
use crate::model::options::Options;
use crate::report::Report;

pub(crate) struct Context<'a> {
    pub(crate) history: &'a History,
    pub(crate) options: &'a Options,
    pub(crate) calls: &'a Calls,
    pub(crate) tracker: &'a BudgetTracker,
}

impl Context<'_> {
    /// Starts the budget, pairs invocations with completions, and runs a check.
    pub(crate) fn run(
        history: &History,
        options: &Options,
        check: &dyn Fn(&Context) -> Result<Report, DecodeError>,
    ) -> Result<Report, String> {
        let tracker = &BudgetTracker::new(&options.budget).with_growth_limit();
        let result = match &history.calls_while(&|| tracker.check().is_ok())? {
            Some(calls) => check(&Context {
                history,
                options,
                calls,
                tracker,
            }),
            None => Err(tracker.exhausted().into()),
        };
        result.or_else(|error| match error {
            DecodeError::Unexpected(error) => {
                Err(format!("the history does not fit the model: {error}"))
            }
            DecodeError::Exhausted(exhausted) => {
                let reason = format!("{exhausted} while the operations were decoded");
                Ok(Report::unknown(options.model.name(), reason))
            }
        })
    }
}

/// Why the operations of a history could not be decoded.
pub(crate) enum DecodeError {
    /// The model does not understand an operation.
    Unexpected(String),
    Exhausted(Exhausted),
}

impl From<Exhausted> for DecodeError {
    fn from(exhausted: Exhausted) -> Self {
        DecodeError::Exhausted(exhausted)
    }
}
