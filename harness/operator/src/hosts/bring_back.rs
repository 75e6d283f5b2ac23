//! Puts an operated cluster back on the hosts on which a test run has set it aside.
//!
//! It only replaces the data of runs, and starts nothing, so it needs no planner.

use std::collections::BTreeMap;
use std::sync::Arc;

use anyhow::{Context as _, Result, bail};
use futures::future::try_join_all;
use ordeal_control::Control;
use ordeal_control::cluster::Cluster;
use ordeal_control::lock::{ClusterLock, Use};
use ordeal_store::exit::Refused;
use ordeal_system::Deployment;

use crate::record::history::Change;

/// Returns the data folders by host. Unless all hosts can be restored, none is.
pub async fn bring_back(cluster: &Cluster, dry_run: bool) -> Result<BTreeMap<String, Vec<String>>> {
    let control = Arc::new(Control::connect(cluster).await?);
    let _lock = ClusterLock::acquire(&control, Use::Exclusive).await?;
    let asked = control.sessions().map(async |session| {
        let folders = Deployment::displaced(session).await;
        let folders =
            folders.map_err(|it| Refused(format!("refused, and nothing was changed: {it:#}")))?;
        anyhow::Ok((session, folders))
    });
    let mut hosts = try_join_all(asked).await?;
    hosts.retain(|it| !it.1.is_empty());
    if hosts.is_empty() {
        bail!(Refused(
            "no test run has set a cluster aside on these hosts since the last deployment".into()
        ));
    }
    if !dry_run {
        let mut change = Change::begin();
        change.append(&control).await;
        let restoring = hosts
            .iter()
            .map(|(session, folders)| Deployment::bring_back(session, folders));
        try_join_all(restoring)
            .await
            .context("not all data is back; run this command again")?;
        change.outcome = Some("done".into());
        change.append(&control).await;
    }
    Ok(hosts
        .into_iter()
        .map(|(session, folders)| (session.name().to_owned(), folders))
        .collect())
}
