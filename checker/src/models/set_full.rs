//! Sets: is every acknowledged element still there, and every removed one gone?
//!
//! An element is *known* once its `add` is acknowledged, or once a read that saw it has ended.
//! Every read that begins after that must see it. If the last read does not, the element is
//! **lost**, or **lost-unacknowledged** if only a read had shown it. If the final read of one node
//! lacks an acknowledged element that another has, it is **not-replicated**. If other reads miss an
//! element, they were **stale**: some systems allow that, so it is reported and does not fail the
//! check. The model [`set`](super::set) checks linearizability.
//!
//! A `remove` that may have happened ends that duty, until an acknowledged `add` follows it. In the
//! same way, reads must lack an element from an acknowledged `remove` until an `add` may follow it.
//! If the last read or a final read has it, it is **resurrected**; other reads may be stale.
//!
//! The *final read* of a node is its last one with Jepsen's flag `final?`. In a history without that
//! flag, it is the node's last read if that began after all adds and removes.

use std::ops::Range;
use std::time::Duration;

use hashbrown::{HashMap, HashSet};
use serde::Deserialize;
use serde_json::{Value, json};

use super::replicas::{Replica, node_of, replica_name, replicas, rivals};
use super::{Finding, Model, Operation};
use crate::history::entry::Entry;
use crate::history::{Call, ValueId};
use crate::model::operation::{ANY, LIST_OR_NULL};
use crate::one_pass::{ABORTED_READ, Tally, check_keys};
use crate::report::Report;

/// `add` or `remove` one element, `read` all of them.
pub const MODEL: Model = Model {
    name: "set-full",
    summary: "every element that is added to a set stays there",
    operations: &[
        Operation::new(&["add"]).takes(ANY).confirmed(),
        Operation::new(&["remove"]).takes(ANY).confirmed(),
        Operation::new(&["read"])
            .answers(LIST_OR_NULL)
            .null_means("the set was empty"),
    ],
    findings: &findings(Finding::at_the_end(UNACKNOWLEDGED, READ_AND_GONE)),
    check: |history, options| check_keys(history, options, check_elements),
    ..Model::DEFAULT
};

/// Like [`MODEL`], for systems whose reads may show an element before it is durable.
pub const ACKNOWLEDGED: Model = Model {
    name: "set-acknowledged",
    summary: "as `set-full`, but only acknowledged elements must stay",
    findings: &findings(Finding::remark(UNACKNOWLEDGED, READ_AND_GONE)),
    ..MODEL
};

const UNACKNOWLEDGED: &str = "lost-unacknowledged";
const READ_AND_GONE: &str =
    "element {element} was read and is missing at the end; its add was never acknowledged";

const fn findings(unacknowledged: Finding) -> [Finding; 9] {
    [
        Finding::at_the_end(
            "lost",
            "element {element} was added but is missing from the last read",
        )
        .plural("acknowledged elements lost"),
        unacknowledged.plural("unacknowledged elements read and then lost"),
        Finding::at_the_end(
            "not-replicated",
            "element {element} was added but is missing from the final read of {replica}",
        )
        .plural("acknowledged elements missing on some nodes"),
        Finding::at_the_end(
            "resurrected",
            "element {element} was removed but is in the last read of {replica}",
        )
        .plural("removed elements came back"),
        Finding::violation(
            "unexpected",
            "element {element} was read before anyone began to add it",
        )
        .plural("unexpected elements"),
        // Jepsen reports both kinds as unexpected.
        ABORTED_READ.renamed("unexpected"),
        Finding::violation("duplicated", "one read has element {element} twice")
            .plural("duplicated elements"),
        Finding::remark(
            "stale",
            "element {element} was missing from a read {after_ms} ms after it was added, but {+later} later",
        )
        .plural("elements missing from stale reads"),
        Finding::remark(
            "stale-removal",
            "element {element} was in a read {after_ms} ms after it was removed",
        )
        .plural("removed elements in stale reads"),
    ]
}

/// A loss is *lasting* if all reads have missed the element for this long, through every node.
const LASTING: Duration = Duration::from_secs(3);

/// The same if some node has not served a read in that time. It may have the only copy.
const LASTING_WITHOUT_A_NODE: Duration = Duration::from_secs(30);

/// The first acknowledged element that a report calls lost.
#[doc(hidden)]
#[derive(Debug, Deserialize)]
pub struct Loss {
    #[serde(default)]
    pub key: Value,
    pub element: Value,
    /// When the last read began, which lacks it.
    pub missed_ns: u64,
}

impl Loss {
    pub fn of(report: &Report) -> Option<Loss> {
        let lost = report.anomalies.iter().find(|it| it.name == "lost")?;
        Loss::deserialize(&lost.details.values).ok()
    }
}

