//! Transactions in columns.
//!
//! Keys are dense numbers. A *version* is a pair of a key and a value, and a dense number too, so
//! that finding the writer of the version that a read returned takes one array access. The state of
//! a key before its first write is a version as well, see [`Table::initial`].

mod intern;
mod json;
pub(crate) mod left_out;
pub(crate) mod lists;
pub(crate) mod load;
mod micro_op;
mod resolve;
pub(crate) mod steps;
pub(crate) mod writers;

use std::ops::Range;

use hashbrown::HashSet;
use intern::Interner;
use json::Malformed;
use left_out::{Ambiguous, LeftOut, Reread};
use lists::Lists;

pub(crate) use intern::Token;
pub(crate) use micro_op::ParsedOp;

/// The completion row of a transaction whose outcome is unknown.
pub(crate) const NEVER: u32 = u32::MAX;
/// The value of a register read that returned null.
const NULL: u32 = u32::MAX;

/// The outcome of a transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Status {
    Committed,
    /// It did not take effect.
    Aborted,
    /// It may have taken effect.
    Unknown,
}

/// The data type that transactions work on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Data {
    /// Lists: `["append",k,v]` appends a value, `["r",k,[…]]` reads the whole list.
    Lists,
    /// Registers: `["w",k,v]` writes a value, `["r",k,v]` reads the current one.
    Registers,
}

/// A transaction without its micro-operations.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Header {
    pub(crate) process: u32,
    pub(crate) status: Status,
    /// The row of its invocation in the history.
    pub(crate) invoked: u32,
    /// The row of its completion, if it is known to have ended.
    pub(crate) completed: Option<u32>,
}

#[derive(Clone, Copy, Debug)]
struct Txn {
    process: u32,
    invoked: u32,
    completed: u32,
    /// The end of its micro-operations in [`Table::ops`].
    ops_end: u32,
    status: Status,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum OpKind {
    Write,
    Read,
}

/// A micro-operation.
#[derive(Clone, Copy, Debug)]
pub(crate) struct MicroOp {
    pub(crate) kind: OpKind,
    pub(crate) key: u32,
    /// False if no other micro-operation of its transaction has this key, which spares a scan of them.
    pub(crate) shares_key: bool,
    /// The version that a write made, the list that a list read returned (see [`Lists::read`]), or
    /// the version that a register read returned, or [`NULL`].
    value: u32,
}

impl MicroOp {
    /// Those of some micro-operations of its transaction that have its key.
    pub(crate) fn on_same_key(self, ops: &[Self]) -> impl DoubleEndedIterator<Item = Self> {
        let ops = if self.shares_key { ops } else { &[] };
        ops.iter().copied().filter(move |it| it.key == self.key)
    }

    /// The version that this write made. None for a read.
    pub(crate) fn written(self) -> Option<u32> {
        (self.kind == OpKind::Write).then_some(self.value)
    }

    /// The length of the list that this read returned, if it is a prefix of the longest read.
    pub(crate) fn prefix_length(self) -> Option<u32> {
        (!Lists::is_incompatible(self.value)).then_some(self.value)
    }
}

/// The transactions of a history, in order of invocation. Only committed ones have reads.
// The flags are independent.
#[allow(clippy::struct_excessive_bools)]
#[derive(Debug)]
pub(crate) struct Table {
    data: Data,
    keys: Interner,
    values: Interner,
    lists: Lists,
    txns: Vec<Txn>,
    ops: Vec<MicroOp>,
    /// By key, while transactions are added: the position after its last micro-operation.
    last_ops: Vec<u32>,
    /// If [`Table::resolve`] changed anything: the first version that it gave to a repeated value.
    first_copy: Option<u32>,
    /// Aborted appends that were read, and that have no place in the order of their list.
    rolled_back: HashSet<u32>,
    ambiguous: Option<Ambiguous>,
    /// Sorted by transaction. Only registers have them.
    left_out: Vec<LeftOut>,
    rereads: Vec<Reread>,
    has_retries: bool,
    has_real_time: bool,
    /// True for the operations of single registers. None of their levels lets a process read its own later write.
    pub(crate) is_of_objects: bool,
    /// True if it has all [misses](steps::shadows) of its predicate reads.
    pub(crate) has_misses: bool,
    /// True if null stands for other initial values.
    pub(crate) has_initial_values: bool,
}

impl Table {
    pub(crate) fn new(data: Data) -> Self {
        Self {
            data,
            keys: Interner::default(),
            values: Interner::default(),
            lists: Lists::default(),
            txns: Vec::new(),
            ops: Vec::new(),
            last_ops: Vec::new(),
            first_copy: None,
            rolled_back: HashSet::new(),
            ambiguous: None,
            left_out: Vec::new(),
            rereads: Vec::new(),
            has_retries: false,
            has_real_time: true,
            is_of_objects: false,
            has_misses: false,
            has_initial_values: false,
        }
    }

