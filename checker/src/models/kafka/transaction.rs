//! The records that each operation has sent and polled.

use std::borrow::Cow;
use std::collections::BTreeMap;

use rayon::iter::Either;
use smallvec::SmallVec;

use super::STEPS;
use crate::history::Json;
use crate::history::entry::Entry;
use crate::one_pass::Tally;

pub(super) type LogNumber = u32;

/// The names of the logs that have records.
#[derive(Default)]
pub(super) struct Names<'a> {
    numbers: BTreeMap<Cow<'a, str>, LogNumber>,
    by_number: Vec<Cow<'a, str>>,
}

impl<'a> Names<'a> {
    fn number(&mut self, key: Json<'a>) -> LogNumber {
        *self.numbers.entry(key.name()).or_insert_with_key(|name| {
            self.by_number.push(name.clone());
            self.by_number.len() as LogNumber - 1
        })
    }

    pub(super) fn name(&self, log: LogNumber) -> &str {
        &self.by_number[log as usize]
    }

    /// All logs, in the order of their names.
    pub(super) fn numbers(&self) -> impl Iterator<Item = LogNumber> {
        self.numbers.values().copied()
    }
}

/// A record that was sent or polled.
#[derive(Clone, Copy)]
pub(super) struct Access<'a> {
    pub(super) is_send: bool,
    pub(super) log: LogNumber,
    pub(super) offset: Option<i64>,
    pub(super) value: Json<'a>,
}

impl<'a> Access<'a> {
    /// A value without an offset.
    fn unplaced(is_send: bool, log: LogNumber, value: Json<'a>) -> Self {
        Access {
            is_send,
            log,
            offset: None,
            value,
        }
    }

    /// A record of a result: `[offset, value]`, or just the value.
    fn placed(is_send: bool, log: LogNumber, record: Json<'a>) -> Self {
        match record.as_tuple() {
            Some([offset, value]) => Access {
                offset: offset.as_i64(),
                ..Access::unplaced(is_send, log, value)
            },
            None => Access::unplaced(is_send, log, record),
        }
    }
}

/// Polled records of one log with consecutive offsets. Every consumer polls every record, so these are most of a history. They
/// stay text, which takes no memory of its own.
#[derive(Clone, Copy)]
pub(super) struct Run<'a> {
    pub(super) log: LogNumber,
    length: u32,
    pub(super) last_offset: i64,
    records: Json<'a>,
}

impl<'a> Run<'a> {
    /// None if there are no records, or if their offsets are not consecutive.
    fn of(log: LogNumber, records: Json<'a>) -> Option<Self> {
        let mut offsets = records.items().map(|record| record.at(0).as_i64());
        let mut run = Run {
            log,
            length: 1,
            last_offset: offsets.next()??,
            records,
        };
        for offset in offsets {
            run.last_offset = offset.filter(|&it| Some(it) == run.last_offset.checked_add(1))?;
            run.length += 1;
        }
        Some(run)
    }

    pub(super) fn accesses(self) -> impl Iterator<Item = Access<'a>> {
        let records = self.records.items();
        records.map(move |record| Access::placed(false, self.log, record))
    }
}

/// One or more accesses of an operation.
#[derive(Clone, Copy)]
pub(super) enum Part<'a> {
    One(Access<'a>),
    Run(Run<'a>),
}

impl<'a> Part<'a> {
    pub(super) fn accesses(self) -> impl Iterator<Item = Access<'a>> {
        match self {
            Part::One(access) => Either::Left(std::iter::once(access)),
            Part::Run(run) => Either::Right(run.accesses()),
        }
    }
}

/// An operation with its records. If it has an answer, `ended` is its completion.
pub(super) struct Transaction<'a> {
    pub(super) entry: Entry<'a>,
    pub(super) parts: Box<[Part<'a>]>,
}

impl<'a> Transaction<'a> {
    pub(super) fn new<'h: 'a>(
        tally: &Tally<'h>,
        names: &mut Names<'h>,
        mut entry: Entry<'a>,
    ) -> Self {
        if entry.is_ok() {
            let parts = parts_in(tally.view(entry.answer), true, names);
            let parts = parts.as_slice().into();
            return Transaction { entry, parts };
        }
        let mut accesses_in = |steps, are_results| -> Vec<Access> {
            let parts = parts_in(steps, are_results, names).into_iter();
            parts.flat_map(Part::accesses).collect()
        };
        let argument = tally.view(entry.argument);
        let mut accesses = accesses_in(argument, false);
        accesses.retain(|it| it.is_send);

        // The completion may have the results of the steps that were done.
        if let Some(row) = entry.completed()
            && let answer = tally.view(tally.history.row(row).value)
            && answer != argument
            && STEPS.accepts_view(answer)
        {
            accesses = with_results(accesses, accesses_in(answer, true));
            entry.ended = row as u32;
        }
        Transaction {
            entry,
            parts: accesses.into_iter().map(Part::One).collect(),
        }
    }

    pub(super) fn accesses(&self) -> impl Iterator<Item = Access<'a>> {
        self.parts.iter().copied().flat_map(Part::accesses)
    }

    /// The number of its records.
    pub(super) fn len(&self) -> usize {
        let length = |part: &Part| match part {
            Part::One(_) => 1,
            Part::Run(run) => run.length as usize,
        };
        self.parts.iter().map(length).sum()
    }

    pub(super) fn sends(&self) -> impl Iterator<Item = &Access<'a>> {
        self.parts.iter().filter_map(|part| match part {
            Part::One(access) if access.is_send => Some(access),
            _ => None,
        })
    }

    pub(super) fn polls(&self) -> impl Iterator<Item = Access<'a>> {
        self.accesses().filter(|it| !it.is_send)
    }

    /// True if it commits a record together with a poll or another record. Every cycle needs such an operation.
    pub(super) fn may_close_a_cycle(&self) -> bool {
        let sends = self.sends().count();
        let has_polls = self.parts.len() > sends;
        (sends > 0 && has_polls) || (sends > 1 && self.entry.f == "txn")
    }
}

/// The sends that were requested, with the offsets and the polls of the results.
fn with_results<'a>(sends: Vec<Access<'a>>, results: Vec<Access<'a>>) -> Vec<Access<'a>> {
    let mut sends = sends.into_iter();
    let mut accesses = Vec::new();
    for result in results {
        if !result.is_send {
            accesses.push(result);
        } else if let Some(send) = sends.next() {
            let is_same = send.log == result.log && send.value == result.value;
            let offset = result.offset.filter(|_| is_same);
            accesses.push(Access { offset, ..send });
        }
    }
    accesses.extend(sends);
    accesses
}

/// The records in a list of steps. In results, a send may have an offset.
fn parts_in<'a>(
    steps: Json<'a>,
    are_results: bool,
    names: &mut Names<'a>,
) -> SmallVec<[Part<'a>; 2]> {
    let access = if are_results {
        Access::placed
    } else {
        Access::unplaced
    };

    let mut parts = SmallVec::new();
    for step in steps.items() {
        let mut words = step.items();
        let [f, subject, record] = [(); 3].map(|()| words.next().unwrap_or(Json::NULL));
        if f == "send" {
            parts.push(Part::One(access(true, names.number(subject), record)));
        } else if f == "poll" {
            // A log without records does not count as a key.
            let logs = subject.fields();
            for (key, records) in logs.filter(|(_, records)| records.items().next().is_some()) {
                let log = names.number(key);
                if let Some(run) = Run::of(log, records) {
                    parts.push(Part::Run(run));
                } else {
                    parts.extend(records.items().map(|it| Part::One(access(false, log, it))));
                }
            }
        }
    }
    parts
}
