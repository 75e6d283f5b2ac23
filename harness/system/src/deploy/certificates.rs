//! Gives each node a certificate, if the system file has `tls.folder`.

use std::sync::Arc;

use anyhow::{Context, Result};
use ordeal_control::Session;

use crate::definition::tls::TlsDefinition;
use crate::tls::authority::{NODE_FILES, issue_for_node};
use crate::tls::cluster::ClusterTrust;
use crate::tls::{OpenHosts, Tls};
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

    /// Puts TLS in front of a port that the system file calls with `http`. The nodes get their certificates in `folder`,
    /// also for `name`. The daemon's command must be changed to match.
    pub fn protect_port(
        &mut self,
        port: u16,
        folder: &str,
        name: &str,
        open_hosts: OpenHosts,
    ) -> Result<()> {
        self.definition.tls = Some(TlsDefinition {
            folder: Some(folder.into()),
            names: vec![name.into()],
            ..TlsDefinition::default()
        });
        let mut tls = Tls::new(Vec::new(), None).map_err(anyhow::Error::msg)?;
        tls.protected_port = Some(port);
        tls.open_hosts = open_hosts;
        self.tls = Some(Arc::new(tls));
        Ok(())
    }

    /// Writes the private files to a host, and a new certificate for its node's present addresses.
    pub async fn write_certificate(&self, session: &Session, node: &Node) -> Result<()> {
        let cluster = self.tls.as_ref().and_then(|tls| tls.cluster.get());
        self.write_certificate_of(cluster, session, node).await
    }

    /// The same, from the authority of this cluster, or else from that of the user's tests.
    pub async fn write_certificate_of(
        &self,
        cluster: Option<&ClusterTrust>,
        session: &Session,
        node: &Node,
    ) -> Result<()> {
        for (file, text) in &self.private_files {
            session.write_file(file, text.clone(), 0o600).await?;
        }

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

        let contents = match cluster {
            Some(cluster) => cluster.issue_for_node(&node.name, names),
            None => issue_for_node(&node.name, names),
        };
        let contents =
            contents.with_context(|| format!("cannot issue a certificate for {}", node.name))?;
        for ((file, content), (_, mode)) in files.iter().zip(contents).zip(NODE_FILES) {
            session.write_file(file, content, mode).await?;
        }
        Ok(())
    }
}
