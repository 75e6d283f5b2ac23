//! Accidents that leave every node answering: health, refusals and advice must agree about them.

use ordeal_system::Configuration;

use super::super::{Commit, HostState, Presence, Renewal, Snapshot, Wish, plan};
use super::abilities;
use crate::daemons::Verb;
use crate::health::Health;
use crate::health::HealthState::{Critical, Degraded, Healthy};
use crate::identity::clusters::Origin;
use crate::plan::{FaultImpact, objections_to_fault};

fn names<T: FromIterator<String>>(text: &str) -> T {
    text.split_whitespace().map(str::to_owned).collect()
}

/// Three voters that run, with n1 as their leader.
fn cluster(change: impl FnOnce(&mut Configuration)) -> Snapshot {
    let host = |id| HostState {
        id,
        presence: Presence::Running,
        has_data: true,
        responds: true,
        may_be_member: true,
        ..HostState::default()
    };
    let mut members = Configuration {
        voters: names("n1 n2 n3"),
        reachable: names("n1 n2 n3"),
        ..Configuration::default()
    };
    change(&mut members);
    Snapshot {
        system: abilities("raft-node"),
        hosts: (1..=3).map(|id| (format!("n{id}"), host(id))).collect(),
        members: Some(members),
        other_groups: Vec::new(),
        leader: Some("n1".into()),
        lags: [].into(),
        commit: Commit::Proven,
        disks: None,
    }
}

fn stopped() -> Snapshot {
    let mut seen = cluster(|_| ());
    for node in ["n1", "n2", "n3"] {
        seen.set(node, Presence::Stopped);
    }
    Snapshot {
        members: None,
        leader: None,
        ..seen
    }
}

fn objections(seen: &Snapshot, wish: &Wish) -> String {
    plan(seen, wish).unwrap().objections().join("; ")
}

#[test]
fn a_weakness_is_named_and_protects_the_nodes_that_make_up_for_it() {
    let mut groups = cluster(|_| ());
    groups
        .other_groups
        .extend(cluster(|it| it.voters = names("n1 n2")).members);
    for (seen, may_stop, text) in [
        (cluster(|_| ()), "n1 n2 n3", ""),
        (
            cluster(|it| it.unwritable = [("n3".into(), "full".into())].into()),
            "n3",
            "n3 cannot write: full",
        ),
        (
            cluster(|it| it.cut_links = [("n2".into(), "n3".into())].into()),
            "n2 n3",
            "n2 cannot connect to n3",
        ),
        (
            cluster(|it| it.never_leading = names("n2 n3")),
            "n2 n3",
            "too few voters may lead",
        ),
        (
            cluster(|it| it.stalled = names("n3")),
            "n3",
            "n3 responds but has not stored a new entry",
        ),
        (groups, "n3", "one group has only the voters n1 n2"),
    ] {
        let health = Health::of_members(&seen);
        assert_eq!(
            health.state,
            if text.is_empty() { Healthy } else { Degraded },
            "{text}"
        );
        assert!(
            [health.problems, seen.advice()]
                .concat()
                .concat()
                .contains(text),
            "{text}"
        );
        assert_eq!(
            seen.summary().unwrap().contains("survives 1"),
            text.is_empty(),
            "{text}"
        );
        let allowed = seen
            .nodes(|node, _| objections(&seen, &Wish::Control(Verb::Stop, names(node))).is_empty());
        assert_eq!(allowed.join(" "), may_stop, "{text}");
    }
}

#[test]
fn the_data_of_a_removed_node_is_only_obsolete_once_its_removal_is_committed() {
    let wipe = |is_uncommitted| {
        let seen = cluster(|it| (it.voters, it.is_uncommitted) = (names("n1 n2"), is_uncommitted));
        objections(&seen, &Wish::Wipe(names("n3")))
    };
    assert_eq!(wipe(false), "");
    assert!(wipe(true).contains("all data on n3 will be deleted"));
}

