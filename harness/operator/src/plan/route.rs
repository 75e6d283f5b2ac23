//! Chooses the steps for a wish. Whether they are safe is for `rules` to say.

use ordeal_system::{Change, ChangeStep, Join};

use super::request::Request;
use super::requirements::members;
use super::rules::judge;
use super::snapshot::{Presence, Snapshot};
use super::step::{Refusal, Renewal, Step, Wish};
use crate::daemons::Verb;
use crate::record::Pending;

pub(super) fn steps(
    now: &Snapshot,
    wish: &Wish,
    warnings: &mut Vec<String>,
) -> Result<Vec<Step>, Refusal> {
    let listed = |mut nodes: Vec<String>, warnings: &mut Vec<String>| {
        let unlisted = nodes.extract_if(.., |node| now.host(node).presence == Presence::Unlisted);
        warnings.extend(
            unlisted.map(|node| format!("{node} is not in the inventory, and was skipped")),
        );
        nodes
    };
    let step = match wish.clone() {
        Wish::Control(verb, named) => {
            let mut nodes = or_members(now, &named)?;
            if named.is_empty() && matches!(verb, Verb::Start | Verb::Resume) {
                nodes = listed(nodes, warnings);
            }
            if verb == Verb::Start {
                return start(now, nodes, warnings);
            }
            Step::Control(verb, nodes)
        }
        Wish::Restart(renewal, nodes) => {
            let mut nodes = or_members(now, &nodes)?;
            let mut steps = revival(now, &renewal, &mut nodes);
            steps.extend(restarts(now, &renewal, nodes));
            return Ok(steps);
        }
        Wish::Wipe(nodes) if nodes.is_empty() => {
            Step::Wipe(some(now, listed(now.started(), warnings))?)
        }
        Wish::Wipe(nodes) if nodes.iter().all(|node| now.is_obsolete(node)) => {
            retirement(now, nodes)
        }
        Wish::Wipe(nodes) => Step::Wipe(nodes),
        Wish::Deploy { mut nodes, join } => {
            if nodes.is_empty() {
                nodes = now.nodes(|_, host| host.presence != Presence::Unlisted);
            }
            if join {
                Step::Install(nodes)
            } else {
                Step::Found(nodes)
            }
        }
        Wish::ReplaceSecret => {
            let members = or_members(now, &[])?;
            let others = now
                .started()
                .into_iter()
                .filter(|node| !members.contains(node));
            warnings.extend(others.map(|node| {
                format!("{node} is not a member, and keeps the old secret; deploy it again before you add it")
            }));
            Step::ReplaceSecret(members)
        }
        Wish::Credentials => return credentials(now),
        Wish::Change(request) => return change(now, &request),
        Wish::Voters { nodes, retire } => {
            warnings.extend(
                nodes
                    .iter()
                    .filter_map(|node| now.way_back_for_emptied(node)),
            );
            return voters(now, nodes, retire);
        }
        Wish::Leaders(moves) => {
            return Ok(moves
                .into_iter()
                .map(|(group, node)| Step::Lead { group, node })
                .collect());
        }
        Wish::Backup { file, node } => {
            let node = node.map_or_else(|| latest_follower(now), Ok)?;
            Step::Backup { file, node }
        }
        Wish::Restore { node, named, .. } => {
            let started = [now.started(), named].concat();
            let others = now.nodes(|other, host| {
                other != node
                    && (host.has_data && !host.is_neighbour()
                        || started.iter().any(|it| it == other))
            });
            Step::Restore { node, others }
        }
        Wish::Recover(node) => {
            // A node that is behind does not know all members, so every host with data counts.
            let others = now.nodes(|other, host| {
                let is_unknown = host.presence != Presence::Absent && host.may_be_member;
                other != node
                    && !host.is_neighbour()
                    && (now.is_member(other) || is_unknown || host.has_data && !host.is_foreign)
            });
            Step::Recover { node, others }
        }
    };
    Ok(vec![step])
}

/// The authority of tests can only be dropped once no member has a certificate from it, which takes a second round.
fn credentials(now: &Snapshot) -> Result<Vec<Step>, Refusal> {
    let members = or_members(now, &[])?;
    let accepts_tests = now.system.accepts_tests;
    let renewal = Renewal::Credentials { accepts_tests };

    let mut running = members.clone();
    let mut steps = revival(now, &renewal, &mut running);
    steps.extend(restarts(now, &renewal, running));
    if accepts_tests {
        let last = Renewal::Credentials {
            accepts_tests: false,
        };
        steps.extend(restarts(now, &last, members));
    }
    Ok(steps)
}

