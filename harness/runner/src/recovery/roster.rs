//! Finds the nodes that must recover.

use ordeal_store::verdict::{FaultRecord, excuses};
use ordeal_system::{Configuration, Node};

/// The nodes that are members. Without a configuration, those that began as members or were added.
pub(crate) fn members<'a>(
    nodes: &'a [Node],
    configuration: Option<&Configuration>,
    faults: &[FaultRecord],
) -> Vec<&'a Node> {
    let is_member = |node: &&Node| match configuration {
        Some(configuration) => configuration.contains(&node.name),
        None => {
            !node.joins
                || faults
                    .iter()
                    .any(|it| excuses::added_by(it) == Some(&node.name))
        }
    };
    nodes.iter().filter(is_member).collect()
}
