//! Finds system files by name.

use std::fs;
use std::path::{Path, PathBuf};

use ordeal_yaml::source::{Document, Source, nearest};

use crate::shipped;

/// The start of a path that is looked for beside the playbook, and then in each folder above it.
const HERE_OR_ABOVE: &str = ".../";

/// Finds the system file for a playbook in `folder`. `name` is a path, the name of a file that
/// `folder` or a folder above it offers, or a system that is part of this program.
pub fn find(name: &str, folder: &Path) -> Result<Source, String> {
    Source::read(&locate(name, folder, None)?).map_err(|error| error.to_string())
}

/// A name never stands for the file `except`, so that `systems/etcd.yaml` can extend `etcd`.
pub(super) fn locate(name: &str, folder: &Path, except: Option<&Path>) -> Result<PathBuf, String> {
    let extension = Path::new(name).extension();
    if extension.is_some_and(|it| it == "yaml" || it == "yml") {
        return match name.strip_prefix(HERE_OR_ABOVE) {
            Some(path) => here_or_above(path, folder),
            None => Ok(folder.join(name)),
        };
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

fn here_or_above(path: &str, folder: &Path) -> Result<PathBuf, String> {
    let here =
        std::path::absolute(Path::new(".").join(folder)).map_err(|error| error.to_string())?;
    let mut files = here.ancestors().map(|above| above.join(path));
    let found = files.find(|file| file.is_file());
    found.ok_or_else(|| {
        format!(
            "cannot find {path} in {} or a folder above it",
            here.display()
        )
    })
}

/// The name for a system file in a playbook that lies in `folder`. It stays right wherever the playbook is moved within the
/// project that has both, and in any checkout of it. Both paths are absolute.
pub fn portable_name(file: &Path, folder: &Path) -> String {
    // Two paths that only share the root are not of one project.
    let mut shared = folder.ancestors().filter(|above| above.parent().is_some());
    match shared.find_map(|above| file.strip_prefix(above).ok()) {
        Some(path) => format!("{HERE_OR_ABOVE}{}", path.display()),
        None => file.display().to_string(),
    }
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_portable_name_finds_its_file_from_anywhere_in_another_checkout() {
        let name = portable_name(
            "/code/db/tests/db.yaml".as_ref(),
            "/code/db/store/run".as_ref(),
        );
        assert_eq!(name, ".../tests/db.yaml");

        let checkout = tempfile::tempdir().unwrap();
        let file = checkout.path().join("tests/db.yaml");
        fs::create_dir(checkout.path().join("tests")).unwrap();
        fs::write(&file, "").unwrap();
        for folder in ["", "tests", "tests/regressions"] {
            assert_eq!(
                locate(&name, &checkout.path().join(folder), None),
                Ok(file.clone())
            );
        }
        assert_eq!(
            portable_name("/code/db.yaml".as_ref(), "/tmp/store".as_ref()),
            "/code/db.yaml"
        );
    }
}
