//! The clients of a mapped file.
//!
//! A client has one operation at a time. If the file names none, or operations of one overlap, each
//! operation gets a process of its own, and the history leaves open [`Subject::Clients`].

use hashbrown::HashMap;

use super::cell::Cell;
use super::{Result, spans};
use crate::history::{History, Process, Subject, Type, Unexpected, ValueId};
use crate::sort::{Sort, positions_by_time};

// The flags are independent.
#[allow(clippy::struct_excessive_bools)]
#[derive(Default)]
pub(super) struct Clients {
    /// The numbers of clients that have names.
    numbers: HashMap<String, u32>,
    has_numbers: bool,
    pub(super) is_any_missing: bool,
    /// For each event, the row of its invocation, and whether it is an invocation that is still open.
    events: Vec<(u32, bool)>,
    /// The row of the last invocation with an ID, a process, or both.
    last: HashMap<(ValueId, Option<u32>), usize>,
    /// True if an invocation came while its client had another one open.
    overlap: bool,
    /// True if some completion was paired by its ID.
    has_ids: bool,
    /// True if some completion was paired otherwise, or not at all.
    lacks_ids: bool,
}

impl Clients {
    #[inline]
    pub(super) fn number(&mut self, cell: &Cell) -> Result<Option<u32>> {
        Ok(Some(match cell {
            Cell::Null => return Ok(None),
            Cell::Integer(number @ 0..0x7fff_ffff) if self.numbers.is_empty() => {
                self.has_numbers = true;
                *number as u32
            }
            Cell::Text("nemesis") => Process::NEMESIS,
            _ if self.has_numbers => {
                let expected =
                    "processes that all have names, or all have numbers below 2147483647";
                return Err(Unexpected::new(expected, cell.value()));
            }
            _ => self.number_of_name(&cell.name()),
        }))
    }

    /// False if one has named its clients, and the other has numbered them.
    pub(super) fn is_like(&self, other: &Clients) -> bool {
        !(self.has_numbers || other.has_numbers)
            || (self.numbers.is_empty() && other.numbers.is_empty())
    }

    /// Takes over the clients of whole operations that begin at `first_row`.
    pub(super) fn append(&mut self, other: Clients, history: &mut History, first_row: usize) {
        self.has_numbers |= other.has_numbers;
        self.is_any_missing |= other.is_any_missing;
        if other.numbers.is_empty() {
            return;
        }
        let mut names: Vec<_> = other.numbers.into_iter().collect();
        names.order_by_number(|it| it.1);
        let numbers: Vec<u32> = names.iter().map(|it| self.number_of_name(&it.0)).collect();
        for row in first_row..history.len() {
            if let Some(&number) = numbers.get(history.process_column()[row] as usize) {
                history.set_process(row, number);
            }
        }
    }

    fn number_of_name(&mut self, name: &str) -> u32 {
        let next = self.numbers.len() as u32;
        *self.numbers.entry_ref(name).or_insert(next)
    }

    pub(super) fn open(&mut self, row: usize, id: ValueId, process: Option<u32>) -> Result<()> {
        self.events.push((row as u32, true));
        let before = self.last.insert((ValueId::NULL, process), row);
        let overlaps =
            process != Some(Process::NEMESIS) && before.is_some_and(|it| self.events[it].1);
        self.overlap |= overlaps;
        if !id.is_null() {
            let same = self.last.insert((id, process), row);
            self.last.insert((id, None), row);
            if same.is_some_and(|it| self.events[it].1) {
                let expected = "an ID of its own for each operation";
                return Err(Unexpected::new(expected, "one that is still in use"));
            }
        } else if overlaps && process.is_none() {
            let expected = "a process or an ID on overlapping operations";
            return Err(Unexpected::new(expected, "none; use --field process=NAME"));
        }
        Ok(())
    }

    /// The row of the invocation that a completion belongs to.
    pub(super) fn close(
        &mut self,
        row: usize,
        id: ValueId,
        process: Option<u32>,
    ) -> Result<Option<usize>> {
        if process == Some(Process::NEMESIS) {
            self.events.push((row as u32, false));
            return Ok(None);
        }
        let find = |key| self.last.get(&key).copied().filter(|&it| self.events[it].1);
        let by_id = (!id.is_null()).then(|| find((id, process)).or(find((id, None))));
        let by_id = by_id.flatten();
        let invocation = by_id.or(find((ValueId::NULL, process)));
        self.has_ids |= by_id.is_some();
        self.lacks_ids |= by_id.is_none();
        if self.has_ids && self.lacks_ids {
            let expected = "each completion after the invocation with its ID";
            return Err(Unexpected::new(expected, "one without"));
        }
        self.events.push((invocation.unwrap_or(row) as u32, false));
        if let Some(invocation) = invocation {
            self.events[invocation].1 = false;
        }
        Ok(invocation)
    }

