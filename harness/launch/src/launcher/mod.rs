//! The [`Launcher`], through which every command starts its runs.

mod interrupt;
mod kept_data;
mod services;

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::convert::Infallible;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Instant;

use anyhow::Context as _;
use ordeal_control::cluster::compose::Stack;
use ordeal_control::cluster::{self, Cluster, Kind, lab};
use ordeal_control::digest::sha256;
use ordeal_control::lock::{ClusterLock, LockError, Use};
use ordeal_control::runtime::runtime;
use ordeal_control::stderr::note;
use ordeal_control::{Control, packages, programs};
use ordeal_operator::hosts::services::objection_to_run;
use ordeal_operator::record::history;
use ordeal_playbook::{FaultEntry, Playbook};
use ordeal_review::report::{Report, shell_word};
use ordeal_runner::{Cause, Ending, Plan, Progress, RunContext};
use ordeal_store::RunFolder;
use ordeal_store::exit::UsageError;
use ordeal_store::verdict::failure::Failure;
use ordeal_system::{Services, System};
use tokio::runtime::Runtime;
use tokio::sync::watch;

pub use self::interrupt::is_interrupted;
use self::services::RunningServices;
use crate::admission;

/// The size of the separate disk of each node, for faults that need one.
const DISK_MB: u32 = 512;

/// The cluster is in use. Unlike the lock's own error, this does not get the exit code of an invalid run.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
struct ClusterInUse(String);

/// The cluster on which runs take place, and the store that keeps them.
#[derive(Debug, Clone)]
pub struct Place {
    pub selector: String,
    pub store: PathBuf,
}

/// That of a command without options.
impl Default for Place {
    fn default() -> Place {
        Place {
            selector: Self::DEFAULT_SELECTOR.into(),
            store: Self::DEFAULT_STORE.into(),
        }
    }
}

impl Place {
    pub const DEFAULT_SELECTOR: &str = "lab";
    pub const DEFAULT_STORE: &str = "store";

    /// The command that reads a run of this store, for a shell.
    pub fn command_to_read(&self, verb: &str, run: &str) -> String {
        let command = format!("ordeal {verb} {}", shell_word(run));
        if self.store == Place::default().store {
            return command;
        }
        format!(
            "{command} --store {}",
            shell_word(&self.store.to_string_lossy())
        )
    }

    /// The command that repeats a run of this store on this cluster, for a shell.
    pub fn command_to_repeat(&self, verb: &str, run: &str) -> String {
        let command = self.command_to_read(verb, run);
        if self.selector == Self::DEFAULT_SELECTOR {
            return command;
        }
        format!("{command} --on {}", shell_word(&self.selector))
    }

    pub fn kind(&self) -> Kind {
        match lab_name(&self.selector) {
            Some(_) => Kind::Lab,
            None => Kind::Inventory,
        }
    }

    /// A further lab with the same store. Its name is not in use for any other store.
    pub(crate) fn sibling(&self, number: usize) -> Place {
        let store = std::path::absolute(&self.store).unwrap_or_default();
        let name = sha256(
            &[
                store.as_os_str().as_encoded_bytes(),
                self.selector.as_bytes(),
            ]
            .concat(),
        );
        Place {
            selector: format!("lab:trial-{name:.8}-{number}"),
            store: self.store.clone(),
        }
    }

    /// Checks if the plan can run on the cluster, without starting anything.
    pub fn check(&self, plan: &Plan) -> anyhow::Result<()> {
        plan.check_files(self.kind()).map_err(UsageError::wrap)?;
        if let Some(stack) = services::stack(self, &plan.system, plan.repeats.as_deref())? {
            plan.clone()
                .on(&stack.preview())
                .map_err(UsageError::wrap)?;
        } else if self.kind() == Kind::Lab {
            plan.check_for_lab().map_err(UsageError::wrap)?;
        }
        Ok(())
    }

    /// The services that are the nodes of a system, if it has no daemon.
    pub fn stack(&self, system: &System) -> anyhow::Result<Option<Stack>> {
        services::stack(self, system, None)
    }
}

