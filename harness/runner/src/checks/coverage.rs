//! Coverage: compares what the playbook expects with what happened.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use ordeal_control::names;
use ordeal_nemesis::Fault;
use ordeal_playbook::{Expect, Loaded};
use ordeal_store::verdict::{Coverage, FaultRecord, GoalKind, Outage, Outcomes, TurnOutcome};
use ordeal_yaml::source::Step;
use ordeal_yaml::units::Span;
use serde_json::json;

use crate::plan::Plan;
use crate::tally::{Counts, Period, Tally};

/// The outcome of every goal. Some goals need not be in the playbook: every kind of operation must
/// succeed once, and every entry under `faults` must be installed once.
pub(crate) fn measure(plan: &Plan, counts: &Counts, faults: &[FaultRecord]) -> Vec<Coverage> {
    let loaded = &plan.loaded;
    let expect = &loaded.playbook.expect;
    let line = |keys: &[&str]| {
        let path = ["expect"].into_iter().chain(keys.iter().copied());
        line_of(loaded, &path.map(Step::from).collect::<Vec<_>>())
    };
    let total = counts.total();
    let name = "operations that succeeded".into();
    let mut all = Vec::new();
    if !loaded.playbook.workloads.is_empty() {
        all.push(Coverage::at_least(GoalKind::Successes, name, 1, total.ok));
    }
    for (name, period, goals) in goals_of_periods(expect) {
        for (f, wanted) in goals {
            let line = line(&["ok", name, f]);
            let what = format!("ok {f} {name} the faults");
            let got = counts.ok(period, f);
            all.push(Coverage::at_least(GoalKind::Successes, what, *wanted, got).at_line(line));
        }
    }
    for (kind, wanted) in &expect.faults {
        let installed = faults
            .iter()
            .filter(|it| it.is_effective() && it.kind == *kind);
        let line = line(&["faults", kind]);
        let (name, got) = (format!("{kind} installed"), installed.count() as u64);
        all.push(Coverage::at_least(GoalKind::FaultCount, name, *wanted, got).at_line(line));
    }
    if let Some(wanted) = expect.failovers {
        let leaderships = faults.iter().filter_map(|it| it.leadership.as_ref());
        let got = leaderships.filter(|it| it.moved).count() as u64;
        let name = "faults that moved the leadership".to_owned();
        let goal = Coverage::at_least(GoalKind::Failovers, name, wanted, got);
        all.push(goal.at_line(line(&["failovers"])));
    }
    if total.ok > 0 {
        all.extend(never_succeeded(loaded, counts));
        all.extend(nothing_to_lose(counts, faults));
        all.extend(contention(loaded, counts, line(&["contention"])));
    }
    // Such a response may hide corrupted data.
    if counts.unreadable > 0 {
        all.push(Coverage::new(
            GoalKind::ReadableValues,
            "successful responses with an unreadable value".into(),
            (json!("none"), json!(counts.unreadable)),
            false,
        ));
    }
    all.extend(never_installed(plan, faults));
    all.extend(missed_servers(faults));
    if let Some(wanted) = expect.recovery {
        let line = line(&["recovery"]);
        let got = counts.recovery();
        all.push(within("recovery on every node", wanted, got, line));
    }
    if let Some(wanted) = expect.outage {
        let line = line(&["outage"]);
        let got = Some(counts.longest_without_service());
        all.push(within("longest time without success", wanted, got, line));
    }
    if let Some(wanted) = expect.clock_uncertainty
        && let Some(&got) = counts.clock_uncertainty_ns.iter().max()
    {
        let got = Duration::from_nanos(got);
        let name = "clock uncertainty (round trip to client hosts)";
        let line = line(&["clock_uncertainty"]);
        all.push(Coverage {
            got: json!(format!("{got:.1?}")),
            ..within(name, wanted, Some(got), line)
        });
    }
    if let Some(wanted) = expect.client_restarts {
        all.push(
            Coverage::new(
                GoalKind::Limit,
                "client restarts".into(),
                (
                    json!(format!("at most {wanted}")),
                    json!(counts.client_ends),
                ),
                counts.client_ends <= wanted,
            )
            .at_line(line(&["client_restarts"])),
        );
    }
    for (word, share) in &expect.errors {
        all.push(share_of_errors(counts, word, *share).at_line(line(&["errors", word])));
    }
    all
}

