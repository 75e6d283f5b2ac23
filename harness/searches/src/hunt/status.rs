//! Brings the summary of a hunt and its page up to date.

use std::time::Instant;

use anyhow::Result;
use ordeal_control::digest::sha256;
use ordeal_store::exit::Exit;
use ordeal_store::hunts;
use serde_json::json;

use super::passes::{self, Effort, Pass, PassProgress};
use super::stages::{Row, Stage};
use super::{Goal, Hunter, scenes};
use crate::page;

/// Stands for the work of a sweep until that is known.
const SWEEP: usize = 4 * passes::RUN;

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
        self.summary.stages = self.rows();
        self.summary.has_swept = self.swept.values().any(|it| it.classes.0 > 0);
        self.summary.unconfirmed = self
            .swept
            .values()
            .flat_map(|it| it.unconfirmed.clone())
            .collect();
        self.summary.suggestions = self.scenes.suggestions();
        let of_logs = self
            .grammar
            .as_ref()
            .and_then(|it| self.summary.reach.suggestion(&it.situations));
        self.summary.suggestions.extend(of_logs);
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
        let (at, done) = *self
            .passes_begun
            .entry(pass)
            .or_insert((Instant::now(), effort.done));
        let mut progress = PassProgress::new(pass, effort, Some((at.elapsed(), done)));
        for (_, cell) in self.scenes.calls.own() {
            progress.cells_covered += usize::from(cell.is_covered);
            progress.cells_missed += usize::from(cell.is_settled() && !cell.is_covered);
        }
        progress
    }

    /// Only counts the work of this shard.
    pub(super) fn effort(&self, pass: Pass) -> Effort {
        let of_sweep = |variant| {
            let own = self.swept.values().filter(|it| it.variant == variant);
            // A merged store has the sweeps of all shards.
            let done: Vec<_> = own
                .filter(|it| it.passes > pass as usize)
                .map(|it| it.shard)
                .collect();
            let is_whole =
                |it: &(usize, usize)| (1..=it.1).all(|number| done.contains(&(number, it.1)));
            Effort::of(
                SWEEP,
                done.contains(&self.options.shard) || done.iter().any(is_whole),
            )
        };
        let mut all = vec![self.scenes.effort(pass)];
        match pass {
            Pass::First => {
                all.extend(
                    self.own_basics()
                        .map(|it| Effort::of(passes::RUN, self.basics.1.contains(&it))),
                );
                all.extend((0..self.sweeps.len()).take(1).map(of_sweep));
                all.extend(self.scenes.calls.own().into_iter().map(|(_, it)| {
                    Effort::of(
                        if it.is_cheap {
                            passes::REBUILT_STATE
                        } else {
                            passes::STRIKE
                        },
                        it.is_settled(),
                    )
                }));
            }
            Pass::Second => all.extend((0..self.sweeps.len()).map(of_sweep)),
            Pass::Third => {}
        }
        all.into_iter().sum()
    }

    fn rows(&self) -> Vec<Row> {
        let grammar = self
            .grammar
            .iter()
            .filter(|_| self.stages.contains(&Stage::Basics));
        let basics = grammar.map(|grammar| Row {
            name: "each fault alone".into(),
            unit: "runs",
            made: self.basics.1.len(),
            possible: grammar.basics(),
            ..Row::default()
        });
        let all = self.sweeps.len();
        let unswept = (0..all)
            .filter(|at| self.swept.values().all(|it| it.variant != *at))
            .count();
        let sweep = (all > 0).then(|| Row {
            name: "sweep".into(),
            unit: "classes",
            made: self.swept.values().map(|it| it.classes.0).sum(),
            possible: self.swept.values().map(|it| it.classes.1).sum(),
            note: (unswept > 0).then(|| format!("{unswept} of {all} settings not swept yet")),
            ..Row::default()
        });
        basics.chain(sweep).chain(self.scenes.rows()).collect()
    }

    /// Writes the page, and its values for `ordeal serve`. Its name is the same for all parts of a hunt.
    pub fn publish(&mut self, is_running: bool) -> Result<()> {
        if self.summary.store.runs == 0 && !is_running {
            return Ok(());
        }
        let store = &self.place.store;
        let name = format!("hunt-{:.8}.html", sha256(self.tracks[0].id.as_bytes()));
        let file = store.join(&name);
        if is_running && self.announcement.is_none() {
            self.announcement = Some(hunts::announce(&file)?);
        }

        let summary = &self.summary;
        let known_by_pattern = summary.findings.iter().filter(|it| it.is_known_by_pattern);
        let values = json!({
            "hunt": summary,
            "system": self.tracks[0].plan.system.definition.name,
            "is_conclusive": summary.is_conclusive(),
            "caveat": summary.caveat(),
            "known_by_pattern": known_by_pattern.map(|it| &it.id).collect::<Vec<_>>(),
            "progress": summary.pass.as_ref().map(ToString::to_string),
            "gaps": summary.troubles().collect::<Vec<_>>(),
            "strikes": scenes::KINDS,
            "grid": self.scenes.grid(),
            "scene_runs": self.scene_runs,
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
