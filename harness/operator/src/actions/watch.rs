//! Watches the cluster after a step. The planner knows only what it can observe, so a step that it has allowed
//! can still stop all writes.

use std::time::{Duration, Instant};

use anyhow::{Context as _, bail, ensure};
use futures::future::select_ok;
use ordeal_control::cluster::Host;
use ordeal_control::daemon::Daemon;
use ordeal_system::ChangeStep;

use crate::daemons::{Verb, log_bytes, log_since};
use crate::job::{DaemonReport, Event, Job};
use crate::plan::{Commit, Snapshot};

const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// What must hold after a step.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Watch {
    /// True if the cluster must commit.
    pub(crate) commits: bool,
    /// How long a restarted daemon must keep running.
    pub(crate) period: Duration,
}

impl Job<'_> {
    /// True if the cluster commits now. False in a test run, whose faults may stop it at any time.
    pub(crate) fn commits(&self, now: &Snapshot) -> bool {
        !self.operator.site.is_test
            && now.is_confirmed()
            && !matches!(now.commit, Commit::Failed(_))
    }

    /// Waits until the cluster commits through one of these nodes. If the system file has no request for that, a
    /// leader and a ready majority count.
    async fn await_commit(&self, nodes: &[String], limit: Duration) -> anyhow::Result<()> {
        ensure!(!nodes.is_empty(), "no voter is left");
        let operator = self.operator;
        let start = Instant::now();
        loop {
            let asking = operator.hosts(nodes).into_iter().map(|host| {
                Box::pin(async move {
                    let node = operator.node(host);
                    let committed = operator.commit_through(node).await.transpose()?;
                    // The request reaches only one of several groups.
                    operator.probes.ask_ready(node).await.map(|()| committed)
                })
            });
            let why = match select_ok(asking).await.map(|(committed, _)| committed) {
                Ok(Some(())) => return Ok(()),
                Ok(None) if Box::pin(operator.snapshot()).await.is_confirmed() => return Ok(()),
                Ok(None) => "no leader has a majority".into(),
                Err(why) => why,
            };
            ensure!(
                start.elapsed() < limit,
                "nothing was committed through {} for {} s: {why}",
                nodes.join(", "),
                limit.as_secs()
            );
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    fn commit_timeout(&self) -> Duration {
        self.operator.system.definition.ready.within.0
    }

    /// Acts on daemons, and brings them back if the cluster does not commit without them.
    pub(crate) async fn control_watched(
        &self,
        verb: Verb,
        nodes: &[String],
        now: &Snapshot,
        watch: Watch,
    ) -> anyhow::Result<Vec<DaemonReport>> {
        let reports = self.control(verb, nodes).await?;
        let voters = now.nodes(|node, _| now.votes(node));
        let (down, left): (Vec<_>, Vec<_>) = voters.into_iter().partition(|it| nodes.contains(it));
        if !watch.commits || down.is_empty() {
            return Ok(reports);
        }
        let Err(why) = self.await_commit(&left, self.commit_timeout()).await else {
            return Ok(reports);
        };
        let why = format!(
            "the cluster does not work without {}: {why}",
            down.join(", ")
        );
        let undo = if verb == Verb::Pause {
            Verb::Resume
        } else {
            Verb::Start
        };
        let undone = self.control(undo, &down).await;
        undone.with_context(|| format!("{why}; the {} cannot be undone", verb.name()))?;
        bail!("{why}; the {} was undone", verb.name())
    }

    /// Changes the members, and fails unless they commit. Undoing the change would need a commit too.
    pub(crate) async fn change_watched(
        &self,
        step: &ChangeStep,
        now: &Snapshot,
        watch: Watch,
    ) -> anyhow::Result<()> {
        self.change(step).await?;
        self.await_proof(step).await?;
        let Some(mut members) = now.members.clone().filter(|_| watch.commits) else {
            return Ok(());
        };
        members.apply(step).map_err(anyhow::Error::msg)?;
        let voters = now.nodes(|node, _| members.voters.contains(node));
        let committed = self.await_commit(&voters, self.commit_timeout()).await;
        committed.with_context(|| format!("the cluster does not work after the step `{step}` (`ordeal cluster health` names a way out)"))
    }

    /// Our node reports a change as soon as it is in its log. Without `members.view.committed`, only a later commit
    /// shows that the change holds.
    async fn await_proof(&self, step: &ChangeStep) -> anyhow::Result<()> {
        let members = self.operator.system.definition.members.as_ref();
        let members = members.filter(|members| members.view.committed.is_none());
        let Some(members) = members.filter(|_| self.operator.is_raft_node) else {
            return Ok(());
        };
        let (within, start) = (members.within.0, Instant::now());
        loop {
            let now = self.operator.proven_snapshot().await;
            if now.commit == Commit::Proven && now.is_confirmed() {
                return Ok(());
            }
            ensure!(
                start.elapsed() < within,
                "{step}: timed out after {within:?}: the change has begun, and the next leader may commit or undo it"
            );
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    /// Restarts a node, and fails unless it works.
    pub(crate) async fn restart_watched(
        &self,
        host: &Host,
        daemon: &Daemon,
        watch: Watch,
    ) -> anyhow::Result<()> {
        self.operator.restart(host, daemon).await?;
        let commits = async || {
            if watch.commits {
                self.await_commit(std::slice::from_ref(&host.name), self.commit_timeout())
                    .await?;
            }
            anyhow::Ok(())
        };
        commits().await?;
        if !watch.period.is_zero() {
            self.keeps_running(host, daemon, watch.period).await?;
            commits().await?;
        }
        let restarts = self.operator.facts(host).await.restarts;
        ensure!(
            restarts.context("its host does not answer")? == 0,
            "it has crashed since its start; run `ordeal cluster logs {}`",
            host.name
        );
        Ok(())
    }

    async fn keeps_running(
        &self,
        host: &Host,
        daemon: &Daemon,
        period: Duration,
    ) -> anyhow::Result<()> {
        let session = self.operator.session(host)?;
        let shown = humantime::format_duration(period);
        self.user.tell(Event::Note(&format!(
            "watching {} for {shown} (--watch)",
            host.name
        )));
        let offset = log_bytes(session, daemon).await;
        let start = Instant::now();
        let ends = daemon
            .parts()
            .into_iter()
            .map(|(_, part)| Box::pin(part.ends_within(session, period)));
        let has_ended = tokio::select! {
            (has_ended, ..) = futures::future::select_all(ends) => has_ended?,
            // The command that continues after Ctrl-C watches its own first node.
            () = self.steps.interruption() => false,
        };
        if has_ended {
            let seconds = start.elapsed().as_secs();
            bail!(
                "it exited {seconds} s after it was ready; {}",
                log_since(session, daemon, offset).await
            );
        }
        Ok(())
    }
}
