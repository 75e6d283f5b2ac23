//! Every member catches up: while the clients are silent, all members of a group reach one position in its log.
//!
//! A follower that lags harms no client, so no workload sees it. But the cluster then survives one failure fewer than its
//! operator thinks. Further requests or a restart can free such a member, which is why this comes before both.
//!
//! The members have `ready.within` from the heal. One that still advances at the end of that time is slow. One that does not is
//! stuck, and so is one that keeps installing snapshots although nothing is written.

use std::time::{Duration, Instant};

use futures::future::join_all;
use ordeal_control::names;
use ordeal_system::Node;

use super::member::Duty;
use super::snapshots::{Installations, Repetition};
use super::{MEMBERS_SAMPLED_MAX, PAUSE, Recovery};
use crate::checks::crashes::LOG_LINES_SHOWN;
use crate::checks::recovery::{Ailment, Caveat, Observed, Problem};
use crate::checks::replicas;

/// A member is only stuck once it has stood still for this long, however much time it has had since the heal.
const STANDSTILL_MIN: Duration = Duration::from_secs(10);

/// A member that does not report its state is asked this often. The comparison of the replicas tells of one that never does.
const QUESTIONS_MIN: u32 = 3;

/// A member's answer to the probe `state`.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Report {
    position: String,
    hash: String,
}

impl Report {
    /// Positions are texts, such as `41` or `4f2a:41`. Those of one log are ordered by their numbers.
    fn rank(&self) -> Vec<u128> {
        let numbers = self.position.split(|it: char| !it.is_ascii_digit());
        numbers.flat_map(str::parse).collect()
    }

    /// A position can change without a write, such as by an election. A member with the same data lacks nothing.
    fn is_level_with(&self, other: &Report) -> bool {
        self.position == other.position || self.hash == other.hash
    }
}

/// What one member has done since the clients fell silent.
struct Replica<'a> {
    node: &'a Node,
    report: Option<Report>,
    /// When its position last changed, or was first reported.
    moved: Instant,
    is_level: bool,
    /// True once it has been level with the foremost of all members. That one may move on by itself, such as when a lease
    /// expires.
    has_caught_up: bool,
    installations: Installations,
}

impl<'a> Replica<'a> {
    fn new(node: &'a Node, installations: Installations) -> Self {
        Replica {
            node,
            report: None,
            moved: Instant::now(),
            is_level: false,
            has_caught_up: false,
            installations,
        }
    }

    fn note(&mut self, report: Report, now: Instant) {
        // A system file puts the node's name into a position that must not be compared.
        let mut words = report.position.split([' ', ':']);
        if words.any(|word| word == self.node.name) {
            self.report = None;
            return;
        }

        if self
            .report
            .as_ref()
            .is_none_or(|it| it.position != report.position)
        {
            self.moved = now;
            self.installations.forget();
        }
        self.report = Some(report);
    }

    fn is_behind(&self) -> bool {
        self.report.is_some() && !self.is_level && !self.has_caught_up
    }
}

/// Members that must have the same data.
struct Peers<'a>(Vec<Replica<'a>>);

impl Peers<'_> {
    fn foremost(&self) -> Option<&Report> {
        let reports = self.0.iter().filter_map(|replica| replica.report.as_ref());
        reports.max_by_key(|report| report.rank())
    }

    fn compare(&mut self) {
        let Some(foremost) = self.foremost().cloned() else {
            return;
        };

        // The foremost member may be one that has not answered yet.
        let have_all_answered = self.0.iter().all(|replica| replica.report.is_some());
        for replica in &mut self.0 {
            replica.is_level = replica
                .report
                .as_ref()
                .is_some_and(|it| it.is_level_with(&foremost));
            replica.has_caught_up |= replica.is_level && have_all_answered;
        }
    }

    /// Such as `it is at position 80 of the log, and n2, n3 at 131`.
    fn describe(&self, replica: &Replica<'_>) -> String {
        let position =
            |report: Option<&Report>| report.map_or("unknown", |it| &it.position).to_owned();
        let own = position(replica.report.as_ref());
        let foremost = position(self.foremost());
        if own == foremost {
            return format!("it stays at position {own:.200} of the log");
        }

        let ahead = self
            .0
            .iter()
            .filter(|it| position(it.report.as_ref()) == foremost);
        let ahead = names::join(ahead.map(|it| &it.node.name), ", ");
        format!("it is at position {own:.200} of the log, and {ahead} at {foremost:.200}")
    }
}

