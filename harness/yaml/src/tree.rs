//! A YAML document as a tree in which every value has its position.
//!
//! Aliases and merge keys are resolved here, within a budget: a short text with aliases can describe
//! a document of any size.

use std::cell::RefCell;
use std::collections::{HashMap, HashSet, VecDeque};
use std::rc::Rc;

use granit_parser::{ErrorKind, Event, Marker, Parser, ScalarStyle, ScanError, Tag};

/// The maximum depth of lists and maps.
const DEPTH_MAX: usize = 128;

/// The maximum size that aliases add to a document.
const REPEATED_BYTES_MAX: usize = 8 << 20;

/// The size that a value counts for, besides its text.
const VALUE_BYTES: usize = 16;

/// The number of documents that each thread keeps.
const CACHED_MAX: usize = 8;

/// Stand-ins for the braces of `${name}`, which the parser would take for those of a map.
const BRACES: [char; 2] = ['\u{e000}', '\u{e001}'];

/// A step of a path into a document.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Step {
    Key(String),
    Index(usize),
}

impl From<&str> for Step {
    fn from(key: &str) -> Self {
        Step::Key(key.to_owned())
    }
}

impl From<usize> for Step {
    fn from(index: usize) -> Self {
        Step::Index(index)
    }
}

/// A position in a text. Lines and columns are counted from 1.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Place {
    pub line: usize,
    /// In characters.
    pub column: usize,
}

impl Place {
    fn of(marker: &Marker) -> Place {
        let (line, column) = (marker.line().max(1), marker.col() + 1);
        Place { line, column }
    }
}

/// Why a text is not a YAML document.
#[derive(Debug)]
pub(crate) struct Malformed {
    pub(crate) place: Place,
    pub(crate) message: String,
}

impl Malformed {
    fn at(place: Place, message: impl Into<String>) -> Self {
        let message = message.into();
        Malformed { place, message }
    }

    fn of(error: &ScanError, text: &str) -> Self {
        let mut place = Place::of(error.marker());
        // The parser blames the value before a line that is indented with a tab.
        if matches!(error.kind(), ErrorKind::TabInPlainScalar) {
            let mut later = text.lines().zip(1..).skip(place.line);
            let tabbed = later.find(|(text, _)| text.trim_start_matches(' ').starts_with('\t'));
            place = tabbed.map_or(place, |(_, line)| Place { line, column: 1 });
        }
        Malformed::at(place, error.info())
    }
}

/// A value of a document. Its copies share their content.
#[derive(Debug, Clone)]
pub(crate) struct Node {
    pub(crate) place: Place,
    pub(crate) content: Content,
    /// A tag that YAML itself does not define, without its `!`.
    pub(crate) tag: Option<Rc<str>>,
    /// The size of the value with all aliases expanded.
    bytes: usize,
    depth: usize,
}

#[derive(Debug, Clone)]
pub(crate) enum Content {
    /// A scalar without quotes, which may be a number, a boolean or null.
    Plain(Rc<str>),
    /// A scalar in quotes or in a block.
    Text(Rc<str>),
    List(Rc<[Node]>),
    Map(Rc<[(Node, Node)]>),
}

impl Node {
    /// The value that JSON data has as a document.
    pub(crate) fn of_json(value: &serde_json::Value) -> Node {
        use serde_json::Value;
        let node = |content| Node::new(Place { line: 1, column: 1 }, content);
        node(match value {
            // Only a scalar without quotes can stand for a list: `n1, n2`.
            Value::String(text) if text.contains(',') => Content::Plain(text.as_str().into()),
            Value::String(text) => Content::Text(text.as_str().into()),
            Value::Array(items) => Content::List(items.iter().map(Node::of_json).collect()),
            Value::Object(keys) => {
                let key = |name: &str| node(Content::Text(name.into()));
                let entries = keys.iter().map(|(name, it)| (key(name), Node::of_json(it)));
                Content::Map(entries.collect())
            }
            scalar => Content::Plain(scalar.to_string().into()),
        })
    }

    pub(crate) fn new(place: Place, content: Content) -> Node {
        let children: Vec<&Node> = match &content {
            Content::Plain(_) | Content::Text(_) => Vec::new(),
            Content::List(items) => items.iter().collect(),
            Content::Map(entries) => entries.iter().flat_map(|(key, it)| [key, it]).collect(),
        };
        let bytes = match &content {
            Content::Plain(text) | Content::Text(text) => text.len(),
            _ => children.iter().map(|child| child.bytes).sum(),
        };
        let depth = children.iter().map(|child| child.depth + 1).max();
        Node {
            place,
            tag: None,
            bytes: VALUE_BYTES + bytes,
            depth: depth.unwrap_or(0),
            content,
        }
    }

