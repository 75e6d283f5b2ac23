//! The key `roles:` of a system file: the daemons of a system that has several, and their nodes.

use std::collections::BTreeMap;
use std::fmt;

use schemars::JsonSchema;
use serde::de::{self, Deserializer, MapAccess, Visitor};
use serde::{Deserialize, Serialize};

use super::argument::Argument;
use super::{Condition, DaemonDefinition, Definition, Probe};

const ROLES_MAX: usize = 16;

/// A kind of daemon, and the nodes that run it.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct RoleDefinition {
    /// An expression over `node` and `nodes` that is true for the nodes with this role. Defaults to all.
    pub on: Option<Condition>,
    /// False if clients do not call this daemon. They only call nodes that have another role then.
    #[serde(default = "yes")]
    pub clients: bool,
    /// Without one, the role is the service of this name in the Compose file that `--on` names.
    pub daemon: Option<DaemonDefinition>,
    /// Commands run on the first node of the role, when its daemons are started. Each is repeated until
    /// it succeeds.
    #[serde(default)]
    pub init: Vec<Vec<Argument>>,
    /// Checks if the daemon is ready. The next role starts when it is on all nodes.
    pub ready: Option<Probe>,
}

fn yes() -> bool {
    true
}

/// Roles by name, in the order of their start.
#[derive(Debug, Clone, Default, JsonSchema)]
pub struct Roles(
    #[schemars(with = "BTreeMap<String, RoleDefinition>")] pub(crate) Vec<(String, RoleDefinition)>,
);

impl Roles {
    pub fn iter(&self) -> impl Iterator<Item = (&str, &RoleDefinition)> {
        self.0.iter().map(|(name, role)| (name.as_str(), role))
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

impl<'de> Deserialize<'de> for Roles {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct InOrder;
        impl<'de> Visitor<'de> for InOrder {
            type Value = Roles;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("a map of roles, such as `{broker: {daemon: …}}`")
            }

            fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Roles, A::Error> {
                let mut roles = Vec::new();
                while let Some(name) = map.next_key::<String>()? {
                    check_name(&name, &roles).map_err(de::Error::custom)?;
                    roles.push((name, map.next_value()?));
                }
                Ok(Roles(roles))
            }
        }
        deserializer.deserialize_map(InOrder)
    }
}

/// The name becomes a part of file names.
fn check_name(name: &str, earlier: &[(String, RoleDefinition)]) -> Result<(), String> {
    let is_of_name = |it: char| it.is_ascii_alphanumeric() || "_-.".contains(it);
    if !name.starts_with(|it: char| it.is_ascii_alphabetic())
        || !name.chars().all(is_of_name)
        || name.len() > 100
    {
        return Err(format!(
            "invalid role `{name}`; expected up to 100 letters, digits, `_`, `-` and `.`, beginning with a letter"
        ));
    }
    if earlier.iter().any(|(other, _)| other == name) {
        return Err(format!("duplicate role `{name}`"));
    }
    if earlier.len() == ROLES_MAX {
        return Err(format!("more than {ROLES_MAX} roles"));
    }
    Ok(())
}

impl Definition {
    /// All daemons, in the order of their start, each with its role.
    pub fn daemons(&self) -> impl Iterator<Item = (Option<&str>, &DaemonDefinition)> {
        let roles = self
            .roles
            .iter()
            .filter_map(|(name, it)| Some((Some(name), it.daemon.as_ref()?)));
        self.daemon.iter().map(|it| (None, it)).chain(roles)
    }

    /// The strings that indicate a crash in any of the logs.
    pub fn crash_log(&self) -> Vec<String> {
        let all = self.daemons().flat_map(|(_, daemon)| &daemon.crash_log);
        all.cloned().collect()
    }

    /// True if a daemon can write a trace of its messages.
    pub fn has_trace(&self) -> bool {
        self.daemons().any(|(_, daemon)| daemon.trace.is_some())
    }
}
