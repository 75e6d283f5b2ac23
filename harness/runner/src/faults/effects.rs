//! Records what a fault has done to the system: what it touched, and whether the leadership moved.

use std::collections::BTreeSet;

use ordeal_nemesis::{Healed, Installed, NemesisError};
use ordeal_store::verdict::{FaultRecord, Leadership, TurnOutcome};
use ordeal_system::{Group, Layout};
use serde_json::{Value, json};

use super::chain;
use crate::recorder::Recorder;

/// Adds a line about a fault to the history, and returns its time. Before the history, that is 0.
fn note(recorder: Option<&Recorder>, verb: &str, record: &FaultRecord, value: &Value) -> u64 {
    recorder.map_or(0, |it| {
        it.nemesis(&format!("{verb}-{}", record.kind), value)
    })
}

pub(super) fn record_skipped(record: &mut FaultRecord, reason: &str, recorder: Option<&Recorder>) {
    record.action = format!("skipped: {reason}");
    record.set_outcome(TurnOutcome::Skipped);
    note(recorder, "failed", record, &json!(record.action));
}

/// Records how far a fault came whose installation has failed. Returns the error of the harness: bad timing,
/// such as a pause of a node that is down, only lowers the coverage.
pub(super) fn record_failure(
    record: &mut FaultRecord,
    error: &NemesisError,
    recorder: Option<&Recorder>,
) -> Option<String> {
    record.action = match error.attempt() {
        Some(attempt) => chain(&format!("outcome unknown ({})", attempt.description), error),
        None => chain("not installed", error),
    };
    record.end_ns = Some(note(recorder, "failed", record, &json!(record.action)));
    record.set_outcome(TurnOutcome::Uncertain);
    match error {
        NemesisError::Indefinite {
            attempt: Some(attempt),
            ..
        } => record.targets.clone_from(&attempt.targets),
        NemesisError::Stuck { .. } => record.end_ns = None,
        _ if error.is_only_bad_timing() => record.set_outcome(TurnOutcome::Skipped),
        _ => {}
    }
    (!error.is_only_bad_timing()).then(|| chain(&format!("cannot install {}", record.kind), error))
}

/// Records an installed fault. `survivors` are the nodes whose server went on, although it stopped their daemon.
pub(super) fn record_start(
    record: &mut FaultRecord,
    installed: &Installed,
    survivors: &[String],
    recorder: Option<&Recorder>,
) {
    record.set_installed(installed);
    record.survivors = survivors.to_vec();
    if !survivors.is_empty() {
        record.set_outcome(TurnOutcome::Missed);
    }
    let value = json!({
        "id": record.id, "targets": installed.targets, "grudge": installed.grudge,
        "description": record.description(), "began_ns": record.start_ns,
    });
    note(recorder, "start", record, &value);
}

/// Records the attempt to heal a fault. Returns the error of the harness.
pub(super) fn record_end(
    record: &mut FaultRecord,
    healed: Result<Healed, NemesisError>,
    recorder: Option<&Recorder>,
) -> Option<String> {
    let healed = match healed {
        Ok(healed) => healed,
        Err(error) => return Some(chain(&format!("cannot heal {}", record.kind), &error)),
    };
    record.healed = true;
    record.last_starts.clone_from(&healed.last_starts);
    record_counters(record, &healed);
    let value = json!({
        "id": record.id, "targets": record.targets,
        "dropped_packets": healed.dropped_packets, "installed": record.is_effective(),
    });
    record.end_ns = Some(note(recorder, "stop", record, &value));
    None
}

/// Records the counters of a healed fault. One that affected nothing has tested nothing.
fn record_counters(record: &mut FaultRecord, healed: &Healed) {
    let Some(affected) = healed.affected else {
        return;
    };
    record.unrelated_packets = Some(healed.unrelated_packets).filter(|it| affected == 0 && *it > 0);
    record.affected = Some(affected);
    match (affected, healed.unrelated_packets) {
        (0, 0) => record.set_outcome(TurnOutcome::Idle),
        // The system may depend on the other programs.
        (0, _) => record.set_outcome(TurnOutcome::Uncertain),
        _ => {}
    }
}

