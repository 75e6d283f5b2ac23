//! Interned JSON values: two values are equal if and only if their ids are equal.
//!
//! Null and small integers are encoded in the id itself. Every other value is stored once, as
//! canonical JSON text (no white space, keys sorted). The steps of transactions are an exception:
//! they hardly ever repeat, so they are stored without a search for an equal one, and each has an
//! id of its own.

use std::borrow::Cow;
use std::hash::BuildHasher;

use foldhash::fast::FixedState;
use hashbrown::HashTable;
use serde_json::Value;
use smallvec::SmallVec;

use super::json::Json;

/// The id of a value of a history.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct ValueId(u32);

/// The capacities at which the text grows eightfold.
const FAST_GROWTH: std::ops::Range<usize> = 1 << 20..32 << 20;

const INTEGER: u32 = 1 << 31;
const SMALL: std::ops::Range<i64> = -(1 << 30)..(1 << 30);

impl ValueId {
    /// Null.
    pub const NULL: ValueId = ValueId(0);

    /// True for null.
    pub fn is_null(self) -> bool {
        self == Self::NULL
    }

    /// The integer, if the value is one of at most 31 bits.
    pub fn small_integer(self) -> Option<i64> {
        (self.0 & INTEGER != 0).then(|| i64::from((self.0 << 1).cast_signed() >> 1))
    }

    pub(crate) fn of_small(integer: i64) -> Option<ValueId> {
        SMALL
            .contains(&integer)
            .then_some(ValueId(INTEGER | (integer as u32 & !INTEGER)))
    }

    /// The id as a number. Numbers of stored values are consecutive, and so are those of small
    /// integers.
    pub(crate) fn raw(self) -> u32 {
        self.0
    }
}

/// The values of a history.
#[derive(Clone, Debug)]
pub struct Values {
    text: Vec<u8>,
    /// By id: the end of the value's text. Value 0 is null.
    ends: Vec<usize>,
    /// A part of the hash and the id, so that the table can grow without reading the texts again.
    table: HashTable<(u32, u32)>,
    hasher: FixedState,
}

impl Default for Values {
    fn default() -> Self {
        Values {
            text: b"null".to_vec(),
            ends: vec![4],
            table: HashTable::new(),
            hasher: FixedState::default(),
        }
    }
}

impl Values {
    /// The id of an integer.
    pub fn integer(&mut self, integer: i64) -> ValueId {
        ValueId::of_small(integer).unwrap_or_else(|| self.canonical(integer.to_string().as_bytes()))
    }

    /// The id of a list of two integers.
    pub(super) fn integers(&mut self, [first, second]: [i64; 2]) -> ValueId {
        let (mut json, mut digits) = (SmallVec::<[u8; 64]>::new(), itoa::Buffer::new());
        for (before, integer) in [(b'[', first), (b',', second)] {
            json.push(before);
            json.extend_from_slice(digits.format(integer).as_bytes());
        }
        json.push(b']');
        self.canonical(&json)
    }

    /// The id of a string.
    pub(super) fn string(&mut self, text: &str) -> ValueId {
        let mut json = [b'"'; 64];
        if text.len() + 2 > json.len()
            || text.bytes().any(|it| matches!(it, 0..0x20 | b'"' | b'\\'))
        {
            return self.intern(&text.into());
        }
        json[1..=text.len()].copy_from_slice(text.as_bytes());
        self.canonical(&json[..text.len() + 2])
    }

    /// The id of any value.
    pub fn intern(&mut self, value: &Value) -> ValueId {
        match value {
            Value::Null => ValueId::NULL,
            Value::Number(number) if number.is_i64() => {
                self.integer(number.as_i64().expect("it fits an i64"))
            }
            _ => {
                let mut text = Vec::with_capacity(32);
                write_canonical(value, &mut text);
                self.canonical(&text)
            }
        }
    }

    /// The id of a part of a value.
    pub(super) fn intern_view(&mut self, view: Json) -> ValueId {
        match view {
            Json::Integer(integer) => self.integer(integer),
            Json::NULL => ValueId::NULL,
            Json::Text(text) => self.canonical(text),
        }
    }

