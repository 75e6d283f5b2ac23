//! The summary that is shown on the terminal after a run.

use ordeal_checker::Verdict;

use crate::report::Report;
use crate::report::analysis::findings::{Room, paragraphs};
use crate::report::analysis::summary::{Summary, shortfall};
use crate::report::text::plain;

/// The room for the first finding of a property, and for each of the others.
const FIRST: Room = Room {
    operations: 8,
    steps: 12,
};
const OTHERS: Room = Room {
    operations: 3,
    steps: 3,
};

impl Report {
    pub fn terminal(&self, color: bool) -> String {
        let (results, summary) = (self.results(), Summary::new(self));
        let paint = |class: &str, text: &str| match (color, class) {
            (false, _) => text.to_owned(),
            (true, "valid") => format!("\x1b[1;32m{text}\x1b[0m"),
            (true, "invalid") => format!("\x1b[1;31m{text}\x1b[0m"),
            (true, "soft") => format!("\x1b[2m{text}\x1b[0m"),
            (true, _) => format!("\x1b[1;33m{text}\x1b[0m"),
        };
        let banner = &summary.banner;
        let title = paint(banner.class, &banner.title.to_uppercase());
        let sentence = plain(&banner.sentence());
        let mut lines = vec![match banner.violations.as_str() {
            "" => format!("\n{title}  {sentence}\n"),
            names => {
                let story: Vec<String> = summary
                    .story
                    .iter()
                    .map(|it| format!("{:>9}  {}", it.time(), plain(&it.text)))
                    .collect();
                format!(
                    "\n{title}  {}\n\n{}\n\n{sentence}\n",
                    plain(names),
                    story.join("\n")
                )
            }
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
        for error in &results.harness.errors {
            let text = error.lines().map(plain).collect::<Vec<_>>().join("\n ");
            lines.push(format!("  {} {text}", paint("unknown", "harness error:")));
        }
        lines.join("\n") + "\n"
    }
}
