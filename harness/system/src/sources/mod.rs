//! The sources of servers: registries, and the user's own files.
//!
//! A source is fetched once into an archive in this machine's cache. Nodes unpack it into a folder
//! whose name depends on the packages and their versions, so versions lie side by side.

pub(crate) mod agent;
mod fetch;
mod machine;
mod pin;
pub(crate) mod tools;

use std::collections::BTreeMap;
use std::path::PathBuf;

use minijinja::value::Value;
use ordeal_control::digest::sha256;
use ordeal_yaml::cursor::Cursor;
use ordeal_yaml::source::YamlError;

use self::machine::Machine;
use self::pin::{Pin, Registry};
use crate::definition::Definition;
use crate::definition::origin::Origin;
use crate::template::Engine;

/// The folder of all servers on a node. `footprint.sh` knows it, too.
const HOME: &str = "/opt/ordeal-sources";

/// The variable that has the folder of each source.
const VARIABLE: &str = "sources";

/// The variable that describes this machine, unless a parameter has its name.
const MACHINE: &str = "machine";

type Parameters = BTreeMap<String, serde_json::Value>;

/// A source, with the origin that the parameters select.
#[derive(Debug)]
pub(crate) struct Chosen {
    pub(crate) name: String,
    from: Location,
    /// A source file to build with the packages, relative to the system file.
    main: Option<String>,
    /// The `Cargo.lock` for `main`.
    lock: Option<String>,
    /// Where the local files would be next to the system file.
    beside: BTreeMap<String, PathBuf>,
}

#[derive(Debug)]
enum Location {
    /// The first package is the server.
    Registry(Registry, Vec<Pin>),
    Path(String, Option<String>),
    Url(String, String),
}

/// Selects the origin of each source, and adds its Debian packages to the definition's. Returns the
/// sources to fetch, and the global variables of templates.
pub(crate) fn choose(
    definition: &mut Definition,
    parameters: &Parameters,
    root: &Cursor,
) -> Result<(Vec<Chosen>, Parameters), YamlError> {
    choose_on(Machine::this(), definition, parameters, root)
}

fn choose_on(
    machine: Machine,
    definition: &mut Definition,
    parameters: &Parameters,
    root: &Cursor,
) -> Result<(Vec<Chosen>, Parameters), YamlError> {
    let (install, mut globals) = (&mut definition.install, parameters.clone());
    let description = serde_json::json!(machine);
    globals.entry(MACHINE.into()).or_insert(description);
    if let Some(exec) = &mut definition.client.exec
        && !machine.apt
        && !exec.python_without_apt.is_empty()
    {
        exec.packages.clear();
        exec.python.append(&mut exec.python_without_apt);
    }
    if install.sources.is_empty() {
        return Ok((Vec::new(), globals));
    }
    let all_at = root.join("install").join(VARIABLE);
    if parameters.contains_key(VARIABLE) {
        return Err(all_at.error("a parameter is called `sources`, too; rename it"));
    }
    let engine = Engine::strict(&globals);
    let (mut chosen, mut folders) = (Vec::new(), serde_json::Map::new());
    for (name, origins) in &install.sources {
        let at = all_at.join(name.as_str());
        let is_allowed = |it: char| it.is_ascii_alphanumeric() || "-_".contains(it);
        if !name.starts_with(|it: char| it.is_ascii_alphabetic()) || !name.chars().all(is_allowed) {
            return Err(at.error("invalid name; expected letters, digits, `-` and `_`"));
        }
        let mut first = None;
        for (index, origin) in origins.iter().enumerate() {
            let at = at.join(index);
            at.check(check(origin, &engine))?;
            let when = origin.when.as_deref();
            if first.is_none() && at.check(engine.holds(when, &Value::from(())))? {
                first = Some((origin, at));
            }
        }
        let mut folder = None;
        if let Some((origin, at)) = first {
            install.packages.extend(origin.packages.clone());
            let source = at.check(Chosen::new(name, origin, &engine))?;
            folder = source.as_ref().map(Chosen::folder);
            chosen.extend(source);
        }
        folders.insert(name.clone(), folder.into());
    }
    globals.insert(VARIABLE.into(), folders.into());
    Ok((chosen, globals))
}

/// The registries that an origin names, each with the template of its packages.
fn registries(origin: &Origin) -> impl Iterator<Item = (Registry, &String)> {
    let all = [
        (Registry::Debian, &origin.debian),
        (Registry::Conda, &origin.conda),
        (Registry::Pypi, &origin.pypi),
        (Registry::Maven, &origin.maven),
        (Registry::Go, &origin.go),
        (Registry::Crate, &origin.rust_crate),
    ];
    all.into_iter()
        .filter_map(|(registry, packages)| Some((registry, packages.as_ref()?)))
}

