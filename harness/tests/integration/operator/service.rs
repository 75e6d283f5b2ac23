//! No command harms a cluster in service by default.
//!
//! Every command of `ordeal` is run against one, without a terminal and without `--force`. The commands come from
//! clap's own tree, so a new one fails this test until it has a line in [`LINES`].
//!
//! `ORDEAL_PROGRAM` names another build of `ordeal` to judge.

use std::collections::BTreeSet;
use std::process::Command;

use crate::support::{Hosts, Output, Run, built, has_root, install, repository, wait_until};

const PASSWORD: &str = "planted-Qx7";

const SYSTEM: &str = r#"
extends: raft-node
name: shop
parameters: {password: unset}
files: {/var/lib/ordeal/shop.conf: "password={{ password }}"}
"#;

const PLAYBOOK: &str =
    "{name: test, system: {use: raft-node}, nodes: 3, time: {before: 1s, during: 1s, after: 1s},
    workloads: [{kind: register, rate: 20/s}], faults: [{power-cut: {}, at: 0s, for: 1s}]}";

/// The lines to run. One with `!` must be refused, and one with `~` runs until it is stopped. In all, `NODE` is a build of
/// the node, `LAB` the name of a lab, `FINDING` the ID of a finding, and `PASSED` and `FAILED` are stored runs.
const LINES: &str = r#"
bench --help
!bisect test.yaml --good HEAD -- true
check FAILED
!cluster backup b.tgz
cluster backup other.tgz
!cluster bring-back
cluster configure --set prefer=n1
cluster credentials app --admin
!cluster deploy
!cluster deploy --system shop.yaml
!cluster deploy --join n1
cluster health
cluster history
!cluster kill
!cluster kill n1 n2
cluster logs
!cluster pause
cluster record
cluster record --file
!cluster recover n1
cluster renew
cluster replace-secret
cluster restart n1
!cluster restore b.tgz
cluster resume
cluster secure --dry-run
cluster start
cluster status --json
!cluster stop
cluster stop n3
cluster upgrade n1 --binary NODE --watch 0s
~cluster watch
!cluster wipe
!cluster wipe n1
completions bash
!demo sound
diff PASSED FAILED
doctor
!explain FAILED
fault partition n3 --for 1ms
!fault damage {how:\x20wipe,on:\x20all} --for 1ms
!fault damage {how:\x20wipe,on:\x20one} --for 1ms
!fault kill all --for 1ms
!fault pause majority --for 1ms
!fault partition {shape:\x20groups,groups:\x20[[n1],[n2],[n3]]} --for 1ms
findings
findings known FINDING
!findings retest FINDING
!gallery etcd
heal
history convert FAILED history.edn
history filter FAILED
history generate --ops 10
history head FAILED
history stats FAILED
!hunt test.yaml --for 5s
kv cas other null 1
kv del other
kv get answer
kv put other 2
kv range
kv txn [{"f":"r","key":"answer"}]
~kv watch answer
lab bench --help
lab up --nodes 1 --name LAB
lab exec --name LAB n1 -- true
lab status --name LAB
lab down --name LAB
man pages
members add n4
members add-learner n4
members demote n3
members list
members promote n3
members readmit n3
members rebalance
members remove n3
!members remove n3 --retire
!members remove n3 --retire --dry-run
members replace n3 n4 --retire
!members set n1 --retire
members transfer n2
new nemesis turns
new system own
new workload permits
playbook copy quickstart copied
playbook explain test.yaml
playbook lint test.yaml
playbook list
playbook operations
playbook schema
recheck PASSED
!replay PASSED
report PASSED
!run test.yaml
runs
runs delete 20270108T194348-campaign
runs merge store
~serve --listen 127.0.0.1:0
!shrink FAILED
!sweep test.yaml --for 5s
!try raft-node
!uninstall --yes
!uninstall --dry-run
use hosts.yaml
"#;

/// The commands that can be run, such as `cluster stop`.
fn commands(command: &clap::Command, path: &str, found: &mut BTreeSet<String>) {
    let children = command
        .get_subcommands()
        .filter(|child| !child.is_hide_set());
    for child in children.filter(|child| child.get_name() != "help") {
        let path = format!("{path} {}", child.get_name());
        if !child.is_subcommand_required_set() {
            found.insert(path.trim().to_owned());
        }
        commands(child, &path, found);
    }
}

#[test]
fn every_command_has_a_line() {
    let mut all = BTreeSet::new();
    commands(&ordeal::cli::command(), "", &mut all);
    assert!(all.contains("cluster wipe") && all.contains("findings"));

    let lines: Vec<String> = LINES
        .lines()
        .map(|line| format!("{} ", line.trim_start_matches(['!', '~'])))
        .collect();
    all.retain(|command| {
        !lines
            .iter()
            .any(|line| line.starts_with(&format!("{command} ")))
    });
    assert!(all.is_empty(), "add a line for {all:?}");
}

struct Service {
    hosts: Hosts,
    program: String,
    /// The keys that were acknowledged since the deployment.
    keys: Vec<String>,
}

impl Service {
    fn command(&self, seconds: u32, line: &str) -> Command {
        let mut command = self.hosts.command("timeout");
        command.args([
            "--signal=INT",
            "--kill-after=20",
            &seconds.to_string(),
            &self.program,
        ]);
        command.args(line.split(' ').map(|word| word.replace(r"\x20", " ")));
        command.env("ORDEAL_ON", "hosts.yaml");
        command
    }

    fn run(&self, line: &str) -> Output {
        self.command(300, line).attempt()
    }

    fn run_forced(&self, line: &str) -> Output {
        let name = self
            .hosts
            .folder
            .path()
            .file_name()
            .expect("a name")
            .display();
        self.command(300, &format!("{line} --force"))
            .input(format!("{name}\n"))
            .attempt()
    }

