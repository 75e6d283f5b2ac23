//! What the user says about a file: by flags, or in a mapping file.

use std::fmt;
use std::str::FromStr;

use serde::de::{Deserialize, Deserializer, Error, MapAccess, Visitor};
use serde_json::Value;

use super::cell::{Cell, last_match};
use super::names::{ROLES, Role};
use crate::history::ambiguity::Outcomes;
use crate::history::clock;
use crate::history::stated::{Answers, Stated};

/// Marks an open question in a mapping file. Such an entry says nothing.
pub(super) const OPEN: &str = "OPEN";

/// Stands for a `cas` that expects no value, and whose record has only the new one. The spaces keep it apart from users' names.
pub(super) const PUT_IF_ABSENT: &str = "put if absent";

/// Joins an operation and a field in the name of a [variant](Mapping::variants).
pub(super) const WITH: &str = " with ";

/// The most entries in one section of a mapping file, which are searched linearly.
const ENTRIES_MAX: usize = 1 << 10;

/// The meanings of fields, of their values, and of the names of operations; also the model, the initial value and the
/// meanings of answers. Whatever it leaves out has its usual meaning, or is an open question.
///
/// It can be deserialized from a mapping file, which [`draft_mapping`](crate::draft_mapping) drafts.
///
/// # Examples
/// ```
/// use ordeal_checker::history::{Mapping, ReadOptions, Type};
///
/// let mapping: Mapping = serde_json::from_str(
///     r#"{"fields": {"who": "process"}, "outcomes": {"error": {"disk * is full": "fail"}}}"#,
/// )?;
/// let csv = "who,op,value,start,end,error\n7,write,1,10,20,disk 2 is full\n";
/// let history = mapping.read(csv.as_bytes(), ReadOptions::default())?;
/// assert_eq!(history.op(1).process.to_string(), "7");
/// assert_eq!(history.op(1).type_, Type::Fail);
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Mapping {
    pub(super) fields: Vec<Field>,
    /// By field.
    pub(super) outcomes: Vec<(String, Vec<Entry>)>,
    pub(in crate::history) renames: Vec<(String, String)>,
    /// The operations that are a [`PUT_IF_ABSENT`]. They are also renamed to `cas`.
    pub(super) insertions: Vec<String>,
    /// If the input joins several files: the name of each, and the number of lines before it.
    pub(in crate::history) files: Vec<(String, u64)>,
    pub(in crate::history) mode: Mode,
    pub(in crate::history) stated: Stated,
}

/// How the records of a file are read.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(in crate::history) enum Mode {
    /// Ops in Jepsen's form are taken as they are.
    #[default]
    Detect,
    Map,
    /// Each record becomes an op of the nemesis, and all its fields are kept as unknown ones.
    Survey,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Field {
    pub(super) name: String,
    pub(super) role: Role,
    /// The role as it was written, which may have a unit.
    pub(super) meaning: String,
    /// A mapping file serves many histories, and its draft repeats the defaults. So it says less than a flag.
    pub(super) is_from_file: bool,
}

/// A value or a pattern, with its meaning.
pub(super) type Entry = (String, Meaning);

/// What a value of a field stands for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Meaning {
    Invoke,
    /// It stands in a field that has no value, as `-` does.
    Empty,
    /// The last `*` of the pattern is the value, and the rest only surrounds it.
    Wrapper,
    Outcome(Outcomes),
}

impl Meaning {
    pub(super) fn name(self) -> &'static str {
        match self {
            Meaning::Invoke => "invoke",
            Meaning::Empty => "empty",
            Meaning::Wrapper => "value",
            Meaning::Outcome(outcome) => outcome.names()[0],
        }
    }
}

impl Mapping {
    /// Gives a field a meaning such as `process`, `start` or `duration_ms`. A field within another is named
    /// `outer.inner`.
    ///
    /// # Errors
    /// If there is no such meaning, or the field has another one.
    pub fn set_field(&mut self, meaning: &str, field: &str) -> Result<(), String> {
        let mut new: Field = meaning.parse()?;
        (new.name, new.is_from_file) = (field.to_owned(), false);
        let is_replaced = |it: &Field| it.name == field && (it.is_from_file || it.role == new.role);
        self.fields.retain(|it| !is_replaced(it));
        if let Some(other) = self.role(field).map(Role::name) {
            return Err(format!(
                "the field {field:?} cannot be both {other} and {meaning}"
            ));
        }
        self.fields.push(new);
        Ok(())
    }

