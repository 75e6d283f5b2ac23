//! The interface of models that are defined at run time.

use std::panic::RefUnwindSafe;
use std::time::Duration;

use serde::Serialize;
use serde_json::Value;

use crate::history::{self, History, Outcome, Process, Type};

/// A client's operation, from its invocation to its completion.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[non_exhaustive]
pub struct Call {
    /// The index of its invocation, as reports show it.
    pub index: u64,
    /// The process that called.
    pub process: u32,
    /// The name of the operation.
    pub f: String,
    /// The object that it is about. Null if the history has only one.
    pub key: Value,
    /// The value of the invocation.
    pub value: Value,
    /// `Ok`, `Fail`, or `Info` if the outcome is unknown.
    pub outcome: Type,
    /// The value of the completion, if the outcome is `Ok`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub result: Option<Value>,
    /// The error of the completion.
    pub error: Option<String>,
    /// The node that was called. Null if it was not recorded.
    pub node: Value,
    /// The position of the invocation among the ops of the history. It identifies the call.
    pub start: usize,
    /// The position of the completion. None if the outcome is unknown.
    pub end: Option<usize>,
    /// The time of the invocation, in nanoseconds since the run began.
    pub start_ns: u64,
    /// The time of the completion. None if the outcome is unknown.
    pub end_ns: Option<u64>,
}

impl Call {
    pub(crate) fn new(history: &History, call: history::Call) -> Call {
        let (start, values) = (call.invoke as usize, history.values());
        let invocation = history.row(start);
        let Process::Client(process) = invocation.process else {
            unreachable!("only clients make calls")
        };
        let outcome = match call.outcome(history) {
            Outcome::Ok => Type::Ok,
            Outcome::Fail => Type::Fail,
            Outcome::Info => Type::Info,
        };
        let end = call.completion().filter(|_| outcome != Type::Info);
        let result = end.filter(|_| outcome == Type::Ok);
        Call {
            index: history.index(start),
            process,
            f: invocation.f.to_owned(),
            key: values.value(invocation.key),
            value: values.value(invocation.value),
            outcome,
            result: result.map(|row| values.value(history.row(row).value)),
            error: call.completion().and_then(|row| history.error(row)),
            node: history
                .node(start)
                .map_or(Value::Null, |it| values.value(it)),
            start,
            end,
            start_ns: invocation.time,
            end_ns: end.map(|row| history.row(row).time),
        }
    }
}

/// What both forms of a custom model declare.
pub trait Definition: Sync + RefUnwindSafe {
    /// The name in reports. It must not be that of a built-in model.
    fn name(&self) -> &str;

    /// True if a failure with this error says something about the state, so that its time matters.
    fn is_informative(&self, _error: &str) -> bool {
        false
    }
}

/// A sequential model whose states are JSON texts. An operation may have several next states.
pub trait Sequential: Definition {
    /// The state before the first operation.
    fn initial(&self) -> String;

    /// True if all keys together are one object.
    fn spans_keys(&self) -> bool {
        false
    }

    /// What the model needs to know about a call. None if the call says nothing about the object.
    ///
    /// # Errors
    /// If the call is not understood. The error describes the expected form.
    fn decode(&self, call: Call) -> Result<Option<Input>, String>;

    /// All states that are possible after an operation. Empty if the operation cannot return its
    /// answer in this state. The results are memoized, so they must depend only on the arguments.
    ///
    /// # Errors
    /// If the model itself fails. The verdict is then unknown.
    fn step(&self, state: &str, input: &Input) -> Result<Vec<String>, String>;
}

/// An operation with its answer, in the encoding of a [`Sequential`] model. Operations with equal
/// inputs are interchangeable.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub struct Input {
    /// The encoded operation.
    pub text: String,
    /// True if it never changes the state.
    pub is_read_only: bool,
}

impl Input {
    /// An operation that may change the state, or that never does.
    pub fn new(text: String, is_read_only: bool) -> Input {
        Input { text, is_read_only }
    }
}

/// A check that sees the whole history at once.
pub trait Inspection: Definition {
    /// Examines the calls, which are in the order of their invocations. `time` is the budget.
    ///
    /// # Errors
    /// If the check cannot decide, or fails. The verdict is then unknown.
    fn inspect(
        &self,
        calls: &mut dyn Iterator<Item = Call>,
        time: Duration,
    ) -> Result<Vec<Violation>, String>;
}

/// What an [`Inspection`] found.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Violation {
    /// The kind of anomaly, such as `lost-write`.
    pub name: String,
    /// What is wrong, in one sentence.
    pub message: String,
    /// The [`start`](Call::start) of each call that proves it.
    pub calls: Vec<usize>,
    /// True if later operations could still explain it, so that only a complete history proves it.
    pub is_at_the_end: bool,
}

impl Violation {
    /// A violation that no later operation can explain.
    pub fn new(name: String, message: String, calls: Vec<usize>) -> Violation {
        Violation {
            name,
            message,
            calls,
            is_at_the_end: false,
        }
    }
}
