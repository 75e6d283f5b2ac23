//! Checks single registers at a level, with the conditions of writes that timed out.
//!
//! A first check [leaves those conditions out](crate::transactions::table::steps::objects), so a violation
//! that it finds is real. If it finds none, a search assumes for one such write after the other that it
//! happened or that it did not, until no condition that matters is left out.

use std::cell::Cell;
use std::time::Instant;

use super::check_in_pool;
use crate::history::History;
use crate::model::options::{Level, Options};
use crate::report::{Report, Verdict};
use crate::transactions::analysis::phantoms::analyze_steps;
use crate::transactions::table::steps::Steps;
use crate::transactions::table::steps::objects::Assumed;

/// `is_linearizable` is a shortcut to a valid verdict.
pub(crate) fn check_objects(
    history: &History,
    options: &Options,
    is_linearizable: &dyn Fn() -> bool,
) -> Report {
    let started = Instant::now();
    let (mut report, unsettled) = check(history, options, &Assumed::new());
    // An order that the first check found may break a condition, so it is no certificate.
    if report.verdict == Verdict::Valid
        && !unsettled.is_empty()
        && (options.certify || !is_linearizable())
    {
        report = Report {
            figures: report.figures,
            ..search(history, options, &unsettled, started)
        };
    }
    if options.transactions.level == Level::Causal {
        if history.functions().iter().any(|f| f == "cas") {
            report
                .notes
                .push("a cas that failed is not checked at this level".into());
        }
        if !history.rows_answering("delete", true).is_empty() {
            report
                .notes
                .push("that a delete found its key is not checked at this level".into());
        }
    }
    report
}

/// Also returns the rows of the writes whose conditions were left out, and may matter.
fn check(history: &History, options: &Options, assumed: &Assumed) -> (Report, Vec<u32>) {
    rayon::scope(|_| {
        let unsettled = Cell::new(Vec::new());
        let report = check_in_pool(history, options, &|goal, budget| {
            let steps = Steps::parse(history, options, assumed, budget)?;
            unsettled.set(steps.unsettled.clone());
            analyze_steps(steps, goal, budget)
        });
        (report, unsettled.take())
    })
}

fn search(history: &History, options: &Options, unsettled: &[u32], started: Instant) -> Report {
    let check = |assumed: &Assumed, explain: bool| {
        let options = Options {
            explain: options.explain && explain,
            ..options.remaining_since(started)
        };
        let (report, unsettled) = check(history, &options, assumed);
        let judged = options
            .named_level()
            .map(|it| it.judge(report.clone()).verdict);
        (judged.unwrap_or(report.verdict), report, unsettled)
    };
    let (verdict, mut without, _) =
        check(&unsettled.iter().map(|&row| (row, false)).collect(), true);
    if verdict == Verdict::Valid {
        return without;
    }
    let (mut open, mut is_refuted) = (vec![Assumed::new()], verdict == Verdict::Invalid);
    while started.elapsed() < options.budget.time
        && let Some(assumed) = open.pop()
    {
        let (verdict, report, unsettled) = check(&assumed, false);
        match (verdict, unsettled.first()) {
            (Verdict::Invalid, _) => {}
            (Verdict::Valid, None) => return report,
            (Verdict::Unknown, None) => is_refuted = false,
            (_, Some(&row)) => open.extend([true, false].map(|has_happened| {
                let mut more = assumed.clone();
                more.insert(row, has_happened);
                more
            })),
        }
    }
    let first = history.index(unsettled[0] as usize);
    if !is_refuted || !open.is_empty() {
        let why = if open.is_empty() {
            "reads are ambiguous"
        } else {
            "the time budget ran out"
        };
        let reason = format!(
            "the verdict depends on which writes of unknown outcome happened, such as op {first}, and {why}"
        );
        return Report::unknown(options.model.name(), reason);
    }
    without.notes.push(format!(
        "the proof leaves out writes of unknown outcome, such as op {first}: the history is invalid \
         whichever of them happened"
    ));
    without
}
