//! TLS for clients and peers.
//!
//! A node presents the same certificate to both, and requires a certificate from both. With
//! `--no-peer-tls`, this only applies to clients.

use std::path::Path;
use std::sync::Arc;

use anyhow::{Context, bail};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName};
use rustls::server::WebPkiClientVerifier;
use rustls::{ClientConfig, RootCertStore, ServerConfig};
use tokio_rustls::TlsAcceptor;

use crate::config::Config;
use crate::transport::PeerTls;

pub(crate) struct Tls {
    pub(crate) clients: TlsAcceptor,
    pub(crate) peers: Option<PeerTls>,
}

/// Loads the certificates; `None` if the node runs without TLS.
pub(crate) fn load(config: &Config) -> anyhow::Result<Option<Tls>> {
    let (Some(cert), Some(key)) = (&config.security.tls_cert, &config.security.tls_key) else {
        return Ok(None);
    };
    let Some(ca) = &config.security.tls_ca else {
        bail!("--tls-cert requires --tls-ca, to verify the certificates of clients and peers");
    };
    let mut roots = RootCertStore::empty();
    for certificate in certificates(ca)? {
        roots
            .add(certificate)
            .with_context(|| format!("invalid certificate authority in {}", ca.display()))?;
    }
    let roots = Arc::new(roots);
    let chain = certificates(cert)?;
    let key = || {
        PrivateKeyDer::from_pem_file(key).with_context(|| format!("cannot read {}", key.display()))
    };
    let provider = Arc::new(rustls::crypto::ring::default_provider());
    let verifier =
        WebPkiClientVerifier::builder_with_provider(Arc::clone(&roots), Arc::clone(&provider))
            .build()?;
    let server = Arc::new(
        ServerConfig::builder_with_provider(Arc::clone(&provider))
            .with_safe_default_protocol_versions()?
            .with_client_cert_verifier(verifier)
            .with_single_cert(chain.clone(), key()?)
            .context("--tls-cert and --tls-key do not match")?,
    );
    let client = Arc::new(
        ClientConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()?
            .with_root_certificates(roots)
            .with_client_auth_cert(chain, key()?)
            .context("--tls-cert and --tls-key do not match")?,
    );
    let name = ServerName::try_from(config.security.tls_name.clone())
        .with_context(|| format!("invalid --tls-name {:?}", config.security.tls_name))?;
    let peers = PeerTls {
        server: Arc::clone(&server),
        client,
        name,
    };
    let mut clients = ServerConfig::clone(&server);
    clients.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];
    Ok(Some(Tls {
        clients: TlsAcceptor::from(Arc::new(clients)),
        peers: (!config.security.no_peer_tls).then_some(peers),
    }))
}

fn certificates(path: &Path) -> anyhow::Result<Vec<CertificateDer<'static>>> {
    let read = || CertificateDer::pem_file_iter(path)?.collect::<Result<Vec<_>, _>>();
    let certificates = read().with_context(|| format!("cannot read {}", path.display()))?;
    if certificates.is_empty() {
        bail!("{} contains no certificate", path.display());
    }
    Ok(certificates)
}
