//! Splits a log into entries: a line, and the lines of its stack trace or its report.

use super::line::{Line, Rank};
use super::pattern;

pub(super) const TRACEBACK: &str = "Traceback (most recent call last)";

/// The line before and after the report of a race detector.
const RULE: &str = "==================";

#[derive(Debug)]
pub(super) struct Entry<'a> {
    pub(super) head: Line,
    pub(super) lines: Vec<&'a str>,
}

pub(super) fn parse(log: &str) -> Vec<Entry<'_>> {
    let lines: Vec<&str> = log.lines().filter(|it| !it.trim().is_empty()).collect();
    let mut entries: Vec<Entry> = Vec::new();
    let mut rest = &lines[..];
    while let [line, later @ ..] = rest {
        if let Some(entry) = uncaught_in_node(rest) {
            rest = &rest[entry.lines.len()..];
            entries.push(entry);
            continue;
        }
        let mut head = Line::read(line);
        match entries.last_mut() {
            Some(last) if last.goes_on_with(line, head.rank, later.first().unwrap_or(&"")) => {
                last.add(line);
            }
            last => {
                // Go prints only the address of a value with which a logger panics.
                if pattern!(r"^panic: \(\S+\) \(?0x").is_match(line)
                    && let Some(logged) = last.filter(|it| it.head.rank == Rank::Fatal)
                {
                    head.message.clone_from(&logged.head.message);
                }
                entries.push(Entry {
                    head,
                    lines: vec![line],
                });
            }
        }
        rest = later;
    }
    // A program that prints an exception and exits: the routine line before it only seems to have logged it.
    if let Some(last) = entries
        .last_mut()
        .filter(|it| it.head.rank == Rank::Routine)
        && let Some(head) = last
            .lines
            .get(1)
            .map(|it| Line::read(it))
            .filter(|it| it.rank == Rank::Error)
    {
        let lines = last.lines.split_off(1);
        entries.push(Entry { head, lines });
    }
    entries
}

/// Node.js prints the place, the line of source and a caret before an uncaught error.
fn uncaught_in_node<'a>(lines: &[&'a str]) -> Option<Entry<'a>> {
    let all @ [place, _, caret, message] = lines.first_chunk()?;
    let is_header = caret.trim_start().starts_with('^') && pattern!(r"^\S+:\d+$").is_match(place);
    is_header.then(|| Entry {
        head: Line::new(Rank::Panic, message),
        lines: all.to_vec(),
    })
}

fn is_indented(line: &str) -> bool {
    line.starts_with([' ', '\t'])
}

impl<'a> Entry<'a> {
    /// Its stack trace, among other text.
    pub(super) fn trace(&self) -> String {
        self.head
            .trace
            .clone()
            .unwrap_or_else(|| self.lines.join("\n"))
    }

    fn add(&mut self, line: &'a str) {
        // An exception that reaches the top of the program ends it.
        let is_at_top = self.head.rank == Rank::Error && line.ends_with(", in <module>");
        if is_at_top || line.starts_with("Node.js v") {
            self.head.rank = self.head.rank.max(Rank::Fatal);
        }
        self.lines.push(line);
    }

    fn goes_on_with(&self, line: &str, rank: Rank, next: &str) -> bool {
        let (first, last) = (self.lines[0], self.lines[self.lines.len() - 1]);
        let is_trace = pattern!(
            r"^(Caused by|([a-z]\w*\.)+[\w$]+(Exception|Error)\b|During handling of|The above exception|goroutine \d|\}$|Node\.js v|\*\*\* Check failure|(?i:stack ?(back)?trace:))"
        );
        let has_level = !matches!(self.head.rank, Rank::Plain | Rank::Panic);
        let is_single = self.lines.len() == 1;
        if line.contains(TRACEBACK) && !line.starts_with("   ") && !line.starts_with('{') {
            return is_trace.is_match(last)
                || (self.head.rank >= Rank::Error && has_level && is_single);
        }
        // The exception of Python follows its frames, and the message of Rust its location.
        if (is_indented(last)
            && self
                .lines
                .iter()
                .take(2)
                .any(|it| it.starts_with(TRACEBACK)))
            || (is_single && first.contains(" panicked at ") && first.ends_with(':'))
        {
            return true;
        }
        let is_of_race = pattern!("WARNING: (DATA RACE|ThreadSanitizer)").is_match(first)
            && (last != RULE || pattern!(r"^(Found|ThreadSanitizer: reported) \d").is_match(line));
        let is_of_erlang = first.starts_with('=') && line.starts_with(['*', '{', 'E']);
        let is_go_frame = pattern!(r"^\t\S+\.(go|s):\d").is_match(next);
        let is_of_report =
            self.head.rank == Rank::Panic || is_of_race || is_of_erlang || is_go_frame;
        (is_indented(line) && rank != Rank::Panic)
            || (is_trace.is_match(line) && (has_level || !is_single))
            || (rank == Rank::Plain && is_of_report)
    }
}
