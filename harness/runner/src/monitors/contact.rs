//! Finds out, while no write succeeds, whether Ordeal itself is in a position to tell.
//!
//! Its machine may have lost its network or may have been suspended, and it or the nodes may wait for a processor.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use ordeal_agent::requests::daemons::Activity;
use ordeal_agent::requests::facts::ReadClock;
use ordeal_system::Node;
use tokio::time::{sleep, timeout};

use super::lifecycle::{Monitor, stopped};
use super::own_waits::{OwnWaits, THREADS};
use crate::Deployed;
use crate::recorder::Recorder;

const INTERVAL: Duration = Duration::from_secs(1);
const ANSWER_TIMEOUT: Duration = Duration::from_secs(3);

/// A sleep that ends this much too late shows that the process did not run.
const LATE_NS: u64 = 2_000_000_000;

/// What was seen in a period without successful writes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Contact {
    /// Ordeal's own process did not run.
    Suspended,
    /// These hosts did not answer.
    Unreachable(Vec<String>),
    /// Ordeal or a node spent much of the time waiting for a processor.
    Starved,
    /// All hosts answered. By the index of the node: the time that its daemons ran.
    Good { run_ms: Vec<u64> },
}

pub(crate) type Contacts = Vec<(Range<u64>, Contact)>;

pub(crate) fn start(
    deployed: &Deployed,
    recorder: &Arc<Recorder>,
    has_writers: bool,
) -> Monitor<Contacts> {
    let (deployed, recorder) = (deployed.clone(), Arc::clone(recorder));
    Monitor::start(|stop| async move {
        let mut contacts = Contacts::new();
        if has_writers {
            tokio::select! {
                () = watch(&deployed, &recorder, &mut contacts) => {}
                () = stopped(stop) => {}
            }
        }
        contacts
    })
}

struct Sample {
    time_ns: u64,
    own: OwnWaits,
    /// None for a node whose processes could not be measured in time.
    nodes: Vec<Option<Activity>>,
}

async fn watch(deployed: &Deployed, recorder: &Recorder, contacts: &mut Contacts) {
    let nodes = &deployed.deployment.system().nodes;
    let mut previous: Option<Sample> = None;
    loop {
        let slept_ns = recorder.now_ns();
        sleep(INTERVAL).await;
        let woke_ns = recorder.now_ns();
        if woke_ns - slept_ns > INTERVAL.as_nanos() as u64 + LATE_NS {
            contacts.push((slept_ns..woke_ns, Contact::Suspended));
        }
        let answered_ns = deployed.tally.read(|it| it.timeline.last_progress_ns());
        if answered_ns >= slept_ns {
            previous = None;
            continue;
        }
        let answers = join_all(nodes.iter().map(|node| ask(deployed, node))).await;
        let time_ns = recorder.now_ns();
        let silent = nodes.iter().zip(&answers).filter(|(_, it)| it.is_err());
        let silent: Vec<String> = silent.map(|(node, _)| node.name.clone()).collect();
        if time_ns - woke_ns > 2 * ANSWER_TIMEOUT.as_nanos() as u64 + LATE_NS {
            contacts.push((woke_ns..time_ns, Contact::Suspended));
        } else if !silent.is_empty() {
            let since_ns = previous.as_ref().map_or(answered_ns, |it| it.time_ns);
            contacts.push((since_ns..time_ns, Contact::Unreachable(silent)));
        }
        let sample = Sample {
            time_ns,
            own: OwnWaits::read(THREADS),
            nodes: answers.into_iter().map(|it| it.ok().flatten()).collect(),
        };
        contacts.extend(previous.map(|it| (it.time_ns..time_ns, sample.since(&it))));
        previous = Some(sample);
    }
}

/// Fails if the host does not answer. A stalled disk can hold up the measurement alone.
async fn ask(deployed: &Deployed, node: &Node) -> Result<Option<Activity>, ()> {
    if let Ok(Ok(activity)) = timeout(ANSWER_TIMEOUT, deployed.deployment.activity(node)).await {
        return Ok(Some(activity));
    }
    let clock = deployed.control.host(&node.name).ask(ReadClock);
    match timeout(ANSWER_TIMEOUT, clock).await {
        Ok(Ok(_)) => Ok(None),
        _ => Err(()),
    }
}

impl Sample {
    fn since(&self, earlier: &Sample) -> Contact {
        let used = |of: fn(Activity) -> u64| {
            let pairs = self.nodes.iter().zip(&earlier.nodes);
            pairs.map(move |(now, before)| {
                now.zip(*before)
                    .map_or(0, |(now, before)| of(now).saturating_sub(of(before)))
            })
        };
        let half_ms = (self.time_ns - earlier.time_ns) / 2_000_000;
        if self.own.starvation_since(&earlier.own).is_some()
            || used(|it| it.wait_ms).any(|it| it > half_ms)
        {
            return Contact::Starved;
        }
        Contact::Good {
            run_ms: used(|it| it.run_ms).collect(),
        }
    }
}
