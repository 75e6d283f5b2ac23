//! Run folders as a real run leaves them, with outages, timeouts, overlapping faults and, if asked
//! for, a violation.

use std::fmt::Write as _;
use std::path::{Path, PathBuf};

use ordeal_checker::Options;
use ordeal_checker::history::{History, Op};
use ordeal_checker::models::{Model, list_append, register, total_queue};
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use serde_json::{Value, json};

const SECOND: u64 = 1_000_000_000;
const CLIENTS: u64 = 20;
const NODES: [&str; 5] = ["n1", "n2", "n3", "n4", "n5"];

/// The violation in the history.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Broken {
    Nothing,
    StaleRead,
    LostOrder,
    LostItem,
}

pub(crate) struct Plan {
    pub(crate) name: &'static str,
    pub(crate) seconds: u64,
    pub(crate) broken: Broken,
    pub(crate) coverage_met: bool,
    pub(crate) harness_ok: bool,
}

impl Plan {
    pub(crate) fn new(name: &'static str) -> Self {
        Self {
            name,
            seconds: 40,
            broken: Broken::Nothing,
            coverage_met: true,
            harness_ok: true,
        }
    }

    pub(crate) fn broken(name: &'static str, broken: Broken) -> Self {
        Self {
            broken,
            ..Self::new(name)
        }
    }

    /// Writes the folder and returns its path.
    pub(crate) fn write(&self) -> PathBuf {
        let folder = Path::new(env!("CARGO_TARGET_TMPDIR"))
            .join("report")
            .join(self.name);
        std::fs::create_dir_all(&folder).expect("the temporary folder can be made");
        let write = |name: &str, text: String| {
            std::fs::write(folder.join(name), text).expect("the temporary folder can be written");
        };
        let faults = faults(self.seconds);
        write("history.jsonl", history(self.seconds, &faults));
        write("gauges.jsonl", gauges(self.seconds));
        std::fs::create_dir_all(folder.join("logs")).expect("the folder is ours");
        write(
            "logs/n2.log",
            "2026-11-21T21:58:37.800Z won the election\n".into(),
        );
        write("results.json", self.results(&faults).to_string());
        write("run.json", run(self.seconds).to_string());
        write(
            "playbook.yaml",
            "name: quickstart\nsystem: raft-node\nseed: 42\n".into(),
        );
        folder
    }

    fn results(&self, faults: &[Value]) -> Value {
        let registers = held("linearizable registers", "register");
        let mut properties = match self.broken {
            Broken::Nothing => vec![registers],
            Broken::StaleRead => vec![stale_read()],
            Broken::LostOrder => vec![registers, lost_order()],
            Broken::LostItem => vec![registers, lost_item()],
        };
        properties.push(held("no acknowledged write is lost", "set"));
        let errors: &[&str] = if self.harness_ok {
            &[]
        } else {
            &["n3: cannot heal partition 2: ssh: connection refused; run `ordeal heal latest`"]
        };
        let valid = self.broken == Broken::Nothing;
        json!({
            "verdict": if valid { "valid" } else { "invalid" },
            "exit_code": u8::from(!valid),
            "figures": {},
            "properties": properties,
            "coverage": [
                {"name": "ok reads during faults", "wanted": 500, "got": 3_120, "met": true, "line": 31},
                {"name": "partitions installed", "wanted": 2, "got": if self.coverage_met { 2 } else { 1 },
                 "met": self.coverage_met, "line": 34},
            ],
            "harness": {"ok": self.harness_ok, "errors": errors},
            "faults": faults,
        })
    }
}

/// A stale read: 17 is read after 41 was written and read.
fn stale_read() -> Value {
    let op = |index: u64, ms: u64, process: u64, type_: &str, f: &str, value: Value, node: &str| {
        json!({"index": index, "time": 17 * SECOND + ms * 1_000_000, "process": process, "type": type_,
               "f": f, "key": "k3", "value": value, "node": node})
    };
    let counterexample = json!([
        op(8_801, 0, 4, "invoke", "write", json!(17), "n1"),
        op(8_803, 3, 4, "ok", "write", json!(17), "n1"),
        op(8_810, 401, 11, "invoke", "cas", json!([17, 29]), "n2"),
        op(8_811, 402, 7, "invoke", "write", json!(41), "n2"),
        op(8_815, 409, 7, "ok", "write", json!(41), "n2"),
        op(8_816, 1_409, 11, "info", "cas", json!([17, 29]), "n2"),
        op(8_820, 1_411, 2, "invoke", "read", Value::Null, "n3"),
        op(8_822, 1_413, 2, "ok", "read", json!(41), "n3"),
        op(8_824, 1_420, 9, "invoke", "read", Value::Null, "n5"),
        op(8_826, 1_421, 9, "ok", "read", json!(17), "n5"),
    ]);
    checked("linearizable registers", register::MODEL, counterexample)
}

