//! Recordings that consist of sessions: transactions in the order of their clients,
//! without times.
//!
//! These formats assume that every key holds 0 at first. A read of 0 that nobody wrote is read as
//! null, the initial value of the transaction models.

use hashbrown::HashSet;
use serde_json::Value;

use super::fields;
use crate::history::{History, Op, Type};

pub(super) struct Transaction {
    pub(super) session: u32,
    pub(super) is_committed: bool,
    /// Each is `["r", key, value]` or `["w", key, value]`.
    pub(super) steps: Vec<[Value; 3]>,
}

/// A history of transactions, each session in its order.
pub(super) fn history(transactions: Vec<Transaction>) -> History {
    let steps = transactions.iter().flat_map(|it| &it.steps);
    let writes_of_zero = steps.filter(|step| step[0] == "w" && step[2] == 0);
    let written: HashSet<String> = writes_of_zero.map(|step| step[1].to_string()).collect();
    let mut history = History::new();
    for mut transaction in transactions {
        for step in &mut transaction.steps {
            if step[2] == 0 && !written.contains(&step[1].to_string()) {
                step[2] = Value::Null;
            }
        }
        let steps = Value::from(transaction.steps);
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
