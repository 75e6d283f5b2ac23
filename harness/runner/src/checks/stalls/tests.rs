use std::collections::BTreeSet;

use ordeal_checker::Verdict;
use ordeal_checker::history::{Process, Type};
use ordeal_store::verdict::failure::Failure;
use ordeal_store::verdict::{BY_HAND, Property, RECOVERY, Results, TurnOutcome, excuses};
use ordeal_system::Outcome;
use ordeal_yaml::source::Source;
use ordeal_yaml::units::Span;
use rand::RngExt;

use super::model::Obstacle;
use super::*;
use crate::plan::Plan;
use crate::recorder::Line;
use crate::tally::timeline::tests::{SECOND, timeline, timeline_of};
use crate::tally::{Access, Measurement, Tally};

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
        hold_faults: false,
    }
}

/// The stalls of three nodes, whose system file has these `promises`.
fn stalls_under(
    promises: &str,
    promise: Option<&Availability>,
    timeline: &Timeline,
    faults: &[FaultRecord],
    contacts: &Contacts,
) -> Vec<Stall> {
    let folder = tempfile::tempdir().unwrap();
    let system = format!("{{extends: raft-node, name: mine, promises: {{{promises}}}}}");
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
        layouts: &[],
        groups: &KeyGroups::default(),
        contacts,
        timeline,
    };
    find(&facts, promise)
}

/// The stalls under a playbook's promise, which takes precedence over the system's.
fn stalls_of(
    clients: [&str; 3],
    faults: &[FaultRecord],
    contacts: &Contacts,
    fails_over: bool,
) -> Vec<Stall> {
    let during = if fails_over {
        While::Majority
    } else {
        While::All
    };
    let promise = promise(Some(during));
    stalls_under(
        "fails_over: false",
        Some(&promise),
        &timeline(&clients),
        faults,
        contacts,
    )
}

fn properties_of(stalls: &[Stall], recovery: Option<&Property>) -> Vec<Property> {
    properties(stalls, None, &Counts::default(), recovery, &|_, _| {
        Vec::new()
    })
}

fn verdict_of(stalls: &[Stall]) -> Verdict {
    let all = properties_of(stalls, None).into_iter();
    all.map(|it| it.verdict).fold(Verdict::Valid, Verdict::and)
}

/// The verdict on the writes of one client, under a promise of 3 s for the time between faults.
pub(crate) fn verdict_between_faults(
    seconds: &str,
    faults: &[FaultRecord],
    despite: &[&str],
) -> Verdict {
    let promise = Availability {
        within: Span::seconds(3),
        despite: despite.iter().map(ToString::to_string).collect(),
        ..promise(None)
    };
    let timeline = timeline(&[seconds]);
    verdict_of(&stalls_under(
        "available_within: 1h",
        Some(&promise),
        &timeline,
        faults,
        &Vec::new(),
    ))
}

const FAILING: &str = "++--------------++";

#[test]
fn a_stall_is_invalid_if_the_system_promises_less_and_unknown_without_a_promise() {
    let kill = [fault("kill: one", &["n1"], &[])];
    for (promises, expected) in [
        ("available_within: 10s", Verdict::Invalid),
        ("available_within: 20s", Verdict::Valid),
        ("available_within: 10s, fails_over: false", Verdict::Valid),
        ("available_within: 10s, except: [kill]", Verdict::Unknown),
        ("available_within: null", Verdict::Unknown),
        ("available_within: null, fails_over: false", Verdict::Valid),
    ] {
        let stalls = stalls_under(promises, None, &timeline(&[FAILING; 3]), &kill, &Vec::new());
        assert_eq!(verdict_of(&stalls), expected, "{promises}");
    }
}

