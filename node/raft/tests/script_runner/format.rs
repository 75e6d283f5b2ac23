//! Formats entries, messages and nodes for the output of a script.

use std::collections::BTreeSet;

use raft::{
    Body, Configuration, ElectionStage, Entry, NodeId, Payload, Position, ReplicationState, Status,
};

use super::InFlight;

/// `INDEX@TERM CONTENTS`
fn entry(entry: &Entry) -> String {
    let payload = match &entry.payload {
        Payload::Empty => "-".to_owned(),
        Payload::Command(bytes) => String::from_utf8_lossy(bytes).into_owned(),
        Payload::Configuration(members) => configuration(members),
    };
    format!("{} {payload}", position(entry.position()))
}

fn position(position: Position) -> String {
    format!("{}@{}", position.index, position.term)
}

pub(super) fn entries(entries: &[Entry]) -> String {
    let entries: Vec<String> = entries.iter().map(entry).collect();
    entries.join(", ")
}

fn nodes(ids: &BTreeSet<NodeId>) -> String {
    let ids: Vec<String> = ids.iter().map(ToString::to_string).collect();
    ids.join(" ")
}

fn configuration(configuration: &Configuration) -> String {
    let mut parts = vec![nodes(&configuration.voters)];
    for (label, ids) in [
        ("outgoing", &configuration.outgoing),
        ("learners", &configuration.learners),
        ("next learners", &configuration.learners_next),
        ("joining", &configuration.joining),
    ] {
        if !ids.is_empty() {
            parts.push(format!("{label} {}", nodes(ids)));
        }
    }
    format!("[{}]", parts.join(", "))
}

/// The name of a message, as used by the filter `kind=`.
pub(super) fn kind(body: &Body) -> &'static str {
    match body {
        Body::VoteRequest { stage, .. } => match stage {
            ElectionStage::PreVote => "PreVoteRequest",
            ElectionStage::Vote => "VoteRequest",
        },
        Body::VoteReply { stage, .. } => match stage {
            ElectionStage::PreVote => "PreVoteReply",
            ElectionStage::Vote => "VoteReply",
        },
        Body::Append { .. } => "Append",
        Body::Accepted { .. } => "Accepted",
        Body::AcceptedUncounted { .. } => "AcceptedUncounted",
        Body::Rejected { .. } => "Rejected",
        Body::Heartbeat { .. } => "Heartbeat",
        Body::HeartbeatReply { .. } => "HeartbeatReply",
        Body::Snapshot { .. } => "Snapshot",
        Body::TimeoutNow => "TimeoutNow",
        Body::ReadRequest { .. } => "ReadRequest",
        Body::ReadReply { .. } => "ReadReply",
    }
}

pub(super) fn in_flight(InFlight { from, to, message }: &InFlight) -> String {
    let details = match &message.body {
        Body::VoteRequest { last, forced, .. } => {
            let forced = if *forced { " forced" } else { "" };
            format!(" last {}{forced}", position(*last))
        }
        Body::VoteReply { granted, .. } => if *granted { " yes" } else { " no" }.to_owned(),
        Body::Append {
            previous,
            entries: new,
            commit,
        } => format!(
            " after {} [{}] commit {commit}",
            position(*previous),
            entries(new)
        ),
        Body::Accepted { matched } | Body::AcceptedUncounted { matched } => {
            format!(" matched {matched}")
        }
        Body::Rejected { at, hint } => format!(" at {at} hint {}", position(*hint)),
        Body::Heartbeat {
            commit,
            round,
            sleep,
        } => {
            let sleep = if *sleep { " sleep" } else { "" };
            format!(" round {round} commit {commit}{sleep}")
        }
        Body::HeartbeatReply { round } => format!(" round {round}"),
        Body::Snapshot { meta } => {
            let members = configuration(&meta.configuration);
            format!(" {}@{} {members}", meta.index, meta.term)
        }
        Body::ReadReply { index, commit, .. } => format!(" index {index} commit {commit}"),
        Body::TimeoutNow | Body::ReadRequest { .. } => String::new(),
    };
    let (kind, term) = (kind(&message.body), message.term);
    format!("n{from} → n{to} {kind} term {term}{details}")
}

pub(super) fn status(status: &Status) -> String {
    let mut parts = vec![format!(
        "n{} {} term {}",
        status.id, status.role, status.term
    )];
    if let Some(leader) = status.leader.filter(|leader| *leader != status.id) {
        parts.push(format!("of n{leader}"));
    }
    parts.push(format!(
        "last {} commit {} applied {}",
        status.last, status.commit, status.applied
    ));
    if status.first > 1 {
        parts.push(format!("first {}", status.first));
    }
    if status.asleep {
        parts.push("asleep".to_owned());
    }
    parts.push(configuration(&status.configuration));
    for peer in &status.progress {
        let state = match peer.state {
            ReplicationState::Probe => "probe",
            ReplicationState::Replicate => "replicate",
            ReplicationState::Snapshot => "snapshot",
        };
        let (id, matched, next) = (peer.id, peer.matched, peer.next);
        parts.push(format!("| n{id} {state} {matched} next {next}"));
    }
    parts.join(" ")
}
