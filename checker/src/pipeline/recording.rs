//! Detectors for the [subjects](Subject) that a reader has left open: the order and the times of ops, their clients, and what was
//! not read at all.

use std::borrow::Cow;
use std::time::Duration;

use serde_json::json;

use super::ambiguity::{Ambiguity, Case, Proof, Reason, is_decided};
use super::misread::has_key_and_answer;
use crate::history::ambiguity::{ADVICE, field_lines};
use crate::history::{Extent, History, Subject, Type, order};
use crate::model::custom::Call;
use crate::model::definition::Custom;
use crate::model::options::{Level, Options};
use crate::models::lock;
use crate::report::Verdict;

const UNCHECKED_CONDITIONS: &str =
    "no violation was found, but the conditions of some writes were not checked";
const CUT_OFF: &str = "no violation was found, but the file is cut off, and its end may have had one: check the whole file, or remove \
                       the last line if there was no more";
const UNKNOWN_CLIENTS: &str = "the verdict depends on the order within each client, but the file names no clients that have one \
                               operation at a time: use --field process=NAME";

/// The subjects whose other readings cannot be checked, as far as they bear on this verdict.
pub(super) fn unchecked<'a>(case: &Case<'a, '_>) -> Option<Ambiguity<'a>> {
    let (history, options) = (case.history, case.options);
    let is_valid = case.report.verdict == Verdict::Valid;
    let is_invalid = case.report.verdict == Verdict::Invalid;
    let suggested = case.report.details.suggested_initial.as_ref();
    let helpful = suggested
        .filter(|it| it.verdict != Verdict::Invalid)
        .map(|it| &it.value);
    let zero = helpful.filter(|initial| **initial == 0 || **initial == "");
    let (mut texts, mut lines) = (Vec::new(), Vec::new());
    for subject in history.ambiguities() {
        texts.push(match subject {
            Subject::Unread(what, own) => {
                lines.extend_from_slice(own);
                format!("{what} is not understood, and may change the verdict: remove it if it does not matter")
            }
            Subject::Lost(field) if is_invalid && !has_key_and_answer(&options.model, history) => format!(
                "the original's field {field:?}, which this copy lacks, may have the keys or the answers: name it in a \
                 mapping, if only as `ignore`, and convert the original again"
            ),
            Subject::Zeros if is_invalid => {
                let Some(initial) = zero else { continue };
                lines.push(json!({"initial": initial}));
                format!("the first reads return {initial}, which may stand for no value: use --initial '{initial}'")
            }
            Subject::End if is_valid && history.extent != Extent::Prefix => CUT_OFF.to_owned(),
            Subject::Units(time, duration) if is_decided(case.report) && uses_order(options) => {
                let meanings = ["duration", "duration_ns", "duration_us", "duration_ms", "duration_s"];
                lines.extend(field_lines(duration, &meanings));
                format!(
                    "the verdict may depend on the units of the fields {time:?} and {duration:?}: use --field duration={duration} if \
                     they have the same, or else give each its own, as in --field duration_us={duration}; {ADVICE}"
                )
            }
            Subject::NullWord(field, word) if is_valid => {
                lines.extend(["empty", "ok"].map(|it| json!({"outcomes": {field: {word: it}}})));
                format!(
                    "the verdict may depend on whether {word:?} in the field {field:?} stands for no value, because a write has it: \
                     under `outcomes` in a mapping, give it the meaning `empty` if it does, or else `ok`"
                )
            }
            Subject::Conditions if is_valid => UNCHECKED_CONDITIONS.to_owned(),
            Subject::Clocks if is_valid && uses_order(options) => two_clocks(history),
            Subject::Clients if depends_on_clients(case) => UNKNOWN_CLIENTS.to_owned(),
            _ => continue,
        });
    }
    (!texts.is_empty()).then(|| Ambiguity::unchecked(Reason::new(texts.join("; also, "), lines)))
}

/// A violation may come from taking the pairs `[key value]` of several keys as the values of one.
pub(super) fn tuples<'a>(case: &Case<'a, '_>) -> Option<Ambiguity<'a>> {
    if !case.history.is_open(&Subject::Tuples) || case.report.verdict != Verdict::Invalid {
        return None;
    }
    let reason = "the verdict depends on whether the values are [key value]: use --independent if they are, or else --independent=false";
    Some(Ambiguity::new(reason, case.history.with_tuples_split()))
}

