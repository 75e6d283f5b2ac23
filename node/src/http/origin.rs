//! Rejects requests that a foreign web page sends through its visitor's browser.
//!
//! Such a page can reach a node that its author cannot, for example on the visitor's own machine. A
//! browser names the page's address in the header `origin`, which must be the address that the
//! request is sent to. That does not help if the page's host name itself resolves to the node (DNS
//! rebinding), so the host name must be a known one as well. With TLS it always is: the browser
//! has verified it.

use hyper::header::{HOST, ORIGIN};
use hyper::http::request::Parts;
use hyper::{StatusCode, Uri};

use super::error::Error;

/// The host names under which clients may reach this node.
#[derive(Debug)]
pub(crate) struct HostNames {
    /// From `--http-name`.
    pub(crate) configured: Vec<String>,
    /// True if any other name is accepted too, because certificates are verified.
    pub(crate) any: bool,
}

impl HostNames {
    /// `is_member` tells whether a host name belongs to a member of the cluster.
    pub(super) fn check(
        &self,
        request: &Parts,
        is_member: impl Fn(&str) -> bool,
    ) -> Result<(), Error> {
        let header = |name| request.headers.get(name).map(|value| value.to_str());
        let authority = match (request.uri.authority(), header(HOST)) {
            (Some(authority), _) => authority.as_str(),
            (None, Some(Ok(host))) => host,
            (None, Some(Err(_))) => return Err(Error::bad_request("invalid header host")),
            // Only possible with HTTP/1.0, which no browser uses.
            (None, None) => "",
        };
        let host = host_of(authority);
        if !(self.any || is_local(host) || self.is_configured(host) || is_member(host)) {
            let message = format!(
                "unknown host name {host:?}; use an IP address, or start the node with \
                 --http-name {host}"
            );
            return Err(Error::new(StatusCode::FORBIDDEN, "unknown_host", message));
        }
        let Some(origin) = header(ORIGIN) else {
            return Ok(());
        };
        let origin = origin.ok().and_then(|text| text.parse::<Uri>().ok());
        let origin = origin.as_ref().and_then(Uri::authority);
        let is_own = origin.is_some_and(|origin| {
            origin.as_str().eq_ignore_ascii_case(authority) || self.is_configured(origin.host())
        });
        if is_own {
            return Ok(());
        }
        Err(Error::new(
            StatusCode::FORBIDDEN,
            "foreign_origin",
            "a web page of another origin sent this request; if the page is yours, start the node \
             with --http-name and its host name",
        ))
    }

    fn is_configured(&self, host: &str) -> bool {
        let mut names = self.configured.iter();
        names.any(|name| name.eq_ignore_ascii_case(host))
    }
}

/// The host of `host:port`, where the port is optional.
pub(super) fn host_of(authority: &str) -> &str {
    match authority.rsplit_once(':') {
        Some((host, port)) if port.bytes().all(|byte| byte.is_ascii_digit()) => host,
        _ => authority,
    }
}

/// True for IP addresses and names without a dot, such as `localhost` or the hosts of a lab. No web
/// page can have such a name.
fn is_local(host: &str) -> bool {
    let is_ipv4 = || {
        host.bytes()
            .all(|byte| byte.is_ascii_digit() || byte == b'.')
    };
    !host.contains('.') || host.starts_with('[') || is_ipv4() || host.ends_with(".localhost")
}

#[cfg(test)]
mod tests {
    use hyper::Request;

    use super::*;

    fn check(names: &HostNames, host: &str, origin: Option<&str>) -> Result<(), &'static str> {
        let mut request = Request::post("/txn").header(HOST, host);
        if let Some(origin) = origin {
            request = request.header(ORIGIN, origin);
        }
        let (parts, ()) = request.body(()).unwrap().into_parts();
        let is_member = |host: &str| host == "db1.example.com";
        names.check(&parts, is_member).map_err(|error| error.code)
    }

    #[test]
    fn pages_of_other_origins_are_rejected() {
        let names = HostNames {
            configured: vec!["db.example.com".into()],
            any: false,
        };
        let host = "127.0.0.1:8080";
        for own in ["http://127.0.0.1:8080", "https://db.example.com"] {
            assert_eq!(check(&names, host, Some(own)), Ok(()), "{own}");
        }
        for foreign in ["http://127.0.0.1:3000", "https://example.com", "null", ""] {
            let result = check(&names, host, Some(foreign));
            assert_eq!(result, Err("foreign_origin"), "{foreign}");
        }
    }

    #[test]
    fn only_known_host_names_are_accepted_unless_certificates_are_verified() {
        let mut names = HostNames {
            configured: vec!["db.example.com".into()],
            any: false,
        };
        for known in [
            "10.0.0.1:8080",
            "10.0.0.1",
            "[fd00::1]:8080",
            "[fd00::1]",
            "localhost:8080",
            "n1",
            "n1:7000",
            "DB.example.com",
            "db1.example.com:8080",
        ] {
            assert_eq!(check(&names, known, None), Ok(()), "{known}");
        }
        let page = (
            "rebound.example.net:8080",
            "http://rebound.example.net:8080",
        );
        assert_eq!(check(&names, page.0, None), Err("unknown_host"));
        assert_eq!(check(&names, page.0, Some(page.1)), Err("unknown_host"));
        names.any = true;
        assert_eq!(check(&names, page.0, None), Ok(()));
    }
}
