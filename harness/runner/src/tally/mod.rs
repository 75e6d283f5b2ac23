//! Live counts of a run: the source of its progress line, its coverage and its figures.

mod contention;
mod duties;
mod groups;
mod measurement;
mod readback;
pub(crate) mod timeline;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Mutex, MutexGuard};
use std::time::Duration;

use hdrhistogram::Histogram;
use ordeal_store::record::Membership;
use ordeal_store::verdict::{DaemonExit, Figures, Latency, OperationKind, OutageRecord, Outcomes};
use ordeal_system::{Layout, Outcome, UNREADABLE_VALUE};
use tokio::sync::mpsc;

use super::recorder::Line;
use contention::Contention;
pub(crate) use duties::Duties;
pub(crate) use groups::KeyGroups;
pub(crate) use measurement::{Access, Measurement, Period};
pub(crate) use readback::{Readback, Unread};
use timeline::{Expectations, Service};
pub(crate) use timeline::{Timeline, Unserved};

/// Number of distinct errors that are counted separately.
const ERRORS_MAX: usize = 32;

/// The run fails if client programs end more often than this, and more often than once in
/// [`OPERATIONS_PER_CLIENT_END`] operations. Fewer exits are tolerated: a program may fail together
/// with its node.
const CLIENT_ENDS_MAX: u64 = 10;
const OPERATIONS_PER_CLIENT_END: u64 = 10;

/// A shorter pause of all clients is part of their rate.
pub(crate) const UNASKED_NS_MIN: u64 = 1_000_000_000;

/// Latencies are capped at ten minutes.
const LATENCY_US_MAX: u64 = 600_000_000;

/// The counts of a run, shared by its workers.
#[derive(Debug)]
pub(crate) struct Tally(Mutex<Counts>);

/// The counts so far. Times are nanoseconds since the start of the run.
#[derive(Debug, Default, Clone)]
pub(crate) struct Counts {
    period: Period,
    waiters: Vec<Waiter>,
    /// The clients ignore their rate until this many writes have succeeded.
    hurry_until: u64,
    /// For each fault `silence`, the nodes whose clients begin no operation.
    silenced: BTreeMap<u64, Vec<String>>,
    /// The nodes whose clients must be served again after the latest heal.
    awaited_clients: BTreeSet<usize>,
    node_count: usize,
    expected: Expectations,
    /// How often a client program ended and had to be restarted.
    pub(crate) client_ends: u64,
    /// The largest uncertainty of a time that a client host has recorded, for each second.
    pub(crate) clock_uncertainty_ns: Vec<u64>,
    /// Outcomes by period, index of the workload, and function.
    outcomes: BTreeMap<(Period, usize, String), Outcomes>,
    pub(crate) readback: Readback,
    pub(crate) timeline: Timeline,
    pub(crate) groups: KeyGroups,
    /// Each configuration that the nodes have reported, in order.
    pub(crate) members: Vec<Membership>,
    /// The daemons that have exited on their own.
    pub(crate) exits: Vec<DaemonExit>,
    /// The errors with which conditional operations failed at once while the system was healthy, by index
    /// of the workload. Clients have their own words for a condition that does not hold.
    unmet_errors: BTreeMap<usize, Vec<String>>,
    /// When the first write was acknowledged.
    pub(crate) first_write_ns: Option<u64>,
    /// By index of the workload. Only workloads with a successful transaction have an entry.
    pub contention: BTreeMap<usize, Contention>,
    pub errors: BTreeMap<String, u64>,
    /// Outcomes of all operations but reads, by index of the workload.
    pub(crate) workload_writes: BTreeMap<usize, Outcomes>,
    /// The number of successful responses without a readable value.
    pub unreadable: u64,
    /// Latencies of `ok` operations by function.
    pub(crate) latencies_us: BTreeMap<String, Histogram<u64>>,
}

/// Waits for an operation, and receives the index of its node.
#[derive(Debug, Clone)]
struct Waiter {
    f: String,
    outcome: Outcome,
    nodes: Vec<usize>,
    found: mpsc::Sender<usize>,
}

impl Tally {
    /// `spare` has the indexes of the nodes that are no members at the start.
    pub(crate) fn new(nodes: usize, spare: impl IntoIterator<Item = usize>) -> Tally {
        Tally(Mutex::new(Counts {
            node_count: nodes,
            expected: Expectations {
                spare: spare.into_iter().collect(),
                ..Expectations::default()
            },
            ..Counts::default()
        }))
    }

