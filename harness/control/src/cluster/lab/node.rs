//! A node of a lab: its namespaces, its file system, and its `sshd`.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::thread;
use std::time::Duration;

use nix::errno::Errno;
use nix::mount::{MntFlags, MsFlags, mount, umount2};
use nix::sys::statvfs::{FsFlags, statvfs};
use nix::sys::wait::wait;
use ordeal_agent::requests::{PROGRAM_PATH, installation};

use super::namespaces::{bind, make_namespaces, mount_proc, spawn_init};
use super::network::{self, ip, mac_address, node_address};
use super::processes::{self, Step};
use super::{ClusterError, Lab, node_name};
use crate::cluster::compose;
use crate::programs::{self, PATH};

/// Removes capabilities from a node's root user that would affect the whole machine.
pub(super) const BOUNDING_SET: &str = "--bounding-set=-sys_time,-sys_module,-sys_boot";

/// Writable folders on disk.
const ON_DISK: [&str; 8] = [
    "/var/log", "/var/tmp", "/root", "/home", "/opt", "/srv", "/mnt", "/var/lib",
];

const DATA: &str = "/var/lib";

/// Writable folders in memory, with mount options.
const IN_MEMORY: [(&str, &str); 3] = [
    ("/run", "mode=0755"),
    ("/tmp", "mode=1777"),
    ("/dev/shm", "mode=1777"),
];

/// Parts of `/proc` that belong to the machine, not the node.
const READ_ONLY_PROC: [&str; 2] = ["/proc/sys", "/proc/sysrq-trigger"];

/// The folder with the node's own versions of files in `/etc`.
const ETC: &str = "/run/ordeal-lab";

/// Creates the namespaces and the network link, starts the node's init, and exits.
pub(super) fn enter(lab: &Lab, id: u16) -> Result<(), ClusterError> {
    make_namespaces()?;
    network::disable_ipv6();
    // Process 1 is the keeper here, so this puts the other end of the link into its network.
    ip(&format!(
        "link set lo up\n\
         link add eth0 address {} type veth peer name {} netns 1\n\
         addr add {}/24 dev eth0\n\
         link set eth0 up\n{}",
        mac_address(id),
        node_name(id),
        node_address(id),
        network::neighbours(id, lab.record().unwrap_or_default().nodes, "eth0")
    ))?;
    let init = processes::command(Step::Node, &lab.name, id)?;
    let mut setpriv = Command::new("setpriv");
    setpriv.args([BOUNDING_SET, "--"]).arg(init.get_program());
    spawn_init(setpriv.args(init.get_args()), "a node's init")
}

/// Runs a node's init: sets up the file system, then supervises `sshd` and reaps orphans.
pub(super) fn init(lab: &Lab, id: u16) -> Result<(), ClusterError> {
    let record = lab.record().unwrap_or_default();
    let host_key = read(&lab.run.join(format!("host_key.{id}")))?;
    let client_key = read(&lab.run.join("key.pub"))?;
    let passwd = read(Path::new("/etc/passwd"))?;

    nix::unistd::sethostname(node_name(id))
        .map_err(ClusterError::io("cannot set the host name"))?;
    std::env::set_current_dir("/").map_err(ClusterError::io("cannot change directory to /"))?;
    let agent = programs::find_own("ordeal-injector").map(fs::File::open);
    // Kept open while the node runs, so that the loop device survives unmounting.
    let _disk = set_up_file_system(lab, id, record.disk_mb)?;
    for folder in ["/run/sshd", "/run/lock", ETC] {
        fs::create_dir_all(folder).map_err(ClusterError::path("create", Path::new(folder)))?;
    }
    override_etc("hosts", &network::hosts(record.nodes), 0o644)?;
    override_etc("hostname", &format!("{}\n", node_name(id)), 0o644)?;
    override_etc("resolv.conf", "# A lab has no name server.\n", 0o644)?;
    override_etc("shadow", &shadow(&passwd), 0o600)?;
    write(&in_etc("host_key"), &host_key, 0o600)?;
    write(&in_etc("authorized_keys"), &client_key, 0o600)?;
    write(&in_etc("sshd_config"), &sshd_config(id), 0o600)?;
    if let Some(Ok(agent)) = agent {
        // If this fails, the first login uploads it.
        let _ = provide_agent(agent);
    }
    serve()
}

/// A node begins with the agent, like a host that has had a run.
fn provide_agent(mut agent: fs::File) -> std::io::Result<()> {
    Path::new(PROGRAM_PATH)
        .parent()
        .map_or(Ok(()), fs::create_dir_all)?;
    let mut copy = fs::File::create(PROGRAM_PATH)?;
    installation::copy(&mut agent, &mut copy)?;
    copy.set_permissions(Permissions::from_mode(0o755))
}

