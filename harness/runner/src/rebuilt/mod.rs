//! Continues a recorded run from a state that a crash could have left.
//!
//! The system starts on the rebuilt folders. The run's own clients read everything back and write, the daemons
//! are killed and started, and the clients read again. The run's own checks judge the whole history, the
//! invariants and the replicas, and each node must serve as in a run.
//!
//! This is a quick look, with short timeouts. Only a run with a real fault proves a violation.

mod history;
mod nodes;
mod resume;

use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use futures::future::join_all;
use ordeal_agent::crash::{Request, State, Status};
use ordeal_checker::Verdict;
use ordeal_checker::history::{Op, segments};
use ordeal_control::cluster::Cluster;
use ordeal_control::{Control, secrets};
use ordeal_store::RunFolder;
use ordeal_store::verdict::{CRASHES, Property, RECOVERY, ServerError};
use ordeal_system::workload::Shared;
use ordeal_system::{Client, Deployment, Probes};
use ordeal_yaml::units::Span;
use regex_lite::Regex;
use serde::{Deserialize, Serialize};
use tempfile::TempDir;
use tokio::sync::watch;

use super::checks::{crashes, invariants, judge, replicas};
use super::clients::final_reads::{self, Sources};
use super::clients::local;
use super::clients::worker::{Sink, Worker, run_workers};
use super::ending::Ending;
use super::plan::Plan;
use super::recorder::Recorder;
use super::tally::{Access, Duties};
use history::History;
use nodes::Nodes;

/// The time that replicas have to converge: in a single node, and in a cluster.
const CONVERGE: (Duration, Duration) = (Duration::from_millis(100), Duration::from_secs(3));

/// The pause between two probes is a tenth of the time so far, but at least and at most this.
const PAUSE: (Duration, Duration) = (Duration::from_millis(3), Duration::from_millis(200));

/// The injector is asked for exits after this many probes.
const PROBES_PER_LOOK: u32 = 8;

/// Each client gets this many operations to come up with a write.
const ROUNDS_TO_WRITE: u32 = 8;

/// A crash of all nodes.
pub struct Crash<'a> {
    /// One for each node.
    pub states: Vec<State>,
    /// The history before it.
    pub lines: &'a [Op],
    /// Its time in the history. None if the system was still being set up.
    pub time: Option<Duration>,
}

/// The way in which a system has failed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Symptom {
    /// It does not start, or does not serve.
    NotRecovered,
    /// The history is invalid, replicas differ, or an invariant is broken.
    WrongData,
    /// There is no verdict.
    Undecided,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Trouble {
    pub symptom: Symptom,
    pub reason: String,
    /// For wrong data: the property, and the name of its anomaly.
    #[serde(default)]
    pub anomaly: Option<String>,
    /// True if more time might have helped.
    pub has_timed_out: bool,
    /// True if the harness has failed.
    #[serde(default)]
    pub is_of_harness: bool,
}

impl Trouble {
    /// A property that is not valid.
    pub fn of(property: &Property) -> Trouble {
        let symptom = match property.verdict {
            Verdict::Invalid if [CRASHES, RECOVERY].contains(&&*property.name) => {
                Symptom::NotRecovered
            }
            Verdict::Invalid => Symptom::WrongData,
            _ => Symptom::Undecided,
        };
        let Property {
            name,
            reason,
            report,
            ..
        } = property;
        let anomaly = report
            .anomalies
            .first()
            .filter(|_| symptom == Symptom::WrongData);
        Trouble {
            anomaly: anomaly.map(|it| format!("{name}: {}", it.name)),
            ..trouble(symptom, format!("{name}: {reason}"), false)
        }
    }
}

/// What became of one state.
#[derive(Debug)]
pub struct Attempt {
    pub trouble: Option<Trouble>,
    /// The time in which the harness waited for the system and its clients.
    pub waited: Duration,
    /// The longest start or round of operations.
    pub longest_step: Duration,
}

/// A lab in which a system is installed, for one state after the other.
pub struct Rebuilder {
    plan: Plan,
    control: Arc<Control>,
    deployment: Deployment,
    probes: Arc<Probes>,
    nodes: Nodes,
    clients: Vec<Client>,
    /// Has the workloads' programs, and the history of the current state.
    folder: (RunFolder, TempDir),
    errors: Regex,
    duties: Duties,
}

fn trouble(symptom: Symptom, reason: impl AsRef<str>, has_timed_out: bool) -> Trouble {
    Trouble {
        symptom,
        reason: secrets::mask_foreign(reason.as_ref()).into_owned(),
        anomaly: None,
        has_timed_out,
        is_of_harness: false,
    }
}

