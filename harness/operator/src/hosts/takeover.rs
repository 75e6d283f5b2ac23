//! Protects operated clusters from commands that take whole hosts, if the inventory has only some of their members.

use std::sync::Arc;

use futures::future::try_join_all;
use ordeal_agent::requests::facts::SurveyClusters;
use ordeal_control::Control;
use ordeal_control::cluster::{Cluster, Kind};

use crate::Operator;
use crate::observe::discover;
use crate::plan::{Presence, Snapshot, Wish, plan};
use crate::target::{ClusterChoice, Target};

/// An operated cluster with members inside the inventory and outside it.
struct PartlyListed {
    seen: Snapshot,
    inside: Vec<String>,
    outside: Vec<String>,
}

async fn partly_listed(
    hosts: &Cluster,
    control: &Arc<Control>,
) -> anyhow::Result<Vec<PartlyListed>> {
    let mut target = Target::new(hosts.clone(), None, [].into());
    target.choice = ClusterChoice::Any;
    let mut found = Vec::new();
    for cluster in Box::pin(discover(&target, Arc::clone(control), &[]))
        .await?
        .clusters
    {
        target.choice = ClusterChoice::OnHost(cluster[0].clone());
        let site = Box::pin(discover(&target, Arc::clone(control), &[])).await?;
        let operator = target.operator(&site)?;
        let seen = Box::pin(Operator::settled(async || operator.proven_snapshot().await)).await;
        let outside = seen
            .nodes(|node, host| host.presence == Presence::Unlisted && seen.may_be_member(node));
        let inside = seen.nodes(|node, host| {
            host.presence.is_deployed() && !host.is_foreign && seen.may_be_member(node)
        });
        if !site.is_test && !outside.is_empty() && !inside.is_empty() {
            found.push(PartlyListed {
                seen,
                inside,
                outside,
            });
        }
    }
    Ok(found)
}

/// The planner's reasons against deleting the nodes on these hosts.
pub async fn objections_to_uninstall(hosts: &Cluster) -> anyhow::Result<Vec<String>> {
    let control = Arc::new(Control::connect_responsive(hosts).await?.0);
    let mut all = Vec::new();
    for PartlyListed {
        seen,
        inside,
        outside,
    } in partly_listed(hosts, &control).await?
    {
        let objections = plan(&seen, &Wish::Wipe(inside))
            .map_or_else(|it| vec![it.to_string()], |it| it.objections());
        if !objections.is_empty() {
            all.push(format!(
                "the cluster has members that the inventory lacks: {}",
                outside.join(", ")
            ));
            all.extend(objections);
        }
    }
    Ok(all)
}

/// The reason against a test run on these hosts: the rest of a running cluster would lose its quorum.
pub async fn objection_to_run(
    hosts: &Cluster,
    control: &Arc<Control>,
) -> anyhow::Result<Option<String>> {
    if hosts.kind != Kind::Inventory {
        return Ok(None);
    }
    let answers = try_join_all(control.sessions().map(|it| it.ask(SurveyClusters))).await?;
    if answers.iter().all(|answer| answer.records.is_empty()) {
        return Ok(None);
    }
    for PartlyListed {
        mut seen,
        inside,
        outside,
    } in partly_listed(hosts, control).await?
    {
        let is_running = seen.has_quorum();
        seen.members = seen
            .members
            .map(|now| now.without(inside.iter().map(String::as_str)));
        if is_running && seen.weakest_group().is_some_and(|left| !left.has_quorum()) {
            return Ok(Some(format!(
                "the run would take {} from a running cluster of {}, and leave {} without a quorum; use other \
                 hosts, or stop that cluster first",
                inside.join(", "),
                seen.system.name,
                outside.join(", ")
            )));
        }
    }
    Ok(None)
}
