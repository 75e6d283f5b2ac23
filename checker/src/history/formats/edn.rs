//! Jepsen's format: op maps in EDN, one after another or in a vector.

use std::io::{BufRead, Read, Write};
use std::ops::Range;

use serde_json::{Map, Value};

use super::edn_lines::{LineScanner, scan_piece};
use super::fields::{Lines, Names, Records};
use super::pieces::{self, PIECE_BYTES};
use crate::budget::Limits;
use crate::history::steps::is_transaction;
use crate::history::{History, Mapping, Process, ReadError, Type, name};
use crate::sort::Sort;

/// The maximum depth of a form, so that it can be written as JSONL and read again.
pub(super) const DEPTH_MAX: u32 = 126;

/// What an error has found in place of the rest of a form.
const END: &str = "the end of the file";

pub(crate) fn read(
    input: &mut dyn BufRead,
    limits: Limits,
    mapping: &Mapping,
) -> Result<History, ReadError> {
    read_in_batches(input, Ops::new(mapping), limits, PIECE_BYTES)
}

/// Holds only some lines in memory. An op that reaches beyond them is read again with the next batch.
fn read_in_batches(
    input: &mut dyn BufRead,
    mut ops: Ops,
    limits: Limits,
    piece_bytes: usize,
) -> Result<History, ReadError> {
    let batch_bytes = pieces::batch_bytes() / PIECE_BYTES * piece_bytes;
    let mut text = Vec::new();
    let mut resumed_at = 0;
    loop {
        // The batch doubles while it holds just one op, which is thus read only a few times.
        let more_bytes = batch_bytes.max(text.len());
        Read::take(&mut *input, more_bytes as u64).read_to_end(&mut text)?;
        input.read_until(b'\n', &mut text)?;
        let is_last = input.fill_buf()?.is_empty();

        let mut reader = Reader::new(&text, resumed_at, limits, &mut ops);
        let done = reader.read_batch(piece_bytes, is_last)?;
        if is_last {
            return ops.finish();
        }

        // Errors count their columns from the beginning of the line.
        let line_start = memchr::memrchr(b'\n', &text[..done]).map_or(0, |at| at + 1);
        text.drain(..line_start);
        resumed_at = done - line_start;
    }
}

/// What the batches so far have had.
struct Ops {
    history: History,
    records: Records,
    /// None if the parser takes every op, as in tests of the scanner.
    scanner: Option<LineScanner>,
    /// The number of lines before the current batch.
    lines_above: u64,
    open_list: Option<OpenList>,
}

/// A list of ops whose end has not been read.
enum OpenList {
    /// It begins at this position of the current batch.
    At(usize),
    /// It began in an earlier batch. This is the error if it never ends.
    Earlier(ReadError),
}

impl Ops {
    fn new(mapping: &Mapping) -> Self {
        Ops {
            history: History::new(),
            records: Records::new(mapping),
            scanner: Some(LineScanner::default()),
            lines_above: 0,
            open_list: None,
        }
    }

    /// The first op shows whether the fields are Jepsen's.
    fn may_scan(&self) -> bool {
        self.scanner.is_some() && self.records.count > 0 && !self.records.are_mapped()
    }

    fn finish(mut self) -> Result<History, ReadError> {
        if let Some(OpenList::Earlier(error)) = self.open_list {
            return Err(error);
        }
        self.records.finish(&mut self.history)?;
        Ok(self.history)
    }
}

/// Reads the ops of a batch, which may be in lists.
struct Reader<'a> {
    parser: Parser<'a>,
    ops: &'a mut Ops,
    /// The end of what has been read whole.
    done: usize,
    /// The end of the last line that the scanner was tried on. It is not tried on the rest of a line.
    scanned_until: usize,
    lines: Lines,
}

impl<'a> Reader<'a> {
    fn new(text: &'a [u8], at: usize, limits: Limits, ops: &'a mut Ops) -> Self {
        Reader {
            parser: Parser { text, at, limits },
            ops,
            done: at,
            scanned_until: 0,
            lines: Lines::default(),
        }
    }

