//! Several faults on one host.

use std::fs;
use std::time::Duration;

use ordeal_agent::requests::Rejection;
use ordeal_agent::requests::daemons::{DaemonSignal, SignalDaemon, State};
use ordeal_agent::requests::faults::{
    AwaitTrigger, DamagedFiles, HostFault, NetworkChange, Surprise,
};
use ordeal_agent::requests::layers::StartInjector;
use ordeal_agent::{ClockRule, Setup};

use crate::host::{Host, wait_until};

#[test]
fn a_daemon_runs_again_when_the_last_fault_that_holds_it_is_healed() {
    for fault in [HostFault::Kill, HostFault::Pause] {
        let mut host = Host::new();
        let daemon = host.start("a b");
        host.install(1, fault, &daemon);
        host.install(2, fault, &daemon);
        assert_eq!(
            [1, 2].map(|it| (host.heal(it), host.runs(&daemon)).1),
            [false, true]
        );
    }
}

#[test]
fn a_fault_on_a_role_and_one_on_the_whole_node_see_each_other() {
    for (first, second, between) in [(1, 2, [false, true]), (2, 1, [false, false])] {
        let mut host = Host::new();
        let (whole, a, b) = (
            host.file("daemons/s.pid"),
            host.start("s@a"),
            host.start("s@b"),
        );
        fs::write(
            whole.with_extension("pid.roles"),
            format!("{}\n{}\n", a.display(), b.display()),
        )
        .unwrap();
        host.install(1, HostFault::Kill, &whole);
        host.install(2, HostFault::Kill, &a);
        for (fault, running) in [(first, between), (second, [true; 2])] {
            host.heal(fault);
            assert_eq!([host.runs(&a), host.runs(&b)], running);
        }
    }
}

#[test]
fn only_a_leased_fault_on_the_same_daemon_keeps_it_down() {
    let mut host = Host::new();
    let (daemon, other) = (host.start("db"), host.start("other"));
    host.install(1, HostFault::Kill, &other);
    fs::write(
        host.file("undo/ended-1"),
        format!("down {}\n", daemon.display()),
    )
    .unwrap();
    for expected in [None, Some(Surprise::IsKeptDown)] {
        host.install(2, HostFault::Kill, &daemon);
        assert_eq!(
            (
                host.install(2, HostFault::Start, &daemon).surprise,
                host.runs(&daemon)
            ),
            (expected, expected.is_none())
        );
        fs::write(host.file("lease.ended"), "").unwrap();
    }
}

#[test]
fn shaping_and_the_real_clock_belong_to_one_fault() {
    // Neither would change anything on this machine.
    let shaping = HostFault::Network(NetworkChange::Netem {
        arguments: String::new(),
        devices: vec![],
        to: vec![],
        chains: vec![],
    });
    let clock = HostFault::Clock(ClockRule {
        rate: Some(1.0),
        ..ClockRule::default()
    });
    for (step, busy) in [
        ("qdisc none\n", [true, false]),
        ("clock 1 2 \n", [false, true]),
    ] {
        let mut host = Host::new();
        fs::write(host.file("undo/other-1"), step).unwrap();
        assert_eq!(
            [&shaping, &clock]
                .map(|it| matches!(host.attempt(1, it.clone()), Err(Rejection::Busy(_)))),
            busy
        );
    }
}

#[test]
fn a_pause_does_not_outlive_its_process() {
    let mut host = Host::new();
    let daemon = host.start("db");
    host.install(1, HostFault::Pause, &daemon);
    for (number, fault) in [(2, HostFault::Kill as fn(_) -> _), (3, HostFault::Pause)] {
        host.install(number, fault, &daemon);
        host.heal(number);
        assert!(host.runs(&daemon));
    }
}

#[test]
fn a_rollback_does_not_end_a_pause() {
    let mut host = Host::new();
    let (daemon, root) = (host.start("db"), host.root.path().display().to_string());
    host.install(1, HostFault::Pause, &daemon);
    let files = DamagedFiles {
        daemon: daemon.clone(),
        pattern: format!("{root}/log"),
        data_folders: vec![root],
    };
    assert!(matches!(
        host.attempt(2, HostFault::Rollback(files, Duration::ZERO)),
        Err(Rejection::Busy(_))
    ));
    host.heal(2);
    assert!(matches!(host.state(&daemon), State::Paused(_)));
}

#[test]
fn a_daemon_that_a_trigger_has_frozen_is_only_resumed_by_that_trigger() {
    let mut host = Host::new();
    let (daemon, log) = (host.start("db"), host.root.path().join("log"));
    let setup = Setup {
        pidfile: daemon.display().to_string(),
        log: log.display().to_string(),
        ..Setup::default()
    };
    host.agent
        .ask(&StartInjector {
            setup,
            on_virtual_clock: vec![],
            peers: vec![],
        })
        .unwrap();
    let rule = serde_json::from_str(
        r#"{"trigger": {"source": "log", "pattern": "elected", "freeze": true}}"#,
    )
    .unwrap();
    host.attempt(
        1,
        HostFault::Inject {
            rule,
            freezes: Some(daemon.clone()),
        },
    )
    .unwrap();
    let runs_after_pause = |host: &mut Host, number| {
        (
            host.install(number, HostFault::Pause, &daemon),
            host.heal(number),
            host.runs(&daemon),
        )
            .2
    };
    let before = runs_after_pause(&mut host, 2);
    fs::write(log, "elected\n").unwrap();
    wait_until(|| {
        host.agent
            .ask(&AwaitTrigger { id: "t-1".into() })
            .unwrap()
            .is_some()
    });
    let running = [
        before,
        runs_after_pause(&mut host, 3),
        (host.heal(1), host.runs(&daemon)).1,
    ];
    // `StopInjector` would unmount the file systems of other tests.
    host.agent
        .ask(&SignalDaemon {
            pidfile: host.file("injector/pid"),
            signal: DaemonSignal::Kill,
        })
        .unwrap();
    assert_eq!(running, [true, false, true]);
}
