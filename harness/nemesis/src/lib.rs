//! The nemesis: installs faults and heals them.
//!
//! Every fault goes through these steps:
//!
//! 1. **Plan**: choose the nodes. All random choices are made here.
//! 2. **Journal**: record the fault before any host is changed.
//! 3. **Install** the fault on all its hosts at once, and verify its effect. Each host records how
//!    to undo it first. If one host fails, the whole fault is undone.
//! 4. **Heal** the fault, verify that it is gone, and remove it from the journal.
//!    Its counters show whether it touched anything of the system's.
//!
//! If the harness dies in between, a watchdog on each host heals the faults there (see [`agent`]),
//! and `ordeal heal` removes the rest from the journal.
//!
//! Each fault has a file in [`faults`], which says what the fault does and what it needs on a host.
//! It turns a [`View`] of the cluster into a [`Plan`], which [`actions`] carries out.
//!
//! This crate is internal to `ordeal`: any release may change its API.

mod actions;
mod agent;
mod error;
mod faults;
mod kind;
mod network;
mod notes;
mod plan;
mod rebooting;
mod recovery;
mod target;
mod trigger;
mod view;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use futures::future::{BoxFuture, join_all};
use ordeal_agent::requests::facts::SurveySockets;
use ordeal_agent::requests::faults::Counters;
use ordeal_control::daemon::Daemon;
use ordeal_control::journal::{Entry, Journal};
use ordeal_control::{Control, Session, names};
use ordeal_system::{Group, Members, System};
use parking_lot::Mutex;
use rand::Rng;
use rand::seq::IndexedRandom;
use tokio::sync::OnceCell;
use tokio::time::{Instant, sleep};
use tracing::warn;

use agent::{Agent, Boots, Watchdogs};
pub use error::NemesisError;
pub use faults::{Ballast, Damage, Disk, Fault, Names, PowerCut, Shape, Strict};
use kind::{FaultKind, draw};
pub use kind::{Outage, Properties, Strain};
pub use network::network_trials;
use network::{Network, netem};
pub use notes::Loss;
use notes::Notes;
pub use ordeal_agent::{Call, Matched, Source};
use plan::{Action, Plan};
pub use recovery::{HealReport, heal_outstanding, heal_tag};
pub use target::Target;
pub use view::Grudge;
use view::View;

/// Asks the system under test for its leaders: one, or one for each of its groups.
pub type Leaders = Arc<dyn Fn() -> BoxFuture<'static, Vec<String>> + Send + Sync>;

/// How long a fault that targets the leader waits for an election.
pub const LEADER_TIMEOUT: Duration = Duration::from_secs(5);

/// Installs and heals faults on the hosts of one cluster.
pub struct Nemesis {
    control: Arc<Control>,
    daemons: BTreeMap<String, Daemon>,
    leaders: Leaders,
    system: Option<Arc<System>>,
    members: Option<Arc<Members>>,
    /// True if the members can change during the run, so that targets depend on the current ones.
    members_change: bool,
    upgrader: Option<actions::Upgrader>,
    tag: String,
    journal: Mutex<Journal>,
    active: Mutex<BTreeMap<u64, Plan>>,
    next_id: AtomicU64,
    prepared: OnceCell<(Watchdogs, Network)>,
    boots: Arc<Boots>,
    /// For each fault, the counters that its hosts reported before they rebooted.
    counted: Mutex<BTreeMap<u64, Vec<(String, Counters)>>>,
}

/// A fault that was installed and verified.
#[derive(Clone, Debug)]
pub struct Installed {
    pub id: u64,
    /// One of [`Fault::KINDS`].
    pub kind: &'static str,
    pub targets: Vec<String>,
    pub grudge: Grudge,
    /// What was done, such as `n1 killed`.
    pub action: String,
    /// What the hosts have reported about it.
    pub remarks: Vec<String>,
    /// The fault with its random choices replaced by their results, to repeat it.
    pub settled: Fault,
    /// True if the fault has no lasting effect that could be healed.
    pub is_over: bool,
    /// The time that the hosts have needed to install it.
    pub took: Duration,
    /// The leader, if the fault was aimed at it.
    pub leader: Option<String>,
    /// The role whose daemons it acts on. None for all daemons of the targets.
    pub role: Option<String>,
    /// The largest losses of a power cut, as far as the hosts can tell.
    pub losses: Vec<Loss>,
}

