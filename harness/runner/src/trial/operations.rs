//! The trial of a workload's operations: before any write, at the leader, and at another node.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, anyhow};
use ordeal_system::generator::{Completion, Generator, Invocation};
use ordeal_system::workload::{Kind, Shared};
use ordeal_system::{
    Answer, Client, ClientFailure, Connection, Exchange, Outcome, UNREADABLE_VALUE,
};
use serde_json::Value;

use super::TriedOperation;
use crate::Plan;
use crate::plan::PlannedLoad;

/// Maximum number of operations that are sent for a workload.
const OPERATIONS_MAX: u64 = 100;
/// A cluster that has just formed may refuse the first reads, and a replica may lag.
const SETTLE_TIMEOUT: Duration = Duration::from_secs(5);
const RETRY_INTERVAL: Duration = Duration::from_millis(200);

/// An operation that was sent.
struct Attempt {
    invocation: Invocation,
    answer: Answer,
    row: TriedOperation,
}

/// The one client of a workload.
struct Caller<'a> {
    plan: &'a Plan,
    kind: Kind,
    connection: Connection,
    /// As in a run, a process keeps its number, and so its locks, until an outcome is unknown.
    process: u64,
    has_worked: bool,
}

/// `server` and `other` are indexes of nodes.
pub(super) async fn try_workload(
    plan: &Plan,
    planned: PlannedLoad<'_>,
    server: usize,
    other: Option<usize>,
    logs: &Path,
) -> Result<Vec<TriedOperation>> {
    let kind = planned.load.kind;
    let client = Client::new(&plan.system, kind.name(), &planned.load.with, logs);
    let client = client.map_err(anyhow::Error::msg)?;
    let slot = planned
        .slots()
        .next()
        .context("the workload has no client")?;
    let connection = client.connect(slot.number, server);
    let mut caller = Caller {
        plan,
        kind,
        connection,
        process: 0,
        has_worked: false,
    };
    let shared = Shared::default();
    let started = kind.start(planned.context(slot, &shared), logs).await;
    started.map_err(anyhow::Error::msg)?;
    let mut unwritten = None;
    if let Some(trial) = kind.trial(planned.context(slot, &shared)) {
        let started = caller.connection.start(0, &trial).await;
        started.map_err(|failure| failed(&trial, failure))?;
        if kind.is_read_only(&trial) {
            unwritten = Some(caller.read_unwritten(&trial).await?);
        }
    }
    let mut generator = kind.generator(planned.context(slot, &shared));
    let attempts = caller
        .each_operation(&mut *generator, kind.needs(planned.load).count())
        .await?;
    let mut elsewhere = Vec::new();
    if let Some(other) = other {
        let mut repeated: Vec<&Attempt> = attempts
            .iter()
            .filter(|attempt| attempt.row.is_ok)
            .collect();
        // A read must find what was written through the first node.
        repeated.sort_by_key(|attempt| !kind.is_read_only(&attempt.invocation));
        for attempt in repeated {
            // A write gets a new value, because a table with a unique key would refuse the same one again.
            let is_same_operation = |next: &Invocation| next.f == attempt.invocation.f;
            let mut fresh = (0..OPERATIONS_MAX).map_while(|_| generator.next());
            let fresh = fresh
                .find(is_same_operation)
                .filter(|_| kind.has_unique_values());
            let invocation = fresh.filter(|it| !kind.is_read_only(it));
            elsewhere.push(
                caller
                    .repeat_at(other, invocation.as_ref().unwrap_or(&attempt.invocation))
                    .await?,
            );
        }
    }
    caller.connection.close().await;
    let rows = attempts.into_iter().map(|attempt| attempt.row);
    Ok(unwritten.into_iter().chain(rows).chain(elsewhere).collect())
}

