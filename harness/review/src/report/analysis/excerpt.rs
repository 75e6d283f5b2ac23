//! Keeps the rows that are nearest to the important moments of a run, within a budget of bytes.
//!
//! The page has one excerpt each of operations, messages and log lines. An excerpt records the
//! periods for which it is complete, so the page can say what it left out.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use serde::Serialize;
use serde_json::value::RawValue;

use crate::report::text::seconds;

/// A major moment gets this many times as much context as a minor one.
const MAJOR_WEIGHT: u64 = 10;
/// A major moment gets this much context before minor ones get any.
const MAJOR_HEAD_START_NS: u64 = 50_000_000;

/// Sorted times, in nanoseconds since the start of the run.
#[derive(Clone, Debug, Default)]
pub(crate) struct Moments {
    major: Vec<u64>,
    minor: Vec<u64>,
}

impl Moments {
    pub(crate) fn new(mut major: Vec<u64>, mut minor: Vec<u64>) -> Self {
        major.sort_unstable();
        minor.sort_unstable();
        Self { major, minor }
    }

    /// The weighted distance from a period to the nearest moment.
    fn distance(&self, start_ns: u64, end_ns: u64) -> u64 {
        let nearest = |times: &[u64]| {
            let (before, after) = times.split_at(times.partition_point(|&time| time < start_ns));
            let before = before.last().map_or(u64::MAX, |time| start_ns - time);
            let after = after
                .first()
                .map_or(u64::MAX, |time| time.saturating_sub(end_ns));
            before.min(after)
        };
        let minor = nearest(&self.minor).saturating_mul(MAJOR_WEIGHT);
        nearest(&self.major).min(minor.saturating_add(MAJOR_HEAD_START_NS))
    }

    /// The periods whose distance is below a limit, merged and in order.
    fn within(&self, limit: u64) -> Vec<[u64; 2]> {
        let minor_radius = limit.saturating_sub(MAJOR_HEAD_START_NS) / MAJOR_WEIGHT;
        let mut periods = Vec::new();
        for (times, radius) in [(&self.major, limit), (&self.minor, minor_radius)] {
            let Some(radius) = radius.checked_sub(1) else {
                continue;
            };
            let around = |time: &u64| [time.saturating_sub(radius), time.saturating_add(radius)];
            periods.extend(times.iter().map(around));
        }
        periods.sort_unstable();
        periods.dedup_by(|next, previous| {
            let overlaps = next[0] <= previous[1];
            if overlaps {
                previous[1] = previous[1].max(next[1]);
            }
            overlaps
        });
        periods
    }
}

/// The arguments of [`Excerpt::offer`].
pub(crate) struct Offer<R> {
    pub start_ns: u64,
    pub end_ns: u64,
    pub weight: u64,
    pub row: R,
}

#[derive(Debug)]
pub(crate) struct Excerpt {
    moments: Moments,
    /// Distance, start, number and JSON of each row. The most distant one is on top.
    rows: BinaryHeap<(u64, u64, u64, String)>,
    bytes: usize,
    bytes_max: usize,
    total: u64,
    /// The smallest distance of a row that was left out.
    limit: Option<u64>,
}

impl Excerpt {
    pub(crate) fn new(moments: &Moments, bytes_max: usize) -> Self {
        Self {
            moments: moments.clone(),
            rows: BinaryHeap::new(),
            bytes: 0,
            bytes_max,
            total: 0,
            limit: None,
        }
    }

    /// Offers a row about a period. Its distance is divided by `weight`, so heavy rows are kept longer.
    pub(crate) fn offer(
        &mut self,
        [start_ns, end_ns]: [u64; 2],
        weight: u64,
        row: &impl Serialize,
    ) {
        self.total += 1;
        let distance = self.moments.distance(start_ns, end_ns) / weight;
        if self.has_room_at(distance) {
            self.keep(distance, start_ns, self.total, row);
        }
    }

