//! Puts IPv6 addresses in brackets where a port follows, or where they start a URL.
//!
//! `{{ node.address }}:{{ port }}` is then right for both kinds of address, as is a list that was
//! joined with a port. Only the nodes' own addresses are changed.

use std::net::Ipv6Addr;
use std::sync::Arc;

/// Follows an address that must stay as it is. A noncharacter of Unicode, so no text has it.
const BARE: char = '\u{fdd0}';

/// The IPv6 addresses of a cluster's nodes.
#[derive(Clone, Debug, Default)]
pub(crate) struct Brackets(Arc<[String]>);

impl Brackets {
    pub(super) fn new<'a>(addresses: impl Iterator<Item = &'a String>) -> Self {
        let addresses = addresses.filter(|address| address.parse::<Ipv6Addr>().is_ok());
        Self(addresses.cloned().collect())
    }

    pub(super) fn apply(&self, text: String) -> String {
        if self.0.is_empty() && !text.contains(BARE) {
            return text;
        }
        let (mut result, mut rest) = (String::new(), text.as_str());
        while let Some(letter) = rest.chars().next() {
            let is_start = !result.ends_with(|it: char| it.is_ascii_alphanumeric() || it == '[');
            let address = self.at_start_of(rest).filter(|_| is_start);
            let (taken, after) = rest.split_at(address.map_or(letter.len_utf8(), str::len));
            let is_host = starts_with_port(after)
                || (result.ends_with("://") && !after.starts_with([':', BARE]));
            if address.is_some() && is_host {
                result.extend(["[", taken, "]"]);
            } else {
                result.push_str(taken);
            }
            rest = after;
        }
        result.replace(BARE, "")
    }

    /// The longest whole address that a text starts with.
    fn at_start_of(&self, text: &str) -> Option<&str> {
        let is_whole = |address: &&str| {
            let after = text.strip_prefix(*address);
            after.is_some_and(|after| !after.starts_with(char::is_alphanumeric))
        };
        let addresses = self.0.iter().map(String::as_str);
        addresses.filter(is_whole).max_by_key(|it| it.len())
    }
}

fn starts_with_port(text: &str) -> bool {
    let word = text.strip_prefix(':').unwrap_or_default();
    let word = word.split(|it: char| !it.is_alphanumeric()).next();
    word.is_some_and(|word| word.parse::<u16>().is_ok())
}

/// The filter `bracketed`, for an address without a port.
pub(super) fn bracketed(address: &str) -> String {
    match address.parse::<Ipv6Addr>() {
        Ok(_) => format!("[{address}]"),
        Err(_) => address.to_owned(),
    }
}

/// The filter `unbracketed`, for servers that expect a port after a bare IPv6 address.
pub(super) fn unbracketed(address: &str) -> String {
    format!("{address}{BARE}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_gets_brackets_only_where_it_needs_them() {
        let addresses = ["fd::1", "fd::1:2", "fd::11", "10.0.0.1"].map(String::from);
        let brackets = Brackets::new(addresses.iter());
        for (text, expected) in [
            ("fd::1:80", "[fd::1]:80"),
            ("1=fd::11:70,fd::1:2:71", "1=[fd::11]:70,[fd::1:2]:71"),
            ("é fd::1:28:38;fd::1:21", "é [fd::1]:28:38;[fd::1]:21"),
            (
                "http://fd::1/x tcp:fd::1:8",
                "http://[fd::1]/x tcp:[fd::1]:8",
            ),
        ] {
            assert_eq!(brackets.apply(text.into()), expected);
        }
        assert_eq!(brackets.apply(unbracketed("fd::1") + ":80"), "fd::1:80");
        for text in [
            "bind fd::1 80",
            "fd::1:2",
            "http://[fd::1]:80",
            "fd::12:80 afd::1:80 fd::1:8a",
            "http://10.0.0.1:80",
        ] {
            assert_eq!(brackets.apply(text.into()), text);
        }
    }
}
