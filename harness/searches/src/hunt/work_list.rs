//! A list of work that is known in advance. Its keys say what is done, and so give resumption and percentages.

use super::passes::{Effort, Pass};

pub(super) struct WorkList<K> {
    items: Vec<Item<K>>,
    /// Work of later passes is never begun.
    last_pass: Pass,
}

struct Item<K> {
    key: K,
    pass: Pass,
    cost: usize,
    /// False once this command has begun it. Work that ends without a result is left to the next command.
    is_open: bool,
    is_done: bool,
}

impl<K: Copy + PartialEq> WorkList<K> {
    pub(super) fn new(last_pass: Option<Pass>) -> Self {
        WorkList {
            items: Vec::new(),
            last_pass: last_pass.unwrap_or(Pass::Third),
        }
    }

    /// Work is begun in the order in which it was added.
    pub(super) fn add(&mut self, key: K, pass: Pass, cost: usize) {
        self.items.push(Item {
            key,
            pass,
            cost,
            is_open: pass <= self.last_pass,
            is_done: false,
        });
    }

    pub(super) fn has_open(&self) -> bool {
        self.items.iter().any(|item| item.is_open)
    }

    pub(super) fn begin_next(&mut self) -> Option<K> {
        let item = self.items.iter_mut().find(|item| item.is_open)?;
        item.is_open = false;
        Some(item.key)
    }

    /// Ignores the keys of other shards.
    pub(super) fn finish(&mut self, key: K) {
        for item in self.items.iter_mut().filter(|item| item.key == key) {
            item.is_open = false;
            item.is_done = true;
        }
    }

    /// Has the work begun once more, even if it counts as done.
    pub(super) fn reopen(&mut self, key: K) {
        for item in self.items.iter_mut().filter(|item| item.key == key) {
            item.is_open = item.pass <= self.last_pass;
        }
    }

    pub(super) fn effort(&self, pass: Pass) -> Effort {
        let of_pass = self.items.iter().filter(|item| item.pass == pass);
        of_pass
            .map(|item| Effort::of(item.cost, item.is_done))
            .sum()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_is_neither_done_nor_of_a_later_pass_is_begun_and_each_once() {
        let mut list = WorkList::new(Some(Pass::First));
        list.add('a', Pass::First, 2);
        list.add('b', Pass::First, 3);
        list.add('c', Pass::Second, 5);
        list.finish('a');

        assert_eq!([list.begin_next(), list.begin_next()], [Some('b'), None]);
        assert_eq!(list.effort(Pass::First), Effort { done: 2, left: 3 });
        assert_eq!(list.effort(Pass::Second), Effort { done: 0, left: 5 });
    }
}
