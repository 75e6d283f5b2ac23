//! Removes everything of Ordeal's from the hosts of a cluster.

use std::sync::Arc;

use anyhow::{bail, ensure};
use futures::future::{join_all, try_join_all};
use ordeal_control::Control;
use ordeal_control::cluster::Cluster;
use ordeal_control::lock::{ClusterLock, Use};
use ordeal_doctor::consent;
use ordeal_nemesis::heal_tag;
use ordeal_store::exit::Refused;
use ordeal_system::Deployment;
use serde::Serialize;

use super::services::objections_to_uninstall;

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

/// An uninstallation that has looked at its hosts, and changed nothing yet.
#[derive(Debug)]
pub struct Uninstallation {
    control: Arc<Control>,
    delete_set_aside: bool,
    /// The reachable hosts, in the order of `control`, and then the others.
    pub removals: Vec<Removal>,
    /// The data that is no test's, and would be lost.
    pub objections: Vec<String>,
}

impl Uninstallation {
    pub async fn plan(
        cluster: &Cluster,
        keep_packages: bool,
        delete_set_aside: bool,
    ) -> anyhow::Result<Self> {
        let (control, unreachable) = Control::connect_reachable(cluster).await?;
        let mut removals = list(&control, keep_packages).await?;
        let mut objections = objections_to_uninstall(&control).await?;

        for removal in removals.iter_mut().filter(|_| delete_set_aside) {
            if !removal.set_aside.is_empty() {
                let paths = removal.set_aside.join(", ");
                objections.push(format!(
                    "the data that was set aside on {} would be deleted: {paths}",
                    removal.host
                ));
            }
            removal.deleted.append(&mut removal.set_aside);
        }
        removals.extend(unreachable.iter().map(|error| Removal {
            host: error.host().unwrap_or_default().to_owned(),
            error: Some(error.to_string()),
            ..Removal::default()
        }));
        Ok(Self {
            control: Arc::new(control),
            delete_set_aside,
            removals,
            objections,
        })
    }

    /// Fails if a reachable host cannot be cleared.
    pub fn check(&self) -> anyhow::Result<()> {
        let reachable = self.control.sessions().count();
        for Removal { host, error, .. } in &self.removals[..reachable] {
            if let Some(why) = error {
                bail!("{host}: {why}; nothing was changed");
            }
        }
        Ok(())
    }

    /// Removes everything. The user must have accepted the [`objections`](Self::objections).
    pub async fn apply(&mut self) -> anyhow::Result<()> {
        let _lock = ClusterLock::acquire(&self.control, Use::Exclusive).await?;
        // The hosts were not locked while the user was asked.
        for objection in objections_to_uninstall(&self.control).await? {
            ensure!(
                self.objections.contains(&objection),
                Refused(format!("refused: {objection}; nothing was changed"))
            );
        }
        remove(&self.control, &mut self.removals, self.delete_set_aside).await
    }
}

async fn list(control: &Control, keep_packages: bool) -> anyhow::Result<Vec<Removal>> {
    let listing = control.sessions().map(async |session| {
        let mut footprint = Deployment::footprint(session).await?;
        if keep_packages {
            footprint.packages.clear();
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
