//! The attempts of a hunt, and the choice of the one to mutate next.

use std::collections::HashMap;

use rand::Rng;
use rand::seq::IndexedRandom;

use crate::hunt::record::Attempt;
use crate::hunt::schedule::Schedule;

/// All attempts so far.
#[derive(Debug, Default)]
pub(super) struct Corpus {
    attempts: Vec<Attempt>,
    /// The number of attempts that showed each behaviour.
    seen: HashMap<u64, u32>,
}

impl Corpus {
    pub(super) fn add(&mut self, attempt: Attempt) {
        for behaviour in &attempt.behaviours {
            *self.seen.entry(*behaviour).or_default() += 1;
        }
        self.attempts.push(attempt);
    }

    /// Chooses a schedule to mutate.
    pub(super) fn choose(&self, random: &mut impl Rng) -> Option<&Schedule> {
        let chosen = self
            .attempts
            .choose_weighted(random, |attempt| self.weight(attempt));
        chosen.ok().map(|attempt| &attempt.schedule)
    }

    fn weight(&self, attempt: &Attempt) -> f64 {
        let rarity = |behaviour| f64::from(self.seen[behaviour]).powi(-2);
        let weight = 0.01 + attempt.behaviours.iter().map(rarity).sum::<f64>();
        // Mutations of a failing schedule mostly find the same failure again.
        if attempt.failures.is_empty() {
            weight
        } else {
            weight / 4.0
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn schedules_with_rare_behaviours_are_preferred() {
        let mut corpus = Corpus::default();
        for number in 0..10 {
            corpus.add(Attempt {
                schedule: Schedule {
                    faults: Vec::new(),
                    load_doublings: i32::from(number == 7),
                },
                behaviours: [0, u64::from(number == 7)].into(),
                failures: Vec::new(),
            });
        }
        let mut random = ordeal_system::generator::random(1, "test", 0);
        let rare = (0..100).filter(|_| corpus.choose(&mut random).unwrap().load_doublings == 1);
        assert!(rare.count() > 60);
    }
}
