//! The changes that the nodes of a run have made to their disks, as its folder keeps them.

use std::collections::BTreeMap;
use std::path::PathBuf;

use anyhow::{Context, Result};
use ordeal_agent::crash::Recording;
use ordeal_control::Control;
use ordeal_store::RunFolder;
use ordeal_system::injector;

use super::plan::CallsFor;

/// For each node whose data differs from the end of its recording, a path at which it does.
const DIFFERENCES: &str = "calls.json";

pub(super) fn file(folder: &RunFolder, node: &str) -> PathBuf {
    folder.file("calls").join(format!("{node}.calls"))
}

pub(super) async fn fetch(control: &Control, folder: &RunFolder, purpose: CallsFor) -> Result<()> {
    std::fs::create_dir_all(folder.file("calls"))?;
    let mut differences = BTreeMap::new();
    for session in control.sessions() {
        let (local, compares) = (file(folder, session.name()), purpose == CallsFor::States);
        let fetched = injector::fetch_recording(session, &local, compares).await;
        let difference =
            fetched.with_context(|| format!("cannot fetch the recording of {}", session.name()))?;
        differences.extend(difference.map(|path| (session.name(), path)));
    }
    folder.write_json(DIFFERENCES, &differences)
}

/// The recording of a node, and a path at which its data differed from that in the end.
pub fn read(folder: &RunFolder, node: &str) -> Result<(Recording, Option<String>)> {
    let mut differences: BTreeMap<String, String> = folder.read_json(DIFFERENCES)?;
    let path = file(folder, node);
    let recording = std::fs::read(&path)
        .map_err(Into::into)
        .and_then(|it| Recording::parse(&it));
    let recording = recording.with_context(|| format!("cannot read {}", path.display()))?;
    Ok((recording, differences.remove(node)))
}
