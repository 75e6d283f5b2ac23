//! Simulates small systems with a few clients. Some of their answers are wrong.

use ordeal_checker::history::generate::{Scheduler, Turn};
use ordeal_checker::history::{History, Op, Type};
use rand::RngExt;
use rand_chacha::ChaCha8Rng;
use serde_json::{Value, json};

/// A call of a client. Times are consecutive numbers.
#[derive(Clone, Debug)]
pub(crate) struct Call {
    pub(crate) process: u32,
    pub(crate) f: &'static str,
    pub(crate) key: Value,
    pub(crate) argument: Value,
    pub(crate) answer: Value,
    pub(crate) type_: Type,
    pub(crate) invoked: usize,
    /// None if it never completed.
    pub(crate) completed: Option<usize>,
}

impl Call {
    pub(crate) fn is_ok(&self) -> bool {
        self.type_ == Type::Ok
    }

    pub(crate) fn may_have_happened(&self) -> bool {
        self.type_ != Type::Fail
    }

    /// The time at which it had surely taken effect.
    pub(crate) fn ended(&self) -> usize {
        self.completed
            .filter(|_| self.is_ok())
            .unwrap_or(usize::MAX)
    }

    pub(crate) fn numbers(&self) -> Vec<i64> {
        let list = self.answer.as_array().into_iter().flatten();
        list.filter_map(Value::as_i64).collect()
    }
}

/// The history of these calls.
pub(crate) fn history(calls: &[Call]) -> History {
    let mut rows: Vec<(usize, Op)> = Vec::new();
    for call in calls {
        let op = |type_, value: &Value| Op {
            key: call.key.clone(),
            ..Op::new(call.process, type_, call.f, value.clone())
        };
        rows.push((call.invoked, op(Type::Invoke, &call.argument)));
        if let Some(completed) = call.completed {
            let value = if call.is_ok() {
                &call.answer
            } else {
                &call.argument
            };
            rows.push((completed, op(call.type_, value)));
        }
    }
    rows.sort_by_key(|(row, _)| *row);
    let numbered = rows.into_iter().enumerate();
    numbered
        .map(|(index, (row, op))| Op {
            index: index as u64,
            time: row as u64 * 1_000_000,
            ..op
        })
        .collect()
}

pub(crate) fn show(calls: &[Call]) -> String {
    let line = |call: &Call| {
        format!(
            "{} {} {} {} -> {:?} {} ({}..{:?})\n",
            call.process,
            call.f,
            call.key,
            call.argument,
            call.type_,
            call.answer,
            call.invoked,
            call.completed
        )
    };
    calls.iter().map(line).collect()
}

