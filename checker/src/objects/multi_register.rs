//! Several registers that are read and written together: `txn [[f, key, value], …]`.

use std::collections::BTreeMap;

use serde_json::Value;

use super::{Effect, Observed, Specification};
use crate::history::Outcome;

pub(crate) struct MultiRegister {
    /// Initial values, by the JSON text of their keys.
    pub(crate) initial: BTreeMap<String, Value>,
    /// The initial value of all other registers.
    pub(crate) other_initial: Value,
}

impl MultiRegister {
    fn initial_value(&self, key: &str) -> &Value {
        self.initial.get(key).unwrap_or(&self.other_initial)
    }
}

/// The steps of a transaction, in order.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Txn(Vec<Step>);

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Step {
    writes: bool,
    key: String,
    value: Value,
}

impl Specification for MultiRegister {
    /// The registers that do not have the initial value.
    type State = BTreeMap<String, Value>;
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
                    key: key.to_string(),
                    value: value.clone(),
                });
            }
        }
        Ok((!txn.is_empty()).then_some(Txn(txn)))
    }

    fn apply(&self, state: &mut Self::State, txn: &Txn) -> bool {
        for Step { writes, key, value } in &txn.0 {
            if !writes {
                if state.get(key).unwrap_or_else(|| self.initial_value(key)) != value {
                    return false;
                }
            } else if value == self.initial_value(key) {
                state.remove(key);
            } else {
                state.insert(key.clone(), value.clone());
            }
        }
        true
    }

    fn heap_bytes(&self, state: &Self::State) -> usize {
        state.keys().map(|key| 96 + key.len()).sum()
    }

    fn show(&self, state: &Self::State) -> Value {
        let name = |key: &String| serde_json::from_str(key).unwrap_or_else(|_| key.clone());
        let registers = state.iter().map(|(key, value)| (name(key), value.clone()));
        registers.collect()
    }

    fn effect(&self, txn: &Txn) -> Effect {
        if txn.0.iter().any(|step| step.writes) {
            Effect::Updates
        } else {
            Effect::Observes
        }
    }
}
