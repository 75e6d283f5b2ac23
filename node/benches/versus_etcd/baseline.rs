//! A baseline for comparison: the minimum work of a replicated log.
//!
//! The leader appends the clients' puts to its log and forwards them to two followers. It answers a
//! put with one byte once two of the three logs have synced it. Nothing is parsed, elected, stored
//! or applied. Puts that wait for a disk share one sync. A log is a preallocated file that is
//! reused as a ring buffer, like recycled segments.

use crate::client::{Client, Outcome};
use anyhow::{Context, Result, bail};
use bytes::Bytes;
use std::cell::RefCell;
use std::collections::VecDeque;
use std::fs::File;
use std::io::{Read, Write};
use std::net::SocketAddr;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::rc::Rc;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::net::tcp::OwnedWriteHalf;
use tokio::sync::{Notify, mpsc};
use tokio::task::{LocalSet, spawn_local};

const LOG_LEN: u64 = 64 << 20;
const READ_LEN: usize = 1 << 20;

/// Runs a node, which leads if it has followers.
pub(crate) async fn serve(listen: SocketAddr, log: &Path, followers: &[SocketAddr]) -> Result<()> {
    let log = Log::create(log).context("cannot prepare the log")?;
    if followers.is_empty() {
        return follow(listen, log);
    }
    LocalSet::new()
        .run_until(lead(listen, log, followers))
        .await
}

/// A ring buffer on disk.
struct Log {
    file: File,
    end: u64,
}

impl Log {
    fn create(path: &Path) -> std::io::Result<Log> {
        let file = File::create(path)?;
        // In pieces as small as those of the node, which makes syncs faster.
        let zeros = vec![0; 1 << 14];
        for at in (0..LOG_LEN).step_by(zeros.len()) {
            file.write_all_at(&zeros, at)?;
        }
        file.sync_all()?;
        Ok(Log { file, end: 0 })
    }

    fn append(&mut self, bytes: &[u8]) -> std::io::Result<()> {
        let at = self.end % LOG_LEN;
        let before_the_end = bytes.len().min((LOG_LEN - at) as usize);
        self.file.write_all_at(&bytes[..before_the_end], at)?;
        self.file.write_all_at(&bytes[before_the_end..], 0)?;
        self.end += bytes.len() as u64;
        Ok(())
    }

    /// Returns the number of bytes that are synced.
    fn sync(&self) -> std::io::Result<u64> {
        self.file.sync_data()?;
        Ok(self.end)
    }
}

/// Writes everything that the leader sends, and responds with the number of synced bytes.
fn follow(listen: SocketAddr, mut log: Log) -> Result<()> {
    let (mut leader, _) = std::net::TcpListener::bind(listen)?.accept()?;
    leader.set_nodelay(true)?;
    let mut buffer = vec![0; READ_LEN];
    loop {
        let len = leader.read(&mut buffer)?;
        if len == 0 {
            return Ok(());
        }
        log.append(&buffer[..len])?;
        leader.write_all(&log.sync()?.to_le_bytes())?;
    }
}

/// State shared by the leader's tasks.
#[derive(Default)]
struct Leader {
    /// Received puts that were not sent to the disks yet.
    batch: RefCell<Vec<u8>>,
    received: Notify,
    state: RefCell<State>,
}

#[derive(Default)]
struct State {
    /// Total length of the received puts.
    end: u64,
    /// Length that is synced by each node.
    stable: [u64; 3],
    /// The end of each unanswered put, and its client.
    waiting: VecDeque<(u64, usize)>,
    clients: Vec<OwnedWriteHalf>,
}

async fn lead(listen: SocketAddr, log: Log, followers: &[SocketAddr]) -> Result<()> {
    let leader = Rc::new(Leader::default());
    let mut followers_inboxes = Vec::new();
    for (number, &follower) in followers.iter().enumerate() {
        let (mut answers, mut requests) = connect(follower).await?.into_split();
        let (inbox, mut outbox) = mpsc::unbounded_channel::<Bytes>();
        followers_inboxes.push(inbox);
        spawn_local(async move {
            while let Some(bytes) = outbox.recv().await {
                requests.write_all(&bytes).await.expect("the follower runs");
            }
        });
        let leader = Rc::clone(&leader);
        spawn_local(async move {
            while let Ok(stable) = answers.read_u64_le().await {
                leader.synced(number + 1, stable);
            }
        });
    }
    let own_inbox = leader.start_log(log);
    let flushing = Rc::clone(&leader);
    spawn_local(async move {
        loop {
            flushing.received.notified().await;
            let batch = Bytes::from(flushing.batch.take());
            for inbox in &followers_inboxes {
                let _ = inbox.send(batch.clone());
            }
            let _ = own_inbox.send(batch);
        }
    });
    let listener = tokio::net::TcpListener::bind(listen).await?;
    loop {
        let (client, _) = listener.accept().await?;
        client.set_nodelay(true)?;
        spawn_local(Rc::clone(&leader).serve(client));
    }
}