    fn lock(&self) -> MutexGuard<'_, Counts> {
        self.0.lock().expect("no worker panics while counting")
    }

    /// Counts operations for `period` from now on.
    pub(crate) fn enter(&self, period: Period) {
        self.lock().period = period;
    }

    /// Reads the counts while the run goes on.
    pub(crate) fn read<T>(&self, read: impl FnOnce(&Counts) -> T) -> T {
        read(&self.lock())
    }

    /// Makes the clients ignore their rate for some more writes.
    pub(crate) fn hurry(&self, writes: u64) {
        let mut counts = self.lock();
        counts.hurry_until = counts.writes_ok().saturating_add(writes);
    }

    /// Sets the nodes whose clients a fault keeps silent. None are left when it ends.
    pub(crate) fn silence(&self, fault: u64, nodes: &[String]) {
        let silenced = &mut self.lock().silenced;
        silenced.insert(fault, nodes.to_vec());
        silenced.retain(|_, nodes| !nodes.is_empty());
    }

    /// Counts the further operations for the groups that have their keys now.
    pub(crate) fn set_layout(&self, layout: Layout) {
        self.lock().groups.set_layout(layout);
    }

    pub(crate) fn add_members(&self, members: Membership) {
        self.lock().members.push(members);
    }

    pub(crate) fn add_exit(&self, exit: DaemonExit) {
        self.lock().exits.push(exit);
    }

    pub(crate) fn fault_begins(&self) {
        let mut counts = self.lock();
        if counts.expected.first_fault_ns.is_none() {
            counts.expected.first_fault_ns = Some(counts.timeline.mark(0));
        }
    }

    /// Starts measuring the recovery.
    pub(crate) fn healed(&self, time_ns: u64) {
        let mut counts = self.lock();
        let mark_ns = counts.timeline.mark(time_ns);
        counts.expected.heal(mark_ns);
        counts.awaited_clients = (0..counts.node_count).collect();
    }

    /// Ignores a node that is not a member when measuring the recovery time.
    pub(crate) fn exclude_from_recovery(&self, node: usize) {
        self.lock().awaited_clients.remove(&node);
    }

    /// Does not expect a node to serve, until the next heal.
    pub(crate) fn exempt_from_service(&self, node: usize) {
        self.lock().expected.exempt.insert(node);
    }

    /// Does not hold the failures so far against a node.
    pub(crate) fn became_ready(&self, node: usize) {
        let mut counts = self.lock();
        let mark_ns = counts.timeline.mark(0);
        counts.expected.ready_ns.insert(node, mark_ns);
    }

    pub(crate) fn count(&self, time_ns: u64, line: Line<'_>, op: Measurement) {
        let mut counts = self.lock();
        counts.count(time_ns, line, op);
        counts.waiters.retain(|waiter| {
            if waiter.f == line.f && waiter.outcome == op.outcome && waiter.nodes.contains(&op.home)
            {
                // Fails if an earlier operation has matched.
                let _ = waiter.found.try_send(op.home);
            }
            !waiter.found.is_closed()
        });
    }

    /// Waits until an operation completes on one of some nodes, and returns the node.
    pub(crate) async fn next(&self, f: &str, outcome: Outcome, nodes: Vec<usize>) -> usize {
        let (found, mut node) = mpsc::channel(1);
        self.lock().waiters.push(Waiter {
            f: f.to_owned(),
            outcome,
            nodes,
            found,
        });
        node.recv()
            .await
            .expect("the waiter stays until it is closed")
    }

    /// Counts a client program that ended. Returns true if that happens too often.
    pub(crate) fn client_ended(&self) -> bool {
        let mut counts = self.lock();
        counts.client_ends += 1;
        let ends = counts.client_ends;
        ends > CLIENT_ENDS_MAX && ends * OPERATIONS_PER_CLIENT_END > counts.total().total()
    }

    pub(crate) fn note_clock_uncertainty(&self, time_ns: u64, uncertainty_ns: u64) {
        let second = (time_ns / 1_000_000_000) as usize;
        let bounds = &mut self.lock().clock_uncertainty_ns;
        if bounds.len() <= second {
            bounds.resize(second + 1, 0);
        }
        bounds[second] = bounds[second].max(uncertainty_ns);
    }

    pub(crate) fn total(&self) -> Outcomes {
        self.lock().total()
    }

    /// A snapshot of all counts.
    pub(crate) fn counts(&self) -> Counts {
        self.lock().clone()
    }
}

