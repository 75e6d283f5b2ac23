//! Reads files in all formats, compressed or not. The first bytes identify the format.

use std::fs::File;
use std::io::{self, BufRead, BufReader, Read};
use std::path::{Path, PathBuf};
use std::time::Instant;

use serde_json::Value;

use super::segments::{self, Segment};
use crate::budget::Limits;
use crate::history::formats::{
    WHOLE_MAX, bincode, blocks, cobra, edn, etcd, jepsen, json, jsonl_pieces, polysi, table, text,
    tuples, whole,
};
use crate::history::mapping::{
    Mode, has_meaning, has_other_completions, meaningful_field, with_meanings,
};
use crate::history::order::in_order;
use crate::history::{History, Mapping, Op, Process, ReadError, Subject, Type, steps};

/// The format of a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Format {
    /// Ordeal's own format, see [`jsonl`](crate::history::jsonl).
    Jsonl,
    /// Jepsen's format, see [`edn`].
    Edn,
    /// Jepsen's `history.txt` and log lines, see [`text`]. Read only.
    Text,
    /// JSON objects in one array, or one after another on any number of lines. Also the
    /// `operations.json` of etcd's robustness tests, and the JSON of `dbcop`. Read only.
    Json,
    /// The text of `PolySI` and `IsoVista`, `w(KEY,VALUE,SESSION,TRANSACTION)`. Read only.
    PolySi,
    /// Jepsen's `test.jepsen` and `test.fressian`. Read only.
    Jepsen,
    /// Ordeal's compact format, see [`blocks`].
    Blocks,
}

impl Format {
    /// Detects the format by the beginning of a text.
    pub(super) fn detect(start: &[u8]) -> Format {
        let start = start.trim_ascii_start();
        let mut bytes = start
            .iter()
            .copied()
            .filter(|byte| !byte.is_ascii_whitespace());
        match [bytes.next(), bytes.next(), bytes.next(), bytes.next()] {
            [Some(b'{'), Some(b'"'), ..] if Self::is_one_line(start) => Format::Jsonl,
            [Some(b'{'), Some(b'"'), ..]
            | [Some(b'['), Some(b'{'), Some(b'"'), _]
            | [Some(b'['), Some(b'['), Some(b'{'), Some(b'"')] => Format::Json,
            // A log line that begins with a time or a level in brackets.
            [Some(b'['), Some(next), ..] if next.is_ascii_alphanumeric() => Format::Text,
            [Some(b'{' | b'[' | b'(' | b';' | b'#'), ..] => Format::Edn,
            [None, ..] => Format::Jsonl,
            _ if start.starts_with(blocks::MAGIC) => Format::Blocks,
            _ if jepsen::is_start(start) => Format::Jepsen,
            _ if polysi::is_start(start) => Format::PolySi,
            _ => Format::Text,
        }
    }

    /// True if the first line is an op or a header, as far as it is in the buffer.
    fn is_one_line(start: &[u8]) -> bool {
        let line = start.split(|&byte| byte == b'\n').next().unwrap_or(start);
        let mut objects = serde_json::Deserializer::from_slice(line).into_iter::<Value>();
        if let Some(Ok(first)) = objects.next() {
            let has = |field| first.get(field).is_some();
            return (has("process") && has("f") || has("ordeal")) && objects.next().is_none();
        }
        // Incomplete: a long line, or an object that continues on the next line.
        let is_dbcop = start.starts_with(b"{\"params\"");
        let before_list = line.split(|&byte| byte == b'[').next().unwrap_or(line);
        let is_wrapper = line.get(before_list.len() + 1) == Some(&b'{')
            && memchr::memmem::find(before_list, b"\"f\"").is_none();
        !is_dbcop && !is_wrapper && (line.len() == start.len() || line.ends_with(b"}"))
    }

    /// The format for the extension of a file name, before `.gz` or `.zst`.
    pub fn of_name(path: &Path) -> Option<Format> {
        let name = path.file_name()?.to_str()?;
        let name = name.trim_end_matches(".gz").trim_end_matches(".zst");
        match name.rsplit_once('.')?.1 {
            "jsonl" | "ndjson" | "json" => Some(Format::Jsonl),
            "edn" => Some(Format::Edn),
            "blocks" => Some(Format::Blocks),
            "txt" | "log" => Some(Format::Text),
            _ => None,
        }
    }
}

