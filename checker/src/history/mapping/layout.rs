//! Which field of a file has which role.

use std::collections::BTreeSet;

use hashbrown::HashMap;
use serde_json::{Map, Value};
use smallvec::SmallVec;

use super::Result;
use super::cell::{Cell, Cells};
use super::names::{ROLES, Role, Word, is_one_of};
use super::statements::{Entry, Field, Mapping, Meaning, Mode, is_about};
use crate::history::ambiguity::ADVICE;
use crate::history::columns::FIELDS_MAX;
use crate::history::{Type, Unexpected};

type Object = Map<String, Value>;

impl Mapping {
    /// Replaces an object that is no operation by its only list of objects, and returns the name of that list
    /// and the fields beside it. The operations inherit the client and the key of the object.
    pub(in crate::history) fn unwrap_list(&self, value: &mut Value) -> Option<(String, Object)> {
        let object = value.as_object_mut()?;
        let role = |name: &str| self.likely_role(name);
        // One of several clients may have done nothing.
        let is_idle = !self.files.is_empty() && !object.values().any(|it| it[0].is_object());
        let mut lists = object.iter().filter(|it| {
            it.1[0].is_object() || (is_idle && it.1.as_array().is_some_and(Vec::is_empty))
        });
        let (name, list) = lists.next().filter(|_| lists.next().is_none())?;
        let has = |object: &Object, wanted| object.keys().any(|it| role(it) == Some(wanted));
        let is_operation = [Role::F, Role::Type, Role::Start]
            .iter()
            .any(|it| has(object, *it));
        if is_operation && (object.contains_key("f") || !has(list[0].as_object()?, Role::Start)) {
            return None;
        }
        let name = name.clone();
        let mut list = object.remove(&name)?;
        object.retain(|name, _| role(name) != Some(Role::Ignore));
        let mut others = Map::new();
        for (field, shared) in std::mem::take(object) {
            let Some(role @ (Role::Process | Role::Key)) = role(&field) else {
                others.insert(field, shared);
                continue;
            };
            let records = list
                .as_array_mut()?
                .iter_mut()
                .filter_map(Value::as_object_mut);
            for record in records.filter(|it| !has(it, role)) {
                record.insert(field.clone(), shared.clone());
            }
        }
        *value = list;
        Some((name, others))
    }

    /// False if the first record of a file is an op as Ordeal and Jepsen write it, or is nothing known.
    pub(in crate::history) fn is_needed(&self, first: &Object) -> bool {
        let type_ = first.get("type").and_then(Value::as_str);
        let is_foreign = |name: &String| match Role::usual(name) {
            Some(role @ (Role::Process | Role::Type | Role::F)) => !first.contains_key(role.name()),
            Some(Role::Start) => {
                type_ != Some("invoke") && first.get("process").is_none_or(|it| it != "nemesis")
            }
            _ => false,
        };
        let is_call = type_
            .is_some_and(|it| it != "invoke" && Word::parse(it) == Some(Word::Is(Type::Invoke)));
        self.has_fields() || (is_call && first.contains_key("f")) || first.keys().any(is_foreign)
    }
}

/// The cells of a record, also by their roles.
pub(super) struct Record<'a> {
    pub(super) cells: &'a Cells<'a>,
    /// The number of its client.
    pub(super) process: Option<u32>,
    by_role: [&'a Cell<'a>; ROLES.len()],
    /// The cells that tell the outcome.
    pub(super) signals: SmallVec<[&'a (usize, Cell<'a>); 4]>,
}

impl<'a> Record<'a> {
    /// [`Layout::fill`] gives the cells their roles.
    #[inline]
    pub(super) fn new(cells: &'a Cells<'a>) -> Self {
        Record {
            cells,
            process: None,
            by_role: [&Cell::Null; ROLES.len()],
            signals: SmallVec::new(),
        }
    }
}

impl<'a> std::ops::Index<Role> for Record<'a> {
    type Output = Cell<'a>;

    #[inline]
    fn index(&self, role: Role) -> &Cell<'a> {
        self.by_role[role as usize]
    }
}

