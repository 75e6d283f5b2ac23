//! The parts of a cell: the items of a list, the fields of an object, the path and the parameters of a URL.

use std::borrow::Cow;

use serde_json::{Map, Value};

use super::Result;
use super::cell::{Cell, OwnCells};
use super::layout::Layout;
use super::names::{Role, is_one_of};
use crate::history::columns::FIELDS_MAX;
use crate::history::{History, Subject, clock};

/// An unknown object with more fields is one value.
pub(super) const PARTS_MAX: usize = 16;

impl Layout {
    /// The fields of an object, and those of the objects in it that are not data.
    pub(super) fn flatten<'a>(&mut self, object: &'a Map<String, Value>) -> Result<OwnCells<'a>> {
        if self.names.is_empty() {
            let mut roles = object.iter().map(|it| self.role_of(it.0, &Cell::of(it.1)));
            let has_f = roles.any(|it| it == Some(Role::F));
            self.is_nested = !has_f && object.values().any(Value::is_object);
        }
        let mut cells = Vec::with_capacity(object.len());
        for (name, value) in object {
            let (whole, fields) = match (self.variant(name, value), value) {
                (Some((variant, fields)), _) => (Some(Cell::Text(variant)), Some(fields)),
                (None, Value::Object(fields)) if self.has_parts(name, fields) => {
                    (None, Some(fields))
                }
                _ => (Some(Cell::of(value)), None),
            };
            if let Some(cell) = whole {
                cells.push((self.number(name)?, cell));
            }
            for (inner, value) in fields.into_iter().flatten() {
                cells.push((self.number(&format!("{name}.{inner}"))?, Cell::of(value)));
            }
        }
        Ok(cells)
    }

    /// The name and the fields of an operation that is written as `"op": {"Put": {"key": …}}`.
    #[inline]
    fn variant<'a>(&self, name: &str, of: &'a Value) -> Option<(&'a str, &'a Map<String, Value>)> {
        let object = of.as_object().filter(|it| it.len() == 1)?;
        let (variant, fields) = object.iter().next()?;
        let fields = fields.as_object()?;
        (self.mapping.likely_role(name) == Some(Role::F)).then_some((variant, fields))
    }

    /// True if the object in a field has parts of the operation, and false if it is a value.
    fn has_parts(&self, name: &str, object: &Map<String, Value>) -> bool {
        let is_known = |inner: &String| self.mapping.knows(&format!("{name}.{inner}"));
        let is_main = |inner: &String| is_one_of(inner, "key value ok err error found");
        let stated = self.mapping.field(name);
        match Role::usual(name) {
            _ if stated.is_some_and(|it| !it.is_from_file) => false,
            _ if self.mapping.has_part_of(name) => true,
            usual if stated.is_some_and(|it| Some(it.role) != usual) => false,
            Some(Role::Input | Role::Output | Role::Value) if self.is_nested => true,
            Some(Role::Input | Role::Output) => {
                object.keys().any(is_main) && object.keys().all(is_known)
            }
            Some(_) => false,
            None if clock::seconds_and_nanos(object).is_some() => false,
            None => object.len() <= PARTS_MAX && self.names.len() < FIELDS_MAX / 2,
        }
    }

    /// The unknown fields within the request or the response itself, which may change what an operation does.
    pub(super) fn unknown_parts(&self, history: &History) -> Vec<Subject> {
        let is_known = |outer: &str| {
            let fields = self.names.iter().zip(&self.roles);
            let mut known = fields.filter(|it| it.1.is_some_and(|role| role != Role::Ignore));
            Role::usual(outer).is_some() || known.any(|it| it.0.split('.').next() == Some(outer))
        };
        let is_used = |field: &&str| {
            let is_zero = |value| history.values().is_zero(value);
            field.split_once('.').is_some_and(|it| is_known(it.0))
                && !history.ignored_column(field).into_iter().all(is_zero)
        };
        let remark = " (in a mapping, name it, if only as `ignore`; see --draft-mapping)";
        let fields = history.ignored_fields().filter(is_used);
        let subjects = fields.map(|it| Subject::of_field(it, remark, &["ignore"]));
        subjects.collect()
    }

    /// Adds a cell to `all`, or its parts if the mapping names some.
    pub(super) fn split<'a>(
        &mut self,
        field: usize,
        cell: Cell<'a>,
        all: &mut OwnCells<'a>,
    ) -> Result<()> {
        let outer = self.outer.iter().find(|it| it.0 == field);
        let Some(parts) = outer.and_then(|&(_, is_url)| parts(&cell, is_url)) else {
            all.push((field, cell));
            return Ok(());
        };
        parts.into_iter().try_for_each(|(name, part)| {
            let inner = self.number(&format!("{}.{name}", self.names[field]))?;
            self.split(inner, part, all)
        })
    }
}

/// The parts of a cell with their names. None for a plain value. In a URL, escapes such as `%20` stay as they are.
pub(super) fn parts<'a>(cell: &Cell<'a>, is_url: bool) -> Option<Vec<(Cow<'a, str>, Cell<'a>)>> {
    let parameter = |text: &'a str| match text.split_once('=') {
        Some((name, text)) => {
            let number = serde_json::from_str(text).map(Cell::Integer);
            (name.into(), number.unwrap_or(Cell::Text(text)))
        }
        None => (text.into(), Cell::Boolean(true)),
    };
    Some(match cell {
        Cell::Other(Cow::Borrowed(Value::Array(items))) => {
            let names = (0..items.len()).map(|at| at.to_string().into());
            names.zip(items.iter().map(Cell::of)).collect()
        }
        Cell::Other(Cow::Borrowed(Value::Object(fields))) => {
            let names = fields.keys().map(Cow::from);
            names.zip(fields.values().map(Cell::of)).collect()
        }
        Cell::Text(url) if is_url => {
            let (path, query) = url.split_once('?').unwrap_or((url, ""));
            let path = std::iter::once(("path".into(), Cell::Text(path)));
            path.chain(query.split_terminator('&').map(parameter))
                .collect()
        }
        _ => return None,
    })
}
