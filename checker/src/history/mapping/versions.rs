//! A `cas` that expects a version, such as an `ETag`. The models compare values, so each version is replaced by its value.

use hashbrown::{HashMap, HashSet};
use serde_json::{Value, json};

use super::Mapper;
use super::names::{Kind, Role};
use super::suspects::SAMPLE;
use crate::history::{History, Type, ValueId};

/// By key and version.
type VersionValues<'a> = HashMap<(ValueId, &'a Value), Value>;

impl Mapper {
    pub(super) fn settle_versions(&self, history: &mut History) {
        let unread = if self.layout.has(Role::Version) && self.kinds.contains(&Kind::Cas) {
            self.replace_versions(history).err()
        } else {
            self.suspect_versions(history)
        };
        if let Some(what) = unread {
            history.add_unread(what);
        }
    }

    /// Fails unless each version of a key has one value, and each value one version. Only then do both comparisons agree.
    fn values_of_versions(&self, history: &History) -> Result<VersionValues<'_>, String> {
        let (mut values, mut versions) = (HashMap::new(), HashMap::new());
        for (row, version) in &self.versions {
            let [call, end] =
                [self.clients.invocation(*row), *row].map(|it| history.row(it as usize));
            let [argument, answer] = [call.value, end.value].map(|it| history.values().value(it));
            let value = match self.kinds[history.function_of(*row as usize)] {
                _ if end.type_ != Type::Ok => continue,
                Kind::Read => answer,
                _ if answer == false => continue,
                Kind::Cas => argument[1].clone(),
                Kind::Other if self.is_write(call.f) => argument,
                _ => continue,
            };
            let is_unique = *values.entry((call.key, version)).or_insert(value.clone()) == value
                && *versions.entry((call.key, value)).or_insert(version) == version;
            if !is_unique {
                let place = history.place(*row as usize);
                return Err(format!(
                    "the version {version} ({place}; the versions and the values of a key must match one to one)"
                ));
            }
        }
        Ok(values)
    }

    fn replace_versions(&self, history: &mut History) -> Result<(), String> {
        let values = self.values_of_versions(history)?;
        let mut written = HashSet::new();
        let invocations: Vec<_> = self.invocations(history).collect();
        for ((row, is_ok), &(end, _)) in invocations.into_iter().zip(&self.endings.rows) {
            let (key, recorded, end) = (history.row(row).key, history.row(row).value, end as usize);
            let may_have_written = is_ok || history.row(end).type_ == Type::Info;
            let is_cas = self.kinds[history.function_of(row)] == Kind::Cas;
            let [version, new] = match history.values().pair(recorded) {
                Some(pair) if is_cas => pair,
                _ if self.is_write(history.row(row).f) => {
                    [Value::Null, history.values().value(recorded)]
                }
                _ => continue,
            };
            // It may have a version that no answer shows.
            if may_have_written && !new.is_null() && !written.insert((key, new.clone())) {
                return Err(format!(
                    "a second write of {new} ({}; with versions, each write needs a value of its own)",
                    history.place(row)
                ));
            }
            if version.is_null() {
                continue;
            }
            let old = match values.get(&(key, &version)) {
                Some(value) => value.clone(),
                None if may_have_written => {
                    let place = history.place(row);
                    return Err(format!(
                        "the version {version} ({place}; no answer has it: if it stands for no value, map it to `empty`)"
                    ));
                }
                // It has had no effect, and equals no value.
                None => json!({"version": version}),
            };
            let argument = history.values_mut().intern(&json!([old, new]));
            for row in [row, end] {
                if history.row(row).value == recorded {
                    history.set_value(row, argument);
                }
            }
        }
        Ok(())
    }

    /// The field for what a `cas` expects, if it seems to have versions or digests in place of values.
    fn suspect_versions(&self, history: &History) -> Option<String> {
        let field = self
            .layout
            .field(Role::Old)
            .filter(|_| history.origin().is_free_form)?;
        let mut functions = history.functions().iter().zip(&self.kinds);
        let only_replaces = functions.all(|(f, kind)| *kind != Kind::Other || self.is_write(f));
        let are_mostly_unwritten = |count: usize| {
            let (mut written, mut expected) = (HashSet::new(), HashSet::new());
            for (row, is_ok) in self.invocations(history).take(count) {
                let (op, kind) = (history.row(row), self.kinds[history.function_of(row)]);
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
            .then(|| format!("the field {field:?}, whose values nobody wrote (if they are versions, give the field in which answers have them \
                     the meaning `version`),"))
    }
}
