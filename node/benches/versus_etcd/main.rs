//! Benchmarks of the node, compared with etcd. `docs/speed.md` has the results.
//!
//! Three nodes and their clients share this machine and its loopback interface. The systems take
//! turns within each round, so that disturbances affect all of them. Ratios are computed within a
//! round, and the tables contain the medians of all rounds.
//!
//! A client has its own connection with HTTP/1.1. With HTTP/2, and with etcd's gRPC, eight clients
//! share one.
//!
//! With 64 or more clients the processor is the limit, and most of its time is spent in the kernel's TCP
//! stack on the leader. A put needs two system calls, so more throughput requires shared connections.

mod baseline;
mod client;
mod cluster;
mod etcd_program;
mod figure;
mod load;
mod measurements;
mod table;

use anyhow::{Result, bail};
use clap::{Args, Parser, Subcommand};
use cluster::{Cluster, Recipe, System};
use load::{Operation, Plan};
use measurements::{catch_up, comparisons, disk, grid, restart, scaling, scenarios};
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;
use tokio::signal::unix::{SignalKind, signal};

/// Benchmarks of ordeal-node, compared with etcd
#[derive(Debug, Parser)]
struct Cli {
    #[command(flatten)]
    options: Options,
    #[command(subcommand)]
    verb: Verb,
    /// Passed by cargo; ignored
    #[arg(long, hide = true, global = true)]
    bench: bool,
}

#[derive(Args, Clone, Debug)]
struct Options {
    /// Path to ordeal-node
    #[arg(long, global = true, default_value = env!("CARGO_BIN_EXE_node-under-test"))]
    node: PathBuf,
    /// Additional argument for the nodes; repeat for several
    #[arg(long = "node-arg", global = true, allow_hyphen_values = true)]
    node_args: Vec<String>,
    /// Path to etcd, or a version from 3.5 on to build with Go
    #[arg(long, global = true, default_value = "3.7.4")]
    etcd: PathBuf,
    /// Parent directory for the data directories, which are deleted afterwards
    #[arg(long, global = true, default_value_os_t = std::env::temp_dir())]
    scratch: PathBuf,
    /// Duration of each measurement in seconds
    #[arg(long, global = true, default_value_t = 5.0)]
    seconds: f64,
    /// Warm-up before each measurement in seconds
    #[arg(long, global = true, default_value_t = 1.0)]
    warm_up: f64,
    /// Number of repetitions
    #[arg(long, global = true, default_value_t = 3)]
    rounds: usize,
    /// Numbers of concurrent clients, one column for each
    #[arg(long, global = true, value_delimiter = ',', default_values_t = [1, 16, 64, 256])]
    clients: Vec<usize>,
    /// Length of the values in bytes
    #[arg(long, global = true, default_value_t = 256)]
    value_len: usize,
    /// Number of distinct keys
    #[arg(long, global = true, default_value_t = 10_000)]
    keys: u64,
    /// Seed for keys and values
    #[arg(long, global = true, default_value_t = 1)]
    seed: u64,
}

#[derive(Clone, Debug, Subcommand)]
enum Verb {
    /// Measure puts and linearizable reads, compared with etcd and the baseline
    Compare {
        /// Measure only this project's node
        #[arg(long)]
        alone: bool,
        /// Measure only puts
        #[arg(long)]
        puts_only: bool,
        /// Measure only reads
        #[arg(long, conflicts_with = "puts_only")]
        reads_only: bool,
    },
    /// Measure every kind of request, compared with etcd
    Grid {
        /// Measure only these requests
        #[arg(long, value_delimiter = ',')]
        requests: Vec<grid::Request>,
    },
    /// Measure the time until a new member has a large state, compared with etcd
    CatchUp {
        /// Total length of the values in bytes
        #[arg(long, default_value_t = 1_000_000_000)]
        bytes: u64,
    },
    /// Measure the effect of batching, pipelining, parallel append and asynchronous apply
    Switches,
    /// Measure reads of each mode, through the leader and through all nodes
    Reads,
    /// Measure the latency at a fixed rate, including the delay before a request is sent
    Open {
        /// Puts per second
        #[arg(long, default_value_t = 10_000.0)]
        rate: f64,
    },
    /// Measure the time until many groups have leaders, and their cost when idle
    Groups {
        /// Number of groups
        #[arg(long, default_value_t = 1000)]
        count: u32,
    },
    /// Measure puts by the number of groups, and of cores if there are more than two
    Scaling {
        /// Numbers of groups, one row for each
        #[arg(long, value_delimiter = ',', default_values_t = [1, 3, 12, 48])]
        groups: Vec<u32>,
    },
    /// Measure the time from killing the leader to the next successful write
    Failover,
    /// Measure the memory of a node with a large state, and its recovery time
    Restart {
        /// Total length of the values in bytes
        #[arg(long, default_value_t = 1 << 30)]
        bytes: u64,
        /// Number of nodes; each keeps all values in memory
        #[arg(long, default_value_t = 3)]
        nodes: usize,
    },
    /// Measure memory and disk usage during a long load at a fixed rate
    Soak {
        /// Puts per second
        #[arg(long, default_value_t = 10_000.0)]
        rate: f64,
    },
    /// Run a node of the baseline
    #[command(hide = true)]
    Baseline {
        #[arg(long)]
        listen: SocketAddr,
        #[arg(long)]
        log: PathBuf,
        #[arg(long = "follower")]
        followers: Vec<SocketAddr>,
    },
}

