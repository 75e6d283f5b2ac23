//! Messages on stderr, and the escaping of all text for a terminal.

use std::fmt::{Display, Write as _};
use std::io::Write;
use std::sync::mpsc::{RecvTimeoutError, Sender, channel};
use std::time::{Duration, Instant};

use parking_lot::Mutex;

const SILENCE_MAX: Duration = Duration::from_millis(4500);

static LAST_OUTPUT: Mutex<Option<Instant>> = Mutex::new(None);

/// Postpones all reminders, because the user has seen progress.
pub fn end_silence() {
    *LAST_OUTPUT.lock() = Some(Instant::now());
}

/// Until it is dropped, prints a line whenever the command has been silent for a few seconds.
///
/// It starts a thread, after which a rootless lab can no longer be entered.
#[derive(Debug)]
#[must_use]
pub struct Reminder {
    _end: Sender<()>,
}

impl Reminder {
    pub fn of(work: impl Display) -> Self {
        let line = format!("{work}: still working");
        Self::with(move || line.clone())
    }

    pub fn with(line: impl Fn() -> String + Send + 'static) -> Self {
        let (sender, end) = channel();
        std::thread::spawn(move || {
            let mut wait = Duration::from_millis(300);
            LAST_OUTPUT.lock().get_or_insert_with(Instant::now);
            while end.recv_timeout(wait) == Err(RecvTimeoutError::Timeout) {
                let mut last = LAST_OUTPUT.lock();
                wait = SILENCE_MAX.saturating_sub(last.map_or(Duration::ZERO, |it| it.elapsed()));
                if wait.is_zero() {
                    *last = Some(Instant::now());
                    drop(last);
                    note(line());
                }
            }
        });
        Self { _end: sender }
    }
}

/// Prints a line to stderr. `eprintln!` would panic if stderr is closed, as in `2>&1 | head`.
pub fn note(text: impl Display) {
    labelled_note("", text);
}

/// Like [`note`], after a label of ours that may have colours.
pub fn labelled_note(label: &str, text: impl Display) {
    let text = printable(&crate::secrets::mask(&text.to_string()), &[]);
    end_silence();
    // This error cannot be reported anywhere.
    let _ = writeln!(std::io::stderr(), "{label}{text}");
}

/// Escapes control characters as JSON does, so that a history or a log cannot send commands to the
/// terminal. Line breaks, tabs and the sequences in `kept` stay.
pub fn printable(mut text: &str, kept: &[&str]) -> String {
    let mut safe = String::with_capacity(text.len());
    while let Some(at) = text.find(|c: char| c.is_control() && c != '\n' && c != '\t') {
        let (before, rest) = text.split_at(at);
        safe.push_str(before);
        let control = rest.chars().next().expect("it was found");
        text = &rest[control.len_utf8()..];
        if kept.iter().any(|it| rest.starts_with(it)) || rest.starts_with("\r\n") {
            safe.push(control);
        } else {
            let _ = write!(safe, "\\u{:04x}", u32::from(control));
        }
    }
    safe + text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_known_sequences_reach_the_terminal() {
        let text = "\x1b[1mé\x1b]0;title\x07\u{9b}2J\rx\r\n\tb";
        assert_eq!(
            printable(text, &["\x1b[1m"]),
            "\x1b[1mé\\u001b]0;title\\u0007\\u009b2J\\u000dx\r\n\tb"
        );
    }
}
