//! Reduces a history that violates a level to a few transactions that still violate it.
//!
//! If the version order is unknown, a violation may be shown by search alone, or by a cycle as long
//! as the history. Then transactions are removed as long as the rest violates the level. Removing a
//! committed transaction proves nothing by itself, as reads of its writes would have no source. So
//! its outcome is treated as unknown first, and it is removed only if none of its writes is read.
//! An ambiguous read keeps all writers of its value, so such reads are left out wherever possible.

use std::ops::RangeInclusive;

use hashbrown::{HashMap, HashSet};

use super::sources::Sources;
use crate::budget::{BudgetTracker, Exhausted};
use crate::history::History;
use crate::level::LevelStatus;
use crate::model::options::Level;
use crate::transactions::analysis::analyze;
use crate::transactions::analysis::evaluate::Goal;
use crate::transactions::anomaly::{Dependency, Step};
use crate::transactions::proof::certificate::any_order_replays;
use crate::transactions::proof::order_search::{Effort, SEARCHABLE, SearchResult, search};
use crate::transactions::table::left_out::LeftOut;
use crate::transactions::table::writers::Writers;
use crate::transactions::table::{Data, Header, NEVER, Status, Table};

/// A result with more transactions is of no use to a reader.
const TXNS_MAX: usize = 100;

/// A result with more transactions is reduced further, by leaving out single reads.
const TXNS_FEW: usize = 6;

/// A history with this many transactions is first divided into so many stretches.
pub(super) const TXNS_MANY: usize = 2_000;
const STRETCHES: usize = 16;

/// The limit for trying all orders, in events.
const REPLAY_STEPS: u32 = 200_000;

/// Transactions that violate a level, whatever others did and whatever the version order is.
pub(crate) struct Core {
    pub(crate) level: Level,
    /// In order of invocation.
    pub(crate) txns: Vec<CoreTxn>,
    /// The dependencies between them that hold for every version order.
    pub(crate) steps: Vec<Step>,
    /// The ambiguous reads that the violation needs.
    pub(crate) ambiguous: Vec<AmbiguousRead>,
    /// The versions whose reads do not matter.
    pub(crate) ignored: HashSet<u32>,
    /// True if all orders were tried and none replays. None if there are too many.
    pub(crate) confirmed: Option<bool>,
}

pub(crate) struct AmbiguousRead {
    pub(crate) txn: u32,
    /// A version with the key and the value that it returned.
    pub(crate) version: u32,
    /// The transactions whose writes it may have observed.
    pub(crate) writers: Vec<u32>,
    /// True if real time excludes other writers of the value. Otherwise there are none, or they aborted.
    pub(crate) is_by_time: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct CoreTxn {
    pub(crate) txn: u32,
    /// Its outcome is treated as unknown: its reads and its end do not matter.
    pub(crate) writes_only: bool,
}

/// Minimizes a history that violates the level of the goal. Returns the reason if that fails.
/// `suspects` are the transactions of a long anomaly, if one is known.
pub(crate) fn minimize(
    history: &History,
    table: &Table,
    suspects: &[u32],
    goal: Goal,
    budget: &BudgetTracker,
) -> Result<Core, String> {
    // Without phantoms the two levels are the same, and only a search can use ambiguous reads.
    let is_serial =
        goal.level == Level::RepeatableRead && table.data() == Data::Registers && !table.has_misses;
    let (named, level) = (
        goal.level,
        if is_serial {
            Level::Serializable
        } else {
            goal.level
        },
    );
    let goal = Goal { level, ..goal };
    let mut minimizer = Minimizer {
        history,
        table,
        goal,
        budget,
        effort: Effort::brief(table),
        sources: Sources::new(table, goal.level),
        ambiguous: HashSet::new(),
        ignored: HashSet::new(),
    };
    let part = minimizer.violating_part(suspects)?;
    let mut txns = minimizer.remove_txns(minimizer.violating_prefix(&part));
    if !minimizer.ambiguous.is_empty() {
        txns = minimizer.remove_ambiguous_reads(txns);
        txns = minimizer.remove_txns(txns);
    }
    while table.data() == Data::Registers && txns.len() > TXNS_FEW {
        let fewer = minimizer.remove_sources(txns.clone());
        if fewer.len() == txns.len() {
            break;
        }
        txns = minimizer.remove_txns(fewer);
    }
    if txns.len() > TXNS_MAX {
        budget.check()?;
        return Err("too many transactions are involved".into());
    }
    // Few transactions are left, so this is fast.
    let budget = BudgetTracker::unlimited();
    let part = minimizer.table_of(&txns, &budget)?;
    let writers = Writers::new(&part, &budget)?;
    let replays = any_order_replays(&part, &writers, goal.level, REPLAY_STEPS);
    Ok(Core {
        level: named,
        steps: minimizer.steps(&txns),
        ambiguous: minimizer.ambiguous_reads(&txns),
        txns,
        ignored: minimizer.ignored,
        confirmed: replays.map(|replays| !replays),
    })
}

struct Minimizer<'a> {
    history: &'a History,
    table: &'a Table,
    goal: Goal,
    budget: &'a BudgetTracker,
    /// The limit of each search. A part that needs more counts as not violating the level.
    effort: Effort,
    sources: Sources<'a>,
    /// The ambiguous reads that count.
    ambiguous: HashSet<LeftOut>,
    /// The versions whose reads do not count.
    ignored: HashSet<u32>,
}

