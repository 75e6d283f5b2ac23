//! Merges a document with those that it extends into a single text.
//!
//! Maps are merged key by key, and null removes a key. Anything else replaces the inherited value. In a
//! list, the item `...` stands for the inherited items. Each value remembers where it was written, so
//! that an error in the merged text points into the right file.

use std::collections::{BTreeMap, HashSet};
use std::fmt::Write as _;

use crate::source::{Place, Source, Step, YamlError};
use crate::tree::{Content, Node};

/// The key that names the next layer. The merged text does not have it.
const EXTENDS: &str = "extends";

/// The item that stands for the inherited items of a list.
pub const INHERITED: &str = "...";

/// Documents that were merged into one.
#[derive(Debug)]
pub struct Merged {
    /// The merged text, under the name of the first layer.
    pub source: Source,
    /// Each layer extends the next.
    pub layers: Vec<Source>,
    /// By the line and the column in the merged text.
    origins: BTreeMap<(usize, usize), Origin>,
}

#[derive(Clone, Copy, Debug)]
struct Origin {
    layer: usize,
    place: Place,
}

#[derive(Clone, Debug)]
struct Item {
    origin: Origin,
    value: Value,
}

#[derive(Clone, Debug)]
enum Value {
    /// As it is written in the merged text.
    Scalar(String),
    List(Vec<Item>),
    Map(Vec<Entry>),
}

#[derive(Clone, Debug)]
struct Entry {
    name: String,
    key: Origin,
    item: Item,
}

impl Merged {
    /// Merges layers, each of which extends the next. The values in the top-level map `free_form` are
    /// not merged, and can be null.
    pub fn of(layers: Vec<Source>, free_form: &str) -> Result<Merged, YamlError> {
        let mut document = None;
        for (index, source) in layers.iter().enumerate().rev() {
            let layer = Layer {
                index,
                source,
                free_form,
            };
            let tree = source.tree()?;
            document = Some(match document {
                None => layer.copy(&tree)?,
                base => layer.merge(base, &tree, &[])?,
            });
        }
        let mut document = document.expect("there is a layer");
        if let Value::Map(entries) = &mut document.value {
            entries.retain(|entry| entry.name != EXTENDS);
        }
        let mut writer = Writer::default();
        writer.block(&document, 0);
        let (file, text) = (layers[0].file.clone(), writer.text);
        Ok(Merged {
            source: Source { file, text },
            layers,
            origins: writer.origins,
        })
    }

    /// Moves an error in the merged text to the place where its value was written.
    pub fn locate(&self, error: YamlError) -> YamlError {
        match error.place.and_then(|place| self.origin(place)) {
            Some(Origin { layer, place }) => {
                self.layers[layer].at(Some(place), error.message, error.hint)
            }
            None => error,
        }
    }

    /// The last layer that has written the key at `path`.
    pub fn layer_of(&self, path: &[Step]) -> &Source {
        let origin = self.source.place(path).and_then(|it| self.origin(it));
        &self.layers[origin.map_or(0, |origin| origin.layer)]
    }

    fn origin(&self, place: Place) -> Option<Origin> {
        let mut before = self.origins.range(..=(place.line, place.column));
        before.next_back().map(|(_, origin)| *origin)
    }
}

struct Layer<'a> {
    index: usize,
    source: &'a Source,
    free_form: &'a str,
}

