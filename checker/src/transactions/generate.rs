//! Generates histories of transactions with a simulated database, optionally with one anomaly.
//!
//! The database is strictly serializable, or provides snapshot isolation where the first committer
//! wins. Transactions use a few keys at a time; a key that has its number of writes is replaced by
//! a new one. The same [`Plan`] always generates the same history.
//!
//! A planted anomaly is a short script that runs halfway through the history. It has its own keys
//! and processes, so that it is the only anomaly.

use std::ops::RangeInclusive;

use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use serde_json::{Value, json};

use super::table::Data;
use crate::history::{Op, Type};

/// The isolation level of the simulated database.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Database {
    /// Transactions run one after the other.
    StrictSerializable,
    /// Transactions read from a snapshot taken when they begin. If two of them write the same key,
    /// the first to commit wins.
    SnapshotIsolation,
}

/// The parameters of a history.
#[derive(Clone, Debug)]
pub struct Plan {
    /// Lists or registers.
    pub data: Data,
    /// Number of transactions.
    pub transactions: usize,
    /// Number of concurrent processes.
    pub processes: usize,
    /// Number of keys in use at a time.
    pub keys: usize,
    /// Number of micro-operations per transaction.
    pub steps: RangeInclusive<usize>,
    /// Share of the micro-operations that read, from 0 to 1.
    pub reads: f64,
    /// Number of writes to a key before it is replaced.
    pub writes_per_key: u64,
    /// Share of the transactions whose outcome is unknown. Half of them take effect.
    pub unknown: f64,
    /// Share of the transactions that fail.
    pub failed: f64,
    /// The isolation level.
    pub database: Database,
    /// The anomaly to plant, one of [`plants`].
    pub plant: Option<&'static str>,
    /// Seed of the random numbers.
    pub seed: u64,
}

impl Plan {
    /// Ten processes, ten keys, 3 to 5 micro-operations, half of them reads, and 1% of the
    /// transactions with an unknown outcome.
    pub fn new(data: Data, transactions: usize, seed: u64) -> Self {
        Self {
            data,
            transactions,
            processes: 10,
            keys: 10,
            steps: 3..=5,
            reads: 0.5,
            writes_per_key: 32,
            unknown: 0.01,
            failed: 0.01,
            database: Database::StrictSerializable,
            plant: None,
            seed,
        }
    }
}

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

/// The names of the anomalies that can be planted in histories of this data type.
pub fn plants(data: Data) -> impl Iterator<Item = &'static str> {
    let lists_only = ["G0", "incompatible-order", "duplicate-elements"];
    let names = SCRIPTS.iter().map(|(name, _)| *name);
    names.filter(move |name| data == Data::Lists || !lists_only.contains(name))
}

/// Generates a history and passes each operation to `emit`.
///
/// # Panics
/// If the plan has no keys or no processes, or its anomaly does not exist for its data type.
pub fn generate(plan: &Plan, emit: impl FnMut(Op)) {
    assert!(
        plan.keys > 0 && plan.processes > 0,
        "a plan needs keys and processes"
    );
    let plant = plan.plant.map(|name| {
        assert!(
            plants(plan.data).any(|known| known == name),
            "{name} cannot be planted in {:?}",
            plan.data
        );
        let script = SCRIPTS.iter().find(|(known, _)| *known == name);
        script.expect("it is one of the scripts").1
    });
    let mut simulation = Simulation {
        plan,
        emit,
        rng: ChaCha8Rng::seed_from_u64(plan.seed),
        rows: 0,
        keys: (0..plan.keys).map(|_| Key::default()).collect(),
        keys_in_use: (0..plan.keys).collect(),
        clock: 0,
    };
    simulation.run(plant);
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
    /// Its completion, once it was executed.
    completion: Option<(Type, Value)>,
}

struct Simulation<'a, E> {
    plan: &'a Plan,
    emit: E,
    rng: ChaCha8Rng,
    rows: u64,
    keys: Vec<Key>,
    keys_in_use: Vec<usize>,
    /// The number of commits.
    clock: u64,
}

