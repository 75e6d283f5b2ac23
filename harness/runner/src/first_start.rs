//! The first start of the daemons, which a fault with `from: start` can interrupt.
//!
//! A system that does not come up may only be configured wrongly. So it is blamed for not recovering from
//! such a fault only if it does come up afterwards, with empty data folders.

use std::time::Instant;

use anyhow::{Context, Result};
use tokio::time::timeout;

use super::Deployed;
use super::checks::crashes::{self, LOG_LINES_SHOWN};
use super::checks::recovery::{Ailment, Observed, Problem};
use super::faults::turns::Turns;
use super::observations::Observations;

/// How often a daemon that exits after a fault is started, as a supervisor would.
const STARTS_MAX: u32 = 3;

/// A system whose undisturbed start takes more than this share of `ready.within` may only be slow.
const SLOW_SHARE: f64 = 1.0 / 3.0;

const NOT_REPEATABLE: &str = "the commands of its setup may not work a second time";

/// Starts the installed system. Returns false if it has not recovered from a fault; `seen` then says why.
pub(super) async fn boot(
    deployed: &Deployed,
    turns: &mut Turns,
    seen: &mut Observations,
) -> Result<bool> {
    let Deployed {
        deployment, probes, ..
    } = deployed;
    turns
        .begin()
        .await
        .context("cannot watch the first start")?;
    let mut starts = 0;
    let failure = loop {
        let struck = turns.struck();
        let booted = tokio::select! {
            booted = deployment.boot(probes) => booted,
            () = turns.strike(struck) => Ok(()),
        };
        let is_interrupted = turns.struck() > struck;
        match booted {
            Ok(()) if !is_interrupted => return Ok(true),
            Err(error) if turns.struck() == 0 => return Err(error),
            _ => turns.calm().await,
        }
        let has_exited = collect_exits(deployed, seen).await?;
        starts += u32::from(!is_interrupted);
        match booted {
            Err(error) if !is_interrupted && (!has_exited || starts == STARTS_MAX) => break error,
            _ => {}
        }
    };
    let system = deployment.system();
    let mut problems = Vec::new();
    for node in system.nodes.iter().filter(|node| !node.joins) {
        if let Err(why) = probes.ask_ready(node).await {
            let (what, ailment) = match seen
                .crashes
                .exits
                .iter()
                .filter(|it| it.node == node.name)
                .count()
            {
                exits if exits >= STARTS_MAX as usize => ("keeps exiting", Ailment::Exits),
                _ => ("does not become ready", Ailment::Unready),
            };
            problems.push(Problem {
                ailment,
                node: Some(node.name.clone()),
                description: format!(
                    "{} {what} after a fault in its first start: {why}",
                    node.name
                ),
                log: deployment.log_tail(node, LOG_LINES_SHOWN).await?.join("\n"),
                ..Problem::default()
            });
        }
    }
    if problems.is_empty() && system.definition.has_leader() && probes.wait_leader().await.is_err()
    {
        problems.push(Problem {
            description: format!(
                "no leader is elected after a fault in the first start: {failure:#}"
            ),
            ..Problem::default()
        });
    }
    let doubt = if problems.is_empty() {
        problems.push(Problem {
            description: format!("the setup failed after a fault in the first start: {failure:#}"),
            ..Problem::default()
        });
        Some(NOT_REPEATABLE)
    } else {
        let is_in_init = failure.is::<ordeal_system::InitFailed>();
        doubt(deployed, is_in_init, seen).await?
    };
    for problem in &mut problems {
        problem.doubt = doubt.map(Into::into);
    }
    seen.recovery = Some(Observed {
        members: system.nodes.iter().map(|it| it.name.clone()).collect(),
        problems,
        ..Observed::default()
    });
    Ok(false)
}

/// Starts the system on empty folders, and returns the reason why the fault may not be to blame. If `init` has
/// failed, it is only cleared if it works twice, or if the system comes up without it.
async fn doubt(
    deployed: &Deployed,
    is_in_init: bool,
    seen: &mut Observations,
) -> Result<Option<&'static str>> {
    let (deployment, probes) = (&deployed.deployment, &deployed.probes);
    let quick = deployment
        .system()
        .definition
        .ready
        .within
        .0
        .mul_f64(SLOW_SHARE);
    deployment.start_over().await?;
    collect_exits(deployed, seen).await?;
    let began = Instant::now();
    deployment.boot(probes).await?;
    if began.elapsed() > quick {
        return Ok(Some(
            "it is slow to start without a fault, too; increase `ready.within`",
        ));
    }
    if !is_in_init || matches!(timeout(quick, deployment.boot(probes)).await, Ok(Ok(()))) {
        return Ok(None);
    }
    deployment.start_over().await?;
    let started = timeout(quick, deployment.start_without_init(probes)).await;
    Ok((!matches!(started, Ok(Ok(())))).then_some(NOT_REPEATABLE))
}

/// Moves the exits so far from the nodes to the evidence. Returns true if there were any.
async fn collect_exits(deployed: &Deployed, seen: &mut Observations) -> Result<bool> {
    let exits = crashes::further_exits(&deployed.deployment, &[], 0).await;
    deployed.deployment.forget_exits().await?;
    seen.crashes.exits.extend_from_slice(&exits);
    Ok(!exits.is_empty())
}
