//! Measures the throughput of the harness: the usual generators, client and recorder, against a
//! minimal server on loopback.

use std::collections::HashMap;
use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;
use std::time::Instant;

use anyhow::{Context, Result};
use futures::future::LocalBoxFuture;
use ordeal_control::memory;
use ordeal_system::Node;
use ordeal_yaml::source::Source;
use serde::Serialize;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;

use super::Plan;
use super::checks::judge;
use super::clients::worker::{Recording, run_workers};
use super::recorder::Recorder;
use super::tally::Tally;

const REQUEST_BYTES_MAX: usize = 64 << 10;

#[derive(Debug, Default, clap::Args)]
pub struct BenchOptions {
    /// Number of operations
    #[arg(long, default_value_t = 500_000, value_parser = clap::value_parser!(u64).range(1..=100_000_000))]
    operations: u64,

    /// Number of logical processes
    #[arg(long, default_value_t = 64, value_parser = clap::value_parser!(u64).range(1..=4_000))]
    clients: u64,

    /// Start this many operations per second (open loop) instead of as many as possible
    #[arg(long, value_parser = clap::value_parser!(u64).range(1..=1_000_000))]
    rate: Option<u64>,

    /// Also measure `wrk` against the same server
    #[arg(long)]
    wrk: bool,

    /// Do not check the recorded history
    #[arg(long)]
    no_check: bool,
}

#[derive(Debug, Serialize)]
pub struct BenchFigures {
    pub operations: u64,
    pub ok: u64,
    pub seconds: f64,
    /// Operations per second.
    pub rate: f64,
    /// Requests per second of `wrk`, if it was measured.
    pub wrk_rate: Option<f64>,
    pub history_bytes: u64,
    /// Peak memory of the process before the check.
    pub memory_run_bytes: u64,
    /// Set if the history was checked.
    pub check_seconds: Option<f64>,
    /// Peak memory of the process, including the check.
    pub memory_check_bytes: Option<u64>,
    pub verdict: Option<&'static str>,
}

/// Runs a number of operations. The history is written to `folder`.
///
/// The future is boxed for the same reason as that of [`run`](crate::run).
#[inline(never)]
pub fn bench<'a>(
    folder: &'a Path,
    options: &'a BenchOptions,
) -> LocalBoxFuture<'a, Result<BenchFigures>> {
    Box::pin(measure(folder, options))
}

async fn measure(folder: &Path, options: &BenchOptions) -> Result<BenchFigures> {
    let server = start_server()?;
    let plan = plan(server, options)?;
    let start = Instant::now();
    let recorder = Arc::new(Recorder::create(folder, start)?);
    let syncing = tokio::spawn(Arc::clone(&recorder).sync_until_error());
    let tally = Arc::new(Tally::new(1, []));
    // Dropping the sender would stop the workers.
    let (_stop, stopped) = watch::channel(false);
    let workers = super::clients::local::start(&plan, 0, folder).await?;
    run_workers(workers, Recording::new(&recorder, &tally), stopped).await;
    let seconds = start.elapsed().as_secs_f64();
    syncing.abort();
    recorder.finish();
    if let Some(error) = recorder.error() {
        anyhow::bail!(error);
    }
    let peak_memory = || memory::peak_bytes().context("the kernel does not report the peak memory");
    let counted = tally.total();
    let mut figures = BenchFigures {
        operations: counted.total(),
        ok: counted.ok,
        seconds,
        rate: counted.total() as f64 / seconds,
        wrk_rate: None,
        history_bytes: ordeal_checker::history::open(folder)?.1,
        memory_run_bytes: peak_memory()?,
        check_seconds: None,
        memory_check_bytes: None,
        verdict: None,
    };
    if options.wrk {
        figures.wrk_rate = Some(wrk(server, options.clients, seconds)?);
    }
    if !options.no_check {
        let began = Instant::now();
        let properties = judge::judge(folder, &plan.parts(), &[])?;
        figures.check_seconds = Some(began.elapsed().as_secs_f64());
        figures.memory_check_bytes = Some(peak_memory()?);
        figures.verdict = properties.first().map(|property| property.verdict.name());
    }
    Ok(figures)
}

/// The requests per second that `wrk` gets from a server.
fn wrk(address: SocketAddr, connections: u64, seconds: f64) -> Result<f64> {
    let output = std::process::Command::new("wrk")
        // The server has one thread, too.
        .arg("--threads=1")
        .arg(format!("--connections={connections}"))
        .arg(format!("--duration={}", seconds.ceil()))
        .arg(format!("http://{address}/kv/k1"))
        .output()
        .context("cannot run wrk; install the package `wrk`")?;
    let text = String::from_utf8_lossy(&output.stdout);
    let rate = text.lines().find_map(|it| it.strip_prefix("Requests/sec:"));
    rate.and_then(|rate| rate.trim().parse().ok())
        .with_context(|| format!("wrk printed no rate: {text}"))
}

