//! The plan of a run: a playbook, a system and a seed, checked against each other before any host is
//! contacted.

mod checks;
mod deadline;
mod loads;
mod repeated_faults;
mod stored_system;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use anyhow::bail;
use ordeal_checker::models::fenced_lock;
use ordeal_control::cluster::compose::Recipe;
use ordeal_control::cluster::{Cluster, Kind};
use ordeal_control::digest::sha256;
use ordeal_control::secrets;
use ordeal_nemesis::Fault;
use ordeal_playbook::matrix::Cell;
use ordeal_playbook::scenes::Staged;
use ordeal_playbook::{FAULTS_MAX, FaultEntry, Loaded, Time};
use ordeal_store::RunFolder;
use ordeal_store::record::{Mark, Part, Phases, RunRecord};
use ordeal_store::verdict::Results;
use ordeal_store::verdict::failure::Failure;
use ordeal_system::generator::{self, PlannedFault, Schedule};
use ordeal_system::program::Ability;
use ordeal_system::workload::Load;
use ordeal_system::{Node, Services, System, compile};
use ordeal_yaml::source::{Source, YamlError};
use ordeal_yaml::units::JitteredSpan;
use serde_json::{Value, json};

use checks::{check_command_files, check_names, founders, is_certainly_unknown, system};
pub use deadline::Deadline;
pub(super) use loads::PlannedLoad;
use stored_system::current_system;

/// Duration of a fault without `for:`.
pub(super) const DEFAULT_DURATION: Duration = Duration::from_secs(5);

/// Why a run records the calls to the disks.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CallsFor {
    /// To list the steps of a scene.
    Steps,
    /// To rebuild the states of a sweep. Each node then also compares its data with the recording, which can take seconds.
    States,
}

#[derive(Debug, Clone)]
pub struct Plan {
    pub loaded: Loaded,
    /// The system, compiled for the cluster's nodes.
    pub system: Arc<System>,
    pub seed: u64,
    /// The planned faults, in order.
    pub faults: Vec<PlannedFault>,
    /// The scenes that the playbook has named. Their faults are now its last entries.
    pub scenes: Vec<Staged>,
    /// End the run at the first violation.
    pub stop_on_violation: bool,
    /// See [`RunRecord::purpose`]. Such a run is not the `latest`.
    pub purpose: Option<String>,
    /// See [`RunRecord::origin`].
    pub origin: Option<String>,
    /// Set if the run is part of a campaign.
    pub mark: Option<Mark>,
    /// Record all changes to the data folders.
    pub records_calls: Option<CallsFor>,
    /// Leaves out faults with `from: recovery` once the time of a search is over.
    pub deadline: Option<Deadline>,
    /// The run is interrupted at this time.
    pub cut_off: Option<std::time::Instant>,
    /// Leave the processors to other labs: ask less often for what only the report shows, and do not wait for a slow
    /// shutdown after the run.
    pub is_frugal: bool,
    /// The folder of the run that this plan repeats.
    pub repeats: Option<PathBuf>,
    /// The user's system file, if the plan has a run's copy of it. A replay tests that file again.
    pub system_origin: Option<PathBuf>,
    /// The Compose files whose services are the nodes, once these are up.
    pub recipe: Option<Recipe>,
    /// The failure that a repetition is about. The run ends as soon as that shows.
    pub awaits: Option<Failure>,
    /// The lab that the user has chosen. The run may be in one of its siblings.
    pub selected: Option<String>,
}

impl Plan {
    /// Reads and checks a playbook and its system file.
    pub fn read(
        file: &Path,
        set: &BTreeMap<String, String>,
        seed: Option<u64>,
    ) -> Result<Plan, YamlError> {
        let loaded = ordeal_playbook::load(file, set)?;
        let seed = seed.or(loaded.playbook.seed).unwrap_or_else(rand::random);
        Plan::of(loaded, seed)
    }

