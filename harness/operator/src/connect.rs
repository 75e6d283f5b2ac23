//! Connects a command to its cluster.

use std::sync::Arc;
use std::time::Duration;

use ordeal_control::Control;
use ordeal_control::lock::{ClusterLock, Use};
use ordeal_control::runtime::runtime;
use ordeal_control::stderr::Reminder;

use super::Operator;
use super::observe::discover;
use super::site::Site;
use super::steps::Steps;
use super::target::{Target, record};

/// How long a command that waits for another one does so.
const WAIT_MAX: Duration = Duration::from_secs(60 * 60);

impl Target {
    /// Connects to all hosts that can be reached, and asks them for their cluster. It must have been entered.
    pub async fn connect(&self) -> anyhow::Result<Site> {
        let (control, unreachable) = Control::connect_responsive(&self.cluster).await?;
        Box::pin(discover(self, Arc::new(control), &unreachable)).await
    }

    /// Asks the hosts again, over the same connections if none is missing.
    pub async fn refresh(&self, site: &Site) -> anyhow::Result<Site> {
        if !site.unreachable.is_empty() {
            return self.connect().await;
        }
        Box::pin(discover(self, Arc::clone(&site.control), &[])).await
    }

    pub fn operator<'a>(&self, site: &'a Site) -> anyhow::Result<Operator<'a>> {
        match self.group {
            Some(group) => Operator::new(site, site.group(group)?),
            None => Operator::new(site, Arc::clone(&site.system)),
        }
    }

    /// Connects to the cluster and executes a command. One that changes the cluster names a `lock`,
    /// takes its [`Steps`], and is recorded in the run that is in progress.
    pub fn operate<T>(
        &self,
        lock: Option<Use>,
        command: impl AsyncFnOnce(&Operator, &Steps) -> anyhow::Result<T>,
    ) -> anyhow::Result<T> {
        let steps = Steps::default();
        let work = Box::pin(async {
            let connecting = Reminder::of("connect to the hosts");
            let (control, unreachable) = Control::connect_responsive(&self.cluster).await?;
            let control = Arc::new(control);
            // Before the record is read, so that two commands never give out the same id.
            let _lock = match lock {
                Some(lock) if self.waits => {
                    Some(steps.lock_within(&control, lock, WAIT_MAX).await?)
                }
                Some(lock) => Some(ClusterLock::acquire(&control, lock).await?),
                None => None,
            };
            let site = Box::pin(discover(self, control, &unreachable)).await?;
            drop(connecting);
            command(&self.operator(&site)?, &steps).await
        });
        if lock.is_none() {
            return runtime()?.block_on(work);
        }
        runtime()?.block_on(record(&self.cluster, steps.supervise(work), |_| {
            !steps.has_begun()
        }))
    }
}
