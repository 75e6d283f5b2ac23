//! Finds the certificates of nodes that expire soon, or that are installed but not in use.

use std::time::Duration;

use anyhow::Context as _;
use futures::future::join_all;
use ordeal_agent::requests::files::Extent;
use ordeal_control::Call;
use ordeal_control::cluster::Host;

use super::{Health, HealthState};
use crate::{Operator, raft_node};

/// Prints a line for each file whose first certificate expires within 30 days.
const EXPIRING: &str = r#"for file; do
    end=$(openssl x509 -noout -enddate -in "$file") || exit
    openssl x509 -noout -checkend 2592000 -in "$file" >/dev/null || printf '%s expires on %s\n' "$file" "${end#*=}"
done"#;

const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(3);

impl Operator<'_> {
    pub(super) async fn check_certificates(&self, nodes: &[String]) -> Health {
        let asking = self.hosts(nodes).into_iter().map(async |host| {
            let (expiring, unused) = tokio::join!(self.expiring(host), self.unused(host));
            [
                ("expiry of the certificates", expiring),
                ("served certificate", unused),
            ]
        });
        let mut health = Health::default();
        for (node, answers) in nodes.iter().zip(join_all(asking).await) {
            for (what, answer) in answers {
                match answer {
                    Ok(problems) => {
                        for problem in problems {
                            health.report(
                                HealthState::Degraded,
                                format!("{node}: the certificate {problem}"),
                            );
                        }
                    }
                    Err(why) => health
                        .unchecked
                        .push(format!("the {what} of {node}: {why:#}")),
                }
            }
        }
        health
    }

    /// The node's certificate, and then its authority's.
    fn certificate_files(&self, host: &Host) -> anyhow::Result<Vec<String>> {
        Ok(match &self.system.certificate_files()[..] {
            [authority, own, _key] => vec![own.clone(), authority.clone()],
            _ if self.founds_once() => {
                let command = self.system.daemon_of(self.node(host))?.argv;
                raft_node::certificate_files(&command)
                    .map(str::to_owned)
                    .collect()
            }
            _ => Vec::new(),
        })
    }

    async fn expiring(&self, host: &Host) -> anyhow::Result<Vec<String>> {
        let files = self.certificate_files(host)?;
        if files.is_empty() {
            return Ok(Vec::new());
        }
        let output = self
            .session(host)?
            .attempt(Call::script(EXPIRING, files))
            .await?;
        anyhow::ensure!(
            output.code == Some(0),
            "{}",
            output.stderr.lines().next().unwrap_or("openssl failed")
        );
        Ok(output.stdout.lines().map(str::to_owned).collect())
    }

    /// A renewed file does not help a node that has read the old one at its start.
    async fn unused(&self, host: &Host) -> anyhow::Result<Vec<String>> {
        let Some(file) = self.certificate_files(host)?.into_iter().next() else {
            return Ok(Vec::new());
        };
        let address = self
            .system
            .client_address(self.node(host))
            .map_err(anyhow::Error::msg)?;
        let installed = self.session(host)?.read_file(&file, Extent::Whole).await?;
        let Some(installed) = installed else {
            return Ok(vec![format!("{file} is missing")]);
        };
        let is_served = address.presents(&installed, HANDSHAKE_TIMEOUT).await?;
        if is_served.context("its clients use no TLS")? {
            return Ok(Vec::new());
        }
        Ok(vec![format!(
            "{file} is not the one that it serves; `ordeal cluster restart {}` applies the change",
            host.name
        )])
    }
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use super::EXPIRING;

    #[test]
    #[expect(
        clippy::print_stdout,
        reason = "`cargo verify` lists the skipped tests"
    )]
    fn only_a_certificate_that_expires_soon_is_named() {
        if ordeal_control::programs::find("openssl").is_none() {
            return println!("SKIPPED the expiry of certificates: requires openssl");
        }
        let folder = tempfile::tempdir().unwrap();
        let run = |script: &str, files: &[&str]| {
            let mut shell = Command::new("sh");
            shell
                .args(["-c", script, "sh"])
                .args(files)
                .current_dir(&folder)
                .output()
                .unwrap()
        };
        let issue = "for days; do openssl req -x509 -newkey ed25519 -nodes -keyout key -subj /CN=n1 -days $days -out $days; done";
        assert!(run(issue, &["29", "31"]).status.success());
        let named = String::from_utf8(run(EXPIRING, &["31", "29"]).stdout).unwrap();
        assert!(
            named.starts_with("29 expires on") && named.lines().count() == 1,
            "{named}"
        );
        assert!(!run(EXPIRING, &["key"]).status.success());
    }
}
