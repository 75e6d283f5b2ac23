//! The packet engine: emulates netem in user space, for kernels without it.
//!
//! iptables sends the node's outgoing packets to a netfilter queue. The engine releases them late,
//! damaged or twice. If it ends, the kernel lets all packets pass. If the queue overflows, the kernel
//! drops packets and counts them. The agent reports both as failures of the harness.

mod link;
mod shape;

use std::collections::BTreeMap;
use std::fs::File;
use std::io::ErrorKind;
use std::net::{SocketAddr, SocketAddrV6};
use std::os::fd::{AsRawFd, RawFd};
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use link::Link;
use nfq::{Message, Queue, Verdict};
use shape::Shape;
use socket2::{Domain, Protocol, Socket, Type};

/// The length of the queue.
const PACKETS_MAX: u32 = 10_000;
/// Room for a full queue, in case the engine is not scheduled for a while.
const BUFFER_BYTES: i32 = 32 << 20;
/// Marks the copies, which iptables must not send to the queue.
const MARK: u32 = 0x7a11;

pub(crate) fn run(number: &str, netem: &[&str]) -> Result<()> {
    let shape = Shape::parse(netem).with_context(|| format!("invalid options {netem:?}"))?;
    let copier = Copier::open()?;
    let (mut queue, socket) = open(number.parse()?).context("cannot open the netfilter queue")?;
    println!("ready");
    // Packets that are due at the same time keep their order.
    let mut waiting: BTreeMap<(Instant, u32), Message> = BTreeMap::new();
    let mut link = shape.bytes_per_second.map(Link::new);
    loop {
        match queue.recv() {
            Ok(mut packet) => {
                if shape.duplicates() {
                    copier.send(packet.get_payload(), packet.get_outdev());
                }
                if shape.corrupts() {
                    corrupt(packet.get_payload_mut());
                }
                if let Some(link) = &mut link {
                    link.add(Instant::now(), packet, Message::get_payload);
                } else {
                    let due = shape.delayed(Instant::now());
                    waiting.insert((due, packet.get_packet_id()), packet);
                }
            }
            Err(error) if error.kind() == ErrorKind::WouldBlock => {
                let release = waiting.keys().next().map(|(due, _)| *due);
                let turn = link.as_ref().and_then(Link::next_turn);
                let next = release.into_iter().chain(turn).min();
                let next = next.map(|due| due.saturating_duration_since(Instant::now()));
                ordeal_sys::wait_readable(socket, next.unwrap_or(Duration::from_secs(60)));
            }
            Err(error) if error.kind() == ErrorKind::Interrupted => {}
            Err(error) => return Err(error).context("cannot receive a packet"),
        }

        while let Some((sent, packet)) = link.as_mut().and_then(|link| link.send(Instant::now())) {
            waiting.insert((shape.delayed(sent), packet.get_packet_id()), packet);
        }
        while let Some(first) = waiting
            .first_entry()
            .filter(|first| first.key().0 <= Instant::now())
        {
            let mut packet = first.remove();
            packet.set_verdict(Verdict::Accept);
            queue.verdict(packet)?;
        }
    }
}

fn open(number: u16) -> Result<(Queue, RawFd)> {
    // `Queue` hides its socket, but a new file always gets the lowest free number.
    let socket = File::open("/")?.as_raw_fd();
    let mut queue = Queue::open()?;
    // Not allowed in a user namespace. An overflow of the smaller buffer is still counted.
    let _ = ordeal_sys::force_receive_buffer(socket, BUFFER_BYTES);
    queue.bind(number)?;
    queue.set_queue_max_len(number, PACKETS_MAX)?;
    queue.set_nonblocking(true);
    Ok((queue, socket))
}

fn is_ipv4(packet: &[u8]) -> bool {
    packet.first().is_some_and(|first| first >> 4 == 4)
}

/// That of its IP header.
fn header_length(packet: &[u8]) -> usize {
    match packet.first() {
        Some(first) if is_ipv4(packet) => usize::from(first & 15) * 4,
        _ => 40,
    }
}

/// Flips a bit after the IP header. A damaged header could send the packet to another host.
fn corrupt(packet: &mut [u8]) {
    let header = header_length(packet);
    if header < packet.len() {
        packet[rand::random_range(header..packet.len())] ^= 1 << rand::random_range(0..8);
    }
}

/// Sends copies of packets through raw sockets.
struct Copier {
    ipv4: Socket,
    /// None on a host without IPv6.
    ipv6: Option<Socket>,
}

impl Copier {
    fn open() -> Result<Self> {
        let open = |domain| {
            let socket = Socket::new(domain, Type::RAW, Some(Protocol::from(libc::IPPROTO_RAW)))?;
            socket.set_mark(MARK).map(|()| socket)
        };
        Ok(Self {
            ipv4: open(Domain::IPV4)?,
            ipv6: open(Domain::IPV6).ok(),
        })
    }

    /// `device` is the index of the interface, which a link-local address needs.
    fn send(&self, packet: &[u8], device: u32) -> Option<usize> {
        let (socket, to) = if packet.first()? >> 4 == 4 {
            let address: [u8; 4] = *packet.get(16..)?.first_chunk()?;
            (&self.ipv4, SocketAddr::from((address, 0)))
        } else {
            let address: [u8; 16] = *packet.get(24..)?.first_chunk()?;
            let to = SocketAddrV6::new(address.into(), 0, 0, device);
            (self.ipv6.as_ref()?, to.into())
        };
        // A failed send is ordinary packet loss.
        socket.send_to(packet, &to.into()).ok()
    }
}
