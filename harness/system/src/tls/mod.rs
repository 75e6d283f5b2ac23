//! TLS for clients and probes, with the certificates of the user or with those that Ordeal issues.
//!
//! Nothing is read or created before it is needed, so that checking a system file makes no keys.

pub(crate) mod authority;
pub(crate) mod cluster;

use std::collections::BTreeSet;
use std::io;
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, OnceLock};
use std::time::{Duration, SystemTime};

use ordeal_control::route::Stream;
use rustls::client::{WantsClientCert, verify_server_cert_signed_by_trust_anchor};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::{CertificateError, ClientConfig, ConfigBuilder, RootCertStore};
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;

use self::cluster::ClusterTrust;

/// The names of a client's files, and the environment variables that give client programs their paths.
const FILES: [(&str, &str); 3] = [
    ("authority.pem", "ORDEAL_TLS_AUTHORITY"),
    ("client.pem", "ORDEAL_TLS_CERTIFICATE"),
    ("client.key", "ORDEAL_TLS_KEY"),
];

/// The side of clients in a system's TLS.
#[derive(Debug)]
pub struct Tls {
    /// The user's own files, in the order of [`FILES`]. Empty if Ordeal issues the certificates.
    own: Vec<PathBuf>,
    server_name: Option<ServerName<'static>>,
    /// The folder with copies of the files, on a client host.
    copies: OnceLock<PathBuf>,
    pub(crate) cluster: OnceLock<ClusterTrust>,
    config: OnceLock<Result<Arc<ClientConfig>, String>>,
    /// A port with TLS that the system file calls with `http`.
    pub(crate) protected_port: Option<u16>,
    pub(crate) open_hosts: OpenHosts,
}

/// The addresses of the nodes that have no TLS yet, while a cluster gets it. Its clones share one set.
#[derive(Clone, Debug, Default)]
pub struct OpenHosts(Arc<Mutex<BTreeSet<IpAddr>>>);

impl OpenHosts {
    pub fn set(&self, address: IpAddr, is_open: bool) {
        let mut open = self.0.lock().expect("no holder panics");
        if is_open {
            open.insert(address);
        } else {
            open.remove(&address);
        }
    }

    pub(crate) fn contains(&self, host: &str) -> bool {
        let open = self.0.lock().expect("no holder panics");
        !open.is_empty() && host.parse().is_ok_and(|address| open.contains(&address))
    }
}

impl Tls {
    pub(crate) fn new(own: Vec<PathBuf>, server_name: Option<&str>) -> Result<Tls, String> {
        Ok(Tls {
            own,
            server_name: server_name.map(name).transpose()?,
            copies: OnceLock::new(),
            cluster: OnceLock::new(),
            config: OnceLock::new(),
            protected_port: None,
            open_hosts: OpenHosts::default(),
        })
    }

    /// The files of a client on this machine, each with the name for a copy.
    pub fn files(&self) -> Result<Vec<(&'static str, PathBuf)>, String> {
        let names = FILES.map(|(name, _)| name).into_iter();
        let (folder, count) = match (self.copies.get(), self.own.len()) {
            (None, 0) => (authority::folder()?, FILES.len()),
            (None, _) => return Ok(names.zip(self.own.clone()).collect()),
            (Some(folder), 0) => (folder.clone(), FILES.len()),
            (Some(folder), count) => (folder.clone(), count),
        };
        Ok(names.take(count).map(|it| (it, folder.join(it))).collect())
    }

    /// Uses the copies of [`files`](Self::files) in a folder.
    pub fn use_copies(&self, folder: &Path) {
        self.copies.get_or_init(|| folder.to_owned());
    }

    /// Uses the certificates of an operated cluster instead of this user's.
    pub fn use_cluster(&self, trust: &ClusterTrust) {
        self.cluster.get_or_init(|| trust.clone());
    }

    /// The environment variables for a client program.
    pub(crate) fn environment(&self) -> Result<Vec<(&'static str, PathBuf)>, String> {
        let paths = self.files()?.into_iter().map(|(_, path)| path);
        Ok(FILES.map(|(_, name)| name).into_iter().zip(paths).collect())
    }

    /// Checks that the user's own files can be used.
    pub(crate) fn check(&self) -> Result<(), String> {
        if self.own.is_empty() {
            return Ok(());
        }
        self.config().map(drop)
    }

