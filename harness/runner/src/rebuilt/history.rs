//! Records and counts the operations after a rebuilt crash.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::{Duration, Instant};

use ordeal_system::workload::Kind;
use ordeal_system::{ClientFailure, Outcome};

use crate::clients::worker::Sink;
use crate::plan::Plan;
use crate::recorder::{Line, Recorder};
use crate::tally::{Access, Duties, Measurement};

/// The history after a crash. Its clients stop when the time of a step is over.
pub(super) struct History {
    pub(super) recorder: Arc<Recorder>,
    kinds: Vec<Kind>,
    round: Mutex<Round>,
}

#[derive(Default)]
pub(super) struct Round {
    /// The beginning of the current step, and its time limit.
    step: Option<(Instant, Duration)>,
    longest_step: Duration,
    /// The workloads whose last change has left something to read.
    pub(super) written: Vec<usize>,
    /// The workloads and nodes whose clients have tried to write.
    pub(super) writers: BTreeSet<(usize, usize)>,
    pub(super) duties: Duties,
    /// The last error of an operation.
    pub(super) error: String,
    /// Why the clients do not work.
    pub(super) failure: Option<String>,
}

impl History {
    pub(super) fn new(plan: &Plan, recorder: Recorder, duties: Duties) -> History {
        History {
            recorder: Arc::new(recorder),
            kinds: plan
                .loaded
                .playbook
                .workloads
                .iter()
                .map(|it| it.kind)
                .collect(),
            round: Mutex::new(Round {
                duties,
                ..Round::default()
            }),
        }
    }

    pub(super) fn lock(&self) -> MutexGuard<'_, Round> {
        self.round.lock().expect("no worker panics")
    }

    pub(super) fn begin_step(&self, patience: Duration) {
        self.end_step();
        let mut round = self.lock();
        round.step = Some((Instant::now(), patience));
        round.written.clear();
        round.writers.clear();
        round.duties.renew(self.recorder.now_ns());
    }

    /// Returns the time of the longest step so far.
    pub(super) fn end_step(&self) -> Duration {
        let mut round = self.lock();
        let last = round.step.take().map(|(began, _)| began.elapsed());
        round.longest_step = round.longest_step.max(last.unwrap_or_default());
        round.longest_step
    }
}

impl Sink for History {
    fn invoke(&self, line: Line<'_>) -> u64 {
        self.recorder.record(line)
    }

    fn complete(&self, line: Line<'_>, measurement: Measurement) -> Duration {
        let time_ns = self.recorder.record(line);
        let mut round = self.lock();
        round.duties.count(time_ns, line, measurement);
        if measurement.access != Access::Read {
            round
                .writers
                .insert((measurement.workload, measurement.home));
        }
        if let Some(error) = line.error {
            round.error = format!("`{}` ended with {error:?}", line.f);
        } else if measurement.outcome == Outcome::Ok && measurement.access != Access::Read {
            round.written.retain(|it| *it != measurement.workload);
            let is_removal = self.kinds[measurement.workload].is_removal(line.f);
            round
                .written
                .extend((!is_removal).then_some(measurement.workload));
        }
        Duration::ZERO
    }

    fn fail(&self, (ClientFailure::Invalid(why) | ClientFailure::Ended(why)): ClientFailure) {
        self.lock().failure.get_or_insert(why);
    }

    fn is_healed(&self) -> bool {
        false
    }

    fn has_failed(&self) -> bool {
        let round = self.lock();
        round.failure.is_some()
            || round
                .step
                .is_some_and(|(began, limit)| began.elapsed() > limit)
    }
}
