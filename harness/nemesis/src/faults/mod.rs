//! All faults: one module each, and one line in the list below.

mod ballast;
mod busy;
mod chore;
mod client;
mod clock;
mod command;
mod constructors;
mod corrupt;
mod damage;
mod delay;
mod disk;
mod duplicate;
mod full_disk;
mod kill;
mod loss;
mod manual;
mod membership;
mod memory;
mod message;
mod partition;
mod pause;
mod power_cut;
mod rate;
mod reboot;
mod reorder;
mod restart;
mod silence;
mod slow;
mod stop;
mod upgrade;

use ordeal_control::cluster::Kind;
use ordeal_system::injector::Layer;
use ordeal_system::{Services, System};
use ordeal_yaml::shorthand;
use schemars::JsonSchema;
use serde::{Deserialize, Deserializer, Serialize};

use crate::{FaultKind, Properties, Strain, Target};
pub use ballast::Ballast;
pub use damage::Damage;
pub use disk::Disk;
use kill::Kill;
pub use partition::Shape;
use pause::Pause;
pub use power_cut::{Names, PowerCut, Strict};

macro_rules! faults {
    ($($name:tt => $module:ident::$Kind:ident,)*) => {
        /// A fault with its options, as in a playbook: `kill: minority`.
        #[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
        pub enum Fault {
            $(
                #[serde(rename = $name)]
                $Kind(#[serde(deserialize_with = "options")] $module::$Kind),
            )*
        }

        impl Fault {
            /// The names of all faults in playbooks.
            pub const KINDS: &[&str] = &[$($name),*];

            /// One of [`Self::KINDS`].
            pub fn kind(&self) -> &'static str {
                match self { $(Self::$Kind(_) => $name,)* }
            }

            /// The declaration of a kind of fault. Unknown kinds are actions of an operator.
            pub fn properties_of(kind: &str) -> Properties {
                match kind {
                    $($name => $module::PROPERTIES,)*
                    _ => Properties::new(Strain::Operator),
                }
            }

            pub(super) fn as_kind(&self) -> &dyn FaultKind {
                match self { $(Self::$Kind(fault) => fault,)* }
            }

            pub(super) fn as_kind_mut(&mut self) -> &mut dyn FaultKind {
                match self { $(Self::$Kind(fault) => fault,)* }
            }
        }
    };
}

faults! {
    "kill" => kill::Kill,
    "stop" => stop::Stop,
    "pause" => pause::Pause,
    "restart" => restart::Restart,
    "upgrade" => upgrade::Upgrade,
    "slow" => slow::Slow,
    "busy" => busy::Busy,
    "memory" => memory::Memory,
    "partition" => partition::Partition,
    "loss" => loss::Loss,
    "delay" => delay::Delay,
    "reorder" => reorder::Reorder,
    "duplicate" => duplicate::Duplicate,
    "rate" => rate::Rate,
    "corrupt" => corrupt::Corrupt,
    "message" => message::Message,
    "client" => client::Client,
    "ballast" => ballast::Ballast,
    "silence" => silence::Silence,
    "full-disk" => full_disk::FullDisk,
    "power-cut" => power_cut::PowerCut,
    "reboot" => reboot::Reboot,
    "disk" => disk::Disk,
    "damage" => damage::Damage,
    "clock" => clock::Clock,
    "command" => command::Command,
    "chore" => chore::Chore,
    "membership" => membership::Membership,
    "manual" => manual::Manual,
}

/// Deserializes the options of a fault.
fn options<'de, T: FaultKind + Deserialize<'de>, D: Deserializer<'de>>(
    deserializer: D,
) -> Result<T, D::Error> {
    match T::shorthand() {
        Some(key) => shorthand::deserialize_with_words(key, T::expand_word, deserializer),
        None => T::deserialize(deserializer),
    }
}

impl Fault {
    /// The group `standard` of playbooks: every system should survive these faults, and every
    /// kind of host supports them. See [`fit`](Self::fit) for small clusters.
    pub fn standard() -> Vec<Self> {
        vec![
            Self::Kill(Kill(Target::Minority)),
            Self::Kill(Kill(Target::Leader)),
            Self::Pause(Pause(Target::One)),
            Self::partition(Shape::Majority),
            Self::partition(Shape::Leader),
            Self::partition(Shape::Ring),
            Self::partition(Shape::OneWay),
        ]
    }

    /// The same kind of fault on other nodes. Faults that destroy data have no variants.
    pub fn variants(&self) -> impl Iterator<Item = Fault> {
        self.properties().variants.iter().map(|word| {
            let written = serde_json::Value::from_iter([(self.kind(), *word)]);
            serde_json::from_value(written).expect("a test reads all variants")
        })
    }

    pub(super) fn properties(&self) -> Properties {
        Self::properties_of(self.kind())
    }

