//! Decides which node each host is, from what the hosts and the nodes say. It has no side effects.
//!
//! A host's position in the inventory is only the id that a new node gets, if no node has ever had it.

pub(super) mod clusters;

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::net::IpAddr;

use super::record::{Entry, Record};

/// A line of the inventory, and what its host says.
#[derive(Clone, Debug)]
pub(super) struct Listed {
    pub(super) name: String,
    pub(super) position: u64,
    /// For clients and for peers.
    pub(super) addresses: [IpAddr; 2],
    /// The addresses that the host has. None if SSH does not reach it.
    pub(super) interfaces: Option<Vec<IpAddr>>,
    /// None if the system was not deployed there.
    pub(super) claim: Option<Claim>,
}

/// A host's account of its node.
#[derive(Clone, Debug, Default)]
pub(super) struct Claim {
    pub(super) record: Option<Record>,
    pub(super) node: Mention,
    pub(super) is_running: bool,
    /// True if a test run has deployed it.
    pub(super) is_test: bool,
    /// 0 if it has no command, and so cannot start.
    pub(super) deployed_s: u64,
    /// The identity on the disk of `ordeal-node`.
    pub(super) lineage: Option<String>,
    /// True if the user has named its cluster.
    pub(super) is_named: bool,
}

/// What one source knows of a node.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Mention {
    pub(super) id: Option<u64>,
    pub(super) name: Option<String>,
    pub(super) addresses: Option<[IpAddr; 2]>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Standing {
    /// The host has a node of this cluster.
    Deployed,
    /// It has one of another cluster.
    Foreign,
    /// It has none.
    Blank,
    Unreachable,
    /// A member whose host is not in the inventory.
    Unlisted,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Identity {
    /// The name in the inventory, by which the user knows it.
    pub(super) host: String,
    pub(super) standing: Standing,
    pub(super) entry: Entry,
    /// Where it is now.
    pub(super) addresses: Option<[IpAddr; 2]>,
}

#[derive(Debug)]
pub(super) struct Identified {
    /// In the order of their ids.
    pub(super) nodes: Vec<Identity>,
    /// Every node that the cluster is known to have had.
    pub(super) roster: Vec<Entry>,
    /// The cluster's latest record.
    pub(super) record: Option<Record>,
}

impl Mention {
    /// Reads a member as a system reports it: an id, an address with or without a port, a URL, or a name.
    pub(super) fn parse(text: &str) -> Self {
        let rest = text.split_once("://").map_or(text, |(_, rest)| rest);
        let authority = rest.split('/').next().unwrap_or(rest);
        let host = authority
            .rsplit_once(':')
            .map_or(authority, |(host, _)| host);
        let parse = |text: &str| text.trim_matches(['[', ']']).parse::<IpAddr>().ok();
        let address = parse(authority).or_else(|| parse(host));
        let id = text.parse().ok();
        Self {
            id,
            name: (id.is_none() && address.is_none()).then(|| text.to_owned()),
            addresses: address.map(|address| [address.to_canonical(); 2]),
        }
    }

    /// Compares the strongest evidence that both have.
    fn means(&self, entry: &Entry) -> bool {
        match (self.id, self.addresses, entry.addresses) {
            (Some(id), ..) => id == entry.id,
            (_, Some(own), Some(known)) => overlap(own, known),
            _ => self.name.as_ref() == Some(&entry.name),
        }
    }
}

fn overlap(one: [IpAddr; 2], other: [IpAddr; 2]) -> bool {
    one.iter().any(|address| other.contains(address))
}

impl Listed {
    /// All that is known of its node, except the id.
    fn mention(&self) -> Mention {
        let claimed = self
            .claim
            .as_ref()
            .map(|claim| claim.node.clone())
            .unwrap_or_default();
        Mention {
            id: None,
            name: claimed.name.or_else(|| Some(self.name.clone())),
            addresses: claimed.addresses.or(Some(self.addresses)),
        }
    }

    /// A node keeps the addresses that its host still has, whatever the inventory says.
    fn present_addresses(&self, known: Option<[IpAddr; 2]>) -> [IpAddr; 2] {
        let known = known.unwrap_or(self.addresses);
        let is_gone = |address| {
            self.interfaces
                .as_ref()
                .is_some_and(|all| !all.is_empty() && !all.contains(address))
        };
        [0, 1].map(|at| {
            if is_gone(&known[at]) {
                self.addresses[at]
            } else {
                known[at]
            }
        })
    }
}

/// `reported` are the members according to the nodes, and `founders` those according to their commands.
pub(super) fn identify(
    listed: &[Listed],
    reported: &[Mention],
    founders: &[Mention],
) -> Identified {
    let mut own = clusters::chosen(listed);
    let mut records: Vec<&Record> = own.iter().flat_map(|(_, claim)| &claim.record).collect();
    records.sort_by_key(|record| (record.revision, record.node));
    let entries = records.iter().flat_map(|record| &record.nodes);
    let mut all = Assignment {
        roster: entries.map(|entry| (entry.id, entry.clone())).collect(),
        nodes: BTreeMap::new(),
        reported,
        is_recorded: !records.is_empty(),
    };
    for (mentions, is_member) in [(reported, true), (founders, reported.is_empty())] {
        for (id, it) in mentions.iter().filter_map(|it| Some((it.id?, it))) {
            all.roster.entry(id).or_insert(Entry {
                is_member,
                ..Entry::member(id, "", it.addresses)
            });
        }
    }
    // Of two hosts with the same id, such as a clone, the one at the known address is the node.
    own.sort_by_key(|(host, claim)| {
        let known = claim.node.id.and_then(|id| all.roster.get(&id)?.addresses);
        let is_there = known == Some(host.present_addresses(known));
        (Reverse(is_there), Reverse(claim.is_running), host.addresses)
    });
    let mut rest = Vec::new();
    for (host, claim) in &own {
        match claim.node.id {
            Some(id) if all.nodes.contains_key(&id) => rest.push((*host, Standing::Foreign)),
            Some(id) => all.assign(host, Standing::Deployed, id),
            None => rest.push((*host, Standing::Deployed)),
        }
    }
    for host in listed
        .iter()
        .filter(|host| !own.iter().any(|(it, _)| it.name == host.name))
    {
        rest.push((
            host,
            match (&host.claim, &host.interfaces) {
                (Some(_), _) => Standing::Foreign,
                (_, Some(_)) => Standing::Blank,
                _ => Standing::Unreachable,
            },
        ));
    }
    all.assign_each(&mut rest, Assignment::known_id);
    all.assign_each(&mut rest, |all, host, standing| {
        // If a system names its members only by number, and no host tells its own, nothing else is left.
        let is_guess = standing == Standing::Deployed || own.is_empty();
        let is_open = all
            .roster
            .get(&host.position)
            .is_none_or(|it| is_guess && it.addresses.is_none());
        (is_open && !all.nodes.contains_key(&host.position)).then_some(host.position)
    });
    all.assign_each(&mut rest, |all, _, _| Some(all.unused_id()));
    all.add_unlisted();
    Identified {
        nodes: all.nodes.into_values().collect(),
        roster: all.roster.into_values().collect(),
        record: records.pop().cloned(),
    }
}

struct Assignment<'a> {
    roster: BTreeMap<u64, Entry>,
    nodes: BTreeMap<u64, Identity>,
    reported: &'a [Mention],
    is_recorded: bool,
}

