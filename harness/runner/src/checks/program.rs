//! A workload program as a model of the checker.
//!
//! The checker calls a program through the traits of its custom models. If the program fails, the
//! checker only reports an unknown verdict, so callers must ask for the [`failure`](Judge::failure).

use std::collections::{BTreeMap, HashSet};
use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock};
use std::time::Duration;

use ordeal_checker::Model;
use ordeal_checker::custom::{Call, Definition, Input, Inspection, Sequential, Violation};
use ordeal_checker::history::Type;
use ordeal_store::verdict::FaultRecord;
use ordeal_system::program::{self, Ability, Description, Options, Program};
use serde::de::IgnoredAny;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use serde_json::{Value, json};

/// The number of operations in one request.
const BATCH: usize = 1_000;

const MESSAGE_BYTES_MAX: usize = 2_000;
const ERROR_CHARS_MAX: usize = 100;

/// The most operations that a finding may point at.
const POINTERS_MAX: usize = 1_000;

/// A running program with a model or a check. It is stopped when this is dropped.
pub struct Judge {
    running: Arc<Running>,
    models: Vec<Model>,
}

struct Running {
    name: String,
    description: Description,
    program: Mutex<Program>,
    /// The faults that have struck, as its check gets them. Unset until the run is over.
    faults: OnceLock<Value>,
    /// For each operation that declares failures and has failed: an error that it does not declare, or
    /// `None` once a declared one has occurred.
    undeclared: Mutex<BTreeMap<String, Option<String>>>,
}

impl Judge {
    pub fn start(file: &Path, options: &Options) -> Result<Judge, String> {
        let (program, description) = program::start(file, options, None)?;
        let running = Arc::new(Running {
            name: model_name(file),
            description,
            program: Mutex::new(program),
            faults: OnceLock::new(),
            undeclared: Mutex::default(),
        });
        let can = |ability| running.description.can(ability);
        let steps = can(Ability::Step).then(|| Model::sequential(running.clone()));
        let check = can(Ability::Check).then(|| Model::inspecting(running.clone()));
        let models = steps.into_iter().chain(check).collect();
        Ok(Judge { running, models })
    }

    /// Supplies the faults of a run that is over, for a check that needs them.
    pub(super) fn set_faults(&self, faults: &[FaultRecord]) {
        let struck = faults.iter().filter(|it| it.may_have_acted()).map(|fault| {
            json!({
                "kind": fault.kind, "nodes": fault.targets, "cut": fault.grudge, "description": fault.description(),
                "start_ns": fault.start_ns, "end_ns": fault.end_ns,
            })
        });
        self.running.faults.get_or_init(|| struck.collect());
    }

    pub fn description(&self) -> &Description {
        &self.running.description
    }

    /// Its sequential model and its check, as far as it has them.
    pub fn models(&self) -> impl Iterator<Item = Model> {
        self.models.iter().cloned()
    }

    /// How the program crashed, hung or broke the protocol, if it did.
    pub fn failure(&self) -> Option<String> {
        self.running.lock().failure().map(str::to_owned)
    }

    /// Names the operations that only failed with undeclared errors. A misspelt failure looks like that.
    pub fn notes(&self) -> Vec<String> {
        let undeclared = self.running.undeclared.lock().expect("no check panics");
        let note = |(f, error): (&String, &Option<String>)| {
            let declared = self.running.description.operation(f)?.failures.join("`, `");
            Some(format!(
                "the model saw no failure of `{f}`: it declares `{declared}`, and those such as `{}` were left out",
                error.as_ref()?
            ))
        };
        undeclared.iter().filter_map(note).collect()
    }

    /// The last lines that it wrote to stderr.
    pub fn last_lines(&self) -> Vec<String> {
        self.running.lock().last_lines()
    }
}

/// The name of a program in reports. It is never that of a built-in model.
pub fn model_name(file: &Path) -> String {
    match program::file_name(file) {
        name if name.contains('.') => name,
        name => format!("./{name}"),
    }
}

impl Running {
    fn lock(&self) -> MutexGuard<'_, Program> {
        self.program.lock().expect("no check panics")
    }

    fn with<T>(&self, talk: impl FnOnce(&mut Program) -> Result<T, String>) -> Result<T, String> {
        talk(&mut self.lock())
    }
}

impl Definition for Running {
    fn name(&self) -> &str {
        &self.name
    }

