//! How long a cluster may take no writes, and under which conditions that time counts.

use std::time::Duration;

use ordeal_playbook::{Availability, While};
use ordeal_store::verdict::{FaultRecord, Promiser, StallPromise};
use ordeal_system::System;

/// Without a promise, a stall of this length leaves the verdict unknown. Elections usually take a few seconds.
const LONG: Duration = Duration::from_secs(10);

#[derive(Debug, Clone, Copy)]
pub(super) struct Rule<'a> {
    pub(super) limit_ns: u64,
    pub(super) condition: Condition<'a>,
    /// None if nobody has promised it.
    pub(super) promiser: Option<Promiser>,
}

/// The time that counts against the system.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Condition<'a> {
    While(While),
    /// No fault is active, except those of these kinds.
    BetweenFaults {
        despite: &'a [String],
    },
}

impl Rule<'_> {
    pub(super) fn promise(&self) -> Option<StallPromise> {
        self.promiser.map(|by| StallPromise {
            by,
            within_ns: self.limit_ns,
        })
    }
}

/// The rules of a run. A playbook's promise with `while` replaces that of the system file. One without it says nothing about
/// the time under faults, so both apply.
pub(super) fn of_run<'a>(
    system: &System,
    promise: Option<&'a Availability>,
    faults: &[FaultRecord],
) -> Vec<Rule<'a>> {
    let mut rules = Vec::from_iter(promise.map(of_playbook));
    if promise.is_none_or(|promise| promise.during.is_none()) {
        rules.push(of_system(system, faults));
    }
    rules
}

fn of_playbook(promise: &Availability) -> Rule<'_> {
    let despite = &promise.despite;
    Rule {
        limit_ns: promise.within.0.as_nanos() as u64,
        condition: promise
            .during
            .map_or(Condition::BetweenFaults { despite }, Condition::While),
        promiser: Some(Promiser::Playbook),
    }
}

pub(super) fn of_system(system: &System, faults: &[FaultRecord]) -> Rule<'static> {
    let promises = &system.definition.promises;
    let state = match promises.fails_over {
        Some(false) => While::All,
        _ => While::Majority,
    };

    // A system promises nothing about a run with a fault that it need not survive.
    let is_void = faults
        .iter()
        .any(|fault| fault.may_have_acted() && promises.exception(&fault.kind).is_some());
    let is_promised = promises.available_within.is_some() && !is_void;

    Rule {
        limit_ns: promises.available_within.map_or(LONG, |it| it.0).as_nanos() as u64,
        condition: Condition::While(state),
        promiser: is_promised.then_some(Promiser::System),
    }
}
