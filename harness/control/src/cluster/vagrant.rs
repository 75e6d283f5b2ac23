//! Virtual machines managed by Vagrant, found with `vagrant ssh-config`.
//!
//! Vagrant does not check host keys, but the harness does. It records the keys when it first sees a
//! machine, and requires the same keys until the machine is recreated.
//!
//! If every machine has an address in 192.168.56.0/21, those are used. Otherwise the addresses are those of
//! the logins or, with forwarded ports, the first IPv4 address that each machine has for itself. A machine that does not
//! answer keeps the addresses that it had, so that its failure does not change those of the others.

use std::fmt::Write as _;
use std::fs;
use std::io;
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::process::Command;

use tracing::warn;

use super::{Access, Cluster, ClusterError, Host, Kind, Reset, Ssh, inventory};
use crate::digest::sha256;
use crate::programs;

/// The user created by our provisioning. Its sudo rights are limited to what faults need.
const PROVISIONED_USER: &str = "ordeal";

const NONE_RUNNING: &str =
    "no machine is running; run `vagrant up`, and then ordeal as the same user";

/// Prints the machine's addresses, and `provisioned` if the user `ordeal` takes the same key. Trying that login instead would
/// fail on other machines, and `sshd` punishes failed logins.
const QUESTION: &str = "sh -c 'hostname -I || exit; [ -d ~ordeal ] && sudo -n cmp -s .ssh/authorized_keys ~ordeal/.ssh/authorized_keys && echo provisioned; :'";

/// The default key exchange takes seconds on an emulated machine.
const KEY_EXCHANGES: &str = "curve25519-sha256,curve25519-sha256@libssh.org,ecdh-sha2-nistp256";

/// Opens the machines of the Vagrantfile in `VAGRANT_CWD`, `vagrant/` or the current folder.
pub(super) fn open() -> Result<Cluster, ClusterError> {
    let folder = folder()?;
    let machines = parse(&logins(&folder)?);
    if machines.is_empty() {
        return Err(failed(NONE_RUNNING));
    }
    let known_hosts = known_hosts(&folder, &machines)?;
    let answers = on_each(&machines, |(_, ssh)| ask(ssh, &known_hosts));
    let is_provisioned = answers
        .iter()
        .flatten()
        .all(|it| it.ends_with("provisioned\n"))
        && answers.iter().any(Option::is_some);
    let all: Vec<Vec<IpAddr>> = machines
        .iter()
        .zip(answers)
        .map(|((name, _), answer)| remembered(&known_hosts, name, answer))
        .collect();
    let addresses = addresses(&machines, &all)?;
    let mut hosts = Vec::new();
    for (((name, mut ssh), address), id) in machines.into_iter().zip(addresses).zip(1..) {
        ssh.known_hosts = Some(known_hosts.clone());
        ssh.options
            .push(("KexAlgorithms".into(), KEY_EXCHANGES.into()));
        if is_provisioned {
            ssh.user = Some(PROVISIONED_USER.into());
        }
        hosts.push(Host {
            reset: Some(reset(&folder, &name)),
            ..Host::new(name, id, address, Access::Ssh(ssh))
        });
    }
    Ok(Cluster::new(Kind::Inventory, "vagrant", "vagrant", hosts))
}

/// On all machines at once.
fn on_each<T: Send>(
    machines: &[(String, Ssh)],
    work: impl Fn(&(String, Ssh)) -> T + Sync,
) -> Vec<T> {
    std::thread::scope(|scope| {
        let threads: Vec<_> = machines.iter().map(|it| scope.spawn(|| work(it))).collect();
        threads
            .into_iter()
            .map(|it| it.join().expect("the work does not panic"))
            .collect()
    })
}

fn failed(detail: impl Into<String>) -> ClusterError {
    ClusterError::failed("vagrant", detail)
}

