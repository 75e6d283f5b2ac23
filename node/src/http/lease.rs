//! Leases: acquire, renew, release.

use hyper::Method;
use serde::Deserialize;

use super::error::Error;
use super::request::{Request, key_in_path};
use super::{Api, Response};
use crate::state_machine::Operation;

const TTL_MS_MAX: u64 = 24 * 60 * 60 * 1000;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct LeaseBody {
    owner: String,
    ttl_ms: Option<u64>,
    token: Option<u64>,
}

impl Api {
    pub(super) async fn lease(&self, request: Request, path: &str) -> Result<Response, Error> {
        let usage = || Error::bad_request("use POST /lease/{name}/acquire, renew or release");
        let (name, verb) = path.rsplit_once('/').ok_or_else(usage)?;
        if request.method() != Method::POST {
            return Err(usage());
        }
        let name = key_in_path(name)?;
        let options = request.write_options()?;
        let group = self.router.group_of(&name);
        let body: LeaseBody = request.parse().await?;
        let owner = body.owner;
        if owner.is_empty() || owner.len() > 1024 {
            return Err(Error::bad_request("owner must have 1 to 1024 bytes"));
        }
        let operation = match (verb, body.token) {
            ("acquire", Some(_)) => {
                return Err(Error::bad_request("acquire takes no token; use renew"));
            }
            ("renew" | "release", _) if body.ttl_ms.is_some() => {
                return Err(Error::bad_request("only acquire takes ttl_ms"));
            }
            ("acquire", None) => {
                let Some(ttl_ms @ 1..=TTL_MS_MAX) = body.ttl_ms else {
                    let message = format!("ttl_ms must be 1 to {TTL_MS_MAX}");
                    return Err(Error::bad_request(message));
                };
                Operation::Acquire {
                    name,
                    owner,
                    ttl_ms,
                }
            }
            ("renew", Some(token)) => Operation::Renew { name, owner, token },
            ("release", Some(token)) => Operation::Release { name, owner, token },
            ("renew" | "release", None) => {
                return Err(Error::bad_request("missing lease token"));
            }
            _ => return Err(usage()),
        };
        self.write_and_respond(group, options, operation).await
    }
}
