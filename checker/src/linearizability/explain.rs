//! Explains an invalid verdict: the fewest operations that are invalid by themselves, how far each
//! order of them gets, and which operation is to blame.

use std::time::Duration;

use hashbrown::{HashMap, HashSet};
use serde_json::{Value, json};

use super::context::Context;
use super::described::{Described, FAILED, line};
use super::diagnosis::{self, DeadEnd, Diagnosis};
use super::evidence::Evidence;
use super::shrink::{self, Core};
use super::state_space::{StateSpace, TimedOp};
use super::window::{self, Window};
use crate::glossary::{LOST_WRITE, STALE_READ};
use crate::history::mapping::accesses::may_have_held;
use crate::history::{Call, History, Outcome};
use crate::objects::register::NEVER;
use crate::report::Report;
use crate::sort::Sort;

/// The field of a cause that is set if its sentence says how many later reads lack a value.
pub(crate) const COUNTS_LATER_READS: &str = "counts_later_reads";

/// If more operations remain, only the last ones are shown, and no orders.
const SHOWN_OPERATIONS_MAX: usize = 64;
const SHOWN_ORDERS_MAX: usize = 8;
const ORDERS_TRIED_MAX: usize = 20_000;
/// The time limit of the second engine.
const CONFIRMATION_TIME_MAX: Duration = Duration::from_secs(1);

/// The operations that an explanation shows.
struct Proof {
    core: Core,
    /// The operation that makes those before it irrelevant.
    cut: Option<TimedOp>,
    window: Option<Window>,
    /// The opinion of the second engine.
    is_confirmed: Option<bool>,
}

impl Proof {
    fn find(
        context: &Context,
        space: &mut dyn StateSpace,
        operations: &[TimedOp],
        evidence: &Evidence,
    ) -> Proof {
        let (tracker, time) = (context.tracker, context.options.budget.time);
        if space.is_custom()
            && let Some(window) = window::find(space, operations, &tracker.with_timeout(time / 2))
        {
            return Proof {
                core: window.shown.clone(),
                cut: None,
                is_confirmed: window
                    .is_confirmed(space, &tracker.with_timeout(CONFIRMATION_TIME_MAX)),
                window: Some(window),
            };
        }
        let (core, cut): (Core, _) = match evidence {
            Evidence::Contradiction(contradiction) => {
                let mut numbers = contradiction.operations.clone();
                numbers.sort_unstable();
                numbers.dedup();
                let numbers = numbers.into_iter();
                let core = numbers.map(|it| (it, operations[it as usize]));
                let mut core = core.collect();
                if contradiction.reason.is_none() && contradiction.elements.is_empty() {
                    shrink::take_earliest_read(space, operations, &mut core);
                    shrink::end_at_first_violation(space, &mut core, &mut Vec::new(), tracker);
                }
                (core, None)
            }
            // The rest of the budget is for the confirmation, and for counting stale reads.
            Evidence::Near(near) => {
                shrink::shrink_and_cut(space, operations, near, &tracker.with_timeout(time / 4 * 3))
            }
        };
        let tracker = &tracker.with_timeout(CONFIRMATION_TIME_MAX);
        Proof {
            is_confirmed: shrink::is_confirmed(space, &core, tracker),
            core,
            cut,
            window: None,
        }
    }
}

