//! Checks that go over a history once and count anomalies.
//!
//! Unlike the engines of [`linearizability`](crate::linearizability) and
//! [`transactions`](crate::transactions) they do not search. A check collects its findings in a
//! [`Tally`], as data; the model declares a message for each kind of finding.

use std::cell::OnceCell;

use hashbrown::HashMap;
use serde_json::{Value, json};

use crate::budget::interrupt::{self, Interrupt};
use crate::glossary;
use crate::history::entry::{Entry, entries};
use crate::history::mapping::accesses::may_have_held;
use crate::history::{Extent, History, Json, Outcome, Subject, ValueId};
use crate::integer;
use crate::model::initial::Initial;
use crate::model::options::Options;
use crate::model::survey::Survey;
use crate::model::{Finding, Weight};
use crate::report::details::Example;
use crate::report::{Anomaly, Report, Verdict};
use crate::sort::Sort;

/// The finding of [`Tally::found_unwritten`], which each model that calls it declares.
pub(crate) const ABORTED_READ: Finding = Finding::violation(
    glossary::ABORTED_READ,
    "{+failed_write} was reported as failed, but took effect",
)
.plural("reads of failed writes");

/// Checks the operations on one object, which are in the order of their invocations.
pub(crate) type Check = fn(&mut Tally, &[Entry]);

/// Runs a check on the operations of each key, or on all of them when there is only one object.
/// Operations that the model does not understand are left out, and the verdict is then unknown.
/// So it is if the time runs out.
///
/// # Errors
/// If the history is malformed.
pub(crate) fn check_keys(
    history: &History,
    options: &Options,
    check: Check,
) -> Result<Report, String> {
    let interrupt = Interrupt::new(&options.budget);
    let entries = entries(history)?;
    let mut tally = Tally {
        interrupt,
        history,
        options,
        key: Value::Null,
        initial: Initial::of_keys(&options.initial, history),
        report: Report::new(options.model.name(), Verdict::Valid),
        found: Vec::new(),
        failed_writes: OnceCell::new(),
        unusable: None,
    };
    tally.report.figures.ops = entries.len() as u64;
    let mut survey = Survey::new(history, &options.model);
    if let Err(exhausted) =
        interrupt::catch(|| check_understood(&mut tally, &mut survey, entries, check))
    {
        return Ok(Report {
            figures: tally.report.figures,
            ..Report::unknown(options.model.name(), exhausted)
        });
    }
    if let Some(reason) = tally.unusable {
        return Err(reason);
    }
    Ok(survey.apply(tally.finish()))
}

fn check_understood(tally: &mut Tally, survey: &mut Survey, mut entries: Vec<Entry>, check: Check) {
    entries.retain(|entry| {
        tally.count_work(entry.answer);
        survey.understands(entry)
    });
    let by_key = tally.options.by_key;
    let objects = if by_key {
        group_by_key(entries)
    } else {
        vec![entries]
    };
    tally.report.figures.keys = objects.len() as u64;
    for entries in &objects {
        if by_key {
            tally.key = tally.value(entries[0].key);
        }
        check(tally, entries);
    }
}

