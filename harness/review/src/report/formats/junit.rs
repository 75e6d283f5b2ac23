//! `JUnit` XML, which every CI system can show.
//!
//! A violated property and a missed coverage goal are failures. An undecided property and a failure
//! of the harness are errors. Nothing is `skipped`, because CI systems let skipped tests pass.

use ordeal_checker::Verdict;
use ordeal_store::verdict::{AssertionResult, Property};

use crate::report::Report;
use crate::report::analysis::circumstances::Circumstances;
use crate::report::analysis::findings::{Room, paragraphs};
use crate::report::analysis::summary::{Summary, shortfall};

const FAILURE: &str = "failure";
const ERROR: &str = "error";

#[derive(Default)]
struct Suite {
    /// The XML of each test case.
    cases: Vec<String>,
    failures: usize,
    errors: usize,
}

impl Suite {
    /// Adds a test case. A problem is [`FAILURE`] or [`ERROR`], with a message.
    fn add(&mut self, class: &str, name: &str, problem: Option<(&str, String)>) {
        self.add_with_details(class, name, problem, "");
    }

    fn add_with_details(
        &mut self,
        class: &str,
        name: &str,
        problem: Option<(&str, String)>,
        details: &str,
    ) {
        let name = escape(name);
        let start = format!("<testcase classname=\"ordeal.{class}\" name=\"{name}\"");
        self.cases.push(match problem {
            None => format!("{start}/>\n"),
            Some((tag, why)) => {
                self.failures += usize::from(tag == FAILURE);
                self.errors += usize::from(tag == ERROR);
                let message = escape(&why);
                let why = escape(&(why + details));
                format!("{start}><{tag} message=\"{message}\">{why}</{tag}></testcase>\n")
            }
        });
    }
}

impl Report {
    /// `JUnit` XML. Each property, assertion and coverage goal, and the harness get one test case each.
    pub fn junit(&self) -> String {
        let (results, mut suite) = (self.results(), Suite::default());
        let summary = Summary::new(self);
        let mut facts: Vec<(&str, &String)> = Vec::new();
        for fact in &summary.facts {
            facts.extend(fact.lines.iter().map(|line| (fact.name, line)));
        }
        facts.push(("Repeat", &summary.command));
        facts.extend(summary.remarks.iter().map(|remark| ("Note", remark)));
        // Many CI systems show only the text of a failure, and not the properties of its suite.
        let tested: Vec<String> = facts.iter().map(|(a, b)| format!("{a}: {b}")).collect();
        let tested = tested.join("\n");
        let properties = facts.iter().map(|(name, value)| {
            format!("<property name=\"{name}\" value=\"{}\"/>\n", escape(value))
        });
        for property in &results.properties {
            let text = || self.failure_message(property);
            let problem = match property.verdict {
                Verdict::Valid => None,
                Verdict::Invalid => Some((FAILURE, text())),
                Verdict::Unknown => Some((ERROR, text())),
            };
            let details = format!("\n{}\n\n{tested}", proofs(property));
            suite.add_with_details("properties", &property.name, problem, &details);
        }
        for record in &results.assertions {
            // The others are notes: they have neither passed nor failed.
            let problem = match record.result {
                AssertionResult::Held => None,
                AssertionResult::Failed => Some((FAILURE, record.describe())),
                _ => continue,
            };
            let name = format!("{}: {}", record.kind.name(), record.message);
            suite.add("assertions", &name, problem);
        }
        for goal in &results.coverage {
            let problem = (!goal.met).then(|| (FAILURE, shortfall(goal)));
            suite.add("coverage", &goal.name, problem);
        }
        for gap in results.gaps.iter().filter(|it| it.is_decisive()) {
            suite.add("gaps", &gap.subject, Some((ERROR, gap.to_string())));
        }
        let interrupted = results.interrupted.iter();
        let mut errors = results.harness.errors.clone();
        errors.extend(interrupted.map(|when| format!("interrupted: {when}")));
        let problem = (!errors.is_empty()).then(|| (ERROR, errors.join("\n")));
        suite.add("harness", "no errors", problem);
        format!(
            "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n<testsuites>\n\
             <testsuite name=\"{}\" tests=\"{}\" failures=\"{}\" errors=\"{}\" skipped=\"0\" \
             time=\"{:.3}\" timestamp=\"{}\">\n<properties>\n{}</properties>\n\
             {}</testsuite>\n</testsuites>\n",
            escape(&self.folder.name()),
            suite.cases.len(),
            suite.failures,
            suite.errors,
            self.timeline.end_ns as f64 / 1e9,
            escape(&self.folder.run.started),
            properties.collect::<String>(),
            suite.cases.concat()
        )
    }

    fn failure_message(&self, property: &Property) -> String {
        let names = property.violation_names().join(", ");
        let mut lines = vec![names, property.reason.clone()];
        lines.retain(|line| !line.is_empty());
        lines.extend(Circumstances::of(property, self).map(|it| it.text()));
        lines.join("\n")
    }
}

fn proofs(property: &Property) -> String {
    let mut lines = Vec::new();
    for paragraph in paragraphs(property, Room::FILE, Room::FILE) {
        lines.push(format!("\n{}", paragraph.heading));
        let body = paragraph.operations.iter().chain(&paragraph.steps);
        lines.extend(body.map(|line| format!("  {line}")));
    }
    lines.join("\n")
}

/// Escapes text for an attribute or an element. Replaces characters that XML 1.0 does not allow.
fn escape(text: &str) -> String {
    let mut escaped = String::with_capacity(text.len());
    for character in text.chars() {
        match character {
            '&' => escaped.push_str("&amp;"),
            '<' => escaped.push_str("&lt;"),
            '>' => escaped.push_str("&gt;"),
            '"' => escaped.push_str("&quot;"),
            '\n' => escaped.push_str("&#10;"),
            '\t' => escaped.push('\t'),
            '\0'..='\u{1f}' | '\u{fffe}' | '\u{ffff}' => escaped.push('?'),
            other => escaped.push(other),
        }
    }
    escaped
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn markup_is_escaped() {
        assert_eq!(
            escape("</failure>\"&\u{0}\n"),
            "&lt;/failure&gt;&quot;&amp;?&#10;"
        );
    }
}
