//! Replaces the secret that the nodes of `raft-node` share, while they run.
//!
//! A node reads its file for each connection, uses the first line, and accepts all. So the members first accept the new
//! secret, then use it, and then forget the old ones. They understand each other wherever this is interrupted.

use anyhow::Context as _;
use futures::future::try_join_all;
use ordeal_agent::requests::files::Extent;
use ordeal_control::Call;
use ordeal_control::digest::sha256;
use ordeal_store::exit::UsageError;
use ordeal_system::Deployment;

use crate::job::{Effects, Job};
use crate::raft_node::Installation;

/// Replaces the file `$1` with the input, atomically. The node may run as the file's owner, so that stays.
const REPLACE: &str = r#"set -e
cp -p -- "$1" "$1.ordeal-new"
cat >"$1.ordeal-new"
sync "$1.ordeal-new"
mv -- "$1.ordeal-new" "$1"
sync "${1%/*}""#;

/// The successive contents of a node's file.
fn stages(old: &str, new: &str) -> [String; 3] {
    let old = old.trim();
    [
        format!("{old}\n{new}"),
        format!("{new}\n{old}"),
        new.to_owned(),
    ]
    .map(|text| format!("{}\n", text.trim()))
}

impl Job<'_> {
    pub(crate) fn secret_file(&self) -> anyhow::Result<&str> {
        let system = &self.operator.system;
        Installation::planned(system)?;
        let file = system.definition.secret.as_deref();
        Ok(file.ok_or_else(|| UsageError("the system file has no `secret`".into()))?)
    }

    pub(crate) async fn replace_secret(
        &self,
        nodes: &[String],
        effects: &mut Effects,
    ) -> anyhow::Result<()> {
        let (file, new) = (self.secret_file()?, sha256(&rand::random::<[u8; 32]>()));
        let reading = self.operator.hosts(nodes).into_iter().map(async |host| {
            let session = self.operator.session(host)?;
            let old = session.read_file(file, Extent::Whole).await?;
            let old = old.with_context(|| {
                format!(
                    "{} has no {file}; create it, or deploy the node again",
                    host.name
                )
            })?;
            anyhow::Ok((session, stages(&old, &new)))
        });
        let hosts = try_join_all(reading).await?;
        for stage in 0..3 {
            let writes = hosts.iter().map(|(session, texts)| {
                let call = Call::script(REPLACE, [file]).stdin(texts[stage].clone().into_bytes());
                Deployment::change_file(
                    session,
                    file,
                    async move { Ok(session.run_with(call).await?) },
                )
            });
            let written = try_join_all(writes).await;
            written.context(
                "the secret is only partly replaced; run `ordeal cluster replace-secret` again",
            )?;
        }
        effects.nodes = nodes.to_vec();
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nodes_in_neighbouring_stages_accept_each_other_and_the_old_secrets_end() {
        // The second is left by an interrupted replacement.
        for old in ["old", "old\nabandoned\n"] {
            let all = [&[old.to_owned()][..], &stages(old, "new")].concat();
            let accepts =
                |one: &str, other: &str| one.lines().any(|line| other.lines().next() == Some(line));
            for pair in all.windows(2) {
                assert!(
                    accepts(&pair[0], &pair[1]) && accepts(&pair[1], &pair[0]),
                    "{pair:?}"
                );
            }
            assert_eq!(all[3], "new\n");
        }
    }
}
