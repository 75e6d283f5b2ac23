//! Jepsen's format: op maps in EDN, one after another or in a vector.

use std::io::Write;

use serde_json::{Map, Value};

use super::fields::{Lines, Names, Records};
use crate::budget::Limits;
use crate::history::{History, Mapping, Process, ReadError, Type, name};
use crate::sort::Sort;

/// The maximum depth of a form, so that it can be written as JSONL and read again.
pub(super) const DEPTH_MAX: u32 = 126;

pub(crate) fn read(text: &[u8], limits: Limits, mapping: &Mapping) -> Result<History, ReadError> {
    let mut parser = Parser {
        text,
        at: 0,
        limits,
    };
    let (mut history, mut records) = (History::new(), Records::new(mapping));
    let mut lines = Lines::default();
    while parser.skip_blanks(0)? {
        let from = parser.at;
        let many = matches!(parser.text[parser.at], b'[' | b'(');
        if many {
            parser.at += 1;
            while parser.skip_blanks(0)? && !matches!(parser.text[parser.at], b']' | b')') {
                parser.op(&mut records, &mut lines, &mut history)?;
            }
            if parser.at >= parser.text.len() {
                return Err(parser.unclosed(from, "the end of this list of ops"));
            }
            parser.at += 1;
        } else {
            parser.op(&mut records, &mut lines, &mut history)?;
        }
    }
    records.finish(&mut history)?;
    Ok(history)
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
    fn op(
        &mut self,
        records: &mut Records,
        lines: &mut Lines,
        history: &mut History,
    ) -> Result<(), ReadError> {
        let from = self.at;
        let line = lines.at(self.text, from);
        records
            .push(history, self.form(0)?, Names::Keywords, Some(line))
            .map_err(|error| error.at(self.text, from))
    }

    fn error(&self, at: usize, expected: &str, found: &str) -> ReadError {
        ReadError::at(self.text, at, expected, found)
    }

    fn unclosed(&self, at: usize, expected: &str) -> ReadError {
        self.error(at, expected, "the end of the file")
    }

    fn error_here(&self, expected: &str) -> ReadError {
        let found = match self.text.get(self.at) {
            None => "the end of the file".to_owned(),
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
            write_value(&op.value, &mut output)?;
        } else {
            write_value(&Value::Array(vec![op.key, op.value]), &mut output)?;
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