/// The absolute path of the Vagrantfile's folder.
fn folder() -> Result<PathBuf, ClusterError> {
    let has_file = |folder: &PathBuf| {
        ["Vagrantfile", "vagrantfile"]
            .iter()
            .any(|it| folder.join(it).is_file())
    };
    let folder = match variable("VAGRANT_CWD") {
        Some(named) if has_file(&named) => named,
        Some(named) => {
            let named = named.display();
            return Err(failed(format!(
                "VAGRANT_CWD is {named}, which has no Vagrantfile"
            )));
        }
        None => ["vagrant".into(), ".".into()]
            .into_iter()
            .find(has_file)
            .ok_or_else(|| {
                failed("no Vagrantfile in ./vagrant or the current folder; set VAGRANT_CWD")
            })?,
    };
    fs::canonicalize(&folder).map_err(ClusterError::path("open", &folder))
}

fn variable(name: &str) -> Option<PathBuf> {
    std::env::var_os(name)
        .filter(|it| !it.is_empty())
        .map(PathBuf::from)
}

/// The logins of the running machines, in `ssh_config` format.
fn logins(folder: &Path) -> Result<String, ClusterError> {
    // Vagrant gives up at the first machine that is not running.
    vagrant(folder, &["ssh-config"]).or_else(|error| {
        let status = vagrant(folder, &["status", "--machine-readable"]).map_err(|_| error)?;
        vagrant(folder, &[vec!["ssh-config"], running(&status)?].concat())
    })
}

/// The running machines in the output of `vagrant status`. They must be the first ones, because a node's id
/// is its position.
fn running(output: &str) -> Result<Vec<&str>, ClusterError> {
    let states = output
        .lines()
        .filter_map(|line| match line.split(',').collect::<Vec<_>>()[..] {
            [_, name, "state", state] => Some((name, state)),
            _ => None,
        });
    let (mut running, mut others) = (Vec::new(), Vec::new());
    for (name, state) in states {
        match (state, others.first()) {
            ("running", None) => running.push(name),
            ("running", Some(first)) => {
                let others = others.join(" ");
                return Err(failed(format!(
                    "{name} is running, but {first} is not; run `vagrant up {others}`"
                )));
            }
            _ => others.push(name),
        }
    }
    if running.is_empty() {
        return Err(failed(NONE_RUNNING));
    }
    if !others.is_empty() {
        warn!(
            "these machines are not running, and are left out: {}",
            others.join(", ")
        );
    }
    Ok(running)
}

fn vagrant(folder: &Path, arguments: &[&str]) -> Result<String, ClusterError> {
    let output = Command::new("vagrant")
        .args(arguments)
        .current_dir(folder)
        .env("VAGRANT_CWD", folder)
        .output()
        .map_err(ClusterError::io("cannot run vagrant"))?;
    if !output.status.success() {
        let stderr = String::from_utf8_lossy(&output.stderr);
        return Err(ClusterError::failed(
            format!("vagrant {}", arguments[0]),
            stderr.trim(),
        ));
    }
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}

/// Parses machines from a listing in `ssh_config` format.
fn parse(listing: &str) -> Vec<(String, Ssh)> {
    let mut machines: Vec<(String, Ssh)> = Vec::new();
    for line in listing.lines() {
        let Some((word, value)) = line.trim().split_once(' ') else {
            continue;
        };
        let command = value.trim();
        let value = command.trim_matches('"');
        if word == "Host" {
            machines.push((value.to_owned(), Ssh::to(value)));
        }
        let Some((_, ssh)) = machines.last_mut() else {
            continue;
        };
        match word {
            "HostName" => value.clone_into(&mut ssh.host),
            "User" => ssh.user = Some(value.to_owned()),
            "Port" => ssh.port = value.parse().ok(),
            // If there are several keys, the first one is the machine's own.
            "IdentityFile" if ssh.identity.is_none() => ssh.identity = Some(value.into()),
            // A provider on another machine has one. Only that machine has a route to its guests.
            "ProxyCommand" if command != "none" => {
                ssh.options.push((word.into(), command.into()));
                ssh.tunnel = Some(true);
            }
            _ => {}
        }
    }
    machines
}

