//! The check of a history while it is still being recorded, so that a run can end at the first
//! violation.
//!
//! A dedicated thread follows the history file as the recorder writes it. As often as its time
//! budget allows, it runs the same check as at the end of the run on the operations recorded so
//! far, where those that are still open count as operations of unknown outcome. Only a violation
//! that no later operation can explain ends the run, or an element that a set has been missing for
//! longer than its time to converge. The verdict is that of the check at the end, over the whole history.

use std::fs::File;
use std::io::{BufRead, BufReader};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use ordeal_checker::history::{History, Op};
use ordeal_checker::models::set_full;
use ordeal_checker::{Report, check};
use ordeal_store::record::Part;
use ordeal_store::verdict::Property;
use serde_json::{Value, json};
use tokio::sync::oneshot::{self, Sender};

use super::judge::Check;
use crate::ending::{Cause, Ending};
use crate::monitors::lifecycle::Monitor;

/// How long to wait when there is nothing new to read.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// The minimum time between two checks.
const CHECK_INTERVAL: Duration = Duration::from_millis(500);

/// Checks take a tenth of the time of one thread, because the clients need the processors.
const TIME_SHARE: u32 = 10;

/// The time limit of one check.
const CHECK_TIME_MAX: Duration = Duration::from_secs(5);

/// The size at which checking stops, so that a long run needs no more memory.
const HISTORY_BYTES_MAX: usize = 256 << 20;

/// Starts a thread that checks until the monitor ends. The first violation ends the run; if a campaign
/// expects a `symptom`, the first that has it. Each workload comes with its time to converge.
pub(crate) fn start(
    history: PathBuf,
    parts: Vec<(Part, Duration)>,
    symptom: Option<String>,
    ending: Ending,
) -> std::io::Result<Monitor<()>> {
    let (run, violation) = oneshot::channel();
    let thread = std::thread::Builder::new().name("live-check".into());
    thread.spawn(
        move || match follow(&history, &parts, symptom.as_deref(), &run) {
            Ok(None) => {}
            // Fails if the run has ended meanwhile.
            Ok(Some(cause)) => drop(run.send(cause)),
            Err(error) => tracing::warn!(%error, "cannot check the history during the run"),
        },
    )?;
    Ok(Monitor::until_stopped(async move {
        if let Ok(cause) = violation.await {
            ending.add(cause);
        }
    }))
}

/// The operations of one workload so far.
struct Workload {
    part: Part,
    checks: Vec<Check>,
    history: History,
    /// How many ops the history had when it was checked last.
    checked: usize,
    loss: Loss,
}

/// The oldest element that a set is missing.
struct Loss {
    converge: Duration,
    /// The element, and the time of the first read that was seen to lack it.
    missing: Option<(Value, u64)>,
}

impl Loss {
    /// True if the same element has been missing for so long that no replica can still be catching up.
    fn is_lasting(&mut self, report: &Report) -> bool {
        let Some(lost) = set_full::Loss::of(report) else {
            self.missing = None;
            return false;
        };
        let element = json!([lost.key, lost.element]);
        self.missing.take_if(|(earlier, _)| *earlier != element);
        let (_, first_ns) = self.missing.get_or_insert((element, lost.missed_ns));
        set_full::has_lasting_loss(report)
            && Duration::from_nanos(lost.missed_ns.saturating_sub(*first_ns)) >= self.converge
    }
}

impl Workload {
    fn new(run: &Path, (part, converge): &(Part, Duration)) -> Workload {
        Workload {
            part: part.clone(),
            checks: Check::all(run, part).into_iter().flatten().collect(),
            history: History::new(),
            checked: 0,
            loss: Loss {
                converge: *converge,
                missing: None,
            },
        }
    }

    /// Checks the operations so far. Returns a cause to end the run if no later ones can make them valid.
    fn check(&mut self, symptom: Option<&str>) -> Option<Cause> {
        if self.history.len() == self.checked {
            return None;
        }
        self.checked = self.history.len();
        let violation = self.checks.iter().find_map(|it| {
            let mut options = self.part.checker_options(&it.model);
            options.threads = Some(1);
            options.explain = symptom.is_some();
            options.budget.time = CHECK_TIME_MAX;
            let report = check(&self.history, &options);
            let is_wanted = |it| Property::from_report("", report.clone()).has_symptom(it);
            let reason = report.reason.clone().unwrap_or_default();
            if it.model.is_final(&report) && symptom.is_none_or(is_wanted) {
                return Some(Cause::Violation(reason));
            }
            // Only the built-in model of the workload can report a lasting loss.
            let is_lost =
                Some(&it.model) == self.part.model.as_ref() && self.loss.is_lasting(&report);
            is_lost.then_some(Cause::Suspicion(reason))
        });
        // A program may only work for a complete history.
        self.checks.retain(|it| {
            let warn = |why: &String| tracing::warn!("not checked until the run has ended: {why}");
            it.failure().inspect(warn).is_none()
        });
        violation
    }
}

