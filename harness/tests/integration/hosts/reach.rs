//! Runs on hosts that are hard to reach: other login shells, jump hosts, IPv6, a second network.

use crate::support::{Hosts, Run, Trait, assert_contains, built, read, repository, skip};
use serde_json::Value;

const SOUND: &str = "\
name: sound
system: {use: raft-node}
nodes: 3
time: {before: 1s, during: 3s, after: 2s}
workloads: [{kind: register, clients: 6, keys: 5, rate: 100}]
faults: [{kill: leader, at: 500ms, for: 1s}]
";

const STALE: &str = "\
name: stale
system: {use: raft-node, with: {binary: ordeal-node-bugs, bugs: [stale-reads]}}
nodes: 3
time: {before: 1s, during: 9s, after: 1s}
workloads: [{kind: register, clients: 4n, readers: 2n, keys: 2, mix: {read: 1, write: 4}, rate: 200}]
faults: [{partition: leader, at: 500ms, for: 8s}]
";

fn history(hosts: &Hosts) -> Vec<Value> {
    let lines = hosts.latest("history.jsonl");
    let ops = lines.lines().map(serde_json::from_str);
    ops.collect::<Result<_, _>>().expect("JSON lines")
}

/// The names of the hosts that a selector opens. Connects to all of them.
fn nodes(hosts: &Hosts, on: &str) -> Vec<String> {
    let status = hosts.ordeal(&format!("cluster status --on {on}")).attempt();
    assert!(!status.text().contains("cannot"), "{}", status.text());
    let words = status.stdout.split_whitespace().map(str::to_owned);
    let mut names: Vec<String> = words.filter(|word| hosts.names.contains(word)).collect();
    names.sort();
    names.dedup();
    names
}

#[test]
fn a_login_can_have_tcsh_and_print_a_greeting() {
    let Some(hosts) = Hosts::up(&[Trait::Tcsh, Trait::Greeting, Trait::Sudo]) else {
        return;
    };
    let before = hosts.state();
    hosts.run(SOUND, "ansible.yaml").exits(0);
    hosts.state().assert_unharmed_since(&before);

    let refusal = "echo 'echo Please log in as ubuntu; exit' >~admin/.bashrc";
    hosts.sh_on_each(&format!("usermod -s /bin/bash admin; {refusal}"));
    let refused = hosts.run(SOUND, "hosts.yaml").exits(3);
    assert_contains(&refused.text(), &["Please log in as ubuntu"]);
}

#[test]
fn a_violation_is_found_behind_a_jump_host_with_ipv6() {
    let Some(hosts) = Hosts::up(&[Trait::Jump, Trait::Ipv6]) else {
        return;
    };
    hosts.run(SOUND, "hosts.yaml").exits(0);
    let is_refusal = |op: &Value| op["type"] == "fail" && op["error"] == "refused";
    assert!(history(&hosts).iter().any(is_refusal));
    if !built("ordeal-node-bugs").is_file() {
        return skip("ordeal-node-bugs is not built");
    }
    hosts.run(STALE, "ansible.ini").exits(1);
    assert!(!hosts.path("jump", "/var/lib/ordeal").exists());
}

#[test]
fn peers_use_their_own_address() {
    let Some(hosts) = Hosts::up(&[Trait::TwoNics]) else {
        return;
    };
    let variables = "ordeal_peer_address: \"{{ ansible_host | replace('77', '88') }}\"";
    hosts.folder.write("group_vars/db.yml", variables);
    let deploy = "cluster deploy --on ansible.ini:db";
    hosts.ordeal(deploy).exits(0);
    hosts.ordeal("kv put a 1 --on ansible.ini:db").exits(0);
    let listening = hosts.sh("n1", "ss -Hltn").exits(0).stdout;
    assert_contains(&listening, &["10.77.0.11:7000", "10.88.0.11:7100"]);
}