/// True if a report has an acknowledged element that every node has missed for seconds. No read of
/// an unfinished history proves a loss, but this is reason enough to begin the final reads.
#[doc(hidden)]
pub fn has_lasting_loss(report: &Report) -> bool {
    report.details.count("lasting_losses") > 0
}

struct Element<'a> {
    /// The row at which the first `add` of it began.
    began: u32,
    /// The `add` that was acknowledged first, or any if none was.
    add: Entry<'a>,
    /// The first row at which it was certainly in the set, or [`Call::OPEN`].
    known: u32,
    /// The numbers of the reads that saw it.
    seen: Vec<u32>,
    /// Its adds and removes that may have happened, if it has any remove.
    writes: Vec<Entry<'a>>,
}

/// The reads that begin after one row and end before another must all have an element, or lack it.
#[derive(Clone, Copy)]
struct Period<'a> {
    write: Entry<'a>,
    from: u32,
    until: u32,
}

impl Period<'_> {
    fn covers(&self, read: &Entry) -> bool {
        self.from < read.invoked && read.ended < self.until
    }

    /// The numbers of the reads that begin in it.
    fn reads(&self, reads: &[Entry]) -> Range<usize> {
        let [first, end] = [self.from, self.until.max(self.from)]
            .map(|row| reads.partition_point(|read| read.invoked < row));
        first..end
    }
}

/// The elements that may have been added, with the reads that saw them.
fn elements<'a>(tally: &mut Tally, entries: &[Entry<'a>], reads: &[Entry]) -> Vec<Element<'a>> {
    let mut elements: Vec<Element> = Vec::new();
    let mut places: HashMap<ValueId, usize> = HashMap::new();
    let is_add = |entry: &&Entry| entry.f == "add" && entry.may_have_happened();
    for &add in entries.iter().filter(is_add) {
        let place = *places.entry(add.argument).or_insert(elements.len());
        match elements.get_mut(place) {
            Some(element) if add.ended < element.known => {
                (element.add, element.known) = (add, add.ended);
            }
            Some(_) => {}
            None => elements.push(Element {
                began: add.invoked,
                add,
                known: add.ended,
                seen: Vec::new(),
                writes: Vec::new(),
            }),
        }
    }
    let writes = entries
        .iter()
        .filter(|it| it.f != "read" && it.may_have_happened());
    let removals = writes.clone().filter(|it| it.f == "remove");
    let removed: HashSet<ValueId> = removals.map(|it| it.argument).collect();
    for write in writes.filter(|it| removed.contains(&it.argument)) {
        if let Some(&place) = places.get(&write.argument) {
            elements[place].writes.push(*write);
        }
    }
    for (number, &read) in (0..).zip(reads) {
        for value in tally.view(read.answer).items() {
            let id = tally.history.values().find_view(value);
            let place = id.and_then(|id| places.get(&id));
            let element = place.map(|&place| &mut elements[place]);
            let details = || json!({"element": value});
            match element.filter(|it| it.began < read.ended) {
                None => tally.found_unwritten("unexpected", read, &value.to_string(), details),
                Some(element) if element.seen.last() == Some(&number) => {
                    tally.found("duplicated", &[read], details);
                }
                Some(element) => {
                    element.seen.push(number);
                    element.known = element.known.min(read.ended);
                }
            }
        }
    }
    elements
}

impl<'a> Element<'a> {
    fn is_in(&self, read: usize) -> bool {
        self.seen.binary_search(&(read as u32)).is_ok()
    }

    /// Those of these reads that saw it.
    fn seen_by(&self, reads: &Range<usize>) -> &[u32] {
        let [from, to] = [reads.start, reads.end]
            .map(|read| self.seen.partition_point(|&it| (it as usize) < read));
        &self.seen[from..to]
    }

    /// The periods from each acknowledged write of one kind until one of the other kind may follow.
    fn periods(&self, f: &str) -> Vec<Period<'a>> {
        let mut others = self.writes.iter().filter(|it| it.f != f).peekable();
        let mut periods = Vec::new();
        if f == "add" {
            let until = others.peek().map_or(Call::OPEN, |it| it.invoked);
            periods.push(Period {
                write: self.add,
                from: self.known,
                until,
            });
        }
        for &write in self.writes.iter().filter(|it| it.f == f && it.is_ok()) {
            while others.next_if(|it| it.ended < write.invoked).is_some() {}
            let until = others.peek().map_or(Call::OPEN, |it| it.invoked);
            let period = Period {
                write,
                from: write.ended,
                until,
            };
            match periods.last_mut().filter(|last| last.until == until) {
                Some(last) if period.from < last.from => *last = period,
                Some(_) => {}
                None => periods.push(period),
            }
        }
        periods
    }
}

