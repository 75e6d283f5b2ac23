//! Replays the requests in the order of their revisions, and compares the store with the responses.
//!
//! A *gap* is a revision that no response claims to have made. A depth-first search fills each gap with a request of unknown
//! outcome, the most recent one first, because a request that takes effect at all usually does so soon.

use std::collections::BTreeMap;

use hashbrown::{HashMap, HashSet};
use serde_json::json;
use smallvec::SmallVec;

use super::messages::{Input, Request, Shown};
use super::store::Store;
use super::watches::{Flaw, Response};
use crate::budget::{BudgetTracker, Exhausted};
use crate::history::entry::Entry;
use crate::one_pass::Tally;

/// A finding, and the operations that show it.
pub(super) struct Contradiction<'a> {
    flaw: Flaw,
    pub(super) entries: Vec<Entry<'a>>,
}

impl<'a> Contradiction<'a> {
    pub(super) fn of_response(tally: &Tally, request: &Request<'a>, revision: u64) -> Self {
        let op = tally.history.index(request.entry.invoked as usize);
        Contradiction {
            flaw: ("wrong-response", json!({"op": op, "revision": revision})),
            entries: vec![*request.entry],
        }
    }

    pub(super) fn report(self, tally: &mut Tally) {
        let (name, details) = self.flaw;
        tally.found(name, &self.entries, || details.clone());
    }
}

/// The facts about one revision, taken from the responses.
#[derive(Default)]
struct Revision<'a> {
    change: Option<&'a Request<'a>>,
    reads: SmallVec<[&'a Request<'a>; 2]>,
    /// A key that was written at this revision, according to some read.
    observed: Option<&'a Shown<'a>>,
    /// The responses that must have all its events.
    watches: Vec<&'a Response<'a>>,
}

#[derive(Clone, Copy, PartialEq)]
enum Leases {
    /// They only end by a request.
    Last,
    MayExpire,
}

/// Why no changes were found that explain all responses.
enum Failure<'a> {
    Contradicted(Contradiction<'a>),
    Undecided(String),
    Exhausted(Exhausted),
}

/// One way in which the revisions so far may have come about.
#[derive(Clone, PartialEq, Eq, Hash)]
struct Attempt<'a> {
    store: Store<'a>,
    /// The rows of the requests that have filled gaps, sorted.
    used: Vec<u32>,
}

/// The attempts that continue another one at a gap. They are only made when their turn comes.
type Choices<'a, 'r> = Box<dyn Iterator<Item = Attempt<'a>> + 'r>;

/// The search for changes that explain all responses.
pub(super) struct Replay<'a> {
    revisions: BTreeMap<u64, Revision<'a>>,
    /// Some revisions in their order, each with the first row by which it or a later one had been seen.
    seen: Vec<(u64, u32)>,
    /// In the order of their invocations.
    unknown: &'a [Request<'a>],
    /// The revision by which each lease was revoked.
    revoked: HashMap<u64, u64>,
    /// The highest revision that the recorded requests can make.
    possible: u64,
    /// The facts about a revision that no response mentions.
    nothing: Revision<'a>,
}

