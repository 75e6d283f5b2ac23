//! The relay: a transparent TCP proxy for the connections that this node opens to other nodes.
//!
//! iptables redirects them here. The relay splits both directions into messages ([`frames`]) and applies
//! the active rules to each. It never changes the bytes of a message.

mod backlog;
mod frames;

use std::io::{ErrorKind, Read, Result, Write};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, Shutdown, SocketAddr, TcpListener, TcpStream};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};
use std::thread::{scope, sleep, spawn};
use std::time::{Duration, Instant};

use crate::{Frame, MessageAction, MessageRule, Source};
use anyhow::Context;
use socket2::{SockRef, Socket, Type};

use crate::rules::Rules;
use crate::triggers::Triggers;
use backlog::{Backlog, Delay};

/// Marks the relay's own connections, which iptables must not redirect.
const MARK: u32 = 0x7a12;
const CONNECTIONS_MAX: usize = 1000;
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// How long a message waits for another one to overtake it.
const REORDER_TIMEOUT: Duration = Duration::from_millis(500);
/// How often the relay looks whether a delayed message is due.
const BACKLOG_INTERVAL: Duration = Duration::from_millis(5);
/// Patterns see this many bytes of a message.
const MATCHED_BYTES_MAX: usize = 1024;

pub(crate) struct Relay {
    pub(crate) rules: Rules<MessageRule>,
    /// Set if the relay has closed a connection because of an error of its own.
    pub(crate) failure: OnceLock<String>,
    frame: Option<Frame>,
    triggers: Arc<Triggers>,
    connections: AtomicUsize,
}

impl Relay {
    pub(crate) fn start(
        port: u16,
        frame: Option<Frame>,
        triggers: &Arc<Triggers>,
    ) -> anyhow::Result<Arc<Relay>> {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, port));
        let listener = listener.with_context(|| format!("cannot listen on port {port}"))?;
        let relay = Arc::new(Relay {
            rules: Rules::new(),
            failure: OnceLock::new(),
            frame,
            triggers: Arc::clone(triggers),
            connections: AtomicUsize::new(0),
        });
        // A host without IPv6 has no such connections to redirect.
        let ipv6 = match TcpListener::bind((Ipv6Addr::LOCALHOST, port)) {
            Err(error) if error.kind() == ErrorKind::AddrInUse => {
                return Err(error).with_context(|| format!("cannot listen on port {port}"));
            }
            bound => bound.ok(),
        };
        for listener in [listener].into_iter().chain(ipv6) {
            let accepting = Arc::clone(&relay);
            spawn(move || {
                for client in listener.incoming() {
                    let relay = Arc::clone(&accepting);
                    let client = client.expect("the relay can accept");
                    spawn(move || relay.serve(&client));
                }
            });
        }
        Ok(relay)
    }

    fn serve(&self, client: &TcpStream) {
        if self.connections.fetch_add(1, Ordering::Relaxed) >= CONNECTIONS_MAX {
            let _ = self.failure.set(format!(
                "the relay has more than {CONNECTIONS_MAX} connections"
            ));
        } else if self.connect(client).is_err() {
            // It is too late to refuse the connection, so it is reset.
            let _ = SockRef::from(client).set_linger(Some(Duration::ZERO));
        }
        self.connections.fetch_sub(1, Ordering::Relaxed);
    }

    /// Connects a client to its original destination, until both directions have ended.
    fn connect(&self, client: &TcpStream) -> Result<()> {
        let local = client.peer_addr()?.ip();
        let destination = match local {
            IpAddr::V4(_) => SockRef::from(client).original_dst_v4()?,
            IpAddr::V6(_) => SockRef::from(client).original_dst_v6()?,
        };
        if destination.as_socket() == Some(client.local_addr()?) {
            // It was not redirected. The relay would connect to itself forever.
            return Err(ErrorKind::ConnectionRefused.into());
        }
        let server = Socket::new(destination.domain(), Type::STREAM, None)?;
        server.set_mark(MARK)?;
        server.bind(&SocketAddr::new(local, 0).into())?;
        server.connect_timeout(&destination, CONNECT_TIMEOUT)?;
        let server = TcpStream::from(server);
        let remote = server.peer_addr()?.ip();
        let direction = |source, sink, from, to| Direction {
            relay: self,
            source,
            sink,
            from,
            to,
            postponed: None,
            backlog: Backlog::default(),
        };
        scope(|threads| {
            threads.spawn(|| direction(client, &server, local, remote).run());
            direction(&server, client, remote, local).run();
        });
        Ok(())
    }
}

/// One direction of a connection.
struct Direction<'a> {
    relay: &'a Relay,
    source: &'a TcpStream,
    sink: &'a TcpStream,
    from: IpAddr,
    to: IpAddr,
    /// A message that the next one overtakes.
    postponed: Option<Vec<u8>>,
    backlog: Backlog,
}

