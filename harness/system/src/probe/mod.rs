//! Probes: ask nodes for their readiness, their leader and their metrics.

mod chores;
mod failures;
mod groups;
mod health;
pub(crate) mod query;
pub(crate) mod raft;
pub(crate) mod status;
mod version;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures::future::join_all;
use minijinja::value::{Value, ValueKind};
use ordeal_control::Control;

use self::failures::Ledger;
pub use self::failures::{ProbeError, ProbeFailure};
use self::groups::GroupsProbe;
use self::query::{CompiledQuery, Response, Timeouts};
use crate::definition::{Gauges, Probe, Query};
use crate::template::Expr;
use crate::template::variables::{NODE, PROBE};
use crate::{Node, System};

const TIMEOUTS: Timeouts = Timeouts {
    http: Duration::from_secs(1),
    command: Duration::from_secs(3),
};

/// The interval between probes of a node that is not ready.
const PROBE_INTERVAL: Duration = Duration::from_millis(50);
const PROBE_INTERVAL_MAX: Duration = Duration::from_secs(2);

/// The most nodes whose answers and logs an error shows.
pub(crate) const NODES_SHOWN_MAX: usize = 5;

/// Sends probes to the nodes of a system.
#[derive(Debug)]
pub struct Probes {
    system: Arc<System>,
    pub(crate) control: Arc<Control>,
    ready: CompiledProbe,
    /// The `ready` of the roles that have one.
    roles: Vec<(String, CompiledProbe)>,
    version: Option<CompiledProbe>,
    groups: Option<GroupsProbe>,
    state: Option<CompiledProbe>,
    gauges: Option<(CompiledQuery, BTreeMap<String, Expr>)>,
    ledger: Ledger,
}

#[derive(Debug)]
struct CompiledProbe {
    query: CompiledQuery,
    answer: Expr,
    within: Duration,
}

/// A probe for readiness, and the role that it is about.
type Readiness<'a> = (Option<&'a str>, &'a CompiledProbe);

impl Probes {
    pub fn new(system: Arc<System>, control: Arc<Control>) -> Result<Probes, String> {
        let definition = &system.definition;
        let optional = |probe: &Option<Probe>| {
            let compiled = probe.as_ref().map(|probe| compile(&system, probe));
            compiled.transpose()
        };
        let gauges = definition.gauges.as_ref();
        let mut roles = Vec::new();
        for (name, role) in definition.roles.iter() {
            roles.extend(optional(&role.ready)?.map(|ready| (name.to_owned(), ready)));
        }
        Ok(Probes {
            roles,
            ledger: Ledger::default(),
            ready: compile(&system, &definition.ready)?,
            version: optional(&definition.version)?,
            groups: GroupsProbe::new(&system)?,
            state: optional(&definition.state)?,
            gauges: gauges.map(|it| compile_gauges(&system, it)).transpose()?,
            control,
            system,
        })
    }

    /// The probes that were sent, and have not worked on any node.
    pub fn failures(&self) -> Vec<ProbeFailure> {
        self.ledger.failures()
    }

    /// The whole outputs of the chores that have failed, and of the responses that a probe could not use.
    pub fn failed_outputs(&self) -> String {
        ordeal_control::secrets::mask_foreign(&self.ledger.outputs()).into_owned()
    }

    /// Waits until a node is ready. On a timeout, the error includes the last result.
    pub async fn wait_ready(&self, node: &Node) -> Result<(), String> {
        self.wait(node, &self.readiness(node)).await
    }

    /// Like [`wait_ready`](Self::wait_ready), for one daemon of the node.
    pub(crate) async fn wait_role(&self, node: &Node, role: &str) -> Result<(), String> {
        let mut probes = self.readiness(node);
        probes.retain(|(name, _)| *name == Some(role));
        self.wait(node, &probes).await
    }