    /// Checks a system file on its own, for three nodes or as many as its roles need, and that the files it uploads exist.
    pub fn check_system(file: &Path) -> Result<(), YamlError> {
        Plan::check_system_with(file, &BTreeMap::new())
    }

    /// Like [`check_system`](Self::check_system), with values for the system's parameters.
    pub fn check_system_with(file: &Path, with: &BTreeMap<String, Value>) -> Result<(), YamlError> {
        let source = Source::read(file)?;
        let nodes = ordeal_system::nodes_needed(&source, with, 3);
        let system = compile(&source, with, placeholders(nodes, nodes))?;
        ordeal_system::check_parameters(&system.definition, with).map_err(|(name, why)| {
            source.error(&["parameters".into(), name.as_str().into()], why)
        })?;
        system.check_expressions()?;
        let checked = system.check_files(Kind::Lab);
        checked.map_err(|why| source.error(&["install".into()], format!("{why:#}")))
    }

    /// Checks a playbook and plans it with a seed.
    pub fn of(loaded: Loaded, seed: u64) -> Result<Plan, YamlError> {
        let nodes = placeholders(loaded.playbook.nodes, founders(&loaded));
        Plan::among(loaded, seed, nodes)
    }

    fn among(mut loaded: Loaded, seed: u64, nodes: Vec<Node>) -> Result<Plan, YamlError> {
        let system = Arc::new(system(&loaded, nodes.clone())?);
        if !loaded.playbook.scenes.is_empty() && system.services != Services::Awaited {
            let (expanded, scenes) = ordeal_playbook::scenes::expand(&loaded, &system)?;
            let plan = Plan::among(expanded, seed, nodes)?;
            return Ok(Plan { scenes, ..plan });
        }
        for load in &mut loaded.playbook.workloads {
            load.fit(&system);
        }
        let mut fitted = loaded.playbook.clone();
        fitted.faults.fit(&system);
        ordeal_playbook::check_faults(&fitted, &system, &loaded.source)?;
        // Groups of faults adapt to the number of nodes, which only the Compose file tells.
        if system.services != Services::Awaited {
            loaded.playbook = fitted;
            check_names(&loaded, &system, |name| is_certainly_unknown(name, &system))?;
        }
        let faults = plan_faults(&loaded, loaded.playbook.time.during.0, seed);
        Ok(Plan {
            loaded,
            system,
            seed,
            faults,
            scenes: Vec::new(),
            stop_on_violation: false,
            purpose: None,
            origin: None,
            mark: None,
            records_calls: None,
            deadline: None,
            cut_off: None,
            is_frugal: false,
            repeats: None,
            system_origin: None,
            recipe: None,
            awaits: None,
            selected: None,
        })
    }

    /// The plan of one run of a campaign with `of` runs.
    pub fn of_cell(cell: &Cell, campaign: &str, of: usize) -> Result<Plan, YamlError> {
        let plan = Plan::of(cell.loaded.clone(), cell.seed)?;
        let mark = Mark {
            plan: plan.digest(),
            campaign: campaign.to_owned(),
            number: cell.number,
            of,
            labels: cell.labels.clone(),
            expected: cell.expected,
            symptom: cell.symptom.clone(),
        };
        Ok(Plan {
            mark: Some(mark),
            ..plan
        })
    }

    /// Identifies the playbook, its programs and the system file, whatever the seed.
    pub fn digest(&self) -> String {
        let (playbook, _) = self.loaded.playbook.relocated(&self.loaded.source);
        let mut text = json!([playbook, self.system.source.text]).to_string();
        text.extend(playbook.scripts().map(|it| it.digest.as_str()));
        // `check_files` reports a program that is missing.
        let nemesis = self.loaded.nemesis_file();
        text.extend(nemesis.map(|it| sha256(&std::fs::read(it).unwrap_or_default())));
        sha256(secrets::mask(&text).as_bytes())
    }

