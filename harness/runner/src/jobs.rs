//! Services that end with code 0, although their Compose file does not say whether they are jobs.
//!
//! One that ends before the first fault is a job. A later one may also be a worker that gave up, which is an exit.

use ordeal_store::verdict::DaemonExit;
use ordeal_system::Deployment;

use super::observations::Observations;

pub(super) async fn add_late_exits(deployment: &Deployment, seen: &mut Observations) {
    let struck = seen.faults.iter().filter(|it| it.has_struck());
    let Some((began, first_ns)) = seen.began.zip(struck.map(|it| it.start_ns).min()) else {
        return;
    };
    for node in &deployment.system().nodes {
        let age = seen.collect(deployment.completed(node).await.map_err(Into::into));
        let time = age.flatten().and_then(|it| began.elapsed().checked_sub(it));
        if let Some(time_ns) = time
            .map(|it| it.as_nanos() as u64)
            .filter(|it| *it >= first_ns)
        {
            let log = seen
                .collect(deployment.log_tail(node, 20).await)
                .unwrap_or_default()
                .join("\n");
            seen.crashes.exits.push(DaemonExit {
                node: node.name.clone(),
                role: None,
                start: None,
                time_ns,
                code: 0,
                log,
                error: None,
            });
        }
    }
}