/// The step that takes the data of former members away.
fn retirement(now: &Snapshot, nodes: Vec<String>) -> Step {
    if now.system.proves_commits {
        Step::Wipe(nodes)
    } else {
        Step::SetAside(nodes)
    }
}

/// The named nodes, or else the members.
fn or_members(now: &Snapshot, named: &[String]) -> Result<Vec<String>, Refusal> {
    if !named.is_empty() {
        return Ok(named.to_vec());
    }
    let started = now.started();
    some(
        now,
        now.nodes(|node, host| {
            let is_needed = host.is_auxiliary || now.may_be_member(node);
            now.is_member(node) || is_needed && started.iter().any(|it| it == node)
        }),
    )
}

fn some(now: &Snapshot, nodes: Vec<String>) -> Result<Vec<String>, Refusal> {
    if nodes.is_empty() {
        let system = &now.system.name;
        let why =
            format!("{system} was never started on this cluster; run `ordeal cluster deploy`");
        return Err(Refusal::Unavailable(why));
    }
    Ok(nodes)
}

/// A node that has moved starts before the cluster learns its address: the quorum may need it.
fn start(
    now: &Snapshot,
    nodes: Vec<String>,
    warnings: &mut Vec<String>,
) -> Result<Vec<Step>, Refusal> {
    let mut moved = now.nodes(|node, host| host.has_moved && nodes.iter().any(|it| it == node));
    // A node vacates its old address before another one takes it.
    moved.sort_by_key(|node| now.host(node).is_address_taken);
    if let Some(advice) = moved
        .first()
        .and_then(|node| now.way_around_taken_address(node))
    {
        return Err(Refusal::Impossible(advice));
    }
    let silent = moved.iter().filter(|node| !now.host(node).responds);
    let mut steps: Vec<Step> = silent.cloned().map(Step::Relocate).collect();
    let mut holders = now.started();
    let is_empty =
        |node: &String| now.lacks_data(node) && now.host(node).presence == Presence::Stopped;
    if now.system.founds_once && holders.iter().all(is_empty) {
        holders.retain(|node| now.may_be_member(node));
        steps.extend((!holders.is_empty()).then_some(Step::FoundAgain(holders)));
    }
    let start = Step::Control(Verb::Start, nodes);
    let has_quorum = judge(now, &start)?.after.has_quorum();
    steps.push(start);
    for node in moved.into_iter().filter(|node| now.may_be_member(node)) {
        if has_quorum {
            steps.push(Step::Readdress(node));
        } else {
            warnings.push(format!(
                "the cluster needs a quorum to learn the new address of {node}; `ordeal cluster health` names the next step"
            ));
        }
    }
    Ok(steps)
}

/// Without a quorum no node becomes ready by itself, so the stopped ones are renewed together. Removes them
/// from `nodes`.
fn revival(now: &Snapshot, renewal: &Renewal, nodes: &mut Vec<String>) -> Vec<Step> {
    if *renewal == Renewal::Nothing {
        return Vec::new();
    }
    let is_down = if now.system.has_members {
        !now.has_quorum()
    } else {
        now.nodes(|_, host| host.presence.is_up()).is_empty()
    };
    let is_stopped = |node: &mut String| is_down && now.host(node).presence == Presence::Stopped;
    let stopped: Vec<String> = nodes.extract_if(.., is_stopped).collect();
    if stopped.is_empty() {
        return Vec::new();
    }
    vec![
        Step::Provide(renewal.clone(), stopped.clone()),
        Step::Control(Verb::Start, stopped),
    ]
}

/// Nodes that are down come first, which frees the others. The leader comes last, so that leadership moves once.
fn restarts(now: &Snapshot, renewal: &Renewal, mut nodes: Vec<String>) -> Vec<Step> {
    nodes.sort_by_key(|node| {
        (
            now.host(node).presence == Presence::Running,
            now.leads(node),
        )
    });
    nodes
        .into_iter()
        .map(|node| Step::Restart(renewal.clone(), node))
        .collect()
}

