//! A membership change as the user asked for it, and how to continue it when it is unfinished.

use ordeal_system::{Change, Configuration, Join};

#[derive(Clone, Debug)]
pub struct Request {
    pub change: Change,
    pub target: String,
    /// The voter that `target` replaces.
    pub other: Option<String>,
    pub join: Join,
    pub retire: bool,
    pub group: Option<u64>,
}

impl Request {
    /// The node that stops being a member.
    pub(super) fn removes(&self) -> Option<&str> {
        (self.change == Change::Remove)
            .then_some(&*self.target)
            .or(self.other.as_deref())
    }

    fn command(&self, words: &str) -> String {
        let group = self.group.map(|group| format!(" --group {group}"));
        format!("`ordeal members {words}{}`", group.unwrap_or_default())
    }

    /// The command line of the request.
    pub fn again(&self) -> String {
        let (name, target) = (self.change.name(), &self.target);
        let retire = if self.retire { " --retire" } else { "" };
        self.command(&match &self.other {
            Some(old) => format!("{name} {old} {target}{retire}"),
            None if self.change == Change::Add && self.join == Join::VoteAtOnce => {
                format!("{name} {target} --vote-at-once")
            }
            None => format!("{name} {target}{retire}"),
        })
    }

    /// Describes how far the change has come with these members, and which command continues it.
    pub fn left(&self, now: &Configuration) -> String {
        let target = &self.target;
        let retire = if self.retire { " --retire" } else { "" };
        let again = self.again();
        let undo = self.command(&format!("remove {target}"));
        let (is_learner, is_voter) = (now.learners.contains(target), now.voters.contains(target));
        match (self.change, &self.other) {
            (_, Some(old)) if !now.contains(old) && !is_voter => {
                format!("{old} was removed, and {target} is not a voter yet: {again} continues")
            }
            (_, Some(old)) if !now.contains(old) => {
                format!("{target} has replaced {old}; `ordeal cluster wipe {old}` retires {old}")
            }
            (_, Some(old)) if is_voter => {
                let remove = self.command(&format!("remove {old}{retire}"));
                format!("{target} is a voter now, and {old} still is: {remove} continues")
            }
            (_, Some(old)) if is_learner => format!(
                "{target} is a learner now, and {old} is still a member: {again} continues, {undo} \
                 undoes it"
            ),
            (Change::Add | Change::Promote, _) if is_learner => {
                let promote = self.command(&format!("promote {target}"));
                format!("{target} is a learner now: {promote} continues, {undo} undoes it")
            }
            (Change::Add | Change::Promote, _) if is_voter => format!("{target} is a voter now"),
            (Change::AddLearner | Change::Demote, _) if is_learner => {
                format!("{target} is a learner now")
            }
            (Change::Remove, _) if !now.contains(target) => {
                format!("{target} was removed; `ordeal cluster wipe {target}` retires it")
            }
            _ => format!("the members are unchanged: {again} continues"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_stage_of_a_replacement_names_the_command_that_finishes_it() {
        let request = Request {
            change: Change::Replace,
            target: "n4".into(),
            other: Some("n2".into()),
            join: Join::SyncFirst,
            retire: true,
            group: None,
        };
        for (voters, learners, command) in [
            ("n1 n2", "", "members replace n2 n4 --retire"),
            ("n1 n2", "n4", "members replace n2 n4 --retire"),
            ("n1", "", "members replace n2 n4 --retire"),
            ("n1 n2 n4", "", "members remove n2 --retire"),
            ("n1 n4", "", "cluster wipe n2"),
        ] {
            let names = |text: &str| text.split_whitespace().map(str::to_owned).collect();
            let left = request.left(&Configuration {
                voters: names(voters),
                learners: names(learners),
                ..Configuration::default()
            });
            assert_eq!(left.split('`').nth(1), Some(&*format!("ordeal {command}")));
        }
    }
}
