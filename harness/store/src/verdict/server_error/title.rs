//! The title of an entry of a log: its error without what differs between runs, and its function.

use super::entry::{Entry, TRACEBACK};
use super::frames::first_own;
use super::line::capture;
use super::text::generalise;
use super::{erlang, pattern};

/// The error as it was logged, and its function or else its file.
type Parts = (String, Option<String>);

pub(super) fn of(entry: &Entry<'_>) -> String {
    let (message, place) = parts(entry);
    let title = generalise(&message);
    match place {
        Some(place) => format!("{title} in {place:.120}"),
        None => title,
    }
}

/// An exception counts by its root cause, because the text around it depends on the caller.
pub(super) fn parts(entry: &Entry<'_>) -> Parts {
    let trace = entry.trace();
    let languages = [rust, python, java, node, cpp, erlang::parts];
    languages
        .iter()
        .find_map(|read| read(&trace))
        .unwrap_or_else(|| {
            let of_jvm =
                pattern!(r"^# A fatal error.*\n#\n# +(?:Internal Error.*\n# +(.+)|([^(\n]+))");
            let message = capture(of_jvm, &trace).unwrap_or(&entry.head.message);
            let file = capture(pattern!(r"^\S*?([^/\s]+):\d+:\d+: runtime error"), &trace);
            (
                message.trim_end().to_owned(),
                first_own(&trace).or(file.map(str::to_owned)),
            )
        })
}

fn rust(trace: &str) -> Option<Parts> {
    let panic =
        pattern!(r"^.* panicked at (?:'(.*)', )?\S*?([\w-]+(?:/mod)?\.rs):\d+:\d+(?::\n(.*))?");
    let found = panic.captures(trace)?;
    let message = found
        .get(1)
        .or(found.get(3))
        .map_or("panic", |it| it.as_str());
    let place = first_own(trace).unwrap_or_else(|| found[2].to_owned());
    Some((message.to_owned(), Some(place)))
}

fn python(trace: &str) -> Option<Parts> {
    // Of a group of exceptions, the first member counts.
    let member = trace.split_once("-- 1 --").map_or(trace, |it| it.1);
    let member = pattern!(r"(?m)^ +\| ").replace_all(member, "");
    // An exception that was being handled is no cause.
    let unhandled = member.rsplit("\nDuring handling of").next()?;
    let (_, frames) = unhandled.split_once(TRACEBACK)?;
    let found = pattern!(r"\n(?:(?:\w+\.)+([A-Z].*)|(\w.*))").captures(frames)?;
    let exception = found.get(1).or(found.get(2))?;
    Some((
        exception.as_str().to_owned(),
        first_own(&frames[..exception.start()]),
    ))
}

fn java(trace: &str) -> Option<Parts> {
    let exception = pattern!(concat!(
        r#"(?m)^(?:Caused by: |Exception in thread ".*" )?"#,
        r"(?:[a-z]\w*\.)+([\w$]*(?:Exception|Error)\b.*?)(?:: null)?$",
    ));
    // Go's functions look alike.
    let is_java = pattern!(r"(?m)^\s+(at |\.\.\. \d)").is_match(trace);
    let root = exception
        .captures_iter(trace)
        .last()
        .filter(|_| is_java)?
        .get(1)?;
    let function = first_own(&trace[root.end()..]).or_else(|| first_own(trace));
    Some((root.as_str().to_owned(), function))
}

fn node(trace: &str) -> Option<Parts> {
    let error = pattern!(r"(?m)^(\w*Error)(?: \[\w+\])?(:.*)(?s:.*?)\n    at ");
    let found = error.captures(trace)?;
    Some((format!("{}{}", &found[1], &found[2]), first_own(trace)))
}

fn cpp(trace: &str) -> Option<Parts> {
    let uncaught = pattern!(r"^terminate called after .*? '(.*)'(?:\n +what\(\): +(.*))?");
    let found = uncaught.captures(trace)?;
    let message = match found.get(2) {
        Some(what) => format!("{}: {}", &found[1], what.as_str()),
        None => format!("uncaught {}", &found[1]),
    };
    Some((message, first_own(trace)))
}
