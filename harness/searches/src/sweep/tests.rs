//! The states and causes of a small recording: a server that replaces a file through `a.tmp`.

use ordeal_agent::Call;
use ordeal_agent::crash::{Access, Change, Effect, Kind, Recording};
use ordeal_checker::history::{Op, Type};
use ordeal_launch::Place;
use ordeal_runner::rebuilt::{Symptom, Trouble};
use serde_json::json;

use super::outcomes::{Attempts, Entry, Outcome, Outcomes, causes};
use super::points::{self, Model, Point};
use super::strip::{self, Mark};
use super::{order, playbooks};
use crate::timeline::{Lookup, Timeline, Write};

/// Each write takes 100 ns: it is sent, makes four calls, and is acknowledged. The folder is never synced.
fn timeline(writes: usize) -> Timeline {
    let header = json!({"version": 2, "folders": ["/var/db"]});
    let (mut file, mut timeline) = (format!("{header}\n"), Timeline::default());
    for write in 0..writes {
        let (id, time) = (write + 1, 100 * write as u64);
        let [temporary, name] = ["a.tmp", "a"].map(|it| (0, it.to_owned()));
        let access = Access {
            mode: 0o600,
            uid: 0,
            gid: 0,
        };
        let effects = [
            (
                Call::Create,
                Effect::Create {
                    name: temporary.clone(),
                    file: id,
                    kind: Kind::File,
                    access,
                },
            ),
            (
                Call::Write,
                Effect::Write {
                    file: id,
                    bytes: 0..5000,
                    is_zeros: true,
                    is_mapped: false,
                },
            ),
            (
                Call::Fsync,
                Effect::Sync {
                    file: id,
                    is_data_only: false,
                },
            ),
            (
                Call::Rename,
                Effect::Rename {
                    from: temporary,
                    to: name,
                    file: id,
                    replaced: None,
                    is_exchange: false,
                },
            ),
        ];
        for (at, (call, effect)) in (1..).zip(effects) {
            let paths = vec!["/var/db/a.tmp".to_owned()];
            file += &json!(Change {
                time_ns: time + 10 * at,
                call: Some(call),
                paths,
                effect
            })
            .to_string();
            file.push('\n');
        }
        for (time, kind) in [(time, Type::Invoke), (time + 50, Type::Ok)] {
            timeline.lines.push(Op {
                time,
                ..Op::new(0, kind, "write", json!(write))
            });
        }
    }
    timeline.nodes.push("n1".into());
    timeline.with_calls(vec![Recording::parse(file.as_bytes()).unwrap()], 1 << 40)
}

fn points(timeline: &Timeline, models: &[Model]) -> Vec<Point> {
    order::sorted(
        timeline,
        points::all(timeline, &models.iter().copied().collect()),
    )
}

fn failed() -> Outcome {
    let (symptom, reason) = (Symptom::WrongData, String::new());
    Outcome::Failed(Trouble {
        symptom,
        reason,
        anomaly: None,
        has_timed_out: false,
        is_of_harness: false,
    })
}

#[test]
fn states_with_equal_contents_count_once_under_the_weakest_model() {
    let timeline = timeline(2);
    let mut all = points(&timeline, &[Model::Kill, Model::Ext4]);
    all.sort_by_key(|it| (it.model, it.step, it.is_mid_write));
    let all: Vec<_> = all
        .iter()
        .map(|it| (it.model, it.step, it.is_mid_write))
        .collect();
    // A sync changes nothing for a kill. Only the cut that undoes the first rename is a new state.
    let kills = [0, 4].into_iter().flat_map(|at| {
        [
            (at, false),
            (at + 1, false),
            (at + 1, true),
            (at + 3, false),
        ]
    });
    let mut expected: Vec<_> = kills
        .map(|(step, is_mid)| (Model::Kill, step, is_mid))
        .collect();
    expected.push((Model::Ext4, 6, false));
    assert_eq!(all, expected);
}

#[test]
fn one_state_of_each_class_comes_first_and_no_state_is_dropped() {
    let all = points(&timeline(20), &[Model::Kill, Model::Ext4, Model::Error]);
    let classes = |points: &[Point]| {
        points
            .iter()
            .map(|it| it.class.clone())
            .collect::<std::collections::BTreeSet<_>>()
    };
    let count = classes(&all).len();
    assert_eq!(classes(&all[..count]).len(), count);
    assert_eq!(
        all.iter().filter(|it| it.model == Model::Kill).count(),
        4 * 20
    );
}

