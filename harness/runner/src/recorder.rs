//! Writes the history of a run.
//!
//! Each invocation is passed to the kernel before its request is sent, so the history is complete
//! even if the harness is killed. The file is synced to disk twice a second. A long history is split
//! into [`segments`], which are compressed in the background.
//!
//! Lines from client hosts arrive late and out of order. They are held back until every host has
//! promised that it has no earlier ones. So at any moment, the file is complete up to its last line.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use ordeal_checker::history::segments::{self, Segment};
use ordeal_checker::history::{Op, Process, Type};
use ordeal_control::secrets;
use serde::Serialize;
use serde_json::Value;

const SYNC_INTERVAL: Duration = Duration::from_millis(500);

/// Lines are buffered up to this size, or until they are flushed.
const BUFFER_BYTES_MAX: usize = 64 << 10;

/// A new segment begins at this size, after about 2.5 million operations.
const SEGMENT_BYTES: u64 = 512 << 20;

#[derive(Debug)]
pub(crate) struct Recorder {
    start: Instant,
    lines: Mutex<Lines>,
    /// No line with an earlier time is left in the buffer.
    written_ns: AtomicU64,
    /// Locked before `lines`.
    segments: Mutex<Segments>,
    /// The first error. Nothing is recorded after it, and the run must end.
    error: OnceLock<String>,
}

#[derive(Debug)]
struct Segments {
    run: PathBuf,
    bytes_max: u64,
    /// None while the history has a single file.
    current: Option<Segment>,
    compressing: Option<JoinHandle<()>>,
}

/// The current file, and the lines that are not in it yet.
#[derive(Debug)]
struct Lines {
    file: Arc<File>,
    next_index: u64,
    buffer: Vec<u8>,
    /// For each client host, the earliest time that its future lines can have.
    watermarks: Vec<u64>,
    /// Encoded lines that wait for the watermarks, by time.
    held: BTreeMap<u64, Vec<Vec<u8>>>,
}

/// A line of the history. The recorder adds `index` and `time`.
#[derive(Clone, Copy, Debug, Serialize)]
pub(crate) struct Line<'a> {
    pub process: Process,
    #[serde(rename = "type")]
    pub kind: Type,
    pub f: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub key: Option<&'a str>,
    pub value: &'a Value,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub error: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub node: Option<&'a str>,
    /// The revision that the system returned.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub revision: Option<u64>,
}

impl<'a> Line<'a> {
    pub(crate) fn of(process: Process, kind: Type, f: &'a str, value: &'a Value) -> Line<'a> {
        Line {
            process,
            kind,
            f,
            key: None,
            value,
            error: None,
            node: None,
            revision: None,
        }
    }

    /// The line as a JSON object, without secrets.
    fn encode(self) -> Vec<u8> {
        let error = self.error.map(secrets::mask_foreign);
        let line = Line {
            error: error.as_deref(),
            ..self
        };
        serde_json::to_vec(&line).expect("a line is plain JSON")
    }
}

impl<'a> From<&'a Op> for Line<'a> {
    fn from(op: &'a Op) -> Line<'a> {
        Line {
            key: op.key.as_str(),
            error: op.error.as_deref(),
            node: op.node.as_deref(),
            revision: op.revision,
            ..Line::of(op.process, op.type_, &op.f, &op.value)
        }
    }
}

impl Recorder {
    /// Creates the history in the folder of a run that started at `start`.
    pub(crate) fn create(run: &Path, start: Instant) -> io::Result<Recorder> {
        let mut file = File::create_new(run.join(segments::FILE))?;
        file.write_all(b"{\"ordeal\":\"history\",\"version\":1}\n")?;
        Ok(Recorder {
            start,
            lines: Mutex::new(Lines {
                file: Arc::new(file),
                next_index: 0,
                buffer: Vec::new(),
                watermarks: Vec::new(),
                held: BTreeMap::new(),
            }),
            segments: Mutex::new(Segments {
                run: run.to_owned(),
                bytes_max: SEGMENT_BYTES,
                current: None,
                compressing: None,
            }),
            written_ns: AtomicU64::new(0),
            error: OnceLock::new(),
        })
    }

    /// Expects lines from this number of client hosts.
    #[must_use]
    pub(crate) fn merging(self, hosts: usize) -> Recorder {
        self.lines().watermarks = vec![0; hosts];
        self
    }

