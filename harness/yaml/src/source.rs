//! YAML files with precise error messages.
//!
//! Errors of the syntax, of types and of later checks become a [`YamlError`]. It shows the file, the
//! line with a caret under the column, what was expected, and a similar name if there is one.

use std::fmt;
use std::io::Read as _;
use std::path::{Path, PathBuf};

use serde::de::DeserializeOwned;
use serde_yaml::with::singleton_map_recursive;

use crate::reader;
use crate::tree::{self, Content, Node};
pub use crate::tree::{Place, Step};

/// The maximum size of a YAML file.
const TEXT_BYTES_MAX: usize = 1 << 20;

/// The maximum number of opening brackets.
const BRACKETS_MAX: usize = 10_000;

/// The maximum length of the line shown with an error.
const LINE_CHARS_MAX: usize = 160;

/// The maximum length of an error message, which may quote a value of the file.
const MESSAGE_CHARS_MAX: usize = 400;

/// Longer words get no suggestion, because comparing them is slow.
const WORD_BYTES_MAX: usize = 128;

/// Keys that only system files have.
const OF_SYSTEMS: [&str; 4] = ["daemon", "extends", "operations", "roles"];

/// Keys that only campaigns have.
const OF_CAMPAIGNS: [&str; 3] = ["playbooks", "rows", "runs"];

/// A YAML file and its content.
#[derive(Debug, Clone)]
pub struct Source {
    pub file: PathBuf,
    pub text: String,
}

/// An error in a YAML file, displayed with its position.
#[derive(Debug, Clone, thiserror::Error)]
pub struct YamlError {
    pub file: PathBuf,
    pub place: Option<Place>,
    /// The text of the line at `place`.
    pub line_text: String,
    pub message: String,
    pub hint: Option<String>,
}

impl fmt::Display for YamlError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.file.display())?;
        let Some(place) = self.place else {
            write!(f, ": {}", self.message)?;
            return self
                .hint
                .as_ref()
                .map_or(Ok(()), |hint| write!(f, "\n  = {hint}"));
        };
        writeln!(f, ":{}:{}: {}", place.line, place.column, self.message)?;
        let number = place.line.to_string();
        let margin = " ".repeat(number.len());
        writeln!(f, "{margin} |")?;
        let (skipped, shown) = window(&self.line_text, place.column);
        writeln!(f, "{number} | {shown}")?;
        let lead: String = shown
            .chars()
            .take(place.column - 1 - skipped)
            .map(|c| if c == '\t' { '\t' } else { ' ' })
            .collect();
        write!(f, "{margin} | {lead}^")?;
        if let Some(hint) = &self.hint {
            write!(f, "\n{margin} = {hint}")?;
        }
        Ok(())
    }
}

/// The kind of a YAML file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Document {
    Playbook,
    Matrix,
    System,
}

/// Cuts a long line. Returns the number of characters skipped, and the visible part.
fn window(line: &str, column: usize) -> (usize, String) {
    if line.chars().count() <= LINE_CHARS_MAX {
        return (0, line.to_owned());
    }
    let skipped = (column - 1).saturating_sub(LINE_CHARS_MAX / 2);
    (
        skipped,
        line.chars().skip(skipped).take(LINE_CHARS_MAX).collect(),
    )
}

impl Source {
    /// Determines the kind from keys that only one kind has.
    pub fn kind(&self) -> Result<Document, YamlError> {
        use std::collections::BTreeMap;
        let keys: BTreeMap<String, crate::Value> = self.parse()?;
        Ok(match () {
            () if OF_CAMPAIGNS.iter().any(|key| keys.contains_key(*key)) => Document::Matrix,
            () if OF_SYSTEMS.iter().any(|key| keys.contains_key(*key)) => Document::System,
            () => Document::Playbook,
        })
    }