/// A property with the checker's own report on some ops.
fn checked(name: &str, model: Model, ops: Value) -> Value {
    let ops: Vec<Op> = serde_json::from_value(ops).expect("ops");
    let report = ordeal_checker::check(&History::from_iter(ops), &Options::new(model));
    json!({"name": name, "verdict": report.verdict, "reason": report.reason, "report": report})
}

/// Twelve concurrent transactions, each of which read the append of the one before it.
fn lost_order() -> Value {
    const LENGTH: u64 = 12;
    let op = |index: u64| {
        let process = index % LENGTH;
        let (type_, read) = if index < LENGTH {
            ("invoke", Value::Null)
        } else {
            ("ok", json!([1]))
        };
        let steps = json!([
            ["r", format!("k{process}"), read],
            ["append", format!("k{}", (process + 1) % LENGTH), 1]
        ]);
        json!({"index": index, "time": 17 * SECOND + index * 1_000_000, "process": process,
               "type": type_, "f": "txn", "value": steps, "node": NODES[process as usize % 5]})
    };
    checked(
        "serializable appends",
        list_append::MODEL,
        (0..2 * LENGTH).map(op).collect(),
    )
}

/// An item that was acknowledged at 5 s, and missing from the queue at 30 s.
fn lost_item() -> Value {
    let op = |second: u64, process: u64, type_: &str, f: &str, value: Value| {
        json!({"index": second, "time": second * SECOND, "process": process, "type": type_,
                        "f": f, "value": value})
    };
    let ops = json!([
        op(4, 1, "invoke", "enqueue", json!(7)),
        op(5, 1, "ok", "enqueue", json!(7)),
        op(29, 2, "invoke", "drain", Value::Null),
        op(30, 2, "ok", "drain", json!([])),
    ]);
    checked("queue", total_queue::MODEL, ops)
}

/// A valid property.
fn held(name: &str, model: &str) -> Value {
    let figures = json!({"ops": 9_341, "keys": 10, "elapsed_ms": 18.7, "memory_bytes": 1 << 20});
    let report = json!({"verdict": "valid", "model": model, "figures": figures});
    json!({"name": name, "verdict": "valid", "reason": "", "report": report})
}

fn run(seconds: u64) -> Value {
    let host = |id: u64| json!({"name": format!("n{id}"), "address": format!("10.77.0.{id}")});
    json!({
        "name": "quickstart", "playbook": "playbooks/quickstart.yaml", "parameters": {}, "seed": 42,
        "started": "2026-11-21T21:58:12.749650227Z",
        "history_began": "2026-11-21T21:58:20Z", "clock_offsets_ms": {"n2": 0}, "planned_seconds": seconds,
        "system": {"name": "raft-node"}, "workload": ["register"],
        "parts": [{"kind": "register", "model": "register", "first": 0, "clients": 20, "all": 20}],
        "cluster": {"name": "lab", "hosts": (1..=5).map(host).collect::<Vec<_>>()},
        "versions": {"ordeal": "0.1.0", "kernel": "6.1.0-18-amd64"},
        "digests": {"ordeal-node": "sha256:5be1c9f0"},
        "phases": [
            {"name": "warm up", "start_ns": 0, "end_ns": 4 * SECOND},
            {"name": "ordeal", "start_ns": 4 * SECOND, "end_ns": (seconds - 6) * SECOND},
            {"name": "recovery", "start_ns": (seconds - 6) * SECOND, "end_ns": seconds * SECOND},
        ],
    })
}

