//! Starts `ordeal worker` on the client hosts, and merges their operations into the run's history.

use std::collections::BTreeMap;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use anyhow::{Context, Result, bail};
use futures::future::try_join_all;
use ordeal_checker::history::Op;
use ordeal_control::{Call, Channel, Control, Session};
use ordeal_playbook::bundle::Bundle;
use ordeal_system::find_program;
use ordeal_system::gate::Gate;
use serde::Serialize;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt};
use tokio::sync::watch;
use tokio::time::timeout;

use super::final_reads::Sources;
use super::protocol::{Assignment, CERTIFICATES, Event, FOLDER, Tick, Timestamp, Writes};
use super::worker::{Recording, Sink};
use crate::plan::Plan;
use crate::recorder::Line;

/// Includes the installation of client libraries.
const START_TIMEOUT: Duration = Duration::from_secs(600);

/// A host that is silent for this long is lost. Meanwhile the lines of the others are kept in memory.
const SILENCE_MAX: Duration = Duration::from_secs(30);

/// The connection to the worker on a client host.
pub(crate) struct ClientHost {
    name: String,
    /// Index in `client_hosts`.
    pub(super) index: usize,
    channel: Channel,
    /// See [`Tick::sources`].
    pub(super) sources: Sources,
    writes: Arc<WritesOfHosts>,
    gate: Arc<Gate>,
}

/// What each host has last reported, by its index.
#[derive(Default)]
struct WritesOfHosts(Mutex<BTreeMap<usize, Writes>>);

impl WritesOfHosts {
    /// Stores the writes of a host, and returns the sum of all others.
    fn exchange(&self, host: usize, own: Writes) -> Writes {
        let mut all = self.0.lock().expect("no host panics");
        all.remove(&host);
        let mut sums = Writes::new();
        for (workload, lanes) in all.values().flat_map(|it| it.iter().enumerate()) {
            sums.resize(sums.len().max(workload + 1), Vec::new());
            let sum = &mut sums[workload];
            sum.resize(sum.len().max(lanes.len()), 0);
            sum.iter_mut()
                .zip(lanes)
                .for_each(|(sum, more)| *sum += more);
        }
        all.insert(host, own);
        sums
    }
}

/// Starts a worker on each host of `control`, and waits until its clients are ready.
pub(super) async fn start(plan: &Plan, control: &Control) -> Result<Vec<ClientHost>> {
    let program = &find_program("ordeal", Path::new(""), control.kind())?;
    let writes = &Arc::default();
    let starts = control
        .sessions()
        .enumerate()
        .map(|(index, session)| async move {
            let started = ClientHost::start(plan, program, index, session, writes).await;
            started.with_context(|| format!("cannot start the clients on {}", session.name()))
        });
    try_join_all(starts).await
}

impl ClientHost {
    async fn start(
        plan: &Plan,
        program: &Path,
        index: usize,
        session: &Session,
        writes: &Arc<WritesOfHosts>,
    ) -> Result<ClientHost> {
        let remote = |name: &Path| format!("{FOLDER}/{}", name.display());
        let bundle = Bundle::new(&plan.loaded, &plan.system)?;
        let (system_file, system) = bundle.system;
        session
            .write_file(&remote(&system_file), system, 0o600)
            .await?;
        if plan.system.definition.client.exec.is_some() {
            for (name, original) in &bundle.files {
                session.upload(original, &remote(name), 0o700).await?;
            }
        }
        if let Some(tls) = &plan.system.tls {
            for (name, file) in tls.files().map_err(anyhow::Error::msg)? {
                let copy = remote(&Path::new(CERTIFICATES).join(name));
                session.upload(&file, &copy, 0o600).await?;
            }
        }
        for (name, original) in &bundle.programs {
            // Whether a script is executable decides how it is started.
            let mode = std::fs::metadata(original)?.permissions().mode() & 0o700;
            session.upload(original, &remote(name), mode).await?;
        }
        let ordeal = remote(Path::new("ordeal"));
        session.upload(program, &ordeal, 0o755).await?;
        let worker = Call::new([&ordeal, "worker"]).limit(Duration::ZERO);
        let mut host = ClientHost {
            name: session.name().to_owned(),
            index,
            channel: session.open_channel(&worker).await?,
            sources: Sources::default(),
            writes: Arc::clone(writes),
            gate: Arc::clone(&plan.system.gate),
        };
        let assignment = Assignment {
            playbook: bundle.playbook,
            seed: plan.seed,
            nodes: plan.system.nodes.clone(),
            host: index,
        };
        host.send(&assignment).await;
        host.receive(START_TIMEOUT).await?;
        Ok(host)
    }

    /// Records one round of the host's operations. If the host is lost, the history ends at the last
    /// moment for which it has the operations of all hosts, and None is returned.
    pub(super) async fn round(
        mut self,
        recording: &Recording,
        stop: watch::Receiver<bool>,
    ) -> Option<ClientHost> {
        let recorded = self.record(recording, &stop).await;
        self.gate.release(self.index);
        if let Err(error) = recorded {
            recording
                .recorder
                .fail(format!("lost the clients on {}: {error:#}", self.name));
            return None;
        }
        Some(self)
    }

    async fn record(&mut self, recording: &Recording, stop: &watch::Receiver<bool>) -> Result<()> {
        let (recorder, tally) = (&recording.recorder, &recording.tally);
        let insert = |at: Timestamp, op: &Op| {
            tally.note_clock_uncertainty(at.time_ns, at.uncertainty_ns);
            recorder.insert(at.time_ns, Line::from(op));
        };
        loop {
            match self.receive(SILENCE_MAX).await? {
                Event::Ready => {}
                Event::AskTime {
                    watermark_ns,
                    writes,
                    gate,
                } => {
                    let stop = *stop.borrow() || recording.has_failed();
                    self.send(&Tick {
                        time_ns: recorder.now_ns(),
                        stop,
                        writes_elsewhere: self.writes.exchange(self.index, writes),
                        is_healed: recording.is_healed(),
                        sources: self.sources.clone(),
                        gate: self.gate.exchange(self.index, gate),
                    })
                    .await;
                    recorder.advance(self.index, watermark_ns);
                }
                Event::Invoked(at, op) => insert(at, &op),
                Event::Completed(at, op, measurement) => {
                    insert(at, &op);
                    tally.count(at.time_ns, Line::from(&op), measurement);
                }
                Event::Failed(failure) => {
                    recording.fail(failure.map(|why| format!("client host {}: {why}", self.name)));
                }
                Event::Done => return Ok(()),
            }
        }
    }

    async fn send(&mut self, message: &impl Serialize) {
        let mut line = serde_json::to_vec(message).expect("a message is plain JSON");
        line.push(b'\n');
        // Fails if the worker has ended. Then `receive` reports why.
        let _ = self.channel.stdin.write_all(&line).await;
    }

    async fn receive(&mut self, limit: Duration) -> Result<Event<Op>> {
        let mut line = String::new();
        let read = timeout(limit, self.channel.stdout.read_line(&mut line)).await;
        read.ok()
            .with_context(|| format!("no message for {limit:?}"))??;
        if line.ends_with('\n') {
            return serde_json::from_str(&line).context("invalid message");
        }
        let mut errors = String::new();
        let _ = timeout(SILENCE_MAX, self.channel.stderr.read_to_string(&mut errors)).await;
        match errors.trim().trim_start_matches("error: ") {
            "" => bail!("`ordeal worker` was killed, or the connection was lost"),
            errors => bail!("{errors}"),
        }
    }
}
