//! The order in which states are tried. A server that takes seconds to start only gets through a few dozen.
//!
//! One state of each class comes before any second one. Among these, a state that resembles none before it comes
//! first. Most bugs are in updates that take several calls, so a state after a create, truncate, rename or remove
//! precedes one after a write.

use std::collections::HashMap;

use ordeal_agent::Call;

use super::points::Point;
use crate::timeline::Timeline;

/// The place of a state. An earlier field counts more, and less comes first.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
#[expect(clippy::struct_excessive_bools, reason = "they are independent")]
struct Rank {
    is_repetition: bool,
    needs_run: bool,
    /// The number of earlier states in its class.
    in_class: usize,
    /// There is no data to lose yet.
    is_run_in_first_start: bool,
    /// The number of earlier classes with the same calls.
    in_family: usize,
    /// The number of earlier families with the same last change.
    with_last_change: usize,
    is_not_suspect: bool,
    follows_write: bool,
}

/// Numbers the occurrences of each key from 0.
#[derive(Default)]
struct Counter(HashMap<String, usize>);

impl Counter {
    fn next(&mut self, key: String) -> usize {
        *self.0.entry(key).and_modify(|it| *it += 1).or_default()
    }
}

/// States of equal rank keep their order.
pub(super) fn sorted(timeline: &Timeline, points: Vec<Point>) -> Vec<Point> {
    let [mut classes, mut families, mut last_changes] = <[Counter; 3]>::default();
    let mut ranked = Vec::new();
    for mut point in points {
        let (in_class, needs_run) = (classes.next(point.class.clone()), point.contents.is_none());
        point.is_repetition = in_class > 0;
        let mut rank = Rank {
            is_repetition: point.is_repetition,
            needs_run,
            in_class,
            is_run_in_first_start: needs_run && point.is_in_first_start,
            in_family: 0,
            with_last_change: 0,
            is_not_suspect: true,
            follows_write: false,
        };
        if !point.is_repetition {
            let (model, is_early) = (point.model, rank.is_run_in_first_start);
            rank.is_not_suspect = point.suspicion.is_none();
            rank.in_family = families.next(match &point.suspicion {
                Some(suspicion) => format!("{model:?} {suspicion}"),
                None if needs_run => format!("{model:?} {is_early} {}", timeline.name(point.step)),
                None => point.family(timeline),
            });
            if let Some(last) = point.last_change.filter(|_| rank.is_not_suspect) {
                let kind = (rank.in_family, model, point.is_inside_write(timeline));
                rank.with_last_change =
                    last_changes.next(format!("{kind:?} {}", timeline.name(last)));
                rank.follows_write = timeline.steps[last].call == Call::Write && !kind.2;
            }
        }
        ranked.push((rank, point));
    }
    ranked.sort_by(|one, other| one.0.cmp(&other.0));
    ranked.into_iter().map(|(_, point)| point).collect()
}
