//! A thread that encodes, compresses and writes buckets while the next ops are read.

use std::io;
use std::path::Path;
use std::sync::Arc;
use std::sync::mpsc::{SyncSender, sync_channel};
use std::thread::{Builder, Scope, ScopedJoinHandle};

use super::buckets::Buckets;
use super::router::Route;
use crate::history::History;

/// Ops for the buckets of one task.
struct Batch {
    task: usize,
    part: Arc<History>,
    routes: Vec<Route>,
}

pub(super) struct Writer<'scope> {
    queue: SyncSender<Batch>,
    thread: ScopedJoinHandle<'scope, io::Result<Vec<Buckets>>>,
}

impl<'scope> Writer<'scope> {
    /// Starts with empty buckets for each task. The tasks share `bytes_max`.
    pub(super) fn start(
        scope: &'scope Scope<'scope, '_>,
        folder: &'scope Path,
        tasks: usize,
        bytes_max: usize,
    ) -> io::Result<Self> {
        const QUEUED_MAX: usize = 8;
        /// A generous estimate of a batch with its part.
        const BATCH_BYTES: usize = 8 << 20;
        let (queue, batches) = sync_channel::<Batch>(QUEUED_MAX.min(bytes_max / BATCH_BYTES));
        let thread = Builder::new().spawn_scoped(scope, move || -> io::Result<Vec<Buckets>> {
            let all = (0..tasks).map(|_| Buckets::new(folder, bytes_max / tasks));
            let mut all = all.collect::<io::Result<Vec<Buckets>>>()?;
            for batch in batches {
                all[batch.task].add(&batch.part, &batch.routes)?;
            }
            Ok(all)
        });
        let thread = thread.map_err(|_| io::ErrorKind::OutOfMemory)?;
        Ok(Writer { queue, thread })
    }

    /// Queues ops, and waits while the queue is full. After an error, [`Writer::finish`] returns
    /// its cause.
    pub(super) fn add(
        &self,
        task: usize,
        part: &Arc<History>,
        mut routes: impl Iterator<Item = Route>,
    ) -> io::Result<()> {
        const BATCH_OPS: usize = 1 << 14;
        loop {
            let batch = Batch {
                task,
                part: Arc::clone(part),
                routes: routes.by_ref().take(BATCH_OPS).collect(),
            };
            if batch.routes.is_empty() {
                return Ok(());
            }
            if self.queue.send(batch).is_err() {
                return Err(io::ErrorKind::BrokenPipe.into());
            }
        }
    }

    /// Waits for the queued ops, and returns the buckets of each task.
    pub(super) fn finish(self) -> io::Result<Vec<Buckets>> {
        drop(self.queue);
        self.thread.join().expect("the writer does not panic")
    }
}
