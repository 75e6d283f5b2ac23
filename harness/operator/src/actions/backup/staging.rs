//! Runs the commands in the section `backup` of a system file.

use anyhow::Context as _;
use ordeal_agent::requests::files::FileChange;
use ordeal_control::{Call, Session};
use ordeal_system::{Argument, Node, System};

use super::TIMEOUT;
use crate::job::{Event, Job};

/// Holds the copy on a host during a backup or a restore. The next one removes what an interrupted one has left.
pub(super) const FOLDER: &str = "/var/lib/ordeal/staging";
/// The name of the copy in that folder, and in the archive.
pub(super) const COPY: &str = "copy";

/// Provides an empty [`FOLDER`] for some work.
pub(super) async fn with_folder(
    session: &Session,
    work: impl Future<Output = anyhow::Result<()>>,
) -> anyhow::Result<()> {
    session
        .change_file(FOLDER, FileChange::RenewFolder(0o700))
        .await?;
    let done = work.await;
    let removed = session.change_file(FOLDER, FileChange::RemoveFolder).await;
    done.and(removed.map_err(Into::into))
}

impl Job<'_> {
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
