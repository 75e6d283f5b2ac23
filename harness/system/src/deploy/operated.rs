//! Deployments for operators, whose data a test run must not delete.
//!
//! A run marks its data folders on each host. It refuses data without that mark, because a deployed cluster may
//! have no record yet.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use ordeal_agent::requests::operated::{
    BringBack, CreateAccount, FindDisplaced, FindUsers, MarkOperated, MarkTested, SetRecord,
};
use ordeal_control::cluster::Kind;
use ordeal_control::daemon::Daemon;
use ordeal_control::{Call, Session};

use super::Deployment;
use crate::sources::Chosen;
use crate::{Node, System};

const COPY_TIMEOUT: Duration = Duration::from_secs(600);

/// The user of a deployment.
#[derive(Debug)]
pub(super) enum Purpose {
    Test,
    /// With a donor, programs come from that node's host instead of this machine.
    Operation {
        donor: Option<String>,
    },
}

impl System {
    /// The paths of the programs that a node gets: uploads, and servers of sources.
    pub fn installed_paths(&self, node: &Node) -> Result<Vec<String>> {
        let uploads = self.uploads(node)?.into_iter().map(|upload| upload.to);
        Ok(uploads
            .chain(self.sources.iter().map(Chosen::folder))
            .collect())
    }

    /// Fails unless this machine has all files to upload and all servers of sources.
    pub fn check_uploads(&self, kind: Kind) -> Result<()> {
        self.sources
            .iter()
            .try_for_each(|source| source.digest().map(drop))?;
        self.all_uploads()?
            .iter()
            .try_for_each(|upload| self.locate(upload, kind).map(drop))
    }

    /// True if two nodes get the same programs.
    pub fn installs_alike(&self, one: &Node, other: &Node) -> bool {
        let paths = |node| -> Vec<(String, String)> {
            let uploads = self.uploads(node).into_iter().flatten();
            uploads.map(|upload| (upload.from, upload.to)).collect()
        };
        paths(one) == paths(other)
    }
}

impl Deployment {
    /// Makes a node's data folders those of this deployment, before they are emptied.
    pub(super) async fn take_over(&self, node: &Node) -> Result<()> {
        let session = self.session(&node.name);
        let name = &self.system.definition.name;
        let folders = self.system.definition.data.clone();
        if self.control.kind() == Kind::Services {
            return Ok(());
        }

        if matches!(self.purpose, Purpose::Test) {
            let system = name.clone();
            let is_free = session.ask(MarkTested { system, folders }).await?;
            ensure!(
                is_free,
                "{} has data of a deployed cluster, which a test would delete; use another host, or delete it with \
                 `ordeal uninstall --on {}`",
                node.name,
                self.control.selector()
            );
            return Ok(());
        }

        // Another system may use the same folders.
        let users = session
            .ask(FindUsers {
                folders: folders.clone(),
            })
            .await?;
        let mut others: BTreeSet<&str> =
            users.iter().map(|user| Daemon::node_of_log(user)).collect();
        others.remove(name.as_str());
        for other in others {
            Daemon::named(other).kill(session).await?;
            Daemon::named(other).set_aside(session).await?;
            let forget = SetRecord {
                system: other.into(),
                record: None,
            };
            session.ask(forget).await?;
        }
        Ok(session.ask(MarkOperated { folders }).await?)
    }

    /// Creates the daemon's account for an operated cluster. On a host that cannot have it, the daemon stays root.
    pub(super) async fn create_user(&self, node: &Node) -> Result<()> {
        let definition = &self.system.definition;
        let user = definition.daemon.as_ref().and_then(|it| it.user.as_ref());
        if let Some(user) = user
            && !matches!(self.purpose, Purpose::Test)
            && self.control.kind() == Kind::Inventory
        {
            let paths = definition
                .data
                .iter()
                .chain(&definition.secret)
                .cloned()
                .chain(self.system.private_files_of(node)?)
                .collect();
            let request = CreateAccount {
                system: definition.name.clone(),
                user: user.clone(),
                paths,
            };
            if let Some(obstacle) = self.session(&node.name).ask(request).await? {
                tracing::warn!("{} runs as root: {}", node.name, obstacle.trim());
            }
        }
        Ok(())
    }

    /// The data folders of a host from which a test run has displaced an operated cluster. Fails if
    /// [`bring_back`](Self::bring_back) would have to delete other data than a run's.
    pub async fn displaced(session: &Session) -> Result<Vec<String>> {
        Ok(session.ask(FindDisplaced).await?)
    }

    /// Puts that cluster's data, programs and commands in the place of the run's. Starts nothing.
    pub async fn bring_back(session: &Session, folders: &[String]) -> Result<()> {
        for user in &session
            .ask(FindUsers {
                folders: folders.to_vec(),
            })
            .await?
        {
            let daemon = Daemon::named(Daemon::node_of_log(user));
            daemon.kill(session).await?;
            daemon.set_aside(session).await?;
        }
        Ok(session.ask(BringBack).await?)
    }

    /// Gives a node its packages and programs, and leaves its data alone.
    pub async fn provide_programs(&self, node: &Node) -> Result<()> {
        self.system
            .install_packages(self.session(&node.name))
            .await?;
        self.claim_upgrade(&self.system, node).await?;
        match &self.purpose {
            Purpose::Operation { donor: Some(donor) } => self.copy_programs(donor, node).await?,
            _ => drop(self.upload(&self.system, node, &[]).await?),
        }
        Ok(())
    }

    /// Copies a node's programs from another host.
    pub(super) async fn copy_programs(&self, donor: &str, node: &Node) -> Result<()> {
        let paths = self.system.installed_paths(node)?;
        if paths.is_empty() {
            return Ok(());
        }
        let [pack, unpack] = ["-cf", "-xmpf"].map(|mode| {
            let paths = paths.iter().map(|path| path.trim_start_matches('/'));
            Call::new(["tar", "-C", "/", mode, "-", "--"].into_iter().chain(paths))
        });
        let copying = async {
            let archive = tempfile::NamedTempFile::new()?;
            self.session(donor).download(pack, archive.path()).await?;
            let unpack = unpack.stdin(tokio::fs::read(archive.path()).await?);
            self.session(&node.name)
                .run_with(unpack.limit(COPY_TIMEOUT))
                .await?;
            anyhow::Ok(())
        };
        let failed = || format!("cannot copy the programs from {donor} to {}", node.name);
        copying.await.with_context(failed)
    }
}
