//! The test hosts have their traits, and a comparison of their state notices each kind of harm.

use crate::support::{Hosts, Run, Trait, assert_contains};

#[test]
fn traits_combine() {
    let traits = [
        Trait::Tcsh,
        Trait::Greeting,
        Trait::Sudo,
        Trait::Jump,
        Trait::Ipv6,
        Trait::Nft,
        Trait::TwoNics,
    ];
    let Some(hosts) = Hosts::up_with(1, &traits) else {
        return;
    };
    let login = ["n1", "echo $shell; sudo id -un; umask; ip -br address"];
    let output = hosts.command("ssh").args(login).exits(0);
    assert_contains(&output.stdout, &["Welcome", "tcsh\nroot\n77\n", "fd88::11"]);
    let direct = ["-o", "ProxyJump=none", "n1", "true"];
    let output = hosts.command("ssh").args(direct).exits(255);
    assert_contains(&output.stderr, &["unreachable"]);
}

#[test]
fn harm_is_noticed_and_files_of_ordeal_are_not_harm() {
    let Some(hosts) = Hosts::up_with(1, &[Trait::VarDisk]) else {
        return;
    };
    let before = hosts.state();
    hosts.command("ssh").args(["n1", "true"]).exits(0);
    assert_eq!(hosts.state().changes_since(&before), [""; 0]);
    hosts.sh_on_each("mkdir /var/lib/ordeal");
    assert_eq!(hosts.state().changes_since(&before).len(), 1);
    hosts.state().assert_unharmed_since(&before);

    hosts.sh_on_each(
        "rm /etc/debian_version; touch /var/lib/theirs; mount -o remount,suid /var
        iptables -A INPUT -s 10.77.0.99 -j DROP; kill $(pgrep -f 'other-servic[e]$')",
    );
    let harm = hosts.state().harm_since(&before).join("\n");
    let expected = [
        "+ n1 file /etc/debian_version",
        "+ n1 file /var/lib/theirs",
        "+ n1 mount /var",
        "10.77.0.99",
        "- n1 process",
    ];
    assert_contains(&harm, &expected);
}
