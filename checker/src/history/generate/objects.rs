//! Simulates linearizable objects, one for each key.

use std::collections::VecDeque;

use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use serde_json::{Value, json};

use super::{Anomaly, Object, Recipe, Scheduler, Simulation, Turn};
use crate::history::{History, Op, Type};

struct Pending {
    key: usize,
    f: &'static str,
    argument: Value,
    /// Number of the op that invoked it.
    invoked: usize,
}

/// The answer of an operation, or the error with which it failed.
type Outcome = Result<Value, &'static str>;

/// A write as clients see it.
struct Written {
    value: Value,
    invoked: usize,
    /// `usize::MAX` until it has returned.
    returned: usize,
}

/// One object and its recent writes.
#[derive(Default)]
struct Cell {
    value: Value,
    items: Vec<Value>,
    /// The latest completed writes, while an anomaly is still to be placed.
    writes: VecDeque<Written>,
    /// The lost write, until a read has revealed it.
    lost: Option<Written>,
}

const WRITES_KEPT: usize = 64;

/// A value that nobody wrote.
const PHANTOM: u32 = u32::MAX;

impl Cell {
    fn of(object: Object) -> Self {
        let value = if object == Object::Counter {
            json!(0)
        } else {
            Value::Null
        };
        Cell {
            value,
            ..Cell::default()
        }
    }

    /// A value that was certainly overwritten before a read began: another write began after its
    /// write returned, and returned before the read began.
    fn stale(&self, read_invoked: usize) -> Option<Value> {
        let before = self.writes.iter().filter(|it| it.returned < read_invoked);
        let overwriting = before.clone().map(|it| it.invoked).max()?;
        let gone = before
            .filter(|it| it.returned < overwriting)
            .max_by_key(|it| it.returned)?;
        Some(gone.value.clone())
    }

    /// True if the current value was acknowledged before a write began, so that losing the write
    /// cannot be mistaken for overwriting it.
    fn is_settled(&self, write_invoked: usize) -> bool {
        let mut before = self.writes.iter().filter(|it| it.returned < write_invoked);
        before.any(|it| it.value == self.value)
    }
}

pub(super) struct Objects {
    recipe: Recipe,
    /// The number of ops in all parts.
    recorded: usize,
    rng: ChaCha8Rng,
    history: History,
    scheduler: Scheduler<Pending, (Pending, Outcome)>,
    cells: Vec<Cell>,
    time: u64,
    fresh: u64,
    invoked: usize,
    anomaly: Option<Anomaly>,
}

impl Simulation for Objects {
    fn run(&mut self, ops_max: usize) -> History {
        while self.history.len() < ops_max
            && let Some(turn) = self.scheduler.turn(&mut self.rng)
        {
            self.time += self.rng.random_range(100..2000);
            match turn {
                Turn::Invoke if self.should_invoke() => self.invoke(),
                Turn::Invoke | Turn::Wait => {}
                Turn::TakeEffect(pending) if self.is_unknown() => {
                    // It may have happened before the answer was lost; an anomaly would not show.
                    let anomaly = self.anomaly.take();
                    if self.rng.random_bool(0.5) {
                        let _ = self.effect(&pending);
                    }
                    self.anomaly = anomaly;
                    let argument = pending.argument.clone();
                    self.record(&pending, Type::Info, argument, Some("timeout"));
                    self.scheduler.crash();
                }
                Turn::TakeEffect(pending) => {
                    let outcome = self.effect(&pending);
                    self.scheduler.respond((pending, outcome));
                }
                Turn::Complete((pending, outcome)) => self.finish(&pending, outcome),
            }
        }
        self.history.take()
    }
}

impl Objects {
    pub(super) fn new(recipe: &Recipe) -> Self {
        Objects {
            recipe: recipe.clone(),
            recorded: 0,
            rng: ChaCha8Rng::seed_from_u64(recipe.seed),
            history: History::new(),
            scheduler: Scheduler::new(recipe.clients, recipe.operations),
            cells: (0..recipe.keys.max(1))
                .map(|_| Cell::of(recipe.object))
                .collect(),
            time: 0,
            fresh: 0,
            invoked: 0,
            anomaly: recipe.anomaly,
        }
    }

