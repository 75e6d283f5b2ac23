//! A Compose file as an inventory: the running containers of its services are the hosts.
//!
//! They are found by the labels that `docker compose` and `podman-compose` give them, so the name of the
//! project does not matter.

use std::path::Path;

use serde::Deserialize;

use crate::cluster::containers::{self, Container};
use crate::cluster::{Cluster, ClusterError};
use ordeal_yaml::source::Source;

const FOLDER_LABEL: &str = "com.docker.compose.project.working_dir";
const PROJECT_LABEL: &str = "com.docker.compose.project";
const SERVICE_LABEL: &str = "com.docker.compose.service";
const NUMBER_LABEL: &str = "com.docker.compose.container-number";

#[derive(Debug, Deserialize)]
struct ComposeFile {
    services: ordeal_yaml::Mapping,
    /// The services that are nodes. Defaults to all of them.
    #[serde(rename = "x-ordeal-nodes")]
    nodes: Option<Vec<String>>,
}

pub(in crate::cluster) fn open(path: &Path) -> Result<Cluster, ClusterError> {
    let file: ComposeFile = Source::read(path)?.parse()?;
    let all = file.services.keys().filter_map(|name| name.as_str());
    let services = file
        .nodes
        .unwrap_or_else(|| all.map(str::to_owned).collect());
    let selector = path.display().to_string();
    let (engine, mut found) = running_containers(path)?;
    found.sort_by_key(|container| container.label(NUMBER_LABEL).parse::<u64>().ok());
    let project = found[0].label(PROJECT_LABEL);
    if found
        .iter()
        .any(|other| other.label(PROJECT_LABEL) != project)
    {
        let why = format!(
            "several projects run from its folder; name the containers with --on {engine}:NAME,NAME"
        );
        return Err(ClusterError::failed(selector, why));
    }
    let mut hosts = Vec::new();
    for service in &services {
        let is_replica = |container: &&Container| container.label(SERVICE_LABEL) == service;
        let replicas: Vec<&Container> = found.iter().filter(is_replica).collect();
        if replicas.is_empty() {
            let why = format!(
                "service {service} is not running; start it, or list the nodes under `x-ordeal-nodes:`"
            );
            return Err(ClusterError::failed(selector, why));
        }
        for replica in &replicas {
            let name = match replicas.len() {
                1 => service.clone(),
                _ => format!("{service}-{}", replica.label(NUMBER_LABEL)),
            };
            hosts.push(replica.host(engine, &name, hosts.len() as u64 + 1)?);
        }
    }
    containers::cluster(project, &selector, hosts)
}

/// The engine that runs containers from the folder of a Compose file, and at least one container.
fn running_containers(path: &Path) -> Result<(&'static str, Vec<Container>), ClusterError> {
    let file = path
        .canonicalize()
        .map_err(ClusterError::path("read", path))?;
    let folder = file.parent().unwrap_or(&file).display();
    let filter = format!("--filter=label={FOLDER_LABEL}={folder}");
    let mut problems = Vec::new();
    for engine in ["docker", "podman"] {
        match containers::output(engine, &["ps", "--quiet", &filter]) {
            Ok(ids) if ids.trim().is_empty() => problems.push(format!("{engine} has none")),
            Ok(ids) => {
                let ids: Vec<&str> = ids.split_whitespace().collect();
                return Ok((engine, containers::inspect(engine, &ids)?));
            }
            Err(error) => problems.push(error.to_string()),
        }
    }
    let why = format!(
        "no running containers found; run `docker compose up -d` or `podman-compose up -d`, or test \
         the services as they are, with a system file that has no `daemon`\n  {}",
        problems.join("\n  ")
    );
    Err(ClusterError::failed(path.display().to_string(), why))
}
