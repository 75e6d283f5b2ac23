//! A `cas` that expects a version, such as an `ETag`. The models compare values, so each version is replaced by its value.

use hashbrown::{HashMap, HashSet};
use serde_json::{Value, json};

use super::Mapper;
use super::accesses::is_explained;
use super::names::{Kind, Role};
use super::suspects::SAMPLE;
use crate::history::ambiguity::{Outcomes, field_lines};
use crate::history::{History, Subject, Type, Unexpected, ValueId};

/// What the answers show about versions.
#[derive(Default)]
struct Versions {
    /// By key and version.
    values: HashMap<(ValueId, Value), Value>,
    /// The keys on which comparing values may differ from comparing versions.
    unclear: HashSet<ValueId>,
    /// The reason for the first of them.
    reason: Option<String>,
}

impl Versions {
    fn give_up(&mut self, history: &History, row: usize, why: &str) {
        self.unclear.insert(history.row(row).key);
        self.reason
            .get_or_insert_with(|| format!("{why} ({})", history.place(row)));
    }
}

/// A write or a `cas`.
struct Change {
    rows: [usize; 2],
    key: ValueId,
    /// Null unless it expects a version.
    expected: Value,
    new: Value,
    may_have_written: bool,
}

impl Mapper {
    pub(super) fn settle_versions(&self, history: &mut History) -> Result<(), Unexpected> {
        if self.layout.has(Role::Version) {
            return self.replace_versions(history);
        } else if let Some(subject) = self
            .unknown_versions(history)
            .or_else(|| self.suspect_versions(history))
        {
            history.leave_open(subject);
        }
        Ok(())
    }

    /// A function that the file lacks has been added for reads.
    fn kind(&self, history: &History, row: usize) -> Kind {
        self.kinds
            .get(history.function_of(row))
            .copied()
            .unwrap_or(Kind::Read)
    }

    fn changes(&self, history: &History) -> impl Iterator<Item = Change> {
        let open = history
            .open_rows()
            .filter(|it| !it.outcomes.is_within(Outcomes::NO_EFFECT));
        let open: HashSet<usize> = open.map(|it| it.row).collect();
        self.invocations(history)
            .zip(&self.endings.rows)
            .filter_map(move |((row, is_ok), &(end, _))| {
                let (op, end) = (history.row(row), end as usize);
                let [expected, new] = match self.kind(history, row) {
                    Kind::Cas => history.values().pair(op.value)?,
                    Kind::Other if self.is_write(op.f) => {
                        [Value::Null, history.values().value(op.value)]
                    }
                    _ => return None,
                };
                let may_have_written =
                    is_ok || history.row(end).type_ == Type::Info || open.contains(&end);
                Some(Change {
                    rows: [row, end],
                    key: op.key,
                    expected,
                    new,
                    may_have_written,
                })
            })
    }

    /// Each version of a key must have one value, and each value one version.
    fn learn_versions(&self, history: &History, changes: &[Change]) -> Versions {
        let effective = || changes.iter().filter(|it| it.may_have_written);
        let written: HashMap<usize, &Value> = effective().map(|it| (it.rows[1], &it.new)).collect();
        let (mut known, mut of_values) = (Versions::default(), HashMap::new());
        for (row, version) in self.versions.iter().map(|it| (it.0 as usize, &it.1)) {
            let op = history.row(row);
            let value = match (op.type_, written.get(&row)) {
                (Type::Ok, Some(&new)) => new.clone(),
                (Type::Ok, None)
                    if self.kind(history, row) == Kind::Read && !op.value.is_null() =>
                {
                    history.values().value(op.value)
                }
                _ => continue,
            };
            if *known
                .values
                .entry((op.key, version.clone()))
                .or_insert(value.clone())
                != value
            {
                known.give_up(history, row, "a version has two values");
            } else if *of_values.entry((op.key, value)).or_insert(version) != version {
                known.give_up(history, row, "a value has two versions");
            }
        }
        let mut seen = HashSet::new();
        for Change {
            rows: [row, _],
            key,
            expected,
            new,
            ..
        } in effective()
        {
            if !new.is_null() && !seen.insert((key, new)) {
                known.give_up(history, *row, "a value is written twice");
            } else if !expected.is_null() && !known.values.contains_key(&(*key, expected.clone())) {
                known.give_up(history, *row, &format!("no answer has the version {expected}, so its value is unknown; only a placeholder for no value may be mapped to `empty`"));
            }
        }
        known
    }