impl Counts {
    pub(crate) fn writes_ok(&self) -> u64 {
        self.workload_writes.values().map(|it| it.ok).sum()
    }

    /// The acknowledged writes of one group, if they can be told from the others.
    pub(crate) fn writes_ok_in(&self, group: Option<&str>) -> u64 {
        let own = group.and_then(|it| self.groups.writes_ok(it));
        own.unwrap_or_else(|| self.writes_ok())
    }

    pub(crate) fn is_silenced(&self, node: &str) -> bool {
        self.silenced.values().flatten().any(|it| it == node)
    }

    pub(crate) fn is_hurried(&self) -> bool {
        self.writes_ok() < self.hurry_until
    }

    pub(crate) fn is_healed(&self) -> bool {
        self.expected.healed_ns.is_some()
    }

    /// Which nodes serve since the latest heal.
    pub(crate) fn service(&self) -> Service<'_> {
        Service {
            timeline: &self.timeline,
            expected: &self.expected,
        }
    }

    fn count(&mut self, time_ns: u64, line: Line<'_>, mut op: Measurement) {
        let Line { f, error, .. } = line;
        op.is_unmet |= self.is_usual_failure(time_ns, error, &op);
        op.group = line.key.and_then(|key| self.groups.number_of(key));
        let outcomes = self
            .outcomes
            .entry((self.period, op.workload, f.to_owned()));
        outcomes.or_default().count(op.outcome);
        if let Some(error) = error {
            self.unreadable += u64::from(error.starts_with(UNREADABLE_VALUE));
            let known = self.errors.contains_key(error) || self.errors.len() < ERRORS_MAX;
            let word = if known { error } else { "other errors" };
            *self.errors.entry(word.to_owned()).or_default() += 1;
        }
        self.readback.count(self.period, time_ns, line, &op);
        let is_ok = op.outcome == Outcome::Ok;
        // Waiting for the final reads is not an outage.
        if self.period == Period::Final {
            self.timeline.add_for_clients(time_ns, &op);
        } else {
            self.count_write(time_ns, op);
            self.timeline.add(time_ns, line.key, error, &op);
        }
        if self.period != Period::Final && is_ok && f == "txn" {
            let contention = self.contention.entry(op.workload).or_default();
            contention.count(line.value, &(op.invoked_ns..time_ns));
        }
        if !is_ok {
            return;
        }
        if !self.latencies_us.contains_key(f) {
            let histogram = Histogram::new_with_bounds(1, LATENCY_US_MAX, 3);
            let histogram = histogram.expect("the bounds are valid");
            self.latencies_us.insert(f.to_owned(), histogram);
        }
        let histogram = self.latencies_us.get_mut(f).expect("inserted above");
        histogram.saturating_record(op.latency.as_micros() as u64);
    }

    /// True if a conditional operation has failed as it does on the healthy system.
    fn is_usual_failure(&mut self, time_ns: u64, error: Option<&str>, op: &Measurement) -> bool {
        let is_declined =
            op.outcome == Outcome::Fail && !op.is_refusal && !op.has_timed_out(time_ns);
        let Some(error) = error.filter(|_| op.access == Access::Conditional && is_declined) else {
            return false;
        };
        let known = self.unmet_errors.entry(op.workload).or_default();
        if known.iter().any(|it| it == error) {
            return true;
        }
        let is_new = self.period == Period::Before
            && self.timeline.has_served(op.node)
            && known.len() < ERRORS_MAX;
        known.extend(is_new.then(|| error.to_owned()));
        is_new
    }

    fn count_write(&mut self, time_ns: u64, op: Measurement) {
        if op.access == Access::Read || op.is_unmet {
            return;
        }
        let own = self.workload_writes.entry(op.workload).or_default();
        own.count(op.outcome);
        if op.outcome == Outcome::Ok {
            self.first_write_ns.get_or_insert(time_ns);
            if let Some(group) = op.group {
                self.groups.count_write(group);
            }
        }
    }

    /// The longest time in which no client asked anything, unless it is brief.
    fn longest_unasked(&self) -> Option<Duration> {
        let pauses = self.timeline.unasked(UNASKED_NS_MIN).into_iter();
        pauses
            .map(|pause| Duration::from_nanos(pause.end - pause.start))
            .max()
    }

    /// The longest time in which the system is not known to have served.
    pub(crate) fn longest_without_service(&self) -> Duration {
        let outages = self.timeline.outages();
        let lengths = outages.iter().map(OutageRecord::length);
        lengths
            .chain(self.longest_unasked())
            .max()
            .unwrap_or_default()
    }

    /// Time from the final heal until clients of every node succeeded again. None if those of some
    /// node never did.
    pub(crate) fn recovery(&self) -> Option<Duration> {
        self.service()
            .time_to_serve(self.awaited_clients.iter().copied())
    }

    /// The outcomes of the operations that `select` accepts by period, workload and function.
    pub(crate) fn sum(&self, select: impl Fn(Period, usize, &str) -> bool) -> Outcomes {
        let mut sum = Outcomes::default();
        for ((period, workload, f), outcomes) in &self.outcomes {
            if select(*period, *workload, f) {
                sum.add(*outcomes);
            }
        }
        sum
    }

    /// The number of successful operations of a kind in a period.
    pub(crate) fn ok(&self, period: Period, f: &str) -> u64 {
        self.sum(|when, _, name| when == period && name == f).ok
    }

    pub(crate) fn total(&self) -> Outcomes {
        self.sum(|_, _, _| true)
    }

    /// The figures of clients that worked for `seconds`.
    pub(crate) fn figures(&self, seconds: f64) -> Figures {
        let mut functions: BTreeMap<String, Outcomes> = BTreeMap::new();
        for ((_, _, f), outcomes) in &self.outcomes {
            functions.entry(f.clone()).or_default().add(*outcomes);
        }
        let Outcomes { ok, fail, info } = self.total();
        let timed = self.sum(|period, _, _| period != Period::Final);
        let latency = |histogram: &Histogram<u64>| {
            let ms = |quantile| histogram.value_at_quantile(quantile) as f64 / 1e3;
            Latency {
                p50_ms: ms(0.5),
                p90_ms: ms(0.9),
                p99_ms: ms(0.99),
                p999_ms: ms(0.999),
                max_ms: histogram.max() as f64 / 1e3,
            }
        };
        let latencies = self.latencies_us.iter();
        let transactions: u64 = self.contention.values().map(|it| it.transactions).sum();
        let contended: u64 = self.contention.values().map(|it| it.contended).sum();

        let outages = self.timeline.outages();
        let longest_outage = outages.iter().copied().max_by_key(OutageRecord::length);
        let longest_ms = |kind| {
            let own = outages.iter().filter(|outage| outage.kind == kind);
            milliseconds(own.map(OutageRecord::length).max().unwrap_or_default())
        };

        Figures {
            ops: ok + fail + info,
            ok,
            fail,
            info,
            rate: if seconds > 0.0 {
                (timed.total() as f64 / seconds).round()
            } else {
                0.0
            },
            seconds,
            functions,
            latency: latencies.map(|(f, it)| (f.clone(), latency(it))).collect(),
            longest_outage,
            longest_outage_ms: longest_outage.map_or(0.0, |it| milliseconds(it.length())),
            longest_write_outage_ms: Some(longest_ms(OperationKind::Writes)),
            longest_read_outage_ms: Some(longest_ms(OperationKind::Reads)),
            longest_unasked_ms: self.longest_unasked().map(milliseconds),
            recovery_ms: self.recovery().map(milliseconds),
            client_restarts: self.client_ends,
            contention: (transactions > 0).then(|| contended as f64 / transactions as f64),
            errors: self.errors.clone(),
            ..Figures::default()
        }
    }
}

