//! The faults of a run, as the report shows them.

use std::collections::{BTreeMap, BTreeSet};

use ordeal_store::verdict::{
    BY_HAND, FaultRecord, Grudge, Leadership, Outage, Resumed, Trigger, TurnOutcome,
};
use serde::{Deserialize, Serialize};

use super::operation::Line;
use crate::report::text::{clip, serialize_seconds};

const DESCRIPTION_BYTES_MAX: usize = 400;
const OTHER_LINES_MAX: usize = 500;

/// A row of the table of faults, and a bar on the timeline.
#[allow(clippy::struct_excessive_bools, reason = "they are independent")]
#[derive(Clone, Debug, Default, Serialize)]
pub(crate) struct FaultView {
    /// Counted from 1, in order of time.
    pub number: usize,
    pub kind: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub outage: Option<Outage>,
    pub targets: Vec<String>,
    pub description: String,
    /// See [`FaultRecord::action`].
    #[serde(skip)]
    pub(crate) action: String,
    /// For a fault with two stages: what the first one did. The second strikes when the fault is verified.
    #[serde(skip)]
    pub(crate) preparation: Option<String>,
    #[serde(skip)]
    pub(crate) losses: Vec<String>,
    #[serde(skip)]
    pub(crate) trigger: Option<Trigger>,
    #[serde(skip)]
    pub(crate) resumed: Option<Resumed>,
    /// Set if the leader went on claiming to lead beside its successor.
    #[serde(skip)]
    pub(crate) contest: Option<Leadership>,
    /// For a partition: which nodes drop whose packets, and which are left without a majority.
    pub grudge: Grudge,
    pub(crate) cut_off: BTreeSet<String>,
    #[serde(rename = "start", serialize_with = "serialize_seconds")]
    pub start_ns: u64,
    #[serde(rename = "end", serialize_with = "serialize_seconds")]
    pub end_ns: u64,
    /// The fault took effect at some time between its start and this one.
    #[serde(rename = "verified", serialize_with = "serialize_seconds")]
    pub(crate) verified_ns: u64,
    pub installed: bool,
    pub healed: bool,
    /// True if its installation failed in a way that leaves its effect unknown.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub may_have_acted: bool,
    /// True if it can destroy data that a node has synced.
    #[serde(skip)]
    pub(crate) harms_data: bool,
    /// True if it matters however short it is, unlike a pause or a fault of the network.
    #[serde(skip)]
    pub(crate) changes_state: bool,
}

impl FaultView {
    fn new(fault: &FaultRecord, log: &FaultLog) -> Self {
        let logged = log
            .by_id
            .get(&fault.id)
            .filter(|it| it.start_ns == fault.start_ns);
        let open_end_ns = if fault.is_effective() { u64::MAX } else { 0 };
        Self {
            kind: fault.kind.clone(),
            targets: fault.targets.clone(),
            description: fault.description(),
            action: fault.action.clone(),
            preparation: fault.settled.as_ref().and_then(|it| it.fault.preparation()),
            losses: fault.losses_in_words().collect(),
            trigger: fault.trigger.clone(),
            resumed: fault.resumed,
            contest: fault.contest().cloned(),
            grudge: fault.grudge.clone(),
            start_ns: fault.start_ns,
            end_ns: fault.end_ns.unwrap_or(open_end_ns),
            verified_ns: logged.map_or(fault.start_ns, |it| it.verified_ns),
            installed: fault.is_effective(),
            healed: fault.healed,
            may_have_acted: fault.outcome() == TurnOutcome::Uncertain,
            harms_data: !fault.strain().keeps_synced_data(),
            changes_state: fault.changes_state(),
            ..Self::default()
        }
    }

    /// Such a fault has no time, because the run's clock begins after the first start.
    pub(crate) fn is_in_first_start(&self) -> bool {
        self.healed && self.end_ns == 0
    }

    /// When it began to disturb the nodes.
    pub(crate) fn strike_ns(&self) -> u64 {
        match self.preparation {
            Some(_) => self.verified_ns.min(self.end_ns),
            None => self.start_ns,
        }
    }

    pub(crate) fn is_active(&self, at_ns: u64) -> bool {
        self.installed && (self.strike_ns()..=self.end_ns).contains(&at_ns)
    }

    pub(crate) fn affects(&self, node: &str) -> bool {
        self.targets.iter().any(|target| target == node)
    }
}

/// All faults in the order they began. A run that is live or was killed has no records yet, so its
/// faults come from the history.
pub(crate) fn views(records: &[FaultRecord], log: &FaultLog, run_end_ns: u64) -> Vec<FaultView> {
    let numbered = FaultRecord::as_numbered(records).into_iter();
    let mut faults: Vec<FaultView> = numbered.map(|it| FaultView::new(it, log)).collect();
    if records.is_empty() {
        faults.extend(log.by_id.values().cloned());
        faults.retain(|fault| fault.installed || fault.kind != BY_HAND);
        faults.sort_by_key(|fault| fault.start_ns);
    }
    for (fault, number) in faults.iter_mut().zip(1..) {
        fault.number = number;
        fault.outage = FaultRecord::outage_of(&fault.kind);
        fault.end_ns = fault.end_ns.min(run_end_ns).max(fault.start_ns);
        fault.description = clip(&fault.description, DESCRIPTION_BYTES_MAX);
    }
    faults
}

