//! Checks that go over a history once and count anomalies.
//!
//! Unlike the engines of [`linearizability`](crate::linearizability) and
//! [`transactions`](crate::transactions) they do not search. A check collects its findings in a
//! [`Tally`], as data; the model declares a message for each kind of finding.

use hashbrown::HashMap;
use serde_json::{Map, Value};

use crate::history::entry::{Entry, entries};
use crate::history::{Extent, History, Outcome, ValueId};
use crate::integer;
use crate::model::survey::Survey;
use crate::model::{Finding, Weight};
use crate::options::Options;
use crate::report::{Anomaly, Report, Verdict};
use crate::sort::Sort;

/// Runs a check on the operations of each key, or on all of them when there is only one object.
/// Operations that the model does not understand are left out, and the verdict is then unknown.
///
/// # Errors
/// If the history is malformed.
pub(crate) fn check_keys(
    history: &History,
    options: &Options,
    check: fn(&mut Tally, &[Entry]),
) -> Result<Report, String> {
    let mut entries = entries(history)?;
    let mut tally = Tally::new(history, options);
    tally.operations = entries.len() as u64;
    let mut survey = Survey::new(history, options.model);
    entries.retain(|entry| survey.understands(entry));
    let mut order: Vec<Vec<Entry>> = Vec::new();
    let mut places: HashMap<ValueId, usize> = HashMap::new();
    if options.by_key {
        for entry in entries {
            let place = *places.entry(entry.key).or_insert_with(|| {
                order.push(Vec::new());
                order.len() - 1
            });
            order[place].push(entry);
        }
    } else {
        order.push(entries);
    }
    tally.keys = order.len() as u64;
    for entries in &order {
        tally.key = entries
            .first()
            .filter(|_| options.by_key)
            .map_or(Value::Null, |entry| tally.value(entry.key));
        check(&mut tally, entries);
    }
    if let Some(reason) = tally.unusable {
        return Err(reason);
    }
    Ok(survey.apply(tally.report()))
}

