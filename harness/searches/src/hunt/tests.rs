//! The summary of a hunt, from stored runs.

use std::collections::BTreeSet;

use ordeal_checker::Verdict;
use ordeal_store::RunFolder;
use ordeal_store::exit::Exit;
use ordeal_store::verdict::failure::Failure;
use ordeal_store::verdict::{Incident, Property};
use serde_json::{Value, json};
use tempfile::TempDir;

use ordeal_store::verdict::Results;

use super::*;
use crate::shrink::RecipeRecord;

struct Hunted {
    store: TempDir,
    view: StoreView,
}

impl Hunted {
    /// Each word of a run is a property that has failed, `+NAME` for one with two anomalies, `!ERROR` for a crash, or `?ERROR` for an exit.
    fn new(runs: &[&str]) -> Hunted {
        let mut hunted = Hunted {
            store: tempfile::tempdir().unwrap(),
            view: StoreView::default(),
        };
        for words in runs {
            let name = hunted.add(words, None).name();
            hunted.view.searched.insert(name, Vec::new());
        }
        hunted
    }

    fn add(&self, words: &str, purpose: Option<String>) -> RunFolder {
        let fixture = "/../tests/fixtures/fa31b004/store/20261230T114910-valid/run.json";
        let mut record: Value =
            ordeal_store::read_json((env!("CARGO_MANIFEST_DIR").to_owned() + fixture).as_ref())
                .unwrap();
        record["purpose"] = purpose.into();
        let properties = words.split_whitespace().map(|word| {
            let (behaviour, verdict, note): (_, _, fn(_, &mut _)) = match &word[..1] {
                "!" => ("crashes", Verdict::Invalid, Incident::note_in),
                "?" => ("exits", Verdict::Unknown, Incident::note_undecided_in),
                "+" => {
                    let violation = |name| ordeal_store::verdict::Violation {
                        name,
                        description: "wrong".into(),
                        time_ns: 0,
                        nodes: Vec::new(),
                    };
                    let mut both =
                        Property::new(&word[1..], Verdict::Invalid, Some("wrong".into()));
                    both.report.anomalies =
                        Property::observed("", &["lost", "duplicate"].map(violation))
                            .report
                            .anomalies;
                    return both;
                }
                _ => return Property::new(word, Verdict::Invalid, Some("wrong".into())),
            };
            let mut crashes = Property::new("crashes", verdict, None);
            let incidents =
                json!([{"behaviour": behaviour, "error": word[1..], "explanation": []}]);
            note(
                serde_json::from_value(incidents).unwrap(),
                &mut crashes.report,
            );
            crashes
        });
        let folder = RunFolder::create(self.store.path(), "hunt").unwrap();
        folder.write_json("run.json", &record).unwrap();
        folder
            .write_json(
                "results.json",
                &Results::unfinished(false).with_properties(properties.collect()),
            )
            .unwrap();
        folder
    }

    fn summary(&mut self, patterns: &[&str]) -> Summary {
        let mut summary = Summary {
            faults: [("kill".into(), 1)].into(),
            ..Summary::default()
        };
        summary.place.store = self.store.path().into();
        let patterns: Vec<String> = patterns.iter().map(ToString::to_string).collect();
        summary
            .read(&mut self.view, &Known::default(), &patterns)
            .unwrap();
        summary
    }
}

#[track_caller]
fn assert_says(summary: &Summary, parts: &[&str]) {
    let text = summary.to_string();
    assert!(parts.iter().all(|it| text.contains(it)), "{text}");
}

#[test]
fn a_failure_that_never_comes_alone_is_a_symptom_unless_it_is_a_crash_or_its_cause_is_known() {
    for (runs, causes) in [
        (&["set log bank"][..], 1),
        (&["set log", "log"], 1),
        (&["set", "log"], 2),
        (&["set log", "set", "log"], 2),
        (&["set", "set !torn"], 2),
        (&["queue log", "queue"], 2),
    ] {
        let mut hunted = Hunted::new(runs);
        let all = hunted.summary(&["queue"]).findings;
        assert_eq!(
            all.iter().filter(|it| it.symptom_of.is_none()).count(),
            causes,
            "{runs:?}"
        );
        let (of_store, _) =
            ordeal_review::findings::of_store(hunted.store.path(), &Known::default()).unwrap();
        let own: BTreeSet<_> = all
            .into_iter()
            .map(|it| (it.id, it.title, it.seen))
            .collect();
        assert_eq!(
            own,
            of_store
                .into_iter()
                .map(|it| (it.id, it.title, it.runs.len()))
                .collect()
        );
    }
}

