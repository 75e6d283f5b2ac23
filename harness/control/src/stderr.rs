//! Messages on stderr, and the escaping of all text for a terminal.

use std::fmt::{Display, Write as _};
use std::io::Write;

/// Prints a line to stderr. `eprintln!` would panic if stderr is closed, as in `2>&1 | head`.
pub fn note(text: impl Display) {
    labelled_note("", text);
}

/// Like [`note`], after a label of ours that may have colours.
pub fn labelled_note(label: &str, text: impl Display) {
    let text = printable(&crate::secrets::mask(&text.to_string()), &[]);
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