/// Options for reading.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ReadOptions {
    /// The format. Detected by default.
    pub format: Option<Format>,
    /// True if values are Jepsen's independent tuples `[key value]`. Detected by default.
    pub independent: Option<bool>,
    /// The time at which reading fails with [`ReadError::OutOfTime`].
    pub deadline: Option<Instant>,
    /// The number of bytes by which the process may grow before reading fails with
    /// [`ReadError::OutOfMemory`].
    pub memory_bytes: Option<u64>,
}

/// Fails once time or memory has run out.
struct Limited<R> {
    input: R,
    limits: Limits,
}

impl<R: Read> Read for Limited<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.limits
            .check()
            .map_err(ReadError::from)
            .map_err(io::Error::other)?;
        self.input.read(buffer)
    }
}

/// Reads a history in any [`Format`] or as CSV, and decompresses gzip and zstd.
///
/// # Errors
/// If the input cannot be read, is not a history, or exceeds a limit of the options.
///
/// # Examples
/// ```
/// use ordeal_checker::history::{ReadOptions, read};
///
/// let edn = "{:process 0, :type :invoke, :f :read} {:process 0, :type :ok, :f :read, :value 3}";
/// let history = read(edn.as_bytes(), ReadOptions::default())?;
/// assert_eq!(history.op(1).value, 3);
/// # Ok::<(), ordeal_checker::history::ReadError>(())
/// ```
pub fn read(input: impl Read, options: ReadOptions) -> Result<History, ReadError> {
    Mapping::default().read(input, options)
}

/// Like [`read`], but if JSONL or blocks take more than `bytes_max` of memory, passes the ops to
/// `each` in parts, in the order of the file, and returns None.
///
/// # Errors
/// Those of [`read`], and those of `each`.
pub fn read_parts(
    input: &mut dyn Read,
    options: ReadOptions,
    bytes_max: usize,
    each: &mut dyn FnMut(History) -> io::Result<()>,
) -> Result<Option<History>, ReadError> {
    Mapping::default().read_parts(input, options, bytes_max, each)
}

impl Mapping {
    /// Like [`read`], with these fields and names.
    ///
    /// # Errors
    /// Those of [`read`].
    pub fn read(&self, mut input: impl Read, options: ReadOptions) -> Result<History, ReadError> {
        let whole = self.read_parts(&mut input, options, usize::MAX, &mut |_| Ok(()))?;
        Ok(whole.expect("there is no limit"))
    }

    /// Like [`read_parts`], with these fields and names. Only a file with Ordeal's own fields is split.
    ///
    /// # Errors
    /// Those of [`read_parts`].
    pub fn read_parts(
        &self,
        input: &mut dyn Read,
        options: ReadOptions,
        bytes_max: usize,
        each: &mut dyn FnMut(History) -> io::Result<()>,
    ) -> Result<Option<History>, ReadError> {
        let renamed = |mut history: History| {
            history.rename_functions(&self.renames);
            history.origin_mut().stated.overrule(&self.stated);
            history
        };
        let whole = unpack_and_parse(input, options, self, bytes_max, &mut |part| {
            each(renamed(part))
        })?;
        Ok(whole.map(renamed))
    }
}

fn unpack_and_parse(
    input: &mut dyn Read,
    options: ReadOptions,
    mapping: &Mapping,
    bytes_max: usize,
    each: &mut dyn FnMut(History) -> io::Result<()>,
) -> Result<Option<History>, ReadError> {
    let limits = Limits::new(options.deadline, options.memory_bytes);
    let input = unpacked(input, limits)?;
    parse_unpacked(input, options, mapping, limits, bytes_max, each).map_err(unwrapped)
}

/// The text of a file, unpacked and in UTF-8.
pub(super) fn text_of(mut bytes: &[u8], options: ReadOptions) -> Result<Vec<u8>, ReadError> {
    let limits = Limits::new(options.deadline, options.memory_bytes);
    let text = decoded(unpacked(&mut bytes, limits)?).and_then(|mut it| Ok(whole(&mut it)?));
    text.map_err(unwrapped)
}

