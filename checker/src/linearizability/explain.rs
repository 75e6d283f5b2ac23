//! Explains an invalid verdict: the fewest operations that are invalid by themselves, how far each
//! order of them gets, and which operation is to blame.

use std::time::Duration;

use hashbrown::HashSet;
use serde_json::Value;

use super::context::Context;
use super::described::{Described, line};
use super::diagnosis::{self, DeadEnd, Diagnosis};
use super::evidence::Evidence;
use super::shrink::{self, Core};
use super::state_space::{StateSpace, TimedOp};
use super::unwritten;
use super::window::{self, Window};
use crate::glossary::{LOST_WRITE, STALE_READ};
use crate::history::{Call, History};
use crate::objects::register::NEVER;
use crate::report::Report;
use crate::report::details::Cause;
use crate::report::proof::PartialOrder;
use crate::sort::Sort;

/// If more operations remain, only the last ones are shown, and no orders.
const SHOWN_OPERATIONS_MAX: usize = 64;
const SHOWN_ORDERS_MAX: usize = 8;
const TOLD_ORDERS_MAX: usize = 3;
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
    /// True if the time ran out while it was shrunk.
    is_unfinished: bool,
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
                is_unfinished: false,
            };
        }

        // The rest of the budget is for the confirmation, and for counting stale reads.
        let shrinking = tracker.with_timeout(time / 4 * 3);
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
                (
                    core,
                    contradiction.cut.map(|number| operations[number as usize]),
                )
            }
            Evidence::Near(near) => shrink::shrink_and_cut(space, operations, near, &shrinking),
            Evidence::Local(proof) => (
                proof.shrunk(space, operations, &shrinking),
                Some(operations[proof.cut as usize]),
            ),
        };
        let tracker = &tracker.with_timeout(CONFIRMATION_TIME_MAX);
        Proof {
            is_unfinished: shrinking.check().is_err(),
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
        is_unfinished,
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

    let mut paragraphs = list(&described, &rows, is_unfinished);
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
    let stuck = orders.first().map(|it| described[it.stuck as usize].call);
    if !space.is_custom()
        && let Some((cause, advice)) = unwritten::diagnose(context, &proof, stuck, elements)
    {
        (found.name, summary) = (cause.name, Some(cause.sentence));
        paragraphs.extend(advice);
    }
    if let Some(summary) = summary {
        paragraphs.push(format!("Why: {summary}."));
        found.sentence = summary;
    }
    let mut attempts: Vec<PartialOrder> = orders
        .iter()
        .map(|it| order_data(space, &described, it))
        .collect();
    for (order, attempt) in orders.iter().zip(&mut attempts).take(TOLD_ORDERS_MAX) {
        attempt.step = Some(paragraphs.len());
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
    let open = proof.iter().filter(|it| it.completion().is_none());
    let later = open.filter_map(|it| history.later_completion(it.invoke as usize));
    report.explanation = paragraphs;
    report.details.operations = Some(described.iter().map(Described::data).collect());
    report.details.partial_linearizations = Some(attempts);
    report.details.confirmed_by_second_engine = is_confirmed;
    report.details.cause = Some(Cause {
        name: found.name.to_owned(),
        count: found.count,
        counts_later_reads: matches!(evidence, Evidence::Contradiction(it) if it.lost.is_some() && it.name.is_none()),
    });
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
fn list(described: &[Described], rows: &[usize], is_unfinished: bool) -> Vec<String> {
    let mut paragraphs = vec![heading(described.len(), ", whatever else happened")];
    let lines = described.chunk_by(|one, next| one.is_repeated_by(next, rows));
    let lines: Vec<&[Described]> = lines.collect();
    let (hidden, shown) = lines.split_at(lines.len().saturating_sub(SHOWN_OPERATIONS_MAX));
    if !hidden.is_empty() {
        let count: usize = hidden.iter().map(|line| line.len()).sum();
        let advice = if is_unfinished {
            "; a larger --budget may show which of them matter"
        } else {
            ""
        };
        paragraphs.push(format!(
            "({count} earlier operations are not shown{advice})"
        ));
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

fn order_data(space: &dyn StateSpace, described: &[Described], order: &DeadEnd) -> PartialOrder {
    let index = |&number: &u32| described[number as usize].index;
    PartialOrder {
        order: order.order.iter().map(index).collect(),
        stuck: index(&order.stuck),
        state: space.show(order.state),
        step: None,
    }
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
