//! Interns keys and values: each gets a dense id and keeps its JSON text.
//!
//! Texts are compared byte by byte, so `1` and `"1"` differ. They are stored end to end in one
//! buffer, so a million of them cost a few bytes each and no allocation of their own. Most keys and
//! values are small consecutive numbers: those are found by an array access instead of a hash.

use std::hash::{BuildHasher, Hasher};

use foldhash::fast::FixedState;
use hashbrown::HashTable;

/// The JSON text of a key or a value.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Token<'a> {
    pub(crate) text: &'a [u8],
    /// Its value if it is a small number in canonical form, else [`NO_NUMBER`].
    number: u32,
}

const NO_NUMBER: u32 = u32::MAX;
const DIGITS_MAX: usize = 8;

impl<'a> Token<'a> {
    pub(crate) fn new(text: &'a [u8]) -> Self {
        let number = Self::leading_number(text).filter(|number| number.text.len() == text.len());
        let number = number.map_or(NO_NUMBER, |token| token.number);
        Self { text, number }
    }

    /// The number at the start of a text, unless it has too many digits.
    #[inline]
    pub(crate) fn leading_number(text: &'a [u8]) -> Option<Self> {
        let (mut number, mut length) = (0, 0);
        while let Some(digit) = text.get(length).map(|byte| byte.wrapping_sub(b'0'))
            && digit < 10
        {
            if length == DIGITS_MAX || (length == 1 && number == 0) {
                return None;
            }
            number = 10 * number + u32::from(digit);
            length += 1;
        }
        let text = &text[..length];
        (length > 0).then_some(Self { text, number })
    }
}

/// The ids of small numbers within one scope.
#[derive(Debug, Default)]
struct NumberIndex {
    /// By number: the id plus one, or 0.
    ids: Vec<u32>,
    len: usize,
}

/// Interns pairs of a scope and a text. All keys share one scope; the scope of a value is its key.
#[derive(Debug, Default)]
pub(crate) struct Interner {
    /// By scope.
    numbers: Vec<NumberIndex>,
    /// The total length of `numbers`.
    slots: usize,
    /// The ids of all texts that are not in `numbers`.
    ids: HashTable<u32>,
    /// By id: the scope, and the end of the text in `bytes`.
    scopes: Vec<u32>,
    ends: Vec<u32>,
    bytes: Vec<u8>,
    state: FixedState,
}

impl Interner {
    /// The id of a text within `scope`. New ids are assigned in order.
    pub(crate) fn intern(&mut self, scope: u32, token: Token) -> u32 {
        let Token { text, number } = token;
        if let Some(id) = self.entry(scope, token).checked_sub(1) {
            return id;
        }
        if let Some(&id) = self.find_by_hash(scope, text) {
            return id;
        }
        let id = self.add(scope, text);
        if number != NO_NUMBER && self.insert_number(scope, number as usize, id) {
            return id;
        }
        let (scopes, ends, bytes, state) = (&self.scopes, &self.ends, &self.bytes, &self.state);
        let code = |&id: &u32| hash(state, scopes[id as usize], slice(ends, bytes, id));
        self.ids.insert_unique(code(&id), id, code);
        id
    }

    /// The id plus one, if the token is in the index of small numbers. Otherwise 0.
    #[inline]
    pub(super) fn entry(&self, scope: u32, token: Token) -> u32 {
        let numbers = self.numbers.get(scope as usize);
        let entry = numbers.and_then(|numbers| numbers.ids.get(token.number as usize));
        entry.copied().unwrap_or(0)
    }

    /// A new id, even if the text has one. [`Interner::intern`] does not find it.
    #[inline]
    pub(crate) fn add(&mut self, scope: u32, text: &[u8]) -> u32 {
        let id = u32::try_from(self.ends.len()).expect("fewer than 2^32 names");
        self.scopes.push(scope);
        self.bytes.extend_from_slice(text);
        self.ends
            .push(u32::try_from(self.bytes.len()).expect("less than 4 GiB of names"));
        id
    }

    fn find_by_hash(&self, scope: u32, text: &[u8]) -> Option<&u32> {
        if self.ids.is_empty() {
            return None;
        }
        let same = |&id: &u32| self.scopes[id as usize] == scope && self.text_bytes(id) == text;
        self.ids.find(hash(&self.state, scope, text), same)
    }

    /// Adds a number to its scope's index, unless that would waste much memory.
    fn insert_number(&mut self, scope: u32, number: usize, id: u32) -> bool {
        let scope = scope as usize;
        if self.numbers.len() <= scope {
            self.numbers.resize_with(scope + 1, NumberIndex::default);
        }
        let NumberIndex { ids, len } = &mut self.numbers[scope];
        // Values that count the writes of their key may come in any order.
        let is_affordable = number < 1 << 10 && self.slots < 4 * self.ends.len() + (1 << 20);
        if number >= 4 * *len + 16 && !is_affordable {
            return false;
        }
        if ids.len() <= number {
            self.slots += number + 1 - ids.len();
            ids.resize(number + 1, 0);
        }
        ids[number] = id + 1;
        *len += 1;
        true
    }

    pub(crate) fn len(&self) -> usize {
        self.ends.len()
    }

    pub(crate) fn scope(&self, id: u32) -> u32 {
        self.scopes[id as usize]
    }

    pub(crate) fn text_bytes(&self, id: u32) -> &[u8] {
        slice(&self.ends, &self.bytes, id)
    }

    pub(crate) fn text(&self, id: u32) -> &str {
        std::str::from_utf8(self.text_bytes(id)).unwrap_or("?")
    }

    /// Bytes of memory held.
    pub(crate) fn memory(&self) -> usize {
        let numbers = self.numbers.iter().map(|it| 4 * it.ids.capacity());
        numbers.sum::<usize>()
            + self.numbers.capacity() * size_of::<NumberIndex>()
            + self.ids.allocation_size()
            + 4 * (self.scopes.capacity() + self.ends.capacity())
            + self.bytes.capacity()
    }
}

fn slice<'a>(ends: &[u32], bytes: &'a [u8], id: u32) -> &'a [u8] {
    let start = if id == 0 { 0 } else { ends[id as usize - 1] };
    &bytes[start as usize..ends[id as usize] as usize]
}

fn hash(state: &FixedState, scope: u32, text: &[u8]) -> u64 {
    let mut hasher = state.build_hasher();
    hasher.write_u32(scope);
    hasher.write(text);
    hasher.finish()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_text_has_one_id_per_scope() {
        let texts = [
            "7", "07", "0", "-7", "\"7\"", "7.0", "99999999", "3", "40", "5", "1e3", "",
        ];
        let mut interner = Interner::default();
        let mut ids = Vec::new();
        for scope in [0, 3] {
            for text in texts {
                let id = interner.intern(scope, Token::new(text.as_bytes()));
                ids.push((scope, text, id));
            }
        }
        for number in 0..100 {
            interner.intern(3, Token::new(number.to_string().as_bytes()));
        }
        for (at, (scope, text, id)) in ids.iter().enumerate() {
            assert_eq!(*id as usize, at, "{text}");
            let again = interner.intern(*scope, Token::new(text.as_bytes()));
            assert_eq!(again, *id, "{text}");
            assert_eq!((interner.scope(*id), interner.text(*id)), (*scope, *text));
        }
    }
}
