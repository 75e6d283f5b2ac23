//! Writes a history as people do: in any form, spelling and order of lines.

use std::collections::BTreeMap;

use ordeal_checker::history::{Mapping, Type};
use rand::RngExt;
use rand::seq::{IndexedRandom, SliceRandom};
use rand_chacha::ChaCha8Rng;
use serde_json::{Value, json};

use super::generator::node;
use crate::references::simulation::Call;

pub(super) struct Writing {
    pub(super) text: String,
    pub(super) mapping: Mapping,
    /// True if it says all that the history does, so that the verdict may not become unknown either.
    pub(super) is_complete: bool,
}

const CLOCKS: [fn(usize) -> Value; 5] = [
    |it| json!(it),
    |it| json!(1_700_000_000.0 + it as f64 / 4.0),
    |it| json!(format!("2025/05/06 08:00:{:02}.{}", it / 10, it % 10)),
    |it| json!(format!("{it}ms")),
    |it| {
        json!(if it < 5 {
            format!("23:59:5{it}")
        } else {
            format!("00:00:{:02}.{}", it / 10, it % 10)
        })
    },
];

/// Each field with other names for it. The last one is not recognised.
const NAMES: [&str; 8] = [
    "process client ClientId thread_id who",
    "f op Operation method verb",
    "key Key item",
    "node replica site",
    "input arg Args sent",
    "output result Response got",
    "start Call invoked_at startTime a",
    "end Return completed_at endTime b",
];

/// `tick` is the resolution of the clock.
pub(super) fn write(calls: &[Call], tick: usize, rng: &mut ChaCha8Rng) -> Writing {
    let clock = CLOCKS.choose(rng).unwrap();
    let time = |it: usize| clock(it / tick);
    let (has_rows, has_ids) = (rng.random::<bool>(), rng.random::<bool>());
    let is_plain = |it: &Call| {
        it.f == "read"
            || (it.answer == it.argument && matches!(it.f, "write" | "cas" | "delete"))
            || it.f == "txn"
    };
    let has_one_value = calls.iter().all(is_plain);
    let mut lines: Vec<(usize, &Call, Value)> = Vec::new();
    for (id, call) in calls.iter().enumerate() {
        let answer = if call.is_ok() {
            &call.answer
        } else {
            &call.argument
        };
        let mut add = |at: usize, mut line: Value| {
            if line["kind"] != "return" {
                (line["f"], line["key"]) = (call.f.into(), call.key.clone());
            }
            (line["process"], line["node"]) = (call.process.into(), node(call.process).into());
            lines.push((at, call, line));
        };
        let (start, end) = (time(call.invoked), call.completed.map(time));
        if has_rows && has_one_value {
            add(
                call.invoked,
                json!({"value": answer, "type": call.type_, "start": start, "end": end}),
            );
        } else if has_rows {
            let status = ["", "OK", "fail", "timeout"][call.type_ as usize];
            let output = call.is_ok().then_some(answer);
            add(
                call.completed.unwrap_or(call.invoked),
                json!({"input": call.argument, "output": output, "status": status, "start": start, "end": end}),
            );
        } else {
            let (first, second) = if has_ids {
                (
                    json!({"kind": "call", "id": id, "input": call.argument, "ts": start}),
                    json!({"kind": "return", "id": id, "output": answer, "status": call.type_, "ts": end}),
                )
            } else {
                (
                    json!({"type": Type::Invoke, "value": call.argument, "ts": start}),
                    json!({"type": call.type_, "value": answer, "ts": end}),
                )
            };
            add(call.invoked, first);
            if let Some(at) = call.completed {
                add(at, second);
            }
        }
    }
    let mut is_complete = reorder(&mut lines, tick, rng) || has_rows;
    let (mut mapping, mut names) = (Mapping::default(), BTreeMap::new());
    let is_respelled = rng.random_bool(0.7);
    for words in NAMES.map(|it| it.split(' ').collect::<Vec<_>>()) {
        let name = if is_respelled {
            words.choose(rng).unwrap()
        } else {
            &words[0]
        };
        if Some(name) == words.last() && lines.iter().any(|it| it.2.get(words[0]).is_some()) {
            // The user may forget to name the clients.
            if *name == "who" && (has_rows || has_ids) && rng.random() {
                is_complete = false;
            } else {
                mapping.set_field(words[0], name).unwrap();
            }
        }
        // Beside Ordeal's own fields, this one is only a suspect.
        is_complete &= *name != "Key" || has_rows || has_ids;
        names.insert(words[0], *name);
    }
    let renamed = |(name, value): (&String, &Value)| {
        (
            names
                .get(&**name)
                .map_or(name.clone(), |it| (*it).to_owned()),
            value.clone(),
        )
    };
    let records: Vec<Value> = lines
        .iter()
        .map(|it| it.2.as_object().unwrap().iter().map(renamed).collect())
        .collect();
    Writing {
        text: text(&records, rng),
        mapping,
        is_complete,
    }
}

/// Returns false for an order that may also come from clocks that differ.
fn reorder(lines: &mut [(usize, &Call, Value)], tick: usize, rng: &mut ChaCha8Rng) -> bool {
    lines.sort_by_key(|it| it.0);
    // Only a fine clock keeps the order within a client if its operations are shuffled.
    let order = rng.random_range(0..4 + u8::from(tick == 1));
    let mut places: Vec<usize> = (0..1000).step_by(7).collect();
    places.shuffle(rng);
    lines.sort_by_key(|(at, call, _)| match order {
        0 => 0,
        1 => places[call.process as usize],
        2 => call.invoked,
        // Each client flushes its lines at its own pace.
        3 => at.next_multiple_of(2 + places[call.process as usize] % 9),
        _ => places[call.invoked],
    });
    order < 3
}

fn text(records: &[Value], rng: &mut ChaCha8Rng) -> String {
    let lines: String = records.iter().map(|it| it.to_string() + "\n").collect();
    let (start, delimiter) = match rng.random_range(0..7) {
        0 | 1 => return lines,
        2 => return format!("{:#}", json!(records)),
        3 => {
            return format!(
                "; EDN\n{}",
                lines.replace("\":", "\" ").replace("null", "nil")
            );
        }
        4 => ("", b','),
        5 => ("\u{feff}sep=;\r\n", b';'),
        _ => ("\u{feff}", b'\t'),
    };
    let mut names: Vec<&String> = records
        .iter()
        .flat_map(|it| it.as_object().unwrap().keys())
        .collect();
    names.sort();
    names.dedup();
    names.shuffle(rng);
    let mut table = csv::WriterBuilder::new()
        .delimiter(delimiter)
        .terminator(csv::Terminator::CRLF)
        .from_writer(Vec::from(start));
    table.write_record(&names).unwrap();
    for record in records {
        let cells = names.iter().map(|&name| match &record[name] {
            Value::Null => String::new(),
            Value::String(text) => text.clone(),
            Value::Bool(it) => it.to_string().to_uppercase(),
            Value::Number(it) if delimiter == b';' => it.to_string().replace('.', ","),
            other => other.to_string(),
        });
        table.write_record(cells).unwrap();
    }
    String::from_utf8(table.into_inner().unwrap()).unwrap()
}
