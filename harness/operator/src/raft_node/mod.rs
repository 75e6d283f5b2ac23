//! The HTTP API of `ordeal-node`, for the commands that only this system has: `kv`, and `backup`,
//! `restore` and `recover` of `cluster`.

pub(crate) mod protection;
pub(crate) mod survivors;

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, anyhow, bail};
use futures::future::join_all;
use http::Method;
use http::header::{AUTHORIZATION, CONTENT_TYPE, HeaderValue};
use ordeal_control::daemon::Daemon;
use ordeal_store::exit::UsageError;
use ordeal_system::http::{Address, Download, Request, ask};
use ordeal_system::{Node, System};
use serde::Deserialize;
use serde_json::Value;
use serde_json::value::{RawValue, to_raw_value};

const TIMEOUT: Duration = Duration::from_secs(15);
/// A node that takes longer to report its status is treated as down.
const STATUS_TIMEOUT: Duration = Duration::from_secs(1);

/// A node with 4,096 groups waits for more than five minutes before it says that a change is unfinished.
const ALIGNMENT_TIMEOUT: Duration = Duration::from_secs(600);

/// A node measures its whole state before it sends the first byte of a backup.
const BACKUP_SILENCE_MAX: Duration = Duration::from_secs(120);

/// The exit code of `ordeal-node` for a flag that its release lacks.
pub(super) const UNKNOWN_FLAG: i32 = 2;

/// The node on one host.
#[derive(Debug)]
pub struct RaftNode {
    name: String,
    id: u64,
    http: SocketAddr,
    peer: SocketAddr,
    address: Address,
}

/// The part of `GET /status` that operators need.
#[derive(Clone, Debug, Deserialize)]
pub struct Status {
    pub id: u64,
    pub version: String,
    pub groups: Vec<Group>,
    #[serde(default)]
    pub members: Vec<Member>,
    /// Missing up to release 0.4.
    pub(crate) membership: Option<Membership>,
}

/// How far a change of members has come.
#[derive(Clone, Debug, Deserialize)]
pub(crate) struct Membership {
    /// Set while the cluster carries a change through its groups.
    pub(crate) target: Option<serde::de::IgnoredAny>,
    pub(crate) groups_done: usize,
    pub(crate) groups: usize,
}

#[derive(Clone, Debug, Deserialize)]
pub struct Member {
    pub id: u64,
    peer: String,
    http: String,
}

impl Member {
    /// Its addresses for clients and for peers. None for host names.
    pub fn addresses(&self) -> Option<[IpAddr; 2]> {
        let ip = |text: &str| Some(text.parse::<SocketAddr>().ok()?.ip());
        Some([ip(&self.http)?, ip(&self.peer)?])
    }
}

/// The values of a flag in a command.
fn values<'a>(command: &'a [String], flag: &'a str) -> impl Iterator<Item = &'a str> {
    let words = command.iter().enumerate();
    words.filter_map(move |(at, word)| match word.strip_prefix(flag)? {
        "" => command.get(at + 1).map(String::as_str),
        rest => rest.strip_prefix('='),
    })
}

/// The members that a node's command names.
pub fn founders(command: &[String]) -> impl Iterator<Item = Member> {
    values(command, "--member").filter_map(|member| {
        let (id, addresses) = member.split_once('=')?;
        let (peer, http) = addresses.split_once(',')?;
        Some(Member {
            id: id.parse().ok()?,
            peer: peer.into(),
            http: http.into(),
        })
    })
}

pub fn token_file(command: &[String]) -> Option<&str> {
    values(command, "--admin-token-file").next()
}

pub(super) fn certificate_files(command: &[String]) -> impl Iterator<Item = &str> {
    values(command, "--tls-cert").chain(values(command, "--tls-ca"))
}

/// The flags of `serve` in a command, each with its values. Those that follow the members are left out.
pub(super) fn settings(command: &[String]) -> BTreeSet<String> {
    let mut flags: Vec<String> = Vec::new();
    for word in command.iter().skip_while(|word| *word != "serve").skip(1) {
        match flags.last_mut() {
            Some(flag) if !word.starts_with("--") => *flag = format!("{flag} {word}"),
            _ => flags.push(word.clone()),
        }
    }
    flags.retain(|flag| !matches!(flag.split([' ', '=']).next(), Some("--member" | "--join")));
    flags.into_iter().collect()
}

pub(super) fn never_leads(command: &[String]) -> bool {
    values(command, "--priority").any(|priority| priority == "never")
}

/// The lineage of a cluster whose members have not agreed on one.
pub(super) const UNNAMED: &str = "0000000000000000";

