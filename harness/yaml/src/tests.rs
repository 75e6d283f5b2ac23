//! Reading YAML: examples, and random documents that are compared with another parser.

use std::collections::BTreeMap;

use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{RngExt as _, SeedableRng};
use serde::Deserialize;
use serde_json::{Value, json};

use super::source::{Source, Step, YamlError};

fn source(text: &str) -> Source {
    Source {
        file: "p.yaml".into(),
        text: text.to_owned(),
    }
}

/// A generator with a printed seed, which `ORDEAL_SEED` repeats.
fn random() -> StdRng {
    let seed = std::env::var("ORDEAL_SEED").map_or_else(
        |_| std::env::var_os("ORDEAL_LONG").map_or(1, |_| rand::random()),
        |it| it.parse().unwrap(),
    );
    println!("ORDEAL_SEED={seed}");
    StdRng::seed_from_u64(seed)
}

#[derive(Debug, Default, PartialEq, Deserialize)]
#[serde(deny_unknown_fields, default)]
struct Sample {
    flag: bool,
    count: u32,
    names: Vec<String>,
    numbers: Vec<i64>,
}

fn error(text: &str) -> YamlError {
    source(text).parse::<Sample>().unwrap_err()
}

const SCALARS: &str = "a|a b|1|-7|+3|0|007|0x1f|0o17|1.5|1.10|1e3|.5|true|False|yes|off|null|~|\
    '5'|\"true\"|''|'it''s'|\"tab\\t\\u00e9\"|n1|10s ± 5s|500/s|a:b|a#b|--flag|1_000|1.2.3|inf|!!str 5";

/// A random value in flow style. It may use the first `anchors` anchors, and adds to them.
fn flow(rng: &mut StdRng, depth: usize, anchors: &mut usize) -> String {
    let comma = *[", ", ",", " , ", ",\n", ", # note\n          "]
        .choose(rng)
        .unwrap();
    let length = rng.random_range(0..4);
    match rng.random_range(0..if depth == 0 { 2 } else { 6 }) {
        0 if *anchors > 0 => format!("*a{} ", rng.random_range(0..*anchors)),
        0..=2 => (*SCALARS.split('|').collect::<Vec<_>>().choose(rng).unwrap()).to_owned(),
        3 => {
            let items: Vec<String> = (0..length).map(|_| flow(rng, depth - 1, anchors)).collect();
            format!("[{}]", items.join(comma))
        }
        _ => {
            let mut entries = Vec::new();
            if *anchors > 0 && rng.random() {
                entries.push(format!("<<: *a{} ", rng.random_range(0..*anchors)));
            }
            let is_anchor = entries.is_empty();
            for key in rng.random_range(0..2)..length {
                entries.push(format!("k{key}: {}", flow(rng, depth - 1, anchors)));
            }
            let map = format!("{{{}}}", entries.join(comma));
            if !is_anchor {
                return map;
            }
            *anchors += 1;
            format!("&a{} {map}", *anchors - 1)
        }
    }
}

/// A random map in block style.
fn block(rng: &mut StdRng, indent: usize, anchors: &mut usize) -> String {
    let margin = " ".repeat(indent);
    let entries = (0..rng.random_range(1..4)).map(|key| {
        let value = match rng.random_range(0..8) {
            0 if indent < 6 => format!("\n{}", block(rng, indent + 2, anchors)),
            1 => {
                let dash = format!("\n{margin}{}- ", " ".repeat(rng.random_range(0..3)));
                format!("{dash}{}{dash}x", flow(rng, 1, anchors))
            }
            2 => {
                let style = ["|", ">", "|-", ">-", "|+"].choose(rng).unwrap();
                format!(" {style}\n{margin}  one: #\n\n{margin}  two")
            }
            3 => format!(" 'one\n{}two'", " ".repeat(rng.random_range(0..8))),
            4 => " # nothing".to_owned(),
            _ => format!(" {}", flow(rng, 3, anchors)),
        };
        format!("{margin}k{key}:{value}")
    });
    entries.collect::<Vec<_>>().join("\n")
}

#[test]
fn random_documents_mean_the_same_as_with_another_parser() {
    let mut rng = random();
    for _ in 0..3_000 {
        let text = block(&mut rng, 0, &mut 0) + ["", "\n"].choose(&mut rng).unwrap();
        let expected = serde_yaml::from_str::<serde_yaml::Value>(&text);
        let mut expected = expected.unwrap_or_else(|error| panic!("{error}\n{text}"));
        expected.apply_merge().unwrap();
        for text in [
            text.clone(),
            format!("\u{feff}{}", text.replace('\n', "\r\n")),
        ] {
            let found = source(&text).parse::<serde_yaml::Value>();
            let found = found.unwrap_or_else(|error| panic!("{error}\n{text}"));
            assert_eq!(found, expected, "{text}");
        }
    }
}

