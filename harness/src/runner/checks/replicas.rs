//! Checks after a run that nodes at the same log position have the same data.
//!
//! This finds replicas that differ although no client has read the difference.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use futures::future::join_all;
use ordeal_checker::Verdict;
use ordeal_control::names;
use ordeal_system::{Node, Probes};
use tokio::time::sleep;

use crate::verdict::{Property, REPLICAS};

/// How long to wait until all nodes have reached the same position.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(10);

const INTERVAL: Duration = Duration::from_millis(100);

/// Asks the members until all of them are at the same position. Returns `None` if the system does not
/// say how to ask, or if that does not happen in time: lagging is not a violation.
pub(crate) async fn compare(probes: &Probes, members: &[&Node]) -> Option<Property> {
    let start = Instant::now();
    let (mut has_answer, mut error) = (false, None);
    while start.elapsed() < CATCH_UP_TIMEOUT {
        let states = join_all(members.iter().map(|node| probes.state(node))).await;
        let states = states.into_iter().collect::<Option<Vec<_>>>()?;
        let known = members.iter().zip(&states);
        let known = known.filter_map(|(node, state)| {
            let (position, hash) = state.as_ref().ok()?;
            Some((node.name.as_str(), position.as_str(), hash.as_str()))
        });
        let known: Vec<_> = known.collect();
        has_answer |= !known.is_empty();
        error = states.iter().find_map(|state| state.clone().err());
        if let Some(difference) = difference(&known) {
            return Some(Property::new(REPLICAS, Verdict::Invalid, Some(difference)));
        }
        let is_level = known.windows(2).all(|two| two[0].1 == two[1].1);
        if known.len() == members.len() && is_level {
            // A single member has nothing to be compared with.
            return (members.len() > 1).then(|| Property::new(REPLICAS, Verdict::Valid, None));
        }
        sleep(INTERVAL).await;
    }
    let why = error.filter(|_| !has_answer)?;
    let reason =
        format!("cannot read the state of any node: {why}; check `state:` in the system file");
    Some(Property::new(REPLICAS, Verdict::Unknown, Some(reason)))
}

/// Describes two nodes that have different data at the same position. `states` has the name, the
/// position and the hash of each node.
fn difference(states: &[(&str, &str, &str)]) -> Option<String> {
    let (first, node, position) = states.iter().find_map(|&(node, position, hash)| {
        let &(first, _, first_hash) = states.iter().find(|state| state.1 == position)?;
        (first_hash != hash).then_some((first, node, position))
    })?;
    let text = format!("{first} and {node} have different data at position {position} of the log");
    let mut by_hash: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for &(node, _, hash) in states.iter().filter(|state| state.1 == position) {
        by_hash.entry(hash).or_default().push(node);
    }
    if by_hash.values().flatten().count() == 2 {
        return Some(text);
    }
    let sides: Vec<String> = by_hash.values().map(|nodes| nodes.join(" ")).collect();
    let sides = names::join(&sides, " | ");
    Some(format!("{text}; nodes grouped by equal data: {sides}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_difference_shows_which_nodes_agree() {
        let found = difference(&[("n1", "7", "b"), ("n2", "7", "a"), ("n3", "7", "a")]);
        assert!(found.unwrap().ends_with("equal data: n1 | n2 n3"));
    }

    #[test]
    fn only_nodes_at_the_same_position_are_compared() {
        assert_eq!(
            difference(&[("n1", "7", "a"), ("n2", "8", "b"), ("n3", "7", "a")]),
            None
        );
        let found = difference(&[("n1", "7", "a"), ("n2", "8", "b"), ("n3", "8", "c")]);
        assert_eq!(
            found.unwrap(),
            "n2 and n3 have different data at position 8 of the log"
        );
    }
}
