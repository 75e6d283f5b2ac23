//! Clients that write to a cluster of `ordeal-node` or etcd while a test changes it, and the check that
//! nothing that was acknowledged is lost.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::SeqCst};
use std::sync::{Arc, Mutex};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD as BASE64;
use http::Method;
use ordeal_control::cluster::{self, Host};
use ordeal_system::http::{Address, ask};
use serde_json::{Value, json};

use super::{Folder, Hosts, Lab, Run, wait_until};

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
    send_to(
        SocketAddr::new(host.address, Api::RaftNode.port()),
        method,
        path,
        body,
    )
    .await
}

async fn send_to(node: SocketAddr, method: Method, path: &str, body: &str) -> Option<(u16, Value)> {
    let address = Address::parse(&format!("http://{node}")).expect("an address");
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
        let address = SocketAddr::new(host.address, Api::RaftNode.port());
        let found = Api::RaftNode.read(address, "stale").await;
        found.unwrap_or_else(|| panic!("{node} responds"))
    });
    reading.join().expect("it is read")
}

/// Writes thousands of keys to a cluster of `ordeal-node`.
pub(crate) fn fill(hosts: &Hosts, thousands: usize) {
    let writing = Api::RaftNode.on_control_machine(hosts, async move |nodes| {
        for batch in 0..thousands {
            let ops: Value = (0..1_000)
                .map(|it| json!({"f": "w", "key": format!("fill-{batch}-{it}"), "value": it}))
                .collect();
            let answer = send_to(
                nodes[0],
                Method::POST,
                "/txn",
                &json!({"ops": ops}).to_string(),
            )
            .await;
            assert!(matches!(answer, Some((200, _))), "{answer:?}");
        }
    });
    writing.join().expect("they are written");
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

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Api {
    RaftNode,
    Etcd,
}

impl Api {
    pub(crate) fn port(self) -> u16 {
        if self == Self::Etcd { 2379 } else { 7000 }
    }

    /// Runs work on a thread that sees the hosts' network.
    fn on_control_machine<T: Send + 'static>(
        self,
        hosts: &Hosts,
        work: impl AsyncFnOnce(Vec<SocketAddr>) -> T + Send + 'static,
    ) -> JoinHandle<T> {
        let network = std::fs::File::open(format!("/proc/{}/ns/net", hosts.pid("control")));
        let nodes = (1..)
            .take(hosts.names.len())
            .map(|host| (hosts.address(host), self.port()).into());
        let nodes = nodes.collect();
        std::thread::spawn(move || {
            let kind = nix::sched::CloneFlags::CLONE_NEWNET;
            nix::sched::setns(network.expect("the hosts run"), kind).expect("this is root");
            let mut builder = tokio::runtime::Builder::new_current_thread();
            builder
                .enable_all()
                .build()
                .expect("a runtime")
                .block_on(work(nodes))
        })
    }

    async fn add(self, node: SocketAddr, number: usize) -> Option<(u16, Value)> {
        let (key, value) = (format!("load-{number}"), number.to_string());
        if self == Self::RaftNode {
            return send_to(node, Method::PUT, &format!("/kv/{key}"), &value).await;
        }
        let body = json!({"key": BASE64.encode(key), "value": BASE64.encode(value)});
        send_to(node, Method::POST, "/v3/kv/put", &body.to_string()).await
    }

    /// Sends one write to each host, the first with the number `first`. Returns the acknowledged numbers.
    pub(crate) fn write_to_each(self, hosts: &Hosts, count: usize, first: usize) -> Vec<u64> {
        let writing = self.on_control_machine(hosts, async move |nodes| {
            let writes = (first..).zip(&nodes[..count]).map(async |(number, node)| {
                matches!(self.add(*node, number).await, Some((200, _))).then_some(number as u64)
            });
            futures::future::join_all(writes).await
        });
        writing
            .join()
            .expect("they are sent")
            .into_iter()
            .flatten()
            .collect()
    }

    /// What one node has by itself: the hash of its state, or for etcd all of its keys.
    pub(crate) fn replica(self, hosts: &Hosts, host: u8) -> Option<String> {
        let reading = self.on_control_machine(hosts, async move |nodes| {
            let node = nodes[usize::from(host - 1)];
            let (answer, field) = if self == Self::RaftNode {
                (
                    send_to(node, Method::GET, "/state-hash", "").await?,
                    "groups",
                )
            } else {
                let all = r#"{"key":"AA==","range_end":"AA==","serializable":true}"#;
                (
                    send_to(node, Method::POST, "/v3/kv/range", all).await?,
                    "kvs",
                )
            };
            Some(answer.1.get(field)?.to_string())
        });
        reading.join().expect("it is read")
    }

    /// The descriptions of the voters, if this node is the leader.
    async fn voters(self, node: SocketAddr) -> Option<Vec<String>> {
        let (list, leads) = if self == Self::RaftNode {
            let (_, status) = send_to(node, Method::GET, "/status", "").await?;
            (
                send_to(node, Method::GET, "/members", "").await?.1,
                status["leader"] == *status.get("id")?,
            )
        } else {
            let post = async |path| Some(send_to(node, Method::POST, path, "{}").await?.1);
            let status = post("/v3/maintenance/status").await?;
            (
                post("/v3/cluster/member/list").await?,
                status["header"]["member_id"] == *status.get("leader")?,
            )
        };
        let voters = list["members"]
            .as_array()?
            .iter()
            .filter(|it| it["kind"] != "learner" && it["isLearner"] != true);
        leads.then(|| voters.map(Value::to_string).collect())
    }

    /// Waits for a leader, and asks it for the numbers of the voters' hosts.
    pub(crate) fn leader_and_voters(self, hosts: &Hosts) -> (SocketAddr, BTreeSet<u8>) {
        let mut found = None;
        wait_until("a node leads", || {
            let asking = self.on_control_machine(hosts, async move |nodes| {
                for node in &nodes {
                    if let Some(voters) = self.voters(*node).await {
                        let votes = |host: &u8| {
                            Hosts::addresses(*host)
                                .iter()
                                .any(|it| voters.concat().contains(&format!("{it}:")))
                        };
                        return Some((*node, (1..).take(nodes.len()).filter(votes).collect()));
                    }
                }
                None
            });
            found = asking.join().expect("they are asked");
            found.is_some()
        });
        found.expect("a node leads")
    }

    /// The voters of each group of `ordeal-node`, as the leader of the first group knows them.
    pub(crate) fn voters_by_group(self, hosts: &Hosts) -> Vec<Value> {
        let mut groups = None;
        wait_until("the leader lists its groups", || {
            let (leader, _) = self.leader_and_voters(hosts);
            let asking = self.on_control_machine(hosts, async move |_| {
                send_to(leader, Method::GET, "/status", "").await
            });
            let status = asking.join().expect("it is asked");
            groups = status.and_then(|(_, status)| status["groups"].as_array().cloned());
            groups.is_some()
        });
        let groups = groups.expect("the leader has answered").into_iter();
        groups
            .map(|group| group["configuration"]["voters"].clone())
            .collect()
    }

    /// The numbers in the set, according to the leader.
    pub(crate) fn contents(self, hosts: &Hosts) -> BTreeSet<u64> {
        let mut found = None;
        wait_until("the set is read", || {
            let (leader, _) = self.leader_and_voters(hosts);
            let reading =
                self.on_control_machine(hosts, async move |_| self.read(leader, "index").await);
            found = reading.join().expect("it is read");
            found.is_some()
        });
        found.expect("it is read")
    }

    async fn read(self, node: SocketAddr, consistency: &str) -> Option<BTreeSet<u64>> {
        let (mut found, mut after) = (BTreeSet::new(), "load-".to_owned());
        loop {
            let (page, list) = if self == Self::RaftNode {
                let path = format!("/kv?prefix=load-&limit=10000&read={consistency}&after={after}");
                (send_to(node, Method::GET, &path, "").await?.1, "items")
            } else {
                let body =
                    json!({"key": BASE64.encode(&after), "range_end": "AA==", "limit": 2000});
                (
                    send_to(node, Method::POST, "/v3/kv/range", &body.to_string())
                        .await?
                        .1,
                    "kvs",
                )
            };
            for item in page[list].as_array()? {
                let decoded =
                    || serde_json::from_slice(&BASE64.decode(item["value"].as_str()?).ok()?).ok();
                let number = item["value"].as_u64().or_else(decoded)?;
                after = format!("load-{number}");
                found.insert(number);
            }
            if page["more"] != true {
                return Some(found);
            }
        }
    }
}

