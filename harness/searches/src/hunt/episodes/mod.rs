//! The stage of random runs. The [grammar](super::grammar) draws them, steered by what the hunt has [reached](super::reach).

use std::sync::Arc;

use anyhow::Result;
use ordeal_launch::trials::Source;
use ordeal_system::generator;

use super::grammar::{Grammar, Order};
use super::reach::Reach;
use super::stage::{Done, Origin, Overview, Stage, Trial, Work};

pub(super) struct Episodes {
    grammar: Arc<Grammar>,
    seed: u64,
    /// The name of this shard's random numbers.
    stream: String,
    per_run: usize,
    /// The number of the next run. It starts above all earlier ones, so that a resumed hunt repeats none.
    number: usize,
    has_begun: bool,
}

impl Episodes {
    pub(super) fn new(grammar: Arc<Grammar>, seed: u64, shard: usize, per_run: usize) -> Episodes {
        Episodes {
            grammar,
            seed,
            stream: format!("hunt {shard}"),
            per_run,
            number: 0,
            has_begun: false,
        }
    }
}

impl Stage for Episodes {
    fn source(&self) -> Source {
        Source::Episodes
    }

    fn has_work(&self) -> bool {
        true
    }

    fn next(&mut self, reach: &Reach) -> Result<Option<Work>> {
        let order = Order {
            number: self.number,
            episodes: self.per_run,
        };
        self.number += 1;
        let mut random = generator::random(self.seed, &self.stream, order.number as u64);
        let (mut plan, outline) = self.grammar.run(order, reach, &mut random)?;
        // The failure of one workload must not cut the others short.
        plan.stop_on_violation = plan.loaded.playbook.workloads.len() == 1;

        // Every run keeps its final restart. The first also keeps a whole episode, so that a short hunt has one.
        let first_optional = if self.has_begun {
            1
        } else {
            *outline.starts.get(1).unwrap_or(&outline.end)
        };
        self.has_begun = true;
        let trial = Trial {
            optional: first_optional..outline.end,
            origin: Origin::Generated(outline),
            ..Trial::generated(order.number, plan)
        };
        Ok(Some(trial.into()))
    }

    fn take(&mut self, done: &Done) -> Result<()> {
        if let Done::Run {
            is_earlier: true, ..
        } = done
        {
            self.number += 1;
        }
        Ok(())
    }

    fn describe(&self, reach: &Reach, overview: &mut Overview) {
        let kinds = self.grammar.fault_kinds().map(str::to_owned);
        overview.fault_kinds.extend(kinds);
        let unseen = reach.suggestion(&self.grammar.situations);
        overview.suggestions.extend(unseen);
    }
}
