//! A real agent whose own files are in a temporary folder, and a client that asks it one thing at a time.

use std::io::{BufRead, BufReader, Read, Write};
use std::path::{Path, PathBuf};
use std::process::{Child, ChildStdout, Command, Stdio};
use std::time::{Duration, Instant};

use ordeal_agent::requests::daemons::{
    AwaitExit, DaemonSignal, DaemonStatus, Exit, SignalDaemon, StartDaemon, State,
};
use ordeal_agent::requests::faults::{Counters, Heal, HealAll, HostFault, Install, Remarks, Watch};
use ordeal_agent::requests::wire::{FrameKind, HEADER_BYTES, Header, READY, frame};
use ordeal_agent::requests::{Rejection, Request};

pub(crate) struct Agent {
    pub(crate) process: Child,
    output: BufReader<ChildStdout>,
    number: u64,
}

impl Agent {
    pub(crate) fn start(root: &Path) -> Self {
        let mut command = Command::new(env!("CARGO_BIN_EXE_injector-under-test"));
        command
            .arg("agent")
            .env("ORDEAL_AGENT_ROOT", root)
            .current_dir(root);
        let mut process = command
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .unwrap();
        let (mut output, mut line) = (
            BufReader::new(process.stdout.take().unwrap()),
            String::new(),
        );
        output.read_line(&mut line).unwrap();
        assert_eq!(line, READY);
        Self {
            process,
            output,
            number: 0,
        }
    }

    pub(crate) fn write(&mut self, bytes: &[u8]) {
        self.process
            .stdin
            .as_mut()
            .unwrap()
            .write_all(bytes)
            .unwrap();
    }

    pub(crate) fn ask<R: Request>(&mut self, request: &R) -> Result<R::Reply, Rejection> {
        self.number += 1;
        self.write(&request_frame(self.number, request));
        let mut header = [0; HEADER_BYTES];
        self.output.read_exact(&mut header).unwrap();
        let header = Header::parse(header).unwrap();
        let payload = (&mut self.output).take(header.length as u64);
        match header.kind {
            FrameKind::Reply => Ok(serde_json::from_reader(payload).unwrap()),
            _ => Err(serde_json::from_reader(payload).unwrap()),
        }
    }

    /// Ends its input, and returns its error.
    pub(crate) fn finish(self) -> String {
        String::from_utf8(self.process.wait_with_output().unwrap().stderr).unwrap()
    }
}

pub(crate) fn request_frame<R: Request>(number: u64, request: &R) -> Vec<u8> {
    frame(
        FrameKind::Request,
        number,
        format!("{} {}", R::NAME, serde_json::to_string(request).unwrap()).as_bytes(),
    )
    .unwrap()
}

pub(crate) fn wait_until(mut holds: impl FnMut() -> bool) {
    let start = Instant::now();
    while !holds() {
        assert!(start.elapsed() < Duration::from_secs(120));
        std::thread::sleep(Duration::from_millis(10));
    }
}

/// Faults have the tag `t`.
pub(crate) struct Host {
    pub(crate) agent: Agent,
    pub(crate) root: tempfile::TempDir,
    daemons: Vec<PathBuf>,
}

impl Host {
    pub(crate) fn new() -> Self {
        let root = tempfile::tempdir().unwrap();
        let mut agent = Agent::start(root.path());
        agent
            .ask(&Watch {
                tag: "t".into(),
                patience: Duration::from_secs(600),
            })
            .unwrap();
        Self {
            agent,
            root,
            daemons: Vec::new(),
        }
    }

    pub(crate) fn file(&self, name: &str) -> PathBuf {
        self.root.path().join("run/ordeal").join(name)
    }

    pub(crate) fn replace_agent(&mut self) {
        self.agent.process.kill().unwrap();
        std::mem::replace(&mut self.agent, Agent::start(self.root.path())).finish();
    }

    pub(crate) fn start_script(&mut self, name: &str, script: &str) -> PathBuf {
        let pidfile = self.file(&format!("daemons/{name}.pid"));
        let command = ["log", ".", "env", "sh", "-c", script]
            .map(String::from)
            .into();
        self.agent
            .ask(&StartDaemon {
                pidfile: pidfile.clone(),
                command,
            })
            .unwrap();
        self.daemons.push(pidfile.clone());
        pidfile
    }

    pub(crate) fn start(&mut self, name: &str) -> PathBuf {
        self.start_script(name, "exec sleep 600")
    }

    pub(crate) fn state(&mut self, daemon: &Path) -> State {
        self.agent
            .ask(&DaemonStatus {
                pidfile: daemon.into(),
            })
            .unwrap()
    }

    pub(crate) fn runs(&mut self, daemon: &Path) -> bool {
        matches!(self.state(daemon), State::Running(_))
    }

    pub(crate) fn exit(&mut self, daemon: &Path, seen: usize, seconds: u64) -> Option<Exit> {
        self.agent
            .ask(&AwaitExit {
                pidfile: daemon.into(),
                log: "log".into(),
                seen,
                within: Duration::from_secs(seconds),
            })
            .unwrap()
    }

    pub(crate) fn attempt(&mut self, number: u32, fault: HostFault) -> Result<Remarks, Rejection> {
        self.agent.ask(&Install {
            id: format!("t-{number}"),
            fault,
        })
    }

    pub(crate) fn install(
        &mut self,
        number: u32,
        fault: fn(PathBuf) -> HostFault,
        daemon: &Path,
    ) -> Remarks {
        self.attempt(number, fault(daemon.into())).unwrap()
    }

    pub(crate) fn heal(&mut self, number: u32) -> Counters {
        self.agent
            .ask(&Heal {
                id: format!("t-{number}"),
                is_temporary: false,
            })
            .unwrap()
    }
}

impl Drop for Host {
    fn drop(&mut self) {
        let _ = self.agent.ask(&HealAll { tag: "t".into() });
        for pidfile in self.daemons.drain(..) {
            let _ = self.agent.ask(&SignalDaemon {
                pidfile,
                signal: DaemonSignal::Kill,
            });
        }
    }
}
