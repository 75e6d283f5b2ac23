//! The Raft consensus algorithm as a pure state machine: no clock, no disk, no network, no threads.
//!
//! A [`Raft`] value is one member of a cluster. The caller passes events to it (ticks, messages,
//! requests, completed writes), and [`Raft::ready`] returns the work that follows from them: what
//! to write, send and apply. Equal inputs produce equal outputs, so that a test can simulate a
//! whole cluster and repeat every run.
//!
//! # Examples
//!
//! The loop that drives a node:
//!
//! ```
//! use raft::{Config, Configuration, Envelope, Payload, Raft, Restored};
//!
//! #[derive(Default)]
//! struct Runtime {
//!     disk: Restored,
//!     network: Vec<Envelope>,
//!     state_machine: Vec<Payload>,
//! }
//!
//! impl Runtime {
//!     /// Does all the work that the node asks for.
//!     fn process_ready(&mut self, raft: &mut Raft) {
//!         loop {
//!             let ready = raft.ready();
//!             if ready.is_empty() {
//!                 return;
//!             }
//!             if let Some(write) = ready.write {
//!                 if let Some(hard_state) = write.hard_state {
//!                     self.disk.hard_state = hard_state;
//!                 }
//!                 if let Some(from) = write.truncate_from {
//!                     self.disk.entries.retain(|entry| entry.index < from);
//!                 }
//!                 self.disk.entries.extend(write.entries);
//!                 // A real runtime syncs the disk here, before it sends these messages.
//!                 self.network.extend(write.messages);
//!                 raft.persisted(write.tag);
//!             }
//!             self.network.extend(ready.messages);
//!             for entry in ready.apply {
//!                 self.state_machine.push(entry.payload);
//!                 raft.applied(entry.index);
//!             }
//!         }
//!     }
//! }
//!
//! // The only member of its cluster, so there are no messages to deliver.
//! let mut runtime = Runtime::default();
//! let config = Config::new(1, Configuration::of_voters([1]));
//! let mut raft = Raft::new(config, runtime.disk.clone())?;
//! raft.campaign();
//! runtime.process_ready(&mut raft);
//!
//! raft.propose("x = 1".into())?;
//! runtime.process_ready(&mut raft);
//! assert_eq!(runtime.state_machine.last(), Some(&Payload::Command("x = 1".into())));
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! `examples/three_nodes.rs` runs the same loop for three nodes that exchange messages.
//!
//! # Duties of the caller
//!
//! 1. **Time.** Call [`Raft::tick`] at regular intervals.
//! 2. **Messages.** Pass each received message to [`Raft::step`]. The network may lose, duplicate,
//!    delay and reorder messages, but must not alter them or misreport their sender.
//! 3. **Work.** After any call, call [`Raft::ready`] until it [is empty](Ready::is_empty), and do
//!    all the work that it returns, as follows.
//! 4. **Write.** Carry out each [`Ready::write`] in order. Once it is on stable storage, and never
//!    before, send its [`messages`](Write::messages) and call [`Raft::persisted`]. Several writes
//!    may be in flight, and one call may confirm several. If a write fails, stop the node.
//! 5. **Send.** Send [`Ready::messages`] at any time; they do not wait for the write.
//! 6. **Apply.** Apply the entries of [`Ready::apply`] in order and call [`Raft::applied`]. They
//!    are committed: answer the client whose proposal has the same index *and term*. A proposal has
//!    failed if another entry is applied at its index, and was never made if [`Raft::propose`]
//!    returned [`Refused`].
//! 7. **Read.** Serve [`Ready::reads`] from the state machine.
//! 8. **Snapshots.** The log is kept in memory. From time to time, write a snapshot of the state
//!    machine and call [`Raft::compact`]. Send the latest one for each [`Ready::send_snapshots`]
//!    and report the outcome with [`Raft::snapshot_sent`]. On the receiver, pass [`Body::Snapshot`]
//!    to [`Raft::step`] once the snapshot has arrived completely. If [`Ready::install_snapshot`]
//!    then asks for it, install it after all earlier writes and applied entries and before all
//!    later ones, and call [`Raft::snapshot_installed`]. Otherwise delete it.
//! 9. **Restart.** Pass the contents of the disk to [`Raft::new`], with a new [`Config::seed`]: the
//!    last hard state, the latest snapshot, and all entries after it. [`Ready::apply`] continues
//!    after the snapshot.
//! 10. **Lost disks.** A node that restarts with an empty disk must set [`Restored::wiped`], and
//!     its peers must call [`Raft::peer_lost_disk`]. One that gets the ID of a removed member must
//!     call [`Raft::set_floor`].
//!
//! Two optional features have duties of their own:
//!
//! - **Leases** ([`Config::lease_drift_percent`]). Before a read with [`ReadMode::Lease`], call
//!   [`Raft::tick`] for all the time that has passed. If time may have passed unnoticed, because
//!   the process was suspended for example, call [`Raft::invalidate_lease`].
//! - **Sleep** ([`Config::sleep_after_ticks`]). Report broken connections with
//!   [`Raft::peer_unreachable`].
//!
//! # How the protocol works
//!
//! **Log.** All members keep the same log of commands, and apply it to equal state machines. An
//! entry is *committed* once a majority of the voters has it on disk. A committed entry is never
//! lost as long as a majority of the disks survives.
//!
//! **Terms.** Time is divided into numbered terms with at most one leader each. Every message
//! carries its sender's term. A node that sees a higher term becomes a follower in it, and rejects
//! messages of lower terms.
//!
//! **Elections.** A follower that hears from no leader within a random election timeout becomes a
//! candidate. A pre-vote first asks whether it could win, without disturbing anyone. It then starts
//! a new term and asks for votes. A voter grants one vote per term, and only to a candidate whose
//! log is at least as up-to-date as its own. Any two majorities share a voter, so a term has one
//! leader, and its log contains every committed entry.
//!
//! **Replication.** The leader sends each follower the entries that it lacks, together with the
//! position of the entry before them. A follower accepts them only if it has that entry, and
//! truncates its log where it conflicts. Logs that share an entry are therefore equal up to that
//! entry. The leader sends entries while it writes them to its own disk, and sends further ones
//! before the first are acknowledged; [`ReplicationState`] shows the progress of each peer.
//!
//! **Commit.** The leader commits an entry of its own term once a majority has it on disk, and with
//! it all earlier entries. It never commits entries of older terms by counting copies (Figure 8 of
//! the Raft paper). Each leader therefore starts its term with a no-op.
//!
//! **Reads** write no entry. The leader proves that it still leads with a heartbeat that a majority
//! answers. All waiting reads share one heartbeat. The answers are also a lease: for an election
//! timeout, these voters elect nobody else. A follower asks the leader which index its state
//! machine must have applied.
//!
//! **Membership** changes are log entries, in force as soon as they are in the log. Changes of
//! several voters at once go through a joint configuration, which needs the majorities of both the
//! old and the new voters.
//!
//! # Guarantees
//!
//! - A term has at most one leader, which never truncates its own log.
//! - A node's term and commit index never decrease, and it votes for at most one candidate per
//!   term.
//! - If two logs contain an entry with the same index and term, they are equal up to that entry.
//! - A committed entry is on the disks of a majority, in the log of every later leader, and never
//!   truncated.
//! - A node applies only committed entries that are on its own disk.
//! - Successive configurations have overlapping majorities.
//!
//! The simulation in `tests/simulation` checks these invariants after every step, with lost
//! messages, crashes, lost writes, pauses and membership changes. Each file in `tests/scripts`
//! shows one behaviour of the protocol step by step.
//!
//! # Limitations
//!
//! - The log since the last compaction is held in memory. The caller decides how long it grows.
//! - A leader with a slow disk commits as fast as its followers, but answers its clients only when
//!   the entries are on its own disk as well. If a write takes longer than an election timeout, it
//!   steps down.
//! - Followers learn the commit index from the next append or heartbeat. A read on a follower does
//!   not wait for that: the answer to it contains the commit index.
//! - After a leadership transfer that failed, the leader has no lease for the rest of its term,
//!   because the target may still start an election.
//! - Leases are unsafe if a node's clock can stop without notice. [`ReadMode::Index`] needs no
//!   clock.
//! - The node cannot detect that its disk was lost; the caller has to set [`Restored::wiped`]. The
//!   node then does not vote until [`Raft::readmit`] is called.
//! - There is no protection against malicious nodes.
//!
//! # References
//!
//! - D. Ongaro and J. Ousterhout, *In Search of an Understandable Consensus Algorithm*, extended
//!   version: "the Raft paper".
//! - D. Ongaro, *Consensus: Bridging Theory and Practice*: "the thesis".

#![warn(missing_docs, clippy::missing_errors_doc)]

mod bugs;
mod config;
mod core;
mod entry;
mod error;
mod membership;
mod message;
mod quorum;
mod raft;
mod read;
mod ready;
mod recovery;
mod role;
mod slow_disk;
mod snapshot;
mod validation;
mod window;

#[cfg(feature = "bugs")]
pub use bugs::{Bug, Bugs};
pub use config::{Config, ConfigError, Priority};
pub use entry::{Configuration, Entry, HardState, Index, NodeId, Payload, Position, Term};
pub use error::{InvalidMessage, Refused};
pub use membership::{Change, MembershipChange, Transition};
pub use message::{Body, ElectionStage, Envelope, Message};
pub use raft::Raft;
pub use raft::status::{PeerStatus, Status};
pub use read::{ReadId, ReadMode, ReadReady};
pub use ready::{Ready, RoleChange, RoleName, Write, WriteTag};
pub use recovery::{Restored, sole_voter};
pub use role::progress::ReplicationState;
pub use slow_disk::time_to_write;
pub use snapshot::{SnapshotMeta, SnapshotRequest};