    fn replace_versions(&self, history: &mut History) -> Result<(), Unexpected> {
        let changes: Vec<Change> = self.changes(history).collect();
        let (known, mut is_weakened) = (self.learn_versions(history, &changes), false);
        for change in changes.into_iter().filter(|it| !it.expected.is_null()) {
            let [invocation, completion] = change.rows;
            let argument = if known.unclear.contains(&change.key) {
                // A plain write allows whatever the `cas` does.
                is_weakened = true;
                let write = match history.functions().iter().position(|f| self.is_write(f)) {
                    Some(number) => number as u16,
                    None => history.try_function("write")?,
                };
                history.set_function(invocation, write);
                history.set_function(completion, write);
                let [argument, answer] = change.rows.map(|it| history.row(it).value);
                if !change.may_have_written {
                    history.set_type(completion, Type::Fail);
                } else if ![argument, ValueId::NULL].contains(&answer)
                    && history.values().value(answer) != true
                {
                    // An answer such as 0 may be a refusal.
                    history.set_type(completion, Type::Info);
                }
                history.set_value(completion, argument);
                change.new
            } else {
                // An unknown version equals no value.
                let unknown = json!({"version": change.expected});
                json!([
                    known
                        .values
                        .get(&(change.key, change.expected))
                        .unwrap_or(&unknown),
                    change.new
                ])
            };
            let argument = history.values_mut().intern(&argument);
            if history.row(completion).value == history.row(invocation).value {
                history.set_value(completion, argument);
            }
            history.set_value(invocation, argument);
        }
        if let Some(reason) = known.reason.filter(|_| is_weakened) {
            history.leave_open(Subject::Conditions);
            history.note(format!(
                "on some keys, each cas was checked as a plain write: {reason}"
            ));
        }
        Ok(())
    }

    /// An unknown field that has most of what the `cas` operations expect, and more of it than was written.
    fn unknown_versions(&self, history: &History) -> Option<Subject> {
        let mut fields = history
            .ignored_fields()
            .filter(|it| !is_explained(it))
            .peekable();
        if !history.origin().is_free_form
            || !self.kinds.contains(&Kind::Cas)
            || fields.peek().is_none()
        {
            return None;
        }
        let (mut written, mut expected) = (HashSet::new(), HashSet::new());
        for change in self.changes(history).take(SAMPLE) {
            let value = history.values().find(&change.expected);
            if !change.expected.is_null() && value.is_none_or(|it| !history.values().is_zero(it)) {
                expected.insert((change.key, change.expected));
            }
            written.insert((change.key, change.new));
        }
        let least = expected
            .intersection(&written)
            .count()
            .max(expected.len() / 2);
        if least == expected.len() {
            return None;
        }
        let ids = expected
            .iter()
            .filter_map(|(key, value)| Some((*key, history.values().find(value)?)));
        let expected: HashSet<(ValueId, ValueId)> = ids.collect();
        let field = fields.find(|field| {
            let cells = history
                .key_column()
                .iter()
                .copied()
                .zip(history.ignored_column(field));
            cells
                .filter(|it| expected.contains(it))
                .collect::<HashSet<_>>()
                .len()
                > least
        })?;
        let what = format!(
            "the field {field:?}, which has what each cas expects (in a mapping, write `{field}: input` if it has the written \
             values, `{field}: version` if it has their versions, or else `{field}: ignore`),"
        );
        Some(Subject::Unread(
            what,
            field_lines(field, &["input", "version", "ignore"]),
        ))
    }

    /// The field for what a `cas` expects, if it seems to have versions or digests in place of values.
    fn suspect_versions(&self, history: &History) -> Option<Subject> {
        let field = self
            .layout
            .field(Role::Old)
            .filter(|_| history.origin().is_free_form)?;
        let mut functions = history.functions().iter().zip(&self.kinds);
        let only_replaces = functions.all(|(f, kind)| *kind != Kind::Other || self.is_write(f));
        let are_mostly_unwritten = |count: usize| {
            let (mut written, mut expected) = (HashSet::new(), HashSet::new());
            for (row, is_ok) in self.invocations(history).take(count) {
                let (op, kind) = (history.row(row), self.kind(history, row));
                match history
                    .values()
                    .pair(op.value)
                    .filter(|_| kind == Kind::Cas)
                {
                    Some([old, new]) => {
                        written.insert((op.key, new));
                        expected.extend(is_ok.then_some((op.key, old)));
                    }
                    None => drop(written.insert((op.key, history.values().value(op.value)))),
                }
            }
            expected.retain(|it| !it.1.is_null());
            let unwritten: Vec<ValueId> = expected.difference(&written).map(|it| it.0).collect();
            // Each key may have an initial value.
            unwritten.len() > unwritten.iter().collect::<HashSet<_>>().len() + 1
                && 4 * unwritten.len() > 3 * expected.len()
        };
        (only_replaces && are_mostly_unwritten(SAMPLE) && are_mostly_unwritten(usize::MAX))
            .then(|| Subject::Unread(format!("the field {field:?}, whose values nobody wrote (give the field with the written values the meaning `input`; \
                     if they are versions, give the field in which answers have them the meaning `version`),"), Vec::new()))
    }
}
