//! The stages of a hunt that has only a system file, and how far each has come.

use std::fmt;

use ordeal_yaml::units::Span;
use serde::Serialize;

use crate::trials::Source;

/// In the order of their yield.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Stage {
    Basics,
    Sweep,
    Scenes,
    /// Also the variations of playbooks.
    Episodes,
}

impl Stage {
    pub(super) const ALL: [Stage; 4] =
        [Stage::Basics, Stage::Sweep, Stage::Scenes, Stage::Episodes];

    pub(super) fn source(self) -> Source {
        [
            Source::Basics,
            Source::Sweep,
            Source::Scenes,
            Source::Episodes,
        ][self as usize]
    }
}

impl fmt::Display for Stage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&format!("{self:?}").to_lowercase())
    }
}

/// A stage or a scene.
#[derive(Debug, Default, Clone, Serialize)]
pub(super) struct Row {
    pub(super) name: String,
    /// What the numbers count.
    pub(super) unit: &'static str,
    pub(super) made: usize,
    /// As far as the recordings and rehearsals so far show.
    pub(super) possible: usize,
    /// The attempts in which a strike waited for its step in vain.
    pub(super) missed: usize,
    /// How long the rest would take in one lab.
    pub(super) seconds_left: Option<u64>,
    /// What the numbers leave out, or what would enable it.
    pub(super) note: Option<String>,
}

impl fmt::Display for Row {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Row {
            name,
            unit,
            made,
            possible,
            missed,
            ..
        } = self;
        let parts = [
            (*possible > 0).then(|| format!("{made} of {possible} {unit}")),
            (*missed > 0).then(|| format!("{missed} missed")),
            self.seconds_left.filter(|it| *it > 0).map(|it| {
                format!(
                    "{} left on one cluster",
                    Span::seconds(it.next_multiple_of(60))
                )
            }),
            self.note.clone(),
        ];
        write!(
            f,
            "{name:<27} {}",
            parts.into_iter().flatten().collect::<Vec<_>>().join("; ")
        )
    }
}