    fn lines(&self) -> MutexGuard<'_, Lines> {
        self.lines.lock().expect("no writer panics")
    }

    fn segments(&self) -> MutexGuard<'_, Segments> {
        self.segments.lock().expect("no writer panics")
    }

    /// Nanoseconds since the start of the run.
    pub(crate) fn now_ns(&self) -> u64 {
        self.start.elapsed().as_nanos() as u64
    }

    /// Records an action of the nemesis. Returns its time.
    pub(crate) fn nemesis(&self, f: &str, value: &Value) -> u64 {
        // An upgrade names its parameters.
        let value = &secrets::mask_json(value.clone());
        let time_ns = self.record(Line::of(Process::Nemesis, Type::Info, f, value));
        self.flush(time_ns);
        time_ns
    }

    /// Passes all lines up to a time to the kernel, unless another caller has done so.
    pub(crate) fn flush(&self, time_ns: u64) {
        if time_ns >= self.written_ns.load(Ordering::Acquire) {
            self.write(&mut self.lines());
        }
    }

    /// Adds a line to the buffer. Returns its time.
    pub(crate) fn record(&self, line: Line<'_>) -> u64 {
        let encoded = line.encode();
        let mut lines = self.lines();
        // Under the lock, so that times in the file never decrease.
        let time_ns = self.now_ns();
        lines.insert(time_ns, encoded);
        if lines.buffer.len() >= BUFFER_BYTES_MAX {
            self.write(&mut lines);
        }
        time_ns
    }

    /// Records a line of a client host.
    pub(crate) fn insert(&self, time_ns: u64, line: Line<'_>) {
        let encoded = line.encode();
        self.lines().insert(time_ns, encoded);
    }

    /// Notes that a client host has sent all its lines with a time before `watermark_ns`.
    pub(crate) fn advance(&self, host: usize, watermark_ns: u64) {
        let mut lines = self.lines();
        lines.watermarks[host] = watermark_ns;
        let complete_ns = lines.complete_ns();
        let later = lines.held.split_off(&complete_ns);
        for (time_ns, same_time) in std::mem::replace(&mut lines.held, later) {
            for encoded in same_time {
                lines.push(time_ns, &encoded);
            }
        }
        self.write(&mut lines);
    }

    fn write(&self, lines: &mut Lines) {
        if self.error.get().is_none() {
            self.check(lines.file.write_all(&lines.buffer));
        }
        lines.buffer.clear();
        self.written_ns.store(self.now_ns(), Ordering::Release);
    }

    fn check(&self, result: io::Result<()>) {
        if let Err(error) = result {
            self.fail(format!("cannot write the history: {error}"));
        }
    }

    /// Ends the history.
    pub(crate) fn fail(&self, why: String) {
        self.error.get_or_init(|| why);
    }

    /// Why recording stopped, for example because the disk is full.
    pub(crate) fn error(&self) -> Option<String> {
        self.error.get().cloned()
    }

    /// Syncs the history to disk, and begins a new segment if it is time.
    fn sync(&self) {
        let mut segments = self.segments();
        self.write(&mut self.lines());
        // Without the lock, so that the workers go on.
        let file = Arc::clone(&self.lines().file);
        self.check(file.sync_data());
        let is_full = file
            .metadata()
            .is_ok_and(|it| it.len() >= segments.bytes_max);
        if is_full && !segments.is_compressing() && self.error.get().is_none() {
            self.check(segments.rotate(&mut self.lines().file));
        }
    }

    /// Syncs the history, and compresses the rest of a long one.
    pub(crate) fn finish(&self) {
        self.sync();
        let mut segments = self.segments();
        segments.wait();
        if segments.current.is_some() && self.error.get().is_none() {
            self.check(segments.rotate(&mut self.lines().file));
            segments.wait();
        }
    }

    /// Syncs regularly until nothing can be recorded any more.
    pub(crate) async fn sync_until_error(self: Arc<Self>) {
        while self.error().is_none() {
            tokio::time::sleep(SYNC_INTERVAL).await;
            let recorder = Arc::clone(&self);
            // A sync can be slow and must not block the workers.
            let _ = tokio::task::spawn_blocking(move || recorder.sync()).await;
        }
    }
}

impl Segments {
    /// Continues the history in a new file, and starts to compress the old one.
    fn rotate(&mut self, file: &mut Arc<File>) -> io::Result<()> {
        let full = match self.current.take() {
            Some(segment) => segment,
            None => Segment::split_off(&self.run)?,
        };
        let (next, next_file) = full.create_next()?;
        (self.current, *file) = (Some(next), Arc::new(next_file));
        self.compressing = Some(std::thread::spawn(move || compress(&full)));
        Ok(())
    }