#[test]
fn one_stall_is_one_finding() {
    let findings = |clients, promises, promise: Option<Availability>, recovery: Option<Verdict>| {
        let stalls = stalls_under(
            promises,
            promise.as_ref(),
            &timeline(&[clients; 3]),
            &[],
            &Vec::new(),
        );
        let recovery = recovery.map(|verdict| Property::new(RECOVERY, verdict, None));
        let mut all = properties_of(&stalls, recovery.as_ref());
        all.extend(recovery);

        let results = Results::unfinished(false).with_properties(all);
        let failures = Failure::all(&results)
            .into_iter()
            .chain(Failure::undecided(&results));
        failures
            .map(|it| it.property().to_owned())
            .collect::<Vec<_>>()
    };

    let endless = "++----------------";
    for promises in ["available_within: 10s", "available_within: null"] {
        for during in [None, Some(While::Majority)] {
            assert_eq!(
                findings(FAILING, promises, Some(promise(during)), None),
                ["availability"]
            );
            assert_eq!(
                findings(
                    endless,
                    promises,
                    Some(promise(during)),
                    Some(Verdict::Invalid)
                ),
                [RECOVERY]
            );
        }
        assert_eq!(
            findings(endless, promises, None, Some(Verdict::Invalid)),
            [RECOVERY]
        );
    }
    assert_eq!(
        findings(
            endless,
            "available_within: 10s",
            None,
            Some(Verdict::Unknown)
        ),
        ["availability"]
    );
    assert_eq!(
        findings(FAILING, "available_within: null", None, None),
        ["progress"]
    );
}

#[test]
fn between_faults_an_outage_needs_failures_that_no_fault_excuses() {
    for (seconds, fault, expected) in [
        ("+- - -+", "partition: one", Verdict::Invalid),
        ("+--+--+", "partition: one", Verdict::Valid),
        ("+-        -+", "partition: one", Verdict::Valid),
        ("+-----+", "kill: one", Verdict::Valid),
        ("+------+", "kill: one", Verdict::Invalid),
        ("+------+", BY_HAND, Verdict::Unknown),
    ] {
        let mut faults = [FaultRecord::example(
            fault,
            &["n1"],
            1..3,
            TurnOutcome::Effective,
        )];
        excuses::settle(&mut faults, &[]);
        let verdict = verdict_between_faults(seconds, &faults, &["partition"]);
        assert_eq!(verdict, expected, "{seconds} {fault}");
    }
}

#[test]
fn a_promise_for_the_time_between_faults_needs_a_write_after_the_last_one() {
    let verdict = |outcome| {
        let tally = Tally::new(1, []);
        tally.healed(SECOND);
        let line = Line::of(
            Process::Client(0),
            Type::Ok,
            "write",
            &serde_json::Value::Null,
        );
        tally.count(
            3 * SECOND,
            line,
            Measurement::example(Access::Write, outcome, 0, 2 * SECOND),
        );
        properties(&[], Some(&promise(None)), &tally.counts(), None, &|_, _| {
            Vec::new()
        })[0]
            .verdict
    };
    assert_eq!(
        [Outcome::Ok, Outcome::Info].map(verdict),
        [Verdict::Valid, Verdict::Unknown]
    );
}

#[test]
fn writes_that_hang_prove_a_stall_even_if_a_later_one_is_answered_first() {
    let verdict = |clients| verdict_of(&stalls_of([clients; 3], &[], &Vec::new(), true));
    assert_eq!(verdict("++              +w"), Verdict::Invalid);
    assert_eq!(verdict("++              ++"), Verdict::Valid);
    assert_eq!(verdict("+++++++++++++++++w"), Verdict::Valid);
}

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
fn a_write_ends_an_outage_and_a_node_that_is_not_asked_leaves_it_unknown() {
    let kill = [fault("kill: one", &["n1"], &[])];
    let idle = "++              ++";
    for (clients, expected) in [
        ([FAILING; 3], Verdict::Invalid),
        ([FAILING, FAILING, "++------+-------++"], Verdict::Valid),
        ([FAILING, FAILING, idle], Verdict::Unknown),
        (
            [idle, "++-------       ++", "++       -------++"],
            Verdict::Unknown,
        ),
        (["++-            -++"; 3], Verdict::Valid),
    ] {
        let stalls = stalls_of(clients, &kill, &Vec::new(), true);
        assert_eq!(verdict_of(&stalls), expected, "{clients:?}");
    }
}

