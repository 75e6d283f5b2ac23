//! Shared code of the operator commands: their options, their progress, and their dry runs.

use std::cell::RefCell;
use std::collections::BTreeMap;

use clap::Args;
use indicatif::{ProgressBar, ProgressStyle};
use ordeal_control::cluster;
use ordeal_operator::gate;
use ordeal_operator::job::{Event, User};
use ordeal_operator::plan::Plan;
use ordeal_operator::target::ClusterChoice;
use ordeal_system::Configuration;
use serde_json::{Value, json};

use super::{Context, Exit};
pub(super) use ordeal_control::runtime::on_new_thread;
use ordeal_control::stderr::{end_silence, note};
pub(super) use ordeal_operator::target::{
    Target, absolute, host, remember_system, system_of, system_on, with_record,
};

/// The options that name the system.
#[derive(Clone, Debug, Args)]
pub(super) struct SystemOptions {
    /// A name or a YAML file [default: what the hosts run, or else raft-node]
    ///
    /// For hosts that run nothing yet, `ordeal use` can choose another default.
    #[arg(long, global = true, value_name = "SYSTEM")]
    pub(super) system: Option<String>,
    /// If the hosts belong to several clusters: a host of the one that you mean
    #[arg(long, global = true, value_name = "HOST")]
    cluster: Option<String>,
    /// The port for clients, if it is not the default; the hosts remember it
    #[arg(long, value_name = "PORT")]
    http_port: Option<u16>,
    /// The port for peers, if it is not the default; the hosts remember it
    #[arg(long, value_name = "PORT")]
    peer_port: Option<u16>,
}

impl SystemOptions {
    /// Opens and enters the cluster. Call this before starting a runtime: only threads that start later
    /// see a lab's network.
    pub(super) fn open(&self, context: &Context) -> anyhow::Result<Target> {
        let target = self.find(context)?;
        target.cluster.enter()?;
        Ok(target)
    }

    /// Opens the cluster without entering it.
    pub(super) fn find(&self, context: &Context) -> anyhow::Result<Target> {
        let cluster = cluster::open(&context.selector())?;
        let ports = [("http_port", self.http_port), ("peer_port", self.peer_port)];
        let ports = ports.into_iter();
        let parameters: BTreeMap<String, Value> = ports
            .filter_map(|(name, port)| Some((name.to_owned(), port?.into())))
            .collect();
        let mut target = Target::new(cluster, self.system.as_deref(), parameters);
        target.choice = self
            .cluster
            .clone()
            .map_or(ClusterChoice::Only, ClusterChoice::OnHost);
        Ok(target)
    }
}

/// The user at the terminal.
#[derive(Debug)]
pub(super) struct Terminal<'a> {
    context: &'a Context,
    bar: RefCell<Option<ProgressBar>>,
}

impl<'a> Terminal<'a> {
    pub(super) fn new(context: &'a Context) -> Self {
        let bar = RefCell::default();
        Self { context, bar }
    }
}

impl User for Terminal<'_> {
    fn tell(&self, event: Event<'_>) {
        if !matches!(event, Event::Progress { .. })
            && let Some(bar) = self.bar.take()
        {
            bar.finish_and_clear();
        }
        let line = match event {
            Event::Log(label, text) => format!("{label:<7} {text}"),
            Event::Daemon(it) => format!("{}: {} {}", it.node, it.daemon, it.state.labelled()),
            Event::Note(text) => return note(text),
            Event::ProgressEnded => return,
            Event::Progress { what, done, all } => {
                let mut bar = self.bar.borrow_mut();
                let bar = bar.get_or_insert_with(|| new_bar(what));
                if !bar.is_hidden() {
                    end_silence();
                }
                bar.set_length(all);
                return bar.set_position(done);
            }
        };
        // A closed terminal must not interrupt the command.
        let _ = self.context.print_unless_json(line);
    }
}

/// Prints the result of a dry run, after adding the plan to `result`. Returns the exit code of the real command.
pub(super) fn show_plan(
    context: &Context,
    plan: &Plan,
    mut result: Value,
    force: bool,
) -> anyhow::Result<Exit> {
    let (mut lines, mut steps) = (Vec::new(), Vec::new());
    for it in &plan.steps {
        let after = it.weakest_after.as_ref();
        let survived = after
            .filter(|it| it.has_quorum())
            .map(Configuration::failures_survived);
        let mut parts = vec![it.step.to_string()];
        for (verb, nodes) in [("deletes", &it.deletes), ("sets aside", &it.sets_aside)] {
            parts.extend(
                (!nodes.is_empty()).then(|| format!("{verb} the data of {}", nodes.join(", "))),
            );
        }
        parts.extend(after.map(|after| format!("then {}", after.tolerance())));
        lines.push(format!("step    {}", parts.join("; ")));
        steps.push(json!({"step": parts[0], "failures_survived": survived,
                          "deletes": it.deletes, "sets_aside": it.sets_aside}));
    }
    let (objections, label) = (plan.objections(), if force { "warning" } else { "refused" });
    lines.extend(
        objections
            .iter()
            .map(|objection| format!("{label} {objection}")),
    );
    let is_allowed = gate::allows(&objections, force);
    lines.push(if is_allowed {
        "dry run: nothing was changed".into()
    } else {
        "dry run: nothing was changed; without --force, this command would be refused".into()
    });
    (result["plan"], result["objections"], result["dry_run"]) =
        (steps.into(), json!(objections), true.into());
    context.print(&result, lines.join("\n"))?;
    Ok(if is_allowed {
        Exit::Valid
    } else {
        Exit::Invalid
    })
}

fn new_bar(what: &str) -> ProgressBar {
    let style = ProgressStyle::with_template("{msg} [{bar:32}] {pos}/{len}, {elapsed}");
    let style = style.expect("the template is valid").progress_chars("=> ");
    let bar = ProgressBar::no_length().with_style(style);
    bar.with_message(what.to_owned())
}
