use std::collections::BTreeSet;

use ordeal_nemesis::Fault;
use ordeal_playbook::Cue;
use serde_json::json;

use super::super::reach::Reach;
use super::*;

fn grammar(system: &str, set: &[(&str, &str)]) -> Grammar {
    let set = set.iter().map(|(name, it)| ((*name).into(), (*it).into()));
    let subject = Subject::find(system, &set.collect(), 1).unwrap();
    Grammar::new(&subject).unwrap().0
}

fn episodes(grammar: &Grammar, guide: &dyn Guide, count: usize) -> Vec<(Plan, Vec<Aim>)> {
    let mut random = ordeal_system::generator::random(1, "test", 0);
    let drawn = (0..count).map(|number| grammar.draw(order(number, 1), guide, &mut random));
    drawn
        .map(|it| it.unwrap_or_else(|why| panic!("{why:#}")))
        .map(|(plan, outline)| (plan, outline.aims))
        .collect()
}

fn order(number: usize, episodes: usize) -> Order {
    Order { number, episodes }
}

#[test]
fn the_episodes_of_a_run_have_their_own_faults_and_each_waits_for_a_recovery() {
    let (grammar, mut kinds) = (grammar("etcd", &[]), 0);
    let mut random = ordeal_system::generator::random(1, "test", 0);
    for number in 0..10 {
        let drawn = grammar.run(order(number, 6), &Reach::default(), &mut random);
        let (plan, outline) = drawn.unwrap();
        for start in &outline.starts[1..] {
            assert_eq!(
                plan.loaded.playbook.faults[*start].when.from,
                Some(Cue::Recovery)
            );
        }
        kinds = kinds.max(kinds_of(&plan).len());
    }
    assert!(kinds > 7, "{kinds}");
}

fn kinds_of(plan: &Plan) -> BTreeSet<&'static str> {
    let entries = plan.loaded.playbook.faults.iter();
    entries.map(|it| it.fault.kind()).collect()
}

#[test]
fn episodes_are_valid_and_each_has_a_few_of_all_faults() {
    let grammar = grammar("etcd", &[]);
    let drawn = episodes(&grammar, &Reach::default(), 150);
    let (mut kinds, mut aims, mut setups) = (BTreeSet::new(), BTreeSet::new(), BTreeSet::new());
    for (plan, own) in &drawn {
        let playbook = &plan.loaded.playbook;
        let mut of_swarm = kinds_of(plan);
        let traffic = ["ballast", "silence", "membership", "message", "rate"];
        of_swarm.retain(|kind| !traffic.contains(kind));
        assert!(of_swarm.len() <= 7 && playbook.workloads.len() <= WORKLOADS_MAX);
        assert_eq!(
            playbook.faults.last().unwrap().when.from,
            Some(Cue::Recovery)
        );
        kinds.extend(kinds_of(plan));
        aims.extend(own.iter().map(|it| it.situation.as_str()));
        setups.insert((
            playbook.nodes,
            playbook.system.with["snapshot_count"].to_string(),
        ));
    }
    let missing: Vec<_> = grammar
        .fault_kinds()
        .filter(|it| !kinds.contains(it))
        .collect();
    assert!(missing.len() <= 2, "{missing:?}");
    assert!(
        grammar.situations.iter().all(|it| aims.contains(&*it.name)),
        "{aims:?}"
    );
    assert!(aims.contains(OVERLAP) && aims.contains(MEMBERS));
    assert!(setups.len() > 50 && setups.first().unwrap().0 == 1 && setups.last().unwrap().0 == 5);
}

#[test]
fn every_shipped_system_has_episodes_within_its_promises() {
    for (name, _) in &ordeal_system::shipped::systems(|_| true) {
        // That one only has the operations of the example programs.
        if name == "example-objects" {
            continue;
        }
        let grammar = grammar(name, &[]);
        grammar.largest().unwrap();
        for (plan, _) in episodes(&grammar, &Reach::default(), 3) {
            let except = &plan.system.definition.promises.except;
            assert!(
                except.iter().all(|it| !kinds_of(&plan).contains(&**it)),
                "{name}"
            );
        }
    }
}

#[test]
fn a_system_that_needs_it_gets_a_restart_after_each_error_of_its_disk() {
    // For each error, whether all nodes crash after its end.
    let restarts = |system: &str| -> BTreeSet<bool> {
        let drawn = episodes(&grammar(system, &[]), &Reach::default(), 30);
        let all = drawn.iter().map(|it| json!(it.0.loaded.playbook.faults));
        let seconds = |it: &Value| serde_json::from_value::<Span>(it.clone()).ok();
        let mut restarts = BTreeSet::new();
        for entries in all {
            for pair in entries.as_array().unwrap().windows(2) {
                let (error, next) = (&pair[0], &pair[1]);
                if error["disk"]["fail"].is_string() || error["disk"]["full"] == true {
                    let is_later = seconds(&next["at"][0]).map(|it| it.0)
                        > seconds(&error["for"]).map(|it| it.0);
                    restarts.insert(
                        next["from"] == "previous" && next["read_back"] == true && is_later,
                    );
                }
            }
        }
        restarts
    };
    assert_eq!(restarts("nats"), [true].into());
    assert!(restarts("etcd").contains(&false));
}

