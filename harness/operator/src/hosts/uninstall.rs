//! Removes everything of Ordeal's from the hosts of a cluster.

use std::sync::Arc;

use anyhow::bail;
use futures::future::{join_all, try_join_all};
use ordeal_control::Control;
use ordeal_control::cluster::Cluster;
use ordeal_control::lock::{ClusterLock, Use};
use ordeal_doctor::consent;
use ordeal_nemesis::heal_tag;
use ordeal_system::Deployment;
use serde::Serialize;

/// The result for one host.
#[derive(Debug, Default, Serialize)]
pub struct Removal {
    pub host: String,
    pub deleted: Vec<String>,
    pub restored: Vec<String>,
    pub packages: Vec<String>,
    /// The paths that had to stay, with the reasons.
    pub kept: Vec<String>,
    /// The data that was set aside, and stays.
    pub set_aside: Vec<String>,
    /// The reason why the removal is incomplete.
    pub error: Option<String>,
}

/// Lists what is on the hosts, and removes it if `approve` succeeds. Without `approve`, nothing is changed.
pub async fn uninstall(
    cluster: &Cluster,
    keep_packages: bool,
    delete_set_aside: bool,
    approve: Option<impl FnOnce(&[Removal]) -> anyhow::Result<()>>,
) -> anyhow::Result<Vec<Removal>> {
    let (control, unreachable) = Control::connect_reachable(cluster).await?;
    let control = Arc::new(control);
    let mut removals = list(&control, keep_packages, delete_set_aside).await?;
    for Removal { host, error, .. } in removals.iter().filter(|_| approve.is_some()) {
        if let Some(why) = error {
            bail!("{host}: {why}; nothing was changed");
        }
    }
    removals.extend(unreachable.iter().map(|error| Removal {
        host: error.host().unwrap_or_default().to_owned(),
        error: Some(error.to_string()),
        ..Removal::default()
    }));
    if let Some(approve) = approve {
        approve(&removals)?;
        remove(&control, &mut removals, delete_set_aside).await?;
    }
    Ok(removals)
}

async fn list(
    control: &Control,
    keep_packages: bool,
    delete_set_aside: bool,
) -> anyhow::Result<Vec<Removal>> {
    let listing = control.sessions().map(async |session| {
        let mut footprint = Deployment::footprint(session).await?;
        if keep_packages {
            footprint.packages.clear();
        }
        if delete_set_aside {
            footprint.paths.append(&mut footprint.set_aside);
        }
        let blocked = footprint.blocked.join("; ");
        Ok(Removal {
            host: session.name().to_owned(),
            deleted: footprint.paths,
            restored: footprint.restored,
            packages: footprint.packages,
            kept: kept(&footprint.set_aside_elsewhere, footprint.kept),
            set_aside: footprint.set_aside,
            error: (!blocked.is_empty()).then(|| format!("cannot remove {blocked}")),
        })
    });
    try_join_all(listing).await
}

/// `removals` begins with the hosts of `control`, in their order.
async fn remove(
    control: &Arc<Control>,
    removals: &mut [Removal],
    delete_set_aside: bool,
) -> anyhow::Result<()> {
    let _lock = ClusterLock::acquire(control, Use::Exclusive).await?;
    let unhealed = heal_tag(control, "all").await.errors;
    if let Some(error) = unhealed.first() {
        // The files that are about to be deleted say how to undo the fault.
        bail!("cannot heal all faults, so nothing was deleted: {error}");
    }
    let removing = control.sessions().zip(removals);
    let removing = removing.map(async |(session, removal)| {
        let with_packages = !removal.packages.is_empty();
        match Deployment::uninstall(session, with_packages, delete_set_aside).await {
            Ok(done) => {
                removal.deleted.retain(|path| done.paths.contains(path));
                removal.restored = done.restored;
                (removal.packages, removal.kept) =
                    (done.packages, kept(&done.set_aside_elsewhere, done.kept));
            }
            Err(error) => removal.error = Some(format!("{error:#}")),
        }
        consent::forget(session.host());
    });
    join_all(removing).await;
    Ok(())
}

/// All that stays on a host, each with its reason.
fn kept(set_aside: &[String], others: Vec<String>) -> Vec<String> {
    let set_aside = set_aside.iter().map(|it| format!("{it}: it was set aside"));
    set_aside.chain(others).collect()
}
