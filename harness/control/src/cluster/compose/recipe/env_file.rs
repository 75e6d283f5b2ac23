//! Reads files of variables, such as `.env`. A line that is not understood is an error.
//!
//! Errors name the line, but do not quote it, because it may have a secret.

use std::collections::BTreeMap;

use super::variables::{Variables, substitute};

#[derive(Clone, Copy, Debug)]
pub(super) enum Format {
    /// With quotes, comments after values, and variables.
    Dotenv,
    /// All text after `=` is the value.
    Raw,
}

/// The assignments of several files, of which the last one counts.
#[derive(Debug)]
pub(super) struct Assignments<'a> {
    /// In a reference, these take precedence over the files.
    outer: &'a Variables,
    pub(super) values: BTreeMap<String, String>,
}

fn is_blank(letter: char) -> bool {
    matches!(
        letter,
        ' ' | '\t' | '\r' | '\u{b}' | '\u{c}' | '\u{85}' | '\u{a0}'
    )
}

fn split_line(text: &str) -> (&str, &str) {
    text.split_once('\n').unwrap_or((text, ""))
}

impl<'a> Assignments<'a> {
    pub(super) fn new(outer: &'a Variables) -> Self {
        let values = BTreeMap::new();
        Self { outer, values }
    }

    pub(super) fn read(&mut self, text: &str, format: Format) -> Result<(), String> {
        let mut rest = text.trim_start_matches('\u{feff}').trim_start();
        while !rest.is_empty() {
            let after = match format {
                _ if rest.starts_with('#') => Ok(split_line(rest).1),
                Format::Dotenv => self.statement(rest),
                Format::Raw => self.raw_statement(rest),
            };
            let line = || 1 + text[..text.len() - rest.len()].matches('\n').count();
            rest = after
                .map_err(|why| format!("line {}: {why}", line()))?
                .trim_start();
        }
        Ok(())
    }

    /// A name without a value has that of the outer variable, if there is one.
    fn assign(&mut self, name: &str, value: Option<&str>) {
        if let Some(value) = value.or_else(|| self.outer.get(name)) {
            self.values.insert(name.to_owned(), value.to_owned());
        }
    }

    fn raw_statement<'t>(&mut self, text: &'t str) -> Result<&'t str, String> {
        let (line, rest) = split_line(text);
        let line = line.strip_suffix('\r').unwrap_or(line);
        let (name, value) = line
            .split_once('=')
            .map_or((line, None), |it| (it.0, Some(it.1)));
        if name.is_empty() || name.contains([' ', '\t']) {
            return Err("the name is empty or has a space; write NAME=VALUE".into());
        }
        self.assign(name, value);
        Ok(rest)
    }

    /// Reads the assignment at the start of a text, and returns the rest.
    fn statement<'t>(&mut self, text: &'t str) -> Result<&'t str, String> {
        let exported = text
            .strip_prefix("export")
            .filter(|it| it.starts_with([' ', '\t']));
        let text = exported.unwrap_or(text);
        let (name, rest) = text.split_at(text.find(['=', ':', '\n']).unwrap_or(text.len()));
        let name = name.trim_matches(is_blank);
        if name.is_empty()
            || !name
                .chars()
                .all(|it| it.is_alphanumeric() || "_.-[]".contains(it))
        {
            return Err("expected a name of letters, digits and `_.-[]`; write NAME=VALUE, or begin a comment with `#`".into());
        }
        let Some(rest) = rest.strip_prefix(['=', ':']) else {
            if rest.is_empty() && self.outer.get(name).is_some() {
                return Err(format!(
                    "Compose does not pass on {name} at the very end of a file; add a line break"
                ));
            }
            self.assign(name, None);
            return Ok(rest);
        };
        let value = self.value(rest.trim_start_matches(is_blank));
        let (value, rest) = value.map_err(|why| format!("{name}: {why}"))?;
        self.assign(name, Some(&value));
        Ok(rest)
    }

    /// Reads the value at the start of a text, and returns it with the rest. Only quotes can span lines.
    fn value<'t>(&self, text: &'t str) -> Result<(String, &'t str), String> {
        let lookup = |name: &str| {
            self.outer
                .get(name)
                .or(self.values.get(name).map(String::as_str))
        };
        let Some(quote) = text.chars().next().filter(|it| matches!(it, '"' | '\'')) else {
            let (line, rest) = split_line(text);
            let value = line.split(" #").next().unwrap_or_default();
            return Ok((substitute(value.trim_end(), &lookup)?, rest));
        };
        let mut value = String::new();
        let mut letters = text[1..].chars();
        while let Some(letter) = letters.next() {
            match letter {
                '\'' if letter == quote => return Ok((value, letters.as_str())),
                '"' if letter == quote => {
                    return Ok((substitute(&value, &lookup)?, letters.as_str()));
                }
                '\\' => value += &unescape(letters.next().unwrap_or(letter), quote)?,
                _ => value.push(letter),
            }
        }
        Err(format!("the closing {quote} is missing"))
    }
}

