//! The variables of the templates about nodes.

use minijinja::value::Value;

/// The variables available in templates about a node.
pub(crate) const NODE: [&str; 4] = ["node", "nodes", "founders", "members"];

/// The variables available in membership changes.
pub(crate) const MEMBER: [&str; 7] = [
    "node", "nodes", "founders", "members", "target", "other", "json",
];

/// The variables available for the response to a probe.
pub(crate) const PROBE: [&str; 7] = [
    "node", "nodes", "founders", "members", "status", "json", "text",
];

/// The variables available for one item of `groups.list`.
pub(crate) const GROUP: [&str; 9] = [
    "node", "nodes", "founders", "members", "status", "json", "text", "item", "leaders",
];

/// The variables for a program that serves the clients of all nodes.
pub(crate) fn without_node(context: &Value) -> Value {
    minijinja::context! { node => Value::UNDEFINED, ..context.clone() }
}