/// A fault every four seconds, for three seconds each.
fn faults(seconds: u64) -> Vec<Value> {
    let kinds: [(&str, &[&str], &str); 5] = [
        ("kill", &["n2"], "n2 killed"),
        (
            "partition",
            &["n1", "n4"],
            "minority {n1, n4} cut off from {n2, n3, n5}",
        ),
        ("pause", &["n4"], "n4 paused"),
        ("partition", &NODES, "leader n5 cut off from n1, n2, n3, n4"),
        ("packet-delay", &NODES, "50 ms ± 20 ms on every link"),
    ];
    let starts = (5..seconds.saturating_sub(9)).step_by(4);
    let fault = |(position, start): (usize, u64)| {
        let (kind, targets, description) = kinds[position % kinds.len()];
        json!({"id": position, "kind": kind, "targets": targets, "description": description,
               "start_ns": start * SECOND, "end_ns": (start + 3) * SECOND,
               "grudge": if targets.len() == 5 && kind == "partition" { leader_alone() } else { json!({}) },
               "installed": true, "healed": true})
    };
    starts.enumerate().map(fault).collect()
}

/// Each node drops the packets of the other side: n5 is alone.
fn leader_alone() -> Value {
    json!({"n1": ["n5"], "n2": ["n5"], "n3": ["n5"], "n4": ["n5"], "n5": ["n1", "n2", "n3", "n4"]})
}

/// n5 leads until it is cut off at 17 s, and does not notice before 19 s. n2 leads from 17.8 s on.
fn gauges(seconds: u64) -> String {
    let mut lines = String::new();
    for ms in (0..seconds * 1000).step_by(200) {
        for node in NODES {
            let leader = match (node, ms) {
                ("n5", ..19_000) | (_, ..17_200) => Some("n5"),
                ("n5", ..20_200) | (_, ..17_800) => None,
                _ => Some("n2"),
            };
            let gauges = json!({"term": if leader == Some("n2") { 2 } else { 1 }});
            let status =
                json!({"time": ms * 1_000_000, "node": node, "leader": leader, "gauges": gauges});
            let _ = writeln!(lines, "{status}");
        }
    }
    lines
}

/// Closed-loop clients that are slower during faults, and time out in the first second of a
/// partition.
fn history(seconds: u64, faults: &[Value]) -> String {
    let mut random = ChaCha8Rng::seed_from_u64(42);
    let mut lines: Vec<(u64, Value)> = Vec::new();
    for client in 0..CLIENTS {
        let mut process = client;
        let mut now_ns = client * 1_000_000;
        while now_ns < seconds * SECOND {
            let under = |fault: &&Value| {
                (fault["start_ns"].as_u64()..fault["end_ns"].as_u64()).contains(&Some(now_ns))
            };
            let fault = faults.iter().find(under);
            let since = fault.map_or(0, |fault| now_ns - fault["start_ns"].as_u64().unwrap_or(0));
            let (type_, latency_us) = match fault.and_then(|fault| fault["kind"].as_str()) {
                Some("partition") if since < SECOND => ("info", 1_000_000),
                Some("kill") if since < SECOND / 2 => {
                    ("fail", random.random_range(300_000..700_000))
                }
                Some("packet-delay") => ("ok", random.random_range(80_000..220_000)),
                Some(_) => ("ok", random.random_range(1_500..12_000)),
                None => ("ok", random.random_range(700..3_500)),
            };
            let (f, value) = match random.random_range(0..10) {
                0..5 => ("read", Value::Null),
                5..9 => ("write", json!(lines.len())),
                _ => ("cas", json!([1, lines.len()])),
            };
            let key = format!("k{}", random.random_range(0..10));
            let op = |type_: &str, value: Value, error: Option<&str>| json!({"process": process, "type": type_, "f": f, "key": key, "value": value, "error": error, "node": NODES[client as usize % 5]});
            let end_ns = now_ns + latency_us * 1_000;
            lines.push((now_ns, op("invoke", value.clone(), None)));
            let error = match type_ {
                "info" => Some("timeout after 1 s"),
                "fail" => Some("connection refused"),
                _ => None,
            };
            lines.push((
                end_ns,
                op(type_, if f == "read" { json!(7) } else { value }, error),
            ));
            if type_ == "info" {
                process += CLIENTS;
            }
            now_ns = end_ns + random.random_range(100_000_000..300_000_000);
        }
    }
    lines.sort_by_key(|(time, _)| *time);
    let mut text = String::from("{\"ordeal\":\"history\",\"version\":1}\n");
    for (index, (time, mut op)) in lines.into_iter().enumerate() {
        op["index"] = json!(index);
        op["time"] = json!(time);
        let _ = writeln!(text, "{op}");
    }
    text
}
