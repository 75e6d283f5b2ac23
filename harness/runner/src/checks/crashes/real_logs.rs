//! Tests verdicts and titles on the logs that real programs wrote, in `tests/fixtures/crashes/`.

use std::fs::read_to_string;
use std::process::Command;

use ordeal_store::verdict::TurnOutcome;
use proptest::prelude::*;

use super::*;

const FOLDER: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../tests/fixtures/crashes");

/// The name, the behaviour and the title of each case, and its file.
fn cases() -> Vec<[String; 4]> {
    let table = read_to_string(format!("{FOLDER}/cases.txt")).unwrap();
    let cases = table.lines().skip(1).map(|line| {
        let cells: Vec<&str> = line.split(" | ").collect();
        let file = format!("{FOLDER}/logs/{}.log", cells[0]);
        [cells[0], cells[2], cells[3], &file].map(str::to_owned)
    });
    cases.collect()
}

/// What a run would collect. A program whose exit code is 0 counts as still running.
fn evidence(file: &str) -> Evidence {
    let text = read_to_string(file).unwrap();
    let (code, log) = text.split_once('\n').unwrap();
    let code = code.parse().unwrap();
    let mut grep = Command::new("grep");
    let found = grep
        .args(["-bE", "-A60", "-e", &patterns(&[]).join("\n"), file])
        .output()
        .unwrap();
    let errors = LoggedError::parse(&String::from_utf8_lossy(&found.stdout), |_| Some(1));
    let exit = DaemonExit {
        node: "n1".into(),
        role: None,
        start: Some(1),
        time_ns: 0,
        code,
        log: log.into(),
        error: ServerError::of_exit(log, code),
    };
    Evidence {
        exits: Vec::from_iter((code != 0).then_some(exit)),
        errors: [("n1".into(), errors)].into(),
        ..Evidence::default()
    }
}

#[test]
fn each_log_has_its_verdict_and_one_finding_with_its_title() {
    let mut full = [FaultRecord::example(
        "full-disk: {}",
        &["n1"],
        0..1,
        TurnOutcome::Effective,
    )];
    excuses::settle(&mut full, &[]);
    let mut wrong = Vec::new();
    for [name, behaviour, title, file] in cases() {
        let seen = evidence(&file);
        let report = judge(Tolerance::None, &seen, &[]).report;
        let found = match (report.verdict, judge(Tolerance::None, &seen, &full).verdict) {
            (Verdict::Invalid, Verdict::Invalid) => "segfault",
            (Verdict::Invalid, Verdict::Valid) => "panic",
            (Verdict::Unknown, Verdict::Valid) => "exit",
            _ => "other",
        };
        let incidents = Incident::all(&report)
            .into_iter()
            .chain(Incident::undecided(&report));
        let titles: Vec<String> = incidents.filter_map(|it| it.error).collect();
        if found != behaviour || titles != [title] {
            wrong.push(format!("{name}: {found} {titles:?}"));
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(2))]

    #[test]
    fn no_earlier_error_takes_the_title(error in "ERROR( [a-z]{3,9}){1,5}", cut: prop::sample::Index) {
        for [name, .., file] in cases() {
            let text = read_to_string(file).unwrap();
            let (code, log) = text.split_once('\n').unwrap();
            let title = |log: &str| ServerError::of_exit(log, code.parse().unwrap()).map(|it| it.title);
            prop_assert_eq!(title(&format!("{error}\n{log}")), title(log), "{}", name);
            let torn = title(&log[..cut.index(log.len())]);
            prop_assert!(torn.is_none_or(|it| !it.contains('\n')));
        }
    }
}
