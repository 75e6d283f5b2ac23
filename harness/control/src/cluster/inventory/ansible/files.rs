//! The files of an inventory: their formats, and the folders `group_vars` and `host_vars`.

use std::fs;
use std::path::{Path, PathBuf};

use ordeal_yaml::Value;
use tracing::warn;

use super::groups::{ALL, Groups, Variables};
use super::{ini, tree};

/// The maximum size of a file.
const FILE_MEBIBYTES_MAX: u64 = 16;

const VARIABLE_EXTENSIONS: [&str; 4] = ["", "yml", "yaml", "json"];

/// Files in an inventory's folder that are not part of it.
const OTHER_EXTENSIONS: [&str; 8] = ["bak", "cfg", "md", "orig", "pyc", "retry", "rst", "txt"];

enum Format {
    Ini,
    Tree,
    /// A script, or the configuration of a plugin.
    Dynamic,
}

/// True if a path is an inventory of Ansible's rather than one of Ordeal's.
pub(in crate::cluster::inventory) fn is_inventory(path: &Path) -> bool {
    path.is_dir() || text_of(path).is_ok_and(|text| format_of(path, &text).is_some())
}

fn format_of(path: &Path, text: &str) -> Option<Format> {
    if text.starts_with("#!") {
        return Some(Format::Dynamic);
    }
    if extension(path) == "ini" {
        return Some(Format::Ini);
    }
    let is_yaml = matches!(extension(path), "yaml" | "yml" | "json");
    let is_ini = || {
        let mut lines = text.lines().map(str::trim).map(ini::without_comment);
        lines.any(|line| line.starts_with('[') || line.contains(" ansible_"))
    };
    match tree::parse(text) {
        Ok(top) if top["hosts"].is_sequence() => None,
        Ok(top) if top["plugin"].is_string() => Some(Format::Dynamic),
        Ok(Value::Mapping(top)) if top.values().any(is_group) => Some(Format::Tree),
        Ok(Value::String(_)) if !is_yaml => Some(Format::Ini),
        _ => (!is_yaml && is_ini()).then_some(Format::Ini),
    }
}

fn is_group(value: &Value) -> bool {
    let keys = ["hosts", "children", "vars", "hostvars"];
    keys.iter().any(|key| value.get(key).is_some())
}

/// The text of a file that has the output of `ansible-inventory --list`.
pub(super) fn saved_listing(path: &Path) -> Option<String> {
    let text = text_of(path).ok()?;
    let listing: serde_json::Value = serde_json::from_str(&text).ok()?;
    let mut groups = listing.as_object()?.iter();
    let is_listing = groups.any(|(name, group)| name == "_meta" || group["hosts"].is_array());
    is_listing.then_some(text)
}

/// The folder that has an inventory's `group_vars` and `host_vars`.
pub(super) fn folder_of(path: &Path) -> &Path {
    if path.is_dir() {
        return path;
    }
    path.parent().unwrap_or(Path::new("."))
}

/// Reads a file, or the files of a folder.
pub(super) fn read(path: &Path) -> Result<Groups, String> {
    let mut groups = Groups::default();
    groups.group(ALL);
    if !path.is_dir() {
        return read_file(path, &mut groups).map(|()| groups);
    }
    for file in files_in(path)? {
        if !OTHER_EXTENSIONS.contains(&extension(&file)) {
            read_file(&file, &mut groups).map_err(|why| format!("{}: {why}", file.display()))?;
        }
    }
    Ok(groups)
}

fn read_file(path: &Path, groups: &mut Groups) -> Result<(), String> {
    let text = text_of(path)?;
    match format_of(path, &text) {
        Some(Format::Ini) => ini::read(&text, groups),
        Some(Format::Dynamic) => Err("only `ansible-inventory` reads a dynamic inventory".into()),
        Some(Format::Tree) | None => tree::read(&tree::parse(&text)?, groups),
    }
}

/// Adds the variables of `group_vars` and `host_vars` in a folder.
pub(super) fn add_variables(groups: &mut Groups, folder: &Path) -> Result<(), String> {
    for (name, group) in &mut groups.by_name {
        group.file_variables = variables(&folder.join("group_vars"), name)?;
    }
    for (name, own) in &mut groups.host_variables {
        own.extend(variables(&folder.join("host_vars"), name)?);
    }
    Ok(())
}

/// The variables of a group or a host: a file with its name, or a folder of files.
fn variables(folder: &Path, name: &str) -> Result<Variables, String> {
    let paths = VARIABLE_EXTENSIONS.map(|extension| match extension {
        "" => folder.join(name),
        _ => folder.join(format!("{name}.{extension}")),
    });
    let mut files = Vec::from_iter(paths.into_iter().find(|path| path.exists()));
    if let Some(folder) = files.pop_if(|path| path.is_dir()) {
        files = files_in(&folder)?;
        files.retain(|file| VARIABLE_EXTENSIONS.contains(&extension(file)));
    }
    let mut variables = Variables::new();
    for file in files {
        let place = file.display().to_string();
        let text = text_of(&file).map_err(|why| format!("{place}: {why}"))?;
        if text.starts_with("$ANSIBLE_VAULT") {
            warn!("skipping {place}: only `ansible-inventory` can decrypt it");
            continue;
        }
        let parsed = tree::parse(&text).map_err(|why| format!("{place}: {why}"))?;
        variables.extend(tree::variables(&parsed, &place)?);
    }
    Ok(variables)
}

/// The files of a folder and its subfolders, sorted by name.
fn files_in(folder: &Path) -> Result<Vec<PathBuf>, String> {
    let entries = fs::read_dir(folder);
    let entries = entries.map_err(|error| format!("cannot read {}: {error}", folder.display()))?;
    let mut entries: Vec<_> = entries.flatten().collect();
    entries.sort_by_key(fs::DirEntry::file_name);
    let mut files = Vec::new();
    for entry in entries {
        let name = entry.file_name().to_string_lossy().into_owned();
        let is_variables = name == "group_vars" || name == "host_vars";
        if is_variables || name.starts_with('.') || name.ends_with('~') {
            continue;
        }
        if entry.file_type().is_ok_and(|kind| kind.is_dir()) {
            files.extend(files_in(&entry.path())?);
        } else if entry.path().is_file() {
            files.push(entry.path());
        }
    }
    Ok(files)
}

fn extension(path: &Path) -> &str {
    let extension = path.extension().unwrap_or_default();
    extension.to_str().unwrap_or_default()
}

fn text_of(path: &Path) -> Result<String, String> {
    let unreadable = |error| format!("cannot read the file: {error}");
    if fs::metadata(path).map_err(unreadable)?.len() > FILE_MEBIBYTES_MAX << 20 {
        return Err(format!("the file has more than {FILE_MEBIBYTES_MAX} MiB"));
    }
    let bytes = fs::read(path).map_err(unreadable)?;
    if bytes.contains(&0) {
        return Err("the file is not UTF-8 text; save it as UTF-8".into());
    }
    // Comments may have any encoding.
    let text = String::from_utf8_lossy(&bytes).replace("\r\n", "\n");
    Ok(text.trim_start_matches('\u{feff}').replace('\r', "\n"))
}
