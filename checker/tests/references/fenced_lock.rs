//! Compares the model `fenced-lock` with its definition, on a simulated server that sometimes skips a
//! check. The definition tries every order of a lease's renewals.

use std::collections::{BTreeMap, BTreeSet};

use ordeal_checker::history::{History, Op, Type};
use ordeal_checker::models::fenced_lock;
use ordeal_checker::{Options, Verdict, check};
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use serde_json::{Value, json};

use super::simulation::{Call, Service, history, show};
use crate::random::{rounds, seed};
use crate::read_text;

#[derive(Default)]
struct Server {
    last_token: u64,
    /// The token that holds the lock, and the millisecond at which it expires.
    lease: Option<(u64, usize)>,
    /// The process that got the last token.
    owner: u32,
    /// True if the holder may acquire the lock again, which renews it.
    is_reentrant: bool,
    fence: u64,
    /// The probability that it skips a check.
    carelessness: f64,
}

fn token(value: &Value) -> u64 {
    value["token"].as_u64().unwrap_or(0)
}

fn ttl(call: &Call) -> usize {
    call.argument["ttl_ms"].as_u64().unwrap_or(0) as usize
}

impl Server {
    /// Returns false if it refuses. A careless server never does.
    fn grants(&mut self, call: &mut Call, now: usize, is_careless: bool) -> bool {
        self.lease = self.lease.filter(|it| it.1 > now);
        let own = token(&call.argument);
        let is_holder = self.lease.is_some_and(|it| it.0 == own);
        let is_repeat = self.is_reentrant && self.lease.is_some() && self.owner == call.process;
        match call.f {
            "acquire" if self.lease.is_none() || is_repeat || is_careless => {
                self.last_token += u64::from(!is_repeat);
                self.owner = call.process;
                self.lease = Some((self.last_token, now + ttl(call)));
                call.answer = json!({"token": self.last_token});
            }
            "renew" if is_holder || is_careless => self.lease = Some((own, now + ttl(call))),
            "release" if is_holder || is_careless => self.lease = None,
            "write" if own >= self.fence || is_careless => self.fence = own,
            _ => return false,
        }
        true
    }
}

impl Service for Server {
    fn choose(&self, calls: &[Call], rng: &mut ChaCha8Rng) -> (&'static str, Value) {
        let answered = calls.iter().filter(|it| it.ended() < usize::MAX);
        let known: Vec<u64> = answered
            .map(|it| token(&it.answer))
            .filter(|it| *it > 0)
            .collect();
        let ttl_ms = [2, 8, 40][rng.random_range(0..3)];
        if known.is_empty() || rng.random_bool(0.35) {
            return ("acquire", json!({"ttl_ms": ttl_ms}));
        }
        let f = ["renew", "renew", "release", "write", "write"][rng.random_range(0..5)];
        let back = usize::from(rng.random_bool(0.3)).min(known.len() - 1);
        (
            f,
            json!({"ttl_ms": ttl_ms, "token": known[known.len() - 1 - back]}),
        )
    }

    fn serve(&mut self, call: &mut Call, now: usize, rng: &mut ChaCha8Rng) {
        let is_granted = self.grants(call, now, rng.random_bool(self.carelessness));
        call.type_ = match is_granted {
            _ if rng.random_bool(0.15) => Type::Info,
            true => Type::Ok,
            false => Type::Fail,
        };
    }
}

/// The earliest expiry, if these renewals follow a request that took effect at `now`.
fn earliest_expiry(now: usize, ttl_ms: usize, renewals: &[&Call]) -> usize {
    let may_end = renewals.iter().all(|it| !it.is_ok());
    let orders = (0..renewals.len()).filter_map(|at| {
        let mut rest = renewals.to_vec();
        let next = rest.remove(at);
        let is_next = rest.iter().all(|it| it.ended() > next.invoked);
        is_next.then(|| earliest_expiry(now.max(next.invoked), ttl(next), &rest))
    });
    orders.chain(may_end.then_some(now + ttl_ms)).min().unwrap()
}

