//! Ordinary SSH hosts for one test, built in namespaces by `hosts.sh`. They end when dropped, or when
//! the test's process ends.
//!
//! ```ignore
//! let Some(hosts) = Hosts::up(&[Trait::Tcsh, Trait::Greeting, Trait::Sudo]) else { return };
//! let before = hosts.state();
//! hosts.run(PLAYBOOK, "hosts.yaml").exits(0);
//! hosts.state().assert_unharmed_since(&before);
//! ```
//!
//! The hosts are `n1`, `n2`, … at 10.77.0.11, 10.77.0.12, …. Commands run on a control machine at
//! 10.77.0.100. `--on` can be `hosts.yaml`, `ansible.ini`, `ansible.yaml` or `ssh:n1,n2,n3`; in
//! Ansible's inventories the hosts are the group `db`. Each host also runs a service of somebody else,
//! which keeps `/var/log/other-service.log` open and exits if it cannot write to it.

use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::io::{BufRead, BufReader};
use std::net::Ipv4Addr;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};

use super::{Folder, Output, Run, has_root, install, ordeal, read, repository};

/// A way in which hosts differ from plain Debian with a root login. Traits can be combined.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Trait {
    /// The login is `admin`, with passwordless sudo and umask 077.
    Sudo,
    /// The login shell prints a line before each command.
    Greeting,
    Zsh,
    Fish,
    Tcsh,
    NoexecTmp,
    /// A second card at 10.88.0.11, …, which the control machine cannot reach.
    TwoNics,
    /// No route to the hosts. The host `jump` is `gate@10.78.0.9`, and accepts only the user's default
    /// key, which the other hosts refuse.
    Jump,
    /// The same jump host. The hosts are routed, but port 22 answers only the jump host.
    Bastion,
    /// iptables rules in the style of ufw, which drop all but SSH.
    Ufw,
    /// The same with nftables, in `inet filter input`.
    Nft,
    /// `/var` is an ext4 file system, mounted with `nosuid,nodev,noatime`.
    VarDisk,
    /// `/dev/spare` has an empty ext4 file system, and is not mounted.
    SpareDisk,
    /// Only IPv6: `fd77::11` in place of 10.77.0.11, and so on.
    Ipv6,
}

impl Trait {
    /// Its name in `hosts.sh`, and the package that it needs, with a program of that package.
    fn definition(self) -> (&'static str, Option<(&'static str, &'static str)>) {
        match self {
            Self::Sudo => ("sudo", Some(("sudo", "sudo"))),
            Self::Greeting => ("greeting", None),
            Self::Zsh => ("zsh", Some(("zsh", "zsh"))),
            Self::Fish => ("fish", Some(("fish", "fish"))),
            Self::Tcsh => ("tcsh", Some(("tcsh", "tcsh"))),
            Self::NoexecTmp => ("noexec-tmp", None),
            Self::TwoNics => ("two-nics", None),
            Self::Jump => ("jump", None),
            Self::Bastion => ("bastion", None),
            Self::Ufw => ("ufw", None),
            Self::Nft => ("nft", Some(("nftables", "nft"))),
            Self::VarDisk => ("var-disk", Some(("e2fsprogs", "mkfs.ext4"))),
            Self::SpareDisk => ("spare-disk", Some(("e2fsprogs", "mkfs.ext4"))),
            Self::Ipv6 => ("ipv6", None),
        }
    }
}

/// The packages that all hosts need, each with one of its programs.
const PACKAGES: [(&str, &str); 5] = [
    ("openssh-server", "sshd"),
    ("openssh-client", "ssh"),
    ("iproute2", "ip"),
    ("iptables", "iptables"),
    ("procps", "ps"),
];

/// The prefixes of the paths that Ordeal may write to, as `docs/hosts.md` lists them.
const OUR_PATHS: [&str; 4] = [
    "/opt/ordeal",
    "/run/ordeal",
    "/var/lib/ordeal",
    "/var/log/ordeal",
];

pub(crate) struct Hosts {
    /// All hosts, including a jump host.
    pub(crate) names: Vec<String>,
    /// The numbers of the hosts that have their second address.
    renumbered: BTreeSet<u8>,
    server: Child,
    /// The working directory of commands. It has the inventories, and the user's home in `home`.
    pub(crate) folder: Folder,
}

impl Hosts {
    /// Starts three hosts. Without root, prints that the test is skipped and returns `None`.
    pub(crate) fn up(traits: &[Trait]) -> Option<Self> {
        Self::up_with(3, traits)
    }

    pub(crate) fn up_with(count: u8, traits: &[Trait]) -> Option<Self> {
        if !has_root() {
            return None;
        }
        let packages = traits.iter().filter_map(|it| it.definition().1);
        for (package, program) in packages.chain(PACKAGES) {
            install(package, program);
        }

        let folder = Folder::new();
        let mut serve = script("serve", &folder);
        serve.arg(count.to_string());
        serve.args(traits.iter().map(|it| it.definition().0));
        serve.stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut names: Vec<String> = (1..=count).map(|id| format!("n{id}")).collect();
        if traits.contains(&Trait::Jump) || traits.contains(&Trait::Bastion) {
            names.push("jump".into());
        }
        let mut hosts = Self {
            names,
            renumbered: BTreeSet::new(),
            server: serve.spawn().expect("bash starts"),
            folder,
        };
        let stdout = BufReader::new(hosts.server.stdout.take().expect("a pipe"));
        let is_ready = stdout.lines().map_while(Result::ok).any(|it| it == "ready");
        assert!(is_ready, "cannot build hosts with {traits:?}");
        Some(hosts)
    }

