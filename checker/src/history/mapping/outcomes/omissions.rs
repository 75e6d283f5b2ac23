//! What it means that a record leaves a field empty. Go and Protocol Buffers leave out whatever is false.

use serde_json::Value;

use super::super::statements::Meaning;
use super::{Answer, Cell, Kind, Outcomes, Role, Shape, Signal, Source, Usage};

impl Usage<'_> {
    /// True if a `cas` lacks its flag, or the answer, the receipt or the version that other writes have,
    /// and the file shows refusals in no other way.
    fn may_be_silent_refusal(
        &self,
        shape: Shape,
        signals: &[Signal],
        (field, role): (usize, Role),
    ) -> bool {
        let mut functions = self.kinds.iter().zip(&self.has_output);
        let is_expected = match role {
            Role::Applied => true,
            Role::Outcome => self.receipts.contains(&field),
            Role::Version => self.has_new_versions,
            _ => functions.any(|(kind, has_output)| *has_output && *kind != Kind::Read),
        };
        is_expected
            && self.kind(shape) == Kind::Cas
            && !(shape.has_output || shape.has_version)
            && !self.has_mismatch[usize::from(shape.f)]
            && self.condition(shape, signals).is_none()
    }

    /// A field that is empty in a record without any trouble, where that may have a meaning.
    pub(super) fn omission<'v>(
        &self,
        shape: Shape,
        operation: &str,
        signals: &[Signal<'v>],
    ) -> Option<Signal<'v>> {
        let kind = self.kind(shape);
        let is_proven = self.has_read(shape) || signals.iter().any(Signal::affirms);
        // Python's `TimeoutError` has no text.
        let is_empty_error =
            |it: &&Signal| *it.value == "" && !it.is_stated() && !self.fillers.contains(&it.field);
        if let Some(error) = signals
            .iter()
            .find(is_empty_error)
            .filter(|_| self.has_null_error && !is_proven)
        {
            return Some(Signal {
                outcomes: Outcomes::OK | Outcomes::UNKNOWN,
                ..*error
            });
        }
        let mut fields = self.layout.roles.iter().enumerate();
        fields.find_map(|(field, &role)| {
            let role = role.filter(|_| signals.iter().all(|it| it.field != field))?;
            let is_usual = self.affirmed.contains(&(shape.f, field));
            let is_usual_for_writes = || {
                let mut users = self.affirmed.iter().filter(|it| it.1 == field);
                kind != Kind::Read && users.any(|it| self.kinds[usize::from(it.0)] == Kind::Other)
            };
            let outcomes = match role {
                Role::Ok | Role::Status if !is_proven && (is_usual || is_usual_for_writes()) => {
                    Outcomes::ANY
                }
                Role::Ok | Role::Applied if is_usual && kind.is_conditional() => Outcomes::ANY,
                Role::Applied if is_usual && kind != Kind::Read => Outcomes::ANY,
                Role::Version if shape.has_version || !kind.is_conditional() => return None,
                Role::Applied | Role::Version | Role::Output | Role::Outcome
                    if self.may_be_silent_refusal(shape, signals, (field, role)) =>
                {
                    Outcomes::ANY
                }
                Role::Found
                    if is_usual
                        && matches!(kind, Kind::Read | Kind::Delete)
                        && !self.has_read(shape) =>
                {
                    let is_plain = kind == Kind::Read && shape.answer == Answer::Null;
                    if is_plain {
                        Outcomes::OK
                    } else {
                        Outcomes::OK | Outcomes::ABSENT
                    }
                }
                Role::Output if self.has_read(shape) && !self.has_output.contains(&true) => {
                    Outcomes::OK | Outcomes::ABSENT
                }
                Role::Outcome
                    if is_usual
                        && (kind.is_conditional() || (kind != Kind::Read && !is_proven)) =>
                {
                    Outcomes::ANY
                }
                Role::Output if is_usual && kind != Kind::Read && !shape.has_output => {
                    Outcomes::ANY
                }
                // These only count if the mapping gives them a meaning.
                Role::Output | Role::Value
                    if kind == Kind::Read && shape.answer == Answer::Null =>
                {
                    Outcomes::OK
                }
                Role::Outcome if !self.has_read(shape) && (is_usual || kind != Kind::Read) => {
                    Outcomes::OK
                }
                _ if (role.tells_outcome()
                    || role == Role::Version
                    || (role == Role::Output && !shape.has_output))
                    && self
                        .layout
                        .mapping
                        .scoped_entry(&self.layout.names[field], operation, &Cell::Null)
                        .is_some() =>
                {
                    Outcomes::OK
                }
                _ => return None,
            };
            let stated = [Cell::Null, Cell::Text("")]
                .iter()
                .find_map(|it| self.layout.entry_in(operation, field, it));
            let (outcomes, source) = match stated {
                Some((_, Meaning::Outcome(outcome))) => (*outcome, Source::Stated),
                _ => (outcomes, Source::Usual),
            };
            let signal = Signal {
                field,
                role,
                value: &Value::Null,
                outcomes,
                source,
            };
            (!signal.is_ok()).then_some(signal)
        })
    }
}
