//! The channel to one agent, which carries any number of requests at once.

use std::collections::BTreeMap;
use std::fmt;
use std::io::{self, ErrorKind};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use ordeal_agent::requests::Rejection;
use ordeal_agent::requests::wire::{
    CHUNK_BYTES, FrameKind, HEADER_BYTES, Header, WINDOW, bad_frame, frame,
};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::sync::Semaphore;
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use tokio::task::AbortHandle;
use tokio::time::timeout;

use super::channel::Channel;
use super::error::last_line;

type Frame = (FrameKind, Vec<u8>);

/// Dropping it ends the agent.
pub(super) struct Link {
    traffic: Arc<Traffic>,
    task: AbortHandle,
    _owner: Box<dyn Send + Sync>,
}

struct Traffic {
    outgoing: UnboundedSender<Vec<u8>>,
    requests: Mutex<Requests>,
}

struct Requests {
    last_number: u64,
    waiting: BTreeMap<u64, UnboundedSender<Frame>>,
    last_heard: Instant,
    /// Why the link has ended.
    end: Option<String>,
}

/// Why a request has no reply.
#[derive(Debug)]
pub(super) enum Unanswered {
    /// The link has ended, for this reason.
    Lost(String),
    Rejected(Rejection),
    /// The request or its input cannot be sent, or its output cannot be stored.
    Local(io::Error),
}

/// The input and the outputs of a request.
#[derive(Default)]
pub(super) struct Streams<'a> {
    pub(super) input: Option<&'a mut (dyn AsyncRead + Send + Unpin)>,
    pub(super) stdout: Option<&'a mut (dyn AsyncWrite + Send + Unpin)>,
    pub(super) stderr: Option<&'a mut (dyn AsyncWrite + Send + Unpin)>,
    /// More output is the error `FileTooLarge`.
    pub(super) output_bytes_max: Option<u64>,
    pub(super) output_bytes: u64,
}

impl Traffic {
    fn requests(&self) -> MutexGuard<'_, Requests> {
        self.requests.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn send(&self, kind: FrameKind, number: u64, payload: &[u8]) -> Result<(), Unanswered> {
        // If the link has ended, the missing reply shows that.
        let _ = self
            .outgoing
            .send(frame(kind, number, payload).map_err(Unanswered::Local)?);
        Ok(())
    }

    fn end(&self, why: &str) {
        let mut requests = self.requests();
        requests.end.get_or_insert_with(|| why.to_owned());
        requests.waiting.clear();
    }

    async fn receive(&self, mut output: impl AsyncRead + Unpin) -> io::Result<()> {
        loop {
            let mut header = [0; HEADER_BYTES];
            output.read_exact(&mut header).await?;
            let Header {
                kind,
                number,
                length,
            } = Header::parse(header)?;
            let mut payload = vec![0; length];
            output.read_exact(&mut payload).await?;
            let mut requests = self.requests();
            requests.last_heard = Instant::now();
            let waiting = match kind {
                _ if number > requests.last_number => {
                    return Err(bad_frame(&format!("request {number} was never sent")));
                }
                FrameKind::Reply | FrameKind::Rejection => requests.waiting.remove(&number),
                FrameKind::Stdout | FrameKind::Stderr | FrameKind::Credit => {
                    requests.waiting.get(&number).cloned()
                }
                _ => return Err(bad_frame(&format!("no agent sends {kind:?}"))),
            };
            // The request may have been cancelled.
            let _ = waiting.map(|it| it.send((kind, payload)));
        }
    }
}

impl Link {
    pub(super) fn new(
        Channel {
            mut stdin,
            stdout,
            stderr,
            owner,
        }: Channel,
    ) -> Self {
        let (outgoing, mut frames) = unbounded_channel::<Vec<u8>>();
        let requests = Requests {
            last_number: 0,
            waiting: BTreeMap::new(),
            last_heard: Instant::now(),
            end: None,
        };
        let traffic = Arc::new(Traffic {
            outgoing,
            requests: Mutex::new(requests),
        });
        let own = Arc::clone(&traffic);
        let sending = async move {
            while let Some(frame) = frames.recv().await {
                stdin.write_all(&frame).await?;
            }
            io::Result::Ok(())
        };
        let task = tokio::spawn(async move {
            let error = tokio::try_join!(sending, own.receive(stdout))
                .expect_err("only an error ends them");
            if error.kind() == ErrorKind::InvalidData {
                return own.end(&error.to_string());
            }
            let mut message = b"the agent has ended\n".to_vec();
            let _ = timeout(
                Duration::from_millis(200),
                stderr.take(32 << 10).read_to_end(&mut message),
            )
            .await;
            own.end(last_line(&String::from_utf8_lossy(&message)));
        });
        Self {
            traffic,
            task: task.abort_handle(),
            _owner: owner,
        }
    }

    pub(super) fn is_open(&self) -> bool {
        !self.traffic.outgoing.is_closed() && self.traffic.requests().end.is_none()
    }

    /// The time since the agent's last frame.
    pub(super) fn silence(&self) -> Duration {
        self.traffic.requests().last_heard.elapsed()
    }

    pub(super) fn close(&self, why: &str) {
        self.traffic.end(why);
        self.task.abort();
    }