// The flags are independent.
#[allow(clippy::struct_excessive_bools)]
#[derive(Clone, Default)]
pub(super) struct Layout {
    pub(super) mapping: Mapping,
    numbers: HashMap<String, usize>,
    pub(super) names: Vec<String>,
    /// By field. A field gets its role with the first record that has it.
    pub(super) roles: Vec<Option<Role>>,
    /// By role: the first field that has it.
    firsts: [Option<usize>; ROLES.len()],
    /// The fields that the user has named as the key, if there are several.
    pub(super) key_parts: Vec<Field>,
    /// True if the mapping has parts, placeholders, wrappers or scopes.
    pub(super) rewrites: bool,
    /// True if the mapping has [variants](Mapping::variants).
    pub(super) has_variants: bool,
    /// The fields of which the mapping names a part, and whether they are URLs.
    pub(super) outer: Vec<(usize, bool)>,
    /// The fields that have had no cell yet, because the mapping has replaced it by others.
    unbound: Vec<usize>,
    /// The names such as `token of cas` in the mapping.
    pub(super) scopes: Vec<String>,
    /// The field for `f`, if it is also that for `type`.
    pub(super) phases: Option<usize>,
    /// True if some field has no role.
    pub(super) has_unknown: bool,
    /// True if a record is a whole operation, and false if it is an invocation or a completion.
    pub(super) has_rows: bool,
    /// True if an operation is an object within its record, as for Porcupine. Unused fields are then zero.
    pub(super) is_nested: bool,
}

impl Layout {
    pub(super) fn new(mapping: &Mapping) -> Self {
        let keys = mapping.fields.iter().filter(|it| it.role == Role::Key);
        let keys: Vec<Field> = keys.cloned().collect();
        let names = mapping.fields.iter().map(|it| it.name.clone());
        let scopes: Vec<String> = names.filter(|it| it.contains(" of ")).collect();
        let has_placeholders = mapping.outcomes.iter().any(|(field, entries)| {
            let mut meanings = entries.iter().map(|it| it.1);
            meanings.any(|it| it == Meaning::Wrapper || mapping.is_placeholder(field, it))
        });
        Layout {
            key_parts: if keys.len() > 1 { keys } else { Vec::new() },
            rewrites: has_placeholders || !scopes.is_empty(),
            has_variants: mapping.variants().next().is_some(),
            scopes,
            mapping: mapping.clone(),
            ..Layout::default()
        }
    }

    pub(super) fn number(&mut self, name: &str) -> Result<usize> {
        if let Some(&number) = self.numbers.get(name) {
            return Ok(number);
        } else if self.names.len() == FIELDS_MAX {
            let expected = format!("at most {FIELDS_MAX} fields in a file");
            return Err(Unexpected::new(expected, "more"));
        }
        self.numbers.insert(name.to_owned(), self.names.len());
        if self.mapping.has_part_of(name) {
            let is_url = self.mapping.role(&format!("{name}.path")).is_some();
            self.outer.push((self.names.len(), is_url));
            self.rewrites = true;
        }
        if self.mapping.has_phases(name) {
            self.phases = Some(self.names.len());
        }
        self.names.push(name.to_owned());
        Ok(self.names.len() - 1)
    }

    #[inline]
    pub(super) fn has(&self, role: Role) -> bool {
        self.firsts[role as usize].is_some()
    }

    /// The role of a field in telling an outcome.
    #[inline]
    pub(super) fn signal_role(&self, field: usize) -> Option<Role> {
        let of_phase = (self.phases == Some(field)).then_some(Role::Type);
        of_phase.or(self.roles[field])
    }

    /// What the mapping says about a value of a field.
    #[inline]
    pub(super) fn entry(&self, field: usize, cell: &Cell) -> Option<&Entry> {
        let name = &self.names[field];
        self.mapping.outcomes_of(name).first()?;
        self.mapping.entry(name, &cell.name())
    }

    /// The same in the operation `f`, whose own entry comes first.
    #[inline]
    pub(super) fn entry_in(&self, f: &str, field: usize, cell: &Cell) -> Option<&Entry> {
        let own = self.mapping.scoped_entry(&self.names[field], f, cell);
        own.or_else(|| self.entry(field, cell))
    }

    /// Whether the type of an event is that of an invocation. None if it is not known.
    pub(super) fn is_invocation(&self, (field, cell): &(usize, Cell)) -> Option<bool> {
        match self.entry(*field, cell) {
            Some((_, meaning)) => Some(*meaning == Meaning::Invoke),
            None => Some(word_of_type(cell)? == Word::Is(Type::Invoke)),
        }
    }

