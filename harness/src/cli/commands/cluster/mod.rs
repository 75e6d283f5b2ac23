//! `ordeal cluster`: shows a cluster, and deploys, starts, stops, upgrades and wipes its nodes.

mod access;
mod logs;
mod status;

use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::{Args, Subcommand};
use ordeal_control::cluster::Kind;
use ordeal_control::lock::Use;
use ordeal_control::signals::until_interrupted;
use ordeal_operator::apply::Outcome;
use ordeal_operator::daemons::Verb;
use ordeal_operator::hosts::bring_back::bring_back;
use ordeal_operator::job::{Effects, Founded, Job, quoted};
use ordeal_operator::plan::{Renewal, Wish};
use ordeal_operator::raft_node::Installation;
use ordeal_operator::record::history;
use ordeal_operator::record::typed;
use ordeal_operator::target::ClusterChoice;
use ordeal_operator::{Operator, backup};
use serde_json::json;

use crate::cli::arguments::parameter;
use crate::cli::context::block_on;
use crate::cli::operate::{SystemOptions, Terminal, show_plan};
use crate::cli::table::table;
use crate::cli::{Context, Exit, UsageError};
use status::{health, status};

/// Show a cluster, and deploy, start, stop, upgrade and wipe its nodes
#[derive(Debug, Args)]
#[command(after_help = "Examples:\n  \
    ordeal cluster deploy n1 n2 n3         create a cluster on three hosts\n  \
    ordeal cluster restore friday.tgz      to one host; then the others join\n  \
    ordeal cluster recover n2 --force      continue with one survivor after losing a majority\n\n\
    Ctrl-C lets the current step finish, and names the command that continues.")]
pub(super) struct ClusterCommand {
    #[command(subcommand)]
    action: Action,
    #[command(flatten)]
    system: SystemOptions,
    /// Execute an unsafe command; all but `backup` ask for the cluster's name
    #[arg(long, global = true)]
    force: bool,
    /// Show the steps without taking them
    #[arg(long, global = true)]
    dry_run: bool,
}