impl Minimizer<'_> {
    /// A stretch of the history that violates the level by itself, or else all of it. Most violations are
    /// local, and to search a stretch is far cheaper.
    fn violating_part(&mut self, suspects: &[u32]) -> Result<Vec<CoreTxn>, String> {
        // A stretch needs to know which ambiguous reads count.
        let is_ambiguous = self.table.ambiguous().is_some();
        if is_ambiguous {
            self.reproduce()?;
        }

        let all = self.all();
        let stretch = self.stretch_of(&all, suspects);
        let Some(mut stretch) = stretch.or_else(|| self.violating_stretch(&all)) else {
            if !is_ambiguous {
                self.reproduce()?;
            }
            return Ok(all);
        };
        while let Some(shorter) = self.violating_stretch(&stretch) {
            stretch = shorter;
        }
        Ok(stretch)
    }

    /// Finds out whether the violation needs ambiguous reads, and how much effort shows it.
    fn reproduce(&mut self) -> Result<(), String> {
        let table = self.table;
        if !self.is_searched() {
            return Ok(());
        }
        let all: HashSet<LeftOut> = table
            .txns()
            .flat_map(|it| table.left_out(it))
            .copied()
            .collect();
        let mut choices = vec![HashSet::new()];
        choices.extend((!all.is_empty()).then_some(all));
        while !choices.is_empty() {
            for ambiguous in std::mem::take(&mut choices) {
                self.ambiguous = ambiguous;
                match self.search(&self.all())? {
                    SearchResult::Refuted => return Ok(()),
                    SearchResult::Unfinished => choices.push(std::mem::take(&mut self.ambiguous)),
                    SearchResult::Proven(_) | SearchResult::Undecided(_) => {}
                }
            }
            self.effort = self.effort.increased();
        }
        Err("it depends on the assumptions about the order of writes".into())
    }

    /// Leaves out one ambiguous read after the other.
    fn remove_ambiguous_reads(&mut self, mut txns: Vec<CoreTxn>) -> Vec<CoreTxn> {
        for read in self.counting_reads(&txns).collect::<Vec<_>>() {
            self.ambiguous.remove(&read);
            let fewer = self.without_unread(txns.clone());
            if self.violates(&fewer) == Ok(true) {
                txns = fewer;
            } else {
                self.ambiguous.insert(read);
            }
        }
        txns
    }

    /// Leaves out all reads of one transaction after the other, where that removes the transaction.
    fn remove_sources(&mut self, mut txns: Vec<CoreTxn>) -> Vec<CoreTxn> {
        for CoreTxn { txn, .. } in txns.clone() {
            if self.budget.check().is_err() {
                break;
            }
            let before = self.ignored.clone();
            self.ignored.extend(self.table.written(txn));
            let mut fewer = txns.clone();
            for it in &mut fewer {
                it.writes_only |= it.txn == txn;
            }
            let fewer = self.without_unread(fewer);
            if fewer.len() < txns.len() && self.violates(&fewer) == Ok(true) {
                txns = fewer;
            } else {
                self.ignored = before;
            }
        }
        txns
    }

    /// The ambiguous reads of these transactions that count.
    fn counting_reads(&self, txns: &[CoreTxn]) -> impl Iterator<Item = LeftOut> {
        let readers = txns.iter().filter(|it| !it.writes_only);
        let reads = readers.flat_map(|it| self.table.left_out(it.txn));
        reads.copied().filter(|it| self.ambiguous.contains(it))
    }

    fn ambiguous_reads(&self, txns: &[CoreTxn]) -> Vec<AmbiguousRead> {
        let describe = |read: LeftOut| {
            let sources = self.sources.of(&[read]);
            let others = txns.iter().map(|it| it.txn).filter(|&it| it != read.txn);
            AmbiguousRead {
                txn: read.txn,
                version: read.version,
                writers: others.filter(|&it| sources.contain(it)).collect(),
                is_by_time: self.sources.respects_real_time,
            }
        };
        self.counting_reads(txns).map(describe).collect()
    }

    /// Weakens and removes chunks of transactions, with smaller and smaller chunks.
    fn remove_txns(&self, mut txns: Vec<CoreTxn>) -> Vec<CoreTxn> {
        let mut chunk = txns.len().div_ceil(2);
        while chunk > 0 {
            let count = txns.len();
            let mut end = txns.len();
            while end > 0 {
                if self.budget.check().is_err() {
                    return txns;
                }
                let start = end.saturating_sub(chunk);
                let mut fewer = txns.clone();
                for it in &mut fewer[start..end] {
                    it.writes_only = true;
                }
                let fewer = self.without_unread(fewer);
                if fewer != txns && self.violates(&fewer) == Ok(true) {
                    txns = fewer;
                }
                end = start.min(txns.len());
            }
            if txns.len() == count || chunk > 1 {
                chunk /= 2;
            }
        }
        txns
    }

    /// All transactions that may have committed.
    fn all(&self) -> Vec<CoreTxn> {
        let table = self.table;
        let txns = table
            .txns()
            .filter(|&txn| table.status(txn) != Status::Aborted);
        let txns = txns.map(|txn| CoreTxn {
            txn,
            writes_only: table.status(txn) == Status::Unknown,
        });
        self.without_unread(txns.collect())
    }

    /// Those of some transactions that ended in these rows. The outcome of the others is unknown, but they
    /// remain if they were read: without real time, a read may observe a write that began later.
    fn ended_in(&self, txns: &[CoreTxn], rows: RangeInclusive<u32>) -> Vec<CoreTxn> {
        let txns = txns.iter().map(|it| CoreTxn {
            txn: it.txn,
            writes_only: it.writes_only || !rows.contains(&self.table.completed(it.txn)),
        });
        self.without_unread(txns.collect())
    }

    /// The rows at which the committed ones among some transactions ended, in order.
    fn ends(&self, txns: &[CoreTxn]) -> Vec<u32> {
        let committed = txns.iter().filter(|it| !it.writes_only);
        let mut ends: Vec<u32> = committed.map(|it| self.table.completed(it.txn)).collect();
        ends.sort_unstable();
        ends
    }

    /// The stretch of a long history in which the suspects ran, if it violates the level.
    fn stretch_of(&self, txns: &[CoreTxn], suspects: &[u32]) -> Option<Vec<CoreTxn>> {
        if txns.len() < TXNS_MANY {
            return None;
        }
        let ends = suspects.iter().map(|&txn| self.table.completed(txn));
        let ends = ends.filter(|&row| row != NEVER);
        let stretch = self.ended_in(txns, ends.clone().min()?..=ends.max()?);
        (self.violates(&stretch) == Ok(true)).then_some(stretch)
    }

    /// The first stretch of many transactions that violates the level.
    fn violating_stretch(&self, txns: &[CoreTxn]) -> Option<Vec<CoreTxn>> {
        let ends = self.ends(txns);
        if ends.len() < TXNS_MANY {
            return None;
        }

        // Each stretch overlaps the next by an eighth.
        let stride = ends.len() / STRETCHES;
        let firsts = (0..ends.len()).step_by(stride);
        let mut stretches = firsts
            .take_while(|_| self.budget.check().is_ok())
            .map(|first| {
                let last = (first + stride + stride / 8).min(ends.len() - 1);
                self.ended_in(txns, ends[first]..=ends[last])
            });
        stretches.find(|stretch| self.violates(stretch) == Ok(true))
    }

    /// The shortest prefix of some transactions that violates the level.
    fn violating_prefix(&self, txns: &[CoreTxn]) -> Vec<CoreTxn> {
        let ends = self.ends(txns);
        let (mut low, mut high) = (0, ends.len().saturating_sub(1));
        while low < high && self.budget.check().is_ok() {
            let middle = low.midpoint(high);
            if self.violates(&self.ended_in(txns, 0..=ends[middle])) == Ok(true) {
                high = middle;
            } else {
                low = middle + 1;
            }
        }
        self.ended_in(txns, 0..=ends.get(high).copied().unwrap_or(NEVER))
    }

    /// Removes the transactions of unknown outcome whose writes were not read.
    fn without_unread(&self, mut txns: Vec<CoreTxn>) -> Vec<CoreTxn> {
        let table = self.table;
        let mut is_version_read = vec![false; table.version_count()];
        let readers = txns.iter().filter(|it| !it.writes_only);
        for op in readers.flat_map(|it| table.reads(it.txn)) {
            let versions = match table.data() {
                Data::Lists => table.list(op),
                Data::Registers => &[table.version_read(op)],
            };
            for &version in versions {
                is_version_read[version as usize] = true;
            }
        }
        for &version in &self.ignored {
            is_version_read[version as usize] = false;
        }

        let ambiguous: Vec<LeftOut> = self.counting_reads(&txns).collect();
        let sources = self.sources.of(&ambiguous);
        let is_read = |txn| {
            table.written(txn).any(|it| is_version_read[it as usize])
                || (!ambiguous.is_empty() && sources.contain(txn))
        };
        txns.retain(|it| !it.writes_only || is_read(it.txn));
        txns
    }

    /// True if one search decides the level, which is cheaper than a whole analysis.
    fn is_searched(&self) -> bool {
        self.table.data() == Data::Registers && SEARCHABLE.contains(&self.goal.level)
    }

    fn search(&self, txns: &[CoreTxn]) -> Result<SearchResult, Exhausted> {
        let mut part = self.table_of(txns, self.budget)?;
        // The solver may serve a read with another write of its value, so the replay must allow that.
        part.is_of_objects = self.table.is_of_objects;
        let writers = Writers::new(&part, self.budget)?;
        search(
            &part,
            &writers,
            None,
            self.goal.level,
            self.effort,
            self.budget,
        )
    }

    /// True if these transactions are known to violate the level.
    fn violates(&self, txns: &[CoreTxn]) -> Result<bool, Exhausted> {
        if self.is_searched() {
            return Ok(matches!(self.search(txns)?, SearchResult::Refuted));
        }
        let analysis = analyze(&self.table_of(txns, self.budget)?, self.goal, self.budget);
        Ok(analysis.status(self.goal.level) == LevelStatus::Violated)
    }

    /// A table of these transactions alone.
    fn table_of(&self, txns: &[CoreTxn], budget: &BudgetTracker) -> Result<Table, Exhausted> {
        let (history, table) = (self.history, self.table);
        let mut part = table.empty_copy();
        let mut copies = HashMap::new();
        for (round, it) in (0..).zip(txns) {
            budget.check_round(round)?;
            let (invoked, completed) = (table.invoked(it.txn), table.completed(it.txn));
            let (status, row) = if it.writes_only {
                (Status::Unknown, invoked)
            } else {
                (Status::Committed, completed)
            };
            let header = Header {
                process: table.process(it.txn),
                status,
                invoked,
                completed: (!it.writes_only).then_some(completed),
            };
            if table.is_rewritten() || table.data() == Data::Registers {
                part.push_copy(header, table, it.txn, &mut copies, &self.ignored);
                for read in self.counting_reads(std::slice::from_ref(it)) {
                    part.push_left_out(table, read);
                }
                continue;
            }
            let value = history.value_column()[row as usize];
            let json = history.values().json_bytes(value).unwrap_or_default();
            part.push(header, json).expect("it was parsed before");
        }
        Ok(part)
    }

    /// The read dependencies, and the order by real time or by process if the level requires it.
    fn steps(&self, txns: &[CoreTxn]) -> Vec<Step> {
        let (table, level) = (self.table, self.goal.level);
        let mut writer: HashMap<u32, u32> = HashMap::new();
        for it in txns {
            writer.extend(table.written(it.txn).map(|version| (version, it.txn)));
        }
        let mut steps: Vec<Step> = Vec::new();
        for &CoreTxn { txn: to, .. } in txns.iter().filter(|it| !it.writes_only) {
            for version in table.reads(to).map(|op| table.version_read(op)) {
                let Some(&from) = writer.get(&version) else {
                    continue;
                };
                let is_known = steps.iter().any(|it| (it.from, it.to) == (from, to));
                if from != to && !is_known {
                    steps.push(Step::new(from, to, Dependency::Wr { version }));
                }
            }
        }
        let order = |from: &CoreTxn, to: &CoreTxn| {
            let in_time = level.implies(Level::StrongSnapshotIsolation)
                && !from.writes_only
                && table.completed(from.txn) < table.invoked(to.txn);
            let in_process = level.implies(Level::Causal)
                && from.txn < to.txn
                && table.process(from.txn) == table.process(to.txn);
            match (in_time, in_process) {
                (true, _) => Some(Dependency::Realtime),
                (_, true) => Some(Dependency::Process),
                _ => None,
            }
        };
        for from in txns {
            for to in txns {
                let Some(dependency) = order(from, to) else {
                    continue;
                };
                let is_between =
                    |it: &CoreTxn| order(from, it).is_some() && order(it, to).is_some();
                if !txns.iter().any(is_between) {
                    steps.push(Step::new(from.txn, to.txn, dependency));
                }
            }
        }
        steps
    }
}
