//! Copies files to a host, and output from it.

use std::path::Path;
use std::time::Duration;

use tokio::fs::File;
use tokio::io::AsyncReadExt;
use tokio::sync::Semaphore;

use super::channel::Ending;
use super::{Call, ControlError, Session, exec};
use crate::digest::sha256;

const TIMEOUT: Duration = Duration::from_secs(300);

/// Limits concurrent uploads, because each one holds its file in memory.
static UPLOADS: Semaphore = Semaphore::const_new(16);

/// Prints the digest of the file `$1`, or nothing if it does not exist.
const DIGEST: &str = "[ ! -f \"$1\" ] || sha256sum <\"$1\"";

/// Atomically replaces the file `$1` with stdin and sets its mode to `$2`. Works for programs that
/// are running.
const WRITE: &str = "\
set -e
mkdir -p -- \"$(dirname -- \"$1\")\"
new=$(mktemp -- \"$1.XXXXXX\")
trap 'rm -f -- \"$new\"' EXIT
cat >\"$new\"
chmod \"$2\" \"$new\"
mv -f -- \"$new\" \"$1\"
trap - EXIT";

impl Session {
    /// Copies a local file to the host. Returns false if the host already has the same content.
    pub async fn upload(
        &self,
        local: &Path,
        remote: &str,
        mode: u32,
    ) -> Result<bool, ControlError> {
        let _upload = UPLOADS.acquire().await.expect("it is never closed");
        let content = tokio::fs::read(local)
            .await
            .map_err(|source| ControlError::Local {
                what: format!("cannot read {}", local.display()),
                source,
            })?;
        let digest = Call::script(DIGEST, [remote]).limit(TIMEOUT);
        let existing = self.run_with(digest).await?.stdout;
        if !existing.is_empty() && existing.starts_with(&sha256(&content)) {
            self.run(["chmod", &format!("{mode:o}"), remote]).await?;
            return Ok(false);
        }
        self.write_file(remote, content, mode).await?;
        Ok(true)
    }

    /// Runs a command, and writes its output to a local file.
    pub async fn download(&self, call: Call, local: &Path) -> Result<(), ControlError> {
        let mut channel = self.open_channel(&call.limit(TIMEOUT)).await?;
        let failed = |source| ControlError::Local {
            what: format!("cannot copy {} from {}", local.display(), self.name()),
            source,
        };
        let (mut file, mut errors) = (File::create(local).await.map_err(failed)?, String::new());
        let copying = tokio::io::copy_buf(&mut channel.stdout, &mut file);
        tokio::try_join!(copying, channel.stderr.read_to_string(&mut errors)).map_err(failed)?;
        let is_complete = match channel.ending.await {
            Ending::Exited(code) => code == Some(0),
            Ending::InStderr => exec::take_exit_code(&mut errors) == Ok(0),
            Ending::Lost(_) => false,
        };
        if !is_complete {
            return Err(failed(std::io::Error::other(errors.trim().to_owned())));
        }
        Ok(())
    }

    /// Writes a file on the host, creating missing folders.
    pub async fn write_file(
        &self,
        remote: &str,
        content: impl Into<Vec<u8>>,
        mode: u32,
    ) -> Result<(), ControlError> {
        let call = Call::script(WRITE, [remote, &format!("{mode:o}")]);
        self.run_with(call.stdin(content).limit(TIMEOUT))
            .await
            .map(drop)
    }
}
