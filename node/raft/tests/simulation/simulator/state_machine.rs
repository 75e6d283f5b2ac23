//! The replicated state machine: a few registers, and the last request of each session.

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash, Hasher};

use bytes::{BufMut, Bytes, BytesMut};
use raft::{Entry, Index, Payload};

/// An operation on a register.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Action {
    Read,
    Write(u64),
    /// Writes the second value if the register contains the first.
    Cas(u64, u64),
}

/// Identifies a request that is executed at most once: its session, and its number within it.
pub(crate) type Request = (u64, u64);

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Command {
    /// Unique for each proposal, even if a request is proposed again.
    pub(crate) attempt: u64,
    /// `None`: execute the command each time it is applied.
    pub(crate) request: Option<Request>,
    pub(crate) key: u8,
    pub(crate) action: Action,
}

impl Command {
    pub(crate) fn encode(self, padding: usize) -> Bytes {
        let mut bytes = BytesMut::new();
        bytes.put_u64(self.attempt);
        bytes.put_u8(self.key);
        let (kind, first, second) = match self.action {
            Action::Read => (0, 0, 0),
            Action::Write(value) => (1, value, 0),
            Action::Cas(old, new) => (2, old, new),
        };
        bytes.put_u8(kind);
        bytes.put_u64(first);
        bytes.put_u64(second);
        let (session, sequence) = self.request.unwrap_or_default();
        bytes.put_u64(session);
        bytes.put_u64(sequence);
        bytes.put_bytes(0, padding);
        bytes.freeze()
    }

    /// The command in an entry, if it contains one.
    pub(crate) fn decode(entry: &Entry) -> Option<Command> {
        let Payload::Command(bytes) = &entry.payload else {
            return None;
        };
        let number = |at: usize| u64::from_be_bytes(bytes[at..at + 8].try_into().expect("8 bytes"));
        let action = match bytes[9] {
            0 => Action::Read,
            1 => Action::Write(number(10)),
            _ => Action::Cas(number(10), number(18)),
        };
        let request = (number(26), number(34));
        Some(Command {
            attempt: number(0),
            request: (request != Request::default()).then_some(request),
            key: bytes[8],
            action,
        })
    }
}

/// The result of a command.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Response {
    /// Where the command was executed. A repeated request returns the index of the first execution.
    pub(crate) index: Index,
    /// False if a compare-and-set found another value.
    pub(crate) success: bool,
    /// The value of the register before the command.
    pub(crate) value: Option<u64>,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct StateMachine {
    pub(crate) applied: Index,
    /// A digest of all applied entries.
    pub(crate) digest: u64,
    pub(crate) registers: BTreeMap<u8, u64>,
    /// The number of the last request of each session, and its response.
    pub(crate) sessions: BTreeMap<u64, (u64, Response)>,
}

impl StateMachine {
    pub(crate) fn apply(&mut self, entry: &Entry) -> Response {
        assert_eq!(
            entry.index,
            self.applied + 1,
            "[applied in order] {entry:?}"
        );
        self.applied = entry.index;
        self.digest = digest(&(self.digest, digest_entry(entry)));
        let Some(command) = Command::decode(entry) else {
            return Response {
                index: entry.index,
                success: true,
                value: None,
            };
        };
        if let Some((session, sequence)) = command.request
            && let Some((last, response)) = self.sessions.get(&session)
            && sequence <= *last
        {
            // A client sends its next request only after the response to the last, so nobody waits
            // for the response to an older one.
            return *response;
        }
        let response = self.execute(command, entry.index);
        if let Some((session, sequence)) = command.request {
            self.sessions.insert(session, (sequence, response));
        }
        response
    }

    fn execute(&mut self, command: Command, index: Index) -> Response {
        let value = self.registers.get(&command.key).copied();
        let new = match command.action {
            Action::Read => value,
            Action::Write(new) => Some(new),
            Action::Cas(old, new) => (value == Some(old)).then_some(new),
        };
        if let Some(new) = new {
            self.registers.insert(command.key, new);
        }
        Response {
            index,
            success: new.is_some() || command.action == Action::Read,
            value,
        }
    }
}

pub(crate) fn digest_entry(entry: &Entry) -> u64 {
    match &entry.payload {
        Payload::Empty => digest(&(entry.index, entry.term)),
        Payload::Command(bytes) => digest(&(entry.index, entry.term, bytes)),
        Payload::Configuration(configuration) => digest(&(
            entry.index,
            entry.term,
            &configuration.voters,
            &configuration.outgoing,
            &configuration.learners,
            &configuration.context,
        )),
    }
}

pub(crate) fn digest(value: &impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    value.hash(&mut hasher);
    hasher.finish()
}