    /// Renames operations, each from the first name to the second.
    pub fn rename_functions(&mut self, names: &[(String, String)]) {
        for (old, new) in names {
            let is_insertion = new == PUT_IF_ABSENT;
            self.insertions.extend(is_insertion.then(|| old.clone()));
            let new = if is_insertion { "cas" } else { new };
            self.renames.push((old.clone(), new.to_owned()));
        }
    }

    pub(super) fn renamed<'a>(&'a self, operation: &'a str) -> &'a str {
        let entry = self.renames.iter().find(|it| it.0 == operation);
        entry.map_or(operation, |it| &it.1)
    }

    /// The operations that have another name if their record has a field, each with that field.
    pub(super) fn variants(&self) -> impl Iterator<Item = (&str, &str)> {
        let names = self.renames.iter().filter_map(|it| it.0.split_once(WITH));
        names.map(|(operation, rest)| (operation, rest.split_once('=').map_or(rest, |it| it.0)))
    }

    /// True if even ops in Jepsen's form go through the mapping.
    pub(in crate::history) fn has_fields(&self) -> bool {
        !self.fields.is_empty()
            || !self.outcomes.is_empty()
            || !self.insertions.is_empty()
            || self.variants().next().is_some()
            || self.mode != Mode::Detect
    }

    pub(super) fn has(&self, role: Role) -> bool {
        self.fields.iter().any(|it| it.role == role)
    }

    /// True if the field with the operation also tells invocations from completions, as in `read_start`.
    pub(super) fn has_phases(&self, field: &str) -> bool {
        let mut entries = self.outcomes_of(field).iter();
        self.role(field) == Some(Role::F) && entries.any(|it| it.1 == Meaning::Invoke)
    }

    pub(super) fn has_by_flag(&self, role: Role) -> bool {
        let mut fields = self.fields.iter();
        fields.any(|it| it.role == role && !it.is_from_file)
    }

    pub(super) fn field(&self, name: &str) -> Option<&Field> {
        self.fields.iter().find(|it| it.name == name)
    }

    pub(super) fn role(&self, field: &str) -> Option<Role> {
        self.field(field).map(|it| it.role)
    }

    /// The role that is stated for a field, or else that of its name.
    pub(super) fn likely_role(&self, field: &str) -> Option<Role> {
        self.role(field).or_else(|| Role::usual(field))
    }

    /// The nanoseconds per unit of a field, if its meaning or its name has a unit.
    pub(super) fn unit(&self, field: &str) -> Option<i128> {
        let meaning = self.field(field).map_or("", |it| &it.meaning);
        clock::unit_of_name(meaning).or(clock::unit_of_name(field))
    }

    /// True if a field has a meaning, whether stated or usual.
    pub(in crate::history) fn knows(&self, field: &str) -> bool {
        self.likely_role(field).is_some()
    }

    /// True if a value with this meaning is no value of a field. Nor is an end that is `unknown`, or an expected value that is `absent`.
    pub(super) fn is_placeholder(&self, field: &str, meaning: Meaning) -> bool {
        let role = || self.likely_role(field);
        match meaning {
            Meaning::Empty => true,
            Meaning::Outcome(Outcomes::UNKNOWN) => role().is_some_and(Role::is_time),
            Meaning::Outcome(Outcomes::ABSENT) => role() == Some(Role::Old),
            _ => false,
        }
    }

    /// What a value of a field means in one operation, if the mapping says that separately.
    pub(super) fn scoped_entry(&self, field: &str, f: &str, value: &Cell) -> Option<&Entry> {
        let sections = self.outcomes.iter().map(|it| &it.0);
        let own =
            sections.filter_map(|it| Some((it, it.strip_prefix(field)?.strip_prefix(" of ")?)));
        own.clone().next()?;
        let entry = |name| self.entry(own.clone().find(|it| it.1 == name)?.0, &value.name());
        [f, base_name(f), self.renamed(f)]
            .into_iter()
            .find_map(entry)
    }

