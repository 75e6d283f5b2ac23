//! The check of a recorded history, workload by workload.

use std::path::Path;
use std::rc::Rc;

use anyhow::Result;
use ordeal_checker::transactions::Expect;
use ordeal_checker::{Model, Report, Verdict};
use ordeal_store::checking::check_history;
use ordeal_store::record::Part;
use ordeal_store::verdict::{FaultRecord, Ground, Property, PropertyKind};

use super::program::{Judge, model_name};

/// Fails if a workload's part of a history must not be checked.
pub fn check_reliable(part: &Part) -> Result<(), String> {
    let why = |why| {
        Err(format!(
            "the history proves nothing about the system: {why}"
        ))
    };
    part.unreliable.as_ref().map_or(Ok(()), why)
}

/// One of the checks of a workload.
pub(super) struct Check {
    pub(super) model: Model,
    /// The program that implements the model, unless it is built in.
    program: Option<Rc<Judge>>,
}

impl Check {
    /// The checks of a workload. Starts its programs, which are in the folder of the run. An error is
    /// the report of a check that cannot take place.
    pub(super) fn all(run: &Path, part: &Part) -> Vec<Result<Check, Box<Report>>> {
        if let Err(why) = check_reliable(part) {
            let model = part.model.as_ref().map_or(&*part.kind, Model::name);
            return vec![Err(Report::unknown(model, why).into())];
        }
        let program = None;
        let mut checks =
            Vec::from_iter(part.model.clone().map(|model| Ok(Check { model, program })));
        for file in &part.programs {
            let started = Judge::start(&run.join(file), &part.options).and_then(|judge| {
                let why = || format!("{} has no model and no check of its own", file.display());
                judge
                    .description()
                    .judges()
                    .then(|| Rc::new(judge))
                    .ok_or_else(why)
            });
            match started {
                Ok(judge) => checks.extend(judge.models().map(|model| {
                    let program = Some(Rc::clone(&judge));
                    Ok(Check { model, program })
                })),
                Err(why) => checks.push(Err(failed(&model_name(file), why).into())),
            }
        }
        checks
    }

    pub(super) fn failure(&self) -> Option<String> {
        self.program.as_ref()?.failure()
    }
}

fn failed(model: &str, why: String) -> Report {
    let mut report = Report::unknown(model, why);
    Ground::ProgramFailed.note_in(&mut report);
    report
}

/// The failures of the programs that were to decide some properties. They are errors of the harness.
pub fn failures(properties: &[Property]) -> Vec<String> {
    let failed = properties
        .iter()
        .filter(|it| Ground::of(&it.report) == Some(Ground::ProgramFailed));
    let mut failures: Vec<String> = failed.map(|it| it.reason.clone()).collect();
    failures.dedup();
    failures
}

/// A property of a workload: `register`, `append: snapshot-isolation`, or `set: mine.py` for one
/// that is not its first.
fn property(part: &Part, is_first: bool, model: Option<&Model>, report: Report) -> Property {
    let level = part.level.unwrap_or(Expect::default().level.into());
    let level = model
        .filter(|it| it.takes_level(level))
        .map(|_| level.to_string());
    let name = match &level {
        Some(level) => format!("{}: {level}", part.kind),
        None if is_first => part.kind.clone(),
        None => format!("{}: {}", part.kind, report.model),
    };
    let mut property = Property::from_report(&name, report);
    property.workload = Some(part.kind.clone());
    property.level = level;
    if property.is_observed() {
        property.name = format!("workload {name}");
        property.kind = PropertyKind::Workload;
    }
    property
}

/// Checks every part of the history in the folder of a run. This executes the run's programs.
pub fn judge(run: &Path, parts: &[Part], faults: &[FaultRecord]) -> Result<Vec<Property>> {
    let checks: Vec<_> = parts.iter().map(|it| (it, Check::all(run, it))).collect();
    let mut tasks = Vec::new();
    for (part, checks) in &checks {
        for program in checks.iter().flatten().flat_map(|it| &it.program) {
            program.set_faults(faults);
        }
        tasks.extend(
            checks
                .iter()
                .flatten()
                .map(|it| part.task(parts, &it.model)),
        );
    }
    let mut reports = check_history(run, &tasks)?.into_iter();
    let mut properties = Vec::new();
    for (part, checks) in checks {
        for (at, check) in checks.into_iter().enumerate() {
            let model = check.as_ref().ok().map(|it| it.model.clone());
            let report = match check {
                Ok(check) => {
                    let mut report = reports.next().expect("a report for each task");
                    report
                        .notes
                        .extend(check.program.iter().flat_map(|it| it.notes()));
                    match check.failure() {
                        Some(why) => failed(check.model.name(), why),
                        None => doubt_durability(report),
                    }
                }
                Err(report) => *report,
            };
            properties.push(property(part, at == 0, model.as_ref(), report));
        }
    }
    Ok(properties)
}

