//! Writes the files that only a daemon's user may read.

use std::os::unix::fs::{MetadataExt, fchown};
use std::path::PathBuf;

use anyhow::{Context, Result};
use serde::{Deserialize, Serialize};

use super::pidfile::Pidfile;
use crate::requests::host::{from_login, paths, tools};
use crate::requests::{Effect, Exchange, Request};

/// Replaces a file with the request's input. It belongs to the daemon's account. Without one it keeps its owner, whom the
/// system's own commands may have set.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct WriteDaemonFile {
    pub daemon: String,
    pub path: PathBuf,
}

impl Request for WriteDaemonFile {
    type Reply = ();
    const NAME: &str = "write-daemon-file";
    const EFFECT: Effect = Effect::Once;

    fn apply(self, exchange: &Exchange) -> Result<()> {
        let path = &from_login(&self.path);
        let owner = match Pidfile::named(&self.daemon).account()?.first() {
            Some(user) => {
                let id = tools::run(&["id", "-u", "--", user])?.trim().parse();
                Some(id.with_context(|| format!("cannot find the user {user}"))?)
            }
            None => paths::optional(path.symlink_metadata())
                .map_err(paths::cannot("examine", path))?
                .map(|file| file.uid()),
        };
        paths::replace_with(path, 0o600, &mut |file| {
            fchown(&*file, owner, None)?;
            exchange.copy_input(file)
        })
    }
}
