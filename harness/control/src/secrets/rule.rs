//! The rule that finds secrets by their names, among parameters and the variables of Compose files.

use ordeal_yaml::scalar;
use percent_encoding::percent_decode_str;

const NAME_PARTS: [&str; 7] = [
    "pass",
    "secret",
    "token",
    "credential",
    "cookie",
    "salt",
    "_pw",
];
const NAME_ENDS: [&str; 3] = ["key", "keys", "auth"];

/// Words that have one of the [`NAME_PARTS`] by chance.
const OTHER_WORDS: [&str; 6] = [
    "bypass",
    "compass",
    "passes",
    "passive",
    "passthrough",
    "tokenizer",
];

/// A name with such an end says something about a secret, as `password_file` and `token_ttl` do.
const SETTING_ENDS: [&str; 13] = [
    "file",
    "path",
    "dir",
    "folder",
    "ttl",
    "timeout",
    "length",
    "size",
    "count",
    "method",
    "type",
    "mode",
    "encryption",
];

/// With another end, a short number is a count, as in `ops_per_key` and `num_tokens`.
const ENDS_OF_NUMERIC_SECRETS: [&str; 11] = [
    "password",
    "passwd",
    "passphrase",
    "pass",
    "pw",
    "pwd",
    "secret",
    "token",
    "secret_key",
    "api_key",
    "apikey",
];

/// True if the name of a value says that it is a secret.
pub(super) fn is_secret(name: &str, value: &str) -> bool {
    let name = name.rsplit('.').next().unwrap_or(name);
    let name = name.to_lowercase().replace('-', "_");
    let ends_with_any = |ends: &[&str]| ends.iter().any(|end| name.ends_with(end));

    if is_switch(value) || is_path(value) || ends_with_any(&SETTING_ENDS) {
        return false;
    }
    if is_count(value) {
        return ends_with_any(&ENDS_OF_NUMERIC_SECRETS);
    }
    // Those of a key-value store.
    if matches!(&*name, "key" | "keys") {
        return looks_random(value);
    }

    let without = |rest: String, word: &&str| rest.replace(word, "");
    let telling = OTHER_WORDS.iter().fold(name.clone(), without);
    NAME_PARTS.iter().any(|part| telling.contains(part)) || ends_with_any(&NAME_ENDS)
}

fn is_switch(value: &str) -> bool {
    matches!(value, "" | "null" | "~" | "none") || scalar::boolean(value).is_some()
}

/// A secret in base64 can begin with a slash, too, but it has capitals.
fn is_path(value: &str) -> bool {
    let is_of_path =
        |it: char| it.is_ascii_lowercase() || it.is_ascii_digit() || "/._-".contains(it);
    value.starts_with("./")
        || value.starts_with("../")
        || value.starts_with('/') && value.chars().all(is_of_path)
}

/// A number of a few digits, with or without a unit: `1000`, `2n`, `50ms`.
fn is_count(value: &str) -> bool {
    let number = value.trim_end_matches(|it: char| it.is_ascii_lowercase());
    let unit = &value[number.len()..];
    number.len() < 8 && unit.len() <= 2 && scalar::number(number).is_some()
}

/// False for words and numbers, and for the addresses, paths and options that consist of them.
pub(crate) fn looks_random(value: &str) -> bool {
    let is_word = |part: &str| {
        let letters = part.trim_end_matches(|it: char| it.is_ascii_digit());
        let is_plain = letters.bytes().skip(1).all(|it| it.is_ascii_lowercase())
            || letters.bytes().all(|it| it.is_ascii_uppercase());
        letters.is_empty()
            || part.len() < 5
            || is_plain && part.len() <= 16 && part.len() - letters.len() <= 2
    };
    value.len() >= 8 && !value.split(|it| " -_.,:/=@?&[]".contains(it)).all(is_word)
}

/// The passwords in `scheme://user:password@host`, in `password=…` and in `--password …`.
pub(super) fn passwords_in(value: &str) -> Vec<String> {
    let urls = value.split("://").skip(1);
    let of_urls = urls.filter_map(|it| {
        Some(
            it.split(['/', ' '])
                .next()?
                .rsplit_once('@')?
                .0
                .split_once(':')?
                .1,
        )
    });
    let words: Vec<&str> = value.split([' ', ';', '&', '?']).collect();
    let options = words
        .windows(2)
        .filter(|it| it[0].starts_with("--") && !it[0].contains('='));
    let pairs = options
        .map(|it| (it[0], it[1]))
        .chain(words.iter().filter_map(|it| it.split_once('=')));
    let named = pairs.map(|(name, it)| (name, it.trim_matches(['"', '\''])));
    let named = named.filter(|(name, it)| is_secret(name, it) && !it.starts_with(['-', '/', '$']));
    let all = of_urls
        .chain(named.map(|it| it.1))
        .filter(|it| !it.is_empty());
    all.flat_map(|it| {
        [
            it.to_owned(),
            percent_decode_str(it).decode_utf8_lossy().into_owned(),
        ]
    })
    .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_secret_is_known_by_its_name_at_any_length() {
        for setting in "password=x system.password=postgres DB_PW=ab MYSQL_PWD=1234 --requirepass=a adminToken=t \
             API_KEY=12 access-key=abc key=x_9fK2mQ7z REDIS_AUTH=abc secret=/Zx81+abc ERLANG_COOKIE=monster"
            .split(' ')
        {
            let (name, value) = setting.split_once('=').unwrap();
            assert!(is_secret(name, value), "{setting}");
        }
    }

    #[test]
    fn counts_switches_and_paths_are_no_secrets() {
        for setting in "keys=1000 keys=2n keys=uniform key=x ops_per_key=100 num_tokens=16 password= password=null \
             ALLOW_EMPTY_PASSWORD=yes auth=none password_file=secret.txt token_ttl=30s tls_key=./node.key \
             secret=/etc/db/secret bypass=cache passes=all password_encryption=md5 port=8000"
            .split(' ')
        {
            let (name, value) = setting.split_once('=').unwrap();
            assert!(!is_secret(name, value), "{setting}");
        }
    }
}
