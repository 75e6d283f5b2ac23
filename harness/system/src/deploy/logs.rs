//! Reads the logs and message traces of the nodes.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::LazyLock;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use futures::future::join_all;
use ordeal_agent::requests::files::{Extent, FileChange, WatchFolder};
use ordeal_agent::requests::logs::{FindMemoryKills, InspectLog, LogDefect, SearchLog};
use ordeal_control::Session;
use ordeal_control::cluster::Kind;
use ordeal_control::daemon::{Daemon, State};
use ordeal_control::starts::Starts;
use regex_lite::Regex;

use super::{Deployment, trace_file};
use crate::Node;

/// The lines after a match that may have its stack trace.
const TRACE_LINES: usize = 60;

/// A line of a log that a search has found.
#[derive(Clone, Debug)]
pub struct LoggedError {
    /// The line, and those that its process wrote next.
    pub text: String,
    /// The [start](Starts) of that process.
    pub start: Option<u64>,
    /// For a file of `other_logs`, which does not show its writer: the number of starts when the line was first found.
    pub latest_start: Option<u64>,
}

impl LoggedError {
    /// Reads the output of `grep -b -A`. `start_at` gives the start for an offset.
    pub fn parse(output: &str, start_at: impl Fn(u64) -> Option<u64>) -> Vec<Self> {
        // After the offset, grep marks a match with `:` and the next lines with `-`.
        let lines = output.lines().filter_map(|line| {
            let (offset, text) = line.split_once([':', '-'])?;
            let is_match = line[offset.len()..].starts_with(':');
            Some((start_at(offset.parse().ok()?), is_match, text))
        });
        let lines: Vec<_> = lines.collect();
        let mut errors = Vec::new();
        for (at, &(start, is_match, _)) in lines.iter().enumerate() {
            if is_match {
                let own = lines[at..]
                    .iter()
                    .take(1 + TRACE_LINES)
                    .take_while(|it| it.0 == start);
                let text = own.map(|it| it.2).collect::<Vec<_>>().join("\n");
                let text = ordeal_control::secrets::mask_foreign(&text).into_owned();
                errors.push(Self {
                    text,
                    start,
                    latest_start: None,
                });
            }
        }
        errors
    }
}

/// A log on a node.
struct Log<'a> {
    /// The name from [`Daemon::logs`], or `NODE@FILE` for one of `other_logs`.
    name: String,
    session: &'a Session,
    path: String,
    /// The bytes at its start that were there before the deployment.
    earlier_bytes: u64,
}

/// What is known about the files of `other_logs`.
#[derive(Debug, Default)]
pub(super) struct OtherLogs {
    /// By node and path: their sizes before the daemons started.
    earlier_bytes: BTreeMap<(String, String), u64>,
    /// By the name of the log: all errors that any search has found. A server can rotate such a file, or replace it with
    /// another node's.
    errors: BTreeMap<String, Vec<LoggedError>>,
}

impl OtherLogs {
    /// `starts` is the number of starts on the log's host after the search.
    fn keep(&mut self, name: &str, found: Vec<LoggedError>, starts: u64) {
        let kept = self.errors.entry(name.to_owned()).or_default();
        for error in found {
            // A later search may have more of the lines that follow.
            let line = error.text.lines().next();
            match kept.iter_mut().find(|it| it.text.lines().next() == line) {
                Some(known) => known.text = error.text,
                None => kept.push(LoggedError {
                    latest_start: Some(starts),
                    ..error
                }),
            }
        }
    }
}

/// True if an error in the log `name` is one that `earlier` searches have found in another log. A standby that copies the primary's
/// data folder also gets the logs in it. Only a line with a time of day cannot have been written twice.
fn is_copy(error: &LoggedError, name: &str, earlier: &BTreeMap<String, Vec<LoggedError>>) -> bool {
    static TIME: LazyLock<Regex> =
        LazyLock::new(|| Regex::new(r"\d\d:\d\d:\d\d").expect("a valid pattern"));

    let line = error.text.lines().next().unwrap_or_default();
    let of_others = earlier.iter().filter(|(other, _)| *other != name);
    let mut others = of_others.flat_map(|(_, errors)| errors);
    TIME.is_match(line) && others.any(|other| other.text.lines().next() == Some(line))
}

