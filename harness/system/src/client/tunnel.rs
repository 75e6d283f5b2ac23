//! Sends the connections of client programs through the tunnels to hosts behind a jump host, and through
//! the gate for faults of clients.
//!
//! A program may learn addresses and ports from the system, so no list of forwarded ports would be
//! complete. Instead, the kernel hands its `connect` calls to the harness. If a call is for a
//! tunnelled host or a gated node, the harness opens the connection, connects the program's socket to a local port, and
//! relays the data. A refusal is the result of `connect`, as it is without a tunnel. All other
//! calls proceed unchanged. This needs no privileges.

use std::fs::File;
use std::io::{self, ErrorKind};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::os::fd::AsRawFd;
use std::os::unix::fs::FileExt;
use std::process::Command;
use std::sync::{Arc, Once};
use std::thread;
use std::time::Duration;

use ordeal_control::route;
use ordeal_sys::trap::{Answer, Call, Trap, Trapped};
use rustix::io::Errno;
use rustix::process::{Pid, PidfdFlags, PidfdGetfdFlags, getpid, pidfd_getfd, pidfd_open};
use socket2::{Socket, Type};
use tokio::net::{TcpListener, TcpStream};
use tokio::runtime::Handle;
use tokio::time::timeout;
use tracing::warn;

use crate::System;
use crate::child::Child;
use crate::gate::Passage;

/// The program's own timeout cannot end a call, because even a non-blocking one waits for us.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);

/// The address families of Linux.
const AF_INET: u16 = 2;
const AF_INET6: u16 = 10;

const REQUIREMENT: &str = "it needs Linux 5.8, and the capability SYS_PTRACE in a container";

/// Starts a client program.
pub(super) fn spawn(command: &mut Command, system: &Arc<System>) -> io::Result<Child> {
    static WARNING: Once = Once::new();
    if !route::has_tunnels() && !system.gate.is_enabled() {
        return Child::spawn(command);
    }
    let runtime = Handle::current();
    // In a thread of its own, because the trap applies to the thread that sets it.
    let start = || -> io::Result<_> {
        let own = pidfd_open(getpid(), PidfdFlags::empty())?;
        pidfd_getfd(&own, own.as_raw_fd(), PidfdGetfdFlags::empty())?;
        Ok((Trap::set(Trapped::Connect)?, Child::spawn(command)))
    };
    match thread::scope(|scope| scope.spawn(start).join().expect("it does not panic")) {
        Ok((trap, child)) => {
            let system = Arc::clone(system);
            thread::Builder::new().spawn(move || serve(&Arc::new(trap), &runtime, &system))?;
            child
        }
        Err(error) if system.gate.is_enabled() => Err(io::Error::other(format!(
            "cannot relay its connections for the fault `client`: {error}; {REQUIREMENT}"
        ))),
        Err(error) => {
            WARNING.call_once(|| {
                warn!("client programs connect without the tunnel: {error}; {REQUIREMENT}");
            });
            Child::spawn(command)
        }
    }
}

/// Answers the calls of a program and its children, until they have ended.
fn serve(trap: &Arc<Trap>, runtime: &Handle, system: &System) {
    loop {
        let call = match trap.receive() {
            Ok(Some(call)) => call,
            Ok(None) => return,
            // A signal has interrupted this thread, or the call.
            Err(error) if matches!(error.kind(), ErrorKind::Interrupted | ErrorKind::NotFound) => {
                continue;
            }
            Err(error) => return warn!(%error, "the tunnel for a client program has failed"),
        };
        let relayed = target_of(&call).and_then(|target| {
            let address = target.ip().to_string();
            let node = system.nodes.iter().find(|node| node.has_address(&address));
            let passage = node.and_then(|node| system.gate.passage(&node.name));
            let is_relayed = passage.is_some() || route::is_tunnelled(&address);
            Some((target, passage, is_relayed.then(|| tcp_socket_of(&call))??))
        });
        match relayed {
            Some((target, passage, socket)) => {
                runtime.spawn(relay(Arc::clone(trap), call, socket, target, passage));
            }
            None => trap.answer(&call, Answer::Proceed),
        }
    }
}

