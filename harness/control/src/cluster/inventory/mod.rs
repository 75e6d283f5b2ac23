//! Inventories: hosts from a YAML file, or from an inventory of [Ansible](ansible).
//!
//! ```yaml
//! name: staging            # default: the file name
//! user: admin              # defaults for all hosts
//! port: 22
//! identity: ~/.ssh/staging
//! known_hosts: ./known_hosts
//! jump: bastion.example
//! reboot: true             # the fault `reboot` is allowed
//! hosts:
//!   - n1.example           # the address is resolved
//!   - {name: n2, address: 10.0.0.2}
//!   - {name: n3, address: 10.0.0.3, ssh: 203.0.113.3, port: 2222}
//!   - {name: n4, address: 10.0.0.4, peer_address: 10.1.0.4}
//! ```
//!
//! Paths are relative to the inventory's folder. `~` is the user's home directory. What an
//! inventory leaves open comes from `~/.ssh/config`.

mod ansible;
mod jump_hosts;
mod login;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, ToSocketAddrs};
use std::path::{Path, PathBuf};

use serde::{Deserialize, Deserializer};
use tracing::{info, warn};

use self::ansible::Ansible;
use self::login::{Login, in_parallel};
use super::{Cluster, ClusterError, Host, Kind, Reset};
use ordeal_yaml::shorthand;
use ordeal_yaml::source::Source;

const USER_CONFIG: &str = "~/.ssh/config";

/// An inventory file. The connection options are defaults for all hosts.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct Inventory {
    name: Option<String>,
    user: Option<String>,
    port: Option<u16>,
    identity: Option<PathBuf>,
    known_hosts: Option<PathBuf>,
    jump: Option<String>,
    tunnel: Option<bool>,
    reboot: Option<Reboot>,
    hosts: Vec<Line>,
}

impl Inventory {
    /// The hosts, with the defaults applied.
    fn entries(&self) -> impl Iterator<Item = Entry> {
        self.hosts.iter().cloned().map(|Line(host)| Entry {
            user: host.user.or_else(|| self.user.clone()),
            port: host.port.or(self.port),
            identity: host.identity.or_else(|| self.identity.clone()),
            known_hosts: host.known_hosts.or_else(|| self.known_hosts.clone()),
            jump: host.jump.or_else(|| self.jump.clone()),
            tunnel: host.tunnel.or(self.tunnel),
            reboot: host.reboot.or_else(|| self.reboot.clone()),
            ..host
        })
    }
}

/// The consent to the fault `reboot`.
#[derive(Clone, Debug, Deserialize)]
#[serde(
    untagged,
    expecting = "true, false, or a command such as `[virsh, reset, \"{name}\"]`"
)]
enum Reboot {
    Allowed(bool),
    Command(Vec<String>),
}

impl Reboot {
    fn reset(&self, host: &str) -> Option<Reset> {
        match self {
            Self::Allowed(is_allowed) => is_allowed.then_some(Reset::Kernel),
            Self::Command(words) => {
                let named = words.iter().map(|word| word.replace("{name}", host));
                (!words.is_empty()).then(|| Reset::Command(named.collect()))
            }
        }
    }
}

/// A host name, or a host with options.
#[derive(Clone, Debug)]
struct Line(Entry);

impl<'de> Deserialize<'de> for Line {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        shorthand::deserialize("name", deserializer).map(Line)
    }
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(
    deny_unknown_fields,
    expecting = "a host's name, or `{name: n1, address: 10.0.0.1}`"
)]
struct Entry {
    name: String,
    address: Option<String>,
    peer_address: Option<String>,
    ssh: Option<String>,
    user: Option<String>,
    port: Option<u16>,
    identity: Option<PathBuf>,
    known_hosts: Option<PathBuf>,
    jump: Option<String>,
    tunnel: Option<bool>,
    reboot: Option<Reboot>,
    #[serde(skip)]
    config: Option<PathBuf>,
    #[serde(skip)]
    options: Vec<(String, String)>,
}

impl Entry {
    fn named(name: &str) -> Self {
        Self {
            name: name.to_owned(),
            ..Self::default()
        }
    }
}

