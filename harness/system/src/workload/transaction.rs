//! Transactions of reads and appends, or of reads and writes.
//!
//! A list shows the order of its appends. A register does not show the order of its writes, so a
//! transaction reads a register before writing it. The history then contains the overwritten value.
//!
//! All processes share the keys in use. After some writes, a key is replaced by a new one and never
//! used again. Some bugs need the first write of a key, and others a long chain of versions, so the
//! number of writes varies from key to key.

use rand::RngExt;
use rand_chacha::ChaCha8Rng;
use serde_json::{Value, json};

use super::answer::{Format, is_list, is_number_or_null};
use super::final_read::FinalRead;
use super::shared::{Rotation, Shared};
use super::{GeneratorContext, Workload};
use crate::generator::{Generator, Invocation, Keys, Unique};

const TRANSACTIONS: Workload = Workload {
    keys: 10,
    has_transactions: true,
    settings: &["writes_per_key"],
    trial: |context| {
        Some(Invocation::new(
            "txn",
            json!([["r", context.unused_key(), null]]),
        ))
    },
    final_reads: Some(("txn", final_reads)),
    ..Workload::DEFAULT
};

pub(super) const APPEND: Workload = Workload {
    name: "append",
    about: "Transactions that append to lists and read them. They must be strictly serializable.",
    model: "list-append",
    initial: "empty",
    operations: &[("txn", 1, Some(LISTS))],
    generator: |context| Box::new(Transactions::new(context, "append")),
    ..TRANSACTIONS
};

pub(super) const READ_WRITE: Workload = Workload {
    name: "rw-transactions",
    about: "Transactions that write and read registers. They must be strictly serializable.",
    model: "rw-register",
    initial: "null",
    operations: &[("txn", 1, Some(REGISTERS))],
    generator: |context| Box::new(Transactions::new(context, "w")),
    ..TRANSACTIONS
};

const LISTS: Format = Format {
    text: "the transaction that was sent, with a list of numbers or null in each read",
    example: r#"[["r", "k0", [2, 5]], ["append", "k1", 1]]"#,
    accepts: |sent, answer| is_transaction(sent, answer, is_list),
};

const REGISTERS: Format = Format {
    text: "the transaction that was sent, with a number or null in each read",
    example: r#"[["r", "k0", 2], ["w", "k0", 1]]"#,
    accepts: |sent, answer| is_transaction(sent, answer, is_number_or_null),
};

/// True if the answer has the steps of the transaction that was sent, with results in its reads.
pub(super) fn is_transaction(
    sent: &Invocation,
    answer: &Value,
    is_result: fn(&Value) -> bool,
) -> bool {
    let (Some(sent), Some(answer)) = (sent.value.as_array(), answer.as_array()) else {
        return false;
    };
    let is_step = |(sent, answer): (&Value, &Value)| {
        let same = sent[0] == answer[0] && sent[1] == answer[1];
        let result = answer.get(2);
        same && match sent[0].as_str() {
            Some("r") => result.is_some_and(is_result) || sent == answer,
            Some("rp") => result
                .and_then(Value::as_object)
                .is_some_and(|rows| rows.values().all(is_result)),
            _ => sent == answer,
        }
    };
    sent.len() == answer.len() && sent.iter().zip(answer).all(is_step)
}

#[derive(Debug)]
struct Transactions {
    write: &'static str,
    random: ChaCha8Rng,
    values: Unique,
    /// Chooses among the keys in use, and names keys.
    keys: Keys,
    rotation: Rotation,
    shared: Shared,
    length_max: usize,
}

impl Transactions {
    fn new(context: GeneratorContext<'_>, write: &'static str) -> Transactions {
        Transactions {
            write,
            random: context.random(),
            values: Unique::new(context.slot),
            keys: context.keys(),
            rotation: rotation(context),
            shared: context.shared.clone(),
            length_max: context.load.transaction_length,
        }
    }
}

pub(super) fn rotation(context: GeneratorContext<'_>) -> Rotation {
    Rotation {
        width: context.key_count(),
        writes: context.load.writes_per_key.unwrap_or_default().bounds(),
        seed: context.seed,
    }
}

/// Reads of all keys that were ever in use, the newest first. Without these, the loss of a replaced
/// key would go unnoticed.
fn final_reads(context: GeneratorContext<'_>) -> Vec<FinalRead> {
    let (keys, used) = (context.keys(), context.shared.used_keys(rotation(context)));
    let read = |some: &[usize]| {
        let steps = some.iter().map(|&key| json!(["r", *keys.name(key), null]));
        FinalRead::once(Invocation::new("txn", steps.collect::<Value>()))
    };
    used.rchunks(context.load.transaction_length)
        .map(read)
        .collect()
}

impl Generator for Transactions {
    fn next(&mut self) -> Option<Invocation> {
        let length = self.random.random_range(1..=self.length_max);
        let mut operations: Vec<Value> = Vec::with_capacity(length + 1);
        while operations.len() < length {
            let lane = self.keys.choose(&mut self.random);
            let is_write = self.random.random_bool(0.5);
            let key = self
                .keys
                .name(self.shared.key(self.rotation, lane, is_write));
            let is_new = || operations.iter().all(|before| before[1] != *key);
            if !is_write || (self.write == "w" && is_new()) {
                operations.push(json!(["r", *key, null]));
            }
            if is_write {
                operations.push(json!([self.write, *key, self.values.take()]));
            }
        }
        Some(Invocation::new("txn", operations))
    }
}
