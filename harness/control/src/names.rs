//! The names of nodes in messages: `n1` is not part of `n10`, and `n2` comes before it.

/// True if a text has the name as a whole word.
pub fn mentions(text: &str, name: &str) -> bool {
    let mut words = text.split(|c: char| !c.is_alphanumeric() && !"-_.".contains(c));
    words.any(|word| word.trim_end_matches('.') == name)
}

/// The sort key of a name, or of a text that starts with one.
pub fn order(text: &str) -> (String, Option<u64>) {
    let name = text.split(' ').next().unwrap_or_default();
    let stem = name.trim_end_matches(|c: char| c.is_ascii_digit());
    (stem.to_owned(), name[stem.len()..].parse().ok())
}

/// Sorts names by [`order`] and joins them.
pub fn join<'a>(names: impl IntoIterator<Item = &'a String>, separator: &str) -> String {
    let mut names: Vec<&str> = names.into_iter().map(String::as_str).collect();
    names.sort_by_cached_key(|name| order(name));
    names.join(separator)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_whole_name_is_mentioned() {
        assert!(mentions("killed n10, n1.", "n1"));
        assert!(!mentions("killed n10, n1-b and n1.example", "n1"));
    }

    #[test]
    fn names_are_sorted_by_their_numbers() {
        let names = ["n10", "n2 (leader)", "n1", "backup"].map(String::from);
        assert_eq!(join(&names, ", "), "backup, n1, n2 (leader), n10");
    }
}
