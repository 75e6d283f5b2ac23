use std::collections::BTreeSet;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::Duration;

use ordeal_store::verdict::OperationKind;
use rand::RngExt;

use super::*;

pub(crate) const SECOND: u64 = 1_000_000_000;

/// Each node has a text with a character for each second, in which it gets five operations. `+` are writes of the key `a`
/// that succeed, `-` fail, `u` do not meet their condition, `r` are reads, and `x` reads that fail. In `b`, the writes of the
/// key `b` fail, and those of `a` succeed. `w` are writes that succeed after they have waited since the second 2.
pub(crate) fn timeline(nodes: &[&str]) -> Timeline {
    timeline_of(nodes, false)
}

/// If it `is_grouped`, the key `a` is in the group 0, and `b` in the group 1.
pub(crate) fn timeline_of(nodes: &[&str], is_grouped: bool) -> Timeline {
    let mut timeline = Timeline::default();
    for tick in 0..5 * nodes[0].len() {
        let time_ns = tick as u64 * SECOND / 5;
        for (node, text) in nodes.iter().enumerate() {
            let sign = text.as_bytes()[tick / 5];
            let mut add = |key, access, outcome| {
                let op = Measurement {
                    is_unmet: sign == b'u',
                    invoked_ns: if sign == b'w' { 2 * SECOND } else { time_ns },
                    group: is_grouped.then_some(usize::from(key == "b")),
                    ..Measurement::example(access, outcome, node, time_ns)
                };
                let error = (outcome != Outcome::Ok).then_some("timeout");
                timeline.add(time_ns + 1, Some(key), error, &op);
            };
            match sign {
                b'+' | b'w' => add("a", Access::Write, Outcome::Ok),
                b'-' => add("a", Access::Write, Outcome::Info),
                b'u' => add("a", Access::Conditional, Outcome::Fail),
                b'r' => add("a", Access::Read, Outcome::Ok),
                b'x' => add("a", Access::Read, Outcome::Fail),
                b'b' => {
                    add("a", Access::Write, Outcome::Ok);
                    add("b", Access::Write, Outcome::Fail);
                }
                _ => {}
            }
        }
    }
    timeline
}

#[test]
fn reads_do_not_end_an_outage_of_writes() {
    let timeline = timeline(&["+---++", "rrrrrr"]);
    let [outage] = &timeline.outages()[..] else {
        panic!("{:?}", timeline.outages());
    };
    assert_eq!(outage.kind, OperationKind::Writes);
    assert_eq!(outage.from_ns..outage.until_ns, SECOND..4 * SECOND + 1);
    assert_eq!(
        timeline.silences(None, 0)[0].errors,
        [("timeout".into(), 15)].into()
    );
}

#[test]
fn a_node_is_asked_until_it_is_left_alone_or_answers() {
    for (seconds, periods) in [
        ("+-rrrrrrr-", 1),
        ("+-       -", 2),
        ("+--u--", 2),
        ("+-  -", 1),
    ] {
        let silences = timeline(&[seconds]).silences(None, 0);
        assert_eq!(silences[0].asked[&0].len(), periods, "{seconds}");
    }
}

#[test]
fn failed_reads_only_count_beside_a_failed_write() {
    for (seconds, expected) in [
        ("+xx-xx", Some(1..6)),
        ("+rr-rr", Some(3..4)),
        ("+xr-  ", Some(3..4)),
        ("+xxxxx", None),
    ] {
        let silences = timeline(&["+-----", seconds]).silences(None, 0);
        let asked = silences[0].asked.get(&1);
        let asked = asked.map(|it| it[0].start / SECOND..it[0].end.div_ceil(SECOND));
        assert_eq!(asked, expected, "{seconds}");
    }
}

#[test]
fn a_key_is_only_silent_if_it_fails_on_a_node_that_takes_writes() {
    assert_eq!(timeline(&["+bbbbbb"]).silences_of_keys()[0].0, "b");
    assert!(timeline(&["+bb++++"]).silences_of_keys().is_empty());
    assert!(
        timeline(&["+bbbbbb", "+++++++"])
            .silences_of_keys()
            .is_empty()
    );
}

