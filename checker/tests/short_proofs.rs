//! One wrong answer has a proof of at most ten operations. `docs/checker.md` lists the exceptions.

use ordeal_checker::history::{History, Op, Type};
use ordeal_checker::{Model, Options, Report, Verdict, check, models};

use crate::random::{rounds, seed};
use crate::read_text;
use crate::services::{self, Plan, WrongAnswers};

const OPERATIONS_MAX: usize = 10;

/// No single answer violates `stats`. A proof about a mutex goes back to an acquire that no release can excuse,
/// and keeps all operations since.
const EXEMPT: [&str; 2] = ["stats", "mutex"];

/// Their proofs may have to show that all operations of unknown outcome were used up.
const WITHOUT_TIMEOUTS: [&str; 2] = ["set", "lock"];

fn plan(model: &'static Model, wrong_answers: WrongAnswers, seed: u64) -> Plan {
    let has_timeouts = seed % 2 == 1 && !WITHOUT_TIMEOUTS.contains(&model.name());
    Plan {
        model,
        operations: 1_000,
        clients: 2 + seed as usize % 5,
        keys: 1 + seed as usize % 3,
        unknown: if has_timeouts { 0.01 } else { 0.0 },
        wrong_answers,
        seed,
    }
}

fn report(plan: Plan) -> Report {
    check(
        &read_text(&services::jsonl(plan)),
        &Options::new(plan.model.clone()),
    )
}

/// A string of `kv` is shown with the append of each of its parts, which do not count.
fn proof_length(report: &Report) -> usize {
    let invocations = report
        .counterexample
        .iter()
        .filter(|op| op.type_ == Type::Invoke);
    invocations
        .filter(|op| report.model != "kv" || op.f != "append")
        .count()
}

fn seeds(default_rounds: u64) -> impl Iterator<Item = u64> + Clone {
    let first = seed();
    (0..rounds(default_rounds)).map(move |round| first.wrapping_add(round))
}

#[test]
fn the_histories_of_correct_services_are_valid() {
    for seed in seeds(2) {
        for model in models::ALL {
            let plan = plan(model, WrongAnswers::None, seed);
            let report = report(plan);
            assert_eq!(
                report.verdict,
                Verdict::Valid,
                "{plan:?}: {:?}",
                report.reason
            );
        }
    }
}

#[test]
fn one_wrong_answer_has_a_short_proof() {
    let seeds = seeds(6);
    for model in models::ALL
        .iter()
        .filter(|model| !EXEMPT.contains(&model.name()))
    {
        // A wrong answer can be one that a correct service might have given too.
        let plans = seeds
            .clone()
            .map(|seed| plan(model, WrongAnswers::One, seed));
        let reports = plans.map(|plan| (plan, report(plan)));
        let mut proofs = 0;
        for (plan, report) in reports.filter(|(_, report)| report.verdict == Verdict::Invalid) {
            let operations = proof_length(&report);
            assert!(
                (1..=OPERATIONS_MAX).contains(&operations),
                "{plan:?}: {:#?}",
                report.explanation
            );
            proofs += 1;
        }
        assert!(proofs > 0, "no wrong answer of {model} was found");
    }
}

/// The exceptions are no weakness of the checker: here, each proof needs every acquire.
#[test]
fn some_violations_of_a_mutex_have_no_short_proof() {
    const RELEASES: u32 = 2 * OPERATIONS_MAX as u32;
    const ACQUIRES: u32 = RELEASES + 2;
    let verdict_if_timed_out = |timed_out: Option<u32>| {
        let mut history = History::new();
        for process in 0..ACQUIRES {
            let outcome = if Some(process) == timed_out {
                Type::Info
            } else {
                Type::Ok
            };
            history.push(&Op::new(process, Type::Invoke, "acquire", ()));
            history.push(&Op::new(process, outcome, "acquire", ()));
            if process < RELEASES {
                history.push(&Op::new(ACQUIRES + process, Type::Invoke, "release", ()));
            }
        }
        check(&history, &Options::new(models::mutex::MODEL)).verdict
    };

    assert_eq!(verdict_if_timed_out(None), Verdict::Invalid);
    for acquire in 0..ACQUIRES {
        assert_eq!(verdict_if_timed_out(Some(acquire)), Verdict::Valid);
    }
}
