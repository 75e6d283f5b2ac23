//! Replaces the program of a node, and keeps the previous one on its host.

use std::path::Path;

use anyhow::{Context as _, bail, ensure};
use ordeal_agent::requests::files::FileChange;
use ordeal_control::cluster::Host;
use ordeal_control::daemon::Daemon;
use ordeal_control::{Session, digest};
use ordeal_system::Deployment;

use crate::actions::watch::Watch;
use crate::job::{Event, Job};
use crate::record::program_digests;

/// Installs a program at `path`. Returns the path of a copy of the old one.
async fn install(session: &Session, program: &Path, path: &str) -> anyhow::Result<String> {
    let old = format!("{path}.ordeal-old");
    let (_, new) =
        digest::open(program).with_context(|| format!("cannot read {}", program.display()))?;
    // If an abandoned upgrade has installed the program, the copy that it has made is kept.
    if session.file_size(&old).await?.is_none() || session.file_digest(path).await? != Some(new) {
        session.run(["cp", "-p", "--", path, &old]).await?;
    }
    let upload = async { Ok(session.upload(program, path, 0o755).await?) };
    Deployment::change_file(session, path, upload).await?;
    Ok(old)
}

impl Job<'_> {
    /// The path of the program that an upgrade replaces.
    pub(crate) fn uploaded_program<'d>(
        &self,
        host: &Host,
        daemon: &'d Daemon,
    ) -> anyhow::Result<&'d String> {
        let operator = self.operator;
        let name = &host.name;
        // Any other path in the command belongs to a package, or is not a program at all.
        let uploads = operator.system.uploads(operator.node(host))?;
        let is_uploaded = |path: &&String| uploads.iter().any(|upload| upload.to == **path);
        let parts = daemon.parts().into_iter();
        let mut paths: Vec<&String> = parts
            .filter_map(|(_, it)| it.argv.iter().find(is_uploaded))
            .collect();
        paths.dedup();
        ensure!(
            paths.len() <= 1,
            "the roles of {name} run different programs; use the fault `upgrade` in a playbook instead"
        );
        paths.pop().with_context(|| {
            let daemon = &daemon.name;
            format!("{daemon} was not uploaded by ordeal; upgrade its package instead")
        })
    }

    /// Installs a new program and restarts the node. If it does not work, restores the old one.
    pub(crate) async fn upgrade(
        &self,
        host: &Host,
        daemon: &Daemon,
        program: &Path,
        watch: Watch,
    ) -> anyhow::Result<()> {
        let (session, name) = (self.operator.session(host)?, &host.name);
        let path = self.uploaded_program(host, daemon)?;
        let old = &install(session, program, path).await?;
        let Err(why) = self.restart_watched(host, daemon, watch).await else {
            self.keep_previous(session, old, path).await?;
            self.record_lineage(name).await;
            return self.record_programs(host).await;
        };
        let why = format!("the new program does not work on {name}: {why:#}");
        let restored = async {
            let back = async {
                Ok(session
                    .change_file(old, FileChange::MoveTo(path.into()))
                    .await?)
            };
            Deployment::change_file(session, path, back).await?;
            self.operator.restart(host, daemon).await
        };
        match restored.await {
            Ok(()) => bail!("{why}\n{name} was rolled back to the old program"),
            Err(error) => bail!("{why}\n{name} is down, and the old program fails, too: {error:#}"),
        }
    }

    /// Installs a program on a stopped node.
    pub(crate) async fn provide_program(&self, program: &Path, host: &Host) -> anyhow::Result<()> {
        let session = self.operator.session(host)?;
        let daemon = self.operator.daemon(host).await?;
        let path = self.uploaded_program(host, &daemon)?;
        let old = install(session, program, path).await?;
        self.keep_previous(session, &old, path).await?;
        self.record_programs(host).await
    }

    /// Records the programs that a node has just got.
    pub(crate) async fn record_programs(&self, host: &Host) -> anyhow::Result<()> {
        let operator = self.operator;
        let programs = program_digests(
            operator.session(host)?,
            &operator.system,
            operator.node(host),
        )
        .await?;
        operator
            .site
            .edit(&host.name, |entry| entry.programs = programs);
        operator.site.save().await
    }

    async fn keep_previous(&self, session: &Session, old: &str, path: &str) -> anyhow::Result<()> {
        let file = path.rsplit('/').next().unwrap_or(path);
        let previous = format!("/var/lib/ordeal/bin/{file}.previous");
        if session.file_digest(old).await? == session.file_digest(path).await? {
            session.change_file(old, FileChange::Remove).await?;
        } else {
            session
                .change_file(old, FileChange::MoveTo(previous.clone().into()))
                .await?;
            self.user.tell(Event::Note(&format!(
                "{} keeps its previous program as {previous}",
                session.name()
            )));
        }
        Ok(())
    }
}
