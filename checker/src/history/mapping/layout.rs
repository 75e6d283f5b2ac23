//! Which field of a file has which role.

use hashbrown::HashMap;
use serde_json::{Map, Value};
use smallvec::SmallVec;

use super::cell::Cell;
use super::names::{ROLES, Role, Word, is_one_of};
use super::statements::{Field, Mapping, Meaning, Mode, is_about};
use crate::history::ambiguity::ADVICE;
use crate::history::columns::FIELDS_MAX;
use crate::history::{Type, Unexpected, clock};

/// An unknown object with more fields is one value.
pub(super) const PARTS_MAX: usize = 16;

impl Mapping {
    /// Replaces an object that is no operation by its only list of objects, and returns the name of that list
    /// and the fields beside it. The operations inherit the client and the key of the object.
    pub(in crate::history) fn unwrap_list(
        &self,
        value: &mut Value,
    ) -> Option<(String, Map<String, Value>)> {
        let object = value.as_object_mut()?;
        let role = |name: &str| self.role(name).or(Role::usual(name));
        // One of several clients may have done nothing.
        let is_idle = !self.files.is_empty() && !object.values().any(|it| it[0].is_object());
        let mut lists = object.iter().filter(|it| {
            it.1[0].is_object() || (is_idle && it.1.as_array().is_some_and(Vec::is_empty))
        });
        let (name, list) = lists.next().filter(|_| lists.next().is_none())?;
        let has = |object: &Map<String, Value>, roles: &[Role]| {
            object
                .keys()
                .filter_map(|it| role(it))
                .any(|it| roles.contains(&it))
        };
        let is_operation = has(object, &[Role::F, Role::Type, Role::Start]);
        if is_operation && (object.contains_key("f") || !has(list[0].as_object()?, &[Role::Start]))
        {
            return None;
        }
        let name = name.clone();
        let mut list = object.remove(&name)?;
        object.retain(|name, _| role(name) != Some(Role::Ignore));
        let (inherited, others): (Map<_, _>, Map<_, _>) = std::mem::take(object)
            .into_iter()
            .partition(|it| matches!(role(&it.0), Some(Role::Process | Role::Key)));
        for (field, shared) in &inherited {
            let records = list
                .as_array_mut()?
                .iter_mut()
                .filter_map(Value::as_object_mut);
            for record in records.filter(|it| !has(it, role(field).as_slice())) {
                record.insert(field.clone(), shared.clone());
            }
        }
        *value = list;
        Some((name, others))
    }

    /// False if the first record of a file is an op as Ordeal and Jepsen write it, or is nothing known.
    pub(in crate::history) fn is_needed(&self, first: &Map<String, Value>) -> bool {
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

/// The cells of a record, each with the number of its field.
pub(in crate::history) type Cells<'a> = [(usize, Cell<'a>)];

/// The cells of a record by their roles.
pub(super) struct Record<'a> {
    cells: [&'a Cell<'a>; ROLES.len()],
    /// The cells that tell the outcome.
    pub(super) signals: SmallVec<[&'a (usize, Cell<'a>); 4]>,
}

impl Record<'_> {
    #[inline]
    pub(super) fn empty() -> Self {
        static NULL: Cell = Cell::Null;
        Record {
            cells: [&NULL; ROLES.len()],
            signals: SmallVec::new(),
        }
    }
}

impl<'a> std::ops::Index<Role> for Record<'a> {
    type Output = Cell<'a>;

