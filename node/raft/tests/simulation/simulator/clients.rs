//! Clients, each of which executes one operation at a time, and the history of their operations.

use std::collections::HashMap;

use raft::{Index, NodeId, ReadMode, Refused};
use rand::RngExt;

use super::cluster::Cluster;
use super::event::{Attempt, Event, Input};
use super::network::pick;
use super::state_machine::{Action, Command, Request, Response};

const TIMEOUT_US: u64 = 800_000;
/// Maximum number of attempts of a request in a session.
const ATTEMPTS_MAX: u32 = 4;
const KEYS: u8 = 3;

/// An operation in progress.
#[derive(Clone, Debug)]
pub(crate) struct Operation {
    client: usize,
    key: u8,
    action: Action,
    /// For a read that writes no log entry.
    read_mode: Option<ClientReadMode>,
    /// For an operation in a session, which may be sent again.
    request: Option<Request>,
    /// The id of the last attempt, and the number of attempts.
    attempt: u64,
    attempts: u32,
    /// An earlier attempt may have taken effect.
    uncertain: bool,
    /// The last index at which any operation had finished when this one started.
    started_after: Index,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ClientReadMode {
    Linearizable(ReadMode),
    /// Returns whatever the node has applied, without asking `raft`.
    Stale,
}

const READ_MODES: [ClientReadMode; 3] = [
    ClientReadMode::Linearizable(ReadMode::Index),
    ClientReadMode::Linearizable(ReadMode::Lease),
    ClientReadMode::Stale,
];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Outcome {
    /// Succeeded. Contains the previous value of the register.
    Ok(Option<u64>),
    /// A compare-and-set found another value.
    Mismatch,
    /// Did not take effect and never will.
    Failed,
    Unknown,
}

/// An operation in the history.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Record {
    /// A client continues as a new process after an unknown outcome.
    pub(crate) process: usize,
    pub(crate) key: u8,
    pub(crate) action: Action,
    /// A read that may return an old value.
    pub(crate) stale: bool,
    pub(crate) outcome: Outcome,
    /// Logical times: they order the starts and ends of all operations.
    pub(crate) started_at: u64,
    pub(crate) ended_at: Option<u64>,
}

#[derive(Debug)]
pub(crate) struct Clients {
    pub(crate) history: Vec<Record>,
    /// The operations in progress by id, which is their position in the history, counted from 1.
    operations: HashMap<u64, Operation>,
    /// The current process of each client.
    processes: Vec<usize>,
    next_attempt: u64,
    last_value: u64,
    next_process: usize,
    logical_time: u64,
    /// The leader that a node named last.
    leader: Option<NodeId>,
}

impl Clients {
    pub(crate) fn new(count: usize) -> Clients {
        Clients {
            history: Vec::new(),
            operations: HashMap::new(),
            processes: (0..count).collect(),
            next_attempt: 1,
            last_value: 1,
            next_process: count,
            logical_time: 0,
            leader: None,
        }
    }

    fn tick(&mut self) -> u64 {
        self.logical_time += 1;
        self.logical_time
    }

    fn unique_value(&mut self) -> u64 {
        self.last_value += 1;
        self.last_value
    }

    /// The number of operations that took effect.
    pub(crate) fn succeeded(&self) -> usize {
        let outcomes = self.history.iter().map(|record| record.outcome);
        outcomes
            .filter(|it| matches!(it, Outcome::Ok(_) | Outcome::Mismatch))
            .count()
    }
}

impl Cluster {
    /// Starts a random operation. The client's previous one has ended.
    pub(crate) fn start_operation(&mut self, client: usize) {
        let key = self.rng.random_range(0..KEYS);
        let (action, read_mode) = match self.rng.random_range(0..10) {
            0..4 => (Action::Write(self.clients.unique_value()), None),
            4 => (self.random_cas(key), None),
            5 => (Action::Read, None),
            _ => (Action::Read, Some(*pick(&mut self.rng, &READ_MODES))),
        };
        let clients = &mut self.clients;
        let id = clients.history.len() as u64 + 1;
        let started_at = clients.tick();
        clients.history.push(Record {
            process: clients.processes[client],
            key,
            action,
            stale: read_mode == Some(ClientReadMode::Stale),
            outcome: Outcome::Unknown,
            started_at,
            ended_at: None,
        });
        // Each process is a session.
        let in_session = read_mode.is_none() && self.rng.random_range(0..2) == 0;
        let session = clients.processes[client] as u64 + 1;
        let operation = Operation {
            client,
            key,
            action,
            read_mode,
            request: in_session.then_some((session, id)),
            attempt: 0,
            attempts: 0,
            uncertain: false,
            started_after: self.invariants.last_finished,
        };
        clients.operations.insert(id, operation);
        self.send_operation(id);
    }

    /// A compare-and-set that succeeds on at least one node, if any has a value.
    fn random_cas(&mut self, key: u8) -> Action {
        let processes = self.hosts.values().filter_map(|host| host.process.as_ref());
        let values: Vec<u64> = processes
            .filter_map(|process| process.state_machine.registers.get(&key).copied())
            .collect();
        let old = if values.is_empty() {
            0
        } else {
            *pick(&mut self.rng, &values)
        };
        Action::Cas(old, self.clients.unique_value())
    }