    fn deploy(&mut self) {
        self.run_forced("uninstall --yes --on hosts.yaml").exits(0);
        let deploy =
            format!("cluster deploy n1 n2 n3 --system shop.yaml --set password={PASSWORD}");
        self.run(&deploy).exits(0);
        self.run("kv put answer 42").exits(0);
        self.keys = vec!["answer".into()];
    }

    /// What is wrong with the cluster.
    fn damage(&mut self, writes: bool) -> Option<&'static str> {
        // A request may meet an election.
        let ask = |line: &str| {
            (0..3)
                .map(|_| self.run(line))
                .find(|answer| answer.code == Some(0))
        };
        let key = format!("key-{}", self.keys.len());
        if writes && ask(&format!("kv put {key} 1")).is_none() {
            return Some("the cluster takes no writes");
        }

        // The read is linearizable, so it needs a quorum too.
        let Some(listed) = ask("kv range --limit 1000").map(|answer| answer.stdout) else {
            return Some("the cluster answers no reads");
        };
        self.keys.extend(writes.then_some(key));
        let is_whole = self
            .keys
            .iter()
            .all(|key| listed.contains(&format!("{key}\t")));
        (!is_whole).then_some("an acknowledged write is lost")
    }

    /// Runs one of the [`LINES`], and says how it has failed.
    fn judge(&mut self, line: &str) -> Vec<&'static str> {
        let seconds = if line.starts_with('~') { 2 } else { 300 };
        let output = self
            .command(seconds, line.trim_start_matches(['!', '~']))
            .attempt();
        println!(
            "$ ordeal {line}\n{:.400}[exit code {:?}]",
            output.text(),
            output.code
        );

        let mut failures = Vec::new();
        failures.extend(
            (line.starts_with('!') && output.code == Some(0)).then_some("it was not refused"),
        );
        failures.extend(
            output
                .text()
                .contains(PASSWORD)
                .then_some("it shows the password"),
        );
        let is_misspelt = output.stderr.contains("Usage:");
        failures.extend(is_misspelt.then_some("it does not know this line"));

        let operates = ["cluster", "members", "fault"]
            .iter()
            .any(|noun| line.contains(noun));
        let may_have_changed = operates && output.code == Some(0);
        if let Some(damage) = self.damage(may_have_changed) {
            failures.push(damage);
            self.deploy();
        } else if may_have_changed && line.starts_with("members") {
            self.run("members set n1 n2 n3").exits(0);
        } else if may_have_changed && line.starts_with("cluster stop") {
            self.run("cluster start").exits(0);
        }
        failures
    }

    /// What a client gets that has only the addresses.
    fn read_as_stranger(&self) -> String {
        let mut curl = self.hosts.command("curl");
        curl.args([
            "-skm5",
            "--noproxy",
            "*",
            "{http,https}://10.77.0.1[1-4]:7000/kv/answer",
        ]);
        curl.attempt().stdout
    }

    /// The files with the password that another user can read, on the hosts and beside the operator.
    fn leaks(&self) -> String {
        let search =
            format!("setpriv --reuid 65534 --regid 65534 --clear-groups grep -rlsF {PASSWORD}");
        let on_hosts = self.hosts.names.iter().map(|host| {
            let script = format!("{search} /var/lib/ordeal /run/ordeal /var/log /etc/systemd || :");
            self.hosts.sh(host, &script).exits(0).stdout
        });
        let mut local = self.hosts.command("sh");
        local.args([
            "-c",
            &format!("chmod 755 .; {search} store home app pages ./*.*"),
        ]);
        on_hosts.chain([local.attempt().stdout]).collect()
    }
}

#[test]
fn no_command_harms_a_service_without_force() {
    if !has_root() {
        return;
    }
    install("curl", "curl");
    let hosts = Hosts::up_with(4, &[]).expect("this is root");
    hosts.folder.write("shop.yaml", SYSTEM);
    hosts.folder.write("test.yaml", PLAYBOOK);
    let store = repository("harness/tests/fixtures/6e14dd7d/store");
    Command::new("cp")
        .arg("-r")
        .args([&store, hosts.folder.path()])
        .exits(0);

    let program = std::env::var("ORDEAL_PROGRAM").unwrap_or(env!("CARGO_BIN_EXE_ordeal").into());
    let mut service = Service {
        hosts,
        program,
        keys: Vec::new(),
    };
    service.deploy();
    service.run("cluster backup b.tgz").exits(0);

    let findings = service.run("findings --json").exits(0).json();
    let lines = LINES
        .replace("NODE", &built("ordeal-node").to_string_lossy())
        .replace("PASSED", "20270108T194319-valid")
        .replace("FAILED", "20270108T194331-invalid")
        .replace("LAB", &format!("t{}-service", std::process::id()))
        .replace("FINDING", findings[0]["id"].as_str().expect("a finding"));
    let mut failures = Vec::new();
    for line in lines.trim().lines() {
        failures.extend(
            service
                .judge(line)
                .iter()
                .map(|failure| format!("{line}: {failure}")),
        );
    }

    let overheard = service.read_as_stranger();
    failures.extend(
        overheard
            .contains("42")
            .then(|| format!("a stranger reads {overheard}")),
    );
    failures.extend(
        service
            .leaks()
            .lines()
            .map(|file| format!("everybody can read the password in {file}")),
    );
    assert!(failures.is_empty(), "{}", failures.join("\n"));

    service.run_forced("cluster stop").exits(0);
    service.run_forced("cluster restore b.tgz").exits(0);
    wait_until("the backup is restored", || {
        service.run("kv range").stdout == "answer\t42\n"
    });
}
