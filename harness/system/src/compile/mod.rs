//! Compiles a system file to a [`System`].
//!
//! All templates must compile, and the outcome rules of every operation must cover every response.

mod stored;
mod templates;

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::sync::Arc;

use minijinja::value::Value;
use ordeal_control::{memory, secrets};
use ordeal_yaml::cursor::Cursor;
use ordeal_yaml::source::{Source, YamlError};

use crate::definition::Definition;
use crate::definition::extends::{self, Bases};
use crate::definition::parameters::check_parameters;
use crate::template::Engine;
use crate::tls::Tls;
use crate::{Node, Services, System, roles, secrecy, services};

/// Compiles a system file for a cluster with these nodes. The caller reports mistakes in `with`, with
/// [`check_parameters`].
pub fn compile(
    source: &Source,
    with: &BTreeMap<String, serde_json::Value>,
    nodes: Vec<Node>,
) -> Result<System, YamlError> {
    let source = &*with_secrets(source);
    let Some((merged, bases)) = extends::merge(source)? else {
        return compile_merged(source, Bases::default(), with, nodes);
    };
    compile_merged(&merged.source, bases, with, nodes).map_err(|error| merged.locate(error))
}

/// The original of a run's masked copy, if this user has it. Otherwise a masked parameter needs a value.
fn with_secrets(source: &Source) -> Cow<'_, Source> {
    let is_masked = source.text.contains(secrets::MASK);
    match is_masked.then(|| secrets::originals::recall(&source.file)) {
        Some(Ok(text)) => Cow::Owned(Source {
            file: source.file.clone(),
            text,
        }),
        _ => Cow::Borrowed(source),
    }
}

/// True if a system file, or one that it extends, has a parameter.
pub fn has_parameter(source: &Source, name: &str) -> bool {
    let merged = extends::merge(source).ok().flatten();
    let source = merged.as_ref().map_or(source, |(merged, _)| &merged.source);
    source
        .parse::<Definition>()
        .is_ok_and(|it| it.parameters.contains_key(name))
}

/// Files on the hosts are named after the system.
fn check_name(name: &str) -> Result<(), String> {
    const BYTES_MAX: usize = 200;
    let is_allowed = |it: char| it != '/' && !it.is_control();
    if matches!(name, "" | "." | "..") || name.len() > BYTES_MAX || !name.chars().all(is_allowed) {
        return Err(format!(
            "files are named after the system, so its name has 1 to {BYTES_MAX} bytes, has no `/` and no \
             control character, and is not `.` or `..`"
        ));
    }
    Ok(())
}

/// Compiles a text that includes all that it extends.
fn compile_merged(
    source: &Source,
    bases: Bases,
    with: &BTreeMap<String, serde_json::Value>,
    mut nodes: Vec<Node>,
) -> Result<System, YamlError> {
    let mut definition: Definition = source.parse()?;
    definition.type_defaults(&source.text);
    stored::upgrade(&mut definition);
    let mut parameters = definition.parameters.clone();
    parameters.extend(definition.typed(with));
    let root = Cursor::root(source);
    root.join("name").check(check_name(&definition.name))?;
    secrecy::register(&definition, &parameters, source)?;
    let (sources, mut globals) = crate::sources::choose(&mut definition, &parameters, &root)?;
    let services = services::adopt(&mut definition, &mut nodes, &root)?;
    if services == Services::None {
        roles::assign(&definition, &Engine::strict(&parameters), &mut nodes, &root)?;
    }
    globals.extend(roles::variable(&definition, &nodes));
    let strict = Engine::strict(&globals);
    if let Some(when) = definition.groups.as_ref().and_then(|it| it.when.as_ref()) {
        let at = root.join("groups").join("when");
        if !at.check(strict.constant(&when.0))?.is_true() {
            definition.groups = None;
        }
    }
    if let Some(when) = definition.raft.as_ref().and_then(|it| it.when.as_ref()) {
        let at = root.join("raft").join("when");
        let condition = at.check(strict.expression(&when.0, &["nodes"]))?;
        let nodes = Value::from(minijinja::value::Serde(&nodes));
        if !at
            .check(condition.eval(&minijinja::context! { nodes }))?
            .is_true()
        {
            definition.raft = None;
        }
    }
    for (index, folder) in definition.data.iter_mut().enumerate() {
        let at = root.join("data").join(index);
        let template = at.check(strict.text(folder, &[]))?;
        *folder = at.check(template.render(&Value::from(())))?.into_owned();
        if !is_safe_to_empty(folder) {
            return Err(at.error(format!(
                "invalid data folder `{folder}`; it is emptied before a run, so the path must be \
                 absolute and at least two levels deep, and not a shared folder such as /var/lib"
            )));
        }
    }
    let mut system = System {
        unpromised_workloads: unpromised_workloads(&definition, &strict, &root)?,
        sources: Vec::new(),
        engine: Engine::new(&globals).among(nodes.iter().flat_map(Node::addresses)),
        definition,
        parameters,
        nodes,
        source: source.clone(),
        folder: extends::folder_of(&source.file).to_owned(),
        bases,
        services,
        tls: None,
        private_files: BTreeMap::new(),
        backup_tools: Vec::new(),
        gate: Arc::default(),
    };
    let sources = sources
        .into_iter()
        .map(|it| it.located(|path| system.local(path)));
    let backup = system.definition.backup.iter();
    let tools: Vec<&String> = backup.flat_map(|backup| &backup.sources).collect();
    (system.backup_tools, system.sources) =
        sources.partition(|source| tools.contains(&&source.name));
    system.tls = tls(&mut system, &strict, &root.join("tls"))?;
    memory::guard(&source.file, || templates::check(&system, &strict, &root))?;
    Ok(system)
}

