//! A fast scanner for simple JSON: no escapes and no floats. It returns None for anything
//! else, and the caller uses `serde_json`.

use std::ops::Range;

use smallvec::SmallVec;

use crate::history::{ValueId, Values};

/// Deeper lists are left to `serde_json`.
const DEPTH_MAX: u32 = 32;

/// The end of a number without leading zero. None if it may not fit 64 bits.
fn digits(text: &[u8], from: usize) -> Option<usize> {
    const DIGITS_MAX: usize = 18;
    let length = text[from..]
        .iter()
        .position(|byte| !byte.is_ascii_digit())?;
    (length <= DIGITS_MAX).then_some(from + length)
}

/// A word whose eight bytes all have this value.
const fn repeated(byte: u8) -> u64 {
    u64::from_le_bytes([byte; 8])
}

/// Sets the high bit of the first byte that is below `limit`, and of no earlier byte.
const fn first_below(word: u64, limit: u8) -> u64 {
    word.wrapping_sub(repeated(limit)) & !word & repeated(0x80)
}

/// The number of bytes before the first that is not zero.
const fn bytes_before(marks: u64) -> usize {
    marks.trailing_zeros() as usize / 8
}

/// The number whose eight decimal digits are the bytes of a word, the highest digit first.
const fn decimal(digits: u64) -> u64 {
    let pairs = (digits.wrapping_mul(10) + (digits >> 8)) & 0x00ff_00ff_00ff_00ff;
    let fours = (pairs.wrapping_mul(100) + (pairs >> 16)) & 0x0000_ffff_0000_ffff;
    fours.wrapping_mul(10_000).wrapping_add(fours >> 32) & 0xffff_ffff
}

pub(super) struct Scanner<'a> {
    text: &'a [u8],
    at: usize,
}

impl<'a> Scanner<'a> {
    pub(super) fn new(text: &'a [u8]) -> Self {
        Scanner { text, at: 0 }
    }

    /// The next byte that is not white space, without consuming it.
    #[inline]
    pub(super) fn peek(&mut self) -> Option<u8> {
        loop {
            match *self.text.get(self.at)? {
                b' ' | b'\t' | b'\r' => self.at += 1,
                byte => return Some(byte),
            }
        }
    }

    /// Consumes the next byte that is not white space.
    #[inline]
    pub(super) fn next(&mut self) -> Option<u8> {
        let byte = self.peek()?;
        self.at += 1;
        Some(byte)
    }

    #[inline]
    pub(super) fn expect(&mut self, wanted: u8) -> Option<()> {
        (self.next()? == wanted).then_some(())
    }

    pub(super) fn at_end(&mut self) -> Option<()> {
        self.peek().is_none().then_some(())
    }

    /// Consumes exactly these bytes.
    #[inline]
    pub(super) fn literal(&mut self, wanted: &[u8]) -> Option<()> {
        let found = self.text.get(self.at..)?.starts_with(wanted);
        self.at += if found { wanted.len() } else { 0 };
        found.then_some(())
    }

    /// The next eight bytes. Looking at them together avoids a loop whose length is hard to predict.
    #[inline]
    fn word(&self) -> Option<u64> {
        let bytes = self.text.get(self.at..)?.first_chunk()?;
        Some(u64::from_le_bytes(*bytes))
    }

