//! The active rules of the file system or the relay, and how often each was applied.

use std::collections::BTreeMap;

use parking_lot::{Condvar, Mutex};

pub(crate) struct Rules<R> {
    active: Mutex<BTreeMap<String, (R, u64)>>,
    removed: Condvar,
}

impl<R> Rules<R> {
    pub(crate) fn new() -> Self {
        Rules {
            active: Mutex::default(),
            removed: Condvar::new(),
        }
    }

    pub(crate) fn add(&self, id: &str, rule: R) {
        self.active.lock().insert(id.to_owned(), (rule, 0));
    }

    /// Returns the rule, and how often it was applied.
    pub(crate) fn remove(&self, id: &str) -> Option<(R, u64)> {
        let removed = self.active.lock().remove(id);
        self.removed.notify_all();
        removed
    }

    pub(crate) fn contains(&self, id: &str) -> bool {
        self.active.lock().contains_key(id)
    }

    pub(crate) fn any(&self, test: impl Fn(&R) -> bool) -> bool {
        self.active.lock().values().any(|(rule, _)| test(rule))
    }

    /// Finds the first rule with an effect, and counts it. Returns its ID and the effect.
    pub(crate) fn apply<T>(&self, effect: impl Fn(&R) -> Option<T>) -> Option<(String, T)> {
        self.active
            .lock()
            .iter_mut()
            .find_map(|(id, (rule, count))| {
                let effect = effect(rule)?;
                *count += 1;
                Some((id.clone(), effect))
            })
    }

    pub(crate) fn wait_until_removed(&self, id: &str) {
        self.removed
            .wait_while(&mut self.active.lock(), |active| active.contains_key(id));
    }
}
