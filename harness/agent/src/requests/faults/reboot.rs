//! The agent's part in a reboot. The nemesis has the steps.

use std::fs;
use std::io::{self, Write};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use rustix::fs::{Access, access};
use serde::{Deserialize, Serialize};

use super::disk::PowerLoss;
use super::network::OUTGOING;
use super::undo::{UndoLog, UndoStep, lease, lock_host};
use super::{Counters, Remarks};
use crate::requests::files::Extent;
use crate::requests::host::iptables::IpVersion;
use crate::requests::host::mounts::Mounts;
use crate::requests::host::tools::ToolOutput;
use crate::requests::host::{self, lasting, paths, tools, volatile};
use crate::requests::{Effect, Exchange, Request};
use crate::requests::{OWN_PROGRAM, busy, layers, unsupported};

/// The end of a log that is saved. A reset loses only the writes of the last half minute.
const SAVED_LOG_BYTES: u64 = 4_000_000;

/// The time for the reply to leave the host before it goes down.
const REPLY_TIME: Duration = Duration::from_millis(200);

/// The kind and the place of each folder's file system, below the injector's.
fn describe_disks(folders: &[String]) -> Result<Vec<(String, PathBuf)>> {
    let mut mounts = Mounts::read()?;
    mounts.0.retain(|it| !it.is_layer());
    let disk = |folder: &String| {
        Ok(mounts
            .holding(&paths::resolve(folder.as_ref())?)
            .map(|it| (it.kind.clone(), it.place.clone()))
            .unwrap_or_default())
    };
    folders.iter().map(disk).collect()
}

/// The kind and the place of each folder's file system.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct DescribeDisks {
    pub folders: Vec<String>,
}

impl Request for DescribeDisks {
    type Reply = Vec<(String, PathBuf)>;
    const NAME: &str = "describe-disks";
    const EFFECT: Effect = Effect::None;

    fn apply(self, _: &Exchange) -> Result<Vec<(String, PathBuf)>> {
        describe_disks(&self.folders)
    }
}

/// Is rejected unless this host is a machine of its own, whose data and faults can outlast a reboot.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct CheckReboot {
    pub tag: String,
    pub needs_sysrq: bool,
    pub folders: Vec<String>,
}

impl Request for CheckReboot {
    type Reply = ();
    const NAME: &str = "check-reboot";
    const EFFECT: Effect = Effect::None;

    fn apply(self, _: &Exchange) -> Result<()> {
        let [own, first] = ["/", "/proc/1/root"]
            .map(|root| fs::metadata(root).ok().map(|it| (it.dev(), it.ino())));
        if !host::is_first_pid_namespace() || own != first {
            bail!(unsupported(
                "it is a container, and a reboot would hit the machine that runs it"
            ));
        } else if self.needs_sysrq && access("/proc/sysrq-trigger", Access::WRITE_OK).is_err() {
            bail!(unsupported(
                "its kernel has no SysRq; give the inventory a command that resets it, as `reboot: [virsh, reset, NAME]`"
            ));
        } else if paths::matching(&volatile(""), "lease.", "")?
            .iter()
            .any(|it| *it != lease(&self.tag))
        {
            bail!(busy(
                "another command has faults here, which a reboot would end"
            ));
        } else if describe_disks(&self.folders)?
            .iter()
            .any(|it| matches!(&*it.0, "tmpfs" | "ramfs"))
        {
            bail!(unsupported(
                "the system's data is in memory, so every reboot would lose it"
            ));
        }
        Ok(())
    }
}

/// Sends an archive of what the harness needs after the reboot: the commands and exits of the daemons, the undo steps, the
/// assertions, and the end of each log. It also keeps the units of operated clusters from starting their daemons at that boot.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct SaveState {
    pub logs: Vec<String>,
}

impl Request for SaveState {
    type Reply = ();
    const NAME: &str = "save-state";
    const EFFECT: Effect = Effect::Once;
    const LIMIT: Duration = Duration::from_secs(300);