    /// The name of the first field with a role, or else that of the role.
    pub(super) fn field(&self, role: Role) -> &str {
        self.firsts[role as usize].map_or(role.name(), |it| &self.names[it])
    }

    pub(super) fn role_of(&self, name: &str, first: &Cell) -> Option<Role> {
        let sections = self.mapping.outcomes.iter();
        let mut entries = sections
            .filter(|it| is_about(&it.0, name))
            .flat_map(|it| &it.1);
        let has_outcomes = entries.any(|it| !matches!(it.1, Meaning::Empty | Meaning::Wrapper));
        let is_no_type =
            !has_outcomes && matches!(first, Cell::Text(it) if Word::parse(it).is_none());
        let has_f = || {
            !self.mapping.has_by_flag(Role::F)
                && self.names.iter().any(|it| Role::usual(it) == Some(Role::F))
        };
        let usual = match Role::usual(name) {
            // As in `"type": "put"`.
            Some(Role::Type) if is_no_type && !has_f() => Some(Role::F),
            // As in `"phase": "warmup"`.
            Some(Role::Type) if is_no_type && is_one_of(name, "phase") => None,
            // As in `"timeout": 30`.
            Some(Role::Unknown) if !first.is_null() && first.boolean().is_none() => None,
            role => role,
        };
        let is_taken = |role: Role| {
            self.mapping.has_by_flag(role) || (self.mapping.has(role) && !role.tells_outcome())
        };
        let role = self
            .mapping
            .role(name)
            .or(usual.filter(|it| !is_taken(*it)));
        let names_variant = self.mapping.variants().any(|it| it.1 == name);
        role.or(has_outcomes.then_some(Role::Outcome))
            .or(names_variant.then_some(Role::Ignore))
    }

    /// Gives the new fields of a record their roles.
    #[cold]
    fn bind(&mut self, cells: &Cells) -> Result<()> {
        let known = self.roles.len();
        self.roles.resize(self.names.len(), None);
        self.unbound.extend(known..self.names.len());
        for (field, cell) in cells {
            if let Some(at) = self.unbound.iter().position(|it| it == field) {
                self.unbound.swap_remove(at);
                self.roles[*field] = self.role_of(&self.names[*field], cell);
            }
        }
        let has = |role: &Role| self.roles.contains(&Some(*role)) || self.mapping.has(*role);
        let lacks_end = known == 0 && ![Role::End, Role::Duration, Role::Type].iter().any(has);
        let unstated = |name: &str| {
            let mut names = self.names.iter();
            names.position(|it| is_one_of(it, name) && self.mapping.role(it).is_none())
        };
        // `ret` is short for the value that was returned, or beside `call` for the time of that.
        if let (true, Some(_), Some(end)) = (lacks_end, unstated("call"), unstated("ret")) {
            self.roles[end] = Some(Role::End);
        }
        let [has_start, has_end, has_duration, has_type] =
            [Role::Start, Role::End, Role::Duration, Role::Type]
                .map(|role| (0..self.roles.len()).any(|it| self.signal_role(it) == Some(role)));
        if known == 0 {
            let is_invocation = |it: &(usize, Cell)| {
                self.signal_role(it.0) == Some(Role::Type) && self.is_invocation(it) == Some(true)
            };
            let is_survey = self.mapping.mode == Mode::Survey;
            let has_times = has_start || (has_end && has_duration) || (is_survey && !has_type);
            self.has_rows = has_times && !cells.iter().any(is_invocation);
            if !self.has_rows && !has_type {
                return Err(self.lacks(
                    "the start and the end of each operation, or the type of each event",
                    "start=NAME,end=NAME (or duration_ms=NAME)",
                ));
            }
        }
        let had_durations = self.has(Role::Duration);
        for (role, name) in self.roles.iter_mut().zip(&self.names) {
            let is_unused = match role {
                Some(Role::Id | Role::Index | Role::Time) => self.has_rows,
                Some(Role::Duration) => !self.has_rows || (has_start && has_end && !had_durations),
                Some(Role::End) if had_durations && has_start => true,
                Some(Role::Start | Role::End) => {
                    !self.has_rows && self.mapping.role(name).is_none()
                }
                _ => false,
            };
            role.take_if(|_| is_unused);
        }
        self.firsts = ROLES.map(|(role, ..)| self.roles.iter().position(|it| *it == Some(role)));
        self.has_unknown = self.roles.contains(&None);
        Ok(())
    }