    /// What the fault may do to a correct daemon.
    pub fn strain(&self) -> Strain {
        self.as_kind().strain().unwrap_or(self.properties().strain)
    }

    /// True if a kind of fault only works in a run.
    pub fn needs_run(kind: &str) -> bool {
        Self::properties_of(kind).needs_run
    }

    /// True if the fault acts on the traffic between nodes, for which it needs iptables.
    pub fn is_on_network(&self) -> bool {
        self.properties().counts_packets || self.layer() == Some(Layer::Relay)
    }

    /// True if the fault has no lasting effect that could be healed.
    pub fn is_instant(&self) -> bool {
        self.properties().is_instant
    }

    /// True if other faults may start and end while this one is being installed.
    pub fn installs_in_background(&self) -> bool {
        self.properties().installs_in_background
    }

    /// True if the fault may add or remove members.
    pub fn changes_members(&self) -> bool {
        self.properties().changes_members
    }

    /// Fills in omitted options from a system's file.
    pub fn fill_defaults(&mut self, system: &System) {
        self.as_kind_mut().fill_defaults(system);
    }

    /// Adapts a fault from a group to a system. Where no minority exists, a single node is the
    /// target. None if the system cannot have the fault at all.
    #[must_use]
    pub fn fit(self, system: &System) -> Option<Self> {
        if self.obstacle(system).is_none() {
            return Some(self);
        }
        let is_minority = self.as_kind().target() == Some(&Target::Minority);
        let one = Self::Kill(Kill(Target::One));
        (is_minority && one.obstacle(system).is_none()).then_some(one)
    }

    /// Checks that the options make sense together.
    pub fn check_options(&self) -> Result<(), String> {
        self.as_kind().check_options()
    }

    /// The reason why the fault can never be installed on a system, if there is one.
    pub fn obstacle(&self, system: &System) -> Option<String> {
        let kind = self.as_kind();
        let (nodes, needed) = (system.nodes.len(), kind.nodes_min());
        let name = &system.definition.name;
        if let Err(why) = kind
            .check_options()
            .and_then(|()| kind.check_system(system))
        {
            return Some(why);
        }
        if system.services != Services::None
            && (self.escapes(Kind::Services) || matches!(self, Self::Upgrade(_)))
        {
            return Some("this fault is not possible on the services of a Compose file".into());
        }
        if matches!(kind.layer(), Some(Layer::Disk | Layer::StrictDisk))
            && system.definition.data.is_empty()
        {
            return Some(format!(
                "the system `{name}` has no data folder; add `data:` to its file"
            ));
        }
        if let Some(why) = kind.targets().iter().find_map(|it| it.obstacle(system)) {
            return Some(why);
        }
        if nodes < needed {
            return Some(format!(
                "this fault needs at least {needed} nodes, and the playbook has {nodes}"
            ));
        }
        if kind.targets_leader() && !system.definition.has_leader() {
            return Some(format!(
                "the system `{name}` does not define how to find the leader; add `leader:` to its file"
            ));
        }
        let needs_members = kind
            .targets()
            .iter()
            .any(|it| *it.nodes() == Target::Learners);
        (needs_members && system.definition.members.is_none()).then(|| {
            format!("the system `{name}` does not define its members; add `members:` to its file")
        })
    }

    /// True if the fault would reach beyond a container on this kind of cluster. The injector can cover the
    /// volumes of services.
    pub(super) fn escapes(&self, kind: Kind) -> bool {
        let is_on_volume = matches!(
            self.layer(),
            Some(Layer::Disk | Layer::DiskIfShared | Layer::StrictDisk)
        );
        self.properties().escapes_containers
            && (kind == Kind::Containers || kind == Kind::Services && !is_on_volume)
    }

    /// The nodes that the fault mentions by name.
    pub fn names(&self) -> Vec<String> {
        self.as_kind().names()
    }

    /// True if the fault is most realistic on a separate disk for the data.
    pub fn needs_disk(&self) -> bool {
        matches!(self.layer(), Some(Layer::DiskIfShared | Layer::DiskInLab))
    }

    /// The part of the injector that must be in place before the daemon starts.
    pub fn layer(&self) -> Option<Layer> {
        self.as_kind().layer()
    }

    /// True if the fault is aimed at the node on which its `after` event happens.
    pub fn targets_there(&self) -> bool {
        self.as_kind().targets_there()
    }

    /// True if the fault can only be planned once the leader is known.
    pub fn needs_leader(&self) -> bool {
        self.as_kind().needs_leader()
    }

    /// For a fault with two stages: what the first one does, while the nodes still run undisturbed.
    pub fn preparation(&self) -> Option<String> {
        self.as_kind().preparation()
    }

