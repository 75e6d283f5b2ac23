//! The labs of an experiment, its time and its interruption.
//!
//! A thread can enter the network of only one lab. So each trial has a new thread, and each lab has a *keeper*: a
//! thread that starts it, lends its [`Launcher`] out, and stops it at the end.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError, mpsc};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use ordeal_control::cluster::{self, Kind};
use ordeal_control::runtime::on_new_thread;
use ordeal_runner::{Plan, Progress};
use ordeal_yaml::units::Span;
use tokio::sync::watch;

use super::queue::{Queue, Source};
use super::room::{Meter, labs_max};
use crate::launcher::{FinishedRun, Launched, Launcher, Place, is_interrupted, prepare_systems};

/// How often those who wait look at the time and at signals.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// How long the load is measured before the number of labs follows it.
const LOAD_INTERVAL: Duration = Duration::from_secs(1);

/// The part of the overtime in which the last runs are healed and checked, and the labs stop.
const WIND_DOWN: Duration = Duration::from_secs(20);

const OVERTIME_MIN: Duration = Duration::from_secs(60);
const FOREVER: Duration = Duration::from_secs(1 << 30);

#[derive(Debug, Clone)]
pub struct Labs {
    /// The number that work side by side: on a full machine, and while processors are idle.
    pub count: RangeInclusive<usize>,
    /// The selected lab stays up.
    pub keep: bool,
}

impl Labs {
    pub fn up_to(most: Option<u8>) -> Labs {
        Labs {
            count: 1..=most.map_or_else(labs_max, usize::from),
            keep: false,
        }
    }
}

/// The time of a search.
#[derive(Debug, Clone, Copy)]
pub struct Budget {
    /// After this, only findings are followed up.
    pub time: Duration,
    /// After this much more, the command has ended.
    overtime: Duration,
    /// When the command began.
    began: Instant,
}

impl Budget {
    pub fn new(time: Duration, overtime: Option<Duration>) -> Budget {
        let overtime = overtime.unwrap_or((time / 4).max(OVERTIME_MIN));
        Budget {
            time: time.min(FOREVER),
            overtime: overtime.min(FOREVER),
            began: Instant::now(),
        }
    }
}

struct Lab {
    launcher: Launcher,
    back: mpsc::Sender<Launcher>,
    keeper: JoinHandle<Result<()>>,
}

struct State {
    queue: Queue,
    idle: BTreeMap<usize, Lab>,
    meter: Meter,
    /// True once a trial has begun since the clock was started.
    has_begun: bool,
    is_closed: bool,
}

pub struct Pool {
    pub place: Place,
    pub progress: Progress,
    plans: Arc<[Plan]>,
    labs: Labs,
    state: Mutex<State>,
    changed: Condvar,
    /// When searches get no further lab.
    end: watch::Sender<Instant>,
    /// When all runs are cut short.
    limit: watch::Sender<Instant>,
}

/// The right to use a lab, which only starts when it is entered.
struct Lease<'a> {
    pool: &'a Pool,
    number: usize,
    lab: Option<Lab>,
}

