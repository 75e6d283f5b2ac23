//! Installs faults on this host, and undoes them.
//!
//! Before a fault changes anything, it [records](undo) how to undo the change. [`healing`] takes these steps when the harness
//! asks for it, or when the [`watchdog`] has lost the harness.

mod claims;
mod clock;
mod damage;
mod disk;
mod healing;
pub(crate) mod load;
mod network;
pub(crate) mod reboot;
mod undo;
mod user_defined;
pub(crate) mod watchdog;

use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Result, bail, ensure};
use serde::{Deserialize, Serialize};

pub use damage::{DamagedFiles, FileChoice, FileDamage};
pub use disk::PowerLoss;
pub use healing::{Heal, HealAll};
pub use network::{Chains, FORWARDED, NetworkChange, NetworkTrial, ShapingDevices, has_netem};
pub use reboot::{
    AskBoot, AskRebootFailure, BeginReboot, CheckReboot, DescribeDisks, RestoreState, SaveState,
};
pub use watchdog::{Heartbeat, Unwatch, Watch};

use super::daemons::{DaemonSignal, Pidfile, State};
use super::host::paths;
use super::{busy, layers, unsupported};
use crate::requests::{Effect, Exchange, Request};
use crate::{ClockRule, Rule};
use undo::{UndoLog, UndoStep, lock_host};

/// The part of a fault that happens on one host. A daemon is named by its pidfile.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum HostFault {
    Kill(PathBuf),
    Pause(PathBuf),
    /// Freezes the daemon, and keeps it down after the reset that follows.
    FreezeForReset(PathBuf),
    /// Shuts the daemon down, and kills it after `grace`.
    Stop {
        daemon: PathBuf,
        grace: Duration,
        stays_down: bool,
    },
    /// Starts the daemon again, unless another fault keeps it down.
    Start(PathBuf),
    /// Records that the fault is active, and that there is nothing to undo.
    Nothing,
    Network(NetworkChange),
    /// Pauses the daemon again and again.
    Pulse {
        daemon: PathBuf,
        paused: Duration,
        running: Duration,
    },
    /// Zero stands for one thread on each processor.
    Burn {
        threads: u8,
    },
    Memory {
        size_mb: u32,
    },
    /// The harness has checked that nothing else uses the disk.
    Fill {
        folder: PathBuf,
        size_mb_max: u32,
    },
    CutPower(PowerLoss),
    /// Does to a node of a lab what a reboot would. Without a power loss, the daemon has been shut down.
    ImitateReboot {
        folder: PathBuf,
        loss: Option<PowerLoss>,
    },
    Damage(DamagedFiles, FileChoice, FileDamage),
    /// Replaces files with copies of this age.
    Rollback(DamagedFiles, Duration),
    /// Empties all data folders, whatever the pattern.
    Wipe(DamagedFiles),
    /// Gives a rule to the injector. A trigger names the daemon that it freezes.
    Inject {
        rule: Rule,
        freezes: Option<PathBuf>,
    },
    Clock(ClockRule),
    /// The lines for a shell that install, verify and heal it.
    UserDefined([String; 3]),
}

/// What the installation of a fault has found.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Remarks {
    /// For the fault's description.
    pub notes: Vec<String>,
    /// The files with the most unsynced bytes that a power cut has discarded.
    pub losses: Vec<(u64, String)>,
    pub surprise: Option<Surprise>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Surprise {
    WasNotRunning,
    /// The daemon did not stop in time.
    WasKilled,
    /// Another fault keeps the daemon down, or one of its roles.
    IsKeptDown,
}

impl Remarks {
    fn note(note: String) -> Self {
        Self {
            notes: vec![note],
            ..Self::default()
        }
    }
}

/// What a fault has done on a host.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Counters {
    /// The fault, or a part of it, was gone before it was healed.
    pub was_absent: bool,
    /// The system's calls, messages or packets that it has affected, if they are counted.
    pub affected: Option<u64>,
    /// The packets of other programs that it has affected.
    pub unrelated: u64,
    /// The packets that did not fit into a queue.
    pub overflow: u64,
    /// It has affected no process after this many starts of daemons on the host.
    pub starts: Option<u64>,
}

/// Installs a fault, and verifies its effect.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Install {
    /// `TAG-NUMBER`, where the tag identifies a harness.
    pub id: String,
    pub fault: HostFault,
}

impl Request for Install {
    type Reply = Remarks;
    const NAME: &str = "install";
    const EFFECT: Effect = Effect::Once;
    const LIMIT: Duration = Duration::from_secs(90);

