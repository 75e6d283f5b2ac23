//! Remembers which node takes each key, for a client that follows the leader of a system with several groups.
//!
//! The client does not know the groups. If a node gives up a key that it has served, its group has probably failed over,
//! so its other keys follow. With one group, all keys therefore stay together.

use std::collections::HashMap;

/// Workloads retire their keys, so the leaders of the earlier ones are forgotten now and then.
const KEYS_MAX: usize = 10_000;

#[derive(Debug, Default)]
pub(crate) struct KeyLeaders(HashMap<String, KeyLeader>);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct KeyLeader {
    node: usize,
    /// False if another node has only named it.
    has_served: bool,
}

impl KeyLeaders {
    pub(super) fn of(&self, key: &str) -> Option<usize> {
        self.0.get(key).map(|it| it.node)
    }

    pub(super) fn note_served(&mut self, key: &str, node: usize) {
        self.set(key, node, true);
    }

    /// Notes that `node` has named another `leader` for a key.
    pub(super) fn note_referral(&mut self, key: &str, node: usize, leader: usize) {
        if self
            .0
            .get(key)
            .is_some_and(|it| it.node == node && it.has_served)
        {
            for known in self.0.values_mut().filter(|it| it.node == node) {
                *known = KeyLeader {
                    node: leader,
                    has_served: false,
                };
            }
        }
        self.set(key, leader, false);
    }

    /// Forgets the keys of a node that does not answer, or knows no leader.
    pub(super) fn forget(&mut self, node: usize) {
        self.0.retain(|_, known| known.node != node);
    }

    fn set(&mut self, key: &str, node: usize, has_served: bool) {
        let leader = KeyLeader { node, has_served };
        if self.0.get(key) == Some(&leader) {
            return;
        }
        if self.0.len() >= KEYS_MAX {
            self.0.clear();
        }
        self.0.insert(key.to_owned(), leader);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_follow_a_failover_but_not_the_referral_of_a_new_key() {
        let mut leaders = KeyLeaders::default();
        let all = |leaders: &KeyLeaders| ["a", "b", "c"].map(|key| leaders.of(key));
        leaders.note_served("a", 0);
        leaders.note_served("b", 0);
        leaders.note_referral("c", 0, 1);
        assert_eq!(all(&leaders), [Some(0), Some(0), Some(1)]);
        leaders.note_referral("a", 0, 3);
        assert_eq!(all(&leaders), [Some(3), Some(3), Some(1)]);
        leaders.forget(3);
        assert_eq!(all(&leaders), [None, None, Some(1)]);
    }
}
