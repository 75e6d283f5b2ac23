//! The summary that is shown on the terminal after a run.

use ordeal_checker::Verdict;
use ordeal_store::verdict::PropertyKind;

use crate::report::Report;
use crate::report::analysis::findings::{Paragraph, Room, paragraphs};
use crate::report::analysis::story::{self, Event, Symptom};
use crate::report::analysis::summary::{Summary, shortfall};
use crate::report::text::{clip, plain};

/// The room for the first finding of a property, and for each of the others.
const FIRST: Room = Room {
    operations: 8,
    steps: 12,
};
const OTHERS: Room = Room {
    operations: 3,
    steps: 3,
};

/// The room for the one proof of the short form.
const PROOF: Room = Room {
    operations: 6,
    steps: 8,
};
const LINE_BYTES_MAX: usize = 300;

fn paint(color: bool, class: &str, text: &str) -> String {
    match (color, class) {
        (false, _) => text.to_owned(),
        (true, "valid") => format!("\x1b[1;32m{text}\x1b[0m"),
        (true, "invalid") => format!("\x1b[1;31m{text}\x1b[0m"),
        (true, "soft") => format!("\x1b[2m{text}\x1b[0m"),
        (true, _) => format!("\x1b[1;33m{text}\x1b[0m"),
    }
}

fn story_lines(story: &[Event]) -> String {
    let lines: Vec<String> = story
        .iter()
        .map(|it| format!("{:>9}  {}", it.time(), plain(&it.text)))
        .collect();
    lines.join("\n")
}

/// What proves a symptom, beyond its line of the story.
fn proof_lines(
    Symptom {
        failure,
        evidence,
        finding,
        ..
    }: &Symptom,
) -> Vec<String> {
    let Paragraph {
        heading,
        mut operations,
        mut steps,
    } = Paragraph::new(finding, PROOF);
    if failure.error().is_some() {
        // An error begins with its message.
        steps = evidence
            .log()
            .iter()
            .take(PROOF.steps)
            .map(|it| format!("log: {it}"))
            .collect();
    }
    steps.retain(|it| *it != evidence.reason);
    if !finding.transactions.is_empty() {
        // The steps list them.
        operations.clear();
    }
    let body = operations
        .into_iter()
        .chain(steps.iter().map(|it| format!("· {it}")));
    let mut lines: Vec<String> = body
        .map(|it| format!("  {}", plain(&clip(&it, LINE_BYTES_MAX))))
        .collect();
    if !lines.is_empty() {
        let key = finding
            .ops
            .first()
            .map(|op| &op.key)
            .filter(|key| !key.is_null());
        let key = key.filter(|key| finding.ops.iter().all(|op| op.key == **key));
        let key = key.map(|key| format!(", key {key}")).unwrap_or_default();
        lines.insert(
            0,
            format!(
                "\n{}",
                plain(&format!("Proof ({}{key}): {heading}", evidence.name))
            ),
        );
    }
    lines
}

impl Report {
    /// An invalid run on one screen: its anomalies, its story and the first proof. None for other runs.
    pub fn terminal_in_short(&self, color: bool) -> Option<String> {
        let results = self.results();
        let symptoms = story::symptoms(self);
        let names = plain(&clip(&results.violation_names().join(", "), LINE_BYTES_MAX));
        let mut lines = vec![
            format!("\n{}  {names}\n", paint(color, "invalid", "INVALID")),
            story_lines(&story::tell(self, &symptoms)),
        ];
        lines.extend(proof_lines(symptoms.first()?));
        let mut notes = Vec::from_iter(symptoms[0].caveat().map(str::to_owned));
        for property in results
            .properties
            .iter()
            .filter(|it| it.verdict != Verdict::Valid)
        {
            // The crashes of a node that does not start are part of that symptom.
            let is_told = |it: &Symptom| {
                it.evidence.name == property.name
                    || property.kind == PropertyKind::Crashes && it.failure.error().is_some()
            };
            if !symptoms.iter().any(is_told) {
                let verdict = property.verdict.name();
                notes.push(format!(
                    "also {verdict}: {}: {}",
                    property.name, property.reason
                ));
            }
        }
        notes.extend(results.other_gaps().map(ToString::to_string));
        let mut notes: Vec<String> = notes
            .iter()
            .map(|it| format!("  {}", plain(&clip(it, LINE_BYTES_MAX))))
            .collect();
        notes.extend(self.harness_errors(color));
        lines.extend((!notes.is_empty()).then(|| format!("\n{}", notes.join("\n"))));
        Some(lines.join("\n") + "\n")
    }

