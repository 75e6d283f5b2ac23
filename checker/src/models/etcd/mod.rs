//! etcd's key-value store, as its robustness tests record it: ranges, puts, deletes, conditional
//! transactions, leases and watches. The store is empty at revision 1, and each change makes the next revision.
//!
//! Every response has a revision, so the order of the requests is known. The history is
//! linearizable if and only if that order respects real time, and replaying it gives the recorded
//! responses. Requests of unknown outcome must fill the revisions that no acknowledged request
//! made: a depth-first search tries them. So does the revocation of a lease, whose response does not
//! say whether it deleted keys. A recording has no times to live, so a history that only the expiry of a lease
//! explains has no verdict.
//!
//! Each watch is compared with the changes of its keys:
//!
//! | finding | a watch |
//! | --- | --- |
//! | `lost-event` | passed over a change, with a later event or a progress notification |
//! | `duplicate-event`, `watch-rewind` | repeated an event, or went back to an earlier revision |
//! | `late-event` | split a revision over two responses, or delivered it after its progress notification |
//! | `garbage-event`, `wrong-previous-value` | delivered what was no change of its keys, or a wrong `PrevValue` or `IsCreate` |

mod store;
mod watches;

use hashbrown::{HashMap, HashSet};
use serde_json::{Value, json};

use super::{Finding, Model, Operation};
use crate::budget::{BudgetTracker, Exhausted};
use crate::history::entry::Entry;
use crate::model::operation::{Format, IGNORED, list};
use crate::one_pass::{Tally, after_greatest, check_keys};
use crate::sort::Sort;
use store::{Store, number, revoked_lease, steps, text};
use watches::{Flaw, Response};

/// The requests of `operations.json`, and the responses of `watch.json`.
pub const MODEL: Model = Model {
    name: "etcd",
    summary: "the requests of etcd's robustness tests are linearizable, and watches miss nothing",
    operations: &[
        Operation::new(&["etcd-txn", "etcd-range"])
            .takes(REQUEST)
            .answers(RESPONSE)
            .reads_if(|response, _| has_records(response)),
        Operation::new(&["etcd-compact", "etcd-defragment"]).answers(IGNORED),
        Operation::new(&["etcd-leaseRevoke", "etcd-leaseGrant"])
            .takes(LEASE)
            .answers(RESPONSE),
        Operation::new(&["etcd-watch"])
            .takes(WATCH)
            .answers(EVENTS)
            .reads_if(|response, _| !list(&response["Events"]).is_empty()),
    ],
    findings: &[
        Finding::violation(
            "stale-revision",
            "a request got revision {later}, although revision {earlier} existed before it began",
        )
        .plural("stale revisions"),
        Finding::violation("duplicate-revision", "two changes got revision {revision}"),
        Finding::violation(
            "wrong-response",
            "the response to op {op} contradicts the contents of the store at revision {revision}",
        ),
        Finding::violation(
            "lost-event",
            "{+watch} passed over the {+change} at revision {revision}",
        ),
        Finding::violation(
            "duplicate-event",
            "{+watch} delivered the {+change} at revision {revision} twice",
        ),
        Finding::violation(
            "late-event",
            "{+watch} delivered the {+change} at revision {revision} after a response that had completed that revision",
        ),
        Finding::violation(
            "garbage-event",
            "{+watch} delivered a {+change} at revision {revision}, which is not a change of its keys",
        ),
        Finding::violation(
            "watch-rewind",
            "{+watch} was at revision {before}, and then delivered revision {after}",
        ),
        Finding::violation(
            "wrong-previous-value",
            "{+watch} delivered the {+change} at revision {revision} with a wrong PrevValue or IsCreate",
        ),
    ],
    spans_keys: true,
    check: |history, options| check_keys(history, options, check_revisions),
    needs_clients: true,
    ..Model::DEFAULT
};

const REQUEST: Format = Format::new(
    "a range, or a transaction of ranges, puts and deletes",
    r#"{"Range": {"Start": "k"}}"#,
    |request| {
        let is_known =
            |step: &Value| is_change_type(step) || text(&step["Type"]) == "range-operation";
        request.is_object()
            && steps(request, true)
                .iter()
                .chain(steps(request, false))
                .all(is_known)
    },
);

const RESPONSE: Format = Format::new(
    "a response with a revision",
    r#"{"Revision": 1}"#,
    |response| number(&response["Revision"]) > 0,
);

const LEASE: Format = Format::new(
    "a request",
    r#"{"LeaseRevoke": {"LeaseID": 7}}"#,
    Value::is_object,
);

const WATCH: Format = Format::new(
    "a request",
    r#"{"Key": "k", "Revision": 2}"#,
    Value::is_object,
);

