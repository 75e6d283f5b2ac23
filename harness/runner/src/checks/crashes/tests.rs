//! Which exits and log lines are crashes. The table in `docs/verdicts.md` covers single faults.

use ordeal_store::verdict::Results;
use ordeal_store::verdict::TurnOutcome::{Effective, Uncertain};
use ordeal_store::verdict::failure::Failure;

use super::*;

const SECOND_NS: u64 = 1_000_000_000;
const ABORTED: u8 = 134;

fn exit(code: u8, second: u64, log: &str) -> DaemonExit {
    DaemonExit {
        error: ServerError::of_exit(log, code),
        role: None,
        start: None,
        node: "n2".into(),
        time_ns: second * SECOND_NS,
        code,
        log: log.into(),
    }
}

/// A turn that lasts one second.
fn turn(fault: &str, targets: &[&str], second: u64) -> FaultRecord {
    FaultRecord::example(fault, targets, second..second + 1, Effective)
}

fn judged(seen: &Evidence, faults: &[FaultRecord], departed: &[String]) -> Property {
    let mut faults = faults.to_vec();
    excuses::settle(&mut faults, departed);
    judge(Tolerance::None, seen, &faults)
}

fn evidence(exits: &[DaemonExit], errors: &[&str]) -> Evidence {
    let lines = errors
        .iter()
        .map(|line| LoggedError {
            text: (*line).to_owned(),
            start: None,
            latest_start: None,
        })
        .collect();
    Evidence {
        exits: exits.to_vec(),
        errors: BTreeMap::from([("n2".to_owned(), lines)]),
        ..Evidence::default()
    }
}

fn verdict(exits: &[DaemonExit], errors: &[&str], faults: &[FaultRecord]) -> Verdict {
    judged(&evidence(exits, errors), faults, &[]).verdict
}

fn of_abort(second: u64, faults: &[FaultRecord]) -> Verdict {
    verdict(&[exit(ABORTED, second, "")], &[], faults)
}

#[test]
fn a_node_is_only_excused_while_it_is_removed() {
    let faults = [
        turn("membership: replace", &["n2", "n4"], 10),
        turn("membership: replace", &["n1", "n2"], 30),
        turn("membership: remove", &["n2"], 50),
    ];
    let verdicts = [5, 20, 40, 60].map(|second| of_abort(second, &faults));
    assert_eq!(
        verdicts,
        [
            Verdict::Invalid,
            Verdict::Valid,
            Verdict::Invalid,
            Verdict::Valid
        ]
    );
}

#[test]
fn a_crash_of_a_joining_node_is_not_excused_by_its_removal() {
    for [removal, addition] in [
        [Effective; 2],
        [Effective, Uncertain],
        [Uncertain, Effective],
    ] {
        let faults = [
            FaultRecord::example("membership: add", &["n2"], 30..40, addition),
            FaultRecord::example("membership: remove", &["n2"], 10..11, removal),
        ];
        assert_eq!(of_abort(20, &faults), Verdict::Valid);
        for second in [31, 42, 90] {
            assert_eq!(
                of_abort(second, &faults),
                Verdict::Invalid,
                "{second} {faults:?}"
            );
        }
        // As in Go, only the log tells this panic from an exit.
        let of_panic = |second| verdict(&[exit(2, second, "panic: x")], &["panic: x"], &faults);
        assert_eq!([20, 31].map(of_panic), [Verdict::Valid, Verdict::Invalid]);
    }
}

#[test]
fn each_different_error_is_one_incident() {
    let errors = [
        "panic: page 7 is torn",
        "panic: page 9 is torn",
        "panic: no leader",
    ];
    let exits = [
        exit(ABORTED, 1, errors[0]),
        exit(2, 2, errors[1]),
        exit(139, 3, ""),
    ];
    let report = judged(&evidence(&exits, &errors), &[], &[]).report;
    let titles: Vec<_> = Incident::all(&report)
        .into_iter()
        .filter_map(|it| it.error)
        .collect();
    assert_eq!(titles, ["page N is torn", "killed by SIGSEGV", "no leader"]);
}

#[test]
fn a_removal_that_seemed_to_fail_only_excuses_a_node_that_did_leave() {
    let faults = [FaultRecord::example(
        "membership: remove",
        &["n2"],
        1..2,
        Uncertain,
    )];
    let seen = evidence(&[exit(0, 20, "")], &[]);
    assert_eq!(judged(&seen, &faults, &[]).verdict, Verdict::Unknown);
    assert_eq!(
        judged(&seen, &faults, &["n3".into()]).verdict,
        Verdict::Unknown
    );
    assert_eq!(
        judged(&seen, &faults, &["n2".into()]).verdict,
        Verdict::Valid
    );
}

#[test]
fn a_slow_disk_casts_no_doubt_on_a_panic_during_recovery() {
    let faults = [
        FaultRecord::example("disk: {slow: 1s}", &["n2"], 0..60, Effective),
        turn("kill: one", &["n2"], 20),
        turn("kill: one", &["n1"], 40),
    ];
    let verdicts = [10, 22, 42].map(|second| of_abort(second, &faults));
    assert_eq!(
        verdicts,
        [Verdict::Unknown, Verdict::Invalid, Verdict::Unknown]
    );
}

