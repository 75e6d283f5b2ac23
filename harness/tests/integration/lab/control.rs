//! Commands, files and daemons on lab nodes, over SSH.

use std::collections::BTreeMap;
use std::fs;
use std::time::Duration;

use crate::support::{Folder, Lab, Run, assert_contains};
use futures::future::join_all;
use ordeal_control::cluster::{Access, Cluster, Host, Ssh};
use ordeal_control::daemon::{Daemon, State};
use ordeal_control::{Call, ConnectProblem, Control, ControlError, Session};

/// Runs a test on the only node of a new lab.
fn with_node(name: &str, test: impl AsyncFnOnce(&Session)) {
    if let Some(lab) = Lab::of_root(name, 1) {
        lab.with_control(async |_, control| test(control.host("n1")).await);
    }
}

fn daemon(name: &str, script: &str) -> Daemon {
    Daemon {
        name: name.into(),
        argv: ["sh", "-c", script].map(str::to_owned).to_vec(),
        env: BTreeMap::from([("GREETING".into(), "good day".into())]),
        cwd: "/var/lib/test".into(),
        log: "/var/log/test.log".into(),
        pidfile: Daemon::pidfile_of(name),
        roles: Vec::new(),
    }
}

async fn status(daemon: &Daemon, session: &Session) -> State {
    daemon.status(session).await.expect("a status")
}

async fn assert_no_process(session: &Session, pattern: &str) {
    let found = session.attempt(Call::new(["pgrep", "-fx", pattern])).await;
    let found = found.expect("it runs");
    assert_eq!(found.code, Some(1), "still running: {}", found.stdout);
}

async fn stdout(session: &Session, argv: &[&str]) -> String {
    session.run(argv).await.expect("it runs").stdout
}

#[test]
fn commands_are_quoted_concurrent_and_limited_in_time_and_output() {
    with_node("commands", async |n1| {
        let nasty = "$(touch /tmp/mark) `touch /tmp/mark`; touch /tmp/mark\n'\"\\ !*~ ü -n";
        assert_eq!(stdout(n1, &["printf", "%s", nasty]).await, nasty);
        let call = Call::script("printf %s \"$1\"; [ ! -e /tmp/mark ]", [nasty]);
        assert_eq!(n1.run_with(call).await.expect("it runs").stdout, nasty);

        let many = (0..40).map(|_| n1.run(["sleep", "0.05"]));
        for done in join_all(many).await {
            done.expect("it got a channel");
        }

        let call = Call::new(["sleep", "77"]).limit(Duration::from_millis(200));
        let error = n1.run_with(call).await.expect_err("it takes too long");
        assert!(matches!(error, ControlError::Timeout { .. }), "{error}");
        assert_no_process(n1, "sleep 77").await;

        let error = n1
            .run(["cat", "/dev/zero"])
            .await
            .expect_err("it is endless");
        assert!(error.to_string().contains("more than 64 MiB"), "{error}");

        let error = n1.run(["sh", "-c", "echo no such luck >&2; exit 5"]).await;
        let message = error.expect_err("it fails").to_string();
        assert_contains(&message, &["n1", "exit 5", "no such luck"]);
        let killed = n1
            .attempt(Call::new(["sh", "-c", "kill -9 $$"]))
            .await
            .expect("it runs");
        assert_ne!(killed.code, Some(0));

        // A missing program must not be mistaken for a lost connection.
        let call = Call::script("command -v no-such-program || exit 127", [] as [&str; 0]);
        let missing = n1.attempt(call).await.expect("the connection is fine");
        assert_eq!(missing.code, Some(127));
        let error = n1.run(["no-such-program"]).await.expect_err("it fails");
        assert!(error.to_string().contains("No such file"), "{error}");
    });
}

#[test]
fn a_lost_connection_is_reopened() {
    let Some(lab) = Lab::of_root("again", 1) else {
        return;
    };
    lab.with_control(async |_, control| {
        let n1 = control.host("n1");
        for _ in 0..2 {
            lab.exec("n1", &["pkill", "-KILL", "sshd"]);
            assert_eq!(stdout(n1, &["hostname"]).await, "n1\n");
        }
    });
}

#[test]
fn a_file_is_copied_only_when_it_differs() {
    with_node("files", async |n1| {
        let folder = Folder::new();
        let local = folder.join("tool");
        let remote = "/opt/a b/tool";
        let upload = async |mode| n1.upload(&local, remote, mode).await.expect("an upload");
        let content: Vec<u8> = (0..3_000_000_u32)
            .map(|n| (n.wrapping_mul(n) >> 7) as u8)
            .collect();
        fs::write(&local, &content).expect("it is written");
        assert!(upload(0o755).await);
        assert!(!upload(0o700).await);
        assert_eq!(
            stdout(n1, &["stat", "-c", "%a %s", remote]).await,
            "700 3000000\n"
        );
        fs::write(&local, "other").expect("it is written");
        assert!(upload(0o755).await);
        assert_eq!(stdout(n1, &["cat", remote]).await, "other");
        assert_eq!(stdout(n1, &["ls", "/opt/a b"]).await, "tool\n");
    });
}

