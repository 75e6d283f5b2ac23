//! The files of `playbooks/`, which are part of this program.
//!
//! They refer to each other and to client programs by relative paths. So they are written to a
//! folder on this machine when one of them is used by its name.
//!
//! The program embeds them, not this crate, so that a changed playbook rebuilds only the program's
//! package. Tests and benchmarks that call the libraries read the source folder.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::OnceLock;

use ordeal_control::digest::sha256;
use ordeal_control::user_state;
use ordeal_yaml::source::{Document, Source};

/// Paths and contents.
pub(crate) type Files = &'static [(&'static str, &'static str)];

static EMBEDDED: OnceLock<Files> = OnceLock::new();

const SOURCE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../playbooks");

/// The other side of this crate's protocols for clients and workloads.
const PYTHON_MODULES: Files = &[
    (
        "ordeal_client.py",
        include_str!("../python/ordeal_client.py"),
    ),
    (
        "ordeal_workload.py",
        include_str!("../python/ordeal_workload.py"),
    ),
];

/// The folder of the templates for `ordeal new`.
pub const TEMPLATES: &str = "new";

/// True for `playbooks/`, which has the folders of all systems, in a checkout and in the cache alike.
pub fn is_top(folder: &Path) -> bool {
    folder.join("campaigns/gallery.yaml").is_file()
}

/// The folder in which a system's folder has its rows of campaigns.
pub const ROWS: &str = "rows";

/// Supplies the files. The program calls this first.
pub fn embed(files: Files) {
    EMBEDDED.get_or_init(|| files);
}

/// The paths of all YAML files but the templates, in order.
pub fn documents() -> Vec<String> {
    let mut paths = match EMBEDDED.get() {
        Some(files) => files.iter().map(|(path, _)| (*path).to_owned()).collect(),
        None => source_files(Path::new("")),
    };
    paths.retain(|path| {
        let path = Path::new(path);
        path.extension().is_some_and(|it| it == "yaml") && !path.starts_with(TEMPLATES)
    });
    paths.sort();
    paths
}

fn source_files(folder: &Path) -> Vec<String> {
    let entries = fs::read_dir(Path::new(SOURCE).join(folder));
    let entries = entries.into_iter().flatten().flatten();
    let found = entries.flat_map(|entry| {
        let path = folder.join(entry.file_name());
        if entry.path().is_dir() {
            source_files(&path)
        } else {
            vec![path.display().to_string()]
        }
    });
    found.collect()
}

/// The content of a file.
pub fn text(path: &str) -> Option<String> {
    let Some(files) = EMBEDDED.get() else {
        return fs::read_to_string(Path::new(SOURCE).join(path)).ok();
    };
    let (_, text) = files.iter().find(|(file, _)| *file == path)?;
    Some((*text).to_owned())
}

/// The kind of a YAML file. None if it is malformed.
pub fn kind(path: &str) -> Option<Document> {
    let (file, text) = (path.into(), text(path)?);
    Source { file, text }.kind().ok()
}

/// The name and the path of each system file whose name is wanted.
pub fn systems(is_wanted: impl Fn(&str) -> bool) -> Vec<(String, String)> {
    let systems = documents().into_iter().filter_map(|path| {
        let name = path.split_once('/')?.1.strip_suffix(".yaml")?.to_owned();
        let is_candidate = !name.contains('/') && is_wanted(&name);
        (is_candidate && kind(&path) == Some(Document::System)).then_some((name, path))
    });
    systems.collect()
}

/// The folder that has all files.
pub fn folder() -> io::Result<PathBuf> {
    match EMBEDDED.get() {
        Some(files) => unpack("playbooks", files),
        None => fs::canonicalize(SOURCE),
    }
}

/// True for a file in that folder, or in that of another release.
pub fn contains(file: &Path) -> bool {
    let is_unpacked = |it: &Path| {
        let name = it.file_name().unwrap_or_default().to_string_lossy();
        name.starts_with("playbooks-") && it.parent() == Some(&user_state::cache_folder())
    };
    file.ancestors().any(is_unpacked) || folder().is_ok_and(|it| file.starts_with(it))
}

/// True if `file` is where some release, on some machine, has put the shipped file `present`.
pub fn is_edition_of(file: &Path, present: &Path) -> bool {
    let Some(name) = folder().ok().and_then(|it| present.strip_prefix(it).ok()) else {
        return false;
    };
    let root = file
        .iter()
        .nth_back(name.iter().count())
        .unwrap_or_default();
    file == present || file.ends_with(name) && root.to_string_lossy().starts_with("playbooks-")
}

/// The folder that has the Python modules.
pub(crate) fn python_modules() -> io::Result<PathBuf> {
    unpack("modules", PYTHON_MODULES)
}

/// Writes files into the cache, unless they are there already, and returns their folder.
pub(crate) fn unpack(label: &str, files: Files) -> io::Result<PathBuf> {
    let all: String = files.iter().flat_map(|it| [it.0, it.1]).collect();
    let version = &sha256(all.as_bytes())[..12];
    let folder = user_state::cache_folder().join(format!("{label}-{version}"));
    for (name, text) in files {
        write(&folder.join(name), text)?;
    }
    Ok(folder)
}

fn write(file: &Path, text: &str) -> io::Result<()> {
    if fs::read_to_string(file).is_ok_and(|old| old == *text) {
        return Ok(());
    }
    let folder = file.parent().unwrap_or(file);
    fs::create_dir_all(folder)?;
    // Another run or thread may read or write the file at the same time.
    let temporary = file.with_extension(format!("{:x}.new", rand::random::<u64>()));
    fs::write(&temporary, text)?;
    fs::rename(&temporary, file)
}
