//! Which field of a file has which role.

use hashbrown::HashMap;
use serde_json::{Map, Value};

use super::cell::Cell;
use super::names::{ROLES, Role, Word, is_one_of};
use crate::history::{Type, Unexpected};

/// The most distinct names of fields in a file.
const FIELDS_MAX: usize = 1 << 10;

/// The meanings of fields and the names of operations that are not recognised by themselves.
///
/// # Examples
/// ```
/// use ordeal_checker::history::{Mapping, ReadOptions};
///
/// let mut mapping = Mapping::default();
/// mapping.set_field("process", "who")?;
/// let csv = "who,op,value,start,end\n7,write,1,10,20\n";
/// let history = mapping.read(csv.as_bytes(), ReadOptions::default())?;
/// assert_eq!(history.op(0).process.to_string(), "7");
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Mapping {
    fields: Vec<(Role, String)>,
    pub(in crate::history) renames: Vec<(String, String)>,
}

impl Mapping {
    /// Gives a field a meaning such as `process` or `start`. A field within another is named `outer.inner`.
    ///
    /// # Errors
    /// If there is no such meaning, or the field has another one.
    pub fn set_field(&mut self, meaning: &str, field: &str) -> Result<(), String> {
        let Some(&(role, ..)) = ROLES.iter().find(|it| it.1 == meaning) else {
            return Err(format!(
                "unknown meaning {meaning:?}: must be one of {}",
                ROLES.map(|it| it.1).join(", ")
            ));
        };
        if let Some(other) = self.role(field).filter(|it| *it != role) {
            return Err(format!(
                "the field {field:?} cannot be both {} and {meaning}",
                other.name()
            ));
        }
        self.fields.push((role, field.to_owned()));
        Ok(())
    }

    /// Renames operations, each from the first name to the second.
    pub fn rename_functions(&mut self, names: &[(String, String)]) {
        self.renames.extend_from_slice(names);
    }

    pub(in crate::history) fn has_fields(&self) -> bool {
        !self.fields.is_empty()
    }

    pub(super) fn has(&self, role: Role) -> bool {
        self.fields.iter().any(|it| it.0 == role)
    }

    fn role(&self, field: &str) -> Option<Role> {
        self.fields.iter().find(|it| it.1 == field).map(|it| it.0)
    }

    /// True if a field has a meaning, whether stated or usual.
    pub(in crate::history) fn knows(&self, field: &str) -> bool {
        self.role(field).or(Role::usual(field)).is_some()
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
pub(super) struct Record<'a>([&'a Cell<'a>; ROLES.len()]);

impl Record<'_> {
    pub(super) fn empty() -> Self {
        static NULL: Cell = Cell::Null;
        Record([&NULL; ROLES.len()])
    }
}

impl<'a> std::ops::Index<Role> for Record<'a> {
    type Output = Cell<'a>;

    fn index(&self, role: Role) -> &Cell<'a> {
        self.0[role as usize]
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
    /// True if some field has no role.
    pub(super) has_unknown: bool,
    /// True if a record is a whole operation, and false if it is an invocation or a completion.
    pub(super) has_rows: bool,
    /// True if an operation is an object within its record, as for Porcupine. Unused fields are then zero.
    pub(super) is_nested: bool,
}

impl Layout {
    pub(super) fn new(mapping: &Mapping) -> Self {
        Layout {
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
        self.names.push(name.to_owned());
        Ok(self.names.len() - 1)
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
            let Some(fields) = value.as_object().filter(|it| self.has_parts(name, it)) else {
                cells.push((self.number(name)?, Cell::of(value)));
                continue;
            };
            for (inner, value) in fields {
                cells.push((self.number(&format!("{name}.{inner}"))?, Cell::of(value)));
            }
        }
        Ok(cells)
    }

    /// True if the object in a field has parts of the operation, and false if it is a value.
    fn has_parts(&self, name: &str, object: &Map<String, Value>) -> bool {
        if self.mapping.role(name).is_some() {
            return false;
        }
        let is_within = |it: &(Role, String)| {
            it.1.strip_prefix(name)
                .is_some_and(|it| it.starts_with('.'))
        };
        let is_part = |inner: &String| Role::usual(&format!("{name}.{inner}")).is_some();
        let is_main = |inner: &String| is_one_of(inner, "key value");
        self.mapping.fields.iter().any(is_within)
            || match Role::usual(name) {
                Some(Role::Input | Role::Output | Role::Value) if self.is_nested => true,
                Some(Role::Input | Role::Output) => {
                    object.keys().any(is_main) && object.keys().all(is_part)
                }
                _ => false,
            }
    }

