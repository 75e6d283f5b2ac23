//! What the [engine](super::engine) asks of each stage of a hunt.
//!
//! A stage offers [`Work`], is told what is [`Done`], and says how far it has come. It starts no lab and stores nothing. It learns
//! of this command's runs in the same way as of an earlier command's or another shard's, so it needs no code to resume.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use anyhow::Result;
use ordeal_launch::launcher::FinishedRun;
use ordeal_launch::trials::Source;
use ordeal_review::site::SceneRuns;
use ordeal_runner::Plan;
use serde::Serialize;
use serde_json::Value;

use super::grammar::Outline;
use super::passes::{Effort, Pass};
use super::reach::Reach;
use super::record::{Accounts, Record, Swept};
use super::schedule::Schedule;

pub(super) trait Stage: Send {
    /// Decides its share of the labs.
    fn source(&self) -> Source;

    /// May turn true again when a run ends.
    fn has_work(&self) -> bool;

    /// Called when a lab is free, so the work can depend on all results so far.
    fn next(&mut self, reach: &Reach) -> Result<Option<Work>>;

    /// What is to be stored with one of its runs. It gets that back in [`take`](Self::take).
    fn account(&mut self, _trial: &Trial, _ended: &Ended) -> Result<Accounts> {
        Ok(Accounts::new())
    }

    /// Takes a result, which can be that of any stage.
    fn take(&mut self, done: &Done) -> Result<()>;

    /// This shard's work in a pass. Random stages never end, and have none.
    fn effort(&self, _pass: Pass) -> Effort {
        Effort::default()
    }

    /// Adds its part to the summary and the page.
    fn describe(&self, _reach: &Reach, _overview: &mut Overview) {}

    /// Plans that need more of a lab than the hunt's own do, such as a spare node.
    fn demanding_plans(&self) -> Result<Vec<Plan>> {
        Ok(Vec::new())
    }
}

pub(super) enum Work {
    Run(Box<Trial>),
    /// It asks the pool for labs by itself.
    Sweep(Box<SweepTask>),
}

impl From<Trial> for Work {
    fn from(trial: Trial) -> Work {
        Work::Run(Box::new(trial))
    }
}

/// A run that is about to begin.
#[derive(Clone)]
pub(super) struct Trial {
    /// Tells the stage which of its pieces of work this is.
    pub(super) number: usize,
    pub(super) plan: Plan,
    pub(super) origin: Origin,
    /// The entries of its faults that are left out once the time is over.
    pub(super) optional: Range<usize>,
    /// True if each fault waits until all voters are back.
    pub(super) needs_all_voters: bool,
}

#[derive(Clone)]
pub(super) enum Origin {
    /// The hunt has made the playbook from the system file, so it demands what that file promises.
    Generated(Outline),
    /// It varies one of the hunt's playbooks, which has its own demands.
    Varied { playbook: usize, schedule: Schedule },
}

impl Trial {
    /// A generated run. When the time is over, it keeps only its first fault.
    pub(super) fn generated(number: usize, mut plan: Plan) -> Trial {
        plan.is_frugal = true;
        plan.purpose.get_or_insert_with(|| "hunt".into());
        Trial {
            number,
            optional: 1..plan.loaded.playbook.faults.len(),
            origin: Origin::Generated(Outline::default()),
            needs_all_voters: false,
            plan,
        }
    }

    /// The index of the hunt's playbook that it belongs to.
    pub(super) fn playbook(&self) -> usize {
        match self.origin {
            Origin::Generated(_) => 0,
            Origin::Varied { playbook, .. } => playbook,
        }
    }
}

pub(super) struct SweepTask {
    /// The run to record.
    pub(super) plan: Plan,
    pub(super) pass: Pass,
    /// The index of its variant of the settings.
    pub(super) variant: usize,
}

/// A run that has just ended.
pub(super) struct Ended<'a> {
    pub(super) run: &'a FinishedRun,
    pub(super) took: Duration,
    pub(super) is_in_lab: bool,
}

pub(super) enum Done<'a> {
    Run {
        name: &'a str,
        playbook: usize,
        record: &'a Record,
        /// True if an earlier command or another shard has made it.
        is_earlier: bool,
    },
    Sweep {
        /// That of its folder.
        name: &'a str,
        swept: &'a Swept,
        is_earlier: bool,
    },
}

/// What the stages say about themselves.
#[derive(Default)]
pub(super) struct Overview {
    pub(super) rows: Vec<Row>,
    /// The changes to the system file that would test more, the best first.
    pub(super) suggestions: Vec<String>,
    /// The kinds of faults that their runs can have.
    pub(super) fault_kinds: Vec<String>,
    pub(super) has_swept: bool,
    /// The states of sweeps that have failed, and that no run has confirmed.
    pub(super) unconfirmed: Vec<String>,
    /// For the page: the strikes of each scene by their kind, and its runs.
    pub(super) grid: Vec<Value>,
    pub(super) scene_runs: BTreeMap<String, SceneRuns>,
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