    #[inline]
    fn index(&self, role: Role) -> &Cell<'a> {
        self.cells[role as usize]
    }
}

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
    /// The number of fields for which the mapping has placeholders or wrappers.
    placeholders: usize,
    /// The number of [`Mapping::variants`].
    pub(super) variants: usize,
    /// The fields of which the mapping names a part.
    pub(super) outer: Vec<usize>,
    /// The fields that have had no cell yet, because the mapping has replaced it by others.
    unbound: Vec<usize>,
    /// The fields that have another meaning in one operation, each with that operation.
    pub(super) scopes: Vec<(String, String)>,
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
        Layout {
            key_parts: Some(keys.cloned().collect::<Vec<_>>())
                .filter(|it| it.len() > 1)
                .unwrap_or_default(),
            placeholders: mapping
                .outcomes
                .iter()
                .filter(|(field, entries)| {
                    entries
                        .iter()
                        .any(|it| it.1 == Meaning::Wrapper || mapping.is_placeholder(field, it.1))
                })
                .count(),
            variants: mapping.variants().count(),
            scopes: mapping
                .fields
                .iter()
                .filter_map(|it| it.name.split_once(" of "))
                .map(|(field, operation)| (field.to_owned(), operation.to_owned()))
                .collect(),
            mapping: mapping.clone(),
            ..Layout::default()
        }
    }

    pub(super) fn number(&mut self, name: &str) -> Result<usize, Unexpected> {
        if let Some(&number) = self.numbers.get(name) {
            return Ok(number);
        }
        if self.names.len() == FIELDS_MAX {
            return Err(Unexpected::new(
                format!("at most {FIELDS_MAX} fields in a file"),
                "more",
            ));
        }
        self.numbers.insert(name.to_owned(), self.names.len());
        if self.mapping.has_part_of(name) {
            self.outer.push(self.names.len());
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
        if self.phases == Some(field) {
            Some(Role::Type)
        } else {
            self.roles[field]
        }
    }

    /// What the mapping says about a value of a field.
    #[inline]
    pub(super) fn entry(&self, field: usize, cell: &Cell) -> Option<&(String, Meaning)> {
        let name = &self.names[field];
        (!self.mapping.outcomes_of(name).is_empty())
            .then(|| self.mapping.entry(name, &cell.name()))?
    }

    /// The same in one operation, whose own entry comes first.
    #[inline]
    pub(super) fn entry_in(
        &self,
        operation: &str,
        field: usize,
        cell: &Cell,
    ) -> Option<&(String, Meaning)> {
        self.mapping
            .scoped_entry(&self.names[field], operation, cell)
            .or_else(|| self.entry(field, cell))
    }

    /// The cells with null for each placeholder, and without wrappers. None if the mapping has none.
    #[inline]
    pub(super) fn without_placeholders<'a>(
        &self,
        cells: &Cells<'a>,
    ) -> Option<Vec<(usize, Cell<'a>)>> {
        let cleared = cells
            .iter()
            .map(|(field, cell)| match self.entry(*field, cell) {
                Some((_, it)) if self.mapping.is_placeholder(&self.names[*field], *it) => {
                    (*field, Cell::Null)
                }
                Some((pattern, Meaning::Wrapper)) => (*field, cell.unwrapped(pattern)),
                _ => (*field, cell.clone()),
            });
        (self.placeholders > 0).then(|| cleared.collect())
    }

    /// Whether the type of an event is that of an invocation. None if it is not known.
    pub(super) fn is_invocation(&self, (field, cell): &(usize, Cell)) -> Option<bool> {
        match self.entry(*field, cell) {
            Some((_, meaning)) => Some(*meaning == Meaning::Invoke),
            None => Some(word_of_type(cell)? == Word::Is(Type::Invoke)),
        }
    }

    /// The name of the first field with a role.
    pub(super) fn field(&self, role: Role) -> Option<&str> {
        Some(&self.names[self.firsts[role as usize]?])
    }

    /// The fields of an object, and those of the objects in it that are not data.
    pub(super) fn flatten<'a>(
        &mut self,
        object: &'a Map<String, Value>,
    ) -> Result<Vec<(usize, Cell<'a>)>, Unexpected> {
        if self.names.is_empty() {
            let names_f = |(name, value): (&String, &Value)| {
                self.role_of(name, &Cell::of(value)) == Some(Role::F)
            };
            self.is_nested = !object.iter().any(names_f) && object.values().any(Value::is_object);
        }
        let mut cells = Vec::with_capacity(object.len());
        for (name, value) in object {
            let fields = match self.variant(name, value) {
                Some((variant, fields)) => {
                    cells.push((self.number(name)?, Cell::Text(variant)));
                    Some(fields)
                }
                None => value.as_object().filter(|it| self.has_parts(name, it)),
            };
            let Some(fields) = fields else {
                cells.push((self.number(name)?, Cell::of(value)));
                continue;
            };
            for (inner, value) in fields {
                cells.push((self.number(&format!("{name}.{inner}"))?, Cell::of(value)));
            }
        }
        Ok(cells)
    }

    /// The name and the fields of an operation that is written as `"op": {"Put": {"key": …}}`.
    #[inline]
    fn variant<'a>(
        &self,
        name: &str,
        value: &'a Value,
    ) -> Option<(&'a str, &'a Map<String, Value>)> {
        let (variant, fields) = value
            .as_object()
            .filter(|it| it.len() == 1)?
            .iter()
            .next()?;
        let fields = fields.as_object()?;
        (self.mapping.role(name).or_else(|| Role::usual(name)) == Some(Role::F))
            .then_some((variant, fields))
    }

    /// True if the object in a field has parts of the operation, and false if it is a value.
    fn has_parts(&self, name: &str, object: &Map<String, Value>) -> bool {
        let inner_role = |inner: &String| Role::usual(&format!("{name}.{inner}"));
        let is_main = |inner: &String| is_one_of(inner, "key value ok err error found");
        let stated = self.mapping.field(name);
        let usual = Role::usual(name);
        if stated.is_none_or(|it| it.is_from_file) && self.mapping.has_part_of(name) {
            return true;
        }
        match usual {
            _ if stated.is_some_and(|it| !it.is_from_file || Some(it.role) != usual) => false,
            Some(Role::Input | Role::Output | Role::Value) if self.is_nested => true,
            Some(Role::Input | Role::Output) => {
                let is_part = |inner| {
                    inner_role(inner)
                        .or(self.mapping.role(&format!("{name}.{inner}")))
                        .is_some()
                };
                object.keys().any(is_main) && object.keys().all(is_part)
            }
            Some(_) => false,
            None if clock::seconds_and_nanos(object).is_some() => false,
            None => object.len() <= PARTS_MAX && self.names.len() < FIELDS_MAX / 2,
        }
    }

    pub(super) fn role_of(&self, name: &str, first: &Cell) -> Option<Role> {
        let sections = self
            .mapping
            .outcomes
            .iter()
            .filter(|it| is_about(&it.0, name));
        let has_outcomes = sections
            .flat_map(|it| &it.1)
            .any(|it| !matches!(it.1, Meaning::Empty | Meaning::Wrapper));
        let has_f = || {
            !self.mapping.has_by_flag(Role::F)
                && self.names.iter().any(|it| Role::usual(it) == Some(Role::F))
        };
        let usual = match (Role::usual(name), first) {
            // As in `"type": "put"`.
            (Some(Role::Type), Cell::Text(word))
                if Word::parse(word).is_none() && !has_outcomes && !has_f() =>
            {
                Some(Role::F)
            }
            // As in `"phase": "warmup"`.
            (Some(Role::Type), Cell::Text(word))
                if Word::parse(word).is_none() && is_one_of(name, "phase") && !has_outcomes =>
            {
                None
            }
            // As in `"timeout": 30`.
            (Some(Role::Unknown), _) if !first.is_null() && first.boolean().is_none() => None,
            (role, _) => role,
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
    fn bind(&mut self, cells: &Cells) -> Result<(), Unexpected> {
        let known = self.roles.len();
        self.roles.resize(self.names.len(), None);
        self.unbound.extend(known..self.names.len());
        for (field, cell) in cells {
            if let Some(at) = self.unbound.iter().position(|it| it == field) {
                self.unbound.swap_remove(at);
                self.roles[*field] = self.role_of(&self.names[*field], cell);
            }
        }
        let lacks_end = ![Role::End, Role::Duration, Role::Type]
            .iter()
            .any(|it| self.roles.contains(&Some(*it)) || self.mapping.has(*it));
        let unstated = |name: &str| {
            self.names
                .iter()
                .position(|it| is_one_of(it, name) && self.mapping.role(it).is_none())
        };
        // `ret` is short for the value that was returned, or beside `call` for the time of that.
        if let (0, true, Some(_), Some(end)) = (known, lacks_end, unstated("call"), unstated("ret"))
        {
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

    /// Fills an empty record.
    #[inline]
    pub(super) fn fill<'a>(
        &mut self,
        record: &mut Record<'a>,
        cells: &'a Cells<'a>,
    ) -> Result<(), Unexpected> {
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
            let earlier = std::mem::replace(&mut record.cells[role as usize], cell);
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
        let names = self.list(|it, _| it == Some(role)).join(" and ");
        let role = role.name();
        Unexpected::new(
            format!("one field for {role:?}"),
            format!("{names}; choose one with --field {role}=NAME, or {ADVICE}"),
        )
    }

    /// The error for a record without something that it needs.
    pub(super) fn lacks(&self, what: &str, example: &str) -> Unexpected {
        let names = self.list(|_, _| true).join(", ");
        Unexpected::new(
            what,
            format!("none in the fields {names}; use --field {example}, or {ADVICE}"),
        )
    }

    /// Fails if a field that was given a meaning does not occur. A mapping file may name fields that only some
    /// histories have, such as errors.
    pub(super) fn require_stated(&self) -> Result<(), Unexpected> {
        let is_required = |it: &&Field| {
            !it.is_from_file
                || it.role.is_time()
                || matches!(it.role, Role::Process | Role::F | Role::Key)
        };
        let mut required = self.mapping.fields.iter().filter(is_required);
        match required.find(|it| !self.numbers.contains_key(&it.name)) {
            Some(Field { name, .. }) => Err(Unexpected::new(
                format!("the field {name:?}"),
                format!("only {}", self.list(|_, _| true).join(", ")),
            )),
            None => Ok(()),
        }
    }

    pub(super) fn list(&self, is_wanted: impl Fn(Option<Role>, &str) -> bool) -> Vec<String> {
        let fields = self.roles.iter().zip(&self.names);
        fields
            .filter(|it| is_wanted(*it.0, it.1))
            .map(|it| format!("{:?}", it.1))
            .collect()
    }

    /// Says what was recognised, in the notation of `--field`.
    pub(super) fn note(&self) -> String {
        let fields = self.roles.iter().zip(&self.names);
        let known: Vec<String> = fields
            .filter_map(|(role, name)| Some(format!("{}={name}", (*role)?.name())))
            .collect();
        let stated = self
            .mapping
            .fields
            .iter()
            .map(|it| &it.name)
            .chain(self.mapping.outcomes.iter().map(|it| &it.0));
        let missing: std::collections::BTreeSet<String> = stated
            .filter(|it| !self.names.iter().any(|field| is_about(it, field)))
            .map(|it| format!("{it:?}"))
            .collect();
        let missing = match Vec::from_iter(missing).join(", ") {
            none if none.is_empty() => none,
            names => format!("; only in the mapping: {names}"),
        };
        let record = if self.has_rows {
            "an operation"
        } else {
            "an invocation or a completion"
        };
        format!(
            "each record was read as {record}, with {}{missing}",
            known.join(", ")
        )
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
