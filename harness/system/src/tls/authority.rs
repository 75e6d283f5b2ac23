//! The user's private certificate authority, for clusters under test.
//!
//! It lasts from one command to the next, so that `ordeal cluster` can call the nodes of a run. Its key never
//! leaves this machine. Certificates are valid at any time, because faults change the clocks.
//!
//! A deployed cluster does not trust it, and has [an authority of its own](super::cluster).

use std::fs::{self, OpenOptions};
use std::io::Write as _;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};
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

pub(super) const OF_USER: &str = "Ordeal test authority";

fn read(name: &str) -> Result<String> {
    let file = folder().map_err(anyhow::Error::msg)?.join(name);
    fs::read_to_string(&file).with_context(|| format!("cannot read {}", file.display()))
}

/// The user's authority, if it is one of these.
pub(super) fn issuer_among(authorities: &str) -> Result<Issuer<'static, KeyPair>> {
    ensure!(
        authorities.contains(&read("authority.pem")?),
        "only the user who deployed this cluster can issue its certificates; copy ~/.local/state/ordeal/tls from that user"
    );
    let key = KeyPair::from_pem(&read("authority.key")?)?;
    Ok(Issuer::new(authority(OF_USER), key))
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

/// The contents of [`NODE_FILES`] for a node under test.
pub(crate) fn issue_for_node(node: &str, names: Vec<String>) -> Result<[String; 3]> {
    let authorities = read("authority.pem")?;
    let (certificate, key) = issue(node, of_node(names)?, &issuer_among(&authorities)?)?;
    Ok([authorities, certificate, key])
}

/// For a node with these names and addresses. Nodes call each other, so [`issue`] also makes it one for a client.
pub(super) fn of_node(names: Vec<String>) -> Result<CertificateParams> {
    let mut params = CertificateParams::new(names)?;
    params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
    Ok(params)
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

pub(super) fn authority(name: &str) -> CertificateParams {
    let mut params = CertificateParams::default();
    params.distinguished_name = common_name(name);
    params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign];
    params
}

/// Returns a certificate and its new key.
pub(super) fn issue(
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
