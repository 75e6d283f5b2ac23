//! A system file compiled for a cluster.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use minijinja::value::{Serde, Value};
use ordeal_agent::Pattern;
use ordeal_control::cluster::Host;
use ordeal_control::names;
use ordeal_yaml::source::Source;
use serde::ser::SerializeStruct as _;
use serde::{Deserialize, Serialize};

use crate::definition::extends::{Bases, folder_of};
use crate::definition::{Argument, Definition, Messages, Operation, Request, Starts};
use crate::gate::Gate;
use crate::http::Address;
use crate::template::Engine;
use crate::tls::Tls;

/// Whether the nodes of a system are the services of a Compose file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Services {
    None,
    /// They are, but the file is not known yet. Only the roles that the system file names exist.
    Awaited,
    Known,
}

/// A node of the cluster, as available in templates.
#[derive(Debug, Clone, Deserialize)]
pub struct Node {
    pub name: String,
    /// Counted from 1.
    pub id: u64,
    /// The address for clients and probes.
    pub address: String,
    /// The address for the other nodes. Usually the same.
    pub peer_address: String,
    /// True if the node is not an initial member and waits to be added.
    pub joins: bool,
    /// How often a run has added it to the members.
    #[serde(default)]
    pub join_count: u64,
    /// Its roles, in the order of their start. They are set when a system is compiled.
    #[serde(default)]
    pub roles: Vec<String>,
    /// The name that it was deployed with, which may not be its host's. Templates get it as `name`.
    #[serde(skip)]
    pub own_name: Option<String>,
    /// Its two addresses as the cluster knows them, if its host has others now.
    #[serde(skip)]
    pub moved_from: Option<[String; 2]>,
}

impl Serialize for Node {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let has_roles = !self.roles.is_empty();
        let mut node = serializer.serialize_struct("Node", 6 + usize::from(has_roles))?;
        node.serialize_field("name", self.name_in_system())?;
        node.serialize_field("id", &self.id)?;
        node.serialize_field("address", &self.address)?;
        node.serialize_field("peer_address", &self.peer_address)?;
        node.serialize_field("joins", &self.joins)?;
        node.serialize_field("join_count", &self.join_count)?;
        if has_roles {
            node.serialize_field("roles", &self.roles)?;
        }
        node.end()
    }
}

impl Node {
    /// A node with one address.
    pub fn new(name: impl Into<String>, id: u64, address: impl Into<String>, joins: bool) -> Node {
        let address = address.into();
        Node {
            name: name.into(),
            id,
            peer_address: address.clone(),
            address,
            joins,
            join_count: 0,
            roles: Vec::new(),
            own_name: None,
            moved_from: None,
        }
    }

    pub(crate) fn name_in_system(&self) -> &str {
        self.own_name.as_ref().unwrap_or(&self.name)
    }

    /// The node with the addresses that the cluster knows.
    pub(crate) fn before_move(&self) -> Node {
        let mut node = self.clone();
        if let Some(addresses) = node.moved_from.take() {
            [node.address, node.peer_address] = addresses;
        }
        node
    }

    /// False for a member of which an operator knows only the name or the id.
    pub fn has_known_address(&self) -> bool {
        !self
            .address
            .parse()
            .is_ok_and(|it: IpAddr| it.is_unspecified())
    }

    pub fn has_role(&self, role: &str) -> bool {
        self.roles.iter().any(|own| own == role)
    }

    /// The node on a host.
    pub fn on(host: &Host, joins: bool) -> Node {
        Node {
            peer_address: host.peer().to_string(),
            roles: Vec::from_iter(host.service.clone()),
            ..Node::new(&host.name, host.id, host.address.to_string(), joins)
        }
    }

    pub(crate) fn addresses(&self) -> [&String; 2] {
        [&self.address, &self.peer_address]
    }

    /// True if a text is one of the node's addresses, in any notation.
    pub(crate) fn has_address(&self, text: &str) -> bool {
        let parse = |text: &str| text.parse::<IpAddr>().ok().map(|it| it.to_canonical());
        let address = parse(text);
        let is_same = |own: &String| own == text || (address.is_some() && parse(own) == address);
        self.addresses().into_iter().any(is_same)
    }
}

