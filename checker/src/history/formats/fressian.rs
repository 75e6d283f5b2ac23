//! Fressian, the binary notation in which Jepsen stores tests. Values become the same JSON as their
//! EDN would.

use serde_json::{Map, Value, json};

use super::edn::{self, DEPTH_MAX};
use crate::budget::Limits;
use crate::history::{ReadError, name};

/// Reads one value after another.
pub(super) struct Parser<'a> {
    bytes: &'a [u8],
    at: usize,
    /// The positions of cached values. A reference to one reads it again.
    cache: Vec<usize>,
    /// The tag and the number of fields of each structure.
    structures: Vec<(String, usize)>,
    is_rereading: bool,
    /// The number of bytes that may still be read, so that references cannot expand without bound.
    fuel: usize,
    limits: Limits,
}

impl<'a> Parser<'a> {
    pub(super) fn new(bytes: &'a [u8], limits: Limits) -> Self {
        const EXPANSION_MAX: usize = 100;
        Parser {
            bytes,
            at: 0,
            cache: Vec::new(),
            structures: Vec::new(),
            is_rereading: false,
            fuel: bytes.len().saturating_mul(EXPANSION_MAX),
            limits,
        }
    }

    /// The next value, or None at the end.
    pub(super) fn next(&mut self) -> Result<Option<Value>, ReadError> {
        const FOOTER: u8 = 0xcf;
        match self.bytes.get(self.at) {
            None | Some(&FOOTER) => Ok(None),
            Some(_) => self.value(0).map(Some),
        }
    }

    fn error(&self, problem: &str) -> ReadError {
        ReadError::Binary(format!("invalid Fressian at byte {}: {problem}", self.at))
    }

    fn take(&mut self, length: usize) -> Result<&'a [u8], ReadError> {
        let taken = self.bytes[self.at..].get(..length);
        let taken = taken.ok_or_else(|| self.error("the data is truncated"))?;
        let fuel = self.fuel.checked_sub(length);
        self.fuel = fuel.ok_or_else(|| self.error("too many references"))?;
        self.at += length;
        Ok(taken)
    }

    /// An integer with these high bits, followed by `length` bytes.
    fn integer(&mut self, high: i64, length: usize) -> Result<i64, ReadError> {
        let bytes = self.take(length)?.iter();
        Ok(bytes.fold(high, |sum, &byte| sum << 8 | i64::from(byte)))
    }

    fn count(&mut self, depth: u32) -> Result<usize, ReadError> {
        let count = self.value(depth)?.as_u64();
        Ok(count.ok_or_else(|| self.error("expected a length"))? as usize)
    }

    fn values(&mut self, count: usize, depth: u32) -> Result<Vec<Value>, ReadError> {
        (0..count).map(|_| self.value(depth)).collect()
    }

    fn value(&mut self, depth: u32) -> Result<Value, ReadError> {
        self.limits.tick()?;
        if depth >= DEPTH_MAX {
            return Err(self.error("values are nested too deeply"));
        }
        let (code, depth) = (self.take(1)?[0], depth + 1);
        let high = i64::from(code);
        // A length or a number in a cache, which is part of the code or follows it.
        let count = match code {
            0x80..=0x9f => usize::from(code - 0x80),
            0xa0..=0xaf => usize::from(code - 0xa0),
            0xd0..=0xd7 => usize::from(code - 0xd0),
            0xda..=0xe1 => usize::from(code - 0xda),
            0xe4..=0xeb => usize::from(code - 0xe4),
            0xb0..=0xb5 | 0xcc | 0xd8 | 0xd9 | 0xe2 | 0xe3 | 0xec | 0xf0 => self.count(depth)?,
            _ => 0,
        };
        Ok(match code {
            0x00..=0x3f | 0xff => code.cast_signed().into(),
            0x40..=0x5f => self.integer(high - 0x50, 1)?.into(),
            0x60..=0x6f => self.integer(high - 0x68, 2)?.into(),
            0x70..=0x7f => self
                .integer(high % 4 - 2, usize::from(code - 0x70) / 4 + 3)?
                .into(),
            0x80..=0x9f | 0xcc => self.cached(count, depth)?,
            0xa0..=0xaf | 0xf0 => {
                let known = self.structures.get(count).cloned();
                let (tag, fields) = known.ok_or_else(|| self.error("unknown structure"))?;
                structure(&tag, self.values(fields, depth)?)
            }
            0xb0..=0xb5 | 0xe4..=0xec => self.values(count, depth)?.into(),
            0xc0 => structure("map", self.values(1, depth)?),
            0xc1 => structure("set", self.values(1, depth)?),
            // A UUID, a regular expression, a URI or an instant.
            0xc3..=0xc5 | 0xc8 => self.value(depth)?,
            0xc6 => big_integer(self.value(depth)?),
            0xc7 => structure("bigdec", self.values(2, depth)?),
            0xc9 | 0xca => structure("name", self.values(2, depth)?),
            0xcd => {
                if !self.is_rereading {
                    self.cache.push(self.at);
                }
                self.value(depth)?
            }
            0xd0..=0xd7 | 0xd9 => self.take(count)?.into(),
            0xd8 => structure("chunks", vec![self.take(count)?.into(), self.value(depth)?]),
            0xda..=0xe1 | 0xe3 => text(self.take(count)?),
            0xe2 => structure("chunks", vec![text(self.take(count)?), self.value(depth)?]),
            0xed | 0xee => self.delimited_list(depth)?,
            0xef => self.new_structure(depth)?,
            0xf5 | 0xf6 => (code == 0xf5).into(),
            0xf7 => Value::Null,
            0xf8 => self.integer(0, 8)?.into(),
            0xf9 => float(f32::from_bits(self.integer(0, 4)? as u32).into()),
            0xfa => float(f64::from_bits(self.integer(0, 8)? as u64)),
            0xfb | 0xfc => float((code - 0xfb).into()),
            0xfe => {
                self.cache.clear();
                self.structures.clear();
                self.value(depth)?
            }
            _ => return Err(self.error("unknown code")),
        })
    }

    fn cached(&mut self, number: usize, depth: u32) -> Result<Value, ReadError> {
        let position = self.cache.get(number).copied();
        let position = position.ok_or_else(|| self.error("unknown reference"))?;
        let before = (self.at, self.is_rereading);
        (self.at, self.is_rereading) = (position, true);
        let value = self.value(depth);
        (self.at, self.is_rereading) = before;
        value
    }

    fn delimited_list(&mut self, depth: u32) -> Result<Value, ReadError> {
        const END: u8 = 0xfd;
        let mut items = Vec::new();
        while self.bytes.get(self.at) != Some(&END) {
            items.push(self.value(depth)?);
        }
        self.at += 1;
        Ok(items.into())
    }

    fn new_structure(&mut self, depth: u32) -> Result<Value, ReadError> {
        let (tag, fields) = (name(self.value(depth)?), self.count(depth)?);
        if !self.is_rereading {
            self.structures.push((tag.clone(), fields));
        }
        Ok(structure(&tag, self.values(fields, depth)?))
    }
}

