//! The logs in a run's folder, with their lines on the time axis of the run.
//!
//! Systems write their timestamps differently, but nearly all begin with year, month and day. Lines
//! without a timestamp belong to the line before them.

use std::path::Path;
use std::time::SystemTime;

use crate::record::RunRecord;

/// A timestamp must be within this many bytes of the start of its line.
const PREFIX_BYTES: usize = 64;

/// The logs of one run.
#[derive(Clone, Copy, Debug)]
pub struct RunLogs<'a> {
    folder: &'a Path,
    run: &'a RunRecord,
}

impl<'a> RunLogs<'a> {
    pub fn new(folder: &'a Path, run: &'a RunRecord) -> Self {
        Self { folder, run }
    }

    /// The names of the nodes' logs, without `.log`.
    pub fn names(&self) -> Vec<String> {
        let files = std::fs::read_dir(self.folder.join("logs"))
            .into_iter()
            .flatten()
            .flatten();
        let names =
            files.filter_map(|it| Some(it.file_name().to_str()?.strip_suffix(".log")?.to_owned()));
        let mut names: Vec<String> = names
            .filter(|it| self.run.clock_offset_ms(it).is_some())
            .collect();
        names.sort();
        names
    }

    /// Visits each line with its time in the history, if it has one, and whether that is from its own timestamp.
    pub fn each_line(&self, log: &str, mut visit: impl FnMut(Option<u64>, bool, &str)) {
        let began = self
            .run
            .history_began
            .as_deref()
            .and_then(|it| humantime::parse_rfc3339_weak(it).ok());
        let offset = self.run.clock_offset_ms(log).unwrap_or_default() / 1e3;
        let (text, mut written) = (
            std::fs::read(self.folder.join(format!("logs/{log}.log"))).unwrap_or_default(),
            None,
        );
        for line in String::from_utf8_lossy(&text)
            .lines()
            .filter(|it| !it.is_empty())
        {
            let stamp = timestamp(line.as_bytes()).or_else(|| day_first_timestamp(line));
            let stamp = stamp.or_else(|| glog_timestamp(line, began?));
            written = stamp.or(written);
            let time =
                written
                    .zip(began)
                    .map(|(written, began)| match written.duration_since(began) {
                        Ok(after) => after.as_secs_f64() - offset,
                        Err(before) => -before.duration().as_secs_f64() - offset,
                    });
            visit(
                time.filter(|it| *it >= 0.0).map(|it| (it * 1e9) as u64),
                stamp.is_some(),
                line,
            );
        }
    }

    /// The lines that a node has logged since a time of the history. Without timestamps, these are all.
    pub fn since(&self, node: &str, since_ns: u64) -> Vec<String> {
        let logs = self
            .names()
            .into_iter()
            .filter(|it| RunRecord::node_of_log(it) == node);
        logs.flat_map(|log| {
            let mut lines = Vec::new();
            self.each_line(&log, |time_ns, has_stamp, line| {
                if has_stamp && time_ns < Some(since_ns) {
                    lines.clear();
                } else {
                    lines.push(line.to_owned());
                }
            });
            lines
        })
        .collect()
    }
}

/// Reads the timestamps of glog, which have no year: `W1222 02:14:36.369123`.
pub fn glog_timestamp(line: &str, near: SystemTime) -> Option<SystemTime> {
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