/// A system definition compiled for a cluster.
#[derive(Debug)]
pub struct System {
    /// Those whose condition in `promises.only_if` is false with these parameters.
    pub unpromised_workloads: Vec<String>,
    pub definition: Definition,
    /// The parameters, including overrides from the playbook.
    pub parameters: BTreeMap<String, serde_json::Value>,
    pub nodes: Vec<Node>,
    /// The file with the definition. Its text includes the files that it extends.
    pub source: Source,
    /// The folder of that file. See [`local`](Self::local) for relative paths.
    pub folder: PathBuf,
    pub bases: Bases,
    /// The servers to fetch, as the parameters select them.
    pub(crate) sources: Vec<crate::sources::Chosen>,
    pub services: Services,
    /// The certificates for `https` addresses.
    pub tls: Option<Arc<Tls>>,
    /// Further files for each node, by path, which only root may read. Operators set them.
    pub private_files: BTreeMap<String, String>,
    /// The sources that only backups need. A test run does without them.
    pub(crate) backup_tools: Vec<crate::sources::Chosen>,
    /// Applies faults to the connections of clients.
    pub gate: Arc<Gate>,
    pub(crate) engine: Engine,
}

impl System {
    /// Finds a path of the definition on this machine: beside its file, or else beside the nearest
    /// file that it extends.
    pub fn local(&self, path: impl AsRef<Path>) -> PathBuf {
        let path = path.as_ref();
        let beside = |file: &PathBuf| Some(folder_of(file).join(path)).filter(|it| it.exists());
        let mut files = std::iter::once(&self.source.file).chain(&self.bases.files);
        let found = files.find_map(beside);
        found.unwrap_or_else(|| self.folder.join(path))
    }

    /// Makes deployments also install the tools of `backup.sources`.
    pub fn include_backup_tools(&mut self) {
        self.sources.append(&mut self.backup_tools);
    }

    /// Finds an operation: first `workload.operation`, then `operation`.
    pub(crate) fn operation(&self, kind: &str, f: &str) -> Option<&Operation> {
        let operations = &self.definition.operations;
        operations
            .get(&format!("{kind}.{f}"))
            .or_else(|| operations.get(f))
    }

    /// The operations available to a kind of workload.
    pub(crate) fn operations(&self, kind: &str) -> impl Iterator<Item = (&str, &Operation)> {
        self.definition.operations.keys().filter_map(move |name| {
            let f = name.split_once('.').map_or(name.as_str(), |(_, f)| f);
            Some((f, self.operation(kind, f)?))
        })
    }

