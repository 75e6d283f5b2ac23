//! `ordeal man`: writes manual pages.

mod reference;

use std::path::PathBuf;

use anyhow::Context as _;
use clap::Args;

use crate::cli::{Context, Exit};

/// Write manual pages, one for each command
#[derive(Debug, Args)]
#[command(after_help = "Examples:\n  \
    ordeal man /usr/local/share/man/man1\n  \
    ordeal man /tmp/man && man /tmp/man/ordeal.1")]
pub(super) struct Man {
    /// Directory to write to, created if missing
    directory: PathBuf,

    /// Write the reference as Markdown instead: commands, schemas, faults, workloads and models
    #[arg(long)]
    markdown: bool,
}

impl Man {
    fn write(&self) -> std::io::Result<()> {
        std::fs::create_dir_all(&self.directory)?;
        if !self.markdown {
            return clap_mangen::generate_to(crate::cli::command(), &self.directory);
        }
        for (name, text) in reference::pages() {
            std::fs::write(self.directory.join(name), text)?;
        }
        Ok(())
    }

    pub(super) fn run(self, context: &Context) -> anyhow::Result<Exit> {
        let directory = &self.directory;
        self.write()
            .with_context(|| format!("cannot write manual pages to {}", directory.display()))?;
        context.print(
            directory,
            format!("wrote manual pages to {}", directory.display()),
        )?;
        Ok(Exit::Valid)
    }
}