/// The successful reads, in the order in which they began.
struct Reads<'a> {
    all: Vec<Entry<'a>>,
    replicas: Vec<Replica>,
    /// True if every node that served an operation has served a read.
    have_all_read: bool,
    /// The last read and the final ones, each with its [`rivals`].
    rivals: Vec<(usize, Vec<usize>)>,
}

impl Reads<'_> {
    fn finals(&self) -> impl Iterator<Item = (usize, &Replica)> {
        let replicas = self.replicas.iter();
        replicas.filter_map(|it| Some((it.final_read?, it)))
    }

    /// The last or final reads that disagree with a rival. They prove nothing.
    fn disputed(&self, tally: &mut Tally, is_wrong: impl Fn(usize) -> bool) -> Vec<usize> {
        let disputed = self
            .rivals
            .iter()
            .filter(|(read, rivals)| rivals.iter().any(|&it| is_wrong(it) != is_wrong(*read)));
        let disputed: Vec<usize> = disputed.map(|it| it.0).collect();
        if !disputed.is_empty() {
            tally.last_reads_disagree();
        }
        disputed
    }

    /// The period that covers a read.
    fn covering<'a>(&self, periods: &[Period<'a>], read: usize) -> Option<(Period<'a>, usize)> {
        let period = periods.iter().find(|it| it.covers(&self.all[read]));
        period.map(|period| (*period, read))
    }
}

fn check_elements(tally: &mut Tally, entries: &[Entry]) {
    let is_read = |entry: &&Entry| entry.f == "read" && entry.is_ok();
    let all: Vec<Entry> = entries.iter().filter(is_read).copied().collect();
    let elements = elements(tally, entries, &all);
    let replicas = replicas(tally, entries);
    let served = entries.iter().filter(|entry| entry.is_ok());
    let nodes: HashSet<Option<ValueId>> = served.map(|it| node_of(tally, it)).collect();
    let have_all_read = nodes.len() <= replicas.len();
    tally.count("elements", elements.len() as u64);
    tally.count("reads", all.len() as u64);
    let last_read = all.last().map(|read| read.invoked);
    let finals: Vec<usize> = replicas.iter().filter_map(|it| it.final_read).collect();
    let rivals = (finals.iter().copied().chain(all.len().checked_sub(1)))
        .map(|read| (read, rivals(tally, &all, read, finals.contains(&read))));
    let mut rivals: Vec<(usize, Vec<usize>)> = rivals.collect();
    let lacks_element = |&read: &usize| {
        let is_due = |it: &Period| it.write.is_ok() && it.covers(&all[read]);
        elements
            .iter()
            .any(|it| !it.is_in(read) && it.periods("add").iter().any(is_due))
    };
    let is_lost_anyway = |(read, others): &(usize, Vec<usize>)| {
        !others.is_empty()
            && replicas.iter().all(|it| !it.is_in_doubt)
            && others.iter().chain([read]).all(lacks_element)
    };
    if rivals.extract_if(.., |it| is_lost_anyway(it)).count() > 0 {
        let note = "the last reads began at the same time; each lacks an acknowledged element, and the proof takes one as the last";
        tally.report.notes.push(note.to_owned());
        tally.report.notes.dedup();
    }
    let reads = Reads {
        all,
        replicas,
        have_all_read,
        rivals,
    };
    let mut never_read = 0_u64;
    for element in &elements {
        let is_unread = |row: u32| row != Call::OPEN && last_read < Some(row);
        let is_new = is_unread(element.known) && element.seen.is_empty();
        never_read += u64::from(is_new || element.writes.iter().any(|it| is_unread(it.ended)));
        check_present(tally, element, &reads);
        check_absent(tally, element, &reads);
    }
    if never_read > 0 {
        tally.count("never_read", never_read);
        tally.undecided(format!(
            "{never_read} acknowledged elements were not checked: no read began after them"
        ));
    }
}

