//! Installs, starts and stops a system on its hosts.

mod certificates;
pub mod disk;
pub(crate) mod files;
mod folders;
mod footprint;
mod health;
pub mod injector;
pub(crate) mod logs;
mod needs;
mod operated;
pub(crate) mod preparation;
mod settings;
pub(crate) mod startup;
mod versions;

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result};
use futures::future::{join_all, try_join_all};
use ordeal_agent::requests::files::{Extent, SyncDisks};
use ordeal_control::cluster::Kind;
use ordeal_control::daemon::{Daemon, Exit};
use ordeal_control::digest::sha256;
use ordeal_control::{Call, Control, Session};
use tokio::sync::{Mutex, OnceCell};

use self::files::NodeUpload;
use self::operated::Purpose;
use self::settings::Settings;
use crate::definition::{Argument, DaemonDefinition};
use crate::probe::Probes;
use crate::{Node, System};

/// A daemon is killed if it does not exit within this time.
const STOP_GRACE: Duration = Duration::from_secs(5);

/// A system and the hosts that it runs on.
#[derive(Debug)]
pub struct Deployment {
    system: Arc<System>,
    control: Arc<Control>,
    purpose: Purpose,
    daemons: BTreeMap<String, Daemon>,
    /// True if the daemons write message traces.
    traced: bool,
    /// The parts of the injector that the run needs.
    layers: BTreeSet<injector::Layer>,
    /// The nodes on which the injector was started.
    injected: Mutex<BTreeSet<String>>,
    /// The paths on each node whose proofs of ownership this deployment renews.
    claimed: Mutex<BTreeMap<String, footprint::Paths>>,
    /// The nodes whose data folders this deployment has emptied.
    emptied: Mutex<BTreeSet<String>>,
    other_logs: Mutex<logs::OtherLogs>,
    /// The secret that the nodes share. Read or generated on first use.
    secret: OnceCell<String>,
    /// The current settings of each node.
    settings: BTreeMap<String, Mutex<Settings>>,
    /// The digests of all uploaded files, for the run's record.
    pub digests: BTreeMap<String, String>,
}

impl Deployment {
    /// Finds the files to upload and renders the daemons' commands. Does not access any host.
    pub fn new(system: Arc<System>, control: Arc<Control>) -> Result<Deployment> {
        let digests = system.digests(control.kind(), &mut BTreeMap::new())?;
        let deployment = Self::with_purpose(system, control, Purpose::Test)?;
        Ok(Deployment {
            digests,
            ..deployment
        })
    }

    /// A deployment for an operator, without [`digests`](Self::digests). With a `donor`, programs come from
    /// that node's host instead of this machine.
    pub fn operated(
        system: Arc<System>,
        control: Arc<Control>,
        donor: Option<String>,
    ) -> Result<Deployment> {
        Self::with_purpose(system, control, Purpose::Operation { donor })
    }

    fn with_purpose(
        system: Arc<System>,
        control: Arc<Control>,
        purpose: Purpose,
    ) -> Result<Deployment> {
        let (mut daemons, mut settings) = (BTreeMap::new(), BTreeMap::new());
        for node in &system.nodes {
            let initial = Settings::new(&system, node);
            daemons.insert(node.name.clone(), initial.daemon(false)?);
            settings.insert(node.name.clone(), Mutex::new(initial));
        }
        Ok(Deployment {
            system,
            control,
            purpose,
            daemons,
            traced: false,
            layers: BTreeSet::new(),
            injected: Mutex::default(),
            claimed: Mutex::default(),
            emptied: Mutex::default(),
            other_logs: Mutex::default(),
            secret: OnceCell::new(),
            settings,
            digests: BTreeMap::new(),
        })
    }

    /// Makes [`up`](Self::up) start these parts of the injector on each node.
    #[must_use]
    pub fn with_layers(mut self, layers: BTreeSet<injector::Layer>) -> Deployment {
        self.layers = layers;
        self
    }

