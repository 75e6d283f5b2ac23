//! Writes each change of the cluster's configuration to `members.jsonl`, and to the tally.

use std::fs::File;
use std::io::Write as _;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use ordeal_store::record::Membership;
use ordeal_store::verdict::Gap;
use ordeal_system::Members;

use super::lifecycle::{Monitor, stopped};
use crate::recorder::Recorder;
use crate::tally::Tally;
use crate::{Deployed, RunContext};

const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// Even if the plan changes no members, an operator can.
const IDLE_POLL_INTERVAL: Duration = Duration::from_secs(2);

/// Polls the nodes, and ends with a gap if it had to stop early. Does nothing for a system without `members`.
pub(crate) fn start(
    context: &RunContext<'_>,
    deployed: &Deployed,
    recorder: &Arc<Recorder>,
) -> anyhow::Result<Monitor<Option<Gap>>> {
    let (plan, probes, tally) = (context.plan, &deployed.probes, Arc::clone(&deployed.tally));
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
        let members = members?;
        tokio::select! {
            Err(error) = poll(&members, interval, &recorder, &file, &tally) => {
                Some(crate::gaps::of_file("members.jsonl", &error).needed_by(needed_by))
            }
            () = stopped(stop) => None,
        }
    }))
}

async fn poll(
    members: &Members,
    interval: Duration,
    recorder: &Recorder,
    file: &Path,
    tally: &Tally,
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
            tally.add_members(last.clone());
            writeln!(file, "{}", serde_json::to_string(&last)?)?;
        }
        tokio::time::sleep(interval).await;
    }
}
