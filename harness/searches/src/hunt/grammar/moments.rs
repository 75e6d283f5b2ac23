//! The events at which faults strike in a situation.

use rand::{Rng, RngExt};
use serde::Deserialize;
use serde_json::{Value, json};

use super::shape;

/// The share of the faults that wait for a call on the files of their situation, if it has any.
const ON_FILES: f64 = 0.4;

/// The shapes of calls to the disk.
#[derive(Deserialize)]
pub(super) struct Calls {
    anywhere: Value,
    on_files: Value,
    walked: Value,
}

/// What shows a situation.
#[derive(Clone, Copy)]
pub(super) struct Signs<'a> {
    pub(super) log: Option<&'a str>,
    pub(super) files: Option<&'a Value>,
}

impl Signs<'_> {
    fn followed_by(self, call: Value) -> Value {
        match self.log {
            Some(log) => json!({"log": log, "then": call}),
            None => call,
        }
    }
}

impl Calls {
    /// The line that shows a situation, one of the calls that follow it, or a call on its files.
    pub(super) fn one(&self, signs: Signs, random: &mut impl Rng) -> Value {
        if let Some(files) = signs.files.filter(|_| random.random_bool(ON_FILES)) {
            let call = shape::draw(&self.on_files, random);
            return shape::with(&call, "FILES", &shape::draw(files, random));
        }
        match signs.log.filter(|_| random.random_bool(0.5)) {
            Some(log) => json!({"log": log}),
            None => signs.followed_by(shape::draw(&self.anywhere, random)),
        }
    }

    /// The first call of one kind in a situation, then the second, and so on. A node that crashes at each of them
    /// gets one call further each time, so one occurrence of a rare situation is tested at all these points.
    pub(super) fn walk(&self, signs: Signs, turns: usize, random: &mut impl Rng) -> Vec<Value> {
        let call = shape::draw(&self.walked, random);
        let moments = (1..=turns).map(|nth| {
            let mut call = call.clone();
            call["nth"] = nth.into();
            signs.followed_by(call)
        });
        moments.collect()
    }
}
