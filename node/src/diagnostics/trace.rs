//! The message trace (`--trace FILE`): one JSON line for each Raft message, role change and commit.
//!
//! Traffic between nodes is encrypted, so a packet capture cannot show the protocol. The trace has
//! terms and indexes, but no keys or values. Each line is written at once, to survive a kill.

use std::fs::File;
use std::io::Write as _;
use std::path::Path;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::UNIX_EPOCH;

use raft::{Body, ElectionStage, Entry, Message, NodeId, Position, RoleChange};
use serde_json::{Value, json};

/// Tracing stops when the file has this size.
const BYTES_MAX: u64 = 64 << 20;

static FILE: OnceLock<File> = OnceLock::new();
static BYTES: AtomicU64 = AtomicU64::new(0);

/// Appends to this file from now on.
pub(crate) fn start(path: &Path) -> std::io::Result<()> {
    let file = File::options().create(true).append(true).open(path)?;
    BYTES.store(file.metadata()?.len(), Ordering::Relaxed);
    FILE.set(file).expect("the trace is started once");
    Ok(())
}

pub(crate) fn sent(group: u32, to: NodeId, message: &Message) {
    write(group, || describe("to", to, message));
}

pub(crate) fn received(group: u32, from: NodeId, message: &Message) {
    write(group, || describe("from", from, message));
}

pub(crate) fn role_changed(group: u32, change: RoleChange) {
    let RoleChange { role, term, .. } = change;
    write(group, || {
        let line = json!({"kind": role.to_string(), "term": term});
        (line, format!("is {role} in term {term}"))
    });
}

pub(crate) fn committed(group: u32, entries: &[Entry]) {
    write(group, || {
        let text = format!("commits {}", range(entries));
        (json!({"kind": "commit"}), text)
    });
}

/// Writes a line if tracing is on. `event` returns its fields and its text.
fn write(group: u32, event: impl FnOnce() -> (Value, String)) {
    let Some(mut file) = FILE.get() else { return };
    if BYTES.load(Ordering::Relaxed) >= BYTES_MAX {
        return;
    }
    let (mut line, text) = event();
    line["time_us"] = json!(UNIX_EPOCH.elapsed().unwrap_or_default().as_micros() as u64);
    line["group"] = json!(group);
    line["text"] = json!(text);
    let line = format!("{line}\n");
    BYTES.fetch_add(line.len() as u64, Ordering::Relaxed);
    // A full disk ends the trace, not the node.
    let _ = file.write_all(line.as_bytes());
}

fn describe(direction: &str, peer: NodeId, message: &Message) -> (Value, String) {
    let (kind, body) = describe_body(&message.body);
    let text = format!("{body}; term {}", message.term);
    (json!({direction: peer, "kind": kind}), text)
}

/// The kind of a message, and its contents: a headline, then details after a semicolon.
fn describe_body(body: &Body) -> (&'static str, String) {
    let entry = |at: &Position| format!("entry {} of term {}", at.index, at.term);
    let vote = |stage: &ElectionStage| match stage {
        ElectionStage::PreVote => "pre-vote",
        ElectionStage::Vote => "vote",
    };
    match body {
        Body::VoteRequest {
            stage,
            last,
            forced,
        } => {
            let (vote, last) = (vote(stage), entry(last));
            let forced = if *forced {
                ", the leader asked for it"
            } else {
                ""
            };
            (
                "vote",
                format!("request {vote}; log ends at {last}{forced}"),
            )
        }
        Body::VoteReply { stage, granted } => {
            let answer = if *granted { "grant" } else { "refuse" };
            ("vote", format!("{answer} {}", vote(stage)))
        }
        Body::TimeoutNow => ("vote", "start an election".into()),
        Body::Append {
            previous,
            entries,
            commit,
        } => {
            let (entries, previous) = (range(entries), entry(previous));
            (
                "append",
                format!("append {entries}; after {previous}, commit index {commit}"),
            )
        }
        Body::Accepted { matched } => ("append", format!("stored up to {matched}")),
        Body::AcceptedUncounted { matched } => (
            "append",
            format!("stored up to {matched}; not counted after disk loss"),
        ),
        Body::Rejected { at, hint } => (
            "append",
            format!("logs differ at {at}; try {}", entry(hint)),
        ),
        Body::Snapshot { meta } => ("append", format!("snapshot up to {}", meta.index)),
        Body::Heartbeat {
            commit,
            round,
            sleep,
        } => {
            let sleep = if *sleep { ", go to sleep" } else { "" };
            (
                "heartbeat",
                format!("heartbeat; round {round}, commit index {commit}{sleep}"),
            )
        }
        Body::HeartbeatReply { round } => ("heartbeat", format!("heartbeat reply; round {round}")),
        Body::ReadRequest { request_id } => {
            ("read", format!("request read index; id {request_id}"))
        }
        Body::ReadReply {
            request_id,
            index,
            commit,
        } => (
            "read",
            format!("read at {index}; id {request_id}, commit index {commit}"),
        ),
    }
}

fn range(entries: &[Entry]) -> String {
    match entries {
        [] => "no entries".into(),
        [only] => format!("entry {}", only.index),
        [first, .., last] => format!("entries {}–{}", first.index, last.index),
    }
}