/// A fault whose outcome is unknown. The fields are those of [`Installed`].
#[derive(Clone, Debug)]
pub struct Attempt {
    pub settled: Fault,
    pub targets: Vec<String>,
    pub description: String,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Healed {
    pub id: u64,
    /// Packets dropped by the fault's rules, whichever program they belong to.
    pub dropped_packets: u64,
    /// The system's calls, messages or packets that the fault has affected, if they are counted.
    pub affected: Option<u64>,
    /// Packets of other programs, such as SSH, that the fault has affected.
    pub unrelated_packets: u64,
    /// For each host, the last [start](ordeal_control::starts) whose process can have met the fault.
    pub last_starts: BTreeMap<String, u64>,
}

/// A fault whose nodes are chosen, and which is not installed yet.
#[derive(Debug)]
pub struct Aimed {
    settled: Fault,
    plan: Plan,
    /// The leader, if the fault is aimed at it.
    leader: Option<String>,
}

impl Aimed {
    pub fn targets(&self) -> &[String] {
        &self.plan.targets
    }

    /// Empty unless the fault is a partition.
    pub fn grudge(&self) -> &Grudge {
        &self.plan.grudge
    }
}

impl Nemesis {
    /// Creates a nemesis for a cluster. `daemons` maps each host to the daemon under test.
    pub fn new(
        control: Arc<Control>,
        journal: Journal,
        daemons: BTreeMap<String, Daemon>,
        leaders: Leaders,
    ) -> Self {
        Self {
            tag: journal.tag().to_owned(),
            boots: Arc::new(Boots::new(&control)),
            counted: Mutex::default(),
            control,
            daemons,
            system: None,
            leaders,
            members: None,
            upgrader: None,
            members_change: false,
            journal: Mutex::new(journal),
            active: Mutex::default(),
            next_id: AtomicU64::new(1),
            prepared: OnceCell::new(),
        }
    }

    /// Adds a system's member list. `change` is true if the members can change during the run.
    #[must_use]
    pub fn with_members(mut self, members: Option<Arc<Members>>, change: bool) -> Self {
        self.members = members;
        self.members_change = change;
        self
    }

    /// Adds a system's data folders, message kinds and faults.
    #[must_use]
    pub fn with_system(mut self, system: &Arc<System>) -> Self {
        self.system = Some(Arc::clone(system));
        self
    }

    /// Starts the watchdog on every host. [`install`](Self::install) does this if
    /// needed, but calling it early makes the first fault faster and reveals problems sooner.
    pub async fn prepare(&self) -> Result<(), NemesisError> {
        self.network().await.map(drop)
    }

    /// The addresses of the hosts. The first call also starts their watchdogs.
    async fn network(&self) -> Result<&Network, NemesisError> {
        let start = || async {
            let starting =
                Watchdogs::start(Arc::clone(&self.control), self.tag.clone(), &self.boots);
            tokio::try_join!(starting, Network::survey(&self.control))
        };
        Ok(&self.prepared.get_or_try_init(start).await?.1)
    }

    /// Finds the addresses that the hosts have now. One that is rebooting keeps those that it had.
    async fn survey_addresses(&self) -> Result<(), NemesisError> {
        let network = self.network().await?;
        let surveys = self.control.sessions().map(async |session| {
            match self.boots.of(session.name()).try_read() {
                Ok(_up) => network.survey_host(session).await,
                Err(_rebooting) => Ok(()),
            }
        });
        futures::future::try_join_all(surveys).await?;
        Ok(())
    }

