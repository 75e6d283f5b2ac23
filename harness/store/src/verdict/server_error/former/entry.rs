//! Splits a log into entries: a line with its level and message, and the lines of its stack trace.

use serde_json::Value;

use crate::verdict::server_error::pattern;
use crate::verdict::server_error::text::{is_of_network, without_prefix};

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Rank {
    /// Its level is a warning or less.
    Routine,
    /// It states no level.
    Plain,
    Error,
    Fatal,
    /// The language's runtime reports it.
    Panic,
}

#[derive(Debug)]
pub(super) struct Entry<'a> {
    pub(super) rank: Rank,
    /// The first line, without its time, level, thread and logger.
    pub(super) message: String,
    pub(super) lines: Vec<&'a str>,
}

pub(super) const TRACEBACK: &str = "Traceback (most recent call last)";

pub(super) fn parse(log: &str) -> Vec<Entry<'_>> {
    let mut entries: Vec<Entry> = Vec::new();
    for line in log.lines().filter(|it| !it.trim().is_empty()) {
        let (rank, message) = read(line);
        match entries.last_mut() {
            Some(last) if last.goes_on_with(line, rank) => last.lines.push(line),
            _ => entries.push(Entry {
                rank,
                message,
                lines: vec![line],
            }),
        }
    }
    entries
}

impl Entry<'_> {
    fn goes_on_with(&self, line: &str, rank: Rank) -> bool {
        let (first, last) = (self.lines[0], self.lines[self.lines.len() - 1]);
        let is_indented = |it: &str| it.starts_with([' ', '\t']);
        let is_trace = pattern!(
            r"^(Caused by|([a-z]\w*\.)+[\w$]+(Exception|Error)\b|During handling of|The above exception)"
        );
        let has_level = !matches!(self.rank, Rank::Plain | Rank::Panic);
        if line.starts_with(TRACEBACK) {
            return is_trace.is_match(last) || (self.rank == Rank::Error && self.lines.len() == 1);
        }
        (is_indented(line) && rank != Rank::Panic)
            || (is_trace.is_match(line) && (has_level || self.lines.len() > 1))
            // The exception of Python follows its frames, and the message of Rust its location.
            || (is_indented(last) && self.lines.iter().take(2).any(|it| it.starts_with(TRACEBACK)))
            || (self.lines.len() == 1 && first.contains(" panicked at ") && first.ends_with(':'))
            || (self.rank == Rank::Panic && rank == Rank::Plain)
    }

    pub(super) fn is_of_network(&self) -> bool {
        self.lines.iter().take(2).any(|it| is_of_network(it))
    }
}

fn rank_of(level: &str) -> Rank {
    match &*level.to_lowercase() {
        "f" | "c" | "ftl" | "fatal" | "panic" | "dpanic" | "crit" | "critical" | "emerg" => {
            Rank::Fatal
        }
        "e" | "err" | "error" | "severe" => Rank::Error,
        _ => Rank::Routine,
    }
}

fn read(line: &str) -> (Rank, String) {
    let line = pattern!(r"\x1b\[[0-9;]*m").replace_all(line, "");
    if let Some(read) = read_fields(&line) {
        return read;
    }
    let of_runtime = pattern!(
        r#"^(?:panic|fatal error): (.*)|^(thread '.*panicked at .*)|^Exception in thread "main" (.*)|(Assertion .*failed.*|failed Assert\(.*\)|\w+Sanitizer: [\w-]+)|:\d+: (runtime error: .*)"#
    );
    if let Some(found) = of_runtime.captures(&line) {
        let message = found.iter().skip(1).flatten().next();
        return (Rank::Panic, message.map_or("", |it| it.as_str()).to_owned());
    }
    if pattern!(r"^(Traceback \(|Exception in thread |([a-z]\w*\.)+[\w$]+(Exception|Error)\b)")
        .is_match(&line)
    {
        return (
            Rank::Error,
            pattern!(r#"^Exception in thread "[^"]*" "#)
                .replace(&line, "")
                .into(),
        );
    }
    // A word in capitals or in brackets, or the letter of glog or capnslog.
    let level = pattern!(
        r"\b(TRACE|DEBUG|DBG|INFO|INF|LOG|NOTICE|WARN|WARNING|WRN|ERR|ERROR|SEVERE|FATAL|FTL|PANIC|CRITICAL)\b\]?|(?i:\[(debug|info|note|notice|warn|warning|error|fatal|critical)\]|^(error|fatal):)|^([IWEF])\d{4} [^\]]*\]| ([DINWEC]) \| "
    );
    let found = level.captures(&line);
    let (rank, rest) = match found
        .as_ref()
        .and_then(|it| it.get(0).zip(it.iter().skip(1).flatten().next()))
    {
        Some((whole, name)) => (rank_of(name.as_str()), &line[whole.end()..]),
        None => (Rank::Plain, &*line),
    };
    (rank, without_prefix(rest).to_owned())
}

/// A line of JSON or of logfmt.
fn read_fields(line: &str) -> Option<(Rank, String)> {
    let fields = serde_json::from_str(line).unwrap_or_else(|_| {
        let pairs = pattern!(r#"(\w+)=(?:"((?:[^"\\]|\\.)*)"|(\S+))"#).captures_iter(line);
        let pairs =
            pairs.filter_map(|it| Some((it[1].to_owned(), it.get(2).or(it.get(3))?.as_str())));
        pairs.collect::<Value>()
    });
    let text = |names: &[&str]| {
        let mut places = [&fields, &fields["fields"], &fields["attr"]].into_iter();
        places.find_map(|place| names.iter().find_map(|name| place[name].as_str()))
    };
    let rank = rank_of(text(&["level", "@level", "log.level", "severity", "s"])?);
    let message = text(&["msg", "message", "@message"])?;
    let error = text(&["error", "err"]).map(|it| format!(": {it}"));
    Some((rank, format!("{message}{}", error.unwrap_or_default())))
}
