//! `ordeal-node recover`: makes a surviving node usable after a majority was lost for good.
//!
//! Entries that the lost majority acknowledged but this node never received are gone, and nobody
//! can tell which they were. So the command explains this, and changes nothing without `--yes`.

use std::collections::BTreeMap;
use std::path::Path;
use std::process::ExitCode;
use std::time::{SystemTime, UNIX_EPOCH};

use anyhow::{Context, bail};
use raft::{Index, NodeId, Restored};

use crate::config::Member;
use crate::encoding::GroupId;
use crate::recovery::{Start, recover};
use crate::storage::{self, Identity, log_end};

pub(crate) fn run(
    dir: &Path,
    member: Option<&Member>,
    above: Option<Index>,
    yes: bool,
) -> anyhow::Result<ExitCode> {
    let identity = Identity::read(dir)?
        .with_context(|| format!("{} is not the data directory of a node", dir.display()))?;
    let node = identity.node;
    if let Some(member) = member.filter(|member| member.id != node) {
        bail!(
            "--member names node {}, but the directory belongs to node {node}",
            member.id
        );
    }
    let found = storage::inspect(dir, |_, _, _| {})?;
    let (groups, _) = found.log.context("cannot read the log")?;
    if groups.is_empty() {
        bail!("{} contains no groups to recover", dir.display());
    }
    explain(node, &groups);
    if !yes {
        println!("Nothing was changed. Use --yes to proceed.");
        return Ok(ExitCode::FAILURE);
    }
    // An interrupted recovery may have left a snapshot that the log does not name.
    let snapshots = found.snapshots.iter().flat_map(|file| &file.verified);
    let ends = groups.values().map(|restored| log_end(restored).index);
    let used = snapshots
        .map(|(_, meta)| meta.index)
        .chain(ends)
        .chain(above);
    let now = SystemTime::now().duration_since(UNIX_EPOCH);
    let now_us = now
        .context("the clock shows a year before 1970")?
        .as_micros();
    let start = Start::choose(now_us.try_into()?, used.max().unwrap_or(0))?;
    if let Start::AfterGap(index) = start {
        eprintln!(
            "warning: this clock is behind that of an earlier recovery, so numbers continue at \
             {index}; restoring the same data again may repeat them"
        );
    }
    recover(dir, &identity, member, start.index())?;
    let count = groups.len();
    println!(
        "Node {node} is now the only voter of {count} groups. Start it with its usual flags, then \
         move the data of the old nodes aside and add them again. With their old data they are refused."
    );
    Ok(ExitCode::SUCCESS)
}

fn explain(node: NodeId, groups: &BTreeMap<GroupId, Restored>) {
    println!(
        "This makes node {node} the only voter. Use it only if a majority of the voters is lost \
         for good.\n\
         \n\
         What may be lost: operations that the lost voters acknowledged but this node had not \
         received. Their clients were told that they succeeded.\n\
         What may appear: operations in this node's log that were never acknowledged. Their \
         clients were told that the outcome is unknown.\n\
         What happens to clients: their sessions and fencing tokens are refused, and every key gets \
         a new, higher revision.\n\
         What happens to the others: this starts another history of the cluster, which nodes with \
         the old data cannot join. Move their data directories aside, and add them again.\n\
         Before you choose this node, compare the survivors with `ordeal-node inspect`: the log with \
         the highest last term, and then the highest index, is the most recent.\n"
    );
    for (group, restored) in groups {
        let last = log_end(restored).index;
        let voters = restored
            .configuration()
            .map(|(_, configuration)| &configuration.voters);
        println!(
            "group {group}: the log of this node ends at index {last}; voters: {:?}",
            voters.cloned().unwrap_or_default(),
        );
    }
}
