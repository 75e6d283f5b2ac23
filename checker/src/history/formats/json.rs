//! Ops as JSON objects in one array, or one after another, on any number of lines. The array may be
//! the only list of objects in another object.
//!
//! The project's own format is [`jsonl`](super::jsonl), with one object per line, which is read
//! without holding the whole text.

use serde::Deserialize;
use serde_json::{Deserializer, Value};

use super::fields::{Lines, Names, Records};
use super::jsonl::{Header, long_integer};
use super::{dbcop, etcd};
use crate::budget::Limits;
use crate::history::mapping::is_one_of;
use crate::history::{History, Mapping, ReadError, Subject, Unexpected};

pub(crate) fn read(
    text: &[u8],
    mut limits: Limits,
    mapping: &Mapping,
) -> Result<History, ReadError> {
    if let Some(at) = long_integer(text) {
        let (expected, found) = ("integers of at most 64 bits", "a longer one");
        return Err(ReadError::at(text, at, expected, found));
    }
    let (mut history, mut records) = (History::new(), Records::new(mapping));
    let mut report = etcd::Report::default();
    let mut values = Deserializer::from_slice(text).into_iter::<Value>();
    let mut lines = Lines::default();
    let mut may_be_wrapped = true;
    let mut top = Vec::new();
    loop {
        let from = values.byte_offset();
        let Some(value) = values.next() else { break };
        let mut value = value.map_err(|error| ReadError::json(&error))?;
        let start = text.len() - text[from..].trim_ascii_start().len();
        if let Some(sessions) = dbcop::find_sessions(&value) {
            if from > 0 || !text[values.byte_offset()..].trim_ascii().is_empty() {
                let found = "other values too";
                return Err(ReadError::at(text, start, "only these sessions", found));
            }
            return dbcop::history(sessions).map_err(|error| error.at(text, start));
        }
        let list = (may_be_wrapped && !report.takes(&value))
            .then(|| mapping.unwrap_list(&mut value))
            .flatten();
        may_be_wrapped = list.is_some();
        if let Some((name, others)) = list {
            if from == 0 {
                history.note(format!("the operations were taken from the field {name:?}"));
            }
            top.extend(others);
        }
        let is_array = value.is_array();
        let depth = usize::from(is_array) + usize::from(may_be_wrapped);
        let mut starts = elements(&text[start..values.byte_offset()], depth);
        let objects = match value {
            Value::Array(objects) => objects,
            object => vec![object],
        };
        for (number, object) in (1..).zip(objects) {
            limits.tick()?;
            let offset = if is_array { starts.next() } else { Some(0) };
            let line = offset.map(|it| lines.at(text, start + it));
            let locate = |mut error: Unexpected| {
                if is_array {
                    let expected = error.expected;
                    error.expected = format!("{expected} in element {number} of this array");
                }
                error.at(text, start)
            };
            if !records.are_mapped() && report.takes(&object) {
                report.add(object).map_err(locate)?;
            } else if !read_header(&object, &mut history).map_err(locate)? {
                let pushed = records.push(&mut history, object, Names::Strings, line);
                pushed.map_err(locate)?;
            }
        }
    }
    if report.is_empty() {
        records.finish(&mut history)?;
        add_top_fields(&mut history, top);
        return Ok(history);
    }
    if !history.is_empty() {
        return Err(ReadError::at(text, 0, "ops or etcd's requests", "both"));
    }
    report.into_history().map_err(|error| error.at(text, 0))
}

/// True if the object is Ordeal's header. One that has no other fields may leave out its version.
fn read_header(object: &Value, history: &mut History) -> Result<bool, Unexpected> {
    if object["ordeal"] != "history" {
        return Ok(false);
    }
    let mut header = object.clone();
    let mut fields = object.as_object().into_iter().flatten();
    if fields.all(|(name, _)| name == "ordeal" || name == "real_time") {
        header["version"] = 1.into();
    }
    Header::deserialize(header).map_or(Ok(false), |header| header.apply(history))
}

/// Takes the initial value from the fields beside the list of operations, and lists the others as ignored.
fn add_top_fields(history: &mut History, fields: Vec<(String, Value)>) {
    let mut ignored = Vec::new();
    for (name, value) in fields {
        let known = &history.origin().stated.initial;
        if !is_one_of(&name, "initial initialvalue initialstate") {
            ignored.push(name);
        } else if known.is_null() || *known == value {
            history.origin_mut().stated.initial = value;
        } else {
            let remark = ", which has several values,";
            history.leave_open(Subject::of_field(&name, remark, &["ignore"]));
        }
    }
    history.list_ignored_fields(&ignored);
}

/// The positions of the objects that are elements of a list, within so many brackets of valid JSON.
fn elements(json: &[u8], wanted: usize) -> impl Iterator<Item = usize> {
    let (mut at, mut depth, mut is_in_list) = (0, 0, false);
    std::iter::from_fn(move || {
        loop {
            let byte = *json.get(at)?;
            at += 1;
            match byte {
                b'"' => {
                    while *json.get(at)? != b'"' {
                        at += 1 + usize::from(json[at] == b'\\');
                    }
                    at += 1;
                }
                b'[' | b'{' => {
                    depth += 1;
                    if depth == wanted {
                        is_in_list = byte == b'[';
                    } else if depth == wanted + 1 && is_in_list && byte == b'{' {
                        return Some(at - 1);
                    }
                }
                b']' | b'}' => depth -= 1,
                _ => {}
            }
        }
    })
}
