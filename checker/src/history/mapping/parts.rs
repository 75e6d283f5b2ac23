//! Maps the parts of one file separately, with the result of mapping them in turn.

use super::Mapper;
use super::names::Role;
use super::statements::Mode;
use crate::history::History;

impl Mapper {
    /// A mapper for later records with the same fields. None unless each record is a whole operation.
    pub(in crate::history) fn for_a_part(&self) -> Option<Mapper> {
        // A part does not know its lines, and so not its file.
        let needs_files = !self.layout.mapping.files.is_empty() && !self.layout.has(Role::Process);
        (self.layout.has_rows
            && !needs_files
            && !self.layout.mapping.has(Role::Version)
            && self.layout.outer.is_empty()
            && self.layout.scopes.is_empty()
            && self.layout.mapping.mode != Mode::Survey)
            .then(|| Mapper {
                layout: self.layout.clone(),
                ..Mapper::new(&self.layout.mapping)
            })
    }

    /// Appends what such a mapper has read. None, and no new op, if this one must read those records itself.
    pub(in crate::history) fn append(
        &mut self,
        history: &mut History,
        other: Mapper,
        mut part: History,
    ) -> Option<()> {
        self.clients.is_like(&other.clients).then_some(())?;
        let numbers = part
            .functions()
            .iter()
            .map(|it| self.function(history, it).ok());
        let (numbers, first) = (numbers.collect::<Option<Vec<u16>>>()?, history.len());
        part.set_index(0, first as u64);
        history.append(&part)?;
        self.endings.append(other.endings, first, &numbers);
        self.durations.extend(other.durations);
        self.clients.append(other.clients, history, first);
        self.clock.append(other.clock, first);
        Some(())
    }
}
