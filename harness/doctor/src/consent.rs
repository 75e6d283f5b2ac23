//! Asks a user at a terminal before a system is first deployed to hosts outside a lab.

use std::collections::BTreeSet;
use std::fs;
use std::io::{self, IsTerminal, Write};
use std::path::PathBuf;
use std::sync::Arc;

use anyhow::{Context, Result};
use futures::future::try_join_all;
use ordeal_control::cluster::{Host, Kind};
use ordeal_control::digest::sha256;
use ordeal_control::stderr::note;
use ordeal_control::{Control, Session, user_state};
use ordeal_store::exit::UsageError;
use ordeal_system::System;

/// True if somebody can answer a question. Scripts, CI jobs and background jobs are never asked.
pub fn has_user() -> bool {
    let is_set = |name| std::env::var_os(name).is_some_and(|value| !value.is_empty());
    io::stdin().is_terminal() && io::stderr().is_terminal() && !is_set("CI") && is_in_foreground()
}

/// A background job would be stopped if it read from the terminal.
fn is_in_foreground() -> bool {
    let stat = procfs::process::Process::myself().and_then(|it| it.stat());
    stat.ok().is_none_or(|it| it.pgrp == it.tpgid)
}

/// Asks a question that the user answers with yes or no.
pub fn confirm(question: &str) -> Result<bool> {
    write!(io::stderr(), "{question} [y/N] ")?;
    let mut answer = String::new();
    let read = io::stdin().read_line(&mut answer);
    read.context("cannot read the answer")?;
    Ok(matches!(answer.trim().to_lowercase().as_str(), "y" | "yes"))
}

/// Shows what deploying the systems does to their hosts and asks, unless the user has accepted these
/// hosts and folders before.
pub async fn ask(control: &Control, systems: &[Arc<System>]) -> Result<()> {
    let is_waived = std::env::var_os("ORDEAL_YES").is_some_and(|value| !value.is_empty());
    if control.kind() == Kind::Lab || is_waived || !has_user() {
        return Ok(());
    }
    let mut new = Vec::new();
    for session in control.sessions() {
        let on_host = systems.iter();
        let on_host = on_host.filter(|system| system.node(session.name()).is_some());
        let on_host: Vec<&Arc<System>> = on_host.collect();
        let mut folders = BTreeSet::new();
        for system in &on_host {
            let node = system.node(session.name()).expect("it runs on this host");
            folders.extend(system.emptied_folders(node)?);
        }
        let known = accepted(session.host());
        let is_known = known.as_ref().is_some_and(|it| folders.is_subset(it));
        if !on_host.is_empty() && !is_known {
            new.push((session, on_host, &folders | &known.unwrap_or_default()));
        }
    }
    if new.is_empty() {
        return Ok(());
    }
    let describing = new.iter().map(|(session, its, _)| describe(session, its));
    let hosts = try_join_all(describing).await?.join("\n");
    note(format_args!(
        "Ordeal will work as root on these hosts, and the faults that a test injects can disturb other services there:\n\
         {hosts}\n`ordeal uninstall --on {}` removes everything again.",
        control.selector()
    ));
    // On a thread of its own, so that Ctrl-C can end the command meanwhile.
    let (sender, answer) = tokio::sync::oneshot::channel();
    std::thread::spawn(move || sender.send(confirm("Continue?")));
    if !answer.await?? {
        return Err(UsageError("cancelled; nothing was changed on the hosts".into()).into());
    }
    for (session, _, folders) in new {
        if let Err(error) = remember(session.host(), &folders) {
            note(format_args!("cannot save your answer: {error}"));
        }
    }
    Ok(())
}

async fn describe(session: &Session, systems: &[&Arc<System>]) -> Result<String> {
    let mut lines = BTreeSet::new();
    for system in systems {
        let definition = &system.definition;
        let node = system.node(session.name()).expect("it runs on this host");
        let folders = system.emptied_folders(node)?.into_iter();
        lines.extend(folders.map(|folder| format!("\n    delete everything in {folder}")));
        for (folder, aside) in system.conflicts(session, node).await?.moved {
            lines.insert(format!(
                "\n    move the files in {folder}, which are not Ordeal's, to {aside}"
            ));
        }
        for (package, file) in system.missing_packages(session).await? {
            let name = &definition.name;
            lines.insert(format!(
                "\n    install the package {package}, because {name} needs {file}"
            ));
        }
    }
    let Host { name, address, .. } = session.host();
    Ok(format!("  {name} ({address}){}", String::from_iter(lines)))
}

/// The file with the folders that the user has accepted on a host.
fn file(host: &Host) -> Option<PathBuf> {
    let digest = sha256(format!("{} {}", host.name, host.address).as_bytes());
    Some(user_state::folder()?.join("accepted").join(&digest[..16]))
}

fn accepted(host: &Host) -> Option<BTreeSet<String>> {
    serde_json::from_slice(&fs::read(file(host)?).ok()?).ok()
}

fn remember(host: &Host, folders: &BTreeSet<String>) -> io::Result<()> {
    let Some(file) = file(host) else {
        return Ok(());
    };
    fs::create_dir_all(file.parent().unwrap_or(&file))?;
    fs::write(file, serde_json::to_vec(folders)?)
}

/// Makes the next deployment to a host ask again.
pub fn forget(host: &Host) {
    // Fails if the user was never asked.
    let _ = file(host).map(fs::remove_file);
}
