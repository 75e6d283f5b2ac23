//! Writes the site to a folder, for a CI artefact or a public page.

use std::collections::BTreeSet;
use std::fs;
use std::io::{ErrorKind, Write as _};
use std::path::{Component, Path};

use anyhow::{Context, Result, bail};
use ordeal_control::stderr::note;
use ordeal_store::exit::UsageError;

use super::summary::{RunState, RunSummary, StoreView};
use super::{finding, pages, run, searches};
use crate::report::Hosting;

/// Lists the files that exports have written into a folder. Only these are ever deleted there.
const MANIFEST: &str = ".ordeal-export";

/// Writes all pages of the site as static files, and deletes those of an earlier export that the store no longer has. Returns the
/// number of runs.
pub fn export(store: &Path, folder: &Path) -> Result<usize> {
    let store = StoreView::read(store)?;
    if store.runs.is_empty() {
        bail!(UsageError(format!(
            "{} has no runs, so nothing was exported; name the store with --store",
            store.path.display()
        )));
    }

    let mut export = Export::open(folder)?;
    for summary in &store.runs {
        note(format_args!("exporting {}", summary.run));
        let page = run::page(summary, &store.findings, Hosting::Export, None)?;
        export.write(&format!("run/{}/index.html", summary.run), page.as_bytes())?;
        if summary.state == RunState::Invalid && summary.obstacle.is_none() {
            export.copy_logs(summary)?;
        }
    }
    for it in &store.findings {
        let page = finding::page(&store, it)?;
        export.write(&finding::file_name(&it.id), page.as_bytes())?;
    }
    for (file, overview) in pages::overviews(&store.runs) {
        export.write(&file, overview.render(&store.runs)?.as_bytes())?;
    }
    for path in searches::of(&store).iter().filter_map(|it| it.drawn_page()) {
        if let Some(page) = searches::page(&store, path, Hosting::Export)? {
            export.write(path, page.as_bytes())?;
        }
    }
    let index = pages::index(&store, &Vec::new(), true)?;
    export.write("index.html", index.as_bytes())?;

    export.finish()?;
    Ok(store.runs.len())
}

struct Export<'a> {
    folder: &'a Path,
    /// Each name is added before its file is written, so that an interrupted export leaves no unlisted file.
    manifest: fs::File,
    earlier: BTreeSet<String>,
    written: BTreeSet<String>,
}

impl<'a> Export<'a> {
    fn open(folder: &'a Path) -> Result<Self> {
        let path = folder.join(MANIFEST);
        let open = || {
            fs::create_dir_all(folder)?;
            let manifest = fs::File::options().create(true).append(true).open(&path)?;
            std::io::Result::Ok((manifest, fs::read_to_string(&path)?))
        };
        let (manifest, names) =
            open().with_context(|| format!("cannot write {}", path.display()))?;
        Ok(Self {
            folder,
            manifest,
            earlier: names.lines().map(str::to_owned).collect(),
            written: BTreeSet::new(),
        })
    }

    fn write(&mut self, name: &str, content: &[u8]) -> Result<()> {
        let file = self.folder.join(name);
        self.written.insert(name.to_owned());
        writeln!(self.manifest, "{name}")
            .and_then(|()| fs::create_dir_all(file.parent().unwrap_or(self.folder)))
            .and_then(|()| fs::write(&file, content))
            .with_context(|| format!("cannot write {}", file.display()))
    }

    fn copy_logs(&mut self, run: &RunSummary) -> Result<()> {
        let logs = fs::read_dir(run.folder.file("logs"));
        for log in logs.into_iter().flatten() {
            let log = log?.path();
            if log.is_file() && log.extension().is_some_and(|it| it == "log") {
                let name = log.file_name().unwrap_or_default().display();
                self.write(&format!("run/{}/logs/{name}", run.run), &fs::read(&log)?)?;
            }
        }
        Ok(())
    }

    fn finish(self) -> Result<()> {
        for name in self.earlier.difference(&self.written) {
            self.delete(Path::new(name))
                .with_context(|| format!("cannot delete {name} in {}", self.folder.display()))?;
        }
        let names: String = self.written.iter().flat_map(|it| [it, "\n"]).collect();
        Ok(fs::write(self.folder.join(MANIFEST), names)?)
    }

    /// Also deletes the folders that are empty without the file.
    fn delete(&self, name: &Path) -> std::io::Result<()> {
        // The manifest may have come from elsewhere, with a cache.
        let is_inside = name
            .components()
            .all(|it| matches!(it, Component::Normal(_)));
        let parents = || {
            let parents = name.ancestors().skip(1);
            let parents = parents.filter(|it| !it.as_os_str().is_empty());
            parents.map(|it| self.folder.join(it))
        };
        let file = self.folder.join(name);
        if !is_inside || !file.is_file() || parents().any(|it| it.is_symlink()) {
            return Ok(());
        }

        fs::remove_file(file)?;
        for parent in parents() {
            match fs::remove_dir(parent) {
                Err(error) if error.kind() == ErrorKind::DirectoryNotEmpty => break,
                removed => removed?,
            }
        }
        Ok(())
    }
}