/// True if a name matches a pattern in which `*` stands for any text.
fn matches(pattern: &str, name: &str) -> bool {
    let Some((start, rest)) = pattern.split_once('*') else {
        return pattern == name;
    };
    name.strip_prefix(start).is_some_and(|tail| {
        (0..=tail.len())
            .filter_map(|skipped| tail.get(skipped..))
            .any(|end| matches(rest, end))
    })
}

/// The files that match an entry of `other_logs`, with their sizes.
async fn list_matching(session: &Session, pattern: &str) -> Result<Vec<(String, u64)>> {
    let (folder, name) = pattern.rsplit_once('/').unwrap_or_default();
    // The server may create the folder later.
    if session.file_size(folder).await?.is_none() {
        return Ok(Vec::new());
    }

    let listing = session.ask(WatchFolder {
        path: folder.into(),
        known: Vec::new(),
        within: Duration::ZERO,
    });
    let files = listing
        .await
        .with_context(|| format!("cannot list {folder} on {}", session.name()))?;
    let matching = files.into_iter().filter(|file| matches(name, &file.name));
    Ok(matching
        .map(|file| (format!("{folder}/{}", file.name), file.bytes))
        .collect())
}

impl Deployment {
    /// The name, the session and the path of each log that has a daemon's output. The names are those of [`Daemon::logs`].
    fn output_logs(&self) -> Vec<(String, &Session, &str)> {
        let all = self.daemons.iter().flat_map(|(node, daemon)| {
            let logs = daemon.logs(node).into_iter();
            logs.map(move |(name, path)| (name, self.session(node), path))
        });
        all.collect()
    }

    /// Each entry of `other_logs`, with each node that has its daemon.
    fn log_patterns(&self) -> Vec<(&Node, &String)> {
        let all = self.system.nodes.iter().flat_map(|node| {
            let daemons = self.system.daemons_on(node).into_iter();
            daemons
                .flat_map(|(_, daemon)| &daemon.other_logs)
                .map(move |pattern| (node, pattern))
        });
        all.collect()
    }

    /// Notes what the files of `other_logs` have now, so that it is not held against the daemons. Call this before they
    /// start. Ordeal has not made these files, so it does not delete them.
    pub async fn note_earlier_logs(&self) -> Result<()> {
        for (node, pattern) in self.log_patterns() {
            for (path, bytes) in list_matching(self.session(&node.name), pattern).await? {
                let earlier = &mut self.other_logs.lock().await.earlier_bytes;
                earlier.insert((node.name.clone(), path), bytes);
            }
        }
        Ok(())
    }

    /// The files of an entry of `other_logs` that have changed since the deployment.
    async fn written_logs(&self, node: &Node, pattern: &str) -> Result<Vec<Log<'_>>> {
        let session = self.session(&node.name);
        let files = list_matching(session, pattern).await?;