    /// Checks that every host supports a fault, so that a run does not fail halfway. For a network
    /// fault, this also finds the ports of other programs, whose packets then do not count as its effect.
    pub async fn can(&self, fault: &Fault) -> Result<(), NemesisError> {
        self.check_contained(fault)?;
        let network = self.network().await?;
        if let Fault::Reboot(reboot) = fault {
            let mut hosts = fault.names();
            if hosts.is_empty() {
                hosts.extend(self.control.sessions().map(|it| it.name().to_owned()));
            }
            let checks = hosts
                .iter()
                .map(|host| self.check_reboot(host, reboot.is_hard()));
            return join_all(checks).await.into_iter().collect();
        }
        let properties = fault.properties();
        let agents = || self.control.sessions().map(|host| self.agent(host.name()));
        if properties.counts_packets {
            network
                .survey_ports(agents().collect(), &self.daemons)
                .await?;
        }
        let checks = agents().map(async |agent| {
            if properties.shapes_packets {
                network.check_shaping(agent).await?;
            }
            match properties.host_requirement {
                Some(ability) => agent.check_support(ability).await,
                None => Ok(()),
            }
        });
        join_all(checks).await.into_iter().collect()
    }

    /// True if a process of a host's daemon, or of one of its roles, listens on a port.
    pub async fn listens(&self, host: &str, role: Option<&str>) -> Result<bool, NemesisError> {
        let pidfile = self.daemon(host, role)?.path();
        Ok(network::daemon_listens(
            &self.session(host).ask(SurveySockets { pidfile }).await?,
        ))
    }

    /// Refuses faults that would reach beyond a container: its clock and its volumes are the machine's.
    fn check_contained(&self, fault: &Fault) -> Result<(), NemesisError> {
        if fault.escapes(self.control.kind()) {
            return Err(NemesisError::NotInContainers(fault.kind()));
        }
        Ok(())
    }

    /// Installs a fault and verifies its effect. After an error, the fault is undone, except for
    /// [`NemesisError::Stuck`].
    pub async fn install(
        &self,
        fault: &Fault,
        rng: &mut impl Rng,
    ) -> Result<Installed, NemesisError> {
        self.install_at(fault, None, None, rng).await
    }

    /// Like [`install`](Self::install), with the node that the target `there` stands for, and the group within which
    /// targets are chosen.
    pub async fn install_at(
        &self,
        fault: &Fault,
        there: Option<String>,
        group: Option<&Group>,
        rng: &mut impl Rng,
    ) -> Result<Installed, NemesisError> {
        let aimed = self.aim(fault, there, group, rng).await?;
        self.install_aimed(aimed).await
    }

    /// The first half of [`install_at`](Self::install_at): makes all choices, and disturbs no node.
    pub async fn aim(
        &self,
        fault: &Fault,
        there: Option<String>,
        group: Option<&Group>,
        rng: &mut impl Rng,
    ) -> Result<Aimed, NemesisError> {
        self.check_contained(fault)?;
        self.prepare().await?;
        let kind = fault.as_kind();
        kind.check_options().map_err(NemesisError::BadOptions)?;
        if fault.properties().counts_packets {
            self.survey_addresses().await?;
        }
        // The daemon at the event is frozen, so a question about the members would wait for its timeout.
        let is_plain = |it: &Target| matches!(it, Target::There | Target::All);
        let is_aimed = kind.targets_there() && kind.targets().into_iter().all(is_plain);
        let needs_members = kind.needs_members() || (self.members_change && !is_aimed);
        let mut view = self
            .view(group, kind.needs_leader(), needs_members, rng)
            .await;
        view.there = there;
        let role = kind.target().and_then(Target::role);
        let role = role.filter(|_| fault.properties().acts_on_role);
        for host in self.daemons.keys() {
            if let Ok(daemon) = self.daemon(host, role) {
                view.pidfiles.insert(host.clone(), daemon.pidfile.clone());
            }
        }
        let mut settled = fault.clone();
        settled.as_kind_mut().draw_sizes(rng);
        let mut plan = settled.as_kind_mut().plan(&view, rng)?;
        if let Some(role) = role {
            plan.description = format!("{role} on {}", plan.description);
            plan.role = Some(role.to_owned());
        }
        let is_target = |leader: &String| kind.targets_leader() && plan.targets.contains(leader);
        Ok(Aimed {
            leader: view.leader.filter(is_target),
            settled,
            plan,
        })
    }

