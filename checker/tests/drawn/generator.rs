//! Draws small histories of any model: with all its operations, failures, timeouts, clients that go on after
//! a timeout, and repeated values.
//!
//! `operations.txt` has the operations of each model as `NAME ARGUMENT → ANSWER`. Those after `+` occur only
//! in some histories. Values are JSON with these symbols:
//!
//! | symbol | stands for |
//! | --- | --- |
//! | `@` | a value to write, which is unique in half of the histories |
//! | `<`, `_`, `^` | a value that was written to the key; the same or null; the last value again |
//! | `*`, `~` | some of those values, as a list or as one string |
//! | `#`, `$` | a small number; a key |
//! | `?`, `!` | true or false; the same in some histories, and null in the others |

use ordeal_checker::history::generate::{Scheduler, Turn};
use ordeal_checker::history::{History, Op, Type};
use ordeal_checker::{Model, Options, check};
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use serde_json::{Value, json};

use crate::references::etcd;
use crate::references::simulation::{self, Call, draw_outcome};

pub(super) fn templates(model: &Model, with_rare: bool) -> Vec<&'static str> {
    let mut lines = include_str!("operations.txt")
        .lines()
        .filter_map(|it| it.split_once(" | "));
    let (_, all) = lines
        .find(|it| it.0.split(' ').any(|name| name == model.name()))
        .unwrap_or_else(|| panic!("no operations of {}", model.name()));
    all.split(" + ")
        .take(1 + usize::from(with_rare))
        .flat_map(|it| it.split("; "))
        .collect()
}

/// The history of these calls, on two nodes.
pub(super) fn history(calls: &[Call]) -> History {
    let with_node = |op: Op| Op {
        node: Some(node(op.process.to_string().parse().unwrap())),
        ..op
    };
    simulation::history(calls).ops().map(with_node).collect()
}

pub(super) fn node(process: u32) -> String {
    format!("n{}", process % 2)
}

#[derive(Clone, Default)]
struct Values {
    written: [Vec<u64>; 2],
    key: usize,
    last: u64,
    repeat: bool,
    answer_deletes: bool,
}

impl Values {
    fn fill(&mut self, template: &str, rng: &mut ChaCha8Rng) -> Value {
        let text: String = template.chars().map(|it| self.expand(it, rng)).collect();
        text.parse().expect(&text)
    }

    fn expand(&mut self, symbol: char, rng: &mut ChaCha8Rng) -> String {
        let written = &self.written[self.key];
        let is_garbage = rng.random_bool(0.1);
        match symbol {
            '@' => {
                self.last = if self.repeat {
                    rng.random_range(1..=3)
                } else {
                    1 + self.written.concat().len() as u64
                };
                self.written[self.key].push(self.last);
            }
            '<' | '_' if is_garbage => self.last = rng.random_range(1..=6),
            '_' if written.is_empty() || rng.random_bool(0.25) => return "null".into(),
            '<' | '_' => self.last = *written.choose(rng).unwrap_or(&1),
            '^' => {}
            '*' | '~' => {
                let mut some = written.clone();
                some.retain(|_| rng.random_bool(0.8));
                some.extend(is_garbage.then_some(9));
                let text: String = some.iter().map(u64::to_string).collect();
                return if symbol == '*' {
                    json!(some)
                } else {
                    json!(text)
                }
                .to_string();
            }
            '#' => return rng.random_range(1..=3).to_string(),
            '$' => {
                self.key = rng.random_range(0..2);
                return self.key.to_string();
            }
            '!' if !self.answer_deletes => return "null".into(),
            '?' | '!' => return rng.random::<bool>().to_string(),
            other => return other.into(),
        }
        self.last.to_string()
    }

    fn choose(&mut self, call: &mut Call, template: &'static str, rng: &mut ChaCha8Rng) {
        let (request, answer) = template.split_once(" → ").unzip();
        let request = request.unwrap_or(template);
        let (f, argument) = request.split_once(' ').unwrap_or((request, "null"));
        (call.f, self.key) = (f, usize::from(call.key == "y"));
        call.argument = self.fill(argument, rng);
        call.answer = answer.map_or(call.argument.clone(), |it| self.fill(it, rng));
        for step in call.argument.as_array_mut().into_iter().flatten() {
            if step[0] == "r" || step[0] == "rp" {
                step[2] = Value::Null;
            }
        }
    }
}

/// Calls with their clients, times and outcomes.
fn schedule(keys: &[Value], rng: &mut ChaCha8Rng) -> Vec<Call> {
    let mut scheduler: Scheduler<usize> =
        Scheduler::new(rng.random_range(1..=3), rng.random_range(3..=7));
    let (mut calls, mut now) = (Vec::<Call>::new(), 0);
    while let Some(turn) = scheduler.turn(rng) {
        now += 1;
        match turn {
            Turn::Invoke => {
                scheduler.invoke(calls.len());
                let key = keys.choose(rng).unwrap().clone();
                calls.push(Call {
                    process: scheduler.process(),
                    f: "",
                    key,
                    argument: Value::Null,
                    answer: Value::Null,
                    type_: Type::Ok,
                    invoked: now,
                    completed: None,
                });
            }
            Turn::TakeEffect(at) => {
                draw_outcome(&mut calls[at], rng);
                calls[at].completed = Some(now);
                if calls[at].type_ == Type::Info && rng.random() {
                    scheduler.crash();
                    calls[at].completed.take_if(|_| rng.random());
                }
            }
            _ => {}
        }
    }
    calls
}

/// Revisions are hardly ever right by chance, so a simulated server answers.
fn ask_etcd(call: &mut Call, store: &mut etcd::Store, rng: &mut ChaCha8Rng) {
    let mut changed = store.clone();
    call.argument = etcd::request(&mut StdRng::from_rng(rng));
    call.f = if call.argument["Type"] == "txn" {
        "etcd-txn"
    } else {
        "etcd-range"
    };
    call.answer = etcd::respond(&mut changed, &call.argument);
    if call.may_have_happened() {
        *store = changed;
    }
}

/// Random answers are nearly always wrong. So in most histories, a call is drawn again if the checker rejects it.
/// The others do not depend on the checker.
pub(super) fn draw(model: &Model, rng: &mut ChaCha8Rng) -> Vec<Call> {
    let has_keys = !model.spans_keys && rng.random_bool(0.3);
    let mut calls = schedule(
        &if has_keys {
            vec![json!("x"), json!("y")]
        } else {
            vec![Value::Null]
        },
        rng,
    );
    let templates = templates(model, rng.random_bool(0.4));
    let mut values = Values {
        repeat: rng.random(),
        answer_deletes: rng.random(),
        ..Values::default()
    };
    let options = Options {
        explain: false,
        ..Options::new(model.clone())
    };
    let care = *[0.0, 0.7, 1.0].choose(rng).unwrap();
    let mut store = (1, [].into());
    for at in 0..calls.len() {
        if model.name() == "etcd" && rng.random_bool(care) {
            ask_etcd(&mut calls[at], &mut store, rng);
            continue;
        }
        let before = values.clone();
        for _ in 0..5 {
            values = before.clone();
            values.choose(&mut calls[at], templates.choose(rng).unwrap(), rng);
            if !rng.random_bool(care) || !model.is_final(&check(&history(&calls[..=at]), &options))
            {
                break;
            }
        }
    }
    calls
}
