//! What happens when a daemon, its parent, the agent or the harness dies.

use std::fs;
use std::path::Path;
use std::time::Duration;

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use ordeal_agent::requests::faults::{Heartbeat, HostFault, Unwatch, Watch};

use crate::host::{Host, wait_until};

fn signal(pidfile: &Path, signal: Signal) {
    let pid = fs::read_to_string(pidfile)
        .unwrap()
        .split(' ')
        .next()
        .unwrap()
        .parse()
        .unwrap();
    kill(Pid::from_raw(pid), signal).unwrap();
}

#[test]
fn a_daemon_that_exits_at_once_has_started_and_each_exit_is_reported() {
    let mut host = Host::new();
    let daemon = host.start_script("db", "echo crc mismatch; exit 127");
    for number in 0..20 {
        let exit = host.exit(&daemon, number as usize, 120).unwrap();
        assert!(
            exit.code == 127 && exit.log.ends_with("crc mismatch"),
            "{exit:?}"
        );
        host.install(number, HostFault::Kill, &daemon);
        assert_eq!(host.heal(number).starts, Some(u64::from(number) + 2));
    }
}

#[test]
fn a_daemon_outlives_the_agent_and_its_parent_and_its_exit_is_still_reported() {
    for (loses_parent, code) in [(false, 143), (true, 255)] {
        let mut host = Host::new();
        let daemon = host.start("db");
        let state = host.state(&daemon);
        if loses_parent {
            signal(&daemon.with_extension("pid.parent"), Signal::SIGKILL);
        }
        host.replace_agent();
        assert_eq!(
            (host.state(&daemon), host.exit(&daemon, 0, 0)),
            (state, None)
        );
        signal(&daemon, Signal::SIGTERM);
        wait_until(|| !host.runs(&daemon));
        assert_eq!(
            [0, 1].map(|seen| host.exit(&daemon, seen, 0).map(|it| it.code)),
            [Some(code), None]
        );
    }
}

#[test]
fn healing_finishes_a_kill_that_has_only_frozen_the_daemon() {
    let mut host = Host::new();
    let daemon = host.start("db");
    fs::write(
        host.file("undo/t-1"),
        format!("down {}\n", daemon.display()),
    )
    .unwrap();
    fs::write(
        daemon.with_extension("pid.told"),
        fs::read_to_string(&daemon).unwrap().replace('\n', " 137\n"),
    )
    .unwrap();
    signal(&daemon, Signal::SIGSTOP);
    assert_eq!(host.heal(1).starts, Some(2));
    assert!(host.runs(&daemon) && host.exit(&daemon, 0, 0).is_none());
}

#[test]
fn a_fault_is_healed_once_and_cannot_begin_afterwards() {
    let mut host = Host::new();
    let daemon = host.start("db");
    host.install(1, HostFault::Kill, &daemon);
    let counters = host.heal(1);
    host.replace_agent();
    assert!(!counters.was_absent && host.heal(1) == counters);
    assert!(host.heal(2).was_absent);
    assert!(host.attempt(2, HostFault::Kill(daemon.clone())).is_err() && host.runs(&daemon));
}

#[test]
fn the_watchdog_heals_without_the_agent_and_then_no_fault_begins() {
    let mut host = Host::new();
    let daemon = host.start("db");
    host.install(1, HostFault::Kill, &daemon);
    host.install(2, HostFault::Kill, &daemon);
    host.agent.ask(&Unwatch { tag: "t".into() }).unwrap();
    assert!(!host.runs(&daemon));
    host.agent
        .ask(&Watch {
            tag: "t".into(),
            patience: Duration::from_millis(500),
        })
        .unwrap();
    host.replace_agent();
    wait_until(|| !host.file("lease.t").exists());
    assert!(host.agent.ask(&Heartbeat { tag: "t".into() }).is_err());
    assert!(host.attempt(3, HostFault::Kill(daemon.clone())).is_err() && host.runs(&daemon));
}

#[test]
fn a_kill_of_a_daemon_that_the_host_has_forgotten_can_be_healed_and_does_not_count() {
    let mut host = Host::new();
    let daemon = host.root.path().join("forgotten.pid");
    host.install(1, HostFault::Kill, &daemon);
    assert!(host.heal(1).was_absent);
}
