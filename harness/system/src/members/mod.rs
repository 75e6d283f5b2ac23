//! Reads the members of a system from its nodes, and changes them.

pub(crate) mod configuration;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures::future::join_all;
use minijinja::value::{Serde, Value};

use self::configuration::{Change, ChangeStep, Configuration, Join};
use crate::definition::{MembersDefinition, Query};
use crate::probe::query::{CompiledQuery, Timeouts};
use crate::probe::{leaders, likeliest_leader};
use crate::template::Expr;
use crate::template::variables::{MEMBER, NODE, PROBE};
use crate::{Deployment, Node, Probes, System};

/// Timeout of a request that changes the members.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(5);

/// Interval between checks whether a change has taken effect.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// A learner this close to the end of the log has caught up: a growing log is never fully reached.
const CAUGHT_UP_LAG_MAX: u64 = 64;

impl MembersDefinition {
    /// The changes that the system supports, by name.
    pub(crate) fn changes(&self) -> impl Iterator<Item = (&'static str, &Query)> {
        let all = [
            (Change::Add, &self.add),
            (Change::AddLearner, &self.add_learner),
            (Change::Promote, &self.promote),
            (Change::Demote, &self.demote),
            (Change::Remove, &self.remove),
            (Change::Replace, &self.replace),
            (Change::Transfer, &self.transfer),
            (Change::Readmit, &self.readmit),
        ];
        let known = all.into_iter();
        known.filter_map(|(change, request)| Some((change.name(), request.as_ref()?)))
    }

    /// The default way for a new voter to join: as a learner, if the system has learners.
    pub fn usual_join(&self) -> Join {
        if self.add.is_some() && self.add_learner.is_none() {
            Join::VoteAtOnce
        } else {
            Join::SyncFirst
        }
    }

    /// True if the system supports a change.
    pub fn can(&self, change: Change) -> bool {
        self.changes().any(|(name, _)| name == change.name())
    }
}

/// Reads and changes the members of a running system.
#[derive(Debug)]
pub struct Members {
    system: Arc<System>,
    probes: Arc<Probes>,
    /// Starts the nodes that are added, in systems where they do not run before.
    deployment: Option<Arc<Deployment>>,
    definition: MembersDefinition,
    view: CompiledView,
    again: Expr,
}

#[derive(Debug)]
struct CompiledView {
    query: CompiledQuery,
    voters: Expr,
    learners: Expr,
    changing: Expr,
    wiped: Expr,
    history: Expr,
    version: Expr,
    lag: Option<Expr>,
}

impl Members {
    /// Compiles the section `members` of a system file. None if there is none. The deployment is
    /// only needed by systems whose nodes start when they are added.
    pub fn new(
        system: Arc<System>,
        probes: Arc<Probes>,
        deployment: Option<Arc<Deployment>>,
    ) -> Result<Option<Members>, String> {
        let Some(definition) = system.definition.members.clone() else {
            return Ok(None);
        };
        let view = &definition.view;
        let query = Query::one_of(view.http.as_ref(), view.command.as_ref())?;
        let engine = &system.engine;
        let names = [&PROBE[..], &["target"]].concat();
        let or_default = |text: &Option<String>, default| {
            engine.expression(text.as_deref().unwrap_or(default), &names)
        };
        Ok(Some(Members {
            view: CompiledView {
                query: CompiledQuery::new(&system, &query, &NODE)?,
                voters: engine.expression(&view.voters, &names)?,
                version: or_default(&view.version, "0")?,
                learners: or_default(&view.learners, "[]")?,
                changing: or_default(&view.changing, "false")?,
                wiped: or_default(&view.wiped, "false")?,
                history: or_default(&view.history, "none")?,
                lag: engine.optional(view.lag.as_deref(), &names)?,
            },
            again: or_default(&definition.again, "false")?,
            probes,
            deployment,
            definition,
            system,
        }))
    }

    /// Each node's view of the members, or why there is none.
    pub async fn views(&self) -> Vec<(String, Result<Configuration, String>)> {
        let names = self.system.nodes.iter().map(|node| node.name.clone());
        let reports = self.reports().await.into_iter();
        names.zip(reports.map(|report| Ok(report?.view))).collect()
    }

    async fn reports(&self) -> Vec<Result<NodeReport, String>> {
        join_all(self.system.nodes.iter().map(|node| self.report(node))).await
    }

