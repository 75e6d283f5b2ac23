//! Prepares this machine and the hosts for a run: packages, files to build, and libraries of client
//! programs.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Mutex;
use std::time::Duration;

use anyhow::{Context, Result, anyhow, bail};
use minijinja::value::Value;
use ordeal_agent::requests::facts::FindMissing;
use ordeal_control::cluster::Kind;
use ordeal_control::digest::sha256;
use ordeal_control::{Call, Session, packages, user_state};

use crate::System;
use crate::definition::{Build, ExecDefinition};
use crate::shipped;
use crate::sources::tools;

const INSTALL_TIMEOUT: Duration = Duration::from_secs(300);

impl System {
    /// `install.build`, if its `when` holds.
    pub fn build(&self) -> Result<Option<&Build>> {
        let build = self.definition.install.build.as_ref();
        let when = build.and_then(|build| build.when.as_deref());
        let holds = self.engine.holds(when, &Value::from(()));
        let holds = holds.map_err(|why| anyhow!("install: build: when: {why}"))?;
        Ok(build.filter(|_| holds))
    }

    /// Installs and builds what a run needs on this machine. `progress` gets a line for each step that takes
    /// long. The nodes of a lab use this machine's packages; other hosts install their own.
    pub fn prepare_machine(&self, kind: Kind, progress: &dyn Fn(&str)) -> Result<()> {
        let (name, install) = (&self.definition.name, &self.definition.install);
        let build = self.build()?;
        if let Some(build) = build {
            let installed =
                install_missing(&build.packages, &format!("the build of {name}"), progress);
            installed.map_err(|error| self.advise_version(error))?;
        }
        if kind == Kind::Lab {
            let installed = install_missing(&install.packages, name, progress);
            installed.map_err(|error| self.advise_version(error))?;
        }
        for upload in self.all_uploads()? {
            if let Some(package) = upload.package.filter(|package| package.version().is_none()) {
                progress(&format!(
                    "download {} of Debian {}",
                    package.name, package.release
                ));
                package.unpack().map_err(anyhow::Error::msg)?;
            }
        }
        for source in &self.sources {
            source.fetch(progress)?;
        }
        self.prepare_clients(progress)?;
        let folder = self.bases.build_folder.as_ref().unwrap_or(&self.folder);
        let mut commands = Vec::new();
        for command in build.iter().flat_map(|build| &build.commands) {
            let argv = self.engine.command(command, &Value::from(()));
            let argv = argv.map_err(|why| anyhow!("install: build: {why}"))?;
            commands.push(argv);
        }
        build_once(commands, folder, progress)
    }

    /// A system that uses the machine's packages by default can come from a registry instead.
    fn advise_version(&self, error: anyhow::Error) -> anyhow::Error {
        let is_unset = self.parameters.get("version").is_some_and(|it| it == "");
        if is_unset && self.sources.is_empty() && !self.definition.install.sources.is_empty() {
            return anyhow!("{error}\nor fetch a version with `--set system.version=VERSION`");
        }
        error
    }

    /// Installs the libraries of the client program on this machine.
    pub fn prepare_clients(&self, progress: &dyn Fn(&str)) -> Result<()> {
        let Some(exec) = &self.definition.client.exec else {
            return Ok(());
        };
        let client = format!("the client of {}", self.definition.name);
        install_missing(&exec.packages, &client, progress)?;
        if !exec.python.is_empty() {
            install_python(&exec.python, progress)?;
        }
        Ok(())
    }

    /// The packages that a host lacks, each with the file for which it is needed.
    pub async fn missing_packages(&self, session: &Session) -> Result<Vec<(&str, &str)>> {
        let packages = &self.definition.install.packages;
        if packages.is_empty() {
            return Ok(Vec::new());
        }
        let missing = session
            .ask(FindMissing {
                names: packages.values().cloned().collect(),
            })
            .await?;
        let packages = packages.iter();
        let packages = packages.map(|(package, file)| (package.as_str(), file.as_str()));
        let is_missing = |(_, file): &(&str, &str)| missing.iter().any(|it| it == file);
        Ok(packages.filter(is_missing).collect())
    }

    /// Installs the packages that a host lacks. The nodes of a lab have those of this machine.
    pub(super) async fn install_packages(&self, session: &Session) -> Result<()> {
        let missing = self.missing_packages(session).await?;
        let (missing, files): (Vec<&str>, Vec<&str>) = missing.into_iter().unzip();
        if missing.is_empty() {
            return Ok(());
        }
        let host = session.name();
        let step = announcement(&missing, &self.definition.name, &files);
        tracing::warn!("{host}: {step}");
        let call = Call::script(packages::INSTALL, &missing).limit(INSTALL_TIMEOUT);
        let installed = session.run_with(call).await.map(drop);
        installed.with_context(|| format!("cannot install {} on {host}", missing.join(" ")))
    }
}

