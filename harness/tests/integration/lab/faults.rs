//! Faults of processors, memory, packets, disks and clocks on the nodes of a lab. Each takes effect
//! and leaves nothing behind, or is rejected with a reason.

use ordeal_control::Session;
use ordeal_control::daemon::State;
use ordeal_nemesis::NemesisError;

use crate::support::scene::with_scene;
use crate::support::{Lab, assert_contains, skip, wait_until};

async fn sh(session: &Session, script: &str) -> String {
    session
        .run(["sh", "-c", script])
        .await
        .expect("it runs")
        .stdout
}

async fn assert_clean(session: &Session) {
    let left = sh(
        session,
        "ls /run/ordeal/undo; iptables-save | grep ORDEAL || :",
    )
    .await;
    assert_eq!(left, "", "fault not removed from {}", session.name());
}

#[test]
fn faults_of_processor_and_memory_are_healed() {
    with_scene(Lab::of_root("work", 2), async |lab, scene| {
        let n1 = scene.control.host("n1").clone();
        let before = scene.state("n1").await;
        let succeeds = |script: &str| lab.exec_ok("n1", &["sh", "-c", script]);

        let slow = scene
            .install("slow: {on: n1, share: 50%, every: 400ms}")
            .await;
        for letter in ["T", "S"] {
            let state = format!("ps -o state= -C sleep | grep -q {letter}");
            wait_until(&state, || succeeds(&state));
        }
        scene.heal(&slow).await;
        assert_eq!(scene.state("n1").await, before);

        let busy = scene.install("busy: {on: n1, threads: 1}").await;
        let burns = "ps -eo args= | grep -q '[b]urn 1'";
        wait_until("the node is busy", || succeeds(burns));
        scene.heal(&busy).await;
        assert!(!succeeds(burns), "still busy after the heal");

        let memory = scene.install("memory: {on: n1, size_mb: 16}").await;
        assert_eq!(sh(&n1, "du -m /dev/shm | cut -f1").await.trim(), "16");
        scene.heal(&memory).await;
        assert_eq!(sh(&n1, "ls /dev/shm").await, "");
        let all = scene.attempt("memory: {on: n1, size_mb: 100000000}").await;
        assert!(
            matches!(all, Err(NemesisError::Unsupported { .. })),
            "{all:?}"
        );
        assert_clean(&n1).await;

        let restart = scene.install("restart: {between: 100ms}").await;
        for node in ["n1", "n2"] {
            assert!(matches!(scene.state(node).await, State::Running(_)));
        }
        assert_ne!(
            scene.state("n1").await,
            before,
            "the daemon was not restarted"
        );
        scene.heal(&restart).await;
        assert_eq!(scene.outstanding(), 0);
    });
}

#[test]
fn some_packets_between_nodes_are_lost() {
    with_scene(Lab::of_root("loss", 2), async |_, scene| {
        let n1 = scene.control.host("n1").clone();
        let loss = scene.install("loss: {on: n1, share: 60%}").await;
        let rules = sh(&n1, "iptables -S").await;
        assert_contains(&rules, &["statistic --mode random --probability 0.6"]);
        // Twenty connections of several packets each: it is practically impossible that none fails.
        let connect = "for n in 1 2 3 4 5 6 7 8 9 10 11 12 13 14 15 16 17 18 19 20; do \
             (timeout 1 bash -c '</dev/tcp/n2/22' 2>/dev/null && echo connected || echo failed) & done; wait";
        let output = sh(&n1, connect).await;
        assert_contains(&output, &["failed"]);
        let healed = scene.heal(&loss).await;
        assert!(healed.dropped_packets > 0);
        let patient = connect.replace("timeout 1 ", "timeout 20 ");
        assert!(!sh(&n1, &patient).await.contains("failed"));
        assert_clean(&n1).await;
    });
}

