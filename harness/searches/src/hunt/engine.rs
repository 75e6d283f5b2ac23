//! Does the work of a hunt in the [`Pool`]. Each stage has a thread, while the calling one follows up their findings.

use std::cell::{Cell, RefCell};
use std::sync::{Mutex, MutexGuard};
use std::time::{Duration, Instant};

use anyhow::Result;
use ordeal_control::cluster::Kind;
use ordeal_launch::launcher::{Launcher, prepare_systems};
use ordeal_launch::trials::{Budget, Pool, Source, is_due_to_load};
use ordeal_runner::{Deadline, Plan, Progress};
use ordeal_store::RunFolder;
use ordeal_store::verdict::failure::Failure;
use ordeal_store::verdict::{Gap, GapKind, RECOVERY};
use ordeal_yaml::units::Span;

use super::passes::Pass;
use super::record::{Record, Swept};
use super::stage::{Ended, SweepTask, Trial, Work};
use super::{Goal, Hunter};
use crate::shrink::{SearchLimits, shrink};
use crate::sweep::{self, Sweep};

const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// Enough to begin the first smaller plan, which keeps only the last faults before the violation.
const SHRINK_MIN: Duration = Duration::from_secs(5);

/// No shrinking, and no wait for a dead cluster, takes more than one in this many parts of the time.
const PARTS: u32 = 5;

/// Even a short hunt waits this long for a cluster that shows signs of work, and for the runs of a shrinking.
const PART_MIN: Duration = Duration::from_secs(120);

impl Hunter {
    /// Checks its plans, and installs what they need on this machine.
    pub fn prepare(&self, progress: &Progress) -> Result<()> {
        self.plans().try_for_each(|plan| self.place.check(plan))?;
        self.plans()
            .try_for_each(|plan| prepare_systems(plan, self.place.kind(), progress))
    }

    /// The outer error means that nothing was started. After the inner one, the summary has the findings so far.
    pub fn search(&mut self, budget: Budget, progress: Progress) -> Result<Result<()>> {
        if self.found_in.is_some() {
            return Ok(Ok(()));
        }
        let mut plans: Vec<Plan> = self.plans().cloned().collect();
        for stage in &self.stages {
            plans.extend(stage.demanding_plans()?);
        }

        let place = self.place.clone();
        let labs = self.options.labs.clone();
        let hunted = Pool::scope(&place, &plans, labs, progress, |pool| {
            let engine = Engine {
                hunter: Mutex::new(self),
                pool,
                doubted: Mutex::default(),
                part: budget.time / PARTS,
            };
            pool.start_clock(budget);
            Ok(engine.work())
        })?;
        self.sum_up()?;
        Ok(hunted.value.and(hunted.released))
    }
}

struct Engine<'a> {
    hunter: Mutex<&'a mut Hunter>,
    pool: &'a Pool,
    /// The runs that the hunt's own load may have left undecided.
    doubted: Mutex<Vec<Trial>>,
    /// See [`PARTS`].
    part: Duration,
}

impl<'a> Engine<'a> {
    fn hunter(&self) -> MutexGuard<'_, &'a mut Hunter> {
        self.hunter.lock().expect("no lab panics")
    }

    /// An error in any thread ends the work of all.
    fn work(&self) -> Result<()> {
        let stages = self.hunter().stages.len();
        let close = |_: &anyhow::Error| self.pool.close();
        std::thread::scope(|scope| {
            let mut threads = Vec::new();
            for stage in 0..stages {
                threads.push(scope.spawn(move || self.work_on(stage).inspect_err(close)));
                // They ask for their first lab in their order.
                std::thread::sleep(POLL_INTERVAL / 4);
            }

            let is_searching = || threads.iter().any(|thread| !thread.is_finished());
            let followed = self.follow_up(is_searching).inspect_err(close);
            let ended = threads
                .into_iter()
                .map(|thread| thread.join().expect("no stage panics"));
            ended.fold(followed, Result::and)
        })
    }

