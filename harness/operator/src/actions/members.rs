//! Takes the steps that change the members, and keeps the record of them.

use std::sync::Arc;

use ordeal_system::{Change, ChangeStep};

use crate::Operator;
use crate::job::{Event, Job};
use crate::plan::{Plan, Request, Snapshot, Step, Wish};
use crate::record::Pending;

impl Job<'_> {
    pub(crate) async fn change(&self, step: &ChangeStep) -> anyhow::Result<()> {
        let (what, mut all) = (&step.to_string(), 0);
        let progress = |lag: u64| {
            all = all.max(lag);
            self.user.tell(Event::Progress {
                what,
                done: all - lag,
                all,
            });
        };
        let operator = match step {
            ChangeStep::Request {
                change: Change::Add | Change::AddLearner,
                target,
                ..
            } => self.adding(target)?,
            _ => self.readdressed()?,
        };
        let operator = operator.as_ref().unwrap_or(self.operator);
        let members = operator.members()?;
        let taken = match step {
            ChangeStep::CatchUp(node) if operator.proves_storage() => {
                let within = self
                    .within
                    .unwrap_or(operator.system.definition.ready.within.0);
                Box::pin(operator.catch_up(node, within, progress)).await
            }
            _ => members.take(step, self.within, progress).await,
        };
        self.user.tell(Event::ProgressEnded);
        taken.map_err(anyhow::Error::msg)
    }

    /// Starts a node that was added.
    pub(crate) async fn launch(&self, node: &str) -> anyhow::Result<()> {
        let operator = self.adding(node)?;
        let members = operator.as_ref().unwrap_or(self.operator).members()?;
        members
            .start_added(Change::Add, node)
            .await
            .map_err(anyhow::Error::msg)
    }

    /// The cluster with the parameters of a node that starts when it is added, if it has its own.
    fn adding(&self, node: &str) -> anyhow::Result<Option<Operator<'_>>> {
        let site = self.operator.site;
        let own = site.identity(node).entry.parameters;
        if own.is_empty() || !site.system.starts_when_added() {
            return Ok(None);
        }
        Operator::new(site, site.recipe.compile(site.nodes(), &own)?).map(Some)
    }

    /// The cluster as it is now, if this command has deployed a node anew that had moved. Its former address means nothing then.
    fn readdressed(&self) -> anyhow::Result<Option<Operator<'_>>> {
        let site = self.operator.site;
        let mut nodes = self.operator.system.nodes.iter();
        if !nodes.any(|it| it.moved_from.is_some() && !site.identity(&it.name).has_moved()) {
            return Ok(None);
        }
        let system = match self.target.group {
            Some(group) => site.group(group)?,
            None => site.recipe.compile(site.nodes(), &[].into())?,
        };
        Operator::new(site, system).map(Some)
    }

    pub(crate) async fn transfer(&self, group: Option<u64>, node: &str) -> anyhow::Result<()> {
        let site = self.operator.site;
        let current = self.readdressed()?;
        let system = group.map_or_else(
            || {
                Ok(Arc::clone(
                    &current.as_ref().unwrap_or(self.operator).system,
                ))
            },
            |it| site.group(it),
        );
        let (operator, step) = (
            Operator::new(site, system?)?,
            ChangeStep::request(Change::Transfer, node),
        );
        operator
            .members()?
            .take(&step, None, |_| ())
            .await
            .map_err(anyhow::Error::msg)
    }

    pub(crate) async fn readdress(&self, node: &str) -> anyhow::Result<()> {
        let (operator, site) = (self.operator, self.operator.site);
        let told = operator
            .members()?
            .readdress(operator.node(operator.host(node)))
            .await;
        told.map_err(anyhow::Error::msg)?;
        let addresses = site.identity(node).addresses;
        site.edit(node, |entry| entry.addresses = addresses);
        site.save().await
    }

    /// Records the members, and who is about to join or leave, so that anyone can continue the command. This
    /// also gives the cluster of an earlier release its record.
    pub(crate) async fn record_start(
        &self,
        wish: &Wish,
        plan: &Plan,
        seen: &Snapshot,
    ) -> anyhow::Result<()> {
        // The first may run beside another command, which then keeps the record. The others replace it.
        if matches!(
            wish,
            Wish::Control(..) | Wish::Deploy { join: false, .. } | Wish::Restore { .. }
        ) {
            return Ok(());
        }
        let site = self.operator.site;
        if seen.is_confirmed() && self.target.group.is_none() {
            for node in site.recorded() {
                let is_member = seen.is_member(&node) || seen.host(&node).is_auxiliary;
                site.edit(&node, |entry| entry.is_member = is_member);
            }
        }
        for (node, pending) in plan.pending(wish) {
            site.edit(node, |entry| {
                entry.pending = Some(pending);
                entry.is_member |= pending == Pending::Joining;
            });
        }
        match site.save().await {
            // These may be the way out of full disks.
            Err(error)
                if matches!(
                    wish,
                    Wish::Wipe(_) | Wish::Restart(..) | Wish::Backup { .. }
                ) =>
            {
                tracing::warn!("{error:#}");
                Ok(())
            }
            saved => saved,
        }
    }

    pub(crate) async fn record_end(&self, wish: &Wish, plan: &Plan) -> anyhow::Result<()> {
        let mut nodes: Vec<&String> = match wish {
            Wish::Change(Request { target, other, .. }) => other.iter().chain([target]).collect(),
            Wish::Voters { nodes, .. } => nodes.iter().collect(),
            _ => return Ok(()),
        };
        nodes.extend(plan.pending(wish).into_keys());
        let site = self.operator.site;
        for node in nodes {
            let is_member =
                self.target.group.is_some() || plan.after().is_some_and(|it| it.contains(node));
            site.edit(node, |entry| {
                (entry.pending, entry.is_member) = (None, is_member);
            });
        }
        site.save().await
    }

    /// Says what is left of the nodes that a plan has removed.
    pub async fn note_remains(&self, plan: &Plan) {
        let leavers = plan
            .steps
            .iter()
            .map(|it| &it.step)
            .filter_map(Step::leaver);
        let removed = leavers.filter(|node| plan.after().is_some_and(|it| !it.contains(node)));
        for host in removed.filter_map(|node| self.operator.cluster.host(node)) {
            let hint = match self.operator.presence(host).await {
                (presence, _) if presence.is_up() => {
                    "is still running; to stop it and delete its data"
                }
                (presence, true) if presence.is_deployed() => "still has its data; to delete it",
                _ => continue,
            };
            let name = &host.name;
            self.log(
                "note",
                &format!("{name} {hint}, run `ordeal cluster wipe {name}`"),
            );
        }
    }
}