fn unpacked(input: &mut dyn Read, limits: Limits) -> Result<Box<dyn BufRead + '_>, ReadError> {
    const BUFFER_BYTES: usize = 1 << 18;
    limits.check()?;
    let mut input = BufReader::with_capacity(BUFFER_BYTES, input);
    let start = input.fill_buf()?;
    let input: Box<dyn Read> = if start.starts_with(&[0x1f, 0x8b]) {
        Box::new(flate2::bufread::MultiGzDecoder::new(input))
    } else if start.starts_with(&[0x28, 0xb5, 0x2f, 0xfd]) {
        Box::new(zstd::Decoder::with_buffer(input)?)
    } else {
        Box::new(input)
    };
    let input = BufReader::with_capacity(BUFFER_BYTES, Limited { input, limits });
    Ok(Box::new(input))
}

/// Takes the error of [`Limited`] out of its I/O error.
fn unwrapped(error: ReadError) -> ReadError {
    match error {
        ReadError::Io(error) => error.downcast().unwrap_or_else(ReadError::Io),
        other => other,
    }
}

fn parse_unpacked(
    mut input: Box<dyn BufRead + '_>,
    options: ReadOptions,
    mapping: &Mapping,
    limits: Limits,
    bytes_max: usize,
    each: &mut dyn FnMut(History) -> io::Result<()>,
) -> Result<Option<History>, ReadError> {
    // These two have no `Format`, as they cannot be mistaken for others.
    let start = input.fill_buf()?;
    if options.format.is_none() && bincode::is_start(start) {
        bincode::read(&mut input).map(Some)
    } else if cobra::is_start(start) {
        cobra::read(&mut input).map(Some)
    } else {
        parse(
            &mut decoded(input)?,
            options,
            mapping,
            limits,
            bytes_max,
            each,
        )
    }
}

/// The first bytes of files that are not supported, with an explanation.
const NOT_SUPPORTED: [(&[u8], &str); 5] = [
    (b"PK\x03\x04", "a zip archive: unpack it first"),
    (
        b"\xfd7zXZ\0",
        "a file compressed with xz: decompress it first",
    ),
    (b"BZh", "a file compressed with bzip2: decompress it first"),
    (b"\x7fELF", "a program"),
    (b"<", "a web page or XML"),
];

/// Converts UTF-16 to UTF-8, and skips a byte order mark.
fn decoded<'a>(mut input: Box<dyn BufRead + 'a>) -> Result<Box<dyn BufRead + 'a>, ReadError> {
    const BYTE_ORDER_MARK: &[u8] = b"\xef\xbb\xbf";
    let start = input.fill_buf()?;
    if let Some(little_endian) = utf16(start) {
        let mut whole = Vec::new();
        input.take(WHOLE_MAX).read_to_end(&mut whole)?;
        let text = from_utf16(&whole, little_endian)?;
        return Ok(Box::new(io::Cursor::new(text)));
    }
    if let [1..=255, 0, 1..=255, 0, ..] | [0, 1..=255, 0, 1..=255, ..] = start {
        let found = "zero bytes, as in UTF-16 without a byte order mark: save the file as UTF-8";
        return Err(ReadError::at(start, 0, "a history", found));
    }
    let found = NOT_SUPPORTED
        .iter()
        .find(|(bytes, _)| start.starts_with(bytes));
    if let Some((_, found)) = found {
        return Err(ReadError::at(start, 0, "a history", found));
    }
    if input.fill_buf()?.starts_with(BYTE_ORDER_MARK) {
        input.consume(BYTE_ORDER_MARK.len());
    }
    Ok(input)
}

/// The header, if a text is a table. `#` may begin a comment above one, or a tag of EDN.
pub(super) fn table_header(
    start: &[u8],
    options: ReadOptions,
    mapping: &Mapping,
) -> Option<table::Header> {
    let may_be_table =
        Format::detect(start) == Format::Text || start.trim_ascii_start().starts_with(b"#");
    (may_be_table && options.format.is_none()).then(|| table::header(start, mapping))?
}

