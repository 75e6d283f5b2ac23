//! Locks and leases with fencing tokens: one holder at a time, and tokens that grow.
//!
//! A client holds the lock *for certain* from the end of its `acquire` to the beginning of its
//! `release`, even if that fails. It holds a lease no longer than its time to live after
//! the beginning of the `acquire`, or of the last `renew`, which may also shorten it. Two clients that hold a
//! lock for certain at the same time break mutual exclusion. An `acquire` of unknown outcome holds
//! nothing, because its token is unknown, but it may have renewed a lease of its client.
//!
//! Tokens must grow from one holder to the next in real time, and no two holders may have the same
//! token. A client that acquires a lock again, before a `release` is acknowledged, may get its token
//! again. A token cannot be renewed once it has been released, or once a greater one has been given
//! out. After the protected resource has accepted a token it must refuse older ones.

use hashbrown::{HashMap, HashSet};
use serde_json::json;

use super::{Finding, Model, Operation};
use crate::history::entry::Entry;
use crate::history::{Call, History, Json, Outcome, Row, TimeUnit, ValueId, clock};
use crate::model::operation::{Format, Refusal};
use crate::model::options::Options;
use crate::one_pass::{Tally, after_greatest, check_keys};
use crate::report::{Report, Verdict};
use crate::sort::Sort;

/// `acquire` returns a token, `renew` and `release` take it, and so does a `write` to the protected
/// resource.
pub const MODEL: Model = Model {
    name: "fenced-lock",
    summary: "a lock or lease has one holder at a time, and its fencing tokens grow",
    operations: &[
        Operation::new(&["acquire"]).takes(TTL).answers(TOKEN).refusable(Refusal::Fails("held")),
        Operation::new(&["renew"]).takes(TOKEN).refusable(Refusal::Fails("refused")),
        Operation::new(&["release"]).takes(TOKEN).refusable(Refusal::Fails("refused")),
        Operation::new(&["write"]).takes(TOKEN).refusable(Refusal::Fails("refused")),
    ],
    findings: &[
        Finding::violation(
            "held-twice",
            "the holder of token {first} had not released the lock when the holder of token {second} acquired it{+lease}",
        )
        .plural("locks held twice"),
        Finding::violation(
            "token-twice",
            "token {token} was given out twice",
        )
        .plural("tokens given out twice"),
        Finding::violation(
            "token-order",
            "token {earlier} was given out before token {later}, which is not greater",
        )
        .plural("tokens out of order"),
        Finding::violation(
            "fence-broken",
            "a write with token {older} was accepted after one with token {newer}",
        )
        .plural("writes with an old token accepted"),
        Finding::violation(
            "stale-renewal",
            "token {token} was renewed after {+why}",
        )
        .plural("renewals of a lock that was gone"),
    ],
    check,
    needs_clients: true,
    ..Model::DEFAULT
};

const TTL: Format = Format::new(
    "null, or an object with ttl_ms",
    r#"{"ttl_ms": 2000}"#,
    |value| value.is_null() || value.get("ttl_ms").as_u64().is_some(),
);

const TOKEN: Format = Format::new(
    "a token: an integer, or an object that has one as token",
    r#"{"token": 17}"#,
    |value| token_of(value).is_some(),
);

fn check(history: &History, options: &Options) -> Result<Report, String> {
    let check_all = |history: &History| {
        check_keys(history, options, |tally, entries| {
            let holds = check_tokens(tally, entries);
            check_exclusion(tally, holds);
        })
    };
    let has_ttl = |value| {
        history
            .values()
            .view(value)
            .get("ttl_ms")
            .as_u64()
            .is_some()
    };
    let has_leases = || history.rows().any(|op| has_ttl(op.value));
    if (history.timing.unit == TimeUnit::Guessed || has_no_times(history)) && has_leases() {
        let report = check_keys(history, options, |tally, it| drop(check_tokens(tally, it)))?;
        let reason = "leases with ttl_ms need a `time` in nanoseconds in each op, or a field that \
                      states its unit, such as `time_ms`";
        return Ok(match report.verdict {
            Verdict::Valid => report.without_verdict(reason.to_owned()),
            _ => report,
        });
    }
    let report = check_all(history)?;
    let is_held_twice = report.anomalies.iter().any(|it| it.name == "held-twice");
    let Some(unit) = is_held_twice.then(|| other_unit(history)).flatten() else {
        return Ok(report);
    };
    let start = history.rows().map(|op| op.time).min().unwrap_or(0);
    let mut scaled = history.rebuilt(&mut (0..history.len()), &mut |_, op| {
        op.time = (op.time - start).saturating_mul(unit);
        true
    });
    scaled.extent = history.extent;
    let reason = "the history is only invalid if its times are nanoseconds, and they do not look like \
                  it: state their unit by naming the field time_ns, time_us, time_ms or time_s";
    Ok(match check_all(&scaled)?.verdict {
        Verdict::Invalid => report,
        _ => report.without_verdict(reason.to_owned()),
    })
}

