//! A network that loses, delays, duplicates and reorders messages, and whose links can be cut in
//! one direction or both.

use std::collections::BTreeSet;

use raft::NodeId;
use rand::RngExt;
use rand_chacha::ChaCha8Rng;

#[derive(Debug)]
pub(crate) struct Network {
    cut_links: BTreeSet<(NodeId, NodeId)>,
    /// Lost and duplicated messages out of 1,000.
    loss_permille: u32,
    duplicate_permille: u32,
    delay_max_us: u64,
    /// Every message has the maximum delay, so none overtakes another.
    keeps_order: bool,
}

impl Default for Network {
    /// A reliable network.
    fn default() -> Network {
        Network {
            cut_links: BTreeSet::new(),
            loss_permille: 0,
            duplicate_permille: 0,
            delay_max_us: 2_000,
            keeps_order: false,
        }
    }
}

impl Network {
    /// A reliable network that does not reorder messages either.
    pub(crate) fn in_order() -> Network {
        Network {
            keeps_order: true,
            ..Network::default()
        }
    }

    /// The delay of each copy of a message that arrives; empty if it is lost.
    pub(crate) fn send(&self, from: NodeId, to: NodeId, rng: &mut ChaCha8Rng) -> Vec<u64> {
        if self.cut_links.contains(&(from, to)) || rng.random_range(0..1_000) < self.loss_permille {
            return Vec::new();
        }
        let copies = if rng.random_range(0..1_000) < self.duplicate_permille {
            2
        } else {
            1
        };
        (0..copies).map(|_| self.delay_us(rng)).collect()
    }

    /// One message in twenty takes much longer than the others, which reorders them.
    fn delay_us(&self, rng: &mut ChaCha8Rng) -> u64 {
        if self.keeps_order {
            self.delay_max_us
        } else if rng.random_range(0..20) == 0 {
            rng.random_range(100..self.delay_max_us * 20)
        } else {
            rng.random_range(100..self.delay_max_us)
        }
    }

    /// Draws new rates of loss and duplication, and a new delay.
    pub(crate) fn change_quality(&mut self, rng: &mut ChaCha8Rng) {
        self.loss_permille = *pick(rng, &[0, 0, 10, 50, 200]);
        self.duplicate_permille = *pick(rng, &[0, 10, 100]);
        self.delay_max_us = *pick(rng, &[500, 2_000, 10_000, 40_000]);
    }

    /// Cuts the links from one group of nodes to another, and with `both_ways` also those back.
    pub(crate) fn cut(&mut self, from: &[NodeId], to: &[NodeId], both_ways: bool) {
        for &a in from {
            for &b in to {
                self.cut_links.insert((a, b));
                if both_ways {
                    self.cut_links.insert((b, a));
                }
            }
        }
    }

    /// Restores all links.
    pub(crate) fn heal(&mut self) {
        self.cut_links.clear();
    }
}

/// Picks a random element.
pub(crate) fn pick<'a, T>(rng: &mut ChaCha8Rng, from: &'a [T]) -> &'a T {
    &from[rng.random_range(0..from.len())]
}
