//! Why a probe has no answer, and the probes of a system file that have never worked.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard};

/// The most outputs of failed commands and requests that are kept.
const OUTPUTS_MAX: usize = 100;

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ProbeError {
    /// The node is down, is too slow, or has refused the request.
    #[error("{0}")]
    Unanswered(String),
    /// A template or an expression of the system file does not work.
    #[error("{0}")]
    Mistake(String),
}

impl From<ProbeError> for String {
    fn from(error: ProbeError) -> String {
        error.to_string()
    }
}

/// A probe that was sent, and has not worked on any node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ProbeFailure {
    /// Its keys in the system file, such as `leader` and `answer`.
    pub path: Vec<String>,
    pub node: String,
    pub error: ProbeError,
}

/// What has become of the probes so far.
#[derive(Debug, Default)]
pub(crate) struct Ledger(Mutex<Entries>);

#[derive(Debug, Default)]
struct Entries {
    /// By path. None once the probe has worked.
    failures: BTreeMap<Vec<String>, Option<(String, ProbeError)>>,
    /// The first output for each step and node.
    outputs: BTreeMap<(String, String), String>,
}

impl Ledger {
    fn lock(&self) -> MutexGuard<'_, Entries> {
        self.0.lock().expect("no holder panics")
    }

    /// Notes the result of a probe. The first mistake says more than any silence.
    pub(crate) fn note<T>(&self, path: &[&str], node: &str, result: &Result<T, ProbeError>) {
        let failure = result
            .as_ref()
            .err()
            .map(|it| (node.to_owned(), it.clone()));
        let mut entries = self.lock();
        let path = path.iter().map(ToString::to_string).collect();
        let known = entries
            .failures
            .entry(path)
            .or_insert_with(|| failure.clone());
        if failure.is_none() || matches!(known, Some((_, ProbeError::Unanswered(_)))) {
            *known = failure;
        }
    }

    /// Keeps the whole output of something that has failed.
    pub(crate) fn keep(&self, what: String, node: &str, output: impl FnOnce() -> String) {
        let outputs = &mut self.lock().outputs;
        if outputs.len() < OUTPUTS_MAX {
            outputs
                .entry((what, node.to_owned()))
                .or_insert_with(output);
        }
    }

    pub(crate) fn failures(&self) -> Vec<ProbeFailure> {
        let entries = self.lock();
        let failures = entries.failures.iter().filter_map(|(path, failure)| {
            let (node, error) = failure.clone()?;
            let path = path.clone();
            Some(ProbeFailure { path, node, error })
        });
        failures.collect()
    }

    /// The kept outputs, each under a heading.
    pub(crate) fn outputs(&self) -> String {
        let entries = self.lock();
        let sections = entries.outputs.iter();
        let sections =
            sections.map(|((what, node), text)| format!("== {what} on {node}\n{text}\n"));
        sections.collect::<Vec<_>>().join("\n")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_probe_that_has_never_worked_is_a_failure_and_a_mistake_explains_it() {
        let down = || Err(ProbeError::Unanswered("down".into()));
        let wrong = || Err(ProbeError::Mistake("wrong".into()));
        for (results, expected) in [
            (vec![down(), wrong(), down()], wrong().err()),
            (vec![down()], down().err()),
            (vec![wrong(), Ok(()), wrong(), down()], None),
        ] {
            let ledger = Ledger::default();
            for result in &results {
                ledger.note(&["leader"], "n1", result);
            }
            assert_eq!(ledger.failures().pop().map(|it| it.error), expected);
        }
    }
}
