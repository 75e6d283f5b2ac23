//! `ordeal doctor`: checks the requirements for a run.

use anyhow::Context as _;
use clap::Args;
use ordeal_control::{cluster, packages};

use crate::cli::context::block_on;
use crate::cli::{Context, Exit};
use crate::doctor::{Finding, Grade, examine_hosts, examine_machine, fix_machine};
use crate::stderr::note;

/// Check this machine and the hosts of a cluster for problems, and suggest fixes
#[derive(Debug, Args)]
#[command(after_help = "Examples:\n  \
    ordeal doctor                 check this machine\n  \
    ordeal doctor --fix           also install missing packages (Debian, as root)\n  \
    ordeal doctor --on lab        also check the hosts of a cluster\n  \
    ordeal doctor --uninstall     remove the packages that ordeal has installed\n\n\
    Faults are tested in isolation and undone. The exit code is 3 if a run would fail.")]
pub(super) struct Doctor {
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
        let cluster = context.named_selector().map(cluster::open).transpose()?;
        let for_lab = cluster
            .as_ref()
            .is_none_or(|it| it.kind == cluster::Kind::Lab);
        let mut findings = examine_machine(for_lab);
        if let Some(cluster) = cluster {
            cluster.enter()?;
            findings.extend(block_on(async { Ok(examine_hosts(&cluster).await?) })?);
        }
        let worst = findings.iter().map(|finding| finding.grade).max();
        context.print(&findings, self.text(&findings))?;
        Ok(if worst == Some(Grade::Bad) {
            Exit::Harness
        } else {
            Exit::Valid
        })
    }

    fn text(&self, findings: &[Finding]) -> String {
        let mut lines = Vec::new();
        for finding in findings {
            let (place, subject, found) = (&finding.place, &finding.subject, &finding.found);
            let mark = match finding.grade {
                Grade::Good if !self.all => continue,
                Grade::Good => "ok     ",
                Grade::Limited => "limited",
                Grade::Bad => "BAD    ",
            };
            lines.push(format!("{mark} {place}: {subject}: {found}"));
            lines.extend(finding.fix.iter().map(|fix| format!("          -> {fix}")));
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
