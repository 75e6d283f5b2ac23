//! The command line: serve, inspect, rebuild, recover.

mod inspect;
mod rebuild;
mod recover;

use std::path::PathBuf;
use std::process::ExitCode;

use clap::{Parser, Subcommand};
use tracing_subscriber::filter::{LevelFilter, Targets};
use tracing_subscriber::{fmt, prelude::*};

use crate::config::{Config, Member};
use crate::server::{Server, format};

/// Exit code after a failed sync of the log (`EX_IOERR`).
const DISK_FAILED: i32 = 74;

/// A replicated key-value node
#[derive(Debug, Parser)]
#[command(name = "ordeal-node", version, max_term_width = 100)]
struct Cli {
    /// Log as JSON lines
    #[arg(long, global = true)]
    log_json: bool,
    /// Append each Raft message, role change and commit to this file, up to 64 MiB
    #[arg(long, global = true, value_name = "FILE", env = "ORDEAL_NODE_TRACE")]
    trace: Option<PathBuf>,
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Run a node. SIGTERM stops it after handing leadership over
    Serve(Box<Config>),
    /// Show the contents of a data directory and verify its checksums. Read-only
    Inspect {
        /// The data directory
        dir: PathBuf,
        /// Print every record of the log
        #[arg(long)]
        records: bool,
        /// Print JSON
        #[arg(long, conflicts_with = "records")]
        json: bool,
    },
    /// Set the damaged data of a stopped node aside, so that it copies everything from the others
    /// again. Changes nothing without --yes
    Rebuild {
        /// The data directory
        dir: PathBuf,
        /// Change the data directory
        #[arg(long)]
        yes: bool,
    },
    /// Make a stopped node the only voter, after a majority was lost for good. Explains what may be
    /// lost, and changes nothing without --yes
    Recover {
        /// Data directory of the surviving node
        dir: PathBuf,
        /// New addresses of the node, if they change
        #[arg(long, value_name = "ID=PEER_ADDR,HTTP_ADDR")]
        member: Option<Member>,
        /// The highest log index on the other nodes. Only matters if a clock is or was wrong
        #[arg(long, value_name = "INDEX")]
        above: Option<u64>,
        /// Change the data directory
        #[arg(long)]
        yes: bool,
    },
}

/// Runs the program `ordeal-node`. It refuses known bugs, even in a build with the feature `bugs`.
pub fn main() -> ExitCode {
    let cli = Cli::parse();
    #[cfg(feature = "bugs")]
    if let Command::Serve(config) = &cli.command
        && !(config.bugs.is_empty() && config.failpoints.is_empty())
    {
        let message = "--bug and --failpoint require the program ordeal-node-bugs\n";
        clap::Error::raw(clap::error::ErrorKind::UnknownArgument, message).exit();
    }
    run(cli)
}

/// Runs the program `ordeal-node-bugs`.
#[cfg(feature = "bugs")]
pub fn main_with_bugs() -> ExitCode {
    run(Cli::parse())
}

fn run(cli: Cli) -> ExitCode {
    // Only the owner may read what the node stores.
    rustix::process::umask(rustix::fs::Mode::RWXG | rustix::fs::Mode::RWXO);
    let directives = std::env::var("RUST_LOG").ok();
    let filter: Targets = directives
        .and_then(|filter| filter.parse().ok())
        .unwrap_or_else(|| Targets::new().with_default(LevelFilter::INFO));
    let layer = fmt::layer().with_writer(std::io::stderr).with_ansi(false);
    let registry = tracing_subscriber::registry().with(filter);
    if cli.log_json {
        registry.with(layer.json()).init();
    } else {
        registry.with(layer).init();
    }
    if let Some(file) = &cli.trace
        && let Err(error) = crate::diagnostics::trace::start(file)
    {
        eprintln!("ordeal-node: cannot open {}: {error}", file.display());
        return ExitCode::FAILURE;
    }
    let result = match cli.command {
        Command::Serve(config) if config.format => format(&config).map(|()| ExitCode::SUCCESS),
        Command::Serve(config) => serve(&config),
        Command::Inspect { dir, records, json } => inspect::run(&dir, records, json),
        Command::Rebuild { dir, yes } => rebuild::run(&dir, yes),
        Command::Recover {
            dir,
            member,
            above,
            yes,
        } => recover::run(&dir, member.as_ref(), above, yes),
    };
    match result {
        Ok(code) => code,
        Err(error) => {
            eprintln!("ordeal-node: {error:#}");
            ExitCode::FAILURE
        }
    }
}

fn serve(config: &Config) -> anyhow::Result<ExitCode> {
    let mut runtime = if config.limits.threads <= 1 {
        tokio::runtime::Builder::new_current_thread()
    } else {
        let mut runtime = tokio::runtime::Builder::new_multi_thread();
        runtime.worker_threads(config.limits.threads);
        runtime
    };
    // All log messages of the process carry the node's ID. Each thread enters the span permanently,
    // so that switching between tasks costs nothing.
    let span = tracing::info_span!("node", id = config.id, process = std::process::id());
    let _span = span.clone().entered();
    runtime.on_thread_start(move || std::mem::forget(span.clone().entered()));
    // Allocations are small and short-lived, but the kernel zeroes a huge page as a whole.
    if let Err(error) = rustix::thread::disable_transparent_huge_pages(true) {
        tracing::debug!(%error, "cannot disable transparent huge pages");
    }
    let runtime = runtime.enable_all().build()?;
    runtime.block_on(async {
        // After a failed sync the contents of the disk are unknown, so exit without a clean stop.
        let mut server = Server::start(config, || std::process::exit(DISK_FAILED)).await?;
        tokio::select! {
            signal = stop_signal() => signal?,
            error = server.failed() => return Err(error),
        }
        server.stop().await?;
        Ok(ExitCode::SUCCESS)
    })
}

async fn stop_signal() -> anyhow::Result<()> {
    use tokio::signal::unix::{SignalKind, signal};
    let mut terminate = signal(SignalKind::terminate())?;
    let mut interrupt = signal(SignalKind::interrupt())?;
    // From here on, SIGHUP is ignored. When a host shuts down, a login session gets it right after
    // SIGTERM, and it would kill a leader before it has handed over.
    let _hangup = signal(SignalKind::hangup())?;
    tokio::select! {
        _ = terminate.recv() => {}
        _ = interrupt.recv() => {}
    }
    Ok(())
}
