//! Drafts a mapping file. As long as nobody edits it, it says no more than the mapping that it was drafted with.
//!
//! A draft asks about the ambiguities that keep the file from a verdict, and guesses no further ones. If the file is refused,
//! or no line of a mapping is known to help, it asks about all that is unknown.

mod columns;
mod text;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;

use serde_json::Value;

use super::cell::Cell;
use super::layout::word_of_type;
use super::names::{Kind, ROLES, Role, is_usual_error};
use super::odd_answers::odd_answers;
use super::signals;
use super::statements::{Mapping, OPEN, PUT_IF_ABSENT, WITH};
use crate::history::{History, clock, name};
pub(in crate::history) use columns::field_with_variants;
use columns::{Column, Uses};
use text::{ANSWERS, FIELDS, OPERATIONS, OUTCOMES, TOP, examples, scalar, section};

/// A field with more open values gets patterns.
const VALUES_MAX: usize = 20;

/// A field with more values is shown by examples.
const SHOWN_MAX: usize = 12;

const UNIT: &str = "add its unit, as in duration_ms, unless the other time has none either";

/// Open values, by the name under which `outcomes` has them.
type Asked<'a> = BTreeMap<String, BTreeMap<String, Uses<'a>>>;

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
    let fields = draft
        .columns
        .iter()
        .map(|it| format!("  {}\n", draft.field(it)));
    let fields: String = fields.collect();
    let mut operations = stated_operations(mapping);
    if obstacles.is_unexplained {
        for operation in draft.unclear_operations(unclear) {
            operations
                .entry(operation)
                .or_insert_with(|| OPEN.to_owned());
        }
    }
    let answers = mapping
        .stated
        .answers
        .iter()
        .map(|it| (it.0.clone(), it.1.to_string()));
    let answers = draft.entries("answers", answers.collect());
    let answers = if answers.is_empty() {
        answers
    } else {
        format!("{ANSWERS}{answers}")
    };
    format!(
        "{TOP}{}{FIELDS}{fields}{}{OPERATIONS}{}{answers}{OUTCOMES}{}",
        draft.settings(),
        draft.other_fields(),
        draft.entries("operations", operations),
        draft.outcomes()
    )
}

impl<'a> Draft<'a> {
    /// The entries of the obstacles' lines in one section.
    fn offered(&self, section: &'a str) -> impl Iterator<Item = (&'a String, &'a Value)> + use<'a> {
        let lines = self.obstacles.lines.iter();
        lines
            .filter_map(move |line| line[section].as_object())
            .flatten()
    }

    /// The stated entries of a section, and the open ones with their possible meanings.
    fn entries(&self, section: &'a str, mut entries: BTreeMap<String, String>) -> String {
        for (key, _) in self.offered(section) {
            let meanings = self.offered(section).filter(|it| it.0 == key);
            let meanings: Vec<String> = meanings.map(|it| name(it.1.clone())).collect();
            entries
                .entry(key.clone())
                .or_insert(format!("{OPEN}  # {}", meanings.join(" or ")));
        }
        let lines = entries
            .iter()
            .map(|(key, meaning)| format!("  {}: {meaning}\n", scalar(key)));
        lines.collect()
    }

    /// The entries outside the sections.
    fn settings(&self) -> String {
        let stated = &self.mapping.stated;
        let mut text = String::new();
        for (key, value) in [
            ("model", stated.model.as_deref().map(scalar)),
            (
                "initial",
                (!stated.initial.is_null()).then(|| stated.initial.to_string()),
            ),
            (
                "numbers",
                stated.has_numbers_as_text.then(|| "text".to_owned()),
            ),
        ] {
            let offered = self.obstacles.lines.iter().find_map(|it| it.get(key));
            if let Some(value) = value.or(offered.map(|it| format!("{OPEN}  # perhaps {it}"))) {
                let _ = writeln!(text, "{key}: {value}");
            }
        }
        text
    }

    /// None if the field is unknown.
    fn meaning(&self, column: &Column) -> Option<&'a str> {
        let usual = column.role.map(Role::name);
        let usual = usual.filter(|it| self.read.is_some() || !is_contested(self.survey, it));
        let stated = self.mapping.field(&column.name);
        stated.map(|it| &*it.meaning).or(usual)
    }

