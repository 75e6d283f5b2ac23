//! Turns the entries of an inventory into hosts: applies the user's `ssh` configuration, and finds
//! the addresses.

use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};
use std::thread;

use tracing::warn;

use super::{Entry, Reboot, in_home, resolve};
use crate::cluster::{Access, Host, JumpLogin, Ssh};

/// The maximum number of hosts that are looked up at once.
const LOOKUPS_MAX: usize = 16;

/// A host, and where `ssh` connects for it.
#[derive(Clone, Debug)]
pub(super) struct Login {
    pub(super) name: String,
    /// The address for clients, if it is not that of the login.
    pub(super) address: Option<String>,
    peer_address: Option<String>,
    reboot: Option<Reboot>,
    pub(super) ssh: Ssh,
    /// The name or address that `ssh.host` stands for.
    pub(super) hostname: String,
    pub(super) port: u16,
    /// The address of `hostname`, if this machine knows it.
    pub(super) resolved: Option<IpAddr>,
    pub(super) proxy_jump: Option<String>,
    pub(super) proxy_command: Option<String>,
}

impl Login {
    /// The login that an entry describes. `config` is the user's `ssh` configuration.
    pub(super) fn new(entry: Entry, folder: &Path, config: Option<&Path>) -> Self {
        let file = |path: Option<PathBuf>| path.map(|path| find_file(&path, folder));
        let host = entry.ssh.as_ref().or(entry.address.as_ref());
        let host = host.unwrap_or(&entry.name).replace(['[', ']'], "");
        let mut options = entry.options.iter();
        let proxy_command = options.find(|(name, _)| name.eq_ignore_ascii_case("ProxyCommand"));
        let is_set = |proxy: &String| proxy != "none";
        Self {
            hostname: host.rsplit('@').next().unwrap_or_default().to_owned(),
            port: entry.port.unwrap_or(22),
            resolved: None,
            proxy_jump: entry.jump.clone().filter(is_set),
            proxy_command: proxy_command.map(|(_, it)| it.clone()).filter(is_set),
            name: entry.name,
            address: entry.address.filter(|address| *address != host),
            peer_address: entry.peer_address,
            reboot: entry.reboot,
            ssh: Ssh {
                host,
                user: entry.user,
                port: entry.port,
                identity: file(entry.identity),
                known_hosts: file(entry.known_hosts),
                jump: entry.jump,
                config: file(entry.config).or(config.map(Path::to_owned)),
                options: entry.options,
                tunnel: entry.tunnel,
            },
        }
    }

    /// Applies the user's `ssh` configuration, and resolves the name. Does not connect.
    pub(super) fn look_up(&self) -> Result<Self, String> {
        let mut login = self.clone();
        if self.ssh.config.is_some() {
            // `ssh -G` prints the options with all patterns and includes applied.
            let options = match self.run_ssh(&["-G"], &[]) {
                // A jump host often inherits the options that name it.
                Err(why) if why.contains("jumphost loop") => {
                    self.run_ssh(&["-G", "-o", "ProxyJump=none"], &[])?
                }
                options => options?,
            };
            for line in options.lines() {
                match line.split_once(' ').unwrap_or_default() {
                    ("hostname", name) => name.clone_into(&mut login.hostname),
                    ("port", port) => login.port = port.parse().unwrap_or(login.port),
                    ("proxyjump", jump) => login.proxy_jump = Some(jump.to_owned()),
                    ("proxycommand", command) => login.proxy_command = Some(command.to_owned()),
                    // Host keys are always checked, so they must be kept somewhere.
                    ("userknownhostsfile", "/dev/null") if login.ssh.known_hosts.is_none() => {
                        login.ssh.known_hosts = Some(in_home(Path::new("~/.ssh/known_hosts")));
                    }
                    _ => {}
                }
            }
        }
        login.resolved = resolve(&login.hostname).ok();
        Ok(login)
    }

