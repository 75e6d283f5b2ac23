//! The fields of a file, and their parts, each with its values.

use hashbrown::HashMap;
use serde_json::Value;

use super::super::inner_fields::parts_of_url;
use super::super::layout::PARTS_MAX;
use super::super::names::{ROLES, Role, Word};
use super::super::statements::Mapping;
use crate::history::{History, clock};

/// How often a value occurs, and one of its rows.
#[derive(Clone, Copy)]
pub(super) struct Uses<'a> {
    pub(super) count: usize,
    pub(super) history: &'a History,
    pub(super) row: usize,
}

pub(super) struct Column<'a> {
    pub(super) name: String,
    /// As stated, or as its name suggests.
    pub(super) role: Option<Role>,
    pub(super) has_parts: bool,
    /// In the order of the file.
    pub(super) values: Vec<(Value, Uses<'a>)>,
    /// By record: the position in `values`.
    pub(super) cells: Vec<Option<u32>>,
}

impl<'a> Column<'a> {
    /// The fields of a file, each followed by its parts.
    pub(super) fn all(survey: &'a History, mapping: &Mapping) -> impl Iterator<Item = Self> {
        let fields = &survey.origin().fields;
        let has_key = fields.iter().any(|it| it.1 == Some(Role::Key.name()));
        fields.iter().flat_map(move |(field, role)| {
            let cells = survey.ignored_column(field).into_iter();
            let cells = cells.map(|it| (!it.is_null()).then_some(it));
            let role = ROLES.iter().find(|it| Some(it.1) == *role).map(|it| it.0);
            // A name such as `phase` may stand for the operation or for the type of an event.
            let is_f = || mapping.role(field).or(Role::usual(field)) == Some(Role::F);
            let role = role.filter(|it| *it != Role::F || is_f());
            let mut column = Column {
                role,
                ..Column::new(survey, field.clone(), cells, |it| {
                    survey.values().value(*it)
                })
            };
            let is_nested = |it: &(Value, Uses)| it.0.is_object() || it.0[0].is_object();
            let has_objects = column.values.iter().any(is_nested);
            let may_have_parts = match role {
                None | Some(Role::Key) => true,
                Some(Role::Input) => !has_key || has_objects,
                Some(Role::F | Role::Output | Role::Ok | Role::Status) => has_objects,
                Some(_) => false,
            };
            column.role.take_if(|it| *it == Role::F && has_objects);
            let parts = if may_have_parts {
                column.parts(survey)
            } else {
                Vec::new()
            };
            column.has_parts = !parts.is_empty();
            std::iter::once(column).chain(parts)
        })
    }

    fn new<T: Eq + std::hash::Hash>(
        history: &'a History,
        name: String,
        cells: impl Iterator<Item = Option<T>>,
        value: impl Fn(&T) -> Value,
    ) -> Self {
        let (mut positions, mut values) = (HashMap::new(), Vec::new());
        let position = |(row, cell): (usize, Option<T>)| {
            let at = *positions.entry(cell?).or_insert_with_key(|it| {
                let count = 0;
                values.push((
                    value(it),
                    Uses {
                        count,
                        history,
                        row,
                    },
                ));
                values.len() as u32 - 1
            });
            values[at as usize].1.count += 1;
            Some(at)
        };
        let cells = cells.enumerate().map(position).collect();
        Column {
            name,
            role: None,
            has_parts: false,
            values,
            cells,
        }
    }

    /// The parts at any depth. None if there are many, as in a value that is a long list.
    fn parts(&self, survey: &'a History) -> Vec<Self> {
        let has_urls = self.values.iter().any(|it| is_url(&it.0));
        let split = self.values.iter().map(|it| split(&it.0, has_urls));
        let split: Vec<Vec<(String, Value)>> = split.collect();
        let mut names: Vec<&String> = Vec::new();
        for (name, _) in split.iter().flatten() {
            if !names.contains(&name) {
                names.push(name);
            }
            if names.len() > PARTS_MAX {
                return Vec::new();
            }
        }
        let part = |name: &String| {
            let cells = self.cells.iter().map(|cell| {
                let part = split[(*cell)? as usize].iter().find(|it| it.0 == *name)?;
                Some(&part.1)
            });
            Column::new(survey, format!("{}.{name}", self.name), cells, |it| {
                (*it).clone()
            })
        };
        names.into_iter().map(part).collect()
    }
}

fn is_url(value: &Value) -> bool {
    let query = value.as_str().and_then(|it| it.split_once('?'));
    query.is_some_and(|(path, query)| !path.contains(' ') && query.contains('='))
}

/// The innermost parts of a value, with the names that a mapping gives them.
fn split(value: &Value, is_url: bool) -> Vec<(String, Value)> {
    let parts: Vec<(String, &Value)> = match value {
        Value::Array(items) => (0..).map(|at: u32| at.to_string()).zip(items).collect(),
        Value::Object(fields) if clock::seconds_and_nanos(fields).is_none() => {
            fields.iter().map(|it| (it.0.clone(), it.1)).collect()
        }
        Value::String(url) if is_url => {
            let parts = parts_of_url(url).map(|(name, it)| (name.to_owned(), it.value()));
            return parts.collect();
        }
        _ => Vec::new(),
    };
    let mut all = Vec::new();
    for (outer, part) in parts.into_iter().filter(|it| !it.1.is_null()) {
        let inner = split(part, false);
        if inner.is_empty() {
            all.push((outer, part.clone()));
        } else {
            all.extend(
                inner
                    .into_iter()
                    .map(|(name, it)| (format!("{outer}.{name}"), it)),
            );
        }
    }
    all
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
        let mut has_one = vec![false; survey.len()];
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
