//! `ordeal serve`: the store in the browser.

use std::net::SocketAddr;
use std::path::PathBuf;

use clap::Args;
use ordeal_control::stderr::note;
use ordeal_review::site;

use crate::cli::context::block_on;
use crate::cli::{Context, Exit};

/// Show the runs of the store in a browser: reports, live runs, comparisons and trends
#[derive(Debug, Args)]
#[command(after_help = "Examples:\n  \
    ordeal serve\n  \
    ordeal serve --store /mnt/nightly --listen 127.0.0.1:9000\n  \
    ordeal serve --export public")]
pub(super) struct Serve {
    /// Address to listen on. Other users and machines need the token in the printed address
    #[arg(long, value_name = "ADDRESS", default_value = "127.0.0.1:8077")]
    listen: SocketAddr,

    /// Write the pages to a folder instead, for a CI artefact or a public site
    #[arg(long, value_name = "DIR", conflicts_with = "listen")]
    export: Option<PathBuf>,
}

impl Serve {
    pub(super) fn run(self, context: &Context) -> anyhow::Result<Exit> {
        if let Some(folder) = &self.export {
            let runs = site::export(&context.store, folder)?;
            let index = folder.join("index.html");
            context.print(&index, format!("{}: {runs} runs", index.display()))?;
            return Ok(Exit::Valid);
        }
        block_on(site::serve(context.store.clone(), self.listen, announce))?;
        Ok(Exit::Valid)
    }
}

fn announce(address: SocketAddr, token: &str) {
    let with_token = format!("http://{address}/?token={token}");
    if address.ip().is_loopback() {
        note(format_args!(
            "http://{address}/  (press Ctrl-C to stop)\nfrom another account: {with_token}"
        ));
    } else {
        note(format_args!("{with_token}  (press Ctrl-C to stop)"));
    }
}
