//! How often the steps of a run lead to its failure.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use ordeal_store::RunFolder;
use ordeal_store::record::{RunRecord, Setup};
use ordeal_store::verdict::Results;
use ordeal_store::verdict::failure::Failure;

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
    let version = Setup::read(run).and_then(|it| it.server_version());
    Some((
        digests,
        parameters,
        version,
        fs::read(run.join(Setup::COMPOSE_FILE)).ok(),
    ))
}

/// The run that one replays.
fn replayed(run: &Path) -> Option<String> {
    Setup::read(run)?.repeats
}

/// Whether each of the runs with the same playbook and build has the failure, the oldest first. Replays count too.
///
/// A run that was cut off is left out even if it has failed, because otherwise only the failures of such runs would count.
pub fn recurrence(run: &Path, failure: &Failure) -> Vec<bool> {
    // A sweep has a store of its own, two levels below the one that gets the repetitions.
    let stores = run.ancestors().skip(1).step_by(2).take(2);
    let mut runs: Vec<_> = stores.flat_map(ordeal_store::list).flatten().collect();
    runs.sort_by_cached_key(RunFolder::name);
    let (own_steps, own_subject) = (steps(run), subject(run));
    let mut names = BTreeSet::from_iter(replayed(run));
    runs.retain(|other| {
        let is_same = names.contains(&other.name())
            || steps(other.path()) == own_steps
            || replayed(other.path()).is_some_and(|it| names.contains(&it));
        names.extend(is_same.then(|| other.name()));
        is_same && subject(other.path()) == own_subject
    });
    let all = runs
        .iter()
        .flat_map(|it| it.read_json::<Results>("results.json"));
    let whole = all.filter(|it| it.harness.ok && it.interrupted.is_none());
    whole.map(|it| failure.is_in(&it)).collect()
}

/// The same in a sentence.
pub(crate) fn how_often(run: &Path, failure: &Failure) -> String {
    let runs = recurrence(run, failure);
    match (runs.iter().filter(|it| **it).count(), runs.len()) {
        (_, 0 | 1) => "This test was run once.".to_owned(),
        (failed, all) => {
            format!("It occurred in {failed} of {all} runs of this test, counting the first.")
        }
    }
}
