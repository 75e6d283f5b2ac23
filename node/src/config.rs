//! Configuration of `ordeal-node serve`: the command-line flags and their validation.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::path::PathBuf;
use std::str::FromStr;
use std::time::Duration;

use anyhow::bail;
use bytes::Bytes;
use clap::builder::{PossibleValue, PossibleValuesParser, TypedValueParser};
use clap::{Args, ValueEnum};
use raft::{NodeId, Priority};

use crate::bugs::Bugs;
use crate::lineage::Lineage;

pub(crate) const SEGMENT_BYTES_MIN: u64 = 16 << 10;

/// Flags of `ordeal-node serve`.
#[derive(Args, Clone, Debug)]
#[expect(
    clippy::struct_excessive_bools,
    reason = "each is a switch of the command line"
)]
pub(crate) struct Config {
    /// ID of this node: a positive number that no other node has ever used
    #[arg(long, value_parser = clap::value_parser!(u64).range(1..))]
    pub(crate) id: NodeId,
    /// Directory for the log and the snapshots
    #[arg(long, value_name = "DIR")]
    pub(crate) data: PathBuf,
    /// Address to listen on for clients
    #[arg(long, value_name = "IP:PORT", default_value = "127.0.0.1:8080")]
    pub(crate) http: SocketAddr,
    /// Address to listen on for peers
    #[arg(long, value_name = "IP:PORT", default_value = "127.0.0.1:9080")]
    pub(crate) peer: SocketAddr,
    /// Cluster name; peers with another cluster name are rejected
    #[arg(long, value_name = "NAME", default_value = "ordeal")]
    pub(crate) cluster: String,
    /// Member of the initial configuration; repeat for each. Without --format or --found it is
    /// optional, and names a peer to contact. Ignored if the data directory has a configuration
    #[arg(long = "member", value_name = "ID=PEER_ADDR,HTTP_ADDR")]
    pub(crate) members: Vec<Member>,
    /// Never create a cluster: with an empty data directory, wait for the members of a running one.
    /// This is the default, and overrides --found
    #[arg(long)]
    pub(crate) join: bool,
    /// Create a cluster of the --member nodes whenever the data directory is empty. Only for tests:
    /// nodes that have lost their disks can found a second cluster. Use --format in a service
    #[arg(long, env = "ORDEAL_NODE_FOUND")]
    pub(crate) found: bool,
    /// Write the first entry of a new cluster into an empty data directory, and exit. Do this once
    /// on each founder, and from then on start it without this flag
    #[arg(long, requires_all = ["lineage", "members"], conflicts_with = "join")]
    pub(crate) format: bool,
    /// Identity of the cluster to create with --format, or else of the only one to join: 16 random
    /// hexadecimal digits. Ignored once the node has data
    #[arg(long, value_name = "HEX", env = "ORDEAL_NODE_LINEAGE")]
    pub(crate) lineage: Option<Lineage>,
    /// Number of Raft groups to distribute keys over; fixed when the cluster is created
    #[arg(long, value_name = "G", default_value_t = 1, value_parser = clap::value_parser!(u32).range(1..=4096))]
    pub(crate) groups: u32,
    /// Do not balance group leadership across the nodes with the highest priority
    #[arg(long)]
    pub(crate) no_rebalance: bool,
    /// When this node stands for election
    #[arg(long, value_name = "WHEN", default_value = "normal", value_parser = priority_parser())]
    pub(crate) priority: Priority,
    /// Consistency of reads that do not ask for one
    #[arg(long, value_name = "MODE", default_value = "index")]
    pub(crate) reads: ReadMode,

    #[command(flatten)]
    pub(crate) times: Times,
    #[command(flatten)]
    pub(crate) limits: Limits,
    #[command(flatten)]
    pub(crate) security: Security,
    #[command(flatten)]
    pub(crate) switches: Switches,

    /// Known bug to enable; repeat for several
    #[cfg(feature = "bugs")]
    #[arg(long = "bug", value_name = "NAME", help_heading = "Broken on purpose")]
    pub(crate) bugs: Vec<String>,
    /// Wait whenever the node passes this point: log-write, snapshot-write, apply or receive. With
    /// @ID, only that node waits; repeat for several
    #[cfg(feature = "bugs")]
    #[arg(
        long = "failpoint",
        value_name = "NAME=MS[@ID]",
        help_heading = "Broken on purpose"
    )]
    pub(crate) failpoints: Vec<crate::bugs::failpoint::Delay>,
}