impl Assignment<'_> {
    fn is_reported(&self, entry: &Entry) -> bool {
        self.reported.iter().any(|mention| mention.means(entry))
    }

    fn unused_id(&self) -> u64 {
        let greatest = self.roster.keys().chain(self.nodes.keys()).max();
        greatest.map_or(1, |id| id.saturating_add(1))
    }

    /// The node at a host's address. A blank host there is a member that has lost its disk, or a new node.
    fn known_id(&self, host: &Listed, standing: Standing) -> Option<u64> {
        let is_same = matches!(standing, Standing::Deployed | Standing::Unreachable);
        let mut mention = host.mention();
        if !is_same {
            mention.addresses = Some(host.addresses);
        }
        let free = self
            .roster
            .values()
            .filter(|it| !self.nodes.contains_key(&it.id) && mention.means(it));
        let (is_member, id) = free
            .map(|it| (it.is_member || self.is_reported(it), it.id))
            .max()?;
        (is_same || is_member).then_some(id)
    }

    /// Assigns the hosts for which `choose` finds an id, and leaves the others in `hosts`.
    fn assign_each(
        &mut self,
        hosts: &mut Vec<(&Listed, Standing)>,
        choose: impl Fn(&Self, &Listed, Standing) -> Option<u64>,
    ) {
        for (host, standing) in std::mem::take(hosts) {
            match choose(self, host, standing) {
                Some(id) => self.assign(host, standing, id),
                None => hosts.push((host, standing)),
            }
        }
    }

    fn assign(&mut self, host: &Listed, standing: Standing, id: u64) {
        let is_deployed = standing == Standing::Deployed;
        let claim = host.claim.as_ref().filter(|_| is_deployed);
        let claimed = claim.map(|claim| claim.node.clone()).unwrap_or_default();
        let is_member = is_deployed || standing == Standing::Unreachable && !self.is_recorded;
        let known = self.roster.get(&id).cloned();
        let is_known = is_deployed || known.is_some();
        let mut entry = known.unwrap_or(Entry {
            is_member,
            ..Entry::member(id, "", None)
        });
        entry.addresses = entry
            .addresses
            .or(claimed.addresses)
            .or(Some(host.addresses));
        if entry.name.is_empty() || claimed.name.is_some() {
            let is_taken = self.roster.values().any(|other| other.name == host.name);
            let new = if is_taken {
                format!("{}-{id}", host.name)
            } else {
                host.name.clone()
            };
            entry.name = claimed.name.unwrap_or(new);
        }
        if !is_known && self.is_reported(&entry) {
            entry.is_member = true;
            self.roster.insert(id, entry.clone());
        } else if is_known {
            self.roster.insert(id, entry.clone());
        }
        let addresses = Some(host.present_addresses(entry.addresses));
        self.nodes.insert(
            id,
            Identity {
                host: host.name.clone(),
                standing,
                entry,
                addresses,
            },
        );
    }

    fn is_occupied(&self, addresses: Option<[IpAddr; 2]>) -> bool {
        let mut all = self
            .nodes
            .values()
            .filter_map(|node| node.addresses.zip(addresses));
        all.any(|(one, other)| overlap(one, other))
    }

    fn add_unlisted(&mut self) {
        for mention in self.reported {
            if !self.is_occupied(mention.addresses)
                && !self.roster.values().any(|it| mention.means(it))
            {
                let (id, name) = (self.unused_id(), mention.name.clone().unwrap_or_default());
                self.roster
                    .insert(id, Entry::member(id, &name, mention.addresses));
            }
        }
        for entry in self.roster.values().rev() {
            if self.nodes.contains_key(&entry.id) || !entry.is_member && !self.is_reported(entry) {
                continue;
            }
            let is_word = |name: &str| {
                name.starts_with(char::is_alphanumeric)
                    && name
                        .chars()
                        .all(|it| it.is_alphanumeric() || "-_.".contains(it))
            };
            let mut host = entry.name.clone();
            let mut spare = format!("member-{}", entry.id);
            while !is_word(&host) || self.nodes.values().any(|node| node.host == host) {
                host.clone_from(&spare);
                spare.push('_');
            }
            // The answers of another node at its address must not count twice.
            let addresses = entry
                .addresses
                .filter(|_| !self.is_occupied(entry.addresses));
            let (standing, entry) = (Standing::Unlisted, entry.clone());
            self.nodes.insert(
                entry.id,
                Identity {
                    host,
                    standing,
                    entry,
                    addresses,
                },
            );
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::record::Setup;
    use super::*;

    fn at(last: u8) -> [IpAddr; 2] {
        [IpAddr::from([192, 0, 2, last]); 2]
    }

    /// A host at an address, with the node of this id in a cluster of n1, n2, n3 and the removed n4.
    pub(super) fn host(name: &str, address: u8, node: Option<(&str, u64)>) -> Listed {
        let entries = (1..=4).map(|id| Entry {
            is_member: id < 4,
            ..Entry::member(id.into(), &format!("n{id}"), Some(at(id)))
        });
        let claim = node.map(|(cluster, id)| {
            let mut record = Record::new(Setup::default(), entries.collect());
            record.cluster = cluster.into();
            let node = Mention {
                id: Some(id),
                ..Mention::default()
            };
            Claim {
                record: Some(record),
                node,
                is_running: true,
                ..Claim::default()
            }
        });
        Listed {
            name: name.into(),
            position: 3,
            addresses: at(address),
            interfaces: Some(at(address).into()),
            claim,
        }
    }

    /// The nodes beside n1 and n2.
    fn identified(third: Listed) -> Vec<String> {
        let listed = [
            host("n2", 2, Some(("a", 2))),
            host("n1", 1, Some(("a", 1))),
            third,
        ];
        let nodes = identify(&listed, &[], &[]).nodes.into_iter().skip(2);
        let nodes = nodes.map(|it| {
            let moved = if it.addresses == it.entry.addresses {
                ""
            } else {
                " moved"
            };
            format!("{} {} {:?}{moved}", it.entry.id, it.host, it.standing)
        });
        nodes.collect()
    }

    #[test]
    fn a_new_machine_gets_no_id_of_another_node() {
        assert_eq!(
            identified(host("n3", 9, None)),
            ["3 member-3 Unlisted", "5 n3 Blank"]
        );
        assert_eq!(
            identified(host("n4", 4, None)),
            ["3 n3 Unlisted", "5 n4 Blank"]
        );
    }

    #[test]
    fn a_node_is_recognised_after_a_move_or_the_loss_of_its_disk() {
        assert_eq!(
            identified(host("db", 9, Some(("a", 3)))),
            ["3 db Deployed moved"]
        );
        assert_eq!(identified(host("db", 3, None)), ["3 db Blank"]);
    }

    #[test]
    fn a_clone_and_a_node_of_another_cluster_are_foreign() {
        for node in [("a", 1), ("b", 3)] {
            assert_eq!(
                identified(host("db", 9, Some(node))),
                ["3 n3 Unlisted", "5 db Foreign"]
            );
        }
    }

    #[test]
    fn members_are_read_in_every_notation() {
        for text in [
            "192.0.2.3",
            "192.0.2.3:2380",
            "https://192.0.2.3:2380/",
            "[::ffff:192.0.2.3]:1",
            "3",
            "n3",
        ] {
            let means = |id: u8| {
                Mention::parse(text).means(&Entry::member(
                    id.into(),
                    &format!("n{id}"),
                    Some(at(id)),
                ))
            };
            assert!(means(3) && !means(30), "{text}");
        }
    }
}
