//! CSV with a header, as programs and spreadsheets write it. The [mapping](crate::history::mapping) gives
//! the columns their meanings.
//!
//! A cell has no type. It is read as JSON if that loses nothing, and otherwise as text. An empty one is null.

use std::borrow::Cow;
use std::io::{BufRead, Read};

use csv::{ReaderBuilder, StringRecord};
use serde_json::Value;
use smallvec::SmallVec;

use super::jsonl::long_integer;
use super::pieces::{self, PIECE_BYTES};
use crate::history::mapping::{Cell, Mapper};
use crate::history::{History, Mapping, ReadError, Subject, Unexpected};

/// Excel's first line, before the delimiter.
const HINT: &[u8] = b"sep=";

/// How languages print "no value". A cell with such a word is null, unless the mapping explains it.
const NULL_WORDS: [&str; 4] = ["NULL", "nil", "<nil>", "None"];

/// The most lines above a header, such as a title. Empty lines and comments do not count.
const TITLE_LINES_MAX: usize = 5;

/// The piece with the header is read by one thread, and by the slower parser.
const FIRST_PIECE_BYTES: usize = 1 << 16;

/// The header of a table.
#[derive(Clone, Copy)]
pub(crate) struct Header {
    delimiter: u8,
    pub(crate) lines_above: usize,
}

/// Finds a header at the start of a text. It has two known names, or three if it is below a title. Failing that,
/// it is a row of words above a row of as many cells.
pub(crate) fn header(start: &[u8], mapping: &Mapping) -> Option<Header> {
    let lines = start
        .split(|it| *it == b'\n')
        .map(|line| line.split(|it| *it == b'\r').next().unwrap_or(line));
    let lines = lines.enumerate().filter(|it| !it.1.trim_ascii().is_empty());
    let (above, first) = lines.clone().next()?;
    if let Some(&[delimiter]) = first.strip_prefix(HINT) {
        return Some(Header {
            delimiter,
            lines_above: above + 1,
        });
    }
    let with_names = |(lines_above, line): (usize, &[u8]), fit: &dyn Fn(&[&str], u8) -> bool| {
        let line = String::from_utf8_lossy(line);
        let is_delimiter = |delimiter: &u8| {
            let names = line.split(char::from(*delimiter));
            fit(
                &names
                    .map(|it| it.trim_matches([' ', '"']))
                    .collect::<Vec<_>>(),
                *delimiter,
            )
        };
        let delimiter = b",;\t|".iter().copied().find(is_delimiter)?;
        Some(Header {
            delimiter,
            lines_above,
        })
    };
    let with_known = |line: (usize, &[u8])| {
        // Jepsen's lines have keywords such as `:invoke` between tabs.
        let known = |names: &[&str]| {
            names
                .iter()
                .filter(|it| !it.starts_with(':') && mapping.knows(it))
                .count()
        };
        with_names(line, &|names, _| {
            known(names) >= 2 + usize::from(line.0 > above)
        })
    };
    let with_words = |(line, (_, next)): (_, (usize, &[u8]))| {
        with_names(line, &|names, delimiter| {
            let is_word =
                |name: &&str| name.starts_with(char::is_alphabetic) && !name.contains(':');
            names.len() > 3
                && names.iter().all(is_word)
                && next.split(|it| *it == delimiter).count() >= names.len()
        })
    };
    let is_comment = |line: &(usize, &[u8])| line.1.starts_with(b"#");
    let rows = lines.clone().filter(|it| !is_comment(it));
    let top = rows.clone().take(1 + TITLE_LINES_MAX);
    // Some programs write the header as a comment.
    let comment = lines.take_while(is_comment).last();
    let mut candidates = top
        .clone()
        .take(1)
        .chain(comment)
        .chain(top.clone().skip(1));
    candidates
        .find_map(with_known)
        .or_else(|| top.zip(rows.skip(1)).find_map(with_words))
}

pub(crate) fn read(
    input: &mut dyn BufRead,
    header: Header,
    mapping: &Mapping,
) -> Result<History, ReadError> {
    read_in_pieces(input, header, mapping, (pieces::batch_bytes(), PIECE_BYTES))
}

