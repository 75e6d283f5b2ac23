//! Reads and follows the logs of nodes.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use futures::future::{join_all, select_all};
use ordeal_agent::requests::files::{Extent, ReadFile};
use ordeal_control::Session;
use ordeal_control::cluster::Host;

use crate::identity::{Identity, Standing};
use crate::job::{Event, Job};
use crate::plan::not_deployed;
use crate::target::hosts;

const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// The most that is read at once. A longer line is split.
const READ_BYTES_MAX: u64 = 4 << 20;

/// The log of a node, or of one of its roles.
struct Log<'a> {
    name: String,
    path: String,
    session: &'a Session,
    last_lines: String,
    /// The offset up to which it has been shown.
    offset: u64,
}

impl Log<'_> {
    /// The complete lines that have been added. A log that has shrunk was rotated, and is read from its start.
    async fn new_lines(&mut self) -> anyhow::Result<String> {
        if self.session.file_size(&self.path).await? < Some(self.offset) {
            self.offset = 0;
        }
        let request = ReadFile {
            path: self.path.clone().into(),
            extent: Extent::Range {
                offset: self.offset,
                bytes: READ_BYTES_MAX,
            },
        };
        let (_, mut bytes) = self.session.fetch(request).await?;
        match bytes.iter().rposition(|byte| *byte == b'\n') {
            Some(last) => bytes.truncate(last + 1),
            None if (bytes.len() as u64) < READ_BYTES_MAX => bytes.clear(),
            None => {}
        }
        self.offset += bytes.len() as u64;
        Ok(String::from_utf8_lossy(&bytes).into_owned())
    }
}

impl Job<'_> {
    /// The last lines of the nodes' logs.
    pub async fn logs(
        &self,
        nodes: &[String],
        lines: u32,
    ) -> anyhow::Result<BTreeMap<String, String>> {
        let logs = self.open_logs(nodes, lines).await?.into_iter();
        Ok(logs.map(|log| (log.name, log.last_lines)).collect())
    }

    /// Shows the last lines, and then each new one, with the name of its log, until `show` returns false. A host that
    /// fails is asked again.
    pub async fn follow_logs(
        &self,
        nodes: &[String],
        lines: u32,
        show: impl Fn(&str, &str) -> anyhow::Result<bool>,
    ) -> anyhow::Result<()> {
        let follow = async |mut log: Log<'_>| {
            let mut text = std::mem::take(&mut log.last_lines);
            let mut has_failed = false;
            loop {
                for line in text.lines() {
                    if !show(&log.name, line)? {
                        return Ok(());
                    }
                }
                tokio::time::sleep(POLL_INTERVAL).await;
                let read = log.new_lines().await;
                if let (Err(error), false) = (&read, has_failed) {
                    self.user
                        .tell(Event::Note(&format!("warning: {error:#}; trying again")));
                }
                has_failed = read.is_err();
                text = read.unwrap_or_default();
            }
        };
        let logs = self.open_logs(nodes, lines).await?.into_iter();
        select_all(logs.map(|log| Box::pin(follow(log)))).await.0
    }

    /// At least one log. Without names, a host that fails only gets a warning.
    async fn open_logs(&self, nodes: &[String], lines: u32) -> anyhow::Result<Vec<Log<'_>>> {
        let operator = self.operator;
        let mut chosen = hosts(operator.cluster, nodes)?;
        if chosen.is_empty() {
            chosen.extend(&operator.cluster.hosts);
        }
        let opened = join_all(chosen.iter().map(|host| self.open_logs_of(host, lines))).await;
        let is_optional = nodes.is_empty() && opened.iter().any(Result::is_ok);
        let mut logs = Vec::new();
        for (host, opened) in chosen.iter().zip(opened) {
            let Identity {
                standing, entry, ..
            } = operator.site.identity(&host.name);
            match opened {
                Ok(own) => logs.extend(own),
                Err(error) if !is_optional => return Err(error),
                Err(_)
                    if !entry.is_member
                        || matches!(standing, Standing::Blank | Standing::Unlisted) => {}
                Err(error) => self.user.tell(Event::Note(&format!("warning: {error:#}"))),
            }
        }
        ensure!(
            !logs.is_empty(),
            not_deployed(&operator.system.definition.name, "any host")
        );
        Ok(logs)
    }

    async fn open_logs_of(&self, host: &Host, lines: u32) -> anyhow::Result<Vec<Log<'_>>> {
        let session = self.operator.session(host)?;
        let mut logs = Vec::new();
        for (name, path) in self.operator.daemon(host).await?.logs(&host.name) {
            // In this order, a line that is written meanwhile is shown twice instead of never.
            let size = session.file_size(path).await?;
            let end = session
                .read_file(path, Extent::LastLines(lines as usize))
                .await?;
            let (offset, last_lines) = size
                .zip(end)
                .with_context(|| format!("{} has no {path}", host.name))?;
            logs.push(Log {
                name,
                path: path.to_owned(),
                session,
                last_lines,
                offset,
            });
        }
        Ok(logs)
    }
}