/// The faults according to the history.
#[derive(Debug, Default)]
pub(crate) struct FaultLog {
    by_id: BTreeMap<u64, FaultView>,
    /// The first lines that another nemesis has written, such as Jepsen's. They do not say which of them belong together.
    pub(crate) other_lines: Vec<NemesisLine>,
}

#[derive(Debug, Serialize)]
pub(crate) struct NemesisLine {
    #[serde(rename = "start", serialize_with = "serialize_seconds")]
    time_ns: u64,
    text: String,
}

/// The value of a `start-` or `stop-` line of the nemesis.
#[derive(Deserialize)]
struct Action {
    id: u64,
    #[serde(default)]
    targets: Vec<String>,
    #[serde(default)]
    description: String,
    #[serde(default)]
    grudge: Grudge,
    began_ns: Option<u64>,
    /// The time of an operator's command. Its line is written a little later.
    at_ns: Option<u64>,
    /// False if a command was refused, or a manual step was not carried out.
    installed: Option<bool>,
}

impl FaultLog {
    pub(crate) fn add(&mut self, line: &Line<'_>) {
        let Ok(action) = serde_json::from_str::<Action>(&line.value) else {
            if self.other_lines.len() < OTHER_LINES_MAX {
                let text = format!("nemesis: {} {}", line.f, line.value);
                self.other_lines.push(NemesisLine {
                    time_ns: line.time,
                    text: clip(text.trim_end(), DESCRIPTION_BYTES_MAX),
                });
            }
            return;
        };
        let time_ns = action.at_ns.unwrap_or(line.time);
        if let Some(kind) = line.f.strip_prefix("start-") {
            let fault = FaultView {
                kind: if kind == "by-hand" { BY_HAND } else { kind }.to_owned(),
                targets: action.targets,
                action: action.description.clone(),
                description: action.description,
                grudge: action.grudge,
                start_ns: action.began_ns.unwrap_or(time_ns),
                end_ns: u64::MAX,
                verified_ns: time_ns,
                installed: true,
                ..FaultView::default()
            };
            self.by_id.insert(action.id, fault);
        } else if let Some(fault) = self.by_id.get_mut(&action.id) {
            (fault.end_ns, fault.healed) = (time_ns, true);
            fault.installed = action.installed.unwrap_or(true);
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn an_unfinished_run_shows_manual_steps_and_operator_commands() {
        let mut log = FaultLog::default();
        for (time, f, value) in [
            (1, "start-manual", json!({"id": 0})),
            (4, "start-by-hand", json!({"id": 77, "at_ns": 2})),
            (5, "stop-by-hand", json!({"id": 77})),
            (6, "start-by-hand", json!({"id": 78})),
            (7, "stop-by-hand", json!({"id": 78, "installed": false})),
        ] {
            let line = json!({"time": time, "process": "nemesis", "type": "info", "f": f,
                              "value": value});
            log.add(&serde_json::from_str(&line.to_string()).unwrap());
        }
        let faults = views(&[], &log, 9);
        let shown: Vec<_> = faults
            .iter()
            .map(|it| (it.kind.as_str(), it.start_ns, it.end_ns, it.installed))
            .collect();
        assert_eq!(shown, [("manual", 1, 9, true), (BY_HAND, 2, 5, true)]);
    }

    #[test]
    fn the_page_gets_the_outage_that_a_fault_declares() {
        for (kind, outage) in [
            ("power-cut", Some("down")),
            ("restart", Some("restart")),
            ("pause", Some("paused")),
            (BY_HAND, None),
        ] {
            let mut record = FaultRecord::new(0, kind, 0);
            record.set_outcome(TurnOutcome::Effective);
            let shown = json!(views(&[record], &FaultLog::default(), 9));
            assert_eq!(shown[0]["outage"].as_str(), outage, "{kind}");
        }
    }

    #[test]
    fn a_fault_that_never_began_is_numbered_after_those_that_did() {
        let mut records = [("clock", 0), ("pause", 5), ("kill", 0)]
            .map(|(kind, start_ns)| FaultRecord::new(0, kind, start_ns));
        records[0].set_outcome(TurnOutcome::Skipped);
        let faults = views(&records, &FaultLog::default(), 9);
        let shown: Vec<_> = faults
            .iter()
            .map(|it| (it.number, it.kind.as_str()))
            .collect();
        assert_eq!(shown, [(1, "kill"), (2, "pause"), (3, "clock")]);
    }
}
