//! Merges the assertions of all processes of a run, and judges them.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Instant;

use ordeal_checker::{Anomaly, Verdict};
use ordeal_control::names;
use ordeal_playbook::{ExpectedAssertions, Required};
use ordeal_store::verdict::{
    ASSERTIONS, AssertionKind, AssertionRecord, AssertionResult, Coverage, Evaluation, GoalKind,
    Property, Sighting,
};
use ordeal_yaml::source::shortened;
use serde_json::json;

use super::decode::{Assertion, Event};

const ASSERTIONS_MAX: usize = 10_000;
const SOURCES_MAX: usize = 20;
const TEXT_BYTES_MAX: usize = 1_000;

#[derive(Debug)]
pub(super) struct Table {
    /// Times count from this instant.
    origin: Instant,
    expected: ExpectedAssertions,
    records: BTreeMap<(String, AssertionKind), AssertionRecord>,
    has_output: bool,
    /// The first reason why assertions may be missing.
    gap: Option<String>,
}

/// The assertions of a run, and what they mean for its verdict.
#[derive(Debug)]
pub(crate) struct Judged {
    pub(crate) property: Property,
    pub(crate) coverage: Vec<Coverage>,
    /// The worst first.
    pub(crate) records: Vec<AssertionRecord>,
}

impl Table {
    pub(super) fn new(expected: ExpectedAssertions) -> Table {
        Table {
            origin: Instant::now(),
            expected,
            records: BTreeMap::new(),
            has_output: false,
            gap: None,
        }
    }

    pub(super) fn has_output(&self) -> bool {
        self.has_output
    }

    pub(super) fn note_gap(&mut self, why: String) {
        self.gap.get_or_insert(why);
    }

    pub(super) fn add(&mut self, event: Event, source: &str, time: Instant) {
        self.has_output = true;
        match event {
            Event::Assertion(assertion) => self.merge(assertion, source, time),
            Event::Other => {}
            Event::Unreadable(line) => {
                self.note_gap(format!(
                    "{source} wrote a line that is not an assertion: {line}"
                ));
            }
        }
    }

    fn merge(&mut self, assertion: Assertion, source: &str, time: Instant) {
        let short = |text: String| shortened(text, TEXT_BYTES_MAX);
        let (kind, is_true) = (assertion.kind, assertion.is_true);
        let is_ignored = self.expected.ignored.contains(&assertion.message);
        let (key, location) = ((short(assertion.message), kind), short(assertion.location));
        let is_failure = kind.can_fail() && is_true == Some(false);
        // Failures have room of their own, so that declarations cannot crowd them out.
        let room = ASSERTIONS_MAX + if is_failure { 100 } else { 0 };
        if self.records.len() >= room && !self.records.contains_key(&key) {
            return self.note_gap(format!("there are more than {ASSERTIONS_MAX} assertions"));
        }
        let message = key.0.clone();
        let record = self.records.entry(key).or_insert_with(|| AssertionRecord {
            message,
            kind,
            location: location.clone(),
            result: AssertionResult::NotReached,
            first_true: None,
            first_false: None,
            true_in: BTreeSet::new(),
            false_in: BTreeSet::new(),
        });
        if let Some(is_true) = is_true {
            let (first, sources) = if is_true {
                (&mut record.first_true, &mut record.true_in)
            } else {
                (&mut record.first_false, &mut record.false_in)
            };
            sources.extend((sources.len() < SOURCES_MAX).then(|| source.to_owned()));
            let time_ns = time.saturating_duration_since(self.origin).as_nanos() as u64;
            if first.as_ref().is_none_or(|first| time_ns < first.time_ns) {
                *first = Some(Evaluation {
                    source: source.to_owned(),
                    time_ns,
                    details: short(assertion.details.to_string()),
                });
                // Several lines of code can share a message.
                if is_failure {
                    record.location = location;
                }
            }
        }
        record.result = match (&record.first_true, &record.first_false) {
            (_, Some(_)) if kind.can_fail() && is_ignored => AssertionResult::Ignored,
            (_, Some(_)) if kind.can_fail() => AssertionResult::Failed,
            (None, Some(_)) => AssertionResult::NeverTrue,
            (None, None) if kind.must_be_reached() => AssertionResult::NotReached,
            _ => AssertionResult::Held,
        };
    }

