//! Objects that can be linearizable, each described by a sequential specification: what its
//! operations do and return when they happen one at a time.

pub(crate) mod cell;
pub(crate) mod counter;
pub(crate) mod elements;
pub(crate) mod kv;
pub(crate) mod lock;
pub(crate) mod log;
pub(crate) mod multi_register;
pub(crate) mod queue;
pub(crate) mod register;
pub(crate) mod set;

use std::fmt::Debug;
use std::hash::Hash;

use serde_json::Value;

use crate::history::entry::Entry;
use crate::history::{History, Outcome};

/// How an operation treats the state. A wrong choice causes wrong verdicts. If in doubt, use
/// [`Effect::Updates`], which is always right; the others make the search faster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Effect {
    /// Never changes the state.
    Observes,
    /// Can happen in every state, and the state after it does not depend on the state before.
    Overwrites,
    /// Anything else.
    Updates,
}

/// A call as a specification sees it.
#[derive(Clone, Debug, PartialEq)]
pub struct Observed<'a> {
    /// The name of the operation.
    pub f: &'a str,
    /// The process that called.
    pub process: u32,
    /// How the call ended.
    pub outcome: Outcome,
    /// The value of the invocation.
    pub argument: Value,
    /// The value of the completion. Null if the outcome is unknown.
    pub answer: Value,
    /// The error of the completion.
    pub error: Option<String>,
}

impl<'a> Observed<'a> {
    pub(crate) fn of(history: &History, entry: &Entry<'a>) -> Self {
        Observed {
            f: entry.f,
            process: entry.process,
            outcome: entry.outcome,
            argument: history.values().value(entry.argument),
            answer: history.values().value(entry.answer),
            error: entry.completed().and_then(|row| history.error(row)),
        }
    }

    /// True if the completion repeats the argument, which is how clients omit an optional answer.
    fn is_echo(&self) -> bool {
        self.answer == self.argument
    }
}

/// A sequential specification: what an object does when its operations happen one at a time.
///
/// # Examples
/// ```
/// use ordeal_checker::history::{History, Op, Outcome, Type};
/// use ordeal_checker::{Observed, Options, Specification, Verdict, check_with};
///
/// /// A register that only grows: `raise n` returns the maximum so far.
/// struct Maximum;
///
/// #[derive(Clone, PartialEq, Eq, Hash)]
/// struct Raise {
///     to: i64,
///     answer: Option<i64>, // none if the outcome is unknown
/// }
///
/// impl Specification for Maximum {
///     type State = i64;
///     type Op = Raise;
///
///     fn initial(&self) -> i64 {
///         0
///     }
///
///     fn decode(&self, call: &Observed<'_>) -> Result<Option<Raise>, String> {
///         let to = call.argument.as_i64().ok_or("raise takes an integer")?;
///         Ok(match call.outcome {
///             Outcome::Fail => None, // it did not happen
///             Outcome::Info => Some(Raise { to, answer: None }),
///             Outcome::Ok => Some(Raise { to, answer: call.answer.as_i64() }),
///         })
///     }
///
///     fn apply(&self, maximum: &mut i64, raise: &Raise) -> bool {
///         *maximum = raise.to.max(*maximum);
///         raise.answer.is_none_or(|answer| answer == *maximum)
///     }
/// }
///
/// let history: History = [
///     Op::new(0, Type::Invoke, "raise", 3),
///     Op::new(0, Type::Ok, "raise", 3),
///     Op::new(1, Type::Invoke, "raise", 2),
///     Op::new(1, Type::Ok, "raise", 2), // wrong: the maximum was 3
/// ]
/// .into_iter()
/// .collect();
/// let report = check_with(&Maximum, &history, &Options::default());
/// assert_eq!(report.verdict, Verdict::Invalid);
/// ```
pub trait Specification: Send + Sync {
    /// The state of the object.
    type State: Clone + Eq + Hash + Debug;
    /// An operation with its answer. Equal operations are interchangeable.
    type Op: Clone + Eq + Hash + Send + Sync + 'static;

    /// The state before the first operation.
    fn initial(&self) -> Self::State;

    /// Decodes a call. None if the call says nothing about the object, because it did not happen or
    /// was a read without an answer.
    ///
    /// # Errors
    /// If the call is not understood. The error describes the expected form.
    fn decode(&self, call: &Observed<'_>) -> Result<Option<Self::Op>, String>;

    /// Applies an operation to a state. Returns false if the operation cannot return its answer
    /// in this state. `state` is then discarded.
    fn apply(&self, state: &mut Self::State, op: &Self::Op) -> bool;

    /// How the operation treats the state.
    fn effect(&self, _op: &Self::Op) -> Effect {
        Effect::Updates
    }

    /// True if the operation is possible in the initial state, and always leaves the same state.
    /// A proof that has such an operation can leave out those before it.
    fn resets(&self, op: &Self::Op) -> bool {
        self.effect(op) == Effect::Overwrites
    }

    /// Tells the operations of unknown outcome that an order of the `known` ones may need. The others are left out of proofs,
    /// so any legal order must stay legal without them.
    fn needed_by(&self, _known: &[&Self::Op]) -> impl Fn(&Self::Op) -> bool {
        |_| true
    }

    /// True if the operation never takes the state back, as adding a positive amount to a counter does not.
    /// If that holds for all operations on an object, the search uses [`Self::is_too_late`].
    fn only_advances(&self, _op: &Self::Op) -> bool {
        false
    }

    /// True if the operation can return its answer neither in this state, nor in any that advances from it.
    fn is_too_late(&self, _state: &Self::State, _op: &Self::Op) -> bool {
        false
    }

    /// The name of the anomaly if this update succeeded although an earlier operation had made it
    /// impossible, such as `lost-update`.
    fn anomaly(&self, _op: &Self::Op) -> Option<&'static str> {
        None
    }

    /// An estimate of the memory that a state holds on the heap, for the memory budget.
    fn heap_bytes(&self, _state: &Self::State) -> usize {
        2 * size_of::<Self::State>()
    }

    /// The state as it is shown in explanations.
    fn show(&self, state: &Self::State) -> Value {
        Value::from(format!("{state:?}"))
    }
}

/// The memory that an allocator uses for this many bytes.
fn allocated(bytes: usize) -> usize {
    match bytes {
        0 => 0,
        _ => (bytes + 8).next_multiple_of(16).max(32),
    }
}
