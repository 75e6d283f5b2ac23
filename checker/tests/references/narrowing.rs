//! Verdicts on histories with uncertain times, compared with a brute-force check of the real times.

use ordeal_checker::history::{Format, History, Op, Type, write};
use ordeal_checker::transactions::Level;
use ordeal_checker::{Model, Options, Uncertainty, Verdict, check, models};
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use serde_json::{Value, json};

use crate::large::from_disk;
use crate::random;

/// Times are in ticks, so that a small history spans several seconds and has equal times.
const TICK_NS: u64 = 10_000_000;

fn call(process: u32, f: &str, value: &Value, outcome: Type, ticks: [u64; 2]) -> [Op; 2] {
    [(Type::Invoke, ticks[0]), (outcome, ticks[1])].map(|(type_, tick)| Op {
        time: tick * TICK_NS,
        ..Op::new(process, type_, f, value.clone())
    })
}

fn uncertain(model: &Model, ticks_by_second: &[u64]) -> Options {
    let mut options = Options::new(model.clone());
    options.explain = false;
    options.uncertainty = Some(Uncertainty {
        by_second_ns: ticks_by_second.iter().map(|it| it * TICK_NS).collect(),
        advice: "use one clock",
    });
    options
}

fn history(calls: &[[Op; 2]]) -> History {
    let mut ops = calls.concat();
    ops.sort_by_key(|op| (op.time, op.type_ != Type::Invoke));
    for (op, index) in ops.iter_mut().zip(0..) {
        op.index = index;
    }
    ops.into_iter().collect()
}

fn verdict(calls: &[[Op; 2]], options: &Options) -> Verdict {
    crate::verdict_of_model(&check(&history(calls), options))
}

/// Tries every order of the calls, on two registers. A `cas` has always found another value.
fn is_linearizable(calls: &[&[Op; 2]], state: [&Value; 2]) -> bool {
    let is_required = |end: &Op| end.type_ == Type::Ok || end.f == "cas";
    let can_be_first = |at: usize| {
        let mut rest = calls.to_vec();
        let [begin, end] = rest.remove(at);
        let (mut next, key) = (state, usize::from(end.key == 1));
        let is_legal = match end.f.as_str() {
            "read" => *state[key] == end.value,
            "cas" => *state[key] != end.value[0],
            _ => {
                next[key] = &end.value;
                end.type_ != Type::Fail
            }
        };
        let is_late = rest
            .iter()
            .any(|it| is_required(&it[1]) && it[1].time < begin.time);
        is_legal && !is_late && is_linearizable(&rest, next)
    };
    !calls.iter().any(|it| is_required(&it[1])) || (0..calls.len()).any(can_be_first)
}

#[test]
fn a_verdict_holds_for_the_real_times_whatever_the_offsets() {
    let mut rng = ChaCha8Rng::seed_from_u64(random::seed());
    let mut seen = std::collections::HashSet::new();
    for _ in 0..random::rounds(20_000).max(20_000) {
        let (mut real, mut recorded, mut bounds) = (Vec::new(), Vec::new(), [0_u64; 3]);
        for process in 0..3 {
            let mut now = 80_u64;
            for _ in 0..2 {
                let value = rng.random_range(0..2_u64);
                let (f, value, outcome) = match rng.random_range(0..9_u32) {
                    0 => ("write", json!(1), Type::Info),
                    1 => ("write", json!(1), Type::Fail),
                    2 => ("cas", json!([value, 1]), Type::Fail),
                    3..6 => ("write", json!(1), Type::Ok),
                    _ => ("read", json!(value), Type::Ok),
                };
                let key = rng.random_range(0..2_u64);
                let ops = |ticks| {
                    call(process, f, &value, outcome, ticks).map(|op| Op {
                        key: json!(key),
                        error: (f == "cas" && op.type_ == Type::Fail).then(|| "mismatch".into()),
                        ..op
                    })
                };
                let [early, late] = [(); 2].map(|()| rng.random_range(0..5_u64));
                let began = now + early + rng.random_range(1..15_u64);
                let ended = began + rng.random_range(1..12_u64);
                now = ended + late;
                real.push(ops([began, ended]));
                recorded.push(ops([began - early, now]));
                for (tick, offset) in [(began - early, early), (now, late)] {
                    let bound = &mut bounds[tick as usize / 100];
                    *bound = offset.max(*bound);
                }
                if outcome == Type::Info {
                    break;
                }
            }
        }
        let mut options = uncertain(&models::register::MODEL, &bounds);
        options.initial = json!(0);
        let is_valid = is_linearizable(&real.iter().collect::<Vec<_>>(), [&options.initial; 2]);
        let got = check(&history(&recorded), &options).verdict;
        let wrong = if is_valid {
            Verdict::Invalid
        } else {
            Verdict::Valid
        };
        assert_ne!(got, wrong, "{real:?}\n{recorded:?}\n{bounds:?}");
        seen.insert((got, is_valid));
    }
    assert_eq!(seen.len(), 4, "{seen:?}");
}

