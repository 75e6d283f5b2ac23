use nix::sched::{CloneFlags, unshare};

use super::*;

const NATIVE_RULE: &str = "ct state established,related accept";
const FORWARDED: &str = "FORWARD -m conntrack --ctstate SNAT,DNAT";

#[test]
fn only_the_jumps_to_the_named_chain_are_found() {
    let listed = "-N T-1\n-A INPUT -j T-1\n-A INPUT -j T-10\n-A FORWARD -m conntrack --ctstate DNAT -j T-1\n";
    assert_eq!(
        jumps(listed, "T-1"),
        ["INPUT", "FORWARD -m conntrack --ctstate DNAT"]
    );
    let listed = "table ip filter { # handle 1\n chain INPUT { # handle 2\n  jump T-10 # handle 3\n  \
                  counter packets 0 bytes 0 jump T-1 # handle 4\n }\n}\n";
    assert_eq!(jump_handles(listed, "T-1"), [("INPUT", "4")]);
}

/// Runs a test on a thread with an empty network.
fn in_own_network(test: impl FnOnce() + Send) {
    let run = || {
        let has_tools = ["iptables", "nft"].into_iter().all(tools::is_installed);
        if has_tools && unshare(CloneFlags::CLONE_NEWNET).is_ok() {
            test();
        } else {
            println!("SKIPPED: removing chains needs root, iptables and nft");
        }
    };
    std::thread::scope(|scope| scope.spawn(run).join().unwrap());
}

fn nft(command: &str) -> String {
    tools::run(&["nft", command]).unwrap()
}

#[test]
fn chains_are_removed_wherever_the_rules_of_nft_stand() {
    let before = format!("insert rule ip filter INPUT {NATIVE_RULE}");
    let after = format!("add rule ip filter INPUT {NATIVE_RULE}");
    let installs = [
        ("-I INPUT -j T".to_owned(), true),
        (format!("-I INPUT -j T\n-I {FORWARDED} -j T"), true),
        ("-I INPUT -j T\n-I INPUT -j T\n-I OUTPUT -j T".into(), true),
        (format!("-I INPUT -j RETURN\n-I {FORWARDED} -j T"), false),
    ];
    for native in [None, Some(&before), Some(&after)] {
        for (install, was_hooked) in &installs {
            in_own_network(|| {
                let table = Table::new(IpVersion::V4, "filter");
                let chains = "-N T\n-N T-X\n-A T -j T-X\n-A T-X -c 7 70 -j DROP";
                table.restore(&format!("{chains}\n{install}")).unwrap();
                if let Some(command) = native {
                    nft(command);
                }
                assert!(table.is_usable());
                let remove = || table.remove_chains(&["INPUT", FORWARDED], &["T", "T-X"]);
                let removed = remove().unwrap();
                assert_eq!(removed.was_hooked, *was_hooked, "{native:?} {install}");
                assert!(removed.rules.contains("-c 7 70"), "{}", removed.rules);
                let again = remove().unwrap();
                assert!(!again.was_hooked && again.rules.is_empty());
                let left = nft("list ruleset");
                assert!(!left.contains(" T"), "{left}");
                assert_eq!(left.contains(NATIVE_RULE), native.is_some(), "{left}");
            });
        }
    }
}

#[test]
fn a_chain_that_cannot_be_deleted_is_emptied_and_named() {
    in_own_network(|| {
        let table = Table::new(IpVersion::V4, "filter");
        table.restore("-N T\n-A T -j DROP\n-I INPUT -j T").unwrap();
        nft("add map ip filter theirs { type inet_service : verdict; elements = { 1 : jump T }; }");
        nft("add rule ip filter INPUT tcp dport vmap @theirs");
        let error = table.remove_chains(&["INPUT"], &["T"]).err().unwrap();
        assert!(error.to_string().contains("the chain T"), "{error:#}");
        assert!(!nft("list ruleset").contains("drop"));
    });
}
