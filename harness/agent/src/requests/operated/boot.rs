//! Starts the daemons of an operated cluster when their host boots, and decides which come back after a crash.
//!
//! Units stay on hosts, so every later agent must know the commands `boot SYSTEM` and `shutdown SYSTEM`.

use std::path::Path;
use std::time::Duration;

use anyhow::Result;
use serde::{Deserialize, Serialize};

use super::{clusters, record_of};
use crate::requests::daemons::{DaemonSignal, Pidfile};
use crate::requests::host::{lasting, paths};
use crate::requests::{Effect, Exchange, Request};
use crate::requests::{PATH, PROGRAM_PATH, installation};

const UNITS: &str = "/etc/systemd/system";
const ENABLED: &str = "multi-user.target.wants";

/// Installs and enables the unit of a system and has its logs rotated, or disables the unit. Does nothing without systemd, or
/// without a record of the cluster.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct SetUnit {
    pub system: String,
    pub is_enabled: bool,
    pub data: Vec<String>,
    /// The strings with which the daemons log that they were told to stop.
    pub stop_log: Vec<String>,
}

impl Request for SetUnit {
    type Reply = ();
    const NAME: &str = "set-unit";
    const EFFECT: Effect = Effect::Once;

    fn apply(self, _: &Exchange) -> Result<()> {
        if !Path::new("/run/systemd/system").is_dir() || !record_of(&self.system).exists() {
            return Ok(());
        }
        let name = unit_name(&self.system);
        let wanted = Path::new(UNITS).join(ENABLED);
        if self.is_enabled {
            self.write(&name)?;
            paths::create_folder(&wanted)?;
            if !wanted.join(&name).is_symlink() {
                std::os::unix::fs::symlink(format!("../{name}"), wanted.join(name))?;
            }
        } else if wanted.join(&name).is_symlink() {
            paths::remove(&wanted.join(name))?;
        } else {
            return Ok(());
        }
        paths::sync(&wanted)
    }
}

fn unit_name(system: &str) -> String {
    let plain = system.bytes().map(|it| {
        if it.is_ascii_alphanumeric() || b".-".contains(&it) {
            char::from(it)
        } else {
            '_'
        }
    });
    format!("ordeal-{}.service", plain.collect::<String>())
}

/// One word of a unit file.
fn quote(word: &str) -> String {
    format!(
        "\"{}\"",
        word.replace('\\', r"\\")
            .replace('"', "\\\"")
            .replace('%', "%%")
            .replace('\n', r"\n")
    )
}

/// The daemons of a system that a boot starts.
fn parts(system: &str) -> Result<Vec<Pidfile>> {
    let whole = Pidfile::named(system);
    let roles: Vec<Pidfile> = paths::lines(&whole.lasting_file("roles"))?
        .iter()
        .map(Pidfile::new)
        .collect();
    Ok(if roles.is_empty() { vec![whole] } else { roles })
}

impl SetUnit {
    fn unit(&self) -> String {
        let needed = [paths::text(&lasting("")), PROGRAM_PATH.into()];
        let mounts: Vec<String> = needed
            .iter()
            .chain(&self.data)
            .map(|it| quote(it))
            .collect();
        let home = quote(&format!(
            "HOME={}",
            std::env::var("HOME").unwrap_or("/".into())
        ));
        let (mounts, system) = (mounts.join(" "), quote(&self.system));
        format!(
            "[Unit]\nDescription=A node that Ordeal has deployed\nWants=network-online.target\nAfter=network-online.target\n\
             RequiresMountsFor={mounts}\n\n\
             [Service]\nType=oneshot\nRemainAfterExit=yes\nOOMPolicy=continue\nEnvironment=\"PATH={PATH}\" {home}\n\
             ExecStart={PROGRAM_PATH} boot {system}\nExecStop={PROGRAM_PATH} shutdown {system}\n\n\
             [Install]\nWantedBy=multi-user.target\n"
        )
    }

    fn write(&self, name: &str) -> Result<()> {
        installation::install()?;
        let (unit, rotation) = (Path::new(UNITS).join(name), Path::new("/etc/logrotate.d"));
        paths::replace_lines(
            &clusters(&format!("{}.data", self.system)),
            0o644,
            &self.data,
        )?;
        paths::replace_lines(
            &Pidfile::named(&self.system).lasting_file("stop-log"),
            0o600,
            &self.stop_log,
        )?;
        paths::replace(&unit, 0o644, &self.unit())?;
        paths::remove(&record_of(&self.system).with_extension("held"))?;
        if rotation.is_dir() {
            let mut lines = Vec::new();
            for part in parts(&self.system)? {
                lines.extend(
                    Pidfile::command_in(&part.lasting_file("start"))?
                        .first()
                        .map(|log| format!("\"{log}\"")),
                );
            }
            // The daemon keeps its log open.
            lines.push(
                "{\nsu root root\nsize 100M\nrotate 5\ncompress\ncopytruncate\nmissingok\n}".into(),
            );
            paths::replace_lines(&rotation.join(name), 0o644, &lines)?;
        }
        [
            unit,
            paths::parent(PROGRAM_PATH.as_ref()).into(),
            clusters(""),
            lasting("daemons"),
        ]
        .iter()
        .try_for_each(|it| paths::sync_tree(it))?;
        paths::sync(UNITS.as_ref())
    }
}

/// Nodes without data could found a new cluster.
fn has_lost_data(system: &str) -> Result<bool> {
    let folders = paths::lines(&clusters(&format!("{system}.data")))?;
    let mut contents = folders.iter().flat_map(|it| paths::contents(it.as_ref()));
    Ok(!folders.is_empty() && contents.all(|it| it.is_empty()))
}

/// True if a boot would start the system.
pub(crate) fn is_meant_to_run(system: &str) -> Result<bool> {
    let is_enabled = Path::new(UNITS)
        .join(ENABLED)
        .join(unit_name(system))
        .is_symlink();
    Ok(is_enabled
        && record_of(system).exists()
        && Pidfile::named(system).is_deployed()?
        && !has_lost_data(system)?)
}

/// Returns the reason if the system is not to start.
pub(crate) fn start(system: &str) -> Result<Option<&'static str>> {
    if !record_of(system).exists() {
        return Ok(Some("a test run has replaced its cluster"));
    } else if std::fs::remove_file(record_of(system).with_extension("held")).is_ok() {
        return Ok(Some(
            "a fault has rebooted the host, and starts it when it is healed",
        ));
    } else if has_lost_data(system)? {
        return Ok(Some("its data is gone"));
    }
    let whole = Pidfile::named(system);
    if let roles @ [_, ..] = &paths::lines(&whole.lasting_file("roles"))?[..] {
        paths::replace_lines(&whole.file("roles"), 0o600, roles)?;
    }
    for part in parts(system)? {
        match &Pidfile::command_in(&part.lasting_file("start"))?[..] {
            [] => return Ok(Some("it is no longer deployed")),
            command => part.start(command)?,
        };
    }
    Ok(None)
}

pub(crate) fn stop(system: &str) -> Result<()> {
    Pidfile::named(system)
        .signal(DaemonSignal::Stop(Duration::from_secs(10)))
        .map(drop)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_path_stays_one_word_of_a_unit() {
        let unit = SetUnit {
            system: "db".into(),
            is_enabled: true,
            data: vec!["/a \"%h\"\nExecStart=x".into()],
            stop_log: Vec::new(),
        }
        .unit();
        assert!(unit.contains(r#" "/a \"%%h\"\nExecStart=x""#), "{unit}");
    }
}