    async fn start_injectors(&self) -> Result<()> {
        let starting = self
            .system
            .nodes
            .iter()
            .map(|node| self.start_injector(node));
        // All attempts must have ended before `down` cleans up after an error.
        join_all(starting).await.into_iter().collect()
    }

    /// Starts the injector of a node, if it needs one. A reboot ends it.
    pub async fn start_injector(&self, node: &Node) -> Result<()> {
        let (session, kind) = (self.session(&node.name), self.control.kind());
        let daemon = &self.daemons[&node.name];
        let started =
            injector::start(session, kind, &self.system, node, daemon, &self.layers).await;
        if started.with_context(|| format!("cannot start the injector on {}", node.name))? {
            self.injected.lock().await.insert(node.name.clone());
        }
        Ok(())
    }

    /// Fails if an injector has died or has not worked correctly. The system is not to blame for
    /// anything that it did then.
    pub async fn check_injectors(&self) -> Result<()> {
        let nodes = self.injected.lock().await.clone();
        try_join_all(nodes.iter().map(|node| injector::check(self.session(node)))).await?;
        Ok(())
    }

    /// The daemon of each node. With roles, it stands for several.
    pub fn daemons(&self) -> &BTreeMap<String, Daemon> {
        &self.daemons
    }

    /// Changes the commands with which the daemons first start.
    pub fn amend_daemons(&mut self, amend: impl Fn(&Daemon) -> Daemon) {
        for daemon in self.daemons.values_mut() {
            *daemon = amend(daemon);
        }
    }

    /// The versions of the system's packages, where available.
    pub async fn package_versions(&self) -> BTreeMap<String, String> {
        let mut versions = self.system.local_versions(self.control.kind());
        if self.control.kind() != Kind::Lab {
            versions.extend(
                self.system
                    .versions_on(self.session(&self.system.nodes[0].name))
                    .await,
            );
        }
        versions
    }

    /// Installs the system, starts it, and waits until the founders of the cluster are ready.
    /// Then syncs the nodes' data and configuration.
    pub async fn up(&self, probes: &Probes) -> Result<()> {
        self.install().await?;
        self.boot(probes).await
    }

    /// The first half of [`up`](Self::up): everything but the start of the daemons.
    pub async fn install(&self) -> Result<()> {
        // Nodes of an earlier cluster that still run on other hosts must not join this one.
        self.secret.get_or_init(async || new_secret()).await;
        try_join_all(self.system.nodes.iter().map(|node| self.place(node))).await?;
        self.prepare_once().await?;
        self.start_injectors().await
    }

    async fn prepare_once(&self) -> Result<()> {
        let first = self.system.first_server();
        let (once, settings) = (
            &self.system.definition.once,
            Settings::new(&self.system, first),
        );
        self.commands(first, &["once", "prepare"], &once.prepare, &settings)
            .await
    }

    /// Kills the daemons, and makes the nodes as they were after [`install`](Self::install).
    pub async fn start_over(&self) -> Result<()> {
        for node in &self.system.nodes {
            let (daemon, session) = (&self.daemons[&node.name], self.session(&node.name));
            daemon.kill(session).await?;
            self.reset(node, &Settings::new(&self.system, node)).await?;
        }
        self.prepare_once().await
    }

    /// Forgets that daemons have exited, so that [`boot`](Self::boot) can be tried again.
    pub async fn forget_exits(&self) -> Result<()> {
        let all = self.daemons.iter();
        try_join_all(all.map(|(node, daemon)| daemon.forget_exits(self.session(node)))).await?;
        Ok(())
    }

    /// Forms a cluster of running daemons, and runs the commands of `settle`.
    pub async fn set_up(&self, probes: &Probes) -> Result<()> {
        self.form_cluster(probes).await?;
        self.settle_once(probes).await?
    }

