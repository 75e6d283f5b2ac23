//! Loads the transactions on registers that the fast [parser](super::load) does not know: those with
//! initial values, inserts, deletes and predicate reads. The operations of the model `register` are
//! transactions too, each on one key: see [`objects`].
//! [`shadows`] turns them into a table.

pub(crate) mod objects;
pub(crate) mod shadows;

use std::collections::BTreeMap;

use hashbrown::HashMap;
use serde_json::Value;

use super::load::{MALFORMED, mismatch};
use super::{Header, Status};
use crate::budget::{BudgetTracker, Meter};
use crate::history::entry::{Entry, entries};
use crate::history::operation::abridged;
use crate::history::{History, Outcome, Process};
use crate::model::confirmation::changes_steps;
use crate::model::initial::Initial;
use crate::model::operation::list;
use crate::model::options::Options;
use crate::model::predicate::{Key, Predicate, STEPS, is_step};
use crate::sort::Sort;
use objects::Assumed;

/// Keys and predicates are numbers.
enum Step {
    Read(u32, Value),
    Write(u32, Value),
    /// A predicate read, with its rows in the order of their numbers.
    Select(u32, Vec<(u32, Value)>),
    /// A predicate, and the one key that it missed.
    Differs(u32, u32),
    /// The last operation of a process before one that timed out, by its position.
    Precedes(usize),
    /// That the operation at this position comes first.
    Follows(usize),
}

struct Register {
    key: Key,
    json: String,
    initial: Value,
    /// True if the recording has null in place of the initial value.
    is_initial_null: bool,
    /// The values of the writes that may have happened.
    written: Vec<Value>,
}

impl Register {
    fn values(&self) -> impl Iterator<Item = &Value> {
        self.written.iter().chain([&self.initial])
    }
}

/// The transactions of a history, before they become a table.
pub(crate) struct Steps<'a> {
    txns: Vec<(Header, Vec<Step>)>,
    registers: Vec<Register>,
    numbers: BTreeMap<Key, u32>,
    predicates: Vec<Predicate>,
    predicate_numbers: HashMap<Value, u32>,
    has_real_time: bool,
    is_of_objects: bool,
    /// The rows of operations of unknown outcome whose conditions are left out, and may matter.
    pub(crate) unsettled: Vec<u32>,
    memory: Meter<'a>,
}

impl<'a> Steps<'a> {
    /// Returns the reason if the history is malformed, or exceeds the budget.
    pub(crate) fn parse(
        history: &History,
        options: &Options,
        assumed: &Assumed,
        budget: &'a BudgetTracker,
    ) -> Result<Self, String> {
        const BYTES_PER_CHARACTER: usize = 8;
        const BYTES_PER_OPERATION: usize = 256;
        let mut this = Steps {
            txns: Vec::new(),
            registers: Vec::new(),
            numbers: BTreeMap::new(),
            predicates: Vec::new(),
            predicate_numbers: HashMap::new(),
            has_real_time: !history.is_without_real_time(),
            is_of_objects: options.model.operation("txn").is_none(),
            unsettled: Vec::new(),
            memory: Meter::new(budget, 0),
        };
        let entries = entries(history)?;
        let last: HashMap<u32, u32> = entries.iter().map(|it| (it.process, it.invoked)).collect();
        let (mut maps, mut bytes) = (Vec::new(), 0);
        for (round, entry) in (0..).zip(&entries) {
            budget.check_round(round)?;
            let header = header(entry, last[&entry.process]);
            if this.is_of_objects {
                bytes += BYTES_PER_OPERATION;
                this.memory.hold(bytes)?;
                if assumed.get(&entry.invoked) != Some(&false) {
                    this.add_operation(history, entry, header, options)?;
                }
                continue;
            } else if entry.f != "txn" {
                continue;
            }
            let json = if entry.is_ok() {
                entry.answer
            } else {
                entry.argument
            };
            bytes += BYTES_PER_CHARACTER * history.values().json_bytes(json).map_or(0, <[u8]>::len);
            this.memory.hold(bytes)?;
            let mut steps = Vec::new();
            for step in list(&transaction(history, entry)?) {
                if let Some(rows) = step[2]
                    .as_object()
                    .filter(|_| step[0] == "rp" && entry.is_ok())
                {
                    maps.push((this.txns.len(), steps.len(), rows.clone()));
                }
                steps.extend(this.step(step, entry));
            }
            this.txns.push((header, steps));
        }
        for (txn, step, rows) in maps {
            let rows = rows.into_iter().filter(|it| !it.1.is_null());
            let rows = rows
                .map(|(name, value)| (this.named(name), value))
                .collect();
            if let Step::Select(_, empty) = &mut this.txns[txn].1[step] {
                *empty = sorted(rows);
            }
        }
        this.set_initial(history, &entries, &options.initial)?;
        if this.is_of_objects {
            this.settle_unknown(history, options, assumed);
        }
        this.check_ranges()?;
        Ok(this)
    }

    fn number(&mut self, key: Key) -> u32 {
        *self.numbers.entry(key).or_insert_with_key(|key| {
            self.registers.push(Register {
                key: key.clone(),
                json: key.json(),
                initial: Value::Null,
                is_initial_null: false,
                written: Vec::new(),
            });
            self.registers.len() as u32 - 1
        })
    }

    /// The key that a field of an object stands for. Its name is a string, even if the key is not.
    fn named(&mut self, name: String) -> u32 {
        let other = serde_json::from_str(&name)
            .ok()
            .map(|it: Value| Key::new(&it));
        let text = Key::Text(name);
        let has_integers = matches!(self.numbers.keys().next(), Some(Key::Integer(_)));
        let other = other.filter(|it| {
            let is_likely = has_integers && matches!(it, Key::Integer(_));
            !self.numbers.contains_key(&text) && (is_likely || self.numbers.contains_key(it))
        });
        self.number(other.unwrap_or(text))
    }

