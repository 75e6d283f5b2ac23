//! Routes requests to the group that holds a key, and to that group's leader.

use std::ops::Range;
use std::sync::Arc;

use futures::future::{join_all, try_join_all};
use parking_lot::RwLock;
use raft::NodeId;
use serde::de::DeserializeOwned;
use tokio::sync::{mpsc, oneshot};
use tokio::time::timeout;

use crate::bugs::{Bug, Bugs};
use crate::config::{ReadMode, Timeouts};
use crate::group::{
    AddressBook, AdminCommand, Checkpoint, ClientRequest, Failure, Forward, GroupId, GroupMembers,
    Groups, NodeStatus, PeerRequest, Reply, decode_response,
};
use crate::state_machine::{Answer, Command, Operation, State};
use crate::transport::{RequestError, Transport};

#[derive(Debug)]
pub(crate) struct Router {
    pub(crate) id: NodeId,
    /// Identifies this node's data directory.
    pub(crate) incarnation: u64,
    pub(crate) requests: mpsc::Sender<ClientRequest>,
    pub(crate) groups: Groups,
    pub(crate) transport: Arc<Transport>,
    pub(crate) addresses: Arc<AddressBook>,
    pub(crate) timeouts: Timeouts,
    pub(crate) bugs: Bugs,
}

impl Router {
    pub(crate) fn groups(&self) -> Range<GroupId> {
        0..self.groups.len() as GroupId
    }

    /// The group that holds a key: CRC32C modulo the number of groups, which never changes.
    pub(crate) fn group_of(&self, key: &[u8]) -> GroupId {
        if self.groups.len() == 1 {
            0
        } else {
            crc32c::crc32c(key) % self.groups.len() as GroupId
        }
    }

    /// Does something in each of the groups, many at a time. Returns the results in their order.
    pub(crate) async fn in_each<F: Future>(
        &self,
        groups: impl IntoIterator<Item = GroupId>,
        action: impl Fn(GroupId) -> F,
    ) -> Vec<F::Output> {
        let groups: Vec<GroupId> = groups.into_iter().collect();
        let mut results = Vec::with_capacity(groups.len());
        for batch in groups.chunks(self.batch_len()) {
            let actions: Vec<F> = batch.iter().copied().map(&action).collect();
            results.extend(join_all(actions).await);
        }
        results
    }

    /// Like [`in_each`](Self::in_each), but stops at the first error.
    pub(crate) async fn try_in_each<T, E, F: Future<Output = Result<T, E>>>(
        &self,
        groups: Range<GroupId>,
        action: impl Fn(GroupId) -> F,
    ) -> Result<Vec<T>, E> {
        let groups: Vec<GroupId> = groups.collect();
        let mut results = Vec::with_capacity(groups.len());
        for batch in groups.chunks(self.batch_len()) {
            let actions: Vec<F> = batch.iter().copied().map(&action).collect();
            results.extend(try_join_all(actions).await?);
        }
        Ok(results)
    }

    /// The number of groups that one client's request concerns at a time. It leaves most of the
    /// engine's queue to other clients, and fits into the leader's queue of forwarded requests.
    fn batch_len(&self) -> usize {
        (self.requests.max_capacity() / 8).clamp(1, 128)
    }

    /// Proposes a command and waits until it is applied here or at the leader.
    pub(crate) async fn write(
        &self,
        group: GroupId,
        command: &Command,
        forward: Forward,
    ) -> Result<Answer, Failure> {
        let request = |reply| ClientRequest::Propose {
            group,
            command: command.encode(),
            reply,
        };
        let forwarded = || PeerRequest::Propose(command.encode().freeze());
        match self.submit(group, forward, request, forwarded).await {
            Err(Failure::Timeout) if self.bugs.has(Bug::FalseFailure) => Err(Failure::Overloaded),
            result => result,
        }
    }

    /// Submits a request to this node's engine, and to the leader if this node does not lead.
    async fn submit<T: DeserializeOwned>(
        &self,
        group: GroupId,
        forward: Forward,
        request: impl Fn(Reply<T>) -> ClientRequest,
        forwarded: impl Fn() -> PeerRequest,
    ) -> Result<T, Failure> {
        let result = async {
            loop {
                let (reply, result) = oneshot::channel();
                self.enqueue(request(reply))?;
                let leader = match result.await.unwrap_or(Err(Failure::Lost)) {
                    Err(Failure::NotLeader { leader }) if forward == Forward::ToLeader => {
                        leader.ok_or(Failure::NoLeader)?
                    }
                    result => return result,
                };
                // Boxed to keep the future of requests that need no forwarding small.
                if let Some(result) = Box::pin(self.forward_to(leader, group, &forwarded())).await {
                    return result;
                }
                // The request was not sent, so it is safe to send it to the next leader.
                let mut known = self.groups[group as usize].leader.subscribe();
                let next = known.wait_for(|id| id.is_some_and(|id| id != leader));
                Box::pin(timeout(self.timeouts.election, next))
                    .await
                    .map_err(|_| Failure::NoLeader)?
                    .expect("the groups outlive the router");
            }
        };
        timeout(self.timeouts.operation, result)
            .await
            .unwrap_or(Err(Failure::Timeout))
    }

    /// Forwards a request to the leader. Returns `None` if it was not sent. Once sent, the outcome
    /// is unknown until the response arrives. Stops waiting if the leader is replaced.
    async fn forward_to<T: DeserializeOwned>(
        &self,
        leader: NodeId,
        group: GroupId,
        request: &PeerRequest,
    ) -> Option<Result<T, Failure>> {
        let request = request.encode(group);
        tokio::select! {
            response = self.transport.request(leader, &request, self.timeouts.operation) => {
                match response {
                    Ok(response) => Some(decode_response(&response)),
                    Err(RequestError::NotSent) => None,
                    Err(RequestError::NoResponse) => Some(Err(Failure::Lost)),
                }
            }
            () = self.replaced(leader, group) => Some(Err(Failure::Lost)),
        }
    }

