//! Excerpts: histories in which the first op of some process is a completion.
//!
//! Neither the state at the beginning is known, nor the writes that had timed out by then and may
//! still take effect. So only anomalies count whose proofs need neither.
//!
//! | models | an excerpt is |
//! | --- | --- |
//! | `bank`, `unique-ids`, `monotonic`, `long-fork` | checked like a whole history |
//! | `fenced-lock`, `set-full`, `log`, `kafka`, `etcd`, `list-append` | invalid if it contradicts itself, and otherwise unknown |
//! | all others | unknown |

use hashbrown::HashSet;

use crate::glossary;
use crate::history::steps::{as_invoked, is_transaction};
use crate::history::{History, Op, Process, Type};
use crate::model::Model;
use crate::report::details::Details;
use crate::report::{Report, Verdict};

/// The models that check an excerpt like a whole history.
const STATELESS: [&str; 4] = ["bank", "unique-ids", "monotonic", "long-fork"];

/// For another model: the beginnings of the names of the anomalies that an excerpt can prove.
fn provable(model: &Model) -> Option<&'static str> {
    Some(match model.name() {
        "fenced-lock" => "held-twice token- fence-broken",
        "set-full" => "duplicated",
        "log" | "log-strict" => "inconsistent-offset duplicate order poll-order",
        "kafka" => "inconsistent-offsets duplicate int- G1c precommitted-read",
        "etcd" => "stale-revision duplicate-revision",
        "list-append" => "G incompatible-order duplicate-elements internal",
        _ => return None,
    })
}

/// Checks a history as an excerpt. None if it is not one.
pub(super) fn check(
    history: &History,
    model: &Model,
    check: &dyn Fn(&History) -> Report,
) -> Option<Report> {
    let problem = history.calls().err()?;
    let whole = completed(history, model).filter(|it| it.calls().is_ok())?;
    let unknown = || {
        let reason = format!(
            "the history is an excerpt, or else malformed ({problem}), and the model {model} needs \
             to know what happened before it: check the whole recording"
        );
        let mut report = Report::unknown(model.name(), reason);
        report.figures.ops = whole.calls().map_or(0, |it| it.len() as u64);
        Some(report)
    };
    if provable(model).is_none() && !STATELESS.contains(&model.name()) {
        return unknown();
    }
    let mut report = check(&whole);
    if let Some(names) = provable(model) {
        let is_provable = |name: &str| names.split(' ').any(|it| name.starts_with(it));
        report.anomalies.retain(|it| is_provable(&it.name));
        let worst = report.violations().next().cloned();
        let Some(worst) = worst.filter(|_| report.verdict == Verdict::Invalid) else {
            return unknown();
        };
        let name = glossary::of_anomaly(&worst).0;
        report.reason = Some(match &worst.explanation[..] {
            [sentence] => format!("{name}: {sentence}"),
            _ => name,
        });
        (report.explanation, report.counterexample) = (worst.explanation, worst.ops);
        // All other details may rest on anomalies that were removed.
        report.details = Details {
            expected: report.details.expected,
            ..Details::default()
        };
    }
    let note = "the history is an excerpt: it has completions of operations that began before it";
    report.notes.push(note.to_owned());
    Some(report)
}

/// The history with an invocation at its beginning for each read that began before it. Other such
/// operations are left out, because their arguments are unknown. None if there are none of either.
fn completed(history: &History, model: &Model) -> Option<History> {
    let mut processes = HashSet::new();
    let is_orphan = |row: &usize| {
        let op = history.row(*row);
        op.process != Process::Nemesis && processes.insert(op.process) && op.type_ != Type::Invoke
    };
    let orphans: Vec<usize> = (0..history.len()).filter(is_orphan).collect();
    orphans.first()?;
    let is_kept = |row: &usize| {
        let op = history.op(*row);
        let operation = model.operation(&op.f).filter(|it| it.is_read());
        let is_read = operation.is_some_and(|it| it.argument.is_ignored() || !it.may_write());
        op.type_ == Type::Ok && (is_read || is_transaction(&op.value))
    };
    let (kept, dropped): (Vec<usize>, Vec<usize>) = orphans.into_iter().partition(is_kept);
    let rest = (0..history.len()).filter(|row| dropped.binary_search(row).is_err());
    let (mut rows, mut invocations) = (kept.iter().copied().chain(rest), kept.len());
    let start = history.row(0).time;
    Some(history.rebuilt(&mut rows, &mut |_, op: &mut Op| {
        if invocations > 0 {
            invocations -= 1;
            let steps = is_transaction(&op.value).then(|| as_invoked(&op.value));
            op.value = steps.unwrap_or_default();
            (op.type_, op.time, op.revision) = (Type::Invoke, start, None);
        }
        true
    }))
}
