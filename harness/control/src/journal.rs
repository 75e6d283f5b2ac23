//! The fault journal: a write-ahead log of every fault that a run injects.
//!
//! A line is fsynced before a fault is installed, and another after it is healed and verified. If
//! the harness is killed, `ordeal heal` reads here which hosts may still have faults, how to reach
//! them, and which daemons to start again. A running harness holds a lock on its journal, so that
//! nobody heals a run in progress.
//!
//! A journal can name any local command as the way to reach a host, and a store can come from
//! anyone. So the clusters of a user's own journals are remembered outside the store.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, BufRead, BufReader, Write};
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use tracing::warn;

use crate::cluster::Cluster;
use crate::digest::sha256;
use crate::{secrets, user_state};

pub const FILE: &str = "journal.jsonl";

/// A journal open for writing.
#[derive(Debug)]
pub struct Journal {
    file: File,
    path: PathBuf,
    tag: String,
}

/// A fault recorded in the journal.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Entry {
    /// The number of the fault in its run.
    pub id: u64,
    pub description: String,
    pub hosts: Vec<String>,
}

/// A line of the journal.
#[derive(Debug, Serialize, Deserialize)]
#[serde(tag = "event", rename_all = "kebab-case")]
enum Line {
    /// The first line.
    Begin { tag: String, cluster: Cluster },
    /// Written before a fault is installed.
    Install(Entry),
    /// Written after a fault was healed and verified.
    Healed { id: u64 },
}

/// The faults that a journal has not marked as healed.
#[derive(Debug)]
pub struct Outstanding {
    /// Marks the run's faults on every host.
    pub tag: String,
    pub cluster: Cluster,
    /// In the order they were installed.
    pub faults: Vec<Entry>,
}

impl Outstanding {
    /// True if this user has created a journal for exactly this cluster, so that it is safe to
    /// connect. The tag must be that of a single run, not `all`.
    pub fn is_trusted(&self) -> bool {
        self.tag.bytes().all(|byte| byte.is_ascii_hexdigit()) && marker(&self.cluster).exists()
    }
}

/// The empty file that marks a cluster as the user's own.
fn marker(cluster: &Cluster) -> PathBuf {
    let json = serde_json::to_vec(cluster).expect("a cluster is plain data");
    let folder = user_state::folder().unwrap_or_else(user_state::cache_folder);
    folder.join("trusted").join(sha256(&json))
}

fn trust(cluster: &Cluster) -> io::Result<()> {
    let file = marker(cluster);
    std::fs::create_dir_all(file.parent().unwrap_or(&file))?;
    std::fs::write(file, "")
}

#[derive(Debug, thiserror::Error)]
pub enum JournalError {
    #[error("cannot {verb} journal {path}")]
    Io {
        path: PathBuf,
        verb: &'static str,
        source: io::Error,
    },
    #[error("{path}:{line}: invalid journal entry")]
    Line {
        path: PathBuf,
        /// Counted from 1.
        line: usize,
        source: serde_json::Error,
    },
    /// The run ended before the first line was complete, as on a full disk. It has injected no fault.
    #[error("the journal {0} is empty")]
    Empty(PathBuf),
    /// The harness that writes the journal is still running.
    #[error("the run of {0} is in progress; wait for it to finish, or stop it with Ctrl-C")]
    Busy(PathBuf),
}

impl JournalError {
    fn io(verb: &'static str, path: &Path, source: io::Error) -> Self {
        let path = path.to_owned();
        Self::Io { path, verb, source }
    }
}

impl Drop for Journal {
    /// Closing the file is not enough: a child process shares the lock until it executes its program.
    fn drop(&mut self) {
        let _ = self.file.unlock();
    }
}

impl Journal {
    /// Creates and locks the journal in a run's folder.
    pub fn create(folder: &Path, cluster: &Cluster) -> Result<Self, JournalError> {
        let path = folder.join(FILE);
        let failed = |source| JournalError::io("create", &path, source);
        let file = File::create(&path).map_err(failed)?;
        file.lock().map_err(failed)?;
        // Without this fsync, the file may be missing from the folder after a crash.
        File::open(folder)
            .and_then(|folder| folder.sync_all())
            .map_err(failed)?;
        let tag = format!("{:06x}", rand::random::<u32>() >> 8);
        let mut journal = Self { file, path, tag };
        let begin = Line::Begin {
            tag: journal.tag.clone(),
            cluster: cluster.clone(),
        };
        journal.append(&begin)?;
        if let Err(error) = trust(cluster) {
            warn!(%error, "cannot remember the cluster; `ordeal heal` will need --trust");
        }
        Ok(journal)
    }

