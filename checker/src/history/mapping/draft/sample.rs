//! What the first records show about the use of the fields. This only chooses the questions of a draft: one that it leaves out is
//! still asked by the check.

use std::collections::BTreeMap;

use hashbrown::{HashMap, HashSet};
use serde_json::Value;

use super::super::cell::Cell;
use super::super::names::{Role, Word};
use super::super::odd_answers::without_numbers;
use super::super::statements::Mapping;
use super::SHOWN_MAX;
use super::columns::{Column, Uses};
use crate::history::{History, name};

const RECORDS: usize = 10_000;

/// An operation with more different answers returns data, and not codes.
const CODES_MAX: usize = 4;

pub(super) struct Sample<'a> {
    pub(super) columns: Vec<Column<'a>>,
    /// The fields that name clients, keys or hosts, and so neither operations nor outcomes.
    labels: HashSet<String>,
    /// The field for `f`, or else those that may be it.
    pub(super) operation_fields: Vec<String>,
}

/// The records of one operation.
pub(super) struct Records<'a> {
    pub(super) name: String,
    field: &'a Column<'a>,
    rows: Vec<usize>,
}

impl<'a> Sample<'a> {
    pub(super) fn of(survey: &'a History, mapping: &Mapping) -> Self {
        let columns: Vec<Column> = Column::all(survey, mapping, RECORDS).collect();
        let shapes = shapes(&columns, survey.len().min(RECORDS));
        // Unless the records are whole operations, a field with two values may tell invocations from completions.
        let may_need_type = columns
            .iter()
            .all(|it| !matches!(it.role, Some(Role::Type | Role::End | Role::Duration)));
        let labels = columns
            .iter()
            .filter(|it| !(may_need_type && it.values.len() == 2));
        let labels = labels.filter(|it| is_label(it, &shapes) || has_twin(it, &columns));
        let mut labels: HashSet<String> = labels.map(|it| it.name.clone()).collect();
        let names = |is_wanted: &dyn Fn(&Column) -> bool| {
            let wanted = columns.iter().filter(|it| is_wanted(it));
            Some(wanted.map(|it| it.name.clone()).collect::<Vec<_>>()).filter(|it| !it.is_empty())
        };
        let is_likely = |it: &Column| may_name_operations(it) && !labels.contains(&it.name);
        let is_one_word = |it: &(Value, Uses)| it.0.as_str().is_some_and(|it| !it.contains(' '));
        let operation_fields = names(&|it| it.role == Some(Role::F))
            .or_else(|| names(&|it| is_likely(it) && it.values.iter().all(is_one_word)))
            .or_else(|| names(&is_likely))
            .or_else(|| names(&may_name_operations))
            .unwrap_or_default();
        if let [only] = &operation_fields[..] {
            labels.remove(only);
        }
        Sample {
            columns,
            labels,
            operation_fields,
        }
    }

    /// False if a field has URLs, or names such as those of keys or operations.
    pub(super) fn may_tell_outcomes(&self, field: &str) -> bool {
        let path = format!("{field}.path");
        !self.labels.contains(field)
            && self.operation_fields != [field]
            && self.columns.iter().all(|it| it.name != path)
    }

    /// A message with `*` for each word that is a key or a client, so that a mapping also fits the next log.
    pub(super) fn without_labels(&self, message: &str) -> String {
        let is_label = |word: &str| {
            let columns = self.columns.iter();
            let mut labels = columns.filter(|it| {
                self.labels.contains(&it.name) || matches!(it.role, Some(Role::Key | Role::Process))
            });
            labels.any(|column| column.values.iter().any(|it| it.0 == word))
        };
        if !message.contains(' ') {
            return message.to_owned();
        }
        let word = |word: &str| match word.trim_matches(|it| "\"'(),:".contains(it)) {
            bare if !bare.is_empty() && is_label(bare) => word.replacen(bare, "*", 1),
            _ => word.to_owned(),
        };
        message.split(' ').map(word).collect::<Vec<_>>().join(" ")
    }

