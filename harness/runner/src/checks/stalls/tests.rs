use std::collections::BTreeSet;

use ordeal_store::verdict::TurnOutcome;
use ordeal_yaml::source::Source;
use ordeal_yaml::units::Span;
use rand::RngExt;

use super::*;
use crate::plan::Plan;
use crate::tally::silences::tests::{SECOND, silences};

/// A fault from 2 s to 16 s. A partition drops the packets of each pair's second node on the first.
fn fault(text: &str, targets: &[&str], cuts: &[(&str, &str)]) -> FaultRecord {
    let mut fault = FaultRecord::example(text, targets, 2..16, TurnOutcome::Effective);
    for (node, from) in cuts {
        fault
            .grudge
            .entry((*node).into())
            .or_default()
            .insert((*from).into());
    }
    fault
}

fn promise(during: Option<While>) -> Availability {
    Availability {
        within: Span::seconds(10),
        despite: Vec::new(),
        during,
    }
}

fn stalls_of(
    clients: [&str; 3],
    faults: &[FaultRecord],
    contacts: &Contacts,
    fails_over: bool,
) -> Vec<Stall> {
    let folder = tempfile::tempdir().unwrap();
    let system =
        format!("{{extends: raft-node, name: mine, promises: {{fails_over: {fails_over}}}}}");
    std::fs::write(folder.path().join("mine.yaml"), system).unwrap();
    let source = Source {
        file: folder.path().join("x.yaml"),
        text: "{name: x, system: ./mine.yaml, nodes: 3, workloads: [{kind: register}]}".into(),
    };
    let plan = Plan::of(ordeal_playbook::parse(source).unwrap(), 1).unwrap();
    let facts = Facts {
        system: &plan.system,
        faults,
        exits: &[],
        members: &[],
        contacts,
        silences: &silences(&clients),
    };
    find(&facts, Some(&promise(Some(While::Majority))))
}

const FAILING: &str = "++--------------++";

#[test]
fn a_silence_is_a_stall_only_if_a_majority_could_serve() {
    let isolated = [("n1", "n2"), ("n1", "n3")];
    let all_apart = [("n1", "n2"), ("n1", "n3"), ("n3", "n2")];
    for (fault, nodes) in [
        (fault("partition: one", &["n1"], &isolated), Some("n2 n3")),
        (
            fault("partition: link", &[], &[("n1", "n3"), ("n3", "n2")]),
            Some("n1 n2"),
        ),
        (fault("partition: random", &[], &all_apart), None),
        (fault("kill: one", &["n2"], &[]), Some("n1 n3")),
        (fault("kill: majority", &["n1", "n2"], &[]), None),
        (fault("pause: majority", &["n1", "n2"], &[]), None),
        (
            fault("disk: {stall-fsync: 1min}", &["n1"], &[]),
            Some("n2 n3"),
        ),
        (fault("disk: {stall-fsync: 1min}", &["n1", "n3"], &[]), None),
        (fault("loss: {share: 90%}", &["n1"], &[]), None),
    ] {
        let stalls = stalls_of(
            [FAILING; 3],
            std::slice::from_ref(&fault),
            &Vec::new(),
            true,
        );
        assert_eq!(
            stalls.first().map(|it| it.nodes.join(" ")).as_deref(),
            nodes,
            "{fault:?}"
        );
        assert_eq!(stalls_of([FAILING; 3], &[fault], &Vec::new(), false), []);
    }
    assert_eq!(stalls_of([FAILING; 3], &[], &Vec::new(), false).len(), 1);
}

#[test]
fn a_cluster_does_not_stall_if_a_write_succeeds_or_its_majority_is_not_asked() {
    let kill = [fault("kill: one", &["n1"], &[])];
    for other in ["++------+-------++", "++              ++"] {
        assert_eq!(
            stalls_of([FAILING, FAILING, other], &kill, &Vec::new(), true),
            []
        );
    }
}

#[test]
fn one_key_can_stall_while_the_others_take_writes() {
    let clients = ["++bbbbbbbbbbbbbb++"; 3];
    let stalls = stalls_of(clients, &[], &Vec::new(), true);
    assert_eq!(stalls[0].key.as_deref(), Some("b"));
    assert!(is_promised(&stalls[0], Some(&promise(None))));
    // The key may be on that node alone.
    assert_eq!(
        stalls_of(
            clients,
            &[fault("kill: one", &["n1"], &[])],
            &Vec::new(),
            true
        ),
        []
    );
}

