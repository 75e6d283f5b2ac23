//! The rules for disasters: taking a backup, restoring it, and recovering one survivor.

use ordeal_system::Configuration;

use super::advice::command_line;
use super::snapshot::{Commit, Snapshot};
use super::step::{Hazard, Refusal, Risk};
use crate::raft_node::survivors::{Disk, Survivors};

pub(super) fn recover(now: &Snapshot, node: &str, others: &[String]) -> Result<Vec<Risk>, Refusal> {
    if let Some(members) = now.members.as_ref().filter(|it| it.has_quorum()) {
        return Err(Refusal::Impossible(format!(
            "the cluster has a quorum ({}); use `ordeal members remove` to remove the nodes that are gone",
            members.votes()
        )));
    }
    if now.host(node).is_known_foreign() {
        return Err(Refusal::Impossible(now.about_foreign(node)));
    }
    let survivors = now.disks.clone().unwrap_or_default();
    let disk = usable_disk(&survivors, node)?;
    let mut risks = comparison(&survivors, node, disk, now.members.as_ref());
    let way_back = in_brackets(now.way_without_loss());
    risks.push(format!(
        "acknowledged writes that {node} has not received will be lost{way_back}"
    ));
    let mut reachable = others.to_vec();
    reachable.retain(|other| now.host(other).presence.has_ssh());
    if !reachable.is_empty() {
        risks.push(format!(
            "{} will be stopped, and their data set aside",
            reachable.join(", ")
        ));
    }
    let mut unreachable = others.to_vec();
    unreachable.retain(|other| !reachable.contains(other));
    if !unreachable.is_empty() {
        risks.push(format!(
            "{} cannot be reached: if the old cluster still runs there, it is split from now on",
            unreachable.join(", ")
        ));
    }
    Ok(risks.into_iter().map(|text| (Hazard::Data, text)).collect())
}

/// A copy of a serving node endangers nothing, so it never needs a confirmation. But it may replace a better one, so
/// the node must be up to date. Returns a warning.
pub(super) fn backup(now: &Snapshot, node: &str) -> Result<Option<String>, Refusal> {
    let why = match &now.members {
        _ if now.host(node).is_foreign => now.about_foreign(node),
        _ if !now.system.has_members => return Ok(None),
        None => now.why_no_members(),
        Some(members) if !members.contains(node) => format!("{node} is not a member"),
        Some(members) if !members.has_quorum() && !members.is_read_only() => {
            format!("there is no quorum: {}", members.votes())
        }
        Some(members) if members.stalled.contains(node) || members.unready.contains(node) => {
            format!("{node} does not receive new entries")
        }
        // A cluster with full disks needs its backup most.
        Some(_) => {
            let is_proven = now.commit == Commit::Proven && now.host(node).has_checked_storage;
            return Ok(
                (!is_proven).then(|| format!("no commit has shown that {node} is up to date"))
            );
        }
    };
    Err(Refusal::Impossible(format!(
        "a backup could lack acknowledged writes, because {why}; run `ordeal cluster health`"
    )))
}