/// Runs plans on a cluster, which stays locked until the last one has ended.
#[derive(Debug)]
pub struct Launcher {
    /// As the user has chosen it, also in a further lab.
    pub(crate) place: Place,
    /// The time at which its runs are cut short. It can move.
    pub(crate) limit: Option<watch::Receiver<Instant>>,
    pub progress: Progress,
    pub cluster: Cluster,
    /// The lab that was started for the runs, and has to be stopped afterwards.
    started_lab: Option<String>,
    lock: ClusterLock,
    /// All runs share its sessions.
    pub control: Arc<Control>,
    /// The copy of the user's services that was brought up for the runs.
    services: Option<RunningServices>,
    /// The data folders of the systems that have run so far.
    used_folders: RefCell<BTreeSet<String>>,
    runtime: Runtime,
}

/// The result of some work with a [`Launcher`], and of the clean-up after it.
#[must_use]
pub struct Launched<T> {
    pub value: T,
    pub released: anyhow::Result<()>,
}

impl<T> Launched<T> {
    pub(crate) fn of(
        worked: std::thread::Result<anyhow::Result<T>>,
        released: anyhow::Result<()>,
    ) -> anyhow::Result<Self> {
        if let (Err(_) | Ok(Err(_)), Err(error)) = (&worked, &released) {
            note(format_args!("{error:#}"));
        }
        let value = worked.unwrap_or_else(|panic| resume_unwind(panic))?;
        Ok(Launched { value, released })
    }

    /// For callers whose result is not worth showing if the clean-up has failed.
    pub fn cleanly(self) -> anyhow::Result<T> {
        self.released.map(|()| self.value)
    }
}

