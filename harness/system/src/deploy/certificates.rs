//! Gives each node a certificate, if the system file has `tls.folder`.

use anyhow::{Context, Result};
use ordeal_control::Session;

use crate::tls::authority::{NODE_FILES, issue_for_node};
use crate::{Node, System};

impl System {
    /// The paths of a node's authority, its certificate and its key. Empty if Ordeal issues none.
    pub fn certificate_files(&self) -> Vec<String> {
        let tls = self.definition.tls.iter().filter(|_| self.tls.is_some());
        let folders = tls.flat_map(|tls| &tls.folder);
        let files =
            folders.flat_map(|folder| NODE_FILES.map(|(name, _)| format!("{folder}/{name}")));
        files.collect()
    }

    /// Issues a certificate for a node's present addresses, and writes it to its host.
    pub async fn write_certificate(&self, session: &Session, node: &Node) -> Result<()> {
        let files = self.certificate_files();
        let Some(tls) = self.definition.tls.as_ref().filter(|_| !files.is_empty()) else {
            return Ok(());
        };
        let own = [node.name_in_system(), &node.address, &node.peer_address];
        let own = own.into_iter().chain(["localhost", "127.0.0.1", "::1"]);
        let mut names: Vec<String> = own.map(str::to_owned).collect();
        for name in &tls.names {
            let name = self.engine.render(name, &self.node_context(node));
            names.push(name.map_err(anyhow::Error::msg)?);
        }
        names.extend(tls.server_name.clone());
        names.dedup();
        let cluster = self.tls.as_ref().and_then(|tls| tls.cluster.get());
        let contents = issue_for_node(&node.name, names, cluster)
            .with_context(|| format!("cannot issue a certificate for {}", node.name))?;
        for ((file, content), (_, mode)) in files.iter().zip(contents).zip(NODE_FILES) {
            session.write_file(file, content, mode).await?;
        }
        Ok(())
    }
}
