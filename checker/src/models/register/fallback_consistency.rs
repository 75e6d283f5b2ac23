//! The weaker guarantees that a register still gives when it is not linearizable.
//!
//! - **Sequential and causal consistency** are isolation levels: each operation is a transaction of
//!   one step, and the order within each process counts, but not real time. All keys are checked
//!   together, because these guarantees may hold for each key and not for all of them.
//! - **Regular reads** (Lamport, *On Interprocess Communication*, 1986; with several writers the
//!   weak form of Shao et al.): each read returned a write that overlaps it, or one that was not
//!   surely replaced when the read began. Reads need not agree with each other.
//! - **Staleness**: a write is surely replaced once a later write, one that began after its end,
//!   has ended too. The staleness of a read is the time since then, or the number of later writes
//!   that had ended when the read began.
//!
//! A failed `cas` is ignored, so all this is about reads and writes.
//!
//! This does not affect the verdict, so it gets a small budget. Staleness takes
//! O(n log n). The levels may need a search: if it does not end in time, the report says so.

use std::collections::BTreeMap;
use std::time::Duration;

use hashbrown::HashMap;
use smallvec::SmallVec;

use crate::budget::{Budget, BudgetTracker, Exhausted};
use crate::history::operation::Moment;
use crate::history::{History, ValueId};
use crate::model::options::Options;
use crate::objects::register::{Action, Decoder, NEVER, Operation};
use crate::report::details::WeakerGuarantees;
use crate::report::{Report, Verdict};
use crate::sort::Sort;
use crate::transactions::{
    Data, Goal, Header, Level, LevelStatus, OpKind, ParsedOp, Status, Table, Token, analyze,
};

/// The budget of this analysis. The check's deadline also applies.
const BUDGET: Budget = Budget {
    time: Duration::from_secs(3),
    memory_bytes: 64 << 20,
};

/// The part of the time that the search may take. The rest is for counting stale reads.
const SEARCH_TIME: Duration = Duration::from_millis(250);

/// Maximum number of nodes in a sentence.
const NODES_SHOWN: usize = 5;

/// Adds the guarantees that still hold to a report on registers that are not linearizable.
pub(super) fn add(history: &History, options: &Options, report: &mut Report) {
    if report.verdict != Verdict::Invalid {
        return;
    }
    let tracker = BudgetTracker::new(&Budget {
        time: options.budget.time.min(BUDGET.time),
        ..BUDGET
    });
    if let Ok(weaker) = Guarantees::find(history, options, &tracker) {
        report.explanation.push(weaker.sentence());
        report.details.weaker = Some(weaker.details());
    }
    let peak = tracker.peak_bytes() as u64;
    report.figures.memory_bytes = report.figures.memory_bytes.max(peak);
}

/// The guarantees that hold.
struct Guarantees {
    sequential: LevelStatus,
    causal: LevelStatus,
    staleness: Staleness,
    has_clock: bool,
}

impl Guarantees {
    fn find(
        history: &History,
        options: &Options,
        tracker: &BudgetTracker,
    ) -> Result<Self, Exhausted> {
        let decoder = Decoder::new(history, false);
        let initial = decoder.id(&options.initial);
        let mut steps = steps(history, options.by_key, &decoder, tracker)?;
        let _memory = tracker.hold(steps.capacity() * size_of::<Step>())?;
        let (sequential, causal) =
            session_levels(&steps, initial, &tracker.with_timeout(SEARCH_TIME));
        Ok(Guarantees {
            sequential,
            causal,
            staleness: Staleness::of(history, &mut steps, initial, tracker)?,
            has_clock: Moment::of(&history.op(history.len() - 1)).has_clock(),
        })
    }

