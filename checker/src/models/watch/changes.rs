//! The changes of one key by revision, as far as its writers and watchers have revealed them.

use std::collections::{BTreeMap, BTreeSet};

use hashbrown::HashMap;
use serde_json::json;

use crate::history::entry::Entry;
use crate::history::{Json, Outcome};
use crate::one_pass::Tally;

pub(super) struct Changes<'a> {
    /// The writes and deletes that returned a revision.
    pub(super) acknowledged: Vec<(i64, Entry<'a>)>,
    by_revision: BTreeMap<i64, Change<'a>>,
    writes: HashMap<Json<'a>, Entry<'a>>,
    /// The revision of each written value, with the operation that revealed it.
    revisions: HashMap<Json<'a>, (i64, Entry<'a>)>,
    /// The revisions of the deletes.
    deletes: BTreeSet<i64>,
    /// The rows at which the deletes of unknown outcome began.
    unknown_deletes: Vec<u32>,
    /// For each of them that explains an event: the row at which that had been delivered.
    delivered_deletes: Vec<u32>,
    /// By the revision of a change: the first read that shows a delete between it and the next known
    /// change, with its revision.
    unseen_deletes: BTreeMap<i64, (i64, Entry<'a>)>,
    /// The first delete of unknown outcome.
    first_unknown_delete: Option<Entry<'a>>,
    /// By revision: the first read, with its value.
    snapshots: HashMap<i64, (Json<'a>, Entry<'a>)>,
    /// For each time that a change of unknown outcome was seen: a revision that it had at most, the
    /// earliest request that explains it, and the operation that saw it.
    pub(super) revealed: Vec<(i64, Entry<'a>, Entry<'a>)>,
    /// By a revision at which a watch was: the next revision that it delivered.
    steps: HashMap<i64, (i64, Entry<'a>)>,
}

pub(super) struct Change<'a> {
    /// Null for a delete.
    value: Json<'a>,
    /// The operation that revealed it first.
    pub(super) proof: Entry<'a>,
    /// True if that was its own write, which no other revision claims.
    is_undisputed: bool,
}

impl Change<'_> {
    pub(super) fn name(&self) -> String {
        name(self.value)
    }
}

/// `the write of 7`, or `a delete`.
pub(super) fn name(value: Json) -> String {
    match value {
        Json::NULL => "a delete".to_owned(),
        value => format!("the write of {value}"),
    }
}

/// The value that a write or a delete leaves.
pub(super) fn value_of<'a>(tally: &Tally<'a>, entry: &Entry) -> Json<'a> {
    match entry.f {
        "write" => tally.view(entry.argument),
        _ => Json::NULL,
    }
}

