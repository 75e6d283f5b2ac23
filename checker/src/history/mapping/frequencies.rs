//! How often things occur.

use std::hash::Hash;

use hashbrown::HashMap;

use crate::sort::Sort;

/// For each key, the first item that has it and the number of such items. The most frequent come first, and else the earliest.
pub(crate) fn most_frequent<T, K: Hash + Eq>(
    items: impl IntoIterator<Item = T>,
    key: impl Fn(&T) -> K,
) -> Vec<(T, usize)> {
    let (mut positions, mut counts) = (HashMap::new(), Vec::new());
    for item in items {
        let at = *positions.entry(key(&item)).or_insert(counts.len());
        if at == counts.len() {
            counts.push((item, 0));
        }
        counts[at].1 += 1;
    }
    counts.order_by_number(|it| u32::MAX - it.1 as u32);
    counts
}