    /// True if it names a part of a field, such as `args.0`.
    pub(super) fn has_part_of(&self, field: &str) -> bool {
        self.fields.iter().any(|it| is_part_of(&it.name, field))
    }

    pub(super) fn outcomes_of(&self, field: &str) -> &[Entry] {
        let entries = self.outcomes.iter().find(|it| it.0 == field);
        entries.map_or(&[], |it| &it.1)
    }

    /// The entry for a value of a field: its own, or else the longest pattern that matches it.
    pub(super) fn entry(&self, field: &str, value: &str) -> Option<&Entry> {
        let entries = self.outcomes_of(field);
        // A cell of CSV does not keep the letter case of these.
        let is_keyword = matches!(value, "true" | "false" | "null");
        let is_same =
            |text: &str| text == value || (is_keyword && text.eq_ignore_ascii_case(value));
        let is_match =
            |it: &&Entry| !matches!(value, "" | "null") && last_match(&it.0, value).is_some();
        let longest = || entries.iter().filter(is_match).max_by_key(|it| it.0.len());
        entries.iter().find(|it| is_same(&it.0)).or_else(longest)
    }

    /// Fails for an entry under `outcomes` that can have no effect.
    fn validate(&self) -> Result<(), String> {
        for (field, entries) in &self.outcomes {
            let is_scoped = field.contains(" of ") && self.field(field).is_none();
            for (text, meaning) in entries {
                if *meaning == Meaning::Wrapper && !text.contains('*') {
                    return Err(format!("{text:?} under {field:?} needs a * for the value"));
                } else if is_scoped && matches!(meaning, Meaning::Wrapper | Meaning::Empty) {
                    let word = meaning.name();
                    return Err(format!(
                        "`{word}` holds in all operations, so it cannot stand under {field:?}"
                    ));
                }
            }
        }
        Ok(())
    }
}

/// True for a name such as `args.0`, if `outer` is `args`.
pub(super) fn is_part_of(name: &str, outer: &str) -> bool {
    name.strip_prefix(outer)
        .is_some_and(|it| it.starts_with('.'))
}

/// The operation of a [variant](Mapping::variants), as the file names it.
pub(super) fn base_name(operation: &str) -> &str {
    operation.split_once(WITH).map_or(operation, |it| it.0)
}

/// The name under `outcomes` for what a field means in one operation.
pub(super) fn scoped(field: &str, operation: &str) -> String {
    format!("{field} of {operation}")
}

/// True for the name of a field, and for its [`scoped`] names.
pub(super) fn is_about(name: &str, field: &str) -> bool {
    name.strip_prefix(field)
        .is_some_and(|it| it.is_empty() || it.starts_with(" of "))
}

#[derive(serde::Deserialize)]
#[serde(
    deny_unknown_fields,
    expecting = "a map with fields, operations and outcomes"
)]
struct File {
    model: Option<OrOpen<Name>>,
    initial: Option<Value>,
    numbers: Option<OrOpen<Numbers>>,
    fields: Option<Section<OrOpen<Field>>>,
    operations: Option<Section<OrOpen<Name>>>,
    answers: Option<Section<OrOpen<Answers>>>,
    outcomes: Option<Section<Section<OrOpen<Meaning>>>>,
}

/// None for [`OPEN`].
#[derive(serde::Deserialize)]
#[serde(try_from = "String", bound = "T: FromStr<Err = String>")]
struct OrOpen<T>(Option<T>);

impl<T: FromStr<Err = String>> TryFrom<String> for OrOpen<T> {
    type Error = String;

    fn try_from(word: String) -> Result<Self, String> {
        (word != OPEN).then(|| word.parse()).transpose().map(OrOpen)
    }
}

/// A field of a mapping file, still without its name.
impl FromStr for Field {
    type Err = String;

