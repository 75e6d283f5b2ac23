//! What a mapping changes in a record before its fields get their roles.

use std::borrow::Cow;

use super::Result;
use super::cell::{Cell, Cells};
use super::layout::Layout;
use super::names::Role;
use super::statements::{Meaning, scoped};

impl Layout {
    /// The cells with their parts in place of the whole, with null for each placeholder, and without wrappers. If a field has another
    /// meaning in this operation, as in `token of cas: old`, its cell belongs to a field of that name.
    #[inline]
    pub(super) fn rewrite<'a>(&mut self, cells: &'a Cells<'a>) -> Result<Cow<'a, Cells<'a>>> {
        if !self.rewrites {
            return Ok(cells.into());
        }
        let mut all = Vec::with_capacity(cells.len());
        for (field, cell) in cells {
            match cell {
                Cell::Other(value) => self.split(*field, Cell::of(value), &mut all)?,
                plain => self.split(*field, plain.clone(), &mut all)?,
            }
        }
        for (field, cell) in &mut all {
            *cell = match self.entry(*field, cell) {
                Some((_, it)) if self.mapping.is_placeholder(&self.names[*field], *it) => {
                    Cell::Null
                }
                Some((pattern, Meaning::Wrapper)) => cell.unwrapped(pattern),
                _ => continue,
            };
        }
        let role = |(field, cell): &(usize, Cell)| match self.roles.get(*field) {
            Some(role) => *role,
            None => self.role_of(&self.names[*field], cell),
        };
        if !self.scopes.is_empty()
            && let Some((_, f)) = all.iter().find(|it| role(it) == Some(Role::F))
        {
            let f = f.name();
            for (field, _) in &mut all {
                let name = scoped(&self.names[*field], &f);
                if self.scopes.contains(&name) {
                    *field = self.number(&name)?;
                }
            }
        }
        Ok(all.into())
    }
}