/// The lineage in the text of a data folder's `identity.json`.
pub(super) fn lineage_in(identity: &str) -> Option<String> {
    let identity: Value = serde_json::from_str(identity).ok()?;
    Some(format!("{:016x}", identity["lineage"].as_u64()?))
}

/// The command of a node that never founds a cluster, and joins only the one with this lineage. Nodes of all
/// releases accept it, which is why the lineage is a variable. Commands of other systems stay as they are.
pub(super) fn joining_only(system: &System, daemon: &Daemon, lineage: Option<&str>) -> Daemon {
    const VARIABLE: &str = "ORDEAL_NODE_LINEAGE=";
    const STAYS_OPEN: &str = "ORDEAL_NODE_INSECURE_CLIENTS=true";
    let mut daemon = daemon.clone();
    if !runs_node(system, &daemon) {
        return daemon;
    }
    // The command begins with the arguments of `env`.
    daemon.argv.retain(|word| !word.starts_with(VARIABLE));
    daemon
        .argv
        .splice(..0, lineage.map(|lineage| format!("{VARIABLE}{lineage}")));
    // The node refuses to stay open unless it is told to, and an upgrade must not stop a cluster that is.
    let is_open = values(&daemon.argv, "--tls-cert").next().is_none();
    if is_open && !daemon.argv.iter().any(|word| word == STAYS_OPEN) {
        daemon
            .argv
            .insert(usize::from(lineage.is_some()), STAYS_OPEN.into());
    }
    if !daemon.argv.iter().any(|word| word == "--join") {
        daemon.argv.push("--join".into());
    }
    daemon
}

/// True if a command has all the flags with which the system file `raft-node` starts `ordeal-node`.
pub(super) fn runs_node(system: &System, daemon: &Daemon) -> bool {
    let has = |flag| values(&daemon.argv, flag).next().is_some();
    Installation::of(system, daemon).is_ok()
        && has("--http")
        && has("--peer")
        && founders(&daemon.argv).next().is_some()
}

/// A key of each group. The node takes the CRC32C of a key modulo the number of groups.
pub(super) fn key_of_each_group(groups: usize) -> Vec<String> {
    let mut keys = BTreeMap::new();
    let mut number = 0_u64;
    while keys.len() < groups {
        let key = format!("ordeal-health-{number}");
        keys.entry(crc32c::crc32c(key.as_bytes()) as usize % groups)
            .or_insert(key);
        number += 1;
    }
    keys.into_values().collect()
}

/// A Raft group on one node.
#[derive(Clone, Debug, Deserialize)]
pub struct Group {
    pub group: u64,
    pub leader: Option<u64>,
    pub term: u64,
    /// Index of the last committed entry that the node knows.
    pub commit: u64,
    /// Index of the last applied entry.
    pub applied: u64,
    /// Index of the last entry in the log.
    pub last_index: u64,
    /// The latest terms in the log, each after the index of its first entry.
    #[serde(default)]
    terms: Vec<(u64, u64)>,
    /// Missing in nodes from before 0.1.0, for which the last applied entry stands in.
    synced: Option<Synced>,
    configuration: Option<GroupMembers>,
}

#[derive(Clone, Debug, Deserialize)]
struct Synced {
    index: u64,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
struct GroupMembers {
    voters: BTreeSet<u64>,
    outgoing: BTreeSet<u64>,
    learners: BTreeSet<u64>,
    joining: BTreeSet<u64>,
}

impl Group {
    /// The term and the index of the last entry on the node's disk.
    pub(super) fn last_synced(&self) -> (u64, u64) {
        let Some(Synced { index }) = self.synced else {
            return (self.term, self.applied);
        };
        // The disk still has entries that a new leader has overwritten.
        if index > self.last_index {
            return (0, 0);
        }
        let start = self.terms.iter().rfind(|(first, _)| *first <= index);
        (start.map_or(0, |(_, term)| *term), index)
    }

    pub(super) fn members(&self) -> Option<BTreeSet<u64>> {
        let all = self.configuration.as_ref()?;
        Some(&(&all.voters | &all.outgoing) | &(&all.learners | &all.joining))
    }
}

impl Status {
    pub fn group(&self, number: u64) -> Option<&Group> {
        self.groups.iter().find(|it| it.group == number)
    }
}

/// The program `ordeal-node` and its data folder, as the command of a daemon names them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Installation {
    pub program: String,
    pub data: String,
    /// The name of the cluster, which the data must have.
    pub cluster: Option<String>,
}

