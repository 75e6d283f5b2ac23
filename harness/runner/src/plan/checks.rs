//! Checks that a playbook fits its system and its nodes.

use std::path::Path;

use ordeal_nemesis::{Fault, Target};
use ordeal_playbook::{Loaded, Until};
use ordeal_system::{Argument, Node, Services, System, check_parameters, compile, find};
use ordeal_yaml::source::{Step, YamlError, nearest};

/// Compiles the playbook's system for some nodes and checks that both fit together.
pub(super) fn system(loaded: &Loaded, nodes: Vec<Node>) -> Result<System, YamlError> {
    let reference = &loaded.playbook.system;
    let here = ["system".into(), "use".into()];
    let source =
        find(&reference.name, &loaded.folder()).map_err(|why| loaded.source.error(&here, why))?;
    let system = compile(&source, &reference.with, nodes)?;
    check_parameters(&system.definition, &reference.with).map_err(|(name, why)| {
        loaded
            .source
            .error(&["system".into(), "with".into(), name.as_str().into()], why)
    })?;
    check_members(loaded, &system)?;
    for (at, load) in loaded.playbook.workloads.iter().enumerate() {
        let here = ["workloads".into(), at.into()];
        check_parameters(&system.definition, &load.with).map_err(|(name, why)| {
            let path = [&here[..], &["with".into(), name.as_str().into()]].concat();
            loaded.source.error(&path, why)
        })?;
        let mut load = load.clone();
        load.fit(&system);
        system
            .check_operations(load.kind.name(), load.kind.needs(&load))
            .map_err(|why| loaded.source.error(&here, why))?;
    }
    for (at, command) in loaded.playbook.commands.iter().enumerate() {
        command.program().check(&system).map_err(|(key, why)| {
            let path = ["commands".into(), at.into(), key.into()];
            loaded.source.error(&path, why)
        })?;
    }
    Ok(system)
}

/// Checks that the folders of the commands exist, and the programs that are named by a path.
pub(super) fn check_command_files(loaded: &Loaded) -> Result<(), YamlError> {
    if let Some(file) = loaded.nemesis_file().filter(|it| !it.is_file()) {
        let message = format!("program not found: {}", file.display());
        return Err(loaded
            .source
            .error(&["nemesis".into(), "use".into()], message));
    }
    for (at, command) in loaded.playbook.commands.iter().enumerate() {
        let refuse = |key: &str, what: &str, path: &Path| {
            let here = ["commands".into(), at.into(), key.into()];
            let message = format!("{what} not found: {}", path.display());
            Err(loaded.source.error(&here, message))
        };
        let folder = command.folder(&loaded.folder());
        if !folder.is_dir() {
            return refuse("folder", "folder", &folder);
        }
        if let Some(Argument::One(program)) = command.run.first()
            && program.contains('/')
            && !program.contains('{')
            && !folder.join(program).is_file()
        {
            return refuse("run", "program", &folder.join(program));
        }
    }
    Ok(())
}

/// Checks the names of nodes in the playbook's faults.
pub(super) fn check_names(
    loaded: &Loaded,
    system: &System,
    is_unknown: impl Fn(&str) -> bool,
) -> Result<(), YamlError> {
    for (at, entry) in loaded.playbook.faults.iter().enumerate() {
        let check = |key: &str, names: &[String]| {
            let here = ["faults".into(), at.into(), key.into()];
            let unknown = names.iter().find(|name| {
                is_unknown(name) && !ordeal_playbook::Cast::PARTS.contains(&name.as_str())
            });
            unknown.map_or(Ok(()), |it| Err(unknown_node(loaded, system, &here, it)))
        };
        check(entry.fault.kind(), &entry.fault.names())?;
        if let Some(watched) = &entry.when.watch {
            check("watch", &watched.names())?;
        }
        for (key, condition) in entry.when.conditions() {
            if let Until::CaughtUp(name) = condition {
                check(key, std::slice::from_ref(name))?;
            }
        }
    }
    Ok(())
}

/// Number of nodes that form the cluster at the start. The others join later.
pub(super) fn founders(loaded: &Loaded) -> usize {
    let playbook = &loaded.playbook;
    playbook.founders.unwrap_or(playbook.nodes)
}

/// Checks that the system file describes the membership changes that the playbook needs.
fn check_members(loaded: &Loaded, system: &System) -> Result<(), YamlError> {
    let members = system.definition.members.as_ref();
    let refuse = |path: &[Step], what: &str| {
        let name = &system.definition.name;
        let message =
            format!("the system `{name}` does not define {what}; add it under `members:`");
        Err(loaded.source.error(path, message))
    };
    if members.is_none() && founders(loaded) < loaded.playbook.nodes {
        return refuse(&["founders".into()], "how a node joins");
    }
    for (at, entry) in loaded.playbook.faults.iter().enumerate() {
        let path = ["faults".into(), at.into()];
        if let Fault::Membership(fault) = &entry.fault {
            let can = |change| members.is_some_and(|members| members.can(change));
            if let Some(change) = fault.needs().iter().find(|change| !can(**change)) {
                let mut at_once = fault.clone();
                at_once.join = ordeal_system::Join::VoteAtOnce;
                if at_once.needs().iter().all(|change| can(*change)) {
                    let message = format!(
                        "the system `{}` does not define the change `{}`; add `join: vote-at-once` to this fault, or define it under `members:`",
                        system.definition.name,
                        change.name()
                    );
                    return Err(loaded.source.error(&path, message));
                }
                return refuse(&path, &format!("the change `{}`", change.name()));
            }
        }
        for (_, condition) in entry.when.conditions() {
            match condition {
                Until::Voters(_) if members.is_none() => {
                    return refuse(&path, "how to find the voters");
                }
                Until::CaughtUp(_) if members.is_none_or(|it| it.view.lag.is_none()) => {
                    return refuse(&path, "how far a node lags behind (`view: {lag: …}`)");
                }
                _ => {}
            }
        }
    }
    Ok(())
}

fn unknown_node(loaded: &Loaded, system: &System, path: &[Step], name: &str) -> YamlError {
    let names: Vec<&str> = system.nodes.iter().map(|node| node.name.as_str()).collect();
    let message = format!(
        "unknown node `{name}`, expected one of {}",
        names.join(", ")
    );
    let hint = match nearest(name, Target::WORDS.into_iter()) {
        Some(near) => format!("did you mean `{near}`?"),
        None => format!("a fault can also be on {}", Target::WORDS.join(", ")),
    };
    YamlError {
        hint: Some(hint),
        ..loaded.source.error(path, message)
    }
}

/// True if a name is certainly wrong although the hosts are not known yet: a number that is too high,
/// or a misspelt target.
pub(super) fn is_certainly_unknown(name: &str, system: &System) -> bool {
    if system.services == Services::Known {
        return system.node(name).is_none() && system.nodes_of(name).is_err();
    }
    let nodes = &system.nodes;
    let number = name.strip_prefix('n').map(str::parse::<usize>);
    match number {
        Some(Ok(number)) => number == 0 || number > nodes.len(),
        // A short word could be the name of a host.
        _ => nearest(name, Target::WORDS.into_iter().filter(|it| it.len() > 5)).is_some(),
    }
}
