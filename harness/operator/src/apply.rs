//! Carries out a wish: observes, plans, and takes each step only if it is still safe.

use std::time::{Duration, Instant};

use anyhow::Context as _;
use ordeal_control::lock::{ClusterLock, Use};
use ordeal_control::stderr::Reminder;
use ordeal_store::exit::Unfinished;
use ordeal_system::{Change, ChangeStep, Configuration};

use super::Operator;
use super::daemons::Verb;
use super::job::{Effects, Event, Job};
use super::plan::{Course, Plan, Refusal, Renewal, Snapshot, Step, Wish, plan};
use super::progress::Progress;
use crate::actions::raft_node::recover::DISK_TIMEOUT;
use crate::actions::watch::Watch;
use crate::record::history;

/// How long the cluster may take to settle between two steps.
const SETTLE_TIMEOUT: Duration = Duration::from_secs(15);

/// The snapshot of the plan also serves for the first step, unless it is older than this.
const FRESH: Duration = Duration::from_millis(200);

#[derive(Debug)]
pub struct Outcome {
    pub plan: Plan,
    /// None in a dry run.
    pub effects: Option<Effects>,
}

/// The lock that keeps other commands from acting between a check and its step.
type Turn = Option<(Use, ClusterLock)>;

fn lock_for(step: &Step) -> Option<Use> {
    Some(match step {
        Step::Change(ChangeStep::CatchUp(_)) => return None,
        Step::Control(Verb::Start | Verb::Resume, _) => Use::Start,
        Step::Wipe(_)
        | Step::SetAside(_)
        | Step::Found(_)
        | Step::FoundAgain(_)
        | Step::Install(_)
        | Step::Launch(_)
        | Step::Relocate(_)
        | Step::ReplaceSecret(_)
        | Step::Backup { .. }
        | Step::Restore { .. }
        | Step::Recover { .. } => Use::SoleStep,
        _ => Use::Step,
    })
}