    /// The text of a scalar.
    pub(crate) fn text(&self) -> Option<&str> {
        match &self.content {
            Content::Plain(text) | Content::Text(text) => Some(text),
            Content::List(_) | Content::Map(_) => None,
        }
    }

    pub(crate) fn is_null(&self) -> bool {
        let nulls = ["", "~", "null", "Null", "NULL"];
        matches!(&self.content, Content::Plain(text) if nulls.contains(&&**text))
    }

    /// The value that a step leads to, with the position of its key or else its own. A single item
    /// stands for a list.
    pub(crate) fn child(&self, step: &Step) -> Option<(Place, &Node)> {
        match (&self.content, step) {
            (Content::Map(entries), Step::Key(wanted)) => {
                let found = entries.iter().rfind(|(key, _)| key.text() == Some(wanted));
                found.map(|(key, value)| (key.place, value))
            }
            (Content::List(items), Step::Index(index)) => {
                items.get(*index).map(|item| (item.place, item))
            }
            (_, Step::Index(0)) => Some((self.place, self)),
            _ => None,
        }
    }
}

/// Like [`parse`], for a text that is read again and again. A search plans hundreds of playbooks with one system file.
pub(crate) fn cached(text: &str) -> Result<Node, Malformed> {
    thread_local! {
        /// The most recently used comes first.
        static RECENT: RefCell<VecDeque<(String, Node)>> = RefCell::default();
    }
    RECENT.with_borrow_mut(|recent| {
        let at = recent.iter().position(|it| it.0 == text);
        let entry = match at.and_then(|at| recent.remove(at)) {
            Some(entry) => entry,
            None => (text.to_owned(), parse(text)?),
        };
        recent.push_front(entry);
        recent.truncate(CACHED_MAX);
        Ok(recent[0].1.clone())
    })
}

/// Parses a text with one document. Empty documents before and after it are ignored.
pub(crate) fn parse(text: &str) -> Result<Node, Malformed> {
    let text = text.strip_prefix('\u{feff}').unwrap_or(text);
    let masked = masked(text);
    let mut builder = Builder {
        is_masked: masked.is_some(),
        ..Builder::default()
    };
    let options = granit_parser::options! { block_scalar_eof_without_line_feed: true };
    for event in Parser::new_from_str_with_options(masked.as_deref().unwrap_or(text), options) {
        let (event, span) = event.map_err(|error| Malformed::of(&error, text))?;
        builder.add(event, Place::of(&span.start))?;
    }
    let empty = || Node::new(Place { line: 1, column: 1 }, Content::Plain("".into()));
    Ok(builder.document.unwrap_or_else(empty))
}

/// Replaces the braces of each `${name}`, so that it can stand inside `{…}` and `[…]`. None if the
/// text has no parameter, or has the stand-ins already.
fn masked(text: &str) -> Option<String> {
    if !text.contains("${") || text.contains(BRACES) {
        return None;
    }
    let is_of_name = |it: char| it.is_alphanumeric() || "_-.".contains(it);
    let mut parts = text.split("${");
    let mut masked = parts.next()?.to_owned();
    for part in parts {
        let (name, rest) = part.split_at(part.len() - part.trim_start_matches(is_of_name).len());
        match rest.strip_prefix('}') {
            Some(rest) => {
                masked.extend(['$', BRACES[0]]);
                masked.push_str(name);
                masked.push(BRACES[1]);
                masked.push_str(rest);
            }
            None => masked.extend(["${", part]),
        }
    }
    Some(masked)
}

#[derive(Default)]
struct Builder {
    /// The lists and maps that have begun, from the outermost.
    open: Vec<Open>,
    anchors: HashMap<usize, Node>,
    repeated_bytes: usize,
    is_masked: bool,
    document: Option<Node>,
}

struct Open {
    place: Place,
    anchor: usize,
    tag: Option<Rc<str>>,
    /// The items of a list, or the keys and values of a map in turn.
    children: Vec<Node>,
}