/// Each node has a text with one write in each second: `+` succeeds, `-` fails, `>` is referred to the
/// leader. The first fault begins at 2 s, and all are healed at 4 s. Returns the proven failures.
fn blamed(nodes: &[&str]) -> Vec<Option<usize>> {
    let mut timeline = Timeline::default();
    let mut expected = Expectations::default();
    let seconds = nodes[0].len();
    for second in 0..seconds {
        let time_ns = second as u64 * SECOND;
        match second {
            2 => expected.first_fault_ns = Some(timeline.mark(time_ns)),
            4 => expected.heal(timeline.mark(time_ns)),
            _ => {}
        }
        for (node, text) in nodes.iter().enumerate() {
            let sign = text.as_bytes()[second];
            let outcome = if sign == b'+' {
                Outcome::Ok
            } else {
                Outcome::Fail
            };
            let mut op = Measurement::example(Access::Write, outcome, node, time_ns);
            op.is_refusal = sign == b'>';
            if sign != b' ' {
                timeline.add(time_ns, None, Some("503"), &op);
            }
        }
    }

    let service = Service {
        timeline: &timeline,
        expected: &expected,
    };
    let unserved = service.unserved(seconds as u64 * SECOND, Duration::from_secs(3));
    let proven = unserved.iter().filter(|it| it.is_proven);
    proven.map(|it| it.node).collect()
}

#[test]
fn failures_at_one_moment_prove_nothing_in_any_order() {
    let mut timeline = Timeline::default();
    let mut expected = Expectations::default();
    let op = |outcome, time_ns| Measurement::example(Access::Write, outcome, 0, time_ns);
    timeline.add(0, None, None, &op(Outcome::Ok, 0));
    expected.heal(timeline.mark(SECOND));
    for time_ns in (2 * SECOND..2 * SECOND + 50).rev() {
        timeline.add(time_ns, None, Some("503"), &op(Outcome::Fail, time_ns));
    }

    let service = Service {
        timeline: &timeline,
        expected: &expected,
    };
    let unserved = service.unserved(3 * SECOND, Duration::from_secs(3));
    assert!(!unserved.is_empty() && unserved.iter().all(|it| !it.is_proven));
}

#[test]
fn a_node_that_keeps_failing_is_blamed() {
    assert_eq!(blamed(&["++++++++++++++++", "++--------------"]), [Some(1)]);
    assert_eq!(blamed(&["++++++++++++++++", "++-------------+"]), []);
}

#[test]
fn a_node_is_not_blamed_once_its_clients_have_left() {
    assert_eq!(blamed(&["++++++++++++++++", "++--------      "]), []);
}

#[test]
fn a_former_primary_may_refuse_writes_as_its_replica_did() {
    assert_eq!(blamed(&["++--------------", "----++++++++++++"]), []);
    assert_eq!(blamed(&["++--------------", "----------------"]), [None]);
}

#[test]
fn nodes_that_refer_to_each_other_do_not_serve() {
    assert_eq!(blamed(&["++-->>>>>>>>>>>>", ">>>>>+++++++++++"]), []);
    assert_eq!(blamed(&["++-->>>>>>>>>>>>", ">>>>>>>>>>>>>>>>"]), [None]);
}

#[test]
fn an_operation_that_never_worked_is_not_expected_to() {
    assert_eq!(blamed(&["----------------", "----------------"]), []);
}

/// The times of random histories are multiples of this, so that the reference needs no notion of a resolution.
const TICK: u64 = RESOLUTION_NS;
const TICKS: u64 = 300;
const IDLE_TICKS: u64 = IDLE_NS / TICK;
const HEAL_TICK: u64 = 150;
const NODES: usize = 3;

/// An operation of a random history. It waits during the ticks from its start until before its end.
#[derive(Debug)]
struct Call {
    ticks: Range<u64>,
    op: Measurement,
}

impl Call {
    fn is_ok(&self) -> bool {
        self.op.outcome == Outcome::Ok
    }

    fn is_read(&self) -> bool {
        self.op.access == Access::Read
    }
}

/// A random history with a time without clients, and for each node a time in which it fails. The reference keeps all calls.
struct History {
    calls: Vec<Call>,
    timeline: Timeline,
    expected: Expectations,
}

