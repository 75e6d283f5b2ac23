//! Polls the nodes during a run: which leader each one knows, and gauges such as its term.
//!
//! `gauges.jsonl` has a line for each node and second, and for the polls before and after each change of
//! leader or term.
//! `groups.jsonl` has a line for each change of the groups, if the system file describes them.
//! `results.json` has the first, last and highest value of each gauge.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use ordeal_store::record::{Groups, NodeStatus};
use ordeal_store::verdict::{Gap, GaugeSeries, GaugeSummary};
use ordeal_system::{Group, GroupView, Layout, Node, Probes};

use super::advances::Advances;
use super::lifecycle::{Monitor, stopped};
use crate::recorder::Recorder;
use crate::tally::Tally;
use crate::{Deployed, RunContext};

const POLL_INTERVAL: Duration = Duration::from_millis(250);
const RECORD_INTERVAL_NS: u64 = 1_000_000_000;

/// What the nodes have reported.
#[derive(Default)]
pub(crate) struct Polled {
    pub(crate) gauges: GaugeSeries,
    pub(crate) advances: Advances,
    /// The groups from each time on. The last are repeated with the time at which the polling ended.
    pub(crate) layouts: Vec<(u64, Layout)>,
    /// Set if the polling has ended early.
    pub(crate) gap: Option<Gap>,
    /// The latest view of each node that answers, by its name.
    views: BTreeMap<String, GroupView>,
}

pub(crate) fn start(
    context: &RunContext<'_>,
    deployed: &Deployed,
    recorder: &Arc<Recorder>,
) -> Monitor<Polled> {
    let has_groups = context.plan.system.definition.groups.is_some();
    let poller = Poller {
        probes: Arc::clone(&deployed.probes),
        tally: Arc::clone(&deployed.tally),
        recorder: Arc::clone(recorder),
        groups_file: has_groups.then(|| context.folder.file("groups.jsonl")),
        polled: Mutex::default(),
        interval: if context.plan.is_frugal {
            Duration::from_nanos(RECORD_INTERVAL_NS)
        } else {
            POLL_INTERVAL
        },
    };
    let nodes = context.plan.system.nodes.clone();
    let file = context.folder.file("gauges.jsonl");
    // Gauges only help to interpret a run, but stalls are judged by the groups that are polled with them.
    let needed_by = crate::gaps::promise_of(context.plan).filter(|_| has_groups);
    Monitor::start(|stop| async move {
        let gap = tokio::select! {
            Err(error) = poller.run(&nodes, &file) => {
                Some(crate::gaps::of_file("gauges.jsonl", &error).needed_by(needed_by))
            }
            () = stopped(stop) => None,
        };
        let mut reported = poller.polled.into_inner().expect("no holder panics");
        if let Some((_, last)) = reported.layouts.last() {
            reported
                .layouts
                .push((poller.recorder.now_ns(), last.clone()));
        }
        Polled { gap, ..reported }
    })
}

struct Poller {
    probes: Arc<Probes>,
    recorder: Arc<Recorder>,
    tally: Arc<Tally>,
    groups_file: Option<PathBuf>,
    polled: Mutex<Polled>,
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
            let status = self.ask(node).await?;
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

    async fn ask(&self, node: &Node) -> std::io::Result<NodeStatus> {
        let time = self.recorder.now_ns();
        let (gauges, groups) =
            tokio::join!(self.probes.gauges(node), self.probes.groups_known_to(node));
        let answered = gauges.is_ok() && groups.is_ok();
        let groups = groups.unwrap_or_default();
        let own = groups
            .iter()
            .filter(|it| it.has_node(&node.name))
            .collect::<Vec<_>>();
        let led = own
            .iter()
            .filter(|it| it.leader.as_ref() == Some(&node.name));
        let (all, led) = (own.len(), led.count());
        let status = NodeStatus {
            time,
            took_ns: Some(self.recorder.now_ns() - time),
            node: node.name.clone(),
            answered,
            leader: own.first().and_then(|it| it.leader.clone()),
            groups: (all > 1).then_some(Groups { all, led }),
            gauges: gauges.unwrap_or_default(),
        };
        self.note_view(node, groups)?;
        Ok(status)
    }

    /// Merges the view of a node with the others. While no node answers, the groups stay as they were.
    fn note_view(&self, node: &Node, groups: Vec<Group>) -> std::io::Result<()> {
        let mut polled = self.polled.lock().expect("no holder panics");
        let view = (node.name.clone(), groups);
        if polled.views.get(&node.name) == Some(&view) {
            return Ok(());
        }
        polled.views.insert(node.name.clone(), view);
        let layout = self.probes.merge(polled.views.values());
        let last = polled.layouts.last();
        if layout.groups.is_empty() || last.is_some_and(|it| it.1.groups == layout.groups) {
            return Ok(());
        }
        let time = self.recorder.now_ns();
        let line = serde_json::json!({"time": time, "groups": layout.groups});
        self.tally.set_layout(layout.clone());
        polled.layouts.push((time, layout));
        let Some(path) = &self.groups_file else {
            return Ok(());
        };
        let mut file = File::options().create(true).append(true).open(path)?;
        file.write_all(format!("{line}\n").as_bytes())
    }

    fn summarize(&self, status: &NodeStatus) {
        let mut polled = self.polled.lock().expect("no holder panics");
        polled.advances.note(status);

        let series = &mut polled.gauges;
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
