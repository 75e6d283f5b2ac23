//! The variables of a Compose file: `$NAME` and `${NAME:-default}`.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

/// The deepest nesting of defaults, as in `${A:-${B:-x}}`.
const DEPTH_MAX: usize = 16;

/// Linux starts no program with a longer variable or argument.
const VALUE_BYTES_MAX: usize = 128 << 10;

type Lookup<'f, 'v> = &'f dyn Fn(&str) -> Option<&'v str>;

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
///
/// Compose ignores the character after an opening brace. If the braces then do not balance, it takes the last one of the line.
fn closing_brace(text: &str) -> Option<usize> {
    let mut depth = 0_usize;
    let mut bytes = text.bytes().enumerate();
    while let Some((at, byte)) = bytes.next() {
        match byte {
            b'\n' => break,
            b'{' if !text[at..].starts_with("{\n") => {
                depth += 1;
                bytes.next();
            }
            b'}' if depth == 0 => return Some(at),
            b'}' => depth -= 1,
            _ => {}
        }
    }
    text.lines().next()?.rfind('}')
}

impl Variables {
    /// Adds the variables that are not set yet.
    pub(super) fn or(&self, defaults: impl IntoIterator<Item = (String, String)>) -> Self {
        Self {
            values: defaults.into_iter().chain(self.values.clone()).collect(),
            asked: Rc::clone(&self.asked),
        }
    }

    pub(super) fn set(&mut self, name: &str, value: &str) {
        self.values.insert(name.to_owned(), value.to_owned());
    }

    pub(super) fn get(&self, name: &str) -> Option<&str> {
        self.asked.borrow_mut().insert(name.to_owned());
        self.values.get(name).map(String::as_str)
    }

    pub(super) fn with_prefix(mut self, prefix: &str) -> BTreeMap<String, String> {
        self.values.retain(|name, _| name.starts_with(prefix));
        self.values
    }

    /// The variables that are set and were looked up.
    pub(super) fn used(&self) -> BTreeMap<String, String> {
        let mut used = self.values.clone();
        used.retain(|name, _| self.asked.borrow().contains(name));
        used
    }

    pub(super) fn substitute(&self, text: &str) -> Result<String, String> {
        substitute(text, &|name| self.get(name))
    }
}

/// Replaces the variables in a text. One that is not set is empty.
pub(super) fn substitute(text: &str, lookup: Lookup<'_, '_>) -> Result<String, String> {
    substitute_at(text, lookup, 0)
}

fn substitute_at(text: &str, lookup: Lookup<'_, '_>, depth: usize) -> Result<String, String> {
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
            let end = closing_brace(inner).ok_or_else(|| {
                format!(
                    "`}}` is missing after `${{{}`; write `$$` for a dollar sign",
                    split_name(inner).0
                )
            })?;
            result += &expression(&inner[..end], lookup, depth)?;
            &inner[end + 1..]
        } else {
            let (name, after) = split_name(after);
            result += match name {
                "" => "$",
                name => lookup(name).unwrap_or_default(),
            };
            after
        };
        if result.len() > VALUE_BYTES_MAX {
            return Err(format!(
                "the value has more than {VALUE_BYTES_MAX} bytes; mount it as a file"
            ));
        }
    }
    Ok(result + rest)
}

/// The value of the text between `${` and `}`.
fn expression(text: &str, lookup: Lookup<'_, '_>, depth: usize) -> Result<String, String> {
    let (name, operation) = split_name(text);
    let (value, operation) = match operation.strip_prefix(':') {
        Some(rest) if !rest.is_empty() => (lookup(name).filter(|it| !it.is_empty()), rest),
        _ => (lookup(name), operation),
    };
    let mut letters = operation.chars();
    let operator = letters.next();
    let argument = || substitute_at(letters.as_str(), lookup, depth + 1);
    match (operator, value) {
        _ if name.is_empty() => Err(format!("invalid variable `${{{text}}}`")),
        (None | Some('-' | '?'), Some(value)) => Ok(value.to_owned()),
        (None | Some('+'), None) => Ok(String::new()),
        (Some('-'), None) | (Some('+'), Some(_)) => argument(),
        (Some('?'), None) => Err(format!("the variable {name} is required: {}", argument()?)),
        _ => Err(format!("invalid variable `${{{text}}}`")),
    }
}

#[cfg(test)]
mod tests {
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
}
