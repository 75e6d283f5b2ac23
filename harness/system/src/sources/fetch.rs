//! Fetches a source into this machine's cache, and unpacks it on nodes.

use std::ffi::OsString;
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result, bail};
use ordeal_control::digest::sha256;
use ordeal_control::packages::{self, ReleasePackage};
use ordeal_control::{Call, Session, secrets, user_state};
use tokio::sync::Semaphore;

use super::pin::{Pin, Registry};
use super::tools::{self, Failure};
use super::{Chosen, Location};

const FETCH: &str = include_str!("fetch.sh");
const UNPACK: &str = include_str!("unpack.sh");

const UNPACK_TIMEOUT: Duration = Duration::from_secs(900);

/// Limits concurrent uploads, because each one holds its archive in memory.
static UPLOADS: Semaphore = Semaphore::const_new(3);

impl Chosen {
    /// Checks that the user's files exist.
    pub(crate) fn check_files(&self) -> Result<()> {
        self.local_files()
            .try_for_each(|file| self.find(file).map(drop))
    }

    /// Finds a file next to the system file, or else in the working directory, where `--set` was typed.
    fn find(&self, name: &str) -> Result<PathBuf> {
        let beside = self.beside.get(name).and_then(|it| it.canonicalize().ok());
        let found = beside.or_else(|| Path::new(name).canonicalize().ok());
        found.with_context(|| format!("cannot find {name} next to the system file, or here"))
    }

    /// Puts the archive into the cache. Needs no network if it is there already.
    pub(crate) fn fetch(&self, progress: &dyn Fn(&str)) -> Result<()> {
        let cache = self.cache()?;
        let created = fs::create_dir_all(&cache).and_then(|()| File::create(cache.join("lock")));
        let lock = created.with_context(|| format!("cannot write to {}", cache.display()))?;
        // Another run may fetch it at the same time.
        lock.lock()?;
        let is_cached = ["digest", "files.tar"].map(|it| cache.join(it).is_file()) == [true; 2];
        if is_cached && !self.from.can_change() {
            return Ok(());
        }
        let what = match &self.from {
            Location::Registry(registry, pins) => registry.describe(pins),
            Location::Path(path, _) | Location::Url(path, _) => secrets::mask(path).to_string(),
        };
        self.install_clients(progress)?;
        progress(&format!("fetch {what}"));
        let packed = self.pack(&cache, &|line| match line.strip_prefix("private:") {
            Some(private) => progress(&format!(
                "{} in {what} is private, so only root can read it on the nodes; a daemon \
                 of another user needs `chmod -R a+rX` first",
                private.strip_prefix("./").unwrap_or("everything")
            )),
            None => progress(line),
        });
        packed.with_context(|| format!("cannot fetch {what}"))
    }

    fn pack(&self, cache: &Path, progress: &dyn Fn(&str)) -> Result<()> {
        let (kind, arguments): (&str, Vec<OsString>) = match &self.from {
            Location::Registry(Registry::Debian, pins) => {
                let folders = pins.iter().map(|pin| Ok(unpack_debian(pin)?.into()));
                ("debian", folders.collect::<Result<_>>()?)
            }
            Location::Registry(registry, pins) => {
                let packages = pins.iter().map(|pin| registry.spell(pin).into());
                (registry.key(), packages.collect())
            }
            Location::Path(path, digest) => {
                let digest = digest.clone().unwrap_or_default();
                ("path", vec![self.find(path)?.into(), digest.into()])
            }
            Location::Url(url, digest) => ("url", vec![url.into(), digest.into()]),
        };
        let mut all: Vec<OsString> = vec![kind.into(), (&self.name).into(), cache.into()];
        all.push(self.folder().into());
        for file in [self.main(), self.lock.as_deref()] {
            let file = file.map(|file| self.find(file)).transpose()?;
            all.push(file.unwrap_or_default().into());
        }
        all.extend(arguments);
        let Err(failure) = tools::run(FETCH, all, progress)? else {
            return Ok(());
        };
        let shown = match failure {
            Failure::Explained(why) => bail!("{}", secrets::mask(&why)),
            // Maven explains itself first, and then how to get help.
            Failure::Output(lines) if kind == "maven" => {
                lines[..lines.len().min(tools::ERROR_LINES / 2)].join("\n")
            }
            Failure::Output(lines) => tools::tail(&lines),
        };
        if matches!(self.from, Location::Registry(..)) {
            bail!(
                "check that this version exists there, and that this machine can build it. The client \
                 said:\n{shown}"
            );
        }
        bail!("{}", secrets::mask(&shown));
    }

