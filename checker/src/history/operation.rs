//! A client's operation as it is shown to people: an invocation together with its completion.

use std::fmt;

use hashbrown::HashMap;
use serde::Serialize;
use serde_json::Value;

use super::op::{Op, Process, Type};

/// The place of an op in its history.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct Moment {
    /// The index of the op.
    pub index: u64,
    /// Nanoseconds since the run began. In a recording without times, the position of the op.
    pub time_ns: u64,
}

impl Moment {
    pub(crate) fn of(op: &Op) -> Self {
        Moment {
            index: op.index,
            time_ns: op.time,
        }
    }

    /// False for positions and other counters, which would all be shown as 0.000 s.
    pub(crate) fn has_clock(self) -> bool {
        self.time_ns > self.index.max(999_999)
    }

    /// " (1.203 s to 1.207 s)", or " (1.203 s)" without an end. Empty if there was no clock.
    pub(crate) fn times_until(self, end: Option<Moment>) -> String {
        let seconds = |it: Moment| format!("{:.3} s", it.time_ns as f64 / 1e9);
        match end {
            Some(end) if end.has_clock() => format!(" ({} to {})", seconds(self), seconds(end)),
            None if self.has_clock() => format!(" ({})", seconds(self)),
            _ => String::new(),
        }
    }
}

/// An operation of a client. It is displayed as
/// `process 3 on n1: read → 5, from op 4 to op 5 (1.203 s to 1.207 s)`.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[non_exhaustive]
pub struct Operation {
    /// The client.
    pub process: Process,
    /// The name, such as `read`.
    pub f: String,
    /// The object that it is about. Null if there is only one.
    pub key: Value,
    /// The value of the invocation.
    pub argument: Value,
    /// The value of the completion. Null if there is none.
    pub answer: Value,
    /// The type of the completion. None if there is none: the outcome is unknown.
    pub outcome: Option<Type>,
    /// The error of the completion.
    pub error: Option<String>,
    /// The node that the request was sent to.
    pub node: Option<String>,
    /// None if the recording begins after the invocation.
    pub invoked: Option<Moment>,
    /// None if there is no completion.
    pub completed: Option<Moment>,
}

impl Operation {
    /// Pairs invocations with their completions. The ops are in the order of their history.
    pub(crate) fn pair(ops: &[Op]) -> Vec<Operation> {
        let mut operations: Vec<Operation> = Vec::new();
        let mut open: HashMap<Process, usize> = HashMap::new();
        for op in ops {
            let invoked = open.remove(&op.process);
            let at = invoked.filter(|_| op.type_ != Type::Invoke);
            let at = at.unwrap_or_else(|| {
                operations.push(Operation::blank(op));
                operations.len() - 1
            });
            let operation = &mut operations[at];
            operation.node = op.node.clone().or(operation.node.take());
            if op.type_ == Type::Invoke {
                open.insert(op.process, at);
                operation.argument = op.value.clone();
                operation.invoked = Some(Moment::of(op));
            } else {
                operation.answer = op.value.clone();
                operation.outcome = Some(op.type_);
                operation.error.clone_from(&op.error);
                operation.completed = Some(Moment::of(op));
            }
        }
        // An operation that began before its recording has both ops at the index of its completion.
        for it in operations
            .iter_mut()
            .filter(|it| it.invoked.map(|at| at.index) == it.completed.map(|at| at.index))
        {
            it.invoked = None;
        }
        operations
    }

    fn blank(op: &Op) -> Self {
        Operation {
            process: op.process,
            f: op.f.clone(),
            key: op.key.clone(),
            argument: Value::Null,
            answer: Value::Null,
            outcome: None,
            error: None,
            node: None,
            invoked: None,
            completed: None,
        }
    }
}

impl fmt::Display for Operation {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "process {}", self.process)?;
        if let Some(node) = &self.node {
            write!(out, " on {node}")?;
        }
        write!(out, ": {}", self.f)?;
        if !self.argument.is_null() {
            write!(out, " {}", abridged(&self.argument))?;
        }
        let is_new = self.argument.is_null() || self.answer != self.argument;
        match self.outcome {
            Some(Type::Ok) if is_new => write!(out, " → {}", abridged(&self.answer))?,
            // A transaction may have results even if it did not succeed.
            _ if is_new && self.answer.is_array() => write!(out, " → {}", abridged(&self.answer))?,
            _ => {}
        }
        out.write_str(match self.outcome {
            Some(Type::Ok) => "",
            Some(Type::Fail) => " (failed)",
            _ => " (outcome unknown)",
        })?;
        match (self.invoked, self.completed) {
            (Some(start), Some(end)) => {
                let times = start.times_until(Some(end));
                write!(out, ", from op {} to op {}{times}", start.index, end.index)
            }
            (Some(at), None) => write!(out, ", invoked at op {}{}", at.index, at.times_until(None)),
            (None, Some(at)) => write!(out, ", ended at op {}{}", at.index, at.times_until(None)),
            (None, None) => Ok(()),
        }
    }
}

/// "(process 2 on n1, op 7)"
pub(crate) fn attribution(process: Process, node: Option<&str>, index: u64) -> String {
    let node = node.map(|it| format!(" on {it}")).unwrap_or_default();
    format!("(process {process}{node}, op {index})")
}

/// The JSON of a value. Long lists are cut in the middle, at any depth.
pub(crate) fn abridged(value: &Value) -> String {
    const ENDS: usize = 4;
    let text = |items: &[Value]| items.iter().map(abridged).collect::<Vec<_>>().join(",");
    match value {
        Value::Array(items) if items.len() > 3 * ENDS => {
            let (start, end) = (&items[..ENDS], &items[items.len() - ENDS..]);
            let hidden = items.len() - 2 * ENDS;
            format!("[{},… {hidden} more …,{}]", text(start), text(end))
        }
        Value::Array(items) => format!("[{}]", text(items)),
        Value::Object(fields) => {
            let field =
                |(name, it): (&String, _)| format!("{}:{}", Value::from(&**name), abridged(it));
            let fields: Vec<String> = fields.iter().map(field).collect();
            format!("{{{}}}", fields.join(","))
        }
        _ => value.to_string(),
    }
}
