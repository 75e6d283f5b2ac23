//! Models that are defined at run time: their verdicts against brute force, and their proofs.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use ordeal_checker::custom::{Call, Definition, Input, Inspection, Sequential, Violation};
use ordeal_checker::history::{History, Op, Type};
use ordeal_checker::{Model, Options, Report, Verdict, check};
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

/// A counter modulo 5 with `add`, `read`, and `maybe-add`, which may do nothing.
struct Counter {
    /// It fails once this many steps have been computed.
    steps_max: usize,
    steps: AtomicUsize,
}

impl Counter {
    fn model(steps_max: usize) -> (Model, &'static Counter) {
        let steps = AtomicUsize::new(0);
        let counter: &Counter = Box::leak(Box::new(Counter { steps_max, steps }));
        (Model::sequential(counter), counter)
    }
}

fn next_states(state: u64, f: &str, number: u64) -> Vec<u64> {
    match f {
        "add" => vec![(state + number) % 5],
        "maybe-add" => vec![state, (state + number) % 5],
        _ => (state == number).then_some(state).into_iter().collect(),
    }
}

impl Definition for Counter {
    fn name(&self) -> &'static str {
        "modular"
    }
}

impl Sequential for Counter {
    fn initial(&self) -> String {
        "0".into()
    }

    fn decode(&self, call: Call) -> Result<Option<Input>, String> {
        let number = call.result.unwrap_or(call.value);
        let input = Input::new(format!("{} {number}", call.f), call.f == "read");
        Ok((call.outcome != Type::Fail).then_some(input))
    }

    fn step(&self, state: &str, input: &Input) -> Result<Vec<String>, String> {
        if self.steps.fetch_add(1, Ordering::Relaxed) >= self.steps_max {
            return Err("it broke".into());
        }
        let (f, number) = input.text.split_once(' ').unwrap();
        let next = next_states(state.parse().unwrap(), f, number.parse().unwrap());
        Ok(next.iter().map(u64::to_string).collect())
    }
}

#[derive(Clone, Copy)]
struct Timed {
    f: &'static str,
    number: u64,
    start: usize,
    /// None if the outcome is unknown.
    end: Option<usize>,
}

