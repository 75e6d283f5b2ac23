//! Decides whether a cluster is healthy, and says which evidence is missing.

mod certificates;
mod configuration;
mod protection;
mod replicas;

use ordeal_system::{Configuration, quorum};
use serde::Serialize;

use super::Operator;
use super::identity::clusters::Origin;
use super::plan::{Commit, Snapshot};

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum HealthState {
    #[default]
    Healthy,
    /// The cluster works, with problems.
    Degraded,
    /// It takes no writes, or its nodes disagree about the data.
    Critical,
}

#[derive(Debug, Default, Serialize)]
pub struct Health {
    pub state: HealthState,
    pub problems: Vec<String>,
    /// What could not be checked, and why.
    pub unchecked: Vec<String>,
}

impl Health {
    fn report(&mut self, state: HealthState, problem: String) {
        self.state = self.state.max(state);
        self.problems.push(problem);
    }

    fn merge(&mut self, other: Health) {
        self.state = self.state.max(other.state);
        self.problems.extend(other.problems);
        self.unchecked.extend(other.unchecked);
    }

    /// Judges the members. The snapshot's advice describes the problems of single nodes.
    pub(super) fn of_members(seen: &Snapshot) -> Self {
        use HealthState::{Critical, Degraded};
        let mut health = Self::default();
        let (Some(now), Some(weakest)) = (&seen.members, seen.weakest_group()) else {
            health.report(Critical, seen.why_no_members());
            return health;
        };
        let leader = seen
            .leader
            .as_ref()
            .filter(|it| now.reachable.contains(*it));
        if weakest.is_read_only() {
            health.report(Critical, format!("writes fail: {}", weakest.votes()));
        } else if !weakest.has_quorum() {
            health.report(Critical, format!("no quorum: {}", weakest.votes()));
        } else if seen.system.has_leader && leader.is_none() {
            health.report(Critical, "there is no leader".into());
        } else if leader.is_some_and(|it| now.unwritable.contains_key(it)) {
            health.report(Critical, "the leader cannot write".into());
        } else if let Commit::Failed(why) = &seen.commit {
            health.report(Critical, format!("writes fail: {why}"));
        } else if weakest.voters != now.voters {
            health.report(
                Degraded,
                format!("one group has only the {weakest}; `ordeal members set` gives all groups the same voters"),
            );
        } else if seen
            .other_groups
            .iter()
            .any(|group| group.voters != now.voters)
        {
            health.report(
                Degraded,
                "the groups have different voters; `ordeal members set` gives all the same".into(),
            );
        }
        for node in seen
            .nodes(|node, _| seen.is_member(node))
            .iter()
            .chain(unknown(seen, now))
        {
            if !now.reachable.contains(node) && !now.foreign_nodes.contains(node) {
                health.report(Degraded, format!("{node} does not respond"));
            }
        }
        let candidates = &now.voters - &now.never_leading;
        if candidates.len() + quorum(now.voters.len()) <= now.voters.len() {
            let never = ordeal_control::names::join(&(&now.voters - &candidates), ", ");
            health.report(
                Degraded,
                format!("too few voters may lead: `--priority never` is set on {never}"),
            );
        }
        let is_split = |node: &String| {
            !matches!(seen.host(node).origin, Origin::Neighbour | Origin::Removed)
                || now.contains(node)
        };
        let has_moved = seen
            .hosts
            .iter()
            .any(|(node, host)| host.has_moved && now.contains(node));
        let weaknesses =
            now.wiped.len() + now.unready.len() + now.unwritable.len() + now.cut_links.len();
        let is_unsettled = !now.stalled.is_empty() || now.is_uncommitted || now.changing;
        if now.foreign_nodes.iter().any(is_split) {
            health.state = Critical;
        } else if has_moved || is_unsettled || weaknesses > 0 {
            health.state = health.state.max(Degraded);
        }
        health
    }
}

