//! Counts transactions that contend: they overlap in time with another that uses one of their keys,
//! and one of the two writes it. Without such pairs, no isolation level is put to the test.

use std::collections::HashMap;
use std::ops::Range;

use serde_json::Value;

/// Keys are forgotten once there are at least this many.
const KEYS_MIN: usize = 1 << 14;

/// A key is forgotten if it was not used for this long, which is more than a transaction takes.
const MEMORY_NS: u64 = 30_000_000_000;

/// The contention among the successful transactions of a workload.
#[derive(Debug, Default, Clone)]
pub(crate) struct Contention {
    pub transactions: u64,
    /// Of each pair that contends, the transaction that ends later counts.
    pub contended: u64,
    keys: HashMap<String, Uses>,
    /// The number of keys that were left when some were last forgotten.
    kept: usize,
}

/// The times of the last transactions that read and wrote a key.
#[derive(Debug, Default, Clone)]
struct Uses {
    read: Range<u64>,
    write: Range<u64>,
}

impl Contention {
    /// Counts a transaction, given its steps and the times of its invocation and its completion.
    pub(crate) fn count(&mut self, steps: &Value, time_ns: &Range<u64>) {
        let steps = steps.as_array().into_iter().flatten();
        let steps = steps.filter_map(|step| Some((step[1].as_str()?, step[0] != "r")));
        let overlaps = |other: &Range<u64>| other.start < time_ns.end && time_ns.start < other.end;
        let contends = steps.clone().any(|(key, is_write)| {
            let uses = self.keys.get(key);
            uses.is_some_and(|it| overlaps(&it.write) || (is_write && overlaps(&it.read)))
        });
        self.transactions += 1;
        self.contended += u64::from(contends);
        for (key, is_write) in steps {
            let uses = self.keys.entry(key.to_owned()).or_default();
            let last = if is_write {
                &mut uses.write
            } else {
                &mut uses.read
            };
            last.clone_from(time_ns);
        }
        if self.keys.len() > KEYS_MIN.max(2 * self.kept) {
            let is_recent =
                |uses: &Uses| uses.read.end.max(uses.write.end) + MEMORY_NS > time_ns.end;
            self.keys.retain(|_, uses| is_recent(uses));
            self.kept = self.keys.len();
        }
    }

    pub(crate) fn share(&self) -> f64 {
        self.contended as f64 / self.transactions.max(1) as f64
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn contention_needs_an_overlap_a_common_key_and_a_write() {
        for (first, second, key, start_ns, expected) in [
            ("append", "r", "x", 15, 1),
            ("r", "w", "x", 15, 1),
            ("w", "w", "x", 15, 1),
            ("r", "r", "x", 15, 0),
            ("w", "w", "y", 15, 0),
            ("w", "w", "x", 20, 0),
        ] {
            let mut contention = Contention::default();
            contention.count(&json!([[first, "x", 1], [first, "x", 2]]), &(10..20));
            contention.count(&json!([[second, key, 3]]), &(start_ns..30));
            assert_eq!(contention.contended, expected, "{first} {second} {key}");
        }
    }
}
