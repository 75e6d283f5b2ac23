//! Several registers that are read and written together: `txn [[f, key, value], …]`.

use std::collections::BTreeMap;

use serde_json::{Map, Value};

use super::elements::Elements;
use super::{Effect, Observed, Specification};
use crate::history::{Outcome, name};

#[derive(Default)]
pub(crate) struct MultiRegister {
    pub(crate) keys: Elements,
    /// Initial values, by the numbers of their keys.
    pub(crate) initial: BTreeMap<u32, Value>,
    /// The initial value of all other registers.
    pub(crate) other_initial: Value,
}

impl MultiRegister {
    fn initial_value(&self, key: u32) -> &Value {
        self.initial.get(&key).unwrap_or(&self.other_initial)
    }
}

/// The steps of a transaction, in order.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Txn(Vec<Step>);

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Step {
    writes: bool,
    key: u32,
    value: Value,
}

impl Specification for MultiRegister {
    /// The registers that do not have the initial value.
    type State = BTreeMap<u32, Value>;
    type Op = Txn;

    fn initial(&self) -> Self::State {
        BTreeMap::new()
    }

    fn decode(&self, call: &Observed<'_>) -> Result<Option<Txn>, String> {
        let steps = match call.outcome {
            Outcome::Fail => return Ok(None),
            Outcome::Info => &call.argument,
            Outcome::Ok => &call.answer,
        };
        let expected = || "a list of [read|write, key, value]".to_owned();
        let mut txn = Vec::new();
        for step in steps.as_array().ok_or_else(expected)? {
            let [f, key, value] = step.as_array().ok_or_else(expected)?.as_slice() else {
                return Err(expected());
            };
            let writes = match f.as_str() {
                Some("read" | "r") => false,
                Some("write" | "w") => true,
                _ => return Err(expected()),
            };
            // Without a completion it is not known what was read.
            if writes || call.outcome == Outcome::Ok {
                txn.push(Step {
                    writes,
                    key: self.keys.number(key),
                    value: value.clone(),
                });
            }
        }
        Ok((!txn.is_empty()).then_some(Txn(txn)))
    }

    fn apply(&self, state: &mut Self::State, txn: &Txn) -> bool {
        for Step { writes, key, value } in &txn.0 {
            if !writes {
                if state.get(key).unwrap_or_else(|| self.initial_value(*key)) != value {
                    return false;
                }
            } else if value == self.initial_value(*key) {
                state.remove(key);
            } else {
                state.insert(*key, value.clone());
            }
        }
        true
    }

    fn heap_bytes(&self, state: &Self::State) -> usize {
        state.len() * 96
    }

    fn show(&self, state: &Self::State) -> Value {
        let show = |label: fn(Value) -> String| -> Map<String, Value> {
            let labels = state.keys().map(|&key| label(self.keys.value(key)));
            labels.zip(state.values().cloned()).collect()
        };
        let plain = show(name);
        if plain.len() == state.len() {
            return plain.into();
        }
        // Keys such as 1 and "1" differ only by their quotes.
        show(|key| key.to_string()).into()
    }

    fn effect(&self, txn: &Txn) -> Effect {
        if txn.0.iter().any(|step| step.writes) {
            Effect::Updates
        } else {
            Effect::Observes
        }
    }
}
