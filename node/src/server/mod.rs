//! Starts and stops a node: opens its disk and sockets, and connects the modules.

mod disk_loss;
mod founding;
mod restore;
mod session_limit;
mod tls;
mod user;

use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;

use anyhow::{Context, anyhow, bail};
use raft::Restored;
use rustix::process::{Resource, getrlimit, setrlimit};
use tokio::net::TcpListener;
use tokio::sync::{mpsc, watch};
use tokio::task::{JoinHandle, JoinSet};

use crate::bugs::Bug;
use crate::config::Config;
use crate::group::{AddressBook, Engine, EngineParts, Inbox};
use crate::http::{self, Api, HostNames, Limits, Metrics};
use crate::membership;
use crate::router::Router;
use crate::storage::{DirectoryLock, Floors, Wal};
use crate::transport::{Secrets, Transport, TransportOptions};
pub(crate) use founding::format;

/// A running node.
#[derive(Debug)]
pub(crate) struct Server {
    engine: JoinHandle<anyhow::Result<()>>,
    /// Tasks that propose commands of their own.
    chores: JoinSet<()>,
    http: JoinHandle<()>,
    stop_engine: watch::Sender<bool>,
    stop_http: watch::Sender<bool>,
    wal: Wal,
    _transport: Arc<Transport>,
    _lock: DirectoryLock,
}

impl Server {
    /// Starts a node. `on_disk_failure` is called when a write to the log failed: the node must not
    /// answer any more requests after that.
    pub(crate) async fn start(
        config: &Config,
        on_disk_failure: impl FnOnce() + Send + 'static,
    ) -> anyhow::Result<Server> {
        config.validate()?;
        let bugs = config.bugs()?;
        #[cfg(feature = "bugs")]
        crate::bugs::failpoint::enable(&config.failpoints, config.id);
        let tls = tls::load(config)?;
        let admin_token = admin_token(config)?;
        let http_listener = bind(config.http, "--http").await?;
        let peer_listener = bind(config.peer, "--peer").await?;
        let metrics = Metrics::install();
        let secrets = Arc::new(secrets(config)?);
        if let Some(name) = &config.security.user {
            user::switch_to(name).with_context(|| format!("cannot continue as --user {name}"))?;
        }

        let storage = restore::open(config, &bugs, on_disk_failure)?;
        let (wal, floors) = (storage.wal, storage.floors);
        let (identity, is_rebuilding) = (storage.identity, storage.is_rebuilding);
        let incarnation = identity.incarnation;
        let (restored, groups) =
            restore::restore(config, &bugs, &storage.snapshots, storage.restored)?;

        let (inbox, inbound) = Inbox::new(groups.clone(), incarnation);
        let options = TransportOptions {
            id: config.id,
            cluster: cluster_name(config),
            process: rand::random(),
            lineage: identity.lineage,
            joins_only: config.lineage,
            secrets,
            priority: config.priority,
            tls: tls.as_ref().and_then(|tls| tls.peers.clone()),
            queue_len_max: TransportOptions::QUEUE_LEN_MAX,
            mixes_lanes: bugs.has(Bug::HeartbeatsBehindData),
        };
        let transport = Arc::new(Transport::start(options, peer_listener, Arc::new(inbox)));
        let addresses = Arc::new(AddressBook::new(config.initial_members()));
        transport.set_peers(&addresses.peers());

        let (request_sender, requests) = mpsc::channel(config.limits.queue_max);
        let router = Arc::new(Router {
            id: config.id,
            incarnation,
            requests: request_sender,
            groups: groups.clone(),
            transport: Arc::clone(&transport),
            addresses: Arc::clone(&addresses),
            timeouts: config.timeouts(),
            bugs: bugs.clone(),
        });
        let parts = EngineParts {
            config: config.clone(),
            bugs,
            identity,
            groups,
            wal: wal.clone(),
            snapshots: storage.snapshots,
            transport: Arc::clone(&transport),
            inbound,
            requests,
            addresses,
        };
        let (stop_engine, engine_stopped) = watch::channel(false);
        let engine = tokio::spawn(run_engine(
            parts,
            restored,
            floors,
            is_rebuilding,
            engine_stopped,
        ));
        let rebuilding = is_rebuilding.then(|| config.data.clone());
        let chores = start_chores(&router, rebuilding);

        let api = Arc::new(Api {
            router,
            metrics,
            limits: Limits {
                body_bytes: config.limits.body_bytes_max.min(wal.command_len_max() / 2),
                connections: connections_max(config.limits.connections_max),
                timeout: config.timeouts().operation,
                reads: config.reads,
            },
            admin_token,
            host_names: HostNames {
                configured: config.security.http_names.clone(),
                any: tls.is_some(),
            },
        });
        let (stop_http, http_stopped) = watch::channel(false);
        let address = http_listener.local_addr()?;
        let http = http::serve(http_listener, tls.map(|tls| tls.clients), api, http_stopped);
        tracing::info!(http = %address, peer = %config.peer, "serving");
        Ok(Server {
            engine,
            chores,
            http: tokio::spawn(http),
            stop_engine,
            stop_http,
            wal,
            _transport: transport,
            _lock: storage.lock,
        })
    }