/// A simulated server of one object.
pub(crate) trait Service {
    /// The next operation and its argument, given the calls so far.
    fn choose(&self, calls: &[Call], rng: &mut ChaCha8Rng) -> (&'static str, Value);

    /// Sets the outcome and the answer of a call that takes effect at this time.
    fn serve(&mut self, call: &mut Call, now: usize, rng: &mut ChaCha8Rng);

    /// The calls of up to three clients.
    fn calls(&mut self, count: usize, rng: &mut ChaCha8Rng) -> Vec<Call> {
        let mut scheduler: Scheduler<usize> = Scheduler::new(rng.random_range(1..=3), count);
        let (mut calls, mut now) = (Vec::<Call>::new(), 0);
        while let Some(turn) = scheduler.turn(rng) {
            now += 1;
            match turn {
                Turn::Invoke => {
                    let (f, argument) = self.choose(&calls, rng);
                    scheduler.invoke(calls.len());
                    calls.push(Call {
                        process: scheduler.process(),
                        f,
                        key: Value::Null,
                        argument,
                        answer: Value::Null,
                        type_: Type::Invoke,
                        invoked: now,
                        completed: None,
                    });
                }
                Turn::TakeEffect(at) => {
                    self.serve(&mut calls[at], now, rng);
                    scheduler.respond(at);
                }
                Turn::Complete(at) => {
                    calls[at].completed = Some(now);
                    if calls[at].type_ == Type::Info {
                        scheduler.crash();
                    }
                }
                Turn::Wait => {}
            }
        }
        calls
    }
}

/// Gives a write a random outcome. Returns true if it takes effect.
pub(crate) fn draw_outcome(call: &mut Call, rng: &mut ChaCha8Rng) -> bool {
    let outcomes = [
        Type::Ok,
        Type::Ok,
        Type::Ok,
        Type::Ok,
        Type::Info,
        Type::Fail,
    ];
    call.type_ = outcomes[rng.random_range(0..outcomes.len())];
    call.is_ok() || (call.type_ == Type::Info && rng.random())
}

/// Changes a number by a little, or removes or repeats an item of a list of lists.
pub(crate) fn corrupt(value: &mut Value, rng: &mut ChaCha8Rng) {
    match value {
        Value::Array(items) if !items.is_empty() => {
            let at = rng.random_range(0..items.len());
            match (items[at].is_array(), rng.random_range(0..4)) {
                (true, 0) => drop(items.remove(at)),
                (true, 1) => items.push(items[at].clone()),
                (false, 0) if at == 1 => items[at] = Value::Null,
                _ => corrupt(&mut items[at], rng),
            }
        }
        Value::Number(number) => {
            *value = json!((number.as_i64().unwrap() + rng.random_range(-2..=2)).max(1));
        }
        _ => {}
    }
}

/// Chooses the next operation and its argument.
type Choose = fn(&mut Simulation, &mut ChaCha8Rng) -> (&'static str, Value);
/// Applies a call to the state, and returns the answer.
type Apply = fn(&mut Simulation, &Call, &mut ChaCha8Rng) -> Value;
/// Makes an answer wrong.
type Corrupt = fn(&mut Value, &mut ChaCha8Rng);

pub(crate) struct Simulation {
    state: Vec<i64>,
    next: i64,
    /// The number of keys, or 0 if there is one object without a key.
    keys: usize,
    choose: Choose,
    apply: Apply,
    corrupt: Corrupt,
}

impl Simulation {
    /// A few calls, each of which takes effect between its invocation and its completion.
    pub(crate) fn run(mut self, rng: &mut ChaCha8Rng) -> Vec<Call> {
        let wanted = rng.random_range(2..=9);
        let mut calls: Vec<Call> = Vec::new();
        let mut scheduler: Scheduler<usize> = Scheduler::new(rng.random_range(1..=3), wanted);
        let mut now = 0;
        while let Some(turn) = scheduler.turn(rng) {
            now += 1;
            match turn {
                Turn::Invoke => {
                    let (f, argument) = (self.choose)(&mut self, rng);
                    scheduler.invoke(calls.len());
                    calls.push(Call {
                        process: scheduler.process(),
                        f,
                        key: match self.keys {
                            0 => Value::Null,
                            keys => json!(rng.random_range(0..keys)),
                        },
                        argument,
                        answer: Value::Null,
                        type_: Type::Invoke,
                        invoked: now,
                        completed: None,
                    });
                }
                Turn::TakeEffect(call) => {
                    self.take_effect(&mut calls[call], rng);
                    scheduler.respond(call);
                }
                Turn::Complete(call) if calls[call].type_ == Type::Info => {
                    scheduler.crash();
                    calls[call].completed = rng.random_bool(0.7).then_some(now);
                }
                Turn::Complete(call) => calls[call].completed = Some(now),
                Turn::Wait => {}
            }
        }
        let is_correct = rng.random_bool(0.5);
        for call in calls.iter_mut().filter(|call| call.is_ok()) {
            if !is_correct && rng.random_bool(0.3) {
                (self.corrupt)(&mut call.answer, rng);
            }
        }
        calls
    }

    /// Decides the outcome of a call, and applies it if it takes effect.
    fn take_effect(&mut self, call: &mut Call, rng: &mut ChaCha8Rng) {
        call.type_ = match rng.random_range(0..12) {
            0 => Type::Fail,
            1 | 2 => Type::Info,
            _ => Type::Ok,
        };
        let happens = call.is_ok() || (call.type_ == Type::Info && rng.random_bool(0.5));
        if happens {
            call.answer = (self.apply)(self, call, rng);
        }
        if call.answer == "mismatch" {
            call.type_ = Type::Fail;
        }
    }

    fn of(choose: Choose, apply: Apply, corrupt: Corrupt) -> Self {
        Simulation {
            state: Vec::new(),
            next: 0,
            keys: 0,
            choose,
            apply,
            corrupt,
        }
    }

    fn fresh(&mut self, rng: &mut ChaCha8Rng) -> Value {
        // Sometimes a value is repeated.
        if self.next == 0 || rng.random_bool(0.9) {
            self.next += 1;
        }
        json!(self.next)
    }

    pub(crate) fn set() -> Self {
        Self::of(
            |simulation, rng| match rng.random_range(0..12) {
                0..4 => ("add", simulation.fresh(rng)),
                4 => ("add", json!(1)),
                5 | 6 => ("remove", json!(rng.random_range(1..=2))),
                _ => ("read", Value::Null),
            },
            |simulation, call, rng| {
                if call.f == "read" {
                    // Sometimes from a stale replica.
                    let behind = rng.random_bool(0.1) && !simulation.state.is_empty();
                    return json!(simulation.state[usize::from(behind)..]);
                }
                let element = call.argument.as_i64().expect("a number");
                if call.f == "remove" {
                    simulation.state.retain(|it| *it != element);
                } else if !simulation.state.contains(&element) {
                    simulation.state.push(element);
                }
                call.argument.clone()
            },
            corrupt_list,
        )
    }

    pub(crate) fn queue() -> Self {
        Self::of(
            |simulation, rng| match rng.random_range(0..12) {
                10 => ("purge", Value::Null),
                11 => ("enqueue", json!(1)),
                0..5 => ("enqueue", simulation.fresh(rng)),
                5..8 => ("dequeue", Value::Null),
                _ => ("drain", Value::Null),
            },
            |simulation, call, rng| match call.f {
                "enqueue" => {
                    simulation
                        .state
                        .push(call.argument.as_i64().expect("a number"));
                    call.argument.clone()
                }
                "purge" => {
                    simulation.state.clear();
                    Value::Null
                }
                "dequeue" if simulation.state.is_empty() => Value::Null,
                "dequeue" => json!(
                    simulation
                        .state
                        .swap_remove(rng.random_range(0..simulation.state.len()))
                ),
                _ => json!(std::mem::take(&mut simulation.state)),
            },
            |answer, rng| match answer {
                Value::Array(_) => corrupt_list(answer, rng),
                _ => *answer = [Value::Null, json!(1), json!(2)][rng.random_range(0..3)].clone(),
            },
        )
    }

    pub(crate) fn counter() -> Self {
        Self::of(
            |_, rng| match rng.random_range(0..5) {
                0..3 => ("add", json!(rng.random_range(-3..=4))),
                _ => ("read", Value::Null),
            },
            |simulation, call, _| {
                if call.f == "add" {
                    simulation.next += call.argument.as_i64().expect("a number");
                    return call.argument.clone();
                }
                json!(simulation.next)
            },
            |answer, rng| {
                if let Some(sum) = answer.as_i64() {
                    *answer = json!(sum + rng.random_range(-3..=3));
                }
            },
        )
    }

    pub(crate) fn ids() -> Self {
        Self::of(
            |_, _| ("generate", Value::Null),
            |simulation, _, _| {
                simulation.next += 1;
                json!(simulation.next)
            },
            |answer, rng| {
                *answer = match rng.random_range(0..4) {
                    0 => Value::Null,
                    _ => json!(rng.random_range(1..=5)),
                }
            },
        )
    }

    pub(crate) fn bank() -> Self {
        Self::of(
            |_, rng| match rng.random_range(0..3) {
                0 => ("transfer", Value::Null),
                _ => ("read", Value::Null),
            },
            |simulation, call, _| {
                if call.f == "transfer" {
                    simulation.next += 1;
                    return Value::Null;
                }
                json!({"a": 5 - simulation.next, "b": 5 + simulation.next})
            },
            |answer, rng| match rng.random_range(0..8) {
                _ if answer.is_null() => {}
                0 => *answer = json!("none"),
                1 => answer["b"] = json!("x"),
                _ => answer["b"] = json!(rng.random_range(3..8)),
            },
        )
    }

    /// Four keys, each written once; reads of the first two, of the last three, or of all.
    pub(crate) fn fork() -> Self {
        Self::of(
            |simulation, rng| {
                if simulation.next < 4 && rng.random_bool(0.4) {
                    simulation.next += 1;
                    return ("txn", json!([["w", simulation.next, 1]]));
                }
                let mut keys: Vec<i64> = match rng.random_range(0..3) {
                    0 => vec![1, 2],
                    1 => vec![2, 3, 4],
                    _ => vec![1, 2, 3, 4],
                };
                let by = rng.random_range(0..keys.len());
                keys.rotate_left(by);
                let read = |key| json!(["r", key, null]);
                ("txn", keys.into_iter().map(read).collect())
            },
            |simulation, call, _| {
                let mut answer = call.argument.clone();
                for step in answer.as_array_mut().expect("steps") {
                    let key = step[1].as_i64().expect("a key");
                    if step[0] == "w" {
                        simulation.state.push(key);
                    } else if simulation.state.contains(&key) {
                        step[2] = json!(1);
                    }
                }
                answer
            },
            |answer, rng| {
                let steps = answer.as_array_mut().expect("steps");
                for step in steps.iter_mut().filter(|step| step[0] == "r") {
                    if rng.random_bool(0.5) {
                        step[2] = [Value::Null, json!(1)][rng.random_range(0..2)].clone();
                    }
                }
            },
        )
    }

    pub(crate) fn monotonic() -> Self {
        Self::of(
            |simulation, rng| match rng.random_range(0..4) {
                0 => {
                    simulation.next += 1;
                    ("write", json!(simulation.next * 10))
                }
                1 => ("inc", Value::Null),
                _ => ("read", Value::Null),
            },
            |simulation, call, _| {
                let last = simulation.state.last().copied();
                match call.f {
                    "read" => return last.map_or(Value::Null, Value::from),
                    "write" => {
                        let value = call.argument.as_i64().expect("a number");
                        simulation.state.push(last.unwrap_or(0).max(value));
                        return call.argument.clone();
                    }
                    _ => simulation.state.push(last.unwrap_or(0) + 1),
                }
                json!(simulation.state.last())
            },
            |answer, rng| {
                *answer = match rng.random_range(0..4) {
                    0 => Value::Null,
                    _ => json!(rng.random_range(0..30)),
                }
            },
        )
    }

    /// Two registers; 0 stands for null.
    pub(crate) fn registers() -> Self {
        let choose: Choose = |simulation, rng| {
            let choice = rng.random_range(0..10);
            if choice < 5 {
                return ("read", Value::Null);
            }
            simulation.next += 1;
            if choice < 8 {
                return ("write", json!(simulation.next));
            }
            let old = rng.random_range(0..simulation.next);
            let old = Some(old).filter(|old| *old > 0);
            ("cas", json!([old, simulation.next]))
        };
        let apply: Apply = |simulation, call, rng| {
            let key = call.key.as_u64().expect("a key") as usize;
            let kept = |value: i64| Some(value).filter(|value| *value > 0);
            match call.f {
                "read" => {
                    // Sometimes an old value.
                    let back = if rng.random_bool(0.2) {
                        simulation.state[2 + key]
                    } else {
                        simulation.state[key]
                    };
                    return json!(kept(back));
                }
                "write" => {}
                _ if call.argument[0] == json!(kept(simulation.state[key])) => {}
                _ => return json!("mismatch"),
            }
            let new = call.argument.as_i64().or(call.argument[1].as_i64());
            simulation.state[2 + key] = simulation.state[key];
            simulation.state[key] = new.expect("a number");
            call.argument.clone()
        };
        let corrupt: Corrupt = |answer, rng| *answer = json!(rng.random_range(1..5));
        Simulation {
            state: vec![0; 4],
            keys: 2,
            ..Self::of(choose, apply, corrupt)
        }
    }
}

fn corrupt_list(answer: &mut Value, rng: &mut ChaCha8Rng) {
    let Value::Array(list) = answer else { return };
    let extra = json!(rng.random_range(1..=6));
    match rng.random_range(0..3) {
        0 if !list.is_empty() => {
            list.remove(rng.random_range(0..list.len()));
        }
        1 if !list.is_empty() => {
            let again = list[0].clone();
            list.push(again);
        }
        _ => list.push(extra),
    }
}