#[test]
fn nothing_is_deleted_without_a_commit() {
    let wipe = Wish::Wipe(names("n3"));
    for commit in [Commit::Unproven, Commit::Failed("timeout".into())] {
        let seen = Snapshot {
            commit,
            ..cluster(|it| it.voters = names("n1 n2"))
        };
        assert!(objections(&seen, &wipe).contains("all data on n3 will be deleted"));
    }
    let retire = Wish::Voters {
        nodes: names("n1 n2"),
        retire: true,
    };
    for (system, is_deleted) in [
        ("raft-node", true),
        ("etcd", true),
        ("hashicorp-raft", false),
    ] {
        for (wish, voters) in [(&wipe, "n1 n2"), (&retire, "n1 n2 n3")] {
            let seen = Snapshot {
                system: abilities(system),
                ..cluster(|it| it.voters = names(voters))
            };
            let plan = plan(&seen, wish).unwrap();
            let last = plan.steps.last().unwrap();
            let loses_a_copy = is_deleted && matches!(wish, Wish::Voters { .. });
            assert_eq!(
                plan.objections().len(),
                usize::from(loses_a_copy),
                "{system}"
            );
            assert_eq!(last.deletes == ["n3"], is_deleted, "{system}");
            assert_eq!(last.sets_aside == ["n3"], !is_deleted, "{system}");
            assert_eq!(
                plan.warnings.concat().contains("`health.commit`"),
                !is_deleted
            );
        }
    }
}

#[test]
fn force_does_not_retire_a_node_whose_removal_is_unproven() {
    let retire = Wish::Voters {
        nodes: names("n1 n2"),
        retire: true,
    };
    let forced = plan(&cluster(|it| it.stalled = names("n2")), &retire).unwrap();
    assert!(forced.objections().concat().contains("all data on n3"));
    let mut course = forced.course();
    course.advance(&forced.steps[0].step);
    let mut after = cluster(|it| it.voters = names("n1 n2"));
    assert_eq!(course.next(&after).unwrap().to_string(), "wipe n3");
    after.commit = Commit::Failed("timeout".into());
    assert!(course.next(&after).unwrap_err().ends_with("the data stays"));
}

#[test]
fn a_cluster_that_answers_but_commits_nothing_is_critical_and_is_not_changed() {
    let failed = Snapshot {
        commit: Commit::Failed("timeout".into()),
        ..cluster(|_| ())
    };
    for seen in [failed, cluster(|it| it.stalled = names("n2 n3"))] {
        let health = Health::of_members(&seen);
        assert_eq!(health.state, Critical);
        assert!(health.problems[0].starts_with("writes fail"));
        assert!(!seen.summary().unwrap().contains("survives"));
        assert_ne!(
            objections(&seen, &Wish::Control(Verb::Stop, names("n2"))),
            ""
        );
    }
}

#[test]
fn a_voter_that_was_added_by_hand_is_deployed_without_a_quorum() {
    let with_n4 = |is_unrecorded| {
        let mut seen = cluster(|it| {
            (it.voters, it.reachable) = (names("n1 n2 n3 n4"), names("n1 n2"));
            it.is_uncommitted = true;
        });
        seen.set("n3", Presence::Unreachable);
        let n4 = HostState {
            id: 4,
            presence: Presence::Absent,
            is_unrecorded,
            ..HostState::default()
        };
        seen.hosts.insert("n4".into(), n4);
        let join = Wish::Deploy {
            nodes: names("n4"),
            join: true,
        };
        let is_advised = seen
            .advice()
            .concat()
            .contains("`ordeal cluster deploy --join n4`");
        [
            seen.is_uncommitted("n4"),
            is_advised,
            objections(&seen, &join).is_empty(),
        ]
    };
    assert_eq!(with_n4(true), [true; 3]);
    // A host that was reinstalled has forgotten its votes.
    assert_eq!(with_n4(false), [false; 3]);
}

#[test]
fn a_cluster_that_is_down_is_configured_before_it_starts() {
    let wish = Wish::Restart(Renewal::Parameters([].into()), Vec::new());
    let steps = |seen: &Snapshot| {
        let plan = plan(seen, &wish).unwrap();
        assert_eq!(plan.objections(), [""; 0]);
        plan.steps
            .iter()
            .map(|it| it.step.to_string())
            .collect::<Vec<_>>()
            .join("; ")
    };
    assert_eq!(steps(&stopped()), "configure n1, n2, n3; start n1, n2, n3");
    assert_eq!(
        steps(&cluster(|_| ())),
        "configure n2; configure n3; configure n1"
    );
}

#[test]
fn the_secret_is_only_replaced_if_ssh_reaches_every_member() {
    let mut seen = stopped();
    assert_eq!(objections(&seen, &Wish::ReplaceSecret), "");
    seen.set("n3", Presence::Unreachable);
    assert!(plan(&seen, &Wish::ReplaceSecret).is_err());
}