impl Layer<'_> {
    fn origin(&self, node: &Node) -> Origin {
        let (layer, place) = (self.index, node.place);
        Origin { layer, place }
    }

    fn error(&self, node: &Node, message: &str, hint: Option<&str>) -> YamlError {
        let hint = hint.map(str::to_owned);
        self.source.at(Some(node.place), message.to_owned(), hint)
    }

    fn name<'n>(&self, key: &'n Node) -> Result<&'n str, YamlError> {
        let hint = Some("put a template in quotes: \"{{ name }}\"");
        key.text()
            .ok_or_else(|| self.error(key, "expected a word as the key", hint))
    }

    /// A value as it is written.
    fn copy(&self, node: &Node) -> Result<Item, YamlError> {
        if node.tag.is_some() {
            let hint = Some("`!` begins a tag in YAML; put the value in quotes");
            return Err(self.error(node, "unexpected tag", hint));
        }
        let value = match &node.content {
            Content::Plain(text) if !text.contains('\n') => Value::Scalar(text.to_string()),
            Content::Plain(text) | Content::Text(text) => Value::Scalar(quoted(text)),
            Content::List(items) => {
                let items = items.iter().map(|item| self.copy(item));
                Value::List(items.collect::<Result<_, _>>()?)
            }
            Content::Map(entries) => {
                let entries = entries.iter().map(|(key, value)| {
                    Ok(Entry {
                        name: self.name(key)?.to_owned(),
                        key: self.origin(key),
                        item: self.copy(value)?,
                    })
                });
                Value::Map(entries.collect::<Result<_, YamlError>>()?)
            }
        };
        let origin = self.origin(node);
        Ok(Item { origin, value })
    }

    fn merge(&self, base: Option<Item>, node: &Node, path: &[&str]) -> Result<Item, YamlError> {
        let is_free_form = matches!(path, [first, _] if *first == self.free_form);
        let value = match &node.content {
            _ if node.tag.is_some() => return self.copy(node),
            Content::Map(entries) if !is_free_form => {
                let inherited = match base.map(|base| base.value) {
                    Some(Value::Map(entries)) => entries,
                    _ => Vec::new(),
                };
                Value::Map(self.merge_entries(inherited, entries, path)?)
            }
            Content::List(items) => {
                let mut inherited = base.map(Item::into_items).unwrap_or_default();
                let mut all = Vec::new();
                for item in items.iter() {
                    if matches!(&item.content, Content::Plain(text) if &**text == INHERITED) {
                        all.append(&mut inherited);
                    } else {
                        all.push(self.copy(item)?);
                    }
                }
                Value::List(all)
            }
            _ => return self.copy(node),
        };
        let origin = self.origin(node);
        Ok(Item { origin, value })
    }

    /// Inherited keys keep their order, and new ones follow.
    fn merge_entries(
        &self,
        mut all: Vec<Entry>,
        own: &[(Node, Node)],
        path: &[&str],
    ) -> Result<Vec<Entry>, YamlError> {
        let mut seen = HashSet::new();
        for (key, value) in own {
            let name = self.name(key)?;
            if !seen.insert(name) {
                return Err(self.error(key, &format!("duplicate key `{name}`"), None));
            }
            let at = all.iter().rposition(|entry| entry.name == name);
            let base = at.map(|at| all.remove(at).item);
            if base.is_some() && value.is_null() && path != [self.free_form] {
                continue;
            }
            let entry = Entry {
                name: name.to_owned(),
                key: self.origin(key),
                item: self.merge(base, value, &[path, &[name]].concat())?,
            };
            all.insert(at.unwrap_or(all.len()), entry);
        }
        Ok(all)
    }
}

impl Item {
    /// The items of a list. A single value stands for a list.
    fn into_items(self) -> Vec<Item> {
        match self.value {
            Value::List(items) => items,
            Value::Scalar(ref text) if ["", "~", "null"].contains(&text.as_str()) => Vec::new(),
            _ => vec![self],
        }
    }
}

/// Writes YAML in block style.
#[derive(Default)]
struct Writer {
    text: String,
    lines: usize,
    line_start: usize,
    origins: BTreeMap<(usize, usize), Origin>,
}

impl Writer {
    fn mark(&mut self, origin: Origin) {
        let column = self.text[self.line_start..].chars().count() + 1;
        self.origins.insert((self.lines + 1, column), origin);
    }

    fn end_line(&mut self) {
        self.text.push('\n');
        (self.lines, self.line_start) = (self.lines + 1, self.text.len());
    }

    fn block(&mut self, item: &Item, indent: usize) {
        match &item.value {
            Value::Scalar(_) => self.value(item, indent),
            Value::List(items) => {
                for item in items {
                    self.text.push_str(&" ".repeat(indent));
                    self.mark(item.origin);
                    self.text.push('-');
                    self.value(item, indent);
                }
            }
            Value::Map(entries) => {
                for Entry { name, key, item } in entries {
                    self.text.push_str(&" ".repeat(indent));
                    self.mark(*key);
                    let is_word = name.starts_with(char::is_alphabetic)
                        && name
                            .chars()
                            .all(|it| it.is_alphanumeric() || "_-.".contains(it));
                    self.text += &if is_word { name.clone() } else { quoted(name) };
                    self.text.push(':');
                    self.value(item, indent);
                }
            }
        }
    }

    /// Writes what follows a key or a dash.
    fn value(&mut self, item: &Item, indent: usize) {
        let inline = match &item.value {
            Value::Scalar(text) => text,
            Value::List(items) if items.is_empty() => "[]",
            Value::Map(entries) if entries.is_empty() => "{}",
            Value::List(_) | Value::Map(_) => {
                self.end_line();
                return self.block(item, indent + 2);
            }
        };
        self.text.push(' ');
        self.mark(item.origin);
        self.text.push_str(inline);
        self.end_line();
    }
}

/// A text in double quotes, on one line.
fn quoted(text: &str) -> String {
    let mut quoted = String::from('"');
    for letter in text.chars() {
        match letter {
            '"' | '\\' => quoted.extend(['\\', letter]),
            '\n' => quoted.push_str("\\n"),
            _ if letter.is_control()
                || "\u{2028}\u{2029}\u{feff}\u{fffe}\u{ffff}".contains(letter) =>
            {
                write!(quoted, "\\u{:04x}", u32::from(letter)).expect("a string can grow");
            }
            _ => quoted.push(letter),
        }
    }
    quoted + "\""
}
