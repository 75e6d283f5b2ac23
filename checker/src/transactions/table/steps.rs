//! Loads the transactions on registers that the fast [parser](super::load) does not know: those with
//! initial values, inserts, deletes and predicate reads. The operations of the model `register` are
//! transactions too, each on one key.
//!
//! A row that a predicate read returns is an ordinary read. A row in its range that it does not
//! return is a *miss*: a read of any version that does not match. To express that, the key gets a
//! *shadow* for the filter. Each write of the key also writes the shadow, with one and the same value
//! if it does not match, and a miss reads that value. All engines then see only registers.

use std::collections::BTreeMap;

use hashbrown::{HashMap, HashSet};
use serde_json::{Value, json};

use super::load::{MALFORMED, mismatch};
use super::{Data, Header, OpKind, ParsedOp, Status, Table, Token};
use crate::budget::{BudgetTracker, Meter};
use crate::history::entry::{Entry, entries};
use crate::history::operation::abridged;
use crate::history::{History, Outcome, Process};
use crate::model::confirmation::changes_steps;
use crate::model::initial::Initial;
use crate::model::operation::list;
use crate::model::options::{Level, Options};
use crate::model::predicate::{Filter, Key, Predicate, STEPS, is_step};
use crate::sort::Sort;

/// The value of a shadow that does not match, if the initial value does. Otherwise it is null.
const NO_MATCH: &str = r#"{"matches":false}"#;

/// Keys and predicates are numbers.
enum Step {
    Read(u32, Value),
    Write(u32, Value),
    /// A predicate read, with its rows in the order of their numbers.
    Select(u32, Vec<(u32, Value)>),
    /// A predicate, and the one key that it missed.
    Differs(u32, u32),
}

struct Register {
    key: Key,
    json: String,
    initial: Value,
    /// The values of the writes that may have happened.
    written: Vec<Value>,
}

/// The transactions of a history, before they become a table.
pub(crate) struct Steps<'a> {
    txns: Vec<(Header, Vec<Step>)>,
    registers: Vec<Register>,
    numbers: BTreeMap<Key, u32>,
    predicates: Vec<Predicate>,
    predicate_numbers: HashMap<Value, u32>,
    has_real_time: bool,
    memory: Meter<'a>,
}

