//! Watches: a client that watches a key receives its changes in order, once and without gaps.
//!
//! Each change of a key has a *revision*, and later changes have higher ones. Revisions may have
//! gaps. Written values are unique, and an event with the value null is a delete. A `watch` names the
//! revision `after` which it continues, so each answer can be checked by itself, whatever happened
//! to the watcher's connection. A `read` returns a revision and the value at that revision.
//!
//! A `delete` that returns null has read that the key did not exist.
//!
//! A write or delete of unknown outcome may have happened or not. Once one watcher has received it,
//! all others must. A watch that fails proves nothing, because the history may have been compacted.
//!
//! | finding | meaning |
//! | --- | --- |
//! | `lost-event` | A watch passed over a change that was acknowledged, or that another watcher got. |
//! | `undelivered-event` | A watch stayed open and silent for the time to converge, although a change was due. |
//! | `watch-rewind` | A watch went back in time: it delivered a revision before its position. |
//! | `duplicate-event` | A watch delivered the revision at its position again. |
//! | `garbage-event`, `aborted-event` | No client asked for a change, or its write failed. |
//! | `revision-decreased` | A change did not get a higher revision than one that was known before it began. |
//! | `duplicate`, `duplicate-revision` | One write has two revisions, or one revision has two changes. |
//! | `false-absence` | A delete returned null, although the key existed. |
//! | `stale-revision`, `wrong-snapshot` | A read is older than a known change, or its value is not that of its revision. |
//!
//! If all writes repeat their value and have the field `revision`, that field is their answer.

mod changes;

use std::collections::BTreeMap;

use serde_json::json;

use super::{Finding, Model, Operation};
use crate::history::entry::{Entry, entries};
use crate::history::{History, Json, ValueId};
use crate::model::operation::{ANY, Format, INTEGER, is_list_of, list};
use crate::model::options::Options;
use crate::one_pass::{Check, Greatest, Tally, after_greatest, check_keys};
use crate::report::{Report, Verdict};
use changes::Changes;

/// `write` and `delete` return a revision, and `watch` the changes after one.
pub const MODEL: Model = Model {
    name: "watch",
    summary: "watchers receive every change in order, once",
    operations: &[
        Operation::new(&["write"]).takes(ANY).answers(INTEGER),
        Operation::new(&["delete"])
            .answers(REVISION_OR_NULL)
            .null_means("the key did not exist"),
        Operation::new(&["watch"])
            .takes(POSITION)
            .answers(EVENTS)
            .reads_if(|events, _| !list(events).is_empty())
            .null_means("there was no event")
            .fails_with(&[("compacted", "the events after that revision are gone")]),
        Operation::new(&["read"]).answers(SNAPSHOT),
        Operation::new(&["compact"]).takes(INTEGER),
    ],
    findings: &[
        Finding::violation(
            "aborted-event",
            "value {value} was seen at revision {revision}, but its write failed",
        ),
        Finding::violation(
            "duplicate",
            "value {value} was written once, but is at revision {revision} and at {other}",
        ),
        Finding::violation(
            "duplicate-event",
            "a watch that had reached revision {before} delivered it again",
        )
        .plural("duplicate watch events"),
        Finding::violation(
            "duplicate-revision",
            "revision {revision} is both {+change} and {+other}",
        ),
        Finding::violation(
            "false-absence",
            "a delete found no key, although the key had existed since {+change} at revision {revision}",
        ),
        Finding::violation(
            "garbage-event",
            "{+change} was seen at revision {revision}, but no client had asked for it",
        ),
        Finding::violation(
            "lost-event",
            "a watch went from revision {before} to {after} without {+change} at revision {revision}",
        )
        .plural("gaps in watches"),
        Finding::violation(
            "revision-decreased",
            "the key had reached revision {before}, and a {+f} that began later got revision {after}",
        ),
        Finding::violation(
            "stale-revision",
            "the key had changed at revision {before}, and a read that began later returned \
             revision {after}",
        ),
        Finding::violation(
            "undelivered-event",
            "a watch stayed at revision {before} for the whole time to converge, without {+change} \
             at revision {revision}",
        ),
        Finding::violation(
            "watch-rewind",
            "a watch that had reached revision {before} delivered revision {after}",
        ),
        Finding::violation(
            "wrong-snapshot",
            "a read returned {value} as of revision {revision}, but {+why}",
        ),
    ],
    check: |history, options| check(history, options, |it, all| check_key(it, all, false)),
    needs_clients: true,
    ..Model::DEFAULT
};