    /// Like [`Self::offer`] for each, but the nearest come first. So no time goes into rows that later ones would push out.
    pub(crate) fn offer_all<R: Serialize>(&mut self, offers: &[Offer<R>]) {
        let first_number = self.total + 1;
        self.total += offers.len() as u64;

        let distance =
            |offer: &Offer<R>| self.moments.distance(offer.start_ns, offer.end_ns) / offer.weight;
        let near = offers
            .iter()
            .map(distance)
            .zip(0..)
            .filter(|&(distance, _)| self.has_room_at(distance));
        let mut nearest: BinaryHeap<Reverse<(u64, usize)>> = near.map(Reverse).collect();
        while let Some(Reverse((distance, position))) = nearest.pop()
            && self.has_room_at(distance)
        {
            let offer = &offers[position];
            self.keep(
                distance,
                offer.start_ns,
                first_number + position as u64,
                &offer.row,
            );
        }
    }

    fn has_room_at(&self, distance: u64) -> bool {
        self.limit.is_none_or(|limit| distance < limit)
    }

    fn keep(&mut self, distance: u64, start_ns: u64, number: u64, row: &impl Serialize) {
        let row = script_json(row);
        self.bytes += row.len() + 1;
        self.rows.push((distance, start_ns, number, row));
        while self.bytes > self.bytes_max
            && let Some((distance, _, _, row)) = self.rows.pop()
        {
            self.bytes -= row.len() + 1;
            self.limit = Some(distance);
        }
    }

    pub(crate) fn view(&self) -> ExcerptView {
        let mut rows: Vec<_> = self.rows.iter().collect();
        rows.sort_unstable_by_key(|(_, start_ns, number, _)| (start_ns, number));
        let rows: Vec<&str> = rows.iter().map(|(.., row)| row.as_str()).collect();
        let complete = self.limit.map(|limit| {
            let periods = self.moments.within(limit);
            periods.iter().map(|period| period.map(seconds)).collect()
        });
        ExcerptView {
            rows: RawValue::from_string(format!("[{}]", rows.join(","))).expect("rows are JSON"),
            total: self.total,
            complete,
        }
    }
}

#[derive(Debug, Serialize)]
pub(crate) struct ExcerptView {
    /// In order of time.
    rows: Box<RawValue>,
    total: u64,
    /// The periods without missing rows, in seconds. None if no row is missing at all.
    complete: Option<Vec<[f64; 2]>>,
}

/// JSON that is safe inside a `<script>` element.
pub(crate) fn script_json(value: &impl Serialize) -> String {
    let json = serde_json::to_string(value).expect("all keys are strings");
    if json.contains('<') {
        json.replace('<', "\\u003c")
    } else {
        json
    }
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;

    const END_NS: u64 = 2_000_000_000;

    proptest! {
        #[test]
        fn no_row_is_missing_from_a_period_that_is_called_complete(
            major in vec(0..END_NS, 0..3),
            minor in vec(0..END_NS, 0..5),
            rows in vec((0..END_NS, 0..END_NS / 50, 1..4_u64), 100..200),
        ) {
            let moments = Moments::new(major, minor);
            let mut excerpt = Excerpt::new(&moments, 200);
            let offers = rows.iter().enumerate().map(|(row, &(start_ns, length, weight))| Offer {
                start_ns, end_ns: start_ns + length, weight, row
            });
            let offers: Vec<_> = offers.collect();
            let (singly, together) = offers.split_at(50);
            for offer in singly {
                excerpt.offer([offer.start_ns, offer.end_ns], offer.weight, &offer.row);
            }
            excerpt.offer_all(together);
            let json = excerpt.view().rows;
            prop_assert!(json.get().len() <= 202);
            let kept: Vec<usize> = serde_json::from_str(json.get()).unwrap();
            for [from, to] in moments.within(excerpt.limit.unwrap()) {
                for (number, &(start, length, _)) in rows.iter().enumerate() {
                    prop_assert!(start > to || start + length < from || kept.contains(&number));
                }
            }
        }
    }
}