#[test]
fn every_spelling_of_a_value_means_the_same() {
    let mut rng = random();
    for _ in 0..1_000 {
        let names = (0..rng.random_range(0..4)).map(|_| format!("n{}", rng.random::<u8>()));
        let names: Vec<String> = names.collect();
        let numbers = (0..rng.random_range(0..4)).map(|_| rng.random_range(-99..99));
        let numbers: Vec<i64> = numbers.collect();
        let (flag, count) = (rng.random(), rng.random::<u32>());
        let mut pick = |spellings: &[String]| spellings.choose(&mut rng).unwrap().clone();
        let mut scalar = |spellings: &[String]| {
            let text = pick(spellings);
            pick(&[
                text.to_uppercase(),
                format!("'{text}'"),
                format!("\"{text}\""),
                text,
            ])
        };
        let words = [["false", "no", "Off"], ["true", "Yes", "on"]][usize::from(flag)];
        let mut text = format!("flag: {}\n", scalar(&words.map(String::from)));
        text += &[
            "count: ",
            &scalar(&[count.to_string(), format!("{count}.0")]),
        ]
        .concat();
        let digits = numbers.iter().map(i64::to_string).collect();
        for (key, items) in [("names", &names), ("numbers", &digits)] {
            let list = pick(&[json!(items).to_string(), items.join(", "), items.join(",")]);
            text += &["\n", key, ": ", &list].concat();
        }
        text += &pick(&["", "\n---\n", "\n...\n", "\n--- # end\n# of the file"].map(String::from));
        let expected = Sample {
            flag,
            count,
            names,
            numbers,
        };
        let found = source(&text).parse::<Sample>();
        assert_eq!(
            found.unwrap_or_else(|error| panic!("{error}\n{text}")),
            expected,
            "{text}"
        );
    }
}

#[test]
fn what_is_ambiguous_or_wrong_is_refused_at_its_line() {
    for (line, reason) in [
        ("flag: maybe", "expected `true` or `false`"),
        ("flag:", "nothing"),
        ("count: 1.5", "expected a non-negative integer"),
        ("count: 1,000", "expected a non-negative integer"),
        ("count: 010", "expected a non-negative integer"),
        ("count: “5”", "typographic quotes"),
        ("count:\u{a0}5: 1", "non-breaking"),
        ("numbers: 1, two", "numbers[1]"),
        ("names: 'a, b'", "one item or several"),
        ("{names: a, b}", "write a list as `[a, b]`"),
        ("names: [{{ a }}]", "put a template in quotes"),
        ("{count: 1, count: 2}", "duplicate field `count`"),
        ("<<: 5", "merges a map"),
        ("names: &a [*a]", "its own anchor"),
    ] {
        let error = error(&format!("# first\n{line}\n"));
        assert_eq!(error.place.map(|it| it.line), Some(2), "{error}");
        assert!(error.to_string().contains(reason), "{error}");
    }
}

#[test]
fn tabs_and_second_documents_are_named() {
    for (text, line, reason) in [
        ("names:\n\t- a\n", 2, "spaces, not tabs"),
        ("count: 1\n\tflag: true\n", 2, "spaces, not tabs"),
        ("names:\n  - a\n  \t- b\n", 3, "spaces, not tabs"),
        ("count: 1\n---\nflag: true\n", 3, "second document"),
    ] {
        let error = error(text);
        assert_eq!(error.place.map(|it| it.line), Some(line), "{error}");
        assert!(error.to_string().contains(reason), "{error}");
    }
}

#[test]
fn merged_keys_yield_to_own_and_earlier_ones_and_keep_their_position() {
    let text = "a: &a {x: 1, y: 1}\nb: &b {<<: *a, y: 2, z: 2}\nc: {z: 3, <<: [*b, *a]}\n";
    let found: Value = source(text).parse().unwrap();
    assert_eq!(found["c"], json!({"x": 1, "y": 2, "z": 3}));
    let line = |key: &str| {
        source(text)
            .place(&["c", key].map(Step::from))
            .unwrap()
            .line
    };
    assert_eq!([line("x"), line("y"), line("z")], [1, 2, 3]);
}

#[test]
fn a_parameter_can_stand_inside_brackets() {
    let found: Value = source("a: {b: ${x}, c: [${y}/s, '${z}']}").parse().unwrap();
    assert_eq!(found["a"], json!({"b": "${x}", "c": ["${y}/s", "${z}"]}));
}

#[test]
fn aliases_cannot_make_a_document_large_or_deep() {
    let wide = format!("a: &a {}\nb: [{}]", "x".repeat(100_000), "*a, ".repeat(100));
    let levels = (0..200).map(|at| format!("k{}: &a{0} [*a{at}]\n", at + 1));
    let deep = "k0: &a0 x\n".to_owned() + &levels.collect::<String>();
    for (text, reason) in [(wide, "repetition limit"), (deep, "128 levels")] {
        let error = source(&text)
            .parse::<BTreeMap<String, Value>>()
            .unwrap_err();
        assert!(error.message.contains(reason), "{error}");
    }
}

#[test]
fn files_from_other_editors_are_read_or_the_character_is_shown() {
    let file = tempfile::NamedTempFile::new().unwrap();
    let read = |bytes: Vec<u8>| {
        std::fs::write(&file, bytes).unwrap();
        Source::read(file.path()).map(|source| source.text)
    };
    let windows = "\u{feff}a: 1\r\nb: ±\r\n";
    for bytes in [
        windows.into(),
        windows.encode_utf16().flat_map(u16::to_le_bytes).collect(),
        windows.encode_utf16().flat_map(u16::to_be_bytes).collect(),
    ] {
        assert_eq!(read(bytes).unwrap(), "a: 1\nb: ±\n");
    }
    let error = read(b"a: 1\nb: \xb1\n".into()).unwrap_err().to_string();
    assert!(error.contains(":2:4: this is not UTF-8"), "{error}");
}
