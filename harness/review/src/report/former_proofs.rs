//! Releases up to 0.3 proved any violation of linearizability, and not the first. A report finds that one again.
//!
//! The stored verdict stays as it is. No program of the user is run.

use std::path::Path;
use std::time::Duration;

use ordeal_checker::Verdict;
use ordeal_store::checking::check_history;
use ordeal_store::verdict::Property;
use ordeal_store::verdict::failure::Failure;

use super::Folder;

/// A longer history, or a harder one, keeps its proof, and the report points to `ordeal recheck`.
const OPS_MAX: u64 = 200_000;
const TIME_MAX: Duration = Duration::from_secs(5);

pub(crate) fn read_renewed(path: &Path) -> anyhow::Result<Folder> {
    let mut folder = Folder::read(path)?;
    renew(&mut folder);
    Ok(folder)
}

fn renew(folder: &mut Folder) {
    let (results, parts) = (&mut folder.results, &folder.run.parts);
    let failures = Failure::all(results);
    let is_short = results.figures.ops <= OPS_MAX;
    let is_outdated = |it: &&mut Property| {
        is_short
            && it.is_of_earlier_release
            && it.verdict == Verdict::Invalid
            && it.report.anomalies.is_empty()
    };
    for property in results.properties.iter_mut().filter(is_outdated) {
        let mut own = parts
            .iter()
            .filter(|it| Some(&it.kind) == property.workload.as_ref());
        let (Some(part), None) = (own.next(), own.next()) else {
            continue;
        };
        let Some(model) = part.model.filter(|it| it.name == property.report.model) else {
            continue;
        };
        let mut task = part.task(parts, model);
        task.options.budget.time = TIME_MAX;
        // The stored proof also stands if the history is gone. `ordeal recheck` then says why.
        let Ok(Some(report)) = check_history(&folder.path, &[task]).map(|mut it| it.pop()) else {
            continue;
        };
        let renewed = Property {
            verdict: report.verdict,
            reason: report.reason.clone().unwrap_or_default(),
            report,
            is_of_earlier_release: false,
            ..property.clone()
        };
        // Its finding must still be recognised in it.
        if failures.iter().any(|it| it.is_of(&renewed)) {
            *property = renewed;
        }
    }
}
