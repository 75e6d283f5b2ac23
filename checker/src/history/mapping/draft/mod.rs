//! Drafts a mapping file. As long as nobody edits it, it says no more than the mapping that it was drafted with.
//!
//! A draft asks about the ambiguities that keep the file from a verdict, and guesses no further ones. If the file is refused,
//! or no line of a mapping is known to help, it asks about all that is unknown.

mod columns;
mod text;

use std::collections::BTreeMap;

use hashbrown::HashSet;
use serde_json::Value;

use super::cell::Cell;
use super::layout::word_of_type;
use super::names::{Kind, Role, is_usual_error};
use super::odd_answers::odd_answers;
use super::signals;
use super::statements::{Mapping, OPEN, PUT_IF_ABSENT, WITH, is_part_of};
use crate::history::{History, clock, name};
pub(in crate::history) use columns::field_with_variants;
use columns::{Column, Uses};
use text::{ANSWERS, FIELDS, OPERATIONS, OUTCOMES, TOP, examples, scalar, section};

/// A field with more open values gets patterns.
const VALUES_MAX: usize = 20;

/// A field with more values is shown by examples.
const SHOWN_MAX: usize = 12;

const UNIT: &str = "add its unit, as in duration_ms, unless the other time has none either";

/// Open values, with their uses.
type Asked<'a> = Vec<(String, Uses<'a>)>;

/// What keeps a file from a verdict.
#[derive(Default)]
pub(crate) struct Obstacles {
    /// The lines of a mapping that would settle its ambiguities, as JSON.
    pub(crate) lines: Vec<Value>,
    /// True if there is another obstacle.
    pub(crate) is_unexplained: bool,
}

struct Draft<'a> {
    mapping: &'a Mapping,
    survey: &'a History,
    read: Option<&'a History>,
    obstacles: &'a Obstacles,
    columns: Vec<Column<'a>>,
}

/// `survey` has every field as an unknown one. `read` is the history, unless the file was refused. `unclear` selects the
/// operations that may need another name.
pub(in crate::history) fn draft(
    mapping: &Mapping,
    survey: &History,
    read: Option<&History>,
    obstacles: &Obstacles,
    unclear: fn(Vec<String>) -> Vec<String>,
) -> String {
    let mut columns: Vec<Column> = Column::all(survey, mapping).collect();
    columns.retain(|it| !(it.values.is_empty() && mapping.has_part_of(&it.name)));
    let draft = Draft {
        mapping,
        survey,
        read,
        obstacles,
        columns,
    };
    let mut operations = BTreeMap::new();
    if obstacles.is_unexplained {
        let unclear = draft.unclear_operations(unclear).into_iter();
        operations.extend(unclear.map(|f| (f, OPEN.to_owned())));
    }
    for (old, new) in &mapping.renames {
        let insertion = mapping.insertions.contains(old).then_some(PUT_IF_ABSENT);
        operations.insert(old.clone(), insertion.map_or(scalar(new), str::to_owned));
    }
    let operations = draft.entries("operations", operations);
    let answers = mapping.stated.answers.iter();
    let answers = answers.map(|it| (it.0.clone(), it.1.to_string()));
    let answers = draft.entries("answers", answers.collect());
    let about_answers = if answers.is_empty() { "" } else { ANSWERS };
    let (settings, fields, outcomes) = (draft.settings(), draft.fields(), draft.outcomes());
    format!(
        "{TOP}{settings}{FIELDS}{fields}{OPERATIONS}{operations}{about_answers}{answers}{OUTCOMES}{outcomes}"
    )
}