    /// Describes an assertion that has failed.
    pub(super) fn failure(&self) -> Option<String> {
        let mut records = self.records.values();
        let failed = records.find(|it| it.result == AssertionResult::Failed)?;
        Some(format!("{} failed", failed.title()))
    }

    /// `began` is the start of the history, and `line` that of the playbook's goal.
    pub(super) fn judge(&self, began: Instant, line: Option<usize>) -> Judged {
        let began_ns = began.saturating_duration_since(self.origin).as_nanos() as u64;
        let mut records: Vec<AssertionRecord> = self.records.values().cloned().collect();
        records.sort_by_key(|it| (it.result, it.decisive().map(|it| it.time_ns)));
        for record in &mut records {
            for evaluation in record.first_true.iter_mut().chain(&mut record.first_false) {
                evaluation.time_ns = evaluation.time_ns.saturating_sub(began_ns);
            }
        }
        Judged {
            property: self.property(&records),
            coverage: self.coverage(&records, line),
            records,
        }
    }

    fn property(&self, records: &[AssertionRecord]) -> Property {
        let anomalies: Vec<Anomaly> = records.iter().filter_map(anomaly).collect();
        let gap = self.gap.as_ref();
        let gap = gap.map(|why| format!("assertions may be missing: {why}"));
        if let Some(first) = anomalies.first() {
            let reason = first.explanation.first().cloned();
            let mut property = Property::new(ASSERTIONS, Verdict::Invalid, reason);
            property.report.anomalies = anomalies;
            if let Some(cause) = gap {
                property.add_gap(cause, "");
            }
            return property;
        }
        let silence = (!self.has_output).then(|| {
            "no daemon, client or command wrote to the file in ANTITHESIS_SDK_LOCAL_OUTPUT; build \
             it with the SDK enabled, or remove `assertions: true`"
                .to_owned()
        });
        match gap.or(silence) {
            Some(reason) => Property::new(ASSERTIONS, Verdict::Unknown, Some(reason)),
            None => Property::new(ASSERTIONS, Verdict::Valid, None),
        }
    }

    fn coverage(&self, records: &[AssertionRecord], line: Option<usize>) -> Vec<Coverage> {
        let required: BTreeSet<&String> = match &self.expected.required {
            Required::These(messages) => messages.iter().collect(),
            Required::All(_) => {
                let due = records.iter().filter(|it| it.kind.must_be_reached());
                let due = due.map(|it| &it.message);
                let due = due.filter(|it| !self.expected.ignored.contains(*it));
                let due: BTreeSet<&String> = due.collect();
                if due.is_empty() {
                    let name = "assertions that must be reached".to_owned();
                    return vec![Coverage::at_least(GoalKind::Assertion, name, 1, 0).at_line(line)];
                }
                due
            }
        };
        let goal = |message: &String| {
            let mut own = records.iter().filter(|it| it.message == *message);
            let first = own.clone().find_map(|it| it.first_true.as_ref());
            let got = match first {
                Some(evaluation) => format!("true in {}", evaluation.place()),
                None if own.any(|it| it.first_false.is_some()) => "never true".to_owned(),
                None => "not reached".to_owned(),
            };
            Coverage::new(
                GoalKind::Assertion,
                format!("assertion {message:?}"),
                (json!("true once"), json!(got)),
                first.is_some(),
            )
            .at_line(line)
        };
        required.into_iter().map(goal).collect()
    }
}

