//! Proof by commit. A node can answer every question while its disk hangs, or while it receives nothing. So
//! Ordeal commits a harmless entry in each group, and counts only the members that store something newer than
//! any member had before. The members themselves are committed if those nodes still report them afterwards.
//!
//! `ordeal-node` is asked through its own API, whichever release has recorded its system file. Other systems need
//! `health.commit` to show that they commit, and `health.stored` to show which members take part.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use futures::future::join_all;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use ordeal_system::{Configuration, Node};

use crate::Operator;
use crate::plan::{Abilities, Commit, Snapshot};
use crate::raft_node::{RaftNode, key_of_each_group};

/// Long enough for an election.
const COMMIT_TIMEOUT: Duration = Duration::from_secs(5);
/// How long a member may take to store an entry that is committed.
const STORE_TIMEOUT: Duration = Duration::from_secs(3);
const RETRY_INTERVAL: Duration = Duration::from_millis(100);
const CONCURRENT_COMMITS: usize = 32;

/// The end of a node's log in one group.
#[derive(Clone, Debug, Default)]
struct Stored {
    /// The term, where the system reports it, and the index.
    position: (u64, u64),
    leads: bool,
    /// The ids of the group's members. None if that is every member.
    members: Option<BTreeSet<u64>>,
}

/// The groups of each node that has answered.
type Logs = BTreeMap<String, Vec<Stored>>;

/// The most recent log of each group before the commit.
#[derive(Debug)]
struct Marks(Vec<Stored>);

impl Marks {
    fn of(logs: &Logs) -> Self {
        let groups = 0..logs.values().map(Vec::len).max().unwrap_or(0);
        let latest = groups.filter_map(|group| {
            let ends = logs.values().filter_map(|log| log.get(group));
            ends.max_by_key(|end| end.position).cloned()
        });
        Self(latest.collect())
    }

    fn groups_of(&self, id: u64) -> impl Iterator<Item = usize> {
        let has = move |mark: &Stored| mark.members.iter().all(|all| all.contains(&id));
        (0..self.0.len()).filter(move |group| has(&self.0[*group]))
    }

    fn is_passed(&self, group: usize, log: &[Stored]) -> bool {
        log.get(group)
            .is_some_and(|end| end.position > self.0[group].position)
    }

    /// True if a node has stored a new entry in each of its groups.
    fn has_stored(&self, node: &Node, logs: &Logs) -> bool {
        let mut groups = self.groups_of(node.id).peekable();
        let log = logs.get(&node.name).filter(|_| groups.peek().is_some());
        log.is_some_and(|log| groups.all(|group| self.is_passed(group, log)))
    }

    /// True if a node lacks an entry that another one has stored. If none has, the cause is unknown.
    fn is_stalled(&self, node: &Node, logs: &Logs) -> bool {
        let own = logs.get(&node.name).map_or(&[][..], Vec::as_slice);
        self.groups_of(node.id).any(|group| {
            !self.is_passed(group, own) && logs.values().any(|log| self.is_passed(group, log))
        })
    }
}

#[derive(Debug)]
struct Proof {
    commit: Result<(), String>,
    marks: Marks,
    /// The logs after the commit.
    logs: Logs,
}

