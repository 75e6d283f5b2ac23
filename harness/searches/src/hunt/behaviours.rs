//! Fingerprints of a run's behaviour, without details such as times and addresses.
//!
//! Logs are the only trace that every system has. Their lines name roles, messages and code paths.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;

use ordeal_review::report::words;
use ordeal_store::verdict::Results;
use sha2::{Digest, Sha256};

/// Limit for logs whose lines do not repeat.
const BEHAVIOURS_PER_LOG_MAX: usize = 1_000;

/// Hashes of the errors that clients saw, the kinds of log lines, and which kind followed which. Also returns one
/// line of each kind.
pub(super) fn of(results: &Results, logs: &Path) -> (BTreeSet<u64>, Vec<String>) {
    let mut kinds = BTreeMap::new();
    let errors = results.figures.errors.keys();
    let mut all: BTreeSet<u64> = errors.map(|error| template(error)).collect();
    for log in fs::read_dir(logs).into_iter().flatten().flatten() {
        let bytes = fs::read(log.path()).unwrap_or_default();
        all.extend(of_log(&String::from_utf8_lossy(&bytes), &mut kinds));
    }
    (all, kinds.into_values().collect())
}

fn of_log(log: &str, kinds: &mut BTreeMap<u64, String>) -> BTreeSet<u64> {
    let (mut all, mut previous) = (BTreeSet::new(), 0_u64);
    for text in log.lines() {
        let line = template(text);
        kinds.entry(line).or_insert_with(|| text.to_owned());
        if all.len() < BEHAVIOURS_PER_LOG_MAX {
            all.extend([line, previous.rotate_left(1) ^ line]);
        }
        previous = line;
    }
    all
}

fn template(line: &str) -> u64 {
    let digest = words(line)
        .fold(Sha256::new(), Digest::chain_update)
        .finalize();
    u64::from_le_bytes(digest[..8].try_into().expect("eight bytes"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_situation_is_seen_at_the_end_of_a_log_with_many_kinds_of_lines() {
        let lines: Vec<String> = (1..BEHAVIOURS_PER_LOG_MAX)
            .map(|it| "x".repeat(it))
            .collect();
        let mut kinds = BTreeMap::new();
        of_log(&(lines.join("\n") + "\nsnapshot sent"), &mut kinds);
        assert!(kinds.values().any(|it| it == "snapshot sent"));
    }

    #[test]
    fn the_order_of_lines_matters_but_their_numbers_do_not() {
        let of_log = |log| of_log(log, &mut BTreeMap::new());
        let log = of_log("10:01 n1 became candidate\n10:02 n1 became leader, id=9f3a");
        assert_eq!(
            log,
            of_log("11:41 n3 became candidate\n11:42 n3 became leader, id=07bc")
        );
        assert_ne!(
            log,
            of_log("10:01 n1 became leader, id=9f3a\n10:02 n1 became candidate")
        );
    }
}
