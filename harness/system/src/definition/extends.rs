//! The key `extends:` of a system file: finds the files that it builds on, and merges them.

use std::path::{Path, PathBuf};

use ordeal_yaml::layers::Merged;
use ordeal_yaml::source::{Source, YamlError};
use serde::Deserialize;

use super::find::locate;

/// The most files that one system can consist of.
const LAYERS_MAX: usize = 16;

/// Where the parts of a system file come from.
#[derive(Debug, Clone, Default)]
pub struct Bases {
    /// The files that it extends, the nearest first.
    pub files: Vec<PathBuf>,
    /// The folder of the file that has the commands of `install.build`, if that is one of `files`.
    pub(crate) build_folder: Option<PathBuf>,
}

/// Merges a system file with those that it extends. None if it extends nothing.
pub(crate) fn merge(source: &Source) -> Result<Option<(Merged, Bases)>, YamlError> {
    let mut layers = vec![source.clone()];
    let mut files = vec![real(&source.file)];
    while let Some(last) = layers.last()
        && let Some(name) = base_name(last)
    {
        let error = |why: String| last.error(&["extends".into()], why);
        let file = base_file(last, &name).map_err(error)?;
        if files.contains(&file) {
            let cycle = files
                .iter()
                .chain([&file])
                .map(|it| it.display().to_string());
            let cycle = cycle.collect::<Vec<_>>().join(" → ");
            return Err(error(format!("a system cannot extend itself: {cycle}")));
        }
        if layers.len() == LAYERS_MAX {
            return Err(error(format!(
                "more than {LAYERS_MAX} files extend each other"
            )));
        }
        layers.push(Source::read(&file)?);
        files.push(file);
    }
    if layers.len() == 1 {
        return Ok(None);
    }
    let merged = Merged::of(layers, "parameters")?;
    let builder = merged.layer_of(&["install".into(), "build".into(), "commands".into()]);
    let is_inherited = builder.file != source.file;
    let bases = Bases {
        files: files.split_off(1),
        build_folder: is_inherited.then(|| folder_of(&builder.file).to_owned()),
    };
    Ok(Some((merged, bases)))
}

/// True if a system file exists, and so do all that it extends.
pub fn is_complete(file: &Path) -> bool {
    let mut file = file.to_owned();
    for _ in 0..LAYERS_MAX {
        let Ok(source) = Source::read(&file) else {
            break;
        };
        match base_name(&source).map(|name| base_file(&source, &name)) {
            Some(Ok(base)) => file = base,
            Some(Err(_)) => return false,
            None => break,
        }
    }
    file.is_file()
}

/// None also for a malformed file, whose mistake is reported when it is read as a whole.
fn base_name(source: &Source) -> Option<String> {
    #[derive(Deserialize)]
    struct Head {
        extends: Option<String>,
    }
    source.parse::<Head>().ok()?.extends
}

fn base_file(source: &Source, name: &str) -> Result<PathBuf, String> {
    let file = locate(name, folder_of(&source.file), Some(&real(&source.file)))?;
    if !file.is_file() {
        return Err(format!("file not found: {}", file.display()));
    }
    Ok(real(&file))
}

pub(crate) fn folder_of(file: &Path) -> &Path {
    let folder = file.parent().filter(|folder| folder.is_dir());
    folder.unwrap_or(Path::new("."))
}

fn real(file: &Path) -> PathBuf {
    file.canonicalize().unwrap_or_else(|_| file.to_owned())
}
