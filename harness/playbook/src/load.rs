//! Loads and checks playbooks.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use ordeal_control::secrets;
use ordeal_yaml::source::{self, Document, Source, YamlError};

use super::named::find;
use super::parameters::Parameter;
use super::system_ref::{OF_SYSTEM, system_parameters};
use super::{Playbook, Scalar, lint, parameters, programs};

const INCLUDE_DEPTH_MAX: usize = 8;

#[derive(Debug, Clone)]
pub struct Loaded {
    pub playbook: Playbook,
    /// The file and text, to report the position of later errors.
    pub source: Source,
    pub parameters: BTreeMap<String, String>,
    /// The files of the included playbooks.
    pub included: Vec<PathBuf>,
}

impl Loaded {
    /// Checks a playbook that was built as a value, as [`parse`] checks a text. Its own text is written for the
    /// run's folder and for the positions of errors.
    pub fn of(playbook: Playbook, file: PathBuf) -> Result<Loaded, YamlError> {
        let playbook = resolved(playbook);
        let text = source::write(&playbook);
        checked(playbook, Source { file, text })
    }

    /// The path of its nemesis program, if it has one.
    pub fn nemesis_file(&self) -> Option<PathBuf> {
        Some(self.folder().join(&self.playbook.nemesis.as_ref()?.file))
    }

    /// The folder of the playbook, to which its paths are relative.
    pub fn folder(&self) -> PathBuf {
        self.source
            .file
            .parent()
            .unwrap_or(Path::new(""))
            .to_owned()
    }

    /// Writes the text again after a change to the playbook, and checks it.
    pub fn written_again(&self) -> Result<Loaded, YamlError> {
        let source = Source {
            file: self.source.file.clone(),
            text: source::write(&resolved(self.playbook.clone())),
        };
        let parsed = parse(source)?;
        Ok(Loaded {
            parameters: self.parameters.clone(),
            included: self.included.clone(),
            ..parsed
        })
    }
}

/// Removes the keys whose values the playbook already contains.
fn resolved(playbook: Playbook) -> Playbook {
    Playbook {
        include: Vec::new(),
        parameters: BTreeMap::new(),
        secrets: Vec::new(),
        ..playbook
    }
}

/// Loads a playbook and checks it. `set` overrides the defaults of its parameters, and with names
/// such as `system.port` those of its system. The prefix is only needed if both have the name.
pub fn load(file: &Path, set: &BTreeMap<String, String>) -> Result<Loaded, YamlError> {
    let mut source = Source::read(&find(file)?)?;
    if let Ok(Document::System) = source.kind() {
        let message = "this file describes a system, not a playbook";
        let hint = format!("try it with `ordeal try {}`", file.display());
        return Err(source.at(None, message.into(), Some(hint)));
    }
    if source.text.contains(secrets::MASK) {
        source.text = secrets::originals::recall(&source.file).map_err(|why| {
            let message = format!("the secret parameters of this copy are not stored: {why}");
            source.at(None, message, Some("run the original playbook".into()))
        })?;
    }
    let (mut defaults, mut included) = (BTreeMap::new(), Vec::new());
    add_defaults(&source, set, 0, &mut defaults, &mut included)?;
    let (own, mut of_system): (BTreeMap<_, _>, BTreeMap<_, _>) = set
        .clone()
        .into_iter()
        .partition(|(name, _)| defaults.contains_key(name));
    let mut parameters = parameters::values(&source, &defaults, &own)?;
    let mut loaded = parse(resolve(&source, &parameters, 0)?)?;
    for (name, value) in of_system
        .clone()
        .into_iter()
        .filter(|it| !it.0.starts_with(OF_SYSTEM))
    {
        let system = ordeal_system::find(&loaded.playbook.system.name, &loaded.folder());
        if !system.is_ok_and(|it| ordeal_system::has_parameter(&it, &name)) {
            return Err(parameters::unknown(&source, &defaults, &name));
        }
        of_system.remove(&name);
        of_system
            .entry(format!("{OF_SYSTEM}{name}"))
            .or_insert(value);
    }
    loaded
        .playbook
        .system
        .with
        .extend(system_parameters(&of_system));
    parameters.extend(of_system);
    Ok(Loaded {
        parameters,
        included,
        ..loaded
    })
}

