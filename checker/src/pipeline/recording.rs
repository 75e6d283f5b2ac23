//! Detectors for the [subjects](Subject) that a reader has left open: the order and the times of ops, their clients, and what was
//! not read at all.

use std::borrow::Cow;
use std::time::Duration;

use serde_json::json;

use super::ambiguity::{Ambiguity, Proof, Reason, SUGGESTED_INITIAL};
use super::misread::has_key_and_answer;
use crate::history::{History, Process, Subject, Type, ValueId, order};
use crate::model::custom::Call;
use crate::model::link::Custom;
use crate::model::options::{Level, Options};
use crate::models::lock;
use crate::report::{Report, Verdict};

const UNCHECKED_CONDITIONS: &str =
    "no violation was found, but the conditions of some writes were not checked";
const UNKNOWN_CLIENTS: &str = "the verdict depends on the order within each client, but the file names no clients that have one \
                               operation at a time: use --field process=NAME";

/// The subjects whose other readings cannot be checked, as far as they bear on this verdict.
pub(super) fn unchecked<'a>(
    history: &'a History,
    options: &'a Options,
    report: &Report,
) -> Option<Ambiguity<'a>> {
    let is_valid = report.verdict == Verdict::Valid;
    let is_invalid = report.verdict == Verdict::Invalid;
    let hint = &report.details[SUGGESTED_INITIAL];
    let initial = &hint["value"];
    let reason = |subject: &Subject| {
        Some(match subject {
            Subject::Unread(what, lines) => Reason::new(
                format!(
                    "{what} is not understood, and may change the verdict: remove it if it does not matter"
                ),
                lines.clone(),
            ),
            Subject::Lost(field) if is_invalid && !has_key_and_answer(&options.model, history) => {
                Reason::from(format!(
                    "the original's field {field:?}, which this copy lacks, may have the keys or the answers: name it in a \
                 mapping, if only as `ignore`, and convert the original again"
                ))
            }
            Subject::Zeros
                if is_invalid
                    && (*initial == 0 || *initial == "")
                    && hint["verdict"] != "invalid" =>
            {
                Reason::new(
                    format!(
                        "the first reads return {initial}, which may stand for no value: use --initial '{initial}'"
                    ),
                    vec![json!({"initial": initial})],
                )
            }
            Subject::Conditions if is_valid => UNCHECKED_CONDITIONS.to_owned().into(),
            Subject::Clocks if is_valid && uses_order(options) => two_clocks(history).into(),
            Subject::Clients if depends_on_clients(history, options, report.verdict) => {
                UNKNOWN_CLIENTS.to_owned().into()
            }
            _ => return None,
        })
    };
    let reasons = history.ambiguities().iter().filter_map(reason);
    let all = reasons.reduce(|one, other| {
        Reason::new(
            format!("{}; also, {}", one.text, other.text),
            [one.lines, other.lines].concat(),
        )
    });
    all.map(Ambiguity::unchecked)
}

pub(super) fn order<'a>(
    history: &'a History,
    _: &'a Options,
    report: &Report,
) -> Option<Ambiguity<'a>> {
    if !history.is_open(&Subject::Order) || report.verdict == Verdict::Unknown {
        return None;
    }
    let reason = format!(
        "the history is {} in the order of the file, but not in the order of its times: if all clients share a clock, use \
         --field time=NAME; otherwise use --field ignore=NAME",
        report.verdict.name()
    );
    Some(Ambiguity::new(reason.into(), || {
        let mut sorted = history.clone();
        order::sort_by_time(&mut sorted, false);
        Some(sorted)
    }))
}

pub(super) fn rounding<'a>(
    history: &'a History,
    options: &'a Options,
    report: &Report,
) -> Option<Ambiguity<'a>> {
    let (of_times_ns, of_durations_ns) = history.rounding_ns();
    let slack_ns = of_times_ns + of_durations_ns;
    if slack_ns == 0
        || report.verdict != Verdict::Invalid
        || !uses_order(options)
        || history.is_without_real_time()
    {
        return None;
    }
    // The next operation of a client limits an end only if its start is exact.
    let separates = of_times_ns > 0;
    let roles: &[&str] = if separates {
        &["start", "end"]
    } else {
        &["duration"]
    };
    let field = roles.iter().find_map(|role| field_with(history, role));
    let slack = Duration::from_nanos(slack_ns);
    let reason = format!(
        "the verdict depends on whether the field {:?} was rounded, by less than {slack:?}: record the start and the end of \
         each operation, or finer times",
        field.unwrap_or(roles[0])
    );
    let read = move || {
        let separate = separates.then(|| order::with_own_processes(&with_owners(history, options)));
        Some(order::with_later_ends(
            separate.as_ref().unwrap_or(history),
            slack_ns,
        ))
    };
    let note = format!(
        "the times may have been rounded, so the proof allows each operation {slack:?} more"
    );
    Some(Ambiguity {
        readings: usize::from(!(separates && needs_its_processes(history, options))),
        proof: Proof::Other(Some(note)),
        ..Ambiguity::new(reason.into(), read)
    })
}

pub(super) fn ties<'a>(
    history: &'a History,
    options: &'a Options,
    report: &Report,
) -> Option<Ambiguity<'a>> {
    if !history.is_open(&Subject::Ties)
        || report.verdict != Verdict::Invalid
        || !uses_order(options)
    {
        return None;
    }
    let reason = "the verdict depends on the order of some ops, but they have the same time: record times with a finer clock";
    let note =
        "where ops of several clients have the same time, the proof lets their operations overlap";
    let read = || order::with_all_overlaps(&with_owners(history, options));
    Some(Ambiguity {
        readings: usize::from(!(needs_its_processes(history, options) && read().is_some())),
        proof: Proof::Other(Some(note.to_owned())),
        ..Ambiguity::new(reason.to_owned().into(), read)
    })
}

/// True if new processes may be a violation of their own, as they can for a user's model.
fn needs_its_processes(history: &History, options: &Options) -> bool {
    options.model.custom.is_some() && depends_on_clients(history, options, Verdict::Invalid)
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

pub(super) fn field_with<'a>(history: &'a History, role: &str) -> Option<&'a str> {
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
