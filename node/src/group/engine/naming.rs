//! Replaces [`Lineage::FIRST`] with a random lineage, while the cluster keeps serving.
//!
//! The leader of group 0 runs a two-phase commit among the members of all groups:
//!
//! 1. Each member promises the lineage on its disk, and never promises another one. The member with
//!    the lowest ID is asked first, so that two leaders propose the same.
//! 2. Once all have promised it, they take it. A member that misses this step takes it when it sees
//!    it in a handshake.
//!
//! So nothing changes while a member is down or runs an older version, and a node that founds
//! another cluster later is refused: it has promised nothing.
//!
//! Limitation: a node that gets its first entries between the two steps, and is cut off before the
//! leader asks it, is refused too. It must join again with an empty disk.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Duration, Instant};

use raft::NodeId;
use tokio::task::JoinSet;

use super::Engine;
use crate::group::{Failure, PeerRequest, decode_response};
use crate::lineage::Lineage;
use crate::storage::{Identity, read_next_lineage, write_next_lineage};

/// Older answers do not count: another leader may have changed the members since.
const ROUND_TIMEOUT: Duration = Duration::from_secs(2);
/// An older node logs a warning for each request.
const PAUSE_MAX: Duration = Duration::from_secs(60);

#[derive(Debug)]
pub(super) struct Naming {
    promised: Option<Lineage>,
    /// True if connections are open on which the peers have announced [`Lineage::FIRST`].
    has_old_connections: bool,
    /// The members in the latest round, each with whether it was connected.
    members: BTreeSet<(NodeId, bool)>,
    /// The requests of that round that are still open.
    requests: JoinSet<Option<Lineage>>,
    answers: Vec<Option<Lineage>>,
    started: Instant,
    /// The time from `started` to the next round.
    pause: Duration,
}

impl Naming {
    pub(super) fn open(dir: &std::path::Path) -> Naming {
        Naming {
            promised: read_next_lineage(dir),
            has_old_connections: false,
            members: BTreeSet::new(),
            requests: JoinSet::new(),
            answers: Vec::new(),
            started: Instant::now(),
            pause: Duration::ZERO,
        }
    }

    /// Abandons the current round, and makes the next one due.
    pub(super) fn start_over(&mut self) {
        self.requests = JoinSet::new();
        self.answers.clear();
        self.pause = Duration::ZERO;
    }
}

impl Engine {
    /// The present lineage of a peer that has announced this one in its handshake.
    pub(super) fn present_lineage(&self, announced: Option<Lineage>) -> Option<Lineage> {
        match announced {
            Some(Lineage::FIRST) if self.naming.has_old_connections => self.identity.lineage,
            other => other,
        }
    }

    /// Returns the lineage that this node has, or has promised to take.
    pub(super) fn promise_lineage(&mut self, proposed: Lineage) -> Result<Lineage, Failure> {
        let own = self.identity.lineage.filter(|own| *own != Lineage::FIRST);
        if let Some(known) = own.or(self.naming.promised) {
            return Ok(known);
        }
        write_next_lineage(&self.config.data, Some(proposed))
            .map_err(|error| Failure::Refused(error.to_string()))?;
        self.naming.promised = Some(proposed);
        Ok(proposed)
    }

    /// Takes the promised lineage. Returns false if it is another one, or cannot be stored.
    pub(super) fn commit_lineage(&mut self, lineage: Lineage) -> bool {
        let is_named = self
            .identity
            .lineage
            .is_some_and(|own| own != Lineage::FIRST);
        if is_named || self.naming.promised != Some(lineage) {
            return false;
        }
        let identity = Identity {
            lineage: Some(lineage),
            ..self.identity.clone()
        };
        if let Err(error) = identity.write(&self.config.data) {
            if let Some(similar) = self.warnings.due("lineage") {
                tracing::warn!(similar, "cannot store the cluster's identity: {error}");
            }
            return false;
        }
        // A promise that stays on the disk is ignored.
        let _ = write_next_lineage(&self.config.data, None);
        tracing::info!(%lineage, "the members have agreed on the cluster's identity");
        self.identity = identity;
        self.naming.has_old_connections = true;
        self.transport.rename_lineage(lineage);
        true
    }

    /// Takes the next step, if there is one. Called at each tick.
    pub(super) fn advance_naming(&mut self) {
        if self.identity.lineage != Some(Lineage::FIRST) {
            return;
        }
        if let Some(promised) = self.naming.promised
            && self
                .transport
                .refused()
                .iter()
                .any(|(_, theirs)| *theirs == promised)
        {
            if self.commit_lineage(promised) {
                // Reconnects, so that the other members see it too.
                self.transport.set_lineage(promised);
            }
        } else if self.replicas[0].leads {
            self.coordinate_naming();
        } else {
            self.naming.members.clear();
        }
    }

    fn coordinate_naming(&mut self) {
        let ids: BTreeSet<NodeId> = self.addresses.all().into_keys().collect();
        let is_first = ids.first() == Some(&self.config.id);
        let peers: Vec<NodeId> = ids.into_iter().filter(|id| *id != self.config.id).collect();
        let members = peers
            .iter()
            .map(|id| (*id, self.transport.is_connected(*id)));
        let members = members.collect();
        if self.naming.members != members {
            self.naming.members = members;
            self.naming.start_over();
        }
        while let Some(answer) = self.naming.requests.try_join_next() {
            self.naming.answers.push(answer.ok().flatten());
        }
        if !self.naming.requests.is_empty() {
            return;
        }
        let answers = std::mem::take(&mut self.naming.answers);
        let Some(promised) = self.naming.promised else {
            let chosen = answers.first().copied().flatten();
            match chosen.or_else(|| is_first.then(Lineage::random)) {
                Some(chosen) if self.promise_lineage(chosen).is_ok() => self.naming.start_over(),
                Some(_) => {}
                None => {
                    self.prepare_when_due(peers.get(..1).unwrap_or_default(), Lineage::random());
                }
            }
            return;
        };
        let is_unanimous = answers == vec![Some(promised); peers.len()];
        if !is_unanimous || self.naming.started.elapsed() > ROUND_TIMEOUT {
            self.prepare_when_due(&peers, promised);
        } else if self.commit_lineage(promised) {
            self.ask_members(&peers, &PeerRequest::CommitLineage(promised));
        }
    }

    fn prepare_when_due(&mut self, peers: &[NodeId], lineage: Lineage) {
        if self.naming.started.elapsed() >= self.naming.pause {
            self.naming.started = Instant::now();
            self.naming.pause = (2 * self.naming.pause).clamp(ROUND_TIMEOUT, PAUSE_MAX);
            self.ask_members(peers, &PeerRequest::PrepareLineage(lineage));
        }
    }

    fn ask_members(&mut self, peers: &[NodeId], request: &PeerRequest) {
        for &peer in peers {
            let transport = Arc::clone(&self.transport);
            let request = request.encode(0);
            self.naming.requests.spawn(async move {
                let response = transport.request(peer, &request, ROUND_TIMEOUT).await;
                decode_response(&response.ok()?).ok()
            });
        }
    }
}
