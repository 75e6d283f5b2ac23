//! Asks nodes for their groups and leaders, as `groups` or `leader` in the system file describes it.

use std::sync::Arc;
use std::time::Instant;

use futures::future::join_all;
use minijinja::value::{Value, ValueKind};

use super::failures::ProbeError;
use super::query::{CompiledQuery, Response};
use super::{NODES_SHOWN_MAX, PROBE_INTERVAL, Probes};
use crate::definition::Query;
use crate::groups::{Group, GroupView, Layout, SlotRange, UNDEFINED, slot_of};
use crate::template::Expr;
use crate::template::variables::{GROUP, NODE, PROBE};
use crate::{Node, System};

/// The slots of this many keys show whether `groups.slot` and `groups.slots` fit each other.
const SAMPLE_KEYS: usize = 16;

#[derive(Debug)]
pub(super) struct GroupsProbe {
    query: CompiledQuery,
    /// Of `leader`: one leader, or a list of them. Of `groups`: the list of items.
    list: Expr,
    /// None for `leader`.
    fields: Option<Fields>,
}

#[derive(Debug)]
struct Fields {
    name: Option<Expr>,
    leader: Expr,
    nodes: Option<Expr>,
    quorum: Option<Expr>,
    electors: Option<Expr>,
    slot: Option<Arc<Expr>>,
    slots: Option<Expr>,
}

