//! Takes the results of a hunt: it records the runs that end, and reads those of earlier commands.

use anyhow::{Context as _, Result, bail};
use ordeal_launch::trials::{Build, Pool, Source, doubt};
use ordeal_runner::Progress;
use ordeal_store::verdict::Results;
use ordeal_store::verdict::failure::Failure;
use ordeal_store::{RunFolder, sweeps};

use super::reach::Reached;
use super::record::{Attempt, Record, Swept};
use super::schedule::Schedule;
use super::stage::{Done, Ended, Origin, Trial};
use super::{Hunter, behaviours};

/// The hunt stops if the harness fails this often in a row.
const HARNESS_FAILURES_MAX: u32 = 3;

impl Hunter {
    /// Reads the earlier runs of this hunt from the store, as far as they have tested the current build.
    pub fn resume(&mut self, progress: &Progress) -> Result<()> {
        let build = Build::of(&self.playbooks[0].plan, &self.place, &mut [].into())?;
        let (mut changes, mut all_swept) = (Vec::new(), Vec::new());
        for (_, folder) in sweeps::all_runs(&self.place.store)? {
            if let Some(swept) = read_if_present::<Swept>(&folder, Swept::FILE, progress)
                && swept.hunt == self.playbooks[0].id
                && build.change_since(folder.path()).is_none()
            {
                all_swept.push((folder.clone(), swept));
            }
            if let Some(record) = read_if_present::<Record>(&folder, Record::FILE, progress)
                && let Some(playbook) = self.playbooks.iter().position(|it| it.id == record.hunt)
            {
                match build.change_since(folder.path()) {
                    Some(change) => changes.push(change),
                    None => _ = self.add_run(playbook, &folder, record, true)?,
                }
            }
        }
        // After the strikes, because the cells of a sweep include their misses.
        for (folder, swept) in &all_swept {
            self.add_sweep(folder, swept, true)?;
        }

        if let Some(change) = changes.last() {
            let runs = ordeal_review::report::many(changes.len(), "earlier run");
            progress.log(&format!(
                "leaving out {runs}: {change} has changed; `ordeal findings` has their findings"
            ));
        }
        self.sum_up()
    }

    fn tell_stages(&mut self, done: &Done) -> Result<()> {
        self.stages
            .iter_mut()
            .try_for_each(|stage| stage.take(done))
    }

    pub(super) fn add_sweep(
        &mut self,
        recorded: &RunFolder,
        swept: &Swept,
        is_earlier: bool,
    ) -> Result<()> {
        let path = sweeps::path_in(&self.place.store, recorded);
        let name = path.split('/').next().unwrap_or_default();
        self.view.sweeps.insert(name.to_owned());
        self.tell_stages(&Done::Sweep {
            name,
            swept,
            is_earlier,
        })
    }

    /// Returns the number of new behaviours.
    fn add_run(
        &mut self,
        playbook: usize,
        folder: &RunFolder,
        record: Record,
        is_earlier: bool,
    ) -> Result<usize> {
        let path = sweeps::path_in(&self.place.store, folder);
        let done = Done::Run {
            name: &sweeps::name_of(&path),
            playbook,
            record: &record,
            is_earlier,
        };
        self.tell_stages(&done)
            .with_context(|| format!("cannot use the run {path}"))?;

        // The view of the store reports a file that cannot be read.
        if let Some(results) = folder.results().unwrap_or_default() {
            if self.options.goal.is_symptom_in(&results) {
                self.found_in.get_or_insert_with(|| path.clone());
            }
            self.count_faults_and_gaps(&results);
        }

        let hunted = &mut self.playbooks[playbook];
        let known = hunted.behaviours.len();
        hunted.behaviours.extend(record.attempt.behaviours);
        let new = hunted.behaviours.len() - known;

        let summary = &mut self.summary;
        summary
            .not_reached
            .retain(|name| *name != hunted.plan.loaded.playbook.name);
        summary.reach.add(record.reached);
        summary.runs += 1;
        summary.behaviours += new;
        summary.undecided = summary
            .undecided
            .saturating_sub(record.is_repetition.into());
        summary.undecided += usize::from(!record.is_decided);
        self.view.searched.insert(path, record.shrunk);
        Ok(new)
    }

    fn count_faults_and_gaps(&mut self, results: &Results) {
        for turn in results.faults.iter().filter(|turn| turn.is_effective()) {
            *self.summary.faults.entry(turn.kind.clone()).or_default() += 1;
        }
        for gap in &results.gaps {
            self.summary.add_gap(gap);
        }
    }

