//! Refuses changes of the members that would stop the cluster.

use std::collections::BTreeSet;

use futures::StreamExt;
use futures::stream::FuturesUnordered;
use raft::{Configuration, NodeId};

use crate::config::Addresses;
use crate::group::{Failure, GroupMembers};
use crate::router::Router;

/// Checks the change of these groups to `target`.
pub(super) async fn check(
    router: &Router,
    groups: &[GroupMembers],
    target: &Configuration,
    is_forced: bool,
) -> Result<(), Failure> {
    check_addresses(&groups[0].configuration, target)?;
    let keeps_voters = groups
        .iter()
        .all(|group| group.configuration.voters == target.voters);
    if is_forced || keeps_voters {
        return Ok(());
    }
    check_quorum(router, target).await
}

/// Refuses a new address that another member has. Duplicates that exist can still be removed.
fn check_addresses(current: &Configuration, target: &Configuration) -> Result<(), Failure> {
    let is_new = |id: &NodeId| current.context.get(id) != target.context.get(id);
    for id in target.members().filter(is_new) {
        for other in target.members().filter(|other| *other != id) {
            let shared = &addresses(target, id) & &addresses(target, other);
            if let Some(address) = shared.first() {
                return Err(Failure::Refused(format!(
                    "node {id} cannot have the address {address}: node {other} has it"
                )));
            }
        }
    }
    Ok(())
}

fn addresses(configuration: &Configuration, id: NodeId) -> BTreeSet<String> {
    let both = member_addresses(configuration, id).into_iter();
    both.flat_map(|addresses| [addresses.peer, addresses.http])
        .map(|address| address.to_ascii_lowercase())
        .collect()
}

fn member_addresses(configuration: &Configuration, id: NodeId) -> Option<Addresses> {
    Addresses::from_context(configuration.context.get(&id)?)
}

/// Refuses voters of which no majority can vote now. Such a change could not even be undone.
async fn check_quorum(router: &Router, target: &Configuration) -> Result<(), Failure> {
    let needed = target.voters.len() / 2 + 1;
    let mut answers = FuturesUnordered::new();
    for &id in &target.voters {
        answers.push(async move { (id, can_vote(router, target, id).await) });
    }

    let mut available = 0;
    let mut missing = BTreeSet::new();
    while let Some((id, can_vote)) = answers.next().await {
        if can_vote {
            available += 1;
        } else {
            missing.insert(id);
        }
        if available == needed {
            return Ok(());
        }
    }
    Err(Failure::Refused(format!(
        "the change would lose the quorum: it needs {needed} of the voters {:?}, but {missing:?} do \
         not respond or have lost their disks; start or readmit them first, or add ?force=true",
        target.voters
    )))
}

async fn can_vote(router: &Router, target: &Configuration, id: NodeId) -> bool {
    if id == router.id || router.transport.is_connected(id) {
        let registered = router.groups[0].state.read().incarnation(id);
        let answer = router.incarnation_of(id).await;
        return answer.is_ok_and(|present| registered.is_none_or(|known| known == present));
    }
    match member_addresses(target, id) {
        Some(addresses) => router.transport.probe(id, &addresses.peer).await,
        None => false,
    }
}