    /// Gives the cells of a new record their roles.
    #[inline]
    pub(super) fn fill(&mut self, record: &mut Record) -> Result<()> {
        let cells = record.cells;
        let is_unbound = |field: &usize| cells.iter().any(|it| it.0 == *field);
        if self.roles.len() < self.names.len() || self.unbound.iter().any(is_unbound) {
            self.bind(cells)?;
        }
        for entry @ (field, cell) in cells.iter().filter(|it| !it.1.is_null()) {
            let Some(role) = self.roles[*field] else {
                continue;
            };
            if role.tells_outcome() {
                record.signals.push(entry);
                continue;
            } else if self.phases == Some(*field) {
                record.signals.push(entry);
            }
            let earlier = std::mem::replace(&mut record.by_role[role as usize], cell);
            if !earlier.is_null() && earlier != cell && role != Role::Ignore {
                let is_part = role == Role::Key && !self.key_parts.is_empty();
                if !is_part && self.mapping.mode != Mode::Survey {
                    return Err(self.ambiguous(role));
                }
            }
        }
        Ok(())
    }

    #[cold]
    fn ambiguous(&self, role: Role) -> Unexpected {
        let names = self.list(|it| it == Some(role)).join(" and ");
        let role = role.name();
        let found = format!("{names}; choose one with --field {role}=NAME, or {ADVICE}");
        Unexpected::new(format!("one field for {role:?}"), found)
    }

    /// The error for a record without something that it needs.
    pub(super) fn lacks(&self, what: &str, example: &str) -> Unexpected {
        let names = self.list(|_| true).join(", ");
        let found = format!("none in the fields {names}; use --field {example}, or {ADVICE}");
        Unexpected::new(what, found)
    }

    /// Fails if a field that was given a meaning does not occur. A mapping file may name fields that only some
    /// histories have, such as errors.
    pub(super) fn require_stated(&self) -> Result<()> {
        for field @ Field { name, role, .. } in &self.mapping.fields {
            let is_needed = role.is_time() || matches!(role, Role::Process | Role::F | Role::Key);
            if (is_needed || !field.is_from_file) && !self.numbers.contains_key(name) {
                let found = format!("only {}", self.list(|_| true).join(", "));
                return Err(Unexpected::new(format!("the field {name:?}"), found));
            }
        }
        Ok(())
    }

    /// The quoted names of the fields with some roles.
    pub(super) fn list(&self, is_wanted: impl Fn(Option<Role>) -> bool) -> Vec<String> {
        let fields = self.roles.iter().zip(&self.names);
        let wanted = fields.filter(|it| is_wanted(*it.0));
        wanted.map(|it| format!("{:?}", it.1)).collect()
    }

    /// True if the file has no field that an entry of the mapping is about.
    pub(super) fn is_missing(&self, entry: &str) -> bool {
        !self.names.iter().any(|field| is_about(entry, field))
    }

    /// Says what was recognised, in the notation of `--field`.
    pub(super) fn note(&self) -> String {
        let fields = self.roles.iter().zip(&self.names);
        let known = fields.filter_map(|(role, name)| Some(format!("{}={name}", (*role)?.name())));
        let known = known.collect::<Vec<_>>().join(", ");
        let stated = self.mapping.fields.iter().map(|it| &it.name);
        let stated = stated.chain(self.mapping.outcomes.iter().map(|it| &it.0));
        let missing = stated.filter(|it| self.is_missing(it));
        let missing: BTreeSet<String> = missing.map(|it| format!("{it:?}")).collect();
        let missing = match &*Vec::from_iter(missing).join(", ") {
            "" => String::new(),
            names => format!("; only in the mapping: {names}"),
        };
        let record = if self.has_rows {
            "an operation"
        } else {
            "an invocation or a completion"
        };
        format!("each record was read as {record}, with {known}{missing}")
    }
}

/// Porcupine's events have the kind false or 0 for a call.
pub(super) fn word_of_type(cell: &Cell) -> Option<Word> {
    match cell {
        Cell::Text(word) => Word::parse(word),
        _ if cell.boolean()? => Some(Word::Return),
        _ => Some(Word::Is(Type::Invoke)),
    }
}