/// Reads and checks a history until a violation is found, or until `run` is closed.
fn follow(
    file: &Path,
    parts: &[(Part, Duration)],
    symptom: Option<&str>,
    run: &Sender<Cause>,
) -> std::io::Result<Option<Cause>> {
    let folder = file.parent().unwrap_or(file);
    let mut workloads: Vec<Workload> = parts.iter().map(|it| Workload::new(folder, it)).collect();
    let mut input = BufReader::new(File::open(file)?);
    let mut line = Vec::new();
    let mut next_check = Instant::now() + CHECK_INTERVAL;
    while !run.is_closed() {
        if input.read_until(b'\n', &mut line)? == 0 || !line.ends_with(b"\n") {
            // The beginning of a line stays in the buffer until the rest of it is written.
            std::thread::sleep(POLL_INTERVAL);
        } else {
            if let Ok(op) = serde_json::from_slice::<Op>(&line) {
                let is_mine = |workload: &&mut Workload| workload.part.has(op.process);
                if let Some(workload) = workloads.iter_mut().find(is_mine) {
                    workload.history.push(&op);
                }
            }
            line.clear();
        }
        let started = Instant::now();
        if started >= next_check {
            if let Some(cause) = workloads.iter_mut().find_map(|it| it.check(symptom)) {
                return Ok(Some(cause));
            }
            let bytes = workloads.iter().map(|it| it.history.memory_bytes());
            // The file is moved when the history is split into segments.
            if bytes.sum::<usize>() > HISTORY_BYTES_MAX || !file.exists() {
                tracing::warn!("the history is large: the rest is checked after the run");
                return Ok(None);
            }
            let pause = started.elapsed() * (TIME_SHARE - 1);
            next_check = Instant::now() + pause.max(CHECK_INTERVAL);
        }
    }
    Ok(None)
}

#[cfg(test)]
mod tests {
    use std::io::Write;

    use ordeal_checker::history::Type;

    use super::*;

    fn part(kind: &str, model: &str) -> (Part, Duration) {
        let part = json!({"kind": kind, "model": model, "first": 0, "clients": 2, "all": 2});
        (
            serde_json::from_value(part).unwrap(),
            Duration::from_secs(10),
        )
    }

    fn registers() -> (Part, Duration) {
        part("register", "register")
    }

    #[test]
    fn a_set_that_lags_within_its_time_to_converge_does_not_end_the_run() {
        for (lag, ends) in [(5, false), (9, false), (u64::MAX, true)] {
            let mut workload = Workload::new(Path::new("."), &part("set", "set-full"));
            let ended = (1..40_u64).find_map(|second| {
                let visible: Vec<u64> = (1..=second.saturating_sub(lag)).collect();
                for (kind, f, value) in [
                    (Type::Invoke, "add", json!(second)),
                    (Type::Ok, "add", json!(second)),
                    (Type::Invoke, "read", Value::Null),
                    (Type::Ok, "read", json!(visible)),
                ] {
                    let mut op = Op::new(0, kind, f, value);
                    op.time = second * 1_000_000_000 + workload.history.len() as u64;
                    workload.history.push(&op);
                }
                workload.check(None)
            });
            assert_eq!(
                matches!(ended, Some(Cause::Suspicion(_))),
                ends,
                "{lag}: {ended:?}"
            );
        }
    }

    #[test]
    fn a_violation_with_another_symptom_does_not_end_the_run() {
        for (symptom, ends) in [("^stale-read:", true), ("^lost:", false)] {
            let mut workload = Workload::new(Path::new("."), &registers());
            for (f, value) in [("write", 1), ("write", 2), ("read", 1)] {
                let argument = Some(value).filter(|_| f == "write");
                let history = &mut workload.history;
                history.push(&Op::new(0, Type::Invoke, f, argument));
                history.push(&Op::new(0, Type::Ok, f, value));
            }
            assert_eq!(workload.check(Some(symptom)).is_some(), ends, "{symptom}");
        }
    }

    #[tokio::test]
    async fn a_violation_is_found_while_the_history_is_written() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("history.jsonl");
        let mut file = File::create(&path).unwrap();
        let ending = Ending::default();
        let _live_check = start(path, vec![registers()], None, ending.clone()).unwrap();
        let mut write = |op: Op| {
            let line = serde_json::to_string(&op).unwrap();
            writeln!(file, "{line}").unwrap();
        };
        write(Op::new(0, Type::Invoke, "write", 1));
        write(Op::new(1, Type::Invoke, "read", ()));
        write(Op::new(1, Type::Ok, "read", 2));
        ending.sleep(Duration::from_secs(30)).await;
        assert!(
            matches!(&ending.causes()[..], [Cause::Violation(reason)] if reason.contains("no order"))
        );
    }
}
