//! The secrets that this process knows, and where a text has them.

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::LazyLock;

use parking_lot::{RwLock, RwLockReadGuard, RwLockWriteGuard};

use super::{MASK, forms, rule};

/// A shorter text occurs by chance, even inside words.
const LONG_BYTES_MIN: usize = 8;

/// A longer run of letters is no word of a language.
const WORD_BYTES_MAX: usize = 16;

static KNOWN: LazyLock<RwLock<Known>> = LazyLock::new(RwLock::default);

/// Each set but `names` has values in several of their forms.
#[derive(Debug, Default)]
pub(super) struct Known {
    /// Masked wherever they are.
    strong: BTreeSet<String>,
    /// Masked after the name of a secret.
    named: BTreeSet<String>,
    /// Those of `named` that are also masked as whole words.
    words: BTreeSet<String>,
    /// The secrets that are parameters of a playbook.
    substituted: BTreeSet<String>,
    /// The declared names.
    names: BTreeSet<String>,
}

/// Which weak secrets are masked without their names.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Words {
    /// Long words, unless they can be a key or a constant of a file format.
    Long,
    /// Also the parameters of a playbook.
    Substituted,
    All,
}

/// True for a value that occurs by chance: a short one, a word or a number.
pub fn is_weak(value: &str) -> bool {
    let is_word = value.len() <= WORD_BYTES_MAX && value.bytes().all(|it| it.is_ascii_lowercase());
    value.len() < LONG_BYTES_MIN || is_word || is_number(value)
}

fn is_number(value: &str) -> bool {
    value.bytes().all(|it| it.is_ascii_digit())
}

impl Known {
    pub(super) fn read() -> RwLockReadGuard<'static, Self> {
        KNOWN.read()
    }

    pub(super) fn change() -> RwLockWriteGuard<'static, Self> {
        KNOWN.write()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.strong.is_empty() && self.named.is_empty()
    }

    pub(super) fn add(&mut self, value: &str) {
        if matches!(value, "" | MASK) {
            return;
        }
        let spellings = forms::quoted(value)
            .into_iter()
            .chain(forms::in_urls(value));
        if is_weak(value) {
            self.words.extend(spellings);
            self.named.extend(self.words.iter().cloned());
        } else {
            self.strong.extend(spellings);
        }

        let encoded = forms::in_base64(value).into_iter();
        self.strong
            .extend(encoded.filter(|form| form.len() >= LONG_BYTES_MIN));
    }

    pub(super) fn add_where_named(&mut self, value: &str) {
        if !matches!(value, "" | MASK) {
            self.named.extend(forms::quoted(value));
        }
    }

    pub(super) fn add_substituted(&mut self, value: &str) {
        self.add(value);
        self.substituted.insert(value.to_owned());
    }

    pub(super) fn substituted(&self) -> &BTreeSet<String> {
        &self.substituted
    }

    pub(super) fn declare(&mut self, name: &str) {
        self.names.insert(name.to_owned());
    }

    /// True if a value is a secret by the rule, or because its name is declared.
    pub(super) fn is_secret(&self, name: &str, value: &str) -> bool {
        let own_name = name.strip_prefix("system.").unwrap_or(name);
        rule::is_secret(name, value) || !value.is_empty() && self.names.contains(own_name)
    }

    /// True if a value was added, and has the name of a secret here.
    pub(super) fn has(&self, name: &str, value: &str) -> bool {
        self.named.contains(value) && self.is_secret(name, value)
    }

    pub(super) fn mask<'t>(&self, text: &'t str, words: Words) -> Cow<'t, str> {
        let mut places = self.places(text, words);
        if places.is_empty() {
            return Cow::Borrowed(text);
        }
        places.sort_by_key(|place| place.start);

        // Places that overlap get one mask.
        let mut masked = String::with_capacity(text.len());
        let mut end = 0;
        for place in places {
            if place.start >= end {
                masked.extend([&text[end..place.start], MASK]);
            }
            end = end.max(place.end);
        }
        Cow::Owned(masked + &text[end..])
    }

    fn places(&self, text: &str, words: Words) -> Vec<Range<usize>> {
        let mut places = Vec::new();
        for value in &self.strong {
            places.extend(Occurrence::all(text, value).map(|found| found.range()));
        }
        for value in &self.named {
            let hits = Occurrence::all(text, value).filter(|found| self.is_meant(found, words));
            places.extend(hits.map(|found| found.range()));
        }
        places
    }

    /// True if an occurrence of a weak secret is taken for that secret.
    fn is_meant(&self, found: &Occurrence<'_>, words: Words) -> bool {
        let value = found.value;
        let has_name = found.name().is_some_and(|name| self.is_secret(name, value));
        if has_name || found.is_password_of_url() {
            return true;
        }
        if !self.words.contains(value) || !found.is_word() {
            return false;
        }

        let is_long_word = value.len() >= LONG_BYTES_MIN && !is_number(value);
        match words {
            Words::All => true,
            Words::Substituted if self.substituted.contains(value) => true,
            Words::Substituted | Words::Long => is_long_word && !found.can_be_key_or_constant(),
        }
    }
}