    /// A string of printable ASCII without escapes.
    #[inline]
    pub(super) fn plain_bytes(&mut self) -> Option<&'a [u8]> {
        self.expect(b'"')?;
        let rest = &self.text[self.at..];
        let is_plain = |byte: u8| (0x20..0x80).contains(&byte) && byte != b'"' && byte != b'\\';
        let known = self.word().map_or(0, |word| {
            let first = |byte| first_below(word ^ repeated(byte), 1);
            let others = first_below(word, 0x20) | word & repeated(0x80);
            bytes_before(first(b'"') | first(b'\\') | others)
        });
        let len = known + rest[known..].iter().position(|&byte| !is_plain(byte))?;
        self.at += len + 1;
        (rest[len] == b'"').then_some(&rest[..len])
    }

    /// An integer without sign of at most 19 digits.
    #[inline]
    pub(super) fn unsigned(&mut self) -> Option<u64> {
        self.peek()?;
        let from = self.at;
        let mut number = 0u64;
        if let Some(digits) = self.word().map(|word| word ^ repeated(b'0')) {
            let above_nine = digits.wrapping_add(repeated(0x80 - 10)) | digits;
            let count = bytes_before(above_nine & repeated(0x80));
            number = decimal(digits.checked_shl(64 - 8 * count as u32)?);
            self.at += count;
        }
        while let Some(digit) = self.text.get(self.at).filter(|it| it.is_ascii_digit()) {
            number = number
                .wrapping_mul(10)
                .wrapping_add(u64::from(digit - b'0'));
            self.at += 1;
        }
        let digits = self.at - from;
        let leading_zero = digits > 1 && self.text[from] == b'0';
        let is_float = matches!(self.text.get(self.at), Some(b'.' | b'e' | b'E'));
        ((1..=19).contains(&digits) && !leading_zero && !is_float).then_some(number)
    }

    fn integer(&mut self) -> Option<i64> {
        let negative = self.peek()? == b'-';
        if negative {
            self.at += 1;
            if !self.text.get(self.at)?.is_ascii_digit() {
                return None;
            }
        }
        let number = i64::try_from(self.unsigned()?).ok()?;
        // Minus zero is a float.
        (!negative || number != 0).then_some(if negative { -number } else { number })
    }

    /// Null, an integer, a plain string, a boolean, or lists and objects of those.
    #[inline]
    pub(super) fn value(&mut self, values: &mut Values, scratch: &mut Vec<u8>) -> Option<ValueId> {
        match self.peek()? {
            b'n' => self.literal(b"null").map(|()| ValueId::NULL),
            b'0'..=b'9' | b'-' => self.integer().map(|integer| values.integer(integer)),
            b'"' => self.string(values),
            first => {
                let from = self.at;
                if first == b'[' && self.compact_list().is_some() {
                    return Some(values.canonical(&self.text[from..self.at]));
                }
                self.at = from;
                scratch.clear();
                self.canonical(scratch, 0)?;
                Some(values.canonical(scratch))
            }
        }
    }

    /// A plain string, interned.
    #[inline]
    pub(super) fn string(&mut self, values: &mut Values) -> Option<ValueId> {
        self.peek()?;
        let from = self.at;
        self.plain_bytes()?;
        Some(values.canonical(&self.text[from..self.at]))
    }

    /// A list of two small integers or nulls.
    fn small_pair(&mut self) -> Option<[ValueId; 2]> {
        self.expect(b'[')?;
        let first = self.small()?;
        self.expect(b',')?;
        let second = self.small()?;
        self.expect(b']')?;
        Some([first, second])
    }

    fn small(&mut self) -> Option<ValueId> {
        match self.peek()? {
            b'n' => self.literal(b"null").map(|()| ValueId::NULL),
            _ => self.integer().and_then(ValueId::of_small),
        }
    }

    /// The steps of a transaction, stored under a new id.
    #[inline]
    pub(super) fn steps(&mut self, values: &mut Values) -> Option<ValueId> {
        (self.peek()? == b'[').then_some(())?;
        let from = self.at;
        let steps = self.compact_list();
        steps.map(|()| values.keep(&self.text[from..self.at]))
    }

    /// Consumes a list that is canonical already. Transactions consist mostly of such lists.
    fn compact_list(&mut self) -> Option<()> {
        let (text, mut at, mut depth) = (self.text, self.at, 0_u32);
        loop {
            match *text.get(at)? {
                b'[' => {
                    at += 1;
                    depth += 1;
                    if depth > DEPTH_MAX {
                        return None;
                    }
                    if *text.get(at)? != b']' {
                        continue;
                    }
                }
                b'0' => at += 1,
                b'1'..=b'9' => at = digits(text, at)?,
                b'-' if matches!(text.get(at + 1)?, b'1'..=b'9') => at = digits(text, at + 1)?,
                b'"' => {
                    at += 1;
                    while *text.get(at)? != b'"' {
                        if matches!(text[at], b'\\' | 0..0x20 | 0x80..) {
                            return None;
                        }
                        at += 1;
                    }
                    at += 1;
                }
                b'n' if text[at..].starts_with(b"null") => at += 4,
                _ => return None,
            }
            loop {
                let separator = *text.get(at)?;
                at += 1;
                match separator {
                    b',' => break,
                    b']' => depth -= 1,
                    _ => return None,
                }
                if depth == 0 {
                    self.at = at;
                    return Some(());
                }
            }
        }
    }

    /// Copies a value without white space.
    fn canonical(&mut self, out: &mut Vec<u8>, depth: u32) -> Option<()> {
        let first = self.peek()?;
        let from = self.at;
        match first {
            b'[' if depth < DEPTH_MAX => {
                self.at += 1;
                out.push(b'[');
                if self.peek()? == b']' {
                    self.at += 1;
                    out.push(b']');
                    return Some(());
                }
                loop {
                    self.canonical(out, depth + 1)?;
                    let separator = self.next()?;
                    out.push(separator);
                    match separator {
                        b',' => {}
                        b']' => return Some(()),
                        _ => return None,
                    }
                }
            }
            b'{' if depth < DEPTH_MAX => return self.canonical_object(out, depth),
            b'"' => self.plain_bytes().map(drop)?,
            b'n' => self.literal(b"null")?,
            b't' => self.literal(b"true")?,
            b'f' => self.literal(b"false")?,
            b'0'..=b'9' | b'-' => self.integer().map(drop)?,
            _ => return None,
        }
        out.extend_from_slice(&self.text[from..self.at]);
        Some(())
    }

    /// Copies an object with its fields in the order of their names. None if it has a name twice.
    fn canonical_object(&mut self, out: &mut Vec<u8>, depth: u32) -> Option<()> {
        self.at += 1;
        out.push(b'{');
        let start = out.len();

        // Each name, and where its field is in `out`.
        let mut fields: SmallVec<[(&[u8], Range<usize>); 8]> = SmallVec::new();
        while self.peek()? != b'}' {
            if !fields.is_empty() {
                self.expect(b',')?;
                out.push(b',');
            }
            let (from, name) = (out.len(), self.plain_bytes()?);
            self.expect(b':')?;
            out.push(b'"');
            out.extend_from_slice(name);
            out.extend_from_slice(b"\":");
            self.canonical(out, depth + 1)?;
            fields.push((name, from..out.len()));
        }
        self.at += 1;

        if !fields.is_sorted_by(|one, next| one.0 < next.0) {
            fields.sort_unstable_by_key(|field| field.0);
            fields
                .is_sorted_by(|one, next| one.0 < next.0)
                .then_some(())?;
            let end = out.len();
            for (_, place) in fields {
                out.extend_from_within(place);
                out.push(b',');
            }
            out.pop();
            out.drain(start..end);
        }
        out.push(b'}');
        Some(())
    }
}