    fn should_invoke(&mut self) -> bool {
        const CONTENTION_MIN: f64 = 1e-6;
        let contention = self.recipe.contention.max(CONTENTION_MIN);
        contention >= 1.0 || self.rng.random_bool(contention)
    }

    fn is_unknown(&mut self) -> bool {
        self.recipe.unknown > 0.0 && self.rng.random_bool(self.recipe.unknown.min(1.0))
    }

    fn value(&mut self) -> u64 {
        self.fresh += 1;
        match self.recipe.values {
            Some(few) => u64::from(self.rng.random_range(0..few.max(1))),
            None => self.fresh,
        }
    }

    fn invoke(&mut self) {
        let key = self.rng.random_range(0..self.cells.len());
        let cas = self.recipe.cas.clamp(0.0, 1.0);
        let cell_value = self.cells[key].value.clone();
        let (f, argument) = match self.recipe.object {
            Object::Register if cas > 0.0 && self.rng.random_bool(cas) => {
                // Half of them expect the current value, because few would succeed otherwise.
                let old = match self.recipe.values {
                    Some(few) if self.rng.random_bool(0.5) => {
                        json!(self.rng.random_range(0..few.max(1)))
                    }
                    _ => cell_value,
                };
                ("cas", json!([old, self.value()]))
            }
            Object::Register if self.rng.random_bool(0.5) => ("read", Value::Null),
            Object::Register => ("write", json!(self.value())),
            Object::Kv => match self.rng.random_range(0..4) {
                0 | 1 => ("get", Value::Null),
                2 => ("put", json!(format!("{};", self.value()))),
                _ => ("append", json!(format!("{};", self.value()))),
            },
            Object::Queue if self.rng.random_bool(0.5) => ("dequeue", Value::Null),
            Object::Queue => ("enqueue", json!(self.value())),
            Object::Stack if self.rng.random_bool(0.5) => ("pop", Value::Null),
            Object::Stack => ("push", json!(self.value())),
            Object::PriorityQueue if self.rng.random_bool(0.5) => ("extract", Value::Null),
            // Scattered, so that priority order differs from insertion order.
            Object::PriorityQueue => (
                "insert",
                json!(self.value().wrapping_mul(2_654_435_761) & 0xffff_ffff),
            ),
            Object::Counter => match self.rng.random_range(0..3) {
                0 => ("read", Value::Null),
                1 => ("add", json!(self.rng.random_range(1..4))),
                _ => ("add-and-get", json!(self.rng.random_range(1..4))),
            },
            Object::AppendLog if self.rng.random_bool(0.2) => ("read", Value::Null),
            Object::AppendLog => ("append", json!(self.value())),
            Object::Mutex if self.rng.random_bool(0.5) => ("acquire", Value::Null),
            Object::Mutex => ("release", Value::Null),
            Object::Set if self.rng.random_bool(0.1) => ("read", Value::Null),
            Object::Set => ("add", json!(self.value())),
            Object::ListAppend(_) | Object::RwRegister(_) => unreachable!("not a single object"),
        };
        let pending = Pending {
            key,
            f,
            argument,
            invoked: self.recorded,
        };
        self.record(&pending, Type::Invoke, pending.argument.clone(), None);
        self.invoked += 1;
        self.scheduler.invoke(pending);
    }