    fn role_of(&self, name: &str, first: &Cell) -> Option<Role> {
        let usual = match (Role::usual(name), first) {
            // As in `"type": "put"`.
            (Some(Role::Type), Cell::Text(word)) if Word::parse(word).is_none() => Some(Role::F),
            // As in `"timeout": 30`.
            (Some(Role::Unknown), _) if !first.is_null() && first.boolean().is_none() => None,
            (role, _) => role,
        };
        self.mapping
            .role(name)
            .or(usual.filter(|it| !self.mapping.has(*it)))
    }

    /// Gives the new fields of a record their roles.
    #[cold]
    fn bind(&mut self, cells: &Cells) -> Result<(), Unexpected> {
        let known = self.roles.len();
        self.roles.resize(self.names.len(), None);
        for (field, cell) in cells.iter().filter(|it| it.0 >= known) {
            self.roles[*field] = self.role_of(&self.names[*field], cell);
        }
        if known == 0 {
            let is_invocation = |(field, cell): &(usize, Cell)| {
                self.roles[*field] == Some(Role::Type)
                    && word_of_type(cell) == Some(Word::Is(Type::Invoke))
            };
            self.has_rows =
                self.roles.contains(&Some(Role::Start)) && !cells.iter().any(is_invocation);
            if !self.has_rows && !self.roles.contains(&Some(Role::Type)) {
                return Err(self.lacks(
                    "the start and the end of each operation, or the type of each event",
                    "start=NAME,end=NAME",
                ));
            }
        }
        for (role, name) in self.roles.iter_mut().zip(&self.names) {
            let is_unused = match role {
                Some(Role::Id | Role::Index | Role::Time) => self.has_rows,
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
        if self.roles.len() < self.names.len() {
            self.bind(cells)?;
        }
        for (field, cell) in cells.iter().filter(|it| !it.1.is_null()) {
            let Some(role) = self.roles[*field] else {
                continue;
            };
            let earlier = std::mem::replace(&mut record.0[role as usize], cell);
            if !earlier.is_null() && earlier != cell && role != Role::Ignore {
                return Err(self.ambiguous(role));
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
            format!("{names}; choose one with --field {role}=NAME"),
        )
    }

    /// The error for a record without something that it needs.
    pub(super) fn lacks(&self, what: &str, example: &str) -> Unexpected {
        let names = self.list(|_, _| true).join(", ");
        Unexpected::new(
            what,
            format!("none in the fields {names}; use --field {example}"),
        )
    }

    /// Fails if a field that was given a meaning does not occur.
    pub(super) fn require_stated(&self) -> Result<(), Unexpected> {
        match self
            .mapping
            .fields
            .iter()
            .find(|it| !self.numbers.contains_key(&it.1))
        {
            Some((_, name)) => Err(Unexpected::new(
                format!("the field {name:?}"),
                format!("only {}", self.list(|_, _| true).join(", ")),
            )),
            None => Ok(()),
        }
    }

    fn list(&self, is_wanted: impl Fn(Option<Role>, &str) -> bool) -> Vec<String> {
        let fields = self.roles.iter().zip(&self.names);
        fields
            .filter(|it| is_wanted(*it.0, it.1))
            .map(|it| format!("{:?}", it.1))
            .collect()
    }

    /// Says what was recognised, in the notation of `--field`.
    pub(super) fn note(&self, is_unread: impl Fn(&str) -> bool) -> String {
        let fields = self.roles.iter().zip(&self.names);
        let known: Vec<String> = fields
            .filter_map(|(role, name)| Some(format!("{}={name}", (*role)?.name())))
            .collect();
        let others = match self
            .list(|role, name| role.is_none() && is_unread(name))
            .join(", ")
        {
            none if none.is_empty() => none,
            names => format!("; not recognised: {names}"),
        };
        let record = if self.has_rows {
            "an operation"
        } else {
            "an invocation or a completion"
        };
        format!(
            "each record was read as {record}, with {}{others}",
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
