use ordeal_agent::Call;
use ordeal_playbook::CallEvent;
use serde_json::json;

use super::*;

fn scenes(system: &str, shard: (usize, usize)) -> Scenes {
    let subject = Subject::find(system, &BTreeMap::new(), 1).unwrap();
    let (grammar, _) = Grammar::new(&subject).unwrap();
    let chosen = ["snapshot", "election", "learner"];
    Scenes {
        shard,
        ..Scenes::new(&subject, &grammar, &chosen).unwrap()
    }
}

/// Draws until nothing is left. Each rehearsal shows one step. Returns the plans with strikes, and all accounts.
fn exhaust(scenes: &mut Scenes, has_landed: bool) -> (Vec<Plan>, Vec<String>) {
    let (mut plans, mut stored) = (Vec::new(), Vec::new());
    while let Some((task, plan)) = scenes.draw().unwrap() {
        let results = match task {
            Task::Rehearsal(at) => {
                let step = Step {
                    part: scenes.all[at].scene.parts[0].clone(),
                    event: CallEvent::of(Call::Fsync, "log").into(),
                    call: Some((Call::Fsync, "log".into())),
                    is_usual: false,
                    position: 0,
                    after_ms: 0,
                };
                let (ways, steps) = (scenes.all[at].ways.len(), Ok(vec![step]));
                vec![(at, Tried::Rehearsal { ways, steps })]
            }
            Task::Strikes(attempts) => {
                let results = attempts.into_iter().map(|it| {
                    let cue = plan.loaded.playbook.faults[it.entry].when.from;
                    assert_eq!(cue, Some(scenes.all[it.staging].ways[0].cue));
                    let result = Tried::Strike {
                        strike: it.strike,
                        attempts: it.earlier + 1,
                        has_landed: Some(has_landed),
                    };
                    (it.staging, result)
                });
                let results = results.collect();
                plans.push(plan);
                results
            }
        };
        for (at, result) in results {
            let account = Account {
                scene: scenes.all[at].name.clone(),
                variant: scenes.all[at].variant,
                seconds: 1.0,
                has_failed: false,
                result,
            };
            stored.push(json!(account).to_string());
            scenes.add(account);
        }
    }
    (plans, stored)
}

/// The strikes that were made, missed and possible.
fn totals(scenes: &Scenes) -> [usize; 3] {
    scenes.rows().fold([0; 3], |[made, missed, all], it| {
        [made + it.made, missed + it.missed, all + it.possible]
    })
}

/// For three scenes and four variants of the settings: six faults, and two kinds of slowness.
const POSSIBLE: usize = 3 * 4 * 8;

#[test]
fn each_strike_is_made_once_and_a_resumed_hunt_knows_that() {
    let mut first = scenes("raft-node", (1, 1));
    let (plans, stored) = exhaust(&mut first, true);
    assert_eq!(totals(&first), [POSSIBLE, 0, POSSIBLE]);
    let is_shared = |it: &Plan| it.purpose.as_ref().unwrap().contains(", ");
    assert!(plans.iter().any(is_shared));

    let mut resumed = scenes("raft-node", (1, 1));
    for account in stored {
        assert!(resumed.has_task());
        resumed.add(serde_json::from_str(&account).unwrap());
    }
    assert!(!resumed.has_task());
    assert_eq!(totals(&resumed), totals(&first));
}

#[test]
fn shards_divide_the_strikes_and_give_up_those_that_never_land() {
    let [one, other] = [1, 2].map(|shard| {
        let mut own = scenes("raft-node", (shard, 2));
        exhaust(&mut own, false);
        totals(&own)
    });
    let sum = [0, 1, 2].map(|at| one[at] + other[at]);
    assert_eq!(sum, [0, 3 * POSSIBLE, POSSIBLE]);
}

#[test]
fn no_scene_has_a_fault_that_the_system_need_not_survive() {
    let has = |system, kind| {
        let (plans, _) = exhaust(&mut scenes(system, (1, 1)), true);
        assert!(!plans.is_empty());
        let mut entries = plans.iter().flat_map(|it| it.loaded.playbook.faults.iter());
        entries.any(|it| it.fault.kind() == kind)
    };
    assert!(has("etcd", "power-cut") && has("etcd", "delay"));
    assert!(!has("patroni", "power-cut"));
}

#[test]
fn the_first_pass_has_each_cell_once_and_the_second_has_fewer_strikes_than_all() {
    let mut own = scenes("raft-node", (1, 1));
    let [first, second, third] = Pass::ALL.map(|pass| {
        own.last_pass = Some(pass);
        assert!(own.effort(pass).left > 0);
        exhaust(&mut own, true);
        assert_eq!(own.effort(pass).left, 0);
        totals(&own)[0]
    });
    // Each kind of strike meets each setting.
    assert!(
        first == 2 && (4 * 8..POSSIBLE).contains(&second) && third == POSSIBLE,
        "{first}, {second}"
    );
}

