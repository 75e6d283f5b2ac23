//! Clusters of three nodes on this machine.

use crate::client::http::Http;
use anyhow::{Context, Result, bail};
use serde_json::Value;
use std::fs::File;
use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};
use tempfile::TempDir;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::sleep;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum System {
    Ordeal,
    Etcd,
    Baseline,
}

impl System {
    pub(crate) fn name(self) -> &'static str {
        match self {
            System::Ordeal => "ordeal",
            System::Etcd => "etcd",
            System::Baseline => "baseline",
        }
    }
}

/// How to start the nodes.
#[derive(Clone, Debug)]
pub(crate) struct Recipe {
    pub(crate) system: System,
    pub(crate) nodes: usize,
    pub(crate) program: PathBuf,
    /// Additional arguments for every node.
    pub(crate) arguments: Vec<String>,
    /// Parent of the data directories.
    pub(crate) scratch: PathBuf,
}

struct Node {
    child: Option<Child>,
    client: SocketAddr,
    peer: SocketAddr,
}

/// Running nodes. Dropping it kills them and deletes their directories.
pub(crate) struct Cluster {
    recipe: Recipe,
    nodes: Vec<Node>,
    dir: TempDir,
}

impl Cluster {
    /// Starts the nodes with empty data directories, after the disk has written earlier data.
    pub(crate) fn start(recipe: &Recipe) -> Result<Cluster> {
        Command::new("sync").status().context("cannot run sync")?;
        let dir = tempfile::Builder::new()
            .prefix("versus-")
            .tempdir_in(&recipe.scratch)?;
        let ports = free_ports(2 * recipe.nodes)?;
        let nodes = ports.chunks(2).map(|pair| Node {
            child: None,
            client: pair[0],
            peer: pair[1],
        });
        let mut cluster = Cluster {
            recipe: recipe.clone(),
            nodes: nodes.collect(),
            dir,
        };
        for id in 1..=recipe.nodes {
            cluster.start_node(id)?;
        }
        Ok(cluster)
    }

    /// Reserves the addresses of one more node, which joins the others when it is started. Returns its ID.
    pub(crate) fn reserve_node(&mut self) -> Result<usize> {
        let ports = free_ports(2)?;
        self.nodes.push(Node {
            child: None,
            client: ports[0],
            peer: ports[1],
        });
        Ok(self.nodes.len())
    }

    /// Starts a node that is not running.
    pub(crate) fn start_node(&mut self, id: usize) -> Result<()> {
        let log = File::options()
            .create(true)
            .append(true)
            .open(self.log(id))?;
        let program = &self.recipe.program;
        let child = Command::new(program)
            .args(self.arguments(id).split_whitespace())
            .arg(self.data(id))
            .args(&self.recipe.arguments)
            .stdout(Stdio::null())
            .stderr(log)
            .env("RUST_LOG", "warn")
            .envs((!self.joins(id)).then_some(("ORDEAL_NODE_FOUND", "true")))
            .spawn()
            .with_context(|| format!("cannot start {}", program.display()))?;
        self.nodes[id - 1].child = Some(child);
        Ok(())
    }

    fn joins(&self, id: usize) -> bool {
        id > self.recipe.nodes
    }

    /// A node's arguments. The last is the option for its data, whose path may contain spaces.
    fn arguments(&self, id: usize) -> String {
        let Node { client, peer, .. } = &self.nodes[id - 1];
        let members = |entry: fn(usize, &Node) -> String| -> Vec<String> {
            (1..)
                .zip(&self.nodes)
                .map(|(id, it)| entry(id, it))
                .collect()
        };
        let founders = members(|id, it| format!("--member {id}={},{}", it.peer, it.client));
        let founders = founders[..self.recipe.nodes].join(" ");
        let (join, state) = if self.joins(id) {
            ("--join", "existing")
        } else {
            ("", "new")
        };
        match self.recipe.system {
            System::Ordeal => format!(
                "serve --id {id} --http {client} --peer {peer} --cluster versus {founders} {join} --data"
            ),
            System::Etcd => format!(
                "--name n{id} --log-level error --initial-cluster-state {state} \
                 --listen-client-urls http://{client} --advertise-client-urls http://{client} \
                 --listen-peer-urls http://{peer} --initial-advertise-peer-urls http://{peer} \
                 --initial-cluster {} --data-dir",
                members(|id, it| format!("n{id}=http://{}", it.peer)).join(",")
            ),
            System::Baseline if id == 1 => format!(
                "baseline --listen {client} --follower {} --follower {} --log",
                self.nodes[1].peer, self.nodes[2].peer
            ),
            System::Baseline => format!("baseline --listen {peer} --log"),
        }
    }

    fn log(&self, id: usize) -> PathBuf {
        self.dir.path().join(format!("{id}.log"))
    }

    pub(crate) fn data(&self, id: usize) -> PathBuf {
        self.dir.path().join(format!("node{id}"))
    }

    /// Kills a node with SIGKILL.
    pub(crate) fn kill(&mut self, id: usize) -> Result<()> {
        if let Some(mut child) = self.nodes[id - 1].child.take() {
            child.kill()?;
            child.wait()?;
        }
        Ok(())
    }

    /// Fails with the node's log if it has exited.
    pub(crate) fn check_running(&mut self, id: usize) -> Result<()> {
        if let Some(child) = &mut self.nodes[id - 1].child
            && let Some(status) = child.try_wait()?
        {
            let log = std::fs::read_to_string(self.log(id))?;
            bail!("node {id} ended with {status}\n{log}");
        }
        Ok(())
    }