    fn is_informative(&self, error: &str) -> bool {
        let mut operations = self.description.operations.iter();
        operations.any(|it| it.expects(Some(error)))
    }
}

/// An operation as a sequential model sees it. It has as few fields as possible, because equal
/// operations share their steps.
#[derive(Serialize)]
struct StepOp {
    f: String,
    value: Value,
    outcome: Type,
    #[serde(skip_serializing_if = "Option::is_none")]
    result: Option<Value>,
    error: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    key: Option<Value>,
    #[serde(skip_serializing_if = "Option::is_none")]
    process: Option<u32>,
}

#[derive(Serialize)]
struct Step<'a> {
    state: &'a RawValue,
    op: &'a RawValue,
}

impl Sequential for Running {
    fn initial(&self) -> String {
        self.description.initial().to_owned()
    }

    fn spans_keys(&self) -> bool {
        self.description.spans_keys
    }

    fn decode(&self, call: Call) -> Result<Option<Input>, String> {
        let description = &self.description;
        let has_failed = call.outcome == Type::Fail;
        let Some(operation) = description.operation(&call.f) else {
            let names: Vec<&str> = description.operations.iter().map(|it| &*it.name).collect();
            return if has_failed {
                Ok(None)
            } else {
                Err(format!("one of {}", names.join(", ")))
            };
        };
        let is_expected = operation.expects(call.error.as_deref());
        if has_failed && !operation.failures.is_empty() {
            let mut undeclared = self.undeclared.lock().expect("no check panics");
            if is_expected {
                undeclared.insert(call.f.clone(), None);
            } else if let Some(error) = &call.error {
                let error = || Some(error.chars().take(ERROR_CHARS_MAX).collect());
                undeclared.entry(call.f.clone()).or_insert_with(error);
            }
        }
        if has_failed && !is_expected {
            return Ok(None);
        }
        let result = call.result.filter(|_| operation.has_result());
        if let Some(result) = result.as_ref().filter(|it| !operation.accepts(it)) {
            let (types, _) = operation.format().unwrap_or_default();
            return Err(format!("{types} as its result, not {result}"));
        }
        let op = StepOp {
            f: call.f,
            value: call.value,
            outcome: call.outcome,
            result,
            error: call.error.filter(|_| has_failed),
            key: description.spans_keys.then_some(call.key),
            process: description.by_process.then_some(call.process),
        };
        let text = serde_json::to_string(&op).expect("an operation is plain JSON");
        Ok(Some(Input::new(text, has_failed || operation.read_only)))
    }

    fn step(&self, state: &str, input: &Input) -> Result<Vec<String>, String> {
        let raw = |text| serde_json::from_str::<&RawValue>(text).expect("it was JSON before");
        let (state, op) = (raw(state), raw(&input.text));
        self.with(|program| {
            let next: Vec<Box<RawValue>> = program.ask("step", &Step { state, op })?;
            if input.is_read_only && !next.iter().all(|it| is_same(it.get(), state.get())) {
                let why =
                    "an operation that is read-only or has failed must leave the state as it is";
                return Err(program.reject(why));
            }
            Ok(next.iter().map(|it| it.get().to_owned()).collect())
        })
    }
}

/// True if two JSON texts have the same value.
fn is_same(one: &str, other: &str) -> bool {
    let value = |text| serde_json::from_str::<Value>(text).ok();
    one == other || value(one) == value(other)
}

/// The answer to `check`.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Checked {
    findings: Vec<Finding>,
    /// Why the history is not valid, although it may have no violation.
    unknown: Option<String>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Finding {
    name: String,
    message: String,
    /// The `start` of each.
    operations: Vec<usize>,
    #[serde(default)]
    at_the_end: bool,
}

impl Finding {
    fn checked(self, starts: &HashSet<usize>) -> Result<Violation, String> {
        if !program::is_name(&self.name) {
            return Err("the name of a finding has 1 to 64 letters, digits, `-` and `_`".into());
        }
        if self.message.len() > MESSAGE_BYTES_MAX || self.operations.len() > POINTERS_MAX {
            return Err(format!(
                "a finding may have a message of {MESSAGE_BYTES_MAX} bytes and {POINTERS_MAX} operations"
            ));
        }
        if let Some(start) = self.operations.iter().find(|it| !starts.contains(it)) {
            return Err(format!("no operation has the `start` {start}"));
        }
        let mut violation = Violation::new(self.name, self.message, self.operations);
        violation.is_at_the_end = self.at_the_end;
        Ok(violation)
    }
}

