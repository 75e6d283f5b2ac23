//! The folders of sweeps in a store. Each has a store of its own for its runs.

use std::fs::{self, File, TryLockError};
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};

use super::{RunFolder, find, list, merge_runs};

pub const RUNS: &str = "runs";

/// The file with the name of the recorded run, once there is one.
pub const RECORDED: &str = "recorded";

/// The file with a line for each attempt at a state.
pub const STATES: &str = "states.jsonl";

/// The file with the result of a sweep, from which its page is drawn.
pub const SUMMARY: &str = "summary.json";

fn is_sweep(folder: &Path) -> bool {
    let is_folder = |path: &Path| path.symlink_metadata().is_ok_and(|it| it.is_dir());
    let name = folder.file_name().unwrap_or_default().to_string_lossy();
    name.starts_with("sweep-") && is_folder(folder) && is_folder(&folder.join(RUNS))
}

pub fn folders(store: &Path) -> impl Iterator<Item = PathBuf> {
    let entries = fs::read_dir(store).into_iter().flatten().flatten();
    entries.map(|it| it.path()).filter(|it| is_sweep(it))
}

/// The runs of a store and of its sweeps, oldest first, each with a name that is unique in the store. For
/// the run of a sweep, that is `RUN@SWEEP`.
pub fn all_runs(store: &Path) -> Result<Vec<(String, RunFolder)>> {
    let mut runs: Vec<_> = list(store)?.into_iter().map(|it| (it.name(), it)).collect();
    for folder in folders(store) {
        let sweep = folder.file_name().unwrap_or_default().display();
        let own = list(&folder.join(RUNS))?.into_iter();
        runs.extend(own.map(|it| (format!("{}@{sweep}", it.name()), it)));
    }
    runs.sort_by(|one, other| one.0.cmp(&other.0));
    Ok(runs)
}

/// The path of a run from its store: its name, or `SWEEP/runs/NAME`.
pub fn path_in(store: &Path, run: &RunFolder) -> String {
    let sweep = run
        .path()
        .ancestors()
        .nth(2)
        .and_then(Path::file_name)
        .filter(|it| is_sweep(&store.join(it)));
    sweep.map_or_else(
        || run.name(),
        |it| format!("{}/{RUNS}/{}", it.display(), run.name()),
    )
}

/// The name in [`all_runs`] of the run with a path from [`path_in`].
pub fn name_of(path: &str) -> String {
    match path.split_once(&format!("/{RUNS}/")) {
        Some((sweep, run)) => format!("{run}@{sweep}"),
        None => path.to_owned(),
    }
}

/// The inverse of [`name_of`].
pub fn path_of(name: &str) -> String {
    match name.split_once('@') {
        Some((run, sweep)) => format!("{sweep}/{RUNS}/{run}"),
        None => name.to_owned(),
    }
}

/// The run with a name from [`all_runs`]. Never follows a link, and never leaves the store.
pub fn find_run(store: &Path, name: &str) -> Option<RunFolder> {
    find(store, name).or_else(|| {
        let (run, sweep) = name.split_once('@').filter(|it| !it.1.contains('/'))?;
        let folder = Some(store.join(sweep)).filter(|it| is_sweep(it))?;
        find(&folder.join(RUNS), run)
    })
}

/// Copies the sweeps of another store, and returns the number of new runs. If this store has gone another way
/// in the same sweep, it gets the runs and keeps its own progress.
pub(super) fn merge(store: &Path, other: &Path) -> Result<usize> {
    let mut merged = 0;
    for from in folders(other) {
        let to = store.join(from.file_name().unwrap_or_default());
        // Links may lead to any file of this machine.
        let read = |path: PathBuf| fs::read(&path).ok().filter(|_| !path.is_symlink());
        // Before the runs, so that a sweep in progress names no run that was not copied.
        let files = [RECORDED, STATES, SUMMARY, "report.html"].map(|it| (it, read(from.join(it))));
        merged += merge_runs(&to.join(RUNS), &from.join(RUNS))?;
        let recording = |folder: &Path| {
            let name = String::from_utf8(files[0].1.clone()?).ok()?;
            read(find(&folder.join(RUNS), &name)?.file("run.json"))
        };
        let is_ahead = files[..2].iter().all(|(name, theirs)| {
            let ours = read(to.join(name)).unwrap_or_default();
            theirs.as_deref().unwrap_or_default().starts_with(&ours)
        });
        let lock = File::open(&to)?;
        let is_running = matches!(lock.try_lock(), Err(TryLockError::WouldBlock));
        if is_running || !is_ahead || recording(&from) != recording(&to) {
            continue;
        }
        for (name, content) in files {
            let Some(content) = content else { continue };
            let temporary = to.join(format!(".{name}.new"));
            fs::write(&temporary, content)
                .and_then(|()| fs::rename(&temporary, to.join(name)))
                .with_context(|| format!("cannot copy {}", from.join(name).display()))?;
        }
    }
    Ok(merged)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn store(recording: &str, states: &str) -> tempfile::TempDir {
        let store = tempfile::tempdir().unwrap();
        let sweep = store.path().join("sweep-a");
        fs::create_dir_all(sweep.join("runs/first")).unwrap();
        for (name, text) in [
            ("runs/first/run.json", recording),
            (RECORDED, "first"),
            (STATES, states),
        ] {
            fs::write(sweep.join(name), text).unwrap();
        }
        store
    }

    #[test]
    fn a_merge_takes_the_progress_of_a_sweep_only_if_it_continues_ours() {
        let all = tempfile::tempdir().unwrap();
        for (recording, states, runs, expected) in [
            ("a", "1\n", 1, "1\n"),
            ("a", "1\n2\n", 0, "1\n2\n"),
            ("a", "1\n3\n", 0, "1\n2\n"),
            ("b", "1\n2\n3\n", 1, "1\n2\n"),
        ] {
            assert_eq!(
                merge(all.path(), store(recording, states).path()).unwrap(),
                runs
            );
            let file = all.path().join("sweep-a").join(STATES);
            assert_eq!(fs::read_to_string(file).unwrap(), expected);
        }
        let names = all_runs(all.path()).unwrap().into_iter().map(|it| it.0);
        assert_eq!(
            names.collect::<Vec<_>>(),
            ["first.2@sweep-a", "first@sweep-a"]
        );
    }

    #[test]
    fn a_name_never_leads_out_of_the_store() {
        let (inner, outer) = (store("a", ""), store("b", ""));
        let outside = outer.path().join("sweep-a");
        std::os::unix::fs::symlink(&outside, inner.path().join("sweep-b")).unwrap();
        assert!(find_run(inner.path(), "first@sweep-a").is_some());
        for name in ["first@sweep-b", &format!("first@{}", outside.display())] {
            assert!(find_run(inner.path(), name).is_none(), "{name}");
        }
    }
}