    /// Sends an operation to a node, for the first time or again.
    fn send_operation(&mut self, id: u64) {
        let clients = &mut self.clients;
        let operation = clients.operations.get_mut(&id).expect("in progress");
        let attempt = Attempt {
            id: clients.next_attempt,
            operation: id,
        };
        clients.next_attempt += 1;
        operation.attempt = attempt.id;
        operation.attempts += 1;
        let leader = clients.leader.filter(|_| self.rng.random_range(0..3) != 0);
        let node = leader.unwrap_or_else(|| self.random_node());
        let delay = self.rng.random_range(50..2_000);
        self.schedule_input(delay, node, Input::Request(attempt));
        self.schedule(TIMEOUT_US, Event::OperationTimesOut(id));
    }

    /// Handles a request that has arrived at a running node.
    pub(super) fn handle_request(&mut self, node: NodeId, attempt: Attempt) {
        let id = attempt.operation;
        let Some(operation) = self.clients.operations.get(&id) else {
            return;
        };
        match operation.read_mode {
            Some(ClientReadMode::Stale) => return self.serve_stale_read(node, id),
            Some(ClientReadMode::Linearizable(mode)) => {
                if let Err(refused) = self.process_mut(node).raft.read(id, mode) {
                    self.read_failed(id, &refused);
                }
                return;
            }
            None => {}
        }
        let command = Command {
            attempt: attempt.id,
            request: operation.request,
            key: operation.key,
            action: operation.action,
        };
        let padding = self.rng.random_range(0..self.setup.padding_max);
        if self.hosts[&node].disk.full_until_us > self.now_us {
            return self.attempt_failed(attempt);
        }
        let process = self.process_mut(node);
        match process.raft.propose(command.encode(padding)) {
            Ok((term, index)) => {
                process.proposals.insert(index, (term, attempt));
            }
            Err(refused) => {
                self.remember_leader(&refused);
                self.attempt_failed(attempt);
            }
        }
    }

    /// Serves a linearizable read with the given read index.
    pub(super) fn serve_read(&mut self, node: NodeId, id: u64, read_index: Index) {
        let state_machine = &self.process(node).state_machine;
        let Some(operation) = self.clients.operations.get(&id) else {
            return;
        };
        assert!(
            state_machine.applied >= read_index,
            "[reads wait for their index] {operation:?}"
        );
        let response = Response {
            index: state_machine.applied,
            success: true,
            value: state_machine.registers.get(&operation.key).copied(),
        };
        self.operation_succeeded(id, response);
    }

    fn serve_stale_read(&mut self, node: NodeId, id: u64) {
        let state_machine = &self.process(node).state_machine;
        let key = self.clients.operations[&id].key;
        let value = state_machine.registers.get(&key).copied();
        self.invariants
            .stale_read(node, state_machine.applied, key, value);
        self.end_operation(id, Outcome::Ok(value));
    }

    /// Ends an operation that has taken effect.
    pub(crate) fn operation_succeeded(&mut self, id: u64, response: Response) {
        let outcome = if response.success {
            Outcome::Ok(response.value)
        } else {
            Outcome::Mismatch
        };
        let Some(operation) = self.clients.operations.get(&id) else {
            return;
        };
        let (after, is_read) = (operation.started_after, operation.read_mode.is_some());
        self.invariants
            .operation_finished(operation, after, response.index, is_read);
        self.end_operation(id, outcome);
    }

    /// Records that an attempt did not take effect and never will. The operation fails if this was
    /// its last attempt.
    pub(crate) fn attempt_failed(&mut self, attempt: Attempt) {
        let id = attempt.operation;
        self.invariants.attempt_refused(attempt.id);
        let operation = self.clients.operations.get(&id);
        if operation.is_some_and(|operation| operation.attempt == attempt.id) {
            self.operation_failed(id);
        }
    }

    pub(crate) fn read_failed(&mut self, id: u64, refused: &Refused) {
        self.remember_leader(refused);
        self.operation_failed(id);
    }

    /// Ends an operation whose last attempt did not take effect.
    fn operation_failed(&mut self, id: u64) {
        if let Some(operation) = self.clients.operations.get(&id)
            && operation.uncertain
        {
            // An earlier attempt may have taken effect.
            return self.operation_timed_out(id);
        }
        self.end_operation(id, Outcome::Failed);
    }

    /// Sends an operation again if it belongs to a session, which executes it only once. Otherwise
    /// its outcome is unknown.
    pub(crate) fn operation_timed_out(&mut self, id: u64) {
        if let Some(operation) = self.clients.operations.get_mut(&id)
            && operation.request.is_some()
            && operation.attempts < ATTEMPTS_MAX
            && self.active
        {
            operation.uncertain = true;
            return self.send_operation(id);
        }
        self.end_operation(id, Outcome::Unknown);
    }

    fn remember_leader(&mut self, refused: &Refused) {
        self.clients.leader = match refused {
            Refused::NotLeader { leader } => *leader,
            _ => None,
        };
    }

    /// Records the outcome of an operation, unless it has ended, and schedules the client's next.
    fn end_operation(&mut self, id: u64, outcome: Outcome) {
        let clients = &mut self.clients;
        let Some(Operation { client, .. }) = clients.operations.remove(&id) else {
            return;
        };
        let now = clients.tick();
        let record = &mut clients.history[id as usize - 1];
        record.outcome = outcome;
        record.ended_at = (outcome != Outcome::Unknown).then_some(now);
        if outcome == Outcome::Unknown {
            clients.processes[client] = clients.next_process;
            clients.next_process += 1;
        }
        let pause = self.rng.random_range(100..20_000);
        self.schedule(pause, Event::ClientStarts(client));
    }
}
