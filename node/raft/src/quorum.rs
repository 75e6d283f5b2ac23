//! Majority decisions. Depends on no other module.

use std::collections::BTreeSet;

use smallvec::SmallVec;

/// The number of nodes that form a majority of `voters`; 0 if there are none.
pub(crate) fn majority(voters: usize) -> usize {
    if voters == 0 { 0 } else { voters / 2 + 1 }
}

/// The greatest value that a majority of `voters` has reached.
///
/// Without voters this is `u64::MAX`, so that the empty half of a configuration that is not joint
/// never limits the result.
pub(crate) fn reached_by_majority(voters: &BTreeSet<u64>, value_of: impl Fn(u64) -> u64) -> u64 {
    let mut values: SmallVec<[u64; 8]> = voters.iter().map(|&id| value_of(id)).collect();
    if values.is_empty() {
        return u64::MAX;
    }
    values.sort_unstable();
    values[values.len() - majority(values.len())]
}

/// The result of a vote, as far as it is known.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum VoteResult {
    /// A majority has agreed.
    Won,
    /// A majority can no longer agree.
    Lost,
    /// Undecided.
    Pending,
}

impl VoteResult {
    /// The combined result of two votes that must both be won.
    pub(crate) fn and(self, other: VoteResult) -> VoteResult {
        match (self, other) {
            (VoteResult::Won, VoteResult::Won) => VoteResult::Won,
            (VoteResult::Lost, _) | (_, VoteResult::Lost) => VoteResult::Lost,
            _ => VoteResult::Pending,
        }
    }
}

/// The result of a vote among `voters`. `vote_of` returns `None` for nodes that have not answered.
pub(crate) fn vote_result(
    voters: &BTreeSet<u64>,
    vote_of: impl Fn(u64) -> Option<bool>,
) -> VoteResult {
    let needed = majority(voters.len());
    let count = |vote| {
        let matching = voters.iter().filter(|&&id| vote_of(id) == Some(vote));
        matching.count()
    };
    if count(true) >= needed {
        VoteResult::Won
    } else if voters.len() - count(false) < needed {
        VoteResult::Lost
    } else {
        VoteResult::Pending
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use proptest::prelude::*;

    use super::*;

    /// The obvious, slow version: tries every value and counts the nodes that have reached it.
    fn reached_by_counting(values: &BTreeMap<u64, u64>) -> u64 {
        let mut best = 0;
        for &candidate in values.values() {
            let count = values.values().filter(|&&value| value >= candidate).count();
            if 2 * count > values.len() {
                best = best.max(candidate);
            }
        }
        best
    }

    /// The obvious, slow version: tries every number of further votes in favour.
    fn result_by_enumeration(votes: &BTreeMap<u64, Option<bool>>) -> VoteResult {
        let pending = votes.values().filter(|vote| vote.is_none()).count();
        let yes = votes.values().filter(|vote| **vote == Some(true)).count();
        let wins: Vec<bool> = (0..=pending)
            .map(|more_yes| 2 * (yes + more_yes) > votes.len())
            .collect();
        if wins.iter().all(|&win| win) {
            VoteResult::Won
        } else if wins.iter().any(|&win| win) {
            VoteResult::Pending
        } else {
            VoteResult::Lost
        }
    }

    proptest! {
        #[test]
        fn reached_by_majority_agrees_with_counting(
            values in prop::collection::btree_map(0_u64..20, 0_u64..10, 1..10)
        ) {
            let voters: BTreeSet<u64> = values.keys().copied().collect();
            prop_assert_eq!(
                reached_by_majority(&voters, |id| values[&id]),
                reached_by_counting(&values)
            );
        }

        #[test]
        fn vote_result_agrees_with_enumeration(
            votes in prop::collection::btree_map(0_u64..20, prop::option::of(any::<bool>()), 1..10)
        ) {
            let voters: BTreeSet<u64> = votes.keys().copied().collect();
            prop_assert_eq!(
                vote_result(&voters, |id| votes[&id]),
                result_by_enumeration(&votes)
            );
        }
    }

    #[test]
    fn an_empty_set_of_voters_limits_nothing() {
        let nobody = BTreeSet::new();
        assert_eq!(reached_by_majority(&nobody, |_| 0), u64::MAX);
        assert_eq!(vote_result(&nobody, |_| None), VoteResult::Won);
    }
}