#[test]
fn a_jump_host_has_its_own_login_and_is_never_a_node() {
    let Some(hosts) = Hosts::up(&[Trait::Bastion, Trait::Fish, Trait::Greeting]) else {
        return;
    };
    let before = hosts.state();
    let ini = read(&hosts.folder.join("ansible.ini"));
    let jump = "ProxyJump=gate@10.78.0.9";
    let command = "ProxyCommand=\"ssh -W %h:%p -q gate@10.78.0.9\"";
    hosts
        .folder
        .write("command.ini", ini.replace(jump, command));
    // Only the jump host can resolve these names.
    let names = "for i in 1 2 3; do echo 10.77.0.1$i n$i.invalid; done >>/etc/hosts";
    let native = "identity: key\njump: door\nhosts:\n  - {name: n1, ssh: n1.invalid}\n  \
                  - {name: n2, ssh: n2.invalid}\n  - {name: n3, ssh: n3.invalid}";
    hosts.folder.write("names.yaml", native);
    let config = read(&hosts.folder.join("home/.ssh/config"));
    let config = config + "Host door\n HostName 10.78.0.9\n User gate\n";
    hosts.folder.write("home/.ssh/config", config);

    // Under its other address, the jump host is recognised only by the logins that come from it.
    let listed = "hosts:\n  - {name: jump, address: 10.77.0.9, user: gate}\n  - n1\n  - n2";
    hosts.folder.write("listed.yaml", listed);
    let sudo = "echo 'gate ALL=(ALL) NOPASSWD:ALL' >/etc/sudoers.d/gate";
    crate::support::install("sudo", "sudo");
    hosts.sh("jump", &format!("{names}; {sudo}")).exits(0);
    let refused = hosts.run(SOUND, "listed.yaml").exits(3);
    assert_contains(&refused.text(), &["jump is the jump host of n1"]);
    let changes = hosts.state().changes_since(&before);
    assert!(!changes.concat().contains("ordeal"), "{changes:?}");

    hosts.ordeal("cluster deploy --on command.ini").exits(0);
    for on in ["ansible.ini:all", "ssh:n1,n2,n3", "names.yaml"] {
        assert_eq!(nodes(&hosts, on), ["n1", "n2", "n3"], "{on}");
    }
    assert!(!hosts.path("jump", "/var/lib/ordeal").exists());

    // A jump host that accepts only the nodes' key, and then none.
    let authorize = |key: &str| {
        let script = format!("echo '{key}' >~gate/.ssh/authorized_keys");
        hosts.sh("jump", &script).exits(0);
    };
    authorize(&read(&hosts.folder.join("key.pub")));
    hosts.ordeal("kv put a 1 --on hosts.yaml").exits(0);
    authorize("");
    let denied = hosts.run(SOUND, "hosts.yaml").exits(3);
    assert_contains(&denied.text(), &["at its jump host", "Permission denied"]);
}

/// Stores each write on disk, and hangs up without an answer after every fifth.
const SERVER: &str = r#"#!/usr/bin/python3
import http.server, os, sys

class Handler(http.server.BaseHTTPRequestHandler):
    writes = 0

    def answer(self, body):
        self.send_response(200)
        self.send_header("content-length", len(body))
        self.end_headers()
        self.wfile.write(body)

    def do_GET(self):
        file = "/var/lib/ordeal/data" + self.path
        self.answer(b'{"value":%s}' % (open(file, "rb").read() if os.path.exists(file) else b"null"))

    def do_PUT(self):
        with open("/var/lib/ordeal/data/new", "wb") as file:
            file.write(self.rfile.read(int(self.headers["content-length"])))
        os.rename(file.name, "/var/lib/ordeal/data" + self.path)
        Handler.writes += 1
        if Handler.writes % 5:
            self.answer(b"{}")

http.server.HTTPServer((sys.argv[1], 8000), Handler).serve_forever()
"#;

/// Answers `fail` if and only if it cannot connect.
const CLIENT: &str = r#"
import http.client, json, sys