    /// Installs the Debian packages of the missing programs that download and unpack the user's files.
    fn install_clients(&self, progress: &dyn Fn(&str)) -> Result<()> {
        let has = |file: &str| tools::find(file).is_some();
        let mut needed = match &self.from {
            Location::Url(..) => vec![("curl", "curl")],
            _ => vec![],
        };
        if let Location::Path(name, _) | Location::Url(name, _) = &self.from {
            let unpackers = [(".zip", ("unzip", "unzip")), (".xz", ("xz-utils", "xz"))];
            let unpackers = unpackers.into_iter().filter(|(end, _)| name.contains(end));
            needed.extend(unpackers.map(|(_, unpacker)| unpacker));
        }
        for (package, _) in needed.into_iter().filter(|(_, file)| !has(file)) {
            progress(&format!("install {package}, to fetch {}", self.name));
            packages::install(&[package]).map_err(anyhow::Error::msg)?;
        }
        Ok(())
    }

    /// The folder in the cache. It changes with the contents of `main` and `lock`, and with the processor.
    fn cache(&self) -> Result<PathBuf> {
        let mut name = format!("{}-{}", self.id(), std::env::consts::ARCH);
        for file in self.main().into_iter().chain(self.lock.as_deref()) {
            name = format!("{name}-{}", &sha256(&fs::read(self.find(file)?)?)[..8]);
        }
        // The same relative path can name the servers of several projects.
        if let Location::Path(path, _) = &self.from {
            let path = self.find(path)?.into_os_string();
            name = format!("{name}-{}", &sha256(path.as_encoded_bytes())[..8]);
        }
        let cache = user_state::cache_folder().join("sources").join(name);
        Ok(std::path::absolute(cache)?)
    }

    /// The folder on the nodes, and the SHA-256 digest of the archive.
    pub(crate) fn digest(&self) -> Result<(String, String)> {
        let digest = fs::read_to_string(self.cache()?.join("digest"));
        let digest = digest.with_context(|| format!("{} was not fetched", self.id()))?;
        Ok((self.folder(), digest.trim().to_owned()))
    }

    /// Unpacks the archive on a host. Returns false if the host already has the same files.
    pub(crate) async fn place(&self, session: &Session) -> Result<bool> {
        let (folder, digest) = self.digest()?;
        let failure = || format!("cannot install {} on {}", self.name, session.name());
        let processor = match self.from {
            Location::Registry(Registry::Maven, _) | Location::Path(..) | Location::Url(..) => "",
            Location::Registry(..) => std::env::consts::ARCH,
        };
        let check = Call::script(UNPACK, ["check", &folder, &digest, processor]);
        if session.run_with(check).await.with_context(failure)?.stdout == "current\n" {
            return Ok(false);
        }
        let _upload = UPLOADS.acquire().await.expect("it is never closed");
        let archive = tokio::fs::read(self.cache()?.join("files.tar")).await;
        let unpack = Call::script(UNPACK, ["unpack", &folder, &digest]);
        let unpack = unpack.stdin(archive.with_context(failure)?);
        let unpacked = session.run_with(unpack.limit(UNPACK_TIMEOUT)).await;
        unpacked.with_context(failure)?;
        Ok(true)
    }
}

/// Returns the folder with the files of a Debian package.
fn unpack_debian(pin: &Pin) -> Result<PathBuf> {
    let package = ReleasePackage::parse(&pin.name).map_err(anyhow::Error::msg)?;
    if package.version().is_none() {
        package.unpack().map_err(anyhow::Error::msg)?;
    }
    let version = package.version().unwrap_or_default();
    let without_epoch = version.split_once(':').map_or(&*version, |(_, rest)| rest);
    let rest = without_epoch.strip_prefix(&pin.version);
    if !rest.is_some_and(|rest| rest.is_empty() || rest.starts_with(['-', '+', '~'])) {
        bail!(
            "Debian {} has version {version} of {}",
            package.release,
            package.name
        );
    }
    Ok(package.folder())
}
