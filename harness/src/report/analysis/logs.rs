//! Log lines of all nodes on the time axis of the run.
//!
//! Systems write their timestamps differently, but nearly all begin with year, month and day. Lines
//! without a timestamp belong to the line before them.

use std::collections::{BTreeMap, BTreeSet};
use std::time::SystemTime;

use super::excerpt::{Excerpt, Moments};
use crate::report::folder::Folder;
use crate::report::text::{clip, seconds};

const BYTES_MAX: usize = 700_000;
const LINE_BYTES_MAX: usize = 600;
const NOTABLE_MAX: usize = 10;
/// A timestamp must be within this many bytes of the start of its line.
const PREFIX_BYTES: usize = 64;

/// Rows of time, node and text. Empty for runs that did not record when their history began.
pub(crate) fn excerpt(folder: &Folder, moments: &Moments) -> Excerpt {
    let mut excerpt = Excerpt::new(moments, BYTES_MAX);
    let began = folder.run.history_began.as_deref();
    let Some(began) = began.and_then(|it| humantime::parse_rfc3339_weak(it).ok()) else {
        return excerpt;
    };
    let files = std::fs::read_dir(folder.path.join("logs"));
    for file in files.into_iter().flatten().flatten() {
        let path = file.path();
        let node = path.file_stem().unwrap_or_default().to_string_lossy();
        let Some(offset_ms) = folder.run.clock_offset_ms(&node) else {
            continue;
        };
        let text = std::fs::read(&path).unwrap_or_default();
        let mut written = None;
        for line in String::from_utf8_lossy(&text).lines() {
            let stamp = timestamp(line.as_bytes()).or_else(|| day_first_timestamp(line));
            let stamp = stamp.or_else(|| glog_timestamp(line, began));
            written = stamp.or(written);
            let caveat = if stamp.is_some() {
                ""
            } else {
                " [no timestamp; can be later]"
            };
            let Some(written) = written.filter(|_| !line.is_empty()) else {
                continue;
            };
            let time = match written.duration_since(began) {
                Ok(after) => after.as_secs_f64(),
                Err(before) => -before.duration().as_secs_f64(),
            } - offset_ms / 1e3;
            if time >= 0.0 {
                let time_ns = (time * 1e9) as u64;
                excerpt.offer(
                    [time_ns; 2],
                    1,
                    &(seconds(time_ns), &node, clip(line, LINE_BYTES_MAX) + caveat),
                );
            }
        }
    }
    excerpt
}

/// For each log, its last warnings and errors. Of lines that differ only in numbers, the last one is kept.
pub(crate) fn notable(folder: &Folder) -> BTreeMap<String, Vec<String>> {
    let words = [
        "warn",
        "wrn]",
        "err]",
        "\"error\",",
        "error ",
        "error:",
        "error]",
        "fatal",
        "ftl]",
        "panic",
        "exception",
        "corrupted",
        " # ",
    ];
    let is_notable = |line: &&str| {
        let (lower, is_glog) = (
            line.to_lowercase(),
            glog_timestamp(line, SystemTime::now()).is_some(),
        );
        words.iter().any(|it| lower.contains(it)) || (is_glog && !line.starts_with('I'))
    };
    let files = std::fs::read_dir(folder.path.join("logs"));
    let logs = files.into_iter().flatten().flatten().map(|file| {
        let (path, mut kinds) = (file.path(), BTreeSet::new());
        let bytes = std::fs::read(&path).unwrap_or_default();
        let text = String::from_utf8_lossy(&bytes);
        let lines = text.lines().rev().filter(is_notable);
        let lines =
            lines.filter(|it| kinds.insert(it.replace(|it: char| it.is_ascii_hexdigit(), "")));
        let mut lines: Vec<String> = lines
            .take(NOTABLE_MAX)
            .map(|it| clip(it, LINE_BYTES_MAX))
            .collect();
        lines.reverse();
        (
            path.file_stem()
                .unwrap_or_default()
                .to_string_lossy()
                .into_owned(),
            lines,
        )
    });
    logs.filter(|(_, lines)| !lines.is_empty()).collect()
}