    /// A plan that repeats a stored run: the same playbook, seed and faults. It uses the current
    /// files of the system, to show if a change has fixed the failure. If they are gone, it uses the
    /// copies in the run's folder.
    pub fn replay(folder: &RunFolder) -> anyhow::Result<Plan> {
        Ok(Plan::replay_with_results(folder)?.0)
    }

    /// Like [`replay`](Self::replay), with the run's results. The `entry` of their faults refers to the new plan.
    pub fn replay_with_results(folder: &RunFolder) -> anyhow::Result<(Plan, Results)> {
        Plan::stored(folder, true)
    }

    /// The plan of a stored run, and its results. With `is_pinned`, its faults repeat their random choices and their times.
    pub fn stored(folder: &RunFolder, is_pinned: bool) -> anyhow::Result<(Plan, Results)> {
        let record: RunRecord = folder.read_json("run.json")?;
        let mut results: Results = folder.read_json("results.json")?;
        let mut text = std::fs::read_to_string(folder.file("playbook.yaml"))?;
        if text.contains(secrets::MASK) {
            text = match secrets::originals::recall(&folder.file("playbook.yaml")) {
                Ok(original) => original,
                Err(why) => bail!(
                    "the run has secret parameters, which are not stored: {why}; repeat it with `ordeal run {} \
                     --seed {}` and `--set NAME=VALUE` for each of them",
                    record.playbook,
                    record.seed
                ),
            };
        }
        let source = Source {
            file: folder.file("playbook.yaml"),
            text,
        };
        let mut loaded = ordeal_playbook::parse(source)?;
        loaded.parameters.clone_from(&record.parameters);
        if let Some(file) = current_system(&record, &loaded) {
            loaded.playbook.system.name = file.display().to_string();
        }
        if is_pinned {
            repeated_faults::pin(&mut loaded.playbook, &mut results.faults);
        }
        let plan = Plan::of(loaded.written_again()?, record.seed)?;
        Ok((plan.repeating(folder)?, results))
    }

    /// The system as it is deployed, and as each upgrade changes it.
    pub fn systems(&self) -> impl Iterator<Item = Arc<System>> {
        let upgraded = self
            .loaded
            .playbook
            .faults
            .upgrades(&self.system)
            .map(Arc::new);
        std::iter::once(Arc::clone(&self.system)).chain(upgraded)
    }

    /// Like [`System::digests`], including the files of upgrades.
    pub fn upload_digests(
        &self,
        kind: Kind,
        cache: &mut BTreeMap<String, String>,
    ) -> anyhow::Result<BTreeMap<String, String>> {
        let mut digests = BTreeMap::new();
        for system in self.systems() {
            digests.extend(system.digests(kind, cache)?);
        }
        Ok(digests)
    }

    /// Checks that the client program, the commands and all files to upload exist.
    pub fn check_files(&self, kind: Kind) -> Result<(), YamlError> {
        check_command_files(&self.loaded)?;
        let checked = self
            .systems()
            .try_for_each(|system| system.check_files(kind));
        checked.map_err(|why| {
            let here = ["system".into(), "use".into()];
            self.loaded.source.error(&here, format!("{why:#}"))
        })
    }

    /// Checks that the playbook uses the names of a lab's nodes, before the lab is started.
    pub fn check_for_lab(&self) -> Result<(), YamlError> {
        let nodes = placeholders(self.loaded.playbook.nodes, founders(&self.loaded));
        check_names(&self.loaded, &self.system, |name| {
            !nodes.iter().any(|node| node.name == name)
        })
    }

    /// Compiles the plan for the hosts of a cluster.
    pub fn on(self, cluster: &Cluster) -> Result<Plan, YamlError> {
        if self.system.services != Services::None {
            return self.on_services(cluster);
        }
        let wanted = self.loaded.playbook.nodes;
        if cluster.hosts.len() < wanted {
            let has = cluster.hosts.len();
            let mut message = format!(
                "{wanted} nodes required, but the cluster {} has {has} hosts",
                cluster.name
            );
            if self.loaded.parameters.contains_key("nodes") {
                message = format!("{message}; add `--set nodes={has}`");
            }
            return Err(self.loaded.source.error(&["nodes".into()], message));
        }
        self.client_hosts(cluster)?;
        let founders = founders(&self.loaded);
        let hosts = cluster.hosts[..wanted].iter().enumerate();
        let nodes = hosts.map(|(at, host)| Node::on(host, at >= founders));
        self.with_nodes(nodes.collect())
    }