#[derive(Args, Clone, Debug)]
#[command(next_help_heading = "Time")]
pub(crate) struct Times {
    /// Length of a tick, the unit of the Raft timeouts
    #[arg(long, value_name = "MS", default_value_t = 10, value_parser = clap::value_parser!(u64).range(1..))]
    pub(crate) tick_ms: u64,
    /// Heartbeat interval in ticks
    #[arg(long, value_name = "N", default_value_t = 5, value_parser = clap::value_parser!(u32).range(1..))]
    pub(crate) heartbeat_ticks: u32,
    /// Minimum election timeout in ticks; each timeout is drawn from N to 2N
    #[arg(long, value_name = "N", default_value_t = 50, value_parser = clap::value_parser!(u32).range(2..))]
    pub(crate) election_ticks: u32,
    /// Whether the two intervals above adapt to slow links. With auto, heartbeats are sent once per
    /// round trip to the slowest peer (at most half of --election-ticks) and the election timeout
    /// is ten heartbeats; neither ever drops below the configured value
    #[arg(long, value_name = "HOW", default_value = "fixed")]
    pub(crate) timeouts: TimeoutMode,
    /// Maximum clock drift between two nodes that lease reads tolerate
    #[arg(long, value_name = "PERCENT", default_value_t = 10)]
    pub(crate) lease_drift_percent: u32,
    /// Timeout of a client's operation; the outcome of a write that times out is unknown
    #[arg(long, value_name = "MS", default_value_t = 5_000, value_parser = clap::value_parser!(u64).range(1..))]
    pub(crate) timeout_ms: u64,
}

#[derive(Args, Clone, Debug)]
#[command(next_help_heading = "Limits")]
pub(crate) struct Limits {
    /// Applied entries between two snapshots of a group; a state larger than its share of
    /// --log-bytes-max also waits until the log reaches half the size of the state
    #[arg(long, value_name = "N", default_value_t = 100_000, value_parser = clap::value_parser!(u64).range(1..))]
    pub(crate) snapshot_entries: u64,
    /// Entries to keep in the log after a snapshot, for slow followers
    #[arg(long, value_name = "N", default_value_t = 20_000)]
    pub(crate) keep_entries: u64,
    /// Total log size of all groups above which snapshots are taken earlier and fewer
    /// entries are kept; a log smaller than its group's state never triggers this
    #[arg(long, value_name = "BYTES", default_value_t = 256 << 20)]
    pub(crate) log_bytes_max: usize,
    /// Size of a file of the log; a request body can have about a quarter of it. Give all nodes the
    /// same size. A log that has larger files keeps their size
    #[arg(long, value_name = "BYTES", default_value_t = 16 << 20, value_parser = clap::value_parser!(u64).range(SEGMENT_BYTES_MIN..=16 << 20))]
    pub(crate) segment_bytes: u64,
    /// Maximum size of a request body
    #[arg(long, value_name = "BYTES", default_value_t = 1 << 20)]
    pub(crate) body_bytes_max: usize,
    /// Maximum number of concurrent client connections
    #[arg(long, value_name = "N", default_value_t = 4_096)]
    pub(crate) connections_max: usize,
    /// Maximum number of requests that wait for a group; more are rejected
    #[arg(long, value_name = "N", default_value_t = 8_192)]
    pub(crate) queue_max: usize,
    /// Worker threads; one is enough on a small machine
    #[arg(long, value_name = "N", default_value_t = default_threads())]
    pub(crate) threads: usize,
}

