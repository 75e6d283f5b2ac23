//! Writes with a condition that the model does not know. To ignore it could hide a violation, or invent one.

use std::collections::BTreeSet;

use hashbrown::HashSet;
use serde_json::json;

use super::Mapper;
use super::accesses::is_explained;
use super::cell::Cell;
use super::layout::{Cells, Layout};
use super::names::{Kind, Role, is_write};
use super::outcomes::{Basis, Decision};
use super::statements::{Meaning, PUT_IF_ABSENT, WITH, is_about};
use super::suspects::PROOFS_MIN;
use crate::history::ambiguity::{Outcomes, field_lines};
use crate::history::{History, Subject, Type, Unexpected};

impl Layout {
    /// An entry of the mapping for a field that tells refusals by its absence, if the whole file lacks that field.
    fn missing_flag(&self) -> Option<&String> {
        let flags = self
            .mapping
            .fields
            .iter()
            .filter(|it| it.role == Role::Applied);
        let is_omission = |(value, meaning): &(String, Meaning)| {
            value == "null" && *meaning == Meaning::Outcome(Outcomes::MISMATCH)
        };
        let omissions = self
            .mapping
            .outcomes
            .iter()
            .filter(|it| it.1.iter().any(is_omission));
        let mut entries = flags.map(|it| &it.name).chain(omissions.map(|it| &it.0));
        entries.find(|entry| !self.names.iter().any(|field| is_about(entry, field)))
    }

    /// `set with mode` or `set with mode=NX`, if the mapping tells such operations apart and the record has that field.
    pub(super) fn variant_name(&self, operation: &str, cells: &Cells) -> Option<String> {
        let mut own = self.mapping.variants().filter(|it| it.0 == operation);
        own.find_map(|(_, field)| {
            let (_, cell) = cells.iter().find(|it| self.names[it.0] == field)?;
            let any = format!("{operation}{WITH}{field}");
            let exact = format!("{any}={}", cell.name());
            let is_named = |name: &str| self.mapping.renamed(name) != name;
            let is_set = !matches!(cell, Cell::Null | Cell::Text("") | Cell::Boolean(false));
            if is_named(&exact) {
                return Some(exact);
            }
            is_set.then(|| if is_named(&any) { any } else { exact })
        })
    }
}

impl Mapper {
    pub(super) fn settle_conditions(
        &self,
        history: &mut History,
        decisions: &[Decision],
    ) -> Result<(), Unexpected> {
        if history.origin().is_free_form {
            for subject in self.options(history) {
                history.leave_open(subject);
            }
        }
        let conditions = self
            .layout
            .mapping
            .outcomes_of(self.layout.field(Role::Old).unwrap_or_default());
        let ordinary = conditions
            .iter()
            .filter(|it| it.1 == Meaning::Outcome(Outcomes::OK));
        history
            .origin_mut()
            .plain_answers
            .extend(ordinary.map(|it| it.0.clone()));
        let mut endings = self.endings.distinct.iter().zip(decisions);
        let has_assumed_condition = endings.any(|(ending, decision)| {
            self.kinds[usize::from(ending.shape.f)].is_conditional()
                && matches!(decision.basis, Basis::Assumed | Basis::Affirmed)
        });
        if let Some(field) = self.layout.missing_flag().filter(|_| has_assumed_condition) {
            let what = format!(
                "the mapping's entry {field:?}, whose field no record has (it is misspelt, or no condition ever held),"
            );
            history.leave_open(Subject::Unread(what, Vec::new()));
        }
        if decisions.iter().any(|it| it.refusal.is_some()) {
            self.settle_refusals(history, decisions)?;
        }
        Ok(())
    }

    pub(super) fn is_write(&self, operation: &str) -> bool {
        is_write(self.layout.mapping.renamed(operation))
    }

    /// The invocation of each operation, and whether it has succeeded.
    pub(super) fn invocations(&self, history: &History) -> impl Iterator<Item = (usize, bool)> {
        let refused = history.values().find(&false.into());
        self.endings.rows.iter().map(move |&(row, _)| {
            let op = history.row(row as usize);
            (
                self.clients.invocation(row) as usize,
                op.type_ == Type::Ok && Some(op.value) != refused,
            )
        })
    }

    /// The unknown fields that some successful writes have and others lack, and that no read has, such as `ttl` or `If-Match`.
    fn options(&self, history: &History) -> Vec<Subject> {
        let option = |field: &str| {
            let column = history.ignored_column(field);
            let mut counts = vec![[0; 2]; self.kinds.len()];
            for (row, is_ok) in self.invocations(history) {
                let (f, is_set) = (
                    history.function_of(row),
                    !history.values().is_zero(column[row]),
                );
                if is_set && self.kinds[f] == Kind::Read {
                    return None;
                }
                counts[f][usize::from(is_set)] += usize::from(is_ok);
            }
            let mut operations = history.functions().iter().zip(counts);
            let (f, _) = operations
                .find(|(f, [unset, set])| self.is_write(f) && *unset >= PROOFS_MIN && *set > 0)?;
            let variant = |it| json!({"operations": {format!("{f}{WITH}{field}"): it}});
            let mut lines = field_lines(field, &["ignore"]);
            lines.extend([PUT_IF_ABSENT, "cas"].map(variant));
            let what = format!(
                "the field {field:?}, which only some {f:?} have (in a mapping, write `{f}{WITH}{field}: {PUT_IF_ABSENT}` or `cas` \
                 under `operations`, or `{field}: ignore` under `fields`),"
            );
            Some(Subject::Unread(what, lines))
        };
        let asked: HashSet<&str> = history
            .open_rows()
            .filter(|it| it.outcomes.intersects(Outcomes::NO_EFFECT))
            .map(|it| it.field)
            .collect();
        history
            .ignored_fields()
            .filter(|it| !is_explained(it) && !asked.iter().any(|name| is_about(name, it)))
            .filter_map(option)
            .collect()
    }

    /// Turns the writes that have found no value into reads: no model has a write that needs a value.
    fn settle_refusals(
        &self,
        history: &mut History,
        decisions: &[Decision],
    ) -> Result<(), Unexpected> {
        let (mut unexplained, mut has_reads) = (BTreeSet::new(), false);
        for &(row, ending) in &self.endings.rows {
            let Some(refusal) = decisions[ending as usize].refusal else {
                continue;
            };
            let f = history.row(row as usize).f;
            match (refusal, self.is_write(f)) {
                (Outcomes::ABSENT, true) => {
                    let read = match self.kinds.iter().position(|it| *it == Kind::Read) {
                        Some(number) => number as u16,
                        None => history.try_function("read")?,
                    };
                    history.set_read_of_null(
                        [self.clients.invocation(row) as usize, row as usize],
                        read,
                    );
                    has_reads = true;
                }
                // Such as the conflict of a transaction.
                (Outcomes::MISMATCH, false) => {}
                _ => drop(unexplained.insert((refusal.names()[0], f.to_owned()))),
            }
        }
        if has_reads {
            history.note("a write that found no value is shown as a read of null".into());
        }
        if let Some((refusal, f)) = unexplained.first() {
            history.leave_open(Subject::Conditions);
            history.note(format!(
                "{f:?} can end as `{refusal}`, and its condition is unknown: in a mapping, name it `cas` or `{PUT_IF_ABSENT}`, or \
                 write `fail` to leave the condition unchecked"
            ));
        }
        Ok(())
    }
}