/// The nanoseconds per unit, if the times look like those of a coarser clock: they are dates in that
/// unit, or no lock could answer so quickly.
fn other_unit(history: &History) -> Option<u64> {
    const QUICKEST_NS: u64 = 10_000;
    (history.timing.unit == TimeUnit::Assumed).then_some(())?;
    let times = || history.rows().map(|op| i128::from(op.time));
    let of_dates = clock::unit_of_dates(times().min()?, times().max()?);
    of_dates.map(|it| it as u64).or_else(|| {
        let (calls, time) = (history.calls().ok()?, |row| history.row(row).time);
        let duration = |it: &Call| Some(time(it.completion()?).abs_diff(time(it.invoke as usize)));
        let quick = calls
            .iter()
            .filter_map(duration)
            .filter(|it| *it < QUICKEST_NS);
        (2 * quick.count() > calls.len()).then_some(1_000_000)
    })
}

/// Readers give an op without a time its position instead. By that clock, no lease would ever expire.
fn has_no_times(history: &History) -> bool {
    let is_position = |(row, op): (usize, Row)| op.time <= history.index(row).max(row as u64);
    history.len() > 1 && history.rows().enumerate().all(is_position)
}

/// The token of an argument or answer.
fn token_of(value: Json) -> Option<i64> {
    value.as_i64().or_else(|| value.get("token").as_i64())
}

/// A span in which a client holds the lock for certain.
struct Hold<'a> {
    token: i64,
    acquire: Entry<'a>,
    /// The renewals that may have happened.
    renewals: Vec<Entry<'a>>,
    /// The releases, whatever their outcome.
    releases: Vec<Entry<'a>>,
    /// The row at which its `release`, or a repeated `acquire`, began.
    released: u32,
    /// The time at which the lease may have ended.
    until_ns: u64,
}

impl<'a> Hold<'a> {
    /// `requests` on the token began before `acquire`. Those that may take effect after it count.
    fn new(token: i64, acquire: Entry<'a>, requests: Vec<Entry<'a>>) -> Hold<'a> {
        let mut hold = Hold {
            token,
            acquire,
            renewals: Vec::new(),
            releases: Vec::new(),
            released: Call::OPEN,
            until_ns: 0,
        };
        for request in requests {
            let has_ended = request.outcome != Outcome::Info
                && request.completed() < Some(acquire.invoked as usize);
            if !has_ended {
                hold.add(request);
            }
        }
        hold
    }

    fn add(&mut self, request: Entry<'a>) {
        if request.f == "release" {
            self.released = self.released.min(request.invoked);
            self.releases.push(request);
        } else if request.may_have_happened() {
            self.renewals.push(request);
        }
    }

    /// The `release` that was acknowledged first.
    fn release(&self) -> Option<Entry<'a>> {
        let acknowledged = self.releases.iter().copied().filter(Entry::is_ok);
        acknowledged.min_by_key(|it| it.ended)
    }

    /// The acknowledged renewals that began after the `acquire` did.
    fn later_renewals(&self) -> impl DoubleEndedIterator<Item = &Entry<'a>> {
        let is_later = |it: &&Entry| it.is_ok() && it.invoked > self.acquire.invoked;
        self.renewals.iter().filter(is_later)
    }
}