/// Pairs each operation with the one that had the greatest number of those that ended before it
/// began. The operations are in the order of their invocations.
pub(crate) fn after_greatest<'a, N: Copy + Ord>(
    operations: &[(N, Entry<'a>)],
) -> impl Iterator<Item = [(N, Entry<'a>); 2]> {
    let mut ended = operations.to_vec();
    ended.order_by_number(|(_, entry)| entry.ended);
    let mut ended = ended.into_iter().peekable();
    let mut greatest: Option<(N, Entry)> = None;
    operations.iter().filter_map(move |operation| {
        let began = operation.1.invoked;
        while let Some(earlier) = ended.next_if(|(_, earlier)| earlier.ended < began) {
            let greater = greatest.filter(|(number, _)| *number >= earlier.0);
            greatest = greater.or(Some(earlier));
        }
        greatest.map(|greatest| [greatest, *operation])
    })
}

/// The findings of a check so far.
pub(crate) struct Tally<'a> {
    pub(crate) history: &'a History,
    pub(crate) options: &'a Options,
    operations: u64,
    pub(crate) keys: u64,
    /// The key that findings are about, or null.
    pub(crate) key: Value,
    found: Vec<Found>,
    undecided: Option<String>,
    unusable: Option<String>,
    details: Map<String, Value>,
}

/// All findings of one kind, of which the first is kept.
struct Found {
    finding: &'static Finding,
    anomaly: Anomaly,
}

impl<'a> Tally<'a> {
    fn new(history: &'a History, options: &'a Options) -> Self {
        Self {
            history,
            options,
            operations: 0,
            keys: 0,
            key: Value::Null,
            found: Vec::new(),
            undecided: None,
            unusable: None,
            details: Map::new(),
        }
    }

    /// Adds a finding that the model declares. The details are computed for the first of its kind
    /// only.
    pub(crate) fn found(&mut self, name: &str, entries: &[Entry], details: impl Fn() -> Value) {
        self.add(name, entries, &details);
    }

    fn add(&mut self, name: &str, entries: &[Entry], details: &dyn Fn() -> Value) {
        let same = |found: &&mut Found| found.finding.id == name;
        if let Some(found) = self.found.iter_mut().find(same) {
            found.anomaly.count += 1;
            return;
        }
        let mut declared = self.options.model.findings.iter();
        let finding = declared.find(|finding| finding.id == name);
        let finding = finding.expect("the model declares what its check finds");
        if self.history.extent == Extent::Prefix && finding.weight != Weight::Final {
            return;
        }
        let mut rows: Vec<u32> = entries.iter().flat_map(Entry::rows).collect();
        rows.sort_unstable();
        rows.dedup();
        let mut details = details();
        if !self.key.is_null() {
            details["key"] = self.key.clone();
        }
        let ops = rows.iter().map(|&row| self.history.op(row as usize));
        let anomaly = Anomaly {
            name: finding.name.to_owned(),
            count: 1,
            is_minimum: false,
            explanation: vec![message(finding, &details)],
            ops: ops.collect(),
            details,
        };
        self.found.push(Found { finding, anomaly });
    }

    /// States why the check cannot call the history valid, although nothing may be wrong.
    pub(crate) fn undecided(&mut self, reason: String) {
        self.undecided.get_or_insert(reason);
    }

    /// Records that the clients broke a precondition of the model. All findings are then discarded.
    pub(crate) fn unusable(&mut self, reason: impl FnOnce() -> String) {
        self.unusable.get_or_insert_with(reason);
    }

    /// Adds to a number in the report's details.
    pub(crate) fn count(&mut self, name: &str, more: u64) {
        let before = self.details.get(name).and_then(Value::as_u64).unwrap_or(0);
        self.detail(name, Value::from(before + more));
    }

    /// Sets a field of the report's details.
    pub(crate) fn detail(&mut self, name: &str, value: Value) {
        self.details.insert(name.to_owned(), value);
    }

    pub(crate) fn value(&self, id: ValueId) -> Value {
        self.history.values().value(id)
    }

    /// The integer of an id; none for other values.
    pub(crate) fn integer(&self, id: ValueId) -> Option<i64> {
        id.small_integer().or_else(|| self.value(id).as_i64())
    }

    /// True if an operation failed with this error.
    pub(crate) fn failed_with(&self, entry: &Entry, error: &str) -> bool {
        let actual = entry.completed.and_then(|row| self.history.error(row));
        entry.outcome == Outcome::Fail && actual.as_deref() == Some(error)
    }

    /// The recorded time of a row.
    pub(crate) fn time_ns(&self, row: u32) -> u64 {
        self.history.row(row as usize).time
    }

    pub(crate) fn is_violated(&self) -> bool {
        self.found
            .iter()
            .any(|found| found.finding.weight != Weight::Remark)
    }

    fn report(mut self) -> Report {
        let is_violation = |found: &Found| found.finding.weight != Weight::Remark;
        let violated = self.is_violated();
        let verdict = match (violated, &self.undecided) {
            (true, _) => Verdict::Invalid,
            (false, Some(_)) => Verdict::Unknown,
            (false, None) => Verdict::Valid,
        };
        self.found
            .order_by(|found| (!is_violation(found), found.finding.name));
        let worst = self
            .found
            .first()
            .filter(|found| found.anomaly.count > 1 && self.history.extent == Extent::Whole);
        let count = worst.map(|worst| {
            let count = integer::with_commas(worst.anomaly.count);
            format!("{count} {}; for example, ", worst.finding.plural)
        });
        let mut report = Report::new(self.options.model.name, verdict);
        report.figures.ops = self.operations;
        report.figures.keys = self.keys;
        report.anomalies = self.found.into_iter().map(|it| it.anomaly).collect();
        if violated {
            let worst = &report.anomalies[0];
            let message = worst.explanation.first();
            report.reason = message.map(|it| count.unwrap_or_default() + it);
            report.explanation.clone_from(&worst.explanation);
            report.counterexample.clone_from(&worst.ops);
        } else {
            report.reason = self.undecided;
        }
        if !self.details.is_empty() {
            report.details = Value::Object(self.details);
        }
        report
    }
}

/// The message of a finding, filled in.
fn message(finding: &Finding, details: &Value) -> String {
    let mut message = String::new();
    if let Some(key) = details.get("key") {
        message = format!("key {key}: ");
    }
    let mut rest = finding.message;
    while let Some((before, after)) = rest.split_once('{') {
        let (field, after) = after.split_once('}').unwrap_or((after, ""));
        message.push_str(before);
        message.push_str(&details[field].to_string());
        rest = after;
    }
    message.push_str(rest);
    message
}
