//! How many runs without a failure show that a build does not have it.

/// The probability of a right conclusion that experiments aim for.
pub(super) const CONFIDENCE: f64 = 0.95;

#[derive(Debug, Default, Clone, Copy, serde::Serialize)]
pub struct FailureRate {
    pub failed: u32,
    pub runs: u32,
}

impl FailureRate {
    /// A lower bound of the probability that none of several bad builds passes this many runs in a
    /// row. The rate is only an estimate, which Laplace's rule of succession accounts for.
    pub(super) fn confidence(self, passes: u32, builds: u32) -> f64 {
        let next_passes = |passed| {
            f64::from(self.runs - self.failed + passed + 1) / f64::from(self.runs + passed + 2)
        };
        let all_pass: f64 = (0..passes).map(next_passes).product();
        (1.0 - f64::from(builds) * all_pass).max(0.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rare_failure_gives_little_confidence() {
        let confidence = |failed, runs, passes| FailureRate { failed, runs }.confidence(passes, 1);
        assert!((confidence(3, 3, 3) - 34.0 / 35.0).abs() < 1e-9);
        assert!(confidence(1, 20, 20) < 0.75);
    }
}
