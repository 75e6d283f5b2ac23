//! The two ways to found a cluster: once with `--format`, or whenever a node with `--found` finds
//! its data directory empty.

use std::sync::mpsc;

use anyhow::{Context, ensure};
use raft::{Configuration, Raft, Restored};

use super::{restore, user};
use crate::config::Config;
use crate::group::EngineParts;
use crate::lineage::Lineage;
use crate::storage::{Append, claim_groups, write_next_lineage};

/// Gives an empty data directory its lineage, and the first entry of each group.
pub(crate) fn format(config: &Config) -> anyhow::Result<()> {
    config.validate()?;
    if let Some(name) = &config.security.user {
        user::switch_to(name).with_context(|| format!("cannot continue as --user {name}"))?;
    }
    let mut storage = restore::open(config, &config.bugs()?, || {})?;
    if storage.is_rebuilding || !storage.restored.values().all(Restored::is_fresh) {
        storage.wal.close();
        anyhow::bail!(
            "cannot format {}: it has the data of a cluster; start the node without --format",
            config.data.display()
        );
    }
    claim_groups(&config.data, config.groups, true)?;
    storage.identity.lineage = config.lineage;
    storage.identity.write(&config.data)?;
    let (synced, completions) = mpsc::channel();
    for group in 0..config.groups {
        let founder = raft::Config::new(config.id, initial_configuration(config));
        let write = Raft::new(founder, Restored::default())?.ready().write;
        let write = write.expect("a founder begins by writing its configuration");
        let append = Append {
            hard_state: write.hard_state,
            entries: write.entries,
            ..Append::default()
        };
        let synced = synced.clone();
        storage.wal.append(group, append, move || {
            let _ = synced.send(());
        });
    }
    drop(synced);
    let written = completions.iter().take(config.groups as usize).count();
    storage.wal.close();
    ensure!(
        written == config.groups as usize,
        "cannot write to the log in {}; empty that directory, and try again",
        config.data.display()
    );
    Ok(())
}

/// Founds a cluster, unless a peer shows that there is one. Returns the first configuration, which
/// is empty in that case.
pub(super) fn found(parts: &mut EngineParts) -> anyhow::Result<Configuration> {
    let config = &parts.config;
    let peers = config.members.iter().map(|member| member.id);
    let mut lineages = peers.filter_map(|peer| parts.transport.lineage(peer));
    if lineages.any(|lineage| lineage != Lineage::FIRST) {
        tracing::warn!(
            "the cluster exists already; if this node is not a member, add it with POST /members"
        );
        return Ok(Configuration::default());
    }
    let lineage = match config.members.len() {
        1 => Lineage::random(),
        _ => Lineage::FIRST,
    };
    write_next_lineage(&config.data, None)?;
    parts.identity.lineage = Some(lineage);
    parts.identity.write(&config.data)?;
    parts.transport.set_lineage(lineage);
    Ok(initial_configuration(config))
}

/// The configuration that a new cluster starts with; empty if the node joins an existing one.
pub(super) fn initial_configuration(config: &Config) -> Configuration {
    if !config.is_founder() {
        return Configuration::default();
    }
    let members = config.initial_members();
    let mut configuration = Configuration::of_voters(members.keys().copied());
    for (id, addresses) in members {
        configuration.context.insert(id, addresses.to_context());
    }
    configuration
}
