//! The files of a run that a report is made from.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::io::{BufRead, BufReader};
use std::path::{Path, PathBuf};

use anyhow::{Result, bail};
use ordeal_checker::history::segments;
use ordeal_store::read_json;
use ordeal_store::record::{Inputs, RunRecord, Setup};
use ordeal_store::verdict::Results;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

use super::NotARun;
use super::text::{shell_word, text};

/// A run's folder. The history is not loaded, because it can be large.
#[derive(Debug)]
pub struct Folder {
    pub path: PathBuf,
    pub run: RunRecord,
    pub setup: Option<Setup>,
    pub results: Results,
    pub playbook: String,
}

impl Folder {
    pub fn read(path: &Path) -> Result<Self> {
        ordeal_store::version::check(path)?;
        let results = path.join("results.json");
        let results = if results.is_file() {
            read_json(&results)?
        } else if segments::exists(path) {
            Results::unfinished(ordeal_store::is_running(path))
        } else {
            bail!(NotARun(path.to_owned()));
        };
        let run = read_json(&path.join("run.json"))?;
        Ok(Self::new(path, run, results))
    }

    pub fn new(path: &Path, run: RunRecord, results: Results) -> Self {
        Self {
            path: path.to_owned(),
            run: masked(run),
            setup: Setup::read(path),
            results: masked(results),
            playbook: std::fs::read_to_string(path.join("playbook.yaml")).unwrap_or_default(),
        }
    }

    pub fn compose(&self) -> Option<&Inputs> {
        self.setup.as_ref()?.compose.as_ref()
    }

    /// The cluster for a command that repeats the run. None for the default.
    pub fn selector(&self) -> Option<&str> {
        // In a run without `selected`, only its name shows a lab that a search has added.
        let is_chosen = |it: &&str| !it.starts_with("lab:hunt-") && !it.starts_with("lab:sweep-");
        let [selected, used] = ["selected", "selector"].map(|it| self.run.cluster[it].as_str());
        selected
            .or(used.filter(is_chosen))
            .filter(|it| *it != "lab")
    }

    /// ` --on CLUSTER`, or nothing.
    pub fn cluster_option(&self) -> String {
        let option = self
            .selector()
            .map(|it| format!(" --on {}", shell_word(it)));
        option.unwrap_or_default()
    }

    /// True if `--flight-recorder` works for the run's system on its cluster.
    pub(crate) fn can_record_messages(&self) -> bool {
        self.selector().is_none_or(|it| it.starts_with("lab:"))
            || self.setup.as_ref().is_some_and(|it| it.has_trace)
    }

    pub fn absolute(&self) -> PathBuf {
        let path = self.path.canonicalize();
        path.unwrap_or_else(|_| self.path.clone())
    }

    /// The name of the run, as `ordeal` commands take it: the name of its folder.
    pub fn name(&self) -> String {
        self.absolute()
            .file_name()
            .unwrap_or_default()
            .to_string_lossy()
            .into_owned()
    }
}

/// The value as it is stored. Secrets cannot be recognised any more once a format has escaped them.
fn masked<T: Serialize + DeserializeOwned>(value: T) -> T {
    let text = serde_json::to_string(&value).unwrap_or_default();
    match ordeal_store::record::mask(&text) {
        Cow::Borrowed(_) => value,
        Cow::Owned(masked) => serde_json::from_str(&masked).unwrap_or(value),
    }
}

/// The lines of a file that can be parsed. The file may be missing, and its last line incomplete.
pub(crate) fn json_lines<T: DeserializeOwned>(path: &Path) -> impl Iterator<Item = T> + use<T> {
    std::fs::File::open(path)
        .into_iter()
        .flat_map(|file| BufReader::new(file).lines().map_while(std::io::Result::ok))
        .filter_map(|line| serde_json::from_str(&line).ok())
}

/// Flattens a JSON object into table rows, without the top-level keys in `skip`:
/// `versions · kernel` and `6.1.0`.
pub(super) fn rows(object: &Value, skip: &[&str]) -> BTreeMap<String, String> {
    const ROWS_MAX: usize = 200;
    fn walk(name: String, value: &Value, rows: &mut BTreeMap<String, String>) {
        if rows.len() >= ROWS_MAX {
            return;
        }
        let join = |key: &str| format!("{name} · {key}");
        match value {
            Value::Null => {}
            Value::Object(fields) => {
                for (key, value) in fields {
                    walk(join(key), value, rows);
                }
            }
            Value::Array(items) if items.iter().all(|item| !item.is_object()) => {
                rows.insert(name, items.iter().map(text).collect::<Vec<_>>().join(", "));
            }
            Value::Array(items) => {
                for (position, value) in items.iter().enumerate() {
                    let key = value
                        .get("name")
                        .map_or_else(|| (position + 1).to_string(), text);
                    walk(join(&key), value, rows);
                }
            }
            scalar => {
                rows.insert(name, text(scalar));
            }
        }
    }
    let mut rows = BTreeMap::new();
    for (key, value) in object.as_object().into_iter().flatten() {
        if !skip.contains(&key.as_str()) {
            walk(key.clone(), value, &mut rows);
        }
    }
    rows
}