impl Caller<'_> {
    async fn call(&mut self, invocation: &Invocation) -> Result<Attempt> {
        let mut exchange = Exchange::default();
        let answer = self
            .connection
            .call_recording(self.process, invocation, Some(&mut exchange))
            .await;
        if let Some(failure) = answer.client_failure.clone().filter(|_| !self.has_worked) {
            return Err(failed(invocation, failure));
        }
        self.has_worked = true;
        let leader = answer.refusal.and_then(|it| it.leader);
        if let Some(leader) = leader.filter(|it| self.plan.system.servers().contains(it)) {
            self.connection.move_to(leader).await;
        }
        self.process += u64::from(answer.outcome == Outcome::Info);
        let value = answer
            .value
            .as_ref()
            .map_or(String::new(), Value::to_string);
        let error = answer.error.as_deref().unwrap_or_default();
        let mut outcome = match answer.outcome {
            Outcome::Ok => format!("ok {value}"),
            Outcome::Fail => format!("fail {error}"),
            Outcome::Info => format!("info {error}"),
        };
        let is_error_lost =
            answer.outcome != Outcome::Ok && matches!(error.parse(), Ok(200..300_u16));
        if is_error_lost {
            outcome += "\nthis status does not say what went wrong; record the text with `error: text | trim`";
        }
        let problem = match self.kind.result(invocation, answer.value.as_ref()) {
            _ if error.starts_with(UNREADABLE_VALUE) => {
                Some("check `value` in the system file".to_owned())
            }
            Err(expected) if answer.outcome == Outcome::Ok => Some(format!("expected {expected}")),
            _ => None,
        };
        let row = TriedOperation {
            workload: self.kind.name(),
            operation: describe(invocation),
            exchange,
            is_ok: answer.outcome == Outcome::Ok && problem.is_none(),
            is_limited: is_error_lost,
            is_skipped: false,
            outcome: outcome.trim_end().to_owned(),
            problem,
        };
        Ok(Attempt {
            invocation: invocation.clone(),
            answer,
            row,
        })
    }

    async fn call_until(
        &mut self,
        invocation: &Invocation,
        is_final: impl Fn(&Attempt) -> bool,
    ) -> Result<Attempt> {
        let deadline = Instant::now() + SETTLE_TIMEOUT;
        loop {
            let attempt = self.call(invocation).await?;
            if is_final(&attempt) || Instant::now() >= deadline {
                return Ok(attempt);
            }
            tokio::time::sleep(RETRY_INTERVAL).await;
        }
    }

    /// A lost write often looks like a key that was never written, so a failed read of one would hide it.
    async fn read_unwritten(&mut self, read: &Invocation) -> Result<TriedOperation> {
        let is_final = |attempt: &Attempt| attempt.row.is_ok || attempt.row.problem.is_some();
        let Attempt {
            answer, mut row, ..
        } = self.call_until(read, is_final).await?;
        row.operation += " before any write";
        if !row.is_ok && row.problem.is_none() {
            row.outcome += "\nthis must be `ok` with an empty value, or a lost key goes unnoticed";
        } else if answer
            .value
            .and_then(|value| value.as_i64())
            .is_some_and(|number| number != 0)
        {
            row.is_limited = true;
            row.outcome += "\nif this value is from an earlier cluster, `data` lacks a folder";
        }
        Ok(row)
    }

    /// The first telling attempt at each of `wanted` operations, or else the last.
    async fn each_operation(
        &mut self,
        generator: &mut dyn Generator,
        wanted: usize,
    ) -> Result<Vec<Attempt>> {
        let kind = self.kind;
        // A read that finds nothing says little about the format of values.
        let is_telling = |Attempt {
                              invocation,
                              answer,
                              row,
                          }: &Attempt| {
            let found_nothing =
                kind.reading() == Some(&*invocation.f) && is_empty(answer.value.as_ref());
            row.problem.is_some() || row.is_ok && !found_nothing
        };
        let mut kept: Vec<Attempt> = Vec::new();
        // By key: its last change, unless that has a row.
        let mut hidden = BTreeMap::new();
        for _ in 0..OPERATIONS_MAX {
            if kept.len() == wanted && kept.iter().all(is_telling) {
                break;
            }
            if let Some(preparing) = generator.prepare() {
                preparing.await.map_err(anyhow::Error::msg)?;
            }
            let Some(invocation) = generator.next() else {
                break;
            };
            let mut attempt = self.call(&invocation).await?;
            let is_read = kind.is_read_only(&invocation);
            if let Some(change) = hidden.get(&invocation.key).filter(|_| is_read) {
                attempt.row.operation = format!("{} after {change}", attempt.row.operation);
            }
            let answer = &attempt.answer;
            let completion = match (
                answer.outcome,
                kind.result(&invocation, answer.value.as_ref()),
            ) {
                (Outcome::Ok, Ok(value)) => Completion::Ok(value),
                (Outcome::Fail, _) => Completion::Fail,
                _ => Completion::Info,
            };
            generator.completed(&invocation, completion);
            if let (Outcome::Fail, Some(error)) = (answer.outcome, &answer.error) {
                generator.failed_with(&invocation, error);
            }
            kept.retain(|earlier| earlier.invocation.f != invocation.f || is_telling(earlier));
            let is_kept = kept.iter().all(|it| it.invocation.f != invocation.f);
            if !is_read && answer.outcome != Outcome::Fail {
                hidden.remove(&invocation.key);
                hidden.extend((!is_kept).then(|| (invocation.key.clone(), describe(&invocation))));
            }
            if is_kept {
                kept.push(attempt);
            }
        }
        for attempt in kept
            .iter_mut()
            .filter(|attempt| attempt.row.is_ok && !is_telling(attempt))
        {
            attempt.row.is_limited = true;
            attempt.row.outcome += "\nno read has returned a value that was written";
        }
        Ok(kept)
    }

    /// Any outcome can be right on a node that does not lead. But clients only leave it if they are refused.
    async fn repeat_at(&mut self, node: usize, invocation: &Invocation) -> Result<TriedOperation> {
        let has_value = self.kind.reading() == Some(&*invocation.f)
            && !is_empty(self.call(invocation).await?.answer.value.as_ref());
        let lacks_value = |attempt: &Attempt| {
            has_value && attempt.row.is_ok && is_empty(attempt.answer.value.as_ref())
        };
        self.connection.move_to(node).await;
        let attempt = self
            .call_until(invocation, |attempt| !lacks_value(attempt))
            .await?;
        let is_apart = lacks_value(&attempt);
        let Attempt {
            answer, mut row, ..
        } = attempt;
        row.operation = format!("{} on {}", row.operation, self.plan.system.nodes[node].name);
        let has_failed_read = answer.outcome == Outcome::Fail && self.kind.is_read_only(invocation);
        if answer.refusal.is_none() && (answer.outcome == Outcome::Info || has_failed_read) {
            row.is_limited = true;
            row.outcome += "\nif only the leader serves, add a `fail` rule with `leader`, or raise NotLeader in the client; \
                            if this node has not joined yet, let `ready` wait for that";
        } else if is_apart {
            row.outcome += "\nthe written value does not reach this node; check that the nodes form one cluster";
        }
        row.is_ok = row.problem.is_none() && !is_apart;
        Ok(row)
    }
}

fn failed(invocation: &Invocation, failure: ClientFailure) -> anyhow::Error {
    let (ClientFailure::Ended(why) | ClientFailure::Invalid(why)) = failure;
    anyhow!("the client failed at `{}`: {why}", describe(invocation))
}

fn is_empty(value: Option<&Value>) -> bool {
    value.is_none_or(|value| value.is_null() || value.as_array().is_some_and(Vec::is_empty))
}

fn describe(invocation: &Invocation) -> String {
    let Invocation { f, key, value } = invocation;
    let words = [
        f.to_string(),
        key.as_deref().unwrap_or_default().to_owned(),
        value.to_string(),
    ];
    let words = words
        .into_iter()
        .filter(|word| !word.is_empty() && word != "null");
    words.collect::<Vec<_>>().join(" ")
}
