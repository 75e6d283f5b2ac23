//! A verdict must not rest on a guess about the recording. For each [`Subject`], the history is also checked in
//! its other reading, and the verdict is unknown if the two differ.

use std::borrow::Cow;
use std::time::{Duration, Instant};

use serde_json::json;

use super::{key_words, questions, value_field};
use crate::history::ambiguity::quoted;
use crate::history::mapping::odd_conditions;
use crate::history::{History, Process, Subject, Type, ValueId, name, order};
use crate::model::custom::Call;
use crate::model::link::Custom;
use crate::model::options::{Level, Options};
use crate::models::lock;
use crate::report::{Report, Verdict};

type Check<'a> = &'a dyn Fn(&History) -> Report;

pub(super) fn check(
    history: &History,
    options: &Options,
    check: fn(&History, &Options) -> Report,
) -> Report {
    let started = Instant::now();
    let check = |history: &History, explain: bool| {
        let plain = |history: &History| {
            let mut options = options.remaining_since(started);
            options.explain &= explain;
            options.certify &= explain;
            check(history, &options)
        };
        let exact = |it: &History| check_ties(it, options, &plain);
        check_order(history, &|it| check_rounding(it, options, &exact))
    };
    let report = questions::check(history, options, &check);
    if let Some(reason) =
        value_field::doubt(history, &options.model, &report, &|it| check(it, false))
            .or_else(|| key_words::other_spelling(history, options, &report))
            .or_else(|| value_field::unrelated_answers(history, options, &report))
            .or_else(|| placeholder_in_condition(history, options, &report, &check))
    {
        return withdrawn(report, &reason);
    }
    if history.is_open(&Subject::Conditions) && report.verdict == Verdict::Valid {
        return withdrawn(
            report,
            "no violation was found, but the conditions of some writes were not checked",
        );
    }
    if history.is_open(&Subject::Clocks) && report.verdict == Verdict::Valid && uses_order(options)
    {
        return withdrawn(report, &two_clocks(history));
    }
    if !history.is_open(&Subject::Clients) || !depends_on_clients(history, options, report.verdict)
    {
        return report;
    }
    withdrawn(
        report,
        "the verdict depends on the order within each client, but the file names no clients \
                       that have one operation at a time: use --field process=NAME",
    )
}

fn withdrawn(report: Report, reason: &str) -> Report {
    Report {
        figures: report.figures,
        ..Report::unknown(&report.model, reason)
    }
}

/// The reason to doubt a verdict that changes if an odd expected value, such as `(nil)`, stands for no value.
fn placeholder_in_condition(
    history: &History,
    options: &Options,
    report: &Report,
    check: &dyn Fn(&History, bool) -> Report,
) -> Option<String> {
    if report.verdict == Verdict::Unknown || !history.origin().is_free_form {
        return None;
    }
    let pair = |row: usize| {
        history
            .values()
            .pair(history.row(row).value)
            .unwrap_or_default()
    };
    let mut rows = odd_conditions(history);
    rows.retain(|row| !questions::is_initial_value(&pair(*row)[0], options));
    let first = *rows.first()?;
    let mut other = history.clone();
    for call in history.calls().unwrap_or_default().iter() {
        let row = call.invoke as usize;
        if rows.binary_search(&row).is_ok() {
            let argument = other.values_mut().intern(&json!([null, pair(row)[1]]));
            let echo = call
                .completion()
                .filter(|end| history.row(*end).value == history.row(row).value);
            for row in echo.into_iter().chain([row]) {
                other.set_value(row, argument);
            }
        }
    }
    (questions::check(&other, options, check).verdict != report.verdict).then(|| {
        format!(
            "the verdict depends on whether {} in the field {:?} ({}) stands for no value: under `outcomes` in a mapping, give \
             it the meaning `empty` if it does, or else `ok`",
            quoted(&name(pair(first)[0].take())),
            field_with(history, "old").unwrap_or("value"),
            history.place(first)
        )
    })
}

fn check_order(history: &History, check: Check) -> Report {
    let report = check(history);
    if !history.is_open(&Subject::Order) || report.verdict == Verdict::Unknown {
        return report;
    }
    let mut sorted = history.clone();
    order::sort_by_time(&mut sorted, false);
    let [by_file, by_time] = [report.verdict, check(&sorted).verdict].map(Verdict::name);
    if by_file == by_time {
        return report;
    }
    withdrawn(
        report,
        &format!(
            "the history is {by_file} in the order of the file, and {by_time} in the order of its times: if all \
         clients share a clock, use --field time=NAME; otherwise use --field ignore=NAME"
        ),
    )
}