#[test]
fn packets_are_delayed_if_the_kernel_supports_it() {
    with_scene(Lab::of_root("netem", 2), async |_, scene| {
        let n1 = scene.control.host("n1").clone();
        let connect = "start=$(date +%s%N); timeout 5 bash -c '</dev/tcp/n2/22'; \
                       echo $((($(date +%s%N) - start) / 1000000))";
        match scene.attempt("delay: {on: n1, by: 300ms}").await {
            Ok(delay) => {
                let elapsed_ms: u64 = sh(&n1, connect).await.trim().parse().expect("a number");
                assert!(elapsed_ms >= 300, "{elapsed_ms} ms");
                let second = scene.attempt("rate: {on: n1, kbit: 64}").await;
                assert!(second.expect_err("one at a time").is_only_bad_timing());
                scene.heal(&delay).await;
                assert!(!sh(&n1, "tc qdisc show").await.contains("netem"));
            }
            Err(NemesisError::Unsupported { reason, .. }) => {
                skip(&format!("delay, reorder, duplicate, rate: {reason}"));
                assert_contains(&reason, &["netem", "modprobe"]);
            }
            Err(error) => panic!("{error}"),
        }
        assert_clean(&n1).await;
        assert_eq!(scene.outstanding(), 0);
    });
}

#[test]
fn disk_faults_fill_the_disk_and_discard_unsynced_writes() {
    let lab = Lab::up_with("disk", 2, &["--disk", "64"]);
    with_scene(lab, async |_, scene| {
        let n1 = scene.control.host("n1").clone();
        let full = scene.install("full-disk: {on: n1}").await;
        let write = "head -c 100000 /dev/zero >/var/lib/idle/data && sync /var/lib/idle/data";
        let output = n1
            .run(["sh", "-c", write])
            .await
            .expect_err("no space is left")
            .to_string();
        assert_contains(&output, &["No space left"]);
        scene.heal(&full).await;
        sh(&n1, write).await;

        let files = "cd /var/lib/idle; echo kept >synced; sync -f synced; echo lost >unsynced";
        sh(&n1, files).await;
        match scene.attempt("power-cut: {on: n1}").await {
            Ok(cut) => {
                assert_contains(&cut.remarks.concat(), &["are lost"]);
                assert_eq!(scene.state("n1").await, State::Stopped);
                assert_eq!(sh(&n1, "cat /var/lib/idle/synced").await, "kept\n");
                assert_eq!(
                    sh(&n1, "cat /var/lib/idle/unsynced 2>/dev/null || :").await,
                    ""
                );
                scene.heal(&cut).await;
                assert!(matches!(scene.state("n1").await, State::Running(_)));
            }
            Err(NemesisError::Unsupported { reason, .. }) => {
                skip(&format!("power-cut: {reason}"));
                assert_contains(&reason, &["xfs_io"]);
            }
            Err(error) => panic!("{error}"),
        }
        assert_clean(&n1).await;
    });
}

#[test]
fn a_daemon_does_not_outlive_its_disk_in_a_power_cut() {
    // The variable makes the writer one of the daemon's processes.
    let writer = "ORDEAL_DAEMON=$(ls /run/ordeal/daemons/*.pid) setsid -f sh -c '
            while echo 1<>/var/lib/idle/data; do :; done; echo >/tmp/outlived' >/dev/null 2>&1
        until [ -e /var/lib/idle/data ]; do sleep 0.01; done";
    let lab = Lab::up_with("outlive", 1, &["--disk", "64"]);
    with_scene(lab, async |_, scene| {
        let n1 = scene.control.host("n1").clone();
        sh(&n1, writer).await;
        match scene.attempt("power-cut: {on: n1}").await {
            Ok(cut) => {
                sh(&n1, "test ! -e /tmp/outlived").await;
                scene.heal(&cut).await;
            }
            Err(NemesisError::Unsupported { reason, .. }) => skip(&format!("power-cut: {reason}")),
            Err(error) => panic!("{error}"),
        }
    });
}

