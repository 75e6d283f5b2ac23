//! Compiles a system file to a [`System`].
//!
//! All templates must compile, and the outcome rules of every operation must cover every response.

use std::collections::BTreeMap;
use std::path::Path;

use minijinja::value::Value;
use ordeal_control::yaml::source::{Source, Step, YamlError, nearest};
use ordeal_control::{memory, secrets};

use super::definition::{Argument, Definition, MembersDefinition, Probe, Query, Request};
use super::outcome::Rules;
use super::raft_probe::Expressions;
use super::request::CompiledRequest;
use super::session::{self, Sessions};
use super::template::Engine;
use super::variables::{MEMBER, NODE, PROBE, without_node};
use super::{Node, System, http};

/// Checks that the system has these parameters. Returns the name of the first unknown one and an
/// error message.
pub fn check_parameters(
    definition: &Definition,
    with: &BTreeMap<String, serde_json::Value>,
) -> Result<(), (String, String)> {
    let unknown = with
        .keys()
        .find(|name| !definition.parameters.contains_key(*name));
    let Some(name) = unknown else { return Ok(()) };
    let known = || definition.parameters.keys().map(String::as_str);
    let hint = nearest(name, known()).map_or_else(
        || format!("expected one of {}", known().collect::<Vec<_>>().join(", ")),
        |near| format!("did you mean `{near}`?"),
    );
    let message = format!(
        "unknown parameter `{name}` for the system `{}`; {hint}",
        definition.name
    );
    Err((name.clone(), message))
}

/// Compiles a system file for a cluster with these nodes.
pub fn compile(
    source: &Source,
    with: &BTreeMap<String, serde_json::Value>,
    nodes: Vec<Node>,
) -> Result<System, YamlError> {
    let mut definition: Definition = source.parse()?;
    let mut parameters = definition.parameters.clone();
    parameters.extend(with.clone());
    for (at, name) in definition.secrets.iter().enumerate() {
        let value = parameters.get(name).and_then(serde_json::Value::as_str);
        let value = value.ok_or("no parameter with this name has a text".into());
        value.and_then(secrets::add).map_err(|why| {
            let path = ["secrets".into(), at.into()];
            source.error(&path, format!("secret `{name}`: {why}"))
        })?;
    }
    let strict = Engine::strict(&parameters);
    for (at, folder) in definition.data.iter_mut().enumerate() {
        let checked = strict.text(folder, &[]).and_then(|text| {
            let text = text.render(&Value::from(()))?;
            Ok(text.into_owned())
        });
        *folder = checked.map_err(|why| source.error(&["data".into(), at.into()], why))?;
    }
    let folder = source.file.parent().unwrap_or(Path::new("")).to_owned();
    let folder = if folder.is_dir() {
        folder
    } else {
        Path::new(".").to_owned()
    };
    let system = System {
        engine: Engine::new(&parameters),
        definition,
        parameters,
        nodes,
        source: source.clone(),
        folder,
    };
    let check = Check {
        source,
        definition: &system.definition,
        engine: system.engine.clone(),
        strict,
        contexts: system
            .nodes
            .iter()
            .map(|node| system.node_context(node))
            .collect(),
    };
    memory::guard(&source.file, || {
        check.deployment()?;
        if let (Some(_), Some(node)) = (&system.definition.messages, system.nodes.first()) {
            system
                .message_ports(node)
                .map_err(check.at(&["messages".into(), "ports".into()]))?;
        }
        for (name, fault) in &system.definition.faults {
            for (key, command) in fault.templates() {
                check.arguments(
                    command,
                    &["faults".into(), name.as_str().into(), key.into()],
                )?;
            }
        }
        check.client()?;
        check.operations()
    })?;
    Ok(system)
}

/// Protects folders such as `/var`, because data folders are emptied before a run.
fn is_safe_to_empty(folder: &str) -> bool {
    let names: Vec<&str> = folder
        .split('/')
        .filter(|name| !matches!(*name, "" | "."))
        .collect();
    let is_shared = matches!(
        names[..],
        [] | [_] | ["home" | "usr", _] | ["var", "lib" | "log" | "cache" | "tmp" | "run"]
    );
    folder.starts_with('/') && !folder.contains("..") && !is_shared
}