#[test]
fn a_setting_that_the_user_has_set_is_not_varied() {
    let grammar = grammar("etcd", &[("snapshot_count", "77")]);
    for (plan, _) in episodes(&grammar, &Reach::default(), 3) {
        assert_eq!(
            plan.loaded.playbook.system.with["snapshot_count"]
                .to_string()
                .trim_matches('"'),
            "77"
        );
    }
}

#[test]
fn settings_with_several_names_are_drawn_together_or_not_at_all() {
    let pairs = |set: &[(&str, &str)]| {
        let drawn = episodes(&grammar("raft-node", set), &Reach::default(), 12);
        let pairs = drawn.iter().map(|(plan, _)| {
            let with = &plan.loaded.playbook.system.with;
            json!([with.get("sessions"), with.get("retries")]).to_string()
        });
        let pairs: BTreeSet<String> = pairs.map(|it| it.replace('"', "")).collect();
        Vec::from_iter(pairs)
    };
    assert_eq!(pairs(&[]), ["[false,0]", "[true,3]"]);
    assert_eq!(pairs(&[("sessions", "false")]), ["[false,null]"]);
}

#[test]
fn a_setting_with_several_names_needs_a_value_for_each() {
    let text = "extends: raft-node\npromises: {settings: {'sessions, retries': [[true]]}}";
    let folder = tempfile::tempdir().unwrap();
    let (file, text) = (folder.path().join("mine.yaml"), text.to_owned());
    std::fs::write(&file, &text).unwrap();
    let why = super::super::standard::lint(&Source { file, text }, &BTreeMap::new());
    let why = format!("{:#}", why.unwrap_err());
    assert!(why.contains("one value for each of the 2 names"), "{why}");
}

#[test]
fn a_change_of_members_is_only_drawn_if_the_system_can_undo_it() {
    let changes = |system| {
        let plan = grammar(system, &[]).largest().unwrap();
        serde_json::to_string(&plan.loaded.playbook.faults).unwrap()
    };
    let (node, nats) = (changes("raft-node"), changes("nats"));
    assert!(node.contains("demote") && node.contains("replace"));
    assert!(nats.contains("vote-at-once") && !nats.contains("promote"));
}

/// Wants only one situation.
struct Fixed(Duration);

impl Guide for Fixed {
    fn recovery(&self, _: usize) -> Duration {
        self.0
    }

    fn weight(&self, situation: &str, _: &str) -> f64 {
        f64::from(situation == "crash-recovery")
    }
}

#[test]
fn times_and_situations_follow_what_earlier_episodes_have_shown() {
    let grammar = grammar("etcd", &[]);
    let [quick, slow] = [300, 3000].map(|millis| {
        let drawn = episodes(&grammar, &Fixed(Duration::from_millis(millis)), 50);
        let aims: BTreeSet<&str> = drawn
            .iter()
            .flat_map(|it| &it.1)
            .map(|it| &*it.situation)
            .collect();
        assert!(
            aims.contains("crash-recovery") && !aims.contains("election"),
            "{aims:?}"
        );
        let entries = drawn
            .iter()
            .flat_map(|it| it.0.loaded.playbook.faults.iter());
        let mut lengths: Vec<_> = entries
            .filter_map(|it| Some(it.when.lasts?.mean.0))
            .collect();
        lengths.sort();
        lengths[lengths.len() * 3 / 4]
    });
    assert!(slow > 4 * quick, "{quick:?} {slow:?}");
}

#[test]
fn a_walk_crashes_a_recovering_node_at_one_call_after_another() {
    let guide = Fixed(Duration::from_secs(1));
    let drawn = episodes(&grammar("etcd", &[]), &guide, 150);
    let has_walk = |plan: &Plan| {
        let entries = json!(plan.loaded.playbook.faults);
        let entries = entries.as_array().unwrap().windows(4);
        entries.into_iter().any(|turns| {
            let is_next = |(it, nth): (&Value, u64)| {
                it["after"]["nth"].as_u64().unwrap_or(1) == nth && it["watch"] == turns[0]["watch"]
            };
            turns[0]["watch"].is_array() && turns.iter().zip(1..).all(is_next)
        })
    };
    assert!(drawn.iter().any(|it| has_walk(&it.0)));
}

