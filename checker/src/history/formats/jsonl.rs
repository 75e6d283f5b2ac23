//! Ordeal's own format: a header line, then one op per line.
//!
//! ```text
//! {"ordeal":"history","version":1}
//! {"index":0,"time":1234567,"process":3,"type":"invoke","f":"write","key":"k1","value":5}
//! ```
//! The header is optional. An incomplete last line is a torn write: it is left out, and the history cannot be valid. A
//! fast scanner reads ordinary lines; `serde_json` reads those with escapes, floats or
//! unknown fields.

use std::io::{BufRead, Write};

use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::Value;

use super::fields::{Names, Records};
use super::scan::Scanner;
use crate::history::ambiguity::ADVICE;
use crate::history::mapping::with_meanings;
use crate::history::order::in_order;
use crate::history::{History, Mapping, Process, ReadError, Type, Unexpected};

/// The first line of a recording.
const HEADER: &str = r#"{"ordeal":"history","version":1}"#;

/// The first line of a recording of which only the order within each process is known.
const HEADER_WITHOUT_REAL_TIME: &str = r#"{"ordeal":"history","version":1,"real_time":false}"#;

/// The maximum length of a line.
const LINE_MAX: usize = 1 << 28;

/// Reads a whole recording.
///
/// # Errors
/// Names the first line that is not an op.
pub fn read(mut input: impl BufRead) -> Result<History, ReadError> {
    let (mut reader, mut history) = (Reader::default(), History::new());
    while reader.advance(&mut input, &mut history)? {}
    reader.records.finish(&mut history)?;
    Ok(with_meanings(in_order(history), &Mapping::default()))
}

/// Reads a recording buffer by buffer.
#[derive(Default)]
pub(crate) struct Reader {
    line: u64,
    /// True after Ordeal's header. Such ops are found by their indexes, so their lines are not kept.
    is_own: bool,
    pub(super) records: Records,
    /// The beginning of a line whose end has not been read yet.
    partial: Vec<u8>,
    scratch: Vec<u8>,
}

impl Reader {
    pub(super) fn ops(&self) -> u64 {
        self.records.count
    }

    /// Counts lines with one op each that were read elsewhere.
    pub(super) fn skip(&mut self, lines: u64, history: &mut History) {
        if !self.is_own {
            history.end_lines(self.line + 1);
        }
        self.line += lines;
        self.records.count += lines;
    }

    /// Appends the lines of one buffer to a history. Returns false at the end of the input.
    pub(crate) fn advance(
        &mut self,
        input: &mut dyn BufRead,
        history: &mut History,
    ) -> Result<bool, ReadError> {
        let mut rest = input.fill_buf()?;
        let taken = rest.len();
        if taken == 0 {
            let last = std::mem::take(&mut self.partial);
            match self.line(&last, history) {
                // Complete JSON is not a torn write.
                Err(error) if serde_json::from_slice::<Value>(&last).is_ok() => return Err(error),
                Err(_) => history.note_truncated(&format!("line {}", self.line)),
                Ok(()) => {}
            }
            return Ok(false);
        }
        while let Some(end) = memchr::memchr(b'\n', rest) {
            if self.partial.is_empty() {
                self.line(&rest[..end], history)?;
            } else {
                self.partial.extend_from_slice(&rest[..end]);
                let whole = std::mem::take(&mut self.partial);
                self.line(&whole, history)?;
            }
            rest = &rest[end + 1..];
        }
        if self.partial.len() + rest.len() > LINE_MAX {
            let (expected, found) = ("lines of at most 256 MiB", "a longer one");
            return Err(Unexpected::new(expected, found).on_line(self.line + 1, 1));
        }
        self.partial.extend_from_slice(rest);
        input.consume(taken);
        Ok(true)
    }

    fn line(&mut self, line: &[u8], history: &mut History) -> Result<(), ReadError> {
        self.line += 1;
        // An object within the first op may have fields that need a mapping.
        let needs_a_look = self.ops() == 0 && memchr::memchr_iter(b'{', line).nth(1).is_some();
        if !self.records.are_mapped()
            && !needs_a_look
            && let Some(has_time) = scan_line(line, Some(self.ops()), history, &mut self.scratch)
        {
            self.records.count += 1;
            if !self.is_own {
                history.end_line(self.line);
            }
            if !has_time {
                self.records.clock.add_untimed(history.len() - 1);
            }
            return Ok(());
        }
        let body = line.trim_ascii();
        if body.is_empty() {
            return Ok(());
        }
        if self.line == 1
            && let Ok(header) = serde_json::from_slice::<Header>(body)
            && header.apply(history).map_err(|it| it.on_line(1, 1))?
        {
            self.is_own = true;
            return Ok(());
        }
        if self.ops() == 0 {
            self.records
                .look_at(&serde_json::from_slice(body).unwrap_or_default());
        }
        if !self.records.are_mapped() {
            serde_json::from_slice::<Shape>(body).map_err(|error| self.syntax(line, &error))?;
        }
        if let Some(at) = long_integer(body) {
            let column = at + line.len() - line.trim_ascii_start().len() + 1;
            let (expected, found) = ("integers of at most 64 bits", "a longer one");
            return Err(Unexpected::new(expected, found).on_line(self.line, column as u64));
        }
        let fields: Value =
            serde_json::from_slice(body).map_err(|error| self.syntax(line, &error))?;
        let number = (!self.is_own).then_some(self.line);
        let pushed = self.records.push(history, fields, Names::Strings, number);
        pushed.map_err(|it| it.on_line(self.line, 1))
    }

