//! Reads the logs and message traces of the nodes.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use anyhow::{Result, bail, ensure};
use futures::future::{join_all, try_join_all};
use ordeal_control::cluster::Kind;
use ordeal_control::daemon::Daemon;
use ordeal_control::starts::Starts;
use ordeal_control::{Call, Session};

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
                let text = ordeal_control::secrets::mask(&text).into_owned();
                errors.push(Self { text, start });
            }
        }
        errors
    }
}

impl Deployment {
    /// The name, the session and the path of each log. The names are those of [`Daemon::logs`].
    fn logs(&self) -> Vec<(String, &Session, &str)> {
        let all = self.daemons.iter().flat_map(|(node, daemon)| {
            let logs = daemon.logs(node).into_iter();
            logs.map(move |(name, path)| (name, self.session(node), path))
        });
        all.collect()
    }

    /// Finds the first lines in each log that match one of these extended regular expressions.
    pub async fn search_logs(
        &self,
        patterns: &[String],
    ) -> Result<BTreeMap<String, Vec<LoggedError>>> {
        // LOG.from has the number of bytes that a container logged before its start succeeded.
        let script = r#"from=0 log=$2
            if [ -s "$2.from" ]; then
                from=$(cat "$2.from") log=$2.rest
                tail -c "+$((from + 1))" "$2" >"$log" || exit 2
            fi
            echo "$from"
            [ ! -e "$log" ] || LC_ALL=C grep -abE -m 50 -A "$3" -e "$1" -- "$log""#;
        let lines = TRACE_LINES.to_string();
        let patterns = patterns.join("\n");
        let mut found = BTreeMap::new();
        let logs = self.logs();
        let searches = logs.iter().map(|(_, session, path)| {
            session.attempt(Call::script(script, [patterns.as_str(), *path, &lines]))
        });
        let outputs = try_join_all(searches.collect::<Vec<_>>()).await?;
        for ((name, session, path), output) in logs.iter().zip(outputs) {
            if output.code.is_none_or(|code| code > 1) {
                bail!(
                    "cannot search {path} on {}: {}",
                    session.name(),
                    output.stderr.trim()
                );
            }
            let (from, matches) = output.stdout.split_once('\n').unwrap_or_default();
            if matches.is_empty() {
                continue;
            }
            let from: u64 = from.trim().parse()?;
            let mut writers = self.daemons[Daemon::node_of_log(name)].parts();
            writers.retain(|(_, part)| part.log == *path);
            let starts = match writers[..] {
                [(_, only)] => Starts::read(session, &only.pidfile).await?,
                _ => Starts::default(),
            };
            let errors = LoggedError::parse(matches, |offset| starts.of_log_offset(from + offset));
            found.insert(name.clone(), errors);
        }
        Ok(found)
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
        Ok(ordeal_control::secrets::mask(&output).into_owned())
    }

    /// The last lines of each log of a node.
    pub async fn log_tail(&self, node: &Node, lines: usize) -> Result<Vec<String>> {
        let (mut all, lines) = (Vec::new(), lines.to_string());
        for (_, path) in self.daemons[&node.name].logs(&node.name) {
            let script = "[ ! -e \"$2\" ] || tail -c 65536 -- \"$2\" | tail -n \"$1\"";
            let call = Call::script(script, [&*lines, path]);
            let output = self.session(&node.name).run_with(call).await?;
            let text = ordeal_control::secrets::mask(&output.stdout);
            all.extend(text.lines().map(str::to_owned));
        }
        Ok(all)
    }

    /// The lines of each kernel's log about processes that it killed for lack of memory, within the
    /// last `since`, each with its age. Empty if the log cannot be read.
    pub async fn memory_kills(&self, since: Duration) -> BTreeMap<String, Vec<(Duration, String)>> {
        let script = "read -r up _ </proc/uptime
            dmesg 2>/dev/null | awk -F '[][]' -v now=\"$up\" -v ago=\"$1\" \
                '$2 + ago > now + 0 && tolower($0) ~ /out of memory.*killed process/ {print int(now - $2), $0}'";
        let mut found = BTreeMap::new();
        let is_shared = matches!(self.control.kind(), Kind::Lab | Kind::Services);
        let kernels = if is_shared { 1 } else { usize::MAX };
        for session in self.control.sessions().take(kernels) {
            let call = Call::script(script, [format!("{}", since.as_secs())]);
            let lines = session.attempt(call).await.map(|output| output.stdout);
            let lines = lines.unwrap_or_default();
            if !lines.is_empty() {
                let lines = lines.lines().filter_map(|line| line.split_once(' '));
                let lines = lines.map(|(age, line)| {
                    (
                        Duration::from_secs(age.parse().unwrap_or(0)),
                        line.to_owned(),
                    )
                });
                found.insert(session.name().to_owned(), lines.collect());
            }
        }
        found
    }

    /// Copies the logs of all nodes into a folder.
    pub async fn fetch_logs(&self, folder: &Path) -> Result<()> {
        std::fs::create_dir_all(folder)?;
        let fetches = self
            .logs()
            .into_iter()
            .map(|(name, session, path)| async move {
                // Only the end of the log, because logs can be huge.
                let call = Call::new(["tail", "-c", "4000000", "--", path]);
                let output = session.attempt(call).await?;
                let log = ordeal_control::secrets::mask(&output.stdout);
                std::fs::write(folder.join(format!("{name}.log")), log.as_bytes())?;
                Ok(())
            });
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
                let delete = async { Ok(session.run(["rm", "-f", "--", &file]).await?) };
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
        let call = Call::new(["head", "-c", "60000000", "--", &file]);
        Ok(self.session(&node.name).attempt(call).await?.stdout)
    }
}
