//! Checks this machine for the requirements of the harness and of a local lab.

use std::fs;
use std::io::Write;
use std::path::Path;
use std::process::Command;
use std::time::Instant;

use ordeal_agent::requests::facts::HostAddresses;
use ordeal_agent::requests::faults::has_netem;
use ordeal_control::cluster::{Access, Cluster, ClusterError, Kind, lab};
use ordeal_control::stderr::note;
use ordeal_control::{packages, programs};
use rustix::process::{Resource, getrlimit};

use super::distribution::Distribution;
use super::{Finding, Grade, network};

const HERE: &str = "this machine";

/// The tools that a lab needs, with their purposes.
const TOOLS: [(&str, &str); 9] = [
    ("ssh", "control"),
    ("ssh-keygen", "control"),
    ("sshd", "the lab"),
    ("ip", "the lab"),
    ("tc", "packet faults in the lab"),
    ("iptables", "partitions in the lab"),
    ("ps", "process management"),
    ("setpriv", "the lab"),
    ("nsenter", "the lab"),
];

/// Scripts that test a feature in temporary namespaces, with a fix for each.
const TRIALS: [(&str, &str, &str); 2] = [
    (
        "namespaces",
        "true",
        "the lab needs a kernel with network, PID, mount, UTS and IPC namespaces, and a container \
         with full privileges if it runs in one",
    ),
    (
        "bridges and links",
        "ip link add br0 type bridge && ip link add v0 type veth peer name v1 && \
         ip link set v0 master br0",
        "load the kernel modules for the lab: modprobe -a bridge veth",
    ),
];

/// Checks what this machine needs for a cluster, by default for a lab.
///
/// Without root, trying a lab moves this process into a user namespace, where `ssh` no longer finds the
/// user's keys.
pub fn examine_machine(cluster: Option<&Cluster>) -> Vec<Finding> {
    if let Some(cluster) = cluster.filter(|cluster| cluster.kind != Kind::Lab) {
        let mut hosts = cluster.hosts.iter();
        let uses_ssh = hosts.any(|host| matches!(host.access, Access::Ssh(_)));
        let ssh = uses_ssh.then(|| tool(TOOLS[0]));
        return ssh.into_iter().chain([open_files()]).collect();
    }
    let mut findings = TOOLS.map(tool).to_vec();
    findings.push(privileges());
    if !nix::unistd::geteuid().is_root() {
        return findings;
    }
    for (subject, script, fix) in TRIALS.into_iter().filter(|it| has_tool_for(it.1)) {
        findings.push(match run_isolated(script) {
            Ok(()) => Finding::good(HERE, subject, "works"),
            Err(error) => Finding::bad(HERE, subject, error, fix),
        });
    }
    if has_tool_for("iptables") {
        findings.extend(network_faults());
    }
    findings.extend(super::injector::examine(HERE, run_isolated));
    findings.push(lab_size(|setting| {
        fs::read_to_string(Path::new("/proc/sys").join(setting.replace('.', "/"))).ok()
    }));
    findings.push(open_files());
    findings.extend(disk());
    findings
}

fn tool((tool, purpose): (&str, &str)) -> Finding {
    match programs::find(tool) {
        Some(path) => Finding::good(HERE, tool, path.display().to_string()),
        None => Finding::bad(
            HERE,
            tool,
            format!("not installed; needed for {purpose}"),
            Distribution::of_this_machine().install(&[tool]),
        ),
    }
}

/// False if a script begins with a tool that is missing. Its failure would say nothing about the kernel.
fn has_tool_for(script: &str) -> bool {
    let first = script.split(' ').next();
    let mut tools = TOOLS.iter();
    !tools.any(|(tool, _)| first == Some(*tool) && programs::find(tool).is_none())
}

/// Installs the packages of missing tools, and returns their names. Requires Debian and root. The SSH
/// server is neither started nor enabled, because the lab runs its own instances.
pub fn fix_machine() -> anyhow::Result<Vec<&'static str>> {
    let mut missing = Vec::new();
    for (tool, purpose) in TOOLS {
        let package = Distribution::Debian.package(tool);
        if programs::find(tool).is_none() && !missing.contains(&package) {
            note(format_args!("install {package}, for {purpose}"));
            missing.push(package);
        }
    }
    if !missing.is_empty() {
        packages::install(&missing).map_err(anyhow::Error::msg)?;
    }
    Ok(missing)
}

/// Tries the faults in an empty network, like that of a lab's node.
fn network_faults() -> Vec<Finding> {
    let subjects = [
        ("partitions (iptables)", Grade::Bad),
        ("packet loss (iptables)", Grade::Bad),
        ("packet faults", Grade::Limited),
        ("message faults", Grade::Limited),
    ];
    let trials = network::trials(HostAddresses::default(), has_netem())
        .into_iter()
        .zip(subjects);
    let findings = trials.map(|(trial, subject)| {
        let errors = trial
            .request
            .run_isolated()
            .map_or(Some("cannot create a network namespace".into()), |it| {
                it.err().map(|error| format!("{error:#}"))
            });
        trial.finding(
            HERE,
            subject,
            errors.as_deref(),
            Distribution::of_this_machine(),
            programs::find("iptables").is_some(),
        )
    });
    findings.collect()
}

