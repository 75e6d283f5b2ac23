//! What the polled status of the nodes says about their progress: when a leader was elected, and when a member stood still.
//!
//! Only these events are kept, so a long run needs no more memory than a short one.

use std::collections::BTreeMap;
use std::ops::Range;

use ordeal_store::record::NodeStatus;

/// The gauge with a node's term, and that with the position in the log up to which it has applied the entries.
pub(crate) const TERM: &str = "term";
pub(crate) const APPLIED: &str = "applied";

/// Every follower is a little behind, so a shorter standstill is not kept.
const STANDSTILL_NS_MIN: u64 = 3_000_000_000;

#[derive(Debug, Default)]
pub(crate) struct Advances {
    /// When a node first named a leader in a term that is higher than all before.
    pub(crate) elections_ns: Vec<u64>,
    led_term: Option<f64>,
    /// The highest position that any node has reported.
    foremost: f64,
    /// By node: its stay at the position that it has reported last.
    current: BTreeMap<String, Stay>,
    ended: Vec<Standstill>,
}

/// A time in which a node kept reporting one position, although others had advanced since it got there.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Standstill {
    pub(crate) node: String,
    pub(crate) period: Range<u64>,
    pub(crate) position: f64,
    /// The highest position of any node at its end.
    pub(crate) foremost: f64,
}

#[derive(Debug)]
struct Stay {
    position: f64,
    /// The highest position of any node when it began.
    foremost: f64,
    standstill: Option<Standstill>,
}

impl Advances {
    pub(crate) fn note(&mut self, status: &NodeStatus) {
        if let Some(&term) = status.gauges.get(TERM)
            && status.leader.is_some()
            && self.led_term.is_none_or(|known| term > known)
        {
            // The first leader was there before the run began.
            if self.led_term.replace(term).is_some() {
                self.elections_ns.push(status.time);
            }
        }

        match status.gauges.get(APPLIED) {
            Some(&position) => self.note_position(status, position),
            // It may have moved meanwhile.
            None => self.end_stay(&status.node),
        }
    }

    fn note_position(&mut self, status: &NodeStatus, position: f64) {
        self.foremost = self.foremost.max(position);
        let stay = self.current.get_mut(&status.node);
        let Some(stay) = stay.filter(|stay| stay.position.total_cmp(&position).is_eq()) else {
            self.end_stay(&status.node);
            let stay = Stay {
                position,
                foremost: self.foremost,
                standstill: None,
            };
            self.current.insert(status.node.clone(), stay);
            return;
        };

        if self.foremost > stay.foremost {
            let earlier = stay.standstill.as_ref();
            let began_ns = earlier.map_or(status.time, |earlier| earlier.period.start);
            stay.standstill = Some(Standstill {
                node: status.node.clone(),
                period: began_ns..status.time,
                position,
                foremost: self.foremost,
            });
        }
    }

    fn end_stay(&mut self, node: &str) {
        let standstill = self.current.remove(node).and_then(|stay| stay.standstill);
        let is_long =
            |ended: &Standstill| ended.period.end - ended.period.start >= STANDSTILL_NS_MIN;
        self.ended.extend(standstill.filter(is_long));
    }

    pub(crate) fn standstills(&self) -> impl Iterator<Item = &Standstill> {
        let current = self.current.values().flat_map(|stay| &stay.standstill);
        self.ended.iter().chain(current)
    }
}