#[test]
fn no_second_cluster_is_founded_beside_a_stopped_one() {
    let mut seen = stopped();
    let blank = HostState {
        id: 4,
        presence: Presence::Absent,
        ..HostState::default()
    };
    seen.hosts.insert("n4".into(), blank);
    let deploy = Wish::Deploy {
        nodes: names("n4"),
        join: false,
    };
    assert!(objections(&seen, &deploy).contains("beside that of n1, n2, n3"));
    for node in ["n1", "n2", "n3"] {
        seen.empty(node);
    }
    assert_eq!(objections(&seen, &deploy), "");
}

#[test]
fn health_is_critical_without_a_quorum_or_a_leader() {
    let state = |reachable, wiped, leader: Option<&str>| {
        let mut seen = cluster(|it| (it.reachable, it.wiped) = (names(reachable), names(wiped)));
        seen.leader = leader.map(str::to_owned);
        Health::of_members(&seen).state
    };
    assert_eq!(state("n1 n2 n3", "", Some("n1")), Healthy);
    assert_eq!(state("n1 n2", "", Some("n1")), Degraded);
    assert_eq!(state("n1 n2 n3", "n3", Some("n1")), Degraded);
    assert_eq!(state("n1 n2", "n2", Some("n1")), Critical);
    assert_eq!(state("n1 n2 n3", "", None), Critical);
    assert_eq!(Health::of_members(&stopped()).state, Critical);
}

#[test]
fn the_last_node_that_may_lead_is_not_configured_away() {
    let mut seen = cluster(|_| ());
    seen.hosts
        .values_mut()
        .for_each(|it| it.may_lead_when_configured = Some(false));
    let configure = |nodes| {
        objections(
            &seen,
            &Wish::Restart(Renewal::Parameters([].into()), names(nodes)),
        )
    };
    assert_eq!(configure("n2 n3"), "");
    assert!(configure("").contains("none of them may lead"));
}

#[test]
fn a_cluster_that_is_down_gets_a_program_without_force() {
    let plan = plan(
        &stopped(),
        &Wish::Restart(Renewal::Program("next".into()), Vec::new()),
    )
    .unwrap();
    let steps: Vec<String> = plan.steps.iter().map(|it| it.step.to_string()).collect();
    assert_eq!(
        steps,
        ["install the program on n1, n2, n3", "start n1, n2, n3"]
    );
    assert!(plan.objections().is_empty());
}

#[test]
fn empty_disks_only_found_a_cluster_if_the_user_has_wiped_them() {
    let mut seen = stopped();
    seen.system.founds_once = true;
    let start = Wish::Control(Verb::Start, Vec::new());
    seen.hosts.values_mut().for_each(|it| it.has_data = false);
    assert!(objections(&seen, &start).contains("would found a new, empty cluster"));
    seen.hosts.values_mut().for_each(|it| it.was_wiped = true);
    assert_eq!(objections(&seen, &start), "");
}

#[test]
fn no_foreign_node_starts_and_only_obsolete_data_is_offered_to_force() {
    for origin in [
        Origin::Obsolete,
        Origin::Neighbour,
        Origin::Clone,
        Origin::Unknown,
    ] {
        let mut seen = cluster(|_| ());
        seen.set("n3", Presence::Stopped);
        let host = seen.hosts.get_mut("n3").unwrap();
        (host.is_foreign, host.origin) = (true, origin);
        assert_ne!(
            objections(&seen, &Wish::Control(Verb::Start, names("n3"))),
            ""
        );
        assert_eq!(
            seen.advice().concat().contains("--force"),
            origin == Origin::Obsolete
        );
    }
}

#[test]
fn clones_of_a_majority_are_not_offered_for_recovery() {
    let mut seen = cluster(|_| ());
    for node in ["n2", "n3"] {
        seen.set(node, Presence::Stopped);
        let host = seen.hosts.get_mut(node).unwrap();
        (host.is_foreign, host.origin) = (true, Origin::Clone);
    }
    assert_eq!(seen.way_to_quorum(), None);
    let refusal = plan(&seen, &Wish::Recover("n2".into())).unwrap_err();
    assert!(refusal.to_string().contains("is a clone"));
}