/// The member with the most log entries. The leader only if no other member responds.
fn latest_follower(now: &Snapshot) -> Result<String, Refusal> {
    let members = now.nodes(|node, host| {
        let serves = if now.system.has_members {
            now.is_member(node) && host.responds
        } else {
            host.presence == Presence::Running
        };
        serves && host.presence.has_ssh() && !host.is_foreign
    });
    let latest = members.into_iter().min_by_key(|node| {
        (
            !now.votes(node),
            now.leads(node),
            now.lags.get(node).copied(),
        )
    });
    latest.ok_or_else(|| {
        Refusal::Unavailable("no member responds; run `ordeal cluster status`".into())
    })
}

fn change(now: &Snapshot, request: &Request) -> Result<Vec<Step>, Refusal> {
    let (members, target) = (members(now)?, &request.target);
    let old = request.removes().map(str::to_owned);
    if request.other.as_ref() == Some(target) {
        return Err(Refusal::Unsupported(format!(
            "{target} cannot replace itself"
        )));
    }
    // What an interrupted command has done already is no mistake of the user.
    let is_pending = |node: &str, pending| now.host(node).pending == Some(pending);
    let is_resumed = old
        .iter()
        .all(|old| is_pending(old, Pending::Leaving) || is_pending(old, Pending::Retiring))
        && (request.change == Change::Remove || is_pending(target, Pending::Joining));
    let mut way = Way::new(now, request.join);
    match request.change {
        Change::Add | Change::Replace | Change::Remove => {
            let new = Some(target.clone()).filter(|_| request.change != Change::Remove);
            let joining = new.clone().filter(|new| !members.voters.contains(new));
            let leaving = old.clone().filter(|old| members.contains(old));
            if !is_resumed && joining != new {
                let advice = now
                    .way_back_for_emptied(target)
                    .map(|it| format!("; {it}"))
                    .unwrap_or_default();
                return Err(Refusal::Impossible(format!(
                    "{target} is already a voter{advice}"
                )));
            }
            if let Some(old) = old.as_ref().filter(|_| !is_resumed && leaving.is_none()) {
                return Err(Refusal::Impossible(format!("{old} is not a member")));
            }
            if let Some(node) = &new {
                way.finish_start(node);
            }
            way.exchange(Vec::from_iter(joining), Vec::from_iter(leaving));
        }
        Change::AddLearner if is_resumed && members.learners.contains(target) => {
            way.finish_start(target);
        }
        Change::AddLearner => {
            way.prepare(target);
            way.request(Change::AddLearner, target);
        }
        Change::Promote | Change::Readmit => {
            way.finish_start(target);
            way.catch_up(target);
            way.request(request.change, target);
        }
        Change::Demote | Change::Transfer => way.request(request.change, target),
    }
    way.steps.extend(
        old.filter(|_| request.retire)
            .map(|old| retirement(now, vec![old])),
    );
    Ok(way.steps)
}

fn voters(now: &Snapshot, wanted: Vec<String>, retire: bool) -> Result<Vec<Step>, Refusal> {
    let members = members(now)?;
    let mut alignment = None;
    if !now.other_groups.is_empty() {
        let voter = members.voters.iter().find(|voter| now.votes(voter));
        let voter = voter.filter(|_| now.system.aligns_groups).ok_or_else(|| {
            Refusal::Impossible(
                "the groups have different members; change each with --group".into(),
            )
        })?;
        alignment = Some(Step::AlignGroups(voter.clone()));
    }
    let leaving = members.voters.iter().filter(|node| !wanted.contains(node));
    let leaving: Vec<String> = leaving.cloned().collect();
    let retiring = now.nodes(|node, host| {
        let has_left =
            host.pending == Some(Pending::Retiring) && !now.is_member(node) && host.has_data;
        let is_in = |nodes: &[String]| nodes.iter().any(|it| it == node);
        retire && !is_in(&wanted) && (has_left || is_in(&leaving))
    });
    let has_learners = now.system.can(Change::AddLearner);
    let mut way = Way::new(
        now,
        if has_learners {
            Join::SyncFirst
        } else {
            Join::VoteAtOnce
        },
    );
    way.deploys = true;
    way.steps.extend(alignment);
    for node in &wanted {
        way.finish_start(node);
    }
    let mut joining = wanted;
    joining.retain(|node| !members.voters.contains(node));
    way.exchange(joining, leaving);
    way.steps
        .extend((!retiring.is_empty()).then(|| retirement(now, retiring)));
    if way.steps.is_empty() && !now.is_confirmed() {
        let why = format!("no leader confirms the members: {}", members.summary());
        return Err(Refusal::Impossible(why));
    }
    Ok(way.steps)
}

