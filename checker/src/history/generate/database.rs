//! Simulates a database of lists or registers.
//!
//! Transactions have 3 to 5 micro-operations, half of them reads. They use a few keys at a time.
//!
//! A planted anomaly is a short script that runs halfway through the history. It has its own keys
//! and processes, so that it is the only anomaly.

use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use serde_json::{Value, json};

use super::{Anomaly, Isolation, Object, Recipe, Scheduler, Simulation, Turn};
use crate::history::steps::as_invoked;
use crate::history::{History, Op, Type};

/// The number of writes to a key before it is replaced.
const WRITES_PER_KEY: u64 = 32;
/// The share of transactions that fail without a conflict.
const FAILED: f64 = 0.01;
/// The number of processes that are reserved if there is a script.
const SCRIPT_PROCESSES: u32 = 10;

/// The anomalies that can be planted, and their scripts: `bN` begins transaction N, `eN` commits
/// it, and `fN` aborts it. `aK V` writes V to key K, and `rK V W` reads the list of V and W from
/// key K. `bN/P` begins the transaction in process P instead of process N.
const SCRIPTS: [(&str, &str); 15] = [
    ("G0", "b0 aA1,aB1; b1 aA2,aB2; e0; e1; b2 rA 1 2,rB 2 1; e2"),
    ("G1a", "b0 aA1; f0; b1 rA 1; e1"),
    ("G1b", "b0 aA1,aA2; b1 rA 1; e0; e1; b2 rA 1 2; e2"),
    ("G1c", "b0 aA1,rB 1; b1 aB1,rA 1; e0; e1"),
    ("G-single", "b0 aA1,aB1; b1 rA 1,rB; e0; e1"),
    (
        "G-nonadjacent",
        "b0 aA1; b1 aB1; b2 rA 1,rB; b3 rA,rB 1; e0; e1; e2; e3",
    ),
    ("G2-item", "b0 rA,aB1; b1 rB,aA1; e0; e1"),
    ("lost-update", "b0 rA,aA1; b1 rA,aA2; e0; e1; b2 rA 1 2; e2"),
    ("dirty-update", "b0 aA1; f0; b1 rA 1,aA2; e1; b2 rA 1 2; e2"),
    ("internal", "b0 aA1,rA; e0; b1 rA 1; e1"),
    (
        "incompatible-order",
        "b0 aA1; b1 aA2; e0; e1; b2 rA 1 2; e2; b3 rA 2 1; e3",
    ),
    ("duplicate-elements", "b0 aA1; e0; b1 rA 1 1; e1"),
    ("garbage-read", "b0 rA 7; e0"),
    ("G-single-process", "b0 aA1; b1/9 rA 1; e1; b2/9 rA; e2; e0"),
    ("G-single-realtime", "b0 aA1; e0; b1 rA; e1; b2 rA 1; e2"),
];

/// The names of the anomalies that can be [planted](Anomaly::Planted) for this object.
pub fn plants(object: Object) -> impl Iterator<Item = &'static str> {
    let lists_only = ["G0", "incompatible-order", "duplicate-elements"];
    let names = SCRIPTS.iter().map(|(name, _)| *name);
    names.filter(move |name| match object {
        Object::ListAppend(_) => true,
        Object::RwRegister(_) => !lists_only.contains(name),
        _ => false,
    })
}

#[derive(Default)]
struct Key {
    /// Each value with the time of its commit.
    versions: Vec<(u64, u64)>,
    /// The number of writes that were invoked.
    writes: u64,
}

#[derive(Clone, Copy)]
enum Step {
    Read(usize),
    Write(usize, u64),
}

/// A transaction that was invoked.
struct Running {
    steps: Vec<Step>,
    /// The time of its snapshot.
    snapshot: u64,
}

pub(super) struct Database {
    recipe: Recipe,
    isolation: Isolation,
    script: Option<&'static str>,
    scheduler: Scheduler<Running, (Type, Value)>,
    rng: ChaCha8Rng,
    history: History,
    rows: u64,
    begun: usize,
    keys: Vec<Key>,
    keys_in_use: Vec<usize>,
    /// The number of commits.
    clock: u64,
}

impl Simulation for Database {
    fn run(&mut self, ops_max: usize) -> History {
        while self.history.len() < ops_max
            && let Some(turn) = self.scheduler.turn(&mut self.rng)
        {
            let process = self.scheduler.process() + self.script.map_or(0, |_| SCRIPT_PROCESSES);
            match turn {
                Turn::Invoke => self.begin(process),
                Turn::TakeEffect(txn) => {
                    let completion = self.execute(&txn);
                    self.scheduler.respond(completion);
                }
                Turn::Complete((type_, value)) => {
                    self.emit(process, type_, value);
                    if type_ == Type::Info {
                        self.scheduler.crash();
                    }
                }
                Turn::Wait => {}
            }
        }
        self.history.take()
    }
}

impl Database {
    pub(super) fn new(recipe: &Recipe, isolation: Isolation) -> Self {
        let mut scripts = SCRIPTS.into_iter();
        let planted = scripts.find(|it| recipe.anomaly == Some(Anomaly::Planted(it.0)));
        Self {
            recipe: recipe.clone(),
            isolation,
            script: planted.map(|it| it.1),
            scheduler: Scheduler::new(recipe.clients, recipe.operations),
            rng: ChaCha8Rng::seed_from_u64(recipe.seed),
            history: History::new(),
            rows: 0,
            begun: 0,
            keys: (0..recipe.keys.max(1)).map(|_| Key::default()).collect(),
            keys_in_use: (0..recipe.keys.max(1)).collect(),
            clock: 0,
        }
    }