/// What an inventory depends on besides its files.
#[derive(Clone, Copy, Debug)]
struct Environment<'a> {
    /// The user's `ssh` configuration.
    config: Option<&'a Path>,
    /// The program that reads Ansible's inventories, if it is installed.
    ansible: &'a str,
}

/// Splits a selector into the path of an inventory and the groups after it. `None` if there is no
/// such inventory.
pub(super) fn split(selector: &str) -> Option<(&Path, Option<&str>)> {
    let colons = selector.rmatch_indices(':');
    let splits = colons.map(|(at, _)| (&selector[..at], Some(&selector[at + 1..])));
    let mut splits = [(selector, None)].into_iter().chain(splits);
    // Without a slash, a folder could have the name of another kind of cluster, such as `vagrant`.
    let is_folder = |path: &str| path.contains('/') && Path::new(path).is_dir();
    let found = splits.find(|(path, _)| Path::new(path).is_file() || is_folder(path));
    found.map(|(path, groups)| (Path::new(path), groups))
}

/// Opens the cluster of an inventory, or of some of its groups.
pub(super) fn open(
    selector: &str,
    path: &Path,
    groups: Option<&str>,
) -> Result<Cluster, ClusterError> {
    let config = in_home(Path::new(USER_CONFIG));
    let environment = Environment {
        config: Some(config.as_path()).filter(|config| config.exists()),
        ansible: "ansible-inventory",
    };
    let (name, hosts) = read(path, groups, environment)?;
    Ok(Cluster::new(Kind::Inventory, &name, selector, hosts))
}

/// The name and the hosts of an inventory.
fn read(
    path: &Path,
    groups: Option<&str>,
    environment: Environment,
) -> Result<(String, Vec<Host>), ClusterError> {
    let invalid = |what: String| ClusterError::Inventory {
        path: path.to_owned(),
        what,
    };
    let stem = path.file_stem().unwrap_or_default().to_string_lossy();
    if ansible::is_inventory(path) {
        let logins = ansible_nodes(path, groups, environment).map_err(invalid)?;
        let name = groups.map_or(stem.to_string(), |groups| format!("{stem}:{groups}"));
        return Ok((name, hosts(&logins).map_err(invalid)?));
    }
    let inventory: Inventory = Source::read(path)?.parse()?;
    if groups.is_some() {
        return Err(invalid("only Ansible's inventories have groups".into()));
    }
    let folder = path.parent().unwrap_or(Path::new("."));
    let logins = inventory.entries();
    let logins: Vec<Login> =
        (logins.map(|it| Login::new(it, folder, environment.config))).collect();
    let hosts = listed_hosts(&logins, Login::look_up_leniently).map_err(invalid)?;
    Ok((inventory.name.unwrap_or_else(|| stem.into()), hosts))
}

/// Opens a cluster of hosts from `~/.ssh/config`: `ssh:n1,n2,n3`.
pub(super) fn open_ssh(names: &str) -> Result<Cluster, ClusterError> {
    let path = in_home(Path::new(USER_CONFIG));
    let login = |name: &str| Login::new(Entry::named(name.trim()), Path::new(""), Some(&path));
    let logins: Vec<Login> = names.split(',').map(login).collect();
    let hosts = listed_hosts(&logins, Login::look_up);
    let hosts = hosts.map_err(|what| ClusterError::Inventory { path, what })?;
    let selector = format!("ssh:{names}");
    Ok(Cluster::new(Kind::Inventory, names, &selector, hosts))
}

/// The hosts of a list that is meant to have only nodes.
fn listed_hosts(
    logins: &[Login],
    look_up: fn(&Login) -> Result<Login, String>,
) -> Result<Vec<Host>, String> {
    if logins.is_empty() {
        return Err("no hosts; expected `hosts:` with a list of names".into());
    }
    let logins = in_parallel(logins, look_up)?;
    if let Some((jump, behind)) = jump_hosts::find(&logins, &[]).pop_first() {
        return Err(format!(
            "{jump} is the jump host of {behind}, so it cannot be a node; remove it from the hosts"
        ));
    }
    hosts(&logins)
}