/// The key of the expression that has failed, and the reason.
type Unfit = (&'static str, String);

impl GroupsProbe {
    pub(super) fn new(system: &System) -> Result<Option<GroupsProbe>, String> {
        let engine = &system.engine;
        let (query, list, fields) = match (&system.definition.groups, &system.definition.leader) {
            (Some(groups), _) => {
                let optional = |text: &Option<String>| engine.optional(text.as_deref(), &GROUP);
                let fields = Fields {
                    name: optional(&groups.name)?,
                    leader: engine.expression(&groups.leader, &GROUP)?,
                    nodes: optional(&groups.nodes)?,
                    quorum: optional(&groups.quorum)?,
                    electors: optional(&groups.electors)?,
                    slot: engine
                        .optional(groups.slot.as_deref(), &["key"])?
                        .map(Arc::new),
                    slots: optional(&groups.slots)?,
                };
                let query = Query::one_of(groups.http.as_ref(), groups.command.as_ref());
                (query, &groups.list, Some(fields))
            }
            (None, Some(leader)) => {
                let query = Query::one_of(leader.http.as_ref(), leader.command.as_ref());
                (query, &leader.answer, None)
            }
            (None, None) => return Ok(None),
        };
        Ok(Some(GroupsProbe {
            query: CompiledQuery::new(system, &query?, &NODE)?,
            list: engine.expression(list, &PROBE)?,
            fields,
        }))
    }

    /// Its key in the system file, and that of its first expression.
    fn keys(&self) -> [&'static str; 2] {
        match self.fields {
            Some(_) => ["groups", "list"],
            None => ["leader", "answer"],
        }
    }

    fn read(&self, system: &System, variables: &Value) -> Result<Vec<Group>, Unfit> {
        let [_, first_key] = self.keys();
        let list = self.list.eval(variables).map_err(|why| (first_key, why))?;
        if let Some(fields) = &self.fields {
            let items = items(&list).map_err(|why| (first_key, why))?;
            return fields.read(system, &items, variables);
        }
        let leaders = items(&list).unwrap_or_else(|_| vec![list]);
        let groups = leaders.iter().enumerate().map(|(position, leader)| Group {
            name: position.to_string(),
            leader: system.find_node(leader).map(|it| it.name.clone()),
            ..Group::default()
        });
        Ok(groups.collect())
    }
}

impl Fields {
    fn read(&self, system: &System, all: &[Value], variables: &Value) -> Result<Vec<Group>, Unfit> {
        let leaders = all.iter().map(|item| {
            let context = minijinja::context! { item => item.clone(), ..variables.clone() };
            self.leader.eval(&context).map_err(|why| ("leader", why))
        });
        let leaders: Vec<Value> = leaders.collect::<Result<_, _>>()?;
        let known = leaders.iter().filter(|it| system.find_node(it).is_some());
        let known = Value::from(known.cloned().collect::<Vec<_>>());
        let mut groups = Vec::new();
        for (position, (item, leader)) in all.iter().zip(&leaders).enumerate() {
            let context = minijinja::context! { item => item.clone(), leaders => known.clone(), ..variables.clone() };
            let list = |key, expression: &Option<Expr>| match expression {
                Some(it) => it
                    .eval(&context)
                    .and_then(|it| items(&it))
                    .map_err(|why| (key, why)),
                None => Ok(Vec::new()),
            };
            let name = match self.name.as_ref().map(|it| it.eval(&context)) {
                None => position.to_string(),
                Some(Ok(name)) if !name.is_undefined() && !name.is_none() => name.to_string(),
                Some(Ok(_)) => return Err(("name", "it has no value".into())),
                Some(Err(why)) => return Err(("name", why)),
            };
            if groups.iter().any(|it: &Group| it.name == name) {
                return Err(("name", format!("two groups have the name `{name}`")));
            }
            let nodes = node_names(system, &list("nodes", &self.nodes)?);
            let nodes = nodes.map_err(|why| ("nodes", why))?;
            if self.nodes.is_some() && nodes.is_empty() {
                return Err(("nodes", format!("the group {name} has no node")));
            }
            let quorum = self.quorum.as_ref().map(|it| count(&it.eval(&context)?));
            let electors = node_names(system, &list("electors", &self.electors)?);
            let slots = list("slots", &self.slots)?;
            let slots: Result<_, _> = slots.iter().map(SlotRange::new).collect();
            groups.push(Group {
                name,
                leader: system.find_node(leader).map(|it| it.name.clone()),
                rivals: Vec::new(),
                nodes,
                quorum: quorum.transpose().map_err(|why| ("quorum", why))?,
                electors: electors.map_err(|why| ("electors", why))?,
                slots: slots.map_err(|why| ("slots", why))?,
            });
        }
        Ok(groups)
    }
}

fn count(value: &Value) -> Result<usize, String> {
    match value.as_usize() {
        Some(count @ 1..) => Ok(count),
        _ if value.is_undefined() => Err(UNDEFINED.into()),
        _ => Err(format!(
            "{value:?} is no number of nodes; expected 1 or more"
        )),
    }
}

fn items(list: &Value) -> Result<Vec<Value>, String> {
    if list.is_undefined() {
        return Err(UNDEFINED.into());
    }
    if !matches!(list.kind(), ValueKind::Seq | ValueKind::Iterable) {
        return Err(format!("{list:?} is no list"));
    }
    Ok(list.try_iter().into_iter().flatten().collect())
}

/// The names of some nodes, in the order of the cluster.
fn node_names(system: &System, answers: &[Value]) -> Result<Vec<String>, String> {
    let found = answers.iter().map(|answer| {
        let node = system.find_node(answer);
        node.ok_or_else(|| format!("{answer:?} names no node"))
    });
    let found: Vec<&Node> = found.collect::<Result<_, _>>()?;
    let names = system.nodes.iter().map(|it| &it.name);
    let is_found = |name: &&String| found.iter().any(|it| it.name == **name);
    Ok(names.filter(is_found).cloned().collect())
}

impl Probes {
    /// The groups according to one node. Empty if the system has no leader.
    pub async fn groups_known_to(&self, node: &Node) -> Result<Vec<Group>, ProbeError> {
        let Some(probe) = &self.groups else {
            return Ok(Vec::new());
        };
        let [section, first_key] = probe.keys();
        let (response, variables) = self.send_as(section, &probe.query, node).await?;
        let groups = probe.read(&self.system, &variables);
        let groups = groups.map_err(|(key, why)| response.unfit(&format!("`{key}`: {why}")));
        // A node may know no leader for a while, but the probe has not worked until one does.
        let named = groups.as_ref().map_err(Clone::clone).and_then(|groups| {
            if groups.iter().any(|it| it.leader.is_some()) {
                return Ok(());
            }
            let answer = response.read(&probe.list, &variables)?;
            let answer = ordeal_yaml::source::shortened(format!("{answer:?}"), 200);
            Err(response.unfit(&if probe.fields.is_some() {
                format!("`leader` names no node for any item of {answer}")
            } else {
                format!("`{first_key}` is {answer}, which names no node")
            }))
        });
        self.note(&[section], node, &response, &named);
        if let Ok(groups) = &groups {
            self.note_slot(node, &response, groups);
        }
        groups
    }

    /// Notes whether each of some keys has a group. If that never holds, `slot` and `slots` do not fit each other.
    fn note_slot(&self, node: &Node, response: &Response, groups: &[Group]) {
        let Some(expression) = self.slot() else {
            return;
        };
        let placed = (0..SAMPLE_KEYS).try_for_each(|number| {
            let slot = slot_of(&expression, &format!("k{number}"))?;
            let found = groups.iter().any(|it| it.has_slot(&slot));
            let why = || format!("no group has {slot}, the slot of the key k{number}");
            found.then_some(()).ok_or_else(why)
        });
        let placed = placed.map_err(|why| response.unfit(&why));
        self.note(&["groups", "slot"], node, response, &placed);
    }

    fn slot(&self) -> Option<Arc<Expr>> {
        self.groups.as_ref()?.fields.as_ref()?.slot.clone()
    }

    /// The view of each node that answers. The ledger has the reasons of the others.
    pub(crate) async fn views(&self) -> Vec<GroupView> {
        let asked = self.system.nodes.iter().map(async |node| {
            let groups = self.groups_known_to(node).await.ok()?;
            Some((node.name.clone(), groups))
        });
        join_all(asked).await.into_iter().flatten().collect()
    }

    pub fn merge<'a>(&self, views: impl IntoIterator<Item = &'a GroupView>) -> Layout {
        Layout {
            groups: Layout::merge(views),
            slot: self.slot(),
        }
    }

    /// Asks all nodes for their groups.
    pub async fn layout(&self) -> Layout {
        self.merge(&self.views().await)
    }

    /// The leader according to most nodes. With several groups, that of the first one that has one.
    pub async fn leader(&self) -> Option<String> {
        self.leaders().await.into_iter().next()
    }

    /// The nodes that lead a group, according to most nodes, in the order of the groups.
    pub async fn leaders(&self) -> Vec<String> {
        self.layout().await.leaders()
    }

    /// Waits for a leader, as long as a node may take to become ready.
    pub async fn wait_leader(&self) -> Result<&Node, String> {
        let within = self.system.definition.ready.within.0;
        let deadline = Instant::now() + within;
        loop {
            let leader = self.leader().await;
            if let Some(node) = leader.and_then(|leader| self.system.node(&leader)) {
                return Ok(node);
            }
            if Instant::now() >= deadline {
                let within = within.as_secs_f64();
                let answers = self.describe_leaders().await;
                let section = self.groups.as_ref().map_or("leader", |it| it.keys()[0]);
                let key = self.system.name_key(&[section]);
                return Err(format!(
                    "timed out after {within} s waiting for a leader; check {key}, and if a command must \
                     form the cluster first, put it in `once: {{init: …}}`{answers}"
                ));
            }
            tokio::time::sleep(PROBE_INTERVAL).await;
        }
    }

    /// A line for each of the first nodes, with its response to the question for the leader.
    async fn describe_leaders(&self) -> String {
        let Some(probe) = &self.groups else {
            return String::new();
        };
        let nodes = self.system.nodes.iter().take(NODES_SHOWN_MAX);
        let lines = nodes.map(async |node| {
            let (response, variables) = match self.send(&probe.query, node).await {
                Ok(sent) => sent,
                Err(why) => return format!("\n{}: {why}", node.name),
            };
            let first_key = probe.keys()[1];
            let result = match (
                probe.read(&self.system, &variables),
                probe.list.eval(&variables),
            ) {
                (Err((key, why)), _) => format!("`{key}` fails: {why}"),
                (Ok(_), Err(why)) => format!("`{first_key}` fails: {why}"),
                (Ok(_), Ok(answer)) => format!("`{first_key}` is {answer:?}"),
            };
            let (name, summary) = (&node.name, response.summary());
            format!("\n{name}: its last response has {summary}, so {result}")
        });
        join_all(lines).await.concat()
    }
}