    /// Waits until another node has led the group for the grace period of its former leader.
    async fn replaced(&self, former: NodeId, group: GroupId) {
        let mut leader = self.groups[group as usize].leader.subscribe();
        let is_other = |id: &Option<NodeId>| id.is_some_and(|id| id != former);
        loop {
            let replaced = leader.wait_for(is_other).await;
            drop(replaced.expect("the groups outlive the router"));
            let reinstated = leader.wait_for(|id| !is_other(id));
            let grace = self.timeouts.former_leader_grace;
            if timeout(grace, reinstated).await.is_err() {
                return;
            }
        }
    }

    /// Waits until this node's state of the group is recent enough for the read mode.
    pub(crate) async fn read(
        &self,
        group: GroupId,
        mode: ReadMode,
        forward: Forward,
    ) -> Result<&RwLock<State>, Failure> {
        let state = &self.groups[group as usize].state;
        let too_early = self.bugs.has(Bug::ReadBeforeRecovery) && state.read().applied() == 0;
        if mode == ReadMode::Stale || too_early {
            return Ok(state);
        }
        let (reply, result) = oneshot::channel();
        self.enqueue(ClientRequest::Read {
            group,
            mode,
            forward,
            reply,
        })?;
        match timeout(self.timeouts.operation, result).await {
            Ok(Ok(result)) => result.map(|()| state),
            // A read has no effect, so its failure is always definite.
            Ok(Err(_)) => Err(Failure::Stopping),
            Err(_) => Err(Failure::NoLeader),
        }
    }

    /// Executes an administrative command. Returns the log index at which it took effect, or 0.
    pub(crate) async fn admin(
        &self,
        group: GroupId,
        command: AdminCommand,
        forward: Forward,
    ) -> Result<u64, Failure> {
        let request = |reply| ClientRequest::Admin {
            group,
            command: command.clone(),
            reply,
        };
        let forwarded = || PeerRequest::Admin(command.clone());
        self.submit(group, forward, request, forwarded).await
    }

    /// Registers the incarnation of a member's data directory. `readmit` replaces another one.
    pub(crate) async fn register(
        &self,
        group: GroupId,
        node: NodeId,
        incarnation: u64,
        readmit: bool,
    ) -> Result<Answer, Failure> {
        let command = Command {
            request_id: None,
            operation: Operation::Register {
                node,
                incarnation,
                readmit,
            },
        };
        self.write(group, &command, Forward::ToLeader).await
    }

    /// Readmits a member that lost its disk. It votes again once it has applied this.
    pub(crate) async fn readmit(&self, node: NodeId) -> Result<u64, Failure> {
        let incarnation = self.incarnation_of(node).await?;
        let register = |group| self.register(group, node, incarnation, true);
        let answers = self.try_in_each(self.groups(), register).await?;
        Ok(answers.last().map_or(0, |answer| answer.index))
    }

    /// Asks a member for the incarnation of its data directory.
    pub(crate) async fn incarnation_of(&self, node: NodeId) -> Result<u64, Failure> {
        if node == self.id {
            return Ok(self.incarnation);
        }
        let request = PeerRequest::GetIncarnation.encode(0);
        let response = self
            .transport
            .request(node, &request, self.timeouts.operation);
        match response.await {
            Ok(response) => decode_response(&response),
            Err(_) => Err(Failure::Refused(format!("node {node} is unreachable"))),
        }
    }

    pub(crate) async fn status(&self) -> Result<NodeStatus, Failure> {
        let (reply, status) = oneshot::channel();
        self.enqueue(ClientRequest::Status { reply })?;
        match timeout(self.timeouts.operation, status).await {
            Ok(Ok(status)) => Ok(status),
            _ => Err(Failure::Stopping),
        }
    }

    /// This node's view of the members of these groups, which may be stale.
    pub(crate) async fn members(
        &self,
        groups: Range<GroupId>,
    ) -> Result<Vec<GroupMembers>, Failure> {
        let (reply, members) = oneshot::channel();
        self.enqueue(ClientRequest::Members { groups, reply })?;
        match timeout(self.timeouts.operation, members).await {
            Ok(Ok(members)) => Ok(members),
            _ => Err(Failure::Stopping),
        }
    }

    /// A copy of the state with every write that was acknowledged before this call.
    pub(crate) async fn checkpoint(&self) -> Result<Checkpoint, Failure> {
        let read = |group| self.read(group, ReadMode::Follower, Forward::No);
        self.try_in_each(self.groups(), read).await?;
        let (reply, checkpoint) = oneshot::channel();
        self.enqueue(ClientRequest::Checkpoint { reply })?;
        let checkpoint = checkpoint.await.map_err(|_| Failure::Stopping)?;
        checkpoint
            .ok_or_else(|| Failure::Refused("the node is installing a snapshot; try again".into()))
    }

    /// The applied state of each group.
    pub(crate) fn states(&self) -> impl Iterator<Item = &RwLock<State>> {
        self.groups.iter().map(|group| &group.state)
    }

    fn enqueue(&self, request: ClientRequest) -> Result<(), Failure> {
        self.requests
            .try_send(request)
            .map_err(|error| match error {
                mpsc::error::TrySendError::Full(_) => Failure::Overloaded,
                mpsc::error::TrySendError::Closed(_) => Failure::Stopping,
            })
    }
}
