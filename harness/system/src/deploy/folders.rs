//! Uploads of folders. A folder travels as one archive, which keeps permissions and symbolic links.

use std::fmt::Write as _;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result, bail};
use ordeal_agent::requests::files::FileChange;
use ordeal_control::digest::{self, sha256};
use ordeal_control::{Call, Session};
use tokio::sync::Semaphore;

use crate::{Node, System};

const FILES_MAX: usize = 100_000;
const GIBIBYTES_MAX: u64 = 2;
const TIMEOUT: Duration = Duration::from_secs(600);

/// Limits concurrent uploads, because each one holds its archive in memory.
static UPLOADS: Semaphore = Semaphore::const_new(2);

impl System {
    /// The folders that a deployment empties on a node: those for the data, and those that it uploads.
    pub fn emptied_folders(&self, node: &Node) -> Result<Vec<String>> {
        let uploads = self.uploads(node)?.into_iter();
        let uploaded = uploads.filter(|it| it.folder.is_some()).map(|it| it.to);
        Ok(self
            .definition
            .data
            .iter()
            .cloned()
            .chain(uploaded)
            .collect())
    }

    /// Checks that nothing is lost if an upgrade replaces a folder.
    pub(super) fn check_replaceable(&self, folder: &str) -> Result<(), String> {
        if !folder.starts_with('/') || folder.contains("..") {
            return Err(format!(
                "cannot upload a folder to `{folder}`; expected an absolute path"
            ));
        }
        let definition = &self.definition;
        let kept = definition.data.iter().chain(&definition.secret);
        let kept = kept.chain(definition.tls.iter().flat_map(|tls| &tls.folder));
        let mut kept = kept.chain(definition.daemons().map(|(_, daemon)| &daemon.log));
        match kept.find(|path| Path::new(path).starts_with(folder)) {
            Some(path) => Err(format!(
                "cannot upload a folder to {folder}: it would replace {path}; name a folder of its own"
            )),
            None => Ok(()),
        }
    }

    /// Replaces a folder on a host.
    pub(super) async fn upload_folder(
        &self,
        session: &Session,
        from: &Path,
        to: &str,
        mode: u32,
    ) -> Result<()> {
        let _upload = UPLOADS.acquire().await.expect("it is never closed");
        let folder = from.to_owned();
        let packed = tokio::task::spawn_blocking(move || crate::archive::pack(&folder)).await?;
        let packed = packed.with_context(|| format!("cannot pack {}", from.display()))?;
        self.empty_folder(session, to).await?;
        let call = Call::new(["tar", "-C", to, "--no-same-owner", "-xmpf", "-"]);
        session.run_with(call.stdin(packed).limit(TIMEOUT)).await?;
        session.change_file(to, FileChange::SetMode(mode)).await?;
        // A power cut must not lose the system's programs.
        Ok(session.change_file(to, FileChange::Sync).await?)
    }
}

/// The files in a folder, relative to it and in order. Links that stay inside it are followed.
pub(super) fn files(folder: &Path) -> Result<Vec<PathBuf>> {
    let mut walk = Walk::default();
    let walked = folder.canonicalize().map_err(Into::into);
    let walked = walked.and_then(|top| walk.visit(top, Path::new("")));
    walked.with_context(|| format!("cannot upload {}", folder.display()))?;
    walk.files.sort();
    Ok(walk.files)
}

/// A digest of the names and the contents of the files in a folder.
pub(super) fn digest(folder: &Path) -> Result<String> {
    let mut listing = String::new();
    for name in files(folder)? {
        let file = folder.join(&name);
        let (_, own) =
            digest::open(&file).with_context(|| format!("cannot read {}", file.display()))?;
        writeln!(listing, "{own}  {}", name.display())?;
    }
    Ok(sha256(listing.as_bytes()))
}

#[derive(Default)]
struct Walk {
    /// The real paths of the folders that are being listed, from the top.
    open: Vec<PathBuf>,
    files: Vec<PathBuf>,
    entries: usize,
    bytes: u64,
}

impl Walk {
    fn visit(&mut self, real: PathBuf, name: &Path) -> Result<()> {
        let entries = fs::read_dir(&real)?;
        self.open.push(real);
        for entry in entries {
            let entry = entry?;
            self.entries += 1;
            self.bytes += entry.metadata()?.len();
            if self.entries > FILES_MAX || self.bytes > GIBIBYTES_MAX << 30 {
                bail!("a folder can have at most {FILES_MAX} files and {GIBIBYTES_MAX} GiB");
            }
            let name = name.join(entry.file_name());
            match entry.path().canonicalize() {
                Ok(real) if !real.starts_with(&self.open[0]) || self.open.contains(&real) => {}
                Ok(real) if real.is_dir() => self.visit(real, &name)?,
                Ok(real) if real.is_file() => self.files.push(name),
                _ => {}
            }
        }
        self.open.pop();
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::symlink;

    use super::*;

    #[test]
    fn links_are_followed_unless_they_lead_outside_or_in_a_circle() {
        let top = tempfile::tempdir().unwrap();
        let folder = top.path().join("dist");
        fs::create_dir_all(folder.join("v1")).unwrap();
        fs::write(folder.join("v1/server"), "1").unwrap();
        fs::write(top.path().join("private"), "").unwrap();
        for (link, target) in [
            ("current", "v1"),
            ("v1/top", ".."),
            ("outside", "../private"),
            ("dangling", "nothing"),
        ] {
            symlink(target, folder.join(link)).unwrap();
        }
        let expected = ["current/server", "v1/server"].map(PathBuf::from);
        assert_eq!(files(&folder).unwrap(), expected);

        let before = digest(&folder).unwrap();
        fs::write(folder.join("v1/server"), "2").unwrap();
        assert_ne!(digest(&folder).unwrap(), before);
    }
}
