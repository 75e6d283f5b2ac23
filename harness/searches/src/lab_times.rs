//! Measures how long a lab takes to start, to be partitioned and to stop.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Instant;

use futures::future::try_join_all;
use ordeal_control::Control;
use ordeal_control::cluster::{Cluster, lab};
use ordeal_control::journal::Journal;
use ordeal_control::runtime::runtime;
use ordeal_nemesis::{Fault, Leaders, Nemesis};
use ordeal_runner::Progress;
use serde::Serialize;
use serde_json::json;

/// The lab that is measured.
const NAME: &str = "ordeal-bench";

/// The steps of one round, with their durations in seconds.
type Round = Vec<(&'static str, f64)>;

#[derive(Debug, Serialize)]
pub struct Figure {
    pub step: &'static str,
    pub median_s: f64,
    pub min_s: f64,
    pub max_s: f64,
}

/// Measures `count` labs, one after the other.
pub fn measure(nodes: u16, count: u16, progress: &Progress) -> anyhow::Result<Vec<Figure>> {
    // An interrupted measurement may have left the lab running.
    lab::down(NAME)?;
    let mut rounds = Vec::new();
    for number in 1..=count {
        progress.phase(&format!("round {number}/{count}"));
        rounds.push(round(nodes)?);
    }
    progress.finish();
    let steps = 0..rounds[0].len();
    Ok(steps.map(|step| summarize(&rounds, step)).collect())
}

fn round(nodes: u16) -> anyhow::Result<Round> {
    let start = Instant::now();
    lab::up(NAME, nodes, None)?;
    let mut round = vec![("start the lab", start.elapsed().as_secs_f64())];
    let cluster = lab::open(NAME)?;
    cluster.enter()?;
    let measured = runtime().and_then(|it| it.block_on(partition(&cluster, &mut round)));
    let start = Instant::now();
    lab::down(NAME)?;
    round.push(("stop the lab", start.elapsed().as_secs_f64()));
    measured.map(|()| round)
}

async fn partition(cluster: &Cluster, round: &mut Round) -> anyhow::Result<()> {
    let control = timed(round, "open all SSH sessions", Control::connect(cluster)).await?;
    let control = Arc::new(control);
    // The baseline for any fault on all nodes.
    let nothing = try_join_all(control.sessions().map(|session| session.run(["true"])));
    timed(round, "run `true` on all nodes", nothing).await?;

    let folder = tempfile::tempdir()?;
    let journal = Journal::create(folder.path(), cluster)?;
    let no_leaders: Leaders = Arc::new(|| Box::pin(async { Vec::new() }));
    let nemesis = Nemesis::new(control, journal, BTreeMap::new(), no_leaders);
    nemesis.prepare().await?;
    let halves: Fault = serde_json::from_value(json!({"partition": "halves"}))?;
    let mut rng = rand::rng();
    let install = nemesis.install(&halves, &mut rng);
    let installed = timed(round, "partition into halves, and verify", install).await?;
    timed(round, "heal, and verify", nemesis.heal(installed.id)).await?;
    nemesis.close().await;
    Ok(())
}

async fn timed<T>(round: &mut Round, step: &'static str, work: impl Future<Output = T>) -> T {
    let start = Instant::now();
    let result = work.await;
    round.push((step, start.elapsed().as_secs_f64()));
    result
}

fn summarize(rounds: &[Round], step: usize) -> Figure {
    let mut seconds: Vec<f64> = rounds.iter().map(|round| round[step].1).collect();
    seconds.sort_by(f64::total_cmp);
    Figure {
        step: rounds[0][step].0,
        median_s: seconds[seconds.len() / 2],
        min_s: seconds[0],
        max_s: seconds[seconds.len() - 1],
    }
}
