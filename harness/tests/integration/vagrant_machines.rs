//! The machines that the Vagrantfile defines. `vagrant/try` boots them.

use std::fs;
use std::process::Command;

use crate::support::{Folder, Run, assert_contains, has_root, install, read, repository};

/// Prints how many machines a command of Vagrant would start, and how many it sees.
fn vagrant(folder: &Folder, line: &str) -> Command {
    let define = r#"vagrant() {
        ruby -r "$0" -e 'all = Machines.new(ENV["FOLDER"]); print all.size, " of ", all.defined' -- "$@"
    }"#;
    let mut shell = Command::new("bash");
    shell
        .args(["-c", &format!("{define}; {line}")])
        .arg(repository("vagrant/machines.rb"));
    shell
        .current_dir(repository(""))
        .env("FOLDER", folder.path());
    shell.env_remove("NODES").env_remove("VAGRANT_DOTFILE_PATH");
    shell
}

#[test]
fn later_commands_see_the_machines_that_vagrant_up_has_started() {
    if !has_root() {
        return;
    }
    install("ruby", "ruby");
    let page = read(&repository("docs/hosts.md"));
    let documented = page.lines().find(|it| it.contains("vagrant up")).unwrap();
    let quickstart = read(&repository("playbooks/raft-node/quickstart.yaml"));
    let needed = quickstart
        .lines()
        .find_map(|it| it.trim().strip_prefix("nodes: "));
    for (up, size) in [
        (documented, needed.unwrap().parse().unwrap()),
        ("NODES=7 vagrant up", 7),
        ("vagrant up n1 n2 n3", 3),
        ("vagrant up --provider libvirt n{1..12}", 12),
    ] {
        let folder = Folder::new();
        let sizes = |line| vagrant(&folder, line).exits(0).stdout;
        let create = |id: u8| {
            let machine = folder.join(&format!(".vagrant/machines/n{id}/libvirt"));
            fs::create_dir_all(&machine).unwrap();
            fs::write(machine.join("id"), "").unwrap();
        };
        let all = format!("{size} of {size}");
        assert_eq!(sizes(up), all, "{up}");
        create(1);
        assert_eq!(sizes("vagrant up"), all, "after an interruption of {up}");
        (2..=size).for_each(create);
        for later in ["vagrant up n2", "vagrant ssh-config"] {
            assert_eq!(sizes(later), all, "{later} after {up}");
        }
        assert_eq!(sizes("NODES=2 vagrant destroy"), format!("2 of {size}"));
    }
    for wrong in [
        "NODES=five vagrant up",
        "NODES=0 vagrant up",
        "vagrant up n155",
    ] {
        assert_contains(&vagrant(&Folder::new(), wrong).exits(1).stderr, &["154"]);
    }
}

#[test]
fn machines_are_only_emulated_without_kvm_and_then_on_the_right_model() {
    if !has_root() {
        return;
    }
    install("ruby", "ruby");
    let script = "[['vmx', true, false], ['fpu', true, false], ['asimd', true, true], ['asimd', false, true]].each do |flags, device, arm|
        host = Processor.new(cpuinfo: flags, has_device: device, is_arm: arm)
        puts host.kvm? ? 'kvm' : host.emulated_model
    end";
    let output = Command::new("ruby")
        .arg("-r")
        .arg(repository("vagrant/processor.rb"))
        .args(["-e", script])
        .exits(0);
    assert_eq!(output.stdout, "kvm\nqemu64\nkvm\ncortex-a57\n");
}