    /// The fields that could have the value which an operation expects, because no other operation has them.
    pub(super) fn own_fields(&self, operation: &Records) -> impl Iterator<Item = &Column<'a>> {
        self.columns.iter().filter(|it| {
            let may_be_old =
                it.values.len() > CODES_MAX || (it.role == Some(Role::Old) && it.count() > 0);
            may_be_old && operation.count(it) == it.count()
        })
    }

    /// The fields that a `cas` shares with some other operations, if it has none of its own.
    pub(super) fn shared_conditions(&self, cas: &Records) -> Vec<&Column<'a>> {
        if self.own_fields(cas).next().is_some() {
            return Vec::new();
        }
        let is_shared = |it: &&Column| {
            matches!(it.role, None | Some(Role::Version))
                && it.values.len() > SHOWN_MAX
                && cas.count(it) == cas.rows.len()
                && it.count() < it.cells.len()
        };
        self.columns.iter().filter(is_shared).collect()
    }

    /// The operations, if this field names them.
    pub(super) fn operations(&self, field: &str) -> Vec<Records<'_>> {
        let Some(field) = self.columns.iter().find(|it| it.name == field) else {
            return Vec::new();
        };
        let values = field.values.iter().take(SHOWN_MAX).zip(0..);
        let records = |((value, _), at): (&(Value, Uses), u32)| Records {
            name: name(value.clone()),
            field,
            rows: (0..field.cells.len())
                .filter(|row| field.cells[*row] == Some(at))
                .collect(),
        };
        values.map(records).collect()
    }

    /// The values of a field in one operation, unless its records all have it or all lack it, or it comes with an outcome, as an
    /// error does. Such a field may be a condition, or a sign that the condition held.
    pub(super) fn optional<'c>(
        &self,
        column: &Column<'c>,
        operation: &Records,
    ) -> Option<BTreeMap<String, Uses<'c>>> {
        let is_in_all_operations = |other: &Column| {
            let pairs = operation.field.cells.iter().zip(&other.cells);
            let users: HashSet<u32> = pairs.filter_map(|(f, it)| it.and(*f)).collect();
            users.len() == operation.field.values.len()
        };
        let values = values_in(column, operation);
        let count: usize = values.values().map(|it| it.count).sum();
        let is_like_an_error =
            || 3 * column.count() < column.cells.len() && is_in_all_operations(column);
        let is_key = self.labels.contains(&column.name) && column.values.len() <= SHOWN_MAX;
        if is_key || count == 0 || count == operation.rows.len() || is_like_an_error() {
            return None;
        }
        let outcomes = self.columns.iter().filter(|it| {
            it.name != column.name
                && it.role.is_none_or(|role| {
                    role.tells_outcome() || (role == Role::Output && it.values.len() <= SHOWN_MAX)
                })
                && self.may_tell_outcomes(&it.name)
                && is_in_all_operations(it)
        });
        let outcomes: Vec<&Column> = outcomes.collect();
        let ending = |row: usize| {
            let cell =
                |it: &&Column| it.cells[row].map(|at| (it.values.len() <= SHOWN_MAX).then_some(at));
            outcomes.iter().map(cell).collect::<Vec<_>>()
        };
        let rows = operation.rows.iter().copied();
        let (with, without): (Vec<usize>, Vec<usize>) =
            rows.partition(|row| column.cells[*row].is_some());
        let endings: HashSet<_> = with.into_iter().map(ending).collect();
        let mut others = without.into_iter().map(ending);
        others.any(|it| endings.contains(&it)).then_some(values)
    }
}

impl Records<'_> {
    /// The number of records that have a field.
    fn count(&self, column: &Column) -> usize {
        self.rows
            .iter()
            .filter_map(|row| column.cells[*row])
            .count()
    }

    /// By record: whether it has a field.
    pub(super) fn presence(&self, column: &Column) -> Vec<bool> {
        self.rows
            .iter()
            .map(|row| column.cells[*row].is_some())
            .collect()
    }

    /// The first record that lacks a field.
    pub(super) fn lacking<'c>(&self, column: &Column<'c>) -> Option<Uses<'c>> {
        let mut rows = self.rows.iter().filter(|row| column.cells[**row].is_none());
        Some(Uses {
            history: column.values.first()?.1.history,
            row: *rows.next()?,
            count: 1 + rows.count(),
        })
    }

    /// The few numbers that this operation answers in a field in which others return data, such as 1 and 0 for a `cas`.
    pub(super) fn codes<'c>(&self, column: &Column<'c>) -> BTreeMap<String, Uses<'c>> {
        let mut values = values_in(column, self);
        values.retain(|text, _| text.parse::<i64>().is_ok());
        let are_codes = column.values.len() > SHOWN_MAX
            && (2..=CODES_MAX).contains(&values.len())
            && values.values().any(|it| it.count > CODES_MAX);
        if are_codes { values } else { BTreeMap::new() }
    }
}

fn values_in<'c>(column: &Column<'c>, operation: &Records) -> BTreeMap<String, Uses<'c>> {
    let mut values = BTreeMap::new();
    for &row in &operation.rows {
        let Some(at) = column.cells[row] else {
            continue;
        };
        let (value, uses) = &column.values[at as usize];
        let (count, history) = (0, uses.history);
        let entry = values.entry(name(value.clone()));
        entry
            .or_insert(Uses {
                count,
                history,
                row,
            })
            .count += 1;
    }
    values
}

