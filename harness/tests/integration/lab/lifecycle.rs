//! Starting and stopping a lab leaves nothing behind, even if its processes are killed.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use crate::support::{Lab, Run, assert_contains, has_root, kill, ordeal, processes_in, wait_until};
use nix::sys::signal::{self, Signal};
use nix::unistd::Pid;

/// The machine's own configuration, which a lab must not change.
fn machine() -> Vec<String> {
    let print =
        |program: &str, arguments: &[&str]| Command::new(program).args(arguments).exits(0).stdout;
    vec![
        print("ip", &["-br", "address"]),
        print("ip", &["route"]),
        print("ip", &["netns", "list"]),
        print("iptables", &["-w", "-S"]),
        print("hostname", &[]),
        fs::read_to_string("/etc/resolv.conf").unwrap_or_default(),
        fs::read_to_string("/etc/hosts").unwrap_or_default(),
        fs::read_to_string("/proc/self/mounts").unwrap_or_default(),
    ]
}

/// Stops the lab and asserts that no process, namespace, mount or file is left.
fn assert_nothing_is_left(lab: &Lab, namespaces: &BTreeSet<u64>) {
    // The kernel gives the numbers of freed namespaces to other labs.
    let before = processes_in(namespaces);
    let survivors = || {
        let mut now = processes_in(namespaces);
        now.retain(|pid| before.contains(pid));
        now
    };
    lab.manage("down").exits(0);
    assert!(lab.inits().is_empty(), "processes are left");
    // Exiting processes leave their namespaces with a delay.
    wait_until("the namespaces are empty", || survivors().is_empty());
    for folder in ["/run/ordeal/lab", "/var/lib/ordeal/lab"] {
        assert!(!Path::new(folder).join(&lab.name).exists(), "{folder}");
    }
}

#[test]
fn up_and_down_are_idempotent_and_do_not_change_the_machine() {
    if !has_root() {
        return;
    }
    let before = machine();
    let Some(lab) = Lab::up("twice", 3) else {
        return;
    };
    let inits = lab.inits();
    assert_eq!(inits.len(), 4);
    assert!(processes_in(&lab.namespaces()).len() >= 4);
    assert_contains(&lab.manage("up --nodes 3").exits(0).stdout, &["already"]);
    assert_eq!(lab.inits(), inits, "the second `up` changed something");
    assert_eq!(machine(), before);

    let namespaces = lab.namespaces();
    assert_nothing_is_left(&lab, &namespaces);
    assert_contains(&lab.manage("down").exits(0).stdout, &["was not running"]);
    assert_eq!(machine(), before);
}

#[test]
fn two_labs_are_independent() {
    let (Some(one), Some(two)) = (Lab::up("one", 2), Lab::up("two", 2)) else {
        return;
    };
    assert!(one.namespaces().is_disjoint(&two.namespaces()));
    one.exec("n1", &["touch", "/var/lib/mark"]);
    assert!(one.exec_ok("n1", &["test", "-e", "/var/lib/mark"]));
    for (lab, node) in [(&one, "n2"), (&two, "n1")] {
        assert!(!lab.exec_ok(node, &["test", "-e", "/var/lib/mark"]));
    }
    let namespaces = one.namespaces();
    assert_nothing_is_left(&one, &namespaces);
    assert!(two.exec_ok("n2", &["true"]), "the other lab died too");
}

#[test]
fn a_node_is_isolated_from_the_machine() {
    let Some(lab) = Lab::up("host", 2) else {
        return;
    };
    assert_eq!(lab.exec("n2", &["hostname"]).stdout.trim(), "n2");
    let comm = lab.exec("n2", &["cat", "/proc/1/comm"]).stdout;
    assert_eq!(comm.trim(), "ordeal");
    let hosts = lab.exec("n1", &["cat", "/etc/hosts"]).stdout;
    assert_contains(&hosts, &["10.77.0.2 n2"]);
    let refused: [&[&str]; 4] = [
        &["touch", "/usr/bin/mark"],
        &["touch", "/etc/mark"],
        &["date", "-s", "+0 seconds"],
        &["sh", "-c", "echo 1 > /proc/sys/kernel/panic"],
    ];
    for command in refused {
        assert!(!lab.exec_ok("n1", command), "{command:?}");
    }
    lab.exec("n1", &["iptables", "-N", "OWN"]);
    assert_contains(&lab.rules("n1"), &["-N OWN"]);
    assert!(!lab.rules("n2").contains("-N OWN"));
}

