//! The check of a history while it is still being recorded, so that a run can end at the first
//! violation.
//!
//! A dedicated thread follows the history file as the recorder writes it. As often as its time
//! budget allows, it runs the same check as at the end of the run on the operations recorded so
//! far, where those that are still open count as operations of unknown outcome. Only a violation
//! that no later operation can explain ends the run, or an element that a set has been missing for
//! seconds. The verdict is that of the check at the end, over the whole history.

use std::fs::File;
use std::io::{BufRead, BufReader};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use ordeal_checker::check;
use ordeal_checker::history::{History, Op};
use ordeal_checker::models::set_full;
use tokio::sync::oneshot::{self, Sender};

use super::judge::{self, Check};
use crate::runner::ending::{Cause, Ending};
use crate::runner::monitors::lifecycle::Monitor;
use crate::store::record::Part;
use crate::verdict::Property;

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
/// expects a `symptom`, the first that has it.
pub(crate) fn start(
    history: PathBuf,
    parts: Vec<Part>,
    symptom: Option<String>,
    ending: Ending,
) -> std::io::Result<Monitor<()>> {
    let (run, violation) = oneshot::channel();
    let thread = std::thread::Builder::new().name("live-check".into());
    thread.spawn(
        move || match follow(&history, &parts, symptom.as_deref(), &run) {
            Ok(None) => {}
            // Fails if the run has ended meanwhile.
            Ok(Some(reason)) => drop(run.send(reason)),
            Err(error) => tracing::warn!(%error, "cannot check the history during the run"),
        },
    )?;
    Ok(Monitor::until_stopped(async move {
        if let Ok(reason) = violation.await {
            ending.add(Cause::Violation(reason));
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
}

impl Workload {
    fn new(run: &Path, part: &Part) -> Workload {
        Workload {
            part: part.clone(),
            checks: Check::all(run, part).into_iter().flatten().collect(),
            history: History::new(),
            checked: 0,
        }
    }

    /// Checks the operations so far. Returns the reason if no later ones can make them valid.
    fn check(&mut self, symptom: Option<&str>) -> Option<String> {
        if self.history.len() == self.checked {
            return None;
        }
        self.checked = self.history.len();
        let violation = self.checks.iter().find_map(|it| {
            let mut options = judge::options(&self.part, it.model);
            options.threads = Some(1);
            options.explain = symptom.is_some();
            options.budget.time = CHECK_TIME_MAX;
            let report = check(&self.history, &options);
            let is_wanted = |it| Property::from_report("", report.clone()).has_symptom(it);
            let is_final = it.model.is_final(&report) && symptom.is_none_or(is_wanted)
                || set_full::has_lasting_loss(&report);
            is_final.then(|| report.reason.unwrap_or_default())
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
    parts: &[Part],
    symptom: Option<&str>,
    run: &Sender<String>,
) -> std::io::Result<Option<String>> {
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
            if let Some(reason) = workloads.iter_mut().find_map(|it| it.check(symptom)) {
                return Ok(Some(reason));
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

    fn registers() -> Part {
        let part = serde_json::json!({
            "kind": "register", "model": "register", "first": 0, "clients": 2, "all": 2,
        });
        serde_json::from_value(part).unwrap()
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
