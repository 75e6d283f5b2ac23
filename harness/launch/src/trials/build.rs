//! What a plan tests beyond its own text: uploads, packages, client programs and services.
//!
//! A stored run has all of these, so an experiment needs no record of its own to see that they have changed.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

use anyhow::Result;
use ordeal_control::Control;
use ordeal_control::cluster::compose::Recipe;
use ordeal_control::cluster::{self, Kind};
use ordeal_control::runtime::runtime;
use ordeal_playbook::bundle::Bundle;
use ordeal_runner::Plan;
use ordeal_store::record::{RunRecord, Setup};

use crate::launcher::Place;

/// A larger file is a program for the nodes, and has a digest.
const SCRIPT_BYTES_MAX: u64 = 1 << 20;

/// Has only what is present: a store can be read on a machine that lacks the system.
#[derive(Debug, Default)]
pub struct Build {
    digests: BTreeMap<String, String>,
    versions: BTreeMap<String, String>,
    /// By their path in a run's folder.
    scripts: Vec<(PathBuf, Vec<u8>)>,
    services: Option<Recipe>,
}

impl Build {
    /// `cache` has the digests of the files that earlier calls have read.
    pub fn of(plan: &Plan, place: &Place, cache: &mut BTreeMap<String, String>) -> Result<Build> {
        let files = Bundle::new(&plan.loaded, &plan.system)
            .map(|it| it.files)
            .unwrap_or_default()
            .into_iter();
        let scripts =
            files.filter(|(_, file)| file.metadata().is_ok_and(|it| it.len() <= SCRIPT_BYTES_MAX));
        let mut versions = plan.system.local_versions(place.kind());
        let services = place.stack(&plan.system)?.map(|it| it.recipe);
        if place.kind() != Kind::Lab
            && services.is_none()
            && !plan.system.definition.install.packages.is_empty()
        {
            let mut first = cluster::open(&place.selector)?;
            first.hosts.truncate(1);
            runtime()?.block_on(async {
                for session in Control::connect_responsive(&first).await?.0.sessions() {
                    versions.extend(plan.system.versions_on(session).await);
                }
                anyhow::Ok(())
            })?;
        }
        Ok(Build {
            digests: plan.upload_digests(place.kind(), cache).unwrap_or_default(),
            scripts: scripts
                .filter_map(|(name, file)| Some((name, fs::read(file).ok()?)))
                .collect(),
            versions,
            services,
        })
    }

    /// Names something that was different in a stored run.
    pub fn change_since(&self, run: &Path) -> Option<String> {
        let record: RunRecord = ordeal_store::read_json(&run.join("run.json")).ok()?;
        // The folders of uploads differ between the machines of shards.
        let names: BTreeSet<_> = record
            .digests
            .keys()
            .map(|it| Path::new(it).file_name())
            .collect();
        let upload = self.digests.iter().find(|(path, digest)| {
            names.contains(&Path::new(path).file_name())
                && record.digests.values().all(|it| it != *digest)
        });
        let package = self
            .versions
            .iter()
            .find(|(name, now)| record.versions.get(*name).is_some_and(|it| it != *now));
        let script = self
            .scripts
            .iter()
            .find(|(name, now)| fs::read(run.join(name)).is_ok_and(|it| it != *now));
        let service = || {
            self.services
                .as_ref()?
                .differences(&fs::read_to_string(run.join(Setup::COMPOSE_FILE)).ok()?)
                .pop()
        };
        upload
            .or(package)
            .map(|it| it.0.clone())
            .or(script.map(|it| it.0.display().to_string()))
            .or_else(service)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_changed_upload_package_or_client_makes_a_run_out_of_date() {
        let run = tempfile::tempdir().unwrap();
        let one = |name: &str, value: &str| BTreeMap::from([(name.to_owned(), value.to_owned())]);
        let record = RunRecord {
            format: ordeal_store::version::FORMAT,
            digests: one("/there/server", "old"),
            versions: one("etcd", "old"),
            ..RunRecord::default()
        };
        fs::write(
            run.path().join("run.json"),
            serde_json::json!(record).to_string(),
        )
        .unwrap();
        fs::write(run.path().join("client.py"), "old").unwrap();
        let change = |upload, package, client: &str| {
            let scripts = vec![("client.py".into(), client.into())];
            Build {
                digests: one("/here/server", upload),
                versions: one("etcd", package),
                scripts,
                services: None,
            }
            .change_since(run.path())
        };
        assert_eq!(change("old", "old", "old"), None);
        assert_eq!(change("new", "old", "old").unwrap(), "/here/server");
        assert_eq!(change("old", "new", "old").unwrap(), "etcd");
        assert_eq!(change("old", "old", "new").unwrap(), "client.py");
    }
}