/// Reads the call's `sockaddr_in` or `sockaddr_in6`.
fn target_of(call: &Call) -> Option<SocketAddr> {
    let mut bytes = [0; 24];
    let length = bytes.len().min(call.address_bytes as usize);
    let memory = File::open(format!("/proc/{}/mem", call.thread)).ok()?;
    let read = memory.read_exact_at(&mut bytes[..length], call.address);
    read.ok()?;
    let address = match (u16::from_ne_bytes([bytes[0], bytes[1]]), length) {
        (AF_INET, 8..) => IpAddr::from(<[u8; 4]>::try_from(&bytes[4..8]).ok()?),
        (AF_INET6, 24) => IpAddr::from(<[u8; 16]>::try_from(&bytes[8..]).ok()?),
        _ => return None,
    };
    let port = u16::from_be_bytes([bytes[2], bytes[3]]);
    // Java uses IPv6 sockets for IPv4 addresses.
    Some(SocketAddr::new(address.to_canonical(), port))
}

/// A duplicate of the call's socket, if that is for TCP.
fn tcp_socket_of(call: &Call) -> Option<Socket> {
    let thread = procfs::process::Process::new(call.thread.try_into().ok()?).ok()?;
    let process = Pid::from_raw(thread.status().ok()?.tgid)?;
    let process = pidfd_open(process, PidfdFlags::empty()).ok()?;
    let socket = pidfd_getfd(process, call.socket, PidfdGetfdFlags::empty());
    let socket = Socket::from(socket.ok()?);
    (socket.r#type().ok()? == Type::STREAM).then_some(socket)
}

async fn relay(
    trap: Arc<Trap>,
    call: Call,
    socket: Socket,
    target: SocketAddr,
    passage: Option<Passage>,
) {
    // Programs repeat the call after a signal, or to ask for its result.
    if socket.peer_addr().is_ok() {
        return trap.answer(&call, Answer::Success);
    }
    let connect = async {
        passage.iter().try_for_each(Passage::admit)?;
        let remote = route::connect(&target.ip().to_string(), target.port()).await?;
        if !trap.is_waiting(&call) {
            return Err(ErrorKind::Interrupted.into());
        }
        io::Result::Ok((connect_locally(socket).await?, remote))
    };
    let connected = timeout(CONNECT_TIMEOUT, connect).await;
    let errno = match connected {
        Ok(Ok((mut local, mut remote))) => {
            trap.answer(&call, Answer::Success);
            if let Some(passage) = passage {
                return passage.relay(local, remote).await;
            }
            // After an error both ends are closed, which the program sees as a lost connection.
            let _ = tokio::io::copy_bidirectional(&mut local, &mut remote).await;
            return;
        }
        Ok(Err(error)) if error.kind() == ErrorKind::ConnectionRefused => Errno::CONNREFUSED,
        Ok(Err(_)) => Errno::HOSTUNREACH,
        Err(_) => Errno::TIMEDOUT,
    };
    trap.answer(&call, Answer::Errno(errno.raw_os_error()));
}

/// Connects a program's socket to this process, and returns the other end.
async fn connect_locally(socket: Socket) -> io::Result<TcpStream> {
    let loopback = match socket.only_v6() {
        Ok(true) => IpAddr::from(Ipv6Addr::LOCALHOST),
        Ok(false) => Ipv4Addr::LOCALHOST.to_ipv6_mapped().into(),
        Err(_) => Ipv4Addr::LOCALHOST.into(),
    };
    let listener = TcpListener::bind((loopback.to_canonical(), 0)).await?;
    let address = SocketAddr::new(loopback, listener.local_addr()?.port());
    match socket.connect(&address.into()) {
        Err(error) if Errno::from_io_error(&error) != Some(Errno::INPROGRESS) => return Err(error),
        _ => {}
    }
    let own = socket.local_addr()?.as_socket();
    let own = own.map(|own| SocketAddr::new(own.ip().to_canonical(), own.port()));
    loop {
        // Other users of this machine must not get the tunnel.
        let (stream, from) = listener.accept().await?;
        if Some(from) == own {
            stream.set_nodelay(true)?;
            return Ok(stream);
        }
    }
}
