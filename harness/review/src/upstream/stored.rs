//! What a run has tested, as it has stored it.

use anyhow::{Result, anyhow};
use ordeal_control::cluster::compose::PREFIX;
use ordeal_control::secrets::{self, MASK};
use ordeal_playbook::Playbook;
use ordeal_store::record::{Setup, StoredSystem};
use ordeal_system::{Node, System};
use ordeal_yaml::source::Source;
use serde_json::json;

use crate::report::{Report, text};

/// Takes the place of each secret, and is a secret itself. So it is masked again, also where a template encodes it.
const STAND_IN: &str = "SecretOfTheRun";

/// The system of a run, as it was deployed.
pub fn stored_system(report: &Report) -> Result<System> {
    read(report).map(|(_, system)| system)
}

/// The settings of a run, and its system as it was deployed.
pub(super) fn read(report: &Report) -> Result<(Setup, System)> {
    secrets::add(STAND_IN);
    let folder = &report.folder;
    let mut setup = folder.setup.clone().unwrap_or_default();
    let StoredSystem { file, nodes } = match setup.system.clone() {
        Some(stored) => stored,
        None => complete(&mut setup, report)?,
    };
    let mut source = Source::read(&folder.absolute().join(file))?;
    source.text = source.text.replace(MASK, STAND_IN);
    let parameters = folder.run.system["parameters"]
        .to_string()
        .replace(MASK, STAND_IN);
    let parameters: Option<_> = serde_json::from_str(&parameters)?;
    Ok((
        setup,
        ordeal_system::compile(&source, &parameters.unwrap_or_default(), nodes)?,
    ))
}

/// Derives from its playbook what the run of an earlier version has not recorded.
fn complete(setup: &mut Setup, report: &Report) -> Result<StoredSystem> {
    let folder = &report.folder;
    let source = Source {
        file: folder.path.join("playbook.yaml"),
        text: folder.playbook.replace(MASK, STAND_IN),
    };
    let playbook: Playbook = source.parse()?;
    if folder.setup.is_none() {
        setup.nodes = playbook.nodes;
        setup.faults = playbook.faults.iter().map(|it| json!(it)).collect();
    }
    setup.about = playbook.about;
    let cluster = &folder.run.cluster;
    let hosts = cluster["hosts"].as_array().into_iter().flatten();
    let nodes = (1..=setup.nodes).zip(hosts).map(|(id, host)| {
        let joins = playbook.founders.is_some_and(|it| id > it);
        let mut node = Node::new(
            text(&host["name"]),
            id as u64,
            text(&host["address"]),
            joins,
        );
        if text(&cluster["selector"]).starts_with(PREFIX) {
            let replica = node
                .name
                .rsplit_once('-')
                .filter(|it| it.1.parse::<u8>().is_ok());
            node.roles = vec![replica.map_or(&*node.name, |it| it.0).to_owned()];
        }
        node
    });
    let found = ordeal_system::find(&playbook.system.name, &folder.absolute());
    Ok(StoredSystem {
        file: found.map_err(|why| anyhow!(why))?.file,
        nodes: nodes.collect(),
    })
}
