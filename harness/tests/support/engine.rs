//! A container engine for one test.

use std::process::Command;

use nix::sched::{CloneFlags, unshare};
use ordeal_control::packages;

use super::{Folder, Output, Run};

/// Podman, with a storage and a network of its own. With `ORDEAL_ENGINE=docker`, the machine's Docker.
pub(crate) struct Engine {
    pub(crate) folder: Folder,
    pub(crate) program: &'static str,
}

impl Engine {
    /// `.ci/try-containers` sets the variable on a throw-away machine.
    pub(crate) fn chosen(packages: &[(&str, &str)]) -> Result<Self, String> {
        if std::env::var("ORDEAL_ENGINE").is_ok_and(|it| it == "docker") {
            return Ok(Self {
                folder: Folder::new(),
                program: "docker",
            });
        }
        Self::podman(packages)
    }

    /// `packages` has further ones that the test needs, each with a program. Moves this thread to new namespaces.
    pub(crate) fn podman(packages: &[(&str, &str)]) -> Result<Self, String> {
        let needed = [("podman", "podman"), ("runc", "runc")]
            .iter()
            .chain(packages);
        let needed = needed
            .map(|(name, file)| ((*name).into(), (*file).into()))
            .collect();
        let _turn = super::lock_packages();
        let missing = packages::missing(&needed);
        if !missing.is_empty() {
            packages::install(&missing)?;
        }
        unshare(CloneFlags::CLONE_NEWNET | CloneFlags::CLONE_NEWNS)
            .map_err(|_| "containers require root")?;
        Command::new("mount")
            .args(["--make-rprivate", "/"])
            .exits(0);
        // As under systemd, but without a peer outside.
        Command::new("mount").args(["--make-rshared", "/"]).exits(0);
        Command::new("ip")
            .args(["link", "set", "lo", "up"])
            .exits(0);
        let folder = Folder::new();
        let place = folder.path().display();
        folder.write(
            "storage.conf",
            format!("[storage]\ndriver='vfs'\ngraphroot='{place}/root'\nrunroot='{place}/run'"),
        );
        folder.write(
            "containers.conf",
            format!(
                "[containers]\ndefault_ulimits=['nofile=4096:4096', 'nproc=4096:4096']\n\
                 [engine]\nruntime='runc'\ntmp_dir='{place}/tmp'\nexit_command_delay=1\nlock_type='file'\n\
                 [network]\nnetwork_config_dir='{place}/networks'"
            ),
        );
        Ok(Self {
            folder,
            program: "podman",
        })
    }

    /// Makes a command use this engine, and run in its folder.
    pub(crate) fn prepare<'c>(&self, command: &'c mut Command) -> &'c mut Command {
        let folder = self.folder.path();
        command
            .current_dir(folder)
            .env("ORDEAL_ENGINE", self.program)
            .env("CONTAINERS_STORAGE_CONF", folder.join("storage.conf"))
            .env("CONTAINERS_CONF", folder.join("containers.conf"))
            .env("PATH", format!("{}:/usr/sbin:/usr/bin", folder.display()))
    }

    pub(crate) fn run(&self, command: &mut Command) -> Output {
        self.prepare(command).attempt()
    }
}

impl Drop for Engine {
    fn drop(&mut self) {
        if self.program == "podman" {
            self.run(Command::new("podman").args(["rm", "--all", "--force", "--time=0"]));
        }
    }
}