/// Reads a playbook with the defaults of its parameters. Checks nothing, and runs no program.
pub fn peek(file: &Path) -> Result<Playbook, YamlError> {
    let (source, set, mut defaults) = (Source::read(file)?, BTreeMap::new(), BTreeMap::new());
    add_defaults(&source, &set, 0, &mut defaults, &mut Vec::new())?;
    resolve(&source, &parameters::values(&source, &defaults, &set)?, 0)?.parse()
}

/// Parses and checks a playbook whose parameters and includes are already resolved. Runs its workload
/// programs to get their descriptions.
pub fn parse(source: Source) -> Result<Loaded, YamlError> {
    checked(source.parse()?, source)
}

fn checked(mut playbook: Playbook, source: Source) -> Result<Loaded, YamlError> {
    playbook.system.keep_spellings(&source);
    programs::describe(&mut playbook, &source)?;
    lint::check(&playbook, &source)?;
    Ok(Loaded {
        playbook,
        source,
        parameters: BTreeMap::new(),
        included: Vec::new(),
    })
}

/// The keys of a playbook that are read before all others.
#[derive(Default, serde::Deserialize)]
#[serde(default)]
struct Head {
    include: Vec<String>,
    parameters: BTreeMap<String, Scalar>,
    secrets: Vec<String>,
}

const HEAD_KEYS: [&str; 3] = ["include", "parameters", "secrets"];

/// Adds the parameters of a playbook and of those that it includes. The first default wins. Also
/// adds the included files.
fn add_defaults(
    source: &Source,
    set: &BTreeMap<String, String>,
    depth: usize,
    defaults: &mut BTreeMap<String, Parameter>,
    files: &mut Vec<PathBuf>,
) -> Result<(), YamlError> {
    let head: Head = source.parse()?;
    for (name, value) in head.parameters {
        let default = Parameter::new(source, &name, value);
        defaults.entry(name).or_insert(default);
    }
    for (at, name) in head.include.iter().enumerate() {
        let known = set
            .iter()
            .chain(defaults.iter().map(|(name, it)| (name, &it.text)));
        let name = known.fold(name.clone(), |name, (parameter, value)| {
            name.replace(&format!("${{{parameter}}}"), value)
        });
        let other = included(source, at, &name, depth)?;
        files.push(other.file.clone());
        add_defaults(&other, set, depth + 1, defaults, files)?;
    }
    Ok(())
}

/// Reads an included playbook.
fn included(source: &Source, at: usize, name: &str, depth: usize) -> Result<Source, YamlError> {
    let here = ["include".into(), at.into()];
    if depth == INCLUDE_DEPTH_MAX {
        let message = format!("more than {INCLUDE_DEPTH_MAX} nested includes");
        return Err(source.error(&here, message));
    }
    let file = source.file.parent().unwrap_or(Path::new("")).join(name);
    Source::read(&file).map_err(|error| source.error(&here, error.to_string()))
}

/// Masks the secrets, substitutes the parameters, and appends the keys of included playbooks that
/// the including one lacks. Appending text preserves the line numbers of the including file.
fn resolve(
    source: &Source,
    parameters: &BTreeMap<String, String>,
    depth: usize,
) -> Result<Source, YamlError> {
    register_secrets(source, parameters)?;
    let source = &parameters::substitute(source, parameters)?;
    let is_inherited = |key: &str| key != "name" && !HEAD_KEYS.contains(&key);
    let head: Head = source.parse()?;
    let mut merged = source.clone();
    merged.text = without_end_markers(&merged.text);
    for (at, name) in head.include.iter().enumerate() {
        let other = included(source, at, name, depth)?;
        let other = resolve(&other, parameters, depth + 1)?;
        let have: BTreeMap<String, ordeal_yaml::Value> = merged.parse()?;
        for (key, text) in top_level(&other.text) {
            if !have.contains_key(key) && is_inherited(key) {
                if !merged.text.ends_with('\n') {
                    merged.text.push('\n');
                }
                merged.text.push_str(text);
            }
        }
        let wanted: BTreeMap<String, ordeal_yaml::Value> = other.parse()?;
        let have: BTreeMap<String, ordeal_yaml::Value> = merged.parse()?;
        let is_lost = |key: &&String| !have.contains_key(*key) && is_inherited(key);
        if let Some(key) = wanted.keys().find(is_lost) {
            let message = format!(
                "cannot include `{key}`; write it at the start of a line in {name}, without quotes"
            );
            return Err(source.error(&["include".into(), at.into()], message));
        }
    }
    merged.text = without_head(&merged.text);
    Ok(merged)
}