#[test]
fn a_promise_that_holds_names_a_longer_outage_that_it_does_not_cover() {
    let promise = promise(Some(While::Majority));
    let notes = |clients| {
        let mut counts = Counts::default();
        counts.timeline = timeline(&[clients; 3]);
        properties(&[], Some(&promise), &counts, None, &|_, _| Vec::new())[0]
            .report
            .notes
            .len()
    };
    assert_eq!(["++---++", FAILING].map(notes), [0, 1]);
}

#[test]
fn one_key_can_stall_while_the_others_take_writes() {
    let clients = ["++bbbbbbbbbbbbbb++"; 3];
    let stalls = stalls_of(clients, &[], &Vec::new(), true);
    assert_eq!(stalls[0].key.as_deref(), Some("b"));
    let between_faults = stalls_under(
        "available_within: 1h",
        Some(&promise(None)),
        &timeline(&clients),
        &[],
        &Vec::new(),
    );
    assert_eq!(verdict_of(&between_faults), Verdict::Invalid);
    // The key may be on that node alone.
    for (killed, expected) in [
        (&["n1"][..], Verdict::Unknown),
        (&["n1", "n2"], Verdict::Valid),
    ] {
        let stalls = stalls_of(
            clients,
            &[fault("kill: one", killed, &[])],
            &Vec::new(),
            true,
        );
        assert_eq!(verdict_of(&stalls), expected, "{killed:?}");
    }
}

#[test]
fn a_shard_stalls_only_while_its_own_nodes_and_most_electors_could_serve() {
    let folder = tempfile::tempdir().unwrap();
    let source = Source {
        file: folder.path().join("x.yaml"),
        text: "{name: x, system: valkey-cluster, nodes: 6, workloads: [{kind: set}]}".into(),
    };
    let plan = Plan::of(ordeal_playbook::parse(source).unwrap(), 1).unwrap();
    let mut layout = Layout::default();
    let names = |text: &str| text.split(' ').map(str::to_owned).collect();
    for (name, nodes) in [("1", "n1 n4"), ("2", "n2 n5")] {
        let mut group = ordeal_system::Group::default();
        (group.name, group.nodes, group.electors) = (name.into(), names(nodes), names("n1 n2 n3"));
        layout.groups.push(group);
    }
    for (killed, quorum, expected) in [
        (&["n6"][..], None, Some("n1 n2 n3 n5")),
        (&["n3", "n4", "n6"], None, Some("n1 n2 n5")),
        (&["n5"], None, None),
        (&["n2"], None, None),
        (&["n2"], Some(1), Some("n1 n3 n5")),
        (&["n2", "n5"], Some(1), None),
        (&["n1", "n3"], None, None),
    ] {
        layout.groups[1].quorum = quorum;
        let facts = Facts {
            system: &plan.system,
            faults: &[fault("kill: one", killed, &[])],
            exits: &[],
            members: &[],
            layouts: &[(0, layout.clone())],
            groups: &KeyGroups::named(&["1", "2"]),
            contacts: &Vec::new(),
            timeline: &timeline_of(&["++bbbbbbbbbbbbbb++"; 6], true),
        };
        let stalls = find(&facts, Some(&promise(Some(While::Majority))));
        let found = stalls.first().map(|it| it.nodes.join(" "));
        assert_eq!(found.as_deref(), expected, "{killed:?}");
        // Without the group of each key, the same outage is only noticed while all groups could serve.
        let unplaced = Facts {
            timeline: &timeline(&["++bbbbbbbbbbbbbb++"; 6]),
            ..facts
        };
        let doubted = find(&unplaced, Some(&promise(Some(While::Majority))));
        let is_doubted = verdict_of(&doubted) == Verdict::Unknown;
        let all_could_serve = killed == ["n6"] || (killed, quorum) == (&["n2"], Some(1));
        assert_eq!(is_doubted, all_could_serve, "{killed:?}");
        for stall in stalls {
            assert_eq!(stall.group.as_deref(), Some("2"));
        }
        // A promise for the time between faults does not cover it.
        assert_eq!(find(&facts, Some(&promise(None))), []);
    }
}