    /// The id of a value given as canonical JSON text. It must not be null or a small integer.
    pub(crate) fn canonical(&mut self, text: &[u8]) -> ValueId {
        let tag = self.tag(text);
        if let Some(id) = self.tagged(tag, text) {
            return id;
        }
        let id = self.keep(text);
        self.table
            .insert_unique(spread(tag), (tag, id.0), |&(tag, _)| spread(tag));
        id
    }

    /// Stores canonical text under a new id, without a search for an equal value.
    pub(crate) fn keep(&mut self, text: &[u8]) -> ValueId {
        let id = u32::try_from(self.ends.len()).expect("fewer than 2^31 distinct values");
        assert!(id < INTEGER, "fewer than 2^31 distinct values");
        // Each move leaves a copy that stays resident for a while. Unused capacity is not resident.
        let capacity = self.text.capacity();
        if self.text.len() + text.len() > capacity && FAST_GROWTH.contains(&capacity) {
            self.text.reserve(7 * capacity);
        }
        self.text.extend_from_slice(text);
        self.ends.push(self.text.len());
        ValueId(id)
    }

    /// Stores the values of another history in their order. Returns a function from their ids there to
    /// those here.
    pub(super) fn adopt(&mut self, other: &Values) -> impl Fn(&ValueId) -> ValueId + use<> {
        let mut is_interned = vec![false; other.len()];
        for &(_, id) in &other.table {
            is_interned[id as usize] = true;
        }
        let mut ids = vec![ValueId::NULL];
        ids.extend((1..other.len()).map(|id| match other.stored(id as u32) {
            text if is_interned[id] => self.canonical(text),
            text => self.keep(text),
        }));
        // Small integers are beyond the list.
        move |id| ids.get(id.0 as usize).copied().unwrap_or(*id)
    }

    /// The id of a value. None if it does not occur.
    pub fn find(&self, value: &Value) -> Option<ValueId> {
        if value.is_null() {
            return Some(ValueId::NULL);
        }
        if let Some(small) = value.as_i64().and_then(ValueId::of_small) {
            return Some(small);
        }
        let mut text = Vec::new();
        write_canonical(value, &mut text);
        self.tagged(self.tag(&text), &text)
    }

    /// The id of a part of a value. None if it does not occur by itself.
    pub(crate) fn find_view(&self, view: Json) -> Option<ValueId> {
        match view {
            Json::Integer(integer) => self.find(&integer.into()),
            Json::NULL => Some(ValueId::NULL),
            Json::Text(text) => self.tagged(self.tag(text), text),
        }
    }

    /// A value, not yet parsed. That is far cheaper than [`Values::value`].
    #[inline]
    pub(crate) fn view(&self, id: ValueId) -> Json<'_> {
        match id.small_integer() {
            Some(integer) => Json::Integer(integer),
            None => Json::new(self.stored(id.0)),
        }
    }

    fn stored(&self, id: u32) -> &[u8] {
        let id = id as usize;
        let start = if id == 0 { 0 } else { self.ends[id - 1] };
        &self.text[start..self.ends[id]]
    }

    fn tag(&self, text: &[u8]) -> u32 {
        (self.hasher.hash_one(text) >> 32) as u32
    }

    fn tagged(&self, tag: u32, text: &[u8]) -> Option<ValueId> {
        let same = |&(other, id): &(u32, u32)| other == tag && self.stored(id) == text;
        let found = self.table.find(spread(tag), same);
        found.map(|&(_, id)| ValueId(id))
    }

    /// The canonical JSON text of a value.
    pub fn json(&self, id: ValueId) -> Cow<'_, str> {
        match id.small_integer() {
            Some(integer) => Cow::Owned(integer.to_string()),
            None => String::from_utf8_lossy(self.stored(id.0)),
        }
    }

    /// A string itself, or the JSON of any other value.
    pub fn name(&self, id: ValueId) -> Cow<'_, str> {
        self.view(id).name()
    }

    /// The canonical JSON text of a stored value. None for small integers.
    pub(crate) fn json_bytes(&self, id: ValueId) -> Option<&[u8]> {
        let small = id.small_integer().is_some();
        (!small).then(|| self.stored(id.0))
    }

    /// The canonical JSON texts of all values but small integers.
    pub(super) fn all_stored(&self) -> impl Iterator<Item = &[u8]> {
        (0..self.ends.len() as u32).map(|id| self.stored(id))
    }

    /// True for null, false, 0 and the empty string.
    pub(crate) fn is_zero(&self, id: ValueId) -> bool {
        match id.small_integer() {
            Some(integer) => integer == 0,
            None => matches!(self.stored(id.0), b"null" | b"false" | b"\"\""),
        }
    }

    /// The value of an id.
    pub fn value(&self, id: ValueId) -> Value {
        match id.small_integer() {
            Some(integer) => Value::from(integer),
            None if id.is_null() => Value::Null,
            None => serde_json::from_slice(self.stored(id.0)).expect("the arena holds JSON only"),
        }
    }

    /// The elements of a list of two.
    pub(crate) fn pair(&self, id: ValueId) -> Option<[Value; 2]> {
        let text = self
            .json_bytes(id)
            .filter(|text| text.first() == Some(&b'['))?;
        serde_json::from_slice(text).ok()
    }

    /// The value whose id has this number. Null if there is none.
    pub(crate) fn value_of_raw(&self, raw: u32) -> Value {
        let id = ValueId(raw);
        let kept = id.small_integer().is_some() || (raw as usize) < self.ends.len();
        if kept { self.value(id) } else { Value::Null }
    }

    /// False if no list or object has a null in it.
    pub(crate) fn contain_null(&self) -> bool {
        memchr::memmem::find(&self.text[1..], b"null").is_some()
    }

    /// The number of stored values. Larger ids are free.
    pub(crate) fn len(&self) -> usize {
        self.ends.len()
    }

    /// Bytes of memory held.
    pub fn memory_bytes(&self) -> usize {
        let text = self.text.capacity().min(2 * self.text.len());
        text + self.ends.capacity() * 8 + self.table.capacity() * 9
    }
}

