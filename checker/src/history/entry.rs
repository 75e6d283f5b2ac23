//! The operations of a history's clients, each with its argument and its answer.

use super::{Call, History, Outcome, Process, ValueId};

/// A client's operation, from its invocation to its completion.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Entry<'a> {
    pub(crate) process: u32,
    pub(crate) f: &'a str,
    pub(crate) key: ValueId,
    pub(crate) argument: ValueId,
    /// Null unless the operation is known to have happened.
    pub(crate) answer: ValueId,
    pub(crate) outcome: Outcome,
    /// The row of the invocation.
    pub(crate) invoked: u32,
    /// The row at which the operation had certainly taken effect: [`Call::OPEN`] unless it is
    /// known to have happened.
    pub(crate) ended: u32,
    /// The row of the completion, whatever the outcome, or [`Call::OPEN`].
    pub(crate) completion: u32,
}

impl Entry<'_> {
    pub(crate) fn is_ok(&self) -> bool {
        self.outcome == Outcome::Ok
    }

    pub(crate) fn may_have_happened(&self) -> bool {
        self.outcome != Outcome::Fail
    }

    /// The row of the completion, whatever the outcome.
    pub(crate) fn completed(&self) -> Option<usize> {
        (self.completion != Call::OPEN).then_some(self.completion as usize)
    }

    /// The rows to show: the invocation, and the completion if the outcome or an answer is known.
    pub(crate) fn rows(&self) -> impl Iterator<Item = u32> + use<> {
        let completed = self
            .completed()
            .filter(|_| self.outcome != Outcome::Info || self.ended != Call::OPEN);
        std::iter::once(self.invoked).chain(completed.map(|row| row as u32))
    }
}

/// The operations of a history's clients, in the order of their invocations.
///
/// # Errors
/// If the history is malformed.
pub(crate) fn entries(history: &History) -> Result<Vec<Entry<'_>>, String> {
    let calls = history.calls()?;
    let entry = |call: &Call| {
        let row = history.row(call.invoke as usize);
        let Process::Client(process) = row.process else {
            return None;
        };
        let outcome = call.outcome(history);
        let (ended, answer) = match outcome {
            Outcome::Ok => (call.complete, history.row(call.complete as usize).value),
            Outcome::Fail | Outcome::Info => (Call::OPEN, ValueId::NULL),
        };
        Some(Entry {
            process,
            f: row.f,
            key: row.key,
            argument: row.value,
            answer,
            outcome,
            invoked: call.invoke,
            ended,
            completion: call.complete,
        })
    };
    let mut entries = Vec::with_capacity(calls.len());
    entries.extend(calls.iter().filter_map(entry));
    Ok(entries)
}
