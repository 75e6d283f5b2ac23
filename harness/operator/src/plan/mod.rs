//! The planner: a [`Snapshot`] and a [`Wish`] in, steps or a refusal out. It has no side effects.
//!
//! `route` chooses the steps. `rules` judges one step and predicts its effect, whichever command it belongs
//! to. The rules are applied twice: by [`plan`] to the predicted states, and by a [`Course`] to what is
//! observed just before each step.

mod advice;
mod disaster;
mod faults;
mod request;
mod requirements;
mod route;
mod rules;
mod snapshot;
mod step;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use ordeal_system::{Change, Configuration};

pub use self::advice::{command_line, not_deployed};
pub use self::faults::{FaultImpact, objections_to_fault};
pub use self::request::Request;
pub(crate) use self::snapshot::Commit;
pub use self::snapshot::{Abilities, HostState, Presence, Snapshot};
use self::step::{Hazard, Risk};
pub use self::step::{Refusal, Renewal, Step, Wish};
use super::record::Pending;

#[derive(Debug)]
pub struct Plan {
    pub before: Option<Configuration>,
    pub steps: Vec<Planned>,
    pub(crate) warnings: Vec<String>,
    risks: Vec<Risk>,
    changes_members: bool,
}

#[derive(Debug)]
pub struct Planned {
    pub step: Step,
    /// The members after the step.
    pub after: Option<Configuration>,
    /// The same for the group that survives the fewest failures.
    pub weakest_after: Option<Configuration>,
    /// The nodes that have data which the step deletes.
    pub deletes: Vec<String>,
    pub sets_aside: Vec<String>,
    hazards: Vec<Hazard>,
}

pub fn plan(seen: &Snapshot, wish: &Wish) -> Result<Plan, Refusal> {
    let mut plan = Plan {
        before: seen.members.clone(),
        steps: Vec::new(),
        warnings: Vec::new(),
        risks: Vec::new(),
        changes_members: wish.changes_members(),
    };
    let route = route::steps(seen, wish, &mut plan.warnings)?;
    let mut now = seen.clone();
    for at in 0..route.len() {
        for step in hand_over(&now, &route[at..])
            .into_iter()
            .chain([route[at].clone()])
        {
            let mut judged = rules::judge(&now, &step)?;
            let hazards = judged.risks.iter().map(|(hazard, _)| *hazard).collect();
            judged.risks.retain(|risk| {
                !plan
                    .risks
                    .iter()
                    .any(|it| it == risk || risk.0.is_general() && it.0 == risk.0)
            });
            plan.risks.extend(judged.risks);
            plan.warnings.extend(judged.warnings);
            let with_data = |nodes: Vec<String>| {
                nodes
                    .into_iter()
                    .filter(|it| now.host(it).has_data)
                    .collect()
            };
            plan.steps.push(Planned {
                deletes: with_data(step.deletes()),
                sets_aside: with_data(step.sets_aside()),
                after: judged.after.members.clone(),
                weakest_after: judged.after.weakest_group(),
                hazards,
                step,
            });
            now = judged.after;
        }
    }
    plan.warnings.dedup();
    plan.object(plan.lost_copies());
    Ok(plan)
}

/// The transfer of leadership that must precede the first of these steps, if any.
fn hand_over(now: &Snapshot, steps: &[Step]) -> Option<Step> {
    let leader = steps.first()?.leaver().filter(|node| now.leads(node))?;
    if !now.system.can(Change::Transfer) || !now.votes(leader) {
        return None;
    }
    let successors = now.nodes(|node, _| {
        node != leader && now.votes(node) && now.members.iter().all(|it| it.reaches_majority(node))
    });
    let best = successors.into_iter().min_by_key(|node| {
        let leaves = steps.iter().any(|step| step.leaver() == Some(node));
        let never_leads = now.members.iter().any(|it| it.never_leading.contains(node));
        (
            leaves,
            never_leads,
            now.lags.get(node).copied().unwrap_or(0),
        )
    });
    best.map(Step::HandOver)
}

impl Plan {
    /// The reasons why the plan needs `--force`.
    pub fn objections(&self) -> Vec<String> {
        self.risks.iter().map(|(_, text)| text.clone()).collect()
    }

    /// True if the user gives up the quorum by accepting the objections.
    pub(crate) fn risks_quorum(&self) -> bool {
        self.risks
            .iter()
            .any(|(hazard, _)| *hazard == Hazard::Quorum)
    }

