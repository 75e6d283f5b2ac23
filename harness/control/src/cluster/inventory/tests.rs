//! Tests that read inventories. None of them connects to a host.

use std::fmt::Write as _;
use std::fs;

use rand::rngs::StdRng;
use rand::seq::{IndexedRandom, SliceRandom};
use rand::{RngExt, SeedableRng};

use super::*;
use crate::cluster::{Access, Ssh};

const NO_ANSIBLE: &str = "/nonexistent/ansible-inventory";

/// Writes files to a folder, and opens a selector there. `config` is the user's `ssh` configuration.
fn open_with(ansible: &str, selector: &str, files: &[(&str, &str)]) -> Result<Vec<Host>, String> {
    let folder = tempfile::tempdir().unwrap();
    for (name, text) in files {
        let path = folder.path().join(name);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        // `ssh` refuses a configuration that others can write.
        let file = tempfile::NamedTempFile::new_in(&folder).unwrap();
        fs::write(&file, text).unwrap();
        file.persist(path).unwrap();
    }
    let config = folder.path().join("config");
    let config = Some(config.as_path()).filter(|config| config.exists());
    let selector = format!("{}/{selector}", folder.path().display());
    let (path, groups) = split(&selector).unwrap();
    let read = read(path, groups, Environment { config, ansible });
    read.map(|(_, hosts)| hosts).map_err(|it| it.to_string())
}

fn open(selector: &str, text: &str) -> Result<Vec<Host>, String> {
    let name = selector.split(':').next().unwrap();
    open_with(NO_ANSIBLE, selector, &[(name, text)])
}

/// Installs Ansible if it is missing. Without root, prints that the test is skipped.
fn has_ansible() -> bool {
    use std::io::Write as _;
    static IS_THERE: std::sync::LazyLock<bool> = std::sync::LazyLock::new(|| {
        let is_there = || crate::programs::find("ansible-inventory").is_some();
        if !is_there() && nix::unistd::geteuid().is_root() {
            crate::packages::install(&["ansible-core"]).expect("apt works");
        }
        is_there()
    });
    if !*IS_THERE {
        let thread = std::thread::current();
        let test = thread.name().unwrap_or_default();
        // The test runner would hide the output of `println!`.
        let _ = writeln!(std::io::stdout(), "SKIPPED {test}: requires ansible-core");
    }
    *IS_THERE
}

/// Opens an inventory with our reader. Ansible's must agree, if it is installed.
fn open_both(selector: &str, files: &[(&str, &str)]) -> Vec<Host> {
    let own = open_with(NO_ANSIBLE, selector, files).unwrap();
    if has_ansible() {
        let theirs = open_with("ansible-inventory", selector, files);
        assert_eq!(theirs.unwrap(), own, "{files:#?}");
    }
    own
}

fn names(hosts: &[Host]) -> String {
    let names: Vec<&str> = hosts.iter().map(|host| host.name.as_str()).collect();
    names.join(" ")
}

fn ssh(host: &Host) -> &Ssh {
    match &host.access {
        Access::Ssh(ssh) => ssh,
        Access::Exec(_) => panic!("inventories use SSH"),
    }
}

fn users(hosts: &[Host]) -> Vec<&str> {
    let users = hosts.iter().map(|host| ssh(host).user.as_deref());
    users.map(Option::unwrap_or_default).collect()
}

#[test]
fn a_host_inherits_options_that_it_does_not_set() {
    let text = "user: admin\nidentity: keys/all\njump: 192.0.2.9\nhosts:\n  - 192.0.2.1\n  \
        - {name: n2, address: 192.0.2.2, peer_address: '2001:db8::2', ssh: 203.0.113.2,\n     \
           user: root, port: 2222, identity: /k, tunnel: false}\n";
    let hosts = open("staging.yaml", text).unwrap();
    assert_eq!(names(&hosts), "192.0.2.1 n2");
    assert_eq!(users(&hosts), ["admin", "root"]);
    let (first, second) = (ssh(&hosts[0]), ssh(&hosts[1]));
    assert!(first.identity.as_ref().unwrap().ends_with("keys/all"));
    assert_eq!(
        (hosts[0].peer(), first.tunnel),
        (hosts[0].address, Some(true))
    );
    let addresses = [hosts[1].address, hosts[1].peer()].map(|it| it.to_string());
    assert_eq!(addresses, ["192.0.2.2", "2001:db8::2"]);
    assert_eq!((&*second.host, second.port), ("203.0.113.2", Some(2222)));
    assert_eq!(second.identity.as_deref(), Some(Path::new("/k")));
    assert_eq!(second.jump.as_deref(), Some("192.0.2.9"));
    assert_eq!((hosts[1].id, second.tunnel), (2, Some(false)));
}

