//! Reads the ordinary lines of EDN at the speed of JSONL.
//!
//! An *ordinary* line has one whole op, made of keywords, integers, plain strings, `nil`, booleans and vectors. It is spelled as
//! JSON, and given to the scanner of [`jsonl`](super::jsonl). That refuses whatever the two notations may read differently, such as
//! escapes and other numbers, and the [parser](super::edn) then takes the line.

use super::jsonl::scan_line;
use crate::history::History;

/// Jepsen prints its ops as records with this tag.
const TAG: &[u8] = b"#jepsen.history.Op";

#[derive(Default)]
pub(super) struct LineScanner {
    json: Vec<u8>,
    scratch: Vec<u8>,
}

impl LineScanner {
    /// Like [`scan_line`], for a line of EDN.
    pub(super) fn scan(
        &mut self,
        line: &[u8],
        next: Option<u64>,
        history: &mut History,
    ) -> Option<bool> {
        self.json.clear();
        spell_as_json(line, &mut self.json)?;
        scan_line(&self.json, next, history, &mut self.scratch)
    }
}

/// The ordinary lines at the beginning of a piece, and their length.
pub(super) fn scan_piece(piece: &[u8]) -> (History, usize) {
    let (mut history, mut scanner, mut length) = (History::new(), LineScanner::default(), 0);
    for end in memchr::memchr_iter(b'\n', piece) {
        if scanner
            .scan(&piece[length..end], None, &mut history)
            .is_none()
        {
            break;
        }
        length = end + 1;
    }
    (history, length)
}

/// By byte: true if it can be part of a keyword, a number or a symbol that needs no escape in JSON.
const IS_IN_WORD: [bool; 256] = {
    let mut table = [false; 256];
    let mut byte = b'!';
    while byte <= b'~' {
        table[byte as usize] = !matches!(
            byte,
            b',' | b';' | b'[' | b']' | b'(' | b')' | b'{' | b'}' | b'"' | b'\\'
        );
        byte += 1;
    }
    table
};

/// None if the line is not ordinary.
fn spell_as_json(line: &[u8], json: &mut Vec<u8>) -> Option<()> {
    let line = line.trim_ascii();
    let mut rest = line
        .strip_prefix(TAG)
        .unwrap_or(line)
        .strip_prefix(b"{")?
        .strip_suffix(b"}")?;

    // The number of open vectors, and of the keys and values of the op so far.
    let (mut depth, mut forms) = (0_u32, 0_u32);
    json.push(b'{');
    while let Some((&first, after)) = rest.split_first() {
        if matches!(first, b' ' | b',') {
            rest = after;
            continue;
        }
        if first == b']' {
            depth = depth.checked_sub(1)?;
            json.push(b']');
            rest = after;
            continue;
        }

        let is_value_of_op = depth == 0 && forms % 2 == 1;
        forms += u32::from(depth == 0);
        match json.last() {
            _ if is_value_of_op => json.push(b':'),
            Some(b'{' | b'[') => {}
            _ => json.push(b','),
        }

        if !is_value_of_op && let Some(after_name) = spell_usual_name(rest, json) {
            rest = after_name;
            continue;
        }

        let length = match first {
            b'[' => 1,
            b'"' => memchr::memchr(b'"', after)? + 2,
            _ => rest
                .iter()
                .position(|&it| !IS_IN_WORD[usize::from(it)])
                .unwrap_or(rest.len()),
        };
        let token;
        (token, rest) = rest.split_at(length);
        depth += u32::from(first == b'[');
        match token {
            [b':', name @ ..] => {
                json.push(b'"');
                json.extend_from_slice(name);
                json.push(b'"');
            }
            b"nil" => json.extend_from_slice(b"null"),
            b"true" | b"false" | [b'[' | b'"', ..] => json.extend_from_slice(token),
            [b'0'..=b'9' | b'-', digits @ ..] if digits.iter().all(u8::is_ascii_digit) => {
                json.extend_from_slice(token);
            }
            _ => return None,
        }
    }
    json.push(b'}');
    (depth == 0).then_some(())
}

/// Copies the keyword of a usual field as a whole, which is faster than to look for its end. Returns the text after it.
#[inline]
fn spell_usual_name<'a>(text: &'a [u8], json: &mut Vec<u8>) -> Option<&'a [u8]> {
    let mut spell = |keyword: &[u8], name: &[u8]| {
        let rest = text.strip_prefix(keyword)?;
        json.extend_from_slice(name);
        Some(rest)
    };
    match text.get(1..3)? {
        b"in" => spell(b":index ", br#""index""#),
        b"ti" => spell(b":time ", br#""time""#),
        b"pr" => spell(b":process ", br#""process""#),
        b"ty" => spell(b":type ", br#""type""#),
        b"f " => spell(b":f ", br#""f""#),
        b"va" => spell(b":value ", br#""value""#),
        _ => None,
    }
}
