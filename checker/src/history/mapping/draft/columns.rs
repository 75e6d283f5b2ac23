//! The fields of a file, and their parts, each with its values.

use std::hash::Hash;

use serde_json::Value;

use super::super::cell::Cell;
use super::super::frequencies::merged;
use super::super::inner_fields::{PARTS_MAX, parts};
use super::super::names::{Role, Word};
use super::super::statements::{Mapping, is_part_of};
use crate::history::{History, clock};

/// How often a value occurs, and one of its rows.
#[derive(Clone, Copy)]
pub(super) struct Uses<'a> {
    pub(super) count: usize,
    pub(super) history: &'a History,
    pub(super) row: usize,
}

impl<'a> Uses<'a> {
    pub(super) fn once(history: &'a History, row: usize) -> Self {
        Uses {
            count: 1,
            history,
            row,
        }
    }

    /// Adds up the uses of equal values, and keeps their order.
    pub(super) fn sum<T: Clone + Eq + Hash>(
        all: impl IntoIterator<Item = (T, Self)>,
    ) -> Vec<(T, Self)> {
        merged(all, |it| it.0.clone(), |sum, it| sum.1.count += it.1.count)
    }
}

#[derive(Default)]
pub(super) struct Column<'a> {
    pub(super) name: String,
    /// As stated, or as its name suggests.
    pub(super) role: Option<Role>,
    pub(super) has_parts: bool,
    /// In the order of the file.
    pub(super) values: Vec<(Value, Uses<'a>)>,
}

impl<'a> Column<'a> {
    /// The fields of a file, each followed by its parts.
    pub(super) fn all(survey: &'a History, mapping: &Mapping) -> impl Iterator<Item = Self> {
        let has_key = survey.fields_with("key").next().is_some();
        survey.origin().fields.iter().flat_map(move |(name, role)| {
            let cells = survey.ignored_column(name).into_iter().zip(0..);
            let cells = cells.filter(|it| !it.0.is_null());
            let ids = Uses::sum(cells.map(|(id, row)| (id, Uses::once(survey, row)))).into_iter();
            let values: Vec<_> = ids.map(|it| (survey.values().value(it.0), it.1)).collect();
            let is_nested = |it: &(Value, Uses)| it.0.is_object() || it.0[0].is_object();
            let has_objects = values.iter().any(is_nested);
            // A name such as `phase` may stand for the operation or for the type of an event.
            let role = role.and_then(Role::named);
            let role = role.filter(|it| *it != Role::F || mapping.likely_role(name) == role);
            let may_have_parts = match role {
                None | Some(Role::Key) => true,
                Some(Role::Input) => !has_key || has_objects,
                Some(Role::F | Role::Output | Role::Ok | Role::Status) => has_objects,
                Some(_) => false,
            };
            let parts = may_have_parts.then(|| Column::parts(name, &values));
            let parts = parts.flatten().unwrap_or_default();
            let column = Column {
                name: name.clone(),
                role: role.filter(|it| *it != Role::F || !has_objects),
                has_parts: !parts.is_empty(),
                values,
            };
            std::iter::once(column).chain(parts)
        })
    }

    /// The parts of a field at any depth. None if there are many, as in a value that is a long list.
    fn parts(field: &str, values: &[(Value, Uses<'a>)]) -> Option<Vec<Self>> {
        let has_urls = values.iter().any(|it| is_url(&it.0));
        let mut columns: Vec<Column> = Vec::new();
        for (value, uses) in values {
            for (name, part) in innermost(field, &Cell::of(value), has_urls) {
                if let Some(column) = columns.iter_mut().find(|it| it.name == name) {
                    column.values.push((part, *uses));
                    continue;
                }
                (columns.len() < PARTS_MAX).then_some(())?;
                columns.push(Column {
                    name,
                    values: vec![(part, *uses)],
                    ..Column::default()
                });
            }
        }
        for column in &mut columns {
            column.values = Uses::sum(column.values.drain(..));
        }
        Some(columns)
    }
}

fn is_url(value: &Value) -> bool {
    let query = value.as_str().and_then(|it| it.split_once('?'));
    query.is_some_and(|(path, query)| !path.contains(' ') && query.contains('='))
}

/// The innermost parts of a field's cell, with the names that a mapping gives them.
fn innermost(field: &str, cell: &Cell, is_url: bool) -> Vec<(String, Value)> {
    let is_time = matches!(cell, Cell::Other(it) if it.as_object().and_then(clock::seconds_and_nanos).is_some());
    let own = parts(cell, is_url).filter(|_| !is_time).unwrap_or_default();
    let mut all = Vec::new();
    for (name, part) in own.iter().filter(|it| !it.1.is_null()) {
        let name = format!("{field}.{name}");
        match innermost(&name, part, false) {
            none if none.is_empty() => all.push((name, part.value())),
            inner => all.extend(inner),
        }
    }
    all
}

/// The field whose only part names the operation, as in `"request": {"Put": {…}}`, if no other field does.
pub(in crate::history) fn field_with_variants(survey: &History) -> Option<&str> {
    if survey.fields_with("f").next().is_some() {
        return None;
    }
    let fields = survey.origin().fields.iter().map(|it| &it.0);
    let outers = fields.clone().filter_map(|it| Some(it.split_once('.')?.0));
    let mut outers: Vec<&str> = outers.collect();
    outers.dedup();
    outers.into_iter().find(|outer| {
        let mut parts = fields.clone().filter(|it| is_part_of(it, outer));
        let mut has_one = vec![false; survey.len()];
        let is_variant = |field: &String| {
            let mut cells = has_one.iter_mut().zip(survey.ignored_column(field));
            let is_object = |id| survey.values().value(id).is_object();
            Word::parse(&field[outer.len() + 1..]).is_none()
                && cells.all(|(has_one, id)| {
                    id.is_null() || (is_object(id) && !std::mem::replace(has_one, true))
                })
        };
        parts.clone().count() > 1 && parts.all(is_variant)
    })
}