    fn effect(&mut self, pending: &Pending) -> Outcome {
        let lose = self.is_time_for(Anomaly::LostWrite);
        let cell = &mut self.cells[pending.key];
        match pending.f {
            "read" if matches!(self.recipe.object, Object::Set | Object::AppendLog) => {
                let mut items = cell.items.clone();
                if self.takes_phantom() {
                    items.push(json!(PHANTOM));
                }
                Ok(Value::Array(items))
            }
            "read" | "get" => {
                let value = cell.value.clone();
                cell.lost.take_if(|lost| lost.returned < pending.invoked);
                Ok(self.anomalous(pending, value))
            }
            "write" if lose && cell.is_settled(pending.invoked) => {
                self.anomaly = None;
                cell.lost = Some(Written {
                    value: pending.argument.clone(),
                    invoked: pending.invoked,
                    returned: usize::MAX,
                });
                Ok(pending.argument.clone())
            }
            // Writes fail until a read has revealed the lost one.
            "write" | "cas" if cell.lost.is_some() => Err("mismatch"),
            "write" | "put" => {
                cell.value = pending.argument.clone();
                Ok(pending.argument.clone())
            }
            "cas" if pending.argument[0] == cell.value => {
                cell.value = pending.argument[1].clone();
                Ok(pending.argument.clone())
            }
            "append" if self.recipe.object == Object::AppendLog => {
                cell.items.push(pending.argument.clone());
                Ok(json!({"offset": cell.items.len() - 1}))
            }
            "add" | "add-and-get" if self.recipe.object == Object::Counter => {
                let sum = |value: &Value| value.as_i64().unwrap_or_default();
                cell.value = json!(sum(&cell.value) + sum(&pending.argument));
                Ok(cell.value.clone())
            }
            "acquire" | "release" => {
                let held = !cell.value.is_null();
                if held == (pending.f == "acquire") {
                    return Err("mismatch");
                }
                cell.value = if held { Value::Null } else { json!(true) };
                Ok(Value::Null)
            }
            "append" => {
                let text = cell.value.as_str().unwrap_or_default();
                cell.value = json!(format!("{text}{}", pending.argument.as_str().unwrap_or("")));
                Ok(pending.argument.clone())
            }
            "add" if cell.items.contains(&pending.argument) => Ok(pending.argument.clone()),
            "enqueue" | "push" | "insert" | "add" => {
                cell.items.push(pending.argument.clone());
                Ok(pending.argument.clone())
            }
            "dequeue" | "pop" | "extract" if cell.items.is_empty() => Err("empty"),
            "dequeue" | "pop" | "extract" => {
                let items = cell.items.iter().enumerate();
                let first = match pending.f {
                    "pop" => cell.items.len() - 1,
                    "extract" => items.min_by_key(|(_, it)| it.as_u64()).map_or(0, |it| it.0),
                    _ => 0,
                };
                let first = cell.items.remove(first);
                Ok(if self.takes_phantom() {
                    json!(PHANTOM)
                } else {
                    first
                })
            }
            _ => Err("mismatch"),
        }
    }

    fn is_time_for(&self, anomaly: Anomaly) -> bool {
        self.anomaly == Some(anomaly) && self.invoked * 3 >= self.recipe.operations * 2
    }

    /// True if this read must return a value that nobody wrote.
    fn takes_phantom(&mut self) -> bool {
        let now = self.is_time_for(Anomaly::Phantom);
        if now {
            self.anomaly = None;
        }
        now
    }

    /// The answer of a read, given the correct one.
    fn anomalous(&mut self, pending: &Pending, value: Value) -> Value {
        if self.takes_phantom() {
            return match self.recipe.object {
                Object::Kv => json!("phantom;"),
                _ => json!(PHANTOM),
            };
        }
        if self.recipe.object == Object::Register
            && self.is_time_for(Anomaly::StaleRead)
            && let Some(stale) = self.cells[pending.key].stale(pending.invoked)
            && stale != value
        {
            self.anomaly = None;
            return stale;
        }
        value
    }

    fn finish(&mut self, pending: &Pending, outcome: Outcome) {
        match outcome {
            Ok(value) => {
                let returned = self.recorded;
                let cell = &mut self.cells[pending.key];
                if let Some(lost) = &mut cell.lost
                    && lost.invoked == pending.invoked
                {
                    lost.returned = returned;
                }
                if pending.f == "write" && self.anomaly.is_some() {
                    cell.writes.push_back(Written {
                        value: value.clone(),
                        invoked: pending.invoked,
                        returned,
                    });
                    if cell.writes.len() > WRITES_KEPT {
                        cell.writes.pop_front();
                    }
                }
                self.record(pending, Type::Ok, value, None);
            }
            Err(error) => self.record(pending, Type::Fail, pending.argument.clone(), Some(error)),
        }
    }

    fn record(&mut self, pending: &Pending, type_: Type, value: Value, error: Option<&str>) {
        let one = self.cells.len() == 1;
        let key = if one {
            Value::Null
        } else {
            json!(format!("k{}", pending.key))
        };
        self.history.push(&Op {
            index: self.recorded as u64,
            time: self.time,
            key,
            error: error.map(str::to_owned),
            ..Op::new(self.scheduler.process(), type_, pending.f, value)
        });
        self.recorded += 1;
    }
}
