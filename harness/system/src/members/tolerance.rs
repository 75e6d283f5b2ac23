//! Whether a cluster can commit, and how many failures it survives.
//!
//! It can commit if a voter that may lead has working links to a majority of voters that can write. It
//! survives a number of failures if that holds after the loss of *any* voters of that number.

use super::configuration::{Configuration, quorum};

/// With cut links, every combination of failures is tried, and so no more than these are claimed.
const SEARCHED_FAILURES_MAX: usize = 2;

impl Configuration {
    /// True for a voter that responds, has its vote, and can write.
    pub fn is_available(&self, node: &str) -> bool {
        self.voters.contains(node)
            && self.reachable.contains(node)
            && !self.wiped.contains(node)
            && !self.unready.contains(node)
            && !self.cannot_write(node)
    }

    /// True for a member with a full or hanging disk, or with an alarm.
    pub fn cannot_write(&self, node: &str) -> bool {
        self.unwritable.contains_key(node) || self.stalled.contains(node)
    }

    fn available(&self) -> Vec<&str> {
        let voters = self.voters.iter().map(String::as_str);
        voters.filter(|voter| self.is_available(voter)).collect()
    }

    /// True if a voter has working links to a majority, counting itself.
    pub fn reaches_majority(&self, voter: &str) -> bool {
        self.reaches_majority_among(voter, &self.available())
    }

    fn reaches_majority_among(&self, voter: &str, available: &[&str]) -> bool {
        let is_cut = |peer: &str| {
            let mut links = self.cut_links.iter();
            links.any(|(from, to)| from == voter && to == peer || from == peer && to == voter)
        };
        available.iter().filter(|peer| !is_cut(peer)).count() >= quorum(self.voters.len())
    }

    fn survives(&self, available: &[&str], failures: usize) -> bool {
        if failures == 0 {
            let mut candidates = available
                .iter()
                .filter(|it| !self.never_leading.contains(**it));
            return candidates.any(|candidate| self.reaches_majority_among(candidate, available));
        }
        (0..available.len()).all(|lost| {
            let left = [&available[..lost], &available[lost + 1..]].concat();
            self.survives(&left, failures - 1)
        })
    }

    /// True if the cluster can elect a leader, and commit.
    pub fn has_quorum(&self) -> bool {
        self.survives(&self.available(), 0)
    }

    /// How many voters may fail in addition to those that are down already.
    pub fn failures_survived(&self) -> usize {
        let available = self.available();
        let candidates = available
            .iter()
            .filter(|it| !self.never_leading.contains(**it));
        let spare = available.len().saturating_sub(quorum(self.voters.len()));
        let spare = spare.min(candidates.count().saturating_sub(1));
        if self.cut_links.is_empty() {
            return spare;
        }
        let numbers = 1..=spare.min(SEARCHED_FAILURES_MAX);
        numbers
            .take_while(|failures| self.survives(&available, *failures))
            .count()
    }

    /// True if disks or alarms keep a majority that responds from writing.
    pub fn is_read_only(&self) -> bool {
        let voters = self.voters.intersection(&self.reachable);
        let blocked = voters.filter(|voter| self.cannot_write(voter)).count();
        let available = self.available().len();
        (available + 1..=available + blocked).contains(&quorum(self.voters.len()))
    }

    /// A summary such as `1 of 3 voters reachable, 2 required`.
    pub fn votes(&self) -> String {
        let available = self.available();
        let (count, all) = (available.len(), self.voters.len());
        let what = if !self.unwritable.is_empty() || !self.stalled.is_disjoint(&self.voters) {
            "able to write"
        } else if !self.unready.is_empty() {
            "ready"
        } else if self.wiped.is_empty() {
            "reachable"
        } else {
            "reachable with a vote"
        };
        let obstacle = if count < quorum(all) || self.has_quorum() {
            ""
        } else if available.iter().all(|it| self.never_leading.contains(*it)) {
            ", but none of them may lead"
        } else {
            ", but the links between them are cut"
        };
        format!(
            "{count} of {all} voters {what}, {} required{obstacle}",
            quorum(all)
        )
    }

    /// The members, and how many more failures they survive.
    pub fn summary(&self) -> String {
        format!("{self}; {}, {}", self.votes(), self.tolerance())
    }

    /// A text such as `survives 1 failure`.
    pub fn tolerance(&self) -> String {
        match self.failures_survived() {
            _ if self.is_read_only() => "takes no writes".to_owned(),
            _ if !self.has_quorum() => "no quorum".to_owned(),
            0 => "survives no failure".to_owned(),
            1 => "survives 1 failure".to_owned(),
            many => format!("survives {many} failures"),
        }
    }
}

#[cfg(test)]
mod tests {
    use rand::rngs::StdRng;
    use rand::{RngExt as _, SeedableRng as _};

    use super::*;

    /// The reference tries every set of failed voters, as a mask of bits.
    #[test]
    fn the_tolerance_agrees_with_trying_every_set_of_failures() {
        let seed = std::env::var("ORDEAL_SEED").map_or(1, |it| it.parse().unwrap());
        let mut random = StdRng::seed_from_u64(seed);
        for _ in 0..2_000 {
            let count = random.random_range(1..=6_u32);
            let mut few =
                || random.random::<u32>() & random.random::<u32>() & random.random::<u32>();
            let (down, full, never) = (few(), few(), few());
            let cut: Vec<u32> = (0..count).map(|at| few() & !(1 << at)).collect();
            let within = |mask: u32| (0..count).filter(move |at| mask >> at & 1 == 1);
            let names = |mask| within(mask).map(|at| at.to_string());
            let links = (0..count)
                .flat_map(|at| names(cut[at as usize]).map(move |to| (at.to_string(), to)));
            let members = Configuration {
                voters: names(!0).collect(),
                reachable: names(!down).collect(),
                unwritable: names(full).map(|name| (name, "full".into())).collect(),
                never_leading: names(never).collect(),
                cut_links: links.collect(),
                ..Configuration::default()
            };
            let commits = |failed: u32| {
                let up = !(failed | down | full);
                within(up & !never).any(|leader| {
                    let peers = within(up & !cut[leader as usize]);
                    2 * peers
                        .filter(|at| cut[*at as usize] >> leader & 1 == 0)
                        .count()
                        > count as usize
                })
            };
            let fatal = (0..1 << count).filter(|failed| !commits(*failed));
            let fewest = fatal.map(u32::count_ones).min().unwrap() as usize;
            let claimed = (members.has_quorum(), members.failures_survived());
            assert_eq!(
                claimed,
                (fewest > 0, fewest.saturating_sub(1)),
                "ORDEAL_SEED={seed}: {members:?}"
            );
        }
    }
}