impl Operator<'_> {
    /// Like [`snapshot`](Self::snapshot), with the proof by commit.
    pub(crate) async fn proven_snapshot(&self) -> Snapshot {
        let mut seen = self.snapshot().await;
        Box::pin(self.add_proof(&mut seen)).await;
        seen
    }

    pub(crate) async fn add_proof(&self, seen: &mut Snapshot) {
        let may_commit = seen.has_quorum() && (seen.leader.is_some() || !seen.system.has_leader);
        let (Some(now), Some(members)) = (&seen.members, &self.members) else {
            return;
        };
        if !seen.system.proves_commits || !may_commit {
            return;
        }
        let leader = seen.leader.as_deref();
        if let Some(leader) = leader.filter(|leader| now.cannot_write(leader)) {
            seen.commit = Commit::Failed(format!("the leader {leader} cannot write"));
            return;
        }
        // The others are known not to count.
        let asked = self.nodes(|node| {
            let is_excused = now.cannot_write(node) || now.unready.contains(node);
            seen.is_member(node) && now.reachable.contains(node) && !is_excused
        });
        let Proof {
            commit,
            marks,
            logs,
        } = self.prove(&asked, &asked, leader).await;
        let stalled = asked.iter().filter(|node| marks.is_stalled(node, &logs));
        let stalled = stalled.map(|node| node.name.clone()).collect();
        let mut is_uncommitted = now.is_uncommitted;
        if commit.is_ok() {
            let mut witnesses = asked.clone();
            witnesses.retain(|node| match marks.0[..] {
                [] => leader.is_none_or(|leader| node.name == leader),
                _ => marks.has_stored(node, &logs),
            });
            let later = members
                .according_to(&witnesses, leader, marks.0.len())
                .await;
            let earlier = [now].into_iter().chain(&seen.other_groups);
            is_uncommitted = !earlier.map(roles).eq(later.iter().map(roles));
        }
        for node in asked.iter().filter(|_| !marks.0.is_empty()) {
            seen.hosts
                .entry(node.name.clone())
                .or_default()
                .has_checked_storage = true;
        }
        seen.commit = commit.map_or_else(Commit::Failed, |()| Commit::Proven);
        if let Some(now) = &mut seen.members {
            (now.stalled, now.is_uncommitted) = (stalled, is_uncommitted);
        }
    }

    /// True if the system can show which members store an entry.
    pub(crate) fn proves_storage(&self) -> bool {
        let health = self.system.definition.health.as_ref();
        Abilities::of(&self.system).proves_commits
            && (self.is_raft_node || health.is_some_and(|health| health.stored.is_some()))
    }

    /// Waits until a member stores a new entry. `progress` receives the number of entries that it lacks.
    pub(crate) async fn catch_up(
        &self,
        name: &str,
        within: Duration,
        mut progress: impl FnMut(u64),
    ) -> Result<(), String> {
        let (node, start) = (self.node(self.host(name)), Instant::now());
        loop {
            let seen = self.observe().await;
            if let Some(lag) = seen.lags.get(name) {
                progress(*lag);
            }
            let now = seen.configuration.unwrap_or_default();
            let asked = self.nodes(|other| {
                let responds = other == name || seen.responding.contains(other);
                now.contains(other) && responds && !now.foreign_nodes.contains(other)
            });
            let proof = self.prove(&asked, &[node], seen.leader.as_deref()).await;
            let why = match proof.commit {
                Ok(()) if proof.marks.has_stored(node, &proof.logs) => return Ok(()),
                Ok(()) => format!("it has stored no new entry; run `ordeal cluster logs {name}`"),
                Err(why) => format!("nothing was committed: {why}"),
            };
            if start.elapsed() >= within {
                return Err(format!(
                    "{name} timed out after {within:?} catching up: {why}"
                ));
            }
            tokio::time::sleep(RETRY_INTERVAL).await;
        }
    }

    /// Commits an entry in one group through a node. None if the system file has no request for that.
    pub(crate) async fn commit_through(&self, node: &Node) -> Option<Result<(), String>> {
        self.commit_key(node, &key_of_each_group(1)[0], COMMIT_TIMEOUT)
            .await
    }

    fn nodes(&self, is_wanted: impl Fn(&str) -> bool) -> Vec<&Node> {
        let nodes = self.system.nodes.iter();
        nodes.filter(|node| is_wanted(&node.name)).collect()
    }

    /// Commits an entry in each group of the members `asked`, and gives those in `awaited` time to store it.
    async fn prove(&self, asked: &[&Node], awaited: &[&Node], leader: Option<&str>) -> Proof {
        let mut logs = self.read_logs(asked).await;
        let marks = Marks::of(&logs);
        let mut commit = self
            .commit_groups(asked, &logs, leader, marks.0.len())
            .await;
        let (start, mut missing) = (Instant::now(), asked.to_vec());
        while !marks.0.is_empty() {
            logs.extend(self.read_logs(&missing).await);
            missing.retain(|node| !marks.has_stored(node, &logs));
            let is_waiting = missing
                .iter()
                .any(|node| awaited.iter().any(|it| it.id == node.id));
            if commit.is_err() || !is_waiting || start.elapsed() > STORE_TIMEOUT {
                break;
            }
            tokio::time::sleep((start.elapsed() / 4).min(RETRY_INTERVAL)).await;
        }
        if commit.is_ok() && !marks.0.is_empty() && missing.len() == asked.len() {
            commit = Err("a request was acknowledged, but no member has stored it".into());
        }
        Proof {
            commit,
            marks,
            logs,
        }
    }

    /// Asks each group's leader first, and then the other members in turn.
    async fn commit_groups(
        &self,
        asked: &[&Node],
        logs: &Logs,
        leader: Option<&str>,
        groups: usize,
    ) -> Result<(), String> {
        if asked.is_empty() || groups == 0 && self.is_raft_node {
            return Err("no member reports its log".into());
        }
        let keys = key_of_each_group(groups.max(1)).into_iter().enumerate();
        let commits = stream::iter(keys).map(Ok);
        let committed =
            commits.try_for_each_concurrent(CONCURRENT_COMMITS, async |(group, key)| {
                let mut order = asked.to_vec();
                order.sort_by_key(|node| {
                    let end = logs.get(&node.name).and_then(|log| log.get(group));
                    let led = end.filter(|end| end.leads).map(|end| end.position);
                    std::cmp::Reverse((led, leader == Some(&node.name)))
                });
                self.commit_retrying(&order, &key).await
            });
        committed.await
    }

    async fn commit_retrying(&self, order: &[&Node], key: &str) -> Result<(), String> {
        let (start, mut first_error) = (Instant::now(), None);
        for node in order.iter().cycle() {
            let Some(left) = COMMIT_TIMEOUT.checked_sub(start.elapsed()) else {
                break;
            };
            match self.commit_key(node, key, left).await {
                Some(Ok(())) => return Ok(()),
                Some(Err(why)) => first_error = first_error.or(Some(why)),
                None => break,
            }
            tokio::time::sleep(RETRY_INTERVAL).await;
        }
        Err(first_error.unwrap_or_else(|| "the system file has no `health.commit`".into()))
    }

    async fn commit_key(
        &self,
        node: &Node,
        key: &str,
        limit: Duration,
    ) -> Option<Result<(), String>> {
        if !self.is_raft_node {
            return self.probes.commit(node).await;
        }
        let committed = async { RaftNode::new(&self.system, node)?.commit(key, limit).await };
        Some(committed.await.map_err(|error| format!("{error:#}")))
    }

    /// A node that does not answer is left out, and so it has not stored anything.
    async fn read_logs(&self, nodes: &[&Node]) -> Logs {
        let asking = nodes
            .iter()
            .map(async |node| match self.read_log(node).await {
                Ok(log) => log.map(|log| (node.name.clone(), log)),
                Err(why) => {
                    tracing::debug!("cannot read the position of {}: {why:#}", node.name);
                    None
                }
            });
        join_all(asking).await.into_iter().flatten().collect()
    }

    /// None if the system file has no `health.stored`.
    async fn read_log(&self, node: &Node) -> anyhow::Result<Option<Vec<Stored>>> {
        if !self.is_raft_node {
            let index = self.probes.stored(node).await.transpose();
            return Ok(index.map_err(anyhow::Error::msg)?.map(|index| {
                vec![Stored {
                    position: (0, index),
                    ..Stored::default()
                }]
            }));
        }
        let status = RaftNode::new(&self.system, node)?.status().await?;
        let groups = status.groups.iter().map(|group| Stored {
            position: group.last_synced(),
            leads: group.leader == Some(status.id),
            members: group.members(),
        });
        Ok(Some(groups.collect()))
    }
}