pub(super) fn order<'a>(case: &Case<'a, '_>) -> Option<Ambiguity<'a>> {
    if !case.history.is_open(&Subject::Order) || !is_decided(case.report) {
        return None;
    }
    let reason = format!(
        "the history is {} in the order of the file, but not in the order of its times: if all clients share a clock, use \
         --field time=NAME; otherwise use --field ignore=NAME",
        case.report.verdict.name()
    );
    let mut sorted = case.history.clone();
    order::sort_by_time(&mut sorted, false);
    Some(Ambiguity::new(reason, sorted))
}

pub(super) fn rounding<'a>(case: &Case<'a, '_>) -> Option<Ambiguity<'a>> {
    let history = case.history;
    let (of_times_ns, of_durations_ns) = history.rounding_ns();
    let slack_ns = of_times_ns + of_durations_ns;
    if slack_ns == 0 || !may_rest_on_order(case) || history.is_without_real_time() {
        return None;
    }
    // The next operation of a client limits an end only if its start is exact.
    let separates = of_times_ns > 0;
    let role = if separates { "start" } else { "duration" };
    let mut fields = history.fields_with(role).chain(history.fields_with("end"));
    let slack = Duration::from_nanos(slack_ns);
    let reason = format!(
        "the verdict depends on whether the field {:?} was rounded, by less than {slack:?}: record the start and the end of \
         each operation, or finer times",
        fields.next().unwrap_or(role)
    );
    if separates && needs_its_processes(case) {
        return Some(Ambiguity::unchecked(reason));
    }
    let separate = separates.then(|| order::with_own_processes(&with_owners(case)));
    let other = order::with_later_ends(separate.as_ref().unwrap_or(history), slack_ns);
    let note = format!(
        "the times may have been rounded, so the proof allows each operation {slack:?} more"
    );
    Some(Ambiguity::new(reason, other).with_proof(Proof::Other(Some(note))))
}

pub(super) fn ties<'a>(case: &Case<'a, '_>) -> Option<Ambiguity<'a>> {
    if !case.history.is_open(&Subject::Ties) || !may_rest_on_order(case) {
        return None;
    }
    let other = order::with_all_overlaps(&with_owners(case))?;
    let reason = "the verdict depends on the order of some ops, but they have the same time: record times with a finer clock";
    if needs_its_processes(case) {
        return Some(Ambiguity::unchecked(reason));
    }
    let note =
        "where ops of several clients have the same time, the proof lets their operations overlap";
    Some(Ambiguity::new(reason, other).with_proof(Proof::Other(Some(note.to_owned()))))
}

/// True for a violation that more overlap may remove.
fn may_rest_on_order(case: &Case) -> bool {
    case.report.verdict == Verdict::Invalid && uses_order(case.options)
}

/// True if new processes may be a violation of their own, as they can for a user's model.
fn needs_its_processes(case: &Case) -> bool {
    case.options.model.custom().is_some() && depends_on_clients(case)
}

/// For a lock, the history with the process as the argument of each operation that names no owner.
fn with_owners<'a>(case: &Case<'a, '_>) -> Cow<'a, History> {
    let mut owned = Cow::Borrowed(case.history);
    if case.options.model == lock::MODEL {
        for row in without_argument(case.history) {
            let process = owned.process_column()[row];
            owned.to_mut().replace_value(row, &process.into());
        }
    }
    owned
}

fn without_argument(history: &History) -> impl Iterator<Item = usize> {
    let invocations = history.rows_of(Type::Invoke);
    invocations.filter(|&row| history.value_column()[row].is_null())
}

fn uses_order(options: &Options) -> bool {
    let level = options.transactions.level;
    options.model.needs_real_time
        && (!options.model.has_levels() || level != level.without_real_time())
}

fn two_clocks(history: &History) -> String {
    let field = |role| history.fields_with(role).next();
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

fn depends_on_clients(case: &Case) -> bool {
    let (history, model) = (case.history, &case.options.model);
    let level = case.options.transactions.level;
    if !is_decided(case.report) {
        return false;
    } else if model.has_levels() {
        // Real time implies the order of each client, and that order only adds violations.
        return case.report.verdict == Verdict::Valid
            && level.implies(Level::Causal)
            && level == level.without_real_time();
    } else if *model == lock::MODEL {
        return without_argument(history).next().is_some();
    }
    let of_custom = model.custom().map(|custom| {
        let Custom::Sequential(steps) = custom else {
            return true;
        };
        history.calls().unwrap_or_default().iter().any(|&call| {
            let mut call = Call::new(history, call);
            let own = steps.decode(call.clone());
            call.process ^= 1;
            steps.decode(call) != own
        })
    });
    of_custom.unwrap_or(model.needs_clients)
}