#[test]
fn a_lying_disk_only_destroys_data_with_a_power_cut_of_its_node() {
    let faults = [
        turn("disk: {lie: true}", &["n2"], 1),
        turn("power-cut: {}", &["n1"], 20),
        turn("power-cut: {}", &["n2"], 40),
    ];
    assert_eq!(of_abort(30, &faults), Verdict::Invalid);
    assert_eq!(of_abort(90, &faults), Verdict::Valid);
}

#[test]
fn a_logged_error_is_only_excused_by_a_fault_of_its_time() {
    let faults = [
        turn("membership: remove", &["n2"], 120),
        turn("membership: add", &["n2"], 240),
    ];
    let mut seen = evidence(&[], &["panic: x"]);
    for (first_seen, expected) in [
        (60, Verdict::Invalid),
        (180, Verdict::Valid),
        (300, Verdict::Unknown),
        (420, Verdict::Invalid),
    ] {
        let searches = [60_u64, 180, 300].map(|second| LogSearch {
            start_ns: second * SECOND_NS,
            end_ns: second * SECOND_NS + 1,
            counts: BTreeMap::from([("n2".to_owned(), usize::from(second >= first_seen))]),
        });
        seen.searches = searches.into();
        assert_eq!(
            judged(&seen, &faults, &[]).verdict,
            expected,
            "{first_seen}"
        );
    }
}

#[test]
fn only_an_error_in_the_program_is_a_violation() {
    let panic = "thread 'main' panicked at src/main.rs:1:2:";
    assert_eq!(verdict(&[], &[], &[]), Verdict::Valid);
    assert_eq!(
        verdict(&[exit(101, 1, panic)], &[panic], &[]),
        Verdict::Invalid
    );
    assert_eq!(verdict(&[], &[panic], &[]), Verdict::Invalid);
    for unclear in [
        exit(1, 1, "address in use"),
        exit(137, 1, ""),
        exit(0, 1, ""),
    ] {
        assert_eq!(verdict(&[unclear], &[], &[]), Verdict::Unknown);
    }
}

#[test]
fn a_host_without_memory_or_disk_space_is_not_the_systems_fault() {
    let full = "panic: write: No space left on device";
    assert_eq!(verdict(&[exit(2, 1, full)], &[full], &[]), Verdict::Unknown);
    let aborted = exit(ABORTED, 1, "memory allocation of 64 bytes failed");
    assert_eq!(verdict(&[aborted], &[], &[]), Verdict::Unknown);
}

#[test]
fn a_full_disk_excuses_a_panic_but_not_a_null_pointer() {
    let faults = [turn("full-disk: {}", &["n2"], 1)];
    let full = "panic: write: no space left on device";
    let null = "panic: runtime error: invalid memory address or nil pointer dereference";
    assert_eq!(
        verdict(&[exit(2, 1, full)], &[full], &faults),
        Verdict::Valid
    );
    assert_eq!(
        verdict(&[exit(2, 1, full)], &[null], &faults),
        Verdict::Invalid
    );
    assert_eq!(
        verdict(&[exit(139, 1, full)], &[], &faults),
        Verdict::Invalid
    );
}

#[test]
fn a_child_process_that_the_kernel_killed_leaves_the_verdict_open() {
    let line = "Out of memory: Killed process 123 (postgres)".to_owned();
    let mut seen = Evidence::default();
    seen.memory_kills
        .insert("n2".into(), vec![(30 * SECOND_NS, line)]);
    let after = |second| judged(&seen, &[turn("memory: {size_mb: 1}", &["n2"], second)], &[]);
    assert_eq!(after(1).verdict, Verdict::Unknown);
    assert!(after(1).reason.contains("killed a process"));
    assert_eq!(after(30).verdict, Verdict::Valid);
}

#[test]
fn an_excused_exit_is_not_cited_as_the_crash() {
    let faults = [
        turn("membership: remove", &["n2"], 10),
        turn("membership: add", &["n2"], 30),
    ];
    let exits = [20, 40].map(|second| exit(ABORTED, second, ""));
    let property = judged(&evidence(&exits, &[]), &faults, &[]);
    assert_eq!(property.cited_exit(&exits), Some(&exits[1]));
}

/// Adds the panic of a process, with or without its exit.
fn add_panic(seen: &mut Evidence, start: u64, exit_second: Option<u64>, text: &str) {
    let start = Some(start);
    seen.exits.extend(exit_second.map(|second| DaemonExit {
        start,
        ..exit(2, second, text)
    }));
    let text = text.to_owned();
    seen.errors
        .entry("n2".into())
        .or_default()
        .push(LoggedError {
            text,
            start,
            latest_start: None,
        });
}

/// A disk error that the first process of n2 has met.
fn disk_error() -> [FaultRecord; 1] {
    let mut fault = turn("disk: {fail: write}", &["n2"], 1);
    fault.last_starts.insert("n2".into(), 1);
    [fault]
}

