//! Membership changes: adds, promotes, demotes, removes or replaces a member, or transfers leadership.
//!
//! A change is permanent: later faults find the new configuration, and there is nothing to heal. A
//! change that would lose the quorum is skipped, like any fault that comes at a bad moment.
//!
//! Works on every system whose file has a section `members`.

use std::fmt;

use ordeal_system::{Change, ChangeStep, Configuration, Join};
use ordeal_yaml::shorthand;
use rand::Rng;
use rand::seq::IndexedRandom;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{FaultKind, NemesisError, Plan, Properties, Strain, Target, View};

pub(super) const PROPERTIES: Properties = Properties {
    is_instant: true,
    installs_in_background: true,
    changes_members: true,
    needs_run: true,
    ..Properties::new(Strain::Membership)
};

/// A membership change: a word, or a map with options.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(
    deny_unknown_fields,
    expecting = "one of add, add-learner, promote, demote, remove, replace, transfer, readmit, \
                 or a map such as `{do: remove, on: leader}`"
)]
#[schemars(transform = shorthand::schema("do"))]
pub struct Membership {
    #[serde(rename = "do")]
    pub change: Change,
    /// The node that is added, promoted, demoted or removed, or that becomes the leader. By default, a
    /// random one for which the change is safe.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub on: Option<Target>,
    /// For `replace`, the new voter.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub with: Option<String>,
    /// For `add` and `replace`, when the new voter gets the log.
    #[serde(default, skip_serializing_if = "is_default")]
    #[schemars(!skip_serializing_if)]
    pub join: Join,
    /// Request the change even if it would lose the quorum: a sound system delays or refuses it. A transfer to a node that
    /// cannot lead is requested once.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    #[schemars(!skip_serializing_if)]
    pub unsafely: bool,
}

fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

impl Membership {
    /// The requests that the system must support.
    pub fn needs(&self) -> &'static [Change] {
        match (self.change, self.join) {
            (Change::Add, Join::VoteAtOnce) => &[Change::Add],
            (Change::Add, Join::SyncFirst) => &[Change::AddLearner, Change::Promote],
            (Change::AddLearner, _) => &[Change::AddLearner],
            (Change::Promote, _) => &[Change::Promote],
            (Change::Demote, _) => &[Change::Demote],
            (Change::Remove, _) => &[Change::Remove],
            (Change::Replace, Join::VoteAtOnce) => &[Change::Add, Change::Remove],
            (Change::Replace, Join::SyncFirst) => &[Change::AddLearner, Change::Replace],
            (Change::Transfer, _) => &[Change::Transfer],
            (Change::Readmit, _) => &[Change::Readmit],
        }
    }

    fn choose_change(&self, view: &View, rng: &mut dyn Rng) -> Result<Plan, NemesisError> {
        let known = view.members.as_ref().ok_or(NemesisError::MembersUnknown)?;
        let now = Configuration {
            reachable: view.available(),
            ..known.clone()
        };
        let new = match self.change {
            Change::Replace => Some(self.newcomer(view, &now, rng)?),
            _ => None,
        };
        let wanted = self.on.as_ref().map(|on| on.choose(view, rng));
        let wanted = wanted.transpose()?;
        let eligible = |node: &String| match &wanted {
            // It may be added even if it does not respond.
            Some(wanted) => wanted.contains(node),
            None => known.reachable.contains(node) || now.contains(node),
        };
        let fits = |node: &&String| eligible(node) && self.applies_to(node, view, &now);
        let candidates: Vec<&String> = view.nodes.iter().filter(fits).collect();
        if candidates.is_empty() {
            return Err(NemesisError::NoTarget(format!("membership {self}")));
        }
        let objection = |node: &str| match now.after(&self.steps(node, new.as_deref(), &now)) {
            Ok((_, objection)) => objection.filter(|_| !self.unsafely),
            Err(why) => Some(why),
        };
        let safe = |node: &&&String| objection(node).is_none();
        let safe: Vec<&String> = candidates.iter().filter(safe).copied().collect();
        if safe.is_empty() && self.unsafely && self.change == Change::Transfer {
            let target = (*candidates.choose(rng).expect("there is one")).clone();
            return Ok(Plan {
                targets: vec![target.clone()],
                description: format!("ask to transfer leadership to {target}, which cannot lead"),
                blind_transfer: Some(target),
                ..Plan::default()
            });
        }
        let Some(target) = safe.choose(rng).copied() else {
            let why = objection(candidates[0]);
            return Err(NemesisError::Unsafe(why.unwrap_or_default()));
        };
        Ok(Plan {
            targets: std::iter::once(target).chain(&new).cloned().collect(),
            description: self.description(target, new.as_deref(), &now),
            steps: self.steps(target, new.as_deref(), &now),
            ..Plan::default()
        })
    }

    /// The new voter of a replacement.
    fn newcomer(
        &self,
        view: &View,
        now: &Configuration,
        rng: &mut dyn Rng,
    ) -> Result<String, NemesisError> {
        if let Some(name) = &self.with {
            return Ok(name.clone());
        }
        let free = |node: &&String| now.reachable.contains(*node) && !now.voters.contains(*node);
        let free: Vec<&String> = view.nodes.iter().filter(free).collect();
        let chosen = free.choose(rng).map(|node| (*node).clone());
        chosen.ok_or_else(|| NemesisError::NoTarget(format!("membership {self}")))
    }

    fn applies_to(&self, node: &str, view: &View, now: &Configuration) -> bool {
        match self.change {
            Change::Add | Change::AddLearner => !now.contains(node),
            Change::Promote => now.learners.contains(node),
            Change::Remove => now.contains(node),
            Change::Demote | Change::Replace => now.voters.contains(node),
            Change::Transfer => now.voters.contains(node) && view.leader.as_deref() != Some(node),
            Change::Readmit => now.wiped.contains(node),
        }
    }

    fn steps(&self, target: &str, new: Option<&str>, now: &Configuration) -> Vec<ChangeStep> {
        match new {
            Some(new) => now.steps(self.change, new, Some(target), self.join),
            None => now.steps(self.change, target, None, self.join),
        }
    }

    fn description(&self, target: &str, new: Option<&str>, now: &Configuration) -> String {
        let how = match self.join {
            Join::SyncFirst => "synced first",
            Join::VoteAtOnce => "votes at once",
        };
        let effect = match (self.change, new) {
            (Change::Add, _) => format!("{target} added, {how}"),
            (Change::AddLearner, _) => format!("{target} added as a learner"),
            (Change::Promote, _) => format!("{target} promoted"),
            (Change::Demote, _) => format!("{target} demoted"),
            (Change::Replace, Some(new)) => format!("{target} replaced by {new}, {how}"),
            (Change::Remove | Change::Replace, _) => format!("{target} removed"),
            (Change::Transfer, _) => format!("leadership transferred to {target}"),
            (Change::Readmit, _) => format!("{target} readmitted"),
        };
        format!("{effect}; before: {now}")
    }
}

