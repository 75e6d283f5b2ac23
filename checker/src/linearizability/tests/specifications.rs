//! Generates operations of each kind of object, with answers that are right in a given state.

use std::cell::Cell;

use rand::RngExt;
use rand::rngs::StdRng;
use serde_json::{Value, json};

use super::random::Generator;
use crate::objects::counter::{Counter, CounterOp};
use crate::objects::elements::Elements;
use crate::objects::kv::{Kv, KvOp};
use crate::objects::lock::{Lease, LeaseOp, Lock, LockOp};
use crate::objects::log::{Log, LogOp};
use crate::objects::queue::{Discipline, Queue, QueueOp, Taken};
use crate::objects::set::{Set, SetOp};

/// The values that are written: each only once, or a few again and again.
pub(super) enum Values {
    Unique(Cell<u32>),
    Few(u32),
}

impl Values {
    const MAX: u32 = 10_007;

    pub(super) fn unique() -> Self {
        Values::Unique(Cell::new(0))
    }

    fn next(&self, rng: &mut StdRng) -> u32 {
        match self {
            Values::Unique(count) => {
                count.set((count.get() + 1) % Self::MAX);
                // Not in order, for priority queues. The factors are coprime.
                count.get() * 7919 % Self::MAX
            }
            Values::Few(few) => rng.random_range(0..*few),
        }
    }

    /// The numbers of all values are the values themselves.
    pub(super) fn elements() -> Elements {
        let elements = Elements::default();
        let values: Vec<Value> = (0..Self::MAX).map(Value::from).collect();
        elements.numbers(&values);
        elements
    }
}

pub(super) fn queue(discipline: Discipline, values: Values) -> Generator<Queue> {
    Box::new(move |rng, state, is_unknown| {
        if rng.random_bool(0.5) {
            return Some(QueueOp::Put(json!(values.next(rng))));
        }
        let first = match discipline {
            Discipline::Stack => state.back(),
            Discipline::Queue | Discipline::Priority => state.front(),
        };
        Some(QueueOp::Take(match first {
            _ if is_unknown => Taken::Unknown,
            Some(first) => Taken::Element(first.clone()),
            None => Taken::Nothing,
        }))
    })
}

/// The operations of a set besides `add` and `contains`.
#[derive(Clone, Copy, Debug)]
pub(super) struct SetKind {
    pub(super) is_read: bool,
    pub(super) has_removals: bool,
}

pub(super) fn set(kind: SetKind, members: u32) -> Generator<Set> {
    Box::new(move |rng, state, is_unknown| {
        let member = rng.random_range(0..members);
        let is_member = state.contains(&member);
        let answers = !is_unknown && rng.random_bool(0.5);
        match rng.random_range(0..10) {
            0..4 => Some(SetOp::Add(member, answers.then_some(!is_member))),
            4..6 if kind.has_removals => Some(SetOp::Remove(member, answers.then_some(is_member))),
            _ if is_unknown => None,
            6..9 if kind.is_read => Some(SetOp::Read(state.iter().copied().collect())),
            _ => Some(SetOp::Contains(member, is_member)),
        }
    })
}

pub(super) fn log(values: Values) -> Generator<Log> {
    Box::new(move |rng, state, is_unknown| {
        if rng.random_bool(0.5) {
            let answers = !is_unknown && rng.random_bool(0.5);
            let offset = answers.then_some(state.len() as u64);
            return Some(LogOp::Append(values.next(rng), offset));
        }
        (!is_unknown).then(|| LogOp::Read(state.as_slice().into()))
    })
}

pub(super) fn kv(values: Values) -> Generator<Kv> {
    Box::new(move |rng, state, is_unknown| {
        let value = values.next(rng);
        let text = match values {
            Values::Unique(_) => format!("{value};"),
            Values::Few(_) => ["x", "y", "z"][value as usize % 3].to_owned(),
        };
        match rng.random_range(0..12) {
            0 => Some(KvOp::Put(text)),
            1..6 => Some(KvOp::Append(text)),
            _ => (!is_unknown).then(|| KvOp::Get(state.clone())),
        }
    })
}

pub(super) fn counter(amounts: &'static [i64]) -> Generator<Counter> {
    Box::new(move |rng, state, is_unknown| {
        let value = i64::try_from(*state).expect("the amounts are small");
        let amount = amounts[rng.random_range(0..amounts.len())];
        match rng.random_range(0..3) {
            0 => (!is_unknown).then_some(CounterOp::Read(value)),
            1 if !is_unknown => Some(CounterOp::Add(amount, Some(value + amount))),
            _ => Some(CounterOp::Add(amount, None)),
        }
    })
}

pub(super) fn lease() -> Generator<Lease> {
    Box::new(|rng, latest, is_unknown| match *latest {
        _ if is_unknown => None,
        Some(token) if rng.random_bool(0.5) => Some(LeaseOp::Use(token)),
        _ => Some(LeaseOp::Acquire(
            latest.unwrap_or(0) + rng.random_range(1..3),
        )),
    })
}

/// Without owners, it is a mutex.
pub(super) fn lock(owners: u32) -> Generator<Lock> {
    Box::new(move |rng, holder, is_unknown| {
        let owner = (owners > 0).then(|| rng.random_range(0..owners).to_string());
        let (acquires, owner, is_refused) = match holder {
            Some(holder) if rng.random_bool(0.8) => (false, holder.clone(), false),
            None if rng.random_bool(0.9) => (true, owner, false),
            _ => (holder.as_ref() == Some(&owner), owner, true),
        };
        let op = LockOp {
            acquires,
            is_refused,
            owner,
        };
        (!is_refused || !is_unknown).then_some(op)
    })
}