/// The addresses in a machine's answer, or else in its last one.
fn remembered(known_hosts: &Path, name: &str, answer: Option<String>) -> Vec<IpAddr> {
    let mut file = known_hosts.as_os_str().to_owned();
    file.push(format!(".addresses.{name}"));
    let last = fs::read_to_string(&file).ok();
    if let Some(new) = answer.as_ref().filter(|it| last.as_ref() != Some(it))
        && let Err(error) = fs::write(&file, new)
    {
        warn!(%error, "cannot remember the addresses of {name}");
    }
    let text = answer.or(last).unwrap_or_default();
    text.split_whitespace().flat_map(str::parse).collect()
}

/// The addresses that the machines use to reach each other, out of `all` that each one has.
///
/// The private network of our Vagrantfile comes first, so that all providers behave alike. With port
/// forwarding, an address that all machines share belongs to the forwarder.
fn addresses(machines: &[(String, Ssh)], all: &[Vec<IpAddr>]) -> Result<Vec<IpAddr>, ClusterError> {
    let is_unique = |address: &IpAddr| all.iter().filter(|own| own.contains(address)).count() == 1;
    let choose = |is_wanted: fn(&IpAddr) -> bool| -> Option<Vec<IpAddr>> {
        let of = |((_, ssh), own): (&(String, Ssh), &Vec<IpAddr>)| match &own[..] {
            [] => inventory::resolve(&ssh.host)
                .ok()
                .filter(|it| !it.is_loopback()),
            own => own
                .iter()
                .copied()
                .find(|it| is_wanted(it) && is_unique(it)),
        };
        machines.iter().zip(all).map(of).collect()
    };
    if let Some(private) = choose(is_private) {
        return Ok(private);
    }
    let forwarded = |ssh: &Ssh| ssh.host == "localhost" || ssh.host.starts_with("127.");
    if !machines.iter().any(|(_, ssh)| forwarded(ssh)) {
        return machines
            .iter()
            .map(|(_, ssh)| inventory::resolve(&ssh.host).map_err(failed))
            .collect();
    }
    if let Some(((name, _), _)) = machines.iter().zip(all).find(|it| it.1.is_empty()) {
        return Err(failed(format!(
            "{name} does not tell its addresses; try `vagrant ssh {name} -c 'hostname -I'`"
        )));
    }
    choose(IpAddr::is_ipv4)
        .ok_or_else(|| failed("the machines share no network; give each a private_network"))
}

/// True in 192.168.56.0/21, the range that Vagrant's default provider allows for private networks.
fn is_private(address: &IpAddr) -> bool {
    matches!(address, IpAddr::V4(it) if matches!(it.octets(), [192, 168, 56..=63, _]))
}

/// The folder in which Vagrant keeps what it knows about the machines.
fn state(folder: &Path) -> PathBuf {
    folder.join(variable("VAGRANT_DOTFILE_PATH").unwrap_or_else(|| ".vagrant".into()))
}

/// A machine is reset by its hypervisor, if that is a known one and its program is installed.
fn reset(folder: &Path, name: &str) -> Reset {
    let id = |provider: &str, program: &str| {
        let file = state(folder)
            .join("machines")
            .join(name)
            .join(provider)
            .join("id");
        programs::find(program).and(fs::read_to_string(file).ok())
    };
    let domain = id("libvirt", "virsh").and_then(|id| Some((libvirt_uri(id.trim())?, id)));
    let command =
        |words: &[&str]| Reset::Command(words.iter().map(|it| it.trim().to_owned()).collect());
    match (domain, id("virtualbox", "VBoxManage")) {
        (Some((uri, id)), _) => command(&["virsh", "--connect", &uri, "reset", &id]),
        (_, Some(id)) => command(&["VBoxManage", "controlvm", &id, "reset"]),
        _ => Reset::Kernel,
    }
}