    /// The address with which a host begins, and the one that [`renumber`](Self::renumber) gives it.
    pub(crate) fn addresses(host: u8) -> [Ipv4Addr; 2] {
        [10, 20].map(|first| Ipv4Addr::new(10, 77, 0, first + host))
    }

    pub(crate) fn address(&self, host: u8) -> Ipv4Addr {
        Self::addresses(host)[usize::from(self.renumbered.contains(&host))]
    }

    /// Gives a host its other address. The inventories stay as they are.
    pub(crate) fn renumber(&mut self, host: u8) {
        self.renumbered = &self.renumbered ^ &BTreeSet::from([host]);
        let script = format!(
            "ip -4 address flush dev eth0; ip address add {}/24 dev eth0",
            self.address(host)
        );
        self.sh(&format!("n{host}"), &script).exits(0);
    }

    /// A program on the control machine.
    pub(crate) fn command(&self, program: impl AsRef<OsStr>) -> Command {
        let mut command = Command::new("nsenter");
        command
            .args(["--net", "--mount", "--target", &self.pid("control")])
            .arg(format!("--wdns={}", self.folder.path().display()))
            .arg(program)
            .env("HOME", self.folder.join("home"))
            .stdin(Stdio::null());
        for variable in [
            "ORDEAL_ON",
            "ORDEAL_STORE",
            "SSH_AUTH_SOCK",
            "XDG_STATE_HOME",
        ] {
            command.env_remove(variable);
        }
        command
    }

    /// `ordeal` on the control machine. The line includes `--on`.
    pub(crate) fn ordeal(&self, line: &str) -> Command {
        let local = ordeal(line);
        let mut command = self.command(local.get_program());
        command.args(local.get_args());
        command
    }

    /// A command with `--force`, confirmed once with the name of the cluster in `hosts.yaml`.
    pub(crate) fn forced(&self, line: &str) -> Command {
        let name = self.folder.path().file_name().expect("a name").display();
        let mut command = self.ordeal(&format!("{line} --force --on hosts.yaml"));
        command.input(format!("{name}\n"));
        command
    }

    /// Writes a playbook, and returns the command that runs it.
    pub(crate) fn run(&self, playbook: &str, on: &str) -> Command {
        self.folder.write("test.yaml", playbook);
        self.ordeal(&format!("run test.yaml --on {on}"))
    }

    /// Runs a script as root on a host, without SSH.
    pub(crate) fn sh(&self, host: &str, script: &str) -> Output {
        let mut command = Command::new("nsenter");
        command.args(["--all", "--target", &self.pid(host), "sh", "-ec", script]);
        command.env("PATH", ordeal_control::programs::PATH);
        command.stdin(Stdio::null()).attempt()
    }

    /// Runs a script on each host but the jump host. It must succeed.
    #[track_caller]
    pub(crate) fn sh_on_each(&self, script: &str) {
        for host in self.names.iter().filter(|name| *name != "jump") {
            self.sh(host, script).exits(0);
        }
    }

    /// A file of a host, as this process can open it.
    pub(crate) fn path(&self, host: &str, file: &str) -> PathBuf {
        format!("/proc/{}/root{file}", self.pid(host)).into()
    }

    /// Reads a file of the latest run.
    pub(crate) fn latest(&self, name: &str) -> String {
        read(&self.folder.join("store/latest").join(name))
    }

    pub(crate) fn results(&self) -> serde_json::Value {
        serde_json::from_str(&self.latest("results.json")).expect("JSON")
    }

    pub(crate) fn state(&self) -> State {
        let mut facts = BTreeSet::new();
        for host in &self.names {
            let output = script("state", &self.folder).arg(host).attempt().exits(0);
            facts.extend(output.stdout.lines().map(|fact| format!("{host} {fact}")));
        }
        State(facts)
    }

    pub(super) fn pid(&self, machine: &str) -> String {
        let file = self.folder.join(&format!("{machine}.pid"));
        read(&file).trim().to_owned()
    }
}

impl Drop for Hosts {
    fn drop(&mut self) {
        // `wait` closes the script's stdin first.
        let _ = self.server.wait();
    }
}

fn script(verb: &str, folder: &Folder) -> Command {
    let mut command = Command::new("bash");
    command.arg(repository("harness/tests/support/hosts.sh"));
    command.arg(verb).arg(folder.path());
    command
}

/// The files, mounts, firewall rules, routes and services of all hosts, as lines `HOST KIND DETAILS`.
#[derive(Debug)]
pub(crate) struct State(BTreeSet<String>);

impl State {
    /// The facts that have disappeared (`- …`) and appeared (`+ …`).
    pub(crate) fn changes_since(&self, before: &Self) -> Vec<String> {
        let gone = before.0.difference(&self.0).map(|it| format!("- {it}"));
        let new = self.0.difference(&before.0).map(|it| format!("+ {it}"));
        gone.chain(new).collect()
    }

    /// Like [`changes_since`](Self::changes_since), without Ordeal's own files and processes.
    pub(crate) fn harm_since(&self, before: &Self) -> Vec<String> {
        let mut changes = self.changes_since(before);
        changes.retain(
            |change| match change.splitn(4, ' ').collect::<Vec<_>>()[2..] {
                ["file", path] => !OUR_PATHS.iter().any(|ours| path.starts_with(ours)),
                ["process", command] => !command.contains("ordeal"),
                _ => true,
            },
        );
        changes
    }

    #[track_caller]
    pub(crate) fn assert_unharmed_since(&self, before: &Self) {
        let harm = self.harm_since(before);
        assert!(harm.is_empty(), "the hosts changed:\n{}", harm.join("\n"));
    }
}
