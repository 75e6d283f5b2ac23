//! The lab: a cluster of Linux namespaces on this machine. It needs root, or a range of
//! subordinate user IDs (see [`rootless`]).
//!
//! # Structure
//!
//! The **keeper** is the first process of an outer PID namespace. It runs in the **control
//! network**, which has a bridge and no connection to the outside. Each node has an **init**, the
//! first process of its own PID, network, mount, UTS and IPC namespaces, nested in the keeper's, and
//! an `sshd` below it. The kernel cleans up: when the keeper dies, all processes on all nodes die,
//! and their mounts, interfaces and firewall rules disappear with the namespaces. Nothing is pinned
//! under `/run/netns`, no mount is visible on the machine, and the machine's interfaces, routes,
//! firewall and resolver are never modified. [`down`] kills the keeper and removes two folders.
//!
//! The processes of a lab are found through `/proc` (see [`processes`]), not through a pidfile.
//!
//! # File system of a node
//!
//! A node sees the machine's file system read-only, with its own folders where daemons write.
//! `/var/lib`, `/var/log` and similar are on the machine's disk, below `/var/lib/ordeal/lab`: on a
//! tmpfs, `fsync` would cost nothing and measurements would be meaningless. `/run`, `/tmp` and
//! `/dev/shm` are tmpfs. A node's root user cannot set the clock, load kernel modules or reboot.
//!
//! With `--disk`, `/var/lib` is a small ext4 file system in a file on that disk. It can be filled up
//! and can lose unsynced writes.
//!
//! Killing a node's init ends all its processes. Its disk is kept, including unsynced writes.

mod keeper;
mod keys;
mod namespaces;
mod network;
mod node;
mod processes;
mod rootless;

use std::fs;
use std::net::IpAddr;
use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::{Command, ExitStatus, Stdio};
use std::thread;
use std::time::{Duration, Instant};

use nix::sched::CloneFlags;
use nix::sys::signal::{Signal, kill};
use nix::sys::stat::{Mode, umask};
use nix::unistd::Pid;
use serde::{Deserialize, Serialize};

use super::{Access, Cluster, ClusterError, Host, Kind, Ssh};
use crate::programs;
pub use keeper::BRIDGE;
use network::{control_address, node_address};
use processes::Step;
pub use rootless::{acquire_privileges, is_rootless};

pub const DEFAULT_NAME: &str = "lab";

/// The nodes share one /24 network.
pub const NODES_MAX: u16 = 250;

/// The name that [`exec`] accepts for the control network.
pub const CONTROL: &str = "control";

const RUN: &str = "/run/ordeal/lab";
const DISK: &str = "/var/lib/ordeal/lab";
const TOOLS: [&str; 6] = ["sshd", "ssh", "ssh-keygen", "ip", "setpriv", "nsenter"];
const UP_TIMEOUT: Duration = Duration::from_secs(120);
const DOWN_TIMEOUT: Duration = Duration::from_secs(60);
const POLL: Duration = Duration::from_millis(5);

/// A killed lab is gone after this many scans in a row without a process. One scan is not enough, because
/// a process that is starting has no arguments yet.
const EMPTY_SCANS: u32 = 5;

/// A starting lab that has logged no error is dead after this time without a process. A busy machine can take
/// long to load its keeper.
const SILENT_DEATH: Duration = Duration::from_secs(10);

/// The configuration of a running lab, stored on disk.
#[derive(Debug, Default, Serialize, Deserialize)]
struct Record {
    nodes: u16,
    /// The size of each node's disk for `/var/lib`. `None` uses a folder on the machine's disk.
    #[serde(default)]
    disk_mb: Option<u32>,
}

#[derive(Debug, Serialize)]
pub struct Status {
    pub name: String,
    /// True if the keeper and all nodes are running.
    pub up: bool,
    /// The keeper's process id on the machine.
    pub keeper: Option<i32>,
    pub nodes: Vec<NodeStatus>,
}

#[derive(Debug, Serialize)]
pub struct NodeStatus {
    pub name: String,
    pub address: IpAddr,
    /// The process id of the node's init on the machine. `None` if the node is not running.
    pub init: Option<i32>,
}

