//! A TCP connection with or without TLS.

use rustls::client::verify_server_name;
use rustls::pki_types::{CertificateDer, ServerName};
use rustls::server::ParsedCertificate;
use std::io;
use std::sync::Arc;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio_rustls::{TlsAcceptor, TlsConnector};

pub(crate) type TlsStream = tokio_rustls::TlsStream<TcpStream>;

/// Mutual TLS between the nodes. The certificates of all nodes are issued for the same name.
#[derive(Clone, Debug)]
pub(crate) struct PeerTls {
    /// For accepted connections; must require a client certificate.
    pub(crate) server: Arc<rustls::ServerConfig>,
    /// For opened connections; must present a certificate.
    pub(crate) client: Arc<rustls::ClientConfig>,
    pub(crate) name: ServerName<'static>,
}

impl PeerTls {
    pub(crate) async fn connect(&self, tcp: TcpStream) -> io::Result<TlsStream> {
        let connector = TlsConnector::from(Arc::clone(&self.client));
        connector
            .connect(self.name.clone(), tcp)
            .await
            .map(TlsStream::Client)
    }

    pub(crate) async fn accept(&self, tcp: TcpStream) -> io::Result<TlsStream> {
        let acceptor = TlsAcceptor::from(Arc::clone(&self.server));
        let stream = acceptor.accept(tcp).await?;
        self.check_name(stream.get_ref().1.peer_certificates())?;
        Ok(TlsStream::Server(stream))
    }

    /// Checks that the certificate was issued for a node, and not for a client.
    fn check_name(&self, chain: Option<&[CertificateDer<'_>]>) -> io::Result<()> {
        let certificate = chain.and_then(<[_]>::first);
        let certificate = certificate.ok_or_else(|| io::Error::other("no certificate"))?;
        ParsedCertificate::try_from(certificate)
            .and_then(|certificate| verify_server_name(&certificate, &self.name))
            .map_err(io::Error::other)
    }
}

pub(crate) enum Stream {
    Plain(TcpStream),
    Tls(Box<TlsStream>),
}

/// A connection of either kind.
pub(super) trait Io: AsyncRead + AsyncWrite + Unpin + Send {}

impl<T: AsyncRead + AsyncWrite + Unpin + Send> Io for T {}

impl Stream {
    pub(super) fn io(&mut self) -> &mut dyn Io {
        match self {
            Stream::Plain(stream) => stream,
            Stream::Tls(stream) => stream,
        }
    }
}
