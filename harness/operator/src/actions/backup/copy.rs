//! The two ways to get a node's data as a compressed tar archive. None holds the archive in memory.

use std::fs::File;
use std::io::Write as _;

use anyhow::{Context as _, ensure};
use flate2::Compression;
use flate2::write::GzEncoder;
use ordeal_agent::requests::files::{Extent, ReadFile};
use ordeal_control::cluster::Host;
use ordeal_control::{Call, Session};
use ordeal_system::BackupDefinition;

use super::TIMEOUT;
use super::staging::{self, COPY, FOLDER};
use crate::job::{Event, Job};
use crate::raft_node::RaftNode;

/// The size of one transfer.
const CHUNK_BYTES: u64 = 6 << 20;

impl Job<'_> {
    /// `ordeal-node` sends its state while it serves.
    pub(super) async fn copy_streamed(&self, host: &Host, archive: &File) -> anyhow::Result<()> {
        let operator = self.operator;
        let node = RaftNode::new(&operator.system, operator.node(host))?;
        let mut download = node.backup(operator.site.token.as_deref()).await?;
        // The node keeps replaced values until the end, so speed matters more than size.
        let mut archive = GzEncoder::new(archive, Compression::fast());
        let mut received = 0;
        let cut_off = || format!("the transfer from {} was cut off", host.name);
        while let Some(piece) = download.piece().await.with_context(cut_off)? {
            archive.write_all(&piece)?;
            received += piece.len() as u64;
            self.show_transfer(received, download.length.unwrap_or(received))?;
        }
        self.user.tell(Event::ProgressEnded);
        archive.finish()?;
        Ok(())
    }

    /// The system file says how to copy the data.
    pub(super) async fn copy_by_commands(
        &self,
        host: &Host,
        commands: &BackupDefinition,
        archive: &File,
    ) -> anyhow::Result<()> {
        let session = self.operator.session(host)?;
        let copying = async {
            for (key, command) in [("save", &commands.save), ("verify", &commands.verify)] {
                self.run_on_copy(
                    &self.operator.system,
                    self.operator.node(host),
                    key,
                    command,
                )
                .await?;
            }
            let packed = format!("{FOLDER}/packed");
            let pack = Call::new(["tar", "-C", FOLDER, "-czf", &packed, COPY]);
            session.run_with(pack.limit(TIMEOUT)).await?;
            self.fetch(session, &packed, archive).await
        };
        staging::with_folder(session, copying).await
    }

    async fn fetch(&self, session: &Session, remote: &str, mut to: &File) -> anyhow::Result<()> {
        let lost = || {
            format!(
                "{remote} on {} has changed during the transfer",
                session.name()
            )
        };
        let size = session.file_size(remote).await?.with_context(lost)?;
        let mut offset = 0;
        while offset < size {
            let request = ReadFile {
                path: remote.into(),
                extent: Extent::Range {
                    offset,
                    bytes: CHUNK_BYTES,
                },
            };
            let (_, chunk) = session.fetch(request).await?;
            ensure!(!chunk.is_empty(), lost());
            to.write_all(&chunk)?;
            offset += chunk.len() as u64;
            self.show_transfer(offset, size)?;
        }
        self.user.tell(Event::ProgressEnded);
        Ok(())
    }

    /// Fails after Ctrl-C, unless the transfer is complete.
    fn show_transfer(&self, done: u64, all: u64) -> anyhow::Result<()> {
        let what = "fetch bytes";
        self.user.tell(Event::Progress { what, done, all });
        ensure!(done == all || !self.steps.is_interrupted(), "interrupted");
        Ok(())
    }
}