    fn emit(&mut self, process: u32, type_: Type, value: Value) {
        self.history.push(&Op {
            index: self.rows,
            time: self.rows * 1_000,
            ..Op::new(process, type_, "txn", value)
        });
        self.rows += 1;
    }

    fn begin(&mut self, process: u32) {
        let length: usize = self.rng.random_range(3..=5);
        let steps: Vec<Step> = (0..length).map(|_| self.step()).collect();
        let value = self.to_json(&steps, |_| Value::Null);
        self.emit(process, Type::Invoke, value);
        let snapshot = self.clock;
        self.scheduler.invoke(Running { steps, snapshot });
        self.begun += 1;
        if self.begun == self.recipe.operations.div_ceil(2)
            && let Some(script) = self.script
        {
            self.play(script);
        }
    }

    fn step(&mut self) -> Step {
        let at = self.rng.random_range(0..self.keys_in_use.len());
        let key = self.keys_in_use[at];
        if self.rng.random_bool(0.5) {
            return Step::Read(key);
        }
        self.keys[key].writes += 1;
        let value = self.keys[key].writes;
        if value >= WRITES_PER_KEY {
            self.keys_in_use[at] = self.keys.len();
            self.keys.push(Key::default());
        }
        Step::Write(key, value)
    }

    /// Chooses the outcome of a transaction and executes it. Returns its completion.
    fn execute(&mut self, txn: &Running) -> (Type, Value) {
        let invoked = self.to_json(&txn.steps, |_| Value::Null);
        let chance: f64 = self.rng.random();
        if chance < FAILED {
            return (Type::Fail, invoked);
        }
        let unknown = chance < FAILED + self.recipe.unknown;
        let lost = unknown && self.rng.random_bool(0.5);
        let snapshots = self.isolation == Isolation::SnapshotIsolation;
        let at = if snapshots { txn.snapshot } else { self.clock };
        let changed = |step: &Step| match step {
            Step::Write(key, _) => self.keys[*key]
                .versions
                .last()
                .is_some_and(|(_, c)| *c > at),
            Step::Read(_) => false,
        };
        if txn.steps.iter().any(changed) {
            return (Type::Fail, invoked);
        }
        if lost {
            return (Type::Info, invoked);
        }
        let completed = self.to_json(&txn.steps, |steps| self.read(steps, at));
        self.clock += 1;
        for step in &txn.steps {
            if let Step::Write(key, value) = *step {
                self.keys[key].versions.push((value, self.clock));
            }
        }
        if unknown {
            (Type::Info, invoked)
        } else {
            (Type::Ok, completed)
        }
    }

    /// The value that the last of these steps, a read, returns at a time.
    fn read(&self, steps: &[Step], at: u64) -> Value {
        let Some(Step::Read(key)) = steps.last() else {
            return Value::Null;
        };
        let own = steps.iter().filter_map(|step| match step {
            Step::Write(other, value) if other == key => Some(*value),
            _ => None,
        });
        let versions = &self.keys[*key].versions;
        let visible = versions.partition_point(|(_, commit)| *commit <= at);
        let visible = versions[..visible].iter().map(|(value, _)| *value);
        let mut values = visible.chain(own);
        match self.recipe.object {
            Object::ListAppend(_) => values.collect::<Vec<u64>>().into(),
            _ => values.next_back().map_or(Value::Null, Value::from),
        }
    }

    /// A transaction as JSON. `read` returns the value of a read, given the steps up to it.
    fn to_json(&self, steps: &[Step], read: impl Fn(&[Step]) -> Value) -> Value {
        let step = |at: usize| match steps[at] {
            Step::Read(key) => json!(["r", key, read(&steps[..=at])]),
            Step::Write(key, value) => json!([self.write_name(), key, value]),
        };
        (0..steps.len()).map(step).collect()
    }

    fn write_name(&self) -> &'static str {
        match self.recipe.object {
            Object::ListAppend(_) => "append",
            _ => "w",
        }
    }

    /// Runs a script, see [`SCRIPTS`].
    fn play(&mut self, script: &str) {
        let mut begun: Vec<(u32, Value)> = Vec::new();
        for event in script.split(';').map(str::trim) {
            let (head, steps) = event.split_once(' ').unwrap_or((event, ""));
            let (number, process) = head[1..]
                .split_once('/')
                .unwrap_or((&head[1..], &head[1..]));
            let number: usize = number.parse().expect("a transaction's number");
            match &head[..1] {
                "b" => {
                    let process = process.parse::<u32>().expect("a process number");
                    let completed: Value = steps.split(',').map(|it| self.scripted(it)).collect();
                    self.emit(process, Type::Invoke, as_invoked(&completed));
                    begun.push((process, completed));
                }
                end => {
                    let (process, completed) = begun[number].clone();
                    let type_ = if end == "e" { Type::Ok } else { Type::Fail };
                    self.emit(process, type_, completed);
                }
            }
        }
    }

    /// A step of a script, as completed.
    fn scripted(&self, step: &str) -> Value {
        let key = format!("planted-{}", &step[1..2]);
        let values = step[2..].split_whitespace();
        let values: Vec<u64> = values.map(|it| it.parse().expect("a value")).collect();
        match (&step[..1], self.recipe.object) {
            ("a", _) => json!([self.write_name(), key, values[0]]),
            (_, Object::ListAppend(_)) => json!(["r", key, values]),
            _ => json!(["r", key, values.last()]),
        }
    }
}
