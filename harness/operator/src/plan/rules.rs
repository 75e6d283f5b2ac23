//! Judges one step, and predicts its effect. What could not be observed counts against the step.

use std::slice;

use ordeal_system::{Change, ChangeStep, Configuration};

use super::requirements::{members, require_daemon, require_host, require_readdress};
use super::snapshot::{Commit, Presence, Snapshot};
use super::step::{Hazard, Refusal, Risk, Step};
use super::{advice, disaster};
use crate::daemons::Verb;
use crate::identity::clusters::Origin;

pub(super) struct Judged<'a> {
    now: &'a Snapshot,
    pub(super) after: Snapshot,
    pub(super) risks: Vec<Risk>,
    pub(super) warnings: Vec<String>,
}

pub(super) fn judge<'a>(now: &'a Snapshot, step: &Step) -> Result<Judged<'a>, Refusal> {
    let mut it = Judged {
        now,
        after: now.clone(),
        risks: Vec::new(),
        warnings: Vec::new(),
    };
    match step {
        Step::Control(verb, nodes) => it.control(*verb, nodes)?,
        Step::Restart(_, node) => it.restart(node)?,
        Step::Wipe(nodes) => it.wipe(nodes, "deleted", now.commit == Commit::Proven)?,
        Step::SetAside(nodes) => {
            it.warnings.push(advice::for_set_aside(now, nodes));
            it.wipe(nodes, "set aside", true)?;
        }
        Step::Found(nodes) => it.found(nodes)?,
        Step::FoundAgain(nodes) => it.found_again(nodes)?,
        Step::Provide(_, nodes) | Step::ReplaceSecret(nodes) => {
            nodes
                .iter()
                .try_for_each(|node| require_daemon(now, node))?;
            it.needs_own(nodes);
        }
        Step::Install(nodes) => it.install(nodes)?,
        Step::Launch(node) => it.launch(node)?,
        Step::Change(step) => it.change(step)?,
        Step::HandOver(node) => it.change(&ChangeStep::request(Change::Transfer, node))?,
        Step::AlignGroups(node) => {
            it.needs_answer(node);
            it.needs_quorum(&[]);
            it.after.other_groups.clear();
        }
        Step::Lead { node, .. } => {
            it.needs_answer(node);
            it.needs_quorum(&[]);
        }
        Step::Relocate(node) => {
            require_readdress(now, node)?;
            it.control(Verb::Kill, slice::from_ref(node))?;
        }
        Step::Readdress(node) => {
            require_readdress(now, node)?;
            it.needs_quorum(&[]);
        }
        Step::Backup { node, .. } => {
            require_daemon(now, node)?;
            if now.host(node).presence != Presence::Running {
                return Err(Refusal::Unavailable(format!(
                    "the daemon on {node} is not running"
                )));
            }
            it.warnings.extend(disaster::backup(now, node)?);
        }
        Step::Restore { node, .. } => {
            require_host(now, node)?;
            it.risks = disaster::restore(now, &step.sets_aside())?;
            it.becomes_cluster(slice::from_ref(node));
        }
        Step::Recover { node, others } => {
            require_daemon(now, node)?;
            it.risks = disaster::recover(now, node, others)?;
            it.becomes_cluster(slice::from_ref(node));
        }
    }
    // The next snapshot has to prove it.
    if now.system.proves_commits && (now.is_confirmed() || !now.has_quorum()) {
        it.after.commit = Commit::Proven;
    }
    // A majority that has just lost its leader, or has just formed, elects one, who commits the members.
    if (now.is_confirmed() || !now.has_quorum()) && !it.after.is_confirmed() {
        it.after.leader = it.after.nodes(|node, _| it.after.votes(node)).pop();
        if let Some(members) = &mut it.after.members {
            members.is_uncommitted = false;
        }
    }
    Ok(it)
}

/// The reasons against taking these nodes out of service.
pub(super) fn risks_of_outage(now: &Snapshot, down: &[String]) -> Vec<Risk> {
    let mut judged = Judged {
        now,
        after: now.clone(),
        risks: Vec::new(),
        warnings: Vec::new(),
    };
    judged.needs_quorum(down);
    judged.risks
}