impl Builder {
    fn add(&mut self, event: Event<'_>, place: Place) -> Result<(), Malformed> {
        match event {
            Event::Scalar {
                value,
                style,
                anchor_id,
                tag,
                ..
            } => {
                let mut text = value.into_owned();
                if self.is_masked {
                    text = text.replace(BRACES[0], "{").replace(BRACES[1], "}");
                }
                let content = match (style, tag.as_deref().and_then(Tag::core_suffix)) {
                    (ScalarStyle::Plain { implicit: true, .. }, _) => Content::Plain("".into()),
                    (_, Some("int" | "float" | "bool" | "null"))
                    | (ScalarStyle::Plain { .. }, None) => Content::Plain(text.into()),
                    _ => Content::Text(text.into()),
                };
                let node = Node {
                    tag: own_tag(tag.as_deref()),
                    ..Node::new(place, content)
                };
                self.complete(node, anchor_id)
            }
            Event::SequenceStart { anchor_id, tag, .. }
            | Event::MappingStart { anchor_id, tag, .. } => {
                self.open.push(Open {
                    place,
                    anchor: anchor_id,
                    tag: own_tag(tag.as_deref()),
                    children: Vec::new(),
                });
                Ok(())
            }
            Event::SequenceEnd { .. } => self.close(|items| Ok(Content::List(items.into()))),
            Event::MappingEnd { .. } => self.close(|children| merged(&children)),
            Event::Alias { anchor_id, .. } => {
                let Some(node) = self.anchors.get(&anchor_id).cloned() else {
                    return Err(Malformed::at(place, "this alias is part of its own anchor"));
                };
                self.repeated_bytes += node.bytes;
                if self.repeated_bytes > REPEATED_BYTES_MAX {
                    let mebibytes = REPEATED_BYTES_MAX >> 20;
                    let why =
                        format!("repetition limit exceeded: aliases add over {mebibytes} MiB");
                    return Err(Malformed::at(place, why));
                }
                self.complete(Node { place, ..node }, 0)
            }
            _ => Ok(()),
        }
    }

    fn close(
        &mut self,
        content: impl FnOnce(Vec<Node>) -> Result<Content, Malformed>,
    ) -> Result<(), Malformed> {
        let open = self.open.pop().expect("the parser ends only what it began");
        let node = Node {
            tag: open.tag,
            ..Node::new(open.place, content(open.children)?)
        };
        self.complete(node, open.anchor)
    }

    /// Adds a value to its parent. `anchor` is 0 if it has none.
    fn complete(&mut self, node: Node, anchor: usize) -> Result<(), Malformed> {
        if node.depth > DEPTH_MAX {
            let why = format!("more than {DEPTH_MAX} levels of lists and maps");
            return Err(Malformed::at(node.place, why));
        }
        if anchor != 0 {
            self.anchors.insert(anchor, node.clone());
        }
        match (self.open.last_mut(), &self.document) {
            (Some(parent), _) => parent.children.push(node),
            (None, _) if node.is_null() => {}
            (None, None) => self.document = Some(node),
            (None, Some(_)) => {
                let why = "a second document begins here; remove the `---` before it, or move it to \
                           a file of its own";
                return Err(Malformed::at(node.place, why));
            }
        }
        Ok(())
    }
}

fn own_tag(tag: Option<&Tag>) -> Option<Rc<str>> {
    let tag = tag.filter(|tag| tag.handle() == "!" && !tag.suffix().is_empty())?;
    Some(tag.suffix().into())
}

/// The map of these keys and values. The key `<<` adds the keys that are missing from another map,
/// or from a list of maps, of which the first with a key wins.
fn merged(children: &[Node]) -> Result<Content, Malformed> {
    let is_merge = |key: &Node| matches!(&key.content, Content::Plain(key) if &**key == "<<");
    let (pairs, _) = children.as_chunks::<2>();
    let own = pairs.iter().filter(|[key, _]| !is_merge(key));
    let mut known: HashSet<&str> = own.filter_map(|[key, _]| key.text()).collect();
    let mut entries = Vec::new();
    for [key, value] in pairs {
        if !is_merge(key) {
            entries.push((key.clone(), value.clone()));
            continue;
        }
        let maps = match &value.content {
            Content::List(maps) => maps,
            _ => std::slice::from_ref(value),
        };
        for map in maps {
            let Content::Map(more) = &map.content else {
                let why = "`<<` merges a map, such as `*defaults`, or a list of maps";
                return Err(Malformed::at(map.place, why));
            };
            for entry in more.iter() {
                if entry.0.text().is_none_or(|key| known.insert(key)) {
                    entries.push(entry.clone());
                }
            }
        }
    }
    Ok(Content::Map(entries.into()))
}
