//! Keeps the nodes' data of an invalid run, because the failure may never come again.

use std::fs;

use anyhow::{Context, Result, ensure};
use futures::future::join_all;
use ordeal_control::cluster::Cluster;
use ordeal_control::{Call, Control};
use ordeal_runner::Plan;
use ordeal_store::RunFolder;

const VARIABLE: &str = "ORDEAL_KEEP_DATA_MB";

/// For all nodes together, compressed.
const MEGABYTES: u64 = 64;

/// Prints the first `$1` bytes of an archive of the further arguments.
const PACK: &str = r#"most=$1; shift; tar --sparse -cf - -C / -- "$@" | gzip -1 | head -c "$most""#;

/// Writes `data/NODE.tar.gz`.
pub(super) async fn fetch(plan: &Plan, cluster: &Cluster, run: &RunFolder) -> Result<()> {
    let megabytes = std::env::var(VARIABLE).map_or(Ok(MEGABYTES), |it| it.parse());
    let megabytes = megabytes.with_context(|| format!("{VARIABLE} is not a number"))?;
    let (bytes_max, folders) = (
        megabytes.saturating_mul(1 << 20) / plan.system.nodes.len() as u64,
        &plan.system.definition.data,
    );
    if bytes_max == 0 || folders.is_empty() {
        return Ok(());
    }
    let (control, _) = Control::connect_responsive(&plan.hosts_of(cluster)).await?;
    fs::create_dir_all(run.file("data"))?;
    let fetching = control.sessions().map(async |session| {
        let (node, file) = (
            session.name(),
            tempfile::NamedTempFile::new_in(run.file("data"))?,
        );
        let arguments = [bytes_max.to_string()]
            .into_iter()
            .chain(folders.iter().map(|it| format!(".{it}")));
        session
            .download(Call::script(PACK, arguments), file.path())
            .await?;
        let bytes = fs::metadata(file.path())?.len();
        ensure!(bytes > 0, "{node} cannot pack it");
        ensure!(
            bytes < bytes_max,
            "{node} has more than its share of {megabytes} MiB; set {VARIABLE} for more"
        );
        let name = file.path().with_file_name(format!("{node}.tar.gz"));
        file.persist(name)?;
        Ok(())
    });
    join_all(fetching).await.into_iter().collect()
}