/// Adds the explanation to the report. Returns the kind of the violation.
pub(crate) fn explain(
    context: &Context,
    report: &mut Report,
    space: &mut dyn StateSpace,
    operations: &[TimedOp],
    evidence: &Evidence,
) -> Diagnosis {
    let (history, calls) = (context.history, context.calls);
    let Proof {
        core,
        cut,
        window,
        is_confirmed,
    } = Proof::find(context, space, operations, evidence);
    let has_past = window.as_ref().is_some_and(|it| it.after.is_some());
    let timed: Vec<TimedOp> = core.iter().map(|&(_, it)| it).collect();
    let orders = if timed.len() > SHOWN_OPERATIONS_MAX {
        Vec::new()
    } else {
        longest_orders(space, &timed)
    };
    let described: Vec<Described> = timed
        .iter()
        .map(|it| Described::new(history, calls, it))
        .collect();
    let mut rows: Vec<usize> = described.iter().flat_map(Described::rows).collect();
    rows.sort_unstable();

    let mut paragraphs = list(&described, &rows, evidence);
    paragraphs.extend(cut.map(|reset| {
        let index = history.index(reset.invoke as usize);
        format!("What ended before op {index} began does not matter: that operation sets the whole state.")
    }));
    if let Some(window) = &window {
        describe_window(history, space, window, &mut paragraphs);
    }
    let elements = evidence.elements();
    let mut found = diagnose(history, space, operations, &core, &described, &orders);
    let mut summary = None;
    if let Evidence::Contradiction(contradiction) = evidence {
        let texts: Vec<String> = elements.iter().map(Value::to_string).collect();
        match &texts[..] {
            [] => {}
            [one] => paragraphs.push(format!("Only the element {one} matters.")),
            many => paragraphs.push(format!("Only the elements {} matter.", many.join(" and "))),
        }
        summary.clone_from(&contradiction.reason);
        if let (Some(lost), Some(reason)) = (contradiction.lost, &contradiction.reason) {
            let lost = Described::new(history, calls, &operations[lost as usize]);
            summary = Some(lost.acknowledged(reason));
            found.name = STALE_READ;
        }
        found.name = contradiction.name.unwrap_or(found.name);
    }
    let proof: Vec<Call> = described.iter().map(|it| it.call).collect();
    let lost = diagnosis::of_last_read(history, calls, context.options.by_key, &proof);
    if let Some((name, count)) = lost.filter(|_| !elements.is_empty()) {
        (found.name, found.count) = (name, Some(count));
    }
    if let [only] = &described[..]
        && !space.is_custom()
        && let Some(failed) = failed_source(context, only.call, elements)
    {
        let (cause, advice) = explain_failed_source(history, failed);
        (found.name, summary) = ("aborted-read", Some(cause));
        paragraphs.push(advice);
    }
    if let Some(summary) = summary {
        paragraphs.push(format!("Why: {summary}."));
        found.sentence = summary;
    }
    for order in orders.iter().take(3) {
        paragraphs.push(order_in_words(space, &described, order, has_past));
    }
    paragraphs.push(
        match is_confirmed {
            Some(true) => "A second, independent engine confirms this.",
            Some(false) => {
                "A second engine disagrees: this is a bug in the checker, please report it."
            }
            None => "A second engine did not finish within its budget.",
        }
        .to_owned(),
    );
    let order_data = |order: &DeadEnd| {
        let indices = order.order.iter();
        json!({
            "order": indices.map(|&it| described[it as usize].index).collect::<Vec<_>>(),
            "state": space.show(order.state),
            "stuck": described[order.stuck as usize].index,
        })
    };
    let open = proof.iter().filter(|it| it.completion().is_none());
    let later = open.filter_map(|it| history.later_completion(it.invoke as usize));
    report.explanation = paragraphs;
    report.details = json!({
        "operations": described.iter().map(Described::data).collect::<Vec<_>>(),
        "partial_linearizations": orders.iter().map(order_data).collect::<Vec<_>>(),
        "confirmed_by_second_engine": is_confirmed,
        "cause": {"name": found.name, "count": found.count},
    });
    if matches!(evidence, Evidence::Contradiction(it) if it.lost.is_some() && it.name.is_none()) {
        report.details["cause"][COUNTS_LATER_READS] = true.into();
    }
    report.counterexample = history.shown_ops(rows.into_iter(), later.collect());
    found
}

/// Names the violation that the longest orders of a proof show.
fn diagnose(
    history: &History,
    space: &mut dyn StateSpace,
    operations: &[TimedOp],
    core: &Core,
    described: &[Described],
    orders: &[DeadEnd],
) -> Diagnosis {
    let timed: Vec<TimedOp> = core.iter().map(|&(_, it)| it).collect();
    let describe = |number: u32| described[number as usize].attributed();
    let Some(found) = diagnosis::of_orders(space, &timed, orders, described) else {
        return Diagnosis::general();
    };
    let recorded = |number: u32| operations[core[number as usize].0 as usize];
    let is_lost =
        |it: &[u32; 2]| diagnosis::is_lost_write(history, space, operations, it.map(recorded));
    let Some([write, read]) = found.missed.filter(is_lost).map(|it| it.map(describe)) else {
        return found;
    };
    let sentence = format!(
        "{write} was acknowledged, but {read} saw the state from before it, and no later read saw it"
    );
    Diagnosis::new(LOST_WRITE, sentence)
}