    /// The row of the invocation of a completion.
    pub(super) fn invocation(&self, row: u32) -> usize {
        let event = self.events.get(row as usize);
        event.map_or_else(|| row - 1, |it| it.0) as usize
    }

    pub(super) fn settle_events(&self, history: &mut History) {
        // Without IDs, an overlap makes the history malformed.
        if self.overlap && self.has_ids || !self.overlap && self.is_any_missing {
            separate(history, |row| self.events[row].0);
        } else if !self.numbers.is_empty() {
            history.note(note_on_names(&self.numbers));
        }
    }

    /// Takes a history in which each completion follows its invocation, and puts the operations of each
    /// client in their order.
    pub(super) fn settle_rows(&self, history: &mut History) -> Result<()> {
        let spans = history.time_column().as_chunks::<2>().0;
        if let Some(at) = spans.iter().position(|[start, end]| end < start) {
            let expected = "operations that end after they start";
            let found = format!("the opposite in {}", history.place(2 * at));
            return Err(Unexpected::new(expected, found));
        }
        if spans::are_far_apart(history) {
            history.leave_open(Subject::Clocks);
        }
        if self.is_any_missing || !(is_in_turn(history, true) || sort_operations(history)) {
            // Porcupine's operations all have client 0 if the test names none.
            let has_clients = !self.is_any_missing
                && (!history.is_open(&Subject::Zeros)
                    || history.process_column().iter().any(|it| *it != 0));
            if has_clients && spans::are_shifted(history) {
                history.leave_open(Subject::Clocks);
            }
            separate(history, |row| row as u32 / 2);
        } else if !self.numbers.is_empty() {
            history.note(note_on_names(&self.numbers));
        }
        Ok(())
    }
}

/// True if each operation starts after the one before it of its client. One of unknown outcome is given up
/// by then. Two that take no time at the same moment only have an order `as_recorded`.
fn is_in_turn(history: &mut History, as_recorded: bool) -> bool {
    // Most clients have small numbers, which need no hashing.
    let mut last_of_small = [None; 256];
    let mut last: HashMap<u32, usize> = HashMap::new();
    for row in (0..history.len()).step_by(2) {
        let process = history.process_column()[row];
        let before = match last_of_small.get_mut(process as usize) {
            Some(last) => last.replace(row),
            None => last.insert(process, row),
        };
        let Some(before) = before.filter(|_| process != Process::NEMESIS) else {
            continue;
        };
        let times = history.time_column();
        let start = times[row];
        if times[before + 1] < start {
            continue;
        }
        let is_open = history.row(before + 1).type_ == Type::Info;
        let is_unordered = times[before] == times[row + 1] || (is_open && times[before] == start);
        if start < times[before]
            || (start < times[before + 1] && !is_open)
            || (is_unordered && !as_recorded)
        {
            return false;
        }
        history.set_time(before + 1, start);
    }
    true
}

/// Sorts the operations by their starts and then by their ends. True if the clients are then in turn.
fn sort_operations(history: &mut History) -> bool {
    let spans = history.time_column().as_chunks::<2>().0;
    let ends: Vec<u64> = spans.iter().map(|it| it[1]).collect();
    let by_end = positions_by_time(&ends);
    let starts: Vec<u64> = by_end.iter().map(|&it| spans[it as usize][0]).collect();
    let by_start = positions_by_time(&starts).into_iter();
    let rows = by_start.flat_map(|it| [0, 1].map(|op| 2 * by_end[it as usize] + op));
    *history = history.renumbered(&rows.collect::<Vec<_>>());
    is_in_turn(history, false)
}

fn separate(history: &mut History, operation: impl Fn(usize) -> u32) {
    for row in 0..history.len() {
        if history.process_column()[row] != Process::NEMESIS {
            history.set_process(row, operation(row));
        }
    }
    history.leave_open(Subject::Clients);
    history.note("each operation is a process of its own: the file names no clients that have one operation at a time".into());
}

pub(in crate::history) fn note_on_names(numbers: &HashMap<String, u32>) -> String {
    const SHOWN_MAX: usize = 20;
    let mut names: Vec<_> = numbers.iter().map(|(name, at)| (at, name)).collect();
    names.sort_unstable();
    let shown = names.iter().take(SHOWN_MAX);
    let shown = shown.map(|(at, name)| format!("{at} is {name:?}"));
    let shown = shown.collect::<Vec<_>>().join(", ");
    let more = if names.len() > SHOWN_MAX { ", …" } else { "" };
    format!("processes are numbered as they appear: {shown}{more}")
}
