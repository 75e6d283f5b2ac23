//! A link of limited bandwidth, on which the connections take turns, as under Linux's default queue `fq_codel`.
//!
//! In a single queue, a heartbeat would wait behind the data of another connection. Any system would then lose its leader at
//! a large write, and one that sends its heartbeats behind its own data could not be told from the others.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

/// The addresses and ports of a packet.
#[derive(Debug, PartialEq, Eq)]
struct Flow(Vec<u8>);

impl Flow {
    fn of(packet: &[u8]) -> Flow {
        let header = super::header_length(packet);
        let addresses = if super::is_ipv4(packet) {
            12..20
        } else {
            8..40
        };
        let parts =
            [addresses, header..header + 4].map(|range| packet.get(range).unwrap_or_default());
        Flow(parts.concat())
    }
}

struct Waiting<P> {
    packet: P,
    arrived: Instant,
    takes: Duration,
}

pub(super) struct Link<P> {
    bytes_per_second: f64,
    /// In the order of their turns. None is empty.
    queues: VecDeque<(Flow, VecDeque<Waiting<P>>)>,
    /// When the latest packet has been sent.
    free_at: Option<Instant>,
}

impl<P> Link<P> {
    pub(super) fn new(bytes_per_second: f64) -> Self {
        Link {
            bytes_per_second,
            queues: VecDeque::new(),
            free_at: None,
        }
    }

    /// `bytes` gives the packet's content, from its IP header on.
    pub(super) fn add(&mut self, now: Instant, packet: P, bytes: impl Fn(&P) -> &[u8]) {
        let flow = Flow::of(bytes(&packet));
        let waiting = Waiting {
            arrived: now,
            takes: Duration::from_secs_f64(bytes(&packet).len() as f64 / self.bytes_per_second),
            packet,
        };
        match self.queues.iter_mut().find(|(own, _)| *own == flow) {
            Some((_, queue)) => queue.push_back(waiting),
            None => self.queues.push_back((flow, [waiting].into())),
        }
    }

    /// When [`send`](Self::send) has the next packet, if one waits.
    pub(super) fn next_turn(&self) -> Option<Instant> {
        self.free_at.filter(|_| !self.queues.is_empty())
    }

    /// If the link is free, takes the packet whose turn it is. Also returns when that will have passed the link.
    pub(super) fn send(&mut self, now: Instant) -> Option<(Instant, P)> {
        if self.free_at.is_some_and(|free_at| free_at > now) {
            return None;
        }
        let (flow, mut queue) = self.queues.pop_front()?;
        let Waiting {
            packet,
            arrived,
            takes,
        } = queue.pop_front()?;
        if !queue.is_empty() {
            self.queues.push_back((flow, queue));
        }

        // Not from `now`, or a late call would lower the bandwidth.
        let began = self.free_at.map_or(arrived, |free_at| free_at.max(arrived));
        self.free_at = Some(began + takes);
        Some((began + takes, packet))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The port of each packet in the order of their delivery, with the milliseconds until then. A byte takes a millisecond.
    fn deliveries(packets: &[(u8, usize)]) -> Vec<(u8, u128)> {
        let start = Instant::now();
        let mut link = Link::new(1000.0);
        for (port, length) in packets {
            let mut packet = vec![0; *length];
            (packet[0], packet[21]) = (0x45, *port);
            link.add(start, packet, Vec::as_slice);
        }

        let mut now = start;
        let mut delivered = Vec::new();
        while let Some((sent, packet)) = link.send(now) {
            assert!(link.send(now).is_none());
            delivered.push((packet[21], (sent - start).as_millis()));
            now = sent;
        }
        delivered
    }

    #[test]
    fn the_packets_of_a_connection_queue_up() {
        assert_eq!(
            deliveries(&[(1, 500), (1, 500), (1, 1000)]),
            [(1, 500), (1, 1000), (1, 2000)]
        );
    }

    #[test]
    fn a_packet_does_not_wait_for_all_data_of_another_connection() {
        let packets = [(1, 1000), (1, 1000), (1, 1000), (2, 500)];
        assert_eq!(
            deliveries(&packets),
            [(1, 1000), (2, 1500), (1, 2500), (1, 3500)]
        );
    }
}