/// A string itself, or the JSON of any other value.
pub(crate) fn name(value: Value) -> String {
    match value {
        Value::String(name) => name,
        other => other.to_string(),
    }
}

/// Looks at a value that is in no history.
pub(crate) fn with_view<T>(value: &Value, look: impl FnOnce(Json) -> T) -> T {
    let mut text = Vec::new();
    write_canonical(value, &mut text);
    look(Json::new(&text))
}

/// Expands a stored partial hash to a full-width hash.
fn spread(tag: u32) -> u64 {
    u64::from(tag).wrapping_mul(0x9E37_79B9_7F4A_7C15)
}

/// Writes JSON without white space. Keys are sorted even if `serde_json` has `preserve_order` on.
fn write_canonical(value: &Value, out: &mut Vec<u8>) {
    match value {
        Value::Array(items) => {
            out.push(b'[');
            for (i, item) in items.iter().enumerate() {
                if i > 0 {
                    out.push(b',');
                }
                write_canonical(item, out);
            }
            out.push(b']');
        }
        Value::Object(map) => {
            let mut entries: Vec<_> = map.iter().collect();
            entries.sort_by_key(|(key, _)| key.as_str());
            out.push(b'{');
            for (i, (key, item)) in entries.into_iter().enumerate() {
                if i > 0 {
                    out.push(b',');
                }
                serde_json::to_writer(&mut *out, key).expect("a string is always JSON");
                out.push(b':');
                write_canonical(item, out);
            }
            out.push(b'}');
        }
        scalar => serde_json::to_writer(out, scalar).expect("a scalar is always JSON"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn ids_are_equal_exactly_when_values_are() {
        let mut values = Values::default();
        let samples = [
            json!(null),
            json!(0),
            json!(-1),
            json!((1 << 30) - 1),
            json!(1 << 30),
            json!(-(1 << 30)),
            json!(i64::MIN),
            json!(u64::MAX),
            json!("a"),
            json!("1"),
            json!(1.5),
            json!(true),
            json!([1, 2]),
            json!([null, 2]),
            json!({"b": 1, "a": [2]}),
            json!(""),
        ];
        let ids: Vec<_> = samples.iter().map(|value| values.intern(value)).collect();
        for (i, value) in samples.iter().enumerate() {
            assert_eq!(values.value(ids[i]), *value);
            assert_eq!(values.intern(value), ids[i]);
            assert_eq!(values.find(value), Some(ids[i]));
            for j in 0..i {
                assert_ne!(ids[i], ids[j], "{} and {}", samples[i], samples[j]);
            }
        }
    }
}
