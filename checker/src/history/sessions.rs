//! Recordings of which only the sessions are known: transactions in the order of their clients,
//! without times.
//!
//! These formats assume that every key holds 0 at first. A read of 0 that nobody wrote is read as
//! null, the initial value of the transaction models.

use hashbrown::HashSet;
use serde_json::{Value, json};

use super::columns::History;
use super::fields;
use super::op::{Op, Type};

pub(super) struct Transaction {
    pub(super) session: u32,
    pub(super) is_committed: bool,
    pub(super) steps: Vec<Step>,
}

#[derive(Clone)]
pub(super) struct Step {
    pub(super) is_write: bool,
    pub(super) key: Value,
    pub(super) value: Value,
}

/// A history of transactions, each session in its order.
pub(super) fn history(transactions: Vec<Transaction>) -> History {
    let is_zero = |step: &&Step| step.value.as_i64() == Some(0);
    let steps = transactions.iter().flat_map(|it| &it.steps);
    let writes_of_zero = steps.filter(|step| step.is_write).filter(is_zero);
    let written: HashSet<String> = writes_of_zero.map(|step| step.key.to_string()).collect();
    let mut history = History::new();
    for transaction in transactions {
        let steps = transaction.steps.iter().map(|step| {
            let is_initial =
                !step.is_write && is_zero(&step) && !written.contains(&step.key.to_string());
            let value = if is_initial {
                &Value::Null
            } else {
                &step.value
            };
            json!([if step.is_write { "w" } else { "r" }, step.key, value])
        });
        let steps = Value::Array(steps.collect());
        let end = if transaction.is_committed {
            Type::Ok
        } else {
            Type::Fail
        };
        for (type_, value) in [(Type::Invoke, fields::as_invoked(&steps)), (end, steps)] {
            let row = history.len() as u64;
            history.push(&Op {
                index: row,
                time: row,
                ..Op::new(transaction.session, type_, "txn", value)
            });
        }
    }
    history.set_without_real_time();
    history
}