const EVENTS: Format = Format::new(
    "a response whose events are puts and deletes",
    r#"{"Events": [{"Type": "put-operation", "Key": "k", "Revision": 2}]}"#,
    |response| response.is_object() && list(&response["Events"]).iter().all(is_change_type),
);

fn is_change_type(step: &Value) -> bool {
    matches!(text(&step["Type"]), "put-operation" | "delete-operation")
}

/// True if a response has a key, or says that one was deleted.
fn has_records(response: &Value) -> bool {
    let mut results = list(&response["Txn"]["Results"])
        .iter()
        .chain([&response["Range"]]);
    results.any(|it| !list(&it["KVs"]).is_empty() || number(&it["Deleted"]) > 0)
}

struct Request<'a> {
    entry: Entry<'a>,
    input: Value,
    output: Value,
}

impl Request<'_> {
    fn revision(&self) -> u64 {
        number(&self.output["Revision"])
    }

    /// True if the response says that the store was changed.
    fn is_change(&self) -> bool {
        let txn = &self.output["Txn"];
        let mut steps = steps(&self.input, txn["Failure"] != true).iter();
        steps.any(|it| it["Type"] == "put-operation")
            || list(&txn["Results"])
                .iter()
                .any(|it| number(&it["Deleted"]) > 0)
    }
}

fn check_revisions(tally: &mut Tally, entries: &[Entry]) {
    let responses = watches::responses(tally, entries);
    let matters = |it: &&Entry| match it.f {
        "etcd-txn" | "etcd-range" | "etcd-leaseRevoke" => it.may_have_happened(),
        f => f == "etcd-leaseGrant" && it.is_ok(),
    };
    let requests = entries.iter().filter(matters).map(|&entry| Request {
        entry,
        input: tally.value(entry.argument),
        output: tally.value(entry.answer),
    });
    let (known, unknown): (Vec<Request>, Vec<Request>) = requests.partition(|it| it.entry.is_ok());
    // A change comes before the reads of its revision.
    let requests = known
        .iter()
        .map(|it| ((it.revision(), !it.is_change()), it.entry));
    let deliveries = responses
        .iter()
        .map(|it| ((*it.covered.end(), true), it.entry));
    let mut places: Vec<_> = requests.chain(deliveries).collect();
    places.order_by_number(|(_, entry)| entry.invoked);
    for [(earlier, first), (later, second)] in after_greatest(&places) {
        // Watches may lag.
        if earlier > later && second.f != "etcd-watch" {
            let details = || json!({"earlier": earlier.0, "later": later.0});
            tally.found("stale-revision", &[first, second], details);
        }
    }
    let mut revisions: HashMap<u64, Revision> = HashMap::new();
    for request in &known {
        let revision = request.revision();
        let requested = number(&request.input["Range"]["Revision"]);
        let read_at = if requested > 0 { requested } else { revision };
        let at = revisions.entry(read_at).or_default();
        if requested > revision || (request.is_change() && revision == 1) {
            wrong_response(tally, request, revision).report(tally);
        } else if !request.is_change() {
            at.reads.push(request);
        } else if let Some(other) = at.change.replace(request) {
            let details = || json!({"revision": revision});
            tally.found("duplicate-revision", &[other.entry, request.entry], details);
        }
        let ranges = list(&request.output["Txn"]["Results"])
            .iter()
            .chain([&request.output["Range"]]);
        let found = ranges.flat_map(|range| list(&range["KVs"]));
        for found in found.filter(|it| !it["Value"].is_null()) {
            revisions
                .entry(number(&found["ModRevision"]))
                .or_default()
                .observed = Some(found);
        }
    }
    let may_change = |it: &&Request| it.is_change() || revoked_lease(&it.input).is_some();
    let possible = (known.iter().filter(may_change).count() + unknown.len()) as u64 + 1;
    for response in &responses {
        for revision in response.covered.clone().take_while(|&it| it <= possible) {
            revisions
                .entry(revision)
                .or_default()
                .watches
                .push(response);
        }
    }
    if !tally.is_violated() {
        let replay = Replay {
            revoked: revocations(&known),
            revisions,
            seen: places
                .iter()
                .map(|(place, entry)| (place.0, entry.ended))
                .collect(),
            unknown: &unknown,
            possible,
        };
        replay.run(tally);
    }
}

/// The revision by which each lease was revoked, unless its ID was granted again.
fn revocations(known: &[Request]) -> HashMap<u64, u64> {
    let revoked = known
        .iter()
        .filter_map(|it| Some((revoked_lease(&it.input)?, it.revision())));
    let mut revoked: HashMap<u64, u64> = revoked.collect();
    let mut granted = HashSet::new();
    for lease in known
        .iter()
        .filter_map(|it| it.input["LeaseGrant"]["LeaseID"].as_u64())
    {
        if !granted.insert(lease) {
            revoked.remove(&lease);
        }
    }
    revoked
}

