//! Copies files to a host, and reads them.

use std::path::Path;

use ordeal_agent::requests::files::{
    ChangeFile, DigestFile, Extent, FileChange, MeasureFiles, ReadFile, WriteFile,
};
use tokio::io::BufReader;

use super::link::Streams;
use super::requests::Encoded;
use super::{ControlError, Session};
use crate::digest;

impl Session {
    /// Copies a local file to the host. Returns false if the host already has the same content.
    pub async fn upload(
        &self,
        local: &Path,
        remote: &str,
        mode: u32,
    ) -> Result<bool, ControlError> {
        let unreadable = |source| ControlError::Local {
            what: format!("cannot read {}", local.display()),
            source,
        };
        let path = local.to_owned();
        let opened = tokio::task::spawn_blocking(move || digest::open(&path)).await;
        let (file, digest) = opened
            .map_err(std::io::Error::other)
            .flatten()
            .map_err(unreadable)?;
        if let Some((_, its_mode)) = self
            .ask(DigestFile {
                path: remote.into(),
            })
            .await?
            .filter(|it| it.0 == digest)
        {
            if its_mode != mode {
                self.change_file(remote, FileChange::SetMode(mode)).await?;
            }
            return Ok(false);
        }
        let request = Encoded::new(&WriteFile {
            path: remote.into(),
            mode,
            digest: Some(digest),
        });
        let mut file = BufReader::with_capacity(1 << 20, tokio::fs::File::from(file));
        self.ask_with::<()>(
            request,
            Streams {
                input: Some(&mut file),
                ..Streams::default()
            },
        )
        .await?;
        Ok(true)
    }

    /// Writes a file on the host, creating missing folders.
    pub async fn write_file(
        &self,
        remote: &str,
        content: impl Into<Vec<u8>>,
        mode: u32,
    ) -> Result<(), ControlError> {
        self.feed(
            WriteFile {
                path: remote.into(),
                mode,
                digest: None,
            },
            &content.into(),
        )
        .await
    }

    pub async fn change_file(&self, remote: &str, change: FileChange) -> Result<(), ControlError> {
        self.ask(ChangeFile {
            path: remote.into(),
            change,
        })
        .await
    }

    /// None if the file is missing.
    pub async fn read_file(
        &self,
        remote: &str,
        extent: Extent,
    ) -> Result<Option<String>, ControlError> {
        let (exists, bytes) = self
            .fetch(ReadFile {
                path: remote.into(),
                extent,
            })
            .await?;
        Ok(exists.then(|| String::from_utf8_lossy(&bytes).into_owned()))
    }

    /// None if the file is missing.
    pub async fn file_size(&self, remote: &str) -> Result<Option<u64>, ControlError> {
        Ok(self
            .ask(MeasureFiles {
                paths: vec![remote.into()],
            })
            .await?
            .pop()
            .flatten())
    }

    /// The SHA-256 digest. None unless the path is a regular file.
    pub async fn file_digest(&self, remote: &str) -> Result<Option<String>, ControlError> {
        Ok(self
            .ask(DigestFile {
                path: remote.into(),
            })
            .await?
            .map(|it| it.0))
    }
}
