//! Runs the scripts in `tests/scripts`. Each shows one behaviour of the protocol: commands,
//! followed by everything that happens as a result. `command.rs` lists the commands.
//!
//! Nothing happens by itself. Time passes when a script says so, and messages wait on the network
//! until a script delivers, drops or holds them. Disks and state machines finish their work at once
//! unless a script holds them.
//!
//! To accept changed results, run the test with `UPDATE_GOLDENFILES=1` and review the diff.

mod command;
mod format;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::panic::{AssertUnwindSafe, catch_unwind};

use raft::{
    Body, Config, Configuration, Entry, Envelope, Message, NodeId, Priority, Raft, Ready, Restored,
    SnapshotMeta, Write,
};

#[test]
fn scripts_produce_the_recorded_results() {
    let folder = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/scripts");
    let mut paths: Vec<_> = std::fs::read_dir(folder)
        .expect("the folder exists")
        .map(|entry| entry.expect("the folder is readable").path())
        .collect();
    paths.sort();
    assert!(!paths.is_empty(), "no scripts in {folder}");
    let mut failures = Vec::new();
    for path in paths {
        let run = || goldenscript::run(&mut Script::default(), &path);
        let name = path.file_name().unwrap_or_default().display();
        match catch_unwind(AssertUnwindSafe(run)) {
            Ok(Ok(())) => {}
            Ok(Err(error)) => failures.push(format!("{name}: {error}")),
            Err(_) => failures.push(format!("{name}: panicked or differs; see above")),
        }
    }
    assert!(failures.is_empty(), "{failures:#?}");
}

#[derive(Default)]
struct Node {
    /// `None` while the node is down.
    raft: Option<Raft>,
    disk: Restored,
    /// Writes that the disk holds back. `None`: it completes them at once.
    held_writes: Option<VecDeque<Write>>,
    /// Entries that the state machine holds back. `None`: it applies them at once.
    held_entries: Option<Vec<Entry>>,
    starts: u64,
}

/// A message on the network.
#[derive(Clone)]
struct InFlight {
    from: NodeId,
    to: NodeId,
    message: Message,
}

/// The cluster that a script controls.
#[derive(Default)]
struct Script {
    nodes: BTreeMap<NodeId, Node>,
    config: Option<Config>,
    low_priority: Option<NodeId>,
    only_candidate: Option<NodeId>,
    network: Vec<InFlight>,
    /// Messages that the script holds back.
    held: Vec<InFlight>,
    cut_links: BTreeSet<(NodeId, NodeId)>,
    /// The output of the current command.
    output: String,
}

/// Adds a line to the output of the current command.
macro_rules! output {
    ($script:expr, $($line:tt)+) => {{
        use std::fmt::Write as _;
        writeln!($script.output, $($line)+).expect("writing to a string succeeds");
    }};
}
use output;

impl Script {
    fn start(&mut self, id: NodeId, initial: Configuration) {
        let node = self.nodes.entry(id).or_default();
        node.starts += 1;
        let config = Config {
            id,
            configuration: initial,
            priority: if self.low_priority == Some(id) {
                Priority::Low
            } else if self.only_candidate.is_some_and(|only| only != id) {
                Priority::Never
            } else {
                Priority::Normal
            },
            seed: id * 1_000 + node.starts,
            ..self.config.clone().expect("a cluster was started")
        };
        node.raft = Some(Raft::new(config, node.disk.clone()).expect("a valid configuration"));
        self.process_ready();
    }

    fn crash(&mut self, id: NodeId) {
        let node = self.node(id);
        node.raft = None;
        node.held_writes = None;
        node.held_entries = None;
    }

    fn node(&mut self, id: NodeId) -> &mut Node {
        self.nodes.get_mut(&id).expect("a known node")
    }

    fn raft(&mut self, id: NodeId) -> Result<&mut Raft, String> {
        let node = self.nodes.get_mut(&id);
        let node = node.ok_or_else(|| format!("no node {id}"))?;
        node.raft.as_mut().ok_or_else(|| format!("n{id} is down"))
    }

    /// Does all the work that the nodes ask for.
    fn process_ready(&mut self) {
        let ids: Vec<NodeId> = self.nodes.keys().copied().collect();
        let mut busy = true;
        while busy {
            busy = false;
            for &id in &ids {
                let Ok(raft) = self.raft(id) else { continue };
                let ready = raft.ready();
                if !ready.is_empty() {
                    busy = true;
                    self.process(id, ready);
                }
            }
        }
    }

