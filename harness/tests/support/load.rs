//! Clients that write to a cluster of `ordeal-node` while a test changes it, and the check that
//! nothing that was acknowledged is lost.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::SeqCst};
use std::sync::{Arc, Mutex};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use http::Method;
use ordeal_control::cluster::{self, Host};
use ordeal_system::http::{Address, ask};
use serde_json::{Value, json};

use super::{Folder, Lab, Run, wait_until};

const CLIENTS: usize = 4;
const TIMEOUT: Duration = Duration::from_secs(2);

/// Clients that add numbers to a set: one key for each number.
pub(crate) struct Load {
    shared: Arc<Shared>,
    thread: Option<JoinHandle<()>>,
}

#[derive(Default)]
struct Shared {
    stop: AtomicBool,
    paused: AtomicBool,
    /// Requests in progress.
    busy: AtomicUsize,
    next: AtomicUsize,
    history: Mutex<Vec<Value>>,
}

/// Runs work on a thread that sees the lab's network.
fn inside<T: Send + 'static>(
    lab: &Lab,
    work: impl AsyncFnOnce(Vec<Host>) -> T + Send + 'static,
) -> JoinHandle<T> {
    let selector = lab.selector();
    std::thread::spawn(move || {
        let cluster = cluster::open(&selector).expect("the lab is running");
        cluster.enter().expect("the lab can be entered");
        let mut builder = tokio::runtime::Builder::new_current_thread();
        let runtime = builder.enable_all().build().expect("a runtime");
        runtime.block_on(work(cluster.hosts))
    })
}

async fn send(host: &Host, method: Method, path: &str, body: &str) -> Option<(u16, Value)> {
    let address = Address::parse(&format!("http://{}:7000", host.address)).expect("an address");
    let mut request = address.request(path).expect("a path");
    *request.method_mut() = method;
    let json = "application/json".parse().expect("a header");
    request
        .headers_mut()
        .insert(http::header::CONTENT_TYPE, json);
    *request.body_mut() = body.to_owned().into();
    let answer = ask(&address, request, TIMEOUT).await.ok()?;
    Some((
        answer.status,
        serde_json::from_slice(&answer.body).unwrap_or_default(),
    ))
}

/// The numbers in the set, according to one node's local state.
pub(crate) fn contents(lab: &Lab, node: &str) -> BTreeSet<u64> {
    let node = node.to_owned();
    let reading = inside(lab, async move |hosts| {
        let host = hosts.iter().find(|host| host.name == node).expect("a node");
        let (mut found, mut after) = (BTreeSet::new(), String::new());
        loop {
            let path = format!("/kv?prefix=load-&limit=10000&read=stale{after}");
            let page = send(host, Method::GET, &path, "").await;
            let (_, page) = page.unwrap_or_else(|| panic!("{node} responds"));
            let items = page["items"].as_array().expect("items");
            found.extend(items.iter().filter_map(|item| item["value"].as_u64()));
            match items.last() {
                Some(last) if page["more"] == true => {
                    after = format!("&after={}", last["key"].as_str().expect("a key"));
                }
                _ => return found,
            }
        }
    });
    reading.join().expect("it is read")
}

/// A node's position in the log, and the hash of its data there.
pub(crate) fn state_hash(lab: &Lab, node: &str) -> Option<(u64, String)> {
    let node = node.to_owned();
    let reading = inside(lab, async move |hosts| {
        let host = hosts.iter().find(|host| host.name == node)?;
        let (_, state) = send(host, Method::GET, "/state-hash", "").await?;
        let group = &state["groups"][0];
        Some((group["applied"].as_u64()?, group.get("hash")?.to_string()))
    });
    reading.join().expect("it is read")
}

impl Load {
    pub(crate) fn start(lab: &Lab) -> Self {
        let shared = Arc::new(Shared::default());
        let (state, start) = (Arc::clone(&shared), Instant::now());
        let thread = inside(lab, async move |hosts| {
            let clients = (0..CLIENTS).map(|process| client(process, &hosts, &state, start));
            futures::future::join_all(clients).await;
        });
        Self {
            shared,
            thread: Some(thread),
        }
    }

    /// Stops sending until [`resume`](Self::resume), and waits for the requests in progress.
    pub(crate) fn pause(&self) {
        self.shared.paused.store(true, SeqCst);
        wait_until("all requests end", || self.shared.busy.load(SeqCst) == 0);
    }

    /// Sends again, and waits until writes are acknowledged.
    pub(crate) fn resume(&self) {
        self.shared.paused.store(false, SeqCst);
        let before = self.acknowledged().len();
        wait_until("writes succeed", || {
            self.acknowledged().len() > before + 100
        });
    }

    /// The numbers whose write was acknowledged.
    pub(crate) fn acknowledged(&self) -> BTreeSet<u64> {
        let history = self.shared.history.lock().expect("no client panicked");
        let acknowledged = history.iter().filter(|event| event["type"] == "ok");
        acknowledged
            .filter_map(|event| event["value"].as_u64())
            .collect()
    }

    /// Checks the history of the writes so far, followed by a read that returned these numbers.
    pub(crate) fn check(&self, found: &BTreeSet<u64>) {
        let mut history = self
            .shared
            .history
            .lock()
            .expect("no client panicked")
            .clone();
        let time = history
            .last()
            .map_or(0, |last| last["time"].as_u64().expect("a time") + 1);
        for (kind, value) in [("invoke", &Value::Null), ("ok", &json!(found))] {
            history.push(event(CLIENTS * 2, kind, "read", value, time));
        }
        let folder = Folder::new();
        let lines: Vec<String> = history.iter().map(ToString::to_string).collect();
        folder.write("history.jsonl", lines.join("\n") + "\n");
        folder.ordeal("check history.jsonl --model set").exits(0);
    }
}

impl Drop for Load {
    fn drop(&mut self) {
        self.shared.stop.store(true, SeqCst);
        if let Some(thread) = self.thread.take() {
            // If the thread panicked, the test has already failed. A second panic would hide the
            // first.
            let _ = thread.join();
        }
    }
}

fn event(process: usize, kind: &str, f: &str, value: &Value, time: u64) -> Value {
    json!({"process": process, "type": kind, "f": f, "value": value, "time": time})
}

async fn client(mut process: usize, hosts: &[Host], shared: &Shared, start: Instant) {
    let mut at = process;
    while !shared.stop.load(SeqCst) {
        if shared.paused.load(SeqCst) {
            tokio::time::sleep(Duration::from_millis(10)).await;
            continue;
        }
        shared.busy.fetch_add(1, SeqCst);
        let number = shared.next.fetch_add(1, SeqCst);
        let record = |kind: &str| {
            let mut history = shared.history.lock().expect("no client panicked");
            // Taken while the history is locked, so that its events are in the order of their time.
            let time = start.elapsed().as_nanos() as u64;
            history.push(event(process, kind, "add", &number.into(), time));
        };
        record("invoke");
        let (host, path) = (&hosts[at % hosts.len()], format!("/kv/load-{number}"));
        match send(host, Method::PUT, &path, &number.to_string()).await {
            Some((200, _)) => record("ok"),
            Some((_, answer)) if answer["error"]["definite"] == true => {
                record("fail");
                at += 1;
            }
            _ => {
                record("info");
                process += CLIENTS * 3;
                at += 1;
            }
        }
        shared.busy.fetch_sub(1, SeqCst);
        tokio::time::sleep(Duration::from_millis(2)).await;
    }
}
