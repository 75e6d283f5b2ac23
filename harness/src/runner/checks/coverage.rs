//! Coverage: compares what the playbook expects with what happened.

use std::time::Duration;

use ordeal_control::yaml::source::Step;
use ordeal_control::yaml::units::Span;
use ordeal_nemesis::Fault;
use serde_json::json;

use crate::playbook::Loaded;
use crate::runner::plan::Plan;
use crate::runner::tally::{Counts, Period};
use crate::verdict::{Coverage, FaultRecord, INSTALLED, Outcomes};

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
        all.push(Coverage::at_least(name, 1, total.ok, None));
    }
    let periods = [
        ("before", Period::Before, &expect.ok.before),
        ("during", Period::During, &expect.ok.during),
        ("after", Period::After, &expect.ok.after),
    ];
    for (name, period, goals) in periods {
        for (f, wanted) in goals {
            let line = line(&["ok", name, f]);
            let what = format!("ok {f} {name} the faults");
            let got = counts.sum(|when, _, name| when == period && name == f).ok;
            all.push(Coverage::at_least(what, *wanted, got, line));
        }
    }
    for (kind, wanted) in &expect.faults {
        let installed = faults.iter().filter(|it| it.installed && it.kind == *kind);
        let line = line(&["faults", kind]);
        let (name, got) = (format!("{kind} installed"), installed.count() as u64);
        all.push(Coverage::at_least(name, *wanted, got, line));
    }
    if let Some(wanted) = expect.failovers {
        let leaderships = faults.iter().filter_map(|it| it.leadership.as_ref());
        let got = leaderships.filter(|it| it.moved).count() as u64;
        let name = "faults that moved the leadership".to_owned();
        all.push(Coverage::at_least(name, wanted, got, line(&["failovers"])));
    }
    if total.ok > 0 {
        all.extend(never_succeeded(loaded, counts));
        all.extend(contention(loaded, counts, line(&["contention"])));
    }
    // Such a response may hide corrupted data.
    if counts.unreadable > 0 {
        all.push(Coverage {
            name: "successful responses with an unreadable value".into(),
            wanted: json!("none"),
            got: json!(counts.unreadable),
            met: false,
            line: None,
        });
    }
    all.extend(never_installed(plan, faults));
    if let Some(wanted) = expect.recovery {
        let line = line(&["recovery"]);
        let got = counts.recovery();
        all.push(within("recovery on every node", wanted, got, line));
    }
    if let Some(wanted) = expect.outage {
        let line = line(&["outage"]);
        let got = Some(counts.longest_outage());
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
        all.push(Coverage {
            name: "client restarts".into(),
            wanted: json!(format!("at most {wanted}")),
            got: json!(counts.client_ends),
            met: counts.client_ends <= wanted,
            line: line(&["client_restarts"]),
        });
    }
    for (word, share) in &expect.errors {
        let count = match word.as_str() {
            "fail" => total.fail,
            "info" => total.info,
            _ => counts.errors.get(word).copied().unwrap_or(0),
        };
        let got = count as f64 / total.total().max(1) as f64;
        all.push(Coverage {
            name: format!("share of `{word}`"),
            wanted: json!(format!("at most {share}")),
            got: json!(format!("{:.2}%", got * 100.0)),
            met: got <= share.0,
            line: line(&["errors", word]),
        });
    }
    all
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
                goals.push(Coverage::at_least(name, 1, 0, line));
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
        let (tried, read) = counts.keys_read(at);
        if !load.kind.drains() && read < tried {
            let name = format!("keys with ok final reads of the workload {kind}");
            goals.push(Coverage::at_least(name, tried, read, line));
        }
        let unread = counts.nodes_unread(at);
        if !load.kind.drains() && !unread.is_empty() {
            goals.push(Coverage {
                name: format!("nodes that failed final reads of the workload {kind}"),
                wanted: json!("none"),
                got: json!(unread.join(", ")),
                met: false,
                line,
            });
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
        goals.push(Coverage {
            name: format!("contended transactions of the workload {kind}"),
            wanted,
            got: json!(format!("{count} ({:.1}%)", share * 100.0)),
            met,
            line,
        });
    }
    goals
}