    /// Does the work of one stage, until it has none or the time is over.
    fn work_on(&self, stage: usize) -> Result<()> {
        while let Some(task) = self.run_trials(stage)? {
            if let Err(why) = self.sweep(&task) {
                // Its other sweeps would fail in the same way, and take the time of the stages that can go on.
                self.hunter()
                    .summary
                    .add_gap(&failed_sweep(&task.plan, &why));
                break;
            }
        }
        Ok(())
    }

    /// Makes the runs of a stage side by side. Returns early if it offers a sweep, which must not hold a lab while it asks for others.
    fn run_trials(&self, stage: usize) -> Result<Option<Box<SweepTask>>> {
        let source = self.hunter().stages[stage].source();
        let has_drawn = Cell::new(false);
        let sweep = RefCell::new(None);

        let has_work = || {
            let hunter = self.hunter();
            // A further run must get to its faults.
            let is_in_time =
                !has_drawn.get() || Some(self.pool.left()) > hunter.summary.reach.least_overhead();
            sweep.borrow().is_none() && is_in_time && hunter.stages[stage].has_work()
        };
        let draw = || match self.hunter().next_work(stage)? {
            Some(Work::Run(mut trial)) => {
                has_drawn.set(true);
                trial.plan.deadline = Some(Deadline {
                    time: self.pool.end(),
                    optional: trial.optional.clone(),
                    recovery_max: self.part.max(PART_MIN),
                    needs_all_voters: trial.needs_all_voters,
                });
                Ok(Some(*trial))
            }
            Some(Work::Sweep(task)) => {
                sweep.replace(Some(task));
                Ok(None)
            }
            None => Ok(None),
        };
        let run = |launcher: &Launcher, trial| self.run(launcher, Some(stage), trial);
        self.pool.each(source, has_work, draw, run)?;
        Ok(sweep.into_inner())
    }

    /// `stage` is None for the repetition of a doubted run.
    fn run(&self, launcher: &Launcher, stage: Option<usize>, trial: Trial) -> Result<()> {
        let began = Instant::now();
        let run = launcher.run(trial.plan.clone())?;
        let ended = Ended {
            run: &run,
            took: began.elapsed(),
            is_in_lab: self.pool.place.kind() == Kind::Lab,
        };
        self.hunter().conclude(stage, &trial, &ended, self.pool)?;

        if stage.is_some() && self.pool.has_several_labs() && is_due_to_load(run.report.results()) {
            self.doubted.lock().expect("no lab panics").push(trial);
        }
        Ok(())
    }

    fn sweep(&self, task: &SweepTask) -> Result<()> {
        let pool = self.pool;
        let shard = self.hunter().options.shard;
        let calls = self.hunter().calls.clone();
        let options = sweep::Options {
            models: [].into(),
            is_quick: true,
            fails_fast: false,
            shard,
        };
        let mut sweep = Sweep::open(&pool.place, &task.plan, options, &pool.progress)?;
        sweep.is_in_hunt = true;
        sweep.calls = (task.pass == Pass::First).then(|| calls.clone());

        // Its runs count for the hunt from now on, even if the recording fails.
        let name = sweep.folder.file_name().unwrap_or_default();
        self.hunter().view.sweeps.insert(name.display().to_string());
        let Some(recorded) = sweep.record(pool)? else {
            return Ok(());
        };
        let adopt = |run: &RunFolder| self.hunter().adopt(run, pool);
        let (summary, result) = sweep.work(&recorded, Some(pool), &adopt)?;

        let is_finished = result.is_ok() && pool.is_open_to(Source::Sweep);
        let swept = Swept {
            hunt: self.hunter().playbooks[0].id.clone(),
            variant: task.variant,
            shard,
            passes: task.pass as usize + usize::from(is_finished),
            classes: summary.classes(),
            cells: calls.own(),
            unconfirmed: summary.doubts().collect(),
        };
        recorded.write_json(Swept::FILE, &swept)?;
        recorded.hand_over();
        self.hunter().add_sweep(&recorded, &swept, false)?;
        result
    }

