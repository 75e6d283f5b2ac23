//! The agent: a shell script on each host that installs and undoes faults.
//!
//! It also runs a watchdog, to which this harness sends heartbeats. If they stop, the watchdog
//! heals all faults of this harness on its host.

use std::sync::Arc;
use std::time::Duration;

use futures::future::{join_all, try_join_all};
use ordeal_control::cluster::Kind;
use ordeal_control::daemon;
use ordeal_control::{Call, Control, ControlError, Session};
use tokio::task::JoinSet;
use tokio::time::{MissedTickBehavior, interval};
use tracing::warn;

use super::NemesisError;

const SCRIPT: &str = include_str!("agent.sh");
const PATH: &str = "/run/ordeal/agent";
const DAEMON_PATH: &str = "/run/ordeal/daemon";

const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(2);

/// How long a watchdog waits for a heartbeat before it heals. Remote hosts may be slower to reach.
fn heartbeat_timeout(kind: Kind) -> Duration {
    Duration::from_secs(match kind {
        Kind::Lab => 10,
        Kind::Inventory | Kind::Containers => 40,
    })
}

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

    async fn call(&self, arguments: &[&str]) -> Result<String, ControlError> {
        let argv = ["sh", PATH].iter().chain(arguments);
        let output = self
            .session
            .run_with(Call::new(argv).limit(Duration::from_secs(60)))
            .await?;
        Ok(output.stdout)
    }

    fn fault(&self, id: u64) -> String {
        format!("{}-{id}", self.tag)
    }

    /// Runs a command that installs a fault, and verifies its effect. Returns notes for the fault's
    /// description.
    pub(super) async fn install(
        &self,
        verb: &str,
        id: u64,
        arguments: &[String],
    ) -> Result<Vec<String>, NemesisError> {
        let fault = self.fault(id);
        let mut all = vec![verb, &fault];
        all.extend(arguments.iter().map(String::as_str));
        let output = self.call(&all).await.map_err(agent_error)?;
        if verb == "drop" && !output.is_empty() {
            return Err(NemesisError::Ineffective {
                host: self.session.name().to_owned(),
                reason: format!("it still reaches {}", output.trim().replace('\n', " ")),
            });
        }
        Ok(output.lines().map(str::to_owned).collect())
    }

    /// Returns an error with the reason if this host does not support a command.
    pub(super) async fn check_support(&self, verb: &str) -> Result<(), NemesisError> {
        self.call(&["can", verb])
            .await
            .map(drop)
            .map_err(agent_error)
    }

    /// Records how to undo a change that is made without the agent.
    pub(super) async fn note(&self, id: u64, undo: &str) -> Result<(), ControlError> {
        self.call(&["note", &self.fault(id), undo]).await.map(drop)
    }

    /// Starts a daemon again. Returns false if another fault keeps it down.
    pub(super) async fn start_daemon(&self, id: u64, pidfile: &str) -> Result<bool, ControlError> {
        let output = self.call(&["start", &self.fault(id), pidfile]).await?;
        Ok(output.trim() != "held")
    }

    /// Records that a fault is active, and that there is nothing to undo.
    pub(super) async fn clear_undo_steps(&self, id: u64) -> Result<(), ControlError> {
        self.call(&["clear", &self.fault(id)]).await.map(drop)
    }

    /// Undoes a fault on this host and verifies that it is gone. Returns counters such as
    /// `dropped 3`, one per line, or `None` if the fault was already gone.
    pub(super) async fn heal(&self, id: u64) -> Result<Option<String>, ControlError> {
        let output = self.call(&["heal", &self.fault(id)]).await?;
        Ok(output
            .lines()
            .all(|line| line != "absent")
            .then_some(output))
    }

    /// Waits until a trigger fires on this host, and describes the event.
    pub(super) async fn wait_for_trigger(&self, id: u64) -> Result<String, ControlError> {
        loop {
            let event = self.call(&["wait", &self.fault(id)]).await?;
            if !event.is_empty() {
                return Ok(event.trim_end().to_owned());
            }
        }
    }

    /// Undoes all faults with this tag on this host and returns their IDs.
    pub(super) async fn heal_all(&self) -> Result<Vec<String>, ControlError> {
        let output = self.call(&["heal-all", self.tag]).await?;
        Ok(output.lines().map(str::to_owned).collect())
    }
}

/// Recognizes the agent's messages about unsupported faults and conflicts.
fn agent_error(error: ControlError) -> NemesisError {
    if let ControlError::Failed { host, output, .. } = &error
        && let Some((prefix, reason)) = output.split_once(": ")
    {
        let (host, reason) = (host.clone(), reason.to_owned());
        match prefix {
            "unsupported" => return NemesisError::Unsupported { host, reason },
            "busy" => return NemesisError::Busy { host, reason },
            _ => {}
        }
    }
    error.into()
}

/// The watchdogs on all hosts, and the tasks that send them heartbeats.
#[derive(Debug)]
pub(super) struct Watchdogs {
    control: Arc<Control>,
    tag: String,
    /// One task for each host, so that a slow host does not delay the others.
    heartbeats: JoinSet<()>,
}