    pub fn read(file: &Path) -> Result<Source, YamlError> {
        let empty = Source {
            file: file.to_owned(),
            text: String::new(),
        };
        let failed = |message| empty.at(None, message, None);
        let unreadable = |error: std::io::Error| failed(format!("cannot read the file: {error}"));
        // A pipe or a device has no size to check beforehand.
        let mut bytes = Vec::new();
        let opened = std::fs::File::open(file).map_err(unreadable)?;
        let read = opened
            .take(TEXT_BYTES_MAX as u64 + 1)
            .read_to_end(&mut bytes);
        if read.map_err(unreadable)? > TEXT_BYTES_MAX {
            return Err(failed(format!(
                "file too large: at most {TEXT_BYTES_MAX} bytes are allowed"
            )));
        }
        let (text, is_intact) = decode(&bytes);
        let source = Source { text, ..empty };
        if is_intact {
            return Ok(source);
        }
        let place = source.text.lines().zip(1..).find_map(|(text, line)| {
            let column = 1 + text
                .chars()
                .position(|it| it == char::REPLACEMENT_CHARACTER)?;
            Some(Place { line, column })
        });
        let hint = "save the file as UTF-8".to_owned();
        Err(source.at(place, "this is not UTF-8".into(), Some(hint)))
    }

    /// Deserializes the text. Errors include the position.
    pub fn parse<T: DeserializeOwned>(&self) -> Result<T, YamlError> {
        reader::read(&self.tree()?).map_err(|error| {
            let message = without_rust_terms(&error.message);
            let hint = self
                .odd_character(error.place)
                .or_else(|| suggestion(&message));
            self.at(error.place, message, hint.or(error.hint.map(str::to_owned)))
        })
    }

    pub(crate) fn tree(&self) -> Result<Node, YamlError> {
        let count = |bracket: char| self.text.matches(bracket).count();
        if count('[') + count('{') > BRACKETS_MAX {
            let message = format!("more than {BRACKETS_MAX} opening brackets");
            return Err(self.at(None, message, Some("use indentation instead".into())));
        }
        tree::cached(&self.text).map_err(|error| {
            let place = Some(error.place);
            self.at(place, error.message, self.odd_character(place))
        })
    }

    /// An error at the value that `path` leads to, or at its nearest existing parent.
    pub fn error(&self, path: &[Step], message: impl Into<String>) -> YamlError {
        self.at(self.place(path), message.into(), None)
    }

    /// The position of the last key of `path`, or of the value if the path ends in an index. If there
    /// is no such value, the position of its nearest existing parent.
    pub fn place(&self, path: &[Step]) -> Option<Place> {
        let document = self.tree().ok().filter(|it| !it.is_null())?;
        let (mut place, mut node) = (document.place, &document);
        for step in path {
            let Some(child) = node.child(step) else { break };
            (place, node) = child;
        }
        Some(place)
    }

    /// The scalar without quotes that `path` leads to, as it is written: `1.10` for the number 1.1.
    pub fn spelling(&self, path: &[Step]) -> Option<String> {
        let document = self.tree().ok()?;
        let mut steps = path.iter();
        let node = steps.try_fold(&document, |node, step| Some(node.child(step)?.1))?;
        match &node.content {
            Content::Plain(text) => Some(text.to_string()),
            _ => None,
        }
    }

    /// A hint if the line of an error has a character that is easily taken for another.
    fn odd_character(&self, place: Option<Place>) -> Option<String> {
        let line = self.text.lines().nth(place?.line - 1)?;
        // After `key:` and such a space, the parser notices nothing until the next line.
        let before = self.text.lines().nth(place?.line.saturating_sub(2))?;
        let hint = if line.trim_start_matches(' ').starts_with('\t') {
            "indent YAML with spaces, not tabs"
        } else if line.contains(['\u{a0}', '\u{202f}', '\u{200b}']) {
            "this line has a non-breaking or invisible space; type it again"
        } else if before.contains(":\u{a0}") {
            "the line before has a non-breaking space; type it again"
        } else if line.contains(['“', '”', '‘', '„']) {
            "this line has typographic quotes; use \" or '"
        } else {
            return None;
        };
        Some(hint.to_owned())
    }

