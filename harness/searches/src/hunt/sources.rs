//! The work of a hunt in the [`Pool`]: one thread for each stage, while this one follows up their findings.

use std::sync::{Mutex, MutexGuard};
use std::time::{Duration, Instant};

use anyhow::Result;
use ordeal_runner::{Deadline, Plan, Progress};
use ordeal_store::RunFolder;
use ordeal_store::verdict::RECOVERY;
use ordeal_yaml::units::Span;

use super::stages::Stage;
use super::subject::Dropped;
use super::{Draw, FILE, Goal, Hunter, Part, Record};
use crate::launcher::{Launcher, prepare_systems};
use crate::shrink::{SearchLimits, shrink};
use crate::sweep::{self, Sweep};
use crate::trials::{Budget, Pool, Source, is_due_to_load};

const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// Enough to begin the first smaller plan, which keeps only the last faults before the violation.
const SHRINK_MIN: Duration = Duration::from_secs(5);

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
            .chain(self.scenes.upgrades())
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
        self.count_stages();
        Ok(hunted.value.and(hunted.released))
    }
}

struct Hunt<'a> {
    hunter: Mutex<&'a mut Hunter>,
    pool: &'a Pool,
    /// The runs that the hunt's own load may have left undecided.
    doubted: Mutex<Vec<Draw>>,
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

    /// One state of each class, for each variant of the settings. The other stages go on without a sweep that fails.
    fn sweeps(&self) {
        let (pool, hunter) = (self.pool, self.hunter());
        let (plans, shard) = (hunter.sweeps.clone(), hunter.options.shard);
        drop(hunter);
        for plan in plans.iter().take_while(|_| pool.is_open_to(Source::Sweep)) {
            let options = sweep::Options {
                models: [].into(),
                is_quick: true,
                fails_fast: false,
                shard,
            };
            let swept = Sweep::open(&pool.place, plan, options, &pool.progress).and_then(|sweep| {
                self.hunter().sweep_folders.push(sweep.folder.clone());
                let Some(recorded) = sweep.record(pool)? else {
                    return Ok(());
                };
                let (summary, result) =
                    sweep.work(&recorded, Some(pool), &|run| self.hunter().adopt(run, pool))?;
                let mut hunter = self.hunter();
                hunter.swept.push(summary.classes());
                hunter.summary.unconfirmed.extend(summary.doubts());
                result
            });
            let (dropped, mut hunter) = (
                swept
                    .err()
                    .map(|why| Dropped::whole("a sweep", format!("{why:#}"))),
                self.hunter(),
            );
            hunter.summary.dropped.extend(dropped);
            hunter.summary.dropped.dedup();
        }
    }

    fn follow_up(&self, is_searching: impl Fn() -> bool) -> Result<()> {
        let pool = self.pool;
        loop {
            pool.progress
                .set_position(&format!("{} left", Span::seconds(pool.left().as_secs())));
            let (goes_on, hunter) = (is_searching(), self.hunter());
            let shrinks = hunter.options.goal == Goal::All && pool.is_open_to(Source::Shrink);
            // The hunt's own load must not hide a cluster that never recovers. One proof of that is enough.
            let is_doubted =
                !hunter.summary.has_finding_in(RECOVERY) && pool.is_open_to(Source::Alone);
            let open = hunter.summary.findings.open();
            drop(hunter);
            let doubted = || self.doubted.lock().expect("no lab panics").pop();
            if let Some(finding) = open.first().filter(|_| shrinks) {
                self.shrink(*finding, pool.left() / open.len() as u32)?;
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

    fn shrink(&self, finding: usize, time: Duration) -> Result<()> {
        let hunter = self.hunter();
        let found = &hunter.summary.findings.all[finding];
        let (name, failure) = (found.runs[0].clone(), found.failure.clone());
        let limits = SearchLimits {
            tries: 1,
            runs: 30,
            confirm: hunter.options.confirm,
            deadline: Some(Instant::now() + time.max(SHRINK_MIN)),
        };
        drop(hunter);
        let folder = RunFolder::open(&self.pool.place.store, &name)?;
        let mut shrunk = shrink(self.pool, &folder, failure.clone(), limits)?;
        let is_smaller = shrunk.run != folder.name();
        if !is_smaller {
            // That of a sweep has its folder in its name.
            shrunk.run = name;
        }
        // Otherwise the next command tries again.
        if is_smaller || self.pool.is_open_to(Source::Shrink) {
            let mut record: Record = folder.read_json(FILE)?;
            record.shrunk.push((failure, shrunk.clone()));
            folder.write_json(FILE, &record)?;
            folder.hand_over();
        }
        self.hunter().summary.findings.all[finding].smallest = Some(shrunk);
        Ok(())
    }
}