/// The nodes of an inventory that may also have other machines.
fn ansible_nodes(
    path: &Path,
    groups: Option<&str>,
    environment: Environment,
) -> Result<Vec<Login>, String> {
    let inventory = Ansible::read(path, environment.ansible)?;
    let selected = inventory.groups.select(groups.unwrap_or("all"))?;
    let folder = path.parent().unwrap_or(Path::new("."));
    let login = |name: &str| -> Result<Option<Login>, String> {
        let entry = inventory.entry(name)?;
        Ok(entry.map(|entry| Login::new(entry, folder, environment.config)))
    };
    let logins: Result<Vec<_>, _> = selected
        .iter()
        .filter_map(|it| login(it).transpose())
        .collect();
    let mut logins = in_parallel(&logins?, Login::look_up_leniently)?;
    // Errors of the other hosts do not matter.
    let others = inventory.groups.hosts.iter();
    let others = others.filter(|host| !selected.contains(&host.as_str()));
    let others: Vec<Login> = others.filter_map(|host| login(host).ok()?).collect();
    let jumps = jump_hosts::find(&logins, &others);
    logins.retain(|login| !jumps.contains_key(&login.name));
    for (jump, behind) in &jumps {
        let why = format!("{jump} is the jump host of {behind}, so it is not a node");
        match groups {
            _ if logins.is_empty() => return Err(why),
            Some(_) => warn!("{why}"),
            None => info!("{why}"),
        }
    }
    if logins.is_empty() {
        return Err(format!(
            "the group {} has no hosts that are reached over SSH",
            groups.unwrap_or("all")
        ));
    }
    if groups.is_none() {
        let names: Vec<&str> = logins.iter().map(|login| login.name.as_str()).collect();
        check_unambiguous(path, &inventory.groups.choices(&names))?;
    }
    Ok(logins)
}

fn check_unambiguous(path: &Path, choices: &[(&str, Vec<&str>)]) -> Result<(), String> {
    const SHOWN_MAX: usize = 5;
    if choices.is_empty() {
        return Ok(());
    }
    let lines = choices.iter().map(|(group, hosts)| {
        let more = if hosts.len() > SHOWN_MAX { " …" } else { "" };
        let hosts = hosts[..hosts.len().min(SHOWN_MAX)].join(" ");
        format!("\n  --on {}:{group}  ({hosts}{more})", path.display())
    });
    Err(format!(
        "cannot tell which hosts are the nodes: the inventory has several groups; select one, or \
         `all`:{}",
        lines.collect::<Vec<_>>().concat()
    ))
}

fn hosts(logins: &[Login]) -> Result<Vec<Host>, String> {
    let mut hosts = in_parallel(logins, Login::host)?;
    for (host, id) in hosts.iter_mut().zip(1..) {
        host.id = id;
    }
    check_unique(&hosts)?;
    Ok(hosts)
}

/// Rejects duplicate names and addresses, which would make a partition block the wrong links.
pub(super) fn check_unique(hosts: &[Host]) -> Result<(), String> {
    let mut names = BTreeSet::new();
    let mut addresses = BTreeMap::new();
    for host in hosts {
        if !names.insert(&host.name) {
            return Err(format!("two hosts have the name {}", host.name));
        }
        for address in BTreeSet::from([host.address, host.peer()]) {
            if let Some(other) = addresses.insert(address, &host.name) {
                let name = &host.name;
                return Err(format!(
                    "{other} and {name} have the same address {address}"
                ));
            }
        }
    }
    Ok(())
}

/// Resolves a host name, preferring IPv4.
pub(super) fn resolve(name: &str) -> Result<IpAddr, String> {
    let found = (name.trim_matches(['[', ']']), 0).to_socket_addrs();
    let found =
        found.map_err(|error| format!("cannot resolve {name}: {error}; set its `address:`"))?;
    found
        .map(|address| address.ip())
        .min_by_key(IpAddr::is_ipv6)
        .ok_or_else(|| format!("cannot resolve {name}: no address found"))
}

fn in_home(path: &Path) -> PathBuf {
    match (path.strip_prefix("~"), std::env::var_os("HOME")) {
        (Ok(rest), Some(home)) => Path::new(&home).join(rest),
        _ => path.to_owned(),
    }
}
