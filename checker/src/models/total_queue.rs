//! Total queue: everything that is enqueued comes out, once, in any order.
//!
//! An item whose `enqueue` has an unknown outcome may come out or not. A `dequeue` of unknown
//! outcome may have removed one item, a `drain` any number of them. The report says how many
//! missing items are **forgiven** for that reason.
//!
//! A `purge` may remove every item whose enqueue began before it ended; one of unknown outcome never
//! ends. An item that comes out after a purge has certainly removed it is **resurrected**.

use std::collections::BTreeMap;

use hashbrown::HashMap;
use serde_json::{Value, json};

use super::{Finding, Model, Operation};
use crate::history::ValueId;
use crate::history::entry::Entry;
use crate::model::operation::{ANY, LIST, PURGE, list};
use crate::one_pass::{ABORTED_READ, Greatest, Tally, check_keys};
use crate::sort::Sort;

/// `enqueue`, `dequeue` one item, `drain` all that are left, or `purge` them.
pub const MODEL: Model = Model {
    name: "total-queue",
    summary: "every item that is enqueued is dequeued once, in any order",
    operations: &[
        Operation::new(&["enqueue"]).takes(ANY).confirmed(),
        Operation::new(&["dequeue"])
            .answers(ANY)
            .null_means("the queue was empty")
            .fails_with(&[("empty", "the queue was empty")]),
        Operation::new(&["drain"]).answers(LIST),
        PURGE,
    ],
    findings: &[
        Finding::at_the_end(
            "lost",
            "item {item} is missing (enqueued: {put}, dequeued: {taken})",
        )
        .plural("acknowledged items lost"),
        Finding::violation(
            "unexpected",
            "item {item} came out before anyone began to enqueue it",
        )
        .plural("unexpected items"),
        // Jepsen reports both kinds as unexpected.
        ABORTED_READ.renamed("unexpected"),
        Finding::violation(
            "duplicated",
            "item {item} came out {taken} times, more often than it was enqueued",
        )
        .plural("items delivered too often"),
        Finding::violation(
            "resurrected",
            "item {item} was enqueued before a purge, and came out after it",
        )
        .plural("purged items delivered"),
        Finding::remark(
            "forgiven",
            "item {item} never came out, but a dequeue of unknown outcome may have taken it",
        )
        .plural("missing items forgiven"),
    ],
    check: |history, options| check_keys(history, options, check_items),
    ..Model::DEFAULT
};

struct Queue<'a> {
    items: HashMap<ValueId, Item<'a>>,
    /// The row at which the last purge ended.
    purged_until: Option<u32>,
    /// The rows at which the acknowledged purges began.
    purges: Greatest<'a, u32>,
    /// If there are purges, the enqueues of each item that have begun and that no dequeue has used,
    /// by the rows at which they ended and began.
    waiting: HashMap<ValueId, BTreeMap<(u32, u32), Entry<'a>>>,
}

#[derive(Default)]
struct Item<'a> {
    /// The rows at which enqueues of it began, in order.
    began: Vec<u32>,
    /// Its acknowledged enqueues that no purge can have removed, and the first of them.
    due: usize,
    first_due: Option<Entry<'a>>,
    taken: usize,
    /// The times that it came out before the last purge ended.
    taken_early: usize,
    enqueue: Option<Entry<'a>>,
    dequeue: Option<Entry<'a>>,
}

fn check_items(tally: &mut Tally, entries: &[Entry]) {
    let of = |f| {
        entries
            .iter()
            .filter(move |it| it.f == f && it.may_have_happened())
    };
    let purged_until = of("purge").map(|it| it.ended).max();
    let acknowledged = of("purge").filter(|it| it.is_ok());
    let mut queue = Queue {
        items: HashMap::new(),
        purged_until,
        purges: Greatest::new(acknowledged.map(|it| (it.ended, it.invoked, *it)).collect()),
        waiting: HashMap::new(),
    };
    for entry in of("enqueue") {
        let item = queue.items.entry(entry.argument).or_default();
        item.began.push(entry.invoked);
        item.enqueue = item.enqueue.filter(Entry::is_ok).or(Some(*entry));
        if entry.is_ok() && Some(entry.invoked) > purged_until {
            item.due += 1;
            item.first_due.get_or_insert(*entry);
        }
    }
    let mut enqueues = of("enqueue").filter(|_| purged_until.is_some()).peekable();
    // In the order in which they ended: an enqueue that began too late for one dequeue may have
    // been in time for the next.
    let mut takes: Vec<&Entry> = entries.iter().filter(|entry| entry.is_ok()).collect();
    takes.order_by_number(|entry| entry.ended);
    for entry in takes {
        while let Some(it) = enqueues.next_if(|it| it.invoked < entry.ended) {
            queue
                .waiting
                .entry(it.argument)
                .or_default()
                .insert((it.ended, it.invoked), *it);
        }
        match entry.f {
            "dequeue" if !entry.answer.is_null() => {
                take(tally, &mut queue, *entry, Some(entry.answer), &Value::Null);
            }
            "drain" => {
                for value in list(&tally.value(entry.answer)) {
                    let id = tally.history.values().find(value);
                    take(tally, &mut queue, *entry, id, value);
                }
            }
            _ => {}
        }
    }
    check_missing(tally, entries, &queue.items);
}

