//! `ordeal uninstall`: removes everything of Ordeal's from the hosts of a cluster.

use anyhow::bail;
use clap::Args;
use ordeal_control::cluster::{self, Cluster};
use ordeal_control::stderr::note;
use ordeal_doctor::consent;
use ordeal_operator::gate;
use ordeal_operator::hosts::uninstall::{Removal, Uninstallation};
use ordeal_store::exit::{Exit, Refused, UsageError};

use crate::cli::Context;
use crate::cli::context::block_on;
use crate::cli::operate::remember_system;

/// Remove everything that Ordeal has put on the hosts of a cluster
#[derive(Debug, Args)]
#[command(after_help = "Examples:\n  \
    ordeal uninstall --on hosts.yaml --dry-run    show what would be removed\n  \
    ordeal uninstall --on hosts.yaml              show it, ask, and remove it\n  \
    ordeal uninstall --on hosts.yaml --yes        remove what tests have left, without asking\n  \
    ordeal uninstall --on hosts.yaml --force      also delete a deployed cluster; asks for its name\n\n\
    Heals all faults, kills all daemons, deletes programs, secrets, data, logs and locks, and restores\n\
    the files that they replaced. Also removes the users and packages that Ordeal has added.\n\
    For this machine's packages, use `ordeal doctor --uninstall`.")]
#[expect(clippy::struct_excessive_bools, reason = "independent flags")]
pub(super) struct Uninstall {
    /// Do not ask before deleting what test runs have left
    #[arg(long)]
    yes: bool,

    /// Only show what would be removed
    #[arg(long, conflicts_with = "yes")]
    dry_run: bool,

    /// Keep the packages that Ordeal has installed on the hosts
    #[arg(long)]
    keep_packages: bool,

    /// Also delete the data that was set aside in /var/lib/ordeal; needs --force
    #[arg(long)]
    delete_set_aside: bool,

    /// Also delete a deployed cluster, after asking for its name
    #[arg(long)]
    force: bool,
}

impl Uninstall {
    pub(super) fn run(self, context: &Context) -> anyhow::Result<Exit> {
        // The cluster of `ordeal use` is too easy to forget for a command that deletes all data.
        let Some(selector) = context.named_selector() else {
            let why =
                "name the hosts with --on: this command deletes data, so it ignores `ordeal use`";
            bail!(UsageError(why.into()));
        };
        let cluster = cluster::open(selector)?;
        cluster.enter()?;
        let (removals, objections) = block_on(async {
            let mut planned =
                Uninstallation::plan(&cluster, self.keep_packages, self.delete_set_aside).await?;
            if !self.dry_run {
                planned.check()?;
                self.approve(&cluster, &planned).await?;
                planned.apply().await?;
            }
            Ok((planned.removals, planned.objections))
        })?;

        let is_complete = removals.iter().all(|removal| removal.error.is_none());
        if is_complete && !self.dry_run {
            remember_system(selector, None)?;
        }
        context.print(&removals, text(&removals, !self.dry_run))?;
        if !gate::allows(&objections, self.force) {
            note(format_args!(
                "refused without --force: {}",
                objections.join("; ")
            ));
            return Ok(Exit::Invalid);
        }
        Ok(if is_complete {
            Exit::Valid
        } else {
            Exit::Harness
        })
    }

    /// What tests have left needs a yes. Any other data needs the gate.
    async fn approve(&self, cluster: &Cluster, planned: &Uninstallation) -> anyhow::Result<()> {
        if planned.objections.is_empty() {
            return self.confirm(&planned.removals);
        }
        if self.force && !self.yes {
            note(text(&planned.removals, false));
        }
        gate::authorize(cluster, &planned.objections, self.force).await
    }

    fn confirm(&self, removals: &[Removal]) -> anyhow::Result<()> {
        if self.yes || removals.iter().all(|it| it.deleted.is_empty()) {
            return Ok(());
        }
        note(text(removals, false));
        if !consent::has_user() {
            bail!(Refused(
                "refused: this deletes the system's data; add --yes".into()
            ));
        }
        if !consent::confirm("Stop the system and delete all this?")? {
            bail!(Refused("cancelled; nothing was changed".into()));
        }
        Ok(())
    }
}

fn text(removals: &[Removal], is_done: bool) -> String {
    let (delete, restore, remove, keep) = if is_done {
        ("deleted", "restored", "removed the packages", "kept")
    } else {
        ("delete", "restore", "remove the packages", "keep")
    };
    let mut lines = Vec::new();
    for removal in removals {
        let host = &removal.host;
        if let Some(error) = &removal.error {
            lines.push(format!("{host}: NOT UNINSTALLED: {error}"));
            continue;
        }
        if removal.deleted.is_empty() {
            lines.push(format!("{host}: nothing to remove"));
        }
        for (verb, items) in [
            (delete, &removal.deleted),
            (restore, &removal.restored),
            (remove, &removal.packages),
        ] {
            if !items.is_empty() {
                lines.push(format!("{host}: {verb} {}", items.join(", ")));
            }
        }
        if !removal.set_aside.is_empty() {
            let paths = removal.set_aside.join(", ");
            lines.push(format!(
                "{host}: {keep} the data that was set aside (see --delete-set-aside): {paths}"
            ));
        }
        let kept = removal.kept.iter();
        lines.extend(kept.map(|kept| format!("{host}: {keep} {kept}")));
    }
    lines.join("\n")
}