/// Kills some processes of a lab, then stops it and asserts that nothing is left.
fn killed_then_down(test: &str, victim: impl Fn(&str) -> bool) {
    let Some(lab) = Lab::up(test, 3) else {
        return;
    };
    let daemon = "trap '' TERM HUP; setsid sleep 1000 & sleep 1000";
    for node in ["n1", "n2"] {
        let script = format!("({daemon}) </dev/null >/dev/null 2>&1 & iptables -N ORDEAL");
        assert!(lab.exec_ok(node, &["sh", "-c", &script]));
    }
    let namespaces = lab.namespaces();
    let victims: Vec<_> = lab
        .inits()
        .into_iter()
        .filter(|init| victim(&init.0))
        .collect();
    assert!(!victims.is_empty());
    for (_, pid) in victims {
        // It may have died with the previous one.
        let _ = signal::kill(Pid::from_raw(pid), Signal::SIGKILL);
    }
    assert_nothing_is_left(&lab, &namespaces);
}

#[test]
fn nothing_is_left_after_the_keeper_was_killed() {
    killed_then_down("keeper", |step| step.starts_with("control"));
}

#[test]
fn nothing_is_left_after_a_node_was_killed() {
    killed_then_down("node", |step| step == "node 2");
}

#[test]
fn nothing_is_left_after_everything_was_killed() {
    killed_then_down("all", |_| true);
}

#[test]
fn nothing_is_left_after_up_was_killed_halfway() {
    let Some(lab) = Lab::up("halfway", 1) else {
        return;
    };
    lab.manage("down").exits(0);
    for delay_ms in [5, 20, 40, 60] {
        let mut up = lab.manage("up").spawn().expect("ordeal runs");
        std::thread::sleep(Duration::from_millis(delay_ms));
        kill(&mut up);
        let namespaces = lab.namespaces();
        assert_nothing_is_left(&lab, &namespaces);
    }
}

#[test]
fn a_broken_lab_is_rebuilt() {
    let Some(lab) = Lab::up("broken", 2) else {
        return;
    };
    let victim = lab.inits().into_iter().find(|init| init.0 == "node 2");
    signal::kill(Pid::from_raw(victim.expect("n2 is up").1), Signal::SIGKILL).expect("it lives");
    lab.manage("up --nodes 2").exits(0);
    assert!(lab.exec_ok("n2", &["true"]));
}

#[test]
fn errors_suggest_what_to_do() {
    for (line, code, advice) in [
        ("lab up --nodes 251", 64, "1 to 250"),
        ("lab exec --name never-up n1 -- true", 3, "lab up"),
        ("lab status --name never-up", 0, "lab up"),
    ] {
        let message = ordeal(line).exits(code).text();
        assert_contains(&message, &[advice]);
    }
    let message = ordeal("lab up --name").arg("No Name").exits(64).text();
    assert_contains(&message, &["a-z, 0-9"]);
}

#[test]
fn nodes_need_no_room_in_the_machines_neighbour_table() {
    let Some(lab) = Lab::up("neighbours", 3) else {
        return;
    };
    let script = "for n in n1 n2 n3; do : </dev/tcp/$n/22; done; ip neigh";
    for node in ["control", "n1", "n2", "n3"] {
        let table = lab.exec(node, &["bash", "-ec", script]).exits(0).text();
        assert_eq!(table.lines().count(), 3, "{table}");
        assert_eq!(table.matches("PERMANENT").count(), 3, "{table}");
    }
}
