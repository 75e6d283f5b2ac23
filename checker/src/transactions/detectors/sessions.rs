//! Session guarantees (Terry et al., *Session Guarantees for Weakly Consistent Replicated Data*, 1994).
//!
//! Each guarantee makes some writes *visible* to a read, which must return one of them or a later
//! version. Some also order the writes of a key. For lists the order is known. For registers, each
//! such demand is an edge between two versions, and the guarantee holds if there is no cycle.

use std::ops::Range;

use hashbrown::{HashMap, HashSet};

use super::rw_register::infer_order;
use crate::budget::{BudgetTracker, Exhausted, Meter};
use crate::model::options::Assume;
use crate::transactions::anomaly::{Dependency, Evidence, Findings, Guarantee, Step};
use crate::transactions::graph::components::Components;
use crate::transactions::rows::{Pairs, Rows};
use crate::transactions::table::writers::Writers;
use crate::transactions::table::{Data, Table};

pub(crate) enum Outcome {
    Holds,
    Violated(Evidence),
    /// Sessions disagree on the order of some writes, which PRAM allows. It may hide a violation.
    Disagreement,
}

/// By process and key: versions, each with the transaction of the process that wrote or observed it.
type Versions = HashMap<(u32, u32), Vec<(u32, u32)>>;

/// `earlier` must not come after `later`, which `txn` read or wrote.
#[derive(Clone, Copy)]
struct Demand {
    txn: u32,
    earlier: u32,
    later: u32,
    /// The transactions through which `earlier` reached `txn`.
    via: [u32; 3],
}

struct Sessions<'a> {
    table: &'a Table,
    writers: &'a Writers,
    written: Versions,
    /// All writes of the transactions that a process has read from.
    observed: Versions,
    /// The demands on registers, by their versions.
    edges: HashMap<(u32, u32), Demand>,
    violated: Option<Demand>,
}

/// Ambiguous reads are left out.
pub(crate) fn check(
    table: &Table,
    guarantee: Guarantee,
    budget: &BudgetTracker,
) -> Result<Outcome, Exhausted> {
    const ENTRY_BYTES: usize = 64;
    let writers = &Writers::new(table, budget)?;
    let mut this = Sessions {
        table,
        writers,
        written: Versions::new(),
        observed: Versions::new(),
        edges: HashMap::new(),
        violated: None,
    };
    let (mut memory, mut known) = (Meter::new(budget, 0), HashSet::new());
    let fixed_bytes = table.memory() + ENTRY_BYTES * table.value_count();
    for txn in writers.effective_txns() {
        memory.check()?;
        memory.hold(fixed_bytes + ENTRY_BYTES * known.len())?;
        for version in table.reads(txn).map(|it| table.version_read(it)) {
            if let Some(writer) = writers
                .effective_writer(version)
                .filter(|&it| table.is_own_later_write(txn, it))
            {
                return Ok(Outcome::Violated(Evidence::Cycle(vec![
                    Step::new(txn, writer, Dependency::Process),
                    Step::new(writer, txn, Dependency::Wr { version }),
                ])));
            }
        }
        let process = table.process(txn);
        add(&mut this.written, table, writers, txn, txn);
        for source in this
            .sources(txn)
            .into_iter()
            .filter(|&it| known.insert((process, it)))
        {
            add(&mut this.observed, table, writers, txn, source);
        }
    }
    let mut readers: HashMap<u32, Reader> = HashMap::new();
    for txn in writers.effective_txns() {
        memory.check()?;
        memory.hold(fixed_bytes + ENTRY_BYTES * (known.len() + this.edges.len()))?;
        this.add_demands(
            txn,
            guarantee,
            readers.entry(table.process(txn)).or_default(),
        );
        if let Some(demand) = this.violated {
            return Ok(Outcome::Violated(this.evidence(demand)));
        }
    }
    if table.data() == Data::Lists {
        return Ok(Outcome::Holds);
    }
    this.find_cycle(guarantee, budget)
}

/// Adds the last writes of `writer` to the versions of the process of `txn`.
fn add(versions: &mut Versions, table: &Table, writers: &Writers, txn: u32, writer: u32) {
    let is_last = |it: &u32| table.data() == Data::Lists || !writers.is_intermediate(*it);
    for version in table.written(writer).filter(is_last) {
        let entry = versions.entry((table.process(txn), table.key_of(version)));
        entry.or_default().push((txn, version));
    }
}