impl Rebuilder {
    /// Installs the system of a recorded run. This deletes the data on the nodes. `calm` is the run's history
    /// before its first restart.
    pub async fn open(
        plan: Plan,
        cluster: &Cluster,
        recorded: &RunFolder,
        calm: &[Op],
    ) -> Result<Rebuilder> {
        let mut plan = plan.on(cluster)?;
        let store = tempfile::tempdir()?;
        let folder = RunFolder::create(store.path(), "state")?;
        super::setup::record_plan(&plan, &folder)?;
        let converge = if plan.system.nodes.len() == 1 {
            CONVERGE.0
        } else {
            CONVERGE.1
        };
        for load in &mut plan.loaded.playbook.workloads {
            (load.converge, load.rate) = (Some(Span(converge)), None);
        }
        let control = Arc::new(Control::connect(&plan.hosts_of(cluster)).await?);
        let deployment = Deployment::new(Arc::clone(&plan.system), Arc::clone(&control))?;
        deployment
            .install()
            .await
            .context("cannot deploy the system")?;
        let probes = Probes::new(Arc::clone(&plan.system), Arc::clone(&control));
        let patterns = crashes::patterns(&plan.system.definition.crash_log());
        let clients = local::clients(&plan, &folder.file("logs"))?;
        for client in &clients {
            // A shared program keeps running, so its start does not count against the first state.
            let mut connection = client.connect(0, plan.system.servers()[0]);
            connection.launch().await.map_err(anyhow::Error::msg)?;
            connection.close().await;
        }
        Ok(Rebuilder {
            nodes: Nodes::start(&deployment, &control, recorded).await?,
            probes: Arc::new(probes.map_err(anyhow::Error::msg)?),
            clients,
            errors: Regex::new(&format!("(?m){}", patterns.join("|")))?,
            duties: Duties::new(&plan, calm),
            folder: (folder, store),
            plan,
            control,
            deployment,
        })
    }

    /// Writes the [archive](ordeal_system::System::archive) of each node after a crash into a folder.
    pub async fn archive(&self, states: &[State], folder: &Path) -> Result<()> {
        self.nodes
            .ask(|at| vec![Request::Restore(states[at])])
            .await?;
        archive(&self.plan, &self.control, folder).await
    }

    /// Continues the run after a crash. Each start, and each round of operations, may take `patience`.
    pub async fn attempt(&self, crash: &Crash<'_>, patience: Duration) -> Result<Attempt> {
        let (folder, time) = (&self.folder.0, crash.time.unwrap_or_default());
        // There is none before the first state.
        let _ = std::fs::remove_file(folder.file(segments::FILE));
        let began = Instant::now()
            .checked_sub(time)
            .context("the machine has only just started")?;
        let recorder = Recorder::create(folder.path(), began)?;
        let history = Arc::new(History::new(&self.plan, recorder, self.duties.clone()));
        let logs = folder.file("logs");
        let workers = local::workers(&self.plan, &self.clients, 0, &logs).await?;
        let mut workers: Vec<Worker> = workers.into_iter().map(|(worker, _)| worker).collect();
        resume::replay(crash.lines, time, &mut workers, &history.recorder).await?;
        self.nodes
            .ask(|at| vec![Request::Restore(crash.states[at]), Request::Start])
            .await?;
        let started = Instant::now();
        let exercised = self
            .exercise(crash, &mut workers, &history, patience)
            .await?;
        let (observed, mut found) =
            exercised.map_or_else(|it| (Vec::new(), Some(it)), |it| (it, None));
        let (waited, longest_step) = (started.elapsed(), history.end_step());
        for worker in &mut workers {
            worker.connection.close().await;
        }
        let statuses = self
            .nodes
            .ask(|_| vec![Request::Kill, Request::Logs])
            .await?;
        history.recorder.flush(u64::MAX);
        found = self.signs_of_crash(&statuses).or(found);
        if let Some(why) = history.lock().failure.take().or(history.recorder.error()) {
            found = found.or(Some(trouble(Symptom::Undecided, why, false)));
        } else if found
            .as_ref()
            .is_none_or(|it| it.symptom == Symptom::Undecided)
        {
            found = self.judge(observed)?.or(found);
        }
        Ok(Attempt {
            trouble: found,
            waited,
            longest_step,
        })
    }