impl Judged<'_> {
    fn risk(&mut self, hazard: Hazard, text: impl Into<String>) {
        let risk = (hazard, text.into());
        if !self
            .risks
            .iter()
            .any(|it| *it == risk || it.0 == hazard && hazard.is_general())
        {
            self.risks.push(risk);
        }
    }

    /// The cluster must be known to work, also without these nodes.
    fn needs_quorum(&mut self, down: &[String]) {
        let now = self.now;
        self.needs_own(down);
        if !now.system.has_members {
            return self.needs_most_nodes(down);
        }
        let Some(members) = &now.members else {
            return self.risk(
                Hazard::Quorum,
                "no node reports the members, so the quorum may be lost",
            );
        };
        if down.is_empty() && !members.has_quorum() {
            self.risk(
                Hazard::Quorum,
                format!("there is no quorum: {}", members.votes()),
            );
        }
        let left = members.without(down.iter().map(String::as_str));
        self.needs_majorities(&left, &now.other_groups);
        if let (Commit::Failed(why), false) = (&now.commit, now.is_confirmed()) {
            self.risk(
                Hazard::Quorum,
                format!("the cluster commits nothing: {why}"),
            );
        } else if !now.is_confirmed() {
            self.risk(
                Hazard::Quorum,
                "no leader confirms the members, so the quorum may be lost",
            );
        }
        self.needs_lock(members);
    }

    /// The quorum of a system without `members` is unknown. A majority of its nodes stands in for it.
    fn needs_most_nodes(&mut self, down: &[String]) {
        let now = self.now;
        if down.is_empty() {
            return;
        }
        let left = now.running_nodes().without(down.iter().map(String::as_str));
        if now.system.is_sharded {
            let why = format!(
                "a shard may lose its quorum; it is unchecked, because {}",
                now.why_no_members()
            );
            self.risk(Hazard::Quorum, why);
        } else if !left.has_quorum() {
            let why = format!(
                "only {} of {} nodes would keep running, which is no majority; the quorum is unchecked, because {}",
                left.reachable.len(),
                left.voters.len(),
                now.why_no_members()
            );
            self.risk(Hazard::Quorum, why);
        }
    }

    fn needs_majorities(&mut self, first: &Configuration, others: &[Configuration]) {
        for group in [first].into_iter().chain(others) {
            let group = Configuration {
                voters: group.voters.clone(),
                ..first.clone()
            };
            if !group.has_quorum() {
                self.risk(
                    Hazard::Quorum,
                    format!("the quorum would be lost: that leaves {}", group.votes()),
                );
            }
        }
    }

    /// A cluster that Ordeal has not deployed is changed through its API alone.
    fn needs_lock(&mut self, members: &Configuration) {
        if self.now.hosts.values().any(|it| it.presence.is_deployed()) {
            self.needs_most_hosts(members);
        }
    }

    /// Two commands exclude each other only if they lock a common host. So each needs more than half of the
    /// voters, or the half with the lowest id.
    fn needs_most_hosts(&mut self, members: &Configuration) {
        let now = self.now;
        let is_locked = |node: &&String| now.host(node).presence.has_ssh();
        let (locked, all) = (
            members.voters.iter().filter(is_locked).count(),
            members.voters.len(),
        );
        let first = members.voters.iter().min_by_key(|node| now.host(node).id);
        if 2 * locked + usize::from(first.as_ref().is_some_and(is_locked)) <= all {
            self.risk(Hazard::Unlocked, format!(
                "SSH reaches only {locked} of {all} voters, so another operator could act at the same \
                 time (list more of them in the inventory)"
            ));
        }
    }

    fn needs_own(&mut self, nodes: &[String]) {
        for node in nodes {
            let host = self.now.host(node);
            if host.is_foreign && host.origin != Origin::Removed {
                self.risk(Hazard::Split, self.now.about_foreign(node));
            }
        }
    }

    fn needs_answer(&mut self, node: &String) {
        let host = self.now.host(node);
        self.needs_own(slice::from_ref(node));
        let remedy = match host.presence {
            _ if host.responds => return,
            Presence::Paused => format!("run `ordeal cluster resume {node}`"),
            Presence::Stopped if self.now.is_member(node) => {
                format!("run `ordeal cluster start {node}`")
            }
            Presence::Stopped | Presence::Absent => {
                format!("start it with `ordeal cluster deploy --join {node}`")
            }
            _ => "run `ordeal cluster status`".into(),
        };
        self.risk(Hazard::Silent, format!("{node} does not respond; {remedy}"));
        self.after.hosts.entry(node.clone()).or_default().responds = true;
    }

    fn control(&mut self, verb: Verb, nodes: &[String]) -> Result<(), Refusal> {
        let now = self.now;
        nodes
            .iter()
            .try_for_each(|node| require_daemon(now, node))?;
        self.needs_own(nodes);
        let any_runs = nodes
            .iter()
            .any(|node| now.host(node).presence == Presence::Running);
        match verb {
            Verb::Start => self.starts(nodes),
            Verb::Stop | Verb::Kill | Verb::Pause if any_runs => self.needs_quorum(nodes),
            _ => {}
        }
        for node in nodes {
            let presence = match (verb, now.host(node).presence) {
                (Verb::Start, Presence::Stopped) | (Verb::Resume, Presence::Paused) => {
                    Presence::Running
                }
                (Verb::Pause, Presence::Running) => Presence::Paused,
                (Verb::Stop | Verb::Kill, _) => Presence::Stopped,
                _ => continue,
            };
            self.after.set(node, presence);
        }
        Ok(())
    }

    fn restart(&mut self, node: &String) -> Result<(), Refusal> {
        require_daemon(self.now, node)?;
        if self.now.host(node).has_moved {
            return Err(Refusal::Impossible(advice::for_moved(node)));
        }
        self.needs_quorum(slice::from_ref(node));
        self.starts(slice::from_ref(node));
        self.after.set(node, Presence::Running);
        if let (Some(after), Some(may_lead)) = (
            &mut self.after.members,
            self.now.host(node).may_lead_when_configured,
        ) {
            after.never_leading.remove(node);
            after
                .never_leading
                .extend((!may_lead).then(|| node.clone()));
        }
        Ok(())
    }

    /// In most systems, nodes without data start as the founders that they once were, and can form a cluster of their own.
    fn starts(&mut self, nodes: &[String]) {
        let (now, system) = (self.now, &self.now.system);
        let mut starting = nodes.to_vec();
        starting
            .retain(|node| now.lacks_data(node) && now.host(node).presence == Presence::Stopped);
        if starting.is_empty() {
            return;
        }
        if now.has_quorum() {
            for node in starting.iter().filter(|node| !now.host(node).is_auxiliary) {
                if !now.is_member(node) {
                    self.risk(Hazard::Split, format!(
                        "{node} is not a member and has no data, so it may form a second cluster (`ordeal \
                         cluster deploy --join {node}` prepares it for this one)"
                    ));
                } else if system.starts_when_added && !system.notices_wipes {
                    self.risk(Hazard::Data, advice::for_emptied(node));
                }
            }
            return;
        }
        let (empty, others): (Vec<_>, Vec<_>) =
            now.started().into_iter().partition(|it| now.lacks_data(it));
        let fact = format!("there is no data on {}", empty.join(", "));
        if others.is_empty() {
            return self
                .warnings
                .push(format!("{fact}, so the cluster starts empty"));
        }
        let effect = if system.founds_once {
            "no quorum can form there"
        } else {
            "a new, empty cluster may form there"
        };
        let warning = format!(
            "{fact}, so {effect}, without the data on {}; `ordeal cluster status` shows how to keep that data",
            others.join(", ")
        );
        // A member that runs tells the others that they have lost their data.
        let is_guarded = others
            .iter()
            .any(|it| now.may_be_member(it) && now.host(it).presence == Presence::Running)
            && (system.notices_wipes || !system.has_members)
            && starting.iter().all(|node| now.may_be_member(node));
        if !is_guarded && (system.has_members || empty.len() > 1) {
            self.risk(Hazard::Data, warning);
        } else if empty.len() > 1 {
            self.warnings.push(warning);
        }
    }

    /// Empties data folders. Without `is_safe`, even the data of a former member may still be needed.
    fn wipe(&mut self, nodes: &[String], fate: &str, is_safe: bool) -> Result<(), Refusal> {
        let now = self.now;
        nodes
            .iter()
            .try_for_each(|node| require_daemon(now, node))?;
        if !is_safe || !nodes.iter().all(|node| now.is_obsolete(node)) {
            let text = format!("all data on {} will be {fate}", nodes.join(", "));
            self.risk(Hazard::Data, text);
            self.needs_quorum(nodes);
        }
        for node in nodes {
            self.after.empty(node);
        }
        Ok(())
    }

    /// A deployment stops the daemons of its hosts, and takes their data away.
    fn displaces(&mut self, nodes: &[String], join: bool) -> Result<(), Refusal> {
        let now = self.now;
        nodes.iter().try_for_each(|node| require_host(now, node))?;
        let (running, mut with_data): (Vec<_>, Vec<_>) = nodes
            .iter()
            .cloned()
            .partition(|node| now.host(node).presence.is_up());
        with_data.retain(|node| now.host(node).has_data && !(join && now.is_obsolete(node)));
        let fate = if join { "set aside" } else { "deleted" };
        if !with_data.is_empty() {
            // A node that joins must not start on the data of another cluster.
            let advice = if join {
                ""
            } else {
                " (`ordeal cluster start` keeps it in use; `ordeal uninstall` removes what a test has left)"
            };
            self.risk(
                Hazard::Data,
                format!(
                    "the data on {} would be {fate}{advice}",
                    with_data.join(", ")
                ),
            );
        }
        if !running.is_empty() {
            self.risk(Hazard::Data, format!(
                "a daemon is running on {}, and its data would be {fate} (`ordeal cluster upgrade` keeps the data)",
                running.join(", ")
            ));
        }
        for node in nodes {
            self.after.empty(node);
        }
        Ok(())
    }

    fn found(&mut self, nodes: &[String]) -> Result<(), Refusal> {
        self.displaces(nodes, false)?;
        let now = self.now;
        let others = now.nodes(|node, host| {
            // A stopped cluster can be started again, unless this deployment takes most of its data.
            let can_start =
                host.has_data && !host.is_foreign && !now.is_ended_by_deployment_on(nodes);
            let is_there = now.is_member(node)
                || now.may_be_member(node) && (host.presence.is_up() || can_start);
            is_there && now.system.has_members && !nodes.iter().any(|it| it == node)
        });
        if !others.is_empty() {
            self.risk(Hazard::Split, format!(
                "{} would become a cluster of its own, beside that of {} (use --join to add nodes to that one)",
                nodes.join(", "),
                others.join(", ")
            ));
        }
        self.becomes_cluster(nodes);
        Ok(())
    }

    fn found_again(&mut self, nodes: &[String]) -> Result<(), Refusal> {
        self.displaces(nodes, false)?;
        if !nodes.iter().all(|node| self.now.host(node).was_wiped) {
            self.risk(Hazard::Data, format!(
                "the data of {} is gone, so this would found a new, empty cluster (check that the disks are \
                 mounted, or restore a backup)",
                nodes.join(", ")
            ));
        }
        Ok(())
    }

    fn becomes_cluster(&mut self, nodes: &[String]) {
        self.after.members = self.now.system.has_members.then(|| Configuration {
            voters: nodes.iter().cloned().collect(),
            reachable: nodes.iter().cloned().collect(),
            ..Configuration::default()
        });
    }

    fn install(&mut self, nodes: &[String]) -> Result<(), Refusal> {
        self.displaces(nodes, true)?;
        // Only a working cluster knows which ids are free.
        if !nodes.iter().all(|node| self.now.awaits_deployment(node)) {
            self.needs_quorum(nodes);
        }
        let waits = self.now.system.starts_when_added;
        // Only the record on its hosts has the ids of nodes that have not joined.
        if let Some(members) = self.now.members.as_ref().filter(|_| !waits) {
            self.needs_most_hosts(members);
        }
        for node in nodes {
            self.after.set(
                node,
                if waits {
                    Presence::Absent
                } else {
                    Presence::Running
                },
            );
        }
        Ok(())
    }

    fn launch(&mut self, node: &str) -> Result<(), Refusal> {
        require_host(self.now, node)?;
        if self.now.host(node).presence != Presence::Absent || !self.now.is_member(node) {
            return Err(Refusal::Impossible(format!(
                "{node} no longer waits for its first start"
            )));
        }
        self.after.set(node, Presence::Running);
        Ok(())
    }

    fn change(&mut self, step: &ChangeStep) -> Result<(), Refusal> {
        let (now, system) = (self.now, &self.now.system);
        if let ChangeStep::Request { change, .. } = step
            && !system.can(*change)
        {
            let (system, change) = (&system.name, change.name());
            return Err(Refusal::Unsupported(format!(
                "the system `{system}` does not support `{change}`"
            )));
        }
        let (after, _) = members(now)?
            .after(slice::from_ref(step))
            .map_err(Refusal::Impossible)?;
        let (change, target, other) = match step {
            ChangeStep::Request {
                change,
                target,
                other,
            } => (*change, target, other),
            ChangeStep::CatchUp(node) => {
                self.needs_answer(node);
                self.after.members = Some(after);
                return Ok(());
            }
        };
        if let Some(new) = other
            .iter()
            .chain([target])
            .find(|it| !now.hosts.contains_key(*it))
        {
            return Err(Refusal::Impossible(format!(
                "the listed hosts do not know the member {new}; list more hosts, or try again"
            )));
        }
        if after.voters.is_empty() {
            return Err(Refusal::Impossible(format!("{target} is the only voter")));
        }
        let mut groups = now.other_groups.clone();
        for group in &mut groups {
            // A group for which the change makes no sense stays as it is.
            let _ = group.apply(step);
        }
        if now.has_quorum() {
            self.needs_majorities(&after, &groups);
        }
        self.needs_quorum(&[]);
        // The next operator may reach other hosts, and must find the record on one of them.
        if after.has_quorum() {
            self.needs_lock(&after);
        }
        match change {
            Change::Add | Change::AddLearner => self.adds(change, target)?,
            Change::Promote | Change::Replace | Change::Readmit => {
                self.needs_answer(target);
                if after.stalled.contains(target) {
                    self.risk(Hazard::Silent, advice::for_stalled(target));
                }
            }
            Change::Transfer => self.after.leader = Some(target.clone()),
            Change::Demote | Change::Remove => {}
        }
        (self.after.members, self.after.other_groups) = (Some(after), groups);
        let removed = other
            .as_ref()
            .or((change == Change::Remove).then_some(target));
        if let Some(node) =
            removed.filter(|it| system.starts_when_added && now.host(it).presence.is_up())
        {
            self.needs_own(slice::from_ref(node));
            self.after.set(node, Presence::Stopped);
        }
        Ok(())
    }

    fn adds(&mut self, change: Change, node: &String) -> Result<(), Refusal> {
        let (now, system) = (self.now, &self.now.system);
        let (members, name) = (members(now)?, &system.name);
        let down = members.voters.iter().find(|voter| !now.votes(voter));
        if let Some(down) = down.filter(|_| system.adds_only_when_healthy) {
            return Err(Refusal::Impossible(format!(
                "{name} accepts no new member while {down} is down; start it, or run `ordeal members remove {down}`"
            )));
        }
        if change == Change::AddLearner
            && system
                .learners_max
                .is_some_and(|max| members.learners.len() >= max)
        {
            let learners = ordeal_control::names::join(&members.learners, ", ");
            return Err(Refusal::Impossible(format!(
                "{name} accepts no further learner; promote or remove {learners} first"
            )));
        }
        if !system.starts_when_added {
            self.needs_answer(node);
            return Ok(());
        }
        require_host(now, node)?;
        self.after.set(node, Presence::Running);
        Ok(())
    }
}
