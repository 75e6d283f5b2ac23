//! Reads the members of a system from its nodes, and changes them.

mod audit;
mod change;
pub(crate) mod configuration;
mod newcomers;
mod operated;
mod tolerance;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use futures::future::join_all;
use minijinja::value::{Serde, Value};

use self::configuration::Configuration;
use crate::definition::{MembersDefinition, Query};
use crate::probe::query::{CompiledQuery, Response};
use crate::template::Expr;
use crate::template::variables::{NODE, PROBE};
use crate::{Deployment, Node, ProbeError, Probes, System};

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
    /// By the names of the nodes.
    join_counts: std::sync::Mutex<BTreeMap<String, u64>>,
    operated: Option<operated::Operated>,
}

#[derive(Debug)]
struct CompiledView {
    query: CompiledQuery,
    voters: Expr,
    learners: Expr,
    changing: Expr,
    committed: Expr,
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
                committed: or_default(&view.committed, "true")?,
                wiped: or_default(&view.wiped, "false")?,
                history: or_default(&view.history, "none")?,
                lag: engine.optional(view.lag.as_deref(), &names)?,
            },
            again: or_default(&definition.again, "false")?,
            join_counts: BTreeMap::new().into(),
            operated: None,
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
        let (reports, mut views) = tokio::join!(self.reports(), self.probes.views());
        let reports = self.system.nodes.iter().zip(reports);
        let mut reports: BTreeMap<&str, NodeReport> = reports
            .filter_map(|(node, report)| Some((node.name.as_str(), report.ok()?)))
            .collect();
        let responding: BTreeSet<String> = reports.keys().map(ToString::to_string).collect();
        let known_foreign = &self.known_foreign() & &responding;
        reports.retain(|node, _| !known_foreign.contains(*node));
        let foreign_nodes = &foreign_nodes(&reports) | &known_foreign;
        reports.retain(|node, _| !foreign_nodes.contains(*node));
        views.retain(|(node, _)| !foreign_nodes.contains(node));
        let groups = self.probes.merge(&views).groups;
        let leader = groups.first().and_then(|it| it.leader.as_deref());
        let mut configuration = self.latest(&reports, leader);
        if let Some(configuration) = &mut configuration {
            configuration.foreign_nodes = foreign_nodes;
            // A node that was removed may still report an old leader.
            views.retain(|(node, _)| configuration.contains(node));
        }
        let leaders = self.probes.merge(&views).leaders();
        let leader = leaders.first().cloned();
        let of_leader = leader.as_deref().and_then(|leader| reports.get(leader));
        let first = configuration.iter();
        let others = first.flat_map(|first| self.other_groups(&reports, first, groups.len()));
        let uninformed = reports.iter().filter(|(_, it)| it.view.voters.is_empty());
        let agreeing = reports.iter().filter(|(_, report)| {
            let latest = configuration.as_ref();
            latest.is_some_and(|latest| latest.voters == report.view.voters)
        });
        Observation {
            agreeing: agreeing.map(|(node, _)| (*node).to_owned()).collect(),
            uninformed: uninformed.map(|(node, _)| (*node).to_owned()).collect(),
            other_groups: others.collect(),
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
                !view.is_uncommitted,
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
        // An operator may be about to promote one.
        let counts_learners = self.operated.is_some();
        Some(Configuration {
            wiped: wiped
                .filter(|node| {
                    latest.voters.contains(*node) || counts_learners && latest.contains(node)
                })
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

    /// A node's response to the view's query, as expressions see it.
    async fn answer(&self, node: &Node) -> Result<Value, String> {
        Ok(self.ask_view(node).await?.1)
    }

    async fn ask_view(&self, node: &Node) -> Result<(Response, Value), ProbeError> {
        let (response, variables) = self
            .probes
            .send_as("members", &self.view.query, node)
            .await?;
        // A command works even if the daemon is down.
        if matches!(self.view.query, CompiledQuery::Command(_)) && !response.is_success {
            let failed = Err(ProbeError::Unanswered(format!(
                "the command failed with {}",
                response.summary()
            )));
            self.probes.note(&["members"], node, &response, &failed);
            return failed;
        }
        Ok((response, variables))
    }

    async fn report(&self, node: &Node) -> Result<NodeReport, String> {
        let (response, variables) = self.ask_view(node).await?;
        self.audit(node, &response, &variables);
        self.read(&node.name, variables)
    }

    fn read(&self, node: &str, answer: Value) -> Result<NodeReport, String> {
        let view = &self.view;
        let names = |list: Value| -> Result<BTreeSet<String>, String> {
            let list = list.try_iter();
            let list = list.map_err(|_| "the response has no list of members")?;
            Ok(list.filter_map(|one| self.name_of(&one)).collect())
        };
        let wiped = view.wiped.eval(&answer)?.is_true();
        // A node without data has no history yet.
        let history = view.history.eval(&answer).ok().filter(Value::is_true);
        Ok(NodeReport {
            view: Configuration {
                voters: names(view.voters.eval(&answer)?)?,
                learners: names(view.learners.eval(&answer)?)?,
                changing: view.changing.eval(&answer)?.is_true(),
                is_uncommitted: !view.committed.eval(&answer)?.is_true(),
                wiped: wiped.then(|| node.to_owned()).into_iter().collect(),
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
    /// For operators: the members of further groups, where they differ from those of the first.
    pub other_groups: Vec<Configuration>,
    /// The leaders of all groups.
    pub leaders: Vec<String>,
    /// How many log entries each node lacks, as far as the leader reports it.
    pub lags: BTreeMap<String, u64>,
    /// All nodes that respond, members or not.
    pub responding: BTreeSet<String>,
    /// The nodes that respond, but know no members yet.
    pub uninformed: BTreeSet<String>,
    /// The nodes that report the voters of `configuration`.
    pub agreeing: BTreeSet<String>,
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
