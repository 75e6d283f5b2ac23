//! Groups the failures of a hunt by their cause.
//!
//! One bug often breaks several properties. A failure counts as a symptom of another if they have occurred together,
//! and it has never occurred in a run in which the other's property was checked without that failure. A symptom is
//! still listed and still fails the hunt, but is not shrunk. Two different errors of the server are never one finding.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use ordeal_review::report::words;
use ordeal_store::sweeps;
use ordeal_store::verdict::failure::Failure;
use ordeal_store::verdict::{CRASHES, Property};
use serde::Serialize;

use crate::shrink::Shrunk;

#[derive(Debug, Default, Serialize)]
#[serde(transparent)]
pub(super) struct Findings {
    /// In the order in which they were found.
    pub(super) all: Vec<Finding>,
    /// For each run, the names of its properties.
    #[serde(skip)]
    checked: BTreeMap<String, BTreeSet<String>>,
}

/// All runs that failed in the same way.
#[derive(Debug, Serialize)]
pub(super) struct Finding {
    pub(super) failure: Failure,
    /// That of its smallest run in `ordeal findings`, once the hunt has ended.
    #[serde(skip)]
    pub(super) id: Option<String>,
    /// The reason that its first run gives.
    pub(super) reason: String,
    /// What tells it from other failures of the same property.
    #[serde(skip)]
    cause: String,
    /// True if `--known` matches it, or the list of known findings has it.
    pub(super) known: bool,
    pub(super) runs: Vec<String>,
    pub(super) smallest: Option<Shrunk>,
    /// The index of the finding of which this one seems to be a further symptom.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) symptom_of: Option<usize>,
}

impl Findings {
    /// The finding with the same cause, or a new one. `property` is the one that has failed.
    pub(super) fn entry(
        &mut self,
        failure: &Failure,
        property: Option<&Property>,
        known: bool,
    ) -> &mut Finding {
        let cause = property
            .filter(|_| failure.error().is_none())
            .map(cause)
            .unwrap_or_default();
        // By its heading, because one bug breaks more levels in some runs than in others.
        let key = (failure.to_string(), &cause, known);
        let is_same = |it: &Finding| (it.failure.to_string(), &it.cause, it.known) == key;
        let at = self.all.iter().position(is_same).unwrap_or_else(|| {
            self.all.push(Finding {
                failure: failure.clone(),
                id: None,
                reason: property.map(|it| it.reason.clone()).unwrap_or_default(),
                cause,
                known,
                runs: Vec::new(),
                smallest: None,
                symptom_of: None,
            });
            self.all.len() - 1
        });
        &mut self.all[at]
    }

    /// Groups the findings again, after the failures of a run have been added.
    pub(super) fn conclude<'a>(
        &mut self,
        run: String,
        properties: impl Iterator<Item = &'a Property>,
    ) {
        self.checked
            .insert(run, properties.map(|it| it.name.clone()).collect());
        let mut order: Vec<usize> = (0..self.all.len()).collect();
        order.sort_by_key(|at| {
            (
                self.all[*at].smallest.is_none(),
                self.all[*at].failure.is_outage(),
                Reverse(self.all[*at].runs.len()),
            )
        });
        let mut causes = Vec::new();
        for at in order {
            let explains = |cause: &usize| self.explains(&self.all[*cause], &self.all[at]);
            let cause = causes.iter().copied().find(explains);
            causes.extend(cause.is_none().then_some(at));
            self.all[at].symptom_of = cause;
        }
    }

    pub(super) fn take_ids(&mut self, of_store: &[ordeal_review::findings::Finding]) {
        for Finding {
            id,
            failure,
            runs,
            smallest,
            ..
        } in &mut self.all
        {
            let run = smallest.as_ref().map_or(&runs[0], |it| &it.run);
            let (name, gravest) = (sweeps::name_of(run), failure.signatures().remove(0));
            let mut alike = of_store
                .iter()
                .filter(|it| it.example.failure.signatures()[0] == gravest);
            *id = alike
                .find(|it| it.runs.contains(&name))
                .map(|it| it.id.clone());
        }
    }

    pub(super) fn has_run(&self, run: &str) -> bool {
        self.checked.contains_key(run)
    }

    fn explains(&self, cause: &Finding, symptom: &Finding) -> bool {
        let (together, apart): (Vec<_>, Vec<_>) =
            symptom.runs.iter().partition(|it| cause.runs.contains(it));
        let was_checked = |run: &String| {
            self.checked
                .get(run)
                .is_none_or(|it| it.contains(cause.failure.property()))
        };
        let errors = cause.failure.error().zip(symptom.failure.error());
        // A bug that shows in most runs is also there when another one brings a node down.
        let is_coincidence = symptom.failure.is_outage()
            && !cause.failure.is_outage()
            && together.len() < cause.runs.len();
        errors.is_none_or(|(one, other)| one == other)
            && !is_coincidence
            && cause.known == symptom.known
            && !together.is_empty()
            && !apart.into_iter().any(was_checked)
    }

    /// The findings that are not symptoms, each with its index.
    pub(super) fn causes(&self) -> impl Iterator<Item = (usize, &Finding)> {
        self.all
            .iter()
            .enumerate()
            .filter(|it| it.1.symptom_of.is_none())
    }

    pub(super) fn symptoms_of(&self, cause: usize) -> impl Iterator<Item = &Finding> {
        self.all
            .iter()
            .filter(move |it| it.symptom_of == Some(cause))
    }

    /// The findings that are still to be shrunk. Wrong data comes before crashes.
    pub(super) fn open(&self) -> Vec<usize> {
        let open = self
            .causes()
            .filter(|(_, it)| it.smallest.is_none() && !it.known);
        let mut open: Vec<usize> = open.map(|it| it.0).collect();
        open.sort_by_key(|at| self.all[*at].failure.is_outage());
        open
    }
}

