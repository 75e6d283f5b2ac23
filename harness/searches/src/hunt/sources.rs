//! The work of a hunt in the [`Pool`]: one thread for each stage, while this one follows up their findings.

use std::sync::{Mutex, MutexGuard};
use std::time::{Duration, Instant};

use anyhow::Result;
use ordeal_launch::launcher::{Launcher, prepare_systems};
use ordeal_launch::trials::{Budget, Pool, Source, is_due_to_load};
use ordeal_runner::{Deadline, Plan, Progress};
use ordeal_store::RunFolder;
use ordeal_store::verdict::failure::Failure;
use ordeal_store::verdict::{Gap, GapKind, RECOVERY};
use ordeal_yaml::units::Span;

use super::stages::{Stage, Swept};
use super::{Draw, FILE, Goal, Hunter, Part, Pass, Record};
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
        let plans: Vec<Plan> = self
            .plans()
            .cloned()
            .chain(self.scenes.demanding()?)
            .collect();
        let (place, labs, stages) = (
            self.place.clone(),
            self.options.labs.clone(),
            self.stages.clone(),
        );
        let hunted = Pool::scope(&place, &plans, labs, progress, |pool| {
            let hunt = &Hunt {
                hunter: Mutex::new(self),
                pool,
                doubted: Mutex::default(),
                part: budget.time / PARTS,
            };
            pool.start_clock(budget);
            Ok(std::thread::scope(|scope| {
                let threads = stages.iter().map(|stage| {
                    let thread =
                        scope.spawn(move || hunt.stage(*stage).inspect_err(|_| pool.close()));
                    // They ask for their first lab in their order.
                    std::thread::sleep(POLL_INTERVAL / 4);
                    thread
                });
                let threads: Vec<_> = threads.collect();
                let followed = hunt
                    .follow_up(|| threads.iter().any(|it| !it.is_finished()))
                    .inspect_err(|_| pool.close());
                threads
                    .into_iter()
                    .map(|it| it.join().expect("no stage panics"))
                    .fold(followed, Result::and)
            }))
        })?;
        self.sum_up()?;
        Ok(hunted.value.and(hunted.released))
    }
}

struct Hunt<'a> {
    hunter: Mutex<&'a mut Hunter>,
    pool: &'a Pool,
    /// The runs that the hunt's own load may have left undecided.
    doubted: Mutex<Vec<Draw>>,
    /// See [`PARTS`].
    part: Duration,
}

impl<'a> Hunt<'a> {
    fn hunter(&self) -> MutexGuard<'_, &'a mut Hunter> {
        self.hunter.lock().expect("no lab panics")
    }

    fn stage(&self, stage: Stage) -> Result<()> {
        if stage == Stage::Sweep {
            self.sweeps();
            return Ok(());
        }
        let has_drawn = std::cell::Cell::new(false);
        // A further run must get to its faults.
        let has_task = || {
            let hunter = self.hunter();
            hunter.has_task(stage)
                && (!has_drawn.get()
                    || Some(self.pool.left()) > hunter.summary.reach.least_overhead())
        };
        let draw = || {
            let mut drawn = self.hunter().draw(stage)?;
            if let Some(draw) = &mut drawn {
                let optional = draw.optional(!has_drawn.replace(true));
                draw.plan.deadline = Some(Deadline {
                    time: self.pool.end(),
                    optional,
                    recovery_max: self.part.max(PART_MIN),
                    needs_all_voters: matches!(draw.part, Part::Scene(_)),
                });
            }
            Ok(drawn)
        };
        self.pool
            .each(stage.source(), has_task, draw, |launcher, draw| {
                self.run(launcher, draw)
            })
    }

    fn run(&self, launcher: &Launcher, draw: Draw) -> Result<()> {
        let began = Instant::now();
        let ran = launcher.run(draw.plan.clone())?;
        self.hunter()
            .conclude(&draw, &ran, began.elapsed(), self.pool)?;
        if is_due_to_load(ran.report.results())
            && self.pool.has_several_labs()
            && !matches!(draw.part, Part::Repetition)
        {
            self.doubted.lock().expect("no lab panics").push(Draw {
                part: Part::Repetition,
                ..draw
            });
        }
        Ok(())
    }

    /// The cells of the first pass. Then one state of each class, for each variant of the settings. The other stages go on without a
    /// sweep that fails.
    fn sweeps(&self) {
        let hunter = self.hunter();
        let variants = 0..hunter.sweeps.len();
        let first = variants.clone().take(1).map(|it| (Pass::First, it));
        let mut all: Vec<_> = first.chain(variants.map(|it| (Pass::Second, it))).collect();
        all.retain(|(pass, _)| {
            hunter.options.last_pass.is_none_or(|last| *pass <= last)
                && hunter.effort(*pass).left > 0
        });
        drop(hunter);
        for (pass, variant) in all
            .into_iter()
            .take_while(|_| self.pool.is_open_to(Source::Sweep))
        {
            if let Err(why) = self.sweep(pass, variant) {
                self.note_failed_sweep(variant, &why);
            }
        }
    }

