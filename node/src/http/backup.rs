//! `GET /backup`: streams a copy of the committed state while the node serves.
//!
//! A thread encodes a [`Checkpoint`] as fast as the client reads it, and writes nothing to the disk.
//! Until it ends, the node also keeps the values that clients have replaced meanwhile.

use std::io::{self, BufWriter, Write};
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::Bytes;
use http_body_util::Either;
use hyper::StatusCode;
use hyper::body::{Body, Frame};
use hyper::header::CONTENT_LENGTH;
use tokio::runtime::Handle;
use tokio::sync::{Semaphore, mpsc, oneshot};

use super::error::Error;
use super::request::Request;
use super::{Api, Response, ok_response};
use crate::group::Checkpoint;

const PIECE_LEN: usize = 256 << 10;
const QUEUED_PIECES_MAX: usize = 4;
/// A client that takes longer to read one piece loses its backup.
const PIECE_TIMEOUT: Duration = Duration::from_secs(60);

/// Each backup can keep a whole state in memory, so there is only one at a time.
static STREAMING: Semaphore = Semaphore::const_new(1);

impl Api {
    pub(super) async fn backup(&self, request: &Request) -> Result<Response, Error> {
        self.check_token(request)?;
        let busy = |message: &str| Error::new(StatusCode::SERVICE_UNAVAILABLE, "busy", message);
        let permit = tokio::time::timeout(self.limits.timeout, STREAMING.acquire()).await;
        let permit = permit.map_err(|_| busy("another backup is in progress; try again"))?;
        let checkpoint = self.router.checkpoint().await?;
        let (pieces, download) = mpsc::channel(QUEUED_PIECES_MAX);
        let (announce, archive_len) = oneshot::channel();
        let connection = request.connection.clone();
        tokio::task::spawn_blocking(move || {
            let _permit = permit;
            // Otherwise the connection would count as idle.
            let _executing = connection.execute();
            match send(&checkpoint, announce, Pieces(pieces)) {
                Ok(bytes) => tracing::info!(bytes, "backup sent"),
                Err(error) => tracing::warn!(%error, "a backup was not sent completely"),
            }
        });
        let archive_len = archive_len
            .await
            .map_err(|_| busy("the node is stopping"))?;
        let mut response = ok_response("application/x-tar", Bytes::new());
        // From the length, a client can tell that a backup was cut off.
        response
            .headers_mut()
            .insert(CONTENT_LENGTH, archive_len.into());
        *response.body_mut() = Either::Right(Download(download));
        Ok(response)
    }
}

/// Announces the length of the archive, sends the archive, and returns its length.
fn send(checkpoint: &Checkpoint, announce: oneshot::Sender<u64>, out: Pieces) -> io::Result<u64> {
    let announce = |len| {
        announce
            .send(len)
            .map_err(|_| io::ErrorKind::BrokenPipe.into())
    };
    let mut out = BufWriter::with_capacity(PIECE_LEN, out);
    let written = checkpoint.write_backup(announce, &mut out);
    // After an error, flushing the buffer would wait for the client again.
    drop(out.into_parts());
    written
}

/// The writing end of a [`Download`]. It blocks while the queue is full.
struct Pieces(mpsc::Sender<Bytes>);

impl Write for Pieces {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let queue = self.0.clone();
        let piece = Bytes::copy_from_slice(bytes);
        // If the node stops, a task is cancelled, whereas a timer of this thread would panic.
        let sending = tokio::spawn(async move { queue.send_timeout(piece, PIECE_TIMEOUT).await });
        Handle::current()
            .block_on(sending)?
            .map_err(io::Error::other)?;
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// The body of the response.
#[derive(Debug)]
pub(super) struct Download(mpsc::Receiver<Bytes>);

impl Body for Download {
    type Data = Bytes;
    type Error = std::convert::Infallible;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Self::Error>>> {
        let piece = self.0.poll_recv(context);
        piece.map(|piece| piece.map(Frame::data).map(Ok))
    }
}
