//! The variables of a Compose file: `${NAME:-default}`, and files such as `.env`.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

/// The deepest nesting of defaults, as in `${A:-${B:-x}}`.
const DEPTH_MAX: usize = 16;

#[derive(Clone, Debug, Default)]
pub(super) struct Variables {
    values: BTreeMap<String, String>,
    /// The names that were looked up, also in clones.
    asked: Rc<RefCell<BTreeSet<String>>>,
}

fn is_of_name(letter: char) -> bool {
    letter.is_ascii_alphanumeric() || letter == '_'
}

/// Splits a text after the name of a variable, which is empty if there is none.
fn split_name(text: &str) -> (&str, &str) {
    if text.starts_with(|letter: char| letter.is_ascii_digit()) {
        return ("", text);
    }
    text.split_at(text.find(|it| !is_of_name(it)).unwrap_or(text.len()))
}

/// The position of the brace that closes `${`, in the text after it.
fn closing_brace(text: &str) -> Option<usize> {
    let mut depth = 0_usize;
    text.char_indices().find_map(|(at, letter)| {
        match letter {
            '{' => depth += 1,
            '}' if depth == 0 => return Some(at),
            '}' => depth -= 1,
            _ => {}
        }
        None
    })
}

impl Variables {
    /// Adds the variables that are not set yet.
    pub(super) fn or(&self, defaults: impl IntoIterator<Item = (String, String)>) -> Self {
        Self {
            values: defaults.into_iter().chain(self.values.clone()).collect(),
            asked: Rc::clone(&self.asked),
        }
    }

    pub(super) fn get(&self, name: &str) -> Option<&str> {
        self.asked.borrow_mut().insert(name.to_owned());
        self.values.get(name).map(String::as_str)
    }

    /// The variables that are set and were looked up.
    pub(super) fn used(&self) -> BTreeMap<String, String> {
        let mut used = self.values.clone();
        used.retain(|name, _| self.asked.borrow().contains(name));
        used
    }

    /// Replaces the variables in a text. One that is not set is empty.
    pub(super) fn substitute(&self, text: &str) -> Result<String, String> {
        self.substitute_at(text, 0)
    }

    fn substitute_at(&self, text: &str, depth: usize) -> Result<String, String> {
        if depth > DEPTH_MAX {
            return Err(format!("more than {DEPTH_MAX} nested variables"));
        }
        let (mut result, mut rest) = (String::new(), text);
        while let Some((plain, after)) = rest.split_once('$') {
            result += plain;
            rest = if let Some(after) = after.strip_prefix('$') {
                result.push('$');
                after
            } else if let Some(inner) = after.strip_prefix('{') {
                let end = closing_brace(inner).ok_or(format!("`}}` is missing in `{text}`"))?;
                result += &self.expression(&inner[..end], depth)?;
                &inner[end + 1..]
            } else {
                let (name, after) = split_name(after);
                result += match name {
                    "" => "$",
                    name => self.get(name).unwrap_or_default(),
                };
                after
            };
        }
        Ok(result + rest)
    }

    /// The value of the text between `${` and `}`.
    fn expression(&self, text: &str, depth: usize) -> Result<String, String> {
        let (name, operation) = split_name(text);
        let (value, operation) = match operation.strip_prefix(':') {
            Some(rest) if !rest.is_empty() => (self.get(name).filter(|it| !it.is_empty()), rest),
            _ => (self.get(name), operation),
        };
        let mut letters = operation.chars();
        let operator = letters.next();
        let argument = || self.substitute_at(letters.as_str(), depth + 1);
        match (operator, value) {
            _ if name.is_empty() => Err(format!("invalid variable `${{{text}}}`")),
            (None | Some('-' | '?'), Some(value)) => Ok(value.to_owned()),
            (None | Some('+'), None) => Ok(String::new()),
            (Some('-'), None) | (Some('+'), Some(_)) => argument(),
            (Some('?'), None) => Err(format!("the variable {name} is required: {}", argument()?)),
            _ => Err(format!("invalid variable `${{{text}}}`")),
        }
    }

