//! Checks after a run that nodes at the same log position have the same data.
//!
//! This finds replicas that differ although no client has read the difference.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use futures::future::join_all;
use ordeal_checker::Verdict;
use ordeal_control::names;
use ordeal_store::verdict::{Gap, NodeEvidence, Property, REPLICAS};
use ordeal_system::{Node, Probes, System};
use tokio::time::sleep;

/// How long to wait until all nodes have reached the same position.
pub(crate) const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(10);

const INTERVAL: Duration = Duration::from_millis(100);

/// The name, the position in the log and the hash of the data of a node.
type State<'a> = (&'a str, &'a str, &'a str);

/// Compares the members that belong to the same groups. Returns a gap instead if some of them cannot be
/// compared. The property `recovery` tells of a member that lags.
pub(crate) async fn compare(
    system: &System,
    probes: &Probes,
    members: &[&Node],
    limit: Duration,
) -> Result<Property, Box<Gap>> {
    if members.len() < 2 {
        return Err(gap("the cluster has only one member", ""));
    }
    let groups = alike(system, probes, members).await;
    let compared = groups
        .iter()
        .map(|nodes| compare_alike(probes, nodes, limit));
    let severity = |result: &Result<Property, Box<Gap>>| match result.as_ref().map(|it| it.verdict)
    {
        Ok(Verdict::Valid) => 0,
        Err(_) => 1,
        Ok(Verdict::Unknown) => 2,
        Ok(Verdict::Invalid) => 3,
    };
    let worst = join_all(compared).await.into_iter().max_by_key(severity);
    worst.unwrap_or_else(|| Err(gap("no two members belong to the same groups", "")))
}

/// The sets of two or more members that belong to the same groups, and so should have the same data.
pub(crate) async fn alike<'a>(
    system: &System,
    probes: &Probes,
    members: &[&'a Node],
) -> Vec<Vec<&'a Node>> {
    let mut groups = Vec::new();
    if system.definition.is_sharded() && system.definition.state.is_some() {
        groups = Box::pin(probes.layout()).await.groups;
    }

    let mut alike: BTreeMap<Vec<bool>, Vec<&Node>> = BTreeMap::new();
    for node in members {
        let own = groups.iter().map(|it| it.has_node(&node.name)).collect();
        alike.entry(own).or_default().push(node);
    }
    alike.retain(|own, nodes| nodes.len() > 1 && (own.is_empty() || own.contains(&true)));
    alike.into_values().collect()
}

/// Asks nodes that should have the same data until all of them are at the same position.
async fn compare_alike(
    probes: &Probes,
    members: &[&Node],
    limit: Duration,
) -> Result<Property, Box<Gap>> {
    let start = Instant::now();
    let mut has_answer = false;
    loop {
        let states = join_all(members.iter().map(|node| probes.state(node))).await;
        let states = states.into_iter().collect::<Option<Vec<_>>>();
        let states = states.ok_or_else(|| gap("the system file has no `state:`", "add it"))?;
        let known = members.iter().zip(&states);
        let known = known.filter_map(|(node, state)| {
            let (position, hash) = state.as_ref().ok()?;
            Some((node.name.as_str(), position.as_str(), hash.as_str()))
        });
        let known: Vec<State> = known.collect();
        has_answer |= !known.is_empty();
        if let Some((nodes, difference)) = difference(&known) {
            let mut property = Property::new(REPLICAS, Verdict::Invalid, Some(difference));
            property.evidence.push(NodeEvidence::on(&nodes));
            return Ok(property);
        }
        let is_level = known.windows(2).all(|two| two[0].1 == two[1].1);
        if known.len() == members.len() && is_level {
            return Ok(Property::new(REPLICAS, Verdict::Valid, None));
        }
        if start.elapsed() >= limit {
            let error = states.iter().find_map(|state| state.as_ref().err());
            let Some(why) = error.filter(|_| !has_answer) else {
                let cause = lag(members.iter().map(|it| it.name.as_str()), &known, limit);
                return Err(gap(&cause, "read the logs of those that are behind"));
            };
            let reason = format!(
                "cannot read the state of any node: {why}; check `state:` in the system file"
            );
            return Ok(Property::new(REPLICAS, Verdict::Unknown, Some(reason)));
        }
        sleep(INTERVAL).await;
    }
}

fn gap(cause: &str, next_step: &str) -> Box<Gap> {
    Box::new(Gap::of_check(REPLICAS, cause.into(), next_step))
}

/// Says where each member was when the wait ended.
fn lag<'a>(members: impl Iterator<Item = &'a str>, known: &[State], limit: Duration) -> String {
    let positions = members.map(|node| match known.iter().find(|state| state.0 == node) {
        Some((_, position, _)) => format!("{node} at {position}"),
        None => format!("{node} did not answer"),
    });
    format!(
        "the members did not reach the same position of the log within {} s ({})",
        limit.as_secs(),
        positions.collect::<Vec<_>>().join(", ")
    )
}

/// Two nodes that have different data at the same position, and a description.
fn difference(states: &[State]) -> Option<([String; 2], String)> {
    let (first, node, position) = states.iter().find_map(|&(node, position, hash)| {
        let &(first, _, first_hash) = states.iter().find(|state| state.1 == position)?;
        (first_hash != hash).then_some((first, node, position))
    })?;
    let text = format!("{first} and {node} have different data at position {position} of the log");
    let nodes = [first, node].map(str::to_owned);
    let mut by_hash: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for &(node, _, hash) in states.iter().filter(|state| state.1 == position) {
        by_hash.entry(hash).or_default().push(node);
    }
    if by_hash.values().flatten().count() == 2 {
        return Some((nodes, text));
    }
    let sides: Vec<String> = by_hash.values().map(|nodes| nodes.join(" ")).collect();
    let sides = names::join(&sides, " | ");
    Some((
        nodes,
        format!("{text}; nodes grouped by equal data: {sides}"),
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_difference_shows_which_nodes_agree() {
        let found = difference(&[("n1", "7", "b"), ("n2", "7", "a"), ("n3", "7", "a")]);
        assert!(found.unwrap().1.ends_with("equal data: n1 | n2 n3"));
    }

    #[test]
    fn a_lag_shows_the_position_of_each_member() {
        let known = [("n1", "9", "a"), ("n3", "7", "b")];
        let lag = lag(["n1", "n2", "n3"].into_iter(), &known, CATCH_UP_TIMEOUT);
        assert!(
            lag.ends_with("(n1 at 9, n2 did not answer, n3 at 7)"),
            "{lag}"
        );
    }

    #[test]
    fn only_nodes_at_the_same_position_are_compared() {
        assert_eq!(
            difference(&[("n1", "7", "a"), ("n2", "8", "b"), ("n3", "7", "a")]),
            None
        );
        let found = difference(&[("n1", "7", "a"), ("n2", "8", "b"), ("n3", "8", "c")]);
        assert_eq!(
            found.unwrap().1,
            "n2 and n3 have different data at position 8 of the log"
        );
    }
}
