//! Decides whether the objects of a history are linearizable.
//!
//! 1. [`partition`] splits the history by key, and [`decode`] decodes the operations.
//! 2. Most objects are decided without a search, in near-linear time: registers by [`zones`],
//!    others by a [`fast_path`], and any object by its [`revision_order`] if the system reported
//!    one.
//! 3. Otherwise [`search`] looks for a linearization, depth-first. If it takes long, [`frontier`],
//!    a breadth-first search, gets a share of the steps: it is better at short invalid histories.
//!    So does the search for a [`local_proof`], which is better at long ones.
//! 4. [`rounds`] divides the budget between the keys.
//! 5. If an object is not linearizable, [`shrink`] reduces its history to a few operations, and
//!    [`explain`] describes them under the name of their [`diagnosis`]. [`replay`] proves valid
//!    verdicts. The proof for a [`custom`] model is a [`window`] of the history.
//!
//! The engines do not depend on the models: an object is a [`state_space`].
//!
//! # Fast paths
//!
//! | object | decided without a search if |
//! | --- | --- |
//! | register | each value that was read was written once |
//! | queue | elements are unique |
//! | stack, priority queue | elements are unique, and removals of unknown outcome can be placed |
//! | set | nothing is removed, or each element can be checked by itself |
//! | append-only log | the offset of each append is known |
//! | key-value store | it is known which operation wrote each part of a string |
//! | lease | always |
//! | counter | all amounts are equal, or an answer is out of bounds; if nothing is subtracted, almost always |
//!
//! # Proofs
//!
//! A counterexample is a few operations that are invalid by themselves, whatever the others did. It is
//! shrunk for up to three quarters of the time budget. A second engine, which is simple and
//! independent, checks it again. An order that proves a valid verdict is replayed before it is reported.

mod context;
mod custom;
mod decode;
mod described;
mod diagnosis;
mod evidence;
mod explain;
mod fast_path;
mod frontier;
mod local_proof;
mod partition;
mod replay;
mod report;
mod revision_order;
mod rounds;
mod search;
mod shrink;
mod state_space;
#[cfg(test)]
mod tests;
mod unwritten;
mod window;
mod zones;

use std::borrow::Cow;
use std::sync::Mutex;

use serde_json::Value;

use crate::budget::{Exhausted, Meter};
use crate::history::{History, ValueId};
use crate::model::custom::Sequential;
use crate::model::initial::Initial;
use crate::model::options::Options;
use crate::objects::register::Decoder;
use crate::objects::{Effect, Specification};
use crate::report::Report;
use context::{Context, DecodeError};
use custom::{CustomStates, Halt, Steps};
use decode::Object;
use evidence::Evidence;
use fast_path::{FastPath, NoOrder};
use local_proof::LocalProof;
use partition::Partition;
pub(crate) use report::replace_proof;
use rounds::{Decision, FIRST_STEPS};
use search::Unfinished;
use state_space::{Answer, NumberedStates, RegisterStates, StateSpace, TimedOp};

/// A hasty search that succeeds does so in one pass, so it gets the steps for that before the exact ones waste theirs.
const HASTY_STEPS_FACTOR: u64 = 10;

