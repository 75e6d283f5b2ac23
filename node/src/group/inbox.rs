//! The queue between the transport and the engine.

use raft::{Body, Message, NodeId};
use tokio::sync::mpsc::{self, error::TrySendError};

use super::peer_request::{PeerRequest, encode_response};
use super::{GroupId, Groups};
use crate::encoding::copy_commands;
use crate::lineage::Lineage;
use crate::state_machine::{COMMANDS_VERSION, SHARED_LEN_MIN};
use crate::storage::Commits;
use crate::transport::{Receiver, Reply, Request, Response};

/// Capacity of the queue. Further messages are dropped, which Raft tolerates.
const QUEUE_LEN_MAX: usize = 1_024;

#[derive(Debug)]
pub(crate) enum Inbound {
    Messages {
        from: NodeId,
        lineage: Option<Lineage>,
        messages: Vec<(GroupId, Message)>,
    },
    Request {
        from: NodeId,
        request: Request,
        reply: Reply,
    },
    /// A long message from this peer is still arriving.
    Receiving { peer: NodeId },
    /// Messages to this peer were lost.
    Unreachable { peer: NodeId },
    /// The peer has restarted.
    Restarted { peer: NodeId },
}

/// The sending end, which the transport delivers to.
#[derive(Debug)]
pub(crate) struct Inbox {
    queue: mpsc::Sender<Inbound>,
    groups: Groups,
    incarnation: u64,
}

impl Inbox {
    pub(crate) fn new(groups: Groups, incarnation: u64) -> (Inbox, mpsc::Receiver<Inbound>) {
        let (queue, receiver) = mpsc::channel(QUEUE_LEN_MAX);
        let inbox = Inbox {
            queue,
            groups,
            incarnation,
        };
        (inbox, receiver)
    }

    /// Answers questions about incarnations from the groups' states: a node asks them before it
    /// starts its engine, so the engine of the receiver may not run yet either.
    fn answer(&self, from: NodeId, request: &Request) -> Option<Response> {
        let Request::Forward(body) = request else {
            return None;
        };
        match PeerRequest::decode(body).ok()?.1 {
            PeerRequest::IsWiped { incarnation } => {
                let mut groups = self.groups.iter();
                let wiped = groups.any(|group| group.has_other_incarnation(from, incarnation));
                // Read second, so that they include the removal after which a registration was forgotten.
                let commits: Commits = self
                    .groups
                    .iter()
                    .map(|group| *group.commit.read())
                    .collect();
                Some(encode_response(&Ok((wiped, commits))))
            }
            PeerRequest::GetIncarnation => {
                Some(encode_response(&Ok((self.incarnation, COMMANDS_VERSION))))
            }
            PeerRequest::Propose(_)
            | PeerRequest::Admin(_)
            | PeerRequest::PrepareLineage(_)
            | PeerRequest::CommitLineage(_) => None,
        }
    }

    fn put(&self, inbound: Inbound) {
        if self.queue.try_send(inbound).is_err() {
            metrics::counter!("ordeal_peer_batches_dropped_total").increment(1);
        }
    }
}

impl Receiver for Inbox {
    fn messages(
        &self,
        from: NodeId,
        lineage: Option<Lineage>,
        mut messages: Vec<(GroupId, Message)>,
    ) {
        for (_, message) in &mut messages {
            if let Body::Append { entries, .. } = &mut message.body {
                copy_commands(entries, SHARED_LEN_MIN);
            }
        }
        self.put(Inbound::Messages {
            from,
            lineage,
            messages,
        });
    }

    fn request(&self, from: NodeId, request: Request, reply: Reply) {
        match self.answer(from, &request) {
            Some(response) => reply.send(&response),
            None => self.put(Inbound::Request {
                from,
                request,
                reply,
            }),
        }
    }

    fn receiving(&self, from: NodeId) {
        self.put(Inbound::Receiving { peer: from });
    }

    fn connected(&self, peer: NodeId, restarted: bool) {
        if !restarted {
            return;
        }
        // Unlike a message, this must not be dropped.
        if let Err(TrySendError::Full(event)) = self.queue.try_send(Inbound::Restarted { peer }) {
            let queue = self.queue.clone();
            tokio::spawn(async move { queue.send(event).await });
        }
    }

    fn unreachable(&self, peer: NodeId) {
        self.put(Inbound::Unreachable { peer });
    }
}