    /// The second half of [`install_at`](Self::install_at).
    pub async fn install_aimed(&self, aimed: Aimed) -> Result<Installed, NemesisError> {
        let Aimed {
            settled,
            plan,
            leader,
        } = aimed;
        let began = std::time::Instant::now();
        let (id, notes) = self.execute(&plan).await.map_err(|mut error| {
            if let NemesisError::Indefinite { attempt, .. } = &mut error {
                *attempt = Some(Box::new(Attempt {
                    settled: settled.clone(),
                    targets: plan.targets.clone(),
                    description: plan.description.clone(),
                }));
            }
            error
        })?;
        Ok(Installed {
            took: began.elapsed(),
            id,
            kind: settled.kind(),
            is_over: settled.properties().is_instant,
            leader,
            settled,
            targets: plan.targets,
            grudge: plan.grudge,
            action: plan.description,
            remarks: notes.texts,
            role: plan.role,
            losses: notes.losses,
        })
    }

    /// Journals a plan and executes it. Returns its ID, and notes for its description.
    async fn execute(&self, plan: &Plan) -> Result<(u64, Notes), NemesisError> {
        let id = self.next_id.fetch_add(1, Ordering::Relaxed);
        self.activate(id, plan)?;
        match self.carry_out(id, plan).await {
            Ok(notes) => Ok((id, notes)),
            Err(error) => match self.undo(id).await {
                Ok(_) => Err(error),
                Err(heal) => Err(NemesisError::Stuck {
                    install: Box::new(error),
                    heal: Box::new(heal),
                }),
            },
        }
    }

    /// Journals a plan and marks it as active, unless it conflicts with an active one.
    fn activate(&self, id: u64, plan: &Plan) -> Result<(), NemesisError> {
        let mut active = self.active.lock();
        // In such a system, adding a member wipes and starts it. A kill or a heal must not
        // interfere.
        if self
            .system
            .as_deref()
            .is_some_and(System::starts_when_added)
            && let Some(host) = active.values().find_map(|other| plan.conflict(other))
        {
            let reason = "a node cannot be added and stopped at the same time".into();
            return Err(NemesisError::Busy { host, reason });
        }
        self.journal.lock().install(Entry {
            id,
            description: plan.description.clone(),
            hosts: plan.hosts(),
        })?;
        active.insert(id, plan.clone());
        Ok(())
    }

    /// Heals a fault and verifies that it is gone. Returns an error if it was gone before, because
    /// then it was shorter than recorded.
    pub async fn heal(&self, id: u64) -> Result<Healed, NemesisError> {
        let (plan, all) = self.undo(id).await?;
        let mut healed = Healed {
            id,
            ..Healed::default()
        };
        let (mut lost, mut early) = (0, BTreeSet::new());
        for (host, counters) in &all {
            if let Some(count) = counters.affected {
                *healed.affected.get_or_insert(0) += count;
            }
            if let Some(count) = counters.starts {
                // A host also replies before each of its reboots.
                let start = healed.last_starts.entry(host.clone()).or_insert(count);
                *start = count.max(*start);
            }
            healed.unrelated_packets += counters.unrelated;
            lost += counters.overflow;
            early.extend(counters.was_absent.then_some(host));
        }
        if lost > 0 {
            return Err(NemesisError::Overflow(lost));
        }
        if !early.is_empty() {
            let hosts = names::join(early, ", ");
            return Err(NemesisError::EndedEarly { id, hosts });
        }
        if matches!(plan.actions.first(), Some((_, Action::Drop { .. }))) {
            healed.dropped_packets = healed.affected.unwrap_or(0) + healed.unrelated_packets;
        }
        Ok(healed)
    }

    /// The hosts of an active fault.
    fn hosts_of(&self, id: u64) -> Result<Vec<String>, NemesisError> {
        let hosts = self.active.lock().get(&id).map(Plan::hosts);
        hosts.ok_or(NemesisError::NoSuchFault(id))
    }

