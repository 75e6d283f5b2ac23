//! A cursor over the JSON text of one transaction: `[["append",1,2],["r",3,[1,2]]]`.
//!
//! Micro-operations are parsed without building a tree of values: a history of a million
//! transactions holds tens of millions of list elements, and nearly all of them repeat what an
//! earlier read already returned.

use super::intern::Token;

/// The text is not a list of micro-operations.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("column {column} of the value: expected {expected}")]
pub(crate) struct Malformed {
    /// The position in the text, in bytes from 1.
    column: usize,
    expected: &'static str,
}

/// The bytes that end a number or a word.
const IS_DELIMITER: [bool; 256] = {
    let mut is_delimiter = [false; 256];
    let bytes = b",]}: \t\n\r\x0c";
    let mut at = 0;
    while at < bytes.len() {
        is_delimiter[bytes[at] as usize] = true;
        at += 1;
    }
    is_delimiter
};

pub(crate) struct Cursor<'a> {
    text: &'a [u8],
    at: usize,
}

impl<'a> Cursor<'a> {
    pub(crate) fn new(text: &'a [u8]) -> Self {
        Self { text, at: 0 }
    }

    /// An error at the current position.
    pub(crate) fn error<T>(&self, expected: &'static str) -> Result<T, Malformed> {
        Err(Malformed {
            column: self.at + 1,
            expected,
        })
    }

    /// Skips white space and returns the next byte, or 0 at the end.
    pub(crate) fn peek(&mut self) -> u8 {
        while let Some(byte) = self.text.get(self.at) {
            if !byte.is_ascii_whitespace() {
                return *byte;
            }
            self.at += 1;
        }
        0
    }

    /// Takes the next byte after white space if it is this one.
    pub(crate) fn take(&mut self, byte: u8) -> bool {
        let found = self.peek() == byte;
        self.at += usize::from(found);
        found
    }

    /// Takes this text if it comes next, without skipping white space.
    #[inline]
    pub(crate) fn take_text(&mut self, text: &[u8]) -> bool {
        let found = self.text[self.at..].starts_with(text);
        self.at += if found { text.len() } else { 0 };
        found
    }

    /// Takes the next byte after white space, which must be this one.
    pub(crate) fn expect(&mut self, byte: u8, expected: &'static str) -> Result<(), Malformed> {
        if self.take(byte) {
            Ok(())
        } else {
            self.error(expected)
        }
    }

    /// Takes the text of the next JSON value.
    pub(crate) fn value(&mut self) -> Result<&'a [u8], Malformed> {
        let first = self.peek();
        let start = self.at;
        match first {
            b'"' => self.string()?,
            b'[' | b'{' => self.nested()?,
            _ => {
                let rest = &self.text[start..];
                self.at += rest
                    .iter()
                    .position(|&byte| IS_DELIMITER[usize::from(byte)])
                    .unwrap_or(rest.len());
            }
        }
        if self.at == start {
            self.error("a value")
        } else {
            Ok(&self.text[start..self.at])
        }
    }

    /// Takes the next JSON value, with its number if it is a small one.
    #[inline]
    pub(crate) fn token(&mut self) -> Result<Token<'a>, Malformed> {
        if let Some(number) = Token::leading_number(&self.text[self.at..]) {
            let end = self.at + number.text.len();
            let is_delimiter = |byte: &u8| IS_DELIMITER[usize::from(*byte)];
            if self.text.get(end).is_none_or(is_delimiter) {
                self.at = end;
                return Ok(number);
            }
        }
        self.value().map(Token::new)
    }

    fn string(&mut self) -> Result<(), Malformed> {
        self.at += 1;
        while let Some(byte) = self.text.get(self.at) {
            self.at += 1;
            match byte {
                b'"' => return Ok(()),
                b'\\' => self.at += 1,
                _ => {}
            }
        }
        self.at = self.at.min(self.text.len());
        self.error("the end of a string")
    }

    fn nested(&mut self) -> Result<(), Malformed> {
        let mut depth = 0_usize;
        while let Some(byte) = self.text.get(self.at) {
            match byte {
                b'"' => {
                    self.string()?;
                    continue;
                }
                b'[' | b'{' => depth += 1,
                b']' | b'}' => depth -= 1,
                _ => {}
            }
            self.at += 1;
            if depth == 0 {
                return Ok(());
            }
        }
        self.error("a closing bracket")
    }

    /// Takes a list and returns the text between its brackets.
    pub(crate) fn list(&mut self) -> Result<&'a [u8], Malformed> {
        if self.peek() != b'[' {
            return self.error("a list or null");
        }
        let start = self.at + 1;
        let Some(length) = memchr::memchr(b']', &self.text[start..]) else {
            return self.error("a closing bracket");
        };
        let elements = &self.text[start..start + length];
        if memchr::memchr3(b'"', b'[', b'{', elements).is_none() {
            self.at = start + length + 1;
            return Ok(elements);
        }
        let list = self.value()?;
        Ok(&list[1..list.len() - 1])
    }

    /// Calls `each` with every element of a list, given the text between its brackets.
    pub(crate) fn elements(
        list: &'a [u8],
        mut each: impl FnMut(Token<'a>),
    ) -> Result<(), Malformed> {
        let mut cursor = Self::new(list);
        if cursor.peek() == 0 {
            return Ok(());
        }
        loop {
            each(cursor.token()?);
            if cursor.peek() == 0 {
                return Ok(());
            }
            cursor.expect(b',', "a comma")?;
        }
    }
}