fn register_secrets(
    source: &Source,
    parameters: &BTreeMap<String, String>,
) -> Result<(), YamlError> {
    for (at, name) in source.parse::<Head>()?.secrets.iter().enumerate() {
        if !parameters.contains_key(name) {
            let message = format!("secret `{name}`: no parameter has this name");
            return Err(source.error(&["secrets".into(), at.into()], message));
        }
        secrets::declare(name);
        secrets::command_line::hide().map_err(|why| source.error(&["secrets".into()], why))?;
    }
    for (name, value) in parameters {
        let found = secrets::find(name, value);
        secrets::require_unmasked(&found).map_err(|why| {
            let path = ["parameters".into(), name.as_str().into()];
            source.error(&path, format!("secret `{name}`: {why}"))
        })?;
        for secret in found {
            secrets::add_substituted(&secret);
        }
    }
    Ok(())
}

/// Replaces each `---` and `...` after the document with an empty line, so that keys can be appended.
fn without_end_markers(text: &str) -> String {
    let mut has_begun = false;
    let lines = text.split_inclusive('\n').map(|line| {
        let content = line.split('#').next().unwrap_or_default().trim_end();
        let is_marker = matches!(content, "---" | "...");
        has_begun |= !is_marker && !content.is_empty() && !content.starts_with('%');
        if is_marker && has_begun { "\n" } else { line }
    });
    lines.collect()
}

/// Replaces `include`, `parameters` and `secrets`, which are already resolved, with empty lines.
fn without_head(text: &str) -> String {
    let mut rest = text.to_owned();
    for (key, block) in top_level(text) {
        if HEAD_KEYS.contains(&key) {
            let lines = block.split_inclusive('\n');
            // Comments before the next key belong to it.
            let lines: Vec<&str> = lines.collect();
            let is_content = |line: &&str| !line.trim().is_empty() && !line.starts_with('#');
            let end = lines.iter().rposition(is_content).unwrap_or(0);
            let gone: usize = lines[..=end].iter().map(|line| line.len()).sum();
            rest = rest.replacen(&block[..gone], &"\n".repeat(end + 1), 1);
        }
    }
    rest
}

/// The top-level keys of a block mapping, with their text.
fn top_level(text: &str) -> Vec<(&str, &str)> {
    let mut starts = Vec::new();
    let mut at = 0;
    for line in text.split_inclusive('\n') {
        let is_key = line.starts_with(|c: char| c.is_ascii_alphabetic());
        if let Some((key, _)) = line.split_once(':').filter(|_| is_key) {
            starts.push((at, key.trim()));
        }
        at += line.len();
    }
    let ends = starts.iter().skip(1).map(|(at, _)| *at).chain([text.len()]);
    starts
        .iter()
        .zip(ends)
        .map(|((start, key), end)| (*key, &text[*start..end]))
        .collect()
}

#[cfg(test)]
mod tests {
    use ordeal_system::workload::{Kind, Load};

    use super::*;

    #[test]
    fn a_built_playbook_has_the_defaults_and_the_checks_of_a_parsed_one() {
        let text = "{name: a, system: etcd, nodes: 3, workloads: [{kind: register}]}".into();
        let file = PathBuf::from("a.yaml");
        let parsed = parse(Source { file, text }).unwrap().playbook;
        let mut built = Playbook::new("a", parsed.system.clone(), 3);
        built.workloads.push(Load::new(Kind::REGISTER));
        let loaded = Loaded::of(built.clone(), "a.yaml".into()).unwrap();
        assert_eq!(loaded.source.text, source::write(&parsed));
        built.founders = Some(4);
        let error = Loaded::of(built, "a.yaml".into()).unwrap_err();
        assert_eq!(error.line_text, "founders: 4");
    }

    #[test]
    fn keys_that_cannot_be_included_are_an_error() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("test.yaml");
        std::fs::write(&file, "name: test\ninclude: [faults.json]\n").unwrap();
        std::fs::write(
            folder.path().join("faults.json"),
            r#"{"faults": "standard"}"#,
        )
        .unwrap();
        let error = load(&file, &BTreeMap::new()).unwrap_err().to_string();
        assert!(error.contains("cannot include `faults`"), "{error}");
    }
}
