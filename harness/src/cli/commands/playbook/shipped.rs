//! The playbooks that come with ordeal: the list, and copies to edit.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, bail};
use ordeal_playbook::matrix::Matrix;
use ordeal_playbook::named;
use ordeal_playbook::named::Named;
use ordeal_runner::Plan;
use ordeal_system::shipped;
use ordeal_yaml::source::{Document, Source};
use serde::Serialize;

use crate::cli::UsageError;

/// An entry of `ordeal playbook list`.
#[derive(Debug, Serialize)]
pub(super) struct Listed {
    name: String,
    /// Its path in `playbooks/`.
    path: String,
    about: String,
    /// None: a campaign, whose runs can use several systems.
    system: Option<String>,
}

pub(super) fn list() -> Vec<Listed> {
    let top = shipped::folder().ok();
    let read = |path: &str| {
        let file = top.as_ref()?.join(path);
        let source = Source::read(&file).ok()?;
        if source.kind().ok()? == Document::Matrix {
            let Matrix { about, .. } = source.parse().ok()?;
            return Some((about, None));
        }
        let playbook = ordeal_playbook::peek(&file).ok()?;
        Some((playbook.about, Some(playbook.system.name)))
    };
    let listed = named::all().into_iter().map(|Named { name, path }| {
        let (about, system) = read(&path).unwrap_or_default();
        let sentence = about.split_inclusive(". ").next().unwrap_or_default();
        Listed {
            name,
            path,
            about: sentence.trim().to_owned(),
            system,
        }
    });
    listed.collect()
}

pub(super) fn table(listed: &[Listed]) -> comfy_table::Table {
    let mut table = crate::cli::table::table(["name", "system", "about"]);
    for entry in listed {
        let system = entry.system.as_deref().unwrap_or("(campaign)");
        table.add_row([&entry.name, system, &entry.about]);
    }
    table
}

/// Copies a playbook, those that it includes, its system file and the files that this needs. Returns
/// the copies, the playbook first.
///
/// A playbook keeps its path, less its system's folder unless `name` has that. The files of its system go to `systems/`.
pub(super) fn copy(name: &str, folder: &Path) -> anyhow::Result<Vec<PathBuf>> {
    let file = named::find(Path::new(name)).map_err(UsageError::wrap)?;
    let top = shipped::folder().context("cannot write the playbooks to disk")?;
    if !file.starts_with(&top) {
        let message = format!("{name} does not come with ordeal; copy it with `cp`");
        return Err(UsageError(message).into());
    }
    if Source::read(&file)?.kind()? == Document::Matrix {
        let message = format!("{name} is a campaign; copy the playbooks that it runs");
        return Err(UsageError(message).into());
    }
    let plan = Plan::read(&file, &BTreeMap::new(), Some(1))?;
    let system = &plan.system;
    let mut originals = vec![file];
    let programs = plan.loaded.playbook.program_files().into_iter();
    originals.extend(programs.map(|(_, original)| original));
    for command in &plan.loaded.playbook.commands {
        originals.extend(command.files(&plan.loaded.folder()));
    }
    originals.extend(plan.loaded.included);
    let top = top.canonicalize()?;
    let below_top = |file: &PathBuf| Ok(file.canonicalize()?.strip_prefix(&top)?.to_owned());
    let paths = |files: &[PathBuf]| -> anyhow::Result<Vec<PathBuf>> {
        files.iter().map(below_top).collect()
    };
    let mut copies = playbook_copies(&top, name, &paths(&originals)?)?;

    let mut of_system = vec![system.source.file.clone()];
    of_system.extend_from_slice(&system.bases.files);
    let definitions = paths(&of_system)?;
    of_system.extend(system.relative_files()?.iter().map(|it| system.local(it)));
    for path in paths(&of_system)? {
        let mut homes = definitions.iter().filter_map(|it| it.parent());
        let inside = homes.find_map(|home| path.strip_prefix(home).ok());
        let copy = inside.map_or(path.clone(), |it| Path::new("systems").join(it));
        copies.push((copy, fs::read_to_string(top.join(path))?));
    }

    for (copy, text) in &mut copies {
        *copy = folder.join(&copy);
        if copy.exists() && fs::read(&copy)? != text.as_bytes() {
            let copy = copy.display();
            bail!("{copy} exists and differs; remove it, or name another folder");
        }
    }
    for (copy, text) in &copies {
        fs::create_dir_all(copy.parent().unwrap_or(folder))?;
        fs::write(copy, text).with_context(|| format!("cannot write {}", copy.display()))?;
    }
    Ok(copies.into_iter().map(|(copy, _)| copy).collect())
}

/// The path and the text in the copy of a playbook, which is the first of `paths`, and of the files that it refers to.
fn playbook_copies(
    top: &Path,
    name: &str,
    paths: &[PathBuf],
) -> anyhow::Result<Vec<(PathBuf, String)>> {
    // The files refer to each other by relative paths, so they can only lose a folder that all of them are in.
    let home = paths[0].iter().next().map(Path::new).filter(|home| {
        let has_all = paths
            .iter()
            .all(|path| path.starts_with(home) && path != home);
        has_all && !Path::new(name).starts_with(home)
    });
    let copies = paths.iter().map(|path| {
        let copy = path.strip_prefix(home.unwrap_or(Path::new("")))?;
        Ok((copy.to_owned(), fs::read_to_string(top.join(path))?))
    });
    copies.collect()
}
