//! What `ordeal doctor` wants to know about a host.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::Write;
use std::os::fd::AsRawFd;
use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use nix::mount::{MsFlags, mount};
use nix::sched::{CloneFlags, unshare};
use rustix::fs::{StatVfsMountFlags, statvfs};
use rustix::process::{Resource, getrlimit};
use rustix::thread::CapabilitySet;
use serde::{Deserialize, Serialize};

use super::network::{self, Protocol};
use crate::requests::daemons::{DaemonSignal, Pidfile};
use crate::requests::host::{self, paths, tools};
use crate::requests::{Effect, Exchange, Request};

/// Options that Ordeal uses, and that smaller versions of a tool lack, such as those of busybox.
const OPTION_TRIALS: [&str; 4] = [
    "grep -abE -m 1 -A 1 -e . /proc/self/stat",
    "rm -f --one-file-system",
    "tar --sparse --preserve-permissions -cPf /dev/null /dev/null",
    "tc -V",
];

fn is_missing(name: &str) -> bool {
    if name.contains('/') {
        !host::from_login(name.as_ref()).exists()
    } else {
        !tools::is_installed(name)
    }
}

/// Those of the programs and files that the host lacks.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct FindMissing {
    pub names: Vec<String>,
}

impl Request for FindMissing {
    type Reply = Vec<String>;
    const NAME: &str = "find-missing";
    const EFFECT: Effect = Effect::None;

