//! The hosts, groups and variables of an inventory, and the selection of the nodes among them.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use crate::names;

pub(super) type Variables = BTreeMap<String, Value>;

/// The maximum number of hosts in an inventory.
pub(super) const HOSTS_MAX: usize = 10_000;

/// The maximum length of a chain of groups that contain each other.
const NESTING_MAX: usize = 100;

pub(super) const ALL: &str = "all";
pub(super) const UNGROUPED: &str = "ungrouped";

#[derive(Debug, Default)]
pub(in crate::cluster::inventory) struct Groups {
    /// In the order of their first appearance.
    pub(in crate::cluster::inventory) hosts: Vec<String>,
    pub(super) host_variables: BTreeMap<String, Variables>,
    pub(super) by_name: BTreeMap<String, Group>,
}

#[derive(Debug, Default)]
pub(super) struct Group {
    hosts: BTreeSet<String>,
    pub(super) children: BTreeSet<String>,
    /// From the inventory itself.
    pub(super) variables: Variables,
    /// From `group_vars`. They take precedence over those of any group in the inventory itself.
    pub(super) file_variables: Variables,
}

impl Groups {
    pub(super) fn group(&mut self, name: &str) -> &mut Group {
        self.by_name.entry(name.to_owned()).or_default()
    }

    /// Adds a host to a group, and returns its variables.
    pub(super) fn add(&mut self, group: &str, host: &str) -> Result<&mut Variables, String> {
        if !self.host_variables.contains_key(host) {
            if self.hosts.len() == HOSTS_MAX {
                return Err(format!("more than {HOSTS_MAX} hosts"));
            }
            self.hosts.push(host.to_owned());
        }
        self.group(group).hosts.insert(host.to_owned());
        Ok(self.host_variables.entry(host.to_owned()).or_default())
    }

    /// Sorts the hosts like those of another reading. Further hosts come last.
    pub(super) fn ordered_like(mut self, other: &Self) -> Self {
        let places: BTreeMap<&String, usize> = other.hosts.iter().zip(0..).collect();
        let place = |host: &String| places.get(host).copied().unwrap_or(usize::MAX);
        self.hosts.sort_by_key(place);
        self
    }

    /// The hosts of a group and of its children.
    pub(super) fn members(&self, group: &str) -> Vec<&str> {
        let (mut seen, mut next) = (BTreeSet::from([group]), vec![group]);
        let mut members = BTreeSet::new();
        while let Some(name) = next.pop() {
            if let Some(group) = self.by_name.get(name) {
                members.extend(&group.hosts);
                let children = group.children.iter().map(String::as_str);
                next.extend(children.filter(|child| seen.insert(child)));
            }
        }
        let is_member = |host: &&String| match group {
            ALL => true,
            UNGROUPED => !self.named().any(|(_, it)| it.hosts.contains(*host)),
            _ => members.contains(host),
        };
        let hosts = self.hosts.iter().filter(is_member);
        hosts.map(String::as_str).collect()
    }

    /// All groups except the two that always exist.
    fn named(&self) -> impl Iterator<Item = (&String, &Group)> {
        let groups = self.by_name.iter();
        groups.filter(|(name, _)| *name != ALL && *name != UNGROUPED)
    }

    /// The variables of each host, with those that it inherits.
    pub(super) fn variables(&self) -> BTreeMap<String, Variables> {
        let groups = self.by_precedence();
        let members: Vec<_> = groups.iter().map(|(name, _)| self.members(name)).collect();
        let declared = groups.iter().map(|(_, group)| &group.variables);
        let from_files = groups.iter().map(|(_, group)| &group.file_variables);
        let mut all = BTreeMap::<String, Variables>::new();
        for (variables, hosts) in declared.zip(&members).chain(from_files.zip(&members)) {
            for host in hosts {
                let inherited = all.entry((*host).to_owned()).or_default();
                inherited.extend(variables.clone());
            }
        }
        for (host, own) in &self.host_variables {
            all.entry(host.clone()).or_default().extend(own.clone());
        }
        all
    }

    pub(super) fn check_nesting(&self) -> Result<(), String> {
        let mut level: BTreeSet<&String> = self.by_name.keys().collect();
        for _ in 0..=NESTING_MAX {
            let groups = level.iter().filter_map(|name| self.by_name.get(*name));
            let children: BTreeSet<&String> = groups.flat_map(|it| &it.children).collect();
            // Only groups that contain themselves, and their children, are left for good.
            if children == level {
                return Ok(());
            }
            level = children;
        }
        Err(format!("groups are nested more than {NESTING_MAX} deep"))
    }

    /// The groups, sorted by depth, priority and name. The variables of later ones win.
    fn by_precedence(&self) -> Vec<(&String, &Group)> {
        let mut depths: BTreeMap<&String, usize> = BTreeMap::new();
        let mut level: BTreeSet<&String> = self.by_name.keys().filter(|it| *it != ALL).collect();
        // Bounded, because the groups of an invalid file may contain each other.
        for depth in 1..=self.by_name.len() {
            depths.extend(level.iter().map(|name| (*name, depth)));
            let groups = level.iter().filter_map(|name| self.by_name.get(*name));
            level = groups.flat_map(|group| &group.children).collect();
        }
        let mut groups: Vec<_> = self.by_name.iter().collect();
        groups.sort_by_key(|(name, group)| {
            let priority = group.variables.get("ansible_group_priority");
            let priority = priority.and_then(Value::as_i64).unwrap_or(1);
            (depths.get(name).copied(), priority)
        });
        groups
    }

    /// The hosts of a selection such as `db,clients` or `db:&staging:!retired`.
    pub(in crate::cluster::inventory) fn select(&self, terms: &str) -> Result<Vec<&str>, String> {
        let (mut selected, mut filters) = (Vec::new(), Vec::new());
        for term in terms.split([',', ':']).map(str::trim) {
            let name = term.strip_prefix(['&', '!']).unwrap_or(term);
            if name != ALL && name != UNGROUPED && !self.by_name.contains_key(name) {
                let known = self.named().map(|(name, _)| name);
                let known = names::join(known.chain([&ALL.to_owned()]), ", ");
                return Err(format!("unknown group {name:?}; expected one of {known}"));
            }
            let mut members = self.members(name);
            if name == term {
                members.retain(|host| !selected.contains(host));
                selected.extend(members);
            } else {
                filters.push((members, term.starts_with('&')));
            }
        }
        for (members, is_required) in filters {
            selected.retain(|host| members.contains(host) == is_required);
        }
        Ok(selected)
    }

    /// The groups to choose from, with their hosts, unless these hosts are evidently one cluster:
    /// one group lists them all, and no other group could be a smaller cluster.
    pub(in crate::cluster::inventory) fn choices<'a>(
        &'a self,
        hosts: &[&str],
    ) -> Vec<(&'a str, Vec<&'a str>)> {
        let names = self.named().map(|(name, _)| name.as_str());
        let mut choices: Vec<_> = (names.chain([UNGROUPED]))
            .map(|name| (name, self.members(name)))
            .collect();
        for (_, members) in &mut choices {
            members.retain(|member| hosts.contains(member));
        }
        choices.retain(|(_, members)| !members.is_empty());
        let lists_all = |group: &Group| hosts.iter().all(|host| group.hosts.contains(*host));
        let has_one_list = self.named().any(|(_, group)| lists_all(group))
            || choices.iter().all(|(name, _)| *name == UNGROUPED);
        let is_part = |members: &[&str]| (2..hosts.len()).contains(&members.len());
        if has_one_list && !choices.iter().any(|(_, members)| is_part(members)) {
            choices.clear();
        }
        choices
    }
}
