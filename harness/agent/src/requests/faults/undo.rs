//! The steps that undo a fault. Each is a line in the file `undo/ID`.

use std::fmt;
use std::path::PathBuf;

use anyhow::{Context, Result, ensure};

use crate::requests::daemons::Pidfile;
use crate::requests::host::iptables::IpVersion;
use crate::requests::host::paths::{self, FileLock};
use crate::requests::host::volatile;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum UndoStep {
    /// Remove the fault's rules for incoming packets.
    Chain(IpVersion),
    /// The same for outgoing packets.
    Outgoing(IpVersion),
    /// Resume a paused daemon.
    Wake(Pidfile),
    /// The same. Until then, no other fault resumes it.
    Resume(Pidfile),
    /// The same, if the fault's trigger has frozen it.
    Thaw(Pidfile),
    /// Start a daemon again with its previous command.
    Start(Pidfile),
    /// The same. Until then, no other fault starts it.
    Down(Pidfile),
    /// Stop a process that serves the fault.
    End(Pidfile),
    /// Stop the packet engine.
    Queue(Pidfile),
    /// Remove the traffic shaping of a device.
    Qdisc(String),
    Remove(PathBuf),
    Remount(DiskMount),
    /// Remove the fault's rule from the injector.
    Rule,
    /// Run the command that heals the user-defined fault with this ID.
    Command(String),
    /// Correct the clock, which showed `time_ms` at `uptime_ms`, and start the time services.
    Clock {
        uptime_ms: i64,
        time_ms: i64,
        services: Vec<String>,
    },
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct DiskMount {
    pub(super) kind: String,
    pub(super) device: String,
    pub(super) options: String,
    pub(super) place: String,
}

impl UndoStep {
    fn parse(line: &str) -> Option<Self> {
        let (verb, subject) = line.split_once(' ').unwrap_or((line, ""));
        let (daemon, mut words) = (Pidfile::new(subject), subject.split_whitespace());
        let version = IpVersion::BOTH
            .into_iter()
            .find(|it| subject.parse() == Ok(*it as u8));
        Some(match verb {
            "chain" => Self::Chain(version?),
            "outgoing" => Self::Outgoing(version?),
            "wake" => Self::Wake(daemon),
            "resume" => Self::Resume(daemon),
            "thaw" => Self::Thaw(daemon),
            "start" => Self::Start(daemon),
            "down" => Self::Down(daemon),
            "end" => Self::End(daemon),
            "queue" => Self::Queue(daemon),
            "qdisc" => Self::Qdisc(subject.into()),
            "remove" => Self::Remove(subject.into()),
            "remount" => {
                let mut words = subject.splitn(4, ' ').map(str::to_owned);
                Self::Remount(DiskMount {
                    kind: words.next()?,
                    device: words.next()?,
                    options: words.next()?,
                    place: words.next()?,
                })
            }
            "rule" => Self::Rule,
            "command" => Self::Command(subject.into()),
            "clock" => Self::Clock {
                uptime_ms: words.next()?.parse().ok()?,
                time_ms: words.next()?.parse().ok()?,
                services: words.map(str::to_owned).collect(),
            },
            _ => return None,
        })
    }
}

impl fmt::Display for UndoStep {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Chain(version) => write!(f, "chain {}", *version as u8),
            Self::Outgoing(version) => write!(f, "outgoing {}", *version as u8),
            Self::Wake(it) => write!(f, "wake {}", it.path().display()),
            Self::Resume(it) => write!(f, "resume {}", it.path().display()),
            Self::Thaw(it) => write!(f, "thaw {}", it.path().display()),
            Self::Start(it) => write!(f, "start {}", it.path().display()),
            Self::Down(it) => write!(f, "down {}", it.path().display()),
            Self::End(it) => write!(f, "end {}", it.path().display()),
            Self::Queue(it) => write!(f, "queue {}", it.path().display()),
            Self::Qdisc(device) => write!(f, "qdisc {device}"),
            Self::Remove(file) => write!(f, "remove {}", file.display()),
            Self::Remount(DiskMount {
                kind,
                device,
                options,
                place,
            }) => write!(f, "remount {kind} {device} {options} {place}"),
            Self::Rule => f.write_str("rule"),
            Self::Command(id) => write!(f, "command {id}"),
            Self::Clock {
                uptime_ms,
                time_ms,
                services,
            } => write!(f, "clock {uptime_ms} {time_ms} {}", services.join(" ")),
        }
    }
}

/// Whoever decides by the steps of other faults holds this lock.
pub(super) fn lock_host() -> Result<FileLock> {
    FileLock::exclusive(&volatile("lock"))
}

pub(super) const NO_LEASE: &str =
    "the watchdog has stopped: the host has rebooted, or it received no heartbeat in time";

/// While this file exists, a watchdog guards the faults with this tag.
pub(super) fn lease(tag: &str) -> PathBuf {
    volatile(&format!("lease.{tag}"))
}

/// The folder with a [receipt](UndoLog::receipt) for each fault with this tag.
pub(super) fn receipts(tag: &str) -> PathBuf {
    volatile(&format!("receipts.{tag}"))
}

