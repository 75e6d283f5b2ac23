//! Rules for the text of a message. The IDs of findings depend on them, and so do the former titles.

use regex_lite::Captures;

use super::pattern;

const CHARS_MAX: usize = 160;

/// Leaves out the times, brackets and names of loggers before a message.
pub(super) fn without_prefix(mut text: &str) -> &str {
    let prefix = pattern!(
        r"^(?:\s+|[-:|#*]+\s|:\w+:|\[.*?\] -+ |\[[^\]]*\]|<[\d.]+>|\d\S*\s(?:[A-Z][a-z]{2} \d+\s)?|[\w$]+(?:(?:\.|::)[\w$]+)+(?::\d+)?(?::| -+)\s)"
    );
    while let Some(found) = prefix.find(text).filter(|it| it.end() < text.len()) {
        text = &text[found.end()..];
    }
    text
}

/// Replaces the paths in a text by `PATH`, and its numbers, addresses and IDs by `N`.
pub(super) fn generalise(text: &str) -> String {
    let path = pattern!(r"(?:\w+://|\B\.*/|[\w.-]+/[\w-]*[./])[\w.$@%=+/-]*\w(?::\d+)*");
    let text = path.replace_all(text, "PATH");
    let text = pattern!(r"[a-zA-Z0-9]+").replace_all(&text, |found: &Captures| {
        let word = &found[0];
        let is_hex = word.len() >= 8 && word.chars().all(|it| it.is_ascii_hexdigit());
        let is_name = pattern!(r"^(?i:crc|sha|utf|u?int|base|ipv|md|ext)\d+$").is_match(word);
        let is_number = is_hex || (word.contains(char::is_numeric) && !is_name);
        if is_number { "N" } else { word }.to_owned()
    });
    let text = pattern!(r"(?:\B-)?\bN(?:(?:[.:_-]|, ?| )-?N)*\b").replace_all(&text, "N");
    let text = text.split_whitespace().collect::<Vec<_>>().join(" ");
    text.trim_end_matches(['.', ':'])
        .chars()
        .take(CHARS_MAX)
        .collect()
}

/// True for an error that any fault of the network causes.
pub(super) fn is_of_network(line: &str) -> bool {
    let words = pattern!(
        r"(?i)connection (refused|reset|closed|broken|lost)|broken pipe|timed? ?out|deadline exceeded|unreachable|no route to|Socket\w*Exception"
    );
    words.is_match(line)
}
