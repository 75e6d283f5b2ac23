//! Administrative requests: status, members, leadership transfer, elections, snapshots.

use hyper::StatusCode;
use serde::Deserialize;
use serde_json::{Value as Json, json};

use super::error::Error;
use super::request::Request;
use super::{Api, Response, index_response, json_response};
use crate::config::{Addresses, is_address};
use crate::group::{AdminCommand, Forward, GroupId};
use crate::membership::{self, ChangeRequest, ChangeResult};
use raft::{Change, NodeId};

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct MembersBody {
    changes: Vec<ChangeBody>,
    group: Option<GroupId>,
    /// Use a joint configuration even for a single change.
    #[serde(default)]
    joint: bool,
}

#[derive(Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
enum ChangeBody {
    /// Adds a member that votes immediately.
    AddVoter(NewMember),
    /// Adds a member that replicates the log until it is promoted.
    AddLearner(NewMember),
    /// Adds a member that replicates the log and becomes a voter once it has caught up.
    Join(NewMember),
    Promote(NodeId),
    Demote(NodeId),
    Remove(NodeId),
    /// Lets a member that lost its disk vote again. Must be the only change.
    Readmit(NodeId),
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct NewMember {
    id: NodeId,
    peer: String,
    http: String,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct TransferBody {
    to: NodeId,
    group: Option<GroupId>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct GroupBody {
    group: Option<GroupId>,
}

impl ChangeBody {
    fn into_change(self) -> Result<Change, Error> {
        Ok(match self {
            ChangeBody::AddVoter(new) => Change::AddVoter {
                id: new.id,
                context: new.context()?,
            },
            ChangeBody::AddLearner(new) => Change::AddLearner {
                id: new.id,
                context: new.context()?,
            },
            ChangeBody::Join(new) => Change::Join {
                id: new.id,
                context: new.context()?,
            },
            ChangeBody::Promote(id) => Change::Promote { id },
            ChangeBody::Demote(id) => Change::Demote { id },
            ChangeBody::Remove(id) => Change::Remove { id },
            ChangeBody::Readmit(_) => {
                return Err(Error::bad_request("readmit must be the only change"));
            }
        })
    }
}

impl NewMember {
    fn context(self) -> Result<bytes::Bytes, Error> {
        if self.id == 0 {
            return Err(Error::bad_request("a node ID must be greater than 0"));
        }
        for address in [&self.peer, &self.http] {
            if !is_address(address) {
                return Err(Error::bad_request(format!("{address:?} is not host:port")));
            }
        }
        Ok(Addresses {
            peer: self.peer,
            http: self.http,
        }
        .to_context())
    }
}

impl Api {
    /// Checks the token and the content type. Browsers send JSON to another site only if that
    /// site allows it, which nodes never do.
    fn authorize(&self, request: &Request) -> Result<(), Error> {
        if !request.is_json() {
            return Err(Error::new(
                StatusCode::UNSUPPORTED_MEDIA_TYPE,
                "unsupported_media_type",
                "administrative requests must have the header content-type: application/json",
            ));
        }
        self.check_token(request)
    }

    pub(super) fn check_token(&self, request: &Request) -> Result<(), Error> {
        let Some(token) = &self.admin_token else {
            return Ok(());
        };
        // Compares in constant time, so that response times reveal nothing about the token.
        let given = request.bearer().unwrap_or_default().as_bytes();
        let differ = given.len() ^ token.len()
            | given
                .iter()
                .zip(token.as_bytes())
                .fold(0, |sum, (a, b)| sum | usize::from(a ^ b));
        if differ == 0 {
            return Ok(());
        }
        Err(Error::new(
            StatusCode::UNAUTHORIZED,
            "unauthorized",
            "missing or wrong token; send the header authorization: Bearer TOKEN",
        ))
    }

    pub(super) async fn status(&self, request: &Request) -> Result<Response, Error> {
        /// Typical length of the status of one group.
        const GROUP_LEN: usize = 700;
        let memory = self
            .reserve(request, GROUP_LEN * self.router.groups().len())
            .await?;
        let status = self.router.status().await?;
        let text = serde_json::to_string(&status).expect("a status has a JSON form");
        Ok(json_response(memory.hold(text.into())))
    }

    pub(super) async fn ready(&self) -> Result<Response, Error> {
        let status = self.router.status().await?;
        match status.groups.iter().find(|group| !group.ready) {
            None => Ok(json_response("{\"ready\":true}")),
            Some(group) => Err(Error::new(
                StatusCode::SERVICE_UNAVAILABLE,
                "not_ready",
                match group.leader {
                    None => format!("group {} has no known leader", group.group),
                    Some(_) => format!(
                        "group {} is catching up with its leader: {} entries applied",
                        group.group, group.applied
                    ),
                },
            )),
        }
    }

    pub(super) async fn members(&self) -> Result<Response, Error> {
        let status = self.router.status().await?;
        let first = &status.groups[0];
        let members: Vec<Json> = status
            .members
            .iter()
            .map(|member| {
                let kind = match &first.configuration {
                    configuration if configuration.voters.contains(&member.id) => "voter",
                    configuration if configuration.outgoing.contains(&member.id) => "outgoing",
                    configuration if configuration.joining.contains(&member.id) => "joining",
                    _ => "learner",
                };
                let progress = first.progress.iter().find(|peer| peer.id == member.id);
                let Addresses { peer, http } = &member.addresses;
                json!({
                    "id": member.id, "peer": peer, "http": http, "kind": kind,
                    "leader": first.leader == Some(member.id), "progress": progress,
                })
            })
            .collect();
        let text = json!({
            "members": members, "leader": first.leader, "index": first.configuration.index,
            "membership": status.membership,
        });
        Ok(json_response(text.to_string()))
    }

    pub(super) async fn change_members(&self, request: Request) -> Result<Response, Error> {
        self.authorize(&request)?;
        let forward = request.forward();
        let is_forced = request.query_flag("force")?;
        let MembersBody {
            changes,
            group,
            joint,
        } = request.parse().await?;
        if changes.is_empty() {
            return Err(Error::bad_request("changes must not be empty"));
        }
        if let [ChangeBody::Readmit(node)] = changes[..] {
            return Ok(index_response(self.router.readmit(node).await?));
        }
        let changes = changes
            .into_iter()
            .map(ChangeBody::into_change)
            .collect::<Result<_, _>>()?;
        self.check_group(group)?;
        let change = ChangeRequest {
            changes,
            group,
            is_joint: joint,
            is_forced,
            forward,
        };
        self.respond_to_change(membership::change(&self.router, &change).await?)
            .await
    }

    /// `DELETE /members/change`
    pub(super) async fn take_change_back(&self, request: &Request) -> Result<Response, Error> {
        self.check_token(request)?;
        let is_forced = request.query_flag("force")?;
        let result = membership::take_back(&self.router, is_forced, request.forward()).await?;
        self.respond_to_change(result).await
    }

    async fn respond_to_change(&self, result: ChangeResult) -> Result<Response, Error> {
        if let ChangeResult::Finished(index) = result {
            return Ok(index_response(index));
        }
        let status = self.router.status().await;
        let summary = status
            .map_err(|failure| Error::from(failure).indefinite())?
            .membership;
        let message = format!(
            "the change was accepted, but is not known to be finished: this node sees {} of {} groups \
             done; repeat the request to wait for it, or take it back with DELETE /members/change",
            summary.groups_done, summary.groups
        );
        let error = Error::new(StatusCode::GATEWAY_TIMEOUT, "timeout", message);
        Err(error.indefinite().with("membership", summary))
    }

    fn check_group(&self, group: Option<GroupId>) -> Result<(), Error> {
        match group.filter(|group| *group >= self.router.groups().end) {
            Some(group) => Err(Error::bad_request(format!("there is no group {group}"))),
            None => Ok(()),
        }
    }

    pub(super) async fn transfer(&self, request: Request) -> Result<Response, Error> {
        self.authorize(&request)?;
        let forward = request.forward();
        let TransferBody { to, group } = request.parse().await?;
        self.for_groups(group, forward, &AdminCommand::Transfer(to))
            .await
    }

    /// Executes a command that concerns this node, whether or not it leads.
    pub(super) async fn run_locally(
        &self,
        request: Request,
        command: AdminCommand,
    ) -> Result<Response, Error> {
        self.authorize(&request)?;
        let GroupBody { group } = request.parse().await?;
        self.for_groups(group, Forward::No, &command).await
    }

    /// Executes a command in one group, or in all of them until one fails.
    async fn for_groups(
        &self,
        group: Option<GroupId>,
        forward: Forward,
        command: &AdminCommand,
    ) -> Result<Response, Error> {
        self.check_group(group)?;
        let groups = group.map_or(self.router.groups(), |group| group..group + 1);
        let (first, several) = (groups.start, groups.len() > 1);
        let mut index = 0;
        for group in groups {
            index = match self.router.admin(group, command.clone(), forward).await {
                Ok(index) => index,
                Err(failure) if several => {
                    let mut error = Error::from(failure).with("group", group);
                    // The earlier groups have executed the command.
                    error.definite &= group == first;
                    return Err(error);
                }
                Err(failure) => return Err(failure.into()),
            };
        }
        Ok(index_response(index))
    }
}
