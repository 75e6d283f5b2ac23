//! `manual:` steps of a playbook, which an operator carries out during the run.

use std::io::IsTerminal;
use std::time::{Duration, Instant};

use ordeal_playbook::When;
use ordeal_store::verdict::{FaultRecord, TurnOutcome};
use serde_json::json;
use tokio::sync::mpsc;

use super::conditions::Conditions;
use crate::recorder::Recorder;
use crate::{Progress, RunContext};

/// How often the end of a step is checked.
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// Timeout of a step without `for:`.
const DEFAULT_TIMEOUT: Duration = Duration::from_secs(600);

#[derive(Debug)]
pub(super) struct ManualSteps<'a> {
    context: &'a RunContext<'a>,
    conditions: &'a Conditions,
    recorder: &'a Recorder,
    /// Receives a message for each line typed. Opened by the first step.
    enter: Option<mpsc::UnboundedReceiver<()>>,
}

impl<'a> ManualSteps<'a> {
    pub(super) fn new(
        context: &'a RunContext<'a>,
        conditions: &'a Conditions,
        recorder: &'a Recorder,
    ) -> Self {
        Self {
            context,
            conditions,
            recorder,
            enter: None,
        }
    }

    /// Shows an instruction and waits until the operator has followed it.
    pub(super) async fn step(&mut self, instruction: &str, when: &When, record: &mut FaultRecord) {
        let (recorder, progress) = (self.recorder, self.context.progress);
        let timeout = when.lasts.map_or(DEFAULT_TIMEOUT, |lasts| lasts.mean.0);
        let condition = self.conditions.until(when, record.id).await;
        recorder.nemesis(
            "start-manual",
            &json!({"id": record.id, "description": instruction}),
        );
        progress.prompt(&format!("ACTION REQUIRED: {instruction}"));
        self.show_members(progress).await;
        let ended_by = match &condition {
            Some(condition) => format!("{condition}, or Enter"),
            None => "Enter".to_owned(),
        };
        let seconds = timeout.as_secs();
        progress.prompt(&format!("  waiting for: {ended_by} (timeout {seconds} s)"));
        let enter = self.enter.get_or_insert_with(read_lines);
        // Ignores what was typed before this step.
        while enter.try_recv().is_ok() {}

        let begin = Instant::now();
        let result = loop {
            if self.context.ending.is_requested() {
                break Err("interrupted");
            }
            if begin.elapsed() >= timeout {
                break Err("timed out");
            }
            tokio::select! {
                Some(()) = enter.recv() => break Ok("Enter".to_owned()),
                () = tokio::time::sleep(POLL_INTERVAL) => {}
            }
            if let Some(condition) = &condition
                && self.conditions.is_met(condition).await
            {
                break Ok(condition.to_string());
            }
        };
        // The operator may have done a part of the step.
        record.set_outcome(if result.is_ok() {
            TurnOutcome::Effective
        } else {
            TurnOutcome::Uncertain
        });
        record.healed = true;
        let seconds = begin.elapsed().as_secs_f64();
        let outcome = match result {
            Ok(ended_by) => format!("done after {seconds:.1} s ({ended_by})"),
            Err(problem) => format!("{problem} after {seconds:.1} s"),
        };
        record.action = format!("{instruction}: {outcome}");
        progress.prompt(&format!("  {outcome}"));
        self.show_members(progress).await;
        let value =
            json!({"id": record.id, "outcome": outcome, "installed": record.is_effective()});
        record.end_ns = Some(recorder.nemesis("stop-manual", &value));
    }

    /// Shows the leader, and the members as each node sees them.
    async fn show_members(&self, progress: &Progress) {
        let leader = self.conditions.events.probes.leader().await;
        let leader = leader.as_deref().unwrap_or("none");
        progress.prompt(&format!("  leader: {leader}"));
        let Some(members) = &self.conditions.members else {
            return;
        };
        for (node, view) in members.views().await {
            let view = match view {
                Ok(view) if view.voters.is_empty() => "not a member yet".to_owned(),
                Ok(view) => format!("{view} (since {})", view.version),
                Err(error) => format!("unknown: {error}"),
            };
            progress.prompt(&format!("  {node}: {view}"));
        }
    }
}

/// Sends a message for each line typed, if there is a terminal. Needs a thread, because reading
/// from the terminal cannot be cancelled.
fn read_lines() -> mpsc::UnboundedReceiver<()> {
    let (sender, receiver) = mpsc::unbounded_channel();
    if std::io::stdin().is_terminal() {
        std::thread::spawn(move || {
            for line in std::io::stdin().lines() {
                if line.is_err() || sender.send(()).is_err() {
                    return;
                }
            }
        });
    }
    receiver
}
