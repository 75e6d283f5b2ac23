//! The keys of `install.sources`.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// A place that a server can come from. It names one registry or `path`, or only `packages`.
/// Packages of a registry have exact versions and are separated by spaces; the first is the server.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Origin {
    /// An expression over the parameters and `machine`. The first origin for which it holds is used.
    pub when: Option<String>,
    /// A package of any Debian release, which is not installed: `etcd-server/trixie=3.5.16`.
    pub debian: Option<String>,
    /// Packages of conda-forge: `etcd==3.4.16`.
    pub conda: Option<String>,
    /// Packages of `PyPI`: `pysyncobj==0.3.17`.
    pub pypi: Option<String>,
    /// Artifacts of Maven Central: `org.apache.zookeeper:zookeeper:3.9.4`.
    pub maven: Option<String>,
    /// Go packages: `go.etcd.io/etcd/server/v3@v3.6.15`.
    pub go: Option<String>,
    /// Rust crates: `raft@0.7.0`.
    #[serde(rename = "crate")]
    pub rust_crate: Option<String>,
    /// A source file in Java, Go or Rust that is built with the packages.
    pub main: Option<String>,
    /// The `Cargo.lock` that fixes the dependencies of a `main` in Rust. None if it is empty.
    pub lock: Option<String>,
    /// A program, an archive, a folder, or the URL of a program or an archive.
    pub path: Option<String>,
    /// The checksum of `path`. A URL needs one.
    pub sha256: Option<String>,
    /// Debian packages that the nodes need with this origin, as in `install`.
    pub packages: BTreeMap<String, String>,
}
