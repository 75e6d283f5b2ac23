//! Deserializes the tree of a document. The expected type decides how a value is read:
//!
//! | expected | also accepted |
//! | --- | --- |
//! | a boolean | `yes`, `no`, `on`, `off`, with or without quotes |
//! | a number | `"5"`, `5.0`, `1_000` |
//! | a list | a single item, or items with commas: `n1, n2` |
//! | an enum | a word, or a map with one key |

use std::fmt::{self, Write as _};

use serde::de::value::{MapAccessDeserializer, StrDeserializer};
use serde::de::{
    self, DeserializeOwned, DeserializeSeed, Deserializer, Error as _, Unexpected, Visitor,
};
use serde_json::Number;

use crate::tree::{Content, Node, Place};
use crate::{WORD, scalar};

/// The hint for `{{ name }}`, which YAML reads as a map whose key is a map.
const QUOTE_TEMPLATE: &str = "put a template in quotes: \"{{ name }}\"";

/// Why a document does not fit a type.
#[derive(Debug, thiserror::Error)]
#[error("{message}")]
pub(crate) struct Mismatch {
    /// Begins with the path of the value, once `place` is known.
    pub(crate) message: String,
    pub(crate) place: Option<Place>,
    pub(crate) hint: Option<&'static str>,
}

impl de::Error for Mismatch {
    fn custom<T: fmt::Display>(message: T) -> Self {
        Mismatch {
            message: message.to_string(),
            place: None,
            hint: None,
        }
    }
}

impl Mismatch {
    /// Adds a position, unless an inner value has supplied one.
    fn at(mut self, place: Place, path: &str) -> Self {
        if self.place.is_none() {
            self.place = Some(place);
            if !path.is_empty() {
                self.message = format!("{path}: {}", self.message);
            }
        }
        self
    }
}

pub(crate) fn read<T: DeserializeOwned>(document: &Node) -> Result<T, Mismatch> {
    let reader = Reader {
        node: document,
        parent: None,
        role: Role::Document,
    };
    reader.read(std::marker::PhantomData)
}

/// A value, and the way to it.
#[derive(Clone, Copy)]
struct Reader<'a> {
    node: &'a Node,
    parent: Option<&'a Reader<'a>>,
    role: Role<'a>,
}

#[derive(Clone, Copy)]
enum Role<'a> {
    Document,
    Key,
    /// The value of this key.
    Value(&'a str),
    Item(usize),
}

impl<'a> Reader<'a> {
    fn child(&'a self, node: &'a Node, role: Role<'a>) -> Self {
        let parent = Some(self);
        Reader { node, parent, role }
    }

    /// A path such as `faults[0].kill`.
    fn path(&self) -> String {
        let mut path = self.parent.map(Reader::path).unwrap_or_default();
        let _ = match self.role {
            Role::Value(key) if path.is_empty() => write!(path, "{key}"),
            Role::Value(key) => write!(path, ".{key}"),
            Role::Item(index) => write!(path, "[{index}]"),
            Role::Document | Role::Key => Ok(()),
        };
        path
    }

    fn read<'de, S: DeserializeSeed<'de>>(self, seed: S) -> Result<S::Value, Mismatch> {
        let value = seed.deserialize(self);
        value.map_err(|error| error.at(self.node.place, &self.path()))
    }

    fn wrong_type(&self, expected: &dyn de::Expected) -> Mismatch {
        let found = match &self.node.content {
            _ if self.node.is_null() => Unexpected::Unit,
            Content::Plain(text) | Content::Text(text) => Unexpected::Str(text),
            Content::List(_) => Unexpected::Seq,
            Content::Map(_) => Unexpected::Map,
        };
        let mut error = Mismatch::invalid_type(found, expected);
        if let Content::Map(entries) = &self.node.content
            && let [(key, _)] = &entries[..]
            && matches!(key.content, Content::Map(_))
        {
            error.hint = Some(QUOTE_TEMPLATE);
        }
        error
    }

    fn list<'de, V: Visitor<'de>>(self, items: &[Node], visitor: V) -> Result<V::Value, Mismatch> {
        let mut rest = Items {
            list: &self,
            items: items.iter().enumerate(),
        };
        let value = visitor.visit_seq(&mut rest)?;
        match rest.items.len() {
            0 => Ok(value),
            more => {
                let expected = format!("{} items", items.len() - more);
                Err(Mismatch::invalid_length(items.len(), &expected.as_str()))
            }
        }
    }

