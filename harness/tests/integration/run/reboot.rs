//! The fault `reboot`: its imitation in a lab, and where it is refused. `vagrant/try` resets real guests.

use std::io::{Read, Write};
use std::net::TcpStream;

use crate::support::{Hosts, Lab, Run, assert_contains, read};

#[test]
fn a_reset_loses_only_what_was_not_synced() {
    let Some(lab) = Lab::of_root("reset", 1) else {
        return;
    };
    let output = lab.ordeal("run redis/reboot").exits(0);
    assert_contains(&output.text(), &["reboot"]);
    lab.ordeal("run redis/reboot --set appendfsync=no").exits(1);
}

#[test]
fn a_node_of_a_lab_forgets_its_connections_and_its_run_folder() {
    let Some(lab) = Lab::up_with("forgets", 1, &["--disk", "256"]) else {
        return;
    };
    lab.ordeal("cluster deploy").exits(0);
    assert!(lab.exec_ok("n1", &["touch", "/run/left"]));
    lab.with_control(async |cluster, _| {
        let mut connection = TcpStream::connect((cluster.hosts[0].address, 7000)).unwrap();
        connection
            .write_all(b"GET /ready HTTP/1.1\r\nhost: localhost\r\n")
            .unwrap();
        lab.forced("fault reboot n1 --for 1ms").exits(0);
        // After a kill, the end of the connection would have arrived.
        connection.set_nonblocking(true).unwrap();
        assert_eq!(
            connection.read(&mut [0]).unwrap_err().kind(),
            std::io::ErrorKind::WouldBlock
        );
        connection.set_nonblocking(false).unwrap();
        connection.write_all(b"\r\n").unwrap();
        assert_eq!(
            connection.read(&mut [0]).unwrap_err().kind(),
            std::io::ErrorKind::ConnectionReset
        );
    });
    assert!(!lab.exec_ok("n1", &["test", "-e", "/run/left"]));
    assert!(!lab.exec("n1", &["iptables-save"]).stdout.contains("ORDEAL"));
}

#[test]
fn a_host_is_only_rebooted_with_consent_and_never_if_it_is_this_machine() {
    let Some(hosts) = Hosts::up_with(1, &[]) else {
        return;
    };
    let playbook = "{name: reset, system: raft-node, nodes: 1, workloads: [{kind: register}], faults: [{reboot: one, at: 1s}]}";
    let output = hosts.run(playbook, "hosts.yaml").exits(3);
    assert_contains(&output.text(), &["add `reboot: true`"]);
    // The host is a namespace of this machine. Even without the guard, this command would harm nothing.
    let inventory = read(&hosts.folder.join("hosts.yaml"));
    hosts.folder.write(
        "allowed.yaml",
        format!("reboot: [touch, reset]\n{inventory}"),
    );
    let output = hosts.run(playbook, "allowed.yaml").exits(3);
    assert_contains(&output.text(), &["it is the machine that runs Ordeal"]);
    assert!(!hosts.folder.join("reset").exists());
}
