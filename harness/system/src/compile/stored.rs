//! Brings the system files that runs and clusters have stored up to date.

use crate::definition::Definition;

/// Up to release 0.4, `ordeal-node` did both without being told, so the stored copies of its file lack them.
const NODE_VARIABLES: [&str; 2] = ["ORDEAL_NODE_FOUND", "ORDEAL_NODE_INSECURE_CLIENTS"];

pub(super) fn upgrade(definition: &mut Definition) {
    let program = definition
        .parameters
        .get("binary")
        .and_then(serde_json::Value::as_str);
    if program.is_some_and(|program| program.contains("ordeal-node"))
        && let Some(daemon) = &mut definition.daemon
    {
        for name in NODE_VARIABLES {
            daemon
                .env
                .entry(name.into())
                .or_insert_with(|| "true".into());
        }
    }
}