    /// The second half of [`up`](Self::up). Daemons that run already stay as they are.
    pub async fn boot(&self, probes: &Probes) -> Result<()> {
        let nodes: Vec<&Node> = self.system.nodes.iter().collect();
        let once = &self.system.definition.once;
        for attempts_left in (0..=once.redeploy).rev() {
            if self.system.definition.start_in_turn {
                self.start_in_turn(probes).await?;
            } else if self.system.definition.roles.is_empty() {
                self.start_all(&nodes).await?;
            } else {
                self.start_roles(probes).await?;
            }
            self.form_cluster(probes).await?;
            match self.settle_once(probes).await? {
                Ok(()) => break,
                Err(error) if attempts_left == 0 => return Err(error),
                Err(error) => tracing::warn!("deploying again: {error:#}"),
            }
            self.start_over().await?;
        }
        try_join_all(nodes.iter().map(|node| self.sync(node))).await?;
        self.adopt_all().await;
        Ok(())
    }

    /// Installs the system on some nodes and starts it, without waiting until they are ready: those
    /// that join a cluster are ready once they are members.
    pub async fn launch(&self, nodes: &[&Node]) -> Result<()> {
        try_join_all(nodes.iter().map(|node| self.place(node))).await?;
        self.start_all(nodes).await
    }

    async fn start_all(&self, nodes: &[&Node]) -> Result<()> {
        let waits = |node: &Node| node.joins && self.system.starts_when_added();
        let nodes = nodes.iter().filter(|node| !waits(node));
        try_join_all(nodes.map(|node| self.start(node, &self.daemons[&node.name]))).await?;
        Ok(())
    }

    /// Starts a node that was added to the cluster, with empty data folders. It keeps its upgrades.
    pub async fn start_added(&self, node: &Node, members: &[&Node]) -> Result<()> {
        let mut settings = self.settings[&node.name].lock().await;
        *settings = settings.added(node, members);
        let daemon = settings.daemon(self.traced)?;
        daemon.kill(self.session(&node.name)).await?;
        self.reset(node, &settings).await?;
        self.start(node, &daemon).await
    }

    /// Stops a node that is no longer a member, if its host can be reached.
    pub async fn stop_removed(&self, node: &Node) -> Result<()> {
        if let Some(session) = self.control.get(&node.name) {
            self.daemons[&node.name].kill(session).await?;
        }
        Ok(())
    }

    /// Stops all daemons. Returns the first error after trying all of them.
    pub async fn down(&self) -> Result<()> {
        self.down_within(STOP_GRACE).await
    }

    /// The same, with another time for a clean stop.
    pub async fn down_within(&self, grace: Duration) -> Result<()> {
        let stopping = self.daemons.iter().map(|(node, daemon)| async move {
            let session = self.session(node);
            // A daemon that does not exit in time is killed.
            let stopped = match daemon.stop(session, grace).await {
                Ok(()) => Ok(()),
                Err(_) => daemon.kill(session).await.map(drop),
            };
            stopped.with_context(|| format!("cannot stop {} on {node}", daemon.name))?;
            if !self.layers.is_empty() {
                injector::stop(session).await?;
            }
            self.list_leftovers(node).await
        });
        let stopped = join_all(stopping).await;
        self.adopt_all().await;
        stopped.into_iter().collect()
    }

    /// Waits until a part of a node's daemon has exited on its own more than `seen` times.
    pub async fn exit(
        &self,
        node: &str,
        part: &Daemon,
        seen: usize,
        seconds: u16,
    ) -> Result<Option<Exit>> {
        let exit = part.exit(self.session(node), seen, seconds);
        Ok(exit.await?)
    }

    fn session(&self, node: &str) -> &Session {
        self.control.host(node)
    }