impl History {
    fn random(seed: u64, round: u64) -> History {
        let mut random = ordeal_system::generator::random(seed, "service", round);
        let mut period = |length_max| {
            let start = random.random_range(20..TICKS);
            start..start + random.random_range(0..length_max)
        };
        let pause = period(2 * IDLE_TICKS);
        let down = [(); NODES].map(|()| period(2 * TICKS));

        let mut calls = Vec::new();
        for _ in 0..random.random_range(20..400) {
            let start = random.random_range(0..TICKS);
            let ticks = start..start + [1, 1, 2, 20][random.random_range(0..4)];
            let node = random.random_range(0..NODES);
            let is_ok = !down[node].contains(&start) && (start < 20 || random.random_bool(0.8));
            let outcome = if is_ok { Outcome::Ok } else { Outcome::Info };
            let access = [Access::Read, Access::Write][random.random_range(0..2)];
            let op = Measurement {
                workload: random.random_range(0..2),
                group: Some(random.random_range(0..2)),
                ..Measurement::example(access, outcome, node, start * TICK)
            };
            calls.extend((!pause.contains(&start)).then_some(Call { ticks, op }));
        }

        // The calls on each side of the heal arrive in any order.
        let mut timeline = Timeline::default();
        let mut expected = Expectations {
            first_fault_ns: Some(0),
            ..Expectations::default()
        };
        for is_after_heal in [false, true] {
            if is_after_heal {
                expected.heal(timeline.mark(HEAL_TICK * TICK));
            }
            for call in calls
                .iter()
                .filter(|it| (it.ticks.end >= HEAL_TICK) == is_after_heal)
            {
                timeline.add(call.ticks.end * TICK, None, Some("timeout"), &call.op);
            }
        }
        History {
            calls,
            timeline,
            expected,
        }
    }

    fn select(&self, is_wanted: impl Fn(&Call) -> bool) -> Vec<&Call> {
        self.calls.iter().filter(|call| is_wanted(call)).collect()
    }
}

/// Checks many random histories. `check` returns the number of things that it has found, to show that they are not trivial.
fn check_random_histories(check: impl Fn(&History) -> usize) {
    let seed = std::env::var("ORDEAL_SEED").map_or(1, |it| it.parse().unwrap());
    let mut found = 0;
    for round in 0..200 {
        let history = History::random(seed, round);
        let checked = catch_unwind(AssertUnwindSafe(|| check(&history)));
        found += checked.unwrap_or_else(|_| panic!("ORDEAL_SEED={seed}, round {round}"));
    }
    assert!(found > 100, "{found}");
}

/// Walks through the ticks. An outage begins with a wait, and ends with a success, or with the last wait before a long pause.
fn outages_by_brute_force(calls: &[&Call], idle_ticks: u64) -> Vec<Range<u64>> {
    let mut found = Vec::new();
    let mut current: Option<Range<u64>> = None;
    for tick in 0..2 * TICKS {
        if current
            .as_ref()
            .is_some_and(|it| tick - it.end > idle_ticks)
        {
            found.extend(current.take());
        }
        if calls
            .iter()
            .any(|call| call.is_ok() && call.ticks.end == tick)
        {
            found.extend(current.take().map(|it| it.start..tick));
        }
        if calls.iter().any(|call| call.ticks.contains(&tick)) {
            current = Some(current.map_or(tick, |it| it.start)..tick + 1);
        }
    }
    found.extend(current);
    found
        .iter()
        .map(|it| it.start * TICK..it.end * TICK)
        .collect()
}

#[test]
fn outages_agree_with_brute_force() {
    check_random_histories(|history| {
        let mut expected = BTreeSet::new();
        for group in [None, Some(0), Some(1)] {
            for (workload, is_read) in [(0, false), (0, true), (1, false), (1, true)] {
                let calls = history.select(|call| {
                    (group.is_none() || call.op.group == group)
                        && call.op.workload == workload
                        && call.is_read() == is_read
                });
                let outages = outages_by_brute_force(&calls, IDLE_TICKS);
                expected.extend(outages.into_iter().map(|it| (is_read, it.start, it.end)));
            }
        }

        let outages = history.timeline.outages().into_iter();
        let found = outages.map(|it| (it.kind == OperationKind::Reads, it.from_ns, it.until_ns));
        assert_eq!(found.collect::<BTreeSet<_>>(), expected);
        expected.len()
    });
}