/// The operations of each key, in the order in which the keys first occur.
fn group_by_key(entries: Vec<Entry<'_>>) -> Vec<Vec<Entry<'_>>> {
    let mut groups: Vec<Vec<Entry>> = Vec::new();
    let mut places: HashMap<ValueId, usize> = HashMap::new();
    for entry in entries {
        let place = *places.entry(entry.key).or_insert_with(|| {
            groups.push(Vec::new());
            groups.len() - 1
        });
        groups[place].push(entry);
    }
    groups
}

/// Pairs each operation with the one that had the greatest number of those that ended before it
/// began. The operations are in the order of their invocations.
pub(crate) fn after_greatest<'a, N: Copy + Ord>(
    operations: &[(N, Entry<'a>)],
) -> impl Iterator<Item = [(N, Entry<'a>); 2]> {
    let mut ended: Vec<&(N, Entry)> = operations.iter().collect();
    ended.order_by_number(|(_, entry)| entry.ended);
    let mut ended = ended.into_iter().copied().peekable();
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

/// Numbers that operations show from some row on, to look up the greatest before a row.
pub(crate) struct Greatest<'a, N>(Vec<(u32, N, Entry<'a>)>);

impl<'a, N: Copy + Ord> Greatest<'a, N> {
    pub(crate) fn new(mut numbers: Vec<(u32, N, Entry<'a>)>) -> Self {
        numbers.order_by_number(|(row, ..)| *row);
        numbers.dedup_by(|later, earlier| later.1 <= earlier.1);
        Greatest(numbers)
    }

    pub(crate) fn before(&self, row: u32) -> Option<(N, Entry<'a>)> {
        let earlier = &self.0[..self.0.partition_point(|it| it.0 < row)];
        earlier.last().map(|&(_, number, entry)| (number, entry))
    }
}

/// The findings of a check so far.
pub(crate) struct Tally<'a> {
    pub(crate) history: &'a History,
    pub(crate) options: &'a Options,
    pub(crate) interrupt: Interrupt,
    /// The key that findings are about, or null.
    pub(crate) key: Value,
    initial: Initial<'a>,
    /// The report, still without the findings.
    pub(crate) report: Report,
    /// Each kind of finding with its count and its first example.
    found: Vec<(&'static Finding, Anomaly)>,
    /// By key and JSON of its value: the first write that failed.
    failed_writes: OnceCell<HashMap<(ValueId, String), Entry<'a>>>,
    unusable: Option<String>,
}

impl<'a> Tally<'a> {
    /// Adds a finding that the model declares. The details are computed for the first of its kind
    /// only.
    pub(crate) fn found(&mut self, name: &str, entries: &[Entry], details: impl Fn() -> Value) {
        self.add(name, entries, &|| example(details()));
    }

    /// Adds a finding whose culprit need not be its last answer.
    pub(crate) fn found_at_fault(
        &mut self,
        name: &str,
        entries: &[Entry],
        culprit: Entry,
        details: impl Fn() -> Value,
    ) {
        let culprit = Some(self.history.index(culprit.invoked as usize));
        self.add(name, entries, &|| Example {
            culprit,
            ..example(details())
        });
    }

    fn add(&mut self, name: &str, entries: &[Entry], details: &dyn Fn() -> Example) {
        if let Some((_, anomaly)) = self.found.iter_mut().find(|(it, _)| it.id == name) {
            anomaly.count += 1;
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
            details.values.insert("key".to_owned(), self.key.clone());
        }
        let rows = rows.iter().map(|&row| row as usize);
        let anomaly = Anomaly {
            name: finding.name.to_owned(),
            count: 1,
            is_minimum: false,
            explanation: vec![message(finding, &json!(details))],
            ops: self.history.shown_ops(rows, Vec::new()),
            details,
        };
        self.found.push((finding, anomaly));
    }

    /// Adds the finding for a read of a value that nothing can have written, given as JSON. That is an [`ABORTED_READ`] if a write of
    /// it failed, and else the finding `name`.
    pub(crate) fn found_unwritten(
        &mut self,
        name: &str,
        read: Entry,
        value: &str,
        details: impl Fn() -> Value,
    ) {
        let key = (self.object(&read), value.to_owned());
        let failed = self.failed_writes.get_or_init(|| self.failed_writes());
        let write = failed.get(&key).copied();
        let Some(write) = write.filter(|it| it.invoked < read.ended) else {
            return self.found(name, &[read], details);
        };
        let history = self.history;
        self.add(glossary::ABORTED_READ, &[write, read], &|| {
            let op = history.shown_op(write.invoked as usize);
            Example {
                failed_write: Some(format!("{} {}", op.f, op.value)),
                ..example(details())
            }
        });
    }

    fn object(&self, entry: &Entry) -> ValueId {
        if self.options.by_key {
            entry.key
        } else {
            ValueId::NULL
        }
    }

    /// A `cas` only counts if it can have found the value that it expects.
    fn failed_writes(&self) -> HashMap<(ValueId, String), Entry<'a>> {
        let may_have_held = may_have_held(self.history, &self.options.initial);
        let mut failed = HashMap::new();
        let entries = entries(self.history).unwrap_or_default();
        for write in entries.into_iter().filter(|it| !it.may_have_happened()) {
            let value = match (write.f, self.value(write.argument)) {
                ("cas", pair) if may_have_held(write.key, &pair[0]) => pair[1].to_string(),
                ("write" | "w" | "put" | "swap" | "add" | "enqueue", value) => value.to_string(),
                _ => continue,
            };
            failed.entry((self.object(&write), value)).or_insert(write);
        }
        failed
    }

    /// Adds a finding of a search that may miss others of its kind.
    pub(crate) fn found_some(
        &mut self,
        name: &str,
        entries: &[Entry],
        details: impl Fn() -> Value,
    ) {
        self.found(name, entries, details);
        if let Some((_, anomaly)) = self.found.iter_mut().find(|(it, _)| it.id == name) {
            anomaly.is_minimum = true;
        }
    }

    /// States why the check cannot call the history valid, even if it finds no violation.
    pub(crate) fn undecided(&mut self, reason: String) {
        self.report.verdict = Verdict::Unknown;
        self.report.reason.get_or_insert(reason);
    }

    /// True if the recording does not show which of two operations began first.
    pub(crate) fn began_together(&self, one: &Entry, other: &Entry) -> bool {
        self.history.is_open(&Subject::Ties)
            && one.process != other.process
            && self.time_ns(one.invoked) == self.time_ns(other.invoked)
    }

    /// Withholds a valid verdict, because the last reads [began together](Self::began_together) and disagree.
    pub(crate) fn last_reads_disagree(&mut self) {
        let reason = "the verdict depends on which read was the last, but several began at the same time: \
                      record times with a finer clock";
        self.undecided(reason.to_owned());
    }

    /// Records that the clients broke a precondition of the model. All findings are then discarded.
    pub(crate) fn unusable(&mut self, reason: impl FnOnce() -> String) {
        self.unusable.get_or_insert_with(reason);
    }

    /// Adds to a number in the report's details.
    pub(crate) fn count(&mut self, name: &str, more: u64) {
        self.report.details.add_count(name, more);
    }

    /// The initial value of the current key.
    pub(crate) fn initial(&self) -> &Value {
        self.initial.of(&self.key)
    }

    pub(crate) fn value(&self, id: ValueId) -> Value {
        self.count_work(id);
        self.history.values().value(id)
    }

    /// A value that is not yet parsed. Checks use this for all but the values of their findings.
    pub(crate) fn view(&self, id: ValueId) -> Json<'a> {
        self.count_work(id);
        self.history.values().view(id)
    }

    /// Like [`Tally::view`], ends the check if its time has run out. For loops over records that were parsed before.
    pub(crate) fn count_records(&self, records: usize) {
        const RECORD_BYTES: usize = 16;
        self.interrupt.count(records * RECORD_BYTES);
    }

    /// Ends the check if its time has run out.
    fn count_work(&self, id: ValueId) {
        let text = self.history.values().json_bytes(id);
        self.interrupt.count(text.map_or(0, <[u8]>::len));
    }

    /// The integer of an id; none for other values.
    pub(crate) fn integer(&self, id: ValueId) -> Option<i64> {
        self.view(id).as_i64()
    }

    /// True if an operation failed with this error.
    pub(crate) fn failed_with(&self, entry: &Entry, error: &str) -> bool {
        let actual = entry.completed().and_then(|row| self.history.error(row));
        entry.outcome == Outcome::Fail && actual.as_deref() == Some(error)
    }

    /// The recorded time of a row.
    pub(crate) fn time_ns(&self, row: u32) -> u64 {
        self.history.row(row as usize).time
    }

    pub(crate) fn is_violated(&self) -> bool {
        self.found.iter().any(|(it, _)| it.weight != Weight::Remark)
    }

    fn finish(self) -> Report {
        let (mut report, mut found) = (self.report, self.found);
        found.order_by(|(it, _)| (it.weight == Weight::Remark, it.name));
        if let Some((finding, worst)) = found.first()
            && finding.weight != Weight::Remark
        {
            let mut reason = worst.explanation.concat();
            let (name, count) = (glossary::of_anomaly(worst).0, worst.count);
            let is_counted = count > 1 && self.history.extent == Extent::Whole;
            let at_least = if worst.is_minimum { "at least " } else { "" };
            let count = format!("{at_least}{}", integer::with_commas(count));
            reason = match finding.plural {
                _ if !is_counted => format!("{name}: {reason}"),
                "" => format!("{name}, {count} times; for example, {reason}"),
                plural => format!("{count} {plural}; for example, {reason}"),
            };
            report.verdict = Verdict::Invalid;
            report.reason = Some(reason);
            report.explanation.clone_from(&worst.explanation);
            report.counterexample.clone_from(&worst.ops);
        }
        report.anomalies = found.into_iter().map(|(_, anomaly)| anomaly).collect();
        report
    }
}

/// An example with the fields of an object as its values.
fn example(values: Value) -> Example {
    let Value::Object(values) = values else {
        unreachable!("the values of a message have names")
    };
    Example::with_values(values)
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
        match field.strip_prefix('+') {
            Some(field) => message.push_str(details[field].as_str().unwrap_or_default()),
            None => message.push_str(&details[field].to_string()),
        }
        rest = after;
    }
    message.push_str(rest);
    message
}
