//! What it means that a record leaves a field empty. Go and Protocol Buffers leave out whatever is false.

use serde_json::Value;

use super::super::statements::Meaning;
use super::{Answer, Cell, Decider, Kind, Outcomes, Role, Signal, Source};

impl<'a> Decider<'a> {
    /// A field that is empty in a record without any trouble, where that may have a meaning.
    pub(super) fn omission(&self) -> Option<Signal<'a>> {
        let is_proven = self.shape.has_read() || self.has(Signal::affirms);
        // Python's `TimeoutError` has no text.
        let is_empty_error = |it: &Signal| {
            *it.value == "" && !it.is_stated() && !self.usage.fillers.contains(&it.field)
        };
        if self.usage.has_null_error
            && !is_proven
            && let Some(error) = self.find(is_empty_error)
        {
            return Some(error.by_default(Outcomes::OK | Outcomes::UNKNOWN));
        }
        let mut fields = self.layout.roles.iter().enumerate();
        fields.find_map(|(field, role)| {
            let role = role.filter(|_| !self.has(|it| it.field == field))?;
            let usual = self.without(field, role, is_proven)?;
            let entry = |empty| self.layout.entry_in(self.operation, field, empty);
            let (outcomes, source) = match entry(&Cell::Null).or(entry(&Cell::Text(""))) {
                Some((_, Meaning::Outcome(outcome))) => (*outcome, Source::Stated),
                _ => (usual, Source::Usual),
            };
            (outcomes != Outcomes::OK).then_some(Signal {
                field,
                role,
                value: &Value::Null,
                outcomes,
                source,
            })
        })
    }

    /// The outcomes that the lack of a field allows, unless the mapping gives it a meaning. None if it can have none.
    fn without(&self, field: usize, role: Role, is_proven: bool) -> Option<Outcomes> {
        let (usage, shape, is_usual) = (self.usage, self.shape, self.is_usual(field));
        let (is_read, is_conditional) = (shape.kind == Kind::Read, shape.kind.is_conditional());
        let is_usual_for_writes = || {
            let mut users = usage.affirmed.iter().filter(|it| it.0.1 == field);
            !is_read && users.any(|it| *it.1 == Kind::Other)
        };
        let has_output = usage.has_output_of_reads || usage.has_output_of_writes;
        let found_null = is_read && shape.answer == Answer::Null;
        let may_find_none = (is_read && !shape.has_read()) || shape.kind == Kind::Delete;
        let is_empty = role.tells_outcome()
            || role == Role::Version
            || (role == Role::Output && !shape.has_output);
        Some(match role {
            Role::Ok | Role::Status if !is_proven && (is_usual || is_usual_for_writes()) => {
                Outcomes::ANY
            }
            Role::Ok if is_usual && is_conditional => Outcomes::ANY,
            Role::Applied if is_usual && !is_read => Outcomes::ANY,
            Role::Version if shape.has_version || !is_conditional => return None,
            _ if self.may_be_silent_refusal(field, role) => Outcomes::ANY,
            Role::Found if is_usual && found_null => Outcomes::OK,
            Role::Found if is_usual && may_find_none => Outcomes::OK | Outcomes::ABSENT,
            Role::Output if shape.has_read() && !has_output => Outcomes::OK | Outcomes::ABSENT,
            Role::Outcome if is_usual && (is_conditional || !(is_read || is_proven)) => {
                Outcomes::ANY
            }
            Role::Output if is_usual && !is_read && !shape.has_output => Outcomes::ANY,
            // These only count if the mapping gives them a meaning.
            Role::Output | Role::Value if found_null => Outcomes::OK,
            Role::Outcome if !shape.has_read() && (is_usual || !is_read) => Outcomes::OK,
            _ if is_empty && self.has_own_entry(field, &Cell::Null) => Outcomes::OK,
            _ => return None,
        })
    }

    /// True if a `cas` lacks its flag, or the answer, the receipt or the version that other writes have,
    /// and the file shows refusals in no other way.
    fn may_be_silent_refusal(&self, field: usize, role: Role) -> bool {
        let is_expected = match role {
            Role::Applied => true,
            Role::Outcome => self.usage.receipts.contains(&field),
            Role::Version => self.usage.has_new_versions,
            Role::Output => self.usage.has_output_of_writes,
            _ => false,
        };
        is_expected
            && self.shape.kind == Kind::Cas
            && !(self.shape.has_output || self.shape.has_version)
            && !self.usage.functions[usize::from(self.shape.f)].has_mismatch
            && self.condition().is_none()
    }
}
