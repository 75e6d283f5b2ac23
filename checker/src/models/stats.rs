//! Statistics: did every kind of operation succeed at least once?
//!
//! A history in which no write was ever acknowledged proves little. The report has the number of
//! outcomes of each operation.

use std::collections::BTreeMap;

use serde_json::json;

use super::{Finding, Model};
use crate::history::Outcome;
use crate::history::entry::Entry;
use crate::one_pass::{Tally, check_keys};

/// Takes operations of any kind.
pub const MODEL: Model = Model {
    name: "stats",
    summary: "each kind of operation succeeded at least once",
    findings: &[Finding::at_the_end(
        "never-ok",
        "no {f} was ever acknowledged: {fail} failed, {info} have an unknown outcome",
    )],
    spans_keys: true,
    check: |history, options| check_keys(history, options, count),
    needs_real_time: false,
    ..Model::DEFAULT
};

fn count(tally: &mut Tally, entries: &[Entry]) {
    let mut functions: BTreeMap<&str, [u64; 3]> = BTreeMap::new();
    for entry in entries {
        let column = match entry.outcome {
            Outcome::Ok => 0,
            Outcome::Fail => 1,
            Outcome::Info => 2,
        };
        functions.entry(entry.f).or_default()[column] += 1;
    }
    for (f, [ok, fail, info]) in functions {
        let outcomes = json!({"ok": ok, "fail": fail, "info": info});
        tally.report.details.other.insert(f.to_owned(), outcomes);
        if ok == 0 {
            let details = || json!({"f": f, "fail": fail, "info": info});
            tally.found("never-ok", &[], details);
        }
    }
}