impl<'a> Replay<'a> {
    /// Reports the responses whose revisions are impossible.
    pub(super) fn new(
        tally: &mut Tally,
        known: &'a [Request<'a>],
        unknown: &'a [Request<'a>],
        responses: &'a [Response<'a>],
    ) -> Self {
        let mut revisions: BTreeMap<u64, Revision> = BTreeMap::new();
        for request in known {
            tally.count_records(1);
            let revision = request.revision;
            let at = revisions.entry(request.read_at()).or_default();
            if request.read_at() > revision || (request.is_change() && revision == 1) {
                Contradiction::of_response(tally, request, revision).report(tally);
            } else if !request.is_change() {
                at.reads.push(request);
            } else if let Some(other) = at.change.replace(request) {
                let details = || json!({"revision": revision});
                tally.found(
                    "duplicate-revision",
                    &[*other.entry, *request.entry],
                    details,
                );
            }
            for shown in request.shown().filter(|it| it.has_value) {
                revisions.entry(shown.revision).or_default().observed = Some(shown);
            }
        }

        let may_change = |it: &&Request| it.is_change() || it.is_revocation();
        let possible = (known.iter().filter(may_change).count() + unknown.len()) as u64 + 1;
        for response in responses {
            for revision in response.covered.clone().take_while(|&it| it <= possible) {
                revisions
                    .entry(revision)
                    .or_default()
                    .watches
                    .push(response);
            }
        }

        Replay {
            revisions,
            seen: first_sightings(known, responses),
            unknown,
            revoked: revocations(known),
            possible,
            nothing: Revision::default(),
        }
    }

    pub(super) fn run(&self, tally: &mut Tally) {
        let time_left = tally.interrupt.tracker.time_left();
        let budget = BudgetTracker::new(&tally.options.budget)
            .with_growth_limit()
            .with_timeout(time_left);
        let failure = match self.search(tally, &budget, Leases::Last) {
            Ok(()) => return,
            // An expiry may explain this contradiction, so only the second search can prove a violation.
            Err(Failure::Contradicted(_)) => match self.search(tally, &budget, Leases::MayExpire) {
                Ok(()) => Failure::Undecided("only the expiry of a lease explains the responses, and the recording has no times to live".into()),
                Err(failure) => failure,
            },
            Err(failure) => failure,
        };
        match failure {
            Failure::Contradicted(contradiction) => contradiction.report(tally),
            Failure::Undecided(reason) => tally.undecided(reason),
            Failure::Exhausted(exhausted) => tally.undecided(exhausted.into()),
        }
    }

    fn search(
        &self,
        tally: &Tally,
        budget: &BudgetTracker,
        leases: Leases,
    ) -> Result<(), Failure<'a>> {
        let last = self.seen.last().map_or(1, |(revision, _)| 1.max(*revision));
        let start = Attempt {
            store: Store::new(),
            used: Vec::new(),
        };
        let mut pending: Vec<Choices> = vec![Box::new([start].into_iter())];
        let mut tried = HashSet::new();
        // The latest revision at which an attempt failed, and the response that it contradicted.
        let mut furthest = (0, None);
        while let Some(choices) = pending.last_mut() {
            budget.check().map_err(Failure::Exhausted)?;
            let Some(mut attempt) = choices.next() else {
                pending.pop();
                continue;
            };
            if !tried.insert(attempt.clone()) {
                continue;
            }

            let (revision, wrong) = self.advance(tally, &mut attempt.store, last);
            if wrong.is_none() {
                if revision == last {
                    return Ok(());
                }
                pending.push(self.choices(attempt, leases));
            }
            if revision > furthest.0 || (revision == furthest.0 && wrong.is_none()) {
                furthest = (revision, wrong);
            }
        }
        Err(match furthest {
            (_, Some(contradiction)) if last <= self.possible => {
                Failure::Contradicted(contradiction)
            }
            (revision, _) => Failure::Undecided(format!(
                "no recorded request explains the change after revision {revision}; check the folder with the files of all clients"
            )),
        })
    }

    fn at(&self, revision: u64) -> &Revision<'a> {
        self.revisions.get(&revision).unwrap_or(&self.nothing)
    }

    /// Applies the known changes up to the next gap, the `last` revision, or a response that contradicts the store. Returns
    /// the revision that was reached.
    fn advance(
        &self,
        tally: &Tally,
        store: &mut Store<'a>,
        last: u64,
    ) -> (u64, Option<Contradiction<'a>>) {
        let mut facts = self.at(store.revision);
        loop {
            tally.count_records(1 + facts.reads.len() + facts.watches.len());
            let revision = store.revision;
            let wrong = contradiction(tally, facts, store);
            if wrong.is_some() || revision == last {
                return (revision, wrong);
            }

            facts = self.at(revision + 1);
            let Some(change) = facts.change else {
                return (revision, None);
            };
            if !store.apply(change) || !self.has_live_leases(store) {
                return (
                    revision,
                    Some(Contradiction::of_response(tally, change, revision)),
                );
            }
        }
    }

    /// The ways to fill the gap after an attempt.
    fn choices(&self, attempt: Attempt<'a>, leases: Leases) -> Choices<'a, '_> {
        let revision = attempt.store.revision;
        let next = self.at(revision + 1);
        let expired = (leases == Leases::MayExpire).then(|| attempt.store.after_an_expiry());
        let expired = expired.into_iter().flatten().map(|store| Attempt {
            store,
            used: attempt.used.clone(),
        });
        let expired: Vec<Attempt> = expired.collect();

        // A request must have begun before anyone saw the revision that it made.
        let later = self.seen.partition_point(|(seen, _)| *seen <= revision);
        let deadline = self.seen.get(later).map_or(0, |(_, row)| *row);
        let has_begun = move |request: &Request| request.entry.invoked < deadline;
        let revocations = next
            .reads
            .iter()
            .copied()
            .filter(move |it| it.is_revocation() && has_begun(it));
        let unknown = self.unknown[..self.unknown.partition_point(has_begun)].iter();

        let requested = revocations.chain(unknown.rev()).filter_map(move |request| {
            let place = attempt.used.binary_search(&request.entry.invoked).err()?;
            let mut store = attempt.store.clone();
            store.apply(request);
            let fits = store.revision > revision
                && self.has_live_leases(&store)
                && next.observed.is_none_or(|it| store.has(it, false))
                && next.watches.iter().all(|it| it.invented(&store).is_none());
            fits.then(|| {
                let mut used = attempt.used.clone();
                used.insert(place, request.entry.invoked);
                Attempt { store, used }
            })
        });
        Box::new(expired.into_iter().chain(requested))
    }

    /// False if the last change attached a key to a lease that had been revoked.
    fn has_live_leases(&self, store: &Store) -> bool {
        let records = store.changed.keys().filter_map(|key| store.get(key));
        let mut revoked = records.filter_map(|it| self.revoked.get(&it.lease));
        revoked.all(|&revision| revision >= store.revision)
    }
}