    /// Reads the assignments of a file such as `.env`. Its values can use these variables, and its earlier ones.
    pub(super) fn read(&self, text: &str) -> Result<Vec<(String, String)>, String> {
        let (mut known, mut assigned) = (self.clone(), Vec::new());
        let mut rest = text.trim_start_matches('\u{feff}');
        while !rest.is_empty() {
            let (line, next) = rest.split_once('\n').unwrap_or((rest, ""));
            let words = line.trim();
            let words = words.strip_prefix("export ").unwrap_or(words).trim_start();
            let Some((name, _)) = words.split_once('=').filter(|_| !words.starts_with('#')) else {
                assigned.extend(self.get(words).map(|it| (words.to_owned(), it.to_owned())));
                rest = next;
                continue;
            };
            let name = name.trim_end().to_owned();
            let (_, after) = rest.split_once('=').expect("the line has one");
            let value = known.value(after.trim_start_matches([' ', '\t']));
            let (value, after) = value.map_err(|why| format!("{name}: {why}"))?;
            known
                .values
                .entry(name.clone())
                .or_insert_with(|| value.clone());
            assigned.push((name, value));
            rest = after.split_once('\n').unwrap_or_default().1;
        }
        Ok(assigned)
    }

    /// Reads the value at the start of a text, and returns it with the rest. Only quotes can span lines.
    fn value<'t>(&self, text: &'t str) -> Result<(String, &'t str), String> {
        let Some(quote) = text.chars().next().filter(|it| matches!(it, '"' | '\'')) else {
            let (line, rest) = text.split_at(text.find('\n').unwrap_or(text.len()));
            let value = line.split(" #").next().unwrap_or_default();
            return Ok((self.substitute(value.trim_end())?, rest));
        };
        let (mut value, mut letters) = (String::new(), text[1..].chars());
        while let Some(letter) = letters.next() {
            let escaped = letters.clone().next().filter(|_| letter == '\\');
            let meant = match (quote, escaped) {
                ('\'', _) if letter == quote => return Ok((value, letters.as_str())),
                _ if letter == quote => return Ok((self.substitute(&value)?, letters.as_str())),
                ('\'', Some('\'')) => "'",
                ('"', Some('"')) => "\"",
                ('"', Some('\\')) => "\\",
                ('"', Some('$')) => "$$",
                ('"', Some('n')) => "\n",
                ('"', Some('r')) => "\r",
                ('"', Some('t')) => "\t",
                _ => {
                    value.push(letter);
                    continue;
                }
            };
            value += meant;
            letters.next();
        }
        Err(format!("the closing {quote} is missing"))
    }
}

#[cfg(test)]
mod tests {
    use rand::seq::IndexedRandom;
    use rand::{RngExt, SeedableRng};

    use super::*;

    fn variables() -> Variables {
        Variables::default().or([("A", "a"), ("EMPTY", "")].map(|(k, v)| (k.into(), v.into())))
    }

    #[test]
    fn variables_have_defaults_alternatives_and_requirements() {
        for (text, expected) in [
            ("$A/${A}$NONE", "a/a"),
            ("$$A $1 5$", "$A $1 5$"),
            ("${EMPTY-x}${EMPTY:-y}${NONE-z}", "yz"),
            ("${EMPTY+x}${EMPTY:+y}${NONE+z}", "x"),
            ("${NONE:-${NONE:-{$A}}}", "{a}"),
        ] {
            assert_eq!(variables().substitute(text).as_deref(), Ok(expected));
        }
        for text in ["${NONE:?set it}", "${A", "${}", "${A:}", "${A/x/y}"] {
            assert!(variables().substitute(text).is_err(), "{text}");
        }
    }

    #[test]
    fn a_file_has_comments_quotes_and_earlier_variables() {
        let text = "# x=1\r\nexport B = b$A # why\r\nC='$B\n#'\nD=\"$B\\n\\$B\" # why\nA\nNONE\nE=";
        let read = variables().read(text).unwrap();
        let expected = [
            ("B", "ba"),
            ("C", "$B\n#"),
            ("D", "ba\n$B"),
            ("A", "a"),
            ("E", ""),
        ];
        assert_eq!(read, expected.map(|(k, v)| (k.to_owned(), v.to_owned())));
    }

    #[test]
    fn any_text_survives_escaping_and_none_panics() {
        let mut rng = rand::rngs::StdRng::seed_from_u64(crate::test_seed());
        let letters: Vec<char> = "${}:-+?A1é \n#='\"\\".chars().collect();
        for _ in 0..20_000 {
            let length = rng.random_range(0..12);
            let text: String = (0..length)
                .filter_map(|_| letters.choose(&mut rng))
                .collect();
            let _ = (variables().substitute(&text), variables().read(&text));
            assert_eq!(
                variables().substitute(&text.replace('$', "$$")),
                Ok(text.clone())
            );
            let quoted = text
                .replace('\\', "\\\\")
                .replace('"', "\\\"")
                .replace('$', "\\$");
            let read = variables().read(&format!("X=\"{quoted}\"\n"));
            assert_eq!(read, Ok(vec![("X".into(), text)]));
        }
    }
}
