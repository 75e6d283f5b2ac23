//! A lab for one test. It is stopped when dropped, even if the test fails.

use std::collections::BTreeSet;
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::process::Command;
use std::sync::atomic::{AtomicUsize, Ordering};

use ordeal_control::Control;
use ordeal_control::cluster::{self, Cluster};

use super::{Folder, Output, Run, has_root, is_quick, ordeal, read, skip};

/// A lab with a unique name.
pub(crate) struct Lab {
    pub(crate) name: String,
    /// The working directory of its commands.
    pub(crate) folder: Folder,
}

impl Lab {
    /// A lab that is not started yet.
    pub(crate) fn new(test: &str) -> Self {
        static NEXT: AtomicUsize = AtomicUsize::new(0);
        let number = NEXT.fetch_add(1, Ordering::Relaxed);
        let mut name = format!("t{}-{number}-{test}", std::process::id());
        // The longest name that a lab can have.
        name.truncate(24);
        Self {
            name,
            folder: Folder::new(),
        }
    }

    /// Starts a lab. If this user can have none, prints that the test is skipped and returns `None`.
    pub(crate) fn up(test: &str, nodes: u16) -> Option<Self> {
        if nix::unistd::geteuid().is_root() {
            return Self::of_root(test, nodes);
        } else if is_quick() {
            return None;
        }
        let lab = Self::new(test);
        let mut output = lab.manage(&format!("up --nodes {nodes}")).attempt();
        if output.code == Some(0) {
            let probe = "/usr/sbin/iptables -S && : <>/dev/fuse";
            output = lab
                .manage("exec")
                .args(["n1", "--", "sh", "-c", probe])
                .attempt();
        }
        if output.code != Some(0) {
            skip(&format!(
                "no complete lab without root: {}",
                output.stderr.lines().next().unwrap_or_default()
            ));
            return None;
        }
        Some(lab)
    }

    /// For a test that mounts or installs something, or whose own process enters the lab: one with threads cannot join a user namespace.
    pub(crate) fn of_root(test: &str, nodes: u16) -> Option<Self> {
        Self::up_with(test, nodes, &[])
    }

    /// Like [`of_root`](Self::of_root), with more arguments for `ordeal lab up`.
    pub(crate) fn up_with(test: &str, nodes: u16, more: &[&str]) -> Option<Self> {
        if !has_root() {
            return None;
        }
        let lab = Self::new(test);
        lab.manage(&format!("up --nodes {nodes}"))
            .args(more)
            .exits(0);
        Some(lab)
    }

    /// Like [`up`](Self::up), with `ordeal-node` deployed on the first three hosts.
    pub(crate) fn deployed(test: &str, nodes: u16) -> Option<Self> {
        let lab = Self::up(test, nodes)?;
        lab.ordeal("cluster deploy n1 n2 n3").exits(0);
        Some(lab)
    }

    /// The same for the tests that need [root](Self::of_root).
    pub(crate) fn deployed_by_root(test: &str, nodes: u16) -> Option<Self> {
        has_root().then(|| Self::deployed(test, nodes))?
    }

    /// A subcommand of `ordeal lab` for this lab.
    pub(crate) fn manage(&self, line: &str) -> Command {
        ordeal(&format!("lab {line} --name {}", self.name))
    }

    /// Runs a command on a node.
    pub(crate) fn exec(&self, node: &str, command: &[&str]) -> Output {
        let mut exec = self.manage("exec");
        let output = exec.args([node, "--"]).args(command).attempt();
        // A missing node or program must not pass for a negative answer.
        assert!(!matches!(output.code, Some(3 | 64 | 127)), "{output:?}");
        output
    }

    /// Runs a command on a node, and returns true if it succeeds.
    pub(crate) fn exec_ok(&self, node: &str, command: &[&str]) -> bool {
        self.exec(node, command).code == Some(0)
    }

