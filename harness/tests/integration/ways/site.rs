//! The server of these tests, on each kind of host.

use std::process::Command;

use serde_json::Value;

use crate::support::{Engine, Folder, Hosts, Lab, Run, built, has_root, install, read_json, skip};

const CLIENT: &str = r#"
name: ids
ready: {http: {path: /status}, answer: status == 200, within: 20s}
client:
  http: {address: "http://{{ node.address }}:8000"}
  timeout: 3s
  outcome: [{info: true, error: status}]
operations:
  generate: {request: {method: POST, path: /next}, outcome: [{ok: status == 200, value: json}]}
"#;

const DAEMON: &str = r#"
parameters: {flaw: no-sync}
install: {upload: [{from: ./image/server, to: /var/lib/ids-server/server, mode: "755"}]}
data: [/var/lib/ids]
daemon:
  argv: [/var/lib/ids-server/server, /var/lib/ids, "{{ node.id }}", "{{ flaw }}", "{{ node.joins | tojson }}"]
  log: /var/log/ids.log
"#;

const COMPOSE: &str = r#"
services:
  n1: {image: localhost/ids, pull_policy: never, command: /server /data 1 no-sync false, volumes: ["data:/data"]}
volumes: {data: {}}
"#;

pub(crate) enum Site {
    Lab(Lab),
    Ssh(Hosts),
    Compose(Engine),
}

impl Site {
    pub(crate) fn lab() -> Option<Site> {
        Site::lab_of(1)
    }

    pub(crate) fn lab_of(nodes: u16) -> Option<Site> {
        Some(Site::Lab(Lab::up("ways", nodes)?).with_server(DAEMON))
    }

    pub(crate) fn ssh() -> Option<Site> {
        Some(Site::Ssh(Hosts::up_with(1, &[])?).with_server(DAEMON))
    }

    pub(crate) fn compose() -> Option<Site> {
        // Before the engine takes this thread's network away.
        has_root().then(install_go)?;
        let packages = [
            (
                "golang-github-containernetworking-plugin-dnsname",
                "/usr/lib/cni/dnsname",
            ),
            ("dnsmasq-base", "dnsmasq"),
        ];
        let engine = Engine::chosen(&packages).map_err(|why| skip(&why)).ok()?;
        let import = format!(
            "mkdir image/data && tar -C image -c . | {} import - localhost/ids",
            engine.program
        );
        let site = Site::Compose(engine).with_server("roles: {n1: {}}\n");
        site.folder().write("compose.yaml", COMPOSE);
        site.shell(&import).exits(0);
        Some(site)
    }

    /// Builds the server, and writes `ids.yaml`.
    fn with_server(self, keys: &str) -> Site {
        install_go();
        let folder = self.folder();
        folder.write("ids.yaml", [CLIENT, keys].concat());
        folder.write("server.go", include_str!("server.go"));
        let mut build = Command::new("go");
        build.args(["build", "-ldflags=-s -w", "-o", "image/server", "server.go"]);
        build
            .env("CGO_ENABLED", "0")
            .current_dir(folder.path())
            .exits(0);
        self
    }

    /// Writes `own.yaml`, which is the server's system file with more keys.
    pub(crate) fn extend(&self, keys: &str) {
        self.folder()
            .write("own.yaml", format!("extends: ./ids.yaml\n{keys}"));
    }

    pub(crate) fn folder(&self) -> &Folder {
        match self {
            Site::Lab(lab) => &lab.folder,
            Site::Ssh(hosts) => &hosts.folder,
            Site::Compose(engine) => &engine.folder,
        }
    }

    pub(crate) fn selector(&self) -> String {
        match self {
            Site::Lab(lab) => lab.selector(),
            Site::Ssh(_) => "hosts.yaml".into(),
            Site::Compose(_) => "compose.yaml".into(),
        }
    }

    /// A line as a user would paste it into a shell.
    pub(crate) fn shell(&self, line: &str) -> Command {
        let mut command = Command::new("env");
        match self {
            Site::Lab(lab) => _ = command.current_dir(lab.folder.path()),
            Site::Ssh(hosts) => command = hosts.command("env"),
            Site::Compose(engine) => _ = engine.prepare(&mut command),
        }
        let script = format!("PATH=${{0%/*}}:$PATH; {line}");
        command
            .args(["--default-signal", "sh", "-c", &script])
            .arg(built("ordeal"));
        command.env_remove("ORDEAL_ON").env_remove("ORDEAL_STORE");
        command
    }

    /// A command for `ordeal` on this site's cluster.
    pub(crate) fn ordeal(&self, line: &str) -> Command {
        self.shell(&format!("exec ordeal {line} --on {}", self.selector()))
    }

    pub(crate) fn latest(&self, file: &str) -> Value {
        read_json(&self.folder().join("store/latest").join(file))
    }
}

fn install_go() {
    if Command::new("go").arg("version").output().is_err() {
        install("golang-go", "go");
    }
}
