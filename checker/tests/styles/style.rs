//! Writes operations in a style whose names and texts are drawn at random, together with its mapping.

use std::collections::BTreeMap;

use rand::RngExt;
use rand::seq::{IndexedRandom, SliceRandom};
use rand_chacha::ChaCha8Rng;
use serde_json::{Value, json};

use super::store::{CLIENTS, Operation};

/// Where a style tells the outcome.
#[derive(Clone, Copy, PartialEq)]
enum Carrier {
    /// A status with the usual words.
    Usual,
    Words,
    Codes,
    /// The same in a field of any name, beside a status that is always 200.
    CodesBesideSuccess,
    /// An error, which is empty for a success.
    Error,
    /// The same, beside a status of `ok` or `failed`.
    StatusAndError,
    /// The same, beside a flag that is left out unless it is true.
    FlagAndError,
    Answer,
    /// The usual words, but `ok` for a refusal too. Only successes have a receipt.
    Receipt(Receipt),
}

#[derive(Clone, Copy, PartialEq)]
struct Receipt {
    /// Otherwise it is a flag.
    is_version: bool,
    is_only_for_cas: bool,
}

// The choices are independent.
#[allow(clippy::struct_excessive_bools)]
pub(super) struct Style {
    carrier: Carrier,
    /// By usual name, or by outcome.
    words: BTreeMap<&'static str, String>,
    has_buckets: bool,
    has_output: bool,
    has_durations: bool,
    has_events: bool,
    has_texts: bool,
    /// True if each error is unique.
    has_request_ids: bool,
    /// What a read answers if it has no value, for whatever reason.
    sentinel: Option<i64>,
    /// Fields that do not matter, each with its number of values.
    harmless: Vec<(String, u32)>,
    pub(super) mapping: Value,
}

fn word(rng: &mut ChaCha8Rng) -> String {
    (0..rng.random_range(7..11))
        .map(|_| rng.random_range('a'..='z'))
        .collect()
}

impl Style {
    /// A style that needs no mapping, and has harmless fields.
    pub(super) fn usual(rng: &mut ChaCha8Rng) -> Style {
        let harmless = (0..rng.random_range(1..3))
            .map(|_| (word(rng), *[1, 2, 3, 50, u32::MAX].choose(rng).unwrap()))
            .collect();
        Style {
            carrier: Carrier::Usual,
            words: [("absent", "not found".to_owned())].into(),
            has_buckets: false,
            has_output: rng.random(),
            // Without a mapping, their unit would be a question.
            has_durations: false,
            has_events: rng.random_bool(0.2),
            has_texts: rng.random(),
            has_request_ids: false,
            sentinel: None,
            harmless,
            mapping: json!({}),
        }
    }

    pub(super) fn random(rng: &mut ChaCha8Rng) -> Style {
        use Carrier::{
            Answer, Codes, CodesBesideSuccess, Error, FlagAndError, StatusAndError, Words,
        };
        let mut style = Style::usual(rng);
        style.has_durations = rng.random_bool(0.2);
        let receipt = Carrier::Receipt(Receipt {
            is_version: rng.random(),
            is_only_for_cas: rng.random(),
        });
        style.carrier = *[
            Words,
            Codes,
            CodesBesideSuccess,
            Error,
            StatusAndError,
            FlagAndError,
            Answer,
            receipt,
        ]
        .choose(rng)
        .unwrap();
        style.has_buckets = rng.random_bool(0.2);
        style.has_output |= style.carrier == Answer;
        style.has_request_ids = !matches!(
            style.carrier,
            Words | Codes | CodesBesideSuccess | Carrier::Receipt(_)
        ) && rng.random_bool(0.3);
        style.harmless.truncate(rng.random_range(0..3));
        for (code, outcome) in (0..).zip(["ok", "absent", "mismatch", "fail", "unknown"]) {
            let text = match style.carrier {
                Carrier::Receipt(_) => continue,
                Codes | CodesBesideSuccess => (rng.random_range(1..20) * 5 + code).to_string(),
                _ if matches!(outcome, "fail" | "unknown") && rng.random_bool(0.2) => {
                    format!("{} timeout", word(rng))
                }
                _ if rng.random() => word(rng).to_uppercase(),
                _ => format!("{}, {}", word(rng), word(rng)),
            };
            style.words.insert(outcome, text);
        }
        // Without the rarely renamed ones, a file is refused or not understood at all.
        for (names, chance) in [
            ("bucket receipt code", 1.0),
            ("status error", 0.5),
            ("client key result success", 0.2),
            ("op value old start end duration read write call", 0.02),
        ] {
            for name in names.split(' ') {
                if rng.random_bool(chance) {
                    style.words.insert(name, word(rng));
                }
            }
        }
        style.sentinel =
            (style.carrier != Answer && rng.random_bool(0.2)).then(|| -rng.random_range(1..1000));
        style
    }