#[test]
fn the_harnesss_own_trouble_never_counts_against_the_system() {
    let verdict = |contact: Contact| {
        let stalls = stalls_of(
            [FAILING; 3],
            &[],
            &vec![(4 * SECOND..12 * SECOND, contact)],
            true,
        );
        judge(
            &promise(Some(While::Majority)),
            &Vec::from_iter(&stalls),
            &|_, _| Vec::new(),
        )
        .verdict
    };
    assert_eq!(
        verdict(Contact::Good { run_ms: vec![0; 3] }),
        Verdict::Invalid
    );
    assert_eq!(verdict(Contact::Starved), Verdict::Unknown);
    // A gap makes these runs unknown.
    assert_eq!(verdict(Contact::Suspended), Verdict::Valid);
    assert_eq!(
        verdict(Contact::Unreachable(vec!["n2".into()])),
        Verdict::Valid
    );
}

/// Tries every set of nodes at every tick.
fn longest_by_brute_force(model: &ClusterModel, silence: &Silence, nodes: usize) -> u64 {
    let serves = |set: &BTreeSet<usize>, tick: u64| {
        let voters = &model.voters.iter().rfind(|it| it.0 <= tick).unwrap().1;
        let is_needed = |node| set.contains(&node) || model.supporting.contains(&node);
        let mut active = model.obstacles.iter().filter(|it| it.0.contains(&tick));
        set.is_subset(voters)
            && 2 * set.len() > voters.len()
            && set
                .iter()
                .all(|node| silence.asked[node].iter().any(|it| it.contains(&tick)))
            && active.all(|(_, obstacle)| match *obstacle {
                Obstacle::Down(node) => !is_needed(node),
                Obstacle::Cut(one, other) => !(is_needed(one) && is_needed(other)),
                Obstacle::Unknown => false,
            })
    };
    let mut longest = 0;
    for bits in 0..1 << nodes {
        let (set, mut length) = ((0..nodes).filter(|it| bits >> it & 1 == 1).collect(), 0);
        for tick in silence.period.clone() {
            length = if serves(&set, tick) { length + 1 } else { 0 };
            longest = longest.max(length);
        }
    }
    longest
}

#[test]
fn the_search_agrees_with_brute_force_on_random_schedules() {
    const TICKS: u64 = 24;
    let seed = std::env::var("ORDEAL_SEED").map_or(1, |it| it.parse().unwrap());
    let mut found = 0;
    for round in 0..600 {
        let mut random = ordeal_system::generator::random(seed, "schedule", round);
        let nodes = random.random_range(1..=6);
        let mut model = ClusterModel {
            voters: vec![(0, (0..nodes).collect())],
            ..ClusterModel::default()
        };
        model
            .supporting
            .extend(random.random_bool(0.2).then_some(nodes));
        if random.random_bool(0.3) {
            let voters = (0..nodes).filter(|_| random.random_bool(0.8)).collect();
            model.voters.push((random.random_range(1..TICKS), voters));
        }
        for _ in 0..random.random_range(0..10) {
            let [one, other] = [(); 2].map(|()| random.random_range(0..=nodes));
            let obstacle = match random.random_range(0..12) {
                0 => Obstacle::Unknown,
                kind if kind < 4 || one == other => Obstacle::Down(one),
                _ => Obstacle::Cut(one, other),
            };
            let start = random.random_range(0..TICKS);
            model
                .obstacles
                .push((start..random.random_range(start + 1..=TICKS), obstacle));
        }
        let mut silence = Silence::default();
        silence.period = 0..TICKS;
        for node in 0..nodes {
            let pause = random.random_range(1..2 * TICKS);
            let periods = [0..pause.min(TICKS), pause + 2..TICKS];
            silence.asked.insert(
                node,
                periods.into_iter().filter(|it| !it.is_empty()).collect(),
            );
        }
        let longest = search::longest(&model, &silence, Quorum::Majority)
            .map_or(0, |(it, _)| it.end - it.start);
        let expected = longest_by_brute_force(&model, &silence, nodes);
        assert_eq!(
            longest, expected,
            "ORDEAL_SEED={seed}, round {round}: {model:?} {silence:?}"
        );
        found += u32::from((1..TICKS).contains(&longest));
    }
    assert!(found > 300, "{found}");
}
