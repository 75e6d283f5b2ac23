//! Services whose operations span keys. All are strictly serializable.

use std::collections::BTreeMap;

use rand::RngExt;

use super::simulation::{Context, Request, joined, list, or_null};

#[derive(Default)]
pub(super) struct Database {
    /// By key: the values that were written.
    versions: BTreeMap<usize, Vec<u64>>,
    /// The number of writes that were invoked.
    writes: usize,
}

/// Renders the answer to a read of a key with these versions.
type Read = fn(&[u64], &mut Context) -> String;

/// A wrong read is stale.
pub(super) fn registers(database: &mut Database, context: &mut Context) -> Request<Database> {
    transaction(database, context, 0, "w", |versions, context| {
        or_null(context.latest(versions))
    })
}

/// The keys in use move on, so that lists stay short. A wrong read has only the first element.
pub(super) fn lists(database: &mut Database, context: &mut Context) -> Request<Database> {
    const APPENDS_PER_KEY: usize = 16;
    let first_key = database.writes / APPENDS_PER_KEY;
    transaction(
        database,
        context,
        first_key,
        "append",
        |elements, context| {
            let is_cut = elements.len() > APPENDS_PER_KEY / 2 && context.goes_wrong();
            list(if is_cut { &elements[..1] } else { elements })
        },
    )
}

/// One to three reads and writes.
fn transaction(
    database: &mut Database,
    context: &mut Context,
    first_key: usize,
    write: &'static str,
    read: Read,
) -> Request<Database> {
    let mut steps = Vec::new();
    for _ in 0..context.rng.random_range(1..=3) {
        let key = first_key + context.rng.random_range(0..context.plan.keys);
        let written = context.rng.random_bool(0.5).then(|| context.fresh());
        database.writes += usize::from(written.is_some());
        steps.push((key, written));
    }

    let invoked = list(steps.iter().map(|(key, written)| match written {
        Some(value) => format!(r#"["{write}",{key},{value}]"#),
        None => format!(r#"["r",{key},null]"#),
    }));
    Request::new("txn", invoked, move |database: &mut Database, context| {
        Ok(list(steps.into_iter().map(|(key, written)| {
            let versions = database.versions.entry(key).or_default();
            versions.extend(written);
            match written {
                Some(value) => format!(r#"["{write}",{key},{value}]"#),
                None => format!(r#"["r",{key},{}]"#, read(versions, context)),
            }
        })))
    })
}

/// Keys that are written once, and read in pairs.
#[derive(Default)]
pub(super) struct Pairs {
    is_written: Vec<bool>,
    /// By pair: an answer that had only one of its writes.
    partial_reads: BTreeMap<usize, [bool; 2]>,
}

/// A wrong read is the opposite of an earlier one.
pub(super) fn pairs(pairs: &mut Pairs, context: &mut Context) -> Request<Pairs> {
    const RECENT_KEYS: usize = 10;
    let next_key = pairs.is_written.len();
    if context.rng.random() {
        pairs.is_written.push(false);
        let steps = format!(r#"[["w",{next_key},1]]"#);
        return Request::write("txn", steps, move |pairs: &mut Pairs, _| {
            pairs.is_written[next_key] = true;
        });
    }

    let pair = next_key.saturating_sub(context.rng.random_range(0..RECENT_KEYS)) / 2;
    let keys = [2 * pair, 2 * pair + 1];
    let steps = move |seen: [bool; 2]| {
        let step = |(key, is_seen): (&usize, bool)| {
            format!(r#"["r",{key},{}]"#, or_null(is_seen.then_some(1)))
        };
        list(keys.iter().zip(seen).map(step))
    };
    Request::new(
        "txn",
        steps([false; 2]),
        move |pairs: &mut Pairs, context| {
            if let Some(earlier) = pairs
                .partial_reads
                .get(&pair)
                .filter(|_| context.goes_wrong())
            {
                return Ok(steps(earlier.map(|is_seen| !is_seen)));
            }
            let seen = keys.map(|key| pairs.is_written.get(key) == Some(&true));
            if seen[0] != seen[1] {
                pairs.partial_reads.insert(pair, seen);
            }
            Ok(steps(seen))
        },
    )
}

const ACCOUNTS: usize = 10;
const OPENING_BALANCE: i64 = 100;

/// By account: the difference from its opening balance.
type Gains = [i64; ACCOUNTS];

/// A wrong read has too much in every account.
pub(super) fn bank(_: &mut Gains, context: &mut Context) -> Request<Gains> {
    if context.rng.random() {
        return Request::read("read", |gains: &mut Gains, context| {
            let base = OPENING_BALANCE + i64::from(context.goes_wrong());
            let balance = |(account, gain)| format!(r#""a{account}":{}"#, base + gain);
            format!("{{{}}}", joined(gains.iter().enumerate().map(balance)))
        });
    }

    let from = context.rng.random_range(0..ACCOUNTS);
    let to = context.rng.random_range(0..ACCOUNTS);
    let amount = context.rng.random_range(1..=5);
    let transfer = format!(r#"{{"from":"a{from}","to":"a{to}","amount":{amount}}}"#);
    Request::new("transfer", transfer.clone(), move |gains: &mut Gains, _| {
        if OPENING_BALANCE + gains[from] < amount {
            return Err("insufficient");
        }
        gains[from] -= amount;
        gains[to] += amount;
        Ok(transfer)
    })
}