impl Values {
    /// The elements of a list of two if both are small integers or null. Faster than
    /// [`Values::pair`].
    pub(crate) fn small_pair(&self, id: ValueId) -> Option<[ValueId; 2]> {
        Scanner::new(self.json_bytes(id)?).small_pair()
    }
}

#[cfg(test)]
mod tests {
    use rand::seq::IndexedRandom;
    use rand::{RngExt, SeedableRng};
    use rand_chacha::ChaCha8Rng;

    use super::*;

    /// Mostly JSON.
    fn text(depth: u32, random: &mut ChaCha8Rng) -> String {
        let pick =
            |all: &[&str], random: &mut ChaCha8Rng| (*all.choose(random).unwrap()).to_owned();
        let (kind, length) = (
            random.random_range(0..depth.min(2) + 1),
            random.random_range(0..4),
        );
        let separator = pick(&[",", ",", ",", " , ", " , ", ",,", ""], random);
        let mut items = |is_named: bool| {
            let item = |_| {
                let name = pick(
                    &[r#""a":"#, r#""a b" : "#, r#""ab":"#, r#""B":"#, r#""":"#],
                    random,
                );
                format!(
                    "{}{}",
                    if is_named { &name } else { "" },
                    text(depth - 1, random)
                )
            };
            (0..length).map(item).collect::<Vec<_>>().join(&separator)
        };
        match kind {
            1 => format!("{{{}}}", items(true)),
            2 => format!("[{}]", items(false)),
            _ => pick(
                &["null", "true", "7", "-1", "\"x\"", "1.5", "{\"a\":1,}"],
                random,
            ),
        }
    }

    #[test]
    fn a_scanned_value_is_the_one_that_serde_reads() {
        let (mut values, mut objects) = (Values::default(), 0);
        for seed in 0..5_000 {
            let text = text(3, &mut ChaCha8Rng::seed_from_u64(seed)) + " ";
            let mut scanner = Scanner::new(text.as_bytes());
            if let Some(id) = scanner
                .value(&mut values, &mut Vec::new())
                .filter(|_| scanner.at_end().is_some())
            {
                assert_eq!(
                    id,
                    values.intern(&serde_json::from_str(&text).expect(&text)),
                    "seed {seed}: {text}"
                );
                objects += usize::from(text.matches(':').count() > 1);
            }
        }
        assert!(objects > 50, "{objects}");
    }
}
