//! Properties of every model at every level that it takes, on the histories of one [`generator`].

mod generator;
mod orders;
mod proofs;
mod registers;
mod writings;

use std::collections::BTreeMap;

use ordeal_checker::history::{self, Format, ReadOptions, Type};
use ordeal_checker::transactions::NamedLevel;
use ordeal_checker::{Model, Options, Report, Verdict, check, models};
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

use crate::random::{rounds, seed};
use crate::references::CASES;
use crate::references::simulation::{self, Call, show};
use generator::{draw, history, templates};

/// The number of histories of each model.
pub(crate) fn histories() -> u64 {
    rounds(std::env::var_os("ORDEAL_LONG").map_or(250, |_| 1_000))
}

/// Seeds whose histories are rare, and have shown bugs.
const RARE: [u64; 5] = [477, 761, 873, 1131, 14_402_247_572_497_564_804];

/// Runs a property on each history of each model, and reports the first failure of each model.
fn for_all(
    mut property: impl FnMut(&Model, &[Call], &mut ChaCha8Rng) -> Result<(), String> + Send,
) {
    let seed = seed();
    let first_failure = |model: &Model| {
        (0..histories()).chain(RARE).find_map(|round| {
            let rng = &mut ChaCha8Rng::seed_from_u64(seed.wrapping_add(round));
            let calls = draw(model, rng);
            let why = property(model, &calls, rng).err()?;
            Some(format!("{model}, round {round}: {why}\n{}", show(&calls)))
        })
    };
    let failures: Vec<String> =
        crate::on_one_thread(|| models::ALL.iter().filter_map(first_failure).collect());
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

/// The options for each level of a model. The first, which has no name, is its default.
fn levels(model: &Model) -> Vec<(&'static str, Options)> {
    let named = NamedLevel::all()
        .filter(|it| model.takes_level(*it))
        .map(|level| {
            let mut options = Options::new(model.clone());
            options.set_level(level);
            (level.name(), options)
        });
    [("", Options::new(model.clone()))]
        .into_iter()
        .chain(named)
        .collect()
}

fn verdict(report: &Report) -> Result<Verdict, String> {
    let text = report
        .reason
        .iter()
        .chain(&report.explanation)
        .find(|it| it.contains("bug in the checker"));
    match text {
        Some(bug) => Err(bug.clone()),
        None if report.verdict != Verdict::Valid && report.reason.is_none() => {
            Err("no reason".into())
        }
        None => Ok(report.verdict),
    }
}

/// Whether a level holds, if a reference can tell.
fn reference(model: &Model, level: &str, calls: &[Call]) -> Option<bool> {
    if let Some((.., definition)) = CASES.iter().find(|it| it.0 == *model) {
        let is_known = calls
            .iter()
            .all(|it| it.key.is_null() && !matches!(it.f, "dec" | "add-and-get"));
        let verdict = is_known.then(|| definition(calls).verdict())?;
        return (verdict != Verdict::Unknown).then_some(verdict == Verdict::Valid);
    }
    orders::MODELS.split(' ').find(|it| *it == model.name())?;
    let possible: Vec<&Call> = calls.iter().filter(|it| it.may_have_happened()).collect();
    let has_order =
        |precedes| orders::has_order(model.name(), &possible, &BTreeMap::new(), precedes);
    let is_of_registers = !model.has_levels() && calls.iter().all(|it| !it.f.ends_with("append"));
    let in_real_time = || has_order(|a, b| a.ended() < b.invoked);
    match level {
        "" | "strict-serializable" => Some(in_real_time()),
        "linearizable" if !model.has_levels() => Some(in_real_time()),
        "serializable" => Some(has_order(|_, _| false)),
        "sequential" if is_of_registers => Some(has_order(|a, b| {
            a.process == b.process && a.ended() < b.invoked
        })),
        _ if is_of_registers => Some(registers::holds(calls, level)),
        _ => in_real_time().then_some(true),
    }
}

#[test]
fn every_operation_of_every_model_is_drawn() {
    for model in models::ALL {
        let names: Vec<&str> = templates(model, true)
            .iter()
            .filter_map(|it| it.split(' ').next())
            .collect();
        // `init` only states the initial values.
        for operation in model.operations.iter().filter(|it| it.names != ["init"]) {
            assert!(
                operation.names.iter().any(|it| names.contains(it)),
                "{model}: {operation:?}"
            );
        }
    }
}

/// A verdict agrees with the reference, if there is one, and with those of the other levels. A valid history
/// does not become invalid if its failures are only known as timeouts.
#[test]
fn no_model_gives_a_wrong_verdict_at_any_level() {
    let mut counts: BTreeMap<(String, &str), [u64; 3]> = BTreeMap::new();
    for_all(|model, calls, rng| {
        // The definitions of these models know no nodes.
        let history = if CASES.iter().any(|it| it.0 == *model) {
            simulation::history
        } else {
            history
        };
        let (recorded, levels, mut verdicts) = (history(calls), levels(model), Vec::new());
        for (level, options) in &levels {
            let report = check(&recorded, options);
            let found = verdict(&report).map_err(|why| format!("{level}: {why}"))?;
            counts.entry((model.to_string(), level)).or_default()[found as usize] += 1;
            if found != Verdict::Unknown
                && reference(model, level, calls) == Some(found == Verdict::Invalid)
            {
                return Err(format!(
                    "{level} is not {}: {:?} {:?}",
                    found.name(),
                    report.reason,
                    report.explanation
                ));
            }
            verdicts.push((*level, options, found));
        }
        let with = |wanted| verdicts.iter().filter(move |it| it.2 == wanted);
        for strong in with(Verdict::Valid)
            .filter_map(|it| it.0.parse::<ordeal_checker::transactions::Level>().ok())
        {
            if let Some(weak) =
                with(Verdict::Invalid).find(|it| strong.implies(it.1.transactions.level))
            {
                return Err(format!("{strong} holds, but {} does not", weak.0));
            }
        }
        let (level, options, found) = verdicts.choose(rng).unwrap();
        let vague = calls.iter().map(|it| Call {
            type_: if it.is_ok() { Type::Ok } else { Type::Info },
            ..it.clone()
        });
        let report = check(&history(&vague.collect::<Vec<_>>()), options);
        if (*found, verdict(&report)?) == (Verdict::Valid, Verdict::Invalid) {
            return Err(format!(
                "{level} is only invalid with timeouts: {:?}",
                report.reason
            ));
        }
        Ok(())
    });
    println!("valid, invalid and unknown: {counts:?}");
    counts.retain(|_, it| it[0].min(it[1]) < histories() / 50);
    assert!(
        counts.is_empty(),
        "too few are valid or invalid: {counts:?}"
    );
}

/// A coarse clock lets more operations overlap, so it may also hide a violation.
#[test]
fn a_history_keeps_its_verdict_however_it_is_written() {
    let (mut decided, mut kept) = (0, 0);
    for_all(|model, calls, rng| {
        let levels = levels(model);
        let (level, options) = if rng.random() {
            &levels[0]
        } else {
            levels.choose(rng).unwrap()
        };
        let expected = verdict(&check(&history(calls), options))?;
        let tick = *[1, 1, 3].choose(rng).unwrap();
        // No client can release a token before it has it. The verdict then rests on the order of answers.
        let is_early = |it: &Call| {
            let mut grants = calls.iter().filter(|grant| grant.f == "acquire");
            grants.any(|grant| grant.answer == it.argument && it.invoked < grant.ended())
        };
        if tick > 1 && model.name() == "fenced-lock" && calls.iter().any(is_early) {
            return Ok(());
        }
        let writing = writings::write(calls, tick, rng);
        let context = |what: String| {
            format!(
                "{level} was {expected:?}, tick {tick}: {what}\n{}",
                writing.text
            )
        };
        let mut read = writing
            .mapping
            .read(writing.text.as_bytes(), ReadOptions::default())
            .map_err(|it| context(it.to_string()))?;
        if rng.random_bool(0.2) {
            let mut copy = Vec::new();
            let format = *[Format::Jsonl, Format::Edn, Format::Blocks]
                .choose(rng)
                .unwrap();
            history::write(&read, &mut copy, format).unwrap();
            // EDN has keys within the values, as Jepsen has, and a few ops may not show that.
            let has_tuples = format == Format::Edn && read.rows().any(|op| !op.key.is_null());
            let options = ReadOptions {
                independent: has_tuples.then_some(true),
                ..ReadOptions::default()
            };
            read = history::read(&copy[..], options).unwrap();
        }
        let report = check(&read, options);
        let found = verdict(&report).map_err(context)?;
        decided += u64::from(expected != Verdict::Unknown);
        kept += u64::from(expected != Verdict::Unknown && found == expected);
        // A table turns the appended text "12" into a number, which may stand for no value as 9999 may.
        let is_asked_as_number = |question: &serde_json::Value| {
            let text = &question["value"];
            text.as_str()
                .is_some_and(|it| it.len() > 1 && it.parse::<u64>().is_ok())
                && calls.iter().any(|it| it.answer == *text)
                && !writing.text.contains(&text.to_string())
        };
        let may_differ = match (expected, found) {
            (Verdict::Invalid, Verdict::Unknown)
                if is_asked_as_number(&serde_json::json!(report.details)["questions"][0]) =>
            {
                true
            }
            (Verdict::Valid, Verdict::Invalid) => false,
            (Verdict::Invalid, Verdict::Valid) => tick > 1,
            _ => tick > 1 || !writing.is_complete,
        };
        if found == expected || may_differ {
            Ok(())
        } else {
            Err(context(format!(
                "{found:?} {:?} {:?}",
                report.reason, report.notes
            )))
        }
    });
    println!("{kept} of {decided} verdicts were kept");
    assert!(kept > decided * 8 / 10);
}

/// Another call is named if later answers show it to be wrong too.
#[test]
fn the_reason_nearly_always_names_the_answer_that_ends_the_shortest_invalid_prefix() {
    let (mut blamed, mut exact) = (0, 0);
    for_all(|model, calls, _| {
        // The reference cannot give a token to an acquisition that is still open.
        if model.has_levels()
            || model.name() == "lease"
            || !orders::MODELS.split(' ').any(|it| it == model.name())
            || !calls[0].key.is_null()
        {
            return Ok(());
        }
        let recorded = history(calls);
        let report = check(
            &recorded,
            &Options::new(model.clone().with_answers(models::Answers::Existed)),
        );
        // A lost or missing write is named after the reads up to the end.
        if report.verdict != Verdict::Invalid
            || report.findings()[0].name == "lost write"
            || report.reason.iter().any(|it| it.contains("later read"))
        {
            return Ok(());
        }
        let is_invalid_at = |last: &&Call| {
            let begun = calls
                .iter()
                .filter(|it| it.invoked < last.ended() && it.may_have_happened());
            // Like any call that fails later, a refused cas never happened.
            let begun = begun.filter(|it| {
                it.ended() <= last.ended() || !(it.f == "cas" && it.is_ok() && it.answer == false)
            });
            let known = begun.map(|it| Call {
                type_: if it.ended() > last.ended() {
                    Type::Info
                } else {
                    Type::Ok
                },
                ..it.clone()
            });
            reference(model, "", &known.collect::<Vec<_>>()) == Some(false)
        };
        let culprit = calls
            .iter()
            .filter(|it| it.is_ok())
            .filter(is_invalid_at)
            .min_by_key(|it| it.ended())
            .unwrap();
        let index = recorded
            .rows()
            .position(|it| it.time == culprit.invoked as u64 * 1_000_000)
            .unwrap();
        blamed += 1;
        exact += u64::from(report.reason.unwrap().contains(&format!(", op {index})")));
        Ok(())
    });
    println!("{exact} of {blamed} reasons name that very answer");
    assert!(blamed > histories() && exact > blamed * 95 / 100);
}