    fn name(&self, usual: &str) -> String {
        self.words
            .get(usual)
            .map_or(usual, String::as_str)
            .to_owned()
    }

    fn set(&mut self, record: &mut Value, usual: &str, meaning: &str, value: impl Into<Value>) {
        let (name, value) = (self.name(usual), value.into());
        if !value.is_null() {
            self.mapping["fields"][&name] = meaning.into();
            record[name] = value;
        }
    }

    fn set_receipt(&mut self, record: &mut Value, operation: &Operation, receipt: Receipt) {
        let value = if receipt.is_version {
            json!(5000 + operation.value.unwrap_or(operation.start))
        } else {
            json!(true)
        };
        self.set(record, "receipt", "outcome", value);
        let field = self.name("receipt");
        self.mapping["outcomes"][&field]["*"] = "ok".into();
        self.mapping["outcomes"][format!("{field} of cas")]["null"] = "mismatch".into();
    }

    fn set_outcome(&mut self, record: &mut Value, operation: &Operation) {
        let is_ok = operation.outcome == "ok";
        let mut outcome = operation.outcome;
        let (field, meaning) = match self.carrier {
            Carrier::Usual | Carrier::Words | Carrier::Codes | Carrier::Receipt(_) => {
                ("status", "status")
            }
            Carrier::CodesBesideSuccess => ("code", "outcome"),
            Carrier::Answer => ("result", "output"),
            _ => ("error", "error"),
        };
        match self.carrier {
            Carrier::StatusAndError => self.set(
                record,
                "status",
                "status",
                if is_ok { "ok" } else { "failed" },
            ),
            Carrier::CodesBesideSuccess => self.set(record, "status", "status", 200),
            Carrier::FlagAndError if is_ok => self.set(record, "success", "ok", true),
            Carrier::Receipt(_) if outcome == "mismatch" => outcome = "ok",
            Carrier::Receipt(receipt)
                if is_ok && (operation.f == "cas" || !receipt.is_only_for_cas) =>
            {
                self.set_receipt(record, operation, receipt);
            }
            _ => {}
        }
        if is_ok && matches!(field, "result" | "error") {
            return;
        }
        let mut pattern = self.name(outcome);
        if self.has_request_ids {
            pattern.push_str(" (*)");
        }
        let text = pattern.replace('*', &operation.start.to_string());
        self.set(record, field, meaning, text.parse().unwrap_or(json!(text)));
        let field = self.name(field);
        self.mapping["outcomes"][field][pattern] = outcome.into();
    }

