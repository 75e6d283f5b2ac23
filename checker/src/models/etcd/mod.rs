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

mod messages;
mod replay;
mod store;
mod watches;

use hashbrown::HashMap;
use serde_json::{Value, json};

use super::{Finding, Model, Operation};
use crate::history::Json;
use crate::history::entry::Entry;
use crate::model::operation::{Format, IGNORED, list};
use crate::one_pass::{Tally, after_greatest, check_keys};
use crate::sort::Sort;
use messages::{DELETE, PUT, RANGE, Request, Step, number};
use replay::{Contradiction, Replay};
use watches::Response;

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
        let branches = request
            .get("Txn")
            .get_all(["OperationsOnSuccess", "OperationsOnFailure"]);
        let mut steps = branches.into_iter().flat_map(Json::items);
        request.is_object() && steps.all(|step| has_type(step, &[PUT, DELETE, RANGE]))
    },
);

const RESPONSE: Format = Format::new(
    "a response with a revision",
    r#"{"Revision": 1}"#,
    |response| number(response.get("Revision")) > 0,
);

const LEASE: Format = Format::new("a request", r#"{"LeaseRevoke": {"LeaseID": 7}}"#, |it| {
    it.is_object()
});

const WATCH: Format = Format::new("a request", r#"{"Key": "k", "Revision": 2}"#, |it| {
    it.is_object()
});

const EVENTS: Format = Format::new(
    "a response whose events are puts and deletes",
    r#"{"Events": [{"Type": "put-operation", "Key": "k", "Revision": 2}]}"#,
    |response| {
        response.is_object()
            && response
                .get("Events")
                .items()
                .all(|it| has_type(it, &[PUT, DELETE]))
    },
);

fn has_type(step: Json, types: &[&str]) -> bool {
    let own = step.get("Type");
    types.iter().any(|known| own == *known)
}

/// True if a response has a key, or says that one was deleted.
fn has_records(response: &Value) -> bool {
    let mut results = list(&response["Txn"]["Results"])
        .iter()
        .chain([&response["Range"]]);
    results.any(|it| !list(&it["KVs"]).is_empty() || it["Deleted"].as_u64() > Some(0))
}

fn check_revisions(tally: &mut Tally, entries: &[Entry]) {
    let responses = watches::responses(tally, entries);
    let matters = |it: &&Entry| match it.f {
        "etcd-txn" | "etcd-range" | "etcd-leaseRevoke" => it.may_have_happened(),
        f => f == "etcd-leaseGrant" && it.is_ok(),
    };

    // Nearly all are known, and a list that grows would be there twice for a moment.
    let mut known = Vec::with_capacity(entries.len());
    let mut unknown = Vec::new();
    for entry in entries.iter().filter(matters) {
        let requests = if entry.is_ok() {
            &mut known
        } else {
            &mut unknown
        };
        requests.push(Request::new(tally, entry));
    }

    check_real_time(tally, &known, &responses);
    let replay = Replay::new(tally, &known, &unknown, &responses);
    if !tally.is_violated() {
        check_stale_records(tally, &known);
    }
    if !tally.is_violated() {
        replay.run(tally);
    }
}

/// The order of the revisions must respect real time.
fn check_real_time(tally: &mut Tally, known: &[Request], responses: &[Response]) {
    // A change comes before the reads of its revision.
    let requests = known
        .iter()
        .map(|it| ((it.revision, !it.is_change()), *it.entry));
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
}

/// A read must not show a key as it was before an acknowledged put, or with another value than that put's. No request of unknown
/// outcome can explain that, so it is found without trying them all.
fn check_stale_records(tally: &mut Tally, known: &[Request]) {
    let mut in_order: Vec<&Request> = known.iter().collect();
    in_order.sort_by_key(|it| (it.read_at(), !it.is_change()));

    // By key: the last put so far, with the hash of its value.
    let mut puts: HashMap<&str, (&Request, u64)> = HashMap::new();
    for request in in_order {
        for step in request.steps() {
            if let Step::Put { key, hash, .. } = step {
                puts.insert(key, (request, *hash));
            }
        }
        // What a change reads depends on the order of its steps.
        if request.is_change() {
            continue;
        }

        let missed = request.shown().find_map(|shown| {
            let &(put, hash) = puts.get(&*shown.key)?;
            let has_other_value =
                shown.revision == put.revision && shown.has_value && shown.hash != hash;
            (shown.revision < put.revision || has_other_value).then_some(put)
        });
        if let Some(put) = missed {
            let mut contradiction = Contradiction::of_response(tally, request, request.read_at());
            contradiction.entries.push(*put.entry);
            contradiction.report(tally);
        }
    }
}
