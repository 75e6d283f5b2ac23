//! Maps the parts of one file separately, with the result of mapping them in turn.

use super::Mapper;
use crate::history::History;

impl Mapper {
    /// A mapper for later records with the same fields. None unless each record is a whole operation.
    pub(in crate::history) fn for_a_part(&self) -> Option<Mapper> {
        self.layout.has_rows.then(|| Mapper {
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
        for (number, theirs) in numbers.into_iter().zip(other.functions) {
            let ours = &mut self.functions[usize::from(number)];
            ours.has_flag |= theirs.has_flag;
            ours.has_answer |= theirs.has_answer;
            let unflagged = theirs.unflagged.into_iter();
            ours.unflagged
                .extend(unflagged.map(|(row, it)| (first + row, it)));
            ours.unanswered
                .extend(theirs.unanswered.iter().map(|row| first + row));
        }
        self.clients.append(other.clients, history, first);
        self.clock.append(other.clock, first);
        self.suspect = self.suspect.or(other.suspect);
        Some(())
    }
}