/// Checks all rules that do not depend on times. Returns the spans in which the lock was held.
fn check_tokens<'a>(tally: &mut Tally, entries: &[Entry<'a>]) -> Vec<Hold<'a>> {
    let mut holds: Vec<Hold> = Vec::new();
    let mut by_token: HashMap<i64, usize> = HashMap::new();
    let mut by_process: HashMap<u32, usize> = HashMap::new();
    // With a coarse clock, a request can seem to begin before the `acquire` that gave out its token.
    let mut early: HashMap<i64, Vec<Entry>> = HashMap::new();
    // The invocations that gave a holder its own token again.
    let mut repeats: HashSet<u32> = HashSet::new();
    for entry in entries {
        match entry.f {
            "acquire" if entry.is_ok() => {
                let Some(token) = token(tally, entry.answer) else {
                    continue;
                };
                let mut requests = early.remove(&token).unwrap_or_default();
                by_process.insert(entry.process, holds.len());
                if let Some(earlier) = by_token.insert(token, holds.len()) {
                    let earlier = &mut holds[earlier];
                    let release = earlier.release().filter(|it| it.ended < entry.invoked);
                    let is_holder = earlier.acquire.process == entry.process;
                    if is_holder && release.is_none() {
                        earlier.released = earlier.released.min(entry.invoked);
                        repeats.insert(entry.invoked);
                        requests.extend(earlier.renewals.iter().chain(&earlier.releases));
                    } else {
                        let mut calls = vec![earlier.acquire, *entry];
                        calls.extend(release.filter(|_| is_holder));
                        tally.found("token-twice", &calls, || json!({"token": token}));
                    }
                }
                holds.push(Hold::new(token, *entry, requests));
            }
            "acquire" => {
                if let Some(&hold) = by_process.get(&entry.process) {
                    holds[hold].add(*entry);
                }
            }
            "renew" | "release" => {
                let Some(token) = token(tally, entry.argument) else {
                    continue;
                };
                match by_token.get(&token) {
                    Some(&hold) => holds[hold].add(*entry),
                    None => early.entry(token).or_default().push(*entry),
                }
            }
            _ => {}
        }
    }
    for hold in &mut holds {
        hold.until_ns = earliest_end(tally, hold);
    }
    check_renewals(tally, &holds);
    tally.count("holders", holds.len() as u64);
    check_order(tally, &holds, &repeats);
    check_fence(tally, entries);
    holds
}

fn token(tally: &Tally, id: ValueId) -> Option<i64> {
    token_of(tally.view(id))
}

/// The time to live that an operation requested. It defaults to that of the `acquire`.
fn ttl_ms(tally: &Tally, entry: &Entry, acquire: &Entry) -> Option<u64> {
    let ttl_of = |it: &Entry| tally.view(it.argument).get("ttl_ms").as_u64();
    ttl_of(entry).or_else(|| ttl_of(acquire))
}

/// The earliest expiry of the lease that an operation requested.
fn lease_end(tally: &Tally, entry: &Entry, acquire: &Entry) -> u64 {
    ttl_ms(tally, entry, acquire).map_or(u64::MAX, |ttl| {
        tally
            .time_ns(entry.invoked)
            .saturating_add(ttl.saturating_mul(1_000_000))
    })
}

/// The lease was alive when the last acknowledged request began. That request decides its end, or any
/// other that may have taken effect after it.
fn earliest_end(tally: &Tally, hold: &Hold) -> u64 {
    let last = hold.later_renewals().next_back().unwrap_or(&hold.acquire);
    let requests = hold.renewals.iter().chain([&hold.acquire]);
    let rivals = requests.filter(|it| it.ended > last.invoked);
    let end = |it: &Entry| {
        let invoked = it.invoked.max(last.invoked);
        lease_end(tally, &Entry { invoked, ..*it }, &hold.acquire)
    };
    rivals.map(end).fold(end(last), u64::min)
}

/// No renewal may succeed after its token was released or replaced.
fn check_renewals(tally: &mut Tally, holds: &[Hold]) {
    let mut uses: Vec<(i64, Entry)> = Vec::new();
    for hold in holds {
        let token = hold.token;
        uses.push((token, hold.acquire));
        let release = hold.release();
        for &renewal in hold.later_renewals() {
            match release.filter(|it| it.ended < renewal.invoked) {
                None => uses.push((token, renewal)),
                Some(release) => {
                    let details = || json!({"token": token, "why": "its release"});
                    tally.found("stale-renewal", &[hold.acquire, release, renewal], details);
                }
            }
        }
    }
    uses.order_by_number(|(_, entry)| entry.invoked);
    for [(newer, first), (token, second)] in after_greatest(&uses) {
        if second.f == "renew" && newer > token {
            let details = || json!({"token": token, "why": format!("token {newer} was given out")});
            tally.found("stale-renewal", &[first, second], details);
        }
    }
}