#[test]
fn an_exit_in_a_run_of_the_shrinking_is_listed_and_one_in_another_run_is_not() {
    let mut hunted = Hunted::new(&["?torn"]);
    let own = ordeal_store::list(hunted.store.path()).unwrap().remove(0);
    hunted.add("?unready", Some(crate::shrink::purpose(&own)));
    hunted.add("?unrelated", None);
    let summary = hunted.summary(&["torn"]);
    assert_says(
        &summary,
        &[
            "2 findings in 2 runs",
            "2 runs ended as unknown",
            "exits: torn (known)",
            "exits: unready\n",
        ],
    );
    assert_eq!(summary.exit(), Exit::Unknown);
}

#[test]
fn known_findings_are_neither_shrunk_nor_fail_a_hunt_and_an_idle_pattern_is_named() {
    for (runs, open, exit) in [
        (["!full", "!full"], 0, Exit::Valid),
        (["!full", "!torn"], 1, Exit::Invalid),
        (["!full", "?torn"], 1, Exit::Unknown),
    ] {
        let mut hunted = Hunted::new(&runs);
        let summary = hunted.summary(&["^crashes: full$", "tron"]);
        assert_eq!(
            (hunted.view.open(&summary.findings).len(), summary.exit()),
            (open, exit)
        );
        assert_eq!(summary.unmatched, ["tron"]);
        assert_says(&summary, &["no finding matches --known tron"]);
    }
}

#[test]
fn a_finding_names_its_faults_and_commands_for_its_store_and_cluster() {
    let mut summary = Hunted::new(&["!torn"]).summary(&[]);
    let shrunk = json!({"run": "small", "size": "", "failed": 0, "repeated": 0, "faults": vec!["kill: n1"; 8], "is_unfinished": true, "has_recipe": true});
    summary.findings[0].smallest = serde_json::from_value(shrunk).unwrap();
    summary.findings[0].id = "ID".into();
    summary.place = Place {
        selector: "vagrant".into(),
        store: "my runs".into(),
    };
    assert_says(
        &summary,
        &[
            "kill: n1\n              and 2 more",
            "ordeal run 'my runs/small/recipe.yaml'",
            "ordeal shrink ID --store 'my runs' --on vagrant",
            "ordeal report ID --store 'my runs' --upstream",
        ],
    );
}

#[test]
fn a_hunt_does_not_pass_unless_a_fault_had_an_effect() {
    let mut summary = Hunted::new(&[""]).summary(&[]);
    assert_eq!(summary.exit(), Exit::Valid);
    summary.faults = [("kill".into(), 0)].into();
    assert_eq!(summary.exit(), Exit::Unknown);
    assert_says(&summary, &["proves nothing"]);
}

#[test]
fn a_pattern_that_matches_the_first_anomaly_hides_no_later_one() {
    for one in ["^lost in", "^duplicate in"] {
        assert_eq!(
            Hunted::new(&["+queue"]).summary(&[one]).exit(),
            Exit::Invalid
        );
    }
    assert_eq!(
        Hunted::new(&["+queue"])
            .summary(&["^(lost|duplicate) in"])
            .exit(),
        Exit::Valid
    );
}

#[test]
fn a_recipe_of_another_command_is_listed_and_only_an_unfinished_one_is_shrunk_again() {
    for is_unfinished in [false, true] {
        let mut hunted = Hunted::new(&["!torn", "!full"]);
        let small = hunted.add("!torn", None);
        let failure = Failure::of(&small.read_json("results.json").unwrap());
        let shrunk = json!({"run": "", "size": "", "failed": 4, "repeated": 5, "is_unfinished": is_unfinished, "has_recipe": true});
        let record = json!({"failure": failure, "is_replay": false, "shrunk": shrunk});
        small.write_json(RecipeRecord::FILE, &record).unwrap();
        let summary = hunted.summary(&[]);
        assert_says(
            &summary,
            &["4 of 5 times", &format!("{}/recipe.yaml", small.name())],
        );
        assert_eq!(
            hunted.view.open(&summary.findings).len(),
            1 + usize::from(is_unfinished)
        );
    }
}

#[test]
fn a_damaged_record_of_a_recipe_hides_no_finding_and_is_not_repeated() {
    let mut hunted = Hunted::new(&["!torn"]);
    let run = ordeal_store::list(hunted.store.path()).unwrap().remove(0);
    run.write(RecipeRecord::FILE, "{").unwrap();
    assert_eq!(hunted.summary(&[]).exit(), Exit::Invalid);
    let error = crate::shrink::plan_to_repeat(&run)
        .err()
        .unwrap()
        .to_string();
    assert!(error.contains(RecipeRecord::FILE), "{error}");
}

