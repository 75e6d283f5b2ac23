//! Errors of recordings, with their positions.

use std::io;
use std::time::Instant;

use crate::budget::process_memory::GrowthLimit;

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
        /// What was expected.
        expected: String,
        /// What was found.
        found: String,
    },
    /// A binary file is damaged, or has no history.
    #[error("{0}")]
    Binary(String),
    /// An I/O error.
    #[error("reading the history: {0}")]
    Io(#[from] io::Error),
    /// The deadline passed.
    #[error("the time budget ran out while the history was read")]
    OutOfTime,
    /// The process grew by more than [`ReadOptions::memory_bytes`](super::ReadOptions).
    #[error("the memory budget ran out while the history was read")]
    OutOfMemory,
}

impl ReadError {
    /// An error at this byte of a text.
    pub(super) fn at(text: &[u8], at: usize, expected: &str, found: &str) -> Self {
        let before = &text[..at.min(text.len())];
        let line_start = memchr::memrchr(b'\n', before).map_or(0, |at| at + 1);
        ReadError::Syntax {
            line: memchr::memchr_iter(b'\n', before).count() as u64 + 1,
            column: (before.len() - line_start) as u64 + 1,
            expected: expected.to_owned(),
            found: found.to_owned(),
        }
    }

    /// An error of the JSON parser.
    pub(super) fn json(error: &serde_json::Error) -> Self {
        let message = error.to_string();
        ReadError::Syntax {
            line: error.line() as u64,
            column: error.column() as u64,
            expected: "ops as JSON objects".into(),
            found: message.split(" at line ").next().unwrap_or_default().into(),
        }
    }
}

/// Stops reading at a deadline.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Clock {
    pub(super) deadline: Option<Instant>,
    pub(super) memory: Option<GrowthLimit>,
    ticks: u32,
}

impl Clock {
    pub(super) fn until(deadline: Option<Instant>) -> Self {
        Clock {
            deadline,
            ..Clock::default()
        }
    }

    /// Returns an error if no time or no memory is left.
    pub(super) fn look(&self) -> Result<(), ReadError> {
        let now = Instant::now();
        if self.deadline.is_some_and(|deadline| now >= deadline) {
            return Err(ReadError::OutOfTime);
        }
        match self.memory.and_then(|limit| limit.exceeded(now)) {
            Some(_) => Err(ReadError::OutOfMemory),
            None => Ok(()),
        }
    }

    /// Checks the limits once every few thousand calls.
    pub(super) fn tick(&mut self) -> Result<(), ReadError> {
        const LOOK_EVERY: u32 = 1 << 12;
        self.ticks += 1;
        if self.ticks == LOOK_EVERY {
            self.ticks = 0;
            self.look()?;
        }
        Ok(())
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
