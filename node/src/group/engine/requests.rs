//! Requests of clients and peers to a group: passed on to its Raft state machine, or rejected.

use bytes::BytesMut;
use raft::{MembershipChange, NodeId, Position};

use super::Engine;
use crate::config::ReadMode;
use crate::group::peer_request::{PeerRequest, Waiter};
use crate::group::{
    AdminCommand, Checkpoint, ClientRequest, Failure, Forward, GroupId, GroupMembers, Reply,
    check_lineages,
};
use crate::state_machine::{Answer, Command};
use crate::transport;

impl Engine {
    /// Handles a request that a peer forwarded. It is not forwarded again.
    pub(super) fn peer_request(&mut self, peer: NodeId, body: &[u8], reply: transport::Reply) {
        match PeerRequest::decode(body) {
            Ok((group, _)) if group as usize >= self.replicas.len() => {
                tracing::warn!(peer, group, "request of a peer for an unknown group");
            }
            Ok((_, PeerRequest::Propose(command))) if Command::decode(&command).is_err() => {
                let error = "the command cannot be decoded".into();
                Waiter::<Answer>::Remote(reply).answer(Err(Failure::Refused(error)));
            }
            Ok((group, PeerRequest::Propose(command))) => {
                self.propose(group, command.into(), Waiter::Remote(reply));
            }
            Ok((group, PeerRequest::Admin(command))) => {
                self.admin(group, command, Waiter::Remote(reply));
            }
            Ok((_, PeerRequest::PrepareLineage(lineage))) => {
                Waiter::Remote(reply).answer(self.promise_lineage(lineage));
            }
            Ok((_, PeerRequest::CommitLineage(lineage))) => {
                Waiter::Remote(reply).answer(Ok(self.commit_lineage(lineage)));
            }
            // Answered by the inbox, which can do so before the engine runs.
            Ok((_, PeerRequest::IsWiped { .. } | PeerRequest::GetIncarnation)) => {}
            Err(error) => tracing::warn!(peer, %error, "cannot decode the request of a peer"),
        }
    }

    pub(super) fn request(&mut self, request: ClientRequest) {
        match request {
            ClientRequest::Propose {
                group,
                command,
                reply,
            } => self.propose(group, command, Waiter::Local(reply)),
            ClientRequest::Admin {
                group,
                command,
                reply,
            } => self.admin(group, command, Waiter::Local(reply)),
            ClientRequest::Read {
                group,
                mode,
                forward,
                reply,
            } => self.read(group, mode, forward, reply),
            ClientRequest::Status { reply } => drop(reply.send(self.status())),
            ClientRequest::Members { groups, reply } => {
                let replicas = groups.map(|group| &self.replicas[group as usize]);
                drop(reply.send(replicas.map(GroupMembers::of).collect()));
            }
            ClientRequest::Checkpoint { reply } => drop(reply.send(self.checkpoint())),
        }
    }

    fn checkpoint(&self) -> Option<Checkpoint> {
        let groups = self.replicas.iter().map(|replica| {
            let state = replica.shared.state.read().clone();
            Some((replica.raft.snapshot_meta(state.applied())?, state))
        });
        Some(Checkpoint {
            identity: self.identity.clone(),
            groups: groups.collect::<Option<_>>()?,
        })
    }

    fn propose(&mut self, group: GroupId, command: BytesMut, waiter: Waiter<Answer>) {
        let needs_space = || {
            !Command::decode(&command)
                .is_ok_and(|(_, command)| command.operation.helps_a_full_disk())
        };
        if self.is_disk_full() && needs_space() {
            waiter.answer(Err(Failure::DiskFull));
        } else if command.len() > self.wal.command_len_max() {
            let reason = "the command is too large for a log entry";
            waiter.answer(Err(Failure::Refused(reason.into())));
        } else if self.replicas[group as usize].proposals() >= self.config.limits.queue_max {
            waiter.answer(Err(Failure::Overloaded));
        } else if self
            .progress_bugs
            .refuses_proposals(&self.replicas[group as usize].raft)
        {
            waiter.answer(Err(Failure::Transferring));
        } else {
            self.touch(group).propose(command, waiter);
        }
    }

    fn read(&mut self, group: GroupId, mode: ReadMode, forward: Forward, reply: Reply<()>) {
        let replica = self.touch(group);
        if mode != ReadMode::Follower && forward == Forward::No && !replica.raft.is_leader() {
            let leader = replica.raft.leader();
            return drop(reply.send(Err(Failure::NotLeader { leader })));
        }
        replica.queue_read(mode == ReadMode::Lease, reply);
    }

    fn admin(&mut self, group: GroupId, command: AdminCommand, waiter: Waiter<u64>) {
        if let Err(failure) = self.check_admin(group, &command) {
            return waiter.answer(Err(failure));
        }
        let replica = self.touch(group);
        match command {
            AdminCommand::Change(change) => match replica.raft.change_membership(&change) {
                Ok((term, index)) => {
                    let span = replica.span();
                    tracing::info!(parent: &span, index, ?change, "membership change proposed");
                    replica.changes.push((Position { index, term }, waiter));
                }
                Err(refused) => waiter.answer(Err(refused.into())),
            },
            AdminCommand::Transfer(to) if replica.leader == Some(to) => waiter.answer(Ok(0)),
            AdminCommand::Transfer(to) => match replica.raft.transfer_leadership(to) {
                Ok(()) => {
                    replica.transfer = Some((to, waiter));
                    self.progress_bugs
                        .note_transfer(&self.replicas[group as usize].raft);
                }
                Err(refused) => waiter.answer(Err(refused.into())),
            },
            AdminCommand::Campaign => {
                replica.raft.campaign();
                waiter.answer(Ok(0));
            }
            AdminCommand::Snapshot => {
                let at = group as usize;
                self.snapshots.request(&self.replicas[at], waiter);
            }
        }
    }

    /// Refuses a command that Raft would accept, although it cannot succeed.
    fn check_admin(&self, group: GroupId, command: &AdminCommand) -> Result<(), Failure> {
        let raft = &self.replicas[group as usize].raft;
        match command {
            AdminCommand::Change(MembershipChange::Apply { changes, .. }) => {
                check_lineages(&self.transport, changes)
            }
            AdminCommand::Campaign if !raft.can_campaign() => Err(Failure::Refused(
                "this node cannot be elected: it is no voter, has lost its disk, or is catching up"
                    .into(),
            )),
            // Writes would be refused until the transfer times out.
            AdminCommand::Transfer(to) => {
                let peer = raft
                    .status()
                    .progress
                    .into_iter()
                    .find(|peer| peer.id == *to);
                if peer.is_some_and(|peer| !peer.active || !self.transport.is_connected(*to)) {
                    let reason = format!("node {to} does not respond to the leader");
                    return Err(Failure::Refused(reason));
                }
                Ok(())
            }
            _ => Ok(()),
        }
    }
}
