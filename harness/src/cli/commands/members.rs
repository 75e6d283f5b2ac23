//! `ordeal members`: shows and changes the members of a cluster without losing its quorum.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::Context as _;
use clap::{Args, Subcommand};
use ordeal_control::lock::Use;
use ordeal_operator::Operator;
use ordeal_operator::apply::Outcome;
use ordeal_operator::gate;
use ordeal_operator::job::Job;
use ordeal_operator::plan::{Request, Step, Wish};
use ordeal_system::{Change, Configuration, Join};
use serde_json::{Value, json};

use crate::cli::operate::{SystemOptions, Terminal, show_plan};
use crate::cli::table::table;
use crate::cli::{Context, Exit, UsageError};

/// Show and change the members of a cluster
#[derive(Debug, Args)]
#[command(after_help = "Examples:\n  \
    ordeal members list\n  \
    ordeal members set n1 n4 n5            deploys, adds and removes nodes as needed\n  \
    ordeal members set n1 n4 n5 --dry-run  shows the steps\n  \
    ordeal members add n4                  joins as a learner, then votes\n  \
    ordeal members add n4 --vote-at-once   votes before it has the log\n  \
    ordeal members remove n2\n  \
    ordeal members replace n2 n6 --retire  also stops n2 and deletes its data\n  \
    ordeal members transfer n3\n\n\
    Works with every system whose YAML file describes its members. Each change shows the members\n\
    before and after it, and how many more failures they survive. A change that would lose the\n\
    quorum, or delete data down to fewer copies, is refused; use --force to override.")]
pub(super) struct Members {
    #[command(subcommand)]
    action: Action,
    #[command(flatten)]
    system: SystemOptions,
    /// The Raft group, in systems that have several. By default, the first is shown and all are
    /// changed
    #[arg(long, global = true)]
    group: Option<u64>,
    /// Show the change without making it
    #[arg(long, global = true)]
    dry_run: bool,
    /// Make an unsafe change, after asking for the name of the cluster
    #[arg(long, global = true)]
    force: bool,
    /// How long a learner may take to catch up
    #[arg(long, global = true, value_name = "TIME", default_value = "5m", value_parser = humantime::parse_duration)]
    within: Duration,
}

#[derive(Debug, Subcommand)]
enum Action {
    /// Show the members, the leader and the replication lag
    List,
    /// Make exactly these nodes the voters. After an interruption, the same command continues
    Set {
        /// Names or numbers of the nodes
        #[arg(required = true)]
        nodes: Vec<String>,
        /// Then stop the voters that were removed, and delete their data
        #[arg(long)]
        retire: bool,
    },
    /// Add a voter: it joins as a learner and votes once it has caught up
    Add {
        /// Name or number of the node
        node: String,
        /// Let it vote before it has the log. Until then it counts against the quorum
        #[arg(long)]
        vote_at_once: bool,
    },
    /// Add a node that receives the log and does not vote
    #[command(after_help = "Examples:\n  ordeal members add-learner n4")]
    AddLearner {
        /// Name or number of the node
        node: String,
    },
    /// Make a learner a voter once it has caught up
    #[command(after_help = "Examples:\n  ordeal members promote n4")]
    Promote {
        /// Name or number of the node
        node: String,
    },
    /// Make a voter a learner
    #[command(after_help = "Examples:\n  ordeal members demote n2")]
    Demote {
        /// Name or number of the node
        node: String,
    },
    /// Remove a member. A leader transfers leadership first
    Remove {
        /// Name or number of the node
        node: String,
        /// Then stop it and delete its data
        #[arg(long)]
        retire: bool,
    },
    /// Let a voter that lost its data vote again
    #[command(after_help = "Examples:\n  ordeal members readmit n2\n\n\
        Its old disk must not return: with the old data, the node would refuse to vote again.")]
    Readmit {
        /// Name or number of the node
        node: String,
    },
    /// Replace a voter with another node
    Replace {
        /// The voter to remove
        old: String,
        /// The node to add
        new: String,
        /// Then stop the old node and delete its data
        #[arg(long)]
        retire: bool,
    },
    /// Make another voter the leader
    Transfer {
        /// Name or number of the node
        node: String,
    },
    /// Spread the leaders of all groups evenly over the voters
    #[command(after_help = "Examples:\n  ordeal members rebalance")]
    Rebalance,
}

