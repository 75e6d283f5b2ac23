//! Turns steps into the reads and writes of a table.
//!
//! A row that a predicate read returns is an ordinary read. A row in its range that it does not
//! return is a *miss*: a read of any version that does not match. To express that, the key gets a
//! *shadow* for the filter. Each write of the key also writes the shadow, with one and the same value
//! if it does not match, and a miss reads that value. All engines then see only registers.

use hashbrown::{HashMap, HashSet};
use serde_json::Value;

use super::{Register, Step, Steps};
use crate::budget::Meter;
use crate::model::predicate::{Filter, Predicate};
use crate::transactions::table::left_out::Reread;
use crate::transactions::table::{Data, OpKind, ParsedOp, Table, Token};

/// The value of a shadow that does not match, if the initial value does. Otherwise it is null.
const NO_MATCH: &str = r#"{"matches":false}"#;

/// The filter of the shadow for a row that one predicate read returned twice.
pub(crate) const REPEATED: &str = r#""repeated""#;

/// The filter of a shadow that belongs to no key. A read of it only orders two operations of a process.
const ORDER: &str = r#""order""#;

impl Step {
    /// The value of a key, if this step read it.
    fn read_of(&self, key: u32) -> Option<&Value> {
        match self {
            Step::Read(own, value) => (*own == key).then_some(value),
            Step::Select(_, rows) => {
                Some(&rows[rows.binary_search_by_key(&key, |it| it.0).ok()?].1)
            }
            _ => None,
        }
    }
}

impl Steps<'_> {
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

    /// The predicate, the key and the value of each row that a transaction read and then missed,
    /// without a write of its own. That is no phantom.
    fn vanished<'s>(
        &'s self,
        steps: &'s [Step],
        candidates: &[Vec<u32>],
    ) -> Vec<(&'s Predicate, u32, &'s Value)> {
        let mut vanished = Vec::new();
        for (at, step) in steps.iter().enumerate().skip(1) {
            let Step::Select(number, _) = step else {
                continue;
            };
            let predicate = &self.predicates[*number as usize];
            let keys = candidates[*number as usize].iter().copied();
            for key in keys.filter(|&key| step.read_of(key).is_none()) {
                let is_own = |it: &Step| matches!(it, Step::Write(own, _) if *own == key);
                let since_write = steps[..at].iter().rev().take_while(|it| !is_own(it));
                let mut values = since_write.filter_map(|it| it.read_of(key));
                let value = values.find(|it| predicate.filter.matches(it));
                vanished.extend(value.map(|it| (predicate, key, it)));
            }
        }
        vanished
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
            is_of_objects: self.is_of_objects,
            has_misses,
            has_initial_values: self.registers.iter().any(|it| !it.initial.is_null()),
            ..Table::new(Data::Registers)
        };
        let (mut memory, mut vanished) = (Meter::new(budget, 0), Vec::new());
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
            for (predicate, key, value) in self.vanished(steps, &candidates) {
                let shadow = self.registers[key as usize].shadow(&predicate.filter_text);
                let shadow = table.keys.intern(0, Token::new(shadow.as_bytes()));
                let value = value.to_string();
                vanished.push((
                    round,
                    table.values.intern(shadow, Token::new(value.as_bytes())),
                ));
            }
        }
        table.resolve(budget)?;
        for (txn, before) in vanished {
            let after = table.initial(table.key_of(before));
            table.rereads.push(Reread { txn, before, after });
        }
        Ok(table)
    }

    fn add_ops(&self, step: &Step, shadows: &[Vec<&Predicate>], ops: &mut Vec<TextOp>) {
        let register = |key: &u32| &self.registers[*key as usize];
        let order = |kind, at: &usize| {
            (
                kind,
                format!("{SHADOW}{at}{WHERE}{ORDER}}}"),
                Some("1".to_owned()),
            )
        };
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
            Step::Precedes(at) => ops.push(order(OpKind::Write, at)),
            Step::Follows(at) => ops.push(order(OpKind::Read, at)),
            Step::Select(number, rows) => {
                let predicate = &self.predicates[*number as usize];
                for (at, (key, value)) in rows.iter().enumerate() {
                    let register = register(key);
                    ops.push(register.op(OpKind::Read, value));
                    let flaw =
                        if !predicate.covers(&register.key) || !predicate.filter.matches(value) {
                            "false"
                        } else if at > 0 && rows[at - 1].0 == *key {
                            REPEATED
                        } else {
                            continue;
                        };
                    // Nobody writes these shadows, so that is a garbage read.
                    ops.push((OpKind::Read, register.shadow(flaw), Some(value.to_string())));
                }
            }
        }
    }
}

/// A micro-operation with its key and its value as JSON. None stands for the initial version.
type TextOp = (OpKind, String, Option<String>);

impl Register {
    /// The initial value becomes null, so a delete needs a value of its own.
    fn op(&self, kind: OpKind, value: &Value) -> TextOp {
        let text = if *value == self.initial {
            None
        } else if value.is_null() {
            let is_deleted = kind == OpKind::Write || !self.is_initial_null;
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

    /// The JSON of a key, or of the key that a shadow belongs to. None for a single register without a key.
    pub(crate) fn key_name(&self, key: u32) -> Option<&str> {
        let name = self.shadow(key).map_or(self.key_text(key), |it| it.0);
        (name != "null" || !self.is_of_objects).then_some(name)
    }

    /// `key "x"`, or `the register`.
    pub(crate) fn key_in_words(&self, key: u32) -> String {
        self.key_name(key)
            .map_or("the register".into(), |it| format!("key {it}"))
    }

    /// True for the shadow of a row that one predicate read returned twice.
    pub(crate) fn is_repeated_row(&self, key: u32) -> bool {
        self.shadow(key).is_some_and(|it| it.1 == REPEATED)
    }

    /// True if a version only stands for the order within a process.
    pub(crate) fn is_order(&self, version: u32) -> bool {
        self.shadow(self.key_of(version))
            .is_some_and(|it| it.1 == ORDER)
    }

    /// True if a version of a shadow does not match. Its initial version counts as such.
    pub(crate) fn is_no_match(&self, version: u32) -> bool {
        ["null", NO_MATCH].contains(&self.value_text(version))
    }
}
