//! Drafts a mapping file. As long as nobody edits it, it says no more than the mapping that it was drafted with.
//!
//! One edit should lead to a verdict. So a draft also has the questions that only come up once others are answered, as far as a
//! [`sample`] shows them.

mod columns;
mod sample;
mod text;

use std::collections::BTreeMap;
use std::fmt::Write as _;

use hashbrown::HashSet;
use serde_json::Value;

use super::cell::Cell;
use super::layout::word_of_type;
use super::names::{Kind, ROLES, Role};
use super::odd_answers::{odd_answers, without_numbers};
use super::signals;
use super::statements::{Mapping, OPEN, PUT_IF_ABSENT, WITH, is_about, scoped};
use crate::history::{History, clock, name};
use columns::{Column, Uses};
use sample::Sample;
pub(in crate::history) use sample::field_with_variants;
use text::{FIELDS, OPERATIONS, OUTCOMES, examples, scalar, section};

/// A field with more open values gets patterns.
const VALUES_MAX: usize = 20;

/// A field with more values is shown by examples.
const SHOWN_MAX: usize = 12;

const UNIT: &str = "add its unit, as in duration_ms, unless the other time has none either";
const ONLY_IF: &str = "  # only for the values that tell an outcome, or are placeholders";

/// Open values, by the name under which `outcomes` has them.
type Asked<'a> = BTreeMap<String, BTreeMap<String, Uses<'a>>>;

struct Draft<'a> {
    mapping: &'a Mapping,
    survey: &'a History,
    read: Option<&'a History>,
    unclear: fn(Vec<String>) -> Vec<String>,
    sample: &'a Sample<'a>,
    /// The values that have no section yet.
    asked: Asked<'a>,
    /// The entries under `operations`.
    operations: BTreeMap<String, String>,
    /// By field: the operations in which it may have another meaning.
    shared: BTreeMap<String, Vec<String>>,
}

/// `survey` has every field as an unknown one. `read` is the history, unless the file was refused. `unclear` selects the
/// operations that may need another name.
pub(in crate::history) fn draft(
    mapping: &Mapping,
    survey: &History,
    read: Option<&History>,
    unclear: fn(Vec<String>) -> Vec<String>,
) -> String {
    let mut draft = Draft {
        mapping,
        survey,
        read,
        unclear,
        sample: &Sample::of(survey, mapping),
        asked: read.map(open_values).unwrap_or_default(),
        operations: stated_operations(mapping),
        shared: BTreeMap::new(),
    };
    let [mut fields, mut operations, mut outcomes] =
        [FIELDS, OPERATIONS, OUTCOMES].map(str::to_owned);
    for field in &draft.sample.columns {
        if draft.sample.operation_fields.contains(&field.name) {
            draft.ask_about_operations(field);
        }
    }
    let mut names = Vec::new();
    for column in Column::all(survey, mapping, survey.len()) {
        if column.values.is_empty() && mapping.has_part_of(&column.name) {
            continue;
        }
        let meaning = draft.meaning(&column);
        let _ = writeln!(fields, "  {}", draft.field(&column, meaning));
        outcomes.push_str(&draft.outcomes(&column, column.role.filter(|_| meaning.is_some())));
        for operation in draft.shared.remove(&column.name).unwrap_or_default() {
            let name = scalar(&scoped(&column.name, &operation));
            let _ = writeln!(
                fields,
                "  {name}: {OPEN}  # only if it has another meaning there, such as old"
            );
        }
        names.push(column.name);
    }
    outcomes.push_str(&scoped_sections(mapping, &names, draft.asked));
    for (old, new) in draft.operations {
        let _ = writeln!(operations, "  {}: {new}", scalar(&old));
    }
    fields + &operations + &outcomes
}