impl Watchdogs {
    /// Deploys the agent to all hosts and starts the watchdogs.
    pub(super) async fn start(control: Arc<Control>, tag: String) -> Result<Self, NemesisError> {
        let factor = u32::from(control.polling_factor());
        let period = HEARTBEAT_INTERVAL * factor;
        let timeout = heartbeat_timeout(control.kind()) * factor;
        let seconds = timeout.as_secs().to_string();
        try_join_all(control.sessions().map(async |session| {
            let agent = Agent::deploy(session, &tag).await?;
            agent.call(&["watch", &tag, &seconds]).await.map(drop)
        }))
        .await?;
        let heartbeats = control
            .sessions()
            .map(|session| send_heartbeats(Arc::clone(session), tag.clone(), period, timeout / 2))
            .collect();
        Ok(Self {
            control,
            tag,
            heartbeats,
        })
    }

    pub(super) async fn stop(mut self) {
        self.heartbeats.shutdown().await;
        let stopping = self.control.sessions().map(async |session| {
            let agent = Agent {
                session,
                tag: &self.tag,
            };
            if let Err(error) = agent.call(&["unwatch", agent.tag]).await {
                warn!(host = session.name(), %error, "failed to stop a watchdog; it will time out");
            }
        });
        join_all(stopping).await;
    }
}

async fn send_heartbeats(session: Arc<Session>, tag: String, period: Duration, limit: Duration) {
    let mut ticks = interval(period);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    // The watchdog has only just started.
    ticks.reset();
    for number in 1_u64.. {
        ticks.tick().await;
        let number = number.to_string();
        let call = Call::new(["sh", PATH, "refresh", &tag, &number]).limit(limit);
        if let Err(error) = session.run_with(call).await {
            warn!(host = session.name(), %error, "failed to send a heartbeat to a watchdog");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::SCRIPT;

    #[test]
    fn healing_unmounts_a_file_system_that_fails_writes() {
        let (_, rest) = SCRIPT.split_once("\nundo_mount()").unwrap();
        let (body, _) = rest.split_once("\n\n").unwrap();
        let script = format!(
            "undo_mount(){body}
            mountpoint() {{ true; }}
            unmount() {{ echo unmounted; }}
            undo_mount 'ext4 none /no/such/place'"
        );
        let mut shell = std::process::Command::new("sh");
        let output = shell.arg("-c").arg(script).output().unwrap();
        assert_eq!(String::from_utf8_lossy(&output.stdout), "unmounted\n");
    }

    /// Runs a script in which `agent` manages a fake daemon. Returns the daemon's commands.
    fn daemon_commands(script: &str) -> String {
        let script = format!(
            r#"home=$(mktemp -d) && cd "$home" || exit
            printf %s "$0" | sed "s|^home=.*|home=$home|; s|/var/tmp|$home|; s|/opt/ordeal|$home|" >agent
            echo 'printf "%s " "$1" >>calls; echo running' >daemon
            touch lease.t
            agent() {{ sh "$home/agent" "$@" >/dev/null || echo "$1 failed" >>calls; }}
            {script}
            cat calls; rm -r "$home""#
        );
        let mut shell = std::process::Command::new("sh");
        let output = shell.arg("-c").arg(script).arg(SCRIPT).output().unwrap();
        String::from_utf8_lossy(&output.stdout).trim().to_owned()
    }

    #[test]
    fn a_daemon_is_not_started_while_another_fault_keeps_it_down() {
        let held = "agent note t-1 'down p'; agent start t-2 p";
        assert_eq!(daemon_commands(held), "");
        let free = "agent note t-1 'start p'; agent start t-2 p";
        assert_eq!(daemon_commands(free), "again");
    }

    #[test]
    fn a_daemon_is_not_resumed_while_another_fault_keeps_it_paused() {
        let held = "agent note t-1 'resume p'; agent wake t-2 p";
        assert_eq!(daemon_commands(held), "");
        let free = "agent note t-1 'wake p'; agent wake t-2 p";
        assert_eq!(daemon_commands(free), "resume");
    }

    #[test]
    fn a_pause_does_not_outlive_its_process() {
        let killed = "agent note t-1 'resume p'; sed -i s/running/stopped/ daemon";
        let script = format!("{killed}; agent start t-2 p; agent wake t-3 p");
        assert_eq!(daemon_commands(&script), "status again resume");
    }

    #[test]
    fn a_rollback_does_not_end_a_pause() {
        let free = "touch data; agent rollback t-2 p $home/data 0 $home";
        assert_eq!(daemon_commands(free), "status pause resume kill");
        let held = format!("agent note t-1 'resume p'; {free}");
        assert_eq!(daemon_commands(&held), "status pause kill");
    }

    #[test]
    fn a_daemon_that_a_trigger_has_frozen_is_only_resumed_by_that_trigger() {
        let armed = "echo 'cat event' >ordeal-injector; chmod +x ordeal-injector; echo >event
            mkdir injector; agent arm t-1 rule p";
        assert_eq!(
            daemon_commands(&format!("{armed}; agent wake t-2 p")),
            "resume"
        );
        let fired = format!("{armed}; echo logged >event; agent wake t-2 p");
        assert_eq!(daemon_commands(&fired), "");
        assert_eq!(
            daemon_commands(&format!("{fired}; agent heal t-1")),
            "resume"
        );
    }
}