    fn sentence(&self) -> String {
        let order = match (self.sequential, self.causal) {
            (LevelStatus::Holds, _) => "sequential consistency holds",
            (LevelStatus::Violated, LevelStatus::Holds) => {
                "causal consistency holds, sequential consistency does not"
            }
            (LevelStatus::Violated, LevelStatus::Undecided) => {
                "sequential consistency is violated, causal consistency was not decided"
            }
            (_, LevelStatus::Holds) => {
                "causal consistency holds, sequential consistency was not decided"
            }
            (_, LevelStatus::Violated) => "sequential and causal consistency are violated too",
            _ => "sequential and causal consistency were not decided",
        };
        let count = |number: u64, what: &str| match number {
            1 => format!("1 {what}"),
            _ => format!("{number} {what}s"),
        };
        let staleness = &self.staleness;
        let reads = if staleness.unwritten > 0 {
            let reads = count(staleness.unwritten, "read");
            format!("{reads} returned a value that no write could have stored by then")
        } else if staleness.stale == 0 {
            "every read is regular: none returned a value that a completed write had replaced"
                .to_owned()
        } else {
            let ms = staleness.longest_ns.div_ceil(1_000_000);
            format!(
                "{} returned a replaced value, at most {}{} old",
                count(staleness.stale, "read"),
                if self.has_clock {
                    format!("{ms} ms and ")
                } else {
                    String::new()
                },
                count(staleness.versions, "version"),
            )
        };
        let mut shares: Vec<(&String, &u64)> = staleness.nodes.iter().collect();
        shares.order_by(|(_, reads)| std::cmp::Reverse(**reads));
        let shares = shares.iter().take(NODES_SHOWN);
        let shares: Vec<String> = shares
            .map(|(node, reads)| format!("{reads} by {node}"))
            .collect();
        let shares = match &shares[..] {
            [] => String::new(),
            shares => format!(" ({})", shares.join(", ")),
        };
        format!("Weaker guarantees: {order}; {reads}{shares}.")
    }

    fn details(self) -> WeakerGuarantees {
        let staleness = self.staleness;
        WeakerGuarantees {
            sequential: self.sequential,
            causal: self.causal,
            regular_reads: staleness.stale == 0 && staleness.unwritten == 0,
            stale_reads: staleness.stale,
            stale_max_ms: staleness.longest_ns / 1_000_000,
            versions_behind_max: staleness.versions,
            wrong_reads_by_node: staleness.nodes,
        }
    }
}

/// An operation on one of the registers.
#[derive(Clone, Copy)]
struct Step {
    key: ValueId,
    process: u32,
    operation: Operation,
}

/// The reads and writes that may have happened, in order of invocation.
fn steps(
    history: &History,
    by_key: bool,
    decoder: &Decoder,
    tracker: &BudgetTracker,
) -> Result<Vec<Step>, Exhausted> {
    let is_alive = || tracker.check().is_ok();
    let Ok(Some(calls)) = history.calls_while(&is_alive) else {
        return Err(tracker.exhausted());
    };
    tracker.check_memory(calls.memory_bytes() + calls.len() * size_of::<Step>())?;
    let step = |call| {
        let operation = decoder.decode(call).ok()??;
        let row = operation.invoke as usize;
        let key = if by_key {
            history.key_column()[row]
        } else {
            ValueId::NULL
        };
        let process = history.process_column()[row];
        let is_ignored = matches!(operation.action, Action::Differs(_));
        (!is_ignored).then_some(Step {
            key,
            process,
            operation,
        })
    };
    Ok(calls.iter().filter_map(|&call| step(call)).collect())
}

/// Checks the sequential and the causal consistency of the registers.
fn session_levels(
    steps: &[Step],
    initial: u32,
    tracker: &BudgetTracker,
) -> (LevelStatus, LevelStatus) {
    let undecided = (LevelStatus::Undecided, LevelStatus::Undecided);
    let Some(table) = table(steps, initial, tracker) else {
        return undecided;
    };
    let analysis = analyze(&table, Goal::default(), tracker);
    if analysis.interrupted.is_some() {
        return undecided;
    }
    let sequential = analysis.status(Level::StrongSessionSerializable);
    (sequential, analysis.status(Level::Causal))
}