    /// Returns the properties that were observed on the nodes.
    async fn exercise(
        &self,
        crash: &Crash<'_>,
        workers: &mut Vec<Worker>,
        history: &Arc<History>,
        patience: Duration,
    ) -> Result<Result<Vec<Property>, Trouble>> {
        let (mut observed, mut polling) = (Vec::new(), None);
        for is_first in [true, false] {
            if !is_first {
                self.nodes.ask(|_| vec![Request::Kill]).await?;
                self.nodes.ask(|_| vec![Request::Start]).await?;
            }
            let which = if is_first {
                "after the crash"
            } else {
                "after the next kill"
            };
            let failed = |what: &str, why: String| {
                Ok(Err(trouble(
                    Symptom::NotRecovered,
                    format!("{what} {which}: {why}"),
                    true,
                )))
            };
            let is_early = is_first && crash.time.is_none();
            let definition = &self.plan.system.definition;
            history.begin_step(patience);
            // Without `init`, it does not become ready.
            if (!is_early || definition.once.init.is_empty())
                && let Err(why) = self.wait_ready(patience).await?
            {
                return failed("it does not become ready", why);
            }
            history.end_step();
            let setup = [
                &definition.once.init,
                &definition.settle,
                &definition.once.settle,
            ];
            if is_early
                && setup.iter().any(|commands| !commands.is_empty())
                && let Err(error) = self.deployment.set_up(&self.probes).await
            {
                let why = format!("the setup failed {which}: {error:#}");
                return Ok(Err(trouble(Symptom::Undecided, why, false)));
            }
            for worker in workers.iter_mut() {
                worker.reconnect().await;
            }
            if is_first {
                polling = invariants::start(
                    &self.plan,
                    &self.probes,
                    &history.recorder,
                    &Ending::default(),
                )
                .await?;
            }
            let mut served = self.read(workers, history, patience).await;
            if is_first && served.is_ok() {
                served = self.write(workers, history, patience).await;
            }
            if let Err(what) = served {
                return failed(&what, history.lock().error.clone());
            }
        }
        history.end_step();
        let system = &self.plan.system;
        let servers: Vec<_> = system
            .nodes
            .iter()
            .filter(|it| system.serves_clients(it))
            .collect();
        let limit = patience.min(replicas::CATCH_UP_TIMEOUT);
        observed.extend(replicas::compare(system, &self.probes, &servers, limit).await);
        if let Some(polling) = polling {
            observed.push(polling.finish().await?);
        }
        Ok(Ok(observed))
    }

    /// True if the trial operation of a workload changes data. Trials are in no history, so a counter that starts
    /// again only shows that after it has repeated their values.
    fn has_hidden_writes(&self, load: usize) -> bool {
        let (planned, shared) = (self.plan.loads()[load], Shared::default());
        let kind = &planned.load.kind;
        let mut trials = planned
            .slots()
            .filter_map(|slot| kind.trial(planned.context(slot, &shared)));
        trials.any(|it| !kind.is_read_only(&it))
    }

    /// A node that fails the reads or the writes of some workload.
    fn failing(&self, history: &History, access: Access) -> Option<String> {
        let mut loads = 0..self.plan.loaded.playbook.workloads.len();
        loads.find_map(|load| history.lock().duties.failing(&self.plan, load, access))
    }

    /// Reads everything back through every node. The error says what does not work.
    async fn read(
        &self,
        workers: &mut [Worker],
        history: &History,
        patience: Duration,
    ) -> Result<(), String> {
        let sources = Sources {
            members: self.plan.system.servers(),
            recovered: Vec::new(),
        };
        history.begin_step(patience);
        if !final_reads::read(&self.plan, workers, &sources, history).await {
            return Err("its data cannot be read".into());
        }
        while let Some(node) = self.failing(history, Access::Read) {
            if history.has_failed() {
                return Err(format!("{node} does not serve reads"));
            }
            tokio::time::sleep(PAUSE.1).await;
            final_reads::read(&self.plan, workers, &sources, history).await;
        }
        Ok(())
    }

    /// The inner error is the answer to the last probe.
    async fn wait_ready(&self, patience: Duration) -> Result<Result<(), String>> {
        let (began, mut waiting) = (Instant::now(), Vec::from_iter(&self.plan.system.nodes));
        let mut probes = 0;
        loop {
            tokio::time::sleep((began.elapsed() / 10).clamp(PAUSE.0, PAUSE.1)).await;
            let answers = join_all(waiting.iter().map(|node| self.probes.ask_ready(node))).await;
            let mut are_ready = answers.iter().map(Result::is_ok);
            waiting.retain(|_| are_ready.next() == Some(false));
            let Some(why) = answers.into_iter().find_map(Result::err) else {
                return Ok(Ok(()));
            };
            probes += 1;
            let has_exited = probes % PROBES_PER_LOOK == 0
                && self
                    .nodes
                    .ask(|_| Vec::new())
                    .await?
                    .iter()
                    .any(|it| !it.exits.is_empty());
            if has_exited || began.elapsed() > patience {
                return Ok(Err(why));
            }
        }
    }

