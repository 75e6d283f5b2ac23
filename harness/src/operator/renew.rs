//! Restarts a node, with a new program or new parameters. A node that does not work with them gets the old
//! ones back.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

use anyhow::{Context as _, bail, ensure};
use ordeal_control::Call;
use ordeal_control::cluster::Host;
use ordeal_control::daemon::Daemon;
use ordeal_control::digest::sha256;
use ordeal_system::{Deployment, System};

use super::Operator;
use super::job::{DaemonReport, Job};
use super::plan::{Renewal, Snapshot};
use super::record::{Parameters, typed};
use crate::exit::UsageError;

/// Copies the program `$1` to `$2`. If it has the digest `$3` already, an abandoned upgrade has
/// installed it, and the copy that this upgrade made is kept.
const KEEP_OLD: &str = "\
[ -f \"$2\" ] && [ \"$(sha256sum <\"$1\")\" = \"$3  -\" ] || cp -p -- \"$1\" \"$2\"";

impl Job<'_> {
    pub(super) async fn check_renewal(
        &self,
        renewal: &Renewal,
        node: &str,
        seen: &Snapshot,
    ) -> anyhow::Result<()> {
        let (operator, host) = (self.operator, self.operator.host(node));
        match renewal {
            Renewal::Nothing => Ok(()),
            Renewal::Program(_) => {
                uploaded_program(operator, host, &operator.daemon(host).await?).map(drop)
            }
            Renewal::Parameters(changes) => self.settings(node, &typed(changes), seen).map(drop),
        }
    }

    pub(super) async fn renew(
        &self,
        renewal: &Renewal,
        node: &str,
        now: &Snapshot,
    ) -> anyhow::Result<DaemonReport> {
        let (operator, host) = (self.operator, self.operator.host(node));
        let daemon = operator.daemon(host).await?;
        match renewal {
            Renewal::Nothing => operator.restart(host, &daemon).await?,
            Renewal::Program(program) => replace_program(operator, host, &daemon, program).await?,
            Renewal::Parameters(changes) => {
                self.configure(host, &daemon, typed(changes), now).await?;
            }
        }
        self.report(host, &daemon).await
    }

    /// The system of a node before and after a change of its parameters.
    fn settings(
        &self,
        node: &str,
        changes: &Parameters,
        seen: &Snapshot,
    ) -> anyhow::Result<[Arc<System>; 2]> {
        let site = self.operator.site;
        ensure!(
            !site.record.borrow().system.is_assumed,
            UsageError(
                "the hosts have no record of their system file; name it with --system".into()
            )
        );
        let mut nodes = self.nodes_with(&[node.to_owned()], seen);
        for it in &mut nodes {
            it.joins = seen
                .members
                .as_ref()
                .is_some_and(|now| !now.voters.contains(&it.name))
                && !seen.host(&it.name).is_auxiliary;
        }
        let mut parameters = site.identity(node).entry.parameters;
        let old = site.recipe.compile(nodes.clone(), &parameters)?;
        parameters.extend(changes.clone());
        let new = site.recipe.compile(nodes, &parameters)?;
        let fixed = |system: &Arc<System>| {
            let node = system.node(node).expect("it was compiled for this node");
            let places = (
                system.definition.data.clone(),
                system.installed_paths(node)?,
            );
            anyhow::Ok((
                places,
                system.ports(node)?,
                system.tls.is_some(),
                node.roles.clone(),
            ))
        };
        ensure!(
            fixed(&old)? == fixed(&new)?,
            UsageError("ports, programs, data folders, roles and TLS can only be set by `ordeal cluster deploy`".into())
        );
        Ok([old, new])
    }

    async fn configure(
        &self,
        host: &Host,
        daemon: &Daemon,
        changes: Parameters,
        now: &Snapshot,
    ) -> anyhow::Result<()> {
        let (operator, name) = (self.operator, &host.name);
        let (session, [old, new]) = (operator.session(host)?, self.settings(name, &changes, now)?);
        let node = new.node(name).expect("it was compiled for this node");
        let (old_files, new_files) = (old.files_of(node)?, new.files_of(node)?);
        let switch = async |daemon: &Daemon, files: &BTreeMap<String, String>| {
            // Other files stay as they are, because some systems rewrite them.
            for (file, text) in files
                .iter()
                .filter(|(file, _)| old_files[*file] != new_files[*file])
            {
                let write = async { Ok(session.write_file(file, text.clone(), 0o644).await?) };
                Deployment::change_file(session, file, write).await?;
            }
            daemon.register(session).await?;
            operator.restart(host, daemon).await
        };
        let Err(why) = switch(&new.daemon_of(node)?, &new_files).await else {
            operator
                .site
                .edit(name, |entry| entry.parameters.extend(changes));
            return operator.site.save().await;
        };
        let why = format!("the new parameters do not work on {name}: {why:#}");
        match switch(daemon, &old_files).await {
            Ok(()) => bail!("{why}\n{name} was rolled back to the old parameters"),
            Err(error) => {
                bail!("{why}\n{name} is down, and the old parameters fail, too: {error:#}")
            }
        }
    }
}

/// The path of the program that an upgrade replaces.
fn uploaded_program<'d>(
    operator: &Operator<'_>,
    host: &Host,
    daemon: &'d Daemon,
) -> anyhow::Result<&'d String> {
    let name = &host.name;
    // Any other path in the command belongs to a package, or is not a program at all.
    let uploads = operator.system.uploads(operator.node(host))?;
    let is_uploaded = |path: &&String| uploads.iter().any(|upload| upload.to == **path);
    let parts = daemon.parts().into_iter();
    let mut paths: Vec<&String> = parts
        .filter_map(|(_, it)| it.argv.iter().find(is_uploaded))
        .collect();
    paths.dedup();
    ensure!(
        paths.len() <= 1,
        "the roles of {name} run different programs; use the fault `upgrade` in a playbook instead"
    );
    paths.pop().with_context(|| {
        let daemon = &daemon.name;
        format!("{daemon} was not uploaded by ordeal; upgrade its package instead")
    })
}

/// Installs a new program and restarts the node. If it does not become ready, restores the old one.
async fn replace_program(
    operator: &Operator<'_>,
    host: &Host,
    daemon: &Daemon,
    program: &Path,
) -> anyhow::Result<()> {
    let (session, name) = (operator.session(host)?, &host.name);
    let path = uploaded_program(operator, host, daemon)?;
    let old = &format!("{path}.ordeal-old");
    let content = tokio::fs::read(program).await;
    let digest = sha256(&content.with_context(|| format!("cannot read {}", program.display()))?);
    session
        .run_with(Call::script(KEEP_OLD, [path, old, &digest]))
        .await?;
    let upload = async { Ok(session.upload(program, path, 0o755).await?) };
    Deployment::change_file(session, path, upload).await?;
    let Err(why) = operator.restart(host, daemon).await else {
        session.run(["rm", "-f", "--", old]).await?;
        return Ok(());
    };
    let why = format!("the new program does not work on {name}: {why:#}");
    let restored = async {
        let script = "touch -- \"$1\" && mv -f -- \"$1\" \"$2\"";
        let back = async { Ok(session.run_with(Call::script(script, [old, path])).await?) };
        Deployment::change_file(session, path, back).await?;
        operator.restart(host, daemon).await
    };
    match restored.await {
        Ok(()) => bail!("{why}\n{name} was rolled back to the old program"),
        Err(error) => bail!("{why}\n{name} is down, and the old program fails, too: {error:#}"),
    }
}