    /// The address for clients.
    pub(crate) fn address(&self, id: usize) -> SocketAddr {
        self.nodes[id - 1].client
    }

    /// The address for other nodes.
    pub(crate) fn peer_address(&self, id: usize) -> SocketAddr {
        self.nodes[id - 1].peer
    }

    /// Waits until there is a leader, and returns its ID.
    pub(crate) async fn leader(&self) -> Result<usize> {
        let deadline = Instant::now() + Duration::from_secs(30);
        loop {
            for id in (1..=self.nodes.len()).filter(|id| self.nodes[id - 1].child.is_some()) {
                if let Ok(Some(leader)) = self.leader_as_seen_by(id).await
                    && self.nodes[leader - 1].child.is_some()
                {
                    return Ok(leader);
                }
            }
            if Instant::now() > deadline {
                let log = std::fs::read_to_string(self.log(1))?;
                bail!("timed out waiting for a leader; node 1 logged:\n{log}");
            }
            sleep(Duration::from_millis(20)).await;
        }
    }

    async fn leader_as_seen_by(&self, id: usize) -> Result<Option<usize>> {
        match self.recipe.system {
            System::Ordeal => Ok(leader_in(&self.status(id).await?)),
            // The leader listens once it is connected to the followers.
            System::Baseline => Ok(TcpStream::connect(self.address(1)).await.ok().map(|_| 1)),
            System::Etcd => {
                let mut stream = TcpStream::connect(self.address(id)).await?;
                stream.write_all(b"GET /metrics HTTP/1.0\r\n\r\n").await?;
                let mut metrics = String::new();
                stream.read_to_string(&mut metrics).await?;
                Ok(metrics.contains("\netcd_server_is_leader 1").then_some(id))
            }
        }
    }

    async fn status(&self, id: usize) -> Result<Value> {
        Http::connect(self.address(id)).await?.json("/status").await
    }

    /// The leader of each group of ordeal-node. Fails if a group has none.
    pub(crate) async fn group_leaders(&self) -> Result<Vec<usize>> {
        let status = self.status(1).await?;
        let groups = status["groups"].as_array().context("no groups")?;
        let leaders: Option<_> = groups.iter().map(leader_in).collect();
        leaders.context("a group has no leader")
    }

    /// Processor time used by all nodes.
    pub(crate) fn processor_time(&self) -> Duration {
        self.pids().map(processor_time).sum()
    }

    /// Process IDs of the running nodes.
    pub(crate) fn pids(&self) -> impl Iterator<Item = u32> {
        self.nodes
            .iter()
            .filter_map(|node| node.child.as_ref())
            .map(Child::id)
    }

    /// Resident memory of each running node in bytes.
    pub(crate) fn memory(&self) -> Vec<u64> {
        self.pids().map(|pid| memory(pid, "VmRSS:")).collect()
    }

    /// Describes a node's resident memory, now and at its peak.
    pub(crate) fn describe_memory(&self, id: usize) -> String {
        let pid = self.nodes[id - 1].child.as_ref().map_or(0, Child::id);
        let [now, peak] = ["VmRSS:", "VmHWM:"].map(|field| memory(pid, field) >> 20);
        format!("{now} MiB of memory (peak {peak} MiB)")
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        for id in 1..=self.nodes.len() {
            let _ = self.kill(id);
        }
    }
}

fn leader_in(status: &Value) -> Option<usize> {
    Some(status["leader"].as_u64()? as usize).filter(|id| *id > 0)
}

pub(crate) fn disk_usage(dir: &Path) -> u64 {
    let Ok(entries) = std::fs::read_dir(dir) else {
        return 0;
    };
    entries
        .flatten()
        .map(|entry| match entry.metadata() {
            Ok(meta) if meta.is_dir() => disk_usage(&entry.path()),
            Ok(meta) => meta.len(),
            Err(_) => 0,
        })
        .sum()
}

/// User and system time of a process.
fn processor_time(pid: u32) -> Duration {
    // The kernel reports times in units of 1/100 s.
    const TICKS_PER_SECOND: u64 = 100;
    let stat = std::fs::read_to_string(format!("/proc/{pid}/stat")).unwrap_or_default();
    let fields = stat.rsplit(')').next().unwrap_or_default();
    let ticks: u64 = fields
        .split_whitespace()
        .skip(11)
        .take(2)
        .filter_map(|f| f.parse::<u64>().ok())
        .sum();
    Duration::from_millis(ticks * 1000 / TICKS_PER_SECOND)
}

fn memory(pid: u32, field: &str) -> u64 {
    let status = std::fs::read_to_string(format!("/proc/{pid}/status")).unwrap_or_default();
    let line = status.lines().find_map(|line| line.strip_prefix(field));
    let kib = line.and_then(|line| line.split_whitespace().next()?.parse::<u64>().ok());
    kib.unwrap_or_default() * 1024
}

fn free_ports(count: usize) -> Result<Vec<SocketAddr>> {
    let listeners: Vec<TcpListener> = (0..count)
        .map(|_| TcpListener::bind((Ipv4Addr::LOCALHOST, 0)))
        .collect::<Result<_, _>>()?;
    listeners
        .iter()
        .map(|listener| Ok(listener.local_addr()?))
        .collect()
}