fn check_rounding(history: &History, options: &Options, check: Check) -> Report {
    let report = check(history);
    let may_matter = report.verdict == Verdict::Invalid
        && uses_order(options)
        && !history.is_without_real_time();
    let (of_times_ns, of_durations_ns) = history.rounding_ns();
    let slack_ns = of_times_ns + of_durations_ns;
    if !may_matter || slack_ns == 0 {
        return report;
    }
    // The next operation of a client limits an end only if its start is exact.
    let separate =
        (of_times_ns > 0).then(|| order::with_own_processes(&with_owners(history, options)));
    let other = check(&order::with_later_ends(
        separate.as_ref().unwrap_or(history),
        slack_ns,
    ));
    let slack = Duration::from_nanos(slack_ns);
    if other.verdict != Verdict::Invalid
        || (separate.is_some() && needs_its_processes(history, options))
    {
        let roles: &[&str] = if separate.is_some() {
            &["start", "end"]
        } else {
            &["duration"]
        };
        let field = roles.iter().find_map(|role| field_with(history, role));
        return withdrawn(
            report,
            &format!(
                "the verdict depends on whether the field {:?} was rounded, by less than {slack:?}: record \
                 the start and the end of each operation, or finer times",
                field.unwrap_or(roles[0])
            ),
        );
    }
    safer_proof(
        report,
        other,
        format!(
            "the proof adds {slack:?} to each duration, because the times may have been rounded"
        ),
    )
}

/// True if new processes may be a violation of their own, as they can for a user's model.
fn needs_its_processes(history: &History, options: &Options) -> bool {
    options.model.custom.is_some() && depends_on_clients(history, options, Verdict::Invalid)
}

fn check_ties(history: &History, options: &Options, check: Check) -> Report {
    let report = check(history);
    if !history.is_open(&Subject::Ties)
        || report.verdict != Verdict::Invalid
        || !uses_order(options)
    {
        return report;
    }
    let Some(overlapping) = order::with_all_overlaps(&with_owners(history, options)) else {
        return report;
    };
    let other = check(&overlapping);
    if needs_its_processes(history, options) || other.verdict != Verdict::Invalid {
        return withdrawn(
            report,
            "the verdict depends on the order of some ops, but they have the same time: \
                                  record times with a finer clock",
        );
    }
    let note =
        "where ops of several clients have the same time, the proof gives them new process numbers";
    safer_proof(report, other, note.to_owned())
}

/// Only the proof in `other` is known not to rest on a guess. That in `report` is closer to the file.
fn safer_proof(report: Report, mut other: Report, note: String) -> Report {
    let invocations = |it: &Report| {
        let mut indexes: Vec<u64> = it.counterexample.iter().map(|op| op.index).collect();
        indexes.sort_unstable();
        indexes
    };
    if invocations(&report) == invocations(&other) {
        return report;
    }
    other.notes.push(note);
    other
}

/// For a lock, the history with the process as the argument of each operation that names no owner.
fn with_owners<'a>(history: &'a History, options: &Options) -> Cow<'a, History> {
    if options.model != lock::MODEL {
        return Cow::Borrowed(history);
    }
    let mut owned = history.clone();
    for (row, op) in history.rows().enumerate() {
        if let (Type::Invoke, ValueId::NULL, Process::Client(process)) =
            (op.type_, op.value, op.process)
        {
            let name = owned.values_mut().integer(process.into());
            owned.set_value(row, name);
        }
    }
    Cow::Owned(owned)
}

fn uses_order(options: &Options) -> bool {
    let level = options.transactions.level;
    options.model.needs_real_time
        && (!options.model.has_levels() || level != level.without_real_time())
}

fn field_with<'a>(history: &'a History, role: &str) -> Option<&'a str> {
    let mut fields = history.origin().fields.iter();
    fields.find(|it| it.1 == Some(role)).map(|it| it.0.as_str())
}

fn two_clocks(history: &History) -> String {
    let field = |role| field_with(history, role);
    let [start, end] =
        ["start", "end"].map(|role| field(role).or(field("duration")).unwrap_or(role));
    let pipelines = field("process").map(|it| {
        format!(", or use --field ignore={it} if a client has several operations at a time")
    });
    format!(
        "operations end after the next ones have begun, which may hide a violation: the fields {start:?} and \
         {end:?} seem to be from different clocks; record both with one clock and in one unit{}",
        pipelines.unwrap_or_default()
    )
}

fn depends_on_clients(history: &History, options: &Options, verdict: Verdict) -> bool {
    let (model, level) = (options.model, options.transactions.level);
    if verdict == Verdict::Unknown {
        return false;
    }
    if model.has_levels() {
        // Real time implies the order of each client, and that order only adds violations.
        return verdict == Verdict::Valid
            && level.implies(Level::Causal)
            && level == level.without_real_time();
    }
    if model == lock::MODEL {
        return history
            .rows()
            .any(|op| op.type_ == Type::Invoke && op.value.is_null());
    }
    let of_custom = model.with_custom(|custom| {
        let Custom::Sequential(steps) = custom else {
            return true;
        };
        history.calls().unwrap_or_default().iter().any(|&call| {
            let call = Call::new(history, call);
            steps.decode(Call {
                process: call.process ^ 1,
                ..call.clone()
            }) != steps.decode(call)
        })
    });
    of_custom.unwrap_or(model.needs_clients)
}
