//! How often the steps of an issue have led to its failure.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use ordeal_store::RunFolder;
use ordeal_store::record::{RunRecord, Setup};
use ordeal_store::verdict::Results;

use super::Issue;

/// The playbook of a run, without its seed.
fn steps(run: &Path) -> Option<String> {
    let text = fs::read_to_string(run.join("playbook.yaml")).ok()?;
    Some(
        text.split_inclusive('\n')
            .filter(|it| !it.starts_with("seed:"))
            .collect(),
    )
}

/// Differs for runs of different builds, parameters or services.
fn subject(run: &Path) -> Option<impl PartialEq + use<>> {
    let mut record: RunRecord = ordeal_store::read_json(&run.join("run.json")).ok()?;
    let digests: BTreeSet<String> = record.digests.into_values().collect();
    let parameters = record
        .system
        .get_mut("parameters")
        .map(serde_json::Value::take);
    Some((
        digests,
        parameters,
        fs::read(run.join(Setup::COMPOSE_FILE)).ok(),
    ))
}

impl Issue<'_> {
    /// Counts the runs in the same store that had the same playbook, and their replays.
    pub(super) fn recurrence(&mut self) {
        // A sweep has a store of its own, two levels below the one that gets the repetitions.
        let own = self.report.folder.absolute();
        let stores = own.ancestors().skip(1).step_by(2).take(2);
        let mut runs: Vec<_> = stores.flat_map(ordeal_store::list).flatten().collect();
        runs.sort_by_cached_key(RunFolder::name);
        let (own_steps, own_subject) = (steps(&own), subject(&own));
        let mut names = BTreeSet::from_iter(self.setup.repeats.clone());
        runs.retain(|run| {
            let is_same = names.contains(&run.name())
                || steps(run.path()) == own_steps
                || Setup::read(run.path())
                    .and_then(|it| it.repeats)
                    .is_some_and(|it| names.contains(&it));
            names.extend(is_same.then(|| run.name()));
            is_same && subject(run.path()) == own_subject
        });
        let (mut failed, mut all) = (0, 0);
        for results in runs
            .iter()
            .flat_map(|it| it.read_json::<Results>("results.json"))
        {
            let has_failed = self.failure.is_in(&results);
            failed += usize::from(has_failed);
            all += usize::from(has_failed || results.harness.ok && results.interrupted.is_none());
        }
        let text = match all {
            0 | 1 => "These steps were tried once.".to_owned(),
            _ => format!("It occurred in {failed} of {all} runs with these steps."),
        };
        self.paragraph(&format!("## How often\n\n{text}"));
    }
}