#[test]
fn states_in_the_middle_of_an_update_come_before_those_after_a_write() {
    let timeline = timeline(20);
    let all = points(&timeline, &[Model::Kill]);
    let first = all[..4].iter().map(|it| {
        let last = &timeline.steps[it.last_change.unwrap_or_default()];
        (last.call, it.is_mid_write)
    });
    let first: Vec<_> = first.collect();
    assert!(first[..3].contains(&(Call::Create, false)), "{first:?}");
    assert!(!first.contains(&(Call::Write, false)), "{first:?}");
}

#[test]
fn a_state_that_lacks_an_acknowledged_write_or_a_part_of_it_comes_first() {
    let first = |sent_ns| {
        let mut timeline = timeline(20);
        timeline.writes.push(Write {
            sent_ns,
            answer: 15,
        });
        let first = points(&timeline, &[Model::Kill, Model::Ext4]).remove(0);
        assert_eq!((first.model, first.step), (Model::Ext4, 34));
        first.suspicion.unwrap()
    };
    // The write is sent after the sync at 730 ns, or before it.
    assert_eq!(first(735), ".write not on 1");
    assert_eq!(first(700), ".write without rename db/a.tmp");
}

#[test]
fn a_state_is_not_rebuilt_if_the_recording_misses_writes() {
    let mut timeline = timeline(5);
    timeline.flaw = Some(String::new());
    let all = points(&timeline, &[Model::Kill]);
    assert!(!all.is_empty() && all.iter().all(|it| it.contents.is_none()));
}

#[test]
fn an_event_names_the_call_by_its_number() {
    let event = |lookup| json!(timeline(5).event(4 * 2 + 3, false, lookup));
    assert_eq!(
        event(Lookup::Counted),
        json!({"rename": "db/a.tmp", "nth": 3})
    );
    assert_eq!(
        event(Lookup::Alike),
        json!({"fsync": "db/a.tmp", "nth": 1, "then": {"rename": "db/a.tmp", "nth": 1}})
    );
    assert_eq!(
        event(Lookup::Anchored),
        json!({"rename": "db/a.tmp", "nth": 1, "then": {"rename": "db/a.tmp", "nth": 2}})
    );
}

#[test]
fn the_same_failure_in_each_write_is_one_cause_whose_first_state_is_searched_for() {
    let all = points(&timeline(6), &[Model::Kill]);
    let outcomes = |outcome: &dyn Fn(&Point) -> Option<Outcome>| -> Vec<Attempts> {
        all.iter()
            .map(|it| Attempts {
                rebuilt: outcome(it),
                runs: Vec::new(),
            })
            .collect()
    };
    let in_each = outcomes(&|it| {
        Some(if it.step % 4 == 1 {
            failed()
        } else {
            Outcome::Passed
        })
    });
    let found = causes(&all, &in_each);
    assert_eq!(
        (found.len(), found[0].points.len(), found[0].earlier),
        (1, 12, None)
    );
    assert_eq!(all[found[0].points[0]].step, 1);

    let lasting = outcomes(&|it| {
        [(0, Outcome::Passed), (16, failed()), (23, failed())]
            .into_iter()
            .find(|(step, _)| *step == it.step)
            .map(|it| it.1)
    });
    let found = causes(&all, &lasting);
    assert_eq!(
        (found.len(), found[0].earlier.map(|it| all[it].step)),
        (1, Some(8))
    );
    assert!(causes(&all, &outcomes(&|_| Some(Outcome::Passed))).is_empty());
}

#[test]
fn different_anomalies_are_different_causes_unless_their_workloads_differ() {
    let all = points(&timeline(6), &[Model::Kill]);
    let onsets = |later: &str| -> Vec<usize> {
        let attempt = |point: &Point| {
            let mut outcome = failed();
            if let Outcome::Failed(trouble) = &mut outcome {
                trouble.anomaly = Some(if point.step < 12 { "log: lost" } else { later }.into());
            }
            Attempts {
                rebuilt: Some(outcome),
                runs: Vec::new(),
            }
        };
        let found = causes(&all, &all.iter().map(attempt).collect::<Vec<_>>());
        found.iter().map(|it| all[it.points[0]].step).collect()
    };
    assert_eq!(onsets("log: resurrected"), [0, 12]);
    assert_eq!(onsets("set: resurrected"), [0]);
}

