//! Waits for the members to come back after the final heal, while the clients keep working.
//!
//! The system has the time that its file states in `ready.within`. Slow is not dead: the wait goes on while
//! a daemon works, and a machine that starves it leaves the verdict unknown. Answering Ordeal is no work, so the clients
//! and the probes pause to find that out. Once all members serve, they must [`catch_up`].
//! [`checks::recovery`](super::checks::recovery) judges what was seen.

mod catch_up;
mod conclusion;
mod member;
mod pace;
mod roster;
mod snapshots;

use std::sync::Arc;
use std::time::{Duration, Instant};

use futures::future::join_all;
use ordeal_playbook::Tolerance;
use ordeal_store::verdict::{Behaviour, FaultRecord, excuses};
use ordeal_system::{Configuration, Members, Node};

use super::checks::recovery::{Observed, Problem};
use super::recorder::Recorder;
use super::tally::Unserved;
use super::{Deployed, RunContext};
use crate::clients::pauses::Silencer;
use crate::monitors::own_waits::{OwnWaits, THREADS};
use member::{Duty, Member, State};
pub(super) use roster::members;

/// Clients get at least this long to be served again, since they need time to reconnect.
const SERVICE_TIME_MIN: Duration = Duration::from_secs(10);

/// A daemon that works gets this many times the stated time.
const WORKING_TIMES: u32 = 2;

/// One that its machine holds up gets three times the stated time more, but at least and at most this.
const EXTENSION: (Duration, Duration) = (Duration::from_secs(30), Duration::from_secs(180));

/// A busy machine is no excuse for a daemon that has had this many times the stated time without any wait.
/// The margin is for the waits of its peers.
const UNHINDERED_TIMES: u32 = 2;

/// A daemon that has done nothing for this long is not coming back.
const IDLE_MAX: Duration = Duration::from_secs(5);

/// While nobody asks it, a daemon gets this long to finish the earlier requests, and then this long to show work of its own.
const SETTLING: Duration = Duration::from_secs(1);
const LISTENING: Duration = Duration::from_secs(3);

/// The pause between two looks is an eighth of the time so far, but at least and at most this.
const PAUSE: (Duration, Duration) = (Duration::from_millis(50), Duration::from_secs(1));

/// The most members that are sampled for a failure of the whole cluster, and whose logs are read.
const MEMBERS_SAMPLED_MAX: usize = 7;

pub(super) struct Recovery<'a> {
    context: &'a RunContext<'a>,
    deployed: &'a Deployed,
    recorder: &'a Recorder,
    members: Vec<Member<'a>>,
    /// Whom to ask, if the members may have changed.
    changing: Option<Arc<Members>>,
    /// True once the system has said who the members are.
    has_answered: bool,
    healed: Instant,
    /// What the wait follows, for messages.
    occasion: &'static str,
    /// The time that the system file states.
    stated: Duration,
    /// The last thing that did not work after the stated time.
    late: Option<Problem>,
    /// The time for which the harness itself did not get to run.
    lag: Duration,
    /// As they were when the first operation had timed out.
    own_waits: Option<OwnWaits>,
    /// The time for which the clients were paused, to see if the daemons work without them.
    silence: Option<Duration>,
}

