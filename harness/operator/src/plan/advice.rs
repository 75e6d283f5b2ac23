//! What an operator can do about an unhealthy cluster. Each command that is named works in the state that
//! it is named for.

use ordeal_system::{Configuration, quorum};

use super::snapshot::{Presence, Snapshot};
use crate::identity::clusters::Origin;
use crate::record::Pending;

/// A command line of `ordeal cluster`, for messages.
pub fn command_line(words: &str, nodes: &[String], force: bool) -> String {
    let words = ["ordeal cluster", words].into_iter();
    let words = words.chain(nodes.iter().map(String::as_str));
    let words: Vec<&str> = words.chain(force.then_some("--force")).collect();
    format!("`{}`", words.join(" "))
}

pub fn not_deployed(system: &str, node: &str) -> String {
    format!(
        "{system} is not deployed on {node}; run `ordeal cluster deploy {node}`, with --join if the \
         cluster runs on other nodes, or name another system with --system"
    )
}

pub(super) fn for_moved(node: &str) -> String {
    format!("{node} has a new address; run `ordeal cluster start {node}` to use it")
}

/// For systems in which a node cannot return without its data.
pub(super) fn for_emptied(node: &str) -> String {
    format!(
        "{node} has lost its data, and must join as a new member: run `ordeal members remove {node}`, \
         then `ordeal members add {node}`"
    )
}

pub(super) fn for_stalled(node: &str) -> String {
    format!(
        "{node} responds but has not stored a new entry: its disk may hang, or it is cut off or far behind; run \
         `ordeal cluster logs {node}`"
    )
}

pub(super) fn for_set_aside(now: &Snapshot, nodes: &[String]) -> String {
    format!(
        "the data of {} is set aside, not deleted: nothing can prove that the removal is committed, because {}",
        nodes.join(", "),
        now.system.why_unproven()
    )
}

/// Advice for each unhealthy member.
fn for_members(now: &Configuration) -> Vec<String> {
    let wiped = now.wiped.iter().map(|node| {
        if !now.has_quorum() {
            return format!("{node} lost its data and has no vote");
        }
        format!(
            "{node} lost its data and has no vote; if its old disk will not return, run `ordeal \
             members readmit {node}`"
        )
    });
    let unwritable = now
        .unwritable
        .iter()
        .map(|(node, why)| format!("{node} cannot write: {why}"));
    let links = now.cut_links.iter().filter_map(|(from, to)| {
        if now.cut_links.contains(&(to.clone(), from.clone())) {
            return (from < to).then(|| {
                format!("{from} and {to} cannot connect to each other; check their firewalls")
            });
        }
        Some(format!(
            "{from} cannot connect to {to}; check their firewalls"
        ))
    });
    let unready = now
        .unready
        .iter()
        .filter(|node| !now.unwritable.contains_key(*node));
    let unready = unready.map(|node| {
        format!(
            "{node} responds but is not ready, and may be cut off; run `ordeal cluster logs {node}`"
        )
    });
    wiped
        .chain(unwritable)
        .chain(now.stalled.iter().map(|node| for_stalled(node)))
        .chain(links)
        .chain(unready)
        .collect()
}

/// The voters of a cluster without a quorum, by what can be done with them.
#[derive(Debug, Default)]
struct Voters {
    /// False if no node reports the members. Then `all` may include former members.
    are_known: bool,
    all: Vec<String>,
    running: Vec<String>,
    stopped: Vec<String>,
    paused: Vec<String>,
    /// Those that cannot be reached over SSH.
    unknown: Vec<String>,
    /// Those without their data.
    empty: Vec<String>,
}

impl Voters {
    fn intact(&self) -> Vec<String> {
        [&self.running[..], &self.stopped, &self.paused].concat()
    }

    fn has_intact_majority(&self) -> bool {
        self.intact().len() >= quorum(self.all.len())
    }

    /// Advice to start and resume nodes, if that may bring a majority back.
    fn revival(&self) -> Option<String> {
        let steps = [("start", &self.stopped), ("resume", &self.paused)].into_iter();
        let steps = steps.filter(|(_, hosts)| !hosts.is_empty());
        let steps: Vec<String> = steps
            .map(|(verb, hosts)| command_line(verb, hosts, false))
            .collect();
        let effect = if self.has_intact_majority() {
            "may bring back a majority without losses"
        } else if self.are_known {
            return None;
        } else {
            "lets a node report its members, so that the next step can be chosen"
        };
        (!steps.is_empty()).then(|| format!("{} {effect}", steps.join(" and ")))
    }
}

