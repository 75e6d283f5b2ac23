//! A server for all workloads that misbehaves on request.
//!
//! It keeps a journal of the writes to each key, and answers from a view of that journal. A
//! misbehaviour changes the journal or the view, without regard to the workload.

use std::collections::{HashMap, HashSet};
use std::convert::Infallible;
use std::sync::{Arc, Mutex};

use bytes::Bytes;
use http::{Request, Response, StatusCode};
use http_body_util::{BodyExt, Full};
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use serde::Deserialize;
use serde_json::{Map, Value, json};
use tokio::net::TcpListener;

/// The node that misbehaves, if only one does.
const ODD_NODE: &str = "n2";

const INVENTED: i64 = 1_000_000;

/// The value that a delete writes to a journal.
const DELETED: i64 = -1;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Misbehaviour {
    None,
    /// Some of the first writes are acknowledged and never stored.
    LoseEarly,
    /// At the end, the later half of all writes is lost.
    LoseLate,
    /// At the end, each key loses the writes before its last read.
    LoseAfterRead,
    /// Like `LoseLate`, on one node.
    LoseOnOneNode,
    /// Until the end, one node often answers from an earlier state.
    Stale,
    /// Some writes are applied twice.
    Duplicate,
    /// Some answers have the last two writes to a key in the other order.
    Reorder,
    /// Some answers leave out the last write but one.
    Skip,
    /// Some answers include a write that nobody made.
    Invent,
    /// Like `LoseOnOneNode`, but the node catches up after this many requests.
    Lag(u64),
    /// Until the end, consumers are sometimes moved by this many records between two polls.
    Seek(i64),
    /// The watches of one node succeed, but deliver nothing.
    Silent,
    /// At the end, one node fails all requests.
    FailOnOneNode,
    /// All nodes but one refuse every request, and name that one as the leader.
    Redirect,
}

#[derive(Debug, Clone, Copy)]
struct Write {
    /// The number of the request.
    request: u64,
    offset: i64,
    value: i64,
}

impl Write {
    /// The write as `[revision, value]`.
    fn event(self) -> Value {
        json!([
            self.offset + 1,
            (self.value != DELETED).then_some(self.value)
        ])
    }
}

#[derive(Debug, Default)]
struct Journal {
    writes: Vec<Write>,
    next_offset: i64,
    /// The number of the last request that read it during the run.
    last_read: u64,
    /// The offsets of dequeued items.
    taken: HashSet<i64>,
    /// The next offset of each process that polls.
    positions: HashMap<u64, i64>,
    /// The revisions before this one cannot be watched.
    compacted: i64,
}

#[derive(Deserialize)]
struct Operation {
    f: String,
    key: Option<String>,
    value: Value,
    node: String,
    process: u64,
}

#[derive(Debug)]
pub(super) struct Server {
    workload: String,
    misbehaviour: Misbehaviour,
    journals: HashMap<String, Journal>,
    requests: u64,
    /// The number of requests before the final reads, once those have begun.
    ended: Option<u64>,
    /// True if the current request is for the odd node.
    is_odd: bool,
    final_requests_to_odd_node: u64,
}

impl Server {
    pub(super) fn new(workload: &str, misbehaviour: Misbehaviour) -> Arc<Mutex<Server>> {
        Arc::new(Mutex::new(Server {
            workload: workload.to_owned(),
            misbehaviour,
            journals: HashMap::new(),
            requests: 0,
            ended: None,
            is_odd: false,
            final_requests_to_odd_node: 0,
        }))
    }

    pub(super) fn begin_final_reads(&mut self) {
        self.ended = Some(self.requests);
    }

    fn journal(&mut self, key: &str) -> &mut Journal {
        self.journals.entry(key.to_owned()).or_default()
    }

    /// True for every third request of the run.
    fn is_due(&self) -> bool {
        self.ended.is_none() && self.requests.is_multiple_of(3)
    }

    /// Returns the offset.
    fn write(&mut self, key: &str, value: &Value) -> i64 {
        let request = self.requests;
        let copies = match self.misbehaviour {
            Misbehaviour::LoseEarly if self.is_due() && request < 200 => 0,
            Misbehaviour::Duplicate if self.is_due() => 2,
            _ => 1,
        };
        let (journal, value) = (self.journal(key), value.as_i64().expect("a number"));
        let first = journal.next_offset;
        journal.next_offset += copies.max(1);
        journal
            .writes
            .extend((first..first + copies).map(|offset| Write {
                request,
                offset,
                value,
            }));
        first
    }