fn violations(calls: &[Call]) -> BTreeSet<&'static str> {
    let all = |f: &'static str| calls.iter().filter(move |it| it.f == f);
    let done = |f| all(f).filter(|it| it.is_ok());
    let mut found = BTreeMap::<&str, bool>::new();
    let mut add = |name, is_found: bool| *found.entry(name).or_default() |= is_found;
    let expiry = |acquire: &Call| {
        let is_own = |it: &&Call| token(&it.argument) == token(&acquire.answer);
        let is_repeat = |it: &&Call| {
            let before = done("acquire")
                .filter(|other| other.process == it.process && other.invoked < it.invoked);
            !it.is_ok() && before.map(|it| it.invoked).max() == Some(acquire.invoked)
        };
        let renewals = all("renew")
            .filter(is_own)
            .chain(all("acquire").filter(is_repeat))
            .filter(|it| it.may_have_happened());
        earliest_expiry(acquire.invoked, ttl(acquire), &renewals.collect::<Vec<_>>())
    };
    for first in done("acquire") {
        let own = token(&first.answer);
        let releases = all("release").filter(|it| token(&it.argument) == own);
        let until = releases
            .map(|it| it.invoked)
            .fold(expiry(first), usize::min);
        for second in done("acquire").filter(|it| first.ended() < it.ended()) {
            let follows = first.ended() < second.invoked;
            let is_alive = expiry(second) > second.ended();
            add(
                "held-twice",
                until > second.ended() && (follows || is_alive),
            );
        }
        for renewal in done("renew").filter(|it| first.ended() < it.invoked) {
            add("stale-renewal", token(&renewal.argument) < own);
        }
    }
    for (one, other) in calls
        .iter()
        .flat_map(|it| calls.iter().map(move |other| (it, other)))
    {
        if other.is_ok() && one.ended() < other.invoked {
            let order = token(&one.argument).cmp(&token(&other.argument));
            add(
                "fence-broken",
                (one.f, other.f) == ("write", "write") && order.is_gt(),
            );
            add(
                "stale-renewal",
                (one.f, other.f) == ("release", "renew") && order.is_eq(),
            );
        }
    }
    found.retain(|_, is_found| *is_found);
    found.into_keys().collect()
}

#[test]
fn the_model_agrees_with_its_definition_and_accepts_a_correct_server() {
    let (seed, rounds) = (seed(), rounds(3_000));
    let mut counts = BTreeMap::<&str, u64>::new();
    for round in 0..rounds {
        let mut rng = ChaCha8Rng::seed_from_u64(seed.wrapping_add(round));
        let is_correct = round % 3 == 0;
        let carelessness = if is_correct { 0.0 } else { 0.4 };
        let calls = Server {
            carelessness,
            ..Server::default()
        }
        .calls(10, &mut rng);
        let report = check(&history(&calls), &Options::new(fenced_lock::MODEL));
        let found: BTreeSet<&str> = report.anomalies.iter().map(|it| &*it.name).collect();
        let expected = violations(&calls);
        assert_eq!(found, expected, "round {round}\n{}", show(&calls));
        assert!(
            !is_correct || found.is_empty(),
            "round {round}\n{}",
            show(&calls)
        );
        for name in expected {
            *counts.entry(name).or_default() += 1;
        }
    }
    assert!(
        counts.len() == 3 && counts.values().all(|it| *it > rounds / 500),
        "{counts:?}"
    );
}

#[test]
fn a_correct_server_may_give_a_holder_its_token_again() {
    let (seed, rounds) = (seed(), rounds(10_000));
    let mut with_repeats = 0;
    for round in 0..rounds {
        let mut rng = ChaCha8Rng::seed_from_u64(seed.wrapping_add(round));
        let calls = Server {
            is_reentrant: true,
            ..Server::default()
        }
        .calls(12, &mut rng);
        let report = check(&history(&calls), &Options::new(fenced_lock::MODEL));
        assert!(
            report.anomalies.is_empty(),
            "round {round}: {:?}\n{}",
            report.reason,
            show(&calls)
        );
        let grants = calls.iter().filter(|it| it.f == "acquire" && it.is_ok());
        let tokens: BTreeSet<u64> = grants.clone().map(|it| token(&it.answer)).collect();
        with_repeats += u64::from(tokens.len() < grants.count());
    }
    assert!(with_repeats > rounds / 10, "{with_repeats}");
}

#[test]
fn a_lease_is_only_judged_by_a_clock_whose_unit_is_known() {
    // A lease of 2 s, and another `acquire` after this many milliseconds.
    let verdict = |field: &str, start: u64, unit_per_ms: u64, after_ms: u64| {
        let calls = [(0, 0), (1, after_ms)].map(|(process, ms)| {
            let invocation = Op::new(process, Type::Invoke, "acquire", json!({"ttl_ms": 2000}));
            [
                (invocation, ms),
                (Op::new(process, Type::Ok, "acquire", process), ms + 5),
            ]
        });
        let line = |(op, ms): &(Op, u64)| {
            let time = start + ms * unit_per_ms;
            let op = json!({"process": op.process, "type": op.type_, "f": op.f, "value": op.value, field: time});
            op.to_string() + "\n"
        };
        let history: History = read_text(&calls.iter().flatten().map(line).collect::<String>());
        check(&history, &Options::new(fenced_lock::MODEL)).verdict
    };
    let date_ms = 1_700_000_000_000;
    for (field, start, unit_per_ms, late, early) in [
        ("time", 0, 1_000_000, Verdict::Valid, Verdict::Invalid),
        ("time_ms", 0, 1, Verdict::Valid, Verdict::Invalid),
        ("time", 0, 1, Verdict::Unknown, Verdict::Invalid),
        ("time", date_ms, 1, Verdict::Unknown, Verdict::Invalid),
        (
            "time",
            date_ms * 1000,
            1000,
            Verdict::Unknown,
            Verdict::Invalid,
        ),
        ("ts", 0, 1, Verdict::Unknown, Verdict::Unknown),
    ] {
        let found = [3000, 1000].map(|after_ms| verdict(field, start, unit_per_ms, after_ms));
        assert_eq!(found, [late, early], "{field} from {start}");
    }
}
