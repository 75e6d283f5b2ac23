//! The first files for a user's own system or workload, made from the templates in `playbooks/new/`.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, bail};
use clap::ValueEnum;
use ordeal_control::cluster::compose::{Part, Stack};
use ordeal_playbook::lint::is_valid_name;
use ordeal_store::exit::UsageError;
use ordeal_system::program::is_name;
use ordeal_system::shipped;

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum Language {
    Python,
    Go,
    Node,
    Rust,
}

/// How the nodes of a new cluster find each other.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum Formation {
    /// Each node gets the list of all
    Peers,
    /// The first node starts alone, and the others join it
    Join,
}

const PEERS: &str = r#"    - --peers
    - "{% for peer in nodes %}{{ peer.address }}:{{ port }}{{ '' if loop.last else ',' }}{% endfor %}"
"#;
const JOIN: &str = r#"    - {when: node.id == 1, args: [--bootstrap]}
    - {when: node.id > 1, args: [--join, "{{ nodes[0].address }}:{{ port }}"]}
start_in_turn: true             # each node starts when the one before it is ready
"#;

impl Language {
    /// The client's source, as its name among the shipped files and its path in the new folder.
    fn source(self) -> (&'static str, &'static str) {
        match self {
            Language::Python => ("my-client.py", "my-system-client.py"),
            Language::Go => ("my-client.go", "my-system-client.go"),
            Language::Node => ("my-client.mjs", "my-system-client.mjs"),
            Language::Rust => ("my-client.rs", "my-system-client/src/main.rs"),
        }
    }

    /// The command that starts the client, and the one that builds it.
    fn commands(self) -> (&'static str, Option<&'static str>) {
        match self {
            Language::Python => ("[python3, ./my-system-client.py, \"{{ port }}\"]", None),
            Language::Node => ("[node, ./my-system-client.mjs, \"{{ port }}\"]", None),
            Language::Go => (
                "[./my-system-client, \"{{ port }}\"]",
                Some("[go, build, -o, my-system-client, my-system-client.go]"),
            ),
            Language::Rust => (
                "[./my-system-client/target/release/client, \"{{ port }}\"]",
                Some("[cargo, build, --release, --manifest-path, my-system-client/Cargo.toml]"),
            ),
        }
    }
}

const RUST_MANIFEST: &str = "\
[package]
name = \"client\"
version = \"0.1.0\"
edition = \"2024\"

