//! Follows the files in a folder of assertions, on this machine or on a host.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{Read, Seek, SeekFrom};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use ordeal_agent::requests::files::{self, Extent, FileChange, ListedFile, WatchFolder};
use ordeal_control::Session;
use tokio::sync::watch;
use tokio::time::sleep;

use super::decode::Decoder;
use super::table::Table;
use crate::monitors::lifecycle::{Stop, stopped};

const POLL_INTERVAL: Duration = Duration::from_millis(200);

const LOOSE_POLL_INTERVAL: Duration = Duration::from_secs(1);

/// How long a host waits for a change, before it is asked again.
const WATCH_FOR: Duration = Duration::from_secs(20);

/// How long to wait after a host was unreachable.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

const PIECE_BYTES_MAX: u64 = 4 << 20;

/// Names the writer of a file, given the file's name without its random ending.
type Naming = Box<dyn Fn(&str) -> String + Send + Sync>;

/// How a folder is followed. `slowdown` stretches the interval between two polls.
#[derive(Debug, Clone, Copy)]
pub(super) enum Following {
    /// A host reports each change at once.
    Closely { slowdown: u16 },
    /// It is only asked now and then. Most systems make no assertions, and all labs share the few instances of `inotify`.
    Loosely { slowdown: u16 },
}

pub(super) struct Folder {
    /// None for this machine.
    host: Option<Arc<Session>>,
    path: PathBuf,
    interval: Duration,
    watch_for: Duration,
    naming: Naming,
    /// The number of bytes that were read of each file.
    files: BTreeMap<String, (u64, Decoder)>,
    /// The sizes in the last listing whose files were read.
    listing: Vec<u64>,
}

impl Folder {
    /// Creates an empty folder.
    pub(super) async fn create(
        host: Option<Arc<Session>>,
        path: PathBuf,
        following: Following,
        naming: impl Fn(&str) -> String + Send + Sync + 'static,
    ) -> Result<Folder> {
        let what = || format!("cannot create {} for assertions", path.display());
        if let Some(host) = &host {
            // Daemons may run as any user. The names of their files are random, and others cannot list them.
            host.change_file(&path.to_string_lossy(), FileChange::RenewFolder(0o711))
                .await
                .with_context(what)?;
        } else {
            fs::create_dir_all(&path).with_context(what)?;
        }
        let (interval, watch_for) = match following {
            Following::Closely { slowdown } => (POLL_INTERVAL * u32::from(slowdown), WATCH_FOR),
            Following::Loosely { slowdown } => {
                (LOOSE_POLL_INTERVAL * u32::from(slowdown), Duration::ZERO)
            }
        };
        Ok(Folder {
            host,
            path,
            interval,
            watch_for,
            naming: Box::new(naming),
            files: BTreeMap::new(),
            listing: Vec::new(),
        })
    }

    /// Adds what is written to the table until it must stop. Then reads the rest, and deletes the
    /// folder.
    pub(super) async fn follow(mut self, table: watch::Sender<Table>, stop: Stop) {
        // The files stay, so whatever cannot be read now is read later.
        let mut pause = Duration::ZERO;
        loop {
            let listing = async {
                sleep(pause).await;
                self.list(self.watch_for).await
            };
            let listing = tokio::select! {
                listing = listing => listing,
                () = stopped(stop.clone()) => break,
            };
            pause = match self.read_all(listing, &table).await {
                Ok(()) => self.interval,
                Err(_) => RETRY_INTERVAL,
            };
        }
        let listing = self.list(Duration::ZERO).await;
        if let Err(error) = self.read_all(listing, &table).await {
            table.send_modify(|table| table.note_gap(format!("cannot read them: {error:#}")));
        }
        for (name, (_, decoder)) in &mut self.files {
            let source = (self.naming)(stem(name));
            for event in decoder.finish() {
                table.send_modify(|table| table.add(event, &source, Instant::now()));
            }
        }
        // A folder that stays is emptied by the next run.
        if let Some(host) = &self.host {
            let path = self.path.to_string_lossy();
            let _ = host.change_file(&path, FileChange::RemoveFolder).await;
        } else {
            let _ = fs::remove_dir_all(&self.path);
        }
    }

    /// A host waits for a change.
    async fn list(&self, within: Duration) -> Result<Vec<ListedFile>> {
        match &self.host {
            Some(host) => Ok(host
                .ask(WatchFolder {
                    path: self.path.clone(),
                    known: self.listing.clone(),
                    within,
                })
                .await?),
            None => files::list(&self.path),
        }
    }

    /// The time of a write that was just found. It is recent, unless a fault has set the clock.
    fn ago(&self, age: Duration) -> Instant {
        let now = Instant::now();
        now.checked_sub(age.min(self.interval * 5)).unwrap_or(now)
    }

    async fn read_all(
        &mut self,
        listing: Result<Vec<ListedFile>>,
        table: &watch::Sender<Table>,
    ) -> Result<()> {
        let files = listing?;
        let times: Vec<Instant> = files.iter().map(|it| self.ago(it.age)).collect();
        for (file, written) in files.iter().zip(times) {
            let source = (self.naming)(stem(&file.name));
            let mut offset = self.files.entry(file.name.clone()).or_default().0;
            if file.bytes < offset {
                let why = format!(
                    "a process of {source} emptied the file that it shares with another; update its SDK"
                );
                table.send_modify(|table| table.note_gap(why));
                self.files.remove(&file.name);
                offset = 0;
            }
            while offset < file.bytes {
                let bytes = PIECE_BYTES_MAX.min(file.bytes - offset);
                let text = self.read(&file.name, offset, bytes).await?;
                offset += bytes;
                let (read, decoder) = self.files.entry(file.name.clone()).or_default();
                *read = offset;
                table.send_modify(|table| {
                    for event in decoder.push(&text) {
                        table.add(event, &source, written);
                    }
                });
            }
        }
        self.listing = files.iter().map(|it| it.bytes).collect();
        Ok(())
    }

    async fn read(&self, name: &str, offset: u64, bytes: u64) -> Result<String> {
        let path = self.path.join(name);
        if let Some(host) = &self.host {
            let piece = host
                .read_file(&path.to_string_lossy(), Extent::Range { offset, bytes })
                .await?;
            return piece.with_context(|| format!("{} is gone", path.display()));
        }
        let (mut file, mut piece) = (File::open(path)?, Vec::new());
        file.seek(SeekFrom::Start(offset))?;
        file.take(bytes).read_to_end(&mut piece)?;
        Ok(String::from_utf8_lossy(&piece).into_owned())
    }
}

fn stem(name: &str) -> &str {
    name.rsplit_once('.').map_or(name, |(stem, _)| stem)
}
