//! `ordeal new`: writes the files for testing the user's own system, or for a workload or a nemesis of their own.

use std::path::{Path, PathBuf};

use clap::{Args, Subcommand};
use ordeal_control::cluster::compose::{Stack, files_of};
use ordeal_system::shipped;

use crate::cli::{Context, Exit};
use crate::scaffold::{
    Formation, Language, nemesis_files, service_files, system_files, workload_files, write_all,
};

/// Write the first files for a system, a workload or a nemesis of your own
#[derive(Debug, Args)]
#[command(after_help = "Examples:\n  \
    ordeal new system my-db\n  \
    ordeal new system my-db --form join\n  \
    ordeal new system my-db --exec python --folder tests/my-db\n  \
    ordeal new system --from compose.yaml\n  \
    ordeal new workload my-semaphore\n  \
    ordeal new nemesis my-nemesis\n\n\
    The files work at once, with a small example server. Replace the server by your own system, then \
    adapt the requests.")]
pub(super) struct New {
    #[command(subcommand)]
    command: NewCommand,
}

#[derive(Debug, Subcommand)]
enum NewCommand {
    /// A system's folder: its system file, a playbook, its rows, and an example server to try them with
    System {
        /// Name of the system, such as my-db [default with --from: services]
        #[arg(required_unless_present = "from")]
        name: Option<String>,

        /// Test the services of this Compose file as they are, instead of an example server
        #[arg(long, value_name = "FILE", conflicts_with = "exec")]
        from: Option<PathBuf>,

        /// The system speaks HTTP and needs no client program (the default)
        #[arg(long, conflicts_with = "exec")]
        http: bool,

        /// The system does not speak HTTP: write a client program in this language, too
        #[arg(long, value_name = "LANGUAGE")]
        exec: Option<Language>,

        /// How the nodes form a cluster
        #[arg(
            long,
            value_name = "WAY",
            default_value = "peers",
            conflicts_with = "from"
        )]
        form: Formation,

        /// Folder for the files
        #[arg(long, default_value = ".")]
        folder: PathBuf,
    },
    /// A workload in Python with its model, a playbook, and an example server that can be broken
    Workload {
        /// Name of the workload, such as my-semaphore
        name: String,

        /// Folder for the files
        #[arg(long, default_value = ".")]
        folder: PathBuf,
    },
    /// A program in Python that decides when faults begin and end, and a playbook that runs it
    Nemesis {
        /// Name of the program, such as my-nemesis
        name: String,

        /// Folder for the files
        #[arg(long, default_value = ".")]
        folder: PathBuf,
    },
}

impl New {
    pub(super) fn run(self, context: &Context) -> anyhow::Result<Exit> {
        let (names, advice) = match self.command {
            NewCommand::System {
                name,
                from: Some(file),
                folder,
                ..
            } => {
                let files = file.to_str().and_then(files_of).unwrap_or(vec![&file]);
                let files = service_files(
                    name.as_deref().unwrap_or("services"),
                    &Stack::read(&files, [].into())?,
                )?;
                let names = write_all(&folder, files)?;
                let (system, test, on) = (&names[0], &names[1], file.display());
                let advice = format!(
                    "adapt the requests:  {system}\n\
                     try each operation:  ordeal try {system} --on {on}\n\
                     run the test:        ordeal run {test} --on {on}"
                );
                (names, advice)
            }
            NewCommand::System {
                name,
                http,
                exec,
                form,
                folder,
                ..
            } => {
                let mut files =
                    system_files(&name.unwrap_or_default(), exec.filter(|_| !http), form)?;
                // Several systems can share a folder, and its rows.
                if folder.join(shipped::ROWS).exists() {
                    files.retain(|(path, _)| !Path::new(path).starts_with(shipped::ROWS));
                }
                let names = write_all(&folder, files)?;
                let advice = format!(
                    "try each operation: ordeal try {}\nrun the test:       ordeal run {}",
                    names[0], names[1],
                );
                (names, advice)
            }
            NewCommand::Workload { name, folder } => {
                let names = write_all(&folder, workload_files(&name)?)?;
                let (workload, test, system) = (&names[0], &names[1], &names[2]);
                let advice = format!(
                    "try each operation: ordeal try {system} --workload {workload}\n\
                     run the test:       ordeal run {test}\n\
                     see it find a bug:  ordeal run {test} --set broken=true"
                );
                (names, advice)
            }
            NewCommand::Nemesis { name, folder } => {
                let names = write_all(&folder, nemesis_files(&name)?)?;
                let advice = format!("run the test: ordeal run {}", names[1]);
                (names, advice)
            }
        };
        context.print(&names, format!("{}\n\n{advice}", names.join("\n")))?;
        Ok(Exit::Valid)
    }
}
