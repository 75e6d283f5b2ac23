//! Checks each template of a system file with the variables that it will get.

use std::collections::BTreeMap;

use minijinja::value::Value;
use ordeal_yaml::cursor::Cursor;
use ordeal_yaml::source::YamlError;

use crate::System;
use crate::client::http;
use crate::client::outcome::Rules;
use crate::client::session::{self, Sessions};
use crate::definition::groups::GroupsDefinition;
use crate::definition::{Argument, DaemonDefinition, MembersDefinition, Probe, Query, Request};
use crate::http::NEEDS_TLS;
use crate::probe::raft::Expressions;
use crate::template::Engine;
use crate::template::request::CompiledRequest;
use crate::template::variables::{GROUP, MEMBER, NODE, PROBE, without_node};

pub(super) fn check(system: &System, strict: &Engine, root: &Cursor) -> Result<(), YamlError> {
    let contexts = system.nodes.iter().map(|node| system.node_context(node));
    let check = Check {
        system,
        strict,
        names: NODE.to_vec(),
        contexts: contexts.collect(),
    };
    check.install(&root.join("install"))?;
    check.deployment(root)?;
    check.probes(root)?;
    check.faults(root)?;
    check.chores(&root.join("chores"))?;
    check.backup(&root.join("backup"))?;
    check.client(&root.join("client"))?;
    check.operations(&root.join("operations"))
}

/// Checks templates that have the same variables.
struct Check<'a> {
    system: &'a System,
    /// Refuses undefined fields.
    strict: &'a Engine,
    names: Vec<&'static str>,
    /// Values of the variables, usually for each node. Templates are rendered with all of them.
    contexts: Vec<Value>,
}

