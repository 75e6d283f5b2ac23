//! Runs clients against a simulated service, and records their history as JSONL.
//!
//! Values are JSON texts, because building a million of them as trees would take longer than most checks.

use std::fmt::{Display, Write};

use ordeal_checker::Model;
use ordeal_checker::history::generate::{Scheduler, Turn};
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

/// The age of a stale answer, in versions. So many writes hardly ever overlap one read.
const STALE_VERSIONS: usize = 30;

/// The history to simulate.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Plan {
    pub(crate) model: &'static Model,
    pub(crate) operations: usize,
    pub(crate) clients: usize,
    pub(crate) keys: usize,
    /// The share of operations that time out. Half of them take effect.
    pub(crate) unknown: f64,
    pub(crate) wrong_answers: WrongAnswers,
    pub(crate) seed: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum WrongAnswers {
    None,
    /// In the last quarter of the history.
    One,
    /// One in a hundred of those that the service can get wrong. Only the benchmark asks for this.
    #[allow(dead_code)]
    Many,
}

/// The value of a completion, or the error of a failure.
pub(super) type Answer = Result<String, &'static str>;

type Effect<S> = Box<dyn FnOnce(&mut S, &mut Context) -> Answer>;

/// An operation on an object with the state `S`.
pub(super) struct Request<S> {
    f: &'static str,
    argument: String,
    effect: Effect<S>,
}

impl<S> Request<S> {
    pub(super) fn new(
        f: &'static str,
        argument: impl Display,
        effect: impl FnOnce(&mut S, &mut Context) -> Answer + 'static,
    ) -> Self {
        Request {
            f,
            argument: argument.to_string(),
            effect: Box::new(effect),
        }
    }

    /// An operation without an argument, which cannot fail.
    pub(super) fn read(
        f: &'static str,
        effect: impl FnOnce(&mut S, &mut Context) -> String + 'static,
    ) -> Self {
        Self::new(f, "null", |state, context| Ok(effect(state, context)))
    }

    /// An operation whose answer repeats its argument.
    pub(super) fn write(
        f: &'static str,
        argument: impl Display,
        effect: impl FnOnce(&mut S, &mut Context) + 'static,
    ) -> Self {
        let echo = argument.to_string();
        Self::new(f, argument, |state, context| {
            effect(state, context);
            Ok(echo)
        })
    }
}

/// Chooses the next request of a client to an object.
pub(super) type Workload<S> = fn(&mut S, &mut Context) -> Request<S>;

/// What a service knows about the simulation and the current operation.
pub(super) struct Context {
    pub(super) plan: Plan,
    pub(super) rng: ChaCha8Rng,
    /// Unlike its process, a client keeps its number after a timeout.
    pub(super) client: usize,
    pub(super) times_out: bool,
    /// By client: true while it stays with its key, as the holder of a lock does.
    pub(super) keeps_key: Vec<bool>,
    invoked: usize,
    last_value: u64,
    has_gone_wrong: bool,
}

impl Context {
    /// A number above all earlier ones.
    pub(super) fn fresh(&mut self) -> u64 {
        self.last_value += 1;
        self.last_value
    }

    /// True if the service must give a wrong answer now.
    pub(super) fn goes_wrong(&mut self) -> bool {
        let is_late = 4 * self.invoked > 3 * self.plan.operations;
        let is_due = match self.plan.wrong_answers {
            _ if self.times_out => false,
            WrongAnswers::None => false,
            WrongAnswers::One => is_late && !self.has_gone_wrong,
            WrongAnswers::Many => self.rng.random_bool(0.01),
        };
        self.has_gone_wrong |= is_due;
        is_due
    }

    /// The last of these versions, or a stale one if the answer must be wrong.
    pub(super) fn latest<'a, T>(&mut self, versions: &'a [T]) -> Option<&'a T> {
        if versions.len() > STALE_VERSIONS && self.goes_wrong() {
            return versions.iter().nth_back(STALE_VERSIONS);
        }
        versions.last()
    }
}

pub(super) fn or_null(value: Option<impl Display>) -> String {
    value.map_or("null".to_owned(), |value| value.to_string())
}

pub(super) fn joined(items: impl IntoIterator<Item = impl Display>) -> String {
    let mut text = String::new();
    for item in items {
        let comma = if text.is_empty() { "" } else { "," };
        write!(text, "{comma}{item}").unwrap();
    }
    text
}

