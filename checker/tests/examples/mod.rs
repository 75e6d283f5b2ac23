//! Small histories with their verdicts, one a line, in the text files of this folder.
//!
//! A line in brackets sets the model and its options. Other lines are
//! `HISTORY => VERDICT; CLAIM; …`.
//!
//! - Operations are separated by `, ` or, if they all overlap, by ` || `. Values are EDN.
//! - `1 read → 5` is an operation of process 1 that succeeded. The process defaults to 0, the
//!   argument to nil, and the answer to the argument.
//! - `:fail write 1` and `:info write 1` end otherwise. `:invoke` and `:ok` are single ops.
//! - Ops are a millisecond apart.
//! - A claim is `only` and the names of all anomalies, a JSON pointer into the report and its
//!   value, a text in the report, or `no` and a text that is not in it.

use ordeal_checker::history::{History, Op};
use ordeal_checker::{Options, Report, Verdict, check, models};
use serde_json::{Value, json};

use crate::read_text;

pub(crate) fn history(text: &str) -> History {
    let overlaps = text.contains(" || ");
    let (mut lines, mut completions) = (Vec::new(), Vec::new());
    for (number, call) in text.split(if overlaps { " || " } else { ", " }).enumerate() {
        let (call, answer) = call
            .split_once(" → ")
            .map_or((call, None), |it| (it.0, Some(it.1)));
        let mut words = call.split(' ').peekable();
        let process = words
            .next_if(|word| word.parse::<u32>().is_ok())
            .unwrap_or("0");
        let process = if overlaps {
            &number.to_string()
        } else {
            process
        };
        let type_ = words.next_if(|word| word.starts_with(':'));
        let f = words.next().expect(text);
        let argument = words.collect::<Vec<_>>().join(" ");
        if type_ != Some(":ok") {
            lines.push(format!("{process} :invoke :{f} {argument}\n"));
        }
        if type_ != Some(":invoke") {
            let (type_, answer) = (type_.unwrap_or(":ok"), answer.unwrap_or(&argument));
            completions.push(format!("{process} {type_} :{f} {answer}\n"));
        }
        if !overlaps {
            lines.append(&mut completions);
        }
    }
    let history = read_text(&(lines.concat() + &completions.concat()));
    history
        .ops()
        .map(|op| Op {
            time: op.index * 1_000_000,
            ..op
        })
        .collect()
}

/// Parses options as those of `ordeal check`.
pub(crate) fn options(arguments: &str) -> Options {
    let mut options = Options {
        certify: true,
        ..Options::default()
    };
    for argument in arguments.split("--").skip(1).map(str::trim) {
        match argument.split_once(' ').unwrap_or((argument, "")) {
            ("model", "automatic") => options.model = models::AUTOMATIC,
            ("model", name) => options.model = name.parse().unwrap(),
            ("answers", name) => options.model = options.model.with_answers(name.parse().unwrap()),
            ("level", name) => options.set_level(name.parse().unwrap()),
            ("initial", json) => options.initial = json.parse().unwrap(),
            ("total", total) => options.bank.total = total.parse().ok(),
            ("accounts", names) => {
                options.bank.accounts = Some(names.split(',').map(String::from).collect());
            }
            ("negative-balances", _) => options.bank.negative_balances = true,
            ("failed-cas-differs", _) => options.failed_cas_differs = true,
            ("sequential-keys", _) => options.transactions.assume.sequential_keys = true,
            ("quiet", _) => options.explain = false,
            _ => panic!("unknown option {argument}"),
        }
    }
    options
}

fn holds(claim: &str, report: &Report) -> bool {
    let json = json!(report);
    match claim.split_once(' ').unwrap_or((claim, "")) {
        ("only", names) => report
            .anomalies
            .iter()
            .map(|it| &it.name)
            .eq(names.split_whitespace()),
        ("no", claim) => !holds(claim, report),
        (pointer, value) if pointer.starts_with('/') => {
            *json.pointer(pointer).unwrap_or(&Value::Null) == value.parse::<Value>().expect(claim)
        }
        _ => json.to_string().replace('\\', "").contains(claim),
    }
}

fn run(examples: &str) {
    let (mut current, mut failures) = (Options::default(), Vec::new());
    for line in examples
        .lines()
        .filter(|it| !it.is_empty() && !it.starts_with('#'))
    {
        if let Some(model) = line.strip_prefix('[').and_then(|it| it.strip_suffix(']')) {
            current = options(&format!("--model {model}"));
            continue;
        }
        let (calls, claims) = line.split_once(" => ").expect(line);
        let report = check(&history(calls), &current);
        let is_justified = match report.verdict {
            Verdict::Valid => report.violations().next().is_none(),
            Verdict::Unknown => report.reason.is_some() && report.counterexample.is_empty(),
            Verdict::Invalid => {
                let confirmed = report.details.confirmed_by_second_engine;
                report.explanation.is_empty() != current.explain
                    && confirmed != Some(false)
                    && report.violations().next() == report.anomalies.first()
            }
        };
        let mut claims = claims.split("; ");
        if !(is_justified
            && claims.next() == Some(report.verdict.name())
            && claims.all(|it| holds(it, &report)))
        {
            failures.push(format!("{line}\n{}", json!(report)));
        }
    }
    assert!(failures.is_empty(), "{}", failures.join("\n\n"));
}

#[test]
fn linearizable_objects() {
    run(include_str!("linearizable.txt"));
}

#[test]
fn one_pass_models() {
    run(include_str!("one_pass.txt"));
}

#[test]
fn verdicts_that_must_be_earned() {
    run(include_str!("evidence.txt"));
}

#[test]
fn transactions() {
    run(include_str!("transactions.txt"));
}

#[test]
fn recordings_that_are_easily_misread() {
    run(include_str!("misread.txt"));
}