    fn apply(self, _: &Exchange) -> Result<Remarks> {
        let log = &UndoLog::of(&self.id)?;
        // No fault begins without a watchdog.
        watchdog::beat(log.tag())?;
        let _turn = log.take_turn()?;
        ensure!(
            paths::size(&log.receipt()) == 0,
            "fault {} has been healed already",
            self.id
        );
        let mut surprise = None;
        match self.fault {
            HostFault::Kill(daemon) => {
                surprise = (log.kill(&Pidfile::new(daemon))? != State::Ended)
                    .then_some(Surprise::WasNotRunning);
            }
            HostFault::Pause(daemon) => {
                // The plan cannot know this: the daemon may have crashed, or another fault may have stopped it.
                if pause(log, &Pidfile::new(daemon), &[UndoStep::Resume])? == State::Stopped {
                    bail!(busy("its daemon is not running"));
                }
            }
            HostFault::FreezeForReset(daemon) => {
                _ = pause(
                    log,
                    &Pidfile::new(daemon),
                    &[UndoStep::Resume, UndoStep::Down],
                )?;
            }
            HostFault::Stop {
                daemon,
                grace,
                stays_down,
            } => {
                let daemon = Pidfile::new(daemon);
                lock_host().and_then(|_turn| {
                    log.add_for(
                        &daemon,
                        if stays_down {
                            UndoStep::Down
                        } else {
                            UndoStep::Start
                        },
                    )
                })?;
                if daemon.signal(DaemonSignal::Stop(grace)).is_err() {
                    daemon.kill()?;
                    surprise = Some(Surprise::WasKilled);
                }
            }
            HostFault::Start(daemon) => {
                let _turn = lock_host()?;
                for part in Pidfile::new(daemon).parts()? {
                    if !log.start_unless_held(&part)? {
                        surprise = Some(Surprise::IsKeptDown);
                    }
                }
            }
            HostFault::Nothing => log.replace(&[])?,
            HostFault::Network(change) => lock_host().and_then(|_turn| change.install(log))?,
            HostFault::Pulse {
                daemon,
                paused,
                running,
            } => load::start_pulse(log, &Pidfile::new(daemon), paused, running)?,
            HostFault::Burn { threads } => load::start_burning(log, threads)?,
            HostFault::Memory { size_mb } => load::take_memory(log, size_mb.into())?,
            HostFault::Fill {
                folder,
                size_mb_max,
            } => disk::fill(log, &folder, size_mb_max.into())?,
            HostFault::CutPower(loss) => return loss.install(log),
            HostFault::ImitateReboot { folder, loss } => {
                return reboot::imitate(log, &folder, loss);
            }
            HostFault::Damage(files, choice, how) => {
                return files.damage(log, choice, how).map(Remarks::note);
            }
            HostFault::Wipe(files) => files.wipe(log)?,
            HostFault::Rollback(files, age) => files.roll_back(log, age)?,
            HostFault::Inject { rule, freezes } => {
                log.inject(&rule, freezes.map(Pidfile::new).as_ref())?;
            }
            HostFault::Clock(rule) => return clock::shift(log, rule),
            HostFault::UserDefined(commands) => user_defined::install(log, &commands)?,
        }
        Ok(Remarks {
            surprise,
            ..Remarks::default()
        })
    }
}

fn pause(log: &UndoLog, daemon: &Pidfile, undo: &[fn(Pidfile) -> UndoStep]) -> Result<State> {
    let _turn = lock_host()?;
    undo.iter()
        .try_for_each(|step| log.add_for(daemon, *step))?;
    daemon.signal(DaemonSignal::Pause)
}

impl UndoLog {
    /// Kills a daemon, and keeps it down. The lock waits for another fault that is about to start it.
    fn kill(&self, daemon: &Pidfile) -> Result<State> {
        lock_host().and_then(|_turn| self.add_for(daemon, UndoStep::Down))?;
        daemon.kill()
    }

    fn inject(&self, rule: &Rule, freezes: Option<&Pidfile>) -> Result<()> {
        let _turn = lock_host()?;
        if !layers::is_started() {
            bail!(unsupported(
                "this fault must be listed in the playbook of the run"
            ));
        }
        self.add(&UndoStep::Rule)?;
        freezes
            .iter()
            .try_for_each(|daemon| self.add_for(daemon, UndoStep::Thaw))?;
        layers::ask(&["add", &self.id, &rule.to_json()]).map(drop)
    }
}

/// Something that not every host can do.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Ability {
    QueuePackets,
    CutPower,
    ShiftClock,
}

/// Is rejected with the reason if the host lacks an ability.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Require {
    pub ability: Ability,
}

impl Request for Require {
    type Reply = ();
    const NAME: &str = "require";
    const EFFECT: Effect = Effect::None;

    fn apply(self, _: &Exchange) -> Result<()> {
        match self.ability {
            Ability::QueuePackets => network::require_queue(),
            Ability::CutPower => disk::require_power_cut(),
            Ability::ShiftClock => clock::require(),
        }
    }
}

/// Waits for some seconds until a trigger fires, and describes the event.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct AwaitTrigger {
    pub id: String,
}

impl Request for AwaitTrigger {
    type Reply = Option<Vec<crate::Matched>>;
    const NAME: &str = "await-trigger";
    const EFFECT: Effect = Effect::None;

    fn apply(self, _: &Exchange) -> Result<Self::Reply> {
        let answer = layers::ask(&["wait", &self.id, "20000"])?;
        let matched = (!answer.is_empty()).then(|| serde_json::from_str(&answer));
        Ok(matched.transpose()?)
    }
}
