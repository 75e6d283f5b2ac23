//! Records `ordeal` commands that operators run on the cluster during a run.

use std::sync::Arc;
use std::time::Duration;

use ordeal_control::operator_log::{Event, Outcome, RunRegistration};
use ordeal_control::wall_clock::unix_ns;
use ordeal_store::verdict::{BY_HAND, FaultRecord, TurnOutcome};
use serde_json::json;
use tokio::sync::watch;

use crate::recorder::Recorder;

/// How often the operator log is read.
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// Records actions until `end` becomes true. Returns a record for each.
pub(crate) async fn record(
    mut registration: RunRegistration,
    recorder: Arc<Recorder>,
    mut end: watch::Receiver<bool>,
) -> Vec<FaultRecord> {
    let (mut records, mut has_ended) = (Vec::new(), false);
    while !has_ended {
        let ending = end.wait_for(|end| *end);
        has_ended = tokio::time::timeout(POLL_INTERVAL, ending).await.is_ok();
        for event in registration.new_events() {
            record_event(event, &mut records, &recorder);
        }
    }
    records
}

fn record_event(event: Event, records: &mut Vec<FaultRecord>, recorder: &Recorder) {
    // Converts the event's wall-clock time to time since the start of the run.
    let age_ns = unix_ns().saturating_sub(event.at_ns);
    let at_ns = recorder.now_ns().saturating_sub(age_ns);
    let is_refused = matches!(event.outcome, Some(Outcome::Refused(_)));
    let value = json!({"id": event.id, "description": event.command, "outcome": event.outcome,
                       "at_ns": at_ns, "installed": !is_refused});
    let Some(outcome) = event.outcome else {
        recorder.nemesis("start-by-hand", &value);
        let mut record = FaultRecord::new(event.id, BY_HAND, at_ns);
        (record.action, record.healed) = (event.command, true);
        record.set_outcome(TurnOutcome::Effective);
        records.push(record);
        return;
    };
    recorder.nemesis("stop-by-hand", &value);
    if let Some(record) = records.iter_mut().rfind(|it| it.id == event.id) {
        record.end_ns = Some(at_ns);
        if is_refused {
            record.set_outcome(TurnOutcome::Skipped);
        }
        if let Outcome::Refused(error) | Outcome::Failed(error) = outcome {
            record.action = format!("{}: {error}", record.action);
        }
    }
}