    /// The line under `fields`. That of a field which does not matter is a comment.
    fn field(&self, column: &Column) -> String {
        let field = scalar(&column.name);
        let is_within = |outer: &str| {
            column
                .name
                .strip_prefix(outer)
                .is_some_and(|it| it.is_empty() || it.starts_with('.'))
        };
        // What a missing value means may be in any unknown field.
        let is_missing = self
            .offered("outcomes")
            .any(|it| it.1.get("null").is_some());
        let is_asked = self.obstacles.is_unexplained
            || is_missing
            || self.offered("fields").any(|it| is_within(it.0));
        let is_clock = clock::of_field(&column.name).is_some()
            && self
                .read
                .is_some_and(|history| history.ignored_fields().all(|it| it != column.name));
        match self.meaning(column) {
            Some("duration")
                if self.read.is_none() && self.mapping.unit(&column.name).is_none() =>
            {
                format!("{field}: duration  # {UNIT}")
            }
            Some(meaning) => format!("{field}: {meaning}"),
            None if is_clock => format!("# {field}: time"),
            None if !is_asked => format!("# {field}: ignore  # {}", examples(&column.values)),
            None if column.has_parts => format!("{field}: {OPEN}  # as a whole; its parts follow"),
            None => format!("{field}: {OPEN}  # {}", examples(&column.values)),
        }
    }

    /// The stated fields that have no column, such as those at the top of the file.
    fn other_fields(&self) -> String {
        let mut text = String::new();
        for field in &self.mapping.fields {
            if self.columns.iter().all(|it| it.name != field.name) {
                let _ = writeln!(text, "  {}: {}", scalar(&field.name), field.meaning);
            }
        }
        text
    }

    /// The operations that no model has, and those other than a `cas` that expect a value.
    fn unclear_operations(&self, unclear: fn(Vec<String>) -> Vec<String>) -> Vec<String> {
        let with_role = |role| self.columns.iter().filter(move |it| it.role == Some(role));
        let Some(field) = with_role(Role::F).next() else {
            return Vec::new();
        };
        let names: Vec<String> = field.values.iter().map(|it| name(it.0.clone())).collect();
        let mut all = unclear(names.clone());
        all.truncate(VALUES_MAX);
        for old in with_role(Role::Old).filter(|_| self.read.is_none()) {
            let users = field
                .cells
                .iter()
                .zip(&old.cells)
                .filter_map(|(f, old)| old.and(*f));
            let users = users
                .collect::<BTreeSet<u32>>()
                .into_iter()
                .map(|at| &names[at as usize]);
            let others = users.filter(|f| Kind::of(self.mapping.renamed(f)) != Kind::Cas);
            all.extend(others.map(|f| format!("{f}{WITH}{}", old.name)));
        }
        all
    }

    /// All values that are open in the fields of the obstacles, and the stated ones.
    fn outcomes(&self) -> String {
        let mut asked = self.read.map(open_values).unwrap_or_default();
        asked.retain(|field, _| {
            self.obstacles.is_unexplained || self.offered("outcomes").any(|it| it.0 == field)
        });
        for (field, values) in self.offered("outcomes") {
            let column = self.columns.iter().find(|it| it.name == *field);
            let mut cells = column.into_iter().flat_map(|it| &it.values);
            if let Some((value, uses)) = cells.find(|it| values.get(name(it.0.clone())).is_some()) {
                asked
                    .entry(field.clone())
                    .or_default()
                    .entry(name(value.clone()))
                    .or_insert(*uses);
            }
        }
        let sections = self
            .columns
            .iter()
            .map(|it| self.values(it, asked.remove(&it.name).unwrap_or_default()));
        sections.collect::<String>() + &self.other_sections(asked)
    }