    fn apply(self, exchange: &Exchange) -> Result<()> {
        paths::remove_tree(&volatile("logs"))?;
        for (number, log) in self.logs.iter().enumerate() {
            let offset = paths::size(log.as_ref()).saturating_sub(SAVED_LOG_BYTES);
            if let Some(mut end) = (Extent::Range {
                offset,
                bytes: u64::MAX,
            })
            .open(log.as_ref())?
            {
                io::copy(
                    &mut end,
                    &mut paths::open_to_append(&volatile(&format!("logs/{number}.{offset}")))?,
                )?;
            }
        }
        let mut names: Vec<String> = ["undo", "logs", "commands", "assertions", "daemons/starts"]
            .map(String::from)
            .into();
        for suffix in [".start", ".roles", ".exits"] {
            names.extend(
                paths::matching(&volatile("daemons"), "", suffix)?
                    .iter()
                    .map(|it| format!("daemons/{}", paths::name(it))),
            );
        }
        names.retain(|it| volatile(it).exists());
        exchange.send_output(
            &tools::feed(
                &tools::words(
                    &["tar", "-C", &paths::text(&volatile("")), "-cf", "-"],
                    &names,
                ),
                &[],
            )?[..],
        )?;
        for record in paths::matching(&lasting("clusters"), "", ".json")? {
            paths::append(&record.with_extension("held"), "")?;
            paths::sync(paths::parent(&record))?;
        }
        Ok(())
    }
}

/// Its input is the output of [`SaveState`].
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct RestoreState {
    pub logs: Vec<String>,
}

impl Request for RestoreState {
    type Reply = ();
    const NAME: &str = "restore-state";
    const EFFECT: Effect = Effect::Once;
    const LIMIT: Duration = Duration::from_secs(300);

    fn apply(self, exchange: &Exchange) -> Result<()> {
        let mut archive = Vec::new();
        exchange.copy_input(&mut archive)?;
        paths::create_folder(&volatile(""))?;
        tools::feed(
            &["tar", "-C", &paths::text(&volatile("")), "-xpmf", "-"],
            &archive,
        )?;
        for (number, log) in self.logs.iter().enumerate() {
            for end in paths::matching(&volatile("logs"), &format!("{number}."), "")? {
                let mut log = paths::open_to_append(log.as_ref())?;
                log.set_len(
                    end.extension()
                        .unwrap_or_default()
                        .to_string_lossy()
                        .parse()?,
                )?;
                log.write_all(&fs::read(end)?)?;
            }
        }
        paths::remove_tree(&volatile("logs"))
    }
}

/// The reply comes first, so that the harness knows that the request has arrived.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct BeginReboot {
    pub is_hard: bool,
}

impl Request for BeginReboot {
    type Reply = ();
    const NAME: &str = "reboot";
    const EFFECT: Effect = Effect::Once;

    fn apply(self, _: &Exchange) -> Result<()> {
        paths::remove(&failure_file())?;
        // The harness closes its connection while it waits, which ends the agent.
        let mode = if self.is_hard { "reset" } else { "reboot" };
        let mut reboot = tools::command(&[OWN_PROGRAM, mode]);
        reboot
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(Stdio::null());
        tools::start_detached(reboot)
    }
}

fn failure_file() -> PathBuf {
    volatile("reboot-failure")
}

/// Runs as a process of its own. It leaves the reason for a failure for [`AskRebootFailure`].
pub(crate) fn run(is_hard: bool) -> Result<()> {
    std::thread::sleep(REPLY_TIME);
    let done = if is_hard {
        fs::write("/proc/sysrq-trigger", "b").context("cannot write /proc/sysrq-trigger")
    } else {
        shut_down(Path::new("/run/systemd/system").is_dir(), tools::attempt)
    };
    done.or_else(|error| paths::replace(&failure_file(), 0o600, &format!("{error:#}")))
}

fn shut_down(has_systemd: bool, attempt: impl Fn(&[&str]) -> Result<ToolOutput>) -> Result<()> {
    // The inventory has allowed the reboot. Only newer versions of systemd let an inhibitor or a login stop root.
    let argv: &[&str] = if has_systemd {
        &["systemctl", "reboot", "--ignore-inhibitors"]
    } else {
        &["reboot"]
    };
    let output = attempt(argv)?;
    // The shutdown may end the command with a signal.
    ensure!(
        matches!(output.code, Some(0) | None),
        "`{}` failed: {}",
        argv.join(" "),
        output.stderr
    );
    Ok(())
}