/// No two clients hold the lock at the same time.
fn check_exclusion(tally: &mut Tally, mut holds: Vec<Hold>) {
    holds.order_by_number(|hold| hold.acquire.ended);
    let mut holding: Vec<Hold> = Vec::new();
    for hold in holds {
        let began = hold.acquire.ended;
        let began_ns = tally.time_ns(began);
        holding.retain(|other| other.released > began && other.until_ns > began_ns);
        // A response may arrive after its lease has expired, or after its release has begun. Then
        // only an earlier holder conflicts.
        let is_over = hold.until_ns <= began_ns || hold.released <= began;
        let conflicts = |other: &&Hold| !is_over || other.acquire.ended < hold.acquire.invoked;
        if let Some(other) = holding.iter().find(conflicts) {
            let mut proof = vec![other.acquire, hold.acquire];
            let renewal = last_renewal(tally, other, began);
            proof.extend(renewal.into_iter().chain(last_renewal(tally, &hold, began)));
            let last = renewal.unwrap_or(other.acquire);
            let (ttl_ms, since_ns) = (
                ttl_ms(tally, &last, &other.acquire),
                tally.time_ns(last.invoked),
            );
            let details = || {
                json!({
                    "first": other.token,
                    "second": hold.token,
                    "at_ns": began_ns,
                    "ttl_ms": ttl_ms,
                    "renewed_ns": renewal.map(|_| since_ns),
                    "lease": ttl_ms.map(|it| describe_lease(it, renewal.is_some(), [since_ns, began_ns, other.until_ns])),
                })
            };
            tally.found("held-twice", &proof, details);
        }
        holding.push(hold);
        holding.truncate(HOLDING_MAX);
    }
}

/// The last renewal before a row that keeps the lease until then. If the lease had ended by then,
/// the first later renewal, whose success shows that it had not.
fn last_renewal<'a>(tally: &Tally, hold: &Hold<'a>, row: u32) -> Option<Entry<'a>> {
    let lasts = |it: &Entry| it.is_ok() && lease_end(tally, it, &hold.acquire) > tally.time_ns(row);
    let mut renewals = hold.renewals.iter().copied().filter(lasts);
    let before = renewals.clone().rfind(|it| it.invoked < row);
    before.or_else(|| renewals.next().filter(|_| !lasts(&hold.acquire)))
}

/// The end of the message of `held-twice`, if the lock is a lease.
fn describe_lease(ttl_ms: u64, is_renewed: bool, times_ns: [u64; 3]) -> String {
    let [since_ns, taken_ns, _] = times_ns;
    let [since, taken, until] = times_ns.map(|ns| ns as f64 / 1e9);
    // A later renewal may have shortened the lease.
    let until = until.min(since + ttl_ms as f64 / 1e3);
    let event = match (is_renewed, since_ns <= taken_ns) {
        (true, true) => "was last renewed",
        (true, false) => "was still renewed",
        (false, _) => "was requested",
    };
    format!(
        " at {taken:.3} s: the first lease has a TTL of {ttl_ms} ms and {event} at {since:.3} s, so \
         it lasted until at least {until:.3} s"
    )
}

/// The maximum number of simultaneous holders to track. Two are already a violation.
const HOLDING_MAX: usize = 16;

/// Tokens must increase in real-time order.
fn check_order(tally: &mut Tally, holds: &[Hold], repeats: &HashSet<u32>) {
    let tokens: Vec<(i64, Entry)> = holds
        .iter()
        .map(|hold| (hold.token, hold.acquire))
        .collect();
    for [(earlier, first), (later, second)] in after_greatest(&tokens) {
        if earlier > later || (earlier == later && !repeats.contains(&second.invoked)) {
            let details = || json!({"earlier": earlier, "later": later});
            tally.found("token-order", &[first, second], details);
        }
    }
}

/// After a write with a token was accepted, no write with an older one may be.
fn check_fence(tally: &mut Tally, entries: &[Entry]) {
    let accepted = entries
        .iter()
        .filter(|entry| entry.f == "write" && entry.is_ok());
    let writes: Vec<(i64, Entry)> = accepted
        .filter_map(|entry| token(tally, entry.argument).map(|token| (token, *entry)))
        .collect();
    for [(newer, first), (older, second)] in after_greatest(&writes) {
        if newer > older {
            let details = || json!({"newer": newer, "older": older});
            tally.found("fence-broken", &[first, second], details);
        }
    }
}