fn roles(members: &Configuration) -> (&BTreeSet<String>, &BTreeSet<String>, bool) {
    (&members.voters, &members.learners, members.changing)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The logs of n1, n2 and n3. The second group lacks n3.
    fn logs(ends: [&[(u64, u64)]; 3]) -> Logs {
        let stored = |(group, position): (usize, &(u64, u64))| Stored {
            position: *position,
            leads: false,
            members: (group == 1).then(|| [1, 2].into()),
        };
        let logs = (1..).zip(ends).filter(|(_, ends)| !ends.is_empty());
        logs.map(|(id, ends)| {
            (
                format!("n{id}"),
                ends.iter().enumerate().map(stored).collect(),
            )
        })
        .collect()
    }

    /// For each node: `+` if it has stored the entry, `-` if it is stalled, and `?` if neither is known.
    fn verdicts(before: [&[(u64, u64)]; 3], after: [&[(u64, u64)]; 3]) -> String {
        let (marks, logs) = (Marks::of(&logs(before)), logs(after));
        let verdict = |id| {
            let node = Node::new(format!("n{id}"), id, "192.0.2.1", false);
            match (
                marks.has_stored(&node, &logs),
                marks.is_stalled(&node, &logs),
            ) {
                (true, false) => '+',
                (false, true) => '-',
                (false, false) => '?',
                (true, true) => '!',
            }
        };
        (1..=3).map(verdict).collect()
    }

    #[test]
    fn only_a_member_that_stores_something_newer_than_all_had_counts() {
        let (old, new): (&[_], &[_]) = (&[(2, 9)], &[(2, 10)]);
        assert_eq!(verdicts([old; 3], [new; 3]), "+++");
        // Its disk hangs, or it gives no answer.
        assert_eq!(verdicts([old; 3], [new, old, &[]]), "+--");
        // It makes progress, but only through older entries.
        assert_eq!(verdicts([old, old, &[(2, 3)]], [new, new, old]), "++-");
        // A former leader has a longer log, which will be overwritten.
        let longer = &[(1, 50)];
        assert_eq!(verdicts([old, old, longer], [new, new, longer]), "++-");
        assert_eq!(verdicts([old; 3], [old; 3]), "???");
    }

    #[test]
    fn a_member_must_store_an_entry_in_each_of_its_groups() {
        let before: [&[_]; 3] = [&[(1, 5), (1, 7)], &[(1, 5), (1, 7)], &[(1, 5), (0, 0)]];
        let after: [&[_]; 3] = [&[(1, 6), (1, 8)], &[(1, 6), (1, 7)], &[(1, 6), (0, 0)]];
        assert_eq!(verdicts(before, after), "+-+");
    }
}
