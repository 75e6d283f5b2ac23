//! `ordeal doctor`: checks the requirements for a run.

use std::collections::BTreeMap;
use std::path::PathBuf;

use anyhow::Context as _;
use clap::Args;
use ordeal_control::cluster::compose::{Stack, files_of};
use ordeal_control::cluster::{self, Cluster};
use ordeal_control::packages;
use ordeal_control::stderr::{Reminder, note};
use ordeal_doctor::{
    Finding, Grade, Needs, examine_hosts, examine_machine, examine_services, fix_machine,
};
use ordeal_runner::{Plan, placeholders};
use ordeal_store::exit::{Exit, UsageError};

use crate::cli::Context;
use crate::cli::arguments::Set;
use crate::cli::context::block_on;
use crate::cli::operate::{system_of, system_on};

/// Check this machine and the hosts of a cluster for problems, and suggest fixes
#[derive(Debug, Args)]
#[command(after_help = "Examples:\n  \
    ordeal doctor                             check this machine for labs\n  \
    ordeal doctor --fix                       also install missing packages (Debian, as root)\n  \
    ordeal doctor --on hosts.yaml             check the hosts of a cluster\n  \
    ordeal doctor test.yaml --on hosts.yaml   check them for this playbook\n  \
    ordeal doctor --uninstall                 remove the packages that ordeal has installed here\n\n\
    Faults are tested in isolation and undone. The exit code is 3 if a run would fail.")]
pub(super) struct Doctor {
    /// Check the hosts for the system and the faults of this playbook
    playbook: Option<PathBuf>,

    #[command(flatten)]
    set: Set,

    /// Check the hosts for this system: a name, or a YAML file. By default the one that was deployed,
    /// or else raft-node
    #[arg(long, conflicts_with = "playbook")]
    system: Option<String>,

    /// Install missing packages on this machine
    #[arg(long)]
    fix: bool,

    /// Remove the packages that `doctor --fix` and runs have installed on this machine
    #[arg(long, conflicts_with = "fix")]
    uninstall: bool,

    /// Also show successful checks
    #[arg(long)]
    all: bool,
}

impl Doctor {
    pub(super) fn run(self, context: &Context) -> anyhow::Result<Exit> {
        if self.uninstall {
            let removed = packages::remove_installed().map_err(anyhow::Error::msg)?;
            let text = format!("removed {} packages: {}", removed.len(), removed.join(" "));
            context.print(&removed, text)?;
            return Ok(Exit::Valid);
        }
        if self.fix {
            let installed = fix_machine().context("cannot install missing packages")?;
            if !installed.is_empty() {
                note(format_args!("installed: {}", installed.join(" ")));
            }
        }
        if let Some(stack) = self.stack(context)? {
            return self.conclude(context, &[examine_services(&stack)]);
        }
        let mut cluster = context.named_selector().map(cluster::open).transpose()?;
        let is_specific = self.playbook.is_some() || self.system.is_some();
        if is_specific && cluster.is_none() {
            return Err(UsageError("name the hosts to check with --on".into()).into());
        }
        let needs = cluster.as_mut().map(|it| self.needs(it)).transpose()?;
        let mut findings = examine_machine(cluster.as_ref());
        if let Some((cluster, needs)) = cluster.zip(needs) {
            cluster.enter()?;
            let _reminder = Reminder::of("check the hosts");
            findings.extend(block_on(examine_hosts(&cluster, &needs))?);
        }
        self.conclude(context, &findings)
    }

    /// The services of which a run of the playbook or the system would test a copy.
    fn stack(&self, context: &Context) -> anyhow::Result<Option<Stack>> {
        let place = context.place();
        match (files_of(&place.selector), &self.playbook, &self.system) {
            (Some(_), Some(playbook), _) => {
                let plan =
                    Plan::read(playbook, &self.set.values(), None).map_err(UsageError::wrap)?;
                place.check(&plan)?;
                place.stack(&plan.system)
            }
            (Some(_), _, Some(name)) => {
                let source = ordeal_system::find(name, ".".as_ref()).map_err(UsageError)?;
                let system = ordeal_system::compile(&source, &BTreeMap::new(), placeholders(1, 1));
                system.map_or(Ok(None), |it| place.stack(&it))
            }
            _ => Ok(None),
        }
    }

    fn conclude(&self, context: &Context, findings: &[Finding]) -> anyhow::Result<Exit> {
        let worst = findings.iter().map(|finding| finding.grade).max();
        context.print(&findings, self.text(findings))?;
        Ok(if worst == Some(Grade::Bad) {
            Exit::Harness
        } else {
            Exit::Valid
        })
    }

    /// With a playbook, this also reduces the cluster to the hosts that a run uses.
    fn needs(&self, cluster: &mut Cluster) -> anyhow::Result<Needs> {
        let Some(playbook) = &self.playbook else {
            if !self.set.values().is_empty() {
                return Err(UsageError("--set needs a playbook".into()).into());
            }
            let name = system_of(cluster, self.system.as_deref());
            let system = system_on(&name, &BTreeMap::new(), cluster)?;
            if self.system.is_some() {
                system.check_files(cluster.kind).map_err(UsageError::wrap)?;
            }
            return Ok(Needs::of_system(system));
        };
        let plan = Plan::read(playbook, &self.set.values(), None).map_err(UsageError::wrap)?;
        plan.check_files(cluster.kind).map_err(UsageError::wrap)?;
        let plan = plan.on(cluster).map_err(UsageError::wrap)?;
        let needs = ordeal_launch::admission::needs_of(&[&plan], cluster);
        cluster.hosts.retain(|host| needs.uses(&host.name));
        Ok(needs)
    }

    fn text(&self, findings: &[Finding]) -> String {
        let mut lines = Vec::new();
        for finding in findings {
            let mark = match finding.grade {
                Grade::Good if !self.all => continue,
                Grade::Good => "ok     ",
                Grade::Limited => "limited",
                Grade::Bad => "BAD    ",
            };
            lines.push(format!("{mark} {finding}"));
        }
        let count = |grade| findings.iter().filter(|it| it.grade == grade).count();
        lines.push(format!(
            "{} checks passed, {} limited, {} failed",
            count(Grade::Good),
            count(Grade::Limited),
            count(Grade::Bad)
        ));
        lines.join("\n")
    }
}