    /// An empty table for transactions of the same history.
    pub(crate) fn empty_copy(&self) -> Self {
        Self {
            has_real_time: self.has_real_time,
            ..Self::new(self.data)
        }
    }

    /// Adds a transaction, given the JSON text of its micro-operations: as completed if it
    /// committed, else as invoked. Reads count only if it committed.
    pub(crate) fn push(&mut self, header: Header, json: &[u8]) -> Result<(), Malformed> {
        let mut ops = Vec::new();
        micro_op::parse(self.data, header.status, json, &mut ops)?;
        self.push_parsed(header, &ops)
    }

    pub(crate) fn push_parsed(
        &mut self,
        header: Header,
        ops: &[ParsedOp],
    ) -> Result<(), Malformed> {
        let ops_start = self.ops.len();
        for op in ops {
            debug_assert!(op.kind == OpKind::Write || header.status == Status::Committed);
            let key = self.keys.intern(0, op.key);
            let value = match (op.kind, op.value) {
                (OpKind::Read, None) if self.data == Data::Lists => 0,
                (OpKind::Read, None) => NULL,
                (OpKind::Read, Some(list)) if self.data == Data::Lists => {
                    let read = self.lists.read(key, list.text, &mut self.values);
                    read.inspect_err(|_| self.ops.truncate(ops_start))?
                }
                (_, value) => {
                    let value = value.unwrap_or_else(|| Token::new(b"null"));
                    self.values.intern(key, value)
                }
            };
            let kind = op.kind;
            self.push_op(kind, key, value);
        }
        self.end_txn(header);
        Ok(())
    }

    /// Makes room for this many transactions in all, if they are like those so far. A few long ones
    /// at the start must not make it reserve more than the rest can use.
    fn reserve_for(&mut self, txns: usize) {
        const OPS_EACH_MAX: usize = 8;
        let more = txns.saturating_sub(self.len());
        let ops = more * self.ops.len() / self.len().max(1);
        self.txns.reserve_exact(more);
        self.ops
            .reserve_exact((ops + ops / 16).min(more * OPS_EACH_MAX));
    }

    /// Loads what adding these micro-operations needs into the processor's cache. Here the loads
    /// overlap, because no branch depends on their results.
    pub(crate) fn prefetch(&self, ops: &[ParsedOp]) {
        let entries = ops.iter().filter_map(|op| {
            let key = self.keys.entry(0, op.key).wrapping_sub(1);
            Some(self.values.entry(key, op.value?))
        });
        std::hint::black_box(entries.fold(0, u32::wrapping_add));
    }

    /// Adds a micro-operation to the transaction that [`Table::end_txn`] will end.
    fn push_op(&mut self, kind: OpKind, key: u32, value: u32) {
        self.last_ops.resize(self.keys.len(), 0);
        let start = self.txns.last().map_or(0, |txn| txn.ops_end);
        let after_last =
            std::mem::replace(&mut self.last_ops[key as usize], self.ops.len() as u32 + 1);
        let shares_key = after_last > start;
        if shares_key && let Some(last) = self.ops.get_mut(after_last as usize - 1) {
            last.shares_key = true;
        }
        self.ops.push(MicroOp {
            kind,
            key,
            shares_key,
            value,
        });
    }

    fn end_txn(&mut self, header: Header) {
        self.txns.push(Txn {
            process: header.process,
            invoked: header.invoked,
            completed: header.completed.unwrap_or(NEVER),
            ops_end: u32::try_from(self.ops.len()).expect("fewer than 2^32 micro-operations"),
            status: header.status,
        });
    }

    pub(crate) fn data(&self) -> Data {
        self.data
    }

    /// False if the rows of the history only give the order within each process.
    pub(crate) fn has_real_time(&self) -> bool {
        self.has_real_time
    }

    /// The number of transactions.
    pub(crate) fn len(&self) -> usize {
        self.txns.len()
    }

    /// All transactions, by number.
    pub(crate) fn txns(&self) -> Range<u32> {
        0..self.txns.len() as u32
    }

    pub(crate) fn key_count(&self) -> usize {
        self.keys.len()
    }