/// The versions of a process and a key from some transactions.
fn between(versions: &Versions, of: (u32, u32), txns: Range<u32>) -> &[(u32, u32)] {
    let all = versions.get(&of).map_or(&[][..], Vec::as_slice);
    let [start, end] = [txns.start, txns.end].map(|txn| all.partition_point(|it| it.0 < txn));
    &all[start..end]
}

/// What a process has read so far.
#[derive(Default)]
struct Reader {
    /// By key: its last transaction that read another one's write of the key, and that version.
    last_reads: HashMap<u32, (u32, u32)>,
    /// By process: the last transaction of it that was read from, and the reader.
    sources: HashMap<u32, [u32; 2]>,
}

impl Sessions<'_> {
    /// The other transactions that a transaction read from.
    fn sources(&self, txn: u32) -> Vec<u32> {
        let versions = self.table.reads(txn).map(|it| self.table.version_read(it));
        let sources = versions.filter_map(|it| self.writers.effective_writer(it));
        let mut sources: Vec<u32> = sources.filter(|&it| it != txn).collect();
        sources.sort_unstable();
        sources.dedup();
        sources
    }

    fn add_demands(&mut self, txn: u32, guarantee: Guarantee, reader: &mut Reader) {
        use Guarantee::{MonotonicReads, MonotonicWrites, Pram, ReadYourWrites, WritesFollowReads};
        let (table, sources) = (self.table, self.sources(txn));
        let is_list = table.data() == Data::Lists;
        for &op in table.ops(txn) {
            let (later, is_read) = (table.version(op), op.written().is_none());
            // The writes of a process to a register are in order, so only the last one matters.
            let written = |end: u32, via: [u32; 2]| {
                let earlier = between(&self.written, (table.process(via[0]), op.key), 0..end);
                let earlier = earlier
                    .iter()
                    .rev()
                    .take(if is_list { usize::MAX } else { 1 });
                earlier.map(move |it| (it.1, [via[0], via[0], via[1]]))
            };
            let observed = |txns: Range<u32>, via: [u32; 2]| {
                let versions = between(&self.observed, (table.process(via[0]), op.key), txns);
                versions
                    .iter()
                    .map(move |it| (it.1, [it.0, via[0], via[1]]))
            };
            let mut visible: Vec<(u32, [u32; 3])> = Vec::new();
            let has = |part: Guarantee| guarantee == part || guarantee == Pram;
            if has(ReadYourWrites) && (is_read || !is_list) || has(MonotonicWrites) && !is_read {
                visible.extend(written(txn, [txn; 2]));
            }
            let current = sources.iter().map(|&source| [source, txn]);
            for via in reader
                .sources
                .values()
                .copied()
                .chain(current)
                .filter(|_| is_read)
            {
                if has(MonotonicWrites) {
                    let is_included = guarantee == Pram && via[1] != txn;
                    visible.extend(written(via[0] + u32::from(is_included), via));
                } else if guarantee == WritesFollowReads
                    && self.writers.writer(later) != Some(via[0])
                {
                    visible.extend(observed(0..via[0] + 1, via));
                }
            }
            if guarantee == WritesFollowReads && !is_read {
                visible.extend(observed(0..txn + 1, [txn; 2]));
            } else if guarantee == MonotonicReads && is_read {
                // What it had observed before its last read precedes the version of that read.
                let last = reader.last_reads.get(&op.key);
                visible.extend(last.map(|&(by, version)| (version, [by; 3])));
                visible.extend(observed(last.map_or(0, |it| it.0)..txn, [txn; 2]));
            }
            for (earlier, via) in visible
                .into_iter()
                .filter(|_| table.is_compatible(op) || !is_read)
            {
                self.demand(
                    Demand {
                        txn,
                        earlier,
                        later,
                        via,
                    },
                    is_read,
                );
            }
        }
        for op in table.reads(txn) {
            let writer = self.writers.effective_writer(table.version_read(op));
            if writer.is_some_and(|it| it != txn) {
                reader
                    .last_reads
                    .insert(op.key, (txn, table.version_read(op)));
            }
        }
        for source in sources {
            let last = reader.sources.entry(table.process(source)).or_default();
            *last = [source, txn].max(*last);
        }
    }

    fn demand(&mut self, demand: Demand, is_read: bool) {
        let (
            table,
            Demand {
                txn,
                earlier,
                later,
                ..
            },
        ) = (self.table, demand);
        let writer = self.writers.effective_writer(later);
        let is_violated = match table.data() {
            _ if table.is_initial(later) => true,
            Data::Lists => table.lists().position(earlier) > table.lists().position(later),
            Data::Registers => {
                let is_own = is_read && writer == Some(txn);
                if writer.is_some() && writer != self.writers.writer(earlier) && !is_own {
                    self.edges.entry((earlier, later)).or_insert(demand);
                }
                false
            }
        };
        self.violated = self.violated.or(is_violated.then_some(demand));
    }

    fn writer(&self, version: u32) -> u32 {
        self.writers.writer(version).expect("it was written")
    }

    /// How the earlier version reached the transaction.
    fn path(&self, demand: Demand) -> Vec<Step> {
        let mut txns = [
            &[self.writer(demand.earlier)],
            &demand.via[..],
            &[demand.txn],
        ]
        .concat();
        txns.dedup();
        let step = |pair: &[u32]| {
            let mut versions = self
                .table
                .reads(pair[1])
                .map(|it| self.table.version_read(it));
            let read = versions.find(|&it| self.writers.writer(it) == Some(pair[0]));
            Step::new(
                pair[0],
                pair[1],
                read.map_or(Dependency::Process, |version| Dependency::Wr { version }),
            )
        };
        txns.windows(2).map(step).collect()
    }

    fn is_of_write(&self, demand: Demand) -> bool {
        self.table.written(demand.txn).any(|it| it == demand.later)
    }

    fn evidence(&self, demand: Demand) -> Evidence {
        let (
            Demand {
                txn,
                earlier,
                later,
                ..
            },
            mut path,
        ) = (demand, self.path(demand));
        if self.is_of_write(demand) {
            path.push(Step::new(
                txn,
                self.writer(earlier),
                Dependency::Ww {
                    before: later,
                    after: earlier,
                },
            ));
            return Evidence::Cycle(path);
        }
        Evidence::MissedWrite {
            reader: txn,
            version: later,
            newer: earlier,
            path,
        }
    }

    fn find_cycle(
        &self,
        guarantee: Guarantee,
        budget: &BudgetTracker,
    ) -> Result<Outcome, Exhausted> {
        let table = self.table;
        let known = infer_order(
            table,
            self.writers,
            Assume::default(),
            &mut Findings::default(),
            budget,
        )?;
        let mut pairs: Pairs = self.edges.keys().copied().collect();
        pairs.sort_unstable();
        for version in 0..table.value_count() as u32 {
            pairs.extend(known.row(version).iter().map(|&next| (version, next)));
        }
        let rows = Rows::new(table.version_count(), &pairs);
        let components = Components::of_rows(&rows, budget)?;
        for members in &components.members {
            let (mut steps, mut paths, mut readers) = (Vec::new(), Vec::new(), HashSet::new());
            for pair in components.shortest_cycle(&rows, members[0]).windows(2) {
                let (before, after) = (pair[0], pair[1]);
                let step =
                    |dependency| Step::new(self.writer(before), self.writer(after), dependency);
                match self.edges.get(&(before, after)) {
                    None => steps.push(step(Dependency::Ww { before, after })),
                    Some(&demand) if self.is_of_write(demand) => steps.extend(self.path(demand)),
                    Some(demand) => {
                        readers.insert(table.process(demand.txn));
                        paths.extend(self.path(*demand));
                        steps.push(step(Dependency::Visible {
                            reader: demand.txn,
                            read: after,
                            older: before,
                        }));
                    }
                }
            }
            if guarantee != Guarantee::Pram || readers.len() < 2 {
                return Ok(Outcome::Violated(Evidence::CycleOfViews { steps, paths }));
            }
        }
        Ok(if components.is_empty() {
            Outcome::Holds
        } else {
            Outcome::Disagreement
        })
    }
}
