//! A sweep: a crash at every call that a system makes to its disk.
//!
//! One short run is recorded ([`timeline`]). Its [`points`] are the distinct states that a crash could leave.
//! Several labs ([`lane`]) rebuild them and [continue the run](crate::runner::rebuilt) from each. A state that
//! fails is only a candidate: a finding needs an ordinary run, with a real fault at that call, that is invalid.

mod agenda;
mod lane;
mod order;
mod outcomes;
pub(crate) mod playbooks;
mod points;
mod strip;
mod summary;
#[cfg(test)]
mod tests;
mod timeline;

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};
use std::sync::Mutex;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};
use ordeal_checker::Verdict;
use ordeal_control::cluster::{self, Kind};
use ordeal_control::digest::sha256;
use serde_json::json;

use super::launcher::{Launcher, Place, lab_name, prepare_systems};
use super::room::Meter;
use crate::exit::UsageError;
use crate::runner::{Plan, Progress};
use crate::runtime::on_new_thread;
use crate::store::sweeps::{RECORDED, RUNS, STATES};
use crate::store::{self, RunFolder};
use crate::verdict::Results;
use agenda::Agenda;
use lane::Work;
use outcomes::Outcomes;
pub(crate) use points::Model;
pub(crate) use summary::Summary;
use timeline::Timeline;

/// The version of the rules that number the states. A sweep is only continued under the same ones.
const NUMBERING: u32 = 3;

const PROGRESS_INTERVAL: Duration = Duration::from_secs(10);

/// How often the number of labs at work follows the machine's load.
const LOAD_INTERVAL: Duration = Duration::from_secs(1);

pub(crate) struct Options {
    /// Empty for the default ones.
    pub(crate) models: BTreeSet<Model>,
    pub(crate) time: Duration,
    /// Try only one state of each class.
    pub(crate) is_quick: bool,
    pub(crate) fails_fast: bool,
    /// Its number, and the number of shards.
    pub(crate) shard: (usize, usize),
    /// The number of labs that work side by side: on a full machine, and while processors are idle.
    pub(crate) labs: RangeInclusive<usize>,
}

/// Begins or continues the sweep of a [recording](playbooks::recording) plan. An error that ends it early is
/// returned beside its summary.
pub(crate) fn run(
    place: &Place,
    plan: &Plan,
    mut options: Options,
    progress: &Progress,
) -> Result<(Summary, Result<()>)> {
    let mut notes = choose_models(plan, &mut options.models)?;
    notes.extend(playbooks::unused_removals(plan));
    place.check(plan)?;
    prepare_systems(plan, place.kind(), progress)?;
    let (folder, _lock) = open_folder(place, plan, &options)?;
    let own = Place {
        selector: place.selector.clone(),
        store: folder.join(RUNS),
    };
    cluster::acquire_privileges(&place.selector)?;
    let recorded = recorded_run(&own, &folder, plan, &options, progress)?;
    let results: Results = recorded.read_json("results.json")?;
    if results.verdict == Verdict::Invalid {
        return Ok((
            Summary::of_recording(&folder, plan, &recorded, &results)?,
            Ok(()),
        ));
    }
    let missed = results.faults.iter().filter(|it| !it.is_effective());
    notes.extend(
        missed.map(|it| format!("the recorded run lacks a `{}`: {}", it.kind, it.description)),
    );
    let hosts = recorded_nodes(&recorded, plan)?;
    let timeline = Timeline::read(&recorded, plan, hosts, place.kind() == Kind::Lab)?;
    notes.extend(
        timeline
            .flaw
            .as_ref()
            .map(|why| format!("no state is rebuilt, and each needs a real run: {why}")),
    );
    if timeline.recordings.iter().any(|it| it.is_of_version_1) {
        notes.push(
            "an earlier release began this sweep, so its power cuts keep the unsynced data of resized and allocated \
             files; begin a new one with another --store".into(),
        );
    }
    for note in &notes {
        progress.log(&format!("note: {note}"));
    }
    let points = order::sorted(&timeline, points::all(&timeline, &options.models));
    // Each shard has a recording of its own, and classes have the same names in all of them.
    let is_own = |at: &usize| {
        let digest =
            u64::from_str_radix(&sha256(points[*at].class.as_bytes())[..8], 16).unwrap_or_default();
        digest as usize % options.shard.1 + 1 == options.shard.0
    };
    let shard: Vec<usize> = (0..points.len()).filter(is_own).collect();
    let outcomes = Outcomes::open(&folder.join(STATES), points.len())?;
    let labs = labs(&own, *options.labs.end());
    let work = Work {
        agenda: Mutex::new(Agenda::new(
            &points,
            &shard,
            outcomes,
            timeline.recovery(),
            &options,
        )),
        plan,
        recorded: &recorded,
        timeline: &timeline,
        points: &points,
    };
    let has_work = work.agenda().has_work();
    let worked = if has_work {
        work_in(&labs, &work, &shard, progress)
    } else {
        Ok(())
    };
    progress.finish();
    let summary = Summary::new(&folder, &work, &shard, notes)?;
    Ok((summary, worked))
}

