//! Nemesis programs, which decide when a fault begins and ends. `docs/own-nemesis.md` specifies the requests.

use std::path::Path;
use std::time::Duration;

use serde::Deserialize;
use serde_json::{Value, json};

use super::{Options, PROTOCOL, Program, absolute};

/// The faults stay while a program hangs, so it has less time for an answer than a workload's.
const TIMEOUT: Duration = Duration::from_secs(10);

/// What a program asks for.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub enum Action {
    /// A fault as in a playbook, without a schedule.
    Install(Value),
    /// The ID of an installed fault.
    Heal(usize),
    Look {},
    /// In seconds.
    Wait(f64),
}

#[derive(Deserialize)]
struct Description {
    #[serde(default)]
    options: Vec<String>,
}

/// Starts a program, which is then asked for its actions with [`next`]. Its stderr goes to `log`.
pub fn start(file: &Path, options: &Options, seed: u64, log: &Path) -> Result<Program, String> {
    let mut program = Program::spawn(&absolute(file)?, Some(log))?;
    let request = json!({"protocol": PROTOCOL, "options": options, "seed": seed});
    let description: Description = program.ask("describe-nemesis", &request)?;
    if let Some(name) = options.keys().find(|it| !description.options.contains(it)) {
        let known = description.options.join(", ");
        return Err(format!(
            "the program {} has no option `{name}`; its options: [{known}]",
            super::file_name(file)
        ));
    }
    program.timeout = TIMEOUT;
    Ok(program)
}

/// Tells a program the outcome of its last action. None if it has no further one.
pub fn next(program: &mut Program, outcome: &Value) -> Result<Option<Action>, String> {
    program.ask("act", &json!({"outcome": outcome}))
}
