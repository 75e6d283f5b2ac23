//! A set: `add v`, `remove v`, `contains v` returns a boolean, `read` returns all members.

use std::collections::BTreeSet;
use std::sync::Arc;

use serde_json::Value;

use super::elements::Elements;
use super::{Effect, Observed, Specification};
use crate::history::Outcome;
use crate::sort::Sort;

#[derive(Debug, Default)]
pub(crate) struct Set {
    pub(crate) members: Elements,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) enum SetOp {
    /// The flag is the answer, if any: true if the set changed.
    Add(u32, Option<bool>),
    /// With the same flag as `Add`.
    Remove(u32, Option<bool>),
    Contains(u32, bool),
    /// The members, sorted.
    Read(Arc<[u32]>),
}

impl Set {
    /// A read that returned these members.
    pub(crate) fn read(members: &mut [u32]) -> SetOp {
        members.sort_unstable();
        SetOp::Read((&*members).into())
    }
}

impl Specification for Set {
    type State = BTreeSet<u32>;
    type Op = SetOp;

    fn initial(&self) -> Self::State {
        BTreeSet::new()
    }

    fn decode(&self, call: &Observed<'_>) -> Result<Option<SetOp>, String> {
        let member = || self.members.number(&call.argument);
        let changed = || match call.outcome {
            Outcome::Ok if !call.is_echo() => call.answer.as_bool(),
            _ => None,
        };
        match (call.f, call.outcome) {
            (_, Outcome::Fail) | ("read" | "contains", Outcome::Info) => Ok(None),
            ("add", _) => Ok(Some(SetOp::Add(member(), changed()))),
            ("remove", _) => Ok(Some(SetOp::Remove(member(), changed()))),
            ("contains", Outcome::Ok) => {
                let is_member = call.answer.as_bool().ok_or("contains with true or false")?;
                Ok(Some(SetOp::Contains(member(), is_member)))
            }
            ("read", Outcome::Ok) => {
                let items = call.answer.as_array().ok_or("read with a list")?;
                Ok(Some(Set::read(&mut self.members.numbers(items))))
            }
            _ => Err("one of add, remove, contains, read".into()),
        }
    }

    fn apply(&self, state: &mut Self::State, op: &SetOp) -> bool {
        match op {
            SetOp::Add(member, answer) => {
                let changed = state.insert(*member);
                answer.is_none_or(|it| it == changed)
            }
            SetOp::Remove(member, answer) => {
                let changed = state.remove(member);
                answer.is_none_or(|it| it == changed)
            }
            SetOp::Contains(member, answer) => state.contains(member) == *answer,
            SetOp::Read(members) => state.len() == members.len() && state.iter().eq(members.iter()),
        }
    }

    fn heap_bytes(&self, state: &Self::State) -> usize {
        // A number and its share of tree nodes, which are at least half full.
        state.len() * 12
    }

    fn show(&self, state: &Self::State) -> Value {
        let mut members: Vec<Value> = state.iter().map(|&it| self.members.value(it)).collect();
        members.order_by(Value::to_string);
        members.into()
    }

    fn effect(&self, op: &SetOp) -> Effect {
        match op {
            SetOp::Contains(..) | SetOp::Read(_) => Effect::Observes,
            _ => Effect::Updates,
        }
    }
}
