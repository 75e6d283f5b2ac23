//! The system of a hunt that has no playbook, with all the workloads that it promises to pass.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use anyhow::{Result, anyhow};
use ordeal_control::cluster::{self, Kind};
use ordeal_launch::launcher::Place;
use ordeal_playbook::system_parameters;
use ordeal_system::System;
use ordeal_system::workload::{self, Load};
use ordeal_yaml::source::{Source, from_json, nearest};
use ordeal_yaml::units::Count;

use crate::promises::{self, Draft};

pub(super) struct Subject {
    pub(super) source: Source,
    pub(super) system: System,
    /// The sizes of its clusters, from the smallest.
    pub(super) sizes: Vec<usize>,
    /// A playbook for the largest cluster, without faults.
    pub(super) draft: Draft,
    /// The parameters that the user has set.
    pub(super) fixed: BTreeSet<String>,
    /// The names of the nodes, unless they are those of a lab.
    pub(super) hosts: Vec<String>,
}

/// The workloads of `workloads.yml`.
pub(super) fn standard_workloads() -> Vec<Load> {
    let (file, text) = ("workloads.yml".into(), include_str!("workloads.yml").into());
    Source { file, text }.parse().expect("valid workloads")
}

/// A register whose clients mostly write, because writes make the log grow, and so bring snapshots about. Other workloads stay as they are.
pub(super) fn mostly_writing(mut load: Load) -> Load {
    if load.kind != workload::Kind::REGISTER {
        return load;
    }
    load.clients = Count::per_node(3);
    load.readers = Some(Count::per_node(1));
    load.with_mix(&[("read", 1), ("write", 9)])
}

impl Subject {
    /// `set` has values for the system's parameters.
    pub(super) fn find(name: &str, set: &BTreeMap<String, String>, seed: u64) -> Result<Subject> {
        let source = ordeal_system::find(name, Path::new(".")).map_err(|why| anyhow!(why))?;
        Subject::of(source, set, seed)
    }

    /// A system of services has the one size that its Compose file gives it. Other clusters have at most the hosts
    /// of their inventory.
    pub(super) fn at(mut self, place: &Place) -> Result<Subject> {
        if let Some(stack) = place.stack(&self.system)? {
            self.hosts = stack
                .preview()
                .hosts
                .into_iter()
                .map(|host| host.name)
                .collect();
            self.sizes = vec![self.hosts.len()];
            self.draft = self.draft.with_nodes(self.hosts.len());
        } else if place.kind() != Kind::Lab {
            let hosts = cluster::open(&place.selector)?.hosts.into_iter();
            self.hosts = hosts.map(|host| host.name).collect();
            let fitting = self.sizes.partition_point(|it| *it <= self.hosts.len());
            self.sizes.truncate(fitting.max(1));
            self.draft = self.draft.with_nodes(self.sizes[self.sizes.len() - 1]);
        }
        Ok(self)
    }

    pub(super) fn of(source: Source, set: &BTreeMap<String, String>, seed: u64) -> Result<Subject> {
        let (system, set) = (promises::system(&source)?, system_parameters(set));
        let promised = &system.definition.promises;
        let mut with = promised.with.clone();
        with.extend(set.clone());
        ordeal_system::check_parameters(&system.definition, &with)
            .map_err(|(_, why)| anyhow!(why))?;

        let standard = standard_workloads();
        let is_known = |kind: &&String| {
            promised.workloads.contains(kind) || standard.iter().any(|it| it.kind.name() == *kind)
        };
        let in_checks = promised.checks.keys().map(|kind| ("checks", kind));
        let in_conditions = promised.only_if.keys().map(|kind| ("only_if", kind));
        let mut named = in_checks.chain(in_conditions);
        if let Some((key, kind)) = named.find(|(_, kind)| !is_known(kind)) {
            let kinds = standard.iter().map(|load| load.kind.name());
            let hint = match nearest(kind, kinds) {
                Some(near) => format!("did you mean `{near}`?"),
                None => "name it in `workloads`".into(),
            };
            let why = format!("the hunt has no workload `{kind}`; {hint}");
            return Err(source.error(&["promises".into(), key.into()], why).into());
        }

        let mut sizes = promised.nodes.clone();
        if sizes.is_empty() {
            sizes = vec![1, 3];
        }
        sizes.sort_unstable();
        let reference = promises::reference(&source, with)?;
        let draft = Draft::new("hunt", reference, sizes[sizes.len() - 1], seed);
        let workloads = promises::workloads(&source, &system, &standard, &draft)?;
        let subject = Subject {
            draft: draft.with_workloads(workloads),
            source,
            system,
            sizes,
            fixed: set.into_keys().collect(),
            hosts: Vec::new(),
        };
        for (index, fault) in subject.system.definition.promises.faults.iter().enumerate() {
            let at = ["promises".into(), "faults".into(), index.into()];
            let invalid = |why| subject.source.error(&at, why);
            let entry = from_json(fault).map_err(invalid)?;
            let plan = subject.draft.with_faults(vec![entry]).plan();
            plan.map_err(|error| invalid(error.message))?;
        }
        Ok(subject)
    }
}
