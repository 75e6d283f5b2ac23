//! Watches the daemons and their logs during a run, to learn when each exit and each error happened.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use ordeal_control::daemon::{Daemon, Exit};
use ordeal_nemesis::Strain;
use ordeal_playbook::FaultEntry;
use ordeal_store::verdict::{DaemonExit, ServerError};
use ordeal_system::Deployment;
use serde_json::json;
use tokio::sync::watch;
use tokio::task::spawn_blocking;
use tokio::time::{Instant, sleep};

use super::signs::patterns;
use crate::recorder::Recorder;

/// How long to wait on a host for a daemon to exit, before asking again.
const WATCH_SECONDS: u16 = 20;

/// How long to wait after a host was unreachable.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// The shortest pause between two searches of the logs.
const SEARCH_INTERVAL: Duration = Duration::from_secs(1);

/// The exit code after SIGKILL.
const KILLED: u8 = 137;

const LOG_LINES_KEPT: usize = 20;

/// Records the daemons that exit on their own, until the run is over.
pub(crate) async fn watch_exits(
    deployment: Arc<Deployment>,
    recorder: Arc<Recorder>,
    over: watch::Receiver<bool>,
    notice: impl Fn(&DaemonExit) + Sync,
) -> Vec<DaemonExit> {
    let watches = parts(&deployment).map(async |part| {
        let (mut over, mut exits) = (over.clone(), Vec::new());
        loop {
            let is_over = *over.borrow_and_update() || over.has_changed().is_err();
            let seconds = if is_over { 0 } else { WATCH_SECONDS };
            let exit = tokio::select! {
                exit = deployment.exit(part.node, part.daemon, exits.len(), seconds) => exit,
                _ = over.changed(), if !is_over => continue,
            };
            match exit {
                Ok(Some(exit)) => {
                    let value = json!({"node": part.node, "exit_code": exit.code, "log": exit.log});
                    // The news may have waited for a lost connection.
                    let time_ns = recorder
                        .nemesis("daemon-ended", &value)
                        .saturating_sub(exit.age.as_nanos() as u64);
                    let exit = part.explain(&deployment, exits.len(), exit, time_ns).await;
                    notice(&exit);
                    exits.push(exit);
                }
                // An unreachable host is reported when its log is read.
                _ if is_over => return exits,
                Ok(None) => {}
                Err(_) => sleep(RETRY_INTERVAL).await,
            }
        }
    });
    join_all(watches.collect::<Vec<_>>()).await.concat()
}

/// The exits so far that are not among those that a watch has `seen`. They all get the same time.
pub(crate) async fn further_exits(
    deployment: &Deployment,
    seen: &[DaemonExit],
    time_ns: u64,
) -> Vec<DaemonExit> {
    let queries = parts(deployment).map(async |part| {
        let is_own = |it: &&DaemonExit| it.node == part.node && it.role.as_deref() == part.role;
        let (mut number, mut exits) = (seen.iter().filter(is_own).count(), Vec::new());
        while let Ok(Some(exit)) = deployment.exit(part.node, part.daemon, number, 0).await {
            exits.push(part.explain(deployment, number, exit, time_ns).await);
            number += 1;
        }
        exits
    });
    join_all(queries.collect::<Vec<_>>()).await.concat()
}

/// The daemon of a node, or that of one of its roles.
struct Part<'a> {
    node: &'a str,
    role: Option<&'a str>,
    daemon: &'a Daemon,
}

fn parts(deployment: &Deployment) -> std::vec::IntoIter<Part<'_>> {
    let mut parts = Vec::new();
    for (node, daemon) in deployment.daemons() {
        for (role, daemon) in daemon.parts() {
            parts.push(Part { node, role, daemon });
        }
    }
    parts.into_iter()
}

impl Part<'_> {
    /// Finds the server's own error in the output of the process that ended.
    async fn explain(
        &self,
        deployment: &Deployment,
        number: usize,
        Exit { code, log, .. }: Exit,
        time_ns: u64,
    ) -> DaemonExit {
        let output = deployment.output(self.node, self.daemon, number).await;
        let output = output.unwrap_or_else(|_| log.clone());
        let starts = deployment.starts(self.node, self.daemon).await;
        // The end of the log can have the errors of other processes. After SIGKILL, it has the kernel's reason.
        let log = if code == KILLED {
            log
        } else {
            let lines: Vec<&str> = output.trim_end().lines().collect();
            lines[lines.len().saturating_sub(LOG_LINES_KEPT)..].join("\n")
        };
        // Reading a long log must not hold up the clients.
        let error = spawn_blocking(move || ServerError::of_exit(&output, code)).await;
        DaemonExit {
            node: self.node.to_owned(),
            role: self.role.map(str::to_owned),
            start: starts.ok().and_then(|it| it.of_exit(number)),
            time_ns,
            error: error.ok().flatten(),
            code,
            log,
        }
    }
}

/// A search of the logs during the run.
#[derive(Debug)]
pub(crate) struct LogSearch {
    pub(super) start_ns: u64,
    pub(super) end_ns: u64,
    /// The number of errors in each node's log.
    pub(super) counts: BTreeMap<String, usize>,
}

/// Searches the logs until the run is over, to learn when each error was logged. Does nothing if
/// none of the faults could explain an error, and no server has a log of its own that it could replace.
pub(crate) async fn watch_logs(
    deployment: Arc<Deployment>,
    recorder: Arc<Recorder>,
    faults: Vec<FaultEntry>,
    mut over: watch::Receiver<bool>,
) -> Vec<LogSearch> {
    let mut searches = Vec::new();
    let definition = &deployment.system().definition;
    let has_other_logs = definition
        .daemons()
        .any(|(_, daemon)| !daemon.other_logs.is_empty());
    if !has_other_logs
        && faults
            .iter()
            .all(|it| it.fault.strain() == Strain::Ordinary)
    {
        return searches;
    }
    let patterns = patterns(&definition.crash_log());
    loop {
        let (began, start_ns) = (Instant::now(), recorder.now_ns());
        let found = tokio::select! {
            found = deployment.search_logs(&patterns) => found,
            _ = over.changed() => return searches,
        };
        let mut pause = SEARCH_INTERVAL;
        if let Ok(found) = found {
            let counts = found.into_iter().map(|(node, errors)| (node, errors.len()));
            searches.push(LogSearch {
                start_ns,
                end_ns: recorder.now_ns(),
                counts: counts.collect(),
            });
            // Large logs and large clusters are searched less often.
            pause = pause.max(began.elapsed() * 20);
        }
        tokio::select! {
            () = sleep(pause) => {}
            _ = over.changed() => return searches,
        }
    }
}

/// The earliest and the latest time at which a node can have logged its error with this index.
pub(super) fn logged_between(searches: &[LogSearch], node: &str, index: usize) -> (u64, u64) {
    let mut from_ns = 0;
    for search in searches {
        if search.counts.get(node).is_some_and(|count| *count > index) {
            return (from_ns, search.end_ns);
        }
        from_ns = search.start_ns;
    }
    (from_ns, u64::MAX)
}
