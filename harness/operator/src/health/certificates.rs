//! Finds the certificates of nodes that expire soon.

use futures::future::join_all;
use ordeal_control::Call;

use super::{Health, HealthState};
use crate::{Operator, raft_node};

/// Prints a line for each file whose first certificate expires within 30 days.
const EXPIRING: &str = r#"for file; do
    end=$(openssl x509 -noout -enddate -in "$file") || exit
    openssl x509 -noout -checkend 2592000 -in "$file" >/dev/null || printf '%s expires on %s\n' "$file" "${end#*=}"
done"#;

impl Operator<'_> {
    pub(super) async fn check_certificates(&self, nodes: &[String]) -> Health {
        let asking = self.hosts(nodes).into_iter().map(async |host| {
            // The authority's and the node's. The third file is the key.
            let mut files: Vec<String> = self
                .system
                .certificate_files()
                .into_iter()
                .take(2)
                .collect();
            if files.is_empty() && self.founds_once() {
                let command = self.system.daemon_of(self.node(host))?.argv;
                files.extend(raft_node::certificate_files(&command).map(str::to_owned));
            }
            if files.is_empty() {
                return anyhow::Ok(String::new());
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
            Ok(output.stdout)
        });
        let mut health = Health::default();
        for (node, answer) in nodes.iter().zip(join_all(asking).await) {
            match answer {
                Ok(lines) => {
                    for line in lines.lines() {
                        health.report(
                            HealthState::Degraded,
                            format!("{node}: the certificate {line}"),
                        );
                    }
                }
                Err(why) => health
                    .unchecked
                    .push(format!("the certificates of {node}: {why:#}")),
            }
        }
        health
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