impl<'a> Draft<'a> {
    /// None if that is an open question.
    fn meaning(&self, column: &Column) -> Option<&'a str> {
        let is_doubtful =
            |role: &str| contradicts(role, &column.values) || is_contested(self.survey, role);
        let usual = column.role.map(Role::name);
        let usual = usual.filter(|it| self.read.is_some() || !is_doubtful(it));
        let stated = self.mapping.field(&column.name);
        stated.map(|it| &*it.meaning).or(usual)
    }

    fn is_clock(&self, field: &str) -> bool {
        clock::of_field(field).is_some()
            && self
                .read
                .is_some_and(|history| history.ignored_fields().all(|it| it != field))
    }

    /// The line under `fields`.
    fn field(&self, column: &Column, meaning: Option<&str>) -> String {
        let field = scalar(&column.name);
        match meaning {
            Some("duration")
                if self.read.is_none() && self.mapping.unit(&column.name).is_none() =>
            {
                format!("{field}: duration  # {UNIT}")
            }
            Some(meaning) => format!("{field}: {meaning}"),
            None if self.is_clock(&column.name) => format!("# {field}: time"),
            None if column.has_parts => format!("{field}: {OPEN}  # as a whole; its parts follow"),
            None => format!("{field}: {OPEN}  # {}", examples(&column.values)),
        }
    }

    /// Asks for the names of the operations in a field, and about the fields that mean something else in one of them.
    fn ask_about_operations(&mut self, field: &Column) {
        let entry = match &self.sample.operation_fields[..] {
            [_] => OPEN.to_owned(),
            _ => format!("{OPEN}  # only if {} is f", scalar(&field.name)),
        };
        let unclear = (self.unclear)(field.values.iter().map(|it| name(it.0.clone())).collect());
        for f in unclear.iter().take(VALUES_MAX) {
            self.operations.entry(f.clone()).or_insert(entry.clone());
        }
        for operation in self.sample.operations(&field.name) {
            let (f, kind) = (
                &operation.name,
                Kind::of(self.mapping.renamed(&operation.name)),
            );
            let is_unclear = unclear.contains(f) && self.mapping.renamed(f) == f;
            let may_be_cas = |answer: &Column| {
                let mut own = self.sample.own_fields(&operation);
                kind == Kind::Cas
                    || (is_unclear
                        && own.any(|it| operation.presence(it) != operation.presence(answer)))
            };
            if kind == Kind::Cas {
                for column in self.sample.shared_conditions(&operation) {
                    self.shared
                        .entry(column.name.clone())
                        .or_default()
                        .push(f.clone());
                }
            }
            // Of the fields that come together, one is enough to tell a variant.
            let mut presences = HashSet::new();
            for column in self
                .sample
                .columns
                .iter()
                .filter(|it| kind != Kind::Read && !it.has_parts)
            {
                let may_be_answer = matches!(column.role, None | Some(Role::Output));
                let mut open = BTreeMap::new();
                if may_be_answer {
                    open = operation.codes(column);
                }
                let may_be_condition = matches!(column.role, None | Some(Role::Old));
                let optional = may_be_condition.then(|| self.sample.optional(column, &operation));
                if let Some(values) = optional.flatten()
                    && presences.insert(operation.presence(column))
                {
                    if kind == Kind::Other {
                        self.ask_about_variants(f, &column.name, &values);
                    }
                    if may_be_answer && may_be_cas(column) {
                        open.extend(operation.lacking(column).map(|it| ("null".to_owned(), it)));
                    }
                }
                if !open.is_empty() {
                    self.asked
                        .entry(scoped(&column.name, f))
                        .or_default()
                        .extend(open);
                }
            }
        }
    }

    /// A few words, such as `NX` and `XX`, each make another operation.
    fn ask_about_variants(
        &mut self,
        operation: &str,
        field: &str,
        values: &BTreeMap<String, Uses>,
    ) {
        let variant = format!("{operation}{WITH}{field}");
        if self.mapping.variants().any(|it| it == (operation, field)) {
            return;
        }
        let is_word = |it: &String| it.chars().all(char::is_alphabetic) && it != "false";
        let variants: Vec<String> =
            if (2..=SHOWN_MAX).contains(&values.len()) && values.keys().all(is_word) {
                values.keys().map(|it| format!("{variant}={it}")).collect()
            } else {
                // A version of 0 may stand for no value.
                let zero = values.contains_key("0").then(|| format!("{variant}=0"));
                zero.into_iter().chain([variant]).collect()
            };
        for variant in variants {
            let entry = format!("{OPEN}  # only if these are another operation, such as a cas");
            self.operations.entry(variant).or_insert(entry);
        }
    }

    /// The part of `outcomes` for a field.
    fn outcomes(&mut self, column: &Column<'a>, role: Option<Role>) -> String {
        let (mapping, field) = (self.mapping, column.name.as_str());
        let mut open = self.asked.remove(field).unwrap_or_default();
        let mut defaults = Vec::new();
        // Once an unknown field tells outcomes, all its values need a meaning.
        let role = role.or((!open.is_empty()).then_some(Role::Outcome));
        if let Some(role) = role.filter(|it| it.tells_outcome()) {
            for (value, uses) in &column.values {
                let text = name(value.clone());
                if open.contains_key(&text) || mapping.entry(field, &text).is_some() {
                    continue;
                }
                let is_asked = match role {
                    Role::Type => word_of_type(&Cell::of(value)).is_none(),
                    _ => self.read.is_none() || matches!(role, Role::Status | Role::Outcome),
                };
                match signals::usual(role, &Cell::of(value)) {
                    Some((usual, _)) if usual.is_single() => {
                        defaults.push((text, usual.names()[0]));
                    }
                    Some(_) if is_asked => drop(open.insert(text, *uses)),
                    _ => {}
                }
            }
        }
        // Without the other answers, nothing shows which of these values matter.
        let may_matter = match role {
            None => self.sample.may_tell_outcomes(field) && !self.is_clock(field),
            Some(
                Role::Value | Role::Output | Role::Old | Role::New | Role::End | Role::Duration,
            ) => self.read.is_none(),
            Some(_) => false,
        };
        let mut remark = "";
        if may_matter {
            (open, remark) = (possible_outcomes(&column.values, role.is_none()), ONLY_IF);
        }
        // If the lack of a field has a meaning, any value needs one, too.
        let is_lack_asked = |(name, values): (&String, &BTreeMap<String, Uses>)| {
            is_about(name, field) && values.contains_key("null")
        };
        if role.is_none() && open.is_empty() && self.asked.iter().any(is_lack_asked) {
            let count = column.count();
            open.extend(
                column
                    .values
                    .first()
                    .map(|it| ("*".to_owned(), Uses { count, ..it.1 })),
            );
        }
        let general = |text: &str| self.sample.without_labels(text);
        section(mapping, (field, remark), open, &general, &defaults)
    }
}

