//! The records that each operation has sent and polled.

use std::borrow::Cow;
use std::collections::BTreeMap;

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

/// An operation with its records. If it has an answer, `ended` is its completion.
pub(super) struct Transaction<'a> {
    pub(super) entry: Entry<'a>,
    pub(super) accesses: Box<[Access<'a>]>,
}

impl<'a> Transaction<'a> {
    pub(super) fn new<'h: 'a>(
        tally: &Tally<'h>,
        names: &mut Names<'h>,
        mut entry: Entry<'a>,
    ) -> Self {
        if entry.is_ok() {
            let accesses = accesses_in(tally.view(entry.answer), true, names).into();
            return Transaction { entry, accesses };
        }
        let argument = tally.view(entry.argument);
        let mut accesses = accesses_in(argument, false, names);
        accesses.retain(|it| it.is_send);

        // The completion may have the results of the steps that were done.
        if let Some(row) = entry.completed()
            && let answer = tally.view(tally.history.row(row).value)
            && answer != argument
            && STEPS.accepts_view(answer)
        {
            accesses = with_results(accesses, accesses_in(answer, true, names));
            entry.ended = row as u32;
        }
        Transaction {
            entry,
            accesses: accesses.into(),
        }
    }

    pub(super) fn sends(&self) -> impl Iterator<Item = &Access<'a>> {
        self.accesses.iter().filter(|it| it.is_send)
    }

    pub(super) fn polls(&self) -> impl Iterator<Item = &Access<'a>> {
        self.accesses.iter().filter(|it| !it.is_send)
    }

    /// True if it commits a record together with a poll or another record. Every cycle needs such an operation.
    pub(super) fn may_close_a_cycle(&self) -> bool {
        let sends = self.sends().count();
        let has_polls = self.accesses.len() > sends;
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
fn accesses_in<'a>(steps: Json<'a>, are_results: bool, names: &mut Names<'a>) -> Vec<Access<'a>> {
    let access = |is_send, log, record: Json<'a>| {
        let placed = record.as_tuple().filter(|_| are_results);
        Access {
            is_send,
            log,
            offset: placed.and_then(|[offset, _]| offset.as_i64()),
            value: placed.map_or(record, |[_, value]| value),
        }
    };

    let mut accesses = Vec::new();
    for step in steps.items() {
        let mut parts = step.items();
        let [f, subject, record] = [(); 3].map(|()| parts.next().unwrap_or(Json::NULL));
        if f == "send" {
            accesses.push(access(true, names.number(subject), record));
        } else if f == "poll" {
            for (key, records) in subject.fields() {
                // A log without records does not count as a key.
                let mut log = None;
                for record in records.items() {
                    let log = *log.get_or_insert_with(|| names.number(key));
                    accesses.push(access(false, log, record));
                }
            }
        }
    }
    accesses
}
