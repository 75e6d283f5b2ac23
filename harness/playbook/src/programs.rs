//! The workload programs that a playbook names: their descriptions, and their place in a copy.

use std::path::{Path, PathBuf};

use ordeal_system::program::{Ability, Description, Options, Script};
use ordeal_system::workload::{Kind, Load};
use ordeal_yaml::cursor::Cursor;
use ordeal_yaml::source::{self, Source, Step, YamlError};
use serde_json::json;

use super::Playbook;

/// The most programs under `also`.
const ALSO_MAX: usize = 8;

/// The properties that a run can have besides those of its workloads.
const RESERVED_NAMES: [&str; 6] = [
    "assertions",
    "availability",
    "command",
    "crashes",
    "invariants",
    "replicas",
];

/// Runs each program to get its description, and completes the workloads with it.
pub(super) fn describe(playbook: &mut Playbook, source: &Source) -> Result<(), YamlError> {
    for (index, load) in playbook.workloads.iter_mut().enumerate() {
        let at = Cursor::root(source).join("workloads").join(index);
        match (load.kind.is_built_in(), &load.program) {
            (true, Some(_)) => {
                return Err(at.join("use").error("expected `kind` or `use`, not both"));
            }
            (false, None) => {
                return Err(at.error("expected `kind`, or `use` with the path of a program"));
            }
            _ => {}
        }
        if load.also.len() > ALSO_MAX {
            return Err(at
                .join("also")
                .error(format!("the maximum is {ALSO_MAX} programs")));
        }
        describe_load(load, &at, source.file.parent().unwrap_or(Path::new("")))?;
    }
    Ok(())
}

fn describe_load(load: &mut Load, at: &Cursor, folder: &Path) -> Result<(), YamlError> {
    // A changed copy of a loaded playbook already has them.
    load.scripts.clear();
    for (steps, path) in load.clone().paths() {
        let generates = load.program.is_some() && load.scripts.is_empty();
        let (key, rest) = steps.split_first().expect("a path is under a key");
        let at = rest
            .iter()
            .fold(at.join(key.clone()), |at, step| at.join(step.clone()));
        let file = folder.join(&path);
        if generates && !file.exists() && Kind::named(path).is_some() {
            return Err(at.error(format!("`{path}` is built in; write `kind: {path}`")));
        }
        let script = at.check(Script::read(&file, &load.options))?;
        let description = &script.description;
        if generates && !description.can(Ability::Generate) {
            let why = format!("{path} generates no operations; name it under `check` or `also`");
            return Err(at.error(why));
        } else if generates {
            load.kind = Kind::of_program(script);
            let name = load.kind.name();
            if RESERVED_NAMES.contains(&name) {
                let why =
                    format!("`{name}` is the name of one of Ordeal's own checks; choose another");
                return Err(at.error(why));
            }
        } else if !description.judges() {
            return Err(at.error(format!("{path} has no model and no check of its own")));
        }
        let is_unknown =
            |f: &&str| description.can(Ability::Step) && description.operation(f).is_none();
        if let Some(f) = load.kind.needs(load).find(is_unknown) {
            let kind = load.kind.name();
            return Err(at.error(format!(
                "the model in {path} does not know the operation `{f}` of the workload `{kind}`"
            )));
        }
        load.scripts.push(script);
    }
    if load.built_in_model().is_none() && load.judges().next().is_none() {
        return Err(at.join("use").error(
            "nothing checks this workload; give the program a model or a check, or add `check:`",
        ));
    }
    let descriptions = load.scripts.iter().map(|it| &it.description);
    at.join("options")
        .check(check_options(&load.options, descriptions))
}

/// Rejects an option that none of the programs takes.
pub fn check_options<'a>(
    options: &Options,
    programs: impl Iterator<Item = &'a Description>,
) -> Result<(), String> {
    let known: Vec<&str> = programs
        .flat_map(|it| &it.options)
        .map(String::as_str)
        .collect();
    match options.keys().find(|name| !known.contains(&name.as_str())) {
        None => Ok(()),
        Some(name) if known.is_empty() => Err(format!(
            "unknown option `{name}`: no program here takes options"
        )),
        Some(name) => Err(format!(
            "unknown option `{name}`, expected one of `{}`",
            known.join("`, `")
        )),
    }
}

/// Makes the paths of programs absolute that are relative to a folder.
pub(super) fn anchor(loads: &mut [Load], folder: &Path) {
    for (_, path) in loads.iter_mut().flat_map(Load::paths) {
        if let Ok(file) = std::path::absolute(folder.join(&path)) {
            *path = file.display().to_string();
        }
    }
}

impl Playbook {
    /// The programs of all workloads.
    pub fn scripts(&self) -> impl Iterator<Item = &'static Script> {
        self.workloads
            .iter()
            .flat_map(|it| it.scripts.iter().copied())
    }

    /// The path of one of its programs in a copy of the playbook. Programs from different folders
    /// stay apart, because their files may have the same names.
    pub fn path_in_copy(&self, script: &Script) -> PathBuf {
        let first = self.scripts().position(|it| it.folder() == script.folder());
        let folder = match first.unwrap_or(0) {
            0 => "workloads".to_owned(),
            number => format!("workloads-{}", number + 1),
        };
        Path::new(&folder).join(script.file_name())
    }

    /// The files of its programs by their paths in a copy, with the originals.
    pub fn program_files(&self) -> Vec<(PathBuf, PathBuf)> {
        let mut files = Vec::new();
        for script in self.scripts() {
            let copy = self.path_in_copy(script);
            let pair = |it: PathBuf| (copy.with_file_name(&it), script.folder().join(it));
            files.extend(script.files().map(pair));
        }
        files.sort();
        files.dedup();
        files
    }

    /// The playbook and its text, with the paths that its programs have in a copy. Keeps comments and
    /// line numbers if possible.
    pub fn relocated(&self, source: &Source) -> (Playbook, Source) {
        let (mut playbook, mut source) = (self.clone(), source.clone());
        if self.scripts().next().is_none() && self.nemesis.is_none() {
            return (playbook, source);
        }
        if let Some(nemesis) = &mut playbook.nemesis {
            let new = format!("./{}", nemesis.path_in_copy().display());
            if let Some(at) = find(&source, &["nemesis".into(), "use".into()], &nemesis.file) {
                source.text.replace_range(at..at + nemesis.file.len(), &new);
            }
            nemesis.file = new;
        }
        for (index, load) in playbook.workloads.iter_mut().enumerate() {
            let scripts = load.scripts.clone();
            for ((steps, path), script) in load.paths().into_iter().zip(scripts) {
                let new = format!("./{}", self.path_in_copy(script).display());
                let steps = [vec!["workloads".into(), index.into()], steps].concat();
                if let Some(at) = find(&source, &steps, path) {
                    source.text.replace_range(at..at + path.len(), &new);
                }
                *path = new;
            }
        }
        let edited = source.parse::<Playbook>();
        let programs = |it: &Playbook| json!([it.workloads, it.nemesis]);
        if !edited.is_ok_and(|it| programs(&it) == programs(&playbook)) {
            source.text = source::write(&playbook);
        }
        (playbook, source)
    }
}

/// The position in bytes of the first occurrence of a text from a place on.
fn find(source: &Source, steps: &[Step], text: &str) -> Option<usize> {
    let place = source.place(steps)?;
    let lines = source.text.split_inclusive('\n').take(place.line - 1);
    let line = lines.map(str::len).sum::<usize>();
    let start = line + source.text[line..].char_indices().nth(place.column - 1)?.0;
    Some(start + source.text[start..].find(text)?)
}
