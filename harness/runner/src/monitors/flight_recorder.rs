//! The flight recorder: writes the messages between nodes to `messages.jsonl`.
//!
//! A system that can trace its own messages (`daemon.trace`) says what they mean. For any other
//! system, tcpdump on the lab's bridge records who sent how many bytes to whom.

use std::collections::{BTreeMap, HashMap};
use std::fs::File;
use std::process::Stdio;
use std::time::UNIX_EPOCH;

use anyhow::{Context as _, Result, bail};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use ordeal_control::cluster::{Kind, lab};
use ordeal_control::packages;
use ordeal_store::record::{Message, RunRecord};
use ordeal_system::{Deployment, Node};
use serde::Deserialize;
use tempfile::NamedTempFile;
use tokio::process::{Child, Command};

use crate::{Plan, RunContext};

const PACKETS_MAX: &str = "500000";

/// A capture filter that excludes TCP segments without data, such as acknowledgements.
const HAS_PAYLOAD: &str = "(udp or ip[2:2] - ((ip[0] & 15) << 2) - ((tcp[12] & 240) >> 2) > 0)";

#[derive(Debug)]
pub(crate) enum FlightRecorder {
    Off,
    Trace,
    Capture {
        tcpdump: Box<Child>,
        output: NamedTempFile,
    },
}

impl Plan {
    fn captures_packets(&self) -> bool {
        self.loaded.playbook.flight_recorder && !self.system.definition.has_trace()
    }

    /// Installs tcpdump if the run needs it. Call this before entering a lab, which has no network.
    pub fn prepare_flight_recorder(&self, kind: Kind) -> Result<()> {
        if !self.captures_packets() {
            return Ok(());
        }
        if kind != Kind::Lab {
            bail!(
                "cannot record messages: packets are captured in labs only; use `--on lab`, or add \
                 `daemon.trace` to the system file"
            );
        }
        let needed = BTreeMap::from([("tcpdump".to_owned(), "tcpdump".to_owned())]);
        match &packages::missing(&needed)[..] {
            [] => Ok(()),
            missing => packages::install(missing).map_err(anyhow::Error::msg),
        }
    }
}

impl FlightRecorder {
    /// Starts recording if the plan asks for it. Call this before the daemons start.
    pub(crate) async fn start(plan: &Plan, deployment: &mut Deployment) -> Result<Self> {
        if plan.captures_packets() {
            Self::capture(&plan.system.nodes).context("cannot start tcpdump")
        } else if plan.loaded.playbook.flight_recorder {
            deployment.enable_traces().await?;
            Ok(Self::Trace)
        } else {
            Ok(Self::Off)
        }
    }

    fn capture(nodes: &[Node]) -> Result<Self> {
        let addresses: Vec<&str> = nodes.iter().map(|node| node.address.as_str()).collect();
        let addresses = addresses.join(" or ");
        let output = NamedTempFile::new()?;
        // tcpdump must end even if the harness is killed. A change of user would cancel that.
        let tcpdump = Command::new("setpriv")
            .args(["--pdeathsig", "TERM", "tcpdump", "-Z", "root"])
            .args(["-ttnq", "--immediate-mode", "-s", "96"])
            .args(["-c", PACKETS_MAX, "-i", lab::BRIDGE])
            .arg(format!(
                "src host ({addresses}) and dst host ({addresses}) and {HAS_PAYLOAD}"
            ))
            .stdout(File::create(&output)?)
            .stderr(Stdio::piped())
            .kill_on_drop(true)
            .spawn()?;
        let tcpdump = Box::new(tcpdump);
        Ok(Self::Capture { tcpdump, output })
    }

    /// Stops recording and writes `messages.jsonl`, unless the run has no history.
    pub(crate) async fn finish(
        self,
        context: &RunContext<'_>,
        deployment: &Deployment,
        record: &RunRecord,
    ) -> Result<()> {
        let Some(began) = &record.history_began else {
            return Ok(());
        };
        let began = humantime::parse_rfc3339(began)?.duration_since(UNIX_EPOCH)?;
        let began_us = began.as_micros() as u64;
        let nodes = &context.plan.system.nodes;
        let messages = match self {
            Self::Off => return Ok(()),
            Self::Trace => {
                let mut lines = Vec::new();
                for node in nodes {
                    let offset_ms = record.clock_offset_ms(&node.name).unwrap_or(0.0);
                    let began_us = began_us.saturating_add_signed((offset_ms * 1e3) as i64);
                    let trace = deployment.fetch_trace(node).await?;
                    lines.extend(parse_trace(&trace, node, began_us));
                }
                pair(lines, nodes)
            }
            Self::Capture { tcpdump, output } => {
                stop(*tcpdump).await?;
                let packets = std::fs::read_to_string(output)?;
                let packets = packets.lines();
                packets
                    .filter_map(|line| parse_packet(line, nodes, began_us))
                    .collect()
            }
        };
        let mut text = String::new();
        for message in &messages {
            text += &serde_json::to_string(message)?;
            text.push('\n');
        }
        context.folder.write("messages.jsonl", &text)
    }
}