    /// Records an invalid run of a sweep, unless an earlier command has.
    pub(super) fn adopt(&mut self, run: &RunFolder, pool: &Pool) -> Result<()> {
        let path = sweeps::path_in(&self.place.store, run);
        if self.view.searched.contains_key(&path) {
            return Ok(());
        }
        let failures = Failure::all(&run.read_json("results.json")?);
        let outcome = failures
            .first()
            .map(ToString::to_string)
            .unwrap_or_default();
        let record = Record {
            attempt: Attempt {
                failures,
                ..Attempt::default()
            },
            is_decided: true,
            ..Record::default()
        };
        self.store(0, run, record, &outcome, pool)
    }

    /// Records a run. `stage` is the index of the one that has asked for it, and None for a repetition.
    ///
    /// Fails if the harness keeps failing.
    pub(super) fn conclude(
        &mut self,
        stage: Option<usize>,
        trial: &Trial,
        ended: &Ended,
        pool: &Pool,
    ) -> Result<()> {
        let (folder, results) = (&ended.run.folder, ended.run.report.results());
        let failures = Failure::all(results);
        if results.interrupted.is_some() && failures.is_empty() && !pool.is_open_to(Source::Shrink)
        {
            self.summary
                .cut_short
                .extend((!pool.is_closed()).then(|| folder.name()));
            return Ok(());
        }

        let doubt = doubt(results);
        let is_decided = doubt.is_none() || !failures.is_empty();
        // Generated runs wait for situations that may not occur.
        let is_varied = matches!(trial.origin, Origin::Varied { .. });
        let missed_goal = results.missed_goals().find(|_| is_varied);
        let outcome = match (failures.first(), doubt, missed_goal) {
            (Some(failure), ..) => failure.to_string(),
            (None, Some(doubt), _) => format!("undecided: {doubt}"),
            (None, None, Some(goal)) => format!("unknown: not met: {}", goal.name),
            (None, None, None) => "no violation".into(),
        };

        let (behaviours, lines) = behaviours::of(results, &folder.file("logs"));
        let (schedule, reached) = match &trial.origin {
            Origin::Varied { schedule, .. } => (schedule.clone(), Reached::default()),
            Origin::Generated(outline) => {
                let playbook = &trial.plan.loaded.playbook;
                let reached = Reached::of(
                    playbook,
                    ended.run,
                    &self.situations,
                    outline,
                    &lines,
                    ended.took,
                );
                (Schedule::default(), reached)
            }
        };
        let mut record = Record {
            attempt: Attempt {
                schedule,
                behaviours,
                failures,
            },
            is_decided,
            reached,
            is_repetition: stage.is_none(),
            ..Record::default()
        };
        if let Some(stage) = stage {
            record.accounts = self.stages[stage].account(trial, ended)?;
        }
        self.store(trial.playbook(), folder, record, &outcome, pool)?;

        let Some(error) = results.harness.errors.first().filter(|_| !is_decided) else {
            self.harness_failures = 0;
            return Ok(());
        };
        self.harness_failures += 1;
        if self.harness_failures == HARNESS_FAILURES_MAX {
            bail!("the harness failed in {HARNESS_FAILURES_MAX} runs in a row: {error}");
        }
        Ok(())
    }

    fn store(
        &mut self,
        playbook: usize,
        run: &RunFolder,
        mut record: Record,
        outcome: &str,
        pool: &Pool,
    ) -> Result<()> {
        record.hunt.clone_from(&self.playbooks[playbook].id);
        run.write_json(Record::FILE, &record)?;
        run.hand_over();
        let new_behaviours = self.add_run(playbook, run, record, false)?;
        self.sum_up()?;
        self.publish(true)?;

        let gain = match &self.summary.pass {
            Some(pass) => format!("pass {} is {}% done", pass.name as u8 + 1, pass.percent),
            None => format!("new behaviours: {new_behaviours}"),
        };
        let number = self.summary.runs;
        pool.progress
            .log(&format!("{number:>4} {}: {outcome}; {gain}", run.name()));
        if self.found_in.is_some() {
            pool.close();
        }
        Ok(())
    }
}

/// A damaged file may be another hunt's, so it does not stop this one. If it is this one's, its work is done again.
fn read_if_present<T: serde::de::DeserializeOwned>(
    folder: &RunFolder,
    file: &str,
    progress: &Progress,
) -> Option<T> {
    if !folder.file(file).exists() {
        return None;
    }
    match folder.read_json(file) {
        Ok(value) => Some(value),
        Err(error) => {
            progress.log(&format!(
                "warning: leaving out the run {}: {error:#}",
                folder.name()
            ));
            None
        }
    }
}