fn milliseconds(time: Duration) -> f64 {
    time.as_secs_f64() * 1e3
}

#[cfg(test)]
mod tests {
    use ordeal_checker::history::{Process, Type};
    use serde_json::Value;

    use super::*;

    fn read() -> Line<'static> {
        Line::of(Process::Client(0), Type::Ok, "read", &Value::Null)
    }

    fn measured(outcome: Outcome, home: usize) -> Measurement {
        Measurement::example(Access::Read, outcome, home, 0)
    }

    #[test]
    fn latencies_keep_three_significant_digits() {
        let tally = Tally::new(1, []);
        for millis in 1..=1_000 {
            let mut op = measured(Outcome::Ok, 0);
            op.latency = Duration::from_millis(millis);
            tally.count(millis, read(), op);
        }
        let counts = tally.counts();
        let at = |quantile| counts.latencies_us["read"].value_at_quantile(quantile);
        assert!((499_000..=501_000).contains(&at(0.5)), "{}", at(0.5));
        assert!((989_000..=991_000).contains(&at(0.99)), "{}", at(0.99));
    }

    #[test]
    fn a_refused_conditional_write_counts_against_availability_but_an_unmet_condition_does_not() {
        let tally = Tally::new(1, []);
        tally.count(1, read(), measured(Outcome::Ok, 0));
        let fail = |error, is_unmet| {
            let op = Measurement::example(Access::Conditional, Outcome::Fail, 0, 0);
            let error = Some(error);
            tally.count(2, Line { error, ..read() }, Measurement { is_unmet, ..op });
            tally
                .counts()
                .workload_writes
                .get(&0)
                .map_or(0, |it| it.fail)
        };
        assert_eq!(fail("busy", false), 0);
        tally.enter(Period::During);
        assert_eq!(
            [
                fail("busy", false),
                fail("mismatch", true),
                fail("refused", false)
            ],
            [0, 0, 1]
        );
    }

    #[test]
    fn client_programs_may_end_now_and_then() {
        let tally = Tally::new(1, []);
        for _ in 0..200 {
            tally.count(5, read(), measured(Outcome::Ok, 0));
        }
        assert!((0..20).all(|_| !tally.client_ended()));
        assert!(tally.client_ended());
        let tally = Tally::new(1, []);
        assert!((0..10).all(|_| !tally.client_ended()));
        assert!(tally.client_ended());
    }

    #[test]
    fn an_outage_can_last_until_the_end_of_the_run() {
        let counts = Counts {
            timeline: timeline::tests::timeline(&["++---"]),
            ..Counts::default()
        };
        let figures = counts.figures(5.0);
        assert_eq!(figures.longest_outage_ms.round() as u64, 2_800);
        assert!(!figures.longest_outage.unwrap().has_ended);
    }

    #[test]
    fn time_in_which_nobody_asked_is_neither_an_outage_nor_service() {
        let counts = Counts {
            timeline: timeline::tests::timeline(&["++          +"]),
            ..Counts::default()
        };
        let figures = counts.figures(13.0);
        assert_eq!(figures.longest_outage, None);
        assert_eq!(
            figures.longest_unasked_ms.map(|it| it.round() as u64),
            Some(10_200)
        );
        assert_eq!(
            counts.longest_without_service(),
            Duration::from_millis(10_200)
        );
    }

    #[test]
    fn recovery_takes_as_long_as_the_slowest_member() {
        let tally = Tally::new(2, []);
        tally.count(5, read(), measured(Outcome::Ok, 0));
        tally.healed(10);
        tally.count(12, read(), measured(Outcome::Ok, 0));
        assert_eq!(tally.counts().recovery(), None);
        tally.count(15, read(), measured(Outcome::Info, 1));
        tally.count(40, read(), measured(Outcome::Ok, 1));
        tally.count(50, read(), measured(Outcome::Ok, 1));
        assert_eq!(tally.counts().recovery(), Some(Duration::from_nanos(30)));
        let tally = Tally::new(2, []);
        tally.healed(10);
        tally.count(12, read(), measured(Outcome::Ok, 0));
        let mut op = measured(Outcome::Fail, 1);
        op.refused = true;
        tally.count(14, read(), op);
        assert_eq!(tally.counts().recovery(), Some(Duration::from_nanos(4)));
        let tally = Tally::new(2, []);
        tally.healed(10);
        tally.count(12, read(), measured(Outcome::Ok, 0));
        tally.exclude_from_recovery(1);
        assert_eq!(tally.counts().recovery(), Some(Duration::from_nanos(2)));
    }

    #[test]
    fn the_rate_leaves_out_the_final_reads() {
        let tally = Tally::new(1, []);
        tally.count(1, read(), measured(Outcome::Ok, 0));
        tally.enter(Period::Final);
        tally.count(2, read(), measured(Outcome::Ok, 0));
        let figures = tally.counts().figures(1.0);
        assert_eq!((figures.ops, figures.rate), (2, 1.0));
    }
}