async fn stop(tcpdump: Child) -> Result<()> {
    if let Some(pid) = tcpdump.id() {
        kill(Pid::from_raw(pid.cast_signed()), Signal::SIGTERM)?;
    }
    let output = tcpdump.wait_with_output().await?;
    if !output.status.success() {
        let why = String::from_utf8_lossy(&output.stderr);
        bail!("cannot capture packets: {}", why.trim());
    }
    Ok(())
}

/// Parses `1700000000.000123 IP 10.77.0.1.40312 > 10.77.0.2.2380: tcp 29`.
fn parse_packet(line: &str, nodes: &[Node], began_us: u64) -> Option<Message> {
    let words: Vec<&str> = line.split(' ').collect();
    let [time, "IP", from, ">", to, .., bytes] = words[..] else {
        return None;
    };
    let endpoint = |word: &str| {
        let (address, port) = word.trim_end_matches(':').rsplit_once('.')?;
        let node = nodes.iter().find(|node| node.address == address)?;
        Some((node.name.clone(), port.parse::<u16>().ok()?))
    };
    let ((from, from_port), (to, to_port)) = (endpoint(from)?, endpoint(to)?);
    let time_us: u64 = time.replace('.', "").parse().ok()?;
    Some(Message {
        time: time_us.checked_sub(began_us)? * 1_000,
        node: from,
        to: Some(to),
        kind: "packet".into(),
        text: format!("{bytes} bytes; port {from_port} to {to_port}"),
        ..Message::default()
    })
}

/// A line of a node's trace. `to` and `from` are node ids; a line with neither is a local event.
#[derive(Debug, Deserialize)]
struct TraceLine {
    time_us: u64,
    to: Option<u64>,
    from: Option<u64>,
    #[serde(default)]
    group: u32,
    kind: String,
    text: String,
    term: Option<u64>,
}

/// The lines of a trace, with times relative to the start of the history. Of the lines before it,
/// only role changes are kept.
fn parse_trace<'a>(trace: &str, node: &'a Node, began_us: u64) -> Vec<(&'a Node, TraceLine)> {
    trace
        .lines()
        .filter_map(|line| serde_json::from_str::<TraceLine>(line).ok())
        .filter(|line| line.time_us >= began_us || line.term.is_some())
        .map(|mut line| {
            line.time_us = line.time_us.saturating_sub(began_us);
            (node, line)
        })
        .collect()
}

/// Pairs each receipt with the latest equal message that was sent before it. If clocks differ, there
/// may be none; then it takes the next one.
fn pair(mut lines: Vec<(&Node, TraceLine)>, nodes: &[Node]) -> Vec<Message> {
    // All sends come before the receipts.
    lines.sort_by_key(|(_, line)| (line.from.is_some(), line.time_us));
    let mut messages: Vec<Message> = Vec::new();
    let mut in_flight: HashMap<_, Vec<usize>> = HashMap::new();
    for (node, line) in &lines {
        let time = line.time_us.saturating_mul(1_000);
        if let Some(from) = line.from {
            let equal = in_flight
                .entry((from, node.id, line.group, &line.text))
                .or_default();
            if !equal.is_empty() {
                let earlier = equal.partition_point(|&sent| messages[sent].time <= time);
                messages[equal.remove(earlier.saturating_sub(1))].received = Some(time);
            }
            continue;
        }
        let receiver = nodes.iter().find(|node| Some(node.id) == line.to);
        match (line.to, receiver) {
            (Some(_), None) => continue,
            (Some(to), _) => {
                let equal = in_flight.entry((node.id, to, line.group, &line.text));
                equal.or_default().push(messages.len());
            }
            (None, _) => {}
        }
        messages.push(Message {
            time,
            node: node.name.clone(),
            to: receiver.map(|node| node.name.clone()),
            received: None,
            kind: line.kind.clone(),
            text: match line.group {
                0 => line.text.clone(),
                group => format!("group {group}: {}", line.text),
            },
            term: line.term.filter(|_| line.group == 0),
        });
    }
    messages
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_receipt_belongs_to_the_retry_and_not_to_the_lost_message() {
        let nodes = [1, 2].map(|id| Node::new(format!("n{id}"), id, String::new(), false));
        let sends = [5, 11, 20, 30]
            .map(|us| format!(r#"{{"time_us":{us},"to":2,"kind":"vote","text":"x"}}"#));
        let receipt = r#"{"time_us":21,"from":1,"kind":"vote","text":"x"}"#;
        let mut lines = parse_trace(receipt, &nodes[1], 10);
        lines.extend(parse_trace(&sends.join("\n"), &nodes[0], 10));
        let received: Vec<_> = pair(lines, &nodes).iter().map(|it| it.received).collect();
        assert_eq!(received, [None, Some(11_000), None]);
    }
}
