//! Refuses an inventory that leaves open which cluster, or which node, is meant.

use anyhow::{bail, ensure};
use ordeal_control::cluster::Kind;
use ordeal_store::exit::{Refused, UsageError};

use crate::identity::{Listed, clusters};
use crate::target::{ClusterChoice, Target, host};

/// Marks the host that `--cluster` names.
pub(super) fn mark_choice(target: &Target, listed: &mut [Listed]) -> anyhow::Result<()> {
    let ClusterChoice::OnHost(name) = &target.choice else {
        return Ok(());
    };
    let name = &host(&target.cluster, name)?.name;
    let named = listed.iter_mut().find(|host| host.name == *name);
    let Some(claim) = named.and_then(|host| host.claim.as_mut()) else {
        bail!(UsageError(format!(
            "--cluster {name} names no cluster: the host has no node, or SSH does not reach it; name another one"
        )));
    };
    claim.is_named = true;
    ensure!(
        !clusters::origins(listed).contains_key(name),
        Refused(format!(
            "refused: the cluster of {name} was replaced by one on the other hosts; to act on it all the same, list only its hosts"
        ))
    );
    Ok(())
}

pub(super) fn require_one_cluster(target: &Target, listed: &[Listed]) -> anyhow::Result<()> {
    if target.cluster.kind == Kind::Inventory
        && let Some((one, other)) = clusters::same_host(listed)
    {
        bail!(UsageError(format!(
            "{one} and {other} are the same host; remove one of them from the inventory"
        )));
    }
    let all = clusters::operated(listed);
    if all.len() > 1 && target.choice == ClusterChoice::Only {
        let lists: Vec<String> = all.iter().map(|hosts| hosts.join(", ")).collect();
        bail!(Refused(format!(
            "refused: the hosts belong to {} different clusters ({}); list the hosts of only one, or give \
             `cluster`, `members` and `kv` one of its hosts, as in `--cluster {}`",
            all.len(),
            lists.join(" | "),
            all[0][0]
        )));
    }
    Ok(())
}