impl<'a> Recovery<'a> {
    /// Waits until all members have caught up, and a change of members has ended. The clients must be silent. Adds what has not
    /// happened in time to the problems of a recovery.
    pub(crate) async fn catch_up(&mut self, observed: &mut Observed) {
        let mut groups = self.peers().await;
        observed.problems.extend(self.watch(&mut groups).await);
        observed.ended_ns = self.recorder.now_ns();

        let mut replicas = groups.iter().flat_map(|peers| &peers.0);
        if let Some(why) = replicas.find_map(|replica| replica.installations.failure()) {
            observed.gaps.push((
                format!("repeated snapshots may have gone unnoticed: {why}"),
                "",
            ));
        }
    }

    async fn watch(&mut self, groups: &mut [Peers<'a>]) -> Vec<Problem> {
        let began = Instant::now();
        let deadline = (self.healed + self.stated).max(began + STANDSTILL_MIN + PAUSE.1);

        let mut round = 0;
        loop {
            round += 1;
            if self.context.ending.is_requested() {
                return Vec::new();
            }
            join_all(groups.iter_mut().map(|peers| self.ask(peers))).await;
            let is_changing = self.is_changing_members().await;

            let replicas = || groups.iter().flat_map(|peers| &peers.0);
            let is_pending = |replica: &Replica<'_>| {
                replica.is_behind()
                    || replica.installations.may_go_on()
                    || (replica.report.is_none() && round < QUESTIONS_MIN)
            };
            if !is_changing && !replicas().any(is_pending) {
                return Vec::new();
            }

            let is_looping = replicas().any(|it| it.installations.repetition().is_some());
            let is_overdue = Instant::now() >= deadline || self.is_too_dear();
            if is_looping || is_overdue {
                let mut problems = self.problems_of(groups, is_overdue, began).await;
                problems.extend((is_changing && is_overdue).then(|| self.unfinished_change()));
                if Instant::now() < deadline && !is_looping {
                    super::doubt_for_haste(&mut problems);
                }
                return problems;
            }

            if began.elapsed() >= PAUSE.1 {
                self.context.progress.phase("catch up");
                let behind = replicas().filter(|it| it.is_behind());
                let behind: Vec<&str> = behind.map(|it| &*it.node.name).collect();
                self.sample_behind(&behind).await;
            }
            self.pause(began).await;
        }
    }

    /// The members that must catch up, by their groups. Empty if the system file does not say how to ask them.
    async fn peers(&self) -> Vec<Peers<'a>> {
        let system = &self.context.plan.system;
        if system.definition.state.is_none() {
            return Vec::new();
        }