pub(super) fn restore(now: &Snapshot, hosts: &[String]) -> Result<Vec<Risk>, Refusal> {
    let counts = |node: &str| !now.host(node).is_neighbour() || hosts.iter().any(|it| it == node);
    let with_data = now.nodes(|node, host| counts(node) && host.has_data);
    let alternative = now
        .way_to_quorum()
        .filter(|_| !with_data.is_empty() && !now.has_quorum());
    // A node that still runs may lead the cluster that the backup is from, and both would acknowledge writes.
    let running = now.nodes(|node, host| counts(node) && (host.responds || host.presence.is_up()));
    if !running.is_empty() {
        let newer =
            alternative.map(|it| format!("; their data may be newer than the backup: {it}"));
        let stop = if running.iter().all(|node| now.host(node).presence.is_up()) {
            format!("with {}", command_line("stop", &running, true))
        } else {
            "by hand, because SSH does not reach all of it".into()
        };
        return Err(Refusal::Impossible(format!(
            "a daemon is running on {}, and a restored node beside the old ones would split the \
             cluster{}; to go back to the backup, first stop the old cluster {stop}, which keeps its data",
            running.join(", "),
            newer.unwrap_or_default()
        )));
    }
    let mut risks = Vec::new();
    let unknown = now.nodes(|_, host| !host.presence.has_ssh()).join(", ");
    if !unknown.is_empty() {
        risks.push((Hazard::Split, format!(
            "{unknown} cannot be reached: if the old cluster still runs there, it is split from now on; \
             never start {unknown} again with its old data"
        )));
    }
    if !with_data.is_empty() {
        risks.push((Hazard::Data, format!(
            "there is still data on {}, which may be newer than the backup, and would be set aside{}",
            with_data.join(", "),
            in_brackets(alternative)
        )));
    }
    Ok(risks)
}

fn in_brackets(advice: Option<String>) -> String {
    advice.map(|it| format!(" ({it})")).unwrap_or_default()
}

/// The disk of the node to recover. No `--force` makes up for it.
fn usable_disk<'s>(survivors: &'s Survivors, node: &str) -> Result<&'s Disk, Refusal> {
    survivors.disk(node).ok_or_else(|| {
        let unread = survivors.unread.iter().find(|(name, _)| name == node);
        let why = unread.map_or("it has no data", |(_, why)| why);
        let advice = survivors
            .best()
            .map_or("recover another node".into(), instead);
        Refusal::Impossible(format!("cannot recover {node}: {why}; {advice}"))
    })
}

fn instead(node: &str) -> String {
    format!("run `ordeal cluster recover {node} --force` instead")
}

/// The reasons to prefer another survivor, the strongest first.
fn comparison(
    survivors: &Survivors,
    node: &str,
    disk: &Disk,
    now: Option<&Configuration>,
) -> Vec<String> {
    let mut risks = survivors.ahead_of(node, disk);
    if let (Some(last), Some(best)) = (risks.last_mut(), survivors.best()) {
        *last = format!("{last}; {best} has the most data: {}", instead(best));
    }
    let unknown = survivors.not_compared(disk).into_iter();
    risks.extend(unknown.map(|(name, why)| {
        format!("{name} could not be compared, and may have more recent data: {why}")
    }));
    if disk.was_wiped || now.is_some_and(|now| !now.contains(node)) {
        risks.push(format!("{node} was removed or has lost its data before"));
    }
    risks
}

#[cfg(test)]
mod tests {
    use super::*;

    /// n1 is behind n2, and n3 cannot be read.
    fn survivors() -> Survivors {
        let disk = |index| Disk::with_logs("0", &[(1, index)]);
        Survivors {
            disks: vec![("n1".into(), disk(5)), ("n2".into(), disk(8))],
            unread: vec![("n3".into(), "its log is damaged".into())],
        }
    }

    #[test]
    fn a_better_survivor_and_an_unread_one_are_named() {
        let survivors = survivors();
        let risks = |node| comparison(&survivors, node, survivors.disk(node).unwrap(), None);
        let stale = risks("n1");
        assert!(stale[0].ends_with(&instead("n2")), "{stale:?}");
        assert!(
            stale[1].starts_with("n3 could not be compared"),
            "{stale:?}"
        );
        assert_eq!(risks("n2"), stale[1..]);
    }

    #[test]
    fn a_node_without_a_readable_log_is_refused() {
        let survivors = survivors();
        assert!(usable_disk(&survivors, "n1").is_ok());
        for (node, why) in [("n3", "damaged"), ("n4", "no data")] {
            let text = usable_disk(&survivors, node).unwrap_err().to_string();
            assert!(
                text.contains(why) && text.ends_with(&instead("n2")),
                "{text}"
            );
        }
    }
}
