//! Compares the hashes of the replicas. Only hashes at the same position in the log say anything.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use futures::future::join_all;

use super::{Health, HealthState};
use crate::Operator;

/// Under load the replicas are at different positions, so they are asked again for this long.
const PATIENCE: Duration = Duration::from_millis(200);

/// The nodes that have reported each hash, by position.
#[derive(Debug, Default)]
struct Hashes(BTreeMap<String, BTreeMap<String, BTreeSet<String>>>);

impl Hashes {
    fn add(&mut self, node: &str, position: String, hash: String) {
        self.0
            .entry(position)
            .or_default()
            .entry(hash)
            .or_default()
            .insert(node.to_owned());
    }

    fn difference(&self) -> Option<String> {
        let (position, hashes) = self.0.iter().find(|(_, hashes)| hashes.len() > 1)?;
        let sides: Vec<String> = hashes
            .values()
            .map(|nodes| ordeal_control::names::join(nodes, ", "))
            .collect();
        Some(format!(
            "the replicas differ at position {position} ({}); copy the data of each side before you replace a node",
            sides.join(" | ")
        ))
    }

    /// The nodes that are not known to agree with the largest group, directly or through others.
    fn unmatched(&self, nodes: &[String]) -> Vec<String> {
        let groups: Vec<&BTreeSet<String>> = self
            .0
            .values()
            .flat_map(BTreeMap::values)
            .filter(|it| it.len() > 1)
            .collect();
        let mut matched = groups
            .iter()
            .copied()
            .max_by_key(|it| it.len())
            .cloned()
            .unwrap_or_default();
        while let Some(more) = groups
            .iter()
            .find(|it| !it.is_disjoint(&matched) && !it.is_subset(&matched))
        {
            matched.extend(more.iter().cloned());
        }
        nodes
            .iter()
            .filter(|node| !matched.contains(*node))
            .cloned()
            .collect()
    }
}

impl Operator<'_> {
    pub(super) async fn compare_replicas(&self, nodes: &[String]) -> Health {
        let mut health = Health::default();
        if nodes.len() < 2 {
            return health;
        }
        let mut hashes = Hashes::default();
        let start = Instant::now();
        loop {
            let asking = self
                .hosts(nodes)
                .into_iter()
                .map(|host| self.probes.replica_hash(self.node(host)));
            let mut obstacle = None;
            for (node, answer) in nodes.iter().zip(join_all(asking).await) {
                match answer {
                    Some(Ok((position, hash))) => hashes.add(node, position, hash),
                    Some(Err(why)) => obstacle = Some(format!("{node}: {why}")),
                    None => obstacle = Some("the system file has no `health.state`".into()),
                }
            }
            if let Some(difference) = hashes.difference() {
                health.report(HealthState::Critical, difference);
                return health;
            }
            let unmatched = hashes.unmatched(nodes).join(", ");
            if unmatched.is_empty() {
                return health;
            }
            if obstacle.is_some() || start.elapsed() > PATIENCE {
                let why =
                    obstacle.unwrap_or_else(|| "the replicas were at different positions".into());
                health
                    .unchecked
                    .push(format!("the data of {unmatched}: {why}"));
                return health;
            }
            tokio::time::sleep(PATIENCE / 8).await;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_hashes_at_the_same_position_are_compared() {
        let nodes = ["n1", "n2", "n3"].map(String::from);
        let mut hashes = Hashes::default();
        let mut add = |node, position: &str, hash: &str| {
            hashes.add(node, position.into(), hash.into());
            (
                hashes.unmatched(&nodes).join(" "),
                hashes.difference().is_some(),
            )
        };
        assert_eq!(add("n1", "5", "a"), ("n1 n2 n3".into(), false));
        assert_eq!(add("n2", "5", "a"), ("n3".into(), false));
        assert_eq!(add("n3", "6", "b"), ("n3".into(), false));
        assert_eq!(add("n2", "6", "b"), (String::new(), false));
        assert!(add("n1", "6", "c").1);
    }
}