pub(super) fn list(items: impl IntoIterator<Item = impl Display>) -> String {
    format!("[{}]", joined(items))
}

/// An operation as its ops show it.
struct Call {
    process: u32,
    f: &'static str,
    key: usize,
    argument: String,
    is_final: bool,
}

struct Recording {
    text: String,
    has_keys: bool,
    time_ns: u64,
}

impl Recording {
    fn invoke<S>(
        &mut self,
        process: u32,
        key: usize,
        request: &Request<S>,
        is_final: bool,
    ) -> Call {
        let call = Call {
            process,
            f: request.f,
            key,
            argument: request.argument.clone(),
            is_final,
        };
        self.add(&call, "invoke", &call.argument, None);
        call
    }

    fn complete(&mut self, call: &Call, answer: &Answer) {
        match answer {
            Ok(value) => self.add(call, "ok", value, None),
            Err(error) => self.add(call, "fail", &call.argument, Some(error)),
        }
    }

    fn add(&mut self, call: &Call, type_: &str, value: &str, error: Option<&str>) {
        let Call {
            process, f, key, ..
        } = call;
        let text = &mut self.text;
        self.time_ns += 10_000;
        write!(text, r#"{{"process":{process},"type":"{type_}","f":"{f}","#).unwrap();
        if self.has_keys {
            write!(text, r#""key":"k{key}","#).unwrap();
        }
        if let Some(error) = error {
            write!(text, r#""error":"{error}","#).unwrap();
        }
        if call.is_final {
            text.push_str(r#""final?":true,"#);
        }
        writeln!(text, r#""value":{value},"time":{}}}"#, self.time_ns).unwrap();
    }
}

/// The history of a workload. It ends with a `final_read` of each object, if there is one.
pub(super) fn run<S: Default>(
    plan: Plan,
    workload: Workload<S>,
    final_read: Option<Workload<S>>,
) -> String {
    let object_count = if plan.model.spans_keys { 1 } else { plan.keys };
    let mut objects: Vec<S> = (0..object_count).map(|_| S::default()).collect();
    let mut recording = Recording {
        text: String::new(),
        has_keys: object_count > 1,
        time_ns: 0,
    };
    let mut context = Context {
        plan,
        rng: ChaCha8Rng::seed_from_u64(plan.seed),
        client: 0,
        times_out: false,
        keeps_key: vec![false; plan.clients],
        invoked: 0,
        last_value: 0,
        has_gone_wrong: false,
    };

    let mut keys = vec![0; plan.clients];
    let mut scheduler: Scheduler<(Call, Effect<S>), (Call, Answer)> =
        Scheduler::new(plan.clients, plan.operations);
    while let Some(turn) = scheduler.turn(&mut context.rng) {
        let client = scheduler.process() as usize % plan.clients;
        context.client = client;
        match turn {
            Turn::Invoke => {
                if !context.keeps_key[client] {
                    keys[client] = context.rng.random_range(0..object_count);
                }
                context.invoked += 1;
                let request = workload(&mut objects[keys[client]], &mut context);
                let call = recording.invoke(scheduler.process(), keys[client], &request, false);
                scheduler.invoke((call, request.effect));
            }
            Turn::TakeEffect((call, effect)) => {
                context.times_out = context.rng.random_bool(plan.unknown);
                let arrives = !context.times_out || context.rng.random_bool(0.5);
                let answer = arrives.then(|| effect(&mut objects[call.key], &mut context));
                if let Some(answer) = answer.filter(|_| !context.times_out) {
                    scheduler.respond((call, answer));
                } else {
                    recording.add(&call, "info", &call.argument, Some("timeout"));
                    scheduler.crash();
                }
            }
            Turn::Complete((call, answer)) => recording.complete(&call, &answer),
            Turn::Wait => {}
        }
    }

    // The last client makes the final reads, which are correct.
    context.times_out = false;
    context.plan.wrong_answers = WrongAnswers::None;
    if let Some(final_read) = final_read {
        for (key, object) in objects.iter_mut().enumerate() {
            let request = final_read(object, &mut context);
            let call = recording.invoke(scheduler.process(), key, &request, true);
            recording.complete(&call, &(request.effect)(object, &mut context));
        }
    }
    recording.text
}
