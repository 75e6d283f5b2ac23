//! Reads what a host knows about the clusters on it.

use std::collections::BTreeMap;
use std::net::IpAddr;

use anyhow::bail;
use ordeal_agent::requests::facts::ClusterTraces;
use ordeal_store::exit::UsageError;

use crate::raft_node::lineage_in;
use crate::record::{Record, RecordError};

#[derive(Debug, Default)]
pub(super) struct Survey {
    /// By the name of the system.
    pub(super) systems: BTreeMap<String, Installed>,
    /// The data folders of test runs.
    pub(super) tested: Vec<String>,
    pub(super) addresses: Vec<IpAddr>,
}

/// The traces of one system on a host.
#[derive(Debug, Default)]
pub(super) struct Installed {
    pub(super) record: Option<Record>,
    /// The words that start its daemons.
    pub(super) command: Vec<String>,
    /// Seconds since the Unix epoch.
    pub(super) deployed_s: u64,
    pub(super) is_running: bool,
    /// The id on the disk of `ordeal-node`.
    pub(super) disk_id: Option<u64>,
    /// The identity of the cluster on that disk.
    pub(super) lineage: Option<String>,
}

impl Survey {
    pub(super) fn of(host: &str, traces: ClusterTraces) -> anyhow::Result<Self> {
        let mut systems: BTreeMap<String, Installed> = BTreeMap::new();
        for (system, text) in traces.records {
            let installed = systems.entry(system).or_default();
            match Record::parse(text.as_bytes()) {
                Ok(record) => installed.record = Some(record),
                Err(error @ RecordError::Newer(_)) => bail!(UsageError(format!(
                    "the cluster's record on {host} {error}"
                ))),
                // The daemon's command and the other hosts say who this node is.
                Err(error) => tracing::warn!("the cluster's record on {host} {error}"),
            }
        }
        for (name, daemon) in traces.daemons {
            let system = name.split_once('@').map_or(&*name, |(system, _)| system);
            let installed = systems.entry(system.to_owned()).or_default();
            installed.command.extend(daemon.command);
            installed.deployed_s = daemon.deployed_s;
            installed.is_running |= daemon.is_running;
            if let Some(text) = daemon.identity {
                let identity: serde_json::Value = serde_json::from_str(&text).unwrap_or_default();
                installed.lineage = lineage_in(&text);
                installed.disk_id = identity["node"]
                    .as_u64()
                    .filter(|_| identity["incarnation"].is_u64());
            }
        }
        Ok(Self {
            systems,
            tested: traces.tested,
            addresses: traces.addresses.into_iter().collect(),
        })
    }
}

#[cfg(test)]
mod tests {
    use rand::rngs::StdRng;
    use rand::{RngExt as _, SeedableRng as _};

    use super::*;
    use crate::record::{Entry, Setup};

    fn with_record(text: &[u8]) -> anyhow::Result<Survey> {
        let records = [("my db".into(), String::from_utf8_lossy(text).into())].into();
        Survey::of(
            "n1",
            ClusterTraces {
                records,
                ..ClusterTraces::default()
            },
        )
    }

    #[test]
    fn random_records_are_read_back_and_a_cut_one_is_never_believed() {
        let seed = std::env::var("ORDEAL_SEED").map_or(1, |it| it.parse().unwrap());
        let mut random = StdRng::seed_from_u64(seed);
        for _ in 0..300 {
            let name: String = (0..8).map(|_| random.random::<char>()).collect();
            let address = IpAddr::from(random.random::<[u8; 16]>());
            let entry = Entry::member(random.random(), &name, Some([address; 2]));
            let record = Record::new(Setup::default(), vec![entry]);
            let text = serde_json::to_vec(&record).unwrap();
            let read = |text: &[u8]| with_record(text).unwrap().systems["my db"].record.clone();
            assert_eq!(read(&text), Some(record), "ORDEAL_SEED={seed}");
            assert_eq!(
                read(&text[..random.random_range(0..text.len())]),
                None,
                "ORDEAL_SEED={seed}"
            );
        }
    }

    #[test]
    fn a_record_of_a_newer_format_is_refused() {
        assert!(
            with_record(br#"{"format": 3}"#)
                .unwrap_err()
                .is::<UsageError>()
        );
    }
}