fn read_in_pieces(
    input: &mut dyn BufRead,
    Header {
        delimiter,
        lines_above,
    }: Header,
    mapping: &Mapping,
    (batch_bytes, piece_bytes): (usize, usize),
) -> Result<History, ReadError> {
    let mut above = Vec::new();
    for _ in 0..lines_above {
        input.read_until(b'\n', &mut above)?;
    }
    let has_title = !above.trim_ascii().is_empty() && !above.starts_with(HINT);
    let header = input
        .fill_buf()?
        .split(|it| *it == b'\n')
        .next()
        .unwrap_or_default();
    let mut table = Table {
        delimiter,
        is_padded: header
            .windows(2)
            .any(|it| it == [delimiter, b' '] || it == [b' ', delimiter]),
        columns: None,
        lines: lines_above as u64,
        mapper: Mapper::new(mapping),
        history: History::new(),
        written_word: None,
    };
    // The first piece shows what the columns mean.
    let (mut bytes, mut wanted) = (Vec::new(), piece_bytes.min(FIRST_PIECE_BYTES));
    loop {
        Read::take(&mut *input, wanted as u64).read_to_end(&mut bytes)?;
        let lines = memchr::memrchr(b'\n', &bytes).map_or(0, |at| at + 1);
        let length = table.read_pieces(&bytes[..lines], piece_bytes)?;
        bytes.drain(..length);
        if length == 0 || length < lines {
            break;
        }
        wanted = batch_bytes;
    }
    bytes.extend(super::whole(input)?);
    table.read_rows(&bytes, true)?;
    let Table {
        mapper,
        mut history,
        written_word,
        ..
    } = table;
    let line = lines_above as u64 + 1;
    mapper
        .finish(&mut history)
        .map_err(|it| it.on_line(line, 1))?;
    if let Some(question) = written_word {
        history.leave_open(question);
    }
    if has_title {
        history.note(format!(
            "the header is on line {line}; what is above it was skipped"
        ));
    }
    Ok(history)
}

/// What has been read of a table, or of a piece of it.
struct Table {
    delimiter: u8,
    /// Spaces around a value are part of it, unless the header has them too.
    is_padded: bool,
    /// None before the header.
    columns: Option<usize>,
    lines: u64,
    mapper: Mapper,
    history: History,
    /// The question about the first write that has one of the [`NULL_WORDS`] as its value.
    written_word: Option<Subject>,
}

impl Table {
    fn for_a_piece(&self) -> Option<Table> {
        Some(Table {
            lines: 0,
            mapper: self.mapper.for_a_part()?,
            history: History::new(),
            written_word: None,
            ..*self
        })
    }

    /// Reads whole lines, up to a row that a line break in a cell continues in the next piece. Returns their length.
    ///
    /// A piece in which another thread has met an error is read again, so the errors are those of one thread.
    fn read_pieces(&mut self, lines: &[u8], piece_bytes: usize) -> Result<usize, ReadError> {
        let Some(empty) = self.for_a_piece() else {
            return self.read_rows(lines, false);
        };
        let scan = |piece: &[u8]| {
            let mut part = empty.for_a_piece()?;
            (part.read_rows(piece, false).ok()? == piece.len()).then_some(part)
        };
        let (mut length, mut is_cut) = (0, false);
        pieces::read(lines, piece_bytes, scan, |piece, part| {
            if !is_cut {
                let is_appended = part.flatten().and_then(|it| self.append(it)).is_some();
                let read = if is_appended {
                    piece.len()
                } else {
                    self.read_rows(piece, false)?
                };
                (length, is_cut) = (length + read, read < piece.len());
            }
            Ok::<(), ReadError>(())
        })?;
        Ok(length)
    }

    fn append(&mut self, mut part: Table) -> Option<()> {
        part.history.shift_lines(self.lines);
        self.mapper
            .append(&mut self.history, part.mapper, part.history)?;
        self.lines += part.lines;
        self.written_word = self.written_word.take().or(part.written_word);
        Some(())
    }

    /// Returns the number of bytes that were read. Unless they are the last, a row that may go on is left.
    fn read_rows(&mut self, bytes: &[u8], are_last: bool) -> Result<usize, ReadError> {
        if let Some(text) = without_quotes(bytes).filter(|_| !are_last && self.columns.is_some()) {
            return self.read_plain(text).map(|()| text.len());
        }
        let mut reader = ReaderBuilder::new()
            .delimiter(self.delimiter)
            .has_headers(false)
            .flexible(true)
            .from_reader(bytes);

        let mut row = StringRecord::new();
        let length = loop {
            let start = reader.position().byte() as usize;
            let line = self.lines + reader.position().line();
            let read = reader.read_record(&mut row);
            let is_at_end = reader.position().byte() == bytes.len() as u64;
            let breaks = bytes[start..].iter().take_while(|it| b"\r\n".contains(it));
            let line = line + breaks.filter(|it| **it == b'\n').count() as u64;
            let pushed = match read {
                Ok(false) => break bytes.len(),
                Ok(true) if is_at_end && !are_last && row.as_slice().ends_with('\n') => {
                    break start;
                }
                Ok(true) if self.columns.is_none() => self.name_columns(&row),
                Ok(true) if row.as_slice().trim_ascii().is_empty() => Ok(()),
                Ok(true) => self.push(row.iter(), &mut Vec::with_capacity(row.len()), line),
                Err(_) => Err(Unexpected::new(
                    "CSV in UTF-8 or UTF-16",
                    "another encoding",
                )),
            };
            pushed.map_err(|it| it.on_line(line, 1))?;
        };
        self.lines += memchr::memchr_iter(b'\n', &bytes[..length]).count() as u64;
        Ok(length)
    }

