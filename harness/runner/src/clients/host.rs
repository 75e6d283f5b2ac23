//! `ordeal worker`: runs a share of a run's clients on a client host, and reports on stdout.

use std::io::{self, BufWriter, Stdout, Write};
use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use ordeal_system::ClientFailure;
use ordeal_system::gate::{Gate, Report};
use ordeal_system::workload::Shared;
use ordeal_yaml::source::Source;
use serde::de::DeserializeOwned;
use tokio::runtime::Runtime;
use tokio::sync::watch;

use super::clock::{Clock, RoundTrip};
use super::final_reads::Sources;
use super::protocol::{Assignment, CERTIFICATES, Event, FOLDER, Tick, Timestamp, Writes};
use super::worker::{Sink, run_workers};
use super::{final_reads, local};
use crate::plan::Plan;
use crate::recorder::Line;
use crate::tally::Measurement;

/// The pause between two round trips.
const TICK_INTERVAL: Duration = Duration::from_millis(10);

/// The number of round trips before the first operation, so that it has tight bounds.
const WARM_UP_TICKS: usize = 16;

/// Reads an assignment from stdin and carries it out.
pub fn serve_as_worker(runtime: &Runtime) -> Result<()> {
    let assignment: Assignment = receive()?;
    let folder = Path::new(FOLDER);
    let loaded = ordeal_playbook::parse(Source {
        file: folder.join("playbook.yaml"),
        text: assignment.playbook,
    })?;
    let plan = Plan::of(loaded, assignment.seed)?.with_nodes(assignment.nodes)?;
    if let Some(tls) = &plan.system.tls {
        tls.use_copies(&folder.join(CERTIFICATES));
    }
    plan.system.prepare_clients(&|_| ())?;
    let workers = runtime.block_on(local::start(&plan, assignment.host, &folder.join("logs")))?;

    let mut shared = vec![Shared::default(); plan.loads().len()];
    for worker in &workers {
        shared[worker.workload] = worker.shared.clone();
    }
    let link = Arc::new(Link::new(
        plan.widens_intervals(),
        shared,
        Arc::clone(&plan.system.gate),
    ));
    link.lock().send(&Event::Ready);
    let workers = link.round(
        runtime,
        run_workers(workers, link.clone(), link.stop.subscribe()),
    )?;
    let sink = link.clone();
    link.round(runtime, async move {
        let sources = sink.lock().sources.clone();
        final_reads::run(&plan, workers, &sources, &*sink).await;
    })
}

fn receive<T: DeserializeOwned>() -> Result<T> {
    let line = io::stdin().lines().next().context("the run has ended")??;
    Ok(serde_json::from_str(&line)?)
}

/// The connection to the run.
#[derive(Debug)]
struct Link {
    /// Times are read under this lock, so that no line is sent after a later watermark.
    state: Mutex<State>,
    stop: watch::Sender<bool>,
    widens_intervals: bool,
    /// By the index of the workload.
    shared: Vec<Shared>,
    gate: Arc<Gate>,
}

#[derive(Debug)]
struct State {
    start: Instant,
    output: BufWriter<Stdout>,
    /// None before the first round trip.
    clock: Option<Clock>,
    is_healed: bool,
    /// See [`Tick::sources`].
    sources: Sources,
}

impl Link {
    fn new(widens_intervals: bool, shared: Vec<Shared>, gate: Arc<Gate>) -> Link {
        let state = State {
            start: Instant::now(),
            output: BufWriter::with_capacity(64 << 10, io::stdout()),
            clock: None,
            is_healed: false,
            sources: Sources::default(),
        };
        Link {
            state: Mutex::new(state),
            stop: watch::Sender::new(false),
            widens_intervals,
            shared,
            gate,
        }
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().expect("no writer panics")
    }

    /// Runs `work`, and keeps the bounds of the clock tight meanwhile.
    fn round<T: Send + 'static>(
        &self,
        runtime: &Runtime,
        work: impl Future<Output = T> + Send + 'static,
    ) -> Result<T> {
        for _ in 0..WARM_UP_TICKS {
            self.tick()?;
        }
        let work = runtime.spawn(work);
        while !work.is_finished() {
            std::thread::sleep(TICK_INTERVAL);
            self.tick()?;
        }
        let result = runtime.block_on(work)?;
        // Notices a jump of the clock during the last operations.
        self.tick()?;
        let mut state = self.lock();
        state.send(&Event::Done);
        state.output.flush()?;
        Ok(result)
    }

    /// Asks the run for the time.
    fn tick(&self) -> Result<()> {
        let writes = self.shared.iter().map(Shared::writes).collect();
        let sent = self.lock().ask_time(writes, self.gate.report())?;
        let tick: Tick = receive()?;
        self.gate.follow(tick.gate);
        if tick.stop {
            self.stop.send_replace(true);
        }
        let mut state = self.lock();
        let trip = RoundTrip {
            sent,
            answer: tick.time_ns,
            received: state.now(),
        };
        if let Err(why) = state.clock.get_or_insert(Clock::new(trip)).update(trip) {
            state.send(&Event::Failed(ClientFailure::Invalid(why.to_owned())));
        }
        (state.is_healed, state.sources) = (tick.is_healed, tick.sources);
        for (shared, writes) in self.shared.iter().zip(tick.writes_elsewhere) {
            shared.set_writes_elsewhere(writes);
        }
        Ok(())
    }
}

impl State {
    fn now(&self) -> u64 {
        self.start.elapsed().as_nanos() as u64
    }

    /// Returns the local time of the request.
    fn ask_time(&mut self, writes: Writes, gate: Report) -> io::Result<u64> {
        let sent = self.now();
        let watermark_ns = self.clock.as_ref().map_or(0, |clock| clock.earliest(sent));
        self.send(&Event::AskTime {
            watermark_ns,
            writes,
            gate,
        });
        self.output.flush()?;
        Ok(sent)
    }

    /// The earliest possible time, and the wait until the latest has passed.
    fn read_clock(&self) -> (Timestamp, Duration) {
        let now = self.now();
        let clock = self
            .clock
            .as_ref()
            .expect("a round begins with round trips");
        let at = Timestamp {
            time_ns: clock.earliest(now),
            uncertainty_ns: clock.uncertainty(now).as_nanos() as u64,
        };
        (at, clock.wait(now))
    }

    fn send(&mut self, event: &Event<Line<'_>>) {
        // If the run is gone, the next round trip fails and ends the program.
        let _ = serde_json::to_writer(&mut self.output, event);
        let _ = self.output.write_all(b"\n");
    }
}

impl Sink for Link {
    fn invoke(&self, line: Line<'_>) -> u64 {
        let mut state = self.lock();
        let (at, _) = state.read_clock();
        state.send(&Event::Invoked(at, line));
        at.time_ns
    }

    fn complete(&self, line: Line<'_>, measurement: Measurement) -> Duration {
        let mut state = self.lock();
        let (mut at, mut wait) = state.read_clock();
        if self.widens_intervals {
            at.time_ns += at.uncertainty_ns;
        } else {
            wait = Duration::ZERO;
        }
        state.send(&Event::Completed(at, line, measurement));
        wait
    }

    fn is_healed(&self) -> bool {
        self.lock().is_healed
    }

    fn fail(&self, failure: ClientFailure) {
        self.lock().send(&Event::Failed(failure));
    }
}
