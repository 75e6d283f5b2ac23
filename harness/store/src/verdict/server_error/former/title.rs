//! The title of an entry of a log: its message, without what differs between runs.

use super::entry::{Entry, TRACEBACK};
use crate::verdict::server_error::pattern;
use crate::verdict::server_error::text::generalise;

/// If many places in a program can have the same message, the title also names the place.
pub(super) fn of(entry: &Entry<'_>) -> String {
    let (message, place) = parts(entry);
    let title = generalise(&message);
    match place {
        Some(place) => format!("{title} ({place})"),
        None => title,
    }
}

/// The message as it was logged, and its place.
fn parts(entry: &Entry<'_>) -> Parts {
    let (message, trace) = (entry.message.trim_end(), entry.lines.join("\n"));
    rust(&trace)
        .or_else(|| python(message, &trace))
        .or_else(|| java(message, &trace))
        .unwrap_or_else(|| go(message, &trace))
}

type Parts = (String, Option<String>);

fn rust(trace: &str) -> Option<Parts> {
    let panic = pattern!(
        r"^thread '.* panicked at (?:'(.*)', )?\S*?([\w-]+(?:/mod)?\.rs):\d+:\d+(?::\n(.*))?"
    );
    let found = panic.captures(trace)?;
    let message = found
        .get(1)
        .or(found.get(3))
        .map_or("panic", |it| it.as_str());
    Some((message.to_owned(), Some(found[2].to_owned())))
}

fn python(message: &str, trace: &str) -> Option<Parts> {
    let (_, frames) = trace.split_once(TRACEBACK)?;
    let found = pattern!(r", in (\S+)\n(?:    .*\n)*(([\w.]+).*)").captures(frames)?;
    Some(
        if message.starts_with(TRACEBACK) || message.starts_with("Exception in thread") {
            (found[2].to_owned(), Some(found[1].to_owned()))
        } else {
            (message.to_owned(), Some(found[3].to_owned()))
        },
    )
}

fn java(message: &str, trace: &str) -> Option<Parts> {
    let class = pattern!(
        r#"(?m)^(?:Caused by: |Exception in thread ".*" )?(?:[a-z]\w*\.)+([\w$]+(?:Exception|Error))\b"#
    );
    let root = class.captures_iter(trace).last()?;
    let frames = pattern!(r"\sat (?:\S+/)?(\w+)\.(?:\w+\.)*([\w$]+\.[\w$<>]+)\(");
    let mut frames = frames.captures_iter(&trace[root.get(0)?.end()..]);
    let own = frames.find(|it| !["java", "jdk", "sun"].contains(&&it[1]));
    let is_vague =
        pattern!("^(NullPointer|Assertion|Illegal|ClassCast|Runtime|NoSuchElement)|OutOfBounds")
            .is_match(&root[1]);
    let message =
        pattern!(r"\b(?:[a-z]\w*\.)+([\w$]+(?:Exception|Error))").replace_all(message, "$1");
    let place = match (own.filter(|_| is_vague), message.contains(&root[1])) {
        (Some(frame), true) => Some(frame[2].to_owned()),
        (Some(frame), false) => Some(format!("{} in {}", &root[1], &frame[2])),
        (None, is_named) => (!is_named).then(|| root[1].to_owned()),
    };
    Some((message.into_owned(), place))
}

fn go(message: &str, trace: &str) -> Parts {
    let mut frames = pattern!(r"(?m)^(?:\S*/)?([\w-]+\.\S+)\(.*\)\n\t").captures_iter(trace);
    let own = frames.find(|it| !it[1].starts_with("runtime."));
    let own = own.filter(|_| message.starts_with("runtime error"));
    let message = message.split(" [recovered").next().unwrap_or(message);
    (message.to_owned(), own.map(|it| it[1].to_owned()))
}
