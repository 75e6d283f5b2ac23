//! Reads what a host knows about the clusters on it.

use std::collections::BTreeMap;
use std::net::IpAddr;

use anyhow::bail;
use base64::Engine as _;
use base64::prelude::BASE64_STANDARD as BASE64;
use ordeal_control::{Call, ControlError, Session};

use crate::exit::UsageError;
use crate::operator::raft_node::lineage_in;
use crate::operator::record::{Record, RecordError};

const SCRIPT: &str = include_str!("survey.sh");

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

pub(super) async fn ask(session: &Session) -> Result<String, ControlError> {
    Ok(session
        .run_with(Call::script(SCRIPT, [""; 0]))
        .await?
        .stdout)
}

impl Survey {
    pub(super) fn parse(host: &str, output: &str) -> anyhow::Result<Self> {
        let mut survey = Self::default();
        for line in output.lines() {
            let Some((kind, (name, content))) = line
                .split_once(' ')
                .and_then(|(kind, rest)| Some((kind, rest.rsplit_once(' ')?)))
            else {
                continue;
            };
            let content = BASE64.decode(content).unwrap_or_default();
            let text = String::from_utf8_lossy(&content);
            match kind {
                "tested" => survey.tested = text.lines().map(str::to_owned).collect(),
                "addresses" => {
                    survey.addresses = text.split([' ', '/', '\n']).flat_map(str::parse).collect();
                }
                _ => {
                    let system = name.split_once('@').map_or(name, |(system, _)| system);
                    survey
                        .systems
                        .entry(system.to_owned())
                        .or_default()
                        .add(host, kind, &text)?;
                }
            }
        }
        Ok(survey)
    }
}

impl Installed {
    fn add(&mut self, host: &str, kind: &str, text: &str) -> anyhow::Result<()> {
        match kind {
            "record" => match Record::parse(text.as_bytes()) {
                Ok(record) => self.record = Some(record),
                Err(error @ RecordError::Newer(_)) => {
                    bail!(UsageError(format!(
                        "the cluster's record on {host} {error}"
                    )));
                }
                // The daemon's command and the other hosts say who this node is.
                Err(error) => tracing::warn!("the cluster's record on {host} {error}"),
            },
            "command" => self
                .command
                .extend(text.split_terminator('\0').map(str::to_owned)),
            "time" => self.deployed_s = text.trim().parse().unwrap_or(0),
            "running" => self.is_running = true,
            "identity" => {
                let identity: serde_json::Value = serde_json::from_str(text).unwrap_or_default();
                self.lineage = lineage_in(text);
                self.disk_id = identity["node"]
                    .as_u64()
                    .filter(|_| identity["incarnation"].is_u64());
            }
            _ => {}
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use rand::rngs::StdRng;
    use rand::{RngExt as _, SeedableRng as _};

    use super::*;
    use crate::operator::record::{Entry, Setup};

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
            let read = |text: &[u8]| {
                let line = format!("record my db {}", BASE64.encode(text));
                Survey::parse("n1", &line).unwrap().systems["my db"]
                    .record
                    .clone()
            };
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
        let line = format!("record etcd {}", BASE64.encode(r#"{"format": 2}"#));
        assert!(Survey::parse("n1", &line).unwrap_err().is::<UsageError>());
    }
}
