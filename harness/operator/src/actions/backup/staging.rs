//! Runs the commands in the section `backup` of a system file.

use anyhow::Context as _;
use ordeal_agent::requests::files::FileChange;
use ordeal_control::{Call, Session};
use ordeal_store::exit::Refused;
use ordeal_system::{Argument, Node, System};

use super::TIMEOUT;
use crate::job::{Event, Job};

/// Holds the copy on a host during a backup or a restore. The next one removes what an interrupted one has left.
pub(super) const FOLDER: &str = "/var/lib/ordeal/staging";
/// The name of the copy in that folder, and in the archive.
pub(super) const COPY: &str = "copy";

/// Provides an empty [`FOLDER`] for some work.
pub(super) async fn with_folder<T>(
    session: &Session,
    work: impl Future<Output = anyhow::Result<T>>,
) -> anyhow::Result<T> {
    session
        .change_file(FOLDER, FileChange::RenewFolder(0o700))
        .await?;
    let done = work.await;
    let removed = session.change_file(FOLDER, FileChange::RemoveFolder).await;
    let done = done?;
    removed?;
    Ok(done)
}

impl Job<'_> {
    /// Runs `backup.check` for the data of a server with this version. Returns its objections to a restore.
    pub(super) async fn check_tools(
        &self,
        system: &System,
        node: &Node,
        version: &str,
    ) -> anyhow::Result<Vec<String>> {
        let Some(check) = system
            .definition
            .backup
            .as_ref()
            .and_then(|backup| backup.check.as_ref())
        else {
            return Ok(Vec::new());
        };
        let argv = system.backup_command(check, node, &format!("{FOLDER}/{COPY}"));
        let environment = ["env".into(), format!("ORDEAL_SERVER_VERSION={version}")];
        let call = Call::new(
            environment
                .into_iter()
                .chain(argv.map_err(anyhow::Error::msg)?),
        );

        let output = self.operator.control.host(&node.name).attempt(call).await?;
        anyhow::ensure!(
            output.code == Some(0),
            Refused(format!("refused: {}: {}", node.name, output.stderr.trim()))
        );
        Ok(output
            .stdout
            .lines()
            .map(|line| format!("{}: {line}", node.name))
            .collect())
    }

    /// `key` names the command in the system file.
    pub(super) async fn run_on_copy(
        &self,
        system: &System,
        node: &Node,
        key: &str,
        command: &[Argument],
    ) -> anyhow::Result<()> {
        let failed = || {
            format!(
                "`backup.{key}` of the system file has failed on {}",
                node.name
            )
        };
        let argv = system.backup_command(command, node, &format!("{FOLDER}/{COPY}"));
        let call = Call::new(argv.map_err(anyhow::Error::msg).with_context(failed)?);
        let session = self.operator.control.host(&node.name);
        let output = session
            .attempt(call.limit(TIMEOUT))
            .await
            .with_context(failed)?;
        for line in output.stdout.lines() {
            self.user
                .tell(Event::Note(&format!("{}: {line}", node.name)));
        }
        let end = output
            .code
            .map_or("a signal".into(), |code| format!("exit code {code}"));
        anyhow::ensure!(
            output.code == Some(0),
            "{} with {end}: {}",
            failed(),
            output.stderr.trim()
        );
        Ok(())
    }
}