fn anomaly(record: &AssertionRecord) -> Option<Anomaly> {
    let first = record.first_false.as_ref();
    let first = first.filter(|_| record.result == AssertionResult::Failed)?;
    let mut explanation = vec![record.describe()];
    if !["null", "{}"].contains(&first.details.as_str()) {
        explanation.push(format!("details: {}", first.details));
    }
    if record.false_in.len() > 1 {
        explanation.push(format!(
            "it failed in {}",
            names::join(&record.false_in, ", ")
        ));
    }
    Some(Anomaly {
        name: format!("assertion {:?} failed", record.message),
        count: 1,
        is_minimum: true,
        explanation,
        ops: Vec::new(),
        details: Sighting {
            time_ns: first.time_ns,
            source: Some(first.source.clone()),
            since_ns: None,
        }
        .into(),
    })
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::super::decode::Decoder;
    use super::super::decode::tests::line;
    use super::*;
    use AssertionKind::{Always, AlwaysOrUnreachable, Reachable, Sometimes, Unreachable};
    use AssertionResult::{Failed, Held, NeverTrue, NotReached};

    /// Judges lines that n1, n2, … wrote a second apart, from a second before the history on.
    fn judge(expected: &str, lines: &[String]) -> Judged {
        let mut table = Table::new(ordeal_yaml::parse(expected).unwrap());
        for (line, second) in lines.iter().zip(0..) {
            let time = table.origin + Duration::from_secs(second);
            for event in Decoder::default().push(line) {
                table.add(event, &format!("n{}", second + 1), time);
            }
        }
        table.judge(table.origin + Duration::from_secs(1), None)
    }

    #[test]
    fn each_kind_has_the_meaning_that_its_sdk_documents() {
        let (yes, no) = (Some(true), Some(false));
        for (kind, conditions, result) in [
            (Always, vec![None], NotReached),
            (Always, vec![None, yes], Held),
            (Always, vec![yes, no, yes, None], Failed),
            (AlwaysOrUnreachable, vec![None], Held),
            (AlwaysOrUnreachable, vec![no], Failed),
            (Unreachable, vec![None], Held),
            (Unreachable, vec![no], Failed),
            (Unreachable, vec![yes], Failed),
            (Sometimes, vec![None], NotReached),
            (Sometimes, vec![no], NeverTrue),
            (Sometimes, vec![no, yes, no], Held),
            (Reachable, vec![None], NotReached),
            (Reachable, vec![yes], Held),
        ] {
            let lines: Vec<String> = conditions.iter().map(|it| line(kind, "x", *it)).collect();
            let judged = judge("{}", &lines);
            assert_eq!(judged.records[0].result, result, "{kind:?} {conditions:?}");
            assert_eq!(judged.property.verdict == Verdict::Valid, result != Failed);
        }
    }

    #[test]
    fn a_violation_names_its_line_its_node_and_its_moment() {
        let lines = [None, Some(true), Some(false), Some(false)];
        let lines = lines.map(|it| line(Always, "well-formed", it));
        let property = judge("{}", &lines).property;
        assert_eq!(
            property.violations()[0].explanation,
            [
                "always \"well-formed\" at log.go:17 was false in n3 at 1.0 s",
                "details: {\"size\":3}",
                "it failed in n3, n4"
            ]
        );
        assert_eq!(
            property.violation_names(),
            ["assertion \"well-formed\" failed"]
        );
        let ignored = judge("{ignored: [well-formed]}", &lines);
        assert_eq!(ignored.property.verdict, Verdict::Valid);
    }

    #[test]
    fn silence_and_unreadable_output_are_not_valid() {
        let held = line(Always, "x", Some(true));
        for lines in [vec![], vec![held, "{\"antithesis_as\n".to_owned()]] {
            assert_eq!(judge("{}", &lines).property.verdict, Verdict::Unknown);
        }
    }

    #[test]
    fn a_required_assertion_must_be_true_once() {
        let lines = [
            line(Sometimes, "a", Some(true)),
            line(Sometimes, "b", Some(false)),
            line(Unreachable, "c", None),
        ];
        let met = |expected, lines: &[String]| -> Vec<bool> {
            let goals = judge(expected, lines).coverage;
            goals.iter().map(|it| it.met).collect()
        };
        assert!(met("{}", &lines).is_empty());
        assert_eq!(met("{required: [a, b, z]}", &lines), [true, false, false]);
        assert_eq!(met("{required: all}", &lines), [true, false]);
        assert_eq!(met("{required: all, ignored: [b]}", &lines), [true]);
        assert_eq!(met("{required: all}", &lines[2..]), [false]);
    }
}