    fn view(&mut self, key: &str) -> Vec<Write> {
        let (request, ended, is_due) = (self.requests, self.ended, self.is_due());
        let (misbehaviour, is_odd) = (self.misbehaviour, self.is_odd);
        let is_lagging = is_odd
            && match misbehaviour {
                Misbehaviour::Lag(requests) => self.final_requests_to_odd_node <= requests,
                other => other == Misbehaviour::LoseOnOneNode,
            };
        let journal = self.journal(key);
        let (mut view, length) = (journal.writes.clone(), journal.writes.len());
        match (misbehaviour, ended) {
            (_, Some(end)) if is_lagging || misbehaviour == Misbehaviour::LoseLate => {
                view.retain(|write| write.request <= end / 2);
            }
            (Misbehaviour::LoseAfterRead, Some(_)) => {
                view.retain(|write| write.request > journal.last_read);
            }
            (Misbehaviour::LoseAfterRead, None) => journal.last_read = request,
            (Misbehaviour::Stale, None) if is_odd && request.is_multiple_of(2) => {
                view.retain(|write| write.request + 50 < request);
            }
            (Misbehaviour::Reorder, _) if is_due && length > 1 => view.swap(length - 2, length - 1),
            (Misbehaviour::Skip, _) if is_due && length > 1 => _ = view.remove(length - 2),
            (Misbehaviour::Invent, _) if is_due => view.push(Write {
                request,
                offset: journal.next_offset,
                value: INVENTED,
            }),
            _ => {}
        }
        view
    }

    fn values(&mut self, key: &str) -> Vec<i64> {
        self.view(key).iter().map(|write| write.value).collect()
    }

    fn read(&mut self, key: &str) -> Value {
        let values = self.values(key);
        match self.workload.as_str() {
            "set" | "append" => json!(values),
            "counter" | "monotonic" | "unique-ids" | "bank" => json!(values.iter().sum::<i64>()),
            _ => json!(values.last().filter(|it| **it != DELETED)),
        }
    }

    /// The rows that match a predicate.
    fn select(&mut self, predicate: &Value) -> Map<String, Value> {
        let prefix = predicate["prefix"].as_str().expect("a prefix");
        let keys = self.journals.keys().filter(|key| key.starts_with(prefix));
        let keys: Vec<String> = keys.cloned().collect();
        let remainder = predicate["where"][2].as_i64();
        let rows = keys.into_iter().filter_map(|key| {
            let value = self.read(&key).as_i64()?;
            let matches = remainder.is_none_or(|it| it == value % 2);
            matches.then(|| (key, value.into()))
        });
        rows.collect()
    }

    /// The number of records by which the current consumer is moved.
    fn seek(&self) -> i64 {
        match self.misbehaviour {
            Misbehaviour::Seek(records) if self.is_due() => records,
            _ => 0,
        }
    }

    fn poll(&mut self, key: &str, process: u64) -> Value {
        let seek = self.seek();
        let mut view = self.view(key);
        let position = self.journal(key).positions.entry(process).or_default();
        let from = if *position > 0 { *position + seek } else { 0 };
        view.retain(|write| write.offset >= from);
        *position = view
            .iter()
            .map(|it| it.offset + 1)
            .max()
            .unwrap_or(*position);
        view.iter().map(|it| json!([it.offset, it.value])).collect()
    }

    /// An operation of the workload `watch`.
    fn execute_with_revisions(&mut self, op: &Operation) -> (StatusCode, Value) {
        let key = op.key.as_deref().unwrap_or_default();
        let after = op.value["after"].as_i64().unwrap_or_default();
        let is_silent = self.misbehaviour == Misbehaviour::Silent && self.is_odd;
        let result = match op.f.as_str() {
            "write" => json!(self.write(key, &op.value) + 1),
            "delete" => json!(self.write(key, &json!(DELETED)) + 1),
            "read" => self.view(key).pop().map_or(json!([0, null]), Write::event),
            "compact" => {
                let journal = self.journal(key);
                journal.compacted = journal
                    .compacted
                    .max(op.value.as_i64().expect("a revision"));
                Value::Null
            }
            _ if is_silent => Value::Null,
            _ if after + 1 < self.journal(key).compacted => return (StatusCode::GONE, Value::Null),
            _ => {
                let from = after + self.seek();
                let due = self.view(key).into_iter().filter(|it| it.offset >= from);
                due.map(Write::event).collect()
            }
        };
        (StatusCode::OK, result)
    }