    fn is_compressing(&self) -> bool {
        self.compressing
            .as_ref()
            .is_some_and(|it| !it.is_finished())
    }

    fn wait(&mut self) {
        if let Some(thread) = self.compressing.take() {
            // A segment that was not compressed can still be read.
            let _ = thread.join();
        }
    }
}

fn compress(segment: &Segment) {
    if let Err(error) = segment.compress() {
        tracing::warn!(%error, "cannot compress a segment of the history");
    }
}

impl Lines {
    /// The time before which no client host has further lines.
    fn complete_ns(&self) -> u64 {
        self.watermarks.iter().copied().min().unwrap_or(u64::MAX)
    }

    fn insert(&mut self, time_ns: u64, encoded: Vec<u8>) {
        if time_ns < self.complete_ns() {
            self.push(time_ns, &encoded);
        } else {
            self.held.entry(time_ns).or_default().push(encoded);
        }
    }

    /// Appends an encoded line, with its index and time as the first fields.
    fn push(&mut self, time_ns: u64, encoded: &[u8]) {
        let index = self.next_index;
        self.next_index += 1;
        write!(self.buffer, r#"{{"index":{index},"time":{time_ns},"#).expect("a vector can grow");
        self.buffer.extend_from_slice(&encoded[1..]);
        self.buffer.push(b'\n');
    }
}

#[cfg(test)]
mod tests {
    use ordeal_checker::history::{ReadOptions, read_file};

    use super::*;

    /// A recorder, and a function that returns the processes of the lines in its file.
    fn recorder() -> (Recorder, impl Fn() -> Vec<String>) {
        let folder = tempfile::tempdir().unwrap();
        let recorder = Recorder::create(folder.path(), Instant::now()).unwrap();
        let written = move || {
            let text = std::fs::read_to_string(folder.path().join(segments::FILE)).unwrap();
            let process = |line| {
                serde_json::from_str::<Op>(line)
                    .unwrap()
                    .process
                    .to_string()
            };
            text.lines().skip(1).map(process).collect()
        };
        (recorder, written)
    }

    fn line(process: u32) -> Line<'static> {
        Line::of(Process::Client(process), Type::Invoke, "read", &Value::Null)
    }

    #[test]
    fn an_invocation_is_written_before_its_request_is_sent() {
        let (recorder, written) = recorder();
        recorder.record(line(0));
        recorder.flush(recorder.record(line(1)));
        assert_eq!(written(), ["0", "1"]);
    }

    #[test]
    fn lines_of_client_hosts_are_written_in_order_once_no_earlier_one_can_come() {
        let (recorder, written) = recorder();
        let recorder = recorder.merging(2);
        recorder.insert(20, line(2));
        recorder.insert(40, line(4));
        recorder.advance(0, 50);
        assert!(written().is_empty());
        recorder.insert(10, line(1));
        recorder.advance(1, 30);
        assert_eq!(written(), ["1", "2"]);
    }

    #[test]
    fn a_long_history_is_compressed_and_can_be_read_at_any_time() {
        let folder = tempfile::tempdir().unwrap();
        let recorder = Recorder::create(folder.path(), Instant::now()).unwrap();
        recorder.segments().bytes_max = 200;
        let read = || read_file(folder.path(), ReadOptions::default());
        for process in 0..20 {
            recorder.record(line(process));
            recorder.sync();
            let history = read().unwrap();
            assert!(
                history
                    .rows()
                    .map(|op| op.process)
                    .eq((0..=process).map(Process::Client))
            );
            recorder.segments().wait();
        }
        recorder.finish();
        assert_eq!(read().unwrap().len(), 20);
        assert!(!folder.path().join(segments::FILE).exists());

        let files = folder.path().join(segments::FOLDER).read_dir().unwrap();
        for file in files.map(|it| it.unwrap().path()).collect::<Vec<_>>() {
            assert!(
                read_file(&file, ReadOptions::default()).is_err(),
                "{file:?} alone"
            );
            let bytes = std::fs::read(&file).unwrap();
            std::fs::remove_file(&file).unwrap();
            assert!(read().is_err(), "{file:?} is missing");
            std::fs::write(&file, "").unwrap();
            assert!(read().is_err() || bytes.is_empty(), "{file:?} is empty");
            std::fs::write(&file, bytes).unwrap();
        }
    }

    #[test]
    fn a_full_disk_is_reported() {
        let recorder = recorder().0;
        recorder.lines().file = Arc::new(File::options().write(true).open("/dev/full").unwrap());
        recorder.flush(recorder.record(line(0)));
        assert!(recorder.error().unwrap().contains("cannot write"));
    }
}
