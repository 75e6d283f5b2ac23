//! Services whose clients all follow a log. A wrong acknowledgement has an old offset.

use std::collections::BTreeMap;

use rand::RngExt;

use super::simulation::{Context, Request, joined, list, or_null};

/// Offsets count from 1, so that they also serve as revisions.
#[derive(Default)]
pub(super) struct Log {
    records: Vec<(usize, u64)>,
    /// By client: the last offset that it has received.
    positions: BTreeMap<usize, usize>,
}

impl Log {
    /// Returns the offset to acknowledge.
    fn append(&mut self, value: u64, context: &mut Context) -> String {
        self.records.push((self.records.len() + 1, value));
        or_null(context.latest(&self.records).map(|(offset, _)| offset))
    }

    /// The records that the client has not received yet.
    fn deliver(&mut self, context: &Context) -> String {
        let position = self.positions.entry(context.client).or_default();
        let new = &self.records[*position..];
        if !context.times_out {
            *position = self.records.len();
        }
        list(
            new.iter()
                .map(|(offset, value)| format!("[{offset},{value}]")),
        )
    }
}

fn append(f: &'static str, context: &mut Context) -> Request<Log> {
    let value = context.fresh();
    Request::new(f, value, move |log: &mut Log, context| {
        Ok(log.append(value, context))
    })
}

pub(super) fn log(log: &mut Log, context: &mut Context) -> Request<Log> {
    if context.rng.random() {
        append("send", context)
    } else {
        poll(log, context)
    }
}

pub(super) fn poll(_: &mut Log, _: &mut Context) -> Request<Log> {
    Request::read("poll", |log: &mut Log, context| log.deliver(context))
}

pub(super) fn watched_key(log: &mut Log, context: &mut Context) -> Request<Log> {
    if context.rng.random() {
        append("write", context)
    } else {
        watch(log, context)
    }
}

pub(super) fn watch(log: &mut Log, context: &mut Context) -> Request<Log> {
    let after = log.positions.get(&context.client).unwrap_or(&0);
    let position = format!(r#"{{"after":{after}}}"#);
    Request::new("watch", position, |log: &mut Log, context| {
        Ok(log.deliver(context))
    })
}

type Topics = BTreeMap<usize, Log>;

pub(super) fn topics(_: &mut Topics, context: &mut Context) -> Request<Topics> {
    let key = context.rng.random_range(0..context.plan.keys);
    if context.rng.random() {
        return poll_keys(vec![key]);
    }
    let value = context.fresh();
    let steps = format!(r#"[["send","k{key}",{value}]]"#);
    Request::new("send", steps, move |topics: &mut Topics, context| {
        let offset = topics.entry(key).or_default().append(value, context);
        Ok(format!(r#"[["send","k{key}",[{offset},{value}]]]"#))
    })
}

pub(super) fn poll_topics(topics: &mut Topics, _: &mut Context) -> Request<Topics> {
    poll_keys(topics.keys().copied().collect())
}

fn poll_keys(keys: Vec<usize>) -> Request<Topics> {
    Request::new("poll", r#"[["poll"]]"#, |topics: &mut Topics, context| {
        let records = |key| {
            format!(
                r#""k{key}":{}"#,
                topics.entry(key).or_default().deliver(context)
            )
        };
        Ok(format!(
            r#"[["poll",{{{}}}]]"#,
            joined(keys.into_iter().map(records))
        ))
    })
}