impl Snapshot {
    pub fn advice(&self) -> Vec<String> {
        let mut advice = self.members.as_ref().map(for_members).unwrap_or_default();
        let foreign = self.nodes(|node, host| {
            host.is_foreign
                && (host.responds || host.origin == Origin::Clone || self.is_member(node))
        });
        advice.extend(foreign.iter().map(|node| self.about_foreign(node)));
        let members = self.nodes(|node, host| self.may_be_member(node) && !host.is_foreign);
        advice.extend(members.iter().filter_map(|node| self.way_back_for(node)));
        let awaited = self.nodes(|node, _| self.awaits_deployment(node));
        if !awaited.is_empty() {
            advice.push(format!(
                "{} was added but never deployed, and the change is not committed; run {}",
                awaited.join(", "),
                command_line("deploy --join", &awaited, false)
            ));
        } else if self.system.has_members && !self.has_quorum() {
            advice.extend(self.way_to_quorum().or_else(|| self.way_after_moves()));
        }
        advice
    }

    /// Advice for a member that is down or has moved. Without a quorum, one advice covers all that are down.
    fn way_back_for(&self, node: &str) -> Option<String> {
        let host = self.host(node);
        if host.has_moved && (self.has_quorum() || !host.responds) {
            return self
                .way_around_taken_address(node)
                .or_else(|| Some(for_moved(node)));
        }
        let is_unwritable = self
            .members
            .iter()
            .any(|now| now.unwritable.contains_key(node));
        if host.responds && !is_unwritable || !self.has_quorum() {
            return None;
        }
        let gone = format!("if it is gone, run `ordeal members remove {node}`");
        self.way_back_for_emptied(node).or_else(|| {
            Some(match host.presence {
                Presence::Stopped => {
                    format!("{node} is stopped; run `ordeal cluster start {node}`")
                }
                Presence::Paused => format!("{node} is paused; run `ordeal cluster resume {node}`"),
                Presence::Unlisted => {
                    format!("{node} is a member, but not in the inventory; {gone}")
                }
                Presence::Unreachable => format!("SSH does not reach {node}; if it has a new address, correct the inventory; {gone}"),
                _ => return None,
            })
        })
    }

    /// Advice for a member that has lost its data, or all that was installed.
    pub(super) fn way_back_for_emptied(&self, node: &str) -> Option<String> {
        let host = self.host(node);
        let is_joining = host.pending == Some(Pending::Joining);
        if !self.is_member(node) || !self.lacks_data(node) || is_joining {
            return None;
        }
        if !self.system.notices_wipes {
            return (self.system.starts_when_added && !host.responds).then(|| for_emptied(node));
        }
        let first = match host.presence {
            Presence::Absent => format!("`ordeal cluster deploy --join {node}`, then "),
            Presence::Stopped => format!("`ordeal cluster start {node}`, then "),
            Presence::Running if !host.has_data => {
                format!("`ordeal cluster restart {node}`, then ")
            }
            _ => String::new(),
        };
        Some(format!(
            "{node} has no data; if its old disk will not return, run {first}`ordeal members readmit {node}`"
        ))
    }

    /// The commands that give a node a vote after it was deployed with `--join`.
    pub(crate) fn commands_to_join(&self, node: &str) -> Vec<String> {
        if self.awaits_deployment(node) {
            return vec!["ordeal cluster health".into()];
        }
        let is_voter = self.members.iter().any(|now| now.voters.contains(node));
        let verbs: &[&str] = match (is_voter, self.system.notices_wipes) {
            (false, _) => &["add"],
            (true, true) => &["readmit"],
            (true, false) => &["remove", "add"],
        };
        verbs
            .iter()
            .map(|verb| format!("ordeal members {verb} {node}"))
            .collect()
    }

    /// Only data that is known to be obsolete is offered to `--force`.
    pub(super) fn about_foreign(&self, node: &str) -> String {
        match self.host(node).origin {
            Origin::Obsolete => format!(
                "{node} has data from another cluster, which this one has replaced, and may accept writes that \
                 the others never see; to set its data aside, run `ordeal cluster deploy --join {node} --force`"
            ),
            Origin::Neighbour => {
                format!("{node} belongs to another cluster; `--cluster {node}` chooses that one")
            }
            Origin::Removed => format!(
                "{node} was removed, and cannot rejoin with its data; `ordeal cluster wipe {node}` deletes it"
            ),
            Origin::Clone => format!(
                "{node} is a clone of a node that still answers at its old address; keep it stopped, and list the \
                 original in the inventory"
            ),
            Origin::Unknown if self.is_member(node) => format!(
                "{node} has data from another cluster, which may be newer; look at it with an inventory of its \
                 own, or run `ordeal members remove {node}`, which keeps it"
            ),
            Origin::Unknown => format!(
                "{node} is a clone, or has data from another cluster, which may be newer; take it out of the inventory"
            ),
        }
    }