/// The values that are open questions, by their fields.
fn open_values(history: &History) -> Asked<'_> {
    let (odd, mut asked) = (odd_answers(history), Asked::new());
    for (row, question) in history
        .open_rows()
        .chain(odd.iter().map(|it| (it.0, &it.1)))
    {
        let values = asked.entry(question.field.clone()).or_default();
        values
            .entry(question.value.clone())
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

/// The parts of `outcomes` that are about a field in one operation.
fn scoped_sections(mapping: &Mapping, fields: &[String], mut asked: Asked) -> String {
    for (name, _) in &mapping.outcomes {
        asked.entry(name.clone()).or_default();
    }
    asked.retain(|name, _| !fields.contains(name) && fields.iter().any(|it| is_about(name, it)));
    asked
        .into_iter()
        .map(|(name, open)| section(mapping, (&name, ""), open, &str::to_owned, &[]))
        .collect()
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

/// True if the values of a field do not fit the role that its name suggests. A `reply` with a few words is a status, and an `Ok`
/// with many values is what was read.
fn contradicts(role: &str, values: &[(Value, Uses)]) -> bool {
    let are_words = || {
        values.iter().all(|it| {
            it.0.as_str()
                .is_some_and(|text| without_numbers(text) == text)
        })
    };
    ([Role::Output, Role::Start, Role::End]
        .iter()
        .any(|it| it.name() == role)
        && (2..=SHOWN_MAX).contains(&values.len())
        && are_words())
        || (role == Role::Ok.name() && values.len() > SHOWN_MAX)
}

/// The values of a field that could be codes or messages.
fn possible_outcomes<'a>(
    values: &[(Value, Uses<'a>)],
    is_unknown: bool,
) -> BTreeMap<String, Uses<'a>> {
    let are_codes =
        is_unknown && values.len() <= SHOWN_MAX && values.iter().any(|it| it.1.count > 1);
    let texts = values
        .iter()
        .filter(|it| !(it.0.is_array() || it.0.is_object()))
        .map(|(value, uses)| (name(value.clone()), *uses));
    let possible: BTreeMap<String, Uses> = texts
        .filter(|(text, uses)| {
            are_codes
                || (text.starts_with('-') && (uses.count > 1 || values.len() <= SHOWN_MAX))
                || without_numbers(text).contains(char::is_alphabetic)
        })
        .collect();
    let wordings: HashSet<String> = possible.keys().map(|it| without_numbers(it)).collect();
    if wordings.len() <= VALUES_MAX {
        possible
    } else {
        BTreeMap::new()
    }
}
