//! The input and the outputs of one request, as the agent sees them.

use std::fs::File;
use std::io::{self, ErrorKind, Read, Write};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::time::Duration;

use parking_lot::Mutex;

use super::wire::{CHUNK_BYTES, FrameKind, WINDOW, bad_frame, frame};

/// Its clones belong to the same request.
#[derive(Clone, Debug)]
pub struct Exchange(Arc<Shared>);

#[derive(Debug)]
struct Shared {
    number: u64,
    output: Arc<Mutex<File>>,
    arriving: Mutex<Option<SyncSender<Vec<u8>>>>,
    input: Mutex<Receiver<Vec<u8>>>,
    is_cancelled: AtomicBool,
}

impl Exchange {
    pub(super) fn new(number: u64, output: &Arc<Mutex<File>>) -> Self {
        let (arriving, input) = sync_channel(WINDOW);
        Self(Arc::new(Shared {
            number,
            output: Arc::clone(output),
            arriving: Mutex::new(Some(arriving)),
            input: Mutex::new(input),
            is_cancelled: AtomicBool::new(false),
        }))
    }

    pub(super) fn deliver(&self, chunk: Vec<u8>) -> io::Result<()> {
        let delivered = self
            .0
            .arriving
            .lock()
            .as_ref()
            .is_none_or(|it| it.try_send(chunk).is_ok());
        delivered
            .then_some(())
            .ok_or_else(|| bad_frame("more input than the agent has asked for"))
    }

    /// Makes a reader of the input fail once it has read what has arrived.
    pub(super) fn cut_input(&self) {
        self.0.arriving.lock().take();
    }

    pub(super) fn cancel(&self) {
        self.0.is_cancelled.store(true, Ordering::Relaxed);
        self.cut_input();
    }

    pub(super) fn send(&self, kind: FrameKind, payload: &[u8]) -> io::Result<()> {
        if self.0.is_cancelled.load(Ordering::Relaxed) {
            return Err(ErrorKind::BrokenPipe.into());
        }
        let frame = frame(kind, self.0.number, payload)?;
        self.0.output.lock().write_all(&frame)
    }

    pub(super) fn send_output(&self, mut source: impl Read) -> io::Result<()> {
        let mut chunk = vec![0; CHUNK_BYTES];
        loop {
            match source.read(&mut chunk)? {
                0 => return Ok(()),
                length => self.send(FrameKind::Stdout, &chunk[..length])?,
            }
        }
    }

    /// The next chunk of input, or `None` at its end.
    pub(super) fn receive(&self, within: Duration) -> io::Result<Option<Vec<u8>>> {
        let chunk = self.0.input.lock().recv_timeout(within);
        let chunk = chunk
            .map_err(|_| io::Error::new(ErrorKind::UnexpectedEof, "the input was cut short"))?;
        if chunk.is_empty() {
            return Ok(None);
        }
        // Without a harness, the input still counts if all of it has arrived.
        let _ = self.send(FrameKind::Credit, &[]);
        Ok(Some(chunk))
    }

    pub(super) fn copy_input(&self, target: &mut dyn Write) -> io::Result<()> {
        while let Some(chunk) = self.receive(Duration::MAX)? {
            target.write_all(&chunk)?;
        }
        Ok(())
    }
}
