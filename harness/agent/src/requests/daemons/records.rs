//! The commands of daemons, with copies that outlast a reboot.

use std::path::PathBuf;

use anyhow::Result;
use serde::{Deserialize, Serialize};

use super::pidfile::Pidfile;
use crate::requests::host::{from_login, lasting, paths, volatile};
use crate::requests::{Effect, Exchange, Request};

impl Pidfile {
    fn copies(&self, kind: &str) -> [PathBuf; 2] {
        [self.lasting_file(kind), self.file(kind)]
    }

    /// The copy to read: the one of this boot, if there is one.
    fn newest(&self, kind: &str) -> PathBuf {
        Some(self.file(kind))
            .filter(|it| it.exists())
            .unwrap_or_else(|| self.lasting_file(kind))
    }

    /// The commands of all roles that it has ever had.
    fn commands_of_roles(&self) -> Result<Vec<PathBuf>> {
        let [kept, current] = [lasting("daemons"), volatile("daemons")]
            .map(|it| paths::matching(&it, &format!("{}@", self.name()), ".start"));
        Ok([kept?, current?].concat())
    }

    pub(crate) fn is_deployed(&self) -> Result<bool> {
        Ok(self.copies("start").iter().any(|it| paths::size(it) > 0)
            || self
                .commands_of_roles()?
                .iter()
                .any(|it| paths::size(it) > 0))
    }
}

/// Sets the commands with which a daemon starts again. A running one is not affected.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct RegisterDaemon {
    pub pidfile: PathBuf,
    /// The pidfile and the command of the daemon itself, or of each of its roles.
    pub parts: Vec<(PathBuf, Vec<String>)>,
}

impl Request for RegisterDaemon {
    type Reply = ();
    const NAME: &str = "register";
    const EFFECT: Effect = Effect::Once;

    fn apply(self, _: &Exchange) -> Result<()> {
        for (pidfile, command) in &self.parts {
            let text = command.join("\0") + "\0";
            Pidfile::new(pidfile)
                .copies("start")
                .iter()
                .try_for_each(|it| paths::replace(it, 0o600, &text))?;
        }
        let roles: Vec<String> = self
            .parts
            .iter()
            .filter(|it| it.0 != self.pidfile)
            .map(|it| paths::text(&it.0))
            .collect();
        if !roles.is_empty() {
            Pidfile::new(self.pidfile)
                .copies("roles")
                .iter()
                .try_for_each(|it| paths::replace_lines(it, 0o600, &roles))?;
        }
        Ok(())
    }
}

/// The name and the command of a daemon, or else of each of its roles.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct RecallDaemon {
    pub name: String,
}

impl Request for RecallDaemon {
    type Reply = Vec<(String, Vec<String>)>;
    const NAME: &str = "recall";
    const EFFECT: Effect = Effect::None;

    fn apply(self, _: &Exchange) -> Result<Vec<(String, Vec<String>)>> {
        let daemon = Pidfile::named(&self.name);
        let recall = |it: &Pidfile| Ok((it.name(), Pidfile::command_in(&it.newest("start"))?));
        let own = recall(&daemon)?;
        if !own.1.is_empty() {
            return Ok(vec![own]);
        }
        paths::lines(&daemon.newest("roles"))?
            .iter()
            .map(|it| recall(&Pidfile::new(it)))
            .collect()
    }
}

/// The names of the daemons that were started since the boot, and the names of those that have roles.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ListDaemons;

impl Request for ListDaemons {
    type Reply = [Vec<String>; 2];
    const NAME: &str = "list-daemons";
    const EFFECT: Effect = Effect::None;

    fn apply(self, _: &Exchange) -> Result<[Vec<String>; 2]> {
        let files = paths::entries(&volatile("daemons"))?;
        Ok([".pid.start", ".pid.roles"].map(|suffix| {
            files
                .iter()
                .filter_map(|it| Some(paths::name(it).strip_suffix(suffix)?.to_owned()))
                .collect()
        }))
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum DaemonRecords {
    Exits,
    /// Without them, nothing starts the daemon until it is deployed again.
    Commands,
    /// The logs, starts, exits, roles and user of an earlier deployment.
    Deployment,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ForgetDaemon {
    pub pidfile: PathBuf,
    /// The pidfile and the log of the daemon itself, or of each of its roles.
    pub parts: Vec<(PathBuf, PathBuf)>,
    pub records: DaemonRecords,
}

impl Request for ForgetDaemon {
    type Reply = ();
    const NAME: &str = "forget";
    const EFFECT: Effect = Effect::Once;

    fn apply(self, _: &Exchange) -> Result<()> {
        let daemon = Pidfile::new(&self.pidfile);
        let (mut files, has_roles) = (Vec::new(), self.parts.iter().any(|it| it.0 != self.pidfile));
        if self.records != DaemonRecords::Commands {
            for part in self.parts.iter().map(|it| Pidfile::new(&it.0)) {
                part.record_unseen_exit()?;
                files.push(part.file("exits"));
            }
        }
        if self.records != DaemonRecords::Exits {
            files.extend(daemon.commands_of_roles()?);
            files.extend(
                daemon
                    .copies("start")
                    .into_iter()
                    .filter(|_| has_roles || self.records == DaemonRecords::Commands),
            );
        }
        if self.records == DaemonRecords::Deployment {
            files.extend([daemon.copies("roles"), daemon.copies("user")].concat());
            files.extend(
                self.parts
                    .iter()
                    .map(|it| from_login(&it.1))
                    .chain([volatile("daemons/starts")]),
            );
        }
        files.iter().try_for_each(|it| paths::remove(it))
    }
}
