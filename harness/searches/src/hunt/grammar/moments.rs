//! The events at which faults strike in a situation.

use anyhow::{Error, Result};
use ordeal_agent::Pattern;
use ordeal_playbook::{CallEvent, Until};
use rand::{Rng, RngExt};
use serde::Deserialize;
use serde_json::Value;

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

fn line(log: &str) -> Result<CallEvent> {
    let pattern = Pattern::try_from(log.to_owned()).map_err(Error::msg)?;
    Ok(CallEvent::log(pattern))
}

impl Signs<'_> {
    fn followed_by(self, call: CallEvent) -> Result<Until> {
        Ok(match self.log {
            Some(log) => line(log)?.then(call).into(),
            None => call.into(),
        })
    }
}

impl Calls {
    /// The line that shows a situation, one of the calls that follow it, or a call on its files.
    pub(super) fn one(&self, signs: Signs, random: &mut impl Rng) -> Result<Until> {
        if let Some(files) = signs.files.filter(|_| random.random_bool(ON_FILES)) {
            let call = shape::draw(&self.on_files, random);
            let files = ("FILES".into(), shape::draw(files, random));
            return shape::convert(&shape::with(&call, &[files]));
        }
        match signs.log.filter(|_| random.random_bool(0.5)) {
            Some(log) => line(log).map(Until::from),
            None => signs.followed_by(shape::convert(&shape::draw(&self.anywhere, random))?),
        }
    }

    /// The first call of one kind in a situation, then the second, and so on. A node that crashes at each of them
    /// gets one call further each time, so one occurrence of a rare situation is tested at all these points.
    pub(super) fn walk(
        &self,
        signs: Signs,
        turns: usize,
        random: &mut impl Rng,
    ) -> Vec<Result<Until>> {
        let call = shape::draw(&self.walked, random);
        let moment = |nth| signs.followed_by(shape::convert::<CallEvent>(&call)?.nth(nth));
        (1..=turns).map(moment).collect()
    }
}
