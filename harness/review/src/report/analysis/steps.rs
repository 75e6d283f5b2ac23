//! The steps of an explanation, each with the operations that it is about.
//!
//! Explanations are stored as text, in which the checker refers to an operation as `T2`, `op 17` or `process 3`. Only this module
//! reads that notation.

use std::sync::LazyLock;

use ordeal_checker::findings::{Finding, PartialOrder};
use ordeal_checker::history::Process;
use regex_lite::{Captures, Regex};
use serde::Serialize;

/// A reference, or a value in quotes, which is matched so that nothing in it counts as one.
static REFERENCE: LazyLock<Regex> = LazyLock::new(|| {
    let pattern = r#""(?:[^"\\]|\\.)*"|\b(?<name>T\d+)\b|\b[Oo]p (?<index>\d+)|\b(?<word>[Pp]rocess) (?<process>\d+)"#;
    Regex::new(pattern).expect("the pattern is valid")
});

/// The beginning of a step that only says what an operation was.
static INTRODUCTION: LazyLock<Regex> =
    LazyLock::new(|| Regex::new(r"^(process \d+:|T\d+ \(process )").expect("the pattern is valid"));

/// The ways to refer to an operation of a proof.
#[derive(Debug, Serialize)]
pub(super) struct Names {
    /// Such as `T2`.
    pub transaction: Option<String>,
    pub invoked: u64,
    pub completed: Option<u64>,
    #[serde(skip)]
    pub process: Process,
}

/// A step as the page shows it.
#[derive(Debug, Default, PartialEq, Serialize)]
pub(super) struct Step {
    text: String,
    /// The positions of the operations that it is about.
    bars: Vec<usize>,
    /// True if it only says what one of them was.
    is_introduction: bool,
    /// The attempt to order them that it tells.
    order: Option<PartialOrder>,
}

impl Step {
    pub(super) fn unlinked(text: String) -> Self {
        Step {
            text,
            ..Step::default()
        }
    }

    pub(super) fn new(text: String, bars: &[&Names], order: Option<&PartialOrder>) -> Self {
        let mentioned = mentioned(&text, bars);
        if mentioned.is_empty() {
            return Step::unlinked(text);
        }

        Step {
            is_introduction: INTRODUCTION.is_match(&text),
            text: with_clients(&text),
            bars: mentioned,
            order: order.cloned(),
        }
    }
}

/// True if a step only repeats a line of the finding's list of operations.
pub(super) fn is_listed(step: &str, finding: &Finding) -> bool {
    !finding.orders.is_empty() && INTRODUCTION.is_match(step)
}

/// The positions of the operations that a text refers to. Only its most exact kind of reference counts.
fn mentioned(text: &str, bars: &[&Names]) -> Vec<usize> {
    let references: Vec<Captures> = REFERENCE.captures_iter(text).collect();
    let has = |kind: &str, name: &dyn ToString| {
        let mut found = references.iter().filter_map(|it| it.name(kind));
        found.any(|it| it.as_str() == name.to_string())
    };

    let by_name = |bar: &Names| bar.transaction.iter().any(|it| has("name", it));
    let by_index =
        |bar: &Names| has("index", &bar.invoked) || bar.completed.iter().any(|it| has("index", it));
    let by_process = |bar: &Names| has("process", &bar.process);
    let kinds: [&dyn Fn(&Names) -> bool; 3] = [&by_name, &by_index, &by_process];
    kinds
        .iter()
        .map(|is_meant| {
            (0..bars.len())
                .filter(|&at| is_meant(bars[at]))
                .collect::<Vec<_>>()
        })
        .find(|positions| !positions.is_empty())
        .unwrap_or_default()
}

/// The page calls a process a client.
fn with_clients(text: &str) -> String {
    let renamed = |found: &Captures| match found.name("word").map(|it| it.as_str()) {
        Some("process") => format!("client {}", &found["process"]),
        Some(_) => format!("Client {}", &found["process"]),
        None => found[0].to_owned(),
    };
    REFERENCE.replace_all(text, renamed).into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn step(text: &str) -> Step {
        let bar = |number: u32| Names {
            transaction: Some(format!("T{number}")),
            invoked: 10 * u64::from(number),
            completed: Some(10 * u64::from(number) + 1),
            process: Process::Client(number),
        };
        Step::new(text.into(), &[&bar(1), &bar(2), &bar(3)], None)
    }

    #[test]
    fn the_most_exact_references_count() {
        for (text, bars) in [
            ("T1 precedes T3 (process 2, op 20)", &[0, 2][..]),
            ("process 1 wrote it before op 21", &[1]),
            ("Process 3 read it", &[2]),
            ("op 100 and T12 are not shown", &[]),
        ] {
            assert_eq!(step(text).bars, bars, "{text}");
        }
    }

    #[test]
    fn a_value_is_no_reference_and_keeps_its_text() {
        let step = step(r#"process 2: write "T1, \"process 3\"""#);
        assert_eq!(step.text, r#"client 2: write "T1, \"process 3\"""#);
        assert_eq!(step.bars, [1]);
        assert!(step.is_introduction);
    }
}