/// Checks registers.
///
/// # Errors
/// If the history is malformed, or an operation is not understood.
pub(crate) fn check_registers(
    history: &History,
    initial: &Value,
    failed_cas_differs: bool,
    options: &Options,
) -> Result<Report, String> {
    Context::run(history, options, &|context| {
        let tracker = context.tracker;
        let decoder = Decoder::new(history, failed_cas_differs);
        let registers = Partition::new(context, |call| decoder.decode(call))?;
        let (common, initial) = (decoder.id(initial), Initial::of_keys(initial, history));
        let initial_of = |number: usize| {
            let key = || history.values().value(registers.keys()[number]);
            if initial.is_by_key {
                decoder.id(initial.of(&key()))
            } else {
                common
            }
        };
        let decisions = rounds::decide_all(registers.keys().len(), tracker, &|number, steps| {
            let (operations, initial) = (registers.items(number), initial_of(number));
            let copied_bytes = match &operations {
                Cow::Borrowed(_) => 0,
                Cow::Owned(copy) => size_of_val(&copy[..]),
            };
            let _memory = tracker.hold(copied_bytes)?;
            let mut meter = Meter::new(tracker, steps);
            match zones::check(&operations, initial, options.certify, &mut meter) {
                zones::Outcome::Valid(order) => Ok(Decision::Valid(order)),
                zones::Outcome::Invalid(near) => Ok(Decision::Invalid(Evidence::Near(near))),
                zones::Outcome::Exhausted(exhausted) => Err(exhausted),
                zones::Outcome::Ambiguous => {
                    let (mut space, timed) = RegisterStates::new(&operations, initial);
                    // Registers are common enough for a search that is compiled for them.
                    decide_by_search(
                        context,
                        &mut space,
                        search::search_or_suspect,
                        &timed,
                        steps,
                    )
                }
            }
        });
        let report = report::build(context, registers.keys(), &decisions, &|number, _| {
            let (mut space, timed) =
                RegisterStates::new(&registers.items(number), initial_of(number));
            space.decoder = Some(&decoder);
            (Box::new(space), timed)
        });
        Ok(report)
    })
}

/// Checks objects of any specification.
///
/// # Errors
/// If the history is malformed, or an operation is not understood.
pub(crate) fn check_objects<M: Specification>(
    model: &M,
    history: &History,
    options: &Options,
) -> Result<Report, String> {
    Context::run(history, options, &|it| check(model, None, it))
}

/// Checks objects that have a fast path.
///
/// # Errors
/// If the history is malformed, or an operation is not understood.
pub(crate) fn check_with_fast_path<M: Specification + FastPath<M::Op>>(
    model: &M,
    history: &History,
    options: &Options,
) -> Result<Report, String> {
    Context::run(history, options, &|it| check(model, Some(model), it))
}

/// Checks objects of a model that was defined at run time.
///
/// # Errors
/// If the history is malformed, an operation is not understood, or the model fails.
pub(crate) fn check_custom(
    model: &dyn Sequential,
    history: &History,
    options: &Options,
) -> Result<Report, String> {
    let failure = std::cell::Cell::new(None);
    let report = Context::run(history, options, &|context| {
        let (objects, inputs) = custom::decode(model, context)?;
        let steps = Mutex::new(Steps::new(model, inputs, context.tracker));
        loop {
            let report = search_custom(context, &objects, &steps);
            let mut steps = custom::lock(&steps);
            match steps.halt.take() {
                Some(Halt::Branches) => steps.allow_branches(context.tracker),
                Some(Halt::Failed(why)) => {
                    failure.set(Some(why));
                    return Ok(report);
                }
                Some(Halt::OutOfTime) | None => return Ok(report),
            }
        }
    });
    failure.take().map_or(report, Err)
}

/// The report means nothing if the steps are halted afterwards for another reason than time.
fn search_custom(context: &Context, objects: &[Object<u32>], steps: &Mutex<Steps>) -> Report {
    let decisions = rounds::decide_all(objects.len(), context.tracker, &|number, count| {
        let mut space = CustomStates::new(steps, &objects[number].ops);
        let decision = decide_by_search(
            context,
            &mut space,
            |space, operations, meter| {
                search::search_or_suspect::<dyn StateSpace>(space, operations, meter)
            },
            &objects[number].operations,
            count,
        );
        if space.is_halted() {
            return Err(Exhausted::Time);
        }
        decision
    });
    let keys: Vec<ValueId> = objects.iter().map(|object| object.key).collect();
    let build = |context: &Context| {
        report::build(context, &keys, &decisions, &|number, _| {
            let space = CustomStates::new(steps, &objects[number].ops);
            (Box::new(space), objects[number].operations.clone())
        })
    };
    custom::lock(steps).grant_time(context);
    let is_sound = || custom::lock(steps).halt.is_none();
    if let Some(report) = is_sound().then(|| build(context)).filter(|_| is_sound()) {
        return report;
    }
    // The explanation may rest on steps that were never computed.
    let options = &Options {
        explain: false,
        ..context.options.clone()
    };
    build(&Context {
        options,
        ..*context
    })
}