    fn apply(self, _: &Exchange) -> Result<Vec<String>> {
        Ok(self.names.into_iter().filter(|it| is_missing(it)).collect())
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Equipment {
    /// `ID` and `ID_LIKE` of `/etc/os-release`.
    pub distribution: String,
    /// As `uname -m` prints it.
    pub processor: String,
    pub glibc: Option<String>,
    /// The names in `binfmt_misc`.
    pub emulators: Vec<String>,
    pub has_net_admin: bool,
    /// In `/var/lib`.
    pub free_mb: Option<u64>,
    pub missing: Vec<String>,
    /// The tools that lack options.
    pub unfit: Vec<String>,
    /// The places where no program can run.
    pub noexec: Vec<String>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct SurveyEquipment {
    /// Programs and files to look for.
    pub wanted: Vec<String>,
    /// The paths of programs that will be uploaded.
    pub places: Vec<String>,
}

impl Request for SurveyEquipment {
    type Reply = Equipment;
    const NAME: &str = "equipment";
    const EFFECT: Effect = Effect::None;

    fn apply(self, _: &Exchange) -> Result<Equipment> {
        let release = paths::read(Path::new("/etc/os-release"))?;
        let ids = ["ID=", "ID_LIKE="].map(|key| {
            release
                .lines()
                .find_map(|it| it.strip_prefix(key))
                .unwrap_or_default()
                .trim_matches(['"', '\''])
        });
        let (missing, present): (Vec<String>, Vec<String>) =
            self.wanted.into_iter().partition(|it| is_missing(it));
        let trials = OPTION_TRIALS
            .iter()
            .map(|it| it.split(' ').collect::<Vec<_>>());
        let unfit = trials
            .filter(|argv| present.iter().any(|it| it == argv[0]) && tools::run(argv).is_err());
        let is_noexec = |place: &String| {
            Path::new(place)
                .ancestors()
                .find_map(|it| statvfs(it).ok())
                .is_some_and(|it| it.f_flag.contains(StatVfsMountFlags::NOEXEC))
        };
        Ok(Equipment {
            distribution: ids.join(" "),
            processor: rustix::system::uname()
                .machine()
                .to_string_lossy()
                .into_owned(),
            glibc: tools::run(&["getconf", "GNU_LIBC_VERSION"])
                .ok()
                .and_then(|it| Some(it.strip_prefix("glibc ")?.trim().to_owned())),
            emulators: paths::entries(Path::new("/proc/sys/fs/binfmt_misc"))
                .into_iter()
                .flatten()
                .map(|it| paths::name(&it))
                .collect(),
            has_net_admin: host::is_capable(CapabilitySet::NET_ADMIN),
            free_mb: paths::free_bytes(Path::new("/var/lib"))
                .ok()
                .map(|it| it >> 20),
            unfit: unfit.map(|argv| argv[0].to_owned()).collect(),
            missing,
            noexec: self.places.into_iter().filter(is_noexec).collect(),
        })
    }
}

/// The results of trials. An error says why one has failed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Fitness {
    pub signals: Result<(), String>,
    /// None if root lacks `SYS_ADMIN`.
    pub fuse: Option<Result<(), String>>,
    pub allows_ptrace: bool,
    /// The mean of 20.
    pub synced_write: Result<Duration, String>,
    pub open_files_max: Option<u64>,
    pub ports_in_use: BTreeSet<u16>,
}

/// Tries what faults need, and leaves nothing behind.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct TryHost;

impl Request for TryHost {
    type Reply = Fitness;
    const NAME: &str = "try-host";
    const EFFECT: Effect = Effect::Idempotent;
    const LIMIT: Duration = Duration::from_secs(120);

    fn apply(self, _: &Exchange) -> Result<Fitness> {
        let text = |error: anyhow::Error| format!("{error:#}");
        let listening = network::sockets()?
            .into_values()
            .filter(|it| it.protocol == Protocol::Tcp && it.remote_port == 0);
        let fuse = || {
            std::thread::spawn(try_fuse)
                .join()
                .expect("a trial does not panic")
                .map_err(text)
        };
        Ok(Fitness {
            signals: try_signals().map_err(text),
            fuse: host::is_capable(CapabilitySet::SYS_ADMIN).then(fuse),
            allows_ptrace: paths::read(Path::new("/proc/sys/kernel/yama/ptrace_scope"))?.trim()
                != "3",
            synced_write: time_synced_write().map_err(text),
            open_files_max: getrlimit(Resource::Nofile).maximum,
            ports_in_use: listening.map(|it| it.port).collect(),
        })
    }
}

fn try_signals() -> Result<()> {
    let folder = Path::new("/run").join(format!("ordeal-doctor.{}", paths::random_name()));
    let daemon = Pidfile::new(folder.join("pid"));
    let trial = || {
        daemon.start(&[&paths::text(&folder.join("log")), "/", "sleep", "60"].map(String::from))?;
        for signal in [
            DaemonSignal::Pause,
            DaemonSignal::Resume,
            DaemonSignal::Kill,
        ] {
            daemon.signal(signal)?;
        }
        daemon.start_again()?;
        daemon.signal(DaemonSignal::Stop(Duration::from_secs(15)))
    };
    trial().and(daemon.kill()).and(paths::remove_tree(&folder))
}

/// Gives its thread mounts of its own, which end with it.
fn try_fuse() -> Result<()> {
    let device = File::options()
        .read(true)
        .write(true)
        .open("/dev/fuse")
        .context("cannot open /dev/fuse")?;
    unshare(CloneFlags::CLONE_NEWNS).context("cannot create a mount namespace")?;
    mount(
        None::<&str>,
        "/",
        None::<&str>,
        MsFlags::MS_REC | MsFlags::MS_PRIVATE,
        None::<&str>,
    )
    .context("cannot mount")?;
    let options = format!(
        "fd={},rootmode=40000,user_id=0,group_id=0",
        device.as_raw_fd()
    );
    mount(
        Some("none"),
        "/var",
        Some("fuse"),
        MsFlags::empty(),
        Some(&*options),
    )
    .context("cannot mount FUSE")
}

fn time_synced_write() -> Result<Duration> {
    let path = Path::new("/var/lib").join(format!("ordeal-doctor.{}", paths::random_name()));
    let mut file = paths::create_new(&path)?;
    fs::remove_file(&path)?;
    let start = Instant::now();
    (0..20)
        .try_for_each(|_| file.write_all(&[0; 4096]).and_then(|()| file.sync_data()))
        .context("cannot write to /var/lib")?;
    Ok(start.elapsed() / 20)
}