/// Without a choice of the user, takes the usual models that the system promises to survive. Returns notes.
fn choose_models(plan: &Plan, models: &mut BTreeSet<Model>) -> Result<Vec<String>> {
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
    let mut notes = Vec::new();
    models.retain(|model| {
        let exception = promises.exception(model.fault());
        notes.extend(
            exception
                .iter()
                .map(|why| format!("the model {} {fate}, because {why}", model.name())),
        );
        is_chosen || exception.is_none()
    });
    Ok(notes)
}

/// The sweep's folder in the store, and a lock on it. Its name depends on all that decides its states.
fn open_folder(place: &Place, plan: &Plan, options: &Options) -> Result<(PathBuf, File)> {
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
    let folder = place.store.join(name);
    let failed = || format!("cannot create {}", folder.display());
    fs::create_dir_all(&place.store).with_context(failed)?;
    store::keep_private();
    fs::create_dir_all(folder.join(RUNS)).with_context(failed)?;
    store::hand_over(&folder);
    let lock = File::open(&folder)?;
    if let Err(fs::TryLockError::WouldBlock) = lock.try_lock() {
        bail!(UsageError(format!(
            "the sweep in {} is running; wait for it, or use another --seed",
            folder.display()
        )));
    }
    Ok((folder, lock))
}

/// Records a run, unless the sweep has one.
fn recorded_run(
    place: &Place,
    folder: &Path,
    plan: &Plan,
    options: &Options,
    progress: &Progress,
) -> Result<RunFolder> {
    let name = fs::read_to_string(folder.join(RECORDED)).ok();
    if let Some(name) = name {
        return RunFolder::open(&place.store, &name);
    }
    ensure!(
        !options.time.is_zero(),
        UsageError("this sweep has not begun; give it some time with --for".into())
    );
    progress.phase("record");
    progress.log("record a run");
    let run = on_new_thread(|| {
        let run = |launcher: &Launcher| launcher.run(plan.clone());
        Launcher::scope(place, [plan], false, Progress::brief(true), run)?.cleanly()
    })?;
    let results = run.report.results();
    if let Some(why) = lane::doubt(results).filter(|_| results.verdict != Verdict::Invalid) {
        bail!(
            "cannot record a sound run: {why}\nsee {}",
            run.folder.file("report.html").display()
        );
    }
    fs::write(folder.join(RECORDED), run.folder.name())?;
    RunFolder::open(&place.store, &run.folder.name())
}

fn recorded_nodes(run: &RunFolder, plan: &Plan) -> Result<Vec<String>> {
    let record: store::record::RunRecord = run.read_json("run.json")?;
    let hosts = record.cluster["hosts"].as_array().into_iter().flatten();
    let names = hosts.filter_map(|host| host["name"].as_str().map(str::to_owned));
    Ok(names.take(plan.system.nodes.len()).collect())
}

/// The selected cluster. If it is a lab, further ones can work beside it. All labs have the same addresses.
fn labs(place: &Place, count: usize) -> Vec<Place> {
    let count = if place.kind() == Kind::Lab { count } else { 1 };
    let others = (2..=count).map(|number| place.sibling("sweep", number));
    [place.clone()].into_iter().chain(others).collect()
}

fn work_in(labs: &[Place], work: &Work<'_>, shard: &[usize], progress: &Progress) -> Result<()> {
    std::thread::scope(|scope| {
        let threads: Vec<_> = (0..)
            .zip(labs)
            .map(|(lab, place)| scope.spawn(move || work.in_lab(place, lab)))
            .collect();
        let (mut shown, mut announced) = (None::<Instant>, BTreeSet::new());
        let (mut meter, mut measured) = (Meter::start(), Instant::now());
        progress.phase("sweep");
        while threads.iter().any(|it| !it.is_finished()) {
            if shown.is_none_or(|it| it.elapsed() >= PROGRESS_INTERVAL) {
                for line in summary::progress(work, shard, &mut announced) {
                    progress.log(&line);
                }
                shown = Some(Instant::now());
            }
            if measured.elapsed() >= LOAD_INTERVAL {
                work.agenda().adapt(meter.load());
                (meter, measured) = (Meter::start(), Instant::now());
            }
            std::thread::sleep(Duration::from_millis(50));
        }
        threads
            .into_iter()
            .try_for_each(|it| it.join().expect("no lab panics"))
    })
}