fn heading(operations: usize, scope: &str) -> String {
    match operations {
        1 => format!("This operation is impossible{scope}:"),
        many => format!("No order of these {many} operations is legal{scope}:"),
    }
}

/// A heading, and a line for each operation. `rows` are their sorted rows.
fn list(described: &[Described], rows: &[usize], evidence: &Evidence) -> Vec<String> {
    let mut paragraphs = vec![heading(described.len(), ", whatever else happened")];
    let lines = described.chunk_by(|one, next| one.is_repeated_by(next, rows));
    let lines: Vec<&[Described]> = lines.collect();
    let (hidden, shown) = lines.split_at(lines.len().saturating_sub(SHOWN_OPERATIONS_MAX));
    if !hidden.is_empty() {
        let count: usize = hidden.iter().map(|line| line.len()).sum();
        paragraphs.push(match evidence {
            Evidence::Contradiction(_) => format!("({count} earlier operations are not shown)"),
            Evidence::Near(_) => format!(
                "({count} earlier operations are not shown; a larger --budget may show which of them matter)"
            ),
        });
    }
    paragraphs.extend(shown.iter().map(|repeats| line(repeats)));
    paragraphs
}

/// Says what a window leaves out. The first paragraph is the heading of its operations.
fn describe_window(
    history: &History,
    space: &dyn StateSpace,
    window: &Window,
    paragraphs: &mut Vec<String>,
) {
    if let Some(after) = window.after {
        let states = window.starts.iter().map(|&it| space.show(it).to_string());
        let states = states.collect::<Vec<_>>().join(" or ");
        let rest = match window.shown.len() {
            1 => "this operation is impossible".to_owned(),
            many => format!("no order of these {many} operations is legal"),
        };
        let index = history.index(after as usize);
        paragraphs[0] = format!(
            "The operations up to op {index} leave the state {states}. After that, {rest}:"
        );
    }
    let others = match window.core.len() - window.shown.len() {
        0 => return,
        1 => "1 other operation".to_owned(),
        many => format!("{many} other operations"),
    };
    if window.after.is_none() {
        paragraphs[0] = heading(window.shown.len(), "");
    }
    paragraphs.push(format!(
        "{others} may have taken effect meanwhile. With the recorded answers no order is legal \
         either, so a wrong answer can be among them."
    ));
}

/// A failed operation whose value this operation returned, if no other operation has that value.
/// Only the given elements of the answer are considered, or all of them if none are given.
fn failed_source(context: &Context, reader: Call, elements: &[Value]) -> Option<Call> {
    let (history, calls) = (context.history, context.calls);
    let may_have_held = may_have_held(history, &context.options.initial);
    let completion = reader.completion()?;
    let values = history.values();
    let answer = values.value(history.row(completion).value);
    let observed = match elements {
        [] => values_in(&answer),
        elements => elements.iter().map(Value::to_string).collect(),
    };
    // By value: a failed operation that wrote it, and whether one that did not fail also wrote it.
    let mut sources: HashMap<String, (Option<Call>, bool)> = HashMap::new();
    sources.extend(observed.into_iter().map(|value| (value, (None, false))));
    for &call in calls.iter() {
        let row = history.row(call.invoke as usize);
        if call.invoke as usize > completion {
            break;
        }
        let writes = !matches!(row.f, "read" | "get" | "contains") && call.invoke != reader.invoke;
        if !writes || row.key != history.row(completion).key || row.value.is_null() {
            continue;
        }
        let argument = values.value(row.value);
        let written = match &argument {
            Value::Array(pair) if row.f == "cas" => pair.last().map(Value::to_string),
            _ => None,
        };
        for value in written.map_or_else(|| values_in(&argument), |new| vec![new]) {
            if is_part(row.f, &argument, &answer) {
                sources.entry(value.clone()).or_default();
            }
            if let Some((failed, is_explained)) = sources.get_mut(&value) {
                if call.outcome(history) == Outcome::Fail {
                    if row.f != "cas" || may_have_held(row.key, &argument[0]) {
                        failed.get_or_insert(call);
                    }
                } else {
                    *is_explained = true;
                }
            }
        }
    }
    let unexplained = sources
        .into_values()
        .filter(|(_, is_explained)| !is_explained);
    let failed = unexplained.filter_map(|(failed, _)| failed);
    failed.min_by_key(|call| call.invoke)
}

