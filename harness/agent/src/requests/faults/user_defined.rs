//! Runs the commands of a user-defined fault. They are kept in files, for the watchdog.

use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Result, bail, ensure};

use super::undo::{UndoLog, UndoStep};
use crate::requests::host::tools::{self, ToolOutput};
use crate::requests::host::{paths, volatile};

fn file(id: &str, verb: &str) -> PathBuf {
    volatile(&format!("commands/{id}.{verb}"))
}

fn run(id: &str, verb: &str) -> Result<ToolOutput> {
    // A process in the background may print without end.
    tools::attempt(&[
        "sh",
        "-c",
        r#"exec sh "$0" >/dev/null"#,
        &paths::text(&file(id, verb)),
    ])
}

/// A process takes a moment to start or to end, so this tries for a second to get the expected answer.
fn verify(id: &str, should_be_active: bool) -> Result<ToolOutput> {
    for _ in 0..5 {
        let output = run(id, "verify")?;
        if (output.code == Some(0)) == should_be_active {
            return Ok(output);
        }
        std::thread::sleep(Duration::from_millis(200));
    }
    run(id, "verify")
}

pub(super) fn install(log: &UndoLog, commands: &[String; 3]) -> Result<()> {
    for (verb, line) in ["install", "verify", "heal"].iter().zip(commands) {
        paths::replace(&file(&log.id, verb), 0o600, &format!("{line}\n"))?;
    }
    log.add(&UndoStep::Command(log.id.clone()))?;
    let ToolOutput { code, stderr, .. } = run(&log.id, "install")?;
    ensure!(
        code == Some(0),
        "{stderr}\nthe command to install the fault failed: {}",
        commands[0]
    );
    let ToolOutput { code, stderr, .. } = verify(&log.id, true)?;
    ensure!(
        code == Some(0),
        "{stderr}\nthe fault has no effect, as this command says: {}",
        commands[1]
    );
    Ok(())
}

pub(super) fn heal(id: &str) -> Result<()> {
    // It is the first file to go when the fault is healed.
    if file(id, "heal").exists() {
        let (ToolOutput { code, stderr, .. }, check) = (run(id, "heal")?, file(id, "verify"));
        // `heal` may fail if the fault never began or has ended by itself, so `verify` decides if it can run.
        match verify(id, false)?.code {
            Some(0) => bail!(
                "{stderr}\nstill active, according to the command in {}: {}",
                check.display(),
                paths::read(&check)?
            ),
            Some(126 | 127) if code != Some(0) => {
                bail!("{stderr}\nthe command to heal the fault failed")
            }
            _ => {}
        }
    }
    paths::matching(&volatile("commands"), &format!("{id}."), "")?
        .iter()
        .try_for_each(|it| paths::remove(it))
}
