//! Partitions and daemon faults on the nodes of a lab: they take effect and leave nothing behind.

use crate::support::scene::with_scene;
use crate::support::{Lab, assert_contains};
use ordeal_control::daemon::State;
use ordeal_nemesis::NemesisError;

/// True if a node can connect to another's SSH port within a number of seconds.
fn connects(lab: &Lab, node: &str, other: &str, timeout: &str) -> bool {
    let connect = format!("exec 3<>/dev/tcp/{other}/22");
    lab.exec_ok(node, &["timeout", timeout, "bash", "-c", &connect])
}

/// Waits long enough even for a busy machine.
fn reaches(lab: &Lab, node: &str, other: &str) -> bool {
    connects(lab, node, other, "20")
}

fn is_cut(lab: &Lab, node: &str, other: &str) -> bool {
    !connects(lab, node, other, "0.5")
}

#[test]
fn a_partition_cuts_only_its_own_links() {
    with_scene(Lab::of_root("cuts", 3), async |lab, scene| {
        let before = lab.rules("n1");
        let leader = scene.install("partition: leader").await;
        assert_eq!(leader.action, "n1 n3 | n2");
        assert_eq!(scene.outstanding(), 1);
        assert!(is_cut(lab, "n1", "n2") && is_cut(lab, "n2", "n3"));
        assert!(reaches(lab, "n1", "n3") && reaches(lab, "control", "n2"));

        let link = scene
            .install("partition: {shape: link, groups: [[n1], [n3]]}")
            .await;
        assert!(is_cut(lab, "n1", "n3"));
        let healed = scene.heal(&leader).await;
        assert!(healed.dropped_packets > 0, "{healed:?}");
        assert!(
            reaches(lab, "n1", "n2") && is_cut(lab, "n1", "n3"),
            "only the first partition is healed"
        );
        scene.heal(&link).await;
        assert!(reaches(lab, "n1", "n3"));
        assert_eq!(lab.rules("n1"), before);
        assert_eq!(scene.outstanding(), 0);
    });
}

#[test]
fn a_partition_can_be_repeated_exactly() {
    with_scene(Lab::of_root("shapes", 5), async |lab, scene| {
        let shapes = [
            "one", "minority", "majority", "halves", "ring", "bridge", "random", "one-way", "link",
        ];
        for shape in shapes {
            let first = scene.install(&format!("partition: {shape}")).await;
            scene.heal(&first).await;
            let again = scene.nemesis.install(&first.settled, &mut scene.rng).await;
            assert_eq!(again.expect("install").grudge, first.grudge);
            for healed in scene.nemesis.heal_all().await {
                healed.expect("heal");
            }
        }
        for node in scene.control.sessions().map(|session| session.name()) {
            assert!(
                !lab.rules(node).contains("ORDEAL"),
                "rules are left on {node}"
            );
        }
    });
}

#[test]
fn killed_stopped_and_paused_daemons_run_again_after_the_heal() {
    with_scene(Lab::of_root("daemons", 3), async |lab, scene| {
        for (fault, during) in [
            ("kill: leader", State::Stopped),
            ("stop: leader", State::Stopped),
            ("pause: leader", State::Paused(0)),
        ] {
            let before = scene.state("n2").await;
            let installed = scene.install(fault).await;
            assert_eq!(installed.targets, ["n2"]);
            let state = match scene.state("n2").await {
                State::Paused(_) => State::Paused(0),
                other => other,
            };
            assert_eq!(state, during, "{fault}");
            scene.heal(&installed).await;
            let after = scene.state("n2").await;
            assert!(matches!(after, State::Running(_)), "{fault}: {after:?}");
            assert_eq!(
                after == before,
                during == State::Paused(0),
                "only a paused daemon keeps its process"
            );
        }
        // Several faults together never stop a majority by accident.
        scene.install("kill: minority").await;
        let error = scene.attempt("pause: minority").await;
        assert!(error.expect_err("no minority is left").is_only_bad_timing());
        let error = scene.attempt("kill: n7").await;
        assert!(matches!(error, Err(NemesisError::UnknownNode { .. })));
        for healed in scene.nemesis.heal_all().await {
            healed.expect("heal");
        }
        assert_eq!(scene.outstanding(), 0);
        assert_eq!(lab.exec("n1", &["ls", "/run/ordeal/undo"]).stdout, "");
    });
}

#[test]
fn a_daemon_runs_again_when_the_last_fault_that_stops_it_is_healed() {
    with_scene(Lab::of_root("held", 1), async |_, scene| {
        // A restart stays active, but does not keep the daemon down.
        let restart = scene.install("restart: {}").await;
        for fault in ["kill: n1", "pause: n1"] {
            let first = scene.install(fault).await;
            let second = scene.install(fault).await;
            for (id, runs) in [(first.id, false), (second.id, true)] {
                scene.nemesis.heal(id).await.expect("heal");
                let state = scene.state("n1").await;
                assert_eq!(matches!(state, State::Running(_)), runs, "{fault}");
            }
        }
        scene.heal(&restart).await;
    });
}

#[test]
fn a_partly_installed_fault_is_undone() {
    with_scene(Lab::of_root("whole", 3), async |lab, scene| {
        scene.nemesis.prepare().await.expect("prepare");
        // Break iptables on n3.
        lab.exec(
            "n3",
            &["mount", "--bind", "/bin/false", "/usr/sbin/iptables"],
        );
        assert_contains(&scene.error("partition: leader").await, &["n3"]);
        assert!(!lab.rules("n1").contains("ORDEAL") && reaches(lab, "n1", "n2"));
    });
}

#[test]
fn a_partition_that_a_firewall_reload_removed_is_reported() {
    with_scene(Lab::of_root("flushed", 3), async |lab, scene| {
        let partition = scene.install("partition: leader").await;
        lab.exec("n3", &["iptables", "--flush"]);
        let error = scene.nemesis.heal(partition.id).await;
        let error = error.expect_err("it ended early").to_string();
        assert_contains(&error, &["n3"]);
        assert!(!lab.rules("n3").contains("ORDEAL"));
    });
}