/// The records, grouped by the fields that they have.
fn shapes(columns: &[Column], records: usize) -> Vec<Vec<usize>> {
    let mut shapes: HashMap<Vec<bool>, Vec<usize>> = HashMap::new();
    for row in 0..records {
        let shape = columns.iter().map(|it| it.cells[row].is_some());
        shapes.entry(shape.collect()).or_default().push(row);
    }
    shapes.into_values().collect()
}

/// True if the values of an unknown field are about equally frequent or differ only in their numbers, and say nothing about the other
/// fields that a record has.
fn is_label(column: &Column, shapes: &[Vec<usize>]) -> bool {
    /// With so many records for each value, hardly any is missing by chance.
    const RECORDS_PER_VALUE: usize = 8;
    let (values, records) = (&column.values, column.cells.len());
    let stem = |value: &Value| {
        Some(value.as_str()?.replace(char::is_numeric, "")).filter(|it| it.len() > 1)
    };
    let own = values.first().and_then(|it| stem(&it.0));
    let are_numbered = own.is_some() && values.iter().all(|it| stem(&it.0) == own);
    if column.role.is_some() || 3 * column.count() < records {
        return false;
    }
    let common = shapes.iter().filter(|rows| {
        rows.len() >= RECORDS_PER_VALUE * values.len() && column.cells[rows[0]].is_some()
    });
    let counts = || values.iter().map(|it| it.1.count);
    let is_even = column.count() == records
        && counts().max() <= counts().min().map(|it| 2 * it)
        && common.clone().next().is_some();
    let has_all = |rows: &Vec<usize>| {
        let seen: HashSet<_> = rows.iter().map(|row| column.cells[*row]).collect();
        seen.len() == values.len()
    };
    (are_numbered || is_even) && common.clone().all(has_all)
}

/// True if another field has the same few words, in other records. Requests then have their keys in different places.
fn has_twin(column: &Column, all: &[Column]) -> bool {
    let is_twin = |other: &Column| {
        let is_shared = |own: &(Value, Uses)| other.values.iter().any(|it| it.0 == own.0);
        let mut pairs = column.cells.iter().zip(&other.cells);
        other.values.len() == column.values.len()
            && column.values.iter().all(is_shared)
            && pairs.all(|(own, it)| own.is_none() || it.is_none())
    };
    column.role.is_none()
        && (2..=SHOWN_MAX).contains(&column.values.len())
        && column
            .values
            .iter()
            .all(|it| it.0.is_string() && !is_outcome(&it.0))
        && all.iter().any(is_twin)
}

fn is_outcome(value: &Value) -> bool {
    Word::of(&Cell::of(value)).and_then(Word::outcome).is_some()
}

/// True if every operation has one of a few texts, which differ in more than their numbers. It may have two records.
fn may_name_operations(column: &Column) -> bool {
    let words = column.values.iter().filter_map(|it| it.0.as_str());
    column.role.is_none()
        && (2..=SHOWN_MAX).contains(&column.values.len())
        && 2 * column.count() >= column.cells.len()
        && words.map(without_numbers).collect::<HashSet<_>>().len() == column.values.len()
        && !column.values.iter().any(|it| is_outcome(&it.0))
}

/// The field whose only part names the operation, as in `"request": {"Put": {…}}`, if no other field does.
pub(in crate::history) fn field_with_variants(survey: &History) -> Option<&str> {
    let fields = &survey.origin().fields;
    if fields.iter().any(|it| it.1 == Some(Role::F.name())) {
        return None;
    }
    let mut outers: Vec<&str> = fields
        .iter()
        .filter_map(|it| Some(it.0.split_once('.')?.0))
        .collect();
    outers.dedup();
    outers.into_iter().find(|outer| {
        let parts = fields
            .iter()
            .filter_map(|it| Some((&it.0, it.0.strip_prefix(outer)?.strip_prefix('.')?)));
        let mut has_one = vec![false; survey.len().min(RECORDS)];
        let is_variant = |(field, part): (&String, &str)| {
            let mut cells = has_one
                .iter_mut()
                .zip(survey.ignored_column(field))
                .filter(|it| !it.1.is_null());
            Word::parse(part).is_none()
                && cells.all(|(has_one, it)| {
                    survey.values().value(it).is_object() && !std::mem::replace(has_one, true)
                })
        };
        parts.clone().count() > 1 && parts.into_iter().all(is_variant)
    })
}
