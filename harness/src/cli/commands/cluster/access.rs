//! `ordeal cluster credentials`: hands an application the files with which it calls a cluster.

use std::path::Path;

use anyhow::ensure;
use ordeal_launch::launcher::lab_name;
use ordeal_operator::job::Job;

use crate::cli::{Context, UsageError};

pub(super) const ADVICE: &str =
    "clients need a certificate; `ordeal cluster credentials FOLDER` writes one for an application";

pub(super) async fn credentials(
    context: &Context,
    job: Job<'_>,
    folder: &Path,
    admin: bool,
) -> anyhow::Result<()> {
    ensure!(
        !job.dry_run,
        UsageError("`credentials` changes no cluster, so it has no --dry-run".into())
    );
    let credentials = job.operator.write_credentials(folder, admin).await?;

    let mut lines = vec![format!(
        "{} has a certificate that expires at {}",
        folder.display(),
        credentials.expires
    )];
    if let Some(file) = &credentials.admin_token {
        lines.push(format!(
            "{} has the token for the header `authorization: Bearer TOKEN`",
            file.display()
        ));
    }
    if let Some(curl) = &credentials.curl {
        // Outside a lab, its addresses lead nowhere, or to somebody else's machine.
        let place = context.place();
        let inside = lab_name(&place.selector)
            .map(|name| format!("ordeal lab exec --name {name} control -- "))
            .unwrap_or_default();
        lines.push(format!(
            "the members are at {}; try:\n  {inside}{curl}",
            credentials.addresses.join(", ")
        ));
    }
    context.print(&credentials, lines.join("\n"))
}
