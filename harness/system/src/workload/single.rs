//! Workloads whose operations are independent of each other: sets, counters, ids, queues and logs.

use std::ops::RangeInclusive;

use rand::RngExt;
use rand_chacha::ChaCha8Rng;
use serde_json::Value;

use super::answer::{Format, NUMBER, NUMBER_OR_NULL, is_list, is_list_of};
use super::final_read::FinalRead;
use super::shared::Shared;
use super::{GeneratorContext, Workload};
use crate::generator::{Completion, Generator, Invocation, Keys, Mix, Unique};

/// The largest increment of a counter.
const ADD_MAX: i64 = 5;

pub(super) const SET: Workload = Workload {
    name: "set",
    about: "Elements are added to a set. None may be lost.",
    model: "set-full",
    keys: 1,
    initial: "empty",
    operations: &[
        ("add", 9, None),
        ("read", 1, Some(ELEMENTS)),
        ("remove", 0, None),
    ],
    removals: &[("remove", 3)],
    settings: &["converge"],
    generator: |context| {
        Single::start(context, Some("add"), |shared, invocation, answer| {
            // An element that one node has shown must reach the others, too.
            match answer.as_array() {
                Some(elements) => {
                    shared.expect(invocation, elements.iter().filter_map(Value::as_i64));
                }
                None => shared.expect(invocation, answer.as_i64()),
            }
        })
    },
    final_reads: Some(("read", |context| {
        context.each_key("read", FinalRead::elements)
    })),
    ..Workload::DEFAULT
};

pub(super) const COUNTER: Workload = Workload {
    name: "counter",
    about: "Numbers are added to a counter, and the sum is read.",
    model: "counter-bounds",
    keys: 1,
    initial: "0",
    operations: &[("add", 5, None), ("read", 5, Some(NUMBER))],
    generator: plain,
    ..Workload::DEFAULT
};

pub(super) const MONOTONIC: Workload = Workload {
    name: "monotonic",
    about: "Counters that only grow. No process may see one decrease.",
    model: "monotonic",
    keys: 5,
    initial: "null or 0",
    operations: &[("inc", 5, Some(NUMBER)), ("read", 5, Some(NUMBER_OR_NULL))],
    generator: plain,
    ..Workload::DEFAULT
};

pub(super) const QUEUE: Workload = Workload {
    name: "queue",
    about: "Items are enqueued and dequeued. None may be lost or delivered twice.",
    model: "total-queue",
    keys: 1,
    initial: "empty",
    operations: &[
        ("enqueue", 5, None),
        ("dequeue", 5, Some(NUMBER_OR_NULL)),
        ("purge", 0, None),
    ],
    removals: &[("purge", 1)],
    conditional: &["dequeue"],
    drains: true,
    settings: &["converge"],
    generator: |context| {
        Single::start(context, Some("enqueue"), |shared, invocation, answer| {
            if let Some(item) = answer.as_i64() {
                shared.count_item(invocation, item);
            }
        })
    },
    // Before the run, every queue is empty.
    trial: |context| Some(Invocation::new("dequeue", ()).on(context.unused_key().into())),
    final_reads: Some(("dequeue", |context| {
        context.each_key("dequeue", FinalRead::drain)
    })),
    ..Workload::DEFAULT
};

pub(super) const UNIQUE_IDS: Workload = Workload {
    name: "unique-ids",
    about: "Ids are generated. None may be repeated.",
    model: "unique-ids",
    keys: 1,
    initial: "any",
    operations: &[("generate", 1, Some(ID))],
    generator: plain,
    trial: |context| Some(Invocation::new("generate", ()).on(context.unused_key().into())),
    final_reads: None,
    ..Workload::DEFAULT
};

pub(super) const LOG: Workload = Workload {
    name: "log",
    about: "Values are appended to logs and read with their offsets.",
    model: "log",
    keys: 4,
    initial: "empty",
    operations: &[
        ("send", 8, Some(OFFSET)),
        ("poll", 2, Some(RECORDS)),
        ("delete", 0, None),
        ("trim", 0, None),
        ("purge", 0, None),
    ],
    removals: &[("delete", 4), ("trim", 1), ("purge", 1)],
    settings: &["converge", "from_beginning"],
    generator: |context| {
        Single::start(context, Some("send"), |shared, invocation, answer| {
            shared.expect(invocation, answer.as_i64());
        })
    },
    trial: |context| Some(Invocation::new("poll", ()).on(context.keys().name(0))),
    final_reads: Some(("poll", |context| {
        let from_beginning = context.load.from_beginning.unwrap_or(true);
        context.each_key("poll", |poll| FinalRead::records(poll, from_beginning))
    })),
    ..Workload::DEFAULT
};

