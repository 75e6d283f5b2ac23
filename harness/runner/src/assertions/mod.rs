//! Collects the assertions that daemons, clients and commands report with Antithesis' SDKs.
//!
//! An SDK writes to the file that `ANTITHESIS_SDK_LOCAL_OUTPUT` names, and some versions empty it
//! first. So each start of a program gets a file of its own. Whoever starts the program sets the
//! variable if the folder for these files exists: the agent on the nodes, and the clients next to
//! their logs. The lines have no times, so the folders are followed during the run.

mod decode;
mod folder;
mod table;

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Instant;

use anyhow::{Context, Result};
use ordeal_control::{Control, daemon};
use ordeal_system::sdk;
use ordeal_yaml::source::Step;
use tempfile::TempDir;
use tokio::sync::watch;

pub(super) use table::Judged;

use ordeal_playbook::{Loaded, Required};

use super::RunContext;
use super::clients::WORKER_FOLDER;
use super::ending::{Cause, Ending};
use super::monitors::lifecycle::Monitor;
use folder::{Folder, Following};
use table::Table;

/// Follows the folders of the daemons and clients.
pub(super) struct Collector {
    pub(super) inbox: Inbox,
    followers: Vec<Monitor<()>>,
    _client_hosts: Option<Control>,
}

/// Receives the assertions of a run. All clones belong to the same run.
#[derive(Clone, Debug)]
pub(super) struct Inbox(watch::Sender<Table>);

/// The file for the assertions of one run of a command.
pub(super) struct Output {
    pub(super) file: PathBuf,
    follower: Monitor<()>,
    _folder: TempDir,
}

impl Collector {
    /// Call this before the daemons start.
    pub(super) async fn start(context: &RunContext<'_>, nodes: &Control) -> Result<Self> {
        let playbook = &context.plan.loaded.playbook;
        let following = if playbook.assertions {
            Following::Closely {
                slowdown: nodes.polling_factor(),
            }
        } else {
            Following::Loosely {
                slowdown: nodes.polling_factor(),
            }
        };
        let mut folders = Vec::new();
        for node in nodes.sessions() {
            let (name, path) = (node.name().to_owned(), daemon::ASSERTIONS.into());
            let naming = move |_: &str| name.clone();
            folders.push(Folder::create(Some(Arc::clone(node)), path, following, naming).await?);
        }
        let mut client_hosts = None;
        if playbook.client_hosts.is_empty() {
            let path = sdk::folder(&context.folder.file("logs"));
            folders.push(Folder::create(None, path, following, str::to_owned).await?);
        } else {
            let hosts = context.plan.client_hosts(context.cluster)?;
            let control = Control::connect(&hosts).await?;
            for host in control.sessions() {
                let (name, logs) = (
                    host.name().to_owned(),
                    Path::new(WORKER_FOLDER).join("logs"),
                );
                let (host, path) = (Some(Arc::clone(host)), sdk::folder(&logs));
                let naming = move |client: &str| format!("{client} on {name}");
                folders.push(Folder::create(host, path, following, naming).await?);
            }
            client_hosts = Some(control);
        }
        let table = Table::new(playbook.expect.assertions.clone());
        let inbox = Inbox(watch::Sender::new(table));
        Ok(Collector {
            followers: folders.into_iter().map(|it| inbox.follow(it)).collect(),
            inbox,
            _client_hosts: client_hosts,
        })
    }

    /// Call this after all programs have ended. `began` is the start of the history. None if no program has
    /// reported anything, and the playbook does not expect that.
    pub(super) async fn finish(
        self,
        loaded: &Loaded,
        began: Option<Instant>,
    ) -> Result<Option<Judged>> {
        futures::future::try_join_all(self.followers.into_iter().map(Monitor::finish)).await?;
        let goal = ["expect", "assertions", "required"].map(Step::from);
        let line = loaded.source.place(&goal).map(|place| place.line);
        let began = began.unwrap_or_else(Instant::now);

        let table = self.inbox.0.borrow();
        let playbook = &loaded.playbook;
        let is_expected =
            playbook.assertions || playbook.expect.assertions.required != Required::default();
        Ok((is_expected || table.has_output()).then(|| table.judge(began, line)))
    }
}

impl Inbox {
    fn follow(&self, folder: Folder) -> Monitor<()> {
        Monitor::start(|stop| folder.follow(self.0.clone(), stop))
    }

    /// Ends the run as soon as an assertion has failed.
    pub(super) fn end_on_failure(&self, ending: &Ending) -> Monitor<()> {
        let (mut table, ending) = (self.0.subscribe(), ending.clone());
        Monitor::until_stopped(async move {
            let failed = table.wait_for(|table| table.failure().is_some()).await;
            if let Some(failure) = failed.ok().and_then(|table| table.failure()) {
                ending.add(Cause::Violation(failure));
            }
        })
    }

    /// Creates the file for a program on this machine. `source` is its name in reports.
    pub(super) async fn open(&self, source: String) -> Result<Output> {
        let folder = tempfile::Builder::new().prefix("ordeal-command-").tempdir();
        let folder = folder.context("cannot create a folder for assertions")?;
        let path = sdk::folder(folder.path());
        let followed = Folder::create(
            None,
            path.clone(),
            Following::Closely { slowdown: 1 },
            move |_| source.clone(),
        )
        .await?;
        Ok(Output {
            file: path.join("output.jsonl"),
            follower: self.follow(followed),
            _folder: folder,
        })
    }
}

impl Output {
    /// Reads the rest of the file.
    pub(super) async fn close(self) -> Result<()> {
        self.follower.finish().await
    }
}