#[derive(Debug, Subcommand)]
enum Action {
    /// Show all nodes: role, log, replication lag, disk, clock
    #[command(after_help = "Examples:\n  ordeal cluster status\n  ordeal cluster status --json")]
    Status,
    /// Check the health of the cluster, and report it in the exit code
    #[command(after_help = "Examples:\n  ordeal cluster health || page-someone\n\n\
        Exit codes, as for Nagios: 0 healthy, 1 working with problems, 2 no writes or diverged data, \
        3 the check failed.")]
    Health,
    /// Show the status repeatedly, until Ctrl-C
    #[command(after_help = "Examples:\n  ordeal cluster watch --every 2s")]
    Watch {
        /// Time between two updates
        #[arg(long, default_value = "1s", value_parser = humantime::parse_duration)]
        every: Duration,
    },
    /// Show the last lines of the nodes' logs
    #[command(
        after_help = "Examples:\n  ordeal cluster logs n2 --lines 50\n  ordeal cluster logs --follow"
    )]
    Logs {
        /// The nodes [default: all]
        nodes: Vec<String>,
        /// Number of lines per node
        #[arg(long, default_value_t = 20)]
        lines: u32,
        /// Show new lines until Ctrl-C. With --json, each is one line of JSON
        #[arg(long, short)]
        follow: bool,
    },
    /// Show who changed what and when
    #[command(after_help = "Examples:\n  ordeal cluster history --limit 5")]
    History {
        /// Number of commands
        #[arg(long, default_value_t = 20)]
        limit: u32,
    },
    /// Show the system file and the parameters that the hosts have recorded
    #[command(
        after_help = "Examples:\n  ordeal cluster record\n  ordeal cluster record --file > recorded.yaml"
    )]
    Record {
        /// Print the text of the system file
        #[arg(long)]
        file: bool,
    },
    /// Install and start a system. --force deletes old data, --join sets it aside
    #[command(after_help = "Examples:\n  ordeal cluster deploy n1 n2 n3\n  \
        ordeal cluster deploy --system etcd --set election_ms=1000")]
    Deploy {
        /// The nodes [default: all]
        nodes: Vec<String>,
        /// Join the running cluster with `ordeal members add` instead of creating a new one
        #[arg(long)]
        join: bool,
        /// Set a parameter of the system. Nodes that join get those of the cluster
        #[arg(long, value_name = "NAME=VALUE", value_parser = parameter, conflicts_with = "join")]
        set: Vec<(String, String)>,
        /// Let anybody who can reach the hosts use the cluster. Outside a lab, a system file without `tls` needs this,
        /// except that of raft-node, which otherwise gets TLS and an admin token
        #[arg(long, conflicts_with = "join")]
        insecure: bool,
    },
    /// Write a certificate for an application into a folder
    #[command(
        after_help = "Examples:\n  ordeal cluster credentials shop\n  ordeal cluster credentials tools --admin"
    )]
    Credentials {
        /// The folder for authority.pem, client.pem and client.key
        folder: PathBuf,
        /// Also write the admin token, which backups and changes of members need
        #[arg(long)]
        admin: bool,
    },
    /// Give an open cluster TLS and an admin token, one node at a time
    #[command(after_help = "Examples:\n  ordeal cluster secure")]
    Secure,
    /// Give the members new certificates, and restart them, one at a time
    #[command(after_help = "Examples:\n  ordeal cluster renew")]
    Renew,
    /// Start nodes that were deployed before
    #[command(after_help = "Examples:\n  ordeal cluster start n2")]
    Start(Nodes),
    /// Stop nodes gracefully (SIGTERM)
    #[command(after_help = "Examples:\n  ordeal cluster stop n2")]
    Stop(Nodes),
    /// Restart nodes, one at a time
    #[command(after_help = "Examples:\n  ordeal cluster restart")]
    Restart(Nodes),
    /// Kill nodes (SIGKILL)
    #[command(after_help = "Examples:\n  ordeal cluster kill n2")]
    Kill(Nodes),
    /// Pause nodes (SIGSTOP)
    #[command(after_help = "Examples:\n  ordeal cluster pause n2")]
    Pause(Nodes),
    /// Resume paused nodes (SIGCONT)
    #[command(after_help = "Examples:\n  ordeal cluster resume n2")]
    Resume(Nodes),
    /// Install a new program and restart the nodes, one at a time
    #[command(
        after_help = "Examples:\n  ordeal cluster upgrade --binary target/release/ordeal-node\n  \
        ordeal cluster upgrade --binary ./ordeal-node --watch 5m"
    )]
    Upgrade {
        #[command(flatten)]
        nodes: Nodes,
        /// The new program
        #[arg(long, value_name = "FILE")]
        binary: PathBuf,
        /// How long the first node must keep running before the next one is upgraded
        #[arg(long, value_name = "TIME", default_value = "20s", env = "ORDEAL_UPGRADE_WATCH", value_parser = humantime::parse_duration)]
        watch: Duration,
    },
    /// Change parameters or the system file, and restart the nodes, one at a time
    #[command(
        after_help = "Examples:\n  ordeal cluster configure --set prefer=n1 --dry-run\n  \
        ordeal cluster configure --system mine.yaml\n  \
        ordeal cluster configure n3            apply the record to a node that has missed a change"
    )]
    Configure {
        #[command(flatten)]
        nodes: Nodes,
        /// The parameter and its new value
        #[arg(long, value_name = "NAME=VALUE", value_parser = parameter)]
        set: Vec<(String, String)>,
    },
    /// Give the members a new secret for their peers, without a restart (raft-node only)
    #[command(after_help = "Examples:\n  ordeal cluster replace-secret")]
    ReplaceSecret,
    /// Kill nodes and delete their data. Without names, this includes former members
    #[command(after_help = "Examples:\n  ordeal cluster wipe n2 --force")]
    Wipe(Nodes),
    /// Copy all committed data into a file, while the cluster serves
    #[command(after_help = "Examples:\n  ordeal cluster backup friday.tgz\n  \
        ordeal cluster backup nightly.tgz --force    replace the file, and keep it as nightly.tgz.previous\n  \
        ordeal cluster backup friday.tgz --verify")]
    Backup {
        /// The file to write
        file: PathBuf,
        /// The node to copy [default: an up-to-date follower]
        #[arg(long)]
        node: Option<String>,
        /// Check that an existing backup is complete and undamaged
        #[arg(long, conflicts_with = "node")]
        verify: bool,
    },
    /// Create a cluster of one node from a backup; others then join
    Restore {
        /// The backup
        file: PathBuf,
        /// The nodes of the new cluster. One is restored: the backup's, if it still exists [default: all
        /// hosts on which the system was started]
        nodes: Vec<String>,
        /// Let anybody who can reach the hosts use the cluster, if the hosts no longer have the old one
        #[arg(long)]
        insecure: bool,
    },
    /// Put back a cluster that a test run has set aside, in place of the run's data
    #[command(after_help = "Examples:\n  ordeal cluster bring-back --on hosts.yaml")]
    BringBack,
    /// Continue with one survivor after a majority is lost for good (raft-node only)
    Recover {
        /// The survivor with the latest data
        node: String,
    },
}

