//! Compares the data that the nodes of `raft-node` have on their disks, whether they run or not.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Context as _, bail, ensure};
use futures::future::join_all;
use ordeal_control::Call;
use ordeal_control::cluster::Host;
use ordeal_control::daemon::Daemon;
use serde::Deserialize;

use crate::Operator;
use crate::raft_node::Installation;

/// A node that runs can delete a file while it is being read.
const ATTEMPTS: usize = 3;

/// The end of a log. As in an election, the later term wins, and then the longer log.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct LogEnd {
    term: u64,
    index: u64,
}

/// A data folder, as `ordeal-node inspect` describes it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Disk {
    pub(crate) node: u64,
    pub(crate) cluster: String,
    /// Logs of different lineages have different entries at the same index.
    pub(crate) lineage: Option<String>,
    /// Only groups with at least one entry.
    groups: BTreeMap<u64, LogEnd>,
    /// True if the node lost its disk earlier, and was not readmitted.
    pub(crate) was_wiped: bool,
}

/// The output of `ordeal-node inspect --json`.
#[derive(Deserialize)]
struct Report {
    identity: Option<ReportedIdentity>,
    damage: Vec<String>,
    groups: Vec<ReportedGroup>,
}

#[derive(Deserialize)]
struct ReportedIdentity {
    node: u64,
    cluster: String,
    lineage: Option<String>,
}

#[derive(Deserialize)]
struct ReportedGroup {
    group: u64,
    last_term: u64,
    last_index: u64,
    wiped: bool,
}

#[derive(Debug, thiserror::Error)]
pub(crate) enum InspectError {
    #[error("{0}")]
    Damaged(String),
    #[error("unexpected output of `ordeal-node inspect --json`")]
    Unreadable(#[from] serde_json::Error),
}

impl Disk {
    /// Reads the output of `inspect --json`. None if the folder has no log.
    pub(crate) fn from_json(text: &str) -> Result<Option<Self>, InspectError> {
        let report: Report = serde_json::from_str(text)?;
        if !report.damage.is_empty() {
            return Err(InspectError::Damaged(report.damage.join("; ")));
        }
        let groups = report.groups.iter().filter(|group| group.last_index > 0);
        let ends = groups.map(|group| {
            let (term, index) = (group.last_term, group.last_index);
            (group.group, LogEnd { term, index })
        });
        let disk = report.identity.map(|identity| Self {
            node: identity.node,
            cluster: identity.cluster,
            lineage: identity.lineage,
            groups: ends.collect(),
            was_wiped: report.groups.iter().any(|group| group.wiped),
        });
        Ok(disk.filter(|disk| !disk.groups.is_empty()))
    }

    /// The number of each group, and the last index in its log.
    pub(crate) fn last_indexes(&self) -> impl Iterator<Item = (u64, u64)> {
        self.groups.iter().map(|(group, end)| (*group, end.index))
    }

    fn end(&self, group: u64) -> LogEnd {
        self.groups.get(&group).copied().unwrap_or_default()
    }

    /// The first group in which this log is more recent than another, with the ends of both.
    fn lead_over(&self, other: &Self) -> Option<(u64, LogEnd, LogEnd)> {
        let mut ends = self
            .groups
            .iter()
            .map(|(group, end)| (*group, *end, other.end(*group)));
        ends.find(|(_, own, others)| own > others)
    }
}

/// What is known about the disks of some nodes.
#[derive(Clone, Debug, Default)]
pub(crate) struct Survivors {
    /// The nodes that have a log.
    pub(crate) disks: Vec<(String, Disk)>,
    /// The nodes whose disks could not be read, with the reasons.
    pub(crate) unread: Vec<(String, String)>,
}

impl Survivors {
    /// Reads the disks of hosts, each for at most `limit`. Changes nothing.
    pub(crate) async fn read(operator: &Operator<'_>, hosts: &[&Host], limit: Duration) -> Self {
        let disks = join_all(hosts.iter().map(|host| read(operator, host, limit))).await;
        let mut survivors = Self::default();
        for (host, disk) in hosts.iter().zip(disks) {
            let name = host.name.clone();
            match disk {
                Ok(disk) => survivors.disks.extend(disk.map(|disk| (name, disk))),
                Err(why) => survivors.unread.push((name, format!("{why:#}"))),
            }
        }
        survivors
    }

    pub(crate) fn disk(&self, node: &str) -> Option<&Disk> {
        let found = self.disks.iter().find(|(name, _)| name == node);
        found.map(|(_, disk)| disk)
    }

    /// The highest index in any log, of any lineage.
    pub(crate) fn highest_index(&self) -> Option<u64> {
        let ends = self.disks.iter().flat_map(|(_, disk)| disk.last_indexes());
        ends.map(|(_, index)| index).max()
    }

    /// The node whose logs are at least as recent as all others. None if there is no such node, or if the
    /// disks have different lineages.
    pub(crate) fn best(&self) -> Option<&str> {
        let has_all = |disk: &Disk| {
            let mut others = self.disks.iter().map(|(_, other)| other);
            others.all(|other| other.lineage == disk.lineage && other.lead_over(disk).is_none())
        };
        let complete = self.disks.iter().filter(|(_, disk)| has_all(disk));
        let (name, _) = complete.min_by_key(|(_, disk)| disk.was_wiped)?;
        Some(name)
    }

