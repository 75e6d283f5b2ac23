//! Watches: each must deliver the changes of its keys in order, once, in whole revisions and without
//! gaps. A progress notification says that all changes up to its revision have been delivered.

use std::borrow::Cow;
use std::ops::RangeInclusive;

use hashbrown::{HashMap, HashSet};
use serde_json::{Value, json};

use super::messages::{PUT, Shown, all, hash, number, text};
use super::store::Store;
use crate::history::Json;
use crate::history::entry::Entry;
use crate::one_pass::Tally;

/// One response of a watch.
pub(super) struct Response<'a> {
    pub(super) entry: Entry<'a>,
    watch: Watch<'a>,
    events: Box<[Event<'a>]>,
    /// The revision of a progress notification.
    progress: Option<u64>,
    /// The revisions of which it must have all events.
    pub(super) covered: RangeInclusive<u64>,
    /// False for recordings that lack the field `IsCreate`.
    marks_creations: bool,
}

/// What a watch has asked for.
struct Watch<'a> {
    key: Cow<'a, str>,
    is_prefix: bool,
    /// The revision to begin at, or zero for the current one.
    revision: u64,
    /// The file of the recording that has it.
    file: Option<Cow<'a, str>>,
}

pub(super) struct Event<'a> {
    key: Cow<'a, str>,
    revision: u64,
    /// The hash of the value that was put. None for a delete.
    put: Option<u64>,
    /// The record before the change. It may be missing after a compaction.
    previous: Option<Box<Shown<'a>>>,
    is_creation: bool,
}

impl<'a> Event<'a> {
    fn new(event: Json<'a>) -> Self {
        let [kind, key, revision, value, previous, is_creation] =
            event.get_all(["Type", "Key", "Revision", "Value", "PrevValue", "IsCreate"]);
        Event {
            key: text(key),
            revision: number(revision),
            put: (kind == PUT).then(|| hash(value)),
            previous: (!previous.is_null()).then(|| Shown::new(previous).into()),
            is_creation: is_creation.is_true(),
        }
    }
}

/// A finding about one response.
pub(super) type Flaw = (&'static str, Value);

/// The responses of all watches. Reports those that contradict the earlier ones of their watch.
pub(super) fn responses<'a, 'h: 'a>(
    tally: &mut Tally<'h>,
    entries: &[Entry<'a>],
) -> Vec<Response<'a>> {
    let mut all = Vec::new();
    let mut streams: HashMap<u32, Stream> = HashMap::new();
    for &entry in entries
        .iter()
        .filter(|it| it.f == "etcd-watch" && it.is_ok())
    {
        let mut response =
            Response::new(entry, tally.view(entry.argument), tally.view(entry.answer));
        let stream = streams.entry(entry.process).or_default();
        if let Some((name, details)) = stream.advance(&mut response) {
            tally.found(name, &[entry], || details.clone());
        }
        all.push(response);
    }
    let mut events = all.iter().flat_map(|it| &it.events);
    let marks_creations = events.any(|it| it.is_creation);
    for response in &mut all {
        response.marks_creations = marks_creations;
    }
    all
}

/// What a watch has delivered so far.
#[derive(Default)]
struct Stream {
    /// The revision of the last event or progress notification, or 0.
    position: u64,
    /// The keys of the events at that revision.
    keys: HashSet<String>,
}

