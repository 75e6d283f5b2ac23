//! Transactions of reads and appends, or of reads and writes.
//!
//! A list shows the order of its appends. A register does not show the order of its writes, so a
//! transaction reads a register before writing it. The history then contains the overwritten value.
//!
//! Keys are replaced over time: all processes use a key for a while and then never again. This
//! keeps lists short. Each process advances by its own operation count, independent of the others.

use rand::RngExt;
use rand_chacha::ChaCha8Rng;
use serde_json::{Value, json};

use super::answer::{Format, is_list, is_number_or_null};
use super::{GeneratorContext, Workload};
use crate::generator::{Generator, Invocation, Unique};

/// The number of transactions, over all processes, after which a key is replaced.
const TRANSACTIONS_PER_KEY: u64 = 100;

pub(super) const APPEND: Workload = Workload {
    name: "append",
    model: "list-append",
    keys: 10,
    initial: "empty",
    operations: &[("txn", 1, Some(LISTS))],
    generator: |context| Box::new(Transactions::new(context, "append")),
};

pub(super) const READ_WRITE: Workload = Workload {
    name: "rw-transactions",
    model: "rw-register",
    keys: 10,
    initial: "null",
    operations: &[("txn", 1, Some(REGISTERS))],
    generator: |context| Box::new(Transactions::new(context, "w")),
};

const LISTS: Format = Format {
    text: "the transaction that was sent, with a list of numbers or null in each read",
    example: r#"[["append", "k1", 5], ["r", "k1", [2, 5]]]"#,
    accepts: |sent, answer| is_transaction(sent, answer, is_list),
};

const REGISTERS: Format = Format {
    text: "the transaction that was sent, with a number or null in each read",
    example: r#"[["r", "k0", 2], ["w", "k0", 3]]"#,
    accepts: |sent, answer| is_transaction(sent, answer, is_number_or_null),
};

/// True if the answer has the steps of the transaction that was sent, with results in its reads.
fn is_transaction(sent: &Invocation, answer: &Value, is_result: fn(&Value) -> bool) -> bool {
    let (Some(sent), Some(answer)) = (sent.value.as_array(), answer.as_array()) else {
        return false;
    };
    let is_step = |(sent, answer): (&Value, &Value)| {
        let same = sent[0] == answer[0] && sent[1] == answer[1];
        same && (sent == answer || sent[0] == "r" && answer.get(2).is_some_and(is_result))
    };
    sent.len() == answer.len() && sent.iter().zip(answer).all(is_step)
}

#[derive(Debug)]
struct Transactions {
    write: &'static str,
    random: ChaCha8Rng,
    values: Unique,
    prefix: String,
    /// The number of keys in use at a time.
    width: u64,
    length_max: usize,
    processes: u64,
    count: u64,
}

impl Transactions {
    fn new(context: GeneratorContext<'_>, write: &'static str) -> Transactions {
        Transactions {
            write,
            random: context.random(),
            values: Unique::new(context.slot),
            prefix: context.prefix(),
            width: context.key_count() as u64,
            length_max: context.load.transaction_length,
            processes: context.slot.of as u64,
            count: 0,
        }
    }
}

/// A read of each key that was ever in use, the newest first. Without these, the loss of a replaced key
/// would go unnoticed.
pub(super) fn final_reads(context: GeneratorContext<'_>, invoked: u64) -> Vec<Invocation> {
    let (slot, prefix) = (context.slot, context.prefix());
    let keys = (invoked * slot.of as u64 / TRANSACTIONS_PER_KEY) as usize + context.key_count();
    let read = |key| json!([["r", format!("{prefix}{key}"), null]]);
    (0..keys)
        .rev()
        .map(|key| Invocation::new("txn", read(key)))
        .collect()
}

impl Generator for Transactions {
    fn next(&mut self) -> Option<Invocation> {
        let oldest = self.count * self.processes / TRANSACTIONS_PER_KEY;
        self.count += 1;
        let length = self.random.random_range(1..=self.length_max);
        let mut operations: Vec<Value> = Vec::with_capacity(length + 1);
        while operations.len() < length {
            let key = oldest + self.random.random_range(0..self.width);
            let key = format!("{}{key}", self.prefix);
            if self.random.random_bool(0.5) {
                operations.push(json!(["r", key, null]));
                continue;
            }
            if self.write == "w" && operations.iter().all(|before| before[1] != *key) {
                operations.push(json!(["r", key, null]));
            }
            operations.push(json!([self.write, key, self.values.take()]));
        }
        Some(Invocation::new("txn", operations))
    }
}
