//! The log lines that a report shows.

use std::collections::{BTreeMap, BTreeSet};
use std::time::SystemTime;

use ordeal_store::logs::{RunLogs, glog_timestamp};

use super::excerpt::{Excerpt, Moments};
use super::usual_lines::UsualLines;
use crate::report::folder::Folder;
use crate::report::text::{clip, seconds};

const BYTES_MAX: usize = 700_000;
const LINE_BYTES_MAX: usize = 600;
const NOTABLE_MAX: usize = 10;

/// The page shows this many of the last lines that have no place on the time axis, for each log.
const UNTIMED_MAX: usize = 40;

/// The logs of the nodes, for a page.
pub(crate) struct Logs {
    /// Rows of time, node, text, and whether passing runs lack such a line.
    pub timed: Excerpt,
    /// The same without the time: lines from before the history, or from a log without timestamps.
    pub(crate) untimed: Vec<(String, String, bool)>,
    pub files: Vec<String>,
    /// The number of passing runs that were compared.
    pub compared: usize,
}

impl Logs {
    pub(crate) fn read(folder: &Folder, moments: &Moments) -> Logs {
        let usual = UsualLines::beside(folder);
        let stored = RunLogs::new(&folder.path, &folder.run);
        let nodes = stored.names();
        let mut logs = Logs {
            timed: Excerpt::new(moments, BYTES_MAX),
            untimed: Vec::new(),
            files: Vec::new(),
            compared: usual.runs,
        };
        for node in &nodes {
            let mut untimed = Vec::new();
            stored.each_line(node, |time_ns, has_stamp, line| {
                let (text, is_unusual) = (clip(line, LINE_BYTES_MAX), usual.lacks(line));
                let Some(time_ns) = time_ns else {
                    return untimed.push((node.clone(), text, is_unusual));
                };
                let caveat = if has_stamp {
                    ""
                } else {
                    " [no timestamp; can be later]"
                };
                logs.timed.offer(
                    [time_ns; 2],
                    if is_unusual { 10 } else { 1 },
                    &(seconds(time_ns), node, text + caveat, is_unusual),
                );
            });
            let shown = UNTIMED_MAX / nodes.len().div_ceil(5);
            logs.untimed
                .extend(untimed.split_off(untimed.len().saturating_sub(shown)));
            logs.files.push(format!("{node}.log"));
        }
        logs
    }
}

/// For each log, its last warnings and errors. Of lines that differ only in numbers, the last one is kept.
pub fn notable(folder: &Folder) -> BTreeMap<String, Vec<String>> {
    let words = [
        "warn",
        "wrn]",
        "err]",
        "\"error\",",
        "error ",
        "error:",
        "error]",
        "severe",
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
