//! Decodes the output of Antithesis' SDKs: one JSON object per line.
//!
//! An SDK writes an assertion when it is declared, and the first time that it is true and false in a
//! process. Its other lines, such as its version and lifecycle events, only show that it is there.

use ordeal_store::verdict::AssertionKind;
use serde::Deserialize;
use serde_json::Value;

/// A longer line is unreadable.
const LINE_BYTES_MAX: usize = 1 << 20;

/// The Go SDK reports this as a failed assertion in every program that is built without cgo. It is
/// advice for Antithesis' own platform, and says nothing about the program.
const GO_BUILD_ADVICE: &str = "Go application under test compiled with CGO enabled";

#[derive(Debug, Clone, PartialEq)]
pub(super) enum Event {
    Assertion(Assertion),
    /// Any other message of an SDK.
    Other,
    /// The beginning of a line that cannot be read.
    Unreadable(String),
}

#[derive(Debug, Clone, PartialEq)]
pub(super) struct Assertion {
    pub(super) message: String,
    pub(super) kind: AssertionKind,
    pub(super) location: String,
    /// None if it is only declared.
    pub(super) is_true: Option<bool>,
    pub(super) details: Value,
}

#[derive(Deserialize)]
struct Fields {
    message: String,
    assert_type: String,
    hit: bool,
    must_hit: bool,
    condition: bool,
    #[serde(default)]
    location: Value,
    #[serde(default)]
    details: Value,
}

/// Decodes one file, which arrives in pieces.
#[derive(Debug, Default)]
pub(super) struct Decoder {
    /// The beginning of the next line.
    rest: String,
    /// True while the rest of a line that is too long is skipped.
    is_skipping: bool,
}

impl Decoder {
    pub(super) fn push(&mut self, text: &str) -> Vec<Event> {
        let mut events = Vec::new();
        for piece in text.split_inclusive('\n') {
            let is_complete = piece.ends_with('\n');
            if self.is_skipping {
                self.is_skipping = !is_complete;
                continue;
            }
            self.rest.push_str(piece);
            if self.rest.len() > LINE_BYTES_MAX {
                events.push(unreadable(&std::mem::take(&mut self.rest)));
                self.is_skipping = !is_complete;
            } else if is_complete {
                events.extend(self.finish());
            }
        }
        events
    }

    /// Decodes what is left, which may lack its newline.
    pub(super) fn finish(&mut self) -> Vec<Event> {
        let line = std::mem::take(&mut self.rest);
        // Python writes these words for numbers that JSON does not have.
        let repaired = || {
            let words = ["-Infinity", "Infinity", "NaN"].into_iter();
            values(&words.fold(line.clone(), |line, word| line.replace(word, "null")))
        };
        match values(&line).or_else(repaired) {
            Some(values) => values.iter().map(event).collect(),
            None => vec![unreadable(&line)],
        }
    }
}

/// Processes that share a file can get two objects into one line.
fn values(line: &str) -> Option<Vec<Value>> {
    let values = serde_json::Deserializer::from_str(line).into_iter();
    values.collect::<Result<_, _>>().ok()
}

fn unreadable(line: &str) -> Event {
    Event::Unreadable(line.trim_end().chars().take(200).collect())
}

fn event(value: &Value) -> Event {
    match value.get("antithesis_assert").map(assertion) {
        Some(Some(it)) if it.message == GO_BUILD_ADVICE && it.location.is_empty() => Event::Other,
        Some(Some(assertion)) => Event::Assertion(assertion),
        None if value.is_object() => Event::Other,
        _ => unreadable(&value.to_string()),
    }
}

