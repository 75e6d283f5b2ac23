//! Takes the undo steps of faults. A fault keeps its record until all of them have succeeded.

use std::time::Duration;

use anyhow::{Result, ensure};
use serde::{Deserialize, Serialize};

use super::undo::{UndoLog, UndoStep, lease, lock_host, receipts};
use super::{Counters, clock, disk, load, network, user_defined};
use crate::requests::daemons::Pidfile;
use crate::requests::host::{bell, paths, volatile};
use crate::requests::layers;
use crate::requests::{Effect, Exchange, Request};

/// Undoes a fault, and verifies that it is gone.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Heal {
    pub id: String,
    /// The fault is installed again later, as it is after a reboot.
    pub is_temporary: bool,
}

impl Request for Heal {
    type Reply = Counters;
    const NAME: &str = "heal";
    const EFFECT: Effect = Effect::Idempotent;
    const LIMIT: Duration = Duration::from_secs(120);

    fn apply(self, _: &Exchange) -> Result<Counters> {
        let log = UndoLog::of(&self.id)?;
        let _turn = log.take_turn()?;
        if self.is_temporary {
            return log.heal();
        } else if let Ok(counters) = serde_json::from_str(&paths::read(&log.receipt())?) {
            return Ok(counters);
        }
        let counters = log.heal()?;
        paths::append(&log.receipt(), &serde_json::to_string(&counters)?)?;
        Ok(counters)
    }
}

/// Undoes all faults of a harness, and ends its watchdog. Replies with their IDs.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct HealAll {
    /// `all` stands for every harness.
    pub tag: String,
}

impl Request for HealAll {
    type Reply = Vec<String>;
    const NAME: &str = "heal-all";
    const EFFECT: Effect = Effect::Idempotent;
    const LIMIT: Duration = Duration::from_secs(180);

    fn apply(self, _: &Exchange) -> Result<Vec<String>> {
        heal_all(&self.tag)
    }
}

pub(super) fn heal_all(tag: &str) -> Result<Vec<String>> {
    let is_meant = |other: &str| tag == "all" || tag == other;
    let stopped = if layers::is_started() && is_meant(paths::read(&layers::file("tag"))?.trim()) {
        lock_host().and_then(|_turn| layers::stop())
    } else {
        Ok(())
    };
    let heal_each = || -> Result<Vec<String>> {
        let own = UndoLog::all()?.into_iter().filter(|it| is_meant(it.tag()));
        let all: Vec<Result<String>> = own
            .map(|log| log.take_turn().and_then(|_turn| log.heal()).map(|_| log.id))
            .collect();
        all.into_iter().collect()
    };
    let tags_of = |kind: &str| -> Result<Vec<String>> {
        let files = paths::matching(&volatile(""), kind, "")?;
        Ok(files
            .iter()
            .map(|it| paths::name(it)[kind.len()..].to_owned())
            .filter(|it| is_meant(it))
            .collect())
    };
    let mut healed = stopped.and(heal_each())?;
    tags_of("lease.")?.iter().try_for_each(|it| end_lease(it))?;
    // A request of the lost harness may have begun a fault meanwhile. None can begin without a lease.
    healed.extend(heal_each()?);
    tags_of("receipts.")?
        .iter()
        .try_for_each(|it| paths::remove_tree(&receipts(it)))?;
    Ok(healed)
}

/// The socket on which a watchdog waits for heartbeats.
pub(super) fn watchdog_socket(tag: &str) -> std::path::PathBuf {
    volatile(&format!("watchdog.{tag}"))
}

pub(super) fn end_lease(tag: &str) -> Result<()> {
    paths::remove(&lease(tag))?;
    bell::ring(&watchdog_socket(tag));
    paths::remove(&watchdog_socket(tag))
}

impl UndoLog {
    fn heal(&self) -> Result<Counters> {
        let _turn = lock_host()?;
        if !self.exists() {
            return Ok(Counters {
                was_absent: true,
                ..Counters::default()
            });
        }
        let mut healing = Healing {
            log: self,
            counters: Counters::default(),
            is_unfired: false,
        };
        let errors = self
            .steps()?
            .into_iter()
            .filter_map(|step| step.and_then(|it| healing.take(it)).err());
        let errors: Vec<String> = errors.map(|it| format!("{it:#}")).collect();
        ensure!(errors.is_empty(), "{}", errors.join("\n"));
        let (mut counters, starts) = (
            healing.counters,
            paths::lines(&volatile("daemons/starts"))?.len() as u64,
        );
        // The injector reports the starts before its last failed call, which is more exact.
        counters.starts = counters.starts.or((starts > 0).then_some(starts));
        self.delete()?;
        Ok(counters)
    }
}

struct Healing<'a> {
    log: &'a UndoLog,
    counters: Counters,
    /// The fault is a trigger that has frozen nothing.
    is_unfired: bool,
}

impl Healing<'_> {
    fn take(&mut self, step: UndoStep) -> Result<()> {
        let (log, counters) = (self.log, &mut self.counters);
        match step {
            UndoStep::Chain(version) => network::INCOMING.remove(log, version, counters),
            UndoStep::Outgoing(version) => network::OUTGOING.remove(log, version, counters),
            UndoStep::Thaw(_) if self.is_unfired => Ok(()),
            UndoStep::Wake(daemon) | UndoStep::Resume(daemon) | UndoStep::Thaw(daemon) => {
                log.resume_unless_held(&daemon)
            }
            UndoStep::Start(daemon) | UndoStep::Down(daemon) => {
                match log.start_unless_held(&daemon) {
                    // A host forgets its daemons when it reboots. No later attempt could start this one.
                    Err(_) if Pidfile::command_in(&daemon.file("start"))?.is_empty() => {
                        counters.was_absent = true;
                    }
                    started => _ = started?,
                }
                Ok(())
            }
            UndoStep::End(helper) => load::end_helper(&helper),
            UndoStep::Queue(engine) => network::stop_engine(&engine, counters),
            UndoStep::Qdisc(device) => network::remove_netem(&device, counters),
            UndoStep::Remove(file) => paths::remove(&file),
            UndoStep::Remount(mount) => disk::remount_if_dead(&mount),
            UndoStep::Rule => self.remove_rule(),
            UndoStep::Command(id) => user_defined::heal(&id),
            UndoStep::Clock {
                uptime_ms,
                time_ms,
                services,
            } => clock::correct(time_ms - uptime_ms, &services),
        }
    }

    fn remove_rule(&mut self) -> Result<()> {
        let answer = match layers::ask(&["remove", &self.log.id]) {
            // An injector that has ended has no rules.
            Err(_) if layers::ask(&["check"]).is_err() => "absent".into(),
            answer => answer?,
        };
        for line in answer.lines() {
            match line.split_once(' ').unwrap_or((line, "")) {
                ("affected", count) => self.counters.affected = Some(count.parse()?),
                ("starts", count) => self.counters.starts = Some(count.parse()?),
                ("absent", _) => self.counters.was_absent = true,
                (word, _) => self.is_unfired = word == "unfired",
            }
        }
        Ok(())
    }
}
