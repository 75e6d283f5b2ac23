use super::known::{Fix, Timestamp};
use super::*;

fn time(day: u8) -> String {
    format!("2026-03-{day:02}T10:00:00Z")
}

/// A crash with an error, or else a lost write.
fn seen(day: u8, error: Option<&str>, faults: &[&str]) -> Occurrence {
    let failure = match error {
        Some(error) => {
            json!({"property": "crashes", "broken": [], "behaviour": "crashes", "error": error})
        }
        None => json!({"property": "set", "broken": [], "anomaly": "lost"}),
    };
    let failure: Failure = serde_json::from_value(failure).unwrap();
    Occurrence {
        title: failure.title(None),
        naming: Arc::default(),
        run: format!("day-{day}"),
        started: time(day),
        build: format!("1.{day}"),
        faults: faults.iter().map(ToString::to_string).collect(),
        circumstances: String::new(),
        reason: String::new(),
        failure,
        system: "db".into(),
        parameters: Arc::default(),
        ops: 0,
        has_recipe: false,
        folder: format!("day-{day}"),
        origin: None,
        later: Vec::new(),
    }
}

#[test]
fn runs_with_one_error_are_one_finding_with_the_smallest_as_its_example() {
    let all = [
        seen(3, Some("torn page"), &["pause", "kill"]),
        seen(1, Some("torn page"), &["kill", "kill"]),
        seen(2, Some("torn page"), &["kill"]),
        seen(2, Some("no leader"), &["kill"]),
    ];
    let [torn, other] = &group(&all, &Known::default())[..] else {
        panic!()
    };
    assert_eq!(
        [&torn.title, &other.title],
        ["crashes: torn page", "crashes: no leader"]
    );
    assert_eq!(
        [&torn.first.build, &torn.example.build, &torn.last.build],
        ["1.1", "1.2", "1.3"]
    );
    assert!(torn.only_with.is_empty());
    assert_eq!(other.only_with, std::slice::from_ref(&torn.id));
    // Teams keep IDs in their repositories.
    assert_eq!(torn.id, "F1e95521e");
}

#[test]
fn a_finding_is_new_then_known_then_fixed_then_back() {
    let (all, mut known) = (
        [1, 3].map(|day| seen(day, Some("torn page"), &[])),
        Known::default(),
    );
    let finding = group(&all[..1], &known).remove(0);
    assert_eq!(finding.state, State::New);
    finding.note_in(&mut known);
    assert_eq!(group(&all, &known)[0].state, State::Known);
    let (build, at) = ("1.2".into(), Timestamp::try_from(time(2)).unwrap());
    finding.note_in(&mut known).fixed = Some(Fix { build, at });
    assert_eq!(group(&all[..1], &known)[0].state, State::Fixed);
    let back = group(&all, &known).remove(0);
    assert_eq!((back.state, &*back.example.run), (State::Back, "day-3"));
    assert_eq!(back.fixed_in.as_deref(), Some("1.2"));
}

#[test]
fn a_known_anomaly_or_signal_is_new_after_other_faults() {
    for (error, expected) in [
        (None, State::New),
        (Some("killed by SIGSEGV"), State::New),
        (Some("torn page"), State::Known),
    ] {
        let all = [
            seen(1, error, &["power-cut"]),
            seen(2, error, &["pause", "power-cut"]),
            seen(3, error, &["partition"]),
        ];
        let mut known = Known::default();
        group(&all[..1], &known)[0].note_in(&mut known);
        assert_eq!(group(&all[..2], &known)[0].state, State::Known);
        assert_eq!(group(&all, &known)[0].state, expected);
    }
}

#[test]
fn an_anomaly_is_one_finding_for_each_smallest_set_of_faults_on_a_build() {
    let on = |build: &str, day, faults: &[&str]| Occurrence {
        build: build.into(),
        ..seen(day, None, faults)
    };
    let all = [
        on("1", 1, &["pause", "power-cut"]),
        on("1", 2, &["damage", "stop"]),
        on("1", 3, &["power-cut", "power-cut"]),
        on("2", 4, &["power-cut"]),
        on("3", 5, &["power-cut", "disk"]),
    ];
    let findings = group(&all, &Known::default());
    let shown = findings.iter().map(|it| (&*it.title, it.runs.len()));
    assert_eq!(
        shown.collect::<Vec<_>>(),
        [
            ("lost in set, after power-cut", 3),
            ("lost in set, after disk, power-cut", 1),
            ("lost in set, after damage, stop", 1),
        ]
    );
    let before_shrinking = group(&all[..1], &Known::default()).remove(0);
    assert!(findings[0].former_ids.contains(&before_shrinking.id));
}

#[test]
fn one_symptom_has_one_heading_until_both_findings_are_shrunk() {
    for (recipes, is_together) in [
        ([false, false], true),
        ([true, false], true),
        ([true, true], false),
    ] {
        let mut all = [seen(1, None, &["kill"]), seen(2, None, &["pause"])];
        for (occurrence, has_recipe) in all.iter_mut().zip(recipes) {
            occurrence.has_recipe = has_recipe;
        }
        let findings = group(&all, &Known::default());
        assert_eq!(
            findings[1].listed_with.is_some(),
            is_together,
            "{recipes:?}"
        );
    }
}