impl Load {
    pub(crate) fn start(lab: &Lab) -> Self {
        let shared = Arc::new(Shared::default());
        let (state, start) = (Arc::clone(&shared), Instant::now());
        let thread = inside(lab, async move |hosts| {
            let (api, pause) = (Api::RaftNode, Duration::from_millis(20));
            let nodes: Vec<_> = hosts
                .iter()
                .map(|it| SocketAddr::new(it.address, api.port()))
                .collect();
            let clients =
                (0..CLIENTS).map(|process| client(process, api, &nodes, &state, start, pause));
            futures::future::join_all(clients).await;
        });
        Self {
            shared,
            thread: Some(thread),
        }
    }

    /// A lighter load, for long tests.
    pub(crate) fn on_hosts(hosts: &Hosts, api: Api) -> Self {
        Self::paced(hosts, api, Duration::from_millis(150))
    }

    /// Each client waits for `pause` between two writes.
    pub(crate) fn paced(hosts: &Hosts, api: Api, pause: Duration) -> Self {
        let shared = Arc::new(Shared::default());
        let (state, start) = (Arc::clone(&shared), Instant::now());
        let thread = api.on_control_machine(hosts, async move |nodes| {
            let clients =
                (0..CLIENTS).map(|process| client(process, api, &nodes, &state, start, pause));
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

    /// The longest time between two acknowledged writes.
    pub(crate) fn longest_gap(&self) -> Duration {
        let history = self.shared.history.lock().expect("no client panicked");
        let acknowledged = history.iter().filter(|event| event["type"] == "ok");
        let times: Vec<u64> = acknowledged
            .filter_map(|event| event["time"].as_u64())
            .collect();
        let gaps = times.windows(2).map(|pair| pair[1] - pair[0]);
        Duration::from_nanos(gaps.max().unwrap_or_default())
    }

    /// The longest time from a write to its outcome.
    pub(crate) fn longest_write(&self) -> Duration {
        let history = self.shared.history.lock().expect("no client panicked");
        let mut invoked = std::collections::BTreeMap::new();
        let times = history.iter().filter_map(|event| {
            let time = event["time"].as_u64()?;
            Some(time - invoked.insert(event["value"].as_u64(), time)?)
        });
        Duration::from_nanos(times.max().unwrap_or_default())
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

async fn client(
    mut process: usize,
    api: Api,
    nodes: &[SocketAddr],
    shared: &Shared,
    start: Instant,
    pause: Duration,
) {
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
        match api.add(nodes[at % nodes.len()], number).await {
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
        tokio::time::sleep(pause).await;
    }
}