impl<'a> Draft<'a> {
    /// The entries of the obstacles' lines in one section.
    fn offered(&self, section: &'a str) -> impl Iterator<Item = (&'a String, &'a Value)> + use<'a> {
        let sections = self.obstacles.lines.iter().map(move |line| &line[section]);
        sections.filter_map(Value::as_object).flatten()
    }

    /// The stated entries of a section, and the open ones with their possible meanings.
    fn entries(&self, section: &'a str, mut entries: BTreeMap<String, String>) -> String {
        for (key, _) in self.offered(section) {
            let meanings = self.offered(section).filter(|it| it.0 == key);
            let meanings: Vec<String> = meanings.map(|it| name(it.1.clone())).collect();
            let open = format!("{OPEN}  # {}", meanings.join(" or "));
            entries.entry(key.clone()).or_insert(open);
        }
        let line = |(key, meaning): (String, String)| format!("  {}: {meaning}\n", scalar(&key));
        entries.into_iter().map(line).collect()
    }

    /// The entries outside the sections.
    fn settings(&self) -> String {
        let line = |key: &str, stated: Option<String>| {
            let offered = self.obstacles.lines.iter().find_map(|it| it.get(key));
            let value = stated.or(offered.map(|it| format!("{OPEN}  # perhaps {it}")));
            value.map_or(String::new(), |it| format!("{key}: {it}\n"))
        };
        let stated = &self.mapping.stated;
        let model = stated.model.as_deref().map(scalar);
        let initial = (!stated.initial.is_null()).then(|| stated.initial.to_string());
        let numbers = stated.has_numbers_as_text.then(|| "text".to_owned());
        line("model", model) + &line("initial", initial) + &line("numbers", numbers)
    }

    fn column(&self, name: &str) -> Option<&Column<'a>> {
        self.columns.iter().find(|it| it.name == name)
    }

