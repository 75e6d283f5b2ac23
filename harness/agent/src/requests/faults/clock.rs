//! Shifts the daemon's virtual clock, or else the host's real one.

use anyhow::{Context, Result, bail, ensure};
use rustix::thread::CapabilitySet;

use super::Remarks;
use super::undo::{UndoLog, UndoStep, lock_host};
use crate::requests::host::{self, tools};
use crate::requests::{layers, unsupported};
use crate::{ClockRule, Rule};

const LIST_TIME_SERVICES: &str = "systemctl list-units --plain --no-legend --state=active chrony.service chronyd.service \
     chronyd-restricted.service systemd-timesyncd.service ntpsec.service ntp.service ntpd.service openntpd.service";

fn now_ms() -> i64 {
    host::unix_time().as_millis() as i64
}

fn set(time_ms: i64) -> Result<()> {
    ordeal_sys::set_wall_clock(time_ms).context("cannot set the clock")?;
    ensure!(
        now_ms().abs_diff(time_ms) < 2000,
        "the clock did not change"
    );
    Ok(())
}

pub(super) fn require() -> Result<()> {
    let has_own_clock = host::is_capable(CapabilitySet::SYS_TIME) && host::is_first_pid_namespace();
    if !has_own_clock && !layers::has_virtual_clock()? {
        bail!(unsupported(
            "this node shares the clock of its host; only a run with clock faults gives it a virtual one"
        ));
    }
    Ok(())
}

pub(super) fn shift(log: &UndoLog, rule: ClockRule) -> Result<Remarks> {
    let turn = lock_host()?;
    // A second jump of the real clock would record the wrong time as the one to restore.
    log.require_sole("clock", |it| matches!(it, UndoStep::Clock { .. }))?;
    require()?;
    let is_only_jump = rule.strobe.is_none() && rule.rate.is_none();
    if layers::has_virtual_clock()? {
        drop(turn);
        log.inject(&Rule::Clock(rule), None)?;
        if is_only_jump {
            let (before, seen) = (now_ms(), layers::virtual_time_ms()? - rule.jump_ms);
            ensure!(
                (before - 1..=now_ms() + 1).contains(&seen),
                "the clock did not change"
            );
        }
        return Ok(Remarks::default());
    } else if !is_only_jump {
        bail!(unsupported(
            "strobe and rate only work in a run whose playbook has them"
        ));
    }
    let listed = tools::run(&LIST_TIME_SERVICES.split(' ').collect::<Vec<_>>()).unwrap_or_default();
    let services: Vec<String> = listed
        .lines()
        .filter_map(|it| Some(it.split_whitespace().next()?.to_owned()))
        .collect();
    log.add(&UndoStep::Clock {
        uptime_ms: host::uptime().as_millis() as i64,
        time_ms: now_ms(),
        services: services.clone(),
    })?;
    // They are not disabled, so that a reboot starts them again.
    control_services("stop", &services)?;
    set(now_ms() + rule.jump_ms)?;
    Ok(Remarks::note(
        "the host's real clock was set, for all its programs".into(),
    ))
}

pub(super) fn correct(boot_time_ms: i64, services: &[String]) -> Result<()> {
    set(boot_time_ms + host::uptime().as_millis() as i64)?;
    control_services("start", services)
}

fn control_services(verb: &str, services: &[String]) -> Result<()> {
    if !services.is_empty() {
        tools::run(&tools::words(&["systemctl", verb], services))
            .with_context(|| format!("cannot {verb} the time services: {}", services.join(" ")))?;
    }
    Ok(())
}
