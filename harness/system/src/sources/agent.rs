//! Builds the agent for hosts with another processor than this machine's. Packages come with it.

use std::fs::File;
use std::path::PathBuf;

use anyhow::{Result, bail};
use ordeal_agent::requests::BUILD;
use ordeal_control::user_state;

use super::tools::{self, Failure};
use crate::shipped::{self, Files};

const SCRIPT: &str = concat!(include_str!("agent.sh"), "build_agent \"$@\"");

/// Returns the program from the cache, or builds it. `sources` is empty in a published crate.
pub fn build_agent(processor: &str, sources: Files, progress: &dyn Fn(&str)) -> Result<PathBuf> {
    let by_hand = format!(
        "build Ordeal on such a machine, and put its ordeal-injector next to ordeal here, as ordeal-agent-{processor}"
    );
    if !matches!(processor, "x86_64" | "aarch64") {
        bail!("there is none for the processor {processor}; {by_hand}");
    }
    let folder = std::path::absolute(user_state::cache_folder().join("agents"))?;
    std::fs::create_dir_all(&folder)?;
    // Another command may build it at the same time.
    let (file, lock) = (
        folder.join(format!("{processor}-{BUILD}")),
        File::create(folder.join("lock"))?,
    );
    lock.lock()?;
    if file.exists() {
        return Ok(file);
    }
    progress(&format!(
        "build the agent for {processor}, which takes a few minutes, once"
    ));
    let source = if sources.is_empty() {
        env!("CARGO_PKG_VERSION").into()
    } else {
        std::path::absolute(shipped::unpack("agent", sources)?)?
    };
    let why = match tools::run(SCRIPT, [processor.into(), source, file.clone()], progress)? {
        Ok(()) => return Ok(file),
        Err(Failure::Explained(why)) => why,
        Err(Failure::Output(lines)) => tools::tail(&lines),
    };
    bail!("cannot build it for {processor}: {why}; install a package of Ordeal, or {by_hand}")
}