fn assertion(fields: &Value) -> Option<Assertion> {
    let fields = Fields::deserialize(fields).ok()?;
    let (kind, is_true) = match (fields.assert_type.as_str(), fields.must_hit) {
        ("always", true) => (AssertionKind::Always, fields.condition),
        ("always", false) => (AssertionKind::AlwaysOrUnreachable, fields.condition),
        ("sometimes", _) => (AssertionKind::Sometimes, fields.condition),
        ("reachability", true) => (AssertionKind::Reachable, true),
        ("reachability", false) => (AssertionKind::Unreachable, false),
        _ => return None,
    };
    let file = fields.location["file"].as_str().unwrap_or_default();
    let location = match fields.location["begin_line"].as_u64() {
        Some(line @ 1..) if !file.is_empty() => format!("{file}:{line}"),
        // Without a catalog, the Java SDK writes a placeholder for the file.
        _ => String::new(),
    };
    Some(Assertion {
        message: fields.message,
        kind,
        location,
        is_true: fields.hit.then_some(is_true),
        details: fields.details,
    })
}

#[cfg(test)]
pub(super) mod tests {
    use proptest::prelude::*;
    use serde_json::json;

    use super::*;

    /// A line as the SDKs write it. `condition` is None for a declaration.
    pub(in crate::assertions) fn line(
        kind: AssertionKind,
        message: &str,
        condition: Option<bool>,
    ) -> String {
        let assert_type = match kind {
            AssertionKind::Always | AssertionKind::AlwaysOrUnreachable => "always",
            AssertionKind::Sometimes => "sometimes",
            AssertionKind::Reachable | AssertionKind::Unreachable => "reachability",
        };
        let fields = json!({
            "assert_type": assert_type, "must_hit": kind.must_be_reached(), "message": message,
            "hit": condition.is_some(), "condition": condition == Some(true),
            "location": {"file": "log.go", "begin_line": 17}, "details": {"size": 3},
        });
        format!("{}\n", json!({"antithesis_assert": fields}))
    }

    fn decode(text: &str) -> Vec<Event> {
        let mut decoder = Decoder::default();
        [decoder.push(text), decoder.finish()].concat()
    }

    #[test]
    fn lines_that_are_not_quite_json_lines_are_read() {
        let failed = line(AssertionKind::Always, "x", Some(false));
        for (text, count) in [
            (failed.trim_end().to_owned(), 1),
            (failed.replace(":3", ":NaN"), 1),
            (format!("{}{failed}\n", failed.trim_end()), 2),
        ] {
            let events = decode(&text);
            let is_failure =
                |it: &Event| matches!(it, Event::Assertion(it) if it.is_true == Some(false));
            assert_eq!(events.len(), count, "{text}");
            assert!(events.iter().all(is_failure), "{text}");
        }
    }

    #[test]
    fn an_unreadable_line_is_reported_and_does_not_hide_the_next() {
        let good = line(AssertionKind::Always, "x", Some(true));
        for bad in [
            "7\n".to_owned(),
            format!("{}\n", &good[..30]),
            good.replace("always", "mostly"),
            good.replace("\"hit\"", "\"seen\""),
            format!("{}\n", "x".repeat(2 * LINE_BYTES_MAX)),
        ] {
            let events = decode(&(bad + &good));
            assert!(matches!(
                events[..],
                [Event::Unreadable(_), Event::Assertion(_)]
            ));
        }
    }

    #[test]
    fn a_go_program_without_cgo_has_not_failed() {
        let advice = line(AssertionKind::Always, GO_BUILD_ADVICE, Some(false));
        assert_eq!(decode(&advice.replace("log.go", "")), [Event::Other]);
    }

    proptest! {
        #[test]
        fn the_events_do_not_depend_on_the_pieces(
            parts in prop::collection::vec((any::<bool>(), "\\PC{0,12}"), 0..8),
            length in 1_usize..200,
        ) {
            let part = |(is_noise, text): &(bool, String)| if *is_noise {
                format!("{text}\n")
            } else {
                line(AssertionKind::Sometimes, text, Some(true))
            };
            let text: String = parts.iter().map(part).collect();
            let (mut decoder, mut events) = (Decoder::default(), Vec::new());
            for piece in text.chars().collect::<Vec<_>>().chunks(length) {
                events.extend(decoder.push(&String::from_iter(piece)));
            }
            prop_assert_eq!(&events, &decode(&text));
            let found = events.iter().filter(|it| matches!(it, Event::Assertion(_)));
            prop_assert_eq!(found.count(), parts.iter().filter(|it| !it.0).count());
        }
    }
}
