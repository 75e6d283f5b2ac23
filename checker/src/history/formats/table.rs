//! CSV with a header, as programs and spreadsheets write it. The [mapping](crate::history::mapping) gives
//! the columns their meanings.
//!
//! A cell has no type. It is read as JSON if that loses nothing, and otherwise as text. An empty one is null.

use std::borrow::Cow;
use std::io::BufRead;

use csv::{ErrorKind, ReaderBuilder, StringRecord, Trim};
use serde_json::Value;

use super::jsonl::long_integer;
use crate::history::mapping::{Cell, Mapper};
use crate::history::{History, Mapping, ReadError, Unexpected};

/// Excel's first line, before the delimiter.
const HINT: &[u8] = b"sep=";

/// The most lines above a header, such as a title.
const TITLE_LINES_MAX: usize = 5;

/// The header of a table.
#[derive(Clone, Copy)]
pub(crate) struct Header {
    delimiter: u8,
    lines_above: usize,
}

/// Finds a header at the start of a text. It has two known names, or three if it is below a title.
pub(crate) fn header(start: &[u8], mapping: &Mapping) -> Option<Header> {
    let first = start
        .trim_ascii_start()
        .split(|it| b"\r\n".contains(it))
        .next()?;
    if let Some(&[delimiter]) = first.strip_prefix(HINT) {
        return Some(Header {
            delimiter,
            lines_above: 1,
        });
    }
    let with_names = |line: &[u8], fewest: usize, lines_above: usize| {
        let line = String::from_utf8_lossy(line);
        let is_delimiter = |delimiter: &u8| {
            let names = line
                .split(char::from(*delimiter))
                .map(|it| it.trim_matches([' ', '"', '\r']));
            // Jepsen's lines have keywords such as `:invoke` between tabs.
            let known = names.filter(|it| !it.starts_with(':') && mapping.knows(it));
            known.count() >= fewest
        };
        let delimiter = b",;\t|".iter().copied().find(is_delimiter)?;
        Some(Header {
            delimiter,
            lines_above,
        })
    };
    let mut below = start
        .split(|it| *it == b'\n')
        .enumerate()
        .skip(1)
        .take(TITLE_LINES_MAX);
    with_names(first, 2, 0).or_else(|| below.find_map(|(above, line)| with_names(line, 3, above)))
}

pub(crate) fn read(
    input: &mut dyn BufRead,
    Header {
        delimiter,
        lines_above,
    }: Header,
    mapping: &Mapping,
) -> Result<History, ReadError> {
    let has_title = lines_above > 0 && !input.fill_buf()?.starts_with(HINT);
    for _ in 0..lines_above {
        input.skip_until(b'\n')?;
    }
    let skipped = lines_above as u64;
    // Spaces around a value are part of it, unless the header has them too.
    let header = input
        .fill_buf()?
        .split(|it| *it == b'\n')
        .next()
        .unwrap_or_default();
    let is_padded = header
        .windows(2)
        .any(|it| it == [delimiter, b' '] || it == [b' ', delimiter]);
    let trim = if is_padded { Trim::All } else { Trim::Headers };
    let mut reader = ReaderBuilder::new()
        .delimiter(delimiter)
        .trim(trim)
        .buffer_capacity(1 << 16)
        .from_reader(input);
    let (mut history, mut mapper) = (History::new(), Mapper::new(mapping));
    let in_header = |error: Unexpected| error.on_line(1 + skipped, 1);
    for (column, name) in reader
        .headers()
        .map_err(|it| error(it, skipped))?
        .iter()
        .enumerate()
    {
        let name = if name.is_empty() {
            &format!("column {}", column + 1)
        } else {
            name
        };
        if mapper.field(name).map_err(in_header)? != column {
            return Err(in_header(Unexpected::new(
                "each column once",
                format!("{name:?} twice"),
            )));
        }
    }
    let mut record = StringRecord::new();
    while reader
        .read_record(&mut record)
        .map_err(|it| error(it, skipped))?
    {
        if record.as_slice().is_empty() {
            continue;
        }
        let mut cells = Vec::with_capacity(record.len());
        cells.extend(record.iter().map(|it| cell(it, delimiter)).enumerate());
        let line = || skipped + record.position().map_or(0, csv::Position::line);
        mapper
            .push(&mut history, &cells)
            .map_err(|it| it.on_line(line(), 1))?;
    }
    mapper.finish(&mut history).map_err(in_header)?;
    if has_title {
        history.note(format!(
            "the header is on line {}; what is above it was skipped",
            skipped + 1
        ));
    }
    Ok(history)
}

#[inline]
fn cell(text: &str, delimiter: u8) -> Cell<'_> {
    match text.as_bytes().first() {
        None => Cell::Null,
        Some(b'0'..=b'9' | b'-') => {
            integer(text).map_or_else(|| number(text, delimiter), Cell::Integer)
        }
        Some(b'[' | b'{' | b'"') => json(text),
        _ => match text {
            "null" | "NULL" | "nil" | "<nil>" | "None" => Cell::Null,
            "true" | "True" | "TRUE" => Cell::Boolean(true),
            "false" | "False" | "FALSE" => Cell::Boolean(false),
            _ => Cell::Text(text),
        },
    }
}

/// An integer in its usual spelling.
#[inline]
fn integer(text: &str) -> Option<i64> {
    let is_usual = !matches!(
        text.as_bytes(),
        [b'0', _, ..] | [b'-', b'0', ..] | [b'+', ..]
    );
    text.parse().ok().filter(|_| is_usual)
}

/// Spreadsheets separate cells with semicolons where numbers have a decimal comma.
fn number(text: &str, delimiter: u8) -> Cell<'_> {
    let has_comma = delimiter == b';' && text.bytes().all(|it| it.is_ascii_digit() || it == b',');
    let plain = if has_comma {
        text.replace(',', ".")
    } else {
        text.to_owned()
    };
    match plain.parse::<serde_json::Number>() {
        Ok(number) if number.to_string() == plain => Cell::Other(Cow::Owned(number.into())),
        Ok(_) if has_comma => Cell::Other(Cow::Owned(plain.into())),
        _ => Cell::Text(text),
    }
}

/// A cell cannot tell `1` from `"1"`, so neither do the elements of a list.
fn json(text: &str) -> Cell<'_> {
    let (Ok(mut value), None) = (text.parse::<Value>(), long_integer(text.as_bytes())) else {
        return Cell::Text(text);
    };
    let parts = match &mut value {
        Value::Array(elements) => elements.as_mut_slice(),
        whole => std::slice::from_mut(whole),
    };
    for part in parts {
        if let Some(number) = part.as_str().and_then(integer) {
            *part = number.into();
        }
    }
    Cell::Other(Cow::Owned(value))
}

fn error(error: csv::Error, skipped: u64) -> ReadError {
    let line = skipped + error.position().map_or(1, csv::Position::line);
    match error.into_kind() {
        ErrorKind::Io(error) => return error.into(),
        ErrorKind::UnequalLengths {
            expected_len, len, ..
        } => Unexpected::new(format!("{expected_len} cells, as in the header"), len),
        _ => Unexpected::new("CSV in UTF-8 or UTF-16", "another encoding"),
    }
    .on_line(line, 1)
}
