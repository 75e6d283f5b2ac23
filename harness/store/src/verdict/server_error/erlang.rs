//! Reads the reason and the function from Erlang's reports, which print them as terms or in prose.

use super::pattern;

/// Later atoms of a reason are usually the data of one run.
const ATOMS_MAX: usize = 3;

pub(super) fn parts(report: &str) -> Option<(String, Option<String>)> {
    let compact: String = report.split_whitespace().collect();
    if let Some(stack) = pattern!(r",\[\{[\w'.]+,[\w'/-]+,(\d+,)?\[").find(&compact)
        && !report.contains("exception error:")
    {
        let (before, stack) = compact.split_at(stack.start());
        let frame = pattern!(r"\{'?([\w.]+)'?,(?:'-)?(\w+)[\w'/-]*,(?:\d+,)?\[");
        return Some((atoms(last_term(before)?), first_own(frame, stack)));
    }
    let prose = pattern!(
        r"(?s)exception (?:error|exit|throw): (.*?)(\s+in (?:function|operator|call from) .*)"
    );
    let found = prose.captures(report)?;
    let (words, term) = found[1].split_at(
        found[1]
            .find(['{', '[', '(', '<'])
            .unwrap_or(found[1].len()),
    );
    let reason = if words.is_empty() {
        atoms(term)
    } else {
        words.to_owned()
    };
    let frame = pattern!(r"'?([\w.]+)'?:(?:'-)?(\w+)/\d");
    Some((reason, first_own(frame, &found[2])))
}

/// The end of a text, from the start of its last element.
fn last_term(text: &str) -> Option<&str> {
    let mut depth = 0_usize;
    for (at, letter) in text.char_indices().rev() {
        match letter {
            '{' | '[' | ',' if depth == 0 => return Some(&text[at + 1..]),
            '{' | '[' => depth -= 1,
            '}' | ']' => depth += 1,
            _ => {}
        }
    }
    None
}

fn atoms(term: &str) -> String {
    let words = pattern!(r#""[^"]*"|[\w@]+"#)
        .find_iter(term)
        .map(|it| it.as_str());
    let atoms = words.filter(|it| it.starts_with(char::is_lowercase));
    atoms.take(ATOMS_MAX).collect::<Vec<_>>().join(" ")
}

/// `frame` captures a module and a function.
fn first_own(frame: &regex_lite::Regex, stack: &str) -> Option<String> {
    let library = pattern!(
        r"^(erlang|erl_\w+|init|lists|maps|d?ets|binary|string|file|io|gen|gen_\w+|proc_lib|supervisor|application\w*)$"
    );
    let own = frame
        .captures_iter(stack)
        .find(|it| !library.is_match(&it[1]))?;
    Some(format!("{}:{}", &own[1], &own[2]))
}
