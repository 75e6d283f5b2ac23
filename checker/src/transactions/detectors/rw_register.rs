//! Registers: the order of versions as far as it can be inferred, and anomalies of single reads.
//!
//! A read of a register returns one version and nothing about earlier ones, so only a part of the
//! version order is known: the initial version is the first; a transaction that reads a version and
//! then writes the key wrote a later one; and a transaction's own writes are in order. [`Assume`]
//! adds the user's assumptions. Every order that explains the history respects the
//! inferred one, so each anomaly found is real. But if none is found, a level is undecided unless
//! the versions of every key are totally ordered or a serial order was found.

use hashbrown::{HashMap, HashSet};
use rayon::slice::ParallelSliceMut;

use crate::budget::{BudgetTracker, Exhausted};
use crate::model::options::Assume;
use crate::parallel::in_parallel;
use crate::transactions::anomaly::{AnomalyKind, Evidence, Findings};
use crate::transactions::graph::components::{COMPONENT_BYTES, Components};
use crate::transactions::rows::{Pairs, Rows};
use crate::transactions::table::left_out::Reread;
use crate::transactions::table::writers::Writers;
use crate::transactions::table::{MicroOp, NEVER, OpKind, Table};

/// Infers the order of versions. Returns for each version later ones, though not necessarily all.
pub(crate) fn infer_order(
    table: &Table,
    writers: &Writers,
    assume: Assume,
    findings: &mut Findings,
    budget: &BudgetTracker,
) -> Result<Rows, Exhausted> {
    let mut pairs = Pairs::new();
    for txn in writers.effective_txns() {
        budget.check_round(txn)?;
        order_by_txn(table, writers, txn, &mut pairs, findings);
    }
    if assume.linearizable_keys {
        order_by_time(table, writers, &mut pairs, budget)?;
    } else if assume.sequential_keys {
        order_by_process(table, writers, &mut pairs, budget)?;
    }
    pairs.par_sort_unstable();
    pairs.dedup();
    let check_memory = |pairs: &Pairs| {
        let rows = Rows::bytes(table.version_count(), pairs.len());
        budget.check_memory(pairs.capacity() * size_of::<(u32, u32)>() + rows)
    };
    check_memory(&pairs)?;
    drop_cycles(table, &mut pairs, findings, budget)?;
    let mut has_earlier = vec![false; table.version_count()];
    for (_, later) in &pairs {
        has_earlier[*later as usize] = true;
    }
    for txn in writers.effective_txns() {
        budget.check_round(txn)?;
        let first = table.written(txn).filter(|&it| !has_earlier[it as usize]);
        pairs.extend(first.map(|version| (table.initial(table.key_of(version)), version)));
    }
    check_memory(&pairs)?;
    Ok(Rows::new(table.version_count(), &pairs).sorted())
}

/// True if the inferred order of every key's versions is total.
pub(crate) fn is_total(table: &Table, writers: &Writers, order: &Rows) -> bool {
    let mut versions = vec![0_u32; table.key_count()];
    for txn in writers.effective_txns() {
        for version in table.written(txn) {
            versions[table.key_of(version) as usize] += 1;
        }
    }
    (0..).zip(versions).all(|(key, versions)| {
        let mut at = table.initial(key);
        let mut length = 0;
        while let [next] = order.row(at) {
            at = *next;
            length += 1;
        }
        length == versions
    })
}

/// Orders each write after the version of its key that the transaction last read or wrote.
fn order_by_txn(
    table: &Table,
    writers: &Writers,
    txn: u32,
    pairs: &mut Pairs,
    findings: &mut Findings,
) {
    let ops = table.ops(txn);
    for (at, op) in ops.iter().enumerate() {
        let Some(version) = op.written() else {
            continue;
        };
        let Some(earlier) = op.on_same_key(&ops[..at]).next_back() else {
            continue;
        };
        let before = table.version(earlier);
        if table.is_initial(before) || before == version {
            continue;
        }
        if writers.effective_writer(before).is_some() {
            pairs.push((before, version));
        } else if let Some(by) = writers.writer(before) {
            findings.add(AnomalyKind::DirtyUpdate, || Evidence::DirtyUpdate {
                aborted: before,
                committed: version,
                writers: [by, txn],
            });
        }
    }
}

