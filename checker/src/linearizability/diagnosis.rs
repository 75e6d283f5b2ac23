//! Gives a violation of linearizability the name that the field uses for it.
//!
//! The name is derived from the proof. If no name is certain, it is just "not linearizable".
//!
//! A stale read of a register is a *lost write* if the write was acknowledged, nothing sees it again,
//! and the old value is read at least twice and never after a newer one. That value must come from most
//! nodes, or be the last one seen and come from more than one. Without nodes, it must come from most
//! readers or be the last one seen.

use hashbrown::{HashMap, HashSet};
use serde_json::Value;

use super::described::Described;
use super::state_space::{StateSpace, TimedOp};
use crate::glossary::{LOST_WRITE, NOT_LINEARIZABLE, STALE_READ};
use crate::history::{Call, Calls, History, Outcome};
use crate::objects::Effect;
use crate::objects::kv::text;
use crate::objects::register::Action;

/// A legal order of some operations that cannot be continued.
pub(super) struct DeadEnd {
    pub(super) order: Vec<u32>,
    pub(super) state: u32,
    /// The operation that must take effect next, and cannot.
    pub(super) stuck: u32,
}

/// The kind of a violation.
pub(super) struct Diagnosis {
    /// A name of the [`glossary`](crate::glossary).
    pub(super) name: &'static str,
    /// The cause in one sentence.
    pub(super) sentence: String,
    /// The number of such violations on the key, if they can be counted.
    pub(super) count: Option<u64>,
    /// For a stale read: the write that it missed, and the read, by their positions in the proof.
    pub(super) missed: Option<[u32; 2]>,
}

impl Diagnosis {
    pub(super) fn new(name: &'static str, sentence: impl Into<String>) -> Self {
        Diagnosis {
            name,
            sentence: sentence.into(),
            count: None,
            missed: None,
        }
    }

    pub(super) fn general() -> Self {
        Self::new(NOT_LINEARIZABLE, "no order of its operations is legal")
    }
}

/// Blames the operation at which the longest orders get stuck, if they agree on one.
pub(super) fn of_orders(
    space: &mut dyn StateSpace,
    operations: &[TimedOp],
    orders: &[DeadEnd],
    described: &[Described],
) -> Option<Diagnosis> {
    let longest = orders.first()?;
    let class_of = |number: u32| operations[number as usize].class;
    let class = class_of(longest.stuck);
    let is_read = space.effect(class) == Effect::Observes;
    let name = if is_read {
        Some(STALE_READ)
    } else {
        space.anomaly(class)
    };
    let mut rivals = orders
        .iter()
        .filter(|it| it.order.len() == longest.order.len());
    // Of two updates that exclude each other, either may be the second.
    if rivals.any(|it| {
        let other = class_of(it.stuck);
        it.stuck != longest.stuck && (is_read || space.anomaly(other) != name)
    }) {
        return None;
    }
    // The last operation before which the stuck one was possible.
    let (mut state, mut obstacle) = (space.initial(), None);
    for &number in &longest.order {
        if space.step(state, class).is_some() {
            obstacle = Some(number);
        }
        state = space.step(state, class_of(number))?;
    }
    let stuck = described[longest.stuck as usize].attributed();
    // An operation of unknown outcome may not have happened, so the next one of known outcome stands for it.
    let since = longest.order.iter().skip_while(|it| Some(**it) != obstacle);
    let witness = since
        .copied()
        .find(|it| described[*it as usize].has_known_outcome());
    let sentence = match witness.map(|it| described[it as usize].attributed()) {
        Some(other) if !is_read => format!("{stuck} succeeded in spite of {other}"),
        Some(write) if witness == obstacle => format!("{stuck} saw the state from before {write}"),
        Some(other) => format!("{stuck} saw an older state than {other}"),
        None => format!("no order of the operations allows {stuck}"),
    };
    Some(match (name, obstacle) {
        (Some(name), Some(obstacle)) => Diagnosis {
            missed: is_read.then_some([obstacle, longest.stuck]),
            ..Diagnosis::new(name, sentence)
        },
        // The proof for a custom object may leave out the operation that produced the state.
        (_, None) if is_read && operations.len() == 1 && !space.is_custom() => Diagnosis::new(
            "garbage-read",
            format!("{stuck} saw a state that no operation had produced"),
        ),
        _ => Diagnosis::new(
            NOT_LINEARIZABLE,
            format!("no order of the operations allows {stuck}"),
        ),
    })
}

/// A sound replica may be this far behind.
const LAG_NS_MAX: u64 = 1_000_000_000;
/// Smaller times are the numbers of the ops.
const CLOCK_NS_MIN: u64 = 10_000_000;