/// Like [`MODEL`], for watches that may merge several changes into the latest, as one-time watches do.
pub const LATEST: Model = Model {
    name: "watch-latest",
    summary: "as `watch`, but a watcher may skip to a later change",
    check: |history, options| check(history, options, |it, all| check_key(it, all, true)),
    ..MODEL
};

const REVISION_OR_NULL: Format = Format::new("a revision or null", "3", |value| {
    value.is_i64() || value.is_null()
});

const POSITION: Format = Format::new(
    "an object with the revision `after` which to continue",
    r#"{"after": 3}"#,
    |value| value.get("after").is_i64(),
);

const EVENTS: Format = Format::new(
    "a list of [revision, value]",
    "[[4, 1], [6, null]]",
    |value| value.is_null() || is_list_of(value, is_versioned),
);

const SNAPSHOT: Format = Format::new("[revision, value]", "[4, 1]", is_versioned);

fn is_versioned(value: Json) -> bool {
    value
        .as_tuple()
        .is_some_and(|[revision, _]| revision.is_i64())
}

fn check(history: &History, options: &Options, check_key: Check) -> Result<Report, String> {
    let with_revisions = with_revisions_as_answers(history)?;
    let mut report = check_keys(
        with_revisions.as_ref().unwrap_or(history),
        options,
        check_key,
    )?;
    if report.verdict == Verdict::Valid && report.details.count("events") == 0 {
        report.verdict = Verdict::Unknown;
        report.reason = Some("no watch delivered an event".to_owned());
    }
    Ok(report)
}

/// The history with the field `revision` as the answer of each change, if all writes have that field
/// and answer with their argument or null.
fn with_revisions_as_answers(history: &History) -> Result<Option<History>, String> {
    if !history.has_revisions() {
        return Ok(None);
    }
    let mut changes = entries(history)?;
    changes.retain(|it| it.is_ok() && matches!(it.f, "write" | "delete"));
    let revision = |it: &Entry| history.revision(it.ended as usize);
    let is_echo = |it: &Entry| it.answer == it.argument || it.answer.is_null();
    let mut writes = changes.iter().filter(|it| it.f == "write").peekable();
    if writes.peek().is_none() || !writes.all(|it| is_echo(it) && revision(it).is_some()) {
        return Ok(None);
    }
    let mut answered = history.clone();
    for change in changes.iter().filter(|it| is_echo(it)) {
        let Some(revision) = revision(change) else {
            continue;
        };
        if change.f == "delete" {
            let index = history.index(change.ended as usize);
            return Err(format!(
                "op {index} does not say whether the key existed: expected the revision as the value of a delete that removed it"
            ));
        }
        let answer = answered.values_mut().intern(&revision.into());
        answered.set_value(change.ended as usize, answer);
    }
    Ok(Some(answered))
}

struct Watch<'a> {
    entry: Entry<'a>,
    after: i64,
    events: Vec<(i64, Json<'a>)>,
    /// True if the writes have ended, and the watcher tries to catch up.
    is_final: bool,
    /// True if it has waited for the time to converge.
    is_overdue: bool,
}

