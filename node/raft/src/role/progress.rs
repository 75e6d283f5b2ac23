//! The leader's view of each peer's log, and flow control.
//!
//! ```text
//!            accepted                        rejected, unreachable
//!   Probe ─────────────► Replicate ─────────────────────────────► Probe
//!     ▲  one message at a time   a window of messages              │
//!     └──── snapshot sent ◄──── Snapshot ◄──── entries compacted ──┘
//! ```
//!
//! `matched < next` always holds. In `Replicate`, `next` runs ahead of the acknowledged entries.

use crate::entry::{Index, Position};
use crate::window::Window;

/// How a leader replicates to a peer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReplicationState {
    /// The leader searches for the last entry that both logs share, one message at a time.
    Probe,
    /// The logs match; entries are sent without waiting for acknowledgements.
    Replicate,
    /// The peer needs a snapshot; no entries are sent until it arrives.
    Snapshot,
}

/// A round in which a joining learner catches up (section 4.2.1 of the thesis).
///
/// Each round replicates the entries that existed when it started. The learner is promoted once a
/// round takes less than an election timeout: the rest of the log will not delay the cluster much.
#[derive(Clone, Copy, Debug)]
pub(crate) struct CatchUp {
    pub(crate) target: Index,
    pub(crate) started_at: u64,
}

/// The state of one peer.
#[derive(Debug)]
pub(crate) struct Progress {
    /// The logs match up to here, on the peer's disk.
    pub(crate) matched: Index,
    /// Like `matched`, but excludes acknowledgements from a node that lost its disk. Only this
    /// counts towards a quorum.
    pub(crate) counted: Index,
    /// The next entry to send.
    pub(crate) next: Index,
    pub(crate) state: ReplicationState,
    /// In `Probe`: a probe is unanswered. In `Snapshot`: always true.
    waiting: bool,
    /// In `Probe`: the last index of the probe. An acknowledgement of a lower index answers an
    /// older message, and does not end the probe: if each of them did, a network that reorders
    /// messages would multiply the messages in flight.
    probe_end: Index,
    window: Window,
    /// The tick at which the last message from the peer arrived.
    pub(crate) heard_at: u64,
    /// The last heartbeat round that the peer confirmed.
    pub(crate) confirmed_round: u64,
    /// No append was answered since the last heartbeat was sent.
    pub(crate) quiet: bool,
    pub(crate) catch_up: Option<CatchUp>,
}

impl Progress {
    pub(crate) fn new(next: Index, now: u64) -> Progress {
        Progress {
            matched: 0,
            counted: 0,
            next,
            state: ReplicationState::Probe,
            waiting: false,
            probe_end: 0,
            window: Window::default(),
            heard_at: now,
            confirmed_round: 0,
            quiet: false,
            catch_up: None,
        }
    }

    /// True if the peer lost its disk and does not count towards a quorum.
    pub(crate) fn is_uncounted(&self) -> bool {
        self.counted < self.matched
    }

    /// True if a message with entries may be sent now.
    pub(crate) fn may_send(&self, max: usize, max_bytes: usize) -> bool {
        match self.state {
            ReplicationState::Probe | ReplicationState::Snapshot => !self.waiting,
            ReplicationState::Replicate => !self.window.is_full(max, max_bytes),
        }
    }

    /// Records that a message with entries up to `last` was sent.
    pub(crate) fn sent(&mut self, last: Index, bytes: usize) {
        match self.state {
            ReplicationState::Replicate if last >= self.next => {
                self.next = last + 1;
                self.window.add(last, bytes);
            }
            ReplicationState::Replicate => {}
            ReplicationState::Probe => (self.waiting, self.probe_end) = (true, last),
            ReplicationState::Snapshot => self.waiting = true,
        }
    }

    /// Records that the peer's log matches up to `matched`, and whether that counts towards a
    /// quorum. Returns true if this was not known before.
    pub(crate) fn accepted(&mut self, matched: Index, log_start: Index, counts: bool) -> bool {
        self.quiet = false;
        let is_new = matched > self.matched || counts && matched > self.counted;
        self.matched = self.matched.max(matched);
        if counts {
            self.counted = self.counted.max(matched);
        }
        self.next = self.next.max(self.matched + 1);
        match self.state {
            ReplicationState::Replicate => self.window.free_to(matched),
            ReplicationState::Probe if matched < self.probe_end.max(self.matched) => {}
            ReplicationState::Snapshot if self.matched < log_start => {}
            ReplicationState::Probe | ReplicationState::Snapshot => self.replicate(),
        }
        is_new
    }

    /// Lets any acknowledgement end the current probe.
    pub(crate) fn forget_probe_end(&mut self) {
        self.probe_end = 0;
    }

    /// Records that the peer rejected the entry at `at`, and probes again at `possible_match`.
    ///
    /// Ignores a rejection that answers an older probe, or that contradicts an earlier
    /// acknowledgement: only a lost disk explains the latter, and
    /// [`Raft::peer_lost_disk`](crate::Raft::peer_lost_disk) reports it.
    pub(crate) fn rejected(&mut self, at: Index, possible_match: Position) {
        self.quiet = false;
        let stale = match self.state {
            ReplicationState::Replicate => false,
            ReplicationState::Probe => at + 1 != self.next,
            ReplicationState::Snapshot => true,
        };
        if stale || at <= self.matched {
            return;
        }
        self.probe((possible_match.index + 1).min(at));
    }

    /// Goes back to sending one message at a time, from `next` on.
    pub(crate) fn probe(&mut self, next: Index) {
        self.state = ReplicationState::Probe;
        self.next = next.max(self.matched + 1);
        self.probe_end = self.next - 1;
        self.waiting = false;
        self.window.clear();
    }

    fn replicate(&mut self) {
        self.state = ReplicationState::Replicate;
        self.next = self.matched + 1;
        self.waiting = false;
        self.window.clear();
    }

    /// Sends no entries until a snapshot has been sent.
    pub(crate) fn wait_for_snapshot(&mut self) {
        self.state = ReplicationState::Snapshot;
        self.waiting = true;
        self.window.clear();
    }

    /// Records that a snapshot was sent up to the given index, or that sending it failed. The probe
    /// that follows the next heartbeat shows whether the peer has installed it.
    pub(crate) fn snapshot_sent(&mut self, sent: Option<Index>) {
        if self.state == ReplicationState::Snapshot {
            self.probe(sent.unwrap_or(self.matched) + 1);
            self.waiting = true;
        }
    }
}