/// The steps of a change of members.
struct Way<'a> {
    now: &'a Snapshot,
    join: Join,
    /// True if nodes that join are deployed and started as needed.
    deploys: bool,
    steps: Vec<Step>,
}

impl<'a> Way<'a> {
    fn new(now: &'a Snapshot, join: Join) -> Self {
        Self {
            now,
            join,
            deploys: false,
            steps: Vec::new(),
        }
    }

    fn request(&mut self, change: Change, node: &str) {
        self.steps.push(Step::request(change, node));
    }

    fn catch_up(&mut self, node: &str) {
        self.steps
            .push(Step::Change(ChangeStep::CatchUp(node.to_owned())));
    }

    /// Starts a member that an interrupted command has added.
    fn finish_start(&mut self, node: &str) {
        let (now, host) = (self.now, self.now.host(node));
        let was_installed =
            host.pending == Some(Pending::Joining) && host.presence == Presence::Absent;
        if now.system.starts_when_added && now.is_member(node) && was_installed {
            self.steps.push(Step::Launch(node.to_owned()));
        }
    }

    /// Makes a node ready to be added or promoted.
    fn prepare(&mut self, node: &str) {
        let (now, nodes) = (self.now, vec![node.to_owned()]);
        let (host, is_member) = (now.host(node), now.is_member(node));
        self.steps.push(match host.presence {
            _ if now.system.starts_when_added && !is_member => Step::Install(nodes),
            _ if !self.deploys => return,
            Presence::Paused => Step::Control(Verb::Resume, nodes),
            Presence::Stopped if is_member => Step::Control(Verb::Start, nodes),
            _ if !is_member && (!host.responds || host.is_foreign) => Step::Install(nodes),
            _ => return,
        });
    }

    /// Adds voters and removes members. No step lowers the number of working voters before it has to: those
    /// that are down leave first, and one that works leaves after its successor has the log.
    fn exchange(&mut self, mut joining: Vec<String>, mut leaving: Vec<String>) {
        let now = self.now;
        // Learners come first, because some systems have room for only one.
        joining.sort_by_key(|node| (!now.is_member(node), now.host(node).id));
        leaving.sort_by_key(|node| (now.votes(node), now.leads(node), now.host(node).id));
        // An only voter needs a second one to hand over to.
        let is_alone = now.members.as_ref().is_some_and(|it| it.voters.len() == 1);
        let is_joint = now.system.can(Change::Replace) && self.join == Join::SyncFirst && !is_alone;
        let down = leaving.iter().filter(|node| !now.votes(node)).count();
        let is_paired = is_joint && !now.system.adds_only_when_healthy;
        let first = if is_paired {
            down.saturating_sub(joining.len())
        } else {
            down
        };
        // A deployment that fails must leave the members as they are.
        for node in &joining {
            self.prepare(node);
        }
        let mut leaving = leaving.into_iter();
        for old in leaving.by_ref().take(first) {
            self.request(Change::Remove, &old);
        }
        for (at, new) in joining.iter().enumerate() {
            // A cluster that grows does so first.
            let old = if joining.len() - at <= leaving.len() {
                leaving.next()
            } else {
                None
            };
            if self.join == Join::VoteAtOnce {
                self.request(Change::Add, new);
                if old.is_some() || self.deploys {
                    self.catch_up(new);
                }
            } else {
                if !now.members.as_ref().is_some_and(|it| it.contains(new)) {
                    self.request(Change::AddLearner, new);
                }
                self.catch_up(new);
                if is_joint && old.is_some() {
                    let (change, target) = (Change::Replace, new.clone());
                    self.steps.push(Step::Change(ChangeStep::Request {
                        change,
                        target,
                        other: old,
                    }));
                    continue;
                }
                self.request(Change::Promote, new);
            }
            self.steps
                .extend(old.map(|old| Step::request(Change::Remove, &old)));
        }
        self.steps
            .extend(leaving.map(|old| Step::request(Change::Remove, &old)));
    }
}
