//! Histories whose verdicts are known, in styles that no list of spellings can know.
//!
//! The styles are the same each time, unless `ORDEAL_SEED` chooses others.

mod conditions;
mod drafts;
mod keys;
mod settings;
mod statements;
mod store;
mod style;

use ordeal_checker::history::{Format, Mapping, ReadOptions};
use ordeal_checker::{Options, Report, Verdict, check};
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use serde_json::Value;

use crate::formats::copies::copy;
use crate::random::rounds;
use style::Style;

type Files = [(String, Vec<u8>)];

fn options() -> Options {
    Options {
        explain: false,
        ..Options::default()
    }
}

fn parsed(mapping: &Value) -> Mapping {
    serde_json::from_value(mapping.clone()).unwrap()
}

/// A file that is refused has no verdict.
fn report(files: &Files, mapping: &Mapping) -> Report {
    match mapping.read_files(files, ReadOptions::default()) {
        Ok(history) => check(&history, &options()),
        Err(error) => Report::unknown("none", error.to_string()),
    }
}

/// Writes a sound and a broken history in each style, and tests a property of the files, their mapping and their
/// verdict.
fn for_all(
    styles: u64,
    draw: fn(&mut ChaCha8Rng) -> Style,
    lengths: std::ops::Range<u64>,
    mut property: impl FnMut(&Files, &Value, Verdict) -> Result<(), String> + Send,
) {
    let first: u64 = std::env::var("ORDEAL_SEED").map_or(0, |it| it.parse().unwrap());
    let seeds = (0..styles).map(|round| first.wrapping_add(round));
    let cases = seeds.flat_map(|seed| [(seed, Verdict::Valid), (seed, Verdict::Invalid)]);
    let failures = cases.filter_map(move |(seed, verdict)| {
        let rng = &mut ChaCha8Rng::seed_from_u64(seed);
        let mut style = draw(rng);
        let operations = store::draw(
            rng.random_range(lengths.clone()),
            verdict == Verdict::Invalid,
            rng,
        );
        let files = style.write(&operations, rng);
        let why = property(&files, &style.mapping, verdict).err()?;
        let text: String = files
            .iter()
            .map(|it| String::from_utf8_lossy(&it.1))
            .collect();
        Some(format!(
            "ORDEAL_SEED={seed}, {}: {why}\n{}\n{text}",
            verdict.name(),
            style.mapping
        ))
    });
    let failures: Vec<String> = crate::on_one_thread(|| failures.collect());
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

fn require(report: &Report, allowed: &[Verdict], how: &str) -> Result<(), String> {
    let has_panicked = report
        .reason
        .iter()
        .any(|it| it.contains("bug in the checker"));
    if allowed.contains(&report.verdict) && !has_panicked {
        return Ok(());
    }
    Err(format!(
        "{} {how}: {:?}",
        report.verdict.name(),
        report.reason
    ))
}

#[test]
fn no_style_gets_the_opposite_verdict_and_its_mapping_gives_the_right_one() {
    let styles = rounds(1000);
    let mut decided = 0;
    for_all(styles, Style::random, 0..40, |files, mapping, verdict| {
        let guessed = report(files, &Mapping::default());
        decided += u64::from(guessed.verdict == verdict);
        require(
            &guessed,
            &[verdict, Verdict::Unknown],
            "without the mapping",
        )?;
        require(
            &report(files, &parsed(mapping)),
            &[verdict],
            "with the mapping",
        )
    });
    println!("{decided} of {} verdicts needed no mapping", 2 * styles);
    assert!(decided >= styles / 10);
}

#[test]
fn a_copy_keeps_the_open_questions() {
    for_all(
        rounds(1000) / 25,
        Style::random,
        0..40,
        |files, _, verdict| {
            let Ok(history) = Mapping::default().read_files(files, ReadOptions::default()) else {
                return Ok(());
            };
            require(
                &check(&copy(&history, Format::Jsonl), &options()),
                &[verdict, Verdict::Unknown],
                "as a copy",
            )
        },
    );
}

#[test]
fn a_copy_keeps_what_the_mapping_says() {
    for_all(
        rounds(1000) / 25,
        Style::random,
        0..40,
        |files, mapping, verdict| {
            let history = parsed(mapping)
                .read_files(files, ReadOptions::default())
                .unwrap();
            require(
                &check(&copy(&history, Format::Jsonl), &options()),
                &[verdict],
                "as a copy",
            )
        },
    );
}

/// In a shorter history, a field may look like a key or a status by chance.
#[test]
fn harmless_fields_change_no_verdict() {
    for_all(
        rounds(1000) / 40,
        Style::usual,
        100..120,
        |files, _, verdict| {
            require(
                &report(files, &Mapping::default()),
                &[verdict],
                "without the mapping",
            )
        },
    );
}