impl<'a> Watch<'a> {
    fn new<'h: 'a>(tally: &Tally<'h>, entry: Entry<'a>) -> Self {
        let [after, is_final, is_overdue] = tally
            .view(entry.argument)
            .get_all(["after", "final", "overdue"]);
        Watch {
            entry,
            after: after.as_i64().unwrap_or_default(),
            events: tally.view(entry.answer).items().map(versioned).collect(),
            is_final: is_final.is_true(),
            is_overdue: is_overdue.is_true(),
        }
    }

    fn has_reached(&self, revision: i64) -> bool {
        let mut revisions = self.events.iter().map(|it| it.0).chain([self.after]);
        self.entry.is_ok() && revisions.any(|it| it >= revision)
    }
}

fn versioned(pair: Json<'_>) -> (i64, Json<'_>) {
    let [revision, value] = pair.as_tuple().unwrap_or([Json::NULL; 2]);
    (revision.as_i64().unwrap_or_default(), value)
}

fn check_key(tally: &mut Tally, entries: &[Entry], may_skip: bool) {
    let mut changes = Changes::new(tally, entries);
    let watches = entries.iter().filter(|entry| entry.f == "watch");
    let watches: Vec<Watch> = watches.map(|&entry| Watch::new(tally, entry)).collect();
    let mut by_end: Vec<&Watch> = watches.iter().filter(|it| it.entry.is_ok()).collect();
    by_end.sort_unstable_by_key(|watch| watch.entry.ended);
    for watch in &by_end {
        tally.count("events", watch.events.len() as u64);
        tally.count_records(watch.events.len());
        for &(revision, value) in &watch.events {
            changes.add_event(tally, revision, value, watch.entry);
        }
    }
    for watch in &by_end {
        tally.count_records(watch.events.len());
        check_watch(tally, &mut changes, watch, may_skip);
    }
    let reads = entries.iter().filter(|it| it.f == "read" && it.is_ok());
    let mut snapshots = Vec::new();
    for &read in reads {
        let (revision, value) = versioned(tally.view(read.answer));
        changes.check_snapshot(tally, revision, value, read);
        snapshots.push((revision, read));
    }
    changes.check_unseen_deletes(tally);
    let misses = entries
        .iter()
        .filter(|it| it.f == "delete" && it.is_ok() && it.answer.is_null());
    check_revisions(
        tally,
        &changes,
        &by_end,
        &snapshots,
        misses.copied().collect(),
    );
    check_ends(tally, &changes, &watches);
}

fn check_watch<'a>(
    tally: &mut Tally,
    changes: &mut Changes<'a>,
    watch: &Watch<'a>,
    may_skip: bool,
) {
    // A watch that is out of order may have an event elsewhere.
    let has_gaps = !may_skip && watch.events.is_sorted_by_key(|it| it.0);
    let mut before = watch.after;
    for &(after, _) in &watch.events {
        let details = || json!({"before": before, "after": after});
        if after < before {
            tally.found("watch-rewind", &[watch.entry], details);
        } else if after == before {
            tally.found("duplicate-event", &[watch.entry], details);
        } else if let Some((revision, change)) = changes.between(before, after).filter(|_| has_gaps)
        {
            tally.found("lost-event", &[change.proof, watch.entry], || {
                json!({"before": before, "after": after, "revision": revision, "change": change.name()})
            });
        } else if has_gaps {
            changes.add_step(before, after, watch.entry);
        }
        before = before.max(after);
    }
    if watch.is_overdue && watch.events.is_empty() {
        let mut due = changes.acknowledged.iter();
        let due = due.find(|(revision, it)| *revision > before && it.ended < watch.entry.invoked);
        if let Some(&(revision, write)) = due {
            let change = changes::name(changes::value_of(tally, &write));
            let details = || json!({"before": before, "revision": revision, "change": change});
            tally.found("undelivered-event", &[write, watch.entry], details);
        }
    }
}