/// Leaves the turns without an effect out of a replay, where each would be an entry that misses its goal.
/// They stay if no turn of their entry had an effect, so that the replay has the same verdict.
pub(super) fn unsettle_idle_turns(records: &mut [FaultRecord]) {
    let installed = records.iter().filter(|record| record.is_effective());
    let effective: Vec<_> = installed.map(|record| record.entry).collect();
    for record in records {
        if record.affected == Some(0) && effective.contains(&record.entry) {
            record.settled = None;
        }
    }
}

/// Records the leaders at the end of a fault on the leader `before`.
pub(super) fn record_leadership(record: &mut FaultRecord, before: String, after: Vec<String>) {
    record.leadership = Some(Leadership {
        moved: !after.is_empty() && !after.contains(&before),
        before,
        after,
        contested_ns: None,
    });
}

/// The nodes are polled at least this often.
const POLL_NS: u64 = 1_000_000_000;

/// A former leader needs a moment to notice that it has been replaced, and Ordeal to ask it.
const CONTEST_NS_MIN: u64 = 2_000_000_000;

/// A new claim to lead a group, by a node that a fault has separated from its leader.
struct Succession<'a> {
    group: &'a str,
    old: &'a String,
    new: &'a String,
}

/// Records the failovers under all faults that have stopped a leader or cut it off, whether or not they were aimed at it. A
/// successor counts even if the former leader still claims to lead.
pub(crate) fn record_failovers(records: &mut [FaultRecord], layouts: &[(u64, Layout)]) {
    let at = |time_ns: u64| layouts.iter().rfind(|it| it.0 <= time_ns).map(|it| &it.1);
    for record in records.iter_mut().filter(|record| record.is_effective()) {
        let end_ns = record.end_ns.unwrap_or(u64::MAX);
        let Some(before) = at(record.start_ns) else {
            continue;
        };

        // A fault on a leader has asked for its successor at its end. For others, the next poll shows it.
        let is_aimed = record.leadership.is_some();
        let seen_ns = if is_aimed {
            end_ns
        } else {
            end_ns.saturating_add(POLL_NS)
        };
        let after = at(seen_ns).unwrap_or(before);
        let Some(succession) = succession(record, before, after) else {
            continue;
        };

        // The claim of a node that is down or paused is only its last answer.
        let keeps_running = FaultRecord::outage_of(&record.kind).is_none();
        let contested_ns = Some(contested_ns(&succession, record.start_ns, layouts))
            .filter(|ns| keeps_running && *ns >= CONTEST_NS_MIN);
        match &mut record.leadership {
            Some(known) if known.moved || known.before != *succession.old => {
                known.contested_ns = contested_ns.filter(|_| known.before == *succession.old);
            }
            leadership => {
                let leaders = after.groups.iter().filter_map(|group| {
                    if group.name == succession.group {
                        Some(succession.new)
                    } else {
                        group.leader.as_ref()
                    }
                });
                let mut seen = BTreeSet::new();
                *leadership = Some(Leadership {
                    before: succession.old.clone(),
                    after: leaders.filter(|it| seen.insert(*it)).cloned().collect(),
                    moved: true,
                    contested_ns,
                });
            }
        }
    }
}

fn succession<'a>(
    record: &FaultRecord,
    before: &'a Layout,
    after: &'a Layout,
) -> Option<Succession<'a>> {
    let drops = |node: &String, other: &String| {
        record.grudge.get(node).is_some_and(|it| it.contains(other))
    };
    let separates = |old: &String, new: &String| {
        drops(old, new)
            || drops(new, old)
            || (record.targets.contains(old) && !record.targets.contains(new))
    };

    before.groups.iter().find_map(|group: &Group| {
        let old = group.leader.as_ref()?;
        let mut claimants = after.named(&group.name)?.claimants();
        let new = claimants.find(|new| separates(old, new) && !group.rivals.contains(new))?;
        Some(Succession {
            group: &group.name,
            old,
            new,
        })
    })
}

