//! Positions in a YAML document, for the errors of checks that follow parsing.

use crate::source::{Source, Step, YamlError};

/// A path into a document. It does not have to exist: errors then point to its nearest parent.
#[derive(Debug)]
pub struct Cursor<'a> {
    source: &'a Source,
    path: Vec<Step>,
}

impl<'a> Cursor<'a> {
    pub fn root(source: &'a Source) -> Self {
        let path = Vec::new();
        Cursor { source, path }
    }

    /// Descends to a key or an index.
    #[must_use]
    pub fn join(&self, step: impl Into<Step>) -> Self {
        let path = [&self.path[..], &[step.into()]].concat();
        Cursor { path, ..*self }
    }

    /// Gives an error this position.
    pub fn check<T>(&self, result: Result<T, String>) -> Result<T, YamlError> {
        result.map_err(|why| self.error(why))
    }

    pub fn error(&self, message: impl Into<String>) -> YamlError {
        self.source.error(&self.path, message)
    }
}
