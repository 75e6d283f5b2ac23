//! Transactions that read ranges of rows, and insert, change and delete rows in them.
//!
//! Each key of the workload is a range: the rows whose names begin with `KEY/`. Ranges are replaced like
//! the keys of other [transactions](super::transaction), so they stay small.
//!
//! `scan-update` only inserts rows that nothing else writes. A write skew among these transactions
//! is therefore one through a predicate.

use rand::RngExt;
use rand_chacha::ChaCha8Rng;
use serde_json::{Value, json};

use super::Workload;
use super::answer::{Format, is_number_or_null};
use super::final_read::FinalRead;
use super::shared::{Rotation, Shared};
use super::transaction::{is_transaction, rotation};
use crate::generator::{Generator, Invocation, Keys, Mix, Unique};

/// The number of rows in each range that `update` uses.
const ROWS: u32 = 8;

pub(super) const PREDICATES: Workload = Workload {
    name: "predicates",
    about: "Transactions that read ranges, and insert and delete rows. They must be strictly serializable.",
    model: "rw-register",
    keys: 5,
    initial: "no rows",
    operations: &[
        (
            "scan",
            1,
            Some(answer(
                r#"[["rp", {"prefix": "k1/", "where": ["mod", 2, 1]}, {"k1/a0": 1}]]"#,
            )),
        ),
        (
            "update",
            1,
            Some(answer(
                r#"[["w", "k1/a0", 1], ["r", "k1/a4", 2], ["w", "k1/a4", 3]]"#,
            )),
        ),
        (
            "scan-update",
            1,
            Some(answer(
                r#"[["rp", {"prefix": "k0/", "where": ["mod", 2, 1]}, {}], ["w", "k0/5", 5]]"#,
            )),
        ),
    ],
    reads: &["scan"],
    optional: &["scan-update"],
    has_transactions: true,
    settings: &["writes_per_key"],
    generator: |context| {
        Box::new(Predicates {
            random: context.random(),
            mix: context.mix(),
            values: Unique::new(context.slot),
            keys: context.keys(),
            rotation: rotation(context),
            shared: context.shared.clone(),
            length_max: context.load.transaction_length,
        })
    },
    trial: |context| Some(scan(&context.unused_key())),
    final_reads: Some(("scan", |context| {
        let (keys, used) = (context.keys(), context.shared.used_keys(rotation(context)));
        used.into_iter()
            .rev()
            .map(|it| FinalRead::once(scan(&keys.name(it))))
            .collect()
    })),
    ..Workload::DEFAULT
};

const fn answer(example: &'static str) -> Format {
    Format {
        text: "the transaction that was sent, with a number or null in each `r` and the rows in each `rp`",
        example,
        accepts: |sent, answer| is_transaction(sent, answer, is_number_or_null),
    }
}

fn scan(range: &str) -> Invocation {
    Invocation::new(
        "scan",
        json!([["rp", {"prefix": format!("{range}/")}, null]]),
    )
}

#[derive(Debug)]
struct Predicates {
    random: ChaCha8Rng,
    mix: Mix,
    values: Unique,
    keys: Keys,
    rotation: Rotation,
    shared: Shared,
    length_max: usize,
}

impl Predicates {
    /// The prefix of a range that is in use.
    fn prefix(&mut self, is_write: bool) -> String {
        let lane = self.keys.choose(&mut self.random);
        format!(
            "{}/",
            self.keys
                .name(self.shared.key(self.rotation, lane, is_write))
        )
    }

    /// A read of all rows of a range, or of those with even or odd values.
    fn select(&mut self, prefix: &str) -> Value {
        let mut predicate = json!({"prefix": prefix});
        if let remainder @ 0..2 = self.random.random_range(0..6) {
            predicate["where"] = json!(["mod", 2, remainder]);
        }
        json!(["rp", predicate, null])
    }

    /// Writes or deletes rows, each at most once, and reads some of them first.
    fn update(&mut self) -> Vec<Value> {
        let mut steps: Vec<Value> = Vec::new();
        let length = self.random.random_range(1..=self.length_max);
        while steps.len() < length {
            let row = format!(
                "{}a{}",
                self.prefix(true),
                self.random.random_range(0..ROWS)
            );
            if steps.iter().any(|step| step[1] == *row) {
                break;
            }
            steps.extend(
                self.random
                    .random_bool(0.5)
                    .then(|| json!(["r", row, null])),
            );
            let value = self.random.random_bool(0.8).then(|| self.values.take());
            steps.push(json!(["w", row, value]));
        }
        steps
    }
}

impl Generator for Predicates {
    fn next(&mut self) -> Option<Invocation> {
        let f = self.mix.choose(&mut self.random);
        if f == "update" {
            return Some(Invocation::new(f, self.update()));
        }
        let prefix = self.prefix(f != "scan");
        let mut steps = vec![self.select(&prefix)];
        if f != "scan" {
            let value = self.values.take();
            steps.push(json!(["w", format!("{prefix}{value}"), value]));
        }
        Some(Invocation::new(f, steps))
    }
}
