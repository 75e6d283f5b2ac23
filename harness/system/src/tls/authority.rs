//! The user's private certificate authority, for clusters under test.
//!
//! It lasts from one command to the next, so that `ordeal cluster` can call the nodes of an earlier
//! deployment. Its key never leaves this machine. Certificates are valid at any time, because faults
//! change the clocks.
//!
//! An operated cluster also trusts an authority of its own, whose key is on its hosts. With that one, other
//! operators issue the certificates of nodes that join.

use std::fs::{self, OpenOptions};
use std::io::Write as _;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};
use ordeal_control::user_state;
use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose, IsCa,
    Issuer, KeyPair, KeyUsagePurpose,
};

/// The files that a node gets, with their permissions.
pub(crate) const NODE_FILES: [(&str, u32); 3] = [
    ("authority.pem", 0o644),
    ("node.pem", 0o644),
    ("node.key", 0o600),
];

const OF_USER: &str = "Ordeal test authority";
const OF_CLUSTER: &str = "Ordeal cluster authority";

/// The certificates of an operated cluster, in PEM.
#[derive(Clone)]
pub struct ClusterTrust {
    /// The authorities that its nodes trust.
    pub authorities: String,
    /// A certificate that they accept from a client.
    pub certificate: String,
    /// The key of that certificate.
    pub key: String,
    /// The key of the cluster's own authority. The clusters of earlier releases have none.
    pub authority_key: Option<String>,
}

impl std::fmt::Debug for ClusterTrust {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("ClusterTrust").finish_non_exhaustive()
    }
}

impl ClusterTrust {
    /// The certificates for a new cluster of this user.
    pub fn generate() -> Result<Self> {
        let key = KeyPair::generate()?;
        let own = authority(OF_CLUSTER).self_signed(&key)?.pem();
        Ok(Self {
            authorities: read("authority.pem")? + &own,
            certificate: read("client.pem")?,
            key: read("client.key")?,
            authority_key: Some(key.serialize_pem()),
        })
    }

    /// Fails unless this user can issue certificates that the cluster trusts.
    pub fn check_issuer(&self) -> Result<()> {
        issuer(Some(self)).map(drop)
    }
}

fn read(name: &str) -> Result<String> {
    let file = folder().map_err(anyhow::Error::msg)?.join(name);
    fs::read_to_string(&file).with_context(|| format!("cannot read {}", file.display()))
}

/// The user's authority, or the cluster's if the cluster does not trust the user's.
fn issuer(cluster: Option<&ClusterTrust>) -> Result<Issuer<'static, KeyPair>> {
    let own = read("authority.pem")?;
    let (name, key) = match cluster.filter(|it| !it.authorities.contains(&own)) {
        None => (OF_USER, read("authority.key")?),
        Some(cluster) => {
            let why = "only the user who deployed this cluster can issue its certificates; copy \
                       ~/.local/state/ordeal/tls from that user";
            (OF_CLUSTER, cluster.authority_key.clone().context(why)?)
        }
    };
    Ok(Issuer::new(authority(name), KeyPair::from_pem(&key)?))
}

/// The folder with the authority and the certificate of clients. They are created on first use.
pub(super) fn folder() -> Result<PathBuf, String> {
    let parent = user_state::folder().unwrap_or_else(user_state::cache_folder);
    let folder = parent.join("tls");
    // Another command may create it at the same time.
    if !folder.exists()
        && let Err(error) = create(&parent, &folder)
        && !folder.exists()
    {
        let folder = folder.display();
        return Err(format!(
            "cannot create a certificate authority in {folder}: {error:#}"
        ));
    }
    Ok(folder)
}

/// The contents of [`NODE_FILES`] for a node with these names and addresses. Nodes call each other, so
/// the certificate is also one for a client.
pub(crate) fn issue_for_node(
    node: &str,
    names: Vec<String>,
    cluster: Option<&ClusterTrust>,
) -> Result<[String; 3]> {
    let issuer = issuer(cluster)?;
    let mut params = CertificateParams::new(names)?;
    params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
    let (certificate, key) = issue(node, params, &issuer)?;
    let authorities =
        cluster.map_or_else(|| read("authority.pem"), |it| Ok(it.authorities.clone()));
    Ok([authorities?, certificate, key])
}

fn create(parent: &Path, folder: &Path) -> Result<()> {
    let key = KeyPair::generate()?;
    let (certificate, private) = (
        authority(OF_USER).self_signed(&key)?.pem(),
        key.serialize_pem(),
    );
    let issuer = Issuer::new(authority(OF_USER), key);
    let (client, client_key) = issue("ordeal-client", CertificateParams::default(), &issuer)?;
    fs::create_dir_all(parent)?;
    let temporary = tempfile::tempdir_in(parent)?;
    for (name, text) in [
        ("authority.pem", certificate),
        ("authority.key", private),
        ("client.pem", client),
        ("client.key", client_key),
    ] {
        let mut options = OpenOptions::new();
        let options = options.write(true).create_new(true).mode(0o600);
        let mut file = options.open(temporary.path().join(name))?;
        file.write_all(text.as_bytes())?;
        file.sync_all()?;
    }
    Ok(fs::rename(temporary.path(), folder)?)
}

fn authority(name: &str) -> CertificateParams {
    let mut params = CertificateParams::default();
    params.distinguished_name = common_name(name);
    params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign];
    params
}

/// Returns a certificate and its new key.
fn issue(
    name: &str,
    mut params: CertificateParams,
    issuer: &Issuer<KeyPair>,
) -> Result<(String, String)> {
    params.distinguished_name = common_name(name);
    params.is_ca = IsCa::ExplicitNoCa;
    params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
    params
        .extended_key_usages
        .push(ExtendedKeyUsagePurpose::ClientAuth);
    params.use_authority_key_identifier_extension = true;
    let key = KeyPair::generate()?;
    Ok((params.signed_by(&key, issuer)?.pem(), key.serialize_pem()))
}

fn common_name(name: &str) -> DistinguishedName {
    let mut all = DistinguishedName::new();
    all.push(DnType::CommonName, name);
    all
}
