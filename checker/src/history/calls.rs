//! Pairs each invocation with its completion.

use std::hint::select_unpredictable;
use std::ops::Range;

use hashbrown::HashMap;

use super::columns::History;
use super::error::HistoryError;
use super::op::{Process, Type};
use crate::parallel;

/// The outcome of a call.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Outcome {
    /// It happened.
    Ok,
    /// It certainly did not.
    Fail,
    /// The outcome is unknown: the operation completed as `info`, or not at all.
    Info,
}

/// One operation: the rows of its invocation and its completion.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Call {
    /// Row of the invocation.
    pub invoke: u32,
    /// Row of the completion, or [`Call::OPEN`] if there is none.
    pub complete: u32,
}

impl Call {
    /// Marks a missing completion.
    pub const OPEN: u32 = u32::MAX;

    /// The row of the completion, if there is one.
    pub fn completion(&self) -> Option<usize> {
        (self.complete != Self::OPEN).then_some(self.complete as usize)
    }

    /// The outcome.
    pub fn outcome(&self, history: &History) -> Outcome {
        match self.completion() {
            None => Outcome::Info,
            Some(row) => match history.tag_column()[row] & 3 {
                1 => Outcome::Ok,
                2 => Outcome::Fail,
                _ => Outcome::Info,
            },
        }
    }
}

/// All calls of the clients, in order of invocation.
#[derive(Clone, Debug, Default)]
pub struct Calls {
    /// The calls invoked in each part of the history, in order.
    parts: Vec<Vec<Call>>,
}

impl Calls {
    /// All calls, in order.
    pub fn iter(&self) -> impl Iterator<Item = &Call> {
        self.parts.iter().flatten()
    }

    /// The number of calls.
    pub fn len(&self) -> usize {
        self.parts.iter().map(Vec::len).sum()
    }

    /// True if there are none.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// The calls in parts that threads can process in parallel.
    pub(crate) fn parts(&self) -> &[Vec<Call>] {
        &self.parts
    }

    /// Bytes of memory held.
    pub(crate) fn memory_bytes(&self) -> usize {
        let held = self.parts.iter().map(Vec::capacity).sum::<usize>();
        held * size_of::<Call>()
    }

    /// The call whose invocation is this row.
    pub(crate) fn invoked_in(&self, row: u32) -> Option<Call> {
        self.parts.iter().find_map(|part| {
            let at = part.binary_search_by_key(&row, |call| call.invoke).ok()?;
            Some(part[at])
        })
    }
}

/// Rows in one part. The result of pairing them fits the cache of a core.
const PART_ROWS: usize = 1 << 15;

/// The last call of each process. Small process numbers, the usual ones, index an array.
#[derive(Default)]
struct Last {
    low: Vec<u32>,
    high: HashMap<u32, u32>,
}

impl Last {
    const NONE: u32 = u32::MAX;
    const LOW_MAX: u32 = 1 << 22;

    #[inline]
    fn slot(&mut self, process: u32) -> &mut u32 {
        if (process as usize) < self.low.len() {
            return &mut self.low[process as usize];
        }
        self.other_slot(process)
    }

    #[cold]
    fn other_slot(&mut self, process: u32) -> &mut u32 {
        if process >= Self::LOW_MAX {
            return self.high.entry(process).or_insert(Self::NONE);
        }
        let at = process as usize;
        self.low
            .resize((at + 1).next_power_of_two().max(64), Self::NONE);
        &mut self.low[at]
    }
}

/// The calls found by looking at one part of the rows.
struct Part {
    calls: Vec<Call>,
    /// The first row of each process in this part. It may complete a call of an earlier part.
    leading: Vec<u32>,
    /// The numbers of the calls that are still open at the end.
    open: Vec<u32>,
    /// The first error in this part, whatever came before it. Later rows are not paired.
    mismatch: Option<HistoryError>,
}

impl History {
    /// Pairs invocations with completions.
    ///
    /// # Errors
    /// Names the first op that does not fit what its process did before.
    pub fn calls(&self) -> Result<Calls, HistoryError> {
        let calls = self.calls_while(&|| true)?;
        Ok(calls.expect("it is never cancelled"))
    }