#[derive(Serialize)]
struct Batch {
    operations: Vec<Call>,
}

impl Inspection for Running {
    fn inspect(
        &self,
        calls: &mut dyn Iterator<Item = Call>,
        time: Duration,
    ) -> Result<Vec<Violation>, String> {
        let request = match (self.description.needs_faults, self.faults.get()) {
            (false, _) => json!({}),
            (true, Some(faults)) => json!({"faults": faults}),
            (true, None) => {
                return Err("the check needs the faults of a run; use `ordeal recheck`".into());
            }
        };
        self.with(|program| {
            let mut starts = HashSet::new();
            let mut calls = calls.peekable();
            while calls.peek().is_some() {
                let operations: Vec<Call> = calls.by_ref().take(BATCH).collect();
                starts.extend(operations.iter().map(|it| it.start));
                program.ask::<IgnoredAny>("operations", &Batch { operations })?;
            }
            let usual = program.timeout;
            program.timeout = usual.max(time);
            let checked = program.ask("check", &request);
            program.timeout = usual;
            let Checked { findings, unknown } = checked?;
            if let Some(why) = unknown.filter(|_| findings.is_empty()) {
                return Err(why);
            }
            let violations = findings.into_iter().map(|it| it.checked(&starts));
            let violations: Result<_, String> = violations.collect();
            violations.map_err(|why| program.reject(&why))
        })
    }
}

#[cfg(test)]
mod tests {
    use ordeal_checker::history::generate::{Anomaly, Recipe, generate};
    use ordeal_checker::history::{History, Op};
    use ordeal_checker::{Verdict, check, models};
    use rand::RngExt;

    use super::*;

    const REGISTER: &str = r#"
from ordeal_workload import Operation, Workload, serve

class Register(Workload):
    operations = [
        Operation("read", returns=object, read_only=True),
        Operation("write"),
        Operation("cas", failures=["mismatch"]),
    ]

    def step(self, state, op):
        if op.f == "write":
            yield op.value
        elif op.f == "read":
            if op.result == state:
                yield state
        elif op.failed != (op.value[0] == state):
            yield state if op.failed else op.value[1]

serve(Register)
"#;

    /// A history of a correct register, or one with a planted anomaly, or with a read changed at random.
    fn history(seed: u64) -> History {
        let mut random = ordeal_system::generator::random(seed, "register", 0);
        let anomalies = [
            None,
            None,
            Some(Anomaly::StaleRead),
            Some(Anomaly::LostWrite),
        ];
        let anomaly = anomalies[seed as usize % 4];
        let mut ops: Vec<Op> = generate(&Recipe {
            operations: random.random_range(10..40),
            clients: random.random_range(2..=4),
            keys: random.random_range(1..=2),
            unknown: 0.05,
            values: anomaly.is_none().then_some(3),
            cas: 0.3,
            anomaly,
            seed,
            ..Recipe::default()
        })
        .ops()
        .collect();
        let mut reads = ops
            .iter_mut()
            .filter(|it| it.f == "read" && it.type_ == Type::Ok);
        if let Some(read) = reads
            .nth(random.random_range(0..6))
            .filter(|_| seed % 4 == 1)
        {
            read.value = random.random_range(0..3).into();
        }
        ops.into_iter().collect()
    }

    #[test]
    fn a_register_in_python_agrees_with_the_built_in_one_on_1000_histories() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("register.py");
        std::fs::write(&file, REGISTER).unwrap();
        let judge = Judge::start(&file, &Options::new()).unwrap();
        let models = [models::register::MODEL, judge.models().next().unwrap()];
        let mut invalid = 0;
        for seed in 0..1000 {
            let history = history(seed);
            let [built_in, own] = models
                .clone()
                .map(|it| check(&history, &ordeal_checker::Options::new(it)));
            // Only the built-in model knows whether a read has returned something that was written.
            let verdict = built_in
                .missing_evidence()
                .map_or(built_in.verdict, |_| Verdict::Valid);
            assert_eq!(own.verdict, verdict, "seed {seed}: {built_in:#?} {own:#?}");
            assert_ne!(
                own.details.confirmed_by_second_engine,
                Some(false),
                "seed {seed}"
            );
            invalid += usize::from(verdict == Verdict::Invalid);
        }
        assert_eq!(judge.failure(), None);
        assert!(
            (200..800).contains(&invalid),
            "{invalid} histories are invalid"
        );
    }
}