    fn map<T>(
        self,
        entries: &[(Node, Node)],
        visit: impl FnOnce(&mut Entries<'_>) -> Result<T, Mismatch>,
    ) -> Result<T, Mismatch> {
        let mut rest = Entries {
            map: &self,
            rest: entries.iter(),
            current: None,
        };
        // An error between a key and its value is about the key, such as a duplicate one.
        visit(&mut rest).map_err(|error| match rest.current {
            Some((key, _)) => error.at(key.place, &self.path()),
            None => error,
        })
    }

    fn number<'de, V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Mismatch> {
        match self.node.text().and_then(scalar::number) {
            Some(number) => visit_number(&number, visitor),
            None => Err(self.wrong_type(&visitor)),
        }
    }

    /// Rejects a word of a command that stands for a list, unless it is the whole command.
    fn check_word(&self) -> Result<(), Mismatch> {
        let Some((list, text)) = self.parent.and_then(|it| Some((it, it.node.text()?))) else {
            return Ok(());
        };
        let is_one_word = !text.contains(|it: char| it.is_whitespace() || it == ',');
        let among_others = list.parent.map(|outer| &outer.node.content);
        if is_one_word && !matches!(among_others, Some(Content::List(all)) if all.len() > 1) {
            return Ok(());
        }
        let why = "expected a command as a list of its words, such as `[mkdir, -p, /srv/db]`";
        Err(Mismatch::custom(why).at(list.node.place, &list.path()))
    }
}

fn visit_number<'de, V: Visitor<'de>>(number: &Number, visitor: V) -> Result<V::Value, Mismatch> {
    match (number.as_u64(), number.as_i64()) {
        (Some(number), _) => visitor.visit_u64(number),
        (_, Some(number)) => visitor.visit_i64(number),
        _ => visitor.visit_f64(number.as_f64().unwrap_or(f64::NAN)),
    }
}

/// Gives a scalar without quotes the type that it has in YAML 1.2.
fn visit_plain<'de, V: Visitor<'de>>(text: &str, visitor: V) -> Result<V::Value, Mismatch> {
    match text {
        "true" | "True" | "TRUE" => visitor.visit_bool(true),
        "false" | "False" | "FALSE" => visitor.visit_bool(false),
        _ => match scalar::plain_number(text) {
            Some(number) => visit_number(&number, visitor),
            None => visitor.visit_str(text),
        },
    }
}

/// Implements methods of a deserializer by another one.
macro_rules! same_as {
    ($other:ident: $($method:ident)*) => {
        $(fn $method<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Mismatch> {
            self.$other(visitor)
        })*
    };
}

