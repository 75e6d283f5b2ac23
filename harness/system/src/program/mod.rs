//! Workload programs: the user's own generators, models and checks.
//!
//! A program answers each line on its stdin with one line on its stdout. [`Program`] is a running
//! instance, and its first answer is a [`Description`]. A [`Script`] is a file whose description is
//! known. `docs/own-workload.md` specifies the requests.

mod description;
pub mod nemesis;
mod process;
pub(crate) mod session;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Mutex;

use ordeal_control::digest::sha256;
use serde_json::{Value, json};

pub use description::{Ability, Description, Operation, is_name};
pub use process::Program;

/// The settings that a playbook passes to the programs of a workload.
pub type Options = BTreeMap<String, Value>;

/// The version of the protocol.
const PROTOCOL: u32 = 1;

/// The file of a program, and how it describes itself with some options.
#[derive(Debug)]
pub struct Script {
    /// An absolute path.
    pub file: PathBuf,
    pub options: Options,
    pub description: Description,
    /// Identifies the contents of all its files.
    pub digest: String,
}

impl Script {
    /// Runs a program to get its description. A campaign plans a playbook many times, so the result
    /// is kept for as long as the files stay the same.
    pub fn read(file: &Path, options: &Options) -> Result<&'static Script, String> {
        static KNOWN: Mutex<Vec<&'static Script>> = Mutex::new(Vec::new());
        let known = || KNOWN.lock().expect("nobody panics");
        let file = absolute(file)?;
        let is_current = |it: &&Script| {
            (&it.file, &it.options) == (&file, options)
                && digest(&file, &it.description).is_ok_and(|now| now == it.digest)
        };
        if let Some(script) = known().iter().copied().find(is_current) {
            return Ok(script);
        }
        let (_, description) = start(&file, options, None)?;
        let script = Box::leak(Box::new(Script {
            digest: digest(&file, &description)?,
            file,
            options: options.clone(),
            description,
        }));
        known().push(script);
        Ok(script)
    }

    pub fn folder(&self) -> &Path {
        self.file.parent().expect("it is a file")
    }

    pub fn file_name(&self) -> String {
        file_name(&self.file)
    }

    /// The program and the files that it needs, relative to its folder.
    pub fn files(&self) -> impl Iterator<Item = PathBuf> {
        let others = self.description.files.iter().cloned();
        std::iter::once(self.file_name().into()).chain(others)
    }
}

/// Starts a program, and asks for its description. Its stderr goes to `log`, or to a temporary file.
pub fn start(
    file: &Path,
    options: &Options,
    log: Option<&Path>,
) -> Result<(Program, Description), String> {
    let file = absolute(file)?;
    let mut program = Program::spawn(&file, log)?;
    let request = json!({"protocol": PROTOCOL, "options": options});
    let mut description: Description = program.ask("describe", &request)?;
    if description.name.is_empty() {
        description.name = file
            .file_stem()
            .unwrap_or_default()
            .to_string_lossy()
            .into();
    }
    description.check().map_err(|why| program.reject(&why))?;
    program.timeout = description.timeout();
    Ok((program, description))
}

/// The last part of a path.
pub fn file_name(file: &Path) -> String {
    file.file_name()
        .unwrap_or_default()
        .to_string_lossy()
        .into()
}

/// Resolves the folder of a file. The file keeps its name, even if it is a link.
fn absolute(file: &Path) -> Result<PathBuf, String> {
    let resolve = || {
        let file = std::path::absolute(file);
        let file = file.ok().filter(|it| it.is_file())?;
        Some(file.parent()?.canonicalize().ok()?.join(file.file_name()?))
    };
    resolve().ok_or_else(|| format!("there is no file {}", file.display()))
}

fn digest(file: &Path, description: &Description) -> Result<String, String> {
    let others = description.files.iter().map(|it| file.with_file_name(it));
    let digests = std::iter::once(file.to_owned()).chain(others).map(|file| {
        let digest = std::fs::read(&file).map(|bytes| sha256(&bytes));
        digest.map_err(|error| format!("cannot read {}: {error}", file.display()))
    });
    digests.collect()
}
