//! Compares the members' programs and commands with the record, and with each other.

use std::collections::{BTreeMap, BTreeSet};

use futures::future::join_all;
use ordeal_agent::requests::facts::{ExamineProcesses, RunningProcess};
use ordeal_control::names::join;
use ordeal_control::secrets;

use super::{Health, HealthState};
use crate::Operator;
use crate::plan::Snapshot;
use crate::raft_node::settings;
use crate::record::{Setup, program_digests};

impl Operator<'_> {
    pub(super) async fn check_configuration(&self, seen: &Snapshot) -> Health {
        let mut health = Health::default();
        if !self.site.is_operated() {
            return health;
        }
        let nodes = seen.nodes(|node, host| {
            let is_ours = host.presence.is_deployed() && !host.is_foreign;
            seen.may_be_member(node) && is_ours && self.site.commands.contains_key(node)
        });
        let examining = join_all(nodes.iter().map(|node| self.check_processes(node)));
        let ((), processes) = tokio::join!(self.compare_programs(&nodes, &mut health), examining);
        for found in processes {
            health.merge(found);
        }
        if self.site.record.borrow().system.is_assumed {
            health
                .unchecked
                .push("the nodes' commands: the hosts have no record of their system file".into());
            return health;
        }
        // These differ for reasons that have a remedy of their own.
        let is_closed = self.site.recipe.protection.admin_token().is_some();
        let is_excused = |node: &str| seen.host(node).has_moved || is_closed && self.is_open(node);
        for node in nodes.iter().filter(|node| !is_excused(node)) {
            match self.deviation(node) {
                Ok(None) => {}
                Ok(Some(what)) => health.report(
                    HealthState::Degraded,
                    format!("{node} {what}; `ordeal cluster configure {node}` applies the record, and its --system or --set changes it"),
                ),
                Err(why) => health.unchecked.push(format!("the command of {node}: {why:#}")),
            }
        }
        // This may be intended, so it does not change the state.
        health.problems.extend(self.different_parameters(&nodes));
        health
    }

    /// Compares what runs on a host with what would run after a restart.
    async fn check_processes(&self, node: &str) -> Health {
        let mut health = Health::default();
        let request = ExamineProcesses {
            system: self.system.definition.name.clone(),
        };
        match self.control.host(node).ask(request).await {
            Ok(processes) => {
                let command = self.is_raft_node.then(|| &self.site.commands[node][..]);
                for process in &processes {
                    judge_process(node, process, command, &mut health);
                }
            }
            Err(why) => health
                .unchecked
                .push(format!("the process of {node}: {why}")),
        }
        health
    }

    /// Compares the uploaded files that the commands name.
    async fn compare_programs(&self, nodes: &[String], health: &mut Health) {
        let asking = self.hosts(nodes).into_iter().map(async |host| {
            program_digests(self.session(host)?, &self.system, self.node(host)).await
        });
        let mut files: BTreeMap<_, BTreeMap<String, Vec<&str>>> = BTreeMap::new();
        for (node, digests) in nodes.iter().zip(join_all(asking).await) {
            match digests {
                Ok(digests) => {
                    for (path, recorded) in self.site.identity(node).entry.programs {
                        if digests.get(&path) != Some(&recorded) {
                            let problem = format!(
                                "{node} differs from the record: {path} is not the program {recorded:.8} that Ordeal has \
                                 installed; upgrade {node} to the one that it should have"
                            );
                            health.report(HealthState::Degraded, problem);
                        }
                    }
                    // Nodes with other roles may get another program at the same path.
                    let own = self.node(self.host(node));
                    let mut all = self.system.nodes.iter();
                    let kind = all.position(|other| self.system.installs_alike(other, own));
                    for (path, digest) in digests {
                        files
                            .entry((kind, path))
                            .or_default()
                            .entry(digest)
                            .or_default()
                            .push(node);
                    }
                }
                Err(why) => health
                    .unchecked
                    .push(format!("the program of {node}: {why:#}")),
            }
        }
        for ((_, path), digests) in files.iter().filter(|(_, digests)| digests.len() > 1) {
            let sides = digests
                .iter()
                .map(|(digest, nodes)| format!("{} {digest:.8}", nodes.join(", ")));
            health.report(
                HealthState::Degraded,
                format!(
                    "the members have different programs in {path} ({}); upgrade those that are behind",
                    sides.collect::<Vec<_>>().join(" | ")
                ),
            );
        }
    }

    /// Describes how a node differs from the record. The commands of other systems depend on the members at the time of
    /// their deployment, so for them only the system files are compared.
    fn deviation(&self, node: &str) -> anyhow::Result<Option<String>> {
        let (site, entry) = (self.site, self.site.identity(node).entry);
        let render = |setup: &Setup| {
            let system = site
                .recipe
                .with(setup)
                .compile(site.nodes(), &entry.parameters)?;
            let node = system.node(node).expect("it was compiled for this node");
            anyhow::Ok((system.daemon_of(node)?, system.files_of(node)?))
        };
        if !self.is_raft_node && entry.system.is_none() {
            return Ok(None);
        }
        let recorded = render(&site.record.borrow().system)?;
        if self.is_raft_node {
            let (found, wanted) = (settings(&site.commands[node]), settings(&recorded.0.argv));
            if let Some(difference) = difference(&found, &wanted) {
                return Ok(Some(format!(
                    "differs from the record: it runs {difference}"
                )));
            }
        }
        let own = entry.system.as_ref().map(render).transpose()?;
        Ok(own
            .filter(|own| *own != recorded)
            .map(|_| "was set up with another system file than the record has".into()))
    }

    fn different_parameters(&self, nodes: &[String]) -> Vec<String> {
        let site = self.site;
        let entries: Vec<_> = nodes.iter().map(|node| site.identity(node).entry).collect();
        let names: BTreeSet<&String> = entries
            .iter()
            .flat_map(|entry| entry.parameters.keys())
            .collect();
        let lines = names.into_iter().filter_map(|name| {
            let mut values: BTreeMap<String, Vec<&str>> = BTreeMap::new();
            for (node, entry) in nodes.iter().zip(&entries) {
                let value = entry
                    .parameters
                    .get(name)
                    .or(site.system.parameters.get(name))?;
                values.entry(value.to_string()).or_default().push(node);
            }
            let sides = values.iter().map(|(value, nodes)| {
                let is_plain = secrets::find(name, value.trim_matches('"')).is_empty();
                let value = if is_plain { value } else { secrets::MASK };
                format!("{} {value}", nodes.join(", "))
            });
            let sides = sides.collect::<Vec<_>>().join(" | ");
            (values.len() > 1)
                .then(|| format!("the members differ in the parameter `{name}` ({sides})"))
        });
        lines.collect()
    }
}