#[derive(Args, Clone, Debug)]
#[command(next_help_heading = "Security")]
pub(crate) struct Security {
    /// File with the secret that all nodes of the cluster share; readable by its owner only. One
    /// secret per line: the first is used, all are accepted. Changes take effect for new
    /// connections
    #[arg(long, value_name = "FILE")]
    pub(crate) secret_file: Option<PathBuf>,
    /// Accept every peer that can reach --peer, although it is not a loopback address and there is
    /// neither a secret nor a certificate
    #[arg(long)]
    pub(crate) insecure_peers: bool,
    /// Accept every client that can reach --http, although it is not a loopback address and there
    /// is no certificate
    #[arg(long, env = "ORDEAL_NODE_INSECURE_CLIENTS")]
    pub(crate) insecure_clients: bool,
    /// Use the certificates only for clients; the secret alone protects the peers. All nodes must
    /// agree on whether peers use TLS, so this lets a running cluster get certificates node by node
    #[arg(long, requires = "secret_file")]
    pub(crate) no_peer_tls: bool,
    /// Certificate chain (PEM) to present to clients and peers
    #[arg(long, value_name = "FILE", requires = "tls_key")]
    pub(crate) tls_cert: Option<PathBuf>,
    /// Private key (PEM) of the certificate
    #[arg(long, value_name = "FILE", requires = "tls_cert")]
    pub(crate) tls_key: Option<PathBuf>,
    /// Certificate authorities (PEM) that the certificates of clients and peers must be signed by
    #[arg(long, value_name = "FILE", requires = "tls_cert")]
    pub(crate) tls_ca: Option<PathBuf>,
    /// Host name that the certificates of all nodes are issued for
    #[arg(long, value_name = "NAME", default_value = "ordeal-node")]
    pub(crate) tls_name: String,
    /// Host name under which clients reach this node, such as that of a proxy; repeat for several.
    /// IP addresses, names without a dot and the names in --member are always accepted
    #[arg(long = "http-name", value_name = "HOST")]
    pub(crate) http_names: Vec<String>,
    /// File with the token that admin requests must carry (authorization: Bearer TOKEN)
    #[arg(long, value_name = "FILE")]
    pub(crate) admin_token_file: Option<PathBuf>,
    /// If started as root, continue as this user once the keys are read and the ports are open.
    /// The user must own --data and --secret-file
    #[arg(long, value_name = "NAME", env = "ORDEAL_DAEMON_USER")]
    pub(crate) user: Option<String>,
}

#[derive(Args, Clone, Debug)]
#[command(next_help_heading = "Optimisations, switched off to measure them")]
#[expect(
    clippy::struct_excessive_bools,
    reason = "each is a switch of the command line"
)]
pub(crate) struct Switches {
    /// Send each entry in a message of its own
    #[arg(long)]
    pub(crate) no_batching: bool,
    /// Wait for the reply to each message before sending the next
    #[arg(long)]
    pub(crate) no_pipelining: bool,
    /// Send entries to followers only after the leader has synced them to its own disk
    #[arg(long)]
    pub(crate) no_parallel_append: bool,
    /// Start elections without a pre-vote
    #[arg(long)]
    pub(crate) no_pre_vote: bool,
    /// Apply entries on the thread that drives the groups
    #[arg(long)]
    pub(crate) no_async_apply: bool,
}

/// Whether heartbeat interval and election timeout adapt to the network.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum TimeoutMode {
    Fixed,
    Auto,
}

/// Consistency of a read.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum ReadMode {
    /// Linearizable: the leader confirms its leadership with a quorum
    Index,
    /// Linearizable while clocks drift less than --lease-drift-percent: no round trip
    Lease,
    /// Linearizable, served by the node that was asked
    Follower,
    /// The local state of the node that was asked, which may be stale
    Stale,
}

/// How long to wait for other nodes.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Timeouts {
    /// Timeout of an operation.
    pub(crate) operation: Duration,
    /// Time to wait for a new leader after the known one became unreachable.
    pub(crate) election: Duration,
    /// Time to wait for responses from a replaced leader, which can still answer requests that it
    /// committed before it handed leadership over.
    pub(crate) former_leader_grace: Duration,
}

/// A member of the cluster, as in a `--member` flag.
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize)]
pub(crate) struct Member {
    pub(crate) id: NodeId,
    #[serde(flatten)]
    pub(crate) addresses: Addresses,
}

/// Addresses of a member, `host:port` each. Stored as JSON in the Raft configuration.
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub(crate) struct Addresses {
    pub(crate) peer: String,
    pub(crate) http: String,
}

impl Addresses {
    /// Encodes the addresses for a member's context in the Raft configuration.
    pub(crate) fn to_context(&self) -> Bytes {
        serde_json::to_vec(self)
            .expect("addresses have a JSON form")
            .into()
    }

    pub(crate) fn from_context(context: &[u8]) -> Option<Addresses> {
        serde_json::from_slice(context).ok()
    }
}

impl FromStr for Member {
    type Err = String;

