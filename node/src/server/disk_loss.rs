//! Detects nodes that lost their disk, and keeps them from voting until an operator readmits them.
//!
//! A voter that lost its disk has forgotten its votes and the entries it acknowledged. If it kept
//! on voting, it could elect a leader that lacks committed entries. So every data directory has a
//! random *incarnation*, which the node registers in the replicated state of each group. A node
//! with a new data directory first asks its peers whether they have a different incarnation
//! registered for it. It asks the peers in its flags, and all that connect to it: these are the
//! present members. A founder needs answers from enough other founders to form a majority, without
//! which it could not win an election anyway. Any other node needs the answer of a peer that has data.
//!
//! It also waits for every peer that it can connect to. The others may have lost their
//! disks too, and would found an empty cluster that overwrites the last copy of the data.
//!
//! The cluster forgets the incarnation of a removed member, but a node that has missed the removal still counts on its vote. So the
//! peers also say what they have committed, which becomes the new node's [floor](raft::Raft::set_floor).
//!
//! Limitation: all peers that have the registration may be unreachable. This can only happen if
//! other nodes lost their disks or lag behind at the same time.

use std::collections::BTreeSet;
use std::ops::Range;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};

use raft::NodeId;
use tokio::task::JoinSet;

use crate::config::Config;
use crate::group::{GroupId, PeerRequest, decode_response};
use crate::router::Router;
use crate::state_machine::{Outcome, Refusal};
use crate::storage::{Commits, Floors, finish_rebuilding};
use crate::transport::{RequestError, Response, Transport};

/// How long to wait for unreachable peers if a majority has answered.
const ALL_PEERS_TIMEOUT: Duration = Duration::from_secs(1);
/// Pause between two warnings about peers that have not answered.
const WARNING_PAUSE: Duration = Duration::from_secs(10);
const RETRY_PAUSE: Duration = Duration::from_millis(50);
/// Grows from the start to the end of the range, since links may be slow.
const RESPONSE_TIMEOUT: Range<Duration> = Duration::from_millis(500)..Duration::from_secs(8);
/// Pause between two attempts to register. Short, because nobody would notice if the node lost its
/// disk before it is registered.
const REGISTRATION_PAUSE: Duration = Duration::from_millis(250);
/// Pause between two checks that the node is still registered.
const CHECK_PAUSE: Duration = Duration::from_secs(30);

/// Asks the peers whether this node lost an earlier data directory, and adds their commits to `floors`.
pub(crate) async fn is_wiped(
    transport: &Arc<Transport>,
    config: &Config,
    incarnation: u64,
    floors: &mut Floors,
) -> bool {
    let members = config.members.iter().map(|member| member.id);
    let listed: BTreeSet<NodeId> = members.filter(|id| *id != config.id).collect();
    // The listed peers that have not answered.
    let mut pending = listed.clone();
    // The peers that had data when they answered.
    let mut witnesses = BTreeSet::new();
    let started = Instant::now();
    let mut timeout = RESPONSE_TIMEOUT.start;
    let mut warned = started;
    loop {
        let with_data = transport.peers_with_data();
        let request = PeerRequest::IsWiped { incarnation }.encode(0);
        let mut responses = JoinSet::new();
        for peer in &pending | &(&with_data - &witnesses) {
            let (transport, request) = (Arc::clone(transport), request.clone());
            responses
                .spawn(async move { (peer, transport.request(peer, &request, timeout).await) });
        }
        let mut is_slow = false;
        while let Some(Ok((peer, response))) = responses.join_next().await {
            match response.map(|response| decode_answer(&response)) {
                Ok((true, _)) => return true,
                Ok((false, commits)) => {
                    floors.add(transport.lineage(peer), commits);
                    pending.remove(&peer);
                    witnesses.extend(with_data.get(&peer));
                }
                Err(error) => is_slow |= error == RequestError::NoResponse,
            }
        }
        let is_early = started.elapsed() < ALL_PEERS_TIMEOUT;
        let has_answers = if config.is_founder() {
            pending.len() <= listed.len() / 2
        } else {
            // The first member to connect may lag, so the others get time to connect too.
            witnesses
                .iter()
                .any(|peer| !is_early || listed.contains(peer))
        };
        let may_answer = |peer: &NodeId| is_early || !transport.is_unreachable(*peer);
        if has_answers && !pending.iter().any(may_answer) {
            return false;
        }
        if !pending.is_empty() && warned.elapsed() >= WARNING_PAUSE {
            warned = Instant::now();
            tracing::warn!(
                peers = ?pending,
                "the data directory is new; waiting for peers to say if this node had another one"
            );
        }
        if is_slow {
            timeout = (timeout * 2).min(RESPONSE_TIMEOUT.end);
        }
        tokio::time::sleep(RETRY_PAUSE).await;
    }
}

fn decode_answer(response: &Response) -> (bool, Commits) {
    let without_commits = |_| (decode_response(response).unwrap_or(false), Commits::new());
    decode_response(response).unwrap_or_else(without_commits)
}

/// Keeps this node's incarnation registered in every group for as long as the node runs. If
/// the data directory is `rebuilding`, replaces any other registered incarnation once.
pub(crate) async fn register(router: Arc<Router>, mut rebuilding: Option<PathBuf>) {
    let (id, incarnation) = (router.id, router.incarnation);
    let (mut warned, mut registered) = (false, false);
    loop {
        let states = router.groups().zip(router.states());
        let missing: Vec<GroupId> = states
            .filter(|(_, state)| state.read().incarnation(id) != Some(incarnation))
            .map(|(group, _)| group)
            .collect();
        let readmit = rebuilding.is_some();
        let register = |group| router.register(group, id, incarnation, readmit);
        for answer in router.in_each(missing.clone(), register).await {
            let wiped =
                answer.is_ok_and(|answer| answer.outcome == Outcome::Refused(Refusal::Wiped));
            if wiped && !std::mem::replace(&mut warned, true) {
                tracing::warn!(
                    "this node lost its disk; readmit it with POST /members to let it vote"
                );
            }
        }
        if missing.is_empty() && !std::mem::replace(&mut registered, true) {
            if let Some(Err(error)) = rebuilding.take().map(|dir| finish_rebuilding(&dir)) {
                tracing::warn!("{error}");
            }
            tracing::info!("data directory registered with the cluster");
        }
        let is_done = missing.is_empty() || warned;
        let pause = if is_done {
            CHECK_PAUSE
        } else {
            REGISTRATION_PAUSE
        };
        tokio::time::sleep(pause).await;
    }
}
