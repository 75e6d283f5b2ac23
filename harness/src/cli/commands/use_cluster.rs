//! `ordeal use`: selects the default cluster for operator commands.

use anyhow::Context as _;
use clap::Args;
use ordeal_control::{cluster, user_state};
use serde_json::json;

use crate::cli::operate::{absolute, remember_system};
use crate::cli::{Context, Exit, UsageError};

/// Select the default cluster for operator commands
#[derive(Debug, Args)]
#[command(after_help = "Examples:\n  \
    ordeal use lab:mine          select a cluster for cluster, members, kv and fault\n  \
    ordeal use inventory.yaml --system etcd\n  \
    ordeal use                   show the selected cluster\n  \
    ordeal use --forget\n\n\
    --on and ORDEAL_ON take precedence. `run`, `demo`, `replay` and `shrink` ignore this setting,\n\
    because they delete all data on their cluster: use --on to select it.")]
pub(super) struct Use {
    /// Cluster to select: lab, lab:NAME, vagrant, ssh:NAME,NAME… or an inventory file
    #[arg(value_name = "CLUSTER", conflicts_with = "forget")]
    cluster: Option<String>,

    /// System that runs on the cluster: a name or a YAML file (also set by `ordeal cluster deploy`)
    #[arg(long, requires = "cluster")]
    system: Option<String>,

    /// Clear the selection and use the local lab again
    #[arg(long)]
    forget: bool,
}

impl Use {
    pub(super) fn run(self, context: &Context) -> anyhow::Result<Exit> {
        if self.forget {
            user_state::select_cluster(None).context("cannot clear the selected cluster")?;
        }
        if let Some(selector) = &self.cluster {
            let opened = cluster::open(selector).map_err(UsageError::wrap)?;
            if let Some(system) = &self.system {
                remember_system(&opened.selector, Some(system))?;
            }
            let selector = absolute(selector).display().to_string();
            user_state::select_cluster(Some(&selector))
                .context("cannot save the selected cluster")?;
            let hosts: Vec<&str> = opened.hosts.iter().map(|host| host.name.as_str()).collect();
            let text = format!("{selector}: {}", hosts.join(" "));
            return context
                .print(&json!({"cluster": selector, "hosts": hosts}), text)
                .map(|()| Exit::Valid);
        }
        let chosen = user_state::selected_cluster();
        let none =
            "no cluster selected, using the local lab; run `ordeal use CLUSTER` to select one";
        let text = chosen.as_deref().unwrap_or(none);
        context.print(&json!({"cluster": chosen}), text)?;
        Ok(Exit::Valid)
    }
}