/// The steps of one fault.
#[derive(Debug)]
pub(super) struct UndoLog {
    pub(super) id: String,
    /// None for a trial, which records nothing.
    file: Option<PathBuf>,
}

impl UndoLog {
    pub(super) fn of(id: &str) -> Result<Self> {
        ensure!(
            !id.is_empty()
                && id
                    .chars()
                    .all(|it| it.is_ascii_alphanumeric() || "-_".contains(it)),
            "invalid fault {id:?}"
        );
        Ok(Self {
            id: id.into(),
            file: Some(volatile("undo").join(id)),
        })
    }

    pub(super) fn of_trial(id: &str) -> Self {
        Self {
            id: id.into(),
            file: None,
        }
    }

    pub(super) fn all() -> Result<Vec<Self>> {
        let names = paths::entries(&volatile("undo"))?
            .into_iter()
            .map(|it| paths::name(&it));
        names
            .filter(|it| !it.starts_with('.'))
            .map(|it| Self::of(&it))
            .collect()
    }

    pub(super) fn tag(&self) -> &str {
        self.id.rsplit_once('-').map_or(&self.id, |it| it.0)
    }

    pub(super) fn is_trial(&self) -> bool {
        self.file.is_none()
    }

    pub(super) fn exists(&self) -> bool {
        self.file.as_ref().is_some_and(|it| it.exists())
    }

    /// The file with the counters of a fault that is healed. It answers a harness that has missed the reply, and stops an
    /// installation that arrives late, through a connection that was given up.
    pub(super) fn receipt(&self) -> PathBuf {
        receipts(self.tag()).join(&self.id)
    }

    /// An installation and a healing of the same fault exclude each other. Take this before [`lock_host`].
    pub(super) fn take_turn(&self) -> Result<FileLock> {
        FileLock::exclusive(&self.receipt())
    }

    /// Each step, or why it is not understood.
    pub(super) fn steps(&self) -> Result<Vec<Result<UndoStep>>> {
        let lines = self.file.as_deref().map_or(Ok(Vec::new()), paths::lines)?;
        Ok(lines
            .iter()
            .map(|it| UndoStep::parse(it).with_context(|| format!("unknown undo step: {it}")))
            .collect())
    }

    pub(super) fn add(&self, step: &UndoStep) -> Result<()> {
        let Some(file) = &self.file else {
            return Ok(());
        };
        ensure!(lease(self.tag()).exists(), NO_LEASE);
        ensure!(
            !step.to_string().contains('\n'),
            "a path of the fault has a line break"
        );
        paths::append(file, &format!("{step}\n"))
    }

    /// A daemon with roles gets a step for each, so that faults on a role and on the whole node see each other.
    pub(super) fn add_for(&self, daemon: &Pidfile, step: fn(Pidfile) -> UndoStep) -> Result<()> {
        daemon
            .parts()?
            .into_iter()
            .try_for_each(|part| self.add(&step(part)))
    }

    pub(super) fn replace(&self, steps: &[UndoStep]) -> Result<()> {
        let lines: Vec<String> = steps.iter().map(UndoStep::to_string).collect();
        self.file
            .iter()
            .try_for_each(|file| paths::replace_lines(file, 0o600, &lines))
    }

    /// Changes or drops steps.
    pub(super) fn amend(&self, change: &dyn Fn(UndoStep) -> Option<UndoStep>) -> Result<()> {
        let steps: Vec<UndoStep> = self.steps()?.into_iter().collect::<Result<_>>()?;
        self.replace(&steps.into_iter().filter_map(change).collect::<Vec<_>>())
    }

    pub(super) fn withdraw(&self, step: &UndoStep) -> Result<()> {
        self.amend(&|it| (it != *step).then_some(it))
    }

    pub(super) fn delete(&self) -> Result<()> {
        self.file.iter().try_for_each(|file| paths::remove(file))
    }
}

#[cfg(test)]
mod tests {
    use rand::SeedableRng;
    use rand::rngs::StdRng;
    use rand::seq::IndexedRandom;

    use super::*;

    #[test]
    fn steps_are_read_as_they_were_written() {
        let seed = std::env::var("ORDEAL_SEED").map_or(1, |it| it.parse().unwrap());
        let mut random = StdRng::seed_from_u64(seed);
        let verbs = "wake,resume,thaw,start,down,end,queue,remove,remount xfs /dev/vdb rw";
        let mut lines: Vec<String> = [
            "chain 4",
            "outgoing 6",
            "qdisc eth0",
            "rule",
            "command a-1",
            "clock 1 2 ",
            "clock 1 2 a b",
        ]
        .map(String::from)
        .into();
        for verb in verbs.split(',').cycle().take(200) {
            lines.push(format!(
                "{verb} /{}",
                [(); 5]
                    .map(|()| *[" ", "/", "down", "4", "é", "\\"]
                        .choose(&mut random)
                        .unwrap())
                    .concat()
            ));
        }
        for line in lines {
            assert_eq!(
                UndoStep::parse(&line).unwrap().to_string(),
                line,
                "ORDEAL_SEED={seed}"
            );
        }
        assert!(
            ["", "chain 5", "clock 1", "melt"]
                .iter()
                .all(|it| UndoStep::parse(it).is_none())
        );
    }
}