    fn syntax(&self, line: &[u8], error: &serde_json::Error) -> ReadError {
        let message = error.to_string();
        let message = message.split(" at line ").next().unwrap_or_default();
        let (found, expected) = match message.split_once("expected ") {
            Some(("", expected)) => ("something else", expected),
            Some((found, expected)) => (found.trim_end_matches(", "), expected),
            None => (message, "an op: {\"process\":…,\"type\":…,\"f\":…}"),
        };
        let blank = line.len() - line.trim_ascii_start().len();
        let column = (blank + error.column()) as u64;
        let mut error = Unexpected::new(expected, found);
        if found.starts_with("unknown variant") {
            error.found = format!("{found}; {ADVICE}");
        }
        error.on_line(self.line, column)
    }
}

/// Locates the fields of a line that are missing, repeated or misspelt.
#[derive(Deserialize)]
#[expect(dead_code, reason = "only its errors are used")]
struct Shape {
    process: IgnoredAny,
    #[serde(rename = "type")]
    type_: Type,
    f: IgnoredAny,
    index: Option<IgnoredAny>,
    time: Option<IgnoredAny>,
    key: Option<IgnoredAny>,
    value: Option<IgnoredAny>,
    error: Option<IgnoredAny>,
    node: Option<IgnoredAny>,
    revision: Option<IgnoredAny>,
}

/// The position of the first integer of more than 64 bits. `serde_json` would read it as a float,
/// so that distinct integers compare equal.
pub(super) fn long_integer(text: &[u8]) -> Option<usize> {
    /// So many digits cannot overflow.
    const DIGITS_MAX: usize = 18;
    // A longer number fills one of these chunks.
    let chunks = text.as_chunks::<{ DIGITS_MAX / 2 + 1 }>().0;
    chunks.iter().find(|it| it.iter().all(u8::is_ascii_digit))?;
    let (mut at, mut quoted) = (0, false);
    while let Some(&byte) = text.get(at) {
        match byte {
            b'\\' => at += 1,
            b'"' => quoted = !quoted,
            b'0'..=b'9' if !quoted => {
                let is_part = |byte: &u8| byte.is_ascii_alphanumeric() || b".+-".contains(byte);
                let length = text[at..].iter().take_while(|byte| is_part(byte)).count();
                if length <= DIGITS_MAX {
                    at += length;
                    continue;
                }
                let number = std::str::from_utf8(&text[at..at + length]).unwrap_or_default();
                let negative = at > 0 && text[at - 1] == b'-';
                let is_integer = number.bytes().all(|byte| byte.is_ascii_digit());
                let fits = if negative {
                    format!("-{number}").parse::<i64>().is_ok()
                } else {
                    number.parse::<u64>().is_ok()
                };
                if is_integer && !fits {
                    return Some(at);
                }
                at += length - 1;
            }
            _ => {}
        }
        at += 1;
    }
    None
}

#[derive(Deserialize)]
pub(super) struct Header {
    ordeal: String,
    version: u64,
    real_time: Option<bool>,
    /// Present in an op, absent in a header.
    process: Option<IgnoredAny>,
}

impl Header {
    /// Records what the header states. False if it is an op instead.
    pub(super) fn apply(self, history: &mut History) -> Result<bool, Unexpected> {
        if self.process.is_some() {
            return Ok(false);
        }
        if self.ordeal != "history" || self.version != 1 {
            let found = format!("{} of version {}", self.ordeal, self.version);
            return Err(Unexpected::new("a history of version 1", found));
        }
        if self.real_time == Some(false) {
            history.set_without_real_time();
        }
        Ok(true)
    }
}

/// The ordinary lines at the beginning of a text, and their length. Their ops are exactly as recorded.
pub fn scan_lines(text: &[u8]) -> (History, usize) {
    let mut history = History::new();
    let mut scratch = Vec::new();
    let mut length = 0;
    for end in memchr::memchr_iter(b'\n', text) {
        if scan_line(&text[length..end], None, &mut history, &mut scratch).is_none() {
            break;
        }
        length = end + 1;
    }
    (history, length)
}

