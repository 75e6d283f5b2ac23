//! Compares the data that the nodes of `raft-node` have on their disks, whether they run or not.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Context as _, bail, ensure};
use futures::future::join_all;
use ordeal_control::Call;
use ordeal_control::cluster::Host;
use ordeal_control::daemon::Daemon;

use super::Operator;
use super::raft_node::Installation;

/// A node that runs can delete a file while it is being read.
const ATTEMPTS: usize = 3;

/// The end of a log. As in an election, the later term wins, and then the longer log.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct LogEnd {
    term: u64,
    index: u64,
}

/// A data folder, as `ordeal-node inspect` describes it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Disk {
    pub(super) node: u64,
    pub(super) cluster: String,
    /// Logs of different lineages have different entries at the same index.
    lineage: String,
    /// Only groups with at least one entry.
    groups: BTreeMap<u64, LogEnd>,
    /// True if the node lost its disk earlier, and was not readmitted.
    pub(super) was_wiped: bool,
}

impl Disk {
    /// Reads the text of `inspect`, which the nodes of all releases print. None if the folder has no log.
    pub(super) fn parse(text: &str) -> anyhow::Result<Option<Self>> {
        let first = text.lines().next().unwrap_or_default();
        if first.starts_with("no identity") {
            return Ok(None);
        }
        let unexpected = |line: &str| format!("unexpected output of `inspect`: {line:?}");
        let identity = || {
            let (node, rest) = first.strip_prefix("node ")?.split_once(" of cluster \"")?;
            let (cluster, rest) = rest.rsplit_once("\", incarnation ")?;
            Some(Self {
                node: node.parse().ok()?,
                cluster: cluster.to_owned(),
                lineage: rest.split_once(", lineage ").unwrap_or_default().1.into(),
                groups: BTreeMap::new(),
                was_wiped: text.contains("disk lost"),
            })
        };
        let mut disk = identity().with_context(|| unexpected(first))?;
        let mut snapshots = BTreeMap::new();
        for line in text.lines() {
            let words: Vec<&str> = line.split([' ', ',']).collect();
            let number = |word: &str| word.parse::<u64>().with_context(|| unexpected(line));
            match words[..] {
                ["snapshot", ..] => {
                    for part in words.windows(6) {
                        if let ["group", group, "index", index, "term", term] = *part {
                            snapshots.insert((number(group)?, number(index)?), number(term)?);
                        }
                    }
                }
                [
                    "group",
                    group,
                    "term",
                    _,
                    "vote",
                    _,
                    "snapshot",
                    snapshot,
                    "entries",
                    range,
                    "last",
                    "term",
                    term,
                    ..,
                ] => {
                    let (group, snapshot) = (number(group)?, number(snapshot)?);
                    let last = LogEnd {
                        term: number(term)?,
                        index: number(range.rsplit('=').next().unwrap_or(range))?,
                    };
                    let of_snapshot = LogEnd {
                        term: snapshots.get(&(group, snapshot)).copied().unwrap_or(0),
                        index: snapshot,
                    };
                    let end = last.max(of_snapshot);
                    disk.groups.extend((end.index > 0).then_some((group, end)));
                }
                ["group", _, "term", ..] => bail!(unexpected(line)),
                _ => {}
            }
        }
        Ok(Some(disk).filter(|disk| !disk.groups.is_empty()))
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
    pub(super) disks: Vec<(String, Disk)>,
    /// The nodes whose disks could not be read, with the reasons.
    pub(super) unread: Vec<(String, String)>,
}

impl Survivors {
    /// Reads the disks of hosts, each for at most `limit`. Changes nothing.
    pub(super) async fn read(operator: &Operator<'_>, hosts: &[&Host], limit: Duration) -> Self {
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

    pub(super) fn disk(&self, node: &str) -> Option<&Disk> {
        let found = self.disks.iter().find(|(name, _)| name == node);
        found.map(|(_, disk)| disk)
    }

    /// The node whose logs are at least as recent as all others. None if there is no such node, or if the
    /// disks have different lineages.
    pub(super) fn best(&self) -> Option<&str> {
        let has_all = |disk: &Disk| {
            let mut others = self.disks.iter().map(|(_, other)| other);
            others.all(|other| other.lineage == disk.lineage && other.lead_over(disk).is_none())
        };
        let complete = self.disks.iter().filter(|(_, disk)| has_all(disk));
        let (name, _) = complete.min_by_key(|(_, disk)| disk.was_wiped)?;
        Some(name)
    }

    /// Describes each node that has entries which `node` lacks.
    pub(super) fn ahead_of(&self, node: &str, own: &Disk) -> Vec<String> {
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
    pub(super) fn not_compared(&self, own: &Disk) -> Vec<(String, String)> {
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
        let call = Call::new([&program, "inspect", &data]).limit(limit);
        let output = session.attempt(call).await?;
        if output.code == Some(0) {
            let disk = Disk::parse(&output.stdout)?;
            let node = disk.as_ref().map_or(host.id, |disk| disk.node);
            ensure!(node == host.id, "its data belongs to node {node}");
            return Ok(disk);
        }
        let damaged = output.stdout.lines().find(|line| line.contains("DAMAGED"));
        damaged.unwrap_or(output.stderr.trim()).clone_into(&mut why);
    }
    bail!("its data cannot be read: {why}")
}

#[cfg(test)]
mod tests {
    use rand::rngs::StdRng;
    use rand::{RngExt as _, SeedableRng as _};

    use super::*;

    /// The output of `inspect` for logs that end at these terms and indexes.
    fn text(lineage: &str, ends: &[(u64, u64)]) -> String {
        let mut lines = vec![format!(
            "node 2 of cluster \"ordeal\", incarnation 00000000000000aa, lineage {lineage}"
        )];
        lines.extend(ends.iter().enumerate().map(|(group, (term, index))| {
            format!(
                "group {group} term 9 vote none snapshot 0 entries 1..={index} last term {term}"
            )
        }));
        lines.join("\n")
    }

    fn survivors(logs: &[(&str, &[(u64, u64)])]) -> Survivors {
        let disks = logs.iter().enumerate().map(|(at, (lineage, ends))| {
            let disk = Disk::parse(&text(lineage, ends)).unwrap().unwrap();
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
    fn a_log_without_entries_ends_with_its_snapshot() {
        let text = text("0", &[])
            + "\nsnapshot /a b/0-70.snap group 0 index 70 term 4, checksums valid, voters {1}\n\
               group 0 term 9 vote 1 snapshot 70 entries 0..=0 last term 0, disk lost: no vote";
        let disk = Disk::parse(&text).unwrap().unwrap();
        assert_eq!(disk.end(0), LogEnd { term: 4, index: 70 });
        assert!(disk.was_wiped);
        assert_eq!(Disk::parse("no identity: it is new").unwrap(), None);
        assert!(Disk::parse("usage: etcd").is_err());
    }

    #[test]
    fn random_logs_are_read_back_and_cut_lines_never_add_entries() {
        let seed = std::env::var("ORDEAL_SEED").map_or(1, |it| it.parse().unwrap());
        let mut random = StdRng::seed_from_u64(seed);
        for _ in 0..500 {
            let mut number = || random.random_range(1..1000);
            let ends: Vec<(u64, u64)> = (0..=number() % 4).map(|_| (number(), number())).collect();
            let text = text("0", &ends);
            let disk = Disk::parse(&text).unwrap().unwrap();
            let read = disk.groups.values().map(|end| (end.term, end.index));
            assert_eq!(read.collect::<Vec<_>>(), ends, "ORDEAL_SEED={seed}");
            if let Ok(Some(cut)) = Disk::parse(&text[..random.random_range(0..text.len())]) {
                assert_eq!(cut.lead_over(&disk), None, "ORDEAL_SEED={seed}");
            }
        }
    }
}
