//! The reports of etcd's robustness tests: a folder for each client, with its requests in
//! `operations.json` and its watches in `watch.json`.
//!
//! A request becomes an operation that is named after its type, such as `etcd-txn`. A watch becomes a
//! process, with an `etcd-watch` for each response. Requests and responses keep their fields, except
//! empty ones. See the model [`etcd`](crate::models::etcd).

use std::collections::BTreeSet;
use std::fs;
use std::io::{self, Read};
use std::path::{Path, PathBuf};

use serde_json::{Value, json};

use crate::history::{History, Op, Process, Subject, Type, Unexpected};
use crate::sort::Sort;

/// The field of the record that [`open`] puts before each file.
const FILE: &str = "file of etcd's report";
const FILES: [&str; 2] = ["operations.json", "watch.json"];

/// The fields that the model understands in the values of these fields.
#[rustfmt::skip]
const FIELDS: [(&str, &str); 14] = [
    ("Input", "Type Range Txn LeaseGrant LeaseRevoke Compact Defragment"),
    ("Output", "Range Txn LeaseGrant Revision ClientError Error Persisted PersistedRevision PartialResponse member-id"),
    ("Range", "Start End Limit KeysOnly Revision KVs Count"),
    ("Txn", "Conditions OperationsOnSuccess OperationsOnFailure Failure Results"),
    ("Conditions", "Key ExpectedRevision ExpectedVersion"),
    ("OperationsOnSuccess OperationsOnFailure", "Type Range Put Delete"),
    ("Put LeaseGrant LeaseRevoke", "Key Value LeaseID"),
    ("Delete", "Key"),
    ("Results", "KVs Count Deleted"),
    ("KVs PrevValue", "Key Value ModRevision Version"),
    ("Value", "Value Hash"),
    ("Request", "Key Revision WithPrefix WithProgressNotify WithPrevKV"),
    ("Responses", "Events IsProgressNotify Revision Time Error"),
    ("Events", "Type Key Value Revision IsCreate PrevValue"),
];

/// Opens the files of all clients as one stream, and returns its length. None if there are none.
pub(crate) fn open(folder: &Path) -> io::Result<Option<(Box<dyn Read>, u64)>> {
    let (mut all, mut has_clients) = (Vec::new(), false);
    let name = |path: &Path| path.strip_prefix(folder).unwrap_or(path).to_owned();
    let record = |path: &Path, role: &str| {
        format!(
            "\n{}\n",
            json!({FILE: name(path).to_string_lossy(), "role": role})
        )
    };
    for entry in visible_entries(folder)? {
        let is_client = FILES.iter().any(|it| entry.join(it).is_file())
            || (entry.is_dir() && name(&entry).to_string_lossy().starts_with("client-"));
        if !is_client {
            let role = if has_client_file(&entry) {
                "unknown"
            } else {
                "irrelevant"
            };
            all.extend(record(&entry, role).bytes());
            continue;
        }
        for file in visible_entries(&entry)? {
            if has_name(&file) {
                has_clients = true;
                all.extend(record(&file, "read").bytes());
                all.extend(fs::read(file)?);
            } else {
                all.extend(record(&file, "unknown").bytes());
            }
        }
    }
    let length = all.len() as u64;
    Ok(has_clients.then(|| (Box::new(io::Cursor::new(all)) as Box<dyn Read>, length)))
}

fn has_name(file: &Path) -> bool {
    FILES.iter().any(|it| file.ends_with(it))
}

/// True for the file of a client, or a folder with one at any depth.
fn has_client_file(path: &Path) -> bool {
    let entries = (!path.is_symlink()).then(|| visible_entries(path).unwrap_or_default());
    has_name(path) || entries.iter().flatten().any(|it| has_client_file(it))
}

fn visible_entries(folder: &Path) -> io::Result<BTreeSet<PathBuf>> {
    let mut paths = BTreeSet::new();
    for entry in folder.read_dir()? {
        let entry = entry?;
        if !entry.file_name().as_encoded_bytes().starts_with(b".") {
            paths.insert(entry.path());
        }
    }
    Ok(paths)
}

/// True for a request, a watch, or the name of a file.
fn is_record(object: &Value) -> bool {
    let has = |field| object.get(field).is_some();
    is_request(object) || (has("Request") && !has("type")) || has(FILE)
}

fn is_request(object: &Value) -> bool {
    let mut fields = ["ClientId", "Input", "Call", "Return"].iter();
    fields.all(|field| object.get(field).is_some())
}

/// The records of a report so far.
#[derive(Default)]
pub(super) struct Report {
    ops: Vec<Op>,
    watches: Vec<Value>,
    /// The file that is being read, if the report is a folder.
    file: Value,
    /// The files and fields that may change the verdict, and those that cannot.
    unknown: BTreeSet<String>,
    irrelevant: BTreeSet<String>,
}

impl Report {
    /// True for a record of etcd. Other users of Porcupine have the same fields around other requests.
    pub(super) fn takes(&self, object: &Value) -> bool {
        const REQUESTS: [&str; 6] = [
            "Range",
            "Txn",
            "LeaseGrant",
            "LeaseRevoke",
            "Defragment",
            "Compact",
        ];
        let is_own = || REQUESTS.iter().any(|it| object["Input"].get(it).is_some());
        is_record(object) && (!self.is_empty() || !is_request(object) || is_own())
    }

    pub(super) fn is_empty(&self) -> bool {
        self.ops.is_empty() && self.watches.is_empty() && self.file.is_null()
    }