#[test]
fn each_order_of_magnitude_is_equally_likely() {
    let mut random = ordeal_system::generator::random(1, "test", 0);
    let mut digits = [0; 4];
    for _ in 0..3000 {
        let drawn = shape::draw(
            &json!({"by": {"from": 1, "to": 999, "unit": "ms"}}),
            &mut random,
        );
        digits[drawn["by"]
            .as_str()
            .unwrap()
            .strip_suffix("ms")
            .unwrap()
            .len()] += 1;
    }
    assert!(
        digits[1..].iter().all(|it| (900..1100).contains(it)),
        "{digits:?}"
    );
}

#[test]
fn steering_aims_at_more_pairs_of_situation_and_fault() {
    let grammar = grammar("raft-node", &[]);
    let pairs = |seed, is_steered: bool| {
        let (mut reach, mut pairs) = (Reach::default(), BTreeSet::new());
        for number in 0..60 {
            let mut random = ordeal_system::generator::random(seed, "test", number as u64);
            let drawn = grammar.draw(order(number, 1), &reach, &mut random);
            let (plan, outline) = drawn.unwrap();
            for aim in outline.aims {
                let kind = plan.loaded.playbook.faults[aim.entry].fault.kind();
                if is_steered {
                    let struck = serde_json::json!({"nodes": 3, "situations": {}, "recoveries_ms": [],
                                                    "aims": [[aim.situation, kind, true]]});
                    reach.add(serde_json::from_value(struck).unwrap());
                }
                pairs.insert((aim.situation, kind));
            }
        }
        pairs.len()
    };
    let [steered, blind] = [true, false].map(|it| [1, 2, 3].map(|seed| pairs(seed, it)));
    assert!(
        steered.iter().sum::<usize>() > blind.iter().sum(),
        "{steered:?}, {blind:?}"
    );
}

#[test]
fn a_system_that_need_not_survive_kills_gets_no_overlapping_restarts() {
    let has_restarts = |system| grammar(system, &[]).fault_kinds().any(|it| it == "restart");
    assert!(has_restarts("etcd") && !has_restarts("galera"));
}

#[test]
fn a_mistake_in_a_template_is_an_error_and_not_an_unsupported_fault() {
    let draft = Subject::find("etcd", &BTreeMap::new(), 1).unwrap().draft;
    let obstacle = |fault| obstacle(&Template::new(Role::Strain, fault), &draft);
    assert_eq!(obstacle(json!({"kill": "NODES"})).unwrap(), None);
    let unsupported = obstacle(json!({"chore": "missing"})).unwrap();
    assert!(unsupported.unwrap().contains("missing"));
    for (mistake, message) in [
        (json!({"disk": {"stall-sync": "1s"}}), "unknown field"),
        (json!({"disk": {"on": "NODES"}}), "expected one of slow"),
        (json!({"kill": "there"}), "needs an event"),
    ] {
        let error = obstacle(mistake).unwrap_err().to_string();
        assert!(error.contains(message), "{error}");
    }
}

#[test]
fn a_mistake_in_an_episode_is_not_drawn_again() {
    let mut grammar = grammar("etcd", &[]);
    // The first draw has three nodes. The second would succeed, with another size.
    for template in grammar.sizes.get_mut(&3).unwrap() {
        template.fault = json!({"kil": "NODES"});
    }
    let mut random = ordeal_system::generator::random(1, "test", 0);
    let drawn = grammar.run(order(0, 1), &Reach::default(), &mut random);
    assert!(format!("{:#}", drawn.unwrap_err()).contains("unknown word `kil`"));
}

#[test]
fn basics_and_episodes_are_stored_without_loss() {
    for system in ["raft-node", "postgresql"] {
        let (grammar, guide) = (grammar(system, &[]), Reach::default());
        let mut random = ordeal_system::generator::random(1, "test", 0);
        for number in 0..grammar.basics() {
            let basic = grammar.basic(number, &guide, &mut random).unwrap();
            crate::tests::assert_stored_whole(&basic);
            let drawn = grammar.run(order(number, 1 + number % 3), &guide, &mut random);
            crate::tests::assert_stored_whole(&drawn.unwrap().0);
        }
    }
}

#[test]
fn the_basics_have_a_burst_a_silence_a_blind_request_and_late_answers() {
    let (grammar, mut kinds) = (grammar("raft-node", &[]), BTreeSet::new());
    for number in 0..grammar.basics() {
        let mut random = ordeal_system::generator::random(1, "test", number as u64);
        let plan = grammar
            .basic(number, &Reach::default(), &mut random)
            .unwrap();
        let faults = plan.loaded.playbook.faults;
        if faults.iter().any(|entry| entry.when.follows()) {
            kinds.extend(faults.iter().map(|entry| entry.fault.kind()));
        }
    }
    assert!(
        kinds.is_superset(&["ballast", "silence", "membership", "message"].into()),
        "{kinds:?}"
    );
}

