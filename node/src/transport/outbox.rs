//! The queue of a connection to a peer.
//!
//! Messages are encoded directly into the buffer that is passed to the kernel, many in one frame.
//! [`Outbox::flush`] writes the buffer to the socket at once. What the socket does not accept is
//! written by the connection's task later. The queue is bounded, since Raft tolerates lost
//! messages.

use super::frame::{self, Request, Response};
use super::seal::Seal;
use crate::encoding::GroupId;
use parking_lot::Mutex;
use raft::Message;
use std::io;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::net::TcpStream;
use tokio::sync::Notify;

/// Length at which a frame of messages is completed and the next one started.
const MESSAGES_LEN: usize = 1 << 20;

/// The queue of a connection. It also serves the next connection to the peer.
pub(crate) struct Outbox {
    state: Mutex<State>,
    /// Notifies the connection's task that it has data to write.
    pub(crate) backlog: Notify,
    len_max: usize,
}

struct State {
    /// Frames, already sent up to `sent`.
    bytes: Vec<u8>,
    sent: usize,
    /// Start of the last frame if it is incomplete.
    open: Option<usize>,
    connection: Connection,
    /// True if the latest attempt to connect has failed at every address.
    is_unreachable: bool,
    /// Encrypts the frames of the connection; `None` while there is none.
    seal: Option<Seal>,
    last_written: Instant,
}

enum Connection {
    /// Not connected: messages are dropped.
    Down,
    /// Data is written directly to the socket, or by the connection's task if it is backlogged.
    Direct {
        stream: Arc<TcpStream>,
        backlogged: bool,
    },
    /// Data is encrypted and written by the connection's task.
    Task,
}

/// The data was not queued: there is no connection, or the queue is full.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct NotQueued;

impl Outbox {
    pub(crate) fn new(len_max: usize) -> Outbox {
        Outbox {
            state: Mutex::new(State {
                bytes: Vec::new(),
                sent: 0,
                open: None,
                connection: Connection::Down,
                is_unreachable: false,
                seal: None,
                last_written: Instant::now(),
            }),
            backlog: Notify::new(),
            len_max,
        }
    }

    /// Starts to queue data for a connection. With TLS, there is no stream to write to directly.
    pub(super) fn connected(&self, stream: Option<Arc<TcpStream>>, seal: Seal) {
        let mut state = self.state.lock();
        state.clear();
        state.seal = Some(seal);
        state.is_unreachable = false;
        state.connection = match stream {
            Some(stream) => Connection::Direct {
                stream,
                backlogged: false,
            },
            None => Connection::Task,
        };
    }

    /// Drops all queued data.
    pub(crate) fn disconnected(&self) {
        let mut state = self.state.lock();
        state.clear();
        state.connection = Connection::Down;
        state.seal = None;
    }

    pub(super) fn failed_to_connect(&self) {
        self.state.lock().is_unreachable = true;
    }

    pub(super) fn is_unreachable(&self) -> bool {
        self.state.lock().is_unreachable
    }

    pub(crate) fn is_connected(&self) -> bool {
        !matches!(self.state.lock().connection, Connection::Down)
    }

    /// Queues a message until the next flush.
    pub(crate) fn message(&self, group: GroupId, message: &Message) -> Result<(), NotQueued> {
        let mut state = self.state.lock();
        self.admit(&state)?;
        if state.open.is_none() {
            let start = frame::open_messages(&mut state.bytes);
            state.open = Some(start);
        }
        super::codec::put_message(&mut state.bytes, group, message);
        if state
            .open
            .is_some_and(|start| state.bytes.len() - start >= MESSAGES_LEN)
        {
            state.close();
        }
        Ok(())
    }

    /// Queues and flushes a request.
    pub(crate) fn request(&self, id: u64, request: &Request) -> Result<(), NotQueued> {
        self.frame(|bytes| frame::put_request(bytes, id, request))
    }

    /// Queues and flushes a response.
    pub(crate) fn response(&self, id: u64, response: &Response) -> Result<(), NotQueued> {
        self.frame(|bytes| frame::put_response(bytes, id, response))
    }

    /// Sends a ping if nothing was sent for this long.
    pub(crate) fn ping(&self, silence: Duration) {
        let idle = self.state.lock().last_written.elapsed() >= silence;
        if idle {
            // If it is not queued, there is no connection to keep alive.
            let _ = self.frame(frame::put_ping);
        }
    }