    /// The objection to a change of members that deletes the data of some, and leaves fewer copies than there are now.
    fn lost_copies(&self) -> Option<String> {
        let before = self.before.as_ref().filter(|_| self.changes_members)?;
        let copies = |members: &Configuration| members.voters.len() + members.learners.len();
        let after = self.after()?;
        // A learner that gets a vote is the newcomer of a replacement, which an earlier command may have begun.
        let newcomers = before.learners.intersection(&after.voters).count();
        let copies_before = copies(before) - newcomers;
        let copies_after = copies(after);

        let deleted = self.steps.iter().flat_map(|planned| &planned.deletes);
        let deleted: Vec<&str> = deleted
            .filter(|node| before.contains(node))
            .map(String::as_str)
            .collect();
        (copies_after < copies_before && !deleted.is_empty()).then(|| {
            format!(
                "the data of {} would be deleted, which leaves {copies_after} of {copies_before} copies (without --retire, it stays)",
                deleted.join(", ")
            )
        })
    }

    /// Adds reasons against the plan that only a look at the hosts has shown.
    pub(crate) fn object(&mut self, objections: impl IntoIterator<Item = String>) {
        let risks = objections.into_iter().map(|text| (Hazard::Data, text));
        self.risks.extend(risks);
    }

    /// The members after the last step.
    pub fn after(&self) -> Option<&Configuration> {
        self.steps
            .last()
            .map_or(&self.before, |last| &last.after)
            .as_ref()
    }

    /// The nodes that join or leave. The hosts record them until the last step is taken.
    pub fn pending(&self, wish: &Wish) -> BTreeMap<&String, Pending> {
        let mut all = BTreeMap::new();
        for Planned { step, .. } in self.steps.iter().filter(|_| wish.changes_members()) {
            all.extend(step.joiner().map(|node| (node, Pending::Joining)));
            all.extend(step.leaver().map(|node| (node, Pending::Leaving)));
            if let Step::Wipe(nodes) | Step::SetAside(nodes) = step {
                all.extend(nodes.iter().map(|node| (node, Pending::Retiring)));
            }
        }
        all
    }

    /// Begins to follow the plan, whose objections the user has accepted.
    pub(crate) fn course(&self) -> Course {
        // Another node may lead by then.
        let steps = self
            .steps
            .iter()
            .filter(|it| !matches!(it.step, Step::HandOver(_)));
        let (steps, expected) = steps
            .map(|it| (it.step.clone(), it.hazards.clone()))
            .unzip();
        Course {
            steps,
            expected,
            taken: 0,
            has_handed_over: false,
            shown: self.risks.clone(),
            changes_members: self.changes_members,
        }
    }
}

/// A plan that is being followed.
#[derive(Clone, Debug)]
pub struct Course {
    steps: Vec<Step>,
    taken: usize,
    /// One attempt is enough: a preferred leader takes the leadership back.
    has_handed_over: bool,
    /// The hazards that the plan has found for each step.
    expected: Vec<Vec<Hazard>>,
    shown: Vec<Risk>,
    changes_members: bool,
}

impl Course {
    pub fn taken(&self) -> &[Step] {
        &self.steps[..self.taken]
    }

    pub(crate) fn remaining(&self) -> &[Step] {
        &self.steps[self.taken..]
    }

    /// The step to take in this state, or the reason against it. Panics if no step remains.
    pub fn next(&self, now: &Snapshot) -> Result<Step, String> {
        let step = &self.remaining()[0];
        let judged = rules::judge(now, step).map_err(|refusal| refusal.to_string())?;
        // `--force` may give up the quorum, but then the retired nodes may be needed to get it back.
        if let (Step::Wipe(nodes) | Step::SetAside(nodes), true) = (step, self.changes_members)
            && !now.confirms_removal(nodes)
        {
            return Err(format!(
                "no later commit proves the removal of {}, so the data stays",
                nodes.join(", ")
            ));
        }
        let mut risks = judged.risks.into_iter();
        let is_accepted =
            |risk: &Risk| self.expected[self.taken].contains(&risk.0) || self.shown.contains(risk);
        if let Some((_, why)) = risks.find(|risk| !is_accepted(risk)) {
            return Err(why);
        }
        let first = hand_over(now, self.remaining()).filter(|_| !self.has_handed_over);
        Ok(first.unwrap_or_else(|| step.clone()))
    }

    /// Notes that the result of [`next`](Self::next) was taken.
    pub(crate) fn advance(&mut self, step: &Step) {
        self.has_handed_over = matches!(step, Step::HandOver(_));
        self.taken += usize::from(!self.has_handed_over);
    }
}