/// The members that have appeared since the command began.
fn unknown<'a>(seen: &Snapshot, now: &'a Configuration) -> Vec<&'a String> {
    let members = now.voters.iter().chain(&now.learners);
    members
        .filter(|node| !seen.hosts.contains_key(*node))
        .collect()
}

impl Operator<'_> {
    /// Adds the proof by commit to the snapshot, and judges the cluster. `advise` names the remedies for the members.
    pub async fn health(
        &self,
        seen: &mut Snapshot,
        advise: impl AsyncFnOnce(&Snapshot, HealthState) -> Vec<String>,
    ) -> anyhow::Result<Health> {
        let nodes = if seen.system.has_members {
            seen.nodes(|node, host| seen.is_member(node) && host.responds && !host.is_foreign)
        } else {
            seen.started()
        };
        // These come first, because the replicas apply the entry of the proof at different moments.
        let (replicas, mut certificates, configuration) = tokio::join!(
            self.compare_replicas(&nodes),
            self.check_certificates(seen, &nodes),
            self.check_configuration(seen)
        );
        let mut health = if seen.system.has_members {
            Box::pin(self.add_proof(seen)).await;
            Health {
                unchecked: self.missing_evidence(seen),
                ..Health::of_members(seen)
            }
        } else {
            self.readiness(seen).await?
        };
        health.merge(replicas);
        // The remedies for the rest restart nodes, which is refused until the members work.
        if seen.system.has_members {
            health.problems.extend(advise(seen, health.state).await);
        }
        certificates.merge(self.check_protection(seen));
        let needs_restart = certificates.state.max(configuration.state) > HealthState::Healthy;
        health.merge(certificates);
        health.merge(configuration);
        if needs_restart && seen.members.iter().any(|now| now.voters.len() < 3) {
            let hint = "with fewer than three voters, a restart interrupts writes: add voters first, or use --force";
            health.problems.push(hint.into());
        }
        Ok(health)
    }

    /// The health of a system that does not describe its members.
    async fn readiness(&self, seen: &Snapshot) -> anyhow::Result<Health> {
        let hosts = seen.started();
        anyhow::ensure!(
            !hosts.is_empty(),
            "{} was never started on this cluster; run `ordeal cluster deploy`",
            seen.system.name
        );
        let unready = self.unready(&hosts.iter().cloned().collect()).await;
        let state = if unready.len() < hosts.len() {
            HealthState::Degraded
        } else {
            HealthState::Critical
        };
        let mut health = Health::default();
        for node in unready {
            health.report(state, format!("{node} is not ready"));
        }
        health
            .unchecked
            .push("the quorum, links and disks: the system file has no `members`".into());
        Ok(health)
    }

    fn missing_evidence(&self, seen: &Snapshot) -> Vec<String> {
        let definition = &self.system.definition;
        let links = match definition.messages {
            Some(_) => "this needs SSH, an open port for peers, and at most 15 members",
            None => "the system file has no `messages.ports`",
        };
        let alarms = match definition.health.as_ref().and_then(|it| it.alarms.as_ref()) {
            Some(_) => "the request for them failed",
            None => "the system file has no `health.alarms`",
        };
        let writes = if !seen.system.proves_commits {
            seen.system.why_unproven()
        } else if self.proves_storage() {
            "no entry was committed, or no member has reported its log".into()
        } else {
            "the system file has no `health.stored`".into()
        };
        let gaps = [
            (
                "writes",
                seen.nodes(|_, host| !host.has_checked_storage),
                &*writes,
            ),
            (
                "disks",
                seen.nodes(|_, host| !host.presence.has_ssh()),
                "this needs SSH",
            ),
            (
                "links",
                seen.nodes(|_, host| !host.has_checked_links),
                links,
            ),
            (
                "alarms",
                seen.nodes(|_, host| !host.has_checked_alarms),
                alarms,
            ),
        ];
        let gaps = gaps.into_iter().filter_map(|(what, mut nodes, why)| {
            nodes.retain(|node| seen.votes(node));
            (!nodes.is_empty()).then(|| format!("the {what} of {}: {why}", nodes.join(", ")))
        });
        gaps.collect()
    }
}