    /// Performs the handshake on a connection to a host.
    pub(crate) async fn connect(&self, host: &str, stream: Stream) -> io::Result<Stream> {
        Ok(Box::new(self.handshake(host, stream).await?))
    }

    /// True if a host presents the first certificate of a file in PEM.
    pub(crate) async fn is_presented(
        &self,
        pem: &str,
        host: &str,
        stream: Stream,
    ) -> io::Result<bool> {
        let expected = CertificateDer::from_pem_slice(pem.as_bytes()).map_err(io::Error::other)?;
        let stream = self.handshake(host, stream).await?;
        let chain = stream.get_ref().1.peer_certificates();
        Ok(chain.and_then(<[_]>::first) == Some(&expected))
    }

    async fn handshake(&self, host: &str, stream: Stream) -> io::Result<TlsStream<Stream>> {
        let server = self.server_name.clone().map_or_else(|| name(host), Ok);
        let connector = TlsConnector::from(self.config().map_err(io::Error::other)?);
        let connecting = connector.connect(server.map_err(io::Error::other)?, stream);
        connecting.await
    }

    fn config(&self) -> Result<Arc<ClientConfig>, String> {
        let load = || match self.cluster.get() {
            Some(trust) => of_cluster(trust)
                .map(Arc::new)
                .map_err(|error| format!("cannot use the cluster's certificates: {error}")),
            None => load(&self.files()?).map(Arc::new),
        };
        self.config.get_or_init(load).clone()
    }
}

/// The time at which the first certificate of a file in PEM expires.
pub fn expiry(pem: &str) -> anyhow::Result<SystemTime> {
    // A verification at the end of time fails with the date, which saves a second parser for certificates.
    let end_of_time = UnixTime::since_unix_epoch(Duration::MAX);
    let der = CertificateDer::from_pem_slice(pem.as_bytes())?;
    let certificate = ParsedCertificate::try_from(&der)?;
    match verify_server_cert_signed_by_trust_anchor(
        &certificate,
        &RootCertStore::empty(),
        &[],
        end_of_time,
        &[],
    ) {
        Err(rustls::Error::InvalidCertificate(CertificateError::ExpiredContext {
            not_after,
            ..
        })) => Ok(SystemTime::UNIX_EPOCH + Duration::from_secs(not_after.as_secs())),
        other => anyhow::bail!("cannot read the expiry of the certificate: {other:?}"),
    }
}

fn name(text: &str) -> Result<ServerName<'static>, String> {
    ServerName::try_from(text.to_owned()).map_err(|_| format!("invalid server name `{text}`"))
}

fn trusting(roots: RootCertStore) -> ConfigBuilder<ClientConfig, WantsClientCert> {
    let provider = Arc::new(rustls::crypto::ring::default_provider());
    ClientConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .expect("ring supports them")
        .with_root_certificates(roots)
}

fn of_cluster(trust: &ClusterTrust) -> anyhow::Result<ClientConfig> {
    let all =
        |text: &str| CertificateDer::pem_slice_iter(text.as_bytes()).collect::<Result<Vec<_>, _>>();
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(all(&trust.authorities)?);
    let key = PrivateKeyDer::from_pem_slice(trust.key.as_bytes())?;
    Ok(trusting(roots).with_client_auth_cert(all(&trust.certificate)?, key)?)
}

fn load(files: &[(&str, PathBuf)]) -> Result<ClientConfig, String> {
    let authority = &files[0].1;
    let mut roots = RootCertStore::empty();
    if roots.add_parsable_certificates(certificates(authority)?).0 == 0 {
        return Err(format!("{} has no valid certificate", authority.display()));
    }
    let builder = trusting(roots);
    let [_, (_, certificate), (_, key)] = files else {
        return Ok(builder.with_no_client_auth());
    };
    let private = PrivateKeyDer::from_pem_file(key)
        .map_err(|error| format!("cannot read a key from {}: {error}", key.display()))?;
    let config = builder.with_client_auth_cert(certificates(certificate)?, private);
    config.map_err(|error| {
        let (key, certificate) = (key.display(), certificate.display());
        format!("cannot use the key {key} with the certificate {certificate}: {error}")
    })
}

fn certificates(file: &Path) -> Result<Vec<CertificateDer<'static>>, String> {
    let all = CertificateDer::pem_file_iter(file).and_then(Iterator::collect);
    all.map_err(|error| format!("cannot read certificates from {}: {error}", file.display()))
}