#[test]
fn a_daemon_outlives_the_connection_and_dies_with_its_group() {
    let Some(lab) = Lab::of_root("daemon", 1) else {
        return;
    };
    let family = "echo $GREETING; sleep 1111 & sleep 1111; wait";
    let daemon = daemon("family", family);
    lab.with_control(async |cluster, control| {
        let n1 = control.host("n1");
        let started = daemon.start(n1).await.expect("it starts");
        assert_eq!(daemon.start(n1).await.expect("it is there"), started);
        drop(control);
        let control = Control::connect(cluster).await.expect("again");
        let n1 = control.host("n1");
        assert_eq!(status(&daemon, n1).await, started);
        let message = "until grep -x 'good day' /var/log/test.log; do sleep 0.01; done";
        assert_eq!(stdout(n1, &["sh", "-c", message]).await, "good day\n");

        daemon.pause(n1).await.expect("it stops");
        assert!(matches!(daemon.status(n1).await, Ok(State::Paused(_))));
        daemon.resume(n1).await.expect("it resumes");
        assert_eq!(status(&daemon, n1).await, started);

        daemon.kill(n1).await.expect("it dies");
        assert_eq!(status(&daemon, n1).await, State::Stopped);
        assert_no_process(n1, "sleep 1111").await;
        daemon
            .kill(n1)
            .await
            .expect("killing a stopped daemon succeeds");
    });
}

#[test]
fn children_in_sessions_of_their_own_are_paused_and_killed() {
    with_node("tree", async |n1| {
        // Patroni starts PostgreSQL like this: in another session, and without a living parent.
        let daemon = daemon("tree", "(setsid sleep 2222 &); exec sleep 2223");
        daemon.start(n1).await.expect("it starts");
        let script = "until pid=$(pgrep -fx 'sleep 2222'); do sleep 0.01; done; \
                      cut -d ' ' -f 3 /proc/$pid/stat";
        let state = async || {
            let output = n1.run(["sh", "-c", script]).await;
            output.expect("it runs").stdout.trim().to_owned()
        };
        assert_eq!(state().await, "S");
        daemon.pause(n1).await.expect("it stops");
        assert_eq!(state().await, "T");
        daemon.resume(n1).await.expect("it resumes");
        assert_eq!(state().await, "S");
        daemon.kill(n1).await.expect("it dies");
        assert_no_process(n1, "sleep 222.").await;
    });
}

#[test]
fn only_a_daemon_that_ends_by_itself_is_reported() {
    with_node("exits", async |n1| {
        let crashing = daemon("crashing", "echo oh no; sleep 0.1; kill -SEGV $$");
        crashing.start(n1).await.expect("it starts");
        let exit = crashing.exit(n1, 0, 20).await.expect("a response");
        let exit = exit.expect("it ends");
        assert!(exit.code == 139 && exit.log.contains("oh no"), "{exit:?}");
        assert_eq!(crashing.exit(n1, 1, 0).await.expect("a response"), None);

        let killed = daemon("killed", "exec sleep 1000");
        killed.start(n1).await.expect("it starts");
        killed.kill(n1).await.expect("it dies");
        assert_eq!(killed.exit(n1, 0, 0).await.expect("a response"), None);
    });
}

#[test]
fn a_crash_is_reported_although_a_kill_is_on_its_way() {
    with_node("race", async |n1| {
        let script = r#"until [ -s "$ORDEAL_DAEMON.told" ]; do :; done; kill -ABRT $$"#;
        let racing = daemon("racing", script);
        for _ in 0..5 {
            racing.forget(n1).await.expect("it has no past");
            racing.start(n1).await.expect("it starts");
            racing.kill(n1).await.expect("it dies");
            // The daemon's parent logs who won the race.
            let log = n1.run(["cat", &racing.log]).await.expect("a log").stdout;
            let exit = racing.exit(n1, 0, 0).await.expect("a response");
            let expected = log.contains("Aborted").then_some(134);
            assert_eq!(exit.map(|it| it.code), expected, "{log}");
        }
    });
}

#[test]
fn another_process_with_the_same_pid_is_not_signalled() {
    with_node("other", async |n1| {
        let other = daemon("other", "exec sleep 1000");
        let Ok(State::Running(pid)) = other.start(n1).await else {
            panic!("it does not start");
        };
        // A stale pidfile: same process id, different start time.
        let ours = daemon("ours", "exec sleep 1000");
        let stale = format!("{pid} 12345\n");
        n1.write_file(&ours.pidfile, stale, 0o644)
            .await
            .expect("it is written");
        assert_eq!(status(&ours, n1).await, State::Stopped);
        ours.kill(n1).await.expect("nothing to kill");
        assert_eq!(status(&other, n1).await, State::Running(pid));
    });
}

