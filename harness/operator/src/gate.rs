//! The one decision about commands that can lose acknowledged data or a quorum.
//!
//! A command collects its *risks*, as sentences for the user. What it could not find out is a risk too. With any
//! risk, it only goes on if it has `--force` and the user gives the cluster's name. A terminal makes no
//! difference: a script writes the name to the standard input.

use std::io::{self, IsTerminal, Write};

use anyhow::Context as _;
use ordeal_control::cluster::Cluster;
use ordeal_store::exit::Refused;

/// False if a command with these risks is refused. A dry run takes its exit code from this.
pub fn allows(risks: &[String], force: bool) -> bool {
    risks.is_empty() || force
}

/// Fails unless the command has no risks, or the user has accepted them.
pub async fn authorize(cluster: &Cluster, risks: &[String], force: bool) -> anyhow::Result<()> {
    if !allows(risks, force) {
        let why = risks.join("; ");
        return Err(Refused(format!("refused: {why}; use --force to override")).into());
    }
    if risks.is_empty() {
        return Ok(());
    }

    // On a thread of its own, so that Ctrl-C can end the command while it waits for the answer.
    let name = cluster.name.clone();
    let risks = risks.to_vec();
    let (sender, answer) = tokio::sync::oneshot::channel();
    std::thread::spawn(move || sender.send(ask_for_name(&name, &risks)));
    answer.await?
}

fn ask_for_name(name: &str, risks: &[String]) -> anyhow::Result<()> {
    let mut stderr = io::stderr();
    for risk in risks {
        writeln!(stderr, "warning: {risk}")?;
    }
    write!(
        stderr,
        "type the name of the cluster ({name}) to continue: "
    )?;
    stderr.flush()?;

    let mut typed = String::new();
    let read = io::stdin().read_line(&mut typed);
    read.context("cannot read the answer")?;
    if !io::stdin().is_terminal() {
        writeln!(stderr)?;
    }

    let typed = typed.trim();
    if typed != name {
        let why = format!("{typed:?} is not the name of the cluster; nothing was changed");
        return Err(Refused(why).into());
    }
    Ok(())
}