/// Three clients of a counter, whose reads are wrong with the probability `wrong`.
fn simulate(seed: u64, count: usize, wrong: f64, names: &[&'static str]) -> (History, Vec<Timed>) {
    let mut random = ChaCha8Rng::seed_from_u64(seed);
    let (mut ops, mut timed, mut state) = (Vec::new(), Vec::<Timed>::new(), 0);
    let (mut running, mut processes) = ([None::<(usize, bool)>; 3], [0, 1, 2]);
    while timed.len() < count || running.iter().any(Option::is_some) {
        let client = random.random_range(0..3);
        let process = processes[client];
        match running[client].take() {
            None if timed.len() < count => {
                let f = names[random.random_range(0..names.len())];
                let (number, start, end) = (random.random_range(1..3), ops.len(), None);
                running[client] = Some((timed.len(), false));
                timed.push(Timed {
                    f,
                    number,
                    start,
                    end,
                });
                ops.push(Op::new(
                    process,
                    Type::Invoke,
                    f,
                    (f != "read").then_some(number),
                ));
            }
            None => {}
            Some((at, false)) => {
                let it = &mut timed[at];
                if it.f == "read" {
                    it.number = (state + u64::from(random.random_bool(wrong)) * it.number) % 5;
                } else if it.f == "add" || random.random() {
                    state = (state + it.number) % 5;
                }
                running[client] = Some((at, true));
            }
            Some((at, true)) if random.random_bool(1.0 / count as f64) => {
                ops.push(Op::new(process, Type::Info, timed[at].f, ()));
                processes[client] += 3;
            }
            Some((at, true)) => {
                timed[at].end = Some(ops.len());
                ops.push(Op::new(process, Type::Ok, timed[at].f, timed[at].number));
            }
        }
    }
    let numbered = (0..).zip(ops).map(|(index, op)| Op { index, ..op });
    (numbered.collect(), timed)
}

/// Tries every order and every choice of a next state.
fn is_linearizable(state: u64, left: &[Timed], failed: &mut BTreeSet<(u64, Vec<usize>)>) -> bool {
    let Some(first_end) = left.iter().filter_map(|it| it.end).min() else {
        return true;
    };
    if !failed.insert((state, left.iter().map(|it| it.start).collect())) {
        return false;
    }
    (0..left.len())
        .filter(|&at| left[at].start < first_end)
        .any(|at| {
            let rest = [&left[..at], &left[at + 1..]].concat();
            let mut next = next_states(state, left[at].f, left[at].number).into_iter();
            next.any(|next| is_linearizable(next, &rest, failed))
        })
}

fn options(model: &Model) -> Options {
    let mut options = Options::new(model.clone());
    options.budget.time = Duration::from_secs(600);
    options
}

#[test]
fn verdicts_agree_with_brute_force_with_one_next_state_and_with_several() {
    let options = options(&Counter::model(usize::MAX).0);
    let mut counts = [0; 2];
    for seed in 0..200 {
        let names = [&["add", "read"][..], &["add", "maybe-add", "read", "read"]];
        let count = [8, 40][seed as usize / 2 % 2];
        let (history, timed) = simulate(seed, count, 3.0 / count as f64, names[seed as usize % 2]);
        let is_valid = is_linearizable(0, &timed, &mut BTreeSet::new());
        let report = check(&history, &options);
        let expected = [Verdict::Invalid, Verdict::Valid][usize::from(is_valid)];
        assert_eq!(
            crate::verdict_of_model(&report),
            expected,
            "seed {seed}: {report:#?}"
        );
        assert_ne!(
            report.details.confirmed_by_second_engine,
            Some(false),
            "seed {seed}"
        );
        counts[usize::from(is_valid)] += 1;
    }
    assert!(counts.iter().all(|count| *count > 25), "{counts:?}");
}

#[test]
fn the_proof_of_a_late_violation_is_short_and_each_step_is_computed_once() {
    let (model, counter) = Counter::model(usize::MAX);
    let call = |f, value: Option<u64>, result: u64| {
        [
            Op::new(0, Type::Invoke, f, value),
            Op::new(0, Type::Ok, f, result),
        ]
    };
    let past = (1..=1002).flat_map(|sum| [call("add", Some(1), 1), call("read", None, sum % 5)]);
    let ops = past.chain([call("read", None, 1)]).flatten();
    let history: History = (0..)
        .zip(ops)
        .map(|(index, op)| Op { index, ..op })
        .collect();
    let report = check(&history, &options(&model));
    let finding = &report.findings()[0];
    assert_eq!(
        (&*finding.name, finding.operations.len()),
        ("stale read", 2)
    );
    let heading = "The operations up to op 4003 leave the state 1. After that, no order of these 2";
    assert!(report.explanation[0].starts_with(heading), "{report:#?}");
    // Five states, and six distinct operations.
    assert!(counter.steps.load(Ordering::Relaxed) <= 30);
}

#[test]
fn a_model_that_fails_at_any_step_gives_no_verdict() {
    for seed in 0..10 {
        let (history, _) = simulate(seed, 30, 0.2, &["add", "read"]);
        let (model, counter) = Counter::model(usize::MAX);
        check(&history, &options(&model));
        for steps_max in 0..counter.steps.load(Ordering::Relaxed) {
            let report = check(&history, &options(&Counter::model(steps_max).0));
            let found = (report.verdict, report.reason.as_deref());
            assert_eq!(found, (Verdict::Unknown, Some("it broke")), "seed {seed}");
        }
    }
}

/// Reports every read of 4.
struct NoFours {
    is_at_the_end: bool,
}

impl Definition for NoFours {
    fn name(&self) -> &'static str {
        "no-fours"
    }
}

impl Inspection for NoFours {
    fn inspect(
        &self,
        calls: &mut dyn Iterator<Item = Call>,
        _: Duration,
    ) -> Result<Vec<Violation>, String> {
        let violation = |call: Call| {
            let mut it = Violation::new("garbage-read".into(), "four".into(), vec![call.start]);
            it.is_at_the_end = self.is_at_the_end;
            it
        };
        Ok(calls
            .filter(|it| it.result == Some(4.into()))
            .map(violation)
            .collect())
    }
}