    /// Undoes a fault. Returns its plan, and the counters of its hosts.
    async fn undo(&self, id: u64) -> Result<(Plan, Vec<(String, Counters)>), NemesisError> {
        let plan = self.active.lock().get(&id).cloned();
        let plan = plan.ok_or(NemesisError::NoSuchFault(id))?;
        let hosts = plan.hosts();
        let undoing = hosts.iter().map(async |host| {
            let _up = self.boots.of(host).read().await;
            self.agent(host).heal(id).await
        });
        let mut all = Vec::new();
        for (host, counters) in hosts.iter().zip(join_all(undoing).await) {
            all.push((host.clone(), counters?));
        }
        if let (Some(_), Some(system)) = (plan.clients, &self.system) {
            let affected = system.gate.remove(id).await;
            all.push((
                String::new(),
                Counters {
                    affected: Some(affected),
                    ..Counters::default()
                },
            ));
        }
        all.extend(self.counted.lock().remove(&id).into_iter().flatten());
        self.active.lock().remove(&id);
        if let Err(error) = self.journal.lock().healed(id) {
            warn!(%error, "fault {id} is healed, but remains in the journal until `ordeal heal`");
        }
        Ok((plan, all))
    }

    /// Heals all active faults, the newest first.
    pub async fn heal_all(&self) -> Vec<Result<Healed, NemesisError>> {
        let mut all = Vec::new();
        for id in self.active().into_iter().rev() {
            all.push(self.heal(id).await);
        }
        all
    }

    /// The IDs of the active faults.
    pub fn active(&self) -> Vec<u64> {
        self.active.lock().keys().copied().collect()
    }

    /// Stops the watchdogs. Where a fault is still active, the watchdog stays and heals it.
    pub async fn close(self) {
        if let Some((watchdogs, _)) = self.prepared.into_inner() {
            let faulty: Vec<String> = self
                .active
                .into_inner()
                .values()
                .flat_map(Plan::hosts)
                .collect();
            watchdogs.stop(&faulty).await;
        }
    }

    /// Observes the cluster. Asking for the leader and the members is slow, so it is optional.
    async fn view(
        &self,
        group: Option<&Group>,
        needs_leader: bool,
        needs_members: bool,
        rng: &mut impl Rng,
    ) -> View {
        let mut view = View {
            system: self.system.clone(),
            ..View::default()
        };
        for session in self.control.sessions() {
            let name = &session.host().name;
            view.nodes.push(name.clone());
            if let Some(control) = session.control_address() {
                view.control.insert(name.clone(), control);
            }
        }
        if let Some((_, network)) = self.prepared.get() {
            view.addresses = network.addresses();
        }
        for plan in self.active.lock().values().cloned() {
            let stopping = plan.actions.into_iter().filter(|it| it.1.stops_daemon());
            for (host, _) in stopping {
                match plan.role.clone() {
                    Some(role) => _ = view.partly_down.entry(host).or_default().insert(role),
                    None => _ = view.down.insert(host),
                }
            }
            for (node, from) in plan.grudge {
                view.grudges.entry(node).or_default().extend(from);
            }
        }
        view.partly_down
            .retain(|host, _| view.down.insert(host.clone()));
        if let Some(members) = self.members.as_ref().filter(|_| needs_members) {
            view.members = members.configuration().await;
        }
        if let Some(group) = group {
            view.narrow(group);
        } else if needs_leader {
            view.leaders = self.await_leaders().await;
            view.leader = view.leaders.choose(rng).cloned();
        }
        view
    }

    async fn await_leaders(&self) -> Vec<String> {
        let deadline = Instant::now() + LEADER_TIMEOUT;
        loop {
            let leaders = (self.leaders)().await;
            if !leaders.is_empty() || Instant::now() > deadline {
                return leaders;
            }
            sleep(Duration::from_millis(100)).await;
        }
    }

    /// The daemon of a host, or that of one of its roles.
    fn daemon(&self, host: &str, role: Option<&str>) -> Result<&Daemon, NemesisError> {
        let whole = self.daemons.get(host);
        let daemon = whole.and_then(|it| role.map_or(Some(it), |role| it.part(role)));
        daemon.ok_or_else(|| NemesisError::NoDaemon(host.to_owned()))
    }

    fn session(&self, host: &str) -> &Session {
        self.control.host(host)
    }

    fn agent(&self, host: &str) -> Agent<'_> {
        Agent {
            session: self.session(host),
            tag: &self.tag,
        }
    }
}

impl fmt::Debug for Nemesis {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Nemesis")
            .field("tag", &self.tag)
            .field("active", &self.active())
            .finish_non_exhaustive()
    }
}
