//! The local files that a system needs: uploads for its nodes, and its client program.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsStr;
use std::fs::File;
use std::io::Read as _;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, anyhow, bail};
use ordeal_control::cluster::Kind;
use ordeal_control::packages::ReleasePackage;
use ordeal_control::programs;

use super::folders;
use crate::sources::Chosen;
use crate::{Node, System};

/// Extensions that identify an argument of the client's command as a script file.
const SCRIPTS: [&str; 9] = ["py", "sh", "rb", "js", "mjs", "pl", "lua", "php", "jar"];

/// Further extensions of programs and their source code.
const OTHER_CODE: [&str; 10] = [
    "c", "cjs", "class", "clj", "cpp", "exs", "go", "java", "rs", "ts",
];

/// A file or a folder to copy to one node.
#[derive(Debug)]
pub struct NodeUpload {
    pub(super) from: String,
    pub(super) package: Option<ReleasePackage>,
    /// The path on the node.
    pub to: String,
    pub(super) mode: u32,
    /// The folder on this machine, if `from` names one.
    pub(super) folder: Option<PathBuf>,
}

impl System {
    /// True if the nodes unpack a server.
    pub fn has_sources(&self) -> bool {
        !self.sources.is_empty()
    }

    /// The files that a node gets.
    pub fn uploads(&self, node: &Node) -> Result<Vec<NodeUpload>> {
        let context = self.node_context(node);
        let invalid = |why: String| anyhow!("install: {why}");
        let render = |text: &str| self.engine.render(text, &context).map_err(invalid);
        let mut uploads = Vec::new();
        for upload in &self.definition.install.upload {
            let when = upload.when.as_deref();
            if !self.engine.holds(when, &context).map_err(invalid)? {
                continue;
            }
            let package = match &upload.package {
                Some(package) => Some(ReleasePackage::parse(&render(package)?).map_err(invalid)?),
                None => None,
            };
            let (from, to) = (render(&upload.from)?, render(&upload.to)?);
            let path = match &package {
                Some(package) => Some(package.folder().join(from.trim_start_matches('/'))),
                None => from.contains('/').then(|| self.local(&from)),
            };
            let folder = path.filter(|path| path.is_dir());
            if folder.is_some() {
                self.check_replaceable(&to).map_err(invalid)?;
            }
            uploads.push(NodeUpload {
                from,
                package,
                to,
                folder,
                mode: u32::from_str_radix(&upload.mode, 8)?,
            });
        }
        Ok(uploads)
    }

    /// The files that any node gets.
    pub(super) fn all_uploads(&self) -> Result<Vec<NodeUpload>> {
        let mut all = Vec::new();
        for node in &self.nodes {
            all.extend(self.uploads(node)?);
        }
        Ok(all)
    }

    /// Finds a file to upload on this machine.
    pub(super) fn locate(&self, upload: &NodeUpload, kind: Kind) -> Result<PathBuf> {
        let from = &upload.from;
        match (&upload.folder, &upload.package) {
            (Some(folder), _) => Ok(folder.clone()),
            (_, Some(package)) => existing(package.folder().join(from.trim_start_matches('/'))),
            _ if from.contains('/') => existing(self.local(from)),
            _ => find_program(from, &self.folder, kind),
        }
    }

    /// The SHA-256 digest of each file to upload, by path. Files in `cache` are not read again.
    pub fn digests(
        &self,
        kind: Kind,
        cache: &mut BTreeMap<String, String>,
    ) -> Result<BTreeMap<String, String>> {
        let sources = self.sources.iter().map(Chosen::digest);
        let mut digests: BTreeMap<String, String> = sources.collect::<Result<_>>()?;
        for upload in self.all_uploads()? {
            let file = self.locate(&upload, kind)?;
            let name = file.display().to_string();
            let digest = cache.entry(name.clone()).or_default();
            if digest.is_empty() && upload.folder.is_some() {
                *digest = folders::digest(&file)?;
            } else if digest.is_empty() {
                *digest = ordeal_control::digest::open(&file)
                    .with_context(|| format!("cannot read {name}"))?
                    .1;
            }
            digests.insert(name, digest.clone());
        }
        Ok(digests)
    }

    /// Checks that the client program and all uploads for hosts of this kind exist.
    pub fn check_files(&self, kind: Kind) -> Result<()> {
        for source in &self.sources {
            source.check_files()?;
        }
        if let Some(tls) = self
            .tls
            .as_ref()
            .filter(|_| self.definition.install.build.is_none())
        {
            tls.check().map_err(|why| anyhow!("tls: {why}"))?;
        }
        if self.definition.install.build.is_some() {
            // They are built before the run.
            return Ok(());
        }
        for upload in self.all_uploads()? {
            // Packages are downloaded before the run.
            if upload.package.is_none() {
                self.locate(&upload, kind)?;
            }
        }
        let Some(node) = self.nodes.first() else {
            return Ok(());
        };
        let argv = self.client_command(node)?;
        let Some((program, arguments)) = argv.split_first() else {
            return Ok(());
        };
        if program.contains('/') {
            existing(self.local(program)).context("client program")?;
        } else {
            let path = std::env::var_os("PATH").unwrap_or_default();
            let found = std::env::split_paths(&path).any(|folder| folder.join(program).is_file());
            if !found {
                bail!("client program {program} not found in the PATH");
            }
        }
        let is_script = |argument: &&String| {
            let path = Path::new(argument.as_str());
            let extension = path.extension().and_then(OsStr::to_str);
            let is_code = argument.contains(char::is_whitespace);
            !is_code
                && (argument.starts_with("./")
                    || argument.starts_with("../")
                    || extension.is_some_and(|extension| SCRIPTS.contains(&extension)))
        };
        for script in arguments.iter().filter(is_script) {
            existing(self.local(script)).context("client program")?;
        }
        Ok(())
    }

