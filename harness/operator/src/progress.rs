//! Describes how far a command has come, and which command continues it.

use std::path::Path;
use std::slice;

use anyhow::anyhow;
use ordeal_system::Configuration;

use super::daemons::Verb;
use super::job::quoted;
use super::plan::{Course, Renewal, Step, Wish, command_line};
use super::target::Target;

#[derive(Clone, Copy)]
pub(super) struct Progress<'a> {
    pub(super) wish: &'a Wish,
    pub(super) course: &'a Course,
    pub(super) members: &'a Configuration,
    pub(super) target: &'a Target,
    pub(super) force: bool,
}

fn restarted(steps: &[Step]) -> Vec<String> {
    let nodes = steps.iter().flat_map(|step| match step {
        Step::Restart(_, node) => vec![node.clone()],
        // The upgrade of a cluster that is down.
        Step::Control(Verb::Start, nodes) => nodes.clone(),
        _ => Vec::new(),
    });
    nodes.collect()
}

fn noun(renewal: &Renewal) -> &'static str {
    match renewal {
        Renewal::Nothing => "restart",
        Renewal::Program(_) => "upgrade",
        Renewal::Parameters(_) => "change",
        Renewal::Credentials { .. } => "renewal",
    }
}

fn setting(name: &str, value: &str) -> String {
    format!(" --set {}", quoted(Path::new(&format!("{name}={value}"))))
}

impl Progress<'_> {
    /// The command that takes the remaining steps.
    fn again(&self) -> String {
        let force = self.force;
        match self.wish {
            Wish::Control(verb, nodes) => command_line(verb.name(), nodes, force),
            Wish::Restart(renewal, _) => {
                let words = match renewal {
                    Renewal::Nothing | Renewal::Credentials { .. } => "restart".into(),
                    Renewal::Program(file) => format!("upgrade --binary {}", quoted(file)),
                    Renewal::Parameters(all) => all
                        .iter()
                        .fold("configure".to_owned(), |words, (name, value)| {
                            words + &setting(name, value)
                        }),
                };
                let is_named = self.target.is_named && matches!(renewal, Renewal::Parameters(_));
                let system = format!(" --system {}", quoted(Path::new(&self.target.name)));
                let words = if is_named { words + &system } else { words };
                command_line(&words, &restarted(self.course.remaining()), force)
            }
            Wish::Wipe(nodes) => command_line("wipe", nodes, force),
            Wish::Deploy { nodes, join: true } => command_line("deploy --join", nodes, true),
            Wish::Deploy { nodes, .. } => {
                let mut words = format!("deploy --system {}", quoted(Path::new(&self.target.name)));
                for (name, value) in &self.target.parameters {
                    words += &setting(
                        name,
                        &value
                            .as_str()
                            .map_or_else(|| value.to_string(), str::to_owned),
                    );
                }
                if self.target.is_insecure {
                    words += " --insecure";
                }
                command_line(&words, nodes, true)
            }
            Wish::Change(request) => request.again(),
            Wish::Voters { nodes, retire } => {
                let retire = if *retire { " --retire" } else { "" };
                let group = self
                    .target
                    .group
                    .map(|it| format!(" --group {it}"))
                    .unwrap_or_default();
                format!("`ordeal members set {}{retire}{group}`", nodes.join(" "))
            }
            Wish::ReplaceSecret => command_line("replace-secret", &[], force),
            Wish::Credentials if self.target.closes => command_line("secure", &[], force),
            Wish::Credentials => command_line("renew", &[], force),
            Wish::Leaders(_) => "`ordeal members rebalance`".into(),
            Wish::Backup { file, .. } => {
                command_line(&format!("backup {}", quoted(file)), &[], force)
            }
            Wish::Restore { file, named, .. } => {
                command_line(&format!("restore {}", quoted(file)), named, true)
            }
            Wish::Recover(node) => command_line("recover", slice::from_ref(node), true),
        }
    }

    /// The state between two steps.
    pub(super) fn at_rest(&self) -> String {
        let state = match self.wish {
            Wish::Change(request) => return request.left(self.members),
            Wish::Voters { .. } => format!("the cluster has the {}", self.members),
            Wish::Restart(renewal, _) => format!(
                "the {} is complete on {}, and has not begun on {}",
                noun(renewal),
                restarted(self.course.taken()).join(", "),
                restarted(self.course.remaining()).join(", ")
            ),
            _ => format!("the step `{}` has not begun", self.course.remaining()[0]),
        };
        format!("{state}: {} continues", self.again())
    }

    /// The name of a step, and the state after it is abandoned.
    pub(super) fn within(&self, step: &Step) -> (String, String) {
        let (name, again) = (format!("the step `{step}`"), self.again());
        let state = match step {
            Step::Restart(renewal, node) => {
                let left = format!(
                    "{node} may be stopped: `ordeal cluster start {node}` starts it, then {again} continues"
                );
                return (format!("the {} of {node}", noun(renewal)), left);
            }
            Step::Wipe(nodes) | Step::SetAside(nodes) => format!(
                "{} may have a part of the data, and must not start",
                nodes.join(", ")
            ),
            Step::Found(_) => "the deployment is incomplete, and old data may be gone".into(),
            Step::Backup { .. } => "no backup was written".into(),
            Step::Restore { node, .. } => format!(
                "{node} may be partly restored; if it runs, stop it with `ordeal cluster kill {node} --force`"
            ),
            Step::Recover { node, .. } => format!("{node} may be stopped; start no other node"),
            _ => format!("{name} may be incomplete"),
        };
        (name, format!("{state}: {again} continues"))
    }

    /// Adds to the error of a restart the nodes that were left out because of it.
    pub(super) fn with_skipped(&self, error: anyhow::Error) -> anyhow::Error {
        let waiting = restarted(&self.course.remaining()[1..]).join(", ");
        match self.wish {
            _ if waiting.is_empty() => error,
            Wish::Restart(Renewal::Program(_), _) => anyhow!("{error:#}; not upgraded: {waiting}"),
            Wish::Restart(..) => anyhow!("{error:#}; not restarted: {waiting}"),
            _ => error,
        }
    }
}
