//! Writes each change of the cluster's configuration to `members.jsonl`.

use std::fs::File;
use std::io::Write as _;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use ordeal_store::record::Membership;
use ordeal_system::{Members, Probes};

use super::lifecycle::{Monitor, stopped};
use crate::RunContext;
use crate::recorder::Recorder;

const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// Even if the plan changes no members, an operator can.
const IDLE_POLL_INTERVAL: Duration = Duration::from_secs(2);

/// Polls the nodes. Does nothing for a system without `members`.
pub(crate) fn start(
    context: &RunContext<'_>,
    probes: &Arc<Probes>,
    recorder: &Arc<Recorder>,
) -> Monitor<Vec<Membership>> {
    let plan = context.plan;
    let members = Members::new(Arc::clone(&plan.system), Arc::clone(probes), None);
    let interval = if plan.members_change() && !plan.is_frugal {
        POLL_INTERVAL
    } else {
        IDLE_POLL_INTERVAL
    };
    let (file, recorder) = (context.folder.file("members.jsonl"), Arc::clone(recorder));
    let members = members.ok().flatten();
    Monitor::start(|stop| async move {
        let mut seen = Vec::new();
        if let Some(members) = members {
            tokio::select! {
                Err(error) = poll(&members, interval, &recorder, &file, &mut seen) => {
                    tracing::warn!(%error, "cannot write members.jsonl");
                }
                () = stopped(stop) => {}
            }
        }
        seen
    })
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
