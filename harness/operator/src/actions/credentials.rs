//! Gives nodes and applications their certificates, and closes a cluster that is open.

use std::fs::{DirBuilder, OpenOptions};
use std::io::Write as _;
use std::os::unix::fs::{DirBuilderExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};

use anyhow::{Context as _, bail, ensure};
use ordeal_agent::requests::files::Extent;
use ordeal_control::Call;
use ordeal_control::cluster::Host;
use ordeal_control::daemon::Daemon;
use ordeal_store::exit::{Refused, UsageError};
use ordeal_system::{ClusterTrust, certificate_expiry};
use serde::Serialize;

use crate::Operator;
use crate::actions::watch::Watch;
use crate::job::{Job, quoted};
use crate::raft_node::protection::{NO_PEER_TLS, missing_flags};
use crate::raft_node::{Installation, UNKNOWN_FLAG};
use crate::record::history;

/// The files with which an application calls a cluster.
#[derive(Debug, Serialize)]
pub struct Credentials {
    pub authority: PathBuf,
    pub certificate: PathBuf,
    pub key: PathBuf,
    /// The file with the admin token, if it was asked for.
    pub admin_token: Option<PathBuf>,
    pub expires: String,
    /// The addresses of the members. Empty if the system's clients do not use HTTP.
    pub addresses: Vec<String>,
    /// A command that uses the files.
    pub curl: Option<String>,
}

impl Operator<'_> {
    /// True for a node of `ordeal-node` without TLS, or without an admin token.
    pub(crate) fn is_open(&self, node: &str) -> bool {
        let command = self
            .site
            .commands
            .get(node)
            .filter(|command| !command.is_empty());
        self.is_raft_node && command.is_some_and(|command| !missing_flags(command).is_empty())
    }

    /// The cluster's own authority.
    fn authority(&self) -> anyhow::Result<&ClusterTrust> {
        let why = match &self.site.recipe.trust {
            _ if !self.site.is_operated() => {
                "no cluster is deployed on these hosts; run `ordeal cluster deploy`"
            }
            Some(trust) if trust.authority_key.is_some() => return Ok(trust),
            Some(_) => {
                "the cluster has no authority of its own; it gets one with `ordeal cluster backup`, `deploy --force` and `restore`"
            }
            None if self.system.tls.is_some() => {
                "the system file names certificates of your own, so Ordeal issues none"
            }
            None if self.is_raft_node => {
                "the cluster has no certificates; `ordeal cluster secure` gives it some"
            }
            None => "the cluster has no certificates, because its system file has no `tls.folder`",
        };
        bail!(Refused(format!("refused: {why}")))
    }

    /// Issues a certificate for an application, and writes it into a folder. No file is replaced.
    pub async fn write_credentials(
        &self,
        folder: &Path,
        with_admin_token: bool,
    ) -> anyhow::Result<Credentials> {
        let trust = self.authority()?;
        let mut files = vec![
            ("authority.pem", trust.authorities.as_str()),
            ("client.pem", &trust.certificate),
            ("client.key", &trust.key),
        ];
        if with_admin_token {
            let token = self.site.token.as_deref();
            files.push((
                "admin-token",
                token.ok_or_else(|| UsageError("the cluster has no admin token".into()))?,
            ));
        }
        write_private(folder, &files)?;

        let mut change = history::Change::begin();
        change.outcome = Some("done".into());
        change.append(&self.control).await;

        let mut credentials = Credentials {
            authority: folder.join("authority.pem"),
            certificate: folder.join("client.pem"),
            key: folder.join("client.key"),
            admin_token: with_admin_token.then(|| folder.join("admin-token")),
            expires: humantime::format_rfc3339_seconds(certificate_expiry(&trust.certificate)?)
                .to_string(),
            addresses: self.member_addresses().await?,
            curl: None,
        };
        let ready = self.system.definition.ready.http.as_ref();
        let path = ready.map_or("/", |request| request.path.as_str());
        credentials.curl = credentials.addresses.first().map(|address| {
            format!(
                "curl --cacert {} --cert {} --key {} {}",
                quoted(&credentials.authority),
                quoted(&credentials.certificate),
                quoted(&credentials.key),
                quoted(Path::new(&format!("{address}{path}")))
            )
        });
        Ok(credentials)
    }

    /// Those that respond come first.
    async fn member_addresses(&self) -> anyhow::Result<Vec<String>> {
        if self.system.definition.client.http.is_none() {
            return Ok(Vec::new());
        }
        let seen = self.snapshot().await;
        let mut members = seen.nodes(|node, _| seen.may_be_member(node));
        members.sort_by_key(|node| !seen.host(node).responds);

        let addresses = self.hosts(&members).into_iter().map(|host| {
            let address = self.system.client_address(self.node(host));
            Ok(address.map_err(anyhow::Error::msg)?.to_string())
        });
        addresses.collect()
    }
}