#[test]
fn stale_reads_join_a_graver_violation_with_their_faults_but_never_hide_it() {
    let register = |day, broken: &[&str], faults: &[&str]| Occurrence {
        build: "1".into(),
        failure: serde_json::from_value(json!({"property": "register", "broken": broken})).unwrap(),
        ..seen(day, None, faults)
    };
    let all = [
        register(1, &[], &["power-cut"]),
        register(2, &["causal"], &["power-cut"]),
        register(3, &[], &["partition"]),
    ];
    let runs = |known: &Known| -> Vec<_> {
        let findings = group(&all, known).into_iter();
        findings.map(|it| (it.state, it.runs.join(" "))).collect()
    };
    let (new, listed) = (
        |runs: &str| (State::New, runs.to_owned()),
        |runs: &str| (State::Known, runs.to_owned()),
    );
    assert_eq!(runs(&Known::default()), [new("day-1 day-2"), new("day-3")]);
    for (run, expected) in [
        (0, vec![new("day-3"), new("day-2"), listed("day-1")]),
        (1, vec![new("day-3"), listed("day-1 day-2")]),
    ] {
        let mut known = Known::default();
        group([&all[run]], &known)[0].note_in(&mut known);
        assert_eq!(runs(&known), expected);
    }
}

#[test]
fn the_list_keeps_its_comments_and_shows_a_mistake_at_its_line() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("known.yaml");
    let read = |more: &str| {
        let text = format!("# ours\nfindings:\n- id: F0123abcd\n  title: 'page #7' # rare\n{more}");
        std::fs::write(&file, text).unwrap();
        Known::read(&file)
    };
    read("").unwrap().write(&file).unwrap();
    let text = std::fs::read_to_string(&file).unwrap();
    assert!(
        text.starts_with("# ours\n# rare\nformat: 1\n") && text.contains("page #7"),
        "{text}"
    );
    for mistake in [
        "- id: F0123abcd",
        "- id: torn",
        "  link: javascript:x",
        "  lnik: x",
        "  fixed: {build: a, at: soon}",
        "format: 2",
    ] {
        let error = read(mistake).unwrap_err().to_string();
        assert!(error.contains("known.yaml:5:"), "{error}");
    }
}

/// A crash whose failure has one more field.
fn seen_with(day: u8, error: &str, field: &str, value: serde_json::Value) -> Occurrence {
    let plain = seen(day, Some(error), &[]);
    let mut failure = json!(plain.failure);
    failure[field] = value;
    let failure = serde_json::from_value(failure).unwrap();
    Occurrence { failure, ..plain }
}

#[test]
fn an_entry_covers_one_function_and_one_of_an_earlier_release_covers_all() {
    let all = ["torn page in apply", "torn page in load"]
        .map(|error| seen_with(1, error, "former_errors", json!(["torn page"])));
    let states = |known: &Known| {
        group(&all, known)
            .iter()
            .map(|it| it.state)
            .collect::<Vec<_>>()
    };
    let mut known = Known::default();
    let first = group(&all, &known).remove(0);
    assert!(first.former_ids.contains("F1e95521e"));
    first.note_in(&mut known);
    assert_eq!(states(&known), [State::New, State::Known]);
    known.entry_or_new("F1e95521e");
    assert_eq!(states(&known), [State::Known; 2]);
}

#[test]
fn a_finding_is_unknown_until_one_of_its_runs_is_invalid() {
    let all = [
        seen_with(1, "torn page", "is_undecided", json!(true)),
        seen(2, Some("torn page"), &["kill"]),
    ];
    let [before, after] = [1, 2].map(|runs| group(&all[..runs], &Known::default()).remove(0));
    assert_eq!(
        [before.verdict, after.verdict],
        [Verdict::Unknown, Verdict::Invalid]
    );
    assert_eq!(before.id, after.id);
}

#[test]
fn a_known_finding_does_not_cover_the_return_of_a_fixed_one() {
    let mut known = Known::default();
    group(&[seen(1, None, &["kill"])], &known)[0].note_in(&mut known);
    let (build, at) = ("1.2".into(), Timestamp::try_from(time(2)).unwrap());
    group(&[seen(1, None, &["power-cut"])], &known)[0]
        .note_in(&mut known)
        .fixed = Some(Fix { build, at });
    let state = |day, faults: &[&str]| group(&[seen(day, None, faults)], &known)[0].state;
    assert_eq!(state(3, &["kill", "power-cut"]), State::Back);
    assert_eq!(
        [state(1, &["kill", "power-cut"]), state(3, &["kill"])],
        [State::Known; 2]
    );
}