/// The value of a structure of Clojure or Jepsen. Any other is the list of its fields.
fn structure(tag: &str, mut fields: Vec<Value>) -> Value {
    const OP: [&str; 6] = ["index", "time", "type", "process", "f", "value"];
    match (tag, fields.as_mut_slice()) {
        ("map", [Value::Array(items)]) => {
            let pairs = items.chunks_exact_mut(2);
            pairs.map(|it| (name(it[0].take()), it[1].take())).collect()
        }
        ("set" | "persistent-hash-set" | "persistent-sorted-set", items) => match items {
            [Value::Array(items)] => edn::set(std::mem::take(items)),
            [Value::Null] => json!([]),
            _ => edn::set(fields),
        },
        ("block-ref", [id]) => json!({"block-ref": id}),
        ("name", [Value::Null, value]) | ("record", [_, value]) | (_, [value]) => value.take(),
        ("name" | "ratio", [left, right]) => {
            format!("{}/{}", name(left.take()), name(right.take())).into()
        }
        ("chunks", [Value::String(start), Value::String(rest)]) => format!("{start}{rest}").into(),
        ("jepsen.history.Op", [known @ .., others]) => {
            let mut op: Map<_, _> = others
                .as_object_mut()
                .map(std::mem::take)
                .unwrap_or_default();
            op.extend(
                OP.map(String::from)
                    .into_iter()
                    .zip(known.iter_mut().map(Value::take)),
            );
            op.into()
        }
        _ => fields.into(),
    }
}

/// The integer of a list of bytes in two's complement, or the list if it exceeds 64 bits.
fn big_integer(bytes: Value) -> Value {
    let Some(list) = bytes.as_array().filter(|it| (1..=8).contains(&it.len())) else {
        return bytes;
    };
    let sign = -i64::from(list[0].as_i64() > Some(127));
    let list = list.iter().filter_map(Value::as_i64);
    list.fold(sign, |sum, byte| sum << 8 | byte).into()
}

/// Java's surrogate pairs are not UTF-8. They are escaped, so that different strings stay
/// different.
fn text(bytes: &[u8]) -> Value {
    str::from_utf8(bytes).map_or_else(|_| bytes.escape_ascii().to_string().into(), Value::from)
}

fn float(number: f64) -> Value {
    serde_json::Number::from_f64(number).map_or_else(|| format!("##{number}").into(), Value::from)
}