/// Decides whether the write that a stale read of a register missed is lost.
///
/// It was acknowledged before that read, and nothing sees it again, or any other write from back
/// then. That alone may also be a lagging replica, whose newer value was overwritten before anyone
/// looked. So the old value must be read again, and never after a newer one. And either it is the last
/// value that is seen, on more than one node, or most nodes return it. Without nodes, clients count.
/// If the history ends before the nodes had time to catch up, it proves no loss.
pub(super) fn is_lost_write(
    history: &History,
    space: &dyn StateSpace,
    operations: &[TimedOp],
    [write, read]: [TimedOp; 2],
) -> bool {
    let Some(actions) = actions(history, space, operations) else {
        return false;
    };
    let observed = |it: &TimedOp| actions[&it.class].observed().filter(|_| !it.is_open());
    let Some(old) = observed(&read).filter(|_| write.ret < read.invoke) else {
        return false;
    };
    let earlier = operations.iter().filter(|it| it.ret < read.invoke);
    let earlier = earlier.filter_map(|it| actions[&it.class].written());
    let earlier: HashSet<u32> = earlier.collect();
    let later = operations.iter().filter(|it| it.ret >= read.ret);
    let later = later.filter_map(|it| Some((it, observed(it)?)));
    let (stale, fresh): (Vec<_>, Vec<_>) = later.partition(|(_, value)| *value == old);
    let recovered = fresh.iter().map(|(it, _)| it.ret).min().unwrap_or(u32::MAX);
    if stale.len() < 2
        || stale.iter().any(|(it, _)| it.invoke > recovered)
        || fresh.iter().any(|(_, value)| earlier.contains(value))
    {
        return false;
    }
    let node = |it: &TimedOp| {
        let [invoke, ret] = [it.invoke, it.ret].map(|row| history.node(row as usize));
        invoke.or(ret)
    };
    let witness = |it: &TimedOp| node(it).ok_or(history.process_column()[it.invoke as usize]);
    let has_nodes = node(&read).is_some();
    let time_ns = |row: u32| history.row(row as usize).time;
    let last_ns = stale
        .iter()
        .map(|(it, _)| time_ns(it.invoke))
        .max()
        .unwrap_or(0);
    let waited_ns = last_ns.saturating_sub(time_ns(write.ret));
    if has_nodes && fresh.is_empty() && last_ns >= CLOCK_NS_MIN && waited_ns < LAG_NS_MAX {
        return false;
    }
    let agreeing: HashSet<_> = stale.iter().map(|(it, _)| witness(it)).collect();
    let all = operations
        .iter()
        .filter(|it| has_nodes || observed(it).is_some());
    let all: HashSet<_> = all.map(witness).collect();
    2 * agreeing.len() > all.len() || (fresh.is_empty() && (!has_nodes || agreeing.len() > 1))
}

/// By class: what an operation does to a register. None unless the object is one, as a string is that is only put and read.
fn actions(
    history: &History,
    space: &dyn StateSpace,
    operations: &[TimedOp],
) -> Option<HashMap<u32, Action>> {
    let mut numbers = HashMap::new();
    let mut number = |row: u32| {
        let next = numbers.len() as u32;
        *numbers
            .entry(text(
                &history.values().value(history.row(row as usize).value),
            ))
            .or_insert(next)
    };
    let mut actions = HashMap::new();
    for it in operations {
        if actions.contains_key(&it.class) {
            continue;
        }
        let action = match (space.access(it.class), history.row(it.invoke as usize).f) {
            (Some(action), _) => action,
            _ if space.is_custom() => return None,
            (_, "get" | "read") if !it.is_open() => Action::Read(number(it.ret)),
            (_, "put" | "write" | "delete") if space.effect(it.class) == Effect::Overwrites => {
                Action::Write(number(it.invoke))
            }
            _ => return None,
        };
        actions.insert(it.class, action);
    }
    Some(actions)
}

/// Decides whether a proof shows a lost write of a set or a log that only grows: one of its
/// acknowledged writes is missing from the last read. Counts all such writes.
pub(super) fn of_last_read(
    history: &History,
    calls: &Calls,
    by_key: bool,
    proof: &[Call],
) -> Option<(&'static str, u64)> {
    let row = |row: u32| history.row(row as usize);
    let key = row(proof.first()?.invoke).key;
    let on_key = || {
        let calls = calls.iter();
        calls.filter(move |it| !by_key || row(it.invoke).key == key)
    };
    let is_ok = |call: &&Call| call.outcome(history) == Outcome::Ok;
    let is_write = |call: &Call| matches!(row(call.invoke).f, "add" | "append");
    if on_key().any(|it| !is_write(it) && !matches!(row(it.invoke).f, "read" | "contains")) {
        return None;
    }
    let reads = on_key()
        .filter(is_ok)
        .filter(|it| row(it.invoke).f == "read");
    let last = reads.last()?;
    let value = |at: u32| history.values().value(row(at).value);
    let Value::Array(elements) = value(last.complete) else {
        return None;
    };
    let elements: HashSet<Value> = elements.into_iter().collect();
    let is_lost = |call: &&Call| {
        is_ok(call)
            && is_write(call)
            && call.complete < last.invoke
            && !elements.contains(&value(call.invoke))
    };
    proof.iter().find(is_lost)?;
    Some((LOST_WRITE, on_key().filter(is_lost).count() as u64))
}
