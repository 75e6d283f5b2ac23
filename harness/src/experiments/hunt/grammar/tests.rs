use std::collections::BTreeSet;

use super::super::reach::Reach;
use super::*;
use crate::playbook::Cue;

fn grammar(system: &str, set: &[(&str, &str)]) -> Grammar {
    let set = set.iter().map(|(name, it)| ((*name).into(), (*it).into()));
    let subject = Subject::find(system, &set.collect(), 1).unwrap();
    Grammar::new(&subject).unwrap().0
}

fn episodes(grammar: &Grammar, guide: &dyn Guide, count: usize) -> Vec<(Plan, Vec<Aim>)> {
    let mut random = ordeal_system::generator::random(1, "test", 0);
    let drawn = (0..count).map(|_| grammar.draw(guide, &mut random));
    drawn
        .map(|it| it.unwrap_or_else(|why| panic!("{why:#}")))
        .collect()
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
        assert!(kinds_of(plan).len() <= 6 && playbook.workloads.len() <= WORKLOADS_MAX);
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
    assert!(aims.contains(OVERLAP) && aims.contains("member-joined"));
    assert!(setups.len() > 50 && setups.first().unwrap().0 == 1 && setups.last().unwrap().0 == 3);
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
        let drawn = episodes(&grammar, &Fixed(Duration::from_millis(millis)), 10);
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