    fn process(&mut self, id: NodeId, ready: Ready) {
        if let Some(meta) = ready.install_snapshot {
            output!(self, "n{id} installs snapshot {}@{}", meta.index, meta.term);
            let disk = &mut self.node(id).disk;
            disk.entries.clear();
            disk.snapshot = Some(meta);
            self.raft(id).expect("a running node").snapshot_installed();
        }
        if let Some(change) = ready.role_change {
            let leader = match change.leader {
                Some(leader) if leader != id => format!(" of n{leader}"),
                _ => String::new(),
            };
            let (role, term) = (change.role, change.term);
            output!(self, "n{id} is {role}{leader} in term {term}");
        }
        for envelope in ready.messages {
            self.send(id, envelope);
        }
        if let Some(write) = ready.write {
            match &mut self.node(id).held_writes {
                Some(held) => held.push_back(write),
                None => self.write(id, write),
            }
        }
        self.apply(id, ready.apply);
        for read in ready.reads {
            output!(self, "n{id} serves read {} at {}", read.id, read.index);
        }
        for (read, refused) in ready.failed_reads {
            output!(self, "n{id} fails read {read}: {refused}");
        }
        for request in ready.send_snapshots {
            let snapshot = self.nodes[&id].disk.snapshot.clone();
            let meta = Box::new(snapshot.expect("a compacted log has a snapshot"));
            let message = Message {
                term: request.term,
                body: Body::Snapshot { meta },
            };
            let to = request.to;
            self.send(id, Envelope { to, message });
        }
    }

    fn send(&mut self, from: NodeId, envelope: Envelope) {
        let Envelope { to, message } = envelope;
        if !self.cut_links.contains(&(from, to)) {
            self.network.push(InFlight { from, to, message });
        }
    }

    /// Completes a write.
    fn write(&mut self, id: NodeId, write: Write) {
        let disk = &mut self.nodes.get_mut(&id).expect("a known node").disk;
        disk.hard_state = write.hard_state.unwrap_or(disk.hard_state);
        if let Some(from) = write.truncate_from {
            output!(self, "n{id} truncates its log from {from}");
            disk.entries.retain(|entry| entry.index < from);
        }
        disk.entries.extend(write.entries);
        for envelope in write.messages {
            self.send(id, envelope);
        }
        self.raft(id).expect("a running node").persisted(write.tag);
    }

    fn apply(&mut self, id: NodeId, entries: Vec<Entry>) {
        let Some(last) = entries.last().map(|entry| entry.index) else {
            return;
        };
        if let Some(held) = &mut self.node(id).held_entries {
            held.extend(entries);
            return;
        }
        output!(self, "n{id} applies {}", format::entries(&entries));
        self.raft(id).expect("a running node").applied(last);
    }

    fn deliver(&mut self, in_flight: InFlight) {
        output!(self, "{}", format::in_flight(&in_flight));
        let InFlight { from, to, message } = in_flight;
        let snapshot = match &message.body {
            Body::Snapshot { meta } => Some(meta.clone()),
            _ => None,
        };
        if let Ok(raft) = self.raft(to) {
            raft.step(from, message).expect("a valid message");
        } else {
            output!(self, "n{to} is down");
        }
        self.process_ready();
        if snapshot.is_some() {
            self.snapshot_sent(from, to, snapshot.as_deref());
        }
    }

    fn snapshot_sent(&mut self, from: NodeId, to: NodeId, meta: Option<&SnapshotMeta>) {
        if let Ok(raft) = self.raft(from) {
            raft.snapshot_sent(to, meta);
        }
        self.process_ready();
    }

    /// Takes a snapshot of all applied entries, and keeps the last `keep` of them in memory.
    fn take_snapshot(&mut self, id: NodeId, keep: u64) -> Result<(), String> {
        let raft = self.raft(id)?;
        let applied = raft.status().applied;
        let meta = raft.snapshot_meta(applied).ok_or("nothing to snapshot")?;
        raft.compact(meta.clone(), (applied + 1).saturating_sub(keep));
        output!(self, "n{id} takes snapshot {}@{}", meta.index, meta.term);
        let disk = &mut self.node(id).disk;
        disk.entries.retain(|entry| entry.index > meta.index);
        disk.snapshot = Some(meta);
        Ok(())
    }
}