#[derive(Debug, Args)]
struct Nodes {
    /// The nodes, by name or number [default: all members]
    nodes: Vec<String>,
}

impl Action {
    /// The kind of lock that the action needs. None if it only reads.
    fn lock(&self) -> Option<Use> {
        match self {
            Self::Status
            | Self::Health
            | Self::Watch { .. }
            | Self::Logs { .. }
            | Self::Record { .. }
            | Self::Credentials { .. }
            | Self::History { .. } => None,
            Self::Deploy { join: false, .. } | Self::Restore { .. } => Some(Use::Exclusive),
            Self::Start(_) | Self::Stop(_) | Self::Kill(_) | Self::Pause(_) | Self::Resume(_) => {
                Some(Use::Intervene)
            }
            _ => Some(Use::Operate),
        }
    }
}

impl ClusterCommand {
    pub(super) fn run(self, context: &Context) -> anyhow::Result<Exit> {
        let is_health = matches!(self.action, Action::Health);
        self.connect_and_execute(context)
            .map_err(|error| match Exit::of_error(&error) {
                // A monitor would take the exit code of a refusal for a state of the cluster.
                Exit::Invalid | Exit::Unknown if is_health => anyhow::anyhow!("{error:#}"),
                _ => error,
            })
    }

    fn connect_and_execute(self, context: &Context) -> anyhow::Result<Exit> {
        if let Action::Backup {
            file, verify: true, ..
        } = &self.action
        {
            return verify(context, file).map(|()| Exit::Valid);
        }
        let (mut target, mut backup) = (self.system.find(context)?, None);
        let log = |step: &str| ordeal_control::stderr::note(step);
        match &self.action {
            Action::Secure => target.closes = true,
            Action::Backup { .. } => target.waits = true,
            Action::Deploy {
                join,
                set,
                insecure,
                ..
            } if !join || target.is_named => {
                target.is_insecure = *insecure;
                target.is_named = true;
                if !join && target.choice == ClusterChoice::Only {
                    target.choice = ClusterChoice::Any;
                }
                target
                    .parameters
                    .extend(typed(&set.iter().cloned().collect()));
                // Before the cluster is entered: a lab has no network to download from.
                target.local()?.prepare_machine(target.cluster.kind, &log)?;
            }
            Action::Upgrade { binary, .. } if !binary.is_file() => {
                return Err(UsageError(format!("{} does not exist", binary.display())).into());
            }
            Action::Restore { file, insecure, .. } => {
                target.is_insecure = *insecure;
                target.adopt(backup.insert(backup::read(file)?))?;
                // Other hosts only need this if they have lost the programs.
                if target.chooses_system() && target.cluster.kind == Kind::Lab {
                    target.local()?.prepare_machine(target.cluster.kind, &log)?;
                }
            }
            _ => {}
        }
        target.cluster.enter()?;
        if let Action::BringBack = self.action {
            let hosts = block_on(bring_back(&target.cluster, self.dry_run))?;
            let (verb, next) = if self.dry_run {
                ("bring back", "")
            } else {
                ("brought back", "\nnow run `ordeal cluster start`")
            };
            let lines = hosts
                .iter()
                .map(|(host, folders)| format!("{host}: {verb} {}", folders.join(", ")));
            context.print(
                &json!({"hosts": hosts}),
                lines.collect::<Vec<_>>().join("\n") + next,
            )?;
            return Ok(Exit::Valid);
        }
        target.operate(
            self.action.lock().filter(|_| !self.dry_run),
            async |operator, steps| {
                let job = Job {
                    target: &target,
                    operator,
                    steps,
                    user: &Terminal::new(context),
                    force: self.force,
                    dry_run: self.dry_run,
                    within: None,
                    watch: match self.action {
                        Action::Upgrade { watch, .. } => watch,
                        _ => Duration::ZERO,
                    },
                    backup: backup.as_ref(),
                };
                Box::pin(self.execute(context, job)).await
            },
        )
    }

