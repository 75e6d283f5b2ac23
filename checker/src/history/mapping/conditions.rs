//! Writes with a condition that the model does not know. To ignore it could hide a violation, or invent one.

use std::collections::BTreeSet;

use serde_json::json;

use super::cell::{Cell, Cells};
use super::layout::Layout;
use super::names::{Kind, Role, is_write};
use super::outcomes::Decision;
use super::statements::{Entry, Meaning, PUT_IF_ABSENT, WITH, is_about};
use super::suspects::PROOFS_MIN;
use super::{Mapper, Result};
use crate::history::ambiguity::{Outcomes, field_lines};
use crate::history::{History, Subject, Type};

impl Layout {
    /// An entry of the mapping for a field that tells refusals by its absence, if the whole file lacks that field.
    fn missing_flag(&self) -> Option<&String> {
        let (fields, sections) = (self.mapping.fields.iter(), self.mapping.outcomes.iter());
        let flags = fields.filter(|it| it.role == Role::Applied);
        let omission: Entry = ("null".into(), Meaning::Outcome(Outcomes::MISMATCH));
        let omissions = sections.filter(|it| it.1.contains(&omission));
        let mut entries = flags.map(|it| &it.name).chain(omissions.map(|it| &it.0));
        entries.find(|it| self.is_missing(it))
    }

    /// `set with mode` or `set with mode=NX`, if the mapping tells such operations apart and the record has that field.
    #[inline]
    pub(super) fn variant_name(&self, operation: &str, cells: &Cells) -> Option<String> {
        self.has_variants.then_some(())?;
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
    ) -> Result<()> {
        for subject in self.options(history) {
            history.leave_open(subject);
        }
        let layout = &self.layout;
        for (value, meaning) in layout.mapping.outcomes_of(layout.field(Role::Old)) {
            if layout.has(Role::Old) && *meaning == Meaning::Outcome(Outcomes::OK) {
                history.origin_mut().plain_answers.insert(value.clone());
            }
        }
        let mut endings = self.endings.distinct.iter().zip(decisions);
        let has_assumed_condition =
            endings.any(|it| it.0.shape.kind.is_conditional() && it.1.basis.is_success());
        if let Some(field) = layout.missing_flag().filter(|_| has_assumed_condition) {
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

    /// The rows of each operation, and whether it has succeeded.
    pub(super) fn operations(&self, history: &History) -> impl Iterator<Item = ([usize; 2], bool)> {
        let refused = history.values().find(&false.into());
        self.endings.rows.iter().map(move |&(end, _)| {
            let op = history.row(end as usize);
            let is_ok = op.type_ == Type::Ok && Some(op.value) != refused;
            ([self.clients.invocation(end), end as usize], is_ok)
        })
    }

    /// The unknown fields that some successful writes have and others lack, and that no read has, such as `ttl` or `If-Match`.
    fn options(&self, history: &History) -> Vec<Subject> {
        let option = |field: &str| {
            let column = history.ignored_column(field);
            let mut counts = vec![[0; 2]; self.kinds.len()];
            for ([row, _], is_ok) in self.operations(history) {
                let f = history.function_of(row);
                let is_set = !history.values().is_zero(column[row]);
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
        let is_asked = |field: &str| {
            let mut open = history.open_rows();
            open.any(|it| it.outcomes.intersects(Outcomes::NO_EFFECT) && is_about(it.field, field))
        };
        let is_suspect = |field: &&str| history.origin().is_free_form && !is_asked(field);
        let fields = history.unexplained_fields().filter(is_suspect);
        fields.filter_map(option).collect()
    }

    /// Turns the writes that have found no value into reads: no model has a write that needs a value.
    fn settle_refusals(&self, history: &mut History, decisions: &[Decision]) -> Result<()> {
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
                    history.set_read_of_null([self.clients.invocation(row), row as usize], read);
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
