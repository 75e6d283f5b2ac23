//! What the polls of a node prove about its role during an operation.
//!
//! A poll shows the role at some instant between its request and its response. A paused node answers
//! polls and clients in any order when it resumes, so the nearest poll is no evidence. A role counts only
//! if the node had it both before the operation began and after it ended.

use std::fmt;

pub(super) const LEADER: &str = "leader";
const SETTLED: [&str; 4] = [LEADER, "non-leader", "follower", "learner"];

/// A poll of a node.
#[derive(Clone, Copy, Debug)]
pub(super) struct Sighting {
    pub(super) asked_ns: u64,
    /// The latest time at which the response can have arrived.
    pub(super) answered_ns: u64,
    /// None if the node did not answer.
    pub(super) role: Option<&'static str>,
}

/// The role of a node during a period.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Seen {
    /// All polls around the period agree.
    Steady(&'static str),
    /// The node had this role before the period, and later polls are missing.
    Last(&'static str),
    /// The node had the first role before the period, and the second one during or after it.
    Changing(&'static str, &'static str),
}

impl Seen {
    /// `polls` are in order of time. None if the node had not answered any before the period.
    pub(super) fn during(polls: &[Sighting], since_ns: u64, until_ns: u64) -> Option<Self> {
        let earlier = &polls[..polls.partition_point(|it| it.answered_ns <= since_ns)];
        let last = earlier.iter().rposition(|it| it.role.is_some())?;
        let before = polls[last].role?;
        let mut has_gap = false;
        for poll in &polls[last + 1..] {
            match poll.role {
                None => has_gap = true,
                Some(role) if role != before => return Some(Self::Changing(before, role)),
                Some(_) if poll.asked_ns < until_ns => {}
                Some(_) if has_gap => break,
                Some(_) => return Some(Self::Steady(before)),
            }
        }
        Some(Self::Last(before))
    }

    /// False during an election, and for a node that is no member.
    pub(super) fn is_settled(self) -> bool {
        match self {
            Self::Steady(role) | Self::Last(role) => SETTLED.contains(&role),
            Self::Changing(..) => false,
        }
    }

    pub(super) fn may_lead(self) -> bool {
        match self {
            Self::Steady(role) | Self::Last(role) => role.starts_with(LEADER),
            Self::Changing(before, after) => {
                [before, after].iter().any(|it| it.starts_with(LEADER))
            }
        }
    }
}

impl fmt::Display for Seen {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Steady(role) => f.write_str(role),
            Self::Last(role) => write!(f, "last seen as {role}"),
            Self::Changing(before, after) => write!(f, "{before}, then {after}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const FOLLOWER: &str = "follower";

    fn during(polls: &[(u64, u64, Option<&'static str>)], since: u64, until: u64) -> Option<Seen> {
        let sighting = |&(asked_ns, answered_ns, role)| Sighting {
            asked_ns,
            answered_ns,
            role,
        };
        Seen::during(
            &polls.iter().map(sighting).collect::<Vec<_>>(),
            since,
            until,
        )
    }

    #[test]
    fn a_paused_leader_is_not_called_a_follower() {
        // Paused from 12 to 70. The poll that waited for the end of the pause is answered before the read.
        let polls = [
            (10, 11, Some(LEADER)),
            (20, 30, None),
            (65, 71, Some(FOLLOWER)),
            (80, 81, Some(FOLLOWER)),
        ];
        let changing = Some(Seen::Changing(LEADER, FOLLOWER));
        assert_eq!(during(&polls, 68, 72), changing);
        assert_eq!(during(&polls, 72, 73), Some(Seen::Steady(FOLLOWER)));
    }

    #[test]
    fn a_role_is_certain_only_between_two_polls() {
        let leader = |at| (at, at + 1, Some(LEADER));
        let polls = [leader(10), leader(20), (30, 35, None), leader(40)];
        assert_eq!(during(&polls, 5, 6), None);
        assert_eq!(during(&polls, 12, 13), Some(Seen::Steady(LEADER)));
        assert_eq!(during(&polls, 36, 37), Some(Seen::Last(LEADER)), "a gap");
        assert_eq!(during(&polls, 50, 51), Some(Seen::Last(LEADER)));
    }
}