fn privileges() -> Finding {
    match lab::acquire_privileges() {
        Ok(()) if lab::is_rootless() => Finding::limited(
            HERE,
            "root",
            "labs work without root, except for the faults power-cut and full-disk",
            "use sudo for these faults, and to install packages; `disk` faults need access to /dev/fuse",
        ),
        Ok(()) => Finding::good(HERE, "root", "yes"),
        Err(ClusterError::Unprivileged { why, fix }) => {
            let found = format!("no lab without root, because {why}; other clusters work");
            Finding::limited(HERE, "root", found, format!("use sudo, or {fix}"))
        }
        Err(error) => Finding::limited(HERE, "root", error.to_string(), "use sudo"),
    }
}

/// Checks how many nodes the kernel's limits allow. `sysctl` reads a setting.
fn lab_size(sysctl: impl Fn(&str) -> Option<String>) -> Finding {
    const PROCESSES_PER_NODE: u64 = 40;
    let number = |setting: &str| {
        sysctl(setting)?
            .trim()
            .split('.')
            .next()?
            .parse::<u64>()
            .ok()
    };
    let limit =
        |setting: &'static str, nodes: fn(u64) -> u64| Some((nodes(number(setting)?), setting));
    let counts_permanent_neighbours = number("kernel.osrelease").is_some_and(|major| major < 5);
    let limits = [
        limit("user.max_net_namespaces", |max| max.saturating_sub(1)),
        limit("kernel.pid_max", |max| max / PROCESSES_PER_NODE),
        limit("kernel.threads-max", |max| max / PROCESSES_PER_NODE),
        limit("net.ipv4.neigh.default.gc_thresh3", |max| {
            max.isqrt().saturating_sub(1)
        })
        .filter(|_| counts_permanent_neighbours),
    ];
    match limits.into_iter().flatten().min() {
        Some((nodes, setting)) if nodes < lab::NODES_MAX.into() => Finding::limited(
            HERE,
            "lab size",
            format!("the kernel's limits allow about {nodes} nodes in all labs together"),
            format!("for more, run: sysctl -w {setting}=131072"),
        ),
        _ => Finding::good(HERE, "lab size", format!("up to {} nodes", lab::NODES_MAX)),
    }
}

/// Runs a script in new namespaces, so that nothing needs to be undone.
fn run_isolated(script: &str) -> Result<(), String> {
    let output = Command::new("unshare")
        .args(["--net", "--pid", "--mount", "--uts", "--ipc"])
        .args(["--fork", "--kill-child", "sh", "-c", script])
        .env("PATH", programs::PATH)
        .output()
        .map_err(|error| format!("cannot run unshare: {error}"))?;
    if output.status.success() {
        return Ok(());
    }
    let error = String::from_utf8_lossy(&output.stderr);
    Err(error
        .trim()
        .lines()
        .next()
        .unwrap_or("failed without output")
        .to_owned())
}

fn open_files() -> Finding {
    let hard = getrlimit(Resource::Nofile).maximum;
    let found = hard.map_or("unlimited".to_owned(), |hard| format!("at most {hard}"));
    let is_low = hard.is_some_and(|hard| hard < 4096);
    Finding::limited(HERE, "open files", found, "ulimit -Hn 65536").only_if(is_low)
}

/// Checks free space and fsync latency of the disk that lab nodes use.
fn disk() -> Vec<Finding> {
    let folder = Path::new(if lab::is_rootless() {
        "/var/tmp"
    } else {
        "/var/lib"
    });
    let mut findings = Vec::new();
    if let Ok(stat) = rustix::fs::statvfs(folder) {
        let free_mb = stat.f_bavail * stat.f_frsize / (1 << 20);
        let found = format!("{free_mb} MB free in {}", folder.display());
        let fix = "free some space; a run may need a gigabyte";
        findings.push(Finding::bad(HERE, "disk space", found, fix).only_if(free_mb < 1024));
    }
    match sync_latency_us(folder) {
        Ok(us) => {
            let found = format!("a synced write takes {us} µs (median of 20)");
            let fix = "increase election timeouts, because slow writes may trigger elections";
            findings.push(Finding::limited(HERE, "disk latency", found, fix).only_if(us > 50_000));
        }
        Err(error) => findings.push(Finding::bad(
            HERE,
            "disk latency",
            error.to_string(),
            format!("make {} writable", folder.display()),
        )),
    }
    findings
}

fn sync_latency_us(folder: &Path) -> std::io::Result<u128> {
    let mut file = tempfile::tempfile_in(folder)?;
    let mut all = Vec::new();
    for _ in 0..20 {
        let start = Instant::now();
        file.write_all(&[7; 4096])?;
        file.sync_data()?;
        all.push(start.elapsed().as_micros());
    }
    all.sort_unstable();
    Ok(all[all.len() / 2])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_default_neighbour_table_only_limits_labs_on_old_kernels() {
        let with_defaults = |release: &str| {
            lab_size(|setting| match setting {
                "kernel.osrelease" => Some(release.into()),
                "net.ipv4.neigh.default.gc_thresh3" => Some("1024\n".into()),
                _ => Some("32768\n".into()),
            })
        };
        assert!(with_defaults("4.19.0-27").found.contains("about 31 nodes"));
        assert_eq!(with_defaults("6.1.0-37").fix, None);
    }
}