    /// Like [`look_up`](Self::look_up), without a configuration that `ssh` refuses, such as another
    /// user's under `sudo`.
    pub(super) fn look_up_leniently(&self) -> Result<Self, String> {
        self.look_up().or_else(|why| {
            let mut plain = self.clone();
            let config = plain.ssh.config.take();
            if !config.is_some_and(|config| why.contains(&*config.to_string_lossy())) {
                return Err(why);
            }
            warn!("ignoring your ssh configuration: {why}");
            plain.look_up()
        })
    }

    /// The host with this login. Its id is not set.
    pub(super) fn host(&self) -> Result<Host, String> {
        let is_proxied = self.proxy_jump.is_some() || self.proxy_command.is_some();
        let address = match (&self.address, self.resolved) {
            (Some(address), _) => resolve(address)?,
            (None, Some(address)) => address,
            (None, None) if is_proxied => self.ask_address()?,
            (None, None) => resolve(&self.hostname)?,
        };
        let peer_address = self.peer_address.as_deref().map(resolve).transpose()?;
        Ok(Host {
            name: self.name.clone(),
            id: 0,
            address,
            peer_address: peer_address.filter(|peer| *peer != address),
            access: Access::Ssh(Ssh {
                tunnel: self.ssh.tunnel.or(is_proxied.then_some(true)),
                ..self.ssh.clone()
            }),
            service: None,
            reset: self.reboot.as_ref().and_then(|it| it.reset(&self.name)),
        })
    }

    /// Asks a host whose name only its jump host can resolve at which address the login arrived.
    fn ask_address(&self) -> Result<IpAddr, String> {
        let failed = |why: &str| {
            let name = &self.hostname;
            format!("cannot resolve {name}, nor ask it for its address: {why}; set its `address:`")
        };
        let output = self.run_ssh(&["-o", "ControlPath=none"], &["printenv SSH_CONNECTION"]);
        let output = output.map_err(|why| failed(&why))?;
        let last = output.lines().last().unwrap_or_default();
        let address = last.rsplit(' ').nth(1).and_then(|it| it.parse().ok());
        let address = address.filter(|address: &IpAddr| !address.is_loopback());
        address.ok_or_else(|| failed(&format!("it answered {last:?}")))
    }

    fn run_ssh(&self, options: &[&str], command: &[&str]) -> Result<String, String> {
        let text = self.ssh.configuration(JumpLogin::Own);
        let text = text.map_err(|bad| format!("{}: {bad}", self.name))?;
        let run = || -> std::io::Result<Output> {
            let file = tempfile::NamedTempFile::new()?;
            std::fs::write(&file, text)?;
            let mut ssh = Command::new("ssh");
            ssh.arg("-F").arg(file.path()).args(options);
            ssh.args(["--", &self.ssh.host]).args(command);
            ssh.stdin(Stdio::null()).output()
        };
        let output = run().map_err(|error| format!("cannot run ssh: {error}"))?;
        if !output.status.success() {
            let stderr = String::from_utf8_lossy(&output.stderr);
            let why = stderr.lines().next().unwrap_or("ssh failed");
            return Err(format!("{}: {why}", self.name));
        }
        Ok(String::from_utf8_lossy(&output.stdout).into_owned())
    }
}

/// Applies a slow function to several logins at once.
pub(super) fn in_parallel<T: Send>(
    logins: &[Login],
    function: fn(&Login) -> Result<T, String>,
) -> Result<Vec<T>, String> {
    let mut results = Vec::new();
    for chunk in logins.chunks(LOOKUPS_MAX) {
        thread::scope(|scope| {
            let threads = chunk.iter().map(|it| scope.spawn(move || function(it)));
            for thread in threads.collect::<Vec<_>>() {
                results.push(thread.join().expect("the function does not panic"));
            }
        });
    }
    results.into_iter().collect()
}

/// A relative path starts at the inventory's folder, or else at the current one, as in Ansible.
fn find_file(path: &Path, folder: &Path) -> PathBuf {
    let beside = folder.join(in_home(path));
    let is_here = !beside.exists() && path.exists();
    let found = if is_here { path } else { &beside };
    std::path::absolute(found).unwrap_or_else(|_| found.to_owned())
}
