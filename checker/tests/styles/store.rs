//! The operations of a simulated store. It is linearizable, unless a violation is planted at the end.

use rand::RngExt;
use rand::seq::IndexedRandom;
use rand_chacha::ChaCha8Rng;

pub(super) const CLIENTS: usize = 4;

/// The time between the moments at which two operations take effect.
const STEP: u64 = 10;

pub(super) struct Operation {
    pub(super) client: usize,
    pub(super) f: &'static str,
    pub(super) key: usize,
    pub(super) old: Option<u64>,
    /// What it writes, or what it has read.
    pub(super) value: Option<u64>,
    /// As a mapping names it.
    pub(super) outcome: &'static str,
    pub(super) start: u64,
    pub(super) end: u64,
}

#[derive(Default)]
struct Store {
    operations: Vec<Operation>,
    values: [Option<u64>; 4],
}

impl Store {
    fn add(
        &mut self,
        f: &'static str,
        key: usize,
        value: Option<u64>,
        outcome: &'static str,
    ) -> &mut Operation {
        let count = self.operations.len();
        let start = STEP * (count as u64 + 2);
        self.operations.push(Operation {
            client: count % CLIENTS,
            f,
            key,
            old: None,
            value,
            outcome,
            start,
            end: start + 1,
        });
        &mut self.operations[count]
    }

    fn add_random(&mut self, new: u64, keys: usize, trouble: f64, rng: &mut ChaCha8Rng) {
        let key = rng.random_range(0..keys);
        let current = self.values[key];
        let f = *[
            "read", "read", "read", "read", "write", "write", "cas", "delete",
        ]
        .choose(rng)
        .unwrap();
        let old = (f == "cas").then(|| current.filter(|_| rng.random()).unwrap_or(1));
        let outcome = match f {
            _ if rng.random_bool(trouble) => ["fail", "unknown"].choose(rng).unwrap(),
            "read" if current.is_none() => "absent",
            "cas" if old != current => "mismatch",
            _ => "ok",
        };
        let value = match f {
            "read" => current.filter(|_| outcome == "ok"),
            "delete" => None,
            _ => Some(new),
        };
        let has_effect = outcome == "ok" || (outcome == "unknown" && rng.random());
        if has_effect && f != "read" && (f != "cas" || old == current) {
            self.values[key] = value;
        }
        let operation = self.add(f, key, value, outcome);
        operation.old = old;
        operation.start -= rng.random_range(0..STEP);
        operation.end += rng.random_range(0..STEP - 2);
    }

    fn plant_violation(&mut self, rng: &mut ChaCha8Rng) {
        let (first, second) = (Some(1001), Some(1002));
        self.add("write", 0, first, "ok");
        match rng.random_range(0..5) {
            0 => {
                self.add("write", 0, second, "ok");
            }
            1 => {
                self.add("read", 0, None, "absent");
            }
            2 => self.add("cas", 0, second, "mismatch").old = first,
            3 => {
                self.add("cas", 0, second, "mismatch").old = first;
                self.add("read", 0, second, "ok");
                return;
            }
            _ => {
                self.add("write", 0, second, "fail");
                self.add("read", 0, second, "ok");
                return;
            }
        }
        // After this read, no late write explains what came before it.
        self.add("read", 0, first, "ok");
    }
}

pub(super) fn draw(count: u64, is_broken: bool, rng: &mut ChaCha8Rng) -> Vec<Operation> {
    let mut store = Store::default();
    store.add("write", 0, Some(1), "ok");
    store.add("read", 0, Some(1), "ok");
    store.values[0] = Some(1);
    let keys = rng.random_range(1..=store.values.len());
    let trouble = *[0.0, 0.05, 0.25].choose(rng).unwrap();
    for number in 0..count {
        store.add_random(number + 2, keys, trouble, rng);
    }
    if is_broken {
        store.plant_violation(rng);
    }
    store.operations
}
