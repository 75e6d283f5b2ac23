//! Sends requests to the agent of a host, and decides which may be sent again.

use std::io::ErrorKind;
use std::time::{Duration, Instant};

use futures::FutureExt;
use futures::future::BoxFuture;
use ordeal_agent::requests::wire::FrameKind;
use ordeal_agent::requests::{Effect, Rejection, Request};
use serde::de::DeserializeOwned;
use tokio::time::timeout;
use tracing::debug;

use super::link::{Pending, Streams, Unanswered};
use super::{ControlError, Session};

/// The most output of a request that is kept in memory.
pub(super) const OUTPUT_BYTES_MAX: u64 = 64 << 20;

const ATTEMPTS: u32 = 3;

/// After a longer silence, a link may have been lost unnoticed.
const TRUSTED_FOR: Duration = Duration::from_millis(5);

/// A request without its type.
pub(super) struct Encoded {
    /// For messages.
    pub(super) label: String,
    pub(super) limit: Duration,
    payload: String,
    effect: Effect,
}

impl Encoded {
    pub(super) fn new<R: Request>(request: &R) -> Self {
        let fields = serde_json::to_string(request).expect("a request is plain data");
        Self {
            label: R::NAME.into(),
            limit: R::LIMIT,
            payload: [R::NAME, &fields].join(" "),
            effect: R::EFFECT,
        }
    }
}

impl Session {
    pub async fn ask<R: Request>(&self, request: R) -> Result<R::Reply, ControlError> {
        self.ask_with(Encoded::new(&request), Streams::default())
            .await
    }

    /// For a request that takes input.
    pub async fn feed<R: Request>(
        &self,
        request: R,
        mut input: &[u8],
    ) -> Result<R::Reply, ControlError> {
        self.ask_with(
            Encoded::new(&request),
            Streams {
                input: Some(&mut input),
                ..Streams::default()
            },
        )
        .await
    }

    /// For a request that sends output.
    pub async fn fetch<R: Request>(&self, request: R) -> Result<(R::Reply, Vec<u8>), ControlError> {
        let mut output = Vec::new();
        let streams = Streams {
            stdout: Some(&mut output),
            output_bytes_max: Some(OUTPUT_BYTES_MAX),
            ..Streams::default()
        };
        Ok((
            self.ask_with(Encoded::new(&request), streams).await?,
            output,
        ))
    }

    pub(super) async fn ask_with<T: DeserializeOwned>(
        &self,
        request: Encoded,
        streams: Streams<'_>,
    ) -> Result<T, ControlError> {
        self.decode(&request, &self.exchange(&request, streams).await?)
    }

    pub(super) fn decode<T: DeserializeOwned>(
        &self,
        request: &Encoded,
        reply: &[u8],
    ) -> Result<T, ControlError> {
        serde_json::from_slice(reply)
            .map_err(|error| self.explain(request, Unanswered::Lost(format!("bad reply: {error}"))))
    }

    /// Boxed, so that its callers do not each contain the state of a login.
    fn exchange<'a, 's: 'a>(
        &'a self,
        request: &'a Encoded,
        mut streams: Streams<'s>,
    ) -> BoxFuture<'a, Result<Vec<u8>, ControlError>> {
        let asking = async move {
            let mut attempts = if request.effect == Effect::Once || streams.input.is_some() {
                1
            } else {
                ATTEMPTS
            };
            loop {
                attempts -= 1;
                match self
                    .begin(request, attempts == 0)
                    .await?
                    .finish(&mut streams)
                    .await
                {
                    Err(Unanswered::Lost(why)) if attempts > 0 && streams.output_bytes == 0 => {
                        debug!(host = self.name(), why, "asking again");
                    }
                    reply => return reply.map_err(|it| self.explain(request, it)),
                }
            }
        };
        let start = Instant::now();
        let timed = timeout(request.limit, asking).map(move |reply| {
            debug!(
                host = self.name(),
                command = request.label,
                elapsed_ms = start.elapsed().as_millis(),
                "ran"
            );
            reply.unwrap_or_else(|_| {
                self.give_up_if_silent(request.limit);
                Err(ControlError::Timeout {
                    host: self.name().into(),
                    command: request.label.clone(),
                    limit: request.limit,
                })
            })
        });
        timed.boxed()
    }

    /// Sends a request. Before its last attempt, this makes sure that the agent still answers.
    pub(super) async fn begin(
        &self,
        request: &Encoded,
        is_last_attempt: bool,
    ) -> Result<Pending, ControlError> {
        let mut attempts = ATTEMPTS;
        loop {
            attempts -= 1;
            let link = self.link().await?;
            let answers = if is_last_attempt && link.silence() > TRUSTED_FOR {
                link.ping().await
            } else {
                Ok(())
            };
            match answers.and_then(|()| link.begin(FrameKind::Request, request.payload.as_bytes()))
            {
                Err(Unanswered::Lost(_)) if attempts > 0 => {}
                begun => return begun.map_err(|it| self.explain(request, it)),
            }
        }
    }

    pub(super) fn explain(&self, request: &Encoded, why: Unanswered) -> ControlError {
        let (host, command) = (self.name().to_owned(), request.label.clone());
        match why {
            Unanswered::Lost(why) => ControlError::Lost { host, command, why },
            Unanswered::Rejected(why) => ControlError::Rejected { host, command, why },
            Unanswered::Local(error) if error.kind() == ErrorKind::FileTooLarge => {
                ControlError::Rejected {
                    host,
                    command,
                    why: Rejection::Failed(format!(
                        "more than {} MiB of output",
                        OUTPUT_BYTES_MAX >> 20
                    )),
                }
            }
            Unanswered::Local(source) => ControlError::Local {
                what: format!("{host}: cannot transfer the data of `{command}`"),
                source,
            },
        }
    }
}