    fn from_str(meaning: &str) -> Result<Self, String> {
        let role = match meaning.rsplit_once('_') {
            Some((name, unit)) => {
                clock::unit_of_name(unit).and(Role::named(name).filter(|it| it.is_time()))
            }
            None => Role::named(meaning),
        };
        let names = ROLES.map(|it| it.1).join(", ");
        Ok(Field {
            name: String::new(),
            role: role.ok_or(format!(
                "unknown meaning {meaning:?}: must be one of {names}"
            ))?,
            meaning: meaning.to_owned(),
            is_from_file: true,
        })
    }
}

struct Name(String);

impl FromStr for Name {
    type Err = String;

    fn from_str(name: &str) -> Result<Self, String> {
        let name = (!name.is_empty()).then(|| Name(name.to_owned()));
        name.ok_or_else(|| "expected the name of an operation, such as read, or of a model".into())
    }
}

/// Says that numbers come back as text.
struct Numbers;

impl FromStr for Numbers {
    type Err = String;

    fn from_str(word: &str) -> Result<Self, String> {
        let numbers = (word == "text").then_some(Numbers);
        numbers.ok_or_else(|| format!("expected text, found {word:?}"))
    }
}

impl FromStr for Meaning {
    type Err = String;

    fn from_str(word: &str) -> Result<Self, String> {
        let outcomes = Outcomes::NAMES.iter().map(|it| Meaning::Outcome(it.0));
        let mut all = outcomes.chain([Meaning::Invoke, Meaning::Empty, Meaning::Wrapper]);
        all.find(|it| it.name() == word).ok_or_else(|| {
            let outcomes = Outcomes::ANY.names().join(", ");
            format!("unknown outcome {word:?}: must be one of {outcomes}, invoke, empty, value")
        })
    }
}

/// A map that keeps its order and rejects a repeated key.
struct Section<T>(Vec<(String, T)>);

impl<'de, T: Deserialize<'de>> Deserialize<'de> for Section<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_map(Section(Vec::new()))
    }
}

impl<'de, T: Deserialize<'de>> Visitor<'de> for Section<T> {
    type Value = Self;

    fn expecting(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str("a map")
    }

    fn visit_map<A: MapAccess<'de>>(mut self, mut map: A) -> Result<Self, A::Error> {
        while let Some(key) = map.next_key::<String>()? {
            if self.0.iter().any(|it| it.0 == key) {
                return Err(Error::custom(format!("{key:?} occurs twice; remove one")));
            } else if self.0.len() == ENTRIES_MAX {
                let why = format!("more than {ENTRIES_MAX} entries; join similar values with *");
                return Err(Error::custom(why));
            }
            self.0.push((key, map.next_value()?));
        }
        Ok(self)
    }
}

impl<'de> Deserialize<'de> for Mapping {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        fn answered<T>(section: Option<Section<OrOpen<T>>>) -> impl Iterator<Item = (String, T)> {
            let entries = section.into_iter().flat_map(|it| it.0);
            entries.filter_map(|(name, entry)| Some((name, entry.0?)))
        }
        let file = File::deserialize(deserializer)?;
        let fields = answered(file.fields).map(|(name, field)| Field { name, ..field });
        let outcomes = file.outcomes.into_iter().flat_map(|it| it.0);
        let outcomes =
            outcomes.map(|(field, own)| (field, answered(Some(own)).collect::<Vec<_>>()));
        let renames = answered(file.operations).map(|(old, new)| (old, new.0));
        let mut mapping = Mapping {
            fields: fields.collect(),
            outcomes: outcomes.filter(|it| !it.1.is_empty()).collect(),
            stated: Stated {
                model: file.model.and_then(|it| Some(it.0?.0)),
                initial: file.initial.filter(|it| it != OPEN).unwrap_or_default(),
                answers: answered(file.answers).collect(),
                has_numbers_as_text: file.numbers.is_some_and(|it| it.0.is_some()),
            },
            ..Mapping::default()
        };
        mapping.validate().map_err(Error::custom)?;
        mapping.rename_functions(&renames.collect::<Vec<_>>());
        Ok(mapping)
    }
}