impl Members {
    pub(super) fn run(self, context: &Context) -> anyhow::Result<Exit> {
        if self.retires() && self.group.is_some() {
            let why = "--retire cannot be used with --group: it deletes the data of all groups";
            return Err(UsageError(why.into()).into());
        }
        let mut target = self.system.open(context)?;
        target.group = self.group;
        let is_read_only = self.dry_run || matches!(self.action, Action::List);
        target.operate(
            (!is_read_only).then_some(Use::Operate),
            async |operator, steps| {
                let job = Job {
                    target: &target,
                    operator,
                    steps,
                    user: &Terminal::new(context),
                    force: self.force,
                    dry_run: self.dry_run,
                    watch: Duration::ZERO,
                    within: Some(self.within),
                    backup: None,
                };
                let command = Command {
                    options: &self,
                    context,
                    operator,
                    job,
                };
                Box::pin(command.execute()).await
            },
        )
    }

    fn retires(&self) -> bool {
        matches!(
            self.action,
            Action::Set { retire: true, .. }
                | Action::Remove { retire: true, .. }
                | Action::Replace { retire: true, .. }
        )
    }
}

/// A command with everything that it needs.
struct Command<'a> {
    options: &'a Members,
    context: &'a Context,
    operator: &'a Operator<'a>,
    job: Job<'a>,
}