    /// Asks all nodes for their members and their leader.
    pub async fn observe(&self) -> Observation {
        let (reports, mut groups) = tokio::join!(self.reports(), self.probes.votes());
        let reports = self.system.nodes.iter().zip(reports);
        let mut reports: BTreeMap<&str, NodeReport> = reports
            .filter_map(|(node, report)| Some((node.name.as_str(), report.ok()?)))
            .collect();
        let responding = reports.keys().map(ToString::to_string).collect();
        let foreign_nodes = foreign_nodes(&reports);
        reports.retain(|node, _| !foreign_nodes.contains(*node));
        for votes in &mut groups {
            votes.retain(|(node, _)| !foreign_nodes.contains(node));
        }
        let leader = groups.first().and_then(|votes| likeliest_leader(votes));
        let mut configuration = self.latest(&reports, leader);
        if let Some(configuration) = &mut configuration {
            configuration.foreign_nodes = foreign_nodes;
            // A node that was removed may still report an old leader.
            for votes in &mut groups {
                votes.retain(|(node, _)| configuration.contains(node));
            }
        }
        let leaders = leaders(&groups);
        let leader = leaders.first().cloned();
        let of_leader = leader.as_deref().and_then(|leader| reports.get(leader));
        Observation {
            lags: of_leader.map_or_else(BTreeMap::new, |it| self.lags_in(&it.answer)),
            responding,
            groups: groups.len(),
            configuration,
            leader,
            leaders,
        }
    }

    /// The latest configuration that any node knows, or in systems without versions the leader's, or
    /// else the one that most nodes report.
    fn latest(
        &self,
        reports: &BTreeMap<&str, NodeReport>,
        leader: Option<&str>,
    ) -> Option<Configuration> {
        let views = || reports.iter().map(|(node, report)| (*node, &report.view));
        // A node that waits to be added knows no members.
        let candidates = views().filter(|(_, view)| !view.voters.is_empty());
        let (_, latest) = candidates.max_by_key(|(node, view)| {
            let agreeing = views().filter(|(_, other)| other.voters == view.voters);
            (
                view.version,
                leader == Some(node),
                agreeing.count(),
                view.voters.len(),
            )
        })?;
        let mut reachable: BTreeSet<String> = reports.keys().map(ToString::to_string).collect();
        if self.system.starts_when_added() {
            // Other nodes respond once they have been added.
            let names = self.system.nodes.iter().map(|node| node.name.clone());
            reachable.extend(names.filter(|name| !latest.contains(name)));
        }
        // Only the node itself knows that it lost its data.
        let wiped = reports.values().flat_map(|report| &report.view.wiped);
        Some(Configuration {
            wiped: wiped
                .filter(|node| latest.voters.contains(*node))
                .cloned()
                .collect(),
            reachable,
            ..latest.clone()
        })
    }

    /// The current members. None if no node reports them.
    pub async fn configuration(&self) -> Option<Configuration> {
        self.observe().await.configuration
    }

    /// How many log entries each node lacks, according to a leader's answer.
    fn lags_in(&self, answer: &Value) -> BTreeMap<String, u64> {
        let Some(lag) = &self.view.lag else {
            return BTreeMap::new();
        };
        let lags = self.system.nodes.iter().filter_map(|node| {
            let target = Value::from(Serde(node));
            let context = minijinja::context! { target, ..answer.clone() };
            let lag = u64::try_from(lag.eval(&context).ok()?).ok()?;
            Some((node.name.clone(), lag))
        });
        lags.collect()
    }

    /// True if a member has the log, according to the leader.
    pub async fn has_caught_up(&self, node: &str) -> bool {
        let lag = self.observe().await.lags.remove(node);
        lag.is_some_and(|lag| lag <= CAUGHT_UP_LAG_MAX)
    }

    /// Takes one step of a change and waits until it has taken effect.
    ///
    /// Learners get the time `catch_up` to receive the log, or else the system's usual limit.
    /// `progress` receives the number of missing entries.
    pub async fn take(
        &self,
        step: &ChangeStep,
        catch_up: Option<Duration>,
        progress: impl FnMut(u64),
    ) -> Result<(), String> {
        let usual = self.definition.within.0;
        let catch_up = catch_up.unwrap_or(usual);
        match step {
            ChangeStep::CatchUp(node) => self.caught_up(node, catch_up, progress).await,
            ChangeStep::Request {
                change,
                target,
                other,
            } => {
                // A system that reports no lag refuses to promote a learner that lacks the log.
                let waits =
                    self.view.lag.is_none() && matches!(change, Change::Promote | Change::Replace);
                let within = if waits { catch_up } else { usual };
                self.change(*change, target, other.as_deref(), within).await
            }
        }
    }