    /// Installs the system on a node without starting it. Old data is deleted, except that a test run refuses that of an operated
    /// cluster.
    pub async fn place(&self, node: &Node) -> Result<()> {
        let session = self.session(&node.name);
        let definition = &self.system.definition;
        let daemon = &self.daemons[&node.name];
        daemon
            .kill(session)
            .await
            .with_context(|| format!("cannot stop an old {}", daemon.name))?;
        injector::stop(session).await?;
        self.system.install_packages(session).await?;
        self.take_over(node).await?;
        self.keep_unlisted(node).await?;
        self.claim(node).await?;
        match &self.purpose {
            Purpose::Operation { donor: Some(donor) } => self.copy_programs(donor, node).await?,
            _ => drop(self.upload(&self.system, node, &[]).await?),
        }
        if let Some(path) = &definition.secret {
            let secret = self.secret.get_or_init(|| self.find_secret(path)).await;
            session.write_file(path, secret.as_bytes(), 0o600).await?;
        }
        daemon.forget(session).await?;
        self.reset(node, &Settings::new(&self.system, node)).await?;
        self.create_user(node).await
    }

    /// Copies a system's files to a node, but no folder that is `present`. Returns the paths that changed.
    async fn upload(
        &self,
        system: &System,
        node: &Node,
        present: &[NodeUpload],
    ) -> Result<Vec<String>> {
        let session = self.session(&node.name);
        let mut uploads = system.uploads(node)?;
        // Files may go into these folders.
        uploads.sort_by_key(|upload| upload.folder.is_none());
        let mut changed = Vec::new();
        for source in &system.sources {
            if source.place(session).await? {
                changed.push(source.folder());
            }
        }
        for upload in uploads {
            let from = system.locate(&upload, self.control.kind())?;
            let is_same = |it: &NodeUpload| it.to == upload.to && it.folder == upload.folder;
            let copied = match &upload.folder {
                Some(_) if present.iter().any(is_same) => Ok(false),
                Some(_) => {
                    let copying = system.upload_folder(session, &from, &upload.to, upload.mode);
                    copying.await.map(|()| true)
                }
                None => {
                    let copying = session.upload(&from, &upload.to, upload.mode);
                    copying.await.map_err(Into::into)
                }
            };
            let failed = || format!("cannot upload {} to {}", from.display(), node.name);
            if copied.with_context(failed)? {
                changed.push(upload.to);
            }
        }
        Ok(changed)
    }

    /// Updates a node's programs, files and command for new parameters, and keeps its data.
    /// They take effect with the daemon's next start. Returns false if nothing has changed.
    pub async fn upgrade(
        &self,
        node: &Node,
        with: &BTreeMap<String, serde_json::Value>,
    ) -> Result<bool> {
        let mut current = self.settings[&node.name].lock().await;
        let new = current.upgraded(with)?;
        let session = self.session(&node.name);
        let present = current.system.uploads(node)?;
        self.claim_upgrade(&new.system, node).await?;
        let replaced = self.upload(&new.system, node, &present).await?;
        let mut changed = !replaced.is_empty();
        let old_files = current.files()?;
        for (file, text) in new.files()? {
            // Other files stay as they are, because some systems rewrite them.
            if old_files[&file] != text
                || replaced.iter().any(|it| Path::new(&file).starts_with(it))
            {
                new.system.rewrite_file(session, &file, text).await?;
                changed = true;
            }
        }
        let new_daemon = new.daemon(self.traced)?;
        if new_daemon != current.daemon(self.traced)? {
            new_daemon.register(session).await?;
            changed = true;
        }
        self.adopt(&node.name).await?;
        self.sync(node).await?;
        *current = new;
        Ok(changed)
    }

    pub fn system(&self) -> &System {
        &self.system
    }

    /// Returns the secret that the cluster already uses, or a new one. It is kept on the nodes only, so
    /// that others can deploy to the same cluster.
    async fn find_secret(&self, path: &str) -> String {
        // A node that joins may have the secret of another cluster.
        let members = self.system.nodes.iter().filter(|node| !node.joins);
        let sessions = members.filter_map(|node| self.control.get(&node.name));
        let files = join_all(sessions.map(|session| session.read_file(path, Extent::Whole))).await;
        files
            .into_iter()
            .flatten()
            .flatten()
            .find(|it| !it.trim().is_empty())
            .unwrap_or_else(new_secret)
    }