/// See [`Replay::seen`].
fn first_sightings(known: &[Request], responses: &[Response]) -> Vec<(u64, u32)> {
    let requests = known.iter().map(|it| (it.revision, it.entry.ended));
    let deliveries = responses
        .iter()
        .map(|it| (*it.covered.end(), it.entry.ended));
    let mut seen: Vec<(u64, u32)> = requests.chain(deliveries).collect();
    seen.sort_unstable();

    let mut first_row = u32::MAX;
    for (_, row) in seen.iter_mut().rev() {
        first_row = first_row.min(*row);
        *row = first_row;
    }
    seen
}

/// The revision by which each lease was revoked, unless its ID was granted again.
fn revocations(known: &[Request]) -> HashMap<u64, u64> {
    let mut revoked = HashMap::new();
    let mut grants: HashMap<u64, usize> = HashMap::new();
    for request in known {
        match request.input {
            Input::Revoke(lease) => drop(revoked.insert(lease, request.revision)),
            Input::Grant(lease) => *grants.entry(lease).or_default() += 1,
            Input::Range(_) | Input::Transaction(_) => {}
        }
    }
    revoked.retain(|lease, _| grants.get(lease).is_none_or(|count| *count == 1));
    revoked
}

/// The first response at a revision that a store contradicts. The store is useless afterwards.
fn contradiction<'a>(
    tally: &Tally,
    facts: &Revision<'a>,
    store: &mut Store<'a>,
) -> Option<Contradiction<'a>> {
    let revision = store.revision;
    if let Some(read) = facts.reads.iter().find(|it| !store.apply(it)) {
        return Some(Contradiction::of_response(tally, read, revision));
    }
    facts.watches.iter().find_map(|response| {
        let flaw = response.compare(store)?;
        let change = facts.change.map(|it| *it.entry);
        Some(Contradiction {
            flaw,
            entries: change.into_iter().chain([response.entry]).collect(),
        })
    })
}