/// A change must have a higher revision than all that were known when it began. A read must not be
/// older than the changes that were known, and neither must a delete that `misses` the key.
fn check_revisions<'a>(
    tally: &mut Tally,
    changes: &Changes<'a>,
    watches: &[&Watch<'a>],
    snapshots: &[(i64, Entry<'a>)],
    misses: Vec<Entry<'a>>,
) {
    let mut known = changes.acknowledged.clone();
    for watch in watches {
        let highest = watch.events.iter().map(|it| it.0).max();
        known.extend(highest.map(|revision| (revision, watch.entry)));
    }
    // By the row of its completion: the last change that each operation has seen. The revision of a
    // read may be that of the whole store, so only the change that it shows binds later reads.
    let shown = snapshots
        .iter()
        .filter_map(|&(at, read)| Some((changes.last_until(at)?, read)));
    let made = known.iter().copied().chain(shown);
    let mut made: BTreeMap<u32, (i64, Entry)> = made.map(|it| (it.1.ended, it)).collect();
    let mut readers: Vec<(Option<i64>, Entry)> = misses.into_iter().map(|it| (None, it)).collect();
    readers.extend(snapshots.iter().map(|&(at, read)| (Some(at), read)));
    readers.sort_unstable_by_key(|(_, entry)| entry.invoked);
    changes.check_unplaced(tally, &readers);
    let mut latest = None::<(i64, Entry)>;
    for (revision, reader) in readers {
        while let Some(next) = made.first_entry().filter(|it| *it.key() < reader.invoked) {
            let next = next.remove();
            latest = latest.filter(|it| it.0 >= next.0).or(Some(next));
        }
        let Some((before, earlier)) = latest else {
            continue;
        };
        if let Some(after) = revision.filter(|it| *it < before) {
            let details = || json!({"before": before, "after": after});
            tally.found("stale-revision", &[earlier, reader], details);
        } else if revision.is_none()
            && let Some(deleted) = changes.check_absence(tally, (before, earlier), reader)
        {
            made.insert(reader.ended, (deleted, reader));
            known.push((deleted, reader));
        }
    }
    known.extend(snapshots);
    known.sort_unstable_by_key(|(_, entry)| entry.invoked);
    for [(before, earlier), (after, later)] in after_greatest(&known) {
        if matches!(later.f, "write" | "delete") && !later.answer.is_null() && after <= before {
            let details = || json!({"before": before, "after": after, "f": later.f});
            tally.found("revision-decreased", &[earlier, later], details);
        }
    }
    let known = Greatest::new(
        known
            .into_iter()
            .map(|(at, it)| (it.ended, at, it))
            .collect(),
    );
    for &(after, change, witness) in &changes.revealed {
        if let Some((before, earlier)) = known.before(change.invoked).filter(|it| it.0 >= after) {
            let details = || json!({"before": before, "after": after, "f": change.f});
            tally.found("revision-decreased", &[earlier, change, witness], details);
        }
    }
}

/// Some watcher must have reached the last acknowledged change, and so must one through each node
/// at which a watcher ended.
fn check_ends(tally: &mut Tally, changes: &Changes, watches: &[Watch]) {
    let Some(last) = changes.acknowledged.iter().map(|it| it.0).max() else {
        return;
    };
    let node = |watch: &Watch| tally.history.node(watch.entry.invoked as usize);
    let finals = watches.iter().filter(|watch| watch.is_final);
    let ends: BTreeMap<u32, Option<ValueId>> =
        finals.map(|it| (it.entry.process, node(it))).collect();
    let reached = watches.iter().filter(|watch| watch.has_reached(last));
    let reached: Vec<Option<ValueId>> = reached.map(node).collect();
    let behind = ends.into_values().find(|node| !reached.contains(node));
    if reached.is_empty() || behind.is_some() {
        let through = behind
            .flatten()
            .map(|node| format!(" through node {}", tally.value(node)));
        let key = (!tally.key.is_null()).then(|| format!(" of key {}", tally.key));
        let (through, key) = (through.unwrap_or_default(), key.unwrap_or_default());
        tally.undecided(format!(
            "no watch{through} reached the last change{key}, at revision {last}"
        ));
    }
}
