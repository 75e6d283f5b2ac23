//! A word in place of a map with a single key: `ring` for `{shape: ring}`.
//!
//! An untagged enum would accept both, too, but lose the position and the cause of errors.

use std::{fmt, iter};

use schemars::{Schema, json_schema};
use serde::de::value::MapDeserializer;
use serde::de::{self, Deserialize, Deserializer, MapAccess, Visitor};
use serde_json::{Map, Value};

/// Deserializes a struct from a map, or from a word that is the value of `key`.
pub fn deserialize<'de, T: Deserialize<'de>, D: Deserializer<'de>>(
    key: &'static str,
    deserializer: D,
) -> Result<T, D::Error> {
    deserialize_with_words(key, |_| None, deserializer)
}

/// The map that a word stands for, if that is more than the value of one key.
pub type Expand = fn(&str) -> Option<Map<String, Value>>;

/// Like [`deserialize`], but `expand` sees each word first.
pub fn deserialize_with_words<'de, T: Deserialize<'de>, D: Deserializer<'de>>(
    key: &'static str,
    expand: Expand,
    inner: D,
) -> Result<T, D::Error> {
    T::deserialize(Shorthand { key, expand, inner })
}

/// A transform that makes the schema of such a struct accept the word.
pub fn schema(key: &'static str) -> impl Fn(&mut Schema) {
    move |schema| {
        let description = schema.remove("description").unwrap_or_else(|| "".into());
        let map = std::mem::take(schema).to_value();
        let forms = [&map["properties"][key], &map];
        *schema = json_schema!({"description": description, "anyOf": forms});
    }
}

struct Shorthand<T> {
    key: &'static str,
    expand: Expand,
    /// The deserializer or visitor to forward to.
    inner: T,
}

impl<'de, D: Deserializer<'de>> Deserializer<'de> for Shorthand<D> {
    type Error = D::Error;

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, D::Error> {
        self.inner.deserialize_any(Shorthand {
            key: self.key,
            expand: self.expand,
            inner: visitor,
        })
    }

    serde::forward_to_deserialize_any! {
        bool i8 i16 i32 i64 u8 u16 u32 u64 f32 f64 char str string bytes byte_buf option unit
        unit_struct newtype_struct seq tuple tuple_struct map struct enum identifier ignored_any
    }
}

impl<'de, V: Visitor<'de>> Visitor<'de> for Shorthand<V> {
    type Value = V::Value;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.inner.expecting(f)
    }

    fn visit_str<E: de::Error>(self, word: &str) -> Result<V::Value, E> {
        if let Some(map) = (self.expand)(word) {
            let visited = self.inner.visit_map(MapDeserializer::new(map.into_iter()));
            return visited.map_err(E::custom);
        }
        let map = MapDeserializer::new(iter::once((self.key, word)));
        self.inner.visit_map(map)
    }

    fn visit_map<A: MapAccess<'de>>(self, map: A) -> Result<V::Value, A::Error> {
        self.inner.visit_map(map)
    }
}
