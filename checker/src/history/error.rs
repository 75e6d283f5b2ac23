//! Errors of recordings, with their positions.

use std::fmt::Display;
use std::io;

use crate::budget::Exhausted;

/// A recording that could not be read.
#[derive(Debug, thiserror::Error)]
pub enum ReadError {
    /// A syntax error.
    #[error("line {line}, column {column}: expected {expected}, found {found}")]
    Syntax {
        /// Counted from one.
        line: u64,
        /// Counted from one, in bytes.
        column: u64,
        /// A description of valid input at this position.
        expected: String,
        /// A description of the actual input.
        found: String,
    },
    /// A binary file is damaged, or has no history.
    #[error("{0}")]
    Binary(String),
    /// An I/O error.
    #[error("reading the history: {0}")]
    Io(#[source] io::Error),
    /// The deadline passed.
    #[error("the time budget ran out while the history was read")]
    OutOfTime,
    /// The process grew by more than [`ReadOptions::memory_bytes`](super::ReadOptions).
    #[error("{} while the history was read", Exhausted::Memory)]
    OutOfMemory,
}

impl From<io::Error> for ReadError {
    fn from(error: io::Error) -> Self {
        match error.kind() {
            io::ErrorKind::OutOfMemory => Self::OutOfMemory,
            _ => Self::Io(error),
        }
    }
}

impl From<Exhausted> for ReadError {
    fn from(exhausted: Exhausted) -> Self {
        match exhausted {
            Exhausted::Memory => Self::OutOfMemory,
            _ => Self::OutOfTime,
        }
    }
}

impl ReadError {
    /// An error at this byte of a text.
    pub(super) fn at(text: &[u8], at: usize, expected: &str, found: &str) -> Self {
        let before = &text[..at.min(text.len())];
        let line_start = memchr::memrchr(b'\n', before).map_or(0, |at| at + 1);
        let line = memchr::memchr_iter(b'\n', before).count() as u64 + 1;
        let column = (before.len() - line_start) as u64 + 1;
        Unexpected::new(expected, found).on_line(line, column)
    }

    /// The error in a part of a file, as one of the whole file.
    pub(super) fn below(mut self, lines_above: u64) -> Self {
        if let Self::Syntax { line, .. } = &mut self {
            *line += lines_above;
        }
        self
    }

    /// An error of the JSON parser.
    pub(super) fn json(error: &serde_json::Error) -> Self {
        let message = error.to_string();
        let found = message.split(" at line ").next().unwrap_or_default();
        let (line, column) = (error.line() as u64, error.column() as u64);
        Unexpected::new("ops as JSON objects", found).on_line(line, column)
    }
}

/// A syntax error whose position is not known yet.
#[derive(Debug)]
pub(super) struct Unexpected {
    pub(super) expected: String,
    pub(super) found: String,
}

impl Unexpected {
    pub(super) fn new(expected: impl Display, found: impl Display) -> Self {
        let (expected, found) = (expected.to_string(), found.to_string());
        Unexpected { expected, found }
    }

    /// The error at this byte of a text.
    pub(super) fn at(self, text: &[u8], at: usize) -> ReadError {
        ReadError::at(text, at, &self.expected, &self.found)
    }

    pub(super) fn on_line(self, line: u64, column: u64) -> ReadError {
        ReadError::Syntax {
            line,
            column,
            expected: self.expected,
            found: self.found,
        }
    }
}

/// A recording that can be read but is malformed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the history is malformed: op {index} {problem}")]
pub struct HistoryError {
    /// The index of the first op that does not fit.
    pub index: u64,
    /// Describes the mistake and the expected form.
    pub problem: String,
}

impl From<HistoryError> for String {
    fn from(error: HistoryError) -> Self {
        error.to_string()
    }
}
