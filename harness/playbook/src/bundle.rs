//! Copies a playbook with everything that it needs, so that the copy works by itself.
//!
//! ```text
//! playbook.yaml
//! systems/my-system.yaml
//! systems/my-server           uploaded to the nodes
//! workloads/my-workload.py
//! ```
//!
//! A system file that refers to files outside its folder, such as `../target/my-server`, gets the
//! last parts of its folder's path, so that these references keep working.

use std::ffi::OsStr;
use std::path::{Component, Path, PathBuf};

use anyhow::Context as _;
use ordeal_system::System;
use ordeal_yaml::source::{self, Source, Step};
use serde_json::json;

use super::{Loaded, NemesisProgram, Playbook};

/// The files of a copy, by their path in it.
#[derive(Debug)]
pub struct Bundle {
    /// The text of the playbook.
    pub playbook: String,
    /// The system file, and its text, which includes the files that it extends.
    pub system: (PathBuf, String),
    /// Files that the system needs, with the originals.
    pub files: Vec<(PathBuf, PathBuf)>,
    /// The files of the workloads' programs and of the nemesis, with the originals.
    pub programs: Vec<(PathBuf, PathBuf)>,
}

impl Bundle {
    pub fn new(loaded: &Loaded, system: &System) -> anyhow::Result<Bundle> {
        let mut files = system.relative_files()?;
        for upgraded in loaded.playbook.faults.upgrades(system) {
            files.extend(upgraded.relative_files()?);
        }
        let folder = system.folder.canonicalize()?;
        let upwards = files.iter().map(|file| parents(file)).max().unwrap_or(0);
        let home = system_folder(&folder, upwards);
        let name = system.source.file.file_name();
        let file = home.join(name.context("the system file has no name")?);
        let reference = &loaded.playbook.system.name;
        let is_found = file == Path::new("systems").join(format!("{reference}.yaml"));
        let reference = if is_found {
            reference.clone()
        } else {
            format!("./{}", file.display())
        };
        let files = files.into_iter().map(|name| {
            let original = system.local(&name);
            (without_dots(&home.join(name)), original)
        });
        let mut relocated = loaded.clone();
        (relocated.playbook, relocated.source) = loaded.playbook.relocated(&loaded.source);
        let mut programs = loaded.playbook.program_files();
        let nemesis = loaded.playbook.nemesis.as_ref();
        programs.extend(
            nemesis
                .map(NemesisProgram::path_in_copy)
                .zip(loaded.nemesis_file()),
        );
        Ok(Bundle {
            programs,
            playbook: text(&relocated, &reference),
            files: files.collect(),
            system: (file, system.source.text.clone()),
        })
    }
}

/// The folder of the system file in the copy, `depth` levels below `systems`.
fn system_folder(original: &Path, depth: usize) -> PathBuf {
    let mut names: Vec<&OsStr> = original.ancestors().filter_map(Path::file_name).collect();
    // A path can have more `..` than there are folders above it.
    names.resize(depth, OsStr::new("_"));
    names.push(OsStr::new("systems"));
    names.into_iter().rev().collect()
}

/// The number of folders that a path leaves before it enters others: 2 for `../../x/y`.
fn parents(path: &Path) -> usize {
    let (mut depth, mut most) = (0_isize, 0);
    for part in path.components() {
        match part {
            Component::ParentDir => depth -= 1,
            Component::Normal(_) => depth += 1,
            _ => {}
        }
        most = most.max(-depth);
    }
    most.unsigned_abs()
}

/// Resolves `.` and `..` in a path, as if there were no symbolic links.
fn without_dots(path: &Path) -> PathBuf {
    let mut plain = PathBuf::new();
    for part in path.components() {
        match part {
            Component::ParentDir => drop(plain.pop()),
            Component::CurDir => {}
            part => plain.push(part),
        }
    }
    plain
}

/// The text of a playbook, with another reference to its system. Keeps comments and line numbers if
/// possible.
fn text(loaded: &Loaded, reference: &str) -> String {
    let mut playbook = loaded.playbook.clone();
    reference.clone_into(&mut playbook.system.name);
    if !playbook.commands.is_empty() {
        // A command may need any file of its project, so the copy refers to the original folder.
        for command in &mut playbook.commands {
            command.folder = Some(command.folder(&loaded.folder()).display().to_string());
        }
        return source::write(&playbook);
    }
    let edited = with_reference(&loaded.source, &loaded.playbook.system.name, reference);
    let system = |playbook: &Playbook| json!(playbook.system);
    let is_same = |edited: &Source| {
        let parsed = edited.parse::<Playbook>();
        parsed.is_ok_and(|parsed| system(&parsed) == system(&playbook))
    };
    match edited.filter(is_same) {
        Some(edited) => edited.text,
        None => source::write(&playbook),
    }
}

/// Replaces the name after `system: {use: `.
fn with_reference(source: &Source, old: &str, new: &str) -> Option<Source> {
    let place = source.place(&[Step::from("system"), "use".into()])?;
    let lines = source.text.split_inclusive('\n').take(place.line - 1);
    let start = lines.map(str::len).sum::<usize>();
    let mut after_key = source.text[start..].char_indices().skip(place.column - 1);
    let start = start + after_key.nth("use".len())?.0;
    let at = start + source.text[start..].find(old)?;
    let mut text = source.text.clone();
    text.replace_range(at..at + old.len(), new);
    Some(Source {
        file: source.file.clone(),
        text,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_file_lands_outside_the_copy() {
        for (folder, file, copy) in [
            ("/a/b", "./server", "systems/server"),
            ("/a/b", "../target/server", "systems/target/server"),
            ("/a/b/../..", "../../server", "systems/server"),
            ("/a", "../../../server", "systems/server"),
        ] {
            let home = system_folder(Path::new(folder), parents(Path::new(file)));
            assert_eq!(without_dots(&home.join(file)), Path::new(copy), "{folder}");
        }
    }
}