[dependencies]
serde_json = \"1\"
ureq = { version = \"3\", default-features = false }

[workspace]
";

/// The path and the text of each file.
type Files = Vec<(String, String)>;

fn check_system_name(name: &str) -> anyhow::Result<()> {
    let rule = ordeal_playbook::lint::NAME_RULE;
    anyhow::ensure!(
        is_valid_name(name),
        UsageError(format!("invalid name `{name}`: {rule}"))
    );
    Ok(())
}

/// A system file and a playbook for the services of a Compose file.
pub(crate) fn service_files(name: &str, stack: &Stack) -> anyhow::Result<Files> {
    check_system_name(name)?;
    let nodes = stack.services.iter().filter(|it| it.part == Part::Node);
    // Clients probably call a service with such a name, or else the last to start that has a port.
    let is_front = |name: &str| {
        ["api", "app", "web", "server"]
            .iter()
            .any(|it| name.contains(it))
    };
    let called = nodes
        .clone()
        .max_by_key(|it| (is_front(&it.name), it.port.is_some()));
    let called = called.context("no service is a node")?;
    let names: Vec<&str> = nodes.map(|it| it.name.as_str()).collect();
    let kills: Vec<String> = names
        .iter()
        .map(|it| format!("  - {{kill: [{it}], every: 8s ± 4s, for: 1s}}\n"))
        .collect();
    let files = [
        ("my-system.yaml", "new/my-services.yaml"),
        ("my-system-test.yaml", "new/my-services-test.yaml"),
    ];
    let files = files.map(|(path, source)| {
        let text = shipped_file(source)?
            .replace("my-services", name)
            .replace("8080", &called.port.unwrap_or(8080).to_string())
            .replace(
                "  - {kill: [api], every: 8s ± 4s, for: 1s}\n",
                &kills.concat(),
            )
            .replace("  api: {}", &format!("  {}: {{}}", called.name));
        Ok((path.replace("my-system", name), text))
    });
    files.into_iter().collect()
}

pub(crate) fn system_files(
    name: &str,
    exec: Option<Language>,
    formation: Formation,
) -> anyhow::Result<Files> {
    check_system_name(name)?;
    let system = match formation {
        Formation::Peers => system_file(exec)?,
        Formation::Join => system_file(exec)?.replace(PEERS, JOIN),
    };
    let mut files = vec![
        ("my-system.yaml", system),
        ("my-system-test.yaml", shipped_file("new/my-test.yaml")?),
        ("my-server", shipped_file("new/my-server.py")?),
    ];
    if let Some(language) = exec {
        let (source, path) = language.source();
        files.push((path, shipped_file(&format!("new/{source}"))?));
        if language == Language::Rust {
            files.push(("my-system-client/Cargo.toml", RUST_MANIFEST.to_owned()));
        }
    }
    files.push(("rows/gallery.yaml", shipped_file("new/my-rows.yaml")?));
    let rename = |text: &str| {
        // The user's name comes last, because it may contain one of the placeholders.
        text.replace("my-server", "my-system-server")
            .replace("name: mine", "name: my-system-test")
            .replace("my-system", name)
    };
    let files = files
        .iter()
        .map(|(path, text)| (rename(path), rename(text)));
    Ok(files.collect())
}

fn check_program_name(name: &str) -> anyhow::Result<()> {
    // The longest name that is derived from it must be valid, too.
    if !is_name(&format!("{name}-system")) || !name.starts_with(char::is_alphabetic) {
        let rule = "expected a letter, and up to 56 more letters, digits, `-` and `_`";
        return Err(UsageError(format!("invalid name `{name}`: {rule}")).into());
    }
    Ok(())
}

pub(crate) fn nemesis_files(name: &str) -> anyhow::Result<Files> {
    check_program_name(name)?;
    let rename = |text: &str| text.replace("my-nemesis", name);
    let files = ["my-nemesis.py", "my-nemesis-test.yaml"]
        .map(|path| Ok((rename(path), rename(&shipped_file(&format!("new/{path}"))?))));
    files.into_iter().collect()
}

/// The shipped semaphore, under another name.
pub(crate) fn workload_files(name: &str) -> anyhow::Result<Files> {
    check_program_name(name)?;
    let rename = |text: &str| {
        text.replace("example-objects-server", "my-workload-server")
            .replace("example-objects", "my-workload-system")
            .replace("my-workload", name)
    };
    let files = [
        ("my-workload.py", "example-objects/workloads/semaphore.py"),
        ("my-workload-test.yaml", "new/my-workload-test.yaml"),
        (
            "example-objects.yaml",
            "example-objects/example-objects.yaml",
        ),
        (
            "example-objects-server.py",
            "example-objects/example-objects-server.py",
        ),
    ];
    let files = files.map(|(path, source)| Ok((rename(path), rename(&shipped_file(source)?))));
    files.into_iter().collect()
}

/// Writes all files, or none if one exists. Returns their paths.
pub(crate) fn write_all(folder: &Path, files: Files) -> anyhow::Result<Vec<String>> {
    let files = files
        .into_iter()
        .map(|(path, text)| (folder.join(path), text));
    let files: Vec<(PathBuf, String)> = files.collect();
    if let Some((file, _)) = files.iter().find(|(file, _)| file.exists()) {
        let why = format!("{} exists; remove it, or use --folder", file.display());
        bail!(UsageError(why));
    }
    for (file, text) in &files {
        write(file, text).with_context(|| format!("cannot write {}", file.display()))?;
    }
    Ok(files
        .iter()
        .map(|(it, _)| it.display().to_string())
        .collect())
}

fn shipped_file(name: &str) -> anyhow::Result<String> {
    shipped::text(name).context("the file is not part of this program")
}

/// The system file. For a client program, its section `client` and the operations are replaced.
fn system_file(exec: Option<Language>) -> anyhow::Result<String> {
    let text = shipped_file("new/my-system.yaml")?;
    let Some(language) = exec else {
        return Ok(text);
    };
    let (start, _) = text
        .split_once("client:\n")
        .context("the file has no section `client`")?;
    let (argv, build) = language.commands();
    let start = match build {
        Some(build) => start.replace(
            "install:\n",
            &format!("install:\n  build:\n    commands:\n      - {build}\n"),
        ),
        None => start.to_owned(),
    };
    // The probes have no address without an HTTP client.
    let address = "address: \"http://{{ node.address }}:{{ port }}\"";
    let start = start.replace("{http: {path", &format!("{{http: {{{address}, path"));
    let shared = match language {
        Language::Python => "    shared: true                # one program serves all clients\n",
        _ => "",
    };
    Ok(format!(
        "{start}client:\n  exec:\n    argv: {argv}\n{shared}  timeout: 2s\noperations:\n  \
         read: {{harmless: true}}        # read-only: an unanswered read counts as failed\n  write: {{}}\n"
    ))
}

fn write(file: &Path, text: &str) -> std::io::Result<()> {
    fs::create_dir_all(file.parent().unwrap_or(Path::new(".")))?;
    fs::write(file, text)?;
    if text.starts_with("#!") {
        fs::set_permissions(file, fs::Permissions::from_mode(0o755))?;
    }
    Ok(())
}