    /// Describes each node that has entries which `node` lacks.
    pub(crate) fn ahead_of(&self, node: &str, own: &Disk) -> Vec<String> {
        let comparable = self.disks.iter().filter(|it| it.1.lineage == own.lineage);
        let leads = comparable.filter_map(|(name, disk)| {
            let (group, theirs, ours) = disk.lead_over(own)?;
            Some(format!(
                "{name} has a more recent log than {node} (group {group} ends at index {} in term \
                 {}, against {} in term {})",
                theirs.index, theirs.term, ours.index, ours.term
            ))
        });
        leads.collect()
    }

    /// The nodes that may be ahead of a disk without anybody knowing, with the reasons.
    pub(crate) fn not_compared(&self, own: &Disk) -> Vec<(String, String)> {
        let foreign = self.disks.iter().filter(|it| it.1.lineage != own.lineage);
        let why = "its data is from before or after another recovery or restore";
        let foreign = foreign.map(|(name, _)| (name.clone(), why.to_owned()));
        self.unread.iter().cloned().chain(foreign).collect()
    }
}

async fn read(
    operator: &Operator<'_>,
    host: &Host,
    limit: Duration,
) -> anyhow::Result<Option<Disk>> {
    let session = operator.control.get(&host.name);
    let session = session.context("it cannot be reached over SSH")?;
    let system = &operator.system;
    let Installation { program, data, .. } =
        match Daemon::recall(session, &system.definition.name).await? {
            Some(daemon) => Installation::of(system, &daemon)?,
            None => Installation::planned(system)?,
        };
    let mut why = String::new();
    for _ in 0..ATTEMPTS {
        let inspect = Call::new([&*program, "inspect", &data, "--json"]);
        let output = session.attempt(inspect.limit(limit)).await?;
        if output.code == Some(0) {
            let disk = Disk::from_json(&output.stdout)?;
            let node = disk.as_ref().map_or(host.id, |disk| disk.node);
            ensure!(node == host.id, "its data belongs to node {node}");
            return Ok(disk);
        }
        let damage = match Disk::from_json(&output.stdout) {
            Err(InspectError::Damaged(damage)) => Some(damage),
            _ => None,
        };
        why = damage.unwrap_or_else(|| output.stderr.trim().to_owned());
    }
    bail!("its data cannot be read: {why}")
}

#[cfg(test)]
impl Disk {
    /// A disk whose logs end at these terms and indexes.
    pub(crate) fn with_logs(lineage: &str, ends: &[(u64, u64)]) -> Self {
        let ends = ends.iter().map(|&(term, index)| LogEnd { term, index });
        Self {
            node: 1,
            cluster: "ordeal".into(),
            lineage: Some(lineage.into()),
            groups: (0..).zip(ends).collect(),
            was_wiped: false,
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn survivors(logs: &[(&str, &[(u64, u64)])]) -> Survivors {
        let disks = logs.iter().enumerate().map(|(at, (lineage, ends))| {
            let disk = Disk::with_logs(lineage, ends);
            (format!("n{}", at + 1), disk)
        });
        Survivors {
            disks: disks.collect(),
            unread: Vec::new(),
        }
    }

    #[test]
    fn a_later_term_beats_a_longer_log() {
        let found = survivors(&[("0", &[(2, 90)]), ("0", &[(3, 50)]), ("0", &[(3, 40)])]);
        assert_eq!(found.best(), Some("n2"));
        let ahead = |node| found.ahead_of(node, found.disk(node).unwrap()).len();
        assert_eq!(["n1", "n2", "n3"].map(ahead), [2, 0, 1]);
    }

    #[test]
    fn no_node_is_best_if_each_leads_in_a_group_or_lineages_differ() {
        let split = survivors(&[("0", &[(1, 9), (1, 5)]), ("0", &[(1, 5), (1, 6)])]);
        assert_eq!(split.best(), None);
        let apart = survivors(&[("0", &[(1, 9)]), ("7", &[(5, 99)])]);
        assert_eq!(apart.best(), None);
        let own = apart.disk("n1").unwrap();
        assert_eq!(apart.ahead_of("n1", own), [""; 0]);
        assert_eq!(apart.not_compared(own)[0].0, "n2");
    }

    #[test]
    fn a_report_gives_a_disk_unless_it_is_empty_damaged_or_unreadable() {
        let read = |damage: &[&str], last_index: u64| {
            let group =
                json!({"group": 1, "last_term": 4, "last_index": last_index, "wiped": true});
            let identity = json!({"node": 2, "cluster": "c", "lineage": "7"});
            let report = json!({"identity": identity, "damage": damage, "groups": [group]});
            Disk::from_json(&report.to_string())
        };
        let disk = read(&[], 70).unwrap().unwrap();
        assert_eq!(disk.end(1), LogEnd { term: 4, index: 70 });
        assert!(disk.was_wiped);
        assert_eq!(read(&[], 0).unwrap(), None);
        assert!(matches!(read(&["torn"], 70), Err(InspectError::Damaged(_))));
        assert!(matches!(
            Disk::from_json("{}"),
            Err(InspectError::Unreadable(_))
        ));
    }
}
