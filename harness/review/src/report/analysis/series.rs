//! Outcomes and latencies of a group of operations, in buckets of equal length.
//!
//! An outcome counts in the bucket in which it arrived. A latency counts in the bucket in which its
//! operation was invoked, so that an outage shows where it began.

use hdrhistogram::Histogram;
use ordeal_checker::history::Type;
use ordeal_store::verdict::{Latency, Outcomes};
use serde::Serialize;

use super::operation::Sample;
use crate::report::text::duration_us;

#[derive(Debug, Default)]
pub(crate) struct Series {
    pub outcomes: Outcomes,
    pub(crate) buckets: Vec<Bucket>,
}

#[derive(Debug)]
pub(crate) struct Bucket {
    /// A false condition counts as `ok` here.
    pub outcomes: Outcomes,
    /// Latencies of `ok` operations, in microseconds.
    latency: Histogram<u32>,
    /// The longest latency of an operation that failed or timed out.
    wait_us: Option<u64>,
}

/// A series with one value per bucket: rates per second, and latencies in seconds.
#[derive(Debug, Serialize)]
pub(crate) struct Columns {
    pub ok: Vec<f64>,
    pub fail: Vec<f64>,
    pub info: Vec<f64>,
    pub p50: Vec<Option<f64>>,
    p90: Vec<Option<f64>>,
    pub p99: Vec<Option<f64>>,
    pub wait: Vec<Option<f64>>,
}

impl Series {
    pub(crate) fn add(&mut self, operation: &Sample, bucket_ns: u64) {
        self.outcomes.add(one(operation.outcome));
        let Some(end_ns) = operation.end_ns else {
            return;
        };
        let is_answered = operation.is_answered();
        let outcome = if is_answered {
            Type::Ok
        } else {
            operation.outcome
        };
        self.bucket(end_ns / bucket_ns).outcomes.add(one(outcome));
        let invoked = self.bucket(operation.start_ns / bucket_ns);
        let latency_us = operation.latency_us().max(1);
        if operation.outcome == Type::Ok {
            invoked.latency += latency_us;
        } else if !is_answered {
            invoked.wait_us = invoked.wait_us.max(Some(latency_us));
        }
    }

    fn bucket(&mut self, position: u64) -> &mut Bucket {
        while self.buckets.len() <= position as usize {
            self.buckets.push(Bucket {
                outcomes: Outcomes::default(),
                latency: histogram(),
                wait_us: None,
            });
        }
        &mut self.buckets[position as usize]
    }

    /// Doubles the length of the buckets.
    pub(crate) fn merge_neighbours(&mut self) {
        let mut buckets = std::mem::take(&mut self.buckets).into_iter();
        while let Some(mut left) = buckets.next() {
            if let Some(right) = buckets.next() {
                left.outcomes.add(right.outcomes);
                left.wait_us = left.wait_us.max(right.wait_us);
                left.latency += &right.latency;
            }
            self.buckets.push(left);
        }
    }

    /// Latencies of all `ok` operations, in microseconds.
    pub(crate) fn latency(&self) -> Histogram<u32> {
        let mut sum = histogram();
        for bucket in &self.buckets {
            sum += &bucket.latency;
        }
        sum
    }

    /// None if no operation succeeded.
    pub(crate) fn quantiles(&self) -> Option<Latency> {
        let latency = self.latency();
        let ms = |quantile| Some(quantile_us(&latency, quantile)? as f64 / 1e3);
        Some(Latency {
            p50_ms: ms(0.5)?,
            p90_ms: ms(0.9)?,
            p99_ms: ms(0.99)?,
            p999_ms: ms(0.999)?,
            max_ms: ms(1.0)?,
        })
    }

    pub(crate) fn columns(&self, bucket_ns: u64) -> Columns {
        let rates = |count: fn(Outcomes) -> u64| {
            let hundredths =
                |bucket: &Bucket| count(bucket.outcomes) as f64 * 1e11 / bucket_ns as f64;
            self.buckets
                .iter()
                .map(|bucket| hundredths(bucket).round() / 100.0)
                .collect()
        };
        let latencies = |us: &dyn Fn(&Bucket) -> Option<u64>| {
            self.buckets
                .iter()
                .map(|bucket| Some(us(bucket)? as f64 / 1e6))
                .collect()
        };
        let quantiles = |quantile| latencies(&|bucket| quantile_us(&bucket.latency, quantile));
        Columns {
            ok: rates(|outcomes| outcomes.ok),
            fail: rates(|outcomes| outcomes.fail),
            info: rates(|outcomes| outcomes.info),
            p50: quantiles(0.5),
            p90: quantiles(0.9),
            p99: quantiles(0.99),
            wait: latencies(&|bucket| bucket.wait_us),
        }
    }
}

pub(crate) fn quantile_us(latency: &Histogram<u32>, quantile: f64) -> Option<u64> {
    (!latency.is_empty()).then(|| latency.value_at_quantile(quantile))
}

/// A quantile with its unit, or a dash if no operation succeeded.
pub(crate) fn quantile_text(latency: &Histogram<u32>, quantile: f64) -> String {
    quantile_us(latency, quantile).map_or_else(|| "–".to_owned(), |us| duration_us(us as f64))
}

pub(crate) fn one(outcome: Type) -> Outcomes {
    Outcomes {
        ok: u64::from(outcome == Type::Ok),
        fail: u64::from(outcome == Type::Fail),
        info: u64::from(outcome == Type::Info),
    }
}

fn histogram() -> Histogram<u32> {
    Histogram::new(2).expect("two digits are a valid precision")
}