impl Job<'_> {
    /// Every command that changes a cluster goes through here.
    pub async fn grant(&self, wish: &Wish) -> anyhow::Result<Outcome> {
        let purpose = match wish {
            _ if self.dry_run => None,
            Wish::Control(Verb::Start | Verb::Resume, _) => Some(Use::Start),
            Wish::Wipe(_)
            | Wish::ReplaceSecret
            | Wish::Deploy { .. }
            | Wish::Backup { .. }
            | Wish::Restore { .. }
            | Wish::Recover(_) => Some(Use::SoleStep),
            _ => Some(Use::Step),
        };
        let mut turn = None;
        self.switch(&mut turn, purpose).await?;
        let mut seen = self.look(wish).await?;
        // A forced change need not wait, so that it can replace one that is stuck.
        let is_changing = seen
            .members
            .as_ref()
            .is_some_and(|members| members.changing);
        if wish.changes_members() && is_changing && seen.has_quorum() && !self.force {
            self.await_pending_change().await?;
            seen = self.look(wish).await?;
        }
        let seen_at = Instant::now();
        let mut plan = plan(&seen, wish).map_err(Refusal::into_error)?;
        let mut objections = Vec::new();
        for planned in &plan.steps {
            let checked = Box::pin(self.check_needs(&planned.step, &seen, &mut objections)).await;
            checked.context("nothing was changed")?;
        }
        plan.object(objections);
        self.announce(wish, &plan)?;
        if self.dry_run {
            return Ok(Outcome {
                plan,
                effects: None,
            });
        }
        self.authorize(&plan.objections()).await?;

        let (mut change, mut effects) = (history::Change::begin(), Effects::default());
        let (start, control) = (Instant::now(), &self.operator.control);
        self.record_start(wish, &plan, &seen).await?;
        change.append(control).await;
        let seen = Some(seen).filter(|_| seen_at.elapsed() < FRESH);
        let mut followed = Box::pin(self.follow(wish, &plan, turn, seen, &mut effects)).await;
        if followed.is_ok() {
            followed = self.record_end(wish, &plan).await;
        }
        change.steps.clone_from(&effects.steps);
        change.outcome = Some(match &followed {
            Ok(()) => "done".into(),
            Err(error) => format!("{error:#}").lines().take(1).collect(),
        });
        change.append(control).await;
        effects.elapsed = start.elapsed();
        followed.map(|()| Outcome {
            plan,
            effects: Some(effects),
        })
    }

    fn announce(&self, wish: &Wish, plan: &Plan) -> anyhow::Result<()> {
        if let (Wish::Change(request), Some(before)) = (wish, &plan.before) {
            self.steps.rest(request.left(before))?;
        }
        if let (true, Some(before), Some(after)) =
            (wish.changes_members(), &plan.before, plan.after())
            && before.to_string() != after.to_string()
        {
            self.log("before", &before.summary());
            self.log("after", &after.summary());
        }
        for warning in &plan.warnings {
            self.user.tell(Event::Note(&format!("warning: {warning}")));
        }
        Ok(())
    }

    async fn look(&self, wish: &Wish) -> anyhow::Result<Snapshot> {
        let _reminder = Reminder::of("look at the cluster");
        let mut seen = Box::pin(Operator::settled(async || match wish {
            // A start needs no quorum, and may be what brings one back.
            Wish::Control(Verb::Start | Verb::Resume, _) => self.operator.snapshot().await,
            _ => self.operator.proven_snapshot().await,
        }))
        .await;
        if matches!(wish, Wish::Recover(_) | Wish::Restore { .. }) {
            // The new cluster gets the program of one of these.
            let donors = seen.nodes(|node, host| {
                seen.may_be_member(node) && host.presence.is_deployed() && !host.is_known_foreign()
            });
            self.require_current_programs(&donors).await?;
            self.operator.read_disks(&mut seen, DISK_TIMEOUT).await;
        }
        if let Wish::Restart(Renewal::Parameters(changes), _) = wish {
            self.predict_candidates(changes, &mut seen);
        }
        Ok(seen)
    }

    /// Takes the lock for a purpose. Returns true if it was held already.
    async fn switch(&self, turn: &mut Turn, purpose: Option<Use>) -> anyhow::Result<bool> {
        if turn.as_ref().map(|(held, _)| *held) == purpose {
            return Ok(true);
        }
        *turn = None;
        if let Some(purpose) = purpose {
            *turn = Some((
                purpose,
                self.steps.turn(&self.operator.control, purpose).await?,
            ));
        }
        Ok(false)
    }

    async fn follow(
        &self,
        wish: &Wish,
        plan: &Plan,
        mut turn: Turn,
        mut seen: Option<Snapshot>,
        effects: &mut Effects,
    ) -> anyhow::Result<()> {
        let (mut course, mut members) = (plan.course(), plan.before.clone().unwrap_or_default());
        while let Some(planned) = course.remaining().first() {
            let progress = Progress {
                wish,
                course: &course,
                members: &members,
                target: self.target,
                force: self.force,
            };
            if !effects.steps.is_empty() {
                self.steps.rest(progress.at_rest())?;
            }
            let _reminder = Reminder::of(planned);
            let purpose = lock_for(planned);
            let was_held = self.switch(&mut turn, purpose).await?;
            let (step, now) = self
                .next(wish, &course, seen.take().filter(|_| was_held))
                .await?;
            if purpose.is_some() {
                let (name, left) = progress.within(&step);
                self.steps.begin(name, left);
            }
            let start = Instant::now();
            // Others get a turn between two restarts, and while a backup is fetched.
            let lock = turn.take_if(|_| matches!(step, Step::Restart(..) | Step::Backup { .. }));
            let may_end_commits = matches!(
                step,
                Step::Restart(..)
                    | Step::Control(Verb::Stop | Verb::Kill | Verb::Pause, _)
                    | Step::Change(ChangeStep::Request {
                        change: Change::Add
                            | Change::Promote
                            | Change::Demote
                            | Change::Remove
                            | Change::Replace,
                        ..
                    })
            );
            let is_first_restart = !course
                .taken()
                .iter()
                .any(|it| matches!(it, Step::Restart(..)));
            let watch = Watch {
                // A restart ends with all nodes up, even if the user has accepted an outage.
                commits: may_end_commits
                    && (matches!(step, Step::Restart(..)) || !plan.risks_quorum())
                    && self.commits(&now),
                period: if is_first_restart {
                    self.watch
                } else {
                    Duration::ZERO
                },
            };
            let taken =
                Box::pin(self.take(&step, &now, watch, lock.map(|(_, lock)| lock), effects)).await;
            if let Err(error) = taken {
                return Err(self.explain(error, progress, plan.before.as_ref()).await);
            }
            Box::pin(self.update_units(&step)).await;
            if wish.changes_members() {
                let seconds = start.elapsed().as_secs_f64();
                self.log("step", &format!("{step} ({seconds:.1} s)"));
            }
            if let Step::Change(step) = &step {
                // Only for messages. The next step is checked against a new snapshot.
                let _ = members.apply(step);
            }
            effects.steps.push(step.to_string());
            course.advance(&step);
        }
        Ok(())
    }

    /// Waits a while for a state in which the next step is safe.
    async fn next(
        &self,
        wish: &Wish,
        course: &Course,
        mut seen: Option<Snapshot>,
    ) -> anyhow::Result<(Step, Snapshot)> {
        let start = Instant::now();
        loop {
            let now = match seen.take() {
                Some(seen) => seen,
                None => self.look(wish).await?,
            };
            match course.next(&now) {
                Ok(step) => return Ok((step, now)),
                Err(why) if start.elapsed() > SETTLE_TIMEOUT => {
                    return Err(self.steps.stopped(&why));
                }
                Err(_) => tokio::time::sleep(Duration::from_millis(250)).await,
            }
        }
    }

    /// Adds to the error of a step how far the command has come.
    async fn explain(
        &self,
        error: anyhow::Error,
        progress: Progress<'_>,
        before: Option<&Configuration>,
    ) -> anyhow::Error {
        if error.is::<Unfinished>() || !progress.wish.changes_members() {
            return progress.with_skipped(error);
        }
        let now = self.operator.observe().await.configuration;
        let members = now.as_ref().unwrap_or(progress.members);
        let mut joiners = progress.course.remaining().iter().filter_map(Step::joiner);
        let is_unchanged = before.map(ToString::to_string) == Some(members.to_string());
        if is_unchanged && !joiners.any(|node| members.contains(node)) {
            return error;
        }
        Unfinished(format!(
            "{error:#}; {}",
            Progress {
                members,
                ..progress
            }
            .at_rest()
        ))
        .into()
    }

    /// Fails if a step lacks a file, a tool or a folder. Changes nothing, and adds the objections of the tools.
    async fn check_needs(
        &self,
        step: &Step,
        seen: &Snapshot,
        objections: &mut Vec<String>,
    ) -> anyhow::Result<()> {
        match step {
            Step::Restart(renewal, node) => self.check_renewal(renewal, node, seen).await,
            Step::Wipe(nodes) | Step::SetAside(nodes) => self.check_data(nodes, seen).await,
            Step::Provide(renewal, nodes) => {
                for node in nodes {
                    self.check_renewal(renewal, node, seen).await?;
                }
                Ok(())
            }
            Step::ReplaceSecret(_) => self.secret_file().map(drop),
            Step::Found(nodes) => self.check_founders(nodes).await,
            Step::Install(nodes) => self.check_joiners(nodes, seen).await,
            Step::Relocate(_) => self.check_issuer(),
            Step::Backup { file, node } => self.check_backup(file, node).await,
            Step::Restore { node, .. } => {
                objections.extend(self.check_restore(node, seen).await?);
                self.check_data(&step.sets_aside(), seen).await
            }
            Step::Recover { others, .. } => self.check_data(others, seen).await,
            _ => Ok(()),
        }
    }

    async fn take(
        &self,
        step: &Step,
        now: &Snapshot,
        watch: Watch,
        lock: Option<ClusterLock>,
        effects: &mut Effects,
    ) -> anyhow::Result<()> {
        match step {
            Step::Control(verb, nodes) => {
                effects
                    .daemons
                    .extend(self.control_watched(*verb, nodes, now, watch).await?);
            }
            Step::Restart(renewal, node) => {
                effects
                    .daemons
                    .push(self.renew(renewal, node, now, watch).await?);
            }
            Step::Wipe(nodes) => self.wipe(nodes, now, effects).await?,
            Step::SetAside(nodes) => self.shelve(nodes, effects).await?,
            Step::Found(nodes) => self.found(nodes, now, effects).await?,
            Step::FoundAgain(nodes) => self.found_again(nodes).await?,
            Step::Provide(renewal, nodes) => self.provide(renewal, nodes, now).await?,
            Step::ReplaceSecret(nodes) => self.replace_secret(nodes, effects).await?,
            Step::Install(nodes) => self.install(nodes, now, effects).await?,
            Step::Launch(node) => self.launch(node).await?,
            Step::Change(step) => self.change_watched(step, now, watch).await?,
            Step::AlignGroups(node) => self.align_groups(node).await?,
            Step::HandOver(node) => self.transfer(None, node).await?,
            Step::Lead { group, node } => self.transfer(Some(*group as u64), node).await?,
            Step::Relocate(node) => self.relocate(node).await?,
            Step::Readdress(node) => self.readdress(node).await?,
            Step::Backup { file, node } => self.back_up(file, node, lock, effects).await?,
            Step::Restore { node, others, .. } => self.restore(node, others, now, effects).await?,
            Step::Recover { node, others } => self.recover(node, others, now, effects).await?,
        }
        Ok(())
    }
}
