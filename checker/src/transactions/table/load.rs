//! From a history to a table of transactions.

use std::sync::mpsc;
use std::thread;

use hashbrown::HashMap;

use super::json::Malformed;
use super::micro_op::{self, ParsedOp};
use super::{Data, Header, Status, Table};
use crate::budget::{BudgetTracker, Meter};
use crate::history::{Call, History, Outcome, Process};

/// A part of the reason if an operation has steps that are not understood.
pub(crate) const MALFORMED: &str = "is not a transaction";

#[derive(Debug)]
pub(crate) enum LoadError {
    /// An operation is no list of plain reads and writes.
    NotPlain(String),
    Other(String),
}

impl<T: Into<String>> From<T> for LoadError {
    fn from(reason: T) -> Self {
        LoadError::Other(reason.into())
    }
}

/// Reads the operations whose function is `txn`. While one batch is added to the table, the next
/// ones are parsed in another thread. Returns the reason if that is not possible.
pub(crate) fn load(
    history: &History,
    data: Data,
    budget: &BudgetTracker,
) -> Result<Table, LoadError> {
    let mut table = parse(history, data, budget)?;
    let _table = budget.hold(table.memory())?;
    table.resolve(budget)?;
    Ok(table)
}

fn parse(history: &History, data: Data, budget: &BudgetTracker) -> Result<Table, LoadError> {
    const CALLS_PER_BATCH: usize = 1 << 12; // about a millisecond
    const BATCHES_AHEAD: usize = 4;
    let calls = history.calls()?;
    let _calls = budget.hold(calls.memory_bytes())?;
    let batches = calls.parts().iter();
    let batches = batches.flat_map(|calls| calls.chunks(CALLS_PER_BATCH));
    let mut last_invoked = HashMap::new();
    for call in calls.iter() {
        last_invoked.insert(history.process_column()[call.invoke as usize], call.invoke);
    }
    let mut loader = Loader {
        last_invoked,
        history,
        table: Table {
            has_real_time: !history.is_without_real_time(),
            ..Table::new(data)
        },
        calls: calls.len(),
        batches: 0,
        memory: Meter::new(budget, 0),
    };
    if rayon::current_num_threads() == 1 {
        let mut batch = Batch::default();
        for calls in batches {
            batch = batch.parse(history, data, calls)?;
            loader.add(&batch)?;
        }
        return Ok(loader.table);
    }
    let (parsed_sender, parsed) = mpsc::sync_channel(BATCHES_AHEAD);
    let (used_sender, used) = mpsc::channel();
    thread::scope(|scope| {
        scope.spawn(move || {
            for calls in batches {
                let batch: Batch = used.try_recv().unwrap_or_default();
                let batch = batch.parse(history, data, calls);
                let failed = batch.is_err();
                if parsed_sender.send(batch).is_err() || failed {
                    return;
                }
            }
        });
        for batch in parsed {
            let batch = batch?;
            loader.add(&batch)?;
            // The parser may have finished already.
            let _ = used_sender.send(batch);
        }
        Ok(loader.table)
    })
}

struct Loader<'a> {
    history: &'a History,
    table: Table,
    /// The row of the last invocation of each process.
    last_invoked: HashMap<u32, u32>,
    calls: usize,
    batches: usize,
    memory: Meter<'a>,
}

impl Loader<'_> {
    fn add(&mut self, batch: &Batch) -> Result<(), LoadError> {
        const HOLD_EVERY: usize = 8;
        const PREFETCHED_OPS: usize = 256;
        self.memory.check()?;
        if self.batches.is_multiple_of(HOLD_EVERY) {
            self.memory.hold(self.table.memory())?;
        }
        if self.batches == 1 {
            self.table.reserve_for(self.calls);
        }
        self.batches += 1;
        let (mut start, mut prefetched) = (0, 0);
        for &(mut header, row, end) in &batch.txns {
            if end > prefetched {
                prefetched = batch.ops.len().min(end + PREFETCHED_OPS);
                self.table.prefetch(&batch.ops[start..prefetched]);
            }
            // A transaction that timed out may commit after later ones of its process, so it
            // gets a session of its own.
            if header.status == Status::Unknown && self.last_invoked[&header.process] > row {
                header.process = Process::NEMESIS - row;
            }
            self.table
                .push_parsed(header, &batch.ops[start..end])
                .map_err(|error| malformed(self.history, row, &error))?;
            start = end;
        }
        Ok(())
    }
}

/// Parsed transactions.
#[derive(Default)]
struct Batch<'a> {
    /// Each with the row that its micro-operations come from, and their end in `ops`.
    txns: Vec<(Header, u32, usize)>,
    ops: Vec<ParsedOp<'a>>,
    /// The micro-operations of one invocation.
    invocation: Vec<ParsedOp<'a>>,
}

impl<'a> Batch<'a> {
    /// Replaces the transactions by those of these calls.
    fn parse(
        mut self,
        history: &'a History,
        data: Data,
        calls: &[Call],
    ) -> Result<Self, LoadError> {
        self.txns.clear();
        self.ops.clear();
        for call in calls {
            let row = history.row(call.invoke as usize);
            let Process::Client(process) = row.process else {
                continue;
            };
            if row.f != "txn" {
                continue;
            }
            let (status, completed) = match call.outcome(history) {
                Outcome::Ok => (Status::Committed, Some(call.complete)),
                Outcome::Fail => (Status::Aborted, Some(call.complete)),
                Outcome::Info => (Status::Unknown, None),
            };
            let row = if status == Status::Committed {
                call.complete
            } else {
                call.invoke
            };
            let value = history.value_column()[row as usize];
            let json = history.values().json_bytes(value).unwrap_or_default();
            let start = self.ops.len();
            micro_op::parse(data, status, json, &mut self.ops)
                .map_err(|error| malformed(history, row, &error))?;
            if status == Status::Committed {
                let invocation = history.value_column()[call.invoke as usize];
                let invocation = history.values().json_bytes(invocation).unwrap_or_default();
                self.invocation.clear();
                // An invocation that is not a transaction is ignored.
                if invocation.starts_with(b"[")
                    && !micro_op::is_blank_copy(data, invocation, json, &self.ops[start..])
                    && micro_op::parse(data, status, invocation, &mut self.invocation).is_ok()
                    && !micro_op::is_completion_of(&self.invocation, &self.ops[start..])
                {
                    return Err(mismatch(history, [call.invoke, call.complete]).into());
                }
            }
            let header = Header {
                process,
                status,
                invoked: call.invoke,
                completed,
            };
            self.txns.push((header, row, self.ops.len()));
        }
        Ok(self)
    }
}

/// The error for a completion that does not match its invocation.
pub(super) fn mismatch(history: &History, [invoked, completed]: [u32; 2]) -> String {
    let op = |row: u32| {
        let op = history.op(row as usize);
        format!("op {} {} {}", op.index, op.type_.name(), op.value)
    };
    format!(
        "the history is malformed: a completion may only add the answers of reads, and {} became {}",
        op(invoked),
        op(completed)
    )
}

fn malformed(history: &History, row: u32, error: &Malformed) -> LoadError {
    let op = history.index(row as usize);
    LoadError::NotPlain(format!("op {op} {MALFORMED}: {error}"))
}