    /// None if the field is unknown.
    fn meaning(&self, column: &Column) -> Option<&'a str> {
        // The names of two fields may suggest a role that only one can have.
        let is_contested =
            |role: Role| !role.tells_outcome() && self.survey.fields_with(role.name()).count() > 1;
        let is_clear = |role: &Role| self.read.is_some() || !is_contested(*role);
        let usual = column.role.filter(is_clear);
        let stated = self.mapping.field(&column.name);
        stated.map(|it| &*it.meaning).or(usual.map(Role::name))
    }

    /// The lines for the columns, and for the stated fields that have none, such as those at the top of the file.
    fn fields(&self) -> String {
        let stated = self.mapping.fields.iter();
        let others = stated.filter(|it| self.column(&it.name).is_none());
        let others = others.map(|it| format!("{}: {}", scalar(&it.name), it.meaning));
        let lines = self.columns.iter().map(|it| self.field(it)).chain(others);
        lines.fold(String::new(), |text, line| text + "  " + &line + "\n")
    }

    /// The line of a field that does not matter is a comment.
    fn field(&self, column: &Column) -> String {
        let (name, field) = (&column.name, scalar(&column.name));
        // What a missing value means may be in any unknown field.
        let lacks_value = |it: (&String, &Value)| it.1.get("null").is_some();
        let is_within = |it: (&String, &Value)| name == it.0 || is_part_of(name, it.0);
        let is_asked = self.obstacles.is_unexplained
            || self.offered("outcomes").any(lacks_value)
            || self.offered("fields").any(is_within);
        let is_used = |history: &History| history.ignored_fields().all(|it| it != name);
        let is_clock = clock::of_field(name).is_some() && self.read.is_some_and(is_used);
        let lacks_unit = self.read.is_none() && self.mapping.unit(name).is_none();
        match self.meaning(column) {
            Some("duration") if lacks_unit => format!("{field}: duration  # {UNIT}"),
            Some("duration")
                if self.mapping.field(name).is_none() && self.offered("fields").any(is_within) =>
            {
                format!(
                    "{field}: {OPEN}  # duration if it has the unit of the times; or else add the units, as in duration_us"
                )
            }
            Some(meaning) => format!("{field}: {meaning}"),
            None if is_clock => format!("# {field}: time"),
            None if !is_asked => format!("# {field}: ignore  # {}", examples(&column.values)),
            None if column.has_parts => format!("{field}: {OPEN}  # as a whole; its parts follow"),
            None => format!("{field}: {OPEN}  # {}", examples(&column.values)),
        }
    }

    /// The operations that no model has, and those other than a `cas` that expect a value.
    fn unclear_operations(&self, unclear: fn(Vec<String>) -> Vec<String>) -> Vec<String> {
        let with_role = |role| self.columns.iter().filter(move |it| it.role == Some(role));
        let Some(field) = with_role(Role::F).next() else {
            return Vec::new();
        };
        let mut all = unclear(field.values.iter().map(|it| name(it.0.clone())).collect());
        all.truncate(VALUES_MAX);
        for old in with_role(Role::Old).filter(|_| self.read.is_none()) {
            let [names, olds] = [field, old].map(|it| self.survey.ignored_column(&it.name));
            let users = names.into_iter().zip(olds).filter(|it| !it.1.is_null());
            let users: HashSet<_> = users.map(|it| it.0).filter(|it| !it.is_null()).collect();
            let others = users.into_iter().map(|f| self.survey.text(f));
            let others = others.filter(|f| Kind::of(self.mapping.renamed(f)) != Kind::Cas);
            all.extend(others.map(|f| format!("{f}{WITH}{}", old.name)));
        }
        all
    }

    /// The open values of the history, if the obstacles are about their field, and the further values that these name.
    fn open_values(&self) -> BTreeMap<String, Asked<'a>> {
        let mut asked: BTreeMap<String, Asked> = BTreeMap::new();
        if let Some(history) = self.read {
            for open in history.open_rows().chain(odd_answers(history, &|_| false)) {
                let values = asked.entry(open.field.to_owned()).or_default();
                values.push((open.value.into_owned(), Uses::once(history, open.row)));
            }
        }
        asked.retain(|field, _| {
            self.obstacles.is_unexplained || self.offered("outcomes").any(|it| it.0 == field)
        });
        for (field, offered) in self.offered("outcomes") {
            let cells = self.column(field).into_iter().flat_map(|it| &it.values);
            let mut cells = cells.map(|it| (name(it.0.clone()), it.1));
            if let Some(cell) = cells.find(|it| offered.get(&it.0).is_some()) {
                let values = asked.entry(field.clone()).or_default();
                values.extend(values.iter().all(|it| it.0 != cell.0).then_some(cell));
            }
        }
        asked
    }

    /// The open values and the stated ones: for each column, then for fields in one operation and for those that this file lacks.
    fn outcomes(&self) -> String {
        let (mut asked, mut text) = (self.open_values(), String::new());
        for (name, _) in &self.mapping.outcomes {
            asked.entry(name.clone()).or_default();
        }
        for column in &self.columns {
            let open = asked.remove(&column.name).unwrap_or_default();
            text += &self.values(column, Uses::sum(open));
        }
        for (name, open) in asked {
            text += &section(self.mapping, &name, &Uses::sum(open), &str::to_owned, &[]);
        }
        text
    }

    /// The part of `outcomes` for a field.
    fn values(&self, column: &Column<'a>, mut open: Asked<'a>) -> String {
        let mut defaults = Vec::new();
        // Once an unknown field tells outcomes, all its values need a meaning.
        let role = column.role.filter(|_| self.meaning(column).is_some());
        let role = role.or((!open.is_empty()).then_some(Role::Outcome));
        let known: HashSet<String> = open.iter().map(|it| it.0.clone()).collect();
        if let Some(role) = role.filter(|it| it.tells_outcome()) {
            for (value, uses) in &column.values {
                let (cell, text) = (Cell::of(value), name(value.clone()));
                if known.contains(&text) || self.mapping.entry(&column.name, &text).is_some() {
                    continue;
                }
                let is_asked = match role {
                    Role::Type => self.read.is_none() && word_of_type(&cell).is_none(),
                    _ => self.read.is_none() || column.role.is_none(),
                };
                match signals::usual(role, &cell) {
                    Some((only, _)) if only.is_single() => defaults.push((text, only.names()[0])),
                    Some(_) if is_asked && !is_usual_error(&text) => open.push((text, *uses)),
                    _ => {}
                }
            }
        }
        let general = |message: &str| self.without_keys(message);
        section(self.mapping, &column.name, &open, &general, &defaults)
    }

    /// A message with `*` for each word that is a key or a client, so that a mapping also fits the next log.
    fn without_keys(&self, message: &str) -> String {
        let has_keys = |it: &&Column| matches!(it.role, Some(Role::Key | Role::Process));
        let columns = self.columns.iter().filter(has_keys);
        let keys = columns.flat_map(|it| &it.values);
        let is_key = |word: &str| message.contains(' ') && keys.clone().any(|it| it.0 == word);
        let word = |word: &str| match word.trim_matches(|it| "\"'(),:".contains(it)) {
            bare if !bare.is_empty() && is_key(bare) => word.replacen(bare, "*", 1),
            _ => word.to_owned(),
        };
        message.split(' ').map(word).collect::<Vec<_>>().join(" ")
    }
}