/// The key and the version of the micro-operation at `at`, if it shows the state of the register
/// before or after the transaction: the first read of a key, unless a write came before, and the
/// last write.
fn external(table: &Table, writers: &Writers, ops: &[MicroOp], at: usize) -> Option<(u32, u32)> {
    let op = ops[at];
    let version = match op.written() {
        Some(version) if !writers.is_intermediate(version) => version,
        None if !ops[..at].iter().any(|earlier| earlier.key == op.key) => table.version_read(op),
        _ => return None,
    };
    writers.effective_writer(version).map(|_| (op.key, version))
}

fn order_by_process(
    table: &Table,
    writers: &Writers,
    pairs: &mut Pairs,
    budget: &BudgetTracker,
) -> Result<(), Exhausted> {
    let mut last: HashMap<(u32, u32), u32> = HashMap::new();
    for txn in writers.effective_txns() {
        budget.check_round(txn)?;
        let ops = table.ops(txn);
        for (key, version) in (0..ops.len()).filter_map(|at| external(table, writers, ops, at)) {
            let previous = last.insert((table.process(txn), key), version);
            let previous = previous.filter(|&previous| previous != version);
            pairs.extend(previous.map(|previous| (previous, version)));
        }
    }
    Ok(())
}

/// A transaction's observation of one key.
struct Access {
    invoked: u32,
    completed: u32,
    version: u32,
}

/// Orders what each transaction observed after what was observed before it began, key by key.
fn order_by_time(
    table: &Table,
    writers: &Writers,
    pairs: &mut Pairs,
    budget: &BudgetTracker,
) -> Result<(), Exhausted> {
    let keys = {
        let accesses_max = table.op_count();
        let bytes = accesses_max * size_of::<(u32, u32)>();
        budget.check_memory(bytes + Rows::bytes(table.key_count(), accesses_max))?;
        let mut accesses = Pairs::with_capacity(accesses_max);
        for txn in writers.effective_txns() {
            budget.check_round(txn)?;
            let ops = table.ops(txn);
            let keys = (0..ops.len()).filter_map(|at| external(table, writers, ops, at));
            accesses.extend(keys.map(|(key, _)| (key, txn)));
        }
        Rows::new(table.key_count(), &accesses)
    };
    let found = in_parallel(table.key_count(), 1 << 10, budget, &|part| {
        let pairs = part.map(|key| order_key_by_time(table, writers, key, keys.row(key)));
        pairs.flatten().collect::<Pairs>()
    })?;
    let total = found.iter().map(Vec::len).sum::<usize>() + pairs.len();
    budget.check_memory(keys.memory() + 2 * total * size_of::<(u32, u32)>())?;
    pairs.reserve_exact(total - pairs.len());
    for found in found {
        pairs.extend(found);
    }
    Ok(())
}

/// The order of one key, given the transactions that accessed it.
fn order_key_by_time(table: &Table, writers: &Writers, key: u32, txns: &[u32]) -> Pairs {
    let accesses_of = |txn: &u32| {
        let (invoked, completed) = (table.invoked(*txn), table.completed(*txn));
        let ops = table.ops(*txn);
        let of_key = (0..ops.len()).filter(move |&at| ops[at].key == key);
        let observed = of_key.filter_map(move |at| external(table, writers, ops, at));
        observed.map(move |(_, version)| Access {
            invoked,
            completed,
            version,
        })
    };
    // A transaction that observed two versions is listed twice.
    let once = txns.chunk_by(|one, other| one == other).map(|it| &it[0]);
    let accesses: Vec<Access> = once.flat_map(accesses_of).collect();
    let ends = accesses.iter().zip(0..);
    let ends = ends.map(|(access, at)| (access.completed, at));
    let mut ends: Pairs = ends.filter(|(end, _)| *end != NEVER).collect();
    ends.sort_unstable();
    let mut ends = ends.into_iter().peekable();
    // Accesses that ended, and after which no other access both began and ended.
    let mut frontier: Vec<&Access> = Vec::new();
    let mut pairs = Pairs::new();
    for access in &accesses {
        while let Some((_, ended)) = ends.next_if(|(end, _)| *end < access.invoked) {
            let ended = &accesses[ended as usize];
            frontier.retain(|earlier| earlier.completed >= ended.invoked);
            frontier.push(ended);
        }
        let earlier = frontier.iter().map(|earlier| earlier.version);
        let earlier = earlier.filter(|&version| version != access.version);
        pairs.extend(earlier.map(|version| (version, access.version)));
    }
    pairs.sort_unstable();
    pairs.dedup();
    pairs
}

