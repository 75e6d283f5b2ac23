//! Jepsen's `history.txt`, and the same lines in its log and on its console.
//!
//! ```text
//! 3   :invoke  :write  5
//! INFO  jepsen.util - 3 :ok :cas [1 2]
//! 2021-05-17 20:45:11,234{GMT} INFO [jepsen worker 3] jepsen.util: 3 :invoke :write 7
//! ```
//! Other lines are skipped and counted.

use serde_json::Value;

use super::edn;
use crate::budget::Limits;
use crate::history::{History, Op, Process, ReadError, Type, Unexpected, clock, order};

pub(crate) fn read(text: &[u8], mut limits: Limits) -> Result<History, ReadError> {
    let text = String::from_utf8_lossy(text);
    let mut history = History::new();
    let mut skipped = 0_u64;
    for (number, line) in (1..).zip(text.split_inclusive('\n')) {
        limits.tick()?;
        let Some((_, process, type_, f, rest)) = fields(line) else {
            skipped += u64::from(!line.trim().is_empty());
            continue;
        };
        let wrong =
            |expected: &str, found: &str| Unexpected::new(expected, found).on_line(number, 1);
        let is_last = !line.ends_with('\n');
        if is_last && type_ == Type::Ok && may_be_cut(rest, &text) {
            let found = "a value that may be truncated; add a newline if it is complete, \
                         or remove the line";
            return Err(wrong("a newline at the end of the file", found));
        }
        let (value, error) = match value_and_error(rest) {
            Some(parsed) => parsed,
            None if is_last => {
                history.note_truncated(&format!("line {number}"));
                break;
            }
            // Jepsen prints strings without quotes.
            None if !rest.starts_with(['[', '{', '(', '#', '"']) || process == Process::Nemesis => {
                (rest.into(), None)
            }
            None => return Err(wrong("a value in EDN after the function", rest)),
        };
        let row = history.len() as u64;
        let op = Op {
            index: row,
            time: row,
            process,
            error,
            ..Op::new(0, type_, f, value)
        };
        history.try_push(&op).map_err(|it| it.on_line(number, 1))?;
        history.end_line(number);
    }
    if history.is_empty() && skipped > 0 {
        if let Some(number) = text
            .lines()
            .position(|line| line.trim_start().starts_with(['{', '[']))
            .filter(|it| *it > 0)
        {
            let found = format!(
                "other text, although line {} may be one: remove the lines above that",
                number + 1
            );
            return Err(Unexpected::new("an op in JSON or EDN", found).on_line(1, 1));
        }
        let expected = "an op: JSON, an EDN map, or PROCESS :invoke|:ok|:fail|:info :f VALUE, or a \
                        header of CSV";
        return Err(Unexpected::new(expected, "no such line in the whole file").on_line(1, 1));
    }
    if skipped > 0 {
        history.note(format!("skipped {skipped} lines that are not ops"));
    }
    let times = text
        .lines()
        .filter_map(|line| clock::of_prefix(fields(line)?.0));
    if order::may_be_grouped(&history) && !times.is_sorted() {
        let why = "the file seems to group its ops by client, and the times of its lines contradict \
                   their order: sort the lines";
        history.doubt_order(why.to_owned());
    }
    Ok(history)
}

/// True if another value in the text begins with this one.
fn may_be_cut(value: &str, text: &str) -> bool {
    let values = text.lines().filter_map(fields).map(|(.., rest)| rest);
    let mut words = values.flat_map(|it| it.split([' ', '\t', ',', '[', ']']));
    words.any(|word| word.len() > value.len() && word.starts_with(value))
}

/// A logger's prefix, the process, type and function of a line, and the text after them.
fn fields(whole: &str) -> Option<(&str, Process, Type, &str, &str)> {
    let mut line = whole;
    loop {
        let prefix = &whole[..whole.len() - line.len()];
        let (process, rest) = word(line)?;
        line = rest;
        let process = match process.parse() {
            Ok(number) => Process::from_raw(number),
            Err(_) if process == ":nemesis" => Process::Nemesis,
            // The rest of the line is data, such as the results of a checker.
            Err(_) if process.starts_with(['{', ':']) => return None,
            Err(_) => continue,
        };
        let (type_, rest) = word(rest)?;
        if let Some(type_) = type_
            .strip_prefix(':')
            .and_then(|it| Type::from_name(it.as_bytes()))
        {
            let (f, rest) = word(rest)?;
            return Some((
                prefix,
                process,
                type_,
                f.trim_start_matches(':'),
                rest.trim(),
            ));
        }
    }
}

fn word(text: &str) -> Option<(&str, &str)> {
    let text = text.trim_start();
    let end = text.find(char::is_whitespace).unwrap_or(text.len());
    (end > 0).then(|| text.split_at(end))
}

/// The value after the function, and the error after the value, if there is one.
fn value_and_error(rest: &str) -> Option<(Value, Option<String>)> {
    let (value, after) = edn::first_value(rest.as_bytes())?;
    // A string without quotes may contain spaces. A tab separates it from the error.
    if value.is_string() && !rest.starts_with([':', '"', '#']) {
        let (text, error) = rest.split_once('\t').unzip();
        return Some((
            text.unwrap_or(rest).into(),
            error.map(|it| it.trim_start_matches(':').into()),
        ));
    }
    let rest = String::from_utf8_lossy(after);
    let error = match edn::first_value(format!("[{rest}]").as_bytes()) {
        Some((Value::Array(forms), [])) => match forms.as_slice() {
            [] => None,
            [Value::String(error)] => Some(error.clone()),
            [error] => Some(error.to_string()),
            _ => Some(Value::Array(forms).to_string()),
        },
        _ => Some(rest.trim().to_owned()),
    };
    Some((value, error))
}