/// Runs `sshd`, and restarts it when it exits.
fn serve() -> Result<(), ClusterError> {
    let mut sshd = start_sshd()?;
    loop {
        let reaped = wait().ok().and_then(|status| status.pid());
        if reaped.is_some_and(|pid| pid.as_raw() as u32 == sshd.id()) {
            thread::sleep(Duration::from_millis(100));
            sshd = start_sshd()?;
        }
    }
}

fn start_sshd() -> Result<Child, ClusterError> {
    let path = Path::new("/var/log/sshd.log");
    let log = fs::File::options()
        .create(true)
        .append(true)
        .open(path)
        .map_err(ClusterError::path("open", path))?;
    // sshd executes itself for each connection, so it requires an absolute path.
    Command::new("/usr/sbin/sshd")
        .args(["-D", "-e", "-f"])
        .arg(in_etc("sshd_config"))
        .env_clear()
        .env("PATH", PATH)
        .current_dir("/")
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(log)
        .spawn()
        .map_err(ClusterError::io("cannot start sshd"))
}

/// Mounts the node's writable folders, and makes all other mounts read-only.
fn set_up_file_system(
    lab: &Lab,
    id: u16,
    disk_mb: Option<u32>,
) -> Result<Option<fs::File>, ClusterError> {
    mount_proc()?;
    // The node would take the injectors of a test of services for its own.
    for (_, place) in mounts()
        .iter()
        .filter(|it| it.1.starts_with(compose::FOLDER))
    {
        // Fails for a mount that has gone with its parent.
        let _ = umount2(place, MntFlags::MNT_DETACH);
    }
    let machine = mounts();
    let plain = MsFlags::MS_NOSUID | MsFlags::MS_NODEV;
    mount_new("sysfs", "/sys", plain | MsFlags::MS_NOEXEC, None)?;
    let mut disk = None;
    let mut places = ON_DISK.map(Path::new);
    // The mount that hides the lab's own folder must come last.
    places.sort_by_key(|place| lab.disk.starts_with(place));
    for place in places {
        match disk_mb {
            Some(size_mb) if place == Path::new(DATA) => {
                disk = Some(mount_own_disk(lab, id, size_mb)?);
            }
            _ => bind_from_disk(lab, id, place)?,
        }
    }
    for (place, options) in IN_MEMORY {
        mount_new("tmpfs", place, plain, Some(options))?;
    }
    for place in READ_ONLY_PROC
        .map(Path::new)
        .iter()
        .filter(|place| place.exists())
    {
        bind(place, place)?;
        make_read_only(place)?;
    }
    let in_memory = IN_MEMORY.map(|(place, _)| place);
    let own = [&["/proc", "/dev", "/sys"][..], &in_memory, &ON_DISK].concat();
    for (_, place) in machine {
        if !own.iter().any(|top| place.starts_with(top)) {
            make_read_only(&place)?;
        }
    }
    Ok(disk)
}

/// The device and the mount point of each mount, the oldest first.
fn mounts() -> Vec<(PathBuf, PathBuf)> {
    let table = fs::read_to_string("/proc/self/mounts").unwrap_or_default();
    let mounts = table.lines().filter_map(|line| {
        let mut fields = line.split(' ').map(|it| it.replace("\\040", " ").into());
        fields.next().zip(fields.next())
    });
    mounts.collect()
}

fn bind_from_disk(lab: &Lab, id: u16, place: &Path) -> Result<(), ClusterError> {
    let Ok(original) = fs::metadata(place) else {
        return Ok(()); // The machine has no such folder.
    };
    let flat = place.to_string_lossy().trim_matches('/').replace('/', "-");
    let own = lab.disk.join(node_name(id)).join(flat);
    fs::create_dir_all(&own).map_err(ClusterError::path("create", &own))?;
    fs::set_permissions(&own, original.permissions())
        .map_err(ClusterError::path("set the permissions of", &own))?;
    bind(&own, place)
}