/// Finds the mistakes that do not depend on the values of parameters.
fn check(origin: &Origin, engine: &Engine) -> Result<(), String> {
    engine.optional(origin.when.as_deref(), &[])?;
    let packages = registries(origin).map(|(_, packages)| packages);
    let places: Vec<&String> = packages.chain(&origin.path).collect();
    if places.len() > 1 || places.is_empty() && origin.packages.is_empty() {
        let keys = "`debian`, `conda`, `pypi`, `maven`, `go`, `crate` and `path`";
        return Err(format!("expected one of {keys}, or only `packages`"));
    }
    if origin.sha256.is_some() && origin.path.is_none() {
        return Err("`sha256` needs `path`; registries check their own packages".into());
    }
    if origin.main.is_some() && !registries(origin).any(|(registry, _)| registry.builds()) {
        return Err("`main` needs `maven`, `go` or `crate`".into());
    }
    if origin.lock.is_some() && (origin.rust_crate.is_none() || origin.main.is_none()) {
        return Err("`lock` needs `crate` and `main`".into());
    }
    let others = [&origin.sha256, &origin.main, &origin.lock];
    let mut templates = places.into_iter().chain(others.into_iter().flatten());
    templates.try_for_each(|template| engine.text(template, &[]).map(drop))
}

impl Chosen {
    /// None if the origin has only Debian packages to install.
    fn new(name: &str, origin: &Origin, engine: &Engine) -> Result<Option<Chosen>, String> {
        let render = |template: &String| engine.render(template, &Value::from(()));
        let from = if let Some((registry, packages)) = registries(origin).next() {
            Location::Registry(registry, registry.parse(&render(packages)?)?)
        } else if let Some(path) = &origin.path {
            let digest = origin.sha256.as_ref().map(render).transpose()?;
            Location::own(render(path)?, digest.filter(|it| !it.is_empty()))?
        } else {
            return Ok(None);
        };
        let lock = origin.lock.as_ref().map(render).transpose()?;
        Ok(Some(Chosen {
            name: name.to_owned(),
            from,
            main: origin.main.as_ref().map(render).transpose()?,
            lock: lock.filter(|it| !it.is_empty()),
            beside: BTreeMap::new(),
        }))
    }

    /// Resolves the paths of the local files.
    pub(crate) fn located(self, local: impl Fn(&str) -> PathBuf) -> Chosen {
        let beside = self.local_files().map(|it| (it.to_owned(), local(it)));
        let beside = beside.collect();
        Chosen { beside, ..self }
    }

    /// The folder on the nodes.
    pub(crate) fn folder(&self) -> String {
        format!("{HOME}/{}", self.id())
    }

    /// A short name that differs for all sources with different files.
    fn id(&self) -> String {
        let (label, identity) = match &self.from {
            Location::Registry(registry, pins) => {
                (pins[0].version.as_str(), registry.describe(pins))
            }
            Location::Path(path, _) => ("own", path.clone()),
            Location::Url(_, digest) => ("own", digest.clone()),
        };
        let digest = sha256(format!("{identity}\n{}", self.main().unwrap_or_default()).as_bytes());
        format!("{}-{label}-{}", self.name, &digest[..8])
    }

    /// The package of the server, and its version.
    pub(crate) fn version(&self) -> Option<(String, String)> {
        let Location::Registry(_, pins) = &self.from else {
            return None;
        };
        Some((pins[0].name.clone(), pins[0].version.clone()))
    }

    pub(crate) fn main(&self) -> Option<&str> {
        self.main.as_deref()
    }

    /// The files that a copy of the system file needs.
    pub(crate) fn local_files(&self) -> impl Iterator<Item = &str> {
        let path = match &self.from {
            Location::Path(path, _) => Some(path.as_str()),
            _ => None,
        };
        path.into_iter().chain(self.code())
    }

    /// The files from which the server is built.
    pub(crate) fn code(&self) -> impl Iterator<Item = &str> {
        self.main().into_iter().chain(self.lock.as_deref())
    }
}

impl Location {
    /// True if the same name can stand for other files later: the user's own, or a Maven snapshot that is built again.
    fn can_change(&self) -> bool {
        match self {
            Location::Path(..) => true,
            Location::Registry(Registry::Maven, pins) => {
                pins.iter().any(|pin| pin.version.ends_with("-SNAPSHOT"))
            }
            Location::Registry(..) | Location::Url(..) => false,
        }
    }

    fn own(path: String, digest: Option<String>) -> Result<Location, String> {
        let digest = digest.map(|digest| digest.to_lowercase());
        if let Some(digest) = &digest
            && (digest.len() != 64 || !digest.bytes().all(|it| it.is_ascii_hexdigit()))
        {
            return Err(format!(
                "invalid checksum `{digest}`; expected the 64 digits that `sha256sum` prints"
            ));
        }
        match (path.split_once("://"), digest) {
            _ if path.is_empty() => Err("the path is empty".into()),
            (None, digest) => Ok(Location::Path(path, digest)),
            (Some(("http" | "https", _)), Some(digest)) => Ok(Location::Url(path, digest)),
            (Some(("http" | "https", _)), None) => Err(
                "a URL needs a checksum; give the one that `sha256sum` prints as `sha256`".into(),
            ),
            (Some((scheme, _)), _) => Err(format!(
                "cannot download with `{scheme}`; expected a path, or an http or https URL"
            )),
        }
    }
}

#[cfg(test)]
mod tests;
