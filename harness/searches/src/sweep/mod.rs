//! A sweep: a crash at every call that a system makes to its disk.
//!
//! One short run is recorded ([`Timeline`]). Its [`points`] are the distinct states that a crash could leave.
//! Several labs ([`lane`]) rebuild them and [continue the run](ordeal_runner::rebuilt) from each. A state that
//! fails is only a candidate: a finding needs an ordinary run, with a real fault at that call, that is invalid.

mod agenda;
mod lane;
mod order;
mod outcomes;
pub mod playbooks;
mod points;
mod strip;
mod summary;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::path::PathBuf;
use std::sync::Mutex;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail};
use ordeal_checker::Verdict;
use ordeal_control::cluster::Kind;
use ordeal_control::digest::sha256;
use ordeal_launch::launcher::{Place, lab_name, prepare_systems};
use ordeal_launch::trials::{Budget, Build, Labs, Pool, Source};
use ordeal_runner::{Plan, Progress};
use ordeal_store::RunFolder;
use ordeal_store::exit::UsageError;
use ordeal_store::sweeps::{RECORDED, RUNS, STATES};
use ordeal_store::verdict::{Gap, GapKind, Results};
use serde_json::json;

use super::call_coverage::{CallCoverage, is_in_shard};
use super::timeline::Timeline;
use agenda::Agenda;
use lane::{Observer, Work};
use outcomes::Outcomes;
pub use points::Model;
pub use summary::Summary;

/// The version of the rules that number the states. A sweep is only continued under the same ones.
const NUMBERING: u32 = 3;

const PROGRESS_INTERVAL: Duration = Duration::from_secs(10);

pub struct Options {
    /// Empty for the default ones.
    pub models: BTreeSet<Model>,
    /// Try only one state of each class.
    pub is_quick: bool,
    pub fails_fast: bool,
    /// Its number, and the number of shards.
    pub shard: (usize, usize),
}

/// Begins or continues the sweep of a [recording](playbooks::recording) plan. An error that ends it early is
/// returned beside its summary.
pub fn run(
    place: &Place,
    plan: &Plan,
    options: Options,
    (labs, budget): (Labs, Budget),
    progress: &Progress,
) -> Result<(Summary, Result<()>)> {
    let sweep = Sweep::open(place, plan, options, progress)?;
    if budget.time.is_zero() {
        let why = || UsageError("this sweep has not begun; give it some time with --for".into());
        return sweep.work(&sweep.recorded()?.ok_or_else(why)?, None, &|_| Ok(()));
    }
    let swept = Pool::scope(place, [plan], labs, progress.clone(), |pool| {
        let recorded = sweep.record(pool)?.context("interrupted")?;
        pool.start_clock(budget);
        sweep.work(&recorded, Some(pool), &|_| Ok(()))
    })?;
    Ok((swept.value.0, swept.value.1.and(swept.released)))
}

/// A sweep whose folder is locked.
pub struct Sweep<'a> {
    plan: &'a Plan,
    options: Options,
    is_in_lab: bool,
    gaps: Vec<Gap>,
    pub folder: PathBuf,
    /// Set in a hunt, whose shards divide the cells.
    pub(crate) is_in_hunt: bool,
    /// Set for the first pass of a hunt.
    pub(crate) calls: Option<CallCoverage>,
    _lock: File,
}

impl<'a> Sweep<'a> {
    pub fn open(
        place: &Place,
        plan: &'a Plan,
        mut options: Options,
        progress: &Progress,
    ) -> Result<Self> {
        let mut gaps = choose_models(plan, &mut options.models)?;
        gaps.extend(playbooks::unused_removals(plan));
        place.check(plan)?;
        prepare_systems(plan, place.kind(), progress)?;
        let (folder, lock) = open_folder(place, plan, &options, progress)?;
        Ok(Sweep {
            plan,
            options,
            is_in_lab: place.kind() == Kind::Lab,
            gaps,
            folder,
            is_in_hunt: false,
            calls: None,
            _lock: lock,
        })
    }

    fn recorded(&self) -> Result<Option<RunFolder>> {
        let file = self.folder.join(RECORDED);
        let open = || RunFolder::open(&self.folder.join(RUNS), &fs::read_to_string(&file)?);
        file.try_exists()?.then(open).transpose()
    }

    /// Records a run, unless the sweep has one. None if there is no time for that.
    pub fn record(&self, pool: &Pool) -> Result<Option<RunFolder>> {
        if self.recorded()?.is_none()
            && let Some(run) = pool.once(Source::Sweep, |it| {
                it.run_in(&self.folder.join(RUNS), self.plan.clone())
            })?
            && let results = run.report.results()
            && (results.interrupted.is_none() || results.verdict == Verdict::Invalid)
        {
            if let Some(why) = lane::doubt(results).filter(|_| results.verdict != Verdict::Invalid)
            {
                bail!(
                    "cannot record a sound run: {why}\nsee {}",
                    run.folder.file("report.html").display()
                );
            }
            fs::write(self.folder.join(RECORDED), run.folder.name())?;
        }
        self.recorded()
    }

    /// The states of this shard. Each shard has a recording of its own, and classes have the same names in all of them.
    fn shard_of(&self, points: &[points::Point]) -> Vec<usize> {
        let is_own = |at: &usize| {
            let point = &points[*at];
            let class = if self.is_in_hunt {
                &point.cell.class
            } else {
                &point.class
            };
            let is_own = is_in_shard(class, self.options.shard);
            match &self.calls {
                Some(calls) if is_own => calls.offer(&point.cell, point.contents.is_some()),
                Some(calls) => calls.leave_to_other_shard(&point.cell),
                None => {}
            }
            is_own
        };
        (0..points.len()).filter(is_own).collect()
    }