/// A valid lab name, and the paths derived from it.
#[derive(Clone, Debug)]
struct Lab {
    name: String,
    /// The folder for sockets, keys and other files that need not survive a reboot.
    run: PathBuf,
    /// The folder that holds the nodes' disks.
    disk: PathBuf,
}

/// The parents of [`Lab::run`] and [`Lab::disk`] for all labs of this user.
fn parent_folders() -> Result<[PathBuf; 2], ClusterError> {
    if !is_rootless() {
        return Ok([RUN.into(), DISK.into()]);
    }
    let own = rootless::folder()?;
    Ok([own.join("run"), own.join("disk")])
}

impl Lab {
    fn named(name: &str) -> Result<Self, ClusterError> {
        let is_allowed = |byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'-');
        let name = name.to_owned();
        if !(1..=24).contains(&name.len()) || !name.bytes().all(is_allowed) {
            return Err(ClusterError::BadName(name));
        }
        let [run, disk] = parent_folders()?.map(|parent| parent.join(&name));
        Ok(Self { name, run, disk })
    }

    fn not_up(&self) -> ClusterError {
        ClusterError::NotUp(self.name.clone())
    }

    fn record(&self) -> Option<Record> {
        serde_json::from_slice(&fs::read(self.run.join("lab.json")).ok()?).ok()
    }

    /// Prevents concurrent `up` and `down` of the same lab. Dropping the file releases the lock.
    fn lock(&self) -> Result<fs::File, ClusterError> {
        let folder = self.run.parent().expect("the name was appended");
        let path = folder.join(format!(".{}.lock", self.name));
        fs::create_dir_all(folder).map_err(ClusterError::path("create", folder))?;
        let file = fs::File::create(&path).map_err(ClusterError::path("create", &path))?;
        file.lock().map_err(ClusterError::path("lock", &path))?;
        Ok(file)
    }

    fn status(&self) -> Option<Status> {
        let record = self.record()?;
        let inits = processes::of_lab(&self.name);
        let keeper = processes::keeper(&inits);
        let nodes: Vec<NodeStatus> = (1..=record.nodes)
            .map(|id| NodeStatus {
                name: node_name(id),
                address: node_address(id),
                init: processes::node(&inits, id),
            })
            .collect();
        Some(Status {
            name: self.name.clone(),
            up: keeper.is_some() && nodes.iter().all(|node| node.init.is_some()),
            keeper,
            nodes,
        })
    }
}

fn node_name(id: u16) -> String {
    format!("n{id}")
}

/// Starts a lab. Returns false if it was already running with this number of nodes.
///
/// With `disk_mb`, each node gets its own disk of that size for `/var/lib`, which can be filled up
/// and can lose unsynced writes. A lab that is only partly running is taken down first.
pub fn up(name: &str, nodes: u16, disk_mb: Option<u32>) -> Result<bool, ClusterError> {
    let lab = Lab::named(name)?;
    if !(1..=NODES_MAX).contains(&nodes) {
        return Err(ClusterError::BadSize {
            nodes,
            max: NODES_MAX,
        });
    }
    if disk_mb.is_some_and(|size| !(16..=65_536).contains(&size)) {
        return Err(ClusterError::BadDisk);
    }
    if disk_mb.is_some() && is_rootless() {
        return Err(ClusterError::DiskNeedsRoot);
    }
    if let Some(tool) = TOOLS
        .into_iter()
        .find(|tool| programs::find(tool).is_none())
    {
        return Err(ClusterError::MissingTool(tool));
    }
    acquire_privileges()?;
    let _lock = lab.lock()?;
    match lab.status() {
        Some(status) if status.up && status.nodes.len() == usize::from(nodes) => return Ok(false),
        Some(status) if status.up => {
            return Err(ClusterError::OtherSize {
                name: name.into(),
                nodes: status.nodes.len() as u16,
            });
        }
        _ => tear_down(&lab)?,
    };
    let built = build(&lab, &Record { nodes, disk_mb });
    if built.is_err() {
        tear_down(&lab)?;
    }
    built.map(|()| true)
}

