//! Registers as people record them in their own tests.
//!
//! Each paragraph of `mapped.txt` is a file and, after `=>`, the texts that its report or its error must have.
//! `{a|b}` makes variants of the file, whose results are separated by `|`.

use ordeal_checker::history::{Mapping, ReadOptions};
use ordeal_checker::{Options, check};
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};

use crate::random::{rounds, seed};

fn samples() -> Vec<(String, &'static str)> {
    let mut samples = Vec::new();
    for paragraph in include_str!("mapped.txt").split("\n\n") {
        let (file, results) = paragraph.trim().split_once("=> ").unwrap();
        for (variant, result) in results.split(" | ").enumerate() {
            let mut text: String = file
                .split_inclusive('\n')
                .filter(|it| !it.starts_with('#'))
                .collect();
            while let Some(bar) = text.find('|') {
                let (start, end) = (
                    text[..bar].rfind('{').unwrap(),
                    bar + text[bar..].find('}').unwrap(),
                );
                let chosen = text[start + 1..end]
                    .split('|')
                    .nth(variant)
                    .unwrap()
                    .to_owned();
                text.replace_range(start..=end, &chosen);
            }
            samples.push((text, result));
        }
    }
    samples
}

fn result(text: &[u8], mapping: &Mapping) -> String {
    match mapping.read(text, ReadOptions::default()) {
        Ok(history) => {
            let report = check(&history, &Options::default());
            format!(
                "<{}> {} {}",
                report.verdict.name(),
                report.reason.unwrap_or_default(),
                report.notes.concat()
            )
        }
        Err(error) => error.to_string(),
    }
}

#[test]
fn each_sample_has_its_result() {
    let failures = samples().into_iter().filter_map(|(text, expected)| {
        let found = result(text.as_bytes(), &Mapping::default());
        let holds = |claim: &str| match claim {
            "valid" | "invalid" | "unknown" => found.starts_with(&format!("<{claim}>")),
            _ => found.contains(claim),
        };
        (!expected.split("; ").all(holds)).then(|| format!("{text}{expected}\n{found}\n\n"))
    });
    let failures: String = failures.collect();
    assert!(failures.is_empty(), "{failures}");
}

#[test]
fn the_advice_on_an_ambiguous_field_leads_to_a_verdict() {
    for (advice, meaning, field, verdict) in [
        ("--field time=NAME", "time", "time_ms", "<invalid>"),
        ("--field time=NAME", "ignore", "time_ms", "<valid>"),
        ("in the field \"ok\"", "status", "ok", "<invalid>"),
        ("err_code", "ignore", "err_code", "<valid>"),
    ] {
        let (text, _) = samples()
            .into_iter()
            .find(|it| it.1.contains(advice))
            .unwrap();
        let mut mapping = Mapping::default();
        mapping.set_field(meaning, field).unwrap();
        let found = result(text.as_bytes(), &mapping);
        assert!(found.starts_with(verdict), "{meaning}: {found}");
    }
}

#[test]
fn a_damaged_file_causes_no_panic() {
    const PIECES: [&str; 12] = [
        "",
        ",",
        "\n",
        "\"",
        "-1",
        "null",
        "nemesis",
        "é",
        "{}",
        "9223372036854775807",
        "23:59:59",
        "1e300",
    ];
    let (samples, mut rng) = (samples(), StdRng::seed_from_u64(seed()));
    for _ in 0..rounds(5_000) {
        let text = samples.choose(&mut rng).unwrap().0.as_bytes();
        let mut words: Vec<&[u8]> = text
            .chunk_by(|a, b| a.is_ascii_alphanumeric() && b.is_ascii_alphanumeric())
            .collect();
        for _ in 0..rng.random_range(1..4) {
            let [to, from] = [(); 2].map(|()| rng.random_range(0..words.len()));
            words[to] = if rng.random() {
                words[from]
            } else {
                PIECES.choose(&mut rng).unwrap().as_bytes()
            };
        }
        let found = result(&words.concat(), &Mapping::default());
        assert!(
            !found.contains("panicked"),
            "{}",
            words.concat().escape_ascii()
        );
    }
}

#[test]
fn a_proof_has_the_lines_of_its_file() {
    let write = r#"{"op":"write","key":"\"{[","value":1,"start":1,"end":2}"#;
    let read = r#"{"op":"read","key":"\"{[","start":3,"end":4}"#;
    let events = ["invoke write 1", "ok write 1", "invoke read 0", "ok read 0"];
    let jepsen = events
        .map(|it| format!("0 :{}\n", it.replacen(' ', " :", 1).replace('0', "nil")))
        .concat();
    for (text, expected) in [
        (format!("{read}\n\n{write}\n"), [3, 3, 1, 1]),
        (format!("[\n{write},\n\n{read}]"), [2, 2, 4, 4]),
        (
            format!("{{\"a\":{{\"b\":{{}}}},\n\"ops\":[{write},\n{read}]}}"),
            [2, 2, 3, 3],
        ),
        (
            format!("; EDN\n{write}\n{read}").replace("\":", "\" "),
            [2, 2, 3, 3],
        ),
        (
            "# a\n# b\nop,value,start,end\r\nwrite,\"1\n2\",1,2\r\n\r\nread,,3,4".to_owned(),
            [4, 4, 7, 7],
        ),
        (format!("started\n{jepsen}"), [2, 3, 4, 5]),
    ] {
        let report = check(&crate::read_text(&text), &Options::default());
        let details = serde_json::json!(report.details);
        let lines = details["lines"].as_array().expect(&text);
        assert_eq!(
            lines
                .iter()
                .map(|it| it["line"].clone())
                .collect::<Vec<_>>(),
            expected,
            "{text}"
        );
    }
}

#[test]
fn a_copy_of_version_0_2_keeps_its_doubt_about_failures() {
    let ops = "0 :invoke :write 1\n0 :ok :write 1\n0 :invoke :write 2\n0 :info :write false\n\
               1 :invoke :read nil\n1 :ok :read 2\n";
    for (mark, verdict) in [
        ("", "<valid>"),
        (":nemesis :info :in-doubt :failures\n", "<unknown>"),
    ] {
        let found = result(format!("{ops}{mark}").as_bytes(), &Mapping::default());
        assert!(found.starts_with(verdict), "{found}");
    }
}
