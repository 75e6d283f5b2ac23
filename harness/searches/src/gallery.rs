//! The rows of the gallery: real systems in several settings, and their published bugs.

use std::collections::BTreeMap;
use std::path::Path;

use ordeal_launch::campaign::Campaign;
use ordeal_playbook::matrix::{self, Cell, LoadedMatrix};
use ordeal_store::exit::UsageError;

pub type Labels = BTreeMap<String, String>;

/// One of the campaigns of the gallery.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Sheet {
    /// Systems in safe and unsafe settings.
    Settings,
    /// Published bugs, each with its controls. They have the same label `bug`.
    Bugs,
    /// The bugs of our own node, which are only for hunts.
    Planted,
}

impl Sheet {
    /// The name of the campaign, and of its file in `playbooks/campaigns/`.
    pub fn name(self) -> &'static str {
        match self {
            Sheet::Settings => "gallery",
            Sheet::Bugs => "record",
            Sheet::Planted => "planted",
        }
    }

    /// The labels that `--list` shows.
    pub fn labels(self) -> &'static [&'static str] {
        match self {
            Sheet::Settings => &["system", "version", "setting", "promise"],
            Sheet::Bugs => &["bug", "system", "version", "setting", "report"],
            Sheet::Planted => &["bug", "setting"],
        }
    }

    pub fn matrix(self) -> anyhow::Result<LoadedMatrix> {
        matrix::read(&Path::new("campaigns").join(self.name())).map_err(UsageError::wrap)
    }

    pub fn cells(self, seed: u64) -> anyhow::Result<Vec<Cell>> {
        let cells = self.matrix()?.cells(&BTreeMap::new(), seed);
        cells.map_err(UsageError::wrap)
    }

    /// Runs some of its rows `repeat` times, with consecutive seeds.
    pub fn campaign(self, rows: &[Cell], seed: u64, repeat: u64) -> Campaign {
        let mut cells = Vec::new();
        for round in 0..repeat {
            for row in rows {
                cells.push(Cell {
                    number: cells.len() + 1,
                    seed: seed.wrapping_add(round),
                    ..row.clone()
                });
            }
        }
        Campaign {
            name: self.name().into(),
            of: cells.len(),
            cells,
            fail_fast: false,
            stop_on_violation: true,
            resume: false,
        }
    }

    /// Bugs need whole words, so that `54` does not select `7549`.
    pub fn has_word(self, labels: &Labels, word: &str) -> bool {
        let word = word.to_lowercase();
        let word = word.trim_start_matches('#');
        let labels = labels.iter().filter(|(name, _)| *name != "report");
        let mut texts = labels.map(|(_, text)| text.to_lowercase());
        texts.any(|text| match self {
            Sheet::Settings => text.contains(word),
            Sheet::Bugs => text == word || text.split([' ', '-']).any(|part| part == word),
            Sheet::Planted => text == word,
        })
    }
}