        let members = self
            .members
            .iter()
            .filter(|member| member.duty != Duty::Excused);
        let nodes: Vec<&Node> = members
            .map(|it| it.node)
            .filter(|it| system.serves_clients(it))
            .collect();
        let alike = replicas::alike(system, &self.deployed.probes, &nodes).await;
        let installations = Installations::new(system);
        let replica = |node| Replica::new(node, installations.clone());
        alike
            .into_iter()
            .map(|nodes| Peers(nodes.into_iter().map(replica).collect()))
            .collect()
    }

    async fn ask(&self, peers: &mut Peers<'_>) {
        let questions = peers.0.iter_mut().map(async |replica| {
            if let Some(Ok((position, hash))) = self.deployed.probes.state(replica.node).await {
                replica.note(Report { position, hash }, Instant::now());
            }
            replica
                .installations
                .read(self.deployed, replica.node)
                .await;
        });
        join_all(questions).await;
        peers.compare();
    }

    async fn is_changing_members(&self) -> bool {
        match &self.changing {
            Some(members) => members.configuration().await.is_some_and(|it| it.changing),
            None => false,
        }
    }

    /// Finds out if their machine holds up the members that are behind.
    async fn sample_behind(&mut self, behind: &[&str]) {
        let members = self
            .members
            .iter_mut()
            .filter(|it| behind.contains(&&*it.node.name));
        join_all(
            members
                .take(MEMBERS_SAMPLED_MAX)
                .map(|it| it.sample(self.deployed)),
        )
        .await;
    }

    /// Unless the time `is_over`, a member that is only behind may still catch up.
    async fn problems_of(
        &self,
        groups: &[Peers<'_>],
        is_over: bool,
        began: Instant,
    ) -> Vec<Problem> {
        let mut problems = Vec::new();
        for peers in groups {
            for replica in &peers.0 {
                let state = peers.describe(replica);
                let mut problem = match replica.installations.repetition() {
                    Some(repetition) => Self::endless_snapshots(replica, &state, &repetition),
                    None if is_over && replica.is_behind() => self.lag_of(replica, &state, began),
                    None => continue,
                };
                problem.node = Some(replica.node.name.clone());
                problem.time_ns = self.recorder.now_ns();
                if problem.log.is_empty() {
                    let tail = self
                        .deployed
                        .deployment
                        .log_tail(replica.node, LOG_LINES_SHOWN)
                        .await;
                    problem.log =
                        tail.map_or_else(|error| format!("({error:#})"), |it| it.join("\n"));
                }
                problems.push(problem);
            }
        }
        problems
    }

    fn endless_snapshots(replica: &Replica<'_>, state: &str, repetition: &Repetition) -> Problem {
        Problem {
            description: format!(
                "{} keeps installing snapshots although the clients are silent: {} times in {:.0} s; {state}",
                replica.node.name,
                repetition.count,
                repetition.during.as_secs_f64(),
            ),
            log: repetition.line.clone(),
            ailment: Ailment::SnapshotLoop,
            ..Problem::default()
        }
    }

    fn lag_of(&self, replica: &Replica<'_>, state: &str, began: Instant) -> Problem {
        let name = &replica.node.name;
        let standstill = replica.moved.elapsed();
        let mut description = format!(
            "{name} has not caught up {:.0} s after {}, although the clients have been silent for {:.0} s, and {}: {state}",
            self.healed.elapsed().as_secs_f64(),
            self.occasion,
            began.elapsed().as_secs_f64(),
            self.limit(),
        );

        let doubt = if standstill < STANDSTILL_MIN {
            Some("it still advances; increase that time if the system may take so long".into())
        } else {
            description = format!(
                "{description}; it has not advanced for {:.0} s",
                standstill.as_secs_f64()
            );
            self.is_held_up(name)
                .then(|| Caveat::of_load(&self.describe_load()))
        };
        Problem {
            description,
            doubt,
            ailment: Ailment::Behind,
            ..Problem::default()
        }
    }

    fn is_held_up(&self, node: &str) -> bool {
        let mut members = self.members.iter();
        members.any(|it| it.node.name == node && it.pace.is_starved()) || self.is_harness_starved()
    }

    fn unfinished_change(&self) -> Problem {
        Problem {
            description: format!(
                "a change of members has not ended {:.0} s after {}, and {}",
                self.healed.elapsed().as_secs_f64(),
                self.occasion,
                self.limit()
            ),
            doubt: self
                .is_harness_starved()
                .then(|| Caveat::of_load(&self.describe_load())),
            ailment: Ailment::UnfinishedChange,
            time_ns: self.recorder.now_ns(),
            ..Problem::default()
        }
    }
}
