//! The container engine of this machine: Docker or Podman.

use std::path::PathBuf;

use serde_json::Value;

use super::file::{Image, Stack};
use crate::cluster::ClusterError;
use crate::cluster::containers::output;

/// Chooses the engine if both work.
const CHOICE: &str = "ORDEAL_ENGINE";

const NEEDS_ROOT: &str = "no fault is possible from outside a rootless or remote engine, because Ordeal cannot \
    reach its containers' processes, networks and volumes; run ordeal as root on the engine's machine, \
    with images that root's engine has";

#[derive(Clone, Debug)]
pub(super) struct Engine {
    program: String,
    pub(super) is_podman: bool,
}

impl Engine {
    /// The engine that works. If both do, the one that has more of the images.
    pub(super) fn find(stack: &Stack) -> Result<Self, ClusterError> {
        let failed = |why: &str| ClusterError::failed("cannot run the services", why);
        if !nix::unistd::geteuid().is_root() {
            return Err(failed(NEEDS_ROOT));
        }
        let chosen = std::env::var(CHOICE).unwrap_or_default();
        let names = match chosen.as_str() {
            "" => vec!["podman", "docker"],
            name @ ("podman" | "docker") => vec![name],
            _ => return Err(failed(&format!("{CHOICE} must be docker or podman"))),
        };
        let (mut engines, mut problems) = (Vec::new(), Vec::new());
        for name in names {
            match Self::examine(name) {
                Ok(engine) => engines.push(engine),
                Err(why) => problems.push(format!("\n  {name}: {why}")),
            }
        }
        if engines.len() > 1 {
            engines.sort_by_cached_key(|engine| {
                let has = |image: &&Image| matches!(image, Image::Named(name, _) if engine.image(name).is_ok());
                stack.services.iter().map(|it| &it.image).filter(has).count()
            });
        }
        engines
            .pop()
            .ok_or_else(|| ClusterError::NoEngine(problems.concat()))
    }

    fn examine(name: &str) -> Result<Self, String> {
        let path = std::env::var_os("PATH").unwrap_or_default();
        let mut places = std::env::split_paths(&path).map(|folder| folder.join(name));
        let program: PathBuf = places
            .find(|it| it.is_absolute() && it.is_file())
            .ok_or("it is not installed")?;
        let program = program.display().to_string();
        let info = output(&program, &["info", "--format={{json .}}"])
            .map_err(|error| error.to_string())?;
        let info: Value = serde_json::from_str(&info).map_err(|error| error.to_string())?;
        if let Some(error) = info["ServerErrors"][0].as_str() {
            return Err(error.to_owned());
        }
        // Podman can be installed as `docker`.
        let podman = info.get("host");
        let is_own = if let Some(host) = podman {
            host["serviceIsRemote"] != true && host["security"]["rootless"] != true
        } else {
            let here = nix::unistd::gethostname().unwrap_or_default();
            info["Name"].as_str() == here.to_str()
                && !info["SecurityOptions"].to_string().contains("rootless")
        };
        let is_podman = podman.is_some();
        is_own
            .then_some(Self { program, is_podman })
            .ok_or(NEEDS_ROOT.into())
    }

    /// Runs a command of the engine, and returns its output.
    pub(super) fn run<S: AsRef<str>>(
        &self,
        arguments: impl IntoIterator<Item = S>,
    ) -> Result<String, ClusterError> {
        let arguments: Vec<S> = arguments.into_iter().collect();
        output(
            &self.program,
            &arguments.iter().map(AsRef::as_ref).collect::<Vec<_>>(),
        )
    }

    /// Describes an image, a network or a container.
    pub(super) fn inspect(&self, kind: &str, name: &str) -> Result<Value, ClusterError> {
        let described = serde_json::from_str::<Value>(&self.run([kind, "inspect", name])?);
        let unexpected = |error: serde_json::Error| {
            ClusterError::failed(
                format!("unexpected output of {}", self.program),
                error.to_string(),
            )
        };
        Ok(described.map_err(unexpected)?[0].clone())
    }

    pub(super) fn image(&self, name: &str) -> Result<Value, ClusterError> {
        self.inspect("image", name)
    }

    /// The command that runs this engine from anywhere: with the variables that select its storage and its socket.
    pub(super) fn command(&self) -> Vec<String> {
        let is_needed = |name: &str| {
            matches!(name, "PATH" | "HOME" | "TMPDIR")
                || ["DOCKER_", "CONTAINER"]
                    .iter()
                    .any(|it| name.starts_with(it))
        };
        let variables = std::env::vars_os().filter_map(|(name, value)| {
            Some(format!(
                "{}={}",
                name.to_str().filter(|it| is_needed(it))?,
                value.to_str()?
            ))
        });
        let start = ["env".to_owned(), "-i".to_owned()].into_iter();
        start
            .chain(variables)
            .chain([self.program.clone()])
            .collect()
    }
}
