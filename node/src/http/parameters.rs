//! Refuses parameters and preconditions that the node does not know.
//!
//! If they were ignored, a write that the client believes to be conditional would always take effect.

use hyper::Method;
use hyper::http::request::Parts;

use super::error::Error;

const OWN_HEADERS: [&str; 3] = ["ordeal-forward", "ordeal-session", "ordeal-sequence"];

pub(super) fn check(request: &Parts, body: &[u8]) -> Result<(), Error> {
    check_query(request)?;
    check_headers(request)?;
    if request.method == Method::DELETE && !matches!(body.trim_ascii(), b"" | b"{}") {
        return Err(Error::bad_request(
            "DELETE takes no body; for a condition, use POST /kv/{key}/cas with the value null",
        ));
    }
    Ok(())
}

fn known_parameters(request: &Parts) -> &'static [&'static str] {
    match (&request.method, request.uri.path()) {
        (&Method::GET, "/kv") => &["prefix", "after", "limit", "read"],
        (&Method::GET, path) if path.starts_with("/kv/") => &["read"],
        (&Method::POST, "/members") | (&Method::DELETE, "/members/change") => &["force"],
        _ => &[],
    }
}

fn check_query(request: &Parts) -> Result<(), Error> {
    let Some(query) = request.uri.query() else {
        return Ok(());
    };
    let known = known_parameters(request);
    let mut seen = Vec::new();
    for pair in query.split('&').filter(|pair| !pair.is_empty()) {
        let name = pair.split_once('=').map_or(pair, |(name, _)| name);
        let problem = if known.is_empty() {
            "is unknown; this request takes no parameters".to_owned()
        } else if !known.contains(&name) {
            format!("is unknown; this request takes {}", known.join(", "))
        } else if name == pair {
            "has no value".to_owned()
        } else if seen.contains(&name) {
            "is given twice".to_owned()
        } else {
            seen.push(name);
            continue;
        };
        return Err(Error::bad_request(format!(
            "the parameter {name:?} {problem}"
        )));
    }
    Ok(())
}

fn check_headers(request: &Parts) -> Result<(), Error> {
    for name in request.headers.keys() {
        let name = name.as_str();
        if name == "if" || name.starts_with("if-") {
            return Err(Error::bad_request(format!(
                "the precondition {name} is not supported; use POST /kv/{{key}}/cas"
            )));
        }
        if name.starts_with("ordeal-") && !OWN_HEADERS.contains(&name) {
            return Err(Error::bad_request(format!(
                "the header {name} is unknown; the node knows {}",
                OWN_HEADERS.join(", ")
            )));
        }
    }
    Ok(())
}