#[test]
fn errors_say_what_is_wrong() {
    let twice = "hosts: [{name: a, address: 192.0.2.1}, {name: b, address: 192.0.2.2, \
                 peer_address: 192.0.2.1}]";
    let typo = "hosts:\n  - n1\n  - {name: n2, adress: 192.0.2.2}\n";
    let cycle = "a ansible_host='{{ b }}' b='{{ ansible_host }}'";
    let vault = "db:\n  hosts:\n    a:\n      ansible_host: !vault |\n        $ANSIBLE_VAULT;1.1";
    for (selector, text, expected) in [
        ("i.yaml", "hosts: []", "no hosts"),
        ("i.yaml", "hots: [n1]", "did you mean `hosts`?"),
        ("i.yaml", typo, "i.yaml:3:"),
        ("i.yaml", "hosts: [192.0.2.1, 192.0.2.1]", "two hosts"),
        ("i.yaml", twice, "a and b have the same address"),
        ("i.yaml", "hosts: [no-such.invalid]", "no-such.invalid"),
        ("i.yaml:db", "hosts: [192.0.2.1]", "only Ansible's"),
        ("i.yaml", "db: {vars: {}, host: {}}", "db: host: expected"),
        ("i.yaml", "plugin: aws_ec2", "dynamic inventory"),
        ("i.yaml", vault, "a: ansible_host is encrypted"),
        ("i.ini", "[db]\nn1 user\n", "line 2: expected key=value"),
        ("i.ini", "[db:host]\nn1\n", "line 1: expected [group]"),
        ("i.ini", "n[1:999][1:999]", "more than 10000 hosts"),
        ("i.ini", "a ansible_ssh_extra_args='-W x'", "-W is not"),
        ("i.ini", cycle, "a: cannot evaluate ansible_host"),
        ("i.ini:bd", "[db]\n192.0.2.1", "expected one of all, db"),
        ("i.ini:db", "192.0.2.1\n[db]", "the group db has no hosts"),
    ] {
        let error = open(selector, text).unwrap_err();
        assert!(error.contains(expected), "{text}: {error}");
    }
}

#[test]
fn the_login_is_the_one_that_ansible_would_use() {
    let text = "\
a ansible_ssh_host=192.0.2.1 ansible_host=192.0.2.9 ansible_ssh_user=long ansible_user=short ansible_ssh_port=1 ansible_port=9
b ansible_host=192.0.2.2 ansible_user=short ansible_port=2 ansible_ssh_common_args='-o User=late -o Port=9'
c ansible_host=192.0.2.3 ansible_ssh_common_args='-l common -p 3' ansible_ssh_extra_args='-l extra -p 9'
d ansible_host=192.0.2.4 ansible_user=short ansible_port=9 ansible_ssh_args='-o User=early -o Port=4'
";
    let hosts = open_both("hosts", &[("hosts", text)]);
    assert_eq!(users(&hosts), ["long", "short", "common", "early"]);
    for (number, host) in (1..).zip(&hosts) {
        assert_eq!(host.address.to_string(), format!("192.0.2.{number}"));
        assert_eq!(ssh(host).port, Some(number));
    }
}

#[test]
fn an_ini_inventory_has_ranges_groups_variables_and_comments() {
    let text = r#"
[db]  # the database
192.0.2.[1:2]:2200 ansible_user=root
n9 ansible_host=2001:db8::9 ansible_ssh_common_args='-J 192.0.2.8'   # it's moved

[production:children]
db # all of it

[production:vars]
ansible_user = admin # not root
ansible_ssh_common_args='-o ProxyCommand="ssh -W %h:%p -q 192.0.2.9"' # the gate

[all:vars]
ansible_user=nobody
ansible_ssh_extra_args=-o StrictHostKeyChecking=no
"#;
    let hosts = open_both("hosts", &[("hosts", text)]);
    assert_eq!(names(&hosts), "192.0.2.1 192.0.2.2 n9");
    assert_eq!(users(&hosts), ["root", "root", "admin"]);
    assert_eq!(ssh(&hosts[0]).port, Some(2200));
    let proxy = ("ProxyCommand".into(), "ssh -W %h:%p -q 192.0.2.9".into());
    assert_eq!(ssh(&hosts[0]).options, [proxy]);
    assert_eq!(ssh(&hosts[2]).jump.as_deref(), Some("192.0.2.8"));
    assert!(hosts[2].address.is_ipv6());
}