    /// All containers of the services are nodes, whatever the playbook's `nodes` says.
    fn on_services(mut self, cluster: &Cluster) -> Result<Plan, YamlError> {
        self.loaded.playbook.nodes = cluster.hosts.len();
        self.client_hosts(cluster)?;
        let nodes = cluster.hosts.iter().map(|host| Node::on(host, false));
        let Plan {
            loaded,
            system,
            faults,
            scenes,
            ..
        } = Plan::among(self.loaded, self.seed, nodes.collect())?;
        self.scenes.extend(scenes);
        Ok(Plan {
            loaded,
            system,
            faults,
            ..self
        })
    }

    pub(super) fn with_nodes(self, nodes: Vec<Node>) -> Result<Plan, YamlError> {
        let system = Arc::new(system(&self.loaded, nodes)?);
        check_names(&self.loaded, &system, |name| {
            !system.nodes.iter().any(|node| node.name == name)
        })?;
        Ok(Plan { system, ..self })
    }

    /// The index of the entry that allows a nemesis program a fault. An error if the fault is not possible in this run.
    pub(crate) fn entry_for(&self, fault: &Fault) -> Result<usize, String> {
        let (entries, kind) = (&self.loaded.playbook.faults, fault.kind());
        // The hosts have only been prepared for the playbook's entries.
        let allows = |it: &FaultEntry| {
            it.when.from.is_none()
                && it.fault.kind() == kind
                && it.fault.layer() == fault.layer()
                && (!matches!(fault, Fault::Upgrade(_)) || it.fault == *fault)
        };
        let index = entries.iter().position(allows).ok_or_else(|| {
            format!("the playbook's `faults` have no entry for such a `{kind}`; add one without a schedule")
        })?;

        if fault.targets_there() {
            return Err("`there` needs an event; name the node".into());
        }
        let mut names = fault.names().into_iter();
        if let Some(name) = names.find(|it| self.system.node(it).is_none()) {
            return Err(format!("unknown node `{name}`"));
        }
        fault.obstacle(&self.system).map_or(Ok(index), Err)
    }

    /// Checks that every manual step can end.
    pub fn check_manual_steps(&self, at_terminal: bool) -> Result<(), YamlError> {
        let waits = |entry: &FaultEntry| {
            matches!(entry.fault, Fault::Manual(_)) && entry.when.until.is_none()
        };
        let entries = &self.loaded.playbook.faults;
        match entries.iter().position(waits) {
            Some(at) if !at_terminal => Err(self.loaded.source.error(
                &["faults".into(), at.into()],
                "this step waits for Enter, but there is no terminal; add a condition, such as \
                 `until: {voters: 4}`",
            )),
            _ => Ok(()),
        }
    }

    /// The turns that repeated faults would have next, if the time for faults were longer.
    pub(super) fn spare_faults(&self) -> Vec<PlannedFault> {
        let playbook = &self.loaded.playbook;
        let during = playbook.time.during;
        let mut spare = plan_faults(&self.loaded, during.0 + Time::overtime(during), self.seed);
        spare.retain(|turn| {
            let when = &playbook.faults[turn.entry].when;
            turn.at >= during.0 && when.every.is_some() && when.event().is_none()
        });
        spare
    }

    /// True if some client sends operations other than reads.
    pub fn has_writers(&self) -> bool {
        let mut loads = self.loads().into_iter();
        loads.any(|it| it.readers < it.clients && it.load.kind.writes(it.load))
    }