#[test]
fn the_first_pass_has_each_listed_setting_in_the_scenes_that_ask_for_it() {
    let subject = Subject::find("raft-node", &BTreeMap::new(), 1).unwrap();
    let (grammar, _) = Grammar::new(&subject).unwrap();
    let mut own = Scenes::new(&subject, &grammar, &["deposed-unaware", "election"]).unwrap();
    own.last_pass = Some(Pass::First);
    exhaust(&mut own, true);
    assert_eq!(own.effort(Pass::First).left, 0);
    let reads = |scene: &str| {
        let all = own.all.iter();
        let done = all.filter(|it| it.name == scene && it.rehearsal == Rehearsal::Done);
        let values = done.map(|it| &own.playbooks.drafts[it.variant].playbook.system.with["reads"]);
        json!(values.collect::<Vec<_>>())
    };
    let each = json!(["index", "index", "follower", "lease"]);
    assert_eq!(reads("deposed-unaware"), each);
    assert_eq!(reads("election"), json!(["index"]));
}

#[test]
fn scenes_leave_a_crash_to_a_sweep_that_can_rebuild_it() {
    use crate::call_coverage::{Cell, Harm};
    let mut own = Scenes {
        last_pass: Some(Pass::First),
        ..scenes("raft-node", (1, 1))
    };
    let [crash, error] = [Harm::Crash, Harm::Error].map(|harm| Cell {
        class: "fsync log".into(),
        harm,
    });
    own.calls.offer(&crash, true);
    exhaust(&mut own, true);
    assert!(own.calls.claim(&crash) && !own.calls.claim(&error));
}

#[test]
fn a_scene_demands_no_writes_of_a_system_that_needs_the_lost_node() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("mine.yaml");
    let text =
        "{extends: raft-node, name: mine, promises: {fails_over: false, available_within: 10s}}";
    std::fs::write(&file, text).unwrap();
    for (system, expected) in [
        ("raft-node", true),
        ("valkey-cluster", false),
        (file.to_str().unwrap(), false),
    ] {
        let subject = Subject::find(system, &BTreeMap::new(), 1).unwrap();
        let (grammar, _) = Grammar::new(&subject).unwrap();
        let mut own = Scenes::new(&subject, &grammar, &["deposed-by-pause"]).unwrap();
        let (_, plan) = own.draw().unwrap().unwrap();
        let promise = plan.loaded.playbook.expect.available;
        assert_eq!(promise.is_some(), expected, "{system}");
    }
}

#[test]
fn the_node_has_a_way_for_every_scene_but_the_upgrade() {
    let subject = Subject::find("raft-node", &BTreeMap::new(), 1).unwrap();
    let all = Scenes::new(&subject, &Grammar::new(&subject).unwrap().0, &[]).unwrap();
    let lacking = all.suggestions();
    assert!(
        matches!(&lacking[..], [only] if only.starts_with("scene upgrade: needs")),
        "{lacking:?}"
    );
}

/// The steps of a rehearsal with each kind of call, and a stored step with a message.
fn varied_steps(part: &str, messages: &[String]) -> Vec<Step> {
    let mut timeline = Timeline::default();
    timeline.nodes = vec!["n1".into()];
    let calls = [
        (Call::Fsync, "log"),
        (Call::Write, "log"),
        (Call::Create, "snap"),
        (Call::Fsync, "log"),
        (Call::Fsync, "log"),
        (Call::Rename, "snap"),
    ];
    for (at, (call, file)) in (0..).zip(calls) {
        timeline.steps.push(crate::timeline::Step {
            node: 0,
            change: 0,
            time_ns: at * 300_000_000,
            call,
            pattern: file.into(),
        });
    }
    let mut steps = Calls::of(&timeline, "n1", &(0..1), 1).steps(part);
    steps.extend(messages.iter().take(1).map(|kind| {
        let stored = json!({"part": part, "event": {"message": kind}, "call": null,
                            "is_usual": true, "position": 0, "after_ms": 0});
        serde_json::from_value(stored).unwrap()
    }));
    steps
}

#[test]
fn each_strike_of_each_scene_gives_a_playbook_that_is_stored_without_loss() {
    let subject = Subject::find("raft-node", &BTreeMap::new(), 1).unwrap();
    let (grammar, _) = Grammar::new(&subject).unwrap();
    let scenes = Scenes::new(&subject, &grammar, &[]).unwrap();
    for (at, staging) in scenes.all.iter().enumerate() {
        let Some(way) = staging.ways.last().filter(|_| staging.variant == 0) else {
            continue;
        };
        let (playbooks, scene) = (&scenes.playbooks, &staging.scene);
        let steps = varied_steps(&scene.parts[0], &scenes.message_kinds);
        let lasting = Strike::throughout(&steps, &scene.parts[0]);
        let mut strikes: Vec<Strike> = Strike::at_each(&steps).chain(lasting).collect();
        strikes.retain(|it| playbooks.allows(way, it));
        let acts: Vec<_> = strikes.iter().map(|it| (way, it)).collect();
        let (plan, _) = playbooks.with_strikes(0, at, scene, &acts).unwrap();
        crate::tests::assert_stored_whole(&plan);
    }
}
