//! Compares the model `watch` with trying every order of the calls, and every revision for each change
//! of unknown outcome.

use ordeal_checker::history::{History, Op, Type};
use ordeal_checker::models::watch;
use ordeal_checker::{Options, Verdict, check};
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use serde_json::{Value, json};

use super::simulation::{Call, Service, corrupt, draw_outcome, history, show};
use crate::random::{rounds, seed};

const CALLS: usize = 6;

/// Above all revisions that the simulation and a corruption can produce.
const REVISION_MAX: i64 = 16;

fn number(value: &Value) -> i64 {
    value.as_i64().expect("a revision")
}

/// The changes so far, each a revision and a value.
#[derive(Clone, Default)]
struct Server {
    changes: Vec<(i64, Value)>,
    /// The highest revision of a change or of a read.
    revision: i64,
}

impl Server {
    fn value(&self) -> &Value {
        self.changes.last().map_or(&Value::Null, |it| &it.1)
    }

    fn after(&self, call: &Call) -> impl Iterator<Item = Value> {
        let after = number(&call.argument["after"]);
        let later = self.changes.iter().filter(move |it| it.0 > after);
        later.map(|it| json!(it))
    }

    fn changed(&self, call: &Call, revision: i64) -> Option<Server> {
        let mut next = self.clone();
        next.changes.push((revision, call.argument.clone()));
        next.revision = revision;
        (revision > self.revision).then_some(next)
    }

    /// The states after a call, if it can have its answer now.
    fn next(&self, call: &Call, may_skip: bool) -> Vec<Server> {
        let mut same = self.clone();
        let is_right = match call.f {
            _ if !call.is_ok() => {
                let revisions = self.revision..REVISION_MAX;
                return revisions.filter_map(|it| self.changed(call, it)).collect();
            }
            "read" => {
                let revision = number(&call.answer[0]);
                same.revision = revision.max(self.revision);
                self.changes.last().is_none_or(|it| it.0 <= revision)
                    && call.answer[1] == *self.value()
            }
            "watch" => {
                let (mut due, mut events) =
                    (self.after(call), call.answer.as_array().unwrap().iter());
                events.all(|event| due.find(|it| !may_skip || it == event).as_ref() == Some(event))
            }
            _ if call.answer.is_null() => self.value().is_null(),
            _ => return Vec::from_iter(self.changed(call, number(&call.answer))),
        };
        Vec::from_iter(is_right.then_some(same))
    }

    fn explains(&self, calls: &[&Call], may_skip: bool) -> bool {
        let Some(end) = calls
            .iter()
            .filter(|it| it.is_ok())
            .map(|it| it.ended())
            .min()
        else {
            return true;
        };
        (0..calls.len())
            .filter(|&at| calls[at].invoked < end)
            .any(|at| {
                let mut rest = calls.to_vec();
                let states = self.next(rest.remove(at), may_skip);
                states.iter().any(|it| it.explains(&rest, may_skip))
            })
    }
}

impl Service for Server {
    fn choose(&self, calls: &[Call], rng: &mut ChaCha8Rng) -> (&'static str, Value) {
        match rng.random_range(0..5) {
            0 | 1 => ("write", json!(calls.len())),
            2 => (
                "watch",
                json!({"after": rng.random_range(0..=self.revision)}),
            ),
            3 => ("delete", Value::Null),
            _ => ("read", Value::Null),
        }
    }

    fn serve(&mut self, call: &mut Call, _: usize, rng: &mut ChaCha8Rng) {
        call.type_ = Type::Ok;
        if call.f == "read" {
            call.answer = json!([self.revision, self.value()]);
        } else if call.f == "watch" {
            call.answer = self.after(call).take(rng.random_range(1..5)).collect();
        } else if draw_outcome(call, rng) && (call.f == "write" || !self.value().is_null()) {
            call.answer = json!(self.revision + rng.random_range(1..=2));
            *self = self.changed(call, number(&call.answer)).unwrap();
        }
    }
}

/// The model may miss a violation that only shows in where the changes of unknown outcome can go.
#[test]
fn violations_are_real_and_none_is_missed_if_all_outcomes_are_known() {
    let (seed, rounds) = (seed(), rounds(3_000));
    let (mut invalid, mut missed) = (0, 0);
    for round in 0..rounds {
        let mut rng = ChaCha8Rng::seed_from_u64(seed.wrapping_add(round));
        let mut calls = Server::default().calls(CALLS, &mut rng);
        match &mut calls[rng.random_range(0..CALLS)] {
            call if call.f == "delete" && rng.random() => call.answer = Value::Null,
            call => corrupt(&mut call.answer, &mut rng),
        }
        let unknown = calls.iter().filter(|it| it.type_ == Type::Info).count();
        if unknown > 2 {
            continue;
        }
        let possible: Vec<&Call> = calls.iter().filter(|it| it.may_have_happened()).collect();
        for (model, may_skip) in [(watch::MODEL, false), (watch::LATEST, true)] {
            let report = check(&history(&calls), &Options::new(model.clone()));
            let is_invalid = report.verdict == Verdict::Invalid;
            let is_possible = Server::default().explains(&possible, may_skip);
            assert!(
                is_invalid != is_possible || (unknown > 0 && !is_invalid),
                "round {round}, {model}:\n{}{:?}",
                show(&calls),
                report.reason
            );
            invalid += u64::from(is_invalid);
            if !is_invalid && !is_possible {
                println!("{model} misses:\n{}", show(&calls));
                missed += 1;
            }
        }
    }
    println!("{invalid} violations found, {missed} missed");
    assert!(invalid > rounds / 10 && missed < invalid / 200);
}

#[test]
fn a_write_may_repeat_its_value_and_have_its_revision_in_a_field() {
    let verdict = |events: Value| {
        let write = |value: u64| {
            let revision = Some(value + 10);
            [Type::Invoke, Type::Ok].map(|it| Op {
                revision,
                ..Op::new(0, it, "write", value)
            })
        };
        let watch = [
            Op::new(1, Type::Invoke, "watch", json!({"after": 0})),
            Op::new(1, Type::Ok, "watch", events),
        ];
        let history: History = [write(5), write(6), watch].into_iter().flatten().collect();
        check(&history, &Options::new(watch::MODEL)).verdict
    };
    assert_eq!(verdict(json!([[15, 5], [16, 6]])), Verdict::Valid);
    assert_eq!(verdict(json!([[16, 6]])), Verdict::Invalid);
}
