//! Clusters of real processes in a temporary directory.

use std::net::{Ipv4Addr, SocketAddrV4, TcpListener};
use std::path::PathBuf;
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::atomic::{AtomicU16, Ordering};
use std::time::{Duration, Instant};

use rustix::process::{Pid, Resource, Signal, getrlimit, kill_process, setrlimit};
use serde_json::{Value as Json, json};
use tempfile::TempDir;

/// Limit for everything that tests wait for.
const TIMEOUT: Duration = Duration::from_secs(30);

/// One node of a [`Cluster`].
pub(crate) struct Node {
    pub(crate) id: u64,
    pub(crate) http: String,
    /// The address that peers connect to.
    pub(crate) peer: String,
    /// The address that the node listens on for peers: another one if there is a proxy.
    listen_address: String,
    pub(crate) data: PathBuf,
    child: Option<Child>,
}

/// Nodes on the loopback interface. They are killed when the cluster is dropped.
pub(crate) struct Cluster {
    /// A command that nodes are started through. `$DATA` is the node's data directory.
    pub(crate) wrapper: Vec<String>,
    /// True if nodes without `--join` found a cluster when their data directories are empty.
    pub(crate) founds: bool,
    pub(crate) nodes: Vec<Node>,
    program: &'static str,
    /// Flags of all nodes.
    flags: Vec<String>,
    client: reqwest::Client,
    dir: TempDir,
}

/// A status and its JSON body.
pub(crate) type Answer = (u16, Json);

impl Cluster {
    /// Starts nodes and waits until they are ready.
    pub(crate) async fn start(count: u64, flags: &[&str]) -> Cluster {
        let mut cluster = Cluster::new(count, flags);
        (1..=count).for_each(|id| cluster.start_node(id));
        for id in 1..=count {
            cluster.retry(id, "GET", "/ready", None).await;
        }
        cluster
    }