    /// None for a read that did not commit.
    fn step(&mut self, step: &Value, entry: &Entry) -> Option<Step> {
        let (f, value) = (step[0].as_str()?, &step[2]);
        if f.starts_with('r') && !entry.is_ok() {
            return None;
        }
        if f == "rp" {
            let number = self.predicate_numbers.entry(step[1].clone());
            let number = *number.or_insert_with(|| {
                self.predicates.extend(Predicate::parse(&step[1]));
                self.predicates.len() as u32 - 1
            });
            let rows = list(value).iter().filter(|row| !row[1].is_null());
            let rows = rows.map(|row| (self.number(Key::new(&row[0])), row[1].clone()));
            return Some(Step::Select(number, sorted(rows.collect())));
        }
        let key = self.number(Key::new(&step[1]));
        if f == "r" {
            return Some(Step::Read(key, value.clone()));
        }
        let written = &mut self.registers[key as usize].written;
        written.extend(entry.may_have_happened().then(|| value.clone()));
        Some(Step::Write(key, value.clone()))
    }

    /// Takes the initial values from the option, or from the operation `init`.
    fn set_initial(
        &mut self,
        history: &History,
        entries: &[Entry],
        option: &Value,
    ) -> Result<(), String> {
        let mut inits = entries
            .iter()
            .filter(|it| it.f == "init" && it.may_have_happened());
        let init = inits
            .next()
            .map(|it| (it, history.values().value(it.argument)));
        if let Some((init, values)) = &init {
            let is_first = |it: &Entry| it.f == "init" || init.ended < it.invoked;
            let is_first = !self.has_real_time || entries.iter().all(is_first);
            if !(init.is_ok() && values.is_object() && is_first && option.is_null())
                || inits.next().is_some()
            {
                return Err(
                    "the initial values are unclear: expected either --initial, or one init \
                            that succeeded before the first transaction"
                        .into(),
                );
            }
        }
        let initial = init.as_ref().map_or(option, |it| &it.1);
        let is_value = || {
            let mut steps = self.txns.iter().flat_map(|it| &it.1);
            steps.any(
                |it| matches!(it, Step::Read(_, value) | Step::Write(_, value) if value == initial),
            )
        };
        if Initial::new(initial, is_value).is_by_key {
            for (name, value) in initial.as_object().into_iter().flatten() {
                let key = self.named(name.clone());
                self.registers[key as usize].initial = value.clone();
            }
        } else {
            let is_unused = !initial.is_null() && !is_value();
            for register in &mut self.registers {
                register.initial = initial.clone();
                register.is_initial_null = is_unused && !register.written.contains(&Value::Null);
            }
        }
        Ok(())
    }

    /// Fails if a range may have a key that cannot be compared with its bounds: one that it returned,
    /// or a number that is no integer.
    fn check_ranges(&self) -> Result<(), String> {
        let number = self.registers.iter().find(|it| it.key.is_other_number());
        for step in self.txns.iter().flat_map(|it| &it.1) {
            let Step::Select(predicate, rows) = step else {
                continue;
            };
            let predicate = &self.predicates[*predicate as usize];
            let mut returned = rows.iter().map(|it| &self.registers[it.0 as usize]);
            let odd = returned.find(|it| !predicate.can_compare(&it.key));
            let is_of_integers = matches!(predicate.from, Some(Key::Integer(_)));
            if let Some(Register { json, .. }) = odd.or(number.filter(|_| is_of_integers)) {
                return Err(format!(
                    "key {json} cannot be compared with the bounds of a range: expected integers \
                     for both, or strings for both"
                ));
            }
        }
        Ok(())
    }

    pub(crate) fn has_predicates(&self) -> bool {
        !self.predicates.is_empty()
    }
}

fn sorted(mut rows: Vec<(u32, Value)>) -> Vec<(u32, Value)> {
    rows.order_by_number(|row| row.0);
    rows
}

/// The steps as completed if the transaction committed, else as invoked.
fn transaction(history: &History, entry: &Entry) -> Result<Value, String> {
    let (row, id) = if entry.is_ok() {
        (entry.ended, entry.answer)
    } else {
        (entry.invoked, entry.argument)
    };
    let view = history.values().view(id);
    let wrong = if view.is_array() {
        view.items().find(|it| !is_step(*it))
    } else {
        Some(view)
    };
    if let Some(wrong) = wrong {
        let index = history.index(row as usize);
        let wrong = abridged(&wrong.to_value());
        return Err(format!(
            "op {index} {MALFORMED}: expected {STEPS}, found {wrong}"
        ));
    }
    if entry.is_ok() && changes_steps(history.values().view(entry.argument), view) {
        return Err(mismatch(history, [entry.invoked, entry.ended]));
    }
    let steps = view.to_value();
    Ok(steps)
}

/// `last` is the row of the last invocation of its process.
fn header(entry: &Entry, last: u32) -> Header {
    let (status, completed) = match entry.outcome {
        Outcome::Ok => (Status::Committed, entry.completed()),
        Outcome::Fail => (Status::Aborted, entry.completed()),
        Outcome::Info => (Status::Unknown, None),
    };
    // A transaction that timed out may commit after later ones of its process.
    let is_detached = status == Status::Unknown && last > entry.invoked;
    Header {
        process: if is_detached {
            Process::NEMESIS - entry.invoked
        } else {
            entry.process
        },
        status,
        invoked: entry.invoked,
        completed: completed.map(|row| row as u32),
    }
}