fn build(lab: &Lab, record: &Record) -> Result<(), ClusterError> {
    let run = &lab.run;
    fs::create_dir_all(run).map_err(ClusterError::path("create", run))?;
    keys::generate(run, record.nodes)?;
    let path = run.join("lab.json");
    let text = serde_json::to_vec(record).expect("a record is plain data");
    fs::write(&path, text).map_err(ClusterError::path("write", &path))?;

    let path = run.join("log");
    let log = fs::File::create(&path).map_err(ClusterError::path("create", &path))?;
    let starter = processes::command(Step::EnterControl, &lab.name, record.nodes)?
        .stdin(Stdio::null())
        .stdout(log.try_clone().map_err(ClusterError::path("open", &path))?)
        .stderr(log)
        .status()
        .map_err(ClusterError::io("cannot start the lab's keeper"))?;
    wait_until_ready(lab, starter)
}

/// Waits until the keeper reports that every node accepts SSH connections.
fn wait_until_ready(lab: &Lab, starter: ExitStatus) -> Result<(), ClusterError> {
    let deadline = Instant::now() + UP_TIMEOUT;
    let mut last_seen = Instant::now();
    loop {
        if lab.run.join("ready").exists() {
            return Ok(());
        }
        let scan = Instant::now();
        let is_alive = !processes::of_lab(&lab.name).is_empty();
        if is_alive {
            last_seen = scan;
        }
        let log = fs::read_to_string(lab.run.join("log")).unwrap_or_default();
        let is_dead = !is_alive && (!log.trim().is_empty() || scan - last_seen > SILENT_DEATH);
        if !starter.success() || is_dead || Instant::now() > deadline {
            return Err(ClusterError::failed(
                format!("cannot start lab {}", lab.name),
                if log.trim().is_empty() {
                    "no output from its nodes".into()
                } else {
                    log.trim().replace('\n', "; ")
                },
            ));
        }
        // A scan of a large lab is expensive, and its nodes need the processors.
        thread::sleep(POLL.max(scan.elapsed() * 4));
    }
}

/// Stops a lab and deletes its files. Returns false if there was nothing to remove.
pub fn down(name: &str) -> Result<bool, ClusterError> {
    let lab = Lab::named(name)?;
    acquire_privileges()?;
    let _lock = lab.lock()?;
    tear_down(&lab)
}

fn tear_down(lab: &Lab) -> Result<bool, ClusterError> {
    let deadline = Instant::now() + DOWN_TIMEOUT;
    let mut found = lab.run.exists();
    // Without a folder, a single scan is enough.
    let mut scans = if found { EMPTY_SCANS } else { 1 };
    let mut masters_ended = false;
    while scans > 0 {
        let left = processes::of_lab(&lab.name);
        scans = if left.is_empty() {
            scans - 1
        } else {
            EMPTY_SCANS
        };
        if Instant::now() > deadline {
            let pids: Vec<_> = left.iter().map(|init| init.pid.to_string()).collect();
            return Err(ClusterError::failed(
                format!("cannot stop lab {}", lab.name),
                format!("processes still running: {}", pids.join(" ")),
            ));
        }
        if !masters_ended {
            processes::end_ssh_masters(&left);
            masters_ended = !left.is_empty();
        }
        found |= !left.is_empty();
        for init in &left {
            // It may already have died with its keeper.
            let _ = kill(Pid::from_raw(init.pid), Signal::SIGKILL);
        }
        thread::sleep(POLL);
    }
    for path in [&lab.run, &lab.disk] {
        match fs::remove_dir_all(path) {
            Ok(()) => found = true,
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => {}
            Err(error) => return Err(ClusterError::path("remove", path)(error)),
        }
    }
    Ok(found)
}

/// The status of a lab, or `None` if it does not exist.
pub fn status(name: &str) -> Result<Option<Status>, ClusterError> {
    Ok(Lab::named(name)?.status())
}

