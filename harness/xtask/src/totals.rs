//! Counts the results of tests from their output.

use std::collections::BTreeSet;

#[derive(Debug, Default)]
pub(crate) struct Totals {
    pub(crate) passed: usize,
    pub(crate) failed: usize,
    pub(crate) skipped: usize,
    /// What was skipped, and why.
    pub(crate) reasons: BTreeSet<String>,
}

impl Totals {
    /// A test that skips itself, or a part of itself, prints `SKIPPED NAME: WHY`. Rust's test runner
    /// counts it as passed, so it is subtracted. Ignored tests count as skipped, too.
    pub(crate) fn of<'a>(lines: impl IntoIterator<Item = &'a String>) -> Self {
        let mut totals = Self::default();
        let mut names = BTreeSet::new();
        for line in lines {
            if let Some((_, reason)) = line.split_once("SKIPPED ") {
                totals.reasons.insert(reason.to_owned());
                names.insert(reason.split(": ").next().unwrap_or_default());
            }
            let Some(result) = line.strip_prefix("test result: ") else {
                continue;
            };
            // Skipped steps of scripts have spaces in their names, and were not counted as passed.
            let skipped_tests = names.iter().filter(|name| !name.contains(' ')).count();
            totals.passed += number(result, "passed").saturating_sub(skipped_tests);
            totals.failed += number(result, "failed");
            totals.skipped += number(result, "ignored") + std::mem::take(&mut names).len();
        }
        totals.skipped += names.len();
        totals
    }
}

/// Where and why tests have failed: each panic, with the first line of its message.
pub(crate) fn panics(lines: &[String]) -> impl Iterator<Item = String> {
    let is_panic = |line: &str| line.starts_with("thread '") && line.contains(" panicked at ");
    let pairs = lines.windows(2).filter(move |pair| is_panic(&pair[0]));
    pairs.map(|pair| format!("{} {:.300}", pair[0], pair[1]))
}

/// The number before a word in the closing line of a test binary.
fn number(line: &str, word: &str) -> usize {
    let before = line.split_once(word).map(|(before, _)| before);
    let last = before.and_then(|it| it.split_whitespace().next_back());
    last.and_then(|it| it.parse().ok()).unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_panic_is_repeated_with_its_message() {
        let lines = [
            "n1 panicked at its start",
            "thread 'lab::one' (7) panicked at lab.rs:1:5:",
            "timed out",
            "stack backtrace:",
        ]
        .map(str::to_owned);
        assert_eq!(
            panics(&lines).collect::<Vec<_>>(),
            ["thread 'lab::one' (7) panicked at lab.rs:1:5: timed out"]
        );
    }

    #[test]
    fn results_are_added_up_and_skipped_tests_do_not_pass() {
        let lines = [
            "SKIPPED other languages: requires root",
            "SKIPPED lab::one: requires root",
            "SKIPPED lab::one: requires FUSE",
            "test result: ok. 12 passed; 0 failed; 1 ignored; 0 measured",
            "test some::name ... ok",
            "test result: FAILED. 3 passed; 2 failed; 0 ignored; 0 measured",
        ]
        .map(str::to_owned);
        let totals = Totals::of(&lines);
        assert_eq!((totals.passed, totals.failed, totals.skipped), (14, 2, 3));
    }
}