#[test]
fn a_short_operation_passes_only_if_no_other_is_near() {
    for (outcome, ticks, bounds, expected) in [
        (Type::Ok, [30, 36], &[5_u64][..], Verdict::Valid),
        (Type::Ok, [30, 36], &[5, 90][..], Verdict::Valid),
        (Type::Ok, [30, 36], &[][..], Verdict::Unknown),
        (Type::Ok, [11, 17], &[5][..], Verdict::Unknown),
        (Type::Fail, [11, 17], &[5][..], Verdict::Valid),
    ] {
        let calls = [
            call(0, "write", &json!(1), Type::Ok, [10, 16]),
            call(1, "read", &json!(1), outcome, ticks),
        ];
        let options = uncertain(&models::register::MODEL, bounds);
        assert_eq!(verdict(&calls, &options), expected, "{ticks:?} {bounds:?}");
    }
}

#[test]
fn only_levels_with_real_time_depend_on_the_uncertainty() {
    let calls = [
        call(0, "txn", &json!([["append", "k", 1]]), Type::Ok, [0, 22]),
        call(1, "txn", &json!([["r", "k", []]]), Type::Ok, [20, 40]),
        call(1, "txn", &json!([["r", "k", [1]]]), Type::Ok, [50, 70]),
    ];
    let mut options = uncertain(&models::list_append::MODEL, &[5]);
    assert_eq!(verdict(&calls, &options), Verdict::Unknown);
    options.transactions.level = Level::StrongSessionSerializable;
    assert_eq!(verdict(&calls, &options), Verdict::Valid);
}

#[test]
fn a_check_from_disk_uses_the_uncertainty_of_each_second() {
    // Each second, a read of a new key misses a write that it overlaps by two ticks.
    let mut calls = Vec::new();
    for key in 0..1_000_u64 {
        for (process, f, value, ticks) in [(0, "write", 1, [0, 22]), (1, "read", 0, [20, 40])] {
            let ticks = ticks.map(|tick: u64| key * 100 + tick);
            let ops = call(process, f, &json!(value), Type::Ok, ticks);
            calls.push(ops.map(|op| Op {
                key: json!(key),
                ..op
            }));
        }
    }
    // One read sees a write, as evidence.
    let seen = call(2, "read", &json!(1), Type::Ok, [60, 80]);
    calls.push(seen.map(|op| Op {
        key: json!(0),
        ..op
    }));
    let mut bytes = Vec::new();
    write(&history(&calls), &mut bytes, Format::Blocks).unwrap();
    for (bound, expected) in [(0, Verdict::Valid), (5, Verdict::Unknown)] {
        let mut bounds = [0; 1_000];
        bounds[700] = bound;
        let mut options = uncertain(&models::register::MODEL, &bounds);
        options.initial = json!(0);
        let report = from_disk(&mut bytes.as_slice(), options, 100_000);
        assert_eq!(report.verdict, expected, "{report:?}");
        assert!(report.reason.is_none_or(|it| it.contains("use one clock")));
    }
}