impl Options {
    fn recipe(&self, system: System) -> Recipe {
        let (program, arguments) = match system {
            System::Ordeal => (self.node.clone(), self.node_args.clone()),
            System::Etcd => (self.etcd.clone(), Vec::new()),
            System::Baseline => ("/proc/self/exe".into(), Vec::new()),
        };
        Recipe {
            system,
            nodes: 3,
            program,
            arguments,
            scratch: self.scratch.clone(),
        }
    }

    /// Starts a cluster of ordeal-node with additional arguments.
    fn start_with(&self, arguments: &[&str]) -> Result<Cluster> {
        let mut recipe = self.recipe(System::Ordeal);
        recipe
            .arguments
            .extend(arguments.iter().map(|&it| it.to_owned()));
        Cluster::start(&recipe)
    }

    fn plan(&self, operation: Operation) -> Plan {
        Plan {
            operation,
            warm_up: Duration::from_secs_f64(self.warm_up),
            measured: Duration::from_secs_f64(self.seconds),
            rate: None,
            keys: self.keys,
            value_len: self.value_len,
            seed: self.seed,
        }
    }
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<()> {
    let Cli {
        mut options, verb, ..
    } = Cli::parse();
    if matches!(
        verb,
        Verb::Compare { alone: false, .. }
            | Verb::Grid { .. }
            | Verb::CatchUp { .. }
            | Verb::Reads
            | Verb::Open { .. }
    ) {
        options.etcd = etcd_program::resolve(&options.etcd)?;
    }
    let mut terminated = signal(SignalKind::terminate())?;
    let mut interrupted = signal(SignalKind::interrupt())?;
    // Dropping the future kills the nodes and deletes their directories.
    tokio::select! {
        done = measure(&options, verb) => done,
        _ = terminated.recv() => bail!("terminated"),
        _ = interrupted.recv() => bail!("interrupted"),
    }
}

async fn measure(options: &Options, verb: Verb) -> Result<()> {
    match verb {
        Verb::Compare {
            alone,
            puts_only,
            reads_only,
        } => {
            if !reads_only {
                comparisons::compare(options, Operation::Put, alone).await?;
            }
            if !puts_only {
                comparisons::compare(options, Operation::Get("index"), alone).await?;
            }
            Ok(())
        }
        Verb::Grid { requests } => {
            disk::describe(&options.scratch)?;
            grid::run(options, &requests).await
        }
        Verb::CatchUp { bytes } => catch_up::run(options, bytes).await,
        Verb::Switches => comparisons::switches(options).await,
        Verb::Reads => comparisons::reads(options).await,
        Verb::Open { rate } => scenarios::open(options, rate).await,
        Verb::Groups { count } => scenarios::groups(options, count).await,
        Verb::Scaling { groups } => scaling::run(options, &groups).await,
        Verb::Failover => scenarios::failover(options).await,
        Verb::Restart { bytes, nodes } => restart::run(options, bytes, nodes).await,
        Verb::Soak { rate } => scenarios::soak(options, rate).await,
        Verb::Baseline {
            listen,
            log,
            followers,
        } => baseline::serve(listen, &log, &followers).await,
    }
}