/// Reports cycles of versions, and drops the inferred order of their keys.
fn drop_cycles(
    table: &Table,
    pairs: &mut Pairs,
    findings: &mut Findings,
    budget: &BudgetTracker,
) -> Result<(), Exhausted> {
    let versions = table.version_count();
    let pairs_bytes = pairs.capacity() * size_of::<(u32, u32)>();
    let rows_bytes = Rows::bytes(versions, pairs.len());
    budget.check_memory(pairs_bytes + rows_bytes + COMPONENT_BYTES * versions)?;
    let rows = Rows::new(versions, pairs);
    let components = Components::of_rows(&rows, budget)?;
    let mut cyclic_keys: HashSet<u32> = HashSet::new();
    for members in &components.members {
        cyclic_keys.insert(table.key_of(members[0]));
        findings.add(AnomalyKind::CyclicVersions, || {
            Evidence::VersionCycle(components.shortest_cycle(&rows, members[0]))
        });
    }
    if !cyclic_keys.is_empty() {
        pairs.retain(|(before, _)| !cyclic_keys.contains(&table.key_of(*before)));
    }
    Ok(())
}

/// Finds the anomalies that single reads show.
pub(crate) fn find_local_anomalies(
    table: &Table,
    writers: &Writers,
    findings: &mut Findings,
    budget: &BudgetTracker,
) -> Result<(), Exhausted> {
    for txn in table.txns() {
        budget.check_round(txn)?;
        let ops = table.ops(txn);
        for (at, op) in ops.iter().enumerate() {
            if op.kind != OpKind::Read {
                continue;
            }
            let version = table.version_read(*op);
            let writer = writers.writer(version);
            let kind = match writer {
                None if table.is_initial(version) => None,
                None if table.is_repeated_row(op.key) => Some(AnomalyKind::Duplicates),
                None => Some(AnomalyKind::Garbage),
                Some(writer) if !writers.took_effect(writer) => Some(AnomalyKind::G1a),
                Some(writer) if writer != txn && writers.is_intermediate(version) => {
                    Some(AnomalyKind::G1b)
                }
                Some(_) => None,
            };
            if let Some(kind) = kind {
                findings.add(kind, || Evidence::Read {
                    reader: txn,
                    version,
                    writer,
                });
            }
            if op.shares_key
                && let Some(other) = contradicts(table, ops, at)
            {
                findings.add_contradiction(txn, at, other);
            }
        }
    }
    for &Reread { txn, before, after } in table.rereads() {
        findings.add(AnomalyKind::Internal, || Evidence::Reread {
            txn,
            before,
            after,
        });
    }
    Ok(())
}

/// The micro-operation of the same transaction that the read at `at` contradicts, if any: a later
/// write that it returned, or the previous access to the key if it saw another version.
fn contradicts(table: &Table, ops: &[MicroOp], at: usize) -> Option<usize> {
    let version = table.version_read(ops[at]);
    let is_same_key = |other: &usize| ops[*other].key == ops[at].key;
    let mut later = (at + 1..ops.len()).filter(is_same_key);
    let read_ahead = later.find(|&later| ops[later].written() == Some(version));
    let previous = (0..at).rev().find(is_same_key);
    let differs = |previous: &usize| table.version(ops[*previous]) != version;
    read_ahead.or(previous.filter(differs))
}