    /// Tries the states that are left. Without a pool, it only sums up.
    pub fn work(
        &self,
        recorded: &RunFolder,
        pool: Option<&Pool>,
        observer: Observer,
    ) -> Result<(Summary, Result<()>)> {
        let (
            Sweep {
                plan,
                options,
                folder,
                ..
            },
            mut gaps,
        ) = (self, self.gaps.clone());
        let results: Results = recorded.read_json("results.json")?;
        if results.verdict == Verdict::Invalid {
            return Ok((
                Summary::of_recording(folder, plan, recorded, &results)?,
                observer(recorded),
            ));
        }
        let missed = results.faults.iter().filter(|it| !it.is_effective());
        gaps.extend(missed.map(|it| {
            let cause = format!(
                "the recorded run lacks a `{}`: {}",
                it.kind,
                it.description()
            );
            Gap::left_out("the recording", Some(&it.kind), cause)
        }));

        let timeline = Timeline::read(recorded, plan, self.is_in_lab)?;
        let of_recording = |cause| Gap::new(GapKind::File, "the recording".into(), cause, "");
        gaps.extend(timeline.flaw.as_ref().map(|why| {
            of_recording(format!(
                "no state is rebuilt, and each needs a real run: {why}"
            ))
        }));
        if timeline.recordings.iter().any(|it| it.is_of_version_1) {
            gaps.push(of_recording(
            "an earlier release began this sweep, so its power cuts keep the unsynced data of resized and allocated \
             files; begin a new one with another --store".into(),
        ));
        }
        let points = order::sorted(&timeline, points::all(&timeline, &options.models));
        let shard = self.shard_of(&points);
        let outcomes = Outcomes::open(&folder.join(STATES), points.len())?;
        let work = Work {
            agenda: Mutex::new(Agenda::new(
                &points,
                &shard,
                outcomes,
                timeline.recovery(),
                options,
                self.calls.as_ref(),
            )),
            plan,
            recorded,
            timeline: &timeline,
            points: &points,
            store: folder.join(RUNS),
            observer,
        };
        let worked = pool.map_or(Ok(()), |pool| {
            for gap in &gaps {
                pool.progress.log(&format!("note: {}", gap.cause));
            }
            let shown = Mutex::new((Instant::now(), BTreeSet::new()));
            work.work(pool, || {
                let (due, announced) = &mut *shown.lock().expect("no lab panics");
                if *due <= Instant::now() {
                    *due = Instant::now() + PROGRESS_INTERVAL;
                    for line in summary::progress(&work, &shard, announced) {
                        pool.progress.log(&line);
                    }
                }
            })
        });
        Ok((Summary::new(folder, &work, &shard, gaps)?, worked))
    }
}

/// Without a choice of the user, takes the usual models that the system promises to survive.
fn choose_models(plan: &Plan, models: &mut BTreeSet<Model>) -> Result<Vec<Gap>> {
    let (promises, is_chosen) = (&plan.system.definition.promises, !models.is_empty());
    if !is_chosen {
        if let Some(why) = promises.exception("kill") {
            bail!(UsageError(format!(
                "cannot sweep this system: a sweep kills all nodes, and {why}; add `--models kill` to try it anyway"
            )));
        }
        models.extend([Model::Kill, Model::Ext4, Model::Error]);
    }
    let fate = if is_chosen {
        "asks for more than the system promises"
    } else {
        "is left out"
    };
    let mut gaps = Vec::new();
    models.retain(|model| {
        let exception = promises.exception(model.fault());
        gaps.extend(exception.iter().map(|why| {
            let cause = format!("the model {} {fate}, because {why}", model.name());
            Gap::left_out("the promises", Some(model.fault()), cause)
        }));
        is_chosen || exception.is_none()
    });
    Ok(gaps)
}

/// The sweep's folder in the store, and a lock on it. Its name depends on all that decides its states.
fn open_folder(
    place: &Place,
    plan: &Plan,
    options: &Options,
    progress: &Progress,
) -> Result<(PathBuf, File)> {
    let files = plan.upload_digests(place.kind(), &mut std::collections::BTreeMap::new())?;
    let cluster = lab_name(&place.selector).map_or(&*place.selector, |_| "lab");
    let identity = json!([
        NUMBERING,
        plan.digest(),
        files,
        cluster,
        options.models,
        options.shard
    ]);
    let name = format!(
        "{}-{}",
        plan.loaded.playbook.name,
        &sha256(identity.to_string().as_bytes())[..8]
    );
    let (build, mut folder) = (
        Build::of(plan, place, &mut files.clone())?,
        place.store.join(&name),
    );
    for number in 2.. {
        let recorded = fs::read_to_string(folder.join(RECORDED)).ok();
        let Some(change) = recorded.and_then(|it| build.change_since(&folder.join(RUNS).join(it)))
        else {
            break;
        };
        progress.log(&format!(
            "{} is not continued: {change} has changed",
            folder.display()
        ));
        folder = place.store.join(format!("{name}.{number}"));
    }
    let failed = || format!("cannot create {}", folder.display());
    fs::create_dir_all(&place.store).with_context(failed)?;
    ordeal_store::keep_private();
    fs::create_dir_all(folder.join(RUNS)).with_context(failed)?;
    ordeal_store::hand_over(&folder);
    let lock = File::open(&folder)?;
    if let Err(fs::TryLockError::WouldBlock) = lock.try_lock() {
        bail!(UsageError(format!(
            "the sweep in {} is running; wait for it, or use another --seed",
            folder.display()
        )));
    }
    Ok((folder, lock))
}
