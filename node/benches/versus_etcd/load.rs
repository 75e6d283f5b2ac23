//! Load generation: a closed loop, in which each client waits for its response, or an open loop
//! with a fixed rate.

use crate::client::{Client, Outcome};
use anyhow::Result;
use hdrhistogram::Histogram;
use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};
use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::{Duration, Instant};
use tokio::task::LocalSet;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Operation {
    Put,
    /// A read in this mode; see [`Client::get`].
    Get(&'static str),
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Plan {
    pub(crate) operation: Operation,
    /// Time before the measurement starts.
    pub(crate) warm_up: Duration,
    pub(crate) measured: Duration,
    /// Requests per second of an open loop. The latency then includes the delay before a request is
    /// sent.
    pub(crate) rate: Option<f64>,
    /// Number of distinct keys.
    pub(crate) keys: u64,
    pub(crate) value_len: usize,
    pub(crate) seed: u64,
}

#[derive(Clone, Debug)]
pub(crate) struct Measured {
    /// Latencies of the successful requests in microseconds.
    pub(crate) latency_us: Histogram<u64>,
    /// Number of rejected requests by error.
    pub(crate) refused: BTreeMap<String, u64>,
    pub(crate) elapsed: Duration,
}

impl Measured {
    /// Successful requests per second.
    pub(crate) fn rate(&self) -> f64 {
        self.latency_us.len() as f64 / self.elapsed.as_secs_f64()
    }

    /// The rejected requests, formatted to follow other figures; empty if there are none.
    pub(crate) fn refusals(&self) -> String {
        let each = self.refused.iter();
        let each = each.map(|(reason, times)| format!(", {times} refused ({reason})"));
        each.collect::<Vec<_>>().concat()
    }

    pub(crate) fn quantile_ms(&self, quantile: f64) -> f64 {
        self.latency_us.value_at_quantile(quantile) as f64 / 1000.0
    }
}

struct Shared {
    next: Cell<u64>,
    measured: RefCell<Measured>,
}

/// Runs the clients on this thread until the plan is complete.
pub(crate) async fn run<C: Client + 'static>(clients: Vec<C>, plan: Plan) -> Result<Measured> {
    let send = async move |client: &mut C, key, value: &[u8]| match plan.operation {
        Operation::Put => client.put(key, value).await,
        Operation::Get(mode) => client.get(key, mode).await,
    };
    run_with(clients, plan, send).await
}

/// Like [`run`], but `send` takes the place of the plan's operation. It gets a key and a value.
pub(crate) async fn run_with<C: 'static>(
    clients: Vec<C>,
    plan: Plan,
    send: impl AsyncFn(&mut C, u64, &[u8]) -> Result<Outcome> + Copy + 'static,
) -> Result<Measured> {
    let origin = Instant::now();
    let shared = Rc::new(Shared {
        next: Cell::new(0),
        measured: RefCell::new(Measured {
            latency_us: Histogram::new_with_bounds(1, 60_000_000, 3)?,
            refused: BTreeMap::new(),
            elapsed: plan.measured,
        }),
    });
    let local = LocalSet::new();
    let mut tasks = Vec::new();
    for (number, client) in clients.into_iter().enumerate() {
        let random = SmallRng::seed_from_u64(plan.seed ^ number as u64);
        let task = run_client(client, send, plan, random, origin, Rc::clone(&shared));
        tasks.push(local.spawn_local(task));
    }
    local.await;
    for task in tasks {
        task.await??;
    }
    Ok(shared.measured.borrow().clone())
}

async fn run_client<C>(
    mut client: C,
    send: impl AsyncFn(&mut C, u64, &[u8]) -> Result<Outcome>,
    plan: Plan,
    mut random: SmallRng,
    origin: Instant,
    shared: Rc<Shared>,
) -> Result<()> {
    let mut value = vec![0; plan.value_len];
    random.fill(&mut value[..]);
    let begin = origin + plan.warm_up;
    let end = begin + plan.measured;
    loop {
        let due = match plan.rate {
            None => Instant::now(),
            Some(rate) => {
                let number = shared.next.replace(shared.next.get() + 1);
                let due = origin + Duration::from_secs_f64(number as f64 / rate);
                tokio::time::sleep_until(due.into()).await;
                due
            }
        };
        if due >= end {
            return Ok(());
        }
        let key = random.random_range(0..plan.keys);
        let outcome = send(&mut client, key, &value).await?;
        let now = Instant::now();
        if due >= begin && now <= end + plan.measured {
            let mut measured = shared.measured.borrow_mut();
            match &outcome {
                Outcome::Done => {
                    if plan.rate.is_some() {
                        // A system that falls behind takes longer than planned.
                        measured.elapsed = measured.elapsed.max(now - begin);
                    }
                    let latency = now.duration_since(due).as_micros() as u64;
                    measured.latency_us.saturating_record(latency.max(1));
                }
                Outcome::Refused(reason) => {
                    *measured.refused.entry(reason.clone()).or_default() += 1;
                }
            }
        }
        if outcome != Outcome::Done {
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
    }
}
