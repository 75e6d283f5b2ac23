//! Linearizable registers that are read and written together.

use std::borrow::Cow;
use std::time::Instant;

use hashbrown::HashSet;
use serde_json::Value;

use super::{Model, Operation, Setting, rw_register};
use crate::budget::BudgetTracker;
use crate::history::{History, Json, Process, Type};
use crate::linearizability;
use crate::model::InitialHint;
use crate::model::operation::{Format, is_transaction_of, list};
use crate::model::options::Options;
use crate::model::survey::Survey;
use crate::objects::multi_register::MultiRegister;
use crate::report::{Report, Verdict};
use crate::transactions::{self, Data, Expect, Level};

/// `txn` is a list of reads and writes that take effect at once.
pub const MODEL: Model = Model {
    name: "multi-register",
    summary: "all keys together are linearizable, and transactions read and write several at once",
    operations: &[Operation::transaction(STEPS)],
    settings: &[Setting::Initial(INITIAL)],
    spans_keys: true,
    initial_hint: InitialHint::ByKey,
    check,
    ..Model::DEFAULT
};

const STEPS: Format = Format::new(
    r#"a list of ["write", key, value] and ["read", key, value]"#,
    r#"[["write", "x", 3], ["read", "y", 2]]"#,
    |value| is_transaction_of(value, &["write", "w", "read", "r"]),
);

const INITIAL: Format = Format::any(
    "one value for all keys, or an object with the value of each",
    r#"{"x": 0, "y": 1}"#,
);

/// The search decides a shorter history quickly, and its proofs show the states.
const LONG_OPS: usize = 2_000;

fn check(history: &History, options: &Options) -> Result<Report, String> {
    let started = Instant::now();
    if let Some(report) = as_transactions(history, options) {
        return Ok(report);
    }
    let registers = registers(&options.initial);
    let report =
        linearizability::check_objects(&registers, history, &options.remaining_since(started))?;
    if report.verdict == Verdict::Unknown && started.elapsed() >= options.budget.time {
        return Ok(report);
    }
    Ok(Survey::of(history, &MODEL)?.apply(report))
}

/// Linearizability of all registers together is strict serializability. If each read names the write that it has
/// seen, the engine for transactions decides that far sooner. None if it does not apply, or has no verdict.
fn as_transactions(history: &History, options: &Options) -> Option<Report> {
    if history.len() < LONG_OPS || options.certify || repeats_values(history) {
        return None;
    }
    let tracker = BudgetTracker::new(&options.budget);
    let renamed = with_short_steps(history, &tracker)?;
    let mut options = options.with_model(rw_register::MODEL);
    options.transactions = Expect {
        level: Level::StrictSerializable,
        ..Expect::default()
    };
    // A quarter is left for the search.
    options.budget.time = tracker.time_left() / 4 * 3;

    let mut report = transactions::check(&renamed, &options, Data::Registers);
    match report.verdict {
        Verdict::Valid => Some(Report {
            figures: report.figures,
            ..Report::new(MODEL.name(), Verdict::Valid)
        }),
        Verdict::Invalid => {
            let note = "multi-register is the same as rw-register at the level strict-serializable, which has found this";
            report.notes.push(note.into());
            Some(report)
        }
        Verdict::Unknown => None,
    }
}

/// True if the first transactions write some value to a key twice.
fn repeats_values(history: &History) -> bool {
    let mut written = HashSet::new();
    history.rows_of(Type::Invoke).take(LONG_OPS).any(|row| {
        let steps = history.value_at(row);
        let mut writes = list(&steps)
            .iter()
            .filter(|step| step[0] == "write" || step[0] == "w");
        writes.any(|step| !written.insert(step.to_string()))
    })
}

/// The history with the steps `r` and `w`. None if it has anything but such transactions, or if the time runs out.
fn with_short_steps<'a>(history: &'a History, tracker: &BudgetTracker) -> Option<Cow<'a, History>> {
    let mut renamed = None;
    for (row, op) in history.rows().enumerate() {
        if tracker.check_round(row as u32).is_err() {
            return None;
        }
        if op.process == Process::Nemesis
            || (op.value.is_null() && matches!(op.type_, Type::Fail | Type::Info))
        {
            continue;
        }
        let steps = history.values().view(op.value);
        (op.f == "txn" && STEPS.accepts_view(steps)).then_some(())?;
        if steps
            .items()
            .all(|step| step.at(0) == "r" || step.at(0) == "w")
        {
            continue;
        }

        let steps = steps
            .items()
            .filter_map(Json::as_tuple)
            .map(|[f, key, value]| {
                let f = if f == "r" || f == "read" { "r" } else { "w" };
                format!(r#"["{f}",{key},{value}]"#)
            });
        let steps = format!("[{}]", steps.collect::<Vec<_>>().join(","));
        let renamed = renamed.get_or_insert_with(|| history.derived());
        let steps = renamed.values_mut().keep(steps.as_bytes());
        renamed.set_value(row, steps);
    }
    Some(renamed.map_or(Cow::Borrowed(history), Cow::Owned))
}

fn registers(initial: &Value) -> MultiRegister {
    let mut registers = MultiRegister::default();
    let Value::Object(by_key) = initial else {
        registers.other_initial = initial.clone();
        return registers;
    };
    for (name, value) in by_key {
        // In an object every key is a string. In the history it may be a number.
        let integer = name.parse::<i64>().ok().map(Value::from);
        for key in integer.into_iter().chain([name.as_str().into()]) {
            let number = registers.keys.number(&key);
            registers.initial.insert(number, value.clone());
        }
    }
    registers
}
