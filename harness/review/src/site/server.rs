//! The web server: reads the store, never changes it, and answers only requests that name it as their
//! host, and that come from its owner or have its token.
//!
//! Checking the host protects against DNS rebinding.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result};
use bytes::Bytes;
use http::header::{CONTENT_TYPE, HOST, LOCATION, SET_COOKIE};
use http::{Method, Request, Response, StatusCode};
use http_body_util::Full;
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use tokio::net::TcpListener;
use tokio::sync::Semaphore;

use super::access::Access;
use super::pages::{self, Query};
use super::summary::{RunSummary, StoreView, runs};
use super::{files, finding, run, searches};
use crate::report::{Hosting, content_security_policy};

/// How many pages are rendered at the same time.
const PAGES_MAX: usize = 4;

const HEADER_TIMEOUT: Duration = Duration::from_secs(10);

#[derive(Debug)]
struct Site {
    store: PathBuf,
    address: SocketAddr,
    access: Access,
    rendering: Semaphore,
}

/// Serves the runs of a store until the process ends. Calls `ready` with the address and the token.
pub async fn serve(
    store: PathBuf,
    listen: SocketAddr,
    ready: impl FnOnce(SocketAddr, &str),
) -> Result<()> {
    let listener = TcpListener::bind(listen).await;
    let listener = listener
        .with_context(|| format!("cannot listen on {listen} (--listen chooses another address)"))?;
    let address = listener.local_addr()?;
    let site = Arc::new(Site {
        store,
        address,
        access: Access::new(address),
        rendering: Semaphore::new(PAGES_MAX),
    });
    // From now on, only new runs are read. The first page shows an error.
    let _ = runs(&site.store);
    ready(address, &site.access.token);
    loop {
        // Fails for clients that have gone already, and if there are too many open files.
        let Ok((stream, peer)) = listener.accept().await else {
            tokio::time::sleep(Duration::from_millis(50)).await;
            continue;
        };
        let site = Arc::clone(&site);
        tokio::spawn(async move {
            // If the kernel does not tell, the client needs the token.
            let is_owner = stream
                .local_addr()
                .is_ok_and(|local| matches!(site.access.is_owner(local, peer), Ok(true)));
            let service = service_fn(|request| answer(Arc::clone(&site), is_owner, request));
            let mut server = http1::Builder::new();
            server
                .timer(TokioTimer::new())
                .header_read_timeout(HEADER_TIMEOUT);
            // A client that closes the connection is not an error.
            let _ = server.serve_connection(TokioIo::new(stream), service).await;
        });
    }
}

async fn answer(
    site: Arc<Site>,
    is_owner: bool,
    request: Request<Incoming>,
) -> http::Result<Response<Full<Bytes>>> {
    let host = request
        .headers()
        .get(HOST)
        .and_then(|host| host.to_str().ok());
    let (mut response, mut policy, mut is_html) =
        (Response::builder(), content_security_policy(), false);
    let brings_token = site.access.has_token_in_query(&request);
    if brings_token {
        response = response.header(SET_COOKIE, site.access.cookie());
    }
    let is_allowed = is_owner || brings_token || site.access.has_token_in_cookie(&request);

    let (status, page) = if !host.is_some_and(|host| is_own(host, site.address)) {
        (StatusCode::MISDIRECTED_REQUEST, "unknown host".to_owned())
    } else if !is_allowed {
        let advice = "open the address with the token that `ordeal serve` has printed";
        (StatusCode::FORBIDDEN, advice.to_owned())
    } else if ![Method::GET, Method::HEAD].contains(request.method()) {
        (StatusCode::METHOD_NOT_ALLOWED, "only GET".to_owned())
    } else {
        let path = percent_decode(request.uri().path());
        let query = request.uri().query().unwrap_or_default().as_bytes();
        let mut query: Query = form_urlencoded::parse(query).into_owned().collect();
        query.retain(|(name, _)| name != "token");
        let _rendering = site.rendering.acquire().await;
        let store = site.store.clone();
        let rendering = tokio::task::spawn_blocking(move || content(&store, &path, &query));
        match rendering.await {
            Ok(Ok(Some(Content::Page(page)))) => {
                is_html = true;
                (StatusCode::OK, page)
            }
            Ok(Ok(Some(Content::Missing(page)))) => {
                is_html = true;
                (StatusCode::NOT_FOUND, page)
            }
            Ok(Ok(Some(Content::StoredPage(page)))) => {
                (is_html, policy) = (true, files::POLICY.into());
                (StatusCode::OK, page)
            }
            Ok(Ok(Some(Content::Text(text)))) => (StatusCode::OK, text),
            Ok(Ok(Some(Content::Run(name)))) => {
                let name: String = form_urlencoded::byte_serialize(name.as_bytes()).collect();
                response = response.header(LOCATION, format!("/run/{name}/index.html"));
                (StatusCode::FOUND, String::new())
            }
            Ok(Ok(None)) => (StatusCode::NOT_FOUND, "no such page".to_owned()),
            Ok(Err(error)) => (StatusCode::INTERNAL_SERVER_ERROR, format!("{error:#}")),
            Err(_) => (
                StatusCode::INTERNAL_SERVER_ERROR,
                "the page cannot be shown".to_owned(),
            ),
        }
    };
    let kind = if is_html {
        "text/html; charset=utf-8"
    } else {
        "text/plain; charset=utf-8"
    };
    response
        .status(status)
        .header(CONTENT_TYPE, kind)
        .header("content-security-policy", policy)
        .header("x-content-type-options", "nosniff")
        .header("x-frame-options", "DENY")
        .header("referrer-policy", "no-referrer")
        .header("cache-control", "no-store")
        .body(Full::from(page))
}

