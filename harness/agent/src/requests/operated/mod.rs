//! The files of operated clusters: their records, their history, their users and their units.

pub(crate) mod boot;
mod displacement;

use std::io::Write;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};
use serde::{Deserialize, Serialize};

pub use boot::SetUnit;
pub use displacement::{BringBack, FindDisplaced, FindUsers, MarkOperated, MarkTested};

use super::daemons::{Pidfile, login};
use super::host::{lasting, paths, tools};
use crate::requests::{Effect, Exchange, Request};

fn clusters(name: &str) -> PathBuf {
    lasting(&format!("clusters/{name}"))
}

fn record_of(system: &str) -> PathBuf {
    clusters(&format!("{system}.json"))
}

/// Replaces a file in the folder of the clusters, so that it outlasts a crash.
fn store(file: &Path, text: &str) -> Result<()> {
    paths::create_private_folder(&clusters(""))?;
    paths::replace_with(file, 0o600, &mut |file| {
        file.write_all(text.as_bytes())
            .and_then(|()| file.sync_all())
    })?;
    paths::sync(&clusters(""))
}

/// Writes the record of a system's cluster, or deletes it.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct SetRecord {
    pub system: String,
    pub record: Option<String>,
}

impl Request for SetRecord {
    type Reply = ();
    const NAME: &str = "set-record";
    const EFFECT: Effect = Effect::Once;

    fn apply(self, _: &Exchange) -> Result<()> {
        let file = &record_of(&self.system);
        self.record
            .map_or_else(|| paths::remove(file), |text| store(file, &text))
    }
}

/// Only on a host on which Ordeal has deployed something.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct AppendHistory {
    pub line: String,
    /// Only if the host has a history already.
    pub only_continues: bool,
}

impl Request for AppendHistory {
    type Reply = ();
    const NAME: &str = "append-history";
    const EFFECT: Effect = Effect::Once;

    fn apply(self, _: &Exchange) -> Result<()> {
        let file = clusters("history.jsonl");
        if file.exists() || !self.only_continues && clusters("").exists() {
            // The line break ends a line that a crash has cut.
            paths::append(&file, &format!("\n{}", self.line))?;
        }
        Ok(())
    }
}

/// Creates a user for a daemon and its paths. Replies with what prevents that.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct CreateAccount {
    pub system: String,
    pub user: String,
    pub paths: Vec<String>,
}

impl Request for CreateAccount {
    type Reply = Option<String>;
    const NAME: &str = "create-account";
    const EFFECT: Effect = Effect::Once;

    fn apply(self, _: &Exchange) -> Result<Option<String>> {
        let user = &self.user;
        match login::provide_user(user) {
            Ok(true) => paths::append(&lasting("footprint"), &format!("user {user}\n"))?,
            Ok(false) => {}
            Err(error) => return Ok(Some(format!("{error:#}"))),
        }
        let group = tools::run(&["id", "-g", "--", user]).context("the user has no group")?;
        for path in &self.paths {
            let folder = paths::text(paths::parent(&paths::resolve(path.as_ref())?));
            if tools::run(&[
                "setpriv",
                "--reuid",
                user,
                "--regid",
                group.trim(),
                "--clear-groups",
                "ls",
                "--",
                &format!("{folder}/."),
            ])
            .is_err()
            {
                return Ok(Some(format!("the user {user} cannot read {folder}")));
            }
        }
        paths::replace_lines(
            &Pidfile::named(&self.system).lasting_file("user"),
            0o600,
            &[vec![self.user], self.paths].concat(),
        )?;
        Ok(None)
    }
}