    pub(super) fn begin(&self, kind: FrameKind, payload: &[u8]) -> Result<Pending, Unanswered> {
        // Held until the frame is queued, because the agent requires increasing numbers.
        let mut requests = self.traffic.requests();
        if let Some(why) = &requests.end {
            return Err(Unanswered::Lost(why.clone()));
        }
        requests.last_number += 1;
        let (number, (sender, frames)) = (requests.last_number, unbounded_channel());
        self.traffic.send(kind, number, payload)?;
        requests.waiting.insert(number, sender);
        Ok(Pending {
            number,
            frames,
            traffic: Arc::clone(&self.traffic),
        })
    }

    pub(super) async fn ping(&self) -> Result<(), Unanswered> {
        self.begin(FrameKind::Ping, &[])?.next().await.map(drop)
    }
}

impl Drop for Link {
    fn drop(&mut self) {
        self.close("the connection was closed");
    }
}

impl fmt::Debug for Link {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Link").finish_non_exhaustive()
    }
}

/// A request that was sent. Dropping it ends its input and its outputs, but not its work.
pub(super) struct Pending {
    number: u64,
    frames: UnboundedReceiver<Frame>,
    traffic: Arc<Traffic>,
}

impl Pending {
    pub(super) async fn next(&mut self) -> Result<Frame, Unanswered> {
        match self.frames.recv().await {
            Some((FrameKind::Rejection, reason)) => Err(serde_json::from_slice(&reason)
                .map_or_else(
                    |error| Unanswered::Lost(format!("bad reply: {error}")),
                    Unanswered::Rejected,
                )),
            Some(frame) => Ok(frame),
            None => Err(Unanswered::Lost(
                self.traffic.requests().end.clone().unwrap_or_default(),
            )),
        }
    }

    pub(super) fn send_input(&self, chunk: &[u8]) -> Result<(), Unanswered> {
        self.traffic.send(FrameKind::Input, self.number, chunk)
    }

    /// Passes the input and the outputs on, and returns the reply.
    pub(super) async fn finish(mut self, streams: &mut Streams<'_>) -> Result<Vec<u8>, Unanswered> {
        let (window, traffic, number) = (
            Semaphore::new(WINDOW),
            Arc::clone(&self.traffic),
            self.number,
        );
        let feeding = async {
            let Some(input) = &mut streams.input else {
                return Ok(());
            };
            let mut chunk = vec![0; CHUNK_BYTES];
            loop {
                window.acquire().await.expect("it is never closed").forget();
                let length = input.read(&mut chunk).await.map_err(Unanswered::Local)?;
                traffic.send(FrameKind::Input, number, &chunk[..length])?;
                if length == 0 {
                    return Ok(());
                }
            }
        };
        let receiving = async {
            loop {
                let (output, chunk) = match self.next().await? {
                    (FrameKind::Stdout, chunk) => (&mut streams.stdout, chunk),
                    (FrameKind::Stderr, chunk) => (&mut streams.stderr, chunk),
                    (FrameKind::Credit, _) => {
                        window.add_permits(1);
                        continue;
                    }
                    (_, reply) => return Ok(reply),
                };
                streams.output_bytes += chunk.len() as u64;
                if streams
                    .output_bytes_max
                    .is_some_and(|max| streams.output_bytes > max)
                {
                    return Err(Unanswered::Local(ErrorKind::FileTooLarge.into()));
                } else if let Some(output) = output {
                    output
                        .write_all(&chunk)
                        .await
                        .and(output.flush().await)
                        .map_err(Unanswered::Local)?;
                }
            }
        };
        tokio::select! {
            reply = receiving => reply,
            Err(error) = feeding => Err(error),
        }
    }
}

impl Drop for Pending {
    fn drop(&mut self) {
        if self
            .traffic
            .requests()
            .waiting
            .remove(&self.number)
            .is_some()
        {
            let _ = self.traffic.send(FrameKind::Cancel, self.number, &[]);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_bad_frame_ends_the_link_with_its_reason() {
        let mut huge = frame(FrameKind::Reply, 1, &[]).unwrap();
        huge[9] = 0x7f;
        for (output, reason) in [
            (
                b"Welcome to Debian".to_vec(),
                "bad frame: it begins with \"Welcome to De\"",
            ),
            (
                huge,
                "bad frame: it has 2130706432 bytes, and the limit is 16777216",
            ),
            (
                frame(FrameKind::Reply, 7, &[]).unwrap(),
                "bad frame: request 7 was never sent",
            ),
            (
                frame(FrameKind::Reply, 1, b"null").unwrap()[..15].to_vec(),
                "out of memory",
            ),
        ] {
            let link = Link::new(Channel {
                stdin: Box::new(tokio::io::sink()),
                stdout: tokio::io::BufReader::new(Box::new(io::Cursor::new(output))),
                stderr: Box::new(&b"out of memory\n"[..]),
                owner: Box::new(()),
            });
            let answer = link.ping().await;
            assert!(
                matches!(&answer, Err(Unanswered::Lost(why)) if why == reason) && !link.is_open(),
                "{answer:?}"
            );
        }
    }
}