    /// The records of an operation, each with its time.
    fn records(&mut self, operation: &Operation, rng: &mut ChaCha8Rng) -> Vec<(u64, Value)> {
        let [old, value] = [operation.old, operation.value].map(|it| match it {
            Some(number) if self.has_texts => json!(format!("v{number}")),
            _ => json!(it),
        });
        let value = match self
            .sentinel
            .filter(|_| operation.f == "read" && value.is_null())
        {
            Some(sentinel) => {
                let field = self.name(if self.has_output { "result" } else { "value" });
                self.mapping["outcomes"][field][sentinel.to_string()] = "absent".into();
                sentinel.into()
            }
            None => value,
        };
        let mut call = json!({});
        let f = self.name(operation.f);
        self.mapping["operations"][&f] = operation.f.into();
        self.set(&mut call, "op", "f", f);
        self.set(&mut call, "client", "process", operation.client);
        self.set(
            &mut call,
            "key",
            "key",
            format!("k{}", operation.key >> u8::from(self.has_buckets)),
        );
        if self.has_buckets {
            self.set(&mut call, "bucket", "key", ["a", "b"][operation.key % 2]);
        }
        for (name, count) in self.harmless.clone() {
            self.set(
                &mut call,
                &name,
                "ignore",
                format!("h{}", rng.random_range(0..count)),
            );
        }
        let mut end = call.clone();
        let request = if self.has_events { &mut call } else { &mut end };
        self.set(request, "old", "old", old);
        match operation.f {
            "read" if self.has_output => self.set(&mut end, "result", "output", value),
            "read" => self.set(&mut end, "value", "value", value),
            _ => self.set(request, "value", "value", value),
        }
        self.set_outcome(&mut end, operation);
        if self.has_events {
            let word = self.name("call");
            self.mapping["outcomes"]["event"][&word] = "invoke".into();
            for (record, type_, time) in [
                (&mut call, &*word, operation.start),
                (&mut end, "return", operation.end),
            ] {
                self.set(record, "event", "type", type_);
                self.set(record, "time", "time", time);
            }
            return vec![(operation.start, call), (operation.end, end)];
        }
        self.set(&mut end, "start", "start", operation.start);
        if self.has_durations {
            self.set(
                &mut end,
                "duration",
                "duration",
                operation.end - operation.start,
            );
        } else {
            self.set(&mut end, "end", "end", operation.end);
        }
        vec![(operation.end, end)]
    }

    /// One file, or one for each client.
    pub(super) fn write(
        &mut self,
        operations: &[Operation],
        rng: &mut ChaCha8Rng,
    ) -> Vec<(String, Vec<u8>)> {
        if let Carrier::Receipt(receipt) = &mut self.carrier {
            // No reader could tell a refusal from a success in a file without any receipt.
            receipt.is_only_for_cas &= operations
                .iter()
                .any(|it| it.f == "cas" && it.outcome == "ok");
        }
        let reads = operations
            .iter()
            .filter(|it| it.f == "read" && it.outcome == "ok");
        if reads.count() < 3 {
            // In so short a file, only its name tells a code from a host.
            self.words.remove("code");
        }
        let count = *[1, 1, 1, CLIENTS].choose(rng).unwrap();
        let mut files = vec![Vec::new(); count];
        for operation in operations {
            files[operation.client % count].extend(self.records(operation, rng));
        }
        let mut names: Vec<&String> = self.mapping["fields"].as_object().unwrap().keys().collect();
        names.shuffle(rng);
        let format = rng.random_range(0..4);
        let text = |mut records: Vec<(u64, Value)>| {
            records.sort_by_key(|it| it.0);
            let records: Vec<Value> = records.into_iter().map(|it| it.1).collect();
            match format {
                0 => records
                    .iter()
                    .map(|it| it.to_string() + "\n")
                    .collect::<String>()
                    .into_bytes(),
                1 => format!("{:#}", json!({"seed": 1, "log": records})).into_bytes(),
                _ => table(&names, &records),
            }
        };
        (0..count)
            .map(|it| format!("file {it}"))
            .zip(files.into_iter().map(text))
            .collect()
    }
}

fn table(names: &[&String], records: &[Value]) -> Vec<u8> {
    let mut table = csv::Writer::from_writer(Vec::new());
    table.write_record(names).unwrap();
    for record in records {
        let cells = names.iter().map(|&name| match &record[name] {
            Value::Null => String::new(),
            Value::String(text) => text.clone(),
            other => other.to_string(),
        });
        table.write_record(cells).unwrap();
    }
    table.into_inner().unwrap()
}