impl Direction<'_> {
    fn run(mut self) {
        if self.copy().is_err() {
            let _ = self.source.shutdown(Shutdown::Both);
            let _ = self.sink.shutdown(Shutdown::Both);
        }
    }

    fn copy(&mut self) -> Result<()> {
        self.sink.set_nodelay(true)?;
        self.source.set_read_timeout(Some(REORDER_TIMEOUT))?;
        let (mut received, mut buffer) = (Vec::new(), vec![0; 64 << 10]);
        loop {
            self.send_due()?;
            self.wait_while(Backlog::is_full)?;
            match self.source.read(&mut buffer) {
                Ok(0) => break,
                Ok(length) => received.extend_from_slice(&buffer[..length]),
                Err(error) if error.kind() == ErrorKind::WouldBlock => self.send_postponed()?,
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                Err(error) => return Err(error),
            }
            let mut done = 0;
            while let Some(length) = self.next_length(&received[done..])? {
                self.forward(&received[done..done + length])?;
                done += length;
            }
            received.drain(..done);
        }
        self.send_postponed()?;
        self.wait_while(|backlog| !backlog.is_empty())?;
        self.sink.write_all(&received)?;
        self.sink.shutdown(Shutdown::Write)
    }

    fn next_length(&self, received: &[u8]) -> Result<Option<usize>> {
        frames::first_length(self.relay.frame, received).map_err(|length| {
            let _ = self.relay.failure.set(format!(
                "the relay cannot split the messages from {} to {}: one seems to have {length} bytes; \
                 correct `messages.frame` in the system file",
                self.from, self.to
            ));
            ErrorKind::InvalidData.into()
        })
    }

    fn forward(&mut self, message: &[u8]) -> Result<()> {
        let Relay {
            rules, triggers, ..
        } = self.relay;
        if let Some(id) = triggers.observe(Source::Message, || vec![text(message)]) {
            triggers.wait_until_removed(&id);
        }
        let effect = |rule: &MessageRule| {
            self.matches(rule, message)
                .then_some((rule.action, rule.delay))
        };
        let Some((id, (action, delay))) = rules.apply(effect) else {
            self.send(message)?;
            return self.send_postponed();
        };
        match action {
            MessageAction::Hold => rules.wait_until_removed(&id),
            MessageAction::Delay => return self.send_later(message, id, delay),
            MessageAction::Cut => return Err(ErrorKind::ConnectionReset.into()),
            MessageAction::Drop => return Ok(()),
            MessageAction::Repeat => self.send(message)?,
            MessageAction::Reorder if self.postponed.is_none() => {
                self.postponed = Some(message.to_vec());
                return Ok(());
            }
            MessageAction::Reorder => {}
        }
        self.send(message)?;
        self.send_postponed()
    }

    fn matches(&self, rule: &MessageRule, message: &[u8]) -> bool {
        rule.from.contains(&self.from)
            && rule.to.contains(&self.to)
            && rule
                .kind
                .as_ref()
                .is_none_or(|kind| kind.matches(&text(message)))
            && rand::random::<f64>() < rule.share
    }

    /// Sends a message after all that are delayed.
    fn send(&mut self, message: &[u8]) -> Result<()> {
        if self.backlog.is_empty() {
            return self.sink.write_all(message);
        }
        self.backlog.push(message, None);
        Ok(())
    }

    fn send_postponed(&mut self) -> Result<()> {
        match self.postponed.take() {
            Some(message) => self.send(&message),
            None => Ok(()),
        }
    }

    fn send_later(&mut self, message: &[u8], rule: String, delay: Duration) -> Result<()> {
        if self.backlog.is_empty() {
            self.source.set_read_timeout(Some(BACKLOG_INTERVAL))?;
        }
        let until = Instant::now() + delay;
        self.backlog.push(message, Some(Delay { rule, until }));
        Ok(())
    }

    fn send_due(&mut self) -> Result<()> {
        let rules = &self.relay.rules;
        let has_ended =
            |delay: &Delay| delay.until <= Instant::now() || !rules.contains(&delay.rule);
        while let Some(message) = self.backlog.pop(has_ended) {
            self.sink.write_all(&message)?;
            if self.backlog.is_empty() {
                self.source.set_read_timeout(Some(REORDER_TIMEOUT))?;
            }
        }
        Ok(())
    }

    /// Sends the delayed messages as they become due, and reads no others meanwhile.
    fn wait_while(&mut self, condition: impl Fn(&Backlog) -> bool) -> Result<()> {
        while condition(&self.backlog) {
            sleep(BACKLOG_INTERVAL);
            self.send_due()?;
        }
        Ok(())
    }
}

/// The start of a message with one character for each byte, so that `\xff` in a pattern is a byte.
fn text(message: &[u8]) -> String {
    message
        .iter()
        .take(MATCHED_BYTES_MAX)
        .copied()
        .map(char::from)
        .collect()
}