    pub(crate) fn op_count(&self) -> usize {
        self.ops.len()
    }

    /// The number of micro-operations that read.
    pub(crate) fn read_count(&self) -> usize {
        self.ops.iter().filter(|op| op.kind == OpKind::Read).count()
    }

    /// The number of values that were written or read. Smaller versions are not initial.
    pub(crate) fn value_count(&self) -> usize {
        self.values.len()
    }

    /// The number of versions, including the initial version of each key.
    pub(crate) fn version_count(&self) -> usize {
        self.values.len() + self.keys.len()
    }

    /// The version of a key before its first write.
    pub(crate) fn initial(&self, key: u32) -> u32 {
        self.values.len() as u32 + key
    }

    pub(crate) fn is_initial(&self, version: u32) -> bool {
        version as usize >= self.values.len()
    }

    pub(crate) fn key_of(&self, version: u32) -> u32 {
        if self.is_initial(version) {
            version - self.values.len() as u32
        } else {
            self.values.scope(version)
        }
    }

    /// A key as JSON text.
    pub(crate) fn key_text(&self, key: u32) -> &str {
        self.keys.text(key)
    }

    /// A version's value as JSON text; `null` for an initial version.
    pub(crate) fn value_text(&self, version: u32) -> &str {
        if self.is_initial(version) {
            "null"
        } else {
            self.values.text(version)
        }
    }

    pub(crate) fn lists(&self) -> &Lists {
        &self.lists
    }

    pub(crate) fn header(&self, txn: u32) -> Header {
        Header {
            process: self.process(txn),
            status: self.status(txn),
            invoked: self.invoked(txn),
            completed: Some(self.completed(txn)).filter(|&row| row != NEVER),
        }
    }

    pub(crate) fn process(&self, txn: u32) -> u32 {
        self.txns[txn as usize].process
    }

    pub(crate) fn status(&self, txn: u32) -> Status {
        self.txns[txn as usize].status
    }

    pub(crate) fn invoked(&self, txn: u32) -> u32 {
        self.txns[txn as usize].invoked
    }

    /// The row of the transaction's completion, or [`NEVER`].
    pub(crate) fn completed(&self, txn: u32) -> u32 {
        self.txns[txn as usize].completed
    }

    pub(crate) fn ops(&self, txn: u32) -> &[MicroOp] {
        &self.ops[self.op_range(txn)]
    }

    fn op_range(&self, txn: u32) -> Range<usize> {
        let previous = (txn as usize).checked_sub(1);
        let start = previous.map_or(0, |previous| self.txns[previous].ops_end);
        start as usize..self.txns[txn as usize].ops_end as usize
    }

    /// The versions that a transaction wrote.
    pub(crate) fn written(&self, txn: u32) -> impl DoubleEndedIterator<Item = u32> {
        self.ops(txn).iter().filter_map(|op| op.written())
    }

    /// The micro-operations of a transaction that read.
    pub(crate) fn reads(&self, txn: u32) -> impl Iterator<Item = MicroOp> {
        let ops = self.ops(txn).iter().copied();
        ops.filter(|op| op.kind == OpKind::Read)
    }

    /// The version that a read returned; for a list, its last element.
    pub(crate) fn version_read(&self, op: MicroOp) -> u32 {
        let initial = || self.initial(op.key);
        match self.data {
            Data::Registers if op.value == NULL => initial(),
            Data::Registers => op.value,
            Data::Lists => self.list(op).last().copied().unwrap_or_else(initial),
        }
    }

    /// The version that a micro-operation read or wrote.
    pub(crate) fn version(&self, op: MicroOp) -> u32 {
        op.written().unwrap_or_else(|| self.version_read(op))
    }

    /// The list that a read returned.
    pub(crate) fn list(&self, op: MicroOp) -> &[u32] {
        self.lists.versions(op.key, op.value)
    }

    /// True if a read is compatible with the other reads of its key. Reads of registers always are.
    pub(crate) fn is_compatible(&self, op: MicroOp) -> bool {
        self.data == Data::Registers || !Lists::is_incompatible(op.value)
    }

    /// Bytes of memory held.
    pub(crate) fn memory(&self) -> usize {
        self.keys.memory()
            + self.values.memory()
            + self.lists.memory()
            + self.txns.capacity() * size_of::<Txn>()
            + self.left_out.capacity() * size_of::<LeftOut>()
            + self.rereads.capacity() * size_of::<Reread>()
            + self.last_ops.capacity() * size_of::<u32>()
            + self.ops.capacity() * size_of::<MicroOp>()
    }
}