    /// Returns the position at which the next batch must resume.
    fn read_batch(&mut self, piece_bytes: usize, is_last: bool) -> Result<usize, ReadError> {
        let text = self.parser.text;
        let lines_above = self.ops.lines_above;
        match self.read_pieces(piece_bytes) {
            Ok(()) => self.done = text.len(),
            Err(ReadError::Syntax { .. }) if !is_last && self.parser.at == text.len() => {}
            Err(ReadError::Syntax { found, .. }) if found == END && self.is_on_last_line() => {
                let line = self.line_at(self.done);
                self.ops.history.note_truncated(&format!("line {line}"));
                self.ops.open_list = None;
            }
            Err(error) => return Err(error.below(lines_above)),
        }

        if let Some(OpenList::At(from)) = self.ops.open_list {
            let error = self
                .parser
                .unclosed(from, "a bracket to close this list of ops");
            self.ops.open_list = Some(OpenList::Earlier(error.below(lines_above)));
        }
        self.ops.lines_above = self.line_at(self.done) - 1;
        Ok(self.done)
    }

    /// True if an op after the first begins on a line that has no end. If it is incomplete, its write was torn.
    fn is_on_last_line(&self) -> bool {
        self.ops.records.count > 0 && !self.parser.text[self.done..].contains(&b'\n')
    }

    fn read_pieces(&mut self, piece_bytes: usize) -> Result<(), ReadError> {
        let text = self.parser.text;
        if self.ops.records.are_mapped() {
            return self.read_until(text.len());
        }

        // A batch that has grown has more pieces than there are threads.
        let piece_bytes = piece_bytes.max(text.len().div_ceil(pieces::batch_bytes() / PIECE_BYTES));
        let mut start = 0;
        pieces::read(text, piece_bytes, scan_piece, |piece, scanned| {
            if let Some((part, length)) = scanned {
                self.append(&part, start..start + length)?;
            }
            start += piece.len();
            self.read_until(start)
        })
    }

    /// The line of the file at a position. The positions may not decrease.
    fn line_at(&mut self, position: usize) -> u64 {
        self.ops.lines_above + self.lines.at(self.parser.text, position)
    }

    /// Reads the ops that begin before a position.
    fn read_until(&mut self, end: usize) -> Result<(), ReadError> {
        while self.parser.skip_blanks(0)? && self.parser.at < end {
            let at = self.parser.at;
            self.done = at;
            match (self.parser.text[at], &self.ops.open_list) {
                (b'[' | b'(', None) => {
                    self.ops.open_list = Some(OpenList::At(at));
                    self.parser.at += 1;
                }
                (b']' | b')', Some(_)) => {
                    self.ops.open_list = None;
                    self.parser.at += 1;
                }
                _ => self.read_op()?,
            }
            self.done = self.parser.at;
        }
        Ok(())
    }

    fn read_op(&mut self) -> Result<(), ReadError> {
        let from = self.parser.at;
        let line = self.line_at(from);
        if self.scan_op(line).is_some() {
            return Ok(self.parser.limits.tick()?);
        }

        let form = self.parser.form(0)?;
        let Ops {
            history, records, ..
        } = self.ops;
        let pushed = records.push(history, form, Names::Keywords, Some(line));
        pushed.map_err(|error| error.at(self.parser.text, from))
    }

    /// Reads the rest of the line if that is ordinary.
    fn scan_op(&mut self, line: u64) -> Option<()> {
        let Parser { text, at: from, .. } = self.parser;
        (self.ops.may_scan() && from >= self.scanned_until).then_some(())?;
        self.scanned_until =
            memchr::memchr(b'\n', &text[from..]).map_or(text.len(), |at| from + at);

        let Ops {
            history,
            records,
            scanner,
            ..
        } = self.ops;
        let rest_of_line = &text[from..self.scanned_until];
        let has_time = scanner
            .as_mut()?
            .scan(rest_of_line, Some(records.count), history)?;
        self.parser.at = self.scanned_until;
        records.count += 1;
        history.end_line(line);
        if !has_time {
            records.clock.add_untimed(history.len() - 1);
        }
        Some(())
    }

    /// Takes the ops that another thread has scanned in some lines, unless a form of earlier lines reaches into those.
    fn append(&mut self, part: &History, lines: Range<usize>) -> Result<(), ReadError> {
        let skipped = self.parser.text.get(lines.start..self.parser.at);
        let is_next = skipped.is_some_and(|it| it.trim_ascii().is_empty());
        if self.ops.may_scan()
            && is_next
            && !part.is_empty()
            && self.ops.history.append(part).is_some()
        {
            let first_line = self.line_at(self.parser.at);
            self.ops.history.end_lines(first_line);
            self.ops.records.count += part.len() as u64;
            self.parser.at = lines.end;
            self.done = lines.end;
        }
        Ok(self.parser.limits.check()?)
    }
}