/// A finding, and the operations that show it.
struct Contradiction<'a>(Flaw, Vec<Entry<'a>>);

impl Contradiction<'_> {
    fn report(self, tally: &mut Tally) {
        let Contradiction((name, details), entries) = self;
        tally.found(name, &entries, || details.clone());
    }
}

fn wrong_response<'a>(tally: &Tally, request: &Request<'a>, revision: u64) -> Contradiction<'a> {
    let op = tally.history.index(request.entry.invoked as usize);
    let details = json!({"op": op, "revision": revision});
    Contradiction(("wrong-response", details), vec![request.entry])
}

/// The facts about one revision, taken from the responses.
#[derive(Default)]
struct Revision<'a> {
    change: Option<&'a Request<'a>>,
    reads: Vec<&'a Request<'a>>,
    /// A key that was written at this revision, according to some read.
    observed: Option<&'a Value>,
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

/// The search for changes that explain all responses.
struct Replay<'a> {
    revisions: HashMap<u64, Revision<'a>>,
    /// The revision of each response, and its row.
    seen: Vec<(u64, u32)>,
    unknown: &'a [Request<'a>],
    revoked: HashMap<u64, u64>,
    /// The highest revision that the recorded requests can make.
    possible: u64,
}

impl<'a> Replay<'a> {
    fn run(&self, tally: &mut Tally) {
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
        let last = self.seen.iter().map(|it| it.0).fold(1, u64::max);
        let nothing = Revision::default();
        let at = |revision| self.revisions.get(&revision).unwrap_or(&nothing);
        let (mut pending, mut seen) = (vec![Store::new()], HashSet::new());
        // The latest revision at which an attempt failed, and the response that it contradicted.
        let mut furthest = (0, None);
        while let Some(mut store) = pending.pop() {
            budget.check().map_err(Failure::Exhausted)?;
            let (revision, next) = (store.revision, at(store.revision + 1));
            let mut wrong = contradiction(tally, at(revision), &mut store);
            if wrong.is_none() {
                if revision == last {
                    return Ok(());
                }
                match next.change {
                    Some(it)
                        if store.apply(&it.input, &it.output) && self.has_live_leases(&store) =>
                    {
                        pending.push(store);
                    }
                    Some(change) => wrong = Some(wrong_response(tally, change, revision)),
                    None => {
                        let expired =
                            (leases == Leases::MayExpire).then(|| store.after_an_expiry());
                        let stores = self
                            .successors(&store, next)
                            .chain(expired.into_iter().flatten());
                        pending.extend(stores.filter(|store| seen.insert(store.clone())));
                    }
                }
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

    /// The stores at a revision that no response claims to have made.
    fn successors(
        &self,
        store: &Store<'a>,
        next: &Revision<'a>,
    ) -> impl Iterator<Item = Store<'a>> {
        let later = self.seen.iter().filter(|it| it.0 > store.revision);
        let deadline = later.map(|it| it.1).min();
        let revocations = next
            .reads
            .iter()
            .copied()
            .filter(|it| revoked_lease(&it.input).is_some());
        let candidates = self.unknown.iter().chain(revocations);
        let begun = candidates.filter(move |it| Some(it.entry.invoked) < deadline);
        begun.filter_map(move |request| {
            let place = store.used.binary_search(&request.entry.invoked).err()?;
            let mut after = store.clone();
            after.used.insert(place, request.entry.invoked);
            after.apply(&request.input, &request.output);
            let fits = after.revision > store.revision
                && self.has_live_leases(&after)
                && next.observed.is_none_or(|it| after.has(it, false))
                && next.watches.iter().all(|it| it.invented(&after).is_none());
            fits.then_some(after)
        })
    }

    /// False if the last change attached a key to a lease that had been revoked.
    fn has_live_leases(&self, store: &Store) -> bool {
        let records = store.changed.keys().filter_map(|key| store.get(key));
        let mut revoked = records.filter_map(|it| self.revoked.get(&it.lease));
        revoked.all(|&revision| revision >= store.revision)
    }
}

/// The first response at a revision that a store contradicts. The store is useless afterwards.
fn contradiction<'a>(
    tally: &Tally,
    facts: &Revision<'a>,
    store: &mut Store<'a>,
) -> Option<Contradiction<'a>> {
    let revision = store.revision;
    if let Some(read) = facts
        .reads
        .iter()
        .find(|it| !store.apply(&it.input, &it.output))
    {
        return Some(wrong_response(tally, read, revision));
    }
    facts.watches.iter().find_map(|response| {
        let entries = facts
            .change
            .map(|it| it.entry)
            .into_iter()
            .chain([response.entry]);
        Some(Contradiction(response.compare(store)?, entries.collect()))
    })
}
