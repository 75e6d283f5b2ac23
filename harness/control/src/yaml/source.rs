//! YAML files with precise error messages.
//!
//! Errors of the YAML library, and of later checks, become a [`YamlError`]. It shows the file, the
//! line with a caret under the column, what was expected, and a similar name if there is one.

use std::fmt;
use std::path::{Path, PathBuf};

use serde::de::{
    self, DeserializeOwned, DeserializeSeed, IgnoredAny, MapAccess, SeqAccess, Visitor,
};
use serde_yaml::with::singleton_map_recursive;

use crate::memory;

/// The maximum size of a YAML file.
const TEXT_BYTES_MAX: usize = 1 << 20;

/// The maximum number of opening brackets. The parser's time grows with the square of their depth.
const BRACKETS_MAX: usize = 10_000;

/// The maximum length of the line shown with an error.
const LINE_CHARS_MAX: usize = 160;

/// The maximum length of an error message, which may quote a value of the file.
const MESSAGE_CHARS_MAX: usize = 400;

/// Longer words get no suggestion, because comparing them is slow.
const WORD_BYTES_MAX: usize = 128;

/// A YAML file and its content.
#[derive(Debug, Clone)]
pub struct Source {
    pub file: PathBuf,
    pub text: String,
}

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
    fn of(error: &serde_yaml::Error) -> Option<Place> {
        let location = error.location()?;
        let (line, column) = (location.line(), location.column());
        Some(Place { line, column })
    }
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
        let keys: BTreeMap<String, serde_yaml::Value> = self.parse()?;
        Ok(match () {
            () if keys.contains_key("playbooks") || keys.contains_key("runs") => Document::Matrix,
            () if keys.contains_key("daemon") || keys.contains_key("operations") => {
                Document::System
            }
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
        let size = std::fs::metadata(file).map_err(unreadable)?.len();
        if size > TEXT_BYTES_MAX as u64 {
            return Err(failed(format!(
                "file too large: {size} bytes, at most {TEXT_BYTES_MAX} are allowed"
            )));
        }
        let text = std::fs::read_to_string(file).map_err(unreadable)?;
        Ok(Source { text, ..empty })
    }

    /// Deserializes the text. Errors include the position.
    pub fn parse<T: DeserializeOwned>(&self) -> Result<T, YamlError> {
        let brackets = self.text.bytes().filter(|byte| matches!(byte, b'[' | b'{'));
        if brackets.count() > BRACKETS_MAX {
            let message = format!("more than {BRACKETS_MAX} opening brackets");
            return Err(self.at(None, message, Some("use indentation instead".into())));
        }
        memory::guard(&self.file, || {
            let document = serde_yaml::Deserializer::from_str(&self.text);
            singleton_map_recursive::deserialize(document).map_err(|error| self.explain(&error))
        })
    }

    /// An error at the value that `path` leads to, or at its nearest existing parent.
    pub fn error(&self, path: &[Step], message: impl Into<String>) -> YamlError {
        self.at(self.place(path), message.into(), None)
    }

    /// The position of the value that `path` leads to, or of its nearest existing parent.
    pub fn place(&self, path: &[Step]) -> Option<Place> {
        (0..=path.len())
            .rev()
            .find_map(|length| self.find(&path[..length]))
    }

    /// The position of the last key of `path`, or of the value if the path ends in an index.
    fn find(&self, path: &[Step]) -> Option<Place> {
        let found = Walk { path }.deserialize(serde_yaml::Deserializer::from_str(&self.text));
        let error = found.err()?;
        // Any other error means that the path does not exist.
        if !error.to_string().contains(FOUND) {
            return None;
        }
        Place::of(&error)
    }

    fn explain(&self, error: &serde_yaml::Error) -> YamlError {
        let full = error.to_string();
        let message = without_rust_terms(full.split(" at line ").next().unwrap_or(&full));
        let place = self.duplicate_key(&message).or_else(|| Place::of(error));
        let indented_by_tab = || {
            let line = self.text.lines().nth(place?.line - 1)?;
            let hint = "indent YAML with spaces, not tabs";
            line.starts_with('\t').then(|| hint.to_owned())
        };
        let hint = suggestion(&message).or_else(indented_by_tab);
        self.at(place, message, hint)
    }

    /// The position of a duplicate key, which the YAML library does not report.
    fn duplicate_key(&self, message: &str) -> Option<Place> {
        let (_, key) = message.split_once("duplicate field `")?;
        let key = key.split('`').next()?;
        let is_key = |line: &str| {
            let rest = line.trim_start().strip_prefix(key);
            rest.is_some_and(|rest| rest.trim_start().starts_with(':'))
        };
        let lines = self.text.lines().enumerate();
        let found: Vec<Place> = lines
            .filter(|(_, line)| is_key(line))
            .map(|(at, line)| Place {
                line: at + 1,
                column: line.chars().take_while(|c| c.is_whitespace()).count() + 1,
            })
            .collect();
        // With more matches it is unclear which ones are duplicates.
        (found.len() == 2).then(|| found[1])
    }

    pub fn at(&self, place: Option<Place>, message: String, hint: Option<String>) -> YamlError {
        let line_text = place
            .and_then(|place| self.text.lines().nth(place.line - 1))
            .unwrap_or_default()
            .to_owned();
        // The YAML library reports the end of a line as a column past it.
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

/// Replaces Rust terms in a message of the YAML library.
fn without_rust_terms(message: &str) -> String {
    let mut text = message.to_owned();
    for (theirs, ours) in [
        ("expected usize", "expected a whole number"),
        ("expected u64", "expected a whole number"),
        ("expected u32", "expected a non-negative integer"),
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

/// The error of a [`Walk`] that reached its end. The YAML library adds the position.
const FOUND: &str = "ordeal: position found";

/// Follows a path through a document and fails at its end. The YAML library only reports positions
/// in errors.
struct Walk<'a> {
    path: &'a [Step],
}

impl<'de> DeserializeSeed<'de> for Walk<'_> {
    type Value = ();

    fn deserialize<D: de::Deserializer<'de>>(self, deserializer: D) -> Result<(), D::Error> {
        deserializer.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for Walk<'_> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // Every scalar is rejected with an error that includes this text.
        f.write_str(if self.path.is_empty() { FOUND } else { "more" })
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<(), A::Error> {
        let Some((Step::Key(wanted), rest)) = self.path.split_first() else {
            return Err(de::Error::custom(FOUND));
        };
        while let Some(found) = map.next_key_seed(Key {
            wanted,
            last: rest.is_empty(),
        })? {
            if found {
                return map.next_value_seed(Walk { path: rest });
            }
            map.next_value::<IgnoredAny>()?;
        }
        Ok(())
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut seq: A) -> Result<(), A::Error> {
        let Some((Step::Index(wanted), rest)) = self.path.split_first() else {
            return Err(de::Error::custom(FOUND));
        };
        for _ in 0..*wanted {
            if seq.next_element::<IgnoredAny>()?.is_none() {
                return Ok(());
            }
        }
        seq.next_element_seed(Walk { path: rest }).map(|_| ())
    }

    /// An empty document has no positions.
    fn visit_none<E: de::Error>(self) -> Result<(), E> {
        Ok(())
    }
}

/// Compares a key with the wanted one. Fails with [`FOUND`] if it matches and is the last of the path.
struct Key<'a> {
    wanted: &'a str,
    last: bool,
}

impl<'de> DeserializeSeed<'de> for Key<'_> {
    type Value = bool;

    fn deserialize<D: de::Deserializer<'de>>(self, deserializer: D) -> Result<bool, D::Error> {
        deserializer.deserialize_str(self)
    }
}

impl Visitor<'_> for Key<'_> {
    type Value = bool;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a key")
    }

    fn visit_str<E: de::Error>(self, key: &str) -> Result<bool, E> {
        match key == self.wanted {
            true if self.last => Err(E::custom(FOUND)),
            found => Ok(found),
        }
    }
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