impl<'a> Steps<'a> {
    /// Returns the reason if the history is malformed, or exceeds the budget.
    pub(crate) fn parse(
        history: &History,
        options: &Options,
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
            memory: Meter::new(budget, 0),
        };
        let entries = entries(history)?;
        let last: HashMap<u32, u32> = entries.iter().map(|it| (it.process, it.invoked)).collect();
        let (mut maps, mut bytes) = (Vec::new(), 0);
        for (round, entry) in (0..).zip(&entries) {
            budget.check_round(round)?;
            let header = header(entry, last[&entry.process]);
            if options.model.operation("txn").is_none() {
                bytes += BYTES_PER_OPERATION;
                this.memory.hold(bytes)?;
                this.add_operation(history, entry, header, options)?;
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
        this.settle_unknown();
        Ok(this)
    }

    fn number(&mut self, key: Key) -> u32 {
        *self.numbers.entry(key).or_insert_with_key(|key| {
            self.registers.push(Register {
                key: key.clone(),
                json: key.json(),
                initial: Value::Null,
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

    /// Adds an operation of the model `register`. A `cas` that found another value is a miss, which only
    /// a search can use.
    fn add_operation(
        &mut self,
        history: &History,
        entry: &Entry,
        mut header: Header,
        options: &Options,
    ) -> Result<(), String> {
        let [key, argument, answer] =
            [entry.key, entry.argument, entry.answer].map(|it| history.values().value(it));
        let error = entry.completed.and_then(|row| history.error(row));
        let differs = entry.outcome == Outcome::Fail
            && (options.failed_cas_differs || error.as_deref() == Some("mismatch"));
        let (read, written) = match (entry.f, list(&argument)) {
            ("read" | "r", _) => (entry.is_ok().then_some(&answer), None),
            ("write" | "w", _) => (None, Some(&argument)),
            ("delete", _) if argument.is_null() => (None, Some(&argument)),
            ("swap", _) => (entry.is_ok().then_some(&answer), Some(&argument)),
            ("cas", [old, _]) if differs && options.transactions.level != Level::Causal => {
                let key = self.number(Key::new(&key));
                self.predicates.push(Predicate::equal(old));
                header.status = Status::Committed;
                self.txns.push((
                    header,
                    vec![Step::Differs(self.predicates.len() as u32 - 1, key)],
                ));
                return Ok(());
            }
            ("cas", [old, new]) => (entry.may_have_happened().then_some(old), Some(new)),
            _ if !entry.may_have_happened() => return Ok(()),
            _ => {
                return Err(format!(
                    "op {} is not understood",
                    history.index(entry.invoked as usize)
                ));
            }
        };
        let number = self.number(Key::new(&key));
        let read = read.map(|it| Step::Read(number, it.clone()));
        let written = written.and_then(|it| self.step(&json!(["w", key, it]), entry));
        self.txns
            .push((header, read.into_iter().chain(written).collect()));
        Ok(())
    }

    /// A `cas` of unknown outcome has read its old value if it alone explains a read. The reads of the
    /// others are dropped.
    fn settle_unknown(&mut self) {
        let mut unknown = HashMap::new();
        for (at, (header, steps)) in self.txns.iter().enumerate() {
            if let (Status::Unknown, [Step::Read(..), Step::Write(key, value)]) =
                (header.status, &steps[..])
            {
                let is_only = self.registers[*key as usize]
                    .values()
                    .filter(|it| *it == value)
                    .count()
                    == 1;
                unknown.extend(is_only.then_some(((*key, value.clone()), at)));
            }
        }
        let mut committed: Vec<usize> = (0..self.txns.len())
            .filter(|_| !unknown.is_empty())
            .collect();
        committed.retain(|&it| self.txns[it].0.status == Status::Committed);
        while let Some(at) = committed.pop() {
            if let Some(Step::Read(key, value)) = self.txns[at].1.first()
                && let Some(writer) = unknown.remove(&(*key, value.clone()))
            {
                self.txns[writer].0.status = Status::Committed;
                committed.push(writer);
            }
        }
        for (_, steps) in self
            .txns
            .iter_mut()
            .filter(|it| it.0.status != Status::Committed)
        {
            steps.retain(|it| matches!(it, Step::Write(..)));
        }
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
            for register in &mut self.registers {
                register.initial = initial.clone();
            }
        }
        Ok(())
    }

    pub(crate) fn has_predicates(&self) -> bool {
        !self.predicates.is_empty()
    }

    /// For each predicate, the keys in its range that can match.
    fn candidates(&self) -> Result<Vec<Vec<u32>>, String> {
        let is_equal = |it: &Predicate| matches!(it.filter, Filter::Equal(_)) && it.from.is_none();
        let mut by_value: HashMap<&Value, Vec<u32>> = HashMap::new();
        let registers = self
            .predicates
            .iter()
            .any(is_equal)
            .then_some(&self.registers);
        for (key, register) in (0..).zip(registers.into_iter().flatten()) {
            for value in register.values() {
                by_value.entry(value).or_default().push(key);
            }
        }
        let (mut memory, mut bytes) = (Meter::new(self.memory.tracker(), 0), 0);
        let candidates = self.predicates.iter().map(|predicate| {
            let can_match = |key: &u32| {
                let mut values = self.registers[*key as usize].values();
                values.any(|it| predicate.filter.matches(it))
            };
            let mut keys: Vec<u32> = match (&predicate.from, &predicate.filter) {
                (Some(from), _) => {
                    let range = self
                        .numbers
                        .range(from..)
                        .take_while(|it| predicate.covers(it.0));
                    range.map(|it| *it.1).filter(can_match).collect()
                }
                (None, Filter::Equal(value)) => by_value.get(value).cloned().unwrap_or_default(),
                (None, _) => self.numbers.values().copied().filter(can_match).collect(),
            };
            keys.dedup();
            bytes += size_of_val(&keys[..]);
            memory.check().and_then(|()| memory.hold(bytes))?;
            Ok(keys)
        });
        candidates.collect()
    }

    /// The position of the step, the predicate and the key of each miss of a transaction.
    /// Unless `all` are wanted, these are only the misses that no level allows, or that
    /// follow a write of the transaction itself.
    fn misses<'s>(
        &'s self,
        steps: &[Step],
        candidates: &[Vec<u32>],
        all: bool,
    ) -> Vec<(usize, &'s Predicate, u32)> {
        let mut misses = Vec::new();
        for (at, step) in steps.iter().enumerate() {
            if let (Step::Differs(number, key), true) = (step, all) {
                misses.push((at, &self.predicates[*number as usize], *key));
            }
            let Step::Select(number, rows) = step else {
                continue;
            };
            let predicate = &self.predicates[*number as usize];
            let counts = |key: &&u32| {
                let mut values = self.registers[**key as usize].values();
                let is_own = |it: &Step| matches!(it, Step::Write(own, _) if own == *key);
                rows.binary_search_by_key(*key, |row| row.0).is_err()
                    && (all
                        || steps[..at].iter().any(is_own)
                        || values.all(|it| predicate.filter.matches(it)))
            };
            let keys = candidates[*number as usize].iter().filter(counts);
            misses.extend(keys.map(|&key| (at, predicate, key)));
        }
        misses
    }

    /// The table, with or without the misses that only phantoms can make wrong.
    pub(crate) fn table(&self, has_misses: bool) -> Result<Table, String> {
        let (budget, candidates) = (self.memory.tracker(), self.candidates()?);
        let mut shadows: Vec<Vec<&Predicate>> = vec![Vec::new(); self.registers.len()];
        let mut known = HashSet::new();
        for (_, steps) in self.txns.iter().filter(|_| self.has_predicates()) {
            budget.check()?;
            for (_, predicate, key) in self.misses(steps, &candidates, has_misses) {
                let is_new = known.insert((key, &predicate.filter_text));
                shadows[key as usize].extend(is_new.then_some(predicate));
            }
        }
        let mut table = Table {
            has_real_time: self.has_real_time,
            has_misses,
            has_initial_values: self.registers.iter().any(|it| !it.initial.is_null()),
            ..Table::new(Data::Registers)
        };
        let mut memory = Meter::new(budget, 0);
        for (round, (header, steps)) in (0_u32..).zip(&self.txns) {
            if round.is_multiple_of(1 << 10) {
                budget.check().and_then(|()| memory.hold(table.memory()))?;
            }
            let mut misses = self
                .misses(steps, &candidates, has_misses)
                .into_iter()
                .peekable();
            let mut ops = Vec::new();
            for (at, step) in steps.iter().enumerate() {
                self.add_ops(step, &shadows, &mut ops);
                while let Some((_, predicate, key)) = misses.next_if(|it| it.0 == at) {
                    ops.push(self.registers[key as usize].on_shadow(OpKind::Read, predicate, None));
                }
            }
            let parsed = ops.iter().map(|(kind, key, value)| ParsedOp {
                kind: *kind,
                key: Token::new(key.as_bytes()),
                value: value.as_ref().map(|it| Token::new(it.as_bytes())),
            });
            let pushed = table.push_parsed(*header, &parsed.collect::<Vec<_>>());
            pushed.expect("registers take every value");
        }
        table.resolve(budget)?;
        Ok(table)
    }

    fn add_ops(&self, step: &Step, shadows: &[Vec<&Predicate>], ops: &mut Vec<TextOp>) {
        let register = |key: &u32| &self.registers[*key as usize];
        match step {
            Step::Read(key, value) => ops.push(register(key).op(OpKind::Read, value)),
            Step::Write(key, value) => {
                ops.push(register(key).op(OpKind::Write, value));
                ops.extend(shadows[*key as usize].iter().map(|it| {
                    let value = it.filter.matches(value).then_some(value);
                    register(key).on_shadow(OpKind::Write, it, value)
                }));
            }
            Step::Differs(..) => {}
            Step::Select(number, rows) => {
                let predicate = &self.predicates[*number as usize];
                for (key, value) in rows {
                    let register = register(key);
                    ops.push(register.op(OpKind::Read, value));
                    if !predicate.covers(&register.key) || !predicate.filter.matches(value) {
                        // Nobody writes this shadow, so that is a garbage read.
                        ops.push((
                            OpKind::Read,
                            register.shadow("false"),
                            Some(value.to_string()),
                        ));
                    }
                }
            }
        }
    }
}

/// A micro-operation with its key and its value as JSON. None stands for the initial version.
type TextOp = (OpKind, String, Option<String>);

impl Register {
    fn values(&self) -> impl Iterator<Item = &Value> {
        self.written.iter().chain([&self.initial])
    }

    /// The initial value becomes null, so a delete needs a value of its own.
    fn op(&self, kind: OpKind, value: &Value) -> TextOp {
        let text = if *value == self.initial {
            None
        } else if value.is_null() {
            let is_deleted = kind == OpKind::Write || self.written.contains(value);
            is_deleted.then(|| format!(r#"{{"deleted":{}}}"#, self.json))
        } else {
            Some(value.to_string())
        };
        (kind, self.json.clone(), text)
    }

    fn shadow(&self, filter: &str) -> String {
        format!("{SHADOW}{}{WHERE}{filter}}}", self.json)
    }

    /// An operation with a value that matches, or with none.
    fn on_shadow(&self, kind: OpKind, predicate: &Predicate, value: Option<&Value>) -> TextOp {
        let no_match = || {
            predicate
                .filter
                .matches(&self.initial)
                .then(|| NO_MATCH.to_owned())
        };
        (
            kind,
            self.shadow(&predicate.filter_text),
            value
                .map(|it| {
                    if it.is_null() {
                        "[null]".into()
                    } else {
                        it.to_string()
                    }
                })
                .or_else(no_match),
        )
    }
}

const SHADOW: &str = r#"{"predicate read of":"#;
const WHERE: &str = r#","where":"#;

impl Table {
    /// If a key is a shadow: the key that it belongs to and its filter, as JSON.
    pub(crate) fn shadow(&self, key: u32) -> Option<(&str, &str)> {
        let text = self.key_text(key).strip_prefix(SHADOW)?;
        text.strip_suffix('}')?.split_once(WHERE)
    }

    /// True if a version of a shadow does not match. Its initial version counts as such.
    pub(crate) fn is_no_match(&self, version: u32) -> bool {
        ["null", NO_MATCH].contains(&self.value_text(version))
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
    let steps = history.values().value(id);
    let wrong = steps
        .as_array()
        .map_or(Some(&steps), |it| it.iter().find(|it| !is_step(it)));
    if let Some(wrong) = wrong {
        let (index, wrong) = (history.index(row as usize), abridged(wrong));
        return Err(format!(
            "op {index} {MALFORMED}: expected {STEPS}, found {wrong}"
        ));
    }
    if entry.is_ok() && changes_steps(&history.values().value(entry.argument), &steps) {
        return Err(mismatch(history, [entry.invoked, entry.ended]));
    }
    Ok(steps)
}

/// `last` is the row of the last invocation of its process.
fn header(entry: &Entry, last: u32) -> Header {
    let (status, completed) = match entry.outcome {
        Outcome::Ok => (Status::Committed, entry.completed),
        Outcome::Fail => (Status::Aborted, entry.completed),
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
