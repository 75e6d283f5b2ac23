//! `ordeal heal`: heals faults left behind by killed runs.

use std::io::IsTerminal;

use clap::Args;
use ordeal_operator::hosts::heal::{Healed, Healing};
use ordeal_operator::job::quoted;
use ordeal_review::report::many;

use crate::cli::{Context, Exit};

/// Heal faults left behind by killed runs
#[derive(Debug, Args)]
#[command(after_help = "Examples:\n  \
    ordeal heal                   heal the faults of all runs in the store\n  \
    ordeal heal latest            heal the faults of the last run\n  \
    ordeal heal all --on lab      also heal any other faults on the lab's nodes\n\n\
    Runs in progress are skipped. To stop one and heal its faults, press Ctrl-C there. If that is\n\
    not possible, `ordeal heal --force --on CLUSTER` heals its faults, and the run fails.")]
pub(super) struct Heal {
    /// Name or folder of a run, `latest`, or `all`
    #[arg(default_value = "all")]
    run: String,

    /// With --on: take the cluster over from another command without asking
    #[arg(long)]
    force: bool,

    /// Also use journals of other users and machines, which can run any command on this machine
    #[arg(long)]
    trust: bool,
}

impl Heal {
    pub(super) fn run(self, context: &Context) -> anyhow::Result<Exit> {
        let healing = Healing {
            store: &context.store,
            run: &self.run,
            cluster: context.named_selector(),
            force: self.force,
            asks: std::io::stdin().is_terminal(),
            trust: self.trust,
        };
        let healed = healing.heal()?;
        let clean = healed.iter().all(|one| one.errors.is_empty());
        context.print(&healed, text(&healed))?;
        Ok(if clean { Exit::Valid } else { Exit::Harness })
    }
}

fn text(healed: &[Healed]) -> String {
    let mut lines = Vec::new();
    for Healed {
        what,
        faults,
        undone,
        errors,
        daemons,
        own_system,
        cluster,
        lab,
    } in healed
    {
        lines.push(format!(
            "{what}: healed {}, undid {} on hosts",
            many(faults.len(), "fault"),
            many(undone.len(), "change")
        ));
        lines.extend(faults.iter().map(|fault| format!("  healed: {fault}")));
        lines.extend(undone.iter().map(|change| format!("  undone: {change}")));
        lines.extend(errors.iter().map(|error| format!("  NOT HEALED: {error}")));
        for (daemon, hosts) in daemons {
            let hosts = hosts.join(" ");
            let own = own_system.as_ref().filter(|(name, _)| name == daemon);
            let system = own.map_or(daemon.clone(), |(_, file)| quoted(file));
            lines.push(format!(
                "  {daemon} is still running; to stop it, run `ordeal cluster stop {hosts} --force \
                 --system {system} --on {cluster}`"
            ));
        }
        lines.extend(lab.iter().map(|lab| {
            format!("  lab {lab} is still running; to stop it, run `ordeal lab down --name {lab}`")
        }));
    }
    if lines.is_empty() {
        lines.push("nothing to heal".into());
    }
    lines.join("\n")
}