impl Check<'_> {
    /// A check for templates with other variables, whose values are not known yet.
    fn with_names(&self, names: &[&'static str]) -> Self {
        Check {
            names: names.to_vec(),
            contexts: Vec::new(),
            ..*self
        }
    }

    fn expression(&self, text: &str, at: &Cursor) -> Result<(), YamlError> {
        at.check(self.system.engine.expression(text, &self.names).map(drop))
    }

    fn text(&self, text: &str, at: &Cursor) -> Result<(), YamlError> {
        at.check(self.system.engine.text(text, &self.names))?;
        for context in &self.contexts {
            at.check(self.strict.render(text, context))?;
        }
        Ok(())
    }

    fn texts(&self, texts: &BTreeMap<String, String>, at: &Cursor) -> Result<(), YamlError> {
        let mut texts = texts.iter();
        texts.try_for_each(|(key, text)| self.text(text, &at.join(key.as_str())))
    }

    fn command(&self, arguments: &[Argument], at: &Cursor) -> Result<(), YamlError> {
        if arguments.is_empty() {
            return Err(at.error("empty command"));
        }
        for (index, argument) in arguments.iter().enumerate() {
            let at = at.join(index);
            match argument {
                Argument::One(text) => self.text(text, &at)?,
                Argument::Group(group) => {
                    for expression in group.each.iter().chain(&group.when) {
                        self.expression(expression, &at)?;
                    }
                    let with_item = self.with_names(&[&self.names[..], &["item"]].concat());
                    for text in &group.args {
                        with_item.text(text, &at)?;
                    }
                    for context in &self.contexts {
                        at.check(self.strict.command(std::slice::from_ref(argument), context))?;
                    }
                }
            }
        }
        Ok(())
    }

    fn commands(&self, commands: &[Vec<Argument>], at: &Cursor) -> Result<(), YamlError> {
        let mut commands = commands.iter().enumerate();
        commands.try_for_each(|(index, command)| self.command(command, &at.join(index)))
    }

    fn request(&self, request: &Request, at: &Cursor) -> Result<(), YamlError> {
        at.check(CompiledRequest::compile(&self.system.engine, request, &self.names).map(drop))
    }

    fn install(&self, at: &Cursor) -> Result<(), YamlError> {
        let install = &self.system.definition.install;
        if let Some(build) = &install.build {
            let mut local = self.with_names(&[]);
            local.contexts.push(Value::from(()));
            local.commands(&build.commands, &at.join("build").join("commands"))?;
            if let Some(when) = &build.when {
                local.expression(when, &at.join("build").join("when"))?;
            }
        }
        for (index, upload) in install.upload.iter().enumerate() {
            let (at, mode) = (at.join("upload").join(index), &upload.mode);
            let paths = [&upload.from, &upload.to];
            for text in paths.into_iter().chain(&upload.package) {
                self.text(text, &at)?;
            }
            if let Some(when) = &upload.when {
                self.expression(when, &at)?;
            }
            if u32::from_str_radix(mode, 8).is_err() {
                let why = format!("invalid mode `{mode}`; expected octal digits, such as `755`");
                return Err(at.join("mode").error(why));
            }
        }
        Ok(())
    }

    fn deployment(&self, root: &Cursor) -> Result<(), YamlError> {
        let definition = &self.system.definition;
        if definition.start_in_turn && definition.daemon.is_none() {
            return Err(root
                .join("start_in_turn")
                .error("needs `daemon`; roles start in their own order"));
        }
        self.texts(&definition.files, &root.join("files"))?;
        if let Some(run_as) = &definition.run_as {
            self.texts(&run_as.env, &root.join("run_as").join("env"))?;
        }
        self.commands(&definition.prepare, &root.join("prepare"))?;
        self.commands(&definition.settle, &root.join("settle"))?;
        self.commands(&definition.once.prepare, &root.join("once").join("prepare"))?;
        self.commands(&definition.once.init, &root.join("once").join("init"))?;

        let mut settled = self.with_names(&NODE);
        if definition.has_leader() {
            settled.names.push("leader");
        }
        // Any node can be the leader.
        settled.contexts.extend(self.contexts.iter().map(|context| {
            let leader = context.get_attr("node").unwrap_or_default();
            minijinja::context! { leader, ..context.clone() }
        }));
        settled.commands(&definition.once.settle, &root.join("once").join("settle"))?;

        for (index, name) in definition.tls.iter().flat_map(|it| &it.names).enumerate() {
            self.text(name, &root.join("tls").join("names").join(index))?;
        }
        if let Some(daemon) = &definition.daemon {
            self.daemon(daemon, &root.join("daemon"))?;
        }
        for (name, role) in definition.roles.iter() {
            let (mut own, at) = (self.with_names(&NODE), root.join("roles").join(name));
            let nodes = self.system.nodes.iter().filter(|node| node.has_role(name));
            own.contexts
                .extend(nodes.map(|node| self.system.node_context(node)));
            role.daemon
                .iter()
                .try_for_each(|it| own.daemon(it, &at.join("daemon")))?;
            own.commands(&role.init, &at.join("init"))?;
            if let Some(ready) = &role.ready {
                own.probe(ready, &at.join("ready"))?;
            }
        }
        Ok(())
    }

    fn daemon(&self, daemon: &DaemonDefinition, at: &Cursor) -> Result<(), YamlError> {
        self.command(&daemon.argv, &at.join("argv"))?;
        self.texts(&daemon.env, &at.join("env"))
    }

    fn probe(&self, probe: &Probe, at: &Cursor) -> Result<(), YamlError> {
        self.query(
            Query::one_of(probe.http.as_ref(), probe.command.as_ref()),
            at,
        )?;
        self.with_names(&PROBE)
            .expression(&probe.answer, &at.join("answer"))
    }

    fn address(&self, template: &str, at: &Cursor) -> Result<(), YamlError> {
        self.text(template, at)?;
        for context in self.contexts.iter().take(1) {
            let address = at.check(self.strict.render(template, context))?;
            if address.starts_with("https:") && self.system.tls.is_none() {
                return Err(at.error(NEEDS_TLS));
            }
        }
        Ok(())
    }

    fn probes(&self, root: &Cursor) -> Result<(), YamlError> {
        let (definition, response) = (&self.system.definition, self.with_names(&PROBE));
        for (name, probe) in [
            ("ready", Some(&definition.ready)),
            ("version", definition.version.as_ref()),
            ("leader", definition.leader.as_ref()),
            ("state", definition.state.as_ref()),
        ] {
            if let Some(probe) = probe {
                self.probe(probe, &root.join(name))?;
            }
        }
        let health = definition.health.clone().unwrap_or_default();
        for (name, probe) in [
            ("alarms", health.alarms),
            ("commit", health.commit),
            ("stored", health.stored),
            ("state", health.state),
        ] {
            if let Some(probe) = probe {
                self.probe(&probe, &root.join("health").join(name))?;
            }
        }
        if let Some(members) = &definition.members {
            self.members(members, &root.join("members"))?;
        }
        if let Some(groups) = &definition.groups {
            self.groups(groups, &root.join("groups"))?;
        }
        if let Some(raft) = &definition.raft {
            let query = Query::one_of(raft.http.as_ref(), raft.command.as_ref());
            self.query(query, &root.join("raft"))?;
            Expressions::compile(self.system, raft)?;
        }
        if let Some(gauges) = &definition.gauges {
            let at = root.join("gauges");
            self.query(
                Query::one_of(gauges.http.as_ref(), gauges.command.as_ref()),
                &at,
            )?;
            for (name, answer) in &gauges.answers {
                response.expression(answer, &at.join("answers").join(name.as_str()))?;
            }
        }
        Ok(())
    }

    fn groups(&self, groups: &GroupsDefinition, at: &Cursor) -> Result<(), YamlError> {
        self.query(
            Query::one_of(groups.http.as_ref(), groups.command.as_ref()),
            at,
        )?;
        if groups.slot.is_some() != groups.slots.is_some() {
            return Err(at.error("needs both `slot` and `slots`, or neither"));
        }
        for (key, expression, names) in [
            ("list", Some(&groups.list), &PROBE[..]),
            ("name", groups.name.as_ref(), &GROUP),
            ("leader", Some(&groups.leader), &GROUP),
            ("nodes", groups.nodes.as_ref(), &GROUP),
            ("quorum", groups.quorum.as_ref(), &GROUP),
            ("electors", groups.electors.as_ref(), &GROUP),
            ("slot", groups.slot.as_ref(), &["key"]),
            ("slots", groups.slots.as_ref(), &GROUP),
        ] {
            if let Some(expression) = expression {
                self.with_names(names)
                    .expression(expression, &at.join(key))?;
            }
        }
        Ok(())
    }

    fn probe_request(&self, request: &Request, at: &Cursor) -> Result<(), YamlError> {
        self.request(request, at)?;
        if let Some(address) = &request.address {
            self.address(address, at)?;
        }
        let texts = [&request.path].into_iter();
        for text in texts.chain(request.headers.values()).chain(&request.body) {
            self.text(text, at)?;
        }
        if request.address.is_none() && self.system.definition.client.http.is_none() {
            return Err(at.error("needs an `address`, because the client is not HTTP"));
        }
        Ok(())
    }

    fn query(&self, query: Result<Query, String>, at: &Cursor) -> Result<(), YamlError> {
        match at.check(query)? {
            Query::Http(request) => self.probe_request(&request, &at.join("http")),
            Query::Command(command) => self.command(&command, &at.join("command")),
        }
    }

    fn members(&self, members: &MembersDefinition, at: &Cursor) -> Result<(), YamlError> {
        let view = &members.view;
        let query = Query::one_of(view.http.as_ref(), view.command.as_ref());
        self.query(query, &at.join("view"))?;
        let response = self.with_names(&[&PROBE[..], &["target"]].concat());
        for expression in [&view.voters]
            .into_iter()
            .chain(&view.learners)
            .chain(&view.changing)
            .chain(&view.committed)
            .chain(&view.wiped)
            .chain(&view.version)
            .chain(&view.history)
            .chain(&view.lag)
            .chain(&members.again)
        {
            response.expression(expression, &at.join("view"))?;
        }
        let change = self.with_names(&MEMBER);
        let readdress = members.readdress.iter().map(|query| ("readdress", query));
        for (name, query) in members.changes().chain(readdress) {
            change.step(query, &at.join(name))?;
        }
        Ok(())
    }

    /// Checks a query that is written as a request or as a command, without a key around it.
    fn step(&self, query: &Query, at: &Cursor) -> Result<(), YamlError> {
        match query {
            Query::Http(request) => self.probe_request(request, at),
            Query::Command(command) => self.command(command, at),
        }
    }

    fn chores(&self, at: &Cursor) -> Result<(), YamlError> {
        for (name, steps) in &self.system.definition.chores {
            let (at, later) = (at.join(name.as_str()), self.with_names(&PROBE));
            let (first, rest) = at.check(
                steps
                    .split_first()
                    .ok_or("expected a request or a command".to_owned()),
            )?;
            self.step(first, &at.join(0))?;
            for (index, step) in rest.iter().enumerate() {
                later.step(step, &at.join(index + 1))?;
            }
        }
        Ok(())
    }

    fn backup(&self, at: &Cursor) -> Result<(), YamlError> {
        let Some(backup) = &self.system.definition.backup else {
            return Ok(());
        };
        let mut with_file = self.with_names(&[&NODE[..], &["file"]].concat());
        for context in &self.contexts {
            with_file
                .contexts
                .push(minijinja::context! { file => "", ..context.clone() });
        }
        for (index, name) in backup.sources.iter().enumerate() {
            if !self.system.definition.install.sources.contains_key(name) {
                return Err(at
                    .join("sources")
                    .join(index)
                    .error("`install.sources` has no source with this name"));
            }
        }
        if let Some(check) = &backup.check {
            with_file.command(check, &at.join("check"))?;
        }
        with_file.command(&backup.save, &at.join("save"))?;
        with_file.command(&backup.verify, &at.join("verify"))?;
        with_file.command(&backup.restore, &at.join("restore"))
    }

    fn faults(&self, root: &Cursor) -> Result<(), YamlError> {
        let definition = &self.system.definition;
        if let (Some(messages), Some(node)) = (&definition.messages, self.system.nodes.first()) {
            let at = root.join("messages").join("ports");
            messages
                .ports
                .iter()
                .try_for_each(|port| self.text(port, &at))?;
            at.check(self.system.message_ports(node))?;
        }
        for (name, fault) in &definition.faults {
            for (key, command) in fault.templates() {
                self.command(command, &root.join("faults").join(name.as_str()).join(key))?;
            }
        }
        Ok(())
    }

    fn client(&self, at: &Cursor) -> Result<(), YamlError> {
        let (client, engine) = (&self.system.definition.client, &self.system.engine);
        if let Some(http) = &client.http {
            let any_request = self.with_names(&session::NAMES);
            any_request.texts(&http.headers, &at.join("http").join("headers"))?;
            self.address(&http.address, &at.join("http").join("address"))?;
        }
        match &client.exec {
            Some(exec) if exec.shared => {
                let mut shared = self.with_names(&NODE[1..]);
                shared.contexts = self.contexts.iter().take(1).map(without_node).collect();
                shared.command(&exec.argv, &at.join("exec").join("argv"))?;
            }
            Some(exec) => self.command(&exec.argv, &at.join("exec").join("argv"))?,
            None if client.http.is_none() => return Err(at.error("needs `http`, `exec` or both")),
            None => {}
        }
        if let Some(retries) = &client.retries {
            at.join("retries")
                .check(engine.expression(&retries.0, &[]))?;
        }
        if let Some(session) = &client.session {
            let at = at.join("session");
            at.check(Sessions::compile(engine, client))?;
            let request = Request {
                headers: session.headers.clone(),
                ..session.request.clone()
            };
            self.with_names(&http::NAMES)
                .request(&request, &at.join("headers"))?;
        }
        let rules = Rules::compile(engine, client.outcome.iter());
        at.join("outcome").check(rules.map(drop))
    }

    fn operations(&self, at: &Cursor) -> Result<(), YamlError> {
        let (definition, check) = (&self.system.definition, self.with_names(&http::NAMES));
        if definition.client.http.is_none() {
            return Ok(());
        }
        for (name, operation) in &definition.operations {
            let at = at.join(name.as_str());
            let Some(request) = &operation.request else {
                if definition.client.exec.is_some() {
                    continue;
                }
                return Err(at.error("needs a `request`, or a program in `client: {exec: …}`"));
            };
            check.request(request, &at.join("request"))?;
            let rules = operation.outcome.iter().chain(&definition.client.outcome);
            let rules = Rules::compile(&self.system.engine, rules);
            if !at.join("outcome").check(rules)?.are_exhaustive() {
                return Err(at.error(
                    "the outcome rules do not cover every response; end them with `info: true`, \
                     here or under `client`",
                ));
            }
        }
        Ok(())
    }
}