impl<'de> Deserializer<'de> for Reader<'_> {
    type Error = Mismatch;

    same_as!(number: deserialize_i8 deserialize_i16 deserialize_i32 deserialize_i64 deserialize_u8
        deserialize_u16 deserialize_u32 deserialize_u64 deserialize_f32 deserialize_f64);
    same_as!(deserialize_str: deserialize_char deserialize_string deserialize_identifier);
    serde::forward_to_deserialize_any! { bytes byte_buf unit unit_struct }

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Mismatch> {
        if let Some(tag) = &self.node.tag {
            let mut untagged = self.node.clone();
            untagged.tag = None;
            let tag = Node::new(self.node.place, Content::Text(tag.clone()));
            let tagged = self.map(&[(tag, untagged)], |entry| {
                visitor.visit_enum(MapAccessDeserializer::new(entry))
            });
            let hint = Some("`!` begins a tag in YAML; put the value in quotes");
            return tagged.map_err(|error| Mismatch { hint, ..error });
        }
        match &self.node.content {
            _ if self.node.is_null() => visitor.visit_unit(),
            Content::Plain(text) => visit_plain(text, visitor),
            Content::Text(text) => visitor.visit_str(text),
            Content::List(items) => self.list(items, visitor),
            Content::Map(entries) => self.map(entries, |entries| visitor.visit_map(entries)),
        }
    }

    fn deserialize_bool<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Mismatch> {
        match self.node.text().and_then(scalar::boolean) {
            Some(value) => visitor.visit_bool(value),
            None => Err(self.wrong_type(&"`true` or `false`")),
        }
    }

    fn deserialize_str<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Mismatch> {
        match self.node.text() {
            Some(text) => visitor.visit_str(text),
            None => Err(self.wrong_type(&visitor)),
        }
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Mismatch> {
        if self.node.is_null() {
            visitor.visit_none()
        } else {
            visitor.visit_some(self)
        }
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(
        self,
        name: &'static str,
        visitor: V,
    ) -> Result<V::Value, Mismatch> {
        if name == WORD {
            self.check_word()?;
        }
        visitor.visit_newtype_struct(self)
    }

    fn deserialize_seq<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Mismatch> {
        match &self.node.content {
            Content::List(items) => self.list(items, visitor),
            _ if self.node.is_null() || self.node.text() == Some("") => self.list(&[], visitor),
            Content::Plain(text) if text.contains(',') && !text.contains('{') => {
                let item = |text: &str| Node::new(self.node.place, Content::Plain(text.into()));
                self.list(&scalar::items(text).map(item).collect::<Vec<_>>(), visitor)
            }
            Content::Plain(text) | Content::Text(text) if text.contains(',') => {
                Err(Mismatch::custom(
                    "this can be one item or several; write `[a, b]`, or `[\"a, b\"]` for one",
                ))
            }
            _ => self.list(std::slice::from_ref(self.node), visitor),
        }
    }

    fn deserialize_tuple<V: Visitor<'de>>(self, _: usize, it: V) -> Result<V::Value, Mismatch> {
        self.deserialize_seq(it)
    }

    fn deserialize_tuple_struct<V: Visitor<'de>>(
        self,
        _: &'static str,
        _: usize,
        visitor: V,
    ) -> Result<V::Value, Mismatch> {
        self.deserialize_seq(visitor)
    }

    fn deserialize_map<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Mismatch> {
        match &self.node.content {
            Content::Map(entries) => self.map(entries, |entries| visitor.visit_map(entries)),
            _ if self.node.is_null() => self.map(&[], |entries| visitor.visit_map(entries)),
            _ => Err(self.wrong_type(&visitor)),
        }
    }

    fn deserialize_struct<V: Visitor<'de>>(
        self,
        _: &'static str,
        _: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Mismatch> {
        self.deserialize_map(visitor)
    }

    fn deserialize_enum<V: Visitor<'de>>(
        self,
        _: &'static str,
        variants: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Mismatch> {
        match &self.node.content {
            Content::Plain(word) | Content::Text(word) => {
                visitor.visit_enum(StrDeserializer::new(word))
            }
            Content::Map(entries) if entries.len() == 1 => self.map(entries, |entry| {
                visitor.visit_enum(MapAccessDeserializer::new(entry))
            }),
            _ => {
                let expected = format!("exactly one of `{}`", variants.join("`, `"));
                Err(self.wrong_type(&expected.as_str()))
            }
        }
    }

    fn deserialize_ignored_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Mismatch> {
        visitor.visit_unit()
    }
}

struct Items<'a> {
    list: &'a Reader<'a>,
    items: std::iter::Enumerate<std::slice::Iter<'a, Node>>,
}

impl<'de> de::SeqAccess<'de> for Items<'_> {
    type Error = Mismatch;

    fn next_element_seed<S: DeserializeSeed<'de>>(
        &mut self,
        seed: S,
    ) -> Result<Option<S::Value>, Mismatch> {
        let next = self.items.next();
        next.map(|(index, item)| self.list.child(item, Role::Item(index)).read(seed))
            .transpose()
    }
}

struct Entries<'a> {
    map: &'a Reader<'a>,
    rest: std::slice::Iter<'a, (Node, Node)>,
    /// The entry whose key has been read, but not its value.
    current: Option<&'a (Node, Node)>,
}

impl<'de> de::MapAccess<'de> for Entries<'_> {
    type Error = Mismatch;

    fn next_key_seed<S: DeserializeSeed<'de>>(
        &mut self,
        seed: S,
    ) -> Result<Option<S::Value>, Mismatch> {
        self.current = self.rest.next();
        let Some((key, value)) = self.current else {
            return Ok(None);
        };
        let read = self.map.child(key, Role::Key).read(seed);
        read.map(Some).map_err(|mut error| {
            if matches!(key.content, Content::Map(_)) {
                error.hint = Some(QUOTE_TEMPLATE);
            } else if value.text() == Some("")
                && key.place != self.map.node.place
                && key.place.line == self.map.node.place.line
            {
                error.hint = Some("inside `{…}`, a comma ends a value; write a list as `[a, b]`");
            }
            error
        })
    }

    fn next_value_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<S::Value, Mismatch> {
        let (key, value) = self.current.take().expect("a value follows its key");
        let role = Role::Value(key.text().unwrap_or("?"));
        self.map.child(value, role).read(seed)
    }
}
