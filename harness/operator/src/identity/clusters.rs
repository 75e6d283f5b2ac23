//! Sorts the hosts of an inventory into clusters.
//!
//! A cluster that was recovered, restored or deployed over another one supersedes it. Between any other two
//! operated clusters, only the user can choose.

use std::collections::BTreeMap;

use super::{Claim, Listed};
use crate::record::{Entry, Record};

/// Where a node comes from that does not belong to the cluster.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Origin {
    /// Its data may be newer than the cluster's.
    #[default]
    Unknown,
    /// A superseded cluster, or a test run.
    Obsolete,
    /// This cluster, which removed the node before it had an identity.
    Removed,
    /// Another operated cluster.
    Neighbour,
    /// A copy of the disk of a member that still runs.
    Clone,
}

type Hosts<'a> = Vec<(&'a Listed, &'a Claim)>;

fn claims(listed: &[Listed]) -> impl Iterator<Item = (&Listed, &Claim)> {
    listed
        .iter()
        .filter_map(|host| Some((host, host.claim.as_ref()?)))
}

impl Claim {
    fn is_of_test(&self) -> bool {
        self.is_test && self.record.is_none()
    }

    /// True for an operated node that runs, or for a member that could.
    fn is_operated(&self) -> bool {
        let is_member = |record: &Record| {
            !record.is_wiped && record.entry(record.node).is_none_or(|it| it.is_member)
        };
        let can_start = self.deployed_s > 0 && self.record.as_ref().is_none_or(is_member);
        !self.is_of_test() && (self.is_running || can_start)
    }

    fn is_superseded_by(&self, other: &Claim) -> bool {
        let (Some(own), Some(newer)) = (&self.record, &other.record) else {
            return false;
        };
        // Version 0.2 kept the cluster's name in a recovery.
        let was_left_behind = newer.cluster == own.cluster
            && newer.revision > own.revision
            && newer.entry(own.node).is_some_and(|it| !it.is_member)
            && matches!((&self.lineage, &other.lineage), (Some(one), Some(two)) if one != two);
        newer.supersedes.contains(&own.cluster) || was_left_behind
    }
}

fn is_superseded(claim: &Claim, listed: &[Listed]) -> bool {
    claims(listed).any(|(_, other)| claim.is_superseded_by(other))
}

/// The clusters that are not superseded.
fn clusters(listed: &[Listed]) -> Vec<Hosts<'_>> {
    let present = || claims(listed).filter(|(_, claim)| !is_superseded(claim, listed));
    let records: Vec<&Record> = present()
        .filter_map(|(_, claim)| claim.record.as_ref())
        .collect();
    let mut clusters: BTreeMap<Option<&String>, Hosts> = BTreeMap::new();
    for (host, claim) in present() {
        // A host that was down when its cluster got a record is only in those of the others.
        let is_it = |entry: &Entry| {
            host.mention().means(entry) || entry.addresses.is_none() && claim.node.means(entry)
        };
        let naming = records.iter().copied();
        let naming = naming.filter(|record| !claim.is_test && record.nodes.iter().any(is_it));
        let record = claim.record.as_ref();
        let record = record.or_else(|| naming.max_by_key(|it| (it.revision, &it.cluster)));
        clusters
            .entry(record.map(|it| &it.cluster))
            .or_default()
            .push((host, claim));
    }
    clusters.into_values().collect()
}

/// The hosts of each operated cluster. The user must name one if there are several.
pub(crate) fn operated(listed: &[Listed]) -> Vec<Vec<String>> {
    let mut all = clusters(listed);
    all.retain(|hosts| hosts.iter().any(|(_, claim)| claim.is_operated()));
    let names = |hosts: &Hosts| hosts.iter().map(|(host, _)| host.name.clone()).collect();
    let mut all: Vec<_> = all.iter().map(names).collect();
    all.sort();
    all
}

