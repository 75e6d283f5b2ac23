//! Decodes the operations on each object of a history.

use foldhash::fast::FixedState;
use hashbrown::HashMap;

use serde_json::Value;

use super::context::{Context, DecodeError};
use super::fast_path::FastPath;
use super::partition::Partition;
use super::state_space::TimedOp;
use crate::budget::BudgetTracker;
use crate::history::{Call, History, Outcome, Process, ValueId};
use crate::objects::register::NEVER;
use crate::objects::{Observed, Specification};
use crate::parallel;

/// The operations on one object.
pub(crate) struct Object<Op> {
    pub(crate) key: ValueId,
    /// By invocation.
    pub(crate) operations: Vec<TimedOp>,
    /// The operation of each class.
    pub(crate) ops: Vec<Op>,
}

impl<Op> Object<Op> {
    fn bytes(&self) -> usize {
        size_of_val(&self.operations[..]) + size_of_val(&self.ops[..])
    }
}

/// Bytes of decoded text between two budget checks.
const CHECK_EVERY_BYTES: usize = 1 << 16;

/// Shorter histories are decoded by one thread, because waking up others takes longer.
const PARALLEL_CALLS_MIN: usize = 1 << 12;

pub(crate) fn decode<M: Specification>(
    model: &M,
    fast_path: Option<&dyn FastPath<M::Op>>,
    context: &Context,
) -> Result<Vec<Object<M::Op>>, DecodeError> {
    let partition = partition(context)?;
    let decoder = Decoder {
        model,
        fast_path,
        history: context.history,
        tracker: context.tracker,
    };
    let decode = |number| decoder.object(partition.keys()[number], &partition.items(number));
    let numbers = 0..partition.keys().len();
    let objects: Vec<_> = if context.calls.len() < PARALLEL_CALLS_MIN {
        numbers.map(decode).collect()
    } else {
        parallel::map(numbers.len(), &decode)
    };
    let has_operations =
        |it: &Result<Object<_>, _>| !matches!(it, Ok(object) if object.operations.is_empty());
    objects.into_iter().filter(has_operations).collect()
}

/// Not generic, so that it is compiled once.
fn partition(context: &Context) -> Result<Partition<Call>, DecodeError> {
    Partition::new(context, |call| Ok(Some(call)))
}

struct Decoder<'a, M: Specification> {
    model: &'a M,
    fast_path: Option<&'a dyn FastPath<M::Op>>,
    history: &'a History,
    tracker: &'a BudgetTracker,
}

impl<M: Specification> Decoder<'_, M> {
    fn object(&self, key: ValueId, calls: &[Call]) -> Result<Object<M::Op>, DecodeError> {
        let mut object = Object {
            key,
            operations: Vec::new(),
            ops: Vec::new(),
        };
        let mut classes: HashMap<M::Op, u32, FixedState> = HashMap::default();
        let (mut heap_bytes, mut reserved, mut unchecked) = (0, 0, 0);
        let mut buffer = Vec::new();
        for call in calls {
            let text_bytes = self.text_bytes(*call);
            unchecked += size_of::<TimedOp>() + text_bytes;
            if unchecked >= CHECK_EVERY_BYTES {
                unchecked = 0;
                self.tracker.check()?;
                // While the table grows, it exists twice.
                let bytes = object.bytes() + heap_bytes + classes.allocation_size() * 3 / 2;
                self.tracker.reserve(bytes.saturating_sub(reserved))?;
                reserved = reserved.max(bytes);
            }
            let Some(op) = self.op(*call, &mut buffer)? else {
                continue;
            };
            let class = *classes.entry(op).or_insert_with_key(|op| {
                object.ops.push(op.clone());
                // An estimate: the operation and its clone have the length of the JSON text.
                heap_bytes += 2 * text_bytes;
                object.ops.len() as u32 - 1
            });
            let ret = match call.outcome(self.history) {
                Outcome::Info => NEVER,
                _ => call.complete,
            };
            object.operations.push(TimedOp {
                invoke: call.invoke,
                ret,
                class,
            });
        }
        let bytes = object.bytes() + heap_bytes / 2;
        self.tracker.reserve(bytes.saturating_sub(reserved))?;
        self.tracker.release(reserved.saturating_sub(bytes));
        Ok(object)
    }

    fn op(&self, call: Call, buffer: &mut Vec<u32>) -> Result<Option<M::Op>, DecodeError> {
        let invocation = self.history.row(call.invoke as usize);
        let outcome = call.outcome(self.history);
        let completion = call.completion().filter(|_| outcome != Outcome::Info);
        let answer = completion.map(|row| self.history.row(row).value);
        let values = self.history.values();
        if let Some(answer) = answer.filter(|_| outcome == Outcome::Ok)
            && let Some(text) = values.json_bytes(answer)
            && let Some(fast_path) = self.fast_path
            && let Some(op) = fast_path.decode_list(invocation.f, text, buffer)
        {
            return Ok(Some(op));
        }
        let Process::Client(process) = invocation.process else {
            unreachable!("only clients make calls")
        };
        let observed = Observed {
            f: invocation.f,
            process,
            outcome,
            argument: values.value(invocation.value),
            answer: answer.map_or(Value::Null, |answer| values.value(answer)),
            error: completion.and_then(|row| self.history.error(row)),
        };
        self.model.decode(&observed).map_err(|expected| {
            let (index, f) = (self.history.index(call.invoke as usize), invocation.f);
            DecodeError::Unexpected(format!("op {index} is {f:?}, expected {expected}"))
        })
    }

    /// The length of the argument and the answer as JSON. Small integers count as zero.
    fn text_bytes(&self, call: Call) -> usize {
        let rows = [Some(call.invoke as usize), call.completion()];
        let texts = rows.into_iter().flatten().map(|row| {
            let id = self.history.value_column()[row];
            self.history.values().json_bytes(id).map_or(0, <[u8]>::len)
        });
        texts.sum()
    }
}
