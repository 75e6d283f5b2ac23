//! Records manual operator actions in the history and report of the run that they affect.
//!
//! A run registers its folder under its cluster in the user's state folder. A command that acts on
//! the same cluster looks the run up there and checks that its journal is still locked, so the run
//! is alive. It then appends a line to [`FILE`] in the run's folder when it starts and when it ends.

use std::fs::{self, File};
use std::io::{self, BufRead, BufReader, Seek, SeekFrom, Write};
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use crate::cluster::Cluster;
use crate::digest::sha256;
use crate::{journal, secrets, user_state};

pub const FILE: &str = "by-hand.jsonl";

/// The start or the end of an operator's action.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Event {
    /// Identifies the action: its start and its end have the same id.
    pub id: u64,
    /// The command line.
    pub command: String,
    /// Wall clock time in nanoseconds.
    pub at_ns: u64,
    /// The result; `None` for the start.
    pub outcome: Option<Outcome>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Outcome {
    Done,
    /// Nothing was changed, for this reason.
    Refused(String),
    /// The action may have had an effect before it failed with this error.
    Failed(String),
}

/// The file that registers the run on a cluster. Its name depends on the hosts, not the selector.
fn registration_file(cluster: &Cluster) -> Option<PathBuf> {
    let hosts = serde_json::to_vec(&(&cluster.name, &cluster.hosts)).ok()?;
    let name = &sha256(&hosts)[..16];
    Some(user_state::folder()?.join("running").join(name))
}

/// Makes a run visible to operator commands until it is dropped.
#[derive(Debug)]
pub struct RunRegistration {
    registration: Option<PathBuf>,
    log: PathBuf,
    /// How many bytes of the log have been read.
    offset: u64,
}

impl RunRegistration {
    /// Registers the run in `folder`. Its journal must exist already.
    pub fn new(cluster: &Cluster, folder: &Path) -> io::Result<Self> {
        let folder = folder.canonicalize()?;
        let registration = registration_file(cluster);
        if let Some(path) = &registration {
            fs::create_dir_all(path.parent().unwrap_or(path))?;
            let temporary = path.with_extension(std::process::id().to_string());
            fs::write(&temporary, folder.as_os_str().as_encoded_bytes())?;
            fs::rename(&temporary, path)?;
        }
        Ok(Self {
            registration,
            log: folder.join(FILE),
            offset: 0,
        })
    }

    /// Returns the events since the last call.
    pub fn new_events(&mut self) -> Vec<Event> {
        let Ok(mut file) = File::open(&self.log) else {
            return Vec::new();
        };
        if file.seek(SeekFrom::Start(self.offset)).is_err() {
            return Vec::new();
        }
        let (mut reader, mut line, mut events) = (BufReader::new(file), String::new(), Vec::new());
        // A line without a newline is still being written.
        while reader.read_line(&mut line).is_ok_and(|read| read > 0) && line.ends_with('\n') {
            self.offset += line.len() as u64;
            events.extend(serde_json::from_str::<Event>(&line).ok());
            line.clear();
        }
        events
    }
}

impl Drop for RunRegistration {
    fn drop(&mut self) {
        if let Some(path) = &self.registration {
            // A stale registration is harmless: the run's journal is no longer locked.
            let _ = fs::remove_file(path);
        }
    }
}

/// The folder of the run in progress on a cluster.
pub fn running(cluster: &Cluster) -> Option<PathBuf> {
    let folder = fs::read_to_string(registration_file(cluster)?).ok()?;
    let folder = PathBuf::from(folder);
    let journal = File::open(folder.join(journal::FILE)).ok()?;
    let is_held = matches!(journal.try_lock_shared(), Err(fs::TryLockError::WouldBlock));
    is_held.then_some(folder)
}

/// An operator's action in progress, logged to the run on the same cluster.
#[derive(Debug)]
pub struct OperatorAction {
    folder: Option<PathBuf>,
    id: u64,
    command: String,
}

impl OperatorAction {
    /// Logs the start of an action. Does nothing if no run is in progress on the cluster.
    pub fn begin(cluster: &Cluster, command: &str) -> io::Result<Self> {
        let action = Self {
            folder: running(cluster),
            id: rand::random::<u64>() >> 11,
            command: command.to_owned(),
        };
        action.write(None)?;
        Ok(action)
    }

    pub fn end(self, outcome: Outcome) -> io::Result<()> {
        self.write(Some(outcome))
    }

    fn write(&self, outcome: Option<Outcome>) -> io::Result<()> {
        let Some(folder) = &self.folder else {
            return Ok(());
        };
        let event = Event {
            id: self.id,
            command: self.command.clone(),
            at_ns: crate::wall_clock::unix_ns(),
            outcome,
        };
        let line = secrets::mask(&serde_json::to_string(&event)?).into_owned() + "\n";
        let mut options = File::options();
        // A single append, so that concurrent commands do not interleave their lines.
        options
            .create(true)
            .append(true)
            .open(folder.join(FILE))?
            .write_all(line.as_bytes())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn events_are_read_once_and_incomplete_lines_are_left_for_later() {
        let folder = tempfile::tempdir().unwrap();
        let mut run = RunRegistration {
            registration: None,
            log: folder.path().join(FILE),
            offset: 0,
        };
        assert!(run.new_events().is_empty());
        let action = |id| OperatorAction {
            folder: Some(folder.path().to_owned()),
            id,
            command: "members add n4".into(),
        };
        action(1).write(None).unwrap();
        action(1).end(Outcome::Done).unwrap();
        let mut file = File::options().append(true).open(&run.log).unwrap();
        file.write_all(b"{\"id\":2,").unwrap();
        let events = run.new_events();
        assert_eq!(events.len(), 2);
        assert_eq!(events[1].outcome, Some(Outcome::Done));
        assert!(run.new_events().is_empty());
        file.write_all(b"\"command\":\"x\",\"at_ns\":3,\"outcome\":null}\n")
            .unwrap();
        assert_eq!(run.new_events()[0].id, 2);
    }
}
