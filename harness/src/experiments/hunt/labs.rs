//! The labs of a hunt. The first one searches, and then shrinks. The others search while processors are idle.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, MutexGuard, OnceLock, RwLock};
use std::time::{Duration, Instant};

use ordeal_control::cluster::{self, Kind};
use tokio::sync::watch;

use super::grammar::Outline;
use super::{Draw, FILE, Goal, Hunter, Record, show_time_left};
use crate::experiments::doubt::is_due_to_load;
use crate::experiments::launcher::{FinishedRun, Launcher, Place, prepare_systems};
use crate::experiments::room::{Load, Meter};
use crate::experiments::shrink::{SearchLimits, shrink};
use crate::runner::{Deadline, Plan, Progress};
use crate::store::RunFolder;
use crate::verdict::RECOVERY;

/// How long the processors are watched.
const SAMPLE: Duration = Duration::from_secs(3);

/// How long they are watched between two runs of a lab.
const GLANCE: Duration = Duration::from_secs(1);

/// Enough to begin the first smaller plan, which keeps only the last faults before the violation.
const SHRINK_MIN: Duration = Duration::from_secs(1);

fn load_during(time: Duration) -> Load {
    let meter = Meter::start();
    std::thread::sleep(time);
    meter.load()
}

/// Waits until the machine has room for another run. Returns false if that is no longer wanted.
fn wait_for_room(door: &Mutex<()>, is_wanted: impl Fn() -> bool) -> bool {
    let _turn = door.lock().expect("no lab panics");
    while is_wanted() {
        if load_during(SAMPLE) == Load::Light {
            return is_wanted();
        }
    }
    false
}

impl Hunter {
    /// Checks its plans, and installs what they need on this machine.
    pub(crate) fn prepare(&self, progress: &Progress) -> anyhow::Result<()> {
        self.plans().try_for_each(|plan| self.place.check(plan))?;
        self.plans()
            .try_for_each(|plan| prepare_systems(plan, self.place.kind(), progress))
    }

    /// Hunts for `time`. The outer error means that nothing was started. After the inner one, the
    /// summary has the findings so far.
    pub(crate) fn search(
        &mut self,
        time: Duration,
        progress: Progress,
    ) -> anyhow::Result<anyhow::Result<()>> {
        self.prepare(&progress)?;
        let (place, plans) = (
            self.place.clone(),
            self.plans().cloned().collect::<Vec<_>>(),
        );
        // Before there are threads.
        cluster::acquire_privileges(&place.selector)?;
        let labs = if place.kind() == Kind::Lab {
            self.options.labs
        } else {
            1
        };
        let hunt = Hunt {
            hunter: Mutex::new(self),
            time,
            deadline: OnceLock::new(),
            has_drawn: AtomicBool::new(false),
            door: Mutex::default(),
            machine: (labs > 1).then(RwLock::default),
            progress: progress.beside(),
        };
        std::thread::scope(|scope| {
            let (hunt, plans) = (&hunt, &plans);
            let others = (2..=labs).map(|number| place.sibling("hunt", number));
            let others = others.map(|place| scope.spawn(move || hunt.beside(&place, plans)));
            let others: Vec<_> = others.collect();
            let hunted = Launcher::scope(&place, plans, false, progress, |launcher| {
                hunt.end_in(time);
                Ok(hunt.lead(launcher))
            });
            hunt.end_in(Duration::ZERO);
            let mut others = others
                .into_iter()
                .map(|it| it.join().expect("no lab panics"));
            hunted.map(|it| it.value.and(it.released).and(others.try_for_each(|it| it)))
        })
    }
}

/// What all labs share.
struct Hunt<'a> {
    hunter: Mutex<&'a mut Hunter>,
    time: Duration,
    /// Set once the first lab is up.
    deadline: OnceLock<watch::Sender<Instant>>,
    has_drawn: AtomicBool,
    /// Held by the lab that waits for room, so that the next one sees its load.
    door: Mutex<()>,
    /// Runs share it, except those that are repeated alone. None if there is only one lab.
    machine: Option<RwLock<()>>,
    progress: Progress,
}

impl<'a> Hunt<'a> {
    fn hunter(&self) -> MutexGuard<'_, &'a mut Hunter> {
        self.hunter.lock().expect("no lab panics")
    }

    fn end_in(&self, time: Duration) {
        let end = Instant::now() + time;
        self.deadline
            .get_or_init(|| watch::Sender::new(end))
            .send_replace(end);
    }

    fn left(&self) -> Duration {
        if self.hunter().found_in.is_some() {
            return Duration::ZERO;
        }
        self.deadline
            .wait()
            .borrow()
            .saturating_duration_since(Instant::now())
    }

    /// True if another run would get to its faults.
    fn has_time(&self) -> bool {
        let needed = self.hunter().summary.reach.least_overhead();
        self.left()
            > needed
                .filter(|_| self.has_drawn.load(Ordering::Relaxed))
                .unwrap_or_default()
    }

