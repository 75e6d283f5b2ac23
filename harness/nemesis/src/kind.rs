//! Every fault declares its [`Properties`] and implements [`FaultKind`].

use ordeal_agent::requests::faults::Ability;
use ordeal_system::System;
use ordeal_system::injector::Layer;
use ordeal_yaml::units::{Jittered, Size};
use rand::{Rng, RngExt};
use serde::Serialize;

use super::{NemesisError, Plan, Target, View};

/// What a fault may do to a correct daemon. The harness derives from it what the fault excuses.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Strain {
    /// A correct daemon survives the fault, or starts again after it.
    Ordinary,
    /// A wrong clock or a slow disk. A daemon may give up while it lasts.
    Timing,
    /// Calls fail, or a resource runs out. A daemon may give up or abort, but its data stays intact.
    Shortage,
    /// A shortage, after which a power cut destroys synced data.
    FalseSync,
    /// Synced data is destroyed.
    Damage,
    /// A user's command that does not say whether it destroys data.
    Undeclared,
    /// A node may leave the cluster.
    Membership,
    /// A person may do anything to any node.
    Operator,
}

impl Strain {
    /// True if data that a node has synced stays intact.
    pub fn keeps_synced_data(self) -> bool {
        match self {
            Self::Ordinary | Self::Timing | Self::Shortage | Self::Membership => true,
            Self::FalseSync | Self::Damage | Self::Undeclared | Self::Operator => false,
        }
    }
}

/// The reason why a daemon does not answer during a fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Outage {
    /// It is down until healing starts it again.
    Down,
    /// It stops, and starts again before the fault is healed.
    Restart,
    /// It is frozen.
    Paused,
}

/// The [`Properties::variants`] of a fault whose only option is a target.
pub(super) const ANY_TARGET: &[&str] = &["one", "leader", "minority", "majority", "all"];

/// The facts about a kind of fault that do not depend on its options.
#[allow(clippy::struct_excessive_bools, reason = "they are independent")]
#[derive(Debug)]
pub struct Properties {
    /// Verdicts depend on this. If the options matter, it is the heaviest that they allow; see
    /// [`Fault::strain`](crate::Fault::strain).
    pub strain: Strain,
    /// True if the fault discards the writes that a node has not synced.
    pub discards_unsynced_writes: bool,
    /// True if, in a container, the fault would affect the machine that runs it.
    pub(super) escapes_containers: bool,
    /// True if the fault has no lasting effect that could be healed.
    pub(super) is_instant: bool,
    /// True if other faults may start and end while this one is being installed.
    pub(super) installs_in_background: bool,
    /// True if the fault may add or remove members.
    pub(super) changes_members: bool,
    /// True if the fault only works in a run, so that `ordeal fault` does not offer it.
    pub(super) needs_run: bool,
    /// True if the fault is verified by counting the system's packets that it touches.
    pub(super) counts_packets: bool,
    /// True if the fault needs netem or the injector's packet engine.
    pub(super) shapes_packets: bool,
    /// True if a target with a role selects that daemon. Other faults affect the whole node.
    pub(super) acts_on_role: bool,
    /// What this fault needs that some hosts lack.
    pub(super) host_requirement: Option<Ability>,
    /// Set if the fault stops or freezes the daemon.
    pub outage: Option<Outage>,
    /// The targets or shapes that `ordeal hunt` tries in place of the options. Empty if the fault
    /// destroys data, because a correct system need not survive that on other nodes.
    pub variants: &'static [&'static str],
    /// The name of the items that are counted as affected by the fault.
    pub affected_unit: &'static str,
}

impl Properties {
    /// A fault of the packets between nodes.
    pub(super) const NETWORK: Self = Self {
        counts_packets: true,
        affected_unit: "packets",
        ..Self::new(Strain::Ordinary)
    };

    pub(super) const fn new(strain: Strain) -> Self {
        Self {
            strain,
            discards_unsynced_writes: false,
            escapes_containers: false,
            is_instant: false,
            installs_in_background: false,
            changes_members: false,
            needs_run: false,
            counts_packets: false,
            shapes_packets: false,
            acts_on_role: false,
            host_requirement: None,
            outage: None,
            variants: &[],
            affected_unit: "calls",
        }
    }
}

/// Replaces a range by a random value. A fixed size takes no random number, so that a seed keeps its other choices.
pub(super) fn draw<'a, T: Size + 'a>(
    sizes: impl IntoIterator<Item = &'a mut Jittered<T>>,
    rng: &mut dyn Rng,
) {
    for size in sizes.into_iter().filter(|it| !it.is_fixed()) {
        *size = size.at(rng.random_range(-1.0..=1.0)).into();
    }
}

/// A kind of fault with its options.
pub(super) trait FaultKind: Sync {
    /// Chooses the nodes and the actions on them.
    ///
    /// All random choices are made here, and stored in the fault, so that planning it again gives
    /// the same actions on the same nodes.
    fn plan(&mut self, view: &View, rng: &mut dyn Rng) -> Result<Plan, NemesisError>;

    /// Replaces each range among its options by a random value, with [`draw`].
    fn draw_sizes(&mut self, _: &mut dyn Rng) {}

    /// The strain, if the options decide it.
    fn strain(&self) -> Option<Strain> {
        None
    }

    /// The nodes that the fault affects, if it has such an option.
    fn target(&self) -> Option<&Target> {
        None
    }

    /// All options that select nodes.
    fn targets(&self) -> Vec<&Target> {
        Vec::from_iter(self.target())
    }

    /// The nodes that the fault mentions by name.
    fn names(&self) -> Vec<String> {
        self.targets().into_iter().flat_map(Target::names).collect()
    }

    /// The options that a word stands for, if it is no value of the [shorthand](Self::shorthand).
    fn expand_word(_word: &str) -> Option<serde_json::Map<String, serde_json::Value>>
    where
        Self: Sized,
    {
        None
    }

    /// The option whose value may stand in place of the whole map.
    fn shorthand() -> Option<&'static str>
    where
        Self: Sized,
    {
        None
    }

    /// Fills in omitted options from a system's file.
    fn fill_defaults(&mut self, _: &System) {}

    /// Checks that the options make sense together.
    fn check_options(&self) -> Result<(), String> {
        Ok(())
    }

    /// Checks that a system's file describes what the fault needs.
    fn check_system(&self, _: &System) -> Result<(), String> {
        Ok(())
    }

    /// True if the fault is aimed at the node on which its `after` event happens.
    fn targets_there(&self) -> bool {
        self.targets().iter().any(|it| *it.nodes() == Target::There)
    }

    /// True if the fault is aimed at the leader, or at all others.
    fn targets_leader(&self) -> bool {
        self.targets().into_iter().any(Target::needs_leader)
    }

    /// True if the plan depends on the current leader.
    fn needs_leader(&self) -> bool {
        self.targets_leader()
    }

    /// The smallest number of nodes with which the fault is possible.
    fn nodes_min(&self) -> usize {
        self.target().map_or(1, Target::nodes_min)
    }

    /// True if the plan depends on the current members.
    fn needs_members(&self) -> bool {
        self.targets()
            .iter()
            .any(|it| *it.nodes() == Target::Learners)
    }

    /// The part of the injector that must be in place before the daemon starts.
    fn layer(&self) -> Option<Layer> {
        None
    }

    /// For a fault with two stages: what the first one does, while the nodes still run undisturbed. `copied /data/*`.
    fn preparation(&self) -> Option<String> {
        None
    }

    /// True if the fault can be installed while a trigger has frozen the daemon.
    fn works_when_frozen(&self) -> bool {
        self.layer().is_some()
    }
}