/// Why the last [`BeginReboot`] has failed, if it has.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct AskRebootFailure;

impl Request for AskRebootFailure {
    type Reply = Option<String>;
    const NAME: &str = "reboot-failure";
    const EFFECT: Effect = Effect::None;

    fn apply(self, _: &Exchange) -> Result<Option<String>> {
        Ok(Some(paths::read(&failure_file())?).filter(|why| !why.is_empty()))
    }
}

/// The kernel's ID of this boot.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct AskBoot {
    /// Fail while the host is still starting its services and mounting its disks.
    pub must_be_complete: bool,
}

impl Request for AskBoot {
    type Reply = String;
    const NAME: &str = "boot-id";
    const EFFECT: Effect = Effect::None;
    const LIMIT: Duration = Duration::from_secs(30);

    fn apply(self, _: &Exchange) -> Result<String> {
        if self.must_be_complete
            && let Ok(output) = tools::attempt(&["systemctl", "is-system-running"])
        {
            let state = String::from_utf8_lossy(output.stdout.trim_ascii());
            ensure!(
                !matches!(&*state, "initializing" | "starting" | "stopping"),
                "systemd is {state}"
            );
        }
        paths::read(Path::new("/proc/sys/kernel/random/boot_id"))
    }
}

pub(super) fn imitate(log: &UndoLog, folder: &Path, loss: Option<PowerLoss>) -> Result<Remarks> {
    ensure!(host::is_lab(), "this host is not a node of a lab");
    let mut remarks = Remarks::default();
    if let Some(loss) = loss {
        // A machine that is reset does not close its connections.
        let chain = format!("ORDEAL-{}", log.id);
        let mut rules = vec![
            format!("-N {chain}"),
            format!("-I POSTROUTING 1 -j {chain}"),
        ];
        rules.extend(
            [
                "--sport 22 -j RETURN",
                "--tcp-flags FIN FIN -j DROP",
                "--tcp-flags RST RST -j DROP",
            ]
            .map(|it| format!("-A {chain} -p tcp {it}")),
        );
        lock_host().and_then(|_turn| OUTGOING.add(log, &vec![(IpVersion::V4, rules)]))?;
        remarks = loss.install(log)?;
        // Not every kernel can do that.
        let _ = tools::run(&["ss", "-tK", "state", "connected", "sport != :22"]);
        lock_host()
            .and_then(|_turn| OUTGOING.remove(log, IpVersion::V4, &mut Counters::default()))?;
        log.withdraw(&UndoStep::Outgoing(IpVersion::V4))?;
    } else {
        folder
            .ancestors()
            .find(|it| it.is_dir())
            .map_or(Ok(()), paths::sync_file_system)?;
        if Mounts::read()?.has_layer() {
            layers::ask(&["sync"])?;
        }
    }
    for path in [
        paths::entries(Path::new("/run"))?,
        paths::entries(Path::new("/dev/shm"))?,
    ]
    .concat()
    {
        let name = paths::name(&path);
        if !(name.starts_with("ordeal") || name.starts_with("sshd") || name == "lock") {
            paths::remove_tree(&path)?;
        }
    }
    Ok(remarks)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Stands for a `systemctl` that obeys an inhibitor unless it is told not to, and then ends like this.
    fn shut_down_with(code: Option<i32>) -> Result<()> {
        shut_down(true, |argv| {
            let is_inhibited = !argv.contains(&"--ignore-inhibitors");
            Ok(ToolOutput {
                code: if is_inhibited { Some(1) } else { code },
                stdout: Vec::new(),
                stderr: "Access denied".into(),
            })
        })
    }

    #[test]
    fn an_inhibitor_does_not_stop_a_reboot_and_a_refusal_is_an_error() {
        assert!(shut_down_with(Some(0)).is_ok());
        assert!(shut_down_with(None).is_ok());
        let error = shut_down_with(Some(1)).unwrap_err().to_string();
        assert!(error.ends_with("failed: Access denied"), "{error}");
    }
}
