//! The locations of programs, on this machine and on hosts.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, OnceLock, PoisonError};

pub use ordeal_agent::requests::PATH;

/// Builds the agent for another processor, and returns its file.
pub type AgentBuilder = fn(&str) -> Result<PathBuf, String>;

static AGENT_BUILDER: OnceLock<AgentBuilder> = OnceLock::new();

/// Finds a program in [`PATH`].
pub fn find(program: &str) -> Option<PathBuf> {
    std::env::split_paths(PATH)
        .map(|folder| folder.join(program))
        .find(|path| path.exists())
}

/// Finds a program next to `ordeal`, or else in the user's PATH.
pub fn find_own(name: &str) -> Option<PathBuf> {
    let (here, path) = (
        std::env::current_exe().ok()?,
        std::env::var_os("PATH").unwrap_or_default(),
    );
    // Tests run one folder below the programs.
    let folders = here
        .ancestors()
        .skip(1)
        .take(2)
        .map(Path::to_owned)
        .chain(std::env::split_paths(&path));
    folders.map(|it| it.join(name)).find(|it| it.is_file())
}

/// The program calls this first.
pub fn build_missing_agents_with(builder: AgentBuilder) {
    AGENT_BUILDER.get_or_init(|| builder);
}

fn find_agent(processor: &str) -> Result<PathBuf, String> {
    if processor
        == nix::sys::utsname::uname()
            .map_err(|it| it.to_string())?
            .machine()
    {
        return find_own("ordeal-injector").ok_or_else(|| "ordeal-injector not found next to ordeal or in the PATH; install all programs of the package".into());
    } else if processor.is_empty()
        || !processor
            .chars()
            .all(|it| it.is_ascii_alphanumeric() || it == '_')
    {
        return Err(format!(
            "`uname -m` prints {processor:?}, which names no processor"
        ));
    }
    let name = format!("ordeal-agent-{processor}");
    let packaged = std::env::current_exe()
        .ok()
        .map(|it| it.with_file_name("../lib/ordeal").join(&name));
    match (
        packaged
            .filter(|it| it.is_file())
            .or_else(|| find_own(&name)),
        AGENT_BUILDER.get(),
    ) {
        (Some(file), _) => Ok(file),
        (None, Some(build)) => build(processor),
        (None, None) => Err(format!("{name} not found next to ordeal or in the PATH")),
    }
}

/// The agent's program for a host whose `uname -m` prints this.
pub(crate) async fn agent_for(processor: &str) -> Result<Arc<[u8]>, String> {
    type Program = Result<Arc<[u8]>, String>;
    static READ: Mutex<BTreeMap<String, Program>> = Mutex::new(BTreeMap::new());
    let read = |processor: &String| {
        let file = find_agent(processor)?;
        std::fs::read(&file)
            .map(Arc::from)
            .map_err(|error| format!("cannot read {}: {error}", file.display()))
    };
    let processor = processor.to_owned();
    let finding = move || {
        READ.lock()
            .unwrap_or_else(PoisonError::into_inner)
            .entry(processor)
            .or_insert_with_key(read)
            .clone()
    };
    tokio::task::spawn_blocking(finding)
        .await
        .map_err(|error| error.to_string())?
}