/// `command` is the registered one of `ordeal-node`. Other programs may rewrite their command lines.
fn judge_process(
    node: &str,
    process: &RunningProcess,
    command: Option<&[String]>,
    health: &mut Health,
) {
    let mut needs_restart = |what: String| {
        let problem =
            format!("{node} still runs {what}; `ordeal cluster restart {node}` applies the change");
        health.report(HealthState::Degraded, problem);
    };
    if let Some(path) = &process.replaced_program {
        needs_restart(format!("another program than {path} is now"));
    }
    // A wrapper may add flags.
    if let Some(command) = command.filter(|command| {
        process
            .argv
            .first()
            .is_some_and(|own| command.contains(own))
    }) && let Some(difference) = difference(&settings(&process.argv), &settings(command))
    {
        needs_restart(difference);
    }
    if let restarts @ 1.. = process.restarts {
        let state = if process.keeps_crashing {
            HealthState::Degraded
        } else {
            HealthState::Healthy
        };
        let crashes = if restarts == 1 {
            "a crash".into()
        } else {
            format!("{restarts} crashes")
        };
        health.report(
            state,
            format!("{node} was restarted after {crashes}; see `ordeal cluster logs {node}`"),
        );
    }
}

fn difference(found: &BTreeSet<String>, wanted: &BTreeSet<String>) -> Option<String> {
    let parts = [("with", found - wanted), ("without", wanted - found)].into_iter();
    let parts = parts.filter(|(_, flags)| !flags.is_empty());
    let parts = parts.map(|(word, flags)| format!("{word} `{}`", join(&flags, " ")));
    parts.reduce(|first, second| format!("{first}, and {second}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_process_with_an_old_program_old_flags_or_a_crash_loop_is_degraded() {
        let command = ["/bin/node", "serve", "--id=1"].map(String::from);
        let judge = |change: fn(&mut RunningProcess)| {
            let mut process = RunningProcess {
                argv: command.to_vec(),
                ..RunningProcess::default()
            };
            change(&mut process);
            let mut health = Health::default();
            judge_process("n1", &process, Some(&command), &mut health);
            (health.state == HealthState::Degraded, health.problems.len())
        };
        assert_eq!(judge(|_| ()), (false, 0));
        assert_eq!(judge(|it| it.argv.push("--reads=stale".into())), (true, 1));
        assert_eq!(
            judge(|it| it.replaced_program = Some("/bin/node".into())),
            (true, 1)
        );
        assert_eq!(judge(|it| it.restarts = 1), (false, 1));
        assert_eq!(
            judge(|it| (it.restarts, it.keeps_crashing) = (3, true)),
            (true, 1)
        );
    }

    #[test]
    fn flags_differ_by_their_values_but_not_by_their_order_or_the_members() {
        let of = |line: &str| settings(&line.split(' ').map(str::to_owned).collect::<Vec<_>>());
        let wanted = of("/bin/node serve --id 1 --member 1=a,b --reads index");
        let found = |line| difference(&of(line), &wanted);
        assert_eq!(
            found("A=1 /bin/node serve --reads index --id 1 --member=2=c,d --join"),
            None
        );
        assert_eq!(
            found("/bin/node serve --id 1 --reads stale").unwrap(),
            "with `--reads stale`, and without `--reads index`"
        );
    }
}