/// Reports an element that is missing from reads that must have it.
fn check_present(tally: &mut Tally, element: &Element, reads: &Reads) {
    let periods = element.periods("add");
    let first_miss = periods.iter().find_map(|period| {
        let due = period.reads(&reads.all);
        let mut due = (element.seen_by(&due).len() < due.len()).then_some(due)?;
        let miss = due.find(|&it| !element.is_in(it) && period.covers(&reads.all[it]));
        Some((*period, miss?))
    });
    let Some(first_miss) = first_miss else { return };
    let miss = |read| {
        reads
            .covering(&periods, read)
            .filter(|_| !element.is_in(read))
    };
    let disputed = reads.disputed(tally, |read| miss(read).is_some());
    let miss = |read| miss(read).filter(|_| !disputed.contains(&read));
    let last = reads.all.len() - 1;
    let lacking = reads
        .finals()
        .filter_map(|(read, it)| Some((miss(read)?, it.is_in_doubt)));
    let lacking = lacking.min_by_key(|(_, is_in_doubt)| *is_in_doubt);
    let is_kept = miss(last).is_none() || reads.finals().any(|(read, _)| element.is_in(read));
    let (name, (period, read)) = match (lacking, miss(last)) {
        (Some((miss, false)), _) if is_kept => ("not-replicated", miss),
        (Some((miss, true)), _) if is_kept => {
            let replica = replica_name(tally, &reads.all[miss.1]);
            tally.undecided(format!(
                "the last read of {replica} lacks elements, and its later reads failed"
            ));
            ("stale", miss)
        }
        // No later read shows that the element has appeared.
        (_, None)
            if first_miss.1 == last
                || tally.began_together(&reads.all[first_miss.1], &reads.all[last]) =>
        {
            return;
        }
        (_, None) => ("stale", first_miss),
        (_, Some(miss)) => ("lost", miss),
    };
    let is_acknowledged = period.write.is_ok();
    if name == "lost" && is_acknowledged {
        let due = period.reads(&reads.all);
        let since = element
            .seen_by(&due)
            .last()
            .map_or(due.start, |&it| it as usize + 1);
        let since = since.min(last);
        let [from, to] = [since, last].map(|read| tally.time_ns(reads.all[read].invoked));
        let is_everywhere = reads.have_all_read && reads.replicas.iter().all(|it| it.last >= since);
        let lasting = if is_everywhere {
            LASTING
        } else {
            LASTING_WITHOUT_A_NODE
        };
        if Duration::from_nanos(to.saturating_sub(from)) >= lasting {
            tally.count("lasting_losses", 1);
        }
    }
    let is_gone = name != "stale" && !is_acknowledged;
    let name = if is_gone { UNACKNOWLEDGED } else { name };
    report(tally, name, element, period, &reads.all, read);
}

/// Reports an element that is in reads that must lack it.
fn check_absent(tally: &mut Tally, element: &Element, reads: &Reads) {
    let periods = element.periods("remove");
    let first = periods.iter().find_map(|period| {
        let mut seen = element.seen_by(&period.reads(&reads.all)).iter();
        let read = seen.find(|&&it| period.covers(&reads.all[it as usize]));
        Some((*period, *read? as usize))
    });
    let Some(first) = first else { return };
    let is_wrong = |read| element.is_in(read) && reads.covering(&periods, read).is_some();
    let disputed = reads.disputed(tally, is_wrong);
    let finals = reads.finals().map(|(read, it)| (read, it.is_in_doubt));
    let having = finals
        .chain([(reads.all.len() - 1, false)])
        .filter(|it| element.is_in(it.0) && !disputed.contains(&it.0));
    let having = having.filter_map(|(read, it)| Some((reads.covering(&periods, read)?, it)));
    let (name, (period, read)) = match having.min_by_key(|(_, is_in_doubt)| *is_in_doubt) {
        Some((read, false)) => ("resurrected", read),
        Some((read, true)) => {
            let replica = replica_name(tally, &reads.all[read.1]);
            tally.undecided(format!(
                "the last read of {replica} has removed elements, and its later reads failed"
            ));
            ("stale-removal", read)
        }
        None => ("stale-removal", first),
    };
    report(tally, name, element, period, &reads.all, read);
}

/// Reports that read number `wrong` contradicts the write that began a period.
fn report(
    tally: &mut Tally,
    name: &str,
    element: &Element,
    period: Period,
    reads: &[Entry],
    wrong: usize,
) {
    let known_ns = tally.time_ns(period.from);
    let missed_ns = tally.time_ns(reads[wrong].invoked);
    let value = tally.value(element.add.argument);
    let replica = replica_name(tally, &reads[wrong]);
    let mut proof = vec![period.write, reads[wrong]];
    if period.write.ended > reads[wrong].invoked {
        // Only an earlier read shows that the element was present.
        let mut readers = element.seen.iter().map(|&read| reads[read as usize]);
        proof.extend(readers.find(|read| read.ended == period.from));
    }
    tally.found(name, &proof, || {
        let mut details = json!({
            "element": value,
            "replica": replica,
            "known_ns": known_ns,
            "missed_ns": missed_ns,
            "after_ms": missed_ns.saturating_sub(known_ns) / 1_000_000,
            "acknowledged": period.write.is_ok(),
        });
        if name == "stale" {
            let is_removed = period.until != Call::OPEN;
            details["later"] = json!(if is_removed {
                "may have been removed"
            } else {
                "appeared"
            });
        }
        details
    });
}