#[test]
fn silences_agree_with_brute_force() {
    check_random_histories(|history| {
        let writes = history.select(|call| !call.is_read());
        let silences = history.timeline.silences(None, 0);
        let periods: Vec<_> = silences.iter().map(|it| it.period.clone()).collect();
        assert_eq!(periods, outages_by_brute_force(&writes, u64::MAX));

        // A node is asked whenever it has a write pending, and never long after its last operation.
        for silence in &silences {
            for tick in silence.period.start / TICK..silence.period.end / TICK {
                for node in 0..NODES {
                    let mut asked = silence.asked.get(&node).into_iter().flatten();
                    let is_asked = asked.any(|it| it.contains(&(tick * TICK)));
                    let own = history.select(|call| call.op.node == node);
                    let is_writing = own
                        .iter()
                        .any(|it| !it.is_read() && it.ticks.contains(&tick));
                    let has_clients = own
                        .iter()
                        .any(|it| (it.ticks.start..it.ticks.end + IDLE_TICKS).contains(&tick));
                    assert!(is_asked || !is_writing, "node {node}, tick {tick}");
                    assert!(has_clients || !is_asked, "node {node}, tick {tick}");
                }
            }
        }
        silences.len()
    });
}

#[test]
fn the_time_in_which_nobody_asked_agrees_with_brute_force() {
    check_random_histories(|history| {
        let is_asked = |tick: &u64| history.calls.iter().any(|call| call.ticks.contains(tick));
        let asked: Vec<u64> = (0..2 * TICKS).filter(is_asked).collect();
        let pauses = asked
            .windows(2)
            .map(|two| (two[0] + 1) * TICK..two[1] * TICK);
        let expected: Vec<_> = pauses.filter(|it| it.end - it.start > SECOND).collect();

        assert_eq!(history.timeline.unasked(SECOND), expected);
        expected.len()
    });
}

#[test]
fn the_recovery_agrees_with_brute_force() {
    check_random_histories(|history| {
        let service = Service {
            timeline: &history.timeline,
            expected: &history.expected,
        };

        let mut expected = BTreeSet::new();
        for call in &history.calls {
            let Measurement {
                node,
                workload,
                access,
                ..
            } = call.op;
            let of_workload = history.select(|it| it.op.workload == workload);
            let earlier = of_workload
                .iter()
                .filter(|it| it.is_ok() && it.ticks.end < HEAL_TICK);
            let has_worked = earlier.clone().any(|it| it.op.access == access)
                && earlier
                    .clone()
                    .any(|it| it.op.node == node && (it.op.access == access || call.is_read()));

            let own = of_workload
                .iter()
                .filter(|it| it.op.node == node && it.op.access == access);
            let serves = own
                .clone()
                .any(|it| it.is_ok() && it.ticks.start >= HEAL_TICK);
            let failures = own
                .filter(|it| !it.is_ok() && it.ticks.end >= HEAL_TICK)
                .count();
            if has_worked && !serves && failures > 0 {
                expected.insert((node, workload, access, failures as u64));
            }
        }
        let unserved = service
            .unserved(2 * TICKS * TICK, Duration::MAX)
            .into_iter();
        let found = unserved.filter_map(|it| Some((it.node?, it.workload, it.access, it.failures)));
        assert_eq!(found.collect::<BTreeSet<_>>(), expected);

        let first_success = |node| {
            let own =
                history.select(|it| it.op.home == node && it.is_ok() && it.ticks.end >= HEAL_TICK);
            own.iter().map(|it| it.ticks.end - HEAL_TICK).min()
        };
        let each: Option<Vec<u64>> = (0..NODES).map(first_success).collect();
        let slowest = each.and_then(|ticks| ticks.into_iter().max());
        assert_eq!(
            service.time_to_serve(0..NODES),
            slowest.map(|it| Duration::from_nanos(it * TICK))
        );
        expected.len()
    });
}