#[test]
fn a_disk_error_only_excuses_the_process_that_met_it() {
    let gap = "panic: the log has a gap";
    let failed = "panic: sync: input/output error";
    for (start, second, text, expected) in [
        (1, Some(3), gap, Verdict::Valid),
        (1, Some(60), gap, Verdict::Unknown),
        (1, Some(60), failed, Verdict::Valid),
        (1, Some(0), gap, Verdict::Invalid),
        (2, Some(1), gap, Verdict::Invalid),
        (2, Some(3), gap, Verdict::Invalid),
        (2, None, gap, Verdict::Invalid),
        (2, Some(3), failed, Verdict::Unknown),
    ] {
        let mut seen = Evidence::default();
        add_panic(&mut seen, start, second, text);
        let verdict = judged(&seen, &disk_error(), &[]).verdict;
        assert_eq!(verdict, expected, "{start} {second:?} {text}");
    }
}

#[test]
fn a_late_line_in_a_servers_own_log_is_excused_if_it_names_the_error_and_no_process_has_started_since()
 {
    let full = "PANIC:  could not write to log segment: No space left on device";
    let other = "PANIC:  the log has a gap";
    for (latest_start, text, expected) in [
        (1, full, Verdict::Valid),
        (2, full, Verdict::Unknown),
        (1, other, Verdict::Unknown),
    ] {
        let mut seen = evidence(&[], &[text]);
        seen.errors.get_mut("n2").unwrap()[0].latest_start = Some(latest_start);
        let minute_ns = 60 * SECOND_NS;
        seen.searches.push(LogSearch {
            start_ns: minute_ns,
            end_ns: minute_ns,
            counts: BTreeMap::new(),
        });
        let verdict = judged(&seen, &disk_error(), &[]).verdict;
        assert_eq!(verdict, expected, "{latest_start} {text}");
    }
}

#[test]
fn an_excused_panic_does_not_cover_that_of_the_next_process() {
    for first in ["panic: no space left on device", "panic: torn"] {
        let mut seen = Evidence::default();
        add_panic(&mut seen, 1, Some(1), first);
        add_panic(&mut seen, 2, Some(3), "panic: torn");
        assert_eq!(judged(&seen, &disk_error(), &[]).verdict, Verdict::Invalid);
    }
}

#[test]
fn a_hint_of_a_crash_is_neither_valid_nor_invalid() {
    let searched = regex_lite::Regex::new(&patterns(&[]).join("|")).unwrap();
    for hint in [
        "worker 7 exited on signal 11",
        "exited: db (terminated by SIGSEGV)",
    ] {
        assert!(searched.is_match(hint));
        let mut seen = evidence(&[], &[hint]);
        assert_eq!(judged(&seen, &[], &[]).verdict, Verdict::Unknown);
        seen.crash_log.push("exited".into());
        assert_eq!(judged(&seen, &[], &[]).verdict, Verdict::Invalid);
    }
    for harmless in [
        "installed a handler for SIGSEGV",
        "received signal 15",
        "WARNING: ThreadSanitizer: memory layout is incompatible",
    ] {
        assert!(!searched.is_match(harmless), "{harmless}");
    }
}

#[test]
fn an_unexplained_exit_is_an_undecided_failure_that_repeats_no_violation() {
    let results = |property| Results::unfinished(false).with_properties(vec![property]);
    let [exited, aborted] =
        [1, ABORTED].map(|code| evidence(&[exit(code, 1, "FATAL crc mismatch")], &[]));
    let [unknown, invalid] = [&exited, &aborted].map(|seen| results(judged(seen, &[], &[])));
    let [failure] = &Failure::undecided(&unknown)[..] else {
        panic!()
    };
    assert_eq!(failure.to_string(), "exits: crc mismatch");
    assert!(failure.is_in(&unknown) && failure.is_in(&invalid));
    assert!(Failure::of(&unknown).is_none() && !Failure::of(&invalid).unwrap().is_in(&unknown));
    for explained in [
        judged(&exited, &disk_error(), &[]),
        judge(Tolerance::Allowed, &exited, &[]),
    ] {
        assert!(Failure::undecided(&results(explained)).is_empty());
    }
}

#[test]
fn a_failure_with_a_former_title_is_repeated_in_any_function() {
    let [apply, load] = ["apply", "load"].map(|function| {
        let mut seen = Evidence::default();
        add_panic(
            &mut seen,
            1,
            Some(1),
            &format!("panic: torn\nmain.{function}()\n\tdb.go:7"),
        );
        Results::unfinished(false).with_properties(vec![judged(&seen, &[], &[])])
    });
    let stored = serde_json::json!({"property": "crashes", "broken": [], "behaviour": "crashes", "error": "torn"});
    let stored: Failure = serde_json::from_value(stored).unwrap();
    assert!(stored.is_in(&apply) && stored.is_in(&load));
    assert!(!Failure::of(&apply).unwrap().is_in(&load));
}