/// A run ends by reading all keys, so it must not pass if these reads miss acknowledged writes. It
/// is not invalid either, since its isolation level allows stale reads.
fn doubt_durability(mut report: Report) -> Report {
    if let Some(loss) = report.possible_loss().map(str::to_owned) {
        report.notes.retain(|note| *note != loss);
        report.reason = Some(format!(
            "{loss}; if reads must be current, use `level: strong-snapshot-isolation` or `strict-serializable`"
        ));
        report.verdict = Verdict::Unknown;
    }
    report
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn verdict(model: &str, level: &str, history: &str) -> Verdict {
        let run = tempfile::tempdir().unwrap();
        std::fs::write(run.path().join("history.jsonl"), history).unwrap();
        let part = json!({
            "kind": "test", "model": model, "level": level, "first": 0, "clients": 3, "all": 3,
        });
        let properties = judge(run.path(), &[serde_json::from_value(part).unwrap()], &[]).unwrap();
        properties[0].verdict
    }

    #[test]
    fn a_check_program_gets_the_faults_that_it_asks_for() {
        let program = "
from ordeal_workload import Finding, Workload, serve
class Quiet(Workload):
    needs_faults = True
    def check(self, ops):
        for fault in self.faults:
            if 'n2' in fault.nodes and fault.start_ns <= ops[0].start_ns < fault.end_ns:
                yield Finding('too-eager', fault.kind, ops)
serve(Quiet)";
        let history = r#"{"time":2000000000,"process":0,"type":"invoke","f":"read","value":null}
{"time":2000000001,"process":0,"type":"ok","f":"read","value":null}
"#;
        let run = tempfile::tempdir().unwrap();
        std::fs::write(run.path().join("quiet.py"), program).unwrap();
        std::fs::write(run.path().join("history.jsonl"), history).unwrap();
        let part =
            json!({"kind": "quiet", "programs": ["quiet.py"], "first": 0, "clients": 1, "all": 1});
        let parts = [serde_json::from_value(part).unwrap()];
        for (seconds, expected) in [(1..3, Verdict::Invalid), (3..4, Verdict::Valid)] {
            let outcome = ordeal_store::verdict::TurnOutcome::Effective;
            let fault = FaultRecord::example("kill: n2", &["n2"], seconds, outcome);
            let properties = judge(run.path(), &parts, &[fault]).unwrap();
            assert_eq!(properties[0].verdict, expected, "{}", properties[0].reason);
        }
    }

    #[test]
    fn a_read_that_may_be_stale_does_not_pass_unless_the_uncertainty_is_accepted() {
        let text = r#"{"time":100,"process":0,"type":"invoke","f":"write","value":1}
{"time":190,"process":1,"type":"invoke","f":"read","value":null}
{"time":200,"process":0,"type":"ok","f":"write","value":1}
{"time":300,"process":1,"type":"ok","f":"read","value":null}
{"time":400,"process":1,"type":"invoke","f":"read","value":null}
{"time":500,"process":1,"type":"ok","f":"read","value":1}
"#;
        let run = tempfile::tempdir().unwrap();
        std::fs::write(run.path().join("history.jsonl"), text).unwrap();
        for (bounds, expected) in [
            (json!(null), Verdict::Valid),
            (json!([4]), Verdict::Valid),
            (json!([6]), Verdict::Unknown),
        ] {
            let part = json!({
                "kind": "register", "model": "register", "uncertainty_ns": bounds,
                "first": 0, "clients": 2, "all": 2,
            });
            let properties =
                judge(run.path(), &[serde_json::from_value(part).unwrap()], &[]).unwrap();
            assert_eq!(properties[0].verdict, expected, "{bounds}");
            let has_advice = properties[0].reason.contains("expect.clock_uncertainty");
            assert_eq!(has_advice, expected == Verdict::Unknown);
        }
    }

    #[test]
    fn an_append_that_is_missing_at_the_end_does_not_pass_at_any_level() {
        for (level, seconds, list, expected) in [
            ("serializable", 9, json!([1]), Verdict::Valid),
            ("serializable", 1, json!([]), Verdict::Valid),
            ("serializable", 9, json!([]), Verdict::Unknown),
            ("read-committed", 9, json!([]), Verdict::Unknown),
            ("strict-serializable", 9, json!([]), Verdict::Invalid),
        ] {
            let txn = |process: u32, time: u64, step: serde_json::Value| {
                let op = |kind| json!({"process": process, "time": time, "type": kind, "f": "txn", "value": [&step]});
                format!("{}\n{}\n", op("invoke"), op("ok"))
            };
            let text = txn(0, 0, json!(["append", "k", 1]))
                + &txn(0, 1, json!(["r", "k", [1]]))
                + &txn(1, seconds * 1_000_000_000, json!(["r", "k", list]));
            let found = verdict("list-append", level, &text);
            assert_eq!(found, expected, "{level} {seconds} {list}");
        }
    }

    #[test]
    fn a_register_that_ends_with_an_older_value_does_not_pass() {
        let (serial, overlapping) = ([0, 1, 2, 3, 9, 9], [0, 2, 1, 3, 9, 9]);
        let blind = json!([["w", "k", 2]]);
        let update = json!([["r", "k", 1], ["w", "k", 2]]);
        for (seconds, writer, last, expected) in [
            (serial, &update, Some(2), Verdict::Valid),
            (serial, &blind, Some(1), Verdict::Unknown),
            ([0, 1, 2, 3, 4, 4], &update, Some(1), Verdict::Valid),
            (overlapping, &blind, Some(1), Verdict::Valid),
            (overlapping, &blind, None, Verdict::Unknown),
            (overlapping, &update, Some(1), Verdict::Unknown),
        ] {
            let txns = json!([[["w", "k", 1]], writer, [["r", "k", last]]]);
            let mut events = [0_usize, 1, 2, 3, 4, 5];
            events.sort_by_key(|&at| seconds[at]);
            let lines = events.map(|at| {
                let (process, kind) = (at / 2, ["invoke", "ok"][at % 2]);
                let time = std::time::Duration::from_secs(seconds[at]).as_nanos() as u64;
                let op = json!({
                    "process": process, "time": time, "type": kind,
                    "f": "txn", "value": txns[process],
                });
                format!("{op}\n")
            });
            let found = verdict("rw-register", "serializable", &lines.concat());
            assert_eq!(found, expected, "{seconds:?} {txns}");
        }
    }
}