/// The hosts of the cluster that is meant. Between that of a test run and an operated one, it is the one with the
/// most running nodes, or else the latest.
pub(super) fn chosen(listed: &[Listed]) -> Hosts<'_> {
    let best = clusters(listed).into_iter().max_by_key(|hosts| {
        let claims = || hosts.iter().map(|(_, claim)| claim);
        (
            claims().any(|it| it.is_named),
            claims().any(|it| it.is_operated() || it.is_of_test()),
            claims().filter(|it| it.is_running).count(),
            claims().map(|it| it.deployed_s).max(),
        )
    });
    best.unwrap_or_default()
}

/// The origins of the hosts outside the chosen cluster.
pub(crate) fn origins(listed: &[Listed]) -> BTreeMap<String, Origin> {
    let own = chosen(listed);
    let others = claims(listed).filter(|(host, _)| own.iter().all(|(it, _)| it.name != host.name));
    let origins = others.map(|(host, claim)| {
        let is_obsolete = claim.is_of_test() || is_superseded(claim, listed);
        (
            host.name.clone(),
            if is_obsolete {
                Origin::Obsolete
            } else {
                Origin::Neighbour
            },
        )
    });
    origins.collect()
}

/// Two names of one host: each has the address of the other.
pub(crate) fn same_host(listed: &[Listed]) -> Option<(&str, &str)> {
    let has = |host: &Listed, other: &Listed| {
        let address = other.addresses[0];
        !address.is_loopback() && host.interfaces.iter().any(|all| all.contains(&address))
    };
    listed.iter().enumerate().find_map(|(at, host)| {
        let twin = listed[at + 1..]
            .iter()
            .find(|other| has(host, other) && has(other, host))?;
        Some((&*host.name, &*twin.name))
    })
}

#[cfg(test)]
mod tests {
    use super::super::tests::host;
    use super::*;

    fn claim(host: &mut Listed) -> &mut Claim {
        host.claim.as_mut().unwrap()
    }

    fn hosts(clusters: [&str; 3]) -> [Listed; 3] {
        [1, 2, 3].map(|id: u8| {
            let mut host = host(
                &format!("n{id}"),
                id,
                Some((clusters[usize::from(id - 1)], id.into())),
            );
            claim(&mut host).record.as_mut().unwrap().node = id.into();
            host
        })
    }

    #[test]
    fn only_the_user_chooses_between_two_clusters() {
        assert_eq!(operated(&hosts(["a", "a", "a"])).len(), 1);
        let mut listed = hosts(["a", "b", "b"]);
        assert_eq!(operated(&listed), [vec!["n1"], vec!["n2", "n3"]]);
        claim(&mut listed[0]).is_named = true;
        assert_eq!(origins(&listed)["n2"], Origin::Neighbour);
    }

    #[test]
    fn a_recovered_node_supersedes_a_majority_that_runs() {
        let mut listed = hosts(["a", "a", "a"]);
        claim(&mut listed[0])
            .record
            .as_mut()
            .unwrap()
            .start_anew(Vec::new());
        assert_eq!(operated(&listed), [["n1"]]);
        assert_eq!(origins(&listed)["n3"], Origin::Obsolete);
    }

    #[test]
    fn a_recovery_by_version_0_2_shows_in_the_lineages() {
        let mut listed = hosts(["a", "a", "a"]);
        for host in &mut listed {
            claim(host).lineage = Some("old".into());
        }
        let record = claim(&mut listed[0]).record.as_mut().unwrap();
        record.revision += 1;
        record
            .nodes
            .iter_mut()
            .for_each(|it| it.is_member = it.id == 1);
        assert_eq!(
            operated(&listed),
            [["n1", "n2", "n3"]],
            "they were only removed"
        );
        claim(&mut listed[0]).lineage = Some("new".into());
        assert_eq!(operated(&listed), [["n1"]]);
    }

    #[test]
    fn two_addresses_of_one_host_are_noticed() {
        let mut listed = hosts(["a", "a", "a"]);
        assert_eq!(same_host(&listed), None);
        let both = vec![listed[1].addresses[0], listed[2].addresses[0]];
        listed[1].interfaces = Some(both.clone());
        listed[2].interfaces = Some(both);
        assert_eq!(same_host(&listed), Some(("n2", "n3")));
    }
}