impl FaultKind for Membership {
    fn shorthand() -> Option<&'static str> {
        Some("do")
    }

    fn names(&self) -> Vec<String> {
        let on = self.on.iter().flat_map(Target::names);
        on.chain(self.with.clone()).collect()
    }

    fn target(&self) -> Option<&Target> {
        self.on.as_ref()
    }

    fn needs_leader(&self) -> bool {
        true
    }

    fn needs_members(&self) -> bool {
        true
    }

    fn plan(&mut self, view: &View, rng: &mut dyn Rng) -> Result<Plan, NemesisError> {
        let plan = self.choose_change(view, rng)?;
        // The target `leader` is kept: a replay changes whichever node leads then.
        if self.on != Some(Target::Leader) {
            let target = plan.targets.first();
            self.on = target.map(|name| Target::Names(vec![name.clone()]));
        }
        self.with = plan.targets.get(1).cloned();
        Ok(plan)
    }
}

impl fmt::Display for Membership {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.change.name())?;
        self.on.as_ref().map_or(Ok(()), |on| write!(f, " {on}"))
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use rand::SeedableRng;
    use rand_chacha::ChaCha8Rng;

    use super::*;

    fn set(names: &[&str]) -> BTreeSet<String> {
        names.iter().map(ToString::to_string).collect()
    }

    /// n1, n2 and n3 vote, n4 is a learner, n5 waits to be added; n1 leads.
    fn view() -> View {
        let mut view = View::of(&["n1", "n2", "n3", "n4", "n5"]);
        view.leader = Some("n1".into());
        view.members = Some(Configuration {
            voters: set(&["n1", "n2", "n3"]),
            learners: set(&["n4"]),
            reachable: set(&["n1", "n2", "n3", "n4", "n5"]),
            ..Configuration::default()
        });
        view
    }

    fn plan(text: &str, view: &View) -> Result<Plan, NemesisError> {
        let mut json = serde_json::Deserializer::from_str(text);
        let mut fault: Membership = crate::faults::options(&mut json).unwrap();
        fault.plan(view, &mut ChaCha8Rng::seed_from_u64(3))
    }

    #[test]
    fn each_change_chooses_a_node_that_it_applies_to() {
        let target = |text| plan(text, &view()).unwrap().targets.join(" ");
        assert_eq!(target("\"add\""), "n5");
        assert_eq!(target("\"promote\""), "n4");
        assert_eq!(target(r#"{"do":"remove","on":"leader"}"#), "n1");
        assert_eq!(target(r#"{"do":"replace","on":"n2","with":"n5"}"#), "n2 n5");
        assert!(["n2", "n3"].contains(&target("\"transfer\"").as_str()));
    }

    #[test]
    fn a_change_that_would_lose_the_quorum_is_skipped() {
        let mut view = view();
        view.down = set(&["n3"]);
        let gone = plan("\"remove\"", &view).unwrap().targets;
        assert!(
            gone == ["n4"] || gone == ["n3"],
            "a learner or the node that is down: {gone:?}"
        );
        assert!(matches!(
            plan(r#"{"do":"remove","on":"n2"}"#, &view),
            Err(NemesisError::Unsafe(why)) if why.contains("1 of 2")
        ));
        assert!(plan(r#"{"do":"remove","on":"n2","unsafely":true}"#, &view).is_ok());
    }

    #[test]
    fn nodes_cut_off_from_the_leader_count_as_down() {
        let mut view = view();
        view.grudges = [
            ("n2".to_owned(), set(&["n1"])),
            ("n3".to_owned(), set(&["n1"])),
        ]
        .into();
        assert!(matches!(
            plan("\"add\"", &view),
            Err(NemesisError::Unsafe(_))
        ));
    }

    #[test]
    fn a_change_can_target_the_node_of_an_event() {
        let fault: Membership = serde_json::from_str(r#"{"do":"remove","on":"there"}"#).unwrap();
        assert!(fault.targets_there());
    }

    #[test]
    fn the_schema_has_the_defaults_that_serialization_omits() {
        let schema = schemars::schema_for!(Membership).to_value();
        let options = &schema["anyOf"][1]["properties"];
        assert_eq!(options["join"]["default"], "sync-first");
        assert_eq!(options["unsafely"]["default"].as_bool(), Some(false));
    }
}
