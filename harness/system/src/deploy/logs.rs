//! Reads the logs and message traces of the nodes.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result, bail};
use futures::future::{join_all, try_join_all};
use ordeal_control::Call;
use ordeal_control::cluster::Kind;

use super::{Deployment, trace_file};
use crate::Node;

impl Deployment {
    /// Finds the first lines in each node's log that match one of these extended regular expressions,
    /// each joined with the line after it.
    pub async fn search_logs(&self, patterns: &[String]) -> Result<BTreeMap<String, Vec<String>>> {
        let script = "[ ! -e \"$2\" ] || LC_ALL=C grep -anE -m 50 -A 1 --no-group-separator -e \"$1\" -- \"$2\"";
        let patterns = patterns.join("\n");
        let mut found = BTreeMap::new();
        let searches = self.daemons.iter().map(|(node, daemon)| {
            self.session(node)
                .attempt(Call::script(script, [&patterns, &daemon.log]))
        });
        for ((node, daemon), output) in self.daemons.iter().zip(try_join_all(searches).await?) {
            if output.code.is_none_or(|code| code > 1) {
                bail!(
                    "cannot search {} on {node}: {}",
                    daemon.log,
                    output.stderr.trim()
                );
            }
            for line in output.stdout.lines() {
                let errors: &mut Vec<String> = found.entry(node.clone()).or_default();
                // After the line number, grep marks a match with `:` and the next line with `-`.
                let line = line.trim_start_matches(|c: char| c.is_ascii_digit());
                if let Some(error) = line.strip_prefix(':') {
                    errors.push(error.to_owned());
                } else if let Some(error) = errors.last_mut() {
                    error.push_str(&line.replacen('-', "\n", 1));
                }
            }
        }
        Ok(found)
    }

    /// The lines of each kernel's log about processes that it killed for lack of memory, within the
    /// last `since`. Empty if the log cannot be read.
    pub async fn memory_kills(&self, since: Duration) -> BTreeMap<String, Vec<String>> {
        let script = "read -r up _ </proc/uptime
            dmesg 2>/dev/null | awk -F '[][]' -v start=\"$up\" -v ago=\"$1\" \
                '$2 + ago > start + 0 && tolower($0) ~ /out of memory.*killed process/'";
        let mut found = BTreeMap::new();
        // The nodes of a lab share a kernel.
        let is_lab = self.control.kind() == Kind::Lab;
        let kernels = if is_lab { 1 } else { usize::MAX };
        for session in self.control.sessions().take(kernels) {
            let call = Call::script(script, [format!("{}", since.as_secs())]);
            let lines = session.attempt(call).await.map(|output| output.stdout);
            let lines = lines.unwrap_or_default();
            if !lines.is_empty() {
                let lines = lines.lines().map(str::to_owned);
                found.insert(session.name().to_owned(), lines.collect());
            }
        }
        found
    }

    /// Copies the logs of all nodes into a folder.
    pub async fn fetch_logs(&self, folder: &Path) -> Result<()> {
        std::fs::create_dir_all(folder)?;
        let fetches = self.daemons.iter().map(|(node, daemon)| async move {
            // Only the end of the log, because logs can be huge.
            let call = Call::new(["tail", "-c", "4000000", "--", &daemon.log]);
            let output = self.session(node).attempt(call).await?;
            let log = ordeal_control::secrets::mask(&output.stdout);
            std::fs::write(folder.join(format!("{node}.log")), log.as_bytes())?;
            Ok(())
        });
        join_all(fetches).await.into_iter().collect()
    }

    /// Removes old message traces, and makes the daemons write new ones when they start.
    pub async fn enable_traces(&mut self) -> Result<()> {
        let variable = self.system.definition.daemon.trace.as_ref();
        let variable = variable.context("the system file has no `daemon.trace`")?;
        self.traced = true;
        for (node, daemon) in &mut self.daemons {
            let file = trace_file(&self.system);
            self.control
                .host(node)
                .run(["rm", "-f", "--", &file])
                .await?;
            daemon.env.insert(variable.clone(), file);
        }
        Ok(())
    }

    /// The first 60 MB of a node's message trace. Empty if the daemon never ran.
    pub async fn fetch_trace(&self, node: &Node) -> Result<String> {
        let file = trace_file(&self.system);
        let call = Call::new(["head", "-c", "60000000", "--", &file]);
        Ok(self.session(&node.name).attempt(call).await?.stdout)
    }
}