fn parse(
    input: &mut dyn BufRead,
    mut options: ReadOptions,
    mapping: &Mapping,
    limits: Limits,
    bytes_max: usize,
    each: &mut dyn FnMut(History) -> io::Result<()>,
) -> Result<Option<History>, ReadError> {
    /// Parts after the first are small, to fit the processor's cache.
    const PART_BYTES: usize = 1 << 20;
    let start = input.fill_buf()?;
    let header = table_header(start, options, mapping);
    let format = match header {
        Some(_) => Format::Text,
        None => options.format.unwrap_or(Format::detect(start)),
    };
    let mapping = &mut mapping.clone();
    if mapping.mode == Mode::Detect
        && matches!(format, Format::Jsonl | Format::Json | Format::Edn)
        && has_other_completions(start)
    {
        mapping.mode = Mode::Map;
    }
    let has_fields =
        header.is_some() || !matches!(format, Format::Text | Format::PolySi | Format::Blocks);
    if mapping.has_fields() && !has_fields {
        return Err(ReadError::at(
            &[],
            0,
            "JSON, EDN or a header of CSV, whose fields a mapping can name",
            "none",
        ));
    }
    let mut history = match format {
        Format::Edn => edn::read(input, limits, mapping)?,
        Format::Json => json::read(&whole(input)?, limits, mapping)?,
        Format::PolySi => polysi::read(input)?,
        Format::Text => match header {
            Some(header) => table::read(input, header, mapping)?,
            None => text::read(&whole(input)?, limits)?,
        },
        Format::Jepsen => jepsen::read(&whole(input)?, limits, mapping)?,
        Format::Jsonl | Format::Blocks => History::new(),
    };
    if format == Format::Blocks {
        input.skip_until(b'\n')?;
    }
    let mut lines = jsonl_pieces::Pieces::new(mapping);
    let (mut has_more, mut is_split) = (matches!(format, Format::Jsonl | Format::Blocks), false);
    while has_more {
        limits.check()?;
        has_more = match format {
            Format::Blocks => blocks::read(input, &mut history)?,
            _ => lines.advance(input, &mut history)?,
        };
        let is_large = history.memory_bytes() > bytes_max && !lines.are_mapped();
        is_split = is_split || (is_large && meaningful_field(&history).is_none());
        let is_full = is_split && (!has_more || history.memory_bytes() > PART_BYTES.min(bytes_max));
        if format == Format::Jsonl && (is_full || !has_more) {
            lines.finish_part(&mut history, !is_split)?;
        }
        if is_full {
            tuples::split(&mut history, &mut options.independent);
            if let Some(field) = meaningful_field(&history) {
                let remark = ", which first occurs late in a large file,";
                history.leave_open(Subject::of_field(field, remark, &["ignore"]));
            }
            each(history.take())?;
        }
    }
    let mut history = with_invocations(in_order(history));
    tuples::split(&mut history, &mut options.independent);
    Ok((!is_split).then(|| with_meanings(history, mapping)))
}

/// Recognises UTF-16 by its byte order mark. True for little-endian.
fn utf16(start: &[u8]) -> Option<bool> {
    match start {
        [0xff, 0xfe, ..] => Some(true),
        [0xfe, 0xff, ..] => Some(false),
        _ => None,
    }
}

fn from_utf16(bytes: &[u8], little_endian: bool) -> Result<String, ReadError> {
    let units = bytes.chunks(2).map(|pair| {
        let pair = [pair[0], pair.get(1).copied().unwrap_or_default()];
        if little_endian {
            u16::from_le_bytes(pair)
        } else {
            u16::from_be_bytes(pair)
        }
    });
    let text: Result<String, _> = char::decode_utf16(units).collect();
    text.map(|text| text.trim_start_matches('\u{feff}').to_owned())
        .map_err(|_| ReadError::at(&[], 0, "a text in UTF-16", "other bytes"))
}

/// Adds the invocations to a history of completions only, as Elle's documentation shows them.
fn with_invocations(history: History) -> History {
    let has_clients = history.rows().any(|row| row.process != Process::Nemesis);
    if !has_clients || history.rows().any(|row| row.type_ == Type::Invoke) {
        return history;
    }
    let mut whole = History::new();
    for (row, completion) in history.ops().enumerate() {
        let invocation = Op {
            type_: Type::Invoke,
            value: if steps::is_transaction(&completion.value) {
                steps::as_invoked(&completion.value)
            } else {
                Value::Null
            },
            error: None,
            revision: None,
            ..completion.clone()
        };
        whole.push(&invocation);
        whole.push(&completion);
        whole.copy_origin(&history, row);
    }
    let mut whole = whole.with_metadata_of(&history);
    for (field, name) in history
        .ignored_fields()
        .enumerate()
        .filter(|it| has_meaning(it.1))
    {
        for (row, value) in history.values_of_field(name) {
            let value = whole.values_mut().intern(&value);
            whole.keep_value(field, 2 * row + 1, value);
        }
    }
    whole.set_without_real_time();
    whole
}