    /// The firewall rules of a node.
    pub(crate) fn rules(&self, node: &str) -> String {
        self.exec(node, &["iptables", "-w", "-S"]).exits(0).stdout
    }

    /// A command for `ordeal` with this lab as its cluster.
    pub(crate) fn ordeal(&self, line: &str) -> Command {
        self.folder
            .ordeal(&format!("{line} --on {}", self.selector()))
    }

    /// The result of a command with `--json`, which must succeed.
    #[track_caller]
    pub(crate) fn json(&self, line: &str) -> serde_json::Value {
        self.ordeal(line).arg("--json").exits(0).json()
    }

    /// A command with `--force`, confirmed once with the name of the cluster.
    pub(crate) fn forced(&self, line: &str) -> Command {
        let mut command = self.ordeal(line);
        command.arg("--force").input(format!("{}\n", self.name));
        command
    }

    /// Writes a playbook, and returns the command that runs it.
    pub(crate) fn run(&self, playbook: &str) -> Command {
        self.folder.write("test.yaml", playbook);
        self.ordeal("run test.yaml")
    }

    /// Reads a file of the latest run.
    pub(crate) fn latest(&self, name: &str) -> String {
        read(&self.folder.join("store/latest").join(name))
    }

    pub(crate) fn results(&self) -> serde_json::Value {
        serde_json::from_str(&self.latest("results.json")).expect("JSON")
    }

    pub(crate) fn selector(&self) -> String {
        format!("lab:{}", self.name)
    }

    /// Enters the lab, connects to its nodes, and runs `work`.
    pub(crate) fn with_control<T>(&self, work: impl AsyncFnOnce(&Cluster, Control) -> T) -> T {
        let cluster = cluster::open(&self.selector()).expect("the lab is running");
        cluster.enter().expect("the lab can be entered");
        let runtime = tokio::runtime::Runtime::new().expect("a runtime");
        runtime.block_on(async {
            let control = Control::connect(&cluster)
                .await
                .expect("all nodes are reachable");
            work(&cluster, control).await
        })
    }

    /// The keeper and the nodes' inits, with their process ids on the machine.
    pub(crate) fn inits(&self) -> Vec<(String, i32)> {
        pids()
            .filter_map(|pid| {
                let line = fs::read_to_string(format!("/proc/{pid}/cmdline")).ok()?;
                let words: Vec<&str> = line.split('\0').collect();
                let at = words.iter().position(|word| *word == "lab-init")?;
                let ours = words.get(at + 2) == Some(&self.name.as_str());
                ours.then(|| (format!("{} {}", words[at + 1], words[at + 3]), pid))
            })
            .collect()
    }

    /// The namespaces of the lab.
    pub(crate) fn namespaces(&self) -> BTreeSet<u64> {
        let machine = namespaces_of("self");
        let inits = self.inits();
        let all = inits
            .iter()
            .flat_map(|(_, pid)| namespaces_of(&pid.to_string()));
        all.filter(|inode| !machine.contains(inode)).collect()
    }
}

impl Drop for Lab {
    fn drop(&mut self) {
        self.manage("down").attempt();
    }
}

/// The inodes of a process's namespaces.
fn namespaces_of(pid: &str) -> BTreeSet<u64> {
    ["net", "mnt", "uts", "ipc", "pid"]
        .iter()
        .filter_map(|kind| Some(fs::metadata(format!("/proc/{pid}/ns/{kind}")).ok()?.ino()))
        .collect()
}

/// The processes in any of these namespaces.
pub(crate) fn processes_in(namespaces: &BTreeSet<u64>) -> Vec<i32> {
    pids()
        .filter(|pid| !namespaces_of(&pid.to_string()).is_disjoint(namespaces))
        .collect()
}

fn pids() -> impl Iterator<Item = i32> {
    let entries = fs::read_dir("/proc").expect("/proc is there").flatten();
    entries.filter_map(|entry| entry.file_name().to_str()?.parse().ok())
}
