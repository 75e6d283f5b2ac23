//! Finds the group of each operation's key, and counts the writes of each group.

use std::collections::{HashMap, HashSet};

use ordeal_system::Layout;

/// Workloads retire their keys, so the groups of the earlier ones are forgotten now and then.
const KEYS_MAX: usize = 10_000;

/// A group has the same number throughout a run.
#[derive(Debug, Default, Clone)]
pub(crate) struct KeyGroups {
    /// The latest that the nodes have reported.
    pub(crate) layout: Layout,
    /// The names of all groups that the nodes have ever reported.
    pub(crate) reported: HashSet<String>,
    /// These two are by the number of the group.
    names: Vec<String>,
    writes_ok: Vec<u64>,
    of_keys: HashMap<String, Option<usize>>,
    last_written: Option<usize>,
}

impl KeyGroups {
    pub(super) fn set_layout(&mut self, layout: Layout) {
        self.reported
            .extend(layout.groups.iter().map(|it| it.name.clone()));
        self.layout = layout;
        self.of_keys.clear();
    }

    /// The number of the group that has a key now, if that is known.
    pub(super) fn number_of(&mut self, key: &str) -> Option<usize> {
        if !self.layout.places_keys() {
            return None;
        }
        if let Some(known) = self.of_keys.get(key) {
            return *known;
        }
        let number = self.layout.group_of(key).map(|group| {
            let known = self.names.iter().position(|it| *it == group.name);
            known.unwrap_or_else(|| {
                self.names.push(group.name.clone());
                self.writes_ok.push(0);
                self.names.len() - 1
            })
        });
        if self.of_keys.len() >= KEYS_MAX {
            self.of_keys.clear();
        }
        self.of_keys.insert(key.to_owned(), number);
        number
    }

    pub(super) fn count_write(&mut self, number: usize) {
        self.writes_ok[number] += 1;
        self.last_written = Some(number);
    }

    pub(crate) fn name(&self, number: usize) -> &str {
        &self.names[number]
    }

    /// The name of the group that has acknowledged the latest write.
    pub(crate) fn last_written(&self) -> Option<&str> {
        self.last_written.map(|number| self.name(number))
    }

    /// The acknowledged writes of a group. None while no operation has had a known group.
    pub(super) fn writes_ok(&self, name: &str) -> Option<u64> {
        let number = self.names.iter().position(|it| it == name);
        (!self.names.is_empty()).then(|| number.map_or(0, |it| self.writes_ok[it]))
    }
}

#[cfg(test)]
impl KeyGroups {
    pub(crate) fn named(names: &[&str]) -> KeyGroups {
        KeyGroups {
            names: names.iter().map(ToString::to_string).collect(),
            ..KeyGroups::default()
        }
    }
}