#[test]
fn damage_changes_one_file_and_kills_the_daemon() {
    with_scene(Lab::of_root("damage", 1), async |_, scene| {
        let n1 = scene.control.host("n1").clone();
        sh(&n1, "cd /var/lib/idle; head -c 1000 /dev/zero >old; sleep 0.02; head -c 1000 /dev/zero >'the log'").await;
        let cut = scene
            .install("damage: {files: /var/lib/idle/*, bytes: 300}")
            .await;
        assert_contains(&cut.remarks.concat(), &["from 1000 to 700"]);
        assert_eq!(
            sh(&n1, "cd /var/lib/idle; stat -c %s old 'the log'").await,
            "1000\n700\n"
        );
        assert_eq!(scene.state("n1").await, State::Stopped);
        scene.heal(&cut).await;
        let flip = scene
            .install("damage: {files: /var/lib/idle/*, how: flip}")
            .await;
        assert_contains(&flip.remarks.concat(), &["one bit"]);
        assert_eq!(
            sh(&n1, "tr -d '\\0' <'/var/lib/idle/the log' | wc -c").await,
            "1\n"
        );
        scene.heal(&flip).await;
        sh(
            &n1,
            "cd /var/lib/idle; touch -d 2001-01-01 empty; head -c 2000 /dev/zero >big; echo >new",
        )
        .await;
        for (which, file) in [
            ("oldest", "idle/old "),
            ("largest", "idle/big "),
            ("random", " was cut"),
        ] {
            let fault = format!("damage: {{files: /var/lib/idle/*, which: {which}}}");
            let cut = scene.install(&fault).await;
            assert_contains(&cut.remarks.concat(), &[file]);
            scene.heal(&cut).await;
        }
        sh(&n1, "ln -s /var/log /var/lib/idle/link").await;
        let linked = "damage: {files: /var/lib/idle/link/idle.log}";
        assert_contains(&scene.error(linked).await, &["is outside"]);
        sh(&n1, "ln /var/lib/idle/old /var/lib/backup").await;
        let backed_up = "damage: {files: /var/lib/idle/old}";
        assert_contains(&scene.error(backed_up).await, &["hard link"]);
        sh(
            &n1,
            "mkdir /var/lib/idle/other; mount --bind /srv /var/lib/idle/other",
        )
        .await;
        let mounted = "damage: {files: /var/lib/idle, how: rollback, by: 0s}";
        assert_contains(&scene.error(mounted).await, &["another mount"]);
        let none = "damage: {files: /var/lib/idle/no/such/*}";
        assert_contains(&scene.error(none).await, &["/no/such/*"]);
        assert!(
            matches!(scene.state("n1").await, State::Running(_)),
            "the daemon was started again"
        );
        assert_clean(&n1).await;
    });
}

#[test]
fn faults_that_would_harm_the_machine_are_rejected() {
    with_scene(Lab::of_root("refused", 1), async |_, scene| {
        let n1 = scene.control.host("n1").clone();
        for fault in [
            "clock: {by: 10s}",
            "full-disk: {size-mb-max: 1}",
            "power-cut: {folder: /usr}",
        ] {
            let refused = scene.attempt(fault).await;
            assert!(
                matches!(refused, Err(NemesisError::Unsupported { .. })),
                "{fault}: {refused:?}"
            );
        }
        assert!(matches!(scene.state("n1").await, State::Running(_)));
        assert_clean(&n1).await;
        assert_eq!(scene.outstanding(), 0);
    });
}

#[test]
fn a_fault_made_of_commands_is_verified_and_healed() {
    with_scene(Lab::of_root("command", 1), async |_, scene| {
        let n1 = scene.control.host("n1").clone();
        let fault = |install: &str| {
            format!(
                r#"{{"command": {{"name": "mark", "on": "n1", "install": {install},
                    "verify": ["test", "-e", "/tmp/a b"], "heal": ["rm", "/tmp/a b"]}}}}"#
            )
        };
        let installed = scene.install(&fault(r#"["touch", "/tmp/a b"]"#)).await;
        assert_eq!(installed.action, "n1 mark");
        assert!(n1.run(["test", "-e", "/tmp/a b"]).await.is_ok());
        scene.heal(&installed).await;
        sh(&n1, "test ! -e '/tmp/a b'").await;
        let error = scene.error(&fault(r#"["true"]"#)).await;
        assert_contains(&error, &["no effect"]);
    });
}
