//! How often things occur.

use std::hash::Hash;

use hashbrown::HashMap;

use crate::sort::Sort;

/// For each key, the first item that has it, to which the later ones were added.
pub(super) fn merged<T, K: Hash + Eq>(
    items: impl IntoIterator<Item = T>,
    key: impl Fn(&T) -> K,
    add: impl Fn(&mut T, T),
) -> Vec<T> {
    let (mut positions, mut firsts) = (HashMap::new(), Vec::new());
    for item in items {
        let at = *positions.entry(key(&item)).or_insert(firsts.len());
        match firsts.get_mut(at) {
            Some(first) => add(first, item),
            None => firsts.push(item),
        }
    }
    firsts
}

/// For each key, the first item that has it and the number of such items. The most frequent come first, and else the earliest.
pub(crate) fn most_frequent<T, K: Hash + Eq>(
    items: impl IntoIterator<Item = T>,
    key: impl Fn(&T) -> K,
) -> Vec<(T, usize)> {
    let items = items.into_iter().map(|it| (it, 1));
    let mut counts = merged(items, |it| key(&it.0), |first, _| first.1 += 1);
    counts.order_by_number(|it| u32::MAX - it.1 as u32);
    counts
}
