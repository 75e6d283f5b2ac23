//! Writes each change of the cluster's configuration to `members.jsonl`.

use std::fs::File;
use std::io::Write as _;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use ordeal_store::record::Membership;
use ordeal_store::verdict::Gap;
use ordeal_system::{Members, Probes};

use super::lifecycle::{Monitor, stopped};
use crate::RunContext;
use crate::recorder::Recorder;

const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// Even if the plan changes no members, an operator can.
const IDLE_POLL_INTERVAL: Duration = Duration::from_secs(2);

#[derive(Default)]
pub(crate) struct Polled {
    pub(crate) members: Vec<Membership>,
    /// Set if the polling has ended early.
    pub(crate) gap: Option<Gap>,
}

/// Polls the nodes. Does nothing for a system without `members`.
pub(crate) fn start(
    context: &RunContext<'_>,
    probes: &Arc<Probes>,
    recorder: &Arc<Recorder>,
) -> anyhow::Result<Monitor<Polled>> {
    let plan = context.plan;
    let members = Members::new(Arc::clone(&plan.system), Arc::clone(probes), None);
    let interval = if plan.members_change() && !plan.is_frugal {
        POLL_INTERVAL
    } else {
        IDLE_POLL_INTERVAL
    };
    let (file, recorder) = (context.folder.file("members.jsonl"), Arc::clone(recorder));
    let members = members.map_err(anyhow::Error::msg)?;
    let needed_by = crate::gaps::promise_of(plan);
    Ok(Monitor::start(|stop| async move {
        let mut seen = Polled::default();
        if let Some(members) = members {
            tokio::select! {
                Err(error) = poll(&members, interval, &recorder, &file, &mut seen.members) => {
                    seen.gap = Some(crate::gaps::of_file("members.jsonl", &error).needed_by(needed_by));
                }
                () = stopped(stop) => {}
            }
        }
        seen
    }))
}

async fn poll(
    members: &Members,
    interval: Duration,
    recorder: &Recorder,
    file: &Path,
    seen: &mut Vec<Membership>,
) -> std::io::Result<()> {
    let mut file = File::create(file)?;
    let mut last = Membership::default();
    loop {
        if let Some(now) = members.configuration().await
            && (&now.voters, &now.learners) != (&last.voters, &last.learners)
        {
            last = Membership {
                time: recorder.now_ns(),
                voters: now.voters,
                learners: now.learners,
            };
            seen.push(last.clone());
            writeln!(file, "{}", serde_json::to_string(&last)?)?;
        }
        tokio::time::sleep(interval).await;
    }
}
