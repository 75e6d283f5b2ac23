//! Faulty disks: a correct system survives the faults that it can detect, and the checker finds
//! the writes that are lost when a disk ignores fsync.

use std::path::Path;

use crate::support::{Lab, Run, skip};

/// Runs a playbook in a lab whose nodes have disks of their own.
fn run(playbook: &str, expected: i32) {
    let Some(lab) = Lab::up_with(&playbook.replace('/', "-")[..12], 3, &["--disk", "256"]) else {
        return;
    };
    if !Path::new("/dev/fuse").exists() {
        skip("there is no /dev/fuse");
        return;
    }
    lab.ordeal(&format!("run {playbook} --seed 1"))
        .exits(expected);
}

#[test]
fn a_correct_system_survives_slow_full_and_failing_disks() {
    run("disk/faulty-disks", 0);
}

#[test]
fn writes_that_a_lying_disk_loses_are_found() {
    run("canary/lying-disk", 1);
}