    /// Like [`History::calls`], but stops with None once `alive` returns false.
    pub(crate) fn calls_while(
        &self,
        alive: &(dyn Fn() -> bool + Sync),
    ) -> Result<Option<Calls>, HistoryError> {
        if let Some(row) = self.restart() {
            let index = self.index(row);
            let problem = format!("occurs again: another recording begins at row {row}");
            return Err(HistoryError { index, problem });
        }
        self.paired(PART_ROWS, alive)
    }

    /// Pairs the parts in parallel, then joins them in order.
    fn paired(
        &self,
        part_rows: usize,
        alive: &(dyn Fn() -> bool + Sync),
    ) -> Result<Option<Calls>, HistoryError> {
        let parts = parallel::map_with(self.len().div_ceil(part_rows).max(1), &|last, number| {
            let start = number * part_rows;
            let rows = start..self.len().min(start + part_rows);
            (start == 0 || alive()).then(|| self.pair(rows, last))
        });
        let parts: Option<Vec<Part>> = parts.into_iter().collect();
        parts.map(|parts| self.join(parts)).transpose()
    }

    fn pair(&self, rows: Range<usize>, last: &mut Last) -> Part {
        let (start, processes) = (rows.start, &self.process_column()[rows.clone()]);
        let mut part = Part {
            calls: vec![
                Call {
                    invoke: 0,
                    complete: Call::OPEN
                };
                rows.len()
            ],
            leading: Vec::new(),
            open: Vec::new(),
            mismatch: None,
        };
        let mut count = 0;
        // Nothing branches on `begins`, which the processor cannot predict.
        for (row, &process) in rows.zip(processes) {
            if process == Process::NEMESIS {
                continue;
            }
            // Slots hold the part's first row plus the call's number, so entries of other parts are
            // ignored.
            let slot = last.slot(process);
            let number = (*slot as usize).wrapping_sub(start);
            let begins = self.begins(row);
            match part.calls[..count].get_mut(number) {
                None => part.leading.push(row as u32),
                Some(call) => {
                    let is_open = call.complete == Call::OPEN;
                    if !select_unpredictable(is_open, self.completes(row, *call), begins) {
                        part.mismatch = Some(self.mismatch(row, is_open.then_some(*call)));
                        break;
                    }
                    call.complete = select_unpredictable(begins, call.complete, row as u32);
                }
            }
            part.calls[count].invoke = row as u32;
            *slot = select_unpredictable(begins, (start + count) as u32, *slot);
            count += usize::from(begins);
        }
        part.calls = part.calls[..count].to_vec();
        let open = part.calls.iter().zip(0..);
        let open = open.filter(|(call, _)| call.completion().is_none());
        part.open = open.map(|(_, number)| number).collect();
        part
    }

    /// Completes calls that one part begins and a later one ends.
    fn join(&self, parts: Vec<Part>) -> Result<Calls, HistoryError> {
        let mut calls = Calls::default();
        // By process: the part that has it, and its number there.
        let mut open: HashMap<u32, (usize, u32)> = HashMap::new();
        for part in parts {
            for row in part.leading {
                let process = self.process_column()[row as usize];
                let before = open.remove(&process);
                let call = before.map(|(part, number)| &mut calls.parts[part][number as usize]);
                self.follows(row as usize, call.as_deref().copied())?;
                if let Some(call) = call {
                    call.complete = row;
                }
            }
            if let Some(mismatch) = part.mismatch {
                return Err(mismatch);
            }
            for number in part.open {
                let invoke = part.calls[number as usize].invoke;
                let process = self.process_column()[invoke as usize];
                open.insert(process, (calls.parts.len(), number));
            }
            calls.parts.push(part.calls);
        }
        Ok(calls)
    }

    fn begins(&self, row: usize) -> bool {
        self.tag_column()[row] & 3 == Type::Invoke as u16
    }

    /// Checks that an op can follow what its process did before. `open` is its open call.
    fn follows(&self, row: usize, open: Option<Call>) -> Result<(), HistoryError> {
        if open.map_or(self.begins(row), |call| self.completes(row, call)) {
            Ok(())
        } else {
            Err(self.mismatch(row, open))
        }
    }

    /// True if a row is a completion with the function of a call, and with no other key.
    #[inline]
    #[expect(clippy::needless_bitwise_bool, reason = "avoids branches")]
    fn completes(&self, row: usize, call: Call) -> bool {
        let (invoke, tags, keys) = (call.invoke as usize, self.tag_column(), self.key_column());
        let same_key = (keys[invoke] == keys[row]) | keys[invoke].is_null() | keys[row].is_null();
        !self.begins(row) & (tags[invoke] >> 2 == tags[row] >> 2) & same_key
    }

