//! Weighted random choice of operations and keys.

use std::sync::Arc;

use rand::RngExt;
use rand_chacha::ChaCha8Rng;

/// A weighted random choice among operations.
#[derive(Debug, Clone)]
pub struct Mix {
    /// Each choice with its cumulative weight.
    sums: Vec<(&'static str, u64)>,
}

impl Mix {
    /// Panics if all weights are 0.
    pub fn new(weights: impl IntoIterator<Item = (&'static str, u32)>) -> Mix {
        let mut sum = 0_u64;
        let sums: Vec<_> = weights
            .into_iter()
            .filter(|(_, weight)| *weight > 0)
            .map(|(choice, weight)| {
                sum += u64::from(weight);
                (choice, sum)
            })
            .collect();
        assert!(!sums.is_empty(), "a mix needs at least one weight above 0");
        Mix { sums }
    }

    pub fn choose(&self, random: &mut ChaCha8Rng) -> &'static str {
        let total = self.sums.last().map_or(0, |(_, sum)| *sum);
        let at = random.random_range(0..total);
        self.sums[self.sums.partition_point(|(_, sum)| *sum <= at)].0
    }
}

/// A random choice among keys.
#[derive(Debug, Clone)]
pub struct Keys {
    prefix: String,
    count: usize,
    /// Cumulative probabilities. Empty for a uniform distribution.
    shares: Arc<[f64]>,
}

impl Keys {
    /// All keys are equally likely.
    pub fn uniform(prefix: &str, count: usize) -> Keys {
        Keys::with_shares(prefix, count, &[])
    }

    /// The n-th key has a weight of 1/n.
    pub fn zipf(prefix: &str, count: usize) -> Keys {
        let weights: Vec<f64> = (1..=count).map(|rank| 1.0 / rank as f64).collect();
        Keys::with_shares(prefix, count, &weights)
    }

    /// The first key gets half of all operations.
    pub fn hot(prefix: &str, count: usize) -> Keys {
        let mut weights = vec![1.0; count];
        if let Some(first) = weights.first_mut() {
            *first = count.max(2) as f64 - 1.0;
        }
        Keys::with_shares(prefix, count, &weights)
    }

    fn with_shares(prefix: &str, count: usize, weights: &[f64]) -> Keys {
        let total: f64 = weights.iter().sum();
        let mut sum = 0.0;
        let shares = weights
            .iter()
            .map(|weight| {
                sum += weight / total;
                sum
            })
            .collect();
        Keys {
            prefix: prefix.to_owned(),
            count,
            shares,
        }
    }

    pub fn count(&self) -> usize {
        self.count
    }

    pub fn name(&self, at: usize) -> Arc<str> {
        format!("{}{at}", self.prefix).into()
    }

    pub fn choose(&self, random: &mut ChaCha8Rng) -> usize {
        if self.shares.is_empty() {
            return random.random_range(0..self.count);
        }
        let at: f64 = random.random();
        self.shares
            .partition_point(|share| *share <= at)
            .min(self.count - 1)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::generator::random;

    #[test]
    fn choices_follow_their_weights() {
        let mix = Mix::new([("never", 0), ("rarely", 1), ("often", 9)]);
        let mut random = random(1, "mix", 0);
        let often = (0..1000)
            .filter(|_| mix.choose(&mut random) == "often")
            .count();
        assert!((850..950).contains(&often), "{often}");
    }

    #[test]
    fn key_distributions_have_the_documented_shape() {
        let mut random = random(2, "keys", 0);
        let hot = Keys::hot("k", 10);
        let first = (0..10_000).filter(|_| hot.choose(&mut random) == 0).count();
        assert!((4700..5300).contains(&first), "{first}");
        let zipf = Keys::zipf("k", 10);
        let mut counts = [0; 10];
        (0..10_000).for_each(|_| counts[zipf.choose(&mut random)] += 1);
        assert!(
            counts[0] > counts[1] * 3 / 2 && counts[1] > counts[3] * 3 / 2,
            "{counts:?}"
        );
    }
}
