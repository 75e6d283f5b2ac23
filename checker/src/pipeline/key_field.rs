//! Recordings that name their objects in a field that is not known, such as `"register"`.

use crate::history::History;
use crate::history::clock::has_word;
use crate::model::options::Options;
use crate::report::{Report, Verdict};

/// Nearly any field makes a valid history invalid as its key, so only those with such a word are tried.
const USUAL_WORDS: &str = "key account register reg object obj resource variable var item row doc document entity \
    path file lock mutex queue topic stream slot cell counter bucket table partition shard";

/// Checks a history without keys again, with the values of each unknown field as keys. Mixing different
/// objects can cause a violation, and can hide one.
pub(super) fn check_again(history: &History, options: &Options, report: Report) -> Report {
    let has_keys = || history.key_column().iter().any(|key| !key.is_null());
    let (opposite, is_suspect): (_, fn(&str) -> bool) = match report.verdict {
        Verdict::Invalid => (Verdict::Valid, |_| true),
        Verdict::Valid => (Verdict::Invalid, |name| has_word(name, USUAL_WORDS)),
        Verdict::Unknown => return report,
    };
    if !options.by_key || !history.ignored_fields().any(is_suspect) || has_keys() {
        return report;
    }
    let is_opposite = |history: &History| {
        let report = (options.model.check)(history, options);
        report.is_ok_and(|it| it.verdict == opposite && it.figures.keys > 1)
    };
    let mut fields = history.keyed_by_ignored_fields();
    match fields.find(|(name, keyed)| is_suspect(name) && is_opposite(keyed)) {
        None => report,
        Some((field, _)) => report.without_verdict(format!(
            "the field {field:?} is unknown, and the history is {} if it is the key: use --field \
             key={field}, or --field ignore={field}",
            opposite.name()
        )),
    }
}
