//! Holds the table of faults and behaviours in `docs/verdicts.md` against the checks.

use std::collections::BTreeSet;

use ordeal_checker::Verdict;
use ordeal_nemesis::Fault;
use ordeal_playbook::Tolerance;
use ordeal_store::verdict::{BY_HAND, DaemonExit, FaultRecord, TurnOutcome, excuses};

use super::{crashes, recovery, stalls};

const SECOND_NS: u64 = 1_000_000_000;

/// Each fault lasts from 10 s to 30 s. These seconds are during it, and later.
const MOMENTS: [u64; 2] = [15, 60];

/// The least that a fault needs, beside what its cell in the table shows.
fn complete(fault: &str) -> String {
    let options = match fault {
        "restart" | "slow" | "busy" | "power-cut" | "reboot" | "full-disk" => "{}",
        "upgrade" => "{with: {}}",
        "loss" | "duplicate" | "corrupt" => "{share: 5%}",
        "delay" | "clock" => "{by: 1s}",
        "reorder" => "{share: 5%, by: 1s}",
        "rate" => "{kbit: 8}",
        "message" => "{do: drop}",
        "client" => "cut",
        "ballast" => "{bytes: 1, rate: 1/s}",
        "memory" => "{size_mb: 1}",
        "damage" => "{files: /x}",
        "command" | "manual" => "x",
        _ if Fault::KINDS.contains(&fault) => "one",
        _ => return fault.replace("command: {", "command: {name: x, "),
    };
    format!("{fault}: {options}")
}

/// The cells of a row after its first, for a node and a turn on n1.
fn cells(fault: &str, outcome: TurnOutcome, node: &str) -> Vec<String> {
    let mut faults = [FaultRecord::example(
        &complete(fault),
        &["n1"],
        10..30,
        outcome,
    )];
    faults[0].last_starts.insert("n1".into(), 1);
    excuses::settle(&mut faults, &[]);
    let of_outage = |from: u64| {
        let seconds = "+".repeat(from as usize) + &"-".repeat(10) + "+";
        stalls::tests::verdict_between_faults(&seconds, &faults, &[])
    };
    let of_exit = |code: u8, second: u64| {
        let (node, log) = (node.to_owned(), String::new());
        let exits = vec![DaemonExit {
            node,
            role: None,
            start: Some(1),
            error: None,
            time_ns: second * SECOND_NS,
            code,
            log,
        }];
        let seen = crashes::Evidence {
            exits,
            ..crashes::Evidence::default()
        };
        crashes::judge(Tolerance::None, &seen, &faults).verdict
    };
    let down = recovery::Observed {
        members: vec!["n1".into(), "n2".into()],
        problems: vec![recovery::Problem {
            node: Some(node.into()),
            ..recovery::Problem::default()
        }],
        ended_ns: 90 * SECOND_NS,
        ..recovery::Observed::default()
    };
    let cell = |[during, later]: [Verdict; 2]| {
        if during == later {
            during.name().to_owned()
        } else {
            format!("{}, then {}", during.name(), later.name())
        }
    };
    let mut cells = vec![cell(MOMENTS.map(of_outage))];
    cells.extend([1, 134, 139].map(|code| cell(MOMENTS.map(|second| of_exit(code, second)))));
    let stays_down = recovery::judge(
        Tolerance::None,
        &down,
        &crashes::Evidence::default(),
        &faults,
    );
    cells.push(stays_down.verdict.name().to_owned());
    cells
}

#[test]
fn each_fault_and_outcome_excuses_what_the_manual_says() {
    let page = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/verdicts.md");
    let page = std::fs::read_to_string(page).unwrap();
    let (_, table) = page.split_once("<!-- excuses").unwrap();
    let lines = table
        .lines()
        .skip_while(|it| !it.starts_with('|'))
        .take_while(|it| it.starts_with('|'));
    let mut rows = lines.skip(2).map(|line| {
        line.trim_matches('|')
            .split('|')
            .map(str::trim)
            .collect::<Vec<_>>()
    });
    let unexcused = rows.next().unwrap();
    assert_eq!(unexcused[0], "no fault");
    let mut kinds = BTreeSet::new();
    for row in rows {
        for fault in row[0].split('`').skip(1).step_by(2) {
            kinds.extend(fault.split(':').next());
            assert_eq!(
                cells(fault, TurnOutcome::Effective, "n1"),
                row[1..],
                "{fault}"
            );
            for outcome in [TurnOutcome::Skipped, TurnOutcome::Idle] {
                assert_eq!(
                    cells(fault, outcome, "n1"),
                    unexcused[1..],
                    "{fault} {outcome:?}"
                );
            }
            for outcome in [TurnOutcome::Uncertain, TurnOutcome::Missed] {
                let words =
                    |cell: &str| cell.split(", then ").map(str::to_owned).collect::<Vec<_>>();
                let cells = cells(fault, outcome, "n1");
                assert!(
                    !cells
                        .iter()
                        .flat_map(|it| words(it))
                        .any(|it| it == "valid"),
                    "{fault} {outcome:?}: {cells:?}"
                );
            }
            if !["manual", BY_HAND].contains(&fault) {
                let others = cells(fault, TurnOutcome::Effective, "n2");
                assert_eq!(others[1..], unexcused[2..], "{fault} on another node");
            }
        }
    }
    assert_eq!(
        kinds,
        Fault::KINDS.iter().copied().chain([BY_HAND]).collect()
    );
}

#[test]
fn a_stop_that_failed_halfway_casts_doubt_on_a_node_that_stays_down() {
    let recovery = |fault| cells(fault, TurnOutcome::Uncertain, "n1").pop().unwrap();
    assert_eq!(
        ["stop", "restart", "partition"].map(recovery),
        ["unknown", "unknown", "invalid"]
    );
}