        let earlier = &self.other_logs.lock().await.earlier_bytes;
        let logs = files.into_iter().filter_map(|(path, bytes)| {
            let earlier_bytes = earlier
                .get(&(node.name.clone(), path.clone()))
                .copied()
                .unwrap_or(0);
            let file = path
                .trim_start_matches('/')
                .trim_end_matches(".log")
                .replace(['/', '@'], "-");
            (bytes != earlier_bytes).then(|| Log {
                name: format!("{}@{file}", node.name),
                session,
                path,
                // A file that has shrunk was begun anew.
                earlier_bytes: if bytes < earlier_bytes {
                    0
                } else {
                    earlier_bytes
                },
            })
        });
        Ok(logs.collect())
    }

    /// All logs of all nodes.
    async fn logs(&self) -> Result<Vec<Log<'_>>> {
        let outputs = self.output_logs().into_iter();
        let mut logs: Vec<Log<'_>> = outputs
            .map(|(name, session, path)| Log {
                name,
                session,
                path: path.to_owned(),
                earlier_bytes: 0,
            })
            .collect();
        for (node, pattern) in self.log_patterns() {
            logs.extend(self.written_logs(node, pattern).await?);
        }
        Ok(logs)
    }

    /// The entries of `other_logs` that no node has written to. They are likely to be wrong.
    pub async fn unwritten_logs(&self) -> Result<Vec<&String>> {
        let mut is_written: BTreeMap<&String, bool> = BTreeMap::new();
        for (node, pattern) in self.log_patterns() {
            let has_files = !self.written_logs(node, pattern).await?.is_empty();
            *is_written.entry(pattern).or_default() |= has_files;
        }
        is_written.retain(|_, is_written| !*is_written);
        Ok(is_written.into_keys().collect())
    }

    /// Finds the first lines in each log that match one of these extended regular expressions.
    pub async fn search_logs(
        &self,
        patterns: &[String],
    ) -> Result<BTreeMap<String, Vec<LoggedError>>> {
        let mut found = BTreeMap::new();
        let earlier = self.other_logs.lock().await.errors.clone();
        let logs = self.logs().await?;
        let searches = logs.iter().map(|log| {
            log.session.fetch(SearchLog {
                log: (&log.path).into(),
                skip: log.earlier_bytes,
                patterns: patterns.to_vec(),
                lines_after: TRACE_LINES,
            })
        });
        let outputs = join_all(searches.collect::<Vec<_>>()).await;
        for (
            Log {
                name,
                session,
                path,
                ..
            },
            output,
        ) in logs.iter().zip(outputs)
        {
            let (from, matches) =
                output.with_context(|| format!("cannot search {path} on {}", session.name()))?;
            if matches.is_empty() {
                continue;
            }
            let matches = String::from_utf8_lossy(&matches);
            let mut writers = self.daemons[Daemon::node_of_log(name)].parts();
            writers.retain(|(_, part)| part.log == *path);
            let starts = match writers[..] {
                [(_, only)] => Starts::read(session, &only.pidfile).await?,
                _ => Starts::default(),
            };
            let mut errors =
                LoggedError::parse(&matches, |offset| starts.of_log_offset(from + offset));
            if writers.is_empty() {
                errors.retain(|error| !is_copy(error, name, &earlier));
                let starts = Starts::count(session).await?;
                self.other_logs.lock().await.keep(name, errors, starts);
            } else {
                found.insert(name.clone(), errors);
            }
        }
        found.extend(self.other_logs.lock().await.errors.clone());
        Ok(found)
    }

    /// The logs that may lack what their daemons have written, each with its name and its path.
    pub async fn defective_logs(&self) -> Result<Vec<(String, &str, LogDefect)>> {
        let inspections = self
            .output_logs()
            .into_iter()
            .map(async |(name, session, path)| {
                let defect = session.ask(InspectLog { log: path.into() }).await?;
                // A node that has not joined has no log.
                let daemon = &self.daemons[Daemon::node_of_log(&name)];
                let is_unused = defect == Some(LogDefect::Missing)
                    && daemon.status(session).await? == State::Stopped;
                anyhow::Ok(defect.filter(|_| !is_unused).map(|it| (name, path, it)))
            });
        let all = join_all(inspections.collect::<Vec<_>>()).await;
        all.into_iter().filter_map(Result::transpose).collect()
    }

    pub async fn starts(&self, node: &str, part: &Daemon) -> Result<Starts> {
        Ok(Starts::read(self.session(node), &part.pidfile).await?)
    }

    /// What the process behind an exit of a node's daemon has logged.
    pub async fn output(
        &self,
        node: &str,
        part: &ordeal_control::daemon::Daemon,
        exit: usize,
    ) -> Result<String> {
        let output = part.output(self.session(node), exit).await?;
        Ok(ordeal_control::secrets::mask_foreign(&output).into_owned())
    }

    /// The last lines of each log of a node.
    pub async fn log_tail(&self, node: &Node, lines: usize) -> Result<Vec<String>> {
        let mut all = Vec::new();
        for (_, path) in self.daemons[&node.name].logs(&node.name) {
            let end = self
                .session(&node.name)
                .read_file(path, Extent::LastBytes(65_536))
                .await?
                .unwrap_or_default();
            let text = ordeal_control::secrets::mask_foreign(&end);
            all.extend(
                text.lines()
                    .skip(text.lines().count().saturating_sub(lines))
                    .map(str::to_owned),
            );
        }
        Ok(all)
    }

    /// The lines of each kernel's log about processes that it killed for lack of memory, within the
    /// last `since`, each with its age. Empty if the log cannot be read.
    pub async fn memory_kills(&self, since: Duration) -> BTreeMap<String, Vec<(Duration, String)>> {
        let mut found = BTreeMap::new();
        let is_shared = matches!(self.control.kind(), Kind::Lab | Kind::Services);
        let kernels = if is_shared { 1 } else { usize::MAX };
        for session in self.control.sessions().take(kernels) {
            let kills = session
                .ask(FindMemoryKills { within: since })
                .await
                .unwrap_or_default();
            if !kills.is_empty() {
                found.insert(session.name().to_owned(), kills);
            }
        }
        found
    }

    /// Copies the logs of all nodes into a folder.
    pub async fn fetch_logs(&self, folder: &Path) -> Result<()> {
        std::fs::create_dir_all(folder)?;
        let fetches = self.logs().await?.into_iter().map(
            |Log {
                 name,
                 session,
                 path,
                 earlier_bytes,
             }| async move {
                // Only the end of the log, because logs can be huge.
                let mut bytes = 4_000_000;
                if earlier_bytes > 0 {
                    let size = session.file_size(&path).await?.unwrap_or(0);
                    bytes = size.saturating_sub(earlier_bytes).min(bytes);
                }
                let end = match session.read_file(&path, Extent::LastBytes(bytes)).await {
                    // A fault may have left its disk unreadable.
                    Err(error) if !error.is_connection() => format!("({error})\n"),
                    end => end?.unwrap_or_default(),
                };
                let log = ordeal_control::secrets::mask_foreign(&end);
                std::fs::write(folder.join(format!("{name}.log")), log.as_bytes())?;
                Ok(())
            },
        );
        join_all(fetches).await.into_iter().collect()
    }

    /// Removes old message traces, and makes the daemons write new ones when they start.
    pub async fn enable_traces(&mut self) -> Result<()> {
        ensure!(
            self.system.definition.has_trace(),
            "the system file has no `daemon.trace`"
        );
        self.traced = true;
        for node in &self.system.nodes {
            let daemon: &mut Daemon = self.daemons.get_mut(&node.name).expect("each node has one");
            for (at, (role, definition)) in self.system.daemons_on(node).into_iter().enumerate() {
                let Some(variable) = &definition.trace else {
                    continue;
                };
                let file = trace_file(definition);
                let session = self.control.host(&node.name);
                let delete = async { Ok(session.change_file(&file, FileChange::Remove).await?) };
                Self::change_file(session, &file, delete).await?;
                let part = if role.is_some() {
                    &mut daemon.roles[at]
                } else {
                    &mut *daemon
                };
                part.env.insert(variable.clone(), file);
            }
        }
        Ok(())
    }

    /// The first 60 MB of a node's message trace. Empty if no daemon with a trace ran there.
    pub async fn fetch_trace(&self, node: &Node) -> Result<String> {
        let mut daemons = self.system.daemons_on(node).into_iter();
        let Some((_, daemon)) = daemons.rfind(|(_, daemon)| daemon.trace.is_some()) else {
            return Ok(String::new());
        };
        let file = trace_file(daemon);
        let start = Extent::Range {
            offset: 0,
            bytes: 60_000_000,
        };
        Ok(self
            .session(&node.name)
            .read_file(&file, start)
            .await?
            .unwrap_or_default())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_dated_line_that_another_log_had_first_is_a_copy() {
        let error = |text: &str| LoggedError::parse(&format!("0:{text}"), |_| None).remove(0);
        let dated = error("15:38:52.695 [19026] PANIC:  no space");
        let undated = error("PANIC:  no space");
        let earlier = [("n3@log".to_owned(), vec![dated.clone(), undated.clone()])].into();

        assert!(is_copy(&dated, "n2@log", &earlier));
        assert!(!is_copy(&dated, "n3@log", &earlier));
        assert!(!is_copy(&undated, "n2@log", &earlier));
        let own = error("15:38:52.695 [7] PANIC:  no space");
        assert!(!is_copy(&own, "n2@log", &earlier));
    }
}