    /// The probes that a node must pass: those of its roles, and the system's if it serves clients.
    fn readiness(&self, node: &Node) -> Vec<Readiness<'_>> {
        let roles = self.roles.iter().filter(|(name, _)| node.has_role(name));
        let roles = roles.map(|(name, probe)| (Some(name.as_str()), probe));
        let own = self
            .system
            .serves_clients(node)
            .then_some((None, &self.ready));
        roles.chain(own).collect()
    }

    async fn wait(&self, node: &Node, probes: &[Readiness<'_>]) -> Result<(), String> {
        let within = time_for(probes);
        let start = Instant::now();
        loop {
            let Err(last) = self.check_ready(node, probes).await else {
                return Ok(());
            };
            if start.elapsed() >= within {
                let within = within.as_secs_f64();
                return Err(format!(
                    "{} timed out after {within} s waiting to become ready: {last}",
                    node.name
                ));
            }
            // Frequent probes would further delay a node that is slow to start.
            let pause = (start.elapsed() / 8).clamp(PROBE_INTERVAL, PROBE_INTERVAL_MAX);
            tokio::time::sleep(pause).await;
        }
    }

    async fn check_ready(&self, node: &Node, probes: &[Readiness<'_>]) -> Result<(), String> {
        for (role, probe) in probes {
            match (self.check(probe, node).await, role) {
                (Err(why), Some(role)) => return Err(format!("role {role}: {why}")),
                (checked, _) => checked?,
            }
        }
        Ok(())
    }

    async fn check(&self, probe: &CompiledProbe, node: &Node) -> Result<(), String> {
        let (response, variables) = self.send(&probe.query, node).await?;
        if probe.answer.eval(&variables)?.is_true() {
            return Ok(());
        }
        let text = response.summary();
        Err(format!(
            "its last response, {text}, does not count as ready"
        ))
    }

    /// Asks a node once. The error says why it is not ready.
    pub async fn ask_ready(&self, node: &Node) -> Result<(), String> {
        self.check_ready(node, &self.readiness(node)).await
    }

    /// True if a node gives a response to the system's own `ready` that does not count as ready.
    pub async fn refutes_readiness(&self, node: &Node) -> bool {
        let sent = self.send(&self.ready.query, node).await;
        sent.is_ok_and(|(_, variables)| {
            !self
                .ready
                .answer
                .eval(&variables)
                .is_ok_and(|it| it.is_true())
        })
    }

    pub async fn is_ready(&self, node: &Node) -> bool {
        self.ask_ready(node).await.is_ok()
    }

    /// The time that a node may take to become ready.
    pub fn time_to_be_ready(&self, node: &Node) -> Duration {
        time_for(&self.readiness(node))
    }

    /// The probe that tells whether the daemon of a role is ready, or the only daemon.
    fn probe_of(&self, role: Option<&str>) -> Option<&CompiledProbe> {
        let own = self.roles.iter().find(|(name, _)| Some(&**name) == role);
        let mut roles = self.system.definition.roles.iter();
        let serves = role.is_none() || roles.any(|(name, it)| Some(name) == role && it.clients);
        own.map(|(_, probe)| probe)
            .or(serves.then_some(&self.ready))
    }

    /// True if one daemon of a node has a probe, and passes it.
    pub async fn is_daemon_ready(&self, node: &Node, role: Option<&str>) -> bool {
        match self.probe_of(role) {
            Some(probe) => self.check(probe, node).await.is_ok(),
            None => false,
        }
    }

    /// True if the probe of a daemon is a command. Unlike a request, it can pass without a server.
    pub fn is_probed_by_command(&self, role: Option<&str>) -> bool {
        let probe = self.probe_of(role);
        probe.is_some_and(|it| matches!(it.query, CompiledQuery::Command(_)))
    }

    pub async fn all_ready(&self) -> bool {
        let asked = self.system.nodes.iter().map(|node| self.is_ready(node));
        join_all(asked).await.into_iter().all(|ready| ready)
    }

    /// True if the system describes how to find its leader or its gauges.
    pub fn has_status(&self) -> bool {
        self.groups.is_some() || self.gauges.is_some()
    }

    /// The metrics of a node. Those that the response lacks are omitted.
    pub async fn gauges(&self, node: &Node) -> Result<BTreeMap<String, f64>, ProbeError> {
        Ok(self.status(node).await?.0)
    }

    /// The metrics of a node, and the variables of the response that they were read from.
    pub(crate) async fn status(
        &self,
        node: &Node,
    ) -> Result<(BTreeMap<String, f64>, Value), ProbeError> {
        let Some((query, answers)) = &self.gauges else {
            return Ok(Default::default());
        };
        let (response, context) = self.send_as("gauges", query, node).await?;
        let mut numbers = BTreeMap::new();
        for (name, answer) in answers {
            let number = response.read(answer, &context).and_then(|value| {
                let unfit = |_| response.unfit(&format!("{value:?} is no number"));
                f64::try_from(value.clone()).map_err(unfit)
            });
            self.note(&["gauges", "answers", name], node, &response, &number);
            numbers.extend(number.map(|it| (name.clone(), it)));
        }
        self.ledger.note(&["gauges"], &node.name, &Ok(()));
        Ok((numbers, context))
    }

    /// A node's position in the log, and a hash of its data at that position. None if the system
    /// has no `state` probe.
    pub async fn state(&self, node: &Node) -> Option<Result<(String, String), ProbeError>> {
        let probe = self.state.as_ref()?;
        let sent = self.send_as("state", &probe.query, node).await;
        Some(sent.and_then(|(response, variables)| {
            // All nodes give the same error, so an expression could make equal data of it.
            let answer = if response.is_success {
                response.read(&probe.answer, &variables)
            } else {
                Err(response.unfit("an error shows no data"))
            };
            let state =
                answer.and_then(|it| position_and_hash(&it).map_err(|why| response.unfit(&why)));
            self.note(&["state"], node, &response, &state);
            state
        }))
    }

    /// Notes what a probe has made of a response.
    pub(crate) fn note<T>(
        &self,
        path: &[&str],
        node: &Node,
        response: &Response,
        result: &Result<T, ProbeError>,
    ) {
        self.ledger.note(path, &node.name, result);
        if result.is_err() {
            let what = format!("the probe `{}`", path[0]);
            self.ledger.keep(what, &node.name, || response.whole());
        }
    }

    /// Sends the probe with this key of the system file, and notes if there is no response.
    pub(crate) async fn send_as(
        &self,
        key: &str,
        query: &CompiledQuery,
        node: &Node,
    ) -> Result<(Response, Value), ProbeError> {
        let sent = self.send(query, node).await;
        if sent.is_err() {
            self.ledger.note(&[key], &node.name, &sent);
        }
        sent
    }

    /// Sends a probe. Returns the response, and the variables for expressions over it.
    pub(crate) async fn send(
        &self,
        query: &CompiledQuery,
        node: &Node,
    ) -> Result<(Response, Value), ProbeError> {
        let context = self.system.node_context(node);
        let sent = query.send(&self.system, &self.control, node, &context, TIMEOUTS);
        let response = sent.await?;
        let variables = response.variables(&context);
        Ok((response, variables))
    }
}

fn position_and_hash(answer: &Value) -> Result<(String, String), String> {
    let parts: Vec<Value> = answer.try_iter().into_iter().flatten().collect();
    match &parts[..] {
        [position, hash]
            if answer.kind() != ValueKind::String
                && !position.is_undefined()
                && position.as_str() != Some("")
                && !hash.is_undefined() =>
        {
            Ok((position.to_string(), hash.to_string()))
        }
        _ => Err(format!(
            "expected a list of a position and a hash, not {answer}"
        )),
    }
}

fn time_for(probes: &[Readiness<'_>]) -> Duration {
    let times = probes.iter().map(|(_, probe)| probe.within);
    times.max().unwrap_or_default()
}

fn compile(system: &System, probe: &Probe) -> Result<CompiledProbe, String> {
    let query = Query::one_of(probe.http.as_ref(), probe.command.as_ref())?;
    Ok(CompiledProbe {
        query: CompiledQuery::new(system, &query, &NODE)?,
        answer: system.engine.expression(&probe.answer, &PROBE)?,
        within: probe.within.0,
    })
}

fn compile_gauges(
    system: &System,
    gauges: &Gauges,
) -> Result<(CompiledQuery, BTreeMap<String, Expr>), String> {
    let answers = gauges.answers.iter().map(|(name, answer)| {
        let answer = system.engine.expression(answer, &PROBE)?;
        Ok((name.clone(), answer))
    });
    let query = Query::one_of(gauges.http.as_ref(), gauges.command.as_ref())?;
    Ok((
        CompiledQuery::new(system, &query, &NODE)?,
        answers.collect::<Result<_, String>>()?,
    ))
}
