//! Stable sorts that are compiled once.
//!
//! The standard library compiles its whole algorithm again for each key function. These sort
//! positions instead, and then move the items. Only the innermost loops need the standard ones.

use std::cmp::Ordering;

pub(crate) trait Sort<T> {
    /// Sorts by any key, which is computed once for each item.
    fn order_by<K: Ord>(&mut self, key: impl FnMut(&T) -> K);

    /// Sorts by a number, which is faster.
    fn order_by_number(&mut self, key: impl FnMut(&T) -> u32);
}

impl<T> Sort<T> for [T] {
    fn order_by<K: Ord>(&mut self, key: impl FnMut(&T) -> K) {
        let keys: Vec<K> = self.iter().map(key).collect();
        let order = sorted_positions(keys.len(), &|a, b| keys[a].cmp(&keys[b]));
        permute(order, &mut |a, b| self.swap(a, b));
    }

    fn order_by_number(&mut self, key: impl FnMut(&T) -> u32) {
        let order = positions_by_number(&self.iter().map(key).collect::<Vec<_>>());
        permute(order, &mut |a, b| self.swap(a, b));
    }
}

/// Sorts by insertion while items are close to their places, otherwise with an unstable sort.
pub(crate) fn sort_nearly_sorted<T: Copy>(items: &mut [T], key: impl Fn(&T) -> u32) {
    let mut moves = 0;
    for next in 1..items.len() {
        let (item, mut at) = (items[next], next);
        while at > 0 && key(&items[at - 1]) > key(&item) {
            items[at] = items[at - 1];
            at -= 1;
        }
        items[at] = item;
        moves += next - at;
        if moves > 4 * next {
            return items.sort_unstable_by_key(key);
        }
    }
}

/// Sorts items by their numbers, which are below `count`, and keeps the order of equal ones. Also
/// returns the start of each number's items, and the end of the last one's.
pub(crate) fn counting_sort<T: Copy>(
    items: &[T],
    numbers: &[u32],
    count: usize,
) -> (Vec<T>, Vec<u32>) {
    let mut starts = vec![0_u32; count + 1];
    for &number in numbers {
        starts[number as usize + 1] += 1;
    }
    for number in 0..count {
        starts[number + 1] += starts[number];
    }
    let mut next = starts.clone();
    let mut sorted = items.to_vec();
    for (item, &number) in items.iter().zip(numbers) {
        let place = &mut next[number as usize];
        sorted[*place as usize] = *item;
        *place += 1;
    }
    (sorted, starts)
}

/// The positions of times in their order, and of equal ones as they are. Takes linear time.
pub(crate) fn positions_by_time(times: &[u64]) -> Vec<u32> {
    if times.is_sorted() {
        return (0..times.len() as u32).collect();
    }
    by_blocks(times).unwrap_or_else(|| by_radix(times))
}

/// Sorts blocks that fit into the processor's cache, and merges each with the end of those before it. None
/// unless most times are near their places.
fn by_blocks(times: &[u64]) -> Option<Vec<u32>> {
    const BLOCK: usize = 1 << 14;
    let (mut order, mut moves) = (Vec::<u32>::with_capacity(times.len()), 0);
    let time = |at: u32| times[at as usize];
    for block in times.chunks(BLOCK) {
        let first = order.len() as u32;
        let later: Vec<u32> = by_radix(block).into_iter().map(|it| first + it).collect();
        let earlier = order.split_off(order.partition_point(|&it| time(it) <= time(later[0])));
        moves += earlier.len();
        if moves > first as usize + BLOCK {
            return None;
        }
        let mut rest = later.as_slice();
        for at in earlier {
            let before = rest.iter().take_while(|&&it| time(it) < time(at)).count();
            order.extend_from_slice(rest.split_off(..before)?);
            order.push(at);
        }
        order.extend_from_slice(rest);
    }
    Some(order)
}