/// The cause in one sentence, and what to do about it.
fn explain_failed_source(history: &History, failed: Call) -> (String, String) {
    let text = Described::of_call(history, failed, false).text;
    let row = failed.completion().unwrap_or_default();
    let error = history.error(row).map(|it| format!(" ({it})"));
    let cause = format!(
        "{} was reported as failed{}, but took effect",
        text.trim_end_matches(FAILED),
        error.unwrap_or_default()
    );
    let advice = format!(
        "Op {} reports a failure, so the operation must not have happened. If it only timed out, its type \
         must be info, not fail.",
        history.index(row)
    );
    (cause, advice)
}

/// The values in an argument or an answer, as text: the elements of a list, or the keys and values
/// of a transaction.
fn values_in(value: &Value) -> Vec<String> {
    let element = |item: &Value| match item.as_array().map(Vec::as_slice) {
        Some([Value::String(_), _, Value::Null]) => None,
        Some([Value::String(_), key, value]) => Some(format!("{key} {value}")),
        _ => Some(item.to_string()),
    };
    match value {
        Value::Array(items) => items.iter().filter_map(element).collect(),
        Value::Null => Vec::new(),
        _ => vec![value.to_string()],
    }
}

/// True if a string contains one that this operation put or appended.
fn is_part(f: &str, argument: &Value, answer: &Value) -> bool {
    let is_kv = f == "put" || f == "append";
    let texts = argument.as_str().zip(answer.as_str());
    is_kv && texts.is_some_and(|(part, whole)| !part.is_empty() && whole.contains(part))
}

fn order_in_words(
    space: &dyn StateSpace,
    described: &[Described],
    order: &DeadEnd,
    has_past: bool,
) -> String {
    let texts = order.order.iter();
    let texts: Vec<&str> = texts
        .map(|&it| described[it as usize].text.as_str())
        .collect();
    let stuck = &described[order.stuck as usize];
    let state = space.show(order.state);
    let state = if texts.is_empty() && has_past {
        format!("The state is {state}")
    } else if texts.is_empty() {
        format!("The initial state is {state}")
    } else {
        format!("After {} the state is {state}", texts.join(", "))
    };
    format!(
        "{state}: now {} (op {}) must take effect, but cannot.",
        stuck.text, stuck.index
    )
}

/// The longest legal orders, one for each stuck operation and state.
fn longest_orders(space: &mut dyn StateSpace, operations: &[TimedOp]) -> Vec<DeadEnd> {
    let mut found: Vec<DeadEnd> = Vec::new();
    let mut work = vec![(Vec::<u32>::new(), space.initial())];
    for _ in 0..ORDERS_TRIED_MAX {
        let Some((order, state)) = work.pop() else {
            break;
        };
        let left = || (0..operations.len() as u32).filter(|it| !order.contains(it));
        // Operations that are invoked after the first return cannot come next.
        let Some(first) = left().min_by_key(|&it| operations[it as usize].ret) else {
            continue;
        };
        let first_return = operations[first as usize].ret;
        let longer = work.len();
        for number in left().filter(|&it| operations[it as usize].invoke < first_return) {
            if let Some(after) = space.step(state, operations[number as usize].class) {
                let mut order = order.clone();
                order.push(number);
                work.push((order, after));
            }
        }
        if work.len() == longer && first_return != NEVER {
            found.push(DeadEnd {
                order,
                state,
                stuck: first,
            });
        }
    }
    found.order_by(|it| std::cmp::Reverse(it.order.len()));
    let mut seen = HashSet::new();
    found.retain(|it| seen.insert((it.stuck, it.state)));
    found.truncate(SHOWN_ORDERS_MAX);
    found
}