struct Check<'a> {
    source: &'a Source,
    definition: &'a Definition,
    engine: Engine,
    /// Refuses undefined fields.
    strict: Engine,
    /// The variables about each node.
    contexts: Vec<Value>,
}

impl Check<'_> {
    fn at(&self, path: &[Step]) -> impl Fn(String) -> YamlError {
        move |why| self.source.error(path, why)
    }

    fn text(&self, text: &str, names: &[&str], path: &[Step]) -> Result<(), YamlError> {
        self.engine
            .text(text, names)
            .map(drop)
            .map_err(self.at(path))
    }

    fn expression(&self, text: &str, names: &[&str], path: &[Step]) -> Result<(), YamlError> {
        let compiled = self.engine.expression(text, names);
        compiled.map(drop).map_err(self.at(path))
    }

    /// Checks a template about a node, and renders it for every node.
    fn node_text(&self, text: &str, path: &[Step]) -> Result<(), YamlError> {
        self.text(text, &NODE, path)?;
        for context in &self.contexts {
            let rendered = self.strict.render(text, context);
            rendered.map_err(self.at(path))?;
        }
        Ok(())
    }

    /// Checks a command, and renders it for every node.
    fn arguments(&self, arguments: &[Argument], path: &[Step]) -> Result<(), YamlError> {
        self.arguments_among(arguments, &NODE, &self.contexts, path)
    }

    fn arguments_among(
        &self,
        arguments: &[Argument],
        names: &[&str],
        contexts: &[Value],
        path: &[Step],
    ) -> Result<(), YamlError> {
        if arguments.is_empty() {
            return Err(self.source.error(path, "empty command"));
        }
        for (at, argument) in arguments.iter().enumerate() {
            let path = [path, &[at.into()]].concat();
            match argument {
                Argument::One(text) => self.text(text, names, &path)?,
                Argument::Group(group) => {
                    let with_item = [names, &["item"]].concat();
                    for expression in group.each.iter().chain(&group.when) {
                        self.expression(expression, names, &path)?;
                    }
                    for text in &group.args {
                        self.text(text, &with_item, &path)?;
                    }
                }
            }
            for context in contexts {
                let rendered = self.strict.command(std::slice::from_ref(argument), context);
                rendered.map_err(self.at(&path))?;
            }
        }
        Ok(())
    }

    fn deployment(&self) -> Result<(), YamlError> {
        let definition = self.definition;
        let build = definition.install.build.iter().flat_map(|it| &it.commands);
        for (at, command) in build.enumerate() {
            let path = ["install", "build", "commands"].map(Step::from);
            let path = [&path[..], &[at.into()]].concat();
            self.arguments_among(command, &[], &[Value::from(())], &path)?;
        }
        for (at, upload) in definition.install.upload.iter().enumerate() {
            let path = [Step::from("install"), "upload".into(), at.into()];
            self.node_text(&upload.from, &path)?;
            self.node_text(&upload.to, &path)?;
            if let Some(package) = &upload.package {
                self.node_text(package, &path)?;
            }
            if let Some(when) = &upload.when {
                self.expression(when, &NODE, &path)?;
            }
            u32::from_str_radix(&upload.mode, 8).map_err(|_| {
                let message = format!(
                    "invalid mode `{}`; expected octal digits, such as `755`",
                    upload.mode
                );
                self.source
                    .error(&[&path[..], &["mode".into()]].concat(), message)
            })?;
        }
        for (file, content) in &definition.files {
            self.node_text(content, &["files".into(), file.as_str().into()])?;
        }
        for (at, folder) in definition.data.iter().enumerate() {
            if !is_safe_to_empty(folder) {
                let path = ["data".into(), at.into()];
                let message = format!(
                    "invalid data folder `{folder}`; it is emptied before a run, so the path must be absolute \
                     and at least two levels deep, and not a shared folder such as /var/lib"
                );
                return Err(self.source.error(&path, message));
            }
        }
        for (name, commands) in [
            ("prepare", &definition.prepare),
            ("settle", &definition.settle),
        ] {
            for (at, command) in commands.iter().enumerate() {
                self.arguments(command, &[name.into(), at.into()])?;
            }
        }
        self.once()?;
        self.arguments(&definition.daemon.argv, &["daemon".into(), "argv".into()])?;
        for (name, value) in &definition.daemon.env {
            self.node_text(
                value,
                &["daemon".into(), "env".into(), name.as_str().into()],
            )?;
        }
        self.probe(&definition.ready, "ready")?;
        if let Some(members) = &definition.members {
            self.members(members)?;
        }
        if let Some(leader) = &definition.leader {
            self.probe(leader, "leader")?;
        }
        if let Some(state) = &definition.state {
            self.probe(state, "state")?;
        }
        if let Some(raft) = &definition.raft {
            self.probe_request(&raft.http, &["raft".into(), "http".into()])?;
            Expressions::compile(&self.engine, raft)
                .map_err(|(path, why)| self.source.error(&path, why))?;
        }
        let Some(gauges) = &definition.gauges else {
            return Ok(());
        };
        self.probe_request(&gauges.http, &["gauges".into(), "http".into()])?;
        for (name, answer) in &gauges.answers {
            let path = ["gauges".into(), "answers".into(), name.as_str().into()];
            self.expression(answer, &PROBE, &path)?;
        }
        Ok(())
    }

    fn once(&self) -> Result<(), YamlError> {
        let definition = self.definition;
        let path = |name: &str, at: usize| ["once".into(), name.into(), at.into()];
        for (at, command) in definition.once.prepare.iter().enumerate() {
            self.arguments(command, &path("prepare", at))?;
        }
        let names = match &definition.leader {
            Some(_) => [&NODE[..], &["leader"]].concat(),
            None => NODE.to_vec(),
        };
        // Any node can be the leader.
        let with_leader = |context: &Value| {
            let leader = context.get_attr("node").unwrap_or_default();
            minijinja::context! { leader, ..context.clone() }
        };
        let contexts: Vec<Value> = self.contexts.iter().map(with_leader).collect();
        for (at, command) in definition.once.settle.iter().enumerate() {
            self.arguments_among(command, &names, &contexts, &path("settle", at))?;
        }
        Ok(())
    }

    fn probe_request(&self, request: &Request, path: &[Step]) -> Result<(), YamlError> {
        CompiledRequest::compile(&self.engine, request, &NODE).map_err(self.at(path))?;
        let texts = [&request.path].into_iter().chain(&request.address);
        for text in texts.chain(request.headers.values()).chain(&request.body) {
            self.node_text(text, path)?;
        }
        if request.address.is_none() && self.definition.client.http.is_none() {
            return Err(self
                .source
                .error(path, "needs an `address`, because the client is not HTTP"));
        }
        Ok(())
    }

    fn query(&self, query: &Query, path: &[Step]) -> Result<(), YamlError> {
        let below = |key: &str| [path, &[key.into()]].concat();
        match query {
            Query::Http(request) => self.probe_request(request, &below("http")),
            Query::Command(command) => self.arguments(command, &below("command")),
        }
    }

    fn probe(&self, probe: &Probe, name: &str) -> Result<(), YamlError> {
        let path = [Step::from(name)];
        let query = Query::one_of(probe.http.as_ref(), probe.command.as_ref());
        self.query(&query.map_err(self.at(&path))?, &path)?;
        let path = [name.into(), "answer".into()];
        self.expression(&probe.answer, &PROBE, &path)
    }

    fn members(&self, members: &MembersDefinition) -> Result<(), YamlError> {
        let view = &members.view;
        let path = [Step::from("members"), "view".into()];
        let query = Query::one_of(view.http.as_ref(), view.command.as_ref());
        self.query(&query.map_err(self.at(&path))?, &path)?;
        let with_target = [&PROBE[..], &["target"]].concat();
        for expression in [&view.voters]
            .into_iter()
            .chain(&view.learners)
            .chain(&view.changing)
            .chain(&view.wiped)
            .chain(&view.version)
            .chain(&view.history)
            .chain(&view.lag)
            .chain(&members.again)
        {
            self.expression(expression, &with_target, &path)?;
        }
        for (name, query) in members.changes() {
            let path = [Step::from("members"), name.into()];
            match query {
                Query::Http(request) => {
                    CompiledRequest::compile(&self.engine, request, &MEMBER)
                        .map_err(self.at(&path))?;
                    if let Some(address) = &request.address {
                        self.node_text(address, &path)?;
                    }
                }
                Query::Command(command) => self.arguments_among(command, &MEMBER, &[], &path)?,
            }
        }
        Ok(())
    }

    fn client(&self) -> Result<(), YamlError> {
        let client = &self.definition.client;
        match (&client.http, &client.exec) {
            (Some(http), None) => {
                let path = [Step::from("client"), "http".into()];
                for (name, value) in &http.headers {
                    let path = [&path[..], &["headers".into(), name.as_str().into()]].concat();
                    self.text(value, &session::NAMES, &path)?;
                }
                self.node_text(&http.address, &[&path[..], &["address".into()]].concat())
            }
            (None, Some(exec)) => {
                let path = ["client".into(), "exec".into(), "argv".into()];
                if exec.shared {
                    let contexts = self.contexts.iter().take(1).map(without_node);
                    let contexts: Vec<Value> = contexts.collect();
                    self.arguments_among(&exec.argv, &NODE[1..], &contexts, &path)
                } else {
                    self.arguments(&exec.argv, &path)
                }
            }
            _ => Err(self
                .source
                .error(&["client".into()], "needs exactly one of `http` and `exec`")),
        }?;
        if let Some(retries) = &client.retries {
            self.expression(&retries.0, &[], &["client".into(), "retries".into()])?;
        }
        if let Some(session) = &client.session {
            let path = [Step::from("client"), "session".into()];
            Sessions::compile(&self.engine, client).map_err(self.at(&path))?;
            let request = Request {
                headers: session.headers.clone(),
                ..session.request.clone()
            };
            CompiledRequest::compile(&self.engine, &request, &http::NAMES)
                .map_err(self.at(&[&path[..], &["headers".into()]].concat()))?;
        }
        Rules::compile(&self.engine, client.outcome.iter())
            .map(drop)
            .map_err(self.at(&["client".into(), "outcome".into()]))
    }

    fn operations(&self) -> Result<(), YamlError> {
        let definition = self.definition;
        for (name, operation) in &definition.operations {
            let path = [Step::from("operations"), name.as_str().into()];
            if definition.client.http.is_none() {
                continue;
            }
            let Some(request) = &operation.request else {
                return Err(self
                    .source
                    .error(&path, "needs a `request`: the client is HTTP"));
            };
            CompiledRequest::compile(&self.engine, request, &http::NAMES)
                .map_err(self.at(&[&path[..], &["request".into()]].concat()))?;
            let shared = &definition.client.outcome;
            let rules = Rules::compile(&self.engine, operation.outcome.iter().chain(shared))
                .map_err(self.at(&[&path[..], &["outcome".into()]].concat()))?;
            if !rules.are_exhaustive() {
                return Err(self.source.error(
                    &path,
                    "the outcome rules do not cover every response; end them with `info: true`, here \
                     or under `client`",
                ));
            }
        }
        Ok(())
    }
}

impl System {
    /// The same system with some parameters changed.
    pub fn with(&self, changes: &BTreeMap<String, serde_json::Value>) -> Result<System, String> {
        check_parameters(&self.definition, changes).map_err(|(_, why)| why)?;
        let mut parameters = self.parameters.clone();
        parameters.extend(changes.clone());
        compile(&self.source, &parameters, self.nodes.clone()).map_err(|error| error.to_string())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_top_level_folder_is_never_a_data_folder() {
        assert!(is_safe_to_empty("/srv/db/"));
        for folder in [
            "/var/lib/",
            "/usr/lib",
            "/var",
            "/var/",
            "//",
            "/./var",
            "/var/x/..",
            "var/lib/x",
        ] {
            assert!(!is_safe_to_empty(folder), "{folder}");
        }
    }
}
