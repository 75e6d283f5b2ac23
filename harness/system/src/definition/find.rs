//! Finds system files by name.

use std::fs;
use std::path::{Path, PathBuf};

use ordeal_yaml::source::{Document, Source, nearest};

use crate::shipped;

/// Finds the system file for a playbook in `folder`. `name` is a path, the name of a file that
/// `folder` or a folder above it offers, or a system that is part of this program.
pub fn find(name: &str, folder: &Path) -> Result<Source, String> {
    Source::read(&locate(name, folder, None)?).map_err(|error| error.to_string())
}

/// A name never stands for the file `except`, so that `systems/etcd.yaml` can extend `etcd`.
pub(super) fn locate(name: &str, folder: &Path, except: Option<&Path>) -> Result<PathBuf, String> {
    let extension = Path::new(name).extension();
    if extension.is_some_and(|it| it == "yaml" || it == "yml") {
        return Ok(folder.join(name));
    }
    let here = folder.canonicalize().unwrap_or_else(|_| PathBuf::from("."));
    let is_other = |file: &PathBuf| file.canonicalize().ok().as_deref() != except;
    let mut own = here.ancestors().flat_map(|folder| offered(folder, name));
    if let Some(file) = own.find(is_other) {
        return Ok(file);
    }
    let Some((_, path)) = shipped::systems(|it| it == name).into_iter().next() else {
        let systems = shipped::systems(|_| true);
        let hint = match nearest(name, systems.iter().map(|it| it.0.as_str())) {
            Some(near) => format!("did you mean `{near}`?"),
            None => format!("name a file of your own by its path, such as ./{name}.yaml"),
        };
        return Err(format!(
            "unknown system `{name}`: no `systems` folder here or above has {name}.yaml; {hint}"
        ));
    };
    let folder = shipped::folder();
    let folder = folder.map_err(|error| format!("cannot write the system `{name}`: {error}"))?;
    Ok(folder.join(path))
}

/// The system files of a name in a folder: in its `systems/`, in itself if it is a system's folder,
/// and in those of all systems if it is `playbooks/`.
///
/// A system's folder is known by its `rows/`. Without that mark, any `etcd.yaml` above a playbook
/// would silently replace the `etcd` that is part of this program.
fn offered(folder: &Path, name: &str) -> Vec<PathBuf> {
    let mut homes = Vec::new();
    if folder.join(shipped::ROWS).is_dir() {
        homes.push(folder.to_owned());
    } else if shipped::is_top(folder) {
        let entries = fs::read_dir(folder).into_iter().flatten().flatten();
        homes.extend(entries.map(|entry| entry.path()));
        homes.retain(|home| !home.ends_with(shipped::TEMPLATES));
        homes.sort();
    }
    let file = format!("{name}.yaml");
    let files = homes.iter().map(|home| home.join(&file));
    // A malformed file counts, so that its mistake is reported.
    let files = files.filter(|file| {
        let kind = Source::read(file).and_then(|source| source.kind());
        !matches!(kind, Ok(Document::Playbook | Document::Matrix))
    });
    let files = std::iter::once(folder.join("systems").join(&file)).chain(files);
    files.filter(|file| file.is_file()).collect()
}
