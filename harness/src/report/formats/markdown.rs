//! A Markdown summary for the page of a CI job.

use ordeal_checker::Verdict;

use crate::report::Report;
use crate::report::analysis::summary::{Summary, shortfall};
use crate::verdict::BY_HAND;

const FAULTS_SHOWN: usize = 30;

impl Report {
    pub fn markdown(&self) -> String {
        let (results, summary) = (self.results(), Summary::new(self));
        let banner = &summary.banner;
        let sign = match banner.class {
            "valid" => "✅",
            "invalid" => "❌",
            _ => "❔",
        };
        let name = escape(&self.folder.name());
        let mut lines = vec![format!("## {sign} {}: {name}\n", banner.title)];
        lines.push(escape(&banner.sentence()) + "\n");
        lines.extend(summary.circumstances.map(|it| escape(&it.text()) + "\n"));
        lines.push("| | | |\n|---|---|---|".into());
        for part in &summary.parts {
            lines.push(row(&[part.mark, part.name, &part.status]));
        }
        lines.push("\n| figure | value | |\n|---|---:|---|".into());
        for figure in &summary.figures {
            lines.push(row(&[figure.name, &figure.value, &figure.note]));
        }
        let properties = results.properties.iter();
        for property in properties.filter(|it| it.verdict != Verdict::Valid) {
            let (name, verdict) = (escape(&property.name), property.verdict.name());
            lines.push(format!("\n### {name}: {verdict}\n"));
            lines.push(escape(&property.reason) + "\n");
            let steps = property.report.explanation.iter();
            lines.extend(steps.map(|step| format!("1. {}", escape(step))));
        }
        for goal in results.missed_goals() {
            let (name, shortfall) = (escape(&goal.name), escape(&shortfall(goal)));
            lines.push(format!("\n- goal not met: **{name}** ({shortfall})"));
        }
        for error in &results.harness.errors {
            lines.push(format!("\n- harness error: {}", escape(error)));
        }
        if !self.cluster.faults.is_empty() {
            lines.push("\n| # | fault | nodes | start (s) | duration (s) |".into());
            lines.push("|---:|---|---|---:|---:|".into());
        }
        for fault in self.cluster.faults.iter().take(FAULTS_SHOWN) {
            let (number, nodes) = (fault.number.to_string(), fault.targets.join(", "));
            let times_ns = [fault.start_ns, fault.end_ns - fault.start_ns];
            let [start, duration] = times_ns.map(|ns| format!("{:.1}", ns as f64 / 1e9));
            let name = match fault.kind.as_str() {
                BY_HAND => format!("{BY_HAND}: {}", fault.description),
                kind => kind.to_owned(),
            };
            lines.push(row(&[&number, &name, &nodes, &start, &duration]));
        }
        lines.push(format!(
            "\nTo repeat this run, use seed {} and the `playbook.yaml` in its folder.\n",
            self.folder.run.seed
        ));
        lines.join("\n")
    }
}

fn row(cells: &[&str]) -> String {
    let cells: Vec<String> = cells.iter().map(|cell| escape(cell)).collect();
    format!("| {} |", cells.join(" | "))
}

/// Escapes markup and joins lines.
fn escape(text: &str) -> String {
    let mut escaped = String::with_capacity(text.len());
    for character in text.chars() {
        match character {
            control if control.is_control() => escaped.push(' '),
            // A zero-width space keeps a pull request from notifying anybody.
            '@' => escaped.push_str("@&#8203;"),
            '<' => escaped.push_str("&lt;"),
            '\\' | '`' | '*' | '_' | '[' | ']' | '|' | '#' | '>' | '!' | '&' | '~' | '$' => {
                escaped.push('\\');
                escaped.push(character);
            }
            other => escaped.push(other),
        }
    }
    escaped
}