impl Installation {
    /// Fails unless the system runs `ordeal-node` on this host. Other systems can have the same
    /// parameters.
    pub fn of(system: &System, daemon: &Daemon) -> anyhow::Result<Self> {
        let option = |name| values(&daemon.argv, name).next().map(str::to_owned);
        let serve = daemon.argv.iter().position(|word| word == "serve");
        let before = daemon.argv[..serve.unwrap_or(0)].iter();
        let program = before.rev().find(|word| word.starts_with('/'));
        let data = option("--data").filter(|data| system.definition.data.contains(data));
        match (program, data, option("--id")) {
            (Some(program), Some(data), Some(_)) => Ok(Self {
                program: program.clone(),
                data,
                cluster: option("--cluster"),
            }),
            _ => Err(UsageError(other_system(system)).into()),
        }
    }

    /// The installation that the system file gives each node. Does not access any host.
    pub fn planned(system: &Arc<System>) -> anyhow::Result<Self> {
        Self::of(system, &system.daemon_of(&system.nodes[0])?)
    }
}

/// True if a system runs `ordeal-node`, and names its ports as `raft-node` does.
pub(super) fn is_raft_node(system: &Arc<System>) -> bool {
    let has_port = |name| system.parameters.get(name).is_some_and(Value::is_u64);
    Installation::planned(system).is_ok() && has_port("http_port") && has_port("peer_port")
}

fn other_system(system: &System) -> String {
    let system = &system.definition.name;
    format!("this command only works with `raft-node`, and the cluster runs `{system}`")
}

/// The status of every node that responds.
pub async fn statuses<'a>(
    system: &System,
    nodes: impl IntoIterator<Item = &'a Node>,
) -> Vec<(&'a Node, Status)> {
    let asked = nodes.into_iter().map(|node| async move {
        Some((node, RaftNode::new(system, node).ok()?.status().await.ok()?))
    });
    join_all(asked).await.into_iter().flatten().collect()
}

impl RaftNode {
    /// The node on a host, if the cluster runs this system.
    pub fn new(system: &System, node: &Node) -> anyhow::Result<Self> {
        let port = |name: &str| {
            let port = system.parameters.get(name).and_then(Value::as_u64);
            let port = port.and_then(|port| u16::try_from(port).ok());
            port.with_context(|| other_system(system))
        };
        Ok(Self {
            name: node.name.clone(),
            id: node.id,
            http: SocketAddr::new(node.address.parse()?, port("http_port")?),
            peer: SocketAddr::new(node.peer_address.parse()?, port("peer_port")?),
            address: system.client_address(node).map_err(|why| anyhow!(why))?,
        })
    }

    /// The node as a value of the flag `--member`.
    pub fn member(&self) -> String {
        format!("{}={},{}", self.id, self.peer, self.http)
    }

    /// Sends a request, and returns the status code and the body of the response. Both bodies stay text, so that numbers keep
    /// their digits.
    pub async fn send(
        &self,
        method: Method,
        path: &str,
        body: Option<String>,
    ) -> anyhow::Result<(u16, Box<RawValue>)> {
        let (status, body) = self
            .exchange(self.request(method, path, body)?, TIMEOUT)
            .await?;
        let body = serde_json::from_slice(&body)
            .or_else(|_| to_raw_value(&String::from_utf8_lossy(&body)))?;
        Ok((status, body))
    }

    async fn send_within(
        &self,
        method: Method,
        path: &str,
        body: Option<&Value>,
        limit: Duration,
    ) -> anyhow::Result<(u16, Value)> {
        let request = self.request(method, path, body.map(Value::to_string))?;
        let (status, body) = self.exchange(request, limit).await?;
        Ok((status, json_or_text(&body)))
    }

    fn request(&self, method: Method, path: &str, body: Option<String>) -> anyhow::Result<Request> {
        if self.http.ip().is_unspecified() {
            bail!("the address of {} is unknown", self.name);
        }
        let mut request = self.address.request(path).map_err(|why| anyhow!(why))?;
        *request.method_mut() = method;
        if let Some(body) = body {
            let json = HeaderValue::from_static("application/json");
            request.headers_mut().insert(CONTENT_TYPE, json);
            *request.body_mut() = body.into();
        }
        Ok(request)
    }

    async fn exchange(&self, request: Request, limit: Duration) -> anyhow::Result<(u16, Vec<u8>)> {
        let response = ask(&self.address, request, limit).await.with_context(|| {
            let (name, http) = (&self.name, &self.http);
            format!("{name} does not respond at {http}; run `ordeal cluster status`")
        })?;
        Ok((response.status, response.body))
    }

    /// Makes the cluster give all groups the members of the first. This node must be one of its voters.
    pub(crate) async fn align_groups(&self, token: Option<&str>) -> anyhow::Result<()> {
        // A change that the first group has already is carried through the others.
        let change = serde_json::json!({"changes": [{"promote": self.id}]});
        let mut request = self.request(Method::POST, "/members", Some(change.to_string()))?;
        authorize(&mut request, token)?;
        match self.exchange(request, ALIGNMENT_TIMEOUT).await? {
            // After 504, the change goes on by itself.
            (200 | 504, _) => Ok(()),
            (status, body) => Err(self.rejection(status, &json_or_text(&body))),
        }
    }