/// The reasons of the checker name operations, and differ for one cause. Those of the harness do not. Crashes
/// differ in what the daemon has logged.
fn cause(property: &Property) -> String {
    let reason = property
        .reason
        .split(':')
        .next()
        .filter(|_| property.is_observed());
    let reason = reason.map(|it| it.split(" after ").next().unwrap_or(it));
    let mut lines = property.report.explanation.iter();
    let logged = lines.rfind(|it| property.name == CRASHES && it.starts_with("log: "));
    let texts = reason.into_iter().chain(logged.map(String::as_str));
    texts.flat_map(words).collect::<Vec<_>>().join(" ")
}

#[cfg(test)]
mod tests {
    use ordeal_checker::Verdict;
    use ordeal_store::verdict::Results;

    use super::*;

    /// The causes after some runs. Each word is a property; `!` marks a failed one, and `known` is known.
    fn causes(runs: &[&str]) -> Vec<String> {
        let mut findings = Findings::default();
        for (run, text) in runs.iter().enumerate() {
            let properties = text.split(' ').map(|word| match word.strip_prefix('!') {
                Some(name) => Property::new(name, Verdict::Invalid, Some("wrong".into())),
                None => Property::new(word, Verdict::Valid, None),
            });
            let results = Results::unfinished(false).with_properties(properties.collect());
            for failure in Failure::all(&results) {
                let finding = findings.entry(&failure, None, failure.property() == "known");
                finding.runs.push(run.to_string());
            }
            findings.conclude(run.to_string(), results.properties.iter());
        }
        findings
            .causes()
            .map(|it| it.1.failure.property().to_owned())
            .collect()
    }

    #[test]
    fn failures_that_come_together_are_one_finding() {
        assert_eq!(causes(&["!set !log !bank"]), ["set"]);
        assert_eq!(causes(&["!set !log", "set !log"]), ["log"]);
        assert_eq!(causes(&["!set !log", "!set", "!log"]), ["set"]);
    }

    #[test]
    fn failures_that_each_occur_alone_are_two_findings() {
        assert_eq!(causes(&["!set", "!log"]), ["set", "log"]);
        assert_eq!(
            causes(&["!set !log", "!set log", "set !log"]),
            ["set", "log"]
        );
    }

    #[test]
    fn a_frequent_anomaly_does_not_hide_a_crash() {
        assert_eq!(causes(&["!set !crashes"]), ["set"]);
        assert_eq!(
            causes(&["!set crashes", "!set !crashes"]),
            ["set", "crashes"]
        );
    }

    #[test]
    fn a_known_finding_does_not_hide_another() {
        assert_eq!(causes(&["!known !log"]), ["known", "log"]);
    }
}
