//! Gives the nodes their roles, and tells which daemons a node runs and which nodes clients call.

use std::collections::BTreeMap;

use minijinja::value::{Serde, Value};
use ordeal_yaml::cursor::Cursor;
use ordeal_yaml::source::{Source, YamlError};
use serde_json::{Value as Json, json};

use crate::definition::{DaemonDefinition, Definition, extends};
use crate::system::{Node, System};
use crate::template::Engine;

/// The largest cluster that [`nodes_needed`] considers.
const NODES_TRIED_MAX: usize = 16;

/// Sets the roles of the nodes.
pub(crate) fn assign(
    definition: &Definition,
    engine: &Engine,
    nodes: &mut [Node],
    root: &Cursor,
) -> Result<(), YamlError> {
    let at = root.join("roles");
    match (&definition.daemon, definition.roles.is_empty()) {
        (Some(_), true) => {
            for node in nodes {
                node.roles.clear();
            }
            return Ok(());
        }
        (None, true) => return Err(root.error("missing field `daemon`")),
        (Some(_), false) => {
            return Err(at.error(
                "needs either `daemon` or `roles`; `daemon: null` removes an inherited one",
            ));
        }
        (None, false) => {}
    }
    if definition.parameters.contains_key("roles") {
        let at = root.join("parameters").join("roles");
        return Err(at.error("`roles` has the nodes of each role; rename this parameter"));
    }
    for node in nodes.iter_mut() {
        node.roles.clear();
    }
    let all = Value::from(Serde(&*nodes));
    let mut logs = BTreeMap::new();
    for (name, role) in definition.roles.iter() {
        let daemon = role
            .daemon
            .as_ref()
            .ok_or_else(|| at.join(name).error("missing field `daemon`"))?;
        if let Some(other) = logs.insert(&daemon.log, name) {
            let at = at.join(name).join("daemon").join("log");
            return Err(at.error(format!(
                "the role `{other}` has the same log; name another file"
            )));
        }
        let (on, at) = (role.on.as_ref(), at.join(name).join("on"));
        let on = on.map_or("true", |on| on.0.as_str());
        let on = at.check(engine.expression(on, &["node", "nodes"]))?;
        for node in nodes.iter_mut() {
            let context =
                minijinja::context! { node => Value::from(Serde(&*node)), nodes => all.clone() };
            if at.check(on.eval(&context))?.is_true() {
                node.roles.push(name.to_owned());
            }
        }
    }
    if let Some(node) = nodes.iter().find(|node| node.roles.is_empty()) {
        let name = &node.name;
        return Err(at.error(format!(
            "{name} has no role; change an `on`, or use fewer nodes"
        )));
    }
    if !nodes.is_empty() && !nodes.iter().any(|node| serves_clients(definition, node)) {
        let count = nodes.len();
        return Err(at.error(format!(
            "none of the {count} nodes has a role that serves clients; change an `on`, or use more nodes"
        )));
    }
    Ok(())
}

/// The template variable `roles`, if the system has any.
pub(crate) fn variable(definition: &Definition, nodes: &[Node]) -> Option<(String, Json)> {
    let roles = definition.roles.iter().map(|(role, _)| {
        let nodes: Vec<&Node> = nodes.iter().filter(|node| node.has_role(role)).collect();
        (role, nodes)
    });
    let roles: BTreeMap<&str, Vec<&Node>> = roles.collect();
    (!roles.is_empty()).then(|| ("roles".to_owned(), json!(roles)))
}

fn serves_clients(definition: &Definition, node: &Node) -> bool {
    let mut roles = definition.roles.iter();
    definition.roles.is_empty() || roles.any(|(name, role)| role.clients && node.has_role(name))
}

/// The smallest cluster with `at_least` nodes in which the most roles have a node.
pub fn nodes_needed(source: &Source, with: &BTreeMap<String, Json>, at_least: usize) -> usize {
    let merged = extends::merge(source).ok().flatten();
    let source = merged.as_ref().map_or(source, |(merged, _)| &merged.source);
    let definition = source.parse::<Definition>().ok();
    let Some(mut definition) = definition.filter(|it| !it.roles.is_empty()) else {
        return at_least;
    };
    definition.type_defaults(&source.text);
    let mut parameters = definition.parameters.clone();
    parameters.extend(definition.typed(with));
    let engine = Engine::strict(&parameters);
    let staffed = |count: &usize| {
        let ids = 1..=*count as u64;
        let nodes = ids.map(|id| Node::new(format!("n{id}"), id, format!("192.0.2.{id}"), false));
        let mut nodes: Vec<Node> = nodes.collect();
        assign(&definition, &engine, &mut nodes, &Cursor::root(source)).ok()?;
        let roles = definition.roles.iter();
        let staffed = roles.filter(|(role, _)| nodes.iter().any(|node| node.has_role(role)));
        Some(staffed.count())
    };
    // Of equal ones, the last is chosen.
    let counts = (at_least..=NODES_TRIED_MAX).rev();
    counts.max_by_key(staffed).unwrap_or(at_least)
}

impl System {
    /// False if the node only has roles that clients do not call.
    pub fn serves_clients(&self, node: &Node) -> bool {
        serves_clients(&self.definition, node)
    }

    /// The indexes of the nodes that clients call. There is at least one.
    pub fn servers(&self) -> Vec<usize> {
        let all = 0..self.nodes.len();
        all.filter(|at| self.serves_clients(&self.nodes[*at]))
            .collect()
    }

    /// The node for the commands of `once`.
    pub fn first_server(&self) -> &Node {
        &self.nodes[self.servers()[0]]
    }

    /// The nodes that have a role.
    pub fn nodes_of(&self, role: &str) -> Result<Vec<&Node>, String> {
        let known: Vec<&str> = self.definition.roles.iter().map(|(name, _)| name).collect();
        if known.contains(&role) {
            return Ok(self.nodes.iter().filter(|it| it.has_role(role)).collect());
        }
        let hint = if known.is_empty() {
            "add `roles:` to its file".to_owned()
        } else {
            format!("expected one of {}", known.join(", "))
        };
        let system = &self.definition.name;
        Err(format!(
            "unknown role `{role}` for the system `{system}`; {hint}"
        ))
    }

    /// The daemons of a node, in the order of their start, each with its role.
    pub(crate) fn daemons_on(&self, node: &Node) -> Vec<(Option<&str>, &DaemonDefinition)> {
        let all = self.definition.daemons();
        all.filter(|(role, _)| role.is_none_or(|role| node.has_role(role)))
            .collect()
    }
}
