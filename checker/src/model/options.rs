//! How to check a history: the model, its options, and the budget.

use std::time::Instant;

use serde_json::Value;

use super::Model;
use crate::budget::Budget;
use crate::history::History;
pub(crate) use crate::level::Level;

/// How to check a history.
///
/// # Examples
/// ```
/// use ordeal_checker::{Options, models};
///
/// let mut options = Options::new(models::counter::MODEL);
/// options.initial = 100.into();
/// options.budget.time = std::time::Duration::from_secs(5);
/// ```
// Independent switches, as on the command line.
#[allow(clippy::struct_excessive_bools)]
#[derive(Clone, Debug, PartialEq)]
pub struct Options {
    /// The model that the history must satisfy.
    pub model: Model,
    /// True if each key is an object of its own. Ignored by models whose operations span keys.
    pub by_key: bool,
    /// The initial value of each object. Null stands for an empty one. See
    /// [`Model::accepts_initial`].
    pub initial: Value,
    /// True if every failed `cas` found another value. Otherwise this is assumed only for the error
    /// `mismatch`.
    pub failed_cas_differs: bool,
    /// The time and memory that the check may use.
    pub budget: Budget,
    /// The number of threads to check with. Defaults to those of the current thread pool, which has
    /// as many as there are cores.
    pub threads: Option<usize>,
    /// True to reduce a violation to a few operations and explain it.
    pub explain: bool,
    /// True to add a proof of the verdict to the report.
    pub certify: bool,
    /// The isolation level that transactions must satisfy.
    pub transactions: Expect,
    /// The rules for bank accounts.
    pub bank: Bank,
    /// The uncertainty of the recorded times. By default, the order of the ops is exact.
    #[doc(hidden)]
    pub uncertainty: Option<Uncertainty>,
}

/// How much later than recorded an invocation may have been, and how much earlier a completion.
/// The verdict is unknown if this may hide a violation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Uncertainty {
    /// The bound for the ops of each second of recorded time, from 0 on.
    pub by_second_ns: Vec<u64>,
    /// How to get a tighter bound. Appended to the reason of such an unknown verdict.
    pub advice: &'static str,
}

/// The requirements for transactions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Expect {
    /// The isolation level.
    pub level: Level,
    /// Assumptions about each register.
    pub assume: Assume,
}

impl Default for Expect {
    fn default() -> Self {
        Self {
            level: Level::StrictSerializable,
            assume: Assume::default(),
        }
    }
}

/// Guarantees that each register is assumed to give, regardless of isolation.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Assume {
    /// Each process observes the versions of a key in their order.
    pub sequential_keys: bool,
    /// Each key is linearizable: a version observed before a transaction began is not newer than
    /// the one that this transaction observed.
    pub linearizable_keys: bool,
}

/// Rules for the balances of a bank.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Bank {
    /// Expected total of all balances. Defaults to the total that most reads have.
    pub total: Option<i64>,
    /// The accounts that every read must have. By default, accounts are not checked.
    pub accounts: Option<Vec<String>>,
    /// True if accounts may be overdrawn. By default, negative balances are violations.
    pub negative_balances: bool,
}

impl Options {
    /// The defaults for a model: one object for each key, empty at first, and a budget of one
    /// minute and 2 GiB.
    pub fn new(model: Model) -> Self {
        Options {
            model,
            by_key: true,
            initial: Value::Null,
            failed_cas_differs: false,
            budget: Budget::default(),
            threads: None,
            explain: true,
            certify: false,
            transactions: Expect::default(),
            bank: Bank::default(),
            uncertainty: None,
        }
    }

    /// The same options for another model.
    pub(crate) fn with_model(&self, model: Model) -> Self {
        let Model {
            answers,
            level_name,
            ..
        } = self.model;
        Options {
            model: Model {
                answers,
                level_name,
                ..model
            },
            ..self.clone()
        }
    }

    /// The same options, with what a file or its mapping states where they have their defaults.
    pub(crate) fn with_stated(&self, history: &History) -> Self {
        let stated = &history.origin().stated;
        let mut options = self.clone();
        // A model that takes no initial value begins empty.
        let is_empty = matches!(&*stated.initial.to_string(), "[]" | "{}" | "\"\"");
        if options.initial.is_null() && !(is_empty && self.model.initial_format().is_none()) {
            options.initial.clone_from(&stated.initial);
        }
        options
    }

    /// The same options, for a check of which only the verdict is needed.
    pub(crate) fn without_proof(&self) -> Self {
        Options {
            explain: false,
            certify: false,
            ..self.clone()
        }
    }

    /// The same options with the time that is left of a check that began at `started`.
    pub(crate) fn remaining_since(&self, started: Instant) -> Self {
        let mut options = self.clone();
        options.budget.time = self.budget.time.saturating_sub(started.elapsed());
        options
    }
}