/// Reads an ordinary line into the columns, and returns true if it has a time. Returns None, without a
/// change, for any other line. `next` is the index and the time of an op that has none.
pub(super) fn scan_line(
    line: &[u8],
    next: Option<u64>,
    history: &mut History,
    scratch: &mut Vec<u8>,
) -> Option<bool> {
    let mut scan = Scanner::new(line);
    let (mut index, mut time, mut process, mut type_) = (None, None, None, None);
    // Our own recordings always begin with the same fields.
    if let Some(prefix) = scan_prefix(&mut scan) {
        (index, time) = (Some(prefix.index), Some(prefix.time));
        (process, type_) = (Some(prefix.process), Some(prefix.type_));
    } else {
        scan = Scanner::new(line);
        scan.expect(b'{')?;
    }
    let mut fields = if index.is_some() { 4 } else { 0 };
    let (mut f, mut key, mut value) = (None, None, None);
    let (mut error, mut node, mut revision) = (None, None, None);
    loop {
        fields += 1;
        match field_name(&mut scan)? {
            b"index" => index = Some(scan.unsigned()?),
            b"time" => time = Some(scan.unsigned()?),
            b"process" if scan.peek() == Some(b'"') => {
                process = Some((scan.plain_bytes()? == b"nemesis").then_some(Process::NEMESIS)?);
            }
            b"process" => {
                let number = u32::try_from(scan.unsigned()?).ok()?;
                process = Some((number != Process::NEMESIS).then_some(number)?);
            }
            b"type" => type_ = Some(Type::from_name(scan.plain_bytes()?)?),
            b"f" => f = Some(scan.plain_bytes()?),
            b"key" => key = Some(scan.value(history.values_mut(), scratch)?),
            b"value" => {
                let steps = (f == Some(b"txn")).then(|| scan.steps(history.values_mut()));
                value = match steps.flatten() {
                    None => Some(scan.value(history.values_mut(), scratch)?),
                    steps => steps,
                }
            }
            b"error" => error = Some(scan.string(history.values_mut())?),
            b"node" => node = Some(scan.string(history.values_mut())?),
            b"revision" => revision = Some(scan.unsigned()?),
            _ => return None,
        }
        match scan.next()? {
            b',' => {}
            b'}' => break,
            _ => return None,
        }
    }
    scan.at_end()?;
    // `serde_json` reports a field that occurs twice.
    let found = [
        index.is_some(),
        time.is_some(),
        key.is_some(),
        value.is_some(),
    ];
    let rare = [error.is_some(), node.is_some(), revision.is_some()];
    let (process, type_, f) = (process?, type_?, f?);
    let distinct = found.iter().chain(&rare).filter(|it| **it).count() + 3;
    (distinct == fields).then_some(())?;
    let has_time = time.is_some();
    let (index, time) = (index.or(next)?, time.or(next)?);
    let known = history.functions().iter().position(|it| it.as_bytes() == f);
    let f = match known {
        Some(number) => number as u16,
        None => history.function(std::str::from_utf8(f).ok()?)?,
    };
    let (key, value) = (key.unwrap_or_default(), value.unwrap_or_default());

    let row = history.push_row(time, process, type_, f, key, value);
    history.set_index(row, index);
    if let Some(error) = error {
        history.set_error(row, error);
    }
    if let Some(node) = node {
        history.set_node(row, node);
    }
    if let Some(revision) = revision {
        history.set_revision(row, revision);
    }
    Some(has_time)
}

/// Reads the name of a field and its colon. The usual ones are compared as a whole.
#[inline]
fn field_name<'a>(scan: &mut Scanner<'a>) -> Option<&'a [u8]> {
    if scan.literal(b"\"f\":").is_some() {
        Some(b"f")
    } else if scan.literal(b"\"key\":").is_some() {
        Some(b"key")
    } else if scan.literal(b"\"value\":").is_some() {
        Some(b"value")
    } else {
        let name = scan.plain_bytes()?;
        scan.expect(b':').map(|()| name)
    }
}

/// The first fields of each line in our own recordings.
struct Prefix {
    index: u64,
    time: u64,
    process: u32,
    type_: Type,
}

/// Reads the first fields and the comma after them.
#[inline]
fn scan_prefix(scan: &mut Scanner<'_>) -> Option<Prefix> {
    scan.literal(b"{\"index\":")?;
    let index = scan.unsigned()?;
    scan.literal(b",\"time\":")?;
    let time = scan.unsigned()?;
    scan.literal(b",\"process\":")?;
    let process = u32::try_from(scan.unsigned()?).ok()?;
    scan.literal(b",\"type\":")?;
    let type_ = Type::from_name(scan.plain_bytes()?)?;
    scan.literal(b",")?;
    (process != Process::NEMESIS).then_some(Prefix {
        index,
        time,
        process,
        type_,
    })
}

pub(crate) fn write(
    history: &History,
    mut output: impl Write,
    with_header: bool,
) -> std::io::Result<()> {
    let header = if history.is_without_real_time() {
        HEADER_WITHOUT_REAL_TIME
    } else {
        HEADER
    };
    if with_header {
        writeln!(output, "{header}")?;
    }
    let mut line = Vec::new();
    for (row, op) in history.ops().enumerate() {
        line.clear();
        serde_json::to_writer(&mut line, &op)?;
        line.pop();
        for (name, value) in history.ignored_fields_of(row) {
            write!(line, ",{}:{value}", Value::from(name))?;
        }
        line.extend_from_slice(b"}\n");
        output.write_all(&line)?;
    }
    output.flush()
}