    async fn caught_up(
        &self,
        node: &str,
        within: Duration,
        mut progress: impl FnMut(u64),
    ) -> Result<(), String> {
        if self.view.lag.is_none() {
            return Ok(());
        }
        let deadline = Instant::now() + within;
        loop {
            let lag = self.observe().await.lags.remove(node);
            if let Some(lag) = lag {
                progress(lag);
                if lag <= CAUGHT_UP_LAG_MAX {
                    return Ok(());
                }
            }
            if Instant::now() >= deadline {
                let lag = lag.map_or("an unknown number of".into(), |lag| lag.to_string());
                return Err(format!(
                    "{node} timed out after {within:?} catching up: it lacks {lag} entries"
                ));
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    /// Requests a change and waits until it has taken effect. If the leader fails meanwhile, the
    /// next one is asked.
    async fn change(
        &self,
        change: Change,
        target: &str,
        other: Option<&str>,
        within: Duration,
    ) -> Result<(), String> {
        let mut requests = self.definition.changes();
        let request = requests.find(|(name, _)| *name == change.name());
        let (name, request) = request.ok_or_else(|| {
            let system = &self.system.definition.name;
            format!("the system `{system}` does not support `{}`", change.name())
        })?;
        let request = self.compile_change(request)?;
        let deadline = Instant::now() + within;
        let (mut tried, mut accepted) = (false, false);
        let mut problem = "there is no leader".to_owned();
        while Instant::now() < deadline {
            let now = self.observe().await;
            let is_done = match (change, &now.configuration) {
                (Change::Transfer, _) => now.leader.as_deref() == Some(target),
                (_, Some(members)) => members.shows(change, target, other),
                (_, None) => false,
            };
            if is_done {
                if tried && !accepted {
                    // It was accepted, and the response was lost.
                    self.start_added(change, target).await?;
                }
                return match (change, other) {
                    (Change::Remove, _) => self.stop_removed(target).await,
                    (Change::Replace, Some(other)) => self.stop_removed(other).await,
                    _ => Ok(()),
                };
            }
            if !accepted && let Some(leader) = self.coordinator(now, target) {
                tried = true;
                match self.ask(&request, leader, target, other).await {
                    Ok(()) => {
                        accepted = true;
                        self.start_added(change, target).await?;
                    }
                    Err(Refusal::Final(why)) => return Err(format!("{name} {target}: {why}")),
                    Err(Refusal::Temporary(why)) => problem = why,
                }
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        if accepted {
            problem = "the change was accepted but has not taken effect".into();
        }
        Err(format!(
            "{name} {target}: timed out after {within:?}: {problem}"
        ))
    }

    /// Starts a node that has been added, if it did not run before.
    async fn start_added(&self, change: Change, target: &str) -> Result<(), String> {
        if !matches!(change, Change::Add | Change::AddLearner) || !self.system.starts_when_added() {
            return Ok(());
        }
        let deployment = self.deployment.as_ref();
        let deployment = deployment.ok_or("nodes that are added cannot be started from here")?;
        let known = self.configuration().await.unwrap_or_default();
        let is_member = |node: &&Node| node.name == target || known.contains(&node.name);
        let members: Vec<&Node> = self.system.nodes.iter().filter(is_member).collect();
        let node = self.system.node(target).ok_or("no such node")?;
        let started = deployment.start_added(node, &members).await;
        started.map_err(|error| format!("{target} was added but does not start: {error:#}"))
    }

    /// Stops a node that has been removed, in systems where only members run.
    async fn stop_removed(&self, name: &str) -> Result<(), String> {
        match (self.system.node(name), &self.deployment) {
            (Some(node), Some(deployment)) if self.system.starts_when_added() => {
                let ended = deployment.stop_removed(node).await;
                ended.map_err(|error| format!("{name} was removed but is still running: {error:#}"))
            }
            _ => Ok(()),
        }
    }

    /// Compiles a change. A request without an address of its own goes to that of the view.
    fn compile_change(&self, query: &Query) -> Result<CompiledQuery, String> {
        let mut query = query.clone();
        if let (Query::Http(request), Some(view)) = (&mut query, &self.definition.view.http)
            && request.address.is_none()
        {
            request.address.clone_from(&view.address);
        }
        CompiledQuery::new(&self.system, &query, &MEMBER)
    }

    /// The node that gets a change: the leader, or in systems without one, a voter other than the target.
    fn coordinator(&self, seen: Observation, target: &str) -> Option<&Node> {
        if self.system.definition.leader.is_some() {
            return self.system.node(&seen.leader?);
        }
        let now = seen.configuration?;
        let mut voters = now.voters.intersection(&now.reachable);
        self.system.node(voters.find(|voter| *voter != target)?)
    }

    async fn ask(
        &self,
        request: &CompiledQuery,
        leader: &Node,
        target: &str,
        other: Option<&str>,
    ) -> Result<(), Refusal> {
        let as_value = |name: &str| Value::from(Serde(self.system.node(name)));
        let view = self.answer(leader).await.map_err(Refusal::Temporary)?;
        let (target, other) = (as_value(target), other.map(as_value));
        let context = minijinja::context! { target, other, ..view };
        let timeouts = Timeouts {
            http: CHANGE_TIMEOUT,
            command: self.definition.within.0,
        };
        let control = &self.probes.control;
        let sent = request.send(&self.system, control, leader, &context, timeouts);
        let response = sent.await.map_err(Refusal::Temporary)?;
        if response.is_success {
            return Ok(());
        }
        let why = format!("{} responded with {}", leader.name, response.summary());
        // Another node leads now, or another change is in progress.
        let is_busy = matches!(response.status, 409 | 421 | 429 | 500..);
        let again = self.again.eval(&response.variables(&context));
        if is_busy || again.is_ok_and(|again| again.is_true()) {
            Err(Refusal::Temporary(why))
        } else {
            Err(Refusal::Final(why))
        }
    }

    /// A node's response to the view's query, as expressions see it.
    async fn answer(&self, node: &Node) -> Result<Value, String> {
        let (response, variables) = self.probes.send(&self.view.query, node).await?;
        // A command also runs if the daemon does not.
        if matches!(self.view.query, CompiledQuery::Command(_)) && !response.is_success {
            return Err(format!("the command failed with {}", response.summary()));
        }
        Ok(variables)
    }

    async fn report(&self, node: &Node) -> Result<NodeReport, String> {
        let (view, answer) = (&self.view, self.answer(node).await?);
        let names = |list: Value| -> Result<BTreeSet<String>, String> {
            let list = list.try_iter();
            let list = list.map_err(|_| "the response has no list of members")?;
            let nodes = list.filter_map(|one| self.system.find_node(&one));
            Ok(nodes.map(|node| node.name.clone()).collect())
        };
        let wiped = view.wiped.eval(&answer)?.is_true();
        // A node without data has no history yet.
        let history = view.history.eval(&answer).ok().filter(Value::is_true);
        Ok(NodeReport {
            view: Configuration {
                voters: names(view.voters.eval(&answer)?)?,
                learners: names(view.learners.eval(&answer)?)?,
                changing: view.changing.eval(&answer)?.is_true(),
                wiped: wiped.then(|| node.name.clone()).into_iter().collect(),
                version: u64::try_from(view.version.eval(&answer)?).unwrap_or(0),
                ..Configuration::default()
            },
            history: history.map(|history| history.to_string()),
            answer,
        })
    }
}

/// The members and leaders, as reported by the nodes.
#[derive(Clone, Debug, Default)]
pub struct Observation {
    /// None if no node reports any members.
    pub configuration: Option<Configuration>,
    /// The leader according to most members. With several groups, that of the first one that has one.
    pub leader: Option<String>,
    /// The number of Raft groups or streams.
    pub groups: usize,
    /// The leaders of all groups.
    pub leaders: Vec<String>,
    /// How many log entries each node lacks, as far as the leader reports it.
    pub lags: BTreeMap<String, u64>,
    /// All nodes that respond, members or not.
    pub responding: BTreeSet<String>,
}

/// A node's response to the view's request.
struct NodeReport {
    answer: Value,
    /// The members that it reports.
    view: Configuration,
    /// Identifies the cluster that its data belongs to.
    history: Option<String>,
}

/// The nodes whose data does not belong to the cluster of most voters.
fn foreign_nodes(reports: &BTreeMap<&str, NodeReport>) -> BTreeSet<String> {
    let mut voters: BTreeMap<&str, (usize, u64)> = BTreeMap::new();
    for (node, report) in reports {
        if let Some(history) = &report.history {
            let (count, version) = voters.entry(history).or_default();
            *count += usize::from(report.view.voters.contains(*node));
            *version = report.view.version.max(*version);
        }
    }
    let ours = voters.into_iter().max_by_key(|(_, voters)| *voters);
    let ours = ours.map(|(history, _)| history.to_owned());
    let differs = |report: &NodeReport| report.history.is_some() && report.history != ours;
    let foreign_nodes = reports.iter().filter(|(_, report)| differs(report));
    foreign_nodes.map(|(node, _)| (*node).to_owned()).collect()
}

/// Why a system did not accept a change.
enum Refusal {
    /// Repeating the request is pointless.
    Final(String),
    /// It may have been accepted, or may be accepted later.
    Temporary(String),
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_whose_history_differs_from_most_voters_is_foreign() {
        let report = |node: &'static str, voters: &str, history: Option<&str>| {
            let voters = voters.split(' ').map(str::to_owned).collect();
            let report = NodeReport {
                answer: Value::UNDEFINED,
                view: Configuration {
                    voters,
                    ..Configuration::default()
                },
                history: history.map(str::to_owned),
            };
            (node, report)
        };
        let nodes = [
            report("n1", "n1", Some("restored")),
            report("n2", "n1 n2 n3", Some("old")),
            report("n3", "n1 n2 n3", Some("old")),
            report("n4", "", None),
        ];
        assert_eq!(foreign_nodes(&nodes.into()), ["n1".to_owned()].into());
    }
}