fn workload_name(loaded: &Loaded, at: usize) -> String {
    let kinds = loaded.playbook.workloads.iter().map(|it| it.kind.name());
    entry_name(&kinds.collect::<Vec<_>>(), at)
}

/// Goals for the playbook's fault entries that were planned but never installed, or whose fixed
/// times are all too late or taken by other faults.
fn never_installed(plan: &Plan, faults: &[FaultRecord]) -> Vec<Coverage> {
    let (loaded, mut goals) = (&plan.loaded, Vec::new());
    for (at, entry) in loaded.playbook.faults.iter().enumerate() {
        let mut planned = faults.iter().filter(|it| it.entry == Some(at)).peekable();
        let (when, during) = (&entry.when, loaded.playbook.time.during);
        let is_late = when.every.is_none() && when.at.iter().all(|at| at.0 >= during.0);
        let is_crowded_out = !is_late
            && !when.at.is_empty()
            && when.chance.is_none()
            && plan.faults.iter().all(|it| it.entry != at);
        if is_late
            || is_crowded_out
            || (planned.peek().is_some() && planned.all(|fault| !fault.installed))
        {
            // The playbook does not list the faults of a group, so a number would not help.
            let name = if entry.is_of_group {
                json!(entry.fault).to_string()
            } else {
                let kinds = loaded.playbook.faults.iter().map(|it| it.fault.kind());
                entry_name(&kinds.collect::<Vec<_>>(), at)
            };
            let is_idle = |it: &FaultRecord| it.entry == Some(at) && it.affected == Some(0);
            let name = if faults.iter().any(is_idle) {
                let unit = Fault::properties_of(entry.fault.kind()).affected_unit;
                format!("{name} {INSTALLED} (it touched none of the system's {unit})")
            } else if is_crowded_out {
                format!("{name} {INSTALLED} (another fault has its time; see `faults_at_once`)")
            } else {
                format!("{name} {INSTALLED}")
            };
            let line = line_of(loaded, &["faults".into(), at.into()]);
            goals.push(Coverage::at_least(name, 1, 0, line));
        }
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
    Coverage {
        name: name.into(),
        wanted: json!(format!("within {wanted}")),
        got: json!(got.map_or_else(|| "never".into(), millis)),
        met: got.is_some_and(|got| got <= wanted.0),
        line,
    }
}

#[cfg(test)]
mod tests {
    use ordeal_control::yaml::source::Source;

    use super::*;

    /// The names of the unmet goals of a playbook with these faults and ten seconds for them.
    fn unmet(faults: &str, records: &[FaultRecord]) -> Vec<String> {
        let text = format!(
            "name: x\nsystem: {{use: raft-node}}\nworkloads: [{{kind: register}}]\n\
             time: {{during: 10s}}\nfaults: {faults}\n"
        );
        let file = "x.yaml".into();
        let loaded = crate::playbook::parse(Source { file, text }).unwrap();
        let goals = never_installed(&Plan::of(loaded, 1).unwrap(), records);
        goals.into_iter().map(|goal| goal.name).collect()
    }

    #[test]
    fn goals_distinguish_entries_of_one_kind() {
        let skipped = FaultRecord {
            entry: Some(1),
            ..FaultRecord::default()
        };
        let goals = unmet("[{kill: n1, at: [1s]}, {kill: n2, at: [9s]}]", &[skipped]);
        assert_eq!(goals, ["kill (entry 2) installed at least once"]);
    }

    #[test]
    fn a_fault_whose_time_is_taken_by_another_is_an_unmet_goal() {
        let goals = unmet("[{kill: n1, at: 1s, for: 5s}, {pause: n2, at: 2s}]", &[]);
        assert!(matches!(&goals[..], [it] if it.starts_with("pause installed")));
        assert_eq!(unmet("{use: standard, at: 0s}", &[]).len(), 6);
    }

    #[test]
    fn a_fault_that_is_scheduled_too_late_is_an_unmet_goal() {
        let goals = unmet("[{kill: n1, at: [1s, 20s]}, {pause: n2, at: 10s}]", &[]);
        assert_eq!(goals, ["pause installed at least once"]);
    }
}