/// The operations as transactions. None if the budget does not suffice, or if one writes the
/// initial value: a read of it does not tell which of the two it returned.
fn table(steps: &[Step], initial: u32, tracker: &BudgetTracker) -> Option<Table> {
    const CHECK_EVERY: usize = 1 << 12;
    let writes_initial = |step: &Step| step.operation.action.written() == Some(initial);
    if steps.iter().any(writes_initial) {
        return None;
    }
    let mut table = Table::new(Data::Registers);
    let mut texts: [String; 3] = Default::default();
    for (number, (step, happened)) in steps.iter().zip(happened(steps)).enumerate() {
        if number.is_multiple_of(CHECK_EVERY) {
            tracker.check().ok()?;
            tracker.check_memory(2 * table.memory()).ok()?;
        }
        // An operation that may not have happened may not have read anything.
        let read = step.operation.action.observed().filter(|_| happened);
        let written = step.operation.action.written();
        for (text, id) in texts.iter_mut().zip([Some(step.key.raw()), read, written]) {
            text.clear();
            if let Some(id) = id {
                // Only equality matters. With this bit flipped, small integers have small ids.
                text.push_str(itoa::Buffer::new().format(id ^ 1 << 31));
            }
        }
        let token = |at: usize| Token::new(texts[at].as_bytes());
        let ops = [(OpKind::Read, read, 1), (OpKind::Write, written, 2)];
        let ops = ops.into_iter().filter_map(|(kind, value, at)| {
            Some(ParsedOp {
                kind,
                value: (value? != initial).then(|| token(at)),
                key: token(0),
            })
        });
        let header = Header {
            process: step.process,
            status: if happened {
                Status::Committed
            } else {
                Status::Unknown
            },
            invoked: step.operation.invoke,
            completed: Some(step.operation.ret).filter(|&row| row != NEVER),
        };
        table
            .push_parsed(header, &ops.collect::<SmallVec<[_; 2]>>())
            .expect("registers take every value");
    }
    Some(table)
}

/// For each operation, true if it certainly happened: it was acknowledged, or another one that
/// certainly happened read its value.
fn happened(steps: &[Step]) -> Vec<bool> {
    let is_unknown = |step: &Step| step.operation.ret == NEVER;
    let mut writers: HashMap<(ValueId, u32), Vec<usize>> = HashMap::new();
    for (at, step) in steps.iter().enumerate().filter(|(_, it)| is_unknown(it)) {
        if let Some(value) = step.operation.action.written() {
            writers.entry((step.key, value)).or_default().push(at);
        }
    }
    let mut happened: Vec<bool> = steps.iter().map(|step| !is_unknown(step)).collect();
    let mut known: Vec<usize> = (0..steps.len()).filter(|&at| happened[at]).collect();
    while let Some(step) = known.pop().map(|at| steps[at]) {
        let value = step.operation.action.observed();
        let read = value.and_then(|value| writers.remove(&(step.key, value)));
        for writer in read.unwrap_or_default() {
            happened[writer] = true;
            known.push(writer);
        }
    }
    happened
}

/// How stale the reads of a history are.
#[derive(Debug, Default, PartialEq, Eq)]
struct Staleness {
    /// The number of reads that returned a surely replaced value.
    stale: u64,
    longest_ns: u64,
    /// The largest number of versions that a read was behind.
    versions: u64,
    /// The number of reads that returned a value that no write could have stored by then.
    unwritten: u64,
    /// The number of all these reads for each node that answered them, where the history names it.
    nodes: BTreeMap<String, u64>,
}

impl Staleness {
    /// Sorts the steps by key.
    fn of(
        history: &History,
        steps: &mut [Step],
        initial: u32,
        tracker: &BudgetTracker,
    ) -> Result<Self, Exhausted> {
        steps.order_by_number(|step| step.key.raw());
        let mut all = Staleness::default();
        for steps in steps.chunk_by(|one, other| one.key == other.key) {
            tracker.check()?;
            let _memory = tracker.hold(steps.len() * Register::STEP_BYTES)?;
            Register::new(steps, initial).add_staleness(history, steps, &mut all);
        }
        Ok(all)
    }
}

/// The ends of the writes of one value, with their invocations. Most values are written once.
type Writes = SmallVec<[(u32, u32); 2]>;

/// The writes of one register. The initial value was written before everything else.
struct Register {
    initial: u32,
    by_value: HashMap<u32, Writes>,
    /// The ends of the writes that ended, in order, each with the write's invocation.
    ends: Vec<(u32, u32)>,
    /// The invocations of the writes, in order, each with the first end from there on.
    begins: Vec<(u32, u32)>,
}

