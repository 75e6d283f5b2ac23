//! Closes `ordeal-node` to strangers, whichever system file starts it.
//!
//! Clients need a certificate from the cluster's authority, and administrators a token too. Peers keep their shared
//! secret, which authenticates and encrypts their messages. So nodes with and without certificates understand each
//! other, and a cluster can be closed one node at a time.

use std::sync::Arc;

use anyhow::Context as _;
use ordeal_system::{Argument, OpenHosts, System};

use super::{is_raft_node, token_file, values};

const TLS_FOLDER: &str = "/var/lib/ordeal/tls";
const TOKEN_FILE: &str = "/var/lib/ordeal/admin-token";

/// The name that nodes without a secret expect of their peers.
const PEER_NAME: &str = "ordeal-node";

pub(crate) const NO_PEER_TLS: &str = "--no-peer-tls";

pub(crate) fn has_tls(command: &[String]) -> bool {
    values(command, "--tls-cert").next().is_some()
}

/// The flags that a node's command lacks to be closed.
pub(crate) fn missing_flags(command: &[String]) -> Vec<String> {
    let mut flags = Vec::new();
    if !has_tls(command) {
        flags.extend([
            format!("--tls-ca={TLS_FOLDER}/authority.pem"),
            format!("--tls-cert={TLS_FOLDER}/node.pem"),
            format!("--tls-key={TLS_FOLDER}/node.key"),
        ]);
        let has_secret = values(command, "--secret-file").next().is_some();
        flags.extend(has_secret.then(|| NO_PEER_TLS.to_owned()));
    }
    if token_file(command).is_none() {
        flags.push(format!("--admin-token-file={TOKEN_FILE}"));
    }
    flags
}

/// Gives a system that runs the node all that its file lacks to be closed. Other systems stay as they are.
pub(crate) fn close(
    system: System,
    admin_token: &str,
    open_hosts: &OpenHosts,
) -> anyhow::Result<System> {
    let shared = Arc::new(system);
    let command = is_raft_node(&shared).then(|| shared.daemon_of(&shared.nodes[0]));
    let mut system = Arc::into_inner(shared).expect("nobody has kept a clone");
    let Some(command) = command.transpose()?.map(|daemon| daemon.argv) else {
        return Ok(system);
    };

    if !has_tls(&command) {
        let port = system.parameters["http_port"]
            .as_u64()
            .context("`http_port` is no number")?;
        system.protect_port(port.try_into()?, TLS_FOLDER, PEER_NAME, open_hosts.clone())?;
    }
    if token_file(&command).is_none() {
        system
            .private_files
            .insert(TOKEN_FILE.into(), format!("{admin_token}\n"));
    }

    let daemon = system.definition.daemon.as_mut();
    let daemon = daemon.context(
        "Ordeal cannot add TLS to a system file with `roles`; deploy it with --insecure",
    )?;
    daemon
        .argv
        .extend(missing_flags(&command).into_iter().map(Argument::One));
    Ok(system)
}

#[cfg(test)]
mod tests {
    use std::net::IpAddr;

    use ordeal_system::Node;

    use super::*;

    fn closed(name: &str, open_hosts: &OpenHosts) -> Arc<System> {
        let source = ordeal_system::find(name, std::path::Path::new(".")).unwrap();
        let nodes = vec![Node::new("n1", 1, "192.0.2.1", false)];
        let system = ordeal_system::compile(&source, &[].into(), nodes).unwrap();
        Arc::new(close(system, "token", open_hosts).unwrap())
    }

    #[test]
    fn a_file_gets_only_what_it_lacks() {
        for (name, peers_use_secret) in [("raft-node", true), ("raft-node-tls", false)] {
            let system = closed(name, &OpenHosts::default());
            let command = system.daemon_of(&system.nodes[0]).unwrap().argv;
            assert_eq!(missing_flags(&command), [""; 0], "{name}");
            assert_eq!(values(&command, "--tls-cert").count(), 1, "{name}");
            assert_eq!(
                command.iter().any(|word| word == NO_PEER_TLS),
                peers_use_secret
            );
            assert_eq!(system.private_files[TOKEN_FILE], "token\n");
        }
        assert!(
            closed("etcd", &OpenHosts::default())
                .private_files
                .is_empty()
        );
    }

    #[test]
    fn an_address_follows_its_node_from_open_to_closed() {
        let open_hosts = OpenHosts::default();
        let host = IpAddr::from([192, 0, 2, 1]);
        open_hosts.set(host, true);
        let system = closed("raft-node", &open_hosts);
        let address = system.client_address(&system.nodes[0]).unwrap();
        assert_eq!(address.to_string(), "http://192.0.2.1:7000");

        open_hosts.set(host, false);
        assert_eq!(address.to_string(), "https://192.0.2.1:7000");
    }
}
