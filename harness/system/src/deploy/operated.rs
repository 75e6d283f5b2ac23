//! Deployments for operators, whose data a test run must not delete.
//!
//! A run marks its data folders on each host. Data without that mark is set aside, because earlier releases
//! recorded nothing about the clusters that they deployed.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::{Context, Result};
use ordeal_control::cluster::Kind;
use ordeal_control::daemon::Daemon;
use ordeal_control::{Call, Session};

use super::Deployment;
use crate::sources::Chosen;
use crate::{Node, System};

const SCRIPT: &str = include_str!("operated.sh");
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
        let (session, definition) = (self.session(&node.name), &self.system.definition);
        let (name, data) = (&definition.name, &definition.data);
        let is_test = matches!(self.purpose, Purpose::Test);
        if self.control.kind() == Kind::Services
            || is_test && script(session, "test", name, data).await?.is_empty()
        {
            return Ok(());
        }
        let users = script(session, "users", name, data).await?;
        let mut users: BTreeSet<&str> = users.lines().map(Daemon::node_of_log).collect();
        users.remove(name.as_str());
        for user in &users {
            Daemon::named(user).kill(session).await?;
        }
        if is_test {
            self.keep_operated(node).await?;
        }
        for user in &users {
            Daemon::named(user).set_aside(session).await?;
            script(session, "forget", user, &[]).await?;
        }
        let verb = if is_test { "test" } else { "operate" };
        script(session, verb, name, data).await.map(drop)
    }

    /// Creates the daemon's account for an operated cluster. On a host that cannot have it, the daemon stays root.
    pub(super) async fn create_user(&self, node: &Node) -> Result<()> {
        let definition = &self.system.definition;
        let user = definition.daemon.as_ref().and_then(|it| it.user.as_ref());
        if let Some(user) = user
            && !matches!(self.purpose, Purpose::Test)
            && self.control.kind() == Kind::Inventory
        {
            let mut arguments = vec![user.clone()];
            arguments.extend(definition.data.iter().chain(&definition.secret).cloned());
            let obstacle = script(
                self.session(&node.name),
                "account",
                &definition.name,
                &arguments,
            )
            .await?;
            if !obstacle.is_empty() {
                tracing::warn!("{} runs as root: {}", node.name, obstacle.trim());
            }
        }
        Ok(())
    }

    /// Sets a node's data aside, with an archive of the files that the run is about to replace.
    async fn keep_operated(&self, node: &Node) -> Result<()> {
        let (session, system) = (self.session(&node.name), &self.system);
        let [others, own] = system.keep_data(session).await?;
        let places = [&others[..], &own].concat();
        let Some(first) = places.first() else {
            return Ok(());
        };
        tracing::warn!(
            "{}: the data of an earlier cluster was set aside in {}; `ordeal cluster bring-back` restores it",
            node.name,
            places.join(", ")
        );
        let definition = &system.definition;
        let mut paths = vec![format!("{first}.tar")];
        paths.extend(system.uploads(node)?.into_iter().map(|upload| upload.to));
        paths.extend(definition.files.keys().chain(&definition.secret).cloned());
        paths.extend(system.certificate_files());
        script(session, "save", &definition.name, &paths).await?;
        script(
            session,
            "displace",
            &definition.name,
            &[&paths[..1], &own].concat(),
        )
        .await
        .map(drop)
    }

    /// The data folders of a host from which a test run has displaced an operated cluster. Fails if
    /// [`bring_back`](Self::bring_back) would have to delete other data than a run's.
    pub async fn displaced(session: &Session) -> Result<Vec<String>> {
        let folders = script(session, "displaced", "-", &[]).await?;
        Ok(folders.lines().map(String::from).collect())
    }

    /// Puts that cluster's data, programs and commands in the place of the run's. Starts nothing.
    pub async fn bring_back(session: &Session, folders: &[String]) -> Result<()> {
        for user in script(session, "users", "-", folders).await?.lines() {
            let daemon = Daemon::named(Daemon::node_of_log(user));
            daemon.kill(session).await?;
            daemon.set_aside(session).await?;
        }
        script(session, "bring-back", "-", &[]).await.map(drop)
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

async fn script(session: &Session, verb: &str, system: &str, paths: &[String]) -> Result<String> {
    let arguments = [verb, system]
        .into_iter()
        .chain(paths.iter().map(String::as_str));
    let call = Call::script(SCRIPT, arguments).limit(COPY_TIMEOUT);
    Ok(session.run_with(call).await?.stdout)
}