    async fn execute(&self, context: &Context, job: Job<'_>) -> anyhow::Result<Exit> {
        let operator = job.operator;
        // Another system is a usage error, whatever its state.
        match self.action {
            Action::Backup { .. } => backup::require_support(&operator.system)?,
            Action::Recover { .. } => drop(Installation::planned(&operator.system)?),
            _ => {}
        }
        let control = |verb, it: &Nodes| anyhow::Ok(Wish::Control(verb, job.names(&it.nodes)?));
        let restart =
            |renewal, it: &Nodes| anyhow::Ok(Wish::Restart(renewal, job.names(&it.nodes)?));
        let shown = |()| Exit::Valid;
        let wish = match &self.action {
            Action::BringBack => unreachable!("it needs no view of the cluster"),
            Action::Health => return health(context, operator).await,
            Action::Status => {
                let (result, text) = status(operator).await;
                return context.print(&result, text).map(shown);
            }
            Action::Watch { every } => {
                return until_interrupted(Box::pin(watch(context, job, *every)))
                    .await
                    .map(shown);
            }
            Action::Logs {
                nodes,
                lines,
                follow,
            } => {
                return logs::show(context, job, nodes, *lines, *follow)
                    .await
                    .map(shown);
            }
            Action::History { limit } => {
                return show_history(context, &history::read(&operator.control, *limit).await?)
                    .map(shown);
            }
            Action::Record { file } => return show_record(context, operator, *file).map(shown),
            Action::Credentials { folder, admin } => {
                return access::credentials(context, job, folder, *admin)
                    .await
                    .map(shown);
            }
            Action::Secure | Action::Renew => Wish::Credentials,
            Action::ReplaceSecret => Wish::ReplaceSecret,
            Action::Deploy { nodes, join, .. } => Wish::Deploy {
                nodes: job.names(nodes)?,
                join: *join,
            },
            Action::Restart(nodes) => restart(Renewal::Nothing, nodes)?,
            Action::Upgrade { nodes, binary, .. } => {
                restart(Renewal::Program(binary.clone()), nodes)?
            }
            Action::Configure { nodes, set } => {
                restart(Renewal::Parameters(set.iter().cloned().collect()), nodes)?
            }
            Action::Wipe(Nodes { nodes }) => Wish::Wipe(job.names(nodes)?),
            Action::Backup { file, node, .. } => Wish::Backup {
                file: file.clone(),
                node: job.names(node.as_slice())?.pop(),
            },
            Action::Restore { file, nodes, .. } => job.wish_to_restore(file, nodes)?,
            Action::Recover { node } => Wish::Recover(job.name(node)?),
            Action::Start(nodes) => control(Verb::Start, nodes)?,
            Action::Stop(nodes) => control(Verb::Stop, nodes)?,
            Action::Kill(nodes) => control(Verb::Kill, nodes)?,
            Action::Pause(nodes) => control(Verb::Pause, nodes)?,
            Action::Resume(nodes) => control(Verb::Resume, nodes)?,
        };
        match job.grant(&wish).await? {
            Outcome {
                effects: Some(effects),
                ..
            } => report(context, job, &wish, &effects).map(shown),
            Outcome { plan, .. } => show_plan(context, &plan, json!({}), self.force),
        }
    }
}