impl Leader {
    /// Starts a thread for the leader's own log.
    fn start_log(self: &Rc<Leader>, mut log: Log) -> std::sync::mpsc::Sender<Bytes> {
        let (inbox, outbox) = std::sync::mpsc::channel::<Bytes>();
        let (done, mut stable) = mpsc::unbounded_channel();
        std::thread::spawn(move || {
            while let Ok(first) = outbox.recv() {
                for bytes in std::iter::once(first).chain(outbox.try_iter()) {
                    log.append(&bytes).expect("the disk writes");
                }
                let _ = done.send(log.sync().expect("the disk syncs"));
            }
        });
        let leader = Rc::clone(self);
        spawn_local(async move {
            while let Some(stable) = stable.recv().await {
                leader.synced(0, stable);
            }
        });
        inbox
    }

    /// Reads a client's puts: each is a length and that many bytes.
    async fn serve(self: Rc<Leader>, client: TcpStream) {
        let (mut requests, answers) = client.into_split();
        let client = {
            let clients = &mut self.state.borrow_mut().clients;
            clients.push(answers);
            clients.len() - 1
        };
        let mut buffer = Vec::with_capacity(READ_LEN);
        while let Ok(1..) = requests.read_buf(&mut buffer).await {
            let mut taken = 0;
            let state = &mut *self.state.borrow_mut();
            while let Some(len) = buffer[taken..].first_chunk() {
                let whole = 4 + u32::from_le_bytes(*len) as usize;
                if buffer.len() - taken < whole {
                    break;
                }
                taken += whole;
                state.end += whole as u64;
                state.waiting.push_back((state.end, client));
            }
            self.batch.borrow_mut().extend_from_slice(&buffer[..taken]);
            buffer.drain(..taken);
            self.received.notify_one();
        }
    }

    /// Records the progress of a node, and answers the puts that two nodes have synced.
    fn synced(&self, node: usize, stable: u64) {
        let state = &mut *self.state.borrow_mut();
        state.stable[node] = stable;
        let mut sorted = state.stable;
        sorted.sort_unstable();
        let answered = state.waiting.partition_point(|(end, _)| *end <= sorted[1]);
        let mut due = vec![0; state.clients.len()];
        for (_, client) in state.waiting.drain(..answered) {
            due[client] += 1;
        }
        for (client, puts) in state.clients.iter().zip(due).filter(|(_, puts)| *puts > 0) {
            // The few bytes fit into the socket's buffer. A client that is gone is ignored.
            let _ = client.try_write(&vec![0; puts]);
        }
    }
}

/// Connects, and retries until the address accepts connections.
async fn connect(address: SocketAddr) -> Result<TcpStream> {
    for _ in 0..1000 {
        if let Ok(stream) = TcpStream::connect(address).await {
            stream.set_nodelay(true)?;
            return Ok(stream);
        }
        tokio::time::sleep(std::time::Duration::from_millis(10)).await;
    }
    bail!("cannot connect to {address}")
}

/// A client with its own connection.
pub(crate) struct BaselineClient {
    stream: TcpStream,
    request: Vec<u8>,
}

impl BaselineClient {
    /// Connects to the leader.
    pub(crate) async fn connect(address: SocketAddr) -> Result<BaselineClient> {
        Ok(BaselineClient {
            stream: connect(address).await?,
            request: Vec::new(),
        })
    }
}

impl Client for BaselineClient {
    async fn put(&mut self, key: u64, value: &[u8]) -> Result<Outcome> {
        self.request.clear();
        let len = (size_of_val(&key) + value.len()) as u32;
        self.request.extend_from_slice(&len.to_le_bytes());
        self.request.extend_from_slice(&key.to_le_bytes());
        self.request.extend_from_slice(value);
        self.stream.write_all(&self.request).await?;
        self.stream.read_u8().await?;
        Ok(Outcome::Done)
    }

    async fn get(&mut self, _key: u64, _mode: &str) -> Result<Outcome> {
        bail!("the baseline does not support reads")
    }
}
