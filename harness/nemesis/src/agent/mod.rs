//! The agent: a shell script on each host that installs and undoes faults.
//!
//! The harness decides and the agent acts. It answers with [`Reply`] lines, and reports the
//! [`claims`] of other faults, from which the harness decides what a command may do. Its [`watchdog`]
//! heals the faults of a harness that has died.

mod boots;
mod claims;
mod reply;
#[cfg(test)]
mod tests;
mod watchdog;

use std::path::Path;
use std::time::Duration;

use ordeal_control::daemon;
use ordeal_control::{Call, ControlError, Session};

use super::{Loss, NemesisError, Notes};
pub(crate) use boots::Boots;
use claims::Claims;
pub(crate) use claims::Exclusive;
pub(crate) use reply::{Family, Protocol, Reply, Socket};
pub(crate) use watchdog::Watchdogs;

const SCRIPT: &str = concat!(
    include_str!("claims.sh"),
    include_str!("disk.sh"),
    include_str!("network.sh"),
    include_str!("reboot.sh"),
    include_str!("../agent.sh"),
);
/// Version 0.1.0 has its agent in `/run/ordeal/agent`, so both can act on a host at once.
const PATH: &str = "/run/ordeal/agent.sh";
const DAEMON_PATH: &str = "/run/ordeal/daemon";

/// How often a command is decided again because other faults have begun or ended meanwhile.
const DECISIONS_MAX: usize = 20;

/// The agent on one host. `tag` identifies the harness that owns the faults.
#[derive(Clone, Copy, Debug)]
pub(super) struct Agent<'a> {
    pub(super) session: &'a Session,
    pub(super) tag: &'a str,
}

impl<'a> Agent<'a> {
    pub(super) async fn deploy(session: &'a Session, tag: &'a str) -> Result<Self, ControlError> {
        session.write_file(PATH, SCRIPT, 0o755).await?;
        session
            .write_file(DAEMON_PATH, daemon::SCRIPT, 0o755)
            .await?;
        Ok(Self { session, tag })
    }

    /// Runs a command. A refusal is a reply, and any other failure an error.
    async fn call(&self, arguments: &[&str]) -> Result<Vec<Reply>, ControlError> {
        let argv = ["sh", PATH].iter().chain(arguments);
        let call = Call::new(argv).limit(Duration::from_secs(60));
        let output = self.session.attempt(call).await?;
        let replies: Result<Vec<Reply>, String> = output.stdout.lines().map(str::parse).collect();
        let problem = match replies {
            Ok(replies) if output.code == Some(0) || replies.iter().any(Reply::is_refusal) => {
                return Ok(replies);
            }
            Err(problem) if output.code == Some(0) => problem,
            _ => output.stderr.trim().to_owned(),
        };
        Err(self.failure(arguments, output.code, problem))
    }

    fn failure(&self, arguments: &[&str], code: Option<i32>, output: String) -> ControlError {
        // The other arguments can be hundreds of rules.
        let shown = match arguments {
            ["decided", _, _, _, command @ ..] | command => &command[..command.len().min(2)],
        };
        ControlError::Failed {
            host: self.session.name().to_owned(),
            command: format!("agent {}", shown.join(" ")),
            status: code.map_or("killed".into(), |code| format!("exit {code}")),
            output,
        }
    }

    /// Runs a command that depends on the claims of other faults. Returns its replies, and the claims
    /// that held when it ran.
    ///
    /// The first decision assumes that there are none, which saves a round trip in the usual case. The
    /// agent checks the assumption under the host's lock, and only acts if it holds.
    async fn call_decided(
        &self,
        arguments: &[&str],
        needs: Option<Exclusive>,
    ) -> Result<(Vec<Reply>, Claims), ControlError> {
        let mut claims = Claims::default();
        for _ in 0..DECISIONS_MAX {
            if let Some(reason) = needs.and_then(|needs| claims.conflict(needs)) {
                return Ok((vec![Reply::Busy(reason.into())], claims));
            }
            let decision = claims.decision();
            let decision = decision.iter().map(String::as_str);
            let all: Vec<&str> = decision.chain(arguments.iter().copied()).collect();
            let replies = self.call(&all).await?;
            if !replies.contains(&Reply::Outdated) {
                return Ok((replies, claims));
            }
            claims = replies.into_iter().filter_map(Reply::into_claim).collect();
        }
        let problem = "other faults keep beginning and ending on this host; try again".into();
        Err(self.failure(arguments, Some(0), problem))
    }

