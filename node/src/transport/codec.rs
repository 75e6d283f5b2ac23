//! Encoding of Raft messages, written by hand because they are most of the traffic between peers.
//!
//! A batch is a sequence of messages up to the end of the frame. Each is the group, a kind byte,
//! the term, and the fields as varints. So the heartbeats of a thousand groups take one frame with
//! about ten bytes for each, and an append is little longer than its commands.

use crate::encoding::{self, GroupId, Malformed, Reader, put_varint};
use raft::{Body, ElectionStage, Message, Position};

/// Message kinds. `HEARTBEAT_SLEEP` includes the value of a flag.
mod kind {
    pub(super) const VOTE_REQUEST: u8 = 1;
    pub(super) const VOTE_REPLY: u8 = 2;
    pub(super) const APPEND: u8 = 3;
    pub(super) const ACCEPTED: u8 = 4;
    pub(super) const REJECTED: u8 = 5;
    pub(super) const HEARTBEAT: u8 = 6;
    pub(super) const HEARTBEAT_SLEEP: u8 = 7;
    pub(super) const HEARTBEAT_REPLY: u8 = 8;
    pub(super) const SNAPSHOT: u8 = 9;
    pub(super) const TIMEOUT_NOW: u8 = 10;
    pub(super) const READ_REQUEST: u8 = 11;
    pub(super) const READ_REPLY: u8 = 12;
    pub(super) const ACCEPTED_UNCOUNTED: u8 = 13;
}

fn kind_of(body: &Body) -> u8 {
    match body {
        Body::VoteRequest { .. } => kind::VOTE_REQUEST,
        Body::VoteReply { .. } => kind::VOTE_REPLY,
        Body::Append { .. } => kind::APPEND,
        Body::Accepted { .. } => kind::ACCEPTED,
        Body::AcceptedUncounted { .. } => kind::ACCEPTED_UNCOUNTED,
        Body::Rejected { .. } => kind::REJECTED,
        Body::Heartbeat { sleep: false, .. } => kind::HEARTBEAT,
        Body::Heartbeat { sleep: true, .. } => kind::HEARTBEAT_SLEEP,
        Body::HeartbeatReply { .. } => kind::HEARTBEAT_REPLY,
        Body::Snapshot { .. } => kind::SNAPSHOT,
        Body::TimeoutNow => kind::TIMEOUT_NOW,
        Body::ReadRequest { .. } => kind::READ_REQUEST,
        Body::ReadReply { .. } => kind::READ_REPLY,
    }
}

/// Appends a message of a group.
pub(crate) fn put_message(out: &mut Vec<u8>, group: GroupId, message: &Message) {
    put_varint(out, u64::from(group));
    out.push(kind_of(&message.body));
    put_varint(out, message.term);
    match &message.body {
        Body::VoteRequest {
            stage,
            last,
            forced,
        } => {
            put_stage(out, *stage);
            put_position(out, *last);
            out.push(u8::from(*forced));
        }
        Body::VoteReply { stage, granted } => {
            put_stage(out, *stage);
            out.push(u8::from(*granted));
        }
        Body::Append {
            previous,
            entries,
            commit,
        } => {
            put_position(out, *previous);
            put_varint(out, *commit);
            encoding::put_entries(out, entries);
        }
        Body::Accepted { matched } | Body::AcceptedUncounted { matched } => {
            put_varint(out, *matched);
        }
        Body::Rejected { at, hint } => {
            put_varint(out, *at);
            put_position(out, *hint);
        }
        Body::Heartbeat {
            commit,
            round,
            sleep: _,
        } => {
            put_varint(out, *commit);
            put_varint(out, *round);
        }
        Body::HeartbeatReply { round } => put_varint(out, *round),
        Body::ReadRequest { request_id } => put_varint(out, *request_id),
        Body::Snapshot { meta } => encoding::put_snapshot_meta(out, meta),
        Body::TimeoutNow => {}
        Body::ReadReply {
            request_id,
            index,
            commit,
        } => {
            put_varint(out, *request_id);
            put_varint(out, *index);
            put_varint(out, *commit);
        }
    }
}

/// Reads a message. The commands of its entries share the reader's buffer.
pub(crate) fn message(reader: &mut Reader) -> Result<(GroupId, Message), Malformed> {
    let group = GroupId::try_from(reader.varint()?).map_err(|_| Malformed("group"))?;
    let kind = reader.byte()?;
    let term = reader.varint()?;
    let body = match kind {
        kind::VOTE_REQUEST => Body::VoteRequest {
            stage: stage(reader)?,
            last: position(reader)?,
            forced: reader.flag()?,
        },
        kind::VOTE_REPLY => Body::VoteReply {
            stage: stage(reader)?,
            granted: reader.flag()?,
        },
        kind::APPEND => Body::Append {
            previous: position(reader)?,
            commit: reader.varint()?,
            entries: encoding::entries(reader)?,
        },
        kind::ACCEPTED => Body::Accepted {
            matched: reader.varint()?,
        },
        kind::ACCEPTED_UNCOUNTED => Body::AcceptedUncounted {
            matched: reader.varint()?,
        },
        kind::REJECTED => Body::Rejected {
            at: reader.varint()?,
            hint: position(reader)?,
        },
        kind::HEARTBEAT | kind::HEARTBEAT_SLEEP => Body::Heartbeat {
            commit: reader.varint()?,
            round: reader.varint()?,
            sleep: kind == kind::HEARTBEAT_SLEEP,
        },
        kind::HEARTBEAT_REPLY => Body::HeartbeatReply {
            round: reader.varint()?,
        },
        kind::SNAPSHOT => Body::Snapshot {
            meta: Box::new(encoding::snapshot_meta(reader)?),
        },
        kind::TIMEOUT_NOW => Body::TimeoutNow,
        kind::READ_REQUEST => Body::ReadRequest {
            request_id: reader.varint()?,
        },
        kind::READ_REPLY => Body::ReadReply {
            request_id: reader.varint()?,
            index: reader.varint()?,
            commit: reader.varint()?,
        },
        _ => return Err(Malformed("message kind")),
    };
    Ok((group, Message { term, body }))
}

fn put_stage(out: &mut Vec<u8>, stage: ElectionStage) {
    out.push(match stage {
        ElectionStage::PreVote => 0,
        ElectionStage::Vote => 1,
    });
}

fn stage(reader: &mut Reader) -> Result<ElectionStage, Malformed> {
    Ok(if reader.flag()? {
        ElectionStage::Vote
    } else {
        ElectionStage::PreVote
    })
}

fn put_position(out: &mut Vec<u8>, position: Position) {
    put_varint(out, position.index);
    put_varint(out, position.term);
}

fn position(reader: &mut Reader) -> Result<Position, Malformed> {
    Ok(Position {
        index: reader.varint()?,
        term: reader.varint()?,
    })
}