#[test]
fn variables_come_from_folders_and_templates() {
    let inventory = "all:\n  vars: {ansible_user: nobody}\n  children:\n    \
        gates: {hosts: {gate: {number: 9}}}\n    \
        db:\n      vars: {ansible_port: 1}\n      hosts:\n        \
        n2: &n {number: 2, ansible_user: own}\n        n1: {<<: *n, number: 1}\n        n3:\n";
    let jump = "ansible_ssh_common_args: -J me@{{ hostvars[groups.gates[0]].ansible_host }}";
    let files = [
        ("site/hosts.yml", inventory),
        (
            "site/group_vars/all",
            "ansible_port: 2\nansible_host: 192.0.2.{{ number }}",
        ),
        (
            "site/group_vars/db/a.yml",
            "ansible_user: db\nunused: '{{ missing }}'",
        ),
        ("site/group_vars/db/b.yaml", jump),
        ("site/host_vars/n1.json", r#"{"ansible_user": "file"}"#),
        (
            "site/host_vars/n3.yml",
            "number: 3\nordeal_peer_address: 198.51.100.3",
        ),
    ];
    for selector in ["site/hosts.yml", "site/:db"] {
        let hosts = open_both(selector, &files);
        assert_eq!(names(&hosts), "n2 n1 n3");
        assert_eq!(users(&hosts), ["own", "file", "db"]);
        let third = ssh(&hosts[2]);
        assert_eq!((&*third.host, third.port), ("192.0.2.3", Some(2)));
        assert_eq!(third.jump.as_deref(), Some("me@192.0.2.9"));
        assert_eq!(hosts[2].peer().to_string(), "198.51.100.3");
    }
}

#[test]
fn a_saved_listing_has_groups() {
    let text = r#"{"_meta": {"hostvars": {
            "db1": {"ansible_host": "192.0.2.1", "ansible_port": "2200"},
            "db2": {"ansible_host": {"__ansible_unsafe": "192.0.2.2"}, "ansible_port": 22}}},
        "all": {"children": ["db"]}, "db": {"hosts": ["db2", "db1"]}, "web": {"hosts": ["w"]}}"#;
    let hosts = open("listing.json:db", text).unwrap();
    assert_eq!(names(&hosts), "db2 db1");
    assert_eq!(ssh(&hosts[1]).port, Some(2200));
}

/// An INI inventory with the hosts `a` to `e`, from lines that are separated by spaces.
fn with_hosts(layout: &str) -> String {
    let line = |word: &str| match word.as_bytes() {
        [letter] => format!("{word} ansible_host=192.0.2.{letter}\n"),
        _ => format!("{word}\n"),
    };
    layout.split(' ').map(line).collect()
}

#[test]
fn groups_select_the_nodes() {
    let text = with_hosts("[load] e [db] a b c [new] b c d [site:children] db load");
    for (groups, expected) in [
        ("db", "a b c"),
        ("db,load", "a b c e"),
        ("site", "e a b c"),
        ("db:&new", "b c"),
        ("all:!db", "e d"),
    ] {
        let hosts = open(&format!("i.ini:{groups}"), &text).unwrap();
        assert_eq!((names(&hosts).as_str(), hosts[0].id), (expected, 1));
    }
}

#[test]
fn an_ambiguous_inventory_is_refused() {
    for layout in ["a b c", "[db] a b c [first] a [site:children] db"] {
        assert_eq!(names(&open("i.ini", &with_hosts(layout)).unwrap()), "a b c");
    }
    for layout in [
        "[web] d [db] a b c",
        "d [db] a b c",
        "[servers] d a b c [db] a b c",
        "[web] d [db] a b c [site:children] web db",
    ] {
        let error = open("i.ini", &with_hosts(layout)).unwrap_err();
        assert!(error.contains("i.ini:db  (a b c)"), "{layout}: {error}");
    }
}

#[test]
fn neither_a_jump_host_nor_this_machine_is_a_node() {
    let config = "Host door\n HostName 192.0.2.101\nHost inner\n HostName 192.0.2.7\n ProxyJump e";
    for arguments in [
        "-o ProxyJump=root@192.0.2.101",
        "-J e",
        "-J door",
        "-J inner",
        "-o ProxyCommand=\"ssh -q -W %h:%p me@door\"",
    ] {
        for group in ["db", "all"] {
            let hosts = with_hosts("[gate] e [db] a b c");
            let text = format!(
                "localhost ansible_connection=local\n{hosts}[{group}:vars]\n\
                 ansible_ssh_common_args='{arguments}'"
            );
            let files = [("i.ini", text.as_str()), ("config", config)];
            let open = |selector| open_with(NO_ANSIBLE, selector, &files);
            assert_eq!(names(&open("i.ini").unwrap()), "a b c", "{text}");
            let error = open("i.ini:gate").unwrap_err();
            assert!(error.contains("e is the jump host of a"), "{error}");
        }
    }
    let error = open("i.yaml", "jump: 192.0.2.1\nhosts: [192.0.2.1, 192.0.2.2]").unwrap_err();
    assert!(error.contains("192.0.2.1 is the jump host"), "{error}");
}