impl<E: FnMut(Op)> Simulation<'_, E> {
    fn run(&mut self, plant: Option<&str>) {
        let mut processes: Vec<(u32, Option<Running>)> = (0..self.plan.processes as u32)
            .map(|process| (process, None))
            .collect();
        // Each unknown outcome retires a process. The script's processes come after all of them.
        let script_process = (self.plan.processes + self.plan.transactions) as u32 + 1;
        let mut next_process = self.plan.processes as u32;
        let (mut begun, mut running) = (0, 0);
        while begun < self.plan.transactions || running > 0 {
            let slot = self.rng.random_range(0..processes.len());
            let (process, state) = &mut processes[slot];
            match state.take() {
                None if begun < self.plan.transactions => {
                    *state = Some(self.begin(*process));
                    begun += 1;
                    running += 1;
                    if begun == self.plan.transactions.div_ceil(2)
                        && let Some(script) = plant
                    {
                        self.play(script, script_process);
                    }
                }
                None => {}
                Some(Running {
                    completion: Some((type_, value)),
                    ..
                }) => {
                    self.emit(*process, type_, value);
                    running -= 1;
                    if type_ == Type::Info {
                        *process = next_process;
                        next_process += 1;
                    }
                }
                Some(mut txn) => {
                    txn.completion = Some(self.execute(&txn));
                    *state = Some(txn);
                }
            }
        }
    }

    fn emit(&mut self, process: u32, type_: Type, value: Value) {
        let index = self.rows;
        self.rows += 1;
        (self.emit)(Op {
            index,
            time: index * 1_000,
            ..Op::new(process, type_, "txn", value)
        });
    }

    fn begin(&mut self, process: u32) -> Running {
        let steps = (0..self.rng.random_range(self.plan.steps.clone()))
            .map(|_| self.step())
            .collect();
        let txn = Running {
            steps,
            snapshot: self.clock,
            completion: None,
        };
        let value = self.to_json(&txn.steps, |_| Value::Null);
        self.emit(process, Type::Invoke, value);
        txn
    }

    fn step(&mut self) -> Step {
        let at = self.rng.random_range(0..self.keys_in_use.len());
        let key = self.keys_in_use[at];
        if self.rng.random_bool(self.plan.reads) {
            return Step::Read(key);
        }
        self.keys[key].writes += 1;
        let value = self.keys[key].writes;
        if value >= self.plan.writes_per_key {
            self.keys_in_use[at] = self.keys.len();
            self.keys.push(Key::default());
        }
        Step::Write(key, value)
    }

    /// Chooses the outcome of a transaction and executes it. Returns its completion.
    fn execute(&mut self, txn: &Running) -> (Type, Value) {
        let invoked = self.to_json(&txn.steps, |_| Value::Null);
        let chance: f64 = self.rng.random();
        if chance < self.plan.failed {
            return (Type::Fail, invoked);
        }
        let unknown = chance < self.plan.failed + self.plan.unknown;
        let lost = unknown && self.rng.random_bool(0.5);
        let snapshots = self.plan.database == Database::SnapshotIsolation;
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
        match self.plan.data {
            Data::Lists => values.collect::<Vec<u64>>().into(),
            Data::Registers => values.next_back().map_or(Value::Null, Value::from),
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
        if self.plan.data == Data::Lists {
            "append"
        } else {
            "w"
        }
    }

    /// Runs a script, see [`SCRIPTS`].
    fn play(&mut self, script: &str, first_process: u32) {
        let mut begun: Vec<(u32, Value)> = Vec::new();
        for event in script.split(';').map(str::trim) {
            let (head, steps) = event.split_once(' ').unwrap_or((event, ""));
            let (number, process) = head[1..]
                .split_once('/')
                .unwrap_or((&head[1..], &head[1..]));
            let number: usize = number.parse().expect("a transaction's number");
            match &head[..1] {
                "b" => {
                    let process = first_process + process.parse::<u32>().expect("a process number");
                    let (invoked, completed) = self.scripted(steps);
                    self.emit(process, Type::Invoke, invoked);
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

    /// A scripted transaction as invoked and as completed.
    fn scripted(&self, steps: &str) -> (Value, Value) {
        let step = |step: &str, is_completed: bool| {
            let key = format!("planted-{}", &step[1..2]);
            let values: Vec<u64> = step[2..]
                .split_whitespace()
                .map(|v| v.parse().expect("a value"))
                .collect();
            match (&step[..1], self.plan.data) {
                ("a", _) => json!([self.write_name(), key, values[0]]),
                _ if !is_completed => json!(["r", key, null]),
                (_, Data::Lists) => json!(["r", key, values]),
                (_, Data::Registers) => json!(["r", key, values.last()]),
            }
        };
        let txn = |is_completed| {
            let steps = steps.split(',');
            steps
                .map(|text| step(text, is_completed))
                .collect::<Value>()
        };
        (txn(false), txn(true))
    }
}