fn by_radix(times: &[u64]) -> Vec<u32> {
    const BITS: u32 = 11;
    const DIGITS: usize = 1 << BITS;
    let mut order: Vec<u32> = (0..times.len() as u32).collect();
    if times.len() < DIGITS {
        order.order_by(|&it| times[it as usize]);
        return order;
    }
    let varying = times
        .iter()
        .fold(0_u64, |bits, time| bits | (time ^ times[0]));
    let (mut items, mut spare) = (Vec::<u64>::new(), vec![0_u64; times.len()]);
    // Half of a time is packed with its position, so that a pass reads only what it moves.
    for half in (varying.trailing_zeros()..64)
        .step_by(32)
        .take_while(|it| varying >> it != 0)
    {
        items.clear();
        items.extend(
            order
                .iter()
                .map(|&it| times[it as usize] >> half << 32 | u64::from(it)),
        );
        for shift in (32..u64::BITS)
            .step_by(BITS as usize)
            .filter(|it| varying >> half << 32 >> it != 0)
        {
            let digit = |item: u64| (item >> shift) as usize % DIGITS;
            let (mut places, mut sum) = ([0_u32; DIGITS], 0_u32);
            for &item in &items {
                places[digit(item)] += 1;
            }
            for place in &mut places {
                sum += std::mem::replace(place, sum);
            }
            for &item in &items {
                let place = &mut places[digit(item)];
                spare[*place as usize] = item;
                *place += 1;
            }
            std::mem::swap(&mut items, &mut spare);
        }
        order.clear();
        order.extend(items.iter().map(|&it| it as u32));
    }
    order
}

#[inline(never)]
fn sorted_positions(len: usize, compare: &dyn Fn(usize, usize) -> Ordering) -> Vec<usize> {
    let mut order: Vec<usize> = (0..len).collect();
    order.sort_by(|a, b| compare(*a, *b));
    order
}

#[inline(never)]
fn positions_by_number(keys: &[u32]) -> Vec<usize> {
    let packed = keys
        .iter()
        .zip(0..)
        .map(|(&key, at)| u64::from(key) << 32 | at);
    let mut packed: Vec<u64> = packed.collect();
    packed.sort_unstable();
    packed.into_iter().map(|it| it as u32 as usize).collect()
}

/// Moves the item at `order[i]` to `i`, cycle by cycle.
#[inline(never)]
fn permute(mut order: Vec<usize>, swap: &mut dyn FnMut(usize, usize)) {
    for start in 0..order.len() {
        let mut at = start;
        while order[at] != start && order[at] != at {
            swap(at, order[at]);
            at = std::mem::replace(&mut order[at], at);
        }
        order[at] = at;
    }
}

#[test]
fn all_sorts_agree_with_the_standard_one() {
    for len in 0..100 {
        let items: Vec<u32> = (0..len).map(|it| it * 7919 % 101).collect();
        let [mut expected, mut by_key, mut by_number] = [(); 3].map(|()| items.clone());
        expected.sort_by_key(|it| it % 7);
        by_key.order_by(|it| it % 7);
        by_number.order_by_number(|it| it % 7);
        assert_eq!([&by_key, &by_number], [&expected; 2]);
        let mut by_insertion = items;
        sort_nearly_sorted(&mut by_insertion, |it| *it);
        expected.sort_unstable();
        assert_eq!(by_insertion, expected);
    }
}

#[test]
fn times_of_any_size_are_sorted_stably() {
    for (low, high) in [(0, 0), (0, 60), (20, 25), (3, 31), (63, 63)] {
        let time = |it: u64| (it % 3_000).wrapping_mul(0x9e37_79b9_7f4a_7c15) >> high << low;
        let times: Vec<u64> = (0..5_000).map(time).collect();
        let mut expected: Vec<u32> = (0..5_000).collect();
        expected.sort_by_key(|&it| times[it as usize]);
        assert_eq!(positions_by_time(&times), expected);
    }
}

#[test]
fn times_near_their_places_are_sorted_stably_by_blocks() {
    for (spread, is_near) in [(1, true), (50, true), (3_000, true), (1 << 30, false)] {
        let time = |it: u64| it / 3 + (it.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 32) % spread;
        let times: Vec<u64> = (0..100_000).map(time).collect();
        let mut expected: Vec<u32> = (0..100_000).collect();
        expected.sort_by_key(|&it| times[it as usize]);
        assert_eq!(by_blocks(&times).is_some(), is_near, "{spread}");
        assert_eq!(positions_by_time(&times), expected);
    }
}
