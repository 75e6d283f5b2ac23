//! The lifecycle that all background tasks of a run share: start, be asked to stop, return a result.

use tokio::sync::watch;
use tokio::task::{AbortHandle, JoinSet};

/// Tells a task that it should end. It becomes true when the monitor is finished, and is closed when
/// the monitor is dropped.
pub(crate) type Stop = watch::Receiver<bool>;

/// A background task. [`finish`](Self::finish) collects its result; dropping it cancels the task.
#[must_use = "dropping a monitor cancels its task"]
pub(crate) struct Monitor<T> {
    stop: watch::Sender<bool>,
    task: JoinSet<T>,
    handle: AbortHandle,
}

impl<T: Send + 'static> Monitor<T> {
    /// Starts a task that returns its result after it was asked to stop.
    pub(crate) fn start<F>(task: impl FnOnce(Stop) -> F) -> Self
    where
        F: Future<Output = T> + Send + 'static,
    {
        let (stop, stopped) = watch::channel(false);
        let mut tasks = JoinSet::new();
        let handle = tasks.spawn(task(stopped));
        Self {
            stop,
            task: tasks,
            handle,
        }
    }

    /// True if the task has ended, with or without being asked to.
    pub(crate) fn has_ended(&self) -> bool {
        self.handle.is_finished()
    }

    /// Asks the task to stop, without waiting for it.
    pub(crate) fn stop(&self) {
        self.stop.send_replace(true);
    }

    /// Asks the task to stop, and waits for its result. Fails if the task panicked.
    pub(crate) async fn finish(mut self) -> anyhow::Result<T> {
        self.stop();
        let joined = self.task.join_next().await.expect("there is one task");
        joined.map_err(|error| anyhow::anyhow!("a background task of the run failed: {error}"))
    }
}

impl Monitor<()> {
    /// Starts a task that has no result, and can be cancelled at any point.
    pub(crate) fn until_stopped(task: impl Future<Output = ()> + Send + 'static) -> Self {
        Self::start(|stop| async move {
            tokio::select! {
                () = task => {}
                () = stopped(stop) => {}
            }
        })
    }
}

/// Waits until the task should end.
pub(crate) async fn stopped(mut stop: Stop) {
    // An error means that the monitor was dropped, which ends the task too.
    let _ = stop.wait_for(|stop| *stop).await;
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn finishing_returns_the_result_or_reports_a_panic() {
        let monitor = Monitor::start(|stop| async {
            stopped(stop).await;
            7
        });
        assert_eq!(monitor.finish().await.unwrap(), 7);
        let broken = Monitor::<()>::start(|_| async { panic!("expected by a test") });
        assert!(broken.finish().await.is_err());
    }

    #[tokio::test]
    async fn dropping_cancels_a_task_that_ignores_the_request_to_stop() {
        let (alive, cancelled) = tokio::sync::oneshot::channel::<()>();
        drop(Monitor::start(|_| async move {
            let _alive = alive;
            std::future::pending::<()>().await;
        }));
        assert!(cancelled.await.is_err());
    }
}