/// The names of this user's labs.
pub fn names() -> Vec<String> {
    let Ok(Ok(entries)) = parent_folders().map(|[run, _]| fs::read_dir(run)) else {
        return Vec::new();
    };
    let mut names: Vec<String> = entries
        .flatten()
        .filter(|entry| entry.path().is_dir())
        .filter_map(|entry| entry.file_name().into_string().ok())
        .filter(|name| Lab::named(name).is_ok())
        .collect();
    names.sort();
    names
}

/// Opens a running lab.
pub fn open(name: &str) -> Result<Cluster, ClusterError> {
    let lab = Lab::named(name)?;
    let status = lab
        .status()
        .filter(|status| status.keeper.is_some())
        .ok_or_else(|| lab.not_up())?;
    let hosts = status.nodes.iter().zip(1..).map(|(node, id)| {
        let ssh = Ssh {
            user: Some("root".into()),
            port: Some(22),
            identity: Some(lab.run.join("key")),
            known_hosts: Some(lab.run.join("known_hosts")),
            // The default key exchange costs a tenth of a second of processor time for each host.
            options: vec![("KexAlgorithms".into(), "curve25519-sha256".into())],
            ..Ssh::to(&node.address.to_string())
        };
        Host::new(&node.name, id, node.address, Access::Ssh(ssh))
    });
    Ok(Cluster {
        name: name.into(),
        selector: format!("lab:{name}"),
        kind: Kind::Lab,
        hosts: hosts.collect(),
        control_address: Some(control_address()),
    })
}

/// Moves the calling thread into a lab's control network.
pub(super) fn enter(name: &str) -> Result<(), ClusterError> {
    acquire_privileges()?;
    let lab = Lab::named(name)?;
    let keeper = lab.status().and_then(|status| status.keeper);
    let keeper = keeper.ok_or_else(|| lab.not_up())?;
    let path = PathBuf::from(format!("/proc/{keeper}/ns/net"));
    let namespace = fs::File::open(&path).map_err(ClusterError::path("open", &path))?;
    nix::sched::setns(namespace, CloneFlags::CLONE_NEWNET)
        .map_err(ClusterError::path("enter", &path))
}

/// Replaces this process with a command that runs on a node, or in the control network if `node` is
/// [`CONTROL`]. Returns only on failure.
pub fn exec(name: &str, node: &str, command: &[String]) -> Result<(), ClusterError> {
    let lab = Lab::named(name)?;
    let status = lab.status().ok_or_else(|| lab.not_up())?;
    let pid = if node == CONTROL {
        status.keeper
    } else {
        let found = status.nodes.iter().find(|status| status.name == node);
        found.and_then(|status| status.init)
    };
    let pid = pid.ok_or_else(|| ClusterError::NoNode {
        lab: name.into(),
        node: node.into(),
    })?;
    acquire_privileges()?;
    let mut nsenter = Command::new("nsenter");
    nsenter.args(["--target", &pid.to_string()]);
    nsenter.args([
        "--mount", "--uts", "--ipc", "--net", "--pid", "--root", "--wd",
    ]);
    nsenter.args(["--", "setpriv", node::BOUNDING_SET, "--"]);
    nsenter.args(command);
    nsenter.env("PATH", programs::PATH);
    let error = nsenter.exec();
    Err(ClusterError::io(format!("cannot run a command on {node}"))(
        error,
    ))
}

/// Runs one step of starting a lab, for the hidden command `lab-init`.
pub fn init(step: &str, name: &str, argument: &str) -> Result<(), ClusterError> {
    let lab = Lab::named(name)?;
    // The nodes' programs expect the usual umask, whatever the caller's is.
    umask(Mode::S_IWGRP | Mode::S_IWOTH);
    let bad_argument = || ClusterError::failed(format!("lab-init {step}"), "bad argument");
    let number = argument.parse().map_err(|_| bad_argument())?;
    match Step::named(step).ok_or_else(bad_argument)? {
        Step::EnterControl => keeper::enter(&lab, number),
        Step::Control => keeper::keep(&lab, number),
        Step::EnterNode => node::enter(&lab, number),
        Step::Node => node::init(&lab, number),
    }
}