fn take<'a>(
    tally: &mut Tally,
    queue: &mut Queue<'a>,
    by: Entry<'a>,
    id: Option<ValueId>,
    value: &Value,
) {
    let item = id.and_then(|id| queue.items.get_mut(&id));
    let Some(item) = item.filter(|item| item.began[0] < by.ended) else {
        let value = id.map_or_else(|| value.clone(), |id| tally.value(id));
        return tally.found_unwritten(
            "unexpected",
            by,
            &value.to_string(),
            || json!({"item": value}),
        );
    };
    item.taken += 1;
    item.taken_early += usize::from(Some(by.ended) < queue.purged_until);
    if item.taken > item.began.partition_point(|began| *began < by.ended) {
        let value = tally.value(id.expect("the item is known"));
        let involved = item.enqueue.into_iter().chain(item.dequeue).chain([by]);
        let involved: Vec<Entry> = involved.collect();
        let details = || json!({"item": value, "taken": item.taken});
        tally.found("duplicated", &involved, details);
    }
    item.dequeue = Some(by);
    let Some(waiting) = id.and_then(|id| queue.waiting.get_mut(&id)) else {
        return;
    };
    // It uses the enqueue that ended first of those that can have survived the purges before it.
    let purge = queue.purges.before(by.invoked);
    let survivor = waiting.range((purge.map_or(0, |it| it.0), 0)..).next();
    if let Some((&rows, _)) = survivor {
        waiting.remove(&rows);
    } else if let Some(((_, purge), (_, enqueue))) = purge.zip(waiting.pop_last()) {
        let value = tally.value(enqueue.argument);
        tally.found(
            "resurrected",
            &[enqueue, purge, by],
            || json!({"item": value}),
        );
    }
}

/// Decides whether acknowledged items that were never dequeued are lost.
fn check_missing(tally: &mut Tally, entries: &[Entry], items: &HashMap<ValueId, Item>) {
    let missing = |item: &Item| item.due.saturating_sub(item.taken - item.taken_early);
    let count: usize = items.values().map(missing).sum();
    tally.count("items", items.len() as u64);
    tally.count("missing", count as u64);
    let examples = items.values().filter(|item| missing(item) > 0);
    let examples =
        examples.filter_map(|it| Some((it.first_due?, it.due, it.taken - it.taken_early)));
    let Some((enqueue, put, taken)) = examples.min_by_key(|(enqueue, ..)| enqueue.invoked) else {
        return;
    };
    let of_unknown_outcome = |f: &'static str| {
        let open = move |it: &&Entry| it.f == f && !it.is_ok() && it.may_have_happened();
        entries.iter().filter(open)
    };
    let Some(empty) = seen_empty(tally, entries) else {
        return tally.undecided(format!(
            "{count} acknowledged items never came out, but the queue was not seen empty after them"
        ));
    };
    if of_unknown_outcome("drain").next().is_some() {
        tally.undecided(format!(
            "{count} acknowledged items never came out, but a drain of unknown outcome may have taken them"
        ));
    } else {
        // Each dequeue of unknown outcome may have taken one.
        let value = tally.value(enqueue.argument);
        let mut forgiven = 0;
        for dequeue in of_unknown_outcome("dequeue").take(count) {
            forgiven += 1;
            tally.found("forgiven", &[enqueue, *dequeue], || json!({"item": value}));
        }
        tally.count("forgiven", forgiven as u64);
        for _ in forgiven..count {
            let time_ns = tally.time_ns(enqueue.invoked);
            let details =
                || json!({"item": value, "enqueued_ns": time_ns, "put": put, "taken": taken});
            tally.found("lost", &[enqueue, empty], details);
        }
    }
}

/// The first operation that saw the queue empty after the last acknowledged enqueue had ended.
fn seen_empty<'a>(tally: &Tally, entries: &[Entry<'a>]) -> Option<Entry<'a>> {
    let is_enqueue = |entry: &&Entry| entry.f == "enqueue" && entry.is_ok();
    let enqueues = entries.iter().filter(is_enqueue);
    let last = enqueues.map(|entry| entry.ended).max().unwrap_or(0);
    let is_empty = |entry: &Entry| match entry.f {
        "drain" => entry.is_ok(),
        "dequeue" => (entry.is_ok() && entry.answer.is_null()) || tally.failed_with(entry, "empty"),
        _ => false,
    };
    let mut later = entries.iter().filter(|entry| entry.invoked > last);
    later.find(|entry| is_empty(entry)).copied()
}