    /// Checks that the system defines all operations that a workload needs.
    pub fn check_operations<'a>(
        &self,
        kind: &str,
        needed: impl Iterator<Item = &'a str>,
    ) -> Result<(), String> {
        let missing = needed.filter(|f| self.operation(kind, f).is_none());
        let missing = missing.collect::<Vec<_>>().join(", ");
        if missing.is_empty() {
            return Ok(());
        }
        Err(format!(
            "the system `{}` does not define {missing} for the workload `{kind}`; it defines {}. \
             Add them, or leave them out of the workload with `mix:`",
            self.definition.name,
            names::join(self.definition.operations.keys(), ", ")
        ))
    }

    /// The template variables for a node: `node`, `nodes`, `founders` and `members`. The members
    /// are the founders.
    pub(crate) fn node_context(&self, node: &Node) -> Value {
        let founders = self.nodes.iter().filter(|node| !node.joins);
        self.context_among(node, &founders.collect::<Vec<_>>())
    }

    /// Like [`node_context`](Self::node_context), with the current members.
    pub(crate) fn context_among(&self, node: &Node, members: &[&Node]) -> Value {
        let (node, nodes) = (Value::from(Serde(node)), Value::from(Serde(&self.nodes)));
        let founders: Vec<&Node> = self.nodes.iter().filter(|node| !node.joins).collect();
        let (founders, members) = (Value::from(Serde(&founders)), Value::from(Serde(&members)));
        minijinja::context! { node, nodes, founders, members }
    }

    /// True if a node runs only while it is a member.
    pub fn starts_when_added(&self) -> bool {
        let members = self.definition.members.as_ref();
        members.is_some_and(|members| members.starts != Starts::WithAll)
    }

    pub fn node(&self, name: &str) -> Option<&Node> {
        self.nodes.iter().find(|node| node.name == name)
    }

    /// Finds a node by its name, id or address. The address can have a port, and can be part of a
    /// URL.
    pub(crate) fn find_node(&self, answer: &Value) -> Option<&Node> {
        let text = answer.to_string();
        let authority = text
            .split_once("://")
            .map_or(text.as_str(), |(_, rest)| rest);
        let url = Address::parse(&format!("http://{authority}"));
        let host = url.as_ref().map_or(text.as_str(), Address::host);
        let find = |host: &str| {
            let mut moved = self.nodes.iter().filter(|node| node.moved_from.is_some());
            let moved = moved.find(|node| node.before_move().has_address(host));
            moved.or_else(|| self.nodes.iter().find(|node| node.has_address(host)))
        };
        let is_named = |node: &&Node| node.name_in_system() == text || node.id.to_string() == text;
        let found = self.nodes.iter().find(is_named);
        // Some servers write an IPv6 address and a port without brackets.
        let found = found.or_else(|| find(&text)).or_else(|| find(host));
        found.or_else(|| find(text.rsplit_once(':')?.0))
    }

    /// The address for a probe. The default is the client's address.
    pub(crate) fn address_for(&self, request: &Request, node: &Node) -> Result<Address, String> {
        let http = self.definition.client.http.as_ref();
        let template = request.address.as_ref().or(http.map(|http| &http.address));
        let template = template.ok_or("needs an `address`, because the client is not HTTP")?;
        self.address(template, node)
    }

    /// The address to which HTTP clients send their requests.
    pub fn client_address(&self, node: &Node) -> Result<Address, String> {
        let http = self.definition.client.http.as_ref();
        self.address(&http.ok_or("the client is not HTTP")?.address, node)
    }

    /// Renders the template of an address.
    pub(crate) fn address(&self, template: &str, node: &Node) -> Result<Address, String> {
        let text = self.engine.render(template, &self.node_context(node))?;
        Address::parse_with(&text, self.tls.as_ref())
    }

    /// The commands that install, verify and heal a fault of the system file on a node.
    pub fn fault_commands(&self, name: &str, node: &Node) -> Result<Vec<Vec<String>>, String> {
        let faults = &self.definition.faults;
        let Some(fault) = faults.get(name) else {
            let hint = if faults.is_empty() {
                "add `faults:` to its file".to_owned()
            } else {
                format!("expected one of {}", names::join(faults.keys(), ", "))
            };
            let system = &self.definition.name;
            return Err(format!(
                "unknown fault `{name}` for the system `{system}`; {hint}"
            ));
        };
        let context = self.node_context(node);
        let mut commands = Vec::new();
        for (key, template) in fault.templates() {
            let command = self.engine.command(template, &context)?;
            if command.is_empty() {
                return Err(format!(
                    "`{key}` of the fault `{name}` is empty on {}",
                    node.name
                ));
            }
            commands.push(command);
        }
        Ok(commands)
    }

    /// Renders a command of the section `backup`.
    pub fn backup_command(
        &self,
        command: &[Argument],
        node: &Node,
        file: &str,
    ) -> Result<Vec<String>, String> {
        let context = minijinja::context! { file, ..self.node_context(node) };
        self.engine.command(command, &context)
    }

    pub fn messages(&self) -> Result<&Messages, String> {
        self.definition.messages.as_ref().ok_or_else(|| {
            let name = &self.definition.name;
            format!(
                "the system `{name}` does not describe its messages; add `messages:` to its file"
            )
        })
    }

    /// The pattern for a kind of message.
    pub fn message_kind(&self, name: &str) -> Result<&Pattern, String> {
        let kinds = &self.messages()?.kinds;
        kinds.get(name).ok_or_else(|| {
            let known = names::join(kinds.keys(), ", ");
            format!(
                "unknown kind of message `{name}`; `messages.kinds` of the system has [{known}]"
            )
        })
    }

    /// The ports on which a node accepts other nodes.
    pub fn message_ports(&self, node: &Node) -> Result<Vec<u16>, String> {
        let ports = &self.messages()?.ports;
        if ports.is_empty() {
            return Err("expected at least one port".into());
        }
        let ports = ports.iter().map(|port| {
            let port = self.engine.render(port, &self.node_context(node))?;
            port.parse().map_err(|_| format!("invalid port `{port}`"))
        });
        ports.collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::compile;

    fn etcd() -> System {
        let file = std::path::Path::new(env!("CARGO_MANIFEST_DIR"));
        let file = file.join("../../playbooks/etcd/etcd.yaml");
        let nodes = (1..=3)
            .map(|id| Node::new(format!("n{id}"), id, format!("10.77.0.{}", 10 * id), id > 2));
        let source = Source::read(&file).expect("the file exists");
        compile(&source, &BTreeMap::new(), nodes.collect()).expect("the definition is valid")
    }

    fn etcd_with(old: &str, new: &str) -> Option<System> {
        let System {
            mut source, nodes, ..
        } = etcd();
        assert!(source.text.contains(old));
        source.text = source.text.replace(old, new);
        compile(&source, &BTreeMap::new(), nodes).ok()
    }

    #[test]
    fn a_node_is_found_by_name_id_address_or_url() {
        let system = etcd();
        for text in [
            "n2",
            "2",
            "10.77.0.20",
            "10.77.0.20:2380",
            "http://10.77.0.20:2380",
            "https://10.77.0.20:2380",
        ] {
            let found = system.find_node(&Value::from(text));
            assert_eq!(found.map(|node| node.id), Some(2), "{text}");
        }
        for text in ["n4", "10.77.0.2", "http://10.77.0.2:2380", ""] {
            assert!(system.find_node(&Value::from(text)).is_none(), "{text}");
        }
    }

    #[test]
    fn a_node_can_have_ipv6_addresses_for_clients_and_for_peers() {
        let nodes = (1..=2).map(|id| Node {
            peer_address: format!("fd88::{id}"),
            ..Node::new(format!("n{id}"), id, format!("fd77::{id}"), false)
        });
        let system = compile(&etcd().source, &BTreeMap::new(), nodes.collect()).unwrap();
        let context = system.node_context(&system.nodes[1]);
        let argv = &system.definition.daemon.as_ref().unwrap().argv;
        let argv = system.engine.command(argv, &context).unwrap();
        for argument in [
            "--listen-client-urls=http://[fd77::2]:2379",
            "--initial-cluster=n1=http://[fd88::1]:2380,n2=http://[fd88::2]:2380",
        ] {
            assert!(argv.contains(&argument.into()), "{argv:?}");
        }
        for text in [
            "fd77::2",
            "fd88:0:0:0:0:0:0:2",
            "[fd88::2]:2380",
            "fd77::2:2379",
            "http://[fd77::2]",
        ] {
            let found = system.find_node(&Value::from(text));
            assert_eq!(found.map(|node| node.id), Some(2), "{text}");
        }
    }

    #[test]
    fn a_node_added_later_is_started_with_the_current_members() {
        let system = etcd();
        let initial_members = |context: Value| {
            let argv = &system.definition.daemon.as_ref().unwrap().argv;
            let argv = system.engine.command(argv, &context);
            let argv = argv.expect("the templates are valid");
            let list = argv
                .into_iter()
                .find(|argument| argument.starts_with("--initial-cluster="));
            list.expect("etcd gets its members")
                .matches("http://")
                .count()
        };
        let all: Vec<&Node> = system.nodes.iter().collect();
        assert_eq!(initial_members(system.node_context(all[0])), 2, "founders");
        assert_eq!(initial_members(system.context_among(all[2], &all)), 3);
        assert!(system.starts_when_added());
    }

    #[test]
    fn the_expression_for_wiped_nodes_is_checked() {
        assert!(etcd_with("voters: json", "wiped: json.x\n    voters: json").is_some());
        assert!(etcd_with("voters: json", "wiped: typo.x\n    voters: json").is_none());
    }

    #[test]
    fn a_system_that_starts_slowly_gets_more_time_for_its_setup() {
        for (within, seconds) in [("within: 5m", 300), ("within: 1s", 30)] {
            let system = etcd_with("within: 30s", within).unwrap();
            assert_eq!(system.definition.setup_timeout().as_secs(), seconds);
        }
    }

    #[test]
    fn an_address_can_use_the_founders() {
        let system = etcd_with("node.address", "founders[0].address").unwrap();
        let ready = system.definition.ready.http.as_ref().unwrap();
        let address = system.address_for(ready, &system.nodes[1]).unwrap();
        assert_eq!(address.host(), "10.77.0.10");
    }
}
