//! What the user says about a file: by flags, or in a mapping file.

use std::fmt;
use std::marker::PhantomData;
use std::str::FromStr;

use serde::de::{self, Deserialize, Deserializer, MapAccess, Visitor};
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
    /// By field: values or patterns, with their meanings.
    pub(super) outcomes: Vec<(String, Vec<(String, Meaning)>)>,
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
        let role = parse_role(meaning)?;
        self.fields
            .retain(|it| !(it.name == field && (it.is_from_file || it.role == role)));
        if let Some(other) = self.role(field) {
            return Err(format!(
                "the field {field:?} cannot be both {} and {meaning}",
                other.name()
            ));
        }
        self.fields.push(Field {
            name: field.to_owned(),
            role,
            meaning: meaning.to_owned(),
            is_from_file: false,
        });
        Ok(())
    }

    /// Renames operations, each from the first name to the second.
    pub fn rename_functions(&mut self, names: &[(String, String)]) {
        for (old, new) in names {
            let is_insertion = new == PUT_IF_ABSENT;
            self.insertions.extend(is_insertion.then(|| old.clone()));
            self.renames.push((
                old.clone(),
                if is_insertion { "cas" } else { new }.to_owned(),
            ));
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
        self.role(field) == Some(Role::F)
            && self
                .outcomes_of(field)
                .iter()
                .any(|it| it.1 == Meaning::Invoke)
    }

    pub(super) fn has_by_flag(&self, role: Role) -> bool {
        self.fields
            .iter()
            .any(|it| it.role == role && !it.is_from_file)
    }

    pub(super) fn field(&self, name: &str) -> Option<&Field> {
        self.fields.iter().find(|it| it.name == name)
    }

    pub(super) fn role(&self, field: &str) -> Option<Role> {
        self.field(field).map(|it| it.role)
    }

    /// The nanoseconds per unit of a field, if its meaning or its name has a unit.
    pub(super) fn unit(&self, field: &str) -> Option<i128> {
        let stated = self
            .field(field)
            .and_then(|it| clock::unit_of_name(&it.meaning));
        stated.or(clock::unit_of_name(field))
    }

    /// True if a field has a meaning, whether stated or usual.
    pub(in crate::history) fn knows(&self, field: &str) -> bool {
        self.role(field).or(Role::usual(field)).is_some()
    }

    /// True if a value with this meaning is no value of a field. Nor is an end that is `unknown`, or an expected value that is `absent`.
    pub(super) fn is_placeholder(&self, field: &str, meaning: Meaning) -> bool {
        let role = || self.role(field).or_else(|| Role::usual(field));
        match meaning {
            Meaning::Empty => true,
            Meaning::Outcome(Outcomes::UNKNOWN) => role().is_some_and(Role::is_time),
            Meaning::Outcome(Outcomes::ABSENT) => role() == Some(Role::Old),
            _ => false,
        }
    }

    /// What a value of a field means in one operation, if the mapping says that separately.
    pub(super) fn scoped_entry(
        &self,
        field: &str,
        operation: &str,
        value: &Cell,
    ) -> Option<&(String, Meaning)> {
        let sections = self.outcomes.iter();
        let own = sections
            .filter_map(|it| Some((&it.0, it.0.strip_prefix(field)?.strip_prefix(" of ")?)));
        own.clone().next()?;
        [operation, base_name(operation), self.renamed(operation)]
            .into_iter()
            .find_map(|name| self.entry(own.clone().find(|it| it.1 == name)?.0, &value.name()))
    }

    /// True if it names a part of a field, such as `args.0`.
    pub(super) fn has_part_of(&self, field: &str) -> bool {
        self.fields.iter().any(|it| {
            it.name
                .strip_prefix(field)
                .is_some_and(|rest| rest.starts_with('.'))
        })
    }

    pub(super) fn outcomes_of(&self, field: &str) -> &[(String, Meaning)] {
        let entries = self.outcomes.iter().find(|it| it.0 == field);
        entries.map_or(&[], |it| &it.1)
    }

    /// The entry for a value of a field: its own, or else the longest pattern that matches it.
    pub(super) fn entry(&self, field: &str, value: &str) -> Option<&(String, Meaning)> {
        let entries = self.outcomes_of(field);
        // A cell of CSV does not keep the letter case of these.
        let is_keyword = matches!(value, "true" | "false" | "null");
        let is_same =
            |text: &str| text == value || (is_keyword && text.eq_ignore_ascii_case(value));
        entries.iter().find(|it| is_same(&it.0)).or_else(|| {
            let patterns = entries
                .iter()
                .filter(|it| !matches!(value, "" | "null") && last_match(&it.0, value).is_some());
            patterns.max_by_key(|it| it.0.len())
        })
    }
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

fn parse_role(meaning: &str) -> Result<Role, String> {
    let with_unit = meaning
        .rsplit_once('_')
        .filter(|it| clock::unit_of_name(it.1).is_some());
    let name = with_unit.map_or(meaning, |it| it.0);
    let role = ROLES.iter().find(|it| it.1 == name).map(|it| it.0);
    role.filter(|it| with_unit.is_none() || it.is_time())
        .ok_or_else(|| {
            format!(
                "unknown meaning {meaning:?}: must be one of {}",
                ROLES.map(|it| it.1).join(", ")
            )
        })
}

#[derive(serde::Deserialize)]
#[serde(
    deny_unknown_fields,
    expecting = "a map with fields, operations and outcomes"
)]
struct File {
    model: Option<Entry<Name>>,
    initial: Option<Value>,
    numbers: Option<Entry<Numbers>>,
    fields: Option<Entries<Entry<Field>>>,
    operations: Option<Entries<Entry<Name>>>,
    answers: Option<Entries<Entry<Answers>>>,
    outcomes: Option<Entries<Entries<Entry<Meaning>>>>,
}

