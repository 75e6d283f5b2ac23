//! Registers whose values carry a version, as `[version, value]`.
//!
//! Jepsen's clients invoke with `[null, value]` and complete with the version that the system
//! assigned. The values are checked without their versions, which must not decrease from one
//! operation to a later one.

use serde_json::Value;

use crate::history::entry::{Entry, entries};
use crate::history::{History, Process, Type, ValueId};
use crate::one_pass::after_greatest;
use crate::report::details::{Cause, Details};
use crate::report::{Report, Verdict};
use crate::sort::Sort;

/// A history without its versions, which become the revisions of its ops. None if it has no
/// versions.
pub(super) fn split(history: &History) -> Option<History> {
    if history.has_revisions() {
        return None;
    }
    let mut plain = Vec::new();
    let mut has_version = false;
    for (number, row) in history.rows().enumerate() {
        if row.process == Process::Nemesis || row.value == ValueId::NULL {
            continue;
        }
        let [version, value] = history.values().pair(row.value)?;
        let version = match version {
            Value::Null => None,
            version => Some(version.as_u64()?),
        };
        if version.is_some() && row.type_ == Type::Invoke {
            return None;
        }
        has_version |= version.is_some();
        plain.push((number, version, value));
    }
    has_version.then(|| {
        let mut history = history.clone();
        for (row, version, value) in plain {
            let value = history.values_mut().intern(&value);
            history.set_value(row, value);
            if let Some(version) = version {
                history.set_revision(row, version);
            }
        }
        history
    })
}

/// Adds to the report the first operation that returned an older version than one that had ended
/// before it began.
pub(super) fn check_order(history: &History, report: &mut Report) {
    if report.verdict == Verdict::Invalid {
        return;
    }
    let Ok(entries) = entries(history) else {
        return;
    };
    let version = |entry: &Entry| history.revision(entry.ended as usize);
    let known = entries.into_iter().filter(Entry::is_ok);
    let mut known: Vec<(u64, Entry)> = known
        .filter_map(|entry| Some((version(&entry)?, entry)))
        .collect();
    known.order_by(|(_, entry)| entry.key);
    let by_key = known.chunk_by(|(_, one), (_, other)| one.key == other.key);
    let mut pairs = by_key.flat_map(after_greatest);
    let Some([(new, newer), (old, older)]) = pairs.find(|[newer, older]| newer.0 > older.0) else {
        return;
    };
    let [later, earlier] = [&older, &newer].map(|it| history.index(it.ended as usize));
    let reason =
        format!("op {later} has version {old}, and op {earlier} had version {new} before it began");
    report.verdict = Verdict::Invalid;
    report.reason = Some(format!("stale revision: {reason}"));
    report.explanation = vec![reason];
    let rows = [newer.invoked, newer.ended, older.invoked, older.ended];
    report.counterexample = rows.map(|row| history.shown_op(row as usize)).to_vec();
    report.details = Details {
        key: Some(history.values().value(older.key)),
        cause: Some(Cause {
            name: "stale-revision".to_owned(),
            ..Cause::default()
        }),
        ..Details::default()
    };
}
