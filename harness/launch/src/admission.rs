//! Checks hosts before runs change anything on them.

use std::collections::BTreeSet;
use std::sync::Arc;

use anyhow::Result;
use ordeal_control::Control;
use ordeal_control::cluster::{Cluster, Kind};
use ordeal_control::lock::{ClusterLock, Use};
use ordeal_control::stderr::note;
use ordeal_doctor::{Needs, consent, require_hosts, require_ports};
use ordeal_runner::{Plan, Progress};

/// What runs need of their hosts. Plans that do not fit the cluster are left out, because they fail before they change a host.
pub fn needs_of(plans: &[&Plan], cluster: &Cluster) -> Needs {
    let mut needs = Needs::default();
    let mut seen = BTreeSet::new();
    for plan in plans {
        let playbook = &plan.loaded.playbook;
        needs.network_faults |= playbook
            .faults
            .iter()
            .any(|entry| entry.fault.is_on_network());
        needs.client_hosts.extend(playbook.client_hosts.clone());

        let identities = plan.systems().map(|system| {
            let parameters = serde_json::json!(system.parameters).to_string();
            (system.source.file.clone(), parameters, playbook.nodes)
        });
        if seen.insert(identities.collect::<Vec<_>>())
            && let Ok(plan) = (*plan).clone().on(cluster)
        {
            needs.systems.extend(plan.systems());
        }
    }
    needs
}

/// Checks the hosts that runs are about to use, and asks the user if they are new. Does nothing on hosts
/// that Ordeal has made. Call it before locking the cluster.
pub(crate) async fn admit(
    cluster: &Cluster,
    control: &Control,
    plans: &[&Plan],
    progress: &Progress,
) -> Result<()> {
    if matches!(cluster.kind, Kind::Lab | Kind::Services) {
        return Ok(());
    }

    progress.phase("check hosts");
    let needs = needs_of(plans, cluster);
    let mut used = cluster.clone();
    used.hosts.retain(|host| needs.uses(&host.name));
    let control = Arc::new(control.with_hosts(&used).await?);
    require_hosts(&control, &needs).await?;
    progress.finish();
    consent::ask(&control, &needs.systems).await?;

    progress.phase("check ports");
    // If the cluster is in use, the run says so when it locks it.
    if let Ok(_lock) = ClusterLock::acquire(&control, Use::Run).await {
        for finding in require_ports(&control, &needs).await? {
            note(format_args!("warning: {finding}"));
        }
    }
    Ok(())
}
