//! The operations of a proof in words, as they were recorded.

use super::state_space::TimedOp;
use crate::history::mapping::Kind;
use crate::history::operation::{Moment, abridged, attribution};
use crate::history::{Call, Calls, History, Op, Outcome, Type};
use crate::report::proof::ShownOperation;

/// Marks an operation that failed.
pub(super) const FAILED: &str = " (failed)";

/// An operation in words.
pub(super) struct Described {
    pub(super) call: Call,
    /// The index of the invocation.
    pub(super) index: u64,
    pub(super) text: String,
    invocation: Op,
    completion: Option<Op>,
    /// True if the outcome is known but irrelevant to the violation.
    is_weakened: bool,
}

impl Described {
    pub(super) fn new(history: &History, calls: &Calls, operation: &TimedOp) -> Self {
        let call = calls.invoked_in(operation.invoke);
        Described::of_call(
            history,
            call.expect("an operation is a call"),
            operation.is_open(),
        )
    }

    /// `is_open` is true if the proof does not need its end.
    pub(super) fn of_call(history: &History, call: Call, is_open: bool) -> Self {
        let invocation = history.shown_op(call.invoke as usize);
        let completion = match call.completion() {
            Some(row) => Some(history.shown_op(row)),
            None => history
                .later_completion(call.invoke as usize)
                .map(|it| it.1),
        };
        let mut text = invocation.f.clone();
        let argument = abridged(&invocation.value);
        if !invocation.value.is_null() {
            text = format!("{text} {argument}");
        }
        let succeeded = completion.as_ref().filter(|it| it.type_ == Type::Ok);
        if let Some(Op { value, .. }) = succeeded {
            let answer = abridged(value);
            if invocation.value.is_null() || answer != argument {
                text = format!("{text} → {answer}");
            }
            let is_cleared = call
                .completion()
                .is_some_and(|it| history.row(it).value.is_null());
            if is_cleared
                && !value.is_null()
                && *value != ""
                && Kind::of(&invocation.f) == Kind::Read
            {
                text.push_str(" (taken as no value)");
            }
        } else if call.outcome(history) == Outcome::Fail {
            text.push_str(FAILED);
        }
        Described {
            call,
            index: invocation.index,
            text,
            is_weakened: is_open && succeeded.is_some(),
            invocation,
            completion,
        }
    }

    pub(super) fn rows(&self) -> impl Iterator<Item = usize> + use<> {
        std::iter::once(self.call.invoke as usize).chain(self.call.completion())
    }

    pub(super) fn has_known_outcome(&self) -> bool {
        self.completion
            .as_ref()
            .is_some_and(|it| it.type_ != Type::Info)
    }

    /// "read → 5 (process 2 on n1, op 7)"
    pub(super) fn attributed(&self) -> String {
        // The node that has answered may be another than the one that was called.
        let mut ops = self.completion.iter().chain([&self.invocation]);
        let node = ops.find_map(|op| op.node.as_deref());
        format!(
            "{} {}",
            self.text,
            attribution(self.invocation.process, node, self.index)
        )
    }

    /// "add 5, acknowledged at 8.31 s, is missing from every later read"
    pub(super) fn acknowledged(&self, fate: &str) -> String {
        let end = self.completion.as_ref().unwrap_or(&self.invocation);
        // Without a clock, the time is the number of the op, or 0.
        let when = match end.time {
            0..10_000_000 => format!("by op {}", end.index),
            time_ns => format!("at {:.2} s", time_ns as f64 / 1e9),
        };
        format!("{}, acknowledged {when}, {fate}", self.text)
    }

    /// True if the other operation repeats this one, with no other shown operation in between.
    /// `rows` are the sorted rows of all shown operations.
    pub(super) fn is_repeated_by(&self, other: &Described, rows: &[usize]) -> bool {
        let is_plain = |it: &Described| it.has_known_outcome() && !it.is_weakened;
        let end = self.call.complete as usize;
        let start = other.call.invoke as usize;
        (self.invocation.process, &self.text) == (other.invocation.process, &other.text)
            && is_plain(self)
            && is_plain(other)
            && rows.partition_point(|&row| row <= end) == rows.partition_point(|&row| row < start)
    }

    pub(super) fn data(&self) -> ShownOperation {
        ShownOperation {
            index: self.index,
            text: self.text.clone(),
            weakened: self.is_weakened,
        }
    }
}

/// Describes an operation that a process ran once, or several times in a row.
pub(super) fn line(repeats: &[Described]) -> String {
    let (first, last) = (&repeats[0], &repeats[repeats.len() - 1]);
    let times = match repeats.len() {
        1 => String::new(),
        times => format!(", {times} times"),
    };
    let index = first.index;
    let span = match last.completion.as_ref().map(|it| it.index) {
        Some(end) if last.has_known_outcome() => format!("from op {index} to op {end}"),
        Some(end) => format!("invoked at op {index}, outcome unknown since op {end}"),
        None => format!("invoked at op {index}, never completed"),
    };
    let note = if first.is_weakened {
        " (when it ended does not matter)"
    } else {
        ""
    };
    let (process, text) = (first.invocation.process, &first.text);
    let clock = Moment::of(&first.invocation).times_until(last.completion.as_ref().map(Moment::of));
    format!("process {process}: {text}{times}, {span}{clock}{note}")
}
