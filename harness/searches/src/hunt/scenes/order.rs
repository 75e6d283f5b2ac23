//! The pass and the shard of each rehearsal and each strike. Within a pass, the cheapest comes first.

use std::collections::HashSet;

use super::Scenes;
use super::staging::{Pending, Rehearsal, Staging};
use super::strikes::Strike;
use crate::call_coverage::is_in_shard;
use crate::hunt::passes::{self, Effort, Pass};

/// The place of some work in the order.
pub(super) type Rank = (Pass, f64);

fn lowest<T>(all: impl Iterator<Item = (Rank, T)>) -> Option<(Rank, T)> {
    all.min_by(|(one, _), (other, _)| one.0.cmp(&other.0).then(one.1.total_cmp(&other.1)))
}

impl Scenes {
    /// In the first pass, each scene belongs to one shard, so that only this one has to rehearse it.
    fn pass_of_rehearsal(&self, at: usize) -> Pass {
        let (scene, (shard, shards)) = (at / self.playbooks.drafts.len(), self.shard);
        if self.all[at].is_early() && scene % shards + 1 == shard {
            Pass::First
        } else {
            Pass::Second
        }
    }

    /// This depends only on names, because the rehearsals of two shards differ.
    pub(super) fn is_own(&self, at: usize, strike: &Strike) -> bool {
        let Staging { name, variant, .. } = &self.all[at];
        if *variant == 0 && strike.cell().is_some() {
            return self.pass_of_rehearsal(at) == Pass::First;
        }
        let step = strike
            .step()
            .map(|it| format!("{} {}", it.part, it.event_key()))
            .unwrap_or_default();
        is_in_shard(
            &format!("{name} {variant} {step} {}", strike.kind()),
            self.shard,
        )
    }

    fn pass_of(&self, pending: &Pending) -> Pass {
        if pending.cell.iter().any(|it| self.calls.needs_a_run(it)) {
            Pass::First
        } else if pending
            .pairs
            .iter()
            .all(|it| self.pairs.contains(it) || self.claimed_pairs.contains(it))
        {
            Pass::Third
        } else {
            Pass::Second
        }
    }

    fn is_wanted(&self, pass: Pass) -> bool {
        self.last_pass.is_none_or(|last| pass <= last)
    }

    /// Has the index of its staging. Other settings are only tried on a scene that has come about.
    pub(super) fn next_rehearsal(&self) -> Option<(Rank, usize)> {
        let all = self.all.iter().enumerate();
        let due = all.filter(|(at, it)| {
            it.variant == 0 || self.all[at - it.variant].rehearsal == Rehearsal::Done
        });
        lowest(due.filter_map(|(at, it)| {
            Some(((self.pass_of_rehearsal(at), it.cost_of_rehearsal()?), at))
        }))
        .filter(|it| self.is_wanted(it.0.0))
    }

    /// The strikes that some stagings have left, each with its staging and its index there.
    fn strikes(
        &self,
        fits: impl Fn(&Staging) -> bool,
    ) -> impl Iterator<Item = (Rank, (usize, usize))> {
        let stagings = self.all.iter().enumerate().filter(move |it| fits(it.1));
        let all = stagings.flat_map(move |(at, it)| {
            it.costs()
                .enumerate()
                .map(move |(index, cost)| ((self.pass_of(&it.left[index]), cost), (at, index)))
        });
        all.filter(|it| self.is_wanted(it.0.0))
    }

    pub(super) fn next_strike(
        &self,
        fits: impl Fn(&Staging) -> bool,
    ) -> Option<(Rank, (usize, usize))> {
        lowest(self.strikes(fits))
    }

    pub(in super::super) fn has_task(&self) -> bool {
        self.next_rehearsal().is_some() || self.strikes(|_| true).next().is_some()
    }

    /// Leaves out the cells, which the scenes share with the sweep.
    pub(in super::super) fn effort(&self, pass: Pass) -> Effort {
        let possible = (0..self.all.len()).filter(|at| {
            [*at, at - self.all[*at].variant]
                .iter()
                .all(|it| !self.all[*it].ways.is_empty())
        });
        let rehearsals = possible
            .clone()
            .filter(|at| self.pass_of_rehearsal(*at) == pass);
        let rehearsals = rehearsals
            .map(|at| Effort::of(passes::REHEARSAL, self.all[at].rehearsal == Rehearsal::Done));
        let left = possible.flat_map(|at| &self.all[at].left);
        let (done, left) = match pass {
            Pass::First => (0, 0),
            Pass::Second => {
                let missing: HashSet<u64> = left.flat_map(|it| it.pairs).collect();
                (
                    self.pairs.len(),
                    (&missing | &self.claimed_pairs)
                        .difference(&self.pairs)
                        .count(),
                )
            }
            Pass::Third => (self.all.iter().flat_map(|it| it.made).sum(), left.count()),
        };
        rehearsals
            .chain([Effort {
                done: done * passes::STRIKE,
                left: left * passes::STRIKE,
            }])
            .sum()
    }
}
