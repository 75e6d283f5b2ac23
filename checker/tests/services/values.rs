//! Services whose objects have one value. A wrong answer is stale, or invented where the model allows stale ones.

use rand::RngExt;

use super::simulation::{Context, Request, or_null};

/// The values that an object has had.
type Versions = Vec<u64>;

/// Nobody writes this value, and no sum reaches it.
const INVENTED: u64 = 999_999_999;

fn write(context: &mut Context) -> Request<Versions> {
    let value = context.fresh();
    Request::write("write", value, move |versions: &mut Versions, _| {
        versions.push(value);
    })
}

pub(super) fn register(_: &mut Versions, context: &mut Context) -> Request<Versions> {
    if context.rng.random() {
        return write(context);
    }
    Request::read("read", |versions: &mut Versions, context| {
        or_null(context.latest(versions))
    })
}

pub(super) fn eventual_register(
    versions: &mut Versions,
    context: &mut Context,
) -> Request<Versions> {
    if context.rng.random() {
        write(context)
    } else {
        read_any(versions, context)
    }
}

pub(super) fn read_any(_: &mut Versions, _: &mut Context) -> Request<Versions> {
    Request::read("read", |versions: &mut Versions, context| {
        or_null(
            context
                .goes_wrong()
                .then_some(&INVENTED)
                .or(versions.last()),
        )
    })
}

pub(super) fn string(_: &mut Vec<String>, context: &mut Context) -> Request<Vec<String>> {
    let f = match context.rng.random_range(0..10) {
        0 => "put",
        1..5 => "append",
        _ => {
            return Request::read("get", |versions: &mut Vec<String>, context| {
                format!("{:?}", context.latest(versions).map_or("", String::as_str))
            });
        }
    };
    let part = format!("x{};", context.fresh());
    Request::write(
        f,
        format!("{part:?}"),
        move |versions: &mut Vec<String>, _| {
            let kept = versions.last().filter(|_| f == "append");
            versions.push(kept.map_or("", String::as_str).to_owned() + &part);
        },
    )
}

/// Adds to a counter, and returns the new sum.
fn increase(sums: &mut Versions, amount: u64) -> u64 {
    let sum = sums.last().unwrap_or(&0) + amount;
    sums.push(sum);
    sum
}

fn add(context: &mut Context) -> Request<Versions> {
    let amount = context.rng.random_range(1..=5);
    Request::write("add", amount, move |sums, _| {
        increase(sums, amount);
    })
}

fn read_sum() -> Request<Versions> {
    Request::read("read", |sums: &mut Versions, context| {
        context.latest(sums).unwrap_or(&0).to_string()
    })
}

pub(super) fn counter(_: &mut Versions, context: &mut Context) -> Request<Versions> {
    if context.rng.random() {
        add(context)
    } else {
        read_sum()
    }
}

pub(super) fn eventual_counter(sums: &mut Versions, context: &mut Context) -> Request<Versions> {
    if context.rng.random() {
        add(context)
    } else {
        read_any_sum(sums, context)
    }
}

pub(super) fn read_any_sum(_: &mut Versions, _: &mut Context) -> Request<Versions> {
    Request::read("read", |sums: &mut Versions, context| {
        let sum = context.goes_wrong().then_some(&INVENTED).or(sums.last());
        sum.unwrap_or(&0).to_string()
    })
}

pub(super) fn monotonic(_: &mut Versions, context: &mut Context) -> Request<Versions> {
    if context.rng.random() {
        return Request::read("inc", |sums, _| increase(sums, 1).to_string());
    }
    read_sum()
}

pub(super) fn ids(_: &mut Versions, _: &mut Context) -> Request<Versions> {
    Request::read("generate", |ids: &mut Versions, context| {
        ids.push(context.fresh());
        or_null(context.latest(ids))
    })
}
