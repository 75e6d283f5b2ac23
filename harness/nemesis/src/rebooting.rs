//! The steps of a reboot.
//!
//! A reboot ends everything that Ordeal has on a host: the agent, its watchdog, the injector and the other
//! faults. So the daemon is frozen, the other faults are lifted, and the records are saved. When the host is
//! back, all of that is put in place again. The daemon only starts when the reboot is healed, so it never runs
//! without the faults that should hold.
//!
//! A lab cannot reboot. There, the node loses its unsynced writes, its connections and its `/run`.

use std::process::Stdio;
use std::time::Duration;

use ordeal_agent::requests::faults::{
    Ability, AskBoot, AskRebootFailure, BeginReboot, CheckReboot, DescribeDisks, HostFault,
    PowerLoss, RestoreState, SaveState,
};
use ordeal_control::Session;
use ordeal_control::cluster::{Kind, Reset};
use tokio::process::Command;
use tokio::time::{Instant, sleep, timeout};

use super::{Action, Nemesis, NemesisError, Notes};

const BOOT_ID: &str = "/proc/sys/kernel/random/boot_id";

/// A server with much memory tests it for minutes.
const BOOT_TIMEOUT: Duration = Duration::from_secs(900);
const RESET_TIMEOUT: Duration = Duration::from_secs(120);
const ASK_INTERVAL: Duration = Duration::from_secs(1);

fn failed(host: &str, why: impl Into<String>) -> NemesisError {
    NemesisError::Reboot {
        host: host.to_owned(),
        why: why.into(),
    }
}

impl Nemesis {
    /// The kernel's ID of the last boot of a host that a fault has caused.
    pub async fn last_boot(&self, host: &str) -> Option<String> {
        self.boots.of(host).read().await.clone()
    }

    fn data_folders(&self) -> Vec<String> {
        let folders = self
            .system
            .iter()
            .flat_map(|system| &system.definition.data);
        folders.cloned().collect()
    }

    /// Fails unless a host may be rebooted, and can be.
    pub(super) async fn check_reboot(&self, host: &str, is_hard: bool) -> Result<(), NemesisError> {
        let (session, agent) = (self.session(host), self.agent(host));
        if self.control.kind() == Kind::Lab {
            return if is_hard {
                agent.check_support(Ability::CutPower).await
            } else {
                Ok(())
            };
        }
        let refuse = |reason: &str| {
            let (host, reason) = (host.to_owned(), reason.to_owned());
            Err(NemesisError::Unsupported { host, reason })
        };
        let needs_sysrq = match &session.host().reset {
            Some(reset) => is_hard && matches!(reset, Reset::Kernel),
            None => {
                return refuse(
                    "a reboot hits everything on it, so its inventory must allow that: add `reboot: true`, \
                     or in Ansible's `ordeal_reboot=true`",
                );
            }
        };
        if self
            .control
            .sessions()
            .any(|other| other.jumps_through(session.host()))
        {
            return refuse("it is a jump host, and cannot be rebooted");
        }
        let own = std::fs::read_to_string(BOOT_ID).unwrap_or_default();
        if session
            .ask(AskBoot {
                must_be_complete: false,
            })
            .await?
            == own
        {
            return refuse(
                "it is the machine that runs Ordeal, or a container on it, and cannot be rebooted",
            );
        }
        Ok(session
            .ask(CheckReboot {
                tag: self.tag.clone(),
                needs_sysrq,
                folders: self.data_folders(),
            })
            .await?)
    }

