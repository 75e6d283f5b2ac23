//! Systems without a `daemon`: their nodes are the services of a Compose file.
//!
//! Each service becomes a role, whose daemon is the service's container. From there on, the system is
//! deployed and tested like any other.

use ordeal_control::cluster::compose::{CONTAINER, Destination, VOLUMES};
use ordeal_yaml::cursor::Cursor;
use ordeal_yaml::source::YamlError;

use crate::definition::roles::{RoleDefinition, Roles};
use crate::definition::{Argument, DaemonDefinition, Definition};
use crate::{Node, Services};

/// Gives a definition without daemons a role for each service of the nodes.
pub(crate) fn adopt(
    definition: &mut Definition,
    nodes: &mut [Node],
    root: &Cursor,
) -> Result<Services, YamlError> {
    if definition.daemons().next().is_some() {
        if definition.outside.is_some() {
            return Err(root
                .join("outside")
                .error("only the services of a Compose file take `outside`"));
        }
        return Ok(Services::None);
    }
    for (index, text) in definition.outside.iter().flatten().enumerate() {
        root.join("outside")
            .join(index)
            .check(text.parse::<Destination>())?;
    }
    check_keys(definition, root)?;
    let mut named = std::mem::take(&mut definition.roles.0);
    let is_known = nodes.iter().any(|node| !node.roles.is_empty());
    let mut services: Vec<String> = if is_known {
        nodes.iter().flat_map(|node| node.roles.clone()).collect()
    } else {
        let mut all: Vec<String> = named.iter().map(|(name, _)| name.clone()).collect();
        all.extend(named.is_empty().then(|| "service".to_owned()));
        // Until the real nodes are known, each stands for all of them.
        for node in nodes {
            node.roles.clone_from(&all);
        }
        all
    };
    services.dedup();
    let (at, list) = (root.join("roles"), services.join(", "));
    if let Some((name, _)) = named.iter().find(|(name, _)| !services.contains(name)) {
        let why = format!("the Compose file has no service `{name}` that is a node; it has {list}");
        return Err(at.join(name.as_str()).error(why));
    }
    let is_only_one = named.is_empty() && services.len() == 1;
    if !is_only_one && named.iter().all(|(_, role)| !role.clients) {
        return Err(at.error(format!(
            "name the services that clients call, such as `roles: {{{}: {{}}}}`; there are {list}",
            services.last().map_or("api", String::as_str)
        )));
    }
    let roles = services.into_iter().map(|service| {
        let found = named.iter().position(|(name, _)| *name == service);
        let own = found.map(|at| named.remove(at).1);
        let role = role_of(&service, own, is_only_one);
        (service, role)
    });
    definition.roles = Roles(roles.collect());
    definition.data = vec![VOLUMES.into()];
    // A wait ends in time to say what it has waited for.
    let seconds = definition.setup_timeout().as_secs() - 3;
    let wait = |verb| [command(verb), vec![Argument::One(seconds.to_string())]].concat();
    definition
        .once
        .prepare
        .splice(..0, [command("renew"), wait("precede")]);
    definition.once.settle.insert(0, wait("settle"));
    Ok(if is_known {
        Services::Known
    } else {
        Services::Awaited
    })
}

/// Refuses the keys that only make sense with a daemon.
fn check_keys(definition: &Definition, root: &Cursor) -> Result<(), YamlError> {
    let install = &definition.install;
    let keys = [
        (
            "install",
            !install.sources.is_empty()
                || !install.upload.is_empty()
                || !install.packages.is_empty(),
        ),
        ("files", !definition.files.is_empty()),
        ("data", !definition.data.is_empty()),
        ("run_as", definition.run_as.is_some()),
        ("secret", definition.secret.is_some()),
        (
            "tls",
            definition
                .tls
                .as_ref()
                .is_some_and(|it| it.folder.is_some()),
        ),
    ];
    if let Some((key, _)) = keys.iter().find(|(_, is_used)| *is_used) {
        let at = definition
            .roles
            .iter()
            .next()
            .map(|(name, _)| root.join("roles").join(name));
        return Err(at.as_ref().unwrap_or(root).error(format!(
            "missing field `daemon`; only the services of a Compose file need none, and they take no `{key}`"
        )));
    }
    match definition.roles.iter().find(|(_, role)| role.on.is_some()) {
        Some((name, _)) => Err(root
            .join("roles")
            .join(name)
            .error("missing field `daemon`; a service takes no `on`")),
        None => Ok(()),
    }
}

fn command(verb: &str) -> Vec<Argument> {
    [CONTAINER, verb]
        .map(|word| Argument::One(word.into()))
        .into()
}

/// `own` is what the system file says about the service.
fn role_of(service: &str, own: Option<RoleDefinition>, serves_by_default: bool) -> RoleDefinition {
    let verb = if own.is_some() || serves_by_default {
        "serve"
    } else {
        "run"
    };
    let mut role = own.unwrap_or(RoleDefinition {
        on: None,
        clients: serves_by_default,
        daemon: None,
        init: Vec::new(),
        ready: None,
    });
    role.init.push(command("follow"));
    role.daemon = Some(DaemonDefinition {
        argv: command(verb),
        env: [].into(),
        log: format!("/var/lib/ordeal/{service}.log"),
        other_logs: Vec::new(),
        crash_log: Vec::new(),
        stop_log: Vec::new(),
        supervised: false,
        trace: None,
        user: None,
    });
    role
}
