use std::path::Path;

use ordeal_store::record::NodeStatus;
use ordeal_store::verdict::TurnOutcome;

use super::*;
use crate::monitors::advances::{APPLIED, TERM};
use crate::plan::Plan;
use crate::tally::timeline::tests::SECOND;
use crate::tally::{KeyGroups, Timeline};

const SECONDS: u64 = 60;
const LEFT_BEHIND: &str = "leaves a member behind while it takes writes";
const DEPOSED: &str = "loses its leader at large writes";

fn fault(text: &str, seconds: Range<u64>, affected: u64) -> FaultRecord {
    let mut fault = FaultRecord::example(text, &["n1"], seconds, TurnOutcome::Effective);
    fault.affected = Some(affected);
    fault
}

fn narrow(kbit: u32) -> FaultRecord {
    fault(
        &format!("rate: {{on: all, kbit: {kbit}}}"),
        2..SECONDS,
        1000,
    )
}

/// The setbacks of three nodes that must be ready within 30 s. `gauges` has the term and the position of a node in a second.
fn setbacks(faults: &[FaultRecord], gauges: impl Fn(&str, u64) -> [u64; 2]) -> Vec<&'static str> {
    let mut advances = Advances::default();
    for second in 0..SECONDS {
        for node in ["n1", "n2", "n3"] {
            let values = gauges(node, second).map(|value| value as f64);
            advances.note(&NodeStatus {
                time: second * SECOND,
                took_ns: None,
                node: node.into(),
                answered: true,
                leader: Some("n1".into()),
                groups: None,
                gauges: [TERM, APPLIED]
                    .map(String::from)
                    .into_iter()
                    .zip(values)
                    .collect(),
            });
        }
    }

    let plan = Plan::read(
        Path::new("quickstart"),
        &[("nodes".into(), "3".into())].into(),
        Some(1),
    )
    .unwrap();
    let facts = Facts {
        system: &plan.system,
        faults,
        exits: &[],
        members: &[],
        layouts: &[],
        groups: &KeyGroups::default(),
        contacts: &Vec::new(),
        timeline: &Timeline::default(),
    };
    let found = find(&facts, &advances);
    found.iter().map(|setback| setback.behaviour).collect()
}

/// Gauges of a cluster in which n3 does not advance for some seconds.
fn stuck(seconds: Range<u64>) -> impl Fn(&str, u64) -> [u64; 2] {
    move |node, second| {
        let is_stuck = node == "n3" && seconds.contains(&second);
        [1, if is_stuck { seconds.start } else { second }]
    }
}

#[test]
fn a_member_that_stands_still_for_longer_than_a_start_may_take_is_left_behind() {
    assert_eq!(setbacks(&[], stuck(5..45)), [LEFT_BEHIND]);
    assert_eq!(setbacks(&[], stuck(5..SECONDS)), [LEFT_BEHIND]);
    assert!(setbacks(&[], stuck(5..30)).is_empty());
}

#[test]
fn a_cluster_without_writes_leaves_nobody_behind() {
    let lagging = |node: &str, _| [1, if node == "n3" { 7 } else { 9 }];
    assert!(setbacks(&[], lagging).is_empty());
}

#[test]
fn only_the_time_in_which_a_member_could_advance_counts() {
    let after = |fault| setbacks(&[fault], stuck(5..45));
    assert_eq!(after(fault("pause: n1", 2..10, 0)), [LEFT_BEHIND]);
    assert!(after(fault("pause: n1", 20..22, 0)).is_empty());
    assert_eq!(after(narrow(4000)), [LEFT_BEHIND]);
    assert!(after(narrow(64)).is_empty());
}

#[test]
fn a_narrow_link_gets_the_time_for_its_data() {
    let after_writes = |count| {
        let ballast = fault("ballast: {bytes: 500000, rate: 4/s}", 0..1, count);
        setbacks(&[ballast, narrow(4000)], stuck(5..45))
    };
    assert_eq!(after_writes(4), [LEFT_BEHIND]);
    assert!(after_writes(20).is_empty());
}

#[test]
fn elections_at_large_writes_count_if_the_links_have_room_and_nothing_else_is_in_the_way() {
    let every = |seconds: u64| move |_: &str, second| [1 + second / seconds, second];
    let ballast = |bytes: u32| {
        let text = format!("ballast: {{bytes: {bytes}, rate: 0.2/s}}");
        fault(&text, 4..24, 4)
    };

    assert_eq!(
        setbacks(&[narrow(4000), ballast(500_000)], every(5)),
        [DEPOSED]
    );
    assert!(setbacks(&[narrow(4000), ballast(500_000)], every(10)).is_empty());
    assert!(setbacks(&[narrow(4000), ballast(1_000_000)], every(5)).is_empty());
    assert!(setbacks(&[ballast(500_000)], every(5)).is_empty());

    let disturbed = [narrow(4000), ballast(500_000), fault("kill: n1", 9..10, 0)];
    assert!(setbacks(&disturbed, every(5)).is_empty());
}