/// A read of a value that was surely replaced.
struct StaleRead {
    invoked: u32,
    /// The end of the write that it returned; none for the initial value.
    write_ended: Option<u32>,
}

impl Register {
    /// Memory for each step: an entry of its own in `by_value`, and the two lists.
    const STEP_BYTES: usize = 96;

    fn new(steps: &[Step], initial: u32) -> Self {
        let mut by_value: HashMap<u32, Writes> = HashMap::new();
        let mut begins = Vec::new();
        for step in steps {
            let Operation { invoke, ret, .. } = step.operation;
            if let Some(value) = step.operation.action.written() {
                by_value.entry(value).or_default().push((ret, invoke));
                begins.push((invoke, ret));
            }
        }
        let mut ends: Vec<(u32, u32)> = begins.iter().map(|&(invoke, ret)| (ret, invoke)).collect();
        ends.retain(|&(ret, _)| ret != NEVER);
        ends.sort_unstable();
        for at in (1..begins.len()).rev() {
            begins[at - 1].1 = begins[at - 1].1.min(begins[at].1);
        }
        Self {
            initial,
            by_value,
            ends,
            begins,
        }
    }

    fn add_staleness(&self, history: &History, steps: &[Step], all: &mut Staleness) {
        let time_ns = |row: u32| history.row(row as usize).time;
        let mut blame = |row: u32| {
            if let Some(node) = history.node(row as usize) {
                let name = history.values().value(node);
                let name = name.as_str().unwrap_or_default().to_owned();
                *all.nodes.entry(name).or_default() += 1;
            }
        };
        let mut stale = Vec::new();
        for step in steps {
            let Action::Read(value) = step.operation.action else {
                continue;
            };
            let Operation { invoke, ret, .. } = step.operation;
            // If the read matches several writes, take the one that was replaced last.
            let writes = self.by_value.get(&value).map_or(&[][..], Writes::as_slice);
            let begun = writes.iter().filter(|(_, began)| *began < ret);
            let ends = begun.map(|&(end, _)| Some(end));
            let ends = ends.chain((value == self.initial).then_some(None));
            let Some((replaced, write_ended)) = ends.map(|end| (self.replaced(end), end)).max()
            else {
                all.unwritten += 1;
                blame(ret);
                continue;
            };
            if replaced < invoke {
                all.stale += 1;
                blame(ret);
                let stale_ns = time_ns(invoke).saturating_sub(time_ns(replaced));
                all.longest_ns = all.longest_ns.max(stale_ns);
                stale.push(StaleRead {
                    invoked: invoke,
                    write_ended,
                });
            }
        }
        all.versions = all.versions.max(self.versions_behind(&stale));
    }

    /// The row at which a write with this end, or the initial value, was surely replaced.
    fn replaced(&self, ended: Option<u32>) -> u32 {
        let is_before = |&(began, _): &(u32, u32)| ended.is_some_and(|end| began <= end);
        let later = self.begins.partition_point(is_before);
        self.begins.get(later).map_or(NEVER, |&(_, end)| end)
    }

    /// The largest number of versions that one of these reads, sorted by invocation, is behind.
    fn versions_behind(&self, stale: &[StaleRead]) -> u64 {
        // Counts the writes that have ended so far by their invocations, in a binary indexed tree
        // (Fenwick, 1994).
        let mut counts = vec![0_u64; self.begins.len() + 1];
        let place = |row: u32| self.begins.partition_point(|&(began, _)| began < row);
        let (mut ended, mut most) = (0, 0);
        for read in stale {
            while let Some(&(_, began)) = self.ends.get(ended).filter(|it| it.0 < read.invoked) {
                let mut at = place(began) + 1;
                while at < counts.len() {
                    counts[at] += 1;
                    at += at & at.wrapping_neg();
                }
                ended += 1;
            }
            let mut later = ended as u64;
            let mut at = read.write_ended.map_or(0, place);
            while at > 0 {
                later -= counts[at];
                at &= at - 1;
            }
            most = most.max(later);
        }
        most
    }
}
