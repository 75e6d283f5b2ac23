//! Counts the results of tests.

use std::collections::BTreeSet;

#[derive(Debug, Default)]
pub(crate) struct Totals {
    pub(crate) passed: usize,
    /// The names of the tests.
    pub(crate) failed: Vec<String>,
    /// What was skipped, and why.
    pub(crate) skipped: BTreeSet<String>,
    /// The seconds that each test took, and its name.
    times: Vec<(f64, String)>,
}

impl Totals {
    /// Adds the tests of a `JUnit` report of nextest. One that skips a part of itself does not count as passed.
    pub(crate) fn add_report(&mut self, report: &str) {
        for test in report.split("<testcase name=\"").skip(1) {
            let name = test.split('"').next().unwrap_or_default().to_owned();
            let seconds = test
                .split_once(" time=\"")
                .and_then(|(_, rest)| rest.split('"').next()?.parse().ok());
            self.times
                .extend(seconds.map(|seconds| (seconds, name.clone())));
            let has_skipped = self.add_skipped(test.split(['\n', '<']));
            if test.contains("<failure") || test.contains("<error") {
                self.failed.push(name);
            } else if !has_skipped {
                self.passed += 1;
            }
        }
    }

    pub(crate) fn slowest(&self, count: usize) -> Vec<(f64, String)> {
        let mut times = self.times.clone();
        times.sort_by(|one, other| other.0.total_cmp(&one.0));
        times.truncate(count);
        times
    }

    /// Tests and scripts print `SKIPPED WHAT: WHY`. Returns true if there is such a line.
    pub(crate) fn add_skipped<'a>(&mut self, lines: impl Iterator<Item = &'a str>) -> bool {
        let reasons: Vec<_> = lines.filter_map(|it| it.split_once("SKIPPED ")).collect();
        self.skipped
            .extend(reasons.iter().map(|it| it.1.to_owned()));
        !reasons.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_slowest_tests_come_first() {
        let mut totals = Totals::default();
        totals.add_report(
            r#"<testsuites time="99"><testcase name="one" timestamp="7" time="9.5"/>
            <testcase name="two" time="0.1"/><testcase name="three" time="10.25"/>"#,
        );
        assert_eq!(
            totals.slowest(2),
            [(10.25, "three".into()), (9.5, "one".into())]
        );
    }

    #[test]
    fn a_test_that_skips_itself_does_not_pass() {
        let mut totals = Totals::default();
        totals.add_report(
            r#"<testsuite name="lab">
            <testcase name="one"><system-out>SKIPPED one: requires root</system-out></testcase>
            <testcase name="two"><failure type="test failure">timed out</failure></testcase>
            <testcase name="three"><system-out>&lt;failure</system-out></testcase>"#,
        );
        assert_eq!((totals.passed, totals.failed), (1, vec!["two".to_owned()]));
        assert_eq!(totals.skipped, ["one: requires root".to_owned()].into());
    }
}