    /// Waits until the engine has stopped unexpectedly, and returns the reason.
    pub(crate) async fn failed(&mut self) -> anyhow::Error {
        match (&mut self.engine).await {
            Ok(Ok(())) => anyhow!("the engine stopped"),
            Ok(Err(error)) => error,
            Err(error) => anyhow!(error).context("the engine failed"),
        }
    }

    /// Hands leadership over, sends the last responses, and closes the log.
    pub(crate) async fn stop(self) -> anyhow::Result<()> {
        tracing::info!("stopping");
        self.stop_engine.send_replace(true);
        self.engine.await??;
        drop(self.chores);
        self.stop_http.send_replace(true);
        let _ = self.http.await;
        let wal = self.wal;
        tokio::task::spawn_blocking(move || wal.close()).await?;
        Ok(())
    }
}

fn start_chores(router: &Arc<Router>, rebuilding: Option<PathBuf>) -> JoinSet<()> {
    let mut chores = JoinSet::new();
    chores.spawn(disk_loss::register(Arc::clone(router), rebuilding));
    chores.spawn(membership::carry_out_changes(Arc::clone(router)));
    chores.spawn(session_limit::enforce(Arc::clone(router)));
    chores
}

/// The name that peers must share. It includes the number of groups, which decides where a key is.
fn cluster_name(config: &Config) -> String {
    match config.groups {
        1 => config.cluster.clone(),
        groups => format!("{} with {groups} groups", config.cluster),
    }
}

/// Raises the limit of open files, and returns how many clients fit within it. If clients could use
/// up all file descriptors, the log could not open its next segment and the node would stop.
fn connections_max(wanted: usize) -> usize {
    /// For the log, snapshots, peers and their handshakes.
    const RESERVED: usize = 512;
    let mut limit = getrlimit(Resource::Nofile);
    limit.current = limit.maximum;
    // If this fails, the old limit applies.
    let _ = setrlimit(Resource::Nofile, limit);
    let files = getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX) as usize;
    let possible = files.saturating_sub(RESERVED).max(files / 4);
    if possible < wanted {
        tracing::warn!(
            "only {possible} clients can connect at a time: the limit of open files is {files}; \
             raise it with `ulimit -n` or LimitNOFILE"
        );
    }
    wanted.min(possible)
}

async fn bind(address: SocketAddr, flag: &str) -> anyhow::Result<TcpListener> {
    TcpListener::bind(address)
        .await
        .with_context(|| format!("cannot listen on {flag} {address}"))
}

/// Runs the engine until `stopped` turns true. If the data directory is new, first finds out from
/// the peers whether the node lost an earlier one.
async fn run_engine(
    mut parts: EngineParts,
    restored: Vec<Restored>,
    mut floors: Floors,
    is_rebuilding: bool,
    stopped: watch::Receiver<bool>,
) -> anyhow::Result<()> {
    let config = parts.config.clone();
    let wal = parts.wal.clone();
    let transport = Arc::clone(&parts.transport);
    let incarnation = parts.identity.incarnation;
    let mut stopping = stopped.clone();
    // `None` if the node is stopped first.
    let mut is_wiped = async || {
        tokio::select! {
            _ = stopping.wait_for(|stop| *stop) => None,
            wiped = disk_loss::is_wiped(&transport, &config, incarnation, &mut floors) => Some(wiped),
        }
    };
    let is_new = restored.iter().all(Restored::is_fresh);
    let mut engine = if is_new && is_rebuilding {
        Engine::new(parts, restore::start_wiped(&config, &wal).await?)
    } else if is_new && config.is_founder() {
        let rafts = match is_wiped().await {
            None => return Ok(()),
            Some(true) => restore::start_wiped(&config, &wal).await?,
            Some(false) => restore::start_groups(&config, &founding::found(&mut parts)?, restored)?,
        };
        Engine::new(parts, rafts)
    } else {
        let configuration = founding::initial_configuration(&config);
        let rafts = restore::start_groups(&config, &configuration, restored)?;
        let mut engine = Engine::new(parts, rafts);
        if is_new {
            if !config.join {
                tracing::warn!(
                    "the data directory is empty, so this node waits for the members of a running \
                     cluster; to found a new cluster, stop it, and run each founder once with \
                     --format and --lineage"
                );
            }
            match engine.stand_by(is_wiped()).await {
                None => return Ok(()),
                Some(true) => engine.replace_groups(restore::start_wiped(&config, &wal).await?),
                Some(false) => {}
            }
        }
        engine
    };
    if is_new {
        floors.write(&config.data)?;
    }
    engine.set_floors(floors);
    engine.run(stopped).await;
    Ok(())
}

fn secrets(config: &Config) -> anyhow::Result<Secrets> {
    let file = config.security.secret_file.as_deref();
    let name = file
        .map(|file| file.display().to_string())
        .unwrap_or_default();
    Secrets::open(file).with_context(|| format!("invalid --secret-file {name}"))
}

fn admin_token(config: &Config) -> anyhow::Result<Option<String>> {
    let Some(path) = &config.security.admin_token_file else {
        return Ok(None);
    };
    let text = std::fs::read_to_string(path)
        .with_context(|| format!("cannot read --admin-token-file {}", path.display()))?;
    if text.trim().is_empty() {
        bail!("--admin-token-file {} is empty", path.display());
    }
    Ok(Some(text.trim().to_owned()))
}