#[test]
fn each_variant_of_the_settings_gets_large_writes_that_fill_less_than_half_of_a_narrow_link() {
    let (grammar, mut settings) = (grammar("raft-node", &[]), Vec::new());
    for number in 0..grammar.basics() {
        let mut random = ordeal_system::generator::random(1, "test", number as u64);
        let plan = grammar.basic(number, &Reach::default(), &mut random);
        let playbook = plan.unwrap().loaded.playbook;
        if let [first, second, ..] = &playbook.faults[..]
            && let (Fault::Rate(links), Fault::Ballast(writes)) = (&first.fault, &second.fault)
            && second.when.follows()
        {
            let kbit = 2.0 * 8.0 * writes.bytes as f64 * writes.rate.0 / 1000.0;
            assert!(
                (0.4..0.5).contains(&(kbit / f64::from(*links.kbit))),
                "{kbit}"
            );
            settings.push(playbook.system.with);
        }
    }

    let variants = grammar.variants.iter();
    let of_variants: Vec<_> = variants.map(|it| it.playbook.system.with.clone()).collect();
    assert_eq!(settings, of_variants);
}

#[test]
fn a_crashed_node_sometimes_returns_into_a_partition() {
    let drawn = episodes(&grammar("etcd", &[]), &Reach::default(), 150);
    let mut pairs = drawn
        .iter()
        .flat_map(|(plan, _)| plan.loaded.playbook.faults.windows(2));
    assert!(pairs.any(|pair| {
        ["kill", "power-cut"].contains(&pair[0].fault.kind())
            && pair[1].fault.kind() == "partition"
            && pair[1].when.from == Some(Cue::BeforeHeal)
    }));
}

#[test]
fn settings_leave_out_the_workloads_that_are_not_promised_with_them() {
    let has_bank = |plan: &Plan| {
        let mut loads = plan.loaded.playbook.workloads.iter();
        loads.any(|load| load.kind.name() == "bank")
    };
    let varied = grammar("raft-node", &[]);
    let mut plans: Vec<Plan> = varied
        .variants
        .iter()
        .map(|it| it.plan().unwrap())
        .collect();
    let drawn = episodes(&varied, &Reach::default(), 30);
    plans.extend(drawn.into_iter().map(|(plan, _)| plan));
    let fixed = grammar("raft-node", &[("groups", "3")]);
    plans.push(fixed.variants[0].plan().unwrap());

    let has_groups = |plan: &&Plan| plan.system.definition.groups.is_some();
    assert!(plans.iter().filter(has_groups).count() > 3);
    assert!(!plans.iter().filter(has_groups).any(has_bank));
    assert!(plans.iter().any(has_bank));
}

#[test]
fn each_variant_of_the_settings_has_its_founders_crash_in_the_middle_of_an_addition() {
    let grammar = grammar("raft-node", &[]);
    let mut interrupted = 0;
    for number in 0..grammar.basics() {
        let mut random = ordeal_system::generator::random(1, "test", number as u64);
        let plan = grammar.basic(number, &Reach::default(), &mut random);
        let playbook = plan.unwrap().loaded.playbook;
        if let (Some(2), [_, add, crash]) = (playbook.founders, &playbook.faults[..]) {
            assert_eq!(add.when.from, Some(Cue::BeforePrevious));
            assert_eq!(crash.when.from, Some(Cue::Previous));
            let founders = Target::Names(vec!["n1".into(), "n2".into()]);
            assert_eq!(crash.fault, Fault::kill(founders));
            interrupted += 1;
        }
    }
    assert_eq!(interrupted, grammar.variants.len());
}

#[test]
fn a_mistake_in_the_condition_of_a_workload_names_its_cause() {
    for (promises, message) in [
        ("{only_if: {bnak: groups == 1}}", "did you mean `bank`?"),
        ("{only_if: {set: reads == lease}}", "or a text in quotes"),
        (
            "{only_if: {./mine.py: true}, workloads: [./mine.py]}",
            "is a program",
        ),
        (
            "{only_if: {bank: groups == 9}, workloads: [bank]}",
            "`bank` needs `groups == 9`",
        ),
    ] {
        let folder = tempfile::tempdir().unwrap();
        let source = Source {
            file: folder.path().join("mine.yaml"),
            text: format!("extends: raft-node\nname: mine\npromises: {promises}\n"),
        };
        std::fs::write(&source.file, &source.text).unwrap();
        let Err(error) = Subject::of(source, &BTreeMap::new(), 1) else {
            panic!("{promises} is accepted");
        };
        assert!(format!("{error:#}").contains(message), "{error:#}");
    }
}
