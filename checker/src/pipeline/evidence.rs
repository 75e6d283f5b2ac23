//! A valid verdict needs evidence: a system that does nothing violates nothing.
//!
//! Some operation must have succeeded, and if the model has reads, one of them must have returned
//! something that was written. The search ends at the first such read.

use serde_json::Value;

use crate::history::{Extent, History, Process, Type};
use crate::model::confirmation::is_data;
use crate::model::custom::Call;
use crate::model::definition::Custom;
use crate::model::{Model, Operation};
use crate::report::{Report, Verdict};

/// What a history shows, or the parts of one that were added so far.
#[derive(Default)]
pub(crate) struct Evidence {
    all: Counts,
    reads: Counts,
    writes: Counts,
    /// True if a read returned something that was written.
    has_read: bool,
}

/// Numbers of ops by their type.
#[derive(Default)]
struct Counts {
    invoked: u64,
    ok: u64,
    failed: u64,
}

impl Counts {
    fn add(&mut self, type_: Type) {
        match type_ {
            Type::Invoke => self.invoked += 1,
            Type::Ok => self.ok += 1,
            Type::Fail => self.failed += 1,
            Type::Info => {}
        }
    }

    fn outcomes(&self) -> String {
        let unknown = self.invoked.saturating_sub(self.ok + self.failed);
        format!("{} failed, {unknown} of unknown outcome", self.failed)
    }
}

/// Withdraws a valid verdict on a whole history that has no evidence.
pub(super) fn require(model: &Model, history: &History, initial: &Value, report: &mut Report) {
    if history.extent == Extent::Whole && report.verdict == Verdict::Valid {
        let mut evidence = Evidence::default();
        evidence.add(model, history, initial);
        evidence.apply(model, report);
    }
}

impl Evidence {
    /// Looks at a history until there is enough evidence.
    pub(crate) fn add(&mut self, model: &Model, history: &History, initial: &Value) {
        if let Some(custom) = model.custom() {
            return self.add_custom(custom, history);
        }
        let operations = model.operations_of(history);
        let has_reads = model.operations.iter().any(Operation::is_read);
        let has_writes = operations.iter().flatten().any(|it| it.may_write());
        for (row, op) in history.rows().enumerate() {
            if self.has_read && (!has_writes || self.writes.ok > 0) {
                return;
            }
            if op.process == Process::Nemesis {
                continue;
            }
            self.all.add(op.type_);
            self.has_read |= op.type_ == Type::Ok && !has_reads;
            let Some(operation) = operations[history.function_of(row)] else {
                continue;
            };
            if operation.is_read() {
                self.reads.add(op.type_);
                self.has_read = self.has_read
                    || (op.type_ == Type::Ok
                        && operation.shows_a_write(&history.value_at(row), initial));
            }
            if operation.may_write() {
                self.writes.add(op.type_);
            }
        }
    }

    /// Looks at the history of a custom model until there is enough evidence. A check of the whole
    /// history declares no writes, so every operation with an argument counts as one.
    fn add_custom(&mut self, custom: Custom<'_>, history: &History) {
        for &call in history.calls().unwrap_or_default().iter() {
            if self.has_read && self.writes.ok > 0 {
                return;
            }
            let call = Call::new(history, call);
            let pending = Call {
                outcome: Type::Info,
                result: None,
                error: None,
                end: None,
                end_ns: None,
                ..call.clone()
            };
            let is_write = match custom {
                Custom::Sequential(steps) => {
                    matches!(steps.decode(pending), Ok(Some(input)) if !input.is_read_only)
                }
                Custom::Inspection(_) => !call.value.is_null(),
            };
            let own = if is_write {
                &mut self.writes
            } else {
                &mut self.reads
            };
            for counts in [&mut self.all, own] {
                counts.add(Type::Invoke);
                counts.add(call.outcome);
            }
            let is_informative = |error: String| custom.definition().is_informative(&error);
            self.has_read |= match &call.result {
                None => call.outcome == Type::Fail && call.error.is_some_and(is_informative),
                Some(answer) if is_write => {
                    *answer != call.value && (is_data(answer) || *answer == false)
                }
                Some(_) => true,
            };
        }
    }

    /// Withdraws a valid verdict that has no evidence.
    pub(crate) fn apply(&self, model: &Model, report: &mut Report) {
        let (all, reads, writes) = (&self.all, &self.reads, &self.writes);
        let missing = if report.verdict != Verdict::Valid || all.invoked == 0 {
            return;
        } else if all.ok == 0 {
            format!("no operation succeeded ({})", all.outcomes())
        } else if writes.invoked > 0 && writes.ok == 0 && writes.failed == writes.invoked {
            format!("nothing was written ({})", writes.outcomes())
        } else if self.has_read || (model.custom().is_some() && reads.invoked == 0) {
            // A user's model may need no reads, like a lock.
            return;
        } else if reads.invoked == 0 {
            let names = model.operations.iter().filter(|it| it.is_read());
            let names: Vec<&str> = names.map(|it| it.names[0]).collect();
            format!("nothing was ever read (no {})", names.join(" or "))
        } else if reads.ok == 0 {
            format!("no read succeeded ({})", reads.outcomes())
        } else {
            "no read returned anything that was written".to_owned()
        };
        report.lacks_evidence(&missing);
    }
}
