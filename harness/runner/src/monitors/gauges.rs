//! Polls the nodes during a run: which leader each one knows, and gauges such as its term.
//!
//! `gauges.jsonl` has a line for each node and second, and for the polls before and after each change of
//! leader or term.
//! `results.json` has the first, last and highest value of each gauge.

use std::fs::File;
use std::io::Write;
use std::path::Path;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use ordeal_store::record::{Groups, NodeStatus};
use ordeal_store::verdict::{GaugeSeries, GaugeSummary};
use ordeal_system::{Node, Probes};

use super::lifecycle::{Monitor, stopped};
use crate::RunContext;
use crate::recorder::Recorder;

const POLL_INTERVAL: Duration = Duration::from_millis(250);
const RECORD_INTERVAL_NS: u64 = 1_000_000_000;

/// Polls the nodes. The result has the summaries of their gauges.
pub(crate) fn start(
    context: &RunContext<'_>,
    probes: &Arc<Probes>,
    recorder: &Arc<Recorder>,
) -> Monitor<GaugeSeries> {
    let poller = Poller {
        probes: Arc::clone(probes),
        recorder: Arc::clone(recorder),
        series: Mutex::default(),
        interval: if context.plan.is_frugal {
            Duration::from_nanos(RECORD_INTERVAL_NS)
        } else {
            POLL_INTERVAL
        },
    };
    let nodes = context.plan.system.nodes.clone();
    let file = context.folder.file("gauges.jsonl");
    Monitor::start(|stop| async move {
        tokio::select! {
            // Gauges only help to interpret a run, so it goes on without them.
            Err(error) = poller.run(&nodes, &file) => {
                tracing::warn!(%error, "cannot write gauges.jsonl");
            }
            () = stopped(stop) => {}
        }
        poller.series.into_inner().expect("no holder panics")
    })
}

struct Poller {
    probes: Arc<Probes>,
    recorder: Arc<Recorder>,
    series: Mutex<GaugeSeries>,
    interval: Duration,
}

impl Poller {
    async fn run(&self, nodes: &[Node], file: &Path) -> std::io::Result<()> {
        if !self.probes.has_status() {
            return Ok(());
        }
        let file = File::create(file)?;
        let polls = nodes.iter().map(|node| self.poll(node, &file));
        futures::future::try_join_all(polls).await.map(|_| ())
    }

    /// Polls a node until it is cancelled. A node that hangs does not delay the others.
    async fn poll(&self, node: &Node, mut file: &File) -> std::io::Result<()> {
        let mut tick = tokio::time::interval(self.interval);
        tick.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        let (mut last, mut skipped) = (None::<NodeStatus>, None);
        loop {
            tick.tick().await;
            let status = self.ask(node).await;
            let time = status.time;
            self.summarize(&status);
            let unchanged = last.as_ref().filter(|last| {
                (last.answered, &last.leader, last.groups)
                    == (status.answered, &status.leader, status.groups)
                    && last.gauges.get("term") == status.gauges.get("term")
            });
            if unchanged.is_some_and(|last| time - last.time < RECORD_INTERVAL_NS) {
                skipped = Some(status);
            } else {
                let before_change = skipped.take().filter(|_| unchanged.is_none());
                for status in before_change.iter().chain([&status]) {
                    let mut line = serde_json::to_vec(status)?;
                    line.push(b'\n');
                    file.write_all(&line)?;
                }
                last = Some(status);
            }
            // A node that is slow to answer is asked less often.
            let took_ns = self.recorder.now_ns() - time;
            let pause_ns = (10 * took_ns).min(RECORD_INTERVAL_NS.saturating_sub(took_ns));
            tokio::time::sleep(Duration::from_nanos(pause_ns)).await;
        }
    }

    async fn ask(&self, node: &Node) -> NodeStatus {
        let time = self.recorder.now_ns();
        let (gauges, leaders) =
            tokio::join!(self.probes.gauges(node), self.probes.leaders_known_to(node));
        let answered = gauges.is_ok() && leaders.is_ok();
        let leaders = leaders.unwrap_or_default();
        let led = leaders.iter().flatten().filter(|it| it.name == node.name);
        let (all, led) = (leaders.len(), led.count());
        NodeStatus {
            time,
            took_ns: Some(self.recorder.now_ns() - time),
            node: node.name.clone(),
            answered,
            leader: leaders.first().copied().flatten().map(|it| it.name.clone()),
            groups: (all > 1).then_some(Groups { all, led }),
            gauges: gauges.unwrap_or_default(),
        }
    }

    fn summarize(&self, status: &NodeStatus) {
        let mut series = self.series.lock().expect("no holder panics");
        for (name, &number) in &status.gauges {
            let nodes = series.entry(name.clone()).or_default();
            let summary = nodes.entry(status.node.clone()).or_insert(GaugeSummary {
                first: number,
                last: number,
                max: number,
            });
            summary.last = number;
            summary.max = summary.max.max(number);
        }
    }
}