fn write_private(folder: &Path, files: &[(&str, &str)]) -> anyhow::Result<()> {
    if let Some(taken) = files
        .iter()
        .map(|(name, _)| folder.join(name))
        .find(|file| file.exists())
    {
        bail!(UsageError(format!(
            "{} already exists; name a new folder",
            taken.display()
        )));
    }
    let created = DirBuilder::new().recursive(true).mode(0o700).create(folder);
    created.with_context(|| format!("cannot create {}", folder.display()))?;

    for (name, text) in files {
        let path = folder.join(name);
        let file = OpenOptions::new()
            .write(true)
            .create_new(true)
            .mode(0o600)
            .open(&path);
        let written = file.and_then(|mut file| file.write_all(text.as_bytes()));
        written.with_context(|| format!("cannot write {}", path.display()))?;
    }
    Ok(())
}

impl Job<'_> {
    /// Fails unless a node can get new credentials. Changes nothing.
    pub(crate) async fn check_credentials(&self, host: &Host) -> anyhow::Result<()> {
        let operator = self.operator;
        // A node with certificates of the user's own can still get its token.
        let only_needs_token = self.target.closes
            && operator.is_raft_node
            && operator.system.certificate_files().is_empty();
        if !only_needs_token {
            operator.authority()?;
        }

        let daemon = operator.daemon(host).await?;
        if self
            .closed(&daemon)
            .argv
            .iter()
            .any(|word| word == NO_PEER_TLS)
        {
            let program = Installation::of(&operator.system, &daemon)?.program;
            let help = Call::new([&program, "serve", NO_PEER_TLS, "--help"]);
            let answer = operator.session(host)?.attempt(help).await?;
            ensure!(
                answer.code != Some(UNKNOWN_FLAG),
                Refused(format!(
                    "refused: the program on {} is too old for this; run `ordeal cluster upgrade --binary FILE` first",
                    host.name
                ))
            );
        }
        Ok(())
    }

    /// A node's present command, with the flags that the recorded protection needs.
    fn closed(&self, daemon: &Daemon) -> Daemon {
        let mut closed = daemon.clone();
        if self.operator.site.recipe.protection.admin_token().is_some() {
            closed.argv.extend(missing_flags(&daemon.argv));
        }
        closed
    }

    /// Gives a node the files and the command for its next start. Returns the command.
    pub(crate) async fn provide_credentials(
        &self,
        host: &Host,
        accepts_tests: bool,
    ) -> anyhow::Result<Daemon> {
        let operator = self.operator;
        let session = operator.session(host)?;
        let mut trust = operator.site.recipe.trust.clone();
        if !accepts_tests {
            trust = trust.as_ref().map(ClusterTrust::without_tests);
        }
        operator
            .system
            .write_certificate_of(trust.as_ref(), session, operator.node(host))
            .await?;

        let daemon = self.closed(&operator.daemon(host).await?);
        daemon.register(session).await?;
        Ok(daemon)
    }

    /// Restarts a node with new credentials. If it does not work with them, it gets the old ones back.
    pub(crate) async fn renew_credentials(
        &self,
        host: &Host,
        old_daemon: &Daemon,
        accepts_tests: bool,
        watch: Watch,
    ) -> anyhow::Result<()> {
        let operator = self.operator;
        let session = operator.session(host)?;
        let mut old_files = Vec::new();
        for file in operator.system.certificate_files() {
            let text = session.read_file(&file, Extent::Whole).await?;
            old_files.extend(text.map(|text| (file, text)));
        }

        let renewing = async {
            let daemon = self.provide_credentials(host, accepts_tests).await?;
            self.restart_watched(host, &daemon, watch).await
        };
        let Err(why) = renewing.await else {
            return Ok(());
        };

        let name = &host.name;
        let why = format!("the new credentials do not work on {name}: {why:#}");
        let restoring = async {
            for (file, text) in old_files {
                let is_key = Path::new(&file)
                    .extension()
                    .is_some_and(|extension| extension == "key");
                session
                    .write_file(&file, text, if is_key { 0o600 } else { 0o644 })
                    .await?;
            }
            old_daemon.register(session).await?;
            operator.restart(host, old_daemon).await
        };
        match restoring.await {
            Ok(()) => bail!("{why}\n{name} was rolled back to the old credentials"),
            Err(error) => {
                bail!("{why}\n{name} is down, and the old credentials fail, too: {error:#}")
            }
        }
    }
}