const ELEMENTS: Format = Format {
    text: "a list of numbers",
    example: "[1, 7, 4]",
    accepts: |_, it| is_list(it),
};

const ID: Format = Format {
    text: "an id: any value but null",
    example: r#""a-17""#,
    accepts: |_, it| !it.is_null(),
};

const OFFSET: Format = Format {
    text: "the offset: a number",
    example: "0",
    accepts: |_, it| it.is_i64(),
};

const RECORDS: Format = Format {
    text: "a list of [offset, value], both numbers",
    example: "[[0, 1], [1, 4]]",
    accepts: |_, it| is_list_of(it, is_record),
};

/// True for `[offset, value]`.
fn is_record(value: &Value) -> bool {
    value.as_array().is_some_and(|it| it.len() == 2) && is_list(value)
}

/// Notes what the final reads must find, given a successful operation and its result.
type Note = fn(&Shared, &Invocation, &Value);

#[derive(Debug)]
struct Single {
    random: ChaCha8Rng,
    mix: Mix,
    keys: Keys,
    /// The operation that writes unique values. Any other `add` adds a small amount.
    write: Option<&'static str>,
    elements: Unique,
    /// The elements or offsets that this process has written and may remove, with their keys. None if its
    /// mix removes nothing.
    removable: Option<Vec<(usize, i64)>>,
    /// The key of the last operation.
    key: usize,
    shared: Shared,
    note: Note,
}

fn plain(context: GeneratorContext<'_>) -> Box<dyn Generator> {
    Single::start(context, None, |_, _, _| ())
}

impl Single {
    fn start(
        context: GeneratorContext<'_>,
        write: Option<&'static str>,
        note: Note,
    ) -> Box<dyn Generator> {
        let (kind, load) = (context.load.kind, context.load);
        let removes = kind.needs(load).any(|f| removal(f, &Value::Null).is_some());
        Box::new(Single {
            removable: removes.then(Vec::new),
            key: 0,
            random: context.random(),
            mix: context.mix(),
            keys: context.keys(),
            write,
            elements: Unique::new(context.slot),
            shared: context.shared.clone(),
            note,
        })
    }
}

/// The elements or offsets that an operation removes, if it is of such a kind.
fn removal(f: &str, value: &Value) -> Option<RangeInclusive<i64>> {
    let number = value.as_i64().unwrap_or(0);
    match f {
        "remove" | "delete" => Some(number..=number),
        "trim" => Some(i64::MIN..=number - 1),
        "purge" => Some(i64::MIN..=i64::MAX),
        _ => None,
    }
}

impl Single {
    /// Something of its own to remove: the oldest, the newest, or any. The ends have code of their own in
    /// many systems.
    fn victim(&mut self) -> Option<(usize, i64)> {
        let removable = self.removable.as_ref().filter(|it| !it.is_empty())?;
        let places = [
            0,
            removable.len() - 1,
            self.random.random_range(0..removable.len()),
        ];
        Some(removable[places[self.random.random_range(0..places.len())]])
    }
}

impl Generator for Single {
    fn next(&mut self) -> Option<Invocation> {
        let mut f = self.mix.choose(&mut self.random);
        self.key = self.keys.choose(&mut self.random);
        let mut value = Value::Null;
        if removal(f, &value).is_some() && self.shared.has_stopped_removals() {
            f = self.write?;
        }
        if matches!(f, "remove" | "delete" | "trim") {
            match self.victim() {
                Some((key, it)) => (self.key, value) = (key, (it + i64::from(f == "trim")).into()),
                None => f = self.write?,
            }
        }
        if Some(f) == self.write {
            value = self.elements.take().into();
        } else if f == "add" {
            value = self.random.random_range(1..=ADD_MAX).into();
        }
        let invocation = Invocation::new(f, value).on(self.keys.name(self.key));
        if let Some((removable, range)) = self.removable.as_mut().zip(removal(f, &invocation.value))
        {
            removable.retain(|(key, it)| *key != self.key || !range.contains(it));
            self.shared.remove(&invocation, &range, false);
        }
        Some(invocation)
    }

    fn completed(&mut self, invocation: &Invocation, completion: Completion<'_>) {
        if let Some(range) = removal(&invocation.f, &invocation.value) {
            let is_done = matches!(completion, Completion::Ok(_));
            self.shared.remove(invocation, &range, is_done);
        } else if let Completion::Ok(result) = completion {
            (self.note)(&self.shared, invocation, result);
            if let Some(removable) = self
                .removable
                .as_mut()
                .filter(|_| Some(&*invocation.f) == self.write)
            {
                removable.extend(result.as_i64().map(|it| (self.key, it)));
            }
        }
    }
}