    pub(super) fn add(&mut self, mut record: Value) -> Result<(), Unexpected> {
        if let Some(name) = record[FILE].as_str() {
            match record["role"].as_str() {
                Some("read") => self.file = name.into(),
                Some("irrelevant") => drop(self.irrelevant.insert(name.to_owned())),
                _ => drop(self.unknown.insert(format!("the file {name}"))),
            }
            return Ok(());
        }
        let request = is_request(&record).then(|| header(&record)).transpose()?;
        prune(&mut record);
        for (field, value) in record.as_object().into_iter().flatten() {
            match field.as_str() {
                "Input" | "Output" | "Request" | "Responses" => self.find_unknown(field, value),
                "ClientId" | "Call" | "Return" | "Metadata" => {}
                _ => drop(self.unknown.insert(format!("the field {field}"))),
            }
        }
        if let Some((process, times)) = request {
            self.ops.extend(ops(record, process, times));
            return Ok(());
        }
        let responses = &record["Responses"];
        let are_objects = |all: &Vec<Value>| all.iter().all(Value::is_object);
        let is_watch = (record["Request"].is_object() || record["Request"].is_null())
            && (responses.is_null() || responses.as_array().is_some_and(are_objects));
        if !is_watch {
            let expected = "a watch with a \"Request\" and a list of \"Responses\"";
            return Err(Unexpected::new(expected, "other values"));
        }
        record["Request"]["File"] = self.file.clone();
        self.watches.push(record);
        Ok(())
    }

    fn find_unknown(&mut self, parent: &str, value: &Value) {
        for item in value.as_array().into_iter().flatten() {
            self.find_unknown(parent, item);
        }
        let has = |names: &str, name: &str| names.split(' ').any(|it| it == name);
        let known = FIELDS.iter().find(|(parents, _)| has(parents, parent));
        for (field, value) in value.as_object().into_iter().flatten() {
            if !known.is_some_and(|(_, fields)| has(fields, field)) {
                self.unknown.insert(format!("the field {parent}.{field}"));
            } else if field != "Compact" {
                self.find_unknown(field, value);
            }
        }
    }

    /// Orders the ops of all clients by time.
    pub(super) fn into_history(mut self) -> Result<History, Unexpected> {
        let end = self.ops.iter().map(|op| op.time).max().unwrap_or(0);
        let clients = self.ops.iter().map(|op| op.process.raw() + 1).max();
        let mut processes = clients.unwrap_or(0)..Process::NEMESIS;
        for watch in self.watches {
            let too_many =
                || Unexpected::new("a smaller \"ClientId\"", "no number left for watches");
            let (process, mut earliest) = (processes.next().ok_or_else(too_many)?, 0);
            for response in watch["Responses"].as_array().into_iter().flatten() {
                // Only the arrival of a response is recorded. A later time claims less.
                let time = response["Time"].as_u64().unwrap_or(end).max(earliest);
                earliest = time.saturating_add(1);
                let values = [(Type::Invoke, &watch["Request"]), (Type::Ok, response)];
                self.ops.extend(values.map(|(type_, value)| Op {
                    time,
                    ..Op::new(process, type_, "etcd-watch", value.clone())
                }));
            }
        }
        self.ops.order_by(|op| (op.time, op.type_ != Type::Invoke));
        let mut history = History::new();
        for (index, op) in (0..).zip(self.ops) {
            history.try_push(&Op { index, ..op })?;
        }
        for what in self.unknown {
            history.leave_open(Subject::Unread(what, Vec::new()));
        }
        if !self.irrelevant.is_empty() {
            let names = Vec::from_iter(self.irrelevant).join(", ");
            history.note(format!("only the clients' files were read, not {names}"));
        }
        Ok(history)
    }
}

/// The client of a request, and the times of its invocation and its completion.
fn header(operation: &Value) -> Result<(u32, (u64, u64)), Unexpected> {
    let number = |field: &str, end: u64| {
        let value = &operation[field];
        let wrong = || Unexpected::new(format!("{field:?} with a number"), value);
        value.as_u64().filter(|it| *it < end).ok_or_else(wrong)
    };
    let process = number("ClientId", Process::NEMESIS.into())? as u32;
    let times = (number("Call", u64::MAX)?, number("Return", u64::MAX)?);
    Ok((process, times))
}

/// The invocation and the completion of a request.
fn ops(mut operation: Value, process: u32, times: (u64, u64)) -> [Op; 2] {
    let (request, response) = (operation["Input"].take(), operation["Output"].take());
    let f = format!("etcd-{}", request["Type"].as_str().unwrap_or("unknown"));
    let is_partial = response["Persisted"] == true || response["PartialResponse"] == true;
    let (type_, error) = match (response["ClientError"].as_str(), response["Error"].as_str()) {
        (Some(error), _) => (Type::Fail, Some(error.to_owned())),
        (None, None) if !is_partial => (Type::Ok, None),
        (None, error) => (Type::Info, error.map(str::to_owned)),
    };
    let mut invocation = Op::new(process, Type::Invoke, &f, request);
    let mut completion = Op::new(process, type_, &f, response);
    (invocation.time, completion.time) = times;
    completion.error = error;
    [invocation, completion]
}

/// Removes the fields that have Go's zero value. Returns false if nothing is left.
fn prune(value: &mut Value) -> bool {
    match value {
        Value::Object(fields) => {
            fields.retain(|_, field| prune(field));
            !fields.is_empty()
        }
        Value::Array(items) => {
            for item in &mut *items {
                prune(item);
            }
            !items.is_empty()
        }
        _ => !(value.is_null() || *value == 0 || *value == "" || *value == false),
    }
}
