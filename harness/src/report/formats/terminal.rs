//! The summary that is shown on the terminal after a run.

use ordeal_checker::Verdict;

use crate::report::Report;
use crate::report::analysis::summary::{Summary, shortfall};
use crate::report::text::plain;

const STEPS_SHOWN: usize = 12;
const STEPS_FIRST: usize = 4;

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
        let mut lines = vec![format!("\n{title}  {}\n", plain(&banner.sentence()))];
        lines.extend(summary.circumstances.map(|it| plain(&it.text()) + "\n"));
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
        for property in &results.properties {
            let steps = &property.report.explanation;
            if property.verdict == Verdict::Valid || steps.is_empty() {
                continue;
            }
            lines.push(String::new());
            lines.push(paint(property.verdict.name(), &plain(&property.name)));
            let mut steps: Vec<String> = steps.iter().map(|step| plain(step)).collect();
            // The first steps introduce the operations, the last ones draw the conclusion.
            if let Some(excess @ 1..) = steps.len().checked_sub(STEPS_SHOWN) {
                let note = format!("… {excess} more in the HTML report");
                steps.splice(STEPS_FIRST..STEPS_FIRST + excess, [note]);
            }
            lines.extend(steps.iter().map(|step| format!("  · {step}")));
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
