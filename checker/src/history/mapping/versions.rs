//! A `cas` that expects a version, such as an `ETag`. The models compare values, so each version is replaced by its value.

use hashbrown::{HashMap, HashSet};
use serde_json::{Value, json};

use super::cell::Cell;
use super::names::{Kind, Role};
use super::suspects::SAMPLE;
use super::{Mapper, Result};
use crate::history::ambiguity::Outcomes;
use crate::history::{History, Subject, Type, ValueId};

/// The value of each key and version, as far as the answers show it.
type Versions = HashMap<(ValueId, Value), Value>;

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
    pub(super) fn settle_versions(&self, history: &mut History) -> Result<()> {
        if self.layout.has(Role::Version) {
            return self.replace_versions(history);
        }
        if history.origin().is_free_form && self.kinds.contains(&Kind::Cas) {
            let unknown = self.unknown_versions(history);
            if let Some(subject) = unknown.or_else(|| self.suspect_versions(history)) {
                history.leave_open(subject);
            }
        }
        Ok(())
    }

    /// A function that the file lacks has been added for reads.
    fn kind(&self, history: &History, row: usize) -> Kind {
        let kind = self.kinds.get(history.function_of(row));
        kind.copied().unwrap_or(Kind::Read)
    }

    fn changes(&self, history: &History) -> impl Iterator<Item = Change> {
        let open = history.open_rows();
        let open = open.filter(|it| !it.outcomes.is_within(Outcomes::NO_EFFECT));
        let open: HashSet<usize> = open.map(|it| it.row).collect();
        let change = move |(rows @ [row, end], is_ok): ([usize; 2], bool)| {
            let op = history.row(row);
            let [expected, new] = match self.kind(history, row) {
                Kind::Cas => history.values().pair(op.value)?,
                Kind::Other if self.is_write(op.f) => [Value::Null, history.value_at(row)],
                _ => return None,
            };
            let is_open = history.row(end).type_ == Type::Info || open.contains(&end);
            Some(Change {
                rows,
                key: op.key,
                expected,
                new,
                may_have_written: is_ok || is_open,
            })
        };
        self.operations(history).filter_map(change)
    }

    /// Each version of a key must have one value, and each value one version. Also returns the rows that break this, with the reasons.
    fn learn(&self, history: &History, changes: &[Change]) -> (Versions, Vec<(usize, String)>) {
        let effective = || changes.iter().filter(|it| it.may_have_written);
        let written: HashMap<usize, &Value> = effective().map(|it| (it.rows[1], &it.new)).collect();
        let (mut values, mut versions) = (Versions::new(), HashMap::new());
        let mut flaws = Vec::new();
        for (row, version) in &self.versions {
            let op = history.row(*row);
            let has_read = self.kind(history, *row) == Kind::Read && !op.value.is_null();
            let value = match (op.type_, written.get(row)) {
                (Type::Ok, Some(&new)) => new.clone(),
                (Type::Ok, None) if has_read => history.value_at(*row),
                _ => continue,
            };
            let known = values.entry((op.key, version.clone()));
            if *known.or_insert(value.clone()) != value {
                flaws.push((*row, "a version has two values".into()));
            } else if *versions.entry((op.key, value)).or_insert(version) != version {
                flaws.push((*row, "a value has two versions".into()));
            }
        }
        let mut seen = HashSet::new();
        for change @ Change { key, expected, .. } in effective() {
            if !change.new.is_null() && !seen.insert((key, &change.new)) {
                flaws.push((change.rows[0], "a value is written twice".into()));
            } else if !expected.is_null() && !values.contains_key(&(*key, expected.clone())) {
                let why = format!(
                    "no answer has the version {expected}, so its value is unknown; only a placeholder for no value may be mapped to `empty`"
                );
                flaws.push((change.rows[0], why));
            }
        }
        (values, flaws)
    }

    fn replace_versions(&self, history: &mut History) -> Result<()> {
        let changes: Vec<Change> = self.changes(history).collect();
        let (values, flaws) = self.learn(history, &changes);
        // On these keys, comparing values may differ from comparing versions.
        let unclear: HashSet<ValueId> = flaws.iter().map(|it| history.row(it.0).key).collect();
        let mut is_weakened = false;
        for change in changes.into_iter().filter(|it| !it.expected.is_null()) {
            let [invocation, completion] = change.rows;
            let argument = if unclear.contains(&change.key) {
                is_weakened = true;
                self.make_plain(history, &change)?;
                change.new
            } else {
                // An unknown version equals no value.
                let unknown = json!({"version": change.expected});
                let old = values.get(&(change.key, change.expected));
                json!([old.unwrap_or(&unknown), change.new])
            };
            history.replace_argument(invocation, Some(completion), &argument);
        }
        if let Some((row, why)) = flaws.first().filter(|_| is_weakened) {
            let place = history.place(*row);
            history.leave_open(Subject::Conditions);
            history.note(format!(
                "on some keys, each cas was checked as a plain write: {why} ({place})"
            ));
        }
        Ok(())
    }

    /// Makes a `cas` a plain write, which allows whatever the `cas` does.
    fn make_plain(&self, history: &mut History, change: &Change) -> Result<()> {
        let write = match history.functions().iter().position(|f| self.is_write(f)) {
            Some(number) => number as u16,
            None => history.try_function("write")?,
        };
        let [invocation, completion] = change.rows;
        history.set_function(invocation, write);
        history.set_function(completion, write);
        let [argument, answer] = change.rows.map(|it| history.row(it).value);
        if !change.may_have_written {
            history.set_type(completion, Type::Fail);
        } else if answer != argument && !answer.is_null() && history.value_at(completion) != true {
            // An answer such as 0 may be a refusal.
            history.set_type(completion, Type::Info);
        }
        history.set_value(completion, argument);
        Ok(())
    }

    /// An unknown field that has most of what the `cas` operations expect, and more of it than was written.
    fn unknown_versions(&self, history: &History) -> Option<Subject> {
        history.unexplained_fields().next()?;
        let (mut written, mut expected) = (HashSet::new(), HashSet::new());
        for change in self.changes(history).take(SAMPLE) {
            if !Cell::of(&change.expected).is_zero() {
                expected.insert((change.key, change.expected));
            }
            written.insert((change.key, change.new));
        }
        let least = expected
            .intersection(&written)
            .count()
            .max(expected.len() / 2);
        (least < expected.len()).then_some(())?;
        let id = |(key, value): &(ValueId, Value)| Some((*key, history.values().find(value)?));
        let expected: HashSet<(ValueId, ValueId)> = expected.iter().filter_map(id).collect();
        let field = history.unexplained_fields().find(|field| {
            let keys = history.key_column().iter().copied();
            let cells = keys.zip(history.ignored_column(field));
            let found: HashSet<_> = cells.filter(|it| expected.contains(it)).collect();
            found.len() > least
        })?;
        let remark = format!(
            ", which has what each cas expects (in a mapping, write `{field}: input` if it has the written values, \
             `{field}: version` if it has their versions, or else `{field}: ignore`),"
        );
        Some(Subject::of_field(
            field,
            &remark,
            &["input", "version", "ignore"],
        ))
    }

    /// The field for what a `cas` expects, if it seems to have versions or digests in place of values.
    fn suspect_versions(&self, history: &History) -> Option<Subject> {
        const REMARK: &str = ", whose values nobody wrote (give the field with the written values the meaning `input`; \
                              if they are versions, give the field in which answers have them the meaning `version`),";
        let mut functions = history.functions().iter().zip(&self.kinds);
        let only_replaces = functions.all(|(f, kind)| *kind != Kind::Other || self.is_write(f));
        let are_mostly_unwritten = |count: usize| {
            let (mut written, mut expected) = (HashSet::new(), HashSet::new());
            for ([row, _], is_ok) in self.operations(history).take(count) {
                let (op, is_cas) = (history.row(row), self.kind(history, row) == Kind::Cas);
                let pair = history.values().pair(op.value).filter(|_| is_cas);
                let [old, new] = pair.unwrap_or_else(|| [Value::Null, history.value_at(row)]);
                written.insert((op.key, new));
                expected.extend((is_ok && !old.is_null()).then_some((op.key, old)));
            }
            let unwritten: Vec<ValueId> = expected.difference(&written).map(|it| it.0).collect();
            // Each key may have an initial value.
            unwritten.len() > unwritten.iter().collect::<HashSet<_>>().len() + 1
                && 4 * unwritten.len() > 3 * expected.len()
        };
        let has_old = self.layout.has(Role::Old) && only_replaces;
        (has_old && are_mostly_unwritten(SAMPLE) && are_mostly_unwritten(usize::MAX))
            .then(|| Subject::of_field(self.layout.field(Role::Old), REMARK, &[]))
    }
}