impl Launcher {
    /// Does `work` on a cluster that is ready for the plans. Whatever was started for that is stopped again, also
    /// after an error or a panic. With `keep`, a lab stays up.
    pub fn scope<'p, T>(
        place: &Place,
        plans: impl IntoIterator<Item = &'p Plan>,
        keep: bool,
        progress: Progress,
        work: impl FnOnce(&Launcher) -> anyhow::Result<T>,
    ) -> anyhow::Result<Launched<T>> {
        let launcher = Self::prepare(place, plans, keep, progress)?;
        let worked = catch_unwind(AssertUnwindSafe(|| work(&launcher)));
        Launched::of(worked, launcher.release())
    }

    /// Installs what the runs need on this machine, then opens and enters the selected cluster. If it
    /// is a lab that is not running, starts it with enough nodes for all plans, and with disks if any
    /// of them has disk faults.
    pub(crate) fn prepare<'p>(
        place: &Place,
        plans: impl IntoIterator<Item = &'p Plan>,
        keep: bool,
        progress: Progress,
    ) -> anyhow::Result<Self> {
        let selector = place.selector.as_str();
        let (mut nodes, mut disk_mb) = (1, None);
        let plans = Vec::from_iter(plans);
        for plan in &plans {
            // Before the cluster is entered: a lab has no network to download from.
            prepare_systems(plan, place.kind(), &progress)?;
            plan.prepare_flight_recorder(place.kind())?;
            let playbook = &plan.loaded.playbook;
            nodes = nodes.max(playbook.nodes + playbook.client_hosts.len());
            let needs_disk = |entry: &FaultEntry| entry.fault.needs_disk();
            // Without root, the injector's file system takes the place of a disk image.
            if playbook.faults.iter().any(needs_disk) && !lab::is_rootless() {
                disk_mb = Some(DISK_MB);
            }
        }
        if let Some(first) = plans
            .iter()
            .find(|plan| plan.system.services != Services::None)
        {
            return Self::prepare_services(place, first, &plans, progress);
        }
        if disk_mb.is_some() && place.kind() == Kind::Lab && programs::find("xfs_io").is_none() {
            progress.log("install xfsprogs, for power cuts");
            packages::install(&["xfsprogs"]).map_err(anyhow::Error::msg)?;
        }
        cluster::acquire_privileges(selector)?;
        let mut started_lab = None;
        if let Some(name) = lab_name(selector)
            && lab::status(name)?.is_none_or(|status| !status.up)
        {
            progress.phase("lab up");
            lab::up(name, nodes as u16, disk_mb)?;
            started_lab = Some(name.to_owned());
        }
        if place.kind() != Kind::Lab {
            progress.phase("find hosts");
        }
        let opened = cluster::open(selector).map_err(anyhow::Error::from);
        match opened.and_then(|cluster| Self::open(place, cluster, &plans, nodes, progress)) {
            Ok(launcher) => Ok(Self {
                started_lab: started_lab.filter(|_| !keep),
                ..launcher
            }),
            Err(error) => {
                // Two commands can start the same lab at once. It belongs to the one that has the lock.
                if let Some(name) = started_lab.filter(|_| !error.is::<ClusterInUse>()) {
                    lab::down(&name)?;
                }
                Err(error)
            }
        }
    }

    /// Brings up a copy of the services that the plans test.
    fn prepare_services(
        place: &Place,
        first: &Plan,
        plans: &[&Plan],
        progress: Progress,
    ) -> anyhow::Result<Self> {
        let (services, cluster) = RunningServices::up(place, first, plans, &progress)?;
        let nodes = cluster.hosts.len();
        Ok(Self {
            services: Some(services),
            ..Self::open(place, cluster, plans, nodes, progress)?
        })
    }

    /// Enters a cluster and locks the hosts that runs with this number of nodes use.
    fn open(
        place: &Place,
        cluster: Cluster,
        plans: &[&Plan],
        nodes: usize,
        progress: Progress,
    ) -> anyhow::Result<Self> {
        cluster.enter()?;
        let mut used = cluster.clone();
        used.hosts.truncate(nodes);
        let runtime = runtime()?;
        progress.phase("connect");
        let control = Arc::new(runtime.block_on(Control::connect(&used))?);
        runtime.block_on(refuse_services(&control))?;
        runtime.block_on(admission::admit(&cluster, &control, plans, &progress))?;
        let lock = runtime.block_on(async {
            let lock = ClusterLock::acquire(&control, Use::Run).await;
            let lock = lock.map_err(|error| match error {
                LockError::InUse { .. } => ClusterInUse(error.to_string()).into(),
                _ => anyhow::Error::msg(error),
            })?;
            // Somebody may have deployed one while the user was asked.
            refuse_services(&control).await?;
            history::note_tests(&control).await;
            anyhow::Ok(lock)
        })?;
        interrupt::listen()?;
        Ok(Self {
            place: place.clone(),
            progress,
            cluster,
            started_lab: None,
            limit: None,
            services: None,
            lock,
            control,
            used_folders: RefCell::default(),
            runtime,
        })
    }

    /// Runs a plan, and writes its results and report to the store.
    pub fn run(&self, plan: Plan) -> anyhow::Result<FinishedRun> {
        self.run_in(&self.place.store, plan)
    }

    pub fn run_in(&self, store: &Path, plan: Plan) -> anyhow::Result<FinishedRun> {
        let mut plan = plan.on(&self.cluster).map_err(UsageError::wrap)?;
        plan.selected = (self.cluster.kind == Kind::Lab).then(|| self.place.selector.clone());
        if let Some(services) = &self.services {
            services.begin(&mut plan)?;
        }
        let folder = RunFolder::create(store, &plan.loaded.playbook.name)?;
        if plan.purpose.is_none() {
            folder.make_latest()?;
        }
        let purpose = plan
            .purpose
            .as_ref()
            .map(|it| format!(" ({it})"))
            .unwrap_or_default();
        let (name, seed) = (folder.name(), plan.seed);
        self.progress
            .log(&format!("run {name} with seed {seed}{purpose}"));
        let ending = Ending::default();
        let own_folders = BTreeSet::from_iter(plan.system.definition.data.clone());
        let earlier_folders = self.used_folders.replace_with(|used| &*used | &own_folders);
        let run = RunContext {
            old_data: &earlier_folders - &own_folders,
            plan: &plan,
            cluster: &self.cluster,
            control: &self.control,
            folder: &folder,
            progress: &self.progress,
            ending: ending.clone(),
        };
        let (record, results) = self.block_on(async {
            tokio::select! {
                ran = ordeal_runner::run(run) => ran,
                never = self.end_early(ending, plan.cut_off) => match never {},
            }
        })?;
        if results.verdict == ordeal_checker::Verdict::Invalid
            && plan.awaits.is_none()
            && let Some(Err(error)) =
                self.until_interrupted(kept_data::fetch(&plan, &self.cluster, &folder))
        {
            self.progress
                .log(&format!("the nodes' data is not kept: {error:#}"));
        }
        // A search reports only what it looks for.
        for exit in Failure::undecided(&results) {
            let is_stall = exit.property() == ordeal_store::verdict::PROGRESS;
            let who = if is_stall { "the system" } else { "a daemon" };
            self.progress
                .log(&format!("{name}: {who} {exit}; `ordeal findings` lists it"));
        }
        self.progress.phase("report");
        let remarked = self.services.iter().try_for_each(|it| it.end(&folder));
        let mut report = Report::new(folder.path(), record, results)?;
        // The report has added the response times.
        let stored = folder.write_json("results.json", report.results());
        if let Err(error) = stored.and(remarked).and(report.write()) {
            report = report.with_error(format!("{error:#}"));
        }
        folder.hand_over();
        self.progress.finish();
        Ok(FinishedRun { folder, report })
    }

    /// Runs a future with access to the cluster, unless the user or the limit interrupts it.
    pub fn until_interrupted<T>(&self, future: impl Future<Output = T>) -> Option<T> {
        self.block_on(async {
            tokio::select! {
                done = future => Some(done),
                _ = self.interruption() => None,
            }
        })
    }

    pub fn is_interrupted(&self) -> bool {
        is_interrupted()
            || self
                .limit
                .as_ref()
                .is_some_and(|it| *it.borrow() <= Instant::now())
    }

    /// Waits for a signal or for the limit, and names it.
    async fn interruption(&self) -> &'static str {
        let mut signals = interrupt::subscribe();
        let limit = async {
            let mut limit = self.limit.clone()?;
            loop {
                let time = (*limit.borrow_and_update()).into();
                match tokio::time::timeout_at(time, limit.changed()).await {
                    Ok(moved) => moved.ok()?,
                    Err(_) => return Some("the search ended"),
                }
            }
        };
        tokio::select! {
            Ok(signal) = signals.wait_for(Option::is_some) => signal.expect("this was awaited"),
            Some(name) = limit => name,
        }
    }

    /// Runs a future with access to the cluster.
    pub fn block_on<T>(&self, future: impl Future<Output = T>) -> T {
        self.runtime.block_on(future)
    }

    /// Ends a run when the user interrupts it, or when another command takes the cluster over.
    async fn end_early(&self, ending: Ending, cut_off: Option<Instant>) -> Infallible {
        let cut = async {
            if let Some(time) = cut_off {
                tokio::time::sleep_until(time.into()).await;
                ending.add(Cause::Signal("the search ended"));
            }
        };
        let interrupt = async { ending.add(Cause::Signal(self.interruption().await)) };
        let lose = async { ending.add(Cause::TakenOver(self.lock.lost().await.to_string())) };
        tokio::join!(interrupt, lose, cut);
        std::future::pending().await
    }

    /// Stops the lab or the services that `prepare` has started.
    pub(crate) fn release(self) -> anyhow::Result<()> {
        drop((self.lock, self.control));
        if let Some(services) = self.services {
            self.progress.phase("services down");
            services.down()?;
        }
        if let Some(name) = self.started_lab {
            self.progress.phase("lab down");
            lab::down(&name).with_context(|| format!("cannot stop lab {name}"))?;
        }
        self.progress.finish();
        Ok(())
    }
}