/// The first value of a text, and the text after it. Null for an empty text.
pub(super) fn first_value(text: &[u8]) -> Option<(Value, &[u8])> {
    let limits = Limits::default();
    let mut parser = Parser {
        text,
        at: 0,
        limits,
    };
    let mut value = Value::Null;
    if parser.skip_blanks(0).ok()? {
        value = parser.form(0).ok()?;
    }
    Some((value, &text[parser.at..]))
}

/// A set as a sorted list, because the same set may be written in any order.
pub(super) fn set(mut items: Vec<Value>) -> Value {
    items.order_by(|it| it.as_i64().ok_or_else(|| it.to_string()));
    Value::Array(items)
}

struct Parser<'a> {
    text: &'a [u8],
    at: usize,
    limits: Limits,
}

impl<'a> Parser<'a> {
    fn error(&self, at: usize, expected: &str, found: &str) -> ReadError {
        ReadError::at(self.text, at, expected, found)
    }

    fn unclosed(&self, at: usize, expected: &str) -> ReadError {
        self.error(at, expected, END)
    }

    fn error_here(&self, expected: &str) -> ReadError {
        let found = match self.text.get(self.at) {
            None => END.to_owned(),
            Some(&byte) => format!("{:?}", char::from(byte)),
        };
        self.error(self.at, expected, &found)
    }

    /// Skips blanks, commas, comments and discarded forms. False at the end.
    fn skip_blanks(&mut self, depth: u32) -> Result<bool, ReadError> {
        while let Some(&byte) = self.text.get(self.at) {
            if byte == b';' {
                let rest = &self.text[self.at..];
                self.at += memchr::memchr(b'\n', rest).unwrap_or(rest.len());
            } else if byte == b'#' && self.text.get(self.at + 1) == Some(&b'_') {
                self.check_depth(depth)?;
                self.at += 2;
                self.skip_blanks(depth + 1)?;
                self.form(depth + 1)?;
            } else if byte.is_ascii_whitespace() || byte == b',' {
                self.at += 1;
            } else {
                return Ok(true);
            }
        }
        Ok(false)
    }

    fn check_depth(&self, depth: u32) -> Result<(), ReadError> {
        if depth > DEPTH_MAX {
            return Err(self.error_here("fewer nested forms"));
        }
        Ok(())
    }

    fn form(&mut self, depth: u32) -> Result<Value, ReadError> {
        self.limits.tick()?;
        match self.text.get(self.at) {
            None | Some(b']' | b')' | b'}') => Err(self.error_here("a form")),
            Some(b'[') => Ok(Value::Array(self.items(b']', depth)?)),
            Some(b'(') => Ok(Value::Array(self.items(b')', depth)?)),
            Some(b'{') => self.map(depth),
            Some(b'"') => self.string(),
            Some(b'\\') => {
                self.at += 1;
                Ok(Value::from(self.token()?))
            }
            Some(b'#') if self.text.get(self.at + 1) == Some(&b'{') => {
                self.at += 1;
                Ok(set(self.items(b'}', depth)?))
            }
            // Symbolic values such as ##NaN are kept as text.
            Some(b'#') if self.text.get(self.at + 1) == Some(&b'#') => {
                self.at += 2;
                Ok(Value::from(format!("##{}", self.token()?)))
            }
            Some(b'#') => self.tagged(depth),
            Some(_) => self.atom(),
        }
    }

    /// A tagged form, such as `#inst "2026-01-01"`: returns the form without its tag. `#object[…]`,
    /// a description of a Java object, is kept as text.
    fn tagged(&mut self, depth: u32) -> Result<Value, ReadError> {
        self.check_depth(depth)?;
        let from = self.at;
        self.at += 1;
        let tag = self.token()?;
        if !self.skip_blanks(depth)? {
            return Err(self.error_here("a form after its tag"));
        }
        let form = self.form(depth + 1)?;
        if tag == "object" {
            let text = String::from_utf8_lossy(&self.text[from..self.at]);
            return Ok(Value::from(text));
        }
        Ok(form)
    }

    fn items(&mut self, end: u8, depth: u32) -> Result<Vec<Value>, ReadError> {
        self.check_depth(depth)?;
        let from = self.at;
        self.at += 1;
        let mut items = Vec::new();
        while self.skip_blanks(depth)? {
            if self.text[self.at] == end {
                self.at += 1;
                return Ok(items);
            }
            items.push(self.form(depth + 1)?);
        }
        Err(self.unclosed(from, &format!("{:?} to close this", char::from(end))))
    }

