//! Regular registers (Lamport, *On Interprocess Communication*, 1986; with several writers the weak
//! form of Shao et al.).
//!
//! A read returns a write that overlaps it, or one that was not surely replaced when the read began. A
//! write is surely replaced once another has begun after its end, and has ended too. Reads need not
//! agree with each other. A conditional write is such a read, followed by a write.
//!
//! One sweep over the rows decides this. An operation *waits* until some write satisfies its
//! condition, and only then offers its own value to others.

use hashbrown::HashMap;
use serde_json::{Value, json};

use crate::glossary::{GARBAGE_READ, STALE_READ};
use crate::history::entry::Entry;
use crate::history::{History, Outcome};
use crate::model::Finding;
use crate::model::options::{Level, Options};
use crate::objects::cell::{Cell, Change, Condition};
use crate::objects::{Observed, Specification};
use crate::one_pass::{ABORTED_READ, Tally, check_keys};
use crate::report::Report;

pub(super) const FINDINGS: &[Finding] = &[
    Finding::violation(
        "garbage-read",
        "{+f} saw {+value}, which nothing can have written by then",
    ),
    ABORTED_READ,
    Finding::violation(
        STALE_READ,
        "{+f} saw {+value}, which had been replaced before it began",
    )
    .plural("stale reads"),
];

pub(super) fn check(history: &History, options: &Options) -> Result<Report, String> {
    let mut report = check_keys(history, options, check_register)?;
    report.details.expected = Some("regular".to_owned());
    for anomaly in &mut report.anomalies {
        anomaly.details.violates = Some(vec![Level::StrictSerializable]);
    }
    Ok(report)
}

/// A write, or None for the initial value.
type Source<'a> = Option<&'a Entry<'a>>;

fn end(source: Source) -> Option<u32> {
    source.map(|it| it.ended)
}

struct Access<'a> {
    entry: &'a Entry<'a>,
    condition: Condition,
    change: Change,
}

struct Sweep<'a> {
    /// For each value, the offered write that ends last.
    offers: HashMap<&'a Value, Source<'a>>,
    /// The two values whose offers end last.
    latest: Vec<&'a Value>,
    /// By the value that they need. None stands for any value but one.
    waiting: HashMap<Option<&'a Value>, Vec<&'a Access<'a>>>,
    /// By the row of its invocation, for each waiting operation: the last write before it.
    floors: HashMap<u32, Source<'a>>,
}

impl<'a> Sweep<'a> {
    /// The last offer that satisfies a condition.
    fn best(&self, condition: &Condition) -> Option<&Source<'a>> {
        match condition {
            Condition::Any => self.offers.get(self.latest[0]),
            Condition::Is(value) => self.offers.get(value),
            Condition::IsNot(value) => self
                .offers
                .get(self.latest.iter().find(|it| **it != value)?),
        }
    }

    fn begin(&mut self, access: &'a Access<'a>, floor: Source<'a>) {
        self.floors.insert(access.entry.invoked, floor);
        let mut ready = vec![access];
        while let Some(access) = ready.pop() {
            let Some(floor) = self.floors.get(&access.entry.invoked) else {
                continue;
            };
            let is_fresh = |source: &Source| end(*source) >= floor.map(|it| it.invoked);
            match &access.condition {
                condition if self.best(condition).is_some_and(is_fresh) => {
                    ready.extend(self.release(access));
                }
                Condition::Is(value) => self.waiting.entry(Some(value)).or_default().push(access),
                _ => self.waiting.entry(None).or_default().push(access),
            }
        }
    }

    /// Ends the wait of an operation. Returns those that its write may satisfy.
    fn release(&mut self, access: &'a Access<'a>) -> Vec<&'a Access<'a>> {
        self.floors.remove(&access.entry.invoked);
        let Change::Set(value) = &access.change else {
            return Vec::new();
        };
        let offer = self.offers.entry(value).or_default();
        if end(*offer) < Some(access.entry.ended) {
            *offer = Some(access.entry);
        }
        self.latest.retain(|it| *it != value);
        self.latest.push(value);
        self.latest
            .sort_by_key(|it| std::cmp::Reverse(end(self.offers[it])));
        self.latest.truncate(2);
        [Some(value), None]
            .iter()
            .filter_map(|it| self.waiting.remove(it))
            .flatten()
            .collect()
    }
}

fn check_register(tally: &mut Tally, entries: &[Entry]) {
    let cell = Cell {
        failed_cas_differs: tally.options.failed_cas_differs,
        ..Cell::default()
    };
    let accesses = entries.iter().filter_map(|entry| {
        let (condition, change) = cell.decode(&Observed::of(tally.history, entry)).ok()??;
        Some(Access {
            entry,
            condition,
            change,
        })
    });
    let (accesses, initial): (Vec<Access>, _) = (accesses.collect(), tally.initial().clone());
    let rows = accesses
        .iter()
        .zip(0..)
        .flat_map(|(it, at)| it.entry.rows().map(move |row| (row, at)));
    let mut rows: Vec<(u32, u32)> = rows.collect();
    rows.sort_unstable();
    let mut sweep = Sweep {
        offers: [(&initial, None)].into_iter().collect(),
        latest: vec![&initial],
        waiting: HashMap::new(),
        floors: HashMap::new(),
    };
    // Of the writes that have ended, the one that began last.
    let mut floor: Source = None;
    for (row, at) in rows {
        let access @ Access {
            entry,
            condition,
            change,
        } = &accesses[at as usize];
        if row == entry.invoked {
            sweep.begin(access, floor);
            continue;
        }
        if let Some(&missed) = sweep.floors.get(&entry.invoked) {
            let value = match condition {
                Condition::Is(value) => value.to_string(),
                Condition::IsNot(value) => format!("a value other than {value}"),
                Condition::Any => unreachable!("the last write satisfies it"),
            };
            let details = || json!({"f": entry.f, "value": value});
            if let Some(&source) = sweep.best(condition) {
                let proof = [source, missed, Some(*entry)].into_iter().flatten();
                tally.found(STALE_READ, &proof.copied().collect::<Vec<_>>(), details);
            } else {
                tally.found_unwritten(GARBAGE_READ, **entry, &value, details);
            }
            // Whoever reads its write is not wrong too.
            for other in sweep.release(access) {
                if let Some(&floor) = sweep.floors.get(&other.entry.invoked) {
                    sweep.begin(other, floor);
                }
            }
        }
        let has_written = entry.outcome == Outcome::Ok && *change != Change::Keep;
        if has_written && floor.is_none_or(|it| it.invoked < entry.invoked) {
            floor = Some(entry);
        }
    }
}
