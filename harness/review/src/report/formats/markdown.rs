//! A Markdown summary for the page of a CI job.

use std::collections::BTreeSet;

use ordeal_checker::Verdict;
use ordeal_store::verdict::{Property, Results};

use crate::report::Report;
use crate::report::analysis::circumstances::Circumstances;
use crate::report::analysis::faults::FaultView;
use crate::report::analysis::findings::{Room, paragraphs};
use crate::report::analysis::reported::assertion_rows;
use crate::report::analysis::summary::{Summary, shortfall};
use crate::report::text::{many, plain};

const FAULTS_SHOWN: usize = 50;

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
        if !banner.violations.is_empty() {
            lines.push(format!("**{}**\n", escape(&banner.violations)));
            lines.extend(
                summary
                    .story
                    .iter()
                    .map(|it| format!("- {}: {}", it.time(), escape(&it.text))),
            );
            lines.push(String::new());
        }
        lines.push(escape(&banner.sentence()) + "\n");
        lines.extend(summary.circumstances.map(|it| escape(&it.text()) + "\n"));
        lines.push("| tested | |\n|---|---|".into());
        for fact in &summary.facts {
            let names = std::iter::once(fact.name).chain(std::iter::repeat(""));
            lines.extend(names.zip(&fact.lines).map(|(name, it)| row(&[name, it])));
        }
        lines.push(self.repeat(&summary.command));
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
            lines.extend(self.property_section(property, banner.property.as_ref()));
        }
        for goal in results.missed_goals() {
            let (name, shortfall) = (escape(&goal.name), escape(&shortfall(goal)));
            lines.push(format!("\n- goal not met: **{name}** ({shortfall})"));
        }
        for error in &results.harness.errors {
            lines.push(format!("\n- harness error: {}", escape(error)));
        }
        for remark in &summary.remarks {
            lines.push(format!("\n- note: {}", escape(remark)));
        }
        lines.extend(assertion_table(results));
        lines.extend(fault_table(&self.cluster.faults));
        lines.join("\n") + "\n"
    }

    /// This file is sent to other people, so it has no path of the machine that wrote it.
    fn repeat(&self, command: &str) -> String {
        let folder = self.folder.absolute();
        let relative = command.replace(&*folder.to_string_lossy(), &self.folder.name());
        let place = if relative == command {
            ""
        } else {
            ", from the folder that contains it"
        };
        // An indented block has no fence that the command could close.
        format!("\nTo repeat this run{place}:\n\n    {}\n", plain(&relative))
    }

    fn property_section(&self, property: &Property, in_banner: Option<&String>) -> Vec<String> {
        let (name, verdict) = (escape(&property.name), property.verdict.name());
        let mut lines = vec![
            format!("\n### {name}: {verdict}\n"),
            escape(&property.reason),
        ];
        if in_banner != Some(&property.name) {
            let circumstances = Circumstances::of(property, self);
            lines.extend(circumstances.map(|it| format!("\n{}", escape(&it.text()))));
        }
        for paragraph in paragraphs(property, Room::FILE, Room::FILE) {
            if !paragraph.heading.is_empty() {
                lines.push(format!("\n#### {}", escape(&paragraph.heading)));
            }
            for (bullet, items) in [("-", &paragraph.operations), ("1.", &paragraph.steps)] {
                lines.extend((!items.is_empty()).then(String::new));
                lines.extend(items.iter().map(|it| format!("{bullet} {}", escape(it))));
            }
        }
        lines
    }
}

fn assertion_table(results: &Results) -> Vec<String> {
    let (rows, mut lines) = (assertion_rows(results), Vec::new());
    if !rows.is_empty() {
        lines.push("\n| assertion | kind | result | first in | source line |".into());
        lines.push("|---|---|---|---|---|".into());
    }
    for it in &rows {
        lines.push(row(&[
            &it.message,
            it.kind,
            it.result,
            &it.first,
            &it.location,
        ]));
    }
    if rows.len() < results.assertions.len() {
        let more = results.assertions.len() - rows.len();
        lines.push(format!("\nresults.json has {more} more."));
    }
    lines
}

fn fault_table(faults: &[FaultView]) -> Vec<String> {
    let (shown, later) = faults.split_at(faults.len().min(FAULTS_SHOWN));
    let mut lines = Vec::new();
    if !shown.is_empty() {
        lines.push("\n| # | fault | nodes | start (s) | duration (s) | description |".into());
        lines.push("|---:|---|---|---:|---:|---|".into());
    }
    for fault in shown {
        let (number, nodes) = (fault.number.to_string(), fault.targets.join(", "));
        let times_ns = [fault.start_ns, fault.end_ns - fault.start_ns];
        let [start, duration] = times_ns.map(|ns| format!("{:.1}", ns as f64 / 1e9));
        let name = match (fault.installed, fault.healed) {
            _ if fault.may_have_acted => format!("{} (outcome unknown)", fault.kind),
            (false, _) => format!("{} (not installed)", fault.kind),
            (true, false) => format!("{} (not healed)", fault.kind),
            (true, true) => fault.kind.clone(),
        };
        let description = &fault.description;
        lines.push(row(&[
            &number,
            &name,
            &nodes,
            &start,
            &duration,
            description,
        ]));
    }
    if !later.is_empty() {
        let kinds: BTreeSet<&str> = later.iter().map(|fault| fault.kind.as_str()).collect();
        let kinds = escape(&Vec::from_iter(kinds).join(", "));
        let later = many(later.len(), "later fault");
        lines.push(format!("\nresults.json has {later}: {kinds}."));
    }
    lines
}

fn row(cells: &[&str]) -> String {
    let cells: Vec<String> = cells.iter().map(|cell| escape(cell)).collect();
    format!("| {} |", cells.join(" | "))
}

/// Escapes markup and joins lines.
pub fn escape(text: &str) -> String {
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