#[test]
fn the_findings_of_a_check_point_at_operations() {
    let inspect = |inspection: &'static NoFours, results: &[u64]| -> (Report, bool) {
        let read = |it: &u64| {
            [
                Op::new(0, Type::Invoke, "read", ()),
                Op::new(0, Type::Ok, "read", *it),
            ]
        };
        let model = Model::inspecting(inspection);
        let report = check(&results.iter().flat_map(read).collect(), &options(&model));
        let is_final = model.is_final(&report);
        (report, is_final)
    };
    let certain = &NoFours {
        is_at_the_end: false,
    };
    assert_eq!(inspect(certain, &[1, 2]).0.verdict, Verdict::Valid);
    let (report, is_final) = inspect(certain, &[1, 4, 4]);
    assert_eq!(
        report.reason.as_deref(),
        Some("garbage read, 2 times; for example, four")
    );
    assert_eq!(report.findings()[0].ops[1].value, 4);
    assert!(is_final);
    let (report, is_final) = inspect(
        &NoFours {
            is_at_the_end: true,
        },
        &[4],
    );
    assert_eq!((report.verdict, is_final), (Verdict::Invalid, false));
}

#[test]
fn a_history_in_which_every_write_failed_is_no_evidence() {
    for (outcome, missing) in [(Type::Fail, true), (Type::Info, false)] {
        let ops = [
            Op::new(0, Type::Invoke, "add", 1),
            Op::new(0, outcome, "add", 1),
            Op::new(1, Type::Invoke, "read", ()),
            Op::new(1, Type::Ok, "read", 0),
        ];
        let options = Options::new(Counter::model(usize::MAX).0);
        let report = check(&History::from_iter(ops), &options);
        assert_eq!(report.missing_evidence().is_some(), missing, "{report:#?}");
        assert_eq!(report.verdict == Verdict::Valid, !missing);
    }
}

#[test]
fn a_model_keeps_its_definition_until_it_is_dropped() {
    let counter = Arc::new(Counter {
        steps_max: usize::MAX,
        steps: AtomicUsize::new(0),
    });
    let definition = Arc::downgrade(&counter);
    let options = Options::new(Model::sequential(counter));
    let verdicts = || {
        [2, 3].map(|read| {
            let calls = [("add", 2), ("read", read)].into_iter();
            let ops = calls
                .flat_map(|(f, value)| [Type::Invoke, Type::Ok].map(|it| Op::new(0, it, f, value)));
            check(&ops.collect::<History>(), &options).verdict
        })
    };
    assert_eq!(verdicts(), [Verdict::Valid, Verdict::Invalid]);
    drop(options);
    assert_eq!(definition.strong_count(), 0);
}

/// A register that panics when it is asked to store 13.
struct Cell;

impl Definition for Cell {
    fn name(&self) -> &'static str {
        "cell"
    }
}

impl Sequential for Cell {
    fn initial(&self) -> String {
        "null".into()
    }

    fn decode(&self, call: Call) -> Result<Option<Input>, String> {
        assert!(call.value != 13, "unlucky");
        Ok(match &*call.f {
            "load" => call.result.map(|it| Input::new(it.to_string(), true)),
            _ => Some(Input::new(call.value.to_string(), false)),
        })
    }

    fn step(&self, state: &str, input: &Input) -> Result<Vec<String>, String> {
        Ok(Vec::from_iter(
            (!input.is_read_only || input.text == state).then(|| input.text.clone()),
        ))
    }
}

#[test]
fn a_history_in_which_every_read_failed_is_no_evidence() {
    for (calls, missing) in [
        ("store 1, load → 1", None),
        (
            "store 1, :fail load",
            Some("no read succeeded (1 failed, 0 of unknown outcome)"),
        ),
    ] {
        let report = check(
            &crate::examples::history(calls),
            &Options::new(Model::sequential(&Cell)),
        );
        assert_eq!(report.missing_evidence(), missing);
        assert_eq!(report.verdict == Verdict::Valid, missing.is_none());
    }
}

#[test]
fn a_panic_makes_the_verdict_unknown() {
    let report = check(
        &crate::examples::history("store 13"),
        &Options::new(Model::sequential(&Cell)),
    );
    assert_eq!(report.verdict, Verdict::Unknown);
    assert!(report.reason.unwrap().contains("panicked (unlucky)"));
}
