//! The nodes of a lab, on which the injector rebuilds recorded states and starts the daemons on them.

use std::sync::Arc;

use anyhow::{Context, Result, anyhow};
use futures::future::try_join_all;
use ordeal_agent::crash::{Launch, Request, Status};
use ordeal_control::{Channel, Control};
use ordeal_store::RunFolder;
use ordeal_system::{Deployment, injector};
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt};
use tokio::sync::Mutex;

use crate::calls;

/// The injector of each node, in the order of the nodes.
pub(super) struct Nodes(Vec<Mutex<Channel>>);

impl Nodes {
    /// The system must be installed. `recorded` is the run with the recordings.
    pub(super) async fn start(
        deployment: &Deployment,
        control: &Arc<Control>,
        recorded: &RunFolder,
    ) -> Result<Nodes> {
        let all = &deployment.system().nodes;
        let starting = all.iter().map(async |node| {
            let (session, file) = (control.host(&node.name), calls::file(recorded, &node.name));
            injector::start_rebuilder(session, &file)
                .await
                .map(Mutex::new)
        });
        let nodes = Nodes(try_join_all(starting).await?);
        let daemons = |at: usize| {
            let parts = deployment.daemons()[&all[at].name].parts().into_iter();
            let launches = parts.map(|(_, part)| {
                // With this mark, the next deployment finds the processes if the injector is killed.
                let mark = ("ORDEAL_DAEMON".to_owned(), part.pidfile.clone());
                Launch {
                    argv: part.argv.clone(),
                    env: part.env.clone().into_iter().chain([mark]).collect(),
                    cwd: part.cwd.clone(),
                    log: part.log.clone(),
                }
            });
            vec![Request::Daemons(launches.collect())]
        };
        nodes.ask(daemons).await?;
        Ok(nodes)
    }

    /// Sends each node the requests for its index.
    pub(super) async fn ask(
        &self,
        requests: impl Fn(usize) -> Vec<Request>,
    ) -> Result<Vec<Status>> {
        let asking = self.0.iter().enumerate().map(async |(at, channel)| {
            let (channel, mut reply) = (&mut *channel.lock().await, String::new());
            let line = serde_json::to_string(&requests(at))? + "\n";
            // Fails if the injector has ended, which the missing reply shows.
            let _ = channel.stdin.write_all(line.as_bytes()).await;
            if channel.stdout.read_line(&mut reply).await? == 0 {
                channel.stderr.read_to_string(&mut reply).await?;
                return Err(anyhow!("the injector has ended: {}", reply.trim()));
            }
            let reply: Result<Status, String> = serde_json::from_str(&reply)?;
            reply.map_err(anyhow::Error::msg)
        });
        try_join_all(asking).await.context("cannot rebuild a state")
    }
}
