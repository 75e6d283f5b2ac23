//! Fields that have another meaning in one operation, as in `token of cas: old`. There, their cells belong to a field of that name.

use super::cell::Cell;
use super::layout::{Cells, Layout};
use super::names::Role;
use super::statements::scoped;
use crate::history::Unexpected;

impl Layout {
    /// None if the mapping has no such field, or the record names no operation.
    #[inline]
    pub(super) fn with_scopes<'a>(
        &mut self,
        cells: &Cells<'a>,
    ) -> Result<Option<Vec<(usize, Cell<'a>)>>, Unexpected> {
        if self.scopes.is_empty() {
            return Ok(None);
        }
        let role = |(field, cell): &(usize, Cell)| match self.roles.get(*field) {
            Some(role) => *role,
            None => self.role_of(&self.names[*field], cell),
        };
        let Some((_, f)) = cells.iter().find(|it| role(it) == Some(Role::F)) else {
            return Ok(None);
        };
        let (f, mut all) = (f.name(), cells.to_vec());
        for (field, _) in &mut all {
            let name = &self.names[*field];
            if self.scopes.iter().any(|it| it.0 == *name && it.1 == f) {
                *field = self.number(&scoped(name, &f))?;
            }
        }
        Ok(Some(all))
    }
}