    /// Nodes that are not started yet, and whose peers connect to them through proxies. `proxy`
    /// forwards the connections that a listener accepts to an address.
    pub(crate) fn with_proxies<F: Future<Output = ()> + Send + 'static>(
        count: u64,
        flags: &[&str],
        proxy: impl Fn(TcpListener, String) -> F,
    ) -> Cluster {
        let mut cluster = Cluster::new(count, flags);
        for node in &mut cluster.nodes {
            let listener = TcpListener::bind(free_address()).unwrap();
            node.peer = listener.local_addr().unwrap().to_string();
            tokio::spawn(proxy(listener, node.listen_address.clone()));
        }
        cluster
    }

    /// Nodes that are not started yet.
    pub(crate) fn new(count: u64, flags: &[&str]) -> Cluster {
        // Tests that run side by side open more sockets than the usual limit of 1,024.
        let mut limit = getrlimit(Resource::Nofile);
        limit.current = limit.maximum;
        let _ = setrlimit(Resource::Nofile, limit);
        let mut cluster = Cluster {
            nodes: Vec::new(),
            flags: Vec::new(),
            wrapper: Vec::new(),
            founds: true,
            program: env!("CARGO_BIN_EXE_node-under-test"),
            client: reqwest::Client::builder().timeout(TIMEOUT).build().unwrap(),
            dir: TempDir::new().unwrap(),
        };
        cluster.add_flags(flags);
        (1..=count).for_each(|id| cluster.add(id));
        cluster
    }

    /// Adds flags for all nodes that are started from now on.
    pub(crate) fn add_flags(&mut self, flags: &[&str]) {
        self.flags.extend(flags.iter().map(ToString::to_string));
    }

    /// Gives a known bug to all nodes that are started from now on.
    #[cfg(feature = "bugs")]
    pub(crate) fn plant(&mut self, bug: &str) {
        self.program = env!("CARGO_BIN_EXE_ordeal-node-bugs");
        self.add_flags(&["--bug", bug]);
    }

    fn add(&mut self, id: u64) {
        let listen_address = free_address();
        self.nodes.push(Node {
            id,
            http: free_address(),
            peer: listen_address.clone(),
            listen_address,
            data: self.dir.path().join(format!("data{id}")),
            child: None,
        });
    }

    /// Starts or restarts a node of the initial configuration.
    pub(crate) fn start_node(&mut self, id: u64) {
        self.start_node_with(id, &[]);
    }

    pub(crate) fn start_node_with(&mut self, id: u64, flags: &[&str]) {
        let members = self.nodes.iter().flat_map(|node| {
            [
                "--member".into(),
                format!("{}={},{}", node.id, node.peer, node.http),
            ]
        });
        let flags = flags.iter().map(ToString::to_string);
        self.spawn(id, members.chain(flags).collect());
    }

    /// Starts a node whose flags name no other member.
    pub(crate) fn start_alone(&mut self, id: u64, flags: &[&str]) {
        let own = format!(
            "--member={id}={},{}",
            self.node(id).peer,
            self.node(id).http
        );
        let flags = flags.iter().map(ToString::to_string);
        self.spawn(id, flags.chain([own]).collect());
    }

    /// Starts a new node that waits to be added to the cluster.
    pub(crate) fn join(&mut self, id: u64) {
        self.join_with(id, &[]);
    }

    pub(crate) fn join_with(&mut self, id: u64, flags: &[&str]) {
        self.add(id);
        let flags = flags.iter().map(ToString::to_string);
        self.spawn(id, flags.chain(["--join".into()]).collect());
    }

    /// Changes the address that a node listens on for peers, from its next start on.
    pub(crate) fn move_peer_address(&mut self, id: u64) {
        let node = self.node_mut(id);
        node.listen_address = free_address();
        node.peer.clone_from(&node.listen_address);
    }

    fn spawn(&mut self, id: u64, flags: Vec<String>) {
        let log = std::fs::File::options()
            .append(true)
            .create(true)
            .open(self.dir.path().join(format!("log{id}")))
            .unwrap();
        let node = self.node(id);
        let mut words = self
            .wrapper
            .iter()
            .map(String::as_str)
            .chain([self.program]);
        let mut command = Command::new(words.next().unwrap());
        command
            .args(words)
            .env("DATA", &node.data)
            .env("ORDEAL_NODE_FOUND", self.founds.to_string())
            .args(["serve", "--id", &id.to_string()])
            .args(["--http", &node.http, "--peer", &node.listen_address])
            .arg("--data")
            .arg(&node.data)
            .args(flags)
            .args(&self.flags)
            .stdout(Stdio::null())
            .stderr(log);
        if !self.flags.iter().any(|flag| flag.starts_with("--threads")) {
            command.arg("--threads=1");
        }
        self.node_mut(id).child = Some(command.spawn().unwrap());
    }

    /// Runs a command of `ordeal-node` on the data of a stopped node. Returns whether it succeeded,
    /// and its output.
    pub(crate) fn run_offline(&self, command: &str, id: u64, flags: &[&str]) -> (bool, String) {
        let output = Command::new(env!("CARGO_BIN_EXE_node-under-test"))
            .arg(command)
            .arg(&self.node(id).data)
            .args(flags)
            .output()
            .unwrap();
        let text = [output.stdout, output.stderr].concat();
        let text = String::from_utf8_lossy(&text).into_owned();
        (output.status.success(), text)
    }

    pub(crate) fn node(&self, id: u64) -> &Node {
        self.nodes.iter().find(|node| node.id == id).unwrap()
    }

    fn node_mut(&mut self, id: u64) -> &mut Node {
        self.nodes.iter_mut().find(|node| node.id == id).unwrap()
    }

    pub(crate) fn pid(&self, id: u64) -> Pid {
        Pid::from_child(self.node(id).child.as_ref().unwrap())
    }

    /// The log messages of a node.
    pub(crate) fn log(&self, id: u64) -> String {
        std::fs::read_to_string(self.dir.path().join(format!("log{id}"))).unwrap_or_default()
    }

    /// Kills a node without a chance to clean up.
    pub(crate) fn kill(&mut self, id: u64) {
        let node = self.node_mut(id);
        if let Some(mut child) = node.child.take() {
            child.kill().unwrap();
            child.wait().unwrap();
        }
    }

    pub(crate) fn crash_and_restart_all(&mut self) {
        let count = self.nodes.len() as u64;
        (1..=count).for_each(|id| self.kill(id));
        (1..=count).for_each(|id| self.start_node(id));
    }

    /// Suspends a node: its connections remain open, but it does not respond.
    pub(crate) fn freeze(&self, id: u64) {
        kill_process(self.pid(id), Signal::STOP).unwrap();
    }

    /// The most memory that a node has occupied so far, in bytes.
    #[allow(dead_code, reason = "only the attacks measure it")]
    pub(crate) fn peak_memory(&self, id: u64) -> u64 {
        let pid = self.pid(id).as_raw_nonzero();
        let status = std::fs::read_to_string(format!("/proc/{pid}/status")).unwrap();
        let line = status.lines().find_map(|line| line.strip_prefix("VmHWM:"));
        let kib = line.unwrap().trim().strip_suffix(" kB").unwrap();
        kib.parse::<u64>().unwrap() << 10
    }

    /// Stops a node with SIGTERM.
    pub(crate) async fn stop(&mut self, id: u64) -> ExitStatus {
        kill_process(self.pid(id), Signal::TERM).unwrap();
        self.wait_for_exit(id).await
    }

    pub(crate) async fn wait_for_exit(&mut self, id: u64) -> ExitStatus {
        let node = self.node_mut(id);
        let mut child = node.child.take().unwrap();
        eventually("the node exits", async || child.try_wait().unwrap()).await
    }

    /// Sends a request to a node.
    pub(crate) async fn send(
        &self,
        id: u64,
        method: &str,
        path: &str,
        body: Option<Json>,
    ) -> Answer {
        self.try_send(id, method, path, body, &[]).await.unwrap()
    }

    pub(crate) async fn post(&self, id: u64, path: &str, body: Json) -> Answer {
        self.send(id, "POST", path, Some(body)).await
    }

    pub(crate) async fn put_once(&self, id: u64, key: &str, value: Json) -> Answer {
        let path = format!("/kv/{key}");
        self.send(id, "PUT", &path, Some(value)).await
    }

    pub(crate) async fn status(&self, id: u64) -> Json {
        self.send(id, "GET", "/status", None).await.1
    }

    /// Returns `None` if the node cannot be reached.
    pub(crate) async fn try_send(
        &self,
        id: u64,
        method: &str,
        path: &str,
        body: Option<Json>,
        headers: &[(&str, String)],
    ) -> Option<Answer> {
        let mut request = self.request(id, method, path);
        for (name, value) in headers {
            request = request.header(*name, value);
        }
        if let Some(body) = body {
            request = request.json(&body);
        }
        let response = request.send().await.ok()?;
        let status = response.status().as_u16();
        let text = response.text().await.ok()?;
        Some((
            status,
            serde_json::from_str(&text).unwrap_or(Json::String(text)),
        ))
    }

    pub(crate) fn request(&self, id: u64, method: &str, path: &str) -> reqwest::RequestBuilder {
        let url = format!("http://{}{path}", self.node(id).http);
        self.client.request(method.parse().unwrap(), url)
    }

    /// Waits until a running node is the leader.
    pub(crate) async fn leader(&self) -> u64 {
        eventually("a leader", async || {
            for node in self.nodes.iter().filter(|node| node.child.is_some()) {
                let status = self.try_send(node.id, "GET", "/status", None, &[]).await;
                if let Some((200, status)) = status
                    && status["role"] == "leader"
                {
                    return Some(node.id);
                }
            }
            None
        })
        .await
    }

    /// Runs a scenario that requires a stable leader, and again if the leader has changed
    /// meanwhile, as can happen on a busy machine. Returns the leader and the result.
    pub(crate) async fn with_stable_leader<T>(&self, scenario: impl AsyncFn(u64) -> T) -> (u64, T) {
        eventually("a stable leader", async || {
            let leader = self.leader().await;
            let term = async || {
                let status = self.try_send(leader, "GET", "/status", None, &[]).await?.1;
                (status["role"] == "leader").then(|| status["term"].as_u64())
            };
            let before = term().await?;
            let result = scenario(leader).await;
            (term().await? == before).then_some((leader, result))
        })
        .await
    }

    /// Repeats a request until it succeeds. Returns the response.
    pub(crate) async fn retry(
        &self,
        id: u64,
        method: &str,
        path: &str,
        body: Option<Json>,
    ) -> Json {
        eventually(&format!("{method} {path} succeeds"), async || {
            let (status, body) = self.try_send(id, method, path, body.clone(), &[]).await?;
            (status == 200).then_some(body)
        })
        .await
    }

    pub(crate) async fn put(&self, id: u64, key: &str, value: impl Into<Json>) -> Json {
        let path = format!("/kv/{key}");
        self.retry(id, "PUT", &path, Some(value.into())).await
    }

    /// Retries a read until it succeeds. Returns `None` if the key does not exist.
    pub(crate) async fn get(&self, id: u64, key: &str) -> Option<Json> {
        eventually("a read succeeds", async || {
            let path = format!("/kv/{key}");
            match self.try_send(id, "GET", &path, None, &[]).await? {
                (200, body) => Some(Some(body["value"].clone())),
                (404, _) => Some(None),
                _ => None,
            }
        })
        .await
    }

    /// Waits until a node's status meets a condition.
    pub(crate) async fn wait_for_status(
        &self,
        id: u64,
        what: &str,
        condition: impl Fn(&Json) -> bool,
    ) -> Json {
        eventually(what, async || {
            let (_, status) = self.try_send(id, "GET", "/status", None, &[]).await?;
            condition(&status).then_some(status)
        })
        .await
    }

    /// Waits until a field in the status of group 0 has a value. Slashes separate nested fields.
    pub(crate) async fn wait_for(&self, id: u64, field: &str, value: impl Into<Json>) {
        let (pointer, value) = (format!("/groups/0/{field}"), value.into());
        let what = format!("{field} of node {id} is {value}");
        let holds = |status: &Json| status.pointer(&pointer) == Some(&value);
        self.wait_for_status(id, &what, holds).await;
    }

    pub(crate) async fn wait_for_voters(&self, id: u64, voters: &[u64]) {
        self.wait_for(id, "configuration/voters", voters).await;
    }

    pub(crate) async fn wait_for_log(&self, id: u64, text: &str) {
        eventually(text, async || self.log(id).contains(text).then_some(())).await;
    }

    pub(crate) async fn wait_for_registration(&self, id: u64) {
        self.wait_for_log(id, "data directory registered").await;
    }

    /// The node as a new member in a membership change.
    pub(crate) fn member(&self, id: u64) -> Json {
        let node = self.node(id);
        json!({"id": id, "peer": node.peer, "http": node.http})
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        for at in 0..self.nodes.len() {
            self.kill(self.nodes[at].id);
        }
        if std::thread::panicking() {
            for node in &self.nodes {
                eprintln!("--- node {}\n{}", node.id, self.log(node.id));
            }
        }
    }
}