    /// Shrinks findings and repeats doubted runs, until there are none and the stages have ended.
    fn follow_up(&self, is_searching: impl Fn() -> bool) -> Result<()> {
        let pool = self.pool;
        loop {
            let left = Span::seconds(pool.left().as_secs());
            pool.progress.set_position(&format!("{left} left"));

            // Asked first, because a stage that ends later may still add a finding.
            let was_searching = is_searching();
            if let Some(task) = self.next_to_shrink() {
                self.shrink(task)?;
            } else if let Some(trial) = self.next_to_repeat() {
                pool.progress
                    .log("the other labs pause, so that an undecided run can be repeated alone");
                pool.once(Source::Alone, |launcher| self.run(launcher, None, trial))?;
            } else if was_searching {
                std::thread::sleep(POLL_INTERVAL);
            } else {
                return Ok(());
            }
        }
    }

    fn next_to_shrink(&self) -> Option<ShrinkTask> {
        let hunter = self.hunter();
        if hunter.options.goal != Goal::All || !self.pool.is_open_to(Source::Shrink) {
            return None;
        }
        let open = hunter.view.open(&hunter.summary.findings);
        let first = open.first()?;
        Some(ShrinkTask {
            run: first.runs[0].clone(),
            failure: first.failure.clone(),
            // The rest of the part is for confirming the smallest plan.
            time: (self.part * 2 / 3).min(self.pool.left() / open.len() as u32),
        })
    }

    /// The hunt's own load must not hide a cluster that never recovers. One proof of that is enough.
    fn next_to_repeat(&self) -> Option<Trial> {
        let is_proven = self
            .hunter()
            .summary
            .failures()
            .any(|it| it.property() == RECOVERY);
        if is_proven || !self.pool.is_open_to(Source::Alone) {
            return None;
        }
        self.doubted.lock().expect("no lab panics").pop()
    }

    fn shrink(&self, ShrinkTask { run, failure, time }: ShrinkTask) -> Result<()> {
        let limits = SearchLimits {
            tries: 1,
            runs: 30,
            confirm: self.hunter().options.confirm,
            deadline: Some(Instant::now() + time.max(SHRINK_MIN)),
            cut_off: Some(Instant::now() + self.part.max(PART_MIN)),
        };
        let folder = RunFolder::open(&self.pool.place.store, &run)?;
        let mut shrunk = shrink(self.pool, &folder, failure.clone(), limits)?;
        let is_smaller = shrunk.run != folder.name();
        if !is_smaller {
            // That of a sweep has its folder in its name.
            shrunk.run.clone_from(&run);
        }

        // Otherwise the next command tries again.
        if is_smaller || self.pool.is_open_to(Source::Shrink) {
            let mut record: Record = folder.read_json(Record::FILE)?;
            record.shrunk.push((failure.clone(), shrunk.clone()));
            folder.write_json(Record::FILE, &record)?;
            folder.hand_over();
        }

        let mut hunter = self.hunter();
        hunter.view.add_shrunk(&run, failure, shrunk);
        hunter.sum_up()?;
        hunter.publish(true)
    }
}

struct ShrinkTask {
    /// Its path in the store.
    run: String,
    failure: Failure,
    /// No smaller plan is begun after this time.
    time: Duration,
}

fn failed_sweep(plan: &Plan, why: &anyhow::Error) -> Gap {
    let nodes = plan.loaded.playbook.nodes;
    let next_step = if nodes < 3 {
        format!(
            "it has used {}; if the system needs more, say so in `promises.nodes` or `promises.sweep.nodes`",
            ordeal_review::report::many(nodes, "node")
        )
    } else {
        "if a daemon exits by design and relies on being restarted, give it `supervised: true`"
            .into()
    };
    Gap::new(
        GapKind::Stage,
        "the sweep".into(),
        format!("{why:#}"),
        &next_step,
    )
    .at(&plan.system.error_at(&["promises", "nodes"], String::new()))
    .needed_by(Some("the hunt".into()))
}
