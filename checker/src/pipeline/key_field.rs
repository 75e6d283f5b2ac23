//! Recordings that name their objects in a field that is not known, such as `"register"`.

use crate::history::History;
use crate::model::options::Options;
use crate::report::{Report, Verdict};

/// Checks a history without keys again, with the values of each unknown field as keys. The
/// violation may just be the result of mixing different objects.
pub(super) fn check_again(history: &History, options: &Options, report: Report) -> Report {
    let has_keys = || history.key_column().iter().any(|key| !key.is_null());
    if report.verdict != Verdict::Invalid || !options.by_key || has_keys() {
        return report;
    }
    let is_legal = |history: &History| {
        let report = (options.model.check)(history, options);
        report.is_ok_and(|it| it.verdict == Verdict::Valid && it.figures.keys > 1)
    };
    let mut fields = history.keyed_by_ignored_fields();
    match fields.find(|(_, keyed)| is_legal(keyed)) {
        None => report,
        Some((field, _)) => report.without_verdict(format!(
            "the field {field:?} is unknown, and the history is valid if it is the key: rename it to \
             \"key\", or remove it"
        )),
    }
}