    /// Turns a refusal into an error.
    fn accepted(&self, replies: Vec<Reply>) -> Result<Vec<Reply>, NemesisError> {
        let host = || self.session.name().to_owned();
        let check = |reply| match reply {
            Reply::Unsupported(reason) => Err(NemesisError::Unsupported {
                host: host(),
                reason,
            }),
            Reply::Busy(reason) => Err(NemesisError::Busy {
                host: host(),
                reason,
            }),
            reply => Ok(reply),
        };
        replies.into_iter().map(check).collect()
    }

    /// The ID of a fault on the hosts.
    pub(super) fn fault(&self, id: u64) -> String {
        format!("{}-{id}", self.tag)
    }

    /// Runs a command that installs a fault, unless another fault has what it `needs`. Returns notes
    /// for the fault's description.
    pub(super) async fn install(
        &self,
        verb: &str,
        id: u64,
        arguments: &[String],
        needs: Option<Exclusive>,
    ) -> Result<Notes, NemesisError> {
        let fault = self.fault(id);
        let mut all = vec![verb, &fault];
        all.extend(arguments.iter().map(String::as_str));
        let replies = match needs {
            Some(_) => self.call_decided(&all, needs).await?.0,
            None => self.call(&all).await?,
        };
        let mut notes = Notes::default();
        for reply in self.accepted(replies)? {
            match reply {
                Reply::Note(note) => notes.texts.push(note),
                Reply::Lost { bytes, file } => {
                    let node = self.session.name().to_owned();
                    notes.losses.push(Loss { node, file, bytes });
                }
                _ => {}
            }
        }
        Ok(notes)
    }

    /// Runs a command that only reports.
    pub(super) async fn ask(&self, arguments: &[&str]) -> Result<Vec<Reply>, NemesisError> {
        self.accepted(self.call(arguments).await?)
    }

    /// Returns an error with the reason if this host does not support a command.
    pub(super) async fn check_support(&self, verb: &str) -> Result<(), NemesisError> {
        self.ask(&["can", verb]).await.map(drop)
    }

    /// Records how to undo a change that is made without the agent.
    pub(super) async fn note(&self, id: u64, undo: &str) -> Result<(), ControlError> {
        self.call(&["note", &self.fault(id), undo]).await.map(drop)
    }

    /// Starts a daemon again. Returns false if another fault keeps it down.
    pub(super) async fn start_daemon(&self, id: u64, pidfile: &str) -> Result<bool, ControlError> {
        let command = ["start", &self.fault(id), pidfile];
        let (_, claims) = self.call_decided(&command, None).await?;
        Ok(!claims.keeps_down(pidfile))
    }

    /// Records that a fault is active, and that there is nothing to undo.
    pub(super) async fn clear_undo_steps(&self, id: u64) -> Result<(), ControlError> {
        self.call(&["clear", &self.fault(id)]).await.map(drop)
    }

    /// Undoes a fault on this host and verifies that it is gone. Returns its counters, and
    /// [`Reply::Absent`] if it was already gone.
    pub(super) async fn heal(
        &self,
        id: u64,
        may_touch_daemon: bool,
    ) -> Result<Vec<Reply>, ControlError> {
        let command = ["heal", &self.fault(id)];
        if may_touch_daemon {
            return Ok(self.call_decided(&command, None).await?.0);
        }
        self.call(&command).await
    }

    /// Waits until a trigger fires on this host, and describes the event.
    pub(super) async fn wait_for_trigger(&self, id: u64) -> Result<String, NemesisError> {
        loop {
            if let Some(Reply::Event(event)) = self.ask(&["wait", &self.fault(id)]).await?.pop() {
                return Ok(event);
            }
        }
    }

    /// Copies what a reboot would take from the harness into a local file. `logs` are those of the daemon.
    pub(super) async fn save_state(&self, logs: &[&str], file: &Path) -> Result<(), ControlError> {
        let argv = ["sh", PATH, "save"].into_iter().chain(logs.iter().copied());
        self.session.download(Call::new(argv), file).await
    }

    /// Puts back what [`save_state`](Self::save_state) has copied. The agent must be deployed again first.
    pub(super) async fn restore_state(
        &self,
        logs: &[&str],
        file: &Path,
    ) -> Result<(), ControlError> {
        self.session
            .upload(file, "/run/ordeal/saved.tar", 0o600)
            .await?;
        self.call(&[&["restore"], logs].concat()).await.map(drop)
    }

    /// Undoes all faults with this tag on this host and returns their IDs.
    pub(super) async fn heal_all(&self) -> Result<Vec<String>, ControlError> {
        let replies = self.call(&["heal-all", self.tag]).await?.into_iter();
        let healed = replies.filter_map(|reply| match reply {
            Reply::Healed(fault) => Some(fault),
            _ => None,
        });
        Ok(healed.collect())
    }
}
