//! Inventories: hosts from a YAML file, or from an inventory of [Ansible](ansible).
//!
//! ```yaml
//! name: staging            # default: the file name
//! user: admin              # defaults for all hosts
//! port: 22
//! identity: ~/.ssh/staging
//! known_hosts: ./known_hosts
//! jump: bastion.example
//! hosts:
//!   - n1.example           # the address is resolved
//!   - {name: n2, address: 10.0.0.2}
//!   - {name: n3, address: 10.0.0.3, ssh: 203.0.113.3, port: 2222}
//! ```
//!
//! Paths are relative to the inventory's folder. `~` is the user's home directory.

mod ansible;

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::net::{IpAddr, ToSocketAddrs};
use std::path::{Path, PathBuf};
use std::process::Command;

use serde::{Deserialize, Deserializer};

use super::{Access, Cluster, ClusterError, Host, Kind, Ssh};
use crate::yaml::shorthand;
use crate::yaml::source::Source;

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
    hosts: Vec<Line>,
}

impl Inventory {
    fn of(hosts: Vec<Entry>) -> Self {
        Self {
            hosts: hosts.into_iter().map(Line).collect(),
            ..Self::default()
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
    ssh: Option<String>,
    user: Option<String>,
    port: Option<u16>,
    identity: Option<PathBuf>,
    known_hosts: Option<PathBuf>,
    jump: Option<String>,
    #[serde(skip)]
    options: Vec<(String, String)>,
}

/// Opens the cluster of an inventory file.
pub(super) fn open(path: &Path) -> Result<Cluster, ClusterError> {
    let text = fs::read_to_string(path).map_err(ClusterError::path("read", path))?;
    let invalid = |what: String| ClusterError::Inventory {
        path: path.to_owned(),
        what,
    };
    let is_yaml = path
        .extension()
        .is_some_and(|it| it == "yaml" || it == "yml");
    let inventory = if !is_yaml && text.trim_start().starts_with('{') {
        Inventory::of(ansible::from_listing(&text).map_err(invalid)?)
    } else if !is_yaml && ansible::is_ini(&text) {
        Inventory::of(ansible::from_ini(&text).map_err(invalid)?)
    } else {
        let source = Source {
            file: path.to_owned(),
            text,
        };
        source.parse()?
    };
    let stem = path.file_stem().unwrap_or_default().to_string_lossy();
    let name = inventory.name.as_deref().unwrap_or(&stem);
    let hosts = hosts(&inventory, path.parent().unwrap_or(Path::new("."))).map_err(invalid)?;
    let selector = path.to_string_lossy();
    Ok(Cluster::new(Kind::Inventory, name, &selector, hosts))
}

/// Opens a cluster of hosts from `~/.ssh/config`: `ssh:n1,n2,n3`.
pub(super) fn open_ssh(names: &str) -> Result<Cluster, ClusterError> {
    let config = in_home(Path::new("~/.ssh/config"));
    let mut hosts = Vec::new();
    for (name, id) in names.split(',').map(str::trim).zip(1..) {
        let invalid = |what| ClusterError::Inventory {
            path: config.clone(),
            what,
        };
        // `ssh -G` prints the configuration with all patterns and includes applied.
        let output = Command::new("ssh")
            .args(["-G", "--", name])
            .output()
            .map_err(ClusterError::io("cannot run ssh"))?;
        let settings = String::from_utf8_lossy(&output.stdout);
        let host = settings
            .lines()
            .find_map(|line| line.strip_prefix("hostname "))
            .unwrap_or(name);
        hosts.push(Host {
            name: name.to_owned(),
            id,
            address: resolve(host).map_err(invalid)?,
            access: Access::Ssh(Ssh {
                config: Some(config.clone()),
                ..Ssh::to(name)
            }),
        });
    }
    check_unique(&hosts).map_err(|what| ClusterError::Inventory { path: config, what })?;
    let selector = format!("ssh:{names}");
    Ok(Cluster::new(Kind::Inventory, names, &selector, hosts))
}

fn hosts(inventory: &Inventory, folder: &Path) -> Result<Vec<Host>, String> {
    if inventory.hosts.is_empty() {
        return Err("no hosts; expected `hosts:` with a list of names".into());
    }
    let in_folder = |path: &Option<PathBuf>| path.as_ref().map(|path| folder.join(in_home(path)));
    let mut hosts = Vec::new();
    for (Line(host), id) in inventory.hosts.iter().cloned().zip(1..) {
        let ssh = host
            .ssh
            .or_else(|| host.address.clone())
            .unwrap_or_else(|| host.name.clone());
        let address = host.address.as_ref().unwrap_or(&ssh);
        hosts.push(Host {
            id,
            address: resolve(address)?,
            access: Access::Ssh(Ssh {
                user: host.user.or_else(|| inventory.user.clone()),
                port: host.port.or(inventory.port),
                identity: in_folder(&host.identity).or_else(|| in_folder(&inventory.identity)),
                known_hosts: in_folder(&host.known_hosts)
                    .or_else(|| in_folder(&inventory.known_hosts)),
                jump: host.jump.or_else(|| inventory.jump.clone()),
                config: None,
                options: host.options,
                host: ssh,
            }),
            name: host.name,
        });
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
        if let Some(other) = addresses.insert(host.address, &host.name) {
            return Err(format!(
                "{other} and {} have the same address {}",
                host.name, host.address
            ));
        }
    }
    Ok(())
}

/// Resolves a host name, preferring IPv4.
pub(super) fn resolve(name: &str) -> Result<IpAddr, String> {
    let found = (name, 0).to_socket_addrs();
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

#[cfg(test)]
mod tests {
    use super::*;

    fn read(name: &str, text: &str) -> Result<Cluster, ClusterError> {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join(name);
        fs::write(&path, text).unwrap();
        let mut opened = open(&path)?;
        for host in &mut opened.hosts {
            if let Access::Ssh(ssh) = &mut host.access
                && let Some(key) = ssh.identity.as_mut()
            {
                *key = key.strip_prefix(folder.path()).unwrap_or(key).to_owned();
            }
        }
        Ok(opened)
    }

    #[test]
    fn a_host_inherits_options_that_it_does_not_set() {
        let text = "user: admin\nidentity: keys/all\njump: bastion\nhosts:\n  - 10.0.0.1\n  \
                    - {name: n2, address: 10.0.0.2, ssh: 203.0.113.2, user: root, port: 2222, identity: /k}\n";
        let cluster = read("staging.yaml", text).unwrap();
        assert_eq!(
            (cluster.name.as_str(), cluster.kind),
            ("staging", Kind::Inventory)
        );
        let [one, two] = &cluster.hosts[..] else {
            panic!("two hosts")
        };
        assert_eq!((one.id, one.name.as_str()), (1, "10.0.0.1"));
        let (Access::Ssh(first), Access::Ssh(second)) = (&one.access, &two.access) else {
            panic!("both use SSH")
        };
        assert_eq!(first.user.as_deref(), Some("admin"));
        assert_eq!(first.identity.as_deref(), Some(Path::new("keys/all")));
        assert_eq!(two.address, IpAddr::from([10, 0, 0, 2]));
        assert_eq!(
            (second.host.as_str(), second.port),
            ("203.0.113.2", Some(2222))
        );
        assert_eq!(second.identity.as_deref(), Some(Path::new("/k")));
        assert_eq!(second.jump.as_deref(), Some("bastion"));
    }

    #[test]
    fn errors_say_what_is_wrong() {
        let error = |text| read("i.yaml", text).unwrap_err().to_string();
        assert!(error("hosts: []").contains("no hosts"));
        assert!(error("hots: [n1]").contains("hots"));
        let entry = error("hosts:\n  - n1\n  - {name: n2, adress: 10.0.0.2}\n");
        assert!(
            entry.contains("i.yaml:3:") && entry.contains("did you mean `address`?"),
            "{entry}"
        );
        assert!(error("hosts: [10.0.0.1, 10.0.0.1]").contains("two hosts"));
        assert!(
            error("hosts: [{name: a, address: 10.0.0.1}, {name: b, address: 10.0.0.1}]")
                .contains("a and b")
        );
        assert!(error("hosts: [no-such-host.invalid]").contains("no-such-host.invalid"));
    }
}