#[test]
fn a_finding_is_called_fixed_unless_it_came_after_the_fix() {
    for (at, is_fixed) in [
        ("2100-01-01T00:00:00Z", true),
        ("2000-01-01T00:00:00Z", false),
    ] {
        let (mut hunted, mut known) = (Hunted::new(&["!torn"]), Known::default());
        let (all, _) = ordeal_review::findings::of_store(hunted.store.path(), &known).unwrap();
        all[0].note_in(&mut known).fixed =
            serde_json::from_value(json!({"build": "1.2", "at": at})).unwrap();
        let mut summary = hunted.summary(&[]);
        summary.read(&mut hunted.view, &known, &[]).unwrap();
        assert_eq!(summary.to_string().contains("fixed in:   1.2"), is_fixed);
    }
}

#[test]
fn a_long_list_of_faults_keeps_one_of_each_kind() {
    let mut summary = Hunted::new(&["!torn"]).summary(&[]);
    let mut kinds = ["kill"; 13];
    kinds[6] = "disk";
    let faults: Vec<String> = kinds
        .iter()
        .zip(1..)
        .map(|(kind, node)| format!("{kind}: n{node}"))
        .collect();
    let shrunk = json!({"run": "small", "size": "", "failed": 0, "repeated": 0, "faults": faults, "story": [faults[6], faults[9]]});
    summary.findings[0].smallest = serde_json::from_value(shrunk).unwrap();
    assert_says(
        &summary,
        &["disk: n7\n              kill: n10\n              and 11 more"],
    );
}

#[test]
fn a_workload_that_fails_without_faults_is_told_first_and_left_out_unless_that_is_known() {
    let stages = ["basics", "scene:election", "episodes"].map(String::from);
    for (known, is_left_out) in [(&[][..], true), (&["register"], false)] {
        let search =
            standard::search("raft-node", &[].into(), 1, &stages, &Place::default()).unwrap();
        let mut hunter = Hunter::new(Place::default(), search, Options::default());
        hunter.summary = Hunted::new(&["!torn", "register"]).summary(known);
        assert_eq!(hunter.summary.findings[0].failure.property(), "register");
        assert_says(&hunter.summary, &["check the client first"]);
        let mut kinds = BTreeSet::new();
        for (stage, name) in stages.iter().enumerate() {
            let Some(Work::Run(trial)) = hunter.next_work(stage).unwrap() else {
                panic!("{name} has no run");
            };
            let plan = trial.plan;
            assert!(plan.has_writers());
            let stored = ordeal_playbook::parse(plan.loaded.source).unwrap();
            kinds.extend(stored.playbook.workloads.iter().map(|it| it.kind.name()));
        }
        assert_eq!(kinds.contains("register"), !is_left_out);
        assert_eq!(
            hunter
                .summary
                .to_string()
                .contains("dropped: the workload register"),
            is_left_out
        );
    }
}

#[test]
fn a_plan_with_only_a_failing_workload_gets_another_or_keeps_it() {
    let plan = Plan::read("standard".as_ref(), &[].into(), Some(1)).unwrap();
    let failing = Hunted::new(&["register"]).summary(&[]).failing_workloads();
    let loads: Vec<_> =
        ordeal_yaml::parse("[{kind: register}, {kind: watch}, {kind: set}]").unwrap();
    for (spare, expected) in [(&loads[..], "set"), (&loads[..2], "register")] {
        let mut plan = plan.clone();
        plan.loaded.playbook.workloads = loads[..1].to_vec();
        adaptation::leave_out_workloads(&mut plan, &failing, spare).unwrap();
        let kinds = plan
            .loaded
            .playbook
            .workloads
            .iter()
            .map(|it| it.kind.name());
        assert_eq!(kinds.collect::<Vec<_>>(), [expected]);
    }
}

#[test]
fn a_run_that_cannot_be_read_keeps_its_hunt_from_being_green() {
    let mut hunted = Hunted::new(&["register"]);
    let run = ordeal_store::sweeps::all_runs(hunted.store.path())
        .unwrap()
        .remove(0)
        .1;
    run.write("results.json", "damaged").unwrap();
    let summary = hunted.summary(&[]);
    assert!(summary.findings.is_empty() && summary.gaps[0].is_decisive());
    assert_says(&summary, &["could not use the run", "cannot parse"]);
}

#[test]
fn a_run_that_was_cut_short_is_named_because_it_decides_the_exit_code() {
    let mut summary = Summary {
        has_swept: true,
        ..Summary::default()
    };
    assert_eq!(summary.exit(), Exit::Valid);

    summary.cut_short.push("the-last-run".into());
    assert_eq!(summary.exit(), Exit::Unknown);
    assert!(summary.to_string().contains("cut short: the-last-run"));
}