impl Pool {
    /// Does `work` with labs that are ready for the plans, and stops them whatever happens. Only a lab has siblings:
    /// on other clusters, trials take turns.
    pub fn scope<'p, T>(
        place: &Place,
        plans: impl IntoIterator<Item = &'p Plan>,
        mut labs: Labs,
        progress: Progress,
        work: impl FnOnce(&Pool) -> Result<T>,
    ) -> Result<Launched<T>> {
        let plans: Arc<[Plan]> = plans.into_iter().cloned().collect();
        plans
            .iter()
            .try_for_each(|plan| prepare_systems(plan, place.kind(), &progress))?;
        if place.kind() == Kind::Lab
            && plans
                .iter()
                .all(|it| it.system.services == ordeal_system::Services::None)
        {
            // Before there are threads.
            cluster::acquire_privileges(&place.selector)?;
        } else {
            labs.count = 1..=1;
        }
        let [end, limit] = [(); 2].map(|()| watch::Sender::new(Instant::now() + FOREVER));
        let state = State {
            queue: Queue::new(labs.count.clone()),
            idle: BTreeMap::new(),
            meter: Meter::start(),
            has_begun: false,
            is_closed: false,
        };
        let pool = Pool {
            place: place.clone(),
            progress,
            plans,
            labs,
            state: Mutex::new(state),
            changed: Condvar::new(),
            end,
            limit,
        };
        let first = pool.start(0)?;
        pool.state().idle.insert(0, first);
        let worked = catch_unwind(AssertUnwindSafe(|| work(&pool)));
        Launched::of(worked, pool.stop())
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn start(&self, number: usize) -> Result<Lab> {
        let (place, keep, progress) = match number {
            0 => (self.place.clone(), self.labs.keep, self.progress.clone()),
            _ => (self.place.sibling(number + 1), false, Progress::brief(true)),
        };
        let (plans, (lend, ready), (back, returned)) =
            (Arc::clone(&self.plans), mpsc::channel(), mpsc::channel());
        let keeper = std::thread::spawn(move || {
            let _ = lend.send(Launcher::prepare(&place, plans.iter(), keep, progress));
            returned.recv().map_or(Ok(()), Launcher::release)
        });
        let mut launcher = ready.recv().context("the start of a lab has panicked")??;
        launcher.place = self.place.clone();
        Ok(Lab {
            launcher,
            back,
            keeper,
        })
    }

    fn stop(&self) -> Result<()> {
        let labs = std::mem::take(&mut self.state().idle).into_values();
        let keepers: Vec<_> = labs
            .map(|lab| {
                let _ = lab.back.send(lab.launcher);
                lab.keeper
            })
            .collect();
        let stopped: Vec<_> = keepers
            .into_iter()
            .map(|it| it.join().expect("no keeper panics"))
            .collect();
        stopped.into_iter().collect()
    }

    /// Begins the time of a search. Its first trial is never cut short, so that slow hosts get a result too.
    pub fn start_clock(&self, budget: Budget) {
        let end = Instant::now() + budget.time;
        let overtime = budget.overtime.saturating_sub(WIND_DOWN);
        // A download or a build can take longer than the whole search.
        let limit = end
            + overtime
                .saturating_sub(budget.began.elapsed())
                .max(overtime / 2);
        self.end.send_replace(end);
        self.limit.send_replace(limit);
        self.state().has_begun = false;
        let [time, more] = [budget.time, budget.overtime].map(|it| Span::seconds(it.as_secs()));
        self.progress.log(&format!(
            "searching for {time}, and finishing within another {more}"
        ));
    }

    pub fn end(&self) -> watch::Receiver<Instant> {
        self.end.subscribe()
    }

    /// The time in which searches still get labs.
    pub fn left(&self) -> Duration {
        self.end.borrow().saturating_duration_since(Instant::now())
    }

    pub fn has_several_labs(&self) -> bool {
        *self.labs.count.end() > 1
    }

    /// Ends all trials.
    pub fn close(&self) {
        self.state().is_closed = true;
        self.end.send_replace(Instant::now());
        self.limit.send_replace(Instant::now());
    }

    /// True if the user or a source has ended the experiment before its time.
    pub fn is_closed(&self) -> bool {
        self.state().is_closed || is_interrupted()
    }

    pub fn is_open_to(&self, source: Source) -> bool {
        let end = if source.is_search() {
            &self.end
        } else {
            &self.limit
        };
        !self.is_closed() && (Instant::now() < *end.borrow() || !self.state().has_begun)
    }

    /// For a source that keeps its lab for many short trials.
    pub fn should_yield(&self, source: Source) -> bool {
        self.state().queue.should_yield(source)
    }

    fn lease(&self, source: Source, is_wanted: impl Fn() -> bool) -> Option<Lease<'_>> {
        let ticket = self.state().queue.join(source);
        while self.is_open_to(source) && is_wanted() {
            let mut state = self.state();
            if state.meter.elapsed() >= LOAD_INTERVAL {
                let meter = std::mem::replace(&mut state.meter, Meter::start());
                state.queue.pass(meter.elapsed(), meter.load());
            }
            if let Some(number) = state.queue.admit(ticket) {
                return Some(Lease {
                    pool: self,
                    number,
                    lab: None,
                });
            }
            drop(self.changed.wait_timeout(state, POLL_INTERVAL));
        }
        self.state().queue.leave(ticket);
        None
    }

    /// Makes one trial. None if the source gets no lab any more.
    pub fn once<T: Send>(
        &self,
        source: Source,
        trial: impl FnOnce(&Launcher) -> Result<T> + Send,
    ) -> Result<Option<T>> {
        let lease = self.lease(source, || true);
        lease
            .map(|it| on_new_thread(|| it.enter(trial)))
            .transpose()
    }

    /// Makes trials side by side. A task is drawn when a lab is free, so it can depend on all results so far. This
    /// returns when there is no task and no trial that could lead to one, or after an error.
    pub fn each<T: Send>(
        &self,
        source: Source,
        has_task: impl Fn() -> bool,
        mut draw: impl FnMut() -> Result<Option<T>>,
        trial: impl Fn(&Launcher, T) -> Result<()> + Sync,
    ) -> Result<()> {
        let result = Mutex::new(Ok(()));
        let failure = || result.lock().unwrap_or_else(PoisonError::into_inner);
        let fail = |error| {
            let mut first = failure();
            *first = std::mem::replace(&mut *first, Ok(())).and(Err(error));
        };
        std::thread::scope(|scope| {
            let (mut running, trial) = (Vec::<std::thread::ScopedJoinHandle<()>>::new(), &trial);
            loop {
                for ended in running.extract_if(.., |it| it.is_finished()) {
                    ended.join().unwrap_or_else(|panic| resume_unwind(panic));
                }
                let is_wanted = || has_task() && failure().is_ok();
                if let Some(lease) = self.lease(source, is_wanted).filter(|_| is_wanted())
                    && let Ok(Some(task)) = draw().map_err(fail)
                {
                    let trial = move |launcher: &Launcher| Ok(trial(launcher, task).map_err(fail));
                    running.push(scope.spawn(move || _ = lease.enter(trial).map_err(fail)));
                } else if running.is_empty() {
                    break;
                } else {
                    std::thread::sleep(POLL_INTERVAL);
                }
            }
        });
        std::mem::replace(&mut *failure(), Ok(()))
    }

    /// Begins runs in their order, until one `is_enough`. Returns those that were made, with their indexes.
    pub fn run_until(
        &self,
        source: Source,
        plans: &[Plan],
        is_enough: impl Fn(&FinishedRun) -> bool + Sync,
    ) -> Result<BTreeMap<usize, FinishedRun>> {
        let shared = Mutex::new((0..plans.len(), BTreeMap::new()));
        let state = || shared.lock().expect("no trial panics");
        self.each(
            source,
            || !state().0.is_empty(),
            || Ok(state().0.next()),
            |launcher, at| {
                let ran = launcher.run(plans[at].clone())?;
                if is_enough(&ran) {
                    state().0 = 0..0;
                }
                state().1.insert(at, ran);
                Ok(())
            },
        )?;
        Ok(std::mem::take(&mut state().1))
    }
}

impl Lease<'_> {
    /// Must be called on a new thread.
    fn enter<T>(mut self, trial: impl FnOnce(&Launcher) -> Result<T>) -> Result<T> {
        let (pool, mut state) = (self.pool, self.pool.state());
        let (idle, has_limit) = (
            state.idle.remove(&self.number),
            std::mem::replace(&mut state.has_begun, true),
        );
        drop(state);
        let lab = self
            .lab
            .insert(idle.map_or_else(|| pool.start(self.number), Ok)?);
        lab.launcher.limit = has_limit.then(|| pool.limit.subscribe());
        lab.launcher.cluster.enter()?;
        trial(&lab.launcher)
    }
}

impl Drop for Lease<'_> {
    fn drop(&mut self) {
        let mut state = self.pool.state();
        state.queue.release(self.number, self.lab.is_some());
        state
            .idle
            .extend(self.lab.take().map(|lab| (self.number, lab)));
        self.pool.changed.notify_all();
    }
}