    /// The files that the definition names by a path relative to its own: uploads, client
    /// programs and certificates.
    pub fn relative_files(&self) -> Result<BTreeSet<PathBuf>> {
        let of_sources = self.sources.iter().flat_map(Chosen::local_files);
        let mut files: BTreeSet<PathBuf> = of_sources.map(PathBuf::from).collect();
        let mut seen = BTreeSet::new();
        for node in &self.nodes {
            for NodeUpload { from, folder, .. } in self.uploads(node)? {
                let path = PathBuf::from(&from);
                if from.contains('/') && path.is_relative() && seen.insert(from) {
                    let inside = folder.map(|it| folders::files(&it)).transpose()?;
                    files.extend(inside.iter().flatten().map(|file| path.join(file)));
                    files.insert(path);
                }
            }
            files.extend(self.client_command(node)?.into_iter().map(PathBuf::from));
        }
        for tls in self.definition.tls.iter().filter(|_| self.tls.is_some()) {
            let own = [&tls.authority, &tls.certificate, &tls.key];
            files.extend(own.into_iter().flatten().map(PathBuf::from));
        }
        files.retain(|file| file.is_relative() && self.local(file).is_file());
        Ok(files)
    }

    /// The scripts and jars that nodes get, relative to the system file, by their paths on the nodes. A file that
    /// only its owner may read, and nobody may run, is taken for private settings.
    pub(crate) fn uploaded_programs(&self) -> BTreeMap<String, PathBuf> {
        let uploads = self.nodes.iter().flat_map(|it| self.uploads(it)).flatten();
        let own = uploads
            .filter(|it| it.package.is_none() && it.from.contains('/') && it.mode & 0o177 != 0);
        let mut all = BTreeMap::new();
        for NodeUpload {
            from, to, folder, ..
        } in own.filter(|it| Path::new(&it.from).is_relative())
        {
            for file in folder.iter().flat_map(|it| folders::files(it)).flatten() {
                all.insert(
                    Path::new(&to).join(&file).display().to_string(),
                    Path::new(&from).join(file),
                );
            }
            all.insert(to, from.into());
        }
        all.retain(|_, file| is_program(&self.local(file)));
        all
    }

    /// Those of the [relative files](Self::relative_files) that are scripts, jars or source code of the test.
    pub fn own_programs(&self) -> BTreeSet<PathBuf> {
        let words = self
            .nodes
            .iter()
            .flat_map(|it| self.client_command(it))
            .flatten();
        let of_client = words.filter(|it| is_program(&self.local(it)));
        let built = self
            .sources
            .iter()
            .flat_map(Chosen::code)
            .map(str::to_owned);
        let named = of_client
            .chain(built)
            .map(PathBuf::from)
            .filter(|it| it.is_relative());
        named
            .chain(self.uploaded_programs().into_values())
            .collect()
    }

    /// The command that starts the client program. Empty if the client is not a program.
    pub(crate) fn client_command(&self, node: &Node) -> Result<Vec<String>> {
        let Some(exec) = &self.definition.client.exec else {
            return Ok(Vec::new());
        };
        let argv = self.engine.command(&exec.argv, &self.node_context(node));
        argv.map_err(|why| anyhow!("client: {why}"))
    }
}

fn is_program(file: &Path) -> bool {
    if !file.is_file() {
        return false;
    }
    let mut start = [0; 2];
    let read = File::open(file).and_then(|mut it| it.read_exact(&mut start));
    let has_extension = |it: &&str| file.extension() == Some(OsStr::new(it));
    read.is_ok() && (start == *b"#!" || SCRIPTS.iter().chain(&OTHER_CODE).any(has_extension))
}

fn existing(file: PathBuf) -> Result<PathBuf> {
    if !file.is_file() {
        bail!("file not found: {}", file.display());
    }
    Ok(file)
}

/// Finds a file by its path relative to the system file, or a program next to `ordeal` or in the
/// PATH. Statically linked builds are preferred for remote hosts, whose libc may differ.
pub fn find_program(name: &str, folder: &Path, kind: Kind) -> Result<PathBuf> {
    if name.contains('/') {
        return existing(folder.join(name));
    }
    let here = std::env::current_exe().context("cannot find the path of this program")?;
    let mut preferred = static_builds(&here)
        .into_iter()
        .filter(|_| kind != Kind::Lab)
        .map(|it| it.join(name));
    if let Some(file) = preferred
        .find(|it| it.is_file())
        .or_else(|| programs::find_own(name))
    {
        return Ok(file);
    }
    if folder.join(name).exists() {
        bail!(
            "there is no program {name} in the PATH; write `./{name}` for the one in {}",
            folder.display()
        );
    }
    let hint = match name {
        "ordeal-node-bugs" => {
            "get it with `cargo install --locked --git URL ordeal-node --features bugs`, from the URL that \
             ordeal came from; with the package ordeal-canaries; or, in a checkout, with \
             `cargo build --release --bin ordeal-node-bugs --features ordeal-node/bugs`"
        }
        _ => "build or install it first",
    };
    let here = here.display();
    bail!("{name} not found next to {here} or in the PATH; {hint}")
}

/// The folders of builds with an explicit `--target`: `target/TARGET/release`. musl builds are
/// always statically linked, gnu builds only on request.
fn static_builds(here: &Path) -> Vec<PathBuf> {
    let Some(target) = here.parent().and_then(Path::parent) else {
        return Vec::new();
    };
    let architecture = std::env::consts::ARCH;
    ["musl", "gnu"]
        .map(|libc| target.join(format!("{architecture}-unknown-linux-{libc}/release")))
        .to_vec()
}
