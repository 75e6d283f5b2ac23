//! The findings of a run: the checker's, and those that the harness observed on the nodes.

use ordeal_checker::Verdict;
use ordeal_checker::findings::{Finding, Kind};
use ordeal_checker::history::Type;

use super::{Incident, Property, PropertyKind, Results};

impl Property {
    /// All findings, the most severe first.
    pub fn findings(&self) -> Vec<Finding> {
        let mut findings = self.report.findings();
        if self.is_reported() {
            // Their names quote the user, and are not in the checker's glossary.
            for finding in &mut findings {
                finding.name.clone_from(&finding.id);
            }
        }
        let (id, name) = match self.kind {
            PropertyKind::Crashes => ("crash", "crash"),
            PropertyKind::Replicas => ("replicas-diverged", "replicas diverged"),
            PropertyKind::Availability => ("unavailable", "outage"),
            _ => return findings,
        };
        for finding in &mut findings {
            (finding.id, finding.name) = (id.to_owned(), name.to_owned());
        }
        findings
    }

    /// How a violated property failed, in a few words.
    pub fn finding(&self) -> String {
        if matches!(self.kind, PropertyKind::Crashes | PropertyKind::Replicas) {
            return self.reason.clone();
        }
        match self.violations().first() {
            Some(first) if is_acknowledged_loss(first) => "acknowledged writes lost".to_owned(),
            Some(first) if first.kind == Kind::StaleRead && !first.is_anomaly => {
                "stale reads".to_owned()
            }
            Some(_) => self.violation_names().join(", "),
            None => self.reason.clone(),
        }
    }

    /// The findings that make the property invalid.
    pub fn violations(&self) -> Vec<Finding> {
        let mut findings = self.findings();
        findings.retain(|it| it.is_violation() && self.verdict == Verdict::Invalid);
        findings
    }

    /// The names for a headline. Invariants and assertions are independent of each other, so all
    /// are named. In a history, the later findings are usually symptoms of the first.
    pub fn violation_names(&self) -> Vec<String> {
        let named = if self.kind.has_independent_anomalies() {
            usize::MAX
        } else {
            1
        };
        let violations = self.violations().into_iter().take(named);
        violations.map(|finding| finding.name).collect()
    }

    /// True if a regular expression matches a violation, written as `ID: EXPLANATION` on one line.
    pub fn has_symptom(&self, symptom: &str) -> bool {
        let Ok(symptom) = regex_lite::Regex::new(symptom) else {
            return false;
        };
        // The expression may quote the title that an earlier release gives an error.
        let incidents = Incident::all(&self.report);
        let titles = incidents
            .iter()
            .flat_map(|it| it.error.iter().cycle().zip(&it.former_errors));
        let titles: Vec<_> = titles.collect();
        self.violations().into_iter().any(
            |Finding {
                 id, explanation, ..
             }| {
                let text = format!("{id}: {}", explanation.join(" ")).replace('\n', " ");
                let mut former = titles
                    .iter()
                    .map(|(title, former)| text.replace(*title, former));
                symptom.is_match(&text) || former.any(|it| symptom.is_match(&it))
            },
        )
    }
}

impl Results {
    /// The names of the violations of all properties, each once.
    pub fn violation_names(&self) -> Vec<String> {
        let mut names = Vec::new();
        for name in self.properties.iter().flat_map(Property::violation_names) {
            if !names.contains(&name) {
                names.push(name);
            }
        }
        names
    }

    /// Seconds from the start of the run until its history first proved a violation.
    pub fn first_proof_seconds(&self) -> Option<f64> {
        let violations = self.properties.iter().flat_map(Property::violations);
        let first_ns = violations.filter_map(|finding| finding.time_ns).min()?;
        Some(first_ns as f64 / 1e9)
    }

    /// See [`Property::has_symptom`].
    pub fn has_symptom(&self, symptom: &str) -> bool {
        self.properties.iter().any(|it| it.has_symptom(symptom))
    }

    /// The first violated property in a few words, for a table.
    pub fn finding(&self) -> Option<String> {
        self.first(Verdict::Invalid).map(Property::finding)
    }
}

/// A write that was read but never acknowledged can be lost as well.
fn is_acknowledged_loss(finding: &Finding) -> bool {
    let mut operations = finding.operations.iter();
    finding.kind == Kind::LostWrite && operations.all(|it| it.outcome == Some(Type::Ok))
}

#[cfg(test)]
mod tests {
    use ordeal_checker::history::{History, Op};
    use ordeal_checker::{Options, check, models};
    use serde_json::json;

    use super::*;
    use crate::verdict::{CRASHES, INVARIANTS, REPLICAS, Violation};

    fn results(properties: Vec<Property>) -> Results {
        Results::unfinished(false).with_properties(properties)
    }

    #[test]
    fn only_an_acknowledged_write_is_called_so() {
        for (outcome, is_acknowledged) in [(Type::Ok, true), (Type::Info, false)] {
            let history = History::from_iter([
                Op::new(0, Type::Invoke, "add", 1),
                Op::new(0, outcome, "add", 1),
                Op::new(1, Type::Invoke, "read", ()),
                Op::new(1, Type::Ok, "read", json!([1])),
                Op::new(1, Type::Invoke, "read", ()),
                Op::new(1, Type::Ok, "read", json!([])),
            ]);
            let report = check(&history, &Options::new(models::set_full::MODEL));
            let found = results(vec![Property::from_report("set", report)]).finding();
            let found = found.expect("the element is lost");
            assert_eq!(
                found == "acknowledged writes lost",
                is_acknowledged,
                "{found}"
            );
        }
    }

    #[test]
    fn every_violated_invariant_and_property_is_named() {
        let violations = ["two-leaders", "vote-lost"].map(|name| Violation {
            name,
            description: name.into(),
            time_ns: 2_000_000_000,
            ..Violation::default()
        });
        let results = results(vec![
            Property::observed(INVARIANTS, &violations),
            Property::new(REPLICAS, Verdict::Invalid, Some("n1 differs".into())),
            Property::new(CRASHES, Verdict::Unknown, Some("n2 exited".into())),
        ]);
        let names = ["two leaders", "vote lost", "replicas diverged"];
        assert_eq!(results.violation_names(), names);
        assert_eq!(results.finding().unwrap(), "two leaders, vote lost");
        assert_eq!(results.first_proof_seconds(), Some(2.0));
    }
}