#[test]
fn a_failure_in_the_first_start_hides_no_later_one_at_another_call() {
    let count = |model, start_ends: usize, failing: &dyn Fn(usize) -> bool| {
        let mut all = points(&timeline(6), &[model]);
        for point in &mut all {
            (point.is_in_first_start, point.activity) = (point.step < start_ends, None);
        }
        let attempt = |it: &Point| Attempts {
            rebuilt: Some(if failing(it.step) {
                failed()
            } else {
                Outcome::Passed
            }),
            runs: Vec::new(),
        };
        causes(&all, &all.iter().map(attempt).collect::<Vec<_>>()).len()
    };
    // The last state lacks the same call as one in the middle of the stretch.
    let twice = |step| (1..4).contains(&step) || step == 11;
    assert_eq!(count(Model::Kill, 0, &twice), 1);
    assert_eq!(count(Model::Kill, 4, &twice), 2);
    assert_eq!(count(Model::Error, 0, &|_| true), 4);
    assert_eq!(count(Model::Error, 24, &|_| true), 1);
}

#[test]
fn the_strip_shows_what_was_acknowledged_and_lost() {
    let timeline = timeline(2);
    let cut = points(&timeline, &[Model::Kill, Model::Ext4])
        .into_iter()
        .find(|it| it.model == Model::Ext4);
    let marks: Vec<Mark> = strip::around(&timeline, &cut.unwrap())
        .iter()
        .map(|it| it.mark)
        .collect();
    let (sent, synced, lost) = (Mark::Sent, Mark::Synced, Mark::Lost);
    assert_eq!(
        marks,
        [
            sent,
            synced,
            synced,
            Mark::Sync,
            lost,
            Mark::Acknowledged,
            sent,
            lost,
            lost,
            Mark::Fault,
            Mark::Next
        ]
    );
}

#[test]
fn outcomes_are_read_again_and_a_passing_run_does_not_clear_a_failed_state() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("states.jsonl");
    let mut outcomes = Outcomes::open(&file, 2).unwrap();
    for (outcome, run) in [(failed(), None), (Outcome::Passed, Some("a".to_owned()))] {
        outcomes
            .add(Entry {
                point: 1,
                outcome,
                run,
            })
            .unwrap();
    }
    std::fs::write(
        &file,
        std::fs::read_to_string(&file).unwrap() + "{\"point\":0,",
    )
    .unwrap();
    let all = Outcomes::open(&file, 2).unwrap().all;
    assert!(all[0].outcome().is_none() && all[1].trouble().is_some() && all[1].proof().is_none());
    assert!(Outcomes::open(&file, 1).is_err());
}

#[test]
fn the_runs_that_confirm_states_are_stored_without_loss() {
    let mut timeline = timeline(2);
    timeline.steps[0].time_ns = -1;
    let models = <Model as clap::ValueEnum>::value_variants();
    let mut points = points(&timeline, models);
    // Only real runs strike a single node.
    for point in points.iter_mut().step_by(2) {
        point.is_on_one_node = true;
        point.contents = None;
    }
    let place = Place {
        selector: "lab".into(),
        store: "store".into(),
    };
    let base = playbooks::of_system("raft-node", [].into(), None, 1).unwrap();
    let recorded = playbooks::recording(base, &place).unwrap();
    // The files of this recording are outside the data folders of that system.
    points.retain(|point| point.model != Model::Damage);
    for (point, attempt) in points.iter().flat_map(|it| [(it, 0), (it, 1), (it, 2)]) {
        let (plan, at) = playbooks::with_fault(&recorded, &timeline, point, attempt).unwrap();
        crate::tests::assert_stored_whole(&plan);
        if point.model == Model::Error && attempt == 0 {
            crate::tests::assert_stored_whole(&playbooks::without_error(&plan, at).unwrap());
        }
    }
}