    fn map(&mut self, depth: u32) -> Result<Value, ReadError> {
        let from = self.at;
        let items = self.items(b'}', depth)?;
        if items.len() % 2 == 1 {
            return Err(self.error(
                from,
                "a value for each key of this map",
                "an odd number of forms",
            ));
        }
        let mut map = Map::new();
        let mut items = items.into_iter();
        while let (Some(key), Some(value)) = (items.next(), items.next()) {
            let key = name(key);
            if map.contains_key(&key) {
                return Err(self.error(
                    from,
                    "each key of this map once",
                    &format!("{key:?} twice"),
                ));
            }
            map.insert(key, value);
        }
        Ok(Value::Object(map))
    }

    fn string(&mut self) -> Result<Value, ReadError> {
        let from = self.at;
        self.at += 1;
        let mut out = Vec::new();
        loop {
            let Some(&byte) = self.text.get(self.at) else {
                return Err(self.unclosed(from, "'\"' to close this string"));
            };
            self.at += 1;
            match byte {
                b'"' => break,
                b'\\' => {
                    let letter = self.escape()?;
                    out.extend_from_slice(letter.encode_utf8(&mut [0; 4]).as_bytes());
                }
                other => out.push(other),
            }
        }
        match String::from_utf8(out) {
            Ok(text) => Ok(Value::from(text)),
            Err(_) => Err(self.error(from, "a string in UTF-8", "other bytes")),
        }
    }

    /// The character of an escape sequence, after the backslash.
    fn escape(&mut self) -> Result<char, ReadError> {
        let letter = match self.text.get(self.at) {
            Some(b'n') => '\n',
            Some(b't') => '\t',
            Some(b'r') => '\r',
            Some(b'b') => '\u{8}',
            Some(b'f') => '\u{c}',
            Some(&same @ (b'"' | b'\\' | b'/')) => char::from(same),
            Some(b'u') => {
                let first = self.code_unit(self.at + 1)?;
                self.at += 4;
                let mut units = vec![first];
                if (0xd800..0xdc00).contains(&first) && self.text[self.at + 1..].starts_with(b"\\u")
                {
                    units.push(self.code_unit(self.at + 3)?);
                    self.at += 6;
                }
                match char::decode_utf16(units).next() {
                    Some(Ok(letter)) => letter,
                    _ => return Err(self.error_here("a complete surrogate pair")),
                }
            }
            _ => {
                return Err(
                    self.error_here("one of the letters nrtbfu, or a quote, after a backslash")
                );
            }
        };
        self.at += 1;
        Ok(letter)
    }

    fn code_unit(&self, from: usize) -> Result<u16, ReadError> {
        let digits = self.text.get(from..from + 4);
        let digits = digits.filter(|it| it.iter().all(u8::is_ascii_hexdigit));
        let digits = digits.and_then(|it| std::str::from_utf8(it).ok());
        let unit = digits.and_then(|it| u16::from_str_radix(it, 16).ok());
        unit.ok_or_else(|| self.error_here("four hexadecimal digits"))
    }

    fn token(&mut self) -> Result<&'a str, ReadError> {
        let from = self.at;
        while let Some(&byte) = self.text.get(self.at) {
            if byte.is_ascii_whitespace() || b",;[](){}\"".contains(&byte) {
                break;
            }
            self.at += 1;
        }
        std::str::from_utf8(&self.text[from..self.at])
            .map_err(|_| self.error(from, "text in UTF-8", "other bytes"))
    }

    fn atom(&mut self) -> Result<Value, ReadError> {
        let from = self.at;
        let token = self.token()?;
        if token.is_empty() {
            return Err(self.error_here("a form"));
        }
        if let Some(keyword) = token.strip_prefix(':') {
            return Ok(Value::from(keyword));
        }
        let unsigned = token.strip_prefix(['+', '-']).unwrap_or(token);
        if !unsigned.starts_with(|first: char| first.is_ascii_digit() || first == '.') {
            return Ok(match token {
                "nil" => Value::Null,
                "true" => Value::Bool(true),
                "false" => Value::Bool(false),
                symbol => Value::from(symbol),
            });
        }
        if let Some(digits) = unsigned.strip_prefix("0x").or(unsigned.strip_prefix("0X")) {
            let number = u64::from_str_radix(digits, 16).map(i128::from);
            let number = number.map(|it| if token.starts_with('-') { -it } else { it });
            return match number.map(|it| (i64::try_from(it), u64::try_from(it))) {
                Ok((Ok(number), _)) => Ok(Value::from(number)),
                Ok((_, Ok(number))) => Ok(Value::from(number)),
                _ => Err(self.error(from, "a hexadecimal integer of 64 bits", token)),
            };
        }
        let is_digits = |text: &str| !text.is_empty() && text.bytes().all(|it| it.is_ascii_digit());
        if unsigned
            .split_once('/')
            .is_some_and(|(a, b)| is_digits(a) && is_digits(b))
        {
            // JSON has no ratios.
            return Ok(Value::from(token));
        }
        let integer = token.strip_suffix('N').unwrap_or(token);
        if let Ok(integer) = integer.parse::<i64>() {
            return Ok(Value::from(integer));
        }
        if let Ok(integer) = integer.parse::<u64>() {
            return Ok(Value::from(integer));
        }
        if is_digits(unsigned.strip_suffix('N').unwrap_or(unsigned)) {
            // A float would round it, so that distinct integers compare equal.
            return Err(self.error(from, "an integer of 64 bits", token));
        }
        match token.strip_suffix('M').unwrap_or(token).parse::<f64>() {
            Ok(float) if float.is_finite() => Ok(Value::from(float)),
            _ if unsigned.starts_with('.') => Ok(Value::from(token)),
            _ => Err(self.error(from, "a number", token)),
        }
    }
}

