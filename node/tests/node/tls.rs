//! TLS for clients and peers, with certificates on both sides.

use std::fs::Permissions;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::sync::Arc;

use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, IsCa, KeyPair};
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName};
use rustls::{ClientConfig, RootCertStore};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;

use crate::cluster::{Cluster, eventually};

/// A certificate authority, and one certificate that nodes and clients share.
struct Certificates {
    authority: CertifiedIssuer<'static, KeyPair>,
    certificate: rcgen::Certificate,
    key: KeyPair,
}

impl Certificates {
    fn new() -> Certificates {
        let mut params = CertificateParams::new(Vec::new()).unwrap();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        let authority = CertifiedIssuer::self_signed(params, KeyPair::generate().unwrap()).unwrap();
        let key = KeyPair::generate().unwrap();
        let params = CertificateParams::new(vec!["ordeal-node".to_owned()]).unwrap();
        let certificate = params.signed_by(&key, &authority).unwrap();
        Certificates {
            authority,
            certificate,
            key,
        }
    }

    fn client(&self, with_certificate: bool) -> ClientConfig {
        let mut roots = RootCertStore::empty();
        roots.add(self.authority.as_ref().der().clone()).unwrap();
        let provider = Arc::new(rustls::crypto::ring::default_provider());
        let config = ClientConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()
            .unwrap()
            .with_root_certificates(roots);
        if with_certificate {
            let chain = vec![CertificateDer::from(self.certificate.der().to_vec())];
            let key = PrivateKeyDer::try_from(self.key.serialize_der()).unwrap();
            config.with_client_auth_cert(chain, key).unwrap()
        } else {
            config.with_no_client_auth()
        }
    }

    /// Stores the files in `dir`, for the nodes that are started from now on.
    fn give_to(&self, cluster: &mut Cluster, dir: &Path) {
        let cert = write_private(dir, "cert.pem", &self.certificate.pem());
        let key = write_private(dir, "key.pem", &self.key.serialize_pem());
        let ca = write_private(dir, "ca.pem", &self.authority.as_ref().pem());
        cluster.add_flags(&["--tls-cert", &cert, "--tls-key", &key, "--tls-ca", &ca]);
    }
}

/// Writes a file that only its owner can read, and returns its path.
fn write_private(dir: &Path, name: &str, text: &str) -> String {
    let path = dir.join(name);
    std::fs::write(&path, text).unwrap();
    std::fs::set_permissions(&path, Permissions::from_mode(0o600)).unwrap();
    path.to_str().unwrap().to_owned()
}

/// Sends a request over TLS. Returns `None` if the server closes the connection.
async fn send(address: &str, client: &ClientConfig, request: &str) -> Option<String> {
    let connector = TlsConnector::from(Arc::new(client.clone()));
    let tcp = TcpStream::connect(address).await.ok()?;
    let name = ServerName::try_from("ordeal-node").unwrap();
    let mut stream = connector.connect(name, tcp).await.ok()?;
    let text = format!("{request} HTTP/1.1\r\nhost: n\r\nconnection: close\r\n\r\n");
    stream.write_all(text.as_bytes()).await.ok()?;
    let mut answer = Vec::new();
    stream.read_to_end(&mut answer).await.ok()?;
    Some(String::from_utf8_lossy(&answer).into_owned()).filter(|answer| !answer.is_empty())
}

#[tokio::test]
async fn a_cluster_with_tls_rejects_clients_without_a_valid_certificate() {
    let certificates = Certificates::new();
    let dir = tempfile::TempDir::new().unwrap();
    let mut cluster = Cluster::new(3, &[]);
    certificates.give_to(&mut cluster, dir.path());
    (1..=3).for_each(|id| cluster.start_node(id));
    let valid = certificates.client(true);
    for id in 1..=3 {
        let address = cluster.node(id).http.clone();
        eventually("the node is ready", async || {
            let answer = send(&address, &valid, "GET /ready").await?;
            answer.starts_with("HTTP/1.1 200").then_some(())
        })
        .await;
    }
    let address = &cluster.node(1).http;
    assert_eq!(
        send(address, &certificates.client(false), "GET /ready").await,
        None
    );
    // This client trusts the node, so only the node can end the handshake.
    let mut foreign = certificates.client(false);
    foreign.client_auth_cert_resolver = Certificates::new().client(true).client_auth_cert_resolver;
    assert_eq!(send(address, &foreign, "GET /ready").await, None);
    let mut with_alpn = valid.clone();
    with_alpn.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];
    let connector = TlsConnector::from(Arc::new(with_alpn));
    let tcp = TcpStream::connect(address).await.unwrap();
    let name = ServerName::try_from("ordeal-node").unwrap();
    let stream = connector.connect(name, tcp).await.unwrap();
    assert_eq!(stream.get_ref().1.alpn_protocol(), Some(&b"h2"[..]));
    // Connections without TLS are rejected, by the API and by the listener for peers.
    for address in [address, &cluster.node(1).peer] {
        let mut plain = TcpStream::connect(address).await.unwrap();
        plain
            .write_all(b"GET /ready HTTP/1.1\r\nhost: n\r\n\r\n")
            .await
            .unwrap();
        let mut answer = Vec::new();
        let _ = plain.read_to_end(&mut answer).await;
        assert!(
            !answer.starts_with(b"HTTP"),
            "{}",
            String::from_utf8_lossy(&answer)
        );
    }
}

#[tokio::test]
async fn a_node_with_certificates_only_for_clients_works_with_peers_that_have_none() {
    let certificates = Certificates::new();
    let dir = tempfile::TempDir::new().unwrap();
    let secret = write_private(dir.path(), "secret", &"s".repeat(44));
    let mut cluster = Cluster::start(2, &["--secret-file", &secret]).await;
    cluster.stop(2).await;
    certificates.give_to(&mut cluster, dir.path());
    cluster.start_node_with(2, &["--no-peer-tls"]);

    // The quorum needs both nodes.
    cluster.put(1, "k", "shared").await;
    let address = &cluster.node(2).http;
    eventually("node 2 serves the value", async || {
        let answer = send(address, &certificates.client(true), "GET /kv/k").await?;
        answer.contains("shared").then_some(())
    })
    .await;
    assert_eq!(cluster.try_send(2, "GET", "/kv/k", None, &[]).await, None);
    let anonymous = certificates.client(false);
    assert_eq!(send(address, &anonymous, "GET /kv/k").await, None);
}