    pub fn at(&self, place: Option<Place>, message: String, hint: Option<String>) -> YamlError {
        let line_text = place
            .and_then(|place| self.text.lines().nth(place.line - 1))
            .unwrap_or_default()
            .to_owned();
        // The parser reports the end of a line as a column past it.
        let place = place.map(|place| Place {
            column: place.column.min(line_text.chars().count() + 1),
            ..place
        });
        YamlError {
            file: self.file.clone(),
            place,
            line_text,
            message: shortened(message, MESSAGE_CHARS_MAX),
            hint,
        }
    }
}

/// Decodes UTF-8, or UTF-16 with a byte order mark. Lines end with LF in the result. The flag is false
/// if invalid characters were replaced.
fn decode(bytes: &[u8]) -> (String, bool) {
    let wide = |unit: fn([u8; 2]) -> u16| {
        let (pairs, odd) = bytes.as_chunks::<2>();
        let units: Vec<u16> = pairs.iter().copied().map(unit).collect();
        let is_intact = odd.is_empty() && String::from_utf16(&units).is_ok();
        (String::from_utf16_lossy(&units), is_intact)
    };
    let (text, is_intact) = match bytes {
        [0xff, 0xfe, ..] => wide(u16::from_le_bytes),
        [0xfe, 0xff, ..] => wide(u16::from_be_bytes),
        _ => (
            String::from_utf8_lossy(bytes).into_owned(),
            str::from_utf8(bytes).is_ok(),
        ),
    };
    let text = text.trim_start_matches('\u{feff}').replace("\r\n", "\n");
    (text.replace('\r', "\n"), is_intact)
}

/// Leaves out the middle of a text that is longer than `chars_max`.
pub fn shortened(text: String, chars_max: usize) -> String {
    let half = chars_max / 2;
    let start = text.char_indices().nth(half);
    let end = text.char_indices().rev().nth(half);
    match (start, end) {
        (Some((start, _)), Some((end, _))) if start < end => {
            format!("{} … {}", &text[..start], &text[end..])
        }
        _ => text,
    }
}

/// Serializes a value to YAML that [`Source::parse`] accepts.
pub fn write(value: &impl serde::Serialize) -> String {
    let mut text = Vec::new();
    let mut serializer = serde_yaml::Serializer::new(&mut text);
    singleton_map_recursive::serialize(value, &mut serializer).expect("plain data is YAML");
    String::from_utf8(text).expect("YAML is text")
}

/// Deserializes data with the conversions of [`Source::parse`], such as `yes` for true.
pub fn from_json<T: DeserializeOwned>(value: &serde_json::Value) -> Result<T, String> {
    reader::read(&Node::of_json(value)).map_err(|error| without_rust_terms(&error.message))
}

/// Replaces Rust terms in a message of serde.
fn without_rust_terms(message: &str) -> String {
    let mut text = message.to_owned();
    for (theirs, ours) in [
        ("expected usize", "expected a whole number"),
        ("expected u64", "expected a whole number"),
        ("expected u32", "expected a non-negative integer"),
        ("expected u16", "expected a whole number up to 65535"),
        ("expected u8", "expected a whole number up to 255"),
        ("expected i64", "expected a whole number"),
        ("expected f64", "expected a number"),
        ("expected a sequence", "expected a list"),
        ("invalid type: sequence", "invalid type: a list"),
        ("invalid type: map", "invalid type: a map"),
        ("invalid type: unit value", "invalid type: nothing"),
        ("unknown variant", "unknown word"),
    ] {
        text = text.replace(theirs, ours);
    }
    match text.split_once("expected struct ") {
        Some((before, _)) => format!("{before}expected a map of its keys"),
        None => text,
    }
}

