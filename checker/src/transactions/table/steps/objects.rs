//! The operations of single registers, as transactions.
//!
//! A write of unknown outcome may have *conditions*: a `cas` needs its old value, and a write follows the
//! earlier operations of its process, even if that went on. A table only has them for committed
//! transactions. So they are kept if the write must have happened or is assumed to, and left out
//! otherwise, which can only hide violations.

use hashbrown::{HashMap, HashSet};

use super::{Step, Steps};
use crate::history::entry::Entry;
use crate::history::{History, Outcome};
use crate::model::options::{Level, Options};
use crate::model::predicate::{Key, Predicate};
use crate::objects::cell::{Cell, Change, Condition};
use crate::objects::{Observed, Specification};
use crate::transactions::table::{Header, Status};

/// Whether some operations of unknown outcome happened, by the rows of their invocations.
pub(crate) type Assumed = HashMap<u32, bool>;

impl Steps<'_> {
    /// Adds an operation. That it found any value but one is a miss, which only a search can use.
    pub(super) fn add_operation(
        &mut self,
        history: &History,
        entry: &Entry,
        mut header: Header,
        options: &Options,
    ) -> Result<(), String> {
        let register = Cell {
            failed_cas_differs: options.failed_cas_differs,
            ..Cell::default()
        };
        let call = Observed::of(history, entry);
        let index = || history.index(entry.invoked as usize);
        let op = register
            .decode(&call)
            .map_err(|_| format!("op {} is not understood", index()))?;
        let key = self.number(Key::new(&history.values().value(entry.key)));
        let (condition, mut change) = op.unwrap_or((Condition::Any, Change::Keep));
        let mut steps = Vec::new();
        match condition {
            Condition::Is(value) => steps.push(Step::Read(key, value)),
            Condition::IsNot(value) if options.transactions.level != Level::Causal => {
                steps.push(Step::Differs(self.predicates.len() as u32, key));
                self.predicates.push(Predicate::equal(&value));
                header.status = Status::Committed;
            }
            _ => {}
        }
        // A read of what it would have written is an aborted read.
        if header.status == Status::Aborted
            && let Ok(Some((_, attempt))) = register.decode(&Observed {
                outcome: Outcome::Info,
                ..call
            })
        {
            change = attempt;
        }
        if let Change::Set(value) = change {
            let written = &mut self.registers[key as usize].written;
            written.extend(entry.may_have_happened().then(|| value.clone()));
            steps.push(Step::Write(key, value));
        }
        self.txns.push((header, steps));
        Ok(())
    }

    /// Commits the writes of unknown outcome that have conditions, if they alone explain a read or are
    /// assumed to have happened. Leaves out the conditions of the others.
    pub(super) fn settle_unknown(
        &mut self,
        history: &History,
        options: &Options,
        assumed: &Assumed,
    ) {
        // For a session guarantee, a client that times out and goes on has no order to keep.
        let has_order = options.transactions.level != Level::Causal
            || options.model.level_name == Some(Level::Causal.name());
        let (mut last, mut unknown) = (HashMap::new(), Vec::new());
        for (at, (header, steps)) in self.txns.iter_mut().enumerate() {
            let process = history.process_column()[header.invoked as usize];
            if header.status == Status::Committed {
                last.insert(process, at);
            } else if header.status == Status::Unknown && !steps.is_empty() {
                if let Some(&before) = last
                    .get(&process)
                    .filter(|_| has_order && process != header.process)
                {
                    steps.insert(steps.len() - 1, Step::Follows(before));
                }
                unknown.extend((steps.len() > 1).then_some(at));
                if assumed.contains_key(&header.invoked) {
                    header.status = Status::Committed;
                }
            }
        }
        if unknown.is_empty() {
            return;
        }
        self.commit_only_sources(&unknown);
        self.unsettled = self.observable(&unknown);
        for at in unknown {
            let (header, steps) = &mut self.txns[at];
            if header.status != Status::Committed {
                steps.retain(|it| matches!(it, Step::Write(..)));
            } else if let [.., Step::Follows(before), _] = steps[..]
                && !matches!(self.txns[before].1.last(), Some(Step::Precedes(_)))
            {
                self.txns[before].1.push(Step::Precedes(before));
            }
        }
    }

    fn commit_only_sources(&mut self, unknown: &[usize]) {
        let mut counts = HashMap::new();
        for (key, register) in (0_u32..).zip(&self.registers) {
            for value in register.values() {
                *counts.entry((key, value)).or_insert(0) += 1;
            }
        }
        let mut sources = HashMap::new();
        for &at in unknown {
            if let Some(Step::Write(key, value)) = self.txns[at].1.last()
                && counts[&(*key, value)] == 1
            {
                sources.insert((*key, value.clone()), at);
            }
        }
        drop(counts);
        let mut committed: Vec<usize> = (0..self.txns.len()).collect();
        committed.retain(|&it| self.txns[it].0.status == Status::Committed);
        while let Some(at) = committed.pop() {
            if let Some(Step::Read(key, value)) = self.txns[at].1.first()
                && let Some(writer) = sources.remove(&(*key, value.clone()))
            {
                self.txns[writer].0.status = Status::Committed;
                committed.push(writer);
            }
        }
    }

    /// The rows of those that are still unknown, and whose writes a committed operation may have seen.
    fn observable(&self, unknown: &[usize]) -> Vec<u32> {
        let committed = self
            .txns
            .iter()
            .filter(|it| it.0.status == Status::Committed);
        let seen = committed.filter_map(|it| match it.1.first()? {
            Step::Read(key, value) => Some((*key, Some(value))),
            Step::Differs(_, key) => Some((*key, None)),
            _ => None,
        });
        let seen: HashSet<_> = seen.collect();
        let rows = unknown.iter().filter_map(|&at| {
            let (header, steps) = &self.txns[at];
            let Step::Write(key, value) = steps.last()? else {
                return None;
            };
            let is_seen = seen.contains(&(*key, Some(value))) || seen.contains(&(*key, None));
            (header.status == Status::Unknown && is_seen).then_some(header.invoked)
        });
        rows.collect()
    }
}