/// The meaning of a letter after a backslash.
fn unescape(letter: char, quote: char) -> Result<String, String> {
    let meant = match (quote, letter) {
        _ if letter == quote => quote,
        ('"', '$') => return Ok("$$".into()),
        ('"', '0') => {
            return Err(
                "octal escapes are not supported; write the character itself, or `\\\\0`".into(),
            );
        }
        ('"', '\\') => '\\',
        ('"', 'a') => '\u{7}',
        ('"', 'b') => '\u{8}',
        ('"', 'f') => '\u{c}',
        ('"', 'n') => '\n',
        ('"', 'r') => '\r',
        ('"', 't') => '\t',
        ('"', 'v') => '\u{b}',
        _ => return Ok(format!("\\{letter}")),
    };
    Ok(meant.into())
}

#[cfg(test)]
mod tests {
    use rand::seq::IndexedRandom;
    use rand::{RngExt, SeedableRng};

    use super::*;

    fn read(text: &str) -> Result<BTreeMap<String, String>, String> {
        let outer = Variables::default().or([("A".into(), "a".into())]);
        let mut assignments = Assignments::new(&outer);
        assignments.read(text, Format::Dotenv)?;
        Ok(assignments.values)
    }

    #[test]
    fn a_file_has_comments_quotes_and_earlier_variables() {
        let text = "# x=1\r\nB: old\nexport B = b$A # why\r\nC='$B\n#'\nD=\"$B\\n\\$B\" # why\nA\nNONE\nE=";
        let expected = [
            ("A", "a"),
            ("B", "ba"),
            ("C", "$B\n#"),
            ("D", "ba\n$B"),
            ("E", ""),
        ];
        assert_eq!(
            read(text),
            Ok(expected.map(|(k, v)| (k.into(), v.into())).into())
        );
    }

    #[test]
    fn what_is_not_understood_is_an_error_at_its_line() {
        for line in [
            "set B=1",
            "; why",
            "=1",
            "B='x'/y",
            "B=\"x",
            "B=\"\\0101\"",
            "A",
        ] {
            let error = read(&format!("C='\n'\n{line}")).unwrap_err();
            assert!(error.starts_with("line 3: "), "{error}");
        }
        assert!(read(&"B=x$B$B\n".repeat(64)).unwrap_err().contains("bytes"));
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
            let _ = (substitute(&text, &|_| None), read(&text));
            assert_eq!(
                substitute(&text.replace('$', "$$"), &|_| None),
                Ok(text.clone())
            );
            let quoted = text
                .replace('\\', "\\\\")
                .replace('"', "\\\"")
                .replace('$', "\\$");
            assert_eq!(
                read(&format!("X=\"{quoted}\"\n")),
                Ok([("X".into(), text)].into())
            );
        }
    }
}