/// Writes one op map per line. A key and its value become an independent tuple.
///
/// If the recording had no times, only completions are written, without times.
pub(crate) fn write(history: &History, mut output: impl Write) -> std::io::Result<()> {
    let has_times = !history.is_without_real_time() || history.timing.doubt.is_some();
    let ops = history.ops().enumerate();
    for (row, op) in ops.filter(|(_, op)| has_times || op.type_ != Type::Invoke) {
        let process = match op.process {
            Process::Client(number) => number.to_string(),
            Process::Nemesis => ":nemesis".into(),
        };
        write!(output, "{{:index {}, ", op.index)?;
        if has_times {
            write!(output, ":time {}, ", op.time)?;
        }
        write!(output, ":process {process}")?;
        write!(output, ", :type :{}, :f ", op.type_.name())?;
        write_name(&op.f, &mut output)?;
        output.write_all(b", :value ")?;
        if op.key.is_null() {
            write_steps_or_value(&op.f, &op.value, &mut output)?;
        } else {
            output.write_all(b"[")?;
            write_value(&op.key, &mut output)?;
            output.write_all(b" ")?;
            write_steps_or_value(&op.f, &op.value, &mut output)?;
            output.write_all(b"]")?;
        }
        for (field, text) in [("error", op.error), ("node", op.node)] {
            if let Some(text) = text {
                write!(output, ", :{field} {}", Value::from(text))?;
            }
        }
        if let Some(revision) = op.revision {
            write!(output, ", :revision {revision}")?;
        }
        for (name, value) in history.ignored_fields_of(row) {
            output.write_all(b", ")?;
            write_name(name, &mut output)?;
            output.write_all(b" ")?;
            write_value(&value, &mut output)?;
        }
        output.write_all(b"}\n")?;
    }
    output.flush()
}

/// Writes a name as a keyword if possible, else as a string.
fn write_name(name: &str, output: &mut impl Write) -> std::io::Result<()> {
    let fits = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.*+!?/<>=".contains(&byte);
    if !name.is_empty() && name.bytes().all(fits) {
        return write!(output, ":{name}");
    }
    Ok(serde_json::to_writer(output, name)?)
}

/// Elle and Jepsen know the steps of a transaction only by their keywords, such as `:append`.
fn write_steps_or_value(f: &str, value: &Value, output: &mut impl Write) -> std::io::Result<()> {
    let has_steps = ["txn", "send", "poll"].contains(&f) && is_transaction(value);
    let Some(steps) = value.as_array().filter(|_| has_steps) else {
        return write_value(value, output);
    };

    for (number, step) in steps.iter().enumerate() {
        output.write_all(if number == 0 { b"[[" } else { b" [" })?;
        write_name(step[0].as_str().unwrap_or_default(), output)?;
        for item in step.as_array().into_iter().flatten().skip(1) {
            output.write_all(b" ")?;
            write_value(item, output)?;
        }
        output.write_all(b"]")?;
    }
    output.write_all(b"]")
}