fn unpromised_workloads(
    definition: &Definition,
    engine: &Engine,
    root: &Cursor,
) -> Result<Vec<String>, YamlError> {
    let mut unpromised = Vec::new();
    for (workload, condition) in &definition.promises.only_if {
        let at = root
            .join("promises")
            .join("only_if")
            .join(workload.as_str());
        if !at.check(engine.constant(&condition.0))?.is_true() {
            unpromised.push(workload.clone());
        }
    }
    Ok(unpromised)
}

/// Renders the templates of `tls` that only depend on the parameters. None if it is switched off.
fn tls(system: &mut System, engine: &Engine, at: &Cursor) -> Result<Option<Arc<Tls>>, YamlError> {
    let Some(tls) = &mut system.definition.tls else {
        return Ok(None);
    };
    if let Some(when) = &tls.when
        && !at.join("when").check(engine.constant(&when.0))?.is_true()
    {
        return Ok(None);
    }
    for (key, text) in [
        ("folder", &mut tls.folder),
        ("authority", &mut tls.authority),
        ("certificate", &mut tls.certificate),
        ("key", &mut tls.key),
        ("server-name", &mut tls.server_name),
    ] {
        let Some(text) = text else { continue };
        let template = at.join(key).check(engine.text(text, &[]))?;
        *text = at
            .join(key)
            .check(template.render(&Value::from(())))?
            .into_owned();
    }
    let tls = tls.clone();
    let own = match (&tls.folder, &tls.authority, &tls.certificate, &tls.key) {
        (Some(folder), None, None, None) if folder.starts_with('/') => Vec::new(),
        (Some(_), None, None, None) => {
            return Err(at.join("folder").error("expected an absolute path"));
        }
        (None, Some(authority), None, None) => vec![authority],
        (None, Some(authority), Some(certificate), Some(key)) => vec![authority, certificate, key],
        _ => {
            return Err(at.error(
                "needs either `folder`, or `authority` with both or neither of `certificate` and `key`",
            ));
        }
    };
    let own = own
        .into_iter()
        .map(|file| std::path::absolute(system.local(file)));
    let own = at.check(
        own.collect::<Result<_, _>>()
            .map_err(|error| error.to_string()),
    )?;
    let compiled = Tls::new(own, tls.server_name.as_deref());
    Ok(Some(Arc::new(at.join("server-name").check(compiled)?)))
}

/// Protects folders such as `/var`, because data folders are emptied before a run.
fn is_safe_to_empty(folder: &str) -> bool {
    let names: Vec<&str> = folder
        .split('/')
        .filter(|name| !matches!(*name, "" | "."))
        .collect();
    let is_shared = matches!(
        names[..],
        [] | [_] | ["home" | "usr", _] | ["var", "lib" | "log" | "cache" | "tmp" | "run"]
    );
    folder.starts_with('/') && !folder.contains("..") && !is_shared
}

impl System {
    /// The same system with some parameters changed.
    pub fn with(&self, changes: &BTreeMap<String, serde_json::Value>) -> Result<System, String> {
        check_parameters(&self.definition, changes).map_err(|(_, why)| why)?;
        let mut parameters = self.parameters.clone();
        parameters.extend(changes.clone());
        let (bases, nodes) = (self.bases.clone(), self.nodes.clone());
        let system = compile_merged(&self.source, bases, &parameters, nodes);
        let system = system.map_err(|error| error.to_string())?;
        let mut pairs = self.nodes.iter().zip(&system.nodes);
        if let Some((node, _)) = pairs.find(|(old, new)| old.roles != new.roles) {
            return Err(format!(
                "these parameters would change the roles of {}",
                node.name
            ));
        }
        if self.tls.is_some() != system.tls.is_some() {
            return Err("these parameters would switch `tls`, which clients cannot follow".into());
        }
        Ok(system)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_top_level_folder_is_never_a_data_folder() {
        assert!(is_safe_to_empty("/srv/db/"));
        for folder in [
            "/var/lib/",
            "/usr/lib",
            "/var",
            "/var/",
            "//",
            "/./var",
            "/var/x/..",
            "var/lib/x",
        ] {
            assert!(!is_safe_to_empty(folder), "{folder}");
        }
    }
}