/// The libvirt daemon that has a domain. With `qemu_use_session`, as on Fedora, it is the user's own.
fn libvirt_uri(domain: &str) -> Option<String> {
    let usual = ["qemu:///system", "qemu:///session"].map(String::from);
    std::env::var("LIBVIRT_DEFAULT_URI")
        .into_iter()
        .chain(usual)
        .find(|uri| {
            // A read-only connection asks for no password.
            let arguments = ["--readonly", "--connect", uri, "domstate", domain];
            Command::new("virsh")
                .args(arguments)
                .output()
                .is_ok_and(|it| it.status.success())
        })
}

/// The `known_hosts` file for these machines. Recreated machines get a new file.
fn known_hosts(folder: &Path, machines: &[(String, Ssh)]) -> Result<PathBuf, ClusterError> {
    let state = state(folder);
    let mut identity = String::new();
    for (name, ssh) in machines {
        writeln!(identity, "{name} {} {:?}", ssh.host, ssh.port)
            .expect("writing to a string cannot fail");
        // Vagrant stores each machine's unique id in machines/NAME/PROVIDER/id.
        let providers = fs::read_dir(state.join("machines").join(name))
            .into_iter()
            .flatten()
            .flatten();
        identity.extend(
            providers.filter_map(|provider| fs::read_to_string(provider.path().join("id")).ok()),
        );
    }
    let path = state.join(format!(
        "ordeal_known_hosts.{}",
        &sha256(identity.as_bytes())[..12]
    ));
    if path.exists() {
        return Ok(path);
    }
    let keys = on_each(machines, |(name, ssh)| {
        let keys = host_keys(ssh).map_err(ClusterError::io("cannot run ssh"))?;
        if keys.is_empty() {
            let what = format!(
                "cannot read the host key of {name}; run `vagrant status` to see if it is running"
            );
            return Err(failed(what));
        }
        Ok(keys)
    });
    let keys: String = keys.into_iter().collect::<Result<_, _>>()?;
    fs::write(&path, keys).map_err(ClusterError::path("write", &path))?;
    Ok(path)
}

/// The lines of `known_hosts` for a machine. Empty if it does not answer. `ssh-keyscan` cannot use a `ProxyCommand`.
fn host_keys(ssh: &Ssh) -> io::Result<String> {
    let file = tempfile::NamedTempFile::new()?;
    // The key is recorded before the login, whose own failure is reported later.
    login(ssh, file.path())
        .args(["-o", "StrictHostKeyChecking=accept-new"])
        .args(["-o", "GlobalKnownHostsFile=/dev/null"])
        .args(["--", &ssh.host, "true"])
        .output()?;
    fs::read_to_string(file.path())
}

fn login(ssh: &Ssh, known_hosts: &Path) -> Command {
    let mut command = Command::new("ssh");
    command
        .args(["-o", "BatchMode=yes"])
        .args(["-o", "IdentitiesOnly=yes"])
        .args(["-o", "ConnectTimeout=60"])
        .arg("-o")
        .arg(format!("UserKnownHostsFile=\"{}\"", known_hosts.display()))
        .args(["-o", &format!("KexAlgorithms={KEY_EXCHANGES}")])
        .args(["-p", &ssh.port.unwrap_or(22).to_string()])
        .args(ssh.user.iter().flat_map(|user| ["-l", user]));
    for (name, value) in &ssh.options {
        command.arg("-o").arg(format!("{name}={value}"));
    }
    if let Some(key) = &ssh.identity {
        command.arg("-i").arg(key);
    }
    command
}