/// True if a `Host` header names this server by its address, or as `localhost`.
fn is_own(host: &str, address: SocketAddr) -> bool {
    // The port can differ, behind `ssh -L` for example.
    let with_port = host
        .rsplit_once(':')
        .filter(|(_, port)| port.parse::<u16>().is_ok());
    let name = with_port.map_or(host, |(name, _)| name);
    let is_local = name == "localhost";
    // A server on a wildcard address accepts any IP address: DNS rebinding needs a name.
    let ip = name.trim_matches(['[', ']']).parse::<std::net::IpAddr>();
    is_local || ip.is_ok_and(|ip| ip == address.ip() || address.ip().is_unspecified())
}

enum Content {
    Page(String),
    /// A page that says what is not there.
    Missing(String),
    StoredPage(String),
    Text(String),
    /// The name of the run to go to.
    Run(String),
}

/// Neither a name nor a link may lead out of the store.
fn find_run(store: &Path, name: &str) -> Option<RunSummary> {
    let folder = ordeal_store::sweeps::find_run(store, name)?;
    Some(RunSummary::read(name, &folder))
}

fn content(store: &Path, path: &str, query: &Query) -> Result<Option<Content>> {
    let parts: Vec<&str> = path.split('/').filter(|part| !part.is_empty()).collect();
    let text = |run: &str, file: &str| {
        let run = find_run(store, run).filter(|it| it.obstacle.is_none())?;
        files::read(&run.folder.file(file)).map(Content::Text)
    };
    let go_to = |run: String| Some(Content::Run(run));
    let path = parts.join("/");
    Ok(match parts[..] {
        ["run", run, "logs", log] => text(run, &format!("logs/{log}")),
        ["run", run] | ["run", run, "index.html"] => Some(run_page(store, run, query)?),
        [first, ..]
            if (first.starts_with("hunt-") || first.starts_with("sweep-"))
                && files::searches(store).contains(&path) =>
        {
            let drawn = searches::page(&StoreView::read(store)?, &path, Hosting::Server)?;
            let stored = || files::read(&store.join(&path)).map(Content::StoredPage);
            drawn.map(Content::Page).or_else(stored)
        }
        // The links of stored pages.
        [run, "report.html"] => go_to(run.into()),
        [sweep, "runs", run, "report.html"] => go_to(format!("{run}@{sweep}")),
        [sweep, "runs", run, file @ "playbook.yaml"] => text(&format!("{run}@{sweep}"), file),
        [] => page(store, "index.html", query)?.map(Content::Page),
        [file] => page(store, file, query)?.map(Content::Page),
        _ => None,
    })
}

fn run_page(store: &Path, name: &str, query: &Query) -> Result<Content> {
    let Some(summary) = find_run(store, name) else {
        return run::deleted(name).map(Content::Missing);
    };
    // The findings need all runs of the store, and a valid run has none.
    let findings = if summary.occurrences.is_empty() {
        Vec::new()
    } else {
        StoreView::read(store)?.findings
    };
    let at = query.iter().find(|(name, _)| name == "at");
    let second = at.and_then(|(_, second)| second.parse().ok());
    run::page(&summary, &findings, Hosting::Server, second).map(Content::Page)
}

/// Renders a page that is about several runs. Returns `None` if there is none.
fn page(store: &Path, file: &str, query: &Query) -> Result<Option<String>> {
    if file == "compare.html" {
        let names = query.iter().filter(|(name, _)| name == "run");
        let selected = names.filter_map(|(_, name)| find_run(store, name));
        return pages::comparison(&selected.collect::<Vec<_>>()).map(Some);
    }

    let store = StoreView::read(store)?;
    let page = if file == "index.html" {
        Some(pages::index(&store, query, false))
    } else if let Some(id) = finding::id_in(file) {
        store.finding(id).map(|it| finding::page(&store, it))
    } else {
        let overview = pages::overviews(&store.runs).remove(file);
        overview.map(|overview| overview.render(&store.runs))
    };
    page.transpose()
}

fn percent_decode(path: &str) -> String {
    // A path is decoded like a value of a form, except for the plus sign.
    let path = path.replace('+', "%2B");
    let mut parts = form_urlencoded::parse(path.as_bytes());
    parts
        .next()
        .map(|(name, _)| name.into_owned())
        .unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn host_names_that_allow_dns_rebinding_are_rejected() {
        let local = "127.0.0.1:8080".parse().unwrap();
        for host in ["localhost:8080", "127.0.0.1:9000", "localhost"] {
            assert!(is_own(host, local), "{host}");
        }
        for host in [
            "example.org:8080",
            "10.0.0.1:8080",
            "",
            "localhost.example.org:8080",
        ] {
            assert!(!is_own(host, local), "{host}");
        }
        let everywhere = "0.0.0.0:8080".parse().unwrap();
        assert!(is_own("10.0.0.1:8080", everywhere) && !is_own("example.org:8080", everywhere));
    }
}