#[test]
fn a_fault_is_only_held_while_clients_ask_a_majority_in_vain() {
    let source = Source {
        file: "x.yaml".into(),
        text: "{name: x, system: raft-node, nodes: 3, workloads: [{kind: register}]}".into(),
    };
    let plan = Plan::of(ordeal_playbook::parse(source).unwrap(), 1).unwrap();
    for (clients, killed, expected) in [
        ("++------", &["n1"][..], true),
        ("++------", &["n1", "n2"], false),
        ("++-----+", &["n1"], false),
        ("++      ", &["n1"], false),
    ] {
        let mut counts = Counts::default();
        counts.timeline = timeline(&[clients; 3]);
        let faults = [fault("kill: one", killed, &[])];
        let is_held = is_under_way(&plan.system, &faults, &counts, &(6 * SECOND..8 * SECOND));
        assert_eq!(is_held, expected, "{clients} {killed:?}");
    }

    let killed = fault("kill: one", &["n1"], &[]);
    let is_held = |counts: &Counts, faults: &[FaultRecord]| {
        is_under_way(&plan.system, faults, counts, &(6 * SECOND..8 * SECOND))
    };
    let mut counts = Counts::default();
    counts.timeline = timeline(&["++------"; 3]);
    let mut crashed = counts.clone();
    crashed.exits.push(DaemonExit {
        node: "n2".into(),
        role: None,
        start: Some(1),
        time_ns: SECOND,
        code: 1,
        log: String::new(),
        error: None,
    });
    assert!(!is_held(&crashed, std::slice::from_ref(&killed)));

    let mut removed = fault("membership: {do: remove, on: n3}", &["n3"], &[]);
    (removed.start_ns, removed.end_ns) = (0, Some(SECOND));
    let faults = [removed, killed];
    assert!(is_held(&counts, &faults));
    counts.members.push(Membership {
        time: SECOND,
        voters: ["n1".into(), "n2".into()].into(),
        learners: BTreeSet::new(),
    });
    assert!(!is_held(&counts, &faults));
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
        verdict_of(&stalls)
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

/// Tries every set of voters with every set of electors at every tick.
fn longest_by_brute_force(model: &ClusterModel, silence: &Silence, nodes: usize) -> u64 {
    let serves = |own: &BTreeSet<usize>, electors: &BTreeSet<usize>, tick: u64| {
        let voters = &model.voters.iter().rfind(|it| it.0 <= tick).unwrap().1;
        let is_needed = |node| {
            own.contains(&node) || electors.contains(&node) || model.supporting.contains(&node)
        };
        let mut active = model.obstacles.iter().filter(|it| it.0.contains(&tick));
        let is_asked = |node: &usize| silence.asked[node].iter().any(|it| it.contains(&tick));
        own.is_subset(&voters.nodes)
            && voters
                .quorum
                .map_or(2 * own.len() > voters.nodes.len(), |it| own.len() >= it)
            && own.iter().all(is_asked)
            && electors.is_subset(&voters.electors)
            && (2 * electors.len() > voters.electors.len() || voters.electors.is_empty())
            && active.all(|(_, obstacle)| match *obstacle {
                Obstacle::Down(node) => !is_needed(node),
                Obstacle::Cut(one, other) => !(is_needed(one) && is_needed(other)),
                Obstacle::Unknown => false,
            })
    };
    let mut longest = 0;
    let has_electors = model.voters.iter().any(|it| !it.1.electors.is_empty());
    for bits in 0..1 << (nodes + if has_electors { nodes } else { 0 }) {
        let set = |bits: u32| (0..nodes).filter(|it| bits >> it & 1 == 1).collect();
        let (own, electors) = (set(bits), set(bits >> nodes));
        let mut length = 0;
        for tick in silence.period.clone() {
            length = if serves(&own, &electors, tick) {
                length + 1
            } else {
                0
            };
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
        if nodes <= 4 && random.random_bool(0.5) {
            for (_, voters) in &mut model.voters {
                voters.nodes.retain(|_| random.random_bool(0.7));
                voters.quorum = random.random_bool(0.4).then(|| random.random_range(1..=2));
                voters.electors = (0..nodes)
                    .filter(|it| *it == 0 || random.random_bool(0.7))
                    .collect();
            }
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
        let mut silence = Silence {
            period: 0..TICKS,
            ..Silence::default()
        };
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
    assert!(found > 250, "{found}");
}