    fn note_failed_sweep(&self, variant: usize, why: &anyhow::Error) {
        let mut hunter = self.hunter();
        let Plan { system, loaded, .. } = &hunter.sweeps[variant];
        let nodes = ordeal_review::report::many(loaded.playbook.nodes, "node");
        let next_step = format!(
            "it has used {nodes}; if the system needs more, say so in `promises.nodes` or `promises.sweep.nodes`"
        );
        let cause = format!("{why:#}");
        let gap = Gap::new(GapKind::Stage, "the sweep".into(), cause, &next_step)
            .at(&system.error_at(&["promises", "nodes"], String::new()))
            .needed_by(Some("the hunt".into()));
        hunter.summary.add_gap(&gap);
    }

    fn sweep(&self, pass: Pass, variant: usize) -> Result<()> {
        let (pool, mut hunter) = (self.pool, self.hunter());
        let (mut plan, shard, calls) = (
            hunter.sweeps[variant].clone(),
            hunter.options.shard,
            hunter.scenes.calls.clone(),
        );
        hunter.leave_out_failing_workloads(&mut plan, &[])?;
        drop(hunter);
        let options = sweep::Options {
            models: [].into(),
            is_quick: true,
            fails_fast: false,
            shard,
        };
        let mut sweep = Sweep::open(&pool.place, &plan, options, &pool.progress)?;
        (sweep.is_in_hunt, sweep.calls) = (true, (pass == Pass::First).then(|| calls.clone()));
        let name = sweep
            .folder
            .file_name()
            .unwrap_or_default()
            .display()
            .to_string();
        self.hunter().view.sweeps.insert(name);
        let Some(recorded) = sweep.record(pool)? else {
            return Ok(());
        };
        let (summary, result) =
            sweep.work(&recorded, Some(pool), &|run| self.hunter().adopt(run, pool))?;
        let swept = Swept {
            hunt: self.hunter().tracks[0].id.clone(),
            variant,
            shard,
            passes: pass as usize + usize::from(result.is_ok() && pool.is_open_to(Source::Sweep)),
            classes: summary.classes(),
            cells: calls.own(),
            unconfirmed: summary.doubts().collect(),
        };
        recorded.write_json(Swept::FILE, &swept)?;
        recorded.hand_over();
        self.hunter().add_sweep(&recorded, swept);
        result
    }

    fn follow_up(&self, is_searching: impl Fn() -> bool) -> Result<()> {
        let pool = self.pool;
        loop {
            pool.progress
                .set_position(&format!("{} left", Span::seconds(pool.left().as_secs())));
            let (goes_on, hunter) = (is_searching(), self.hunter());
            let shrinks = hunter.options.goal == Goal::All && pool.is_open_to(Source::Shrink);
            // The hunt's own load must not hide a cluster that never recovers. One proof of that is enough.
            let is_doubted = hunter
                .summary
                .failures()
                .all(|it| it.property() != RECOVERY)
                && pool.is_open_to(Source::Alone);
            let open = hunter.view.open(&hunter.summary.findings);
            // The rest of the part is for confirming the smallest plan.
            let time = (self.part * 2 / 3).min(pool.left() / open.len().max(1) as u32);
            let first = open
                .first()
                .map(|it| (it.runs[0].clone(), it.failure.clone()));
            drop(hunter);
            let doubted = || self.doubted.lock().expect("no lab panics").pop();
            if let Some((run, failure)) = first.filter(|_| shrinks) {
                self.shrink(&run, failure, time)?;
            } else if let Some(draw) = doubted().filter(|_| is_doubted) {
                pool.progress
                    .log("the other labs pause, so that an undecided run can be repeated alone");
                pool.once(Source::Alone, |launcher| self.run(launcher, draw))?;
            } else if goes_on {
                std::thread::sleep(POLL_INTERVAL);
            } else {
                return Ok(());
            }
        }
    }

    fn shrink(&self, name: &str, failure: Failure, time: Duration) -> Result<()> {
        let limits = SearchLimits {
            tries: 1,
            runs: 30,
            confirm: self.hunter().options.confirm,
            deadline: Some(Instant::now() + time.max(SHRINK_MIN)),
            cut_off: Some(Instant::now() + self.part.max(PART_MIN)),
        };
        let folder = RunFolder::open(&self.pool.place.store, name)?;
        let mut shrunk = shrink(self.pool, &folder, failure.clone(), limits)?;
        let is_smaller = shrunk.run != folder.name();
        if !is_smaller {
            // That of a sweep has its folder in its name.
            name.clone_into(&mut shrunk.run);
        }
        // Otherwise the next command tries again.
        if is_smaller || self.pool.is_open_to(Source::Shrink) {
            let mut record: Record = folder.read_json(FILE)?;
            record.shrunk.push((failure.clone(), shrunk.clone()));
            folder.write_json(FILE, &record)?;
            folder.hand_over();
        }
        let mut hunter = self.hunter();
        hunter.view.add_shrunk(name, failure, shrunk);
        hunter.sum_up()?;
        hunter.publish(true)
    }
}
