//! Per-user files that persist between commands: the cluster selected with `ordeal use`, and a cache.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

/// The state folder, or `None` if neither `XDG_STATE_HOME` nor `HOME` is set.
pub fn folder() -> Option<PathBuf> {
    Some(base("XDG_STATE_HOME", ".local/state")?.join("ordeal"))
}

/// The folder for files that can be recreated. Services often have no `HOME`.
pub fn cache_folder() -> PathBuf {
    let base = base("XDG_CACHE_HOME", ".cache");
    base.unwrap_or_else(|| "/var/cache".into()).join("ordeal")
}

/// A folder of the user, from a variable or else in the home folder.
fn base(variable: &str, at_home: &str) -> Option<PathBuf> {
    let set = |name: &str| std::env::var_os(name).filter(|value| !value.is_empty());
    let home = || set("HOME").map(|home| Path::new(&home).join(at_home));
    set(variable).map(PathBuf::from).or_else(home)
}

fn cluster_file() -> Option<PathBuf> {
    Some(folder()?.join("cluster"))
}

/// The selector saved by [`select_cluster`].
pub fn selected_cluster() -> Option<String> {
    let selector = fs::read_to_string(cluster_file()?).ok()?;
    Some(selector.trim().to_owned()).filter(|selector| !selector.is_empty())
}

/// Saves the selector of the cluster to use by default. `None` clears it.
pub fn select_cluster(selector: Option<&str>) -> io::Result<()> {
    let no_folder = || {
        io::Error::new(
            io::ErrorKind::NotFound,
            "neither XDG_STATE_HOME nor HOME is set",
        )
    };
    let file = cluster_file().ok_or_else(no_folder)?;
    let Some(selector) = selector else {
        return match fs::remove_file(&file) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
            _ => Ok(()),
        };
    };
    fs::create_dir_all(file.parent().unwrap_or(&file))?;
    fs::write(&file, format!("{selector}\n"))
}