    /// Deletes all data, then writes the initial files and runs the `prepare` commands.
    async fn reset(&self, node: &Node, settings: &Settings) -> Result<()> {
        let session = self.session(&node.name);
        let definition = &settings.system.definition;
        self.adopt(&node.name).await?;
        settings.system.empty_data(session).await?;
        self.emptied.lock().await.insert(node.name.clone());
        for (file, text) in settings.files()? {
            let is_private = settings.system.is_private(&file, &text);
            let mode = if is_private { 0o600 } else { 0o644 };
            session.write_file(&file, text, mode).await?;
        }
        settings.system.write_certificate(session, node).await?;
        self.commands(node, &["prepare"], &definition.prepare, settings)
            .await?;
        self.hand_over_data(node, settings).await?;
        self.adopt(&node.name).await?;
        self.sync(node).await
    }

    /// Gives the user of `run_as` the data folders, and the files that only their owner may read.
    async fn hand_over_data(&self, node: &Node, settings: &Settings) -> Result<()> {
        let definition = &settings.system.definition;
        let Some(run_as) = &definition.run_as else {
            return Ok(());
        };
        let mut paths = definition.data.clone();
        paths.extend(definition.secret.clone());
        paths.extend(definition.tls.as_ref().and_then(|tls| tls.folder.clone()));
        paths.extend(settings.system.private_files_of(node)?);

        // The secret and the certificates may come later, or not at all.
        let script = r#"for path; do [ ! -e "$path" ] || chown -RH -- "$0": "$path" || exit; done"#;
        let argv = ["sh", "-c", script, &run_as.user].map(String::from);
        let call = Call::new([argv.to_vec(), paths].concat()).limit(definition.setup_timeout());
        let done = self.session(&node.name).run_with(call).await;
        done.map(drop).with_context(|| {
            format!(
                "cannot give the data to the user of {}",
                self.system.name_key(&["run_as"])
            )
        })
    }

    /// Syncs the system's data and configuration. Otherwise, a power cut could lose what the harness
    /// wrote, and the system would be blamed.
    async fn sync(&self, node: &Node) -> Result<()> {
        let definition = &self.system.definition;
        let certificates = self.system.certificate_files();
        let paths = definition.data.iter().chain(definition.files.keys());
        let paths = paths.chain(certificates.first()).cloned().collect();
        // A reset loses the unsynced writes on all disks.
        let is_for_reset =
            self.layers.contains(&injector::Layer::DiskInLab) && self.control.kind() != Kind::Lab;
        self.session(&node.name)
            .ask(SyncDisks {
                paths,
                is_for_reset,
            })
            .await?;
        if self.injected.lock().await.contains(&node.name) {
            injector::sync(self.session(&node.name)).await?;
        }
        Ok(())
    }

    async fn start(&self, node: &Node, daemon: &Daemon) -> Result<()> {
        daemon.register(self.session(&node.name)).await?;
        daemon
            .start(self.session(&node.name))
            .await
            .map(drop)
            .with_context(|| format!("cannot start {} on {}", daemon.name, node.name))
    }

    async fn commands(
        &self,
        node: &Node,
        keys: &[&str],
        commands: &[Vec<Argument>],
        settings: &Settings,
    ) -> Result<()> {
        for command in commands {
            let argv = settings.system.engine.command(command, &settings.context);
            let mut argv = argv.map_err(anyhow::Error::msg)?;
            // Preparing a host needs root.
            if !keys.contains(&"prepare") {
                let wrapped = settings.system.as_its_user(argv, &settings.context);
                argv = wrapped.map_err(anyhow::Error::msg)?;
            }
            // The command's conditions can omit all of its arguments.
            if !argv.is_empty() {
                let call = Call::new(argv).limit(self.system.definition.setup_timeout());
                let done = self.session(&node.name).run_with(call).await;
                done.with_context(|| format!("{} has failed", self.system.name_key(keys)))?;
            }
        }
        Ok(())
    }
}

fn trace_file(daemon: &DaemonDefinition) -> String {
    format!("{}.trace", daemon.log)
}

fn new_secret() -> String {
    sha256(&rand::random::<[u8; 32]>())
}
