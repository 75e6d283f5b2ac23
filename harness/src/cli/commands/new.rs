//! `ordeal new`: writes the files for testing the user's own system.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, bail};
use clap::{Args, Subcommand, ValueEnum};
use ordeal_system::shipped;

use crate::cli::{Context, Exit, UsageError};
use crate::playbook::lint::is_valid_name;

/// Write a system file, a playbook and a client for your own system
#[derive(Debug, Args)]
#[command(after_help = "Examples:\n  \
    ordeal new system my-db\n  \
    ordeal new system my-db --exec python --folder tests\n\n\
    The files work at once, with a small example server. Replace the server by your own system, then \
    adapt the requests.")]
pub(super) struct New {
    #[command(subcommand)]
    command: NewCommand,
}

#[derive(Debug, Subcommand)]
enum NewCommand {
    /// A system file, a playbook, and an example server to try them with
    System {
        /// Name of the system, such as my-db
        name: String,

        /// The system speaks HTTP and needs no client program (the default)
        #[arg(long, conflicts_with = "exec")]
        http: bool,

        /// The system does not speak HTTP: write a client program in this language, too
        #[arg(long, value_name = "LANGUAGE")]
        exec: Option<Language>,

        /// Folder for the files
        #[arg(long, default_value = ".")]
        folder: PathBuf,
    },
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Language {
    Python,
    Go,
    Node,
    Rust,
}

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

impl New {
    pub(super) fn run(self, context: &Context) -> anyhow::Result<Exit> {
        let NewCommand::System {
            name,
            http,
            exec,
            folder,
        } = self.command;
        let exec = if http { None } else { exec };
        if !is_valid_name(&name) {
            let rule = crate::playbook::lint::NAME_RULE;
            return Err(UsageError(format!("invalid name `{name}`: {rule}")).into());
        }
        let mut files = vec![
            ("my-system.yaml", system_file(exec)?),
            ("my-system-test.yaml", shipped_file("my-test.yaml")?),
            ("my-server", shipped_file("my-server.py")?),
        ];
        if let Some(language) = exec {
            let (source, path) = language.source();
            files.push((path, shipped_file(source)?));
            if language == Language::Rust {
                files.push(("my-system-client/Cargo.toml", RUST_MANIFEST.to_owned()));
            }
        }
        let rename = |text: &str| {
            // The user's name comes last, because it may contain one of the placeholders.
            text.replace("my-server", "my-system-server")
                .replace("name: mine", "name: my-system-test")
                .replace("my-system", &name)
        };
        let files: Vec<(PathBuf, String)> = files
            .into_iter()
            .map(|(path, text)| (folder.join(rename(path)), rename(&text)))
            .collect();
        if let Some((file, _)) = files.iter().find(|(file, _)| file.exists()) {
            let why = format!("{} exists; remove it, or use --folder", file.display());
            bail!(UsageError(why));
        }
        for (file, text) in &files {
            write(file, text).with_context(|| format!("cannot write {}", file.display()))?;
        }
        let names: Vec<String> = files
            .iter()
            .map(|(file, _)| file.display().to_string())
            .collect();
        let text = format!(
            "{}\n\ntry each operation: ordeal try {}\nrun the test:       ordeal run {}",
            names.join("\n"),
            names[0],
            names[1],
        );
        context.print(&names, text)?;
        Ok(Exit::Valid)
    }
}

fn shipped_file(name: &str) -> anyhow::Result<String> {
    let wanted = format!("new/{name}");
    let found = shipped::FILES.iter().find(|(file, _)| *file == wanted);
    found
        .map(|(_, text)| (*text).to_owned())
        .context("the file is not part of this program")
}

/// The system file. For a client program, its section `client` and the operations are replaced.
fn system_file(exec: Option<Language>) -> anyhow::Result<String> {
    let text = shipped_file("my-system.yaml")?;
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