/// Mounts an ext4 image from the machine's disk at [`DATA`]. The kernel frees the loop device when
/// both the mount and the returned file are gone.
fn mount_own_disk(lab: &Lab, id: u16, size_mb: u32) -> Result<fs::File, ClusterError> {
    let folder = lab.disk.join(node_name(id));
    fs::create_dir_all(&folder).map_err(ClusterError::path("create", &folder))?;
    // The image is opened through a separate mount, which the tmpfs on /run hides later. A file open
    // for writing on the root mount would prevent remounting it read-only.
    bind(&folder, Path::new("/run"))?;
    let image = Path::new("/run/disk.img");
    fs::File::create(image)
        .and_then(|file| file.set_len(u64::from(size_mb) << 20))
        .map_err(ClusterError::path("create", image))?;
    run("mkfs.ext4", &["-q", "-F", "-m", "0"], &[image])?;
    run("mount", &["-o", "loop"], &[image, Path::new(DATA)])?;
    let (device, _) = mounts()
        .into_iter()
        .rfind(|(_, place)| place == Path::new(DATA))
        .ok_or_else(|| ClusterError::failed("cannot find the node's disk", "not mounted"))?;
    fs::File::open(&device).map_err(ClusterError::path("open", &device))
}

fn run(program: &str, options: &[&str], paths: &[&Path]) -> Result<(), ClusterError> {
    let output = Command::new(program)
        .args(options)
        .args(paths)
        .env("PATH", PATH)
        .output();
    ClusterError::check(program, output)
}

fn make_read_only(place: &Path) -> Result<(), ClusterError> {
    let current = match statvfs(place) {
        Ok(status) => status.flags(),
        // The node cannot reach this mount either.
        Err(Errno::EACCES | Errno::ENOENT) => return Ok(()),
        Err(errno) => return Err(ClusterError::path("inspect", place)(errno)),
    };
    // A user namespace may not clear these flags.
    let mut flags = MsFlags::MS_REMOUNT | MsFlags::MS_BIND | MsFlags::MS_RDONLY;
    flags.set(MsFlags::MS_NOSUID, current.contains(FsFlags::ST_NOSUID));
    flags.set(MsFlags::MS_NODEV, current.contains(FsFlags::ST_NODEV));
    flags.set(MsFlags::MS_NOEXEC, current.contains(FsFlags::ST_NOEXEC));
    mount(None::<&str>, place, None::<&str>, flags, None::<&str>)
        .map_err(ClusterError::path("make read-only", place))
}

fn mount_new(
    kind: &str,
    place: &str,
    flags: MsFlags,
    options: Option<&str>,
) -> Result<(), ClusterError> {
    mount(Some(kind), place, Some(kind), flags, options)
        .map_err(ClusterError::path("mount", Path::new(place)))
}

/// Replaces a file in `/etc` with the node's own version.
fn override_etc(name: &str, text: &str, mode: u32) -> Result<(), ClusterError> {
    let place = Path::new("/etc").join(name);
    if !place.exists() {
        // `resolv.conf` may be a link into `/run`, which is empty now.
        let Ok(target) = fs::read_link(&place) else {
            return Ok(());
        };
        let target = Path::new("/etc").join(target);
        if let Some(folder) = target.parent() {
            fs::create_dir_all(folder).map_err(ClusterError::path("create", folder))?;
        }
        return write(&target, text, mode);
    }
    let own = in_etc(name);
    write(&own, text, mode)?;
    bind(&own, &place)
}

fn in_etc(name: &str) -> PathBuf {
    Path::new(ETC).join(name)
}

/// A shadow file that disables passwords with `*`. With `!`, `sshd` would treat accounts as locked.
fn shadow(passwd: &str) -> String {
    passwd
        .lines()
        .filter_map(|line| line.split(':').next())
        .fold(String::new(), |text, user| {
            text + user + ":*:19000:0:99999:7:::\n"
        })
}

/// `StrictModes` is off because, without root, `/` belongs to `nobody`. The default key exchange, which
/// resists quantum computers, is most of the cost of a login, and a lab's traffic never leaves the machine.
fn sshd_config(id: u16) -> String {
    format!(
        "ListenAddress {}\n\
         HostKey {ETC}/host_key\n\
         AuthorizedKeysFile {ETC}/authorized_keys\n\
         PidFile /run/sshd.pid\n\
         PermitRootLogin prohibit-password\n\
         PasswordAuthentication no\n\
         KbdInteractiveAuthentication no\n\
         KexAlgorithms curve25519-sha256\n\
         Ciphers aes128-gcm@openssh.com\n\
         StrictModes no\n\
         UsePAM no\n\
         UseDNS no\n\
         PrintMotd no\n",
        node_address(id)
    )
}

fn read(path: &Path) -> Result<String, ClusterError> {
    fs::read_to_string(path).map_err(ClusterError::path("read", path))
}

fn write(path: &Path, text: &str, mode: u32) -> Result<(), ClusterError> {
    fs::write(path, text).map_err(ClusterError::path("write", path))?;
    fs::set_permissions(path, Permissions::from_mode(mode))
        .map_err(ClusterError::path("set the permissions of", path))
}
