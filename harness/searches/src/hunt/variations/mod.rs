//! The stage that varies playbooks, like a coverage-guided fuzzer.
//!
//! Each run is reduced to the [behaviours](super::behaviours) that it showed. The next schedule is a mutation of an earlier one, which
//! the [`corpus`] chooses by how rare its behaviours are.

mod corpus;

use anyhow::{Context as _, Result};
use ordeal_launch::launcher::changed;
use ordeal_launch::trials::Source;
use ordeal_runner::Plan;
use ordeal_system::generator;
use rand::{Rng, RngExt};

use super::reach::Reach;
use super::schedule::{Mutator, Schedule};
use super::stage::{Done, Origin, Stage, Trial, Work};
use corpus::Corpus;

/// One run in this many starts from a new schedule of the playbook.
const FRESH_EVERY: usize = 5;

pub(super) struct Variations {
    /// They take turns.
    playbooks: Vec<Varied>,
    seed: u64,
    /// The name of this shard's random numbers.
    stream: String,
}

/// A playbook, and the attempts that vary it.
struct Varied {
    plan: Plan,
    corpus: Corpus,
    /// The number of its runs that have begun.
    begun: usize,
}

impl Variations {
    pub(super) fn new(plans: &[Plan], seed: u64, shard: usize) -> Variations {
        let playbooks = plans.iter().map(|plan| Varied {
            plan: plan.clone(),
            corpus: Corpus::default(),
            begun: 0,
        });
        Variations {
            playbooks: playbooks.collect(),
            seed,
            stream: format!("hunt {shard}"),
        }
    }
}

impl Varied {
    fn draw(&self, number: usize, random: &mut impl Rng) -> Result<(Schedule, Plan)> {
        let fresh = Plan::of(self.plan.loaded.clone(), random.random::<u32>().into())?;
        let mut schedule = Schedule::of(&fresh);
        if let Some(earlier) = self.corpus.choose(random) {
            let parent = if number.is_multiple_of(FRESH_EVERY) {
                &schedule
            } else {
                earlier
            };
            schedule = Mutator::new(&fresh).mutate(parent, random);
        }

        let plan = changed(&fresh, |playbook| schedule.apply(playbook));
        let plan =
            plan.context("cannot vary the playbook: it would exceed a limit; use fewer clients")?;
        Ok((schedule, plan))
    }
}

impl Stage for Variations {
    fn source(&self) -> Source {
        Source::Episodes
    }

    fn has_work(&self) -> bool {
        true
    }

    fn next(&mut self, _reach: &Reach) -> Result<Option<Work>> {
        let all = self.playbooks.iter_mut().enumerate();
        let Some((playbook, varied)) = all.min_by_key(|(_, varied)| varied.begun) else {
            return Ok(None);
        };
        let number = varied.begun;
        varied.begun += 1;

        let mut random = generator::random(self.seed, &self.stream, number as u64);
        let (schedule, mut plan) = varied.draw(number, &mut random)?;
        plan.purpose = Some("hunt".into());
        // The failure of one workload must not cut the others short.
        plan.stop_on_violation = plan.loaded.playbook.workloads.len() == 1;
        let trial = Trial {
            number,
            plan,
            origin: Origin::Varied { playbook, schedule },
            optional: 0..0,
            needs_all_voters: false,
        };
        Ok(Some(trial.into()))
    }

    fn take(&mut self, done: &Done) -> Result<()> {
        if let Done::Run {
            playbook,
            record,
            is_earlier,
            ..
        } = done
        {
            let varied = &mut self.playbooks[*playbook];
            varied.corpus.add(record.attempt.clone());
            varied.begun += usize::from(*is_earlier);
        }
        Ok(())
    }
}
