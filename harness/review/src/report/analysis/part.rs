//! A part of a history that is in memory. Most of its operations are only counted, so their text is made on demand.

use std::borrow::Cow;

use ordeal_checker::history::{History, Process, ValueId};
use serde::{Serialize, Serializer};
use serde_json::Value;

use super::operation::{Line, Operation, Sample};

#[derive(Clone, Copy)]
pub(crate) struct Part<'a> {
    pub history: &'a History,
    /// By row: the times at which the ops are drawn, if these are not the recorded ones.
    pub times: Option<&'a [u64]>,
}

/// An operation whose invocation and completion are both in one part.
pub(super) struct Rows<'a> {
    pub part: &'a Part<'a>,
    pub invoked: usize,
    pub completed: usize,
}

impl<'a> Part<'a> {
    pub(super) fn recorded(history: &'a History) -> Self {
        Part {
            history,
            times: None,
        }
    }

    pub(super) fn time(&self, row: usize) -> u64 {
        self.times
            .map_or_else(|| self.history.row(row).time, |times| times[row])
    }

    pub(super) fn line(&self, row: usize) -> Line<'a> {
        let op = self.history.row(row);
        let mut line = Line {
            index: self.history.index(row),
            time: self.time(row),
            process: op.process,
            type_: op.type_,
            f: op.f.into(),
            key: self.json(op.key),
            value: self.json(op.value),
            error: self.history.error(row),
            node: self.node(row).map(Cow::into_owned),
        };

        // The other times of a fault are on the history's clock. If that is not the page's, the fault begins with its line.
        if op.process == Process::Nemesis
            && line.time != op.time
            && let Value::Object(mut fields) = self.history.values().value(op.value)
        {
            fields.retain(|name, _| !["began_ns", "at_ns"].contains(&name.as_str()));
            line.value = Value::Object(fields).to_string().into();
        }
        line
    }

    /// Empty for null.
    fn json(&self, id: ValueId) -> Cow<'a, str> {
        if id.is_null() {
            Cow::default()
        } else {
            self.history.values().json(id)
        }
    }

    fn node(&self, row: usize) -> Option<Cow<'a, str>> {
        self.history
            .node(row)
            .map(|id| self.history.values().name(id))
    }
}

impl<'a> Rows<'a> {
    pub(super) fn sample(&self) -> Sample<'a> {
        let Rows {
            part,
            invoked,
            completed,
        } = *self;
        let completion = part.history.row(completed);
        // A client that follows the leader can get its answer from a different node.
        let node = part.node(completed).or_else(|| part.node(invoked));
        Sample {
            start_ns: part.time(invoked),
            end_ns: Some(part.time(completed)),
            outcome: completion.type_,
            f: completion.f.into(),
            node: node.unwrap_or_default(),
            error: part.history.error(completed).unwrap_or_default().into(),
        }
        .clipped()
    }
}

impl Serialize for Rows<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut operation = Operation::invoke(&self.part.line(self.invoked));
        operation.complete(&self.part.line(self.completed));
        operation.serialize(serializer)
    }
}