for line in sys.stdin:
    op = json.loads(line)
    server = http.client.HTTPConnection(op["node"]["address"], 8000, timeout=1)
    answer = {"type": "fail", "error": "refused"}
    try:
        server.connect()
        answer = {"type": "info", "error": "lost"}
        if op["f"] == "write":
            server.request("PUT", "/" + op["key"], json.dumps(op["value"]))
        else:
            server.request("GET", "/" + op["key"])
        answer = {"type": "ok", **json.load(server.getresponse())}
    except (ConnectionError, TimeoutError, http.client.HTTPException):
        pass
    print(json.dumps(answer), flush=True)
"#;

#[test]
fn through_a_tunnel_only_a_refused_write_fails() {
    let Some(hosts) = Hosts::up_with(1, &[Trait::Jump]) else {
        return;
    };
    hosts.folder.write_executable("my-server", SERVER);
    hosts.folder.write("client.py", CLIENT);
    let http = read(&repository("playbooks/new/my-system.yaml"));
    let (_, http) = http.split_once("\nclient:").expect("it has a client");
    let program = " {exec: {argv: [python3, ./client.py]}}\n\
                   operations: {read: {harmless: true}, write: {}}";
    for client in [http, program] {
        let system = "name: hanging-up\nparameters: {port: 8000}\ndata: [/var/lib/ordeal/data]\n\
            install: {upload: [{from: ./my-server, to: /var/lib/ordeal/bin/server}]}\n\
            daemon: {argv: [/var/lib/ordeal/bin/server, '{{ node.address }}'], log: /var/log/ordeal-x}\n\
            ready: {http: {address: 'http://{{ node.address }}:8000', path: /x}, answer: status == 200}\n\
            client:";
        hosts.folder.write("system.yaml", [system, client].concat());
        let playbook = "name: hanging-up\nsystem: {use: ./system.yaml}\nnodes: 1\n\
            time: {before: 2s, during: 5s, after: 2s}\n\
            workloads: [{kind: register, clients: 2, keys: 1, mix: {read: 1, write: 1}, rate: 50}]\n\
            faults: [{client: lose-answers, at: 0s, for: 2s}, {kill: [n1], at: 2500ms, for: 1500ms}]";
        hosts.run(playbook, "hosts.yaml").exits(0);
        let ops = history(&hosts);
        let writes = |outcome: &'static str| {
            let ops = ops.iter();
            ops.filter(move |op| op["f"] == "write" && op["type"] == outcome)
        };
        assert!(writes("info").count() > 0 && writes("ok").count() > 0);
        assert!(writes("fail").any(|op| op["error"] == "refused"));
    }
}

#[test]
fn a_variable_in_another_letter_case_is_named_once() {
    let Some(hosts) = Hosts::up_with(2, &[]) else {
        return;
    };
    let inventory = read(&hosts.folder.join("ansible.ini"));
    hosts
        .folder
        .write("typed.ini", inventory + "Ansible_Port=2222\n");
    let output = hosts.ordeal("heal --on typed.ini").exits(0).stderr;
    let warning = "Ansible_Port is ignored, as in Ansible; write ansible_port";
    assert_eq!(output.matches(warning).count(), 1, "{output}");
}

#[test]
fn machines_of_vagrant_are_reached_through_their_proxy_command() {
    let Some(hosts) = Hosts::up_with(1, &[Trait::Jump]) else {
        return;
    };
    let folder = hosts.folder.path().display();
    let listing = format!(
        "Host n1\n  HostName 10.77.0.11\n  User root\n  Port 22\n  IdentityFile {folder}/key\n  \
         ProxyCommand ssh -q gate@10.78.0.9 -W \"%h:%p\"\n"
    );
    hosts.folder.write("Vagrantfile", "");
    hosts.folder.write(".vagrant/listing", listing);
    hosts
        .folder
        .write("bin/vagrant", "#!/bin/sh\ncat .vagrant/listing");
    hosts.command("chmod").args(["+x", "bin/vagrant"]).exits(0);

    let path = format!("{folder}/bin:{}", std::env::var("PATH").unwrap());
    for line in ["cluster deploy", "kv put a 1"] {
        let mut command = hosts.ordeal(&format!("{line} --on vagrant"));
        command.env("PATH", &path).exits(0);
    }
}