fn share_of_errors(counts: &Counts, word: &str, share: ordeal_yaml::units::Share) -> Coverage {
    let total = counts.total();
    let count = match word {
        "fail" => total.fail,
        "info" => total.info,
        _ => counts.errors.get(word).copied().unwrap_or(0),
    };
    let got = count as f64 / total.total().max(1) as f64;
    Coverage::new(
        GoalKind::Limit,
        format!("share of `{word}`"),
        (
            json!(format!("at most {share}")),
            json!(format!("{:.2}%", got * 100.0)),
        ),
        got <= share.0,
    )
}

fn goals_of_periods(expect: &Expect) -> [(&'static str, Period, &BTreeMap<String, u64>); 3] {
    [
        ("before", Period::Before, &expect.ok.before),
        ("during", Period::During, &expect.ok.during),
        ("after", Period::After, &expect.ok.after),
    ]
}

/// The counts so far of the operations that have yet to reach their goal for a period.
pub(crate) fn short_of_goals(expect: &Expect, period: Period, tally: &Tally) -> Vec<u64> {
    let periods = goals_of_periods(expect).into_iter();
    let goals = periods.filter(|it| it.1 == period).flat_map(|it| it.2);
    let counted = goals.map(|(f, wanted)| (tally.read(|counts| counts.ok(period, f)), *wanted));
    counted
        .filter(|(got, wanted)| got < wanted)
        .map(|(got, _)| got)
        .collect()
}

/// An unmet goal if no fault met an acknowledged write. A fault that ends the daemon has its effect at
/// its start, and any other until its end.
fn nothing_to_lose(counts: &Counts, faults: &[FaultRecord]) -> Option<Coverage> {
    let effective = faults
        .iter()
        .filter(|it| it.is_effective() && it.entry.is_some());
    let last_effect = |it: &FaultRecord| {
        if FaultRecord::outage_of(&it.kind) == Some(Outage::Down) {
            it.start_ns
        } else {
            it.end_ns.unwrap_or(u64::MAX)
        }
    };
    let last_ns = effective.map(last_effect).max()?;
    let has_tried = counts.workload_writes.values().any(|it| it.total() > 0);
    let is_late = counts
        .first_write_ns
        .is_none_or(|first_ns| first_ns > last_ns);
    let name = "ok writes before the last fault".to_owned();
    (has_tried && is_late).then(|| Coverage::at_least(GoalKind::WriteBeforeFault, name, 1, 0))
}

/// An unmet goal if a server went on although its daemon was killed or paused.
fn missed_servers(faults: &[FaultRecord]) -> Option<Coverage> {
    let missed = faults
        .iter()
        .filter(|it| it.outcome() == TurnOutcome::Missed);
    let kinds: BTreeSet<&String> = missed.map(|it| &it.kind).collect();
    (!kinds.is_empty()).then(|| {
        Coverage::new(
            GoalKind::ServerHit,
            "faults that hit only a launcher, while the server went on (`daemon.argv` must run \
               the server itself)"
                .into(),
            (json!("none"), json!(names::join(kinds, ", "))),
            false,
        )
    })
}

/// Goals for the functions and final reads that were tried, but never succeeded. A system that
/// refuses all writes, or never recovers, has a consistent history that proves nothing.
fn never_succeeded(loaded: &Loaded, counts: &Counts) -> Vec<Coverage> {
    let mut goals = Vec::new();
    for (at, load) in loaded.playbook.workloads.iter().enumerate() {
        let kind = workload_name(loaded, at);
        let line = line_of(loaded, &["workloads".into(), at.into()]);
        let mut require = |what: &str, outcomes: Outcomes| {
            if outcomes.ok == 0 && outcomes.total() > 0 {
                let name = format!("ok {what} of the workload {kind}");
                goals.push(Coverage {
                    operation: Some(what.to_owned()),
                    ..Coverage::at_least(GoalKind::Operation, name, 1, 0).at_line(line)
                });
            }
        };
        for f in load.kind.must_succeed() {
            require(
                f,
                counts.sum(|_, workload, name| workload == at && name == f),
            );
        }
        if load.kind.has_transactions() {
            require(
                "writes",
                counts.workload_writes.get(&at).copied().unwrap_or_default(),
            );
        }
        // A `dequeue` may fail because the queue is empty. The model notices a queue that was not drained.
        let (tried, read) = counts.readback.keys_read(at);
        if !load.kind.drains() && read < tried {
            let name = format!("keys with ok final reads of the workload {kind}");
            goals.push(Coverage::at_least(GoalKind::FinalReads, name, tried, read).at_line(line));
        }
        let unread = counts.readback.nodes_unread(at);
        if !load.kind.drains() && !unread.is_empty() {
            goals.push(
                Coverage::new(
                    GoalKind::FinalReads,
                    format!("nodes that failed final reads of the workload {kind}"),
                    (json!("none"), json!(unread.join(", "))),
                    false,
                )
                .at_line(line),
            );
        }
    }
    goals
}

/// A goal for each workload of transactions. `line` is that of the playbook's own goal.
pub(crate) fn contention(loaded: &Loaded, counts: &Counts, line: Option<usize>) -> Vec<Coverage> {
    let playbook = &loaded.playbook;
    let mut goals = Vec::new();
    for (&at, contention) in &counts.contention {
        let (count, share) = (contention.contended, contention.share());
        let (wanted, met) = match playbook.expect.contention {
            Some(wanted) => (json!(format!("at least {wanted}")), share >= wanted.0),
            None if playbook.workloads[at].clients.on(playbook.nodes) > 1 => (json!(1), count > 0),
            None => continue,
        };
        let kind = workload_name(loaded, at);
        goals.push(
            Coverage::new(
                GoalKind::Contention,
                format!("contended transactions of the workload {kind}"),
                (wanted, json!(format!("{count} ({:.1}%)", share * 100.0))),
                met,
            )
            .at_line(line),
        );
    }
    goals
}

fn workload_name(loaded: &Loaded, at: usize) -> String {
    let kinds = loaded.playbook.workloads.iter().map(|it| it.kind.name());
    entry_name(&kinds.collect::<Vec<_>>(), at)
}

/// Goals for the playbook's fault entries that had no effective turn, each with the reason.
fn never_installed(plan: &Plan, faults: &[FaultRecord]) -> Vec<Coverage> {
    let (loaded, mut goals) = (&plan.loaded, Vec::new());
    let kinds: Vec<&str> = loaded
        .playbook
        .faults
        .iter()
        .map(|it| it.fault.kind())
        .collect();
    for (at, entry) in loaded.playbook.faults.iter().enumerate() {
        let turns: Vec<&FaultRecord> = faults.iter().filter(|it| it.entry == Some(at)).collect();
        if turns.iter().any(|it| it.is_effective()) {
            continue;
        }
        // The playbook does not list the faults of a group, so a number would not help.
        let name = if entry.is_of_group {
            json!(entry.fault).to_string()
        } else {
            entry_name(&kinds, at)
        };
        let (when, during) = (&entry.when, loaded.playbook.time.during);
        let why = if turns.iter().any(|it| it.affected == Some(0)) {
            let unit = Fault::properties_of(entry.fault.kind()).affected_unit;
            format!(" (it touched none of the system's {unit})")
        } else if turns
            .iter()
            .any(|it| it.outcome() == TurnOutcome::Uncertain)
        {
            " (it ended in an error, so its outcome is unknown)".into()
        } else if let Some(turn) = turns.iter().find(|it| !it.action.is_empty()) {
            let why = turn.action.lines().next().unwrap_or_default();
            format!(" ({why})")
        } else if !turns.is_empty() || plan.faults.iter().any(|it| it.entry == at) {
            String::new()
        } else if loaded.playbook.nemesis.is_some() {
            " (the program never asked for it)".into()
        } else if when.chance.is_some() {
            " (it got no turn, by its `chance`)".into()
        } else if when.at.iter().any(|at| at.0 < during.0) {
            " (another fault has its time; see `faults_at_once`)".into()
        } else {
            " (it got no turn within `time.during`)".into()
        };
        let line = line_of(loaded, &["faults".into(), at.into()]);
        let name = format!("{name} installed at least once{why}");
        goals.push(Coverage::at_least(GoalKind::FaultEntry, name, 1, 0).at_line(line));
    }
    goals
}

/// The kind of an entry in a list, with its number if the kind is ambiguous: `kill (entry 2)`.
fn entry_name(kinds: &[&str], at: usize) -> String {
    match kinds.iter().filter(|kind| **kind == kinds[at]).count() {
        1 => kinds[at].to_owned(),
        _ => format!("{} (entry {})", kinds[at], at + 1),
    }
}

fn line_of(loaded: &Loaded, path: &[Step]) -> Option<usize> {
    Some(loaded.source.place(path)?.line)
}

fn within(name: &str, wanted: Span, got: Option<Duration>, line: Option<usize>) -> Coverage {
    let millis = |span: Duration| Span(Duration::from_millis(span.as_millis() as u64)).to_string();
    Coverage::new(
        GoalKind::Limit,
        name.into(),
        (
            json!(format!("within {wanted}")),
            json!(got.map_or_else(|| "never".into(), millis)),
        ),
        got.is_some_and(|got| got <= wanted.0),
    )
    .at_line(line)
}

#[cfg(test)]
mod tests {
    use ordeal_store::verdict::TurnOutcome::{Effective, Skipped};
    use ordeal_yaml::source::Source;

    use super::*;

    /// The names of the unmet goals of a playbook with these faults and ten seconds for them.
    fn unmet(faults: &str, records: &[FaultRecord]) -> Vec<String> {
        let text = format!(
            "name: x\nsystem: {{use: raft-node}}\nworkloads: [{{kind: register}}]\n\
             time: {{during: 10s}}\nfaults: {faults}\n"
        );
        let file = "x.yaml".into();
        let loaded = ordeal_playbook::parse(Source { file, text }).unwrap();
        let goals = never_installed(&Plan::of(loaded, 1).unwrap(), records);
        goals.into_iter().map(|goal| goal.name).collect()
    }

    fn turn(entry: usize, fault: &str, outcome: TurnOutcome) -> FaultRecord {
        let mut turn = FaultRecord::example(fault, &["n1"], 2..4, outcome);
        turn.entry = Some(entry);
        turn
    }

    #[test]
    fn goals_distinguish_entries_of_one_kind() {
        let mut turns = [turn(0, "kill: n1", Effective), turn(1, "kill: n2", Skipped)];
        turns[1].action = "skipped: n2 is down".into();
        let goals = unmet("[{kill: n1, at: [1s]}, {kill: n2, at: [9s]}]", &turns);
        assert_eq!(
            goals,
            ["kill (entry 2) installed at least once (skipped: n2 is down)"]
        );
    }

    #[test]
    fn an_entry_without_a_turn_is_an_unmet_goal_with_the_reason() {
        for (when, why) in [
            ("at: 2s", "another fault has its time"),
            ("at: 10s", "no turn within `time.during`"),
            ("every: 10min", "no turn within `time.during`"),
            ("at: 8s, chance: 0.0001%", "by its `chance`"),
        ] {
            let faults = format!("[{{kill: n1, at: 1s, for: 5s}}, {{pause: n2, {when}}}]");
            let goals = unmet(&faults, &[turn(0, "kill: n1", Effective)]);
            assert!(matches!(&goals[..], [it] if it.contains(why)), "{goals:?}");
        }
    }

    #[test]
    fn a_fault_must_meet_an_acknowledged_write() {
        for (fault, first_write_s, is_met) in [
            ("kill: n1", Some(1), true),
            ("kill: n1", Some(3), false),
            ("partition: one", Some(3), true),
            ("partition: one", Some(5), false),
            ("partition: one", None, false),
        ] {
            let mut counts = Counts::default();
            counts.workload_writes.insert(
                0,
                Outcomes {
                    ok: 0,
                    fail: 1,
                    info: 0,
                },
            );
            counts.first_write_ns = first_write_s.map(|second: u64| second * 1_000_000_000);
            let goal = nothing_to_lose(&counts, &[turn(0, fault, Effective)]);
            assert_eq!(goal.is_none(), is_met, "{fault} {first_write_s:?}");
        }
    }
}