    /// The part of `outcomes` for a field.
    fn values(&self, column: &Column<'a>, mut open: BTreeMap<String, Uses<'a>>) -> String {
        let mut defaults = Vec::new();
        // Once an unknown field tells outcomes, all its values need a meaning.
        let role = column.role.filter(|_| self.meaning(column).is_some());
        let role = role.or((!open.is_empty()).then_some(Role::Outcome));
        if let Some(role) = role.filter(|it| it.tells_outcome()) {
            for (value, uses) in &column.values {
                let text = name(value.clone());
                if open.contains_key(&text) || self.mapping.entry(&column.name, &text).is_some() {
                    continue;
                }
                let is_asked = match role {
                    Role::Type => self.read.is_none() && word_of_type(&Cell::of(value)).is_none(),
                    _ => self.read.is_none() || (column.role.is_none() && !open.is_empty()),
                };
                match signals::usual(role, &Cell::of(value)) {
                    Some((usual, _)) if usual.is_single() => {
                        defaults.push((text, usual.names()[0]));
                    }
                    Some(_) if is_asked && !is_usual_error(&text) => drop(open.insert(text, *uses)),
                    _ => {}
                }
            }
        }
        section(
            self.mapping,
            &column.name,
            open,
            &|it| self.without_keys(it),
            &defaults,
        )
    }

    /// The parts of `outcomes` that are about a field in one operation, or about one that this file lacks.
    fn other_sections(&self, mut asked: Asked) -> String {
        for (name, _) in &self.mapping.outcomes {
            asked.entry(name.clone()).or_default();
        }
        asked.retain(|name, _| self.columns.iter().all(|it| it.name != *name));
        let sections = asked.into_iter();
        sections
            .map(|(name, open)| section(self.mapping, &name, open, &str::to_owned, &[]))
            .collect()
    }

    /// A message with `*` for each word that is a key or a client, so that a mapping also fits the next log.
    fn without_keys(&self, message: &str) -> String {
        let keys = self
            .columns
            .iter()
            .filter(|it| matches!(it.role, Some(Role::Key | Role::Process)));
        let is_key = |word: &str| {
            keys.clone()
                .any(|column| column.values.iter().any(|it| it.0 == word))
        };
        let word = |word: &str| match word.trim_matches(|it| "\"'(),:".contains(it)) {
            bare if message.contains(' ') && !bare.is_empty() && is_key(bare) => {
                word.replacen(bare, "*", 1)
            }
            _ => word.to_owned(),
        };
        message.split(' ').map(word).collect::<Vec<_>>().join(" ")
    }
}

/// The values that are open questions, by their fields.
fn open_values(history: &History) -> Asked<'_> {
    let mut asked = Asked::new();
    for open in history.open_rows().chain(odd_answers(history, &|_| false)) {
        let row = open.row;
        let values = asked.entry(open.field.to_owned()).or_default();
        values
            .entry(open.value.into_owned())
            .or_insert(Uses {
                count: 0,
                history,
                row,
            })
            .count += 1;
    }
    asked
}

/// True if the names of two fields suggest a role that only one can have.
fn is_contested(survey: &History, role: &str) -> bool {
    let is_shared = ROLES.iter().any(|it| it.1 == role && it.0.tells_outcome());
    !is_shared
        && survey
            .origin()
            .fields
            .iter()
            .filter(|it| it.1 == Some(role))
            .count()
            > 1
}

fn stated_operations(mapping: &Mapping) -> BTreeMap<String, String> {
    let renames = mapping
        .renames
        .iter()
        .map(|it| (it.0.clone(), scalar(&it.1)));
    let insertions = mapping
        .insertions
        .iter()
        .map(|it| (it.clone(), PUT_IF_ABSENT.to_owned()));
    renames.chain(insertions).collect()
}