#[test]
fn failures_to_stop_or_start_a_daemon_are_reported() {
    with_node("stubborn", async |n1| {
        let script = "trap '' TERM; touch deaf; while :; do sleep 0.1; done";
        let stubborn = daemon("stubborn", script);
        stubborn.start(n1).await.expect("it starts");
        let deaf = "until [ -e /var/lib/test/deaf ]; do sleep 0.01; done";
        n1.run(["sh", "-c", deaf]).await.expect("it begins");
        let error = stubborn.stop(n1, Duration::from_millis(300)).await;
        let error = error.expect_err("it does not end").to_string();
        assert_contains(&error, &["timed out"]);
        stubborn.kill(n1).await.expect("it dies");

        let polite = daemon("polite", "exec sleep 1000");
        polite.start(n1).await.expect("it starts");
        polite
            .stop(n1, Duration::from_secs(5))
            .await
            .expect("it ends");
        assert_eq!(status(&polite, n1).await, State::Stopped);

        let mut missing = daemon("missing", "");
        missing.argv = vec!["/opt/no/such/program".into()];
        let error = missing
            .start(n1)
            .await
            .expect_err("it is not there")
            .to_string();
        assert_contains(&error, &["/opt/no/such/program"]);
    });
}

fn ssh_of(host: &mut Host) -> &mut Ssh {
    match &mut host.access {
        Access::Ssh(ssh) => ssh,
        Access::Exec(_) => panic!("a lab uses SSH"),
    }
}

/// Connects with changed options, and asserts the problem and a part of the advice.
async fn assert_problem(
    cluster: &Cluster,
    change: impl Fn(&mut Ssh),
    expected: ConnectProblem,
    hint: &str,
) {
    let mut cluster = cluster.clone();
    cluster.hosts.iter_mut().map(ssh_of).for_each(change);
    match Control::connect(&cluster).await {
        Err(ControlError::Connect {
            problem, advice, ..
        }) => {
            assert_eq!(problem, expected, "{advice}");
            assert_contains(&advice, &[hint]);
        }
        other => panic!("{other:?}"),
    }
}

#[test]
fn connection_errors_are_classified_and_suggest_a_fix() {
    let Some(lab) = Lab::of_root("problems", 2) else {
        return;
    };
    lab.with_control(async |cluster, _| {
        let folder = Folder::new();
        let place = |name: &str| Some(folder.join(name));
        let ssh = ssh_of(&mut cluster.hosts[0].clone()).clone();
        // In `swapped`, n1 and n2 have each other's host keys.
        let script = r#"touch none
            sed 's/,10.77.0.1 /,10.77.0.2 /; t; s/,10.77.0.2 /,10.77.0.1 /' "$1" >swapped
            ssh-keygen -q -t ed25519 -N '' -f other
            install -m 644 "$2" open"#;
        let mut shell = std::process::Command::new("sh");
        shell.args(["-ec", script, "sh"]).current_dir(folder.path());
        shell.args(ssh.known_hosts).args(ssh.identity).exits(0);

        for (file, problem, hint) in [
            ("none", ConnectProblem::HostKeyUnknown, "ssh-keyscan"),
            ("swapped", ConnectProblem::HostKeyChanged, "-R"),
        ] {
            assert_problem(cluster, |ssh| ssh.known_hosts = place(file), problem, hint).await;
        }
        for (file, problem, hint) in [
            ("other", ConnectProblem::Denied, "ssh-copy-id"),
            ("open", ConnectProblem::KeyTooOpen, "chmod 600"),
            ("missing", ConnectProblem::KeyMissing, ""),
        ] {
            assert_problem(cluster, |ssh| ssh.identity = place(file), problem, hint).await;
        }
        for (host, problem) in [
            ("10.99.0.1", ConnectProblem::Unreachable),
            ("no-such-host.invalid", ConnectProblem::Unresolved),
        ] {
            assert_problem(cluster, |ssh| ssh.host = host.into(), problem, "").await;
        }
        let closed_port = |ssh: &mut Ssh| ssh.port = Some(2222);
        assert_problem(cluster, closed_port, ConnectProblem::Refused, "2222").await;
    });
}

#[test]
fn concurrent_starts_leave_one_daemon() {
    with_node("starts", async |n1| {
        let daemon = daemon("once", "exec sleep 781");
        for started in join_all((0..8).map(|_| daemon.start(n1))).await {
            started.expect("it starts, or runs already");
        }
        assert_eq!(
            stdout(n1, &["pgrep", "-cfx", "(sh -c exec )?sleep 781"])
                .await
                .trim(),
            "1"
        );
    });
}
