//! Responses that are too long for memory.

use std::time::Duration;

use bytes::Bytes;
use http_body_util::BodyExt as _;
use hyper::body::{Body as _, Incoming};
use tokio::time::{Instant, timeout};

use super::{Address, Failure, Open, Request, drive};

/// A response whose body is read piece by piece.
#[derive(Debug)]
pub struct Download {
    pub status: u16,
    /// The length of the body, if the server has announced it.
    pub length: Option<u64>,
    body: Incoming,
    open: Open,
    silence_max: Duration,
}

impl Download {
    /// `silence_max` limits the wait for the response, and for each piece.
    pub async fn begin(
        address: &Address,
        request: Request,
        silence_max: Duration,
    ) -> Result<Self, Failure> {
        let mut open = Open::to(address, None, Instant::now() + silence_max).await?;
        let answering = drive(&mut open.socket, open.requests.send_request(request));
        let response = timeout(silence_max, answering)
            .await
            .map_err(|_| Failure::Timeout)?;
        let (head, body) = response
            .map_err(|error| Failure::new(&error, false))?
            .into_parts();
        Ok(Self {
            status: head.status.as_u16(),
            length: body.size_hint().exact(),
            body,
            open,
            silence_max,
        })
    }

    /// None at the end. A body that is shorter than announced is an error.
    pub async fn piece(&mut self) -> Result<Option<Bytes>, Failure> {
        let reading = drive(&mut self.open.socket, self.body.frame());
        let frame = timeout(self.silence_max, reading)
            .await
            .map_err(|_| Failure::Timeout)?;
        let frame = frame
            .transpose()
            .map_err(|error| Failure::new(&error, false))?;
        // Trailers have no data.
        Ok(frame.map(|frame| frame.into_data().unwrap_or_default()))
    }
}
