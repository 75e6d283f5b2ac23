//! Finds playbooks by name: those of `playbooks/` are part of this program.

use std::path::{Path, PathBuf};

use ordeal_control::yaml::source::{YamlError, nearest};
use ordeal_system::shipped;

/// The names of the playbooks and campaigns that are part of this program, such as `quickstart` and
/// `raft/leader-crash`.
pub fn names() -> impl Iterator<Item = &'static str> {
    let files = shipped::FILES.iter();
    let names = files.filter_map(|(file, _)| file.strip_suffix(".yaml"));
    names.filter(|name| !name.starts_with("systems/") && !name.starts_with("new/"))
}

/// Finds a playbook by its path, or else by its name. The folder may be left out of a name.
pub fn find(wanted: &Path) -> Result<PathBuf, YamlError> {
    if wanted.is_file() {
        return Ok(wanted.to_owned());
    }
    let failure = |message: String, hint: String| YamlError {
        file: wanted.to_owned(),
        place: None,
        line_text: String::new(),
        message,
        hint: Some(hint),
    };
    let text = wanted.to_string_lossy();
    let found = matching(&text);
    match found[..] {
        [name] => {
            let folder = shipped::folder().map_err(|error| {
                let message = format!("cannot write the playbook to disk: {error}");
                failure(message, "set XDG_CACHE_HOME to a writable folder".into())
            })?;
            Ok(folder.join(format!("{name}.yaml")))
        }
        [] => {
            let stem = text.trim_start_matches("playbooks/");
            let stem = stem.trim_end_matches(".yaml");
            let near = matching(stem).first().copied();
            let hint = match near.or_else(|| nearest(stem, names())) {
                Some(name) => {
                    format!("the playbook `{name}` comes with ordeal; give only its name")
                }
                None => "`ordeal playbook list` shows the playbooks that come with ordeal".into(),
            };
            Err(failure("no such file".into(), hint))
        }
        _ => {
            let message = format!("{} playbooks have this name", found.len());
            Err(failure(message, format!("use one of {}", found.join(", "))))
        }
    }
}

/// The playbook of this name, or else all playbooks whose name ends in it.
fn matching(text: &str) -> Vec<&'static str> {
    if let Some(name) = names().find(|name| *name == text) {
        return vec![name];
    }
    let last = |name: &str| name.rsplit('/').next() == Some(text);
    names().filter(|name| last(name)).collect()
}