    fn frame(&self, put: impl FnOnce(&mut Vec<u8>)) -> Result<(), NotQueued> {
        let mut state = self.state.lock();
        self.admit(&state)?;
        state.close();
        state.open = Some(state.bytes.len());
        put(&mut state.bytes);
        state.close();
        self.write(&mut state);
        Ok(())
    }

    fn admit(&self, state: &State) -> Result<(), NotQueued> {
        let down = matches!(state.connection, Connection::Down);
        let full = state.bytes.len() - state.sent > self.len_max;
        if down || full { Err(NotQueued) } else { Ok(()) }
    }

    /// Writes the queued data to the socket, or leaves it to the connection's task.
    pub(crate) fn flush(&self) {
        let mut state = self.state.lock();
        if state.sent < state.bytes.len() {
            state.close();
            self.write(&mut state);
        }
    }

    fn write(&self, state: &mut State) {
        match &state.connection {
            Connection::Down => state.clear(),
            Connection::Direct {
                backlogged: true, ..
            } => {}
            Connection::Task => self.backlog.notify_one(),
            Connection::Direct { stream, .. } => {
                let stream = Arc::clone(stream);
                // An error is handled by the task, whose writes fail as well.
                if !state.write_to_socket(&stream).unwrap_or(false) {
                    if let Connection::Direct { backlogged, .. } = &mut state.connection {
                        *backlogged = true;
                    }
                    self.backlog.notify_one();
                }
            }
        }
    }

    /// Writes queued data from the connection's task. Returns true if all of it was written.
    pub(crate) fn write_to(&self, stream: &TcpStream) -> io::Result<bool> {
        let mut state = self.state.lock();
        let done = state.write_to_socket(stream)?;
        if let Connection::Direct { backlogged, .. } = &mut state.connection {
            *backlogged = !done;
        }
        Ok(done)
    }

    /// Takes all queued data, for a task that encrypts it.
    pub(crate) fn take(&self, into: &mut Vec<u8>) {
        let mut state = self.state.lock();
        state.close();
        into.clear();
        std::mem::swap(&mut state.bytes, into);
        state.sent = 0;
        state.last_written = Instant::now();
    }
}

impl State {
    fn clear(&mut self) {
        self.bytes.clear();
        self.sent = 0;
        self.open = None;
    }

    fn close(&mut self) {
        if let (Some(start), Some(seal)) = (self.open.take(), &mut self.seal) {
            seal.close_frame(&mut self.bytes, start);
        }
    }

    /// Writes the complete frames. Returns false if the socket does not accept all of them.
    fn write_to_socket(&mut self, stream: &TcpStream) -> io::Result<bool> {
        /// A larger buffer is freed once there is no use for its size.
        const KEEP_LEN_MAX: usize = 4 << 20;
        // On a link that never catches up, the sent bytes would pile up.
        if self.sent > KEEP_LEN_MAX.max(self.bytes.len() / 2) {
            self.bytes.drain(..self.sent);
            self.open = self.open.map(|start| start - self.sent);
            self.sent = 0;
        }
        let end = self.open.unwrap_or(self.bytes.len());
        while self.sent < end {
            match stream.try_write(&self.bytes[self.sent..end]) {
                Ok(0) => return Err(io::ErrorKind::WriteZero.into()),
                Ok(len) => self.sent += len,
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => return Ok(false),
                Err(error) => return Err(error),
            }
        }
        self.last_written = Instant::now();
        if self.open.is_none() {
            self.sent = 0;
            if self.bytes.capacity() > KEEP_LEN_MAX.max(64 * self.bytes.len()) {
                self.bytes = Vec::new();
            } else {
                self.bytes.clear();
            }
        }
        Ok(true)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::FutureExt;
    use raft::{Body, Entry, Payload, Position};

    #[test]
    fn a_message_that_fills_its_frame_is_flushed() {
        let outbox = Outbox::new(usize::MAX);
        outbox.connected(None, Seal::new(&[1; 32]));
        let entry = Entry {
            index: 1,
            term: 1,
            payload: Payload::Command(vec![0; MESSAGES_LEN].into()),
        };
        let body = Body::Append {
            previous: Position::default(),
            entries: vec![entry],
            commit: 0,
        };
        outbox.message(0, &Message { term: 1, body }).unwrap();
        outbox.flush();
        assert!(outbox.backlog.notified().now_or_never().is_some());
    }
}