#[test]
fn the_next_anomaly_of_a_history_counts_once_the_first_is_known() {
    let failure = json!({"property": "set", "broken": [], "anomaly": "unexpected"});
    let second = Occurrence {
        failure: serde_json::from_value(failure).unwrap(),
        ..seen(1, None, &[])
    };
    let (all, mut known) = (
        [Occurrence {
            later: vec![second],
            ..seen(1, None, &[])
        }],
        Known::default(),
    );
    for expected in [
        &[State::New][..],
        &[State::New, State::Known],
        &[State::Known; 2],
    ] {
        let findings = group(&all, &known);
        assert_eq!(
            findings.iter().map(|it| it.state).collect::<Vec<_>>(),
            expected
        );
        findings[0].note_in(&mut known);
    }
}

#[test]
fn a_retest_belongs_to_its_finding_whatever_else_came_before_the_violation() {
    let mut all = [
        seen(1, None, &["power-cut"]),
        seen(2, None, &["power-cut", "kill"]),
    ];
    assert_eq!(group(&all, &Known::default()).len(), 2);
    all[1].origin = Some("day-1".into());
    assert_eq!(group(&all, &Known::default())[0].runs, ["day-1", "day-2"]);
}

#[test]
fn a_finding_is_named_after_most_of_its_runs_and_not_after_a_shrunk_one() {
    let named = |day, title: &str, is_shrunk: bool| Occurrence {
        title: title.into(),
        has_recipe: is_shrunk,
        origin: is_shrunk.then(|| "day-1".into()),
        ..seen(day, None, &[])
    };
    let all = [
        named(1, "stale", false),
        named(2, "lost", false),
        named(3, "stale", false),
        named(4, "lost", true),
        named(5, "lost", true),
    ];
    let finding = group(&all, &Known::default()).remove(0);
    assert_eq!(finding.title, "stale, without faults");
    assert_eq!(finding.example.run, "day-5");
}

/// A lost write of a workload. Only partitions are aimed at the leader.
fn lost_in(workload: &str, day: u8, faults: &[&str]) -> Occurrence {
    let failure = json!({"property": workload, "broken": [], "anomaly": "lost"});
    let beside_leader = faults.iter().filter(|it| **it != "partition");
    Occurrence {
        build: "1".into(),
        failure: serde_json::from_value(failure).unwrap(),
        naming: Arc::new(Naming {
            anomaly: Some("lost write".into()),
            workload: Some(workload.into()),
            beside_leader: beside_leader.map(ToString::to_string).collect(),
            ..Naming::default()
        }),
        ..seen(day, None, faults)
    }
}

#[test]
fn a_failure_without_faults_is_listed_first_and_findings_of_the_same_runs_together() {
    let mut crash = seen(5, Some("page N of PATH is torn"), &["kill"]);
    crash.naming = Arc::new(Naming {
        log: "panic: page 7 of /db/a is torn".into(),
        ..Naming::default()
    });
    let mut all = vec![
        crash,
        lost_in("queue", 1, &[]),
        lost_in("bank", 9, &["partition"]),
    ];
    all.extend([2, 3, 4, 6].map(|day| Occurrence {
        has_recipe: true,
        ..lost_in("queue", day, &["power-cut"])
    }));
    all.extend([2, 3, 7].map(|day| lost_in("set", day, &["power-cut"])));
    all.extend([3, 4].map(|day| lost_in("log", day, &["power-cut"])));
    let findings = group(&all, &Known::default());
    let shown = findings
        .iter()
        .map(|it| (&*it.headline, it.listed_with.as_ref()));
    assert_eq!(
        shown.collect::<Vec<_>>(),
        [
            ("Lost write without faults", None),
            ("Lost write after the leader is cut off", None),
            ("Lost write after a power cut (set)", None),
            ("Lost write after a power cut (log)", Some(&findings[2].id)),
            ("Node crashes: page 7 of /db/a is torn", None),
        ]
    );
    assert_eq!(findings[0].example.run, "day-1");
    let workloads: Vec<_> = findings
        .iter()
        .flat_map(|it| &it.fails_without_faults)
        .collect();
    assert_eq!(workloads, ["queue"]);
}

#[test]
fn a_known_finding_covers_only_the_parameters_that_it_was_seen_with() {
    let under = |day, reads: &str, groups: u8| Occurrence {
        parameters: Arc::new(
            serde_json::from_value(json!({"reads": reads, "groups": groups})).unwrap(),
        ),
        ..seen(day, None, &["partition"])
    };
    let all = [
        under(1, "index", 1),
        under(2, "index", 3),
        under(3, "index", 9),
        under(4, "lease", 1),
    ];
    let states = |known: &Known| -> Vec<(State, usize)> {
        let findings = group(&all, known).into_iter();
        findings.map(|it| (it.state, it.runs.len())).collect()
    };

    let mut known = Known::default();
    group(&all[..2], &known)[0].note_in(&mut known);
    assert_eq!(states(&known), [(State::New, 1), (State::Known, 3)]);

    let other = group(&all, &known).swap_remove(0);
    assert!(other.headline.ends_with(", with reads=lease"), "{other:?}");
    other.note_in(&mut known);
    assert_eq!(states(&known), [(State::Known, 1), (State::Known, 3)]);
    assert_eq!(group(&all[3..], &known)[0].id, other.id);
}