/// None for [`OPEN`].
#[derive(serde::Deserialize)]
#[serde(try_from = "String", bound = "T: FromStr<Err = String>")]
struct Entry<T>(Option<T>);

impl<T: FromStr<Err = String>> TryFrom<String> for Entry<T> {
    type Error = String;

    fn try_from(word: String) -> Result<Self, String> {
        (word != OPEN).then(|| word.parse()).transpose().map(Entry)
    }
}

/// A field of a mapping file, still without its name.
impl FromStr for Field {
    type Err = String;

    fn from_str(meaning: &str) -> Result<Self, String> {
        Ok(Field {
            name: String::new(),
            role: parse_role(meaning)?,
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
        (word == "text")
            .then_some(Numbers)
            .ok_or_else(|| format!("expected text, found {word:?}"))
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
struct Entries<T>(Vec<(String, T)>);

impl<'de, T: Deserialize<'de>> Deserialize<'de> for Entries<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_map(EntriesVisitor(PhantomData))
    }
}

struct EntriesVisitor<T>(PhantomData<T>);

impl<'de, T: Deserialize<'de>> Visitor<'de> for EntriesVisitor<T> {
    type Value = Entries<T>;

    fn expecting(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str("a map")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Entries<T>, A::Error> {
        let mut entries: Vec<(String, T)> = Vec::new();
        while let Some(key) = map.next_key::<String>()? {
            if entries.iter().any(|it| it.0 == key) {
                return Err(de::Error::custom(format!(
                    "{key:?} occurs twice; remove one"
                )));
            }
            if entries.len() == ENTRIES_MAX {
                return Err(de::Error::custom(format!(
                    "more than {ENTRIES_MAX} entries; join similar values with *"
                )));
            }
            entries.push((key, map.next_value()?));
        }
        Ok(Entries(entries))
    }
}

impl<'de> Deserialize<'de> for Mapping {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        fn answered<T>(section: Option<Entries<Entry<T>>>) -> impl Iterator<Item = (String, T)> {
            let entries = section.into_iter().flat_map(|it| it.0);
            entries.filter_map(|(name, entry)| Some((name, entry.0?)))
        }
        let file = File::deserialize(deserializer)?;
        let fields = answered(file.fields).map(|(name, field)| Field { name, ..field });
        let outcomes = file.outcomes.into_iter().flat_map(|it| it.0);
        let outcomes =
            outcomes.map(|(field, values)| (field, answered(Some(values)).collect::<Vec<_>>()));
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
        let mut entries = mapping
            .outcomes
            .iter()
            .flat_map(|(field, own)| own.iter().map(move |it| (field, it)));
        if let Some((field, (text, _))) = entries
            .clone()
            .find(|(_, it)| it.1 == Meaning::Wrapper && !it.0.contains('*'))
        {
            return Err(de::Error::custom(format!(
                "{text:?} under {field:?} needs a * for the value"
            )));
        }
        let is_scoped = |name: &str| name.contains(" of ") && mapping.field(name).is_none();
        if let Some((field, (_, meaning))) = entries.find(|(field, it)| {
            matches!(it.1, Meaning::Wrapper | Meaning::Empty) && is_scoped(field)
        }) {
            return Err(de::Error::custom(format!(
                "`{}` holds in all operations, so it cannot stand under {field:?}",
                meaning.name()
            )));
        }
        mapping.rename_functions(&renames.collect::<Vec<_>>());
        Ok(mapping)
    }
}
