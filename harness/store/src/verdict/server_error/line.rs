//! Reads the level and the message of one line of a log.

use regex_lite::Regex;
use serde_json::Value;

use super::pattern;
use super::text::without_prefix;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Rank {
    /// Its level is a warning or less.
    Routine,
    /// It states no level.
    Plain,
    Error,
    Fatal,
    /// The language's runtime reports it, and ends the thread or the process.
    Panic,
}

#[derive(Debug)]
pub(super) struct Line {
    pub(super) rank: Rank,
    /// Without its time, level, thread and logger.
    pub(super) message: String,
    /// The stack trace in a field of a structured line.
    pub(super) trace: Option<String>,
}

impl Line {
    pub(super) fn new(rank: Rank, message: &str) -> Line {
        Line {
            rank,
            message: message.trim().to_owned(),
            trace: None,
        }
    }

    pub(super) fn read(line: &str) -> Line {
        let line = pattern!(r"\x1b\[[0-9;]*m").replace_all(line, "");
        structured(&line)
            .or_else(|| of_runtime(&line))
            .unwrap_or_else(|| with_level(&line))
    }
}

/// The first group that takes part in a match.
pub(super) fn capture<'t>(pattern: &Regex, text: &'t str) -> Option<&'t str> {
    let group = pattern.captures(text)?.iter().skip(1).flatten().next()?;
    Some(group.as_str())
}

fn rank_of(level: &str) -> Rank {
    match &*level.to_lowercase() {
        "f" | "c" | "60" | "ftl" | "fatal" | "panic" | "dpanic" | "crit" | "critical" | "emerg" => {
            Rank::Fatal
        }
        "e" | "50" | "err" | "error" | "severe" => Rank::Error,
        _ => Rank::Routine,
    }
}

/// The first line of a report by a language's runtime, a sanitizer or the C library.
fn of_runtime(line: &str) -> Option<Line> {
    let survivable = pattern!(concat!(
        r"WARNING: ThreadSanitizer: ([^(]*)",
        r"|:\d+:\d+: (runtime error: .*)",
        r"|http2?: panic serving \S+ (.*)",
        r"|^(=(?:ERROR|CRASH|SUPERVISOR) REPORT)=",
        r"|^(?:  \+ Exception Group )?(Traceback) \(",
    ));
    let deadly = pattern!(concat!(
        r"^(?:panic|fatal error|fatal runtime error|Fatal Python error): (.*?)(?: \[recovered.*|, aborting)?$",
        r"|^(?:\*\*\* )?(SIG[A-Z]+)(?:: [a-z]| .*received )",
        r"|(?:^thread '.*|\S )(panicked at .*\.rs:\d.*)",
        r#"|^Exception in thread "main" (.*)"#,
        r"|^# (A fatal error has been detected .*)",
        r"|(?:ERROR|WARNING): \w+Sanitizer: (?:attempting )?(.+?)(?: on |:| \(|$)",
        r"|^(terminate called .*)|^libc\+\+abi: (.*)",
        r"|(Assertion .*failed.*|failed Assert\(.*\))",
        r"|^(\w*(?:alloc|free|chunk)\w*\(\): .*|double free or .*|corrupted (?:size|double-).*)",
        r"|^\*\*\* (.* detected) \*\*\*",
        r#"|^(?:\{")?((?:init terminating in|Runtime terminating|Kernel pid terminated).*)"#,
    ));
    let exception = pattern!(
        r#"^Exception in thread (?:"[^"]*" )?(.*)|^((?:[a-z]\w*\.)+[\w$]+(?:Exception|Error)\b.*)"#
    );
    if line == "WARNING: DATA RACE" {
        return Some(Line::new(Rank::Error, "data race"));
    }
    [
        (survivable, Rank::Error),
        (deadly, Rank::Panic),
        (exception, Rank::Error),
    ]
    .into_iter()
    .find_map(|(pattern, rank)| Some(Line::new(rank, capture(pattern, line)?)))
}

fn with_level(line: &str) -> Line {
    let level = pattern!(concat!(
        r"^(DEBUG|INFO|WARNING|ERROR|CRITICAL):[\w.]+:",
        r"|\b(TRACE|DEBUG|DBG|INFO|INF|LOG|NOTICE|WARN|WARNING|WRN|ERR|ERROR|SEVERE|FATAL|FTL|PANIC|CRITICAL)\b\]?",
        r"|(?i:\[(debug|info|note|notice|warn|warning|error|fatal|critical)\]|^(error|fatal):)",
        // The letter of glog or capnslog.
        r"|^([IWEF])\d{4,8} [^\]]*\]| ([DINWEC]) \| ",
    ));
    let found = level.captures(line).and_then(|found| {
        let name = found.iter().skip(1).flatten().next()?;
        Some((rank_of(name.as_str()), &line[found.get(0)?.end()..]))
    });
    let (rank, rest) = found.unwrap_or((Rank::Plain, line));
    Line::new(rank, without_prefix(rest))
}

/// A line of JSON, of columns or of logfmt.
fn structured(line: &str) -> Option<Line> {
    let fields = serde_json::from_str(line)
        .ok()
        .or_else(|| columns(line))
        .unwrap_or_else(|| logfmt(line));
    let text = |names: &[&str]| {
        let inner = ["fields", "attr", "err", "error"].map(|name| &fields[name]);
        let mut places = [&fields].into_iter().chain(inner);
        places.find_map(|place| names.iter().find_map(|name| place[name].as_str()))
    };
    let number = fields["level"].as_u64().map(|it| it.to_string());
    let level = text(&["level", "@level", "log.level", "levelname", "severity", "s"]);
    let message = text(&["msg", "message", "@message"])?;
    let error = text(&["error", "err"]).map(|it| format!(": {it}"));
    let trace = text(&[
        "stacktrace",
        "stack_trace",
        "stack",
        "exception",
        "exc_info",
    ]);
    Some(Line {
        rank: rank_of(level.or(number.as_deref())?),
        message: format!("{message}{}", error.unwrap_or_default()),
        trace: trace.map(str::to_owned),
    })
}

/// The time, the level, the origin, the message and further fields, with tabs between them.
fn columns(line: &str) -> Option<Value> {
    let columns = pattern!(
        r"^\d[^\t]*\t(?i:(debug|info|warn|error|d?panic|fatal))\t(?:[^\t]*\t)*?([^\t]*)(?:\t(\{.*))?$"
    );
    let found = columns.captures(line)?;
    let further = found
        .get(3)
        .and_then(|it| serde_json::from_str(it.as_str()).ok());
    let mut fields = Value::Object(further.unwrap_or_default());
    fields["level"] = found[1].into();
    fields["msg"] = found[2].into();
    Some(fields)
}

fn logfmt(line: &str) -> Value {
    let pairs = pattern!(r#"(\w+)=(?:"((?:[^"\\]|\\.)*)"|(\S+))"#).captures_iter(line);
    pairs
        .filter_map(|it| Some((it[1].to_owned(), it.get(2).or(it.get(3))?.as_str())))
        .collect()
}
