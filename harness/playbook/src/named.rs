//! Finds playbooks by name: those of `playbooks/` are part of this program.

use std::path::{Path, PathBuf};

use ordeal_system::shipped;
use ordeal_yaml::source::{Document, YamlError, nearest};

/// A playbook or campaign that is part of this program.
#[derive(Debug, Clone)]
pub struct Named {
    /// Its path without `.yaml`, such as `etcd/register`.
    pub name: String,
    /// Its path in `playbooks/`.
    pub path: String,
}

impl Named {
    fn ends_in(&self, text: &str) -> bool {
        self.path.ends_with(&format!("/{text}.yaml"))
    }

    fn is_system(&self) -> bool {
        shipped::kind(&self.path) == Some(Document::System)
    }
}

/// All playbooks and campaigns, by name.
pub fn all() -> Vec<Named> {
    let mut all = with_systems();
    all.retain(|it| !it.is_system());
    all
}

/// Telling system files from playbooks means parsing them, so a search leaves it to the end.
fn with_systems() -> Vec<Named> {
    let paths = shipped::documents().into_iter();
    let paths = paths.filter(|path| path.split('/').nth(1) != Some(shipped::ROWS));
    let named = paths.map(|path| Named {
        name: path.trim_end_matches(".yaml").to_owned(),
        path,
    });
    let mut named: Vec<Named> = named.collect();
    named.sort_by(|a, b| Path::new(&a.name).cmp(Path::new(&b.name)));
    named
}

/// The name of a file in the folder of the playbooks that are part of this program.
pub fn name_of(file: &Path) -> Option<String> {
    let file = file.canonicalize().ok()?;
    let top = file.ancestors().find(|it| shipped::is_top(it))?;
    let mut named = with_systems().into_iter();
    named
        .find(|it| top.join(&it.path) == file)
        .map(|it| it.name)
}

/// Finds a playbook by its path, or else by its name. The first folders may be left out of a name.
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
    match &found[..] {
        [named] => {
            let folder = shipped::folder().map_err(|error| {
                let message = format!("cannot write the playbook to disk: {error}");
                failure(message, "set XDG_CACHE_HOME to a writable folder".into())
            })?;
            Ok(folder.join(&named.path))
        }
        [] => {
            let stem = text.trim_start_matches("playbooks/");
            let stem = stem.trim_end_matches(".yaml");
            let near = matching(stem).into_iter().next().map(|it| it.name);
            let near = near.or_else(|| {
                nearest(stem, all().iter().map(|it| it.name.as_str())).map(str::to_owned)
            });
            let hint = match near {
                Some(name) => {
                    format!("the playbook `{name}` comes with ordeal; give only its name")
                }
                None => "`ordeal playbook list` shows the playbooks that come with ordeal".into(),
            };
            Err(failure("no such file".into(), hint))
        }
        _ => {
            let message = format!("{} playbooks have this name", found.len());
            let names: Vec<&str> = found.iter().map(|it| it.name.as_str()).collect();
            Err(failure(message, format!("use one of {}", names.join(", "))))
        }
    }
}

/// The playbook of this name, or else all playbooks whose path ends in it.
fn matching(text: &str) -> Vec<Named> {
    let mut found = with_systems();
    found.retain(|it| (it.name == text || it.ends_in(text)) && !it.is_system());
    match found.iter().find(|it| it.name == text) {
        Some(named) => vec![named.clone()],
        None => found,
    }
}