    /// A generated run has at least its first act and its final restart. The first run also has its whole first episode.
    fn draw(&self) -> anyhow::Result<Draw> {
        let mut hunter = self.hunter();
        let mut draw = hunter.draw()?;
        let is_first = !self.has_drawn.swap(true, Ordering::Relaxed);
        if hunter.grammar.is_some() {
            let Outline { starts, end, .. } = &draw.outline;
            let kept = if is_first {
                *starts.get(1).unwrap_or(end)
            } else {
                1
            };
            draw.plan.deadline = Some(Deadline {
                time: self.deadline.wait().subscribe(),
                optional: kept..*end,
            });
        }
        Ok(draw)
    }

    fn attempt(&self, launcher: &Launcher) -> anyhow::Result<()> {
        let is_wanted = || self.has_time() && !launcher.is_interrupted();
        let Some(machine) = &self.machine else {
            let draw = self.draw()?;
            return self.run(launcher, draw).map(drop);
        };
        let shared = machine.read().expect("no lab panics");
        if !is_wanted() {
            return Ok(());
        }
        let draw = self.draw()?;
        let ran = self.run(launcher, draw.clone())?;
        drop(shared);
        // The hunt's own load must not hide a cluster that never recovers. One proof of that is enough.
        let is_open = || is_wanted() && !self.hunter().summary.has_finding_in(RECOVERY);
        if is_due_to_load(ran.report.results()) && is_open() {
            let name = ran.folder.name();
            let text = format!("the other labs pause, so that {name} can be repeated alone");
            self.progress.log(&text);
            let _alone = machine.write().expect("no lab panics");
            if is_open() {
                self.run(
                    launcher,
                    Draw {
                        is_repetition: true,
                        ..draw
                    },
                )?;
            }
        }
        Ok(())
    }

    fn run(&self, launcher: &Launcher, draw: Draw) -> anyhow::Result<FinishedRun> {
        let began = Instant::now();
        let ran = launcher.run(draw.plan.clone())?;
        self.hunter().conclude(
            draw,
            &ran,
            began.elapsed(),
            launcher.is_interrupted(),
            &self.progress,
        )?;
        if self.hunter().found_in.is_some() {
            self.end_in(Duration::ZERO);
        }
        Ok(ran)
    }

    /// Searches for failures. Shrinks them once another run would reach into the last third of the time.
    fn lead(&self, launcher: &Launcher) -> anyhow::Result<()> {
        let shrinks = self.hunter().options.goal == Goal::All;
        let mut last_run = Duration::ZERO;
        while !launcher.is_interrupted() {
            let (left, open) = (self.left(), self.hunter().summary.findings.open());
            show_time_left(launcher, left);
            let is_late = left <= self.time / 3 + last_run || !self.has_time();
            if shrinks && is_late && !open.is_empty() {
                self.shrink(launcher, open[0], left / open.len() as u32)?;
            } else if !self.has_time() {
                // The last runs of the other labs may have findings, too.
                self.end_in(Duration::ZERO);
                drop(self.machine.as_ref().map(RwLock::write));
                if !shrinks || self.hunter().summary.findings.open().is_empty() {
                    break;
                }
            } else {
                self.attempt(launcher)?;
                last_run = left.saturating_sub(self.left());
            }
        }
        Ok(())
    }

    /// The work of a further lab.
    fn beside(&self, place: &Place, plans: &[Plan]) -> anyhow::Result<()> {
        let is_wanted = || self.has_time();
        self.deadline.wait();
        if !wait_for_room(&self.door, is_wanted) {
            return Ok(());
        }
        let search = |launcher: &Launcher| loop {
            self.attempt(launcher)?;
            let is_wanted = || is_wanted() && !launcher.is_interrupted();
            // A lab keeps its place, unless the machine is full even without it.
            let stays = is_wanted() && load_during(GLANCE) != Load::Full && is_wanted();
            if !stays && !wait_for_room(&self.door, is_wanted) {
                return Ok(());
            }
        };
        Launcher::scope(place, plans, false, Progress::brief(true), search)?.cleanly()
    }

    fn shrink(&self, launcher: &Launcher, finding: usize, time: Duration) -> anyhow::Result<()> {
        let hunter = self.hunter();
        let found = &hunter.summary.findings.all[finding];
        let folder = RunFolder::open(&hunter.place.store, &found.runs[0])?;
        let limits = SearchLimits {
            tries: 1,
            runs: 30,
            confirm: hunter.options.confirm,
            deadline: Some(Instant::now() + time.max(SHRINK_MIN)),
        };
        let failure = found.failure.clone();
        drop(hunter);
        let (shrunk, _) = shrink(launcher, &folder, failure.clone(), limits)?;
        if !launcher.is_interrupted() {
            let mut record: Record = folder.read_json(FILE)?;
            record.shrunk.push((failure, shrunk.clone()));
            folder.write_json(FILE, &record)?;
            folder.hand_over();
        }
        self.hunter().summary.findings.all[finding].smallest = Some(shrunk);
        Ok(())
    }
}