impl Command<'_> {
    async fn execute(&self) -> anyhow::Result<Exit> {
        let definition = self.operator.system.definition.members.as_ref();
        let usual_join = match definition {
            Some(members) => members.usual_join(),
            None => Join::SyncFirst,
        };
        let (change, target, other, join) = match &self.options.action {
            Action::List => return self.list().await.map(|()| Exit::Valid),
            Action::Set { nodes, retire } => {
                let (nodes, retire) = (self.voters(nodes)?, *retire);
                return self.change(&Wish::Voters { nodes, retire }).await;
            }
            Action::Rebalance => return self.rebalance().await,
            Action::Add {
                node,
                vote_at_once: true,
            } => (Change::Add, node, None, Join::VoteAtOnce),
            Action::Add { node, .. } => (Change::Add, node, None, usual_join),
            Action::Replace { old, new, .. } => (Change::Replace, new, Some(&**old), usual_join),
            Action::AddLearner { node } => (Change::AddLearner, node, None, Join::SyncFirst),
            Action::Promote { node } => (Change::Promote, node, None, Join::SyncFirst),
            Action::Demote { node } => (Change::Demote, node, None, Join::SyncFirst),
            Action::Readmit { node } => (Change::Readmit, node, None, Join::SyncFirst),
            Action::Remove { node, .. } => (Change::Remove, node, None, Join::SyncFirst),
            Action::Transfer { node } => (Change::Transfer, node, None, Join::SyncFirst),
        };
        let request = Request {
            change,
            target: self.job.name(target)?,
            other: other.map(|other| self.job.name(other)).transpose()?,
            join,
            retire: self.options.retires(),
            group: self.options.group,
        };
        self.change(&Wish::Change(request)).await
    }

    /// A name that is repeated by mistake would remove the voter that was meant.
    fn voters(&self, nodes: &[String]) -> anyhow::Result<Vec<String>> {
        let mut voters = Vec::new();
        for node in nodes {
            let name = self.job.name(node)?;
            if voters.contains(&name) {
                let why = format!("{name} is named twice; name each voter once");
                return Err(UsageError(why).into());
            }
            voters.push(name);
        }
        Ok(voters)
    }

    fn id(&self, node: &str) -> Option<u64> {
        self.operator.cluster.host(node).map(|host| host.id)
    }

    /// A configuration as JSON, which names nodes by number.
    fn json(&self, configuration: &Configuration) -> Value {
        let ids = |nodes: &BTreeSet<String>| -> BTreeSet<u64> {
            nodes.iter().filter_map(|node| self.id(node)).collect()
        };
        json!({
            "voters": ids(&configuration.voters),
            "learners": ids(&configuration.learners),
            "index": configuration.version,
        })
    }

    async fn list(&self) -> anyhow::Result<()> {
        let seen = self.operator.snapshot().await;
        let (leader, lags) = (seen.leader.clone(), &seen.lags);
        let now = seen
            .members
            .clone()
            .with_context(|| seen.why_no_members())?;
        let mut table = table(["node", "id", "kind", "leads", "lag", "responds", "votes"]);
        let mut rows = Vec::new();
        for (kind, nodes) in [("voter", &now.voters), ("learner", &now.learners)] {
            for node in nodes {
                let (id, lag) = (self.id(node), lags.get(node));
                let leads = leader.as_ref() == Some(node);
                let responds = now.reachable.contains(node);
                let votes = kind == "voter" && !now.wiped.contains(node);
                let yes = |is_true| if is_true { "yes" } else { "no" };
                table.add_row([
                    node.clone(),
                    id.map(|id| id.to_string()).unwrap_or_default(),
                    kind.into(),
                    if leads { "yes" } else { "" }.into(),
                    lag.map(ToString::to_string).unwrap_or_default(),
                    yes(responds).into(),
                    yes(votes).into(),
                ]);
                rows.push(json!({"node": node, "id": id, "kind": kind, "leads": leads,
                                 "lag": lag, "responds": responds, "votes": votes}));
            }
        }
        let leader = leader.and_then(|leader| self.id(&leader));
        let result = json!({"group": self.options.group.unwrap_or(0), "members": rows,
                            "configuration": self.json(&now), "leader": leader,
                            "failures_survived": seen.weakest_group().map(|it| it.failures_survived()),
                            "quorum_reachable": now.has_quorum()});
        let notes = [
            Vec::from_iter(seen.summary()),
            self.operator.advice(&seen).await,
        ]
        .concat();
        let text = format!("{table}\n\n{}", notes.join("\n"));
        self.context.print(&result, text)
    }

    async fn change(&self, wish: &Wish) -> anyhow::Result<Exit> {
        let Outcome { plan, effects } = self.job.grant(wish).await?;
        let steps: Vec<String> = plan.steps.iter().map(|it| it.step.to_string()).collect();
        let [before, after] =
            [plan.before.as_ref(), plan.after()].map(|it| it.map(|it| self.json(it)));
        let mut result = json!({"before": before, "after": after, "steps": steps,
                                "objections": plan.objections()});
        let Some(effects) = effects else {
            return show_plan(self.context, &plan, result, self.options.force);
        };
        if let Some(Step::Wipe(nodes) | Step::SetAside(nodes)) =
            plan.steps.last().map(|it| &it.step)
        {
            for node in nodes {
                let moved = effects.set_aside.iter().filter(|it| it.node == *node);
                let moved: Vec<String> = moved.map(ToString::to_string).collect();
                self.job.log(
                    "retired",
                    &match moved[..] {
                        [] => format!("{node} was stopped and its data deleted"),
                        _ => format!("{node} was stopped; {}", moved.join("; ")),
                    },
                );
            }
        }
        self.job.note_remains(&plan).await;
        let elapsed_s = effects.elapsed.as_secs_f64();
        let text = if steps.is_empty() {
            "nothing to change".into()
        } else {
            format!("done in {elapsed_s:.1} s")
        };
        (result["steps"], result["elapsed_s"]) = (effects.steps.into(), elapsed_s.into());
        self.context.print(&result, text).map(|()| Exit::Valid)
    }

    async fn rebalance(&self) -> anyhow::Result<Exit> {
        let result = self.job.balance().await?;
        let plan = self.job.grant(&result.wish()).await?.plan;
        for objection in plan.objections().iter().filter(|_| !self.options.force) {
            self.job.log("refused", objection);
        }
        let counts = result.led.iter();
        let counts: Vec<String> = counts
            .map(|(node, count)| format!("{node} leads {count}"))
            .collect();
        let verb = if self.options.dry_run {
            "would be transferred"
        } else {
            "transferred"
        };
        let text = format!("{} {verb}: {}", result.moves.len(), counts.join(", "));
        self.context.print(&result, text)?;
        Ok(if gate::allows(&plan.objections(), self.options.force) {
            Exit::Valid
        } else {
            Exit::Invalid
        })
    }
}