/// The file that contains the history at a path: the file itself, or the one in a folder of Ordeal, of
/// Jepsen's store or of `dbcop`. None for any other folder.
fn locate(path: &Path) -> io::Result<Option<PathBuf>> {
    const NAMES: &str = "history.jsonl history.blocks test.jepsen history.edn history.txt test.fressian history.bincode";
    if !path.metadata()?.is_dir() {
        return Ok(Some(path.to_owned()));
    }
    let with_ending = |ending| {
        NAMES
            .split(' ')
            .map(move |name| path.join(format!("{name}{ending}")))
    };
    let mut files = ["", ".gz", ".zst"].into_iter().flat_map(with_ending);
    Ok(files.find(|it| it.is_file()))
}

/// Opens a file, or the history in a folder, as one stream. Also returns its length.
///
/// # Errors
/// If there is no history, or it cannot be opened.
pub fn open(path: &Path) -> io::Result<(Box<dyn Read>, u64)> {
    for folder in [&path.join(segments::FOLDER), path] {
        if Segment::first(folder).exists() {
            return segments::open(folder);
        }
    }
    if path
        .parent()
        .is_some_and(|it| it.ends_with(segments::FOLDER) && Segment::first(it).exists())
    {
        return Err(io::Error::other(
            "this is only a segment of a history; name its folder",
        ));
    }
    if let Some(path) = locate(path)? {
        let file = File::open(path)?;
        let length = file.metadata()?.len();
        return Ok((Box::new(file), length));
    }
    match etcd::open(path)? {
        Some(report) => Ok(report),
        None => cobra::open(path)?.ok_or(io::ErrorKind::NotFound.into()),
    }
}

/// Reads a file, or the history in a folder.
///
/// # Errors
/// Those of [`open`] and [`read`].
///
/// # Examples
/// ```no_run
/// use ordeal_checker::history::{ReadOptions, read_file};
///
/// let history = read_file("store/latest".as_ref(), ReadOptions::default())?;
/// # Ok::<(), ordeal_checker::history::ReadError>(())
/// ```
pub fn read_file(path: &Path, options: ReadOptions) -> Result<History, ReadError> {
    read(open(path)?.0, options)
}

#[cfg(test)]
mod tests {
    use std::io::Write;

    use super::*;

    #[test]
    fn a_small_file_that_unpacks_to_one_endless_line_runs_out_of_memory() {
        let mut packed = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
        packed.write_all(&vec![0; 100 << 20]).unwrap();
        let packed = packed.finish().unwrap();
        for format in [Format::Jsonl, Format::Text] {
            let options = ReadOptions {
                format: Some(format),
                memory_bytes: Some(20 << 20),
                ..ReadOptions::default()
            };
            let error = read(packed.as_slice(), options).unwrap_err();
            assert!(matches!(error, ReadError::OutOfMemory), "{error}");
        }
    }

    #[test]
    fn every_reader_gives_up_at_the_deadline_when_all_bytes_are_there() {
        let limits = || Limits::new(Some(Instant::now()), None);
        let edn = "{:process 0, :type :invoke, :f :read}\n".repeat(5000);
        let lines = "0 :invoke :read nil\n".repeat(5000);
        let late = |read: Result<History, ReadError>| matches!(read, Err(ReadError::OutOfTime));
        assert!(late(edn::read(
            &mut edn.as_bytes(),
            limits(),
            &Mapping::default()
        )));
        assert!(late(text::read(lines.as_bytes(), limits())));
        let deadline = Some(Instant::now());
        let options = ReadOptions {
            deadline,
            ..ReadOptions::default()
        };
        assert!(late(read("{}".as_bytes(), options)));
    }
}