fn check<M: Specification>(
    model: &M,
    fast_path: Option<&dyn FastPath<M::Op>>,
    context: &Context,
) -> Result<Report, DecodeError> {
    let tracker = context.tracker;
    let objects = decode::decode(model, fast_path, context)?;
    let decide = |operations: &[TimedOp], ops: &[M::Op], meter: &mut Meter<'_>| match fast_path {
        Some(fast_path) => fast_path::decide(model, fast_path, operations, ops, meter),
        None => Err(NoOrder::Undecided),
    };
    let decisions = rounds::decide_all(objects.len(), tracker, &|number, steps| {
        let (operations, ops) = (&objects[number].operations, &objects[number].ops);
        if steps == FIRST_STEPS {
            match decide(operations, ops, &mut Meter::new(tracker, u64::MAX)) {
                Ok(order) => return Ok(Decision::Valid(Some(order))),
                Err(NoOrder::Invalid(evidence)) => return Ok(Decision::Invalid(evidence)),
                Err(NoOrder::Undecided) => {}
            }
        }
        let mut space = NumberedStates::new(model, ops.as_slice());
        let has_open_updates = || {
            operations
                .iter()
                .any(|it| it.is_open() && space.effect(it.class) == Effect::Updates)
        };
        // An exact search that ends in the first round is not worth a second one.
        if steps > FIRST_STEPS
            && has_open_updates()
            && let Some(order) = search::search_hastily::<dyn StateSpace>(
                &mut space,
                operations,
                &mut Meter::new(tracker, steps.saturating_mul(HASTY_STEPS_FACTOR)),
            )
        {
            return Ok(Decision::Valid(Some(order)));
        }
        decide_by_search(
            context,
            &mut space,
            |space, operations, meter| {
                search::search_or_suspect::<dyn StateSpace>(space, operations, meter)
            },
            operations,
            steps,
        )
    });
    let decide_quickly = |operations: &[TimedOp], ops: &[M::Op], meter: &mut Meter<'_>| {
        fast_path::is_valid(&decide(operations, ops, meter))
    };
    let keys: Vec<ValueId> = objects.iter().map(|object| object.key).collect();
    let report = report::build(context, &keys, &decisions, &|number, elements| {
        let object = &objects[number];
        let space = match fast_path {
            Some(fast_path) if !elements.is_empty() => {
                let ops = object.ops.iter().map(|op| fast_path.reduce(op, elements));
                NumberedStates::new(model, ops.collect::<Vec<_>>())
            }
            _ => NumberedStates::new(model, object.ops.as_slice()).decided_by(&decide_quickly),
        };
        (Box::new(space), object.operations.clone())
    });
    Ok(report)
}

fn decide_by_search<S: StateSpace>(
    context: &Context,
    space: &mut S,
    search: fn(&mut S, &[TimedOp], &mut Meter<'_>) -> Result<Answer, Unfinished>,
    operations: &[TimedOp],
    steps: u64,
) -> Result<Decision, Exhausted> {
    /// Each of the other methods gets this fraction of the steps.
    const SHARE: u64 = 8;
    let (history, tracker) = (context.history, context.tracker);
    if steps == FIRST_STEPS
        && let Some(order) = revision_order::linearization(history, space, operations)
    {
        return Ok(Decision::Valid(Some(order)));
    }

    let answer = match search(space, operations, &mut Meter::new(tracker, steps)) {
        Ok(answer) => answer,
        Err(Unfinished {
            cause: Exhausted::Steps,
            suspect,
        }) => {
            // A user's model has its own kind of proof.
            if let Some(suspect) = suspect.filter(|_| !space.is_custom())
                && let mut meter = Meter::new(tracker, steps / SHARE)
                && let Some(proof) = LocalProof::find(space, operations, suspect, &mut meter)
            {
                return Ok(Decision::Invalid(Evidence::Local(proof)));
            }
            frontier::search(space, operations, &mut Meter::new(tracker, steps / SHARE))?
        }
        Err(unfinished) => return Err(unfinished.cause),
    };
    Ok(match answer {
        Answer::Linearizable(order) => Decision::Valid(Some(order)),
        Answer::Stuck(at) => Decision::Invalid(Evidence::Near(vec![at])),
    })
}