impl<'a> Changes<'a> {
    /// The changes that the writers know of.
    pub(super) fn new<'h: 'a>(tally: &mut Tally<'h>, entries: &[Entry<'a>]) -> Self {
        let mut changes = Changes {
            acknowledged: Vec::new(),
            by_revision: BTreeMap::new(),
            writes: HashMap::new(),
            revisions: HashMap::new(),
            deletes: BTreeSet::new(),
            unknown_deletes: Vec::new(),
            delivered_deletes: Vec::new(),
            unseen_deletes: BTreeMap::new(),
            first_unknown_delete: None,
            snapshots: HashMap::new(),
            revealed: Vec::new(),
            steps: HashMap::new(),
        };
        for &entry in entries
            .iter()
            .filter(|it| matches!(it.f, "write" | "delete"))
        {
            let value = value_of(tally, &entry);
            if entry.f == "write" {
                changes.add_write(tally, value, entry);
            } else if entry.outcome == Outcome::Info {
                changes.unknown_deletes.push(entry.invoked);
                changes.first_unknown_delete.get_or_insert(entry);
            }
            if let Some(revision) = tally.integer(entry.answer) {
                changes.acknowledged.push((revision, entry));
                changes.place(tally, revision, value, entry);
            }
        }
        changes
    }

    fn add_write(&mut self, tally: &mut Tally, value: Json<'a>, write: Entry<'a>) {
        if value.is_null() {
            tally.unusable(|| "null was written, which stands for a delete".to_owned());
        }
        // A write that failed may be retried.
        if !self
            .writes
            .get(&value)
            .is_some_and(Entry::may_have_happened)
        {
            self.writes.insert(value, write);
        } else if write.may_have_happened() {
            tally.unusable(|| format!("value {value} was written twice: expected unique values"));
        }
    }

    /// Adds an event. Watches must come in the order in which they ended.
    pub(super) fn add_event(
        &mut self,
        tally: &mut Tally,
        revision: i64,
        value: Json<'a>,
        watch: Entry<'a>,
    ) {
        // Every watcher receives every change, so most events repeat what an acknowledged write has said.
        let known = self
            .by_revision
            .get(&revision)
            .filter(|it| it.value == value && it.is_undisputed);
        if known.is_some_and(|it| it.proof.invoked < watch.ended) {
            return;
        }

        let is_explained = if value.is_null() {
            let known = self
                .by_revision
                .get(&revision)
                .filter(|it| it.value.is_null());
            let is_explained = if let Some(known) = known {
                known.proof.invoked < watch.ended
            } else {
                let spare = self.unknown_deletes.get(self.delivered_deletes.len());
                let is_spare = spare.is_some_and(|it| *it < watch.ended);
                self.delivered_deletes
                    .extend(is_spare.then_some(watch.ended));
                let request = self.first_unknown_delete.filter(|_| is_spare);
                self.revealed
                    .extend(request.map(|it| (revision, it, watch)));
                is_spare
            };
            if !is_explained {
                garbage(tally, revision, value, watch);
            }
            is_explained
        } else {
            self.check_origin(tally, revision, value, watch)
        };
        if is_explained {
            self.place(tally, revision, value, watch);
        }
    }

    /// True if a write can explain why an operation has seen a value.
    fn check_origin(
        &mut self,
        tally: &mut Tally,
        revision: i64,
        value: Json<'a>,
        by: Entry<'a>,
    ) -> bool {
        let Some(&write) = self.writes.get(&value).filter(|it| it.invoked < by.ended) else {
            garbage(tally, revision, value, by);
            return false;
        };
        if !write.may_have_happened() {
            let details = || json!({"value": value, "revision": revision});
            tally.found("aborted-event", &[write, by], details);
        } else if !write.is_ok() {
            self.revealed.push((revision, write, by));
        }
        write.may_have_happened()
    }

    fn place(&mut self, tally: &mut Tally, revision: i64, value: Json<'a>, by: Entry<'a>) {
        let known = self.by_revision.entry(revision).or_insert_with(|| Change {
            value,
            proof: by,
            is_undisputed: by.f == "write" && !self.revisions.contains_key(&value),
        });
        let is_second_delete = by.f == "delete" && known.proof.invoked != by.invoked;
        if known.value != value || is_second_delete {
            let details =
                || json!({"revision": revision, "change": known.name(), "other": name(value)});
            tally.found("duplicate-revision", &[known.proof, by], details);
        }
        if value.is_null() {
            self.deletes.insert(revision);
        } else {
            let (first, proof) = *self.revisions.entry(value).or_insert((revision, by));
            if first != revision {
                let details = || json!({"value": value, "revision": first, "other": revision});
                tally.found("duplicate", &[proof, by], details);
            }
        }
    }

    /// The first change above `low` and below `high`, which must be greater.
    pub(super) fn between(&self, low: i64, high: i64) -> Option<(i64, &Change<'a>)> {
        // Revisions are often consecutive, and then need no lookup.
        let first = low.checked_add(1).filter(|&first| first < high)?;
        let mut inside = self.by_revision.range(first..high);
        inside.next().map(|(revision, change)| (*revision, change))
    }

    /// The revision of the last change up to a revision.
    pub(super) fn last_until(&self, revision: i64) -> Option<i64> {
        self.by_revision
            .range(..=revision)
            .next_back()
            .map(|it| *it.0)
    }

    /// Records that a watch which skips nothing went from one revision to the next.
    pub(super) fn add_step(&mut self, before: i64, after: i64, watch: Entry<'a>) {
        self.steps.entry(before).or_insert((after, watch));
    }

    /// A delete that found no key needs another delete, which is not older than the change that was
    /// `known` when it began. Returns the earliest revision of that one, if it is certain.
    pub(super) fn check_absence(
        &self,
        tally: &mut Tally,
        (revision, known): (i64, Entry<'a>),
        miss: Entry<'a>,
    ) -> Option<i64> {
        let has_unknown = self
            .unknown_deletes
            .first()
            .is_some_and(|it| *it < miss.ended);
        if has_unknown && self.unknown_deletes.len() > self.delivered_deletes.len() {
            return None;
        }
        let change = self.by_revision.get(&revision)?;
        let next = self.deletes.range(revision..).next().copied();
        let next = next.filter(|it| {
            let proof = self.by_revision[it].proof;
            if proof.f == "delete" {
                proof.invoked < miss.ended
            } else {
                has_unknown
            }
        });
        if next.is_none() {
            let details = || json!({"change": change.name(), "revision": revision});
            tally.found("false-absence", &[known, miss], details);
        }
        next
    }

    /// Each delete that was delivered or read needs a request of its own that had begun by then.
    pub(super) fn check_unseen_deletes(&self, tally: &mut Tally) {
        let events = self.delivered_deletes.iter().map(|&row| (row, None));
        let reads = self
            .unseen_deletes
            .iter()
            .map(|it| (it.1.1.ended, Some(it)));
        let mut needs: Vec<_> = events.chain(reads).collect();
        needs.sort_unstable_by_key(|it| it.0);
        let mut last_read = None;
        for (number, (row, read)) in needs.into_iter().enumerate() {
            last_read = read.or(last_read);
            if self.unknown_deletes.get(number).is_none_or(|it| *it > row)
                && let Some((&at, &(revision, read))) = last_read
            {
                return self.wrong_snapshot(tally, at, revision, Json::NULL, read);
            }
        }
    }

    /// A value that only reads have shown is newer than the known changes up to their revision, and only
    /// a delete after that revision removes it. A delete that found no key has no revision.
    pub(super) fn check_unplaced(&self, tally: &mut Tally, readers: &[(Option<i64>, Entry<'a>)]) {
        for &(revision, write, read) in &self.revealed {
            let value = value_of(tally, &write);
            if read.f != "read" || self.revisions.contains_key(&value) {
                continue;
            }
            let deleted = self.deletes.range(revision..).next();
            let last = self.last_until(revision);
            for &(at, other) in readers {
                let is_later = read.ended < other.invoked;
                let may_be_deleted = self
                    .unknown_deletes
                    .first()
                    .is_some_and(|it| *it < other.ended)
                    || deleted.is_some_and(|it| at.is_none_or(|at| *it <= at));
                match at {
                    None if is_later && !may_be_deleted => {
                        let details = || json!({"change": name(value), "revision": revision});
                        tally.found("false-absence", &[write, read, other], details);
                    }
                    Some(at)
                        if at > revision
                            && !may_be_deleted
                            && tally.view(other.answer).at(1).is_null() =>
                    {
                        let why = format!(
                            "nothing deleted {value}, which was there at revision {revision}"
                        );
                        let details = || json!({"value": null, "revision": at, "why": why});
                        tally.found("wrong-snapshot", &[write, read, other], details);
                    }
                    Some(at) if is_later && at < revision && Some(at) == last => {
                        let why = format!("an earlier read had returned the newer value {value}");
                        let older = tally.view(other.answer).at(1);
                        let details = || json!({"value": older, "revision": at, "why": why});
                        tally.found("wrong-snapshot", &[write, read, other], details);
                    }
                    _ => {}
                }
            }
        }
    }

    fn wrong_snapshot(
        &self,
        tally: &mut Tally,
        last: i64,
        revision: i64,
        value: Json<'a>,
        read: Entry,
    ) {
        let change = &self.by_revision[&last];
        let why = format!("the last change was {} at revision {last}", change.name());
        let details = || json!({"value": value, "revision": revision, "why": why});
        tally.found("wrong-snapshot", &[change.proof, read], details);
    }

    /// A read must return the last change up to its revision, or one that nobody else has seen.
    pub(super) fn check_snapshot(
        &mut self,
        tally: &mut Tally,
        revision: i64,
        value: Json<'a>,
        read: Entry<'a>,
    ) {
        if !value.is_null() && !self.check_origin(tally, revision, value, read) {
            return;
        }
        let own = self.revisions.get(&value).copied();
        if let Some((own, proof)) = own.filter(|it| it.0 > revision) {
            let why = format!("that value was written at revision {own}");
            let details = || json!({"value": value, "revision": revision, "why": why});
            return tally.found("wrong-snapshot", &[proof, read], details);
        }
        let (other, first) = self.snapshots.entry(revision).or_insert((value, read));
        if *other != value {
            let why = format!("another read returned {other}");
            let details = || json!({"value": value, "revision": revision, "why": why});
            return tally.found("wrong-snapshot", &[*first, read], details);
        }
        let last = self.last_until(revision);
        let Some(last) = last.filter(|it| self.by_revision[it].value != value) else {
            return;
        };
        let may_be_unseen = own.is_none() && (!value.is_null() || !self.unknown_deletes.is_empty());
        if !may_be_unseen || last == revision {
            self.wrong_snapshot(tally, last, revision, value, read);
        } else if let Some(&(after, watch)) = self.steps.get(&last).filter(|it| it.0 > revision) {
            let change = format!("{}, which a read saw", name(value));
            tally.found(
                "lost-event",
                &[watch, read],
                || json!({"before": last, "after": after, "revision": revision, "change": change}),
            );
        } else if value.is_null() {
            let first = self.unseen_deletes.entry(last).or_insert((revision, read));
            if read.ended < first.1.ended {
                *first = (revision, read);
            }
        }
    }
}

fn garbage(tally: &mut Tally, revision: i64, value: Json, by: Entry) {
    let details = || json!({"change": name(value), "revision": revision});
    tally.found("garbage-event", &[by], details);
}
