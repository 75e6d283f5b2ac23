//! Brings the summary of a hunt and its page up to date.

use std::time::Instant;

use anyhow::Result;
use ordeal_control::digest::sha256;
use ordeal_store::exit::Exit;
use ordeal_store::hunts;
use serde_json::json;

use super::passes::{self, Effort, Pass, PassProgress};
use super::{Goal, Hunter, PassStart, scenes};
use crate::page;

impl Hunter {
    pub(super) fn sum_up(&mut self) -> Result<()> {
        self.summary
            .read(&mut self.view, &self.options.listed, &self.options.known)?;
        if self.options.goal == Goal::First && self.summary.exit() == Exit::Invalid {
            let first = self
                .summary
                .findings
                .iter()
                .find(|it| !it.known && !it.failure.is_undecided());
            self.found_in = first.map(|it| it.runs[0].clone());
        }

        let overview = self.overview();
        self.summary.stages = overview.rows;
        self.summary.has_swept = overview.has_swept;
        self.summary.unconfirmed = overview.unconfirmed;
        self.summary.suggestions = overview.suggestions;

        let has_passes = Pass::ALL
            .iter()
            .any(|it| self.effort(*it) != Effort::default());
        self.summary.pass = has_passes.then(|| self.progress());
        self.summary.is_unfinished =
            self.options.last_pass.is_some() && self.summary.pass.iter().any(|it| it.percent < 100);
        Ok(())
    }

    fn progress(&mut self) -> PassProgress {
        let last = self.options.last_pass.unwrap_or(Pass::Third);
        let pass = Pass::ALL
            .into_iter()
            .find(|it| *it == last || self.effort(*it).left > 0)
            .unwrap_or(last);
        let effort = self.effort(pass);
        let now = PassStart {
            at: Instant::now(),
            done: effort.done,
        };
        let start = *self.passes_begun.entry(pass).or_insert(now);
        let mut progress = PassProgress::new(pass, effort, Some((start.at.elapsed(), start.done)));
        for (_, cell) in self.calls.own() {
            progress.cells_covered += usize::from(cell.is_covered);
            progress.cells_missed += usize::from(cell.is_settled() && !cell.is_covered);
        }
        progress
    }

    /// Only counts the work of this shard.
    fn effort(&self, pass: Pass) -> Effort {
        let of_stages = self.stages.iter().map(|stage| stage.effort(pass));
        let cells = self.calls.own().into_iter().filter(|_| pass == Pass::First);
        let of_cells = cells.map(|(_, cell)| {
            let cost = if cell.is_cheap {
                passes::REBUILT_STATE
            } else {
                passes::STRIKE
            };
            Effort::of(cost, cell.is_settled())
        });
        of_stages.chain(of_cells).sum()
    }

    /// Writes the page, and its values for `ordeal serve`. Its name is the same for all parts of a hunt.
    pub fn publish(&mut self, is_running: bool) -> Result<()> {
        if self.summary.store.runs == 0 && !is_running {
            return Ok(());
        }
        let store = &self.place.store;
        let name = format!("hunt-{:.8}.html", sha256(self.playbooks[0].id.as_bytes()));
        let file = store.join(&name);
        if is_running && self.announcement.is_none() {
            self.announcement = Some(hunts::announce(&file)?);
        }

        let summary = &self.summary;
        let overview = self.overview();
        let known_by_pattern = summary.findings.iter().filter(|it| it.is_known_by_pattern);
        let values = json!({
            "hunt": summary,
            "system": self.playbooks[0].plan.system.definition.name,
            "is_conclusive": summary.is_conclusive(),
            "caveat": summary.caveat(),
            "known_by_pattern": known_by_pattern.map(|it| &it.id).collect::<Vec<_>>(),
            "progress": summary.pass.as_ref().map(ToString::to_string),
            "gaps": summary.troubles().collect::<Vec<_>>(),
            "strikes": scenes::KINDS,
            "grid": overview.grid,
            "scene_runs": overview.scene_runs,
            "runs": self.view.names(),
            "is_running": is_running,
        });
        page::write(&file.with_extension("json"), &values.to_string())?;
        page::write(&file, &ordeal_review::site::hunt_page(store, &name)?)?;

        self.announcement.take_if(|_| !is_running);
        self.summary.page = Some(file);
        Ok(())
    }
}