    /// True if the fault can be installed while a daemon is frozen. Other faults need one that responds.
    pub fn works_when_frozen(&self) -> bool {
        self.as_kind().works_when_frozen()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_fault_survives_serialization() {
        let texts = [
            r#"{"kill":"minority"}"#,
            r#"{"kill":{"role":"etcd","nodes":"majority"}}"#,
            r#"{"client":"cut"}"#,
            r#"{"client":{"do":"delay","by":"1s","on":{"role":"proxy"}}}"#,
            r#"{"restart":{}}"#,
            r#"{"slow":{"on":"leader"}}"#,
            r#"{"busy":{}}"#,
            r#"{"memory":{"size_mb":64}}"#,
            r#"{"loss":{"share":"20%"}}"#,
            r#"{"delay":{"by":"100ms","jitter":"20ms"}}"#,
            r#"{"reorder":{"share":"5%","by":"10ms"}}"#,
            r#"{"duplicate":{"share":"5%"}}"#,
            r#"{"rate":{"kbit":512}}"#,
            r#"{"full-disk":{"on":["n1"]}}"#,
            r#"{"power-cut":{"on":"minority"}}"#,
            r#"{"power-cut":{"strict":"posix"}}"#,
            r#"{"reboot":"leader"}"#,
            r#"{"reboot":{"on":"all","how":"clean"}}"#,
            r#"{"disk":{"stall-fsync":"3s","fail":"write"}}"#,
            r#"{"damage":{"files":"/var/lib/x/*.wal","how":"flip"}}"#,
            r#"{"clock":{"by":"1min","back":true}}"#,
            r#"{"command":{"name":"x","install":["a"],"verify":["b"],"heal":["c"]}}"#,
            r#"{"command":"backup"}"#,
            r#"{"command":{"name":"backup","on":"leader"}}"#,
            r#"{"membership":{"do":"replace","on":"leader","join":"vote-at-once"}}"#,
            r#"{"manual":"replace the disk of n2"}"#,
        ];
        for text in texts {
            let fault: Fault =
                serde_json::from_str(text).unwrap_or_else(|error| panic!("{text}: {error}"));
            assert!(text.contains(fault.kind()), "{text}: {}", fault.kind());
            let again = serde_json::to_string(&fault).unwrap();
            assert_eq!(serde_json::from_str::<Fault>(&again).unwrap(), fault);
        }
        assert!(serde_json::from_str::<Fault>(r#"{"loss":{"share":"20%","onn":"n1"}}"#).is_err());
    }

    #[test]
    fn a_planned_fault_keeps_its_random_nodes_but_follows_the_leader() {
        use rand::SeedableRng;

        let mut view = crate::View::of(&["n1", "n2", "n3"]);
        view.leader = Some("n2".into());
        let mut rng = rand_chacha::ChaCha8Rng::seed_from_u64(1);
        let mut planned = |target| {
            let mut fault = Fault::Kill(Kill(target));
            let plan = fault.as_kind_mut().plan(&view, &mut rng).unwrap();
            (fault.names(), plan.targets)
        };
        let (names, targets) = planned(Target::One);
        assert_eq!(names, targets);
        assert_eq!(planned(Target::Leader), (Vec::new(), vec!["n2".into()]));
    }

    #[test]
    fn each_turn_draws_its_own_size_and_keeps_it_for_a_replay() {
        use rand::SeedableRng;

        let planned: Fault = serde_json::from_str(r#"{"disk":{"slow":"20ms ± 10ms"}}"#).unwrap();
        let drawn = (0..50).map(|seed| {
            let mut fault = planned.clone();
            fault
                .as_kind_mut()
                .draw_sizes(&mut rand_chacha::ChaCha8Rng::seed_from_u64(seed));
            let Fault::Disk(Disk {
                slow: Some(slow), ..
            }) = fault
            else {
                panic!("{fault:?}");
            };
            assert!(slow.is_fixed());
            slow.0.as_millis()
        });
        let drawn = drawn.collect::<std::collections::BTreeSet<_>>();
        assert!(
            drawn.len() > 10 && drawn.iter().all(|it| (10..=30).contains(it)),
            "{drawn:?}"
        );
    }

    #[test]
    fn messages_to_learners_need_the_members() {
        let text = r#"{"message":{"do":"hold","to":"learners"}}"#;
        let fault: Fault = serde_json::from_str(text).unwrap();
        assert!(fault.as_kind().needs_members());
    }

    #[test]
    fn variants_are_valid_faults_that_destroy_no_data() {
        for &kind in Fault::KINDS {
            for word in Fault::properties_of(kind).variants {
                let text = format!(r#"{{"{kind}":"{word}"}}"#);
                let fault: Fault = serde_json::from_str(&text).expect(&text);
                assert!(fault.strain().keeps_synced_data(), "{text}");
            }
        }
    }
}