/// "did you mean" for a message of the form "unknown … `x`, expected one of `a`, `b`".
fn suggestion(message: &str) -> Option<String> {
    let mut quoted = message.split('`').skip(1).step_by(2);
    let given = quoted.next().filter(|_| message.contains("unknown "))?;
    nearest(given, quoted).map(|near| format!("did you mean `{near}`?"))
}

/// The closest candidate, if `given` looks like a misspelling of it.
pub fn nearest<'a>(given: &str, candidates: impl Iterator<Item = &'a str>) -> Option<&'a str> {
    candidates
        .filter(|_| given.len() <= WORD_BYTES_MAX)
        .map(|candidate| (strsim::levenshtein(given, candidate), candidate))
        .filter(|(distance, candidate)| *distance <= candidate.chars().count().max(6) / 3)
        .min_by_key(|(distance, _)| *distance)
        .map(|(_, candidate)| candidate)
}

#[cfg(test)]
mod tests {
    use serde::Deserialize;

    use super::*;

    #[derive(Debug, Deserialize)]
    #[serde(deny_unknown_fields)]
    #[allow(dead_code)]
    struct Small {
        name: String,
        nodes: usize,
    }

    fn source(text: &str) -> Source {
        Source {
            file: "p.yaml".into(),
            text: text.to_owned(),
        }
    }

    #[test]
    fn an_unknown_key_is_shown_with_its_line_and_a_suggestion() {
        let error = source("name: x\nndoes: 3\n").parse::<Small>().unwrap_err();
        insta::assert_snapshot!(error, @r"
        p.yaml:2:1: unknown field `ndoes`, expected `name` or `nodes`
          |
        2 | ndoes: 3
          | ^
          = did you mean `nodes`?
        ");
    }

    #[test]
    fn data_is_converted_like_text() {
        let data = serde_json::json!(["yes", "5", "n1, n2", "007", null]);
        let read: (bool, u8, Vec<String>, String, Option<u8>) = from_json(&data).unwrap();
        let names = vec!["n1".into(), "n2".into()];
        assert_eq!(read, (true, 5, names, "007".into(), None));
        let error = from_json::<Small>(&serde_json::json!({"ndoes": 3})).unwrap_err();
        assert!(error.starts_with("unknown field `ndoes`"), "{error}");
    }

    #[test]
    fn nested_brackets_are_counted_before_they_are_parsed() {
        let error = source(&"[".repeat(100_000)).parse::<Small>().unwrap_err();
        assert!(error.message.contains("opening brackets"), "{error}");
    }

    #[test]
    fn a_number_of_a_million_digits_is_not_printed() {
        let text = format!("name: x\nnodes: {}\n", "1".repeat(1_000_000));
        let error = source(&text).parse::<Small>().unwrap_err().to_string();
        assert!(error.len() < 2_000, "{} bytes", error.len());
    }

    #[test]
    fn a_value_of_the_wrong_type_is_pointed_at() {
        let error = source("name: x\nnodes: many\n")
            .parse::<Small>()
            .unwrap_err();
        assert_eq!(error.place, Some(Place { line: 2, column: 8 }), "{error}");
    }

    #[test]
    fn a_path_resolves_to_its_value_or_the_nearest_parent() {
        let source = source("a:\n  - b: 1\n  - c: [x, y]\n");
        let place = |path: &[Step]| source.place(path).map(|p| (p.line, p.column));
        assert_eq!(
            place(&["a".into(), 1.into(), "c".into(), 1.into()]),
            Some((3, 12))
        );
        assert_eq!(place(&["a".into(), 0.into(), "b".into()]), Some((2, 5)));
        assert_eq!(place(&["a".into(), 0.into(), "z".into()]), Some((2, 5)));
        assert_eq!(place(&["nothing".into()]), Some((1, 1)));
    }
}