    /// True if the cluster's membership can change during the run.
    pub(super) fn members_change(&self) -> bool {
        let changes = |entry: &FaultEntry| entry.fault.changes_members();
        self.system.nodes.iter().any(|node| node.joins)
            || self.loaded.playbook.faults.iter().any(changes)
    }

    /// The cluster, reduced to the hosts that this plan uses.
    pub fn hosts_of(&self, cluster: &Cluster) -> Cluster {
        let mut cluster = cluster.clone();
        cluster.hosts.truncate(self.system.nodes.len());
        cluster
    }

    /// The cluster, reduced to the playbook's `client_hosts`. In a lab, any spare hosts serve as these.
    pub(super) fn client_hosts(&self, cluster: &Cluster) -> Result<Cluster, YamlError> {
        let playbook = &self.loaded.playbook;
        let mut clients = cluster.clone();
        let mut spare = std::mem::take(&mut clients.hosts).split_off(playbook.nodes);
        for (at, name) in playbook.client_hosts.iter().enumerate() {
            let is_lab = cluster.kind == Kind::Lab;
            let Some(found) = spare.iter().position(|it| is_lab || it.name == *name) else {
                let message = format!(
                    "the cluster has no spare host `{name}`; add it after the first {} hosts, \
                     which are the nodes",
                    playbook.nodes
                );
                let here = ["client_hosts".into(), at.into()];
                return Err(self.loaded.source.error(&here, message));
            };
            clients.hosts.push(spare.remove(found));
        }
        Ok(clients)
    }

    pub(super) fn loads(&self) -> Vec<PlannedLoad<'_>> {
        let nodes = self.loaded.playbook.nodes;
        let loads = &self.loaded.playbook.workloads;
        let all_clients = loads.iter().map(|load| load.clients.on(nodes)).sum();
        let mut first = 0;
        let planned = loads.iter().enumerate().map(|(number, load)| {
            let clients = load.clients.on(nodes);
            first += clients;
            PlannedLoad {
                load,
                number,
                first_slot: first - clients,
                clients,
                all_clients,
                readers: load.readers.map_or(0, |readers| readers.on(nodes)),
                seed: self.seed,
            }
        });
        planned.collect()
    }

    /// The record of a run that starts now.
    pub(super) fn record(&self, cluster: &Cluster) -> RunRecord {
        let playbook = &self.loaded.playbook;
        let hosts: Vec<Value> = cluster
            .hosts
            .iter()
            .map(|host| json!({"name": host.name, "id": host.id, "address": host.address}))
            .collect();
        let kernel = std::fs::read_to_string("/proc/sys/kernel/osrelease").unwrap_or_default();
        let workloads = playbook.workloads.iter();
        let system_file = self
            .system_origin
            .as_ref()
            .unwrap_or(&self.system.source.file);
        let settings = self.system.definition.promises.settings.keys();
        RunRecord {
            format: ordeal_store::version::FORMAT,
            name: playbook.name.clone(),
            playbook: self.loaded.source.file.display().to_string(),
            parameters: self.loaded.parameters.clone(),
            seed: self.seed,
            started: humantime::format_rfc3339_micros(std::time::SystemTime::now()).to_string(),
            history_began: None,
            planned_seconds: playbook.time.total().0.as_secs_f64(),
            system: json!({
                "name": self.system.definition.name,
                "file": std::path::absolute(system_file).ok(),
                "parameters": secrets::mask_json(json!(self.system.parameters)),
                // The parameters that a hunt draws. A key can name several.
                "settings": settings.flat_map(|it| it.split(',')).map(str::trim).collect::<Vec<_>>(),
            }),
            workload: workloads.map(|load| load.kind.name().into()).collect(),
            parts: self.parts(),
            cluster: json!({"selector": cluster.selector, "selected": self.selected, "name": cluster.name, "hosts": hosts}),
            versions: BTreeMap::from([
                ("ordeal".to_owned(), env!("CARGO_PKG_VERSION").to_owned()),
                (
                    "ordeal-commit".to_owned(),
                    ordeal_store::commit().to_owned(),
                ),
                ("kernel".to_owned(), kernel.trim().to_owned()),
            ]),
            clock_offsets_ms: BTreeMap::new(),
            digests: BTreeMap::new(),
            phases: Phases::default(),
            ended_early: None,
            purpose: self.purpose.clone(),
            origin: self.origin.clone(),
            mark: self.mark.clone(),
        }
    }

    /// How to check the history, workload by workload.
    pub(super) fn parts(&self) -> Vec<Part> {
        let level = |name: &str| name.parse().expect("checked when loaded");
        let model = |name: &str| name.parse().expect("checked when loaded");
        let path = |script| self.loaded.playbook.path_in_copy(script);
        let is_tolerated = self.loaded.playbook.expect.clock_uncertainty.is_some();
        let must_narrow = self.widens_intervals() && !is_tolerated;
        let planned = self.loads().into_iter().map(|planned| Part {
            kind: planned.load.kind.name().into(),
            model: planned.load.built_in_model().map(model),
            initial: planned.load.initial(),
            programs: planned.load.judges().map(path).collect(),
            options: planned.load.options.clone(),
            level: planned.load.level.as_deref().map(level),
            first: planned.first_slot,
            clients: planned.clients,
            all: planned.all_clients,
            unreliable: None,
            uncertainty_ns: must_narrow.then(Vec::new),
        });
        planned.collect()
    }

    /// True if the recorded intervals include the clock uncertainty. A single client host knows the
    /// exact order of its operations, which is enough unless the durations of leases are checked.
    pub(super) fn widens_intervals(&self) -> bool {
        let playbook = &self.loaded.playbook;
        // A program's check may compare times, too.
        let has_leases = |load: &Load| {
            load.built_in_model() == Some(fenced_lock::MODEL.name())
                || load.judges().any(|it| it.description.can(Ability::Check))
        };
        match playbook.client_hosts.len() {
            0 => false,
            1 => playbook.workloads.iter().any(has_leases),
            _ => true,
        }
    }
}

