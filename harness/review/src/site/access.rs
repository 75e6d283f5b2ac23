//! Who may read the site: the user who runs the server, and whoever has its token.

use std::net::SocketAddr;

use http::Request;
use http::header::COOKIE;
use ordeal_control::digest::sha256;
use procfs::ProcResult;

#[derive(Debug)]
pub(super) struct Access {
    pub(super) token: String,
    /// A browser sends a cookie to all ports of a host, so each server has a name of its own.
    cookie_name: String,
    /// The user of this process, and the one who has called `sudo`.
    owners: Vec<u32>,
}

impl Access {
    pub(super) fn new(address: SocketAddr) -> Self {
        let user = rustix::process::geteuid();
        let caller = std::env::var("SUDO_UID").into_iter();
        let caller = caller.filter(|_| user.is_root()).flat_map(|it| it.parse());
        Self {
            token: format!("{:032x}", rand::random::<u128>()),
            cookie_name: format!("ordeal-{}", address.port()),
            owners: caller.chain([user.as_raw()]).collect(),
        }
    }

    /// True if the other end of a connection is an open socket of an owner on this machine.
    pub(super) fn is_owner(&self, local: SocketAddr, peer: SocketAddr) -> ProcResult<bool> {
        if !peer.ip().to_canonical().is_loopback() {
            return Ok(false);
        }
        // Some clients reach an IPv4 address through a socket for IPv6.
        let plain = |address: SocketAddr| (address.ip().to_canonical(), address.port());
        for table in [procfs::net::tcp, procfs::net::tcp6] {
            let found = table()?.into_iter().find(|socket| {
                // A socket that was closed has no inode, and is listed as root's.
                socket.inode != 0
                    && plain(socket.local_address) == plain(peer)
                    && plain(socket.remote_address) == plain(local)
            });
            if let Some(socket) = found {
                return Ok(self.owners.contains(&socket.uid));
            }
        }
        Ok(false)
    }

    pub(super) fn has_token_in_query<B>(&self, request: &Request<B>) -> bool {
        let query = request.uri().query().unwrap_or_default().as_bytes();
        form_urlencoded::parse(query).any(|(name, value)| name == "token" && self.is_token(&value))
    }

    pub(super) fn has_token_in_cookie<B>(&self, request: &Request<B>) -> bool {
        let headers = request.headers().get_all(COOKIE).into_iter();
        let cookies = headers
            .flat_map(|it| it.to_str())
            .flat_map(|it| it.split(';'));
        cookies
            .filter_map(|cookie| cookie.trim().split_once('='))
            .any(|(name, value)| name == self.cookie_name && self.is_token(value))
    }

    /// The value of `Set-Cookie`. With `Strict`, the links of sandboxed pages would lack it.
    pub(super) fn cookie(&self) -> String {
        format!(
            "{}={}; Path=/; HttpOnly; SameSite=Lax",
            self.cookie_name, self.token
        )
    }

    /// Compares digests, so that the time of a refusal says nothing about the token.
    fn is_token(&self, text: &str) -> bool {
        sha256(text.as_bytes()) == sha256(self.token.as_bytes())
    }
}
