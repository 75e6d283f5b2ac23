//! The faults with which a stored run is repeated: one entry for each turn that struck, or may have.

use std::time::Duration;

use ordeal_nemesis::{Fault, Target};
use ordeal_playbook::{Cast, FAULTS_MAX, FaultEntry, Faults, Playbook, When};
use ordeal_store::verdict::FaultRecord;
use ordeal_system::GroupRef;
use ordeal_yaml::units::Span;

/// The time that the last turn of a nemesis program gets to begin, if it has no duration.
const AFTER_PROGRAM: Duration = Duration::from_secs(1);

/// Replaces the faults of a run's playbook by its turns. The `entry` of each record then refers to the new
/// list, and is None if its turn is not repeated.
pub(super) fn pin(playbook: &mut Playbook, records: &mut [FaultRecord]) {
    let mut turns = Vec::new();
    for record in records {
        let planned = record.entry.take().and_then(|it| playbook.faults.get(it));
        recall_due_time(planned, record);
        if let Some(mut entry) = repetition(planned, record) {
            // A key may have moved to another group by then.
            let named = planned.and_then(|it| it.when.group.clone());
            entry.when.group = named.or(record.group.clone().map(GroupRef::Named));
            turns.push((entry, record));
        }
    }
    turns.sort_by_key(|(entry, _)| entry.when.from.is_some());
    // A program ends the time for faults when it is done.
    if playbook.nemesis.take().is_some() {
        let settled = turns.iter().filter_map(|it| it.1.settled.as_ref());
        let end_ns = settled.map(|it| it.at_ns + it.lasts_ns).max();
        let end = Duration::from_millis(end_ns.unwrap_or(0) / 1_000_000) + AFTER_PROGRAM;
        playbook.time.during = Span(end.min(playbook.time.during.0));
    }
    let planned = playbook.time.during.0;
    (playbook.faults, playbook.faults_at_once) = (Faults::default(), FAULTS_MAX);
    for (entry, record) in turns {
        // On a slow host, the run may have extended the time for faults.
        if let (None, Some(settled)) = (entry.when.from, &record.settled)
            && Duration::from_nanos(settled.at_ns) >= planned
        {
            let end = Duration::from_nanos(settled.at_ns + settled.lasts_ns.max(1));
            playbook.time.during = Span(end.max(playbook.time.during.0));
        }
        record.entry = Some(playbook.faults.len());
        playbook.faults.push(entry);
    }
    // An entry may have waited for one that was then skipped.
    playbook.faults.keep(|_| true);
    let kinds: Vec<&str> = playbook.faults.iter().map(|it| it.fault.kind()).collect();
    let expected = &mut playbook.expect.faults;
    expected.retain(|kind, _| kinds.contains(&kind.as_str()));
}

/// Earlier releases did not record when a turn began to wait for its event. Its entry tells, if it has `at`.
fn recall_due_time(planned: Option<&FaultEntry>, record: &mut FaultRecord) {
    if let (Some(FaultEntry { when, fault, .. }), Some(settled)) = (planned, &mut record.settled)
        && when.from.is_none()
        && when.event().is_some()
        && !matches!(fault, Fault::Manual(_))
    {
        let times = when.at.iter().map(|it| it.0.as_nanos() as u64);
        let planned = times.filter(|it| *it <= settled.at_ns).max();
        settled.due_ns = planned.or(settled.due_ns);
    }
}

/// The entry that repeats a turn without any random choice. It keeps its cue and its event, because no time would
/// hit the same moment. Any other turn gets its recorded time.
fn repetition(planned: Option<&FaultEntry>, record: &FaultRecord) -> Option<FaultEntry> {
    // Rounding down never makes two turns overlap.
    let span = |nanos: u64| Span(Duration::from_millis(nanos / 1_000_000));
    let timed = record.settled.as_ref().map(|it| FaultEntry {
        fault: it.fault.clone(),
        when: When::once(span(it.due_ns.unwrap_or(it.at_ns)), span(it.lasts_ns)),
        is_of_group: false,
    });
    let has_waited = record
        .settled
        .as_ref()
        .is_some_and(|it| it.due_ns.is_some());
    let Some(mut entry) = planned
        .filter(|it| it.when.from.is_some() || has_waited)
        .cloned()
    else {
        return timed;
    };
    if let Some((timed, settled)) = timed.zip(record.settled.as_ref()) {
        if !entry.fault.targets_there() && !Cast::is_needed_by(&entry) {
            entry.fault = timed.fault;
        }
        if has_waited {
            entry.when = When {
                after: entry.when.after,
                watch: entry.when.watch,
                ..timed.when
            };
        } else if entry.when.until.is_none() {
            entry.when.lasts = entry.when.lasts.and(timed.when.lasts);
        }
        entry.when.watch = settled
            .watched
            .clone()
            .map(Target::Names)
            .or(entry.when.watch);
    }
    entry.when.times = None;
    record.has_struck().then_some(entry)
}

#[cfg(test)]
mod tests {
    use ordeal_store::verdict::Settled;
    use ordeal_store::verdict::TurnOutcome::{self, Effective, Skipped, Uncertain};
    use serde_json::{Value, json};

    use super::*;

    /// The repetition of a turn that struck n2 after 3 s, for 1 s.
    fn repeated(planned: Value, outcome: TurnOutcome) -> Value {
        let planned: FaultEntry = serde_json::from_value(planned).unwrap();
        let mut record = FaultRecord::example("kill: n2", &["n2"], 4..5, outcome);
        let struck = record.planned.clone().filter(|_| outcome != Skipped);
        record.settled = struck.map(|fault| Settled {
            fault,
            at_ns: 3_000_000_000,
            lasts_ns: 1_000_000_000,
            due_ns: (planned.when.every.is_some() && planned.when.event().is_some())
                .then_some(2_500_000_000),
            watched: planned.when.watch.as_ref().map(|_| vec!["n2".into()]),
        });
        recall_due_time(Some(&planned), &mut record);
        json!(repetition(Some(&planned), &record))
    }

    #[test]
    fn a_turn_that_may_have_struck_is_repeated_on_the_same_nodes() {
        let timed = json!({"kill": "one", "every": "5s"});
        let cued = json!({"kill": "one", "from": "recovery", "for": "2s ± 1s"});
        for outcome in [Effective, Uncertain] {
            assert_eq!(
                repeated(timed.clone(), outcome),
                json!({"kill": ["n2"], "at": ["3s"], "for": "1s"})
            );
            assert_eq!(
                repeated(cued.clone(), outcome),
                json!({"kill": ["n2"], "from": "recovery", "for": "1s"})
            );
        }
        assert!(repeated(timed, Skipped).is_null() && repeated(cued, Skipped).is_null());
    }

    #[test]
    fn a_turn_of_the_timetable_waits_for_its_event_again() {
        for (key, times, due) in [
            ("every", json!("1s"), "2s500ms"),
            ("at", json!(["1s", "2s", "4s"]), "2s"),
        ] {
            let planned =
                json!({"kill": "there", key: times, "after": {"log": "x"}, "watch": "one"});
            assert_eq!(
                repeated(planned, Effective),
                json!({"kill": "there", "at": [due], "for": "1s", "after": {"log": "x"}, "watch": ["n2"]})
            );
        }
    }

    #[test]
    fn a_turn_with_a_cue_waits_for_its_event_on_the_same_nodes() {
        let planned =
            json!({"kill": "there", "from": "recovery", "after": {"log": "x"}, "watch": "one"});
        let mut expected = planned.clone();
        expected["watch"] = json!(["n2"]);
        assert_eq!(repeated(planned, Effective), expected);
    }
}
