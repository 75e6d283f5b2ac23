//! `ordeal lab`: manages local clusters.

mod bench;

use std::sync::Arc;

use clap::{Args, Subcommand};
use ordeal_control::Control;
use ordeal_control::cluster::{self, lab};
use ordeal_control::lock::{ClusterLock, LockError, Use};
use ordeal_launch::launcher::lab_name;

use crate::cli::context::block_on;
use crate::cli::operate::{on_new_thread, remember_system};
use crate::cli::table::table;
use crate::cli::{Context, Exit, Refused, UsageError};
use bench::LabBench;

/// Start, inspect and stop local clusters
#[derive(Debug, Args)]
#[command(after_help = "Examples:\n  \
    ordeal lab up --nodes 3\n  \
    ordeal lab exec n1 -- ip address\n  \
    ordeal lab exec control -- curl http://10.77.0.1:7000/status\n  \
    ordeal lab down")]
pub(super) struct LabCommand {
    #[command(subcommand)]
    action: Action,
}

#[derive(Debug, Subcommand)]
enum Action {
    /// Start a lab, unless it is already running
    Up {
        /// Number of nodes
        #[arg(long, default_value_t = 5, value_name = "N")]
        nodes: u16,
        /// Give each node its own disk of this size for /var/lib (lets the faults full-disk and
        /// power-cut use a real disk instead of FUSE)
        #[arg(long, value_name = "MB")]
        disk: Option<u32>,
        #[command(flatten)]
        name: Name,
    },
    /// Stop a lab and delete its data
    Down {
        #[command(flatten)]
        name: Name,
        /// Stop it even if another command uses it, which then fails
        #[arg(long)]
        force: bool,
    },
    /// List labs and their nodes
    #[command(after_help = "Examples:\n  ordeal lab status")]
    Status {
        /// Show only this lab
        #[arg(long, value_name = "NAME")]
        name: Option<String>,
    },
    /// Measure how long a large lab takes to start, to be partitioned and to stop
    #[command(after_help = "Examples:\n  ordeal lab bench --nodes 100 --rounds 3")]
    Bench(LabBench),
    /// Run a command on a node, or in the lab's control network
    Exec {
        /// Name of the node, or `control` for the control network
        node: String,
        #[command(flatten)]
        name: Name,
        /// Command and arguments
        #[arg(last = true, required = true, value_name = "CMD")]
        command: Vec<String>,
    },
}

#[derive(Debug, Args)]
struct Name {
    /// Name of the lab [default: that of --on, or else `lab`]
    #[arg(long, value_name = "NAME")]
    name: Option<String>,
}

impl Name {
    /// The name that was given, or that a selector such as `lab:mine` contains.
    fn or_from(self, selector: Option<&str>) -> anyhow::Result<String> {
        let selector = selector.unwrap_or("lab");
        let name = self.name.or(lab_name(selector).map(str::to_owned));
        name.ok_or_else(|| UsageError(format!("{selector} is not a lab; use --name")).into())
    }
}

impl LabCommand {
    pub(super) fn run(self, context: &Context) -> anyhow::Result<Exit> {
        match self.action {
            Action::Up { nodes, disk, name } => {
                let name = name.or_from(context.named_selector())?;
                let started = lab::up(&name, nodes, disk)?;
                let status = lab::status(&name)?;
                let how = if started {
                    "started"
                } else {
                    "is already running"
                };
                let text = format!("lab {name} {how} with {nodes} nodes");
                context.print(&status, text)?;
            }
            Action::Down { name, force } => {
                let name = name.or_from(context.named_selector())?;
                lab::acquire_privileges()?;
                if !force {
                    on_new_thread(|| refuse_if_in_use(&name))?;
                }
                let found = lab::down(&name)?;
                remember_system(&format!("lab:{name}"), None)?;
                let result = serde_json::json!({ "name": name, "was_up": found });
                let text = match lab::names() {
                    _ if found => format!("lab {name} stopped"),
                    names if names.is_empty() => format!("lab {name} was not running"),
                    names => {
                        let names = names.join(", ");
                        format!("lab {name} was not running; running: {names}")
                    }
                };
                context.print(&result, text)?;
            }
            Action::Status { name } => {
                let selected = context
                    .named_selector()
                    .and_then(|on| on.strip_prefix("lab:"));
                status(context, name.or(selected.map(str::to_owned)))?;
            }
            Action::Bench(bench) => bench.run(context)?,
            Action::Exec {
                node,
                name,
                command,
            } => {
                // Like the commands on clusters, this follows `ordeal use`.
                let name = name.or_from(Some(&context.selector()))?;
                lab::exec(&name, &node, &command)?;
            }
        }
        Ok(Exit::Valid)
    }
}

/// Fails if a run or an operator's command uses the lab.
fn refuse_if_in_use(name: &str) -> anyhow::Result<()> {
    // A lab that is partly down, or whose nodes do not answer, can always be stopped.
    let Ok(cluster) = cluster::open(&format!("lab:{name}")) else {
        return Ok(());
    };
    if cluster.enter().is_err() {
        return Ok(());
    }
    block_on(async {
        let Ok((control, _)) = Control::connect_responsive(&cluster).await else {
            return Ok(());
        };
        match ClusterLock::acquire(&Arc::new(control), Use::Exclusive).await {
            Err(LockError::InUse { holder, .. }) => {
                let message =
                    format!("lab {name} is in use by {holder}; stop it anyway with --force");
                Err(Refused(message).into())
            }
            _ => Ok(()),
        }
    })
}

fn status(context: &Context, name: Option<String>) -> anyhow::Result<()> {
    let names = name.map_or_else(lab::names, |name| vec![name]);
    let mut labs = Vec::new();
    for name in names {
        labs.extend(lab::status(&name)?);
    }
    let mut table = table(["lab", "node", "address", "state", "process"]);
    for lab in &labs {
        for node in &lab.nodes {
            let state = if node.init.is_some() { "up" } else { "down" };
            let process = node.init.map(|pid| pid.to_string()).unwrap_or_default();
            let address = node.address.to_string();
            table.add_row([&lab.name, &node.name, &address, state, &process]);
        }
    }
    if labs.is_empty() {
        context.print(&labs, "no lab is running; run `ordeal lab up` to start one")
    } else {
        context.print(&labs, table)
    }
}