    /// Reboots a host, and returns when it is ready for the daemon.
    pub(super) async fn reboot(
        &self,
        id: u64,
        host: &str,
        is_hard: bool,
    ) -> Result<Notes, NemesisError> {
        let mut boot = self.boots.of(host).write().await;
        self.check_reboot(host, is_hard).await?;
        let (session, agent, daemon) = (
            self.session(host),
            self.agent(host),
            self.daemon(host, None)?,
        );
        let mut notes = Notes::default();
        if !is_hard {
            notes = self.stop(id, host, None, true).await?;
        }
        if self.control.kind() == Kind::Lab {
            let folders = self.data_folders();
            let folder = folders.first().map_or("/var/lib", String::as_str);
            if is_hard {
                self.check_disk(host, folder).await?;
            }
            let loss = is_hard.then(|| PowerLoss {
                daemon: daemon.path(),
                folder: folder.into(),
                seed: id,
                ..PowerLoss::default()
            });
            notes.add(
                self.install_on(
                    id,
                    host,
                    HostFault::ImitateReboot {
                        folder: folder.into(),
                        loss,
                    },
                )
                .await?,
            );
            return Ok(notes);
        }
        if is_hard {
            agent
                .install(id, HostFault::FreezeForReset(daemon.path()))
                .await?;
        }
        let describe_disks = || {
            session.ask(DescribeDisks {
                folders: self.data_folders(),
            })
        };
        let (disks, old) = (
            describe_disks().await?,
            session
                .ask(AskBoot {
                    must_be_complete: false,
                })
                .await?,
        );
        let logs: Vec<String> = daemon
            .logs(host)
            .into_iter()
            .map(|(_, path)| path.into())
            .collect();
        let lifted = self.lift_faults(host).await?;
        let ((), saved) = session.fetch(SaveState { logs: logs.clone() }).await?;

        let began = Instant::now();
        match &session.host().reset {
            Some(Reset::Command(command)) if is_hard => {
                reset_by(command).await.map_err(|why| failed(host, why))?;
            }
            _ => session.ask(BeginReboot { is_hard }).await?,
        }
        *boot = Some(await_boot(session, &old).await?);
        notes.texts.push(format!(
            "{host} was back after {:.0} s",
            began.elapsed().as_secs_f64()
        ));

        session.feed(RestoreState { logs }, &saved).await?;
        let has_disks = describe_disks().await? == disks;
        self.restore_helpers(host, has_disks).await?;
        if !has_disks {
            // The daemon would start without its data, and be blamed for that.
            agent.clear_undo_steps(id).await?;
            return Err(failed(
                host,
                "the disk with the system's data was not mounted again; add it to /etc/fstab",
            ));
        }
        for (other, action) in lifted {
            match self.act(other, host, None, &action).await {
                // It needs a running daemon.
                Err(NemesisError::Busy { .. }) => {
                    agent.clear_undo_steps(other).await?;
                    notes
                        .texts
                        .push(format!("it has ended fault {other} on {host}"));
                }
                restored => _ = restored?,
            }
        }
        Ok(notes)
    }

    /// Undoes the faults on a host that would end with it, and keeps their counters. Returns their actions.
    async fn lift_faults(&self, host: &str) -> Result<Vec<(u64, Action)>, NemesisError> {
        let (active, mut lifted) = (self.active.lock().clone(), Vec::new());
        for (id, plan) in active {
            let own = plan
                .actions
                .into_iter()
                .find(|it| it.0 == host && it.1.ends_with_host());
            let Some((host, action)) = own else { continue };
            let counters = self.agent(&host).lift(id).await?;
            // Its installation has not come here yet, or its healing has been here.
            if !counters.was_absent {
                self.counted
                    .lock()
                    .entry(id)
                    .or_default()
                    .push((host, counters));
                lifted.push((id, action));
            }
        }
        Ok(lifted)
    }

    /// Starts the injector and the watchdog again.
    async fn restore_helpers(&self, host: &str, has_disks: bool) -> Result<(), NemesisError> {
        if let Some(deployment) = self.upgrader.as_ref().map(|it| &it.deployment)
            && has_disks
            && let Some(node) = deployment.system().node(host)
        {
            let started = deployment.start_injector(node).await;
            started.map_err(|error| failed(host, format!("{error:#}")))?;
        }
        if let Some((watchdogs, _)) = self.prepared.get() {
            watchdogs.start_on(self.session(host)).await?;
        }
        Ok(())
    }
}

/// Runs the command of a hypervisor or of the user on this machine.
async fn reset_by(words: &[String]) -> Result<(), String> {
    let mut command = Command::new(&words[0]);
    // Ctrl-C must not end it halfway.
    command
        .args(&words[1..])
        .stdin(Stdio::null())
        .process_group(0)
        .kill_on_drop(true);
    let why = match timeout(RESET_TIMEOUT, command.output()).await {
        Ok(Ok(output)) if output.status.success() => return Ok(()),
        Ok(Ok(output)) => String::from_utf8_lossy(&output.stderr).trim().to_owned(),
        Ok(Err(error)) => error.to_string(),
        Err(_) => format!("it did not end within {RESET_TIMEOUT:?}"),
    };
    Err(format!("`{}` failed: {why}", words.join(" ")))
}

/// Waits until a host has another boot than `old`, and returns its ID.
async fn await_boot(session: &Session, old: &str) -> Result<String, NemesisError> {
    let deadline = Instant::now() + BOOT_TIMEOUT;
    loop {
        sleep(ASK_INTERVAL).await;
        session.disconnect().await;
        let why = match session
            .ask(AskBoot {
                must_be_complete: true,
            })
            .await
        {
            Ok(boot) if boot != old => return Ok(boot),
            Ok(_) => match session.ask(AskRebootFailure).await {
                Ok(Some(why)) => return Err(failed(session.name(), why)),
                Ok(None) => "it did not reboot".to_owned(),
                Err(error) => error.to_string(),
            },
            Err(error) => error.to_string(),
        };
        if Instant::now() > deadline {
            return Err(failed(
                session.name(),
                format!("not back after {BOOT_TIMEOUT:?}: {why}"),
            ));
        }
    }
}