    /// Reads whole lines that only need to be split, which is faster.
    fn read_plain(&mut self, text: &str) -> Result<(), ReadError> {
        let (mut cells, delimiter) = (Vec::new(), self.delimiter);
        let mut start = 0;
        for end in memchr::memchr_iter(b'\n', text.as_bytes()) {
            let line = &text[start..end];
            let line = line.strip_suffix('\r').unwrap_or(line);
            (start, self.lines) = (end + 1, self.lines + 1);
            let mut from = 0;
            let ends = line.bytes().enumerate().filter(|it| it.1 == delimiter);
            let texts = ends.map(|it| it.0).chain([line.len()]).map(|end| {
                let text = &line[from..end];
                from = end + 1;
                text
            });
            let is_blank = |byte: u8| byte == delimiter || byte.is_ascii_whitespace();
            if !line.bytes().all(is_blank) {
                self.push(texts, &mut cells, self.lines)
                    .map_err(|it| it.on_line(self.lines, 1))?;
            }
        }
        Ok(())
    }

    #[inline]
    fn push<'a>(
        &mut self,
        texts: impl Iterator<Item = &'a str>,
        cells: &mut Vec<(usize, Cell<'a>)>,
        line: u64,
    ) -> Result<(), Unexpected> {
        let (columns, mut count) = (self.columns.unwrap_or_default(), 0);
        let mut null_words: SmallVec<[(usize, &str); 4]> = SmallVec::new();
        cells.extend((cells.len()..columns).map(|it| (it, Cell::Null)));
        texts.for_each(|text| {
            let text = if self.is_padded { text.trim() } else { text };
            if let Some((_, cell)) = cells.get_mut(count) {
                parse_into(cell, text, self.delimiter);
                if matches!(cell, Cell::Text(text) if NULL_WORDS.contains(text))
                    && !self.mapper.explains(count, text)
                {
                    *cell = Cell::Null;
                    null_words.push((count, text));
                }
            }
            count += 1;
        });
        if count != columns {
            if matches!(cells[0].1, Cell::Text(it) if it.starts_with("# ") || (count == 1 && it.starts_with('#')))
            {
                return Ok(());
            }
            return Err(Unexpected::new(
                format!("{columns} cells, as in the header"),
                count,
            ));
        }
        if self.mapper.skips_header(cells) {
            return Ok(());
        }
        self.mapper.push(&mut self.history, cells, Some(line))?;

        for (column, word) in null_words {
            if self.written_word.is_none() {
                self.written_word = self.mapper.question_on_word(&self.history, column, word);
            }
        }
        Ok(())
    }

    #[cold]
    fn name_columns(&mut self, header: &StringRecord) -> Result<(), Unexpected> {
        for (column, name) in header.iter().map(str::trim).enumerate() {
            let name = name
                .strip_prefix('#')
                .filter(|_| column == 0)
                .map_or(name, str::trim);
            let name = if name.is_empty() {
                &format!("column {}", column + 1)
            } else {
                name
            };
            if self.mapper.field(name)? != column {
                return Err(Unexpected::new(
                    "each column once",
                    format!("{name:?} twice"),
                ));
            }
        }
        self.columns = Some(header.len());
        Ok(())
    }
}

/// The text, if no cell is quoted and all lines end with a line feed.
fn without_quotes(bytes: &[u8]) -> Option<&str> {
    let mut special = memchr::memchr2_iter(b'"', b'\r', bytes);
    special
        .all(|at| bytes[at..].starts_with(b"\r\n"))
        .then(|| str::from_utf8(bytes).ok())?
}

/// To return the cell and then move it would cost as much as to parse it.
#[inline]
fn parse_into<'a>(cell: &mut Cell<'a>, text: &'a str, delimiter: u8) {
    match text.as_bytes().first() {
        None => *cell = Cell::Null,
        Some(b'0'..=b'9' | b'-') => match integer(text) {
            Some(integer) => *cell = Cell::Integer(integer),
            None => *cell = number(text, delimiter),
        },
        Some(b'[' | b'{' | b'"') => *cell = json(text),
        _ => match text {
            "null" => *cell = Cell::Null,
            "true" | "True" | "TRUE" => *cell = Cell::Boolean(true),
            "false" | "False" | "FALSE" => *cell = Cell::Boolean(false),
            _ => *cell = Cell::Text(text),
        },
    }
}