    fn harness_errors(&self, color: bool) -> impl Iterator<Item = String> {
        self.results().harness.errors.iter().map(move |error| {
            let text = error.lines().map(plain).collect::<Vec<_>>().join("\n ");
            format!("  {} {text}", paint(color, "unknown", "harness error:"))
        })
    }

    /// With the settings, the figures and all findings.
    pub fn terminal(&self, color: bool) -> String {
        let (results, summary) = (self.results(), Summary::new(self));
        let paint = |class: &str, text: &str| paint(color, class, text);
        let banner = &summary.banner;
        let title = paint(banner.class, &banner.title.to_uppercase());
        let sentence = plain(&banner.sentence());
        let mut lines = vec![match banner.violations.as_str() {
            "" => format!("\n{title}  {sentence}\n"),
            names => format!(
                "\n{title}  {}\n\n{}\n\n{sentence}\n",
                plain(names),
                story_lines(&summary.story)
            ),
        }];
        lines.extend(summary.circumstances.map(|it| plain(&it.text()) + "\n"));
        for fact in &summary.facts {
            let names = std::iter::once(fact.name).chain(std::iter::repeat(""));
            let rows = names.zip(&fact.lines);
            lines.extend(rows.map(|(name, line)| format!("  {name:<13} {}", plain(line))));
        }
        lines.push(format!("  {:<13} {}\n", "Repeat", plain(&summary.command)));
        for part in &summary.parts {
            let mark = paint(part.class, part.mark);
            lines.push(format!(
                "  {mark} {:<11} {}",
                part.name,
                plain(&part.status)
            ));
        }
        lines.push(String::new());
        for figure in &summary.figures {
            let note = match figure.note.as_str() {
                "" => String::new(),
                note => format!("  {}", paint("soft", &plain(note))),
            };
            lines.push(format!("  {:<15} {:>9}{note}", figure.name, figure.value));
        }
        let properties = results.properties.iter();
        for property in properties.filter(|it| it.verdict != Verdict::Valid) {
            let mut body = Vec::new();
            if (Some(&property.name), &property.reason)
                != (banner.property.as_ref(), &banner.reason)
            {
                body.push(format!("  {}", plain(&property.reason)));
            }
            for paragraph in paragraphs(property, FIRST, OTHERS) {
                if !paragraph.heading.is_empty() {
                    body.push(format!("  {}", plain(&paragraph.heading)));
                }
                let operations = paragraph.operations.iter();
                body.extend(operations.map(|it| format!("    {}", paint("soft", &plain(it)))));
                body.extend(
                    paragraph
                        .steps
                        .iter()
                        .map(|it| format!("    · {}", plain(it))),
                );
            }
            if !body.is_empty() {
                lines.push(String::new());
                lines.push(paint(property.verdict.name(), &plain(&property.name)));
                lines.append(&mut body);
            }
        }
        if !summary.remarks.is_empty() {
            lines.push(String::new());
        }
        for remark in &summary.remarks {
            lines.push(format!("  {} {}", paint("soft", "note:"), plain(remark)));
        }
        for goal in results.missed_goals() {
            let text = plain(&format!("{} ({})", goal.name, shortfall(goal)));
            lines.push(format!("  {} {text}", paint("unknown", "goal not met:")));
        }
        lines.extend(self.harness_errors(color));
        lines.join("\n") + "\n"
    }
}
