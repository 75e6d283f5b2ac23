//! Finds the certificates of nodes that expire soon, or that are installed but not in use.

use std::time::{Duration, SystemTime};

use anyhow::Context as _;
use futures::future::join_all;
use ordeal_agent::requests::files::Extent;
use ordeal_control::cluster::Host;
use ordeal_system::certificate_expiry;

use super::{Health, HealthState};
use crate::Operator;
use crate::plan::Snapshot;
use crate::raft_node::{self, protection};

/// A certificate is reported this long before it expires.
const NOTICE: Duration = Duration::from_secs(30 * 24 * 60 * 60);

const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(3);

impl Operator<'_> {
    /// An expired certificate may be why a member does not respond, so the files of all are read.
    pub(super) async fn check_certificates(
        &self,
        seen: &Snapshot,
        responding: &[String],
    ) -> Health {
        let mut nodes = seen.nodes(|node, host| {
            let has_files =
                seen.may_be_member(node) && host.presence.is_deployed() && !host.is_foreign;
            has_files || responding.iter().any(|other| other == node)
        });
        // A node that is being closed may have none yet.
        nodes.retain(|node| !self.is_open(node) || protection::has_tls(&self.site.commands[node]));

        let asking = self.hosts(&nodes).into_iter().map(async |host| {
            let unused = async {
                if responding.contains(&host.name) {
                    self.unused(host).await
                } else {
                    Ok(Vec::new())
                }
            };
            let (expiring, unused) = tokio::join!(self.expiring(host), unused);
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
        let remedy = if self.system.certificate_files().is_empty() {
            "replace it, and restart the node"
        } else {
            "run `ordeal cluster renew`"
        };
        let mut problems = Vec::new();
        for file in self.certificate_files(host)? {
            let text = self.session(host)?.read_file(&file, Extent::Whole).await?;
            let end = certificate_expiry(&text.with_context(|| format!("{file} is missing"))?)?;
            problems.extend(
                about_expiry(end, SystemTime::now()).map(|fact| format!("{file} {fact}; {remedy}")),
            );
        }
        Ok(problems)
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

fn about_expiry(end: SystemTime, now: SystemTime) -> Option<String> {
    let verb = if end < now { "expired" } else { "expires" };
    (end < now + NOTICE).then(|| format!("{verb} at {}", humantime::format_rfc3339_seconds(end)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_certificate_that_expires_soon_is_named() {
        let day = |number: u64| SystemTime::UNIX_EPOCH + Duration::from_secs(number * 24 * 60 * 60);
        assert_eq!(about_expiry(day(32), day(1)), None);
        assert_eq!(
            about_expiry(day(30), day(1)).unwrap(),
            "expires at 1970-01-31T00:00:00Z"
        );
        assert_eq!(
            about_expiry(day(0), day(1)).unwrap(),
            "expired at 1970-01-01T00:00:00Z"
        );
    }
}
