//! Axes with their ticks.

use serde::Serialize;

#[derive(Debug, Serialize)]
pub(crate) struct Tick {
    pub at: f64,
    pub label: String,
}

/// A linear axis from 0 to `top`, drawn from `from` to `to`.
#[derive(Clone, Copy, Debug)]
pub struct Linear {
    pub top: f64,
    pub from: f64,
    pub to: f64,
}

impl Linear {
    pub fn place(self, quantity: f64) -> f64 {
        round(self.from + (self.to - self.from) * quantity / self.top)
    }

    /// About `count` ticks at multiples of 1, 2 or 5 times a power of ten.
    pub(crate) fn ticks(self, count: usize, label: impl Fn(f64) -> String) -> Vec<Tick> {
        let step = nice_step(self.top / count as f64);
        let last = (self.top / step + 1e-9) as usize;
        let quantity = |position: usize| position as f64 * step;
        (0..=last)
            .map(|position| Tick {
                at: self.place(quantity(position)),
                label: label(quantity(position)),
            })
            .collect()
    }
}

/// A logarithmic axis.
#[derive(Clone, Copy, Debug)]
pub(super) struct Log {
    /// Exponents of ten at both ends.
    low: f64,
    high: f64,
    from: f64,
    to: f64,
}

impl Log {
    /// An axis of whole powers of ten that includes `least` and `most`.
    pub(super) fn around(least: f64, most: f64, from: f64, to: f64) -> Self {
        let low = least.max(1.0).log10().floor();
        Self {
            low,
            high: most.max(1.0).log10().ceil().max(low + 1.0),
            from,
            to,
        }
    }

    pub(super) fn place(self, quantity: f64) -> f64 {
        let share = (quantity.max(1.0).log10() - self.low) / (self.high - self.low);
        round(self.from + (self.to - self.from) * share.clamp(0.0, 1.0))
    }

    pub(super) fn ticks(self, label: impl Fn(f64) -> String) -> Vec<Tick> {
        (self.low as i32..=self.high as i32)
            .map(|exponent| 10_f64.powi(exponent))
            .map(|quantity| Tick {
                at: self.place(quantity),
                label: label(quantity),
            })
            .collect()
    }
}

/// The smallest 1, 2 or 5 × 10ⁿ that is at least `least`.
pub(super) fn nice_step(least: f64) -> f64 {
    let power = 10_f64.powf(least.max(1e-9).log10().floor());
    [1.0, 2.0, 5.0]
        .into_iter()
        .map(|m| m * power)
        .find(|s| *s >= least)
        .unwrap_or(10.0 * power)
}

/// Rounds a coordinate to a hundredth of a pixel, to keep the page small.
pub(super) fn round(place: f64) -> f64 {
    (place * 100.0).round() / 100.0
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::report::text::{duration_us, short};

    #[test]
    fn ticks_are_round_numbers_on_the_axis() {
        let axis = Linear {
            top: 63.0,
            from: 0.0,
            to: 630.0,
        };
        let ticks = axis.ticks(6, short);
        assert_eq!(ticks.last().map(|tick| tick.label.as_str()), Some("60"));
        assert!(ticks.iter().all(|tick| tick.at <= 630.0));
        let axis = Log::around(300.0, 40_000.0, 100.0, 0.0);
        assert_eq!(axis.ticks(duration_us).len(), 4);
        assert!((axis.place(100_000.0) - 0.0).abs() < 1e-9);
    }
}
