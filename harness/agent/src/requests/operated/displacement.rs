//! Tells the data of test runs, which the next run deletes, from that of operated clusters.
//!
//! `tested` lists the folders of runs. `displaced` names an archive of a cluster that a run of release 0.4 or earlier has
//! replaced, and then the places to which its data was moved. `displaced.begun` exists while that data is on its way back.

use std::collections::BTreeSet;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use serde::{Deserialize, Serialize};

use super::{clusters, record_of, store};
use crate::requests::daemons::Pidfile;
use crate::requests::host::{lasting, paths, tools};
use crate::requests::{Effect, Exchange, Request};

fn store_lines(name: &str, lines: &[String]) -> Result<()> {
    store(
        &clusters(name),
        &lines.iter().flat_map(|it| [it, "\n"]).collect::<String>(),
    )
}

fn has_content(folder: &str) -> Result<bool> {
    Ok(!paths::contents(folder.as_ref())?.is_empty())
}

fn was_deployed(folder: &Path) -> Result<bool> {
    Ok(folder.starts_with(lasting(""))
        || paths::lines(&lasting("footprint"))?
            .contains(&format!("data {}", paths::resolve(folder)?.display())))
}

fn unmark(folders: &[String]) -> Result<()> {
    let folders: Vec<PathBuf> = folders
        .iter()
        .map(|it| paths::resolve(it.as_ref()))
        .collect::<Result<_>>()?;
    let mut marked = paths::lines(&clusters("tested"))?;
    marked.retain(|it| {
        paths::resolve(it.as_ref()).is_ok_and(|marked| {
            !folders
                .iter()
                .any(|it| it.starts_with(&marked) || marked.starts_with(it))
        })
    });
    store_lines("tested", &marked)
}

/// Marks folders as those of a run. Replies false instead if one has the data of an operated cluster.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct MarkTested {
    pub system: String,
    pub folders: Vec<String>,
}

impl Request for MarkTested {
    type Reply = bool;
    const NAME: &str = "mark-tested";
    const EFFECT: Effect = Effect::Once;
    const LIMIT: Duration = Duration::from_secs(300);

    fn apply(self, _: &Exchange) -> Result<bool> {
        paths::remove(&clusters("displaced.begun"))?;
        let marked = paths::lines(&clusters("tested"))?;
        let new: Vec<String> = self
            .folders
            .into_iter()
            .filter(|it| !marked.contains(it))
            .collect();
        for folder in &new {
            if has_content(folder)? && was_deployed(folder.as_ref())? {
                return Ok(false);
            }
        }
        paths::remove(&record_of(&self.system))?;
        if !new.is_empty() {
            store_lines("tested", &[marked, new].concat())?;
        }
        Ok(true)
    }
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct MarkOperated {
    pub folders: Vec<String>,
}

impl Request for MarkOperated {
    type Reply = ();
    const NAME: &str = "mark-operated";
    const EFFECT: Effect = Effect::Once;
    const LIMIT: Duration = Duration::from_secs(300);

    fn apply(self, _: &Exchange) -> Result<()> {
        ["displaced", "displaced.begun"]
            .iter()
            .try_for_each(|it| paths::remove(&clusters(it)))?;
        unmark(&self.folders)
    }
}

/// The daemons whose commands name one of the folders.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct FindUsers {
    pub folders: Vec<String>,
}

impl Request for FindUsers {
    type Reply = BTreeSet<String>;
    const NAME: &str = "find-users";
    const EFFECT: Effect = Effect::None;

    fn apply(self, _: &Exchange) -> Result<BTreeSet<String>> {
        let mut users = BTreeSet::new();
        for file in paths::matching(&lasting("daemons"), "", ".start")? {
            if paths::read(&file)?
                .split(['\0', '=', '\n'])
                .any(|word| self.folders.iter().any(|it| it == word))
            {
                users.insert(Pidfile::new(file).name());
            }
        }
        Ok(users)
    }
}

struct Displaced {
    archive: String,
    /// Each place, with the folder that it came from.
    places: Vec<(String, String)>,
    has_begun: bool,
}

impl Displaced {
    /// Fails if bringing it back would delete data that is not a run's.
    fn read() -> Result<Option<Self>> {
        let mut lines = paths::lines(&clusters("displaced"))?.into_iter();
        let Some(archive) = lines.next() else {
            return Ok(None);
        };
        let (has_begun, marked, mut places) = (
            clusters("displaced.begun").exists(),
            paths::lines(&clusters("tested"))?,
            Vec::new(),
        );
        for place in lines {
            let folder = place
                .rsplit_once(".set-aside.")
                .with_context(|| format!("{place} was not set aside"))?
                .0
                .to_owned();
            if !has_begun {
                ensure!(
                    has_content(&place)? && paths::size(archive.as_ref()) > 0,
                    "{place} or its archive is gone"
                );
                let is_tested = marked
                    .iter()
                    .flat_map(|it| paths::resolve(it.as_ref()))
                    .any(|it| it == Path::new(&folder));
                ensure!(
                    is_tested || !has_content(&folder)?,
                    "{folder} has data that is not a test run's"
                );
            }
            places.push((place, folder));
        }
        Ok(Some(Self {
            archive,
            places,
            has_begun,
        }))
    }
}

/// The folders from which a run has displaced a cluster. Fails if [`BringBack`] would.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct FindDisplaced;

impl Request for FindDisplaced {
    type Reply = Vec<String>;
    const NAME: &str = "find-displaced";
    const EFFECT: Effect = Effect::None;

    fn apply(self, _: &Exchange) -> Result<Vec<String>> {
        Ok(Displaced::read()?
            .into_iter()
            .flat_map(|it| it.places)
            .map(|it| it.1)
            .collect())
    }
}

/// Replaces a run's data and files with those that it has displaced. It continues after an interruption.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct BringBack;

impl Request for BringBack {
    type Reply = ();
    const NAME: &str = "bring-back";
    const EFFECT: Effect = Effect::Once;
    const LIMIT: Duration = Duration::from_secs(600);

    fn apply(self, _: &Exchange) -> Result<()> {
        let Displaced {
            archive,
            places,
            has_begun,
        } = Displaced::read()?.context("no run has displaced a cluster here")?;
        for (_, folder) in places.iter().filter(|_| !has_begun) {
            paths::create_private_folder(folder.as_ref())?;
            paths::contents(folder.as_ref())?
                .iter()
                .try_for_each(|it| paths::remove_tree(it))?;
            unmark(std::slice::from_ref(folder))?;
        }
        store_lines("displaced.begun", &[])?;
        tools::run_long(&["tar", "-C", "/", "-xpf", &archive])?;
        for (place, folder) in places
            .iter()
            .map(|it| (Path::new(&it.0), Path::new(&it.1)))
            .filter(|it| it.0.is_dir())
        {
            // The folder itself stays, because it may be a mount point.
            paths::set_mode(folder, place.metadata()?.mode() & 0o7777)?;
            paths::move_into(&paths::contents(place)?, folder)?;
            paths::sync_file_system(folder)?;
            for emptied in [&place.join("lost+found"), place] {
                let _ = std::fs::remove_dir(emptied);
            }
        }
        rustix::fs::sync();
        [
            clusters("displaced"),
            clusters("displaced.begun"),
            archive.into(),
        ]
        .iter()
        .try_for_each(|it| paths::remove(it))?;
        paths::sync(&clusters(""))
    }
}