    /// Lets the clients go on until each workload that writes has done so through every node.
    async fn write(
        &self,
        workers: &mut Vec<Worker>,
        history: &Arc<History>,
        patience: Duration,
    ) -> Result<(), String> {
        history.begin_step(patience);
        let loads = self.plan.loaded.playbook.workloads.iter().enumerate();
        let mut lacking: Vec<usize> = loads
            .filter(|(_, it)| it.kind.writes(it))
            .map(|it| it.0)
            .collect();
        let mut rounds = 0;
        while !lacking.is_empty() && !history.has_failed() {
            for worker in workers.iter_mut() {
                worker.left = u64::from(lacking.contains(&worker.workload));
            }
            let (_going, stop) = watch::channel(false);
            *workers = run_workers(std::mem::take(workers), Arc::clone(history) as _, stop).await;
            // The generator of a user's workload can end.
            let has_ended = |load| {
                workers
                    .iter()
                    .filter(|it| it.workload == load)
                    .all(|it| it.left > 0)
            };
            let is_served = |load: usize| {
                let round = history.lock();
                let mut writers = workers
                    .iter()
                    .filter(|it| it.workload == load && it.left == 0);
                // The generator of a user's workload can have clients that only read.
                let have_written = writers.all(|it| round.writers.contains(&(load, it.home)));
                let have_tried =
                    rounds >= ROUNDS_TO_WRITE || (have_written && !self.has_hidden_writes(load));
                have_tried
                    && round.written.contains(&load)
                    && round
                        .duties
                        .failing(&self.plan, load, Access::Write)
                        .is_none()
            };
            lacking.retain(|load| !is_served(*load) && (history.has_failed() || !has_ended(*load)));
            rounds += 1;
        }
        match self.failing(history, Access::Write) {
            _ if lacking.is_empty() => Ok(()),
            Some(node) => Err(format!("{node} takes no writes")),
            None => Err("it takes no writes".into()),
        }
    }

    fn signs_of_crash(&self, statuses: &[Status]) -> Option<Trouble> {
        let mut nodes = self.plan.system.nodes.iter().zip(statuses);
        let reason = nodes.find_map(|(node, Status { exits, logs })| {
            let error = logs
                .iter()
                .find_map(|log| log[self.errors.find(log)?.start()..].lines().next());
            let (what, line) = match (exits.first(), error) {
                (Some((part, code)), _) => {
                    let own = ServerError::of_exit(&logs[*part], *code);
                    let title = own.map(|it| format!(": {}", it.title)).unwrap_or_default();
                    let what = format!("exited ({}){title}", crashes::describe(*code));
                    (what, error.or(logs[*part].lines().next_back()))
                }
                (None, Some(_)) => ("reported an error in the program".to_owned(), error),
                (None, None) => return None,
            };
            Some(format!(
                "{} {what}; log: {}",
                node.name,
                crashes::quote(line.unwrap_or_default()).concat()
            ))
        });
        reason.map(|it| trouble(Symptom::NotRecovered, it, false))
    }

    fn judge(&self, observed: Vec<Property>) -> Result<Option<Trouble>> {
        let mut properties = judge::judge(self.folder.0.path(), &self.plan.parts(), &[])?;
        properties.extend(observed);
        let first = |verdict| properties.iter().find(|it| it.verdict == verdict);
        Ok(first(Verdict::Invalid)
            .or(first(Verdict::Unknown))
            .map(Trouble::of))
    }
}

/// Writes the [archive](ordeal_system::System::archive) of each node's present data into a folder.
pub async fn archive(plan: &Plan, control: &Control, folder: &Path) -> Result<()> {
    for node in &plan.system.nodes {
        let (session, file) = (
            control.host(&node.name),
            folder.join(format!("{}.tar.gz", node.name)),
        );
        let archived = plan.system.archive(session, node, &file).await;
        // A part of an archive would pass for the data.
        let archived = archived.inspect_err(|_| drop(std::fs::remove_file(&file)));
        archived.with_context(|| format!("cannot pack the data of {}", node.name))?;
    }
    Ok(())
}
