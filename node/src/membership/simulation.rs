//! A simulation of changes of members in several groups.
//!
//! Raft is reduced to what it promises each group: a proposed configuration is committed, or lost with its leader. All else is
//! the node's own code, which acts on views that may be out of date, while clients extend the change, take it back or go away.

use raft::{Change, Configuration, NodeId};
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

use super::driver::{changes_of_step, next_stage};
use super::{ChangeRequest, plan};
use crate::group::{Forward, GroupMembers, MembersSummary, PendingChange};

const NODES: NodeId = 6;
const SEEDS: u64 = 300;
const EVENTS: usize = 300;
/// Without requests and failures, each change ends within this many events.
const CALM_EVENTS: usize = 5_000;

struct Cluster {
    random: ChaCha8Rng,
    groups: Vec<GroupMembers>,
    /// What each group returns to if its leader dies before the commit.
    committed: Vec<Configuration>,
    /// The groups as some node has last looked at them.
    stale_view: Vec<GroupMembers>,
    pending: Option<PendingChange>,
    /// The bug to catch: the change ends with the connection of its request.
    ends_with_request: bool,
}

fn add_voter(id: NodeId) -> Change {
    let context = vec![id as u8].into();
    Change::AddVoter { id, context }
}

impl Cluster {
    fn new(seed: u64, ends_with_request: bool) -> Cluster {
        let mut random = ChaCha8Rng::seed_from_u64(seed);
        let mut configuration = Configuration::default();
        for id in 1..=3 {
            configuration.voters.insert(id);
            configuration.context.insert(id, vec![id as u8].into());
        }
        let group = GroupMembers {
            configuration: configuration.clone(),
            index: 1,
            is_committed: true,
            leader: None,
        };
        let count = random.random_range(2..=12);
        Cluster {
            random,
            groups: vec![group.clone(); count],
            committed: vec![configuration; count],
            stale_view: vec![group; count],
            pending: None,
            ends_with_request,
        }
    }

    fn request(&mut self) {
        let id = self.random.random_range(1..=NODES);
        let other = self.random.random_range(1..=NODES);
        let context = vec![id as u8].into();
        let choices = [
            vec![add_voter(id)],
            vec![Change::AddLearner { id, context }],
            vec![Change::Promote { id }],
            vec![Change::Demote { id }],
            vec![Change::Remove { id }],
            vec![add_voter(id), Change::Remove { id: other }],
        ];
        let request = ChangeRequest {
            changes: choices.choose(&mut self.random).unwrap().clone(),
            group: None,
            is_joint: false,
            is_forced: false,
            forward: Forward::ToLeader,
        };
        // Most random requests do not fit the members, and are refused.
        if let Ok(change) = plan(&request, self.pending.as_ref(), &self.groups) {
            self.pending = Some(change);
        }
    }

    fn disturb(&mut self) {
        let group = self.random.random_range(0..self.groups.len());
        match self.random.random_range(0..4) {
            0 => self.request(),
            1 => {
                if let Some(change) = &mut self.pending {
                    change.target = change.previous.clone();
                }
            }
            2 if self.ends_with_request => self.pending = None,
            _ => {
                self.groups[group].configuration = self.committed[group].clone();
                self.groups[group].is_committed = true;
            }
        }
    }

    /// Does one thing that the nodes do by themselves.
    fn advance(&mut self) {
        let group = self.random.random_range(0..self.groups.len());
        match self.random.random_range(0..3) {
            0 => self.stale_view.clone_from(&self.groups),
            1 => {
                self.groups[group].is_committed = true;
                self.committed[group] = self.groups[group].configuration.clone();
            }
            _ => self.drive(),
        }
    }

    /// As in the driver, the stage comes from an old view, and each step from a fresh one.
    fn drive(&mut self) {
        let Some(change) = &self.pending else { return };
        let (stage, due) = next_stage(&self.stale_view, change);
        let Some(&group) = due.choose(&mut self.random) else {
            let is_finished = |group: &GroupMembers| group.has_reached(&change.target);
            if self.groups.iter().all(is_finished) {
                self.pending = None;
            }
            return;
        };

        let group = &mut self.groups[group as usize];
        let changes = changes_of_step(stage, &group.configuration, change);
        if group.is_committed && !changes.is_empty() {
            group.configuration = group.configuration.after(&changes).unwrap();
            group.is_committed = false;
        }
    }

    fn groups_differ(&self) -> bool {
        self.committed
            .iter()
            .any(|members| *members != self.committed[0])
    }

    /// Returns the first rule that is broken.
    fn run(&mut self) -> Result<(), &'static str> {
        for _ in 0..EVENTS {
            if self.random.random_bool(0.1) {
                self.disturb();
            } else {
                self.advance();
            }
            if self.groups_differ() && self.pending.is_none() {
                return Err("the groups differ, and nothing will make them equal");
            }
            if self.groups_differ()
                && !MembersSummary::of(&self.groups, self.pending.as_ref()).changing
            {
                return Err("the status hides that the groups differ");
            }
        }

        let target = self.pending.as_ref().map(|change| change.target.clone());
        for _ in 0..CALM_EVENTS {
            if self.pending.is_none() {
                let has_target = |members| target.as_ref().is_none_or(|target| members == target);
                let is_reached = self.committed.iter().all(has_target);
                return is_reached.then_some(()).ok_or("a group lacks the change");
            }
            self.advance();
        }
        Err("the change does not end")
    }
}

#[test]
fn every_accepted_change_ends_in_all_groups() {
    for seed in 0..SEEDS {
        assert_eq!(Cluster::new(seed, false).run(), Ok(()), "seed {seed}");
    }
}

#[test]
fn a_change_that_ends_with_its_request_is_caught() {
    let caught = (0..SEEDS).filter(|seed| Cluster::new(*seed, true).run().is_err());
    assert!(caught.count() as u64 > SEEDS / 4);
}