async fn refuse_services(control: &Control) -> anyhow::Result<()> {
    match objection_to_run(control).await? {
        Some(why) => Err(ClusterInUse(why).into()),
        None => Ok(()),
    }
}

/// Applies a change to the playbook. Returns `None` if the result is not valid.
pub fn changed(plan: &Plan, change: impl FnOnce(&mut Playbook)) -> Option<Plan> {
    let mut loaded = plan.loaded.clone();
    change(&mut loaded.playbook);
    // A smaller plan need not reach the coverage goals.
    loaded.playbook.expect = loaded.playbook.expect.without_coverage();
    Plan::of(loaded.written_again().ok()?, plan.seed).ok()
}

/// Installs and builds what the plan's systems need on this machine.
pub fn prepare_systems(plan: &Plan, kind: Kind, progress: &Progress) -> anyhow::Result<()> {
    let log = |text: &str| progress.log(text);
    for system in plan.systems() {
        system.prepare_machine(kind, &log)?;
    }
    for command in &plan.loaded.playbook.commands {
        command.program().prepare(&log)?;
    }
    Ok(())
}

/// The name in a selector such as `lab:mine`. None for other kinds of clusters.
pub fn lab_name(selector: &str) -> Option<&str> {
    match selector.split_once(':') {
        None if selector == "lab" => Some(lab::DEFAULT_NAME),
        Some(("lab", name)) => Some(name),
        _ => None,
    }
}

#[derive(Debug)]
pub struct FinishedRun {
    pub folder: RunFolder,
    pub report: Report,
}
