//! What the processes of a daemon really run.

use std::fs::{self, File};
use std::time::Duration;

use anyhow::{Context, Result};
use procfs::process::Stat;
use serde::{Deserialize, Serialize};

use crate::requests::daemons::Pidfile;
use crate::requests::files::sha256;
use crate::requests::host::{self, paths, processes};
use crate::requests::{Effect, Exchange, Request};

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RunningProcess {
    pub argv: Vec<String>,
    /// The path of its program, if that file is gone or has another content now.
    pub replaced_program: Option<String>,
    pub restarts: u64,
    pub keeps_crashing: bool,
}

/// Describes a daemon, or each of its roles, as far as they run.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ExamineProcesses {
    pub system: String,
}

impl Request for ExamineProcesses {
    type Reply = Vec<RunningProcess>;
    const NAME: &str = "examine-processes";
    const EFFECT: Effect = Effect::None;

    fn apply(self, _: &Exchange) -> Result<Vec<RunningProcess>> {
        let mut found = Vec::new();
        for part in Pidfile::named(&self.system).parts()? {
            let Some(process) = part.running() else {
                continue;
            };
            let restarts = part.restarts()?;
            found.push(RunningProcess {
                argv: processes::words(process.pid, "cmdline"),
                replaced_program: replaced_program(process.pid)
                    .context("cannot read its program")?,
                restarts: restarts.total,
                keeps_crashing: restarts.is_crash_loop(uptime(&process)),
            });
        }
        Ok(found)
    }
}

pub(super) fn uptime(process: &Stat) -> Duration {
    let started_ms = process.starttime * 1000 / procfs::ticks_per_second();
    host::uptime().saturating_sub(Duration::from_millis(started_ms))
}

/// The kernel refuses writes to a program that runs, so only one that was deleted can differ from its file.
fn replaced_program(pid: i32) -> Result<Option<String>> {
    let link = format!("/proc/{pid}/exe");
    let target = paths::text(&fs::read_link(&link)?);
    let Some(path) = target.strip_suffix(" (deleted)") else {
        return Ok(None);
    };
    let digest = |path: &str| sha256(&mut File::open(path)?);
    Ok((paths::optional(digest(path))? != Some(digest(&link)?)).then(|| path.to_owned()))
}
