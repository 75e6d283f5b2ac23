//! `ordeal serve`, with a store of its own.

use std::fs;
use std::io::{BufRead, BufReader, Read, Write};
use std::path::{Path, PathBuf};
use std::process::{Child, Command};

use serde_json::json;
use tempfile::TempDir;

use crate::fixture::Plan;
use crate::support::{Run, ordeal, read_json};

pub(crate) struct Server {
    pub(crate) store: TempDir,
    pub(crate) process: Child,
    pub(crate) address: String,
}

const SERVE: &str = "serve --listen 127.0.0.1:0 --store";

/// Returns the process and its address.
fn listen(serve: &mut Command) -> (Child, String) {
    let mut process = serve.start();
    let mut url = String::new();
    BufReader::new(process.stderr.as_mut().expect("a pipe"))
        .read_line(&mut url)
        .expect("text");
    (process, url.split('/').nth(2).expect("a URL").to_owned())
}

impl Server {
    pub(crate) fn start() -> Self {
        let store = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).expect("a folder");
        let (process, address) = listen(ordeal(SERVE).arg(store.path()));
        Self {
            store,
            process,
            address,
        }
    }

    /// Starts it again, with a variable in its environment.
    pub(crate) fn restart_with(&mut self, variable: &str, value: &Path) {
        self.process.kill().expect("it is ours");
        self.process.wait().expect("it is ours");
        let mut serve = ordeal(SERVE);
        (self.process, self.address) = listen(serve.arg(self.store.path()).env(variable, value));
    }

    pub(crate) fn add(&self, plan: &Plan) -> PathBuf {
        let folder = self.store.path().join(plan.name);
        fs::rename(plan.write(), &folder).expect("both are in one file system");
        folder
    }

    /// Adds a run of the campaign `bugs` that is expected to find a bug.
    pub(crate) fn add_to_campaign(&self, plan: &Plan, bug: &str) {
        let file = self.add(plan).join("run.json");
        let mut run = read_json(&file);
        run["mark"] = json!({"campaign": "bugs", "number": 1, "of": 2, "labels": {"bug": bug},
            "expected": "invalid"});
        fs::write(file, run.to_string()).expect("the folder is ours");
    }

    pub(crate) fn url(&self, path: &str) -> String {
        format!("http://{}/{path}", self.address)
    }

    pub(crate) fn get(&self, path: &str, host: &str) -> String {
        let mut stream = std::net::TcpStream::connect(&self.address).expect("it listens");
        write!(stream, "GET {path} HTTP/1.0\r\nHost: {host}\r\n\r\n").expect("it reads");
        let mut response = String::new();
        stream.read_to_string(&mut response).expect("it answers");
        response
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}
