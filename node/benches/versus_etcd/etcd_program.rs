//! Finds or builds the etcd to compare with.

use anyhow::{Context, Result, ensure};
use std::path::{Path, PathBuf};
use std::process::Command;

const MODULE: &str = "go.etcd.io/etcd/server/v3";

/// The program for `--etcd`: a path as it is, or a version such as 3.7.4, built from its Go module.
pub(crate) fn resolve(given: &Path) -> Result<PathBuf> {
    let is_version = |text: &&str| text.split('.').all(|part| part.parse::<u32>().is_ok());
    let program = match given.to_str().filter(is_version) {
        Some(version) => build(version)?,
        None => given.to_owned(),
    };
    let output = Command::new(&program).arg("--version").output();
    let output = output.with_context(|| format!("cannot run {}", program.display()))?;
    let text = String::from_utf8_lossy(&output.stdout);
    println!("{}", text.lines().next().unwrap_or_default());
    Ok(program)
}

fn build(version: &str) -> Result<PathBuf> {
    let folder = Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("etcd-{version}"));
    let program = folder.join("etcd");
    if program.is_file() {
        return Ok(program);
    }
    eprintln!("building etcd {version}");
    std::fs::create_dir_all(&folder)?;
    // `go install` refuses a module that replaces its dependencies.
    std::fs::write(folder.join("go.mod"), "module versus\n")?;
    let get = ["get", &format!("{MODULE}@v{version}")];
    for arguments in [&get[..], &["build", "-mod=mod", "-o", "etcd", MODULE]] {
        let mut go = Command::new("go");
        let status = go.args(arguments).current_dir(&folder).status();
        let status = status.context("cannot run go; install it, or pass the path of an etcd")?;
        ensure!(status.success(), "cannot build etcd {version}");
    }
    Ok(program)
}