    /// A system that knows its members by their addresses cannot give one address to two of them.
    pub(super) fn way_around_taken_address(&self, node: &str) -> Option<String> {
        (self.system.starts_when_added && self.host(node).is_address_taken).then(|| {
            format!(
                "{node} has the address by which the cluster knows another member; give its host an unused \
                 address first, and move one host at a time"
            )
        })
    }

    /// Advice for nodes that run at new addresses, where they do not find each other.
    fn way_after_moves(&self) -> Option<String> {
        let moved = self.nodes(|node, host| host.has_moved && self.may_be_member(node));
        let remedy = self
            .recovery()
            .unwrap_or_else(|| "rebuild the cluster with the system's own tools".into());
        (!moved.is_empty()).then(|| {
            format!(
                "the cluster needs a quorum to learn the new addresses of {}; give a majority its old addresses back, or {remedy}",
                moved.join(", ")
            )
        })
    }

    pub fn why_no_members(&self) -> String {
        if self.system.has_members {
            return "no node reports its members; run `ordeal cluster status`".into();
        }
        let name = &self.system.name;
        format!("the system `{name}` does not describe its members (`members:` in its YAML file)")
    }

    /// If no node reports the members, all that may be members count as voters.
    fn voters(&self) -> Voters {
        let now = self.members.as_ref();
        let mut voters = Voters {
            are_known: now.is_some(),
            ..Voters::default()
        };
        voters.all = self.nodes(|node, host| match now {
            Some(now) => now.voters.contains(node),
            None => host.may_be_member && host.presence != Presence::Absent,
        });
        for node in voters.all.clone() {
            let host = self.host(&node);
            match host.presence {
                _ if host.is_foreign => voters.unknown.push(node),
                _ if self.lacks_data(&node) => voters.empty.push(node),
                _ if host.responds => voters.running.push(node),
                Presence::Unlisted | Presence::Unreachable => voters.unknown.push(node),
                Presence::Running | Presence::Unmanaged => voters.running.push(node),
                Presence::Paused => voters.paused.push(node),
                Presence::Stopped => voters.stopped.push(node),
                Presence::Absent => voters.empty.push(node),
            }
        }
        voters
    }

    /// The way back to a quorum that loses nothing, if there is one.
    pub(crate) fn way_without_loss(&self) -> Option<String> {
        self.voters().revival()
    }

    /// The way back to a quorum that loses the least. None if the cluster was never deployed, or if its
    /// daemons all run.
    pub(super) fn way_to_quorum(&self) -> Option<String> {
        if self
            .hosts
            .values()
            .any(|host| host.presence == Presence::Unmanaged || host.origin == Origin::Clone)
        {
            return None;
        }
        let voters = self.voters();
        let revival = voters.revival();
        if revival.is_some() || voters.all.is_empty() || voters.has_intact_majority() {
            return revival;
        }
        let mut parts = Vec::new();
        if !voters.empty.is_empty() {
            parts.push(format!("the data of {} is gone", voters.empty.join(", ")));
        }
        if !voters.unknown.is_empty() {
            parts.push(format!("{} cannot be reached", voters.unknown.join(", ")));
        }
        let situation = parts.join(", and ");
        if voters.intact().is_empty() {
            return Some(situation);
        }
        let remedy = self.recovery();
        let remedy = remedy.unwrap_or_else(|| {
            let holders = voters.intact().join(", ");
            format!("rebuild the cluster from the data on {holders}, with the system's own tools")
        });
        Some(format!(
            "{situation}; if a majority is lost for good, {remedy}"
        ))
    }

    /// Advice to recover the best survivor. None if the system cannot be recovered, or
    /// if no disk can be read.
    fn recovery(&self) -> Option<String> {
        let survivors = self.disks.as_ref()?;
        let command = |node: &str| command_line(&format!("recover {node}"), &[], true);
        let advice = if let Some(best) = survivors.best() {
            format!(
                "run {} to continue with the most recent data",
                command(best)
            )
        } else {
            let commands: Vec<String> = survivors.disks.iter().map(|it| command(&it.0)).collect();
            let commands = Some(commands.join(" or ")).filter(|it| !it.is_empty())?;
            format!("choose {commands}; each node has writes that another lacks")
        };
        let unread: Vec<&str> = survivors.unread.iter().map(|it| it.0.as_str()).collect();
        Some(match unread[..] {
            [] => advice,
            _ => format!("{advice} ({} could not be compared)", unread.join(", ")),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn readmitting_is_only_advised_with_a_quorum() {
        let set = |names: &str| names.split_whitespace().map(str::to_owned).collect();
        let advises = |wiped| {
            let advice = for_members(&Configuration {
                voters: set("n1 n2 n3"),
                reachable: set("n1 n2 n3"),
                wiped: set(wiped),
                ..Configuration::default()
            });
            advice.concat().contains("members readmit")
        };
        assert!(advises("n3"));
        assert!(!advises("n2 n3"));
    }
}