fn report(context: &Context, job: Job<'_>, wish: &Wish, effects: &Effects) -> anyhow::Result<()> {
    let Effects {
        nodes,
        set_aside,
        founded,
        ..
    } = effects;
    let (voter, next) = (&founded.voter, steps_to_rejoin(founded));
    match (wish, &effects.backup, job.backup) {
        (Wish::Deploy { join, .. }, ..) => {
            let system = &job.operator.system.definition.name;
            let mut text = format!("{system} is deployed on {}", nodes.join(", "));
            if *join {
                text = format!("{text}; now run:\n  {}", effects.next_commands.join("\n  "));
            } else if effects.issues_certificates {
                text = format!("{text}\n{}", access::ADVICE);
            }
            let mut result = json!({"system": system, "nodes": nodes, "digests": effects.digests});
            if !set_aside.is_empty() {
                result["set_aside"] = json!(set_aside);
            }
            context.print(&result, text)
        }
        (Wish::Wipe(_), ..) => {
            let mut text = format!("wiped {}", nodes.join(", "));
            text.extend(set_aside.iter().map(|moved| format!("; {moved}")));
            context.print(&json!({"wiped": nodes, "set_aside": set_aside}), text)
        }
        (Wish::Backup { file, .. }, Some(taken), _) => {
            let text = format!(
                "{}: {} from {}, verified; restore it with `ordeal cluster restore {}`",
                file.display(),
                indicatif::DecimalBytes(taken.manifest.bytes),
                taken.node,
                quoted(file)
            );
            context.print(&taken.manifest, text)
        }
        (Wish::Restore { .. }, _, Some(backup)) => {
            let (cluster, taken) = (&backup.manifest.cluster, &backup.manifest.taken);
            let text = format!("{voter} has the data of {cluster} and is the only voter{next}");
            let join = [&founded.joining[..], &founded.unreachable].concat();
            context.print(
                &json!({"restored": voter, "join": join, "set_aside": set_aside,
                        "cluster": cluster, "taken": taken}),
                text,
            )
        }
        (Wish::Credentials, ..) if job.target.closes => context.print(
            &effects.daemons,
            format!("the cluster is closed\n{}", access::ADVICE),
        ),
        (Wish::ReplaceSecret, ..) => {
            let text = format!("the secret was replaced on {}", nodes.join(", "));
            context.print(&json!({"nodes": nodes}), text)
        }
        (Wish::Recover(_), ..) => {
            let result = json!({"recovered": voter, "said": founded.said,
                                "not_compared": founded.not_compared, "set_aside": set_aside});
            context.print(&result, format!("{voter} is the only voter{next}"))
        }
        _ => context.print_if_json(&effects.daemons),
    }
}

fn show_history(context: &Context, changes: &[history::Change]) -> anyhow::Result<()> {
    let mut table = table(["time", "operator", "command", "outcome"]);
    for it in changes {
        let outcome = it.outcome.as_deref().unwrap_or("unfinished");
        table.add_row([
            &*it.time,
            &format!("{}@{}", it.user, it.machine),
            &it.command,
            outcome,
        ]);
    }
    context.print(&changes, table)
}

fn show_record(context: &Context, operator: &Operator<'_>, file: bool) -> anyhow::Result<()> {
    let record = operator.record_view()?;
    if file {
        return context.print(&record, record.text.trim_end());
    }
    let mut table = table(["node", "id", "member", "system file", "parameters"]);
    for node in &record.nodes {
        let parameters = node
            .parameters
            .iter()
            .map(|(name, value)| format!("{name}={value}"));
        table.add_row([
            &*node.node,
            &node.id.to_string(),
            if node.is_member { "yes" } else { "no" },
            if node.has_other_file {
                "another"
            } else {
                "this"
            },
            &parameters.collect::<Vec<_>>().join(" "),
        ]);
    }
    let text = format!(
        "{} from {}\nprotection: {}\n\n{table}",
        record.system,
        record.file.display(),
        record.protection
    );
    context.print(&record, text)
}

fn verify(context: &Context, file: &Path) -> anyhow::Result<()> {
    let manifest = backup::verify(file)?;
    let text = format!(
        "{} is complete: node {} of {}, taken {}",
        file.display(),
        manifest.node,
        manifest.cluster,
        manifest.taken
    );
    context.print(&manifest, text)
}

/// The commands that bring other hosts into a cluster with a single node.
fn steps_to_rejoin(cluster: &Founded) -> String {
    let mut parts = vec![String::new()];
    if !cluster.unreachable.is_empty() {
        parts.push(format!(
            "{} cannot be reached, and must be deployed with --join before running again",
            cluster.unreachable.join(", ")
        ));
    }
    if !cluster.joining.is_empty() {
        parts.push(format!(
            "to add other hosts without their old data, run this for those that you want:\n  ordeal cluster deploy --join {}{}",
            cluster.joining.join(" "),
            additions(&cluster.joining)
        ));
    }
    parts.join("; ")
}

fn additions(nodes: &[String]) -> String {
    let mut lines = String::new();
    lines.extend(
        nodes
            .iter()
            .map(|node| format!("\n  ordeal members add {node}")),
    );
    lines
}

/// Shows the status repeatedly.
async fn watch(context: &Context, job: Job<'_>, every: Duration) -> anyhow::Result<()> {
    let mut refreshed = None;
    loop {
        let site = refreshed.as_ref().unwrap_or(job.operator.site);
        let (result, text) = status(&job.target.operator(site)?).await;
        let clear = if context.color {
            crate::cli::context::CLEAR
        } else {
            ""
        };
        context.print(&result, format!("{clear}{text}"))?;
        tokio::time::sleep(every).await;
        refreshed = Some(job.target.refresh(site).await?);
    }
}
