//! Services whose objects are sets, lists and queues.

use std::collections::VecDeque;

use rand::RngExt;

use super::simulation::{Context, Request, list};

/// The members of a small set, as bits.
type Members = u32;

const ELEMENTS: u32 = 20;

/// Few elements come and go. A wrong read has exactly those that it should lack.
pub(super) fn small_set(_: &mut Members, context: &mut Context) -> Request<Members> {
    let element = context.rng.random_range(0..ELEMENTS);
    let bit = 1 << element;
    match context.rng.random_range(0..4) {
        0 => Request::new("add", element, move |members: &mut Members, _| {
            let is_new = *members & bit == 0;
            *members |= bit;
            Ok(is_new.to_string())
        }),
        1 => Request::new("remove", element, move |members: &mut Members, _| {
            let was_member = *members & bit != 0;
            *members &= !bit;
            Ok(was_member.to_string())
        }),
        2 => Request::new("contains", element, move |members: &mut Members, _| {
            Ok((*members & bit != 0).to_string())
        }),
        _ => Request::read("read", |members: &mut Members, context| {
            let shown = if context.goes_wrong() {
                !*members
            } else {
                *members
            };
            list((0..ELEMENTS).filter(|element| shown & 1 << element != 0))
        }),
    }
}

type Items = VecDeque<u64>;

pub(super) fn growing_set(items: &mut Items, context: &mut Context) -> Request<Items> {
    grow("add", items, context)
}

pub(super) fn append_log(items: &mut Items, context: &mut Context) -> Request<Items> {
    grow("append", items, context)
}

/// Reads are rare, so that the size of the history is linear. A wrong acknowledgement loses its element.
fn grow(f: &'static str, items: &mut Items, context: &mut Context) -> Request<Items> {
    const READS_PER_KEY: usize = 3;
    let reads = READS_PER_KEY * context.plan.keys;
    if context.rng.random_range(0..context.plan.operations) < reads {
        return read_all(items, context);
    }
    let element = context.fresh();
    Request::write(f, element, move |items: &mut Items, context| {
        if !context.goes_wrong() {
            items.push_back(element);
        }
    })
}

pub(super) fn read_all(_: &mut Items, _: &mut Context) -> Request<Items> {
    Request::read("read", |items: &mut Items, _| list(&*items))
}

pub(super) fn drain(_: &mut Items, _: &mut Context) -> Request<Items> {
    Request::read("drain", |items: &mut Items, _| list(items.drain(..)))
}

pub(super) fn queue(_: &mut Items, context: &mut Context) -> Request<Items> {
    put_or_take(context, Items::push_back)
}

pub(super) fn stack(_: &mut Items, context: &mut Context) -> Request<Items> {
    put_or_take(context, Items::push_front)
}

pub(super) fn priority_queue(_: &mut Items, context: &mut Context) -> Request<Items> {
    put_or_take(context, |items, item| {
        items.insert(items.partition_point(|other| *other < item), item);
    })
}

/// Items come out at the front. A wrong answer is the item at the back, which then comes out again.
fn put_or_take(context: &mut Context, put: fn(&mut Items, u64)) -> Request<Items> {
    if context.rng.random() {
        // Multiplying modulo a prime keeps the items unique, and scatters their priorities.
        let item = context.fresh() * 7_368_787 % 100_000_007;
        return Request::write("enqueue", item, move |items, _| put(items, item));
    }
    Request::new("dequeue", "null", |items: &mut Items, context| {
        let wrong = items.back().copied().filter(|_| context.goes_wrong());
        let item = wrong.or_else(|| items.pop_front()).ok_or("empty")?;
        Ok(item.to_string())
    })
}