/// `user` is the program that needs the packages.
fn install_missing(
    needed: &BTreeMap<String, String>,
    user: &str,
    progress: &dyn Fn(&str),
) -> Result<()> {
    let missing = packages::missing(needed);
    if !missing.is_empty() {
        let files: Vec<&str> = missing.iter().map(|it| needed[*it].as_str()).collect();
        progress(&announcement(&missing, user, &files));
        packages::install(&missing).map_err(anyhow::Error::msg)?;
    }
    Ok(())
}

fn announcement(packages: &[&str], user: &str, files: &[&str]) -> String {
    let (packages, files) = (packages.join(" "), files.join(", "));
    format!("install {packages}, because {user} needs {files}")
}

/// Additional environment variables for a client program.
pub(crate) fn client_environment(
    exec: &ExecDefinition,
) -> Result<Vec<(&'static str, OsString)>, String> {
    let modules =
        shipped::python_modules().map_err(|error| format!("cannot write its module: {error}"))?;
    let mut variables = vec![("PYTHONPATH", modules.into_os_string())];
    if !exec.python.is_empty() {
        variables.push(("PATH", python_path(&exec.python)?));
    }
    Ok(variables)
}

/// A `PATH` whose `python3` has these packages.
pub(crate) fn python_path(packages: &[String]) -> Result<OsString, String> {
    let path = std::env::var_os("PATH").unwrap_or_default();
    let own = python_folder(packages).join("bin");
    let folders = [own].into_iter().chain(std::env::split_paths(&path));
    std::env::join_paths(folders).map_err(|error| error.to_string())
}

/// The folder of the Python environment that has these packages.
fn python_folder(packages: &[String]) -> PathBuf {
    let digest = sha256(packages.join("\n").as_bytes());
    user_state::cache_folder().join(format!("python-{}", &digest[..12]))
}

/// Creates a Python environment with these packages, unless it exists.
pub(crate) fn install_python(packages: &[String], progress: &dyn Fn(&str)) -> Result<()> {
    let folder = python_folder(packages);
    let complete = folder.join("complete");
    fs::create_dir_all(&folder)?;
    // Another run may create it at the same time.
    let lock = File::create(folder.with_extension("lock"))?;
    lock.lock()?;
    if complete.exists() {
        return Ok(());
    }
    progress(&format!("install Python packages: {}", packages.join(" ")));
    if let Err(error) = tools::python_environment(&folder, packages, progress) {
        fs::remove_dir_all(&folder).ok();
        return Err(error);
    }
    File::create(&complete)?;
    Ok(())
}

/// Runs a build, unless it is the last one that this process has finished in the folder. A repetition could
/// rewrite the files that another lab is uploading.
fn build_once(commands: Vec<Vec<String>>, folder: &Path, progress: &dyn Fn(&str)) -> Result<()> {
    static LAST: Mutex<BTreeMap<PathBuf, Vec<Vec<String>>>> = Mutex::new(BTreeMap::new());
    let mut last = LAST.lock().expect("no build panics");
    if commands.is_empty() || last.get(folder) == Some(&commands) {
        return Ok(());
    }
    last.remove(folder);
    for argv in &commands {
        let argv: Vec<&str> = argv.iter().map(String::as_str).collect();
        progress(&format!("build: {}", argv.join(" ")));
        run(&argv, folder)?;
    }
    last.insert(folder.to_owned(), commands);
    Ok(())
}

/// Runs a command on this machine.
fn run(argv: &[&str], folder: &Path) -> Result<()> {
    let (program, arguments) = argv.split_first().context("empty command")?;
    let output = Command::new(program)
        .args(arguments)
        .current_dir(folder)
        .output();
    let output = output.with_context(|| format!("cannot run `{program}`"))?;
    if output.status.success() {
        return Ok(());
    }
    let text = [output.stdout, output.stderr].concat();
    let text = String::from_utf8_lossy(&text);
    let lines: Vec<&str> = text.trim().lines().collect();
    let last = lines[lines.len().saturating_sub(20)..].join("\n");
    bail!("`{}` failed: {}\n{last}", argv.join(" "), output.status);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_build_is_repeated_only_after_another_one_or_a_failure() {
        let folder = tempfile::tempdir().unwrap();
        for name in ["a", "a", "b", "a", "fails", "fails", "a"] {
            let argv = ["sh", "-c", "printf '%s ' $0 >>log; test $0 != fails", name];
            let built = build_once(vec![argv.map(String::from).into()], folder.path(), &|_| {});
            assert_eq!(built.is_err(), name == "fails");
        }
        let log = fs::read_to_string(folder.path().join("log")).unwrap();
        assert_eq!(log, "a b a fails fails a ");
    }
}
