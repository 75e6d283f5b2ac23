//! Finds the error with which a server has died in its log, and gives it a title that is the same in every run.
//!
//! A log is read as [lines](mod@line), which form [entries](entry). One of these is the [cause] of the exit. Its [title]
//! has the error, and the first function of the program's own among its [frames].

mod cause;
mod entry;
mod erlang;
mod former;
mod frames;
mod line;
#[cfg(test)]
mod tests;
mod text;
mod title;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use entry::Entry;

const EXCERPT_LINES_MAX: usize = 40;
const LINE_CHARS_MAX: usize = 1_000;

/// The error with which a process has ended.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ServerError {
    /// Its message without numbers and paths, and its function.
    pub title: String,
    /// The log from the start of the error.
    pub excerpt: String,
    /// Its title in earlier releases, if they find an error. Only a run in progress has it.
    #[serde(skip)]
    pub former_title: Option<String>,
}

impl ServerError {
    /// True if a line of a log has the level of an error, or a graver one.
    pub fn is_in(line: &str) -> bool {
        line::Line::read(line).rank >= line::Rank::Error
    }

    /// The cause of a process's end. `log` is what that process has written.
    pub fn of_exit(log: &str, code: u8) -> Option<ServerError> {
        let entries = entry::parse(log);
        let cause = &entries[cause::find(&entries, code)?..];
        Some(ServerError::new(cause, former::of_exit(log, code)))
    }

    /// An error of which it is known that it begins with the first line.
    pub fn at_start(log: &str) -> Option<ServerError> {
        let entries = entry::parse(log);
        (!entries.is_empty()).then(|| ServerError::new(&entries, former::at_start(log)))
    }

    /// The title of an excerpt with its numbers and paths. None unless the excerpt has this title.
    pub fn as_logged(excerpt: &str, title: &str) -> Option<String> {
        let entries = entry::parse(excerpt);
        let (message, _) = title::parts(entries.first()?);
        // A short excerpt may lack the function.
        let place = title.strip_prefix(&text::generalise(&message))?;
        (place.is_empty() || place.starts_with(" in ")).then(|| message + place)
    }

    fn new(entries: &[Entry<'_>], former_title: Option<String>) -> ServerError {
        let lines = entries
            .iter()
            .flat_map(|it| &it.lines)
            .take(EXCERPT_LINES_MAX);
        let lines: Vec<String> = lines
            .map(|it| it.chars().take(LINE_CHARS_MAX).collect())
            .collect();
        ServerError {
            title: title::of(&entries[0]),
            excerpt: lines.join("\n"),
            former_title,
        }
    }
}

/// A regular expression that is compiled once.
macro_rules! pattern {
    ($text:expr) => {{
        static PATTERN: std::sync::LazyLock<regex_lite::Regex> =
            std::sync::LazyLock::new(|| regex_lite::Regex::new($text).expect("a valid pattern"));
        &*PATTERN
    }};
}
use pattern;