#[test]
fn the_users_ssh_configuration_applies() {
    let config = "Host n1\n HostName 192.0.2.1\n ProxyJump 192.0.2.9\nHost n2\n HostName 192.0.2.2";
    for (name, text) in [("i.yaml", "hosts: [n1, n2]"), ("hosts", "n1\nn2\n")] {
        let hosts = open_with(NO_ANSIBLE, name, &[(name, text), ("config", config)]).unwrap();
        assert_eq!(hosts[1].address.to_string(), "192.0.2.2");
        let tunnels = [ssh(&hosts[0]).tunnel, ssh(&hosts[1]).tunnel];
        assert_eq!(tunnels, [Some(true), None]);
    }
    let broken = [("i.yaml", "hosts: [192.0.2.1]"), ("config", "Nonsense 1")];
    let hosts = open_with(NO_ANSIBLE, "i.yaml", &broken).unwrap();
    assert_eq!(ssh(&hosts[0]).config, None);
}

#[test]
fn ansible_reads_what_only_it_can() {
    if !has_ansible() {
        return;
    }
    let plugin = "plugin: constructed\nstrict: true\ngroups: {db: \"role == 'db'\"}";
    let hosts = "192.0.2.1 role=web\n192.0.2.2 role=db";
    let files = [("site/1-hosts", hosts), ("site/2-roles.yml", plugin)];
    let hosts = open_with("ansible-inventory", "site:db", &files).unwrap();
    assert_eq!(names(&hosts), "192.0.2.2");
    assert!(open_with(NO_ANSIBLE, "site:db", &files).is_err());
}

#[test]
fn random_inventories_are_read_as_ansible_reads_them() {
    let seed = crate::test_seed();
    let mut rng = StdRng::seed_from_u64(seed);
    for _ in 0..3 {
        let mut groups: Vec<String> = (0..8).map(|number| format!("g{number}")).collect();
        groups.shuffle(&mut rng);
        let (mut text, mut files) = (String::new(), Vec::new());
        for (at, group) in groups.iter().enumerate() {
            let comment = ["", " # it's a comment"].choose(&mut rng).unwrap();
            writeln!(text, "[{group}]{comment}").unwrap();
            for _ in 0..rng.random_range(1..8) {
                writeln!(text, "192.0.2.{}{comment}", rng.random_range(1..20)).unwrap();
            }
            writeln!(text, "[{group}:children]").unwrap();
            for child in groups[at + 1..].iter().filter(|_| rng.random_bool(0.2)) {
                writeln!(text, "{child}{comment}").unwrap();
            }
            let quote = ["", "'", "\""].choose(&mut rng).unwrap();
            writeln!(
                text,
                "[{group}:vars]\nansible_user={quote}{group}{quote}{comment}"
            )
            .unwrap();
            writeln!(text, "ansible_group_priority={}", rng.random_range(1..3)).unwrap();
            if rng.random_bool(0.2) {
                let variables = format!("ansible_user: file-{group}");
                files.push((format!("group_vars/{group}.yml"), variables));
            }
        }
        files.push(("hosts".into(), text));
        let files: Vec<(&str, &str)> = files.iter().map(|(a, b)| (&**a, &**b)).collect();
        let hosts = open_both("hosts:all", &files);
        assert!(users(&hosts).iter().all(|user| user.contains('g')));
    }
}

#[test]
fn damaged_inventories_never_cause_a_panic() {
    let mut rng = StdRng::seed_from_u64(crate::test_seed());
    let pieces = [
        "[",
        "]",
        ":",
        "=",
        "'",
        "\"",
        "\\",
        "#",
        " ",
        "\n",
        "\n  ",
        "é",
        "1",
        "a",
        "{{",
        "}}",
        "-",
        "vars",
        "children",
        "hosts: ",
        "all",
        " ansible_ssh_args=",
        " ansible_port=",
    ];
    let folder = tempfile::tempdir().unwrap();
    for name in ["i.ini", "i.yaml"].repeat(150) {
        let length = rng.random_range(1..14);
        let text: String = (0..length)
            .map(|_| *pieces.choose(&mut rng).unwrap())
            .collect();
        let path = folder.path().join(name);
        fs::write(&path, &text).unwrap();
        match Ansible::read(&path, NO_ANSIBLE) {
            Ok(inventory) => {
                for host in &inventory.groups.hosts {
                    let entry = inventory.entry(host).unwrap_or_default();
                    assert!(entry.is_none_or(|entry| entry.name == *host), "{text:?}");
                }
            }
            Err(why) => assert!(!why.is_empty(), "{text:?}"),
        }
    }
}
