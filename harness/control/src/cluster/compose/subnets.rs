//! The addresses that are in use on this machine, and free ones for the fixed subnets of a Compose file.

use std::net::IpAddr;

use ipnet::IpNet;
use serde_json::Value;

use super::engine::Engine;
use super::file::Stack;
use super::options::{change_texts, items, text};
use crate::cluster::ClusterError;
use crate::cluster::containers::json_output;
use crate::programs;

/// How the names of the engines' bridges begin.
const BRIDGES: [&str; 4] = ["br-", "cni", "docker", "podman"];

/// Where a subnet can move to.
const POOLS: [&str; 4] = [
    "10.192.0.0/10",
    "172.16.0.0/12",
    "10.0.0.0/8",
    "fd6f:7264::/32",
];
const CANDIDATES_MAX: usize = 4096;

#[derive(Debug, Default)]
pub(super) struct Neighbours {
    /// The addresses of this machine, each with the length of its subnet.
    pub(super) machine: Vec<IpNet>,
    /// The subnets of the project.
    pub(super) own: Vec<IpNet>,
    /// The subnets of all containers, of any engine.
    pub(super) containers: Vec<IpNet>,
}

fn ip(arguments: &[&str]) -> Result<Vec<Value>, ClusterError> {
    let program = programs::find("ip").ok_or(ClusterError::MissingTool("ip"))?;
    json_output(
        &program.to_string_lossy(),
        &[&["-json"], arguments].concat(),
    )
}

/// The values of a key in a list of maps.
fn subnets(list: &Value, key: &str) -> Vec<IpNet> {
    items(list.clone())
        .iter()
        .flat_map(|it| text(&it[key]).parse())
        .collect()
}

fn overlap(one: &IpNet, other: &IpNet) -> bool {
    one.contains(other) || other.contains(one)
}

impl Neighbours {
    /// The names of the project's networks begin with `project`.
    pub(super) fn find(engine: &Engine, project: &str) -> Result<Self, ClusterError> {
        let mut found = Self::default();
        for link in ip(&["address"])? {
            let addresses = items(link["addr_info"].clone()).into_iter();
            for address in addresses.flat_map(|it| {
                format!("{}/{}", text(&it["local"]), it["prefixlen"]).parse::<IpNet>()
            }) {
                found.machine.push(address);
                if BRIDGES
                    .iter()
                    .any(|it| text(&link["ifname"]).starts_with(it))
                {
                    found.containers.push(address.trunc());
                }
            }
        }
        for name in engine
            .run([
                "network",
                "ls",
                "--filter=driver=bridge",
                "--format={{.Name}}",
            ])?
            .lines()
        {
            let network = match engine.inspect("network", name) {
                // Its owner may have removed it meanwhile.
                Err(_) if !name.starts_with(project) => continue,
                network => network?,
            };
            let all = [
                subnets(&network["IPAM"]["Config"], "Subnet"),
                subnets(&network["subnets"], "subnet"),
            ]
            .concat();
            found
                .own
                .extend(all.iter().filter(|_| name.starts_with(project)));
            found.containers.extend(all);
        }
        Ok(found)
    }
}

/// Replaces each address of a subnet in a text by its counterpart in another subnet of that size.
fn renumber(text: &str, from: IpNet, to: IpNet) -> String {
    let moved = |word: &str| -> Option<IpAddr> {
        Some(
            match (
                word.parse().ok().filter(|it: &IpAddr| from.contains(it))?,
                to,
            ) {
                (IpAddr::V4(old), IpNet::V4(to)) => (old & to.hostmask() | to.network()).into(),
                (IpAddr::V6(old), IpNet::V6(to)) => (old & to.hostmask() | to.network()).into(),
                _ => return None,
            },
        )
    };
    let separator = if from.addr().is_ipv4() { '.' } else { ':' };
    let ends_word = |it: char| !it.is_ascii_alphanumeric() && it != separator;
    let pieces = text.split_inclusive(ends_word).map(|piece| {
        let word = piece.trim_end_matches(ends_word);
        moved(word).map_or(piece.to_owned(), |it| {
            format!("{it}{}", &piece[word.len()..])
        })
    });
    pieces.collect()
}

impl Stack {
    /// Moves the fixed subnets that are in use, as they are while the user's stack runs. Also returns a remark on each.
    pub(super) fn with_free_subnets(
        &self,
        engine: &Engine,
        project: &str,
    ) -> Result<(Self, Vec<String>), ClusterError> {
        let networks = self
            .networks
            .keys()
            .map(|it| &self.recipe.document["networks"][it]);
        let fixed: Vec<IpNet> = networks
            .flat_map(|it| subnets(&it["ipam"]["config"], "subnet"))
            .collect();
        let (mut recipe, mut remarks) = (self.recipe.clone(), Vec::new());
        if fixed.is_empty() {
            return Ok((self.clone(), remarks));
        }
        let Neighbours {
            machine,
            containers,
            ..
        } = Neighbours::find(engine, project)?;
        let mut routed = subnets(&ip(&["route"])?.into(), "dst");
        // A VPN splits the default route into halves.
        routed.retain(|it| it.prefix_len() >= 8);
        let mut taken = [machine, containers, routed].concat();
        for old in &fixed {
            if !taken.iter().any(|it| overlap(it, old)) {
                continue;
            }
            let pools = POOLS.iter().flat_map(|it| it.parse::<IpNet>());
            let pools = pools.filter(|it| it.addr().is_ipv4() == old.addr().is_ipv4());
            let mut all = pools
                .flat_map(|it| it.subnets(old.prefix_len()))
                .flat_map(|it| it.take(CANDIDATES_MAX));
            let new = all
                .find(|new| !taken.iter().chain(&fixed).any(|it| overlap(it, new)))
                .ok_or_else(|| {
                    ClusterError::failed(
                        format!("the subnet {old} is in use"),
                        "no other of its size is free; make it smaller",
                    )
                })?;
            taken.push(new);
            change_texts(&mut recipe.document, &mut |it| {
                *it = renumber(it, *old, new);
            });
            remarks.push(format!("the subnet {old} is in use, so its addresses in the Compose file and in its variables have moved to {new}"));
        }
        Ok((Self::of(recipe)?, remarks))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_addresses_of_a_subnet_move() {
        let moved =
            |text, from: &str, to: &str| renumber(text, from.parse().unwrap(), to.parse().unwrap());
        assert_eq!(
            moved(
                "db:10.5.0.7:80,10.5.0.0/24 110.5.0.7 10.5.1.7",
                "10.5.0.0/24",
                "10.192.3.0/24"
            ),
            "db:10.192.3.7:80,10.192.3.0/24 110.5.0.7 10.5.1.7"
        );
        assert_eq!(
            moved("[fd00::a]:80 fd00::/64", "fd00::/64", "fd11::/64"),
            "[fd11::a]:80 fd11::/64"
        );
    }
}