impl<'a> Recovery<'a> {
    /// Begins at the final heal, and starts the daemons that have exited.
    pub(super) async fn begin(
        (context, deployed, recorder): (&'a RunContext<'a>, &'a Deployed, &'a Recorder),
        configuration: Option<&Configuration>,
        changing: Option<Arc<Members>>,
        faults: &[FaultRecord],
    ) -> Recovery<'a> {
        let (system, mut faults) = (&context.plan.system, faults.to_vec());
        excuses::settle(&mut faults, &[]);
        let (current, now_ns) = (
            members(&system.nodes, configuration, &faults),
            recorder.now_ns(),
        );
        let mut members = Vec::new();
        for (index, node) in system.nodes.iter().enumerate() {
            let excuse = excuses::find(&faults, Behaviour::StayDown, &node.name, (now_ns, now_ns));
            let duty =
                if excuse.is_some_and(|(_, verdict)| verdict == ordeal_checker::Verdict::Valid) {
                    Duty::Excused
                } else if configuration.is_some_and(|it| it.learners.contains(&node.name)) {
                    Duty::Run
                } else {
                    Duty::Serve
                };
            let is_member = current.iter().any(|it| it.name == node.name);
            members.extend(is_member.then(|| Member::new(node, index, duty)));
        }
        let times = current
            .iter()
            .map(|node| deployed.probes.time_to_be_ready(node));
        let mut recovery = Recovery {
            context,
            deployed,
            recorder,
            members,
            changing,
            has_answered: configuration.is_some(),
            healed: Instant::now(),
            occasion: if faults.iter().any(FaultRecord::has_struck) {
                "the faults"
            } else {
                "the planned end of the run"
            },
            stated: times.max().unwrap_or_default(),
            late: None,
            lag: Duration::ZERO,
            own_waits: None,
            silence: None,
        };
        if recovery.may_start() {
            join_all(
                recovery
                    .members
                    .iter_mut()
                    .map(|it| it.supervise(deployed, true)),
            )
            .await;
        }
        recovery.healed = Instant::now();
        deployed.tally.healed(recorder.now_ns());
        recovery.exempt();
        recovery
    }

    /// Tells the tally which nodes need not serve in this recovery.
    fn exempt(&self) {
        let (system, tally) = (&self.context.plan.system, &self.deployed.tally);
        for (index, node) in system.nodes.iter().enumerate() {
            let member = self.members.iter().find(|it| it.index == index);
            if member.is_none() || !system.serves_clients(node) {
                tally.exclude_from_recovery(index);
            }
            if member.is_none_or(|it| it.duty != Duty::Serve) {
                tally.exempt_from_service(index);
            }
        }
    }

    /// Just after a crash, no node may be able to say who the members are.
    async fn ask_members(&mut self) {
        if !self.has_answered
            && let Some(members) = &self.changing
            && let Some(now) = members.configuration().await
        {
            self.has_answered = true;
            self.members.retain(|it| now.contains(&it.node.name));
            for member in &mut self.members {
                if member.duty == Duty::Serve && now.learners.contains(&member.node.name) {
                    member.duty = Duty::Run;
                }
            }
            self.exempt();
        }
    }

    /// Asks for the members again. Returns them if a node owes more than was asked of it. Fails if an earlier
    /// answer has spared a node, and the system does not confirm that.
    pub(super) async fn corrected_members(&self) -> Result<Option<Configuration>, Problem> {
        let Some(members) = &self.changing else {
            return Ok(None);
        };
        let nodes = self.context.plan.system.nodes.iter();
        let names = nodes.map(|it| it.name.as_str());
        let spared: Vec<_> = names.filter(|it| self.is_spared(it)).collect();
        let deadline = Instant::now() + self.service_time();
        while Instant::now() < deadline && !self.context.ending.is_requested() {
            let now = members.configuration().await;
            if now.is_some() || spared.is_empty() || !self.has_answered {
                return Ok(now.filter(|it| self.has_overlooked(it)));
            }
            self.context.ending.sleep(PAUSE.1).await;
        }
        Err(Problem {
            description: format!(
                "the system's list of voters lacked {} after {}",
                spared.join(", "),
                self.occasion
            ),
            doubt: Some("that list may be stale, and `members.view` no longer answers".into()),
            time_ns: self.recorder.now_ns(),
            ..Problem::default()
        })
    }

    fn duty(&self, node: &str) -> Option<Duty> {
        let member = self.members.iter().find(|it| it.node.name == node);
        member.map(|it| it.duty)
    }

    /// True if the node need not serve because it is no voter.
    fn is_spared(&self, node: &str) -> bool {
        matches!(self.duty(node), None | Some(Duty::Run))
    }

    /// True if it has asked less of a node than these members owe.
    fn has_overlooked(&self, now: &Configuration) -> bool {
        now.voters.iter().any(|it| self.is_spared(it))
            || now.learners.iter().any(|it| self.duty(it).is_none())
    }

    /// An operator may want a node to stay down.
    fn may_start(&self) -> bool {
        !self.context.has_operator_actions() && !self.context.is_taken_over()
    }

    /// Stops waiting for the nodes that have left the cluster since the final heal.
    pub(super) fn keep(&mut self, members: &[&Node]) {
        self.members
            .retain(|member| members.iter().any(|it| it.name == member.node.name));
        self.exempt();
    }

    /// A client that still calls a node completes an operation within this time.
    fn window(&self) -> Duration {
        let timeout = self.context.plan.system.definition.client.timeout.0;
        2 * timeout.max(Duration::from_millis(1500)) + self.silence.unwrap_or_default()
    }

    fn unserved(&self) -> Vec<Unserved> {
        let (now_ns, window) = (self.recorder.now_ns(), self.window());
        self.deployed
            .tally
            .read(|counts| counts.service().unserved(now_ns, window))
    }

    /// Waits until all members serve, or cannot be expected to any more. None if the run ends early.
    pub(super) async fn wait(
        &mut self,
        clients: &Silencer,
        clients_work: impl Fn() -> bool,
    ) -> Option<Observed> {
        let (mut is_shown, began) = (false, Instant::now());
        loop {
            if self.context.ending.is_requested() {
                return None;
            }
            self.ask_members().await;
            self.look().await;
            let unserved = self.unserved();
            let is_back = unserved.is_empty() && self.members.iter().all(Member::is_settled);
            if is_back && !(clients_work() && self.awaits_writes(began.elapsed())) {
                return Some(self.conclude(&[]).await);
            }
            if !is_back {
                if !std::mem::replace(&mut is_shown, true) {
                    self.context.progress.phase("recover");
                }
                self.sample(&unserved).await;
                self.note_lateness(&unserved);
                if self.is_hopeless(&unserved) || self.works_only_for_us(&unserved, clients).await {
                    return Some(self.conclude(&unserved).await);
                } else if self.is_too_dear() {
                    let mut observed = self.conclude(&unserved).await;
                    doubt_for_haste(&mut observed.problems);
                    return Some(observed);
                }
            }
            self.pause(began).await;
        }
    }

    /// Sleeps between two looks of a wait, and notes if the harness wakes up late.
    async fn pause(&mut self, began: Instant) {
        let pause = (began.elapsed() / 8).clamp(PAUSE.0, PAUSE.1);
        let asleep = Instant::now();
        self.context.ending.sleep(pause).await;
        self.lag += asleep.elapsed().saturating_sub(pause);
    }

    /// True if the wait only goes on because daemons show signs of work, and these stop when Ordeal stops asking. A server
    /// spends time on each request that it fails, and may log it. This is tried once.
    async fn works_only_for_us(&mut self, unserved: &[Unserved], clients: &Silencer) -> bool {
        if self.silence.is_some()
            || !self.is_overdue(unserved)
            || self.sampled(unserved).any(|it| self.is_starting(it))
        {
            return false;
        }

        let began = Instant::now();
        let _silence = clients.silence().await;
        self.context.ending.sleep(SETTLING).await;
        self.sample_now(unserved).await;
        let listening = Instant::now();
        self.context.ending.sleep(LISTENING).await;
        self.sample_now(unserved).await;
        self.silence = Some(began.elapsed());

        // A member may have become ready meanwhile.
        let unready = self.members.iter().filter(|it| !it.is_ready()).count();
        self.look().await;
        !self.context.ending.is_requested()
            && self.members.iter().filter(|it| !it.is_ready()).count() >= unready
            && !self
                .sampled(unserved)
                .any(|it| it.pace.has_worked_since(listening))
    }

    async fn sample_now(&mut self, unserved: &[Unserved]) {
        let pending = self
            .members
            .iter_mut()
            .filter(|it| is_pending(it, unserved));
        join_all(
            pending
                .take(MEMBERS_SAMPLED_MAX)
                .map(|it| it.sample_now(self.deployed)),
        )
        .await;
    }

    /// True if more time may show whether some node takes writes.
    fn awaits_writes(&self, waited: Duration) -> bool {
        let window = self.window();
        self.deployed.tally.read(|counts| {
            (waited < window && counts.service().awaits_write_on_a_node(window))
                || (waited < SERVICE_TIME_MIN && counts.service().awaits_any_write())
        })
    }

    async fn look(&mut self) {
        let (deployed, may_start, unserved) = (self.deployed, self.may_start(), self.unserved());
        let looks = self.members.iter_mut().filter_map(|member| {
            let is_suspect = unserved.iter().any(|it| it.node == Some(member.index));
            (is_suspect || !member.is_settled())
                .then(|| member.look(deployed, is_suspect, may_start))
        });
        join_all(looks).await;
    }

    async fn sample(&mut self, unserved: &[Unserved]) {
        if unserved.iter().any(|it| it.has_timed_out) {
            self.own_waits
                .get_or_insert_with(|| OwnWaits::read(THREADS));
        }
        let pending = self
            .members
            .iter_mut()
            .filter(|it| is_pending(it, unserved));
        join_all(
            pending
                .take(MEMBERS_SAMPLED_MAX)
                .map(|it| it.sample(self.deployed)),
        )
        .await;
    }

    fn sampled(&self, unserved: &[Unserved]) -> impl Iterator<Item = &Member<'a>> {
        self.members
            .iter()
            .filter(|it| is_pending(it, unserved))
            .take(MEMBERS_SAMPLED_MAX)
    }

    fn service_time(&self) -> Duration {
        self.stated.max(SERVICE_TIME_MIN)
    }

    fn note_lateness(&mut self, unserved: &[Unserved]) {
        let elapsed = self.healed.elapsed();
        let is_unready = |it: &&Member<'_>| it.duty != Duty::Excused && !it.is_ready();
        let unready = self
            .members
            .iter()
            .find(is_unready)
            .filter(|_| elapsed > self.stated);
        let overdue_ns = elapsed.saturating_sub(self.service_time()).as_nanos() as u64;
        let failing = unserved
            .iter()
            .find(|it| overdue_ns > 0 && it.last_ns + overdue_ns > self.recorder.now_ns());
        let node = match (unready, failing) {
            (Some(member), _) => Some(member.node.name.clone()),
            (None, Some(failing)) => self.name_of(failing),
            (None, None) => return,
        };
        let (name, seconds) = (
            node.as_deref().unwrap_or("the cluster"),
            elapsed.as_secs_f64(),
        );
        self.late = Some(Problem {
            description: format!(
                "{name} needed more than {seconds:.0} s to recover, and {}",
                self.limit()
            ),
            doubt: Some("it did recover; increase that time if the system may take so long".into()),
            time_ns: self.recorder.now_ns(),
            node,
            ..Problem::default()
        });
    }

    fn limit(&self) -> String {
        format!("`ready.within` allows {} s", self.stated.as_secs_f64())
    }

    fn name_of(&self, unserved: &Unserved) -> Option<String> {
        unserved
            .node
            .map(|at| self.context.plan.system.nodes[at].name.clone())
    }

    /// True if a search has better uses for its time. The system always gets what its file states.
    fn is_too_dear(&self) -> bool {
        let limit = self
            .context
            .plan
            .deadline
            .as_ref()
            .map(|it| it.recovery_max);
        limit.is_some_and(|it| self.healed.elapsed() > it.max(self.service_time() + IDLE_MAX))
    }

    /// The longest wait for daemons that work.
    fn time_max(&self) -> Duration {
        if self.members.iter().any(|it| it.pace.is_starved()) || self.is_harness_starved() {
            self.service_time() + (3 * self.stated).clamp(EXTENSION.0, EXTENSION.1)
        } else {
            WORKING_TIMES * self.service_time()
        }
    }

    fn is_hopeless(&self, unserved: &[Unserved]) -> bool {
        let elapsed = self.healed.elapsed();
        let is_waived = self.context.plan.loaded.playbook.expect.unrecovered == Tolerance::Allowed;
        let is_repeated = self.deployed.awaited.has_shown()
            && self.members.iter().any(Member::has_failed_enough_starts);
        if is_repeated || elapsed >= self.time_max() || (is_waived && elapsed >= self.stated) {
            return true;
        }

        let may_come_back = |member: &Member<'_>| {
            self.is_starting(member)
                || (self.is_awaited(member) && member.pace.may_be_working(IDLE_MAX))
        };
        self.is_overdue(unserved) && !self.sampled(unserved).any(may_come_back)
    }

    /// True if the system has had the time that its file states, and all failures are proven.
    fn is_overdue(&self, unserved: &[Unserved]) -> bool {
        let elapsed = self.healed.elapsed();
        // The clients of a node that is not ready fail anyway.
        let is_unready = |at: usize| {
            self.members
                .iter()
                .any(|it| it.index == at && !it.is_ready())
        };
        let mut failing = unserved
            .iter()
            .filter(|it| !it.node.is_some_and(is_unready));
        elapsed >= self.stated && failing.all(|it| it.is_proven && elapsed >= self.service_time())
    }

    /// False if a member need not come back, or if no further time can help it.
    fn is_awaited(&self, member: &Member<'_>) -> bool {
        match member.state {
            Some(State::Unreachable(_)) => false,
            Some(State::Exited) if !self.may_start() => false,
            _ => member.duty != Duty::Excused && !member.keeps_exiting(),
        }
    }

    /// True if a member is about to be started again, or has just been.
    fn is_starting(&self, member: &Member<'_>) -> bool {
        self.is_awaited(member)
            && (matches!(member.state, None | Some(State::Exited)) || member.is_on_probation())
    }

    /// True if each daemon that its machine has slowed down has had enough time nevertheless.
    fn has_had_its_time(&self) -> bool {
        let enough = UNHINDERED_TIMES * self.service_time() + self.lag;
        let mut starved = self.members.iter().filter(|it| it.pace.is_starved());
        self.healed.elapsed() >= enough && starved.all(|it| it.pace.unhindered() >= enough)
    }
}

/// A search has ended the wait before these problems were proven.
fn doubt_for_haste(problems: &mut [Problem]) {
    for problem in problems {
        problem.doubt = Some("the search did not wait for longer; a replay does".into());
    }
}

/// True if a member is not back, or may be the reason why operations fail.
fn is_pending(member: &Member<'_>, unserved: &[Unserved]) -> bool {
    !member.is_settled()
        || unserved
            .iter()
            .any(|it| it.node.is_none_or(|at| at == member.index))
}