    /// The result of an operation, or None if it fails.
    fn execute(&mut self, op: &Operation) -> Option<Value> {
        let (key, value) = (op.key.as_deref().unwrap_or_default(), &op.value);
        let name = |value: &Value| value.as_str().expect("a key").to_owned();
        let list = value.as_array().into_iter().flatten();
        Some(match op.f.as_str() {
            "read" if self.workload == "bank" => {
                let balances = list.map(|account| (name(account), self.read(&name(account))));
                balances.collect::<Map<_, _>>().into()
            }
            "read" => self.read(key),
            "write" | "add" | "enqueue" | "send" => self.write(key, value).into(),
            "cas" if self.read(key) != value[0] => return None,
            "cas" => self.write(key, &value[1]).into(),
            "inc" | "generate" => {
                let next = self.read(key).as_i64()? + 1;
                self.write(key, &json!(1));
                next.into()
            }
            "poll" => self.poll(key, op.process),
            "purge" => {
                self.journal(key).writes.clear();
                Value::Null
            }
            "dequeue" if self.misbehaviour == Misbehaviour::Invent && self.is_due() => {
                INVENTED.into()
            }
            "dequeue" => {
                let mut view = self.view(key).into_iter();
                let taken = &mut self.journal(key).taken;
                json!(view.find(|it| taken.insert(it.offset)).map(|it| it.value))
            }
            // The journal of a lock has the token of each holder, and 0 for each release.
            "acquire" => {
                let values = self.values(key);
                let token = json!(values.len() + 1);
                values.last().is_none_or(|last| *last == 0).then_some(())?;
                self.write(key, &token);
                token
            }
            "release" => self.write(key, &json!(0)).into(),
            "renew" => Value::Null,
            "transfer" => {
                self.write(&name(&value["from"]), &json!(-value["amount"].as_i64()?));
                self.write(&name(&value["to"]), &value["amount"]).into()
            }
            "txn" | "scan" | "update" | "scan-update" => {
                let step = |step: &Value| {
                    if step[0] == "rp" {
                        return json!(["rp", step[1], self.select(&step[1])]);
                    }
                    if step[0] == "r" {
                        return json!(["r", step[1], self.read(&name(&step[1]))]);
                    }
                    let value = step[2].as_i64().unwrap_or(DELETED);
                    self.write(&name(&step[1]), &json!(value));
                    step.clone()
                };
                list.map(step).collect()
            }
            other => panic!("unknown operation {other}"),
        })
    }

    fn answer(&mut self, op: &Operation) -> (StatusCode, Value) {
        self.is_odd = op.node == ODD_NODE;
        let is_final = self.ended.is_some();
        match self.misbehaviour {
            Misbehaviour::Redirect if !self.is_odd => {
                return (StatusCode::MISDIRECTED_REQUEST, json!(ODD_NODE));
            }
            Misbehaviour::FailOnOneNode if self.is_odd && is_final => {
                return (StatusCode::CONFLICT, Value::Null);
            }
            _ => {}
        }
        self.requests += 1;
        self.final_requests_to_odd_node += u64::from(self.is_odd && is_final);
        if self.workload == "watch" {
            return self.execute_with_revisions(op);
        }
        match self.execute(op) {
            Some(result) => (StatusCode::OK, result),
            None => (StatusCode::CONFLICT, Value::Null),
        }
    }
}

/// Serves requests until the task is aborted.
pub(super) async fn serve(listener: TcpListener, server: Arc<Mutex<Server>>) {
    while let Ok((stream, _)) = listener.accept().await {
        let server = Arc::clone(&server);
        let service = service_fn(move |request| respond(Arc::clone(&server), request));
        tokio::spawn(http1::Builder::new().serve_connection(TokioIo::new(stream), service));
    }
}

async fn respond(
    server: Arc<Mutex<Server>>,
    request: Request<Incoming>,
) -> Result<Response<Full<Bytes>>, Infallible> {
    let body = request.into_body().collect().await.expect("a body");
    let op = serde_json::from_slice(&body.to_bytes()).expect("an operation");
    let (status, value) = server.lock().expect("no request panics").answer(&op);
    let mut response = Response::new(Full::from(json!({"value": value}).to_string()));
    *response.status_mut() = status;
    Ok(response)
}
