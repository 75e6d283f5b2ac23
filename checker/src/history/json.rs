//! A view of a stored value that parses only what is asked for, and allocates nothing.
//!
//! Building a tree for each answer takes longer than most checks. The stored text is canonical, so a part of a value is a slice of
//! it, and two values are equal if and only if their texts are.

use std::borrow::Cow;
use std::fmt;

use serde::{Serialize, Serializer};
use serde_json::Value;

/// A JSON value, borrowed from a history.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Json<'a> {
    /// Every integer that fits, because a history stores no text for small ones.
    Integer(i64),
    /// Any other value, without white space and with sorted keys.
    Text(&'a [u8]),
}

impl<'a> Json<'a> {
    pub(crate) const NULL: Self = Json::Text(b"null");

    /// The value of a canonical text.
    #[inline]
    pub(super) fn new(text: &'a [u8]) -> Self {
        integer(text).map_or(Json::Text(text), Json::Integer)
    }

    pub(crate) fn is_null(self) -> bool {
        self == Json::NULL
    }

    pub(crate) fn is_true(self) -> bool {
        self == Json::Text(b"true")
    }

    pub(crate) fn is_boolean(self) -> bool {
        matches!(self, Json::Text(b"true" | b"false"))
    }

    pub(crate) fn is_i64(self) -> bool {
        matches!(self, Json::Integer(_))
    }

    pub(crate) fn is_array(self) -> bool {
        matches!(self, Json::Text([b'[', ..]))
    }

    pub(crate) fn is_object(self) -> bool {
        matches!(self, Json::Text([b'{', ..]))
    }

    pub(crate) fn as_i64(self) -> Option<i64> {
        match self {
            Json::Integer(integer) => Some(integer),
            Json::Text(_) => None,
        }
    }

    pub(crate) fn as_u64(self) -> Option<u64> {
        match self {
            Json::Integer(integer) => u64::try_from(integer).ok(),
            Json::Text([b'0'..=b'9', ..]) => self.to_value().as_u64(),
            Json::Text(_) => None,
        }
    }

    /// The contents of a string.
    pub(crate) fn as_str(self) -> Option<Cow<'a, str>> {
        let Json::Text([b'"', contents @ .., b'"']) = self else {
            return None;
        };
        if contents.contains(&b'\\') {
            return self.to_value().as_str().map(|it| it.to_owned().into());
        }
        str::from_utf8(contents).ok().map(Cow::Borrowed)
    }

    /// A string itself, or the JSON of any other value.
    pub(crate) fn name(self) -> Cow<'a, str> {
        self.as_str().unwrap_or_else(|| self.to_string().into())
    }

    /// The elements of a list. Empty for any other value.
    #[inline]
    pub(crate) fn items(self) -> Parts<'a> {
        match self {
            Json::Text([b'[', contents @ .., b']']) => Parts(contents),
            _ => Parts(&[]),
        }
    }

    /// The elements of a list that has exactly `N`.
    #[inline]
    pub(crate) fn as_tuple<const N: usize>(self) -> Option<[Json<'a>; N]> {
        let mut items = self.items();
        let mut tuple = [Json::NULL; N];
        for item in &mut tuple {
            *item = items.next()?;
        }
        items.next().is_none().then_some(tuple)
    }

    /// An element of a list. Null if there is none.
    #[inline]
    pub(crate) fn at(self, position: usize) -> Json<'a> {
        self.items().nth(position).unwrap_or(Json::NULL)
    }

    /// The names and the values of an object. Empty for any other value.
    pub(crate) fn fields(self) -> impl Iterator<Item = (Json<'a>, Json<'a>)> + Clone {
        let mut parts = match self {
            Json::Text([b'{', contents @ .., b'}']) => Parts(contents),
            _ => Parts(&[]),
        };
        std::iter::from_fn(move || Some((parts.next()?, parts.next()?)))
    }

    /// A field of an object. Null if there is none.
    pub(crate) fn get(self, name: &str) -> Json<'a> {
        let [field] = self.get_all([name]);
        field
    }

    /// Like [`Json::get`], for several fields in one pass.
    pub(crate) fn get_all<const N: usize>(self, names: [&str; N]) -> [Json<'a>; N] {
        let mut found = [Json::NULL; N];
        for (name, value) in self.fields() {
            if let Some(position) = names.iter().position(|wanted| name == *wanted) {
                found[position] = value;
            }
        }
        found
    }

    pub(crate) fn to_value(self) -> Value {
        match self {
            Json::Integer(integer) => integer.into(),
            Json::Text(text) => serde_json::from_slice(text).expect("a history stores only JSON"),
        }
    }
}

/// The values between the commas and colons of a list or an object.
#[derive(Clone)]
pub(crate) struct Parts<'a>(&'a [u8]);

impl<'a> Iterator for Parts<'a> {
    type Item = Json<'a>;

    #[inline]
    fn next(&mut self) -> Option<Json<'a>> {
        if self.0.is_empty() {
            return None;
        }
        let (part, length) = first_value(self.0);
        self.0 = self.0.get(length + 1..).unwrap_or_default();
        Some(part)
    }
}

/// The first of some values, and the length of its text.
#[inline]
fn first_value(text: &[u8]) -> (Json<'_>, usize) {
    let length = match text[0] {
        b'[' | b'{' => container_length(text),
        b'"' => closing_quote(text) + 1,
        _ => return first_scalar(text),
    };
    (Json::Text(&text[..length]), length)
}