#[test]
fn a_reinstalled_voter_is_led_back_in_the_way_of_its_system() {
    for (system, command) in [
        ("raft-node", "members readmit n2"),
        ("etcd", "members remove n2"),
    ] {
        let mut seen = cluster(|_| ());
        seen.system = abilities(system);
        seen.empty("n2");
        seen.set("n2", Presence::Absent);
        let same = Wish::Voters {
            nodes: names("n1 n2 n3"),
            retire: false,
        };
        for texts in [
            seen.advice(),
            seen.commands_to_join("n2"),
            plan(&seen, &same).unwrap().warnings,
        ] {
            assert!(texts.concat().contains(command), "{texts:?}");
        }
    }
}

#[test]
fn without_members_stopping_a_majority_warns() {
    let mut seen = cluster(|_| ());
    seen.system.has_members = false;
    seen.members = None;
    let objections = |nodes| {
        plan(&seen, &Wish::Control(Verb::Stop, names(nodes)))
            .unwrap()
            .objections()
            .concat()
    };
    assert_eq!(objections("n1"), "");
    assert!(objections("n1 n2").contains("only 1 of 3 nodes would keep running"));
}

#[test]
fn retiring_down_to_fewer_copies_needs_force() {
    let objections = |nodes, retire| {
        let wish = Wish::Voters {
            nodes: names(nodes),
            retire,
        };
        plan(&cluster(|_| ()), &wish).unwrap().objections().concat()
    };
    assert!(objections("n2", true).contains("leaves 1 of 3 copies"));
    assert!(objections("n1 n2", true).contains("leaves 2 of 3 copies"));
    assert_eq!(objections("n2", false), "");
}

#[test]
fn a_fault_needs_force_if_it_can_lose_the_quorum_or_data() {
    let objections = |down, cut: &[(&str, &str)], destroys_data| {
        let impact = FaultImpact {
            down: names(down),
            cut_links: cut
                .iter()
                .map(|&(from, to)| (from.into(), to.into()))
                .collect(),
            destroys_data,
        };
        objections_to_fault(&cluster(|_| ()), &impact).concat()
    };
    assert_eq!(objections("n1", &[], false), "");
    assert!(objections("n1 n2", &[], false).contains("the quorum would be lost"));
    assert!(objections("n1", &[], true).contains("can destroy data on n1"));

    let all_links = [("n1", "n2"), ("n1", "n3"), ("n2", "n3")];
    assert_eq!(objections("", &all_links[..2], false), "");
    assert!(objections("", &all_links, false).contains("the quorum would be lost"));
}

#[test]
fn force_accepts_no_new_risk_of_a_later_step() {
    let seen = cluster(|it| it.unwritable = [("n3".into(), "full".into())].into());
    let plan = plan(&seen, &Wish::Restart(Renewal::Nothing, names("n2 n3"))).unwrap();
    assert!(plan.risks_quorum());
    let mut course = plan.course();
    course.advance(&course.next(&seen).unwrap());
    assert!(course.next(&seen).is_ok());
    let without_n2 = cluster(|it| it.reachable = names("n1 n3"));
    assert!(
        course
            .next(&without_n2)
            .unwrap_err()
            .contains("the quorum would be lost")
    );
}

#[test]
fn a_backup_needs_no_spare_voter_but_a_node_that_is_up_to_date() {
    let backup = |seen: Snapshot, node: Option<&str>| {
        let wish = Wish::Backup {
            file: "backup".into(),
            node: node.map(Into::into),
        };
        let plan = plan(&seen, &wish).ok()?;
        plan.objections()
            .is_empty()
            .then(|| plan.steps[0].step.to_string())
    };
    let from = |node| Some(format!("copy the data of {node} while it serves"));
    let stalled = || cluster(|it| it.stalled = names("n2"));
    assert_eq!(backup(stalled(), None), from("n3"));
    assert_eq!(backup(stalled(), Some("n2")), None);
    assert_eq!(
        backup(cluster(|it| it.voters = names("n1")), None),
        from("n1")
    );
    assert_eq!(
        backup(cluster(|it| it.voters = names("n1")), Some("n2")),
        None
    );
    assert_eq!(backup(cluster(|it| it.reachable = names("n1")), None), None);
    let full = cluster(|it| {
        it.unwritable = it
            .voters
            .iter()
            .map(|voter| (voter.clone(), "full".into()))
            .collect();
    });
    assert_eq!(backup(full, None), from("n2"));
}
