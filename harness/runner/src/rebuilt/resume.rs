//! Takes the history and the generators of a recorded run up to a crash.

use std::time::Duration;

use anyhow::Result;
use ordeal_checker::history::{Op, Process, Type};
use ordeal_system::generator::{Completion, Invocation};

use crate::clients::worker::Worker;
use crate::recorder::{Line, Recorder};

/// Writes the lines before a crash into a new history, with pending operations unknown. The workers'
/// generators get the same outcomes as in the run, and so go on with values that are new.
pub(super) async fn replay(
    lines: &[Op],
    crash: Duration,
    workers: &mut [Worker],
    recorder: &Recorder,
) -> Result<()> {
    let mut pending: Vec<Option<(&Op, Invocation)>> = vec![None; workers.len()];
    for op in lines {
        let Process::Client(process) = op.process else {
            continue;
        };
        recorder.insert(op.time, op.into());
        let slot = process as usize % workers.len();
        let worker = &mut workers[slot];
        worker.process = process.into();
        if op.type_ == Type::Invoke {
            if let Some(preparing) = worker.generator.prepare() {
                preparing.await.map_err(anyhow::Error::msg)?;
            }
            // Clients that share keys can get other ones than in the run.
            pending[slot] = worker.generator.next().map(|mut generated| {
                if generated.f == op.f {
                    (generated.key, generated.value) =
                        (op.key.as_str().map(Into::into), op.value.clone());
                }
                (op, generated)
            });
        } else if let Some((_, invocation)) = pending[slot].take() {
            let completion = match op.type_ {
                Type::Ok if invocation.f == op.f => Completion::Ok(&op.value),
                Type::Fail => Completion::Fail,
                _ => Completion::Info,
            };
            worker.generator.completed(&invocation, completion);
            if let (Type::Fail, Some(error)) = (op.type_, &op.error) {
                worker.generator.failed_with(&invocation, error);
            }
        }
    }
    for (worker, pending) in workers.iter_mut().zip(pending) {
        if let Some((op, invocation)) = pending {
            let line = Line {
                kind: Type::Info,
                error: Some("crash"),
                ..op.into()
            };
            recorder.insert(crash.as_nanos() as u64, line);
            worker.generator.completed(&invocation, Completion::Info);
        }
    }
    Ok(())
}