/// The length of the first time since `since_ns` in which both nodes claimed to lead. One that never ends counts until the last
/// report.
fn contested_ns(succession: &Succession<'_>, since_ns: u64, layouts: &[(u64, Layout)]) -> u64 {
    let is_contested = |layout: &Layout| {
        let claims = |node| {
            layout
                .named(succession.group)
                .is_some_and(|it| it.claimants().any(|it| it == node))
        };
        claims(succession.old) && claims(succession.new)
    };

    let mut later = layouts
        .iter()
        .skip_while(|(time_ns, layout)| *time_ns < since_ns || !is_contested(layout));
    let Some((from_ns, _)) = later.next() else {
        return 0;
    };
    let end = later
        .find(|(_, layout)| !is_contested(layout))
        .or(layouts.last());
    end.map_or(0, |(until_ns, _)| until_ns - from_ns)
}

#[cfg(test)]
mod tests {
    use ordeal_store::verdict::Settled;

    use super::*;

    #[test]
    fn a_fault_has_deposed_a_leader_only_if_it_has_spared_the_successor() {
        let led_by = |leader: &str| {
            let mut layout = Layout::default();
            layout.groups.push(Group::default());
            layout.groups[0].leader = Some(leader.into());
            layout
        };
        let layouts = [(0, led_by("n1")), (2_500_000_000, led_by("n2"))];
        let targets: [&[&str]; 3] = [&["n1"], &["n3"], &["n1", "n2", "n3"]];
        let mut records =
            targets.map(|it| FaultRecord::example("kill: one", it, 2..3, TurnOutcome::Effective));
        record_failovers(&mut records, &layouts);
        assert_eq!(
            records.map(|it| it.leadership.is_some()),
            [true, false, false]
        );
    }

    #[test]
    fn a_second_claim_is_a_failover_whichever_node_most_others_name() {
        let claimed_by = |leader: &str, rivals: &[&str]| {
            let mut layout = Layout::default();
            layout.groups.push(Group::default());
            layout.groups[0].leader = Some(leader.into());
            layout.groups[0].rivals = rivals.iter().map(ToString::to_string).collect();
            layout
        };
        for (leader, rival) in [("n3", "n2"), ("n2", "n3")] {
            let layouts = [
                (0, claimed_by("n3", &[])),
                (3_000_000_000, claimed_by(leader, &[rival])),
                (7_500_000_000, claimed_by("n2", &[])),
            ];
            let mut records = [FaultRecord::example(
                "partition: leader",
                &["n3"],
                2..7,
                TurnOutcome::Effective,
            )];
            record_leadership(&mut records[0], "n3".into(), vec![leader.into()]);

            record_failovers(&mut records, &layouts);

            assert_eq!(
                records[0].leadership.as_ref().unwrap().to_string(),
                "the leadership moved from n3 to n2, but n3 also claimed to lead for 4.5 s"
            );
        }
    }

    #[test]
    fn a_replay_only_repeats_an_idle_turn_if_its_entry_had_no_other() {
        let turn = |entry, affected| {
            let mut record =
                FaultRecord::example("partition: link", &[], 0..1, TurnOutcome::Effective);
            record.entry = Some(entry);
            record.settled = record.planned.clone().map(|fault| Settled {
                fault,
                at_ns: 0,
                lasts_ns: 1,
                due_ns: None,
                watched: None,
            });
            let healed = Healed {
                affected: Some(affected),
                ..Healed::default()
            };
            record_counters(&mut record, &healed);
            record
        };
        let mut records = [turn(0, 0), turn(0, 7), turn(1, 0)];
        unsettle_idle_turns(&mut records);
        let replayed = records.map(|record| record.settled.is_some());
        assert_eq!(replayed, [false, true, true]);
    }
}