impl Stream {
    /// Sets the revisions that the next response covers.
    fn advance(&mut self, response: &mut Response) -> Option<Flaw> {
        let requested = response.watch.revision;
        let before = self.position;
        let rewind = |before: u64, after: u64| {
            let details = json!({"before": before, "after": after});
            Some(response.flaw("watch-rewind", details))
        };
        for event in &response.events {
            let revision = event.revision;
            let key: &str = &event.key;
            let flaw = |name| Some(response.flaw(name, describe(event)));
            if !response.selects(key) || revision < 2 {
                return flaw("garbage-event");
            } else if revision < self.position.max(requested) {
                return rewind(self.position.max(requested), revision);
            } else if revision > self.position {
                self.keys.clear();
            } else if self.keys.contains(key) {
                return flaw("duplicate-event");
            } else if revision == before {
                return flaw("late-event");
            }
            self.position = revision;
            self.keys.insert(key.to_owned());
        }
        if let Some(revision) = response.progress {
            if revision < self.position {
                return rewind(self.position, revision);
            } else if revision > self.position {
                self.keys.clear();
            }
            self.position = revision;
        }
        // A watch that names no revision begins wherever its first response does.
        let first = match response.events.first() {
            _ if before > 0 || requested > 0 => requested.max(before.saturating_add(1)),
            Some(event) => event.revision,
            None => u64::MAX,
        };
        response.covered = first..=self.position;
        None
    }
}

impl<'a> Response<'a> {
    fn new(entry: Entry<'a>, request: Json<'a>, answer: Json<'a>) -> Self {
        let [key, with_prefix, first, file] =
            request.get_all(["Key", "WithPrefix", "Revision", "File"]);
        let [events, is_progress, revision] =
            answer.get_all(["Events", "IsProgressNotify", "Revision"]);
        Response {
            entry,
            watch: Watch {
                key: text(key),
                is_prefix: with_prefix.is_true(),
                revision: number(first),
                file: file.as_str(),
            },
            events: all(events, Event::new),
            progress: is_progress.is_true().then(|| number(revision)),
            covered: RangeInclusive::new(1, 0),
            marks_creations: false,
        }
    }

    /// The events of one revision. They are in order, or else a violation was found.
    fn events_at(&self, revision: u64) -> &[Event<'a>] {
        let place = |end| self.events.partition_point(|it| it.revision < end);
        &self.events[place(revision)..place(revision + 1)]
    }

    fn selects(&self, key: &str) -> bool {
        let watched: &str = &self.watch.key;
        key == watched || (self.watch.is_prefix && key.starts_with(watched))
    }

    fn flaw(&self, name: &'static str, mut details: Value) -> Flaw {
        let file = self.watch.file.as_ref();
        let file = file.map(|it| format!(" in {it}")).unwrap_or_default();
        details["watch"] = format!("the watch of {:?}{file}", self.watch.key).into();
        (name, details)
    }

    /// The first event at the revision of a store that is not one of its changes.
    pub(super) fn invented(&self, store: &Store) -> Option<&Event<'a>> {
        self.events_at(store.revision).iter().find(|event| {
            !store.changed.contains_key(&*event.key)
                || event.put != store.get(&event.key).map(|it| it.hash)
        })
    }

    /// Compares the events with the changes at the revision of a store, which this response covers.
    pub(super) fn compare(&self, store: &Store) -> Option<Flaw> {
        if let Some(event) = self.invented(store) {
            return Some(self.flaw("garbage-event", describe(event)));
        }
        let events = self.events_at(store.revision);
        let mut changes = store.changed.iter().filter(|(key, _)| self.selects(key));
        changes.find_map(|(&key, before)| {
            let exists = store.get(key).is_some();
            let Some(event) = events.iter().find(|it| it.key == key) else {
                return Some(self.flaw("lost-event", change(exists, key, store.revision)));
            };
            let is_before =
                |previous: &Shown| before.is_some_and(|it| it.is_shown_by(previous, false));
            let is_right = event.previous.as_deref().is_none_or(is_before)
                && (!self.marks_creations || event.is_creation == before.is_none());
            (!is_right).then(|| self.flaw("wrong-previous-value", describe(event)))
        })
    }
}

fn describe(event: &Event) -> Value {
    change(event.put.is_some(), &event.key, event.revision)
}

fn change(is_put: bool, key: &str, revision: u64) -> Value {
    let f = if is_put { "put" } else { "delete" };
    json!({"change": format!("{f} of {key:?}"), "revision": revision})
}
