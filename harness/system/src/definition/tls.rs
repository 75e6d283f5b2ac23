//! The key `tls:` of a system file: the certificates for `https` addresses.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::Condition;

/// Certificates: either `folder` for those that Ordeal issues, or `authority` for your own.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub struct TlsDefinition {
    /// An expression over the parameters. There are no certificates if it is false.
    pub when: Option<Condition>,
    /// The folder on each node that gets `authority.pem`, `node.pem` and `node.key`.
    pub folder: Option<String>,
    /// More names for the certificate of a node, as templates. It has the node's name and addresses.
    #[serde(default)]
    pub names: Vec<String>,
    /// A PEM file on this machine with the authorities that have issued the servers' certificates.
    pub authority: Option<String>,
    /// A PEM file on this machine with the certificate of clients and probes.
    pub certificate: Option<String>,
    /// A PEM file on this machine with the key of that certificate.
    pub key: Option<String>,
    /// The name that the servers' certificates must have. Defaults to the host of the address.
    pub server_name: Option<String>,
}
