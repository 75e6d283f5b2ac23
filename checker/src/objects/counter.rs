//! A counter: `add n`, `inc` and `dec`; `add-and-get n` and `read` return its value.

use serde_json::Value;

use super::{Effect, Observed, Specification};
use crate::history::Outcome;
use crate::integer;

pub(crate) struct Counter {
    pub(crate) initial: i64,
}

/// The amount that an operation adds. None if operations of this name do not add.
pub(crate) fn added(f: &str, argument: &Value) -> Option<Result<i64, String>> {
    let sign = match f {
        "add" | "inc" | "increment" | "add-and-get" => 1,
        "dec" | "decrement" => -1,
        _ => return None,
    };
    let amount = match argument {
        Value::Null => Some(1),
        value => value.as_i64(),
    };
    let amount = amount.and_then(|it| it.checked_mul(sign));
    Some(amount.ok_or_else(|| format!("{f} of an integer of 64 bits")))
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) enum CounterOp {
    /// With the new value, if it was returned.
    Add(i64, Option<i64>),
    Read(i64),
}

impl CounterOp {
    /// The amount that this adds. 0 for a read.
    pub(crate) fn amount(&self) -> i128 {
        match *self {
            CounterOp::Add(amount, _) => amount.into(),
            CounterOp::Read(_) => 0,
        }
    }

    /// The counter's value after the operation, if it was returned.
    pub(crate) fn answer(&self) -> Option<i128> {
        match *self {
            CounterOp::Add(_, answer) => answer.map(i128::from),
            CounterOp::Read(value) => Some(value.into()),
        }
    }
}

impl Specification for Counter {
    /// Wider than an amount, so that intermediate values never overflow.
    type State = i128;
    type Op = CounterOp;

    fn initial(&self) -> i128 {
        self.initial.into()
    }

    fn decode(&self, call: &Observed<'_>) -> Result<Option<CounterOp>, String> {
        let amount = match call.f {
            "read" if call.outcome == Outcome::Ok => {
                let value = call.answer.as_i64().ok_or("read with an integer")?;
                return Ok(Some(CounterOp::Read(value)));
            }
            "read" => return Ok(None),
            f => added(f, &call.argument)
                .unwrap_or_else(|| Err("one of add, inc, dec, add-and-get, read".into()))?,
        };
        // Many clients answer an add with its argument, so only add-and-get returns the new value.
        let answer = match (call.f, call.outcome) {
            ("add-and-get", Outcome::Ok) => {
                Some(call.answer.as_i64().ok_or("add-and-get with an integer")?)
            }
            _ => None,
        };
        Ok((call.outcome != Outcome::Fail).then_some(CounterOp::Add(amount, answer)))
    }

    fn apply(&self, state: &mut i128, op: &CounterOp) -> bool {
        *state += op.amount();
        op.answer().is_none_or(|answer| answer == *state)
    }

    fn only_advances(&self, op: &CounterOp) -> bool {
        op.amount() >= 0
    }

    fn is_too_late(&self, state: &i128, op: &CounterOp) -> bool {
        op.answer()
            .is_some_and(|answer| answer < state + op.amount())
    }

    fn anomaly(&self, _op: &CounterOp) -> Option<&'static str> {
        Some("lost-update")
    }

    fn heap_bytes(&self, _state: &i128) -> usize {
        0
    }

    fn show(&self, state: &i128) -> Value {
        integer::to_json(*state)
    }

    fn effect(&self, op: &CounterOp) -> Effect {
        match op {
            CounterOp::Read(_) => Effect::Observes,
            CounterOp::Add(..) => Effect::Updates,
        }
    }
}