/// A machine's answer to [`QUESTION`]. `None` if the login or the command fails.
fn ask(ssh: &Ssh, known_hosts: &Path) -> Option<String> {
    let output = login(ssh, known_hosts)
        .args(["--", &ssh.host, QUESTION])
        .output()
        .ok()?;
    let text = String::from_utf8_lossy(&output.stdout).into_owned();
    output.status.success().then_some(text)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nodes_use_the_private_network_with_every_provider() {
        let chosen = |hosts: [&str; 2], cards: [[&str; 2]; 2]| {
            let machines = hosts.map(|host| (String::new(), Ssh::to(host)));
            let all = cards.map(|own| own.map(|it| it.parse().unwrap()).to_vec());
            addresses(&machines, &all).unwrap()[1].to_string()
        };
        let forwarded = [["10.0.2.15", "172.20.0.1"], ["10.0.2.15", "172.20.0.2"]];
        assert_eq!(chosen(["127.0.0.1"; 2], forwarded), "172.20.0.2");
        let (one, two) = ("192.168.121.7", "192.168.121.9");
        let ours = [[one, "192.168.56.101"], [two, "192.168.56.102"]];
        assert_eq!(chosen([one, two], ours), "192.168.56.102");
        assert_eq!(
            chosen([one, two], [[one, "10.1.0.1"], [two, "10.2.0.1"]]),
            two
        );
    }

    #[test]
    fn a_machine_that_does_not_answer_changes_no_address() {
        let folder = tempfile::tempdir().unwrap();
        let machines = ["192.168.121.7", "192.168.121.9"].map(|it| (String::new(), Ssh::to(it)));
        let chosen = |second: Option<&str>| {
            let answers = [("n1", Some("192.168.121.7 192.168.56.101")), ("n2", second)];
            let all = answers.map(|(name, it)| {
                remembered(&folder.path().join("keys"), name, it.map(String::from))
            });
            format!("{:?}", addresses(&machines, &all).unwrap())
        };
        assert_eq!(chosen(None), "[192.168.56.101, 192.168.121.9]");
        let whole = chosen(Some("192.168.121.9 192.168.56.102"));
        assert_eq!(whole, "[192.168.56.101, 192.168.56.102]");
        assert_eq!(chosen(None), whole);
    }

    #[test]
    fn a_forwarded_port_is_never_the_address_of_a_node() {
        let machines = ["n1", "n2"].map(|it| (it.to_owned(), Ssh::to("127.0.0.1")));
        let error = addresses(&machines, &[vec![[192, 168, 56, 101].into()], vec![]]).unwrap_err();
        assert!(
            error.to_string().contains("n2 does not tell its addresses"),
            "{error}"
        );
    }

    #[test]
    fn only_the_last_machines_may_be_down() {
        let of = |[a, b, c]: [&str; 3]| {
            let status = format!(
                "1,n1,provider-name,libvirt\n1,n1,state,{a}\n1,n2,state,{b}\n1,n3,state,{c}"
            );
            running(&status).map_or_else(|error| error.to_string(), |names| names.join(" "))
        };
        assert_eq!(of(["running", "running", "not_created"]), "n1 n2");
        assert!(of(["running", "shutoff", "running"]).ends_with("run `vagrant up n2`"));
        assert!(of(["poweroff"; 3]).ends_with(NONE_RUNNING));
    }

    #[test]
    fn machines_are_parsed_from_ssh_config_output() {
        let listing = "Host n1\n  HostName 192.168.121.101\n  User vagrant\n  Port 22\n  \
             UserKnownHostsFile /dev/null\n  StrictHostKeyChecking no\n  \
             IdentityFile \"/a b/private_key\"\n  IdentityFile /other\n\nHost n2\n  HostName 127.0.0.1\n  Port 2200\n  \
             ProxyCommand ssh far -W \"%h:%p\"\n";
        let machines = parse(listing);
        assert_eq!(machines.len(), 2);
        let (name, ssh) = &machines[0];
        assert_eq!(
            (name.as_str(), ssh.host.as_str(), ssh.port),
            ("n1", "192.168.121.101", Some(22))
        );
        assert_eq!(ssh.identity.as_deref(), Some(Path::new("/a b/private_key")));
        assert_eq!(
            ssh.known_hosts, None,
            "disabled host key checking is not copied"
        );
        assert_eq!(machines[1].1.port, Some(2200));
        let proxy = ("ProxyCommand".into(), r#"ssh far -W "%h:%p""#.into());
        assert_eq!(machines[1].1.options, [proxy]);
        assert_eq!([ssh.tunnel, machines[1].1.tunnel], [None, Some(true)]);
    }
}