    fn from_str(text: &str) -> Result<Member, String> {
        let parsed = text.split_once('=').and_then(|(id, addresses)| {
            let (peer, http) = addresses.split_once(',')?;
            Some((id.parse::<NodeId>().ok().filter(|id| *id > 0)?, peer, http))
        });
        match parsed {
            Some((id, peer, http)) if is_address(peer) && is_address(http) => {
                let addresses = Addresses {
                    peer: peer.to_owned(),
                    http: http.to_owned(),
                };
                Ok(Member { id, addresses })
            }
            _ => {
                Err("expected ID=PEER_ADDR,HTTP_ADDR such as 1=10.0.0.1:9080,10.0.0.1:8080".into())
            }
        }
    }
}

/// True if the text has the form `host:port`.
pub(crate) fn is_address(text: &str) -> bool {
    text.rsplit_once(':')
        .is_some_and(|(host, port)| !host.is_empty() && port.parse::<u16>().is_ok())
}

fn priority_parser() -> impl TypedValueParser<Value = Priority> {
    let values = [
        PossibleValue::new("normal").help("Like any other node"),
        PossibleValue::new("low").help(
            "Only if no node with normal priority does; hands leadership over when one returns",
        ),
        PossibleValue::new("never").help(
            "Only on request, or until a node that may lead has the entries that it needs to be elected",
        ),
    ];
    PossibleValuesParser::new(values).map(|value| match value.as_str() {
        "low" => Priority::Low,
        "never" => Priority::Never,
        _ => Priority::Normal,
    })
}

fn default_threads() -> usize {
    std::thread::available_parallelism().map_or(1, |cores| (cores.get() / 2).clamp(1, 4))
}

impl Config {
    /// Rejects flags that contradict each other.
    pub(crate) fn validate(&self) -> anyhow::Result<()> {
        let mut ids = BTreeSet::new();
        if let Some(member) = self.members.iter().find(|member| !ids.insert(member.id)) {
            bail!("--member {} is given twice", member.id);
        }
        if self.is_founder() && !ids.contains(&self.id) {
            bail!(
                "no --member for this node's own ID {}; add it, or use --join",
                self.id
            );
        }
        if self.lineage.is_some() && self.is_founder() && !self.format {
            bail!(
                "--lineage cannot be used with --found: an empty disk would found a second cluster \
                 with the same identity; use --format once instead"
            );
        }
        let security = &self.security;
        let is_secure = security.secret_file.is_some() || security.tls_cert.is_some();
        if !is_secure && !security.insecure_peers && !self.peer.ip().is_loopback() {
            bail!(
                "--peer {} is open to other hosts, and nothing authenticates the peers; add \
                 --secret-file with a secret that all nodes share, or certificates (--tls-cert), or \
                 --insecure-peers on a network that you trust",
                self.peer
            );
        }
        // Formatting opens no port.
        let accepts_any_client = security.tls_cert.is_none() && !self.format;
        if accepts_any_client && !security.insecure_clients && !self.http.ip().is_loopback() {
            bail!(
                "--http {} is open to other hosts, and nothing authenticates the clients; add \
                 certificates (--tls-cert), or --insecure-clients on a network that you trust",
                self.http
            );
        }
        if self.limits.queue_max == 0 || self.limits.connections_max == 0 {
            bail!("--queue-max and --connections-max must be at least 1");
        }
        if self.times.heartbeat_ticks * 2 > self.times.election_ticks {
            bail!(
                "--election-ticks {} must be at least twice --heartbeat-ticks {}",
                self.times.election_ticks,
                self.times.heartbeat_ticks
            );
        }
        Ok(())
    }

    /// True if the node bootstraps a cluster when its data directory is new.
    pub(crate) fn is_founder(&self) -> bool {
        (self.found || self.format) && !self.join && !self.members.is_empty()
    }

    /// The `--member` flags by node ID.
    pub(crate) fn initial_members(&self) -> BTreeMap<NodeId, Addresses> {
        let members = self.members.iter();
        members
            .map(|member| (member.id, member.addresses.clone()))
            .collect()
    }