/// Nodes with placeholder addresses, to check a plan before its hosts are known.
pub fn placeholders(nodes: usize, founders: usize) -> Vec<Node> {
    let nodes = (1..=nodes as u64).map(|id| {
        Node::new(
            format!("n{id}"),
            id,
            format!("192.0.2.{id}"),
            id > founders as u64,
        )
    });
    nodes.collect()
}

fn plan_faults(loaded: &Loaded, during: Duration, seed: u64) -> Vec<PlannedFault> {
    let playbook = &loaded.playbook;
    let schedules: Vec<Schedule> = playbook.faults.iter().map(schedule).collect();
    // Faults that wait for an event are planned without regard to `faults_at_once`.
    let plan = |with_event: bool, at_once| {
        let mut schedules = schedules.clone();
        for (schedule, entry) in schedules.iter_mut().zip(playbook.faults.iter()) {
            if entry.when.event().is_some() != with_event {
                *schedule = Schedule::default();
            }
        }
        generator::plan(&schedules, during, at_once, seed)
    };
    let mut faults = [plan(true, FAULTS_MAX), plan(false, playbook.faults_at_once)].concat();
    faults.sort_by_key(|fault| fault.at);
    faults
}

fn schedule(FaultEntry { fault, when, .. }: &FaultEntry) -> Schedule {
    if when.from.is_some() {
        return Schedule::default();
    }
    let parts = |span: JitteredSpan| (span.mean.0, span.jitter.0);
    let lasts = match when.lasts {
        _ if fault.is_instant() => (Duration::ZERO, Duration::ZERO),
        Some(lasts) => parts(lasts),
        None => (DEFAULT_DURATION, Duration::ZERO),
    };
    Schedule {
        every: when.every.map(parts),
        at: when.at.iter().map(|at| at.0).collect(),
        lasts,
        chance: when.chance.map_or(1.0, |chance| chance.0),
        times: when.times.unwrap_or(u32::MAX),
    }
}
