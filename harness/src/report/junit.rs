//! `JUnit` XML, which every CI system can show.
//!
//! A violated property and a missed coverage goal are failures. An undecided property and a failure
//! of the harness are errors. Nothing is `skipped`, because CI systems let skipped tests pass.

use std::fmt::Write as _;

use ordeal_checker::Verdict;

use super::Report;
use super::folder::text;

enum Problem {
    Failure(String),
    Error(String),
}

struct Case {
    class: &'static str,
    name: String,
    problem: Option<Problem>,
}

pub(super) fn render(report: &Report) -> String {
    let cases = cases(report);
    let failures = cases
        .iter()
        .filter(|c| matches!(c.problem, Some(Problem::Failure(_))))
        .count();
    let errors = cases
        .iter()
        .filter(|c| matches!(c.problem, Some(Problem::Error(_))))
        .count();
    let mut xml = String::from("<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n<testsuites>\n");
    let _ = writeln!(
        xml,
        "<testsuite name=\"{}\" tests=\"{}\" failures=\"{failures}\" errors=\"{errors}\" skipped=\"0\" time=\"{:.3}\" timestamp=\"{}\">",
        escape(&report.folder.name()),
        cases.len(),
        report.timeline.end_ns as f64 / 1e9,
        escape(&report.folder.run.started),
    );
    for case in cases {
        let (class, name) = (case.class, escape(&case.name));
        let _ = write!(
            xml,
            "<testcase classname=\"ordeal.{class}\" name=\"{name}\""
        );
        let (tag, why) = match case.problem {
            Some(Problem::Failure(why)) => ("failure", escape(&why)),
            Some(Problem::Error(why)) => ("error", escape(&why)),
            None => {
                xml.push_str("/>\n");
                continue;
            }
        };
        let _ = writeln!(xml, "><{tag} message=\"{why}\">{why}</{tag}></testcase>");
    }
    xml.push_str("</testsuite>\n</testsuites>\n");
    xml
}

fn cases(report: &Report) -> Vec<Case> {
    let results = &report.folder.results;
    let properties = results.properties.iter().map(|property| Case {
        class: "properties",
        name: property.name.clone(),
        problem: match property.verdict {
            Verdict::Valid => None,
            Verdict::Invalid => {
                let mut lines = vec![property.reason.clone()];
                lines.extend(report.circumstances(property).map(|it| it.text()));
                Some(Problem::Failure(lines.join("\n")))
            }
            Verdict::Unknown => Some(Problem::Error(property.reason.clone())),
        },
    });
    let coverage = results.coverage.iter().map(|goal| Case {
        class: "coverage",
        name: goal.name.clone(),
        problem: (!goal.met).then(|| {
            Problem::Failure(format!(
                "wanted {}, got {}",
                text(&goal.wanted),
                text(&goal.got)
            ))
        }),
    });
    let interrupted = results.interrupted.iter();
    let mut problems = results.harness.errors.clone();
    problems.extend(interrupted.map(|when| format!("interrupted: {when}")));
    let harness = Case {
        class: "harness",
        name: "no errors".into(),
        problem: (!problems.is_empty()).then(|| Problem::Error(problems.join("\n"))),
    };
    properties.chain(coverage).chain([harness]).collect()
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