    #[cold]
    fn mismatch(&self, row: usize, open: Option<Call>) -> HistoryError {
        let (index, op) = (self.index(row), self.row(row));
        let (process, f) = (op.process, op.f);
        let problem = match open.map(|call| self.op(call.invoke as usize)) {
            None => "which had invoked nothing".to_owned(),
            Some(open) if self.begins(row) => format!("whose op {} is still open", open.index),
            Some(open) if open.f == f => format!("whose op {} has another key", open.index),
            Some(open) => format!("whose op {} invoked {:?}", open.index, open.f),
        };
        let verb = if self.begins(row) {
            "invokes"
        } else {
            "completes"
        };
        let problem = format!("(row {row}) {verb} {f:?} on process {process}, {problem}");
        HistoryError { index, problem }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use rand::rngs::StdRng;
    use rand::{RngExt, SeedableRng};

    use super::{Call, History};
    use crate::history::{Op, Process, Type};

    /// A random history, sometimes with an op that does not fit.
    fn draw(rng: &mut StdRng) -> History {
        let mut open: BTreeMap<u32, &str> = BTreeMap::new();
        let mismatch_one_in = [20, 1000][rng.random_range(0..2)];
        let op = |_| {
            let process = [0, 1, 2, 3, 5_000_000][rng.random_range(0..5)];
            let (mut type_, mut f) = match open.remove(&process) {
                Some(f) => (
                    [Type::Ok, Type::Fail, Type::Info][rng.random_range(0..3)],
                    f,
                ),
                None => (Type::Invoke, ["read", "write"][rng.random_range(0..2)]),
            };
            if type_ == Type::Invoke {
                open.insert(process, f);
            }
            if rng.random_ratio(1, mismatch_one_in) {
                (type_, f) = [(Type::Invoke, f), (Type::Ok, "read")][rng.random_range(0..2)];
            }
            let mut op = Op::new(process, type_, f, ());
            if rng.random_ratio(1, 20) {
                op.process = Process::Nemesis;
            }
            op
        };
        (0..40).map(op).collect()
    }

    /// A simple reference implementation. An error is the row of the first op that does not fit.
    fn reference(history: &History) -> Result<Vec<Call>, usize> {
        let mut open: BTreeMap<Process, usize> = BTreeMap::new();
        let mut calls: Vec<Call> = Vec::new();
        for (number, row) in history.rows().enumerate() {
            if row.process == Process::Nemesis {
                continue;
            }
            match (row.type_, open.remove(&row.process)) {
                (Type::Invoke, None) => {
                    open.insert(row.process, calls.len());
                    calls.push(Call {
                        invoke: number as u32,
                        complete: Call::OPEN,
                    });
                }
                (Type::Invoke, Some(_)) | (_, None) => return Err(number),
                (_, Some(call)) => {
                    if history.row(calls[call].invoke as usize).f != row.f {
                        return Err(number);
                    }
                    calls[call].complete = number as u32;
                }
            }
        }
        Ok(calls)
    }

    #[test]
    fn pairs_are_the_same_wherever_the_history_is_cut() {
        let seed = crate::random::seed();
        let mut rng = StdRng::seed_from_u64(seed);
        let (mut paired, mut mismatched) = (0, 0);
        for round in 0..3000 {
            let history = draw(&mut rng);
            let expected = reference(&history);
            for part_rows in [1, 2, 7, 16, 100] {
                let found = history.paired(part_rows, &|| true);
                let context = format!("round {round}, {part_rows} rows a part: {found:?}");
                match (&expected, found) {
                    (Ok(calls), Ok(Some(found))) => {
                        paired += 1;
                        assert!(found.iter().eq(calls), "{context}");
                        let again = calls.iter().map(|it| found.invoked_in(it.invoke));
                        assert!(again.eq(calls.iter().map(|it| Some(*it))), "{context}");
                    }
                    (Err(row), Err(error)) => {
                        mismatched += 1;
                        let place = format!("(row {row})");
                        assert!(error.to_string().contains(&place), "{context}");
                    }
                    _ => panic!("{context}, expected {expected:?}"),
                }
            }
        }
        assert!(
            paired > 500 && mismatched > 500,
            "{paired} paired, {mismatched} not"
        );
    }
}