/// Like [`first_value`], for a number, a boolean or null. A natural number is parsed while its end is sought.
#[inline]
fn first_scalar(text: &[u8]) -> (Json<'_>, usize) {
    let mut number = 0;
    let mut digits = 0;
    while let Some(digit @ b'0'..=b'9') = text.get(digits).filter(|_| digits < DIGITS_MAX) {
        number = 10 * number + i64::from(digit - b'0');
        digits += 1;
    }
    if matches!(text.get(digits), None | Some(b',')) {
        return (Json::Integer(number), digits);
    }

    let comma = text.iter().position(|&byte| byte == b',');
    let length = comma.unwrap_or(text.len());
    (Json::new(&text[..length]), length)
}

/// By byte: how it changes the depth of nesting, outside of strings.
const NESTING: [i8; 256] = {
    let mut table = [0; 256];
    table[b'[' as usize] = 1;
    table[b'{' as usize] = 1;
    table[b']' as usize] = -1;
    table[b'}' as usize] = -1;
    table
};

/// The length of the list or the object with which a text begins.
///
/// Brackets and quotes are too frequent and too irregular for the processor to predict, so no branch depends on them.
#[inline]
fn container_length(text: &[u8]) -> usize {
    let mut depth = 0_i32;
    // All bits are set outside of a string, and none inside.
    let mut outside = -1_i32;
    let mut at = 0;
    loop {
        let byte = text[at];
        at += 1;
        if byte == b'\\' {
            at += 1;
            continue;
        }

        outside ^= -i32::from(byte == b'"');
        depth += i32::from(NESTING[usize::from(byte)]) & outside;
        if depth == 0 {
            return at;
        }
    }
}

/// The position of the quote that closes the string with which a text begins.
#[inline]
fn closing_quote(text: &[u8]) -> usize {
    let mut at = 1;
    while text[at] != b'"' {
        at += if text[at] == b'\\' { 2 } else { 1 };
    }
    at
}

/// So many digits cannot overflow.
const DIGITS_MAX: usize = 18;

#[inline]
fn integer(text: &[u8]) -> Option<i64> {
    match text {
        [b'0'..=b'9', ..] if text.len() <= DIGITS_MAX => text.iter().try_fold(0, |number, byte| {
            byte.is_ascii_digit()
                .then(|| 10 * number + i64::from(byte - b'0'))
        }),
        [b'0'..=b'9' | b'-', ..] => str::from_utf8(text).ok()?.parse().ok(),
        _ => None,
    }
}

/// Compares with a word that needs no escapes in JSON.
impl PartialEq<&str> for Json<'_> {
    #[inline]
    fn eq(&self, word: &&str) -> bool {
        matches!(self, Json::Text([b'"', contents @ .., b'"']) if contents == word.as_bytes())
    }
}

impl fmt::Display for Json<'_> {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Json::Integer(integer) => integer.fmt(out),
            Json::Text(text) => String::from_utf8_lossy(text).fmt(out),
        }
    }
}

impl Serialize for Json<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.to_value().serialize(serializer)
    }
}

#[cfg(test)]
mod tests {
    use rand::seq::IndexedRandom;
    use rand::{RngExt, SeedableRng};
    use rand_chacha::ChaCha8Rng;
    use serde_json::json;

    use super::*;
    use crate::history::Values;

    const TEXTS: [&str; 8] = ["", "a", "a,b", "]:{", "\"", "\\", "\\\",", "é\n"];

    fn value(depth: u32, random: &mut ChaCha8Rng) -> Value {
        let text = |random: &mut ChaCha8Rng| *TEXTS.choose(random).unwrap();
        let length = 0..random.random_range(0..4);
        match random.random_range(0..2 + 2 * depth.min(1)) {
            0 => text(random).into(),
            1 => {
                let others = json!([
                    null,
                    true,
                    false,
                    0,
                    -7,
                    1.5,
                    1e300,
                    -0.0,
                    1 << 30,
                    i64::MIN,
                    i64::MAX,
                    u64::MAX
                ]);
                others.as_array().unwrap().choose(random).unwrap().clone()
            }
            2 => length.map(|_| value(depth - 1, random)).collect(),
            _ => length
                .map(|_| (text(random), value(depth - 1, random)))
                .collect(),
        }
    }

    fn assert_same(view: Json, tree: &Value) {
        assert_eq!(view.to_string(), tree.to_string());
        assert_eq!(view.as_i64(), tree.as_i64());
        assert_eq!(view.as_u64(), tree.as_u64());
        assert_eq!(view.as_str().as_deref(), tree.as_str());
        assert_eq!(view.is_null(), tree.is_null());
        assert_eq!(view.is_boolean(), tree.is_boolean());
        assert_eq!(view == "a", tree == "a");
        assert_eq!(view.get("a").to_value(), tree["a"]);
        assert_eq!(view.at(1).to_value(), tree[1]);

        let items = tree.as_array().cloned().unwrap_or_default();
        assert_eq!(view.items().count(), items.len());
        assert_eq!(view.as_tuple::<2>().is_some(), items.len() == 2);
        for (view, tree) in view.items().zip(&items) {
            assert_same(view, tree);
        }

        let fields = tree.as_object().cloned().unwrap_or_default();
        assert_eq!(view.fields().count(), fields.len());
        for (name, view) in view.fields() {
            assert_same(view, &fields[&*name.name()]);
        }
    }

    #[test]
    fn a_view_has_the_parts_of_its_tree() {
        let mut random = ChaCha8Rng::seed_from_u64(crate::random::seed());
        let mut values = Values::default();
        for _ in 0..5_000 {
            let tree = value(3, &mut random);
            let id = values.intern(&tree);
            let view = values.view(id);
            assert_same(view, &tree);
            assert_eq!(values.find_view(view), Some(id));
        }
    }
}