    /// The enabled bugs; none without the feature `bugs`.
    #[cfg_attr(
        not(feature = "bugs"),
        expect(
            clippy::unused_self,
            clippy::unnecessary_wraps,
            reason = "the feature needs both"
        )
    )]
    pub(crate) fn bugs(&self) -> anyhow::Result<Bugs> {
        #[cfg(feature = "bugs")]
        return Bugs::named(&self.bugs);
        #[cfg(not(feature = "bugs"))]
        Ok(Bugs::default())
    }

    pub(crate) fn tick(&self) -> Duration {
        Duration::from_millis(self.times.tick_ms)
    }

    pub(crate) fn timeouts(&self) -> Timeouts {
        Timeouts {
            operation: Duration::from_millis(self.times.timeout_ms),
            // The longest election timeout, and half of that for the election itself.
            election: self.tick() * (3 * self.times.election_ticks),
            former_leader_grace: self.tick() * (4 * self.times.heartbeat_ticks),
        }
    }
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;

    #[derive(Parser)]
    struct Line {
        #[command(flatten)]
        config: Config,
    }

    fn parse(flags: &str) -> Result<Config, String> {
        let line = ["x", "--id", "1", "--data", "d"]
            .into_iter()
            .chain(flags.split_whitespace());
        let line = Line::try_parse_from(line).map_err(|error| error.to_string())?;
        Ok(line.config)
    }

    fn check(flags: &str) -> Result<(), String> {
        parse(flags)?.validate().map_err(|error| error.to_string())
    }

    #[test]
    fn a_node_founds_a_cluster_only_on_request() {
        for (flags, is_founder) in [
            ("", false),
            ("--join", false),
            ("--found", true),
            ("--found --join", false),
            ("--format --lineage 00c0ffee00c0ffee", true),
        ] {
            let config = parse(&format!("--member 1=a:1,a:2 {flags}")).unwrap();
            assert_eq!(config.is_founder(), is_founder, "{flags}");
        }
    }

    #[test]
    fn invalid_flags_are_rejected_with_an_explanation() {
        let initial = "--member 1=a:1,a:2 --member 2=b:1,b:2";
        assert_eq!(check(initial), Ok(()));
        assert_eq!(check("--join --member 2=b:1,b:2"), Ok(()));
        assert_eq!(check("--peer 10.0.0.1:9080 --secret-file s"), Ok(()));
        assert_eq!(check("--peer 10.0.0.1:9080 --insecure-peers"), Ok(()));
        assert_eq!(check("--http 10.0.0.1:8080 --insecure-clients"), Ok(()));
        let format = "--format --lineage 00c0ffee00c0ffee --http 10.0.0.1:8080";
        assert_eq!(check(&format!("{initial} {format}")), Ok(()));
        assert_eq!(
            check("--http 10.0.0.1:8080 --tls-cert c --tls-key k"),
            Ok(())
        );
        for (flags, reason) in [
            ("--http 10.0.0.1:8080", "nothing authenticates the clients"),
            ("--http 0.0.0.0:8080 --secret-file s", "--insecure-clients"),
            ("--no-peer-tls --tls-cert c --tls-key k", "--secret-file"),
            (
                "--found --member 1=a:1,a:2 --lineage 00c0ffee00c0ffee",
                "use --format once",
            ),
            (
                "--found --member 2=b:1,b:2",
                "no --member for this node's own ID 1",
            ),
            ("--member 1=a:1,a:2 --member 1=b:1,b:2", "1 is given twice"),
            ("--member 1=a:1", "expected ID=PEER_ADDR,HTTP_ADDR"),
            ("--member 0=a:1,a:2", "expected ID=PEER_ADDR,HTTP_ADDR"),
            ("--member 1=a:1,a:x", "expected ID=PEER_ADDR,HTTP_ADDR"),
            ("--heartbeat-ticks 30", "at least twice"),
            ("--queue-max 0", "at least 1"),
            ("--connections-max 0", "at least 1"),
            ("--reads soon", "index, lease, follower, stale"),
            ("--priority high", "normal, low, never"),
            ("--tls-cert c.pem", "--tls-key"),
            ("--peer 10.0.0.1:9080", "nothing authenticates"),
        ] {
            let error = check(flags).unwrap_err();
            assert!(error.contains(reason), "{flags}: {error}");
        }
    }

    #[test]
    fn addresses_survive_the_round_trip_through_a_context() {
        let member: Member = "3=[::1]:9080,node3:8080".parse().unwrap();
        assert_eq!(member.id, 3);
        let context = member.addresses.to_context();
        assert_eq!(Addresses::from_context(&context), Some(member.addresses));
        assert_eq!(Addresses::from_context(b"{"), None);
    }
}
