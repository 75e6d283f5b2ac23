//! Finds the error with which a server has died in its log, and gives it a title that is the same in every run.
//!
//! A dying server logs a burst of errors, of which the first is the cause and the others report the shutdown.
//! Errors earlier in its life, and those of the network, are what any fault brings about.

mod entry;
#[cfg(test)]
mod tests;
mod title;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use entry::{Entry, Rank};

/// A burst of errors has at most this many other entries in a row, also after its last error.
const GAP_MAX: usize = 25;

const EXCERPT_LINES_MAX: usize = 40;
const LINE_CHARS_MAX: usize = 1_000;

/// The error with which a process has ended.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ServerError {
    /// Its message, without numbers and paths.
    pub(crate) title: String,
    /// The log from the start of the error.
    pub(crate) excerpt: String,
}

impl ServerError {
    /// The cause of a process's end. `log` is what that process has written.
    pub(crate) fn of_exit(log: &str, code: u8) -> Option<ServerError> {
        let entries = entry::parse(log);
        let (mut burst, mut end) = (Vec::new(), entries.len());
        for (at, entry) in entries.iter().enumerate().rev() {
            if end - at > GAP_MAX {
                break;
            }
            if entry.rank > Rank::Error || (entry.rank == Rank::Error && !entry.is_of_network()) {
                burst.insert(0, at);
                end = at;
            }
        }
        let worst = burst.iter().map(|at| entries[*at].rank).max();
        let first = burst
            .into_iter()
            .find(|at| Some(entries[*at].rank) == worst);
        // A signal ends a process at any line, so an ordinary error before it is chance.
        if (129..160).contains(&code) && worst < Some(Rank::Fatal) {
            return None;
        }
        // Many programs only print why they give up.
        let last = entries
            .len()
            .checked_sub(1)
            .filter(|at| entries[*at].rank > Rank::Routine);
        Some(ServerError::new(&entries[first.or(last)?..]))
    }

    /// An error of which it is known that it begins with the first line.
    pub(crate) fn at_start(log: &str) -> Option<ServerError> {
        let entries = entry::parse(log);
        (!entries.is_empty()).then(|| ServerError::new(&entries))
    }

    /// The title of an excerpt with its numbers and paths. None unless the excerpt has this title.
    pub(crate) fn as_logged(excerpt: &str, title: &str) -> Option<String> {
        let entries = entry::parse(excerpt);
        let first = entries.first().filter(|it| title::of(it) == title)?;
        let (message, place) = title::parts(first);
        let place = place.map(|it| format!(" ({it})")).unwrap_or_default();
        Some(message + &place)
    }

    fn new(entries: &[Entry<'_>]) -> ServerError {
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