fn write_value(value: &Value, output: &mut impl Write) -> std::io::Result<()> {
    match value {
        Value::Null => output.write_all(b"nil"),
        Value::Array(items) => {
            output.write_all(b"[")?;
            for (number, item) in items.iter().enumerate() {
                if number > 0 {
                    output.write_all(b" ")?;
                }
                write_value(item, output)?;
            }
            output.write_all(b"]")
        }
        Value::Object(map) => {
            output.write_all(b"{")?;
            for (number, (key, item)) in map.iter().enumerate() {
                if number > 0 {
                    output.write_all(b", ")?;
                }
                serde_json::to_writer(&mut *output, key)?;
                output.write_all(b" ")?;
                write_value(item, output)?;
            }
            output.write_all(b"}")
        }
        scalar => Ok(serde_json::to_writer(output, scalar)?),
    }
}

#[cfg(test)]
mod tests {
    use rand::seq::IndexedRandom;
    use rand::{RngExt, SeedableRng};
    use rand_chacha::ChaCha8Rng;

    use super::*;

    const USUAL: &str =
        r#"nil|3|-4|:a|"b c"|true|[1 2]|[[:r :x nil] [:append 1 [2, 3]]]|[]|[[] []]"#;
    const RARE: &str = "-0|007|1.5|1N|1/2|null|{:a 1}|#{2 1}|(1)|\"a\\\"b\"|\"é\"|:|-|a|[1|1]|1 2|#_ 1 2|1 ; c\n|[1\"a\"]|\
                        \"a\n{:index 1, :time 1, :process 0, :type :ok, :f :f}\"|[1\n2]|1 :value 2|1 :other 2|99999999999999999999";

    fn line(number: u32, random: &mut ChaCha8Rng) -> String {
        let values = if random.random_ratio(1, 25) {
            RARE
        } else {
            USUAL
        };
        let value = *values
            .split('|')
            .collect::<Vec<_>>()
            .choose(random)
            .unwrap();
        let head = match random.random_range(0..20) {
            0 => "{".to_owned(),
            1 => format!(" #jepsen.history.Op{{:index {number}, :time {number}, "),
            _ => format!("{{:index {number}, :time {number}, "),
        };
        let (process, f) = (
            ["0", "1", ":nemesis"].choose(random).unwrap(),
            ["read", "txn"].choose(random).unwrap(),
        );
        let end = ["\n", "\n", "\n", "\r\n", "\n\n", " "]
            .choose(random)
            .unwrap();
        format!("{head}:type :ok, :process {process}, :f :{f}, :value {value}}}{end}")
    }

    #[test]
    fn a_torn_last_op_is_left_out() {
        let op = r#"{:type :invoke, :process 0, :f :write, :value ["a b" {:c 1}]}"#;
        let read = |text: &str| read(&mut text.as_bytes(), Limits::default(), &Mapping::default());
        for opening in ["", "["] {
            for length in 1..op.len() {
                let torn = format!("{opening}{op}\n{}", &op[..length]);
                let history = read(&torn).expect(&torn);
                assert_eq!(history.len(), 1, "{torn}");
                assert_eq!(history.notes(), ["ignored line 2, which is truncated"]);

                // In the middle of a file, it is a mistake.
                assert!(read(&format!("{torn}\n")).is_err(), "{torn}");
            }
        }
    }

    #[test]
    fn scanned_lines_give_the_ops_and_the_errors_of_the_parser() {
        let mut outcomes = [0, 0];
        for seed in 0..500 {
            let mut random = ChaCha8Rng::seed_from_u64(seed);
            let lines: String = (0..40).map(|it| line(it, &mut random)).collect();
            let text = match seed % 10 {
                0..5 => lines,
                5..9 => format!("[{lines}]"),
                _ => format!("\n [{lines}"),
            };
            let read = |scanner, piece_bytes| {
                let ops = Ops {
                    scanner,
                    ..Ops::new(&Mapping::default())
                };
                let history =
                    read_in_batches(&mut text.as_bytes(), ops, Limits::default(), piece_bytes)
                        .map_err(|it| it.to_string())?;
                let places = (0..history.len()).map(|row| history.place(row));
                Ok::<_, String>(history.ops().zip(places).collect::<Vec<_>>())
            };

            let expected = read(None, text.len());
            let piece_bytes = random.random_range(1..900);
            assert_eq!(
                read(Some(LineScanner::default()), piece_bytes),
                expected,
                "seed {seed}"
            );
            outcomes[usize::from(expected.is_ok())] += 1;
        }
        assert!(outcomes.iter().all(|count| *count > 50), "{outcomes:?}");
    }
}
