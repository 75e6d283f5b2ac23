//! The settings of a node, which change when it is upgraded or added to the cluster.

use std::collections::BTreeMap;
use std::sync::Arc;

use anyhow::{Result, anyhow};
use minijinja::value::Value;
use ordeal_agent::requests::daemons::{SUPERVISED, WriteDaemonFile};
use ordeal_control::Session;
use ordeal_control::daemon::Daemon;

use super::trace_file;
use crate::definition::DaemonDefinition;
use crate::{Node, System};

/// The inputs for rendering a node's command and files.
#[derive(Debug)]
pub(super) struct Settings {
    /// The system with the parameters of all upgrades of the node.
    pub(super) system: Arc<System>,
    /// The template variables from when the node was deployed or last added.
    pub(super) context: Value,
    node: Node,
}

impl System {
    /// The daemon that a deployment starts on a node.
    pub fn daemon_of(self: &Arc<Self>, node: &Node) -> Result<Daemon> {
        Settings::new(self, node).daemon(false)
    }

    /// The files that a deployment writes on a node, by their paths.
    pub fn files_of(self: &Arc<Self>, node: &Node) -> Result<BTreeMap<String, String>> {
        Settings::new(self, node).files()
    }

    /// Those of these files that have a secret, and that only the daemon's user may read.
    pub(super) fn private_files_of(self: &Arc<Self>, node: &Node) -> Result<Vec<String>> {
        let mut files = self.files_of(node)?;
        files.retain(|file, text| self.is_private(file, text));
        Ok(files.into_keys().collect())
    }

    /// Replaces one of these files on a node that is deployed.
    pub async fn rewrite_file(&self, session: &Session, file: &str, text: String) -> Result<()> {
        if !self.is_private(file, &text) {
            return Ok(session.write_file(file, text, 0o644).await?);
        }
        let request = WriteDaemonFile {
            daemon: self.definition.name.clone(),
            path: file.into(),
        };
        Ok(session.feed(request, text.as_bytes()).await?)
    }
}

impl Settings {
    pub(super) fn new(system: &Arc<System>, node: &Node) -> Settings {
        Settings {
            system: Arc::clone(system),
            context: system.node_context(node),
            node: node.clone(),
        }
    }

    pub(super) fn added(&self, node: &Node, members: &[&Node]) -> Settings {
        let node = Node {
            joins: true,
            ..node.clone()
        };
        Settings {
            system: Arc::clone(&self.system),
            context: self.system.context_among(&node, members),
            node,
        }
    }

    pub(super) fn upgraded(&self, with: &BTreeMap<String, serde_json::Value>) -> Result<Settings> {
        Ok(Settings {
            system: Arc::new(self.system.with(with).map_err(anyhow::Error::msg)?),
            context: self.context.clone(),
            node: self.node.clone(),
        })
    }

    pub(super) fn daemon(&self, traced: bool) -> Result<Daemon> {
        let name = &self.system.definition.name;
        let mut roles = Vec::new();
        for (role, definition) in self.system.daemons_on(&self.node) {
            let Some(role) = role else {
                return self.part(name.clone(), definition, traced);
            };
            roles.push(self.part(format!("{name}@{role}"), definition, traced)?);
        }
        Ok(Daemon::of_roles(name, roles))
    }

    fn part(&self, name: String, definition: &DaemonDefinition, traced: bool) -> Result<Daemon> {
        let (system, context) = (&self.system, &self.context);
        let argv = system
            .engine
            .command(&definition.argv, context)
            .and_then(|argv| system.as_its_user(argv, context))
            .map_err(|why| anyhow!("{name}: daemon: {why}"))?;
        let mut env = BTreeMap::new();
        for (name, value) in &definition.env {
            let value = system.engine.render(value, context);
            env.insert(name.clone(), value.map_err(|why| anyhow!(why))?);
        }
        if definition.supervised {
            env.insert(SUPERVISED.into(), "true".into());
        }
        if traced && let Some(variable) = &definition.trace {
            env.insert(variable.clone(), trace_file(definition));
        }
        Ok(Daemon {
            argv,
            env,
            cwd: "/".into(),
            log: definition.log.clone(),
            pidfile: Daemon::pidfile_of(&name),
            name,
            roles: Vec::new(),
        })
    }

    /// The contents of a node's configuration files, by path.
    pub(super) fn files(&self) -> Result<BTreeMap<String, String>> {
        let (system, context) = (&self.system, &self.context);
        let mut files = BTreeMap::new();
        for (file, template) in &system.definition.files {
            let text = system.engine.render(template, context);
            files.insert(file.clone(), text.map_err(|why| anyhow!("{file}: {why}"))?);
        }
        Ok(files)
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use ordeal_yaml::source::Source;

    use super::*;
    use crate::compile;

    #[test]
    fn an_upgrade_and_an_addition_both_last_in_either_order() {
        let file = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../playbooks/etcd/etcd.yaml");
        let nodes =
            (1..=2).map(|id| Node::new(format!("n{id}"), id, format!("10.77.0.{id}"), id > 1));
        let source = Source::read(&file).unwrap();
        let system = Arc::new(compile(&source, &BTreeMap::new(), nodes.collect()).unwrap());
        let all: Vec<&Node> = system.nodes.iter().collect();
        let with = BTreeMap::from([("election_ms".to_owned(), serde_json::json!(800))]);
        let founder = Settings::new(&system, all[0]);
        for settings in [
            founder.upgraded(&with).unwrap().added(all[0], &all),
            founder.added(all[0], &all).upgraded(&with).unwrap(),
        ] {
            let command = settings.daemon(false).unwrap().argv.join(" ");
            for part in ["--election-timeout=800", "state=existing", ",n2=http"] {
                assert!(command.contains(part), "{command}");
            }
        }
    }
}