/// An ordinary playbook, with the server as its only node.
fn plan(address: SocketAddr, options: &BenchOptions) -> Result<Plan> {
    let (operations, clients) = (options.operations, options.clients);
    let rate = options.rate.map_or("null".into(), |it| format!("{it}/s"));
    let source = Source {
        file: "(bench)".into(),
        text: format!(
            "name: bench\n\
             system: {{use: raft-node, with: {{http_port: {}}}}}\n\
             nodes: 1\n\
             workloads:\n\
             \x20 - kind: register\n\
             \x20   clients: {clients}\n\
             \x20   keys: 1000\n\
             \x20   rate: {rate}\n\
             \x20   mix: {{read: 1, write: 1}}\n\
             \x20   operations: {operations}\n",
            address.port()
        ),
    };
    let node = Node::new("n1", 1, address.ip().to_string(), false);
    let loaded = ordeal_playbook::parse(source)?;
    Ok(Plan::of(loaded, 1)?.with_nodes(vec![node])?)
}

/// Starts a key-value server with just enough features for a linearizable history of registers. Its
/// thread ends with the process.
fn start_server() -> Result<SocketAddr> {
    let listener = std::net::TcpListener::bind(("127.0.0.1", 0))?;
    listener.set_nonblocking(true)?;
    let address = listener.local_addr()?;
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()?;
    std::thread::spawn(move || {
        let all = tokio::task::LocalSet::new();
        let listening = all.run_until(async move {
            let values = std::rc::Rc::default();
            let listener = TcpListener::from_std(listener).expect("inside a runtime");
            while let Ok((stream, _)) = listener.accept().await {
                tokio::task::spawn_local(serve(stream, std::rc::Rc::clone(&values)));
            }
        });
        runtime.block_on(listening);
    });
    Ok(address)
}

type Values = std::rc::Rc<std::cell::RefCell<HashMap<Vec<u8>, Vec<u8>>>>;

/// Serves a connection until it is closed or sends an invalid request.
async fn serve(mut stream: TcpStream, values: Values) {
    let _ = stream.set_nodelay(true);
    let mut received = Vec::new();
    let mut answer = Vec::new();
    loop {
        while let Some(length) = answer_first(&received, &values, &mut answer) {
            received.drain(..length);
        }
        if !answer.is_empty() && stream.write_all(&answer).await.is_err() {
            return;
        }
        answer.clear();
        let read = stream.read_buf(&mut received).await;
        if !matches!(read, Ok(1..)) || received.len() > REQUEST_BYTES_MAX {
            return;
        }
    }
}

/// Answers the first request if it is complete. Returns its length.
fn answer_first(received: &[u8], values: &Values, answer: &mut Vec<u8>) -> Option<usize> {
    let head_end = received.windows(4).position(|four| four == b"\r\n\r\n")? + 4;
    let head = std::str::from_utf8(&received[..head_end]).ok()?;
    let length = head.lines().find_map(|line| {
        let (name, value) = line.split_once(':')?;
        let value = name
            .eq_ignore_ascii_case("content-length")
            .then_some(value)?;
        value.trim().parse::<usize>().ok()
    });
    let end = head_end + length.unwrap_or(0);
    let body = received.get(head_end..end)?;
    let path = head.split(' ').nth(1)?.split('?').next()?.as_bytes();
    let mut values = values.borrow_mut();
    if head.starts_with("PUT ") {
        match values.get_mut(path) {
            Some(value) => body.clone_into(value),
            None => drop(values.insert(path.to_vec(), body.to_vec())),
        }
        answer.extend_from_slice(b"HTTP/1.1 200 OK\r\ncontent-length: 2\r\n\r\n{}");
    } else {
        let value = values.get(path).map_or(&b"null"[..], Vec::as_slice);
        let length = value.len() + b"{\"value\":}".len();
        let head = format!("HTTP/1.1 200 OK\r\ncontent-length: {length}\r\n\r\n{{\"value\":");
        answer.extend_from_slice(head.as_bytes());
        answer.extend_from_slice(value);
        answer.push(b'}');
    }
    Some(end)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    async fn a_benchmark_records_a_valid_history() {
        let folder = tempfile::tempdir().unwrap();
        let options = BenchOptions {
            operations: 2_000,
            clients: 8,
            ..BenchOptions::default()
        };
        let figures = bench(folder.path(), &options).await.unwrap();
        assert_eq!((figures.operations, figures.ok), (2_000, 2_000));
        assert_eq!(figures.verdict, Some("valid"));
    }
}
