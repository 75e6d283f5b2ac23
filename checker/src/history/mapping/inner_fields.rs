//! The parts of a cell that a mapping names: the items of a list, the fields of an object, the path and the parameters of a URL.

use std::borrow::Cow;

use serde_json::Value;

use super::cell::Cell;
use super::layout::{Cells, Layout};
use crate::history::Unexpected;

type OwnCells<'a> = Vec<(usize, Cell<'a>)>;

impl Layout {
    /// The cells with such parts in place of the whole. None if the mapping names no part.
    #[inline]
    pub(super) fn with_parts<'a>(
        &mut self,
        cells: &'a Cells<'a>,
    ) -> Result<Option<OwnCells<'a>>, Unexpected> {
        if self.outer.is_empty() {
            return Ok(None);
        }
        let mut all = Vec::new();
        for (field, cell) in cells {
            let borrowed = if let Cell::Other(value) = cell {
                Cell::of(value)
            } else {
                cell.clone()
            };
            self.split(*field, borrowed, &mut all)?;
        }
        Ok(Some(all))
    }

    fn split<'a>(
        &mut self,
        field: usize,
        cell: Cell<'a>,
        all: &mut OwnCells<'a>,
    ) -> Result<(), Unexpected> {
        let is_url = || {
            self.mapping
                .field(&format!("{}.path", self.names[field]))
                .is_some()
        };
        let parts: Vec<(Cow<str>, Cell)> = match (self.outer.contains(&field), &cell) {
            (true, Cell::Other(Cow::Borrowed(Value::Array(items)))) => items
                .iter()
                .enumerate()
                .map(|(at, it)| (at.to_string().into(), Cell::of(it)))
                .collect(),
            (true, Cell::Other(Cow::Borrowed(Value::Object(fields)))) => fields
                .iter()
                .map(|(name, it)| (name.into(), Cell::of(it)))
                .collect(),
            (true, Cell::Text(url)) if is_url() => parts_of_url(url)
                .map(|(name, it)| (name.into(), it))
                .collect(),
            _ => {
                all.push((field, cell));
                return Ok(());
            }
        };
        parts.into_iter().try_for_each(|(name, part)| {
            let inner = self.number(&format!("{}.{name}", self.names[field]))?;
            self.split(inner, part, all)
        })
    }
}

/// Escapes such as `%20` stay as they are.
pub(super) fn parts_of_url(url: &str) -> impl Iterator<Item = (&str, Cell<'_>)> {
    let (path, query) = url.split_once('?').unwrap_or((url, ""));
    let parameters = query
        .split_terminator('&')
        .map(|it| match it.split_once('=') {
            Some((name, text)) => (
                name,
                serde_json::from_str(text).map_or(Cell::Text(text), Cell::Integer),
            ),
            None => (it, Cell::Boolean(true)),
        });
    [("path", Cell::Text(path))].into_iter().chain(parameters)
}
