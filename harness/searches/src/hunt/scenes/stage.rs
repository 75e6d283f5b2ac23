//! The scenes as a stage of a hunt.

use std::collections::BTreeMap;

use anyhow::Result;
use ordeal_launch::trials::Source;
use ordeal_review::site::SceneRuns;
use ordeal_runner::Plan;

use super::staging::Account;
use super::{Scenes, Task};
use crate::hunt::passes::{Effort, Pass};
use crate::hunt::reach::Reach;
use crate::hunt::record::Accounts;
use crate::hunt::stage::{Done, Ended, Overview, Stage, Trial, Work};

/// The key of its accounts, of which a run has one for each of its scenes.
const ACCOUNT: &str = "scenes";

pub(in super::super) struct SceneStage {
    scenes: Scenes,
    /// What the runs of this command are for, by their numbers.
    tasks: Vec<Task>,
    /// By the name of the scene.
    runs: BTreeMap<String, SceneRuns>,
}

impl SceneStage {
    pub(in super::super) fn new(scenes: Scenes) -> SceneStage {
        SceneStage {
            scenes,
            tasks: Vec::new(),
            runs: BTreeMap::new(),
        }
    }
}

impl Stage for SceneStage {
    fn source(&self) -> Source {
        Source::Scenes
    }

    fn has_work(&self) -> bool {
        self.scenes.has_task()
    }

    fn next(&mut self, _reach: &Reach) -> Result<Option<Work>> {
        let Some((task, plan)) = self.scenes.draw()? else {
            return Ok(None);
        };
        let optional = match task {
            Task::Rehearsal(_) => 0..0,
            // It keeps its final restart.
            Task::Strikes(_) => 1..plan.loaded.playbook.faults.len() - 1,
        };
        let trial = Trial {
            optional,
            needs_all_voters: true,
            ..Trial::generated(self.tasks.len(), plan)
        };
        self.tasks.push(task);
        Ok(Some(trial.into()))
    }

    fn account(&mut self, trial: &Trial, ended: &Ended) -> Result<Accounts> {
        let task = &self.tasks[trial.number];
        let accounts =
            self.scenes
                .account(task, &trial.plan, ended.run, ended.took, ended.is_in_lab);
        Ok(Accounts::from_iter([(
            ACCOUNT.to_owned(),
            serde_json::to_value(accounts)?,
        )]))
    }

    fn take(&mut self, done: &Done) -> Result<()> {
        let Done::Run { name, record, .. } = done else {
            return Ok(());
        };
        let accounts: Option<Vec<Account>> = record.account(ACCOUNT)?;
        for account in accounts.into_iter().flatten() {
            account.note_run(name, &mut self.runs);
            self.scenes.add(account);
        }
        Ok(())
    }

    fn effort(&self, pass: Pass) -> Effort {
        self.scenes.effort(pass)
    }

    fn describe(&self, _reach: &Reach, overview: &mut Overview) {
        overview.rows.extend(self.scenes.rows());
        overview.suggestions.extend(self.scenes.suggestions());
        overview.grid = self.scenes.grid();
        overview.scene_runs.clone_from(&self.runs);
    }

    fn demanding_plans(&self) -> Result<Vec<Plan>> {
        self.scenes.demanding()
    }
}
