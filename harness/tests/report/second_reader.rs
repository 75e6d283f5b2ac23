//! Recomputes the figures and times of a run from its history. It shares no code with the report.

use std::collections::BTreeMap;

use serde_json::Value;

pub(crate) struct Operation {
    pub f: String,
    pub node: Option<String>,
    pub outcome: String,
    pub latency_ns: u64,
}

/// A fault that has taken effect.
pub(crate) struct Fault {
    pub kind: String,
    pub began_ns: u64,
    pub healed_ns: Option<u64>,
}

#[derive(Default)]
pub(crate) struct Recording {
    pub operations: Vec<Operation>,
    /// By their IDs.
    pub faults: BTreeMap<u64, Fault>,
    pub duration_ns: u64,
}

impl Recording {
    pub(crate) fn read(history: &str) -> Self {
        let mut recording = Recording::default();
        let mut open = BTreeMap::new();
        // A run that was killed can end within a line.
        let lines = history.lines().flat_map(serde_json::from_str::<Value>);
        for line in lines.filter(|it| it["time"].is_u64()) {
            recording.duration_ns = recording.duration_ns.max(time(&line));
            let Some(process) = line["process"].as_u64() else {
                recording.add_fault(&line);
                continue;
            };
            if line["type"] == "invoke" {
                open.insert(process, line);
            } else {
                recording.add_operation(&open.remove(&process).unwrap(), &line);
            }
        }

        for invocation in open.values() {
            recording.add_operation(invocation, invocation);
        }
        recording
    }

    fn add_operation(&mut self, invocation: &Value, end: &Value) {
        let node = end["node"].as_str().or(invocation["node"].as_str());
        self.operations.push(Operation {
            f: end["f"].as_str().unwrap().into(),
            node: node.map(str::to_owned),
            outcome: end["type"].as_str().unwrap().replace("invoke", "info"),
            latency_ns: time(end) - time(invocation),
        });
    }

    fn add_fault(&mut self, line: &Value) {
        let Some(id) = line["value"]["id"].as_u64() else {
            return;
        };
        match line["f"].as_str().unwrap().split_once('-') {
            Some(("start", kind)) => {
                let fault = Fault {
                    kind: kind.into(),
                    began_ns: line["value"]["began_ns"].as_u64().unwrap_or(time(line)),
                    healed_ns: None,
                };
                self.faults.insert(id, fault);
            }
            Some(("stop", _)) => self.faults.get_mut(&id).unwrap().healed_ns = Some(time(line)),
            _ => {}
        }
    }
}

fn time(line: &Value) -> u64 {
    line["time"].as_u64().unwrap()
}

/// The latency that this share of the successful operations did not exceed. None if there are none.
pub(crate) fn quantile_us(operations: &[&Operation], share: f64) -> Option<f64> {
    let successful = operations.iter().filter(|it| it.outcome == "ok");
    let mut latencies: Vec<u64> = successful.map(|it| it.latency_ns).collect();
    latencies.sort_unstable();
    let rank = (share * latencies.len() as f64).ceil() as usize;
    Some(latencies[rank.checked_sub(1)?] as f64 / 1e3)
}