    /// Commits a transaction that only reads a key, in the group of that key.
    pub(super) async fn commit(&self, key: &str, limit: Duration) -> anyhow::Result<()> {
        let read = serde_json::json!({"ops": [{"f": "r", "key": key}]});
        match self
            .send_within(Method::POST, "/txn", Some(&read), limit)
            .await?
        {
            (200, _) => Ok(()),
            (status, body) => Err(self.rejection(status, &body)),
        }
    }

    fn rejection(&self, status: u16, body: &Value) -> anyhow::Error {
        let why = body["error"]["message"]
            .as_str()
            .map_or_else(|| body.to_string(), str::to_owned);
        anyhow!("{} responded with status {status}: {why}", self.name)
    }

    /// Begins to download a tar archive of the committed state.
    pub(super) async fn backup(&self, token: Option<&str>) -> anyhow::Result<Download> {
        let mut request = self
            .address
            .request("/backup")
            .map_err(|why| anyhow!(why))?;
        authorize(&mut request, token)?;
        let download = Download::begin(&self.address, request, BACKUP_SILENCE_MAX).await;
        let mut download = download.with_context(|| format!("{} does not respond", self.name))?;
        if download.status == 200 {
            return Ok(download);
        }
        let body = download.piece().await?.unwrap_or_default();
        Err(self.rejection(download.status, &json_or_text(&body)))
    }

    /// The node's status.
    pub async fn status(&self) -> anyhow::Result<Status> {
        let response = self.send_within(Method::GET, "/status", None, STATUS_TIMEOUT);
        let (status, body) = response.await?;
        if status != 200 {
            bail!("{} responded with status {status}: {body}", self.name);
        }
        Ok(serde_json::from_value(body)?)
    }
}

fn authorize(request: &mut Request, token: Option<&str>) -> anyhow::Result<()> {
    if let Some(token) = token {
        let value = format!("Bearer {token}").parse()?;
        request.headers_mut().insert(AUTHORIZATION, value);
    }
    Ok(())
}

fn json_or_text(body: &[u8]) -> Value {
    serde_json::from_slice(body).unwrap_or_else(|_| String::from_utf8_lossy(body).into())
}

/// The path that lists the keys with a prefix. With an empty `after`, the list starts at the first.
pub fn range_path(prefix: &str, after: &str, limit: usize) -> String {
    let path = format!("/kv?prefix={}&limit={limit}", encode(prefix));
    match after {
        "" => path,
        _ => format!("{path}&after={}", encode(after)),
    }
}

/// Percent-encodes a key for a path or a query.
pub fn encode(text: &str) -> String {
    let encoded: String = form_urlencoded::byte_serialize(text.as_bytes()).collect();
    // Only in a query does `+` stand for a space.
    encoded.replace('+', "%20")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_systems_that_run_the_node_have_an_installation() {
        let planned = |name| {
            let source = ordeal_system::find(name, std::path::Path::new(".")).unwrap();
            let nodes = vec![ordeal_system::Node::new("n1", 1, "192.0.2.1", false)];
            let system = ordeal_system::compile(&source, &[].into(), nodes).unwrap();
            Installation::planned(&Arc::new(system))
        };
        let expected = Installation {
            program: "/var/lib/ordeal/bin/ordeal-node".into(),
            data: "/var/lib/ordeal/data".into(),
            cluster: Some("ordeal".into()),
        };
        assert_eq!(planned("raft-node").unwrap(), expected);
        // The second has the same parameters for its ports.
        for other in ["etcd", "hashicorp-raft"] {
            assert!(planned(other).unwrap_err().is::<UsageError>(), "{other}");
        }
    }

    #[test]
    fn the_synced_entry_has_its_own_term_and_an_overwritten_one_does_not_count() {
        let last_synced = |index: u64| {
            let group = serde_json::json!({"group": 0, "term": 7, "commit": 0, "applied": 0,
                "last_index": 20, "terms": [[1, 2], [11, 7]], "synced": {"index": index}});
            serde_json::from_value::<Group>(group)
                .unwrap()
                .last_synced()
        };
        assert_eq!(
            [10, 11, 20, 21].map(last_synced),
            [(2, 10), (7, 11), (7, 20), (0, 0)]
        );
    }

    #[test]
    fn keys_are_percent_encoded() {
        assert_eq!(encode("a/b c+?"), "a%2Fb%20c%2B%3F");
        assert_eq!(encode("größe"), "gr%C3%B6%C3%9Fe");
    }
}
