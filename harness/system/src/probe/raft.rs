//! Reads the Raft state of a node, as `raft:` in the system file describes it.

use std::sync::Arc;
use std::time::Duration;

use minijinja::value::Value;
use ordeal_yaml::cursor::Cursor;
use ordeal_yaml::source::YamlError;
use serde::Deserialize;
use serde_json::Value as Json;

use super::Probes;
use super::query::CompiledQuery;
use crate::definition::{Query, RaftDefinition};
use crate::http::Connection;
use crate::template::variables::NODE;
use crate::template::{Expr, to_json};
use crate::{Node, System};

const TIMEOUT: Duration = Duration::from_secs(2);

const NAMES: [&str; 14] = [
    "term",
    "id",
    "leader",
    "vote",
    "commit",
    "last",
    "terms",
    "voters",
    "voters-index",
    "disk",
    "synced-term",
    "synced-vote",
    "synced-index",
    "history",
];

/// The state of one group on one node, at one instant. Nodes have the system's own IDs.
#[derive(Debug, Clone, Default, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct RaftState {
    pub term: u64,
    pub id: Option<Json>,
    pub leader: Option<Json>,
    pub vote: Option<Json>,
    pub commit: Option<u64>,
    /// Index of the last entry in the log.
    pub last: Option<u64>,
    /// The first index and the number of each of the latest terms in the log, oldest first.
    #[serde(default)]
    pub terms: Vec<(u64, u64)>,
    /// The voters of the latest configuration in the log, and the index of its entry.
    #[serde(default)]
    pub voters: Vec<Json>,
    pub voters_index: Option<u64>,
    /// Changes when the node's data is deleted.
    pub disk: Option<Json>,
    pub synced_term: Option<u64>,
    pub synced_vote: Option<Json>,
    /// The node has acknowledged no later entry.
    pub synced_index: Option<u64>,
    /// Changes when the cluster is restored from a backup.
    pub history: Option<Json>,
}

impl RaftState {
    pub fn is_leader(&self) -> bool {
        self.id.is_some() && self.id == self.leader
    }

    /// The term of an entry, if it is in the known part of the log.
    pub fn term_at(&self, index: u64) -> Option<u64> {
        let (_, term) = self.terms.iter().rfind(|(first, _)| *first <= index)?;
        (index <= self.last?).then_some(*term)
    }
}

#[derive(Debug)]
pub(crate) struct Expressions {
    groups: Expr,
    answers: Vec<(String, Expr)>,
}

impl Expressions {
    pub(crate) fn compile(system: &System, raft: &RaftDefinition) -> Result<Self, YamlError> {
        let (engine, at) = (&system.engine, Cursor::root(&system.source).join("raft"));
        let mut answers = Vec::new();
        for (name, source) in &raft.answers {
            let at = at.join("answers").join(name.as_str());
            if !NAMES.contains(&name.as_str()) {
                let known = NAMES.join(", ");
                return Err(at.error(format!("unknown value `{name}`; expected one of {known}")));
            }
            let answer = at.check(engine.expression(source, &["json", "item"]))?;
            answers.push((name.clone(), answer));
        }
        if !raft.answers.contains_key("term") {
            return Err(at.join("answers").error("missing value `term`"));
        }
        let groups = engine.expression(&raft.groups, &["json", "text"]);
        let groups = at.join("groups").check(groups)?;
        Ok(Expressions { groups, answers })
    }

    fn states(&self, json: &Value, text: &str) -> Result<Vec<RaftState>, String> {
        let groups = self
            .groups
            .eval(&minijinja::context! { json => json.clone(), text })?;
        let mut states = Vec::new();
        for item in groups.try_iter().into_iter().flatten() {
            states.push(self.state(&minijinja::context! { json => json.clone(), item })?);
        }
        if states.is_empty() {
            return Err("`groups` is empty or not a list".into());
        }
        Ok(states)
    }

    fn state(&self, context: &Value) -> Result<RaftState, String> {
        let mut fields = serde_json::Map::new();
        for (name, answer) in &self.answers {
            let value = answer.eval(context)?;
            // Otherwise a misspelled field would silently disable a check.
            if value.is_undefined() {
                return Err(format!("the response has no value for `{name}`"));
            }
            fields.insert(name.clone(), to_json(&value));
        }
        serde_json::from_value(fields.into()).map_err(|error| error.to_string())
    }
}

/// Asks one node repeatedly, over one connection for as long as that lasts.
#[derive(Debug)]
pub struct RaftProbe {
    probes: Arc<Probes>,
    node: Node,
    context: Value,
    query: CompiledQuery,
    expressions: Expressions,
    connection: Connection,
    commands_run: u64,
}

impl RaftProbe {
    /// Returns `None` if the system file has no `raft:`.
    pub fn new(probes: &Arc<Probes>, node: &Node) -> Result<Option<RaftProbe>, String> {
        let system = &probes.system;
        let Some(raft) = &system.definition.raft else {
            return Ok(None);
        };
        let query = Query::one_of(raft.http.as_ref(), raft.command.as_ref())?;
        Ok(Some(RaftProbe {
            probes: Arc::clone(probes),
            node: node.clone(),
            context: system.node_context(node),
            query: CompiledQuery::new(system, &query, &NODE)?,
            expressions: Expressions::compile(system, raft).map_err(|error| error.message)?,
            connection: Connection::default(),
            commands_run: 0,
        }))
    }

    /// The state of each group.
    pub async fn ask(&mut self) -> Result<Vec<RaftState>, String> {
        let text = self.response().await?;
        match serde_json::from_str(&text) {
            Ok(json) => self.expressions.states(&json, &text),
            Err(error) => {
                let states = self.expressions.states(&Value::UNDEFINED, &text);
                states.map_err(|why| format!("{why}; the response is not JSON: {error}"))
            }
        }
    }

    async fn response(&mut self) -> Result<String, String> {
        let CompiledQuery::Http(request, addresses) = &self.query else {
            self.commands_run += 1;
            let (response, _) = self.probes.send(&self.query, &self.node).await?;
            return response.into_text();
        };
        let address = &addresses[&self.node.name];
        let request = request.render(address, &self.context)?;
        let answer = self.connection.send(address, request, TIMEOUT).await;
        let answer = answer.map_err(|failure| failure.to_string())?;
        if answer.status != 200 {
            return Err(format!("status {}", answer.status));
        }
        Ok(String::from_utf8_lossy(&answer.body).into_owned())
    }

    /// Identifies the connection of the latest answer. No connection survives a restart, so answers
    /// with the same number are from the same process. Each command has a number of its own.
    pub fn connection(&self) -> u64 {
        self.connection.sockets_opened() + self.commands_run
    }
}