    /// Opens the journal of a harness that was killed, to record what is healed.
    pub fn resume(path: &Path) -> Result<(Self, Outstanding), JournalError> {
        let outstanding = read(path)?;
        let failed = |source| JournalError::io("open", path, source);
        let file = File::options().append(true).open(path).map_err(failed)?;
        if file.try_lock().is_err() {
            return Err(JournalError::Busy(path.to_owned()));
        }
        // An incomplete last line would corrupt the next one.
        let bytes = std::fs::read(path).map_err(failed)?;
        if let Some(end) = bytes.iter().rposition(|byte| *byte == b'\n') {
            file.set_len(end as u64 + 1).map_err(failed)?;
        }
        let journal = Self {
            file,
            path: path.to_owned(),
            tag: outstanding.tag.clone(),
        };
        Ok((journal, outstanding))
    }

    /// Marks the run's faults on every host.
    pub fn tag(&self) -> &str {
        &self.tag
    }

    /// Records a fault before it is installed. The entry is durable when this returns.
    pub fn install(&mut self, mut entry: Entry) -> Result<(), JournalError> {
        entry.description = secrets::mask(&entry.description).into_owned();
        self.append(&Line::Install(entry))
    }

    /// Records that a fault was healed and verified.
    pub fn healed(&mut self, id: u64) -> Result<(), JournalError> {
        self.append(&Line::Healed { id })
    }

    fn append(&mut self, line: &Line) -> Result<(), JournalError> {
        let mut bytes = serde_json::to_vec(line).expect("a line is plain data");
        bytes.push(b'\n');
        self.file
            .write_all(&bytes)
            .and_then(|()| self.file.sync_data())
            .map_err(|source| JournalError::io("write", &self.path, source))
    }
}

/// Reads the faults left to heal. An incomplete last line is ignored: its fault was not installed.
pub fn read(path: &Path) -> Result<Outstanding, JournalError> {
    let failed = |source| JournalError::io("read", path, source);
    let mut lines = BufReader::new(File::open(path).map_err(failed)?);
    let mut found = None;
    let mut faults = BTreeMap::new();
    let mut text = String::new();
    let mut lines_read = 0;
    for line in 1.. {
        text.clear();
        if lines.read_line(&mut text).map_err(failed)? == 0 || !text.ends_with('\n') {
            break;
        }
        lines_read = line;
        let wrong = |source| JournalError::Line {
            path: path.to_owned(),
            line,
            source,
        };
        match serde_json::from_str(&text).map_err(wrong)? {
            Line::Begin { tag, cluster } => found = Some((tag, cluster)),
            Line::Install(entry) => drop(faults.insert(entry.id, entry)),
            Line::Healed { id } => drop(faults.remove(&id)),
        }
    }
    let (tag, cluster) = match found {
        Some(begin) => begin,
        None if lines_read == 0 => return Err(JournalError::Empty(path.to_owned())),
        None => return Err(failed(io::Error::other("its first line is missing"))),
    };
    let faults = faults.into_values().collect();
    Ok(Outstanding {
        tag,
        cluster,
        faults,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::Kind;

    fn cluster() -> Cluster {
        Cluster {
            name: "test".into(),
            selector: "lab:test".into(),
            kind: Kind::Lab,
            hosts: Vec::new(),
            control_address: None,
        }
    }

    fn entry(id: u64) -> Entry {
        Entry {
            id,
            description: "pause n1".into(),
            hosts: vec!["n1".into()],
        }
    }

    #[test]
    fn unhealed_faults_are_outstanding_and_an_incomplete_last_line_is_ignored() {
        let folder = tempfile::tempdir().unwrap();
        let mut journal = Journal::create(folder.path(), &cluster()).unwrap();
        for id in 1..=3 {
            journal.install(entry(id)).unwrap();
        }
        journal.healed(2).unwrap();
        journal.file.write_all(b"{\"event\":\"inst").unwrap();
        let outstanding = read(&folder.path().join(FILE)).unwrap();
        assert_eq!(outstanding.faults, [entry(1), entry(3)]);
        assert_eq!(outstanding.tag, journal.tag());

        drop(journal);
        let path = folder.path().join(FILE);
        Journal::resume(&path).unwrap().0.healed(1).unwrap();
        assert_eq!(read(&path).unwrap().faults, [entry(3)]);
    }

    #[test]
    fn only_a_journal_without_a_complete_line_is_empty() {
        let file = tempfile::NamedTempFile::new().unwrap();
        for (text, is_empty) in [
            ("", true),
            (r#"{"event":"beg"#, true),
            ("{\"event\":\"healed\",\"id\":1}\n", false),
        ] {
            std::fs::write(&file, text).unwrap();
            let error = read(file.path()).unwrap_err();
            assert_eq!(matches!(error, JournalError::Empty(_)), is_empty, "{text}");
        }
    }

    #[test]
    fn the_journal_of_a_run_in_progress_cannot_be_resumed() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join(FILE);
        let journal = Journal::create(folder.path(), &cluster()).unwrap();
        assert!(matches!(Journal::resume(&path), Err(JournalError::Busy(_))));
        drop(journal);
        assert!(Journal::resume(&path).is_ok());
    }
}