/// Asserts that the answer is a definite error with this status and code.
#[track_caller]
pub(crate) fn assert_fails((found, body): &Answer, status: u16, code: &str) {
    assert_eq!(*found, status, "{body}");
    assert_eq!(body["error"]["code"], code, "{body}");
    assert_eq!(body["error"]["definite"], true, "{body}");
}

/// The headers of a request within a session.
pub(crate) fn in_session(session: &Json, sequence: u64) -> [(&'static str, String); 2] {
    [
        ("ordeal-session", session.to_string()),
        ("ordeal-sequence", sequence.to_string()),
    ]
}

/// Calls `poll` repeatedly until it returns a value.
pub(crate) async fn eventually<T>(what: &str, mut poll: impl AsyncFnMut() -> Option<T>) -> T {
    let deadline = Instant::now() + TIMEOUT;
    loop {
        if let Some(answer) = poll().await {
            return answer;
        }
        assert!(Instant::now() < deadline, "timed out waiting for: {what}");
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

/// An address that nothing else uses. A port assigned by the kernel could be assigned again, or be
/// used by an outgoing connection, while a node is down. So each test process has a loopback
/// address of its own, and uses ports below those of outgoing connections.
fn free_address() -> String {
    static NEXT_PORT: AtomicU16 = AtomicU16::new(10_000);
    let [_, high, middle, low] = std::process::id().to_be_bytes();
    let ip = Ipv4Addr::new(127, 128 | high, middle, low);
    let port = NEXT_PORT.fetch_add(1, Ordering::Relaxed);
    SocketAddrV4::new(ip, port).to_string()
}
