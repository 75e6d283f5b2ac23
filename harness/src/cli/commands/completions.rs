//! `ordeal completions`: prints shell completions.

use clap::Args;

use crate::cli::{Context, Exit};

/// Print shell completions
#[derive(Debug, Args)]
#[command(after_help = "Examples:\n  \
    ordeal completions bash > /etc/bash_completion.d/ordeal\n  \
    ordeal completions fish > ~/.config/fish/completions/ordeal.fish")]
pub(super) struct Completions {
    /// Shell to generate completions for
    shell: clap_complete::Shell,
}

impl Completions {
    pub(super) fn run(self, context: &Context) -> anyhow::Result<Exit> {
        let mut script = Vec::new();
        clap_complete::generate(
            self.shell,
            &mut crate::cli::command(),
            "ordeal",
            &mut script,
        );
        context.print_text(String::from_utf8(script)?)?;
        Ok(Exit::Valid)
    }
}