/// Reads the timestamps of glog, which have no year: `W1222 02:14:36.369123`.
fn glog_timestamp(line: &str, near: SystemTime) -> Option<SystemTime> {
    let mut words = line.strip_prefix(['I', 'W', 'E', 'F'])?.split(' ');
    let (date, time) = (
        words.next().filter(|it| it.len() == 4 || it.len() == 8)?,
        words.next()?,
    );
    let (year, day) = date.split_at_checked(date.len() - 4)?;
    let ((month, day), near) = (
        day.split_at_checked(2)?,
        humantime::format_rfc3339(near).to_string(),
    );
    let year = if year.is_empty() { &near[..4] } else { year };
    humantime::parse_rfc3339_weak(&format!("{year}-{month}-{day}T{time}")).ok()
}

/// Reads the timestamps of Redis: `71:M 22 Dec 2026 02:14:36.369`.
fn day_first_timestamp(line: &str) -> Option<SystemTime> {
    let words: Vec<&str> = line.splitn(6, ' ').collect();
    let [_, day, month, year, time, _] = words[..] else {
        return None;
    };
    let mut months = "Jan Feb Mar Apr May Jun Jul Aug Sep Oct Nov Dec".split(' ');
    let month = months.position(|name| name == month)? + 1;
    humantime::parse_rfc3339_weak(&format!("{year}-{month:02}-{day}T{time}")).ok()
}

/// Finds a timestamp such as `2026-12-22T02:14:36.369Z`, `2026/12/22 02:14:36` or
/// `2026-12-22 02:14:36,369`. Assumes UTC.
fn timestamp(line: &[u8]) -> Option<SystemTime> {
    let prefix = &line[..line.len().min(PREFIX_BYTES)];
    let is_date = |at: &[u8]| {
        let is_separator = |byte| matches!(byte, b'-' | b'/');
        at[..4].iter().all(u8::is_ascii_digit) && is_separator(at[4]) && is_separator(at[7])
    };
    let start = prefix.windows(10).position(is_date)?;
    let time = prefix[start..]
        .iter()
        .enumerate()
        .map(|(at, byte)| match byte {
            b'/' => b'-',
            b',' => b'.',
            b' ' if at == 10 => b'T',
            b' ' if at == 11 => b'0',
            other => *other,
        });
    let is_part = |byte: &u8| byte.is_ascii_digit() || b"-T:.".contains(byte);
    let mut time: Vec<u8> = time.take_while(is_part).collect();
    // An offset such as -05:00 would be mistaken for a part of the time.
    let end = time.iter().skip(11).position(|byte| *byte == b'-');
    time.truncate(end.map_or(time.len(), |end| end + 11));
    humantime::parse_rfc3339_weak(std::str::from_utf8(&time).ok()?).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn timestamps_of_common_systems_are_understood() {
        let expected = humantime::parse_rfc3339_weak("2026-12-22T02:14:36.369").ok();
        for line in [
            "2026-12-22T02:14:36.369Z  INFO serving",
            "2026-12-22 02:14:36.369 UTC [71] LOG:  starting PostgreSQL",
            "2026-12-22 02:14:36,369 [myid:1] - INFO  [main:QuorumPeer@1]",
            "2026-12-22  2:14:36.369 0 [Note] WSREP: Synchronized",
            "[71] 2026/12/22 02:14:36.369 [INF] Server is ready",
            r#"{"level":"info","ts":"2026-12-22T02:14:36.369Z","msg":"ready"}"#,
            "2026-12-22 02:14:36.369+00:00 [info] <0.9.0> started",
        ] {
            assert_eq!(timestamp(line.as_bytes()), expected, "{line}");
        }
        assert_eq!(
            day_first_timestamp("71:M 22 Dec 2026 02:14:36.369 * Ready"),
            expected
        );
        for line in [
            "W1222 02:14:36.369000 71 node.cpp:9] slow",
            "I20261222 02:14:36.369000 71 a.cpp:9] up",
        ] {
            assert_eq!(glog_timestamp(line, expected.unwrap()), expected, "{line}");
        }
        assert_eq!(glog_timestamp("Error in line 7", SystemTime::now()), None);
        assert_eq!(timestamp(b"panic: index out of range"), None);
    }
}