/// An integer in its usual spelling.
#[inline]
fn integer(text: &str) -> Option<i64> {
    /// So many digits cannot overflow.
    const DIGITS_MAX: usize = 18;
    match text.as_bytes() {
        [] | [b'0', _, ..] | [b'-', b'0', ..] | [b'+', ..] => None,
        digits @ [b'0'..=b'9', ..] if digits.len() <= DIGITS_MAX => {
            digits.iter().try_fold(0, |sum, it| {
                it.is_ascii_digit().then(|| sum * 10 + i64::from(it - b'0'))
            })
        }
        _ => text.parse().ok(),
    }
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

#[cfg(test)]
mod tests {
    use std::fmt::Write as _;

    use rand::seq::IndexedRandom;
    use rand::{RngExt, SeedableRng};
    use rand_chacha::ChaCha8Rng;

    use super::*;

    fn table(random: &mut ChaCha8Rng) -> String {
        let end = *["\n", "\r\n"].choose(random).unwrap();
        let [has_names, has_fractions, has_quotes] = [(); 3].map(|()| random.random_bool(0.4));
        let mut text = format!("client,op,key,value,result,ok,error,start,end,node,remark{end}");
        for row in 0..60 {
            let mut rare = |usual: &'static str, other| {
                if random.random_ratio(1, 400) {
                    other
                } else {
                    usual
                }
            };
            let (prefix, extra) = (
                if has_names {
                    rare("c", "")
                } else {
                    rare("", "c")
                },
                rare("", ","),
            );
            let (remark, client) = (rare("x", "failed"), random.random_range(0..=row / 4));
            let fraction = if has_fractions { ".5" } else { "" };
            let time = row * 10 + random.random_range(0..3);
            let mut pick = |all: &[&'static str]| *all.choose(random).unwrap();
            let (f, key) = (
                pick(&["read", "write", "delete", "add"]),
                pick(&["a", "b", "7"]),
            );
            let (value, result) = (pick(&["", "1", "x", "[1]"]), pick(&["", "0", "y"]));
            let ok = pick(&["", "", "true", "false"]);
            let errors = [
                "",
                "",
                "",
                "",
                "lost",
                "a\"b",
                "\"two\nlines\"",
                "\"line\n\"",
            ];
            let (error, blank) = (
                pick(&errors[..if has_quotes { 8 } else { 5 }]),
                pick(&["", "", end]),
            );
            let times = format!("{time}{fraction},{}", time + 5);
            let cells = format!("{f},{key},{value},{result},{ok},{error},{times},n{key},{remark}");
            write!(text, "{prefix}{client},{cells}{extra}{end}{blank}").unwrap();
        }
        text.truncate(text.trim_end().len() + random.random_range(0..2));
        text
    }

    #[test]
    fn an_error_names_its_line_whatever_the_line_breaks() {
        for end in ["\n", "\r\n"] {
            let text = ["op,value,start,end", "write,1,2,3", "", "read,1,4", ""].join(end);
            let mapping = Mapping::default();
            let header = header(text.as_bytes(), &mapping).unwrap();
            let error = read(&mut text.as_bytes(), header, &mapping).unwrap_err();
            assert!(error.to_string().contains("line 4"), "{error}");
        }
    }

    #[test]
    fn pieces_give_the_history_and_the_errors_of_one_thread() {
        let (mut outcomes, mapping) = ([0, 0], Mapping::default());
        for seed in 0..400 {
            let mut random = ChaCha8Rng::seed_from_u64(seed);
            let text = table(&mut random);
            let whole = |sizes| {
                let header = header(text.as_bytes(), &mapping).unwrap();
                let read = read_in_pieces(&mut text.as_bytes(), header, &mapping, sizes);
                let history = read.map_err(|it| it.to_string())?;
                let cells = history.ignored_column("remark").into_iter().enumerate();
                let rows: Vec<_> = cells
                    .map(|(row, it)| {
                        (
                            history.op(row),
                            history.place(row),
                            history.values().value(it),
                        )
                    })
                    .collect();
                let marks = history.marks(&[]).map(|it| it.ops().collect::<Vec<_>>());
                Ok::<_, String>((
                    rows,
                    marks,
                    history.notes().to_vec(),
                    format!("{:?}", history.timing),
                ))
            };
            let expected = whole((0, 0));
            let piece = random.random_range(100..400);
            assert_eq!(whole((3 * piece, piece)), expected, "seed {seed}");
            outcomes[usize::from(expected.is_ok())] += 1;
        }
        assert!(outcomes.iter().all(|count| *count > 50), "{outcomes:?}");
    }
}