/// A value in a text.
struct Occurrence<'t> {
    before: &'t str,
    value: &'t str,
    after: &'t str,
}

impl<'t> Occurrence<'t> {
    fn all(text: &'t str, value: &'t str) -> impl Iterator<Item = Self> {
        text.match_indices(value).map(|(at, value)| Self {
            before: &text[..at],
            value,
            after: &text[at + value.len()..],
        })
    }

    fn range(&self) -> Range<usize> {
        self.before.len()..self.before.len() + self.value.len()
    }

    /// False for a part of a longer word, a path, an address or a time.
    fn is_word(&self) -> bool {
        !continues(self.value.chars().next(), self.before.chars().rev()) && self.ends_word()
    }

    fn ends_word(&self) -> bool {
        !continues(self.value.chars().next_back(), self.after.chars())
    }

    fn is_password_of_url(&self) -> bool {
        self.before.ends_with(':') && self.after.starts_with('@')
    }

    fn can_be_key_or_constant(&self) -> bool {
        self.after.starts_with([':', '='])
            || self.before.ends_with('"') && self.after.starts_with(['"', '\\'])
    }

    /// The name in `name=VALUE`, `name: VALUE`, `"name": "VALUE"` or `--name VALUE`.
    fn name(&self) -> Option<&'t str> {
        let is_quote = |it: char| matches!(it, '"' | '\'' | '\\');
        let is_of_name = |it: char| it.is_ascii_alphanumeric() || "_-.".contains(it);

        let unquoted = self.before.trim_end_matches(is_quote);
        let spaced = unquoted.trim_end_matches(' ');
        let assigned = spaced.strip_suffix(['=', ':']).map(str::trim_end);
        let key = assigned.unwrap_or(spaced);
        let bare_key = key.trim_end_matches(is_quote);
        let name = &bare_key[bare_key.trim_end_matches(is_of_name).len()..];

        let is_option = name.starts_with("--") && spaced.len() < unquoted.len();
        // A mask without quotes would not be JSON.
        let is_json_constant = bare_key.len() < key.len() && unquoted.len() == self.before.len();
        let is_named = (assigned.is_some() || is_option) && !is_json_constant;
        (is_named && !name.is_empty() && self.ends_word()).then_some(name)
    }
}

/// True if the characters `beyond` the `edge` of a value belong to the same word.
fn continues(edge: Option<char>, mut beyond: impl Iterator<Item = char>) -> bool {
    let is_digit = |letter: Option<char>| letter.is_some_and(|it| it.is_ascii_digit());
    match beyond.next() {
        Some('/' | '_') => true,
        Some('.' | '-') => beyond.next().is_some_and(char::is_alphanumeric),
        Some(':') => is_digit(edge) && is_digit(beyond.next()),
        next => next.is_some_and(char::is_alphanumeric),
    }
}
